"""Measure what each feature costs on one contended workload, and rewrite that table of docs/performance.md.

    python tests/benchmarks/feature_costs.py [--jobs N] [ROW ...]

A figure is the CPU time of one ``ksched.evaluate`` in this process. It is stored for the usual number of jobs.
"""

from __future__ import annotations

import argparse
import json
import time
import warnings
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

import ksched
import page
from ksched.traces import Trace, from_jobs
from ksched.traces.build import table_of
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.history import History
from ksched.traces.schema import TEMPLATES
from ksched.traces.trace import with_column

JOBS = 3000
NODES = pd.DataFrame({"name": [f"n{i:03}" for i in range(44)], "cpu": 32, "mem_gb": 96})


class OwnScore:
    name = "OwnScore"

    def score(self, cycle, pod, nodes):
        return 100 - 100 * nodes.free("cpu") // nodes.allocatable("cpu")


class OwnFilter:
    name = "OwnFilter"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") >= 2000


def job_table(count: int, gap_s: float) -> pd.DataFrame:
    random = np.random.default_rng(1)
    jobs = pd.DataFrame({"job": range(count)})
    jobs["submit"] = random.exponential(gap_s, count).cumsum().astype(int)
    jobs["run"] = (1 + random.lognormal(6, 1, count)).astype(int)
    jobs["cpu"] = random.choice([1, 2, 3, 4, 5, 6, 8, 12, 16], count)
    jobs["mem_gb"] = random.integers(1, 33, count)
    return jobs


def plain(jobs: pd.DataFrame) -> Trace:
    return from_jobs(jobs, nodes=NODES)


def with_gangs(jobs: pd.DataFrame) -> Trace:
    """Split every fourth job into two pods, which keeps the load."""
    pods = 1 + (jobs["job"] % 4 == 0)
    return plain(jobs.assign(pods=pods, gang_min=pods, cpu=jobs["cpu"] / pods, mem_gb=jobs["mem_gb"] / pods))


def with_priorities(jobs: pd.DataFrame) -> Trace:
    return plain(jobs.assign(priority=100 * (jobs["job"] % 10 == 0)))


def with_tenants(jobs: pd.DataFrame) -> Trace:
    return plain(jobs.assign(tenant=np.where(jobs["job"] % 2, "a", "b")))


def with_spread(jobs: pd.DataFrame) -> Trace:
    trace = from_jobs(jobs.assign(labels="app=batch"), nodes=NODES.assign(zone=[f"z{i % 4}" for i in NODES.index]))
    constraint = {"maxSkew": 10, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
    spec = {"topologySpreadConstraints": [constraint | {"labelSelector": {"matchLabels": {"app": "batch"}}}]}
    tables = trace.tables()
    tables["templates"] = table_of(TEMPLATES, {"spec_ref": [0], "spec": [json.dumps(spec)]})
    tables["pods"] = with_column(tables["pods"], "spec_ref", [0] * len(jobs))
    return Trace.from_tables(trace.manifest, tables, trace.where)


def as_history(jobs: pd.DataFrame) -> Trace:
    """Import the jobs as a cluster's Jobs, each with labels of its own. The last node joins after half an hour."""
    zero = 1.8e9
    history = History(zero, ClusterRecord())
    for name in NODES["name"]:
        joined = zero + 1800 * (name == "n043")
        status = {"allocatable": {"cpu": "32", "memory": "96Gi", "pods": "110"}}
        history.nodes.update(joined, {"metadata": {"name": name}, "status": status}, joined=joined)
    for job in jobs.itertuples():
        name = f"job-{job.job}"
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "controller": True}
        metadata = {"name": name, "uid": name, "labels": {"job-name": name}, "ownerReferences": [owner]}
        resources = {"requests": {"cpu": str(job.cpu), "memory": f"{job.mem_gb}Gi"}}
        pod = {"metadata": metadata, "spec": {"containers": [{"name": "main", "image": "app", "resources": resources}]}}
        history.create_pod(zero + job.submit, pod)
        history.bind_pod(zero + job.submit, pod, None)
        history.update_pod(zero + job.submit + job.run, pod | {"status": {"phase": "Succeeded"}})
    return history.trace("history", {"source": "a benchmark"})


def autoscaled(kind: str) -> dict[str, Any]:
    group = {"like": "n000", "start": 22, "max": 44, "price": 1, "start_up": "1m"}
    return {"autoscaling": {"scaler": {"kind": kind}, "groups": {"all": group}, "trace_nodes": False}}


def kueue() -> dict[str, Any]:
    quotas = [{"name": "cpu", "nominalQuota": 660}, {"name": "memory", "nominalQuota": "2000Gi"}]
    group = {"coveredResources": ["cpu", "memory"], "flavors": [{"name": "default", "resources": quotas}]}
    queues = {name: {"cohort": "all", "resourceGroups": [group]} for name in "ab"}
    return {"plugins": ["Kueue"], "args": {"Kueue": {"clusterQueues": queues}}}


class Row(NamedTuple):
    title: str
    trace: Callable[[pd.DataFrame], Trace] = plain
    policy: Any = {}  # noqa: RUF012
    options: dict[str, Any] = {}  # noqa: RUF012


CRASH = {"schedule": [{"at": "30m", "for": "10m", "node_crash": {"node": "n003"}}]}
USAGE = {"cpu": {"share": 0.6, "spread": 0.3, "varies": 0.2}}
THRESHOLDS = {"thresholds": {"cpu": 30}, "targetThresholds": {"cpu": 70}}
DESCHEDULER = {"interval": "5m", "strategies": {"LowNodeUtilization": THRESHOLDS}}
ROWS = {
    "defaults": Row("default settings"),
    "tuned": Row("`replay: {expand: pods}`", options={"replay": {"expand": "pods"}}),
    "own-score": Row("a score of your own, without declarations", policy=OwnScore),
    "own-filter": Row("such a filter", policy=OwnFilter),
    "sjf": Row("`ShortestJobFirst`", policy="ShortestJobFirst"),
    "suspensions": Row("`ShortestRemainingTime`, which suspends jobs", policy="ShortestRemainingTime"),
    "kueue": Row("`Kueue`, two queues in a cohort", with_tenants, kueue()),
    "gangs": Row("a quarter of the jobs are gangs", with_gangs),
    "priorities": Row("a tenth of the jobs preempt", with_priorities),
    "spread": Row("a hard spread constraint over four zones", with_spread),
    "full-model": Row("`full_model: true`", options={"cluster": {"full_model": True}}),
    "one-crash": Row("one node crash", options={"faults": CRASH}),
    "usage": Row("a usage model", options={"usage": USAGE}),
    "history": Row("a recorded history", as_history),
    "cluster-autoscaler": Row("cluster-autoscaler, from 22 to 44 nodes", options=autoscaled("cluster-autoscaler")),
    "karpenter": Row("Karpenter, from 22 to 44 nodes", options=autoscaled("karpenter")),
    "descheduler": Row("the descheduler", options={"autoscaling": {"descheduler": DESCHEDULER}}),
    "realistic": Row("`preset: realistic`", options={"cluster": {"preset": "realistic"}}),
}


def prepared(name: str, jobs: int, gap_s: float = 2.6) -> Callable[[], Any]:
    """Build the trace of a row, and return the function that replays it."""
    row = ROWS[name]
    trace = row.trace(job_table(jobs, gap_s))
    return partial(ksched.evaluate, {"policy": row.policy}, trace, jobs=1, progress=False, **row.options)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", default=list(ROWS), metavar="ROW", help=", ".join(ROWS))
    parser.add_argument("--jobs", type=int, default=JOBS)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    seconds: dict[str, float] = {}
    for name in options.rows:
        prepared(name, 8)()  # imports
        replay = prepared(name, options.jobs)
        began = time.process_time()
        replay()
        seconds[name] = time.process_time() - began
        print(f"{name:20} {seconds[name]:6.1f} s", flush=True)
    if options.jobs == JOBS:
        figures = {name: {"title": ROWS[name].title, "cpu_s": round(spent, 2)} for name, spent in seconds.items()}
        page.FEATURES.write_text(json.dumps(page.read(page.FEATURES) | figures, indent=2) + "\n")
        page.write()


if __name__ == "__main__":
    main()

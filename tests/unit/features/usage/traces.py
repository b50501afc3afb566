"""Small traces with series of usage. Times are in seconds, CPU in cores and memory in GiB."""

from __future__ import annotations

import json
from dataclasses import dataclass, field

import ksched
from ksched.traces import Trace
from ksched.traces.build import table_of
from ksched.traces.schema import TABLES, Manifest, WorkloadKind

GIB = 1 << 30
US = 1_000_000


@dataclass
class Replica:
    """A job's pod if it has a ``run`` time, else a service's. ``usage`` maps times to (CPU, memory)."""

    job: str
    usage: dict = field(default_factory=dict)
    cpu: float = 1
    memory: float = 1
    submit: int = 0
    end: int = 1000
    run: int | None = None
    cpu_limit: float | None = None
    memory_limit: float | None = None


def trace_of(*replicas, nodes=1, cpu=4, memory=8, objects=()):
    node = {"cpu_milli": cpu * 1000, "memory_b": memory * GIB, "gpu_count": 0, "count": 1}
    rows = {"nodes": [node | {"node_id": n, "name": f"n{n}"} for n in range(nodes)], "pods": [], "usage": []}
    workloads = {}
    for number, one in enumerate(sorted(replicas, key=lambda one: one.submit)):
        kind = WorkloadKind.JOB if one.run else WorkloadKind.SERVICE
        new = {"workload_id": len(workloads), "name": one.job, "kind": kind.value, "t_submit": one.submit * US}
        workload = workloads.setdefault(one.job, new | {"gang_min": 1, "n_pods": 0})
        pod = dict.fromkeys(("attempt", "gpu_count", "gpu_milli", "quality"), 0)
        pod |= {"pod_id": number, "workload_id": workload["workload_id"], "index": workload["n_pods"]}
        pod |= {"t_submit": one.submit * US, "t_end": None if one.run else one.end * US}
        pod |= {"run_us": one.run and one.run * US, "censor_left": False, "censor_right": False}
        pod |= {"cpu_milli": one.cpu * 1000, "cpu_limit": one.cpu_limit and one.cpu_limit * 1000}
        pod |= {"memory_b": int(one.memory * GIB), "memory_limit": one.memory_limit and int(one.memory_limit * GIB)}
        workload["n_pods"] += 1
        rows["pods"].append(pod)
        times = sorted(one.usage)
        for time, until in zip(times, [*times[1:], max([one.end, *times])], strict=False):
            cores, gib = one.usage[time]
            window = {"t0": time * US, "t1": until * US, "subject": 1, "subject_id": number, "unit": 0}
            rows["usage"].append(window | {"cpu_mean": cores * 1000, "mem_mean": float(gib * GIB)})
    rows["workloads"] = list(workloads.values())
    rows["objects"] = [{"kind": one["kind"], "manifest": json.dumps(one)} for one in objects]
    columns = {name: {key: [row[key] for row in table] for key in table[0]} for name, table in rows.items() if table}
    tables = {name: table_of(TABLES[name], values) for name, values in columns.items()}
    return Trace.from_tables(Manifest(name="usage", source="a test"), tables, "usage")


def replay(trace, policy="default", **keys):
    """Replay on both paths, require equal tables, and return the result of the direct path."""
    keys = {"usage": {}, "defaults": "fixed", "jobs": 1, "progress": False} | keys
    cluster = keys.pop("cluster", {})
    results = [
        ksched.evaluate({"p": policy}, trace, cluster=cluster | {"full_model": on}, **keys) for on in (False, True)
    ]
    direct, full = (result.results.finished[0] for result in results)
    assert direct.facts["path"] == "direct", direct.facts["path_reason"]
    for name in direct.counts:
        assert direct.arrow(name).to_pylist() == full.arrow(name).to_pylist(), name
    return results[0]


def values(result, *metrics):
    return result.summary(list(metrics)).iloc[0].tolist()

"""Each kind of workload runs with each option of a cluster, or the pair is refused before any run."""

import json
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
from ksched.traces import from_jobs, load_trace, write_trace
from ksched.traces.generate import generate
from ksched.traces.generator_config import GeneratorConfig
from tests.e2e.conftest import cli  # noqa: F401

pytestmark = pytest.mark.slow

HISTORY = Path(__file__).parents[2] / "experiments" / "shop" / "history"
CARBON = {"east": 50, "west": 400}
NODES = pd.DataFrame({"name": ["ash", "birch", "cedar", "elm"], "cpu": 96, "mem_gb": 512, "zone": [*CARBON] * 2})
NODES = NODES.assign(pool="own", idle_watts=100, max_watts=100)
JOBS = pd.DataFrame({"job": range(40), "submit": np.arange(40) * 90, "run": 900, "cpu": 8, "mem_gb": 2})
CONTAINER = {"name": "main", "image": "example", "resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}


def job_table():
    JOBS.to_csv("jobs.csv", index=False)
    return "jobs.csv"


def stored_trace(**manifest):
    jobs = JOBS.assign(submit=pd.Timestamp("1999-05-01") + pd.to_timedelta(JOBS["submit"], unit="s"))
    write_trace(from_jobs(jobs if manifest else JOBS, manifest=manifest), Path("stored"))
    return "stored"


def public_trace():
    return stored_trace(licence="CC-BY-4.0")


def generated_trace():
    write_trace(generate(GeneratorConfig(pods=150, nodes=60)), Path("generated"))
    return "generated"


def deployment(name):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [CONTAINER]}}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def manifests():
    Path("app.yaml").write_text(yaml.safe_dump_all(map(deployment, ["web", "db", "cache"])))
    return "app.yaml"


def dump():
    allocatable = {"cpu": "8", "memory": "32Gi", "pods": "110"}
    items = [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "old"}, "status": {"allocatable": allocatable}}]
    for number in range(6):
        metadata = {"name": f"web-{number}", "namespace": "default", "creationTimestamp": "2025-05-01T10:00:00Z"}
        spec = {"nodeName": "old", "containers": [CONTAINER]}
        items.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    Path("dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return "dump.json"


def history():
    write_trace(load_trace(HISTORY), Path("history"))
    return "history"


WORKLOADS = (job_table, stored_trace, public_trace, generated_trace, manifests, dump, history)
SNAPSHOTS = (manifests, dump)
CRASH = "faults={schedule: [{at: 30m, for: 20m, node_crash: {share: 0.5}}]}"
SIGNALS = ["--signals", "grid.csv"]
OPTIONS = {
    "nodes": [],
    "signals": SIGNALS,
    "moved jobs": [*SIGNALS, "--move-jobs"],
    "carbon column": [],
    "round trips": ["--round-trips", "trips.csv"],
    "faults": ["--set", "trace.replay.horizon=1h", "--set", CRASH],
    "loads": [*SIGNALS, "--move-jobs", "--load", "1,2"],
    "price": ["--price", "own=3"],
    "autoscale": ["--autoscale"],
    "draws": ["--draws", "2"],
}
WITH_CARBON = ("signals", "moved jobs", "carbon column", "loads")
REFUSALS = {(history, "signals"): "--move-jobs"}
REFUSALS |= {(workload, "loads"): "no arrival times to scale" for workload in SNAPSHOTS}
REFUSALS |= {(workload, "autoscale"): "not replayed by its times" for workload in SNAPSHOTS}


def pairs():
    """Yield all pairs. Those that do not wait for a release include each workload and each option."""
    for row, workload in enumerate(WORKLOADS):
        for position, option in enumerate(OPTIONS):
            marks = () if position % len(WORKLOADS) == row else pytest.mark.release
            yield pytest.param(workload, option, marks=marks, id=f"{workload.__name__}-{option}")


def write_cluster(option):
    nodes = NODES.assign(carbon=NODES["zone"].map(CARBON)) if option == "carbon column" else NODES
    nodes.to_csv("nodes.csv", index=False)
    days = pd.date_range("2026-06-01", periods=10)
    rows = [(day, zone, grams) for day in days for zone, grams in CARBON.items()]
    pd.DataFrame(rows, columns=["time", "zone", "carbon_intensity"]).to_csv("grid.csv", index=False)
    Path("trips.csv").write_text("from,to,rtt\neast,west,20\n")


@pytest.mark.parametrize(("workload", "option"), list(pairs()))
def test_a_pair_runs_on_the_nodes_or_is_refused(cli, workload, option):  # noqa: F811
    write_cluster(option)
    words = ["--nodes", "nodes.csv", *OPTIONS[option], "--policy=MostAllocated", "--baseline=default", "--rival=none"]
    if option != "draws":
        words.append("--draws=0")
    if option in WITH_CARBON and workload not in SNAPSHOTS:
        words += ["--energy", "switch_off_empty=false"]
    done = cli("compare", workload(), *words, "-j", "1", "--no-figures", "-o", "out")
    if refusal := REFUSALS.get((workload, option)):
        assert done.code == 2 and refusal in done.err
        assert not Path("out").exists()
        return
    assert done.code == 0, done.err

    results = ksched.open_results("out")
    used = results.table("pods")["node"].dropna()
    assert len(used) and not results.failed
    if option != "autoscale":  # it buys nodes with other names
        assert set(used) <= set(NODES["name"])
    values = pd.read_parquet("out/report/tables/per_run.parquet").groupby("metric")["value"]
    if option in WITH_CARBON and workload in SNAPSHOTS:  # no time passes, but a policy can read the signal
        assert set(results.table("signals")["name"]) == {"carbon"}
    elif option in WITH_CARBON:
        # The nodes draw the same power at any load, so the emissions are those of the mean intensity.
        kg_per_kwh = values.get_group("carbon").to_numpy() / values.get_group("energy").to_numpy()
        assert kg_per_kwh == pytest.approx(np.mean([*CARBON.values()]) / 1000)
    elif option == "price":
        assert values.get_group("cost_in_use").to_numpy() == pytest.approx(3 * values.get_group("nodes_in_use_mean"))
    elif option == "faults":
        assert values.get_group("lost_pods").max() > 0
    elif option == "autoscale":
        assert values.get_group("nodes_provisioned").min() > 0
    elif option == "round trips":
        assert all("round_trips" in str(run.config) for run in results.finished)
    elif option == "draws":
        assert len({run.seed for run in results.finished}) >= 2
    if option == "loads":
        assert len(results.finished) == 4

"""Run each benchmark script at a tiny size, so that a change of ksched cannot break it unnoticed. Nothing is timed."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

from ksched.testing.conformance.control_plane import PROGRAMS
from ksched.traces import from_jobs, load_trace, write_trace
from tests.benchmarks.usage_costs import week
from tests.prometheus.server import prometheus
from tests.services.commands import import_history
from tests.services.generator import generate
from tests.services.manifests import node_manifest

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
needs_prometheus = pytest.mark.needs("prometheus", "promtool")


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path, monkeypatch):
    if data := os.environ.get("KSCHED_DATA"):
        monkeypatch.setenv("KSCHED_DATA", os.path.abspath(data))
    monkeypatch.chdir(tmp_path)


def run_python(*arguments):
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(ROOT), str(HERE)])}
    command = [sys.executable, *map(str, arguments)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=1800)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_script(name, *arguments, overrides=(), call="main()"):
    """Return a script's output. Where it has no option for its size, ``overrides`` assign to its globals."""
    if not overrides:
        return run_python(HERE / f"{name}.py", *arguments)
    statements = [f"script.{statement}" for statement in (*overrides, call)]
    return run_python("-c", "\n".join([f"import {name} as script", *statements]), *arguments)


@pytest.fixture
def job_trace(tmp_path):
    jobs = pd.DataFrame({"submit": range(0, 2400, 60), "run": 300, "cpu": [1, 2] * 20, "mem_gb": 2, "disk_gb": 10})
    nodes = [{"name": "node", "count": 4, "cpu": 4, "mem_gb": 16, "disk_gb": 100}]
    write_trace(from_jobs(jobs, nodes), tmp_path / "jobs")
    return tmp_path / "jobs"


@pytest.fixture
def swf_log(tmp_path):
    lines = [f"{job} {60 * job} 0 100 2 -1 -1 2 200 -1 1 1 1 1 1 1 -1 -1" for job in range(1, 8001)]
    (tmp_path / "log.swf").write_text("\n".join(["; MaxProcs: 4", *lines]))
    return tmp_path / "log.swf"


def converted_pods(importer, file):
    run_python("-m", "ksched", "traces", "convert", importer, "--data", file, "-o", "converted")
    return load_trace("converted").pods.num_rows


def test_audit_log():
    run_script("audit_log", 20, "audit.log.gz")
    assert converted_pods("audit-log", "audit.log.gz") == 20


def test_recording():
    run_script("recording", 20, "recording.jsonl")
    assert converted_pods("recording", "recording.jsonl") == 20


def test_beside_accasim(swf_log):
    # AccaSim is no dependency, so only ksched's side runs.
    overrides = ["through_accasim = lambda *arguments: 1.0"]
    output = run_script("beside_accasim", swf_log, "--days", 0.01, overrides=overrides)
    assert "easy, gangs: 30 pods" in output


@pytest.mark.needs(*PROGRAMS)
def test_beside_kube_scheduler():
    overrides = ["NODE_COUNT = 200", "BATCH = 50", "BATCHES = 1", "NAMES = ('TopologySpreading', 'PreemptionBasic')"]
    output = run_script("beside_kube_scheduler", "--to", "figures.json", overrides=overrides)
    victims = [int(count) for count in re.findall(r"100 pods bound, (\d+) preempted", output)]
    assert victims[:2] == [0, 0]
    assert min(victims[2:]) >= 300
    rates = json.loads(Path("figures.json").read_text())["pods_per_cpu_second"]
    assert rates["TopologySpreading"]["all_nodes"] > 0
    assert rates["PreemptionBasic"]["sampling"] > 0


@pytest.mark.needs(*PROGRAMS)
def test_churn():
    assert "longest wait" in run_script("churn", "--seconds", 10, "--rate", 2, "--no-faults")


@pytest.mark.skipif(sys.platform != "linux", reason="sets the affinity of processes")
@pytest.mark.parametrize(
    ("measurement", "result"), [("compare", "of its replays"), ("check", "cached workload"), ("effects", "quickstart:")]
)
def test_editing(job_trace, measurement, result):
    overrides = [f"WORKLOAD = '../{job_trace.name}'", "REPLICATES = 9", "PAIRS = 1"]
    # The limits hold only for long replays.
    overrides += ["MAX_AFTER_EDIT = 1e9", "MAX_WITH_EFFECTS = 1e9"]
    assert result in run_script("editing", measurement, "runs", overrides=overrides)


def test_false_bars(tmp_path):
    write_trace(week(16), tmp_path / "week")
    overrides = ["DRAWS = 2", "COMPARISONS = 5"]
    assert "bars in 5 comparisons" in run_script("false_bars", overrides=overrides, call="main('week', 2)")


def test_feature_costs():
    assert "defaults" in run_script("feature_costs", "--jobs", 8)


@needs_prometheus
def test_history_costs(tmp_path, monkeypatch):
    def with_instance_type(node):
        manifest = node_manifest(node)
        manifest["metadata"]["labels"]["node.kubernetes.io/instance-type"] = node.pool
        return manifest

    for module in ("manifests", "sources"):
        monkeypatch.setattr(f"tests.services.{module}.node_manifest", with_instance_type)
    cluster = generate(1, [])
    import_history(cluster, tmp_path)
    pools = sorted({node.pool for node in cluster.nodes})
    pd.DataFrame({"instance_type": pools, "price": 1}).to_csv("prices.csv", index=False)
    assert "| vpa |" in run_script("history_costs", "history", "prices.csv")


def test_hot_spots():
    assert "%" in run_script("hot_spots", "SchedulingBasic", overrides=["SIZES = (500,)"])


@pytest.mark.parametrize(
    "name", ["import-columns", "run-backlog", "traffic", pytest.param("prometheus", marks=needs_prometheus), "dask"]
)
def test_interfaces(name):
    assert re.search(rf"\| {name} \|.* MiB", run_script("interfaces", name, "--growth", 1))


def test_live_history():
    assert "after 28 days" in run_script("live_history", 50)


def test_measure():
    overrides = ["PASSES = 1", "SIZES = (500,)", "NODE_COUNTS = (100,)", "SCENARIOS = script.SCENARIOS[:1]"]
    run_script("measure", "--to", "figures.json", overrides=overrides)
    figures = json.loads(Path("figures.json").read_text())
    assert figures["decisions_per_second"]["PreemptionBasic"]["500"] > 0


@pytest.mark.data
def test_panel_rates():
    assert "against the rival" in run_script("panel_rates", 0, 1)


@pytest.mark.data
def test_period_rates():
    assert "after 10:" in run_script("period_rates", 9, 10)


@needs_prometheus
def test_prometheus_and_its_copies(tmp_path):
    run_script("prometheus", overrides=["SIZE = 2", "DAY_S = 3600"], call="main(4, 'server')")
    with prometheus(tmp_path / "server") as address:
        run_script("prometheus_copies", address, 2, "copies")
    assert load_trace("copies").pods.num_rows == 8


def test_replays():
    # The figures of the manual stay as they are.
    Path("replays.json").write_text("{}")
    overrides = ["page.REPLAYS = script.Path('replays.json')", "page.write = lambda: None"]
    run_script("replays", "--only", "burst-250-none", overrides=overrides)
    assert json.loads(Path("replays.json").read_text())["burst-250-none"]["pods"] == 250


def test_replays_excludes_its_own_memory():
    program = """
import replays
ballast = b"x" * (600 * 2**20)
print(replays.command(replays.ROOT, ".", "--version")["memory_mib"])
"""
    assert 0 < int(run_python("-c", program)) < 300


def test_searching(swf_log):
    assert "isolate=False" in run_script("searching", swf_log, overrides=["EPISODES = 1", "CANDIDATES = 10"])


@pytest.mark.data
def test_separate_period_rates():
    assert "verdicts" in run_script("separate_period_rates", "errors", "jobs", 0, 1)


def test_serve_load():
    assert " 0 refused" in run_script("serve_load", "--rate", 50, "--seconds", 1)


def test_sizing_costs(tmp_path):
    write_trace(week(16), tmp_path / "week")
    assert "`SummedPeak`" in run_script("sizing_costs", "week")


@pytest.mark.data
def test_sweep_rates():
    overrides = ["TWINS = script.TWINS[:3]", "POOLED = 6", "JOBS_PER_CELL = 40", "SWEEPS = 2"]
    assert "% of 2 sweeps" in run_script("sweep_rates", overrides=overrides)


def test_usage_costs():
    assert "| 16 | 32,256 |" in run_script("usage_costs", 16)


@pytest.mark.data
def test_verdict_rates():
    assert "mean wait" in run_script("verdict_rates", "errors", 1)

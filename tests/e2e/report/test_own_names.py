"""A user's axis or metric keeps its meaning if a later release ships a column, key or metric of that name."""

from importlib.metadata import EntryPoint
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.common.entry_points import entry_points
from tests.e2e.compare.studies.test_savings import JOBS, NODES, PRICES, QUIET, SIZES

pytestmark = pytest.mark.slow

NAMES = ["pool", "price", "cost_in_use", "packing_density"]
METRIC = """
import ksched.report


@ksched.report.metric({name!r}, title="Own figure", unit="", better="higher")
def own(run):
    return 100 + run.pods["node"].nunique()
"""


@pytest.mark.parametrize("name", [*NAMES, "prices"])
def test_an_axis_keeps_its_column(name, tmp_path):
    ksched.traces.write_trace(ksched.traces.from_jobs(JOBS, NODES.assign(price=[10, 1, 1])), tmp_path / "trace")
    policies = {label: f"{score.__module__}:{score.name}" for label, score in SIZES.items()}
    experiment = {
        "name": "own",
        "axes": {name: [1, 2], "policy": policies},
        "trace": {"path": str(tmp_path / "trace"), "edit": {"load": f"${{{name}}}"}},
    }
    results = ksched.run_experiment(experiment, tmp_path / "out", **QUIET).results
    for table in ("nodes", "pods"):
        assert set(results.table(table, **{name: "2"})[name].astype(str)) == {"2"}
    frame = ksched.results(tmp_path / "out")
    assert sorted(frame[name].astype(str)) == ["1", "1", "2", "2"]
    answer = ksched.compare(results).answer
    assert answer.column.metric == "total_cost_in_use"
    bills = pytest.approx((2 * 2000 / 3600, 10 * 2000 / 3600))
    assert [(one.result.value, one.result.other_value) for one in answer.findings] == [bills, bills]


@pytest.mark.parametrize("name", NAMES)
def test_a_metric_keeps_its_values_and_its_direction(name, cli):
    Path("mine.py").write_text(METRIC.format(name=name))
    keys = {"nodes": NODES, "prices": PRICES, "metrics": ["mine.py:own"], "primary": [name]}
    result = ksched.evaluate(SIZES, JOBS, output="out", **keys, **QUIET)
    assert list(result.summary(name)[name]) == [101, 102]
    assert list(ksched.results("out", metrics=["mine.py:own"])[name]) == [101, 102]
    reported = cli("report", "out", "--no-figures")
    assert reported.code == 0, reported.err
    assert "smallest has 0.99% higher own figure than largest (102.0 against 101.0)" in " ".join(reported.out.split())


def test_a_trace_is_not_cut_into_the_cells_of_the_named_workload_that_it_hides(tmp_path, monkeypatch):
    ksched.traces.write_trace(ksched.traces.from_jobs(JOBS, NODES), tmp_path / "azure-ssd")
    monkeypatch.setenv("KSCHED_TRACES", str(tmp_path))
    result = ksched.evaluate({"default": {}}, "azure-ssd", **QUIET)
    assert len(result.table("pods")) == len(JOBS)


@pytest.mark.parametrize("order", [1, -1])
def test_an_installed_plugin_hides_a_shipped_one(monkeypatch, order):
    points = [EntryPoint("L2Norm", f"{module}:L2Norm", "group") for module in ("mine", "ksched_plugins.packing")]
    monkeypatch.setattr("ksched.common.entry_points.installed", lambda group: points[::order])
    assert entry_points.__wrapped__("group")["L2Norm"].module == "mine"


def test_an_oracle_is_one_in_python_too():
    jobs = {"submit": [0, 1, 4], "cpu": [4] * 3, "run": [100, 900, 10], "time_limit_s": [200, 1000, 5000]}
    trace = ksched.traces.from_jobs(pd.DataFrame(jobs), pd.DataFrame({"name": ["a"], "cpu": [4]}))
    policies = {"first": "shortest-first", "oracle": "shortest-oracle", "in-a-file": {"profile": "shortest-oracle"}}
    waits = ksched.evaluate(policies, trace, **QUIET).summary("job_wait_mean")["job_wait_mean"]
    assert waits.to_dict() == pytest.approx({"first": 365, "oracle": 68.3, "in-a-file": 68.3}, abs=0.1)
    with_limits = ksched.evaluate(policies, trace, replay={"estimates": "requested"}, **QUIET)
    assert with_limits.summary("job_wait_mean")["job_wait_mean"].equals(waits)

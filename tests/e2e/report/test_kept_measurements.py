"""A report from kept measurements equals the one that measures everything."""

import shutil
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pyarrow.parquet as pq
import pytest

import ksched
from ksched.report import all_metrics, write_report
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.differences import bound_of
from ksched.report.data import measurements
from ksched.report.data.measurements import FILE, Measurements, kept, was_measured
from ksched.report.metrics.registry import Bound, Metric
from ksched.traces import from_jobs, write_trace

pytestmark = pytest.mark.slow

EXPERIMENT = """
name: kept
axes:
  policy:
    default: {{}}
    tight: {{plugins: [MostAllocated]}}
    mine: {{plugins: [{mine}]}}
trace: {{path: trace, replicates: {replicates}}}
primary: [nodes_in_use_mean]
"""


def write_experiment(folder, mine="FirstFit", replicates="null"):
    numbers = np.arange(40)
    jobs = {"job": numbers, "submit": 10 * numbers, "cpu": 1 + numbers % 4, "mem_gb": 1, "run": 30 + numbers * 37 % 90}
    nodes = {"name": list("abcd"), "cpu": 5, "mem_gb": 16}
    write_trace(from_jobs(pd.DataFrame(jobs), pd.DataFrame(nodes)), folder / "trace", force=True)
    (folder / "kept.yaml").write_text(EXPERIMENT.format(mine=mine, replicates=replicates))
    return str(folder / "kept.yaml")


def report_files():
    paths = [Path("out/report/index.html"), *Path("out/report/tables").iterdir()]
    return {path: path.read_bytes() for path in paths}


def compare(directory, **options):
    store = Measurements(ksched.open_results(directory))
    comparison = ksched.compare(store.results, **options)
    store.save()
    return comparison


@pytest.fixture(scope="module")
def measured(tmp_path_factory):
    folder = tmp_path_factory.mktemp("kept")
    ksched.run_experiment(write_experiment(folder), folder / "out", jobs=1)
    compare(folder / "out")
    return folder / "out"


@pytest.fixture
def directory(measured, tmp_path):
    return shutil.copytree(measured, tmp_path / "out")


@pytest.mark.sample(1)
@pytest.mark.parametrize("replicates", ["{windows: 2, warm_up: 30s}", "{cells: 2}"])
def test_after_an_edit_only_its_runs_are_measured(cli, monkeypatch, replicates):
    options = ("-o", "out", "-j", "1", "--no-figures")
    assert cli("compare", write_experiment(Path(), "FirstFit", replicates), *options).code == 0
    policies = set()
    compute = Metric.__call__

    def watched(metric, tables):
        if metric.name == "job_wait_mean":
            policies.add(tables.run.axes["policy"])
        return compute(metric, tables)

    monkeypatch.setattr(Metric, "__call__", watched)
    assert cli("compare", write_experiment(Path(), "FirstFit, MostAllocated", replicates), *options).code == 0
    assert policies == {"mine"}
    cached = report_files()
    write_report("out", figures=False)
    assert policies == {"default", "tight", "mine"}
    assert report_files() == cached


def test_pairs_are_measured_again_for_another_baseline(directory):
    cached = compare(directory, baseline="tight")
    exact = ksched.compare(ksched.open_results(directory), baseline="tight")
    assert cached.pairs.equals(exact.pairs)
    assert cached.overlap.equals(exact.overlap)
    assert cached.work == exact.work


def test_a_damaged_file_is_rebuilt(directory):
    intact = (directory / FILE).read_bytes()
    (directory / FILE).write_bytes(intact[:-1])
    compare(directory)
    assert (directory / FILE).read_bytes() == intact


def test_other_files_settings_or_code_outdate_measurements(directory, monkeypatch):
    def known(results):
        return sum(map(was_measured, Measurements(results).results.finished))

    results = ksched.open_results(directory)
    assert known(results) == 3
    pods = results.finished[0].path / "pods.parquet"
    pq.write_table(pq.read_table(pods).slice(1), pods)
    assert known(results) == 2
    assert known(replace(results, experiment={**results.experiment, "energy": True})) == 0
    monkeypatch.setattr(measurements, "code_digest", lambda: "edited")
    assert known(results) == 0


def test_the_code_of_a_user_is_never_cached(directory):
    shipped = all_metrics()
    for value in (1.0, 2.0):
        wait = replace(shipped["job_wait_mean"], function=lambda run, value=value: value)
        nodes = replace(shipped["nodes_in_use_mean"], bound=Bound("mine", wait.function))
        store = Measurements(ksched.open_results(directory))
        comparison = ksched.compare(store.results, metrics=[wait, nodes])
        assert set(comparison.pairs.query("metric == 'job_wait_mean'")["value"]) == {value}
        assert bound_of(comparison, comparison.workloads[0], MetricColumn(nodes.name, "", "")) == value
        store.save()


def test_values_keep_their_types(directory):
    value = {("a", 1): [np.float64(0.1), float("nan"), None, frozenset({(1, 2)}), np.zeros((0, 3)), np.arange(2)]}
    measure = Mock(return_value=value)
    for _ in range(2):
        store = Measurements(ksched.open_results(directory))
        assert repr(kept(store.results.finished[0], "all types", measure)) == repr(value)
        store.save()
    assert measure.call_count == 1

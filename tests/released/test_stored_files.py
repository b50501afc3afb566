"""Results and traces that a released version stored open whole, and give the same figures."""

from __future__ import annotations

import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.report.metrics.registry import all_metrics
from tests.released.archives import VERSIONS, unpacked

KEYS = ["policy", "workload", "seed", "run_id", "metric", "part"]
OF_STATE = (
    *("imbalance_mean", "imbalance_max", "stranded_mean", "stranded_max"),
    *("usage_imbalance", "overloaded_time", "nodes_mean"),
)
ENERGY_TOTALS = ("energy", "energy_price", "carbon")
OF_TOTALS = (
    *("nodes_in_use_mean", "nodes_in_use_max", "nodes_in_use_by_pool"),
    *("capacity_in_use", "cost_in_use", "packing_density"),
    *(*ENERGY_TOTALS, "power_final"),
)
CORRECTED = {
    "follow a job across its attempts": r"(pending|completion|job_completion|waiting_by_\w+)_(mean|p\d+|censored)",
    "an eviction is not a completion": r"finished_pods|makespan",
    "exact integrals instead of samples": r"(allocation|imbalance)_(mean|max)",
    "relative to the nominal run time": r"slowdown_\w+|finish_time_fairness_\w+",
    "covers the whole run, or a time that follows from the input": "|".join(OF_STATE),
    "covers all of the work, and no empty node": "|".join(OF_TOTALS),
    "counts every lost attempt": r"wasted_work",
}
"""Metrics that releases computed wrongly, by correction. They keep their keys; all others keep their values too."""
TRACES = {
    "0.1.0": ("855bd0095277488f3ef4f55baca7cc7e6de496b09abe837110fbef2e43435278", [6, 27, 30]),
    "4043fc3": ("d484c1caf998d669e7a5ac5eb77e7e1a2ccf3dfbe35934a8d5638aa98f9699a8", [3, 9, 14]),
    "8b7b70e": ("6f3e4e3be83267f6832da2826856dacd2c20e936d4a9f16a337776ad67989ef9", [2, 24, 24]),
    "0.4.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.5.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.6.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.7.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.8.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.9.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.10.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.10.1.dev0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.11.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.12.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.13.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.14.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.15.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.16.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.17.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
    "0.18.0": ("9a7b4f9bbb1eb356725e45892c4332b632c43c69bdbd667e091e67fb19bda677", [2, 24, 24]),
}
"""Content hash, and the numbers of nodes, workloads and pods."""


@pytest.fixture(params=VERSIONS)
def version(request: pytest.FixtureRequest) -> Path:
    return unpacked(request.param)


def as_named_now(then: pd.DataFrame) -> pd.DataFrame:
    """Let the totals to a run's own end replace those that lasted until the slowest policy had finished."""
    names = {f"{name}_to_own_end": name for name in ENERGY_TOTALS}
    replaced = [name for old, name in names.items() if then["metric"].eq(old).any()]
    return then[~then["metric"].isin(replaced)].replace({"metric": names})


@pytest.mark.slow
def test_stored_results_give_the_figures_they_gave_then(version: Path) -> None:
    texts = dict.fromkeys(KEYS, "str")
    then = pd.read_csv(version / "per_run.csv", dtype=texts, keep_default_na=False, na_values={"value": ""})
    then = as_named_now(then)
    now = ksched.compare(ksched.open_results(version / "results")).per_run
    assert set(then["metric"]) <= set(all_metrics())
    both = then.merge(now, on=KEYS, how="left", suffixes=("_then", "_now"))
    corrected = both["metric"].str.fullmatch("|".join(f"(?:{pattern})" for pattern in CORRECTED.values()))
    same = np.isclose(both["value_now"], both["value_then"], rtol=1e-6, atol=1e-12, equal_nan=True)
    assert sorted(set(both["metric"][~same & ~corrected])) == []
    # A corrected metric may lose a part: a deleted service used to count as a completed job of the class "long".
    values = both.groupby(["run_id", "metric"])[["value_then", "value_now"]].count()
    assert values.query("value_then > 0 and value_now == 0").index.tolist() == []


def test_stored_results_are_listed_and_timed(version: Path) -> None:
    runs = ksched.results(version / "results")
    assert runs["status"].tolist() == ["done"] * 4
    assert runs["policy"].value_counts().to_dict() == {"default": 2, "best-fit": 2}
    assert (runs["wall_s"] > 0).all()
    if version.name == "0.1.0":  # run with --profile-plugins
        assert len(ksched.timing(version / "results")) > 50


@pytest.mark.slow
def test_an_experiment_goes_on_in_its_stored_results(version: Path, tmp_path: Path) -> None:
    folder = tmp_path / "sample"
    shutil.copytree(version, folder)
    sweep = ksched.run_experiment(folder / "experiment.yaml", folder / "results", jobs=1, progress=False)
    assert not sweep.result.failed
    runs = ksched.open_results(folder / "results").finished
    _, (_, workloads, _) = TRACES[version.name]
    assert len(runs) == 4
    assert len({name for run in runs for name in run.table("replicas")["workload"]}) == workloads


def test_a_stored_trace_opens_with_its_content_unchanged(version: Path) -> None:
    trace = ksched.load_trace(str(version / "trace"))
    assert trace.manifest.schema_version == "ktrace/1"
    rows = [len(table) for table in (trace.nodes, trace.workloads, trace.pods)]
    assert (trace.content_hash, rows) == TRACES[version.name]


@pytest.mark.slow
def test_stored_results_get_the_nodes_in_use(version: Path) -> None:
    results = ksched.open_results(version / "results")
    values = ksched.compare(results).per_run.set_index(["run_id", "metric"])["value"].sort_index()
    for run in results.finished:
        pods = ksched.report.RunTables(run).pods.dropna(subset="t_scheduled_us")
        ends = pods[["t_stopped_us", "t_end_us"]].astype(float).min(axis=1).fillna(np.inf)
        starts = pods["t_scheduled_us"].astype(float)
        most = max(pods["node"][(starts <= time) & (time < ends)].nunique() for time in starts)
        assert values[run.run_id, "nodes_in_use_max"].max() == most  # a run may have several windows
        assert 0 < values[run.run_id, "nodes_in_use_mean"].max() <= most


@pytest.mark.slow
@pytest.mark.parametrize("version", ["0.5.0", "0.18.0"], indirect=True)
def test_stored_results_get_the_node_hours_of_all_their_work(version: Path) -> None:
    results = ksched.open_results(version / "results")
    values = ksched.compare(results).per_run.query("metric == 'node_hours_in_use'").set_index("run_id")["value"]
    for run in results.finished:
        pods = ksched.report.RunTables(run).pods.dropna(subset="t_scheduled_us")
        starts = pods["t_scheduled_us"].astype(float)
        ends = pods["t_end_us"].astype(float)
        times = np.unique([*starts, *ends])
        in_use = [pods["node"][(starts <= time) & (time < ends)].nunique() for time in times[:-1]]
        assert values[run.run_id] == pytest.approx(np.diff(times) @ in_use / 3.6e9)

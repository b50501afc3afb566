"""A run that counts repeated failures answers the same questions as one that stores every attempt."""

from unittest.mock import patch

import pytest

import ksched
from ksched.cli.diff_text import print_diff
from ksched.experiments.inspection.recorded_choices import RecordedChoices
from ksched.experiments.inspection.reopen import find_run
from ksched.framework.plugin_record import read_plugin
from ksched.runs.recording import decision_log
from ksched.testing.contract.check import cost_notes
from ksched.traces import from_jobs, write_trace

EXPERIMENT = """
name: backlog
axes:
  policy: {default: {}, packed: {score: {BestFit: 1}}}
  seed: [1]
trace: {path: trace, replay: {mode: timestamp, expand: pods, decisions: %s}}
"""
POD = "default/j28"


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    folder = tmp_path_factory.mktemp("backlog")
    jobs = [
        {"job": f"j{i}", "submit_time": i, "cpus": 1 + i % 3, "memory_gib": 1 + i % 5, "duration": 100 + 7 * i}
        for i in range(30)
    ]
    write_trace(from_jobs(jobs, [{"name": name, "cpus": 4, "memory_gib": 8} for name in "ab"]), folder / "trace")
    for mode in ("all", "counted"):
        (folder / f"{mode}.yaml").write_text(EXPERIMENT % mode)
        with patch.multiple(decision_log, ROWS=50, _MANY_ATTEMPTS=100):
            ksched.run_experiment(folder / f"{mode}.yaml", folder / mode, jobs=1, progress=False)
    return folder / "all", folder / "counted"


def run_of(folder, policy="default"):
    return find_run(folder, axes={"policy": policy})


@pytest.mark.slow
def test_counted_rows_are_the_full_table_with_repeats_folded(results):
    folded, latest = [], {}
    for row in run_of(results[0]).rows("decisions"):
        previous = latest.get(row["pod"])
        if previous and row["node"] is None:  # only NodeResourcesFit rejects nodes
            previous["count"] += 1
        else:
            folded.append(row | {"count": 1})
            latest[row["pod"]] = folded[-1]
    assert run_of(results[1]).rows("decisions") == folded
    assert max(row["count"] for row in folded) > 2
    for table in ("pods", "jobs", "samples"):
        assert run_of(results[0]).rows(table) == run_of(results[1]).rows(table)
    events = [(row["t_us"], row["object"], row["count"]) for row in run_of(results[1]).rows("events")]
    assert events == [(row["t_us"], row["pod"], row["count"]) for row in folded if row["node"] is None]


@pytest.mark.slow
@pytest.mark.parametrize("cluster", [{}, {"full_model": True}], ids=str)
def test_a_pod_has_a_row_for_each_plugin_that_rejects_it_and_not_for_each_change(cluster):
    class NotOnB:
        name = "NotOnB"

        def filter(self, cycle, pod, nodes):
            return (nodes.names != "b") | (pod.request("cpu") == 1000)

    # Node b is empty and full in turn, while the large jobs wait for node a.
    large = [{"job": f"large{i}", "submit": i, "cpu": 2, "run": 1000} for i in range(6)]
    small = [{"job": f"small{i}", "submit": 10 + 40 * i, "cpu": 1, "run": 25} for i in range(20)]
    nodes = [{"name": name, "cpu": 2} for name in "ab"]

    def decisions(**replay):
        keys = {"nodes": nodes, "cluster": cluster, "replay": replay, "jobs": 1, "progress": False}
        return ksched.evaluate({"p": NotOnB}, large + small, **keys).table("decisions")

    full = decisions(decisions="all")
    counted = decisions(decisions="counted")
    assert counted.groupby("pod")["count"].sum().to_dict() == full.groupby("pod").size().to_dict()
    assert counted[counted["node"].isna()].groupby("pod").size().max() == 1
    assert len(full) > 3 * len(counted)


@pytest.mark.slow
def test_only_the_long_table_suggests_counting(results):
    suggested = ["decisions: all" in str(run_of(folder).facts.get("warnings")) for folder in results]
    assert suggested == [True, False]


@pytest.mark.slow
def test_explain_and_life_agree(results):
    repeated = next(row for row in run_of(results[1]).rows("decisions") if row["pod"] == POD and row["count"] > 1)
    for attempt in (None, repeated["attempt"] + 1, repeated["count"]):
        full, counted = (ksched.explain_run(folder, POD, attempt=attempt, policy="default") for folder in results)
        assert (full.decision.node, full.decision.rejections) == (counted.decision.node, counted.decision.rejections)
        assert len(full.notes) == len(counted.notes) == 1  # both were re-simulated
        assert full.notes[0].partition("(run")[0] == counted.notes[0].partition("(run")[0]
    full, counted = (ksched.life(folder, POD, policy="default") for folder in results)
    assert full.table.equals(counted.table)
    assert not counted.notes


@pytest.mark.slow
def test_a_session_reaches_every_attempt(results):
    session = ksched.open_run(results[1], policy="default")
    for row in (row for row in run_of(results[0]).rows("decisions") if row["pod"] == POD and row["attempt"] % 4 == 0):
        assert session.run_to(pod=POD, attempt=row["attempt"]).position == row["seq"]


@pytest.mark.slow
def test_diff_finds_the_same_first_difference_and_none_between_the_two_forms(results, capsys):
    full, counted = (ksched.diff({"policy": "default"}, {"policy": "packed"}, results=f, count=1) for f in results)
    assert (full.decisions, full.counts) == (counted.decisions, counted.counts)
    for found in (full, counted):
        print_diff(found, limit=0)
        assert ("counted" in capsys.readouterr().out) == found.repeats_omitted == (found is counted)
    folders = [run_of(folder).folder for folder in results]
    assert ksched.diff(*folders).differing == 0
    assert RecordedChoices.first_difference(*(RecordedChoices.of(run_of(folder)) for folder in results)) is None


def test_the_plugin_check_names_what_prevents_bulk_retries():
    class Uncached:
        def filter(self, cycle, pod, nodes): ...

    class Local(Uncached):
        node_local = True

    class Signing(Uncached):
        def retry_signature(self, cycle, pod): ...

    class Derived(Signing): ...

    assert [len(list(cost_notes(read_plugin(cls())))) for cls in (Uncached, Local, Signing, Derived)] == [1, 0, 0, 1]

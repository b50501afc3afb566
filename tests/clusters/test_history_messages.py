"""What ksched says about a damaged or unusual history, and about policies that change its rules."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import ksched
from ksched.errors import InputError
from ksched.report.analysis.conflicts import rule_warnings
from ksched.report.page.overview import describe_workload
from ksched.traces.replaying.remarks import remarks
from tests.clusters.test_recorded_queues import FLAVOR, LOCAL, history, kueue, queue
from tests.unit.traces.test_history import event, node, on, pod, started, text_of
from tests.unit.traces.test_history_jobs import QUEUED, job, ran

INVALID = "2026-13-01T00:00:00Z"


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def audited(*events, **options):
    Path("audit.log").write_text(text_of([event(0, "create", node("a")), *events, event(500, "update", node("a"))]))
    return ksched.load_trace("audit-log", data="audit.log", **options)


def created_at(stamp, manifest):
    return manifest | {"metadata": manifest["metadata"] | {"creationTimestamp": stamp}}


def write_dump(*objects):
    Path("cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


@pytest.mark.parametrize("stamp", [INVALID, 17])
def test_an_invalid_timestamp_in_an_audit_log_is_quoted(stamp):
    complete = {"conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": stamp}]}
    for damaged in (
        event(1, "create", pod("p", 1), requestReceivedTimestamp=stamp),
        event(1, "create", created_at(stamp, pod("p", 1))),
        event(1, "create", job("j", 1) | {"status": complete}),
    ):
        with pytest.raises(InputError, match=f"audit.log:2: {stamp!r} is not a valid timestamp"):
            audited(damaged)


def test_an_invalid_timestamp_in_the_initial_state_is_not_blamed_on_the_log():
    write_dump(node("a"), created_at(INVALID, on("a", pod("old", 0))))
    with pytest.raises(InputError, match=f"cluster.json: Pod old: '{INVALID}'"):
        audited(*started(1, pod("p", 1)), initial="cluster.json")


@pytest.mark.parametrize(
    "line",
    [
        {"type": "MARK", "time": "noon"},
        {"type": "MARK", "time": float("nan")},
        {"type": "GAP", "time": 2, "since": 1e30},
        {"type": "ADDED", "time": 2, "object": created_at(INVALID, node("a"))},
    ],
)
def test_an_invalid_timestamp_in_a_recording_is_the_cause(line):
    header = {"format": "ksched.dev/recording/v1", "type": "HEADER", "time": 1}
    Path("recording.jsonl").write_text(text_of([header, line]))
    with pytest.raises(InputError, match=r"recording.jsonl:2: .* is not a valid timestamp"):
        ksched.load_trace("recording", data="recording.jsonl")


@pytest.mark.parametrize(
    ("damaged", "problem"),
    [
        (queue() | {"spec": "all"}, "spec must be a map"),
        (kueue("ClusterQueue", "team", resourceGroups="cpu"), "spec.resourceGroups must be a list"),
        (kueue("ClusterQueue", "team", resourceGroups=[{"flavors": [None]}]), "flavors[0] must be a map"),
        (queue(-1), "nominalQuota must not be negative"),
        (kueue("ClusterQueue", "team", resourceGroups=[{"flavours": [{}]}]), "needs flavors; it has flavours"),
        (queue("many"), "nominalQuota must be a quantity"),
        (kueue("LocalQueue", "team", clusterQueue=["team"]), "clusterQueue must be a string"),
    ],
)
def test_a_malformed_queue_is_refused_with_its_field(damaged, problem):
    with pytest.raises(InputError, match=r"recording.jsonl:5: .*team is malformed") as caught:
        history(FLAVOR, LOCAL, damaged)
    assert problem in caught.value.message


def test_a_dump_is_read_without_its_malformed_queue():
    write_dump(node("a"), on("a", pod("p", 0)), queue("many"))
    trace = ksched.load_trace("kubectl", data="cluster.json")
    assert any("ClusterQueue team is malformed" in warning.text for warning in trace.manifest.warnings)


@pytest.mark.parametrize(("others", "counts"), [([], []), ([event(40, "create", pod("pending", 40))], ["1 of 5"])])
def test_a_job_that_was_never_admitted_gets_one_warning(others, counts):
    waiting = job("waiting", 30, QUEUED, parallelism=3)
    trace = audited(*ran(1, 20, pod("p", 1)), event(30, "create", waiting), *others)
    texts = [warning.message for warning in remarks(trace, "timestamp")]
    assert sum("ml/waiting" in text for text in texts) == 1
    assert [text.partition(" pods")[0] for text in texts if "neither a run time" in text] == counts


def handover(seconds, **args):
    return {"args": {"Kueue": {"handoverSeconds": seconds, **args}}}


def compared(other, jobs=4, **keys):
    trace = history(FLAVOR, LOCAL, queue(), queues=["default"] * jobs)
    return ksched.evaluate({"default": handover(2), "other": other}, trace, jobs=1, **keys).comparison


def test_a_single_job_is_counted_in_the_singular():
    comparison = compared(handover(2, nominalQuotas={"team": {"cpu": 2}}), jobs=1)
    assert "1 job (1 pod) on 1 node of 8 cores and 8 GiB." in describe_workload(comparison, comparison.workloads[0])
    assert not rule_warnings(comparison)


def test_a_policy_cannot_win_by_a_shorter_handover():
    comparison = compared(handover(0))
    row = comparison.row("other", comparison.workloads[0], "job_wait_mean", "")
    assert (row["diff"], row["verdict"]) == (pytest.approx(-3), "incomparable")
    assert "cannot be compared" in str(comparison.answer)
    assert "after 0 s or 2 s. Give both the same `handoverSeconds`" in str(comparison.answer)


def test_a_policy_without_kueue_is_comparable_with_a_warning():
    comparison = compared({"disable": ["Kueue"]}, studies=["quotas"])
    assert comparison.frame["comparable"].all()
    assert "Under other, jobs also save the 2 s" in rule_warnings(comparison)[0]


@pytest.mark.slow
@pytest.mark.slow
def test_the_objective_rejects_a_shorter_handover():
    with ksched.Objective(history(FLAVOR, LOCAL, queue()), baseline=handover(2)) as objective:
        assert "handoverSeconds" in objective(handover(0)).error

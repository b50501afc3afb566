"""Outages, with values worked out from Kubernetes' documented delays."""

import re

import pytest

import ksched
from ksched.features.outages.report import figures
from ksched.traces import Trace
from ksched.traces.build import table_of
from ksched.traces.schema import TABLES, NodeEventKind
from tests.unit.features.usage.traces import US, Replica, replay, trace_of, values

pytestmark = pytest.mark.slow
OUTAGES = ("service_outage", "service_degraded")
QUIET = {"jobs": 1, "progress": False}
WEB = Replica("web", end=3600)


def under(fault, policy="FirstFit", lasting="20m"):
    faults = {"schedule": [{"at": "600s", "for": lasting, fault: {"node": "n0"}}]}
    result = ksched.evaluate({"p": policy}, trace_of(WEB, WEB, nodes=2), faults=faults, defaults="fixed", **QUIET)
    return values(result, *OUTAGES)


@pytest.mark.parametrize(("policy", "outage"), [("FirstFit", 350), ("default", 0)])
def test_a_crash_lasts_for_the_grace_period_and_the_toleration(policy, outage):
    assert under("node_crash", policy) == pytest.approx([outage, 350], rel=0.03)


def test_a_reboot_ends_the_outage_of_the_same_pods():
    assert under("node_crash", lasting="100s") == pytest.approx([100, 100], abs=2)


@pytest.mark.parametrize(("lasting", "outage"), [("20m", 300), ("200s", 150), ("20s", 0)])
def test_the_pods_of_an_unreachable_node_count_while_they_are_marked_unready(lasting, outage):
    assert under("partition", lasting=lasting) == pytest.approx([outage, outage], rel=0.15)


def test_a_drained_replica_is_missing_until_another_node_has_room():
    trace = trace_of(Replica("web", cpu=3), Replica("batch", cpu=3, submit=1, run=499), nodes=2)
    kinds = [NodeEventKind.CORDON.value, NodeEventKind.DRAIN.value]
    events = table_of(
        TABLES["node_events"], {"t": [200 * US] * 2, "node_id": [0, 0], "kind": kinds, "synthetic": [False] * 2}
    )
    drained = Trace.from_tables(trace.manifest, trace.tables() | {"node_events": events}, "drained")
    assert values(replay(drained, "FirstFit"), *OUTAGES) == pytest.approx([300, 300])


def test_an_eviction_for_memory_lasts_while_the_node_is_closed():
    hungry = Replica("hungry", {0: (1, 1), 100: (1, 7), 150: (1, 1)})
    result = replay(trace_of(hungry, Replica("calm", {0: (1, 2)}, memory=2)))
    assert values(result, "memory_evictions", *OUTAGES) == pytest.approx([1, 300, 300], rel=0.05)


def test_oom_kills_count_with_their_back_off():
    leaking = Replica("leaking", {0: (1, 1), 100: (1, 3), 125: (1, 1)}, memory_limit=2)
    assert values(replay(trace_of(leaking)), *OUTAGES) == pytest.approx([10 + 20] * 2, abs=2)


def test_the_wait_for_a_first_replica_is_no_outage():
    late = Replica("late", cpu=3, submit=1)
    result = replay(trace_of(Replica("batch", cpu=3, run=400), late, late))
    assert values(result, *OUTAGES) == [0, 600]


def services(end=3600):
    replicas = [Replica(name, end=end) for name in "abc" for _ in range(2)]
    return trace_of(*replicas, Replica("last", cpu=0.1, submit=end * 5 // 6, run=1), nodes=3)


def test_with_faults_outages_are_the_question_and_seeds_draw_the_failures():
    faults = {"schedule": [{"at": "60s", "for": "100s", "node_crash": {"share": 0.3}}]}
    results = ksched.evaluate("FirstFit", services(end=240), faults=faults, defaults="auto", **QUIET).results
    comparison = ksched.compare(results)
    finding = comparison.answer.findings[0]
    rival = comparison.answer.matchups[-1].result.other
    assert (finding.result.metric.name, rival) == ("service_outage", "PodTopologySpread")
    assert finding.result.value > finding.result.other_value == 0
    (timeline,) = figures(comparison, comparison.workloads[0])
    assert set(re.findall(r"node_crash[^']*", str(timeline.spec))) == {"node_crash 30 % of nodes"}
    assert "seed" in timeline.caption
    failed = {(run.seed, *run.table("faults")["nodes"][0]) for run in results.finished}
    assert len(failed) == 12
    assert len({node for _, node in failed}) == 3


def test_a_saving_beyond_the_limit_on_outages_cannot_win():
    faults = {"schedule": [{"at": "600s", "for": "20m", "node_crash": {"node": "n0"}}]}
    keys = {"primary": ["nodes_in_use_mean"], "baseline": "default", "rivals": [], "seed": 1, "defaults": "auto"}
    answer = ksched.compare(ksched.evaluate("FirstFit", services(), faults=faults, **keys, **QUIET).results).answer
    assert [bar.gap.metric for bar in answer.bars] == ["service_outage"]

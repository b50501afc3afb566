"""A drain is carried out in the cluster model, which finds what the search and its rules overlook."""

from __future__ import annotations

import pytest

import ksched
from ksched.features.freed_nodes import replacements
from ksched.framework import Status, TieBreak, default_configuration
from ksched.sizing.pools.cluster import SizedCluster
from ksched.sizing.pools.rehearsal import Rehearsal
from tests.clusters.dumps import Dump
from tests.clusters.running_dumps import on_disruption
from tests.clusters.test_replacements import INDEXED, NODES, cluster, drained, spec

pytestmark = pytest.mark.slow
TASK = spec(restartPolicy="Never")


def causes(dump, folder, kept=NODES[:1]):
    """Drain all but some nodes, whatever a search would say."""
    sized = SizedCluster(ksched.load_trace(dump.write(folder)), drain=True, max_pods=110)
    nodes = [sized.present[name] for name in kept]
    setbacks = Rehearsal(sized, default_configuration(), nodes, 1, TieBreak.RANDOM).run()
    return [(setback.node, setback.cause) for setback in setbacks]


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet", "Job"])
def test_a_replacement_needs_the_capacity_of_its_template(tmp_path, kind):
    rest = {"restartPolicy": "Never"} if kind == "Job" else {}
    assert causes(cluster(kind, spec(**rest), spec(1500, **rest)), tmp_path) == []
    too_large = cluster(kind, spec(**rest), spec(2000, **rest))
    assert causes(too_large, tmp_path) == [("apps-2", "pod shop/db-2, whose replacement would stay pending")]


@pytest.mark.parametrize(
    ("fields", "needed"),
    [
        ({"backoffLimit": 0}, 3),
        ({"backoffLimit": 2}, 1),
        ({"backoffLimit": 0, **on_disruption("Ignore")}, 1),
        (on_disruption("FailJob"), 3),
        ({"backoffLimitPerIndex": 0, **INDEXED}, 3),
        ({"backoffLimitPerIndex": 1, **INDEXED}, 1),
    ],
)
def test_the_job_controller_alone_keeps_a_job_from_failing(tmp_path, monkeypatch, fields, needed):
    monkeypatch.setattr(replacements, "objections", lambda *args: ())
    answer = drained(cluster("Job", TASK, TASK, **fields), tmp_path)
    assert answer.value == needed
    assert all("Job shop/db would" in reason.text for reason in answer.reasons.values())


def test_a_released_rule_is_not_enforced_by_the_model(tmp_path):
    assert drained(cluster("Job", TASK, TASK, backoffLimit=0), tmp_path, release=["job-failure"]).value == 1


def test_an_ordered_stateful_set_waits_for_a_pending_pod(tmp_path, monkeypatch):
    monkeypatch.setattr(replacements, "objections", lambda *args: ())
    dump = Dump()
    dump.pool("apps", 3)
    dump.controller("StatefulSet", "db", [None, "apps-1"], spec(), spec())
    dump.every("Pod")[0]["spec"]["nodeSelector"] = {"disk": "gone"}
    assert causes(dump, tmp_path) == [("apps-1", "pod shop/db-1, which StatefulSet shop/db would not replace")]


def test_a_budget_that_cannot_count_its_pods_blocks_the_drain(tmp_path):
    dump = cluster("Job", TASK, TASK)
    dump.budget("db", maxUnavailable=1)  # a Job has no scale subresource
    answer = drained(dump, tmp_path)
    assert answer.value == 3
    assert all("budget would block" in reason.text for reason in answer.reasons.values())


def test_a_preempted_pod_counts_against_the_node_that_was_drained(tmp_path):
    dump = Dump()
    dump.pool("apps", 2)
    dump.deployment("low", ["apps-0"], 3000)
    dump.pod("high", "apps-1", owner=("Database", "high"), priority=100, **spec(3000))
    assert causes(dump, tmp_path) == [("apps-1", "pod shop/low-7c9-0, whose replacement would stay pending")]


@pytest.mark.parametrize(("devices", "pending"), [(2, 0), (4, 1)])
def test_replacements_claim_devices(tmp_path, devices, pending):
    dump = Dump()
    dump.devices(dump.pool("apps", 3))
    dump.claiming("llm", NODES, devices)
    assert len(causes(dump, tmp_path)) == pending


class Frozen:
    name = "Frozen"

    def permit(self, cycle, pod, node_name):
        return Status.unschedulable("no new pods")


def test_a_plan_is_not_offered_if_the_scheduler_would_not_bind_its_pods(tmp_path):
    path = cluster("ReplicaSet").write(tmp_path)
    answer = ksched.capacity({"frozen": Frozen}, path, drain=True, progress=False).answers["frozen"]
    assert (answer.value, answer.drain_steps) == (3, {})


def test_the_only_profile_takes_all_pods_whatever_its_name(tmp_path):
    profile = tmp_path / "pack.yaml"
    profile.write_text("profiles: [{schedulerName: pack}]")
    dump = cluster("ReplicaSet").write(tmp_path)
    answers = ksched.capacity({"default": {}, "pack": profile}, dump, drain=True, progress=False).answers
    assert answers["pack"].value == answers["default"].value < len(NODES)

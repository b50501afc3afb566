"""The extender, asked by ksched's own framework as kube-scheduler would ask it."""

from __future__ import annotations

from functools import partial
from typing import Any

import numpy as np
import pytest

from ksched.framework import Framework, load_configuration
from ksched.framework.cache import node_table
from ksched.framework.configure.profile import Profile
from ksched.live.extender import Extender, caller, ranked, sent_nodes
from ksched.runs.policies import ClusterTraits, complete, read_policy
from ksched.tables import PodView
from ksched.testing import make_node, make_pod

ASKED: dict[str, Extender] = {}


def answer(verb: str, args: dict[str, Any]) -> Any:
    return getattr(ASKED["extender"], verb)(args)


def policy(plugins: dict[str, Any]) -> Profile:
    """A profile of these filters and scores alone."""
    only = {point: {"enabled": enabled, "disabled": [{"name": "*"}]} for point, enabled in plugins.items()}
    return load_configuration({"profiles": [{"plugins": only}]}).profiles[0]


LEAST_ALLOCATED = policy({"score": [{"name": "NodeResourcesFit"}]})


def asking(profile: Profile, *, by_name: bool) -> Framework:
    """A scheduler that lets the extender choose, over four nodes, with a pod on all but n2."""
    configuration = caller(profile, f"python:{__name__}:answer", by_name=by_name)
    framework = Framework(load_configuration(configuration).profiles[0], node_table(profile.features))
    for number in range(4):
        framework.table.add_node(make_node(f"n{number}", labels={"zone": "ab"[number % 2]}))
        if number != 2:
            framework.table.add_pod(PodView(make_pod(f"on-{number}", cpu=1)), f"n{number}")
    return framework


def test_it_chooses_as_the_policy_would_among_watched_nodes() -> None:
    kube_scheduler = asking(LEAST_ALLOCATED, by_name=True)
    policys = Framework(LEAST_ALLOCATED, kube_scheduler.table)
    ASKED["extender"] = Extender(lambda sent: policys)
    pod = PodView(make_pod("new", cpu=1))
    assert kube_scheduler.schedule(pod).node == policys.schedule(pod).node == "n2"


class Emptiest:
    name = "Emptiest"

    def score(self, cycle, pod, nodes):
        return -1e-9 * nodes.requested("cpu")


def test_the_smallest_lead_of_an_only_score_decides_as_in_a_replay() -> None:
    profile = policy({"score": [{"name": f"{__name__}:Emptiest"}]})
    kube_scheduler = asking(profile, by_name=True)
    ASKED["extender"] = Extender(lambda sent: Framework(profile, kube_scheduler.table))
    decision = kube_scheduler.schedule(PodView(make_pod("new", cpu=1)))
    assert (decision.node, decision.tied) == ("n2", 1)


def test_nodes_that_are_sent_along_are_empty() -> None:
    kube_scheduler = asking(LEAST_ALLOCATED, by_name=False)
    ASKED["extender"] = Extender(partial(sent_nodes, LEAST_ALLOCATED))
    decision = kube_scheduler.schedule(PodView(make_pod("new", cpu=1)), top=4)
    assert len({candidate.scores[f"python:{__name__}:answer"] for candidate in decision.top}) == 1
    assert decision.node == "n2"  # kube-scheduler's own scores break the tie


def test_the_policy_overrules_the_scores_that_kube_scheduler_keeps() -> None:
    nodes = asking(LEAST_ALLOCATED, by_name=True).table
    packing = complete(read_policy("MostAllocated"), ClusterTraits()).load().profiles[0]
    configuration = caller(packing, f"python:{__name__}:answer", by_name=True)
    assert [set(profile) for profile in configuration["profiles"]] == [{"schedulerName", "percentageOfNodesToScore"}]
    kube_scheduler = Framework(load_configuration(configuration).profiles[0], nodes)
    ASKED["extender"] = Extender(lambda sent: Framework(packing, nodes))
    # Even a priority that is only one step lower loses, although every score of kube-scheduler favours its node.
    own_points = sum(100 * entry.weight for entry in kube_scheduler.profile.points["score"])
    assert 10 * configuration["extenders"][0]["weight"] > own_points
    assert kube_scheduler.schedule(PodView(make_pod("new", cpu=1))).node != "n2"


def test_it_says_why_nodes_are_left_out_and_whether_room_would_help() -> None:
    profile = policy({"filter": [{"name": "NodeAffinity"}, {"name": "NodeResourcesFit"}]})
    nodes = asking(profile, by_name=True).table
    nodes.add_pod(PodView(make_pod("large", cpu=2)), "n3")
    extender = Extender(lambda sent: Framework(profile, nodes))
    pod = make_pod("new", cpu=2, node_selector={"zone": "b"})
    said = extender.filter({"Pod": pod.to_dict(), "Nodes": None, "NodeNames": ["n0", "n1", "n3", "n9"]})
    assert said["NodeNames"] == ["n1"]
    assert said["FailedNodes"] == {"n3": "Insufficient cpu"}
    assert said["FailedAndUnresolvableNodes"] == {
        "n0": "node(s) didn't match Pod's node affinity/selector",
        "n9": "not known to the extender yet",
    }


@pytest.mark.parametrize(
    ("totals", "priorities"),
    [([300], [10]), ([5, 5], [10, 10]), ([100, 99, 50, 0], [10, 8, 4, 0]), ([10_000, 9_999], [10, 0])],
)
def test_the_best_nodes_alone_have_the_highest_priority(totals: list[int], priorities: list[int]) -> None:
    best = np.flatnonzero(np.array(totals) == max(totals))
    assert ranked(np.array(totals), best).tolist() == priorities


class Picky:
    name = "Picky"

    def filter(self, cycle, pod, nodes):
        return nodes.names == pod.annotations["node"]

    def score(self, cycle, pod, nodes):
        return (nodes.names == pod.annotations["node"]).astype(np.int64)


def picky_call(**pod: Any) -> tuple[Extender, dict[str, Any]]:
    only = [{"name": f"{__name__}:Picky"}]
    nodes = {"items": [make_node(name).to_dict() for name in ("n0", "n1")]}
    return Extender(partial(sent_nodes, policy({"filter": only, "score": only}))), {
        "Pod": make_pod(**pod).to_dict(),
        "Nodes": nodes,
    }


def test_pods_of_other_profiles_pass_unscored() -> None:
    extender, args = picky_call(annotations={"node": "n1"})
    assert list(extender.filter(args)["FailedNodes"]) == ["n0"]
    assert extender.filter(args, "mine")["Nodes"]["items"] == args["Nodes"]["items"]
    assert [one["Score"] for one in extender.prioritize(args, "mine")] == [0, 0]
    assert [one["Score"] for one in extender.prioritize(args, "default-scheduler")] == [0, 10]


def test_an_exception_keeps_the_pod_off_all_nodes_of_an_ignorable_extender() -> None:
    extender, args = picky_call(schedulerName="mine")
    result = extender.filter(args, "mine")
    assert (result["Error"], result["Nodes"]["items"]) == ("", [])
    assert "plugin Picky: filter for pod default/pod raised KeyError" in result["FailedAndUnresolvableNodes"]["n0"]
    assert extender.filter(args) == {"Error": result["FailedAndUnresolvableNodes"]["n0"]}
    assert [one["Score"] for one in extender.prioritize(args, "mine")] == [0, 0]


def test_an_invalid_node_in_a_request_leaves_the_others_usable() -> None:
    extender, args = picky_call(annotations={"node": "n1"})
    args["Nodes"]["items"][0]["status"]["allocatable"]["memory"] = "1e10002"
    assert [node["metadata"]["name"] for node in extender.filter(args)["Nodes"]["items"]] == ["n1"]

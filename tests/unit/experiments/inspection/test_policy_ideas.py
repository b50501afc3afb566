"""A policy in a line, made from its configuration and its plugins' docstrings."""

from __future__ import annotations

import copy
from typing import Any

from ksched.experiments.inspection.policy_ideas import describe
from ksched.framework import default_configuration
from ksched.framework.configure.about import about
from ksched.framework.configure.registry import find
from tests.unit.messages import Mentions


class Mine:
    """Nodes with a blue door first. They are nicer.

    Source: a walk
    """


def facts(score: dict[str, int] | None = None, filters: tuple[str, ...] = (), **strategy: str) -> dict[str, Any]:
    policy = copy.deepcopy(default_configuration("1.36").effective())
    (profile,) = policy["profiles"]
    if score is not None:
        profile["plugins"]["score"]["enabled"] = [{"name": name, "weight": weight} for name, weight in score.items()]
    profile["plugins"]["filter"]["enabled"] += [{"name": name} for name in filters]
    for entry in profile["pluginConfig"]:
        if entry["name"] == "NodeResourcesFit":
            entry["args"]["scoringStrategy"] |= strategy
    return {"config": {"policy": policy, "cluster": {"kubernetes": "1.36"}}}


def test_scores_are_said_by_the_plugin_that_weighs_most() -> None:
    found = describe({"a": facts(), "b": facts({"ImageLocality": 1, "Mine": 5})}, {"Mine": Mine})
    assert found == {"a": Mentions("default scores"), "b": Mentions("Mine", "blue door", "ImageLocality", "1", "5")}
    assert "default" not in found["b"] and "nicer" not in found["b"]


def test_what_all_policies_have_is_left_out_and_what_one_has_is_said() -> None:
    runs = {"a": facts(filters=("GpuShare",)), "b": facts(filters=("GpuShare", "Mine"))}
    found = describe(runs, {"Mine": Mine})
    assert found == {"a": Mentions("default scores"), "b": Mentions("Mine", "blue door", "default scores")}
    assert found == describe({"a": facts(), "b": facts(filters=("Mine",))}, {"Mine": Mine})
    assert "Mine" not in found["a"]


def test_scores_are_not_said_of_a_policy_that_places_by_a_plan() -> None:
    planned = facts()
    planned["config"]["policy"]["profiles"][0]["plugins"]["place"] = {"enabled": [{"name": "Mine"}]}
    assert describe({"a": facts(), "b": planned}, {"Mine": Mine})["b"] == "Mine: nodes with a blue door first."
    assert describe({"b": planned, "c": planned}, {"Mine": Mine})["c"] == "Mine: nodes with a blue door first."


def test_arguments_are_said_where_they_differ() -> None:
    found = describe({"a": facts(), "b": facts(type="MostAllocated")}, {})
    assert found["b"] == "kube-scheduler's default scores. With NodeResourcesFit.scoringStrategy.type MostAllocated."


def test_installed_plugins_are_found_and_lost_ones_are_named() -> None:
    found = describe({"a": facts({"BestFit": 1}), "b": facts({"GoneForGood": 1})}, {})
    idea = about(find("BestFit").cls).idea
    assert found["a"].removeprefix("BestFit: ")[1:20] == idea[1:20] and found["b"] == "GoneForGood."


def test_a_policy_is_described_only_by_the_arguments_that_it_reads() -> None:
    most = facts({"NodeResourcesFit": 1}, type="MostAllocated")
    for entry in most["config"]["policy"]["profiles"][0]["pluginConfig"]:
        if entry["name"] == "NodeResourcesBalancedAllocation":
            entry["args"]["resources"] = []
        elif entry["name"] == "NodeResourcesFit":
            entry["args"]["ignoredResources"] = ["example.com/dongle"]
    found = describe({"mine": facts({"Mine": 1}), "most": most}, {"Mine": Mine})
    assert found["mine"] == "Mine: nodes with a blue door first. With NodeResourcesFit.ignoredResources []."
    assert "type MostAllocated" in found["most"] and "dongle" in found["most"]
    assert "BalancedAllocation" not in found["most"]

"""A twin answers like its framework, also under a derived profile, and what it is asked changes nothing there."""

from __future__ import annotations

import threading

import pytest

from ksched.errors import InputError, PluginError
from ksched.framework import default_configuration
from ksched.framework.explain.explain import explain
from ksched.framework.explain.twin import copied, twin, with_args, with_plugin, with_weights
from tests.unit.framework.build import framework, pod, scoring, table_of
from tests.unit.messages import pattern

PROFILE = default_configuration().profiles[0]


class Counting:
    """Prefers the row it has been asked most often about, so every question counts."""

    name = "Counting"

    def __init__(self):
        self.asked = [0]

    def score(self, cycle, pod, nodes):
        self.asked[0] += 1
        return (nodes.rows == self.asked[0] % 3) * 100


def test_what_a_twin_is_asked_leaves_no_trace() -> None:
    fw, untouched = (framework(table_of("abc"), Counting) for _ in range(2))
    for _ in range(4):
        other = twin(fw)
        assert other.plugins["Counting"].asked == fw.plugins["Counting"].asked
        expected = untouched.schedule(pod()).node
        explain(other, pod())
        other.schedule(pod())
        assert fw.schedule(pod()).node == expected


def test_a_twin_begins_its_search_where_the_framework_would() -> None:
    names = [f"n{i:03}" for i in range(150)]
    fw = framework(table_of(names), scoring(lambda pod, nodes: nodes.rows * 0), percentage=10)
    fw.schedule(pod())
    other = twin(fw)
    assert [other.schedule(pod()).node for _ in range(2)] == [fw.schedule(pod()).node for _ in range(2)]
    assert fw.schedule(pod()).evaluated == 100


def test_another_profile_keeps_the_state_of_plugins_that_stay_as_they_are() -> None:
    fw = framework(table_of("abc"), Counting)
    fw.schedule(pod())
    other = twin(fw, with_weights(fw.profile, {"Counting": 4}))
    assert other.plugins["Counting"].asked == [1]
    assert other.plugins["Counting"] is not fw.plugins["Counting"]
    assert explain(other, pod()).scores[0].weight == 4


class Holder:
    name = "Holder"

    def __init__(self, table):
        self.table = table
        self.mine = {"rows": [table]}


def test_the_tables_are_shared_and_the_plugins_own_containers_are_not() -> None:
    table = table_of("ab")
    original = Holder(table)
    copy = copied(original)
    assert copy.table is table
    assert copy.mine["rows"][0] is table
    copy.mine["rows"].append("more")
    assert len(original.mine["rows"]) == 1


def test_state_that_cannot_be_copied_is_the_plugins_error() -> None:
    plugin = Holder(None)
    plugin.lock = threading.Lock()
    with pytest.raises(PluginError, match=pattern("Holder", "copied", "__deepcopy__")):
        copied(plugin)


def weights(profile) -> dict[str, int]:
    return {enabled.plugin.name: enabled.weight for enabled in profile.points["score"]}


def test_weights_are_set_added_and_taken_out() -> None:
    changed = with_weights(PROFILE, {"TaintToleration": 7, "ImageLocality": 0, "FreeMemory": 2})
    expected = weights(PROFILE) | {"TaintToleration": 7, "FreeMemory": 2}
    del expected["ImageLocality"]
    assert weights(changed) == expected
    assert changed.points["filter"] == PROFILE.points["filter"]
    assert "ImageLocality" in weights(PROFILE), "the original is as it was"


def test_a_plugin_that_did_not_score_gets_a_weight_and_no_more() -> None:
    profile = with_weights(PROFILE, {"NodeAffinity": 0})
    again = with_weights(profile, {"NodeAffinity": 3})
    assert weights(again)["NodeAffinity"] == 3
    assert [e.plugin.name for e in again.points["filter"]] == [e.plugin.name for e in PROFILE.points["filter"]]


class Fit:
    name = "NodeResourcesFit"

    def filter(self, cycle, pod, nodes):
        return None


def test_a_class_takes_the_place_of_the_plugin_of_its_name_everywhere() -> None:
    changed = with_plugin(PROFILE, Fit)
    assert [e.plugin.cls for e in changed.points["filter"] if e.plugin.name == Fit.name] == [Fit]
    assert Fit.name not in weights(changed)
    assert changed.instances()[Fit.name].__class__ is Fit


def test_arguments_are_laid_over_those_there_are() -> None:
    changed = with_args(PROFILE, {"InterPodAffinity": {"hardPodAffinityWeight": 9}})
    assert changed.args["InterPodAffinity"]["hardPodAffinityWeight"] == 9
    assert changed.args.keys() >= PROFILE.args.keys()


@pytest.mark.parametrize("weight", [-1, 1.5, "2", True])
def test_a_weight_is_a_whole_number(weight) -> None:
    with pytest.raises(InputError, match="integer"):
        with_weights(PROFILE, {"TaintToleration": weight})

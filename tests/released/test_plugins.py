"""A plugin written for ksched 0.1.0 is used as it was then, whatever its own methods are called."""

from __future__ import annotations

import sys

import pytest

from ksched.framework.configure import registry
from ksched.framework.plugin_record import read_plugin
from ksched.framework.protocols import POINTS, has_method
from ksched.tables import PodView
from ksched.testing import Cluster, make_node, make_pod, make_table
from ksched.testing.contract.check import plugin_checks
from tests.unit.framework.build import framework


class Policy:
    """Its author's own methods have names that ksched has given a meaning since."""

    name = "Policy"

    def score(self, cycle, pod, nodes):
        return self.place(pod, nodes)

    def place(self, pod, nodes):
        return 100 * (nodes.names == "b")

    def scores(self, table):
        raise AssertionError

    observe = pod_gone = pod_ended = sign_pod = scores


def test_names_that_got_a_meaning_later_stay_the_authors_own() -> None:
    assert [point for point in POINTS if read_plugin(Policy).implements(point)] == ["score"]
    deciding = framework(make_table([make_node("a"), make_node("b")]), Policy)
    assert deciding.schedule(PodView(make_pod())).node == "b"
    assert not any(has_method(Policy, name) for name in ("observe", "pod_gone", "pod_ended", "sign_pod"))


class WithHelper:
    name = "WithHelper"
    score, place = Policy.score, Policy.place


class WithMisnamedParameter(WithHelper):
    def pod_ended(self, pod, node, phase):
        raise AssertionError


class WithMissingParameter(WithHelper):
    def pod_ended(self, pod):
        self.history.pod_ended(pod)


@pytest.mark.filterwarnings("error")
def test_a_helper_with_the_name_of_a_hook_causes_no_warning() -> None:
    cluster = Cluster(1, plugins=[WithHelper])
    cluster.apply([make_pod("p")])
    cluster.run(10**9)
    assert [decision.pod.name for decision in cluster.decisions if decision.node] == ["p"]


@pytest.mark.parametrize("plugin", [WithMisnamedParameter, WithMissingParameter])
@pytest.mark.parametrize("load", [plugin_checks, lambda plugin: Cluster(1, plugins=[plugin])])
def test_an_ignored_hook_is_reported_with_its_fix(plugin, load) -> None:
    with pytest.warns(UserWarning, match=r"def pod_ended\(self, pod, node_name, phase\)"):
        load(plugin)


@pytest.mark.slow
@pytest.mark.parametrize(
    "policy", ["Fifo", "LeastAttainedService", "DominantResourceFairness", "FairShare", "Backfill"]
)
def test_a_shipped_policy_runs_no_code_for_earlier_releases(policy):
    registry.find(policy)  # its import adds the former hooks
    modules = set()
    sys.setprofile(lambda frame, event, argument: modules.add(frame.f_globals.get("__name__", "")))
    try:
        cluster = Cluster(nodes=1, plugins=[policy])
        cluster.apply(make_pod("first", cpu=1))
        cluster.until("first is Running")
    finally:
        sys.setprofile(None)
    assert "ksched.framework.jobs.plan" in modules
    assert not [name for name in modules if name.startswith("ksched_plugins.compat")]

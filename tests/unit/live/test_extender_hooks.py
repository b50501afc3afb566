"""An extender calls each hook of a policy, or refuses the policy."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.framework import Status, load_configuration
from ksched.framework.protocols import POINTS
from ksched.live import extender_choices
from ksched.live.extender import Extender, WatchedCluster
from ksched.live.extender_hooks import _UNREACHABLE, check_hooks
from ksched.testing import make_pod
from tests.unit.live.harness import in_loop, live, until

PODS = "/api/v1/namespaces/default/pods"
NODES = ["n0", "n1"]


class RoundRobin:
    name = "RoundRobin"

    def __init__(self):
        self.placed = 0
        self.calls = []

    def expect(self, pods):
        self.calls.append(f"expect {sum(pod.count for pod in pods)}")

    def pre_enqueue(self, pod):
        return Status.unschedulable("gated") if pod.name == "gated" else None

    def score(self, cycle, pod, nodes):
        if pod.name == "curious":
            len(cycle.queue)
        return np.where(nodes.names == NODES[self.placed % 2], 100, 0)

    def reserve(self, cycle, pod, node_name):
        self.placed += 1
        self.calls.append(f"reserve {pod.name} {node_name}")
        return Status.unschedulable("refused") if pod.name == "refused" else None

    def unreserve(self, cycle, pod, node_name):
        self.placed -= 1
        self.calls.append(f"unreserve {pod.name} {node_name}")

    def post_bind(self, cycle, pod, node_name):
        self.calls.append(f"post_bind {pod.name} {node_name}")


class Holds:
    name = "Holds"

    def permit(self, cycle, pod, node_name):
        return None


def configuration(*names: str):
    plugins = {"multiPoint": {"enabled": [{"name": name} for name in names]}}
    return load_configuration({"profiles": [{"plugins": plugins}]})


class Asking:
    """Asks an extender as kube-scheduler does."""

    async def start(self, cluster, *names: str) -> Asking:
        loaded = configuration(f"{__name__}:RoundRobin", *names)
        following = replace(loaded, profiles=(replace(loaded.profiles[0], scheduler_name=""),))
        self.scheduler = await cluster.schedule(writes=False, configuration=following)
        self.calls = self.scheduler.frameworks[""].plugins["RoundRobin"].calls
        self._cluster = cluster
        watched = WatchedCluster(cluster.running, cluster.warnings.append)
        self._extender = Extender(watched.framework, cluster.warnings.append, watched)
        return self

    async def choice(self, name: str, *, is_new: bool = True, **pod) -> str:
        """Return the only best node, or why there is none."""
        if is_new:
            await self._cluster.create(make_pod(name, **pod))
        args = {"Pod": await self._cluster.pod(name), "NodeNames": NODES}
        result = await self._extender.filter_in_step(args, "default-scheduler")
        if not result["NodeNames"]:
            return (result["FailedNodes"] | result["FailedAndUnresolvableNodes"])["n0"]
        priorities = await self._extender.prioritize_in_step(args | {"NodeNames": result["NodeNames"]})
        (best,) = [one["Host"] for one in priorities if one["Score"] == 10]
        return best

    async def bind(self, name: str, node: str) -> None:
        binding = {"metadata": {"name": name}, "target": {"name": node}}
        await self._cluster.connection.request("POST", f"{PODS}/{name}/binding", body=binding)
        await until(lambda: f"post_bind {name} {node}" in self.calls, self.calls)

    def counts(self) -> list[int]:
        return [self.scheduler.cache.table.pod_counts()[name] for name in NODES]


@in_loop
async def test_each_pod_of_a_burst_sees_the_earlier_ones():
    async with live(2) as cluster:
        await cluster.create(make_pod("earlier"))
        asking = await Asking().start(cluster)
        assert [await asking.choice(name) for name in "abcd"] == NODES * 2
        await asking.bind("a", "n0")
        reserved = [f"reserve {name} {node}" for name, node in zip("abcd", NODES * 2, strict=True)]
        assert asking.calls == ["expect 1", *reserved, "post_bind a n0"]
        assert asking.counts() == [2, 2]


@in_loop
async def test_a_reservation_follows_what_kube_scheduler_does(monkeypatch):
    async with live(2) as cluster:
        asking = await Asking().start(cluster)
        await asking.choice("a")
        await asking.choice("a", is_new=False)
        await asking.bind("a", "n1")
        again = ["reserve a n0", "unreserve a n0"] * 2
        assert asking.calls[1:] == [*again, "reserve a n1", "post_bind a n1"]
        assert asking.counts() == [0, 1]

        await asking.choice("deleted")
        await cluster.connection.request("DELETE", f"{PODS}/deleted")
        await until(lambda: "unreserve deleted n1" in asking.calls, asking.calls)
        await asking.choice("unbound")
        monkeypatch.setattr(extender_choices, "_ASSUMED_NS", 0)
        await asking.choice("gated")
        assert asking.calls[-1] == "unreserve unbound n1"
        assert asking.counts() == [0, 1]


@in_loop
async def test_pre_enqueue_reserve_and_a_gang_keep_a_pod_off_all_nodes():
    async with live(2) as cluster:
        asking = await Asking().start(cluster, "Coscheduling")
        assert await asking.choice("gated") == "gated"
        assert await asking.choice("refused") == "refused"
        assert "permit cannot be called" in await asking.choice("member", annotations={"ksched.dev/gang": "g"})
        assert asking.counts() == [0, 0]
        assert await asking.choice("curious") == "n0"
        assert any("cycle.queue is empty in an extender" in text for text in cluster.warnings)


@in_loop
async def test_a_gang_without_a_gang_plugin_is_warned_of():
    async with live(2) as cluster:
        asking = await Asking().start(cluster)
        assert await asking.choice("member", annotations={"ksched.dev/gang": "g"}) == "n0"
        assert any("the pods of a gang one by one" in text for text in cluster.warnings)


@pytest.mark.parametrize(
    ("plugin", "hook"), [("Fifo", "plan_jobs"), ("BestFitDecreasing", "place"), (f"{__name__}:Holds", "permit")]
)
def test_a_hook_that_cannot_be_called_is_refused(plugin, hook):
    with pytest.raises(InputError, match=f"(?s){hook} cannot be called.*ksched scheduler"):
        check_hooks(configuration(plugin).profiles[0], watches=True)


def test_reserve_needs_a_kubeconfig():
    (profile,) = configuration(f"{__name__}:RoundRobin").profiles
    assert check_hooks(profile, watches=True) == []
    with pytest.raises(InputError, match="reserve is not called without --kubeconfig"):
        check_hooks(profile, watches=False)


def test_every_extension_point_is_called_or_refused():
    called = {"preEnqueue", "preFilter", "filter", "preScore", "score", "reserve", "postBind"}
    assert POINTS.keys() - called == _UNREACHABLE.keys()

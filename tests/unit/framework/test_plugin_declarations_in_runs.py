"""What the hooks of a run are given, and when a plugin's declarations are read."""

import pytest

import ksched
from ksched.framework import BestOnlyNormalizer, Status

pytestmark = pytest.mark.slow

NODES = [{"name": name, "cpu": 4, "mem_gb": 8} for name in "abcd"]
JOBS = [{"submit": at // 3, "run": 50, "cpu": 1, "mem_gb": 1} for at in range(4)]


def run(plugin, jobs=JOBS, nodes=NODES, **keys):
    return ksched.evaluate({"mine": plugin}, jobs, nodes=nodes, jobs=1, progress=False, **keys)


def printed(result):
    return " ".join(str(result).split())


class Remembering:
    """Rejects each pod once at Permit, and checks what every hook gets."""

    name = "Remembering"

    def __init__(self):
        self.scored = {}
        self.refused = set()

    def score(self, cycle, pod, nodes):
        assert pod.node_name == ""
        self.scored[pod.uid] = pod
        return nodes.name_ranks

    def _check(self, cycle, pod, node_name):
        assert pod is self.scored[pod.uid]
        assert pod.node_name == pod.spec.node_name == pod.pod.spec.node_name == node_name

    reserve = unreserve = pre_bind = post_bind = _check

    def permit(self, cycle, pod, node_name):
        self._check(cycle, pod, node_name)
        if pod.uid in self.refused:
            return None
        self.refused.add(pod.uid)
        cycle.retry_after(1)
        return Status.unschedulable("once")


@pytest.mark.parametrize("plain", ["0", "1"])
def test_the_hooks_of_an_attempt_get_one_object_with_its_node(plain, monkeypatch):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    assert run(Remembering).table("jobs")["state"].tolist() == ["completed"] * len(JOBS)


class Waiting:
    name = "Waiting"

    def permit(self, cycle, pod, node_name):
        if pod.gang is None or (cycle.running.gang == pod.gang).sum() >= pod.gang_min:
            for other in cycle.waiting_pods():
                other.allow()
            return None
        return Status.wait(600)


class Declared(Waiting):
    keeps_gangs = True


class Passing:
    name = "Passing"

    def permit(self, cycle, pod, node_name):
        return None


@pytest.mark.parametrize(("plugin", "is_warned"), [(Waiting, True), (Declared, False), (Passing, False)])
def test_a_plugin_that_holds_gangs_beside_coscheduling_is_warned(plugin, is_warned):
    text = printed(run(plugin, [{"submit": 0, "run": 50, "cpu": 4, "mem_gb": 1, "pods": 2, "gang_min": 2}]))
    assert ("Coscheduling runs beside it" in text and "keeps_gangs" in text) == is_warned


class Packing:
    name = "Packing"
    normalizer = None

    def score(self, cycle, pod, nodes):
        return 0.5 * (nodes.requested("cpu") > 0)


class Expecting(Packing):
    def expect(self, pods):
        self.normalizer = BestOnlyNormalizer()


class Observing(Packing):
    def observe(self, objects):
        self.normalizer = BestOnlyNormalizer()


class Scaled(Packing):
    def score(self, cycle, pod, nodes):
        return 100 * super().score(cycle, pod, nodes)


class Changing(Scaled):
    def post_bind(self, cycle, pod, node_name):
        self.normalizer = BestOnlyNormalizer()


@pytest.mark.parametrize("plugin", [Expecting, Observing])
def test_a_normalizer_may_be_set_while_a_run_is_prepared(plugin):
    result = run(plugin)
    assert result.table("pods")["node"].nunique() == 1
    assert "Plugin Packing" not in printed(result)


def test_a_later_change_is_warned_of():
    result = run(Changing)
    assert "normalizer changed during the run" in printed(result)


def test_an_own_method_may_have_the_name_of_a_declaration():
    result = run(type("Own", (Scaled,), {"cluster_wide_state": lambda self: 1}))
    assert result.table("jobs")["state"].tolist() == ["completed"] * len(JOBS)
    assert "cluster_wide_state is a method" in printed(result)

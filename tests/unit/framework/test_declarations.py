"""A promise that lets ksched skip a plugin's hooks counts only if it is true, and the class's own."""

import pytest

import ksched
from ksched.framework import Status
from ksched.framework.protocols import serves_only_gangs


class NotBefore:
    name = "NotBefore"
    only_gangs = False

    def permit(self, cycle, pod, node_name):
        return Status.unschedulable("too early") if cycle.now < 50e9 else None


def test_a_promise_is_read_by_its_value_and_not_inherited():
    promising = type("Promising", (), {"only_gangs": True})
    heir = type("Heir", (promising,), {})
    computed = type("Computed", (), {"only_gangs": property(lambda self: False)})
    assert [serves_only_gangs(cls()) for cls in (promising, heir, computed, NotBefore)] == [True, False, False, False]


@pytest.mark.slow
def test_the_direct_path_calls_the_hooks_of_a_plugin_that_declines_the_promise():
    jobs = [{"submit": 0, "run": 10, "cpu": 1, "mem_gb": 1}]
    nodes = [{"name": "a", "cpu": 4, "mem_gb": 8}]
    result = ksched.evaluate({"mine": NotBefore}, jobs, nodes=nodes, jobs=1, progress=False)
    assert result.summary(["job_wait_mean"]).iloc[0, 0] >= 50

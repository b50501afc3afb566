"""A method with a hook's name is that hook, and one that cannot take its arguments is refused before the run."""

import functools

import numpy as np
import pytest

import ksched
from ksched.errors import KschedError
from ksched.framework.configure import registry
from ksched.framework.diagnostics.mistakes import check_methods, checked_hooks
from ksched.framework.plugin_record import read_plugin
from ksched.testing import Cluster, ask, make_node, make_pod

JOBS = [{"submit": submit, "run": run, "cpu": 1} for submit, run in ((0, 100), (10, 300), (20, 50))]
NODES = [{"cpu": 1}]


class Scores:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return np.zeros(len(nodes))


def with_method(hook, parameters):
    method = eval(f"lambda self, {', '.join(f'p{number}' for number in range(parameters))}: None")
    return type("Mine", (Scores,), {hook: method})


@pytest.mark.parametrize("hook", sorted(checked_hooks().keys() - {"balance", "deschedule"}))
def test_only_the_number_of_parameters_counts(hook):
    count = len(checked_hooks()[hook])
    assert hook in read_plugin(registry.of_class(with_method(hook, count)).cls).hooks
    with pytest.raises(KschedError, match=rf"(?s){hook} .* but is called with.*def {hook}\(self"):
        registry.of_class(with_method(hook, count + 1))


@pytest.mark.parametrize(
    ("wrap", "right", "wrong"),
    [
        (staticmethod, lambda pod, now: None, lambda self, pod, now: None),
        (classmethod, lambda cls, a, b: None, lambda cls, a: None),
        (functools.cache, lambda self, a, b: None, lambda self: None),
        (functools.partialmethod, lambda self, a, b: None, lambda self, a: None),
        (lambda method: method, lambda self, *arguments, more=1: None, lambda self, a, *, b: None),
    ],
)
def test_every_kind_of_method_is_checked(wrap, right, wrong):
    check_methods(type("Mine", (), {"pod_gone": wrap(right)}), "Mine")
    with pytest.raises(KschedError, match="pod_gone"):
        check_methods(type("Mine", (), {"pod_gone": wrap(wrong)}), "Mine")


class Balances:
    name = "Balances"

    def balance(self, nodes, cycle):
        return []

    def filter(self, pod):
        return True


class BalancesWithoutCycle(Balances):
    def balance(self, nodes):
        return []


def test_the_hooks_of_the_scheduler_and_of_the_descheduler_are_separate():
    assert registry.of_class(with_method("balance", 1)).make(None)
    assert registry.find(f"{__name__}:Balances", family=registry.STRATEGIES).make(None)
    with pytest.raises(KschedError, match=r"balance .* is called with \(self, nodes, cycle\)"):
        registry.find(f"{__name__}:BalancesWithoutCycle", family=registry.STRATEGIES)


class NewestFirst:
    name = "NewestFirst"

    def plan_jobs(self, decisions, table, cluster):
        decisions.fill(np.argsort(-table.submit_s))


@pytest.mark.slow
def test_a_job_policy_runs_whatever_its_parameters_are_called():
    result = ksched.evaluate({"mine": NewestFirst}, JOBS, nodes=NODES, jobs=1, progress=False)
    assert result.summary(["job_wait_mean"])["job_wait_mean"]["mine"] == pytest.approx((0 + 140 + 80) / 3)


class WithHelper(Scores):
    def score(self, cycle, pod, nodes):
        return self.place(nodes)

    def place(self, nodes):
        return np.zeros(len(nodes))


class Assigns(Scores):
    def __init__(self):
        self.place = lambda nodes: None


ENTRY_POINTS = {
    "evaluate": lambda plugin: ksched.evaluate({"mine": plugin}, JOBS, nodes=NODES, jobs=1, progress=False),
    "instance": lambda plugin: ksched.evaluate({"mine": plugin()}, JOBS, nodes=NODES, jobs=1, progress=False),
    "shared": lambda plugin: ksched.evaluate({"mine": plugin()}, JOBS, nodes=NODES, isolate=False, progress=False),
    "check_plugin": ksched.check_plugin,
    "Cluster": lambda plugin: Cluster(1, plugins=[plugin]),
    "ask": lambda plugin: ask(plugin(), make_pod(), [make_node("a")]),
}


@pytest.mark.slow
@pytest.mark.parametrize("entry_point", ENTRY_POINTS)
@pytest.mark.parametrize("plugin", [WithHelper, Assigns])
def test_a_helper_with_the_name_of_a_hook_is_refused(plugin, entry_point):
    with pytest.raises(KschedError, match=r"(?s)place.* takes .*rename it to _place"):
        ENTRY_POINTS[entry_point](plugin)


@pytest.mark.slow
def test_an_objective_reports_the_refusal():
    assert "rename it to _place" in ksched.Objective(JOBS, nodes=NODES)(WithHelper).error

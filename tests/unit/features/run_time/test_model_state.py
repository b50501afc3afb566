"""Run-time models with a clock and hooks, against closed forms."""

import functools
import math
import random
from collections import defaultdict

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError, KschedError
from ksched.features.run_time.purity import PurityCheck
from ksched.framework import BestOnlyNormalizer

BOTH_ROUTES = pytest.mark.parametrize("full_model", [False, True])
pytestmark = pytest.mark.slow


class ColdStarts:
    def __init__(self):
        self.last_used = {}

    def added_seconds(self, pod, node):
        idle_s = node.now_s - self.last_used.get((node.name, pod.column("function")), -math.inf)
        return 0 if idle_s < 60 else 5

    def pod_ended(self, pod, node):
        self.last_used[node.name, pod.column("function")] = node.now_s


class SharedLink:
    def __init__(self):
        self.flows = 0

    def speed(self, pod, node, neighbours):
        return 1 / max(self.flows, 1)

    def pod_started(self, pod, node):
        self.flows += 1
        return True

    def pod_ended(self, pod, node):
        self.flows -= 1
        return True


class Quickest:
    name = "Quickest"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        seconds = nodes.run_time(pod)
        cycle.record(about=pod.job, expected_s=float(seconds.min()))
        return -seconds


def evaluate(policy, jobs, nodes, model, **cluster):
    model = model if isinstance(model, str) else f"{__name__}:{model.__name__}"
    cluster["run_time"] = {"model": model, **cluster.get("run_time", {})}
    keys = {"defaults": "fixed", "replay": {"estimates": {}}, "jobs": 1}
    return ksched.evaluate({"mine": policy}, pd.DataFrame(jobs), nodes=nodes, cluster=cluster, **keys)


def runs(result):
    pods = result.table("run_times", policy="mine").sort_values("t_begin_us")
    return pods.assign(begin_s=pods.t_begin_us / 1e6, end_s=pods.t_end_us / 1e6).set_index("workload")


def calls(count=60):
    rng = np.random.default_rng(3)
    return {
        "job": [f"j{number}" for number in range(count)],
        "submit": np.cumsum(rng.integers(11, 40, count)) - 11,
        "run": rng.integers(1, 5, count),
        "cpu": 1,
        "function": rng.choice(list("abc"), count),
    }


@BOTH_ROUTES
@pytest.mark.parametrize("policy", [Quickest, "mct"])
def test_a_policy_finds_the_warm_node(policy, full_model):
    jobs = pd.DataFrame(calls())
    result = evaluate(policy, jobs, {"cpu": [4] * 5}, ColdStarts, full_model=full_model)
    last_end, expected = {}, []
    for job in jobs.itertuples():
        expected.append(job.run + (0 if job.submit - last_end.get(job.function, -99) < 60 else 5))
        last_end[job.function] = job.submit + expected[-1]
    ran = runs(result)
    assert (ran.end_s - ran.begin_s).round(6).tolist() == expected
    assert 10 < np.count_nonzero(expected == jobs.run) < 50
    if policy is Quickest:
        assert result.table("plugin_values")["expected_s"].tolist() == expected


def processor_sharing(submits, works):
    """Return the ends of jobs that share one server equally."""
    waiting, left, ends, now = list(enumerate(submits)), {}, {}, 0.0
    while waiting or left:
        until = now + min(left.values(), default=math.inf) * max(len(left), 1)
        until = min(until, waiting[0][1]) if waiting else until
        left = {job: work - (until - now) / len(left) for job, work in left.items()}
        now = until
        ends |= {job: now for job, work in left.items() if work < 1e-9}
        left = {job: work for job, work in left.items() if job not in ends}
        if waiting and waiting[0][1] <= now:
            job, _ = waiting.pop(0)
            left[job] = works[job]
    return [ends[job] for job in range(len(works))]


@BOTH_ROUTES
@pytest.mark.parametrize("policy", ["default", "fifo"])
def test_a_shared_link_is_processor_sharing(policy, full_model):
    rng = random.Random(1)
    submits = [0, 0, *sorted(rng.sample(range(1, 400), 18))]
    works = [rng.randrange(5, 60) for _ in submits]
    names = [f"j{number}" for number in range(20)]
    jobs = {"job": names, "submit": submits, "run": works, "cpu": 1}
    result = evaluate(policy, jobs, {"cpu": [4] * 6}, SharedLink, full_model=full_model)
    assert runs(result).end_s[names].tolist() == pytest.approx(processor_sharing(submits, works), abs=1e-4)


class Exclusive(SharedLink):
    """Adds a second for each pod that it believes to run."""

    def speed(self, pod, node, neighbours):
        return 1

    def added_seconds(self, pod, node):
        assert self.flows >= 0
        return self.flows


@BOTH_ROUTES
@pytest.mark.parametrize("cause", ["preemption", "crash", "time limit"])
def test_the_model_hears_of_every_end(cause, full_model):
    jobs = {"job": ["a", "b", "last"], "submit": [0, 10, 5000], "run": [100, 10, 10], "cpu": 1}
    cluster = {}
    if cause == "preemption":
        jobs["priority"] = [0, 9, 0]
    elif cause == "crash":
        cluster["faults"] = {"schedule": [{"node_crash": {"node": "n"}, "at": "20s", "for": "10m"}]}
    else:
        jobs["time_limit"] = [50, 50, 50]
    last = runs(evaluate("default", jobs, {"name": ["n"], "cpu": [1]}, Exclusive, full_model=full_model, **cluster))
    assert last.end_s["last"] == 5010


class ShowsLeft:
    name = "ShowsLeft"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(jobs.size):
            plan.record(about=f"{jobs.name[row]} at {plan.now_s:g}", left_s=float(jobs.left_s[row]))
        plan.fill(np.flatnonzero(jobs.size == 0))


class WarmsAtOnce:
    warm = False

    def added_seconds(self, pod, node):
        return 0 if self.warm else 30

    def pod_started(self, pod, node):
        self.warm = True


@BOTH_ROUTES
@pytest.mark.parametrize(("model", "left_s"), [(WarmsAtOnce, [100, 90]), (SharedLink, [80, 70])])
def test_the_work_left_follows_what_the_model_has_said(model, left_s, full_model):
    jobs = {"job": ["a", "b", "c"], "submit": [0, 20, 40], "run": 100, "cpu": 1}
    values = evaluate(ShowsLeft, jobs, {"cpu": [4]}, model, full_model=full_model).table("plugin_values")
    shown = values.drop_duplicates("about").set_index("about").left_s
    assert [shown["a at 20"], shown["a at 40"]] == pytest.approx(left_s)


class Nightly:
    def added_seconds(self, pod, node):
        return 0 if node.now_s < 50 else 7


class AsksWhileWaiting:
    name = "AsksWhileWaiting"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(jobs.size == 0):
            plan.record(about=f"{jobs.name[row]} at {plan.now_s:g}", seconds=float(jobs.run_times(row)[0]))
        plan.fill(np.flatnonzero(jobs.size == 0))


def test_an_answer_that_rests_on_the_time_is_not_reused():
    jobs = {"job": ["a", "b"], "submit": [0, 1], "run": 100, "cpu": 1}
    values = evaluate(AsksWhileWaiting, jobs, {"cpu": [1]}, Nightly).table("plugin_values")
    shown = values.drop_duplicates("about").set_index("about").seconds
    assert (shown["b at 1"], shown["b at 100"]) == (100, 107)


class Cached(Quickest):
    node_local = True

    def score(self, cycle, pod, nodes):
        return nodes.speed(pod)


def test_a_plugin_whose_results_are_cached_by_node_is_refused():
    with pytest.raises(KschedError, match="node_local"):
        evaluate(Cached, calls(3), {"cpu": [4, 4]}, SharedLink)


CHANGING = """
import random
SEEN = set()
def seen_so_far():
    return SEEN
class ColdStart:
    shared = set()
    def __init__(self, given):
        self.own = set()
        self.given = given
        random.seed(7)
    def added_seconds(self, pod, node):
        seen = {memory}
        if seen is None:
            return random.randint(1, 1000)
        if node.name in seen:
            return 0
        seen.append(node.name) if isinstance(seen, list) else seen.add(node.name)
        return 30
"""
TWO_JOBS = {"job": ["a", "b"], "submit": [0, 2000], "run": 100, "cpu": 1}
MEMORIES = {"self.own": "self.own", "self.shared": "ColdStart.shared", "self.given": "self.given"}


def evaluate_changing(folder, memory, policy, hooks=""):
    path = folder / "cold_start.py"
    path.write_text(CHANGING.format(memory=memory) + hooks)
    return evaluate(policy, TWO_JOBS, {"cpu": [1]}, f"{path}:ColdStart", run_time={"args": {"given": []}})


@pytest.mark.parametrize("hooks", ["", "    def pod_ended(self, pod, node): pass\n"])
@pytest.mark.parametrize(("memory", "name"), [*MEMORIES.items(), ("seen_so_far()", "SEEN")])
def test_a_model_that_changes_in_a_question_is_refused_when_a_policy_asks(tmp_path, memory, name, hooks):
    with pytest.raises(KschedError, match=rf"(?s)ColdStart changes {name} when.*pod_started.*pod_ended"):
        evaluate_changing(tmp_path, memory, Quickest, hooks)


@pytest.mark.parametrize("policy", ["default", "fifo"])
def test_it_runs_under_a_policy_that_does_not_ask(tmp_path, policy):
    ran = runs(evaluate_changing(tmp_path, "self.own", policy))
    assert (ran.end_s - ran.begin_s).tolist() == [130, 100]


def test_questions_leave_the_global_generators_alone(tmp_path):
    ran = runs(evaluate_changing(tmp_path, "None", Quickest))
    rng = random.Random(7)
    assert (ran.end_s - ran.begin_s - 100).tolist() == [rng.randint(1, 1000), rng.randint(1, 1000)]


class Harmless:
    __slots__ = ("counts", "loads", "sets")

    def __init__(self):
        self.counts, self.sets = defaultdict(int, a=1), defaultdict(set)
        self.loads = defaultdict(functools.partial(np.zeros, 2))

    @staticmethod
    @functools.cache
    def slow(key):
        return len(key)

    def ask(self, key):
        return self.counts[key] + len(self.sets[key]) + self.loads[key].sum() + self.slow(key)


def test_lookups_in_a_defaultdict_and_cached_functions_are_no_change():
    model = Harmless()
    check = PurityCheck(model)
    check.note_questions(1)
    assert model.ask("bb") == 2
    check.verify()
    check.note_questions(1)
    model.loads["bb"].fill(1)
    with pytest.raises(InputError, match=r"self\.loads"):
        check.verify()


def test_a_late_change_of_a_large_variable_is_found_at_the_end():
    model = ColdStarts()
    model.last_used = dict.fromkeys(range(60_000), 0.0)
    check = PurityCheck(model)
    for _ in range(3):
        check.note_questions(1)
    model.last_used[5] = 1.0
    with pytest.raises(InputError, match=r"self\.last_used"):
        check.verify()

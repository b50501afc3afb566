"""The defaults follow from the user's keys and from given facts, without any replay."""

from pathlib import Path
from tempfile import mkdtemp

import pytest

from ksched.experiments.study.defaults import resolve
from ksched.experiments.study.facts import Fact, Purpose, Stops, Waits
from ksched.experiments.study.loading import given_experiment
from ksched.experiments.study.planner import StudyPlanner
from ksched.question import FEW_WAITING
from ksched.traces import from_jobs, write_trace
from tests.unit.experiments.small import experiment_file

WAIT = "job_wait_mean"
JCT = "job_completion_mean"
NODES = "nodes_in_use_mean"
SCORE = {"default": "default", "mine": "MostAllocated"}
ORDER = {"default": "default", "mine": "Fifo"}


@pytest.fixture
def planner_of(tmp_path):
    def read(policies, limits=None, purpose=Purpose.VERDICT, **keys):
        jobs = {"submit_s": [0, 1], "run_s": 10, "cores": 1} | ({"time_limit_s": limits} if limits else {})
        folder = Path(mkdtemp(dir=tmp_path))
        write_trace(from_jobs(jobs, {"cores": [1, 1]}), folder / "trace")
        path = experiment_file(folder, **{"defaults": None, "axes": {"policy": policies}} | keys)
        return StudyPlanner(given_experiment(path), purpose=purpose)

    return read


@pytest.fixture
def request_of(planner_of):
    return lambda policies, **keys: planner_of(policies, **keys)._request


@pytest.fixture
def study(planner_of):
    def resolved(policies, facts=(), **keys):
        planner = planner_of(policies, **keys)
        return resolve(planner._request, planner._model, dict(facts))

    return resolved


def chosen(study, key):
    return next((choice.value for choice in study.experiment.choices if choice.key.endswith(key)), None)


@pytest.mark.parametrize(
    ("policies", "share", "moves", "changes_run_times", "metric"),
    [
        (SCORE, FEW_WAITING, 0, True, WAIT),
        (SCORE, 0, 0, True, NODES),
        (ORDER, 0, 0, False, WAIT),
        (ORDER, 0, 1, False, NODES),
        (ORDER, 0, 0, True, JCT),
        (ORDER, 0, 1, True, NODES),
        (ORDER, FEW_WAITING, 1, True, JCT),
    ],
)
def test_the_metric_follows_from_what_the_first_replays_show(study, policies, share, moves, changes_run_times, metric):
    facts = {Fact.WAITS: Waits(share, 0.5), Fact.STOPS: Stops(0, moves), Fact.RUN_TIMES: changes_run_times}
    assert study(policies, facts).question.metric == metric


@pytest.mark.parametrize(("policies", "is_about_overload"), [(SCORE, True), (ORDER, False)])
def test_overloaded_nodes_are_the_topic_unless_the_policy_orders_jobs(study, policies, is_about_overload):
    waits = Waits(0.5, 0.5, overload="unserved_cpu")
    assert (study(policies, {Fact.WAITS: waits}).question.metric == "unserved_cpu") == is_about_overload


@pytest.mark.parametrize(
    ("policies", "keys", "rule", "has_overheads"),
    [
        (SCORE, {}, "resume", True),
        (ORDER, {}, "resume", True),
        (ORDER, {"on_preemption": "restart"}, None, False),
        (SCORE, {"on_preemption": "resume"}, None, True),
        (SCORE, {"purpose": Purpose.SEARCH}, "resume", True),
    ],
)
def test_overheads_are_set_wherever_a_job_may_resume(study, policies, keys, rule, has_overheads):
    resolved = study(policies, **keys)
    assert chosen(resolved, "on_preemption") == rule
    assert (chosen(resolved, "job_overheads") is not None) == has_overheads


@pytest.mark.parametrize(
    ("policy", "limits", "source", "fills"),
    [
        ("Fifo", None, "run-time", False),
        ("Fifo", [20, 30], "requested", False),
        ("Fifo", [20, None], "requested", True),
    ],
)
def test_estimates_are_the_time_limits_that_there_are(study, policy, limits, source, fills):
    estimates = str(chosen(study({"default": "default", "mine": policy}, limits=limits), "estimates"))
    assert source in estimates
    assert ("longest" in estimates) == fills


@pytest.mark.parametrize("defaults", [None, "auto"])
def test_only_automatic_defaults_add_runs(study, defaults):
    resolved = study({"mine": "MostAllocated"}, defaults=defaults)
    assert (resolved.baseline.label != "mine") == (defaults == "auto")
    assert resolved.studied == ("mine",)
    assert chosen(resolved, "decisions") is None
    assert chosen(resolved, "unfit_jobs") is None


@pytest.mark.parametrize(
    ("keys", "is_first_the_baseline"),
    [
        ({}, True),
        ({"focus": ["MostAllocated"]}, False),
        ({"focus": ["MostAllocated"], "baseline": {"policy": "MostAllocated"}}, True),
    ],
)
def test_the_first_policy_is_the_baseline_unless_only_it_is_under_study(study, keys, is_first_the_baseline):
    resolved = study(["MostAllocated", "Fifo"], defaults="auto", **keys)
    assert (resolved.baseline.label == "MostAllocated") == is_first_the_baseline
    assert ("compared with its rivals" in str(resolved.messages)) == ("baseline" in keys)
    assert keys or resolved.experiment.focus == ("Fifo",)


def test_a_search_adds_a_baseline_and_a_named_metric_stays(study):
    assert study({"mine": "MostAllocated"}, purpose=Purpose.SEARCH).baseline.label != "mine"
    assert chosen(study(SCORE, primary=[NODES]), "primary") is None


def test_an_assumed_metric_is_left_to_the_report(study):
    assert study(SCORE).experiment.asks == ()
    assert study(SCORE, {Fact.WAITS: Waits(1, 1)}).experiment.asks == (WAIT,)


@pytest.mark.parametrize(
    ("keys", "is_one_replay"),
    [
        ({}, True),
        ({"defaults": "auto"}, False),
        ({"purpose": Purpose.NODE_AGENT}, False),
        ({"defaults": "auto", "axes": {"policy": SCORE, "seed": [7]}}, True),
    ],
)
def test_replicates_are_added_only_for_automatic_defaults_and_agents(request_of, keys, is_one_replay):
    assert request_of(SCORE, **keys).is_one_replay == is_one_replay


def test_one_policy_of_several_is_enough_to_order_jobs(request_of):
    assert not request_of(SCORE).orders_jobs
    assert request_of(SCORE | {"queue": "Fifo"}).orders_jobs


@pytest.mark.parametrize("keys", [{"defaults": "auto"}, {"purpose": Purpose.SEARCH}])
def test_a_single_policy_that_is_named_as_the_baseline_is_not_under_study(request_of, keys):
    assert not request_of({"mine": "Fifo"}, baseline={"policy": "mine"}, **keys).studied


@pytest.mark.parametrize(("run_time", "metric"), [({"gangs": "lockstep"}, JCT), ({"overload": True}, WAIT)])
def test_a_model_of_run_times_makes_them_the_topic(study, run_time, metric):
    assert study(SCORE, {Fact.WAITS: Waits(1, 1)}, run_time=run_time).question.metric == metric

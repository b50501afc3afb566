"""The states that a job passes in a cluster."""

from collections import defaultdict

import numpy as np
import pytest

from ksched.framework.jobs.states import JobState, JobStates
from tests.unit.framework.jobs.bench import Bench
from tests.unit.framework.jobs.scripted import Scripted, gang, nodes, pod

STARTS = ["STARTING", "ADMITTED", "RUNNING"]


@pytest.fixture
def history(monkeypatch):
    """The states that each job has entered, by its name."""
    entered = defaultdict(list)
    move = JobStates.move

    def observed(states, job, state):
        if job.state is not state:
            entered[job.template.job.rpartition("/")[2]].append(state.name)
        move(states, job, state)

    monkeypatch.setattr(JobStates, "move", observed)
    return entered


class OffFirstNode:
    """A filter of which plans know nothing."""

    name = "OffFirstNode"

    def filter(self, cycle, pod, nodes):
        return {"is the first node": np.asarray(nodes.names) == "n0"}


def fill(plan, jobs):
    return plan.fill(plan.order)


def test_a_job_starts_grows_and_is_suspended(history):
    script = Scripted(nodes(4))
    script.ask(lambda plan, jobs: plan.run(0, 2), *gang("a", 1, 1, 1, least=2))
    assert history.pop("a") == STARTS
    script.ask(lambda plan, jobs: plan.run(0, 3), pod("b"))
    assert history.pop("a") == STARTS
    script.ask(lambda plan, jobs: plan.suspend(0), pod("c"))
    assert history == {"a": ["ABSENT"]}


def test_a_stall_cancels_later_starts_and_ends_with_a_binding(history):
    script = Scripted(nodes(4), plugins=[OffFirstNode])
    script.ask(fill, pod("a"), pod("b"))
    assert history.pop("a") == ["STARTING", "ADMITTED", "STALLED"]
    assert history.pop("b") == ["STARTING", "WAITING"]
    script.cluster.apply(nodes(4, 4)[1:])
    script.wait(15)
    assert history == {"a": ["WAITING", "STALLED", "RUNNING"]}  # the policy ignores it, so the queue retries it


def test_a_stalled_job_waits_again_once_its_capacity_is_gone(history):
    script = Scripted(nodes(4), plugins=[OffFirstNode])
    script.ask(fill, pod("a"))
    script.ask(fill, pod("b", 4, on="n0"))
    assert history == {"a": ["STARTING", "ADMITTED", "STALLED", "WAITING"], "b": ["RUNNING"]}


def test_an_absent_job_returns_with_its_replacements_and_is_gone_when_they_end(history):
    bench = Bench(nodes(4))
    job = bench.submit(*gang("a", 1, 1, on=["n0", "n0"]))
    bench.wait(1)
    bench.end(job, interrupted=True)
    bench.wait(1)
    assert bench.submit(*gang("a", 1, 1)) is job
    bench.wait(1)
    for member in job.pods.values():
        bench.bind(job, member, "n0")
    bench.wait(1)
    bench.end(job, succeeded=True)
    bench.wait(1)
    assert history == {"a": ["RUNNING", "ABSENT", "WAITING", "RUNNING", "GONE"]}


@pytest.mark.parametrize("before", JobState)
def test_a_job_is_listed_only_under_its_present_state(before):
    bench = Bench(nodes(4))
    job = bench.submit(pod("a"))
    states = bench.store.states
    for after in JobState:
        states.move(job, before)
        states.move(job, after)
        for name in ("starting", "stalled", "absent"):
            assert (job in getattr(states, name)) == (after.name.lower() == name)

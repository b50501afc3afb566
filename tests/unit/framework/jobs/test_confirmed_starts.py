"""A policy that trusts plan.start completes its jobs, and one that decides afresh is left alone."""

import json

import numpy as np
import pytest

import ksched

pytestmark = pytest.mark.slow

NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in ("n0", "n1")]
JOBS = [
    {"job": name, "submit": 0, "cpu": cpu, "mem_gb": 1, "run": 100}
    for name, cpu in zip("abcd", (3, 3, 4, 1), strict=True)
]


class OwnQueue:
    name = "OwnQueue"

    def __init__(self):
        self.started = set()

    def plan_jobs(self, plan, jobs, nodes):
        for row, job in enumerate(jobs.id.tolist()):
            if job not in self.started and plan.start(row):
                self.started.add(job)


class Afresh:
    name = "Afresh"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(plan.waiting):
            plan.start(row)


def replay(folder, policy, jobs=JOBS, **options):
    result = ksched.evaluate({"mine": policy}, jobs, nodes=NODES, jobs=1, progress=False, output=folder, **options)
    (run,) = folder.rglob("run.json")
    warnings = json.loads(run.read_text()).get("warnings", ())
    return result, [text for text in warnings if "plan.is_tentative" in text]


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("policy", [OwnQueue, Afresh])
def test_a_dropped_start_happens_at_its_time(tmp_path, policy, full_model):
    result, warnings = replay(tmp_path, [policy, "BestFit"], cluster={"full_model": full_model})
    assert (result.table("jobs")["state"] == "completed").all()
    assert result.summary(["job_wait_mean"]).iloc[0, 0] == 25  # only c waits, for 100 s
    assert len(warnings) == (policy is OwnQueue)


def test_a_session_reproduces_the_repeated_run(tmp_path):
    replay(tmp_path, OwnQueue)
    pods = ksched.open_run(tmp_path).finish()["pods"]
    assert sorted(pods["t_scheduled_us"]) == [0, 0, 0, 100_000_000]


def test_a_run_that_ends_before_the_cluster_is_idle_names_the_job(tmp_path):
    _, (warning,) = replay(tmp_path, OwnQueue, replay={"horizon": "50s"})
    assert "still waiting" in warning


def test_a_run_that_cannot_be_repeated_starts_the_job_once_the_cluster_is_idle():
    session = ksched.start_trace(ksched.traces.from_jobs(JOBS, NODES), policy=OwnQueue)
    assert sorted(session.finish()["pods"]["t_scheduled_us"]) == [0, 0, 100_000_000, 200_000_000]


@pytest.mark.parametrize("policy", [OwnQueue, Afresh])
def test_all_jobs_complete_although_the_scores_spread_them(tmp_path, policy):
    draws = np.random.default_rng(1).integers(1, 5, (150, 2)).tolist()
    jobs = [{"submit": 60 * (at // 6), "cpu": cpu, "mem_gb": 1, "run": 10 * run} for at, (cpu, run) in enumerate(draws)]
    result, warnings = replay(tmp_path, policy, jobs)
    assert (result.table("jobs")["state"] == "completed").sum() == 150
    assert len(warnings) == (policy is OwnQueue)

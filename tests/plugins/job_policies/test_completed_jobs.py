"""The table of completed jobs that a job policy can read."""

import pytest

from ksched.errors import PluginError
from tests.unit.experiments.small import S, columns, make_trace, run_one


class Reporter:
    """Runs the newest job alone, and reports the completed ones as the reason for which the others wait."""

    name = "Reporter"
    reads_completed_jobs = True

    def plan_jobs(self, plan, jobs, nodes):
        done = jobs.completed
        assert (done.end_s <= plan.now_s).all()
        assert not done.run_s.flags.writeable
        assert done.groups("user")[0] == jobs.groups("user")[0]
        rows = zip(done.id, done.submit_s, done.end_s, done.run_s, done.pods, done.request("cpu"), strict=True)
        plan.hold(jobs.request("cpu") > 1000, repr([tuple(map(float, row)) for row in rows]))
        plan.fill((-jobs.id).argsort(), preempt=True)


def reports(folder, pods, *, expand="pods", policy="Reporter", **keys):
    """Return the distinct tables that the policy saw, each with the time at which it first did."""
    held = {"workload_id": 99, "cpu_milli": 2000.0}
    make_trace(folder, [*pods, held], [{}, {}], gangs=True)
    replay = {"mode": "timestamp", "expand": expand, "horizon": "1000s", "unfit_jobs": "wait"}
    output = run_one(folder, replay, policy={"plugins": [f"{__name__}:{policy}"]}, **keys)
    events = columns(output, "job_events", "t_us", "reason")
    return [(t_us / S, reason) for t_us, reason in events if (reason or "").startswith("[")]


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_a_job_appears_when_its_last_pod_completes(tmp_path, expand, full_model):
    """A gang of 60 and 100 s is suspended for a job of 10 s."""
    gang = [{"workload_id": 0, "index": index, "t_submit": S, "run_us": run * S} for index, run in enumerate((60, 100))]
    pods = [*gang, {"workload_id": 1, "t_submit": 30 * S}]
    found = reports(tmp_path, pods, expand=expand, on_preemption="resume", cluster={"full_model": full_model})
    short, long = (2.0, 30.0, 40.0, 10.0, 1.0, 1000.0), (1.0, 1.0, 111.0, 100.0, 2.0, 1000.0)
    assert found == [(0, "[]"), (40, repr([short])), (111, repr([short, long]))]


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_jobs_that_are_deleted_or_still_running_do_not_appear(tmp_path, expand):
    """The job of 10 s gets the node of the one that is deleted at 50 s."""
    pods = [{}, {"run_us": None, "t_end": 50 * S}, {"run_us": 5000 * S}]
    assert reports(tmp_path, pods, expand=expand) == [(0, "[]"), (60, repr([(0.0, 0.0, 60.0, 10.0, 1.0, 1000.0)]))]


class Undeclared(Reporter):
    reads_completed_jobs = False


def test_the_table_is_kept_only_on_request(tmp_path):
    with pytest.raises(PluginError, match="reads_completed_jobs = True"):
        reports(tmp_path, [{}], policy="Undeclared")

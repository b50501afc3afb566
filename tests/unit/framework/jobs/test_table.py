"""The columns of the job table, as a policy reads them over time."""

from ast import literal_eval
from math import inf

import pytest

from ksched.objects import Pod
from tests.unit.experiments.small import S, columns, make_trace, run_one
from tests.unit.framework.jobs.scripted import Scripted, gang, nodes, pod


def fill(plan, jobs):
    plan.fill(plan.order)


def read(*names):
    return lambda plan, jobs: [getattr(jobs, name).tolist() for name in names]


def test_service_counts_the_gpus_of_all_pods_or_else_their_cores():
    script = Scripted(nodes(16, gpus=8))
    script.ask(fill, *gang("a", 3, 3), *gang("b", 1, 1, 1, gpu_milli=2000))
    script.wait(9)
    found = script.ask(read("submit_s", "size", "gpus", "ran_s", "done_s", "service"), pod("c"))
    assert found == [[1, 1, 11], [2, 3, 0], [0, 2, 0], [10, 10, 0], [10, 10, 0], [2 * 3 * 10, 3 * 2 * 10, 0]]


def test_estimates_fall_back_to_the_requested_time_and_count_down():
    def timed(name, **seconds):
        return pod(name, annotations={f"ksched.dev/{key}-run-s": str(value) for key, value in seconds.items()})

    script = Scripted(nodes(4))
    script.ask(fill, timed("a", estimated=30, requested=60), timed("b", requested=60), timed("c", estimated=2))
    script.wait(4)
    found = script.ask(read("requested_s", "estimate_s", "left_s"), pod("d"))
    assert found == [[60, 60, inf, inf], [30, 60, 2, inf], [25, 55, 0, inf]]


def test_a_label_follows_the_jobs_that_come_and_go():
    def batches(plan, jobs):
        return jobs.label("batch").tolist()

    script = Scripted(nodes(4))
    assert script.ask(batches, pod("a", labels={"batch": "7"}), pod("b")) == ["7", ""]
    script.cluster.client.delete(Pod, "default", "a")
    assert script.ask(batches, pod("c", labels={"batch": "120"})) == ["", "120"]


def test_a_job_stalls_if_a_filter_rejects_what_the_plan_admitted():
    script = Scripted(nodes(4), pod("a", 1, "n0", host_ports=[80]))
    script.ask(fill, pod("b", host_ports=[80]))
    assert script.ask(read("stalled", "running"), pod("c")) == [[False, True, False], [True, False, False]]


def test_a_policys_memory_follows_its_jobs_while_the_table_grows():
    def count(plan, jobs):
        calls = plan.memory("calls", 10)
        calls += 1
        return calls.tolist()

    script = Scripted(nodes(1))
    script.ask(count, pod("a"))
    assert script.ask(count, *(pod(f"b{number}") for number in range(20))) == [12] + [11] * 20


class Reporter:
    """Runs the newest job first, and reports what it sees as the reason for which a huge job waits."""

    name = "Reporter"
    reads_completed_jobs = True

    def plan_jobs(self, plan, jobs, nodes):
        huge, done = jobs.request("cpu") > 1000, jobs.completed
        rows = zip(done.submit_s, done.end_s, done.run_s, done.pods, done.request("cpu"), strict=True)
        plan.hold(huge, repr((jobs.done_s[~huge].round(6).tolist(), [tuple(map(float, row)) for row in rows])))
        plan.fill((-jobs.id).argsort(), preempt=True)


def reports(folder, pods, machines=({},), **keys):
    """Return, by time, the last ``done_s`` and completed jobs that the policy saw."""
    make_trace(folder, [*pods, {"workload_id": 99, "cpu_milli": 9000.0}], machines, gangs=True)
    replay = {"mode": "timestamp", "expand": "pods", "horizon": "200s", "unfit_jobs": "wait"}
    output = run_one(folder, replay, policy={"plugins": [f"{__name__}:Reporter"]}, **keys)
    events = columns(output, "job_events", "t_us", "reason")
    return {t_us / S: literal_eval(reason) for t_us, reason in events if (reason or "").startswith("([")}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "kept"),
    [
        ({"on_preemption": "restart"}, 0),
        ({"on_preemption": "restart", "faults": {"checkpoints": [{"every": "20s", "restart": "3s"}]}}, 20 - 3),
        ({"on_preemption": "resume", "job_overheads": {"suspend": "4s"}}, 30 - 4),
    ],
)
def test_a_preempted_job_keeps_the_progress_that_the_rule_allows(tmp_path, keys, kept):
    seen = reports(tmp_path, [{"run_us": 100 * S}, {"t_submit": 30 * S}], **keys)
    short, long = (30, 40, 10, 1, 1000), (0, 140 - kept, 130 - kept, 1, 1000)
    assert (seen[40], seen[140 - kept]) == (([kept], [short]), ([], [short, long]))


@pytest.mark.slow
def test_a_gang_with_a_deleted_member_has_not_completed(tmp_path):
    members = [{"workload_id": 0, "run_us": 50 * S}, {"workload_id": 0, "index": 1, "run_us": None, "t_end": 20 * S}]
    seen = reports(tmp_path, [*members, {"t_submit": 60 * S}], [{}, {}], cluster={"full_model": True})
    assert seen[70] == ([], [(60, 70, 10, 1, 1000)])


@pytest.mark.slow
def test_a_long_backlog_starts_as_soon_as_there_is_room(tmp_path):
    make_trace(tmp_path, [{}] * 30, [{}, {}])
    output = run_one(tmp_path, {"mode": "timestamp"}, policy={"plugins": ["Fifo"]})
    assert columns(output, "jobs", "wait_s") == [(10 * (number // 2),) for number in range(30)]


@pytest.mark.slow
def test_claimed_gpus_count_as_capacity(tmp_path):
    """Three GPUs hold one job of two, and the job of one beside it."""
    pods = [{"cpu_milli": 100.0, "gpu_count": count, "gpu_milli": 1000} for count in (2, 2, 1)]
    make_trace(tmp_path, pods, [{"gpu_count": 3}])
    output = run_one(tmp_path, {"mode": "timestamp", "gpus": "claims"}, policy={"plugins": ["Fifo"]})
    assert columns(output, "jobs", "wait_s") == [(0,), (10,), (0,)]
    assert columns(output, "pods", "attempts") == [(1,)] * 3


@pytest.mark.slow
def test_a_job_keeps_its_time_on_nodes_across_a_suspension(tmp_path):
    """The first job runs from 5 to 5.5 s, too briefly for a checkpoint, and again from 15.5 s."""
    pods = [{"t_submit": 5 * S}, {"t_submit": 11 * S // 2}]
    seen = reports(tmp_path, pods, on_preemption="restart", faults={"checkpoints": [{"every": "2s"}]})
    assert seen[15.5][0] == [0]
    assert seen[25.5][1] == [(5.5, 15.5, 10, 1, 1000), (5, 25.5, 10.5, 1, 1000)]


def test_ids_count_the_jobs_in_order_of_submission():
    assert Scripted(nodes(4), *gang("b", 1, 1)).ask(read("id", "name"), pod("a")) == [[0, 1], ["b", "pod/a"]]


@pytest.mark.slow
def test_a_waiting_gang_starts_when_the_last_node_that_it_needs_is_free(tmp_path):
    waiting = [{"workload_id": 2, "index": index, "t_submit": S} for index in range(2)]
    make_trace(tmp_path, [{}, {"run_us": 20 * S}, *waiting], [{}, {}], gangs=True)
    output = run_one(tmp_path, {"mode": "timestamp"}, policy={"plugins": ["Fifo"]})
    assert columns(output, "jobs", "wait_s") == [(0,), (0,), (19,)]


class Successors:
    name = "Successors"

    def plan_jobs(self, plan, jobs, nodes):
        plan.hold(0, repr([tuple(job) for job in jobs.successors(jobs.name[0])]))


@pytest.mark.slow
def test_a_successor_has_the_estimate_of_its_longest_pod(tmp_path):
    later = [{"workload_id": 1, "index": index, "run_us": run} for index, run in enumerate((S // 2, S // 4))]
    make_trace(tmp_path, [{}, *later], deps={1: [0]})
    replay = {"mode": "timestamp", "estimates": "run-time", "horizon": "1s"}
    output = run_one(tmp_path, replay, policy={"plugins": [f"{__name__}:Successors"]})
    assert columns(output, "job_events", "reason")[-1] == (repr([("w1", 0.5, 2)]),)

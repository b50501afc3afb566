"""Data that passes between jobs: what it costs, what policies see of it, and the audit."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.features.workflows.inputs import InputTimes
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.dependencies import dependencies

from .own_heft import OwnHeft

NODES = pd.DataFrame({"name": ["p", "q"], "cpu": 1, "mem_gb": 8})
FORK = pd.DataFrame({"job": list("abcd"), "run": [10, 20, 5, 1], "cpu": 1, "pin": list("ppqq")})
FORK_EDGES = {("a", "b"): 100, ("a", "c"): 7, ("b", "d"): 3, ("c", "d"): 100}


def workflow(jobs, edges, nodes=NODES):
    """Build a trace from the seconds that each (source, target) takes."""
    rows = [(*pair, seconds) for pair, seconds in edges.items()]
    return ksched.traces.from_jobs(jobs, nodes, edges=pd.DataFrame(rows, columns=["source", "target", "transfer_s"]))


def replay(policy, trace, **keys):
    keys = {"replay": {"estimates": "run-time"}, **keys}
    return ksched.evaluate({"mine": policy}, trace, jobs=1, progress=False, **keys)


def ends_s(result):
    return (result.table("jobs").set_index("job")["t_end_us"] / 1e6).to_dict()


class Pinned:
    name = "Pinned"

    def filter(self, cycle, pod, nodes):
        ready = nodes.input_ready_s(pod)
        cycle.record(ready=float(ready.sum()))
        return nodes.names == pod.column("pin")


@pytest.mark.slow
@pytest.mark.parametrize("plain", ["", "direct-path"])
def test_a_job_holds_its_node_until_remote_data_has_arrived(monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    result = replay(Pinned, workflow(FORK, FORK_EDGES), name=f"fork{plain}", seed=1 + bool(plain))
    assert result.results.finished[0].facts["path"] == ("full" if plain else "direct")
    # b has its input at once, c after 7 s, and d waits 3 s for b but not for c.
    assert ends_s(result) == {"a": 10, "b": 30, "c": 22, "d": 34}
    assert (result.table("pods").sort_values("job")["t_scheduled_us"] / 1e6).tolist() == [0, 10, 10, 30]
    assert sorted(set(result.table("plugin_values")["ready"])) == [0, 10 + 17, 10 + 110, 122 + 33]


@pytest.mark.slow
def test_the_bound_of_a_makespan_is_the_critical_path():
    result = replay(Pinned, workflow(FORK, FORK_EDGES))
    makespan = result.comparison.metrics["makespan"]
    assert makespan.bound.function(ksched.report.RunTables(result.results.finished[0])) == 10 + 20 + 1


@pytest.mark.slow
def test_the_audit_fails_a_run_that_works_before_its_input_is_there(monkeypatch):
    monkeypatch.setattr(InputTimes, "ready_ns", lambda self, pod, node: 0)
    with pytest.raises(InputError, match="job c began on q before its input was there"):
        replay(Pinned, workflow(FORK, FORK_EDGES), seed=7)


def test_an_edit_keeps_each_transfer_with_its_edge():
    trace = edit_trace(workflow(FORK, FORK_EDGES), TraceEdits(where="name != 'b'"))
    names = dict(zip(trace.workloads["workload_id"].to_pylist(), trace.workloads["name"].to_pylist(), strict=True))
    transfers = {
        (names[source], names[target]): us / 1e6 for (target, source), us in dependencies(trace).transfers_us.items()
    }
    assert transfers == {("a", "c"): 7, ("c", "d"): 100}


class Looking:
    name = "Looking"

    def plan_jobs(self, plan, jobs, nodes):
        graph = jobs.graph
        if plan.now_s == 10:
            edges = zip(graph.name[graph.sources], graph.name[graph.targets], graph.transfer_s, strict=True)
            assert {(source, target): time for source, target, time in edges} == FORK_EDGES
            order = graph.name.argsort()
            assert graph.held[order].tolist() == [False, False, False, True]
            assert graph.column("pin")[order].tolist() == list("ppqq")
            assert graph.request("cpu").tolist() == [1000] * 4 and graph.pods.tolist() == [1] * 4
            assert graph.run_times(order).tolist() == [[10, 5], [20, 10], [5, 2.5], [1, 0.5]]
            assert graph.name[jobs.graph_index].tolist() == jobs.name.tolist()
            plan.record(looked=1)
        for row in np.flatnonzero(plan.waiting):
            plan.start(row, among=nodes.names == jobs.column("pin")[row])


@pytest.mark.slow
def test_a_job_policy_sees_the_jobs_that_are_not_yet_released():
    result = replay(Looking, workflow(FORK, FORK_EDGES, NODES.assign(speed=[1, 2])))
    assert len(result.table("plugin_values")) >= 1


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_users_heft_ends_when_it_planned_to(seed):
    draw = np.random.default_rng(seed)
    jobs = pd.DataFrame({"job": [f"j{number}" for number in range(15)], "run": draw.integers(4, 40, 15), "cpu": 1})
    pairs = [(f"j{source}", f"j{target}") for target in range(15) for source in range(target) if draw.random() < 0.2]
    nodes = pd.DataFrame({"name": list("pqr"), "cpu": 1, "mem_gb": 8, "speed": [1, 2, 0.5]})
    result = replay(OwnHeft, workflow(jobs, {pair: int(draw.integers(0, 20)) for pair in pairs}, nodes))
    assert max(ends_s(result).values()) == result.table("plugin_values")["makespan"].item()


@pytest.mark.slow
def test_a_stream_of_workflows_is_judged_by_their_completion_time():
    stages = [(f"{stage}{number}", 100 * number, run) for number in range(3) for stage, run in (("a", 10), ("b", 30))]
    jobs = pd.DataFrame(stages, columns=["job", "submit", "run"]).assign(cpu=1)
    trace = workflow(jobs, {(f"a{number}", f"b{number}"): 5 for number in range(3)}, NODES[:1])
    result = ksched.evaluate("sjf", trace, defaults="auto", rivals=[], seed=1, jobs=1, progress=False)
    assert result.answer.column.metric == "workflow_completion_mean"
    assert result.summary("workflow_completion_mean").iloc[:, 0].tolist() == [40, 40]

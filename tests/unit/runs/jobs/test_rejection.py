"""A job that the empty cluster cannot run is rejected at its submission, and no other job is."""

import pytest

from ksched.traces.schema import NodeEventKind
from tests.unit.experiments.small import GIB, S, columns, make_trace, run_one

pytestmark = pytest.mark.slow

TIMED = {"mode": "timestamp"}
TOO_LARGE = {"cpu_milli": 2000.0}
GANG = "Rejected: the gang exceeds the empty cluster"


def gang(*cores, **fields):
    """Return the pods of the first job, and a small job that arrives after it."""
    pods = [{"workload_id": 0, "index": at, "cpu_milli": 1000.0 * cpu, **fields} for at, cpu in enumerate(cores)]
    return [*pods, {"workload_id": 1, "t_submit": S}]


@pytest.mark.parametrize("policy", ["default", "fcfs"])
def test_it_blocks_nobody_and_all_routes_give_the_same_tables(tmp_path, monkeypatch, policy):
    late = {"t_submit": 100 * S, "memory_b": 9 * GIB}
    make_trace(tmp_path, [{}, TOO_LARGE | {"t_submit": S}, {"t_submit": 2 * S}, late])
    outputs = []
    for shortcut in ("", "table-loop", "direct-path"):
        monkeypatch.setenv("KSCHED_PLAIN", shortcut)
        outputs.append(run_one(tmp_path, TIMED, policy=policy))
    loop, rows, full = outputs
    assert loop.path_reason == "the table loop covers the run" != rows.path_reason
    assert full.path == "full"
    assert sorted(columns(loop, "jobs", "job", "state", "reason", "t_end_us")) == [
        ("w0", "completed", None, 10 * S),
        ("w1", "never_started", "Rejected: Insufficient cpu", S),
        ("w2", "completed", None, 20 * S),
        ("w3", "never_started", "Rejected: Insufficient memory", 100 * S),
    ]
    for name in ("pods", "replicas", "jobs"):
        assert loop.tables[name].to_pylist() == rows.tables[name].to_pylist() == full.tables[name].to_pylist()
    assert loop.t_end_us == rows.t_end_us == full.t_end_us == 100 * S


@pytest.mark.parametrize(
    ("pods", "quorum", "reason"),
    [
        (gang(3, 3), None, GANG),  # the cores add up, but one node takes only one of them
        (gang(3, 2.5), None, GANG),  # each part fits, but only on the same node
        (gang(1.5, 1.75, 1.75, 1.25), None, GANG),  # more cores than there are
        (gang(1, 5), None, "Rejected: Insufficient cpu"),
        (gang(1.5, 1.5, 2, 2), None, GANG),
        (gang(1, 3, 3), None, GANG),  # the small pod does not make up for the large one that has no place
        (gang(1, 1, 1, memory_b=5 * GIB), None, GANG),
        (gang(4, 2), None, None),
        (gang(2, 3, 1), None, None),
        (gang(1, 3, 3), 2, None),
        (gang(2, 2, 2), None, None),
        (gang(2, 2, 2, 2), 3, None),
    ],
)
def test_a_gang_needs_room_for_its_quorum(tmp_path, pods, quorum, reason):
    make_trace(tmp_path, pods, [{"cpu_milli": 4000.0}, {"cpu_milli": 2000.0}], gangs=True, gang_min=quorum)
    output = run_one(tmp_path, TIMED, policy="fcfs")
    state = "never_started" if reason else "completed"
    assert sorted(columns(output, "jobs", "job", "state", "reason")) == [
        ("w0", state, reason),
        ("w1", "completed", None),
    ]


def test_the_reason_is_what_most_nodes_lack_and_an_exact_fit_is_no_lack(tmp_path):
    little_memory = {"cpu_milli": 2000.0, "memory_b": GIB // 2}
    make_trace(tmp_path, [TOO_LARGE, {}], [{}, little_memory, little_memory])
    assert dict(columns(run_one(tmp_path, TIMED), "jobs", "job", "reason"))["w0"] == "Rejected: Insufficient memory"


def test_a_selector_that_matches_no_node_is_the_reason(tmp_path):
    on_v100 = {"gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["V100"]}
    make_trace(tmp_path, [on_v100, {}], [{"gpu_count": 1, "gpu_model": "T4"}])
    reasons = dict(columns(run_one(tmp_path, TIMED), "jobs", "job", "reason"))
    assert reasons == {"w0": "Rejected: node(s) didn't match Pod's node affinity/selector", "w1": None}


def test_a_taint_is_the_reason_if_any_node_matches_the_selector(tmp_path):
    on_v100 = {"gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["V100"]}
    taint = {"key": "reserved", "value": "yes", "effect": "NoSchedule"}
    make_trace(tmp_path, [on_v100, {}], [{"gpu_count": 1, "gpu_model": "V100", "taints": [taint]}, {}])
    reasons = dict(columns(run_one(tmp_path, TIMED), "jobs", "job", "reason"))
    assert reasons == {"w0": "Rejected: node(s) had untolerated taint(s)", "w1": None}


def test_unequal_pods_count_on_the_nodes_that_an_autoscaler_could_add(tmp_path):
    make_trace(tmp_path, gang(1, 2), gangs=True)
    groups = {"more": {"resources": {"cpu": 2, "memory": "8Gi"}, "max": 1}}
    output = run_one(
        tmp_path, TIMED, autoscaling={"groups": groups, "scaler": "cluster-autoscaler", "trace_nodes": True}
    )
    assert GANG not in dict(columns(output, "jobs", "job", "reason")).values()


def test_a_job_waits_for_a_node_that_joins_later(tmp_path):
    make_trace(tmp_path, [TOO_LARGE], [{}, TOO_LARGE | {"t_add": 50 * S}])
    assert columns(run_one(tmp_path, TIMED), "jobs", "state", "t_start_us") == [("completed", 50 * S)]


def test_a_job_waits_for_a_node_that_returns_but_not_after_it_has_left_again(tmp_path):
    kinds = {100: NodeEventKind.REMOVE, 300: NodeEventKind.ADD, 400: NodeEventKind.REMOVE}
    events = [{"t": seconds * S, "node_id": 1, "kind": kind.value} for seconds, kind in kinds.items()]
    keeps_first_node_busy = {"run_us": 900 * S, "memory_b": 2 * GIB}
    pods = [keeps_first_node_busy, TOO_LARGE | {"t_submit": 200 * S}, TOO_LARGE | {"t_submit": 500 * S}]
    make_trace(tmp_path, pods, [{}, TOO_LARGE | {"memory_b": GIB}], node_events=events)
    jobs = columns(run_one(tmp_path, TIMED, policy="fcfs"), "jobs", "t_start_us", "reason")
    assert jobs == [(0, None), (300 * S, None), (None, "Rejected: Insufficient cpu")]


@pytest.mark.parametrize(("cores", "state"), [(4, "completed"), (1, "never_started")])
def test_a_job_waits_if_an_autoscaler_could_add_its_node(tmp_path, cores, state):
    make_trace(tmp_path, [TOO_LARGE])
    groups = {"more": {"resources": {"cpu": cores, "memory": "8Gi"}, "max": 1}}
    output = run_one(tmp_path, TIMED, autoscaling={"groups": groups, "scaler": "cluster-autoscaler"})
    assert columns(output, "jobs", "state") == [(state,)]
    assert len(output.tables["pods"]) == (state == "completed")


def test_a_job_after_the_horizon_is_not_counted(tmp_path):
    make_trace(tmp_path, [{}, TOO_LARGE | {"t_submit": 100 * S}])
    assert columns(run_one(tmp_path, TIMED | {"horizon": "50s"}), "jobs", "job") == [("w0",)]


@pytest.mark.parametrize("policy", ["default", "heft"])
def test_its_successors_never_start(tmp_path, policy):
    make_trace(tmp_path, [TOO_LARGE, {}, {}], deps={1: [0]})
    reasons = dict(
        columns(run_one(tmp_path, TIMED | {"estimates": "run-time"}, policy=policy), "jobs", "job", "reason")
    )
    assert reasons == {"w0": "Rejected: Insufficient cpu", "w1": "WaitingForDependency", "w2": None}


@pytest.mark.parametrize("decisions", ["none", "all"])
def test_a_pod_that_never_ran_has_the_reason_that_lasts(tmp_path, decisions):
    keeps_memory = {"run_us": None, "cpu_milli": 100.0, "memory_b": 6 * GIB}
    keeps_cpu_for_a_while = {"t_end": 20 * S, "run_us": None, "cpu_milli": 900.0}
    needs_both = {"t_submit": S, "run_us": None, "cpu_milli": 500.0, "memory_b": 4 * GIB}
    make_trace(tmp_path, [keeps_memory, keeps_cpu_for_a_while, needs_both], service=True)
    output = run_one(tmp_path, TIMED | {"decisions": decisions})
    assert dict(columns(output, "jobs", "job", "reason"))["w2"] == "Insufficient memory"

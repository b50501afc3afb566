"""Findings: each is raised by a trace that has the fault and by no sound one."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.traces import from_jobs
from ksched.traces.check import Finding, check
from ksched.traces.check.demand import unfit_shapes
from ksched.traces.check.rows import gaps
from tests.unit.messages import Mentions

from .factories import GIB, S, trace

GPU_NODE = {"gpu_count": 2, "gpu_model": "T4", "cpu_milli": 16000.0}
TAINTED = {"taints": [{"key": "dedicated", "value": "gpu", "effect": "NoSchedule"}]}
TOLERATION = '{"tolerations":[{"key":"dedicated","operator":"Exists"}]}'
SSD = {"constraint_set": 0, "key": "disktype", "op": 0, "values": ["ssd"], "hard": True}


def found(made: Any) -> dict[str, Finding]:
    return {finding.code: finding for finding in check(made)}


def test_a_sound_trace_has_no_warnings() -> None:
    made = trace([{}], [{"t_submit": i * 10 * S, "run_us": (60 + 7 * (i % 5)) * S} for i in range(200)])
    assert {f.severity for f in check(made)} == {"info"}


def test_peak_load_counts_what_runs_at_once_releasing_before_claiming() -> None:
    half = {"cpu_milli": 4000.0, "run_us": 10 * S}
    numbers = found(trace([{}], [{**half, "t_submit": t * S} for t in (0, 5, 10, 15)]))["offered-load"].numbers
    assert numbers["peak_cpu_fraction"] == 1.0
    assert numbers["peak_pods"] == 2


def test_a_load_far_below_capacity_is_a_warning_that_policies_tie() -> None:
    finding = found(trace([{"count": 100}], [{"t_submit": t * S} for t in (0, 5, 200)]))["low-load"]
    assert finding.severity == "warning"
    assert finding.message == Mentions("policies", "tie")
    assert finding.numbers["peak_cpu_fraction"] == pytest.approx(2 / 800)


def test_more_than_capacity_on_average_is_overload() -> None:
    finding = found(trace([{}], [{"cpu_milli": 6000.0, "run_us": 1000 * S, "t_submit": t * S} for t in range(50)]))
    assert finding["overload"].numbers["mean_cpu"] > 10


def test_pods_without_a_value_for_cpu_or_memory_are_counted() -> None:
    missing = [
        f.message
        for f in check(trace([{}], [{}, {"cpu_milli": None}, {"memory_b": None}, {"memory_b": None}]))
        if f.code == "missing-request" and f.severity == "warning"
    ]
    assert missing == [Mentions("1 of 4", "CPU request", "0"), Mentions("2 of 4", "memory request", "0")]


BIG, SMALL = {"gpu_count": 8, "cpu_milli": 64000.0}, {"gpu_count": 2, "cpu_milli": 64000.0, "count": 10}
TINY = {"cpu_milli": 10.0, "memory_b": 1 << 20}
ONE_GPU = {"gpu_count": 1, "gpu_milli": 1000}
WAITS = [
    ("pod slots before cpu", [{"count": 2}], [TINY] * 221, "one pod slot"),
    ("slots the nodes name", [{"max_pods": 3}], [TINY] * 4, "one pod slot"),
    ("small pods on the only large node", [BIG, SMALL], [ONE_GPU, ONE_GPU | {"gpu_count": 8}], "enough GPU"),
    ("shares on every device", [{"gpu_count": 3}], [ONE_GPU | {"gpu_milli": 600}] * 3 + [ONE_GPU], "enough"),
    ("memory in pieces", [{"count": 2}], [{"memory_b": 12 * GIB}] * 4 + [{"memory_b": 10 * GIB}], "enough memory"),
]


@pytest.mark.parametrize(("what", "nodes", "pods", "short"), WAITS, ids=[w[0] for w in WAITS])
def test_no_tie_is_promised_where_a_pod_may_wait_below_capacity(what: str, nodes: Any, pods: Any, short: str) -> None:
    findings = found(trace(nodes, pods))
    assert "low-load" not in findings
    message = findings["offered-load"].message
    assert "pods may still wait" in message
    assert short in message


def test_a_tie_is_promised_by_counting_or_by_trying() -> None:
    """Two large pods could close both nodes to the third if they shrank them evenly, but never do."""
    counted = trace([{"count": 50}], [{}] * 100)
    tried = trace([{"count": 3}], [{"cpu_milli": 8000.0}] * 3)
    assert {"low-load"} <= found(counted).keys() & found(tried).keys()
    assert "low-load" not in found(trace([{"count": 3}], [{"cpu_milli": 4000.0}] * 4 + [{"cpu_milli": 8000.0}]))


def test_slots_that_run_out_first_are_named() -> None:
    message = found(trace([{"count": 2}], [TINY] * 300))["pod-slots"].message
    assert "300 pods at once for 220 slots" in message
    assert "max_pods" in message


def test_demand_of_one_gpu_model_above_its_supply_is_named() -> None:
    nodes = [{"gpu_count": 4, "gpu_model": "A10"}, {"gpu_count": 12, "gpu_model": "T4"}]
    bound = [ONE_GPU | {"gpu_models": ["A10"], "cpu_milli": 1.0}] * 6
    finding = found(trace(nodes, [*bound, ONE_GPU | {"cpu_milli": 1.0}]))["scarce-nodes"]
    assert finding.message == Mentions("A10", "1", "150%")
    assert finding.numbers == {"peak": 1.5, "overall": 7 / 16}


FITTING = [
    ("a pod as large as the node", [{}], {"cpu_milli": 8000.0, "memory_b": 32 * GIB}, True),
    ("a millicore more", [{}], {"cpu_milli": 8001.0}, False),
    ("a byte more", [{}], {"memory_b": 32 * GIB + 1}, False),
    ("cpu on one node and memory on the other", [{"memory_b": 1}, {"cpu_milli": 1.0}], {}, False),
    ("a GPU where there is none", [{}], {"gpu_count": 1, "gpu_milli": 1000}, False),
    ("as many GPUs as there are", [GPU_NODE], {"gpu_count": 2, "gpu_milli": 1000}, True),
    ("one GPU more", [GPU_NODE], {"gpu_count": 3, "gpu_milli": 1000}, False),
    ("a share of a GPU", [GPU_NODE], {"gpu_count": 1, "gpu_milli": 1}, True),
    ("the model there is", [GPU_NODE], {"gpu_count": 1, "gpu_milli": 500, "gpu_models": ["V100", "T4"]}, True),
    ("another model", [GPU_NODE], {"gpu_count": 1, "gpu_milli": 500, "gpu_models": ["V100"]}, False),
    ("a taint it does not tolerate", [TAINTED], {}, False),
    ("a taint it tolerates", [TAINTED], {"spec_ref": 0}, True),
    ("a label it needs and is there", [{"labels": [("disktype", "ssd")]}], {"constraint_set": 0}, True),
    ("a label it needs and is not", [{"labels": [("disktype", "hdd")]}], {"constraint_set": 0}, False),
    ("a resource only the pod knows", [{}], {"extended": [{"name": "example.com/fpga", "qty": 1.0}]}, False),
    ("a node without pod slots", [{"max_pods": 0}], {}, False),
]


@pytest.mark.parametrize(("what", "nodes", "pod", "fits"), FITTING, ids=[f[0] for f in FITTING])
def test_pods_that_fit_no_empty_node_are_named(what: str, nodes: list[Any], pod: Any, fits: bool) -> None:
    extra = {"constraints": [SSD], "templates": [{"spec_ref": 0, "spec": TOLERATION}]}
    findings = found(
        trace(nodes, [{"cpu_milli": 100.0}, pod] if fits and not nodes[0].get("taints") else [pod], extra=extra)
    )
    assert ("infeasible" not in findings) == fits
    if not fits:
        assert findings["infeasible"].severity == "error"
        assert findings["infeasible"].numbers["pods"] == 1


OBSTACLES = [
    ("too much of one resource", {"cpu_milli": 9000.0}, ("cpu 9000m", "8000m")),
    ("a resource no node has", {"extended": [{"name": "x/y", "qty": 1.0}]}, ("x/y 1", "0")),
    (
        "a GPU model no node has",
        {"gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["A10", "P4"]},
        ("A10", "P4", "no node", "T4"),
    ),
    ("a label no node has", {"constraint_set": 0}, ("disktype In ssd", "no node")),
    (
        "room and model on different nodes",
        {"gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["T4"], "memory_b": 32 * GIB},
        ("alibabacloud.com/gpu-milli 1000", "cpu 1000m", "memory 32Gi", "T4", "together"),
    ),
]


@pytest.mark.parametrize(("what", "pod", "reason"), OBSTACLES, ids=[o[0] for o in OBSTACLES])
def test_the_first_pod_that_fits_nowhere_is_named_with_the_reason(what: str, pod: Any, reason: tuple[str, ...]) -> None:
    nodes = [{}, {"gpu_count": 2, "gpu_model": "T4", "memory_b": GIB}]
    made = trace(nodes, [{}, pod, {"cpu_milli": 8001.0}], extra={"constraints": [SSD]})
    message = found(made)["infeasible"].message
    assert message == Mentions("row 2", "pods", "job-1", *reason)


def test_taints_are_named_when_they_alone_are_in_the_way() -> None:
    assert "does not tolerate the taints" in found(trace([TAINTED]))["infeasible"].message


CODES = [
    ("an end before the start", [{"t_submit": 5, "t_start": 9, "t_end": 8}], "time-inversion", "error"),
    ("a placement before submission", [{"t_submit": 5, "t_sched": 4}], "time-inversion", "error"),
    ("a run of no time", [{"run_us": 0}], "zero-duration", "warning"),
    ("an end at submission", [{"run_us": None, "t_submit": 4, "t_end": 4}], "zero-duration", "warning"),
    ("a tenth of the pods cut off", [{"censor_right": i == 0} for i in range(10)], "censor-right", "warning"),
    ("one pod in a hundred cut off", [{"censor_right": i == 0} for i in range(100)], "censor-right", "info"),
    ("a pod that was there before", [{"censor_left": True}], "censor-left", "warning"),
    ("two equal pods of two workloads", [{"t_end": 9 * S}, {"t_end": 9 * S}], "duplicate-rows", "warning"),
    ("a retried pod", [{"workload_id": 0}, {"workload_id": 0, "attempt": 1}], "retries", "info"),
    ("a marked row", [{"quality": 8}], "quality", "info"),
    ("GPU pods on a cluster without", [{"gpu_count": 1, "gpu_milli": 1000}], "no-capacity", "error"),
    ("nothing known of run times", [{"run_us": None}], "no-lifetimes", "warning"),
    (
        "one run that outweighs all others",
        [{"t_submit": i, "run_us": 10**12 if i == 0 else 10**6 + i} for i in range(300)],
        "heavy-tail",
        "warning",
    ),
    (
        "a long silence",
        [{"t_submit": (i if i < 5 else 10**6 + i) * S, "run_us": S + i} for i in range(200)],
        "clock-gap",
        "warning",
    ),
]


@pytest.mark.parametrize(("what", "pods", "code", "severity"), CODES, ids=[c[0] for c in CODES])
def test_a_fault_is_found_and_graded(what: str, pods: list[Any], code: str, severity: str) -> None:
    assert found(trace([{}], pods))[code].severity == severity


HOUR = 3600 * S
HINTS = [
    ("cores counted in hundredths", [{"cpu_milli": 1e5}, {"cpu_milli": 5e4}], "unit", "hundredths of a core?"),
    ("cores taken for millicores", [{"cpu_milli": 4.0}], "unit", "cores read as millicores?"),
    (
        "seconds taken for microseconds",
        [{"run_us": 60, "t_submit": t} for t in (0, 99)],
        "time-unit",
        "spans 0.000159 s",
    ),
    ("pods that ask for nothing", [{"cpu_milli": 0.0, "memory_b": 0}, {}], "zero-request", "1 of them no resource"),
    ("a job without an end", [{}, {"run_us": None}], "no-end", "the first is row 2 of pods (job-1)"),
    ("an end written as 0", [{"t_submit": 5, "t_end": 0}], "time-inversion", "it is 0 there"),
    ("clocks put back", [{"t_submit": 2 * HOUR, "t_end": HOUR + 1}], "time-inversion", "daylight saving"),
    ("a node too small", [{"node_id": 0, "cpu_milli": 9e3}], "misplaced", "(job-0): cpu 9000m on n0, which has 8000m"),
]


@pytest.mark.parametrize(("what", "pods", "code", "hint"), HINTS, ids=[h[0] for h in HINTS])
def test_a_finding_names_the_likely_cause(what: str, pods: list[Any], code: str, hint: str) -> None:
    assert hint in found(trace([{}], pods))[code].message


def test_dependencies_in_a_circle_or_on_nothing_are_named() -> None:
    deps = [{"deps": [1]}, {"deps": [2]}, {"deps": [0, 7]}, {"deps": [0]}]
    findings = found(trace([{}], [{}] * 4, deps))
    assert findings["dependency-loop"].message == Mentions("3 workloads", "job-0", "job-1", "job-2", "job-0")
    assert findings["missing-dependency"].message.endswith("job-2 on workload 7")


def test_equal_pods_of_one_workload_are_no_duplicates() -> None:
    made = trace([{}], [{"workload_id": 0, "index": i} for i in range(3)])
    assert "duplicate-rows" not in found(made)


def test_a_workload_with_other_pods_than_it_says() -> None:
    made = trace([{}], [{}], [{"n_pods": 3}])
    assert found(made)["pod-count"].numbers["workloads"] == 1


def test_what_a_replay_does_not_act_on_is_listed() -> None:
    made = trace([{}], [{}], [{"max_per_rack": 2, "max_per_node": 1}])
    assert found(made)["not-replayed"].numbers == {"max_per_rack": 1}


def test_findings_come_worst_first() -> None:
    made = trace([{"count": 50}], [{"gpu_count": 1, "gpu_milli": 1000, "run_us": 0, "quality": 4}])
    severities = [f.severity for f in check(made)]
    assert severities == sorted(severities, key=["error", "warning", "info"].index)
    assert len(set(severities)) == 3


def test_tables_changed_after_the_manifest_are_an_error(tmp_path) -> None:
    made = trace()
    made.manifest = made.manifest.model_copy(update={"content_hash": "0" * 64})
    assert found(made)["content-hash"].severity == "error"


def test_a_wait_for_cpu_and_memory_on_different_nodes_is_not_blamed_on_gpus() -> None:
    nodes = [{"count": 2, "cpu_milli": 8000.0, "memory_b": 8 * GIB}]
    sizes = [(7, 2), (2, 7), (2, 2)]
    pods = [{"cpu_milli": cpu * 1000.0, "memory_b": gib * GIB, "t_submit": i * S} for i, (cpu, gib) in enumerate(sizes)]
    assert found(trace(nodes, pods))["offered-load"].message == Mentions("all its requests")


@pytest.mark.parametrize(("second_s", "is_advised"), [(0, False), (5, True)])
def test_a_higher_load_is_advised_only_if_arrivals_can_come_faster(second_s, is_advised):
    finding = found(trace([{"count": 100}], [{"t_submit": 0}, {"t_submit": second_s * S}]))["low-load"]
    assert ("--load" in finding.message) == is_advised


def test_the_pods_that_fit_no_node_are_counted() -> None:
    made = trace([{"cpu_milli": 4000.0}], [{"cpu_milli": milli} for milli in (1000.0, 9000.0, 9000.0, 12000.0)])
    assert sum(pods for _, pods in unfit_shapes(made)) == 3


def test_the_pauses_between_groups_of_replicas_are_no_gaps():
    jobs = [{"job": f"j{number}", "submit": 5 * number, "pods": 3, "cpu": 1, "run": 60} for number in range(10)]
    assert not list(gaps(from_jobs(jobs, [{"name": "a", "cpu": 64}])))

"""The pods, workloads and warnings that the rows of a job table become."""

import json

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.build import MAX_US
from ksched.traces.jobs.job_rows import NO_START, pod_numbers
from ksched.traces.jobs.placement import parse_placement
from ksched.traces.schema import EndState, Quality
from tests.unit.messages import count_of, pattern
from tests.unit.traces.job_tables import GIB, MIB, NODES, REFUSED, S, T, column, imported, noted, outcome, own_headers

DAY, YEAR = 86400, 365.25 * 86400
LONGEST = MAX_US // S


@pytest.mark.parametrize(
    ("submit", "start", "end", "expected"),
    [
        (60, 0, None, (0, None)),
        (60.5, 0, None, (None, None)),
        (100, 1, None, (0, None)),
        (100, -5, None, (0, None)),
        (1e8, DAY - 0.5, None, (None, None)),
        (1e8, DAY, None, (0, None)),
        (1e8 - 0.5, 5, None, (0, None)),
        (0, None, 0, (None, 0)),
        (-5, None, 0, (None, 5)),
        (1e-6, None, 0, (None, None)),
        (5, None, 5, (None, 0)),
        (5, None, -3, REFUSED),
        (1e8, None, DAY - 0.5, (None, None)),
        (1e8, None, 0, (None, None)),
        (T, 5, -5, (None, None)),
        (1e8, None, DAY, REFUSED),
        (1e8, None, -DAY, REFUSED),
        (1e8 - 0.5, None, 5, REFUSED),
        (10, 20, 19, REFUSED),
        (10, 20, 33, (10, 23)),
        (10, 4, 7, (0, 0)),
        (None, 20, 33, (0, 13)),
        (None, None, 33, REFUSED),
    ],
)
def test_a_time_near_zero_beside_later_ones_is_unset(submit, start, end, expected):
    def times():
        pods = imported({"submit_s": [submit], "start_s": [start], "end_s": [end], "submit": None}).pods
        return column(pods, "t_start", S)[0], column(pods, "t_end", S)[0]

    assert outcome(times) == expected


def test_each_repair_of_a_time_is_counted_and_marked():
    rows = [(100, 110, 120, ""), (100, 100, 120, ""), (None, 101, 120, ""), (102, 90, 120, ""), (103, None, 120, "")]
    rows += [(104, None, 120, "Yes"), (105, 0, 120, ""), (106, 107, 0, "")]
    trace = from_jobs([dict(zip(("submit", "start", "end", "before"), row, strict=True)) for row in rows])
    assert column(trace.pods, "run_us", S) == [10, 20, 19, 30, 17, 16, 15, None]
    marks = [None, None, Quality.NO_SUBMIT, Quality.TIME_INVERTED_FIXED, None, Quality.NO_SUBMIT, None, Quality.NO_END]
    assert column(trace.pods, "quality") == [mark.value if mark else 0 for mark in marks]
    for fact in ("start 0", "end 0", "no submission time", "start lies before", "before the trace began"):
        assert count_of(trace.manifest.changes, fact) == 1, fact
    assert trace.manifest.changes[NO_START] == 2
    assert column(trace.pods, "censor_left") == [row[3] == "Yes" for row in rows]
    assert (trace.manifest.t_end_us, trace.manifest.epoch_unix_us) == (32 * S, None)


def test_only_a_job_without_a_run_time_and_a_start_counts_its_wait():
    trace = imported({"submit": [0, 2, 4], "end": [9, 9, None], "run_s": [5, None, 30]})
    assert (trace.manifest.changes[NO_START], trace.manifest.t_end_us) == (1, 34 * S)
    assert imported({"run_s": [0, None]}).manifest.t_end_us == 0


@pytest.mark.parametrize(
    ("eligible", "end", "submitted"), [(100, 300, 0), (300, 300, 200), (301, 300, 0), (301, None, 201)]
)
def test_a_hold_that_outlasts_the_job_is_ignored(eligible, end, submitted):
    trace = imported({"submit": 100, "eligible": [eligible], "end": [end]})
    assert column(trace.pods, "t_submit", S) == [submitted]
    assert any("held" in reason for reason in trace.manifest.changes) == bool(submitted)


def test_the_repeated_hour_of_autumn_keeps_the_times_in_order():
    clocks = {"submit": ["02:40", "02:40"], "eligible": ["02:05", "02:40"], "start": ["02:10", "02:40"]}
    jobs = {
        name: [f"2026-10-25 {one}" for one in cells] for name, cells in (clocks | {"end": ["02:20", "02:50"]}).items()
    }
    pods = from_jobs(jobs, timezone="Europe/Berlin").pods
    assert [column(pods, name, 60 * S) for name in ("t_submit", "t_start", "t_end")] == [[0, 25], [0, 30], [10, 40]]
    with pytest.raises(InputError, match="--timezone"):
        from_jobs({"start": jobs["submit"], "end": jobs["end"]})


@pytest.mark.parametrize(
    ("row", "kept"),
    [
        ({"state": "cancelled"}, False),
        ({"state": "cancelled", "run_s": 0.5}, True),
        ({"state": "cancelled", "run_s": 7, "end": 12}, False),
        ({"state": "cancelled", "run_s": 6, "end": 12}, True),
        ({"state": "cancelled", "run_s": 8, "end": 12}, True),
        ({"state": "cancelled", "before": "yes"}, True),
        ({"state": "cancelled", "before": "yes", "run_s": 3}, True),
        ({"state": "cancelled", "start": 6, "run_s": 3}, True),
        ({"state": "cancelled", "start": 6, "before": "yes"}, True),
        ({"state": "failed"}, False),
        ({"state": "failed", "end": 12}, False),
        ({"state": "pending", "end": 12}, False),
        ({"state": "done", "end": 12}, True),
    ],
    ids=str,
)
def test_a_job_that_ended_without_running_is_dropped(row, kept):
    assert (
        len(from_jobs([{"submit": 0, "start": 1, "run_s": 9, "state": "done"}, {"submit": 5, **row}]).pods) == 1 + kept
    )


@pytest.mark.parametrize(
    ("name", "valid", "invalid"),
    [
        ("pods", 1, 0),
        ("cpu", 0, -0.0005),
        ("gpu", 2, 1.5),
        ("run_s", 0, -0.5),
        ("run_s", LONGEST, LONGEST + 1),
        ("time_limit_s", LONGEST, LONGEST + 1),
        ("think_time_s", LONGEST, LONGEST + 1),
        ("submit", LONGEST + 7, LONGEST + 8),
        ("gang_min", 1, 0),
        ("gang_min", 1, 2),
    ],
)
def test_invalid_rows_are_refused_or_dropped(name, valid, invalid):
    jobs = {"submit": 7, "run_s": 0} | {name: [7 if name == "submit" else 1, valid, invalid]}
    with pytest.raises(InputError, match=pattern("row 3", name, "--unit gpu" if name == "gpu" else "--drop-faulty")):
        imported(jobs)
    trace = imported(jobs, drop_faulty=True)
    assert (len(trace.workloads), count_of(trace.manifest.drops, name)) == (2, 1)


def test_dropping_is_neither_offered_nor_done_if_no_row_is_left():
    for drop_faulty in (False, True):
        with pytest.raises(InputError, match="negative") as error:
            imported({"cpu": [-3]}, drop_faulty=drop_faulty)
        assert error.value.hint is None
    for options in ({"totals": ["cores"]}, {"decimal": "dot"}):
        assert outcome(imported, {"cpu": [1]}, **options) == REFUSED
    assert outcome(imported, {"priority": [10**9 + 1]}) == REFUSED
    assert column(imported({"priority": [10**9, 2 * 10**9, None]}).workloads, "priority") == [10**9, 2 * 10**9, None]


def test_gpus_are_whole_or_a_share_of_one():
    pods = imported({"gpu": [None, 0, 0.0001, 0.0026, 0.75, 1, 3]}).pods
    assert column(pods, "gpu_count") == [0, 0, 1, 1, 1, 1, 3]
    assert column(pods, "gpu_milli") == [0, 0, 1, 3, 750, 1000, 1000]


def test_totals_are_divided_and_whole_gpus_rounded_up():
    jobs = {"pods": [2, 2, 2], "cpu": [0.003, 3, 3], "gpu": [3, 0.5, 4], "mem_b": [5, 8, 8], "disk_gb": 6}
    trace = imported(jobs, totals=["cpu", "gpu", "memory"])
    assert column(trace.pods, "cpu_milli")[2:] == [1500] * 4 and column(trace.pods, "disk_b", GIB) == [6] * 6
    assert (column(trace.pods, "gpu_count")[::2], column(trace.pods, "gpu_milli")[::2]) == (
        [2, 1, 2],
        [1000, 250, 1000],
    )
    assert column(trace.pods, "gpu_count")[:2] == [2, 1]


@pytest.mark.parametrize(("totals", "gib"), [("none", 60), ("cpu", 20), (["cpu", "memory"], 20), ("memory", 60)])
def test_memory_per_core_follows_the_cores_of_a_pod(totals, gib):
    trace = imported({"pods": [3], "cpu": 12, "mem_per_cpu_gb": 5}, totals=totals)
    assert column(trace.pods, "memory_b", GIB) == [gib] * 3


def test_an_amount_per_gpu():
    trace = imported(
        {"gpu": [3], "cpus_per_gpu": 5, "mem_per_gpu": 7}, columns={"cpu": "cpus_per_gpu", "memory": "mem_per_gpu"}
    )
    assert (column(trace.pods, "cpu_milli"), column(trace.pods, "memory_b", GIB)) == ([15_000], [21])


@pytest.mark.parametrize(
    ("count", "memory", "totals", "is_read"),
    [
        ("pods", 127, "none", True),
        ("pods", 128, "none", False),
        ("pods", 383, "memory", True),
        ("pods", 384, "memory", False),
        ("nodes", 999, "none", True),
        ("nodes", 0.125, "none", True),
        ("nodes", 0.124, "none", False),
    ],
)
def test_memory_is_compared_with_the_cores_of_the_same_pods_or_nodes(count, memory, totals, is_read):
    assert (outcome(imported, {count: [3], "cpu": 1, "memory": memory}, totals=totals) != REFUSED) == is_read


def test_usage_has_the_unit_of_the_request_and_lasts_as_long_as_the_pod():
    jobs = {"submit": [0, 1, 2, 3], "start": [9, None, 4, 5], "run_s": [20, None, 7, 30], "cpu_m": 500, "mem_mb": 64}
    trace = imported(jobs | {"cpu_used": [100, 200, None, None], "memory_used_kb": [None, 1024, 2048, None]})
    usage = trace.table("usage")
    assert (column(usage, "t0", S), column(usage, "t1", S)) == ([1, 4, 9], [33, 11, 29])
    assert (column(usage, "subject_id"), column(usage, "cpu_mean")) == ([1, 2, 0], [200, None, 100])
    assert column(usage, "mem_mean", MIB) == [1, 2, None]
    assert column(imported({"cpu_used": [2]}).table("usage"), "cpu_mean") == [2000]
    assert imported({"cpu": [2]}).table("usage") is None


@pytest.mark.parametrize("seed", range(5))
def test_pods_are_numbered_within_their_job_and_attempts_share_numbers(seed):
    rng = np.random.default_rng(seed)
    part, jobs, sizes = rng.integers(0, 12, 30), rng.permutation(np.arange(12) % 4), rng.integers(1, 5, 12)
    counts, offsets = [0] * 4, {}
    for one in dict.fromkeys(part):
        offsets[one] = counts[jobs[one]]
        counts[jobs[one]] += sizes[one]
    pods = [(row, offsets[one] + i) for row, one in enumerate(part) for i in range(sizes[one])]
    n_pods, row, index = pod_numbers(jobs[part], part, sizes[part])
    assert (n_pods.tolist(), list(zip(row, index, strict=True))) == (counts, pods)


@pytest.mark.parametrize("first", [0, 1, 5])
def test_attempts_count_from_the_lowest_and_the_last_gives_the_state(first):
    jobs = {"job": list("aaabb"), "attempt": [first + one for one in (0, 2, 1, 0, 1)], "submit": [0, 0, 7, 1, 1]}
    trace = imported(jobs | {"start": [2, 30, 20, 3, None], "state": ["failed", "done", "lost", "failed", "running"]})
    pods = trace.pods.sort_by([("workload_id", "ascending"), ("attempt", "ascending")])
    assert (column(pods, "attempt"), column(pods, "t_submit", S)) == ([0, 1, 2, 0, 1], [0, 7, 30, 1, 1])
    assert column(trace.workloads, "final_state") == [EndState.FINISH.value, EndState.RUNNING.value]
    assert column(pods, "censor_right") == [False] * 4 + [True] and column(trace.workloads, "n_pods") == [1, 1]
    assert count_of(trace.manifest.changes, "later attempts") == 1


def test_only_the_same_job_task_and_attempt_occur_twice():
    rows = [{"job": job, "task": task, "attempt": i} for job in "abcd" for task in "wxyz" for i in range(4)]
    rows = [row | {"submit": 0, "run": 60} for row in rows]
    assert column(from_jobs(rows).workloads, "n_pods") == [4] * 4
    with pytest.raises(InputError, match=pattern("row 65", "twice", "row 7")):
        from_jobs([*rows, rows[6]])
    with pytest.raises(InputError, match=pattern("row 3", "different times", "row 2")):
        imported({"job": list("abb"), "submit": [0, 5, 1]})


@pytest.mark.parametrize(
    ("more", "options", "names"),
    [
        ({"start": [1, 2, 3, 4]}, {}, ["a_0", "b", "a_1", "a_2"]),
        ({"start": [3, 2, 1, 1]}, {}, ["a_0", "b", "a_1", "a_2"]),
        ({"start": [1, 2, 1, None]}, {}, ["a", "b"]),
        ({"start": [None, 2, 1, 1]}, {}, ["a", "b"]),
        ({"start": [1, 2, 3, 4], "role": "worker"}, {}, ["a", "b"]),
        ({"start": [1, 2, 3, 4]}, {"gangs": True}, ["a", "b"]),
    ],
)
def test_rows_of_one_name_are_separate_jobs_if_they_start_apart(more, options, names):
    trace = imported({"job": list("abaa"), **more}, **options)
    assert column(trace.workloads, "name") == names
    assert noted(trace, "3 rows share", "ID_N" if len(names) == 4 else "4 rows are 2 jobs")


def test_a_repeated_row_is_reported():
    assert noted(imported({"job": list("abbb"), "cpu": [1, 1, 2, 2]}), "1 row repeating", "row 4")
    assert noted(imported({"job": list("aa"), "tags": [["x"], ["y"]]}), "1 row repeating")
    assert not noted(imported({"job": list("aa"), "user": list("xy")}), "repeating")


@pytest.mark.parametrize(
    ("more", "cores"),
    [
        ({"node": list("xy")}, [4, 4]),
        ({"node": list("xy"), "cpu": [8, 6]}, [8, 6]),
        ({"node": list("xx")}, [4] * 4),
        ({"node": list("xy"), "nodes": [2, 4]}, [4, 4, 2, 2, 2, 2]),
        ({"node": list("xyz")}, [4] * 6),
        ({"node": list("xy"), "nodes": 4}, [2] * 8),
        ({"node": list("xy"), "max_per_node": 2}, [4] * 4),
        ({"role": list("xy")}, [4] * 4),
    ],
    ids=str,
)
def test_a_job_with_a_row_for_each_of_its_nodes_has_a_pod_for_each_row(more, cores):
    trace = imported({"job": "a", "nodes": 2, "cpu": 8} | more, totals="cpu")
    assert column(trace.pods, "cpu_milli", 1000) == cores and noted(trace, "N rows") == (len(cores) == 2)


def test_workloads_take_their_fields_from_their_first_row():
    jobs = {"job": list("aabc"), "task": [0, 1, 0, 0], "submit": [104, 100, 105, 106], "pods": [2, 1, 2, 1]}
    jobs |= {"deadline": [170, 9, 50, None], "think_time": [3, 9, None, 0], "max_per_node": [2, 9, 0, 1]}
    jobs |= {
        "preemptible": ["Yes", "no", "no", None],
        "labels": ["x=1", "y=2", None, "b=2|a=1"],
        "gang_min": [2, 1, None, 1],
    }
    trace = imported(
        jobs | {"after": [None, "gone", "a; gone|", "b,a,b"], "role": list("wxyz"), "time_limit": 70},
        columns={"deadline": "deadline"},
        drop_faulty=True,
    )
    found = trace.workloads
    assert (column(found, "t_submit", S), column(found, "deadline", S)) == ([0, 5, 6], [70, 0, None])
    assert (column(found, "think_us", S), column(found, "requested_runtime_us", S)) == ([3, None, 0], [70] * 3)
    assert (column(found, "max_per_node"), column(found, "gang_min")) == ([2, None, 1], [2, 1, 1])
    assert (column(found, "preemptible"), column(found, "deps")) == ([True, False, None], [None, [0], [1, 0]])
    labels = [text and list(json.loads(text).values()) for text in column(found, "source_meta")]
    assert labels == [[{"x": "1"}], None, [{"a": "1", "b": "2"}]]
    assert count_of(trace.manifest.changes, "dependencies") == 2 and sorted(column(trace.pods, "role")) == list(
        "wwxyyz"
    )


@pytest.mark.parametrize(("gangs", "quorum"), [(False, [1, 3, 1, 1]), (True, [1, 3, 3, 3])])
def test_a_job_on_several_nodes_is_a_gang_unless_its_pods_may_share_one(gangs, quorum):
    trace = imported({"nodes": [1, 3, 3, 3], "max_per_node": [None, None, 2, 0]}, gangs=gangs)
    assert (column(trace.workloads, "gang_min"), column(trace.nodes, "count")) == (quorum, [3])
    assert column(trace.workloads, "one_per_node") == [None, True, None, None] and noted(trace, "one pod per node")


def test_states_and_recorded_nodes():
    jobs = {"state": ["CANCELLED by 7", "Node Fail+", "odd", "odd", "running"], "end": 60, "gpu": [1, 2, 0, 1, 9]}
    nodes = {"name": ["A", "b"], "cpu": 4, "gpu": [1, 0]}
    trace = imported(jobs | {"node": ["a", "A", "B", None, "c"]}, nodes)
    states = [EndState.KILL.value, EndState.NODE_FAIL.value, None, None, EndState.RUNNING.value]
    assert (column(trace.pods, "end_state"), trace.manifest.unknown_values) == (states, {"state odd": 2})
    assert column(trace.pods, "node_id") == [0, 0, 1, None, None] and not any(column(trace.pods, "censor_right"))
    assert [count_of(trace.manifest.changes, fact) for fact in ("not in the list", "fewer GPUs")] == [1, 1]


@pytest.mark.parametrize(
    ("columns", "options", "preempts"),
    [
        ({"priority": [1, 1], "start": 1}, {}, True),
        ({"priority": [1, 2, 3], "start": 1}, {}, False),
        ({"priority": [1, 2], "start": 1}, {"preempt": True}, True),
        ({"priority": [1, 2]}, {"preempt": False}, False),
        ({"priority": [1, 2], "nodes": 1}, {}, False),
        ({"priority": [1, 2], "queue": "a"}, {}, True),
        ({"priority": [1, 2], "start": 1, "preemptible": "no"}, {}, True),
        ({"priority": [1, 2], "start": 1, "job": "a", "attempt": [0, 1]}, {}, True),
        ({"priority": [1, 2], "start": 1}, {"manifest": {"importer": "mine"}}, True),
    ],
    ids=str,
)
def test_priorities_only_order_the_queue_without_signs_of_preemption(columns, options, preempts):
    assert (imported(columns, **options).table("templates") is None) == preempts


@pytest.mark.parametrize(
    ("name", "plausible", "implausible", "fact"),
    [
        ("run_s", YEAR, YEAR + 1, "(run_s), up to 1.0 years"),
        ("start", YEAR + 7, YEAR + 8, "waited"),
        ("submit", 10 * YEAR + 7, 10 * YEAR + 8, "median"),
        ("mem_b", MIB, MIB - 1, "1 MiB"),
        ("mem_b", 0, 1, "1 MiB"),
        ("mem_b", 2**46, 2**46 + 1, "64 TiB"),
        ("cpu", 0.001, 0, "no CPU"),
        ("mem_b", 1, 0, "no CPU"),
        ("gpu", 0.5, 0, "no CPU"),
        ("cpu", 64, 64.001, "more CPU"),
        ("mem_b", 128 * GIB, 128 * GIB + 1, "more memory"),
        ("gpu", 8, 9, "more GPUs"),
    ],
)
def test_implausible_jobs_are_counted(name, plausible, implausible, fact):
    usual = 7 if name == "submit" else plausible
    trace = imported({"submit": 7, name: [usual, usual, usual, plausible, implausible]}, NODES)
    assert noted(trace, "1 of 5 jobs", fact.removeprefix("("), "row 5")


@pytest.mark.parametrize(
    ("name", "plausible", "implausible", "fact"),
    [
        ("cpu", 0.001, 0, "no CPU"),
        ("cores", 2000, 2000.001, "2,000 cores"),
        ("mem_b", 2**28, 2**28 - 1, "256 MiB"),
        ("mem_b", 0, 1, "256 MiB"),
        ("mem_b", 2**46, 2**46 + 1, "64 TiB"),
    ],
)
def test_implausible_nodes_are_counted(name, plausible, implausible, fact):
    nodes = {"name": ["a", "b"], "count": [2, 3], name: [plausible, implausible]}
    assert noted(imported({"cpu": [1], "mem_b": 0}, nodes), "3 of 5 nodes", fact, "b")


def test_the_smallest_request_exceeds_a_node_without_the_resource():
    trace = imported({"cpu": [0.001], "mem_b": 1, "gpu": 1}, {"cpu": [0, 0], "mem_b": [0, None], "gpu": 0})
    assert all(noted(trace, "1 of 1 jobs", f"more {what}") for what in ("CPU", "memory", "GPUs"))
    assert noted(trace, "2 of 2 nodes", "256 MiB")


def test_contradictions_are_reported():
    for others, warned in ((8, True), (9, False)):
        assert noted(imported({"run_s": [700] + [5] * others, "time_limit_s": 100}), "far longer") == warned
    for pods, totals, hinted in (([2, 1], (), True), ([1, 2], (), False), ([2, 1], "none", False)):
        trace = imported({"cpu": [65, 1], "pods": pods}, NODES, totals=totals)
        assert noted(trace, "1 of 2 jobs can never start") and noted(trace, "never start", "--total") == hinted
    for name, warned in (("run", True), ("run_s", False)):
        assert noted(imported({"submit": [T * 1000], name: 5}), "seconds, although", "s or ms") == warned
    assert not noted(imported({"submit": [T], "run": 5}), "although")


@pytest.mark.parametrize(("options", "run"), [({}, [60, 0]), ({"columns": {"run": "run_s"}}, [100, 39.5])])
def test_a_wait_within_the_run_time_is_subtracted_unless_the_column_was_chosen(options, run):
    assert column(imported({"start": 40, "end": [100, 40], "run_s": [100, 39.5]}, **options).pods, "run_us", S) == run


def test_notes_name_the_columns_that_were_not_read():
    nodes = {"cpu": [4], "cores": 8, "my_duration": 5, "a.io/x": 1}
    trace = imported({"cpu": [1], "cores": 2, "my_mem": 3, "a.io/x": 1}, nodes)
    assert own_headers(trace) == ["cores", "my_mem", "cores", "my_duration"] and not noted(trace, "nodes.run")
    assert noted(trace, "jobs", "--column cpu=cores") and noted(trace, "nodes", "--column nodes.cpu=cores")
    assert noted(trace, "--column memory=my_mem")
    chosen = imported({"cpu": [1], "cores": 2, "my_mem": 3}, columns={"cpu": "cpu", "memory": ""})
    assert not noted(chosen, "--column")
    for more, suggested in (({}, True), ({"end": 5}, False)):
        assert noted(from_jobs({"submit": [0], "my_duration": 5, **more}), "run=my_duration") == suggested


@pytest.mark.parametrize(
    ("header", "names", "ids", "jobs"),
    [
        ("name", "aab", "123", "123"),
        ("name", "abc", "123", "abc"),
        ("name", "aabb", "1234", "1234"),
        ("name", "aaabc", "12345", "12345"),
        ("name", "aabcd", "12344", "abcd"),
        ("job", "aab", "123", "ab"),
        ("workload", "aab", "123", "123"),
        ("workload", "aab", "121", "ab"),
    ],
)
def test_task_ids_name_the_jobs_of_a_workflow_whose_names_repeat(header, names, ids, jobs):
    assert column(imported({header: list(names), "task_id": list(ids)}).workloads, "name") == list(jobs)


def test_the_manifest(tmp_path):
    (tmp_path / "week.1.csv").write_text(f"x,job,submit,run\n1,a,{T},60\n\n1,Total,,60\n")
    (tmp_path / "nodes.csv").write_text("cpu,name\n4,a\n4,Total\n")
    trace = from_jobs(tmp_path / "week.1.csv", tmp_path / "nodes.csv", manifest={"drops": {"mine": 2, "none": 0}})
    facts = trace.manifest
    assert (facts.name, facts.source, facts.epoch_unix_us) == ("week", "week.1.csv, nodes.csv", T * S)
    assert facts.drops == {"blank line": 1, "totals row": 1, "mine": 2} and noted(trace, "nodes", "totals row", "1")
    assert len(imported({"job": ["a", "Total"]}, {"name": ["a", "Total"], "cpu": 1}).nodes) == 2
    assert [imported({}, name=name).manifest.name for name in (None, "mine")] == ["jobs", "mine"]
    epochs = [imported({"submit": [f"{day} 00:00:00"]}).manifest.epoch_unix_us for day in ("1969-12-31", "1970-01-01")]
    assert epochs == [None, None]


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("labels", "b=1, a= ;b=1", [("a", ""), ("b", "1")]),
        ("labels", "a", REFUSED),
        ("labels", "a=1,a=2", REFUSED),
        ("labels", "a=2,a=1", REFUSED),
        ("labels", "-a=1", REFUSED),
        ("labels", "a=-", REFUSED),
        ("taints", "a:NoSchedule,a:NoExecute", [{"key": "a", "effect": one} for one in ("NoSchedule", "NoExecute")]),
        ("taints", "a=1:NoSchedule,a=2:NoSchedule", REFUSED),
        ("taints", "a:Sometimes", REFUSED),
        ("tolerations", "op=Exists", [{"operator": "Exists"}]),
        ("tolerations", "spot", [{"key": "spot", "operator": "Exists"}]),
        ("tolerations", ":NoExecute for 5s", [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}]),
        ("tolerations", "a:NoSchedule for 5s", REFUSED),
        ("tolerations", "a for 5s", REFUSED),
        ("tolerations", "=1", REFUSED),
    ],
)
def test_placement_syntax(name, text, expected):
    assert outcome(parse_placement, name, text) == expected


def test_the_last_job_may_be_an_array_too():
    assert column(imported({"job": list("abb"), "start": [1, 2, 3]}).workloads, "name") == ["a", "b_0", "b_1"]


@pytest.mark.parametrize(
    ("jobs", "name", "inferred", "literal"),
    [
        ({"job": "a", "attempt": [1, 2]}, "attempt", [0, 1], [1, 2]),
        ({"start": [1, None], "run_s": [5, None], "state": ["done", "killed"]}, "run_us", [5 * S], [5 * S, None]),
        ({"submit": [99], "start": 0}, "t_start", [None], [0]),
        ({"job": "a", "start": [1, 2]}, "workload_id", [0, 1], [0, 0]),
        ({"nodes": [2], "gpu": 16}, "gpu_count", [8, 8], [16, 16]),
        ({"start": 0, "end": [600], "run": 10}, "run_us", [600 * S], [10 * S]),
        ({"start": 40, "end": [100], "run_s": 100}, "run_us", [60 * S], [100 * S]),
        ({"end": [1], "run_s": 60}, "t_end", [60 * S], [S]),
        ({"cpu": [1], "memory": 500}, "memory_b", REFUSED, [500 * GIB]),
        ({"cpu": [1, -1]}, "cpu_milli", [1000, None], REFUSED),
        ({"NNodes": [2], "JobID": 1}, "index", [0, 1], [0]),
        ({"plan_cpu": [100], "plan_gpu": 100}, "gpu_count", [1], [0]),
    ],
    ids=str,
)
def test_nothing_is_inferred_for_the_reader_of_a_published_format(jobs, name, inferred, literal):
    assert outcome(lambda: column(imported(jobs, NODES).pods, name)) == inferred
    trace = outcome(imported, jobs, NODES, manifest={"importer": "mine"})
    assert (trace if trace == REFUSED else column(trace.pods, name)) == literal
    assert trace == REFUSED or all("never start" in note or "differs" in note for note in trace.manifest.notes)


@pytest.mark.parametrize("pods", [{}, {"pods": [2]}])
def test_the_hint_for_a_job_with_more_cores_than_a_node_names_each_total(pods):
    jobs = {"cpu": [96], "mem_gb": 8}
    trace = imported(jobs | pods, NODES)
    assert noted(trace, "can never start", "give --total cpu --total memory")
    assert noted(trace, "add their number as a column pods") == (not pods)
    followed = imported(jobs | {"pods": [2]}, NODES, totals=["cpu", "memory"], gangs=True)
    assert not noted(followed, "can never start")

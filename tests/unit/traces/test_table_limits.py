"""The values at which the import of a job table changes its reading, from both sides."""

import json
from datetime import UTC, datetime

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.table_reader.table_files import as_parquet
from ksched.traces.table_reader.vocabulary import UNITS
from tests.unit.traces.job_tables import NODES, S, workbook


def pods(trace, name):
    return trace.pods[name].to_pylist()


def warns(trace, text):
    return any(note.startswith("warning") and text in note for note in trace.notes)


def specs(trace):
    """Return the part of each pod's spec that the table gives."""
    if trace.table("templates") is None:
        return [{}] * len(trace.pods)
    texts = trace.table("templates")["spec"].to_pylist()
    return [{} if row is None else json.loads(texts[row]) for row in pods(trace, "spec_ref")]


def test_a_serial_date_counts_days_as_excel_does():
    """Excel's day 36526 is 1 January 2000."""
    trace = from_jobs({"submit": [36526.25, 36527.5], "run": 60}, units={"submit": "excel"})
    assert trace.manifest.epoch_unix_us == datetime(2000, 1, 1, 6, tzinfo=UTC).timestamp() * S
    assert pods(trace, "t_submit") == [0, 30 * 3600 * S]


@pytest.mark.parametrize(("date", "seconds"), [(36526.5, 36525.5), (54788.5, 54789.5)])
def test_only_fractions_from_2000_to_2049_may_be_serial_dates(date, seconds):
    with pytest.raises(InputError, match="may be an Excel serial date"):
        from_jobs({"submit": [date], "run": 60})
    assert pods(from_jobs({"submit": [seconds, seconds + 0.25], "run": 60}), "t_submit") == [0, S // 4]


def test_a_zero_among_compact_dates_is_no_time():
    jobs = {"submit": [20260302090000, 20260302090100], "start": [20260302090200, 0], "run": 60}
    assert pods(from_jobs(jobs), "t_start") == [120 * S, None]


def test_an_invalid_time_format_is_an_input_error():
    with pytest.raises(InputError, match=r"column submit: .*Q"):
        from_jobs({"submit": ["2026-03-02"], "run": 60}, time_format="%Q")


@pytest.mark.parametrize("mark", [-1, -99, -999, -9999, 2**31 - 1, 2**32 - 2, 2**32 - 1])
@pytest.mark.parametrize("form", [int, str])
def test_a_placeholder_is_an_unknown_run_time(mark, form):
    assert pods(from_jobs({"submit": [0, 0], "run": [form(99), form(mark)]}), "run_us") == [99 * S, None]


@pytest.mark.parametrize(
    ("column", "largest", "unit", "found"), [("gpu", 16, 1, "gpu_count"), ("cpu", 1024, 1000, "cpu_milli")]
)
def test_a_request_beyond_the_largest_known_node_is_a_total(column, largest, unit, found):
    def per_pod(amount, count):
        return pods(from_jobs({"submit": [0], "run": 60, "nodes": count, column: amount}), found)[0] / unit

    odd = 17 if column == "gpu" else 25
    assert per_pod(largest + 1, odd) == (largest + 1) / odd
    with pytest.raises(InputError, match="may be the total"):
        per_pod(largest, 2)


def test_rows_without_a_run_time_do_not_hide_the_unit_of_the_times():
    trace = from_jobs({"submit": [0, 2, 4], "end": [1, 5, 4], "run_s": [60, 180, 0]})
    assert pods(trace, "t_submit") == [0, 120 * S, 240 * S]


def test_a_run_time_that_matches_in_no_unit_is_shown_by_its_row():
    """The first job may have waited; the others ended before their run time was over."""
    with pytest.raises(InputError, match=r"7001\S* does not match the 100 s"):
        from_jobs({"submit": [0, 0, 0], "end": [1000, 100, 100], "run": [70, 7001, 7002]})


@pytest.mark.parametrize(
    ("start", "end", "run", "differs"),
    [
        ("2026-03-02", "2026-03-03", 86400 + 80_000, False),
        ("2026-03-02", "2026-03-03", 86400 + 90_000, True),
        ("2026-03-02 09:00", "2026-03-02 09:05", 300 + 120, False),
        ("2026-03-02 09:00", "2026-03-02 09:05", 300 + 121, True),
        ("2026-03-02 09:00:01", "2026-03-02 09:05:01", 300 + 61, False),
        ("2026-03-02 09:00:01", "2026-03-02 09:05:01", 300 + 62, True),
    ],
)
def test_a_run_time_may_differ_by_a_minute_and_the_resolution_of_the_dates(start, end, run, differs):
    assert warns(from_jobs({"start": [start], "end": end, "run_s": run}), "differs from end minus start") == differs


def test_a_job_is_submitted_when_it_became_eligible_but_not_after_its_start():
    jobs = {
        "submit": [100, 100, 100, 100, 100],
        "eligible": [100, 130, 170, 190, 400],
        "start": [110, 150, 150, None, None],
        "end": [200, 200, 200, 300, 300],
    }
    assert sorted(pods(from_jobs(jobs), "t_submit")) == [0, 0, 30 * S, 50 * S, 90 * S]


def test_a_cancelled_job_without_a_start_ran_only_if_it_has_a_run_time():
    jobs = {"submit": [0, 1, 2], "start": [5, None, None], "run_s": [9, 0, 1], "state": ["DONE", *["CANCELLED"] * 2]}
    assert pods(from_jobs(jobs), "run_us") == [9 * S, S]


def test_the_source_names_the_files(tmp_path):
    (tmp_path / "week.csv").write_text("submit,run\n0,60\n")
    assert from_jobs(tmp_path / "week.csv").manifest.source == "week.csv"
    assert from_jobs({"submit": [0], "run": 60}).manifest.source == "a table in memory"


@pytest.mark.parametrize(
    ("node_mib", "job", "warned"), [(255, {}, True), (256, {}, False), (0, {}, False), (0, {"mem_mib": 1}, True)]
)
def test_a_node_without_memory_is_implausible_only_if_jobs_request_some(node_mib, job, warned):
    trace = from_jobs({"submit": [0], "run": 60, "cpu": 1, **job}, {"cpu": [4], "mem_mib": node_mib})
    assert warns(trace, "less than 256 MiB") == warned


@pytest.mark.parametrize(("asked", "offered"), [(0, 0), (1, 1), (2, 2), (3, 8), (8, 8), (9, 16), (17, 17)])
def test_proposed_nodes_have_a_usual_number_of_gpus(asked, offered):
    assert from_jobs({"submit": [0], "run": 60, "gpu": asked}).nodes["gpu_count"].to_pylist() == [offered]


def test_each_pod_keeps_its_own_selector_and_toleration():
    pairs = [(selector, toleration) for selector in "abcd" for toleration in "xyz"]
    jobs = [{"submit": 0, "run": 60, "node_selector": f"{key}=1", "tolerations": taint} for key, taint in pairs]

    def keys(spec):
        (term,) = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][
            "nodeSelectorTerms"
        ]
        return term["matchExpressions"][0]["key"], spec["tolerations"][0]["key"]

    assert list(map(keys, specs(from_jobs(jobs, NODES)))) == pairs


def test_sacct_output_needs_a_time_under_any_name():
    jobs = {"JobID": [1, 2], "Queued": [5, 8], "ElapsedRaw": 60, "AllocCPUS": 1}
    assert pods(from_jobs(jobs, columns={"submit": "Queued"}), "t_submit") == [0, 3 * S]
    with pytest.raises(InputError, match="neither Submit nor Start"):
        from_jobs(jobs)


@pytest.mark.parametrize(("cell", "mib"), [("512", 512), ("512n", 512), ("512c", 1024), ("2G", 2048), ("1024K", 1)])
def test_slurm_memory_is_in_mib_unless_it_has_a_suffix(cell, mib):
    trace = from_jobs({"JobID": [1], "Submit": 0, "ElapsedRaw": 60, "AllocCPUS": 2, "ReqMem": cell})
    assert pods(trace, "memory_b") == [mib * 2**20]


@pytest.mark.parametrize(
    ("more", "preempts"),
    [
        ({}, True),
        ({"start": [1, 1]}, False),
        ({"start": [1, 1], "state": ["preempted", "done"]}, True),
        ({"partition": "batch"}, False),
        ({"partition": "batch", "preemptible": ["yes", "no"]}, True),
    ],
    ids=str,
)
def test_priorities_preempt_unless_the_table_shows_a_batch_system(more, preempts):
    trace = from_jobs({"submit": [0, 0], "run": 60, "priority": [1, 2], **more}, NODES)
    assert specs(trace) == [{} if preempts else {"preemptionPolicy": "Never"}] * 2


def test_a_table_in_memory_reads_the_same_from_its_stored_form(tmp_path):
    table = pa.table({"submit": [0, 5], "run": pa.array([1500, 250], pa.duration("ms")), "tags": [["a"], []]})
    (tmp_path / "jobs.parquet").write_bytes(as_parquet(table, called="jobs"))
    stored = pq.read_schema(tmp_path / "jobs.parquet")
    assert stored.types == [pa.int64(), pa.duration("ms"), pa.string()]
    assert pods(from_jobs(tmp_path / "jobs.parquet"), "run_us") == [1_500_000, 250_000]


@pytest.mark.parametrize(
    ("cells", "seconds"), [(("1.5", 2.25), (1.5, 2.25)), (("1.200", "2,5", 0.25), (1200, 2.5, 0.25))]
)
def test_numbers_pasted_as_text_decide_the_decimal_mark_of_a_workbook(tmp_path, cells, seconds):
    path = workbook(tmp_path / "jobs.xlsx", ("submit", "run_s"), *((0, cell) for cell in cells))
    assert pods(from_jobs(path), "run_us") == [value * S for value in seconds]


@pytest.mark.slow
def test_every_spelling_of_a_unit_has_its_size():
    for unit in UNITS["memory"]:
        trace = from_jobs({"submit": [0], "run": 60, "memory": 3}, NODES, units={"memory": unit})
        assert pods(trace, "memory_b") == [3 * 1024 ** "bkmgt".index(unit[0])], unit
    seconds = {"n": 1e-9, "u": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}
    for unit in UNITS["duration"]:
        size = next(size for prefix, size in seconds.items() if unit.startswith(prefix))
        trace = from_jobs({"submit": [0], "run": 3000}, NODES, units={"run": unit})
        assert pods(trace, "run_us") == [round(3000 * size * S)], unit


@pytest.mark.parametrize("per_second", [1, 10**3, 10**6, 10**9])
def test_the_unit_of_a_unix_time_follows_from_its_size(per_second):
    trace = from_jobs({"submit": [1_772_000_000 * per_second, 1_772_000_064 * per_second], "run_s": 60})
    assert (trace.manifest.epoch_unix_us, pods(trace, "t_submit")) == (1_772_000_000 * S, [0, 64 * S])


def test_beside_a_full_clock_a_short_one_is_minutes_and_seconds():
    trace = from_jobs({"submit": [0, 0, 0], "run": ["1:02:03", "5:30", "2-01:00:00"]})
    assert pods(trace, "run_us") == [3723 * S, 330 * S, 49 * 3600 * S]


def test_rows_that_end_as_they_start_do_not_decide_the_unit_of_run_times():
    trace = from_jobs({"start": [10, 10, 10], "end": [10, 10, 130], "run": [5, 5, 2]})
    assert pods(trace, "run_us") == [300 * S, 300 * S, 120 * S]


def test_the_memory_of_a_gpu_is_not_compared_with_the_cores():
    trace = from_jobs({"submit": [0], "run": 60}, {"cpu": [256], "memory": 512, "gpu": 1, "gpu_memory": 16})
    assert trace.nodes.select(["memory_b", "gpu_mem_b"]).to_pylist() == [{"memory_b": 2**39, "gpu_mem_b": 2**34}]


def test_two_gpu_types_on_a_node_are_counted_apart():
    nodes = {"NODELIST": ["a", "b"], "CPUS": 8, "GRES": ["gpu:t4:1,gpu:a100:2", "gpu:t4:4"]}
    found = from_jobs({"submit": [0], "run": 60}, nodes).nodes
    assert found["gpu_count"].to_pylist() == [3, 4]
    assert [{one["name"]: one["qty"] for one in row} for row in found["extended"].to_pylist()] == [
        {"gpu.ksched.dev/t4": 1, "gpu.ksched.dev/a100": 2},
        {"gpu.ksched.dev/t4": 4},
    ]

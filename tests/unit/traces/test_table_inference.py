"""The evidence that each inference from a job table needs, from both sides of its limit."""

import math
import re

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces.jobs import consistency
from ksched.traces.jobs.advice import suggestions
from ksched.traces.jobs.consistency import Recorded
from ksched.traces.jobs.totals import find_totals
from tests.unit.messages import pattern
from tests.unit.traces.job_tables import REFUSED, T, array, column, imported, matched, noted, outcome

NAN = math.nan


@pytest.mark.parametrize("form", [float, str])
@pytest.mark.parametrize(
    ("name", "cells", "emptied"),
    [
        ("cpu", [0, -1, 0.5, -1], 2),
        ("cpu", [-1, -0.5], 0),
        ("cpu", [2**31 - 1], 1),
        ("memory", [2**31 - 1, -99], 1),
        ("run", [2**32 - 1], 1),
        ("deadline", [math.inf, 50], 1),
        ("pods", [-1], 1),
        ("priority", [-1], 0),
        ("attempt", [-1], 0),
    ],
)
def test_placeholders_are_emptied_unless_other_values_are_negative(name, cells, emptied, form):
    rows = consistency.without_placeholders(*matched({name: list(map(form, cells))}))
    assert rows.columns[name].null_count == emptied
    assert noted(rows, f"{emptied} of {len(cells)} rows") == bool(emptied)


@pytest.mark.parametrize(("name", "emptied"), [("end", 2), ("deadline", 1)])
def test_a_state_can_replace_an_end_but_not_a_deadline(name, emptied):
    rows = consistency.without_placeholders(*matched({name: ["Never", "active", "50"]}))
    assert rows.columns[name].null_count == emptied


@pytest.mark.parametrize(
    ("columns", "unit"),
    [
        ({"start": [3], "end": [13], "run_s": 659}, "min"),
        ({"start": [3], "end": [13], "run_s": 660.5}, None),
        ({"start": [3], "end": [13], "run_s": 546}, "min"),
        ({"start": [3], "end": [13], "run_s": 545}, None),
        ({"start": [0], "end": [0.01], "run_s": 0.6}, "min"),
        ({"start": [0], "end": [500], "run_s": 0.5}, "ms"),
        ({"start": [3], "end": [13], "run": 600}, None),
        ({"start": [3], "end": [13], "run_s": 10}, None),
        ({"start": 3, "end": 13, "run_s": [600] * 9 + [7]}, "min"),
        ({"start": 3, "end": 13, "run_s": [600] * 8 + [7]}, None),
        ({"start": 3, "end": [13, 3, 2, 13, 13], "run_s": [600, 5, 5, 0, -0.5]}, "min"),
        ({"submit": 0, "start": [30], "end": [40], "run_s": 600}, "min"),
        ({"start": [1e11 - 2000], "end": [1e11 - 0.5], "run_s": 2}, "ms"),
        ({"start": [1e12], "end": [1e12 + 2000], "run_s": 2}, None),
        ({"start": [1e12], "end": [1e12 + 2e6], "run_s": 2}, "us"),
        ({"start": [16_666_656], "end": [1e9 / 60 - 0.01], "run_s": 640}, "min"),
        ({"start": [1e9 / 60], "end": [16_666_677], "run_s": 620}, None),
        ({"submit_h": [5], "end": [6]}, "h"),
        ({"submit_h": [5], "end": [5]}, "h"),
        ({"submit_h": [5], "end": [18001]}, None),
        ({"submit_h": [5], "end": [17999.5]}, "h"),
        ({"submit_h": [5], "end": [4]}, None),
        ({"submit_h": 5, "end": [6] * 9 + [4]}, "h"),
        ({"submit_h": 5, "end": [6] * 8 + [4]}, None),
        ({"submit_h": [0.25, 5, 0, -0.5], "end": [0.5, 0, -3, -3]}, "h"),
        ({"submit_h": [0.25], "end": [0.125]}, None),
        ({"submit": [5], "end_h": [6]}, "h"),
        ({"submit": [18000], "end_h": [6]}, None),
        ({"submit_ms": [5000], "start": [6000], "end": [9000]}, "ms"),
        ({"submit_ms": [5000], "end": [6]}, None),
    ],
    ids=str,
)
def test_the_unit_of_bare_times_follows_from_other_columns(columns, unit):
    rows, taken = matched(columns)
    bare = [name for name in ("submit", "start", "end") if name in columns]
    found = {name: one.unit for name, one in consistency.time_units(rows, taken).items()}
    assert found == (dict.fromkeys(bare, unit) if unit else {})


@pytest.mark.parametrize(
    ("run", "span", "wait", "resolution", "unit"),
    [
        ([10], [1200], 0, 0, "min"),
        ([10], [1201], 0, 0, REFUSED),
        ([10], [300], 0, 0, "min"),
        ([10], [299], 0, 0, REFUSED),
        ([10], [659], NAN, 0, "min"),
        ([10], [661], NAN, 0, None),
        ([100], [300], 0, 200, "s"),
        ([100], [300], 0, 199.5, REFUSED),
        ([1000], [100], 891, 0, "s"),
        ([1000], [100], 889, 0, REFUSED),
        ([10], [3], 6, 0, "s"),
        ([10], [3], 5.5, 0, REFUSED),
        ([0.5], [30], 0, 60, "min"),
        ([0.5], [30.5], 0, 60, "s"),
        ([500], [0.5], 0, 0, "ms"),
        ([1], [60.5], 0, 60, "min"),
        ([1], [59.5], 0, 60, "min"),
        ([1], [59], 0, 60, "s"),
        ([10, 77], [600, 600], 0, 0, "min"),
        ([10, 77, 77], [600, 600, 600], 0, 0, REFUSED),
        ([10, 0, 0, 7, 7], [600, 600, 600, 0, 0], 0, 0, "min"),
        ([114, 5000], [100, 100], NAN, 4, None),
        ([115, 5000], [100, 100], NAN, 4, REFUSED),
        ([50, 5000, 5000], [100, 100, 100], NAN, 0, REFUSED),
        (["5:00"], [7], 0, 0, None),
        (["5:00"], [18000], 0, 0, "h"),
    ],
    ids=str,
)
def test_the_unit_of_run_times_matches_half_of_the_recorded_times(run, span, wait, resolution, unit):
    rows, taken = matched({"run": run})
    recorded = Recorded(array(*span), np.full(len(span), float(wait)), resolution)
    assert outcome(lambda: consistency.with_run_unit(rows, taken["run"], recorded).unit) == unit
    assert noted(rows, "unit") == (unit not in ("s", None, REFUSED))


@pytest.mark.parametrize(
    ("seconds", "span", "wait", "expected"),
    [
        ([1009], 600, 400, True),
        ([1011], 600, 400, False),
        ([11], 6, 4, True),
        ([11.5], 6, 4, False),
        ([1009], 1000, 9, False),
        ([1011], 1000, 11, True),
        ([13], 10, 3, False),
        ([1000] * 9 + [5, NAN], 600, 400, True),
        ([1000] * 8 + [5], 600, 400, False),
        ([1000], 600, NAN, False),
        ([0.1], 100, -100, False),
    ],
)
def test_run_times_include_the_wait_if_nine_in_ten_do(seconds, span, wait, expected):
    recorded = Recorded(*(np.full(len(seconds), float(one)) for one in (span, wait)), 3)
    assert consistency.includes_wait(array(*seconds), recorded) is expected


def test_a_start_before_its_submission_lends_no_unit_to_run_times():
    times = {"submit": [110, 230, 350], "start": [10, 30, 50], "end": [110, 230, 350]}
    trace = ksched.traces.from_jobs(pd.DataFrame(times | {"duration": [100, 200, 100], "cpu": 1}))
    assert trace.pods["run_us"].to_pylist() == [100e6, 200e6, 100e6]


def test_a_run_time_contradicts_the_record_beyond_a_tenth():
    seconds = array(10_999, 11_001, 9091, 9090, NAN, 0)
    for wait, expected in ((0, [1, 3, 5]), (NAN, [1])):
        differs = consistency.differs_from_recorded(seconds, Recorded(np.full(6, 1e4), np.full(6, float(wait)), 1))
        assert np.flatnonzero(differs).tolist() == expected
    assert not consistency.differs_from_recorded(array(5), Recorded(array(NAN), array(0), 1)).any()


def test_a_job_is_beyond_its_limit_after_five_times_as_long_and_two_minutes():
    found = consistency.beyond_limit(array(620, 620.5, 999, 999, 999, 999), array(100, 100, 0.5, 0, -0.5, NAN))
    assert found.tolist() == [False, True, True, False, False, False]


@pytest.mark.parametrize(
    ("name", "limits", "run", "run_unit", "unit"),
    [
        ("timelimit", 100, [621] + [5] * 9, "s", None),
        ("timelimit", 100, [621] + [5] * 8, "s", "min"),
        ("timelimit", [100, 0, 0] + [100] * 9, [621, 5, 5] + [0] * 9, "s", "min"),
        ("timelimit", 0.5, [130], "s", "min"),
        ("timelimit", 100, [621] + [0.5] * 9, "s", None),
        ("estimate", 100, [621] * 9 + [5], "s", None),
        ("estimate", 100, [621] * 10 + [5], "s", "min"),
        ("timelimit", 100, [6719], "s", "min"),
        ("timelimit", 100, [6721], "s", REFUSED),
        ("timelimit", 100, [36_000], "s", "h"),
        ("timelimit", 100, [35_999], "s", REFUSED),
        ("timelimit", 100, [621] * 49 + [7000], "s", "min"),
        ("timelimit", 100, [621] * 48 + [7000], "s", REFUSED),
        ("timelimit", 900_000, [800], "ms", "ms"),
        ("timelimit", 900_000, [8000], "ms", None),
        ("timelimit", 900, [800], "min", None),
        ("timelimit", "5:00", [9000], "s", None),
    ],
)
def test_the_unit_of_limits_is_the_smallest_that_the_jobs_kept(name, limits, run, run_unit, unit):
    rows, taken = matched({name: limits, "other": run})
    assert outcome(lambda: consistency.with_limit_unit(rows, taken["time_limit"], array(*run), run_unit).unit) == unit
    assert noted(rows, "unit") == (unit not in (None, REFUSED))


NOTES = {
    "total": "--total none if",
    "each": "--total if",
    "unknown": "does not confirm",
    "as totals": "as totals like the other",
    "as each": "as per node like the other",
    "unlike": "other requests are totals",
}
"""A phrase of the note for each reading."""


@pytest.mark.parametrize(
    ("nodes", "requests", "readings"),
    [
        ([1, 1], {"cpu": [4, 8]}, [None]),
        ([2, 1], {"cpu": [0, 8]}, [None]),
        ([2], {"cpu": [64]}, ["unknown"]),
        ([2], {"cpu": [66]}, ["total"]),
        ([3], {"cpu": [192]}, ["total"]),
        ([3], {"cpu": [195]}, ["unknown"]),
        ([2], {"cpu": [2]}, ["unknown"]),
        ([2], {"gpu": [0.5]}, ["each"]),
        ([2, 2, 2], {"cpu": [1, 2, 2]}, ["each"]),
        ([2, 2], {"cpu": [4, 5]}, ["unknown"]),
        ([2, 2, 2], {"cpu": [4, 5, 5]}, ["each"]),
        ([2, 2, 2], {"gpu": [4, 5, 5]}, ["each"]),
        ([2], {"mem_b": [1]}, ["unknown"]),
        ([2], {"mem_b": [2**46]}, ["unknown"]),
        ([2], {"mem_b": [2**46 + 1]}, ["total"]),
        ([2], {"total_cpus": [1]}, ["total"]),
        ([2], {"cpus_per_node": [66]}, ["each"]),
        ([2], {"gres": ["gpu:32"], "mem_per_cpu": [2**20]}, [None, None]),
        ([2], {"ncpus": [4]}, ["total"]),
        ([2], {"ncpus": [1]}, ["each"]),
        ([2, 4], {"cpu": [8, 16]}, ["unknown"]),
        ([2, 4, 8], {"cpu": [8, 16, 32]}, ["total"]),
        ([2, 4, 8], {"mem_b": [1001, 1501, 2101]}, ["total"]),
        ([2, 4, 8], {"mem_b": [1001, 1401, 1901]}, ["unknown"]),
        ([2, 4, 8, 8, 8], {"cpu": [8, 16, 32, 32, 33]}, ["total"]),
        ([2, 4, 8, 8], {"cpu": [8, 16, 32, 33]}, ["unknown"]),
        ([1, 2, 4], {"cpu": [4, 8, 16]}, ["total"]),
        ([1, 2, 4], {"cpu": [15, 8, 16]}, ["total"]),
        ([1, 2, 4], {"cpu": [3, 8, 16]}, ["unknown"]),
        ([1, 2, 4], {"cpu": [16, 8, 16]}, ["unknown"]),
        ([1, 2, 4], {"cpu": [17, 8, 16]}, ["unknown"]),
        ([1, 2, 4], {"gpu": [1, 2, 4]}, ["total"]),
        ([1, 2, 4, 8], {"gpu": [0.5, 2, 4, 8]}, ["unknown"]),
        ([1, 2, 2], {"cpu": [4, 8, 8]}, ["unknown"]),
        ([2, 4], {"cpu": [8, 8]}, ["each"]),
        ([2, 4], {"gpu": [8, 8]}, ["each"]),
        ([1, 2, 4], {"gpu": [8, 8, 0]}, ["unknown"]),
        ([2, 4], {"mem_b": [8, 8]}, ["unknown"]),
        ([2, 4], {"cpu": [8, 8], "mem_b": [8, 9]}, ["each", "each"]),
        ([2, 4], {"cpu": [128, 256], "mem_b": [8, 8], "gpu": [4, 4]}, ["total", "total", "as totals"]),
        ([2, 4], {"cpu": [1, 1], "total_mem": [8, 8], "gpu": [4, 4]}, ["unlike", "total", "as each"]),
        ([2, 4], {"cpu": [128, 256], "gpus_per_node": [4, 4]}, ["total", "each"]),
    ],
    ids=str,
)
def test_requests_are_totals_if_their_size_or_growth_shows_it(nodes, requests, readings):
    rows, taken = matched({"nodes": nodes, **requests})
    if readings == ["unknown"]:
        with pytest.raises(InputError, match="may be the total of a job"):
            find_totals(rows, taken, np.array(nodes), {"cpu": 64_000})
        return
    totals = find_totals(rows, taken, np.array(nodes), {"cpu": 64_000})
    found = {
        name: key
        for key, text in NOTES.items()
        for note in rows.notes
        if text in str(note)
        for name in rows.notes[note]
    }
    assert [found.get(name) for name in requests] == readings
    assert {taken[name].column for name in totals} == {name for name in found if found[name] in ("total", "as totals")}


def test_totals_need_a_count_of_nodes_or_tasks_and_no_contradiction():
    for count, totals in (("replicas", set()), ("num_tasks", {"gpu"})):
        assert find_totals(*matched({count: [2], "gpu": 32}), np.array([2]), {}) == totals
    with pytest.raises(InputError, match=pattern("row 3", "too large", "row 4")):
        find_totals(*matched({"nodes": 2, "gpu": [1, 2, 32, 1]}), np.array([1, 2, 2, 2]), {})


@pytest.mark.parametrize(
    ("totals", "warned"), [(["cpu"], True), (["gpu"], False), (["cpu", "gpu"], False), (["none"], False), ([], False)]
)
def test_a_total_that_the_option_omits_is_reported(totals, warned):
    assert noted(imported({"nodes": 2, "cpu": 1, "gpu": 32}, totals=totals), "add --total gpu") == warned


@pytest.mark.parametrize(
    ("name", "values", "unit"),
    [
        ("my_cpu", [1, -1, 0], ""),
        ("my_cpu", [1, -1.5], None),
        ("my_cpu", [0], None),
        ("my_cpu", ["many"], None),
        ("my_cpu", [0.05, 0.013], ""),
        ("my_cpu", [0.05, 0.013, 0.013], None),
        ("my_cpu", [0.025], None),
        ("my_cpu_req", [0.013], ""),
        ("my_cpu", [4096], ""),
        ("my_cpu", [4097], None),
        ("my_cpu", [25], ""),
        ("my_cpu", [50], "%"),
        ("my_cpu", [450, 450, 500], "%"),
        ("my_cpu", [498, 500] + [450] * 9 + [550] * 9, "%"),
        ("my_cpu", [500], None),
        ("my_cpu_millis", [500], ""),
        ("my_cpu", [100] * 8 + [10] * 3, "%"),
        ("my_cpu", [100] * 7 + [10] * 3, ""),
        ("my_cpu", [100] * 10 + [5], "%"),
        ("my_cpu", [100] * 9 + [5], ""),
        ("my_gpu", [25], "%"),
        ("my_gpu", [25] * 8 + [5] * 2, "%"),
        ("my_gpu", [512], ""),
        ("my_gpu", [513], None),
        ("my_gpu", ["many"], None),
        ("my_tres", ["cpu=1,gres/gpu=2"], ""),
        ("my_cores", ["cpu=1"], None),
        ("my_mem", [1e9 + 0.013], ""),
        ("my_duration", [1e8 - 0.5], ""),
        ("my_duration", [1e8], None),
        ("my_cpu_usage", [1], None),
    ],
    ids=str,
)
def test_a_column_is_suggested_only_if_its_values_suit_the_meaning(name, values, unit):
    rows, _ = matched({name: values})
    found = list(suggestions("jobs", rows, ["cpu", "gpu", "memory", "run", "disk"], [name], {}))
    assert [one.text.rpartition("=")[2] for one in found] == ([] if unit is None else [unit or name])


@pytest.mark.parametrize(("subject", "option"), [("jobs", "cpu"), ("nodes", "nodes.cpu")])
def test_requests_are_suggested_before_allocations(subject, option):
    rows, _ = matched({"a_cpu": [1], "b_cpu": 1, "cpu_alloc": 1, "cpu asked": 1})
    (text,) = map(str, suggestions(subject, rows, ["cpu"], rows.columns, {}))
    assert text.endswith(f'--column "{option}=cpu asked" (also possible: cpu_alloc, a_cpu, b_cpu)')


@pytest.mark.parametrize(
    ("columns", "options", "facts"),
    [
        ({"cpu": [100, 0, 0]}, {}, ["100 cores", "millicores"]),
        ({"gpu": [50, 0, 0]}, {}, ["50 GPUs", "milli"]),
        ({"gpu": [1, 1, 50]}, {}, None),
        ({"cpu": [0]}, {}, None),
        ({"cpu": [100]}, {"units": {"cpu": "cores"}}, None),
        ({"cpu_m": [100_000]}, {}, None),
        ({"run": [0.99, 0, 0]}, {}, ["0.99 s", "h or min", "--unit submit"]),
        ({"run": [1]}, {}, None),
        ({"run": [1e-6]}, {}, ["1e-06 s"]),
        ({"run": [30 * 86400]}, {}, None),
        ({"run": [30 * 86400 + 0.5], "submit": T}, {}, ["2.59e+06 s", "ms or us"]),
        ({"run": [0.5]}, {"units": {"run": "s"}}, None),
        ({"run_s": [0.5]}, {}, None),
        ({"run_ms": [0.5]}, {}, None),
        ({"run": [0.5], "submit": T, "end": T + 0.5}, {}, None),
        ({"run": [0.5], "submit": 5, "end": 5.5}, {}, ["0.5 s"]),
    ],
    ids=str,
)
def test_an_unusual_median_casts_doubt_on_the_unit(columns, options, facts):
    assert noted(imported(columns, **options), "median", *facts or ()) == bool(facts)


@pytest.mark.parametrize(("name", "doubted"), [("cpu_avg", True), ("max_cpu_req", False), ("req_cpu_time", True)])
def test_a_chosen_column_that_is_named_like_usage_is_doubted(name, doubted):
    assert noted(imported({name: [1]}, columns={"cpu": name}), name, "named like usage") == doubted


@pytest.mark.parametrize(("name", "meaning"), [("my_nproc", "cpu"), ("num_hwthreads", "cpu"), ("num_acc", "gpu")])
def test_short_names_of_requests_are_offered(name, meaning):
    assert noted(imported({name: [2, 4]}), f"--column {meaning}={name}")


@pytest.mark.parametrize("name", ["threads_per_core", "process", "acc", "num_accounts"])
def test_similar_names_are_not_offered(name):
    assert not noted(imported({name: [2, 4]}), f"={name}")


def test_an_end_that_most_jobs_have_is_offered_first():
    ends = {"Completed": [T + 9, None, None], "Done": [None, T + 9, T + 9]}
    trace = imported({"submit": T, "run_s": None, "Running": T + 1, **ends})
    assert noted(trace, "--column start=Running") and noted(trace, "--column end=Done", "Completed")


def test_hosts_are_counted_like_nodes():
    trace = imported({"numHosts": [1, 2, 4], "cpu": [8, 16, 32]}, columns={"pods": "numHosts"})
    assert column(trace.pods, "cpu_milli") == [8000] * 7


def test_a_workflows_realtime_is_preferred_to_its_duration_since_the_submission():
    trace = imported({"run_s": None, "duration": ["1m 23s"], "realtime": ["3s"]})
    assert column(trace.pods, "run_us") == [3_000_000]


@pytest.mark.parametrize(("factor", "more", "warns"), [(1, 0, True), (16, 0, True), (1, 7, False), (0, 3600, False)])
def test_a_time_limit_that_is_the_time_used_is_a_warning(factor, more, warns):
    runs = list(range(100, 120))
    trace = imported({"run_s": runs, "cpu": 1, "walltime": [run * factor + more for run in runs]})
    assert noted(trace, "walltime", "--column time_limit=") == warns


def test_the_advice_for_a_table_derived_from_slurm_gives_its_totals():
    tres = ["cpu=4,gres/gpu=1,node=1", "cpu=8,gres/gpu:a100=4,gres/gpu=4,node=2", "cpu=4,node=1"]
    jobs = {"req_cpus": [4, 8, 4], "req_tres": tres, "alloc_nodes": [1, 2, 1], "gpus_ahead": [7, 9, 3]}
    offered = dict(re.findall(r"--column (\w+)=(\w+)", " ".join(imported(jobs).notes)))
    assert offered == {"gpu": "req_tres", "pods": "alloc_nodes"}
    assert not noted(imported(jobs), "--column", "gpus_ahead")
    pods = imported(jobs, columns=offered).pods
    assert (column(pods, "gpu_count"), column(pods, "cpu_milli")) == ([1, 2, 2, 0], [4000] * 4)


@pytest.mark.parametrize("cell", ["cpu=4,gpu=2", "cpu=4,gpu:2"])
def test_gpus_in_a_list_of_another_form_are_refused_rather_than_lost(cell):
    with pytest.raises(InputError, match=pattern("row 1", "gres/gpu=N")):
        imported({"res": [cell]}, columns={"gpu": "res"})


@pytest.mark.parametrize(("timezone", "is_advised"), [(None, True), ("UTC", False)])
def test_an_end_in_a_repeated_hour_asks_for_a_time_zone_only_once(timezone, is_advised):
    jobs = pd.DataFrame({"submit": ["2026-10-25 02:50"], "end": ["2026-10-25 02:10"], "cpu": 1})
    with pytest.raises(InputError, match="is before the start") as raised:
        ksched.traces.from_jobs(jobs, timezone=timezone)
    assert ("--timezone" in str(raised.value)) == is_advised

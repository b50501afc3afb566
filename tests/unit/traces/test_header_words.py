"""Headers are matched by their words, and nothing that changes a result is dropped or assumed silently."""

import random
import re
import shlex

import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.unit.traces.job_tables import meaning_hash, own_headers

JOBS = {"submit_s": [0, 100, 200], "run_s": [30, 40, 50], "cores": [1, 2, 4]}
STYLES = ["_".join, " ".join, lambda words: "".join(map(str.title, words)), lambda words: "_".join(words).upper()]
PHRASES = {
    "submit": ["task arrival time", "job submitted", "release time"],
    "run": ["task execution time", "burst time", "job duration", "running time"],
    "deadline": ["job deadline", "latest finish", "deadline time"],
    "cpu": ["cpu required", "requested cores", "task cpu demand", "num procs"],
    "memory": ["memory req", "ram demand", "job mem size"],
    "gpu": ["gpus needed", "gpu demand", "requested gpu count"],
    "priority": ["priority level", "job priority"],
}
TIME_UNITS = {"ms": 0.001, "sec": 1, "minutes": 60}
UNITS = {"submit": TIME_UNITS, "run": TIME_UNITS, "deadline": TIME_UNITS, "memory": {"gb": 1, "mb": 1 / 1024}}


def imported(cells, nodes=None, **options):
    return from_jobs(pd.DataFrame(cells), nodes and pd.DataFrame(nodes), **options)


def values_of(trace):
    pods = trace.pods.to_pandas()
    jobs = trace.workloads.to_pandas()
    columns = {"submit": pods.t_submit / 1e6, "run": pods.run_us / 1e6, "deadline": jobs.deadline / 1e6}
    columns |= {"cpu": pods.cpu_milli / 1e3, "memory": pods.memory_b / 2**30, "gpu": pods.gpu_count}
    return {name: column.tolist() for name, column in (columns | {"priority": jobs.priority}).items()}


def warnings_of(trace):
    return [note for note in trace.notes if note.startswith("warning")]


def hinted_options(text):
    options = {"columns": {}, "units": {}}
    for flag, value in re.findall(r'--(column|unit) ("[^"]+"|\w+=\w*)', text):
        name, _, setting = shlex.split(value)[0].partition("=")
        options[f"{flag}s"][name] = setting
    return options


@pytest.mark.parametrize("seed", range(12))
def test_words_in_any_order_case_and_file_layout_give_the_true_values(seed, tmp_path):
    draw = random.Random(seed)
    truth = {"submit": [0, 120, 600], "run": [60, 300, 180], "deadline": [900, 1200, 1800]}
    truth |= {"cpu": [1, 2, 4], "memory": [2, 8, 4], "gpu": [0, 1, 2], "priority": [1, 3, 2]}
    style = STYLES[seed % len(STYLES)]
    table = {}
    for meaning in draw.sample(list(truth), len(truth)):
        unit, factor = draw.choice(list(UNITS.get(meaning, {"": 1}).items()))
        words = f"{draw.choice(PHRASES[meaning])} {unit}".split()
        draw.shuffle(words)
        table[style(words)] = [round(value / factor) for value in truth[meaning]]
    text = draw.choice(["", "Jobs of May\n"]) + pd.DataFrame(table).to_csv(index=False, sep=draw.choice(",;\t"))
    (tmp_path / "jobs.csv").write_bytes(text.encode(draw.choice(["utf-8-sig", "utf-16"])))
    trace = from_jobs(tmp_path / "jobs.csv")
    assert values_of(trace) == truth and not warnings_of(trace), list(table)


@pytest.mark.parametrize(
    "header",
    [
        "req_gpu_cores",
        "gpu_memory_required",
        "cpu_time",
        "wait_time",
        "deadline_missed",
        "process",
        "service",
        "pod_number",
    ],
)
def test_a_header_with_another_subject_is_not_read(header):
    assert set(imported({"submit": [0, 1], header: [4, 8]}).manifest.columns) == {"submit"}


@pytest.mark.parametrize("header", ["n_inst", "InstCnt", "number_of_workers"])
def test_counts_of_pods_are_read(header):
    assert imported(JOBS | {header: [1, 4, 2]}).pods.num_rows == 7


def test_nodes_are_matched_by_the_same_words():
    nodes = imported(JOBS, {"Server_ID": ["a"], "total_cpu": [8], "ram_capacity_gb": [32], "cpu_util": [40]}).nodes
    assert nodes.select(["name", "cpu_milli", "memory_b"]).to_pylist() == [
        {"name": "a", "cpu_milli": 8000, "memory_b": 32 << 30}
    ]


@pytest.mark.parametrize(
    ("header", "cells", "meaning", "expected"),
    [
        ("Business urgency", ["low", "high", "medium"], "priority", [-2, 2, 0]),
        ("customer_deadline", [500, 600, 700], "deadline", [500, 600, 700]),
        ("customer_deadline_min", [1, 1, 2], "deadline", [60, 160, 320]),
        ("CPU required", [2, 2, 3], "cpu", [2, 2, 3]),
        ("Burst time (ms)", [1000, 2000, 3000], "run", [1, 2, 3]),
    ],
)
def test_following_an_offer_gives_the_columns_values(header, cells, meaning, expected):
    jobs = JOBS | {header: cells}
    (offer,) = warnings_of(imported(jobs))
    assert values_of(imported(jobs, **hinted_options(offer)))[meaning] == expected


def test_an_unreadable_priority_is_an_own_column():
    assert own_headers(imported(JOBS | {"priority_class": ["gold", "silver", "gold"]})) == ["priority_class"]


def test_fractional_priorities_keep_their_order():
    assert values_of(imported(JOBS | {"priority": [1.5, -0.2, 1.0]}))["priority"] == [2, -1, 1]


def test_deadlines_before_the_arrivals_are_relative_unless_the_user_says_otherwise():
    jobs = JOBS | {"deadline": [60, 70, 80]}
    assert values_of(imported(jobs))["deadline"] == [60, 170, 280]
    assert values_of(imported(jobs, columns={"deadline": "deadline"}))["deadline"] == [60, 70, 80]


def test_a_coarse_clock_gives_way_to_the_run_time_or_is_warned_of():
    jobs = {"start": [60, 120], "end": [60, 120], "cores": 1}
    assert "run times are zero" in warnings_of(imported(jobs))[0]
    assert values_of(imported(jobs | {"Task_Execution_Time (ms)": [2500, 4000]}))["run"] == [2.5, 4]


def test_only_assumed_units_are_called_assumed():
    def assumed(jobs):
        (reading,) = imported(jobs).manifest.readings
        return {column.option: column.label for column in reading.columns if column.option}

    assert assumed(JOBS) == {}
    assert assumed({"submit_s": [0], "duration": 5, "cpu": 1}) == {"run": "run time, s?", "cpu": "CPU, cores?"}


def test_bare_times_beside_a_run_time_in_hours_get_a_hint_that_converts_them():
    jobs = {"arrival": [0, 1], "duration_hours": [2, 2], "deadline": [5, 6], "cores": 1}
    with pytest.raises(InputError) as refusal:
        imported(jobs)
    values = values_of(imported(jobs, **hinted_options(refusal.value.hint.partition(", or")[0])))
    assert (values["submit"], values["deadline"]) == ([0, 3600], [18_000, 21_600])


@pytest.mark.parametrize(("more", "reading"), [({"run_s": 9}, "one batch"), ({}, "packing problem")])
def test_a_table_without_arrivals_says_how_it_is_read(more, reading):
    trace = imported({"pod_id": ["a", "b"], "cpu_req": [1, 2], "max_latency_ms": [50, 20], **more})
    assert values_of(trace)["submit"] == [0, 0]
    assert reading in str(trace.notes) and not warnings_of(trace)


def test_possible_arrivals_are_never_ignored_silently():
    jobs = {"run_s": 9, "cores": [1, 2, 1, 2]}
    assert values_of(imported(jobs | {"inter_arrival_time": [0, 5, 1, 2]}))["submit"] == [0, 5, 6, 8]
    assert "--column submit=when" in warnings_of(imported(jobs | {"when": [0, 5, 6, 8]}))[0]
    assert "--column submit=entry_time" in warnings_of(imported(jobs | {"entry_time": [7, 0, 9, 2]}))[0]
    with pytest.raises(InputError, match="--column submit=first_arrival"):
        imported(jobs | {"first_arrival": [0, 5, 6, 8]})


def test_dependencies_may_name_tasks():
    trace = imported(JOBS | {"task_id": ["a", "b", "c"], "depends_on": [None, "a", "a;b"]})
    assert trace.workloads["deps"].to_pylist() == [None, [0], [0, 1]]


@pytest.mark.parametrize("header", ["due_in", "time_to_deadline", "Relative Deadline"])
def test_a_header_can_make_a_deadline_relative(header):
    assert values_of(imported(JOBS | {header: 500}))["deadline"] == [500, 600, 700]


def test_an_unrelated_number_is_not_offered_as_the_end():
    assert "end=prompt_size" not in str(imported({"submit": range(6), "prompt_size": [900, 40, 300] * 2}).notes)


def test_an_admission_time_is_offered_as_the_arrival():
    jobs = {"run_s": 9, "cores": 1, "admission_time": [7, 0, 9, 2]}
    assert "--column submit=admission_time" in warnings_of(imported(jobs))[0]


@pytest.mark.parametrize(
    ("header", "cells"),
    [
        ("memory_req", [512, 900, 700]),
        ("gpu_demand", [1, 2.5, 0]),
        ("ram_demand_gb", ["1", "lots", "2"]),
        ("job_deadline", ["03/02/2026 10:00"] * 3),
    ],
)
def test_an_unreadable_column_without_an_alias_is_refused_until_it_is_left_out(header, cells):
    jobs = JOBS | {"disk_needed_gb": 5}
    with pytest.raises(InputError, match=header) as refusal:
        imported(jobs | {header: cells})
    meaning = re.search(r"--column (\w+)=$", refusal.value.hint)[1]
    assert meaning_hash(imported(jobs | {header: cells}, columns={meaning: ""})) == meaning_hash(imported(jobs))


def test_a_column_that_cannot_be_priorities_is_an_own_one():
    trace = imported(JOBS | {"job_priority": [1, 2, 4_000_000_000]})
    assert meaning_hash(trace) == meaning_hash(imported(JOBS))
    assert own_headers(trace) == ["job_priority"]


def test_the_hint_for_an_ambiguous_unit_reads_the_column():
    nodes = {"cores": [96], "mem_cap": [1]}
    with pytest.raises(InputError, match=r"--unit nodes\.memory=GiB"):
        imported(JOBS, nodes)
    assert imported(JOBS, nodes, node_units={"memory": "TiB"}).nodes["memory_b"].to_pylist() == [1 << 40]
    with pytest.raises(InputError, match="ambiguous"):
        imported(JOBS, nodes, node_columns={"memory": "mem_cap"})

"""Tables of jobs as people have them become traces; what cannot be is refused with file, line and column."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pytest

from ksched.errors import InputError
from ksched.traces import Trace, from_jobs
from ksched.traces.schema import EndState, Quality
from tests.unit.messages import Mentions, count_of
from tests.unit.traces.job_tables import imported, noted

S, GIB = 1_000_000, 2**30
PLAIN = "job,submitted,seconds,cores,gib,gpus\na,0,60,2,4,1\nb,30,90,0.5,0.1,0\n"


def read(tmp_path: Path, text: str | bytes, **options: Any) -> Trace:
    path = tmp_path / "list.csv"
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return from_jobs(path, **options)


def pods(trace: Trace, *columns: str) -> list[tuple[Any, ...]]:
    return list(zip(*(trace.pods.column(name).to_pylist() for name in columns), strict=True))


SAME = ("t_submit", "run_us", "cpu_milli", "memory_b", "gpu_count")
ALIKE = {
    "as it is": PLAIN,
    "other names": PLAIN.replace("submitted,seconds,cores,gib,gpus", "Submit Time,runtime,num_cpus,mem_gb,gpu_num"),
    "a spreadsheet's": "Jobs of May;;;;;\n;;;;;\n" + PLAIN.replace(",", ";").replace("0.", "0,"),
    "UTF-16 with a mark": PLAIN.encode("utf-16"),
    "numbers for names": PLAIN.replace("\na,", "\n17,").replace("\nb,", "\n18,"),
    "units in the cells": PLAIN.replace("60,2,4,", "0:01:00,2000m,4Gi,").replace("0.5,0.1", "500m,0.1Gi"),
    "units in the names": "job,submit_ms,run_min,cpu_milli,mem_mib,gpus\na,0,1,2000,4096,1\nb,30000,1.5,500,102.4,0\n",
    "dates": PLAIN.replace("a,0", "a,2025-03-01 10:00:00").replace("b,30", "b,2025-03-01 10:00:30"),
    "dates with the day first": PLAIN.replace("a,0", "a,13/03/2025 10:00:00").replace("b,30", "b,13/03/2025 10:00:30"),
    "unix time": PLAIN.replace("a,0", "a,1700000000").replace("b,30", "b,1700000030"),
    "unix time in milliseconds": PLAIN.replace("a,0", "a,1700000000000").replace("b,30", "b,1700000030000"),
    "one day late": PLAIN.replace("a,0", "a,86400").replace("b,30", "b,86430"),
    "start and end": "job,start,end,cores,gib,gpus\na,100,160,2,4,1\nb,130,220,0.5,0.1,0\n",
    "out of order": "job,submitted,seconds,cores,gib,gpus\nb,30,90,0.5,0.1,0\na,0,60,2,4,1\n",
}  # fmt: skip


@pytest.mark.parametrize("how", ALIKE)
def test_one_list_however_it_is_written(how: str, tmp_path: Path) -> None:
    expected = [(0, 60 * S, 2000.0, 4 * GIB, 1), (30 * S, 90 * S, 500.0, round(0.1 * GIB), 0)]
    assert pods(read(tmp_path, ALIKE[how]), *SAME) == expected


FRAME = pd.DataFrame({"job": [17, 18], "submitted": [0.0, 30.0], "seconds": [60, 90], "cores": [2.0, 0.5]})


@pytest.mark.parametrize(
    "table",
    [FRAME, pa.Table.from_pandas(FRAME), FRAME.to_dict("records"), FRAME.to_dict("list"), FRAME.set_index("job"),
     FRAME.assign(submitted=pd.Timestamp("2025-01-01") + pd.to_timedelta([0, 30], "s")),
     FRAME.assign(seconds=pd.to_timedelta([60, 90], "s")), FRAME.astype({"job": "category"})],
    ids=["frame", "Arrow", "records", "columns", "index", "dates", "durations", "categories"],
)  # fmt: skip
def test_tables_in_memory(table: Any, tmp_path: Path) -> None:
    made = from_jobs(table)
    assert pods(made, *SAME[:3]) == [(0, 60 * S, 2000.0), (30 * S, 90 * S, 500.0)]
    assert made.workloads.column("name").to_pylist() == ["17", "18"]
    FRAME.to_parquet(tmp_path / "jobs.parquet")
    assert from_jobs(tmp_path / "jobs.parquet").pods.equals(from_jobs(FRAME).pods)


FAULTS = {
    "no number": ("a,0,60,>24,4,1", ":2: column cores: '>24' is not a number"),
    "negative": ("a,0,-60,2,4,1", ":2: column seconds: -60 is negative"),
    "no submission": ("a,,60,2,4,1", ":2: column submitted: is empty"),
    "no date": ("a,2025-02-30 10:00,60,2,4,1", ":2: column submitted: '2025-02-30 10:00' "),
    "day or month": ("a,01/02/2025,60,2,4,1", "'01/02/2025' may begin with the day or with the month"),
    "one and a half GPUs": ("a,0,60,2,4,1.5", ":2: column gpus: 1.5 is not a valid number of GPUs"),
    "a job twice": ("a,0,60,2,4,1\na,9,60,2,4,1", ":3: column job: a occurs twice, submitted at different times"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_what_cannot_be_is_refused_with_its_line(fault: str, tmp_path: Path) -> None:
    row, message = FAULTS[fault]
    with pytest.raises(InputError) as error:
        read(tmp_path, f"job,submitted,seconds,cores,gib,gpus\n{row}\n")
    assert message in str(error.value)


def test_the_error_for_one_invalid_row_names_the_option_that_drops_it(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="--drop-faulty"):
        read(tmp_path, "job,submit,run,cpu\na,0,-60,2\nb,0,60,2\n")


@pytest.mark.parametrize(("gangs", "expected"), [(False, [2, 1]), (True, [2, 3])])
def test_a_column_gives_the_quorum_of_a_gang(tmp_path: Path, gangs: bool, expected: list[int]) -> None:
    made = read(tmp_path, "job,submit,run,pods,gang_min,cpu\na,0,9,4,2,1\nb,1,9,3,,1\n", gangs=gangs)
    assert made.workloads["gang_min"].to_pylist() == expected
    with pytest.raises(InputError, match=r":2: column gang_min: .*5.* is not between 1 and"):
        read(tmp_path, "job,submit,run,pods,gang_min,cpu\na,0,9,4,5,1\n")


@pytest.mark.parametrize(("quorum", "is_noted"), [("1", True), ("2", False), ("", False)])
def test_the_import_says_that_a_quorum_of_one_makes_no_gang(tmp_path: Path, quorum: str, is_noted: bool) -> None:
    made = read(tmp_path, f"job,submit,run,pods,gang_min,cpu\na,0,9,4,{quorum},1\nb,0,9,1,1,1\n")
    assert ("1 makes no gang" in str(made.manifest)) == is_noted


def test_rows_of_one_job_are_its_pods_and_a_count_stands_for_equal_ones(tmp_path: Path) -> None:
    made = read(tmp_path, "job,task,submit,run,pods,cpu\na,x,0,9,2,1\nb,x,1,9,1,1\na,y,2,9,3,4\n", gangs=True)
    assert pods(made, "workload_id", "index", "cpu_milli") == [
        (0, 0, 1000), (0, 1, 1000), (1, 0, 1000), (0, 2, 4000), (0, 3, 4000), (0, 4, 4000),
    ]  # fmt: skip
    assert made.workloads.select(["n_pods", "gang_min"]).to_pydict() == {"n_pods": [5, 1], "gang_min": [5, 1]}
    with pytest.raises(InputError, match=r":4: column job: a .*twice.*task.*:2"):
        read(tmp_path, "job,task,submit,run\na,x,0,9\nb,x,1,9\na,x,2,9\n")


def test_ends_that_nobody_wrote_down_are_counted_and_marked(tmp_path: Path) -> None:
    made = read(tmp_path, "job,submit,start,end,state\na,5,10,20,COMPLETED\nb,6,11,0,Running\nc,7,12,None,odd\n")
    assert pods(made, "run_us", "censor_right", "end_state") == [
        (10 * S, False, EndState.FINISH), (None, True, EndState.RUNNING), (None, True, None),
    ]  # fmt: skip
    assert made.pods.column("quality").to_pylist() == [0, Quality.NO_END, Quality.NO_END]
    assert made.manifest.changes["end 0 taken for not ended"] == 1
    assert count_of(made.manifest.changes, "run time", "unknown") == 2
    assert made.manifest.unknown_values == {"state odd": 1}


def test_an_hour_that_comes_twice(tmp_path: Path) -> None:
    text = "job,start,end\na,2017-11-05 01:50:00,2017-11-05 01:10:00\n"
    with pytest.raises(InputError, match="is before the start") as error:
        read(tmp_path, text)
    assert "--timezone" in str(error.value.hint)
    assert pods(read(tmp_path, text, timezone="US/Pacific"), "run_us") == [(1200 * S,)]


def test_columns_and_units_can_be_told(tmp_path: Path) -> None:
    text = "who,when,long,plan_cpu,plan_mem\na,0,60,50,1024\n"
    columns = {"job": "who", "submit": "when", "run": "long", "cpu": "plan_cpu", "memory": "plan_mem"}
    made = read(tmp_path, text, columns=columns, units={"cpu": "percent", "memory": "MiB"})
    assert pods(made, *SAME[:4]) == [(0, 60 * S, 500.0, GIB)]
    assert made.manifest.columns["memory"] == "plan_mem in mib"
    with pytest.raises(InputError, match="there is no column 'plan_men'") as error:
        read(tmp_path, text, columns={"memory": "plan_men"})
    assert error.value.hint == "did you mean 'plan_mem'?"
    with pytest.raises(InputError, match="'parsecs'"):
        read(tmp_path, text, units={"memory": "parsecs"})


MACHINES = pd.DataFrame({"machine": ["m1", "m2"], "cores": [8, 16], "gib": [32, 64], "gpus": [0, 2],
                         "gpu_type": [None, "T4"], "vc": ["x", "y"], "joined": [0, 100]})  # fmt: skip


def test_machines_models_queues_and_placement() -> None:
    jobs = {
        "job": ["a"],
        "submit": [40],
        "run": [9],
        "gpu": [0.5],
        "gpu_type": ["t4|V100"],
        "vc": ["y"],
        "machine": ["M2"],
    }
    made = from_jobs(jobs, MACHINES)
    assert made.nodes.select(["cpu_milli", "gpu_model", "t_add"]).to_pylist() == [
        {"cpu_milli": 8000.0, "gpu_model": None, "t_add": None},
        {"cpu_milli": 16000.0, "gpu_model": "T4", "t_add": 60 * S},
    ]
    assert pods(made, "gpu_count", "gpu_milli", "gpu_models", "node_id") == [(1, 500, ["T4", "V100"], 1)]
    constraints = made.table("constraints")
    assert constraints is not None
    assert constraints.column("values").to_pylist() == [["y"]]


def test_without_machines_equal_ones_are_proposed_that_the_jobs_nearly_fill() -> None:
    made = from_jobs({"submit": range(0, 1000, 10), "run": [100] * 100, "cpu": [4] * 100, "memory_gib": [8] * 100})
    (node,) = made.nodes.to_pylist()
    assert (node["cpu_milli"], node["memory_b"], node["count"]) == (16000.0, 32 * GIB, 3)
    assert list(made.manifest.changes) == [Mentions("3 nodes", "16 cores", "32 GiB")]


def test_dependencies_by_name() -> None:
    made = from_jobs({"job": ["a", "b", "c"], "submit": [0, 0, 0], "after": [None, "a", "a;b;gone"]}, drop_faulty=True)
    assert made.workloads.column("deps").to_pylist() == [None, [0], [0, 1]]
    assert count_of(made.manifest.changes, "dependencies", "no such job") == 1


def test_requests_of_all_pods_together_are_shared_out() -> None:
    jobs = {"submit": [0, 0], "run": [9, 9], "nodes": [2, 1], "gpus": [3, 0.5], "cpus": [5, 1]}
    made = from_jobs(jobs, MACHINES, totals=["gpu", "cpu"])
    assert pods(made, "gpu_count", "gpu_milli", "cpu_milli") == [(2, 1000, 2500), (1, 1000, 2500), (1, 500, 1000)]
    assert not made.manifest.changes
    with pytest.raises(InputError, match="'gpus'"):
        from_jobs(jobs, MACHINES, totals=["gpus"])


def test_faulty_rows_can_be_left_out_and_are_counted() -> None:
    jobs = {"job": list("abcd"), "start": [5, 9, 0, 7], "end": [6, 8, 4, 3], "gpus": [1, 1, 1.5, 2]}
    made = from_jobs(jobs, drop_faulty=True)
    assert made.workloads.column("name").to_pylist() == ["a"]
    assert made.manifest.drops == {"end is before the start": 2, "gpus is not a valid number of GPUs": 1}


def test_attempts_end_as_the_last_one_did_and_times_come_in_order_where_clocks_go_back() -> None:
    jobs = {
        "job": ["a", "a"],
        "attempt": [0, 1],
        "submit": ["2017-11-05 01:49:00"] * 2,
        "start": ["2017-11-05 01:50:00", "2017-11-05 01:20:00"],
        "end": ["2017-11-05 01:10:00", "2017-11-05 04:00:00"],
        "state": ["failed", "pass"],
    }
    made = from_jobs(jobs, timezone="America/Los_Angeles")
    assert pods(made, "attempt", "t_submit", "run_us") == [(0, 0, 1200 * S), (1, 1860 * S, 9600 * S)]
    assert made.workloads.column("final_state").to_pylist() == [EndState.FINISH]


@pytest.mark.parametrize(
    ("names", "after", "expected"),
    [
        (["1", "2", "3"], "1 2 9", [0, 1]),
        (["a", "a b", "c"], "a b", [1]),
        (["1", "step 2", "c"], "step 1; step 2", [1]),
    ],
)
def test_spaces_separate_dependencies_unless_they_belong_to_a_name(names, after, expected):
    made = imported({"job": names, "cpu": 1, "after": [None, None, after]}, drop_faulty=True)
    assert made.workloads["deps"].to_pylist() == [None, None, expected]


def test_a_cell_with_the_names_of_columns_does_not_replace_a_quoted_header(tmp_path):
    (tmp_path / "jobs.csv").write_text('"submit","run","cpu","note"\n0,5,2,"a gpu model test"\n1,5,3,"none"\n')
    assert from_jobs(tmp_path / "jobs.csv").pods["cpu_milli"].to_pylist() == [2000, 3000]


def test_a_capacity_is_offered_as_a_request_unless_the_table_names_nodes():
    jobs = {"cpu": 1, "mem_capacity": [2048, 4096]}
    assert noted(imported(jobs), "warning", "memory=mem_capacity")
    assert not noted(imported(jobs | {"host": "a"}), "memory=mem_capacity")

"""Which sheet has a table, which column names its rows, and whether a guessed run time is believed."""

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.unit.traces.job_tables import workbook_of

PODS = [("name", "cpu", "mem_gb"), ("api", 1, 2), ("queue", 2, 4)]
NODES = [("name", "cpu", "mem_gb"), ("oak", 8, 32)]
ZONED = [(*row, zone) for row, zone in zip(NODES, ("zone", "a"), strict=True)]
WIDE_PODS = [(*row, *more) for row, more in zip(PODS, [("gpu", "disk_gb"), (0, 0), (0, 0)], strict=True)]
TWO_JOBS = {"submit": [0, 1], "run": 5, "cpu": 1}


def names(trace):
    return trace.workloads["name"].to_pylist()


@pytest.mark.parametrize(
    "sheets",
    [
        {"pods": PODS, "nodes": NODES},
        {"Node list": NODES, "Tasks": PODS},
        {"Sheet1": NODES, "jobs": PODS},
        {"nodes": NODES, "Sheet2": PODS},
        {"pods": WIDE_PODS, "Sheet2": NODES},
        {"a": ZONED, "b": PODS},
        {"Job summary": [("user", "share"), ("ann", 1)], "data": WIDE_PODS, "hosts": NODES},
    ],
)
def test_each_table_has_its_own_sheet(tmp_path, sheets):
    path = workbook_of(tmp_path / "study.xlsx", sheets)
    trace = from_jobs(path, str(path))
    assert trace.pods["cpu_milli"].to_pylist() == [1000, 2000]
    assert trace.nodes["cpu_milli"].to_pylist() == [8000]


def test_a_name_chooses_the_sheet_of_a_single_table(tmp_path):
    path = workbook_of(tmp_path / "study.xlsx", {"nodes": NODES, "pods": PODS})
    assert names(from_jobs(path)) == ["api", "queue"]
    path = workbook_of(tmp_path / "study.xlsx", {"pods": WIDE_PODS, "nodes": NODES})
    assert from_jobs(TWO_JOBS, path).nodes["cpu_milli"].to_pylist() == [8000]


@pytest.mark.parametrize("sheets", [{"a": PODS, "b": NODES}, {"pods": PODS}, {"pods": PODS, "notes": [("May",)]}])
def test_a_workbook_without_two_clear_sheets_is_refused(tmp_path, sheets):
    path = workbook_of(tmp_path / "study.xlsx", sheets)
    with pytest.raises(InputError, match="two sheets named jobs and nodes"):
        from_jobs(path, path)


@pytest.mark.parametrize("header", ["pod_id", "vm_id", "VM Name", "TaskName", "task_id", "cloudletId"])
def test_unique_cells_name_the_rows(header):
    trace = from_jobs({header: ["a", "b"], **TWO_JOBS})
    assert names(trace) == ["a", "b"]
    assert sum("--column job= " in note for note in trace.manifest.notes) == 1
    assert names(from_jobs({header: ["a", "b"], **TWO_JOBS}, columns={"job": ""})) == [None, None]
    assert names(from_jobs({header: ["a", "b"], "job": ["x", "y"], **TWO_JOBS})) == ["x", "y"]
    for cells in (["a", "a"], ["a", None]):
        assert names(from_jobs({header: cells, **TWO_JOBS})) == [None, None]


def test_a_name_goes_before_an_id_unless_dependencies_need_that():
    table = {"TaskID": ["t1", "t2"], "TaskName": ["a", "b"], **TWO_JOBS}
    assert names(from_jobs(table)) == ["a", "b"]
    trace = from_jobs(table | {"dependencies": [None, "t1"]})
    assert names(trace) == ["t1", "t2"]
    assert [len(deps or ()) for deps in trace.workloads["deps"].to_pylist()] == [0, 1]


@pytest.mark.parametrize(
    ("header", "others"), [("vm_id", {}), ("task_id", {}), ("vm_id", {"namespace": "shop"}), ("pod", {"vm_id": [7, 8]})]
)
def test_a_usage_table_finds_the_rows_by_their_id(header, others):
    usage = {header: ["b", "b"], "time": [1, 3], "cpu_used": [0.5, 0.5]}
    jobs = {header: ["a", "b"], **TWO_JOBS, **others}
    trace = from_jobs(jobs, usage=usage)
    assert names(trace) == names(from_jobs(jobs)) == ["a", "b"]
    assert set(trace.tables()["usage"]["subject_id"].to_pylist()) == {1}


@pytest.mark.parametrize(
    ("header", "cells", "columns", "seconds", "warns"),
    [
        ("cpu_burst", [2, 4, 2], {}, [100, 200, 300], True),
        ("exec_ms", [2, 4, 2], {}, [100, 200, 300], True),
        ("cpu_burst", [100, 4, 2], {}, [100, 4, 2], True),
        ("cpu_burst", [100, 4, 2], {"end": "deleted"}, [100, 200, 300], False),
        ("cpu_burst", [2, 4, 2], {"run": "cpu_burst"}, [2, 4, 2], False),
        ("burst_time", [100, 110, 110], {}, [100, 110, 110], False),
    ],
)
def test_a_guessed_run_time_is_compared_with_the_lifetime(header, cells, columns, seconds, warns):
    table = {"created": [0, 10, 20], "deleted": [100, 210, 320], "cpu": 1, header: cells}
    trace = from_jobs(table, columns=columns)
    assert [us / 1e6 for us in trace.pods["run_us"].to_pylist()] == seconds
    assert any(header in str(note) and "far below" in str(note) for note in trace.notes) == warns

"""The table that says whose each workload is."""

from __future__ import annotations

from ksched.report.data.table_schema import RECORDED
from ksched.runs.recording.recorder import submitter_table
from ksched.traces.replaying.replay import timestamp
from tests.unit.traces.factories import S, trace


def test_workloads_are_named_as_in_the_replay_and_deadlines_count_from_its_begin():
    workloads = [
        {"name": "Train it!", "user": "ann", "queue": "gpu", "deadline": 90 * S},
        {"name": None, "user": None},
        {"tenant": "lab"},
    ]
    made = trace(pods=[{"t_submit": 30 * S}] * 3, workloads=workloads)
    table = submitter_table(made)
    assert table.column_names == RECORDED["submitters"].names
    assert table["workload"].to_pylist() == [arrival.workload for arrival in timestamp(made)]
    assert table["user"].to_pylist() == ["ann", None, None]
    assert table["tenant"].to_pylist() == [None, None, "lab"]
    assert table["t_deadline_us"].to_pylist() == [60 * S, None, None]


def test_a_trace_that_names_no_submitter_has_no_such_table():
    assert submitter_table(trace()) is None

"""Tables of machines: the words for a departure, open ends, and a row for each creation and deletion."""

import os
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.unit.traces.job_tables import meaning_hash

VMS = pd.DataFrame({"vmid": [7, 8, 9, 10], "cpu": [1, 2, 4, 2], "mem_gb": [2, 4, 8, 4], "at": [0, 40, 80, 120]})
LIFETIMES = [500, 0, 30, None]
ENDS = [500, 40, 110, None]


def lifetimes(trace):
    return [None if run is None else run // 10**6 for run in trace.pods["run_us"].to_pylist()]


def warnings_of(trace):
    return [note for note in trace.manifest.notes if note.startswith("warning: ")]


def arriving(header="created_at"):
    return VMS.rename(columns={"at": header})


@pytest.mark.parametrize(
    ("arrival", "end"),
    [
        ("created_at", "deleted_at"),
        ("vmcreated", "vmdeleted"),
        ("VM Created", "VM Deleted"),
        ("arrival", "departure"),
        ("ArrivalTime", "DepartureTime"),
        ("created", "terminated"),
        ("creation_date", "termination_date"),
        ("time_created", "time_destroyed"),
        ("create_time", "delete_time (s)"),
        ("createdOn", "releasedOn"),
    ],
)
def test_a_departure_is_read_in_the_spelling_of_its_arrival(arrival, end):
    trace = from_jobs(arriving(arrival).assign(**{end: ENDS}))
    assert lifetimes(trace) == LIFETIMES and not warnings_of(trace)


@pytest.mark.parametrize(("header", "unit_s"), [("lifetime", 1), ("vm_lifetime", 1), ("Lifespan (h)", 3600)])
def test_a_lifetime_is_read_with_its_unit(header, unit_s):
    trace = from_jobs(arriving().assign(**{header: LIFETIMES}), units={"submit": "s"})
    assert lifetimes(trace) == [500 * unit_s, 0, 30 * unit_s, None]


@pytest.mark.parametrize("header", ["end", "deleted_at", "lifetime"])
@pytest.mark.parametrize("open_end", ["*", "", "NULL", "inf", "never"])
def test_an_open_end_outlives_the_trace(header, open_end, tmp_path):
    values = LIFETIMES if header == "lifetime" else ENDS
    arriving().assign(**{header: [*values[:3], open_end]}).to_csv(tmp_path / "vms.csv", index=False)
    trace = from_jobs(tmp_path / "vms.csv")
    assert lifetimes(trace) == LIFETIMES
    assert trace.pods["censor_right"].to_pylist() == [False, False, False, True]


def test_openstacks_flag_does_not_hide_the_time():
    start = pd.Timestamp("2026-04-06")
    dates = {"created_at": start + pd.to_timedelta(VMS["at"], "s"), "deleted_at": start + pd.to_timedelta(ENDS, "s")}
    assert lifetimes(from_jobs(arriving().assign(deleted=[7, 8, 9, 0], **dates))) == LIFETIMES


def test_a_table_with_run_times_keeps_ignoring_other_ends():
    plain = arriving().assign(run=LIFETIMES)
    assert meaning_hash(from_jobs(plain.assign(deleted_at=ENDS))) == meaning_hash(from_jobs(plain))


@pytest.mark.parametrize(
    ("columns", "option"),
    [({"gone": ENDS}, "end=gone"), ({"ttl": LIFETIMES}, "run=ttl"), ({"end": None}, "end=COLUMN"), ({}, "end=COLUMN")],
)
def test_a_table_in_which_nothing_ends_gets_a_warning(columns, option):
    (warning,) = warnings_of(from_jobs(arriving().drop(columns="vmid").assign(**columns)))
    assert f"--column {option}" in warning


def events(vms, ends, header="type", kinds=(0, 1)):
    deletions = vms.assign(at=ends, **{header: kinds[1]}).dropna()
    table = pd.concat([vms.assign(**{header: kinds[0]}), deletions]).sort_values("at", kind="stable")
    return table.rename(columns={"at": "time"})


@pytest.mark.parametrize(
    ("header", "kinds"),
    [
        ("type", (0, 1)),
        ("is_create", (1, 0)),
        ("event", ("CREATE", "DELETE")),
        ("status", ("started", "terminated")),
        ("what", ("vm.allocate", "vm.deallocate")),
    ],
)
@pytest.mark.parametrize("columns", [{}, {"job": "vmid"}])
def test_events_give_the_trace_of_their_machines(header, kinds, columns):
    machines = from_jobs(arriving().assign(lifetime=LIFETIMES), columns=columns)
    paired = from_jobs(events(VMS, ENDS, header, kinds), columns=columns)
    assert paired.content_hash == machines.content_hash and not warnings_of(paired)


def test_an_identifier_may_be_used_again_and_a_deletion_may_lack_its_creation():
    rows = [(1, 0, "delete"), (1, 5, "create"), (1, 9, "delete"), (1, 9, "create"), (2, 9, "resize"), (1, 20, "delete")]
    rows += [(number, at, kind) for number in range(3, 20) for at, kind in ((30, "create"), (31, "delete"))]
    trace = from_jobs(pd.DataFrame(rows, columns=["vm_id", "time", "event"]).assign(cpu=1))
    assert lifetimes(trace)[:3] == [4, 11, 1]
    assert trace.manifest.drops["deletions without a creation"] == 1


def test_codes_under_a_vague_header_need_the_option():
    table = events(VMS, ENDS, "x")
    with pytest.raises(InputError, match="--column event=x"):
        from_jobs(table)
    assert lifetimes(from_jobs(table, columns={"event": "x"})) == LIFETIMES
    assert from_jobs(table, columns={"event": ""}).pods.num_rows == len(table)


def test_events_without_an_identifier_are_refused():
    with pytest.raises(InputError, match="--column job=COLUMN"):
        from_jobs(events(VMS, ENDS, "event", ("create", "delete")).drop(columns="vmid"))


def test_kinds_of_machines_are_no_events():
    random = np.random.default_rng(0)
    table = pd.DataFrame({"tenant_id": random.integers(0, 30, 200), "type": random.integers(0, 2, 200), "cpu": 1})
    assert from_jobs(table.assign(time=np.arange(200))).pods.num_rows == 200


@pytest.mark.slow
@pytest.mark.data
def test_huaweis_events_give_the_trace_of_the_derived_table():
    path = Path(os.environ.get("KSCHED_DATA", ""), "traces/huawei-east-1/Huawei-East-1-lt.csv.gz")
    if not path.is_file():
        pytest.skip("needs Huawei-East-1 under KSCHED_DATA")
    vms = pd.read_csv(path).rename(columns={"mem": "mem_gb"})
    derived = from_jobs(vms, columns={"submit": "at", "run": "lt"})
    assert from_jobs(events(vms.drop(columns="lt"), vms["at"] + vms["lt"])).content_hash == derived.content_hash


def test_a_machine_may_be_stopped_and_started_in_between():
    rows = [(1, 0, "create"), (1, 3, "stop"), (1, 5, "start"), (1, 9, "delete"), (2, 4, "create"), (2, 6, "delete")]
    assert lifetimes(from_jobs(pd.DataFrame(rows, columns=["vm_id", "time", "event"]).assign(cpu=1))) == [9, 2]


def test_times_in_fractions_of_days_get_a_warning():
    table = pd.DataFrame({"starttime": np.arange(20) / 10, "endtime": np.arange(20) / 10 + 0.25, "cpu": 1})
    (warning,) = warnings_of(from_jobs(table))
    assert "--unit start=days --unit end=days" in warning


def test_a_deletion_without_a_time_is_refused():
    rows = [(1, 0, 0), (1, None, 1), (2, 3, 0), (2, 9, 1)]
    with pytest.raises(InputError, match="is empty in the row of a deletion"):
        from_jobs(pd.DataFrame(rows, columns=["vmid", "time", "type"]).assign(cpu=1))


def test_a_departure_with_an_invalid_cell_is_named():
    (warning,) = warnings_of(from_jobs(arriving().assign(deleted_at=["500", "40", "110", "oops"])))
    assert "--column end=deleted_at" in warning

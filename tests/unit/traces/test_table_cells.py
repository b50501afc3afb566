"""Amounts and times in the cells of a job table, on both sides of each limit."""

import math
from datetime import UTC, date, datetime

import numpy as np
import pyarrow as pa
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.jobs.coded_columns import decoded
from ksched.traces.table_reader.cells import Clock, amounts, duration_readings, extended, per_unit
from ksched.traces.table_reader.table_files import plain
from ksched.traces.table_reader.usual_columns import rival_columns
from ksched.traces.table_reader.vocabulary import UNITS
from tests.unit.messages import pattern
from tests.unit.traces.job_tables import GIB, MIB, REFUSED, S, T, array, matched, noted, outcome

NAN = math.nan


def read(name, cells, **units):
    rows, taken = matched({name: cells}, **units)
    return amounts(rows, *taken.values())[0].tolist()


@pytest.mark.parametrize(
    ("name", "cells", "expected"),
    [
        ("cpu", ["500m", "2", "50%", None, "unlimited"], [500, 2000, 500, NAN, NAN]),
        ("gpu", ["gpu", "gpu:3", "gpu:a100:2,gpu:t4", "mps:9", None], [1, 3, 3, 0, NAN]),
        ("gpu", ["50%", "2"], [0.5, 2]),
        ("memory", ["2Gi", "12345678", "0"], [2 * GIB, 12345678, 0]),
        ("memory", ["2Gi", "3k", "3M", "3G", "3T"], [2 * GIB, 3e3, 3e6, 3e9, 3e12]),
        ("memory", ["3G", "3M"], [3 * GIB, 3 * MIB]),
        ("memory_mb", ["2Gi", "7"], [2 * GIB, 7 * MIB]),
        ("memory_b", [2.0**60], [2.0**60]),
        ("run", [2.0**61], [2.0**61]),
        ("run", ["3-05:07", "3 days, 5:07:11.5", "5:07", "1h30m", "7", "2min"], [277620, 277631.5, 307, 5400, 7, 120]),
        ("run_h", ["5:07", "1:00:11", "2"], [18420, 3611, 7200]),
        ("run_min", ["5:07", "2"], [307, 120]),
        ("run_days", ["5:07", "0:00:01"], [307, 1]),
        ("run", pa.array([1500, None], pa.duration("ms")), [1.5, NAN]),
    ],
)
def test_amounts(name, cells, expected):
    assert read(name, cells) == pytest.approx(expected, rel=1e-12, nan_ok=True)


@pytest.mark.parametrize(
    ("name", "cell"),
    [
        ("cpu", "1:30"),
        ("cpu", "gpu:1"),
        ("cpu", "3s"),
        ("cpu", 2.0**61 / 1000),
        ("gpu", "gpu:a100=1"),
        ("gpu", "1:30"),
        ("gpu", "3s"),
        ("gpu", 2.0**61),
        ("memory", "gpu:1"),
        ("memory", "1234567"),
        ("memory_b", 2.0**60 + 256),
        ("run", "5:07"),
    ],
)
def test_a_cell_of_another_kind_is_refused(name, cell):
    with pytest.raises(InputError, match=f"column {name}"):
        read(name, [cell, "1Gi"] if cell == "1234567" else [cell])


def test_every_spelling_of_a_share_has_its_size():
    assert [read("cpu", [3], cpu=unit)[0] for unit in UNITS["cpu"]] == [3000] * 4 + [3] * 3 + [30] * 2 + [3e-6]
    assert [read("gpu", [300], gpu=unit)[0] for unit in UNITS["gpu"]] == pytest.approx([300, 300, 0.3, 3, 3])


@pytest.mark.parametrize(
    ("columns", "facts", "expected"),
    [
        ({"run": ["5:07", "1:00:00"]}, ["A:B", "minutes:seconds"], True),
        ({"run_h": ["5:07"]}, ["A:B", "hours:minutes"], True),
        ({"run": ["1:00:00"]}, ["A:B"], False),
        ({"run": ["1h", "7"]}, ["without a unit", "s"], True),
        ({"run": ["1h", "0"]}, ["without a unit"], False),
        ({"run_s": ["1h", "7"]}, ["without a unit"], False),
        ({"memory": ["1G"], "cpu": ["500m"]}, ["10^9"], True),
        ({"memory": ["1G"], "cpu": ["5"], "other": ["500m"]}, ["10^9"], False),
        ({"memory": ["1Gi"], "cpu": ["500m"]}, ["10^9"], False),
    ],
)
def test_an_assumed_unit_is_noted(columns, facts, expected):
    rows, taken = matched(columns)
    amounts(rows, taken.get("run") or taken["memory"])
    assert noted(rows, *facts) == expected


@pytest.mark.parametrize(
    ("values", "cores", "of_nodes", "unit"),
    [
        ([0], None, False, "gib"),
        ([999.5, 0, 0], None, False, "gib"),
        ([1000], None, False, "mib"),
        ([4e6 - 0.5], None, False, "mib"),
        ([4e6], None, False, "bytes"),
        ([1 / 64], [1], False, "gib"),
        ([1 / 64 - 1e-10], [1], False, REFUSED),
        ([1 / 64], [1.001], False, REFUSED),
        ([1 / 64], [0.001], False, "gib"),
        ([128 * 3 - 1e-10], [3], False, "gib"),
        ([128 * 3], [3], False, REFUSED),
        ([200], [0.001], False, REFUSED),
        ([200, 200, 4], [0, 0, 1], False, "gib"),
        ([0, 0, 4], [1, 1, 1], False, "gib"),
        ([2**27 * 4], [4], False, "bytes"),
        ([2**27 * 4 - 1], [4], False, REFUSED),
        ([1], [4], True, "gib"),
        ([0.999], [4], True, REFUSED),
    ],
)
def test_the_unit_of_memory_must_give_16_mib_to_128_gib_per_core(values, cores, of_nodes, unit):
    rows, taken = matched({"memory": values}, nodes=of_nodes)
    assert outcome(lambda: amounts(rows, taken["memory"], cores and 1000 * array(*cores))[1].unit) == unit


def test_an_amount_per_cpu_or_gpu_needs_their_number():
    others = {"cpu": array(3000), "gpu": array(2)}
    for name, factor in {"mem": 1, "mem_per_core": 3, "mem_per_cpu": 3}.items():
        rows, taken = matched({name: [1]})
        assert per_unit(rows, taken["memory"], others).tolist() == [factor]
    for of_nodes, option in ((False, "--column cpu"), (True, "--column nodes.cpu")):
        rows, taken = matched({"mem_per_cpu": [1]}, nodes=of_nodes)
        with pytest.raises(InputError, match=pattern("per CPU", option)):
            per_unit(rows, taken["memory"], {})


@pytest.mark.parametrize(
    ("name", "cells", "expected"),
    [
        ("run", [3], {"s": 3, "min": 180, "h": 10800, "days": 259200, "ms": 3e-3, "us": 3e-6, "ns": 3e-9}),
        ("run", ["5:07", None], {"min": 307, "h": 18420}),
        ("run", ["5:07", "1:00:00"], {}),
        ("run_s", [3], {}),
        ("run", pa.array([3], pa.duration("s")), {}),
    ],
)
def test_the_possible_readings_of_a_duration(name, cells, expected):
    rows, taken = matched({name: cells})
    assert {unit: one[0] for unit, one in duration_readings(rows, taken["run"]).items()} == pytest.approx(expected)


def test_only_positive_amounts_of_valid_extended_resources_are_kept():
    rows, _ = matched({"a.io/x": [0.5, 0, -1], "a.io/y": [2, None, 1], "kubernetes.io/z": 1, "a.io/-": 1})
    found = extended(rows, np.array([2, 1, 0]), {"more": array(0, 0, 7)}).to_pylist()
    assert [[tuple(one.values()) for one in row] for row in found] == [
        [("a.io/y", 1)],
        [],
        [("a.io/x", 0.5), ("a.io/y", 2), ("more", 7)],
    ]


def times(cells, clock=None, **units):
    rows, taken = matched({"submit": cells}, **units)
    values, present = (clock or Clock()).read(rows, taken["submit"])
    assert not values[~present].any()
    return [value / S if known else None for value, known in zip(values.tolist(), present, strict=True)]


@pytest.mark.parametrize(
    ("cell", "seconds"),
    [
        ("02.03.2026", -9 * 3600),
        ("02.03.2026 09:00", 0),
        ("02.03.2026 09:00:07", 7),
        ("02.03.2026 09:00:07.5", 7.5),
        ("02.03.2026 9:00 PM", 12 * 3600),
        ("13/03/2026 09:00", 11 * 86400),
        ("03/13/2026 09:00:01 am", 11 * 86400 + 1),
        ("03-14-2026 09:00", 12 * 86400),
        ("12/03/2026 09:00", REFUSED),
        ("13/13/2026 09:00", REFUSED),
        ("Monday,  2 March 2026 09:00:07", 7),
        ("Mar 2, 2026 9:01 pm", 12 * 3600 + 60),
        ("2 Mar 26 09:00", REFUSED),
        ("2 Mar 2026 09:00 2026", REFUSED),
        ("2026-03-02 09:00:00 UTC", 0),
        ("2026-03-02T11:00:00+02:00", 0),
        ("20260302090007", 7),
        (202603020901, 60),
        (20260302, REFUSED),
        (date(2026, 3, 2), -9 * 3600),
        (datetime(2026, 3, 2, 9, tzinfo=UTC), 0),
    ],
    ids=str,
)
def test_dates(cell, seconds):
    assert outcome(times, [cell, None]) == (REFUSED if seconds == REFUSED else [T + seconds, None])


@pytest.mark.parametrize(
    ("stamps", "are_dates"),
    [
        ([199001010000, 209912312359], True),
        ([198912312359, 199001010000], False),
        ([209912312359, 210001010000], False),
        ([202603020900, 202613020900], False),
    ],
)
def test_compact_dates_are_from_1990_to_2099(stamps, are_dates):
    dates = [datetime.strptime(f"{one}Z", "%Y%m%d%H%M%z").timestamp() for one in stamps] if are_dates else None
    assert times(stamps) == pytest.approx(dates or [one / 1000 for one in stamps], rel=1e-15)


def test_earlier_columns_and_options_settle_ambiguous_numbers():
    seconds, excel = Clock(), Clock()
    assert times([5], seconds) == [5] and times([1], excel, submit="excel") == [-25568 * 86400]
    assert times([20260302], seconds) == [20260302] and times([46083.375], seconds) == [46083.375]
    assert times([46083.375, 0], excel) == [T, None]
    assert times([20260302], Clock("%Y%m%d")) == [T - 9 * 3600]
    assert times([202602030900], Clock("%Y%d%m%H%M")) == [T]
    assert times([20260302], Clock(strict=False)) == times([20260302], submit="s") == [20260302]
    with pytest.raises(InputError, match="20260302 may be a date"):
        times([20260302, 20260303])


@pytest.mark.parametrize(
    ("values", "doubted"), [([36526, 54788], True), ([36525, 54788], False), ([36526, 54789], False), ([40000], True)]
)
def test_whole_numbers_that_may_be_serial_dates_are_seconds(values, doubted):
    rows, taken = matched({"submit": values})
    assert (Clock().read(rows, taken["submit"])[0] / S).tolist() == values
    assert noted(rows, "Excel") == doubted


@pytest.mark.parametrize(
    ("value", "unit", "is_unix"),
    [
        (0, "s", False),
        (1e8 - 0.5, "s", False),
        (1e8, "s", True),
        (1e11 - 0.5, "s", True),
        (1e11, "ms", True),
        (-1e11, "ms", True),
        (1e14 - 0.5, "ms", True),
        (1e14, "us", True),
        (1e17 - 16, "us", True),
        (1e17, "ns", True),
    ],
)
def test_the_size_of_a_number_gives_its_unit_and_origin(value, unit, is_unix):
    (rows, taken), clock = matched({"submit": [value, 0]}), Clock()
    assert clock.read(rows, taken["submit"])[0][0] == pytest.approx(value * UNITS["time"][unit] * S)
    assert (clock.unit, clock.dates) == (unit, is_unix) and noted(rows, "Unix" if is_unix else "relative", unit)
    times([5], clock, submit="h")
    assert (clock.unit, clock.dates) == (unit, is_unix)


def test_times_as_durations_and_their_largest_value():
    assert times(pa.array([1500, None], pa.duration("ms"))) == [1.5, None]
    assert times([4.6e12], submit="s") == [4.6e12] and outcome(times, [-4.7e12], submit="s") == REFUSED
    assert times(["5", "Unknown"]) == [5, None]


def test_time_zones():
    """In Berlin, 02:30 on 25 October 2026 occurs twice, and 02:30 on 29 March does not occur."""
    clock, mixed = Clock(timezone="Europe/Berlin"), ["2026-03-02 10:00:00", "2026-03-02 09:00:00Z"]
    assert times(mixed, clock) == [T, T] and outcome(times, mixed) == REFUSED
    assert times(["2026-03-29 02:30"], clock) == times(["2026-03-29 01:00"])
    rows, taken = matched({"submit": ["2026-10-25 02:30"]})
    early, late = clock.read(rows, taken["submit"])[0], clock.read(rows, taken["submit"], second=True)[0]
    assert [*early / S, *late / S] == times(["2026-10-25 00:30", "2026-10-25 01:30"])
    assert list(rows.notes) == ["dates as ISO8601, in Europe/Berlin"]
    rows, taken = matched({"submit": mixed[1:]})
    clock.read(rows, taken["submit"])
    assert list(rows.notes) == ["dates as ISO8601"]
    assert outcome(Clock, timezone="Nowhere/Else") == REFUSED


@pytest.mark.parametrize(
    ("name", "cells", "expected"),
    [
        ("priority", ["lowest", "very low", "lo", "below normal", "med"], [-4, -3, -2, -1, 0]),
        ("priority", ["standard", "above normal", "High Priority", "very high", "highest"], [0, 1, 2, 3, 4]),
        ("priority", ["default", "urgent", None], [0, 4, None]),
        ("priority", ["normal", "critical"], [0, 4]),
        ("priority", ["P0", "p9", "p3"], [10, 1, 7]),
        ("priority", ["1e3", "2"], ["1e3", "2"]),
        ("priority", [True, False], [True, False]),
        ("priority", ["urgent", "low", "critical"], REFUSED),
        ("priority", ["p1", "high"], REFUSED),
        ("priority", ["3", "high"], REFUSED),
        ("state", ["0", "0:0", "1:9", "lost"], ["finished", "finished", "failed", "lost"]),
        ("state", [0, 1], [0, 1]),
        ("state", [0, 0, 0, 1, 2], ["finished"] * 3 + ["failed"] * 2),
        ("exit_code", [1, -1, None], ["failed", "failed", None]),
    ],
)
def test_coded_columns(name, cells, expected):
    assert outcome(lambda: decoded(*matched({name: cells})).columns[name].to_pylist()) == expected


def test_the_notes_on_coded_columns_give_the_order_and_the_failures():
    rows = decoded(*matched({"priority": ["high", "low", "low", "mid"], "exit_code": ["0", "1", "2", "x"]}))
    assert noted(rows, "low < medium < high") and noted(rows, "exit codes", "2 rows")
    with pytest.raises(InputError, match=pattern("row 3", "odd")):
        decoded(*matched({"priority": ["3", "high", "odd"]}))


@pytest.mark.parametrize(
    ("name", "cells", "meanings"),
    [
        ("labels", ["a=b"], ["labels"]),
        ("labels", ["urgent"], []),
        ("index", [0, 0], ["task"]),
        ("index", [0, 1], []),
        ("task", [0, 1], ["task"]),
        ("gres", ["gpu:1"], ["gpu"]),
        ("gres", ["mps:1"], []),
        ("accelerator", ["t4", "1"], ["gpu_model"]),
        ("accelerator", ["1", None], []),
        ("complete", [50], ["end"]),
        ("eligible", ["yes"], []),
    ],
)
def test_the_cells_decide_whether_a_vague_header_is_read(name, cells, meanings):
    assert list(matched({name: cells})[1]) == meanings


def test_units_in_headers():
    rows, taken = matched({"Hours": [1], "Submit (us)": 1, "# GPUs": 1, "MemGB": 1, "cpu [m]": 1, "ram_mb": 1})
    assert {name: str(one) for name, one in taken.items() if name != "memory"} == {
        "run": "Hours in hours",
        "submit": "Submit (us) in µs",
        "gpu": "# GPUs",
        "cpu": "cpu [m] in m",
    }
    assert rival_columns(rows, taken["memory"].meaning, rows.columns) == ["MemGB", "ram_mb"]
    for units, facts in (({"cpu": "coress"}, ["cores"]), ({"job": "s"}, ["none"]), ({"cpus": "m"}, ["cpus", "cpu"])):
        with pytest.raises(InputError, match=pattern(*facts)):
            matched({"cpu": [1]}, **units)
    with pytest.raises(InputError, match=pattern("known", "millicores")):
        matched({"cpu": [1]}, cpu="qqq")


def test_intervals_are_durations_unless_they_count_months():
    kind = pa.month_day_nano_interval()
    assert plain(pa.array([(0, 2, 3_000_999), None], kind)).cast(pa.int64()).to_pylist() == [172_800_003_000, None]
    assert plain(pa.array([(3, 2, 5), (0, 1, 7), None], kind)).to_pylist() == ["3 months 2d5ns", "1d7ns", None]
    for kind in (pa.null(), pa.large_string(), pa.string_view()):
        assert plain(pa.array([None], kind)).type == pa.string()


def test_dates_with_different_offsets():
    assert times(["2026-03-02T11:00:00+02:00", "2026-03-02T10:00:00+01:00"]) == [T, T]


@pytest.mark.parametrize("first", ["13.03.2026", "13 Mar 2026"])
def test_the_first_date_gives_the_format_of_the_others(first):
    with pytest.raises(InputError, match="row 2"):
        times([first, f"{first} 09:00"])


def test_bare_memory_requests_keep_their_unit_if_most_exceed_the_nodes():
    jobs = [{"submit": 0, "run": 5, "cpu": 4, "mem": size} for size in (8, 24, 32)]
    trace = from_jobs(jobs, [{"name": "n", "cpu": 8, "mem_gb": 16}])
    assert trace.pods["memory_b"].to_pylist() == [8 * GIB, 24 * GIB, 32 * GIB]
    assert any("--unit memory=" in note for note in trace.notes)

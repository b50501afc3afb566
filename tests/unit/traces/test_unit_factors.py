"""Units with a factor, for each kind of quantity."""

import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs

MIB = 2**20
JOBS = pd.DataFrame({"job": ["a", "b"], "submit": [0, 3], "run": [2, 4], "cpu": [1, 2], "mem_gb": 1})
NODES = pd.DataFrame({"name": ["m", "n"], "cpu": 8, "mem_gb": 32})


def values(table, name):
    return table[name].to_pylist()


@pytest.mark.parametrize("unit", ["5min", "5 min", "5*MIN", "300s", "1/12h", "3e2s", "0.3e6ms"])
def test_slots_of_five_minutes(unit):
    trace = from_jobs(JOBS, NODES, units={"submit": unit, "run": unit})
    assert values(trace.pods, "t_submit") == [0, 900e6]
    assert values(trace.pods, "run_us") == [600e6, 1200e6]


def test_other_times_take_the_slots_of_the_submissions():
    jobs = JOBS.drop(columns="run").assign(start=[1, 4], end=[3, 8], due=[10, 20], ready=[1, 5])
    usage = pd.DataFrame({"job": ["a", "a"], "time": [1, 2], "cpu_used": "500m"})
    trace = from_jobs(jobs, NODES, usage=usage, units={"submit": "5min", "ready": "time"})
    assert values(trace.pods, "run_us") == [600e6, 1200e6]
    assert values(trace.workloads, "deadline") == [3000e6, 6000e6]
    assert values(trace.table("usage"), "t0")[:2] == [300e6, 600e6]


def test_events_in_slots():
    events = pd.DataFrame({"job": "a", "event": ["submit", "start", "finish"], "time": [0, 1, 3], "cpu": 1})
    assert values(from_jobs(events, NODES, units={"submit": "5min"}).pods, "run_us") == [600e6]


def test_samples_in_slots_with_requests_in_blocks():
    samples = pd.DataFrame({"pod": "a", "time": [0, 1, 2], "cpu_request": 2, "cpu_used": [1, 2, 1]})
    trace = from_jobs(samples, NODES, units={"submit": "5min", "cpu": "250m"})
    assert values(trace.pods, "run_us") == [900e6]
    assert values(trace.pods, "cpu_milli") == [500]
    assert values(trace.table("usage"), "cpu_mean") == [250, 500, 250]


@pytest.mark.parametrize(
    ("meaning", "unit", "cells", "field", "expected"),
    [
        ("cpu", "0.25cores", [1, 2], "cpu_milli", [250, 500]),
        ("cpu", "100m", ["1", "2 cores"], "cpu_milli", [100, 2000]),
        ("memory", "4KiB", [256, 512], "memory_b", [MIB, 2 * MIB]),
        ("gpu", "1/8gpus", [1, 4], "gpu_milli", [125, 500]),
        ("cpu_limit", "2cores", [1, 2], "cpu_limit", [2000, 4000]),
    ],
)
def test_requests(meaning, unit, cells, field, expected):
    trace = from_jobs(JOBS.assign(x=cells), columns={meaning: "x"}, units={meaning: unit})
    assert values(trace.pods, field) == expected


@pytest.mark.parametrize(("unit", "expected"), [("10%request", 300), ("0.1request", 300), ("50m", 150)])
def test_usage(unit, expected):
    usage = pd.DataFrame({"job": ["a"], "time": [0], "cpu_used": [3]})
    trace = from_jobs(JOBS, NODES, usage=usage, usage_units={"cpu_used": unit})
    assert values(trace.table("usage"), "cpu_mean") == [expected]


@pytest.mark.parametrize(
    ("added", "columns", "units", "field", "expected"),
    [
        ({"speed": [1200, 4800]}, {}, {"speed": "1/2400"}, "speed", [0.5, 2]),
        ({"mips": [1000, 2500]}, {"speed": "mips"}, {"speed": "0.001"}, "speed", [1, 2.5]),
        ({"speed": [1200, 4800]}, {"speed": ""}, {"speed": "1/2400"}, "speed", [None, None]),
        ({"count": [30, 70]}, {}, {"count": "0.1"}, "count", [3, 7]),
        ({"pue": [110, 150]}, {}, {"pue": "0.01"}, "pue", [1.1, 1.5]),
        ({"price": [720, 1440]}, {}, {"price": "30day"}, "price", [1, 2]),
        ({"idle_watts": 1, "max_watts": [2, 3]}, {}, {"max_watts": "0.1kW"}, "max_watts", [200, 300]),
        ({}, {}, {"cpu": "2cores"}, "cpu_milli", [16000, 16000]),
    ],
)
def test_nodes(added, columns, units, field, expected):
    trace = from_jobs(JOBS, NODES.assign(**added), node_columns=columns, node_units=units)
    assert values(trace.nodes, field) == pytest.approx(expected)


def test_a_length_in_instructions():
    jobs = JOBS.drop(columns="run").assign(length=[2e9, 4e9])
    trace = from_jobs(jobs, NODES.assign(mips=1000), units={"length": "1e-6"})
    assert values(trace.pods, "run_us") == [2e6, 4e6]


def test_a_header_may_count_slots():
    jobs = JOBS.rename(columns={"submit": "submit (5 min slots)", "run": "run [5min slots]"})
    carbon = pd.DataFrame({"time (15-min slots)": [0, 1, 2], "carbon": [100, 200, 300]})
    trace = from_jobs(jobs, NODES, signals=carbon)
    assert values(trace.pods, "t_submit") == [0, 900e6]
    assert values(trace.pods, "run_us") == [600e6, 1200e6]
    assert values(trace.table("signals"), "times") == [[0, 900e6, 1800e6]]


@pytest.mark.parametrize(
    ("meaning", "header", "choice"),
    [("run", "run (5 min)", "5min or min"), ("memory", "mem_512mib", "512mib or mib"), ("power", "x0.5 kW", "0.5kw")],
)
def test_a_factor_in_a_header_is_not_dropped(meaning, header, choice):
    jobs = JOBS.assign(**{header: [5, 10]})
    with pytest.raises(InputError, match=f"--unit {meaning}={choice}"):
        from_jobs(jobs, columns={meaning: header})
    assert from_jobs(jobs, columns={meaning: header}, units={meaning: choice.split()[0]}).pods.num_rows == 2


def test_the_times_of_signals_are_minutes_only_if_they_show_their_steps():
    carbon = pd.DataFrame({"time (15 min)": [0, 15, 30], "carbon": [100, 200, 300]})
    assert values(from_jobs(JOBS, NODES, signals=carbon).table("signals"), "times") == [[0, 900e6, 1800e6]]
    with pytest.raises(InputError, match=r"'time \(15min slots\)' or 'time \(min\)'"):
        from_jobs(JOBS, NODES, signals=carbon.assign(**{"time (15 min)": [0, 1, 15]}))


def test_a_suggestion_keeps_the_size():
    with pytest.raises(InputError, match="known: "):
        from_jobs(JOBS.assign(power=1), units={"power": "MW"})
    with pytest.raises(InputError, match=r"did you mean 5minutes\?"):
        from_jobs(JOBS, units={"submit": "5minuts"})


@pytest.mark.parametrize(
    "units",
    [
        {"run": "0min"},
        {"run": "-5min"},
        {"run": "1/0h"},
        {"run": "300"},
        {"run": "1e999s"},
        {"submit": "2excel"},
        {"pods": "2cores"},
        {"pods": ""},
        {"job": "2"},
    ],
)
def test_invalid_factors_are_refused(units):
    with pytest.raises(InputError, match="is not a unit"):
        from_jobs(JOBS, units=units)

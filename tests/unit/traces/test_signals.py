"""Tables of signals and the watts of nodes: how they are read, and what edits do to them."""

from __future__ import annotations

import re

import pandas as pd
import pytest

from ksched.common.signals import signal_table, signals_of
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.pools import NodePools
from ksched.traces.replicates import suggest_replicates
from ksched.traces.signals.reading import import_signals
from ksched.traces.table_reader import table_files
from ksched.traces.table_reader.cells import Clock

HOUR = 3_600_000_000
JOB = {"submit": "2024-05-01 12:00", "run": 3600, "cpu": 1, "mem_gb": 1}
NODES = [{"name": name, "cpu": 4, "mem_gb": 8, "site": site} for name, site in (("a", "DE"), ("b", "FR"))]


@pytest.fixture
def imported(tmp_path):
    def read(*texts, name="signals", jobs=(JOB,), nodes=NODES, **options):
        paths = [tmp_path / f"{name}{'.more' * number}.csv" for number in range(len(texts))]
        for path, text in zip(paths, texts, strict=True):
            path.write_text(text.replace("@", "2024-05-01 "), encoding="utf-8")
        return from_jobs(list(jobs), nodes, signals=paths, **options)

    return read


def hourly(trace, name="carbon"):
    """Return the column, and each key's values by the hour on the trace's clock."""
    signal = signals_of(trace.table("signals"))[name]
    series = signal.series.items()
    return signal.column, {key: dict(zip(one.times_us / HOUR, one.values.round(9), strict=True)) for key, one in series}


@pytest.mark.parametrize(
    "texts",
    [
        ["time,site,carbon\n@11:00,DE,400\n@11:00,FR,50\n@12:00,DE,300\n@12:00,FR,60\n@11:00,PL,700\n"],
        ["zone;CO2 (kg/kWh);time\nfr;0,06;@12:00\nde;0,3;@12:00\nde;0,4;@11:00\nfr;0,05;@11:00\nfr;0,05;@11:00\n"],
        ["time,DE,FR,PL\n@11:00,400,50,700\n@11:30,,,\n@12:00,300,60,700\n"],
        ["Exported today\n,carbon_DE,FR (gCO2/kWh)\n@13:00+02:00,400,50\n@14:00+02:00,300,60\n"],
        ["date,start,end,DE,FR\n01.05.2024,11:00,12:00,400,50\n01.05.2024,12:00,13:00,300,60\n"],
        ["time,DE,FR\n1714561200,400,50\n", "time,DE,FR\n1714564800,300,60\n"],
        [
            "Datetime (UTC),Country,Zone Id,Carbon Intensity gCO₂eq/kWh (direct),Low Carbon Percentage\n"
            f"@11:00,{country},{zone},{first},9\n@12:00,{country},{zone},{second},9\n"
            for country, zone, first, second in (("Germany", "DE", 400, 300), ("France", "FR", 50, 60))
        ],
    ],
)
def test_all_forms_give_the_same_series(imported, texts):
    assert hourly(imported(*texts)) == ("site", {"DE": {-1: 400, 0: 300}, "FR": {-1: 50, 0: 60}})


@pytest.mark.parametrize(
    ("header", "name", "value"),
    [
        ("Day-ahead Price [EUR/MWh]", "price", 0.08),
        ("tariff (p/kWh)", "price", 0.8),
        ("price ($/kWh)", "price", 80),
        ("price", "price", 0.08),
        ("moer", "carbon", 80 * 0.45359237),
        ("co2_aoer", "carbon", 80 * 0.45359237),
        ("health_damage ($/MWh)", "health_damage ($/MWh)", 80),
        ("carbonIntensity", "carbon", 80),
        ("tCO2/MWh", "carbon", 80_000),
        ("Carbon-free energy (%)", "Carbon-free energy (%)", 80),
        ("wind_mw", "wind_mw", 80),
    ],
)
def test_headers_give_the_quantity_and_its_unit(imported, header, name, value):
    assert hourly(imported(f"time,{header}\n@12:00,80\n"), name) == ("", {"": {0: pytest.approx(value)}})


@pytest.mark.parametrize(
    ("cells", "places", "column"),
    [
        ({"name": ["a", "b"], "hall": ["1", "east"]}, ["1", "east"], "hall"),
        ({"name": ["1", "2"], "floor": [2, 1]}, ["1", "2"], "node"),
    ],
)
def test_places_that_are_all_numbers_match_only_the_names_of_nodes(imported, cells, places, column):
    first, second = places
    text = f"time,zone,carbon\n@12:00,{first},400\n@12:00,{second},50\n@13:00,{first},300\n@13:00,{second},60\n"
    trace = imported(text, nodes=pd.DataFrame(cells).assign(cpu=4, mem_gb=8))
    assert hourly(trace) == (column, {first: {0: 400, 1: 300}, second: {0: 50, 1: 60}})


@pytest.mark.parametrize(
    ("file", "columns", "cells", "expected"),
    [
        ("CAISO_co2_aoer_2024-05-01", "value", "500", {"carbon": 226.8}),
        ("CAISO_health_damage_2024-05-01", "value", "20", {"value": 20}),
        ("carbon_intensity", "value,datatype,frequency", "500,MOER,300", {"carbon": 226.8, "frequency": 300}),
        ("data", "value,signal_type,units", "500,co2_aoer,lbs_co2_per_mwh", {"carbon": 226.8}),
        ("data", "value,signal_type,units", "500,co2_moer,g_co2_per_kwh", {"carbon": 500}),
        ("co2_moer", "value,signal_type,units", "80,co2_moer,percentile", {"co2_moer": 80}),
        ("carbon", "value,signal_type,units", "20,health_damage,usd_per_mwh", {"health_damage": 20}),
        ("data", "value,signal_type", "500,co2_moer\n@12:00,20,health_damage", {"carbon": 226.8, "health_damage": 20}),
        ("SGIP_CAISO_PGE", "moer", "0.4", {"carbon": 400}),
    ],
)
def test_watttime_has_its_own_signals_and_units(imported, file, columns, cells, expected):
    signals = signals_of(imported(f"point_time,{columns}\n@12:00,{cells}\n", name=file).table("signals"))
    values = {name: signal.series[""].values.item() for name, signal in signals.items()}
    assert values == pytest.approx(expected, abs=0.1)


def test_a_price_may_be_negative_and_the_file_may_name_it(imported):
    trace = imported("time,DE,FR\n@12:00,-20,90\n", name="prices")
    assert hourly(trace, "price") == ("site", {"DE": {0: -0.02}, "FR": {0: 0.09}})


def test_the_repeated_hour_of_an_entso_e_export_is_two_hours(tmp_path):
    rows = [f'"30.10.2022 0{hour}:00 - 30.10.2022 0{hour + 1}:00","{hour}0","EUR"\n' for hour in (1, 2, 2, 3)]
    path = tmp_path / "export.csv"
    path.write_text('"MTU (CET/CEST)","Day-ahead Price [EUR/MWh]","Currency","BZN|PL"\n' + "".join(rows))
    read = import_signals(path, None, Clock(None, None), None)
    (row,) = signal_table(read.signals).to_pylist()
    first = pd.Timestamp("2022-10-29 23:00Z").value // 1000
    assert [*row["times"], row["t_end"]] == [first + hours * HOUR for hours in range(5)]


def test_a_file_in_pieces_keeps_its_values_and_lines(imported, monkeypatch):
    monkeypatch.setattr(table_files, "_LARGE_BYTES", 0)
    monkeypatch.setattr(table_files, "_PIECE_CELLS", 1)
    text = "hour,site,carbon\n" + "".join(f"{hour},{site},{hour}\n" for site in ("DE", "FR") for hour in range(2100))
    assert hourly(imported(text))[1] == {site: {hour: hour for hour in range(2100)} for site in ("DE", "FR")}
    with pytest.raises(InputError, match=r"signals\.csv:4202: .* is negative"):
        imported(text + "2100,FR,-8\n")
    revised = imported(text + "7,FR,8\n")
    assert any(re.search(r" 7 has another value at .*:2109", note) for note in revised.manifest.notes)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("time,DE\n@12:00,1\n", "no values for b (site FR)"),
        ("time,zone,carbon\n@12:00,PL,1\n@12:00,CZ,1\n", "given for PL, CZ, but no column of the nodes"),
        ("time,carbon\n@11:00,1\n@12:00,high\n", "signals.csv:3: column carbon: 'high' is not a number"),
        ("time,carbon\n@11:00,1\n@12:00,-1\n", "signals.csv:3: column carbon: a carbon intensity is negative"),
        ("time,carbon\n@11:00,1\n,2\n", "signals.csv:3: column time: is empty"),
        ("site,carbon\nDE,1\n", "no column holds times"),
        ("@11:00,1\n@12:00,2\n", "has no header"),
    ],
)
def test_errors_name_the_place_and_the_problem(imported, text, message):
    with pytest.raises(InputError, match=re.escape(message)):
        imported(text)


def test_a_long_gap_and_undated_jobs_get_warnings(imported):
    text = "time,carbon\n@01:00,1\n@02:00,2\n@03:00,3\n@04:00,\n@13:00,4\n"
    trace = imported(text, jobs=[JOB | {"submit": 500}])
    assert hourly(trace)[1] == {"": {0: 1, 1: 2, 2: 3, 12: 4}}
    warnings = {record.kind: record.text for record in trace.manifest.records}
    assert "signals.csv:4 is held for 10 h" in warnings["signal-gap"]
    assert "undated-jobs" in warnings


def with_days(days, spare_days=2):
    """Import 100 jobs, each named for its hour of the day, with a signal whose value is the hour."""
    submits = pd.date_range("2024-05-01 05:00", periods=100, freq=f"{days * 24 * 60 // 100}min")
    jobs = [JOB | {"job": f"h{time.hour}-{number}", "submit": time} for number, time in enumerate(submits)]
    times = pd.date_range("2024-05-01", submits[-1] + pd.Timedelta(days=spare_days, hours=1), freq="h")
    return from_jobs(jobs, NODES, signals=pd.DataFrame({"time": times, "carbon": times.hour}))


@pytest.mark.parametrize(
    "edit", [{"from": "30h"}, {"cell": (1, 2)}, {"draw": 1, "blocks": 7}, {"from": "7h", "draw": 2}]
)
def test_edits_keep_the_time_of_day(edit, tmp_path):
    write_trace(edit_trace(with_days(9), TraceEdits.model_validate(edit)), tmp_path / "trace")
    trace = load_trace(str(tmp_path / "trace"))
    series = signals_of(trace.table("signals"))["carbon"].series[""]
    jobs = [job for job in trace.workloads.to_pylist() if job["t_submit"]]  # others were running at the cut
    assert [f"h{series.at(job['t_submit']):g}" for job in jobs] == [job["name"].split("-")[0] for job in jobs]


@pytest.mark.parametrize("edit", [{"load": 2}, {"draw": 1}])
def test_edits_that_would_change_the_time_of_day_are_refused(edit):
    with pytest.raises(InputError, match=r"times? of day"):
        edit_trace(with_days(2), TraceEdits.model_validate(edit))


@pytest.mark.parametrize(("days", "spare_days", "draws"), [(9, 2, True), (2, 2, False), (9, 0, False)])
def test_draws_are_suggested_only_if_they_work(days, spare_days, draws):
    assert ("draws" in (suggest_replicates(with_days(days, spare_days), 8, method="draws") or {})) == draws


@pytest.mark.parametrize(
    "cells",
    [
        {"idle_power_w": 100, "max_power_w": 300},
        {"P_idle (kW)": 0.1, "P_max (kW)": 0.3},
        {"idleWatts": "100 W", "TDP": "0.3kW"},
    ],
)
def test_usual_headers_give_the_watts(cells):
    nodes = from_jobs([JOB], [NODES[0] | cells | {"PUE": 1.2}]).nodes
    assert nodes.select(["idle_watts", "max_watts", "pue"]).to_pylist() == [
        {"idle_watts": 100, "max_watts": 300, "pue": 1.2}
    ]


@pytest.mark.parametrize(
    "cells", [{"idle_w": "low", "max_w": 3}, {"idle_w": 5, "max_w": 3}, {"pue": 0.5}, {"pue": "ok"}]
)
def test_unreadable_watts_are_refused_with_an_option_that_works(cells):
    with pytest.raises(InputError) as refusal:
        from_jobs([JOB], [NODES[0] | cells])
    ignored = dict.fromkeys(re.findall(r"--column nodes\.(\w+)=", refusal.value.hint), "")
    trace = from_jobs([JOB], [NODES[0] | cells], node_columns=ignored)
    assert trace.nodes["max_watts"].null_count == trace.nodes["pue"].null_count == 1


def test_the_maximum_watts_alone_give_no_power_model():
    trace = from_jobs([JOB], [NODES[0] | {"max_w": 3}])
    assert trace.nodes["max_watts"].null_count == 1
    assert any("without idle_watts" in note for note in trace.notes)


def test_nodes_of_different_watts_are_different_pools():
    nodes = [{"cpu": 4, "mem_gb": 8, "idle_w": 10, "max_w": full} for full in (50, 90, 50)]
    assert NodePools(from_jobs([JOB], nodes).tables()).pool.tolist() == [0, 1, 0]

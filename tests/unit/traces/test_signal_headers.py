"""What a table of signals states is understood whole, or refused: units, time zones, interval ends and places."""

from __future__ import annotations

import re

import pandas as pd
import pytest

from ksched.common.signals import BY_NODE
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.signals.reading import import_signals
from ksched.traces.table_reader.cells import Clock

POUND = 453.59237
ENTSO_E = "MTU (CET/CEST),Area,Sequence,Day-ahead Price (EUR/MWh)\n"


@pytest.fixture
def read(tmp_path):
    def read(*texts, names=("first", "second"), timezone=None, **columns):
        paths = [tmp_path / f"{name}.csv" for name in names[: len(texts)]]
        for path, text in zip(paths, texts, strict=True):
            path.write_text(text.replace("@", "2026-02-10 "), encoding="utf-8")
        return import_signals(paths, {BY_NODE: {"oak", "elm"}, **columns}, Clock(None, timezone), None)

    return read


def values(result):
    """Return the first value of each series of the only signal."""
    (signal,) = result.signals.values()
    return {key: pytest.approx(series.values[0]) for key, series in signal.series.items()}


def bounds(result):
    """Return the times of the only series and its end, as days and times in UTC."""
    (signal,) = result.signals.values()
    (series,) = signal.series.values()
    return pd.to_datetime([*series.times_us, series.end_us], unit="us").strftime("%d %H:%M").tolist()


def warnings(result):
    return [note.kind for note in result.notes if note.kind != "inference"]


@pytest.mark.parametrize(
    ("header", "name", "factor"),
    [
        ("CO2 (g/MJ)", "carbon", 3.6),
        ("emission factor [kg/GJ]", "carbon", 3.6),
        ("kg of CO2 per MWh", "carbon", 1),
        ("CO2 (kilograms/MWh)", "carbon", 1),
        ("CO2 (pounds/MWh)", "carbon", POUND / 1000),
        ("CO2 (short tons/MWh)", "carbon", 2 * POUND),
        ("CO2 (metric tons per megawatt-hour)", "carbon", 1000),
        ("CO2 (t/GWh)", "carbon", 1),
        ("kgCO₂e·kWh⁻¹", "carbon", 1000),
        ("lbs_co2_emissions_per_mwh", "carbon", POUND / 1000),
        ("carbon_intensity_gco2eq_kwh", "carbon", 1),
        ("gCO2PerKwh", "carbon", 1),
        ("CO2PerkWh", "carbon", 1),
        ("carbon_g", "carbon", 1),
        ("price (incl. VAT, per kWh)", "price", 1),
        ("intensity (direct, g CO2-eq./kWh)", "carbon", 1),
        ("carbon (g/kWh) 2026", "carbon", 1),
        ("price (Rappen/kWh)", "price", 0.01),
        ("prix (c€/kWh)", "price", 0.01),
        ("price per kWh (cents)", "price", 0.01),
        ("price (EUR cent/kWh)", "price", 0.01),
        ("Price (EUR) per MWh", "price", 0.001),
        ("price (cent EUR/MWh)", "price", 0.00001),
        ("price (pounds/MWh)", "price", 0.001),
        ("CT price C$/MWh", "price", 0.001),
        ("price_eur_mwh", "price", 0.001),
        ("price/MWh", "price", 0.001),
        ("Day-ahead Price [Currency/MWh]", "price", 0.001),
        ("Germany/Luxembourg [€/MWh] Original resolutions", "price", 0.001),
        ("HUF/kWh", "price", 1),
        ("price (EUR/GJ)", "price", 0.0036),
    ],
)
def test_a_unit_is_converted_whole(read, header, name, factor):
    result = read(f'time,"{header}"\n@12:00,80\n')
    assert (list(result.signals), values(result), warnings(result)) == ([name], {"": 80 * factor}, [])


@pytest.mark.parametrize(
    ("header", "factor"), [("CO2 (tons/MWh)", 1000), ("Tarif (Rp./kWh)", 0.01), ("price_cents", 0.01)]
)
def test_an_ambiguous_unit_gets_a_warning(read, header, factor):
    result = read(f"time,{header}\n@12:00,80\n")
    assert (values(result), warnings(result)) == ({"": 80 * factor}, ["unit"])


@pytest.mark.parametrize(("price", "kinds"), [(0.3, []), (3, ["unit"])])
def test_a_currency_alone_gets_a_warning_if_the_price_may_be_a_low_one_per_mwh(read, price, kinds):
    result = read(f"time,Price (EUR)\n@12:00,{price}\n")
    assert (values(result), warnings(result)) == ({"": price}, kinds)


def test_the_dollars_of_two_countries_are_two_currencies(read):
    with pytest.raises(InputError, match="has prices in USD, but others are in AUD"):
        read("time,NSW price (A$/MWh),TX price (US$/MWh)\n@12:00,80,30\n", zone={"NSW", "TX"})


@pytest.mark.parametrize(
    "header",
    [
        "CO2 (stone/MWh)",
        "CO2 (mg/kWh)",
        "CO2 per MWh",
        "carbon (gC/kWh)",
        "carbon intensity (kg)",
        "carbon intensity (lb/MMBtu)",
        "CO2 (1000 lb/MWh)",
        "CO2 (thousand pounds per MWh)",
        "price (kEUR/MWh)",
        "price (EUR/100 kWh)",
        "price (EUR/100kWh)",
        "price (EUR/MWh x 100)",
        "price (EUR/MW-day)",
        "price (USD/hour)",
        "price (EUR/MWh/h)",
        "price (mills per kWh)",
        "price (EUR/MWh or ct/kWh)",
    ],
)
def test_a_unit_that_is_known_only_in_part_is_refused(read, header):
    with pytest.raises(InputError, match=re.escape(f"column {header}: its unit is incomplete or unknown")):
        read(f"time,{header}\n@12:00,80\n")


@pytest.mark.parametrize(("header", "value"), [("LMP [€/MW]", 0.004), ("price_ct_per_kw", 0.04)])
def test_a_price_per_power_is_read_per_energy_with_a_warning(read, header, value):
    result = read(f"time,{header}\n@12:00,4\n")
    assert (values(result), warnings(result)) == ({"": value}, ["unit"])


@pytest.mark.parametrize("place", ["", "DE "])
def test_a_price_of_something_else_is_kept_for_plugins(read, place):
    signals = read(f"time,{place}carbon,{place}vm price (USD/h)\n@12:00,80,7\n", zone={"DE"}).signals
    assert [series.values[0] for signal in signals.values() for series in signal.series.values()] == [80, 7]
    assert "price" not in signals


@pytest.mark.parametrize("other", ["gas price (p/therm)", "congestion price (EUR/MWh)", "reserve price (EUR/MW)"])
def test_the_whole_price_is_preferred_to_a_component_or_an_unknown_unit(read, other):
    signals = read(f"time,{other},price (EUR/MWh)\n@12:00,7,80\n").signals
    assert signals["price"].series[""].values.tolist() == [0.08]


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("export", "time,value,unit\n@12:00,80,lbs_co2_per_mwh\n", 0.08 * POUND),
        ("export", "time,price,unit\n@12:00,4,EUR/MWh\n", 0.004),
        ("prices", "time,value (cents)\n@12:00,4\n", 0.04),
    ],
)
def test_the_unit_may_stand_apart_from_the_quantity(read, name, text, value):
    assert values(read(text, names=[name])) == {"": value}


@pytest.mark.parametrize(
    "texts",
    [
        ["time,DE price (EUR/MWh),PL price (PLN/MWh)\n@12:00,80,400\n"],
        ["time,zone,price (ct/kWh)\n@12:00,DE,8\n", "time,zone,price (zł/MWh)\n@12:00,PL,400\n"],
        ["time,zone,price per MWh,currency\n@12:00,DE,80,EUR\n@12:00,PL,400,PLN\n"],
    ],
)
def test_prices_in_two_currencies_are_refused(read, texts):
    with pytest.raises(InputError, match="has prices in PLN, but others are in"):
        read(*texts, zone={"DE", "PL"})


def test_only_the_currencies_of_the_zones_in_use_must_agree(read):
    text = "time,DE (€/MWh),FR (cents/kWh),PL (PLN/MWh)\n@12:00,80,9,400\n"
    assert values(read(text, zone={"DE", "FR"})) == {"DE": 0.08, "FR": 0.09}


@pytest.mark.parametrize(
    ("header", "utc"),
    [
        ("Time (UTC-5)", "17:00"),
        ("Time (UTC\N{MINUS SIGN}03:30)", "15:30"),
        ("datetime_utc+2", "10:00"),
        ("time [GMT+0530]", "06:30"),
        ("time (+01:00)", "11:00"),
        ("UTC-Timestamp", "12:00"),
        ("Time (EST)", "17:00"),
        ("Time (Eastern Standard Time)", "17:00"),
        ("datetime_beginning_ept", "17:00"),
        ("Local Timestamp Pacific Time", "20:00"),
        ("Time (Europe/Berlin)", "11:00"),
        ("Time (America/New_York)", "17:00"),
        ("Time (Berlin time)", "11:00"),
        ("Zeit (MEZ/MESZ)", "11:00"),
        ("Time (CST)", "04:00"),
        ("Date/Time (local)", "04:00"),
        ("START TIME", "04:00"),
    ],
)
def test_a_header_names_its_time_zone(read, header, utc):
    result = read(f"{header},carbon\n@12:00,80\n@13:00,90\n", timezone="Asia/Shanghai")
    assert (bounds(result)[0], warnings(result)) == (f"10 {utc}", [])


@pytest.mark.parametrize(
    ("zone", "utc", "kinds"),
    [
        ("CEST", "10:00", []),
        ("CET", "10:00", []),
        ("BST", "11:00", []),
        ("GMT/BST", "11:00", []),
        ("EST/EDT", "16:00", []),
        ("EST", "17:00", ["time-zone"]),
        ("ship", "12:00", ["time-zone"]),
        ("Central European Summer Time", "10:00", []),
        ("Eastern European Time", "09:00", []),
        ("Australian Eastern Standard Time", "02:00", []),
        ("British Summer Time", "11:00", []),
        ("Greenwich Mean Time", "12:00", []),
        ("US Central", "17:00", []),
        ("Central Daylight Saving Time", "17:00", []),
        ("Central Standard Time", "18:00", ["time-zone"]),
    ],
)
def test_abbreviations_in_summer(read, zone, utc, kinds):
    result = read(f"time ({zone}),carbon\n2026-07-10 12:00,80\n2026-07-10 13:00,90\n")
    assert (bounds(result)[0], warnings(result)) == (f"10 {utc}", kinds)


@pytest.mark.parametrize(
    "zone", ["Central Africa Time", "Australian Central Standard Time", "Eastern Europe", "GMT Standard Time"]
)
def test_a_name_that_is_known_only_in_part_needs_the_option(read, zone):
    text = f"time ({zone}),carbon\n@12:00,80\n@13:00,90\n"
    with pytest.raises(InputError, match="name of its time zone is unknown"):
        read(text)
    result = read(text, timezone="Asia/Shanghai")
    assert (bounds(result)[0], warnings(result)) == ("10 04:00", ["time-zone"])


def test_the_last_of_a_revised_value_is_used(read):
    result = read("time,carbon\n@12:00,80\n@12:00,85\n@13:00,90\n@14:00,70\n")
    assert (values(result), warnings(result)) == ({"": 85}, ["revised-signal"])


def test_only_the_night_in_which_clocks_go_back_asks_for_a_time_zone(read):
    autumn = "time,carbon\n" + "".join(f"2026-10-25 0{hour}:00,{80 + n}\n" for n, hour in enumerate((1, 2, 2, 3, 4)))
    with pytest.raises(InputError, match="give --timezone"):
        read(autumn)
    assert not warnings(read(autumn, timezone="Europe/Berlin"))
    with pytest.raises(InputError, match="name each row's place") as caught:
        read("time,carbon\n@12:00,80\n@12:00,300\n@13:00,90\n@13:00,310\n")
    assert "--timezone" not in str(caught.value)


@pytest.mark.parametrize("zone", ["IST", "CST", "XYZT", "Europe/Atlantis", "UTC+25", "UTC+5.5", "EST or PST"])
def test_an_unknown_time_zone_is_refused_unless_the_cells_have_offsets(read, zone):
    with pytest.raises(InputError, match="write the zone as in"):
        read(f"time ({zone}),carbon\n@12:00,80\n")
    assert bounds(read(f"time ({zone}),carbon\n@12:00+02:00,80\n@13:00+02:00,90\n"))[0] == "10 10:00"


@pytest.mark.parametrize(
    "text",
    [
        ENTSO_E + "25/10/2026 02:00:00 (CEST) - 25/10/2026 02:00:00 (CET),BZN|NL,Without Sequence,1000\n"
        "25/10/2026 02:00:00 (CET) - 25/10/2026 03:00:00,BZN|NL,Without Sequence,2000\n",
        "time,price\n2026-10-25 02:00 CET,2\n2026-10-25 02:00 CEST,1\n",
        "Time Stamp,Time Zone,price\n2026-10-24 20:00,EDT,1\n2026-10-24 20:00,EST,2\n",
        "Date,Hour Ending (CET),price\n2026-10-25,3,1\n2026-10-25,3,2\n",
    ],
)
def test_the_repeated_hour_of_autumn_is_two_hours(read, text):
    result = read(text)
    assert (bounds(result), values(result)) == (["25 00:00", "25 01:00", "25 02:00"], {"": 1})


@pytest.mark.parametrize(
    "text",
    [
        "UTC Timestamp (Interval Ending),price\n@23:00,1\n2026-02-11 00:00,2\n",
        "Interval End,price\n2026-02-11 00:00,2\n@23:00,1\n",
        "period_end,price\n@23:00,1\n@24:00,2\n",
        "Interval End,Interval Start,price\n@23:00,@22:00,1\n@23:59,@23:00,2\n",
        "local time,time ending (UTC),price\n@14:00,@23:00,1\n@15:00,@24:00,2\n",
        "REGION,SETTLEMENTDATE,RRP\nSA1,2026/02/10 23:00:00,1\nSA1,2026/02/11 00:00:00,2\n",
        "Date,Hour,price\n2026-02-10,23,1\n2026-02-10,24,2\n",
        "Date,HE,price\n10 Feb 2026,23,1\n10 Feb 2026,24,2\n",
        "Date,Hour Beginning,price\n2026-02-10,22,1\n2026-02-10,23,2\n",
        "Delivery Date,Hour Ending,price\n2026-02-10,23:00,1\n2026-02-10,24:00,2\n",
        "Date,Hours,price\n2026-02-10,22:00 - 23:00,1\n2026-02-10,23:00 - 00:00,2\n",
        "Date,End,price\n2026-02-10,23:00,1\n2026-02-10,24:00,2\n",
        "INTERVALENDTIME_GMT,price\n@23:00,1\n@24:00,2\n",
        "Date de fin,price\n@23:00,1\n@24:00,2\n",
        "Date,Time,Timestamp,price\n2026-02-10,21:00,@21:00-01:00,1\n2026-02-10,22:00,@22:00-01:00,2\n",
        "time,utc_offset,price\n@21:00,-01:00,1\n@22:00,-01:00,2\n",
        "time,zone_start,price\n@17:00,EST,1\n@18:00,EST,2\n",
        "time (from - to),price\n@22:00 - @23:00,1\n@23:00 - @24:00,2\n",
    ],
)
def test_all_ways_to_write_an_interval_agree(read, text):
    result = read(text)
    assert (bounds(result), values(result)) == (["10 22:00", "10 23:00", "11 00:00"], {"": 1})


def test_an_interval_that_ends_after_a_gap_keeps_its_length(read):
    text = "end,price\n@01:00,1\n@02:00,2\n@05:00,3\n@06:00,4\n"
    assert bounds(read(text))[:4] == ["10 00:00", "10 01:00", "10 04:00", "10 05:00"]


@pytest.mark.parametrize(("hour", "kinds"), [(0, []), (5, ["interval-end"])])
def test_hours_count_from_zero_unless_the_table_shows_otherwise(read, hour, kinds):
    result = read(f"Date,Hour,price\n2026-02-10,{hour},1\n2026-02-10,{hour + 1},2\n")
    assert (bounds(result)[0], warnings(result)) == (f"10 0{hour}:00", kinds)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("end,price\n@01:00,1\n", "first.csv:2: the only time of a series is the end"),
        ("Date,Hour,price\n2026-10-25,24,1\n2026-10-25,25,1\n", "first.csv:3: column Date: '2026-10-25 25' is not"),
        ("time,price\n@01:00 (CET),1\n@02:00 (XYZT),1\n", "first.csv:3: column time: the time zone XYZT is unknown"),
        ("time,price\n46174.25,1\n", "name the column 'time (excel)' or 'time (s)'"),
        ("Date,Settlement Period,price\n2026-02-10,1,1\n2026-02-10,2,2\n", "Settlement Period is not read as a time"),
        ("time (excel or s),price\n46174.25,1\n", "states several units"),
    ],
)
def test_times_that_cannot_be_understood_are_refused(read, text, message):
    with pytest.raises(InputError, match=re.escape(message)):
        read(text)


@pytest.mark.parametrize(
    "texts",
    [
        [
            f"time,Price [EUR/MWh],Currency,BZN|{zone}\n@12:00,{price},EUR\n"
            for zone, price in (("DE-LU", 8), ("NL", 9))
        ],
        [f"{ENTSO_E}@12:00,BZN|{zone},Without Sequence,{price}\n" for zone, price in (("DE-LU", 8), ("NL", 9))],
        ["time,BZN|DE-LU (EUR/MWh),BZN|NL (EUR/MWh)\n@12:00,8,9\n"],
        ["time,Germany/Luxembourg [€/MWh],Netherlands [€/MWh],Belgium [€/MWh]\n@12:00,8,9,10\n"],
        ["time,market,price\n@12:00,Germany,8\n@12:00,Netherlands,9\n"],
        ["HourUTC;PriceArea;SpotPriceEUR\n@12:00;DE;8\n@12:00;NL;9\n"],
        ["from,regionid,dnoregion,shortname,price\n@12:00,1,East Grid,DE,8\n@12:00,2,West Grid,NL,9\n"],
        ["time,price\n@12:00,8\n", "time,price\n@12:00,9\n"],
    ],
)
def test_each_zone_gets_the_values_that_name_it(read, texts):
    assert values(read(*texts, names=["de_2026", "spot-NL"], zone={"DE", "NL"})) == {"DE": 0.008, "NL": 0.009}


def test_numbered_regions_match_the_column_region(read):
    assert values(read("from,regionid,intensity\n@12:00,1,80\n@12:00,2,90\n", region={"2"})) == {"2": 90}


@pytest.mark.parametrize("zones", [{"PL", "DE"}, {"pl"}, {"SE3", "NO1"}])
def test_the_values_of_one_grid_are_refused_for_another(read, zones):
    text = "time,Country,Zone Id,carbon\n@12:00,Sweden,SE,80\n"
    with pytest.raises(InputError, match=r"carbon is given for SE, but the nodes are in zone .*\n.* add a column grid"):
        read(text, zone=zones)
    assert values(read(text, zone=zones, grid={"SE"})) == {"SE": 80}


@pytest.mark.parametrize("place", ["SE3", "Sweden"])
@pytest.mark.parametrize("zones", [{"PL", "DE"}, {"Poland"}])
def test_a_place_is_known_by_its_cells(read, place, zones):
    with pytest.raises(InputError, match=f"carbon is given for {place}, but the nodes are in zone"):
        read(f"Périmètre,time,carbon\n{place},@12:00,80\n", zone=zones)


def test_each_file_of_a_series_is_checked_for_its_zone(read):
    result = read("time,carbon\n@12:00,80\n", "time,carbon\n@13:00,90\n", names=["DE_jan", "FR_feb"], zone={"DE"})
    assert warnings(result) == ["signal-zone"]


@pytest.mark.parametrize(
    ("name", "text", "columns", "is_doubtful"),
    [
        ("grid", "time,zone,carbon\n@12:00,SE,80\n", {"rack": {"r1", "r2"}}, False),
        ("grid", "time,zone,carbon\n@12:00,SE,80\n", {"zone": {"SE3", "SE4"}}, True),
        ("grid", "time,zone,carbon\n@12:00,SE,80\n", {"zone": {"eu-north-1a", "eu-north-1b"}}, True),
        ("grid", "time,SE carbon\n@12:00,80\n", {"zone": {"PL", "DE"}}, True),
        ("grid", "time,CO2 (g/kWh)\n@12:00,80\n", {"zone": {"PL", "DE"}}, False),
        ("SE_2026", "time,carbon\n@12:00,80\n", {"zone": {"PL", "DE"}}, True),
        ("de_2026", "time,carbon\n@12:00,80\n", {"zone": {"PL", "DE"}}, True),
        ("sweden", "time,carbon\n@12:00,80\n", {"zone": {"Poland", "Germany"}}, True),
        ("sweden", "time,carbon\n@12:00,80\n", {"zone": {"SE"}}, False),
        ("grid", "time,carbon_se3\n@12:00,80\n", {"zone": {"PL", "DE"}}, True),
        ("carbon", "time,CAISO_NORTH\n@12:00,80\n", {"zone": {"PL", "DE"}}, True),
        ("co2_at_noon", "time,carbon\n@12:00,80\n", {"zone": {"PL", "DE"}}, False),
        ("DE_2026", "time,carbon\n@12:00,80\n", {"zone": {"DE"}}, False),
    ],
)
def test_values_that_may_be_another_zones_get_a_warning(read, name, text, columns, is_doubtful):
    result = read(text, names=[name], **columns)
    assert (values(result), warnings(result)) == ({"": 80}, ["signal-zone"] * is_doubtful)


@pytest.mark.parametrize("submit", [0, "2026-02-11 00:00"])
def test_jobs_and_signals_alike_do_without_a_format_that_they_do_not_fit(submit, tmp_path):
    (tmp_path / "jobs.csv").write_text(f"submit,run,cpu\n{submit},60,1\n")
    prices = pd.DataFrame({"time": [f"{day}/02/2026 00:00" for day in range(11, 16)], "price": 0.1})
    trace = from_jobs(tmp_path / "jobs.csv", signals=prices, time_format="%m/%d/%Y %H:%M")
    assert trace.table("signals")["times"][0].as_py() == [day * 86_400_000_000 for day in range(5)]
    assert "time-format" in [record.kind for record in trace.manifest.records]


def test_a_format_that_a_column_needs_but_does_not_fit_is_reported():
    with pytest.raises(InputError, match="is not a time in the format %d/%m/%Y"):
        from_jobs({"submit": ["01/02/2026 10:00"], "run": 60, "cpu": 1}, time_format="%d/%m/%Y")


def test_the_time_format_of_a_signal_leaves_the_iso_dates_of_the_jobs_alone():
    jobs = pd.DataFrame({"submit": ["2026-02-01 00:00"], "run": 60, "cpu": 1})
    prices = pd.DataFrame({"time": ["01/02/2026 00:00", "01/02/2026 01:00"], "price": [0.1, 0.3]})
    trace = from_jobs(jobs, signals=prices, time_format="%d/%m/%Y %H:%M")
    assert trace.manifest.epoch_unix_us == pd.Timestamp("2026-02-01").value // 1000

"""Commands and reports show how the first rows of a user's tables were read."""

import re
from pathlib import Path

import pandas as pd
import pytest
from rich.cells import cell_len
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.common import readings
from ksched.common.readings import reading_lines
from ksched.traces import from_jobs

JOBS = "job,submit,run,cpu,mem_gb\na,0,100,2,1\nb,1,100,2,1\nc,2,10,4,1\n"
NODES = "name,cpu,mem_gb\nn0,4,16\nn1,4,16\n"
TABLE = """\
jobs.csv  job  submit      run           cpu          mem_gb
read as   job  submit, s?  run time, s?  CPU, cores?  memory
          a    at 0 s      100 s         2 cores      1 GiB
          b    at 1 s      100 s         2 cores      1 GiB
nodes.csv  name  cpu          mem_gb
read as    name  CPU, cores?  memory
           n0    4 cores      16 GiB
           n1    4 cores      16 GiB
"""
COMPARE = "compare jobs.csv --nodes nodes.csv --policy MostAllocated --rival none --draws 0 -j 1 --no-figures"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("jobs.csv").write_text(JOBS)
    Path("nodes.csv").write_text(NODES)


def command(line):
    readings._printed.clear()  # as in a new process
    result = CliRunner().invoke(app, line.split())
    assert result.exit_code == 0, result.exception
    return result.output


def read(jobs, nodes=None, **options):
    """Map each header to its meaning and values."""
    tables = from_jobs(jobs, nodes, **options).manifest.readings
    return {column.header: (column.label, *column.values) for table in tables for column in table.columns}


@pytest.mark.slow
def test_the_table_is_printed_until_it_is_unchanged():
    assert command("traces import jobs.csv --nodes nodes.csv -o trace").startswith(TABLE)
    first = command(COMPARE)
    assert first.startswith(TABLE) and "columns:" not in first and "assumed units" not in first
    assert "100 s" in Path("results/jobs/report/index.html").read_text().partition("How jobs.csv was read")[2]
    assert "read as" not in command(COMPARE)
    assert "2 cores" not in command(f"{COMPARE} --unit cpu=millicores").replace("0.002 cores", "")
    Path("jobs.csv").write_text(f"{JOBS}d,3,10,1,1\n")
    assert "0.002 cores" in command(f"{COMPARE} --unit cpu=millicores")


@pytest.mark.slow
def test_the_report_explains_the_mark_only_where_a_unit_is_assumed():
    command(f"{COMPARE} --unit nodes.cpu=cores")
    page = Path("results/jobs/report/index.html").read_text()
    assert "How jobs.csv was read; ? marks" in page and "How nodes.csv was read<" in page


@pytest.mark.slow
def test_the_report_has_each_header_above_its_meaning():
    """Outside a table's head, the style sheet would treat the headers as labels of rows."""
    command(COMPARE)
    page = Path("results/jobs/report/index.html").read_text()
    table = page.partition("How nodes.csv was read")[2].partition("</table>")[0]
    head, _, body = table.partition("</thead>")
    assert re.findall(r"<th>(.*?)</th>", head) == ["column", "name", "cpu", "mem_gb"]
    assert re.findall(r"<th>(.*?)</th>", body) == ["read as", "", ""]


@pytest.mark.slow
def test_the_nodes_of_another_workload_are_shown_once():
    command("traces import jobs.csv -o trace")
    line = COMPARE.replace("jobs.csv", "trace")
    assert "n0    4 cores      16 GiB" in command(line)
    assert "read as" not in command(line)


@pytest.mark.slow
def test_replaced_nodes_are_not_shown_and_no_table_is_shown_twice():
    command("traces import jobs.csv --nodes nodes.csv -o trace")
    Path("other.csv").write_text(NODES.replace("n0", "m0"))
    output = command(COMPARE.replace("jobs.csv --nodes nodes.csv", "trace --nodes other.csv"))
    assert output.count("m0    4 cores") == 1 and "n0    4 cores" not in output
    assert "How nodes.csv was read" not in Path("results/trace/report/index.html").read_text()


def test_a_column_that_names_tasks_and_jobs_is_shown_once():
    (table,) = from_jobs(pd.DataFrame({"task_id": ["a", "b"], "cpu": 1})).manifest.readings
    assert [column.header for column in table.columns] == ["task_id", "cpu"]


def test_a_bare_time_limit_is_marked():
    assert read(pd.read_csv("jobs.csv").assign(time_limit=110))["time_limit"] == ("time limit, s?", "110 s", "110 s")


def test_a_constant_signal_is_shown_as_such():
    columns = read("jobs.csv", pd.read_csv("nodes.csv").assign(carbon=[50, 60], risk=1))
    assert columns["carbon"] == ("signal carbon, g/kWh?", "50 g/kWh", "60 g/kWh")
    assert columns["risk"][0] == "own column"


@pytest.mark.parametrize(
    ("header", "cell", "label", "value"),
    [
        ("co2 rate", 900, "signal carbon, g/kWh?", "900 g/kWh"),
        ("co2 rate (lb/MWh)", 1000, "signal carbon", "453.6 g/kWh"),
        ("moer", 1000, "signal carbon, lb/MWh?", "453.6 g/kWh"),
        ("price", 80, "signal price, per MWh?", "0.08 per kWh"),
        ("price (ct/kWh)", 30, "signal price", "0.3 per kWh"),
        ("speed (%)", 50, "signal speed", "0.5"),
        ("wind", 7, "own column", "7"),
    ],
)
def test_a_signal_is_marked_unless_its_unit_is_stated(header, cell, label, value):
    signals = pd.DataFrame({"hour": [0, 1], header: cell, "source": "a"})
    columns = read("jobs.csv", signals=signals)
    assert columns[header] == (label, value, value)
    assert (columns["hour"][0], columns["source"][0]) == ("time", "not read")


@pytest.mark.parametrize(
    ("cells", "header"),
    [
        ({"think_time": 5}, "think_time"),
        ({"gpu_model": "T4"}, "gpu_model"),
        ({"node_selector": "disk=ssd"}, "node_selector"),
        ({"deadline": 500, "relative_deadline": 50}, "relative_deadline"),
    ],
)
def test_a_meaning_that_cannot_take_effect_is_marked(cells, header):
    columns = read(pd.read_csv("jobs.csv").assign(**cells))
    assert [name for name, (label, *_) in columns.items() if label.endswith("no effect")] == [header]


def test_a_column_with_a_factor_or_a_power_is_no_own_one():
    jobs = pd.read_csv("jobs.csv").assign(power_kw=[1, 2, 3])
    nodes = pd.DataFrame({"name": ["a", "b"], "cpu": [1, 2], "mem_gb": 16})
    columns = read(jobs, nodes, units={"submit": "5min"}, node_units={"cpu": "8cores"})
    assert "own column" not in [label for label, *_ in columns.values()]


def test_the_records_of_an_earlier_release_print_as_they_did():
    column = {"header": "run", "meaning": "run time, s?", "values": ["9 s"], "option": "run"}
    lines = reading_lines([readings.Reading.model_validate({"name": "a.csv", "columns": [column]})])
    assert lines[1] == "read as  run time, s?" and lines[-1].endswith("for run")


def test_wide_characters_keep_the_columns_aligned():
    own = {f"备注备注备注备注{number}": "训练任务" * 5 for number in range(4)}
    lines = reading_lines(from_jobs(pd.read_csv("jobs.csv").assign(**own, last="x")).manifest.readings)
    assert max(map(cell_len, lines)) <= 80
    header, _, row = lines[-5:-2]
    assert cell_len(header.removesuffix("last")) == cell_len(row.removesuffix("x"))


def test_values_are_those_of_the_trace():
    jobs = pd.DataFrame(
        {
            "name": ["x", "y", "z"],
            "arrival": ["03/04/2026 10:00", "04/04/2026 11:30", "25/04/2026 09:00"],
            "duration (min)": [90, 600, 1],
            "replicas": [4, 1, 1],
            "cpu": ["500m", "2", "1"],
            "memory": [2048, 512, 4096],
            "site": ["north", None, "south"],
        }
    )
    columns = read(jobs, totals=["memory"], timezone="Asia/Tokyo")
    assert columns["arrival"] == ("submit", "2026-04-03 10:00:00", "2026-04-04 11:30:00")
    assert columns["duration (min)"] == ("run time", "90 min", "10 h")
    assert columns["cpu"] == ("CPU per pod", "0.5 cores", "2 cores")
    assert columns["memory"] == ("memory per pod, MiB?", "512 MiB", "512 MiB")
    assert columns["site"] == ("own column", "north", "")


@pytest.mark.slow
def test_the_report_shows_a_table_without_an_assumed_unit():
    command(f"{COMPARE} --unit nodes.cpu=cores")
    page = Path("results/jobs/report/index.html").read_text()
    assert "How jobs.csv was read; ? marks" in page
    assert "How nodes.csv was read</summary>" in page


def test_a_stated_unit_is_not_marked():
    columns = read("jobs.csv", units={"submit": "min", "run": "h", "cpu": "cores"})
    assert [columns[name] for name in ("submit", "run")] == [
        ("submit", "at 0 s", "at 60 s"),
        ("run time", "4.17 days", "4.17 days"),
    ]


def test_dropped_rows_and_columns_are_not_shown():
    jobs = pd.DataFrame({"job": list("abc"), "start": [50, 0, 5], "end": [10, 9, 8], "cpu": 1, "secret": "s"})
    columns = read(jobs, drop_faulty=True, drop_columns=["secret"])
    assert columns["job"] == ("job", "b", "c") and columns["end"][1:] == ("at 9 s", "at 8 s")
    assert "secret" not in columns


def test_usage_is_shown_in_cores():
    usage = pd.DataFrame({"job": ["a", "a"], "time": [0, 50], "cpu_usage": [25, 50]})
    columns = read("jobs.csv", usage=usage, usage_units={"cpu_used": "%request"})
    assert columns["cpu_usage"] == ("CPU usage", "0.5 cores", "1 core")


def test_a_wide_table_fits_eighty_columns():
    own = {f"a_rather_long_header_of_column_{number}": "some text\nof two lines " * 9 for number in range(30)}
    lines = reading_lines(from_jobs(pd.read_csv("jobs.csv").assign(**own)).manifest.readings)
    assert max(map(len, lines)) <= 80 and len(lines) <= 30
    assert " ".join(lines).count("column_17 and 12 more") == 1

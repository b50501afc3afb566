"""The syntax of PBS, Grid Engine and HTCondor logs."""

import gzip
import json
import textwrap

import pytest
from typer.testing import CliRunner

from ksched.cli.traces import app
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.table_reader.table_files import rows_of

T = 1772442000
GRID = f"all.q:n1:lab:ann:fit:7:sge:0:{T}:{T + 5}:{T + 65}:0:0:60" + ":0" * 17 + ":NONE:dept:smp:4:0:230.5:9.5:0.1:"


def ended(job, more="", created=T):
    fields = f"user=ann ctime={created} qtime={created} start={created + 5} Resource_List.ncpus=4 end={created + 65}"
    return f"03/02/2026 09:01:05;E;{job};{fields} {more}\n"


def read(tmp_path, text):
    (tmp_path / "log").write_text(text, encoding="utf-8")
    return rows_of(tmp_path / "log", (), called="jobs")


def cells(rows, *names):
    return list(zip(*(rows.text(name).to_pylist() for name in names), strict=True))


def test_pbs_values_keep_their_spaces_and_equals_signs(tmp_path):
    more = """account="a b=c" jobname=my job Resource_List.select=2:ncpus=2 x='{"k": "v;w"}' empty= Exit_status=0"""
    rows = read(tmp_path, "03/02/2026 09:00:00;L;license;floating license hour:0\n" + ended("1.s", more) + ended("2.s"))
    assert cells(rows, "job_id", "account", "jobname", "Resource_List.select", "x", "empty", "Exit_status") == [
        ("1.s", "a b=c", "my job", "2:ncpus=2", '{"k": "v;w"}', None, "0"),
        ("2.s", *[None] * 6),
    ]
    assert rows.lines.tolist() == [2, 3]


def test_pbs_keeps_the_last_run_of_each_job(tmp_path):
    text = ended("1.s", "n=1") + ended("1.s").replace(";E;", ";R;") + ended("1.s", "n=2") + ended("2[1].s")
    rows = read(tmp_path, text + ended("2[].s") + "cut off\n" + ended("1.s", "n=3", created=T + 9999))
    assert cells(rows, "job_id", "n") == [("1.s", "2"), ("2[1].s", None), ("1.s", "3")]
    assert list(rows.left_out.values()) == [1, 1, 1]
    assert any(note.startswith("warning") and note.endswith("log:6") for note in map(str, rows.notes))


def test_pbs_records_that_were_wrapped_between_fields(tmp_path):
    records = [ended("1.s").replace(";E;", ";S;"), ended("1.s", "Exit_status=0"), ended("2.s", created=T + 9)]
    whole = read(tmp_path, "".join(records))
    rows = read(tmp_path, "".join(textwrap.fill(record, 60) + "\n" for record in records))
    assert (rows.columns, rows.left_out, rows.notes) == (whole.columns, whole.left_out, whole.notes)
    assert rows.lines.tolist() == [4, 7]


def test_the_remainder_of_another_pbs_record_is_not_joined(tmp_path):
    rows = read(tmp_path, ended("1.s") + f"end={T + 999} Exit_status=1\n")
    assert cells(rows, "end", "Exit_status") == [(str(T + 65), None)]
    assert any(note.startswith("warning") and note.endswith("log:2") for note in map(str, rows.notes))


@pytest.mark.parametrize("width", [48, 54], ids=["value", "name"])
def test_pbs_records_that_were_broken_inside_a_field(tmp_path, width):
    record = ended("1.s")
    with pytest.raises(InputError, match=r"log:2.*records are incomplete"):
        read(tmp_path, f"{record[:width]}\n{record[width:]}")


@pytest.mark.slow
def test_a_folder_of_daily_logs_names_the_file_of_a_bad_cell(tmp_path, monkeypatch):
    (folder := tmp_path / "accounting").mkdir()
    (folder / "20260302.gz").write_bytes(gzip.compress((ended("1.s") + ended("2.s")).encode()))
    (folder / "20260303").write_text("")
    (folder / "20260304").write_text(ended("3.s"), encoding="utf-16")
    monkeypatch.chdir(tmp_path)
    assert "accounting-trace: 1 node, 3 workloads" in CliRunner().invoke(app, ["import", "accounting"]).output
    (folder / "20260305").write_text(ended("4.s") + ended("5.s").replace("ncpus=4", "ncpus=x"))
    with pytest.raises(InputError, match="20260305:2"):
        from_jobs(folder)


def test_fields_that_first_appear_late_in_a_long_log(tmp_path):
    rows = read(tmp_path, "".join(ended(job) for job in range(2100)) + ended("x", "late=1"))
    assert rows.text("late").to_pylist() == [None] * 2100 + ["1"]


@pytest.mark.parametrize("category", ["-q all.q", "-l h_rt=1:00:00,h_vmem=2.5G -binding linear:1"])
@pytest.mark.parametrize("tail", ["", ":0:0", ":0:0:NONE:NONE:1:2:host:/home:qsub a.sh:60.100000:3"])
def test_grid_engine_accounting(tmp_path, category, tail):
    rows = read(tmp_path, f"# Version: 8.1.9\n{GRID}{category}:0.000000:NONE:2048.000000{tail}\n")
    found = cells(rows, "job_number", "ru_wallclock", "slots", "cpu", "category", "maxvmem")
    assert (found, rows.lines.tolist()) == ([("7", "60", "4", "230.5", category, "2048.000000")], [2])


@pytest.mark.parametrize("place", [4, 20, 36])
def test_a_surplus_field_of_grid_engine_is_refused(tmp_path, place):
    good = f"{GRID}-q all.q:0.000000:NONE:2048.000000:0:0"
    cells = good.split(":")
    cells.insert(place, "8")
    with pytest.raises(InputError, match=r"log:2.*surplus"):
        read(tmp_path, f"{good}\n{':'.join(cells)}\n")


def test_qacct(tmp_path):
    block = (
        "=" * 62 + "\nqname        all.q   \njobnumber    {}\nqsub_time    Mon Mar  2 09:02:00 2026\nfailed       {}\n"
    )
    summary = "Total System Usage\n    WALLCLOCK  UTIME\n=========\n  60  1.0\n"
    rows = read(tmp_path, block.format(1, "0") + block.format(2, "100 : assumedly after job") + summary)
    assert list(rows.names.values()) == ["qname", "jobnumber", "qsub_time", "failed"]
    assert cells(rows, "qname", "jobnumber", "failed") == [
        ("all.q", "1", "0"),
        ("all.q", "2", "100 : assumedly after job"),
    ]
    assert rows.lines.tolist() == [2, 7]


ADS = [{"ClusterId": 1, "Owner": 'a "b"', "RequestMemory": "/Expr(2 * 1024)/"}, {"ClusterId": 2, "owner": "c"}]
LONG = (
    'ClusterId = 1\nOwner = "a \\"b\\""\nRequestMemory = 2 * 1024\n{}\n'
    'ClusterId = 2\nowner = "c"\nRequestMemory = undefined\n'
)


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        (LONG.format(""), [1, 5]),
        (LONG.format("*** ProcId = 0 ClusterId = 1"), [1, 5]),
        (json.dumps(ADS, indent=2), [2, 7]),
        ("\n".join(map(json.dumps, ADS)), [1, 2]),
    ],
    ids=["long", "history", "json", "jsonl"],
)
def test_htcondor(tmp_path, text, lines):
    rows = read(tmp_path, text)
    assert cells(rows, "ClusterId", "Owner", "RequestMemory") == [("1", 'a "b"', "2 * 1024"), ("2", "c", None)]
    assert rows.lines.tolist() == lines


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("03/02/2026 09:00:00;Q;1.s;queue=a\n", "without a finished job"),
        ('[\n{"ClusterId": 1,\n"a', "log:3: not valid"),
    ],
)
def test_refusals(tmp_path, text, message):
    with pytest.raises(InputError, match=message):
        read(tmp_path, text)

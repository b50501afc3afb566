"""Aligned text, named months, priorities in words, exit codes and intervals, and what an import shows of them."""

import pandas as pd
import pyarrow as pa
import pytest
from typer.testing import CliRunner

from ksched.cli.traces import app
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.check import check
from ksched.traces.schema import EndState
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.table_reader.usual_columns import usual_names
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS

AT = "2026-01-09 11:00:00"
ALIGNED = {
    "dates": (f"job  cpus  submit\na    2     {AT}\n", f"job|cpus|submit;a|2|{AT}"),
    "copied from a terminal": (
        f"\x1b[1mjob\x1b[0m  cpus  submit\n\x1b[32ma\x1b[0m    2     {AT}\n".replace(" ", "\xa0"),
        f"job|cpus|submit;a|2|{AT}",
    ),
    "unaligned": (f"job submit cpus\nlong-name {AT} 2\nb {AT} 16\n", f"job|submit|cpus;long-name|{AT}|2;b|{AT}|16"),
    "an empty cell beside a spaced one": (
        "job     gpus  cpus\nmy fit        2\nb       1     4\n",
        "job|gpus|cpus;my fit||2;b|1|4",
    ),
    "unfamiliar": (
        f"Report\n\nKennung  Eingang              Kerne\n{'=' * 35}\na        {AT}      2\n",
        f"Kennung|Eingang|Kerne;a|{AT}|2",
    ),
    "numbers wider than their dashes": (
        "job    run cpus\n---    --- ----\na   123456    2\nb        5     \n",
        "job|run|cpus;a|123456|2;b|5|",
    ),
    "titles of two words": (
        f"Job ID  Submission time      Memory (GB)  CPU count\n1       {AT}  16                   2\n",
        f"Job ID|Submission time|Memory (GB)|CPU count;1|{AT}|16|2",
    ),
    "as many words as titles": ("Job ID  mem    cpus\n1       16 GB  2\n", "Job ID|mem|cpus;1|16 GB|2"),
    "overflow": (
        "job  submit       cpus\nmy long name  14 Mar 2026  2\nb    15 Mar 2026  4\n",
        "job|submit|cpus;my long name|14 Mar 2026|2;b|15 Mar 2026|4",
    ),
    "date and time apart": (
        f"job  date       time      cpus\na    {AT}  2\n",
        "job|date|time|cpus;a|2026-01-09|11:00:00|2",
    ),
    "a data frame": (pd.DataFrame({"submit": [AT], "cpus": [2]}).to_string(), f"submit|cpus;{AT}|2"),
}


def jobs(**columns):
    count = len(next(iter(columns.values())))
    return from_jobs(pa.table({"submit": range(count), "cpus": [1] * count, "run": [60] * count} | columns))


@pytest.mark.parametrize(("text", "expected"), ALIGNED.values(), ids=ALIGNED)
def test_aligned_text(tmp_path, text, expected):
    (tmp_path / "jobs.txt").write_text(text, encoding="utf-8")
    rows = rows_of(tmp_path / "jobs.txt", usual_names(JOB_COLUMNS), called="jobs")
    columns = [[rows.names[key], *cells.to_pylist()] for key, cells in rows.columns.items()]
    assert ";".join(map("|".join, zip(*columns, strict=True))) == expected
    assert rows.lines[-1] == len(text.splitlines())


@pytest.mark.parametrize(
    "form",
    [
        "%d %b %Y %H:%M",
        "%B %d, %Y %I:%M %p",
        "%a %b %d %H:%M:%S %Y",
        "%d-%b-%Y %H:%M:%S.%f",
        "%A, %d %B %Y %H:%M:%S +0000",
    ],
)
def test_named_months(form):
    times = pd.to_datetime(["2026-05-02 15:04", "2026-09-14 09:30"])
    trace = jobs(submit=list(times.strftime(form)))
    assert [pd.Timestamp(trace.manifest.epoch_unix_us + t, unit="us") for t in trace.pods["t_submit"].to_pylist()] == [
        *times
    ]


def test_a_year_of_two_digits_is_ambiguous():
    with pytest.raises(InputError, match="--time-format"):
        jobs(submit=["14 Mar 26"])


@pytest.mark.parametrize(
    ("words", "ranks"), [(["Medium", "low", "HIGH", "Urgent", ""], [0, -2, 2, 4, None]), (["P2", "p0"], [8, 10])]
)
def test_priorities_in_words(words, ranks):
    assert jobs(priority=words).workloads["priority"].to_pylist() == ranks


@pytest.mark.parametrize("words", [["urgent", "critical"], ["gold", "low"], ["high", "3"], ["P1", "low"]])
def test_priorities_without_an_evident_order(words):
    with pytest.raises(InputError, match="--column priority="):
        jobs(priority=words)


@pytest.mark.parametrize("columns", [{"exit_status": [0, 137, -1]}, {"ExitCode": ["0:0", "0:9", "1:0"]}])
def test_exit_codes(columns):
    trace = jobs(**columns)
    assert trace.pods["end_state"].to_pylist() == [EndState.FINISH, EndState.FAIL, EndState.FAIL]
    assert not trace.manifest.unknown_values


def test_the_results_of_batsim():
    states = ["COMPLETED_SUCCESSFULLY", "COMPLETED_WALLTIME_REACHED"]
    times = {"submission_time": 0, "execution_time": 9}
    pods = from_jobs(times | {"requested_number_of_resources": [4, 16], "final_state": states}).pods
    assert pods["cpu_milli"].to_pylist() == [4000, 16_000]
    assert pods["end_state"].to_pylist() == [EndState.FINISH, EndState.TIMEOUT]


def test_other_state_codes_stay_unknown_and_take_one_line():
    trace = jobs(status=[1, 1, *range(20)])
    assert trace.pods["end_state"].null_count == 22
    assert [note for note in trace.notes if "status" in note] == [
        "not understood: status 1, 0, 2, 3, 4 and 15 more in 22 rows"
    ]
    assert [finding.code for finding in check(trace)].count("unknown-value") == 1


def test_intervals():
    run = pa.array([(0, 0, 90 * 10**9), (0, 1, 30 * 10**9), None], pa.month_day_nano_interval())
    assert jobs(run=run).pods["run_us"].to_pylist() == [90e6, 86430e6, None]
    with pytest.raises(InputError, match=r"row 2.*1 months"):
        jobs(run=pa.array([(0, 1, 0), (1, 0, 0)], run.type))


def test_intervals_in_a_parquet_file_of_duckdb(tmp_path):
    duckdb = pytest.importorskip("duckdb")
    duckdb.sql("select 0 as submit, interval '1 day 30.5 s' as run").write_parquet(str(tmp_path / "jobs.parquet"))
    assert from_jobs(tmp_path / "jobs.parquet").pods["run_us"].to_pylist() == [86430.5e6]


@pytest.mark.slow
def test_an_import_shows_its_first_jobs_and_totals(tmp_path):
    rows = ["d,2026-03-05 09:00,2,4,8,1,1800", "a,2026-03-02 09:00,1,0.5,,0,7200", "b,2026-03-03 09:00,1,2,0.5,0,"]
    (tmp_path / "jobs.csv").write_text("\n".join(["job,submit,pods,cpus,mem_gb,gpus,run", *rows, "c" + rows[0][1:]]))
    output = CliRunner().invoke(app, ["import", str(tmp_path / "jobs.csv"), "-o", str(tmp_path / "t")]).output
    lines = [" ".join(line.split()) for line in output.splitlines()]
    assert [*lines[2:4], *lines[6:8], lines[-2]] == [
        "d 2026-03-05 09:00:00 2 4 cores 8 GiB",
        "a 2026-03-02 09:00:00 1 0.5 cores",
        "1 GPU 30 min",
        "0 GPUs 2 h",
        "total: 4 jobs submitted over 3 days (2026-03-02 09:00:00 to 2026-03-05 09:00:00 UTC); median run time 30 min, "
        "9 core-hours, 16 GiB-hours, 2 GPU-hours, without 1 pod of unknown run time",
    ]


def test_messages_name_the_users_columns():
    messages = [finding.message for finding in check(jobs(mem_gb=[1, None]))]
    assert "1 of 2 pods have no memory request (column mem_gb): replayed as 0" in messages


@pytest.mark.slow
def test_many_ignored_columns_are_cut_short_and_then_only_counted():
    trace = from_jobs([{"submit": 0, "cpu": 1} | {f"x{number}": 1 for number in range(200)}], drop_columns="*")
    assert "jobs: 200 ignored columns" in trace.notes
    assert any("x9 and 190 more" in note for note in trace.manifest.import_notes(first_ignored=True))
    assert any("x199" in note for note in trace.manifest.notes)


def test_the_header_of_a_report_is_found_below_its_summary(tmp_path):
    (tmp_path / "jobs.txt").write_text(
        "Total wait time in queue : 20     Mean wait time in queue : 10\n"
        "queue and user time summary\n\n"
        "JobID   NumCores   SubmitTime   RunTime\n"
        "a              2            0        60\n"
        "b              4            5        30\n"
    )
    pods = from_jobs(tmp_path / "jobs.txt").pods
    assert (pods["cpu_milli"].to_pylist(), pods["run_us"].to_pylist()) == ([2000, 4000], [60_000_000, 30_000_000])


@pytest.mark.slow
def test_the_median_run_time_is_that_of_jobs(tmp_path):
    (tmp_path / "jobs.csv").write_text("submit,run,cpu,pods\n0,10,1,9\n0,20,1,1\n0,30,1,1\n")
    result = CliRunner().invoke(app, ["import", str(tmp_path / "jobs.csv"), "-o", str(tmp_path / "out")])
    assert "median run time 20 s" in result.output

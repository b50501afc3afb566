"""The import options work together, as keys of a file or of `--set`, for one job table or for several.

Each option has a function that rewrites plain tables so that they need it. The replay must give the drawn jobs.
"""

import json
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random
from zoneinfo import ZoneInfo

import pandas as pd
import pytest

import ksched
from ksched.common.import_options import IMPORT_OPTIONS
from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.e2e.conftest import cli  # noqa: F401

from .test_overrides import assignments

NAMES = ["a", "b", "c"]
SUBMITS_S = [0, 60, 120]
PODS = 2
START = datetime(2026, 3, 29, 0, 59, tzinfo=UTC)
"""Berlin's clocks change between the first two submissions."""


@dataclass
class Tables:
    """Three jobs that never wait for a node, their tables, and the options that read these."""

    cpu: list[float]
    run_s: list[int]
    frames: dict[str, pd.DataFrame] = field(default_factory=dict)
    options: dict = field(default_factory=dict)
    starts_s: list[int] = field(default_factory=SUBMITS_S.copy)

    @property
    def jobs(self):
        return self.frames["jobs"]

    def rename(self, table, column, option, meaning):
        self.frames[table] = self.frames[table].rename(columns={column: "xyz"})
        self.options[option] = {meaning: "xyz"}


def nodes(t):
    t.frames["nodes"] = pd.DataFrame({"name": ["n0", "n1"], "cpu": 32, "memory": "64Gi"})
    t.options["nodes"] = "nodes.csv"


def usage(t):
    times = [START + timedelta(seconds=submit) for submit in SUBMITS_S]
    t.frames["usage"] = pd.DataFrame({"pod": NAMES, "time": times, "cpu_used": "250m", "mem_used": "100Mi"})
    t.options["usage"] = ["usage.csv"]


def run_times(t):
    t.run_s = [700, 800, 900]
    t.frames["matrix"] = pd.DataFrame({"job": NAMES, "n0": t.run_s, "n1": t.run_s})
    del t.jobs["run"]
    t.options["run_times"] = "matrix.csv"


def edges(t):
    t.starts_s[2] = t.run_s[0]
    t.frames["edges"] = pd.DataFrame({"source": ["a"], "target": ["c"], "transfer_s": [0]})
    t.options["edges"] = "edges.csv"


def bandwidth(t):
    t.frames["edges"] = t.frames["edges"].rename(columns={"transfer_s": "bytes"})
    t.options["bandwidth"] = "10MB/s"


def signals(t):
    t.frames["carbon"] = pd.DataFrame({"time": [START, START + timedelta(days=1)], "carbon": [100, 200]})
    t.options["signals"] = ["carbon.csv"]


def move_jobs(t):
    t.frames["carbon"]["time"] += timedelta(days=30)
    t.options["move_jobs"] = True


def record_start(t):
    earlier = t.jobs["submit"].iloc[0]
    if isinstance(earlier, str):
        earlier = earlier.replace("29|03", "27|03")
    else:
        earlier -= timedelta(days=2)
    t.frames["jobs"] = pd.concat([t.jobs, t.jobs[:1].assign(job="old", submit=earlier)])
    if "matrix" in t.frames:
        t.frames["matrix"].loc["old"] = ["old", 1, 1]
    t.options["record_start"] = START.isoformat()


def totals(t):
    t.jobs["cpu"] *= PODS
    t.options["totals"] = ["cpu"]


def units(t):
    t.jobs["memory"] = 2**20
    t.options["units"] = {"memory": "KiB"}


def node_units(t):
    t.frames["nodes"]["memory"] = 4
    t.options["node_units"] = {"memory": "TiB"}


def usage_units(t):
    t.frames["usage"]["mem_used"] = 100
    t.options["usage_units"] = {"memory_used": "KiB"}


def timezone(t):
    t.jobs["submit"] = t.jobs["submit"].dt.tz_convert(ZoneInfo("Europe/Berlin")).dt.tz_localize(None)
    t.options["timezone"] = "Europe/Berlin"


def time_format(t):
    t.options["time_format"] = "%Hh%M %d|%m|%Y"
    for frame in t.frames.values():
        for column in frame.columns.intersection(["submit", "time"]):
            times = frame[column]
            if times.dt.tz:
                times = times.dt.tz_convert(t.options.get("timezone", "UTC"))
            frame[column] = times.dt.strftime(t.options["time_format"])


def decimal(t):
    t.jobs["cpu"] = [f"{cpu:.3f}".replace(".", ",") for cpu in t.jobs["cpu"]]
    t.options["decimal"] = "comma"


def gangs(t):
    t.options["gangs"] = True


def preempt(t):
    t.jobs["priority"] = [1, 2, 3]
    t.options["preempt"] = False


def drop_columns(t):
    t.jobs["secret"] = "x"
    t.options["drop_columns"] = ["secret"]


def drop_faulty(t):
    t.frames["jobs"] = pd.concat([t.jobs, t.jobs[:1].assign(job="faulty", memory=-5)])
    if "matrix" in t.frames:  # it is matched with the jobs before any is dropped
        t.frames["matrix"].loc[len(NAMES)] = ["faulty", 1, 1]
    t.options["drop_faulty"] = True


def columns(t):
    t.rename("jobs", "cpu", "columns", "cpu")


def node_columns(t):
    t.rename("nodes", "cpu", "node_columns", "cpu")


def usage_columns(t):
    t.rename("usage", "cpu_used", "usage_columns", "cpu_used")


REWRITES = (
    *(nodes, usage, run_times, edges, bandwidth, signals, move_jobs, totals, units, node_units, usage_units),
    *(timezone, time_format, decimal, gangs, preempt, drop_columns, drop_faulty, columns, node_columns, usage_columns),
    record_start,
)
"""In the order in which they are applied."""
NEEDS = {run_times: nodes, node_units: nodes, node_columns: nodes, usage_units: usage, usage_columns: usage}
NEEDS |= {bandwidth: edges, move_jobs: signals}


def draw_rewrites(seed):
    """Draw about half of the options. Seed 0 has all."""
    rng = Random(seed)
    drawn = {rewrite for rewrite in REWRITES if seed == 0 or rng.random() < 0.5}
    drawn |= {NEEDS[rewrite] for rewrite in drawn if rewrite in NEEDS}
    return [rewrite for rewrite in REWRITES if rewrite in drawn]


def write_tables(number, rewrites):
    """Write the job table of a replicate, and the tables that all replicates share."""
    tables = Tables(cpu=[1.125, 2.25, number + 0.5], run_s=[300 * number, 400, 500])
    submits = [START + timedelta(seconds=submit) for submit in SUBMITS_S]
    cells = {"job": NAMES, "submit": submits, "run": tables.run_s, "pods": PODS, "cpu": tables.cpu, "memory": "1Gi"}
    tables.frames["jobs"] = pd.DataFrame(cells)
    for rewrite in rewrites:
        rewrite(tables)
    for name, frame in tables.frames.items():
        frame.to_csv(f"jobs{number}.csv" if name == "jobs" else f"{name}.csv", index=False)
    return tables


def arguments(route, paths, options):
    """Return the words that give tables and their options to ``compare``."""
    trace = {"jobs": paths}
    settings = [f"--set={text}" for text in assignments(options, ("trace",))]
    if route == "tables and --set":
        if len(paths) == 1:
            settings.append("--draws=0")
        return [*paths, *settings, "--policy=BestFit", "--rival=none"]
    if route == "file":
        trace |= options
        settings = []
    Path("study.yaml").write_text(json.dumps({"name": "study", "trace": trace}))
    return ["study.yaml", *settings]


def test_every_import_option_is_drawn():
    assert {rewrite.__name__ for rewrite in REWRITES} == set(IMPORT_OPTIONS)


@pytest.mark.slow
def test_every_option_changes_the_import(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    options = write_tables(1, REWRITES).options
    expected = from_jobs("jobs1.csv", **options).content_hash
    needless = []
    for key in options:
        others = {other: value for other, value in options.items() if other != key}
        with suppress(InputError):
            if from_jobs("jobs1.csv", **others).content_hash == expected:
                needless.append(key)
    assert needless == []


ROUTES = ("file", "file and --set", "tables and --set")
CASES = [(0, route, 2) for route in ROUTES]
CASES += [pytest.param(seed, ROUTES[seed % 3], 1 + seed % 2, marks=pytest.mark.release) for seed in range(1, 13)]


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "route", "replicates"), CASES)
def test_a_combination_replays_the_drawn_jobs(cli, seed, route, replicates):  # noqa: F811
    drawn = {f"jobs{number}.csv": write_tables(number, draw_rewrites(seed)) for number in range(1, replicates + 1)}
    options = drawn["jobs1.csv"].options
    done = cli("compare", *arguments(route, list(drawn), options), "-j", "1", "--no-figures", "-o", "out")
    assert done.code == 0, done.err

    runs = ksched.open_results("out").finished
    assert len({run.axes["seed"] for run in runs}) == replicates
    for run in runs:
        path = f"jobs{run.axes['seed']}.csv" if replicates > 1 else "jobs1.csv"
        tables = drawn[path]
        pods = run.arrow("pods").to_pandas().sort_values("workload")
        jobs = zip(tables.starts_s, tables.run_s, tables.cpu, strict=True)
        expected = [(submit, submit + run_s, 1000 * cpu) for submit, run_s, cpu in jobs for _ in range(PODS)]
        assert list(zip(pods.t_running_us / 1e6, pods.t_end_us / 1e6, pods.cpu_milli, strict=True)) == expected
        assert set(pods.memory_b) == {2**30}
        assert run.facts["trace"]["content_hash"] == from_jobs(path, **options).content_hash

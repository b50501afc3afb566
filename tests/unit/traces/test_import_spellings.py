"""Any spelling of a table gives the clean table's trace or a refusal, and an accepted trace replays."""

import csv
from datetime import UTC, datetime, timedelta, timezone
from random import Random

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.feasibility import schedulable
from ksched.traces import from_jobs, write_trace
from ksched.traces.check import check
from tests.unit.traces.job_tables import meaning_hash

BEGIN = 1_772_442_000
GIB = 2**30
SWAP = str.maketrans(",.", ".,")


def date(form, hours=0):
    return lambda t: datetime.fromtimestamp(t, timezone(timedelta(hours=hours)) if hours else UTC).strftime(form)


def clock(s):
    return f"{s // 3600}:{s // 60 % 60:02}:{s % 60:02}".removeprefix("0:")


SPELLINGS = {
    "submit": [
        ("SubmitTime", str),
        ("created", lambda t: t * 1000),
        ("Submit", date("%Y-%m-%d %H:%M:%S+02", 2)),
        ("submitted at", date("%d.%m.%Y %H:%M:%S")),
        ("arrival", date("%m/%d/%Y %I:%M:%S %p")),
        ("submit", date("%Y%m%d%H%M%S")),
        ("submit", lambda t: t / 86400 + 25569),
    ],
    "run": [
        ("runtime", "{:,}".format),
        ("Duration", lambda s: f"{s:,.1f}".translate(SWAP)),
        ("elapsed", clock),
        ("run", lambda s: timedelta(seconds=s)),
        ("run", lambda s: f"{s // 60}m{s % 60}s"),
        ("Run time [min]", lambda s: s / 60),
    ],
    "cpu": [("CPUs", str), ("cpu", lambda c: f"{c * 1000:g}m"), ("cores", lambda c: str(c).translate(SWAP))],
    "mem_gb": [
        ("memory", str),
        ("memory", lambda g: g * 1024),
        ("mem", lambda g: g * 2**20),
        ("RAM", lambda g: f"{g * GIB:,}"),
        ("mem", "{}G".format),
        ("mem", lambda g: f"{g:.1f} GiB".translate(SWAP)),
        ("mem", lambda g: f"{g}GB" if g > 2 else g * 1024),
    ],
    "gpu": [("# GPUs", str), ("NumGPUs", lambda n: n or "<none>")],
    "gpu_model": [("GPU type", lambda text: text.replace("-", " "))],
    "name": [("NodeName", lambda text: text.upper().replace("-", "_")), ("host", str)],
    "labels": [("LABELS", str), ("labels", lambda text: text.replace(",", "; "))],
    "taints": [("Taints", lambda text: text or "<none>")],
    "node_selector": [("nodeSelector", str), ("Node-Selectors", lambda text: text.replace("=ssd", " in (ssd)"))],
}


def draw(rng):
    jobs = [
        {
            "job": rng.choice(["j{}", "Job_{}", "[/x] {}", "作业{}"]).format(number),
            "submit": BEGIN + rng.randrange(20 * 86400),
            "run": rng.choice([30, 330, 3600, 93_600]),
            "pods": rng.randint(1, 2),
            "cpu": rng.choice([0.5, 1, 2, 12]),
            "mem_gb": rng.choice([1, 2, 4, 16]),
            "gpu": rng.choice([0, 0, 1]),
            "gpu_model": rng.choice(["", "Tesla-T4"]),
            "priority": rng.choice([-1, 0, 2_000_000_000]),
            "labels": "team=a,tier=b",
            "node_selector": rng.choice(["", "disk=ssd", "disk!=hdd,rank>0", "kubernetes.io/hostname=gpu-2", "!disk"]),
            "tolerations": rng.choice(["", "*", "team", "team=b:NoSchedule"]),
        }
        for number in range(rng.randint(2, 8))
    ]
    nodes = [
        {
            "name": f"gpu-{number}",
            "cpu": rng.choice([8, 16]),
            "mem_gb": rng.choice([32, 64, 1024]),
            "gpu": rng.choice([0, 2]),
            "gpu_model": "Tesla-T4",
            "labels": f"disk={rng.choice(['ssd', 'hdd'])},rank={number}",
            "taints": rng.choice(["", "team=a:NoSchedule"]),
        }
        for number in range(3)
    ]
    return jobs, nodes


def respell(rows, path, rng):
    keys = rng.sample(list(rows[0]), len(rows[0]))
    chosen = {key: rng.choice([(key, str), *SPELLINGS.get(key, ())]) for key in keys}
    with path.open("w", newline="", encoding=rng.choice(["utf-8", "utf-8-sig", "utf-16"])) as file:
        writer = csv.writer(file, delimiter=rng.choice(",;\t|"))
        writer.writerows([["Export of jobs"], []] * rng.randint(0, 1))
        writer.writerow(name for name, _ in chosen.values())
        writer.writerows([spell(row[key]) for key, (_, spell) in chosen.items()] for row in rows)
        writer.writerows([["Total" if key in ("job", "name") else "" for key in keys]] * rng.randint(0, 1))
    return path


def accepted(seeds, folder):
    for seed in seeds:
        rng = Random(seed)
        jobs, nodes = draw(rng)
        try:
            trace = from_jobs(respell(jobs, folder / "jobs.csv", rng), respell(nodes, folder / "nodes.csv", rng))
        except InputError as error:
            refusal = str(error)
        else:
            assert meaning_hash(trace) == meaning_hash(from_jobs(jobs, nodes)), seed
            yield trace
            continue
        assert any(option in refusal for option in ("--unit", "--decimal", "--time-format")), (seed, refusal)


def draw_history(rng):
    """Draw a batch system's jobs with requests per node. Jobs 1 to 3 are the tasks of an array."""
    jobs = []
    for number in range(rng.randint(5, 12)):
        submit, run = BEGIN + 977 * (1 if number < 4 else number) * bool(number), rng.choice([540, 2700, 5400, 36_000])
        start = submit + 61 * number
        limit = 3600 * -(-run // 3600) * rng.choice([1, 1, 2])
        size = {"nodes": rng.choice([1, 1, 2, 3, 6]), "cpu": rng.choice([16, 32]), "mem_gb": 64, "gpu": 2}
        name = f"1_{number - 1}" if 1 <= number <= 3 else str(number)
        times = {"submit": submit, "start": start, "end": start + run, "run": run, "time_limit": limit}
        jobs.append({"job": name} | times | size)
    return pd.DataFrame(jobs)


def vary(jobs, rng):
    jobs = jobs.assign(run=jobs.run / rng.choice([1, 60, 3600, 0.001]))
    jobs["time_limit"] /= rng.choice([1, 60])
    if rng.random() < 0.3:
        jobs["run"] = jobs.end - jobs.submit
    if is_total := rng.random() < 0.5:
        jobs[["cpu", "mem_gb", "gpu"]] = jobs[["cpu", "mem_gb", "gpu"]].mul(jobs.nodes, axis=0)
    if rng.random() < 0.5:
        jobs["job"] = jobs.job.str.partition("_")[0]
    if rng.random() < 0.5:
        jobs[["submit", "start", "end"]] = jobs[["submit", "start", "end"]].apply(pd.to_datetime, unit="s")
    kinds = [
        lambda frame: frame.reset_index(),
        lambda frame: frame.set_index("job").convert_dtypes(),
        lambda frame: frame.astype({"job": "category"}),
        lambda frame: frame.to_dict("records"),
        lambda frame: pl.from_pandas(frame).lazy(),
        pl.from_pandas,
        pa.Table.from_pandas,
    ]
    return rng.choice(kinds)(jobs), is_total


@pytest.mark.parametrize("seeds", [range(6), pytest.param(range(6, 50), marks=pytest.mark.slow)])
@pytest.mark.slow
def test_units_totals_ids_and_frames_give_the_clean_trace_or_name_an_option(seeds):
    nodes, settled = [{"name": "n", "count": 6, "cpu": 32, "mem_gb": 128, "gpu": 4}], 0
    for seed in seeds:
        rng = Random(seed)
        jobs = draw_history(rng)
        clean = from_jobs(jobs, nodes, units={"run": "s", "time_limit": "s"}, totals=["none"])
        varied, is_total = vary(jobs, rng)
        trace = from_jobs(varied, nodes)
        if is_total and any("does not confirm; give --total" in note for note in trace.notes):
            trace = from_jobs(varied, nodes, totals=["cpu", "memory", "gpu"])
        else:
            settled += 1
        assert meaning_hash(trace) == meaning_hash(clean), seed
    assert settled >= 0.8 * len(seeds)


def replay(trace, folder, more=""):
    write_trace(trace, folder / "trace")
    (folder / "e.yaml").write_text(f"name: e\ntrace: {{path: trace}}\n{more}")
    ksched.run_experiment(folder / "e.yaml", folder / "out", jobs=1, progress=False)
    return ksched.open_results(folder / "out").finished[0]


@pytest.mark.slow
def test_spellings_give_the_clean_trace_or_name_an_option(tmp_path):
    assert len(list(accepted(range(12), tmp_path))) >= 3


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("part", range(4))
def test_accepted_traces_replay_and_the_check_agrees_with_the_scheduler(tmp_path, part):
    traces = list(accepted(range(20, 40), tmp_path))
    assert len(traces) >= 5
    for number, trace in enumerate(traces[part::4]):
        replicas = replay(trace, tmp_path / str(number)).table("replicas")
        assert check(trace, schedulable) == check(trace)
        infeasible = sum(finding.numbers["pods"] for finding in check(trace) if finding.code == "infeasible")
        assert replicas.t_start_us.isna().sum() == infeasible
        assert (replicas.state == "completed").sum() == len(trace.pods) - infeasible


@pytest.mark.parametrize(
    ("cells", "options", "gap_s", "run_s"),
    [
        ("46083.375;5\n46084.5;5", {"units": {"submit": "excel"}}, 97_200, 5),
        ("20260302;5\n20260303;5", {"time_format": "%Y%m%d"}, 86_400, 5),
        ("2026-03-02 09:00Z;5\n2026-03-02 11:00;5", {"timezone": "Europe/Paris"}, 3600, 5),
        ("0;86,400\n1;900", {"decimal": "point"}, 1, 86_400),
        ("0;86,500\n1;900", {"decimal": "comma"}, 1, 86.5),
        ("0;5:30\n1;5:30", {"units": {"run": "h"}}, 1, 19_800),
    ],
)
def test_an_option_settles_an_ambiguous_column(tmp_path, cells, options, gap_s, run_s):
    path = tmp_path / "jobs.csv"
    path.write_text(f"submit;run\n{cells}\n")
    with pytest.raises(InputError, match=f"--{next(iter(options))[:4]}"):
        from_jobs(path)
    first, second = from_jobs(path, **options).pods.to_pylist()
    assert (second["t_submit"], first["run_us"]) == (gap_s * 1e6, run_s * 1e6)


def test_whole_seconds_around_noon_are_not_taken_for_excel_dates():
    trace = from_jobs([{"submit": submit, "run": 5, "cpus": 1} for submit in (43_200, 45_000)])
    assert trace.pods["t_submit"].to_pylist() == [0, 1_800_000_000]

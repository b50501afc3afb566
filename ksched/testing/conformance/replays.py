"""Compare simulated replays of a job table with runs of a real control plane, and record more of those.

``tests/conformance/data/replays/FORMAT.md`` describes the folder of such a trace.
"""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pandas as pd

from ksched import traces
from ksched.common.csv_files import NUMBER, TEXT, read_plain
from ksched.common.ownership import OutputFile
from ksched.errors import InputError
from ksched.experiments.file import FILE, read_experiment_file
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.sweep import run_plans

REAL = "real"
PRESETS = ("realistic", "ideal")
FIGURES = ("wait", "makespan", "attempts", "preempted")
TOLERANCE = 0.05
_CONDITIONS = "conditions.csv"
_JOBS = {"job": TEXT, "submit": NUMBER, "run": NUMBER, "cpu": TEXT, "memory": TEXT, "priority": NUMBER}
_NODES = {"name": TEXT, "cpu": TEXT, "memory": TEXT}
_PODS = {"created": NUMBER, "bound": NUMBER, "ended": NUMBER, "outcome": TEXT, "attempts": NUMBER}


def compare(folder: Path, *, seeds: int | None = None, jobs: int | None = None, progress: bool = False) -> pd.DataFrame:
    """Return the ``FIGURES`` of every run, with its ``policy`` and its ``source``: REAL or one of the ``PRESETS``.

    ``seeds`` replaces the seeds of the folder's experiment, and ``jobs`` is the number of processes.
    """
    plan = _plan(folder, seeds)
    rows = [
        {"policy": policy, "source": REAL, **_figures(read_plain(file, _PODS, header=True).to_pandas())}
        for policy in plan.experiment.axis_values["policy"]
        for file in _real_runs(folder, policy).values()
    ]
    if not rows:
        raise InputError("there are no real runs", where=str(folder / REAL), hint="record some with --record N")
    with tempfile.TemporaryDirectory() as scratch:
        (sweep,) = run_plans({Path(scratch, "results"): plan}, jobs=jobs, progress=progress, cache=None)
        pods = sweep.table("pods")
    times = {"created": "t_create_us", "bound": "t_scheduled_us", "ended": "t_end_us"}
    pods = pods.assign(**{name: pods[column] / 1e6 for name, column in times.items()})
    for (policy, preset, _), run in pods.groupby(["policy", "cluster", "seed"], observed=True):
        rows.append({"policy": policy, "source": preset, **_figures(run)})
    return pd.DataFrame(rows)


def agrees(wait: float, real: pd.Series[float]) -> bool:
    """Return whether a mean wait is within the TOLERANCE of the mean of the real runs, or within their range."""
    return bool(abs(wait - real.mean()) <= TOLERANCE * real.mean() or real.min() <= wait <= real.max())


def _figures(pods: pd.DataFrame) -> dict[str, float]:
    return {
        "wait": (pods["bound"] - pods["created"]).mean(),
        "makespan": pods["ended"].max() - pods["created"].min(),
        "attempts": pods["attempts"].sum(),
        "preempted": (pods["outcome"] == "preempted").sum(),
    }


def record(folder: Path, runs: int) -> Iterator[Path]:
    """Record ``runs`` further real runs of each policy, one after the other, and yield their files."""
    from ksched.testing.conformance.real_replay import replay

    configurations = {spec.axes["policy"]: spec.scheduler for spec in _plan(folder, 1).selected}
    jobs = read_plain(folder / "jobs.csv", _JOBS, header=True).to_pandas().astype({"priority": int})
    nodes = read_plain(folder / "nodes.csv", _NODES, header=True).to_pandas()
    log = folder / REAL / _CONDITIONS
    log.parent.mkdir(exist_ok=True)
    for policy, source in list(configurations.items()) * runs:
        assert source is not None
        run = replay(jobs, nodes, source.data)
        file = folder / REAL / f"{policy}-{max(_real_runs(folder, policy), default=0) + 1}.csv"
        conditions = pd.DataFrame([{"run": file.stem, **run.conditions}])
        earlier = log.read_text("utf-8") if log.exists() else ""
        OutputFile(file).write(run.pods.to_csv(index=False).encode())
        OutputFile(log).write((earlier + conditions.to_csv(index=False, header=not earlier)).encode())
        yield file


def _real_runs(folder: Path, policy: str) -> dict[int, Path]:
    name = re.compile(rf"{re.escape(policy)}-(\d+)\.csv")
    return {int(match[1]): file for file in sorted(folder.glob(f"{REAL}/*")) if (match := name.fullmatch(file.name))}


def _plan(folder: Path, seeds: int | None) -> Plan:
    """Plan the folder's experiment on its job table, under each preset."""
    if not (folder / FILE).is_file():
        hint = f"a recorded trace is a folder with {FILE}, jobs.csv and nodes.csv"
        raise InputError("there is no such file", where=str(folder / FILE), hint=hint)
    keys = read_experiment_file(folder / FILE).document.data | {"defaults": "fixed"}
    axes = {**keys.get("axes", {}), "cluster": {preset: {"preset": preset} for preset in PRESETS}}
    if seeds is not None:
        axes["seed"] = list(range(1, seeds + 1))
    trace = traces.from_jobs(folder / "jobs.csv", folder / "nodes.csv")
    replay = {"path": trace, "replay": {"mode": "timestamp", "expand": "pods"}}
    return make_plan(Inputs().experiment({**keys, "axes": axes, "trace": replay}, str(folder / FILE)))

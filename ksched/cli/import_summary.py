"""Show an imported trace's first jobs and totals in plain units, so that a wrong column or unit is evident."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common import nouns
from ksched.common.terminal import Console, print_table
from ksched.traces.analysis.load import requests
from ksched.traces.build import US_PER_S
from ksched.traces.trace import Array, Trace, column, valid

FIRST_JOBS = 3
_DURATIONS = ((2 * 86400, 86400, "days"), (2 * 3600, 3600, "h"), (120, 60, "min"), (0, 1, "s"))
_SIZES = ((2**40, "TiB"), (2**30, "GiB"), (2**20, "MiB"), (2**10, "KiB"), (1, "bytes"))
_HOURS = {"cpu": (1000, "core-hours"), "memory": (2**30, "GiB-hours"), "gpu": (1000, "GPU-hours")}
_HOURS["disk"] = (2**30, "GiB-hours of disk")


def print_summary(trace: Trace) -> None:
    """Print the first jobs of the source, with requests summed over their pods, and then the totals."""
    console = Console(highlight=False)
    header = ("first jobs", "submitted", "run time", "pods", "cores", "memory", "GPUs", *["disk"] * _has_disk(trace))
    rows = np.argsort(column(trace.workloads, "workload_id"))[:FIRST_JOBS]
    print_table(console, header, [_job(trace, int(row)) for row in rows])
    console.print(_totals(trace), soft_wrap=True)


def _job(trace: Trace, row: int) -> list[str]:
    job = trace.workloads.slice(row, 1).to_pylist()[0]
    own = np.flatnonzero(column(trace.pods, "workload_id") == job["workload_id"])
    pods = trace.pods.take(own)
    once = np.unique(column(pods, "index"), return_index=True)[1]  # of several attempts
    asked = {name: float(values[own[once]].sum()) for name, values in _requests(trace).items()}
    cells = [
        job["name"] or f"row {job['workload_id'] + 1}",
        _time(trace, job["t_submit"]),
        _duration(column(pods, "run_us").max()) if valid(pods, "run_us").any() else "unknown",
        f"{job['n_pods']:,}",
        _number(asked["cpu"] / 1000) if valid(pods, "cpu_milli").any() else "-",
        _size(asked["memory"]) if valid(pods, "memory_b").any() else "-",
        _number(asked["gpu"] / 1000),
    ]
    return [*cells, _size(asked["disk"])] if _has_disk(trace) else cells


def _has_disk(trace: Trace) -> bool:
    return bool(column(trace.pods, "disk_b").any())


def _requests(trace: Trace) -> dict[str, Array]:
    return requests(trace) | {"disk": column(trace.pods, "disk_b")}


def _size(amount: float) -> str:
    size, unit = next((step for step in _SIZES if amount >= step[0]), _SIZES[-1])
    return f"{_number(amount / size)} {unit}"


def _totals(trace: Trace) -> str:
    submit, run = column(trace.workloads, "t_submit"), column(trace.pods, "run_us")
    period = f"over {_duration(np.ptp(submit))}"
    if trace.manifest.epoch_unix_us is not None:
        period += f" ({_time(trace, submit.min())} to {_time(trace, submit.max())} {trace.manifest.tz or 'UTC'})"
    jobs = f"total: {nouns.count(len(submit), 'job', ',')} submitted {period}"
    if not (known := valid(trace.pods, "run_us")).any():
        return f"{jobs}; no run times"
    hours = [
        f"{_number(float((values * (run / 3600 / US_PER_S)).sum()) / _HOURS[name][0])} {_HOURS[name][1]}"
        for name, values in _requests(trace).items()
        if values.any()
    ]
    unknown = [f"without {nouns.count(int((~known).sum()), 'pod', ',')} of unknown run time"] * (not known.all())
    median = pd.Series(run[known]).groupby(column(trace.pods, "workload_id")[known]).max().median()
    return f"{jobs}; {', '.join([f'median run time {_duration(median)}', *hours, *unknown])}"


def _time(trace: Trace, microseconds: int) -> str:
    epoch = trace.manifest.epoch_unix_us
    if epoch is None:
        return f"at {_duration(microseconds)}"
    moment = pd.Timestamp(np.datetime64(epoch + int(microseconds), "us"), tz="UTC")
    if moment.year > 9999:  # a wrong unit; time zones end here
        return f"year {moment.year}"
    return moment.tz_convert(trace.manifest.tz or "UTC").strftime("%Y-%m-%d %H:%M:%S")


def _duration(microseconds: float) -> str:
    seconds = float(microseconds) / US_PER_S
    _, size, unit = next(step for step in _DURATIONS if seconds >= step[0])
    return f"{_number(seconds / size)} {unit}"


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else np.format_float_positional(value, 3, fractional=False, trim="-")

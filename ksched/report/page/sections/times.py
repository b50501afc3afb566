"""The sections on waiting and completion times: their distributions, and those that the trace recorded."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import cached_property
from typing import Any

import numpy as np
import pandas as pd

from ksched.question import MEAN_JCT, MEAN_WAIT
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import Difference
from ksched.report.answer.columns import columns_of
from ksched.report.answer.differences import from_baseline
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import Quantity, band_note, chart, mark, policy_lines, policy_styles, tooltip
from ksched.report.data import column_arrays
from ksched.report.data.job_classes import Floats
from ksched.report.data.measurements import kept
from ksched.report.data.results import Run, RunTables
from ksched.report.metrics.outcomes import job_seconds, job_wait_seconds, pending_seconds
from ksched.report.page.numbers import Scale, capitalised, shared_scale
from ksched.report.page.tables import Cell, Matrix, Section, column_scale
from ksched.report.page.values import Amount, Phrase
from ksched.report.views.series import points

_MIN_SIDE_EFFECT = 0.01


def times_section(comparison: Comparison, workload: str) -> Section:
    """Compare the distributions of waits, and the tails of wait and JCT, in timed replays."""
    drawn = []
    if len(waits := _distribution(comparison, workload, _waits)):
        lowest = math.floor(min(90.0, float(waits["lo"].min())) / 10) * 10
        caption = _caption(waits, "Pods that never started")
        spec = _curves(comparison, waits, _time(comparison, "Wait", MEAN_WAIT), "Pods", lowest)
        drawn.append(Figure("wait_cdf", "CDF of wait per pod", caption, spec))
    tails = (("wait_tail", "job wait", MEAN_WAIT, _job_waits), ("completion_tail", "JCT", MEAN_JCT, _completed))
    for name, title, mean, times in tails:
        if len(tail := _distribution(comparison, workload, times)):
            spec = _tail(comparison, tail, _time(comparison, capitalised(title), mean))
            drawn.append(Figure(name, f"Tail of {title}", "Logarithmic scales.", spec))
    return Section("Distribution of waits, and tails", figures=drawn)


def jct_section(comparison: Comparison, workload: str) -> Section | None:
    """Compare the distributions of JCT in timed replays."""
    if not len(done := _distribution(comparison, workload, _jcts)):
        return None
    caption = _caption(done, "Services and unfinished jobs")
    spec = _curves(comparison, done, _time(comparison, "JCT", MEAN_JCT), "Jobs", 0)
    figure = Figure("jct_cdf", "CDF of JCT", caption, spec)
    columns = columns_of(comparison, [(f"job_completion_{name}", "") for name in ("mean", "p50", "p99")])
    differences = [from_baseline(comparison, p, workload, c) for p in comparison.policies[1:] for c in columns]
    is_open = any(one and is_side_effect(one, one.other_value) for one in differences)
    return Section("Distribution of JCT", figures=[figure], is_open=is_open)


def _caption(frame: pd.DataFrame, lacking: str) -> str:
    """Explain a CDF's bands, and name what is ``lacking`` if a curve ends below 100%."""
    is_whole = np.allclose(frame.groupby("policy")["share"].max(), 100)
    return (("" if is_whole else f"{lacking} keep it below 100%.") + band_note(frame)).strip()


def is_side_effect(difference: Difference, jct_s: float) -> bool:
    """Return whether a change in a time is more than noise, and large enough beside a JCT to get a picture."""
    is_small = abs(difference.value - difference.other_value) < _MIN_SIDE_EFFECT * jct_s
    return not (difference.is_noise or is_small)


def _time(comparison: Comparison, name: str, mean: str) -> Quantity:
    """Describe a time axis in the unit that the tables give to the metric ``mean``."""
    (column,) = columns_of(comparison, [(mean, "")])
    shown = column_scale(comparison, [column], comparison.workloads)
    return Quantity("time", name, "s", shown.factor, shown.suffix.strip())


def _tail(comparison: Comparison, frame: pd.DataFrame, time: Quantity) -> dict[str, Any]:
    """Draw the mean share of the jobs beyond each time, down to the last job."""
    frame = frame[["policy"]].assign(time=frame["seconds"] / time.factor, share=100 - frame["share"])
    frame = frame.query("share > 1e-9")
    # Zero waits would stretch the flat start of the curves over most of the axis.
    has_fallen = frame["share"] < 0.95 * frame.groupby("policy")["share"].transform("max")
    if has_fallen.any():
        frame = frame[frame["time"] >= frame.loc[has_fallen, "time"].min() / 10]
    decades = [10.0**power for power in range(math.floor(math.log10(frame["share"].min())), 3)]
    share = Quantity("share", "Jobs that take longer", "%")
    x = time.channel(**_log_time(frame))
    y = share.channel(scale={"type": "log"}, axis={"format": "~r", "values": decades})
    details = tooltip("policy", time, share)
    line = mark("line", {"strokeWidth": 1.6}, x=x, y=y, tooltip=details, **policy_styles(comparison, frame))
    return chart(frame, [line], 230)


def _log_time(frame: pd.DataFrame) -> dict[str, Any]:
    first, last = (math.log10(frame["time"].agg(end)) for end in ("min", "max"))
    decades = [10.0**power for power in range(math.floor(first), math.ceil(last) + 1)]
    ticks = decades if last - first > 2.5 else [step * decade for decade in decades for step in (1, 2, 5)]
    axis = {"grid": False, "format": ",~r", "values": ticks, "labelFlush": False}
    return {"scale": {"type": "log", "nice": False}, "axis": axis}


def _curves(comparison: Comparison, frame: pd.DataFrame, x: Quantity, up: str, lowest: int) -> dict[str, Any]:
    """Draw the mean over seeds as a line and their range as a band."""
    frame = frame.drop(columns="seconds").assign(time=frame["seconds"] / x.factor)
    y = Quantity("share", up, "%")
    extent = {"scale": {"domain": [lowest, 100]}}
    return chart(frame, policy_lines(comparison, frame, x, y, x_options=_log_time(frame), y_options=extent), 230)


SHORTEST_S = 0.001
"""The lower limit of the logarithmic time axis; shorter times, including zero, are clamped to it."""


def _waits(run: RunTables) -> tuple[Floats, int]:
    return np.sort(pending_seconds(run)), len(column_arrays.columns_of(run, "replicas"))


def _jcts(run: RunTables) -> tuple[Floats, int]:
    return np.sort(job_seconds(run)), len(column_arrays.columns_of(run, "job_records"))


def _job_waits(run: RunTables) -> tuple[Floats, int]:
    return np.sort(job_wait_seconds(run)), len(job_wait_seconds(run))


def _completed(run: RunTables) -> tuple[Floats, int]:
    return np.sort(job_seconds(run)), len(job_seconds(run))


class _RunTimes:
    """One kind of times in one run. They are read only for a measurement that was not kept."""

    def __init__(self, comparison: Comparison, run: Run, times: Callable[[RunTables], tuple[Floats, int]]) -> None:
        self._comparison = comparison
        self._run = run
        self._times = times

    @cached_property
    def _seconds_and_total(self) -> tuple[Floats, int]:
        return self._times(self._comparison.tables(self._run).measured)

    def span(self) -> tuple[float, float] | None:
        """Return the ends of an axis; None without times. It omits the first half percent, which could fill it."""

        def measure() -> tuple[float, float] | None:
            seconds, _ = self._seconds_and_total
            return (float(np.quantile(seconds, 0.005)), float(seconds[-1])) if len(seconds) else None

        return kept(self._run, ("span", self._times.__name__), measure)

    def shares(self, grid: Floats) -> Floats:
        """Return the share of the pods or jobs up to each time."""

        def measure() -> Floats:
            seconds, total = self._seconds_and_total
            return np.searchsorted(seconds, grid * (1 + 1e-12), side="right") / max(1, total)

        return kept(self._run, ("shares", self._times.__name__, grid), measure)


def _distribution(
    comparison: Comparison, workload: str, times: Callable[[RunTables], tuple[Floats, int]]
) -> pd.DataFrame:
    """Compute a CDF: columns policy, seconds, share (%, mean over seeds), lo and hi (extremes).

    ``times`` returns a run's sorted seconds and its total number of pods or jobs. Those without a time keep a curve
    below 100%.
    """
    found = {
        policy: [_RunTimes(comparison, run, times) for run in runs if run.pending_time_meaningful]
        for policy, runs in comparison.runs[workload].items()
    }
    spans = [span for several in found.values() for run in several if (span := run.span())]
    longest = max((end for _, end in spans), default=0.0)
    if longest <= SHORTEST_S:
        return pd.DataFrame()
    shortest = min(begin for begin, _ in spans)
    grid = np.geomspace(min(max(shortest, SHORTEST_S), longest / 10), longest, 2 * points(comparison, 1))
    rows = []
    for policy, several in found.items():
        if several:
            shares = 100 * np.stack([run.shares(grid) for run in several])
            values = {"share": shares.mean(axis=0), "lo": shares.min(axis=0), "hi": shares.max(axis=0)}
            rows.append(pd.DataFrame({"policy": policy, "seconds": grid, **values}))
    return pd.concat(rows, ignore_index=True)


_RECORDED_TITLES = {
    "wait_mean_s": "mean wait",
    "wait_median_s": "median wait",
    "wait_p95_s": "p95 wait",
    "jct_mean_s": "mean JCT",
    "wait_error_s": "mean absolute error of a job's wait",
}
_RECORDED_COUNTS = {
    "restarts": "restarts",
    "completed_jobs": "completed jobs",
    "started_only_in_replay": "started only in the replay",
    "started_only_in_record": "started only in the record",
}
_RECORDED_NOTE = "Times cover the jobs that started both in the real cluster and under the policy. Means over runs."


def recorded_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate the simulated and the recorded schedule, if the trace has real start times."""
    rows: list[dict[str, Any]] = [
        {"policy": policy, **figures}
        for policy in comparison.runs[workload]
        if (figures := comparison.against_record(policy, workload))
    ]
    if not rows:
        return None
    means = pd.DataFrame(rows)
    time_scale = shared_scale("s", means.filter(regex="_s$").to_numpy().ravel())
    count_scale = shared_scale("jobs", means[list(_RECORDED_COUNTS)].to_numpy().ravel())
    times = []
    counts = []
    for row in rows:
        common, recorded = (Amount(row[key], "", "{:,.0f}".format) for key in ("jobs", "recorded_jobs"))
        jobs = Cell(common, Phrase("of {}", {"recorded": recorded}))
        times.append((row["policy"], [jobs, *(_recorded_cell(row, key, "s", time_scale) for key in _RECORDED_TITLES)]))
        counts.append((row["policy"], [_recorded_cell(row, key, "", count_scale) for key in _RECORDED_COUNTS]))
    tables = [
        Matrix("", ["jobs", *_RECORDED_TITLES.values()], times, "policy", _RECORDED_NOTE),
        Matrix("", list(_RECORDED_COUNTS.values()), counts, "policy"),
    ]
    return Section("Simulated and recorded schedule", tables=tables, data={"recorded": means})


def _recorded_cell(row: dict[str, Any], key: str, unit: str, shown: Scale) -> Cell:
    recorded = Amount(row.get(f"recorded_{key}", np.nan), unit, shown.value)
    detail = "" if np.isnan(recorded.number) else Phrase("recorded: {}", {"recorded": recorded})
    return Cell(Amount(row[key], unit, shown.value), detail)

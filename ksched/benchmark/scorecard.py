"""Speed-ups, verdicts and the score of a policy on the benchmark."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.benchmark.suite import DEFAULT, Scenario, load_suite, shipped_scores
from ksched.report import statistics
from ksched.report.analysis.collection import Grid, collect
from ksched.report.analysis.comparison import SIGNIFICANT
from ksched.report.analysis.work import WorkBySeed, shortfall
from ksched.report.data.results import Results

WIN, LOSS, UNDECIDED, EQUAL, LESS_WORK, MORE_WORK = "win", "loss", "n.s.", "equal", "less work", "more work"
_FLOOR_S = 1.0
"""Shorter times count as this long, so that ratios stay finite."""


@dataclass(frozen=True)
class Measurements:
    """One scenario's metric by policy and replicate and, if refusing work would improve it, the work done."""

    values: Mapping[str, Sequence[float]]
    work: Mapping[str, WorkBySeed]

    def did_less(self, policy: str, other: str) -> bool:
        """Return whether a policy completed less work than another."""
        if np.isnan(self.values[policy]).any():  # nothing was served
            return True
        return shortfall(self.work.get(policy, {}), self.work.get(other, {})) is not None

    def logs(self, policy: str) -> npt.NDArray[np.float64]:
        """Return the logarithm of each replicate's value."""
        return np.asarray(np.log(np.maximum(self.values[policy], _FLOOR_S)))

    def speedup(self, policy: str, baseline: str = DEFAULT) -> float:
        """Return the geometric mean of baseline / policy; NaN if the policy did less work."""
        if self.did_less(policy, baseline):
            return math.nan
        return math.exp((self.logs(baseline) - self.logs(policy)).mean())


def measure(results: Results, scenario: Scenario) -> Measurements:
    """Compute a scenario's metric for all its runs."""
    grid = Grid(results, {"policy": DEFAULT})
    collected = collect(grid, {scenario.metric: scenario.objective()})
    for failure in collected.failures.values():
        raise failure
    (workload,) = grid.workloads
    seeds = [seed for seed, _ in grid.of(workload)]
    values = {
        policy: [collected.values[workload, seed, policy][scenario.metric].get("", math.nan) for seed in seeds]
        for policy in grid.policies
    }
    work = {policy: collected.work[policy, workload] for policy in grid.policies if scenario.needs_equal_work}
    return Measurements(values, work)


def overall_score(measurements: Mapping[str, Measurements], policy: str) -> float:
    """Return the geometric mean speed-up over the default profile; NaN unless every generated scenario has one."""
    speedups = [
        measurements[name].speedup(policy) if name in measurements else math.nan for name in load_suite().scored
    ]
    return math.exp(np.log(speedups).mean())


@dataclass(frozen=True, repr=False)
class Scorecard:
    """Where a policy wins and loses. ``directory`` has each scenario's results; ``missing`` scenarios had no data."""

    name: str
    policy: str
    measurements: Mapping[str, Measurements]
    directory: Path
    missing: tuple[str, ...] = ()

    @property
    def score(self) -> float:
        """The geometric mean speed-up over the default profile on the generated scenarios, or NaN."""
        return overall_score(self.measurements, self.policy)

    @cached_property
    def frame(self) -> pd.DataFrame:
        """One row per scenario and baseline: both means, the speed-up, its interval and the verdict."""
        return pd.DataFrame([row for name, one in self.measurements.items() for row in self._rows(name, one)])

    def _rows(self, scenario: str, measured: Measurements) -> Iterator[dict[str, Any]]:
        baselines = [name for name in measured.values if name != self.policy]
        own = measured.logs(self.policy)
        # Bonferroni's correction widens the intervals themselves, so an interval and its verdict always agree.
        confidence = 1 - SIGNIFICANT / len(baselines)
        for baseline in baselines:
            other = measured.logs(baseline)
            gain = statistics.paired_difference(other, own, confidence=confidence, interval="t")
            verdict = WIN if gain.low > 0 else LOSS if gain.high < 0 else EQUAL if (own == other).all() else UNDECIDED
            if measured.did_less(self.policy, baseline):
                verdict = LESS_WORK
            elif measured.did_less(baseline, self.policy):
                verdict = MORE_WORK
            ratios = np.exp([gain.difference, gain.low, gain.high])
            speedup, low, high = [math.nan] * 3 if verdict in (LESS_WORK, MORE_WORK) else ratios
            yield {
                "scenario": scenario,
                "metric": load_suite().scenarios[scenario].metric,
                "baseline": baseline,
                "value": np.mean(measured.values[self.policy]),
                "baseline_value": np.mean(measured.values[baseline]),
                "speedup": speedup,
                "low": low,
                "high": high,
                "better_in": int((own < other).sum()),
                "replicates": len(own),
                "verdict": verdict,
            }

    def __repr__(self) -> str:
        lines = [f"{self.name} on benchmark suite {load_suite().version}", "", *self._table(), "", *self._findings()]
        lines += [
            "",
            "Speed-up: baseline / policy in mean JCT (services: uptime; openb: mean wait).",
            "Intervals are over workload draws or windows, Bonferroni-corrected per scenario.",
            "n.s.: not significant.",
        ]
        if self.missing:
            lines.append(f"Skipped without their data (see --data): {', '.join(self.missing)}.")
        return "\n".join(lines)

    def _table(self) -> list[str]:
        rows = [("scenario", "baseline", "speed-up [95% CI]", "better", "verdict")]
        for row in self.frame.to_dict("records"):
            interval = "" if math.isnan(row["low"]) else f" [{row['low']:.3f}, {row['high']:.3f}]"
            numbers = (f"{row['speedup']:.3f}{interval}", f"{row['better_in']} of {row['replicates']}")
            speedup, count = ("-", "-") if math.isnan(row["speedup"]) else numbers
            scenario = row["scenario"] if row["baseline"] == DEFAULT else ""
            rows.append((scenario, row["baseline"], speedup, count, row["verdict"]))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]

    def _findings(self) -> Iterator[str]:
        frame = self.frame
        won, lost = frame["verdict"].isin([WIN, MORE_WORK]), frame["verdict"].isin([LOSS, LESS_WORK])
        for title, rows in (
            ("Beats the default", won & (frame["baseline"] == DEFAULT)),
            ("Beats every baseline", won.groupby(frame["scenario"]).transform("all")),
            ("Loses to a baseline", lost),
        ):
            yield f"{title}: {', '.join(frame['scenario'][rows].unique()) or 'nowhere'}"
        if not self.measurements.keys() >= set(load_suite().scored):
            yield "No score: it needs all generated scenarios."
        elif math.isnan(self.score):
            yield "No score: the policy completed less work than the default profile."
        else:
            best, name = max((row["score"] or 0, name) for name, row in shipped_scores()["policies"].items())
            yield f"Score: {self.score:.2f} (default 1.00; best shipped: {name} {best:.2f})"

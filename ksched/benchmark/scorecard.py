"""Speed-ups, verdicts and the score of a policy on the benchmark."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence, Sized
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.benchmark.suite import DEFAULT, Scenario, Suite, load_suite
from ksched.common.encoding import printable
from ksched.report import statistics
from ksched.report.analysis.comparison import SIGNIFICANT
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.means import Key, Values
from ksched.report.analysis.work import WorkBySeed, shortfall
from ksched.report.data.results import Results

WIN, LOSS, UNDECIDED, EQUAL, LESS_WORK, MORE_WORK = "win", "loss", "n.s.", "equal", "less work", "more work"
UNTESTED = "no CI"
CANDIDATE = "candidate"
"""The value of the axis ``policy`` for the policy under test."""
_FLOOR_S = 1.0
"""Shorter times count as this long, so that ratios stay finite."""


@dataclass(frozen=True)
class Measurements:
    """One scenario's metric by policy and replicate and, if refusing work would improve it, the work done.

    If the replicates are windows of one replay, ``whole`` has each policy's value over all of it.
    """

    values: Mapping[str, Sequence[float]]
    work: Mapping[str, WorkBySeed]
    whole: Mapping[str, float] = field(default_factory=dict)

    def did_less(self, policy: str, other: str) -> bool:
        """Return whether a policy completed less work than another."""
        if math.isnan(self.mean(policy)):  # nothing was served
            return True
        return shortfall(self.work.get(policy, {}), self.work.get(other, {})) is not None

    def mean(self, policy: str) -> float:
        """Return a policy's value over the whole replay, or its mean over the draws."""
        return self.whole[policy] if self.whole else float(np.mean(self.values[policy]))

    def logs(self, policy: str) -> npt.NDArray[np.float64]:
        """Return the logarithm of each replicate's value."""
        return np.asarray(np.log(np.maximum(self.values[policy], _FLOOR_S)))

    def speedup(self, policy: str, baseline: str = DEFAULT) -> float:
        """Return baseline / policy of the whole replay, or its geometric mean over draws; NaN after less work."""
        if self.did_less(policy, baseline):
            return math.nan
        if self.whole:
            return max(self.whole[baseline], _FLOOR_S) / max(self.whole[policy], _FLOOR_S)
        return math.exp((self.logs(baseline) - self.logs(policy)).mean())

    def judge(self, policy: str, baseline: str) -> tuple[str, float, float]:
        """Return the verdict on a policy against one baseline, and the interval of its speed-up."""
        if self.did_less(policy, baseline):
            return LESS_WORK, math.nan, math.nan
        if self.did_less(baseline, policy):
            return MORE_WORK, math.nan, math.nan
        own, other = self.logs(policy), self.logs(baseline)
        if np.array_equal(own, other, equal_nan=True):
            return EQUAL, math.nan, math.nan
        if self.whole:  # the speed-up is exact for the trace, and its windows are not independent
            return UNTESTED, math.nan, math.nan
        gain = statistics.paired_difference(other, own, confidence=_confidence(self.values), interval="t")
        low, high = math.exp(gain.low), math.exp(gain.high)
        if math.isnan(gain.low):
            return UNTESTED, low, high
        return WIN if gain.low > 0 else LOSS if gain.high < 0 else UNDECIDED, low, high


def _confidence(policies: Sized) -> float:
    """Apply Bonferroni's correction to the intervals themselves, so that an interval and its verdict always agree."""
    return 1 - SIGNIFICANT / max(len(policies) - 1, 1)


def measure(results: Results, scenario: Scenario) -> Measurements:
    """Compute a scenario's metric for all its runs."""
    grid = Grid(results, {"policy": CANDIDATE if CANDIDATE in results.axes["policy"] else DEFAULT})
    objective, policies = scenario.objective(), results.axes["policy"]
    (workload,), measured = grid.workloads, Values([objective])
    measured.add(grid, per_window=[objective])
    found = {policy: measured.replicates(Key(workload, policy, scenario.metric, "")) for policy in policies}
    values = {policy: [found[policy].get(seed, math.nan) for seed, _ in grid.of(workload)] for policy in policies}
    work = measured.work()[workload] if scenario.needs_equal_work else {}
    if not grid.continuous:
        return Measurements(values, work)
    whole = dict.fromkeys(policies, math.nan) | {key.policy: mean for key, mean in measured.means().items()}
    return Measurements(values, work, whole)


def overall_score(suite: Suite, measurements: Mapping[str, Measurements], policy: str) -> float:
    """Return the geometric mean speed-up over the default profile; NaN unless every generated scenario has one."""
    speedups = [measurements[name].speedup(policy) if name in measurements else math.nan for name in suite.scored]
    return math.exp(np.log(speedups).mean())


@dataclass(frozen=True, repr=False)
class Scorecard:
    """Where a policy wins and loses, as :func:`run_benchmark` returns it. Print it for a table.

    Attributes:
        name: The policy's name.
        policy: Its label in the result directories.
        measurements: The values of all policies, by scenario.
        directory: The folder that has each scenario's result directory.
        missing: The scenarios that were skipped for lack of their data.
        suite: The suite, with its ``version`` and ``stage``.

    Examples:
        >>> from ksched.benchmark import run_benchmark
        >>> card = run_benchmark("BestFit", stage="quick", scenarios=["gangs"], jobs=1, progress=False)
        >>> card.frame.loc[0, ["scenario", "baseline"]].tolist()
        ['gangs', 'default']
    """

    name: str
    policy: str
    measurements: Mapping[str, Measurements]
    directory: Path
    missing: tuple[str, ...] = ()
    suite: Suite = field(default_factory=load_suite)

    @property
    def score(self) -> float:
        """The geometric mean speed-up over the default profile on the generated scenarios, or NaN."""
        return overall_score(self.suite, self.measurements, self.policy)

    def to_dict(self) -> dict[str, float | str]:
        """Return ``combined_score``, and each scenario's speed-up over the default profile and its metric.

        The score is the geometric mean speed-up on the generated scenarios that ran, or on all if none of them did. It
        is 0, with an ``error``, if the policy completed less work in any scenario.
        """
        speedups = {name: one.speedup(self.policy) for name, one in self.measurements.items()}
        scored = [speedups[name] for name in self.suite.scored if name in speedups] or list(speedups.values())
        found: dict[str, float | str] = {"combined_score": math.exp(np.log(scored).mean())}
        for name, speedup in speedups.items():
            if not math.isnan(speedup):
                metric = self.suite.scenarios[name].metric
                found |= {f"{name}.speedup": speedup, f"{name}.{metric}": self.measurements[name].mean(self.policy)}
        if behind := [name for name, speedup in speedups.items() if math.isnan(speedup)]:
            error = f"the policy completed less work than the default profile in: {', '.join(behind)}"
            found |= {"combined_score": 0.0, "error": error}
        return found

    @cached_property
    def frame(self) -> pd.DataFrame:
        """One row per scenario and baseline: both means, the speed-up, its interval and the verdict."""
        return pd.DataFrame([row for name, one in self.measurements.items() for row in self._rows(name, one)])

    def _rows(self, scenario: str, measured: Measurements) -> Iterator[dict[str, Any]]:
        baselines = [name for name in measured.values if name != self.policy]
        own = measured.logs(self.policy)
        for baseline in baselines:
            other = measured.logs(baseline)
            verdict, low, high = measured.judge(self.policy, baseline)
            speedup = math.nan if verdict == MORE_WORK else measured.speedup(self.policy, baseline)
            yield {
                "scenario": scenario,
                "metric": self.suite.scenarios[scenario].metric,
                "baseline": baseline,
                "value": measured.mean(self.policy),
                "baseline_value": measured.mean(baseline),
                "speedup": speedup,
                "low": low,
                "high": high,
                "better_in": int((own < other).sum()),
                "replicates": len(own),
                "verdict": verdict,
            }

    def __repr__(self) -> str:
        lines = [f"{self.name} on {self.suite.title}", "", *self._table(), "", *self._findings()]
        lines += [
            "",
            "Speed-up: baseline / policy in mean JCT (services: uptime; openb: mean wait).",
            "Intervals are over workload draws or windows, Bonferroni-corrected per scenario.",
            "n.s.: not significant. no CI: the windows of the replay are not independent.",
        ]
        if self.missing:
            lines.append(f"Skipped without their data (see --data): {', '.join(self.missing)}.")
        return printable("\n".join(lines))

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
        if not self.measurements.keys() >= set(self.suite.scored):
            yield "No score: it needs all generated scenarios."
        elif math.isnan(self.score):
            yield "No score: the policy completed less work than the default profile."
        else:
            name = self.suite.leader()
            best = self.suite.scores()[name]["score"]
            yield f"Score: {self.score:.2f} (default 1.00; best shipped: {name} {best:.2f})"

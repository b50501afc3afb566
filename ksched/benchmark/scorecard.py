"""The scorecard of a policy on the benchmark, as a table, a mapping and text."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from statistics import fmean, geometric_mean
from typing import Any

import pandas as pd

from ksched.benchmark.measurements import (
    LESS_WORK,
    LOSS,
    MORE_WORK,
    RIVAL,
    WIN,
    Measurements,
    overall_score,
    pool,
)
from ksched.benchmark.suite import DEFAULT, JOB_SUITE, PLACEMENT_SUITE, Suite, load_suite
from ksched.common.encoding import printable
from ksched.report.page.numbers import shared_scale

_LEGEND = """Speed-up: baseline / policy in mean JCT (services: uptime; openb: mean wait).
Intervals are over workload draws or windows; verdicts are corrected per scenario.
n.s.: not significant. no CI: the windows of the replay are not independent.
This score says little about real traces; suites 3 and 4 score on those."""
_LEGEND_WITH_TAILS = """Speed-up: baseline / policy, so above 1 is better. Ceiling: if no job waited.
Intervals are over periods or draws; verdicts are corrected per scenario.
n.s.: not significant."""
_LEGEND_OF_PLACEMENT = """Values: idle GPUs on openb, otherwise mean JCT. Ratio: baseline / policy,
so above 1 is better. Bound: perfectly packed devices, or no waiting.
Intervals are over workloads or draws; verdicts are corrected per scenario.
n.s.: not significant. no CI: one replay, whose report tests its periods."""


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
        """The geometric mean speed-up over the default profile on the scored scenarios, or NaN."""
        return overall_score(self.suite, self.measurements, self.policy)

    def to_dict(self) -> dict[str, float | str]:
        """Return ``combined_score``, and each scenario's speed-up over the default profile and its metric.

        The score is the geometric mean speed-up on the scored scenarios that ran, or on all if none of them did. It
        is 0, with an ``error``, if the policy completed less work in any scenario. Suite 3 adds each scenario's
        ``ceiling``, ``job_completion_p99_speedup`` and ``job_wait_max_speedup``, and suite 4 its ``ceiling``.
        """
        speedups = {name: one.speedup(self.policy) for name, one in self.measurements.items()}
        scored = [speedups[name] for name in self.suite.scored if name in speedups] or list(speedups.values())
        figures: dict[str, float | str] = {"combined_score": geometric_mean(scored)}
        for name, speedup in speedups.items():
            if not math.isnan(speedup):
                measured = self.measurements[name]
                own = {"speedup": speedup, self.suite.scenarios[name].metric: measured.mean(self.policy)}
                own |= self._tails(measured, DEFAULT)
                figures |= {f"{name}.{key}": value for key, value in own.items()}
        if behind := [name for name, speedup in speedups.items() if math.isnan(speedup)]:
            error = f"the policy completed less work than the default profile in: {', '.join(behind)}"
            figures |= {"combined_score": 0.0, "error": self._broken_rule() or error}
        return figures

    def _broken_rule(self) -> str:
        for name, measured in self.measurements.items():
            if violation := measured.violation(self.policy):
                return f"the policy broke a rule in {name}: {violation.evidence}"
        return ""

    @cached_property
    def frame(self) -> pd.DataFrame:
        """One row per scenario and baseline: both means, the speed-up, its interval and the verdict.

        Suite 3 adds the ceiling and the speed-ups of the tails over that baseline, named as in :meth:`to_dict`.
        """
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
                **self._tails(measured, baseline),
            }

    def _tails(self, measured: Measurements, baseline: str) -> dict[str, float]:
        if not measured.nominal:
            return {}
        speedups = {f"{name}_speedup": tail.speedup(self.policy, baseline) for name, tail in measured.tails.items()}
        return speedups | {"ceiling": measured.ceiling(baseline)}

    def __repr__(self) -> str:
        layouts = {
            JOB_SUITE: (self._table_with_tails, _LEGEND_WITH_TAILS),
            PLACEMENT_SUITE: (self._table_with_bounds, _LEGEND_OF_PLACEMENT),
        }
        table, legend = layouts.get(self.suite.version, (self._table, _LEGEND))
        lines = [f"{self.name} on {self.suite.title}", "", *_aligned(list(table())), "", *self._findings(), "", legend]
        if self.missing:
            lines.append(f"Skipped without their data (see --data): {', '.join(self.missing)}.")
        return printable("\n".join(lines))

    def _table(self) -> Iterator[Sequence[str]]:
        yield "scenario", "baseline", "speed-up [95% CI]", "better", "verdict"
        for row in self.frame.to_dict("records"):
            scenario = row["scenario"] if row["baseline"] == DEFAULT else ""
            speedup = _ratio_text(row["speedup"], row["low"], row["high"], digits=3)
            count = "-" if math.isnan(row["speedup"]) else f"{row['better_in']} of {row['replicates']}"
            yield scenario, row["baseline"], speedup, count, row["verdict"]

    def _table_with_tails(self) -> Iterator[Sequence[str]]:
        yield "speed-up over", "mean JCT [95% CI]", "verdict", "ceiling", *self.suite.tails.values()
        columns = ["ceiling", *(f"{name}_speedup" for name in self.suite.tails)]
        for row in self.frame.to_dict("records"):
            baseline = f"{row['scenario']}: {DEFAULT}" if row["baseline"] == DEFAULT else f"  {row['baseline']}"
            speedup = _ratio_text(row["speedup"], row["low"], row["high"])
            yield baseline, speedup, row["verdict"], *(_ratio_text(row[column]) for column in columns)

    def _table_with_bounds(self) -> Iterator[Sequence[str]]:
        yield "scenario", "policy", "value", "ratio [95% CI]", "verdict"
        for name, measured in self.measurements.items():
            shown = shared_scale(self.suite.scenarios[name].objective().unit, map(measured.mean, measured.values))
            yield name, "(bound)", shown.value(fmean(measured.nominal)), "", ""
            yield "", self.name, shown.value(measured.mean(self.policy)), "", ""
            for row in self._rows(name, measured):
                ratio = _ratio_text(row["speedup"], row["low"], row["high"])
                yield "", row["baseline"], shown.value(row["baseline_value"]), ratio, row["verdict"]

    def _findings(self) -> Iterator[str]:
        frame = self.frame
        won = frame["verdict"].isin([WIN, MORE_WORK])
        lost = frame["verdict"].isin([LOSS, LESS_WORK])
        for title, rows in (
            ("Beats the default", won & (frame["baseline"] == DEFAULT)),
            ("Beats every baseline", won.groupby(frame["scenario"]).transform("all")),
            ("Loses to a baseline", lost),
        ):
            yield f"{title}: {', '.join(frame['scenario'][rows].unique()) or 'nowhere'}"
        if untested := frame["scenario"][(frame["replicates"] == 1) & ~won & ~lost].unique().tolist():
            yield f"Not tested, with one replay each: {', '.join(untested)}"
        if broken := self._broken_rule():
            yield f"No score: {broken}."
            return
        if absent := [name for name in self.suite.scored if name not in self.measurements]:
            yield f"No score: it also needs {', '.join(absent)}."
            return
        if math.isnan(self.score):
            yield "No score: the policy completed less work than the default profile."
            return
        leader = self.suite.leader()
        scale = f"default 1.00; best built-in: {leader} {self.suite.scores()[leader]['score']:.2f}"
        if self.suite.tails:
            yield from self._against_the_strongest()
        if self.suite.has_bounds:
            scale += f"; ceiling {geometric_mean(one.ceiling() for one in self.measurements.values()):.2f}"
        yield f"Score: {self.score:.2f} ({scale})"

    def _against_the_strongest(self) -> Iterator[str]:
        """Test the mean and each tail over all workloads, against the strongest baseline of each scenario."""
        means = [(measured, self.suite.leader(name)) for name, measured in self.measurements.items()]
        comparisons = {"mean JCT": pool(self.policy, means)}
        for name, heading in self.suite.tails.items():
            comparisons[heading] = pool(self.policy, [(measured.tails[name], rival) for measured, rival in means])
        rows = []
        for heading, pooled in comparisons.items():
            verdict, low, high = pooled.judge(self.policy, RIVAL)
            rows.append((f"  {heading}", _ratio_text(pooled.speedup(self.policy, RIVAL), low, high), verdict))
        yield "Over all scenarios, against the strongest baseline of each:"
        yield from _aligned(rows)


def _ratio_text(ratio: float, low: float = math.nan, high: float = math.nan, *, digits: int = 2) -> str:
    if math.isnan(ratio):
        return "-"
    if math.isnan(low):
        return f"{ratio:.{digits}f}"
    return f"{ratio:.{digits}f} [{low:.{digits}f}, {high:.{digits}f}]"


def _aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]

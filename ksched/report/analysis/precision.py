"""Decide whether every policy's confidence interval is narrow enough to stop adding seeds.

``ksched compare EXPERIMENT --until "pending p99=5%"`` checks after each batch of seeds and stores the decision in
DIR/until.json for the report. See ksched.report.statistics.power for the rule and its coverage.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ksched.common.files import replacing
from ksched.errors import InputError
from ksched.report import statistics
from ksched.report.analysis.comparison import estimates_of
from ksched.report.analysis.difference import Estimate
from ksched.report.analysis.primary import find_name
from ksched.report.analysis.reasons import NO_INTERVAL
from ksched.report.data.opening import open_results
from ksched.report.data.results import STOP_FILE
from ksched.report.metrics.registry import Metric
from ksched.report.page.numbers import scale
from ksched.report.statistics.power import LEAST

_WIDTH = re.compile(r"\s*([0-9]*\.?[0-9]+)\s*(%?)\s*")


@dataclass(frozen=True)
class PrecisionTarget:
    """The width that the interval of a metric shall have: in percent of the baseline's mean, or in the metric's unit.

    Without a part every part of the metric has to be narrow enough.
    """

    metric: Metric
    part: str
    width: float
    relative: bool

    @property
    def width_text(self) -> str:
        """5 % of the baseline's mean; 2.5 s."""
        if self.relative:
            return f"{self.width:g} % of the baseline's mean"
        unit = "points" if self.metric.unit == "%" else self.metric.unit
        return f"{self.width:g} {unit}".rstrip()


def parse_target(text: str, known: Mapping[str, Metric]) -> PrecisionTarget:
    """Parse ``pending p99=5%`` or ``makespan=60``. Raise InputError for an unknown metric and for a width that is
    none."""
    location = f"--until {text}"
    name, equals, width = text.rpartition("=")
    found = _WIDTH.fullmatch(width)
    if not equals or found is None or float(found[1]) == 0:
        raise InputError(
            f"{text!r} is not of the form METRIC=WIDTH",
            where="--until",
            hint="for example 'pending p99=5%' (of the baseline's mean), or 'makespan=60' (in the metric's unit)",
        )
    metric, part = find_name(name.strip(), known, where=location)
    return PrecisionTarget(known[metric], part, float(found[1]), bool(found[2]))


@dataclass(frozen=True)
class Stop:
    """Whether there are enough seeds, and why, as a paragraph of the report."""

    enough: bool
    text: str


def judge(directory: Path, target: PrecisionTarget, seeds: Sequence[str], total: int) -> Stop:
    """Evaluate only the finished runs of ``seeds`` (of ``total`` in the file) and record the verdict in DIR/until.json.
    InputError when the baseline's mean is zero and the width relative to it."""
    results = open_results(directory).of_seeds(seeds)
    states: dict[str, tuple[float, statistics.Precision]] = {}
    resampled: set[str] = set()
    for estimate in estimates_of(results, target.metric):
        if target.part not in ("", estimate.part):
            continue
        base = abs(estimate.other_value)
        label = ", ".join(filter(None, [estimate.policy, estimate.workload, estimate.part]))
        if target.relative and base == 0:
            raise InputError(
                f"{target.metric.title} is 0 under the baseline, so a relative width is undefined",
                where="--until",
                hint=f"give a width in {target.metric.unit or 'the unit of the metric'}, without the % sign",
            )
        width = target.width * base / 100 if target.relative else target.width
        differences = [value - baseline for value, baseline in estimate.pairs.values()]
        states[label] = (base, _as_displayed(statistics.enough(differences, width), estimate))
        if estimate.is_resampled:
            resampled.add(label)
    enough = bool(states) and all(state.enough for _, state in states.values())
    stop = Stop(enough, _text(target, states, len(seeds), total, enough))
    if resampled and all(state.enough or label in resampled for label, (_, state) in states.items()):
        # Drawing on until the spread happens to be small would only understate the standard error.
        stop = Stop(True, _text_of_trace(target, states, enough))
    record = {"enough": enough, "text": stop.text, "run_ids": sorted({run.run_id for run in results.finished})}
    with replacing(directory / STOP_FILE, "cannot write") as file:
        file.write_text(json.dumps(record, indent=1) + "\n", encoding="utf-8")
    return stop


def _as_displayed(state: statistics.Precision, estimate: Estimate) -> statistics.Precision:
    """Judge by the interval that the report shows: that of the typical change, which windows do not have."""
    typical, found = estimate.typical, estimate.found
    if math.isnan(typical.estimate) and estimate.obstacle not in NO_INTERVAL:
        return state
    width = (typical.high - typical.low) * (abs(found.baseline) / 100 if typical.is_relative else 1)
    needed = math.ceil(found.n * (width / state.target) ** 2) if math.isfinite(width) else state.needed
    return replace(state, enough=found.n >= LEAST and width <= state.target, width=width, needed=needed)


def _text(
    target: PrecisionTarget,
    states: Mapping[str, tuple[float, statistics.Precision]],
    seeds: int,
    total: int,
    enough: bool,
) -> str:
    name = target.metric.noun(target.part)
    asked = (
        f"Seeds were added until the 95% CI of the typical change in {name} was "
        f"at most {target.width_text} wide for every policy"
    )
    if not states:
        return f"{asked}: it has no value in any pair of the first {seeds} of {total} seeds."
    label, widest, width = _widest(target, states)
    if enough:
        return (
            f"{asked}: reached after {seeds} of {total} seeds (widest: {label}, {width}). Sequential stopping "
            "slightly lowers coverage."
        )
    if math.isnan(widest.width):
        return f"{asked}: not reached with {seeds} of {total} seeds ({label} has no interval)."
    needed = f"about {max(widest.needed, seeds + 1):,} seeds would be needed"
    return f"{asked}: not reached with {seeds} of {total} seeds (widest: {label}, {width}; {needed})."


def _text_of_trace(
    target: PrecisionTarget, states: Mapping[str, tuple[float, statistics.Precision]], enough: bool
) -> str:
    label, widest, width = _widest(target, states)
    detail = f"{label} has no interval" if math.isnan(widest.width) else f"widest: {label}, {width}"
    return (
        f"A 95% CI of at most {target.width_text} was {'reached' if enough else 'not reached'} ({detail}). "
        "More draws of a recorded trace do not narrow its interval; only a longer trace does."
    )


def _widest(
    target: PrecisionTarget, states: Mapping[str, tuple[float, statistics.Precision]]
) -> tuple[str, statistics.Precision, str]:
    """Return the label of the interval that is furthest from the target, its state, and its width as text."""
    label, (base, widest) = max(states.items(), key=lambda item: _share(item[1][1]))
    if target.relative:
        return label, widest, f"{100 * widest.width / base:.3g} %"
    return label, widest, scale(target.metric.unit, base).value(widest.width)


def _share(state: statistics.Precision) -> float:
    return math.inf if math.isnan(state.width) else state.width / state.target

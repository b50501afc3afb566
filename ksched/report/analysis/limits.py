"""The table of limits: how much worse than another a policy may be, and still win.

The defaults are rows of it. The keys ``risk_limits`` and ``limits`` change these rows, and add one for any metric.
See docs/reference/rules/eligibility.md.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Literal, NamedTuple

from ksched.common.accounting.names import PREFERENCES
from ksched.report.analysis.risks import risk_metrics
from ksched.report.data.results import Run
from ksched.report.metrics.delay import slowdown_past_deadlines
from ksched.report.metrics.placement import preferences_met, untolerated_taints
from ksched.report.metrics.registry import Metric, is_shipped

TOLERANCES = "risk_limits"
BOUNDS = "limits"
TRAINING_BOUNDS = "tune.limits"
WORK = "work_done"
"""The name of the limit on less work. It covers several measures, and is no metric."""

_FOLLOWS = {
    "service_outage_worst": ("service_outage",),
    "kills_worst": ("memory_evictions", "oom_kills"),
}
"""Whoever allows more in one of the latter has allowed it in the former too, unless that has its own tolerance."""

Resolve = Callable[[str, str], tuple[Metric, str]]
"""Returns the metric and the part that a text under a key names."""


class Tolerance(NamedTuple):
    """By how much a value may be worse than another: in the metric's unit, or in percent of the other value."""

    size: float
    is_relative: bool = False

    @classmethod
    def parse(cls, written: float | str | None) -> Tolerance:
        """Read a value of ``risk_limits``."""
        if written is None:
            return cls(math.inf)
        if isinstance(written, str) and written.endswith("%"):
            return cls(float(written.removesuffix("%")), is_relative=True)
        return cls(float(written))

    def beyond(self, other: float) -> float:
        """Return it in the metric's unit."""
        return self.size / 100 * abs(other) if self.is_relative else self.size


class Limit(NamedTuple):
    """A row of the table.

    Attributes:
        key: The key that sets it, such as ``risk_limits.slowdown_mean``.
        part: A part of the metric; "" for each of them.
        tolerances: A policy may be worse than the other by the largest of these.
        has_allowance: Whether the metric's own tolerance, which follows the size of the workload, is among them.
        bound: The worst acceptable value, whatever the other policy has.
        restricts: Tests a metric for whether a gain in it is subject to the limit; None if it holds without a gain.
    """

    key: str
    metric: Metric
    part: str = ""
    tolerances: tuple[Tolerance, ...] = ()
    has_allowance: bool = False
    bound: float | Literal["baseline"] | None = None
    restricts: Callable[[Metric], bool] | None = None

    def applies_to(self, gain: Metric | None) -> bool:
        """Return whether it holds for a policy that is ahead in a metric, or with None in no metric."""
        return self.restricts is None or (gain is not None and self.restricts(gain))

    @property
    def is_lifted(self) -> bool:
        """Whether it allows any value."""
        return any(math.isinf(tolerance.size) for tolerance in self.tolerances)


class Limits(NamedTuple):
    """The table. ``work`` is the loss of work that the user allows, and ``stated`` has the user's rows that limit."""

    rows: tuple[Limit, ...] = ()
    work: Tolerance = Tolerance(0.0)
    stated: tuple[Limit, ...] = ()


NO_LIMITS = Limits()
"""The table under which only rules and less work count."""


def _default(metric: Metric, tolerance: Tolerance, restricts: Callable[[Metric], bool]) -> Limit:
    return Limit(f"{TOLERANCES}.{metric.name}", metric, tolerances=(tolerance,), restricts=restricts)


def _is_any(metric: Metric) -> bool:
    return True


def _gains_by_waiting(metric: Metric) -> bool:
    """Return whether delay can buy it: an idle cluster is cheap and balanced, and has every preferred node free."""
    return metric.covers != "jobs" or metric.topic == "preferences"


_OF_PREFERENCES = (
    _default(preferences_met, Tolerance(5), _is_any),
    _default(untolerated_taints, Tolerance(5), _is_any),
)
# Long jobs would hide the waits in mean JCT, but not in slowdown.
_OF_DELAY = _default(slowdown_past_deadlines, Tolerance(5, is_relative=True), _gains_by_waiting)


def limit_table(keys: Mapping[str, Any], known: Mapping[str, Metric], resolve: Resolve) -> Limits:
    """Build the table from an experiment's ``keys``. A row that they state replaces the default of its metric.

    A search adds the bounds of its training runs to them, as ``tune.limits``.
    """
    tolerances = {text: Tolerance.parse(written) for text, written in (keys.get(TOLERANCES) or {}).items()}
    work = tolerances.pop(WORK, Tolerance(0.0))
    stated = []
    for text, tolerance in tolerances.items():
        metric, part = resolve(text, TOLERANCES)
        if metric.name == slowdown_past_deadlines.name and is_shipped(metric):
            metric = slowdown_past_deadlines
        stated.append(Limit(f"{TOLERANCES}.{text}", metric, part, (tolerance,)))
    for key in (BOUNDS, TRAINING_BOUNDS):
        for text, bound in (keys.get(key) or {}).items():
            stated.append(Limit(f"{key}.{text}", *resolve(text, key), bound=bound))

    replaced = {row.metric.name for row in stated}
    defaults = [_following(row, stated) for row in _defaults(keys, known) if row.metric.name not in replaced]
    return Limits((*stated, *defaults), work, tuple(row for row in stated if not row.is_lifted))


def risk_limits_of(run: Run) -> Limits:
    """Return only the limits on work and on the built-in risks, under the keys of a run's experiment."""
    risks = risk_metrics()
    stated = run.experiment.get(TOLERANCES) or {}
    keys = {TOLERANCES: {name: value for name, value in stated.items() if name in (*risks, WORK)}}
    limits = limit_table(keys, risks, lambda text, key: (risks[text], ""))
    return limits._replace(rows=tuple(row for row in limits.rows if row.restricts is None))


def _defaults(keys: Mapping[str, Any], known: Mapping[str, Metric]) -> Iterator[Limit]:
    risks = [metric for metric in known.values() if metric.allowance is not None]
    # The sums over the cluster come first, since they need no test.
    for metric in sorted(risks, key=lambda metric: metric.by_service is not None):
        yield Limit(f"{TOLERANCES}.{metric.name}", metric, has_allowance=True)
    if PREFERENCES not in (keys.get("studies") or ()):
        yield from _OF_PREFERENCES
    yield _OF_DELAY


def _following(default: Limit, stated: list[Limit]) -> Limit:
    """Add the tolerances that a default row takes over from stated ones."""
    tolerances = list(default.tolerances)
    for row in stated:
        if row.bound is not None or row.metric.name not in _FOLLOWS.get(default.metric.name, ()):
            continue
        (tolerance,) = row.tolerances
        if row.metric.unit == default.metric.unit or tolerance.is_relative or row.is_lifted:
            tolerances.append(tolerance)
    return default._replace(tolerances=tuple(tolerances))

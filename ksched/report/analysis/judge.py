"""Decide whether a policy may win against another (docs/reference/rules/eligibility.md).

Comparisons, sweeps, searches, rewards and the benchmark all call :func:`judge`. It sees the measures of two policies
and the table of limits, and neither their code nor a third policy.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from statistics import fmean
from typing import NamedTuple

from ksched.report.analysis.limits import TOLERANCES, WORK, Limit, Limits, Tolerance
from ksched.report.analysis.measures import PolicyRecord, Readings, Records
from ksched.report.analysis.risks import Harm, exceeded_harm, mean_harms
from ksched.report.analysis.rules import Conflict, Violation, broken_rule, conflict_between
from ksched.report.analysis.work import Work
from ksched.report.metrics.registry import RESOURCE_NAMES, Metric
from ksched.report.page.numbers import Scale, pair_scale

VOLUME_TOLERANCE = 0.01
"""Relative difference below which two volumes of work count as equal."""
UPTIME_TOLERANCE = 0.05
"""Likewise for the uptime of services, which varies more with the order in which jobs start."""
COUNTS_OF_JOBS = frozenset(
    {"completed_jobs", "finished_pods", "scheduled_pods", "unscheduled_pods", "never_started_jobs", "deadline_misses"}
)
"""The metrics that count a refused job against the policy. A smaller volume of work bars no win in them."""
ACCEPTED = "accepted"
"""The measure of the jobs that no job policy rejected."""
_EPSILON = 1e-12
_MEASURES_OF_WORK = {
    ACCEPTED: "jobs not rejected",
    "survivors": "jobs not lost",
    "jobs": "jobs",
    "work": "requested resource-seconds",
    "uptime": "uptime that services requested",
    **{resource: f"requested {name}" for resource, name in RESOURCE_NAMES.items()},
}


class Shortfall(NamedTuple):
    """The ``measure`` of work in which a policy is behind another, and the share of it that each did."""

    measure: str
    share: float
    other_share: float

    def fault(self, policy: str, other: str) -> str:
        """Say what a policy did."""
        return f"{policy} did less work than {other}"

    @property
    def evidence(self) -> str:
        """The two shares."""
        digits = max(1, math.ceil(-math.log10(100 * (self.other_share - self.share))))
        shown = Scale(0.01, digits, "%")
        return f"{shown.value(self.share)} vs {shown.value(self.other_share)} of the {_MEASURES_OF_WORK[self.measure]}"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`{TOLERANCES}.{WORK}` sets that limit"


class Breach(NamedTuple):
    """A policy's ``value`` in a ``metric``, which is worse than the ``limit`` that a ``key`` sets.

    Attributes:
        noun: The metric in a sentence.
        value: NaN if the policy has none.
        other_value: That of the other policy.
        service: The service that the values are of, if the limit holds for each.
    """

    key: str
    metric: str
    noun: str
    unit: str
    value: float
    other_value: float
    limit: float
    service: str = ""

    def fault(self, policy: str, other: str) -> str:
        """Say what a policy did."""
        verb = "may break" if math.isnan(self.value) else "breaks"
        return f"{policy} {verb} the limit on {self.noun}"

    @property
    def evidence(self) -> str:
        """The two values and the limit."""
        if math.isnan(self.value):
            return "that metric has no value"
        shown = pair_scale(self.unit, self.value, self.limit)
        return f"{shown.value(self.value)} against {shown.value(self.other_value)}; limit: {shown.value(self.limit)}"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`{self.key}` sets that limit"


Gap = Violation | Conflict | Shortfall | Breach
"""A reason why a policy cannot win against another. A breach makes a gain a trade-off, and the others void it."""


def describe(gap: Gap, policy: str, other: str) -> str:
    """State a gap with its evidence and the key that lifts it."""
    return f"{gap.fault(policy, other)} ({gap.evidence}); {gap.advice}"


def judge(
    own: PolicyRecord, other: PolicyRecord, metric: Metric | None, limits: Limits, baseline: PolicyRecord | None = None
) -> Gap | None:
    """Return what keeps a policy from winning against another; None if the statistical test decides.

    Args:
        own: The policy's measures.
        other: Those of the other policy.
        metric: The metric in which the policy is ahead. With None, only the limits that hold without a gain apply.
        limits: The table.
        baseline: The source of the bounds that are written as ``baseline``, unless that is the other policy.
    """
    seeds = own.common_seeds(other)
    if not seeds:
        return None
    if violation := broken_rule(own.rules, other.rules):
        return violation
    if shortfall := less_work(own.work(seeds), other.work(seeds), metric, limits.work):
        return shortfall
    if conflict := conflict_between(own.rules, other.rules):
        return conflict
    return next(breaches(own, other, metric, limits, baseline), None)


class Eligibility:
    """Applies a table of ``limits`` to the ``records`` of a comparison's policies."""

    def __init__(self, records: Records, limits: Limits, baseline: str) -> None:
        self.records = records
        self.limits = limits
        self._baseline = baseline
        self._gaps: dict[tuple[object, ...], Gap | None] = {}

    def gap(
        self, policy: str, other: str, workload: str, metric: Metric | None, *, with_limits: bool = True
    ) -> Gap | None:
        """Judge a policy's gain on another in a metric. Without the limits, only rules and less work count."""
        limits = self.limits if with_limits else Limits(work=self.limits.work)
        # Hundreds of metrics share a few judgements.
        applying = tuple(row.applies_to(metric) for row in limits.rows)
        name = (policy, other, workload, applying, metric is not None and metric.name in COUNTS_OF_JOBS)
        if name not in self._gaps:
            own, theirs, baseline = (self.records.of(side, workload) for side in (policy, other, self._baseline))
            self._gaps[name] = judge(own, theirs, metric, limits, baseline)
        return self._gaps[name]


def less_work(own: Work, other: Work, metric: Metric | None, allowed: Tolerance) -> Shortfall | None:
    """Return the first measure in which a policy did less work than another, and than the user allows."""

    def shortfall(measure: str, share: float, other_share: float, tolerance: float) -> Shortfall | None:
        slack = max(tolerance * other_share, allowed.beyond(100 * other_share) / 100, _EPSILON)
        return Shortfall(measure, share, other_share) if share < other_share - slack else None

    # A rejection is a choice, so neither a tolerance nor the other policy's accidents excuse it.
    if rejection := shortfall(ACCEPTED, 1 - own.rejected, 1 - other.rejected, 0.0):
        return rejection
    volume = shortfall(own.resource or "work", own.volume, other.volume, VOLUME_TOLERANCE)
    if volume and (metric is None or metric.name not in COUNTS_OF_JOBS):
        return volume
    if own.resource and own.volume > other.volume + _EPSILON:
        return None  # fewer but larger pods fill the cluster better
    # Which running jobs end just before a horizon is random; losing or refusing a job is not.
    is_luck = own.cut_off and own.unstarted <= other.unstarted + _EPSILON
    return (
        shortfall("jobs", own.jobs, other.jobs, VOLUME_TOLERANCE if is_luck else 0.0)
        or shortfall("survivors", 1 - own.lost, 1 - other.lost, 0.0)
        or shortfall("uptime", own.uptime, other.uptime, UPTIME_TOLERANCE)
    )


def breaches(
    own: PolicyRecord, other: PolicyRecord, metric: Metric | None, limits: Limits, baseline: PolicyRecord | None = None
) -> Iterator[Breach]:
    """Yield the limits that a policy breaks, in the order of the table. The arguments are those of :func:`judge`."""
    seeds = own.common_seeds(other)
    baseline = baseline or other
    for limit in limits.rows:
        if not limit.applies_to(metric):
            continue
        readings = own.readings(limit, seeds)
        others = other.readings(limit, seeds)
        if limit in limits.stated and None in (*readings, *others):
            yield _breach(limit, "", math.nan, math.nan, math.nan)
        elif not _is_by_service(limit):
            yield from _beyond(limit, readings, others, baseline.readings(limit, own.common_seeds(baseline)))

    if harm := exceeded_harm(_harms(own, other, limits)):
        limit = next(limit for limit in limits.rows if _is_by_service(limit) and limit.metric.name == harm.metric)
        breach = _breach(limit, "", harm.value, harm.baseline, harm.baseline + harm.allowance)
        yield breach._replace(noun=breach.noun.replace("the worst service", harm.service), service=harm.service)


def harmed_services(own: PolicyRecord, other: PolicyRecord, limits: Limits) -> list[Harm]:
    """List the services that are worse off than under another policy, the most harmed first."""
    return mean_harms(_harms(own, other, limits))


def _is_by_service(limit: Limit) -> bool:
    return limit.metric.by_service is not None and limit.bound is None


def _beyond(limit: Limit, readings: Readings, others: Readings, of_baseline: Readings) -> Iterator[Breach]:
    """Yield a breach for each part of a metric whose mean is worse than a limit."""
    values = _means(readings)
    other_values = _means(others)
    sign = 1 if limit.metric.better == "lower" else -1
    for part, other_value in other_values.items():
        if limit.bound is None:
            allowance = fmean(reading.allowance for reading in others if reading and reading.values)
            worst = other_value + sign * _tolerance(limit, other_value, allowance)
        else:
            worst = _means(of_baseline).get(part, math.nan) if limit.bound == "baseline" else limit.bound
        value = values.get(part, limit.metric.parts_default)
        is_unchecked = math.isnan(value) and limit.bound is not None
        if is_unchecked or (sign * (value - worst) > 0 and not math.isclose(value, worst)):
            yield _breach(limit, part, value, other_value, worst)


def _tolerance(limit: Limit, other_value: float, allowance: float) -> float:
    amounts = [tolerance.beyond(other_value) for tolerance in limit.tolerances]
    if limit.has_allowance:
        amounts.append(allowance)
    return max(amounts)


def _means(readings: Readings) -> dict[str, float]:
    """Average each part over the replicates that have it."""
    by_part: dict[str, list[float]] = {}
    for reading in filter(None, readings):
        for part, value in reading.values.items():
            by_part.setdefault(part, []).append(value)
    return {part: fmean(values) for part, values in by_part.items()}


def _breach(limit: Limit, part: str, value: float, other_value: float, worst: float) -> Breach:
    metric = limit.metric
    return Breach(limit.key, metric.name, metric.noun(part), metric.unit_of(part), value, other_value, worst)


def _harms(own: PolicyRecord, other: PolicyRecord, limits: Limits) -> list[list[Harm]]:
    """Compare each service that has some risk with itself under the other policy, in each replicate."""
    seeds = own.common_seeds(other)
    by_replicate: dict[int, list[Harm]] = {}
    for limit in filter(_is_by_service, limits.rows):
        pairs = zip(own.readings(limit, seeds), other.readings(limit, seeds), strict=True)
        for number, (reading, before) in enumerate(pairs):
            harms = by_replicate.setdefault(number, [])
            if reading is None or before is None or not before.values:
                continue
            for service in sorted({*reading.values, *before.values} - {""}):
                value = reading.values.get(service, 0.0)
                other_value = before.values.get(service, 0.0)
                allowance = _tolerance(limit, other_value, before.allowance)
                harms.append(Harm(service, limit.metric.name, value, other_value, allowance))
    return list(by_replicate.values())

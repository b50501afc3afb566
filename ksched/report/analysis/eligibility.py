"""Decide whether a policy may win against another (docs/background/statistics.md).

Comparisons, sweeps, searches, rewards and the benchmark all call :func:`check_win`, and read its :class:`Eligibility`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ksched.report.analysis import unmeasured
from ksched.report.analysis.idling import Loads
from ksched.report.analysis.rules import broken_rule, difference_in_rules
from ksched.report.analysis.work import Gap, WorkBySeed, WorkSummary
from ksched.report.metrics.registry import Metric


class Claim(NamedTuple):
    """A metric in which a policy may be ahead of another.

    Attributes:
        values: The value of each of the two, by name. The policy comes first.
        loads: The work that they had on their nodes.
        overall: Their replicates beside the values over all jobs, if a search needs the charge.
    """

    workload: str
    metric: Metric
    part: str
    values: dict[str, float]
    loads: Loads
    overall: tuple[unmeasured.BySeed, unmeasured.BySeed] = ({}, {})

    @property
    def is_ahead(self) -> bool:
        """Whether the policy has the better value."""
        value, other_value = self.values.values()
        if self.metric.better == "lower":
            return value < other_value
        return self.metric.better == "higher" and value > other_value


class Eligibility(NamedTuple):
    """What speaks against a policy's win over another on one workload.

    Attributes:
        gap: A broken rule, less work or an exceeded risk limit. It bars a win whatever the values are.
        conflict: How the rules of the two differed, so that neither can win; otherwise empty.
        idling: The missing load, or the ignored preference, that may explain its lead in the claimed metric.
        charge: What to add to its value in that metric, because jobs that are not measured paid for it.
    """

    gap: Gap | None = None
    conflict: str = ""
    idling: Gap | None = None
    charge: float = 0.0

    @property
    def bar(self) -> Gap | None:
        """What the policy itself did that keeps it from winning."""
        return self.gap or self.idling

    def with_claim(self, claim: Claim) -> Eligibility:
        """Add the checks that depend on the metric."""
        idling: Gap | None = claim.loads.shortfall(claim.workload, claim.metric, claim.part, claim.values)
        if idling is None and claim.is_ahead:
            idling = claim.loads.preferences.violation(claim.workload, *claim.values)
        return self._replace(idling=idling, charge=unmeasured.charge(claim.metric, *claim.overall))


def check_win(own: WorkBySeed, other: WorkBySeed, metric: str = "") -> Eligibility:
    """Check a policy's rules, work and risks against another's. ``with_claim`` adds the checks of one metric.

    A ``metric`` that counts refused jobs itself allows a smaller volume of work.
    """
    own_summary = WorkSummary(own)
    other_summary = WorkSummary(other)
    conflict = difference_in_rules(own_summary.rules, other_summary.rules)
    return Eligibility(_gap(own_summary, other_summary, metric), conflict)


def _gap(own: WorkSummary, other: WorkSummary, metric: str) -> Gap | None:
    if own.by_seed.keys().isdisjoint(other.by_seed):
        return None
    if gap := broken_rule(own.rules, other.rules) or own.less_work(other, metric):
        return gap
    # Two policies that both risk too much are comparable.
    return None if other.exceeded_limit else own.exceeded_limit


def first_bar(checks: Iterable[Eligibility]) -> Gap | None:
    """Return the first bar in some checks. One that holds in every metric comes before idling."""
    ordered = sorted(checks, key=lambda check: check.gap is None)
    return next((check.bar for check in ordered if check.bar), None)


def gaps_to_others(policy: str, work: Mapping[str, WorkSummary], metric: str = "") -> dict[str, Gap]:
    """Return a policy's gap to each of the policies, of which the first is the baseline.

    Nobody has to match the work of a policy that broke one of the baseline's rules, or a limit.
    """
    baseline = next(iter(work.values()))
    own = work.get(policy) or WorkSummary({})
    gaps = {}
    for rival, done in work.items():
        if broken_rule(done.rules, baseline.rules) or done.exceeded_limit:
            continue
        if gap := _gap(own, done, metric):
            gaps[rival] = gap
    return gaps

"""Test whether a policy harms a single service, which a sum over the cluster could hide."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from functools import cache
from statistics import fmean, stdev
from typing import NamedTuple

from ksched.report.data.measurements import kept
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric, shipped_metrics
from ksched.report.statistics.intervals import t_quantile

_NOTABLE_LOSSES = {
    "unserved_cpu_worst": 0.1,
    "service_outage_worst": 1,
    "service_degraded_worst": 1,
    "kills_worst": 0.01,
    "stuck_pods_worst": 0.01,
}
_FALSE_BARS = 0.05
"""The chance that a policy which is as safe as the baseline is barred for what happens to a single service."""


class Harm(NamedTuple):
    """A service's ``value`` in a ``metric`` under a policy, beside that under the ``baseline``."""

    service: str
    metric: str
    value: float
    baseline: float
    allowance: float
    """Infinite if the limit has been lifted."""

    @property
    def loss(self) -> float:
        """By how much it is worse off."""
        return self.value - self.baseline

    @property
    def severity(self) -> tuple[bool, float, float]:
        """Orders harms of different kinds by the share of their allowance. Planned restarts within it come last."""
        return self.is_notable, self.loss / max(self.allowance, 1e-9), self.loss

    @property
    def is_notable(self) -> bool:
        """Whether an answer names it."""
        return self.exceeds_limit or self.loss >= _NOTABLE_LOSSES.get(self.metric, math.inf)

    @property
    def exceeds_limit(self) -> bool:
        """Whether the loss is more than its allowance."""
        return self.loss > self.allowance and not math.isclose(self.loss, self.allowance)


@cache
def risk_metrics() -> dict[str, Metric]:
    """Return the metrics that have a limit, by name."""
    return {name: metric for name, metric in shipped_metrics().items() if metric.allowance is not None}


def risks_of(run: RunTables) -> dict[str, float]:
    """Measure the risks that are defined for a run."""
    values = kept(run.run, "risks", lambda: {name: metric.function(run) for name, metric in risk_metrics().items()})
    return {name: value for name, value in values.items() if isinstance(value, float) and not math.isnan(value)}


def overload_of(run: RunTables) -> str:
    """Name the risk of overloaded nodes in which a run exceeds the usual allowance; "" if there is none."""
    values = risks_of(run)
    names = ["memory_evictions"]
    unserved = run.optional("unserved")
    if unserved is not None and unserved["node"].notna().any():  # otherwise only pods that wait go unserved
        names.append("unserved_cpu")
    for name in names:
        allowance = risk_metrics()[name].allowance
        if allowance is not None and values.get(name, 0) > allowance(run):
            return name
    return ""


def mean_harms(replicates: Sequence[Sequence[Harm]]) -> list[Harm]:
    """List the services that are worse off on average, the most harmed first."""
    means = [_mean(harms) for harms in _each_service(replicates)]
    return sorted((harm for harm in means if harm.loss > 0), key=lambda harm: harm.severity, reverse=True)


def exceeded_harm(replicates: Sequence[Sequence[Harm]]) -> Harm | None:
    """Return the worst harm to a service that exceeds its limit on average, and is no accident of the replicates.

    Among hundreds of services, one is always unlucky. So a loss must also pass a one-sided paired t-test, with
    Bonferroni's correction for the services that differ at all. A single replay has no such test.
    """
    candidates = []
    for harms in _each_service(replicates):
        losses = [harm.loss for harm in harms]
        if any(losses) and math.isfinite(harms[0].allowance):
            candidates.append((_mean(harms), losses))
    candidates.sort(key=lambda candidate: candidate[0].severity, reverse=True)
    for family in (candidates, list(_changing_victims(replicates))):
        for harm, losses in family:
            if harm.exceeds_limit and _is_positive(losses, _FALSE_BARS / 2 / len(family)):
                return harm
    return None


def _each_service(replicates: Sequence[Sequence[Harm]]) -> Iterator[list[Harm]]:
    """Yield the harms of each service in each metric, with zeros for the replicates in which it had none."""
    grouped: dict[tuple[str, str], list[Harm]] = {}
    for harms in replicates:
        for harm in harms:
            grouped.setdefault((harm.metric, harm.service), []).append(harm)
    for own in grouped.values():
        yield own + [own[0]._replace(value=0.0, baseline=0.0)] * (len(replicates) - len(own))


def _changing_victims(replicates: Sequence[Sequence[Harm]]) -> Iterator[tuple[Harm, list[float]]]:
    """Find a policy that harms another service each time. By chance, the largest loss and gain would be alike."""
    for name in dict.fromkeys(harm.metric for harms in replicates for harm in harms):
        of_metric = [[harm for harm in harms if harm.metric == name] for harms in replicates]
        worst = max((harm for harms in of_metric for harm in harms), key=lambda harm: harm.loss)
        balances = []
        for harms in of_metric:
            losses = [0.0, *(harm.loss for harm in harms)]
            balances.append(max(losses) + min(losses))
        if any(balances) and math.isfinite(worst.allowance):
            # Without an excess on average, it only counts among the tests.
            yield worst if fmean(balances) > worst.allowance else worst._replace(allowance=math.inf), balances


def _mean(harms: Sequence[Harm]) -> Harm:
    _, _, *amounts = zip(*harms, strict=True)
    return Harm(harms[0].service, harms[0].metric, *map(fmean, amounts))


def _is_positive(losses: Sequence[float], level: float) -> bool:
    if len(losses) == 1:
        return True
    return fmean(losses) > t_quantile(len(losses) - 1, 1 - level) * stdev(losses) / math.sqrt(len(losses))

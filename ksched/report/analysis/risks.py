"""Limit what a saving may risk. A policy that exceeds a limit cannot win a comparison, a sweep or a search.

Each metric that is a risk declares its default allowance, and the key ``risk_limits`` changes it. Some risks are
sums over the cluster. In the others, each service is compared with itself under the baseline.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from statistics import fmean, stdev
from typing import NamedTuple

from ksched.report.data.measurements import kept
from ksched.report.data.results import Run, RunTables
from ksched.report.metrics.registry import Metric, shipped_metrics
from ksched.report.page.numbers import pair_scale
from ksched.report.statistics.intervals import t_quantile

KEY = "risk_limits"
_PARTS_OF = {"service_outage_worst": {"service_outage"}, "kills_worst": {"memory_evictions", "oom_kills"}}
_NOTABLE_LOSSES = {
    "unserved_cpu_worst": 0.1,
    "service_outage_worst": 1,
    "service_degraded_worst": 1,
    "kills_worst": 0.01,
    "stuck_pods_worst": 0.01,
}
_FALSE_BARS = 0.05
"""The chance that a policy which is as safe as the baseline is barred for what happens to a single service."""


class Risk(NamedTuple):
    """A policy's ``value`` in a ``metric``, and its ``limit``: the baseline's value plus the allowance.

    With a ``service``, both are that service's own.
    """

    metric: str
    value: float
    limit: float
    service: str = ""

    @property
    def fault(self) -> str:
        """What the policy did, in a few words."""
        return "exceeds a risk limit"

    def against(self, other: str) -> str:
        """Say what the policy did, compared with another."""
        return f"risks too much to win against {other}"

    @property
    def evidence(self) -> str:
        """The value beside its limit."""
        metric = risk_metrics()[self.metric]
        shown = pair_scale(metric.unit, self.value, self.limit)
        noun = risk_noun(self.metric, self.service)
        return f"{noun}: {shown.value(self.value)}, above the limit of {shown.value(self.limit)}"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`{KEY}.{self.metric}` raises that limit"

    def __str__(self) -> str:
        return f"{self.evidence}; {self.advice}"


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

    def as_risk(self) -> Risk:
        """Return its value beside its limit."""
        return Risk(self.metric, self.value, self.baseline + self.allowance, self.service)


def risk_noun(metric: str, service: str = "") -> str:
    """Name a risk in a sentence, with the service that bears it."""
    noun = risk_metrics()[metric].noun()
    return noun.replace("the worst service", service) if service else noun


@cache
def risk_metrics() -> dict[str, Metric]:
    """Return the metrics that have a limit, by name."""
    return {name: metric for name, metric in shipped_metrics().items() if metric.allowance is not None}


def has_limits(run: Run) -> bool:
    """Return whether a run's risks are limited. Under fixed defaults, that takes the key or a reason."""
    return run.experiment.get(KEY) is not None or bool(run.facts.get("sets_requests")) or "invented" in run.trace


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


class RiskLimits:
    """What the baseline's run allows the other runs of its workload and seed."""

    def __init__(self, baseline: RunTables) -> None:
        given = baseline.run.experiment.get(KEY) or {}
        self._values = risks_of(baseline)
        self._by_service = _by_service(baseline) if self._values else {}
        self._allowances = {}
        for name in self._values:
            default = risk_metrics()[name].allowance
            assert default is not None
            allowance = given[name] if name in given else default(baseline)
            self._allowances[name] = math.inf if allowance is None else float(allowance)
        # Whoever allows more outage or kills in all has allowed them to a single service too.
        for name, sums in _PARTS_OF.items():
            if name in self._allowances and name not in given:
                self._allowances[name] = max(self._allowances.get(key, 0) for key in (name, *given.keys() & sums))

    def risks(self, run: RunTables) -> tuple[Risk, ...]:
        """Return a run's risks that are sums over the cluster, each with its limit."""
        if not (self._values and has_limits(run.run)):
            return ()
        risks = []
        for name, value in risks_of(run).items():
            if name in self._values and name not in self._by_service:
                risks.append(Risk(name, value, self._values[name] + self._allowances[name]))
        return tuple(risks)

    def harms(self, run: RunTables) -> tuple[Harm, ...]:
        """Compare the services that have some risk, in this run or in the baseline's."""
        if not self._values:
            return ()
        harms = []
        for name, own in _by_service(run).items():
            before = self._by_service[name]
            allowance = self._allowances.get(name, math.inf) if has_limits(run.run) else math.inf
            for service in sorted({*own, *before}):
                values = own.get(service, 0.0), before.get(service, 0.0)
                harms.append(Harm(service, name, *values, allowance))
        return tuple(harms)


def _by_service(run: RunTables) -> dict[str, Mapping[str, float]]:
    def measure() -> dict[str, Mapping[str, float]]:
        return {name: metric.by_service(run) for name, metric in risk_metrics().items() if metric.by_service}

    return kept(run.run, "risks by service", measure)


def exceeded_risk(replicates: Iterable[Sequence[Risk]]) -> Risk | None:
    """Return the first risk whose mean over some replicates is above its limit."""
    by_metric: dict[str, list[Risk]] = {}
    for risks in replicates:
        for risk in risks:
            by_metric.setdefault(risk.metric, []).append(risk)
    for name, risks in by_metric.items():
        mean = Risk(name, fmean(risk.value for risk in risks), fmean(risk.limit for risk in risks))
        if mean.value > mean.limit and not math.isclose(mean.value, mean.limit):
            return mean
    return None


def mean_harms(replicates: Sequence[Sequence[Harm]]) -> list[Harm]:
    """List the services that are worse off on average, the most harmed first."""
    means = [_mean(harms) for harms in _each_service(replicates)]
    return sorted((harm for harm in means if harm.loss > 0), key=lambda harm: harm.severity, reverse=True)


def exceeded_harm(replicates: Sequence[Sequence[Harm]]) -> Risk | None:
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
                return harm.as_risk()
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

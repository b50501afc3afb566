"""Limit what a saving may risk. A policy that exceeds a limit cannot win a comparison, a sweep or a search.

Each metric that is a risk declares its default allowance, and the key ``risk_limits`` changes it.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from functools import cache
from statistics import fmean
from typing import NamedTuple

from ksched.report.data.measurements import kept
from ksched.report.data.results import Run, RunTables
from ksched.report.metrics.registry import Metric, shipped_metrics
from ksched.report.page.numbers import pair_scale

KEY = "risk_limits"


class Risk(NamedTuple):
    """A policy's ``value`` in a ``metric``, and its ``limit``: the baseline's value plus the allowance."""

    metric: str
    value: float
    limit: float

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
        return f"{metric.noun()}: {shown.value(self.value)}, above the limit of {shown.value(self.limit)}"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`{KEY}.{self.metric}` raises that limit"

    def __str__(self) -> str:
        return f"{self.evidence}; {self.advice}"


@cache
def risk_metrics() -> dict[str, Metric]:
    """Return the metrics that have a limit, by name."""
    return {name: metric for name, metric in shipped_metrics().items() if metric.allowance is not None}


def has_limits(run: Run) -> bool:
    """Return whether a run's risks are limited. A program with an earlier release's defaults keeps its verdicts."""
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


def limits_of(baseline: RunTables) -> dict[str, float]:
    """Return the highest value that another policy may have in each risk."""
    given = baseline.run.experiment.get(KEY) or {}
    limits = {}
    for name, value in risks_of(baseline).items():
        default = risk_metrics()[name].allowance
        assert default is not None
        allowance = given[name] if name in given else default(baseline)
        if allowance is not None:
            limits[name] = value + float(allowance)
    return limits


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

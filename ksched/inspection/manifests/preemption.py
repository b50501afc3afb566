"""Explain the choice of preemption victims and the disruption budgets it violates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from ksched.framework.cycle import Cycle
from ksched.framework.decisions import Decision
from ksched.framework.explain.obstacles import first
from ksched.framework.framework import Framework
from ksched.inspection.manifests.objects import Manifests
from ksched.objects import LabelSelectorMatcher, Pod
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.tables import PodView

_CRITERIA = (
    "violates fewer disruption budgets",
    "has victims of lower priority",
    "has a lower sum of victim priorities",
    "has fewer victims",
    "has more recently started victims",
)
"""In the order in which kube-scheduler compares nodes (pickOneNodeForPreemption)."""
_SUM = 3
"""Index of the priority sum among the criteria."""


def find_choice(
    given: Manifests, framework: Framework, cycle: Cycle, pod: PodView, decision: Decision
) -> Iterator[str]:
    """Describe the choice among several candidate nodes."""
    plugin: Any = framework.plugins.get("DefaultPreemption")
    if plugin is None:
        return
    helper = framework.preemption_helper(cycle, pod)
    analysis = plugin.analyse(cycle, pod, helper)
    if not 1 <= analysis.decided_by <= len(_CRITERIA) or len(analysis.candidates) < 2:
        return
    other = next(c for c in analysis.candidates if helper.name(c.row) != decision.nominated_node)
    criterion = _CRITERIA[analysis.decided_by - 1]
    if analysis.decided_by == _SUM and len(other.victims) != len(decision.victims):
        criterion = _CRITERIA[_SUM]  # every pod adds the same large number to the sum
    victims = first([f"{victim.key} (priority {victim.priority})" for victim in other.victims])
    broken = [budget.key for budget, _ in _broken(given, [victim.key for victim in other.victims])]
    if analysis.decided_by == 1 and broken:
        victims += f", which PodDisruptionBudget {first(broken)} protects"
    yield (
        f"{decision.nominated_node} {criterion} than the other nodes where preemption would "
        f"help; {helper.name(other.row)} would lose {victims}"
    )


def find_broken(given: Manifests, victims: Iterable[str], node: str) -> Iterator[str]:
    """Describe the disruption budgets that evicting ``victims`` violates."""
    for budget, hit in _broken(given, victims):
        allowed = budget.status.disruptions_allowed or 0
        yield (
            f"evicting {first(hit)} from {node} violates PodDisruptionBudget {budget.key}, which allows {allowed} "
            "disruptions: preemption does this only if no node avoids a violation"
        )


def _broken(given: Manifests, victims: Iterable[str]) -> Iterator[tuple[PodDisruptionBudget, list[str]]]:
    """Find the violated budgets, each with its victims."""
    pods = [pod for key in victims if (pod := given.get(Pod, key)) is not None]
    for budget in given.every(PodDisruptionBudget):
        if budget.spec.selector is None:
            continue
        matcher = LabelSelectorMatcher(budget.spec.selector)
        hit = [pod.key for pod in pods if pod.namespace == budget.namespace and matcher.matches(pod.metadata.labels)]
        if len(hit) > (budget.status.disruptions_allowed or 0):
            yield budget, hit

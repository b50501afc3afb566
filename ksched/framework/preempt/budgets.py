"""PodDisruptionBudgets in the choice of victims (upstream: filterPodsWithPDBViolation)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ksched.framework.listers import Listers
from ksched.objects import Pod, PodDisruptionBudget
from ksched.objects.machinery.selectors import matcher_of
from ksched.tables import PlacedPod, PodView


class DisruptionBudgets:
    """Disruption budget accounting over an ordered list of victims, each of which consumes budget."""

    def __init__(self, budgets: Iterable[PodDisruptionBudget]) -> None:
        self._budgets = [
            (budget, matcher_of(budget.spec.selector))
            for budget in budgets
            if budget.spec.selector is not None
            and (budget.spec.selector.match_labels or budget.spec.selector.match_expressions)
        ]

    def violations(self, pods: Iterable[PodView]) -> list[bool]:
        """Return whether each pod violates a budget."""
        left = [budget.status.disruptions_allowed or 0 for budget, _ in self._budgets]
        found = []
        for pod in pods:
            violates = False
            for number, (budget, matcher) in enumerate(self._budgets):
                if (budget.metadata.namespace or "default") != pod.namespace or not pod.labels:
                    continue
                if not matcher.matches(pod.labels) or pod.name in budget.status.disrupted_pods:
                    continue
                left[number] -= 1
                violates = violates or left[number] < 0
            found.append(violates)
        return found

    def split(self, pods: Sequence[PlacedPod]) -> tuple[list[PlacedPod], list[PlacedPod]]:
        """Split pods, in order, into those that violate a budget and the rest."""
        if not self._budgets:
            return [], list(pods)
        pairs = list(zip(pods, self.violations(placed.pod for placed in pods), strict=True))
        return [pod for pod, violates in pairs if violates], [pod for pod, violates in pairs if not violates]


def budgets_of(objects: Listers, pod: Pod) -> Iterable[PodDisruptionBudget]:
    """Return the budgets that cover the eviction of a pod. Unlike in preemption, an empty selector matches all."""
    return budgets_selecting(objects, pod.namespace, pod.metadata.labels)


def budgets_selecting(
    objects: Listers, namespace: str | None, labels: Mapping[str, str]
) -> Iterator[PodDisruptionBudget]:
    """Return the budgets that would cover pods with these labels."""
    if not objects.version(PodDisruptionBudget):
        return iter(())
    namespace = namespace or "default"
    selecting = {}
    for anchor in (None, *labels.items()):
        for budget in objects.having(PodDisruptionBudget, _anchor, (namespace, anchor)):
            if matcher_of(budget.spec.selector).matches(labels):
                selecting[budget.name] = budget
    if len(selecting) > 1:  # the order of the index depends on updates
        return (budget for budget in objects.list(PodDisruptionBudget, namespace) if budget.name in selecting)
    return iter(selecting.values())


def _anchor(budget: PodDisruptionBudget) -> tuple[str, tuple[str, str] | None]:
    return budget.namespace or "default", matcher_of(budget.spec.selector).anchor

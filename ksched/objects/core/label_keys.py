"""``matchLabelKeys``: a pod's own labels in the selectors of its rules.

The api-server resolves them once, when the pod is created, so that schedulers read plain selectors (upstream:
applyMatchLabelKeysAndMismatchLabelKeys in pkg/registry/core/pod/strategy.go).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TypeVar

from ksched.objects.core.defaulting import each, having
from ksched.objects.core.pod import (
    Affinity,
    Pod,
    PodAffinity,
    PodAffinityTerm,
    PodAntiAffinity,
    PodSpec,
    TopologySpreadConstraint,
    WeightedPodAffinityTerm,
)
from ksched.objects.machinery.meta import LabelSelector, LabelSelectorRequirement

_Rules = TypeVar("_Rules", PodAffinity, PodAntiAffinity)


def merge_label_keys(pod: Pod, *, affinity: bool = True, spread: bool = True) -> Pod:
    """Return ``pod`` with the label keys of its affinity terms and spread constraints merged into their selectors."""
    labels, spec = pod.metadata.labels, pod.spec
    constraints = spec.topology_spread_constraints
    if spread and constraints:
        constraints = each(constraints, lambda constraint: _of_constraint(constraint, labels))
    rules = spec.affinity
    if affinity and rules is not None:
        rules = _of_affinity(rules, labels)
    return having(pod, spec=having(spec, affinity=rules, topology_spread_constraints=constraints))


def label_keys(spec: PodSpec, *, affinity: bool = True, spread: bool = True) -> tuple[str, ...]:
    """Return the labels of a pod with this spec that :func:`merge_label_keys` reads; most specs name none."""
    keys = [key for constraint in spec.topology_spread_constraints for key in constraint.match_label_keys if spread]
    if affinity and spec.affinity is not None:
        for term in affinity_terms(spec):
            keys += (*term.match_label_keys, *term.mismatch_label_keys)
    return tuple(dict.fromkeys(keys))


def affinity_terms(spec: PodSpec) -> Iterator[PodAffinityTerm]:
    """Yield the required and preferred terms of pod affinity and anti-affinity."""
    for rules in (spec.affinity.pod_affinity, spec.affinity.pod_anti_affinity) if spec.affinity else ():
        if rules is not None:
            yield from rules.required_during_scheduling_ignored_during_execution
            for weighted in rules.preferred_during_scheduling_ignored_during_execution:
                if weighted.pod_affinity_term is not None:
                    yield weighted.pod_affinity_term


def _of_constraint(constraint: TopologySpreadConstraint, labels: Mapping[str, str]) -> TopologySpreadConstraint:
    return having(
        constraint, label_selector=_merged(constraint.label_selector, constraint.match_label_keys, (), labels)
    )


def _of_affinity(rules: Affinity, labels: Mapping[str, str]) -> Affinity:
    return having(
        rules,
        pod_affinity=rules.pod_affinity and _of_terms(rules.pod_affinity, labels),
        pod_anti_affinity=rules.pod_anti_affinity and _of_terms(rules.pod_anti_affinity, labels),
    )


def _of_terms(rules: _Rules, labels: Mapping[str, str]) -> _Rules:
    def of_term(term: PodAffinityTerm) -> PodAffinityTerm:
        keys = term.match_label_keys, term.mismatch_label_keys
        return having(term, label_selector=_merged(term.label_selector, *keys, labels))

    def of_weighted(weighted: WeightedPodAffinityTerm) -> WeightedPodAffinityTerm:
        term = weighted.pod_affinity_term
        return having(weighted, pod_affinity_term=term and of_term(term))

    return having(
        rules,
        required_during_scheduling_ignored_during_execution=each(
            rules.required_during_scheduling_ignored_during_execution, of_term
        ),
        preferred_during_scheduling_ignored_during_execution=each(
            rules.preferred_during_scheduling_ignored_during_execution, of_weighted
        ),
    )


def _merged(
    selector: LabelSelector | None, matching: Iterable[str], others: Iterable[str], labels: Mapping[str, str]
) -> LabelSelector | None:
    """Add a requirement for each key that the pod has. A missing selector stays None."""
    if selector is None:
        return None
    wanted = [
        LabelSelectorRequirement(key=key, operator=operator, values=(labels[key],))
        for operator, keys in (("In", matching), ("NotIn", others))
        for key in keys
        if key in labels
    ]
    new = tuple(requirement for requirement in wanted if requirement not in selector.match_expressions)
    return selector.replaced(match_expressions=selector.match_expressions + new) if new else selector

"""Karpenter treats a pod's preferences as requirements, and drops them one by one if the pod fits nowhere."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from ksched.objects.core.pod import PodSpec
from ksched.objects.machinery.selectors import NodeSelector, NodeSelectorTerm
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.tables import PodView, SpecInfo

_HARD = "DoNotSchedule"
_POD_RULES = ("pod_affinity", "pod_anti_affinity")


def relaxations(pod: PodView) -> list[PodView]:
    """List versions of the pod from the strictest to the pod itself."""
    return [*(PodView(pod.pod.replaced(spec=spec)) for spec in _stricter(pod.info)), pod]


def in_emptiest_domain(pod: PodView) -> PodView | None:
    """Return a version of the pod that only fits the domains with the fewest matching pods; None if it already is."""
    spec = _without_skew(pod.info)
    return None if spec is None else PodView(pod.pod.replaced(spec=spec))


def topology_keys(pod: PodView) -> set[str]:
    """Return the node labels, other than the hostname, by which the pod's required rules group nodes."""
    spec = pod.spec
    keys = {one.topology_key for one in spec.topology_spread_constraints if one.when_unsatisfiable == _HARD}
    for rules in filter(None, (getattr(spec.affinity, name, None) for name in _POD_RULES)):
        keys.update(term.topology_key for term in rules.required_during_scheduling_ignored_during_execution)
    return {key for key in keys if key and key != HOSTNAME_LABEL}


@lru_cache(maxsize=4096)
def _without_skew(info: SpecInfo) -> PodSpec | None:
    constraints = info.spec.topology_spread_constraints
    even = tuple(one if one.topology_key == HOSTNAME_LABEL else one.replaced(max_skew=1) for one in constraints)
    return None if even == constraints else info.spec.replaced(topology_spread_constraints=even)


@lru_cache(maxsize=4096)
def _stricter(info: SpecInfo) -> tuple[PodSpec, ...]:
    """Drop pod affinity, pod anti-affinity and node affinity, each by descending weight, and then spread."""
    spec, specs = info.spec, []
    left: dict[str, list[Any]] = {}
    for name in (*_POD_RULES, "node_affinity"):
        rules = getattr(spec.affinity, name, None)
        terms = () if rules is None else rules.preferred_during_scheduling_ignored_during_execution
        left[name] = sorted(terms, key=lambda term: -(term.weight or 0))
    left["spread"] = [one for one in spec.topology_spread_constraints if one.when_unsatisfiable != _HARD]
    for preferences in left.values():
        while preferences:
            specs.append(_requiring(spec, left))
            del preferences[0]
    return tuple(specs)


def _requiring(spec: PodSpec, preferences: dict[str, list[Any]]) -> PodSpec:
    affinity = spec.affinity
    for name in (*_POD_RULES, "node_affinity"):
        if affinity is None or not preferences[name]:
            continue
        rules = getattr(affinity, name)
        required = rules.required_during_scheduling_ignored_during_execution
        if name in _POD_RULES:
            required = (*required, *(term.pod_affinity_term for term in preferences[name]))
        else:
            required = _also_matching(required, preferences[name][0].preference)  # only the heaviest counts
        rules = rules.replaced(required_during_scheduling_ignored_during_execution=required)
        affinity = affinity.replaced(**{name: rules})
    spread = tuple(
        one.replaced(when_unsatisfiable=_HARD) if one in preferences["spread"] else one
        for one in spec.topology_spread_constraints
    )
    return spec.replaced(affinity=affinity, topology_spread_constraints=spread)


def _also_matching(selector: NodeSelector | None, term: NodeSelectorTerm | None) -> NodeSelector | None:
    if term is None or not term.match_expressions:
        return selector
    terms = (NodeSelectorTerm(),) if selector is None else selector.node_selector_terms
    both = (one.replaced(match_expressions=(*one.match_expressions, *term.match_expressions)) for one in terms)
    return NodeSelector(node_selector_terms=tuple(both))

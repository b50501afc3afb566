"""NodeAffinity: nodeSelector, required and preferred node affinity, and the profile's addedAffinity.

Upstream: pkg/scheduler/framework/plugins/nodeaffinity/node_affinity.go
"""

from __future__ import annotations

import json
from collections.abc import Hashable, Iterator, Sequence

import numpy as np
from pydantic import BaseModel, field_validator

from ksched.framework import (
    Action,
    ClusterEvent,
    Cycle,
    DefaultNormalizer,
    EventToRegister,
    PreFilterResult,
    Reject,
    Status,
)
from ksched.framework.events import NODE
from ksched.objects import Node, PreferredSchedulingTerm, node_selector_matches
from ksched.objects import NodeAffinity as NodeAffinityRules
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched_plugins.kubernetes.node_selection import (
    has,
    named_nodes,
    selected_by,
    selector_matches,
    term_matches,
    unmatched,
)
from ksched_plugins.plugin_args import PluginArgs

REASON_POD = "node(s) didn't match Pod's node affinity/selector"
REASON_ENFORCED = "node(s) didn't match scheduler-enforced node affinity"
REASON_CONFLICT = "pod affinity terms conflict"


class NodeAffinityArgs(PluginArgs):
    """``addedAffinity``: node affinity that every pod of the profile gets besides its own."""

    added_affinity: NodeAffinityRules | None = None

    @field_validator("added_affinity")
    @classmethod
    def _known_keys(cls, rules: NodeAffinityRules | None) -> NodeAffinityRules | None:
        # Kubernetes objects keep unknown fields; in a profile an unknown key is a typo.
        unknown = sorted(_unknown_keys(rules)) if rules else []
        if unknown:
            raise ValueError(f"unknown key {unknown[0]}")
        return rules


class NodeAffinity:
    """Filters by required rules, scores by the weights of the preferred terms a node matches."""

    name = "NodeAffinity"
    node_local = True
    ignores_amounts = True
    normalizer = DefaultNormalizer()
    Args = NodeAffinityArgs

    def __init__(self, args: NodeAffinityArgs) -> None:
        added = args.added_affinity
        self._added_required = added.required_during_scheduling_ignored_during_execution if added else None
        self._added_preferred = added.preferred_during_scheduling_ignored_during_execution if added else ()

    def signature(self, pod: PodView) -> Hashable:
        """Return nodeSelector and node affinity, written canonically."""
        rules = _rules(pod)
        affinity = json.dumps(rules.to_dict(), sort_keys=True) if rules else ""
        return (tuple(sorted(pod.spec.node_selector.items())), affinity)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when an added or updated node matches the pod."""
        return (EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE), self._matches_now),)

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | PreFilterResult | None:
        """Skip pods without rules; terms on metadata.name narrow the nodes before any is evaluated."""
        required = pod.spec.required_nodes
        if required is None and self._added_required is None and not pod.spec.node_selector:
            return Status.skip()
        names = named_nodes(required.node_selector_terms) if required else None
        if names is None:
            return None
        if not names:
            return Status.unschedulable(REASON_CONFLICT, resolvable=False)
        return PreFilterResult(node_names=names)

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Reject non-matching nodes as unresolvable; a failure of the profile's rules is reported alone."""
        rejects = []
        enforced = np.ones(len(nodes), dtype=np.bool_)
        if self._added_required is not None:
            enforced = selector_matches(self._added_required, nodes)
            rejects.append(Reject(~enforced, REASON_ENFORCED, resolvable=False))
        rejects.append(Reject(enforced & ~selected_by(pod.spec, nodes), REASON_POD, resolvable=False))
        return rejects

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the missing or differing labels for nodeSelector and for each alternative term."""
        labels, name = node.objects[0].metadata.labels, str(node.names[0])
        remedies = [
            f"nodeSelector: the node needs label {key}={value}, {has(key, labels)}"
            for key, value in pod.spec.node_selector.items()
            if labels.get(key) != value
        ]
        rules = {"the profile's addedAffinity": self._added_required, "required node affinity": pod.spec.required_nodes}
        for source, selector in rules.items():
            if selector is not None and not node_selector_matches(selector, labels, name):
                terms = [unmatched(term, labels, name) for term in selector.node_selector_terms]
                remedies.append(f"{source}: {', or '.join(terms) or 'it has no term, which matches nothing'}")
        return remedies

    def pre_score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Status | None:
        """Skip where neither the pod nor the profile prefers anything."""
        return None if self._preferred(pod) else Status.skip()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Sum the weights of the matching terms, int64[n]."""
        points = np.zeros(len(nodes), dtype=np.int64)
        for term in self._preferred(pod):
            if term.weight and term.preference is not None:
                points += term.weight * term_matches(term.preference, nodes)
        return points

    def _matches_now(self, pod: PodView, old: Node | None, new: Node) -> bool:
        """Return whether the node has started to match (upstream: isSchedulableAfterNodeChange)."""
        return self._matches(pod, new) and (old is None or not self._matches(pod, old))

    def _matches(self, pod: PodView, node: Node) -> bool:
        added = self._added_required
        return pod.spec.selects(node) and (
            added is None or node_selector_matches(added, node.metadata.labels, node.name)
        )

    def _preferred(self, pod: PodView) -> tuple[PreferredSchedulingTerm, ...]:
        rules = _rules(pod)
        own = rules.preferred_during_scheduling_ignored_during_execution if rules else ()
        return (*self._added_preferred, *own)


def _unknown_keys(model: BaseModel) -> Iterator[str]:
    yield from model.model_extra or {}
    for value in model.__dict__.values():
        for part in value if isinstance(value, tuple) else (value,):
            if isinstance(part, BaseModel):
                yield from _unknown_keys(part)


def _rules(pod: PodView) -> NodeAffinityRules | None:
    affinity = pod.spec.affinity
    return affinity.node_affinity if affinity else None

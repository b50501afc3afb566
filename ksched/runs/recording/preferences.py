"""What pods prefer of their nodes, and what the nodes that they got offered when they were bound.

Nothing is evaluated during a run. Each distinct preference meets each distinct kind of node once, at its end.
"""

from __future__ import annotations

import json
from collections.abc import Hashable, Sequence
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.common.accounting.arrays import Ints, positions
from ksched.objects import Node, PodSpec, Toleration
from ksched.objects.core.node import Taint
from ksched.objects.core.tolerations import PREFER_NO_SCHEDULE, tolerates
from ksched.objects.machinery.selectors import PreferredSchedulingTerm, term_matches
from ksched.objects.protection import CANDIDATE
from ksched.runs.recording.columns import NEVER

_FOREVER = np.iinfo(np.int64).max


class Preference(NamedTuple):
    """A pod's preferred node affinity, and its tolerations of PreferNoSchedule taints."""

    terms: tuple[PreferredSchedulingTerm, ...]
    tolerations: tuple[Toleration, ...]

    @property
    def label_keys(self) -> tuple[str, ...]:
        """The node labels that its terms name."""
        selectors = (term.preference for term in self.terms if term.preference is not None)
        return tuple(sorted({need.key or "" for selector in selectors for need in selector.match_expressions}))

    def weight(self, node: Node) -> int:
        """Sum the weights of the terms that a node matches."""
        return sum(
            term.weight or 0
            for term in self.terms
            if term.preference is not None and term_matches(term.preference, node.metadata.labels, node.name)
        )

    def untolerated(self, taints: Sequence[Taint]) -> int:
        """Count the taints that none of its tolerations covers."""
        return sum(not any(tolerates(toleration, taint) for toleration in self.tolerations) for taint in taints)


class Preferences:
    """The distinct preferences of a run's pods, numbered from 0.

    Attributes:
        scores: The default scores for which some pod states a preference.
    """

    def __init__(self) -> None:
        self.distinct = [Preference((), ())]
        self.scores: set[str] = set()
        self._codes: dict[str, int] = {}

    def code(self, spec: PodSpec) -> int:
        """Return the number of a spec's preference."""
        terms: tuple[PreferredSchedulingTerm, ...] = ()
        if spec.affinity is not None:
            if spec.affinity.node_affinity is not None:
                terms = spec.affinity.node_affinity.preferred_during_scheduling_ignored_during_execution
            for rules in (spec.affinity.pod_affinity, spec.affinity.pod_anti_affinity):
                if rules is not None and rules.preferred_during_scheduling_ignored_during_execution:
                    self.scores.add("InterPodAffinity")
        if terms:
            self.scores.add("NodeAffinity")
        for constraint in spec.topology_spread_constraints:
            if constraint.when_unsatisfiable == "ScheduleAnyway":
                self.scores.add("PodTopologySpread")

        tolerations = tuple(one for one in spec.tolerations if one.effect in (None, "", PREFER_NO_SCHEDULE))
        if not terms and not tolerations:
            return 0
        key = json.dumps([[term.to_dict() for term in terms], [one.to_dict() for one in tolerations]])
        if key not in self._codes:
            self._codes[key] = len(self.distinct)
            self.distinct.append(Preference(terms, tolerations))
        return self._codes[key]

    def label_keys(self) -> set[str]:
        """Return the node labels that some pod prefers."""
        return {key for preference in self.distinct for key in preference.label_keys}


def soft_taints(node: Node) -> tuple[Taint, ...]:
    """Return a node's PreferNoSchedule taints."""
    return tuple(taint for taint in node.spec.taints if taint.effect == PREFER_NO_SCHEDULE)


def _given_taints(node: Node) -> tuple[Taint, ...]:
    """Leave out cluster-autoscaler's mark on an unneeded node, which is an outcome and nobody's preference."""
    return tuple(taint for taint in soft_taints(node) if taint.key != CANDIDATE)


class NodeVersions:
    """The labels and PreferNoSchedule taints of the nodes over time. A change applies to the bindings of its instant.

    Attributes:
        has_soft_taints: Whether some node ever had such a taint.
    """

    def __init__(self) -> None:
        self.has_soft_taints = False
        self._nodes: list[Node] = []
        self._begins_us: list[int] = []
        self._ends_us: list[int] = []
        self._current: dict[str, int] = {}
        self._kinds: dict[Hashable, tuple[Ints, Ints]] = {}

    def changed(self, node: Node, t_us: int) -> None:
        """Record that a node joined or was updated."""
        version = self._current.get(node.name)
        taints = _given_taints(node)
        if version is not None:
            before = self._nodes[version]
            if before.metadata.labels == node.metadata.labels and _given_taints(before) == taints:
                return
            self._ends_us[version] = t_us
        self.has_soft_taints |= bool(taints)
        self._current[node.name] = len(self._nodes)
        self._nodes.append(node)
        self._begins_us.append(t_us)
        self._ends_us.append(_FOREVER)

    def deleted(self, node: Node, t_us: int) -> None:
        """Record that a node left."""
        version = self._current.pop(node.name, None)
        if version is not None:
            self._ends_us[version] = t_us

    def outcomes(self, preferences: Preferences, codes: Ints, nodes: pa.Array, times_us: Ints) -> dict[str, pa.Array]:
        """Compute the columns of ``pods`` that say how well each pod's node suits it.

        Args:
            preferences: The distinct preferences.
            codes: That of each pod.
            nodes: Its node, or null.
            times_us: When it was bound, or else created.
        """
        names = ("preferred_weight", "best_weight", "untolerated_taints")
        if not self._nodes or not (self.has_soft_taints or "NodeAffinity" in preferences.scores):
            return dict.fromkeys(names, pa.nulls(len(codes), pa.int32()))
        weight = np.full(len(codes), NEVER)
        best = np.full(len(codes), NEVER)
        untolerated = np.full(len(codes), NEVER)
        versions = self._versions_at(nodes, times_us)
        taints = [_given_taints(node) for node in self._nodes]
        order = np.argsort(codes, kind="stable")
        distinct, firsts = np.unique(codes[order], return_index=True)
        for code, rows in zip(distinct.tolist(), np.split(order, firsts[1:]), strict=False):
            preference = preferences.distinct[code]
            bound = rows[versions[rows] != NEVER]
            if preference.terms:
                weights = self._weights(preference)
                weight[bound] = weights[versions[bound]]
                # A pod can be bound to a node that has just left.
                best[rows] = np.maximum(self._highest(weights, times_us[rows]), weight[rows])
            if self.has_soft_taints:
                used, inverse = np.unique(versions[bound], return_inverse=True)
                counts = [preference.untolerated(taints[version]) for version in used.tolist()]
                untolerated[bound] = np.array(counts, dtype=np.int64)[inverse]
        columns = zip(names, (weight, best, untolerated), strict=True)
        return {name: pa.array(values.astype(np.int32), mask=values == NEVER) for name, values in columns}

    def _versions_at(self, nodes: pa.Array, times_us: Ints) -> Ints:
        """Find the version that each of some nodes had at a time; NEVER for an unknown node."""
        names = pa.array([node.name for node in self._nodes], pa.string())
        first_versions = positions(names, names)
        wanted = positions(nodes, names)
        instants, ranks = np.unique(np.concatenate([self._begins_us, times_us]), return_inverse=True)
        # One sort key for node and time. Versions of the same instant stay in their order.
        keys = first_versions * len(instants) + ranks[: len(names)]
        order = np.argsort(keys, kind="stable")
        latest = order[np.searchsorted(keys[order], wanted * len(instants) + ranks[len(names) :], side="right") - 1]
        known = np.where(first_versions[latest] == wanted, latest, wanted)
        return np.where(wanted < 0, NEVER, known)

    def _weights(self, preference: Preference) -> Ints:
        """Return the weight that each version offers. Nodes that agree in what the terms name are evaluated once."""
        keys = preference.label_keys
        by_name = any(term.preference is not None and term.preference.match_fields for term in preference.terms)
        if (keys, by_name) not in self._kinds:
            kinds: dict[Hashable, int] = {}
            numbers = [
                kinds.setdefault((by_name and node.name, *map(node.metadata.labels.get, keys)), len(kinds))
                for node in self._nodes
            ]
            _, examples, inverse = np.unique(numbers, return_index=True, return_inverse=True)
            self._kinds[keys, by_name] = (examples, inverse)
        examples, inverse = self._kinds[keys, by_name]
        weights = np.array([preference.weight(self._nodes[version]) for version in examples.tolist()], dtype=np.int64)
        return weights[inverse]

    def _highest(self, weights: Ints, times_us: Ints) -> Ints:
        """Return the highest of the versions' weights that exists at each time."""
        begins_us = np.array(self._begins_us)
        ends_us = np.array(self._ends_us)
        highest = np.zeros(len(times_us), dtype=np.int64)
        for weight in np.unique(weights[weights > 0]).tolist():
            begun = np.searchsorted(np.sort(begins_us[weights == weight]), times_us, side="right")
            ended = np.searchsorted(np.sort(ends_us[weights == weight]), times_us, side="right")
            highest[begun > ended] = weight
        return highest

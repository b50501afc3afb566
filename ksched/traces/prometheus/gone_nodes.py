"""Complete the labels of a node that is gone from the nodes of a snapshot, without contradicting the evidence.

Most labels come from a node of the same purpose. The labels of a zone, an instance type or a capacity type depend on
each other. Each such *group* is copied whole from a node that agrees with the evidence, or not at all.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from functools import cache
from typing import NamedTuple
from zlib import crc32

from ksched.objects import Quantity
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.machinery.selectors import DOES_NOT_EXIST
from ksched.objects.wellknown import (
    ARCH_LABEL,
    BETA_ZONE_LABEL,
    CAPACITY_TYPE_LABEL,
    HOSTNAME_LABEL,
    INSTANCE_TYPE_LABEL,
    NODE_POOL_LABEL,
    OS_LABEL,
    REGION_LABEL,
    ZONE_LABEL,
)
from ksched.traces.kubernetes.vendor_labels import POOL_LABELS
from ksched.traces.pools import SIZE_TOLERANCE
from ksched.traces.prometheus.label_evidence import Evidence, Requirement, Selector, Term, equal_to
from ksched.traces.prometheus.node_series import Taint

_GROUPS = {
    ZONE_LABEL: re.compile(r"[/.]zone(-id)?$"),
    INSTANCE_TYPE_LABEL: re.compile(r"/(instance-|sku-|machine-family|gke-cpu-|gke-memory-|arch$)|^nvidia\.com/"),
    CAPACITY_TYPE_LABEL: re.compile(
        r"/(capacity-?[tT]ype|capacity-reservation-|gke-(spot|preemptible|provisioning)|scalesetprio)|azure\.com/priority"
    ),
}
"""The keys of each group, by the label that decides the others."""
_FORMER_KEYS = {
    BETA_ZONE_LABEL: ZONE_LABEL,
    "beta.kubernetes.io/instance-type": INSTANCE_TYPE_LABEL,
    "beta.kubernetes.io/arch": ARCH_LABEL,
    "beta.kubernetes.io/os": OS_LABEL,
}
_OF_WHOLE_CLUSTERS = (REGION_LABEL, OS_LABEL, ARCH_LABEL)
"""A node gets these if all others agree in them."""


class Size(NamedTuple):
    """Allocatable resources. ``processors`` are exactly equal on equal machines."""

    processors: tuple[int, ...]
    memory: int
    pods: int

    @classmethod
    def of(cls, allocatable: Mapping[str, str]) -> Size:
        """Read a resource list."""
        names = ("memory", "pods", "cpu", *GPU_RESOURCES)
        memory, pods, *processors = (Quantity.parse(allocatable.get(name, "0")).milli_value() for name in names)
        return cls(tuple(processors), memory, pods)

    def resembles(self, other: Size) -> bool:
        """Return whether both may be of one instance type."""
        return self.processors == other.processors and math.isclose(self.memory, other.memory, rel_tol=SIZE_TOLERANCE)


class Machine(NamedTuple):
    """A node with its known labels and its lasting taints, which are None if they are unknown."""

    name: str
    size: Size
    labels: Mapping[str, str]
    taints: tuple[Taint, ...] | None


class Completion(NamedTuple):
    """The labels of a node, the node of its size and purpose that gave most of them, and the guessed groups."""

    labels: dict[str, str]
    twin: str | None
    uncertain: list[str]


class GoneNodes:
    """Completes labels from the nodes of a snapshot, which are in the order of their names."""

    def __init__(self, snapshot: Sequence[Machine]) -> None:
        self._by_name = {node.name: node for node in snapshot}
        self._hostnames = {node.labels.get(HOSTNAME_LABEL, node.name) for node in snapshot}
        self._aliases = _FORMER_KEYS | _aliases(snapshot)
        self._values: defaultdict[str, dict[str, None]] = defaultdict(dict)
        alike = defaultdict(list)
        for node in snapshot:
            shared = _labels_for("", node)
            alike[node.size, node.taints, frozenset(shared.items())].append(node.name)
            for key, value in shared.items():
                self._values[key][value] = None
        self._alike = {names[0]: names for names in alike.values()}
        self._kinds = [self._by_name[name] for name in self._alike]
        """One of each set of nodes that differ only in their names."""
        self._closest: dict[Hashable, list[str]] = {}

    def complete(self, node: Machine, selectors: Collection[Selector], absent: Iterable[str]) -> Completion:
        """Label a node that matched these selectors, and for which the series lack the keys ``absent``."""
        evidence = self._evidence(node, selectors, absent)
        uncertain = [key for key in _GROUPS if evidence.certain(key) is None]
        example = self._example(node, evidence, selectors)
        inherited = {} if example is None else _labels_for(node.name, example)
        for selector in selectors:
            if terms := [term for term in selector if all(map(evidence.is_possible, term))]:
                evidence.add(self._without_other_hosts(min(terms, key=lambda term: _violations(term, inherited))))
        labels = {key: value for key, value in inherited.items() if self._group(key) is None}
        for group in _GROUPS:
            labels |= self._copied_group(group, node, example, evidence)
        for key in _OF_WHOLE_CLUSTERS:
            if len(self._values[key]) == 1:
                labels.setdefault(key, *self._values[key])
        labels.setdefault(HOSTNAME_LABEL, node.name)
        self._correct(labels, evidence, inherited)
        if example is None or not example.size.resembles(node.size):
            return Completion(labels, None, uncertain)
        return Completion(labels, example.name, uncertain)

    def _evidence(self, node: Machine, selectors: Collection[Selector], absent: Iterable[str]) -> Evidence:
        """Collect what leaves no choice, the most reliable first."""
        evidence = Evidence(self._aliases)
        evidence.add(equal_to(node.labels))
        for selector in selectors:
            if len(selector) == 1:
                evidence.add(self._without_other_hosts(selector[0]))
        evidence.add(Requirement(key, DOES_NOT_EXIST) for key in absent if self._group(key) is None)
        return evidence

    def _without_other_hosts(self, term: Term) -> list[Requirement]:
        return [need for need in term if need.key != HOSTNAME_LABEL or self._hostnames.isdisjoint(need.values)]

    def _group(self, key: str) -> str | None:
        return _group_of(self._aliases.get(key, key))

    def _example(self, node: Machine, evidence: Evidence, selectors: Collection[Selector]) -> Machine | None:
        """Choose a node of the same purpose. Names tell pools and zones apart, so a similar name breaks ties."""
        alternatives = frozenset(selector for selector in selectors if len(selector) > 1)
        keys = [key for key in evidence.keys if key != HOSTNAME_LABEL and node.labels.get(key) != node.name]
        known = node.size, node.taints, alternatives, frozenset((key, *evidence.of(key)) for key in keys)
        if known not in self._closest:
            self._closest[known] = self._find_closest(node, evidence, keys, alternatives)
        names = self._closest[known]
        return self._by_name[_most_similar(node.name, names)] if names else None

    def _find_closest(
        self, node: Machine, evidence: Evidence, keys: Sequence[str], alternatives: Collection[Selector]
    ) -> list[str]:
        """Name the nodes that agree best with a node's size, and with the evidence on these keys."""
        by_distance = defaultdict(list)
        for other in self._kinds:
            if node.taints is not None and other.taints != node.taints:
                continue
            is_other_size = not other.size.resembles(node.size)
            if is_other_size and NODE_POOL_LABEL not in other.labels:  # other pools have one size
                continue
            conflicts = [key for key in keys if not evidence.allows(key, other.labels.get(key))]
            if any(key in POOL_LABELS for key in conflicts):
                continue
            of_purpose = sum(self._group(key) is None for key in conflicts)
            of_purpose += sum(all(_violations(term, other.labels) for term in terms) for terms in alternatives)
            by_distance[is_other_size, of_purpose, other.size != node.size, len(conflicts)].append(other.name)
        if not by_distance:
            return []
        return sorted(name for kind in by_distance[min(by_distance)] for name in self._alike[kind])

    def _copied_group(self, group: str, node: Machine, example: Machine | None, evidence: Evidence) -> dict[str, str]:
        """Return a group's labels from the example, or else from another node that agrees with the evidence."""
        keys = [key for key in evidence.keys if self._group(key) == group]
        donors = [] if example is None else [example]
        if group == INSTANCE_TYPE_LABEL and evidence.certain(group) is None:
            donors = [other for other in (*donors, *self._kinds) if other.size.resembles(node.size)]
            donors.sort(key=lambda other: other.size != node.size)
        elif keys:
            donors += self._kinds
        for donor in donors:
            # A donor may lack an alias, such as that of a disk driver which does not run on it.
            if all(evidence.allows(key, donor.labels.get(self._aliases.get(key, key))) for key in keys):
                return {key: value for key, value in donor.labels.items() if self._group(key) == group}
        return {}

    def _correct(self, labels: dict[str, str], evidence: Evidence, inherited: Mapping[str, str]) -> None:
        """Make the labels meet the evidence, and the aliases repeat their originals."""
        for key in evidence.keys:
            original = self._aliases.get(key, key)
            value = evidence.choose(key, [labels.pop(original, None), None, *self._values[original]])
            if value is not None:
                labels[original] = value
        for alias, original in self._aliases.items():
            is_usual = alias in inherited if inherited else bool(self._values[alias])
            if original in labels and (is_usual or alias in labels or alias in evidence.keys):
                labels[alias] = labels[original]


@cache
def _group_of(key: str) -> str | None:
    return next((group for group, pattern in _GROUPS.items() if pattern.search(key)), None)


def _aliases(nodes: Sequence[Machine]) -> dict[str, str]:
    """Find the labels that repeat the zone or the instance type on every node that has them."""
    aliases: dict[str, str] = {}
    for original in (ZONE_LABEL, INSTANCE_TYPE_LABEL):
        repeats: dict[str, bool] = {}
        for node in nodes:
            for key, value in node.labels.items():
                # Azure numbers its fault domains, and a number may be equal by chance.
                is_equal = value == node.labels.get(original) and not value.isdecimal()
                repeats[key] = repeats.get(key, True) and is_equal
        aliases |= {key: original for key, always in repeats.items() if always and key != original}
    return aliases


def _labels_for(name: str, example: Machine) -> dict[str, str]:
    """Return the labels that a node would have under another name."""
    own_names = (example.name, example.labels.get(HOSTNAME_LABEL))
    return {key: name if value in own_names else value for key, value in example.labels.items()}


def _violations(term: Term, labels: Mapping[str, str]) -> int:
    return sum(not requirement.allows(labels.get(requirement.key)) for requirement in term)


def _most_similar(name: str, names: Sequence[str]) -> str:
    """Draw one of those sorted names that share the longest prefix with a name."""
    position = bisect_left(names, name)
    neighbours = names[max(position - 1, 0) : position + 1]
    prefix = name
    while not any(other.startswith(prefix) for other in neighbours):
        prefix = prefix[:-1]
    closest = names[bisect_left(names, prefix) : bisect_left(names, prefix + "\x7f")]
    return closest[crc32(name.encode()) % len(closest)]

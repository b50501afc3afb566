"""Feasibility of dynamic provisioning, by allowed topologies and reported capacity.

Upstream: pkg/scheduler/framework/plugins/volumebinding/binder.go (checkVolumeProvisions, hasEnoughCapacity, v1.30).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import Enum, auto
from typing import NamedTuple

from ksched.framework.listers import Listers
from ksched.objects import LabelSelectorMatcher
from ksched.objects.core.storage import (
    CSIDriver,
    CSIStorageCapacity,
    PersistentVolumeClaim,
    StorageClass,
    TopologySelectorTerm,
)
from ksched.objects.core.volume_claims import NO_PROVISIONER, STORAGE, requested
from ksched_plugins.kubernetes.claims import storage_class


class Verdict(Enum):
    """The result of a provisioning check."""

    YES = auto()
    NO = auto()
    NO_SPACE = auto()


class Provisioning:
    """The provisioning check for one claim, prepared for evaluation per node."""

    def __init__(self, claim: PersistentVolumeClaim, objects: Listers) -> None:
        self.claim = claim
        found = storage_class(objects, claim)
        self._terms: tuple[TopologySelectorTerm, ...] = ()
        self._pools: list[_Pool] | None = None
        self._possible = found is not None and found.provisioner not in (None, "", NO_PROVISIONER)
        if found is not None and self._possible:
            self._terms = found.allowed_topologies
            self._pools = _fitting_pools(claim, found, objects)

    def labels_read(self) -> Iterator[str]:
        """Return the node label keys that affect the result."""
        for term in self._terms:
            yield from (requirement.key or "" for requirement in term.match_label_expressions)
        for pool in self._pools or ():
            yield from pool.nodes.keys

    def on(self, labels: Mapping[str, str]) -> Verdict:
        """Return the verdict for a node with these labels."""
        if not self._possible or not topology_allows(self._terms, labels):
            return Verdict.NO
        if self._pools is not None and not any(pool.nodes.matches(labels) for pool in self._pools):
            return Verdict.NO_SPACE
        return Verdict.YES

    def capacity(self, labels: Mapping[str, str]) -> int | None:
        """Return the free bytes for provisioning on a node with these labels; None if not tracked."""
        return next((pool.capacity for pool in self._pools or () if pool.nodes.matches(labels)), None)


def topology_allows(terms: tuple[TopologySelectorTerm, ...], labels: Mapping[str, str]) -> bool:
    """Return whether allowedTopologies is empty or has a match (upstream: MatchTopologySelectorTerms)."""
    return not terms or any(
        term.match_label_expressions and all(labels.get(r.key or "") in r.values for r in term.match_label_expressions)
        for term in terms
    )


def capacity_class(capacity: CSIStorageCapacity) -> str | None:
    """Index capacities by storage class."""
    return capacity.storage_class_name


class _Pool(NamedTuple):
    """Storage that some nodes can reach, and how many bytes of it are free."""

    nodes: LabelSelectorMatcher
    capacity: int


def _fitting_pools(claim: PersistentVolumeClaim, found: StorageClass, objects: Listers) -> list[_Pool] | None:
    """Return the pools that fit the claim; None if the driver does not track capacity."""
    driver = objects.get(CSIDriver, "", found.provisioner or "")
    resources = claim.spec.resources
    if driver is None or not driver.spec.storage_capacity or resources is None or STORAGE not in resources.requests:
        return None
    size = requested(claim).value()
    return [
        _Pool(LabelSelectorMatcher(capacity.node_topology), capacity.capacity.value() if capacity.capacity else 0)
        for capacity in objects.having(CSIStorageCapacity, capacity_class, found.name)
        if capacity.node_topology is not None and _largest_volume(capacity) >= size
    ]


def _largest_volume(capacity: CSIStorageCapacity) -> int:
    """Return the largest volume a pool can hold, preferring maximumVolumeSize; -1 if unreported."""
    limit = capacity.maximum_volume_size if capacity.maximum_volume_size is not None else capacity.capacity
    return limit.value() if limit is not None else -1

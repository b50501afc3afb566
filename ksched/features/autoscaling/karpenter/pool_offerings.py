"""The offerings of Karpenter's NodePools, their limits, and the order in which a launch prefers them.

Upstream: pkg/providers/instance of the provider for AWS.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable
from typing import NamedTuple

import numpy as np

from ksched.common import randomness
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.fleet import Fleet
from ksched.features.autoscaling.karpenter.instance_labels import describes_type
from ksched.features.autoscaling.karpenter.ties import Ties, TrialKey
from ksched.features.autoscaling.offerings import Offerings, selected_keys
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.objects import allocatable_amounts
from ksched.objects.gpu import is_accelerator
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, ZONE_LABEL
from ksched.runs.scaler_options.karpenter import KarpenterOptions
from ksched.tables import Memo, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched.traces.pools import numbered
from ksched.traces.price_table import RESERVED, SPOT

NODES = "nodes"
"""The limit of a pool on the number of its nodes."""


class _Preference(NamedTuple):
    """The stages of a launch. Each keeps the least value among the offerings that the earlier ones have left.

    The provider drops spot offerings above the cheapest on-demand one and then prefers spot, which thus wins only ties.
    """

    is_unreserved: bool
    is_exotic: bool
    price: float
    is_on_demand: bool


class PoolOfferings(Offerings):
    """The offerings in the order of preference, with the NodePools as masks over them.

    Attributes:
        pools: The offerings of each pool, in the order in which the pools are tried.
        is_offered: Whether an offering is in any pool, and has not ``drifted`` from it.
        is_spot: Whether its capacity type is spot.
        is_reserved: Whether it is reserved.
        ties: The order among equal zones, and among existing nodes.
        types: The number of its instance type.
    """

    def __init__(
        self, snapshot: ClusterSnapshot, cloud: Cloud, options: KarpenterOptions, fleet: Fleet, ties: Ties
    ) -> None:
        super().__init__(snapshot, cloud, lambda group: _preference(cloud, group))
        self._tiers = numbered(_tier(cloud, group) for group in self.groups)
        self._priced_types = numbered(_priced_type(cloud, group) for group in self.groups)
        self._zones = np.array([randomness.text_key(zone or "") for zone in self.label(ZONE_LABEL)], dtype=np.uint64)
        self._added = {self.rows[group]: added.offering for group, added in fleet.added.items()}
        self._reservations = [([self.rows[group] for group in one.groups], one.size) for one in fleet.reservations]
        self._representatives: Memo[bytes, list[str]] = Memo()
        self.drifted = fleet.drifted
        self.ties = ties
        self.types = self.domains(INSTANCE_TYPE_LABEL)
        self._capacity: dict[str, Int64Array] = {NODES: np.ones(len(self.groups), dtype=np.int64)}
        owners = [options.pool_of(group) for group in self.groups]
        self.pools: dict[str, BoolArray] = {}
        self._limits: dict[str, dict[str, int]] = {}
        for name, pool in options.node_pools.items():
            self.pools[name] = np.array([owner == name for owner in owners])
            self._limits[name] = {key: amount(key, Quantity.parse(limit)) for key, limit in pool.limits.items()}
        self.is_offered: BoolArray = np.array([owner is not None for owner in owners])
        self.is_offered[[self.rows[group] for group in self.drifted]] = False
        self.is_spot: BoolArray = np.array([value == SPOT for value in self.label(CAPACITY_TYPE_LABEL)])
        self.is_reserved: BoolArray = np.array([value == RESERVED for value in self.label(CAPACITY_TYPE_LABEL)])

    def headroom(self) -> Int64Array:
        """Count the further machines that each offering's group and reservation allow."""
        sizes = self.sizes()
        headroom = self.most - sizes
        for rows, size in self._reservations:
            headroom[rows] = np.minimum(headroom[rows], size - sizes[rows].sum())
        return headroom

    def sharing_supply(self, row: int) -> list[int]:
        """List the offerings whose headroom a machine of this one takes."""
        return next((rows for rows, _ in self._reservations if row in rows), [row])

    def representatives(self, keys: frozenset[str]) -> list[str]:
        """Name for each offering the first group on offer with the same domains and values of some labels, or ""."""
        classes = self.topology_classes(keys)
        groups = self._representatives.get(classes.tobytes())
        if groups is None:
            firsts: dict[int, str] = {}
            for row in np.flatnonzero(self.is_offered & (self.most > 0)).tolist():
                firsts.setdefault(classes[row], self.groups[row])
            groups = self._representatives[classes.tobytes()] = [firsts.get(number, "") for number in classes]
        return groups

    def _passing(self, pod: PodView) -> BoolArray:
        """Also leave out the offerings for which a label is unknown that the pod requires or rules out."""
        passing = super()._passing(pod).copy()
        affinity = pod.spec.affinity and pod.spec.affinity.node_affinity
        if not affinity or (required := affinity.required_during_scheduling_ignored_during_execution) is None:
            return passing
        for key in filter(describes_type, selected_keys(required.to_dict())):
            values = self.label(key)
            if any(values):  # otherwise the cluster does not set this label
                passing[[row for row, one in self._added.items() if not values[row] and key not in one.absent]] = False
        return passing

    def launch_order(self, pod: PodView, trial: TrialKey) -> Int64Array:
        """List the rows by preference. Among equals, the order of the zones is drawn for a machine's first pod."""
        draws = self.ties.of_zones(self._zones, pod, trial)
        return np.lexsort((draws, self._tiers)).astype(np.int64)

    def in_any_zone(self, groups: Collection[str]) -> BoolArray:
        """Mark some offerings, and those that a launch could have drawn in their place."""
        rows = [self.rows[group] for group in groups]
        return np.isin(self._priced_types, self._priced_types[rows])

    def counted(self, limit: str) -> Int64Array:
        """Return what a machine of each offering counts towards a limit."""
        if limit not in self._capacity:
            capacities = (node.status.capacity.get(limit) for node in self._nodes)
            amounts = [0 if capacity is None else amount(limit, capacity) for capacity in capacities]
            self._capacity[limit] = np.array(amounts, dtype=np.int64)
        return self._capacity[limit]

    def remaining_limits(self, leaving: Collection[str]) -> dict[str, dict[str, int]]:
        """Subtract each pool's machines from its limits, apart from those that are ``leaving``."""
        remaining: dict[str, dict[str, int]] = {pool: {} for pool in self.pools}
        if not any(self._limits.values()):
            return remaining
        sizes = self.sizes()
        for group in filter(None, map(self._cloud.group_of, leaving)):
            sizes[self.rows[group]] -= 1
        for pool, limits in self._limits.items():
            for name, limit in limits.items():
                remaining[pool][name] = limit - int(self.counted(name) @ (sizes * self.pools[pool]))
        return remaining

    def exceeds_limits(self, row: int, leaving: Collection[str]) -> bool:
        """Return whether an offering's pool is above one of its limits already, so that it launches nothing."""
        pool = next(name for name, own in self.pools.items() if own[row])
        return any(left < 0 for left in self.remaining_limits(leaving)[pool].values())


def _preference(cloud: Cloud, group: str) -> _Preference:
    node = cloud.node(group, group)
    capacity_type = node.metadata.labels.get(CAPACITY_TYPE_LABEL)
    size = node.metadata.labels.get(INSTANCE_TYPE_LABEL, "").partition(".")[2]
    has_accelerator = any(count and is_accelerator(name) for name, count in allocatable_amounts(node.status).items())
    return _Preference(
        is_unreserved=capacity_type != RESERVED,
        is_exotic=has_accelerator or "metal" in size,
        price=cloud.price(group),
        is_on_demand=capacity_type != SPOT,
    )


def _tier(cloud: Cloud, group: str) -> Hashable:
    """Return what the offerings share between which only the zone decides."""
    preference = _preference(cloud, group)
    if preference.price > 0:
        return preference
    # Without prices, the order of the sizes stands for that of their prices.
    return preference, frozenset(allocatable_amounts(cloud.node(group, group).status).items())


def _priced_type(cloud: Cloud, group: str) -> Hashable:
    """Return what the offerings of one instance type share in all zones that have the same price."""
    node = cloud.node(group, group)
    instance_type = node.metadata.labels.get(INSTANCE_TYPE_LABEL)
    if instance_type == group:  # the default of this label, which differs between the groups of one type
        instance_type = None
    return instance_type, _preference(cloud, group), frozenset(allocatable_amounts(node.status).items())

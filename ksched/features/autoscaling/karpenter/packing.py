"""Choose the machines that Karpenter provisions for pending pods (pkg/controllers/provisioning/scheduling)."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.samples import Samples, kind_of
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.objects import CPU, MEMORY, allocatable_amounts
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount
from ksched.tables import PodView

NODES = "nodes"
"""The limit of a pool on the number of its nodes."""


@dataclass(slots=True)
class Claim:
    """A machine to be bought: of the cheapest of its pool's ``groups`` that fits all its pods."""

    name: str
    pool: str
    groups: Sequence[str]
    """By price; the first is the one to buy."""
    pods: list[PodView] = field(default_factory=list)


class Packing:
    """A placement of pods in the snapshot: on existing nodes, on claimed machines, then on new claims.

    Use inside ``snapshot.trying()``. ``claims`` are the machines to provision, up to ``most``; ``left`` are the
    unplaced pods.
    """

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        options: KarpenterOptions,
        samples: Samples,
        most: int | None = None,
    ) -> None:
        self.claims: list[Claim] = []
        self.left: list[PodView] = []
        self._snapshot = snapshot
        self._cloud = cloud
        self._samples = samples
        self._most = most
        self._remaining_limits = {name: _remaining_limits(cloud, options, name) for name in options.node_pools}
        """Resources remaining under each pool's limits."""
        pools = sorted(options.node_pools.items(), key=lambda pool: -pool[1].weight)
        self._pools = {
            name: sorted((group for group in cloud.groups if options.pool_of(group) == name), key=cloud.price)
            for name, _ in pools
        }

    def place(self, pods: Iterable[PodView], nodes: Collection[str] | None = None) -> None:
        """Find a place for every pod, large ones first, on ``nodes`` (None: on any) or on machines to be bought.

        A pod that finds none is tried again as long as others do: it may belong near one of them.
        """
        queue = sorted(pods, key=_size)
        while queue:
            left: list[PodView] = []
            without: set[Hashable] = set()
            for pod in queue:
                if kind_of(pod) in without or not self._place(pod, nodes):
                    without.add(kind_of(pod))
                    left.append(pod)
            if len(left) == len(queue):
                self.left += left
                return
            queue = left

    def _place(self, pod: PodView, nodes: Collection[str] | None) -> bool:
        new = {claim.name for claim in self.claims}
        fitting = self._snapshot.fitting(pod)
        for name in fitting:
            if name not in new and (nodes is None or name in nodes):
                self._snapshot.put(pod, name)
                return True
        suitable = self._samples.groups_for(pod)
        if suitable is not None and not suitable:
            return False
        ready = new.intersection(fitting)
        # Most claims are full, and there may be thousands of them.
        claims = [claim for claim in self.claims if claim.name in ready or len(claim.groups) > 1]
        for claim in sorted(claims, key=lambda claim: len(claim.pods)):
            if claim.name in ready:
                self._snapshot.put(pod, claim.name)
                claim.pods.append(pod)
                return True
            if self._add(claim, pod, first=1):
                return True
        return len(self.claims) != self._most and any(self._buy(pool, pod, suitable) for pool in self._pools)

    def _add(self, claim: Claim, pod: PodView, first: int = 0) -> bool:
        """Put the pod on a machine to be bought, of the cheapest of its groups from the ``first`` that it fits on."""
        for number, group in enumerate(claim.groups[first:], first):
            with self._snapshot.trying() as keep:
                if number:
                    if not self._can_be_had(group):
                        continue
                    self._snapshot.change_node(self._cloud.node(group, claim.name))
                if self._snapshot.place(pod, [claim.name]) is not None:
                    keep()
                    claim.groups = claim.groups[number:]
                    claim.pods.append(pod)
                    return True
        return False

    def _can_be_had(self, group: str) -> bool:
        return self._cloud.headroom(group) > sum(claim.groups[0] == group for claim in self.claims)

    def _buy(self, pool: str, pod: PodView, suitable: Collection[str] | None) -> bool:
        """Claim another machine that fits the pod, if the pool's limits allow it."""
        headroom = self._remaining_limits[pool]
        offers = {group: _offer(self._cloud, group) for group in self._pools[pool]}
        groups = [
            group
            for group, offer in offers.items()
            if (suitable is None or group in suitable)
            and self._can_be_had(group)
            and all(offer.get(name, 0) <= left for name, left in headroom.items())
        ]
        if not groups:
            return False
        claim = Claim(f"{pool}-claim-{len(self.claims)}", pool, groups)
        with self._snapshot.trying() as keep:
            like = next((name for name in self._snapshot.table.index if self._cloud.group_of(name) == groups[0]), None)
            self._snapshot.add_node(self._cloud.node(groups[0], claim.name), self._snapshot.own_pods(like))
            if not self._add(claim, pod):
                return False
            keep()
        self.claims.append(claim)
        for name in headroom:
            # The group is undecided until all pods are placed, so assume the largest.
            headroom[name] -= max(offers[group].get(name, 0) for group in claim.groups)
        return True


def _size(pod: PodView) -> tuple[int, int, str, str]:
    created = pod.pod.metadata.creation_timestamp or ""
    return -pod.requests.get(CPU, 0), -pod.requests.get(MEMORY, 0), created, pod.uid


def _offer(cloud: Cloud, group: str) -> Mapping[str, int]:
    return {**allocatable_amounts(cloud.node(group, group).status), NODES: 1}


def _remaining_limits(cloud: Cloud, options: KarpenterOptions, pool: str) -> dict[str, int]:
    """Subtract a pool's existing machines from its limits."""
    headroom = {name: amount(name, Quantity.parse(limit)) for name, limit in options.node_pools[pool].limits.items()}
    for group in cloud.groups if headroom else ():
        if options.pool_of(group) == pool:
            offer = _offer(cloud, group)
            for name in headroom:
                headroom[name] -= offer.get(name, 0) * cloud.size(group)
    return headroom

"""How the machines that a packing claims appear to the scheduler's filters.

A node that enters or leaves the table voids all that the filters have cached. Most pods do not need one: the offerings'
arrays say which machines hold them, and the filters of topology only ask for a machine's domains. Their claims thus
borrow a *stand-in*, an empty node of each class of domains, which stays in the table throughout a search.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

import numpy as np

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.karpenter.pool_offerings import PoolOfferings
from ksched.features.autoscaling.offerings import selected_keys
from ksched.features.autoscaling.snapshot import ClusterSnapshot, kind_of
from ksched.objects import DeviceClass, LabelSelectorMatcher, PodSpec
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.tables import Memo, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array

_STAND_IN = "/offered"
"""The end of a stand-in's name."""
_SPREAD = "PodTopologySpread"
_AFFINITY = "InterPodAffinity"


@dataclass(slots=True)
class Claim:
    """A machine to be bought.

    Attributes:
        name: That of its own node in the snapshot.
        order: All offerings, as its launch would prefer them.
        possible: The offerings that it could still be.
        row: The first of these, which it is for now.
        pods: Its pods.
        consumed: The resources that they take.
    """

    name: str
    order: Int64Array
    possible: BoolArray
    row: int
    pods: list[PodView] = field(default_factory=list)
    consumed: Counter[str] = field(default_factory=Counter)


class ClaimNodes:
    """Gives each claim a node of its own, on which all filters run. Changes to the snapshot are tentative."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud, offerings: PoolOfferings) -> None:
        self._snapshot = snapshot
        self._cloud = cloud
        self._offerings = offerings

    def add_stand_ins(self, pods: Iterable[PodView]) -> list[str]:
        """Add the stand-ins that some pods can tell apart, and name that of each offering.

        Spread constraints then count every zone that the pools offer, and their minimum per hostname is always 0.
        """
        spreading = {pod.info for pod in pods if pod.spec.topology_spread_constraints}
        keys = frozenset(key for info in spreading for key in _selected_labels(info))
        groups = self._offerings.representatives(keys)
        for group in dict.fromkeys(groups):
            if group and group + _STAND_IN not in self._snapshot.table.index:
                self._snapshot.add_node(self._cloud.node(group, group + _STAND_IN))
        return groups

    def prepare(self, pods: Sequence[PodView]) -> None:
        """Add what a packing of these pods needs to the table."""
        if any(pod.spec.topology_spread_constraints for pod in pods):
            self.add_stand_ins(pods)

    def fitting(self, pod: PodView, nodes: Collection[str]) -> list[str]:
        """List in table order where a pod fits, at least among some existing ``nodes`` and the claims' own."""
        return self._snapshot.fitting(pod)

    def node_of(self, claim: Claim, row: int) -> str:
        """Name the node that has a claim's pods while it is of this offering."""
        return claim.name

    def add(self, claim: Claim) -> None:
        """Show a new claim."""
        self._snapshot.add_new_node(self._cloud.node(self._offerings.groups[claim.row], claim.name))

    def change(self, claim: Claim, row: int) -> None:
        """Show a claim as another offering."""
        self._snapshot.change_new_node(self._cloud.node(self._offerings.groups[row], claim.name))

    def takes(self, claim: Claim, pod: PodView, fitting: Collection[str]) -> bool:
        """Return whether a claim's present offering takes a further pod, which fits on the nodes ``fitting``."""
        return claim.name in fitting and bool(self._offerings.suiting(pod)[claim.row])

    def depends_on_cluster(self, pod: PodView) -> bool:
        """Return whether a filter may reject a pod on an offering that suits and holds it."""
        return True

    def rejecting_filter(self, claim: Claim, row: int, further: PodView | None) -> str | None:
        """Test a further pod on a changed claim, and its own pods, which the labels may no longer suit."""
        snapshot = self._snapshot
        node = self.node_of(claim, row)
        if further is not None and self.depends_on_cluster(further):
            rejecting = self._test(further, node)
            if rejecting is not None:
                return rejecting
        for pod in filter(self.depends_on_cluster, {kind_of(pod): pod for pod in claim.pods}.values()):
            with snapshot.trying():
                snapshot.take_off(pod)
                if (rejecting := self._test(pod, node)) is not None:
                    return rejecting
        return None

    def _test(self, pod: PodView, node: str) -> str | None:
        return self._snapshot.rejecting_filter(pod, node)


class StandIns(ClaimNodes):
    """Puts the pods of a claim on its offering's stand-in. This is exact for the pods that :meth:`suffice_for`."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud, offerings: PoolOfferings) -> None:
        super().__init__(snapshot, cloud, offerings)
        self._groups: list[str] = []
        self._sufficing: Memo[Hashable, bool] = Memo()

    def suffice_for(self, pod: PodView) -> bool:
        """Return whether a pod's fit on a new machine depends only on its offering, its requests and its domains."""
        key = (kind_of(pod), self._snapshot.daemons.version, self._snapshot.objects.version(DeviceClass))
        known = self._sufficing.get(key)
        if known is None:
            known = self._sufficing[key] = self._ignores_neighbours(pod)
        return known

    def _ignores_neighbours(self, pod: PodView) -> bool:
        daemons = self._snapshot.daemons.pods
        if _has_pod_rules(pod.spec) or any(_has_pod_rules(daemon.spec) for daemon in daemons):
            return False
        constraints = pod.spec.topology_spread_constraints
        for constraint in constraints:
            matcher = LabelSelectorMatcher(constraint.label_selector)
            counts_daemons = any(matcher.matches(daemon.metadata.labels) for daemon in daemons)
            if constraint.topology_key == HOSTNAME_LABEL or counts_daemons:
                return False
        return self._snapshot.filters_beyond_resources(pod) <= ({_AFFINITY, _SPREAD} if constraints else {_AFFINITY})

    def prepare(self, pods: Sequence[PodView]) -> None:
        self._groups = self.add_stand_ins(pods)

    def fitting(self, pod: PodView, nodes: Collection[str]) -> list[str]:
        snapshot = self._snapshot
        names = snapshot.table.node_names
        has_room = snapshot.has_resources(pod) & snapshot.admitting(pod)
        rows = [row for row in has_room.nonzero()[0].tolist() if names[row] in nodes]
        if rows and self.depends_on_cluster(pod):
            rows = snapshot.passing_rows(pod, np.array(rows, dtype=np.intp), (_SPREAD, _AFFINITY)).tolist()
        return [names[row] for row in rows]

    def node_of(self, claim: Claim, row: int) -> str:
        return self._groups[row] + _STAND_IN

    def add(self, claim: Claim) -> None:
        """Do nothing, as its stand-in is there."""

    def change(self, claim: Claim, row: int) -> None:
        if self._groups[row] != self._groups[claim.row]:
            for pod in claim.pods:
                self._snapshot.take_off(pod)
                self._snapshot.put(pod, self.node_of(claim, row))

    def takes(self, claim: Claim, pod: PodView, fitting: Collection[str]) -> bool:
        if not self._offerings.taking([pod], claim.consumed)[claim.row]:
            return False
        return not self.depends_on_cluster(pod) or self._test(pod, self.node_of(claim, claim.row)) is None

    def depends_on_cluster(self, pod: PodView) -> bool:
        return bool(pod.spec.topology_spread_constraints) or self._snapshot.table.counts.any_terms

    def _test(self, pod: PodView, node: str) -> str | None:
        return self._snapshot.rejecting_filter(pod, node, (_SPREAD, _AFFINITY))


def _has_pod_rules(spec: PodSpec) -> bool:
    return spec.affinity is not None and bool(spec.affinity.pod_affinity or spec.affinity.pod_anti_affinity)


@lru_cache(maxsize=4096)
def _selected_labels(info: SpecInfo) -> frozenset[str]:
    """Return the node labels that decide which domains a pod's spread constraints count."""
    affinity = info.spec.affinity and info.spec.affinity.node_affinity
    return frozenset({*info.spec.node_selector, *selected_keys(affinity.to_dict() if affinity else None)})

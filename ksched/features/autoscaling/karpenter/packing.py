"""Choose the machines that Karpenter provisions for pending pods (pkg/controllers/provisioning/scheduling).

Karpenter treats a pod's preferences as requirements, and drops them one by one if the pod fits nowhere.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Samples, kind_of
from ksched.objects import CPU, MEMORY, allocatable_amounts
from ksched.objects.core.pod import PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import NodeSelector, NodeSelectorTerm
from ksched.objects.resources import amount
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.tables import PodView, SpecInfo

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

    Use inside ``snapshot.trying()``. ``claims`` are the machines to provision, ``used`` the existing nodes that got a
    pod, and ``left`` the unplaced pods. Packing stops once there are more than ``most`` claims.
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
        self.used: set[str] = set()
        self.left: list[PodView] = []
        self._respects_preferences = options.preference_policy == "Respect"
        self._fixed: dict[str, int] = {}
        """For each topology key, the number of claims whose domain can no longer change."""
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

    def place(
        self, pods: Iterable[PodView], nodes: Collection[str], nodes_of: Mapping[str, Collection[str]] = {}
    ) -> None:
        """Find a place for every pod, large ones first, on ``nodes`` or on machines to be bought.

        A pod that finds none is tried again as long as others do: it may belong near one of them.
        ``nodes_of`` replaces ``nodes`` for some pods, by uid.
        """
        queue = sorted(pods, key=_size)
        if any(pod.spec.topology_spread_constraints for pod in queue):
            self._add_offered_domains()
        while queue:
            left: list[PodView] = []
            without: set[Hashable] = set()
            for pod in queue:
                too_many = self._most is not None and len(self.claims) > self._most
                if too_many or kind_of(pod) in without or not self._place(pod, nodes_of.get(pod.uid, nodes)):
                    without.add(kind_of(pod))
                    left.append(pod)
            if len(left) == len(queue):
                self.left += left
                return
            queue = left

    def could_be(self, claim: Claim, group: str) -> bool:
        """Test whether all pods of the claim also fit on a machine of this group."""
        with self._snapshot.trying():
            self._snapshot.change_new_node(self._cloud.node(group, claim.name))
            return self._still_fit(claim)

    def _add_offered_domains(self) -> None:
        """Add an empty node of each group that takes no pods.

        Spread constraints then count every zone that the pools offer, and their minimum per hostname is always 0.
        """
        for group in (group for groups in self._pools.values() for group in groups if self._cloud.groups[group].max):
            name = f"{group}/offered"
            if name not in self._snapshot.table.index:
                self._snapshot.add_node(self._cloud.node(group, name))

    def _place(self, pod: PodView, nodes: Collection[str]) -> bool:
        for strict in relaxations(pod) if self._respects_preferences else [pod]:
            found = self._find_place(strict, nodes)
            if found is not None:
                # The pod itself is placed, as its preferences do not bind other pods.
                if isinstance(found, Claim):
                    self._snapshot.put(pod, found.name)
                    found.pods.append(pod)
                else:
                    self._snapshot.put(pod, found)
                    self.used.add(found)
                self._fix_domains(topology_keys(strict))
                return True
        return False

    def _find_place(self, pod: PodView, nodes: Collection[str]) -> str | Claim | None:
        """Return an existing node or a claim for the pod, changing or adding a claim if necessary."""
        fitting = self._snapshot.fitting(pod)
        existing = next((name for name in fitting if name in nodes), None)
        if existing is not None:
            return existing
        suitable = self._samples.groups_for(pod)
        if suitable is not None and not suitable:
            return None
        ready = set(fitting)
        # Most claims are full, and there may be thousands of them.
        claims = [claim for claim in self.claims if claim.name in ready or len(claim.groups) > 1]
        for claim in sorted(claims, key=lambda claim: len(claim.pods)):
            if claim.name in ready or self._choose_group(claim, pod, first=1):
                return claim
        for pool in self._pools:
            for wanted in (in_emptiest_domain(pod), pod):
                if wanted is not None and (bought := self._buy(pool, wanted, suitable)) is not None:
                    return bought
        return None

    def _choose_group(self, claim: Claim, pod: PodView, first: int = 0) -> bool:
        """Make the claim of the cheapest group, from the ``first``, that fits the pod as well as its other pods."""
        for group in claim.groups[first:]:
            with self._snapshot.trying() as keep:
                if group != claim.groups[0]:
                    if not self._can_be_had(group):
                        continue
                    self._snapshot.change_new_node(self._cloud.node(group, claim.name))
                if claim.name not in self._snapshot.fitting(pod):
                    continue
                if self._still_fit(claim):
                    keep()
                    claim.groups = claim.groups[claim.groups.index(group) :]
                    return True
                claim.groups = [other for other in claim.groups if other != group]
        return False

    def _still_fit(self, claim: Claim) -> bool:
        """Test the claim's pods on its changed node, whose labels and taints may no longer suit them."""
        with self._snapshot.trying():
            for pod in {kind_of(pod): pod for pod in claim.pods}.values():
                self._snapshot.take_off(pod)
                if self._snapshot.place(pod, [claim.name]) is None:
                    return False
        return True

    def _fix_domains(self, keys: Iterable[str]) -> None:
        """Keep the claims in their present domains, on which the placement of a pod now depends."""
        for key in keys:
            for claim in self.claims[self._fixed.get(key, 0) :]:
                domains = {group: self._cloud.node(group, group).metadata.labels.get(key) for group in claim.groups}
                claim.groups = [group for group in claim.groups if domains[group] == domains[claim.groups[0]]]
            self._fixed[key] = len(self.claims)

    def _can_be_had(self, group: str) -> bool:
        return self._cloud.headroom(group) > sum(claim.groups[0] == group for claim in self.claims)

    def _buy(self, pool: str, pod: PodView, suitable: Collection[str] | None) -> Claim | None:
        """Claim another machine that fits the pod, if the pool's limits allow it."""
        headroom = self._remaining_limits[pool]
        offers = {group: _offer(self._cloud, group) for group in self._pools[pool] if self._can_be_had(group)}
        groups = [
            group
            for group, offer in offers.items()
            if (suitable is None or group in suitable)
            and all(offer.get(name, 0) <= left for name, left in headroom.items())
        ]
        if not groups:
            return None
        claim = Claim(f"{pool}/claim-{self._snapshot.table.n}", pool, groups)
        with self._snapshot.trying() as keep:
            self._snapshot.add_new_node(self._cloud.node(groups[0], claim.name))
            if not self._choose_group(claim, pod):
                return None
            keep()
        self.claims.append(claim)
        for name in headroom:
            # The group is undecided until all pods are placed, so assume the largest.
            headroom[name] -= max(offers[group].get(name, 0) for group in claim.groups)
        return claim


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

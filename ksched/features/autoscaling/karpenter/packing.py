"""Choose the machines that Karpenter provisions for pending pods (pkg/controllers/provisioning/scheduling).

Karpenter treats a pod's preferences as requirements, and drops them one by one if the pod fits nowhere.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import compress
from typing import Any

import numpy as np

from ksched.features.autoscaling.karpenter.claim_nodes import Claim, ClaimNodes
from ksched.features.autoscaling.karpenter.pool_offerings import PoolOfferings
from ksched.features.autoscaling.karpenter.ties import TrialKey
from ksched.features.autoscaling.offerings import TOPOLOGY_FILTERS
from ksched.features.autoscaling.plugins import ScalingPlugins, best_of
from ksched.features.autoscaling.snapshot import ClusterSnapshot, kind_of
from ksched.framework.extensions.scaling import Purchase
from ksched.objects import CPU, MEMORY
from ksched.objects.core.pod import PodSpec
from ksched.objects.machinery.selectors import NodeSelector, NodeSelectorTerm
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.runs.scaler_options.karpenter import KarpenterOptions
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array


class Packing:
    """A placement of pods in the snapshot: on existing nodes, on claimed machines, then on new claims.

    Use inside ``snapshot.trying()``. ``claims`` are the machines to provision, ``used`` the existing nodes that got a
    pod, and ``left`` the unplaced pods. The nodes that are ``leaving`` do not count towards the pools' limits.

    A consolidation can use at most one claim, of its ``replacements``. These do not affect any choice, but once that
    outcome is impossible, the packing ``is_abandoned``.
    """

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        claim_nodes: ClaimNodes,
        options: KarpenterOptions,
        offerings: PoolOfferings,
        leaving: Collection[str],
        replacements: BoolArray | None = None,
        trial: TrialKey = (),
    ) -> None:
        self.claims: list[Claim] = []
        self.used: set[str] = set()
        self.left: list[PodView] = []
        self.is_abandoned = False
        self._trial = trial
        self._respects_preferences = options.preference_policy == "Respect"
        self._fixed: dict[str, int] = {}
        """For each topology key, the number of claims whose domain can no longer change."""
        self._snapshot = snapshot
        self._claim_nodes = claim_nodes
        self._offerings = offerings
        self._replacements = replacements
        self._headroom = offerings.headroom()
        """How many more machines of each offering may be claimed."""
        self._remaining_limits = offerings.remaining_limits(leaving)

    def place(
        self,
        pods: Sequence[PodView],
        nodes: Collection[str],
        nodes_of: Mapping[str, Collection[str]] = {},
        is_misplaced: Callable[[PodView], bool] = lambda pod: False,
    ) -> None:
        """Find a place for every pod, large ones first, on ``nodes`` or on machines to be bought.

        A pod that finds none is tried again as long as others do: it may belong near one of them.
        ``nodes_of`` replaces ``nodes`` for some pods, by uid. The packing fails as soon as a pod ``is_misplaced``.
        """
        if not pods:
            return
        self._claim_nodes.prepare(pods)
        has_room = self._find_room(pods, set(nodes).union(*nodes_of.values()))
        self.left += compress(pods, ~has_room)
        queue = sorted(compress(pods, has_room), key=_size)
        while queue:
            left: list[PodView] = []
            without: set[Hashable] = set()
            for pod in queue:
                if kind_of(pod) in without or not self._place(pod, nodes_of.get(pod.uid, nodes)):
                    without.add(kind_of(pod))
                    left.append(pod)
                elif self._has_failed() or is_misplaced(pod):
                    self.is_abandoned = True
                    return
            if len(left) == len(queue):
                self.left += left
                return
            queue = left

    def _find_room(self, pods: Sequence[PodView], nodes: Collection[str]) -> BoolArray:
        """Mark the pods whose resources are free on one of some nodes, or on a machine that may be claimed.

        A packing only uses up room and limits, so the others can get no place. At the limits, most waiting pods are so.
        """
        table = self._snapshot.table
        existing = NodeView(table, [table.index[name] for name in nodes])
        for_sale = np.logical_or.reduce([self._for_sale(pool) for pool in self._offerings.pools])
        return self._snapshot.find_room(pods, existing, NodeView(self._offerings.table, for_sale.nonzero()[0]))

    def _has_failed(self) -> bool:
        """Test whether the claims can no longer end as one of the replacements."""
        if self._replacements is None or not self.claims:
            return False
        return len(self.claims) > 1 or not np.count_nonzero(self.claims[0].possible & self._replacements)

    def could_be(self, claim: Claim, offerings: BoolArray) -> bool:
        """Return whether all pods of a claim fit on one of some offerings."""
        if offerings[claim.row]:
            return True
        with self._snapshot.trying():
            return self._first_fitting(claim, claim.possible & offerings, None) is not None

    def narrow(self, claim: Claim, offerings: BoolArray) -> bool:
        """Restrict the only claim to some offerings, and return whether its pods fit on one of them."""
        claim.possible &= offerings
        return bool(offerings[claim.row]) or self._change(claim, claim.possible.copy(), None)

    def choose(self, claim: Claim, plugins: ScalingPlugins) -> str:
        """Make a finished claim the offering with the best scores, and return its group."""
        if plugins.scores:
            self._count(claim.row, -1)
            candidates = claim.possible & (self._headroom > 0)
            ordered = claim.order[candidates[claim.order]]
            purchases = [Purchase(row, 1, claim.pods) for row in ordered.tolist()]
            scores = np.zeros((len(plugins.scores), len(candidates)))
            scores[:, ordered] = plugins.score(claim.pods, purchases, takes_first=True)
            # The present offering needs no test, and would win against all that are no better.
            while candidates.any():
                rows = np.flatnonzero(candidates)
                best = np.zeros_like(candidates)
                best[rows[best_of(scores[:, rows])]] = True
                if best[claim.row]:
                    break
                candidates &= ~best
                if (row := self._first_fitting(claim, best, None)) is not None:
                    claim.row = row
                    break
            self._count(claim.row, 1)
        return self._offerings.groups[claim.row]

    def _count(self, row: int, machines: int) -> None:
        self._headroom[self._offerings.sharing_supply(row)] -= machines

    def _place(self, pod: PodView, nodes: Collection[str]) -> bool:
        for strict in relaxations(pod) if self._respects_preferences else [pod]:
            found = self._find_place(strict, nodes)
            if found is not None:
                # The pod itself is placed, as its preferences do not bind other pods.
                if isinstance(found, Claim):
                    self._snapshot.put(pod, self._claim_nodes.node_of(found, found.row))
                    found.pods.append(pod)
                    found.consumed.update(dict(self._snapshot.consumed_resources(pod)))
                    found.possible &= self._offerings.suiting(pod) & self._offerings.holding(found.consumed)
                else:
                    self._snapshot.put(pod, found)
                    self.used.add(found)
                self._fix_domains(topology_keys(strict))
                return True
        return False

    def _find_place(self, pod: PodView, nodes: Collection[str]) -> str | Claim | None:
        """Return an existing node or a claim for the pod, changing or adding a claim if necessary."""
        fitting = self._claim_nodes.fitting(pod, nodes)
        if existing := list(filter(nodes.__contains__, fitting)):
            return self._offerings.ties.first_node(existing)
        suitable = self._offerings.suiting(pod)
        if not np.count_nonzero(suitable):
            return None
        ready = set(fitting)
        for claim in sorted(self.claims, key=lambda claim: len(claim.pods)):
            if self._claim_nodes.takes(claim, pod, ready) or self._enlarge(claim, pod):
                return claim
        for pool in self._offerings.pools:
            for wanted in (in_emptiest_domain(pod), pod):
                if wanted is not None and (bought := self._buy(pool, wanted)) is not None:
                    return bought
        return None

    def _enlarge(self, claim: Claim, pod: PodView) -> bool:
        """Make a claim the first other offering that fits a further pod, and return whether there is one."""
        if np.count_nonzero(claim.possible) < 2:  # most claims are full, and there may be thousands of them
            return False
        candidates = claim.possible & self._offerings.taking([pod], claim.consumed) & (self._headroom > 0)
        candidates[claim.row] = False
        return self._change(claim, candidates, pod)

    def _change(self, claim: Claim, candidates: BoolArray, pod: PodView | None) -> bool:
        row = self._first_fitting(claim, candidates, pod)
        if row is None:
            return False
        self._count(claim.row, -1)
        self._settle(claim, row)
        return True

    def _settle(self, claim: Claim, row: int) -> None:
        claim.row = row
        passed_over = claim.order[: (claim.order == row).argmax()]
        claim.possible[passed_over] = False
        self._count(row, 1)

    def _first_fitting(self, claim: Claim, candidates: BoolArray, pod: PodView | None) -> int | None:
        """Change a claim's node to the first candidate that passes all filters for its pods and a further one."""
        while candidates.any():
            row = _first(claim.order, candidates)
            with self._snapshot.trying() as keep:
                if row != claim.row:
                    self._claim_nodes.change(claim, row)
                rejecting = self._claim_nodes.rejecting_filter(claim, row, pod)
                if rejecting is None:
                    keep()
                    return row
            candidates[row] = False
            if rejecting in TOPOLOGY_FILTERS:
                classes = self._offerings.topology_classes()
                candidates &= classes != classes[row]
        return None

    def _fix_domains(self, keys: Iterable[str]) -> None:
        """Keep the claims in their present domains, on which the placement of a pod now depends."""
        for key in keys:
            for claim in self.claims[self._fixed.get(key, 0) :]:
                domains = self._offerings.domains(key)
                claim.possible &= domains == domains[claim.row]
            self._fixed[key] = len(self.claims)

    def _for_sale(self, pool: str) -> BoolArray:
        """Mark the offerings of which a pool's limits allow another machine."""
        offerings = self._offerings
        for_sale: BoolArray = offerings.pools[pool] & offerings.is_offered & (self._headroom > 0)
        for name, left in self._remaining_limits[pool].items():
            for_sale &= offerings.counted(name) <= left
        return for_sale

    def _buy(self, pool: str, pod: PodView) -> Claim | None:
        """Claim another machine that fits the pod, if the pool's limits allow it."""
        offerings = self._offerings
        limits = self._remaining_limits[pool]
        possible = self._for_sale(pool) & offerings.suiting(pod)
        if not possible.any():
            return None
        order = offerings.launch_order(pod, self._trial)
        claim = Claim(f"{pool}/claim-{self._snapshot.table.n}", order, possible, _first(order, possible))
        with self._snapshot.trying() as keep:
            self._claim_nodes.add(claim)
            row = self._first_fitting(claim, possible.copy(), pod)
            if row is None:
                return None
            keep()
        self._settle(claim, row)
        self.claims.append(claim)
        for name in limits:
            # The offering is undecided until all pods are placed, so assume the largest.
            limits[name] -= int(offerings.counted(name)[claim.possible].max())
        return claim


def _first(order: Int64Array, offerings: BoolArray) -> int:
    return int(order[offerings[order].argmax()])


def _size(pod: PodView) -> tuple[int, int, str, str]:
    created = pod.pod.metadata.creation_timestamp or ""
    return -pod.requests.get(CPU, 0), -pod.requests.get(MEMORY, 0), created, pod.uid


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

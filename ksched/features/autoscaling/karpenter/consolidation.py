"""Find nodes that Karpenter can delete or replace with a cheaper one (pkg/controllers/disruption)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from functools import partial
from itertools import chain, zip_longest
from math import inf

import numpy as np

from ksched.cluster.clock import Clock
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.karpenter.capacity import Demand, FreeCapacity, Removal
from ksched.features.autoscaling.karpenter.claim_nodes import ClaimNodes, StandIns
from ksched.features.autoscaling.karpenter.kept_nodes import Kept, KeptNodes
from ksched.features.autoscaling.karpenter.node_pods import NodePods, NodePodsCache
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.karpenter.pool_offerings import PoolOfferings
from ksched.features.autoscaling.karpenter.termination import may_be_evicted
from ksched.features.autoscaling.karpenter.ties import TrialKey
from ksched.features.autoscaling.plugins import ScalingPlugins
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.objects.protection import DO_NOT_DISRUPT
from ksched.runs.scaler_options.karpenter import KarpenterOptions, Reason
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray

_MAX_AT_ONCE = 100
"""Maximum number of nodes consolidated together."""
Fits = Callable[[BoolArray], bool]
"""Tells whether the replacement's pods fit on any of some offerings."""


@dataclass(frozen=True, slots=True)
class DisruptionCandidate:
    """A node that may be disrupted, and the pods that would have to move."""

    name: str
    pool: str
    group: str
    pods: tuple[PodView, ...]
    cost: float
    """The eviction costs of all its pods, including those of DaemonSets."""
    demand: Demand

    @property
    def is_empty(self) -> bool:
        """Whether no pod would have to move."""
        return not self.pods


class Method(IntEnum):
    """The kinds of disruption, in the order in which they are tried."""

    EMPTY = 0
    DRIFT = 1
    SEVERAL = 2
    SINGLE = 3


@dataclass(frozen=True, slots=True)
class Command:
    """The removal of ``nodes``, with their ``pods`` (uids), after the ``replacements`` (groups) have joined."""

    method: Method
    nodes: tuple[str, ...]
    replacements: tuple[str, ...] = ()
    pods: frozenset[str] = frozenset()


class Consolidation:
    """Finds commands: first empty nodes, then drifted ones, then several at once, then one."""

    def __init__(
        self,
        clock: Clock,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        options: KarpenterOptions,
        offerings: PoolOfferings,
        plugins: ScalingPlugins,
        going: Collection[str],
    ) -> None:
        self.protection_ends: int | None = None
        """The next time at which a node loses the protection of its pods."""
        self.in_flight: Sequence[PodView] = ()
        """Pods of earlier disruptions that are expected back, and that every trial has to place as well."""
        self.pending: Sequence[PodView] = ()
        """Unschedulable pods. Every trial packs them too, and counts their machines, but they may stay pending."""
        self.settling: Collection[str] = ()
        """Nodes within their ``consolidate_after``. They take pending pods, but none from a consolidation."""
        self.kept = KeptNodes(clock.kernel)
        self._own_nodes = ClaimNodes(snapshot, cloud, offerings)
        self._stand_ins = StandIns(snapshot, cloud, offerings)
        self._clock = clock
        self._snapshot = snapshot
        self._cloud = cloud
        self._options = options
        self._offerings = offerings
        self._plugins = plugins
        self._going = going
        self._validations = 0
        self._node_pods = NodePodsCache(clock, snapshot, cloud)

    def candidate(self, name: str, *, has_deadline: bool = False) -> DisruptionCandidate | None:
        """Build a candidate, or return None if the node or one of its pods must not be disrupted.

        No pod keeps a drifted node whose drain ``has_deadline``.
        """
        group = self._cloud.group_of(name)
        pool = None if group is None else self._options.pool_of(group)
        if group is None or pool is None:
            return None
        snapshot = self._snapshot
        if snapshot.node(name).metadata.annotations.get(DO_NOT_DISRUPT) == "true":
            self.kept.note(name, Kept.PROTECTED_NODE)
            return None
        known = self._node_pods.examine(name)
        pods = known.moving
        if has_deadline:
            pods = tuple(pod for pod in pods if may_be_evicted(pod.pod, self._clock, snapshot.objects))
        elif reason := self._kept_by_pods(known):
            self.kept.note(name, reason)
            return None
        return DisruptionCandidate(name, pool, group, pods, known.cost, known.demand)

    def _kept_by_pods(self, known: NodePods) -> Kept | None:
        now = self._clock.kernel.now
        if (until := known.protected_until) > now:
            if until < inf and not now < (self.protection_ends or 0) < until:
                self.protection_ends = int(until)
            return Kept.PROTECTED_POD
        return Kept.POD_BUDGET if known.is_held_by_budget else None

    def find(
        self,
        candidates: Sequence[DisruptionCandidate],
        drifted: Sequence[DisruptionCandidate],
        allowance: Callable[[Reason], Allowance],
        places: Collection[str],
        first: Method,
    ) -> Command | None:
        """Find the best command, if any, of the methods from the ``first`` on.

        The ``candidates`` are tried in their order. ``places`` are the nodes that pods may move to.
        """
        if first is Method.EMPTY and (empty := [one for one in candidates if one.is_empty]):
            empty = _within(empty, allowance("Empty"), lambda one: self._plugins.accept([one.name], one.pods))
            if empty:
                return Command(Method.EMPTY, tuple(one.name for one in empty))
        if first <= Method.DRIFT and drifted:
            command = self._replace_drifted(drifted, allowance("Drifted"), places)
            if command is not None:
                return command
        allowed = allowance("Underutilized")
        used = []
        for one in candidates:
            if not allowed.pools[one.pool] or allowed.groups[one.group] <= 0:
                self.kept.note(one.name, Kept.POOL_BUDGET)
            elif self._may_move(one):
                used.append(one)
            elif not one.is_empty:
                self.kept.note(one.name, Kept.NOT_EMPTY)
        free = self._free_capacity(places)
        if first <= Method.SEVERAL:
            several = self._several(_within(used, allowed)[:_MAX_AT_ONCE], places, free)
            if several is not None:
                return several
        # Every candidate is tried alone, and the pools take turns.
        turns = zip_longest(*([one for one in used if one.pool == pool] for pool in allowed.pools))
        singles = list(filter(None, chain.from_iterable(turns)))
        for one, sufficient in zip(singles, free.replacements(self._single_removals(singles)), strict=True):
            outcome = self._plan([one], places, sufficient)
            if isinstance(outcome, Command):
                return outcome
            self.kept.note(one.name, outcome)
        return None

    def still_holds(
        self,
        command: Command,
        candidates: Sequence[DisruptionCandidate],
        allowance: Callable[[Reason], Allowance],
        places: Collection[str],
    ) -> Command | None:
        """Revalidate a command; keep all of it, only its still empty nodes, or nothing."""
        self._validations += 1
        allowed = allowance("Empty" if command.method is Method.EMPTY else "Underutilized")
        current = _within([one for one in candidates if one.name in command.nodes], allowed)
        if command.method is Method.EMPTY:
            empty = tuple(one.name for one in current if one.is_empty)
            return Command(Method.EMPTY, empty) if empty else None
        if len(current) < len(command.nodes) or not all(map(self._may_move, current)):
            return None
        found = self._without(current, places, self._free_capacity(places), command)
        if isinstance(found, Kept) or len(found.replacements) != len(command.replacements):
            return None
        return command

    def _replace_drifted(
        self, drifted: Sequence[DisruptionCandidate], allowed: Allowance, places: Collection[str]
    ) -> Command | None:
        """Replace one node, an empty one first, by as many machines as its pods need, whatever they cost."""
        for one in sorted(drifted, key=lambda one: bool(one.pods)):
            if not _within([one], allowed):
                continue
            with self._snapshot.trying():
                packing = self._repack([one], places, (), None, self._own_nodes)
                if isinstance(packing, Packing):
                    groups = tuple(packing.choose(claim, self._plugins) for claim in packing.claims)
                    return Command(Method.DRIFT, (one.name,), groups)
        return None

    def _may_move(self, one: DisruptionCandidate) -> bool:
        return not one.is_empty and self._options.node_pools[one.pool].consolidation_policy != "WhenEmpty"

    def _free_capacity(self, places: Collection[str]) -> FreeCapacity:
        """Return the capacity that a consolidation may use."""
        closed = {*self.settling, *(machine.name for machine in self._cloud.upcoming())}
        return FreeCapacity(self._snapshot, self._offerings, [name for name in places if name not in closed])

    def _several(
        self, candidates: Sequence[DisruptionCandidate], places: Collection[str], free: FreeCapacity
    ) -> Command | None:
        """Find by bisection the longest prefix of candidates that can be removed together."""
        low, high, found = 2, len(candidates), None
        while low <= high:
            middle = (low + high) // 2
            command = self._without(candidates[:middle], places, free)
            if isinstance(command, Kept):
                high = middle - 1
            else:
                low, found = middle + 1, command
        return found

    def _without(
        self,
        candidates: Sequence[DisruptionCandidate],
        places: Collection[str],
        free: FreeCapacity,
        proposed: Command | None = None,
    ) -> Command | Kept:
        """Count the resources for the joint removal of some nodes, and plan it."""
        offerings = self._offerings
        names = tuple(one.name for one in candidates)
        demand = Demand(self._snapshot, [pod for one in candidates for pod in one.pods])
        cheaper = cheaper_offerings(offerings, [offerings.rows[one.group] for one in candidates])
        (sufficient,) = free.replacements([Removal(names, demand, cheaper)])
        return self._plan(candidates, places, sufficient, proposed)

    def _single_removals(self, candidates: Sequence[DisruptionCandidate]) -> list[Removal]:
        offerings = self._offerings
        groups = {one.group for one in candidates}
        cheaper = {group: cheaper_offerings(offerings, [offerings.rows[group]]) for group in groups}
        return [Removal((one.name,), one.demand, cheaper[one.group]) for one in candidates]

    def _plan(
        self,
        candidates: Sequence[DisruptionCandidate],
        places: Collection[str],
        sufficient: BoolArray | None,
        proposed: Command | None = None,
    ) -> Command | Kept:
        """Plan the removal of some nodes, with at most one ``sufficient`` machine in their place, or say why they stay.

        The replacement of a ``proposed`` command is kept as long as the pods fit on its type, in whichever zone.
        """
        if sufficient is None:
            return Kept.NO_ROOM
        offerings = self._offerings
        replaced = [offerings.rows[one.group] for one in candidates]
        names = tuple(one.name for one in candidates)
        moving = [pod for one in candidates for pod in one.pods]
        replacement = None
        packed = [*moving, *self.in_flight, *self.pending]
        claim_nodes = self._stand_ins if all(map(self._stand_ins.suffice_for, packed)) else self._own_nodes
        claim_nodes.prepare(packed)  # outside the trial, so that the next one finds the table as it is
        with self._snapshot.trying():
            packing = self._repack(candidates, places, self.settling, sufficient, claim_nodes, proposed)
            if isinstance(packing, Kept):
                return packing
            for claim in packing.claims:
                if proposed is None:
                    fits = partial(packing.could_be, claim)
                    allowed = launchable_offerings(offerings, replaced, claim.possible, fits)
                else:
                    allowed = offerings.in_any_zone(proposed.replacements)
                if not packing.narrow(claim, allowed):
                    return Kept.NO_SAVING
                replacement = offerings.rows[packing.choose(claim, self._plugins)]
        uids = frozenset(pod.uid for pod in moving)
        is_accepted = proposed is not None and uids <= proposed.pods
        if not (is_accepted or self._plugins.accept(names, moving, replacement)):
            return Kept.PLUGIN
        groups = () if replacement is None else (offerings.groups[replacement],)
        return Command(Method.SINGLE if len(names) == 1 else Method.SEVERAL, names, groups, uids)

    def _repack(
        self,
        candidates: Sequence[DisruptionCandidate],
        places: Collection[str],
        closed: Collection[str],
        replacements: BoolArray | None,
        claim_nodes: ClaimNodes,
        proposed: Command | None = None,
    ) -> Packing | Kept:
        """Move the candidates' pods to the ``places`` that are not ``closed``, or to claims."""
        moving = [pod for one in candidates for pod in one.pods]
        self._snapshot.take_off(*moving)
        leaving = {*self._going, *(one.name for one in candidates)}
        remaining = set(places) - leaving
        trial = self._trial_key(candidates, is_validation=proposed is not None)
        packing = Packing(self._snapshot, claim_nodes, self._options, self._offerings, leaving, replacements, trial)
        # A candidate's pod may come first, and take the machine that is starting for one of the others.
        others = [*self.in_flight, *self.pending]
        nodes_of = {pod.uid: remaining for pod in others}
        starting = {machine.name for machine in self._cloud.upcoming()}

        def would_wait(pod: PodView) -> bool:
            return pod.uid not in nodes_of and self._snapshot.table.node_of(pod.uid) in starting

        packing.place([*moving, *others], remaining.difference(closed), nodes_of, would_wait)
        if any(map(would_wait, moving)):
            return Kept.STARTING_NODE
        if packing.is_abandoned or set(packing.left).difference(self.pending):
            return Kept.NO_PACKING
        # At the launch, the candidates still count.
        if any(self._offerings.exceeds_limits(claim.row, self._going) for claim in packing.claims):
            return Kept.LIMITS
        return packing

    def _trial_key(self, candidates: Sequence[DisruptionCandidate], *, is_validation: bool) -> TrialKey:
        """Identify a trial without counting trials or reading the clock, so that skipping one changes no other."""
        last_change = max(self._snapshot.last_pod_event.values())
        return last_change, self._validations, int(is_validation), *(candidate.name for candidate in candidates)


@dataclass(frozen=True, slots=True)
class Allowance:
    """How many more nodes may go: by pool within its budgets, and by group down to its least size."""

    pools: Mapping[str, int]
    groups: Mapping[str, int]


def _within(
    candidates: Sequence[DisruptionCandidate],
    allowed: Allowance,
    accepts: Callable[[DisruptionCandidate], bool] = lambda one: True,
) -> list[DisruptionCandidate]:
    """Select candidates in order, as many as may go together."""
    pools = dict(allowed.pools)
    groups = dict(allowed.groups)
    chosen = []
    for one in candidates:
        if pools[one.pool] > 0 and groups[one.group] > 0 and accepts(one):
            pools[one.pool] -= 1
            groups[one.group] -= 1
            chosen.append(one)
    return chosen


def cheaper_offerings(offerings: PoolOfferings, replaced: list[int]) -> BoolArray:
    """Mark what may replace machines of the rows ``replaced``, whatever their pods need.

    Upstream, for this and the next function: ``computeConsolidation``, ``WorstLaunchPrice`` and
    ``filterOutSameInstanceType``.
    """
    cheaper: BoolArray = offerings.is_offered & (offerings.prices < _total_price(offerings, replaced))
    if offerings.is_spot[replaced].all():  # the feature gate SpotToSpotConsolidation is off by default
        cheaper &= ~offerings.is_spot
    return cheaper


def launchable_offerings(offerings: PoolOfferings, replaced: list[int], possible: BoolArray, fits: Fits) -> BoolArray:
    """Narrow a replacement's ``possible`` offerings to those that save money in whichever zone it is launched."""
    market = _first_capacity_type(offerings, possible, fits)
    allowed = _types_below(offerings, market, _total_price(offerings, replaced), fits)
    allowed &= cheaper_offerings(offerings, replaced)
    if len(replaced) == 1:
        return allowed
    # If the type of one of several nodes would do, a replacement must cost less than keeping that node.
    for row in sorted(set(replaced), key=lambda row: float(offerings.prices[row])):
        if fits(allowed & (offerings.types == offerings.types[row])):
            return _types_below(offerings, allowed, offerings.prices[row], fits)
    return allowed


def _total_price(offerings: PoolOfferings, rows: list[int]) -> float:
    return float(offerings.prices[rows].sum())


def _first_capacity_type(offerings: PoolOfferings, possible: BoolArray, fits: Fits) -> BoolArray:
    """Keep the reserved offerings if one fits, or else those for spot. A replacement never falls back to on-demand."""
    for preferred in (offerings.is_reserved, offerings.is_spot):
        if fits(possible & preferred):
            return possible & preferred
    return possible


def _types_below(offerings: PoolOfferings, possible: BoolArray, limit: float, fits: Fits) -> BoolArray:
    """Keep the instance types whose dearest fitting offering costs less than ``limit``."""
    cheap: BoolArray = possible & (offerings.prices < limit)
    dear = possible & ~cheap & np.isin(offerings.types, offerings.types[cheap])
    for instance_type in np.unique(offerings.types[dear]):
        of_type = offerings.types == instance_type
        if fits(dear & of_type):
            cheap &= ~of_type
    return cheap

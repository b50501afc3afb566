"""Find a size for each pool at which every replica has a node, and at which one node fewer in any pool fails.

Pools that share no replica form separate groups, which are searched in the same trials. A search starts at the lower
bound, grows by what the pending replicas request, and bisects. The answer must hold for every seed. Since
it also depends on the order in which pods arrive, it is then checked in other orders. A drain must hold in those
too, and have an order of evictions that is safe under any tie-break.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Container, Generator, Iterable, Mapping, Sequence, Set
from typing import Any, NamedTuple, Protocol

from ksched.common import limits
from ksched.objects import Node
from ksched.objects.resources import CPU, MEMORY
from ksched.sizing.pools.cluster import Replica, SizedCluster, Sizes
from ksched.sizing.pools.drain_order import DrainOrder, drain_order
from ksched.sizing.pools.limits import Bound, lower_bound, obstacle
from ksched.sizing.pools.movers import Movers
from ksched.sizing.pools.packing import Packing, Pending
from ksched.sizing.pools.plan_checks import balanced_over_zones, with_new_nodes_balanced, without_empty_nodes

Group = tuple[int, ...]
OTHER_ORDERS = (-1, -2)
"""Trials, in place of seeds, in which the workloads arrive in a random order."""
_Walk = Generator[None, list[Pending], None]
"""Sets the sizes of a group for the next trial, and is sent the group's pending replicas."""


class Pack(Protocol):
    """Places replicas on nodes, with a seed for ties. The options are those of :class:`Packing`."""

    def __call__(self, nodes: Sequence[Node], replicas: Sequence[Replica], seed: int, **options: Any) -> Packing: ...


class Placed(NamedTuple):
    """The ``nodes`` of a trial, and the ``replicas`` with the nodes that they got."""

    nodes: Sequence[Node]
    replicas: Sequence[Replica]


class PoolSizes(NamedTuple):
    """The result of a search. ``bounds`` and ``limits``, what fails with one node fewer, are by pool."""

    sizes: Sizes
    bounds: list[int]
    total_bound: int
    limits: list[str]
    placement: dict[str, str]
    in_any_order: Sizes | None
    """Sizes that were also enough in the other orders of arrival; None if none were found."""
    nodes: list[Node]
    groups: list[Group]
    trials: dict[Sizes, int]
    """The number of pending replicas at each size that was tried."""
    waves: list[list[Replica]]
    """The pods that a drain has to move first, in turn."""


class NoSize(Exception):
    """Some replicas stay ``pending`` however much the pools grow."""

    def __init__(self, pending: list[Pending]) -> None:
        self.pending = pending


class _TooLarge(Exception):
    """Replicas are pending although the pools are as large as they should ever need to be."""

    def __init__(self, seed: int) -> None:
        self.seed = seed


class PoolSearch:
    """One search for the ``replicas`` of a cluster. The ``unsaved`` ones need no node after a loss."""

    def __init__(
        self,
        cluster: SizedCluster,
        replicas: Sequence[Replica],
        unsaved: Sequence[Replica],
        pack: Pack,
        seeds: Sequence[int],
        survive: str | None,
        progress: Callable[[str], object],
    ) -> None:
        self._cluster = cluster
        self._pools = cluster.pools
        self._replicas = replicas
        self._regular = [replica for replica in replicas if not cluster.breaks_rules(replica)]
        """The replicas that bounds can count on."""
        self._exempt = set(map(_kind, unsaved))
        self._pack = pack
        self.seeds = seeds
        if cluster.drain:
            self.seeds = (*seeds, *OTHER_ORDERS)
        self._survive = survive
        self._progress = progress
        self._trials: dict[Sizes, int] = {}
        self._results: dict[tuple[frozenset[str], int], list[Pending]] = {}
        self._placements: dict[frozenset[str], dict[str, str]] = {}
        self._placed: dict[tuple[frozenset[str], int], Placed] = {}
        self._orders: dict[frozenset[str], DrainOrder] = {}
        self._failed: dict[tuple[Group, Sizes], list[Pending]] = {}
        self._unlucky = seeds[0]
        """The seed that failed last, which is tried first."""
        self._bounds = [
            max(self._staying(number), self._bound(number), key=lambda bound: bound.nodes)
            for number in range(len(self._pools))
        ]
        self._largest = [max(pool.usable, bound.nodes) for pool, bound in zip(self._pools, self._bounds, strict=True)]
        self._form_groups(dict.fromkeys(replica.pools for replica in replicas))

    def run(self, least: Sequence[int]) -> PoolSizes:
        """Find the sizes, which are at ``least`` these.

        Raises:
            NoSize: No size is enough.
        """
        lacks_pool = any(not replica.pools and not self._cluster.is_pinned(replica) for replica in self._replicas)
        if lacks_pool or self._survive:
            self._raise_largest(self.seeds[0])
        was_raised = False
        while True:
            try:
                return self._search(least)
            except _TooLarge as error:
                self._raise_largest(error.seed)
            # If this happens twice without a replica to blame, the groups influence each other.
            if was_raised:
                self._form_groups([tuple(range(len(self._pools)))])
            was_raised = True

    def fits(self, names: Set[str], seeds: Sequence[int] = ()) -> bool:
        """Try any set of nodes with these seeds, or else with all. Leave the pools' orders as they were."""
        orders = [list(pool.order) for pool in self._pools]
        failed = dict(self._failed)
        pending, _ = self._with_any_seed(self._cluster.choose(names), seeds or self.seeds)
        self._failed = failed
        for pool, order in zip(self._pools, orders, strict=True):
            pool.order = order
        return not pending

    def placed(self, names: frozenset[str], seed: int) -> Placed:
        """Return the outcome of a trial that these nodes have passed."""
        return self._placed[names, seed]

    def shares_replicas(self, name: str, others: Iterable[str]) -> bool:
        """Return whether a node's pool is in one group with that of any of the ``others``."""
        pool_of = self._cluster.pool_of
        group = next(self._group_of[number] for number, pool in enumerate(self._pools) if pool.name == pool_of[name])
        return not {self._pools[number].name for number in group}.isdisjoint(map(pool_of.get, others))

    def resized(self, found: PoolSizes, names: frozenset[str], needs: Mapping[str, str]) -> PoolSizes:
        """Change a result to other nodes that fit. ``needs`` says for what the further ones stay."""
        sizes = self._cluster.choose(names)
        by_pool = {self._cluster.pool_of[name]: need for name, need in needs.items()}
        limits = [by_pool.get(pool.name, limit) for pool, limit in zip(self._pools, found.limits, strict=True)]
        in_any_order = found.in_any_order
        if self._cluster.drain:  # its trials include the other orders
            in_any_order = sizes
        elif in_any_order is not None:
            in_any_order = tuple(map(max, sizes, in_any_order))
        return found._replace(
            sizes=sizes,
            limits=[limit if size else "" for limit, size in zip(limits, sizes, strict=True)],
            placement=self._placements[names],
            in_any_order=in_any_order,
            nodes=self._cluster.nodes(sizes),
            waves=self._drain_order(sizes).waves,
        )

    # -- bounds and groups ------------------------------------------------------------------------------------

    def _form_groups(self, shared: Iterable[Group]) -> None:
        numbers = range(len(self._pools))
        self._group_of: dict[int, Group] = {number: (number,) for number in numbers}
        for pools in shared:
            joined = tuple(sorted({member for pool in pools for member in self._group_of[pool]}))
            self._group_of |= dict.fromkeys(joined, joined)
        self._groups = list(dict.fromkeys(self._group_of.values()))

    def _staying(self, number: int) -> Bound:
        reasons = self._cluster.reasons
        texts = [reasons[node.name].text for node in self._pools[number].nodes if node.name in reasons]
        return Bound(len(texts), texts[0] if texts else "")

    def _bound(self, number: int) -> Bound:
        pool = self._pools[number]
        if pool.is_fixed:
            return Bound(0, "")
        own = [replica for replica in self._regular if replica.pools == (number,)]
        bound, saved = lower_bound(own, pool.free), [replica for replica in own if _kind(replica) not in self._exempt]
        if self._survive is None or not saved or (self._survive == "zone" and "" in pool.new_nodes):
            return bound
        left, zones = lower_bound(saved, pool.free), max(len(pool.new_nodes), 2)
        size = left.nodes + (1 if self._survive == "node" else math.ceil(left.nodes / (zones - 1)))
        return max(bound, Bound(size, f"{left.reason}, if a {self._survive} is lost"), key=lambda one: one.nodes)

    def _group_bound(self, group: Group) -> int:
        free: Counter[str] = Counter()
        for number in group:
            free |= self._pools[number].free
        together = lower_bound([one for one in self._regular if one.pools and one.pools[0] in group], free).nodes
        return max(together, sum(self._bounds[number].nodes for number in group))

    def _least(self, number: int, sizes: Sequence[int]) -> int:
        """Bound a pool's size, given those of the others in its group."""
        group, missing = self._group_of[number], Counter[str]()
        for replica in self._regular if len(group) > 1 else list[Replica]():
            missing.update(replica.requests if replica.pools and replica.pools[0] in group else {})
        for other in set(group) - {number}:
            missing.subtract({name: amount * sizes[other] for name, amount in self._pools[other].free.items()})
        return max(self._nodes_for(missing, number), self._bounds[number].nodes)

    def _nodes_for(self, amounts: Counter[str], number: int) -> int:
        free = self._pools[number].free
        return max((math.ceil(amount / free[name]) for name, amount in amounts.items() if free[name] > 0), default=0)

    # -- trials -----------------------------------------------------------------------------------------------

    def _pending(self, sizes: Sizes, seed: int) -> list[Pending]:
        limits.NODES.check(sum(sizes))
        names = self._names(sizes)
        if (names, seed) not in self._results:
            replicas = self._cluster.shuffled(self._replicas, -seed) if seed in OTHER_ORDERS else self._replicas
            order = self._drain_order(sizes)
            packing = self._pack(self._cluster.nodes(sizes), replicas, abs(seed), waves=order.waves)
            pending = list(packing.pending)
            failing = {self._group(one) for one in pending}
            at_risk = (Pending(replica, (), at_risk=True) for replica in order.at_risk)
            pending += [one for one in at_risk if self._group(one) not in failing]
            if seed == self.seeds[0] and not pending:
                self._placements[names] = packing.placement()
            if not pending:
                self._placed[names, seed] = Placed(self._cluster.nodes(sizes), packing.placed_replicas())
            if self._survive is not None:
                failing = {self._group(one) for one in pending}
                lost = packing.losses(self._survive) if len(failing) < len(self._groups) else ()
                pending += [
                    one for one in lost if _kind(one.replica) not in self._exempt and self._group(one) not in failing
                ]
            self._results[names, seed] = pending
            trial = f"order {-seed}" if seed in OTHER_ORDERS else f"seed {seed}"
            self._progress(f"{sum(sizes):,} nodes, {trial}: {len(_worst(pending)):,} pending")
            if seed not in self.seeds:
                return pending
            self._trials[sizes] = max(self._trials.get(sizes, 0), len(_worst(pending)))
            for group in self._groups:
                own = [one for one in pending if self._group(one) == group]
                if any(not one.replica.pod.info.pod_affinity or len(own) == len(pending) for one in own):
                    self._failed[group, tuple(sizes[number] for number in group)] = _worst(own)
        return self._results[names, seed]

    def _drain_order(self, sizes: Sizes) -> DrainOrder:
        """Look for an order of evictions that is safe under any tie-break."""
        cluster = self._cluster
        names = self._names(sizes)
        if not cluster.drain or all(replica.node is None or replica.node in names for replica in self._replicas):
            return DrainOrder([], [])
        if names not in self._orders:
            packing = self._pack(cluster.nodes(sizes), self._replicas, self.seeds[0], settled_only=True)
            self._orders[names] = drain_order(Movers(cluster, packing, self._replicas), cluster.budgets)
        return self._orders[names]

    def _names(self, sizes: Sequence[int]) -> frozenset[str]:
        return frozenset(node.name for node in self._cluster.nodes(tuple(sizes)))

    def _group(self, pending: Pending) -> Group:
        return self._group_of[pending.replica.pools[0]] if pending.replica.pools else ()

    def _with_any_seed(self, sizes: Sizes, seeds: Sequence[int]) -> tuple[list[Pending], int]:
        """Return the pending replicas of the first seed that has any, and that seed."""
        for seed in sorted(seeds, key=lambda seed: seed != self._unlucky):
            if pending := self._pending(sizes, seed):
                self._unlucky = seed
                return pending, seed
        return [], 0

    def _raise_largest(self, seed: int) -> None:
        """Find sizes at which all replicas fit, or raise NoSize. A retired pool grows only if no other helps."""
        growing = [number for number, pool in enumerate(self._pools) if not pool.is_fixed]
        current = [number for number in growing if not self._pools[number].is_retired]
        pending = self._double(current, seed)
        if pending and current != growing:
            pending = self._double(growing, seed)
        if pending:
            raise NoSize(pending)

    def _double(self, numbers: Sequence[int], seed: int) -> list[Pending]:
        """Double the largest sizes of some pools for as long as that helps. Return the replicas that are left."""
        before = math.inf
        while True:
            for number in numbers:
                self._largest[number] = 2 * max(self._largest[number], len(self._pools[number].new_nodes))
            pending = self._pending(tuple(self._largest), seed)
            left = len({failed.replica.pod.uid for failed in pending})
            if left >= before or not any(failed.replica.pools for failed in pending):
                return pending
            before = left

    # -- the search -------------------------------------------------------------------------------------------

    def _search(self, least: Sequence[int]) -> PoolSizes:
        sizes, seed = [0] * len(self._pools), self.seeds[0]
        walks = {group: self._walk(group, sizes) for group in self._groups}
        for walk in walks.values():
            next(walk)
        while walks:
            pending = self._pending(tuple(sizes), seed)
            for group, walk in list(walks.items()):
                try:
                    walk.send(_worst([one for one in pending if self._group(one) == group]))
                except StopIteration:
                    del walks[group]
        self._grow_for(self.seeds, sizes)
        while (found := self._limits(sizes)) is None:
            pass
        found = self._check(sizes, found)
        for number, size in enumerate(least):
            if sizes[number] < size:
                sizes[number] = size
                found[number] = "pods that stay pending in a simulated drain"
        self._grow_for(self.seeds, sizes)
        bounds, total = [bound.nodes for bound in self._bounds], sum(map(self._group_bound, self._groups))
        answer = tuple(sizes)
        for number, pool in enumerate(self._pools):
            if not pool.is_fixed:
                self._largest[number] = max(self._largest[number], 2 * sizes[number])
        try:
            self._grow_for(OTHER_ORDERS, sizes)
        except _TooLarge:
            sizes = []
        placement = self._placements[self._names(answer)]
        nodes = self._cluster.nodes(answer)
        waves = self._drain_order(answer).waves
        return PoolSizes(
            answer, bounds, total, found, placement, tuple(sizes) or None, nodes, self._groups, self._trials, waves
        )

    def _check(self, sizes: list[int], limits: list[str]) -> list[str]:
        """Balance zones across pools and remove empty nodes. Update ``sizes``, and return each pool's limit."""
        cluster = self._cluster
        searched = kept = set(self._names(sizes))
        balanced: set[int] = set()
        for family in (family for group in self._groups for family in cluster.families(group)):
            unbalanced = kept
            kept = balanced_over_zones(cluster, sorted(family, key=self._shrinks_first)[::-1], kept, self.fits)
            kept = with_new_nodes_balanced(cluster, family, kept, self.fits)
            if kept != unbalanced:
                balanced.update(family)
        while True:
            smaller = without_empty_nodes(cluster, kept, self._placements[frozenset(kept)], self.fits)
            if smaller == kept:
                break
            kept = smaller
        if kept == searched:
            return limits
        sizes[:] = cluster.choose(kept)
        self._failed = {}
        while (found := self._limits(sizes, balanced)) is None:
            pass
        return found

    def _grow_for(self, seeds: Sequence[int], sizes: list[int]) -> None:
        """Enlarge pools until nothing is pending with any seed. Steps double once single nodes have not helped."""
        failures = 0
        while (failed := self._with_any_seed(tuple(sizes), seeds))[0]:
            for group in dict.fromkeys(map(self._group, failed[0])):
                own = [one for one in failed[0] if self._group(one) == group]
                self._grow(own, sizes, failed[1], 2 ** max(failures - 2, 0))
            failures += 1

    def _walk(self, group: Group, sizes: list[int]) -> _Walk:
        """Grow a group until it fits, and then shrink one pool after the other."""
        for number in group:
            sizes[number] = max(self._bounds[number].nodes, self._pools[number].usable * (len(group) > 1))
        too_few, step = {}, 0
        while pending := (yield):
            before = list(sizes)
            number, step = self._grow(pending, sizes, self.seeds[0], 2 * step)
            too_few = {number: before[number]}
        order = sorted(group, key=self._shrinks_first)
        floors = [(number, 0) for number in order]
        if len(group) > 1:
            # New nodes are given up first, so that none is bought to replace one that is there.
            floors = [(n, self._pools[n].usable) for n in order if sizes[n] > self._pools[n].usable] + floors
        for number, floor in floors:
            low = max(self._least(number, sizes), floor) - 1
            high = sizes[number]
            low, step = max(low, too_few.get(number, low) if len(group) == 1 else low), 1 if len(group) > 1 else high
            while high - low > 1:
                sizes[number] = min(low + step, (low + high) // 2)
                if pending := (yield):
                    low, step = sizes[number], max(2 * step, self._nodes_for(_requests(pending), number))
                else:
                    high = sizes[number]
            sizes[number] = high

    def _shrinks_first(self, number: int) -> tuple[bool, int, int]:
        """Order pools: GPUs are too dear to keep for other pods, and small machines add most to the count."""
        free = self._pools[number].free
        return not self._pools[number].has_devices, free[CPU], free[MEMORY]

    def _grow(self, pending: Sequence[Pending], sizes: list[int], seed: int, least: int) -> tuple[int, int]:
        """Enlarge the pool that most pending replicas could use. Return it, and the number of added nodes."""
        votes = Counter(n for one in pending for n in one.replica.pools if sizes[n] < self._largest[n])
        if not votes:
            raise _TooLarge(seed)
        with_spare_nodes = [number for number in votes if sizes[number] < self._pools[number].usable]
        number = max(with_spare_nodes or votes, key=lambda number: (votes[number], self._shrinks_first(number)))
        step = max(self._nodes_for(_requests(_worst(pending)), number), least, 1)
        sizes[number] = min(sizes[number] + step, self._largest[number])
        return number, step

    def _limits(self, sizes: list[int], balanced: Container[int] = ()) -> list[str] | None:
        """Name what fails with one node fewer in each pool. If nothing does, take that node away and return None."""
        found = []
        for number, bound in enumerate(self._bounds):
            if sizes[number] <= bound.nodes:
                found.append(bound.reason if bound.nodes else "")
                continue
            fewer, group = tuple(size - (at == number) for at, size in enumerate(sizes)), self._group_of[number]
            pending = (
                self._failed.get((group, tuple(fewer[at] for at in group))) or self._with_any_seed(fewer, self.seeds)[0]
            )
            if not pending and number not in balanced:
                sizes[number] -= 1
                return None
            found.append(obstacle(_worst(pending)) if pending else "the balance of zones")
        return found


def _kind(replica: Replica) -> tuple[str, int]:
    """Return a key that is equal for replicas which can take each other's places."""
    return replica.workload, id(replica.replaced().pod.info)


def _worst(pending: Sequence[Pending]) -> list[Pending]:
    """Keep the replicas that are pending without any loss or, if there are none, after the worst one."""
    losses = Counter(one.loss for one in pending)
    worst = None if None in losses else max(losses, key=losses.__getitem__, default=None)
    return [one for one in pending if one.loss == worst]


def _requests(pending: Sequence[Pending]) -> Counter[str]:
    total: Counter[str] = Counter()
    for one in pending:
        total.update(one.replica.requests)
    return total

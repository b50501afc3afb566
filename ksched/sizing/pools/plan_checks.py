"""Improve a finished plan as a whole. The search only shortens each pool's order of nodes, one pool at a time."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from ksched.sizing.pools.cluster import SizedCluster, in_turn

Fits = Callable[[set[str]], bool]
"""Returns whether the nodes with these names hold all replicas in every trial."""


def balanced_over_zones(cluster: SizedCluster, family: Sequence[int], kept: set[str], fits: Fits) -> set[str]:
    """Spread the nodes of some interchangeable pools evenly over their zones, with more of them only if need be."""
    pools = [cluster.pools[number] for number in family]
    members = [node.name for pool in pools for node in pool.order if node.name in cluster.present]
    count = len(kept.intersection(members))
    staying = [name for name in members if name in cluster.reasons]
    others = sorted((name for name in members if name not in cluster.reasons), key=lambda name: name not in kept)
    order = staying + in_turn(others, cluster.zone_of.__getitem__, staying)

    def plan(size: int) -> set[str]:
        return kept.difference(members).union(order[:size])

    if plan(count) == kept or fits(plan(count)):
        return plan(count)
    sizes = range(count + 1, len(order) + 1)
    position = bisect_left(sizes, True, key=lambda size: fits(plan(size)))
    return plan(sizes[position]) if position < len(sizes) else kept


def with_new_nodes_balanced(cluster: SizedCluster, family: Sequence[int], kept: set[str], fits: Fits) -> set[str]:
    """Move new nodes to the zones in which these pools together have the fewest. The search counts each pool alone."""
    pools = [cluster.pools[number] for number in family]
    before = [node.name for pool in pools for node in pool.order if node.name in kept]
    after = [name for name in before if name in cluster.present]
    for pool in pools:
        added = sum(node.name in kept and node.name not in cluster.present for node in pool.order)
        cluster.extend(pool, len(pool.order) + added * len(pool.new_nodes))
        candidates = [node.name for node in pool.order if node.name not in cluster.present]
        after += in_turn(candidates, cluster.zone_of.__getitem__, after)[:added]

    def zone_sizes(names: list[str]) -> list[int]:
        return sorted(Counter(cluster.zone_of[name] for name in names).values(), reverse=True)

    plan = kept.difference(before).union(after)
    return plan if zone_sizes(after) < zone_sizes(before) and fits(plan) else kept


def without_empty_nodes(cluster: SizedCluster, kept: set[str], placement: Mapping[str, str], fits: Fits) -> set[str]:
    """Remove the nodes that hold no replica and have no reason to stay, unless some trial needs them."""
    hosts = {placement.get(replica.pod.key) for replica in cluster.replicas}
    empty = sorted(kept - hosts - cluster.reasons.keys())
    if not empty or fits(kept.difference(empty)):
        return kept.difference(empty)
    for names in _equal_nodes(cluster, empty):
        # Equal nodes can take each other's places, so only their number matters.
        counts = range(1, len(names) + 1)
        removable = bisect_left(counts, True, key=lambda count: not fits(kept.difference(names[:count])))
        kept = kept.difference(names[:removable])
    return kept


def _equal_nodes(cluster: SizedCluster, names: Iterable[str]) -> Iterator[list[str]]:
    groups = defaultdict(list)
    for name in names:
        groups[cluster.pool_of[name], cluster.zone_of[name]].append(name)
    yield from groups.values()

"""Order a drain's evictions so that no pod can take the last place of another.

``kubectl drain`` does not wait for replacements, so they race. A pod is left to it only if it finds a node even as the
very last. The others move beforehand, in waves: each holds the pods that find a node after all of the earlier waves
and their own. The waves are found from the last to the first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

import numpy as np

from ksched.sizing.pools.budgets import Budgets
from ksched.sizing.pools.cluster import Replica
from ksched.sizing.pools.movers import Movers
from ksched.sizing.pools.packing import tolerates_cordon
from ksched.sizing.pools.worst_case import Stage, WorstCase
from ksched.tables.arrays import BoolArray, StrArray


class DrainOrder(NamedTuple):
    """The ``waves`` of pods that move before the nodes are drained, and a pod of each kind ``at_risk`` in any wave."""

    waves: list[list[Replica]]
    at_risk: list[Replica]


def drain_order(movers: Movers, budgets: Budgets) -> DrainOrder:
    """Find an order. Pods that are pending now or have no controller get no guarantee."""
    worst_case = WorstCase(movers)
    is_evicted = movers.home >= 0
    is_owed = [replica.pod.owner is not None for replica in movers.replicas]
    owed = np.unique(movers.kind_of[is_evicted & is_owed]).tolist()
    charged = np.array([budgets.charged.get(replica.pod.uid, "") for replica in movers.replicas])

    def members(kinds: Collection[int]) -> BoolArray:
        return np.isin(movers.kind_of, list(kinds))

    def is_safe_in_drain(kind: int, drained: BoolArray) -> bool:
        return all(
            worst_case.finds_node(kind, stage) for stage in _stages(movers, kind, drained, charged, budgets.allowed)
        )

    early: set[int] = set()
    drained = is_evicted
    unchecked = owed
    while unsafe := [kind for kind in unchecked if not is_safe_in_drain(kind, drained)]:
        early.update(unsafe)
        drained = is_evicted & ~members(early)
        # Only constraints between pods depend on who is still on the old nodes.
        unchecked = [kind for kind in owed if kind not in early and _depends_on_others(movers, kind)]

    waves: list[list[Replica]] = []
    all_nodes = np.ones(len(movers.nodes), dtype=np.bool_)
    while early:
        moving = members(early)
        stage = Stage(moving | ~is_evicted, moving, is_evicted & ~moving, all_nodes)
        examples = {kind: movers.replicas[int(np.argmax(movers.kind_of == kind))] for kind in sorted(early)}
        # A pod that returns to a cordoned node would be evicted again, out of its turn.
        wave = [
            kind for kind, one in examples.items() if not tolerates_cordon(one) and worst_case.finds_node(kind, stage)
        ]
        if not wave:
            return DrainOrder(waves, list(examples.values()))
        waves.insert(0, [movers.replicas[number] for number in np.flatnonzero(members(wave)).tolist()])
        early.difference_update(wave)
    return DrainOrder(waves, [])


def _depends_on_others(movers: Movers, kind: int) -> bool:
    return bool(movers.conflicts[kind] or movers.spreads[kind])


def _stages(
    movers: Movers, kind: int, drained: BoolArray, charged: StrArray, allowed: Mapping[str, int]
) -> Iterator[Stage]:
    """Yield the points at which the script may stop while a pod of a kind is pending.

    Those are its end, and each eviction that the pod's budget could refuse, which keeps the later nodes in place.
    ``charged`` has each pod's budget, and ``allowed`` the evictions that each allows.
    """
    nobody = np.zeros(len(drained), dtype=np.bool_)
    numbers = np.arange(len(movers.nodes))
    yield Stage(~nobody, nobody, nobody, numbers < movers.kept)
    if not _depends_on_others(movers, kind):
        return
    is_own = movers.kind_of == kind
    for refused in np.flatnonzero(drained & (charged != "") & np.isin(charged, charged[is_own])).tolist():
        node = movers.home[refused]
        waiting = drained & (movers.home > node)
        waiting[refused] = True
        evicted = ~waiting & drained & (charged == charged[refused])
        if (is_own & evicted).any() and evicted.sum() >= allowed[charged[refused]]:
            lingering = drained & ~waiting & (movers.home == node)
            yield Stage(~waiting, lingering, waiting, (numbers < movers.kept) | (numbers >= node))

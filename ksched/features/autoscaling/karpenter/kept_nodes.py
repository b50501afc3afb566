"""Record why Karpenter did not consolidate a node: the table ``kept_nodes``."""

from __future__ import annotations

from enum import StrEnum

import pyarrow as pa

from ksched.sim.kernel import Kernel


class Kept(StrEnum):
    """Why a node stays."""

    PROTECTED_NODE = "it has the annotation karpenter.sh/do-not-disrupt"
    PROTECTED_POD = "one of its pods has the annotation karpenter.sh/do-not-disrupt"
    POD_BUDGET = "a PodDisruptionBudget allows no eviction of one of its pods"
    POOL_BUDGET = "its NodePool's budget, or its group's minimum, allows no further removal"
    NOT_EMPTY = "its NodePool only removes empty nodes"
    NO_ROOM = "the other nodes and one cheaper machine lack the resources for its pods"
    NO_PACKING = "its pods, placed one by one, do not all fit on the other nodes and one cheaper machine"
    STARTING_NODE = "one of its pods would move to a machine that is still starting"
    LIMITS = "the NodePool of its replacement is above its limits"
    NO_SAVING = "no replacement is cheaper in every zone that its pods allow"
    PLUGIN = "a plugin refused the consolidation"


class KeptNodes:
    """For each node and reason: how many searches gave it, and when the first and the last did."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._found: dict[tuple[str, Kept], tuple[int, int, int]] = {}

    def note(self, node: str, reason: Kept) -> None:
        """Count a search that kept a node. Those of one instant count once."""
        now_us = self._kernel.now // 1000
        searches, first_us, last_us = self._found.get((node, reason), (1, now_us, now_us))
        self._found[node, reason] = (searches + (now_us > last_us), first_us, now_us)

    def table(self) -> pa.Table:
        """Build the result table."""
        numbers = dict.fromkeys(("searches", "t_first_us", "t_last_us"), pa.int64())
        schema = pa.schema({"node": pa.string(), "reason": pa.string(), **numbers})
        rows = [(node, reason.value, *found) for (node, reason), found in sorted(self._found.items())]
        return pa.Table.from_pylist([dict(zip(schema.names, row, strict=True)) for row in rows], schema)

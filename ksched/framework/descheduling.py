"""The interface of descheduling strategies: plugins that select pods to evict and reschedule.

A strategy is a class with a ``name`` and one of two methods, both over the table of nodes that policies read:

    class Tidy:
        name = "Tidy"

        def balance(self, nodes, cycle):
            full = nodes.free("cpu") < 500
            return [pod for pod in nodes.pods(full) if pod.priority < 0]

Args, files and names are as with scheduling plugins. Pods that must not be evicted may be named too: they stay. The
points and their order are those of kubernetes-sigs/descheduler (pkg/framework/types).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Protocol, runtime_checkable

from ksched.framework.listers import Listers
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray


class DeschedulingCycle(Protocol):
    """The context of a strategy in one descheduler round."""

    @property
    def now(self) -> int:
        """Simulated time in ns."""

    @property
    def objects(self) -> Listers:
        """Services, budgets and all other objects except nodes and pods."""

    def age_s(self, pod: PodView) -> float:
        """Return seconds since the pod was created."""

    def may_evict(self, pod: PodView) -> bool:
        """Return whether the evictor's rules allow evicting the pod."""

    def fits(self, pod: PodView) -> BoolArray:
        """Return where else the scheduler's filters would let the pod run, bool[n]."""

    def pods_on(self, node_name: str) -> Sequence[PodView]:
        """Return a node's unfinished pods in arrival order."""

    def failed_pods(self) -> Sequence[PodView]:
        """Return failed pods that have not been deleted."""


@runtime_checkable
class DeschedulePlugin(Protocol):
    """Selects individual pods that must leave their nodes."""

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]: ...


@runtime_checkable
class BalancePlugin(Protocol):
    """Selects pods to move for cluster-wide balance; runs after all ``deschedule`` plugins."""

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]: ...


STRATEGY_POINTS: dict[str, str] = {"deschedule": "deschedule", "balance": "balance"}
"""Extension points of the descheduler, in the order they run, and the method of each."""

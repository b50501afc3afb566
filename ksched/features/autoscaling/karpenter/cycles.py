"""Keep Karpenter from repeating a consolidation that it had to undo."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.karpenter.consolidation import Command
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.tables import PodView


class Cycles:
    """Detects consolidations that lead back to the state they started from.

    The scheduler may pack evicted pods less tightly than consolidation did, so that a node has to be bought again.
    Upstream retries until differences in timing end this. A deterministic run would repeat the same cycle forever.
    The commands executed since demand last grew are remembered. ``found``: whether one came up again.
    """

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud, going: Collection[str]) -> None:
        self.found = False
        self._going = going
        self._snapshot = snapshot
        self._cloud = cloud
        self._executed: set[Hashable] = set()
        self._demand: Counter[str] = Counter()

    def executing(self, command: Command) -> None:
        """Record a command that evicts pods."""
        if any(_by_owner(self._snapshot.workload_on(name)) for name in command.nodes):
            self._executed.add(self._situation(command))
            self._demand = self._present_demand()

    def buying(self) -> None:
        """Forget the commands if the purchase is for new pods, rather than for those that they evicted."""
        if self._executed and not self._present_demand() <= self._demand:
            self._executed.clear()

    def repeats(self, command: Command) -> bool:
        """Test whether the command was already executed with the same pods on the same kinds of nodes."""
        repeated = bool(self._executed) and self._situation(command) in self._executed
        self.found |= repeated
        return repeated

    def _present_demand(self) -> Counter[str]:
        snapshot = self._snapshot
        placed = (pod for name in snapshot.table.index for pod in snapshot.workload_on(name))
        return _by_owner((*placed, *snapshot.waiting()))

    def _situation(self, command: Command) -> Hashable:
        nodes: Counter[Hashable] = Counter()
        for name in self._snapshot.table.index:
            pods = frozenset(_by_owner(self._snapshot.workload_on(name)).items())
            nodes[self._cloud.group_of(name) or name, pods, name in command.nodes, name in self._going] += 1
        return frozenset(nodes.items()), command.replacements


def _by_owner(pods: Iterable[PodView]) -> Counter[str]:
    return Counter(pod.owner or pod.workload for pod in pods if not pod.terminating)

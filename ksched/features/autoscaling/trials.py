"""Trying what would fit where: the scheduler's own filters over a table of nodes that can be changed and changed back.

The filters are those of the very profile the scheduler has, as the cluster-autoscaler runs them over its
ClusterSnapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from functools import partial

from ksched.framework import Framework, SchedulerConfiguration
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.listers import Listers
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.tables import NodeTable, PodView


class Trials:
    """``table`` and the filters of every profile over it; inside ``with trying():`` everything can be tried."""

    def __init__(self, table: NodeTable, configuration: SchedulerConfiguration, objects: Listers, seed: int) -> None:
        self.table = table
        self.objects = objects
        self._frameworks = {
            profile.scheduler_name: Framework(profile, table, seed=seed, objects=objects)
            for profile in configuration.profiles
        }
        self._undo: list[Callable[[], object]] = []

    @ignoring_division_by_zero
    def fitting(self, pod: PodView) -> list[str]:
        """Nodes that the filters of the pod's profile let it run on, in the table's order."""
        framework, table = self._frameworks.get(pod.scheduler_name), self.table
        if framework is None or not table.n:
            return []
        evaluation = framework.evaluation(pod, framework.new_cycle(pod))
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            return []
        names = [table.nodes[row].name for row in evaluation.filter().feasible_rows().tolist()]
        return names if outcome.node_names is None else [name for name in names if name in outcome.node_names]

    def is_local(self, pod: PodView) -> bool:
        """Whether it depends on a node alone if the pod fits on it, and not on what runs elsewhere."""
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None:
            return True
        evaluation = framework.evaluation(pod, framework.new_cycle(pod))
        asked = {plugin.name for _, plugin in framework.deciding.filters} - evaluation.pre_filter().skipped
        return asked <= framework.deciding.node_local

    @contextmanager
    def trying(self) -> Iterator[Callable[[], None]]:
        """Undo at the end what is done inside, unless the function this gives was called: then an outer one does."""
        begin, kept = len(self._undo), False

        def keep() -> None:
            nonlocal kept
            kept = True

        try:
            yield keep
        finally:
            while not kept and len(self._undo) > begin:
                self._undo.pop()()

    def place(self, pod: PodView, names: Collection[str] | None = None) -> str | None:
        """Put a pod on the first node it fits on, of ``names`` or of all; None, and nothing happens, without one."""
        found = next((name for name in self.fitting(pod) if names is None or name in names), None)
        if found is not None:
            self.put(pod, found)
        return found

    def put(self, pod: PodView, node_name: str) -> None:
        """Put a pod on a node, whether it fits or not."""
        self.table.add_pod(pod, node_name)
        self._undo.append(partial(self.table.remove_pod, pod.uid))

    def take_off(self, pod: PodView) -> None:
        """Take a pod off its node."""
        node_name = self.table.node_of(pod.uid) or ""
        placed = self.table.remove_pod(pod.uid)
        self._undo.append(partial(self.table.add_pod, placed.pod, node_name, placed.devices or None))

    def add_node(self, node: Node, own: Iterable[Pod] = ()) -> None:
        """Add a node with copies of its ``own`` pods, which every node of its kind has."""
        self.table.add_node(node)
        self._undo.append(partial(self.table.remove_node, node.name))
        for pod in own:
            meta = pod.metadata.replaced(name=f"{pod.name}-{node.name}", uid=None)
            self.put(PodView(unplaced(pod.replaced(metadata=meta))), node.name)

    def change_node(self, node: Node) -> None:
        """Let the node of this name be another."""
        before = self.table.nodes[self.table.index[node.name]]
        self.table.update_node(node)
        self._undo.append(partial(self.table.update_node, before))


def unplaced(pod: Pod) -> Pod:
    """The pod as it was before it had a node."""
    return pod.replaced(spec=pod.spec.replaced(node_name=None)) if pod.spec.node_name else pod

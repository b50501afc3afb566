"""Simulate placements with the scheduler's filters on a node table whose changes can be undone.

Uses the filters of the scheduler's profile, as the cluster-autoscaler runs them over its ClusterSnapshot.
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
    """A node ``table`` with every profile's filters; changes inside ``with trying():`` are tentative."""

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
        """List the nodes that pass the filters of the pod's profile, in table order."""
        framework, table = self._frameworks.get(pod.scheduler_name), self.table
        if framework is None or not table.n:
            return []
        evaluation = framework.evaluation(pod, framework.new_cycle(pod))
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            return []
        names = [table.nodes[row].name for row in evaluation.filter().feasible_rows().tolist()]
        return names if outcome.node_names is None else [name for name in names if name in outcome.node_names]

    def node(self, name: str) -> Node:
        """Return the node of this name."""
        return self.table.nodes[self.table.index[name]]

    def scheduled_node(self, pod: PodView) -> str | None:
        """Return the node that the filters and scores of the pod's profile choose, if any."""
        framework = self._frameworks.get(pod.scheduler_name)
        return None if framework is None else framework.schedule(pod).node

    def is_local(self, pod: PodView) -> bool:
        """Test whether the pod's fit on a node is independent of other nodes."""
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None:
            return True
        evaluation = framework.evaluation(pod, framework.new_cycle(pod))
        asked = {plugin.name for _, plugin in framework.deciding.filters} - evaluation.pre_filter().skipped
        return asked <= framework.deciding.node_local

    @contextmanager
    def trying(self) -> Iterator[Callable[[], None]]:
        """Undo the block's changes on exit; calling the yielded function defers that to the enclosing block."""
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
        """Put a pod on the first node that fits, among ``names`` or all; return None if there is none."""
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
        self.put_copies(own, node.name)

    def put_copies(self, pods: Iterable[Pod], node_name: str) -> None:
        """Put a copy of each pod on a node, whether it fits or not."""
        for pod in pods:
            meta = pod.metadata.replaced(name=f"{pod.name}/{node_name}", uid=None)
            self.put(PodView(unplaced(pod.replaced(metadata=meta))), node_name)

    def change_node(self, node: Node) -> None:
        """Replace the node of this name."""
        before = self.node(node.name)
        self.table.update_node(node)
        self._undo.append(partial(self.table.update_node, before))


def unplaced(pod: Pod) -> Pod:
    """Return the pod without its node assignment."""
    return pod.replaced(spec=pod.spec.replaced(node_name=None)) if pod.spec.node_name else pod

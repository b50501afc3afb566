"""The cloud that node groups are bought from: machines that are ordered, join as Nodes, and are returned."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from ksched.cluster.priorities import ADD_NODE
from ksched.cluster.scaling_port import ScalingPort
from ksched.cluster.scheduler.port import Handlers
from ksched.features.autoscaling.options import NodeGroup
from ksched.objects.core.node import Node
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.sim.delays import Sampler
from ksched.sim.kernel import Kernel, Timer
from ksched.sim.streams import Streams

GROUP_LABEL = "ksched.dev/node-group"
"""Label with the name of a node's group."""


@dataclass(slots=True, eq=False)
class Machine:
    """One machine, from its order to its return. Times are ns of virtual time."""

    name: str
    group: str
    ordered: int
    joining: Timer | None
    """Set until the machine has joined."""
    returned: int | None = None


class Cloud:
    """Machines by group. ``shapes`` are the groups' template Nodes; ``changed`` is notified of changes.

    A machine's start-up time is derived from its name and the seed, so that policies compared on one seed wait equally
    long for the first, second ... node of a group.
    """

    def __init__(
        self,
        kernel: Kernel,
        port: ScalingPort,
        streams: Streams,
        groups: Mapping[str, NodeGroup],
        shapes: Mapping[str, Node],
    ) -> None:
        self.groups = groups
        self.machines: list[Machine] = []
        """All machines ever ordered, in order."""
        self.present: dict[str, Machine] = {}
        """Machines ordered and not yet returned, by name."""
        self.kept_by_minimum: dict[str, set[str]] = {}
        """By group, the unneeded nodes that its minimum has kept."""
        self.changed: Callable[[], object] = lambda: None
        self._kernel = kernel
        self._nodes = port.objects
        self._streams = streams
        self._shapes = shapes
        self._numbers = dict.fromkeys(groups, 0)
        self._sizes = dict.fromkeys(groups, 0)
        port.watch_kind(Node, Handlers(on_delete=self._left))

    def at_start(self) -> list[Node]:
        """Create the initial nodes. Call this once."""
        return [
            self.node(name, self._add(name, joining=None).name)
            for name, group in self.groups.items()
            for _ in range(group.at_start)
        ]

    def node(self, group: str, name: str) -> Node:
        """Build a node from the template of ``group``."""
        shape = self._shapes[group]
        labels = shape.metadata.labels | {HOSTNAME_LABEL: name, GROUP_LABEL: group}
        return shape.replaced(metadata=shape.metadata.replaced(name=name, labels=labels))

    def size(self, group: str) -> int:
        """Count the machines of a group, including those still starting."""
        return self._sizes[group]

    def headroom(self, group: str) -> int:
        """Return how many more nodes the group may have."""
        return self.groups[group].max - self.size(group)

    def spare(self, group: str) -> int:
        """Return how many nodes the group can lose."""
        return self.size(group) - self.groups[group].min

    def upcoming(self) -> list[Machine]:
        """List the machines that are ordered but have not joined."""
        return [machine for machine in self.present.values() if machine.joining is not None]

    def group_of(self, node_name: str) -> str | None:
        """Return a node's group, or None if it has none."""
        machine = self.present.get(node_name)
        return None if machine is None else machine.group

    def price(self, group: str) -> float:
        """Return the price per node-hour. A group without one is not billed."""
        return self.groups[group].price or 0.0

    def order(self, group: str, number: int = 1) -> list[str]:
        """Buy machines; each joins the cluster once it has started. Returns their names."""
        assert 0 <= number <= self.headroom(group), f"{group} cannot grow by {number} nodes"
        names = []
        for _ in range(number):
            name = f"{group}-{self._numbers[group]}"
            delay = Sampler(self.groups[group].start_up, self._streams, f"node-group/{name}")()
            joining = self._kernel.call_later(delay, self._join, name, priority=ADD_NODE)
            names.append(self._add(group, joining).name)
        self.changed()
        return names

    def release(self, name: str) -> None:
        """Return a machine, or cancel its order. It is paid for up to now."""
        machine = self._returned(name)
        if machine.joining is not None:
            machine.joining.cancel()
        else:
            self._nodes.delete(Node, None, name)
        self.changed()

    def _left(self, node: Node) -> None:
        """Handle the deletion of a Node. Unless the cloud deleted it, its machine has failed permanently."""
        if node.name in self.present:
            self._returned(node.name)
            self.changed()

    def _returned(self, name: str) -> Machine:
        machine = self.present.pop(name)
        machine.returned = self._kernel.now
        self._sizes[machine.group] -= 1
        return machine

    def _add(self, group: str, joining: Timer | None) -> Machine:
        machine = Machine(f"{group}-{self._numbers[group]}", group, self._kernel.now, joining)
        self._numbers[group] += 1
        self.machines.append(machine)
        self._sizes[group] += 1
        self.present[machine.name] = machine
        return machine

    def _join(self, name: str) -> None:
        machine = self.present[name]
        machine.joining = None
        self._nodes.create(self.node(machine.group, name))
        self.changed()

"""Kubelet admission: recheck some scheduler predicates (pkg/kubelet/lifecycle/predicate.go).

Concurrent schedulers or a stale cache can overcommit a node. The kubelet then fails the pod with ``OutOf<resource>``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from ksched.common.accounting.states import REJECTIONS
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Container, PodSpec
from ksched.objects.core.tolerations import NO_EXECUTE, find_untolerated
from ksched.objects.host_ports import HostPort, host_ports, ports_conflict
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.resources import CPU, MEMORY, PODS, allocatable_amounts, is_native, lasting_containers, pod_requests

_OUT_OF: Final = "OutOf"
_CHECK_ORDER: Final = {PODS: 0, CPU: 1, MEMORY: 2, "ephemeral-storage": 3}
_RULES: Final = {
    "NodeAffinity": "node(s) didn't match Pod's node affinity/selector",
    "NodePorts": "node(s) didn't have free ports for the requested pod ports",
    "TaintToleration": "node(s) had taints that the pod didn't tolerate",
}
"""Rejection reasons other than insufficient resources, with upstream's messages."""

Refusal = tuple[str, str]
"""Reason and message."""


class Needs(NamedTuple):
    """The resources and host ports that a pod occupies."""

    requests: Mapping[str, int]
    ports: tuple[HostPort, ...]


class NodeAllocation:
    """A node's allocation of ports and resources, in the units of :func:`ksched.objects.resources.amount`."""

    def __init__(self, node: Node) -> None:
        self.used: dict[str, int] = {}
        """Allocated amount by resource."""
        self._pods = 0
        self._ports: Counter[HostPort] = Counter()
        self.update(node)

    def update(self, node: Node) -> None:
        """Apply a change of the Node object."""
        self.node = node
        self.allocatable: Mapping[str, int] = allocatable_amounts(node.status)
        self._repels = any(taint.effect == NO_EXECUTE for taint in node.spec.taints)

    def refusal(self, spec: PodSpec, needs: Needs, *, is_static: bool = False) -> Refusal | None:
        """Return the reason to reject a pod, or None."""
        if shortages := list(self._shortages(needs)):
            return _out_of(*min(shortages, key=lambda shortage: _CHECK_ORDER.get(shortage[0], len(_CHECK_ORDER))))
        return self.broken_rule(spec, needs, is_static=is_static)

    def lacking(self, needs: Needs) -> dict[str, int]:
        """Return how much of each resource would have to be freed for a pod."""
        return {name: requested + used - capacity for name, requested, used, capacity in self._shortages(needs)}

    def _shortages(self, needs: Needs) -> Iterator[tuple[str, int, int, int]]:
        limit = self.allocatable.get(PODS)
        if limit is not None and self._pods + 1 > limit:
            yield PODS, 1, self._pods, limit
        for name, requested in needs.requests.items():
            used, capacity = self.used.get(name, 0), self.allocatable.get(name, 0)
            if requested > capacity - used and requested and not _is_served_by_devices(name, self.allocatable):
                yield name, requested, used, capacity

    def broken_rule(self, spec: PodSpec, needs: Needs, *, is_static: bool) -> Refusal | None:
        """Return a reason to reject a pod other than a lack of resources, or None."""
        if (spec.node_selector or spec.affinity is not None) and not spec.selects(self.node):
            return _broken("NodeAffinity")
        if needs.ports and any(ports_conflict(port, taken) for port in needs.ports for taken in self._ports):
            return _broken("NodePorts")
        if self._repels and not is_static and find_untolerated(self.node.spec.taints, spec.tolerations, (NO_EXECUTE,)):
            return _broken("TaintToleration")
        return None

    def take(self, needs: Needs) -> None:
        """Allocate a pod's resources and ports."""
        self._pods += 1
        for name, requested in needs.requests.items():
            self.used[name] = self.used.get(name, 0) + requested
        if needs.ports:
            self._ports.update(needs.ports)

    def release(self, needs: Needs) -> None:
        """Release a pod's resources and ports."""
        self._pods -= 1
        for name, requested in needs.requests.items():
            self.used[name] -= requested
        if needs.ports:
            self._ports -= Counter(needs.ports)


def _is_served_by_devices(name: str, allocatable: Mapping[str, int]) -> bool:
    """Detect an extended resource that is left to the scheduler (removeMissingExtendedResources)."""
    return name not in allocatable and not is_native(name)


def _out_of(name: str, requested: int, used: int, capacity: int) -> Refusal:
    numbers = f"requested: {requested}, used: {used}, capacity: {capacity}"
    return f"{_OUT_OF}{name}", f"Node didn't have enough resource: {name}, {numbers}"


def _broken(rule: str) -> Refusal:
    return rule, f"Predicate {rule} failed: {_RULES[rule]}"


def is_refusal(reason: str | None) -> bool:
    """Return whether a failure reason comes from kubelet admission."""
    return reason is not None and re.match(REJECTIONS, reason) is not None


_NEEDS: IdentityCache[tuple[Container, ...], tuple[PodSpec, Needs]] = IdentityCache()


def needs_of(spec: PodSpec) -> Needs:
    """Return a spec's resources and ports, cached by its containers, which binding leaves unchanged."""
    known = _NEEDS.get(spec.containers)
    if known is not None:
        other, needs = known
        if (
            other.init_containers is spec.init_containers
            and other.overhead is spec.overhead
            and other.resources is spec.resources
        ):
            return needs
    needs = Needs(dict(pod_requests(spec)), host_ports(lasting_containers(spec)))
    _NEEDS.put(spec.containers, (spec, needs))
    return needs

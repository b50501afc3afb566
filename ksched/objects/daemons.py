"""Pods that belong to their node: those of DaemonSets, and static pods (pkg/controller/daemon/util)."""

from __future__ import annotations

from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod, PodSpec, Toleration
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.wellknown import MIRROR_POD


def belongs_to_node(pod: Pod) -> bool:
    """Return whether this is a DaemonSet's pod or a static pod."""
    owner = pod.metadata.controller
    return MIRROR_POD in pod.metadata.annotations or (owner is not None and owner.kind in ("DaemonSet", "Node"))


def _tolerated(name: str, effect: str) -> Toleration:
    return Toleration(key=f"node.kubernetes.io/{name}", operator="Exists", effect=effect)


_ALWAYS = (
    _tolerated("not-ready", NO_EXECUTE),
    _tolerated("unreachable", NO_EXECUTE),
    _tolerated("disk-pressure", NO_SCHEDULE),
    _tolerated("memory-pressure", NO_SCHEDULE),
    _tolerated("pid-pressure", NO_SCHEDULE),
    _tolerated("unschedulable", NO_SCHEDULE),
)
_ON_HOST_NETWORK = _tolerated("network-unavailable", NO_SCHEDULE)
_tolerations: IdentityCache[PodSpec, tuple[Toleration, ...]] = IdentityCache()


def daemon_tolerations(spec: PodSpec) -> tuple[Toleration, ...]:
    """Return the template's tolerations plus those of every DaemonSet pod."""
    if cached := _tolerations.get(spec):
        return cached
    found = list(spec.tolerations)
    for added in (*_ALWAYS, _ON_HOST_NETWORK) if spec.host_network else _ALWAYS:
        same = [index for index, known in enumerate(found) if known.replaced(toleration_seconds=None) == added]
        for index in same:
            found[index] = added
        if not same:
            found.append(added)
    return _tolerations.put(spec, tuple(found))


class DaemonNodes:
    """Node eligibility for the pods of a DaemonSet whose template has this spec."""

    def __init__(self, spec: PodSpec) -> None:
        self._spec = spec
        self._tolerations = daemon_tolerations(self._spec)

    def on(self, node: Node) -> tuple[bool, bool]:
        """Return whether the node should get a pod, and whether an existing pod may stay."""
        if (self._spec.node_name and self._spec.node_name != node.name) or not self._spec.selects(node):
            return False, False
        if find_untolerated(node.spec.taints, self._tolerations, (NO_EXECUTE, NO_SCHEDULE)) is None:
            return True, True
        return False, find_untolerated(node.spec.taints, self._tolerations, (NO_EXECUTE,)) is None

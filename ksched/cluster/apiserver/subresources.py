"""pods/binding: put a pod onto a node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.apiserver.storage import Sizes
from ksched.cluster.apiserver.updates import other_uid
from ksched.cluster.clock import Clock
from ksched.objects.core.pod import Pod, PodSpec, PodStatus
from ksched.objects.machinery.base import IdentityCache, sparse
from ksched.objects.machinery.meta import Condition, with_condition

_MOST_KEPT = 1 << 14
_NODE_NAME_KEY = len(',"nodeName":""')


class Assignment(NamedTuple):
    """The content of a Binding: the node, a precondition on the pod's uid, and annotations and labels to add."""

    node: str
    uid: str | None
    annotations: Mapping[str, str] | None
    labels: Mapping[str, str] | None


class BoundSpecs:
    """Specs with ``nodeName`` set: one object per spec and node, shared by pods of one template."""

    def __init__(self, sizes: Sizes | None) -> None:
        """Without ``sizes`` the specs are never stored in etcd, and can be sparse."""
        self._sizes = sizes
        # Per spec what to copy, and the copies there are by node.
        self._by_node: IdentityCache[PodSpec, tuple[PodSpec, dict[str, PodSpec]]] = IdentityCache()
        self._kept = 0

    def get(self, spec: PodSpec, node: str) -> PodSpec:
        """``spec`` on ``node``."""
        known = self._by_node.entries.get(id(spec))
        if known is None:
            known = spec, self._by_node.put(spec, (sparse(spec) if self._sizes is None else spec, {}))
        unbound, by_node = known[1]
        bound = by_node.get(node)
        if bound is None:
            if self._kept >= _MOST_KEPT:
                # Hundreds of specs times thousands of nodes would take more memory than the pods.
                for _, copies in self._by_node.entries.values():
                    copies[1].clear()
                self._kept = 0
            self._kept += 1
            bound = by_node[node] = unbound.replaced(node_name=node)
            if self._sizes is not None:
                self._sizes.specs.put(bound, self._sizes.of_spec(spec) + len(node) + _NODE_NAME_KEY)
        return bound


def bound(name: str, wanted: Assignment, clock: Clock, specs: BoundSpecs, clears_nomination: bool, pod: Pod) -> Pod:
    """The pod with the Binding applied (pkg/registry/core/pod/storage, assignPod)."""
    node, wanted_uid, annotations, labels = wanted
    meta, spec = pod.metadata, pod.spec
    if not node:
        raise errors.internal("target.name: Required value")
    if wanted_uid and wanted_uid != meta.uid:
        raise other_uid(RESOURCES[Pod], pod, wanted_uid)
    if meta.deletion_timestamp is not None:
        raise _refused(name, f"pod {name} is being deleted, cannot be assigned to a host")
    if spec.node_name:
        raise _refused(name, f'pod {name} is already assigned to node "{spec.node_name}"')
    if spec.scheduling_gates:
        raise _refused(name, f"pod {name} has non-empty .spec.schedulingGates")
    status = pod.status
    if clears_nomination and status.nominated_node_name:
        status = status.replaced(nominated_node_name=None)
    if annotations:
        meta = meta.replaced(annotations={**meta.annotations, **annotations})
    if labels:
        meta = meta.replaced(labels={**meta.labels, **labels})
    return pod.replaced(metadata=meta, spec=specs.get(spec, node), status=_scheduled(status, clock.timestamp()))


def _refused(pod_name: str, why: str) -> errors.ApiError:
    return errors.conflict("pods/binding", pod_name, why)


# Copying a validated object is cheaper than constructing one.
_SCHEDULED = Condition(type="PodScheduled", status="True", last_transition_time="")
_LAST_SCHEDULED: IdentityCache[PodStatus, PodStatus] = IdentityCache(64)


def _scheduled(status: PodStatus, now: str) -> PodStatus:
    """The status with PodScheduled true: one object for pods of one status and second."""
    last = _LAST_SCHEDULED.get(status)
    if last is not None and last.conditions[-1].last_transition_time == now:
        return last
    conditions = with_condition(status.conditions, _SCHEDULED.replaced(last_transition_time=now))
    return _LAST_SCHEDULED.put(status, status.replaced(conditions=conditions))

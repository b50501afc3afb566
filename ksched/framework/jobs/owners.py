"""Whether the controller of a pod would replace it after an eviction. A replay needs none of this: it knows."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import NamedTuple, cast

from ksched.framework.listers import Listers
from ksched.objects import Job, KubeObject, Pod
from ksched.objects.apis.apps import ReplicaSet, ReplicationController, StatefulSet
from ksched.objects.objections import Controller, has_condition, is_stopping, objections
from ksched.objects.protection import Protection, is_replicated

OWNER_KINDS: dict[str, type[KubeObject]] = {
    "Job": Job,
    "ReplicaSet": ReplicaSet,
    "ReplicationController": ReplicationController,
    "StatefulSet": StatefulSet,
}


class Allowance(NamedTuple):
    """The uid of a workload, and how many of its pods may be evicted now."""

    workload: str | None
    evictions: int


class Owners:
    """The controllers in ``objects``, and their pods.

    Args:
        objects: The scheduler's listers.
        active_pods: Lists the pods that have not finished, and are not being deleted or evicted.
        allows_moves: Whether the account may evict pods and read what protects them. If not, Jobs are unknown.
        spares_bare_pods: Whether ``plan.start`` and ``plan.run`` check pods without a controller too.
        is_real: Whether the cluster is real, and not simulated.
    """

    def __init__(
        self,
        objects: Listers,
        active_pods: Callable[[], Iterable[Pod]],
        *,
        allows_moves: bool,
        spares_bare_pods: bool,
        is_real: bool = False,
    ) -> None:
        self.allows_moves = allows_moves
        self.spares_bare_pods = spares_bare_pods
        self.is_real = is_real
        self._objects = objects
        self._active_pods = active_pods
        self._by_owner: defaultdict[str | None, list[Pod]] | None = None

    def refresh(self) -> None:
        """Read the pods again when they are next needed."""
        self._by_owner = None

    def objection(self, pod: Pod, evicted_siblings: int) -> str | None:
        """Return why a pod may not come back, if so many other pods of its controller are evicted with it."""
        reference = pod.metadata.controller
        if reference is None or not is_replicated(pod):  # its protections decide
            return None
        owner = self._owner(pod)
        members = [] if owner is None else self._pods_of(owner)
        objection = next(objections(owner, members, [pod], evicted_siblings), None)
        if objection is None:
            return None
        return f"belongs to {reference.kind} {reference.name}, which {objection.cause}"

    def suspension_risk(self, pod: Pod) -> str | None:
        """Describe the harm that deleting a running pod may do."""
        reference = pod.metadata.controller
        if reference is None:
            return f"will not return: it {Protection.NO_CONTROLLER}"
        if not is_replicated(pod):
            return f"may not return: it {Protection.CUSTOM_CONTROLLER}"
        if reference.kind == "Job" and not self.allows_moves:
            return f"may not return: it belongs to Job {reference.name}, which fails if it has no retry left"
        self.refresh()  # the plan's earlier stops count
        if objection := self.objection(pod, 0):
            return f"may not return: it {objection}"
        return None

    def allowance(self, pod: Pod) -> Allowance | None:
        """Count the evictions that leave half of the replicas of a pod's workload ready; None if it has no others."""
        owner = self._owner(pod)
        if owner is None or isinstance(owner, Job):
            return None
        workload = owner.metadata.uid
        revisions = [owner]
        if isinstance(owner, ReplicaSet) and owner.metadata.controller is not None:  # a rollout has several
            workload = owner.metadata.controller.uid
            revisions = [
                other
                for other in self._objects.list(ReplicaSet)
                if other.metadata.controller is not None and other.metadata.controller.uid == workload
            ]
        wanted = sum(revision.spec.replicas or 0 for revision in revisions)
        if wanted < 2:
            return None
        pods = [replica for revision in revisions for replica in self._pods_of(revision)]
        ready = sum(has_condition(replica.status.conditions, "Ready") for replica in pods)
        return Allowance(workload, ready - math.ceil(wanted / 2))

    def owes_replacement(self, pod: Pod) -> bool:
        """Return whether the controller of an evicted pod has yet to create pods."""
        owner = self._owner(pod)
        if owner is None:
            return False
        active = len(self._pods_of(owner))
        if isinstance(owner, Job):
            return not is_stopping(owner) and active < owner.wanted_pods
        return active < (owner.spec.replicas or 0)

    def _owner(self, pod: Pod) -> Controller | None:
        reference = pod.metadata.controller
        if reference is None or reference.kind not in OWNER_KINDS:
            return None
        owner = self._objects.get(OWNER_KINDS[reference.kind or ""], pod.namespace or "default", reference.name or "")
        if owner is None or owner.metadata.uid != reference.uid or owner.metadata.deletion_timestamp is not None:
            return None
        return cast("Controller", owner)

    def _pods_of(self, owner: Controller) -> list[Pod]:
        if self._by_owner is None:
            self._by_owner = defaultdict(list)
            for pod in self._active_pods():
                if (reference := pod.metadata.controller) is not None:
                    self._by_owner[reference.uid].append(pod)
        return self._by_owner[owner.metadata.uid]

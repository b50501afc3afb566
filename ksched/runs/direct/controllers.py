"""The effects of the Deployment and ReplicaSet controllers and of the garbage collectors on the pods of a trace.

They act rarely, so they keep the full model's work queues, which give concurrent writes the same order.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from ksched.cluster.apiserver.errors import Then
from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.common.pods import controller_reference, is_active, is_finished, pod_from_template
from ksched.cluster.controllers.common.workqueue import Call, Steps, WorkQueue, in_batches
from ksched.cluster.controllers.config import POD_COLLECTION_PERIOD
from ksched.cluster.priorities import PERIODIC
from ksched.objects import Deployment, Pod, ReplicaSet, default
from ksched.objects.wellknown import FAILED, WORKLOAD_ANNOTATION
from ksched.runs.direct.omitted import NeedsFullModel, guarded
from ksched.runs.direct.store import Owner, PodStore, StoredPod
from ksched.sim.kernel import Kernel


def _request(kernel: Kernel, write: Callable[..., object], *args: object) -> Call:
    """Wrap a write to the store as a request of a sync, which is answered in a later event."""

    def send(then: Then) -> None:
        write(*args)
        kernel.post(then, None, None)

    return send


class _Replicas(Owner):
    """The only ReplicaSet of a Deployment."""

    def __init__(self, replica_set: ReplicaSet, queue: WorkQueue) -> None:
        self.replica_set = replica_set
        self.blank = pod_from_template(
            replica_set.spec.template, replica_set, controller_reference(replica_set), generation=1
        )
        self.pods: dict[StoredPod, None] = {}
        self.missing = replica_set.spec.replicas or 0
        self._queue = queue

    def pod_changed(self, stored: StoredPod, old: Pod) -> None:
        """Request a sync when a pod has failed, or is being evicted or deleted."""
        pod = stored.pod
        if not is_active(pod):
            self.missing += is_active(old)
            self._queue.add(self)
        elif pod.spec.node_name and pod.status.disruption:
            self._queue.add(self)


class Deployments:
    """Keeps the replicas of Deployments. The scheduler sees their ReplicaSets, by which it spreads pods."""

    def __init__(self, cluster: Cluster, store: PodStore) -> None:
        self._kernel = cluster.kernel
        self._names = cluster.api.names
        store.listers.append(cluster.scheduler.objects)
        self._burst = cluster.config.controllers.burst_replicas
        self._store = store
        self._sets: dict[str, _Replicas] = {}
        self._queue = WorkQueue(cluster.kernel, self._sync, cluster.config.controllers)

    def create(self, deployment: Deployment) -> None:
        """Create a Deployment's ReplicaSet, which then creates the pods."""
        from ksched.cluster.controllers.apps.deployment import new_replica_set

        if deployment.name in self._sets:
            raise NeedsFullModel(f"two Deployments are named {deployment.name}")
        deployment = deployment.replaced(metadata=deployment.metadata.replaced(uid=self._names.uid()))
        replica_set = new_replica_set(default(deployment), [])
        replica_set = replica_set.replaced(metadata=replica_set.metadata.replaced(uid=self._names.uid()))
        listed = guarded(replica_set.replaced(metadata=guarded(replica_set.metadata)))
        for listers in self._store.listers:
            listers.put(listed, ReplicaSet)
        replicas = self._sets[deployment.name] = _Replicas(replica_set, self._queue)
        self._queue.add(replicas)

    def delete(self, name: str) -> list[StoredPod]:
        """Delete a Deployment and return its pods, which now have no owner."""
        replicas = self._sets.pop(name)
        for listers in self._store.listers:
            listers.remove(replicas.replica_set)
        for stored in replicas.pods:
            stored.owner = None
        return list(replicas.pods)

    def _sync(self, replicas: _Replicas) -> Steps:
        count = min(replicas.missing, self._burst)
        replicas.missing -= count
        yield from in_batches([_request(self._kernel, self._create_pod, replicas)] * count)
        if replicas.missing:
            self._queue.add(replicas)

    def _create_pod(self, replicas: _Replicas) -> None:
        blank, meta = replicas.blank, replicas.blank.metadata
        stored = StoredPod(replicas, (meta.annotations[WORKLOAD_ANNOTATION], 0), None)
        prefix = meta.generate_name or ""
        self._store.generate(stored, blank, prefix, meta.labels, meta.annotations, meta.owner_references)


class GarbageCollectors:
    """Deletes the pods of deleted workloads, and fails terminating pods that never got a node."""

    def __init__(self, cluster: Cluster, store: PodStore) -> None:
        kernel, config = cluster.kernel, cluster.config.controllers
        self._kernel = kernel
        self._store = store
        self._releases = WorkQueue(kernel, partial(self._apply, store.remove_finalizers), config)
        self._deletions = WorkQueue(
            kernel, partial(self._apply, store.delete), config, config.garbage_collector_workers
        )
        self._scans = WorkQueue(kernel, self._scan, config)
        self._unbound: list[StoredPod] = []
        self._next_scan: int | None = None
        store.on_unbound_deletion = self._unbound_deleted

    def collect(self, orphans: Sequence[StoredPod]) -> None:
        """Remove the finalizers of pods whose owner is gone, and delete them."""
        for stored in orphans:
            if stored.pod.metadata.finalizers:
                self._releases.add(stored)
        for stored in orphans:
            self._deletions.add(stored)

    def _apply(self, write: Callable[[StoredPod], object], stored: StoredPod) -> Steps:
        yield _request(self._kernel, write, stored)

    def _unbound_deleted(self, stored: StoredPod) -> None:
        if stored.pod.metadata.finalizers or self._next_scan is not None:
            self._unbound.append(stored)
            self._scans.add(None)

    def _scan(self, key: None) -> Steps:
        """Follow :meth:`ksched.cluster.controllers.lifecycle.podgc.PodGarbageCollector.sync` for unbound pods."""
        self._unbound = [stored for stored in self._unbound if stored.exists]
        if not self._unbound:
            self._next_scan = None
        elif self._next_scan is None:
            self._next_scan = self._kernel.now + POD_COLLECTION_PERIOD // 2
            self._kernel.call_background(self._next_scan, self._scans.add, None, priority=PERIODIC)
        elif self._kernel.now >= self._next_scan:
            self._next_scan = None
            for stored in sorted(self._unbound, key=lambda stored: stored.name):
                if not is_finished(stored.pod):
                    yield _request(self._kernel, partial(self._store.set_status, stored, phase=FAILED))
                    self._scans.add(None)

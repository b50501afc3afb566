"""Write the statuses of a node's pods (pkg/kubelet/status/status_manager.go)."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.pods.status import READY, rejected, status_writer
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Pod, PodStatus
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import FINISHED, RUNNING
from ksched.sim.kernel import SECOND

_SYNC_PERIOD: Final = 10 * SECOND
"""Retry delay after a failed write."""


class StatusManager:
    """Status writer with one write in flight per pod. ``addresses`` supplies pod IPs, if any."""

    def __init__(self, kubelet: KubeletContext, client: Client, addresses: Iterator[str] | None) -> None:
        self.kubelet = kubelet
        self._client = client
        self._addresses = addresses

    def report(self, worker: PodWorker) -> None:
        """Schedule a status write, coalescing changes at the same instant or during a write."""
        if worker.dirty:
            return
        worker.dirty = True
        if not worker.in_flight:
            self.kubelet.kernel.call_later(0, self._send, worker, priority=KUBELET)

    @deferred_while_stalled
    def _send(self, worker: PodWorker) -> None:
        if worker.is_gone:
            return
        worker.dirty = False
        reported = worker.mirror if worker.is_static else worker.pod
        if reported is None:
            return  # reported once the mirror exists
        worker.in_flight = True
        status = self._status_of(worker)
        meta = reported.metadata
        self._client.patch(
            Pod,
            meta.namespace,
            meta.name or "",
            lambda current: current.replaced(status=status(current.status)),
            lambda result, error: self._sent(worker, result, error),
            subresource="status",
            uid=meta.uid,
        )

    def _status_of(self, worker: PodWorker) -> Callable[[PodStatus], PodStatus]:
        """Return a function that writes the worker's present state into a status."""
        clock = self.kubelet.clock
        if worker.is_refused:
            assert worker.reason is not None
            reason, message, now = *worker.reason, clock.timestamp()
            return lambda current: rejected(current, reason, message, now)
        runtime = None if self._addresses is None else self.kubelet.runtime.name
        write = status_writer(worker, clock, runtime)
        sandbox = worker.sandbox
        if self._addresses is None or sandbox is None:
            return write
        if sandbox.address is None:
            sandbox.address = next(self._addresses)
        address = sandbox.address
        return lambda current: write(current).replaced(pod_ip=address, pod_ips=[{"ip": address}])

    @deferred_while_stalled
    def _sent(self, worker: PodWorker, pod: Pod | None, error: ApiError | None) -> None:
        worker.in_flight = False
        if error is not None:
            if error.is_temporary:
                worker.dirty = False
                self.kubelet.kernel.call_later(_SYNC_PERIOD, self.report, worker, priority=KUBELET)
            elif not error.is_not_found and error.code != 409:
                context = f"kubelet {self.kubelet.node_name}"
                raise RuntimeError(f"{context}: status of {worker.pod.key} was refused: {error}")
            return  # deleted, or replaced under the same name: the watch event follows
        assert pod is not None
        worker.written = int(pod.metadata.resource_version or 0)
        if worker.dirty:
            self._send(worker)
        elif pod.metadata.deletion_timestamp is not None and pod.status.phase in FINISHED:
            self.remove(pod)
        else:
            self.restore_readiness(worker)

    def restore_readiness(self, worker: PodWorker) -> None:
        """Report again if another client, such as the node controller, wrongly marked the pod unready."""
        status, version = worker.pod.status, worker.pod.metadata.resource_version
        if status.phase != RUNNING or worker.in_flight or worker.dirty or int(version or 0) <= worker.written:
            return
        ready = condition_of(status.conditions, READY)
        if ready is not None and ready.status == "False" and all(run.is_ready for run in worker.runs):
            self.report(worker)

    def remove(self, pod: Pod) -> None:
        """Delete a pod whose final status has been written."""
        if self.kubelet.is_stopped:
            return

        def answered(result: object, error: ApiError | None) -> None:
            if error is not None and error.is_temporary:
                self.kubelet.kernel.call_later(_SYNC_PERIOD, self.remove, pod, priority=KUBELET)

        meta = pod.metadata
        self._client.delete(Pod, meta.namespace, meta.name or "", answered, uid=meta.uid, grace_seconds=0)

"""Run the processes of bound pods, as kubelets and container runtimes without latencies do."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.node.admission import Capacity, needs_of
from ksched.cluster.kubelet.runtime.cri import PodSandbox, RuntimeContainer
from ksched.cluster.priorities import END, KUBELET
from ksched.objects import PodSpec
from ksched.objects.wellknown import FAILED, RUNNING
from ksched.runs.direct.omitted import NeedsFullModel
from ksched.runs.direct.pod_row import PodRow
from ksched.runs.direct.store import PodStore, StoredPod
from ksched.sim.kernel import Timer

_Process = tuple[Timer | None, RuntimeContainer | None]
"""A running pod's exit timer or, under a run-time model, the container that has the timer."""


class Nodes:
    """The kubelets of all nodes. ``admits``: they check each pod, as they must unless the scheduler's filters do."""

    def __init__(self, cluster: Cluster, store: PodStore, *, admits: bool) -> None:
        self._kernel = cluster.kernel
        self._processes = cluster.processes
        self._find_node: Callable[[str], Any] = partial(cluster.api.lookup.find, "nodes", None)
        self._store = store
        self._admits = admits
        self._capacities: dict[str, Capacity] = {}
        self._running: dict[StoredPod, _Process] = {}
        self._changed: dict[str, list[StoredPod | PodRow]] = {}
        store.on_bound_pod = self._pod_changed

    def adopt(self, stored: StoredPod, exit_timer: Timer | None) -> None:
        """Take over a running pod that was a row."""
        self._running[stored] = (exit_timer, None)

    def _pod_changed(self, stored: StoredPod | PodRow, node: str) -> None:
        """Batch changes by node, as each kubelet's watch does. That orders the exits of one instant."""
        if node in self._changed:
            self._changed[node].append(stored)
        else:
            self._changed[node] = [stored]
            self._kernel.post(self._sync, node)

    def _sync(self, node: str) -> None:
        for stored in self._changed.pop(node):
            if isinstance(stored, PodRow):
                self._store.row_owner.sync(stored)
            elif stored.pod.metadata.deletion_timestamp is None:
                if stored not in self._running:
                    self._start(stored, node)
            elif stored in self._running:
                if (timer := self._stop(stored)) is not None:
                    timer.cancel()
                self._kernel.call_later(0, self._report_killed, stored, priority=KUBELET)

    def _start(self, stored: StoredPod, node: str) -> None:
        pod, kernel, work = stored.pod, self._kernel, self._processes.work
        if self._admits:
            self._admit(pod.spec, node)
        if pod.status.phase != RUNNING:
            kernel.call_later(0, self._report_running, stored, priority=KUBELET)
        progress = self._processes.progress
        run_ns = stored.run_ns if progress is None else progress.start(pod, stored.work, stored.run_ns)
        timer = container = None
        if work is not None:
            container = RuntimeContainer(PodSandbox(pod), pod.spec.containers[0], 0)
            work.begin(node, container, run_ns, partial(self.exit, stored))
        elif run_ns is not None:
            timer = kernel.call_at(kernel.now + run_ns, self.exit, stored, priority=END)
        self._running[stored] = (timer, container)

    def _admit(self, spec: PodSpec, node: str) -> None:
        capacity = self._capacities.get(node)
        if capacity is None:
            capacity = self._capacities[node] = Capacity(self._find_node(node))
        needs = needs_of(spec)
        if (refusal := capacity.refusal(spec, needs)) is not None:
            raise NeedsFullModel(f"a kubelet rejects a pod ({refusal[0]})")
        capacity.take(needs)

    def _stop(self, stored: StoredPod) -> Timer | None:
        """End a pod's process and return its exit timer."""
        timer, container = self._running.pop(stored)
        if container is not None and self._processes.work is not None:
            self._processes.work.stop(container)
            timer, container.process = container.process, None
        if self._processes.progress is not None:
            self._processes.progress.stop(stored.uid)
        if self._admits:
            self._capacities[stored.pod.spec.node_name or ""].release(needs_of(stored.pod.spec))
        return timer

    def exit(self, stored: StoredPod) -> None:
        """End a pod whose process has done its work."""
        self._stop(stored)
        self._store.succeed(stored)
        if self._processes.work is not None:
            self._processes.work.forget(stored.uid)

    def _report_running(self, stored: StoredPod) -> None:
        self._store.update(stored, stored.pod.replaced(status=self._store.started(stored.pod.status)))

    def _report_killed(self, stored: StoredPod) -> None:
        if stored.exists:
            self._store.set_status(stored, phase=FAILED)
            self._kernel.post(self._store.delete, stored, 0)
        self._processes.forget(stored.pod)

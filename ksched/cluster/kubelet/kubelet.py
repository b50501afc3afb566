"""The kubelet: admits, runs and stops the pods of its node (pkg/kubelet/kubelet.go, pod_workers.go)."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ksched.cluster.apiserver.client import Client, PersistentClient
from ksched.cluster.clock import Clock
from ksched.cluster.kubelet.config import KubeletConfig
from ksched.cluster.kubelet.context import deferred_while_stalled
from ksched.cluster.kubelet.execution.behavior import Used, unknown_containers
from ksched.cluster.kubelet.node.admission import Needs, NodeAllocation, Refusal, needs_of
from ksched.cluster.kubelet.node.eviction import EvictionManager, is_critical, victims
from ksched.cluster.kubelet.node.image_manager import ImageManager
from ksched.cluster.kubelet.node.pressure import disruption_target
from ksched.cluster.kubelet.node.status import NodeStatusManager
from ksched.cluster.kubelet.node.volumes import VolumeManager
from ksched.cluster.kubelet.pods.status_manager import StatusManager
from ksched.cluster.kubelet.pods.worker import PodWorker, StartUp
from ksched.cluster.kubelet.runtime.cri import EXITED, ContainerRuntime, PodSandbox, RuntimeContainer
from ksched.cluster.kubelet.runtime.runc import KILLED
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod, PodSpec
from ksched.objects.ignored import ignored_fields
from ksched.objects.kinds import default
from ksched.objects.machinery.meta import OwnerReference
from ksched.objects.manifests import parse
from ksched.objects.wellknown import FINISHED, MIRROR_POD, RUNNING
from ksched.sim.kernel import SECOND, Kernel

_NO_VICTIMS = (
    "Unexpected error while attempting to recover from admission failure: preemption: error finding a set of pods to "
    "preempt: no set of running pods found to reclaim resources"
)


class Listeners(NamedTuple):
    """Callbacks ``start_up(pod, times)`` and ``event(pod, type, reason, message)``, and the set of ``warnings``."""

    start_up: list[Callable[[Pod, StartUp], object]]
    event: list[Callable[[Pod, str, str, str], object]]
    warnings: dict[str, None]


class Kubelet:
    """One node's kubelet."""

    def __init__(
        self,
        kernel: Kernel,
        clock: Clock,
        client: Client,
        node: Node,
        runtime: ContainerRuntime,
        config: KubeletConfig,
        listeners: Listeners,
        *,
        images_have_sizes: bool = False,
        addresses: Iterator[str] | None = None,
    ) -> None:
        """Start the kubelet. ``addresses`` supplies pod IPs; without it pods have none."""
        self.kubelet = self  # read by deferred_while_stalled
        self.node_name = node.name
        self.kernel = kernel
        self.clock = clock
        self.config = config
        self.runtime = runtime
        self.on_start_up, self.on_event, self._warnings = listeners
        self.held: list[tuple[Callable[..., None], Sequence[Any]]] | None = None
        """Calls deferred during a stall; None if not stalled."""
        self.is_stopped = False
        self.capacity = NodeAllocation(node)
        self._client = client
        self.statuses: StatusManager = StatusManager(self, client, addresses)
        self.node_status: NodeStatusManager = NodeStatusManager(self, PersistentClient(client))
        self.images: ImageManager = ImageManager(self, have_sizes=images_have_sizes)
        self.volumes = VolumeManager(client)
        self.eviction = EvictionManager(self)
        self.static_pods = StaticPods(self, PersistentClient(client))
        runtime.on_exit = self._container_exited
        runtime.on_usage = self.eviction.usage_changed
        self._workers: dict[str, PodWorker] = {}  # by uid
        self._preempted: list[PodWorker] = []
        """Displaced pods that have yet to stop, one after the other. Admitted pods wait for them in ``_delayed``."""
        self._delayed: list[PodWorker] = []
        self._informer = client.informer(
            Pod,
            field_selector=f"spec.nodeName={node.name}",
            on_add=self._added,
            on_update=self._updated,
            on_delete=self._deleted,
        )
        self.static_pods.start(config.static_pods)

    @property
    def pods(self) -> list[Pod]:
        """The pods this kubelet knows of, in order of arrival."""
        return [worker.pod for worker in self._workers.values()]

    @property
    def workers(self) -> list[PodWorker]:
        """The pod workers, in order of arrival."""
        return list(self._workers.values())

    def used(self, pod: Pod) -> dict[str, Used]:
        """Return the current usage by container name, omitting containers without a usage source."""
        worker = self._workers.get(pod.metadata.uid or "")
        running = () if worker is None else (run.now for run in worker.runs if run.is_running)
        return {
            now.spec.name or "": Used(now.cpu, now.memory, now.disk)
            for now in running
            if now is not None and now.has_usage
        }

    def record_event(self, pod: Pod, kind: str, reason: str, message: str) -> None:
        """Send an Event to the listeners."""
        for listener in self.on_event:
            listener(pod, kind, reason, message)

    def node_changed(self, node: Node) -> None:
        """Update the capacity from the Node object."""
        self.capacity.update(node)

    def stall(self) -> None:
        """Defer all further work. Containers keep running."""
        self.held = []

    def resume(self) -> None:
        """End the stall and run the deferred calls."""
        held, self.held = self.held or [], None
        for method, args in held:
            method(*args)

    def stop(self) -> None:
        """Shut down and kill all containers."""
        self.is_stopped = True
        self._informer.stop()
        self.volumes.stop()
        self._client.api.outages.leave(self._client)
        for worker in self._workers.values():
            self._drop(worker)
        self._workers = {}

    # -- events -----------------------------------------------------------------------------------------------

    @deferred_while_stalled
    def _added(self, pod: Pod) -> None:
        if MIRROR_POD in pod.metadata.annotations:
            self.static_pods.mirror_changed(pod)
            return
        if pod.status.phase in FINISHED:  # before this kubelet saw it; there is nothing to run
            if pod.metadata.deletion_timestamp is not None:
                self.statuses.remove(pod)
            return
        worker = self._workers[pod.metadata.uid or ""] = PodWorker(self, pod, self.clock.timestamp())
        if pod.metadata.deletion_timestamp is not None:
            worker.terminate(0)
        else:
            self._begin(worker)

    def run_static(self, pod: Pod) -> PodWorker:
        """Run a pod that the api-server does not know of yet."""
        worker = self._workers[pod.metadata.uid or ""] = PodWorker(self, pod, self.clock.timestamp())
        worker.is_static = True
        self._begin(worker)
        return worker

    def _begin(self, worker: PodWorker) -> None:
        """Admit the pod and start it, or refuse it."""
        pod = worker.pod
        needs = needs_of(pod.spec)
        if not worker.is_static:
            worker.reason = self.eviction.refusal(pod.spec)
        if worker.reason is None:
            worker.reason = self.capacity.refusal(pod.spec, needs, is_static=worker.is_static)
            if worker.reason is not None and is_critical(worker):
                worker.reason = self._preempt_for(worker, needs)
        if worker.reason is not None:
            self.record_event(pod, "Warning", *worker.reason)
            worker.is_refused = worker.is_terminating = worker.is_over = True
            self.statuses.report(worker)
            return
        for warning in (*ignored_fields(pod.spec, self.capacity.node, pod.metadata.labels), *unknown_containers(pod)):
            self._warnings[warning] = None
        worker.needs = needs
        self.capacity.take(needs)
        if pod.spec.active_deadline_seconds is not None:
            self._limit(worker, pod.spec.active_deadline_seconds)
        if pod.status.phase == RUNNING:
            self._find_dead(worker)
        else:
            self.statuses.report(worker)
        if self._preempted:
            self._delayed.append(worker)
        else:
            worker.sync()

    def _preempt_for(self, worker: PodWorker, needs: Needs) -> Refusal | None:
        """Stop other pods to admit a critical one, or return why that does not help."""
        if refusal := self.capacity.broken_rule(worker.pod.spec, needs, is_static=worker.is_static):
            return refusal
        chosen = victims(worker, (one for one in self.workers if one.needs is not None), self.capacity.lacking(needs))
        if chosen is None:
            return "UnexpectedAdmissionError", _NO_VICTIMS
        is_idle = not self._preempted
        for victim in chosen:
            self.release(victim)
        self._preempted += chosen
        if is_idle:
            self._continue_preemption()
        return None

    def _continue_preemption(self) -> None:
        """Stop the next displaced pod or, if none is left, start the pods that waited."""
        if self._preempted:
            victim, message = self._preempted[0], "Preempted in order to admit critical pod"
            condition = disruption_target(
                self.clock.timestamp(), "Pod was preempted by Kubelet to accommodate a critical pod."
            )
            self.record_event(victim.pod, "Warning", "Preempting", message)
            victim.end_for("Preempting", message, victim.pod.spec.termination_grace_period_seconds or 0, condition)
        while self._delayed and not self._preempted:
            self._delayed.pop(0).sync()

    @deferred_while_stalled
    def _updated(self, old: Pod, new: Pod) -> None:
        worker = self._workers.get(new.metadata.uid or "")
        if worker is None:
            self._added(new)
            return
        worker.pod = new
        if worker.sandbox is not None:
            worker.sandbox.pod = new
        if worker.is_over:
            return
        if new.metadata.deletion_timestamp is not None:
            grace = new.metadata.deletion_grace_period_seconds
            if not worker.is_terminating or grace != old.metadata.deletion_grace_period_seconds:
                worker.terminate(grace or 0)
        elif new.status.phase in FINISHED:  # a controller has ended the pod
            worker.terminate(new.spec.termination_grace_period_seconds or 0)
        else:
            if new.spec is not old.spec and not worker.is_terminating:
                self._spec_changed(worker, old.spec)
            self.statuses.restore_readiness(worker)

    def _spec_changed(self, worker: PodWorker, old: PodSpec) -> None:
        spec = worker.pod.spec
        worker.update_images()
        if spec.active_deadline_seconds not in (None, old.active_deadline_seconds):
            if worker.deadline is not None:
                worker.deadline.cancel()
            self._limit(worker, spec.active_deadline_seconds or 0)
        self._warnings.update(dict.fromkeys(ignored_fields(spec, self.capacity.node)))

    @deferred_while_stalled
    def _deleted(self, pod: Pod) -> None:
        worker = self._workers.pop(pod.metadata.uid or "", None)
        if worker is None:
            if MIRROR_POD in pod.metadata.annotations:
                self.static_pods.mirror_deleted(pod)
            return
        self._drop(worker)  # deleted with a grace period of 0: the containers are killed at once
        if worker.sandbox is not None:
            worker.sandbox.pod = pod
            self.runtime.remove_pod_sandbox(worker.sandbox)
        self.release(worker)
        self.images.forget(pod)

    @deferred_while_stalled
    def _container_exited(self, container: RuntimeContainer) -> None:
        worker = self._workers.get(container.sandbox.pod.metadata.uid or "")
        if worker is not None:
            worker.container_exited(container)

    # ---------------------------------------------------------------------------------------------------------

    def _find_dead(self, worker: PodWorker) -> None:
        """Restore a pod's state after a machine failure, marking unfinished containers as killed."""
        status = worker.pod.status
        worker.start_time = status.start_time or worker.start_time
        statuses = {known.name: known for known in status.container_statuses}
        gone = PodSandbox(worker.pod)
        for run in worker.main:
            known = statuses.get(run.spec.name)
            ended = known.state.terminated if known is not None and known.state is not None else None
            run.restarts = known.restart_count or 0 if known is not None else 0
            run.now = RuntimeContainer(gone, run.spec, run.restarts)
            run.now.state, run.now.exit_code = EXITED, KILLED if ended is None else ended.exit_code or 0
            run.now.started_ns = self.clock.parse(worker.start_time)
            run.now.finished_ns = self.kernel.now
        worker.started_up = True

    def _limit(self, worker: PodWorker, seconds: int) -> None:
        """Enforce activeDeadlineSeconds, counted from the pod's start time."""
        start_time = worker.pod.status.start_time
        due = (self.clock.parse(start_time) if start_time else self.kernel.now) + seconds * SECOND
        worker.deadline = self.kernel.call_at(
            max(due, self.kernel.now), self._deadline_passed, worker, priority=KUBELET
        )

    @deferred_while_stalled
    def _deadline_passed(self, worker: PodWorker) -> None:
        message = "Pod was active on the node longer than the specified deadline"
        self.record_event(worker.pod, "Normal", "DeadlineExceeded", message)
        worker.end_for("DeadlineExceeded", message, worker.pod.spec.termination_grace_period_seconds or 0)

    def release(self, worker: PodWorker) -> None:
        """Release the pod's resources and ports."""
        if worker.needs is not None:
            self.capacity.release(worker.needs)
            worker.needs = None
        elif worker in self._preempted:
            was_stopping = worker is self._preempted[0]
            self._preempted.remove(worker)
            if was_stopping:
                self._continue_preemption()

    def _drop(self, worker: PodWorker) -> None:
        """Kill the pod's containers and cancel its timers."""
        worker.is_gone = worker.is_terminating = worker.is_over = True
        if worker.round is not None:
            worker.round.is_cancelled = True
        worker.cancel_timers()
        worker.remove_containers()


HASH: Final = "kubernetes.io/config.hash"
_SOURCE: Final = "kubernetes.io/config.source"


class StaticPods:
    """The static pods of one node, and their mirror pods (pkg/kubelet/pod/mirror_client.go).

    A mirror pod only shows the status. If deleted, it is recreated and the static pod keeps running.
    """

    def __init__(self, kubelet: Kubelet, client: PersistentClient) -> None:
        self._kubelet = kubelet
        self._client = client
        self._workers: dict[str, PodWorker] = {}
        """By the hash that a pod and its mirror carry."""

    def start(self, manifests: Iterable[Mapping[str, Any]]) -> None:
        """Run the pods of these manifests that belong to this node."""
        for manifest in manifests:
            pod: Any = default(parse(manifest))
            if pod.spec.selects(self._kubelet.capacity.node):
                pod = self._placed(pod, manifest)
                self._workers[pod.metadata.uid] = self._kubelet.run_static(pod)
                self._create_mirror(pod)

    def mirror_changed(self, mirror: Pod) -> None:
        """Track a new or updated mirror pod; delete it if orphaned or terminating."""
        worker = self._workers.get(mirror.metadata.annotations[MIRROR_POD])
        if worker is None or mirror.metadata.deletion_timestamp is not None:
            meta = mirror.metadata
            self._client.delete(Pod, meta.namespace, mirror.name, uid=meta.uid, grace_seconds=0)
            return
        is_new = worker.mirror is None
        worker.mirror = mirror
        if is_new:
            self._kubelet.statuses.report(worker)

    def mirror_deleted(self, mirror: Pod) -> None:
        """Recreate a deleted mirror pod."""
        worker = self._workers.get(mirror.metadata.annotations[MIRROR_POD])
        if worker is not None:
            worker.mirror = None
            self._create_mirror(worker.pod)

    def _placed(self, pod: Pod, manifest: Mapping[str, Any]) -> Pod:
        node = self._kubelet.node_name
        digest = hashlib.md5(json.dumps([manifest, node], sort_keys=True).encode(), usedforsecurity=False).hexdigest()
        annotations = pod.metadata.annotations | {HASH: digest, _SOURCE: "file"}
        meta = pod.metadata.replaced(name=f"{pod.name}-{node}", uid=digest, annotations=annotations)
        return pod.replaced(metadata=meta, spec=pod.spec.replaced(node_name=node))

    def _create_mirror(self, pod: Pod) -> None:
        meta, node = pod.metadata, self._kubelet.capacity.node
        owner = OwnerReference(api_version="v1", kind="Node", name=node.name, uid=node.metadata.uid, controller=True)
        annotations = meta.annotations | {MIRROR_POD: meta.annotations[HASH]}
        self._client.create(
            pod.replaced(metadata=meta.replaced(uid=None, annotations=annotations, owner_references=(owner,)))
        )

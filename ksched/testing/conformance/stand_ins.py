"""The kubelets and the scheduler of the recorded scenarios: small, deterministic, and directed by annotations.

Kubelet: a bound pod runs after 0.4 s, and ends as its annotations say: ``fake/run`` (seconds until then), ``fake/exit``
(its exit code), ``fake/exit-by-index`` (the same by completion index, as JSON), ``fake/fail-first`` (only the first so
many pods of an owner fail). ``fake/ready: "false"`` keeps it unready, and an image with ``bad`` in its name cannot be
pulled. A deleted pod ends after 0.3 s and is then removed. Leases are renewed every 2 s.

Scheduler: pods go in order of arrival to the fitting node with the fewest unfinished pods, then by name.
"""

from __future__ import annotations

import json
from collections import Counter, deque
from collections.abc import Callable
from typing import Any

from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.common.pods import is_finished
from ksched.objects import default
from ksched.objects.apis.scheduling import Lease, LeaseSpec
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.meta import KubeObject, ObjectMeta
from ksched.objects.wellknown import COMPLETION_INDEX, FAILED, NODE_LEASES, PENDING, RUNNING, SUCCEEDED
from ksched.sim.kernel import MILLISECOND, SECOND

START = 400 * MILLISECOND
STOP = 300 * MILLISECOND
RENEWAL = 2 * SECOND
PACE = 20 * MILLISECOND
"""The recorded stand-in saw to one pod after the other, and took about so long for each."""
LATE = 50 * MILLISECOND
"""The recorded stand-in was behind its times by about as much, and the machine it ran on was busy."""
SIGTERM_EXIT = 143

Document = dict[str, Any]


class StandInKubelets:
    """The kubelets of all nodes that were added with :meth:`add`."""

    def __init__(self, cluster: Cluster) -> None:
        self._kernel, self._clock = cluster.kernel, cluster.clock
        self._client = cluster.api.client("fake-kubelet")
        self.nodes: dict[str, bool] = {}  # whether each is alive
        self._known: set[tuple[str, str]] = set()
        self._free_at = 0
        self._failures: Counter[str] = Counter()
        self._addresses = 0
        self._pods = self._client.informer(Pod, on_add=self._sync_pod, on_update=lambda old, new: self._sync_pod(new))

    # -- nodes ------------------------------------------------------------------------------------------------

    def add(self, node: Document) -> None:
        """Register a node, which is ready, and begin to renew its lease."""
        now = self._clock.timestamp()
        since = {"lastHeartbeatTime": now, "lastTransitionTime": now}
        conditions = [condition | since for condition in node["status"]["conditions"]]
        created = default(Node.model_validate(node | {"status": node["status"] | {"conditions": conditions}}))
        self.nodes[created.name] = True
        self._client.create(created)
        spec = LeaseSpec(
            holder_identity=created.name, lease_duration_seconds=40, renew_time=self._clock.micro_timestamp()
        )
        self._client.create(Lease(metadata=ObjectMeta(name=created.name, namespace=NODE_LEASES), spec=spec))
        self._kernel.call_background(self._kernel.now + RENEWAL, self._renew, created.name)

    def stop(self, name: str) -> None:
        """Stop a machine's heartbeats and pod status updates."""
        self.nodes[name] = False

    def resume(self, name: str) -> None:
        """Resume a machine's heartbeats and pod status updates, and process pending changes."""
        self.nodes[name] = True
        self._renew_once(name)
        ready = {"type": "Ready", "status": "True", "reason": "KubeletReady"}

        def change(status: Document) -> None:
            now = self._clock.timestamp()
            status["conditions"] = _merged(
                [ready | {"lastHeartbeatTime": now, "lastTransitionTime": now}], status.get("conditions", ())
            )

        self._write_status(Node, None, name, change)
        for pod in self._pods.list():
            self._known -= {(pod.metadata.uid or "", "start"), (pod.metadata.uid or "", "stop")}
            self._sync_pod(pod)

    def _renew(self, name: str) -> None:
        if self.nodes[name]:
            self._renew_once(name)
        self._kernel.call_background(self._kernel.now + RENEWAL, self._renew, name)

    def _renew_once(self, name: str) -> None:
        now = self._clock.micro_timestamp()
        self._client.patch(
            Lease, NODE_LEASES, name, lambda lease: lease.replaced(spec=lease.spec.replaced(renew_time=now))
        )

    # -- pods -------------------------------------------------------------------------------------------------

    def _sync_pod(self, pod: Pod) -> None:
        if not self.nodes.get(pod.spec.node_name or ""):
            return
        uid = pod.metadata.uid or ""
        if pod.metadata.deletion_timestamp is not None:
            self._once(uid, "stop", STOP, self._stop, pod)
        elif not is_finished(pod):
            self._once(uid, "start", START, self._start, pod)

    def _once(self, uid: str, what: str, delay: int, then: Callable[[Pod], None], pod: Pod) -> None:
        if (uid, what) in self._known:
            return
        self._known.add((uid, what))

        def due() -> None:
            now = self._kernel.now
            self._free_at = max(self._free_at, now) + PACE
            self._kernel.call_later(self._free_at - PACE - now, turn)

        def turn() -> None:
            current = self._pods.get(pod.namespace, pod.name)
            if current is not None and current.metadata.uid == uid and self.nodes.get(pod.spec.node_name or ""):
                then(current)

        self._kernel.call_later(delay + LATE, due)

    def _start(self, pod: Pod) -> None:
        if pod.metadata.deletion_timestamp is not None or is_finished(pod):
            return
        annotations, now = pod.metadata.annotations, self._clock.timestamp()
        if any("bad" in (container.image or "") for container in pod.spec.containers):
            waiting = {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}
            self._report(pod, PENDING, waiting, "ContainersNotReady")
            return
        reason = "ContainersNotReady" if annotations.get("fake/ready") == "false" else None
        self._report(pod, RUNNING, {"running": {"startedAt": now}}, reason)
        if "fake/run" in annotations:
            run = int(float(annotations["fake/run"]) * SECOND)
            self._once(pod.metadata.uid or "", "end", run, self._end, pod)

    def _end(self, pod: Pod) -> None:
        if pod.metadata.deletion_timestamp is None and not is_finished(pod):
            self._report_end(pod, self._exit_code(pod))

    def _exit_code(self, pod: Pod) -> int:
        annotations = pod.metadata.annotations
        if "fake/exit-by-index" in annotations:
            codes = json.loads(annotations["fake/exit-by-index"])
            return int(codes.get(annotations.get(COMPLETION_INDEX), 0))
        code = int(annotations.get("fake/exit", 0))
        if "fake/fail-first" in annotations:
            owner = pod.metadata.controller
            counted = owner.uid if owner is not None and owner.uid else pod.name
            self._failures[counted] += 1
            if self._failures[counted] > int(annotations["fake/fail-first"]):
                return 0
            return code or 1
        return code

    def _stop(self, pod: Pod) -> None:
        if not is_finished(pod):
            self._report_end(pod, 0 if pod.spec.restart_policy == "Always" else SIGTERM_EXIT)
            self._kernel.call_later(PACE, self._remove, pod)
        else:
            self._remove(pod)

    def _remove(self, pod: Pod) -> None:
        self._client.delete(Pod, pod.namespace, pod.name, uid=pod.metadata.uid, grace_seconds=0)

    def _report_end(self, pod: Pod, exit_code: int) -> None:
        now = self._clock.timestamp()
        reason = "Error" if exit_code else "Completed"
        ended = {"exitCode": exit_code, "reason": reason, "startedAt": now, "finishedAt": now}
        phase, why = (FAILED, "PodFailed") if exit_code else (SUCCEEDED, "PodCompleted")
        self._report(pod, phase, {"terminated": ended}, why)

    def _report(self, pod: Pod, phase: str, state: Document, unready: str | None) -> None:
        """Write the whole status at once. ``unready`` is why the pod is not ready, None if it is."""
        now, running = self._clock.timestamp(), "running" in state
        ready = {"status": "True"} if unready is None else {"status": "False", "reason": unready}
        conditions = [
            {"type": "PodReadyToStartContainers", "status": "True"},
            {"type": "Initialized", "status": "True"},
            {"type": "Ready", **ready},
            {"type": "ContainersReady", **ready},
        ]
        created: list[Document] = [{**condition, "lastTransitionTime": now} for condition in conditions]
        containers = [
            {
                "name": container.name,
                "image": container.image,
                "imageID": "",
                "restartCount": 0,
                "lastState": {},
                "state": state,
                "ready": unready is None,
                "started": running,
            }
            for container in pod.spec.containers
        ]

        def change(status: Document) -> None:
            status["phase"] = phase
            status["conditions"] = _merged(created, status.get("conditions", ()))
            if "podIP" not in status:
                self._addresses += 1
                status["podIP"] = f"10.244.{self._addresses // 250}.{self._addresses % 250 + 1}"
                status["podIPs"] = [{"ip": status["podIP"]}]
            if "terminated" not in state:
                status.setdefault("startTime", now)
            status["containerStatuses"] = containers

        self._write_status(Pod, pod.namespace, pod.name, change)

    def _write_status(
        self, cls: type[KubeObject], namespace: str | None, name: str, change: Callable[[Document], None]
    ) -> None:
        def apply(current: Any) -> Any:
            document = current.status.to_dict()
            change(document)
            return current.replaced(status=type(current.status).model_validate(document))

        self._client.patch(cls, namespace, name, apply, subresource="status")


class StandInScheduler:
    """Binds one pod after the other."""

    def __init__(self, cluster: Cluster) -> None:
        self._client = cluster.api.client("fake-scheduler")
        self._waiting: deque[tuple[str | None, str]] = deque()
        self._binding = False
        self._nodes = self._client.informer(
            Node, on_add=lambda node: self._next(), on_update=lambda old, new: self._next()
        )
        self._pods = self._client.informer(
            Pod, on_add=self._arrived, on_update=lambda old, new: self._next(), on_delete=lambda pod: self._next()
        )

    def _arrived(self, pod: Pod) -> None:
        if not pod.spec.node_name:
            self._waiting.append((pod.namespace, pod.name))
            self._next()

    def _next(self) -> None:
        if self._binding:
            return
        for key in list(self._waiting):
            pod = self._pods.get(*key)
            if pod is None or pod.spec.node_name:
                self._waiting.remove(key)
                continue
            node = self._node_for(pod)
            if node is not None:
                self._waiting.remove(key)
                self._binding = True
                self._client.bind(pod.namespace or "", pod.name, node, self._bound, uid=pod.metadata.uid)
                return

    def _bound(self, pod: Any, error: Any) -> None:
        self._binding = False
        self._next()

    def _node_for(self, pod: Pod) -> str | None:
        pods = Counter(other.spec.node_name for other in self._pods.list() if not is_finished(other))
        fitting = [node.name for node in self._nodes.list() if _fits(pod, node)]
        return min(fitting, key=lambda name: (pods[name], name), default=None)


def _fits(pod: Pod, node: Node) -> bool:
    spec = pod.spec
    if node.spec.unschedulable and not any(t.key == "node.kubernetes.io/unschedulable" for t in spec.tolerations):
        return False
    untolerated = find_untolerated(node.spec.taints, spec.tolerations, (NO_SCHEDULE, NO_EXECUTE))
    return untolerated is None and spec.selects(node)


def _merged(created: list[Document], known: Any) -> list[Document]:
    """Append the known conditions of other types to ``created``, as a strategic merge patch does."""
    types = {condition["type"] for condition in created}
    return [*created, *(condition for condition in known if condition["type"] not in types)]

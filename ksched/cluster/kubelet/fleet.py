"""Run one kubelet per Node object, and inject node faults."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from itertools import product
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.clock import Clock
from ksched.cluster.kubelet.config import KubeletConfig, RuntimeConfig
from ksched.cluster.kubelet.execution.cpu_shares import cpu_usage
from ksched.cluster.kubelet.execution.processes import Processes
from ksched.cluster.kubelet.node.status import Heartbeats, is_given_up, report_ready
from ksched.cluster.kubelet.runtime.registry import Registry
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.resources import CPU, MEMORY
from ksched.sim.kernel import SECOND, Kernel
from ksched.sim.streams import Streams
from ksched.tables.pod_view import PodView

if TYPE_CHECKING:
    from ksched.cluster.kubelet.kubelet import Kubelet
    from ksched.cluster.kubelet.pods.worker import StartUp

_STATUS_PERIOD = 10 * SECOND
"""Interval between node status updates (nodeStatusUpdateFrequency)."""


class Kubelets:
    """Kubelets by node name. Machines can :meth:`fail`, and :meth:`recover`; kubelets :meth:`stall` and :meth:`resume`.

    Each callback in ``on_start_up`` is called with a pod and its :class:`StartUp` when all its containers run first,
    each in ``on_event`` with a pod and the type, reason and message of an Event.
    """

    def __init__(
        self,
        kernel: Kernel,
        streams: Streams,
        clock: Clock,
        api: ApiServer,
        processes: Processes,
        registry: Registry,
        kubelet: KubeletConfig,
        runtime: RuntimeConfig,
        *,
        addresses: bool = False,
    ) -> None:
        """Watch the nodes. ``addresses`` enables pod IPs."""
        self.on_machine: list[Callable[[str], object]] = []
        """Called with the name of a node whose machine has failed or is back."""
        self.on_silence: list[Callable[[str, bool], object]] = []
        """Called with the name of a node that has stopped answering (False), or answers again (True)."""
        self.by_node: dict[str, Kubelet] = {}
        self.on_start_up: list[Callable[[Pod, StartUp], object]] = []
        self.on_event: list[Callable[[Pod, str, str, str], object]] = []
        self.warnings: dict[str, None] = {}
        """Warnings about pod fields that a real kubelet would act on."""
        self._kernel = kernel
        self._streams = streams
        self._clock = clock
        self._api = api
        self._processes = processes
        self._registry = registry
        self._kubelet_config = kubelet
        self._runtime_config = runtime
        self._failed: set[str] = set()
        self._stalled: set[str] = set()
        self._addresses = _addresses() if addresses else None
        # A separate client, so that a node's last report arrives even if the node is partitioned.
        shared_client = api.client("kubelets")
        self._reporter = PersistentClient(shared_client)
        self._heartbeats = Heartbeats(shared_client, clock)
        self._silenced: Counter[str] = Counter()
        """Number of active faults by node: machine failure, kubelet stall and network partition."""
        if not kubelet.enabled:
            return
        from ksched.cluster.kubelet.runtime.high_level import runtime_factory

        self._runtime = runtime_factory(runtime.name)
        # A machine starts its kubelet, which registers the Node; here the Node comes first and the machine with it.
        self._nodes = shared_client.informer(Node, on_add=self._joined, on_update=self._changed, on_delete=self._left)

    def __len__(self) -> int:
        return len(self.by_node)

    def __getitem__(self, node_name: str) -> Kubelet:
        return self.by_node[node_name]

    def usage(self, pod: Pod, loads: Mapping[str, Mapping[str, int]] | None = None) -> dict[str, dict[str, int]]:
        """Return a pod's measured usage in milli-units, by container and resource.

        ``loads`` replaces the CPU demands of some pods, by UID and container.
        """
        kubelet = self.by_node.get(pod.spec.node_name or "")
        measured = {} if kubelet is None else kubelet.used(pod)
        demands = {}
        for one in (pod,) if kubelet is None else (*kubelet.pods, pod):
            own = {} if kubelet is None else {name: used.cpu for name, used in kubelet.used(one).items()}
            uid = one.metadata.uid or ""
            if demand := (loads or {}).get(uid, own):
                demands[uid] = one.spec, demand
        capacity = None if kubelet is None else kubelet.capacity.allocatable.get(CPU)
        return {
            name: {CPU: cpu} | ({MEMORY: 1000 * measured[name].memory} if name in measured else {})
            for name, cpu in cpu_usage(demands, capacity).get(pod.metadata.uid or "", {}).items()
        }

    def _evicted_for_memory(self, pod: Pod) -> None:
        if self._processes.usage is not None:
            self._processes.usage.evicted(PodView(pod), pod.spec.node_name or "")

    def fail(self, node_name: str) -> None:
        """Crash the machine and its containers. The node controller has to detect the failure."""
        if node_name in self._failed:
            return
        self._failed.add(node_name)
        self._stop_heartbeats(node_name)
        self._stop(node_name)
        for listener in self.on_machine:
            listener(node_name)

    def recover(self, node_name: str) -> None:
        """Restart the machine and the pods that are still bound to it."""
        if node_name not in self._failed:
            return  # its node has been deleted
        self._failed.remove(node_name)
        self._resume_heartbeats(node_name)
        node = self._nodes.get(None, node_name)
        if node is not None:
            self._joined(node)
            self.by_node[node_name].node_status.reconcile(node)
        for listener in self.on_machine:
            listener(node_name)

    def stall(self, node_name: str) -> None:
        """Stall the kubelet: no heartbeats, status updates, starts or stops. Containers keep running."""
        if node_name in self._stalled:
            return
        self._stop_heartbeats(node_name)
        self._stalled.add(node_name)
        if node_name in self.by_node:
            self.by_node[node_name].stall()

    def resume(self, node_name: str) -> None:
        """Resume a stalled kubelet."""
        if node_name not in self._stalled:
            return  # its node has been deleted
        self._stalled.remove(node_name)
        self._resume_heartbeats(node_name)
        if node_name in self.by_node:
            self.by_node[node_name].resume()

    def cut_off(self, node_name: str) -> None:
        """Partition the node from the API server. Its pods keep running."""
        self._stop_heartbeats(node_name)
        self._api.outages.cut(_user(node_name))

    def reconnect(self, node_name: str) -> None:
        """Heal the partition, so that the kubelet resynchronizes its pods."""
        self._api.outages.mend(_user(node_name))
        self._resume_heartbeats(node_name)

    def _stop_heartbeats(self, node_name: str) -> None:
        """Stop the node's heartbeats, after recording that it was ready until now."""
        self._silenced[node_name] += 1
        if self._silenced[node_name] == 1:
            report_ready(self._reporter, self._clock, node_name)
            self._heartbeats.report(node_name, is_reachable=False)
            for listener in self.on_silence:
                listener(node_name, False)

    def _resume_heartbeats(self, node_name: str) -> None:
        if node_name not in self._silenced:
            return  # its node has been deleted
        self._silenced[node_name] -= 1
        if not self._silenced[node_name]:
            del self._silenced[node_name]
            self._heartbeats.report(node_name, is_reachable=True)
            report_ready(self._reporter, self._clock, node_name)
            for listener in self.on_silence:
                listener(node_name, True)

    def _joined(self, node: Node) -> None:
        from ksched.cluster.kubelet.kubelet import Kubelet, Listeners
        from ksched.cluster.kubelet.runtime.host import Host

        if node.name in self._failed:
            return
        host = Host.of(node, self._kernel, self._streams, self._runtime_config, self._processes, self._registry)
        client = self._api.client(_user(node.name))
        self.by_node[node.name] = Kubelet(
            self._kernel,
            self._clock,
            client,
            node,
            self._runtime(host),
            self._kubelet_config,
            Listeners(self.on_start_up, self.on_event, self.warnings),
            images_have_sizes=self._registry.catalog is not None,
            addresses=self._addresses,
        )
        self.by_node[node.name].eviction.on_memory_eviction = self._evicted_for_memory
        if node.name in self._stalled:
            self.by_node[node.name].stall()
        if self._api.config.admission == "strict":
            report_ready(client, self._clock, node.name)

    def _changed(self, old: Node, new: Node) -> None:
        if new.name in self._failed:
            return
        if old.metadata.uid != new.metadata.uid:
            self._left(old)
            self._joined(new)
        elif old.status is not new.status or old.spec is not new.spec or old.metadata.labels != new.metadata.labels:
            self.by_node[new.name].node_changed(new)
            if is_given_up(new) and new.name not in self._silenced:
                # The node controller missed its heartbeats, and may still be missing them.
                self._kernel.call_later(_STATUS_PERIOD, self._report_again, new.name)
            elif is_given_up(old) and not is_given_up(new):
                self.by_node[new.name].node_status.reconcile(new)

    def _report_again(self, node_name: str) -> None:
        if node_name in self.by_node and node_name not in self._silenced:
            report_ready(self._reporter, self._clock, node_name)

    def _left(self, node: Node) -> None:
        self._failed.discard(node.name)
        self._stalled.discard(node.name)
        if self._silenced.pop(node.name, 0):
            for listener in self.on_silence:
                listener(node.name, True)
            self._heartbeats.report(node.name, is_reachable=True)  # its lease is deleted with it
        self._stop(node.name)

    def _stop(self, node_name: str) -> None:
        kubelet = self.by_node.pop(node_name, None)
        if kubelet is not None:
            kubelet.stop()


def _user(node_name: str) -> str:
    return f"system:node:{node_name}"


def _addresses() -> Iterator[str]:
    """Yield unique pod IPs."""
    for second, third, last in product(range(244, 256), range(256), range(1, 255)):
        yield f"10.{second}.{third}.{last}"

"""Fault kinds, with their injection and recovery."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from ksched.cluster.apiserver.client import PersistentClient
from ksched.features.faults.targets import Fault, OfClients, OfMember, OfNodes
from ksched.objects import Node
from ksched.sim.delays import Delay

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster


class NodeCrash(OfNodes):
    """Machines lose power. Without `for` they never come back, and a cloud's node controller deletes their nodes once
    they are not ready."""

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.kubelets.fail(part)

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.kubelets.recover(part)

    def stay(self, cluster: Cluster, part: str) -> None:
        controllers = cluster.config.controllers
        noticed = controllers.node_monitor_grace_period + 2 * controllers.node_monitor_period
        cluster.kernel.call_later(noticed, PersistentClient(cluster.client).delete, Node, None, part)


class KubeletStall(OfNodes):
    """The kubelet hangs: no heartbeat, no status, nothing starts or is stopped. Containers keep running."""

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.kubelets.stall(part)

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.kubelets.resume(part)


class Partition(OfClients):
    """Nodes or a component cannot reach the api-server. Pods keep running; a scheduler stalls."""

    def begin(self, cluster: Cluster, part: str) -> None:
        if self.component is None:
            cluster.kubelets.cut_off(part)
            if cluster.config.has_services:
                cluster.proxies.cut_off(part)
            return
        for user in self.users(cluster, part):
            cluster.api.outages.cut(user)

    def end(self, cluster: Cluster, part: str) -> None:
        if self.component is None:
            cluster.kubelets.reconnect(part)
            if cluster.config.has_services:
                cluster.proxies.reconnect(part)
            return
        for user in self.users(cluster, part):
            cluster.api.outages.mend(user)


class SlowNetwork(OfClients):
    """Extra latency between the api-server and nodes or a component."""

    delay: Delay = Field(description="each way")

    def begin(self, cluster: Cluster, part: str) -> None:
        for user in self.users(cluster, part):
            cluster.api.outages.delay(user, self.delay)

    def end(self, cluster: Cluster, part: str) -> None:
        for user in self.users(cluster, part):
            cluster.api.outages.delay(user, None)


class ApiserverRestart(Fault):
    """The api-server is down for the duration `for`. Requests fail, watches close and clients relist."""

    @property
    def target(self) -> str:
        return "api-server"

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        return ["api-server"]

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.api.outages.stop_server()

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.api.outages.start_server()


class EtcdCrash(OfMember):
    """A member loses power and its unsynced writes."""

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.crash(int(part))

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.restart(int(part))


class EtcdPause(OfMember):
    """A member's process is paused. With a single member, the api-server gets no responses."""

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.pause(int(part))

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.resume(int(part))


class EtcdPartition(OfMember):
    """A member is cut off from the others; the api-server still reaches it."""

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.isolate(int(part))

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.reconnect(int(part))


class EtcdSlowDisk(OfMember):
    """Each sync of a member's disk takes longer."""

    sync: Delay = Field(description="duration of one sync")

    def begin(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.slow_disk(int(part), self.sync)

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.etcd.slow_disk(int(part), None)


class SlowRegistry(Fault):
    """Image pulls slow down or fail."""

    bandwidth: float = Field(description="remaining fraction of the bandwidth; 0: pulls fail", ge=0, lt=1)

    @property
    def target(self) -> str:
        return f"registry at {self.bandwidth * 100:g} %" if self.bandwidth else "registry"

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        return ["registry"]

    def begin(self, cluster: Cluster, part: str) -> None:
        if self.bandwidth:
            cluster.registry.bandwidth_factor = self.bandwidth
        else:
            cluster.registry.is_out = True

    def end(self, cluster: Cluster, part: str) -> None:
        cluster.registry.bandwidth_factor = 1.0
        cluster.registry.is_out = False

"""Fault kinds, with their injection and recovery. Their base classes target nodes, etcd members, or API clients.

To add a kind, write a class here and a key in ``options.py``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field, model_validator

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.apiserver.selection import Selection
from ksched.common.options import Options
from ksched.common.randomness import keyed_bits
from ksched.objects import Node
from ksched.objects.wellknown import ZONE_LABEL
from ksched.sim.delays import Delay

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster


class Fault(Options):
    """One kind of fault. The injector never begins it for a part that has it already."""

    @property
    def target(self) -> str:
        """The target as shown in the result table ``faults``."""
        raise NotImplementedError

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        """List the parts currently targeted; ``draw`` keys the random choice."""
        raise NotImplementedError

    def begin(self, cluster: Cluster, part: str) -> None:
        """Let one part fail."""
        raise NotImplementedError

    def end(self, cluster: Cluster, part: str) -> None:
        """Restore one part."""
        raise NotImplementedError

    def stay(self, cluster: Cluster, part: str) -> None:
        """Trigger the reaction to a part's permanent failure."""


class OfNodes(Fault):
    """A fault of nodes: of those that have the name, the zone and the labels, all or a share."""

    node: str | None = Field(None, description="the name of one node")
    zone: str | None = Field(None, description="all nodes of a zone (label `topology.kubernetes.io/zone`)")
    labels: dict[str, str] = Field({}, description="all nodes with these labels")
    share: float | None = Field(
        None, gt=0, le=1, description="fraction of the matching nodes (at least one), sampled by seed"
    )

    @model_validator(mode="after")
    def _check_selector(self) -> OfNodes:
        if not self.target:
            raise ValueError("no nodes selected: give node, zone, labels or share ('share: 1' selects all)")
        return self

    @property
    def target(self) -> str:
        named = [f"node {self.node}"] if self.node else []
        named += [f"zone {self.zone}"] if self.zone else []
        named += [f"{key}={value}" for key, value in self.labels.items()]
        named += [f"{self.share * 100:g} % of nodes"] if self.share is not None else []
        return ", ".join(named)

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        names = [node.name for node in all_nodes(cluster)[0] if self.means(node)]
        if self.share is None:
            return names
        chosen = sorted(names, key=lambda name: _lot(name, cluster, draw))
        return sorted(chosen[: max(1, round(self.share * len(names)))])

    def takes(self, name: str, cluster: Cluster, draw: str) -> bool:
        """Draw whether a node that joins later is in the failing share."""
        sample = _lot(name, cluster, draw)
        return self.share is None or sample < self.share * 2**512

    def means(self, node: Node) -> bool:
        """Test whether the fault selects this node, ignoring the share."""
        labels = node.metadata.labels
        wanted = self.labels if self.zone is None else {ZONE_LABEL: self.zone, **self.labels}
        return self.node in (None, node.name) and wanted.items() <= labels.items()


def _lot(name: str, cluster: Cluster, draw: str) -> int:
    return keyed_bits(cluster.seed, draw, name, size=64)


def all_nodes(cluster: Cluster) -> tuple[list[Node], int]:
    """Return the nodes by name and their revision, even while the api-server is down."""
    found: list[Any] = []
    cluster.api.list_cached(Node, Selection(Node), lambda result, error: found.append(result))
    return found[0].items, int(found[0].resource_version)


class OfMember(Fault):
    """A fault of one member of etcd."""

    member: int = Field(1, ge=1, description="member number, from 1; `cluster: {etcd: {members: 3}}` sets the count")

    @property
    def target(self) -> str:
        return f"etcd member {self.member}"

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        return [str(self.member)]


_USERS = {"scheduler": "kube-scheduler", "controllers": "kube-controller-manager", "kube-proxy": "system:kube-proxy"}


class OfClients(OfNodes):
    """A fault between the api-server and nodes, or a component."""

    component: Literal["scheduler", "controllers", "kube-proxy"] | None = Field(
        None, description="a component instead of nodes"
    )

    @model_validator(mode="after")
    def _is_one_of_both(self) -> OfClients:
        if self.component and super().target:
            raise ValueError(f"give either nodes or a component, not both {super().target} and {self.component}")
        return self

    @property
    def target(self) -> str:
        return self.component or super().target

    def parts(self, cluster: Cluster, draw: str) -> list[str]:
        return [self.component] if self.component else super().parts(cluster, draw)

    def users(self, cluster: Cluster, part: str) -> list[str]:
        """Return a part's user names at the api-server."""
        return [f"system:node:{part}"] if self.component is None else cluster.api.outages.users(_USERS[self.component])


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

    delay: Delay = Field(description="added one-way latency")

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

"""The modelled cluster, put together."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.apiserver.load import Load
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.manager import ControllerManager
from ksched.cluster.etcd.server import Etcd, EtcdConfig
from ksched.cluster.kubelet.config import KubeletConfig, RuntimeConfig
from ksched.cluster.kubelet.execution.processes import Processes
from ksched.cluster.kubelet.fleet import Kubelets
from ksched.cluster.kubelet.runtime.registry import ImagesConfig, Registry
from ksched.cluster.proxy.config import ProxyConfig
from ksched.cluster.scaling_port import ScalingPort
from ksched.cluster.scheduler.api_port import PortOrClient
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.cluster.scheduler.scheduler_model import SchedulerModel
from ksched.common.options import Options
from ksched.common.times import EPOCH
from ksched.errors import InputError
from ksched.framework import SchedulerConfiguration
from ksched.framework.kubernetes.version import DEFAULT, VersionName, kubernetes_version
from ksched.objects import Pod
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams

if TYPE_CHECKING:
    from ksched.cluster.proxy.connections import Connection
    from ksched.cluster.proxy.service_port import Backend


class ClusterConfig(Options):
    """Everything that can be set about the cluster, by component. All latencies are zero by default.

    ``epoch``: the date (RFC 3339, UTC) of virtual time 0. ``kubernetes``: the version whose api-server and scheduler
    are modelled; an experiment file has it at the top level.
    """

    etcd: EtcdConfig = EtcdConfig()
    apiserver: ApiServerConfig = ApiServerConfig()
    controllers: ControllersConfig = ControllersConfig()
    kubelet: KubeletConfig = KubeletConfig()
    runtime: RuntimeConfig = RuntimeConfig()
    images: ImagesConfig | None = None
    proxy: ProxyConfig = ProxyConfig()
    epoch: str = EPOCH
    kubernetes: VersionName = DEFAULT.name

    @property
    def has_services(self) -> bool:
        """Whether Services lead to pods; without that, neither addresses nor endpoints cost anything."""
        return self.proxy.enabled or self.apiserver.admission == "strict"


class Cluster:
    """One cluster in virtual time.

    ``scheduler_factory(cluster)`` makes the scheduler once everything else is there; what it returns is
    ``cluster.scheduler``. Nothing runs before :meth:`run`. ``kernel`` is a new one unless given. ``counts_load``: the
    api-server counts what it has to do (``cluster.api.load``).
    """

    runs_kubelets = True
    """False in a subclass that runs the pods itself."""
    has_workloads = True
    """False in a subclass whose api-server gets neither pods nor their owners or volumes."""

    def __init__(
        self,
        config: ClusterConfig | None = None,
        scheduler_factory: Callable[[Cluster], Any] | None = None,
        *,
        seed: int = 0,
        kernel: Kernel | None = None,
        counts_load: bool = False,
    ) -> None:
        self.config = config or ClusterConfig()
        self.seed = seed
        self.kernel = kernel or Kernel()
        self.streams = Streams(seed)
        self.clock = Clock(self.kernel, self.config.epoch)
        self.etcd = Etcd(self.kernel, self.streams, self.config.etcd)
        features = kubernetes_version(self.config.kubernetes).features
        load = self._new_load() if counts_load else None
        self.api = ApiServer(self.kernel, self.etcd, self.clock, self.streams, self.config.apiserver, features, load)
        self.client: Client = self.api.client("kubernetes-admin")
        self.processes = Processes()
        self.registry = Registry(self.kernel, self.config.images, seed)
        self.kubelets = Kubelets(
            self.kernel,
            self.streams,
            self.clock,
            self.api,
            self.processes,
            self.registry,
            self.config.kubelet if self.runs_kubelets else KubeletConfig(enabled=False),
            self.config.runtime,
            addresses=self.config.has_services,
        )
        self.controllers = ControllerManager(
            self.kernel,
            self.clock,
            self.api,
            self.config.controllers,
            usage=self.kubelets.usage,
            endpoints=self.config.has_services,
            workloads=self.has_workloads,
        )
        if self.config.has_services:
            from ksched.cluster.proxy.connections import Connections
            from ksched.cluster.proxy.proxies import KubeProxies

            client = self.api.client("system:kube-proxy")
            self.proxies = KubeProxies(self.kernel, self.streams, client, self.config.proxy)
            self._connections = Connections(self.kernel, self.streams, self.proxies, self._answers)
        self.scheduler: Any = scheduler_factory(self) if scheduler_factory is not None else None

    def _new_load(self) -> Load | None:
        return Load(self.kernel)

    @property
    def schedulers(self) -> tuple[Any, ...]:
        """``scheduler`` and those that share the pods with it."""
        return () if self.scheduler is None else (self.scheduler, *getattr(self.scheduler, "peers", ()))

    def connect_scheduler(self, user: str) -> PortOrClient:
        """Open the connection of a scheduler."""
        return self.api.client(user)

    def connect_scaler(self, user: str) -> ScalingPort:
        """Open the connection of a component that adds or removes nodes, or evicts pods."""
        return ScalingPort(self.api.client(user))

    def run(self, until_ns: int | None = None) -> None:
        """Let time pass: up to ``until_ns``, or until nothing is left to happen but housekeeping."""
        self.kernel.run(until_ns)

    def connect(
        self,
        service: str,
        *,
        node: str = "",
        pod: str = "",
        port: int | str | None = None,
        outside: bool = False,
        socket: int = 0,
    ) -> Connection:
        """Connect to a Service, from a node or from a pod, and see which pod answers::

            cluster.connect("web", node="n0").pod  # "default/web-1"

        From neither, it is the api-server that connects, and takes any ready pod. Names without a namespace are in
        ``default``. ``port``: number or name, the first by default. ``outside``: from outside the cluster, through the
        port that the Service has on ``node``. Packets of UDP that come from one ``socket`` stay with one pod. The
        result is true if a pod answered.
        """
        from ksched.cluster.proxy.connections import Caller

        if not self.config.has_services:
            raise InputError(
                "Service routing is disabled in this cluster", hint="set the option proxy: {enabled: true}"
            )
        if node and pod:
            raise InputError("a connection comes from either a node or a pod")
        address = _NOT_A_POD
        if pod:
            found = self._pod(pod)
            if found is None or not found.status.pod_ip:
                raise InputError(f"pod {pod} does not run, so it cannot connect to anything")
            node, address = found.spec.node_name or "", found.status.pod_ip
        elif node and self.api.lookup.find("nodes", None, node) is None:
            raise InputError(f"there is no node {node!r}")
        name = service if "/" in service else f"{DEFAULT_NAMESPACE}/{service}"
        if self.api.lookup.find("services", *name.split("/")) is None:
            raise InputError(f"there is no Service {name}")
        return self._connections.connect(Caller(node, address, outside), name, port, socket)

    def _pod(self, name: str) -> Pod | None:
        namespace, _, name = name.rpartition("/")
        found: Pod | None = self.api.lookup.find("pods", namespace or DEFAULT_NAMESPACE, name)
        return found

    def _answers(self, backend: Backend) -> bool:
        """Whether the pod behind an endpoint runs now, whatever the api-server has heard of its node."""
        from ksched.cluster.proxy.connections import is_listening

        pod = self._pod(backend.pod)
        is_there = pod is not None and pod.status.pod_ip == backend.ip and is_listening(pod)
        return is_there and backend.node in self.kubelets.by_node

    def close(self) -> None:
        """Release all references. Neither the cluster nor any part of it can be used afterwards.

        The parts refer to each other in cycles, so without this a finished run would stay in memory until the
        garbage collector looks through all of it. What kubelets and controllers watch is left to the collector.
        """
        for scheduler in self.schedulers:
            scheduler.close()
        self.api.close()
        self.etcd.close()
        for part in (self.kernel, self.processes, self.kubelets, self.controllers, self):
            vars(part).clear()


_NOT_A_POD = "0.0.0.0"
"""The address of who connects from a node or from outside."""


def kube_scheduler(
    configuration: SchedulerConfiguration, model: SchedulerModel | None = None
) -> Callable[[Cluster], Scheduler]:
    """A ``scheduler_factory`` for kube-scheduler with this configuration."""

    def instance(cluster: Cluster, number: int) -> Scheduler:
        client = cluster.connect_scheduler(f"kube-scheduler-{number}" if number else "kube-scheduler")
        return Scheduler(
            cluster.kernel,
            client,
            configuration,
            seed=cluster.seed,
            streams=cluster.streams,
            config=model,
            instance=number,
            clock=cluster.clock,
        )

    def make(cluster: Cluster) -> Scheduler:
        first = instance(cluster, 0)
        first.peers = tuple(instance(cluster, number) for number in range(1, first.config.instances))
        return first

    return make

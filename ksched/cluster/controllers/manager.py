"""The controller manager: the controllers of one cluster, on shared informers.

Most runs need only the controllers of nodes, so the others are imported when they start.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.nodes.lifecycle import NodeLifecycleController
from ksched.cluster.controllers.nodes.taints import TaintEvictionController
from ksched.cluster.controllers.nodes.ttl import TTLController
from ksched.objects.apis.apps import ControllerRevision, DaemonSet, ReplicationController, StatefulSet
from ksched.objects.apis.batch import CronJob
from ksched.objects.core.networking import Service
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.machinery.meta import KubeObject
from ksched.sim.kernel import MILLISECOND, Kernel

if TYPE_CHECKING:
    from ksched.cluster.controllers.apps.scaling import UsageSource
    from ksched.cluster.controllers.apps.trace_replicas import TraceReplicas

_POLL = MILLISECOND


class OnDemand:
    """A controller that is created with the first object of its kind, and so handles no pod events before.

    As upstream, it waits for the informers of ``kinds`` to sync.
    """

    def __init__(
        self,
        context: Context,
        cls: type[KubeObject],
        make: Callable[[Context], object],
        *kinds: type[KubeObject],
    ) -> None:
        self.controller: object | None = None
        self._context = context
        self._make = make
        self._kinds = kinds
        self._is_needed = False
        context.informer(cls).add_handler(on_add=self._needed)

    def _needed(self, obj: KubeObject) -> None:
        if not self._is_needed:
            self._is_needed = True
            self._start()

    def _start(self) -> None:
        informers = [self._context.informer(cls) for cls in self._kinds]
        if all(informer.synced for informer in informers):
            self.controller = self._make(self._context.with_own_client())
        else:
            self._context.kernel.call_later(_POLL, self._start)


class ControllerManager:
    """Starts every controller. They communicate only through the api-server."""

    def __init__(
        self,
        kernel: Kernel,
        clock: Clock,
        api: ApiServer,
        config: ControllersConfig,
        *,
        usage: UsageSource = lambda pod, loads: {},
        endpoints: bool = False,
        workloads: bool = True,
    ) -> None:
        """Start the controllers. ``usage`` feeds autoscalers; ``endpoints`` enables EndpointSlices.

        Without ``workloads``, the api-server will have neither pods nor their owners, so only nodes get controllers.
        """
        self.moved_pods: set[str] = set()
        """The uids of interrupted pods that their Jobs replace without a back-off, as after a suspension."""
        self.trace_replicas: dict[str, TraceReplicas] = {}
        """Under a rate limit, what creates the replicas that a trace lists, by the kind of their owner."""
        if not config.enabled:
            return
        context = Context(kernel, clock, api.client("kube-controller-manager"), config)
        if workloads:
            self._start_workload_controllers(context)
        # This annotates nodes before the next controller reads their taints.
        self.ttl = TTLController(context.with_own_client())
        self.node_lifecycle = NodeLifecycleController(context.with_own_client())
        self.taint_eviction = TaintEvictionController(context.with_own_client())
        if context.is_full_control_plane:
            self.additional = start_additional_controllers(context, usage)
        elif endpoints:
            self.endpoint_slice = OnDemand(context, Service, _endpoint_slices, Node, Pod)

    def _start_workload_controllers(self, context: Context) -> None:
        from ksched.cluster.controllers.apps.deployment import DeploymentController
        from ksched.cluster.controllers.apps.replicaset import ReplicaSetController, ReplicationManager
        from ksched.cluster.controllers.apps.trace_replicas import TraceReplicas
        from ksched.cluster.controllers.jobs.job import JobController
        from ksched.cluster.controllers.jobs.ttl_after_finished import TTLAfterFinishedController
        from ksched.cluster.controllers.lifecycle.disruption import DisruptionController
        from ksched.cluster.controllers.lifecycle.garbagecollector import GarbageCollector
        from ksched.cluster.controllers.lifecycle.podgc import PodGarbageCollector
        from ksched.cluster.controllers.storage.claims import EphemeralVolumeController
        from ksched.cluster.controllers.storage.persistentvolume import PersistentVolumeController
        from ksched.cluster.controllers.storage.resourceclaim import ResourceClaimController

        of_deployments = context.with_own_client()
        of_replica_sets = context.with_own_client()
        self.deployment = DeploymentController(of_deployments)
        self.replicaset = ReplicaSetController(of_replica_sets)
        if context.config.client is not None:
            self.trace_replicas = {
                "ReplicaSet": TraceReplicas(of_replica_sets, of_deployments),
                "StatefulSet": TraceReplicas(context.with_own_client()),
            }
        self.job = JobController(context.with_own_client(), self.moved_pods)
        self.ttl_after_finished = TTLAfterFinishedController(context.with_own_client())
        self.ephemeral_volume = EphemeralVolumeController(context.with_own_client())
        self.resource_claim = ResourceClaimController(context.with_own_client())
        self.persistent_volume = PersistentVolumeController(context.with_own_client())
        self.garbage_collector = GarbageCollector(context.with_own_client(qps_factor=2))
        self.pod_garbage_collector = PodGarbageCollector(context.with_own_client())
        self.cron_job = OnDemand(context, CronJob, _cron_jobs)
        self.daemon_set = OnDemand(context, DaemonSet, _daemon_sets, Node, ControllerRevision)
        self.replication_controller = OnDemand(context, ReplicationController, ReplicationManager)
        self.stateful_set = OnDemand(context, StatefulSet, _stateful_sets, ControllerRevision, PersistentVolumeClaim)
        self.disruption = DisruptionController(context.with_own_client())


def start_additional_controllers(context: Context, usage: UsageSource) -> tuple[object, ...]:
    """Start and return the controllers that only a full control plane needs."""
    from ksched.cluster.controllers.apps.horizontal import HorizontalPodAutoscalerController
    from ksched.cluster.controllers.lifecycle.namespace import NamespaceController, ServiceAccountController
    from ksched.cluster.controllers.lifecycle.resourcequota import ResourceQuotaController
    from ksched.cluster.controllers.services.endpoints import EndpointsController
    from ksched.cluster.controllers.services.endpointslice import EndpointSliceController
    from ksched.cluster.controllers.services.mirroring import EndpointSliceMirroringController
    from ksched.cluster.controllers.storage.claims import VolumeProtectionController

    return (
        EndpointsController(context.with_own_client()),
        EndpointSliceController(context.with_own_client()),
        EndpointSliceMirroringController(context.with_own_client()),
        HorizontalPodAutoscalerController(context.with_own_client(), usage),
        NamespaceController(context.with_own_client(qps_factor=20, burst_factor=100)),
        ResourceQuotaController(context.with_own_client()),
        ServiceAccountController(context.with_own_client()),
        VolumeProtectionController(context.with_own_client()),
    )


def _cron_jobs(context: Context) -> object:
    from ksched.cluster.controllers.jobs.cronjob import CronJobController

    return CronJobController(context)


def _daemon_sets(context: Context) -> object:
    from ksched.cluster.controllers.apps.daemonset import DaemonSetController

    return DaemonSetController(context)


def _stateful_sets(context: Context) -> object:
    from ksched.cluster.controllers.apps.statefulset import StatefulSetController

    return StatefulSetController(context)


def _endpoint_slices(context: Context) -> object:
    from ksched.cluster.controllers.services.endpointslice import EndpointSliceController

    return EndpointSliceController(context)

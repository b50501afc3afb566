"""The cluster model around one workload, with the controllers that create its pods. The rest stays as it is."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from ksched.cluster.apiserver.admission.dry_run import with_status
from ksched.cluster.apiserver.pod_resources import Amounts
from ksched.cluster.controllers.apps.daemonset import DaemonSetController
from ksched.cluster.controllers.apps.deployment import DeploymentController
from ksched.cluster.controllers.apps.replicaset import ReplicaSetController, ReplicationManager
from ksched.cluster.controllers.apps.statefulset import StatefulSetController
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import NORMAL, Recorder
from ksched.cluster.controllers.common.pods import is_finished
from ksched.cluster.controllers.common.workqueue import Steps
from ksched.cluster.controllers.jobs.job import JobController
from ksched.cluster.controllers.lifecycle.garbagecollector import GarbageCollector
from ksched.cluster.controllers.lifecycle.resourcequota import ResourceQuotaController
from ksched.cluster.controllers.storage.claims import EphemeralVolumeController
from ksched.cluster.controllers.storage.persistentvolume import PersistentVolumeController
from ksched.cluster.controllers.storage.resourceclaim import ResourceClaimController
from ksched.cluster.quota import total_usage
from ksched.experiments.inspection.manifests.dependents import with_dependents
from ksched.experiments.inspection.manifests.target import WORKLOADS
from ksched.framework.configure.profile import SchedulerConfiguration
from ksched.framework.groups.gangs import tracked_gang
from ksched.objects import KubeObject, ObjectMeta, Pod, PriorityClass, default
from ksched.objects.apis.apps import ControllerRevision, StatefulSet
from ksched.objects.apis.scheduling import priority_class
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import class_of
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.meta import ObjectReference
from ksched.runs.restored import RestoredCluster, as_running
from ksched.runs.restored_controllers import (
    priority_class_of,
    with_uid,
)

_CONTROLLERS: dict[str, tuple[Callable[[Context], Controller], ...]] = {
    "Deployment": (ReplicaSetController, DeploymentController),
    "ReplicaSet": (ReplicaSetController,),
    "ReplicationController": (ReplicationManager,),
    "StatefulSet": (StatefulSetController,),
    "DaemonSet": (DaemonSetController,),
    "Job": (JobController,),
}


class WorkloadModel:
    """A cluster in the state of ``objects``, where ``workload`` is applied over its ``previous`` state."""

    def __init__(
        self,
        workload: KubeObject,
        previous: KubeObject,
        objects: Iterable[KubeObject],
        configuration: SchedulerConfiguration,
        seed: int,
    ) -> None:
        existing = [with_uid(obj) for obj in objects if not (isinstance(obj, Pod) and is_finished(obj))]
        own = with_dependents(workload, previous, existing)
        self.workload = own[0]
        self.initial = [*_surroundings(own, existing), *map(_as_running, own), *_missing_classes(workload, existing)]
        self._restored = RestoredCluster(configuration, seed)
        self.cluster = self._restored.cluster
        self._context = self._restored.context
        self.failures = self._context.events = _CreationFailures(self.cluster.client, self.cluster.clock, enabled=True)
        self._controllers: list[Controller] = []

    def start(self) -> None:
        """Restore the objects and start the controllers."""
        context = self._context
        self._restored.restore(obj.replaced(metadata=obj.metadata.replaced(finalizers=())) for obj in self.initial)
        _QuotaController(context, self.initial)
        _Collector(context, self.initial)
        PersistentVolumeController(context)
        EphemeralVolumeController(context)
        ResourceClaimController(context)
        for controller in _CONTROLLERS[self.workload.KIND]:
            self.cluster.run(0)  # each needs the status that those before it write
            self._controllers.append(controller(context))

    def stop_workload(self) -> None:
        """Stop the workload's controllers. The scheduler still places the pods that they have created."""
        for controller in self._controllers:
            controller.queue.shut_down()


def _as_running(obj: KubeObject) -> KubeObject:
    return as_running(obj) if isinstance(obj, Pod) else obj


def _surroundings(own: Sequence[Any], objects: Sequence[KubeObject]) -> Iterator[KubeObject]:
    """Yield all but workloads and pending pods. Nominated pods and the members of the workload's gang stay."""
    workload = own[0]
    template = workload.spec.template
    gang = tracked_gang(Pod(metadata=template.metadata.replaced(namespace=workload.namespace), spec=template.spec))
    own_pods = {obj.key for obj in own if isinstance(obj, Pod)}
    for obj in objects:
        if isinstance(obj, Pod):
            is_member = gang is not None and obj.namespace == workload.namespace and tracked_gang(obj) == gang
            if obj.key not in own_pods and (obj.spec.node_name or obj.status.nominated_node_name or is_member):
                yield obj
        elif isinstance(obj, ResourceQuota):
            if obj.namespace == workload.namespace:
                yield with_status(obj, objects)
        elif DECLARED[type(obj)].stored and not isinstance(obj, (*WORKLOADS, ControllerRevision)):
            yield obj


def _missing_classes(workload: Any, objects: Sequence[KubeObject]) -> Iterator[KubeObject]:
    """Yield neutral classes for kinds that the manifests lack altogether, of which the explanation warns."""
    kinds = set(map(type, objects))
    spec = workload.spec.template.spec
    if PriorityClass not in kinds and spec.priority_class_name and not priority_class(spec.priority_class_name, ()):
        yield priority_class_of(spec)
    if StorageClass not in kinds and isinstance(workload, StatefulSet):
        yield from (with_uid(default(assumed_class(claim))) for claim in workload.spec.volume_claim_templates)


def assumed_class(claim: PersistentVolumeClaim) -> StorageClass:
    """Return a class that provisions a claim's volume anywhere, for manifests that have no StorageClass."""
    annotations = {"storageclass.kubernetes.io/is-default-class": "true"}
    meta = ObjectMeta(name=class_of(claim) or "default", annotations=annotations)
    return StorageClass(metadata=meta, provisioner="ksched.dev/assumed")


class _CreationFailures(Recorder):
    """Keeps the reason for which a controller's last creation failed, and writes no Events."""

    last = ""
    last_ns = 0

    def record(
        self, component: str, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL
    ) -> None:
        if reason in ("FailedCreate", "ReplicaSetCreateError"):
            self.last = message.split(" is forbidden: ", 1)[-1]
            self.last_ns = self._clock.kernel.now


class _QuotaController(ResourceQuotaController):
    """Adds the usage that a quota's status reports for objects outside the model."""

    def __init__(self, context: Context, initial: Sequence[KubeObject]) -> None:
        self._outside: dict[str, Amounts] = {}
        for quota in initial:
            if isinstance(quota, ResourceQuota):
                used = quota.status.used
                inside = total_usage(quota, initial)
                self._outside[quota.key] = {name: max(used[name], inside[name]) - inside[name] for name in inside}
        super().__init__(context)

    def _used(self, quota: ResourceQuota) -> Amounts:
        return {name: amount + self._outside[quota.key][name] for name, amount in super()._used(quota).items()}


class _Collector(GarbageCollector):
    """Spares the objects whose owners are outside the model."""

    def __init__(self, context: Context, initial: Sequence[KubeObject]) -> None:
        inside = {obj.metadata.uid for obj in initial}
        self._spared = {
            obj.metadata.uid for obj in initial for owner in obj.metadata.owner_references if owner.uid not in inside
        }
        super().__init__(context)

    def sync(self, key: tuple[type[KubeObject], str, str, str]) -> Steps:
        if key[-1] not in self._spared:
            yield from super().sync(key)

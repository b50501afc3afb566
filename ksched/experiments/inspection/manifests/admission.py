"""Apply to new objects in manifests what the control plane does before a pod is scheduled.

The API server's admission plugins run on the pod, and the rules of the volume and disruption controllers apply to
claims, volumes and budgets. Exported objects (with a UID) keep their state.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ksched.cluster.apiserver.admission.admission import PLUGINS
from ksched.cluster.apiserver.admission.defaults import with_default_class
from ksched.cluster.apiserver.admission.dry_run import dry_run, with_status
from ksched.cluster.apiserver.admission.plugin import AdmissionContext, Plugin
from ksched.cluster.apiserver.admission.pod_classes import Priority
from ksched.cluster.apiserver.admission.refusals import NamespaceLifecycle
from ksched.cluster.apiserver.registry import Names
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.lifecycle.disruption import desired_healthy
from ksched.cluster.controllers.storage.claims import ephemeral_claim
from ksched.cluster.controllers.storage.persistentvolume import best_volume
from ksched.common.times import EPOCH
from ksched.errors import nearest
from ksched.experiments.inspection.manifests.missing import find_namespace
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.objects import (
    LabelSelectorMatcher,
    Namespace,
    ObjectMeta,
    Pod,
    PriorityClass,
    default,
    pod_requests,
    shown,
)
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.core.limits import ResourceQuota, RuntimeClass
from ksched.objects.core.storage import (
    CSIPersistentVolumeSource,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
)
from ksched.objects.core.volume_claims import (
    AVAILABLE,
    BIND_COMPLETED,
    NO_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    bound_to,
    class_of,
)
from ksched.objects.validation.quantities import overcommit_allowed
from ksched.objects.wellknown import FINISHED
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams
from ksched.tables import PodView


class _ManifestLookup:
    """Manifests as the object source of admission plugins."""

    def __init__(self, given: Manifests) -> None:
        self._given = given

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None:
        if resource_name == Namespace.PLURAL:
            return find_namespace(self._given, name)
        return next((obj for obj in self.every(resource_name, namespace) if obj.name == name), None)

    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]:
        objects = sorted(self._given.of_resource(resource_name), key=lambda obj: obj.key)
        return [obj for obj in objects if namespace in (None, obj.namespace)]


def admit(given: Manifests, pod: Pod) -> tuple[Pod, str | None]:
    """Return the pod as admission mutates it, and the first reason to reject it, if any."""
    lookup = _ManifestLookup(given)
    others = [other for other in given.every(Pod) if other.key != pod.key]
    quotas = [with_status(quota, others) for quota in lookup.every(ResourceQuota.PLURAL, pod.namespace)]
    pod, reason = dry_run(pod, list(_plugins(lookup)), quotas)
    if reason is not None:
        reason += _suggestion(given, pod, reason)
    return pod, reason


def _plugins(lookup: _ManifestLookup) -> Iterator[Plugin]:
    """Yield the plugins whose input is in the manifests. A kind that is absent may still exist in the cluster."""
    clock, names = Clock(Kernel(), EPOCH), Names(Streams(0))
    if lookup.every(Namespace.PLURAL):
        yield NamespaceLifecycle(AdmissionContext(lookup, clock, names, None, is_strict=True))
    for plugin in PLUGINS:
        if "pods" in plugin.resources and not plugin.only_strict and any(map(lookup.every, plugin.reads)):
            # Manifests, like traces, may give a priority without a class.
            yield plugin(AdmissionContext(lookup, clock, names, None, is_strict=plugin is not Priority))


def _suggestion(given: Manifests, pod: Pod, reason: str) -> str:
    """Suggest a similar name if the pod was rejected for an unknown class."""
    for kind, name in ((PriorityClass, pod.spec.priority_class_name), (RuntimeClass, pod.spec.runtime_class_name)):
        known = [one.name for one in given.every(kind)]
        if name and kind.KIND in reason and name not in known and (close := nearest(name, known)):
            return f"; did you mean {close}?"
    return ""


def find_additions(written: Pod, new: Pod) -> Iterator[str]:
    """Yield warnings about requests added by admission and about missing limits."""
    before, after = pod_requests(written.spec), pod_requests(new.spec)
    more = [
        f"{name} {shown(name, value)} instead of {shown(name, before.get(name, 0))}"
        for name, value in after.items()
        if value != before.get(name, 0)
    ]
    if more:
        source = "the namespace's LimitRange"
        if new.spec.overhead != written.spec.overhead:
            source = f"the overhead of RuntimeClass {new.spec.runtime_class_name}"
        yield f"with {source} the pod requests {', '.join(more)}"
    for container in (*new.spec.init_containers, *new.spec.containers):
        resources = container.resources
        for resource in sorted(resources.requests.keys() - resources.limits.keys()):
            if not overcommit_allowed(resource):
                yield (
                    f"the api-server requires a limit for {resource} in container {container.name}, equal to its "
                    "request"
                )


def settle(given: Manifests) -> None:
    """Bind new claims and volumes, and compute the status of new disruption budgets."""
    given.put([_available(volume) for volume in given.every(PersistentVolume)])
    for claim in given.every(PersistentVolumeClaim):
        if not claim.spec.volume_name:
            given.put(_settled(given, claim))
    given.put([_counted(given, budget) for budget in given.every(PodDisruptionBudget)])


def settle_ephemeral(given: Manifests, pod: Pod) -> None:
    """Add the missing claims of a new pod's ephemeral volumes."""
    owner = pod.replaced(metadata=pod.metadata.replaced(uid=PodView(pod).uid))
    for volume in pod.spec.volumes:
        claim = ephemeral_claim(owner, volume)
        if claim is not None and given.get(PersistentVolumeClaim, claim.key) is None:
            given.without_phase.add(claim.key)
            given.put(_settled(given, default(claim)))


def _available(volume: PersistentVolume) -> PersistentVolume:
    if volume.metadata.uid or volume.status.phase not in (None, "Pending"):
        return volume
    return volume.replaced(status=volume.status.replaced(phase=AVAILABLE))


def _settled(given: Manifests, claim: PersistentVolumeClaim) -> Iterator[PersistentVolumeClaim | PersistentVolume]:
    """Yield the claim and, if it binds immediately, its volume."""
    claim = with_default_class(claim, given.every(StorageClass))
    found = given.get(StorageClass, class_of(claim))
    waits = found is not None and found.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER
    volume = None if waits or claim.metadata.uid else _volume_for(given, claim, found)
    if volume is None:
        yield claim
        return
    annotations = claim.metadata.annotations | {BIND_COMPLETED: "yes"}
    yield claim.replaced(
        metadata=claim.metadata.replaced(annotations=annotations),
        spec=claim.spec.replaced(volume_name=volume.name),
        status=claim.status.replaced(phase="Bound"),
    )
    yield bound_to(volume, claim).replaced(status=volume.status.replaced(phase="Bound"))


def _volume_for(given: Manifests, claim: PersistentVolumeClaim, found: StorageClass | None) -> PersistentVolume | None:
    """Return the best existing volume, or provision one unless the claim states a phase."""
    existing = best_volume(claim, sorted(given.every(PersistentVolume), key=lambda one: one.name), delayed=False)
    if existing is not None:
        return existing
    if found is None or found.provisioner == NO_PROVISIONER or claim.key not in given.without_phase:
        return None
    created = PersistentVolume(metadata=ObjectMeta(name=f"pvc-{claim.namespace}-{claim.name}"))
    driver = CSIPersistentVolumeSource(driver=found.provisioner, volume_handle=created.name)
    return created.replaced(spec=created.spec.replaced(csi=driver, storage_class_name=found.name))


def _counted(given: Manifests, budget: PodDisruptionBudget) -> PodDisruptionBudget:
    """Compute the allowed disruptions, assuming that all bound pods are ready."""
    spec, status = budget.spec, budget.status
    if budget.metadata.uid or status.disruptions_allowed is not None or spec.selector is None:
        return budget
    matcher = LabelSelectorMatcher(spec.selector)
    pods = sum(
        pod.namespace == budget.namespace and bool(pod.spec.node_name) and matcher.matches(pod.metadata.labels)
        for pod in given.every(Pod)
        if pod.status.phase not in FINISHED
    )
    return budget.replaced(status=status.replaced(disruptions_allowed=max(pods - desired_healthy(budget, pods), 0)))

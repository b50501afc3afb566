"""Apply the volume and disruption controllers' rules to new objects. Exported objects (with a UID) keep their state."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.cluster.apiserver.admission.defaults import with_default_class
from ksched.cluster.controllers.lifecycle.disruption import desired_healthy
from ksched.cluster.controllers.storage.claims import ephemeral_claim
from ksched.cluster.controllers.storage.persistentvolume import best_volume
from ksched.inspection.manifests.objects import Manifests
from ksched.objects import LabelSelectorMatcher, ObjectMeta, Pod, default
from ksched.objects.apis.policy import PodDisruptionBudget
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
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView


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

"""What the controllers of a cluster do about new objects before a pod is scheduled: bind claims, count for budgets.

Upstream: pkg/controller/volume/persistentvolume, pkg/controller/disruption, plugin/pkg/admission/storage. What a
cluster has already (it has a uid) is as it is: if a claim is unbound there, that has a reason.
"""

from __future__ import annotations

from collections.abc import Iterator

from ksched.framework.explain.given import Given
from ksched.objects import LabelSelectorMatcher, ObjectMeta, OwnerReference, Pod, default
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.core.storage import (
    CSIPersistentVolumeSource,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
)
from ksched.objects.core.volume_claims import (
    AVAILABLE,
    BETA_CLASS,
    BIND_COMPLETED,
    NO_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    bound_to,
    capacity,
    class_of,
    is_bound_to,
    may_be_taken,
    suits,
)
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView

IS_DEFAULT = "storageclass.kubernetes.io/is-default-class"


def settle(given: Given) -> None:
    """Bring new claims, volumes and budgets into the state that controllers would bring them into."""
    given.also([_available(volume) for volume in given.every(PersistentVolume)])
    for claim in given.every(PersistentVolumeClaim):
        if not claim.spec.volume_name:
            given.also(_settled(given, _with_class(given, claim)))
    given.also([_counted(given, budget) for budget in given.every(PodDisruptionBudget)])


def settle_ephemeral(given: Given, pod: Pod) -> None:
    """Add the claims that are made for the ephemeral volumes of a new pod, as far as they are not there."""
    owner = OwnerReference(api_version="v1", kind="Pod", name=pod.name, uid=PodView(pod).uid, controller=True)
    for volume in pod.spec.volumes:
        template = volume.ephemeral.volume_claim_template if volume.ephemeral is not None else None
        meta = ObjectMeta(name=f"{pod.name}-{volume.name}", namespace=pod.namespace, owner_references=(owner,))
        if template is None or given.get(PersistentVolumeClaim, f"{pod.namespace}/{meta.name}") is not None:
            continue
        claim = default(PersistentVolumeClaim(metadata=meta, spec=template.spec))
        given.without_phase.add(claim.key)
        given.also(_settled(given, _with_class(given, claim)))


def default_class(given: Given) -> StorageClass | None:
    """The class of claims that name none."""
    classes = given.every(StorageClass)
    return next((one for one in classes if one.metadata.annotations.get(IS_DEFAULT) == "true"), None)


def _available(volume: PersistentVolume) -> PersistentVolume:
    if volume.metadata.uid or volume.status.phase not in (None, "Pending"):
        return volume
    return volume.replaced(status=volume.status.replaced(phase=AVAILABLE))


def _with_class(given: Given, claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    found = default_class(given)
    if claim.spec.storage_class_name is not None or BETA_CLASS in claim.metadata.annotations or found is None:
        return claim
    return claim.replaced(spec=claim.spec.replaced(storage_class_name=found.name))


def _settled(given: Given, claim: PersistentVolumeClaim) -> Iterator[PersistentVolumeClaim | PersistentVolume]:
    """The claim, and the volume it gets without waiting for a pod."""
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


def _volume_for(given: Given, claim: PersistentVolumeClaim, found: StorageClass | None) -> PersistentVolume | None:
    """The smallest volume that will do, or a new one where the claim is not said to wait for it."""
    fitting = [
        volume
        for volume in given.every(PersistentVolume)
        if suits(volume, claim) and (is_bound_to(volume, claim) or may_be_taken(volume, claim))
    ]
    if fitting:
        return min(fitting, key=lambda volume: (not is_bound_to(volume, claim), capacity(volume), volume.name))
    if found is None or found.provisioner == NO_PROVISIONER or claim.key not in given.without_phase:
        return None
    made = PersistentVolume(metadata=ObjectMeta(name=f"pvc-{claim.namespace}-{claim.name}"))
    driver = CSIPersistentVolumeSource(driver=found.provisioner, volume_handle=made.name)
    return made.replaced(spec=made.spec.replaced(csi=driver, storage_class_name=found.name))


def _counted(given: Given, budget: PodDisruptionBudget) -> PodDisruptionBudget:
    """The budget with the number of pods that may go: all that run are taken to be ready."""
    spec, status = budget.spec, budget.status
    if budget.metadata.uid or status.disruptions_allowed is not None or spec.selector is None:
        return budget
    matcher = LabelSelectorMatcher(spec.selector)
    pods = sum(
        pod.namespace == budget.namespace and bool(pod.spec.node_name) and matcher.matches(pod.metadata.labels)
        for pod in given.every(Pod)
        if pod.status.phase not in FINISHED
    )
    if spec.max_unavailable is not None:
        allowed = _share(spec.max_unavailable, pods)
    else:
        allowed = pods - _share(spec.min_available, pods) if spec.min_available is not None else 0
    return budget.replaced(status=status.replaced(disruptions_allowed=max(allowed, 0)))


def _share(value: int | str, total: int) -> int:
    """A number, or a percentage of ``total`` rounded up."""
    if isinstance(value, int):
        return value
    return -(-int(value.removesuffix("%")) * total // 100)

"""Names, ordinals and claims of StatefulSet pods (stateful_set_utils.go, stateful_pod_control.go)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from ksched.cluster.apiserver.errors import conflict
from ksched.cluster.controllers.apps.revisions import REVISION_LABEL
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.owned import Written
from ksched.cluster.controllers.common.pods import controller_reference, pod_from_template
from ksched.cluster.controllers.common.workqueue import call, checked
from ksched.objects.apis.apps import ClaimRetentionPolicy, StatefulSet
from ksched.objects.core.pod import Pod, PodTemplateSpec
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.core.volumes import PersistentVolumeClaimVolumeSource, Volume
from ksched.objects.machinery.meta import KubeObject, LabelSelector, OwnerReference
from ksched.objects.wellknown import STATEFUL_POD_NAME_LABEL

_INDEX_LABEL = "apps.kubernetes.io/pod-index"
_ORDINAL = re.compile(r"(.*)-([0-9]+)")


def ordinal(pod: Pod) -> int:
    """Return the number that ends the pod's name; -1 for none."""
    found = _ORDINAL.fullmatch(pod.name)
    number = int(found[2]) if found is not None else -1
    return number if number < 1 << 31 else -1


def is_member(stateful_set: StatefulSet, pod: Pod) -> bool:
    """Return whether the pod's name matches the set's naming pattern."""
    found = _ORDINAL.fullmatch(pod.name)
    return found is not None and found[1] == stateful_set.name


def ordinals(stateful_set: StatefulSet) -> range:
    """Return the set's desired pod ordinals."""
    first = stateful_set.spec.ordinals
    start = (first.start or 0) if first is not None else 0
    return range(start, start + (stateful_set.spec.replicas or 0))


def is_below_partition(stateful_set: StatefulSet, number: int) -> bool:
    """Return whether a new pod of this ordinal comes from the current revision instead of the updated one."""
    strategy = stateful_set.spec.update_strategy
    kept = 0
    if strategy is not None and strategy.rolling_update is not None:
        kept = strategy.rolling_update.partition or 0
    elif strategy is not None and strategy.type == "RollingUpdate":
        kept = stateful_set.status.current_replicas or 0
    return number < ordinals(stateful_set).start + kept


def revision(pod: Pod) -> str:
    """Return the name of the revision that the pod was made from."""
    return pod.metadata.labels.get(REVISION_LABEL, "")


def claim_name(stateful_set: StatefulSet, template: PersistentVolumeClaim, number: int) -> str:
    """Return the claim that the pod of this ordinal has by the template."""
    return f"{template.name}-{stateful_set.name}-{number}"


def new_pod(stateful_set: StatefulSet, template: PodTemplateSpec, revision_name: str, number: int) -> Pod:
    """Return the pod of this ordinal, not created yet: it has no phase."""
    name = f"{stateful_set.name}-{number}"
    labels = template.metadata.labels | _identity(name, number) | {REVISION_LABEL: revision_name}
    pod = pod_from_template(template, stateful_set, controller_reference(stateful_set), name=name, labels=labels)
    spec = pod.spec.replaced(hostname=name, volumes=_volumes(stateful_set, pod))
    if stateful_set.spec.service_name:
        spec = spec.replaced(subdomain=stateful_set.spec.service_name)
    return pod.replaced(spec=spec)


def corrected(stateful_set: StatefulSet, pod: Pod) -> Pod:
    """Return the pod with the labels and volumes that the set gives it; the same object if it has them."""
    if pod.metadata.labels.get(STATEFUL_POD_NAME_LABEL) != pod.name:
        labels = pod.metadata.labels | _identity(pod.name, ordinal(pod))
        pod = pod.replaced(metadata=pod.metadata.replaced(labels=labels))
    mounted = {volume.name: volume.persistent_volume_claim for volume in pod.spec.volumes}
    for template in stateful_set.spec.volume_claim_templates:
        source = mounted.get(template.name)
        if source is None or source.claim_name != claim_name(stateful_set, template, ordinal(pod)):
            return pod.replaced(spec=pod.spec.replaced(volumes=_volumes(stateful_set, pod)))
    return pod


def _identity(name: str, number: int) -> dict[str, str]:
    return {STATEFUL_POD_NAME_LABEL: name, _INDEX_LABEL: str(number)}


def _volumes(stateful_set: StatefulSet, pod: Pod) -> tuple[Volume, ...]:
    """Return the claims of the set's templates, then the volumes that are no claims of theirs."""
    templates = stateful_set.spec.volume_claim_templates
    if not templates:
        return pod.spec.volumes
    claims = []
    for template in templates:
        source = PersistentVolumeClaimVolumeSource(claim_name=claim_name(stateful_set, template, ordinal(pod)))
        claims.append(Volume(name=template.name, persistent_volume_claim=source))
    names = {template.name for template in templates}
    return (*claims, *(volume for volume in pod.spec.volumes if volume.name not in names))


COMPONENT = "statefulset-controller"
_DELETE = "Delete"


class Claims:
    """Creation of claims, and their ownership under the retention policy. Methods returning ``Any`` are sync steps."""

    def __init__(self, context: Context, written: Written) -> None:
        self._client = context.client
        self._claims = context.informer(PersistentVolumeClaim)
        self._written = written
        self._events = context.events

    def create_missing(self, stateful_set: StatefulSet, pod: Pod) -> Any:
        """Create the pod's missing claims; fail if one is terminating."""
        failure = None
        for template in stateful_set.spec.volume_claim_templates:
            claim = new_claim(stateful_set, template, ordinal(pod))
            known = self._claims.get(claim.namespace, claim.name)
            if known is None:
                created, error = yield call(self._client.create, claim)
                failure = failure or error
                action = f"Create Claim {claim.name} Pod {pod.name} in StatefulSet {stateful_set.name}"
                if created is not None:
                    self._written.note(stateful_set.key, created)
                    self._events.record(COMPONENT, stateful_set, "SuccessfulCreate", f"{action} success")
                elif not error.is_already_exists:
                    message = f"{action} failed error: {error.message}"
                    self._events.record(COMPONENT, stateful_set, "FailedCreate", message, WARNING)
            elif known.metadata.deletion_timestamp is not None:
                failure = failure or conflict("persistentvolumeclaims", claim.name, "it is being deleted")
        if failure is not None:
            raise failure

    def are_outdated(self, stateful_set: StatefulSet, pod: Pod) -> bool:
        """Return whether a claim of the pod to be created will be deleted with an earlier pod of its name."""
        policy = _policy(stateful_set)
        return policy.when_scaled == _DELETE and any(_outlived(claim, pod) for claim in self._of(stateful_set, pod))

    def follow_policy(self, stateful_set: StatefulSet, pod: Pod) -> bool:
        """Return whether the pod's claims have the owner that the retention policy gives them."""
        return all(_is_owned_right(claim, stateful_set, pod) for claim in self._of(stateful_set, pod))

    def fix_owners(self, stateful_set: StatefulSet, pod: Pod) -> Any:
        """Give the pod's claims the owner that the retention policy gives them."""
        for claim in self._of(stateful_set, pod):
            if _is_owned_right(claim, stateful_set, pod):
                continue
            references = _owners(claim, stateful_set, pod)
            wanted = claim.replaced(metadata=claim.metadata.replaced(owner_references=references))
            updated = yield from checked(self._client.update, wanted)
            self._written.note(stateful_set.key, updated)

    def _of(self, stateful_set: StatefulSet, pod: Pod) -> Iterator[PersistentVolumeClaim]:
        for template in stateful_set.spec.volume_claim_templates:
            claim = self._claims.get(stateful_set.namespace, claim_name(stateful_set, template, ordinal(pod)))
            if claim is not None:
                yield claim


def new_claim(stateful_set: StatefulSet, template: PersistentVolumeClaim, number: int) -> PersistentVolumeClaim:
    """Build the claim of a template for the pod of this ordinal."""
    selector = stateful_set.spec.selector or LabelSelector()
    meta = template.metadata.replaced(
        name=claim_name(stateful_set, template, number),
        namespace=stateful_set.namespace,
        labels=template.metadata.labels | selector.match_labels,
    )
    return template.replaced(metadata=meta)


def _policy(stateful_set: StatefulSet) -> ClaimRetentionPolicy:
    return stateful_set.spec.persistent_volume_claim_retention_policy or ClaimRetentionPolicy()


def _owner(stateful_set: StatefulSet, pod: Pod) -> KubeObject | None:
    """Return the owner that the retention policy assigns to the pod's claims."""
    policy = _policy(stateful_set)
    if policy.when_scaled == _DELETE and ordinal(pod) not in ordinals(stateful_set):
        return pod
    return stateful_set if policy.when_deleted == _DELETE else None


def _names(reference: OwnerReference, owner: KubeObject) -> bool:
    named = (reference.api_version, reference.kind, reference.name)
    return named == (owner.API_VERSION, owner.KIND, owner.name)


def _outlived(claim: PersistentVolumeClaim, owner: KubeObject) -> bool:
    """Return whether the claim belongs to an earlier object by the name of ``owner``."""
    named = next((r for r in claim.metadata.owner_references if _names(r, owner)), None)
    return named is not None and named.uid != owner.metadata.uid


def _is_managed(claim: PersistentVolumeClaim, stateful_set: StatefulSet, pod: Pod) -> bool:
    """Return whether another controller has the claim, so that the policy does not count."""
    if _DELETE not in (_policy(stateful_set).when_scaled, _policy(stateful_set).when_deleted):
        return False
    for reference in claim.metadata.owner_references:
        ours = next((owner for owner in (stateful_set, pod) if _names(reference, owner)), None)
        if ours.metadata.uid != reference.uid if ours is not None else bool(reference.controller):
            return True
    return False


def _is_owned_right(claim: PersistentVolumeClaim, stateful_set: StatefulSet, pod: Pod) -> bool:
    if _outlived(claim, stateful_set) or _outlived(claim, pod):
        return True  # it will be deleted with that earlier object
    uids = (stateful_set.metadata.uid, pod.metadata.uid)
    ours = [reference for reference in claim.metadata.owner_references if reference.uid in uids]
    if _is_managed(claim, stateful_set, pod):
        return not ours
    owner = _owner(stateful_set, pod)
    expected = [] if owner is None else [owner.metadata.uid]
    return [reference.uid for reference in ours] == expected and all(reference.controller for reference in ours)


def _owners(claim: PersistentVolumeClaim, stateful_set: StatefulSet, pod: Pod) -> tuple[OwnerReference, ...]:
    references = claim.metadata.owner_references
    others = tuple(r for r in references if not _names(r, stateful_set) and not _names(r, pod))
    owner = _owner(stateful_set, pod)
    if owner is None or _is_managed(claim, stateful_set, pod):
        return others
    return (*others, controller_reference(owner))

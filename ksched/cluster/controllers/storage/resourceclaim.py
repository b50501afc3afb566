"""Create ResourceClaims from templates and release unused claims (pkg/controller/resourceclaim)."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import controller_reference
from ksched.cluster.controllers.common.status import without_finalizer
from ksched.cluster.controllers.common.workqueue import Steps, call, checked, if_found
from ksched.objects.apis.devices import CLAIM_FINALIZER, ResourceClaim, ResourceClaimTemplate
from ksched.objects.core.pod import Pod, PodResourceClaimStatus
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.wellknown import FINISHED

POD_CLAIM_ANNOTATION = "resource.kubernetes.io/pod-claim-name"
"""Annotation with the claim's name in the pod spec."""
_LONGEST_BASE = 57
"""Leaves space for a hyphen and five random characters in a name of 63."""


class ResourceClaimController(Controller):
    """Keys are (kind, namespace, name) of pods that lack claims, and of claims that pods have left."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._pods = context.informer(Pod)
        self._claims = context.informer(ResourceClaim)
        self._owned = context.dependents(ResourceClaim)
        self._pods.add_handler(self._pod_added, self._pod_updated, self._release)
        self._claims.add_handler(on_update=self._claim_updated)

    def _claim_updated(self, old: ResourceClaim, new: ResourceClaim) -> None:
        if new.metadata.deletion_timestamp is not None and not new.status.reserved_for:
            self.queue.add((ResourceClaim.KIND, new.namespace, new.name))

    def _pod_added(self, pod: Pod) -> None:
        if pod.spec.resource_claims:
            self.queue.add((Pod.KIND, pod.namespace, pod.name))

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if old.status.phase != new.status.phase and _is_done(new):
            self._release(new)

    def _release(self, pod: Pod) -> None:
        """Enqueue the claims of a deleted or finished pod."""
        for name in _claims_of(pod):
            self.queue.add((ResourceClaim.KIND, pod.namespace, name))

    def sync(self, key: tuple[str, str, str]) -> Steps:
        """Bring the claims of a pod, or a claim, up to date."""
        kind, namespace, name = key
        if kind == Pod.KIND:
            pod = self._pods.get(namespace, name)
            if pod is not None and pod.metadata.deletion_timestamp is None:
                yield from self._make_claims(pod)
        else:
            claim = self._claims.get(namespace, name)
            if claim is not None:
                yield from self._take_back(claim)

    def _make_claims(self, pod: Pod) -> Steps:
        statuses = {status.name: status for status in pod.status.resource_claim_statuses}
        generated = []
        for wanted in pod.spec.resource_claims:
            if wanted.resource_claim_template_name is None or wanted.name in statuses:
                continue
            claim = self._claim_for(pod, wanted.name or "")
            if claim is None:
                arguments = (ResourceClaimTemplate, pod.namespace, wanted.resource_claim_template_name)
                template = yield from checked(self._client.get, *arguments)
                claim = yield from checked(self._client.create, _from_template(template, pod, wanted.name or ""))
            generated.append(PodResourceClaimStatus(name=wanted.name, resource_claim_name=claim.name))
        if generated:
            change = partial(_with_claims, tuple(generated))
            yield call(
                self._client.patch, Pod, pod.namespace, pod.name, change, subresource="status", uid=pod.metadata.uid
            )

    def _claim_for(self, pod: Pod, name: str) -> ResourceClaim | None:
        """Find a claim that was created but is not in the pod's status yet."""
        own = self._owned.of(pod.metadata.uid or "")
        return next((claim for claim in own if claim.metadata.annotations.get(POD_CLAIM_ANNOTATION) == name), None)

    def _take_back(self, claim: ResourceClaim) -> Steps:
        """Remove the reservations of finished pods, and after the last the allocation and the finalizer."""
        gone = set()
        for consumer in claim.status.reserved_for:
            pod = self._pods.get(claim.namespace, consumer.name or "")
            if pod is None:
                pod, _ = yield call(self._client.get, Pod, claim.namespace, consumer.name or "")
            if pod is None or pod.metadata.uid != consumer.uid or _is_done(pod):
                gone.add(consumer.uid)
        if gone:
            arguments = (ResourceClaim, claim.namespace, claim.name, partial(_without, frozenset(gone)))
            claim = yield from if_found(self._client.patch, *arguments, subresource="status", uid=claim.metadata.uid)
        if claim is None or claim.status.reserved_for:
            return
        if CLAIM_FINALIZER in claim.metadata.finalizers and (gone or claim.metadata.deletion_timestamp is not None):
            yield from if_found(without_finalizer(self._client, claim, CLAIM_FINALIZER, only_if=_is_unused))
        owner = claim.metadata.controller
        if owner is None or owner.kind != Pod.KIND:
            return
        pod = self._pods.get(claim.namespace, owner.name or "")
        if pod is not None and (pod.metadata.uid != owner.uid or _is_done(pod)):
            yield call(self._client.delete, ResourceClaim, claim.namespace, claim.name, uid=claim.metadata.uid)


def _is_unused(claim: ResourceClaim) -> bool:
    return not claim.status.reserved_for


def _is_done(pod: Pod) -> bool:
    """Return whether the pod will never run again."""
    unplaced = pod.metadata.deletion_timestamp is not None and not pod.spec.node_name
    return pod.status.phase in FINISHED or unplaced


def _claims_of(pod: Pod) -> Iterator[str]:
    """Return the names of the pod's claims."""
    generated = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
    for wanted in pod.spec.resource_claims:
        name = wanted.resource_claim_name or generated.get(wanted.name)
        if name:
            yield name
    extended = pod.status.extended_resource_claim_status
    if extended:
        yield extended["resourceClaimName"]


def _from_template(template: ResourceClaimTemplate, pod: Pod, name: str) -> ResourceClaim:
    meta = template.spec.metadata
    metadata = ObjectMeta(
        generate_name=_base(pod.name, name),
        namespace=pod.namespace,
        labels=meta.labels,
        annotations=meta.annotations | {POD_CLAIM_ANNOTATION: name},
        owner_references=(controller_reference(pod),),
    )
    return ResourceClaim(metadata=metadata, spec=template.spec.spec)


def _base(pod: str, claim: str) -> str:
    """Return the claim's name prefix, truncating both parts proportionally."""
    length = len(pod) + len(claim) + 2
    if length <= _LONGEST_BASE:
        return f"{pod}-{claim}-"
    return f"{pod[: len(pod) * _LONGEST_BASE // length]}-{claim[: len(claim) * _LONGEST_BASE // length]}"


def _with_claims(generated: tuple[PodResourceClaimStatus, ...], pod: Pod) -> Pod:
    statuses = (*pod.status.resource_claim_statuses, *generated)
    return pod.replaced(status=pod.status.replaced(resource_claim_statuses=statuses))


def _without(gone: frozenset[str | None], claim: ResourceClaim) -> ResourceClaim:
    left = tuple(consumer for consumer in claim.status.reserved_for if consumer.uid not in gone)
    status = claim.status.replaced(reserved_for=left)
    return claim.replaced(status=status if left else status.replaced(allocation=None))

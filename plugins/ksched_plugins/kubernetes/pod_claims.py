"""The ResourceClaims of a pod: those it names, and those made for it from templates.

Upstream: staging/src/k8s.io/dynamic-resource-allocation/resourceclaim/resourceclaim.go.
"""

from __future__ import annotations

from ksched.framework.listers import Listers
from ksched.objects import Pod
from ksched.objects.apis.devices import ResourceClaim
from ksched.objects.wellknown import DEFAULT_NAMESPACE


class ClaimProblem(Exception):
    """A claim of the pod is not there, or not the pod's; the message is what the scheduler says of it."""


def claims_of(pod: Pod, objects: Listers) -> list[ResourceClaim]:
    """The pod's claims in the order of its spec, without those that were deliberately not made."""
    namespace = pod.namespace or DEFAULT_NAMESPACE
    made = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
    claims = []
    for wanted in pod.spec.resource_claims:
        name = wanted.resource_claim_name
        if name is None:
            if wanted.name not in made:
                raise ClaimProblem(f'pod "{namespace}/{pod.name}": ResourceClaim not created yet')
            name = made[wanted.name]
            if name is None:
                continue
        claim = objects.get(ResourceClaim, namespace, name)
        if claim is None:
            raise ClaimProblem(f'could not find ResourceClaim "{namespace}/{name}"')
        if claim.metadata.deletion_timestamp is not None:
            raise ClaimProblem(f'resourceclaim "{name}" is being deleted')
        owner = claim.metadata.controller
        if wanted.resource_claim_name is None and (owner is None or owner.uid != pod.metadata.uid):
            raise ClaimProblem(
                f"ResourceClaim {claim.key} was not created for Pod {namespace}/{pod.name} (Pod is not owner)"
            )
        claims.append(claim)
    return claims

"""Device claims in a packing, which has no api-server to store allocations and no controller to release them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from ksched.errors import InputError
from ksched.framework import Framework
from ksched.framework.cycle import Cycle
from ksched.framework.listers import Listers
from ksched.objects import KubeObject, ObjectMeta, OwnerReference, Pod
from ksched.objects.apis.device_selectors import selects, shape_of
from ksched.objects.apis.devices import (
    DeviceClass,
    ResourceClaim,
    ResourceClaimStatus,
    ResourceClaimTemplate,
    ResourceSlice,
)
from ksched.objects.core.pod import PodResourceClaimStatus
from ksched.tables import PodView

DEVICES = "devices of class "
"""The prefix of the resources by which lower bounds count devices."""
PLUGIN = "DynamicResources"
Claims = tuple[ResourceClaim, ...]


class RecordedDevices:
    """The devices of a snapshot. ``offered`` counts those of each node by class, if pods cannot share them."""

    def __init__(self, objects: Sequence[KubeObject]) -> None:
        self._shared = {obj.key: obj for obj in objects if isinstance(obj, ResourceClaim)}
        self._templates = {obj.key: obj for obj in objects if isinstance(obj, ResourceClaimTemplate)}
        self._classes = [obj for obj in objects if isinstance(obj, DeviceClass)]
        self._uncounted: set[str] = set()
        self.offered: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self.add_slices(objects)

    def add_slices(self, objects: Iterable[KubeObject]) -> None:
        """Count the devices of the ResourceSlices among these objects."""
        for spec in (obj.spec for obj in objects if isinstance(obj, ResourceSlice)):
            for device in spec.devices:
                shape = shape_of(spec.driver or "", device)
                for name in (own.name for own in self._classes if selects(own.spec.selectors, shape)):
                    if spec.node_name and not shape.shared:
                        self.offered[spec.node_name][DEVICES + name] += 1
                    else:
                        self._uncounted.add(name)

    def claims_for(self, pod: Pod, allocations: Mapping[str, Any]) -> tuple[Pod, Claims]:
        """Create a pod's claims as the controller does. Return the pod that names them, and the claims as recorded."""
        claims = []
        statuses = []
        for wanted in pod.spec.resource_claims:
            if wanted.resource_claim_name:
                claim = self._shared[f"{pod.namespace}/{wanted.resource_claim_name}"]
            else:
                template = self._templates[f"{pod.namespace}/{wanted.resource_claim_template_name}"]
                owner = OwnerReference(kind=Pod.KIND, name=pod.name, uid=pod.metadata.uid, controller=True)
                name = f"{pod.name}.{wanted.name}.ksched.dev"  # valid, and unlike that of a recorded claim
                metadata = ObjectMeta(name=name, namespace=pod.namespace, owner_references=(owner,))
                claim = ResourceClaim(metadata=metadata, spec=template.spec.spec)
                statuses.append(PodResourceClaimStatus(name=wanted.name, resource_claim_name=name))
            status = ResourceClaimStatus.model_validate({"allocation": allocations.get(wanted.name or "")})
            claims.append(claim.replaced(status=status))
        return pod.replaced(status=pod.status.replaced(resource_claim_statuses=tuple(statuses))), tuple(claims)

    def requested(self, claims: Claims) -> Counter[str]:
        """Count the devices that a pod with these claims has to itself, at least."""
        counts: Counter[str] = Counter()
        for claim in claims:
            if claim.key in self._shared:
                continue
            for request in claim.spec.devices.requests:
                exact = request.exactly
                if exact and not exact.admin_access and exact.device_class_name not in self._uncounted:
                    counts[f"{DEVICES}{exact.device_class_name}"] += exact.count or 1
        return counts


class ClaimLedger:
    """Keeps each claim in a framework's listers allocated for as long as a placed pod uses it.

    Args:
        objects: The listers of a packing.
        framework_of: Returns the framework that schedules a pod.
        claims: The pods that have claims, with these. They start unallocated.
    """

    def __init__(
        self, objects: Listers, framework_of: Callable[[PodView], Framework], claims: Sequence[tuple[PodView, Claims]]
    ) -> None:
        if any(PLUGIN not in framework_of(pod).plugins for pod, _ in claims):
            hint = "it is in the default profile of Kubernetes 1.34 and later"
            raise InputError(f"pods claim devices, but the policy lacks the plugin {PLUGIN}", hint=hint)
        self._objects = objects
        self._framework_of = framework_of
        self._claims = {pod.uid: own for pod, own in claims}
        self._users: Counter[str] = Counter()
        for _, own in claims:
            for claim in own:
                self._deallocate(claim)

    def hold(self, claims: Claims) -> None:
        """Store the allocated claims of a pod that is put on a node without a scheduling cycle."""
        for claim in claims:
            self._users[claim.key] += 1
            self._objects.put(claim)

    def commit(self, cycle: Cycle, pod: PodView, node: str) -> None:
        """Store what Reserve has assumed. Until then the plugin lets no other pod share the claims."""
        if claims := self.current(pod):
            plugin: Any = self._framework_of(pod).plugins[PLUGIN]
            plugin.unreserve(cycle, pod, node)
            self.hold(claims)

    def release(self, pod: PodView) -> Claims:
        """Free the devices of a pod that leaves its node. Return its claims as they were, for :meth:`hold`."""
        claims = self.current(pod)
        for claim in claims:
            self._users[claim.key] -= 1
            if not self._users[claim.key]:
                self._deallocate(claim)
        return claims

    def current(self, pod: PodView) -> Claims:
        """Return a pod's claims with their present allocations."""
        if pod.uid not in self._claims:
            return ()
        objects = self._objects
        return tuple(objects.get(ResourceClaim, own.namespace, own.name) or own for own in self._claims[pod.uid])

    def _deallocate(self, claim: ResourceClaim) -> None:
        self._objects.put(claim.replaced(status=ResourceClaimStatus()))

"""Generated claims for pods that request devices as extended resources.

Upstream: pkg/scheduler/framework/plugins/dynamicresources/extendeddynamicresources.go, v1.36.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ksched.framework.devices.served_resources import CLASS_PREFIX
from ksched.objects import Container, ObjectMeta, OwnerReference, Pod, amount, is_sidecar
from ksched.objects.apis.devices import (
    EXACT_COUNT,
    DeviceClaim,
    DeviceClass,
    DeviceRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimSpec,
)
from ksched.objects.resources import is_extended
from ksched.objects.wellknown import DEFAULT_NAMESPACE

ANNOTATION = "resource.kubernetes.io/extended-resource-claim"
"""Marks the claims the scheduler makes."""


def may_be_served(resource: str) -> bool:
    """Return whether devices can serve a resource of this name."""
    return is_extended(resource) or resource.startswith(CLASS_PREFIX)


class ContainerRequest(NamedTuple):
    """A mapping from a container's resource to a request of the claim."""

    container: str
    resource: str
    request: str

    def to_dict(self) -> dict[str, Any]:
        """Serialize for the pod's status."""
        return {"containerName": self.container, "resourceName": self.resource, "requestName": self.request}


class ExtendedClaim(NamedTuple):
    """The devices a pod needs on nodes that lack some extended resources, and for which containers."""

    devices: DeviceClaim
    requests: tuple[ContainerRequest, ...]


def scheduler_claim(pod: Pod, extended: ExtendedClaim) -> ResourceClaim:
    """Build the in-memory claim, with a name that no stored claim can have."""
    metadata = ObjectMeta(
        name=f"<extended-resources of {pod.name}>",
        namespace=pod.namespace or DEFAULT_NAMESPACE,
        annotations={ANNOTATION: "true"},
        owner_references=(
            OwnerReference(api_version="v1", kind="Pod", name=pod.name, uid=pod.metadata.uid, controller=True),
        ),
    )
    return ResourceClaim(metadata=metadata, spec=ResourceClaimSpec(devices=extended.devices))


def extended_claim(pod: Pod, resources: Sequence[str], classes: Mapping[str, DeviceClass]) -> ExtendedClaim:
    """Return the claim for ``resources``, one request per container and resource.

    Init containers that end before others start use the devices of those, and share what they need beyond that.
    """
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    ending = [n < len(pod.spec.init_containers) and not is_sidecar(container) for n, container in enumerate(containers)]
    counts: dict[str, tuple[str, int]] = {}
    uses: list[ContainerRequest] = []
    for resource in sorted(resources):
        staying = {
            number: (_request_name(number, container, resource), wanted)
            for number, container in enumerate(containers)
            if not ending[number] and (wanted := _wanted(container, resource))
        }
        for number, (name, wanted) in staying.items():
            counts[name] = (resource, wanted)
            uses.append(ContainerRequest(containers[number].name or "", resource, name))
        extra: dict[str, int] = {}
        short_lived: list[ContainerRequest] = []
        for number, container in enumerate(containers):
            wanted = _wanted(container, resource) if ending[number] else 0
            for later, (name, reusable) in staying.items():
                if wanted > 0 and later >= number:
                    wanted -= reusable
                    short_lived.append(ContainerRequest(container.name or "", resource, name))
            if wanted > 0:
                name = _request_name(number, container, resource)
                extra[name] = wanted
                short_lived.append(ContainerRequest(container.name or "", resource, name))
        if extra:
            largest = max(extra, key=lambda name: extra[name])
            counts[largest] = (resource, extra[largest])
            short_lived = [use._replace(request=largest) if use.request in extra else use for use in short_lived]
        uses += short_lived
    requests = tuple(_request(name, classes[resource], count) for name, (resource, count) in sorted(counts.items()))
    return ExtendedClaim(DeviceClaim(requests=requests), tuple(uses))


def _wanted(container: Container, resource: str) -> int:
    wanted = container.resources.requests.get(resource)
    return amount(resource, wanted) if wanted is not None else 0


def _request_name(number: int, container: Container, resource: str) -> str:
    return f"container-{number}-request-{sorted(container.resources.requests).index(resource)}"


def _request(name: str, device_class: DeviceClass, count: int) -> DeviceRequest:
    exactly = ExactDeviceRequest(device_class_name=device_class.name, allocation_mode=EXACT_COUNT, count=count)
    return DeviceRequest(name=name, exactly=exactly)

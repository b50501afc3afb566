"""Copies Endpoints that users write for services without a selector into EndpointSlices.

Upstream: pkg/controller/endpointslicemirroring.
"""

from __future__ import annotations

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import controller_reference
from ksched.cluster.controllers.common.workqueue import Steps
from ksched.cluster.controllers.services.service_pods import MANAGED_BY, TRIGGER_TIME, Key, OwnedSlices, given
from ksched.objects.core.endpoints import EndpointAddress, Endpoints, EndpointSubset
from ksched.objects.core.networking import Endpoint, EndpointConditions, EndpointPort, EndpointSlice, Service
from ksched.objects.machinery.meta import KubeObject, ObjectMeta
from ksched.objects.wellknown import SERVICE_NAME

CONTROLLER = "endpointslicemirroring-controller.k8s.io"
SKIP = "endpointslice.kubernetes.io/skip-mirror"
LEADER = "control-plane.alpha.kubernetes.io/leader"
MOST = 1000
"""Addresses that are copied of one subset."""
_NOT_COPIED = (TRIGGER_TIME, "kubectl.kubernetes.io/last-applied-configuration")


class EndpointSliceMirroringController(Controller):
    """Keys are (namespace, name) of Endpoints, which are those of their service."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._services = context.informer(Service)
        self._endpoints = context.informer(Endpoints)
        self._slices = OwnedSlices(context, CONTROLLER, self.queue.add)
        for informer in (self._services, self._endpoints):
            informer.follow(self._changed, self._changed)

    def _changed(self, obj: KubeObject) -> None:
        self.queue.add((obj.namespace, obj.name))

    def sync(self, key: Key) -> Steps:
        """Update the mirrored slices and delete obsolete ones."""
        slices = self._slices.of(key)
        endpoints = self._endpoints.get(*key)
        service = self._services.get(*key)
        if slices is None or not (slices or endpoints):
            return
        copied: list[EndpointSlice] = []
        if endpoints is not None and service is not None and not service.spec.selector and _is_copied(endpoints):
            copied = [built for subset in endpoints.subsets for built in _copies(endpoints, subset)]
        wanted = []
        for built in copied:
            matching = [one for one in slices if (one.address_type, one.ports) == (built.address_type, built.ports)]
            old = next(iter(matching or slices), None)
            if old is None:
                wanted.append(built)
                continue
            slices.remove(old)
            known, new = old.metadata, built.metadata
            if (old.endpoints, known.labels, known.annotations) != (built.endpoints, new.labels, new.annotations):
                metadata = known.replaced(labels=new.labels, annotations=new.annotations)
                wanted.append(built.replaced(metadata=metadata))
        yield from self._slices.write(key, wanted, slices)


def _is_copied(endpoints: Endpoints) -> bool:
    return endpoints.metadata.labels.get(SKIP) != "true" and LEADER not in endpoints.metadata.annotations


def _copies(endpoints: Endpoints, subset: EndpointSubset) -> list[EndpointSlice]:
    """Return a slice for each address family of a subset."""
    addresses = [(address, True) for address in subset.addresses] + [(a, False) for a in subset.not_ready_addresses]
    meta = endpoints.metadata
    metadata = ObjectMeta(
        generate_name=f"{endpoints.name}-",
        namespace=endpoints.namespace,
        labels={**meta.labels, SERVICE_NAME: endpoints.name, MANAGED_BY: CONTROLLER},
        annotations={key: value for key, value in meta.annotations.items() if key not in _NOT_COPIED},
        owner_references=(controller_reference(endpoints),),
    )
    ports = tuple(
        EndpointPort(
            **given(name=port.name or "", port=port.port, protocol=port.protocol, app_protocol=port.app_protocol)
        )
        for port in subset.ports
    )
    built = []
    for family, v6 in (("IPv4", False), ("IPv6", True)):
        found = tuple(
            _endpoint(address, ready) for address, ready in addresses[:MOST] if (":" in (address.ip or "")) == v6
        )
        if found:
            built.append(EndpointSlice(metadata=metadata, address_type=family, endpoints=found, ports=ports))
    return built


def _endpoint(address: EndpointAddress, ready: bool) -> Endpoint:
    return Endpoint(
        **given(
            addresses=(address.ip or "",),
            conditions=EndpointConditions(ready=ready),
            target_ref=address.target_ref,
            node_name=address.node_name,
            hostname=address.hostname,
        )
    )

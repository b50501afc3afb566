"""Import the device claims of a dump, so that the plugin DynamicResources can allocate them afresh.

A pod's own claim becomes a template, and a shared one stays a claim. The slices of a node go into its row, so that a
copy of the node has devices too. A pod whose claims cannot be evaluated loses them, and the caller learns why.
"""

from __future__ import annotations

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from ksched.errors import InputError
from ksched.objects import KubeObject, Node, Pod
from ksched.objects.apis.device_selectors import DeviceShape, SelectorError, selects, shape_of
from ksched.objects.apis.devices import (
    DeviceClass,
    ResourceClaim,
    ResourceClaimSpec,
    ResourceClaimTemplate,
    ResourceSlice,
)
from ksched.objects.daemons import belongs_to_node
from ksched.objects.gpu_drivers import suggests_gpus
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.traces.kubernetes.allowed_fields import allowed
from ksched.traces.kubernetes.reduction import Json, at, canonical, picked
from ksched.traces.replaying.nodes import device_pool

_FIRST_MINOR = 34
"""The first Kubernetes whose default profile has DynamicResources."""
EXTENDED_CLAIM = "extended-resources"


class UnusableClaims(Exception):
    """A pod's claims cannot be evaluated. The message is the reason."""


class DeviceClaims:
    """The classes, slices, claims and templates of a dump."""

    def __init__(self, objects: Sequence[KubeObject]) -> None:
        self._classes = {obj.name: obj for obj in objects if isinstance(obj, DeviceClass)}
        self._claims = {_key(obj): obj for obj in objects if isinstance(obj, ResourceClaim)}
        self._templates = {_key(obj): obj for obj in objects if isinstance(obj, ResourceClaimTemplate)}
        self._is_too_old = _is_too_old([obj for obj in objects if isinstance(obj, Node)])
        self._slices: defaultdict[str, list[ResourceSlice]] = defaultdict(list)
        """By node; "" for those that belong to none."""
        self._devices: dict[tuple[str | None, ...], tuple[ResourceSlice, DeviceShape]] = {}
        """By driver, pool and name."""
        for resource_slice in _current([obj for obj in objects if isinstance(obj, ResourceSlice)]):
            spec = resource_slice.spec
            self._slices[spec.node_name or ""].append(resource_slice)
            for device in spec.devices:
                shape = shape_of(spec.driver or "", device)
                self._devices[spec.driver, spec.pool.name, device.name] = resource_slice, shape
        self._used: dict[tuple[str, str | None, str], Json] = {}
        self._checked: set[str] = set()

    def convert(self, pod: Pod, manifest: Json) -> tuple[list[Json], Json]:
        """Return a pod's ``resourceClaims`` in a trace, and their recorded allocations by name.

        Extended resources that a claim serves are removed from the pod's ``manifest``.

        Raises:
            UnusableClaims: The dump or this installation lacks something, or the pod belongs to its node.
        """
        references = []
        allocations = {}
        namespace = pod.namespace or DEFAULT_NAMESPACE
        for name, claim, is_shared in self._claims_of(pod):
            requests = claim.spec.devices.requests
            if requests and all(request.exactly and request.exactly.admin_access for request in requests):
                if belongs_to_node(pod):  # a monitor takes no device from others
                    continue
                raise UnusableClaims("administrative access is not modelled")
            if belongs_to_node(pod):
                raise UnusableClaims("those of DaemonSets are not modelled")
            kept = allowed({**claim.to_dict(), "kind": ResourceClaim.KIND})
            spec = kept.get("spec", {})
            template = f"devices-{_digest(spec)}"
            if template not in self._checked:
                self._check(claim.spec)
                self._checked.add(template)
            if allocation := at(kept, "status.allocation"):
                allocations[name] = self._with_trace_pools(allocation)
            if is_shared:
                self._use(ResourceClaim, namespace, claim.name, spec)
                references.append({"name": name, "resourceClaimName": claim.name})
            else:
                self._use(ResourceClaimTemplate, namespace, template, {"spec": spec})
                references.append({"name": name, "resourceClaimTemplateName": template})
        _remove_served_resources(manifest)
        return references, allocations

    def _claims_of(self, pod: Pod) -> Iterator[tuple[str, ResourceClaim, bool]]:
        """Yield each claim with its name in the pod, and whether other pods can refer to it."""
        namespace = pod.namespace or DEFAULT_NAMESPACE
        created = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
        for wanted in pod.spec.resource_claims:
            if wanted.name in created and created[wanted.name] is None:  # the controller found it needless
                continue
            claim = self._claims.get((namespace, wanted.resource_claim_name or created.get(wanted.name) or ""))
            template = self._templates.get((namespace, wanted.resource_claim_template_name or ""))
            if claim is None and template is not None and not pod.spec.node_name:
                claim = ResourceClaim(spec=template.spec.spec)
            yield wanted.name or "", _required(claim, pod), bool(wanted.resource_claim_name)
        if name := at(pod.status.extended_resource_claim_status, "resourceClaimName"):
            yield EXTENDED_CLAIM, _required(self._claims.get((namespace, name)), pod), False

    def _check(self, spec: ResourceClaimSpec) -> None:
        """Evaluate a claim's selectors on every device, as a search may, and note the classes that it uses."""
        if self._is_too_old:
            raise UnusableClaims(f"they are modelled from Kubernetes 1.{_FIRST_MINOR} on")
        if not self._devices:
            raise UnusableClaims("ResourceSlices are missing")
        for request in spec.devices.requests:
            alternatives = [request.exactly] if request.exactly else request.first_available
            if not alternatives:
                raise UnusableClaims("they are not in the format of resource.k8s.io/v1")
            for wanted in alternatives:
                device_class = self._classes.get(wanted.device_class_name or "")
                if device_class is None:
                    raise UnusableClaims("DeviceClasses are missing")
                try:
                    for _, shape in self._devices.values():
                        selects((*device_class.spec.selectors, *wanted.selectors), shape)
                except SelectorError:
                    raise UnusableClaims("a selector cannot be evaluated") from None
                except InputError as error:
                    raise UnusableClaims(f"their selectors need a library: {error.hint}") from None
                self._use(DeviceClass, None, device_class.name, picked(_spec_of(device_class), ["selectors"]))

    def _use(self, kind: type[KubeObject], namespace: str | None, name: str, spec: Json) -> None:
        metadata = picked({"name": name, "namespace": namespace}, ("name", "namespace"))
        manifest = {"apiVersion": kind.API_VERSION, "kind": kind.KIND, "metadata": metadata, "spec": spec}
        self._used[kind.KIND, namespace, name] = manifest

    def _with_trace_pools(self, allocation: Json) -> Json:
        """Rename the pools of an allocation, in place, to those that the nodes of a trace publish."""
        for result in at(allocation, "devices.results") or ():
            device = self._devices.get((result.get("driver"), result.get("pool"), result.get("device")))
            if device is None:
                raise UnusableClaims("ResourceSlices are missing")
            if node := device[0].spec.node_name:
                result["pool"] = device_pool(node, self._pool_number(device[0]))
        return allocation

    def _pool_number(self, resource_slice: ResourceSlice) -> int:
        pools = sorted(set(map(_pool, self._slices[resource_slice.spec.node_name or ""])))
        return pools.index(_pool(resource_slice))

    def objects(self) -> list[Json]:
        """List the manifests that the converted pods need, apart from the slices of nodes."""
        if self._used:
            for resource_slice in self._slices[""]:
                self._use(ResourceSlice, None, resource_slice.name, _spec_of(resource_slice))
        return list(self._used.values())

    def node_details(self) -> Iterator[tuple[str, Json]]:
        """Yield the name and the ``details`` of each node with devices, if a pod has a claim or some are GPUs."""
        drivers = {driver for driver, _, _ in self._devices}
        if not self._used and not any(suggests_gpus(driver or "") for driver in drivers):
            return
        claimed = [manifest["spec"] for manifest in self._used.values() if manifest["kind"] != ResourceSlice.KIND]
        words = set(re.findall(r"\w+", " ".join(_expressions(claimed))))
        for node, slices in self._slices.items():
            if node:
                specs = [
                    picked(_spec_of(own), ("driver", "devices", "sharedCounters")) | {"pool": self._pool_number(own)}
                    for own in slices
                ]
                yield node, {"resourceSlices": specs, "deviceKinds": _device_kinds(slices, words)}


def _key(obj: KubeObject) -> tuple[str, str]:
    return obj.namespace or DEFAULT_NAMESPACE, obj.name


def _pool(resource_slice: ResourceSlice) -> tuple[str, str]:
    return resource_slice.spec.driver or "", resource_slice.spec.pool.name or ""


def _spec_of(obj: KubeObject) -> Json:
    spec: Json = allowed(obj.to_dict()).get("spec", {})
    return spec


def _digest(value: object) -> str:
    return hashlib.sha256(canonical(value).encode()).hexdigest()[:12]


def _required(claim: ResourceClaim | None, pod: Pod) -> ResourceClaim:
    if claim is None:
        raise UnusableClaims("ResourceClaims are missing")
    if pod.spec.node_name and claim.status.allocation is None:
        raise UnusableClaims("the claim of a bound pod has no allocation")
    return claim


def _is_too_old(nodes: Sequence[Node]) -> bool:
    versions = [node.status.node_info.kubelet_version or "" for node in nodes if node.status.node_info]
    minors = [int(match[1]) for version in versions if (match := re.match(r"v?1\.(\d+)", version))]
    return max(minors, default=_FIRST_MINOR) < _FIRST_MINOR


def _current(slices: Sequence[ResourceSlice]) -> list[ResourceSlice]:
    """Keep the slices of each pool's latest generation, by name."""
    latest: defaultdict[tuple[str, str], int] = defaultdict(int)
    for resource_slice in slices:
        pool = _pool(resource_slice)
        latest[pool] = max(latest[pool], resource_slice.spec.pool.generation or 0)
    return sorted((own for own in slices if (own.spec.pool.generation or 0) == latest[_pool(own)]), key=_key)


def _expressions(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        yield at(value, "cel.expression") or ""
        value = list(value.values())
    if isinstance(value, list):
        for member in value:
            yield from _expressions(member)


def _device_kinds(slices: Sequence[ResourceSlice], selected: set[str]) -> str:
    """Hash a node's devices. Only ``selected`` attributes count, since others, such as UUIDs, differ within a pool."""
    kinds = []
    for resource_slice in slices:
        for device in resource_slice.spec.devices:
            shape = shape_of(resource_slice.spec.driver or "", device)
            attributes = tuple(attribute for attribute in shape.attributes if attribute[1] in selected)
            kinds.append(canonical(shape._replace(attributes=attributes)))
    return _digest(sorted(kinds))


def _remove_served_resources(pod: Json) -> None:
    for mapping in at(pod, "status.extendedResourceClaimStatus.requestMappings") or ():
        for field in ("containers", "initContainers"):
            for container in pod["spec"].get(field) or ():
                for amounts in picked(container.get("resources"), ("requests", "limits")).values():
                    amounts.pop(mapping.get("resourceName"), None)

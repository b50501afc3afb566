"""Show the GPUs of ResourceSlices in ``nodes.devices``, and those of a pod's ResourceClaims in ``pod.gpu``.

Claims hold these GPUs, not pods: several pods may share a claim, and a claim may outlast its pod. What is free
therefore follows the listers, which include the allocations that DynamicResources has assumed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ksched.errors import InputError
from ksched.framework.devices.claimed_devices import ClaimedDevices, DeviceId
from ksched.framework.listers import Key, Listers, key_of
from ksched.objects import GpuRequest, NodeDevices
from ksched.objects.apis.device_selectors import SelectorError, selects, shape_of
from ksched.objects.apis.devices import (
    ALL,
    AllocationResult,
    Device,
    DeviceClass,
    DeviceRequest,
    DeviceSubRequest,
    ResourceClaim,
    ResourceSlice,
)
from ksched.objects.gpu_drivers import (
    GPU_DRIVERS,
    OWN_GPU_DRIVER,
    consumed_milli,
    device_type,
    gpu_memory,
    gpu_model,
    is_gpu,
    requested_milli,
    suggests_gpus,
)
from ksched.tables import WHOLE, Memo, NodeTable, PodView
from ksched.tables.devices import ClaimableGpus
from ksched.tables.unknown_names import note_unshown_request

_MAX_DEVICES = 1024
_Shares = tuple[int, ...]
"""The thousandths that are taken of each of some GPUs."""


class _Wanted(NamedTuple):
    """The GPUs of a request. If they are not ``is_exact``, the pod may get others."""

    shares: _Shares = ()
    is_exact: bool = True


class ClaimedGpus:
    """Keeps a node table and the views of pods in step with the slices and claims in ``objects``."""

    def __init__(self, table: NodeTable, objects: Listers) -> None:
        self._table = table
        self._objects = objects
        self._slice_version = 0
        self._class_version = 0
        self._claimed = ClaimedDevices()
        self._slice_nodes: dict[Key, str] = {}
        """The node of each slice of a GPU driver."""
        self._devices: dict[str, dict[DeviceId, Device]] = {}
        """By node, the devices of GPU drivers, including those that do not count as GPUs."""
        self._node_of: dict[DeviceId, str] = {}
        self._wanted: Memo[str, _Wanted] = Memo()

    # -- nodes ----------------------------------------------------------------------------------------------

    def refresh(self) -> bool:
        """Update the table from the listers, and return whether any node's GPUs may have changed."""
        if ResourceSlice not in self._objects.kinds_seen:
            return False
        nodes = self._read_slices()
        if self._node_of:
            devices = self._claimed.refresh(self._objects)
            nodes.update(self._node_of[device] for device in devices if device in self._node_of)
        for node in sorted(nodes):
            self._table.set_claimable_gpus(node, self._gpus_of(node))
        return bool(nodes)

    def _read_slices(self) -> set[str]:
        """Follow the changes of slices, and return the nodes that they concern."""
        objects = self._objects
        version = objects.version(ResourceSlice)
        if version == self._slice_version:
            return set()
        keys = objects.changed_since(ResourceSlice, self._slice_version)
        if keys is None:
            keys = [*self._slice_nodes, *map(key_of, objects.list(ResourceSlice))]
        self._slice_version = version

        nodes = set()
        for key in keys:
            if key in self._slice_nodes:
                nodes.add(self._slice_nodes.pop(key))
            resource_slice = objects.get(ResourceSlice, *key)
            if resource_slice is None:
                continue
            self._note_unshown(resource_slice)
            if node := _gpu_node(resource_slice):
                self._slice_nodes[key] = node
                nodes.add(node)
        for node in nodes:
            self._read_devices(node)
        self._wanted.clear()
        return nodes

    def _read_devices(self, node: str) -> None:
        for device_id in self._devices.pop(node, ()):
            self._node_of.pop(device_id, None)
        slices = sorted(self._objects.having(ResourceSlice, _gpu_node, node), key=key_of)
        if devices := dict(_current_devices(slices)):
            self._devices[node] = devices
            self._node_of.update(dict.fromkeys(devices, node))

    def _note_unshown(self, resource_slice: ResourceSlice) -> None:
        spec = resource_slice.spec
        driver = spec.driver or ""
        unshown = self._table.devices.unshown
        if driver not in GPU_DRIVERS:
            if suggests_gpus(driver) and driver != OWN_GPU_DRIVER:
                unshown[f"nodes.devices leaves out the devices of the DRA driver {driver}"] = None
            return
        for device in spec.devices:
            if not spec.node_name:
                unshown[f"nodes.devices leaves out the DRA devices of {driver} that belong to no single node"] = None
            elif not is_gpu(driver, device):
                kind = device_type(driver, device)
                unshown[f"nodes.devices leaves out the DRA devices of {driver} of type {kind}"] = None

    def _gpus_of(self, node: str) -> ClaimableGpus | None:
        devices = self._devices.get(node, {})
        gpus = {device_id: device for device_id, device in devices.items() if is_gpu(device_id.driver, device)}
        if not gpus:
            return None
        # A partition, such as a MIG instance, consumes counters of its GPU, which nobody can then have whole.
        partitioned = {
            (device_id.pool, counters.counter_set)
            for device_id, device in devices.items()
            if device_id in self._claimed and device_id not in gpus
            for counters in device.consumes_counters
        }
        free = []
        for device_id, device in gpus.items():
            is_partitioned = any((device_id.pool, one.counter_set) in partitioned for one in device.consumes_counters)
            if is_partitioned or device_id in self._claimed.whole:
                free.append(0)
            elif device_id in self._claimed.shared:
                free.append(WHOLE - consumed_milli(device, self._claimed.consumed.get(device_id, {})))
            else:
                free.append(WHOLE)

        kinds = [(gpu_memory(one.driver, device), gpu_model(one.driver, device)) for one, device in gpus.items()]
        if len(set(kinds)) > 1:
            text = "nodes.devices shows one model and memory for a node with different GPUs: those of the smallest"
            self._table.devices.unshown[text] = None
        memory, model = min(kinds)
        return ClaimableGpus(NodeDevices(len(gpus), model, memory), tuple(free))

    # -- pods -----------------------------------------------------------------------------------------------

    def awaits_claims(self, pod: PodView) -> bool:
        """Return whether the GPUs of a pod are unknown, because a claim from a template does not exist yet."""
        self.refresh()
        return bool(self._devices) and any(claim is None for claim in self._claims_of(pod, only_own=True))

    def show(self, pod: PodView, *, is_placed: bool = False) -> None:
        """Set ``pod.gpu`` from the pod's claims, unless its spec asks for GPUs.

        A claim that is already allocated counts only if the pod ``is_placed``: a pending one needs no further GPU.
        """
        if pod.gpu is not None and not pod.info.has_claimed_gpus:
            return
        self.refresh()
        shares: _Shares = ()
        for claim in filter(None, self._claims_of(pod)):
            if claim.status.allocation is None:
                for request in claim.spec.devices.requests:
                    shares += self._requested(request)
            elif is_placed:
                shares += tuple(self._allocated(claim.status.allocation))
        if len(shares) > 1 and min(shares) < WHOLE:
            self._note_request("pod.gpu shows only the largest part of a claim for shares of several GPUs")
        pod.show_claimed_gpus(_as_request(shares))

    def _claims_of(self, pod: PodView, *, only_own: bool = False) -> Iterator[ResourceClaim | None]:
        """Yield the claims of a pod, and None for each that does not exist."""
        created = {status.name: status.resource_claim_name for status in pod.pod.status.resource_claim_statuses}
        for wanted in pod.spec.resource_claims:
            is_needless = wanted.name in created and created[wanted.name] is None
            if is_needless or (only_own and wanted.resource_claim_name):
                continue
            name = wanted.resource_claim_name or created.get(wanted.name) or ""
            yield self._objects.get(ResourceClaim, pod.namespace, name)

    def _allocated(self, allocation: AllocationResult) -> Iterator[int]:
        for result in allocation.devices.results:
            device_id = DeviceId(result.driver or "", result.pool or "", result.device or "")
            if result.admin_access or device_id not in self._node_of:
                continue
            device = self._devices[self._node_of[device_id]][device_id]
            if not is_gpu(device_id.driver, device):
                continue
            if result.share_id is None:
                yield WHOLE
            else:
                yield consumed_milli(device, {name: amount.nano for name, amount in result.consumed_capacity.items()})

    def _requested(self, request: DeviceRequest) -> _Shares:
        """Return the least that a request gets."""
        if request.exactly is not None and request.exactly.admin_access:
            return ()
        alternatives = [request.exactly] if request.exactly is not None else request.first_available
        wanted = [self._wanted_by(alternative) for alternative in alternatives]
        least = min((one.shares for one in wanted), key=sum, default=())
        if any(not one.is_exact or one.shares != least for one in wanted):
            classes = ", ".join(dict.fromkeys(one.device_class_name or "" for one in alternatives))
            if least:
                self._note_request(f"pod.gpu shows the least that a claim of {classes} may get, which varies by node")
            else:
                self._note_request(f"pod.gpu leaves out a claim of {classes}, whose devices need not count as GPUs")
        return least

    def _wanted_by(self, request: DeviceSubRequest) -> _Wanted:
        version = self._objects.version(DeviceClass)
        if version != self._class_version:
            self._class_version = version
            self._wanted.clear()
        key = repr(request.to_dict())
        wanted = self._wanted.get(key)
        if wanted is None:
            wanted = self._wanted[key] = self._evaluate(request)
        return wanted

    def _evaluate(self, request: DeviceSubRequest) -> _Wanted:
        name = request.device_class_name or ""
        matching = self._matching(request)
        sizes = {requested_milli(device, request) if is_gpu(driver, device) else 0 for driver, device in matching}
        if not sizes and name in GPU_DRIVERS:  # no node has such a GPU at the moment
            sizes = {WHOLE}
        if not sizes:
            return _Wanted(is_exact=not suggests_gpus(name))
        if 0 in sizes:
            return _Wanted(is_exact=False)
        count = min(request.count or 1, _MAX_DEVICES)
        return _Wanted((min(sizes),) * count, is_exact=len(sizes) == 1 and request.allocation_mode != ALL)

    def _matching(self, request: DeviceSubRequest) -> list[tuple[str, Device]]:
        """List the devices of GPU drivers that a request selects, each with its driver."""
        device_class = self._objects.get(DeviceClass, "", request.device_class_name or "")
        if device_class is None:
            return []
        selectors = (*device_class.spec.selectors, *request.selectors)
        try:
            return [
                (device_id.driver, device)
                for devices in self._devices.values()
                for device_id, device in devices.items()
                if selects(selectors, shape_of(device_id.driver, device))
            ]
        except (SelectorError, InputError):  # DynamicResources reports these with the pod
            return []

    def _note_request(self, text: str) -> None:
        self._table.devices.unshown[text] = None
        note_unshown_request(text)


def show_claimed_gpus(table: NodeTable, objects: Listers) -> None:
    """Let a table follow the slices and claims in ``objects``, starting with the pods that it already has."""
    table.claims = claims = ClaimedGpus(table, objects)
    if claims.refresh():
        for _, placed in table.pods():
            if placed.pod.info.spec.resource_claims:
                claims.show(placed.pod, is_placed=True)


def _gpu_node(resource_slice: ResourceSlice) -> str:
    """Return the node of a GPU driver's slice; "" for any other slice."""
    spec = resource_slice.spec
    return (spec.node_name or "") if spec.driver in GPU_DRIVERS else ""


def _current_devices(slices: Sequence[ResourceSlice]) -> Iterator[tuple[DeviceId, Device]]:
    """Yield the devices in the latest generation of each pool."""
    latest: defaultdict[tuple[str | None, str | None], int] = defaultdict(int)
    specs = [resource_slice.spec for resource_slice in slices]
    for spec in specs:
        latest[spec.driver, spec.pool.name] = max(latest[spec.driver, spec.pool.name], spec.pool.generation or 0)
    for spec in specs:
        if (spec.pool.generation or 0) == latest[spec.driver, spec.pool.name]:
            for device in spec.devices:
                yield DeviceId(spec.driver or "", spec.pool.name or "", device.name or ""), device


def _as_request(shares: _Shares) -> GpuRequest | None:
    """Express shares as whole GPUs, or else as the largest share."""
    if WHOLE in shares:
        return GpuRequest(shares.count(WHOLE), WHOLE)
    return GpuRequest(1, max(shares)) if shares else None

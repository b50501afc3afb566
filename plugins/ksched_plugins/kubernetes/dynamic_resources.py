"""DynamicResources: the pod's ResourceClaims must be usable on its node, and are allocated for it before it is bound.

Upstream: pkg/scheduler/framework/plugins/dynamicresources, v1.36. Difference: binding conditions of devices are not
waited for, as no driver sets them.

Claim lookup follows staging/src/k8s.io/dynamic-resource-allocation/resourceclaim/resourceclaim.go.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

import numpy as np
from pydantic import field_validator

from ksched.common.times import parse_go_duration
from ksched.framework import (
    DEFAULT_FEATURES,
    Action,
    ClusterEvent,
    Cycle,
    DefaultNormalizer,
    EventToRegister,
    Features,
    PostFilterResult,
    Reject,
    Status,
)
from ksched.framework.devices.served_resources import classes_by_resource
from ksched.framework.events import DEVICE_CLASS, NODE, POD, RESOURCE_CLAIM, RESOURCE_SLICE, TARGET_POD
from ksched.framework.listers import Listers
from ksched.framework.protocols import PreemptionHelper
from ksched.objects import Pod
from ksched.objects.apis.device_selectors import SelectorError
from ksched.objects.apis.devices import DeviceClass, DeviceRequest, ResourceClaim
from ksched.objects.gpu_drivers import GPU_DRIVERS, OWN_GPU_DRIVER
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched_plugins.kubernetes.claim_reservations import Reservations, deallocated, is_reserved_for
from ksched_plugins.kubernetes.device_allocations import DeviceAllocations, Offer
from ksched_plugins.kubernetes.device_allocator import Allocated, Found
from ksched_plugins.kubernetes.extended_resource_claims import may_be_served
from ksched_plugins.kubernetes.node_selection import selector_matches
from ksched_plugins.plugin_args import PluginArgs

_STATE = "DynamicResources"
_NONE_LEFT = "cannot allocate all claims"
_NO_CLAIMS = PostFilterResult(Status.unschedulable("no new claims to deallocate"))
_ALTERNATIVES = 8
"""The score of a request's first alternative (upstream: FirstAvailableDeviceRequestMaxSize)."""
_MAX_CONSUMERS = 256
"""The maximum number of pods that share a claim (upstream: ResourceClaimReservedForMaxSize)."""


@dataclass(slots=True)
class _State:
    """The claims of a pod, and by node what was found for those that have to be allocated."""

    claims: Sequence[ResourceClaim] = ()
    extended: tuple[str, ...] = ()
    """The pod's extended resources if devices serve any of them; otherwise empty."""
    classes: Mapping[str, DeviceClass] = field(default_factory=dict)
    """By the resource they serve."""
    offers: dict[str, Offer] = field(default_factory=dict)
    unavailable: set[int] = field(default_factory=set)
    """Positions of allocated claims that some node cannot use."""
    reservations: Reservations | None = None
    waiting: list[ResourceClaim] = field(init=False)
    """The claims to be allocated."""

    def __post_init__(self) -> None:
        self.waiting = [claim for claim in self.claims if claim.status.allocation is None]


class DynamicResourcesArgs(PluginArgs):
    """``filterTimeout``: ignored, since searches take no virtual time. ``bindingTimeout``: ignored, since drivers bind
    at once."""

    filter_timeout: str = "10s"
    binding_timeout: str = "10m0s"

    @field_validator("filter_timeout", "binding_timeout")
    @classmethod
    def _check_duration(cls, text: str) -> str:
        parse_go_duration(text)
        return text


class DynamicResources:
    """Rejects nodes where the pod's claims cannot be used, or no devices are left for them."""

    name = "DynamicResources"
    dormant_at_all_points = True
    score_is_pure = True
    skips_hopeless_groups = True
    Args = DynamicResourcesArgs
    normalizer = DefaultNormalizer()

    def __init__(self, args: DynamicResourcesArgs, features: Features = DEFAULT_FEATURES) -> None:
        self._serves = features.extended_resources_from_devices
        self._allocations = DeviceAllocations()
        self._objects = Listers()
        self._last_unreserved = ""
        """The uid of the last pod whose assumed allocations were reverted. No claim event reports that."""

    def observe(self, objects: Listers) -> None:
        """Store the listers, which PreEnqueue needs."""
        self._objects = objects

    def is_dormant(self, pod: PodView, kinds: frozenset[type], affinity_terms: bool) -> bool:
        """Return whether the pod has no claims, and no device class can serve its requests."""
        return not pod.spec.resource_claims and DeviceClass not in kinds

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without claims or potentially device-backed resources."""
        if pod.info.spec.resource_claims:
            return False
        return point in ("preEnqueue", "preScore") or not (self._serves and any(map(may_be_served, pod.requests)))

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign pods that can have no claim."""
        return None if pod.spec.resource_claims or cycle.objects.version(DeviceClass) else ()

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry on changes to claims, slices, classes, nodes and the pod's generated claims, and after Unreserve."""
        both = Action.ADD | Action.UPDATE
        node = Action.ADD | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_ALLOCATABLE
        return [
            EventToRegister(ClusterEvent(NODE, node)),
            EventToRegister(ClusterEvent(RESOURCE_CLAIM, both), self._claim_helps),
            EventToRegister(ClusterEvent(TARGET_POD, Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM), self._has_claims),
            EventToRegister(ClusterEvent(POD, Action.DELETE), self._was_unreserved),
            EventToRegister(ClusterEvent(DEVICE_CLASS, both)),
            EventToRegister(ClusterEvent(RESOURCE_SLICE, both)),
        ]

    def _claim_helps(self, pod: PodView, old: ResourceClaim | None, new: ResourceClaim) -> bool:
        """Return whether the pod's claim was added or allocated, or another claim released its devices."""
        try:
            own = any(claim.metadata.uid == new.metadata.uid for claim in claims_of(pod.pod, self._objects))
        except ClaimProblem:
            return False
        if old is not None and old.status.allocation is not None and new.status.allocation is None:
            return True
        return own and (old is None or old.status != new.status)

    def _was_unreserved(self, pod: PodView, old: Pod, new: None) -> bool:
        return old.metadata.uid == self._last_unreserved

    def _has_claims(self, pod: PodView, old: Pod, new: Pod) -> bool:
        return self.pre_enqueue(pod) is None

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Gate the pod until its claims exist."""
        try:
            claims_of(pod.pod, self._objects)
        except ClaimProblem as problem:
            return Status.unschedulable(str(problem), resolvable=False)
        return None

    # -- PreFilter and Filter -------------------------------------------------------------------------------

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject the pod if a claim is missing, full, being allocated or of an unknown class."""
        cycle.state[_STATE] = _State()
        self._allocations.keep_assumptions(cycle.objects)
        cycle.show_claims()
        try:
            claims = claims_of(pod.pod, cycle.objects)
        except ClaimProblem as problem:
            return Status.unschedulable(str(problem), resolvable=False)
        classes = classes_by_resource(cycle.objects) if self._serves else {}
        asked = tuple(resource for resource in pod.requests if may_be_served(resource) and pod.requests[resource])
        extended = asked if any(resource in classes for resource in asked) else ()
        if not claims and not extended:
            return Status.skip()
        for claim in claims:
            if error := self._claim_problem(claim, pod, cycle.objects):
                return Status.unschedulable(error, resolvable=False)
        cycle.state[_STATE] = _State(claims, extended, classes)
        return None

    def _claim_problem(self, claim: ResourceClaim, pod: PodView, objects: Listers) -> str:
        """Return why a claim is unusable; "" if it is usable."""
        if claim.status.allocation is not None:
            full = len(claim.status.reserved_for) >= _MAX_CONSUMERS and not is_reserved_for(claim, pod)
            if self._allocations.is_pending(claim):
                return f"resource claim {claim.key} is in the process of being allocated"
            return "resourceclaim in use" if full else ""
        for request in claim.spec.devices.requests:
            for name, class_name in _classes_wanted(request):
                if objects.get(DeviceClass, "", class_name) is None:
                    return f"request {name}: device class {class_name} does not exist"
        return ""

    def add_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Do nothing: simulated pod changes do not affect claims."""

    def remove_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Do nothing: simulated pod changes do not affect claims."""

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Reject nodes that cannot satisfy the claims; unresolvable by preemption."""
        state: _State = cycle.state[_STATE]
        unfit = np.zeros(len(nodes), dtype=np.bool_)
        lacking: list[tuple[str, BoolArray]] = []
        for resource in state.extended:
            lacks = nodes.room_for((resource,), empty=True)[0] == 0
            lacking.append((resource, lacks))
            if resource not in state.classes:
                unfit |= ~nodes.declares(resource)
        rejects = {("cannot fit resource", False): unfit}
        settled = unfit.copy()
        if state.waiting or state.extended:
            served = [(resource, lacks.tolist()) for resource, lacks in lacking if resource in state.classes]
            wanted = [claim.spec.devices for claim in state.waiting]
            offers = self._allocations.offers(cycle.objects, pod.pod, wanted, served, state.classes, nodes)
            state.offers |= {offer.node: offer for offer in offers}  # what-ifs filter some of the nodes again
            none_left = np.array([offer.found.claims is None for offer in offers], dtype=np.bool_) & ~settled
            settled |= none_left
            rejects[_NONE_LEFT, False] = none_left
            if any(offer.found.error for offer in offers):
                for row in none_left.nonzero()[0].tolist():
                    if (found := offers[row].found).error:
                        rejection = (_named(found, pod, state.waiting), found.fatal)
                        rejects.setdefault(rejection, np.zeros(len(nodes), dtype=np.bool_))[row] = True
                        none_left[row] = False
        unavailable = np.zeros(len(nodes), dtype=np.bool_)
        for place, claim in enumerate(state.claims):
            allocation = claim.status.allocation
            if allocation is not None and allocation.node_selector is not None:
                unusable = ~selector_matches(allocation.node_selector, nodes) & ~settled
                unavailable |= unusable
                if unusable.any():
                    state.unavailable.add(place)
        rejects["resourceclaim not available on the node", False] = unavailable
        return [Reject(mask, reason, resolvable=False, error=fatal) for (reason, fatal), mask in rejects.items()]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the claims that lack devices on the node, and where allocated claims are usable."""
        state: _State = cycle.state[_STATE]
        allocated = [
            f"claim {claim.name} is allocated to devices that the node cannot use"
            for claim in state.claims
            if (allocation := claim.status.allocation) is not None
            and allocation.node_selector is not None
            and not selector_matches(allocation.node_selector, node)[0]
        ]
        try:
            return allocated + self._allocations.shortages(cycle.objects, state.waiting, node.objects[0])
        except SelectorError:  # reported by the filter
            return allocated

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult:
        """Deallocate a claim that is allocated where the pod cannot run."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None and not helper.skipped(self.name):
            # An earlier plugin rejected the pod as unresolvable; upstream reports the missing PreFilter state.
            return PostFilterResult(Status.error("not found"))
        if state is None or not (state.claims or state.extended):
            return _NO_CLAIMS
        for place in sorted(state.unavailable):
            claim = state.claims[place]
            if all(consumer.uid == pod.uid for consumer in claim.status.reserved_for):
                if cycle.api is not None:
                    cycle.api.patch_status(claim, partial(deallocated, pod.uid), lambda result, error: None)
                return PostFilterResult(Status.unschedulable("deallocation of ResourceClaim completed"))
        return PostFilterResult(Status.unschedulable("still not schedulable"))

    # -- Score ----------------------------------------------------------------------------------------------

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score nodes higher for satisfying earlier alternatives, int64[n]."""
        points = np.zeros(len(nodes), dtype=np.int64)
        state: _State | None = cycle.state.get(_STATE)
        if state is None or not any(r.first_available for c in state.claims for r in c.spec.devices.requests):
            return points
        for row, name in enumerate(nodes.names.tolist()):
            offer = state.offers.get(name)
            if offer is not None:
                found = iter(offer.claims)
                points[row] = sum(_points(claim, _chosen(claim, found)) for claim in state.claims)
        return points

    # -- Reserve to PreBind ---------------------------------------------------------------------------------

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Assume the allocations found for the node."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None:
            return None
        offer = state.offers.get(node_name)
        if state.waiting and (offer is None or offer.found.claims is None):
            return Status.error("claim allocation not found for node")
        state.reservations = Reservations(pod, state.claims, offer)
        self._allocations.assume(state.reservations.pending, cycle.objects)
        if pod.gpu is not None and offer is not None:
            devices = [found.device for claim in offer.claims for found in claim]
            if any(device.id.driver in GPU_DRIVERS for device in devices):
                cycle.claimed_devices = ()  # the claim names them, and holds them in place of the pod
            elif indices := [device.index for device in devices if device.id.driver == OWN_GPU_DRIVER]:
                cycle.claimed_devices = tuple(sorted(indices))
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Revert the claims to their stored state."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None or state.reservations is None:
            return
        self._allocations.written(state.reservations.stored)
        self._allocations.restore(state.reservations.pending, cycle.objects)
        if state.reservations.pending:
            self._last_unreserved = pod.uid
        if cycle.api is not None:
            state.reservations.withdraw(cycle.api)
        state.reservations = None

    def pre_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Write allocations and reservations, and wait until they are stored."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None or state.reservations is None or cycle.api is None:
            return None
        status = state.reservations.write(cycle.api)
        if status is None:
            self._allocations.written(state.reservations.stored)
        return status


def _named(found: Found, pod: PodView, claims: Sequence[ResourceClaim]) -> str:
    """Return the allocation failure for ``claims`` with the affected claim's name."""
    if found.about is None:
        return found.error
    keys = [claim.key for claim in claims]
    return f"claim {[*keys, f'{pod.namespace}/<extended-resources>'][found.about]}{found.error}"


def _classes_wanted(request: DeviceRequest) -> list[tuple[str, str]]:
    """Return (request, class) for a request or each of its alternatives."""
    if request.exactly is not None:
        return [(request.name or "", request.exactly.device_class_name or "")]
    return [(f"{request.name}/{sub.name}", sub.device_class_name or "") for sub in request.first_available]


def _chosen(claim: ResourceClaim, found: Iterator[Sequence[Allocated]]) -> set[str | None]:
    """Return a claim's satisfied requests, taking pending allocations from the next of ``found``."""
    if claim.status.allocation is not None:
        return {result.request for result in claim.status.allocation.devices.results}
    return {allocated.wanted.name for allocated in next(found)}


def _points(claim: ResourceClaim, chosen: set[str | None]) -> int:
    return sum(
        _ALTERNATIVES - place
        for request in claim.spec.devices.requests
        for place, sub in enumerate(request.first_available)
        if f"{request.name}/{sub.name}" in chosen
    )


class ClaimProblem(Exception):
    """A claim that is missing or not owned by the pod, with the scheduler's message."""


def claims_of(pod: Pod, objects: Listers) -> list[ResourceClaim]:
    """Return the pod's claims in the order of its spec, without those that were deliberately not created."""
    namespace = pod.namespace or DEFAULT_NAMESPACE
    created = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
    claims = []
    for wanted in pod.spec.resource_claims:
        name = wanted.resource_claim_name
        if name is None:
            if wanted.name not in created:
                raise ClaimProblem(f'pod "{namespace}/{pod.name}": ResourceClaim not created yet')
            name = created[wanted.name]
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

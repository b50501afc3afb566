"""NodeResourcesFit: filter and score nodes by the pod's resource requests.

Upstream: pkg/scheduler/framework/plugins/noderesources/fit.go, least_allocated.go, most_allocated.go and
requested_to_capacity_ratio.go. All arithmetic is int64 and truncates where upstream's does.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from typing import Literal, NamedTuple

import numpy as np
from pydantic import Field, field_validator, model_validator

from ksched.framework import DEFAULT_FEATURES, Action, ClusterEvent, Cycle, EventToRegister, Features, Rejections
from ksched.framework.events import NODE, POD, TARGET_POD, left_a_node
from ksched.objects import CPU, MEMORY, PODS, Node, amount, is_sidecar, shown
from ksched.objects.core.pod import Container
from ksched.objects.resources import is_extended
from ksched.objects.wellknown import MIRROR_POD
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched_plugins.kubernetes.resource_allocation import (
    NATIVE_RESOURCES,
    PodShare,
    ResourceSpec,
    is_scalar,
    percent,
    pod_share,
    with_devices,
)
from ksched_plugins.plugin_args import PluginArgs

_NATIVE = frozenset(NATIVE_RESOURCES)
_CPU_AND_MEMORY = (ResourceSpec(name=CPU), ResourceSpec(name=MEMORY))

Points = Callable[[Int64Array, Int64Array], Int64Array]
"""(allocatable >= 1, requested) -> points 0..100, each int64[resources, n]."""


class ShapePoint(PluginArgs):
    """A point of the curve. ``utilization``: utilisation in percent. ``score``: the point's score, 0 to 10."""

    utilization: int = Field(ge=0, le=100)
    score: int = Field(ge=0, le=10)


class RequestedToCapacityRatioParam(PluginArgs):
    """A piecewise linear curve from utilisation to score."""

    shape: tuple[ShapePoint, ...] = Field(min_length=1)

    @field_validator("shape")
    @classmethod
    def _increasing(cls, shape: tuple[ShapePoint, ...]) -> tuple[ShapePoint, ...]:
        for before, after in pairwise(shape):
            if before.utilization >= after.utilization:
                raise ValueError("utilization values must be sorted in increasing order")
        return shape


class ScoringStrategy(PluginArgs):
    """``type``: the scoring strategy. ``resources``: the scored resources; empty means cpu and memory."""

    type: Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"] = "LeastAllocated"
    resources: tuple[ResourceSpec, ...] = _CPU_AND_MEMORY
    requested_to_capacity_ratio: RequestedToCapacityRatioParam | None = None

    @field_validator("resources")
    @classmethod
    def _defaulted(cls, resources: tuple[ResourceSpec, ...]) -> tuple[ResourceSpec, ...]:
        return resources or _CPU_AND_MEMORY

    @model_validator(mode="after")
    def _shape_goes_with_type(self) -> ScoringStrategy:
        if (self.type == "RequestedToCapacityRatio") != (self.requested_to_capacity_ratio is not None):
            raise ValueError("requestedToCapacityRatio goes with type RequestedToCapacityRatio, and only with it")
        return self


class NodeResourcesFitArgs(PluginArgs):
    """``ignoredResources``: extended resources that the filter ignores. ``ignoredResourceGroups``: resource prefixes,
    such as ``example.com``, that the filter ignores."""

    ignored_resources: tuple[str, ...] = ()
    ignored_resource_groups: tuple[str, ...] = ()
    scoring_strategy: ScoringStrategy = ScoringStrategy()

    @field_validator("ignored_resource_groups")
    @classmethod
    def _no_slash(cls, groups: tuple[str, ...]) -> tuple[str, ...]:
        for group in groups:
            if "/" in group:
                raise ValueError(f"resource group name can't contain '/': {group}")
        return groups


class Needs(NamedTuple):
    """A pod's required ``amounts`` int64[k, 1] of ``resources``, with the rejection reasons.

    ``extended``: the positions of those resources that devices may serve instead.
    """

    resources: tuple[str, ...]
    amounts: Int64Array
    reasons: tuple[str, ...]
    extended: tuple[int, ...]


class NodeResourcesFit:
    """Rejects nodes with insufficient resources and scores the rest by the configured strategy."""

    name = "NodeResourcesFit"
    filters_only_by_resources = True
    node_local = True
    Args = NodeResourcesFitArgs

    def __init__(self, args: NodeResourcesFitArgs, features: Features = DEFAULT_FEATURES) -> None:
        self._tells_too_small = features.fit_tells_too_small
        self._devices_serve = features.extended_resources_from_devices
        strategy = args.scoring_strategy
        self._ignored = frozenset(args.ignored_resources)
        self._ignored_groups = frozenset(args.ignored_resource_groups)
        self._resources = strategy.resources
        self._is_ratio = strategy.requested_to_capacity_ratio is not None
        self._points: Points
        if strategy.requested_to_capacity_ratio is not None:
            self._points = partial(_curve_points, curve_table(strategy.requested_to_capacity_ratio.shape))
        else:
            self._points = _least_points if strategy.type == "LeastAllocated" else _most_points

    def signature(self, pod: PodView) -> Hashable:
        nonzero = pod.nonzero_requests
        return (tuple(sorted(pod.requests.items())), nonzero[CPU], nonzero[MEMORY])

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a pod leaves a node, the requests shrink, or a large enough node is added or updated."""
        return (
            EventToRegister(ClusterEvent(TARGET_POD, Action.UPDATE_POD_SCALE_DOWN)),
            EventToRegister(ClusterEvent(POD, Action.DELETE), left_a_node),
            EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE), self._fits_when_empty),
        )

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Rejections:
        """Reject nodes without a pod slot or enough resources. A zero request fits even when overcommitted.

        Since v1.34 preemption is not tried on a node that would be too small when empty.
        """
        needs: Needs | None = cycle.state.get(("Filter", self.name))
        if needs is None:
            needs = cycle.state["Filter", self.name] = self._needs(pod)
        short = nodes.room_for(needs.resources) < needs.amounts
        for place in needs.extended:
            if nodes.served(needs.resources[place]):  # DynamicResources looks for devices where the node has none
                short[place] &= nodes.room_for(needs.resources, empty=True)[place] > 0
        if self._tells_too_small and np.count_nonzero(short):
            too_small = nodes.room_for(needs.resources, empty=True) < needs.amounts
            too_small[0] = False  # a pod slot: one is always to be had
            if np.count_nonzero(too_small):
                unresolvable = tuple((reason, False) for reason in needs.reasons)
                return Rejections(
                    (*needs.reasons, *unresolvable), np.concatenate([short & ~too_small, short & too_small])
                )
        return Rejections(needs.reasons, short)

    def required_resources(self, pod: PodView) -> dict[str, int]:
        """Return the amounts that must be free: :meth:`filter` rejects exactly the nodes that have less of any.

        Its reasons follow from which of them a node lacks, and which it would lack even if it were empty.
        """
        return {PODS: 1} | {resource: wanted for resource, wanted, _ in self._checked(pod)}

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the shortfall and current use of each insufficient resource."""
        needs = [(PODS, 1), *((resource, wanted) for resource, wanted, _ in self._checked(pod))]
        short = [(resource, wanted) for resource, wanted in needs if node.room_for((resource,)).item() < wanted]
        return [_shortage(resource, wanted, node) + _parts(resource, wanted, pod) for resource, wanted in short]

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Return the weighted mean of the resource scores in 0..100, int64[n]; absent resources are ignored."""
        share: PodShare | None = cycle.state.get(("Score", self.name))
        if share is None:
            share = cycle.state["Score", self.name] = pod_share(self._resources, pod, with_defaults=True)
        requested = nodes.nonzero_requested_of(share.names)
        if share.extended:
            allocatable, requested = with_devices(nodes, share.names, requested)
        else:
            allocatable = nodes.allocatable_of(share.names)
        requested = requested + share.added
        everywhere = np.count_nonzero(allocatable) == allocatable.size
        if everywhere and not self._is_ratio:
            total: Int64Array = (self._points(allocatable, requested) * share.weights).sum(axis=0)
            total //= max(share.weight, 1)
            return np.asarray(total)
        points = self._points(np.maximum(allocatable, 1), requested)
        weights = share.weights * (allocatable > 0)
        if self._is_ratio:
            # RequestedToCapacityRatio drops resources that score nothing, with their weight.
            weights = weights * (points > 0)
        total, weight = (points * weights).sum(axis=0), np.maximum(weights.sum(axis=0), 1)
        if self._is_ratio:
            # Rounds half up where the others truncate.
            total, weight = 2 * total + weight, 2 * weight
        scores: Int64Array = total // weight
        return scores

    def _needs(self, pod: PodView) -> Needs:
        resources, amounts, reasons = zip((PODS, 1, "Too many pods"), *self._checked(pod), strict=True)
        extended = tuple(place for place, resource in enumerate(resources) if "/" in resource)
        return Needs(resources, np.array(amounts, dtype=np.int64)[:, np.newaxis], reasons, extended)

    def _checked(self, pod: PodView) -> Iterator[tuple[str, int, str]]:
        """Return (resource, amount, reason) for each requirement."""
        requests = pod.requests
        for resource in (*NATIVE_RESOURCES, *sorted(requests.keys() - _NATIVE)):
            amount = requests.get(resource, 0)
            if amount and (resource in _NATIVE or is_scalar(resource)) and not self._is_ignored(resource):
                yield resource, amount, f"Insufficient {resource}"

    def _fits_when_empty(self, pod: PodView, old: Node | None, new: Node) -> bool:
        """Return whether the pod would fit on the empty node (upstream: isSchedulableAfterNodeChange)."""
        allocatable = new.status.allocatable
        needs = [(PODS, 1), *((resource, wanted) for resource, wanted, _ in self._checked(pod))]
        if self._devices_serve:
            needs = [(resource, wanted) for resource, wanted in needs if "/" not in resource or resource in allocatable]
        return all(r in allocatable and amount(r, allocatable[r]) >= wanted for r, wanted in needs)

    def _is_ignored(self, resource: str) -> bool:
        if not is_extended(resource):
            return False
        return resource in self._ignored or resource.split("/", 1)[0] in self._ignored_groups


def _shortage(resource: str, wanted: int, node: NodeView) -> str:
    allocatable = node.room_for((resource,), empty=True).item()
    requested = allocatable - node.room_for((resource,)).item()
    missing, of_all = shown(resource, wanted - allocatable + requested), shown(resource, allocatable)
    wants = f"{resource}: {missing} more; the pod wants {shown(resource, wanted)}"
    if not allocatable and resource != PODS:
        hint = "; a device plugin that runs there would report it" if is_extended(resource) else ""
        return f"the node offers no {resource}{hint}"
    if wanted > allocatable:
        return f"{wants}, more than the node's {of_all}: only a smaller request or a larger node helps"
    free = shown(resource, max(allocatable - requested, 0))
    by = "pods on the node" if resource == PODS else _holders(resource, node)
    return f"{wants}, with {free} of {of_all} free ({shown(resource, requested)} requested by {by})"


def _holders(resource: str, node: NodeView, limit: int = 3) -> str:
    """Name the pods with the largest requests, and why they count."""
    pods = sorted((pod for pod in node.pods() if pod.request(resource)), key=lambda p: (-p.request(resource), p.key))
    named = [f"{pod.key} {shown(resource, pod.request(resource))}{_why_held(resource, pod)}" for pod in pods[:limit]]
    more = f" and {len(pods) - limit} more" if len(pods) > limit else ""
    return f"{', '.join(named) or 'pods on the node'}{more}; requests count, not usage"


def _why_held(resource: str, pod: PodView) -> str:
    """Explain a request that a reader may not expect to count, or that exceeds the containers' sum."""
    owner = pod.pod.metadata.controller
    reasons = {
        "terminating, counts until it is gone": pod.terminating,
        "bound, counts before it starts": pod.pod.status.phase == "Pending" and pod.pod.status.container_statuses,
        "DaemonSet pod": owner is not None and owner.kind == "DaemonSet",
        "static pod": MIRROR_POD in pod.annotations,
    }
    text = "".join(f"; {reason}" for reason, applies in reasons.items() if applies)
    text += _parts(resource, pod.request(resource), pod)
    return f" [{text[2:]}]" if text else ""


def _parts(resource: str, wanted: int, pod: PodView) -> str:
    """Describe why the request exceeds the sum of the containers."""
    spec = pod.spec
    overhead = amount(resource, spec.overhead[resource]) if resource in spec.overhead else 0
    sidecars = _sum(resource, (container for container in spec.init_containers if is_sidecar(container)))
    remedies = f"; {shown(resource, sidecars)} of it for sidecars, which run beside the containers" if sidecars else ""
    if overhead:
        remedies += f"; {shown(resource, overhead)} of it is the overhead of RuntimeClass {spec.runtime_class_name}"
    largest = max(spec.init_containers, key=lambda one: _sum(resource, [one]), default=None)
    if largest is not None and not spec.resources and wanted > _sum(resource, spec.containers) + sidecars + overhead:
        remedies += f"; init container {largest.name} alone wants {shown(resource, _sum(resource, [largest]))}"
    return remedies


def _sum(resource: str, containers: Iterable[Container]) -> int:
    requests = (container.resources.requests for container in containers)
    return sum(amount(resource, requested[resource]) for requested in requests if resource in requested)


def _least_points(allocatable: Int64Array, requested: Int64Array) -> Int64Array:
    """Return the free share in percent; 0 where more is requested than there is."""
    return percent(np.maximum(allocatable - requested, 0), allocatable)


def _most_points(allocatable: Int64Array, requested: Int64Array) -> Int64Array:
    """Return the requested share in percent, at most 100."""
    return percent(np.minimum(requested, allocatable), allocatable)


def _curve_points(table: Int64Array, allocatable: Int64Array, requested: Int64Array) -> Int64Array:
    """Evaluate the curve at the utilisation, capped at 100 percent."""
    points: Int64Array = table[_most_points(allocatable, requested)]
    return points


def curve_table(shape: tuple[ShapePoint, ...]) -> Int64Array:
    """Return the curve's value at every utilisation from 0 to 100 percent, int64[101]."""
    return np.array([_curve(shape, utilization) for utilization in range(101)], dtype=np.int64)


def _curve(shape: tuple[ShapePoint, ...], utilization: int) -> int:
    """Interpolate linearly between the points and flat beyond them, in 0..100."""
    before = shape[0]
    for corner in shape:
        if utilization <= corner.utilization:
            rise = 10 * (corner.score - before.score) * (utilization - before.utilization)
            run = corner.utilization - before.utilization
            # int() truncates toward zero as Go does; // would round a falling slope down.
            return 10 * before.score + (int(rise / run) if run else 0)
        before = corner
    return 10 * shape[-1].score

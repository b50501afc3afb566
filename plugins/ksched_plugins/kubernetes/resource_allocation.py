"""Resource accounting shared by NodeResourcesFit and NodeResourcesBalancedAllocation.

Upstream: pkg/scheduler/framework/plugins/noderesources/resource_allocation.go and
pkg/apis/core/v1/helper/helpers.go (the classes of resource names).
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np
from pydantic import field_validator

from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY
from ksched.objects.resources import is_extended
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched_plugins.plugin_args import PluginArgs

NATIVE_RESOURCES = (CPU, MEMORY, EPHEMERAL_STORAGE)
_NATIVE = frozenset(NATIVE_RESOURCES)
_DEFAULTED = (CPU, MEMORY)
_FEW = 64
_EXACT = 1 << 46
"""Up to this amount a hundredfold still fits a double, and no quotient rounds up to the next whole percent."""


class ResourceSpec(PluginArgs):
    """A scored resource. ``name``: the resource's name. ``weight``: its weight, 1 to 100; 0 means 1, as upstream."""

    name: str
    weight: int = 1

    @field_validator("weight")
    @classmethod
    def _in_range(cls, weight: int) -> int:
        if not 0 <= weight <= 100:
            raise ValueError(f"resource weight must be in 1 to 100, got {weight}")
        return weight or 1


class PodShare(NamedTuple):
    """A pod's contribution to the scored resources ``names``: ``added`` int64[k, 1].

    ``weights`` int64[k, 1] and their sum ``weight``. ``extended``: not all of them are native.
    """

    names: tuple[str, ...]
    added: Int64Array
    weights: Int64Array
    weight: int
    extended: bool


def pod_share(resources: tuple[ResourceSpec, ...], pod: PodView, *, with_defaults: bool) -> PodShare:
    """Return the resources that count for ``pod``, in the order of ``resources``.

    ``with_defaults``: cpu and memory count 100m and 200 MiB for containers that request none. An extended resource
    the pod does not request is left out with its weight.
    """
    names = []
    amounts = []
    weights = []
    for resource in resources:
        name = resource.name
        defaulted = with_defaults and name in _DEFAULTED
        added = pod.nonzero_requests[name] if defaulted else pod.literal_request(name)
        if name in NATIVE_RESOURCES or (added and is_scalar(name)):
            names.append(name)
            amounts.append(added)
            weights.append(resource.weight)
    added_and_weights = np.array([amounts, weights], dtype=np.int64)[:, :, np.newaxis]
    has_extended = not _NATIVE.issuperset(names)
    return PodShare(tuple(names), added_and_weights[0], added_and_weights[1], sum(weights), has_extended)


class Amounts(NamedTuple):
    """The allocatable and requested amounts of the scored resources, int64[k, n] each."""

    allocatable: Int64Array
    taken: Int64Array


def with_devices(nodes: NodeView, names: tuple[str, ...], taken: Int64Array) -> Amounts:
    """Return the amounts of ``names``, counting devices for extended resources absent from allocatable."""
    allocatable = nodes.room_for(names, empty=True)  # GPUs of another name do not count
    for place, name in enumerate(names):
        if name in NATIVE_RESOURCES or not nodes.served(name):
            continue
        devices, claimed = nodes.devices_serving(name)
        instead = (allocatable[place] == 0) & (devices > 0)
        if instead.any():
            allocatable, taken = allocatable.copy(), taken.copy()
            allocatable[place, instead], taken[place, instead] = devices[instead], claimed[instead]
    return Amounts(allocatable, taken)


def percent(part: Int64Array, whole: Int64Array) -> Int64Array:
    """Return ``100 * part // whole`` for 0 <= part <= whole and whole >= 1, of any shape.

    Processors divide doubles several times faster than integers, so many are divided as doubles where that is exact.
    """
    hundredfold = part * 100
    if part.size > _FEW and whole.item(whole.argmax()) <= _EXACT:
        return (hundredfold / whole).astype(np.int64)
    quotient: Int64Array = hundredfold // whole
    return quotient


@lru_cache(maxsize=4096)
def is_scalar(resource: str) -> bool:
    """Return whether the name is an extended resource, hugepages or an attachable volume."""
    return (
        is_extended(resource)
        or resource.startswith(("hugepages-", "attachable-volumes-"))
        or "kubernetes.io/" in resource
    )

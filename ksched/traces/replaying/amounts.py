"""The requests and limits of a trace's shapes as columns, and which shapes may share a template."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY
from ksched.objects.core.pod import ResourceRequirements
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import is_extended
from ksched.traces.replaying.nodes import whole_millicores
from ksched.traces.trace import Array, column, valid

ABSENT = np.iinfo(np.int64).min
_REQUESTS = {CPU: "cpu_milli", MEMORY: "memory_b", EPHEMERAL_STORAGE: "disk_b"}
_LIMITS = {CPU: "cpu_limit", MEMORY: "memory_limit"}
AMOUNT_COLUMNS = (*_REQUESTS.values(), *_LIMITS.values(), "extended")
_MAX_AMOUNT = 2.0**62


class Amounts(NamedTuple):
    """Requests and limits by resource, each int64[shapes] in the scheduler's units, or ``ABSENT``."""

    requests: dict[str, Array]
    limits: dict[str, Array]

    @classmethod
    def read(cls, pods: pa.Table) -> Amounts:
        """Read one row of ``pods`` for each shape."""
        extended = _extended(pods)
        return cls(_native(pods, _REQUESTS) | extended, _native(pods, _LIMITS) | extended)

    def classes(self) -> Iterator[Array]:
        """Yield arrays that are all equal for shapes whose amounts give the same defaults, validity and QoS class."""
        for resource, request in self.requests.items():
            limit = self.limits.get(resource, np.full(len(request), ABSENT))
            if resource in GPU_RESOURCES or not (resource in _REQUESTS or is_extended(resource)):
                yield request  # devices are chosen by it, and huge pages must be whole
                continue
            # Defaulting copies a limit without a request, and validation quotes a request above its limit.
            is_exact = (limit != ABSENT) & ((request == ABSENT) | (request > limit))
            yield np.where(is_exact, request, np.minimum(request, 1))
            yield np.where(is_exact, limit, np.minimum(limit, 1))
            yield (request == limit).astype(np.int64)

    def resources(self, shape: int, of_template: ResourceRequirements) -> ResourceRequirements:
        """Return the resources of a shape's container, given those of its template."""
        requests = _quantities(self.requests, shape, of_template.requests)
        if not of_template.limits:
            return of_template.replaced(requests=requests)
        return of_template.replaced(requests=requests, limits=_quantities(self.limits, shape, of_template.limits))


def _quantities(columns: dict[str, Array], shape: int, of_template: dict[str, Quantity]) -> dict[str, Quantity]:
    quantities = dict(of_template)
    for resource in of_template:
        if resource in GPU_RESOURCES:
            continue
        amount = columns[resource].item(shape)
        if resource == CPU:
            quantities[resource] = Quantity(amount * 10**6, f"{amount}m")
        else:
            quantities[resource] = Quantity(amount * 10**9, str(amount))
    return quantities


def _native(pods: pa.Table, names: dict[str, str]) -> dict[str, Array]:
    columns = {}
    for resource, name in names.items():
        amounts = column(pods, name)
        if resource == CPU:
            amounts = whole_millicores(amounts)
        columns[resource] = np.where(valid(pods, name), amounts.astype(np.int64), ABSENT)
    return columns


def _extended(pods: pa.Table) -> dict[str, Array]:
    lists = pods["extended"].combine_chunks()
    entries = pc.list_flatten(lists)
    shapes = pc.list_parent_indices(lists).to_numpy()
    names = entries.field("name").cast(pa.utf8()).dictionary_encode()
    amounts = np.minimum(np.ceil(entries.field("qty").to_numpy(zero_copy_only=False)), _MAX_AMOUNT)
    columns = {}
    for code, resource in enumerate(names.dictionary.to_pylist()):
        is_own = names.indices.to_numpy() == code
        columns[resource] = np.full(pods.num_rows, ABSENT)
        columns[resource][shapes[is_own]] = amounts[is_own]
    return columns

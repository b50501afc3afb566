"""Check that a quota holds its namespace's recorded peak under new requests, with Jobs and scaled replicas."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence

import numpy as np

from ksched.cluster.quota import total_usage
from ksched.features.right_sizing.templates import Template, pod_with
from ksched.framework.extensions.requests import Sizes, with_requests
from ksched.objects import PodSpec
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.resources import container_requests
from ksched.tables.arrays import Int64Array
from ksched.traces.kubernetes.recorded import origins_of, pods_per_row
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import Trace, column

_ENDLESS = np.iinfo(np.int64).max
_NANO_PER_MILLI = 10**6


class QuotaPeak:
    """A quota's usage at each time that a pod was created, if each workload had had its present template.

    Amounts are in thousandths, by the quota's limits in their order.
    """

    def __init__(self, trace: Trace, quota: ResourceQuota, templates: Mapping[ServiceId, Template]) -> None:
        self.quota = quota
        self._names = list(quota.spec.hard)
        self._growth: dict[ServiceId, Int64Array] = {}
        self._created = column(trace.pods, "t_submit")
        self._ended = column(trace.pods, "t_end", _ENDLESS)
        self._pods = pods_per_row(trace, cluster_nodes(trace))
        rows = _rows_of_namespace(trace, quota.namespace)
        self._times = np.unique(np.append(self._created[rows], _ENDLESS - 1))

        used = np.zeros((len(self._names), len(self._times)), dtype=np.int64)
        for template in templates.values():
            if template.owner.namespace == quota.namespace:
                rows = np.setdiff1d(rows, template.owner.pod_rows)
                if not template.is_gone:
                    used += np.outer(self._usage(template.spec), self._count(template.owner.pod_rows))
        shapes = shapes_of(trace)
        by_shape: defaultdict[int, list[int]] = defaultdict(list)
        for row in rows.tolist():
            by_shape[shapes.code.item(row)].append(row)
        for shape, own in by_shape.items():
            used += np.outer(self._usage(shapes.spec(shape, "Never")), self._count(own))

        # The status may count pods that the history lacks.
        reported = [quota.status.used[name].nano if name in quota.status.used else 0 for name in self._names]
        unseen = np.maximum(_milli(reported) - used[:, -1], 0)
        self._free = (_milli([limit.nano for limit in quota.spec.hard.values()]) - unseen)[:, np.newaxis] - used

    def _usage(self, spec: PodSpec) -> Int64Array:
        used = total_usage(self.quota, [pod_with(spec, self.quota.namespace)])
        return _milli([used[name].nano for name in self._names])

    def _count(self, rows: Sequence[int]) -> Int64Array:
        """Count the pods of some rows that exist at each time."""
        changes = np.zeros(len(self._times) + 1, dtype=np.int64)
        selected = np.asarray(rows)
        np.add.at(changes, self._times.searchsorted(self._created[selected]), self._pods[selected])
        np.subtract.at(changes, self._times.searchsorted(self._ended[selected]), self._pods[selected])
        return changes.cumsum()[:-1]

    def _growth_of(self, template: Template, sizes: Sizes) -> Int64Array:
        """Return what a patch adds over time. What it frees does not count, since it may be applied later or never."""
        added = np.maximum(self._usage(with_requests(template.spec, sizes)) - self._usage(template.spec), 0)
        return np.outer(added, self._count(template.owner.pod_rows))

    def exceeded_limit(self, template: Template, sizes: Sizes) -> str | None:
        """Name a limit that new requests would exceed at some time, beside those of other workloads so far."""
        growth = self._growth_of(template, sizes)
        free = self._free + self._growth.get(template.owner.identity, 0)
        exceeded = ((growth > free) & (growth > 0)).any(axis=1)
        return self._names[exceeded.argmax()] if exceeded.any() else None

    def capped(self, template: Template, sizes: Sizes, grain: int) -> Sizes:
        """Lower the increases among some requests in proportion until they fit. If none does, leave all as they are."""
        if self.exceeded_limit(template, sizes) is None:
            return sizes
        given = {key: container_requests(template.spec)[key[0]].get(key[1], 0) for key in sizes}
        grains = {key: (amount - given[key]) // grain for key, amount in sizes.items() if amount > given[key]}
        steps = max(grains.values(), default=0)

        def at(step: int) -> Sizes:
            return {**sizes, **{key: given[key] + count * step // steps * grain for key, count in grains.items()}}

        fitting = bisect_left(range(1, steps), True, key=lambda step: bool(self.exceeded_limit(template, at(step))))
        return at(fitting) if fitting else sizes

    def charge(self, template: Template, sizes: Sizes) -> None:
        """Reserve what a workload's new requests add, in place of any earlier ones."""
        service = template.owner.identity
        growth = self._growth_of(template, sizes)
        self._free += self._growth.get(service, 0) - growth
        self._growth[service] = growth


def _rows_of_namespace(trace: Trace, namespace: str) -> Int64Array:
    origins = origins_of(trace)
    codes, examples = np.unique(origins.code, return_index=True)
    is_inside = [origins.metadata(row).get("namespace") == namespace for row in examples.tolist()]
    return np.flatnonzero(np.isin(origins.code, codes[is_inside]))


def _milli(amounts: Sequence[int]) -> Int64Array:
    return np.array([min(nano // _NANO_PER_MILLI, _ENDLESS // 4) for nano in amounts], dtype=np.int64)

"""Decide whether a request may change. The replay, the table of requests and the patches all follow this."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from ksched.cluster.quota import total_usage
from ksched.features.right_sizing.evidence import Evidence
from ksched.features.right_sizing.objections import GRAINS, Effect, Objection, rounded_up
from ksched.features.right_sizing.spec_rules import (
    against_init_containers,
    against_patch,
    against_programs,
    unchecked_fields,
)
from ksched.features.right_sizing.templates import Observed, Template, current_templates, pod_with, recorded_admission
from ksched.features.usage.recorded import Recorded
from ksched.framework.extensions.requests import RESOURCES, Sizes, with_requests, within_limits
from ksched.objects import CPU, PodSpec
from ksched.objects.core.limits import LimitRange, ResourceQuota
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amounts, container_requests, lasting_containers
from ksched.tables.arrays import Int64Array
from ksched.traces.kubernetes.recorded import origins_of, pods_per_row
from ksched.traces.recorded.recorded_sizing import RecordedOwner
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import Trace, column

_ENDLESS = np.iinfo(np.int64).max
_NANO_PER_MILLI = 10**6


class SizingDecision(NamedTuple):
    """The requests that may change, and the objections to these and to the others.

    ``wanted`` also has the requests that were withheld or refused.
    """

    sizes: Sizes
    objections: list[Objection]
    wanted: Mapping[tuple[str, str], int] = MappingProxyType({})


class QuotaPeak:
    """A quota's usage at each time that a pod was created, if each workload had had its present template.

    It checks that the quota holds that peak under new requests, with Jobs and scaled replicas.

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


class Safeguards:
    """The rules for one set of new requests, which share the quotas.

    Args:
        trace: Has the templates, LimitRanges and quotas.
        series: Its usage; empty if that is not what is replayed.
        changes_templates: False if a webhook sizes each new pod, which needs no template that can be patched.
    """

    def __init__(self, trace: Trace, series: Mapping[str, Recorded], *, changes_templates: bool) -> None:
        self.templates = current_templates(trace) if changes_templates else {}
        self.has_bursts = CPU in series and series[CPU].bursts is not None
        self._trace = trace
        self._evidence = Evidence(trace, series)
        self._is_for_patches = False
        self._admission = recorded_admission(trace)
        self._quotas: dict[str, list[QuotaPeak]] = {}

    def for_patches(self, series: Mapping[str, Recorded]) -> Safeguards:
        """Return safeguards that also judge by all of some ``series``, and under which no quota has been charged."""
        fresh = Safeguards(self._trace, series, changes_templates=bool(self.templates))
        fresh._is_for_patches = True
        if series is self._evidence.series:
            fresh._evidence = self._evidence
        return fresh

    def decide(self, owner: RecordedOwner, spec: PodSpec, wanted: Sizes) -> SizingDecision:
        """Allow those of the ``wanted`` requests of a pod that can be shown to be safe, and give the reasons."""
        objections = list(self.fixed_requests(owner, spec))
        bounded = self._bounded(owner.namespace, spec, _unopposed(wanted, objections))
        objections += bounded.objections
        template = self.templates.get(owner.identity) if self._is_for_patches else None
        if template is not None and bounded.sizes:
            objections += self._evidence.against(template, bounded.sizes)
            objections += against_programs(template, bounded.sizes)
            objections += against_init_containers(template, _unopposed(bounded.sizes, objections))
        # Admission and the QoS class depend on the requests that remain.
        admitted = self._admit(owner, spec, _unopposed(bounded.sizes, objections))
        objections += admitted.objections
        if template is not None and admitted.sizes:
            objections += against_patch(self._trace, template, admitted.sizes)
        return SizingDecision(admitted.sizes, objections, bounded.sizes)

    def admissible_alone(self, owner: RecordedOwner, spec: PodSpec, sizes: Sizes) -> list[str]:
        """List the resources whose changes Kubernetes admits without those of the other, beside all decided ones."""
        resources = []
        for resource in RESOURCES:
            own = _of_resource(sizes, resource)
            if own and not self._refusal(owner, spec, own):
                resources.append(resource)
        return resources

    def unchecked(self, owner: RecordedOwner) -> list[str]:
        """Name the fields of a workload that the trace lacks."""
        template = self.templates.get(owner.identity)
        return [] if template is None else list(unchecked_fields(self._trace, template))

    def observed(self, rows: tuple[int, ...]) -> dict[tuple[str, str], Observed]:
        """Summarize the usage of some pods, by container and resource."""
        return self._evidence.observed(rows)

    def fixed_requests(self, owner: RecordedOwner, spec: PodSpec) -> Iterator[Objection]:
        """Yield the reasons that hold whatever a policy wants."""
        if spec.resources is not None:
            yield Objection("pod-level", Effect.KEEP, "left alone for pod-level resources")
        # It divides usage by the request, so the recorded replicas would not hold.
        for resource in sorted(owner.autoscaled or ()):
            text = f"{resource} left alone for a HorizontalPodAutoscaler"
            yield Objection("autoscaled", Effect.KEEP, text, resource=resource)
        template = self.templates.get(owner.identity)
        if template is None:
            return
        if template.is_gone:
            yield Objection("gone", Effect.KEEP, "left alone, since it is gone")
        if template.operator:
            yield Objection("operator", Effect.KEEP, f"left alone for its owner, a {template.operator}")
        for name in sorted(template.injected):
            yield Objection("injected", Effect.KEEP, f"{name} left alone, since a webhook injects it", name)
        if self._evidence.series:
            yield from self._unmeasured(template, spec)

    def _unmeasured(self, template: Template, spec: PodSpec) -> Iterator[Objection]:
        observed = self.observed(template.owner.pod_rows)
        for name in container_requests(spec):
            lacking = [resource for resource in RESOURCES if (name, resource) not in observed]
            if len(lacking) == len(RESOURCES):
                yield Objection("unmeasured", Effect.KEEP, f"{name} left alone for no measured usage", name)
            elif lacking:
                text = f"{lacking[0]} left alone for no measured usage"
                yield Objection("unmeasured", Effect.KEEP, text, name, lacking[0])

    # -- admission ------------------------------------------------------------------------------------------

    def _bounded(self, namespace: str, spec: PodSpec, wanted: Sizes) -> SizingDecision:
        """Keep requests between the least that the LimitRanges allow and the containers' limits."""
        limits = {container.name: amounts(container.resources.limits) for container in lasting_containers(spec)}
        sizes = {}
        objections = []
        for (name, resource), amount in wanted.items():
            limit = limits[name].get(resource, 0)
            least = self._least(namespace, resource, limit)
            sizes[name, resource] = max(amount, least)
            if amount < least:
                text = f"a LimitRange raises {resource} from {rounded_up(resource, amount)}"
                objections.append(Objection("limit-range", Effect.NOTE, text, name, resource))
            if 0 < limit < amount:
                text = f"its {resource} limit is below the advised {rounded_up(resource, amount)}"
                objections.append(Objection("above-limit", Effect.NOTE, text, name, resource))
        return SizingDecision(within_limits(spec, sizes), objections)

    def _least(self, namespace: str, resource: str, limit: int) -> int:
        least = 0
        for limit_range in self._admission.every(LimitRange.PLURAL, namespace):
            for item in limit_range.spec.limits:
                if item.type != "Container":
                    continue
                least = max(least, amounts(item.min).get(resource, 0))
                if ratio := item.max_limit_request_ratio.get(resource):
                    grains = -(-limit * Quantity.of(1).nano // (ratio.nano * GRAINS[resource]))
                    least = max(least, grains * GRAINS[resource])
        return least

    def _admit(self, owner: RecordedOwner, spec: PodSpec, sizes: Sizes) -> SizingDecision:
        """Allow all changes, or else those of one resource, and reserve what they add to the quotas."""
        if not sizes:
            return SizingDecision({}, [])
        sizes, objections, _ = self._within_quotas(owner, sizes)
        if refusal := self._refusal(owner, spec, sizes):
            text = f"left alone, since {refusal}"
            admissible = self.admissible_alone(owner, spec, sizes)
            if not admissible:
                return SizingDecision({}, [Objection("refused", Effect.KEEP, text)])
            sizes = _of_resource(sizes, admissible[0])
            (kept,) = set(RESOURCES) - {admissible[0]}
            objections.append(Objection("refused", Effect.KEEP, f"{kept} {text}", resource=kept))
        if template := self.templates.get(owner.identity):
            for peak in self._quota_peaks(owner.namespace):
                peak.charge(template, sizes)
        return SizingDecision(sizes, objections)

    def _within_quotas(self, owner: RecordedOwner, sizes: Sizes) -> SizingDecision:
        """Cap each increase at what the quotas hold at their recorded peaks, if they hold any of it."""
        template = self.templates.get(owner.identity)
        if template is None:
            return SizingDecision(sizes, [])
        objections = []
        for peak in self._quota_peaks(owner.namespace):
            for resource in RESOURCES:
                wanted = _of_resource(sizes, resource)
                capped = peak.capped(template, wanted, GRAINS[resource])
                for key in (key for key in wanted if capped[key] < wanted[key]):
                    amount = rounded_up(resource, wanted[key])
                    text = f"the quota {peak.quota.name} caps {resource}, which would be {amount}"
                    objections.append(Objection("above-quota", Effect.NOTE, text, *key))
                sizes = {**sizes, **capped}
        return SizingDecision(sizes, objections)

    def _refusal(self, owner: RecordedOwner, spec: PodSpec, sizes: Sizes) -> str:
        if not any(self._admission.every(kind.PLURAL, owner.namespace) for kind in (LimitRange, ResourceQuota)):
            return ""
        _, reason = self._admission.admit(pod_with(with_requests(spec, sizes), owner.namespace))
        if reason:
            return f"Kubernetes would refuse its pods: {reason}"
        template = self.templates.get(owner.identity)
        if template is None:
            return ""
        for peak in self._quota_peaks(owner.namespace):
            if limit := peak.exceeded_limit(template, sizes):
                return f"its namespace's recorded peak would exceed {limit} of the quota {peak.quota.name}"
        return ""

    def _quota_peaks(self, namespace: str) -> list[QuotaPeak]:
        if namespace not in self._quotas:
            quotas = self._admission.every(ResourceQuota.PLURAL, namespace)
            self._quotas[namespace] = [QuotaPeak(self._trace, quota, self.templates) for quota in quotas]
        return self._quotas[namespace]


def _unopposed(sizes: Sizes, objections: list[Objection]) -> Sizes:
    return {key: amount for key, amount in sizes.items() if not any(objection.keeps(*key) for objection in objections)}


def _of_resource(sizes: Sizes, resource: str) -> Sizes:
    return {key: amount for key, amount in sizes.items() if key[1] == resource}

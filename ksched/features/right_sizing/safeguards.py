"""Decide whether a request may change. The replay, the table of requests and the patches all follow this."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.cluster.quota import total_usage
from ksched.features.right_sizing.objections import Effect, Objection
from ksched.features.right_sizing.templates import (
    Observed,
    Template,
    current_templates,
    observed_usage,
    pod_with,
    recorded_admission,
)
from ksched.features.usage.recorded import Recorded
from ksched.framework.extensions.requests import RESOURCES, Sizes, with_requests, within_limits
from ksched.objects import CPU, MEMORY, PodSpec
from ksched.objects.core.limits import LimitRange, ResourceQuota
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amounts, container_requests, lasting_containers, shown
from ksched.objects.validation.names import dns_subdomain
from ksched.traces.recorded.recorded_sizing import RecordedOwner
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.trace import Trace

PATCHED_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
_NEAR_LIMIT = 0.95
"""A sample covers five minutes, and a scrape misses peaks, so a capped container stays a little below its limit."""
_MIN_HOURS_OF_RELEASE = 1
_HOURS_A_DAY = 24
_FAR_MORE = 4
_MIN_START_MILLI = 250
"""A start is named if it needs this many times the new CPU request, and at least these millicores."""
_MIB = 1 << 20
_GRAINS = {CPU: 1, MEMORY: _MIB}


class Decision(NamedTuple):
    """The requests that may change, and the objections to these and to the others."""

    sizes: Sizes
    objections: list[Objection]


class _Charge(NamedTuple):
    """What new requests add to a quota's usage: from then on, and for one pod during their rollout."""

    growth: dict[str, int]
    surge: dict[str, int]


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
        self._series = series
        self._admission = recorded_admission(trace)
        self._charges: defaultdict[str, dict[ServiceId, _Charge]] = defaultdict(dict)
        self._free: dict[str, dict[str, int]] = {}
        self._observed: dict[tuple[int, ...], dict[tuple[str, str], Observed]] = {}

    def afresh(self, series: Mapping[str, Recorded]) -> Safeguards:
        """Return safeguards for other ``series``, or the same, under which no quota has been charged."""
        fresh = Safeguards(self._trace, series, changes_templates=bool(self.templates))
        if series is self._series:
            fresh._observed = self._observed
        return fresh

    def decide(self, owner: RecordedOwner, spec: PodSpec, wanted: Sizes) -> Decision:
        """Allow those of the ``wanted`` requests of a pod that can be shown to be safe, and give the reasons."""
        objections = list(self.fixed_requests(owner, spec))
        allowed = {key: amount for key, amount in wanted.items() if not any(one.keeps(*key) for one in objections)}
        bounded = self._bounded(owner.namespace, spec, allowed)
        objections += bounded.objections
        if not bounded.sizes:
            return Decision({}, objections)
        template = self.templates.get(owner.identity)
        refusal = self._refusal(owner.namespace, spec, bounded.sizes)
        if template is not None and not refusal:
            refusal = self._charge_quotas(template, bounded.sizes)
        if refusal:
            return Decision({}, [*objections, Objection("refused", Effect.KEEP, f"left alone, since {refusal}")])
        if template is not None:
            objections += _against_patch(template, bounded.sizes)
            objections += self._against_amounts(template, bounded.sizes)
        return Decision(bounded.sizes, objections)

    def observed(self, rows: tuple[int, ...]) -> dict[tuple[str, str], Observed]:
        """Summarize the usage of some pods, by container and resource."""
        if rows not in self._observed:
            self._observed[rows] = observed_usage(self._trace, self._series, rows)
        return self._observed[rows]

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
        if self._series:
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

    def _bounded(self, namespace: str, spec: PodSpec, wanted: Sizes) -> Decision:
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
                text = f"the limit caps {resource}, which would be {rounded_up(resource, amount)}"
                objections.append(Objection("above-limit", Effect.NOTE, text, name, resource))
        return Decision(within_limits(spec, sizes), objections)

    def _least(self, namespace: str, resource: str, limit: int) -> int:
        least = 0
        for limit_range in self._admission.every(LimitRange.PLURAL, namespace):
            for item in limit_range.spec.limits:
                if item.type != "Container":
                    continue
                least = max(least, amounts(item.min).get(resource, 0))
                if ratio := item.max_limit_request_ratio.get(resource):
                    grains = -(-limit * Quantity.of(1).nano // (ratio.nano * _GRAINS[resource]))
                    least = max(least, grains * _GRAINS[resource])
        return least

    def _refusal(self, namespace: str, spec: PodSpec, sizes: Sizes) -> str:
        if not any(self._admission.every(kind.PLURAL, namespace) for kind in (LimitRange, ResourceQuota)):
            return ""
        _, reason = self._admission.admit(pod_with(with_requests(spec, sizes), namespace))
        return f"Kubernetes would refuse its pods: {reason}" if reason else ""

    def _charge_quotas(self, template: Template, sizes: Sizes) -> str:
        """Reserve what a rollout needs, or name the quota that lacks it.

        What other patches free does not count, since they may be applied later or never.
        """
        service = template.owner.identity
        accepted = {}
        for quota in self._admission.every(ResourceQuota.PLURAL, service.namespace):
            old = _usage_of(quota, template.spec)
            new = _usage_of(quota, with_requests(template.spec, sizes))
            growth = {name: template.replicas * max(new[name] - old[name], 0) for name in new}
            # Between its runs, a CronJob has no pods that the quota would count.
            needs_room = template.needs_surge or service.kind == "CronJob"
            own = _Charge(growth, {name: min(new[name], old[name]) for name in new if needs_room})
            charges = self._charges[quota.key] | {service: own}
            for name, free in self._free_of(quota).items():
                needed = sum(charge.growth[name] for charge in charges.values())
                needed += max(charge.surge.get(name, 0) for charge in charges.values())
                if new[name] and needed > free:
                    return f"its rollout would exceed {name} of the quota {quota.name}"
            accepted[quota.key] = charges
        self._charges.update(accepted)
        return ""

    def _free_of(self, quota: ResourceQuota) -> dict[str, int]:
        """Return what is left of a quota, by its status or else by the current templates."""
        if quota.key not in self._free:
            pods = []
            for service, template in self.templates.items():
                if service.namespace == quota.namespace and template.spec.restart_policy == "Always":
                    pods += [pod_with(template.spec, service.namespace)] * (
                        0 if template.is_gone else template.replicas
                    )
            used = total_usage(quota, pods) | quota.status.used
            self._free[quota.key] = {name: most.nano - used[name].nano for name, most in quota.spec.hard.items()}
        return self._free[quota.key]

    # -- evidence -------------------------------------------------------------------------------------------

    def _hours(self, rows: tuple[int, ...]) -> float:
        return max((usage.hours for usage in self.observed(rows).values()), default=0)

    @cached_property
    def _hours_of_history(self) -> float:
        return max(self._hours(template.owner.pod_rows) for template in self.templates.values())

    def _is_young(self, owner: RecordedOwner) -> bool:
        """Return whether a service has less than a day of usage, although the history is much longer."""
        hours = self._hours(owner.pod_rows)
        return hours < _HOURS_A_DAY and hours < self._hours_of_history / 2

    def _against_amounts(self, template: Template, sizes: Sizes) -> Iterator[Objection]:
        """Compare new requests with the current release's usage. This changes no request, so no replay foresees it."""
        observed = self.observed(template.release)
        hours = self._hours(template.release)
        is_lasting = template.owner.kind != "CronJob"
        is_young = self._is_young(template.owner)
        is_new = is_young or len(template.release) < len(template.owner.pod_rows)
        if not hours or (is_lasting and is_new and hours < _MIN_HOURS_OF_RELEASE):
            yield Objection("too-new", Effect.CHECK, "its current release has too little measured usage")
        elif is_lasting and is_young:
            yield Objection("young", Effect.NOTE, "sized from less than a day")
        changed = {name for name, _ in sizes}
        for container in lasting_containers(template.spec):
            name = container.name or ""
            if name not in changed:
                continue
            # In both cases, the history does not show what the container needs.
            if template.owner.oom_kills.get(name):
                yield Objection("oom-killed", Effect.CHECK, "usage capped by an OOM kill", name)
            for resource, limit in amounts(container.resources.limits).items():
                if (name, resource) in observed and observed[name, resource].sustained >= _NEAR_LIMIT * limit > 0:
                    yield Objection("capped", Effect.CHECK, f"usage capped by the limit of {resource}", name, resource)
        for (name, resource), amount in sizes.items():
            if (name, resource) in observed and amount < container_requests(template.spec)[name].get(resource, 0):
                yield from _against_cut(name, resource, amount, observed[name, resource])


def _usage_of(quota: ResourceQuota, spec: PodSpec) -> dict[str, int]:
    used = total_usage(quota, [pod_with(spec, quota.namespace)])
    return {name: amount.nano for name, amount in used.items()}


def _against_patch(template: Template, sizes: Sizes) -> Iterator[Objection]:
    owner = template.owner
    if not owner.kind:
        yield Objection("unknown-kind", Effect.NO_PATCH, "no patch, since the trace does not name its kind")
    elif owner.kind not in PATCHED_KINDS:
        yield Objection("other-kind", Effect.NO_PATCH, f"no patch for a {owner.kind}")
    elif dns_subdomain(owner.name) or not template.names_containers:
        yield Objection("unnamed", Effect.NO_PATCH, "no patch, since the trace lacks its real name or its containers")
    elif template.replicas == 1 and owner.kind in ("Deployment", "StatefulSet"):
        text = "its only replica restarts" if template.needs_surge else "its only replica restarts, with downtime"
        yield Objection("only-replica" if template.needs_surge else "downtime", Effect.NOTE, text)
    if template.is_unseen:
        yield Objection("unseen", Effect.CHECK, "its pods have other resources than its template")
    was_guaranteed = qos_class(template.spec) == "Guaranteed"
    if was_guaranteed and qos_class(with_requests(template.spec, sizes)) != "Guaranteed":
        yield Objection("loses-guaranteed", Effect.NOTE, "no longer Guaranteed")
    if owner.resized_pods:
        yield Objection("resized", Effect.NOTE, "resized in place, which overstates today's request")


def _against_cut(name: str, resource: str, amount: int, usage: Observed) -> Iterator[Objection]:
    if resource == MEMORY and amount < usage.peak:
        text = f"memory below its peak of {rounded_up(MEMORY, usage.peak)}"
        yield Objection("below-peak", Effect.CHECK, text, name, resource)
    if resource == CPU and usage.at_start >= max(_FAR_MORE * amount, _MIN_START_MILLI):
        text = f"it uses {rounded_up(CPU, usage.at_start)} at its start"
        yield Objection("slow-start", Effect.NOTE, text, name, resource)
    if resource == CPU and amount < usage.median:
        text = f"cpu below its median of {rounded_up(CPU, usage.median)}"
        yield Objection("below-median", Effect.CHECK, text, name, resource)


def rounded_up(resource: str, amount: float) -> str:
    """Format an amount in whole millicores or MiB."""
    return shown(resource, int(-(-amount // _GRAINS[resource])) * _GRAINS[resource])

"""Replica calculation, stabilization and scaling policies (pkg/controller/podautoscaler)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from math import ceil
from typing import Any, NamedTuple

from ksched.cluster.controllers.common.pods import is_active, ready_since
from ksched.objects import Deployment, ReplicaSet, StatefulSet
from ksched.objects.apis.autoscaling import ScalingBehavior, ScalingPolicy, ScalingRules
from ksched.objects.core.pod import Pod, PodSpec
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.resources import CPU
from ksched.objects.wellknown import RUNNING
from ksched.sim.kernel import MINUTE, SECOND

TOLERANCE = 0.1
"""A smaller deviation from the target changes nothing."""
STABILIZATION = 5 * MINUTE
"""Default stabilization window for scaling down."""
_LONGEST_PERIOD = 30 * MINUTE
"""The longest period that a scaling policy can have."""

_UP_BY_DEFAULT = ScalingRules(
    stabilization_window_seconds=0,
    select_policy="Max",
    policies=(
        ScalingPolicy(type="Pods", value=4, period_seconds=15),
        ScalingPolicy(type="Percent", value=100, period_seconds=15),
    ),
)
_DOWN_BY_DEFAULT = ScalingRules(
    stabilization_window_seconds=STABILIZATION // SECOND,
    select_policy="Max",
    policies=(ScalingPolicy(type="Percent", value=100, period_seconds=15),),
)


_STABILIZED = "recent recommendations were {} than current one, applying the {} recent recommendation"


class ScaleVerdict(NamedTuple):
    """A replica count with the (reason, message) of the resulting conditions."""

    replicas: int
    able: tuple[str, str]
    limited: tuple[str, str]
    is_limited: bool


class Tolerance(NamedTuple):
    """The tolerated deviation from the target in each direction."""

    below: float = TOLERANCE
    above: float = TOLERANCE

    @classmethod
    def of(cls, behavior: ScalingBehavior | None) -> Tolerance:
        """Read the tolerances from a scaling behavior."""
        rules = (behavior.scale_down, behavior.scale_up) if behavior is not None else (None, None)
        return cls(*(r.tolerance.nano / 1e9 if r is not None and r.tolerance is not None else TOLERANCE for r in rules))

    def covers(self, ratio: float) -> bool:
        return 1 - self.below <= ratio <= 1 + self.above


def replicas_for(
    current: int,
    ratio_of: Callable[[Mapping[str, int]], float],
    usage: Mapping[str, int],
    unready: Sequence[str],
    tolerance: Tolerance,
    unmeasured: Mapping[str, int] | None = None,
) -> int:
    """Return the replica count that brings usage to its target; ``ratio_of`` divides usage by the target.

    ``unready`` pods count as idle when scaling up and are ignored when scaling down. Pods without metrics count as
    idle when scaling up, and with the usage in ``unmeasured`` when scaling down. Neither may reverse the direction.
    """
    ratio = ratio_of(usage)
    assumed = dict.fromkeys([*unready, *(unmeasured or ())], 0) if ratio > 1 else unmeasured
    if not assumed or ratio == 1:
        return current if tolerance.covers(ratio) else ceil(ratio * len(usage))
    new_ratio = ratio_of({**usage, **assumed})
    if tolerance.covers(new_ratio) or (new_ratio > 1) != (ratio > 1):
        return current
    return (max if ratio > 1 else min)(ceil(new_ratio * (len(usage) + len(assumed))), current)


class History:
    """An autoscaler's recommendations and scale events, as (time in ns, pod count)."""

    def __init__(self, now: int, replicas: int) -> None:
        self._recommended = [(now, replicas)]
        self._changes: list[tuple[int, int]] = []

    def scaled(self, now: int, before: int, after: int) -> None:
        """Record a scale event."""
        self._changes = [(time, count) for time, count in self._changes if time > now - _LONGEST_PERIOD]
        self._changes.append((now, after - before))

    def verdict(
        self, now: int, current: int, wanted: int, bounds: tuple[int, int], behavior: ScalingBehavior | None
    ) -> ScaleVerdict:
        """Return a recommendation after stabilization, the limits of the scaling policies, and the bounds."""
        up = _with_defaults(behavior.scale_up if behavior is not None else None, _UP_BY_DEFAULT)
        down = _with_defaults(behavior.scale_down if behavior is not None else None, _DOWN_BY_DEFAULT)
        lowest = min([wanted, *self._since(now, up.stabilization_window_seconds)])
        highest = max([wanted, *self._since(now, down.stabilization_window_seconds)])
        # Without ``behavior`` the highest recent recommendation applies, even if it is above the current number.
        stable = highest if behavior is None else min(max(current, lowest), highest)
        if behavior is not None and wanted >= current:
            able = ("ScaleUpStabilized", _STABILIZED.format("lower", "lowest"))
        else:
            able = ("ScaleDownStabilized", _STABILIZED.format("higher", "highest"))
        if stable == wanted:
            able = ("ReadyForNewScale", "recommended size matches current size")
        longest = max(up.stabilization_window_seconds or 0, down.stabilization_window_seconds or 0) * SECOND
        self._recommended = [(time, count) for time, count in self._recommended if time >= now - longest]
        self._recommended.append((now, wanted))
        replicas, limit = self._within(now, current, stable, bounds, None if behavior is None else (up, down))
        return ScaleVerdict(replicas, able, limit, replicas != stable)

    def _since(self, now: int, seconds: int | None) -> list[int]:
        """Return the recommendations of the last ``seconds``."""
        return [count for time, count in self._recommended if time > now - (seconds or 0) * SECOND]

    def _within(
        self,
        now: int,
        current: int,
        wanted: int,
        bounds: tuple[int, int],
        rules: tuple[ScalingRules, ScalingRules] | None,
    ) -> tuple[int, tuple[str, str]]:
        """Clamp the replica count; return it with the limiting reason and message."""
        fewest, most = bounds
        if rules is None:
            up_to, down_to = max(2 * current, 4), 0
        else:
            up_to = max(_limit(current, self._changes, rules[0], now, 1), current)
            down_to = min(_limit(current, self._changes, rules[1], now, -1), current)
        if wanted > min(most, up_to):
            if up_to < most:
                message = "the desired replica count is increasing faster than the maximum scale rate"
                return up_to, ("ScaleUpLimit", message)
            return most, ("TooManyReplicas", "the desired replica count is more than the maximum replica count")
        if wanted < max(fewest, down_to):
            if down_to > fewest:
                message = "the desired replica count is decreasing faster than the maximum scale rate"
                return down_to, ("ScaleDownLimit", message)
            return fewest, ("TooFewReplicas", "the desired replica count is less than the minimum replica count")
        return wanted, ("DesiredWithinRange", "the desired count is within the acceptable range")


def _limit(current: int, changes: Sequence[tuple[int, int]], rules: ScalingRules, now: int, sign: int) -> int:
    """Return the upper (``sign`` 1) or lower (-1) replica limit, given recent scale events."""
    if rules.select_policy == "Disabled":
        return current
    limits = []
    for policy in rules.policies:
        since = now - (policy.period_seconds or 0) * SECOND
        before = current - sum(count for time, count in changes if time > since)
        if policy.type == "Pods":
            limits.append(before + sign * (policy.value or 0))
        else:
            share = before * (1 + sign * (policy.value or 0) / 100)  # in floating point, to round as upstream does
            limits.append(ceil(share) if sign > 0 else int(share))
    widest = (max if sign > 0 else min) if rules.select_policy != "Min" else (min if sign > 0 else max)
    return widest(limits, default=current)


def _with_defaults(rules: ScalingRules | None, defaults: ScalingRules) -> ScalingRules:
    if rules is None:
        return defaults
    given = {name: getattr(rules, name) for name in ("stabilization_window_seconds", "select_policy", "policies")}
    return defaults.replaced(**{name: value for name, value in given.items() if value not in (None, ())})


LOAD = "ksched.dev/load-"
"""Annotation prefix, followed by a resource name. The ready pods of a workload share its load evenly."""
UsageSource = Callable[[Pod, Mapping[str, Mapping[str, int]]], Mapping[str, Mapping[str, int]]]
"""Returns the kubelet's measurements for a pod in milli-units, by container and resource.

The second argument replaces the CPU demands of some pods, by UID and container.
"""


LOADED_KINDS = (Deployment, ReplicaSet, StatefulSet)
"""Kinds whose annotations may state a load."""


def has_load(workload: KubeObject) -> bool:
    """Return whether a workload states a load. A ReplicaSet's copy of its Deployment's annotations does not count."""
    owner = workload.metadata.controller
    if owner is not None and owner.kind == Deployment.KIND:
        return False
    return any(name.startswith(LOAD) for name in workload.metadata.annotations)


def selected_pods(workload: Any, pods: Iterable[Pod]) -> list[Pod]:
    """Return the pods that the selector of a workload matches."""
    selects = LabelSelectorMatcher(workload.spec.selector).matches
    return [pod for pod in pods if pod.namespace == workload.namespace and selects(pod.metadata.labels)]


def pod_loads(workloads: Iterable[KubeObject], pods: Sequence[Pod], resource: str) -> dict[str, dict[str, int]]:
    """Return the loads that some workloads put on their pods, in milli-units by pod UID and container."""
    loads: dict[str, dict[str, int]] = {}
    for workload in workloads:
        own = [pod for pod in selected_pods(workload, pods) if is_active(pod)]
        unready = [pod for pod in own if pod.status.phase == RUNNING and ready_since(pod) is None]
        loads |= _shared_load(workload, own, unready, resource) or {}
    return loads


def _ready(pods: Iterable[Pod]) -> dict[str, Pod]:
    return {pod.metadata.uid or "": pod for pod in pods if is_active(pod) and ready_since(pod) is not None}


def _shared_load(
    workload: KubeObject, pods: Iterable[Pod], unready: Iterable[Pod], resource: str
) -> dict[str, dict[str, int]] | None:
    """Divide a workload's load among its ready pods, and give the ``unready`` ones none; None without a valid load."""
    try:
        load = Quantity.parse(workload.metadata.annotations[LOAD + resource]).milli_value()
    except (KeyError, ValueError):
        return None
    ready = _ready(pods)
    idle = {pod.metadata.uid or "": split_load(0, pod, resource) for pod in unready}
    return idle | {uid: split_load(load // len(ready), pod, resource) for uid, pod in ready.items()}


def usage_of(
    workload: KubeObject,
    pods: Iterable[Pod],
    resource: str,
    source: UsageSource,
    unready: Iterable[Pod] = (),
) -> dict[str, dict[str, int]] | None:
    """Return the usage of the ready pods in milli-units, by pod UID and container, or None if there is no source.

    A valid load annotation on the workload overrides the kubelet's measurements. The ``unready`` pods, which bear
    none of the load, are included.
    """
    ready = _ready(pods)
    loads = _shared_load(workload, ready.values(), unready, resource)
    if loads is None:
        return {
            pod.metadata.uid or "": measured
            for pod in (*ready.values(), *unready)
            if (measured := {name: used[resource] for name, used in source(pod, {}).items() if resource in used})
        } or None
    if resource == CPU:  # limits and the node's capacity throttle it
        loads |= {
            uid: {name: used[CPU] for name, used in throttled.items()}
            for uid, pod in ready.items()
            if (throttled := source(pod, loads))
        }
    return loads


def load_limit(spec: PodSpec, resource: str) -> int | None:
    """Return the most load that a pod's limits allow in milli-units; None if there is no limit."""
    limits = [one.resources.limits.get(resource) for one in spec.containers]
    own = None if spec.resources is None else spec.resources.limits.get(resource)
    bounds = [] if own is None else [own.milli_value()]
    if None not in limits:
        bounds.append(sum(limit.milli_value() for limit in limits if limit is not None))
    return min(bounds, default=None)


def split_load(total: int, pod: Pod, resource: str) -> dict[str, int]:
    """Divide ``total`` among a pod's containers by their requests, or evenly if one has none, preserving the sum.

    What exceeds the limit of one container goes to the others, for as long as one is below its limit.
    """
    resources = {one.name or "": one.resources for one in pod.spec.containers}
    limits = {name: one.limits[resource].milli_value() for name, one in resources.items() if resource in one.limits}
    weights = {
        name: one.requests[resource].milli_value() for name, one in resources.items() if resource in one.requests
    }
    if len(weights) < len(resources) or not all(weights.values()):
        weights = dict.fromkeys(resources, 1)
    shares: dict[str, int] = {}
    while True:
        left, whole = total, sum(weights.values())
        for name, weight in weights.items():
            shares[name] = left * weight // whole
            left, whole = left - shares[name], whole - weight
        full = [name for name in weights if shares[name] > limits.get(name, total)]
        if len(full) in (0, len(weights)):
            return shares
        for name in full:
            shares[name], total = limits[name], total - limits[name]
            del weights[name]

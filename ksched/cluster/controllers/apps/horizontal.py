"""The HorizontalPodAutoscaler controller (pkg/controller/podautoscaler).

Only resource metrics are available, as in a cluster without a custom metrics adapter.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver.registry import resource_name
from ksched.cluster.controllers.apps.scaling import History, Tolerance, UsageSource, replicas_for, usage_of
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.pods import is_active, ready_since
from ksched.cluster.controllers.common.workqueue import Steps, call, if_found
from ksched.cluster.priorities import PERIODIC
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler, HorizontalPodAutoscalerStatus, MetricSpec
from ksched.objects.core.pod import Pod
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import SCALE
from ksched.objects.machinery.meta import Condition, condition_of, set_condition
from ksched.objects.machinery.quantity import BINARY_SI, DECIMAL_SI, Quantity
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.resources import CPU, MEMORY, is_sidecar, pod_requests
from ksched.objects.unmodelled import group_of
from ksched.objects.wellknown import PENDING
from ksched.sim.kernel import MINUTE, SECOND

PERIOD = 15 * SECOND
"""Sync period, and delay of the first sync without the feature ``hpa_generation``."""
_CPU_INITIALIZATION = 5 * MINUTE
"""Until this age, the CPU usage of a pod that is not ready is ignored."""
_INITIAL_READINESS = 30 * SECOND
"""A pod whose readiness last changed before this age has never been ready."""
_MILLI = 10**6


class Proposal(NamedTuple):
    """The replica count that one metric proposes, with its ``current`` value for the status."""

    replicas: int
    metric: str
    current: Mapping[str, Any]


_UNAVAILABLE = Proposal(-1, "", {"type": ""})
"""Keeps the place of an unavailable metric in the status, which is read by position."""


class ScaleDecision(NamedTuple):
    """A replica count and its reason. ``is_settled``: the next sync decides the same unless something changes."""

    replicas: int
    reason: str = ""
    metrics: Sequence[Mapping[str, Any]] | None = None
    is_settled: bool = True


class NoMetricError(Exception):
    """An unavailable metric; the arguments are the condition's reason and message."""


class HorizontalPodAutoscalerController(Controller):
    """Keys are ``namespace/name`` of autoscalers."""

    COMPONENT = "horizontal-pod-autoscaler"

    def __init__(self, context: Context, usage: UsageSource) -> None:
        super().__init__(context)
        self._usage = usage
        self._autoscalers = context.informer(HorizontalPodAutoscaler)
        self._histories: dict[str, History] = {}
        self._selectors: dict[str, LabelSelectorMatcher] = {}
        """The selector of each autoscaler's target at its last sync."""
        self._features = context.client.api.features
        self._autoscalers.add_handler(partial(self._changed, None), self._changed, self._deleted)

    def _deleted(self, autoscaler: HorizontalPodAutoscaler) -> None:
        self._histories.pop(autoscaler.key, None)
        self._selectors.pop(autoscaler.key, None)

    def _changed(self, old: HorizontalPodAutoscaler | None, new: HorizontalPodAutoscaler) -> None:
        is_edited = old is None or old.metadata.generation != new.metadata.generation
        self.queue.add_after(new.key, 0 if is_edited and self._features.hpa_generation else PERIOD)

    def sync(self, key: str) -> Steps:
        """Scale the workload if needed and update the status."""
        autoscaler = self._autoscalers.find(key)
        if autoscaler is None:
            return
        status, is_settled = yield from self._scale(autoscaler)
        if status != autoscaler.status:
            yield from if_found(self._client.update_status, autoscaler.replaced(status=status))
        elif is_settled:
            # A background timer, so that a stable autoscaler does not keep the simulation running.
            self._kernel.call_background(self._kernel.now + PERIOD, self.queue.add, key, priority=PERIODIC)
            return
        self.queue.add_after(key, PERIOD)

    def _scale(self, autoscaler: HorizontalPodAutoscaler) -> Any:
        """Scale the target; return the new status and whether it is stable."""
        builder = _Status(autoscaler.status, self._clock.timestamp())
        target, why = yield from self._target(autoscaler)
        if target is None:
            self._record(autoscaler, "FailedGetScale", why, WARNING)
            message = f"the HPA controller was unable to get the target's current scale: {why}"
            builder.condition("AbleToScale", "False", "FailedGetScale", message)
            return builder.status, True
        message = "the HPA controller was able to get the target's current scale"
        builder.condition("AbleToScale", "True", "SucceededGetScale", message)
        current = target.spec.replicas or 0
        builder.change(current_replicas=current)
        if self._features.hpa_generation:
            builder.change(observed_generation=autoscaler.metadata.generation)
        try:
            decision = self._decide(autoscaler, target, builder)
        except NoMetricError as problem:
            reason, message = problem.args
            self._record(autoscaler, reason, message, WARNING)
            message = f"the HPA was unable to compute the replica count: {message}"
            builder.condition("ScalingActive", "False", reason, message)
            builder.change(current_metrics=None)
            return builder.status, True
        if decision.replicas != current:
            refused = yield from self._rescale(autoscaler, target, decision, builder)
            if refused:
                return builder.status, False
            builder.change(last_scale_time=self._clock.timestamp())
        builder.change(desired_replicas=decision.replicas, current_metrics=decision.metrics)
        return builder.status, decision.is_settled and decision.replicas == current

    def _decide(self, autoscaler: HorizontalPodAutoscaler, target: Any, builder: _Status) -> ScaleDecision:
        """Compute the desired replica count from the bounds and metrics."""
        spec, current = autoscaler.spec, target.spec.replicas or 0
        history = self._histories.setdefault(autoscaler.key, History(self._kernel.now, current))
        fewest = 1 if spec.min_replicas is None else spec.min_replicas
        most = spec.max_replicas or 1
        if current == 0:
            message = "scaling is disabled since the replica count of the target is zero"
            builder.condition("ScalingActive", "False", "ScalingDisabled", message)
            return ScaleDecision(0)
        if current > most:
            return ScaleDecision(most, "Current number of replicas above Spec.MaxReplicas")
        if current < fewest:
            return ScaleDecision(fewest, "Current number of replicas below Spec.MinReplicas")
        proposals = self._proposals(autoscaler, target, current)
        best = max(proposals, key=lambda proposal: proposal.replicas)
        message = f"the HPA was able to successfully calculate a replica count from {best.metric}"
        builder.condition("ScalingActive", "True", "ValidMetricFound", message)
        verdict = history.verdict(self._kernel.now, current, best.replicas, (fewest, most), spec.behavior)
        builder.condition("AbleToScale", "True", *verdict.able)
        builder.condition("ScalingLimited", str(verdict.is_limited), *verdict.limited)
        reason = f"{best.metric} above target" if best.replicas > current else "All metrics below target"
        is_settled = best.replicas == current or verdict.limited[0] in ("TooFewReplicas", "TooManyReplicas")
        return ScaleDecision(verdict.replicas, reason, [proposal.current for proposal in proposals], is_settled)

    def _rescale(
        self, autoscaler: HorizontalPodAutoscaler, target: Any, decision: ScaleDecision, builder: _Status
    ) -> Any:
        """Set the replica count and return whether the request failed."""
        wanted = decision.replicas
        _, error = yield call(self._client.scale, type(target), autoscaler.namespace, target.name, wanted)
        size = f"New size: {wanted}; reason: {decision.reason}"
        if error is not None:
            self._record(autoscaler, "FailedRescale", f"{size}; error: {error.message}", WARNING)
            message = f"the HPA controller was unable to update the target scale: {error.message}"
            builder.condition("AbleToScale", "False", "FailedUpdateScale", message)
            return True
        message = f"the HPA controller was able to update the target scale to {wanted}"
        builder.condition("AbleToScale", "True", "SucceededRescale", message)
        self._record(autoscaler, "SuccessfulRescale", size)
        self._histories[autoscaler.key].scaled(self._kernel.now, target.spec.replicas or 0, wanted)
        return False

    def _target(self, autoscaler: HorizontalPodAutoscaler) -> Any:
        """Return (workload, None) or (None, error message)."""
        wanted = autoscaler.spec.scale_target_ref
        group = group_of(wanted.api_version)
        kinds = (kind for kind in DECLARED.values() if group_of(kind.model.API_VERSION) == group)
        kind = next((kind for kind in kinds if kind.name == wanted.kind), None)
        if kind is None:
            return None, f'no matches for kind "{wanted.kind}" in group "{group}"'
        if SCALE not in kind.subresources:
            return None, f"the server could not find the requested resource (get {resource_name(kind.model)})"
        found, error = yield call(self._client.get, kind.model, autoscaler.namespace, wanted.name or "")
        return found, None if error is None else error.message

    # -- metrics ----------------------------------------------------------------------------------------------

    def _proposals(self, autoscaler: HorizontalPodAutoscaler, target: Any, current: int) -> list[Proposal]:
        """Return a proposal per metric. Raise NoMetricError if a missing one might change the result."""
        selector = self._selectors[autoscaler.key] = LabelSelectorMatcher(target.spec.selector)
        pods = [
            pod
            for pod in self._context.informer(Pod).store.values()
            if pod.namespace == autoscaler.namespace and selector.matches(pod.metadata.labels) and is_active(pod)
        ]
        if rivals := [one.key for one in self._autoscalers.store.values() if self._is_rival(one, autoscaler, pods)]:
            names = " ".join(sorted([autoscaler.key, *rivals]))
            raise NoMetricError("AmbiguousSelector", f"pods are controlled by multiple HPAs: [{names}]")
        found, errors = [], []
        request = partial(_request, has_pod_level=self._features.hpa_pod_level_requests)
        for metric in autoscaler.spec.metrics:
            try:
                found.append(
                    _proposal(autoscaler, metric, target, pods, current, self._usage, self._counts_unready, request)
                )
            except NoMetricError as problem:
                errors.append(problem)
                found.append(_UNAVAILABLE)
        if errors and all(proposal.replicas < current for proposal in found):
            raise errors[0]
        return found

    def _is_rival(self, other: HorizontalPodAutoscaler, own: HorizontalPodAutoscaler, pods: Sequence[Pod]) -> bool:
        """Test whether another autoscaler has the same target or selects one of the ``pods``."""
        if other.namespace != own.namespace or other.name == own.name:
            return False
        theirs, ours, selector = (
            other.spec.scale_target_ref,
            own.spec.scale_target_ref,
            self._selectors.get(other.key),
        )
        is_same_target = (theirs.kind, theirs.name) == (ours.kind, ours.name)
        return is_same_target or (selector is not None and any(selector.matches(pod.metadata.labels) for pod in pods))

    def _counts_unready(self, pod: Pod, resource: str) -> bool:
        """Test whether the usage of a running pod that is not ready counts. That of CPU may be a start-up's."""
        ready = condition_of(pod.status.conditions, "Ready")
        if resource != CPU or ready is None or not ready.last_transition_time or not pod.status.start_time:
            return resource != CPU
        started = self._clock.parse(pod.status.start_time)
        was_ready = self._clock.parse(ready.last_transition_time) >= started + _INITIAL_READINESS
        return was_ready and self._kernel.now >= started + _CPU_INITIALIZATION


class _Status:
    """A builder of an autoscaler's status."""

    def __init__(self, status: HorizontalPodAutoscalerStatus, now: str) -> None:
        self.status = status
        self._now = now

    def change(self, **changes: Any) -> None:
        self.status = self.status.replaced(**changes)

    def condition(self, kind: str, status: str, reason: str, message: str) -> None:
        new = Condition(type=kind, status=status, reason=reason, message=message)
        self.change(conditions=set_condition(self.status.conditions, new, self._now))


def _proposal(
    autoscaler: HorizontalPodAutoscaler,
    metric: MetricSpec,
    target: Any,
    pods: Sequence[Pod],
    current: int,
    measure: UsageSource,
    counts_unready: Callable[[Pod, str], bool],
    request: Callable[[Pod, str, str | None, str], int],
) -> Proposal:
    source = metric.resource or metric.container_resource
    if source is None:
        raise NoMetricError(*_unavailable(autoscaler, metric))
    name, container = source.name or "", source.container if metric.resource is None else None
    kind, noun = ("Resource", "resource") if container is None else ("ContainerResource", "container resource")
    failed = f"FailedGet{kind}Metric"
    started = [pod for pod in pods if pod.status.phase != PENDING]
    running_unready = [pod for pod in started if ready_since(pod) is None and _has_running_container(pod)]
    by_container = usage_of(target, pods, name, measure, running_unready)
    if by_container is None:
        raise NoMetricError(
            failed,
            f"failed to get {name} utilization: unable to get metrics for resource {name}: unable to fetch metrics "
            "from resource metrics API: the server could not find the requested resource (get pods.metrics.k8s.io)",
        )
    usage = {
        uid: sum(used.values()) if container is None else used[container]
        for uid, used in by_container.items()
        if container is None or container in used
    }
    unmeasured = [pod.metadata.uid or "" for pod in started if pod.metadata.uid not in usage]
    for pod in running_unready:
        if not counts_unready(pod, name):
            usage.pop(pod.metadata.uid or "", None)
    if not usage:
        problem = "did not receive metrics for targeted pods (pods might be unready)"
        raise NoMetricError(failed, f"failed to get {name} utilization: {problem}")
    unready = list({pod.metadata.uid or "" for pod in pods} - usage.keys() - set(unmeasured))
    tolerance = Tolerance.of(autoscaler.spec.behavior)
    average = sum(usage.values()) // len(usage)
    seen: dict[str, Any] = {
        "averageValue": str(Quantity(average * _MILLI, BINARY_SI if name == MEMORY else DECIMAL_SI))
    }
    if source.target.average_value is not None:
        wanted = source.target.average_value.milli_value()
        assumed = dict.fromkeys(unmeasured, wanted)
        replicas = replicas_for(
            current, lambda used: sum(used.values()) // len(used) / wanted, usage, unready, tolerance, assumed
        )
        description = f"{name} resource"
    else:
        requests = {pod.metadata.uid or "": request(pod, name, container, failed) for pod in pods}
        percent = source.target.average_utilization or 0
        if not any(requests[uid] for uid in usage):
            message = f"failed to get {name} utilization: no metrics returned matched known pods"
            raise NoMetricError(failed, message)
        assumed = {uid: requests[uid] * max(percent, 100) // 100 for uid in unmeasured}

        def utilization(used: Mapping[str, int]) -> int:
            return sum(used.values()) * 100 // sum(requests[uid] for uid in used)

        replicas = replicas_for(current, lambda used: utilization(used) / percent, usage, unready, tolerance, assumed)
        seen["averageUtilization"] = utilization(usage)
        description = f"{name} {noun} utilization (percentage of request)"
    status = {"name": name, "current": seen} | ({} if container is None else {"container": container})
    return Proposal(replicas, description, {"type": kind, kind[0].lower() + kind[1:]: status})


def _has_running_container(pod: Pod) -> bool:
    return any(one.state is not None and one.state.running is not None for one in pod.status.container_statuses)


def _request(pod: Pod, resource: str, only: str | None, reason: str, *, has_pod_level: bool) -> int:
    """Return the request of ``only`` one container, else of the pod or of its containers and sidecars; milli-units."""
    spec, prefix = pod.spec, f"failed to get {resource} utilization"
    if has_pod_level and only is None and spec.resources is not None and spec.resources.requests:
        if resource not in pod_requests(spec):
            raise NoMetricError(reason, f"{prefix}: missing pod-level request for {resource} in Pod {pod.name}")
        return pod_requests(spec)[resource] * (1 if resource == CPU else 1000)
    containers = [
        one for one in (*spec.containers, *filter(is_sidecar, spec.init_containers)) if only in (None, one.name)
    ]
    if not containers:
        raise NoMetricError(reason, f"{prefix}: container {only} not found in Pod {pod.name}")
    total = 0
    for container in containers:
        requested = container.resources.requests.get(resource) if container.resources is not None else None
        if requested is None:
            problem = f"missing request for {resource} in container {container.name} of Pod {pod.name}"
            raise NoMetricError(reason, f"{prefix}: {problem}")
        total += requested.milli_value()
    return total


def _unavailable(autoscaler: HorizontalPodAutoscaler, metric: MetricSpec) -> tuple[str, str]:
    """Return the reason and message for an unsupported metric."""
    api = "unable to fetch metrics from custom metrics API: no known available metric versions found"
    for kind in ("External", "Object", "Pods"):
        if (source := getattr(metric, kind.lower())) is not None:
            name = source.metric.name if source.metric is not None else ""
            what = f"external metric {autoscaler.namespace}/{name}/nil" if kind == "External" else f"metric {name}"
            return f"FailedGet{kind}Metric", f"unable to get {what}: {api}"
    return "InvalidMetricSourceType", f'unknown metric source type "{metric.type}"'

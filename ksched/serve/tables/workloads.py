"""Table printers for the apps, batch, autoscaling, policy and scheduling API groups."""

from __future__ import annotations

from typing import Any

from ksched.serve.tables.printers import (
    AGE,
    CONTAINERS,
    IMAGES,
    NAME,
    NONE,
    UNSET,
    Ages,
    Cells,
    Column,
    Object,
    Printers,
    at,
    between,
    containers,
    count,
    first,
    holds,
    labels,
    name_of,
    selector,
)

APPS = Printers("apps/v1")
_READY = Column("Ready")


@APPS.prints(
    "Deployment",
    NAME,
    _READY,
    Column("Up-to-date"),
    Column("Available"),
    AGE,
    CONTAINERS,
    IMAGES,
    Column("Selector", priority=1),
)
def _deployment(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        f"{count(obj, 'status.readyReplicas')}/{count(obj, 'spec.replicas')}",
        count(obj, "status.updatedReplicas"),
        count(obj, "status.availableReplicas"),
        ages.of(obj),
        *containers(at(obj, "spec.template.spec")),
        selector(at(obj, "spec.selector")),
    ]


@APPS.prints(
    "ReplicaSet",
    NAME,
    Column("Desired", "integer"),
    Column("Current", "integer"),
    Column("Ready", "integer"),
    AGE,
    CONTAINERS,
    IMAGES,
    Column("Selector", priority=1),
)
def _replica_set(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        count(obj, "spec.replicas"),
        count(obj, "status.replicas"),
        count(obj, "status.readyReplicas"),
        ages.of(obj),
        *containers(at(obj, "spec.template.spec")),
        selector(at(obj, "spec.selector")) or NONE,
    ]


@APPS.prints("StatefulSet", NAME, _READY, AGE, CONTAINERS, IMAGES)
def _stateful_set(obj: Object, ages: Ages) -> Cells:
    ready = f"{count(obj, 'status.readyReplicas')}/{count(obj, 'spec.replicas')}"
    return [name_of(obj), ready, ages.of(obj), *containers(at(obj, "spec.template.spec"))]


@APPS.prints(
    "DaemonSet",
    NAME,
    Column("Desired", "integer"),
    Column("Current", "integer"),
    Column("Ready", "integer"),
    Column("Up-to-date", "integer"),
    Column("Available", "integer"),
    Column("Node Selector"),
    AGE,
    CONTAINERS,
    IMAGES,
    Column("Selector", priority=1),
)
def _daemon_set(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        count(obj, "status.desiredNumberScheduled"),
        count(obj, "status.currentNumberScheduled"),
        count(obj, "status.numberReady"),
        count(obj, "status.updatedNumberScheduled"),
        count(obj, "status.numberAvailable"),
        labels(at(obj, "spec.template.spec.nodeSelector")),
        ages.of(obj),
        *containers(at(obj, "spec.template.spec")),
        selector(at(obj, "spec.selector")) or NONE,
    ]


@APPS.prints("ControllerRevision", NAME, Column("Controller"), Column("Revision"), AGE)
def _controller_revision(obj: Object, ages: Ages) -> Cells:
    owners = obj["metadata"].get("ownerReferences") or ()
    owner = next((owner for owner in owners if owner.get("controller")), None)
    controller = NONE
    if owner is not None:
        group = owner["apiVersion"].rpartition("/")[0]
        kind = f"{owner['kind']}.{group}" if group else owner["kind"]
        controller = f"{kind.lower()}/{owner['name']}"
    return [name_of(obj), controller, obj.get("revision") or 0, ages.of(obj)]


@APPS.prints("Scale", NAME._replace(format=""), Column("Desired", "integer"), Column("Available", "integer"), AGE)
def _scale(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), count(obj, "spec.replicas"), count(obj, "status.replicas"), ages.of(obj)]


BATCH = Printers("batch/v1")
_SELECTOR = Column("Selector", priority=1)


@BATCH.prints(
    "Job", NAME, Column("Status"), Column("Completions"), Column("Duration"), AGE, CONTAINERS, IMAGES, _SELECTOR
)
def _job(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        _status(obj),
        _completions(obj),
        _duration(obj, ages),
        ages.of(obj),
        *containers(at(obj, "spec.template.spec")),
        selector(at(obj, "spec.selector")) or NONE,
    ]


def _status(job: Object) -> str:
    for ended in ("Complete", "Failed"):
        if holds(job, ended):
            return ended
    if job["metadata"].get("deletionTimestamp"):
        return "Terminating"
    return next(
        (state for state in ("Suspended", "FailureTarget", "SuccessCriteriaMet") if holds(job, state)), "Running"
    )


def _completions(job: Object) -> str:
    succeeded, wanted = count(job, "status.succeeded"), at(job, "spec.completions")
    if wanted is not None:
        return f"{succeeded}/{wanted}"
    parallelism = count(job, "spec.parallelism")
    return f"{succeeded}/1 of {parallelism}" if parallelism > 1 else f"{succeeded}/1"


def _duration(job: Object, ages: Ages) -> str:
    start, end = at(job, "status.startTime"), at(job, "status.completionTime")
    if start is None:
        return ""
    return ages.since(start) if end is None else between(start, end)


@BATCH.prints(
    "CronJob",
    NAME,
    Column("Schedule"),
    Column("Timezone"),
    Column("Suspend", "boolean"),
    Column("Active", "integer"),
    Column("Last Schedule"),
    AGE,
    CONTAINERS,
    IMAGES,
    _SELECTOR,
)
def _cron_job(obj: Object, ages: Ages) -> Cells:
    suspended, last = at(obj, "spec.suspend"), at(obj, "status.lastScheduleTime")
    zone = at(obj, "spec.timeZone")
    return [
        name_of(obj),
        at(obj, "spec.schedule"),
        NONE if zone is None else zone,
        UNSET if suspended is None else str(suspended),
        len(at(obj, "status.active") or ()),
        NONE if last is None else ages.since(last),
        ages.of(obj),
        *containers(at(obj, "spec.jobTemplate.spec.template.spec")),
        selector(at(obj, "spec.jobTemplate.spec.selector")) or NONE,
    ]


AUTOSCALING = Printers("autoscaling/v2")
_MAX_METRICS = 2


@AUTOSCALING.prints(
    "HorizontalPodAutoscaler",
    NAME,
    Column("Reference"),
    Column("Targets"),
    Column("MinPods"),
    Column("MaxPods"),
    Column("Replicas"),
    AGE,
)
def _horizontal_pod_autoscaler(obj: Object, ages: Ages) -> Cells:
    fewest = at(obj, "spec.minReplicas")
    return [
        name_of(obj),
        f"{at(obj, 'spec.scaleTargetRef.kind')}/{at(obj, 'spec.scaleTargetRef.name')}",
        _metrics(at(obj, "spec.metrics") or [], at(obj, "status.currentMetrics") or []),
        UNSET if fewest is None else str(fewest),
        count(obj, "spec.maxReplicas"),
        count(obj, "status.currentReplicas"),
        ages.of(obj),
    ]


def _metrics(wanted: list[Object], measured: list[Object]) -> str:
    texts = [_metric(metric, measured[i] if i < len(measured) else {}) for i, metric in enumerate(wanted)]
    return first(texts, _MAX_METRICS, separator=", ") or NONE


_SOURCES = {
    "External": "external",
    "Pods": "pods",
    "Object": "object",
    "Resource": "resource",
    "ContainerResource": "containerResource",
}


def _metric(metric: Object, measured: Object) -> str:
    """Format a metric's current and target values: ``cpu: 20%/80%``."""
    source = _SOURCES.get(metric.get("type", ""))
    if source is None:
        return "<unknown type>"
    part, current = metric.get(source) or {}, at(measured, f"{source}.current") or {}
    target = part.get("target") or {}
    if source in ("resource", "containerResource"):
        if target.get("averageValue") is not None:
            return f"{part['name']}: {_or_unknown(current.get('averageValue'))}/{target['averageValue']}"
        wanted = target.get("averageUtilization")
        now = current.get("averageUtilization")
        return f"{part['name']}: {_or_unknown(now, '%')}/{'<auto>' if wanted is None else f'{wanted}%'}"
    if source == "pods":
        return f"{_or_unknown(current.get('averageValue'))}/{target.get('averageValue')}"
    if target.get("averageValue") is not None:
        return f"{_or_unknown(current.get('averageValue'))}/{target['averageValue']} (avg)"
    return f"{_or_unknown(current.get('value'))}/{target.get('value')}"


def _or_unknown(value: Any, unit: str = "") -> str:
    return "<unknown>" if value is None else f"{value}{unit}"


POLICY = Printers("policy/v1")


@POLICY.prints(
    "PodDisruptionBudget",
    NAME,
    Column("Min Available"),
    Column("Max Unavailable"),
    Column("Allowed Disruptions", "integer"),
    AGE,
)
def _pod_disruption_budget(obj: Object, ages: Ages) -> Cells:
    limits = [at(obj, f"spec.{limit}") for limit in ("minAvailable", "maxUnavailable")]
    return [
        name_of(obj),
        *("N/A" if limit is None else str(limit) for limit in limits),
        count(obj, "status.disruptionsAllowed"),
        ages.of(obj),
    ]


SCHEDULING = Printers("scheduling.k8s.io/v1")


@SCHEDULING.prints(
    "PriorityClass",
    NAME,
    Column("Value", "integer"),
    Column("Global-Default", "boolean"),
    AGE,
    Column("PreemptionPolicy"),
)
def _priority_class(obj: Object, ages: Ages) -> Cells:
    policy = obj.get("preemptionPolicy") or ""
    return [name_of(obj), obj.get("value") or 0, bool(obj.get("globalDefault")), ages.of(obj), policy]

"""Conversion between the served versions of a kind and its storage version."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from ksched.serve.codecs.encoding import encode
from ksched.serve.discovery import ApiResource
from ksched.serve.schema import type_of

# autoscaling/v1 has a field for one metric and keeps the rest in annotations (pkg/apis/autoscaling/v1/conversion.go).
Document = dict[str, Any]

_PREFIX = "autoscaling.alpha.kubernetes.io/"
_METRICS, _CURRENT_METRICS = f"{_PREFIX}metrics", f"{_PREFIX}current-metrics"
_BEHAVIOR, _CONDITIONS = f"{_PREFIX}behavior", f"{_PREFIX}conditions"
_ANNOTATIONS = (_METRICS, _CURRENT_METRICS, _BEHAVIOR, _CONDITIONS)

_RESOURCE_FIELDS = {
    "name": ("name",),
    "container": ("container",),
    "targetAverageUtilization": ("target", "averageUtilization"),
    "targetAverageValue": ("target", "averageValue"),
}
_FIELDS: dict[str, dict[str, tuple[str, ...]]] = {
    "object": {
        "target": ("describedObject",),
        "metricName": ("metric", "name"),
        "selector": ("metric", "selector"),
        "targetValue": ("target", "value"),
        "averageValue": ("target", "averageValue"),
    },
    "pods": {
        "metricName": ("metric", "name"),
        "selector": ("metric", "selector"),
        "targetAverageValue": ("target", "averageValue"),
    },
    "external": {
        "metricName": ("metric", "name"),
        "metricSelector": ("metric", "selector"),
        "targetValue": ("target", "value"),
        "targetAverageValue": ("target", "averageValue"),
    },
    "resource": _RESOURCE_FIELDS,
    "containerResource": _RESOURCE_FIELDS,
}
"""Metric source -> v1 field -> v2 path. A status uses ``current`` where a spec uses ``target``."""


def from_v2(document: Document) -> Document:
    """Convert an autoscaler from v2 to v1."""
    spec, status = dict(document.get("spec") or {}), dict(document.get("status") or {})
    metrics, behavior = spec.pop("metrics", None) or [], spec.pop("behavior", None)
    current, conditions = status.pop("currentMetrics", None) or [], status.pop("conditions", None)
    utilization = next((value for value in map(_cpu_utilization, metrics) if value is not None), None)
    if utilization is not None:
        spec["targetCPUUtilizationPercentage"] = utilization
    for metric in current:
        if _is_cpu(metric) and (percent := metric["resource"]["current"].get("averageUtilization")) is not None:
            status["currentCPUUtilizationPercentage"] = percent
    written = {
        _METRICS: [_metric_to_v1(metric, "target") for metric in metrics if _cpu_utilization(metric) is None],
        _CURRENT_METRICS: [_metric_to_v1(metric, "current") for metric in current],
        _BEHAVIOR: behavior and _capitalized(behavior),
        _CONDITIONS: conditions,
    }
    annotations = _without(document, _ANNOTATIONS)
    annotations |= {name: json.dumps(value, separators=(",", ":")) for name, value in written.items() if value}
    return _with_annotations(document, annotations) | {"spec": spec, "status": status}


def to_v2(document: Document) -> Document:
    """Convert an autoscaler from v1 to v2, ignoring malformed annotations."""
    spec, status = dict(document.get("spec") or {}), dict(document.get("status") or {})
    source_annotations = (document.get("metadata") or {}).get("annotations") or {}
    metrics = [_metric_to_v2(metric, "target") for metric in _read(source_annotations, _METRICS, list)]
    utilization = spec.pop("targetCPUUtilizationPercentage", None)
    if utilization is not None:
        target = {"type": "Utilization", "averageUtilization": utilization}
        metrics.append({"type": "Resource", "resource": {"name": "cpu", "target": target}})
    behavior = _read(source_annotations, _BEHAVIOR, dict)
    spec |= {"metrics": metrics} | ({"behavior": _uncapitalized(behavior)} if behavior else {})
    status.pop("currentCPUUtilizationPercentage", None)
    current, conditions = (
        _read(source_annotations, _CURRENT_METRICS, list),
        _read(source_annotations, _CONDITIONS, list),
    )
    if current:
        status["currentMetrics"] = [_metric_to_v2(metric, "current") for metric in current]
    if conditions:
        status["conditions"] = conditions
    converted = _with_annotations(document, _without(document, _ANNOTATIONS))
    return converted | {"apiVersion": "autoscaling/v2", "spec": spec, "status": status}


def _is_cpu(metric: Document) -> bool:
    return metric.get("type") == "Resource" and (metric.get("resource") or {}).get("name") == "cpu"


def _cpu_utilization(metric: Document) -> int | None:
    """Return the target of the one metric that v1 has a field for."""
    if not _is_cpu(metric):
        return None
    percent: int | None = metric["resource"]["target"].get("averageUtilization")
    return percent


def _metric_to_v1(metric: Document, what: str) -> Document:
    """Convert a metric to v1; ``what`` is target or current."""
    converted: Document = {"type": metric.get("type")}
    for source, fields in _FIELDS.items():
        if metric.get(source) is None:
            continue
        converted[source] = {}
        for name, path in fields.items():
            value = metric[source]
            for step in path:
                value = (value or {}).get(what if step == "target" else step)
            if value is not None:
                converted[source][_named(name, what)] = value
    return encode(converted, type_of(f"autoscaling/v1.Metric{'Spec' if what == 'target' else 'Status'}"))


def _metric_to_v2(metric: Document, what: str) -> Document:
    """Convert a metric to v2."""
    converted: Document = {"type": metric.get("type")}
    for source, fields in _FIELDS.items():
        if metric.get(source) is None:
            continue
        converted_source: Document = {what: {}}
        for name, path in fields.items():
            value = metric[source].get(_named(name, what))
            if value is None:
                continue
            *parents, last = (what if step == "target" else step for step in path)
            inside = converted_source
            for step in parents:
                inside = inside.setdefault(step, {})
            inside[last] = value
        if what == "target":
            converted_source[what]["type"] = _target_type(converted_source[what])
        converted[source] = converted_source
    return converted


def _named(name: str, what: str) -> str:
    """Adapt a field name: a spec's ``targetValue`` is ``currentValue`` in a status."""
    return name if name == "target" else name.replace("target", what)


def _target_type(target: Document) -> str:
    if "averageUtilization" in target:
        return "Utilization"
    return "AverageValue" if "averageValue" in target else "Value"


def _capitalized(value: Any) -> Any:
    """Capitalize keys, because this annotation uses Go field names."""
    if isinstance(value, dict):
        return {name[0].upper() + name[1:]: _capitalized(part) for name, part in value.items()}
    return [_capitalized(item) for item in value] if isinstance(value, list) else value


def _uncapitalized(value: Any) -> Any:
    if isinstance(value, dict):
        return {name[0].lower() + name[1:]: _uncapitalized(part) for name, part in value.items() if part is not None}
    return [_uncapitalized(item) for item in value] if isinstance(value, list) else value


def _read(annotations: dict[str, str], name: str, kind: type[Any]) -> Any:
    try:
        found = json.loads(annotations.get(name) or "null")
    except ValueError:
        found = None
    return found if isinstance(found, kind) else kind()


def _without(document: Document, names: tuple[str, ...]) -> dict[str, str]:
    annotations = (document.get("metadata") or {}).get("annotations") or {}
    return {name: value for name, value in annotations.items() if name not in names}


def _with_annotations(document: Document, annotations: dict[str, str]) -> Document:
    return document | {"metadata": (document.get("metadata") or {}) | {"annotations": annotations}}


class _Conversion(NamedTuple):
    to_stored: Callable[[Document], Document]
    from_stored: Callable[[Document], Document]


def to_stored(document: Document, resource: ApiResource) -> Document:
    """Convert a document to the storage version."""
    conversion = _CONVERSIONS.get((resource.api_version, resource.kind))
    return document if conversion is None else conversion.to_stored(document)


def from_stored(document: Document, resource: ApiResource) -> Document:
    """Convert a stored document to the version of ``resource``."""
    conversion = _CONVERSIONS.get((resource.api_version, resource.kind))
    if conversion is None:
        return document
    return conversion.from_stored(document) | {"apiVersion": resource.api_version}


_EVENT_FIELDS = {
    "note": "message",
    "regarding": "involvedObject",
    "reportingController": "reportingComponent",
    "deprecatedSource": "source",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedCount": "count",
}
"""The events.k8s.io/v1 names of the core/v1 fields."""
_CORE_EVENT_FIELDS = {core: name for name, core in _EVENT_FIELDS.items()}


def _stored_event(document: Document) -> Document:
    renamed = {_EVENT_FIELDS.get(name, name): value for name, value in document.items()}
    return renamed | {"apiVersion": "v1"}


def _newer_event(document: Document) -> Document:
    return {_CORE_EVENT_FIELDS.get(name, name): value for name, value in document.items()}


_CONVERSIONS = {
    ("events.k8s.io/v1", "Event"): _Conversion(_stored_event, _newer_event),
    ("autoscaling/v1", "HorizontalPodAutoscaler"): _Conversion(to_v2, from_v2),
}

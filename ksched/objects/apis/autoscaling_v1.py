"""Read autoscaling/v1, which has a field for one metric and keeps the rest in annotations.

Upstream: pkg/apis/autoscaling/v1/conversion.go.
"""

from __future__ import annotations

import json
from typing import Any

Document = dict[str, Any]

_PREFIX = "autoscaling.alpha.kubernetes.io/"
METRICS, CURRENT_METRICS = f"{_PREFIX}metrics", f"{_PREFIX}current-metrics"
BEHAVIOR, CONDITIONS = f"{_PREFIX}behavior", f"{_PREFIX}conditions"
ANNOTATIONS = (METRICS, CURRENT_METRICS, BEHAVIOR, CONDITIONS)

_RESOURCE_FIELDS = {
    "name": ("name",),
    "container": ("container",),
    "targetAverageUtilization": ("target", "averageUtilization"),
    "targetAverageValue": ("target", "averageValue"),
}
FIELDS: dict[str, dict[str, tuple[str, ...]]] = {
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


def to_v2(document: Document) -> Document:
    """Convert an autoscaler from v1 to v2, ignoring malformed annotations."""
    spec, status = dict(document.get("spec") or {}), dict(document.get("status") or {})
    source_annotations = (document.get("metadata") or {}).get("annotations") or {}
    metrics = [_metric_to_v2(metric, "target") for metric in _read(source_annotations, METRICS, list)]
    utilization = spec.pop("targetCPUUtilizationPercentage", None)
    if utilization is not None:
        target = {"type": "Utilization", "averageUtilization": utilization}
        metrics.append({"type": "Resource", "resource": {"name": "cpu", "target": target}})
    spec["metrics"] = metrics or spec.get("metrics", [])
    if behavior := _read(source_annotations, BEHAVIOR, dict):
        spec["behavior"] = _uncapitalized(behavior)
    status.pop("currentCPUUtilizationPercentage", None)
    if current := _read(source_annotations, CURRENT_METRICS, list):
        status["currentMetrics"] = [_metric_to_v2(metric, "current") for metric in current]
    if conditions := _read(source_annotations, CONDITIONS, list):
        status["conditions"] = conditions
    converted = with_annotations(document, annotations_without(document, ANNOTATIONS))
    return converted | {"apiVersion": "autoscaling/v2", "spec": spec, "status": status}


def _metric_to_v2(metric: Document, what: str) -> Document:
    """Convert a metric to v2."""
    converted: Document = {"type": metric.get("type")}
    for source, fields in FIELDS.items():
        if metric.get(source) is None:
            continue
        converted_source: Document = {what: {}}
        for name, path in fields.items():
            value = metric[source].get(field_name(name, what))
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


def field_name(name: str, what: str) -> str:
    """Adapt a field name: a spec's ``targetValue`` is ``currentValue`` in a status."""
    return name if name == "target" else name.replace("target", what)


def _target_type(target: Document) -> str:
    if "averageUtilization" in target:
        return "Utilization"
    return "AverageValue" if "averageValue" in target else "Value"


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


def annotations_without(document: Document, names: tuple[str, ...]) -> dict[str, str]:
    annotations = (document.get("metadata") or {}).get("annotations") or {}
    return {name: value for name, value in annotations.items() if name not in names}


def with_annotations(document: Document, annotations: dict[str, str]) -> Document:
    return document | {"metadata": (document.get("metadata") or {}) | {"annotations": annotations}}

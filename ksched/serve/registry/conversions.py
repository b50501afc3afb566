"""Conversion between the served versions of a kind and its storage version."""

from __future__ import annotations

import json
from typing import Any

from ksched.objects.apis.autoscaling_v1 import (
    ANNOTATIONS,
    BEHAVIOR,
    CONDITIONS,
    CURRENT_METRICS,
    FIELDS,
    METRICS,
    Document,
    annotations_without,
    field_name,
    to_v2,
    with_annotations,
)
from ksched.serve.codecs.encoding import encode
from ksched.serve.discovery import ApiResource
from ksched.serve.schema import type_of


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
        METRICS: [_metric_to_v1(metric, "target") for metric in metrics if _cpu_utilization(metric) is None],
        CURRENT_METRICS: [_metric_to_v1(metric, "current") for metric in current],
        BEHAVIOR: behavior and _capitalized(behavior),
        CONDITIONS: conditions,
    }
    annotations = annotations_without(document, ANNOTATIONS)
    annotations |= {name: json.dumps(value, separators=(",", ":")) for name, value in written.items() if value}
    return with_annotations(document, annotations) | {"spec": spec, "status": status}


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
    for source, fields in FIELDS.items():
        if metric.get(source) is None:
            continue
        converted[source] = {}
        for name, path in fields.items():
            value = metric[source]
            for step in path:
                value = (value or {}).get(what if step == "target" else step)
            if value is not None:
                converted[source][field_name(name, what)] = value
    return encode(converted, type_of(f"autoscaling/v1.Metric{'Spec' if what == 'target' else 'Status'}"))


def _capitalized(value: Any) -> Any:
    """Capitalize keys, because this annotation uses Go field names."""
    if isinstance(value, dict):
        return {name[0].upper() + name[1:]: _capitalized(part) for name, part in value.items()}
    return [_capitalized(item) for item in value] if isinstance(value, list) else value


def to_stored(document: Document, resource: ApiResource) -> Document:
    """Convert a document to the storage version."""
    convert = _TO_STORED.get((resource.api_version, resource.kind))
    return document if convert is None else convert(document)


def from_stored(document: Document, resource: ApiResource) -> Document:
    """Convert a stored document to the version of ``resource``."""
    convert = _FROM_STORED.get((resource.api_version, resource.kind))
    return document if convert is None else convert(document) | {"apiVersion": resource.api_version}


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


def _renamed(names: dict[str, str], document: Document) -> Document:
    return {names.get(name, name): value for name, value in document.items()}


_EVENT, _AUTOSCALER = ("events.k8s.io/v1", "Event"), ("autoscaling/v1", "HorizontalPodAutoscaler")
_TO_STORED = {_EVENT: lambda event: _renamed(_EVENT_FIELDS, event) | {"apiVersion": "v1"}, _AUTOSCALER: to_v2}
_FROM_STORED = {_EVENT: lambda event: _renamed(_CORE_EVENT_FIELDS, event), _AUTOSCALER: from_v2}

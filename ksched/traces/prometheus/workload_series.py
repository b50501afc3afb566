"""Read by which resources HorizontalPodAutoscalers scale their workloads, and how Deployments roll out."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from ksched.traces.kubernetes.measurements import SIZED, Autoscaled
from ksched.traces.kubernetes.reduction import Json
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.queries import Labels, Queries, Span, own_label

_ABSOLUTE_TARGETS = ("average", "value")
_Autoscaler = tuple[str, str]
"""A namespace and a name."""
_LAST_SCRAPES = 3


class AutoscalerSeries:
    """The autoscalers that a cluster had at any time, read one piece of time after the other."""

    def __init__(self, queries: Queries) -> None:
        self._queries = queries
        self._targets: defaultdict[_Autoscaler, set[tuple[str, str]]] = defaultdict(set)
        self._metrics: defaultdict[_Autoscaler, set[str]] = defaultdict(set)

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        for autoscaler, labels in self._series("info", "scaletargetref_kind,scaletargetref_name", span):
            target = labels.get("scaletargetref_kind", ""), labels.get("scaletargetref_name", "")
            self._targets[autoscaler].add(target)
        for autoscaler, labels in self._series("spec_target_metric", "metric_name,metric_target_type", span):
            metrics = self._metrics[autoscaler]
            if labels.get("metric_target_type") not in _ABSOLUTE_TARGETS:
                metrics.add(labels.get("metric_name", ""))

    def _series(self, suffix: str, by: str, span: Span) -> Iterator[tuple[_Autoscaler, Labels]]:
        grouping = f"namespace,exported_namespace,horizontalpodautoscaler,{by}"
        query = f"count by ({grouping}) (count_over_time(kube_horizontalpodautoscaler_{suffix}{{$selected}}[$range]))"
        for labels, _ in self._queries.over(query, span):
            yield (own_label(labels, "namespace"), labels.get("horizontalpodautoscaler", "")), labels

    def autoscaled(self) -> Autoscaled:
        """Return what the series show."""
        autoscaled = Autoscaled()
        for (namespace, name), targets in self._targets.items():
            # Older exporters leave out a metric of one container, which may be either resource.
            metrics = self._metrics.get((namespace, name), SIZED)
            for kind, target in targets:
                autoscaled.add(namespace, kind, target, metrics)
        for (namespace, name), metrics in self._metrics.items():
            if (namespace, name) not in self._targets and metrics & SIZED:
                autoscaled.unknown_namespaces.add(namespace)
        return autoscaled


def deployment_specs(queries: Queries, coverage: Coverage) -> dict[tuple[str, str], Json]:
    """Return the known fields of each Deployment's spec at the end, by namespace and name.

    They serve a history whose snapshot lacks the Deployments. Other kinds export no strategy.
    """
    span = Span(coverage.span.end - _LAST_SCRAPES * coverage.interval_s, coverage.span.end)
    replicas = _values(queries, "replicas", span)
    paused = _values(queries, "paused", span)
    unavailable = _values(queries, "strategy_rollingupdate_max_unavailable", span)
    surge = _values(queries, "strategy_rollingupdate_max_surge", span)
    specs = {}
    for key in sorted({*replicas, *paused}):
        spec: Json = {"replicas": replicas.get(key), "paused": bool(paused.get(key))}
        if key in unavailable:
            bounds = {"maxUnavailable": unavailable[key], "maxSurge": surge.get(key)}
            spec["strategy"] = {"type": "RollingUpdate", "rollingUpdate": bounds}
        elif unavailable:  # otherwise Prometheus may drop the metric
            spec["strategy"] = {"type": "Recreate"}
        specs[key] = spec
    return specs


def _values(queries: Queries, field: str, span: Span) -> dict[tuple[str, str], int]:
    series = f"kube_deployment_spec_{field}{{$selected}}"
    query = f"max by (namespace,exported_namespace,deployment,exported_deployment) (max_over_time({series}[$range]))"
    values = {}
    for labels, value in queries.over(query, span):
        values[own_label(labels, "namespace"), own_label(labels, "deployment")] = int(value)
    return values

"""The table ``requests``: what a rollout has set for each container, and what an operator has to know about it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.features.right_sizing.admission import Sizer
from ksched.framework.requests import RESOURCES, with_requests, within_limits
from ksched.objects import CPU, MEMORY, Container
from ksched.objects.resources import amounts, is_sidecar, lasting_containers
from ksched.tables import PodView
from ksched.tables.usage_history import STEP, History, Query

_NEAR_LIMIT = 0.95
"""A sample covers five minutes, and a scrape misses peaks, so a capped container stays a little below its limit."""
_UNITS = {CPU: "cpu_milli", MEMORY: "memory_b"}
_SCHEMA = pa.schema(
    dict.fromkeys(("job", "namespace", "kind", "name", "container"), pa.string())
    | dict.fromkeys(("replicas", "given_cpu_milli", "cpu_milli", "given_memory_b", "memory_b"), pa.int64())
    | dict.fromkeys(("mean_cpu_milli", "peak_cpu_milli", "peak_memory_b"), pa.float64())
    | dict.fromkeys(("kept_for", "autoscaled", "capped"), pa.string())
    | dict.fromkeys(("recorded_oom_kills", "resized_in_place"), pa.int64())
    | dict.fromkeys(("is_sidecar", "loses_guaranteed"), pa.bool_())
)


def requests_table(sizer: Sizer, replicas: Mapping[str, int], history: History, end_ns: int) -> pa.Table:
    """Tabulate the containers of the jobs that had ``replicas`` at the rollout, or were sized later."""
    rows = []
    for job in sorted({*replicas, *(sizer.templates or ())}):
        pod = sizer.examples[job]
        for container, row in _requests(sizer, pod):
            rows.append(row | {"replicas": replicas.get(job, 0)} | _usage(history, pod, container, end_ns))
    return pa.Table.from_pylist(rows, _SCHEMA)


def _requests(sizer: Sizer, pod: PodView) -> Iterator[tuple[Container, dict[str, Any]]]:
    owner = sizer.owner(pod)
    sizes = within_limits(pod.spec, (sizer.templates or {}).get(pod.job, {}))
    loses_guaranteed = qos_class(pod.spec) == "Guaranteed" != qos_class(with_requests(pod.spec, sizes))
    for container in lasting_containers(pod.spec):
        name = container.name or ""
        row: dict[str, Any] = {
            "job": pod.job,
            "namespace": owner.namespace,
            "kind": owner.kind,
            "name": owner.name,
            "container": name,
            "kept_for": sizer.obstacle(pod),
            "autoscaled": None if owner.autoscaled is None else " and ".join(sorted(owner.autoscaled)),
            "recorded_oom_kills": owner.oom_kills.get(name, 0),
            "resized_in_place": len(owner.resized_pods),
            "is_sidecar": is_sidecar(container),
            "loses_guaranteed": loses_guaranteed,
        }
        for resource, unit in _UNITS.items():
            row[f"given_{unit}"] = pod.container_requests[name].get(resource, 0)
            row[unit] = sizes.get((name, resource), row[f"given_{unit}"])
        yield container, row


def _usage(history: History, pod: PodView, container: Container, end_ns: int) -> dict[str, Any]:
    limits = amounts(container.resources.limits)
    columns: dict[str, Any] = {}
    capped = []
    for resource in RESOURCES:
        values = history.samples(Query(resource, end_ns // STEP), pod, container.name or "", None).value
        if not len(values):
            continue
        columns[f"mean_{_UNITS[resource]}"] = values.mean()
        columns[f"peak_{_UNITS[resource]}"] = values.max()
        if values.max() >= _NEAR_LIMIT * (limits.get(resource) or np.inf):
            capped.append(resource)
    return columns | {"capped": " and ".join(capped)}

"""Write an invented cluster as Prometheus' series, and as plain tables."""

import pandas as pd

from tests.prometheus.cluster import BEGIN, stamp
from tests.prometheus.exporter import line, merged, scrapes
from tests.services.manifests import intermediate_owners, node_manifest, pod_manifest, quantities, uid
from tests.services.truth import BEFORE, END, MIB, WINDOW

_INTERVAL = WINDOW // 2
_SCRAPES = range(-WINDOW + _INTERVAL // 2, END + WINDOW, _INTERVAL)
"""Pods start and end midway between two scrapes, so the series show their lives as exactly as the table does."""
_MEMORY_SHARES = (1, 0.5)
"""The share of its peak that a container has at each scrape of a window."""


def _changes(cluster):
    for node in cluster.nodes:
        yield BEFORE, "ADDED", node_manifest(node)
    for workload in cluster.workloads:
        for created, manifest in intermediate_owners(workload):
            yield created, "ADDED", manifest
    for workload, pod in cluster.pods:
        manifest = pod_manifest(workload, pod)
        yield pod.start, "ADDED", manifest
        if workload.kind == "CronJob":
            ended = [{"state": {"terminated": {"finishedAt": stamp(pod.end)}}}]
            status = manifest["status"] | {"phase": "Succeeded", "containerStatuses": ended}
            yield pod.end, "MODIFIED", manifest | {"status": status}
            yield pod.end + 600, "DELETED", manifest
        else:
            yield pod.end, "DELETED", manifest


def _container_scrapes(workload, pod, container):
    """Yield cAdvisor's series of a container, and its limits."""
    own = {"namespace": workload.namespace, "pod": pod.name, "container": container.name}
    pod_uid = uid(workload.namespace, "Pod", pod.name)
    cgroup = own | {"id": f"/kubepods/burstable/pod{pod_uid}/{container.name}"}
    prefix = "kube_pod_init_container" if container.role == "native" else "kube_pod_container"
    limits = []
    for resource, amount in container.limits.items():
        value = amount / 1000 if resource == "cpu" else amount * MIB
        limits.append(line(f"{prefix}_resource_limits", own | {"uid": pod_uid, "resource": resource}, value))
    millicore_seconds = 0
    for time in _SCRAPES:
        if not pod.start <= time < pod.end:
            continue
        yield time, limits
        if pod.node is None:
            continue
        half_interval = pod.usage(container, "cpu", time) * _INTERVAL // 2
        memory = pod.usage(container, "memory", time) * MIB * _MEMORY_SHARES[time % WINDOW // _INTERVAL]
        yield time, [line("container_cpu_usage_seconds_total", cgroup, (millicore_seconds + half_interval) / 1000)]
        yield time, [line("container_memory_working_set_bytes", cgroup, memory)]
        millicore_seconds += 2 * half_interval


def all_scrapes(cluster):
    """Return the time and the lines of each scrape."""
    sources = [scrapes(sorted(_changes(cluster), key=lambda change: change[0]), _SCRAPES)]
    for workload, pod in cluster.pods:
        sources += [_container_scrapes(workload, pod, container) for container in pod.containers]
    return [(BEGIN + time, lines) for time, lines in merged(*sources)]


def _sample_rows(workload, pod, container):
    requests = quantities(container.requests)
    limits = quantities(container.limits)
    for time in pod.windows:
        peak = pod.usage(container, "memory", time)
        yield {
            "time": stamp(time),
            "namespace": workload.namespace,
            "workload": workload.name,
            "workload_kind": workload.kind,
            "pod": pod.name,
            "container": container.name,
            "node": pod.node,
            "cpu_request": requests["cpu"],
            "memory_request": requests["memory"],
            "cpu_limit": limits.get("cpu"),
            "memory_limit": limits.get("memory"),
            "cpu_usage": f"{pod.usage(container, 'cpu', time)}m",
            "memory_usage": f"{peak * sum(_MEMORY_SHARES) / len(_MEMORY_SHARES)}Mi",
            "memory_peak": f"{peak}Mi",
        }


def sample_table(cluster):
    """Return a row for each container and window, in the order of time."""
    rows = []
    for workload, pod in cluster.pods:
        for container in pod.containers:
            rows += _sample_rows(workload, pod, container)
    return pd.DataFrame(rows).sort_values("time", kind="stable")


def node_table(cluster):
    return pd.DataFrame({"name": node.name, **quantities(node.size), "pool": node.pool} for node in cluster.nodes)

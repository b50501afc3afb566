"""A small simulation in which job policies are checked."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.framework import load_configuration
from ksched.framework.configure.profile import Enabled
from ksched.framework.configure.registry import PluginClass
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.objects import Pod, wellknown
from ksched.objects.gpu import GPU_MILLI, MODEL_LABEL
from ksched.objects.node_labels import RACK_LABEL
from ksched.runs.builder import AssembledCluster, build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.tables.factories import make_pod
from ksched.testing.contract.clusters import stored_node, with_watts
from ksched.units import SECOND

_JOBS, _INTERVAL_S, _LIFETIME_S = 14, 50, 425


def job_decisions(
    found: PluginClass, args: dict[str, Any] | None, on_progress: Callable[[], object] = lambda: None
) -> list[tuple[Any, ...]]:
    """Return a policy's decisions in an overloaded cluster. Raise PluginError if it fails or plans the impossible."""
    base = load_configuration({})
    points = {**base.profiles[0].points, "jobs": (Enabled(found),)}
    profile = replace(base.profiles[0], points=points, args={found.name: args or {}})
    nodes = [
        stored_node(
            f"node-{number}",
            cpu=4,
            resources={GPU_MILLI: 2000},
            labels=dict.fromkeys((RACK_LABEL, wellknown.ZONE_LABEL, MODEL_LABEL), domain),
        )
        for number, domain in enumerate("aab")
    ]
    nodes = list(map(with_watts, nodes))
    decisions = []
    with closing(build_cluster(ClusterOptions(), replace(base, profiles=(profile,)), nodes)) as cluster:
        kernel, level = cluster.kernel, cluster.scheduler.jobs
        level.reports.on_event.append(lambda event: decisions.append((kernel.now / SECOND, *event[:3])))
        level.reports.on_event.append(lambda event: on_progress())
        level.planner.can_reject = True
        level.reports.on_event.append(partial(_delete_if_rejected, cluster))
        on_progress()
        for number in range(_JOBS):
            for pod in _pods(number):
                submit = number * _INTERVAL_S * SECOND
                kernel.call_at(submit, cluster.submit, pod)
                kernel.call_at(submit + _LIFETIME_S * SECOND, cluster.client.delete, Pod, pod.namespace, pod.name)
        with ignoring_division_by_zero:
            cluster.run((_JOBS * _INTERVAL_S + _LIFETIME_S) * SECOND)
    return decisions


def _delete_if_rejected(cluster: AssembledCluster, event: JobEvent) -> None:
    if event.action == "reject":
        for pod in event.pods:
            cluster.client.delete(Pod, pod.namespace, pod.name)


def _pods(number: int) -> Iterator[Pod]:
    """Yield the pods of a job. Every fifth job has no owner, estimate or deadline."""
    name, size = f"job-{number}", (1, 3, 1, 2)[number % 4]
    annotations, labels = {wellknown.JOB_ANNOTATION: name}, {}
    if size > 1:
        annotations |= {wellknown.GANG: name, wellknown.GANG_MIN: str(size)}
    if number % 5 != 4:
        run_s = 100 + number * 370 % 900
        annotations |= {wellknown.ESTIMATED_RUN: str(run_s), wellknown.DEADLINE: str(number * _INTERVAL_S + 2 * run_s)}
        labels = dict.fromkeys((wellknown.USER_LABEL, wellknown.QUEUE_LABEL), "abc"[number % 3])
    amounts = {"cpu": "2", "memory": "1Gi"} | ({GPU_MILLI: "1000"} if number % 3 else {})
    containers = [{"name": "main", "image": "app:1", "resources": {"requests": amounts, "limits": amounts}}]
    for index in range(size):
        yield make_pod(f"{name}-{index}", labels=labels, annotations=annotations, containers=containers)

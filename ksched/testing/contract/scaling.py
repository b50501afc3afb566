"""A small simulation in which the plugins of an autoscaler are checked."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from typing import Any

from ksched.framework import load_configuration
from ksched.framework.configure.profile import Enabled
from ksched.framework.configure.registry import PluginClass
from ksched.framework.protocols import SCALING_POINTS
from ksched.objects import Node, Pod
from ksched.objects.protection import SAFE_TO_EVICT
from ksched.runs.builder import build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.sim.kernel import HOUR, MINUTE, SECOND
from ksched.tables.factories import make_pod

_WAVES = 4
_PODS_PER_WAVE = 6
_GROUPS = {
    f"cores-{cpu}": {"resources": {"cpu": cpu, "memory": f"{4 * cpu}Gi"}, "price": price, "max": 30, "zone": zone}
    for cpu, price, zone in ((2, 0.1, "a"), (4, 0.19, "b"), (8, 0.36, "a"))
}


def scaling_decisions(
    found: PluginClass, args: dict[str, Any] | None, on_progress: Callable[[], object] = lambda: None
) -> list[tuple[Any, ...]]:
    """Return the nodes that both autoscalers add and remove under a plugin. Raise PluginError if it fails."""
    base = load_configuration({})
    points = {point: (Enabled(found),) for point in SCALING_POINTS if found.record.implements(point)}
    profile = replace(base.profiles[0], points={**base.profiles[0].points, **points}, args={found.name: args or {}})
    decisions: list[tuple[Any, ...]] = []
    for scaler in ("karpenter", "cluster-autoscaler"):
        options = ClusterOptions.model_validate({"autoscaling": {"groups": _GROUPS, "scaler": scaler}})
        with closing(build_cluster(options, replace(base, profiles=(profile,)), ())) as cluster:
            decisions += _rise_and_fall(cluster, on_progress)
    return decisions


def _rise_and_fall(cluster: Any, on_progress: Callable[[], object]) -> list[tuple[Any, ...]]:
    """Let pods arrive in waves and leave one by one, so that nodes become underused and at last empty."""
    kernel = cluster.kernel
    changes: list[tuple[Any, ...]] = []
    cluster.client.informer(
        Node,
        on_add=lambda node: changes.append((kernel.now / SECOND, "add", node.name)),
        on_delete=lambda node: changes.append((kernel.now / SECOND, "remove", node.name)),
    )
    for wave in range(_WAVES):
        for number in range(_PODS_PER_WAVE):
            pod = make_pod(f"pod-{wave}-{number}", cpu=1, memory="2Gi", annotations={SAFE_TO_EVICT: "true"})
            begin = wave * 10 * MINUTE
            end = HOUR + number * 20 * MINUTE
            kernel.call_at(begin, cluster.submit, pod)
            kernel.call_at(end, cluster.client.delete, Pod, pod.namespace, pod.name)
    for until in range(0, 4 * HOUR, 10 * MINUTE):
        on_progress()
        cluster.run(until)
    return changes

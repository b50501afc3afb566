"""Derive node groups and their autoscaler from the pools of a recorded cluster: the option ``recorded``."""

from __future__ import annotations

import re
from collections.abc import Callable, Container
from typing import Any, NamedTuple

from ksched.errors import InputError
from ksched.features.autoscaling.cluster_autoscaler.options import GPU_POD_BUFFER, POD_BUFFER, ClusterAutoscalerOptions
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.options import AutoscalingOptions, GroupOverrides, NodeGroup
from ksched.objects import CSINode, Node
from ksched.objects.protection import SAFE_TO_EVICT
from ksched.runs.source import Source
from ksched.sim.delays import Constant
from ksched.sim.kernel import SECOND
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import bare_workloads
from ksched.traces.nodes import node_names
from ksched.traces.pod_templates import with_pods
from ksched.traces.replay import Arrival, Replay
from ksched.traces.scaled_pools import ScaledPool, recorded_autoscaler, scaled_pools

_LONGEST_NAME = 50
"""A node's name, which adds a number, must fit a label."""


class RecordedGroups(NamedTuple):
    """The ``options`` with the derived groups and autoscaler, and by group the recorded ``pools``."""

    options: AutoscalingOptions
    pools: dict[str, ScaledPool]


def recorded_groups(trace: Trace, options: AutoscalingOptions, where: Callable[..., str]) -> RecordedGroups:
    """Add a group for each autoscaled pool and zone. ``where`` names the place of a key, for errors."""
    pools = _named_pools(trace, options.groups)
    if not pools:
        raise InputError(
            "the trace shows no autoscaler: no pool has its taints or labels, grows or is scaled down",
            where=where("recorded"),
            hint="leave out --autoscale or 'recorded', and define 'groups' to try an autoscaler",
        )
    for name in options.overrides:
        if name not in pools:
            hint = f"the recorded groups are {', '.join(pools)}"
            raise InputError(f"there is no recorded group {name!r}", where=where("overrides", name), hint=hint)
    is_karpenter = recorded_autoscaler(trace) == "karpenter"
    groups = {}
    for name, pool in pools.items():
        groups[name] = _group(pool, options.overrides.get(name, GroupOverrides()), is_karpenter=is_karpenter)
    groups |= options.groups
    scaler = options.scaler or (KarpenterOptions() if is_karpenter else ClusterAutoscalerOptions())
    try:
        scaler.check_groups(groups)
    except ValueError as error:
        raise InputError(str(error), where=where("scaler")) from None
    return RecordedGroups(options.model_copy(update={"groups": groups, "scaler": scaler}), pools)


def _named_pools(trace: Trace, other_groups: Container[str]) -> dict[str, ScaledPool]:
    """Name the groups so that their nodes differ from those that stay. Karpenter takes the first of equal price."""
    pools = sorted(scaled_pools(trace), key=_size)
    staying = {name for row in trace.nodes.select(["name", "count"]).to_pylist() for name in node_names(row)}
    staying.difference_update(*(pool.nodes for pool in pools))
    stems = {match[1] for name in staying if (match := re.fullmatch(r"(.*)-\d+", name))}
    named: dict[str, ScaledPool] = {}
    for pool in pools:
        stem = re.sub(r"[^a-z0-9]+", "-", f"{pool.name} {pool.zone}".lower())[:_LONGEST_NAME].strip("-")
        name = stem
        number = 1
        while name in named or name in stems or name in other_groups:
            number += 1
            name = f"{stem}-v{number}"
        named[name] = pool
    return named


def _size(pool: ScaledPool) -> tuple[int, float, int]:
    return pool.machine["gpu_count"], pool.machine["cpu_milli"], pool.machine["memory_b"] or 0


def _group(pool: ScaledPool, overrides: GroupOverrides, *, is_karpenter: bool) -> NodeGroup:
    """Build a group. The recorded sizes give way to the bounds that the user sets."""
    fields: dict[str, Any] = {key: value for key, value in overrides if value is not None}
    fields.setdefault("max", max(*pool.sizes, fields.get("min", 0)))
    fields.setdefault("min", 0 if is_karpenter else min(*pool.sizes, fields["max"]))
    if pool.start_up_s is not None:
        start_up = round(pool.start_up_s * SECOND) - _reaction_time(pool, is_karpenter=is_karpenter)
        fields.setdefault("start_up", Constant(value=max(start_up, 0)))
    start = min(max(pool.sizes[0], fields["min"]), fields["max"])
    return NodeGroup(like=pool.nodes[0], start=start, **fields)


def _reaction_time(pool: ScaledPool, *, is_karpenter: bool) -> int:
    """Return the mean time from a pod's creation to the order of its node, which the model adds itself."""
    if is_karpenter:
        return KarpenterOptions().batch_idle_duration
    buffer = GPU_POD_BUFFER if pool.machine["gpu_count"] else POD_BUFFER
    return buffer + ClusterAutoscalerOptions().scan_interval // 2


def without_nodes(source: Source, names: Container[str]) -> Source:
    """Remove some of a trace's nodes, with their changes."""
    objects = [obj for obj in source.objects if not (isinstance(obj, Node | CSINode) and obj.name in names)]
    changes = [change for change in source.node_changes if change.objects[0].name not in names]
    return source._replace(objects=tuple(objects), node_changes=tuple(changes))


def protecting_bare_pods(replay: Replay, trace: Trace) -> Replay:
    """Keep cluster-autoscaler from evicting pods that had no controller, and that a replay runs through a Job."""
    bare = bare_workloads(trace)

    def protected(pod: Any) -> dict[str, Any]:
        return {"metadata": pod.metadata.replaced(annotations={SAFE_TO_EVICT: "false"} | pod.metadata.annotations)}

    def changed(arrival: Arrival) -> Arrival:
        if arrival.workload_id not in bare:
            return arrival
        return arrival.with_objects(tuple(with_pods(obj, protected) for obj in arrival.objects))

    return replay.changed(changed) if bare else replay

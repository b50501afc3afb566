"""Derive node groups and their autoscaler from the pools of a trace: the option ``recorded``."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Container, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

import pyarrow as pa

from ksched.common import limits
from ksched.common.nouns import count, first_of
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.autoscaling.options import AutoscalingOptions, GroupOverrides, NodeGroup
from ksched.objects import CSINode, Node
from ksched.objects.protection import RESUBMITTED, WAS_BARE
from ksched.runs.scaler_options.cluster_autoscaler import GPU_POD_BUFFER, POD_BUFFER, ClusterAutoscalerOptions
from ksched.runs.scaler_options.karpenter import KarpenterOptions
from ksched.runs.scaler_options.settings import ScalerOptions
from ksched.runs.source import Source
from ksched.sim.delays import Constant
from ksched.sim.kernel import SECOND
from ksched.traces import Trace
from ksched.traces.kubernetes.daemon_sets import DAEMON_LABEL
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.price_table import RESERVED, capacity_type_of, price_table
from ksched.traces.recorded.scaled_pools import ScaledPool, recorded_autoscaler, scaled_pools
from ksched.traces.replaying.nodes import cluster_nodes, node_changes, node_names
from ksched.traces.replaying.pod_templates import with_pods
from ksched.traces.replaying.replay import Arrival, Replay

UNBOUNDED = limits.NODES.maximum
_LONGEST_NAME = 50
"""A node's name, which adds a number, must fit a label."""


class RecordedGroups(NamedTuple):
    """The derived and the given ``groups``, by group the recorded ``pools``, and by recorded node the machine that
    takes its place at the start."""

    groups: dict[str, NodeGroup]
    pools: dict[str, ScaledPool]
    successors: dict[str, str]


def recorded_scaler(trace: Trace) -> ScalerOptions:
    """Return the autoscaler that a trace shows, or else the cluster-autoscaler."""
    is_karpenter = recorded_autoscaler(trace.whole or trace) == "karpenter"
    return KarpenterOptions() if is_karpenter else ClusterAutoscalerOptions()


def recorded_groups(
    trace: Trace, options: AutoscalingOptions, scaler: ScalerOptions, where: Callable[..., str]
) -> RecordedGroups:
    """Add a group for each autoscaled pool and zone, or for every one if the trace shows no autoscaler.

    A period has the groups of its whole trace, with the nodes that it begins with. ``where`` names the place of a key.
    """
    whole = trace.whole or trace
    is_fixed = not scaled_pools(whole)
    pools = _named_pools(whole, scaled_pools(whole, is_fixed), options.groups)
    if not pools:
        raise InputError(
            "no pool of the trace can be scaled: its nodes are protected, publish devices, or are named by pods",
            where=where("recorded"),
            hint="leave out --autoscale or 'recorded', and define 'groups' to try an autoscaler",
        )
    for name in options.overrides:
        if name not in pools and name not in map(_undivided_name, pools.values()):
            hint = f"the recorded groups are {', '.join(pools)}"
            raise InputError(f"there is no recorded group {name!r}", where=where("overrides", name), hint=hint)
    overrides = _overrides_by_group(pools, options.overrides)
    is_karpenter = recorded_autoscaler(whole) == "karpenter"
    has_bounds = not (is_karpenter or isinstance(scaler, KarpenterOptions))
    # A limit on the recorded types would only make Karpenter buy the table's others.
    is_on_offer = isinstance(scaler, KarpenterOptions) and price_table(trace) is not None
    present = {node.name for node in cluster_nodes(trace)}
    groups = {}
    successors: dict[str, str] = {}
    for name, pool in pools.items():
        first_nodes = [node for node in pool.nodes if node in present]
        # Recorded sizes are outcomes of the recorded policy. They are bounds only where the autoscaler stopped at them.
        least = min(pool.sizes) if has_bounds and pool.shows_minimum else 0
        is_capped = (is_fixed and not is_on_offer) or (has_bounds and pool.shows_maximum)
        # Karpenter's groups share their reservations instead.
        if capacity_type_of(dict(pool.machine["labels"] or ())) == RESERVED:
            is_capped = not isinstance(scaler, KarpenterOptions)
        most = max(pool.sizes) if is_capped else UNBOUNDED
        groups[name] = _group(pool, overrides[name], (least, most), len(first_nodes), is_karpenter=is_karpenter)
        successors |= {node: f"{name}-{number}" for number, node in enumerate(first_nodes)}
    return RecordedGroups(groups | options.groups, pools, successors)


def _named_pools(trace: Trace, scaled: Sequence[ScaledPool], other_groups: Collection[str]) -> dict[str, ScaledPool]:
    """Name the groups so that their nodes differ from those that stay. Karpenter takes the first of equal price."""
    pools = sorted(scaled, key=_size)
    staying = {name for row in trace.nodes.select(["name", "count"]).to_pylist() for name in node_names(row)}
    staying.difference_update(*(pool.nodes for pool in pools))
    taken = {match[1] for name in staying if (match := re.fullmatch(r"(.*)-\d+", name))}.union(other_groups)
    named: dict[str, ScaledPool] = {}
    for pool in pools:
        name = unused_name(f"{pool.name} {pool.zone} {pool.variant}", taken)
        taken.add(name)
        named[name] = pool
    return named


def unused_name(words: str, taken: Container[str]) -> str:
    """Make a group's name of some words."""
    stem = re.sub(r"[^a-z0-9]+", "-", words.lower())[:_LONGEST_NAME].strip("-")
    name = stem
    number = 1
    while name in taken:
        number += 1
        name = f"{stem}-v{number}"
    return name


def _undivided_name(pool: ScaledPool) -> str:
    return unused_name(f"{pool.name} {pool.zone}", ())


def _variants_of(whole: str, pools: Mapping[str, ScaledPool]) -> list[str]:
    """List the groups into which types and prices have divided the one of this name."""
    return [name for name, pool in pools.items() if pool.variant and _undivided_name(pool) == whole]


def with_variants(scaler: KarpenterOptions, pools: Mapping[str, ScaledPool]) -> KarpenterOptions:
    """Let a NodePool that names a divided group have all its variants."""
    keys = scaler.model_dump()
    for pool in keys["pools"].values():
        pool["groups"] = [part for name in pool["groups"] for part in _variants_of(name, pools) or [name]]
    return KarpenterOptions.model_validate(keys)


def _overrides_by_group(
    pools: Mapping[str, ScaledPool], given: Mapping[str, GroupOverrides]
) -> dict[str, GroupOverrides]:
    """Return each group's overrides. The variants of a pool share its bounds, in proportion to their recorded nodes."""
    overrides = dict.fromkeys(pools, GroupOverrides())
    for whole, keys in given.items():
        parts = {name: len(pools[name].nodes) for name in _variants_of(whole, pools)}
        bounds = keys.model_dump(include={"min", "max"}, exclude_none=True)
        nodes = sum(parts.values())
        for name, own in parts.items():
            shares = {key: bound * own // nodes for key, bound in bounds.items()}
            overrides[name] = keys.model_copy(update=shares)
            bounds = {key: bound - shares[key] for key, bound in bounds.items()}
            nodes -= own
    return overrides | {name: keys for name, keys in given.items() if name in pools}


def _size(pool: ScaledPool) -> tuple[int, float, int]:
    return pool.machine["gpu_count"], pool.machine["cpu_milli"], pool.machine["memory_b"] or 0


def _group(
    pool: ScaledPool, overrides: GroupOverrides, bounds: tuple[int, int], at_start: int, *, is_karpenter: bool
) -> NodeGroup:
    """Build a group. The guessed ``bounds`` give way to those that the user sets."""
    least, most = bounds
    fields: dict[str, Any] = {key: value for key, value in overrides if value is not None}
    fields.setdefault("max", max(most, fields.get("min", 0)))
    fields.setdefault("min", min(least, fields["max"]))
    fields.setdefault("price", pool.machine["price"])
    if pool.start_up_s is not None:
        start_up = round(pool.start_up_s * SECOND) - _reaction_time(pool, is_karpenter=is_karpenter)
        fields.setdefault("start_up", Constant(value=max(start_up, 0)))
    start = min(max(at_start, fields["min"]), fields["max"])
    return NodeGroup(like=pool.nodes[0], start=start, **fields)


def _reaction_time(pool: ScaledPool, *, is_karpenter: bool) -> int:
    """Return the mean time from a pod's creation to the order of its node, which the model adds itself."""
    if is_karpenter:
        return KarpenterOptions().batch_idle_duration
    buffer = GPU_POD_BUFFER if pool.machine["gpu_count"] else POD_BUFFER
    return buffer + ClusterAutoscalerOptions().scan_interval // 2


def groups_table(
    trace: Trace,
    options: AutoscalingOptions,
    groups: Mapping[str, NodeGroup],
    pools: Mapping[str, ScaledPool],
    kept: Mapping[str, Collection[str]],
) -> pa.Table:
    """Build the table ``recorded_groups``. ``kept`` has the nodes that each group's minimum has kept."""
    is_karpenter = recorded_autoscaler(trace.whole or trace) == "karpenter"
    rows = []
    for name, overrides in _overrides_by_group(pools, options.overrides).items():
        pool = pools[name]
        group = groups[name]
        lead = round((pool.join_s or 0) * SECOND) - _reaction_time(pool, is_karpenter=is_karpenter)
        guesses = {
            "kept_nodes": len(kept.get(name, ())) if overrides.min is None else 0,
            "is_max_guessed": int(overrides.max is None and group.max != UNBOUNDED),
            "order_lead_us": max(lead, 0) // 1000,
        }
        rows.append({"group": name, **group.model_dump(include={"min", "max", "start"}), "pool": pool.name, **guesses})
    return pa.Table.from_pylist(rows)


def dropped_lifetimes(trace: Trace, replaced: Container[str]) -> list[WarningRecord]:
    """Warn if groups replace nodes that join or leave, unless these times are those of a recorded cluster."""
    if is_cluster(trace):
        return []
    names = [change.objects[0].name for change in node_changes(trace) if change.action in ("join", "leave")]
    dropped = [name for name in dict.fromkeys(names) if name in replaced]
    if not dropped:
        return []
    text = (
        f"autoscaling drops the join and leave times of {count(len(dropped), 'node', ',')} ({first_of(dropped, 2)}), "
        "so such machines are always on offer; to keep these times, leave out --autoscale or 'recorded'"
    )
    return [WarningRecord("dropped-lifetimes", text, rank=Rank.DECISIVE)]


def without_nodes(source: Source, names: Container[str]) -> Source:
    """Remove some of a trace's nodes, with their changes."""
    objects = [obj for obj in source.objects if not (isinstance(obj, Node | CSINode) and obj.name in names)]
    changes = [change for change in source.node_changes if change.objects[0].name not in names]
    return source._replace(objects=tuple(objects), node_changes=tuple(changes))


def with_daemons_of(recorded: Node, machine: Node) -> Node:
    """Let a machine run the versions of DaemonSets that a recorded node ran."""
    labels = {key: value for key, value in machine.metadata.labels.items() if not key.startswith(DAEMON_LABEL)}
    labels |= {key: value for key, value in recorded.metadata.labels.items() if key.startswith(DAEMON_LABEL)}
    return machine.replaced(metadata=machine.metadata.replaced(labels=labels))


def starting_on(replay: Replay, successors: Mapping[str, str]) -> Replay:
    """Let the pods that begin on recorded nodes begin on the machines that take their place."""

    def changed(arrival: Arrival) -> Arrival:
        if not arrival.nodes:
            return arrival
        return replace(arrival, nodes=tuple(node and successors.get(node, node) for node in arrival.nodes))

    return replay.changed(changed)


def resubmitting_bare_pods(replay: Replay) -> Replay:
    """Mark the pods that are bare only in the replay, so that they neither keep a node nor are lost to a preemption."""

    def marked(pod: Any) -> dict[str, Any]:
        if WAS_BARE in pod.metadata.annotations:
            return {}
        return {"metadata": pod.metadata.replaced(annotations={RESUBMITTED: "true"} | pod.metadata.annotations)}

    def changed(arrival: Arrival) -> Arrival:
        return arrival.with_objects(tuple(with_pods(obj, marked) for obj in arrival.objects))

    return replay.changed(changed)

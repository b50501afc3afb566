"""The node groups of an experiment, and what their nodes cost: table ``node_costs``."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.errors import InputError, nearest
from ksched.experiments.expand import Fragment
from ksched.features.autoscaling.autoscaling import Autoscaling
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.options import AutoscalingOptions, NodeGroup
from ksched.framework import SchedulerConfiguration
from ksched.framework.configure.registry import STRATEGIES, PluginClass, find
from ksched.objects.core.node import Node
from ksched.objects.manifests import parse
from ksched.objects.resources import allocatable_amounts
from ksched.objects.wellknown import ZONE_LABEL
from ksched.runs.replay_options import claims_gpus
from ksched.tables import ExpectedPod
from ksched.traces.nodes import DEFAULT_MAX_PODS


def start_autoscaling(
    cluster: Cluster,
    options: AutoscalingOptions,
    configuration: SchedulerConfiguration,
    strategies: Mapping[str, PluginClass],
    nodes: Callable[[], Iterable[Node]] = tuple,
) -> Autoscaling | None:
    """What ``autoscaling:`` asks for, None where that is nothing.

    ``strategies`` are the descheduler's plugins as ``options`` call them, ``nodes`` gives those that groups are like.
    """
    if not options.groups and options.descheduler is None:
        return None
    known = {node.name: node for node in nodes()}
    shapes = {name: shape_of(name, group, known) for name, group in options.groups.items()}
    chosen = options.descheduler.strategies if options.descheduler is not None else {}
    plugins = [strategies[name].make(args) for name, args in chosen.items()]
    made = Autoscaling(cluster.api, cluster.clock, cluster.streams, options, configuration, shapes, plugins)
    cluster.autoscaling = made
    return made


def shape_of(name: str, group: NodeGroup, known: Mapping[str, Node], *, where: str | None = None) -> Node:
    """What the nodes of a group are like; InputError where it names a node that is not known."""
    if group.like is None:
        shape = parse({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})
    elif group.like in known:
        shape = known[group.like]
    else:
        guess = nearest(group.like, known)
        hint = f"did you mean {guess!r}?" if guess else f"there are {', '.join(sorted(known)[:10]) or 'no nodes'}"
        raise InputError(
            f"node group {name!r} is like node {group.like!r}, which does not exist", where=where, hint=hint
        )
    assert isinstance(shape, Node)
    offered = {"pods": str(DEFAULT_MAX_PODS)} | {key: str(amount) for key, amount in shape.status.allocatable.items()}
    offered |= {key: str(amount) for key, amount in group.resources.items()}
    zone = {} if group.zone is None else {ZONE_LABEL: group.zone}
    status = parse(
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {"capacity": offered}}
    ).status  # type: ignore[attr-defined]
    return shape.replaced(
        metadata=shape.metadata.replaced(labels=shape.metadata.labels | zone | group.labels),
        spec=shape.spec.replaced(taints=(*shape.spec.taints, *(taint.as_taint() for taint in group.taints))),
        status=shape.status.replaced(capacity=status.capacity, allocatable=status.allocatable or status.capacity),
    )


def too_large(cloud: Cloud, pods: Iterable[ExpectedPod]) -> tuple[str, ...]:
    """What to say of pods that would not even fit on an empty node of a group."""
    offers = [allocatable_amounts(cloud.node(name, name).status) for name in cloud.groups]
    count = sum(
        pod.count
        for pod in pods
        if not any(all(offer.get(name, 0) >= least for name, least in pod.info.requests.items()) for offer in offers)
    )
    return (f"autoscaling: {count:,} pods ask for more than a node of any group has",) if count else ()


def node_costs(cloud: Cloud, end_ns: int) -> pa.Table:
    """One row a machine, in order: what it cost an hour, and from when to when."""
    machines = cloud.machines
    return pa.table(
        {
            "node": pa.array([one.name for one in machines], pa.string()),
            "group": pa.array([one.group for one in machines], pa.string()),
            "price_per_hour": pa.array([cloud.price(one.group) for one in machines], pa.float64()),
            "t_from_us": pa.array([one.ordered // 1000 for one in machines], pa.int64()),
            "t_to_us": pa.array(
                [(end_ns if one.returned is None else one.returned) // 1000 for one in machines], pa.int64()
            ),
        }
    )


# The descheduler's plugins of an experiment: found when it is planned, made when it runs.
_KEYS = ("autoscaling", "descheduler", "strategies")


class Located(Protocol):
    """Part of a file that knows its lines."""

    def where(self, path: Sequence[str | int] = ()) -> str: ...


def find_strategies(options: AutoscalingOptions, fragment: Located, base: Path) -> dict[str, PluginClass]:
    """By reference in the file, with its arguments checked; InputError names the line of what is wrong."""
    if options.descheduler is None:
        return {}
    found = {}
    for reference, args in options.descheduler.strategies.items():
        where = fragment.where((*_KEYS, reference))
        found[reference] = find(reference, base=base, where=where, family=STRATEGIES)
        found[reference].make(args, where=where)
    return found


def with_names(cluster: dict[str, Any], found: Mapping[str, PluginClass]) -> dict[str, Any]:
    """The cluster's options with strategies called by their own names, wherever their files are."""
    if not found:
        return cluster
    descheduler = cluster["autoscaling"]["descheduler"]
    named = {found[reference].name: args for reference, args in descheduler["strategies"].items()}
    return cluster | {"autoscaling": cluster["autoscaling"] | {"descheduler": descheduler | {"strategies": named}}}


def place_of(found: PluginClass, base: Path) -> str:
    """A reference that holds in every folder."""
    file, colon, name = found.reference.rpartition(":")
    return f"{(base / file).resolve()}:{name}" if colon and file.endswith(".py") else found.reference


def source_hashes(found: Iterable[PluginClass]) -> dict[str, str]:
    """What identifies the strategies, beside the hashes of the scheduler's plugins."""
    return {f"descheduler {one.name}": one.source_hash() for one in found}


def load_strategies(places: Mapping[str, str]) -> dict[str, PluginClass]:
    """The classes behind what :func:`place_of` gave, by name."""
    return {name: find(place, family=STRATEGIES) for name, place in places.items()}


# Whether an experiment's node groups can be had: found out before the first run.
def check_node_groups(
    options: AutoscalingOptions, replay: Mapping[str, Any], nodes: Callable[[], list[Node]], fragment: Fragment
) -> None:
    """InputError for groups that no replay of this kind can have; ``nodes`` gives all that the trace ever has."""
    where = fragment.where(("autoscaling",))
    if replay["mode"] != "timestamp":
        raise InputError(
            f"nodes that come and go need time, which means nothing in mode {replay['mode']}",
            where=where,
            hint="replay the trace in mode timestamp",
        )
    if claims_gpus(replay) and options.groups:
        raise InputError(
            "nodes of node groups publish no devices to claim", where=where, hint="choose gpus: resource for the replay"
        )
    if any(group.like for group in options.groups.values()):
        known = {node.name: node for node in nodes()}
        for name, group in options.groups.items():
            shape_of(name, group, known, where=fragment.where(("autoscaling", "groups", name)))
    grows = options.scaler is not None
    has_nodes = any(group.max if grows else group.at_start for group in options.groups.values())
    if options.groups and not options.has_trace_nodes and not has_nodes:
        why = "no group may have one" if grows else "groups start with none, and no autoscaler adds to them"
        raise InputError(
            f"there would never be a node: {why}",
            where=fragment.where(("autoscaling", "groups")),
            hint="raise 'max'" if grows else "give groups a 'start', or name a 'scaler'",
        )

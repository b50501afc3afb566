"""Table ``faults``: what failed, and when."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import pyarrow as pa

from ksched.documents import KeyPath
from ksched.errors import InputError, nearest
from ksched.experiments.expand import Fragment
from ksched.features.autoscaling.cloud import GROUP_LABEL
from ksched.features.autoscaling.feature import shape_of
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.faults.injector import FaultRecord
from ksched.features.faults.options import FaultsOptions, Rate, What
from ksched.features.faults.targets import OfMember, OfNodes
from ksched.objects import Node
from ksched.objects.wellknown import ZONE_LABEL
from ksched.runs.cluster_options import ClusterOptions


def fault_table(records: Sequence[FaultRecord]) -> pa.Table:
    """One row per fault that came about, in order of time."""
    ends = [None if record.end_ns is None else record.end_ns // 1000 for record in records]
    return pa.table(
        {
            "t_begin_us": pa.array([record.begin_ns // 1000 for record in records], pa.int64()),
            "t_end_us": pa.array(ends, pa.int64()),
            "kind": pa.array([record.kind for record in records], pa.string()),
            "target": pa.array([record.target for record in records], pa.string()),
        }
    )


# Whether what is to fail is there: found out before the first run, since a slip would make one without faults.
def check_faults(cluster: Mapping[str, Any], mode: str, nodes: Callable[[], list[Node]], fragment: Fragment) -> None:
    """InputError for a fault that cannot come about; ``nodes`` gives all that the trace ever has."""
    options = ClusterOptions.model_validate(cluster)
    if options.faults == FaultsOptions():
        return
    if mode != "timestamp":
        raise InputError(
            f"faults come at times, which mean nothing in mode {mode}",
            where=fragment.where(("faults",)),
            hint="replay the trace in mode timestamp",
        )
    members = options.etcd.members
    dead = {entry.etcd_crash.member for entry in options.faults.schedule if entry.etcd_crash and entry.lasts is None}
    if 2 * len(dead) > members:
        raise InputError(
            "etcd loses most of its members for good, so nothing would ever end",
            where=fragment.where(("faults",)),
            hint="say with 'for' how long they are down",
        )
    for path, what in _entries(options.faults):
        fault = what.fault
        if what.slow_registry is not None and options.images is None:
            raise InputError(
                "the registry cannot be slow: images have no size, and every node has them",
                where=fragment.where(path),
                hint="'cluster: {images: {}}' gives them sizes",
            )
        if isinstance(fault, OfMember) and fault.member > members:
            there = "is one member" if members == 1 else f"are {members} members"
            raise InputError(
                f"there {there} of etcd, and no number {fault.member}",
                where=fragment.where((*path, "member")),
                hint="'cluster: {etcd: {members: 3}}' makes it three",
            )
        if isinstance(fault, OfNodes):
            present = _nodes_there(options.autoscaling, nodes(), fault.node)
            if fault.node or fault.zone or fault.labels:
                _check_nodes(fault, present, fragment, path)
            label = what.together if isinstance(what, Rate) else None
            if label is not None and not any(label in node.metadata.labels for node in present):
                raise InputError(f"no node has the label {label}", where=fragment.where((*path[:-1], "together")))


def _entries(faults: FaultsOptions) -> Iterator[tuple[KeyPath, What]]:
    for key, entries in (("schedule", faults.schedule), ("rates", faults.rates)):
        for number, entry in enumerate(entries):
            yield ("faults", key, number, entry.kind), entry


def _nodes_there(scaling: AutoscalingOptions, of_trace: list[Node], asked: str | None) -> list[Node]:
    """The nodes of the trace, if they are there, and one of each node group: the one ``asked`` for, if it has that."""
    there = list(of_trace) if scaling.has_trace_nodes else []
    known = {node.name: node for node in of_trace}
    for group, options in scaling.groups.items():
        shape = shape_of(group, options, known)
        name = asked if asked and re.fullmatch(re.escape(group) + r"-\d+", asked) else f"{group}-0"
        labels = shape.metadata.labels | {GROUP_LABEL: group}
        there.append(shape.replaced(metadata=shape.metadata.replaced(name=name, labels=labels)))
    return there


def _check_nodes(fault: OfNodes, nodes: list[Node], fragment: Fragment, path: KeyPath) -> None:
    if any(fault.means(node) for node in nodes):
        return
    wanted = [((*path, "node"), "node", fault.node, {node.name for node in nodes})] if fault.node else []
    labels = {ZONE_LABEL: fault.zone, **fault.labels} if fault.zone else fault.labels
    for label, value in labels.items():
        where = (*path, "zone") if label == ZONE_LABEL and fault.zone else (*path, "labels", label)
        what = "zone" if where[-1] == "zone" else f"node with {label}:"
        wanted.append(
            (where, what, value, {node.metadata.labels[label] for node in nodes if label in node.metadata.labels})
        )
    for where, what, value, known in wanted:
        if value not in known:
            guess = nearest(str(value), known)
            listed = ", ".join(sorted(known)[:10]) or "none: no node has such a label"
            raise InputError(
                f"there is no {what} {value!r}",
                where=fragment.where(where),
                hint=f"did you mean {guess!r}?" if guess else f"there are {listed}" if known else listed,
            )
    raise InputError("no node is all of this at once", where=fragment.where(path))


# Whether rules for checkpoints are about any pod: found out before the first run, as a slip would waste all work.
def check_checkpoints(
    faults: Mapping[str, Any], expand: str | None, queues: Callable[[], list[str]], fragment: Fragment
) -> None:
    """InputError for a kind or queue that no pod has; ``queues`` gives those of the trace."""
    kinds = ("Pod",) if expand == "pods" else ("Job", "ReplicaSet", "Pod")
    for number, rule in enumerate(faults["checkpoints"]):
        path = ("faults", "checkpoints", number)
        if rule["kind"] is not None and rule["kind"] not in kinds:
            bare = expand == "pods" and rule["kind"] in ("Job", "ReplicaSet")
            raise InputError(
                f"no pod of this replay belongs to a {rule['kind']!r}",
                where=fragment.where((*path, "kind")),
                hint="'expand: pods' makes bare pods: leave 'kind' out" if bare else f"kinds are {', '.join(kinds)}",
            )
        if rule["queue"] is not None and rule["queue"] not in (known := queues()):
            guess = nearest(rule["queue"], known)
            listed = f"there are {', '.join(sorted(known)[:10])}" if known else "the trace names none"
            raise InputError(
                f"there is no queue {rule['queue']!r}",
                where=fragment.where((*path, "queue")),
                hint=f"did you mean {guess!r}?" if guess else listed,
            )

"""Validate and inject the faults of a cluster, and record the tables ``faults`` and ``losses``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.common.documents import KeyPath
from ksched.common.nouns import did_you_mean
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.errors import InputError
from ksched.features.faults.kinds import ApiserverRestart, OfMember, OfNodes
from ksched.features.faults.options import FaultsOptions, FaultSpec, Rate
from ksched.objects import Node, allocatable_amounts
from ksched.objects.wellknown import ZONE_LABEL
from ksched.runs.feature import Feature, Setup
from ksched.runs.jobs.run_end import SETTLE
from ksched.runs.recording.recorder import Recorder
from ksched.tables import SpecInfo
from ksched.traces import Trace
from ksched.traces.replaying.pod_metadata import label_text
from ksched.units import HOUR, MINUTE

if TYPE_CHECKING:
    from ksched.features.faults.injector import FaultRecord


class FaultsFeature(Feature[FaultsOptions]):
    """Injects faults, and gives the job ledger its checkpoint rules."""

    key, options_type, default = "faults", FaultsOptions, FaultsOptions()
    description = "failures and checkpoints"
    changes_nodes = True
    _repaired_at = 0

    def check(self, replay: Mapping[str, Any]) -> None:
        self.require_timed_replay(replay)
        _check_targets(self.setup)
        _check_checkpoints(self.setup, replay["expand"])

    def needs_modelled_scheduler(self) -> str | None:
        for entry in (*self.options.schedule, *self.options.rates):
            fault = entry.fault
            if isinstance(fault, OfMember | ApiserverRestart) or getattr(fault, "component", None) == "scheduler":
                return f"the fault {entry.kind} of the control plane"
        return None

    def needs_full_model(self) -> str | None:
        return "a fault is not the crash of a node that comes back" if self.options.study_control_plane else None

    def attach(self, cluster: Cluster) -> None:
        if self.options.checkpoints and self.setup.replay is None:
            raise InputError(
                "checkpoints apply to the jobs of a trace, and this cluster replays none",
                where=self.setup.where((self.key, "checkpoints")),
                hint="remove the key, or use it in an experiment",
            )

    def start(self, cluster: Cluster) -> None:
        from ksched.features.faults.injector import Faults

        self.injector = Faults(cluster, self.options)

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        recorder.ledger.progress.rules = self.options.checkpoints
        self._ledger = recorder.ledger

    def busy_until(self, now: int, idle_since: int, waiting: Sequence[SpecInfo]) -> int:
        # Recurring faults never end, so those that begin much later are not waited for.
        may_fit = any(
            all(amount <= size.get(name, 0) for name, amount in pod.requests.items())
            for size in self._node_sizes
            for pod in waiting
        )
        if now <= idle_since + (24 * HOUR if may_fit else SETTLE):
            self._repaired_at = self.injector.over_at
        return self._repaired_at

    def observed_until(self, horizon: int | None) -> int:
        if horizon is not None and (self.options.rates or self._is_permanent):
            return horizon
        # The cluster needs some time to notice a crash, and to recover after a repair.
        return max((entry.at + (entry.lasts or 0) + SETTLE for entry in self.options.schedule), default=0)

    @property
    def _is_permanent(self) -> bool:
        return any(entry.lasts is None for entry in self.options.schedule)

    @cached_property
    def _node_sizes(self) -> list[Mapping[str, int]]:
        return [allocatable_amounts(node.status) for node in self.setup.possible_nodes()]

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        texts = [
            f"faults: no {entry.kind} at {entry.at / MINUTE:g} min: "
            + (f"the run was over at {end_ns / MINUTE:.1f} min" if entry.at > end_ns else "no target matched")
            for entry in self.injector.missed.values()
        ]
        return of_kind("missed-fault", [*texts, *self._describe_open_end(end_ns)], Rank.DECISIVE)

    def _describe_open_end(self, end_ns: int) -> Iterator[str]:
        """Say where the outages of services depend on an end of the run that nobody chose."""
        if self.setup.replay is None or self.setup.replay.get("horizon") is not None:
            return
        if not self._ledger.has_endless_replicas():
            return
        end = f"the run was over at {end_ns / MINUTE:.1f} min; set replay.horizon to choose when it ends"
        if self.options.rates and not self.injector.records:
            yield f"faults: no random fault occurred, since {end}"
        elif self._is_permanent and any(replica.is_endless for replica in self._ledger.unsettled):
            yield f"faults: a service still lacked replicas after a permanent crash when {end}"

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {"faults": fault_table(self.injector.records), "losses": self._ledger.losses.to_arrow()}


FEATURE = FaultsFeature


def fault_table(records: Sequence[FaultRecord]) -> pa.Table:
    """Tabulate the injected faults in order of time."""
    ends = [None if record.end_ns is None else record.end_ns // 1000 for record in records]
    return pa.table(
        {
            "t_begin_us": pa.array([record.begin_ns // 1000 for record in records], pa.int64()),
            "t_end_us": pa.array(ends, pa.int64()),
            "kind": pa.array([record.kind for record in records], pa.string()),
            "target": pa.array([record.target for record in records], pa.string()),
            "nodes": pa.array([record.nodes for record in records], pa.list_(pa.string())),
        }
    )


def _check_targets(setup: Setup) -> None:
    """Raise InputError for a fault that has no target: a typo would silently give a run without it."""
    options, nodes = setup.options, cache(setup.possible_nodes)  # loads the trace
    members = options.etcd.members
    dead = {entry.etcd_crash.member for entry in options.faults.schedule if entry.etcd_crash and entry.lasts is None}
    if 2 * len(dead) > members:
        raise InputError(
            "etcd loses quorum permanently, so the run would never end",
            where=setup.where(("faults",)),
            hint="set the duration of the outage with 'for'",
        )
    for path, spec in _entries(options.faults):
        fault = spec.fault
        if spec.slow_registry is not None and options.images is None:
            raise InputError(
                "the registry cannot be slow: images have no size, and every node has them",
                where=setup.where(path),
                hint="'cluster: {images: {}}' gives them sizes",
            )
        if isinstance(fault, OfMember) and fault.member > members:
            count_text = "is one member" if members == 1 else f"are {members} members"
            raise InputError(
                f"there {count_text} of etcd, and no number {fault.member}",
                where=setup.where((*path, "member")),
                hint="'cluster: {etcd: {members: 3}}' makes it three",
            )
        if isinstance(fault, OfNodes):
            present = [_named_as(node, fault.node) for node in nodes()]
            if fault.node or fault.zone or fault.labels:
                _check_nodes(fault, present, setup, path)
            label = spec.together if isinstance(spec, Rate) else None
            if label is not None and not any(label in node.metadata.labels for node in present):
                raise InputError(f"no node has the label {label}", where=setup.where((*path[:-1], "together")))


def _entries(faults: FaultsOptions) -> Iterator[tuple[KeyPath, FaultSpec]]:
    for key, entries in (("schedule", faults.schedule), ("rates", faults.rates)):
        for number, entry in enumerate(entries):
            yield ("faults", key, number, entry.kind), entry


def _named_as(node: Node, name: str | None) -> Node:
    """Give an example node (one with a ``generateName``) this name, if a node like it may get it."""
    prefix = node.metadata.generate_name
    if name and prefix and re.fullmatch(re.escape(prefix) + r"\d+", name):
        return node.replaced(metadata=node.metadata.replaced(name=name))
    return node


def _queues(trace: Trace) -> list[str]:
    return list(map(label_text, trace.workloads["queue"].cast("string").unique().drop_null().to_pylist()))


def _check_nodes(fault: OfNodes, nodes: list[Node], setup: Setup, path: KeyPath) -> None:
    if any(fault.means(node) for node in nodes):
        return
    wanted = [((*path, "node"), "node", fault.node, {node.name for node in nodes})] if fault.node else []
    labels = {ZONE_LABEL: fault.zone, **fault.labels} if fault.zone else fault.labels
    for label, value in labels.items():
        location = (*path, "zone") if label == ZONE_LABEL and fault.zone else (*path, "labels", label)
        noun = "zone" if location[-1] == "zone" else f"node with {label}:"
        wanted.append(
            (location, noun, value, {node.metadata.labels[label] for node in nodes if label in node.metadata.labels})
        )
    for location, noun, value, known in wanted:
        if value not in known:
            listed = ", ".join(sorted(known)[:10]) or "none: no node has such a label"
            raise InputError(
                f"there is no {noun} {value!r}",
                where=setup.where(location),
                hint=did_you_mean(str(value), known) or (f"there are {listed}" if known else listed),
            )
    raise InputError("no node matches all selectors", where=setup.where(path))


def _check_checkpoints(setup: Setup, expand: str) -> None:
    """Raise InputError for a kind or queue that no pod has: a typo would silently waste all work."""
    kinds = ("Pod",) if expand == "pods" else ("Job", "ReplicaSet", "Pod")
    for number, rule in enumerate(setup.options.faults.checkpoints):
        path = ("faults", "checkpoints", number)
        if rule.kind is not None and rule.kind not in kinds:
            bare = expand == "pods" and rule.kind in ("Job", "ReplicaSet")
            raise InputError(
                f"no pod of this replay belongs to a {rule.kind!r}",
                where=setup.where((*path, "kind")),
                hint="'expand: pods' makes bare pods: leave 'kind' out" if bare else f"kinds are {', '.join(kinds)}",
            )
        if rule.queue is not None and rule.queue not in (known := _queues(setup.trace())):
            listed = f"there are {', '.join(sorted(known)[:10])}" if known else "the trace names none"
            raise InputError(
                f"there is no queue {rule.queue!r}",
                where=setup.where((*path, "queue")),
                hint=did_you_mean(rule.queue, known) or listed,
            )

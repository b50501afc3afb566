"""A cluster's initial objects and later arrivals, built from a trace."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, KubeObject, Namespace, Node, PodDisruptionBudget, gpu_request
from ksched.objects.gpu import allowed_models
from ksched.objects.machinery.base import forget_results
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.runs.feature import Setup
from ksched.runs.recording.samples import Shape
from ksched.runs.replay_options import claims_gpus, depends_on_seed, make_replay
from ksched.runs.run_spec import RunSpec, TraceWindow
from ksched.tables import ExpectedPod, compile_spec
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import (
    BudgetChange,
    Daemon,
    budget_changes,
    daemons,
    idle_owner,
    is_replaced,
    recorded_objects,
)
from ksched.traces.kubernetes.scheduler_names import with_profiles
from ksched.traces.recorded.scaled_pools import recorded_autoscaler
from ksched.traces.replaying.gpu_claims import claimable, claimable_node
from ksched.traces.replaying.nodes import NodeChange, cluster_nodes, node_changes, published_objects
from ksched.traces.replaying.replay import Arrival, Replay
from ksched.traces.replaying.specs import priority_classes, shapes_of
from ksched.traces.replicates import build_trace, cut_window
from ksched.traces.times import starts_late
from ksched.traces.trace import forget_traces, per_trace


class Source(NamedTuple):
    """The initial ``objects`` of a cluster and, for a trace, its arrivals, node changes and DaemonSets."""

    objects: tuple[KubeObject, ...]
    replay: Replay | None = None
    node_changes: tuple[NodeChange, ...] = ()
    daemons: tuple[Daemon, ...] = ()
    autoscaler: str | None = None
    """The autoscaler whose recorded decisions the nodes follow."""
    budget_changes: tuple[BudgetChange, ...] = ()
    predecessors: Mapping[str, str] = {}
    """For each first machine of a node group, the recorded node whose place it takes."""
    rejected: tuple[tuple[Arrival, str], ...] = ()
    """The arrivals that have left the replay since they could never run, in order, each with the reason."""

    def budget_specs(self) -> list[PodDisruptionBudget]:
        """List a budget for each spec that applies at any time. They are numbered, since several may share a name."""
        states = (*self.objects, *(change.new for change in self.budget_changes))
        return [
            obj.replaced(metadata=obj.metadata.replaced(name=str(number)))
            for number, obj in enumerate(states)
            if isinstance(obj, PodDisruptionBudget)
        ]

    def nodes(self) -> list[Node]:
        """List the initial nodes."""
        return [obj for obj in self.objects if isinstance(obj, Node)]


_MAX_KEPT_PODS = 4096
"""The arrivals of a kept trace stay in memory up to this size."""
_kept: dict[tuple[str, str, TraceWindow | None], Trace] = {}
_MAX_PLANNED_ROWS = 400_000
_ROWS_OF_OVERHEAD = 2000
_planned: dict[tuple[str, str, str | TraceWindow], tuple[Trace, int]] = {}
"""The traces that were loaded for a plan and not yet for a run, with their sizes in rows."""


def pass_to_runs(source: str, edits: str, trace: Trace, window: TraceWindow | None = None) -> None:
    """Keep a trace or window of a plan, so that runs in this process need not build it again. Space is limited."""
    rows = sum((trace.whole or trace).manifest.rows.values()) + _ROWS_OF_OVERHEAD
    if rows > _MAX_PLANNED_ROWS:
        return
    trace.tables()  # the hash must cover all that a run will read
    _planned[source, edits, window or trace.content_hash] = (trace, rows)
    while sum(size for _, size in _planned.values()) > _MAX_PLANNED_ROWS:
        del _planned[next(iter(_planned))]


def keep_trace(spec: RunSpec) -> None:
    """Keep a run's trace loaded for the life of this process. Otherwise only the last one is."""
    trace = _kept[spec.trace_source, spec.trace_edits, spec.trace_window] = trace_of(spec)
    trace.kept_results = trace.kept_results or {}


def trace_of(spec: RunSpec) -> Trace:
    """Load a run's trace, apply its edits and cut its window."""
    window = spec.trace_window
    if _kept and (kept := _kept.get((spec.trace_source, spec.trace_edits, window))) is not None:
        return kept
    content_hash = spec.trace["content_hash"] if window is None else window.whole_hash
    whole = _load(spec.trace_source, spec.trace_edits, spec.data, content_hash, spec.trace.get("source_hash"))
    return whole if window is None else _cut(spec.trace_source, spec.trace_edits, whole, window)


@lru_cache(maxsize=1)
def _load(source: str, edits: str, data: Path | None, content_hash: str, source_hash: str | None) -> Trace:
    """Build a trace. The hashes only key the cache, so that a rewritten trace is read again."""
    # Drop results cached for the previous trace: a sweep has many traces.
    forget_results()
    _cut.cache_clear()
    planned = _planned.pop((source, edits, content_hash), None)
    return build_trace(source, edits, data) if planned is None else planned[0]


@lru_cache(maxsize=1)
def _cut(source: str, edits: str, whole: Trace, window: TraceWindow) -> Trace:
    planned = _planned.pop((source, edits, window), None)
    return cut_window(whole, window.begin_us, window.end_us, window.keeps_times) if planned is None else planned[0]


def release_trace(trace: Trace) -> None:
    """Free the memory of a trace and of what was built from it. The next run loads it again."""
    _load.cache_clear()
    _cut.cache_clear()
    forget_traces()
    forget_results()
    trace.unload()


def scheduled_trace(setup: Setup) -> Trace:
    """Return a run's trace, in which recorded pods name their profile if the policy has it."""
    trace = setup.trace()
    if setup.scheduler is not None:
        trace = with_profiles(trace, (profile.scheduler_name for profile in setup.scheduler.profiles))
    return trace


def setup_source(setup: Setup, *, direct: bool) -> Source:
    """Return the objects of the trace that a run replays, for the direct path or the full model."""
    assert setup.replay is not None
    seed = setup.seed if depends_on_seed(setup.replay) else 0
    trace = scheduled_trace(setup)
    return trace_source(trace, json.dumps(setup.replay, sort_keys=True), seed, direct and setup.is_timed)


@per_trace
def trace_source(trace: Trace, options: str, seed: int, rows: bool = False) -> Source:
    """Build the objects of a trace. They are immutable, so runs that differ only in policy share them."""
    named = json.loads(options)
    replay = make_replay(trace, named, seed, rows=rows)
    if trace.kept_results is not None and replay.pods <= _MAX_KEPT_PODS:
        replay = replay.kept()
    nodes = cluster_nodes(trace, max_pods=named["max_pods"], ranks=replay.node_ranks)
    at_start: Sequence[KubeObject] = nodes
    changes = node_changes(trace, max_pods=named["max_pods"]) if replay.mode == "timestamp" else []
    objects = recorded_objects(trace)
    # A table that was joined with a history may share its namespaces.
    stored = {(obj.KIND, obj.key) for obj in objects}
    objects += tuple(obj for obj in replay.owners if (obj.KIND, obj.key) not in stored)
    daemon_sets = daemons(trace, claims=claims_gpus(named))
    if starts_late(trace):
        lasting = (daemon for daemon in daemon_sets if daemon.end_ns is None or daemon.end_ns > 0)
        daemon_sets = [daemon._replace(begin_ns=max(daemon.begin_ns, 0)) for daemon in lasting]
    if claims_gpus(named):
        templates = shapes_of(trace).gpu_templates()
        namespaces = sorted({obj.name for obj in objects if isinstance(obj, Namespace)} - {DEFAULT_NAMESPACE})
        copies = [one.replaced(metadata=one.metadata.replaced(namespace=n)) for n in namespaces for one in templates]
        at_start = claimable(nodes, [*templates, *copies])
        changes = [
            change._replace(objects=(*claimable_node(node, templates), *change.objects[1:]))
            for change in changes
            for node in change.objects
            if isinstance(node, Node)
        ]
    if replay.mode == "timestamp":
        owners: list[KubeObject] = [one.daemon_set for one in daemon_sets if not one.begin_ns]
    else:
        daemon_sets = [daemon for daemon in daemon_sets if not is_replaced(trace, daemon)]
        owners = list(map(idle_owner, daemon_sets))
    published = published_objects(trace) if replay.node_ranks is None else ()
    initial = (*priority_classes(trace), *objects, *at_start, *published, *owners)
    budgets = tuple(budget_changes(trace)) if replay.mode == "timestamp" else ()
    return Source(initial, replay, tuple(changes), tuple(daemon_sets), recorded_autoscaler(trace), budgets)


@per_trace
def expected_pods(trace: Trace) -> tuple[ExpectedPod, ...]:
    """Return the request shapes among the pods of a trace and how often each occurs."""
    distinct = shapes_of(trace)
    return tuple(
        ExpectedPod(compile_spec(distinct.spec(number)), int(distinct.count[number])) for number in range(len(distinct))
    )


@per_trace
def shapes(trace: Trace) -> dict[Shape, int]:
    """Return the same request shapes in the form that :class:`StateSampler` takes."""
    distinct = shapes_of(trace)
    devices: list[tuple[int, int, tuple[str, ...]]] = []
    for spec in distinct.templates():
        gpu = gpu_request(spec)
        models = tuple(sorted(set(allowed_models(spec))))
        devices.append((gpu.count, gpu.milli, models) if gpu else (0, 0, models))
    columns = (*map(distinct.requests, (CPU, MEMORY, EPHEMERAL_STORAGE)), distinct.template, distinct.count)
    counts: Counter[Shape] = Counter()
    for cpu, memory, disk, template, count in zip(*(values.tolist() for values in columns), strict=True):
        gpus, milli, models = devices[template]
        counts[Shape(cpu, memory, gpus, milli, models, disk)] += count
    return dict(counts)

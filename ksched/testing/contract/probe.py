"""Call a single plugin outside any profile, with results that compare by ``==`` and a watchdog for hangs.

Answers are keyed by node name, so that an answer about permuted nodes or about some of them compares with the whole.
"""

from __future__ import annotations

import ctypes
import math
import threading
import time
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np

from ksched.framework.cycle import Cycle, NodeLocalCycle, NodeLocalPod
from ksched.framework.decide.columns import FilterColumn, ScoreColumn
from ksched.framework.decide.evaluation import PreFilterOutcome, merge
from ksched.framework.decide.plain import raw_scores_of, scores_of, wants_score
from ksched.framework.decide.signatures import local_wants_score
from ksched.framework.decide.verdicts import Verdicts
from ksched.framework.diagnostics.mistakes import check_assigned_hooks, check_methods
from ksched.framework.extensions.batch_plan import checked_rows
from ksched.framework.listers import Listers
from ksched.framework.plugin_record import read_plugin
from ksched.framework.queue import QueuedPod
from ksched.framework.queue_view import Batch
from ksched.objects import KubeObject, Node, Pod
from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.arrays import AnyArray, BoolArray, IntArray
from ksched.tables.factories import make_table

SEED = 20240501
NOW = 1_700_000_000_000_000_000

Verdict = tuple[str, tuple[str, ...]] | None
"""(code, reasons), None where the node passes."""


@dataclass
class Answer:
    """A plugin's results for a pod; None for an extension point it does not implement."""

    pre_filter: PreFilterOutcome | None = None
    filter: dict[str, Verdict] | None = None
    raw: dict[str, int | float] | None = None

    def only(self, names: Sequence[str]) -> Answer:
        """Restrict the results to some nodes."""
        kept = Answer(self.pre_filter)
        kept.filter = {name: self.filter[name] for name in names} if self.filter is not None else None
        kept.raw = {name: self.raw[name] for name in names if name in self.raw} if self.raw is not None else None
        return kept


class CallArgs(NamedTuple):
    """The first two arguments of a plugin's methods: the cycle, and the pod as the plugin may see it."""

    cycle: Cycle
    pod: PodView


class Probe:
    """Calls one plugin instance as the framework would."""

    def __init__(self, plugin: Any, objects: Listers | None = None) -> None:
        self.plugin = plugin
        record = read_plugin(plugin)
        self.record = replace(record, scale=record.scale_at("score", weights=[1]))
        """As that of a policy's only score."""
        self.objects = objects if objects is not None else Listers()
        self.node_local = self.record.node_local

    def has(self, *methods: str) -> bool:
        """Return whether the plugin has one of ``methods``."""
        return not self.record.hooks.isdisjoint(methods)

    def args(self, table: NodeTable, pod: PodView) -> CallArgs:
        """Return a new cycle and the pod as the plugin may see it."""
        if self.node_local:
            name = self.record.name
            return CallArgs(NodeLocalCycle(name), NodeLocalPod(pod, name, dict(pod.labels)))
        return CallArgs(self.cycle(table, pod), pod)

    def cycle(self, table: NodeTable, pod: PodView) -> Cycle:
        """Return a new cycle with access to the whole cluster."""
        cycle = Cycle(table, pod, now=NOW, seed=SEED, objects=self.objects)
        cycle.plugin = self.record.name
        return cycle

    @np.errstate(divide="ignore", invalid="ignore")  # non-finite scores are reported by validation
    def answer(self, table: NodeTable, pod: PodView, rows: IntArray | None = None) -> Answer:
        """Run PreFilter, Filter, PreScore and Score over ``rows`` (None: all nodes)."""
        args = self.args(table, pod)
        answer = Answer(self.pre_filter(args))
        view = NodeView(table, rows)
        passing = np.ones(len(view), dtype=np.bool_)
        if answer.pre_filter is not None and answer.pre_filter.status is not None:
            return answer
        if self.has("filter") and not (answer.pre_filter and answer.pre_filter.skipped):
            codes, answer.filter = self.filter(args, view)
            passing = codes == 0
        if self.has("score"):
            # Only node-local plugins are called with infeasible rows.
            chosen = view if self.node_local else NodeView(table, view.rows[passing])
            if not len(chosen):  # the scheduler never scores then
                answer.raw = {}
            elif self._wants_score(table, args, chosen):
                raw = raw_scores_of(self.record, args, chosen)
                answer.raw = dict(zip(chosen.names.tolist(), _comparable(raw), strict=True))
        return answer

    def _wants_score(self, table: NodeTable, args: CallArgs, nodes: NodeView) -> bool:
        if isinstance(args.cycle, NodeLocalCycle) and isinstance(args.pod, NodeLocalPod):
            return local_wants_score(self.record, args.cycle, args.pod, table)
        return wants_score(self.record, args, nodes)

    def pre_filter(self, args: CallArgs) -> PreFilterOutcome | None:
        """Run PreFilter; return None if the plugin has none."""
        if not self.has("pre_filter"):
            return None
        return merge([(self.record, self.record.call("pre_filter", *args))])

    def filter(self, args: CallArgs, view: NodeView) -> tuple[np.ndarray[Any, Any], dict[str, Verdict]]:
        """Run Filter and return verdict ids (0 passes) and verdicts by node name."""
        verdicts = Verdicts()
        encoded = verdicts.encode(self.record, 0, self.record.call("filter", *args, view), len(view))
        codes = encoded if encoded is not None else np.zeros(len(view), dtype=np.int32)
        return codes, _by_name(view, codes, verdicts)

    @np.errstate(divide="ignore", invalid="ignore")
    def normalized(self, table: NodeTable, pod: PodView, rows: IntArray) -> dict[str, float] | None:
        """Return normalised scores of ``rows``; raise PluginError for an invalid one. None if Score is skipped."""
        args = self.args(table, pod)
        self.pre_filter(args)
        if not self.has("score") or not len(rows) or not wants_score(self.record, args, NodeView(table, rows)):
            return None
        nodes = NodeView(table, rows)
        scores = scores_of(self.record, 1, args, nodes, rows).scores
        return dict(zip(table.names()[rows].tolist(), scores.tolist(), strict=True))

    def signature(self, table: NodeTable, pod: PodView) -> Hashable:
        """Return the plugin's narrowed signature, or everything a node-local plugin may see of a pod."""
        if self.has("signature"):
            key: Hashable = self.record.call("signature", self.args(table, pod).pod)
            return key
        return (id(pod.info), pod.priority, pod.namespace, tuple(sorted(pod.labels.items())))


def ask(
    plugin: Any,
    pod: Pod,
    nodes: Iterable[Node],
    placed: Iterable[tuple[Pod, str]] = (),
    objects: Iterable[KubeObject] = (),
) -> Answer:
    """Run one plugin's PreFilter, Filter, PreScore and Score for a pod, without a scheduler.

    Args:
        plugin: A plugin instance.
        pod: The pod to place.
        nodes: The nodes of the cluster.
        placed: Running pods, as (pod, node name) pairs.
        objects: Other objects of the cluster, such as claims, volumes and services.

    Returns:
        The plugin's filter statuses and raw scores by node name.

    Raises:
        InputError: A hook cannot take its arguments.
        PluginError: The plugin raised an exception or returned an invalid result.

    Examples:
        >>> from ksched.testing import ask, make_node, make_pod
        >>> from ksched_plugins.examples.free_memory import FreeMemory
        >>> ask(FreeMemory(), make_pod(), [make_node("a"), make_node("b")], [(make_pod("x", memory="8Gi"), "a")]).raw
        {'a': 50, 'b': 100}
    """
    probe = Probe(plugin, Listers(objects))
    check_methods(type(plugin), probe.record.name)
    check_assigned_hooks(plugin, probe.record.name)
    return probe.answer(make_table(nodes, placed), PodView(pod))


class CachedColumns:
    """A node-local plugin's cached columns for one pod, refreshed as the framework refreshes them."""

    def __init__(self, probe: Probe, table: NodeTable, pod: PodView) -> None:
        self._table = table
        args = probe.args(table, pod)
        assert isinstance(args.cycle, NodeLocalCycle) and isinstance(args.pod, NodeLocalPod)
        outcome = probe.pre_filter(args)
        stopped = outcome is not None and (outcome.status is not None or bool(outcome.skipped))
        self._verdicts = Verdicts()
        self._filter = (
            FilterColumn(table, probe.record, args.pod, args.cycle, self._verdicts, 0)
            if probe.has("filter") and not stopped
            else None
        )
        rejected = outcome is not None and outcome.status is not None
        scores = probe.has("score") and not rejected and wants_score(probe.record, args, NodeView(table))
        self._score = ScoreColumn(table, probe.record, args.pod, args.cycle) if scores else None

    @np.errstate(divide="ignore", invalid="ignore")
    def answer(self) -> Answer:
        """Return the refreshed columns in the form of :meth:`Probe.answer`, without PreFilter."""
        view = NodeView(self._table)
        answer = Answer()
        if self._filter is not None:
            self._filter.refresh()
            answer.filter = _by_name(view, self._filter.codes, self._verdicts)
        if self._score is not None:
            self._score.refresh()
            answer.raw = dict(zip(view.names.tolist(), _comparable(self._score.raw), strict=True))
        return answer


def _by_name(view: NodeView, codes: np.ndarray[Any, Any], verdicts: Verdicts) -> dict[str, Verdict]:
    return {
        name: (verdicts[code].code.value, tuple(sorted(verdicts[code].reasons))) if code else None
        for name, code in zip(view.names.tolist(), codes.tolist(), strict=True)
    }


def _comparable(raw: AnyArray) -> list[int | float]:
    """Convert scores to Python numbers, with one shared NaN object so that results compare equal."""
    return [math.nan if score != score else score for score in raw.tolist()]


def fitting(table: NodeTable, pod: PodView) -> BoolArray:
    """Return the nodes that have enough free resources for a pod."""
    nodes = NodeView(table)
    passes = nodes.free("pods") > 0
    for resource, amount in pod.requests.items():
        passes &= (nodes.room_for((resource,))[0] >= amount) | (amount == 0)
    return passes


def waiting(table: NodeTable, pods: Sequence[PodView]) -> Batch:
    """Build a batch in which a pod fits every node with enough free resources."""
    return Batch([("active", QueuedPod(pod, NOW)) for pod in pods], NOW, lambda pod: fitting(table, pod))


@np.errstate(divide="ignore", invalid="ignore")
def planned(instance: Any, table: NodeTable, pods: Batch) -> list[int]:
    """Run Place and return the planned rows; raise PluginError for an invalid plan."""
    plugin = read_plugin(instance)
    cycle = Probe(plugin).cycle(table, pods[0])
    return checked_rows(plugin, plugin.call("place", cycle, pods, NodeView(table)), len(pods), table.n)


TOO_LONG_S = 20.0
"""Timeout of one plugin call, which normally takes milliseconds."""


class TakesTooLong(Exception):
    """Raised inside a call that does not end."""

    def __str__(self) -> str:
        return f"no answer after {TOO_LONG_S:.0f} s: an endless loop?"


class Watchdog:
    """A context that raises :class:`TakesTooLong` in its thread if one of successive plugin calls does not end."""

    def __init__(self) -> None:
        self.begun = time.monotonic()
        self._done = threading.Event()

    def next(self) -> None:
        """Restart the timer for the next call."""
        self.begun = time.monotonic()

    def _watch(self, thread: int) -> None:
        while not self._done.wait(min(1.0, TOO_LONG_S / 4)):
            if time.monotonic() - self.begun > TOO_LONG_S:
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(TakesTooLong))
                return

    def __enter__(self) -> Watchdog:
        threading.Thread(target=self._watch, args=(threading.get_ident(),), daemon=True).start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._done.set()

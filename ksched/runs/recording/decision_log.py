"""Table ``decisions``: every scheduling attempt; table ``events``: events of pods that found no node."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from itertools import accumulate, chain

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from ksched.framework import Candidate, Decision, Rejection
from ksched.framework.decide.verdicts import Verdicts
from ksched.framework.decisions import Tally
from ksched.runs.recording.columns import BLOCK, ROWS, Labels, Lengths, TableFile, integers

REJECTION_TYPE = pa.struct(
    [pa.field("plugin", pa.string()), pa.field("reason", pa.string()), pa.field("nodes", pa.int32())]
)

Ints = npt.NDArray[np.int64]

_TALLIED = -1


class RejectionLog:
    """Column ``rejections`` of the table ``decisions``: rejected nodes per plugin and reason.

    Retries of a pending pod mostly have equal rejections, which are stored once. The counts of placed pods differ
    every time, so they remain tallies (nodes by verdict) and are converted in bulk when the table is built.
    """

    def __init__(self) -> None:
        self._distinct: dict[tuple[Rejection, ...], int] = {(): 0}
        self._which = array("q")
        """By decision, the position of its rejections in ``_distinct``, or _TALLIED."""
        self._tallies = TallyLog()

    def extend(self, decisions: Iterable[Decision]) -> None:
        """Record the rejections of some decisions."""
        tallies = []
        for decision in decisions:
            if decision.node is not None and decision.tally is not None:
                tallies.append(decision.tally)
                self._which.append(_TALLIED)
            else:
                self._which.append(self._distinct.setdefault(decision.rejections, len(self._distinct)))
        self._tallies.extend(tallies)

    def to_arrow(self) -> pa.Array:
        """Return list<struct<plugin, reason, nodes>> by decision."""
        distinct = list(self._distinct)
        flat = list(chain.from_iterable(distinct))
        distinct_lists = _lists(
            np.array([0, *accumulate(map(len, distinct))], dtype=np.int64),
            pa.array([rejection.plugin for rejection in flat], pa.string()),
            pa.array([rejection.reason for rejection in flat], pa.string()),
            np.array([rejection.nodes for rejection in flat], dtype=np.int64),
        )
        indexes = np.array(self._which, dtype=np.int64)
        indexes[indexes == _TALLIED] = np.arange(len(distinct), len(distinct) + len(self._tallies))
        return pa.concat_arrays([distinct_lists, self._tallies.to_arrow()]).take(pa.array(indexes))


class TallyLog:
    """Verdict tallies, stored as flat arrays."""

    def __init__(self) -> None:
        self._tables: dict[Verdicts, int] = {}
        self._table_of = array("q")
        self._lengths = array("q")
        self._ids = array("q")
        self._nodes = array("q")

    def __len__(self) -> int:
        return len(self._table_of)

    def extend(self, tallies: Sequence[Tally]) -> None:
        tables, counts = self._tables, [tally.nodes for tally in tallies]
        self._table_of.extend([tables.setdefault(tally.verdicts, len(tables)) for tally in tallies])
        self._lengths.extend(map(len, counts))
        self._ids.extend(chain.from_iterable(counts))
        self._nodes.extend(chain.from_iterable([nodes.values() for nodes in counts]))

    def to_arrow(self) -> pa.Array:
        """Return list<struct<plugin, reason, nodes>> by tally: in each most nodes first, then by plugin and reason."""
        reasons = _Reasons(list(self._tables))
        tally = np.repeat(np.arange(len(self)), np.array(self._lengths, dtype=np.int64))
        verdict = reasons.base[np.array(self._table_of, dtype=np.int64)[tally]] + np.array(self._ids, dtype=np.int64)
        nodes = np.array(self._nodes, dtype=np.int64)
        # A verdict with several reasons counts under each, and several verdicts may share one.
        times = np.where(nodes > 0, reasons.count[verdict], 0)
        tally, nodes = np.repeat(tally, times), np.repeat(nodes, times)
        reason = reasons.flat[np.repeat(reasons.start[verdict], times) + _repeat_indexes(times)]
        tally, reason, nodes = _summed(tally, reason, nodes, len(reasons.whys))
        order = np.argsort(tally * (nodes.max(initial=0) + 1) - nodes, kind="stable")
        ends = np.searchsorted(tally, np.arange(len(self) + 1))  # sorting within tallies moves no end
        plugins = pa.array([plugin for plugin, _, _ in reasons.whys], pa.string())
        texts = pa.array([text for _, text, _ in reasons.whys], pa.string())
        chosen = pa.array(reason[order])
        return _lists(ends, plugins.take(chosen), texts.take(chosen), nodes[order])


class _Reasons:
    """The reasons of verdicts, numbered in (plugin, reason, resolvable) order.

    Verdict ``id`` of table ``t`` is number ``base[t] + id``; its reasons are ``count`` ones in ``flat`` from ``start``.
    """

    def __init__(self, tables: list[Verdicts]) -> None:
        counted = [verdict.counted_as if verdict else () for table in tables for verdict in table.table]
        self.base: Ints = np.array([0, *accumulate(len(table.table) for table in tables)], dtype=np.int64)
        self.whys = sorted(set(chain.from_iterable(counted)))
        number = {reason: i for i, reason in enumerate(self.whys)}
        self.count: Ints = np.array([len(whys) for whys in counted], dtype=np.int64)
        self.start: Ints = np.cumsum(self.count) - self.count
        self.flat: Ints = np.array([number[reason] for whys in counted for reason in whys], dtype=np.int64)


def _repeat_indexes(times: Ints) -> Ints:
    """Return 0, 1, ... for each of ``times`` repetitions."""
    places: Ints = np.arange(times.sum()) - np.repeat(np.cumsum(times) - times, times)
    return places


def _summed(tally: Ints, reason: Ints, nodes: Ints, reasons: int) -> tuple[Ints, Ints, Ints]:
    """Sum the non-zero counts ``nodes`` by tally and reason, sorted in that order."""
    total = np.bincount(tally * max(reasons, 1) + reason, nodes)
    keys = total.nonzero()[0]
    return keys // max(reasons, 1), keys % max(reasons, 1), total[keys].astype(np.int64)


def _lists(offsets: Ints, plugins: pa.Array, reasons: pa.Array, nodes: Ints) -> pa.Array:
    columns = [plugins, reasons, pa.array(nodes, pa.int32())]
    return pa.ListArray.from_arrays(
        pa.array(offsets, pa.int32()), pa.StructArray.from_arrays(columns, fields=list(REJECTION_TYPE))
    )


TOP = 5
"""The number of best nodes that a decision keeps, with every plugin's weighted score."""

TOP_TYPE = pa.struct(
    [pa.field("node", pa.string()), pa.field("total", pa.int64()), pa.field("scores", pa.map_(pa.string(), pa.int64()))]
)


def main_reason(rejections: tuple[Rejection, ...]) -> str | None:
    """Return the main reason why a pod was not placed.

    Resolvable reasons come first (a selector mismatch is not one), then those that cover most nodes. Ties are broken
    by name.
    """
    if not rejections:
        return None
    counts: dict[tuple[bool, str], int] = {}
    for rejection in rejections:
        key = (rejection.resolvable, rejection.reason)
        counts[key] = counts.get(key, 0) + rejection.nodes
    return min(counts, key=lambda key: (not key[0], -counts[key], key[1]))[1]


class DecisionLog:
    """Decisions as flat columns; nested ones (top, rejections, victims) as values and offsets.

    Decisions are appended in blocks (see :mod:`ksched.runs.recording.columns`). With a ``file``, groups of ROWS are
    written there once more follow.

    ``nominated_node`` is the node chosen by preemption, ``victims`` ("namespace/name") are evicted for that; their
    own rows in the table ``pods`` have the outcome "preempted".
    """

    def __init__(self, file: TableFile | None = None) -> None:
        self._file = file
        self._flushed = 0
        self._unwritten: list[Decision] = []
        self._reset_columns()

    def _reset_columns(self) -> None:
        self._t_us = array("q")
        self._pods: list[str] = []
        self._workloads: list[str] = []
        self._attempt = array("q")
        self._outcomes = Labels()
        self._node: list[str | None] = []
        self._evaluated = array("q")
        self._feasible = array("q")
        self._score: list[int | None] = []
        self._tied = array("q")
        self._top = Lengths()
        self._top_node = Labels()
        self._top_total = array("q")
        self._scores = Lengths()
        self._score_plugin = Labels()
        self._score_value = array("q")
        # By number of the decision; few have any.
        self._nominated: dict[int, str] = {}
        self._victims: dict[int, tuple[str, ...]] = {}
        self._rejections = RejectionLog()

    def append(self, decision: Decision) -> None:
        """Record one attempt; the decision must not change afterwards."""
        self._unwritten.append(decision)
        if len(self._unwritten) == BLOCK:
            if self._file is not None and len(self._pods) >= ROWS:
                self._file.append(self._columns())
                self._flushed += len(self._pods)
                self._reset_columns()
            self._write()

    def _write(self) -> None:
        """Flush buffered decisions to the columns."""
        decisions, self._unwritten = self._unwritten, []
        pods = [decision.pod for decision in decisions]
        for number, decision in enumerate(decisions, start=len(self._pods)):
            if decision.nominated_node is not None:
                self._nominated[number] = decision.nominated_node
            if decision.victims:
                self._victims[number] = decision.victims
        self._append_tops([decision.top[:TOP] for decision in decisions])
        self._t_us.extend([decision.time_ns // 1000 for decision in decisions])
        self._pods.extend([pod.key for pod in pods])
        self._workloads.extend([pod.workload for pod in pods])
        self._attempt.extend([decision.attempt for decision in decisions])
        self._outcomes.extend([decision.outcome.value for decision in decisions])
        self._node.extend([decision.node for decision in decisions])
        self._evaluated.extend([decision.evaluated for decision in decisions])
        self._feasible.extend([decision.feasible for decision in decisions])
        self._score.extend([decision.score for decision in decisions])
        self._tied.extend([decision.tied for decision in decisions])
        self._rejections.extend(decisions)

    def _append_tops(self, tops: list[tuple[Candidate, ...]]) -> None:
        candidates = list(chain.from_iterable(tops))
        scores = [candidate.scores for candidate in candidates]
        self._top.extend(map(len, tops))
        self._top_node.extend([candidate.node for candidate in candidates])
        self._top_total.extend([candidate.total for candidate in candidates])
        self._scores.extend(map(len, scores))
        self._score_plugin.extend(chain.from_iterable(scores))
        self._score_value.extend(chain.from_iterable([of_plugins.values() for of_plugins in scores]))

    def finished(self) -> pa.Table | TableFile:
        """Return the complete table ``decisions``: in memory, or as a file if it is long."""
        if not self._flushed or self._file is None:
            return self.to_arrow()
        self._write()
        self._file.append(self._columns())
        self._file.close()
        return self._file

    def to_arrow(self) -> pa.Table:
        """Return the rows that are still in memory."""
        self._write()
        return self._columns()

    def _columns(self) -> pa.Table:
        decisions = range(len(self._pods))
        return pa.table(
            {
                "seq": pa.array(np.arange(self._flushed, self._flushed + len(self._pods))),
                "t_us": integers(self._t_us),
                "pod": pa.array(self._pods, pa.string()),
                "workload": pa.array(self._workloads, pa.string()),
                "attempt": integers(self._attempt, pa.int32()),
                "result": self._outcomes.to_arrow(),
                "node": pa.array(self._node, pa.string()),
                "evaluated": integers(self._evaluated, pa.int32()),
                "feasible": integers(self._feasible, pa.int32()),
                "score": pa.array(self._score, pa.int64()),
                "tied": integers(self._tied, pa.int32()),
                "top": pa.ListArray.from_arrays(self._top.offsets(), self._tops()),
                "rejections": self._rejections.to_arrow(),
                "nominated_node": pa.array(map(self._nominated.get, decisions), pa.string()),
                "victims": pa.array([self._victims.get(decision, ()) for decision in decisions], pa.list_(pa.string())),
            }
        )

    def _tops(self) -> pa.Array:
        scores = pa.MapArray.from_arrays(
            self._scores.offsets(), self._score_plugin.to_strings(), integers(self._score_value)
        )
        columns = [self._top_node.to_strings(), integers(self._top_total), scores]
        return pa.StructArray.from_arrays(columns, fields=list(TOP_TYPE))


class EventLog:
    """Events, each once with a count as the api-server's event series keep them; ``t_us`` is the first time."""

    def __init__(self) -> None:
        self._rows: dict[tuple[str, str, str, str], list[int]] = {}

    def append(self, t_us: int, kind: str, name: str, reason: str, message: str) -> None:
        """Record an event, or count one that was seen before."""
        row = self._rows.get((kind, name, reason, message))
        if row is None:
            self._rows[kind, name, reason, message] = [t_us, 1]
        else:
            row[1] += 1

    def to_arrow(self) -> pa.Table:
        """Return the table ``events``, in order of first occurrence."""
        keys = list(self._rows)
        values = list(self._rows.values())

        def text(position: int) -> pa.Array:
            return pa.array([key[position] for key in keys], pa.string())

        return pa.table(
            {
                "t_us": pa.array([t for t, _ in values], pa.int64()),
                "kind": text(0),
                "object": text(1),
                "reason": text(2),
                "message": text(3),
                "count": pa.array([n for _, n in values], pa.int32()),
            }
        )

"""The nested columns of the table ``decisions``: ``rejections`` and ``top``."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from itertools import accumulate, chain

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from ksched.framework import Decision, Rejection
from ksched.framework.decide.verdicts import Verdicts
from ksched.framework.decisions import Ranking, Tally
from ksched.runs.recording.columns import numbers

REJECTION_TYPE = pa.struct(
    [pa.field("plugin", pa.string()), pa.field("reason", pa.string()), pa.field("nodes", pa.int32())]
)

Ints = npt.NDArray[np.int64]

_TALLIED = -1
_UNRANKED = Ranking.of(())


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

TOP_TYPE = pa.struct({"node": pa.string(), "total": pa.float64(), "scores": pa.map_(pa.string(), pa.float64())})


class TopLog:
    """Column ``top`` of the table ``decisions``: the best nodes with their scores."""

    def __init__(self) -> None:
        self._layouts: dict[tuple[tuple[str, int], ...], int] = {(): 0}
        """The distinct ``plugins`` of the rankings, numbered."""
        self._layout_of = array("q")
        self._lengths = array("q")
        self._nodes: list[str] = []
        self._totals = array("d")
        self._scores = array("d")

    def extend(self, decisions: Iterable[Decision]) -> None:
        """Record the best nodes of some decisions."""
        layouts = self._layouts
        for decision in decisions:
            top = decision.top
            if type(top) is not Ranking or len(top.nodes) > TOP:
                top = Ranking.of(top[:TOP]) if top else _UNRANKED
            self._layout_of.append(layouts.setdefault(top.plugins, len(layouts)))
            self._lengths.append(len(top.nodes))
            self._nodes += top.nodes
            self._totals.fromlist(top.totals)
            self._scores.fromlist(top.scores)

    def to_arrow(self) -> pa.Array:
        """Return list<struct<node, total, scores>> by decision."""
        columns = [pa.array(self._nodes, pa.string()), pa.array(np.array(self._totals)), self._score_maps()]
        candidates = pa.StructArray.from_arrays(columns, fields=list(TOP_TYPE))
        return pa.ListArray.from_arrays(pa.array(_offsets(numbers(self._lengths)), pa.int32()), candidates)

    def _score_maps(self) -> pa.Array:
        """Return map<plugin, weighted score> by candidate, transposing each ranking's plugin-major scores."""
        plugins = list(chain.from_iterable(self._layouts))
        names = pa.array([name for name, _ in plugins], pa.string())
        weights = np.array([weight for _, weight in plugins], dtype=np.int64)
        sizes = np.array([len(layout) for layout in self._layouts], dtype=np.int64)
        layout, lengths = numbers(self._layout_of), numbers(self._lengths)
        # By candidate:
        decision = np.repeat(np.arange(len(lengths)), lengths)
        widths = sizes[layout][decision]
        first_score = _offsets(lengths * sizes[layout])[decision] + _repeat_indexes(lengths)
        # By map entry:
        position = _repeat_indexes(widths)
        plugin = np.repeat(_offsets(sizes)[layout][decision], widths) + position
        scores = numbers(self._scores)[np.repeat(first_score, widths) + position * np.repeat(lengths[decision], widths)]
        offsets = pa.array(_offsets(widths), pa.int32())
        return pa.MapArray.from_arrays(offsets, names.take(pa.array(plugin)), pa.array(scores * weights[plugin]))


def _offsets(lengths: Ints) -> Ints:
    """Return the boundaries of consecutive entries with these lengths, int64[n + 1]."""
    return np.concatenate([[0], np.cumsum(lengths)])

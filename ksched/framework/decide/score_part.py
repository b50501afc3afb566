"""One Score plugin's normalised scores for one signature, recomputed where raw scores or their scale changed."""

from __future__ import annotations

from array import array
from collections.abc import Iterable
from typing import Any

import numpy as np

from ksched.framework.decide.columns import ScoreColumn
from ksched.framework.decide.evaluation import CallArgs, ScoresOfRows
from ksched.framework.decide.invoke import Raw, checked_points
from ksched.framework.decide.plain import normalized
from ksched.framework.normalizers import Normalizer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.score_scale import exact_order
from ksched.tables import NodeView
from ksched.tables.arrays import AnyArray, IntArray
from ksched.tables.changes import NodeRows

_UNSET: Any = object()


class ScorePart:
    """A node-local plugin's scores of the nodes that pass the signature's filters.

    A declared normaliser reduces all raw scores to its inputs (say, their maximum). While these stay the same, a node
    whose raw score did not change keeps its normalised score.

    ``constant``: the score of all nodes, where the raw scores are all equal; else None. Then no array is made or read.
    """

    __slots__ = (
        "_inputs",
        "_kept",
        "_latest",
        "_normalizer",
        "_normalizes_itself",
        "_whole",
        "args",
        "column",
        "constant",
        "is_rounded",
        "name",
        "plugin",
        "weight",
    )

    def __init__(self, plugin: PluginRecord, weight: int, column: ScoreColumn, args: CallArgs) -> None:
        self.plugin = plugin
        self.name: str = plugin.name
        self.weight = weight
        self.column = column
        self.args = args
        self.constant: float | None = None
        self._normalizer: Normalizer | None = plugin.normalizer
        self.is_rounded = plugin.scale.may_round(self._normalizer)
        self._whole: ScoresOfRows | None = None
        """The latest scores of a plugin that normalises all nodes together, by a method or with a mask."""
        self._normalizes_itself = self._normalizer is None and "normalize_score" in plugin.hooks
        self._inputs: Any = _UNSET
        """The normaliser's inputs, or the raw score behind ``constant``."""
        self._kept: array[Any] = array("b" if plugin.scale.is_integer else "d")
        """Scores of all nodes; an integer from 0 to 100 fits into a byte."""
        self._latest: tuple[IntArray, AnyArray] | None = None
        """Rows and scores that are not yet in ``_kept``. Often all change again before one is looked up there."""

    def refresh(self, changed: NodeRows | None, rows: IntArray) -> bool:
        """Bring the scores of ``rows``, all that pass the filters, up to date.

        Since the last call raw scores changed only in ``changed``, a part of them (None: anywhere). Returns True if
        scores of other rows changed too.
        """
        raw = self.column.raw
        if self._normalizes_itself or self.plugin.masking_methods:
            self.constant = None
            self._whole = self.of_some(rows, NodeView(self.column.table, rows))
            self._latest = rows, self._whole.scores
            return True
        before = self.constant
        if self.column.uniform and self.refresh_constant(rows):
            return self.constant != before
        of_rows, inputs = None, None
        if self._normalizer is not None:
            of_rows = raw.take(rows)
            inputs = self._normalizer.inputs(of_rows)
        if changed is None or self.constant is not None or inputs != self._inputs:
            self.constant, self._inputs = None, inputs
            scores = self._normalized(raw.take(rows) if of_rows is None else of_rows, NodeView(self.column.table, rows))
            self._latest = rows, scores
            return True
        if self._latest is not None:
            self._keep_latest()
        if self._normalizer is None and isinstance(changed, list):
            scale = self.plugin.scale
            for row in changed:
                score = raw.item(row)
                if not scale.lowest <= score <= scale.highest:
                    break  # reported below
                self._kept[row] = scale.point(score)
            else:
                return False
        if len(changed):
            nodes = NodeView(self.column.table, changed)
            self._scores()[nodes.select] = self._normalized(raw[nodes.select], nodes)
        return False

    def refresh_constant(self, rows: IntArray) -> bool:
        """Return whether all raw scores are equal; if so, set ``constant`` from the first of ``rows``."""
        if self._normalizes_itself or not self.column.uniform:
            return False
        value = self.column.raw.item(0)
        if self.constant is None or value != self._inputs:
            first = rows[:1]
            self.constant = self.of_some(first, NodeView(self.column.table, first)).scores.item()
            self._inputs = value
        return True

    def _normalized(self, raw: Raw, nodes: NodeView) -> Raw:
        scores = raw
        if self._normalizer is not None:
            scores = self.plugin.scale.normalize(self._normalizer, raw, self._inputs)
        return checked_points(self.plugin, scores, raw, nodes)

    def _keep_latest(self) -> None:
        if self._latest is not None:
            rows, scores = self._latest
            self._latest = None
            self._kept = array(self._kept.typecode, [0]) * len(self.column.raw)
            self._scores()[rows] = scores

    def _scores(self) -> AnyArray:
        return np.frombuffer(self._kept, dtype=self._kept.typecode)

    def at(self, row: int) -> float:
        """Return :meth:`of` for one row."""
        if self.constant is not None:
            return self.constant
        if self._latest is not None:
            self._keep_latest()
        score: float = self._kept[row]
        return score

    def of_few(self, rows: list[int]) -> Iterable[float]:
        """Return :meth:`of` without arrays."""
        if self.constant is not None:
            return [self.constant] * len(rows)
        if self._latest is not None:
            self._keep_latest()
        return map(self._kept.__getitem__, rows)

    def of(self, rows: IntArray) -> AnyArray:
        """Return the normalised scores of some of the nodes last given to :meth:`refresh`; must not be written to."""
        if self.constant is not None:
            return np.full(len(rows), self.constant)
        if self._latest is not None and self._latest[0] is rows:
            return self._latest[1]
        self._keep_latest()
        scores = self._scores().take(rows)
        return scores.astype(np.int64) if self.plugin.scale.is_integer else scores

    def exact(self, rows: IntArray) -> AnyArray:
        """Return numbers that order the nodes of :meth:`of` without rounding."""
        if self._whole is not None:
            return self._whole.exact(rows)
        raw = self.column.raw.take(rows)
        if self._normalizer is None:
            return raw
        order = exact_order(self._normalizer, raw)
        return self.plugin.scale.normalize(self._normalizer, raw, self._inputs) if order is None else order

    def of_some(self, rows: IntArray, nodes: NodeView) -> ScoresOfRows:
        """Normalise over the ``nodes`` in these ``rows`` only, a subset of those that pass the filters."""
        return normalized(self.plugin, self.weight, self.args, rows, nodes, self.column.raw.take(rows))

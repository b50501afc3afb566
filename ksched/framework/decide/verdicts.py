"""Verdicts: per-node Filter results, interned so that a column of them is an int32 array.

0 is "passes". Every other id denotes (plugin, code, reasons), and thousands of nodes share a handful of them.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import compress
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.diagnostics.mistakes import line_of, wrong_answer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import FilterResult, Reject, Rejections
from ksched.framework.status import Code, Status
from ksched.tables import Memo
from ksched.tables.arrays import BoolArray, Int32Array

PASSES = 0
_BOOL = np.dtype(np.bool_)
"""Comparing with a dtype is faster than comparing with the type."""
_BYTE = np.dtype(np.uint8)
_FEW_ROWS = 32
_MAX_LOOKUP_BITS = 6
"""Up to so many reasons a row's combination is looked up by its bits."""

Reasons = tuple[str | tuple[str, bool | Code], ...]
"""Each is a string if preemption might help, (reason, ``Code.ERROR``) for an error, else (reason, False)."""


@dataclass(frozen=True)
class Verdict:
    """A rejection: the plugin, whether it is resolvable, and why. ``order`` is the plugin's place among the filters."""

    plugin: str
    code: Code
    reasons: tuple[str, ...]
    order: int

    @cached_property
    def counted_as(self) -> tuple[tuple[str, str, bool], ...]:
        """The keys by which records count nodes: (plugin, reason, resolvable) per reason."""
        resolvable = self.code is Code.UNSCHEDULABLE
        return tuple((self.plugin, reason, resolvable) for reason in self.reasons)

    @property
    def status(self) -> Status:
        """The verdict as a status."""
        return Status(self.code, self.reasons, self.plugin)


class Rejection(NamedTuple):
    """The number of nodes a plugin rejected for a reason. As upstream, a node counts under each of its reasons."""

    plugin: str
    reason: str
    nodes: int
    resolvable: bool


class Verdicts:
    """All verdicts given so far under one profile."""

    def __init__(self) -> None:
        self._ids: dict[Verdict, int] = {}
        self.table: list[Verdict | None] = [None]
        self.plugins: set[str] = set()
        """The plugins that have given a verdict, even if only for a node that an earlier filter had rejected."""
        self._errors: set[int] = set()
        self.has_errors = False
        """Whether any verdict so far is an error."""
        self._orders: Int32Array = np.array([np.iinfo(np.int32).max], dtype=np.int32)
        self._resolvable: BoolArray = np.zeros(0, dtype=np.bool_)
        self._combinations: dict[Hashable, _Combinations] = {}
        self._rejections: Memo[frozenset[tuple[int, int]], tuple[Rejection, ...]] = Memo()

    def id(self, verdict: Verdict) -> int:
        """Intern a verdict and return its id."""
        found = self._ids.get(verdict)
        if found is None:
            found = self._ids[verdict] = len(self.table)
            self.table.append(verdict)
            self.plugins.add(verdict.plugin)
            if verdict.code is Code.ERROR:
                self._errors.add(found)
                self.has_errors = True
        return found

    def error(self, nodes: Mapping[int, int]) -> Status | None:
        """Return a filter error among ``nodes`` (counts by verdict id), if there is one."""
        if not self._errors:
            return None
        errors = [self[verdict_id].status for verdict_id in self._errors & nodes.keys() if nodes[verdict_id]]
        return min(errors, key=lambda status: status.reasons, default=None)

    def __getitem__(self, verdict_id: int) -> Verdict:
        verdict = self.table[verdict_id]
        assert verdict is not None, "0 means the node passes"
        return verdict

    def rejections(self, nodes: Mapping[int, int]) -> tuple[Rejection, ...]:
        """Aggregate ``nodes`` (counts by verdict id), most nodes first: id order depends on history."""
        key = frozenset(nodes.items())
        found = self._rejections.get(key)
        if found is None:
            counts: dict[tuple[str, str, bool], int] = {}
            for verdict_id, count in nodes.items():
                if verdict_id != PASSES and count:
                    for cause in self[verdict_id].counted_as:
                        counts[cause] = counts.get(cause, 0) + count
            ordered = sorted([(-count, *cause) for cause, count in counts.items()])
            found = tuple(
                [Rejection(plugin, reason, -count, resolvable) for count, plugin, reason, resolvable in ordered]
            )
            self._rejections[key] = found
        return found

    def orders(self) -> Int32Array:
        """Return filter order by verdict id; PASSES sorts behind every filter."""
        if len(self._orders) != len(self.table):
            last = np.iinfo(np.int32).max
            self._orders = np.array([last if v is None else v.order for v in self.table], dtype=np.int32)
        return self._orders

    def resolvable(self) -> BoolArray:
        """Return whether preemption might help, by verdict id. The last entry is for id -1 (not filtered)."""
        if len(self._resolvable) != len(self.table) + 1:
            answers = [verdict is not None and verdict.code is Code.UNSCHEDULABLE for verdict in self.table]
            self._resolvable = np.array([*answers, False], dtype=np.bool_)
        return self._resolvable

    def encode(self, plugin: PluginRecord, order: int, result: FilterResult, n: int) -> Int32Array | None:
        """Convert a Filter result over ``n`` rows to verdict ids, None if all pass; raise PluginError if malformed."""
        if result is None:
            return None
        reasons: Reasons
        if isinstance(result, Rejections):
            reasons, masks = result
            shape = (len(reasons), n)
            if not isinstance(masks, np.ndarray) or masks.dtype != _BOOL or masks.shape != shape:
                raise _not_a_mask(plugin, "/".join(map(str, reasons)), masks, f"bool[{len(reasons)}, {n}]")
        else:
            reasons, masks = _stack_masks(plugin, result, n)
        if 1 not in masks.tobytes():  # faster than any() for the few rows there mostly are
            return None
        # Rows may be rejected for several reasons at once: each combination of them is a verdict.
        key = (plugin.name, order, reasons)
        ids = self._combinations.get(key)
        if ids is None:
            ids = self._combinations[key] = _Combinations(self, plugin.name, order, reasons)
        if len(reasons) > _MAX_LOOKUP_BITS and n > _FEW_ROWS:
            # Most reasons apply to no row, and the others are usually few enough for a table.
            occurring = np.asarray(masks.any(axis=1))
            if np.count_nonzero(occurring) <= _MAX_LOOKUP_BITS:
                return self.encode(plugin, order, Rejections(tuple(compress(reasons, occurring)), masks[occurring]), n)
        if len(reasons) > _MAX_LOOKUP_BITS:
            return np.fromiter(map(ids.__getitem__, zip(*masks.tolist(), strict=True)), np.int32, n)
        bits = masks.view(_BYTE)
        codes: Int32Array = ids.table.take(bits if masks.ndim == 1 else ids.weights.dot(bits))
        return codes


class _Combinations(dict[tuple[bool, ...], int]):
    """Verdict ids of one Filter by combination of ``reasons``, interned on first use."""

    def __init__(self, verdicts: Verdicts, plugin: str, order: int, reasons: Reasons) -> None:
        self._verdicts = verdicts
        self._plugin = plugin
        self._order = order
        self._reasons = reasons

    def __missing__(self, holding: tuple[bool, ...]) -> int:
        chosen = [reason for reason, holds in zip(self._reasons, holding, strict=True) if holds]
        found = self[holding] = self._id_of(chosen) if chosen else PASSES
        return found

    def _id_of(self, chosen: Sequence[str | tuple[str, bool | Code]]) -> int:
        marks = [reason[1] for reason in chosen if isinstance(reason, tuple)]
        code = Code.UNSCHEDULABLE_AND_UNRESOLVABLE if marks else Code.UNSCHEDULABLE
        code = Code.ERROR if Code.ERROR in marks else code
        reasons = tuple(reason[0] if isinstance(reason, tuple) else str(reason) for reason in chosen)
        return self._verdicts.id(Verdict(self._plugin, code, reasons, self._order))

    @cached_property
    def weights(self) -> npt.NDArray[np.uint8]:
        """The bit value of each reason in an index into :attr:`table`."""
        return np.array([1 << i for i in range(len(self._reasons))], dtype=_BYTE)

    @cached_property
    def table(self) -> Int32Array:
        """Ids of all combinations, int32[2^k]; bit i represents reason i."""
        k = len(self._reasons)
        return np.array([self[tuple([bool(c >> i & 1) for i in range(k)])] for c in range(1 << k)], dtype=np.int32)


def _stack_masks(plugin: PluginRecord, result: Any, n: int) -> tuple[Reasons, BoolArray]:
    """Split a Filter result into reasons and masks, bool[k, n]; a single mask stays one-dimensional."""
    reasons: Reasons
    if isinstance(result, (dict, Mapping)):  # dict first: the common case, and a faster check
        reasons, masks = tuple(result), list(result.values())
    elif isinstance(result, np.ndarray):
        reasons, masks = (f"node(s) were rejected by {plugin.name}",), [~result if result.dtype == np.bool_ else result]
    elif isinstance(result, (list, tuple)) and all(isinstance(item, Reject) for item in result):
        reasons = tuple([_tagged_reason(reject) for reject in result])
        masks = [reject.mask for reject in result]
    else:
        raise wrong_answer(
            plugin,
            "filter",
            result,
            "a bool array of the nodes to keep, or {reason: bool array of the nodes to reject}",
            "one entry per node: nodes.free('cpu') >= pod.request('cpu')",
        )
    shape = (n,)
    for reason, mask in zip(reasons, masks, strict=True):
        if not isinstance(mask, np.ndarray) or mask.dtype != _BOOL or mask.shape != shape:
            if isinstance(result, np.ndarray):
                raise _not_a_mask(plugin, None, mask, f"bool[{n}]")
            raise _not_a_mask(plugin, reason if isinstance(reason, str) else reason[0], mask, f"bool[{n}]")
    return reasons, masks[0] if len(masks) == 1 else np.array(masks, dtype=np.bool_)


def _tagged_reason(reject: Reject) -> str | tuple[str, bool | Code]:
    if reject.error:
        return reject.reason, Code.ERROR
    return reject.reason if reject.resolvable else (reject.reason, False)


def _not_a_mask(plugin: PluginRecord, reason: str | None, mask: Any, expected: str) -> PluginError:
    """Build the error for a filter's mask: of the nodes to reject for a ``reason``, or else of those to keep."""
    what = "keep mask" if reason is None else f"mask for {reason!r}"
    operator = ">=" if reason is None else "<"
    got = f"{mask.dtype}{list(mask.shape)}" if isinstance(mask, np.ndarray) else type(mask).__name__
    return PluginError(
        f"plugin {plugin.name}: filter's {what} is {got}, expected {expected}{line_of(plugin.cls, 'filter')}",
        hint=f"one entry per row of the nodes given, e.g. nodes.free('cpu') {operator} pod.request('cpu')",
    )

"""Tell rounding from a dependence on the order of the nodes.

The last bits of a matrix product depend on a node's position in it. In float32 that can move a score by a millionth,
and now and then by a whole step if the plugin rounds it. Its direction is random, whereas a plugin that reads
positions changes a score in the same direction whenever its node makes the same move.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from ksched.testing.contract.probe import Answer

_TOLERANCE = 1e-4
"""A relative error that allows for sums that cancel, and for a normalisation that widens their error."""
_LAST_BITS = 2**-21
_STEP = 0.05
"""The largest step of a rounded score, as a share of the largest score."""
_MAX_STEPPED = 0.05
"""The share of the scores that may change by a step."""
_MIN_AGREEMENTS = 8


class _Change(NamedTuple):
    pair: int
    node: str
    rows: tuple[int, int]
    before: float
    after: float


def equal_but_for_rounding(first: Answer, second: Answer, whole: Answer) -> bool:
    """Compare two answers about some of the nodes of a ``whole`` one."""
    return _are_within(first, second, _TOLERANCE * _largest(whole))


def order_dependent(pairs: Sequence[tuple[Answer, Answer]]) -> list[tuple[Answer, Answer]]:
    """Select the answers for two orders of the nodes whose difference rounding does not explain."""
    if large := [pair for pair in pairs if not _are_within(*pair, _STEP * _largest(pair[0]))]:
        return large
    changes = list(_changes(pairs))
    stepped = [pair for pair in pairs if not _are_within(*pair, _usual_error(pair[0]))]
    if sum(1 for _ in _changes(stepped)) > _MAX_STEPPED * sum(len(first.raw or ()) for first, _ in pairs):
        return stepped
    return [pairs[changes[0].pair]] if _follow_positions(changes) else []


def _finite_scores(answer: Answer) -> list[float]:
    return [score for score in (answer.raw or {}).values() if math.isfinite(score)] or [0.0]


def _largest(answer: Answer) -> float:
    return max(map(abs, _finite_scores(answer)))


def _usual_error(answer: Answer) -> float:
    """Return an error that a large offset of all scores does not inflate by more than its own last bits."""
    scores = _finite_scores(answer)
    return _TOLERANCE * (max(scores) - min(scores)) + _LAST_BITS * _largest(answer)


def _are_within(first: Answer, second: Answer, allowed: float) -> bool:
    if not (first.raw and second.raw) or first.raw.keys() != second.raw.keys():
        return first == second
    rounded = dict(second.raw)
    for name, score in first.raw.items():
        if abs(score - rounded[name]) <= allowed:
            rounded[name] = score
    return first == replace(second, raw=rounded)


def _changes(pairs: Sequence[tuple[Answer, Answer]]) -> Iterator[_Change]:
    for number, (first, second) in enumerate(pairs):
        before = first.raw or {}
        after = second.raw or {}
        for row, (node, score) in enumerate(before.items()):
            if abs(score - after[node]) > 0:  # false for NaN
                yield _Change(number, node, (row, list(after).index(node)), score, after[node])


def _follow_positions(changes: Sequence[_Change]) -> bool:
    """Return whether equal moves always change a score in one direction, more often than chance would."""
    rises: defaultdict[tuple[int, int], list[bool]] = defaultdict(list)
    # A score that ignores the pod repeats its error for each of them.
    for change in {change._replace(pair=0) for change in changes}:
        rises[change.rows].append(change.after > change.before)
    agreements = sum(len(of_move) - 1 for of_move in rises.values())
    return agreements >= _MIN_AGREEMENTS and all(len(set(of_move)) == 1 for of_move in rises.values())

"""Compare an answer with the reference part by part, attributing each difference to one plugin.

:func:`compare` covers everything two answers hold: a part that only one side has is a difference, so nothing can agree
by being left out. Some writings of one answer are not a difference (tests/conformance/data/FORMAT.md): the order
of reasons; a filter plugin that is not listed because it passes everywhere; an empty ``scoreSkipped`` left away. The
``message`` of a pod that fits nowhere is compared where it was recorded, which is since v1.36.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any, NamedTuple

RecordedAnswer = Mapping[str, Any]

PER_PLUGIN = ("filter", "scoreRaw", "scoreNormalized")
"""Parts that are a mapping plugin -> node -> value."""

PREEMPTION_PLUGIN = "DefaultPreemption"
_RESPONSIBLE_PLUGIN = {"gated": "SchedulingGates", "preemption": PREEMPTION_PLUGIN}


class Compared(NamedTuple):
    """One part of one answer: what was expected and what came. ``values`` is how many single values it holds."""

    part: str
    plugin: str
    expected: Any
    got: Any

    @property
    def agrees(self) -> bool:
        """Both are equal."""
        return _same(self.expected, self.got)

    @property
    def values(self) -> int:
        """Number of single verdicts, scores or steps compared: all that one side or the other has."""
        return sum(1 for _ in self.pairs())

    @property
    def agreeing(self) -> int:
        """The number of equal values."""
        return sum(_same(left, right) for _, left, right in self.pairs())

    def first_difference(self) -> tuple[str, Any, Any]:
        """Return the first differing position (a node, a step number, "" for the whole) and both values."""
        for where, left, right in self.pairs():
            if not _same(left, right):
                return where, left, right
        return "", self.expected, self.got

    def pairs(self) -> Iterator[tuple[str, Any, Any]]:
        """Yield (position, expected, actual) for each value."""
        left, right = self.expected, self.got
        if isinstance(left, Mapping) and (right is None or right is _MISSING or isinstance(right, Mapping)) and left:
            right = right if isinstance(right, Mapping) else {}
            for key in sorted(left.keys() | right.keys()):
                yield str(key), left.get(key, _MISSING), right.get(key, _MISSING)
        elif self.part == "steps" and isinstance(left, list):
            for number, pair in enumerate(
                zip_longest(left, right if isinstance(right, list) else [], fillvalue=_MISSING)
            ):
                yield str(number), *pair
        else:
            yield "", left, right


class _Missing:
    """Stands for a value that is not there, which is not the same as null."""

    def __repr__(self) -> str:
        return "(missing)"


_MISSING = _Missing()


def compare(expected: RecordedAnswer, got: RecordedAnswer) -> Iterator[Compared]:
    """Compare everything in either answer, unknown parts included; a part one side lacks differs from anything."""
    try:
        yield from _compare_parts(expected, got)
    except (AttributeError, KeyError, TypeError):
        # One side is not of the form; then it is the same only if it is the same to the letter.
        yield Compared("form", "", expected, got)


def _compare_parts(expected: RecordedAnswer, got: RecordedAnswer) -> Iterator[Compared]:
    named = {"preFilter", "preemption", *PER_PLUGIN}
    yield from _compare_pre_filter(expected.get("preFilter"), got.get("preFilter"))
    for part in PER_PLUGIN:
        yield from _compare_by_plugin(part, expected.get(part), got.get(part))
    yield from _compare_preemption(expected, got)
    if "message" not in expected:
        named.add("message")
    for part in sorted((expected.keys() | got.keys()) - named):
        left, right = expected.get(part, _MISSING), got.get(part, _MISSING)
        if part == "scoreSkipped":
            left, right = expected.get(part) or [], got.get(part) or []
        yield Compared(part, _RESPONSIBLE_PLUGIN.get(part, ""), left, right)


def _compare_pre_filter(theirs: Any, ours: Any) -> Iterator[Compared]:
    if theirs is None and ours is None:
        return
    theirs, ours = theirs or {}, ours or {}
    status = ("code", "plugin", "reason")
    rejecting_plugin = theirs.get("plugin") or ours.get("plugin") or ""
    yield Compared("preFilter", rejecting_plugin, [theirs.get(k) for k in status], [ours.get(k) for k in status])
    yield Compared("nodeNames", "", theirs.get("nodeNames", _MISSING), ours.get("nodeNames", _MISSING))
    left, right = theirs.get("skipped") or (), ours.get("skipped") or ()
    for plugin in sorted({*left, *right}):
        yield Compared("skipped", plugin, plugin in left, plugin in right)
    for key in sorted((theirs.keys() | ours.keys()) - {*status, "nodeNames", "skipped"}):
        yield Compared(f"preFilter.{key}", "", theirs.get(key), ours.get(key))


def _compare_by_plugin(part: str, theirs: Any, ours: Any) -> Iterator[Compared]:
    left, right = theirs or {}, ours or {}
    for plugin in sorted(left.keys() | right.keys()):
        expected, got = left.get(plugin), right.get(plugin)
        if part == "filter" and theirs is not None and expected is None and got is not None and not any(got.values()):
            expected = got  # not listed: passes everywhere
        yield Compared(part, plugin, _canonical(expected), _canonical(got))


def _compare_preemption(expected: RecordedAnswer, got: RecordedAnswer) -> Iterator[Compared]:
    """Compare each field of the preemption analysis; null on one side only is one difference."""
    theirs, ours = expected.get("preemption", _MISSING), got.get("preemption", _MISSING)
    if not (isinstance(theirs, Mapping) and isinstance(ours, Mapping)):
        if not (theirs is _MISSING and ours is _MISSING):
            yield Compared("preemption", PREEMPTION_PLUGIN, theirs, ours)
        return
    for key in sorted(theirs.keys() | ours.keys()):
        left, right = theirs.get(key, _MISSING), ours.get(key, _MISSING)
        if left is _MISSING or right is _MISSING:
            pass
        elif key == "nodeStatus":
            left, right = _canonical(left), _canonical(right)
        elif key == "candidates":
            left, right = _by_node(left, right)
        yield Compared(f"preemption.{key}", PREEMPTION_PLUGIN, left, right)


def _by_node(theirs: Any, ours: Any) -> tuple[Any, Any]:
    """Key candidates by node if both sides list the same nodes in the same order."""
    if not (theirs and ours) or [c["node"] for c in theirs] != [c["node"] for c in ours]:
        return theirs, ours
    return {c["node"]: c for c in theirs}, {c["node"]: c for c in ours}


def _canonical(by_node: Mapping[str, Any] | None) -> dict[str, Any] | None:
    if by_node is None:
        return None
    return {
        node: {**value, "reasons": sorted(value["reasons"])} if isinstance(value, Mapping) else value
        for node, value in by_node.items()
    }


def _same(left: Any, right: Any) -> bool:
    return type(left) is type(right) and bool(left == right)


@dataclass(frozen=True)
class Deviation:
    """A known deviation from kube-scheduler's decisions; docs/reference/rules/model-checks.md says why each is there.

    ``covers(case, compared)`` says whether this is the reason why one part of one case's answer differs. That still
    counts as disagreement, but is reported by name, so that a known difference cannot hide a new one.
    """

    name: str
    why: str
    covers: Callable[[Mapping[str, Any], Compared], bool]


DEVIATIONS: tuple[Deviation, ...] = ()
"""All known ones; empty means every difference is a defect."""


def deviation_of(case: Mapping[str, Any], compared: Compared) -> str:
    """Return the name of the first deviation that covers a difference, "" if none does."""
    return next((d.name for d in DEVIATIONS if d.covers(case, compared)), "")

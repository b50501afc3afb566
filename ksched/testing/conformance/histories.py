"""Comparing what was written to objects: the states each of them went through, in two or more accounts of one scenario.

Two runs of the real control plane differ in timing, so no account can be compared to the letter. What is compared:

* **Ends.** The last states of all objects of one name (generated parts of names apart) are those of one of the runs.
* **Histories.** The recorded runs of a scenario agree on some states of an object and not on others. The object went
  the same way if it had every state that all runs agree on, in that order, and nothing in between where they had
  nothing in between.

A state is the whole object without ``managedFields`` and ``resourceVersion``, with placeholders for uids, times,
addresses, and generated names. Which object of a generated name is which is found by likeness.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import reduce
from itertools import product, zip_longest
from typing import Any, NamedTuple

GONE = "(deleted)"

State = str
"""An object as JSON, or GONE."""


class Write(NamedTuple):
    """One write of an object. ``gone``: it was removed; ``object`` is then how it last was."""

    kind: str
    object: Mapping[str, Any]
    gone: bool = False


Histories = dict[str, list[list[State]]]
"""By ``Kind/name``: the distinct states of every object of that name, in order."""

_PLACEHOLDER = re.compile(r"\$\{(\w+)(?::\d+)?\}")
_UID = re.compile(r"\$\{uid:\d+\}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_TIME = re.compile(r"\$\{now\+\d+\}|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z")
_ADDRESS = re.compile(r"\$\{(?:pod)?ip:\d+\}|\b\d{1,3}(?:\.\d{1,3}){3}\b")
_REVISION = re.compile(r'("resourceVersion": ")\d+')
_REFUSED = re.compile(r"(\$\{hash\d+\}-)[b-df-hj-np-tv-xz2-9]{5}\b")
"""The generated name of a pod that never came to be, in a message."""
_HEX = re.compile(r"\.[0-9a-f]{16}\b")
_MINUTE = re.compile(r"-\d{8}\b")
_HASHED = ("ReplicaSet", "ControllerRevision")
"""Kinds whose names end in a hash of their contents, if they have an owner."""


def histories(writes: Iterable[Write], scenario: str) -> Histories:
    """Collect each object's states. ``scenario`` is a substring of the objects' names."""
    writes = list(writes)
    names = _Names(writes, scenario)
    found: dict[tuple[str, str], list[State]] = {}
    lives: Histories = {}
    for write in writes:
        key = (write.kind, write.object["metadata"]["uid"])
        states = found.get(key)
        if states is None:
            states = found[key] = []
            lives.setdefault(names.label(write), []).append(states)
        state = GONE if write.gone else names.state(write.object)
        if not states or states[-1] != state:
            states.append(state)
    return lives


class _Names:
    """Gives what differs between runs the same name in all of them."""

    def __init__(self, writes: Sequence[Write], scenario: str) -> None:
        self._scenario = scenario
        self._generated: dict[str, str] = {}
        self._hashes: dict[str, str] = {}
        for kind, obj, _ in writes:
            meta = obj["metadata"]
            name, base = meta["name"], meta.get("generateName")
            if base and name.startswith(base) and "${" not in name:
                self._generated[name] = base + "${gen}"
            if kind in _HASHED and "ownerReferences" in meta:
                self._hashes.setdefault(name.rpartition("-")[2], f"${{hash{len(self._hashes)}}}")
        known = sorted({**self._generated, **self._hashes, scenario: ""}, key=len, reverse=True)
        self._known = re.compile("|".join(map(re.escape, known)))
        self._uids = {
            obj["metadata"]["uid"]: self._plain(f"{kind}/{obj['metadata']['name']}") for kind, obj, _ in writes
        }

    def label(self, write: Write) -> str:
        return self._uids[write.object["metadata"]["uid"]]

    def state(self, obj: Mapping[str, Any]) -> State:
        meta = {k: v for k, v in obj["metadata"].items() if k not in ("managedFields", "resourceVersion")}
        fields = {k: v for k, v in obj.items() if k not in ("kind", "apiVersion")} | {"metadata": meta}
        text = json.dumps(fields, sort_keys=True)
        return self._plain(_UID.sub(lambda found: f"uid of {self._uids.get(found[0])}", text))

    def _plain(self, text: str) -> str:
        text = _REVISION.sub(r"\1${rv}", self._known.sub(self._named, text))
        text = _ADDRESS.sub("${ip}", _TIME.sub("${now}", text))
        text = _REFUSED.sub(r"\1${gen}", text)
        return _PLACEHOLDER.sub(r"${\1}", _MINUTE.sub("-${minute}", _HEX.sub(".${hex}", text)))

    def _named(self, found: re.Match[str]) -> str:
        text = found[0]
        if text == self._scenario:
            return "${scenario}"
        generated = self._generated.get(text)
        return self._hashes[text] if generated is None else self._known.sub(self._named, generated)


class Expected(NamedTuple):
    """The states of one object common to all recorded runs, and the positions that allow extra states.

    ``open`` has one more item than ``states``: the last one is about the time after them.
    """

    states: tuple[State, ...]
    open: tuple[bool, ...]

    @classmethod
    def exactly(cls, states: Sequence[State]) -> Expected:
        return cls(tuple(states), (False,) * (len(states) + 1))

    def and_also(self, other: Sequence[State]) -> Expected:
        """Intersect with the states ``other`` of another run."""
        shared = common(self.states, other)
        opened, last = [], (-1, -1)
        for pair in [*shared, (len(self.states), len(other))]:
            here, there = pair
            between = any(self.open[last[0] + 1 : here + 1])
            opened.append(between or here - last[0] > 1 or there - last[1] > 1)
            last = pair
        return Expected(tuple(self.states[here] for here, _ in shared), tuple(opened))

    def difference(self, states: Sequence[State]) -> tuple[State | None, State | None] | None:
        """Return the first mismatch as (expected state, actual state), or None."""
        reached = {0}
        for awaited, may_wait in zip(self.states, self.open, strict=False):
            starts = range(min(reached), len(states)) if may_wait else reached
            after = {at + 1 for at in starts if at < len(states) and states[at] == awaited}
            if not after:
                at = min(reached)
                return awaited, states[at] if at < len(states) else None
            reached = after
        if self.open[-1] or len(states) in reached:
            return None
        return None, states[max(reached)]


def common(left: Sequence[State], right: Sequence[State]) -> list[tuple[int, int]]:
    """Return the longest common subsequence, as pairs of positions."""
    longest = [[0] * (len(right) + 1) for _ in range(len(left) + 1)]
    for i, j in product(reversed(range(len(left))), reversed(range(len(right)))):
        same = left[i] == right[j]
        longest[i][j] = longest[i + 1][j + 1] + 1 if same else max(longest[i + 1][j], longest[i][j + 1])
    pairs, i, j = [], 0, 0
    while i < len(left) and j < len(right):
        if left[i] == right[j]:
            pairs.append((i, j))
            i, j = i + 1, j + 1
        elif longest[i + 1][j] >= longest[i][j + 1]:
            i += 1
        else:
            j += 1
    return pairs


class Compared(NamedTuple):
    """The comparison of one object. ``difference`` is None or (expected state, actual state)."""

    label: str
    part: str
    difference: tuple[State | None, State | None] | None


def compare(runs: Sequence[Histories], got: Histories) -> list[Compared]:
    """Compare the histories ``got`` with those of the recorded runs, object by object."""
    found: list[Compared] = []
    labels = dict.fromkeys(label for lives in (*runs, got) for label in lives)
    for label in labels:
        recorded = [lives.get(label, []) for lives in runs]
        found += [Compared(label, "end", difference) for difference in _ends(recorded, got.get(label, []))]
        found += [Compared(label, "history", difference) for difference in _ways(recorded, got.get(label, []))]
    return found


def _ends(runs: Sequence[list[list[State]]], got: list[list[State]]) -> list[tuple[State | None, State | None] | None]:
    ours = Counter(states[-1] for states in got if states[-1] != GONE)
    theirs = [Counter(states[-1] for states in run if states[-1] != GONE) for run in runs]
    nearest = max(theirs, key=lambda ends: ((ends & ours).total(), -(ends | ours).total()))
    return [None] * (nearest & ours).total() + [*zip_longest((nearest - ours).elements(), (ours - nearest).elements())]


def _ways(runs: Sequence[list[list[State]]], got: list[list[State]]) -> list[tuple[State | None, State | None] | None]:
    certain = reduce(_agreed, runs[1:], [Expected.exactly(states) for states in runs[0]])
    # Objects that only some runs had: so many more or fewer prove nothing.
    spare = max(map(len, runs)) - len(certain)
    left = list(got)
    found: list[tuple[State | None, State | None] | None] = []
    unmet = []
    for expected in certain:
        like = next((at for at, states in enumerate(left) if expected.difference(states) is None), None)
        if like is None:
            unmet.append(expected)
        else:
            del left[like]
            found.append(None)
    for expected in unmet:
        nearest = max(left, key=lambda states, e=expected: len(common(e.states, states)), default=None)  # type: ignore[misc]
        if nearest is not None:
            left.remove(nearest)
        found.append(expected.difference(nearest or []) or (GONE, None))
    return found + [(None, states[-1]) for states in left[spare:]]


def _agreed(known: Sequence[Expected], run: Sequence[list[State]]) -> list[Expected]:
    """Intersect the expectations with another run, matching each object to the most similar one."""
    likeness = sorted(
        (-len(common(expected.states, states)), abs(i - j), i, j)
        for (i, expected), (j, states) in product(enumerate(known), enumerate(run))
    )
    left: dict[int, Expected] = {}
    taken: set[int] = set()
    for _, _, i, j in likeness:
        if i not in left and j not in taken:
            left[i] = known[i].and_also(run[j])
            taken.add(j)
    return [left[i] for i in sorted(left)]


def field_differences(awaited: State | None, came: State | None) -> list[str]:
    """Compare two states field by field, or as a whole if one is missing."""
    if awaited is None or came is None or GONE in (awaited, came):
        return [f"expected {_short(awaited)}, got {_short(came)}"]
    return list(_differing(json.loads(awaited), json.loads(came), ""))


def _short(state: State | None) -> str:
    return "nothing more" if state is None else state[:400]


def _differing(left: Any, right: Any, path: str) -> Iterable[str]:
    if isinstance(left, dict) and isinstance(right, dict):
        for key in sorted(left.keys() | right.keys()):
            yield from _differing(left.get(key), right.get(key), f"{path}.{key}" if path else key)
    elif isinstance(left, list) and isinstance(right, list) and len(left) == len(right):
        for index, (one, other) in enumerate(zip(left, right, strict=True)):
            yield from _differing(one, other, f"{path}[{index}]")
    elif left != right:
        yield f"{path}: {json.dumps(left)}, got {json.dumps(right)}"

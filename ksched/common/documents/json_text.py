"""JSON texts: their values by the json library, and the places of parts of them, found only when asked for."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any, Final

# Between the values of `kubectl get -o json >> all.json`, of JSON Lines, and of files joined with "---".
_BETWEEN: Final = re.compile(r"(?:\s|^---[ \t]*$)*", re.MULTILINE)
_SPACE: Final = re.compile(r"\s*")


class DuplicateKeyError(ValueError):
    """A map has a key twice."""


def load(text: str, without: frozenset[str] = frozenset()) -> Iterator[tuple[Any, JsonPlaces, int]]:
    """Parse each value of ``text`` with its positions and end, omitting the collections under some keys.

    Raises json.JSONDecodeError, DuplicateKeyError.
    """

    def brief(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        mapping = dict(pairs)
        if len(mapping) < len(pairs):
            # Up to the first repetition, the keys of the map are those of the pairs.
            raise DuplicateKeyError(next(key for (key, _), kept in zip_longest(pairs, mapping) if key != kept))
        if not nothing_of(mapping):
            for key in without.intersection(mapping):
                if isinstance(mapping[key], list | dict):  # a label may have the same name
                    del mapping[key]
        return mapping

    nothing_of = without.isdisjoint
    decoder = json.JSONDecoder(object_pairs_hook=brief)
    start = _end(_BETWEEN, text, 0)
    while start < len(text):
        value, end = decoder.raw_decode(text, start)
        yield value, JsonPlaces(text, start), end
        start = _end(_BETWEEN, text, end)


class JsonPlaces:
    """Source positions within one JSON value.

    A map or list is skimmed by the json library once, when something in it is looked for; nothing of it is kept but the
    offsets of its members.
    """

    def __init__(self, text: str, start: int) -> None:
        self._text = text
        self._start = start
        self._members: dict[int, dict[str | int, tuple[int, int]]] = {}

    def line(self, path: Sequence[str | int]) -> int:
        """Return the zero-based line of the key at ``path``, or of its nearest parent."""
        return self._text.count("\n", 0, self._find(path)[0])

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the source text of the scalar at ``path``. Unlike in YAML, null is never a name."""
        _, start, exact = self._find(path)
        if not exact or self._text[start] in "[{n":
            return None
        return self._text[start : json.JSONDecoder().raw_decode(self._text, start)[1]]

    def _find(self, path: Sequence[str | int]) -> tuple[int, int, bool]:
        """Locate ``path`` or its nearest parent: the key's offset, the value's, and whether the match is exact."""
        begin = value = self._start
        for step in path:
            found = self._members_at(value).get(step)
            if found is None:
                return begin, value, False
            begin, value = found
        return begin, value, True

    def _members_at(self, start: int) -> dict[str | int, tuple[int, int]]:
        if start not in self._members:
            self._members[start] = dict(_members(self._text, start))
        return self._members[start]


def _members(text: str, start: int) -> Iterator[tuple[str | int, tuple[int, int]]]:
    """Yield (key or index, (key offset, value offset)) for each member of the map or list at ``start``."""
    if text[start] not in "[{":
        return
    decode = json.JSONDecoder().raw_decode
    keyed = text[start] == "{"
    step: str | int = -1
    at = _end(_SPACE, text, start + 1)
    while text[at] not in "]}":
        begin = at
        if keyed:
            step, at = decode(text, at)
            at = _end(_SPACE, text, _end(_SPACE, text, at) + 1)  # over the colon
        else:
            step = int(step) + 1
        yield step, (begin, at)
        at = _end(_SPACE, text, decode(text, at)[1])
        if text[at] == ",":
            at = _end(_SPACE, text, at + 1)


def _end(pattern: re.Pattern[str], text: str, start: int) -> int:
    match = pattern.match(text, start)
    return match.end() if match else start

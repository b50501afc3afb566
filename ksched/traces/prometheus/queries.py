"""Send queries about long times in pieces, and keep the answers so that an interrupted conversion can resume.

Queries are templates with these fields:

- ``$selected`` is the matchers of the chosen cluster, for use within braces.
- ``$range`` is the length of a piece.
- ``$step`` is the step of a range query or subquery, and ``$window`` the range that has each sample in exactly one
step.
  Steps are at multiples of their length, as those of a subquery are.
"""

from __future__ import annotations

import gzip
import hashlib
import json
import math
import re
import shutil
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from string import Template
from typing import Any, NamedTuple

from ksched.common.cache_files import cache_directory
from ksched.common.files import replacing
from ksched.errors import InputError
from ksched.traces.prometheus.client import Client, QueryFailed
from ksched.traces.prometheus.spelling import Spelling

PIECE_S = 6 * 3600
_SHORTEST_PIECE_S = 60
_DIGEST = re.compile("[0-9a-f]{32}")
_KEPT_S = 24 * 3600
"""How long the answers of an interrupted conversion remain."""
_CLASSIC_NAME = re.compile("[A-Za-z_][A-Za-z0-9_]*")
"""The label names that PromQL takes without quotes. Before Prometheus 3, there were no others."""
_BARE_NAME = re.compile(r"""[^\s=!~,"'`{}]+""")
"""Those that ``--select`` takes without quotes."""
_QUOTED = r"""\"(?:[^"\\]|\\.)*"|'[^']*'"""
_MATCHER = re.compile(rf"""\s*({_QUOTED}|{_BARE_NAME.pattern})\s*(=~|!~|!=|=)\s*({_QUOTED}|[^,"']*)\s*(?:,|$)""")

Labels = Mapping[str, str]
_Request = tuple[str, dict[str, str]]
"""An endpoint with its parameters."""


class Span(NamedTuple):
    """The time after ``begin`` until ``end``, in whole Unix seconds."""

    begin: int
    end: int

    def pieces(self) -> list[Span]:
        """Divide it at fixed times of the day, so that a later attempt asks the same although the time has moved on."""
        first = self.begin // PIECE_S * PIECE_S + PIECE_S
        bounds = [self.begin, *range(first, self.end, PIECE_S), self.end]
        return list(map(Span, bounds, bounds[1:]))

    def halves(self) -> tuple[Span, Span]:
        """Divide it in the middle."""
        middle = (self.begin + self.end) // 2
        return Span(self.begin, middle), Span(middle, self.end)


def own_label(labels: Labels, name: str) -> str:
    """Return a label of the object. Prometheus renames it if the exporter's own pod has a label of that name."""
    return labels.get(f"exported_{name}") or labels.get(name, "")


def matchers(selectors: Sequence[str]) -> str:
    """Convert texts such as ``cluster=prod`` or ``{cluster="prod",env!="test"}`` to PromQL, without braces."""
    parsed = []
    for selector in selectors:
        text = selector.strip().removeprefix("{").removesuffix("}").strip()
        position = 0
        while position < len(text):
            match = _MATCHER.match(text, position)
            if match is None or not match[1].strip("\"'"):
                raise InputError(
                    f"expected LABEL=VALUE, not {selector!r}", where="--select", hint="such as cluster=prod"
                )
            name, operator, value = match.groups()
            parsed.append(_unquoted_if_classic(_as_string(name)) + operator + _as_string(value))
            position = match.end()
    return ",".join(parsed)


def name_in_query(name: str) -> str:
    """Write a label's name for PromQL."""
    return _unquoted_if_classic(json.dumps(name, ensure_ascii=False))


def name_in_option(name: str) -> str:
    """Write a label's name for ``--select``."""
    return name if _BARE_NAME.fullmatch(name) else name_in_query(name)


def _as_string(text: str) -> str:
    """Convert a name or value of ``--select`` to a string of PromQL. One in double quotes has its escapes already."""
    if text.startswith('"'):
        return text
    return json.dumps(text.strip("'").strip(), ensure_ascii=False)


def _unquoted_if_classic(string: str) -> str:
    """Drop the quotes of a name that needs none, since Prometheus 2 would refuse them."""
    name = string[1:-1]
    return name if _CLASSIC_NAME.fullmatch(name) else string


class Queries:
    """Asks a server about one cluster.

    Attributes:
        step_s: The value of ``$step``.
        resumed: The number of answers that were kept from an earlier attempt.
    """

    def __init__(
        self, client: Client, selectors: Sequence[str], spelling: Spelling, *, keeps_answers: bool = True
    ) -> None:
        self.spelling = spelling
        self.address = client.address
        self.selected = matchers(selectors)
        self.step_s = 60
        self.resumed = 0
        self._has_closed_ranges = False
        self._client = client
        self._refused: dict[str, int] = {}
        """By query, the shortest time for which it was too large."""
        self._credentials = client.identity(with_token=True)
        self._scope = self._credentials
        self._folder: Path | None = None
        if keeps_answers:
            self._folder = _cleaned_cache() / _digest(client.identity(with_token=False), self.selected)

    def set_step(self, step_s: int) -> None:
        """Set the step. Before Prometheus 3, a range includes its start, so two windows could share a sample."""
        self.step_s = step_s
        self._has_closed_ranges = any(count == 3 for _, count in self.at("count_over_time(vector(1)[2s:1s])", 1000))

    @contextmanager
    def stepping(self, step_s: int) -> Iterator[None]:
        """Use another step for some queries."""
        usual = self.step_s
        self.step_s = step_s
        try:
            yield
        finally:
            self.step_s = usual

    def keep_for(self, pods: Iterable[str]) -> None:
        """Keep the next answers for any attempt that finds these pods, or without pods for one with these credentials.

        A token may choose the tenant. Only the data tell whether a renewed one still leads to the same.
        """
        self._scope = _digest(*sorted(pods) or [self._credentials])

    def now(self) -> int:
        """Return the server's time."""
        result = self._client.get("query", {"query": "vector(time())"})
        return int(next((value for _, value in self._values(result)), time.time()))

    def at(self, query: str, moment: float) -> Iterator[tuple[Labels, float]]:
        """Yield the labels and the value of each series at one time."""
        return self._values(self._client.get("query", {"query": self._text(query, 0), "time": f"{moment:.3f}"}))

    def over(self, query: str, span: Span) -> Iterator[tuple[Labels, float]]:
        """Yield the series of a query that reads ``$range``. A series comes once for each part of the span."""
        for result in self._divided(query, span, self._instant):
            yield from self._values(result)

    def samples(self, selector: str, span: Span) -> Iterator[list[float]]:
        """Yield the times of the samples of each series."""
        for result in self._divided(f"{selector}[$range]", span, self._instant):
            yield from ([moment for moment, _ in points] for _, points in self._points(result))

    def stepwise(self, query: str, span: Span) -> Iterator[tuple[Labels, list[tuple[float, float]]]]:
        """Evaluate a query at every step of a span, and yield the times and values of each series."""
        for result in self._divided(query, span, self._range):
            yield from self._points(result)

    def forget(self) -> None:
        """Delete the kept answers."""
        if self._folder is not None:
            shutil.rmtree(self._folder, ignore_errors=True)

    def _text(self, query: str, range_s: int) -> str:
        window_ms = self.step_s * 1000 - int(self._has_closed_ranges)
        durations = {"range": f"{range_s}s", "step": f"{self.step_s}s", "window": f"{window_ms}ms"}
        return Template(query).safe_substitute(durations, selected=self.selected)

    def _instant(self, query: str, span: Span) -> _Request:
        return "query", {"query": self._text(query, span.end - span.begin), "time": str(span.end)}

    def _range(self, query: str, span: Span) -> _Request | None:
        first = span.begin // self.step_s * self.step_s + self.step_s
        if first > span.end:
            return None
        times = {"start": str(first), "end": str(span.end), "step": str(self.step_s)}
        return "query_range", {"query": self._text(query, 0), **times}

    def _divided(self, query: str, span: Span, write: Callable[[str, Span], _Request | None]) -> Iterator[Any]:
        """Yield the results for a span, which is halved until the server accepts the parts."""
        request = write(query, span)
        if request is None:
            return
        length = span.end - span.begin
        if length <= _SHORTEST_PIECE_S:
            yield self._await_answer(query, request, length)
            return
        if length < self._refused.get(query, math.inf):
            result = self._kept(*request)
            if result is None:
                # Only a server that answers for a short time, and still not for the whole, has reached a limit.
                shortest = min(max(_SHORTEST_PIECE_S, self.step_s), length)
                self._await_answer(query, write(query, Span(span.end - shortest, span.end)) or request, shortest)
                result = self._kept(*request)
            if result is not None:
                yield result
                return
            self._refused[query] = length
        for half in span.halves():
            yield from self._divided(query, half, write)

    def _await_answer(self, query: str, request: _Request, length: int) -> Any:
        """Send a request that is too short to divide, and wait out an outage."""
        pauses = self._client.pauses
        try:
            result = self._client.get(*request)
        except QueryFailed as error:
            message = f"{error.message}, even for {length} s of data"
            raise InputError(message, where=error.where, hint=error.hint) from None
        if self._client.pauses > pauses:  # the outage may also explain earlier refusals
            self._refused.pop(query, None)
        return result

    def _kept(self, endpoint: str, parameters: Mapping[str, str]) -> Any:
        """Return a kept answer, or else get it and keep it if the cache is usable. Return None if the query fails."""
        if self._folder is None:
            return self._try(endpoint, parameters)
        path = self._folder / f"{_digest(self._scope, *parameters.values())}.json.gz"
        with suppress(OSError, EOFError, ValueError, zlib.error):
            result = json.loads(gzip.decompress(path.read_bytes()))
            self.resumed += 1
            return result
        result = self._try(endpoint, parameters)
        # An empty answer is cheap, and the data may still arrive.
        if result:
            with suppress(OSError, InputError):
                self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                with replacing(path, "cannot be written") as temporary:
                    temporary.write_bytes(gzip.compress(json.dumps(result).encode(), compresslevel=1))
        return result

    def _try(self, endpoint: str, parameters: Mapping[str, str]) -> Any:
        try:
            return self._client.get(endpoint, parameters, is_divisible=True)
        except QueryFailed:
            return None

    def _labels(self, result: Any) -> list[dict[str, str]]:
        labels = [dict(series["metric"]) for series in result]
        self.spelling.restore(labels)
        return labels

    def _values(self, result: Any) -> Iterator[tuple[Labels, float]]:
        try:
            rows = zip(self._labels(result), [float(series["value"][1]) for series in result], strict=True)
        except (AttributeError, LookupError, TypeError, ValueError):
            raise self._malformed() from None
        return (row for row in rows if math.isfinite(row[1]))

    def _points(self, result: Any) -> Iterator[tuple[Labels, list[tuple[float, float]]]]:
        try:
            for labels, series in zip(self._labels(result), result, strict=True):
                yield labels, [(float(moment), float(value)) for moment, value in series["values"]]
        except (AttributeError, LookupError, TypeError, ValueError):
            raise self._malformed() from None

    def _malformed(self) -> InputError:
        self.forget()
        return InputError("sent a result that is not a list of series", where=self.address)


def _cleaned_cache() -> Path:
    """Return the folder of all kept answers, after deleting the old ones."""
    parent = cache_directory() / "prometheus"
    with suppress(OSError):
        for folder in list(parent.iterdir()):
            if _DIGEST.fullmatch(folder.name) and folder.stat().st_mtime < time.time() - _KEPT_S:
                shutil.rmtree(folder)
    return parent


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:32]

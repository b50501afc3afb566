"""Recognize the columns of usage and limits by the words of their headers.

Exports combine the same few words in many orders: ``CPU_UsageAVG(m)``, ``container_memory_working_set_bytes``.
A column is read only if every word of its header is known, so ``gpu_memory_usage`` and ``CPU usage [MHZ]`` are not.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from ksched.common.warning_record import WarningRecord
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.header_words import SPELLINGS, split_header
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import LIMITS, MEANINGS, UNITS, USED

SOME_PERCENT = "% of an unstated amount"
"""The unit of a header that has only a percent sign."""

_TERMS = "cpu memory used utilization workingset rss mean peak max limit request percent fraction"
_NEUTRAL = (
    *SPELLINGS["resource"],
    "container",
    "pod",
    "vm",
    "of",
    "in",
    "to",
    "over",
    "vs",
    "rate",
    "current",
    "total",
)
_WORDS = dict.fromkeys(_NEUTRAL, "") | {word: term for term in _TERMS.split() for word in SPELLINGS[term]}
_MEASURING = {"used", "utilization", "workingset", "rss", "mean", "peak"}
_OF_OTHERS = re.compile(r"gpu|node|host|machine|cluster|namespace|swap|cache|throttl|min|std|dev")
_COUNTER = re.compile(r"seconds|time|hours")


class Header(NamedTuple):
    """What a header says. Of several columns with one meaning, that of the lowest ``rank`` is read."""

    meaning: str
    unit: str | None
    rank: tuple[bool, ...]
    is_understood: bool


def _tokens(header: str) -> list[str]:
    return ["millicores" if word == "millis" else word for word in split_header(header) if word != "#"]


def _unit(tokens: Collection[str], resource: str) -> str | None:
    words = {_WORDS.get(token) for token in tokens}
    base: str | None = next((base for base in ("request", "limit") if base in words), None)
    if "percent" in words:
        if base is None and "core" in tokens:
            base = "core"
        return f"%{base}" if base else SOME_PERCENT
    if "fraction" in words and base:
        return base
    return next((token for token in tokens if token in UNITS[resource] and token not in _WORDS), None)


def header_unit(column: Taken) -> str | None:
    """Return the unit that a column's header states."""
    return _unit(_tokens(column.column), column.meaning.kind)


def parse_header(header: str, *, is_measured: bool = False) -> Header | None:
    """Read the header of usage or of a limit; None for others. If the table ``is_measured``, ``cpu`` alone is usage."""
    tokens = _tokens(header)
    words = {_WORDS[token] for token in tokens if token in _WORDS}
    is_memory = not words.isdisjoint(("memory", "workingset", "rss"))
    if is_memory == ("cpu" in words):
        return None
    resource = "memory" if is_memory else "cpu"
    is_understood = all(token in _WORDS or token in UNITS[resource] for token in tokens)
    is_share = not words.isdisjoint(("percent", "fraction", "utilization"))

    if not words.isdisjoint(("request", "limit")):
        # kubectl's `CPU Requests %` is the request's share of a node, unlike `cpu_pct_of_request`.
        is_usage = is_share and ("of" in tokens or not words.isdisjoint(("used", "utilization")))
        if not is_usage and (is_share or "request" in words or "used" in words):
            return None
        if not is_usage:
            return Header(f"{resource}_limit", _unit(tokens, resource), (), is_understood)
    elif words.isdisjoint(_MEASURING) and "percent" not in words and not is_measured:
        return None

    meaning = f"{resource}_used"
    if not words.isdisjoint(("peak", "max")):
        meaning = f"{resource}_peak"
    # The kubelet evicts by the working set.
    rank = (is_share, "workingset" not in words, "rss" in words)
    return Header(meaning, _unit(tokens, resource), rank, is_understood)


def share_base(header: str) -> str | None:
    """Return "request" or "limit" if a header is a share of that, "" for another share, and None for an amount."""
    words = {_WORDS.get(token) for token in _tokens(header)}
    if words.isdisjoint(("utilization", "fraction", "percent")):
        return None
    return next((base for base in ("request", "limit") if base in words), "")


def find_usage(
    rows: TableRows,
    taken: dict[str, Taken],
    ignored: Collection[str],
    chosen: Collection[str],
    units: Mapping[str, str],
    *,
    is_measured: bool = False,
) -> None:
    """Add the ``ignored`` columns of usage and limits to those ``taken``, and give all the units of their headers."""
    readable = [key for key in ignored if key not in rows.conflicting]
    headers = {rows.names[key]: parse_header(rows.names[key], is_measured=is_measured) for key in readable}
    for name in (*USED, *LIMITS):
        ranks = {
            column: header.rank
            for column, header in headers.items()
            if header is not None and header.meaning == name and header.is_understood and _has_digits(rows, column)
        }
        # In a table without requests, a limit is offered as the request.
        is_wanted = name in USED or LIMITS[name] in taken
        if name == "cpu_peak":  # a replay shares out the mean
            is_wanted = "cpu_used" in taken
        if ranks and is_wanted and name not in taken and name not in chosen:
            unit = units[name].casefold() if name in units else None
            taken[name] = Taken(MEANINGS[name], min(ranks, key=ranks.__getitem__), unit, is_guess=unit is None)
        if name in taken and name not in units:
            unit = header_unit(taken[name])
            if name in USED or unit in UNITS[MEANINGS[name].kind]:
                taken[name] = replace(taken[name], unit=unit or taken[name].unit)


def _has_digits(rows: TableRows, column: str) -> bool:
    return not rows.is_text(column) or bool(matches(rows.text(column), r"\d").any())


def usage_offers(rows: TableRows, settled: Collection[str], ignored: Collection[str]) -> Iterator[WarningRecord]:
    """Name an ``ignored`` column that looks like usage, for each resource whose usage is not ``settled``."""
    offered = set(settled)
    for key in ignored:
        column = rows.names[key]
        header = parse_header(column)
        if header is None or header.is_understood or _OF_OTHERS.search(key):
            continue
        if header.meaning in offered or header.meaning not in ("cpu_used", "memory_used"):
            continue
        if "seconds_total" in key:
            remedy = f'{column} is a counter: export its rate, and give --column "{header.meaning}=COLUMN"'
        elif "hz" in key:
            remedy = f"divide {column} by the frequency of a core, and name it cpu_used"
        elif _COUNTER.search(key):
            continue
        else:
            remedy = f'if {column} is, give --column "{header.meaning}={column}"'
        offered.add(header.meaning)
        yield WarningRecord("missing-column", f"jobs: no column is read as {header.meaning}; {remedy}", header.meaning)

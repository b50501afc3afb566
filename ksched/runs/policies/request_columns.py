"""Find the columns of a table of requests by the importer's names, and warn of those that are not read."""

from __future__ import annotations

import re
import warnings
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from ksched.common.csv_files import column_key
from ksched.errors import InputError, PluginWarning
from ksched.objects.resources import CPU, MEMORY
from ksched.traces.table_reader.header_words import words_of
from ksched.traces.table_reader.usual_columns import Taken, match_header, usual_names
from ksched.traces.table_reader.vocabulary import MEANINGS, Meaning

_SERVICE = MEANINGS["service"]
_NAMES = (
    MEANINGS["namespace"],
    Meaning("kind", "text", "kind of the workload", ("type", "workload_kind", "workload_type")),
    Meaning("name", "text", "name of the workload", ("workload", "workload_name", _SERVICE.name, *_SERVICE.aliases)),
    MEANINGS["container"],
)
USUAL_HEADERS = usual_names((*_NAMES, MEANINGS[CPU], MEANINGS[MEMORY]))
_ADVICE = re.compile(r"(?<![a-z])(recommend(ed|ation)|suggested|proposed|target|new)(?![a-z])")
_NOT_PER_CONTAINER = re.compile(r"total|per_|avg|average")
_OF_KRR = ("old_pods", "cpu_requests_current")


def request_columns(headers: Sequence[str], where: str) -> dict[str, Taken]:
    """Return the columns of the names, ``cpu`` and ``memory``, and in a report's table ``cpu_today`` and its like."""
    columns = {meaning.name: column for meaning in _NAMES if (column := match_header(headers, meaning))}
    rivals = []
    for resource in (CPU, MEMORY):
        if candidates := _candidates(headers, resource):
            columns[resource] = candidates[0]
            rivals += [other.column for other in candidates[1:]]
        if today := match_header(headers, Meaning(f"{resource}_today", "text", "the request in a report's trace")):
            columns[today.meaning.name] = today
    if not {"name", "container"} <= columns.keys() or columns.keys().isdisjoint((CPU, MEMORY)):
        problem = f"expected a table of requests, but the columns are {', '.join(headers)}"
        hint = "give it the columns namespace, name, container, cpu_request and memory_request"
        raise InputError(problem, where=where, hint=hint)

    if unread := _unread(headers, columns, rivals):
        read = " and ".join(columns[resource].column for resource in (CPU, MEMORY) if resource in columns)
        # A study reads the file under several paths, and equal warnings are shown once.
        text = f"{Path(where).name}: the new requests are {read}; these columns are ignored: {', '.join(unread)}"
        for resource in {CPU, MEMORY} - columns.keys():
            text += f"; if one has the requests of {resource}, name it {resource}_request"
        warnings.warn(text, PluginWarning, stacklevel=1)
    return columns


def _candidates(headers: Sequence[str], resource: str) -> list[Taken]:
    """List the columns that may have a resource's new requests: recommendations, then requests, then others."""
    ranks = {}
    for header in headers:
        words = words_of(header)
        is_advice = _ADVICE.search(words) is not None
        plain = column_key(_ADVICE.sub("", words)).strip("_.") if is_advice else header
        column = match_header([plain], MEANINGS[resource])
        if column is not None and not _NOT_PER_CONTAINER.search(words):
            ranks[replace(column, column=header)] = (not is_advice, "req" not in words)
    return sorted(ranks, key=ranks.__getitem__)


def _unread(headers: Sequence[str], columns: Mapping[str, Taken], rivals: list[str]) -> list[str]:
    """List the columns that are not read, except those that ksched and KRR write for people."""
    read = {column.column for column in columns.values()}
    unread = [header for header in headers if header and header not in read]
    if CPU not in columns or MEMORY not in columns:
        return unread
    if any(column_key(header) in _OF_KRR for header in headers):
        return rivals
    if "cpu_today" in columns:
        return [header for header in unread if header in rivals or re.search("(?i)request|limit", header)]
    return unread

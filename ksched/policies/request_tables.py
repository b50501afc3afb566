"""Read a table of requests as a policy: the CSV file of a report, or the output of KRR (csv, csv-raw and json)."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from ksched.common import csv_files
from ksched.documents import read_text
from ksched.errors import InputError
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, MEMORY, amount
from ksched.policies.names import TABLE_SUFFIXES

_PLUGIN = "RequestTable"
_WORKLOAD = ("namespace", "kind", "name")
_HEADERS = {
    "namespace": ("namespace",),
    "kind": ("kind", "type"),
    "name": ("name", "workload"),
    "container": ("container",),
    CPU: ("cpu_request", "cpu_requests", "cpu_requests_recommended", "cpu"),
    MEMORY: ("memory_request", "memory_requests", "memory_requests_recommended", "memory"),
    "cpu_today": ("cpu_today",),
    "memory_today": ("memory_today",),
}
"""The headers that each field may have, the most specific first."""
_NO_ADVICE = ("", "?", "unset", "none", "nan")
_EXAMPLES = {CPU: "250m or 0.25", MEMORY: "512Mi or 1.5Gi"}
_MOST_PLAIN_CORES = 49
"""A higher whole number without a unit may be meant as millicores."""
_FEWEST_BYTES = 1 << 20

_Cells = dict[str, str]


def read_request_table(path: Path) -> dict[str, Any] | None:
    """Return the keys of the policy that a file stands for; None if it is no table of requests."""
    if path.suffix.lower() in TABLE_SUFFIXES:
        rows = _csv_rows(path)
    elif (scans := _krr_scans(path)) is not None:
        rows = _json_rows(path, scans)
    else:
        return None
    return {"requests": [_PLUGIN], "args": {_PLUGIN: {"rows": _parsed(path, rows)}}}


def _csv_rows(path: Path) -> Iterator[tuple[str, _Cells]]:
    table = csv_files.read_text(path, (), usual={header for headers in _HEADERS.values() for header in headers})
    columns = {}
    for field, headers in _HEADERS.items():
        if present := [header for header in headers if header in table.columns]:
            columns[field] = table.columns[present[0]].to_pylist()
    if not {"name", "container"} <= columns.keys() or columns.keys().isdisjoint((CPU, MEMORY)):
        problem = f"expected a table of requests, but the columns are {', '.join(table.names.values())}"
        hint = "give it the columns namespace, name, container, cpu_request and memory_request"
        raise InputError(problem, where=str(path), hint=hint)
    previous: _Cells = {}
    for row, line in enumerate(table.lines.tolist()):
        cells = {field: values[row] or "" for field, values in columns.items()}
        # KRR names a workload only beside its first container.
        if not any(map(cells.get, _WORKLOAD)):
            cells |= {field: previous.get(field, "") for field in _WORKLOAD}
        previous = cells
        yield f"{path}:{line}", cells


def _krr_scans(path: Path) -> list[Any] | None:
    if path.suffix.lower() != ".json" or not os.path.isfile(path):
        return None
    try:
        document = json.loads(read_text(path, "policy"))
    except (ValueError, RecursionError):  # the reader of profiles reports it
        return None
    scans = document.get("scans") if isinstance(document, dict) else None
    return scans if isinstance(scans, list) else None


def _json_rows(path: Path, scans: list[Any]) -> Iterator[tuple[str, _Cells]]:
    for number, scan in enumerate(scans):
        where = f"{path}: scans[{number}]"
        match scan:
            case {"object": dict(described), "recommended": {"requests": dict(requests)}}:
                cells = {field: str(described.get(field) or "") for field in (*_WORKLOAD, "container")}
                for resource in (CPU, MEMORY):
                    value = requests.get(resource)
                    cells[resource] = str(value.get("value") if isinstance(value, dict) else value)
                yield where, cells
            case _:
                hint = "write the file with `krr simple -f json --fileoutput FILE`"
                raise InputError("expected 'object' and 'recommended.requests'", where=where, hint=hint)


def _parsed(path: Path, rows: Iterable[tuple[str, _Cells]]) -> list[dict[str, Any]]:
    by_container: dict[tuple[str, ...], dict[str, Any]] = {}
    for where, cells in rows:
        row: dict[str, Any] = {field: cells.get(field, "") for field in (*_WORKLOAD, "container")}
        if not (row["name"] and row["container"]):
            raise InputError("expected the names of a workload and a container", where=where, hint="add them")
        key = tuple(row.values())
        for resource in (CPU, MEMORY):
            # An unchanged cell also leaves alone the pods of an earlier template.
            if resource in cells and cells[resource] != cells.get(f"{resource}_today"):
                row[resource] = _amount(resource, cells[resource], where)
        if by_container.setdefault(key, row) != row:
            problem = f"{'/'.join(filter(None, key))} has other requests in an earlier row"
            raise InputError(problem, where=where, hint="keep one row, and the rows of one cluster")
    if not by_container:
        raise InputError("the table of requests has no rows", where=str(path), hint="add one for each container")
    return list(by_container.values())


def _amount(resource: str, cell: str, where: str) -> int | None:
    """Read a quantity, or the new one in KRR's "(-90m) 100m -> 10m"."""
    text = "".join(cell.rpartition("->")[2].split())
    if text.casefold() in _NO_ADVICE:
        return None
    hint = f"write it as in a manifest, such as {_EXAMPLES[resource]}"
    if re.match(r"[1-9]\d{0,2},\d{3}(?!\d)", text):
        raise InputError(f"the comma in {cell!r} may separate decimals or thousands", where=where, hint=hint)
    try:
        value = amount(resource, Quantity.parse(text.replace(",", ".").removesuffix("B")))
    except ValueError:
        value = -1
    if value < 0 or (resource == CPU and not re.search(r"[\dm]$", text)):
        raise InputError(f"expected a request of {resource}, not {cell!r}", where=where, hint=hint)
    if resource == CPU and text.isdecimal() and int(text) > _MOST_PLAIN_CORES:
        raise InputError(f"{cell!r} may be cores or millicores", where=where, hint=f"write {text}m or {value}m")
    if resource == MEMORY and 0 < value < _FEWEST_BYTES:
        raise InputError(f"{cell!r} is less than one MiB of memory", where=where, hint=hint)
    return value

"""Read a table of requests as a policy: the CSV file of a report, KRR's output, or VerticalPodAutoscalers."""

from __future__ import annotations

import json
import os
import re
import warnings
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any

from ksched.common import csv_files
from ksched.common.documents import Document, read_documents, read_text
from ksched.common.nouns import first_of
from ksched.errors import InputError, PluginWarning
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, MEMORY, amount
from ksched.runs.policies.names import TABLE_SUFFIXES

_PLUGIN = "RequestTable"
_WORKLOAD = ("namespace", "kind", "name")
_NO_ADVICE = ("", "?", "unset", "none", "nan")
_EXAMPLES = {CPU: "250m or 0.25", MEMORY: "512Mi or 1.5Gi"}
_CORES = "cores"
_SUFFIXES: dict[str, dict[float, str]] = {
    CPU: {1e-6: "n", 1: "m", 1000: _CORES},
    MEMORY: {1: "", 2**10: "Ki", 2**20: "Mi", 2**30: "Gi", 2**40: "Ti"},
}
"""What a number lacks under a header with a unit, by that unit's millicores or bytes."""
_MAX_PLAIN_CORES = 49
"""A higher whole number without a unit may be meant as millicores."""
_MIN_BYTES = 1 << 20

_Cells = dict[str, str]
KIND = "VerticalPodAutoscaler"
_EXPORT = "export the objects once the recommender has run: kubectl get vpa -A -o yaml"
_MAX_NAMED = 5


def read_request_table(path: Path) -> dict[str, Any] | None:
    """Return the keys of the policy that a file stands for; None if it is no table of requests."""
    if path.suffix.lower() in TABLE_SUFFIXES:
        rows = _csv_rows(path)
    elif (scans := _krr_scans(path)) is not None:
        rows = _json_rows(path, scans)
    elif (targets := _vpa_targets(path)) is not None:
        rows = ((where, cells | {CPU: _with_unit(cells[CPU], _CORES)}) for where, cells in targets)
    else:
        return None
    return {"requests": [_PLUGIN], "args": {_PLUGIN: {"rows": _parsed(path, rows)}}}


def _csv_rows(path: Path) -> Iterator[tuple[str, _Cells]]:
    # The importer takes long to load, and most policies are no tables.
    from ksched.runs.policies.request_columns import USUAL_HEADERS, request_columns
    from ksched.traces.table_reader.vocabulary import UNITS

    table = csv_files.read_text(path, (), usual=USUAL_HEADERS)
    columns = {}
    for field, taken in request_columns(list(table.names.values()), str(path)).items():
        key = csv_files.column_key(taken.column)
        columns[field] = table.columns[key].to_pylist()
        if taken.unit is not None:
            suffix = _SUFFIXES[field].get(UNITS[field][taken.unit])
            if suffix is None:
                hint = f"write amounts such as {_EXAMPLES[field]} under {field}_request"
                raise InputError(f"expected requests, but {taken.column} has shares", where=str(path), hint=hint)
            if suffix in ("m", "Ki", "Mi"):
                _refuse_thousands(path, columns[field], table.lines.tolist())
            columns[field] = [_with_unit(cell or "", suffix) for cell in columns[field]]
    previous: _Cells = {}
    for row, line in enumerate(table.lines.tolist()):
        cells = {field: values[row] or "" for field, values in columns.items()}
        # KRR names a workload only beside its first container.
        if not any(map(cells.get, _WORKLOAD)):
            cells |= {field: previous.get(field, "") for field in _WORKLOAD}
        previous = cells
        yield f"{path}:{line}", cells


def _refuse_thousands(path: Path, cells: list[str | None], lines: list[int]) -> None:
    for cell, line in zip(cells, lines, strict=True):
        if re.fullmatch(r"[1-9]\d{0,2}\.\d{3}", cell or ""):
            problem = f"the point in {cell!r} may separate decimals or thousands"
            raise InputError(problem, where=f"{path}:{line}", hint="write a whole number without separators")


def _with_unit(cell: str, suffix: str) -> str:
    if re.fullmatch(r"\d(\.\d+)?[eE][-+]?\d\d?", cell):  # a quantity has either an exponent or a suffix
        cell = f"{Decimal(cell).normalize():f}"
    return cell + suffix if cell[-1:].isdecimal() else cell


def _vpa_targets(path: Path) -> list[tuple[str, _Cells]] | None:
    try:
        documents = read_documents(path, "policy")
    except InputError:  # it may have an autoscaler's flags, or else the reader of profiles reports it
        return None
    return vpa_rows(documents)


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
        value = amount(resource, Quantity.parse(text.replace(",", ".").removesuffix("B").removesuffix(_CORES)))
    except ValueError:
        value = -1
    if value < 0 or (resource == CPU and not re.search(rf"([\dmn]|{_CORES})$", text)):
        raise InputError(f"expected a request of {resource}, not {cell!r}", where=where, hint=hint)
    if resource == CPU and text.isdecimal() and int(text) > _MAX_PLAIN_CORES:
        raise InputError(f"{cell!r} may be cores or millicores", where=where, hint=f"write {text}m or {value}m")
    if resource == MEMORY and 0 < value < _MIN_BYTES:
        raise InputError(f"{cell!r} is less than one MiB of memory", where=where, hint=hint)
    return value


def vpa_rows(documents: Sequence[Document]) -> list[tuple[str, dict[str, str]]] | None:
    """Return the place and the cells of each container; None if the documents are not about such objects.

    The documents are the output of ``kubectl get vpa -o yaml`` or ``-o json``, and the cells hold its targets.
    """
    objects = [located for document in documents for located in _objects(document)]
    autoscalers = [(where, obj) for where, obj in objects if obj.get("kind") == KIND]
    if not autoscalers:
        return None
    rows = []
    lacking = []
    for where, autoscaler in autoscalers:
        own = [(where, cells) for cells in _containers(autoscaler, where)]
        rows += own
        if not own:
            lacking.append(where)
    if not rows and len(autoscalers) < len(objects):  # the chart of a scheduler or autoscaler may bring its own
        return None
    if not rows:
        hint = f"{_EXPORT}; or simulate it with --policy {KIND}"
        raise InputError(f"no {KIND} has a recommendation", where=lacking[0], hint=hint)
    if lacking:
        places = [Path(where).name for where in lacking]
        text = f"{KIND}s without a recommendation change no request: {first_of(places, _MAX_NAMED)}"
        warnings.warn(text, PluginWarning, stacklevel=1)
    return rows


def _objects(document: Document) -> Iterator[tuple[str, dict[str, Any]]]:
    match document.data:
        case {"items": list(items)}:
            for number, item in enumerate(items):
                if isinstance(item, dict):
                    yield document.where(("items", number)), item
        case dict(single):
            yield document.where(("kind",)), single


def _containers(autoscaler: dict[str, Any], where: str) -> Iterator[dict[str, str]]:
    """Yield each target. The recommender has already applied the object's ``resourcePolicy`` to it."""
    match autoscaler:
        case {"status": {"recommendation": {"containerRecommendations": list(recommendations)}}}:
            workload = _workload(autoscaler, where)
        case _:
            return
    for recommendation in recommendations:
        match recommendation:
            case {"containerName": str(container), "target": dict(target)}:
                amounts = {resource: str(target.get(resource, "")) for resource in (CPU, MEMORY)}
                yield workload | {"container": container} | amounts
            case _:
                raise InputError("expected 'containerName' and 'target' in a recommendation", where=where, hint=_EXPORT)


def _workload(autoscaler: dict[str, Any], where: str) -> dict[str, str]:
    match autoscaler:
        case {"metadata": dict(metadata), "spec": {"targetRef": {"kind": str(kind), "name": str(name)}}}:
            return {"namespace": str(metadata.get("namespace") or ""), "kind": kind, "name": name}
    raise InputError("expected 'metadata', and a kind and name in 'spec.targetRef'", where=where, hint=_EXPORT)

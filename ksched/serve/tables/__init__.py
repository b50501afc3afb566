"""The Table responses that ``kubectl get`` prints.

Columns and cells are those of upstream's pkg/printers/internalversion and of the kinds' own table convertors.
"""

from __future__ import annotations

from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.common.documents import read_document
from ksched.serve.registry.conversions import to_stored
from ksched.serve.tables import cells as formats
from ksched.serve.tables import pods
from ksched.serve.tables.custom import custom_printer
from ksched.serve.tables.printers import (
    BY_NAME_ALONE,
    Ages,
    Cells,
    Object,
    Printed,
    Printer,
    PrinterColumn,
    at,
    count,
    name_of,
)

if TYPE_CHECKING:
    from ksched.serve.registry.resources import Served

_STANDARD: dict[str, dict[str, Any]] = {
    "Name": {"at": "metadata.name", "or": "", "format": "name"},
    "Age": {"at": "metadata.creationTimestamp", "cell": "age", "timed": True},
}
_IS_DEFAULT = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")


@cache
def _printers() -> dict[tuple[str, str], Printer]:
    """Read the printers of the built-in kinds, by API group and kind."""
    printers = {}
    for api_version, kinds in read_document(Path(__file__).with_name("columns.yaml"), "columns").data.items():
        for kind, written in kinds.items():
            rules = {name: rule or _STANDARD[name] for name, rule in written.items()}
            columns = tuple(
                PrinterColumn(name, **{key: rule[key] for key in PrinterColumn._fields if key in rule})
                for name, rule in rules.items()
                if "unlisted" not in rule
            )
            cells = partial(_cells, [*rules.values()])
            printers[api_version.rpartition("/")[0], kind] = Printer(api_version, columns, cells)
    return printers | {("events.k8s.io", "Event"): printers["", "Event"]}


def _cells(rules: list[dict[str, Any]], obj: Object, ages: Ages) -> Cells:
    """Make an object's cells as ``columns.yaml`` describes them."""
    cells = []
    for rule in rules:
        value = at(obj, rule["at"]) if "at" in rule else obj
        if value is None and "unset" in rule:
            value = rule["unset"]
        elif "cell" in rule:
            function = getattr(formats, rule["cell"], None) or getattr(pods, rule["cell"])
            value = function(value, ages) if "timed" in rule else function(value)
        cells.append(value or rule.get("or", value))
    return cells


def _by_precedence(printed: Printed) -> Printed:
    """Sort flow schemas by matching precedence."""
    return sorted(printed, key=lambda row: (count(row[0], "spec.matchingPrecedence"), name_of(row[0])))


def _mark_default(printed: Printed) -> Printed:
    """Mark the effective default StorageClass: the newest annotated one, with ties broken by name."""
    candidates = [
        (obj, cells)
        for obj, cells in sorted(printed, key=lambda row: name_of(row[0]))
        if "true" in map((obj["metadata"].get("annotations") or {}).get, _IS_DEFAULT)
    ]
    if candidates:
        cells = max(candidates, key=lambda row: str(row[0]["metadata"]["creationTimestamp"]))[1]
        cells[0] += " (default)"
    return printed


_LISTS = {"FlowSchema": _by_precedence, "StorageClass": _mark_default}
"""Post-processing of list rows, by kind."""


def table(
    served: Served, documents: list[Object], metadata: dict[str, Any] | None, include_object: str, now: str
) -> dict[str, Any]:
    """Build a Table with ages as of ``now``. ``metadata`` is the list metadata, or None for a single object."""
    kind = documents[0]["kind"] if documents else served.resource.kind
    printer = _printer(served, kind)
    ages = Ages(now)
    printed = [(document, printer.cells(_as_printed(served, document, printer), ages)) for document in documents]
    if metadata is None:
        version = documents[0]["metadata"].get("resourceVersion")
        metadata = {"resourceVersion": version} if version else {}
    elif kind in _LISTS:
        printed = _LISTS[kind](printed)
    rows = [_row(document, cells, include_object) for document, cells in printed]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": metadata,
        "columnDefinitions": [column._asdict() for column in printer.columns],
        "rows": rows if rows or printer is not BY_NAME_ALONE else None,
    }


def _printer(served: Served, kind: str) -> Printer:
    resource = served.resource
    if resource.printer_columns is not None and kind == resource.kind:
        return custom_printer(resource.printer_columns)
    group = "apps" if kind == "Scale" else resource.group
    return _printers().get((group, kind), BY_NAME_ALONE)


def _as_printed(served: Served, document: Object, printer: Printer) -> Object:
    """Convert an object to the version that its printer expects."""
    resource = served.resource
    if document["kind"] != resource.kind or printer.api_version == resource.api_version:
        return document
    return to_stored(document, resource)


def _row(document: Object, cells: Cells, include_object: str) -> dict[str, Any]:
    row: dict[str, Any] = {"cells": cells}
    if document["kind"] == "Pod" and (conditions := pods.row_conditions(document)):
        row["conditions"] = conditions
    row["object"] = {"Object": document, "None": None}.get(include_object, metadata_only(document))
    return row


def metadata_only(document: Object) -> dict[str, Any]:
    """Convert an object to PartialObjectMetadata."""
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": document["metadata"]}

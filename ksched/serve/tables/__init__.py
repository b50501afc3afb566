"""The Table responses that ``kubectl get`` prints.

Columns and cells are those of upstream's pkg/printers/internalversion and of the kinds' own table convertors.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ksched.serve.registry.conversions import to_stored
from ksched.serve.tables import control_plane, core, infrastructure, pods, workloads
from ksched.serve.tables.custom import custom_printer
from ksched.serve.tables.printers import BY_NAME_ALONE, Ages, Cells, Object, Printer

if TYPE_CHECKING:
    from ksched.serve.registry.resources import Served

_PRINTERS = {
    (group.api_version.rpartition("/")[0], kind): printer
    for group in (
        control_plane.ADMISSIONREGISTRATION,
        control_plane.APIREGISTRATION,
        workloads.APPS,
        workloads.AUTOSCALING,
        workloads.BATCH,
        control_plane.CERTIFICATES,
        control_plane.COORDINATION,
        core.PRINTERS,
        infrastructure.DISCOVERY,
        control_plane.FLOWCONTROL,
        infrastructure.NETWORKING,
        infrastructure.NODE,
        pods.PRINTERS,
        workloads.POLICY,
        control_plane.RBAC,
        infrastructure.RESOURCE,
        workloads.SCHEDULING,
        infrastructure.STORAGE,
    )
    for kind, printer in group.items()
}
_PRINTERS["events.k8s.io", "Event"] = core.PRINTERS["Event"]
_LISTS = {"FlowSchema": control_plane.by_precedence, "StorageClass": infrastructure.mark_default}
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
        "columnDefinitions": printer.definitions,
        "rows": rows if rows or printer is not BY_NAME_ALONE else None,
    }


def _printer(served: Served, kind: str) -> Printer:
    resource = served.resource
    if resource.printer_columns is not None and kind == resource.kind:
        return custom_printer(resource.printer_columns)
    group = "apps" if kind == "Scale" else resource.group
    return _PRINTERS.get((group, kind), BY_NAME_ALONE)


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

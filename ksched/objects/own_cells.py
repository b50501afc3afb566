"""Read the cells of a user's table from the annotations and labels of an object."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Mapping
from functools import lru_cache

from ksched.common.signals import BY_NODE
from ksched.objects.core.node import Node
from ksched.objects.node_labels import resolve_label
from ksched.objects.wellknown import COLUMNS_ANNOTATION

Cell = float | str

_NUMBER = re.compile(r"[-+]?((0|[1-9]\d{0,14})(\.\d*)?|\.\d+)([eE][-+]?\d+)?")
"""Leading zeros and more digits than a float holds mark an identifier."""


def column_text(cell: Cell) -> str:
    """Write a cell as text: 3.0 as "3", and NaN as ""."""
    if isinstance(cell, str):
        return cell
    return "" if math.isnan(cell) else repr(float(cell)).removesuffix(".0")


def node_text(node: Node, name: str) -> str:
    """Return a node's cell as text; "" if it has none."""
    cell = node_cell(node, name)
    return "" if cell is None else column_text(cell)


def node_column_names(nodes: Iterable[Node]) -> set[str]:
    """Collect the columns of the nodes of a table, and the labels and annotations of others."""
    names: set[str] = set()
    for node in nodes:
        meta = node.metadata
        if COLUMNS_ANNOTATION in meta.annotations:
            names.update(_parsed(meta.annotations[COLUMNS_ANNOTATION]))
        else:
            names.update(meta.labels, meta.annotations)
    return names


def node_cell(node: Node, name: str) -> Cell | None:
    """Return a node's cell, or else its label of that name; None if it has neither."""
    labels = node.metadata.labels
    cell = object_cell(labels, node.metadata.annotations, name)
    return object_cell(labels, {}, resolve_label(name, labels)) if cell is None else cell


def object_cell(labels: Mapping[str, str], annotations: Mapping[str, str], name: str) -> Cell | None:
    """Return an object's cell, or else its label or annotation of that name."""
    if COLUMNS_ANNOTATION in annotations and name in (cells := _parsed(annotations[COLUMNS_ANNOTATION])):
        return cells[name]
    text = labels.get(name) or annotations.get(name)
    if not text:
        return None
    return float(text) if _NUMBER.fullmatch(text) else text


@lru_cache(maxsize=1 << 14)
def _parsed(annotation: str) -> dict[str, Cell]:
    """Read the annotation with an object's cells. Anyone may write it, so what is invalid counts as absent."""
    try:
        cells = json.loads(annotation, parse_int=float)
    except ValueError:
        return {}
    if not isinstance(cells, dict):
        return {}
    return {name: cell if isinstance(cell, float | str) else math.nan for name, cell in cells.items()}


def series_key(node: Node, column: str) -> str:
    """Return the key of a node's series in a signal that is given for each value of ``column``."""
    if not column:
        return ""
    return node.name if column == BY_NODE else node_text(node, column)

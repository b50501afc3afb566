"""Recognize a job column that names a kind of node, as ``nodetype`` does if the nodes have one with its values."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.warning_record import LIKELY_SELECTOR, Rank, WarningRecord
from ksched.objects.node_labels import NODE_LABELS
from ksched.traces.replaying.nodes import valid_label
from ksched.traces.rows import TableRows, translated
from ksched.traces.table_reader.usual_columns import Taken, column_option

_SAMPLE = 2000
_ANY_NODE = ("any", "*")
_COMMON_VALUE = re.compile(r"[\d.]+|true|false|yes|no")
"""Unrelated columns share these, so their headers have to agree too."""

Labels = dict[str, dict[str, str]]
"""By key, the values that nodes have, each by its lower case."""


def _node_labels(nodes: pa.Table) -> Labels:
    pairs = []
    if "labels" in nodes.column_names:
        pairs += [pair for labels in nodes["labels"].to_pylist() for pair in labels or ()]
    for name in NODE_LABELS:
        if name in nodes.column_names:
            pairs += [(name, str(value)) for value in nodes[name].drop_null().to_pylist()]
    labels: Labels = {}
    for key, value in pairs:
        labels.setdefault(key, {})[value.casefold()] = value
    return labels


def _selected_label(rows: TableRows, header: str, labels: Labels) -> str | None:
    """Return the label whose values most filled cells have, alone or as ``key=value``; None if there is none."""
    sample = rows.text(header).drop_null()[:_SAMPLE].to_pylist()
    cells = [cell.casefold() for cell in sample if cell.casefold() not in _ANY_NODE]
    values = [valid_label(cell) for cell in cells]
    evidence = {}
    for key, known in labels.items():
        is_namesake = column_key(key) == column_key(header)
        plain = {value for value in known if is_namesake or not _COMMON_VALUE.fullmatch(value)}
        pairs = {f"{key.casefold()}={value}" for value in known}
        count = sum(cell in pairs or value in plain for cell, value in zip(cells, values, strict=True))
        if 2 * count > len(cells):
            evidence[key] = (count, is_namesake)
    return max(evidence, key=evidence.__getitem__, default=None)


def with_selectors(rows: TableRows, selector: Taken, nodes: pa.Table) -> TableRows:
    """Rewrite a column of selectors that has only the values of a label: ``ssd`` becomes ``disk=ssd``."""
    labels = _node_labels(nodes)
    key = _selected_label(rows, selector.column, labels)
    if key is None:
        return rows

    def rewritten(cell: str) -> str | None:
        if cell in labels or re.search(r"[=!(,;|]", cell):  # it is a selector as it stands
            return cell
        value = valid_label(cell)
        if cell.casefold() in _ANY_NODE and value.casefold() not in labels[key]:
            return None
        rows.note(selector.column, f"read as values of the nodes' label {key}")
        return f"{key}={labels[key].get(value.casefold(), value)}"

    return rows.with_columns({selector.column: translated(rows.text(selector.column), rewritten, pa.utf8())})


def selector_notes(
    rows: TableRows, taken: Mapping[str, Taken], unread: Iterable[str], nodes: pa.Table
) -> Iterator[WarningRecord]:
    """Name the ``unread`` keys that seem to select nodes. A report warns of those that no policy read either."""
    labels = _node_labels(nodes)
    for column in unread:
        if not labels or column in rows.conflicting:
            continue
        header = rows.names[column]
        if key := _selected_label(rows, header, labels):
            text = f"jobs: {header} has the values of the nodes' {key}, but restricts no job to these nodes"
            remedy = f"give {column_option('node_selector', header)}"
            if "node_selector" in taken:
                remedy = f"add it to the selectors in {taken['node_selector'].column}"
            yield WarningRecord(LIKELY_SELECTOR, f"{text}; if it should, {remedy}", header, Rank.NOTE)

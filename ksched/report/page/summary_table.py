"""The summary table, with a row for each metric and a column for each policy, and its layout as text.

The terminal, the page and LaTeX all format :func:`summary_table`.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Sequence
from dataclasses import replace

from rich.text import Text

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.differences import recorded_value
from ksched.report.page.tables import Cell, Matrix, column_scale, metric_cell
from ksched.report.page.values import Amount

RECORDED = "recorded"
STYLES = {"better": "green", "worse": "red", "higher": "cyan", "lower": "cyan", "neutral": "cyan"}
_GAP = "  "
_MAX_HEADING = 16
_WORD_START = re.compile(r"(?<=[a-z])(?=[A-Z])|(?<=[-+_ ])(?=\w)")

Row = tuple[str, MetricColumn]
"""A workload and a metric."""
TextColumn = list[Text]
"""The lines of a heading and the cells, all of one width."""


def all_rows(comparison: Comparison, workloads: Sequence[str]) -> list[Row]:
    """List the rows of some workloads, except for metrics that only other workloads have."""
    rows = []
    for workload in workloads:
        for column in comparison.answer.columns:
            means = [comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies]
            if not all(map(math.isnan, means)):
                rows.append((workload, column))
    return rows


def summary_table(
    comparison: Comparison,
    rows: Sequence[Row] | None = None,
    policies: Sequence[str] | None = None,
    *,
    units: bool = True,
) -> Matrix:
    """Tabulate all rows and policies, or the given ones. The patches and the cluster's own record come last.

    Without ``units``, a reader sees bare numbers, for a layout that has the unit in a heading.
    """
    if rows is None:
        rows = all_rows(comparison, comparison.workloads)
    if policies is None:
        policies = comparison.policies
    references = _reference_values(comparison, rows)
    corner, titles = _row_titles(comparison, rows)
    lines = []
    for position, (workload, column) in enumerate(rows):
        shown = column_scale(comparison, [column], [workload])
        if not units:
            shown = replace(shown, suffix="")
        unit = comparison.metrics[column.metric].unit_of(column.part)
        cells = [metric_cell(comparison, policy, workload, column, shown) for policy in policies]
        cells += [Cell(Amount(values[position], unit, shown.value)) for values in references.values()]
        lines.append((titles[position], cells))
    return Matrix("", [*policies, *references], lines, corner)


def _reference_values(comparison: Comparison, rows: Sequence[Row]) -> dict[str, list[float]]:
    """Return the columns that are no policies, by their headings."""
    answer = comparison.answer
    columns = {}
    for policy in answer.policies:
        patched: dict[Row, float] = {}
        for finding in answer.findings:
            if finding.result.policy == policy and finding.patches is not None:
                patched |= {(finding.result.workload, column): value for column, value in finding.patches.rows}
        heading = "patches" if len(answer.policies) == 1 else f"{policy}, patches"
        columns[heading] = [patched.get(row, math.nan) for row in rows]
    columns[RECORDED] = [recorded_value(comparison, *row) for row in rows]
    return {name: values for name, values in columns.items() if not all(map(math.isnan, values))}


def _row_titles(comparison: Comparison, rows: Sequence[Row]) -> tuple[str, list[str]]:
    """Return what all rows have in common, and what sets each apart."""
    workloads = [comparison.answer.workloads[workload] for workload, _ in rows]
    metrics = [column.title for _, column in rows]
    if len(comparison.workloads) == 1:
        return "", metrics
    if len(set(workloads)) == 1:
        return workloads[0], metrics
    if len(set(metrics)) == 1:
        return metrics[0], workloads
    return "", [f"{workload}: {metric}" for workload, metric in zip(workloads, metrics, strict=True)]


def split(sizes: Sequence[int], available: int, repeated: Collection[int]) -> list[list[int]]:
    """Divide the positions of columns or rows into parts of an ``available`` size. Each has the ``repeated`` ones."""
    parts = [list(repeated)]
    for position, size in enumerate(sizes):
        if position in repeated:
            continue
        used = sum(sizes[taken] for taken in parts[-1])
        if len(parts[-1]) > len(repeated) and used + size > available:
            parts.append(list(repeated))
        parts[-1].append(position)
    return [sorted(part) for part in parts]


def text_lines(table: Matrix, width: int, subjects: Collection[str]) -> list[Text]:
    """Lay out a table, in several parts if it is too wide. The changes of the ``subjects`` are the last to give way."""
    if not table.rows:
        return []
    titles = _padded([Text(table.corner, "bold"), *(Text(title) for title, _ in table.rows)], is_left=True)
    available = width - titles[0].cell_len
    columns = _fitted_columns(table, available, subjects)

    lines: list[Text] = []
    for group in split([column[0].cell_len for column in columns], available, repeated=[0]):  # the baseline
        if lines:
            lines.append(Text())
        for title, *cells in _side_by_side([titles, *(columns[position] for position in group)]):
            lines += _row_lines(title, Text().join(cells), width)
    return lines


def _fitted_columns(table: Matrix, available: int, subjects: Collection[str]) -> list[TextColumn]:
    """Return the most detailed columns that fit. If none do, the table has to be split anyway, and keeps changes."""
    names = list(enumerate(table.columns))
    full = [_text_column(table, position, with_changes=True) for position, _ in names]
    narrow = [_text_column(table, at, with_changes=name in subjects, is_narrow=True) for at, name in names]
    values = [_text_column(table, position, with_changes=False, is_narrow=True) for position, _ in names]
    # The prose has the recorded value of the primary metric.
    end = -1 if table.columns[-1] == RECORDED else None
    for columns in (full, narrow, narrow[:end], values[:end]):
        if sum(column[0].cell_len for column in columns) <= available:
            return columns
    return narrow


def _row_lines(title: Text, cells: Text, width: int) -> list[Text]:
    """Put a title beside its cells or, if it does not fit there, above them. Nothing is ever cut."""
    margin = max(0, min(title.cell_len, width - cells.cell_len))
    title = title.copy()
    title.rstrip()
    lines = [title, Text(" " * margin) + cells]
    if title.cell_len <= margin:
        lines = [Text.assemble(title, " " * (margin - title.cell_len), cells)]
    for line in lines:
        line.rstrip()
    return [line for line in lines if line]


def _text_column(table: Matrix, position: int, *, with_changes: bool, is_narrow: bool = False) -> TextColumn:
    cells = [row[position] for _, row in table.rows]
    lines = _heading_lines(table.columns[position], is_narrow)
    heading = [Text(_GAP + line, "bold") for line in lines]
    parts = [[*heading, *(Text(_GAP + cell.text) for cell in cells)]]
    if with_changes and any(cell.small for cell in cells):
        changes = [Text(_GAP + str(cell.change or cell.detail), STYLES.get(cell.tone, "")) for cell in cells]
        parts.append([Text(f"{_GAP}change", "bold"), *changes])
    parts.append([Text(cell.marks, STYLES.get(cell.tone, "")) for cell in cells])
    return [Text().join(line) for line in _side_by_side([_padded(part) for part in parts])]


def _side_by_side(columns: Sequence[TextColumn]) -> list[tuple[Text, ...]]:
    """Align columns at their last lines, since their headings differ in height."""
    height = max(map(len, columns))
    filled = [[Text(" " * column[0].cell_len)] * (height - len(column)) + column for column in columns]
    return list(zip(*filled, strict=True))


def _heading_lines(name: str, is_narrow: bool) -> list[str]:
    """Break a variant such as "mine, weight 2" at its commas, and in a narrow table any long name between words."""
    lines = []
    for part in re.split("(?<=,) ", name):
        lines.append("")
        for word in _WORD_START.split(part):
            if is_narrow and lines[-1] and len(lines[-1] + word) > _MAX_HEADING:
                lines.append("")
            lines[-1] += word
    return lines


def _padded(texts: Sequence[Text], *, is_left: bool = False) -> TextColumn:
    width = max(text.cell_len for text in texts)
    if is_left:
        return [Text.assemble(text, " " * (width - text.cell_len)) for text in texts]
    return [Text.assemble(" " * (width - text.cell_len), text) for text in texts]

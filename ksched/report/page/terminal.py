"""The table a comparison ends with in the terminal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.departures import departures
from ksched.report.ideas import ideas
from ksched.report.page import cautions, words
from ksched.report.page.accounts import job_counts
from ksched.report.page.headlines import (
    Column,
    headline_columns,
    legends,
)
from ksched.report.page.tables import brief_cell, metric_columns, table_head

_STYLES = {"better": "green", "worse": "red", "higher": "cyan", "lower": "cyan", "neutral": "cyan"}
_SIGNS = {"better": "+", "worse": "-"}
_GAP = 2
_NAME = 22
"""Longest name of a policy or workload in one line; longer ones are folded."""
_LEAST_COLUMN = 12
_COSTS = ("cost", "wasted_work", "lost_requests", "startup_mean", "traffic_between_zones")
"""Cost metrics by importance, since few columns fit. The report has them all."""
MOST_POLICIES = 6
MOST_ROWS = 60
MOST_DEPARTURES = 6


def comparison_table(
    comparison: Comparison, *, width: int = 100, divergence: Sequence[Mapping[str, Any]] | None = None
) -> RenderableType:
    """Tabulate policies against the metrics that fit into ``width`` columns, with the verdict and warnings.

    Every cell holds a policy's mean and, below it, the paired difference to the baseline with its 95 % interval; a
    colour marks what is sure after correction, a question mark what is not. ``divergence``: see ``write_report``.
    """
    parts: list[RenderableType] = [Text(words.finding(comparison), style="bold")]
    parts += [Text(f"! {text}", style="yellow") for text in cautions.warnings(comparison)]
    if comparison.results.question:
        parts.insert(0, Text(comparison.results.question, style="dim"))
    parts += [
        "",
        _job_table(comparison),
        "",
        *_policies(comparison),
        _table(comparison, width, headline_columns(comparison)),
    ]
    found = metric_columns(comparison, _COSTS)
    if found:
        parts += [Text("\nWhat placements cost", style="bold"), _table(comparison, width, found), ""]
    legend = f"below each value: the difference to {comparison.baseline}, where it lies at 95 %, ? not sure"
    if len(comparison.policies) > 1:
        tables = [part for part in parts if isinstance(part, Table)]
        printed = "".join(str(cell) for table in tables for column in table.columns for cell in column.cells)
        marks = [text for text in legends(comparison) if text[0] in printed]
        parts.append(Text("; ".join([legend, *marks]), style="dim"))
    return Group(*parts, *divergence_lines(comparison, divergence))


def divergence_lines(comparison: Comparison, entries: Sequence[Mapping[str, Any]] | None) -> list[Text]:
    """Describe the first decision at which each policy diverges from the baseline."""
    departed = [one for one in departures(comparison, entries) if one.decision is not None]
    lines = []
    for one in departed[:MOST_DEPARTURES]:
        scope = f" on {one.workload}" if len(comparison.workloads) > 1 else ""
        lines.append(Text(f"{one.policy}{scope}: {one.sentence}", style="dim"))
    return lines


def _job_table(comparison: Comparison) -> Table:
    counts = job_counts(comparison)
    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    table.add_column(counts.corner, max_width=_NAME, overflow="fold")
    for head in counts.columns:
        table.add_column(head, justify="right", overflow="fold")
    for policy, cells in counts.rows[:MOST_ROWS]:
        table.add_row(Text(policy), *(cell.text for cell in cells))
    return table


def _policies(comparison: Comparison) -> list[Text]:
    """Describe each policy with its gains and losses, unless there are too many."""
    if len(comparison.policies) > MOST_POLICIES:
        return []
    known, paragraphs = ideas(comparison), []
    for policy in comparison.policies:
        paragraphs.append(Text.assemble((policy, "bold"), f"  {known[policy]}" if known[policy] else ""))
        findings = words.statements(comparison, policy) if policy != comparison.baseline else []
        paragraphs += [
            Text(f"  {_SIGNS.get(one.tone, '.')} {one.text}", style=_STYLES.get(one.tone, "")) for one in findings
        ]
    return [*paragraphs, Text("")]


def _table(comparison: Comparison, width: int, metrics: Sequence[Column]) -> Table:
    multiple = len(comparison.workloads) > 1
    rows = [(w, p) for w in comparison.workloads for p in comparison.policies]
    shown = rows[:MOST_ROWS]
    names = [("workload", [w if p == comparison.policies[0] else "" for w, p in shown])] if multiple else []
    names.append(("policy", [p for _, p in shown]))
    left = width - sum(_width(header, [Text(v) for v in values]) for header, values in names)
    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    columns: list[list[Text]] = [[Text(value) for value in values] for _, values in names]
    for header, _ in names:
        table.add_column(header, max_width=_NAME, overflow="fold")
    for column in metrics:
        cells = [_cell(comparison, policy, workload, column) for workload, policy in shown]
        needed = max([_LEAST_COLUMN, *(len(line) for cell in cells for line in cell.plain.split("\n"))]) + _GAP
        if needed > left and len(columns) > len(names):
            break
        left -= needed
        title = table_head(comparison, column, marked=column.metric not in _COSTS)
        table.add_column(title, justify="right", max_width=max(1, needed - _GAP), overflow="fold")
        columns.append(cells)
    for row in zip(*columns, strict=True):
        table.add_row(*row)
    if len(rows) > len(shown):
        table.caption = f"{len(rows) - len(shown)} more rows are in the report"
    return table


def _width(header: str, cells: list[Text]) -> int:
    return min(_NAME, max(len(header), *(len(cell.plain) for cell in cells))) + _GAP


def _cell(comparison: Comparison, policy: str, workload: str, column: Column) -> Text:
    found = brief_cell(comparison, policy, workload, column)
    if not found.small:
        return Text(found.text)
    small = found.small.replace(" points", " pt")
    return Text.assemble(found.text, "\n", (small, _STYLES.get(found.tone, "dim")))

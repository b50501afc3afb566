"""The full summary of a comparison in the terminal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from ksched.common.plugin_warnings import not_printed
from ksched.errors import short_path
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.divergence import first_divergences
from ksched.report.answer import validity
from ksched.report.answer.columns import columns_of
from ksched.report.answer.sentences import headline
from ksched.report.answer.service_sentences import WithPath, next_steps
from ksched.report.page.overview import describe_workloads, notation, policy_descriptions, scope, table_notes
from ksched.report.page.sections.explanation import explanation
from ksched.report.page.summary_table import STYLES, all_rows, summary_table, text_lines
from ksched.report.page.tables import (
    Cell,
    Matrix,
    job_counts,
    legends,
    policy_table,
)

_GAP = 2
_NAME = 22
"""Longest name of a policy or workload in one line; longer ones are folded."""
_MIN_COLUMN = 15
MAX_POLICIES = 6
MAX_ROWS = 60
MAX_WRAPPED_ROWS = 12
"""With more rows, metrics that do not fit the width are left to the page."""
MAX_DIVERGENCES = 6


def comparison_table(
    comparison: Comparison, *, width: int = 100, divergence: Sequence[Mapping[str, Any]] | None = None
) -> RenderableType:
    """Summarize a comparison for the terminal: finding, workload, job balance and the summary table.

    A further table has the tests of the primary metrics: the typical change with its 95% CI, and the verdict after
    Holm correction.

    Args:
        comparison: The comparison.
        width: The width in columns.
        divergence: As for :func:`write_report`.

    Returns:
        An object that Rich can print.

    Examples:
        >>> import rich
        >>> rich.print(ksched.report.comparison_table(ksched.compare(ksched.open_results("results/example"))))
        No policy does better than default.
        pack ...
        Workload generated (synthetic): 38 jobs (40 pods) on 6 nodes of ...
    """
    steps = [Text(line.plain) for line in step_lines(comparison)]  # wrapped, since a caller's console may crop them
    return full_summary(comparison, steps, width, divergence)


def full_summary(
    comparison: Comparison, steps: Sequence[Text], width: int, divergence: Sequence[Mapping[str, Any]] | None
) -> RenderableType:
    """Build the summary of :func:`comparison_table` with the given lines of next steps."""
    parts: list[RenderableType] = [*answer_lines(comparison)]
    parts += map(Text, explanation(comparison))
    parts += steps
    warnings = [warning.text for warning in validity.ranked_warnings(comparison, not_printed)]
    parts += [Text(f"! {text}", style="yellow") for text in (*warnings, *validity.import_notes(comparison))]
    if comparison.results.question:
        parts.insert(0, Text(comparison.results.question, style="dim"))
    parts += ["", *map(Text, describe_workloads(comparison)), "", _job_table(comparison), "", *_policies(comparison)]
    printed = ""
    policies = comparison.policies[:MAX_ROWS]
    for workload in comparison.workloads[: MAX_ROWS // len(policies)]:
        summary = summary_table(comparison, all_rows(comparison, [workload]), policies)
        lines = text_lines(summary, width, policies)
        parts += [*lines, ""]
        printed += "".join(line.plain for line in lines)

    if comparison.frame["p_holm"].notna().any():
        tests = policy_table(comparison, columns_of(comparison, comparison.primary), comparison.workloads)
        is_long = len(comparison.cells) > MAX_WRAPPED_ROWS
        for table in _tables(tests, width)[: 1 if is_long else None]:
            parts += [table, ""]
    columns = comparison.answer.columns
    notes = [scope(comparison), notation(comparison, columns), *table_notes(comparison, columns)]
    notes += [f"{text}." for text in legends(comparison) if text[0] in printed]
    parts.append(Text(" ".join(filter(None, notes)), style="dim"))
    return Group(*parts, *divergence_lines(comparison, divergence))


def step_lines(comparison: Comparison) -> list[Text]:
    """Return what a user has to know before acting on the result. No summary leaves it out."""
    directory = short_path(comparison.results.directory)
    steps = [step for finding in comparison.answer.findings for step in next_steps(finding, directory)]
    return [Text(step, overflow="ignore" if isinstance(step, WithPath) else None) for step in steps]


def answer_lines(comparison: Comparison) -> list[Text]:
    """Set the result, the evidence and the cost in bold. The rivals belong to the result, and its limits follow."""
    words = headline(comparison.answer)
    return [text for text in (Text(words.lead, "bold"), Text(words.others), Text(words.limits)) if text]


def divergence_lines(comparison: Comparison, entries: Sequence[Mapping[str, Any]] | None) -> list[Text]:
    """Describe the first decision at which each policy diverges from the baseline."""
    divergences = [one for one in first_divergences(comparison, entries) if one.diverges]
    lines = []
    for one in divergences[:MAX_DIVERGENCES]:
        scope = f" on {one.workload}" if len(comparison.workloads) > 1 else ""
        lines.append(Text(f"{one.policy}{scope}: {one.sentence}", style="dim"))
    return lines


def _job_table(comparison: Comparison) -> Table:
    counts = job_counts(comparison)
    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    table.add_column(counts.corner, max_width=_NAME, overflow="fold")
    for head in counts.columns:
        table.add_column(head, justify="right", overflow="fold")
    for policy, cells in counts.rows[:MAX_ROWS]:
        table.add_row(Text(policy), *(cell.text for cell in cells))
    return table


def _policies(comparison: Comparison) -> list[Text]:
    """Describe each policy, unless there are too many."""
    if len(comparison.policies) > MAX_POLICIES:
        return []
    known = policy_descriptions(comparison)
    return [*(Text.assemble((policy, "bold"), f"  {text}") for policy, text in known.items() if text), Text("")]


def _tables(matrix: Matrix, width: int) -> list[Table]:
    """Split a matrix into tables that fit ``width``."""
    rows = matrix.rows[:MAX_ROWS]
    available = width - _GAP - min(_NAME, max(len(matrix.corner), *(len(name) for name, _ in rows)))
    groups: list[dict[int, int]] = []
    for i in range(len(matrix.columns)):
        needed = (
            max(
                _MIN_COLUMN,
                *(len(text) for _, row in rows for text in (row[i].text, _change(row[i]), _typical(row[i]))),
            )
            + _GAP
        )
        if not groups or sum(groups[-1].values()) + needed > available:
            groups.append({})
        groups[-1][i] = needed
    tables = []
    for group in groups:
        table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
        table.add_column(matrix.corner, max_width=_NAME, overflow="fold")
        for i, needed in group.items():
            table.add_column(Text(matrix.columns[i]), justify="right", max_width=needed - _GAP, overflow="fold")
        for name, cells in rows:
            table.add_row(Text(name), *(_cell(cells[i]) for i in group))
        if len(matrix.rows) > len(rows):
            table.caption = f"{len(matrix.rows) - len(rows)} more rows are in the report"
        tables.append(table)
    return tables


def _change(cell: Cell) -> str:
    return cell.with_interval or cell.small


def _typical(cell: Cell) -> str:
    return cell.typical and f"typical {cell.typical}"


def _cell(cell: Cell) -> Text:
    below = "".join(f"\n{line}" for line in (_change(cell), _typical(cell), cell.verdict.replace("p = ", "p=")) if line)
    return Text.assemble(cell.text, (below, STYLES.get(cell.tone, "dim")))

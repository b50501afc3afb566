"""The full summary of a comparison in the terminal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rich.console import Group, RenderableType
from rich.text import Text

from ksched.common.plugin_warnings import not_printed
from ksched.errors import short_path
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.divergence import first_divergences
from ksched.report.answer import validity
from ksched.report.answer.sentences import headline
from ksched.report.answer.service_sentences import WithPath, next_steps
from ksched.report.page.metric_tables import tests_table
from ksched.report.page.overview import describe_workloads, policy_descriptions, scope, table_notes
from ksched.report.page.sections.explanation import explanation
from ksched.report.page.summary_table import all_rows, summary_table, text_lines
from ksched.report.page.tables import Matrix, job_counts, legends

_TESTS = ("verdict", "95% CI", "typical change")
MAX_POLICIES = 6
MAX_ROWS = 60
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
    parts += ["", *map(Text, describe_workloads(comparison)), ""]
    parts += [*_table_lines(job_counts(comparison), width), *_policies(comparison)]
    printed = ""
    policies = comparison.policies[:MAX_ROWS]
    for workload in comparison.workloads[: MAX_ROWS // len(policies)]:
        summary = summary_table(comparison, all_rows(comparison, [workload]), policies)
        lines = text_lines(summary, width, policies)
        parts += [*lines, ""]
        printed += "".join(line.plain for line in lines)

    parts += _table_lines(tests_table(comparison, _TESTS), width)
    columns = comparison.answer.columns
    notes = [scope(comparison), *table_notes(comparison, columns)]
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


def _table_lines(table: Matrix, width: int) -> list[Text]:
    lines = text_lines(replace(table, rows=table.rows[:MAX_ROWS]), width, ())
    if len(table.rows) > MAX_ROWS:
        lines.append(Text(f"{len(table.rows) - MAX_ROWS} more rows are in the report"))
    return [*lines, Text()] if lines else []


def _policies(comparison: Comparison) -> list[Text]:
    """Describe each policy, unless there are too many."""
    if len(comparison.policies) > MAX_POLICIES:
        return []
    known = policy_descriptions(comparison)
    return [*(Text.assemble((policy, "bold"), f"  {text}") for policy, text in known.items() if text), Text("")]

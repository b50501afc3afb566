"""The terminal's answer about services: the result, the risk, one table and the next step."""

from __future__ import annotations

import io
from collections.abc import Sequence
from dataclasses import replace

from rich.cells import cell_len
from rich.console import Console, Group
from rich.text import Text

from ksched.common.nouns import count
from ksched.common.plugin_warnings import not_printed
from ksched.common.warning_record import Rank
from ksched.errors import short_path
from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.record import MetricColumn
from ksched.report.answer.sentences import Background, headline, limits
from ksched.report.answer.service_sentences import WithPath, next_steps
from ksched.report.page import validity
from ksched.report.page.numbers import Scale, pair_scale
from ksched.report.page.tables import column_scale

MAX_WORDS = 122
MAX_LINES = 19
"""With the paths of the report and the experiment, that is 130 words and 22 lines of 80 columns."""
_COLUMNS = 80
_GAP = "  "
_MIN_ROWS = 4
_MIN_TITLE = 12


def suits_brief(comparison: Comparison, width: int) -> bool:
    """Return whether an answer is about services, and has room for a column for each policy."""
    columns = comparison.answer.service_columns
    if not columns or len(comparison.workloads) > 1 or comparison.variants:
        return False
    return sum(cell_len(policy + _GAP) for policy in comparison.policies) <= width - _MIN_TITLE


def brief(comparison: Comparison, width: int) -> Group:
    """Lay out the answer. Only a warning that could change the verdict makes it longer than the limits."""
    answer = comparison.answer
    words = headline(answer)
    warnings = validity.ranked_warnings(comparison, not_printed)
    decisive = [Text(f"! {warning.text}", "yellow") for warning in warnings if warning.rank is Rank.DECISIVE]
    sentences = limits(answer)
    notes = [str(sentence) for sentence in sentences if not isinstance(sentence, Background)]
    steps = step_lines(comparison)
    if omitted := len(warnings) - len(decisive):
        steps.append(Text(f"! {count(omitted, 'more warning')}: use --verbose", "yellow"))

    def screen(rows: int, notes: Sequence[str]) -> Group:
        below = [*filter(None, [Text(" ".join(notes))]), *steps]
        table = _table(comparison, answer.service_columns[:rows], width)
        return Group(Text(words.lead, "bold"), "", *table, *[""] * bool(below), *below)

    rows = len(answer.service_columns)
    while rows > _MIN_ROWS and not is_brief(screen(rows, notes)):
        rows -= 1
    if words.others and is_brief(screen(rows, [words.others, *notes])):
        notes.insert(0, words.others)
    for sentence in sentences:
        if isinstance(sentence, Background) and is_brief(screen(rows, [*notes, sentence])):
            notes.append(sentence)
    return Group(screen(rows, notes), *decisive)


def step_lines(comparison: Comparison) -> list[Text]:
    """Return what a user has to know before acting on the answer. No screen leaves it out."""
    directory = short_path(comparison.results.directory)
    steps = [step for finding in comparison.answer.findings for step in next_steps(finding, directory)]
    return [Text(step, overflow="ignore" if isinstance(step, WithPath) else None) for step in steps]


def is_brief(screen: Group) -> bool:
    """Return whether a screen keeps to the limits on words and lines."""
    printed = io.StringIO()
    Console(width=_COLUMNS, file=printed).print(screen, crop=False)
    return len(printed.getvalue().split()) <= MAX_WORDS and len(printed.getvalue().splitlines()) <= MAX_LINES


def _row_scale(comparison: Comparison, column: MetricColumn) -> Scale:
    """Choose the scale of a row. The answer's metric has the unit of time that the headline has."""
    shown = column_scale(comparison, [column], comparison.workloads)
    result = comparison.answer.findings[0].result
    if column == result.column and result.unit == "s" and not result.is_zero:
        return pair_scale(result.unit, result.value, result.other_value)
    if column != result.column and shown.suffix == "%":
        return replace(shown, digits=min(shown.digits, 2))
    return shown


def _table(comparison: Comparison, columns: Sequence[MetricColumn], width: int) -> list[Text]:
    """Lay out a row for each metric, on one scale. A title that is too long gets a line of its own."""
    (workload,) = comparison.workloads
    rows = {"": list(comparison.policies)}
    for column in columns:
        shown = _row_scale(comparison, column)
        means = (comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies)
        rows[column.title] = list(map(shown.value, means))
    widths = [max(map(cell_len, cells)) + len(_GAP) for cells in zip(*rows.values(), strict=True)]
    margin = min(max(map(cell_len, rows)), width - sum(widths))
    lines = []
    for title, cells in rows.items():
        values = "".join(" " * (size - cell_len(cell)) + cell for cell, size in zip(cells, widths, strict=True))
        opening = title + " " * (margin - cell_len(title))
        if cell_len(title) > margin:
            opening = f"{title}\n{' ' * margin}"
        lines.append(Text(opening + values, "" if title else "bold"))
    return lines

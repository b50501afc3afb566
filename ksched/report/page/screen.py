"""The summary that fits one screen of a terminal: the finding, its cause, one table and the warnings."""

from __future__ import annotations

import io
import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.console import Console, Group, RenderableType
from rich.table import Table
from rich.text import Text

from ksched.common.nouns import count
from ksched.report.analysis.bounds import MEANINGS
from ksched.report.analysis.comparison import Comparison
from ksched.report.page import summary, validity
from ksched.report.page.headlines import (
    Column,
    cell,
    column_name,
    column_scale,
    legends,
    main_columns,
    other_primary_columns,
    rows_of,
    separating_column,
)
from ksched.report.page.numbers import has_typical
from ksched.report.page.sections.explanation import bounds_of, explanation, gap_closed
from ksched.report.page.tables import metric_cell
from ksched.report.page.terminal import STYLES
from ksched.report.page.terms import VERDICT_NAMES, replicate_counts

MOST_LINES = 26
"""With the lines about the runs and the report's path, the command prints at most 30."""
_MOST_POLICIES = 8
_NAME = 20


class _Block(NamedTuple):
    """The rows of one metric on one workload."""

    title: str
    rows: Sequence[Sequence[Text]]


def one_screen(comparison: Comparison, width: int) -> RenderableType:
    """Summarize a comparison in at most :data:`MOST_LINES` lines, leaving out what matters least."""
    opening = [Text(summary.finding(comparison), style="bold"), *map(Text, explanation(comparison))]
    blocks, warnings = list(_blocks(comparison)), validity.warnings(comparison, with_notes=False)
    notes, marks = validity.import_notes(comparison), legends(comparison)
    is_typical = any(map(has_typical, comparison.frame.to_dict("records")))
    header = ["", "", "value", "typical change [95% CI]" if is_typical else "change"]
    header += ["wins/ties/losses"] if comparison.frame["n"].max() > 1 else [""]

    def screen(shown_blocks: int, shown_warnings: int, shown_notes: int) -> Group:
        lines = [Text(f"! {text}", style="yellow") for text in warnings[:shown_warnings]]
        if omitted := len(warnings) - shown_warnings:
            lines.append(Text(f"! {count(omitted, 'more warning')}: use --verbose", style="yellow"))
        printed = "".join(text.plain for block in blocks[:shown_blocks] for row in block.rows for text in row)
        dim = [*(f"{text}." for text in marks if text[0] in printed), *notes[:shown_notes]]
        table = _table(header, blocks[:shown_blocks])
        return Group(*opening, "", table, *[""] * bool(lines), *lines, *(Text(text, style="dim") for text in dim))

    console, shown = Console(width=width, file=io.StringIO()), [1, 0, 0]
    for part, most in ((1, len(warnings)), (0, min(2, len(blocks))), (2, len(notes)), (0, len(blocks))):
        while shown[part] < most:
            more = [number + (at == part) for at, number in enumerate(shown)]
            if len(console.render_lines(screen(*more))) > MOST_LINES:
                break
            shown = more
    return screen(*shown)


def _blocks(comparison: Comparison) -> Iterator[_Block]:
    """Yield the metric of the finding on each workload; for one workload also JCT and the other primary metrics."""
    lead = separating_column(comparison)
    if len(comparison.workloads) > 1:
        name = column_name(comparison, lead)
        yield from (_Block(f"{one}: {name}", _rows(comparison, one, lead)) for one in comparison.workloads[:MOST_LINES])
        return
    main = main_columns(comparison)
    tested = [
        one for one in (*main, *other_primary_columns(comparison)) if (one.metric, one.part) in comparison.primary
    ]
    tested.sort(key=lambda one: "worse" not in set(rows_of(comparison.frame, one)["verdict"]))
    for column in dict.fromkeys([lead, *main[:1], *tested]):
        if column == lead or set(rows_of(comparison.frame, column)["verdict"]) - {"equal"}:
            yield _Block(column.title, _rows(comparison, comparison.workloads[0], column))


def _rows(comparison: Comparison, workload: str, column: Column) -> list[list[Text]]:
    sign = -1 if comparison.metrics[column.metric].better == "higher" else 1
    means = {
        policy: sign * comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies
    }
    best = sorted(comparison.policies[1:], key=lambda one: math.inf if math.isnan(means[one]) else means[one])
    omitted, shown = best[_MOST_POLICIES - 1 :], column_scale(comparison, [column], [workload])
    rows = []
    for policy in (policy for policy in comparison.policies if policy not in omitted):
        own, row = metric_cell(comparison, policy, workload, column, shown), cell(comparison, policy, workload, column)
        last = ""
        if row and row["verdict"] != "equal":
            verdict = "" if math.isnan(row["p_holm"]) else VERDICT_NAMES[row["verdict"]].removesuffix(" after Holm")
            last = f"{replicate_counts(row)} {verdict.replace('not significant', 'no verdict')}".strip()
        style = STYLES.get(own.tone, "")
        rows.append([Text(policy), Text(own.text), Text(own.small, style), Text(last, style)])
    if omitted:
        rows.append([Text(f"{len(omitted)} more", "dim")])
    if column.metric in MEANINGS and (bound := bounds_of(comparison, workload).get(column.metric)) is not None:
        closed = gap_closed(comparison, best[0], workload, column.metric, bound) if best else math.nan
        share = f"{closed:.0%} of the gap closed" if closed > 0 else ""
        rows.append([Text(text, "dim") for text in ("lower bound", shown.value(bound), share)])
    return rows


def _table(header: Sequence[str], blocks: Sequence[_Block]) -> Table:
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
    table.add_column(header[0], max_width=_NAME, overflow="fold")
    table.add_column(header[1], max_width=_NAME, overflow="ellipsis", no_wrap=True)
    for title in header[2:4]:
        table.add_column(Text(title), justify="right", no_wrap=True)
    table.add_column(header[4], no_wrap=True)
    for block in blocks:
        # A title that wraps uses the lines of the rows below it.
        lines = [line.plain.rstrip() for line in Text(block.title).wrap(Console(file=io.StringIO()), _NAME - 6)]
        titles = [*lines[: len(block.rows) - 1], " ".join(lines[len(block.rows) - 1 :])]
        for number, row in enumerate(block.rows):
            table.add_row(Text(titles[number] if number < len(titles) else "", "bold"), *row)
    return table

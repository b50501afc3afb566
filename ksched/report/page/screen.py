"""The summary that fits one screen of a terminal: the finding, its cause, one table and the warnings."""

from __future__ import annotations

import io
import math
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console, Group, RenderableType
from rich.text import Text

from ksched.common.nouns import count
from ksched.common.plugin_warnings import not_printed
from ksched.question import PREFERENCES
from ksched.report.analysis.advantages import foresight
from ksched.report.analysis.bounds import MEANINGS
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.windows import PERIOD
from ksched.report.page import dump_warnings, summary, validity
from ksched.report.page.evidence import FURTHER_LOSS, TRADE_OFF
from ksched.report.page.focus import focused_policies
from ksched.report.page.headlines import (
    Column,
    answer_column,
    cell,
    change_name,
    column_name,
    column_scale,
    is_all_resampled,
    legends,
    main_columns,
    other_primary_columns,
    rows_of,
)
from ksched.report.page.numbers import has_typical, listed
from ksched.report.page.overview import workload_title
from ksched.report.page.record_check import mismatch_sentence, record_sentences
from ksched.report.page.sections.explanation import bounds_of, explanation, gap_closed
from ksched.report.page.tables import metric_cell
from ksched.report.page.terminal import STYLES
from ksched.report.page.terms import VERDICT_NAMES, Significance, caveat, replicate_counts, significance

MOST_LINES = 26
"""With the lines about the runs and the report's path, the command prints at most 30."""
_MOST_POLICIES = 8
_FEWEST_POLICIES = 3
_TITLE = 14
_NAME, _SHORTEST_NAME = 24, 11
_GAP = "  "


class _Block(NamedTuple):
    """The rows of one metric on one workload."""

    title: str
    rows: Sequence[Sequence[Text]]


def one_screen(comparison: Comparison, width: int) -> RenderableType:
    """Summarize a comparison in at most :data:`MOST_LINES` lines, leaving out what matters least."""
    sentences = re.split(r"(?<=\.) ", f"{summary.main_finding(comparison)} {summary.method(comparison)}".strip())
    sentences[0] = f"{mismatch_sentence(comparison)} {sentences[0]}".strip()  # the first is never left out
    causes = list(map(Text, explanation(comparison)))
    blocks, warnings = list(_blocks(comparison, _MOST_POLICIES)), validity.warnings(comparison, with_notes=False)
    notes, marks = validity.import_notes(comparison), legends(comparison)
    all_warnings = len(not_printed(warnings))
    if dump_warnings.is_of_dumps(comparison):
        short = dump_warnings.short_texts(comparison)
        warnings, notes = validity.warnings(comparison, with_notes=False, short=short), []
    warnings = not_printed(warnings)
    notes = [*_objections(comparison, " ".join(sentences)), *notes]
    is_typical = any(map(has_typical, comparison.frame.to_dict("records")))
    header = ["", "value", f"{change_name(comparison)} [95% CI]" if is_typical else "change"]
    header += ["wins/ties/losses"] if comparison.frame["n"].max() > 1 and not is_all_resampled(comparison) else [""]

    def screen(shown_blocks: int, shown_warnings: int, shown_notes: int) -> Group:
        lines = [Text(f"! {text}", style="yellow") for text in warnings[:shown_warnings]]
        if omitted := all_warnings - shown_warnings:
            lines.append(Text(f"! {count(omitted, 'more warning')}: use --verbose", style="yellow"))
        printed = "".join(text.plain for block in blocks[:shown_blocks] for row in block.rows for text in row)
        dim = [*(f"{text}." for text in marks if text[0] in printed), *notes[:shown_notes]]
        dim += validity.workload_edits(comparison)  # never left out: the result holds only for the edit
        opening, table = [Text(" ".join(sentences), "bold"), *causes], _table(header, blocks[:shown_blocks], width)
        return Group(*opening, "", *table, *[""] * bool(lines), *lines, *(Text(text, style="dim") for text in dim))

    # `compare` has printed this warning before the runs.
    tests = len(comparison.results.experiment.get("primary") or ()) or validity.USUAL_TESTS
    few = validity.unreachable(len(comparison.seeds), tests, comparison.replicate_name, is_all_resampled(comparison))
    earlier = validity.NEEDS_DRAWS if comparison.continuous and comparison.replicate_name != PERIOD else few
    most_lines = MOST_LINES - math.ceil(len(f"warning: {earlier}") / width) * bool(earlier)
    console = Console(width=width, file=io.StringIO())

    def fits(*counts: int) -> bool:
        return len(console.render_lines(screen(*counts))) <= most_lines

    shown = [1, min(1, len(warnings)), 0]
    if not fits(*shown):
        blocks = list(_blocks(comparison, _FEWEST_POLICIES))
    shown[1] *= fits(*shown)
    if not fits(*shown):
        sentences.append("More with --verbose.")
    disclosures = (TRADE_OFF, FURTHER_LOSS, "Against ", *foresight(comparison.results))
    for sentence in reversed(sentences[1:-1]):
        if not sentence.startswith(disclosures) and not fits(*shown):
            sentences.remove(sentence)
    if not fits(*shown) and (record := record_sentences(comparison)):
        causes = [Text(record[0])]
    for part, most in ((1, len(warnings)), (0, min(2, len(blocks))), (2, len(notes)), (0, len(blocks))):
        while shown[part] < most:
            more = [number + (at == part) for at, number in enumerate(shown)]
            if not fits(*more):
                break
            shown = more
    return screen(*shown)


def _objections(comparison: Comparison, finding: str) -> Iterator[str]:
    """Say why significant changes of the main metric have no verdict, unless the ``finding`` does."""
    names_by_reason: dict[str, list[str]] = {}
    column = answer_column(comparison)
    for workload in comparison.workloads:
        where = f" on {workload_title(comparison, workload)}" if len(comparison.workloads) > 1 else ""
        for policy in comparison.policies[1:]:
            row = cell(comparison, policy, workload, column)
            if row and significance(row) is Significance.CONTRADICTED:
                names_by_reason.setdefault(caveat(row), []).append(f"{policy}{where}")
    for reason, names in names_by_reason.items():
        if reason not in finding:
            yield f"{listed(names)}: {reason}."


def _blocks(comparison: Comparison, policies: int) -> Iterator[_Block]:
    """Yield the metric of the finding on each workload; for one workload also its costs and the other tested ones."""
    lead = answer_column(comparison)
    if len(comparison.workloads) > 1:
        name = column_name(comparison, lead)
        for one in comparison.workloads[:MOST_LINES]:
            yield _Block(f"{workload_title(comparison, one)}: {name}", _rows(comparison, one, lead, policies))
        return
    main = main_columns(comparison)
    tested = [
        one for one in (*main, *other_primary_columns(comparison)) if (one.metric, one.part) in comparison.primary
    ]
    tested.sort(key=lambda one: "worse" not in set(rows_of(comparison.frame, one)["verdict"]))
    # A policy under study may buy its mean with the tail, which is shown even if it is not tested.
    tails = [one for one in main if one.metric.endswith("_p99") and focused_policies(comparison)]
    costs = [one for one in main if one.metric in ("job_completion_mean", *PREFERENCES)]
    chosen = tested if comparison.results.experiment.get("primary") else []
    for column in dict.fromkeys([lead, *chosen, *(costs or main[1:2]), *tested, *tails]):
        if column == lead or set(rows_of(comparison.frame, column)["verdict"]) - {"equal"}:
            yield _Block(column.title, _rows(comparison, comparison.workloads[0], column, policies))


def _rows(comparison: Comparison, workload: str, column: Column, policies: int) -> list[list[Text]]:
    sign = -1 if comparison.metrics[column.metric].better == "higher" else 1
    means = {
        policy: sign * comparison.mean(policy, workload, column.metric, column.part) for policy in comparison.policies
    }
    best = sorted(comparison.policies[1:], key=lambda one: math.inf if math.isnan(means[one]) else means[one])
    omitted, shown = best[policies - 1 :], column_scale(comparison, [column], [workload])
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
        share = f"best closes {closed:.0%} of gap" if closed > 0 else ""
        rows.append([Text(text, "dim") for text in ("lower bound", shown.value(bound), share)])
    return rows


def _table(header: Sequence[str], blocks: Sequence[_Block], width: int) -> list[Text]:
    """Lay out the lines. If they are too wide, titles go above their rows, and then names and counts give way."""

    def padded(row: Sequence[Text]) -> list[Text]:
        return [*(text.copy() for text in row), *(Text() for _ in range(4 - len(row)))]

    head = padded([Text(text, "bold") for text in header])
    bodies = [list(map(padded, block.rows)) for block in blocks]
    rows = [head, *(row for body in bodies for row in body)]

    def spare() -> int:
        return width - sum(max(row[at].cell_len for row in rows) + len(_GAP) for at in (1, 2, 3))

    if spare() < _SHORTEST_NAME:
        for row in rows:
            row[3].plain = re.sub(r"^\w+/\w+/\w+ ?", "", row[3].plain)
    longest = max(_SHORTEST_NAME, min(_NAME, spare()))
    for row in rows:
        row[0].plain = _shortened(row[0].plain, longest)
    widths = [max(row[at].cell_len for row in rows) for at in range(4)]
    console = Console(file=io.StringIO())
    titles = [[line.plain.rstrip() for line in Text(block.title).wrap(console, _TITLE)] for block in blocks]
    margin = max((cell_len(line) for lines in titles for line in lines), default=0) + len(_GAP)
    if margin > spare() - widths[0] or any(len(lines) > len(body) for lines, body in zip(titles, bodies, strict=True)):
        margin = 0

    def line(title: str, row: Sequence[Text]) -> Text:
        for text, size, side in zip(row, widths, ("left", "right", "right", "left"), strict=True):
            (text.pad_right if side == "left" else text.pad_left)(size - text.cell_len)
        found = Text.assemble(
            (title + " " * (margin - cell_len(title)), "bold") if margin else "", Text(_GAP).join(row)
        )
        found.rstrip()
        return found

    lines = [line("", head)]
    for block, title, body in zip(blocks, titles, bodies, strict=True):
        lines += [] if margin else [Text(block.title, "bold")]
        lines += [line(title[number] if number < len(title) else "", row) for number, row in enumerate(body)]
    return lines


def _shortened(name: str, longest: int) -> str:
    """Leave out the middle of a long name, since variants differ at the end."""
    end = longest // 2
    return name if len(name) <= longest else f"{name[: longest - end - 1]}\N{HORIZONTAL ELLIPSIS}{name[-end:]}"

"""The summary that fits one screen of a terminal: the finding, its cause, one table and the warnings."""

from __future__ import annotations

import io
import math
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console, Group, RenderableType
from rich.text import Text

from ksched.common.nouns import count
from ksched.common.plugin_warnings import not_printed
from ksched.common.result_directory.layout import CELL
from ksched.common.warning_record import Rank, warning_line
from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.columns import cells_of, column_name, differs
from ksched.report.answer.differences import from_baseline, gap_closed, recorded_value, shown_bound
from ksched.report.answer.record import Difference, MetricColumn, Significance
from ksched.report.answer.selection import by_swept_policy, swept_values
from ksched.report.answer.sentences import VERDICT_NAMES, caveat
from ksched.report.data.results import POLICY_AXIS
from ksched.report.data.windows import PERIOD
from ksched.report.page import import_warnings, validity
from ksched.report.page.brief import brief, is_brief, step_lines, suits_brief
from ksched.report.page.numbers import listed
from ksched.report.page.overview import describe_workload, origin_of, scope
from ksched.report.page.record_check import record_sentences
from ksched.report.page.sections.explanation import cause, explanation
from ksched.report.page.tables import RECORDED, column_scale, legends, main_table, metric_cell, replicate_counts
from ksched.report.page.terminal import STYLES, answer_lines

MOST_LINES = 26
"""With the lines about the runs and the report's path, the command prints at most 30. A sweep adds a line per value."""
_MOST_POLICIES = 8
_FEWEST_POLICIES = 3
_MOST_VARIANTS = 12
_TITLE = 14
_SHORTEST_NAME = 11
_GAP = "  "
_SIDES = ("left", "right", "right", "right", "left")
"""How the name, the value, the change, the typical change and the verdict are aligned."""


class _Row(NamedTuple):
    """A line of the table: a policy, or a dim reference such as the lower bound."""

    name: str
    value: str = ""
    change: str = ""
    typical: str = ""
    counts: str = ""
    verdict: str = ""
    style: str = ""
    is_policy: bool = False

    @property
    def texts(self) -> list[str]:
        """The text in each column."""
        return [self.name, self.value, self.change, self.typical, f"{self.counts} {self.verdict}".strip()]

    def styled(self) -> list[Text]:
        """Return its columns. Of a policy, only the change and what follows it have the colour of the verdict."""
        return [Text(text, "" if self.is_policy and at < 2 else self.style) for at, text in enumerate(self.texts)]


class _Block(NamedTuple):
    """The rows of one metric on one workload."""

    title: str
    rows: Sequence[_Row]


def one_screen(comparison: Comparison, width: int) -> RenderableType:
    """Summarize a comparison in at most :data:`MOST_LINES` lines, leaving out what matters least.

    Decisive warnings are shown even if they make it longer.
    """
    if suits_brief(comparison, width):
        return brief(comparison, width)
    answer = answer_lines(comparison)
    causes = explanation(comparison)
    blocks = list(_blocks(comparison, _MOST_POLICIES))
    warnings = validity.ranked_warnings(comparison, not_printed)
    marks = legends(comparison)
    all_warnings = len(warnings)
    if import_warnings.is_of_dumps(comparison):
        warnings = validity.ranked_warnings(comparison, lambda own: import_warnings.shortened(not_printed(own)))
    decisive = sum(warning.rank is Rank.DECISIVE for warning in warnings)
    losses = import_warnings.history_losses(comparison)
    notes = [*filter(None, [scope(comparison)]), *_objections(comparison)]
    # These are never left out: the result holds only for that part of the public trace.
    named = [name for name in comparison.workloads if origin_of(comparison, name)][:1]
    origins = [describe_workload(comparison, name, with_load=False) for name in named]

    side_effects = _side_effects(comparison, width)

    def screen(shown_blocks: int, shown_warnings: int, shown_notes: int) -> Group:
        lines = [Text(f"! {warning.text}", style="yellow") for warning in warnings[:shown_warnings]]
        if losses and shown_warnings < len(warnings):
            lines.append(Text(f"! The history is incomplete: {listed(losses)}.", style="yellow"))
        if omitted := all_warnings - shown_warnings:
            lines.append(Text(f"! {count(omitted, 'more warning')}: use --verbose", style="yellow"))
        printed = "".join(text for block in blocks[:shown_blocks] for row in block.rows for text in row.texts)
        printed += "".join(line.plain for line in side_effects)
        dim = [*(f"{text}." for text in marks if text[0] in printed), *notes[:shown_notes], *origins]
        table = _table(_header(comparison), blocks[:shown_blocks], width)
        table = _by_policy(comparison, blocks[:shown_blocks], width) or [*table, *side_effects]
        below = [*map(Text, causes), *step_lines(comparison), *lines, *(Text(text, style="dim") for text in dim)]
        return Group(*answer, "", *table, *[""] * bool(below), *below)

    # `compare` has printed this warning before the runs.
    tests = len(comparison.results.experiment.get("primary") or ()) or validity.USUAL_TESTS
    few = validity.unreachable(len(comparison.seeds), tests, comparison.replicate_name, comparison.is_resampled)
    earlier = validity.NEEDS_DRAWS if comparison.continuous and comparison.replicate_name != PERIOD else few
    most_lines = MOST_LINES - math.ceil(len(warning_line(earlier)) / width) * bool(earlier)
    most_lines += len(_variants(comparison))
    console = Console(width=width, file=io.StringIO())

    def fits(*counts: int) -> bool:
        return len(console.render_lines(screen(*counts))) <= most_lines

    shown = [1, decisive or min(1, len(warnings)), 0]
    if not fits(*shown):
        blocks = list(_blocks(comparison, _FEWEST_POLICIES))
    if not fits(*shown):
        shown[1] = decisive
    if not fits(*shown):
        causes = record_sentences(comparison)[:1]
    for part, most in ((1, len(warnings)), (0, min(2, len(blocks))), (2, len(notes)), (0, len(blocks))):
        while shown[part] < most:
            more = [number + (at == part) for at, number in enumerate(shown)]
            if not fits(*more):
                break
            shown = more
    full = screen(*shown)
    if is_brief(full) or len(comparison.workloads) > 1:
        return full
    # The report explains the cause too, so it gives way if that is enough.
    explained = cause(comparison, comparison.workloads[0])
    causes = [sentence for sentence in causes if sentence != explained]
    return screen(*shown) if is_brief(screen(*shown)) else full


def _variants(comparison: Comparison) -> list[str]:
    """List the variants from which the answer has chosen, if they are few enough to show them all."""
    variants = []
    for group in by_swept_policy(comparison, comparison.policies).values():
        if len(group) > 1 and set(group) & set(comparison.answer.policies):
            variants += group
    return variants if len(variants) <= _MOST_VARIANTS and len(comparison.workloads) == 1 else []


def _variant_labels(comparison: Comparison) -> dict[str, str]:
    """Label the variants of one policy by their values alone, so that their columns fit."""
    if len(comparison.answer.policies) > 1 or len(comparison.variants) != 1 or comparison.compared != (POLICY_AXIS,):
        return {}
    labels: dict[str, str] = {}
    for policy in _variants(comparison):
        for axis, value in swept_values(comparison, policy, comparison.workloads[0]).items():
            labels[policy] = value if labels else f"{axis} {value}"
    return labels


def _header(comparison: Comparison) -> _Row:
    change = "change [95% CI]" if comparison.is_resampled and comparison.frame["typical_lo"].notna().any() else "change"
    typical = "95% CI" if comparison.replicate_name == CELL else "typical [95% CI]"
    return _Row("", "value", change, typical, "wins/ties/losses", style="bold")


def _objections(comparison: Comparison) -> Iterator[str]:
    """Say why significant changes of the main metric have no verdict, unless the headline does."""
    answer = comparison.answer
    names_by_reason: dict[str, list[str]] = {}
    for policy, workload in cells_of(comparison):
        difference = from_baseline(comparison, policy, workload, answer.column)
        if difference and difference.evidence.significance in (Significance.CONTRADICTED, Significance.LIKELY):
            where = f" on {answer.workloads[workload]}" if len(answer.workloads) > 1 else ""
            names_by_reason.setdefault(caveat(difference), []).append(f"{policy}{where}")
    stated = {caveat(finding.result) for finding in answer.findings if len(answer.workloads) == 1}
    for reason, names in names_by_reason.items():
        if reason not in stated:
            yield f"{listed(names)}: {reason}."


def _blocks(comparison: Comparison, policies: int) -> Iterator[_Block]:
    """Yield the metric of the answer on each workload; for one workload also the other asked ones that differ."""
    answer = comparison.answer
    if len(comparison.workloads) > 1:
        name = column_name(comparison, answer.column)
        for one in comparison.workloads[:MOST_LINES]:
            yield _Block(f"{answer.workloads[one]}: {name}", _rows(comparison, one, answer.column, policies))
        return
    for column in answer.key_columns:
        if column == answer.column or (_is_asked(comparison, column) and differs(comparison, column)):
            yield _Block(column.title, _rows(comparison, comparison.workloads[0], column, policies))


def _is_asked(comparison: Comparison, column: MetricColumn) -> bool:
    return comparison.declared and (column.metric, column.part) in comparison.primary


def _side_columns(comparison: Comparison) -> list[MetricColumn]:
    """List the other key metrics that differ; none for several workloads."""
    if len(comparison.workloads) > 1:
        return []
    answer = comparison.answer
    columns = [one for one in answer.key_columns if one != answer.column and not _is_asked(comparison, one)]
    return [one for one in columns if differs(comparison, one)]


def _by_policy(comparison: Comparison, blocks: Sequence[_Block], width: int) -> list[Text]:
    """Lay out the blocks and the side effects as one table, with a column for each policy; nothing if it cannot."""
    columns = _side_columns(comparison)
    if not columns or comparison.variants:
        return []
    side_effects = main_table(comparison, columns)
    names = [name for name, _ in side_effects.rows]
    lines = [[Text(name, "bold") for name in ("", *names)]]
    for block in blocks:
        if [row.name for row in block.rows if row.is_policy] != names:
            return []
        lines += _transposed(_header(comparison), block)
    for at, title in enumerate(side_effects.columns):
        lines.append([Text(title), *(Text(cells[at].text) for _, cells in side_effects.rows)])

    widths = [max(cell.cell_len for cell in column) for column in zip_longest(*lines, fillvalue=Text())]
    if sum(widths) + len(_GAP) * len(names) > width:
        return []
    for heading, *values in lines:
        heading.pad_right(widths[0] - heading.cell_len)
        for value, size in zip(values, widths[1:], strict=False):
            value.pad_left(size - value.cell_len)
    return [Text(_GAP).join(line) for line in lines]


def _transposed(header: _Row, block: _Block) -> Iterator[list[Text]]:
    """Yield the values of a block, each part of their evidence, and its references."""
    policies = [row for row in block.rows if row.is_policy]
    outcome = header.counts if any(row.counts for row in policies) else "verdict"
    titles = [block.title, *(_GAP + title for title in (header.change, header.typical, outcome))]
    for at, title in enumerate(titles, start=1):
        if any(row.texts[at] for row in policies):
            yield [Text(title), *(row.styled()[at] for row in policies)]
    for row in block.rows:
        if not row.is_policy:
            yield [Text(_GAP + row.name, row.style), Text(row.value, row.style)]


def _side_effects(comparison: Comparison, width: int) -> list[Text]:
    """Lay out the side effects, a line each, under as many policies as fit."""
    answer = comparison.answer
    columns = _side_columns(comparison)
    if not columns:
        return []
    table = main_table(comparison, columns)
    titles = ["", *table.columns]
    labels = _variant_labels(comparison)
    by_name = {name: [labels.get(name, name), *(cell.text for cell in cells)] for name, cells in table.rows}
    spare = width - max(map(len, titles))
    widths = {}
    rivals = [cost.other for finding in answer.findings for cost in finding.rival_costs]
    for name in dict.fromkeys([comparison.baseline, *answer.policies, *rivals, *_variants(comparison), *by_name]):
        needed = len(_GAP) + max(map(cell_len, by_name[name]))
        if needed <= spare:
            widths[name] = needed
            spare -= needed
    lines = []
    for at, title in enumerate(titles):
        cells = (texts[at].rjust(widths[name]) for name, texts in by_name.items() if name in widths)
        lines.append(Text(title.ljust(max(map(len, titles))) + "".join(cells), "" if title else "bold"))
    return lines


def _rows(comparison: Comparison, workload: str, column: MetricColumn, policies: int) -> list[_Row]:
    sign = -1 if comparison.metrics[column.metric].better == "higher" else 1

    def place(policy: str) -> float:
        mean = comparison.mean(policy, workload, column.metric, column.part)
        return math.inf if math.isnan(mean) else sign * mean

    best = sorted(comparison.policies[1:], key=place)
    findings = comparison.answer.findings
    named = {*comparison.answer.policies, *(finding.rival.other for finding in findings if finding.rival)}
    kept = {*comparison.answer.policies, *_variants(comparison)}
    omitted = sorted(best, key=lambda policy: policy not in named)[policies - 1 :]
    omitted = [policy for policy in omitted if policy not in kept]
    if len(omitted) == 1:  # its row is no longer than the row that counts it
        omitted = []
    shown = column_scale(comparison, [column], [workload])
    rows = []
    for policy in (policy for policy in comparison.policies if policy not in omitted):
        own = metric_cell(comparison, policy, workload, column, shown)
        row = _Row(policy, own.text, own.with_interval or own.small, own.typical, is_policy=True)
        difference = from_baseline(comparison, policy, workload, column)
        if difference and difference.verdict != "equal":
            row = row._replace(counts=replicate_counts(difference), verdict=_verdict(difference))
        rows.append(row._replace(style=STYLES.get(own.tone, "")))
    if omitted:
        rows.append(_Row(f"{len(omitted)} more", style="dim"))
    if not math.isnan(recorded := recorded_value(comparison, workload, column)):
        rows.append(_Row(RECORDED, shown.value(recorded), style="dim"))
    if column == comparison.answer.column and not math.isnan(bound := shown_bound(comparison, workload, column)):
        closed = gap_closed(comparison, best[0], workload, column, bound) if best else math.nan
        share = f"best closes {closed:.0%} of gap" if closed > 0 else ""
        rows.append(_Row("lower bound", shown.value(bound), typical=share, style="dim"))
    return rows


def _verdict(difference: Difference) -> str:
    if math.isnan(difference.evidence.p_holm):
        return ""
    return "no verdict" if difference.verdict == "undecided" else VERDICT_NAMES[difference.verdict]


def _spare(rows: Sequence[_Row], width: int) -> int:
    """Return the width that is left for the names."""
    _, *columns = zip(*(row.texts for row in rows), strict=True)
    return width - sum(max(map(cell_len, column)) + len(_GAP) for column in columns)


def _fitted(header: _Row, body: Sequence[_Row], width: int) -> list[_Row]:
    """Return the header and the rows. If they are too wide, counts and then intervals give way."""
    if not any(row.typical for row in body if row.is_policy):
        header = header._replace(typical="")
    if not any(row.counts for row in body):
        header = header._replace(counts="")
    rows = [header, *body]
    without_counts = [row._replace(counts="") for row in rows]
    longest = max(cell_len(row.name) for row in rows)
    if _spare(rows, width) < _SHORTEST_NAME or _spare(rows, width) < longest <= _spare(without_counts, width):
        rows = without_counts
    if _spare(rows, width) < _SHORTEST_NAME:
        rows = [row._replace(typical="") for row in rows]
    return rows


def _table(header: _Row, blocks: Sequence[_Block], width: int) -> list[Text]:
    """Lay out the lines. A title stands beside its rows if there is space, and otherwise above them."""
    fitted = _fitted(header, [row for block in blocks for row in block.rows], width)
    spare = _spare(fitted, width)
    rows = [row.styled() for row in fitted]
    remaining = iter(rows)
    head = next(remaining)
    bodies = [[next(remaining) for _ in block.rows] for block in blocks]
    widths = [max(row[at].cell_len for row in rows) for at in range(len(_SIDES))]
    widths[0] = min(widths[0], max(spare, _SHORTEST_NAME))
    console = Console(file=io.StringIO())
    titles = [[line.plain.rstrip() for line in Text(block.title).wrap(console, _TITLE)] for block in blocks]
    margin = max((cell_len(line) for lines in titles for line in lines), default=0) + len(_GAP)
    if margin > spare - widths[0] or any(len(lines) > len(body) for lines, body in zip(titles, bodies, strict=True)):
        margin = 0

    def line(title: str, row: Sequence[Text]) -> Text:
        if row[0].cell_len > widths[0]:  # a name is never cut
            return Text.assemble(row[0], "\n", line(title, [Text(), *row[1:]]))
        for text, size, side in zip(row, widths, _SIDES, strict=True):
            (text.pad_right if side == "left" else text.pad_left)(size - text.cell_len)
        cells = Text(_GAP).join(text for text in row if text.cell_len)
        found = Text.assemble((title + " " * (margin - cell_len(title)), "bold") if margin else "", cells)
        found.rstrip()
        return found

    if not margin and len(blocks) == 1 and cell_len(blocks[0].title) <= spare:
        head[0].plain = blocks[0].title
        widths[0] = max(widths[0], head[0].cell_len)
        return [line("", row) for row in rows]
    lines = [line("", head)]
    for block, title, body in zip(blocks, titles, bodies, strict=True):
        lines += [] if margin else [Text(block.title, "bold")]
        lines += [line(title[number] if number < len(title) else "", row) for number, row in enumerate(body)]
    return lines

"""The terminal's summary: a short paragraph, the summary table, and then notes and warnings."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from textwrap import TextWrapper

from rich.console import Group, RenderableType
from rich.text import Text

from ksched.common.nouns import count, first_of
from ksched.common.plugin_warnings import any_printed, not_printed
from ksched.common.stored_notes import import_records
from ksched.common.warning_record import Rank, WarningRecord
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.reasons import OBJECTIONS, Reason
from ksched.report.answer import validity
from ksched.report.answer.columns import cells_of, column_name, columns_of
from ksched.report.answer.differences import from_baseline, gap_closed, shown_bound
from ksched.report.answer.guardrails import added_keys
from ksched.report.answer.leaders import standings
from ksched.report.answer.selection import by_swept_policy, costs_against
from ksched.report.answer.sentences import Background, caveat, headline, limits
from ksched.report.page.numbers import listed
from ksched.report.page.overview import describe_workload, origin_of, scope
from ksched.report.page.sections.explanation import explanation
from ksched.report.page.summary_table import Row, all_rows, summary_table, text_lines
from ksched.report.page.tables import column_scale, legends
from ksched.report.page.terminal import step_lines
from ksched.report.views.sweep_points import is_grid

_MAX_POLICIES = 8
_MAX_VARIANTS = 12
_MAX_FULL_TABLES = 3
"""With more workloads, or in a grid, the terminal has only the primary metric, the added ones and the regressions."""
_MAX_WORKLOADS = 20
_MAX_WARNINGS = 6
"""Decisive warnings are all shown, however many there are."""
_WITHOUT_EFFECT = ("kubelet-field", "unmodelled-kind")
"""A packing does not depend on pod fields that only a kubelet reads, or on custom resources, whose pods are listed."""


def one_screen(comparison: Comparison, width: int) -> RenderableType:
    """Summarize a comparison. The report and ``--verbose`` add its cause, the tests and the minor warnings."""
    answer = comparison.answer
    words = headline(answer)
    prose = _hanging_lines(words.lead, width, "bold")
    notes = [str(sentence) for sentence in limits(answer) if not isinstance(sentence, Background)]
    table = list(_table_lines(comparison, width))
    below = [*_hanging_lines(words.others, width), Text(" ".join(notes).strip())]
    if not answer.service_columns:  # these have their next steps instead
        below += map(Text, explanation(comparison, with_cause=False))
    below += step_lines(comparison)
    below += [Text(f"! {text}", "yellow") for text in _warnings(comparison)]
    below.append(Text(" ".join(_footnotes(comparison, table)).strip(), "dim"))
    return Group(*prose, "", *table, *filter(None, below))


def _hanging_lines(lines: str, width: int, style: str = "") -> list[Text]:
    """Wrap each line with an indent, so that a reader sees where the next comparison begins."""
    wrapper = TextWrapper(width, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)
    return [Text(wrapper.fill(line), style) for line in lines.splitlines()]


def _table_lines(comparison: Comparison, width: int) -> Iterator[Text]:
    policies = _shown_policies(comparison)
    for rows in filter(None, _shown_rows(comparison, policies)):
        yield from text_lines(summary_table(comparison, rows, policies), width, comparison.answer.policies)
        yield Text()


def _has_full_tables(comparison: Comparison) -> bool:
    return len(comparison.workloads) <= _MAX_FULL_TABLES and not is_grid(comparison)


def _shown_rows(comparison: Comparison, policies: Sequence[str]) -> list[list[Row]]:
    """List the rows of each table. Among many workloads, a regression is shown where it is largest."""
    if _has_full_tables(comparison):
        return [all_rows(comparison, [workload]) for workload in comparison.workloads]
    answer = comparison.answer
    regressions = []
    for policy, workload in cells_of(comparison):
        if policy in policies:
            regressions += costs_against(comparison, policy, comparison.baseline, workload, answer.column)
    largest: dict[object, Row] = {}
    for regression in sorted(regressions, key=lambda regression: -regression.share):
        largest.setdefault((regression.policy, regression.column), (regression.workload, regression.column))
    columns = dict.fromkeys([answer.column, *columns_of(comparison, added_keys(comparison))])
    tables = [[(workload, column) for workload in comparison.workloads[:_MAX_WORKLOADS]] for column in columns]
    shown = {row for table in tables for row in table}
    return [*tables, [row for row in dict.fromkeys(largest.values()) if row not in shown]]


def _shown_policies(comparison: Comparison) -> list[str]:
    """Select the policies that the prose names, their variants, and the best of the others."""
    answer = comparison.answer
    rivals = [matchup.result.other for matchup in answer.matchups]
    shown = {comparison.baseline, *answer.policies, *rivals, *_variants(comparison)}
    for policy in (*standings(comparison, comparison.workloads[0], answer.column), *comparison.policies):
        if len(shown) < _MAX_POLICIES:
            shown.add(policy)
    return [policy for policy in comparison.policies if policy in shown]


def _variants(comparison: Comparison) -> list[str]:
    """List the variants from which the answer has chosen, if they are few enough to show them all."""
    variants = []
    for group in by_swept_policy(comparison, comparison.policies).values():
        if len(group) > 1 and set(group) & set(comparison.answer.policies):
            variants += group
    return variants if len(variants) <= _MAX_VARIANTS and len(comparison.workloads) == 1 else []


def _warnings(comparison: Comparison) -> Iterator[str]:
    warnings = validity.ranked_warnings(comparison, not_printed if any_printed() else list)
    total = len(warnings)
    if is_of_dumps(comparison):
        warnings = validity.ranked_warnings(comparison, lambda own: shortened(not_printed(own)))
    # The prose and the footnote say that there is no verdict.
    if len(comparison.seeds) <= 1:
        total -= sum(warning.kind == "no-verdict" for warning in warnings)
        warnings = [warning for warning in warnings if warning.kind != "no-verdict"]
    decisive = sum(warning.rank is Rank.DECISIVE for warning in warnings)
    shown = warnings[: max(decisive, _MAX_WARNINGS)]
    for warning in shown:
        yield warning.text
    losses = history_losses(comparison)
    if losses and len(shown) < len(warnings):
        yield f"The history is incomplete: {listed(losses)}."
    if total > len(shown):
        yield f"{count(total - len(shown), 'more warning')}: use --verbose"


def _footnotes(comparison: Comparison, table: Sequence[Text]) -> Iterator[str]:
    printed = "".join(line.plain for line in table)
    rows = [row for rows in _shown_rows(comparison, _shown_policies(comparison)) for row in rows]
    for legend in ("* significant; only primary metrics are tested", *legends(comparison, rows)):
        if legend[0] in printed:
            yield f"{legend}."
    if len(_shown_policies(comparison)) < len(comparison.policies):
        yield f"The report has all {len(comparison.policies)} policies."
    if not _has_full_tables(comparison):
        yield f"The report has all rows of the {len(comparison.workloads)} {comparison.answer.workload_noun}s."
    yield from _lower_bound(comparison)
    yield from _objections(comparison)
    yield scope(comparison)
    # The result applies only to that part of the public trace.
    named = [name for name in comparison.workloads if origin_of(comparison, name)]
    if named and not comparison.answer.assumptions.invented:
        yield describe_workload(comparison, named[0], with_load=False)


def _lower_bound(comparison: Comparison) -> Iterator[str]:
    workload, *others = comparison.workloads
    if others:
        return
    column = comparison.answer.column
    bound = shown_bound(comparison, workload, column)
    if math.isnan(bound):
        return
    value = column_scale(comparison, [column], [workload]).value(bound)
    text = f"The lower bound of {column_name(comparison, column)} is {value}"
    for best in standings(comparison, workload, column)[:1]:
        closed = gap_closed(comparison, best, workload, column, bound)
        if closed > 0:
            text += f"; {best} closes {closed:.0%} of the gap"
    yield f"{text}."


def _objections(comparison: Comparison) -> Iterator[str]:
    """Say why significant changes of the main metric have no verdict, unless the headline does."""
    answer = comparison.answer
    names_by_reason: dict[str, list[str]] = {}
    for policy, workload in cells_of(comparison):
        difference = from_baseline(comparison, policy, workload, answer.column)
        if difference and difference.decision.reason in (*OBJECTIONS, Reason.CORRECTED):
            where = f" on {answer.workloads[workload]}" if len(answer.workloads) > 1 else ""
            names_by_reason.setdefault(caveat(difference), []).append(f"{policy}{where}")
    stated = {caveat(finding.result) for finding in answer.findings if len(answer.workloads) == 1}
    for reason, names in names_by_reason.items():
        if reason not in stated:
            yield f"{listed(names)}: {reason}."


def is_of_dumps(comparison: Comparison) -> bool:
    """Return whether the imported traces are all cluster dumps, and there is one."""
    imports = comparison.results.plan.get("imports", {}).values()
    return bool(imports) and all(one.get("is_dump") for one in imports)


def shortened(warnings: Iterable[WarningRecord]) -> Iterator[WarningRecord]:
    """Shorten a run's warnings about a dump, and drop those on which a packing does not depend.

    Only the first says how to export a complete dump. Those that an earlier release stored without a kind stay whole.
    The report keeps them all whole.
    """
    advice = "`ksched snapshot` exports everything"
    for warning in warnings:
        if not warning.about or warning.kind == "unknown":
            yield warning
        elif warning.kind not in _WITHOUT_EFFECT:
            yield replace(warning, about="", text=f"in the dump, {warning.text}", hint=warning.hint and advice)
            if warning.hint:
                advice = ""


def history_losses(comparison: Comparison) -> list[str]:
    """Name what is missing from a history in a few words each. The summary never leaves these out."""
    losses = []
    for _, warning in import_records(comparison.results.plan):
        number = warning.count or 0
        phrases = {
            "no-initial-state": "no snapshot",
            "unmatched-pods": f"{count(number, 'pod', ',')} without a match",
            "unmatched-nodes": f"{count(number, 'node', ',')} without a match",
            "guessed-instance-types": f"{count(number, 'node', ',')} of a guessed or unknown type",
            "missing-metrics": f"{count(number, 'missing metric')} ({first_of(warning.names, 2)})",
            "missing-usage": f"{count(number, 'pod', ',')} without usage",
            "usage-gaps": "gaps in usage",
            "recording-gaps": count(number, "gap", ","),
        }
        if warning.kind in phrases:
            losses.append(phrases[warning.kind])
    return list(dict.fromkeys(losses))

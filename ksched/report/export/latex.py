"""Export tables for a paper, as LaTeX. Any text is escaped, without packages and for every engine."""

from __future__ import annotations

import re
import textwrap
import unicodedata
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.grid import labelled
from ksched.report.answer.sentences import headline
from ksched.report.page.numbers import NOTHING
from ksched.report.page.overview import describe_workload, metric_notes, scope
from ksched.report.page.summary_table import all_rows, split_columns, summary_table
from ksched.report.page.tables import UNEQUAL_WORK, Cell, Matrix, column_scale, file_name, legends

_LINE = 88
_MAX_LINES = 45
"""The characters and lines in ``\\scriptsize`` that fit the class ``article``, which has the smallest usual page."""
_SHORT_LINE = 80
_FEW_LINES = 32
"""Those that fit in ``\\footnotesize``."""
_GAP = 2
_MAX_NAME = 28
"""Longer names are wrapped."""
_MIN_HEADING = 6
_MAX_POLICY_COLUMNS = 3
_MAX_WAITING_FLOATS = 10
"""LaTeX stops with an error if too many floats wait for a page."""
UNICODE_MACRO = r"""% Print a character if XeLaTeX or LuaLaTeX has a font for it, and otherwise its code point.
\providecommand{\kschedchar}[2]{\ifnum0\ifdefined\Umathcode\iffontchar\font"#1 1\fi
  \ifdefined\setCJKmainfont1\fi\ifdefined\ltjsetparameter1\fi\fi>0 #2\else{\tiny[#1]}\allowbreak\fi}"""

_GREEK = (
    "alpha beta gamma delta varepsilon zeta eta theta iota kappa lambda mu nu xi mathit{o} pi rho varsigma sigma tau "
    "upsilon varphi chi psi omega"
)
_SYMBOLS = "times pm leq geq neq approx infty to leftarrow cdot surd"
_LETTERS = "ss ae AE oe OE o O l L i"
_MARKS = r"$-$ -- --- ` ' `` '' $^2$ $^3$ $^\circ$ $^\dagger$ $^\ddagger$"
_COMMANDS = {
    **{character: f"\\{character}" for character in "&%$#_{}"},
    **{character: f"${character}$" for character in "<>|"},
    **{chr(ord("α") + offset): f"$\\{name}$" for offset, name in enumerate(_GREEK.split())},
    **{capital: f"$\\{unicodedata.name(capital).split()[-1].title()}$" for capital in "ΓΔΘΞΠΣΥΦΨΩ"},
    **dict(zip("ΑΒΕΖΗΙΚΜΝΟΡΤΧ", "ABEZHIKMNOPTX", strict=True)),
    **{symbol: f"$\\{name}$" for symbol, name in zip("×±≤≥≠≈∞→←·√", _SYMBOLS.split(), strict=True)},
    **{letter: f"{{\\{name}}}" for letter, name in zip("ßæÆœŒøØłŁı", _LETTERS.split(), strict=True)},
    **dict(zip("−–—‘’“”²³°†‡", _MARKS.split(), strict=True)),
    "Λ": r"$\Lambda$",
    "\N{MICRO SIGN}": r"$\mu$",
    "…": r"\dots{}",
    "\\": r"\textbackslash{}",
    "~": r"\textasciitilde{}",
    "^": r"\textasciicircum{}",
    '"': r"\texttt{\char34}",
    "`": r"\textasciigrave{}",
    "\N{NO-BREAK SPACE}": "~",
}
_ACCENTS = dict(
    zip("\u0300\u0301\u0302\u0303\u0304\u0306\u0307\u0308\u030a\u030b\u030c\u0323\u0327", "`'^~=u.\"rHvdc", strict=True)
)
"""The combining characters that LaTeX's default font encoding can draw."""


class _Column(NamedTuple):
    """A column of plain texts. Its heading is wrapped at the width of its cells."""

    heading: str
    cells: Sequence[str]

    @property
    def width(self) -> int:
        return min(max(_MIN_HEADING, *map(_width, [*self.cells, *self.heading.split()])), _MAX_NAME)


_Group = list[_Column]
"""Columns that stay together. A table's first group names its rows."""


class _Texts(NamedTuple):
    """What stands around a table. Its caption is its ``title`` and its ``setting``. Only ``label`` is LaTeX."""

    title: str
    setting: str
    label: str
    notes: Sequence[str]
    comments: Sequence[str]


def main_table(comparison: Comparison) -> str:
    """Format the summary table of all workloads. The summary's sentences are a comment above it."""
    groups = _metrics_as_rows(comparison) or _policies_as_rows(comparison)
    printed = _printed(groups)
    notes = _notes(comparison, printed, legends(comparison, all_rows(comparison, comparison.workloads)))
    notes += metric_notes(comparison, [column for column in comparison.answer.columns if column.title in printed])
    title = f"{comparison.answer.column.title} by policy"
    label = rf"\label{{tab:{file_name(comparison.results.name)}}}"
    summary = str(headline(comparison.answer)).splitlines()
    return _document(groups, _Texts(title, _setting(comparison), label, notes, summary))


def page_table(comparison: Comparison, table: Matrix, title: str, marks: Sequence[str]) -> str:
    """Format a table of the page, with the intervals of its tested changes. ``marks`` are the page's legends."""
    tested = [row for row, (_, cells) in enumerate(table.rows) if any(cell.verdict for cell in cells)]
    groups = _side_by_side(table, table.corner, table.columns, tested)
    notes = [*_notes(comparison, _printed(groups), marks), table.note]
    return _document(groups, _Texts(title, "", "", notes, ()))


def _document(groups: Sequence[_Group], texts: _Texts) -> str:
    """Format columns as a ``table*``. Those that do not fit the line continue below, and then in a further table."""
    lines = [r"% Requires \usepackage{booktabs}.", *(f"% {_prose(comment)}" for comment in texts.comments)]
    title_width, *widths = map(_group_width, groups)
    blocks = [[groups[position] for position in block] for block in split_columns([0, *widths], _LINE - title_width)]
    floats = []
    for page, height in _pages(groups):
        fitting = max(1, _MAX_LINES // (height + 3))
        floats += [(blocks[first : first + fitting], page, height) for first in range(0, len(blocks), fitting)]
    for number, (shown, page, height) in enumerate(floats):
        if number and number % _MAX_WAITING_FLOATS == 0:
            lines.append(r"\clearpage")
        lines += _table(shown, page, height, texts, is_continued=number > 0)
    text = "\n".join(lines) + "\n"
    return f"{UNICODE_MACRO}\n{text}" if r"\kschedchar" in text else text


def _pages(groups: Sequence[_Group]) -> Iterator[tuple[slice, int]]:
    """Divide the rows among pages, and count the lines of each."""
    first = 0
    height = 0
    for row, cells in enumerate(zip(*(column.cells for group in groups for column in group), strict=True)):
        lines = max(len(_lines(cell, _MAX_NAME)) for cell in cells)
        if height and height + lines > _MAX_LINES:
            yield slice(first, row), height
            first = row
            height = 0
        height += lines
    yield slice(first, None), height


def _has_intervals(comparison: Comparison, column: MetricColumn) -> bool:
    """Return whether a metric is the headline's, or one that the experiment declares as primary."""
    is_declared = bool(comparison.declared) and (column.metric, column.part) in comparison.primary
    return is_declared or column == comparison.answer.column


def _policy_title(comparison: Comparison, policy: str) -> str:
    """Name a policy. If one parameter is compared, its values get its name: "weight 5"."""
    axis, *others = (*comparison.compared, *comparison.variants)
    if others or policy not in comparison.policies:
        return policy
    return labelled(axis, policy)


def _side_by_side(table: Matrix, corner: str, headings: Sequence[str], tested: Collection[int]) -> list[_Group]:
    """Lay out a table as the page does. Below each of the ``tested`` rows is one with its intervals."""
    rows = []
    for row, (title, cells) in enumerate(table.rows):
        rows.append((title, [(cell.value_text, cell.change_text) for cell in cells]))
        if row in tested and any(cell.interval for cell in cells):
            rows.append(("\N{NO-BREAK SPACE}" * 3 + "95% CI", [("", cell.interval) for cell in cells]))
    groups = [[_Column(corner, [title for title, _ in rows])]]
    for position, heading in enumerate(headings):
        values = _Column(heading, [texts[position][0] for _, texts in rows])
        changes = _Column("Change", [texts[position][1] for _, texts in rows])
        groups.append([values, changes] if any(changes.cells) else [values])
    return groups


def _metrics_as_rows(comparison: Comparison) -> list[_Group] | None:
    """Lay out a few policies side by side; None if they do not fit the line."""
    if len(comparison.workloads) > 1 or len(comparison.policies) > _MAX_POLICY_COLUMNS:
        return None
    table = summary_table(comparison)
    rows = all_rows(comparison, comparison.workloads)
    tested = [row for row, (_, column) in enumerate(rows) if _has_intervals(comparison, column)]
    groups = _side_by_side(table, "Metric", [_policy_title(comparison, policy) for policy in table.columns], tested)
    return groups if sum(map(_group_width, groups)) <= _LINE else None


def _policies_as_rows(comparison: Comparison) -> list[_Group]:
    """Lay out a row for each workload and policy. Only the primary metrics have columns for their changes."""
    answer = comparison.answer
    by_metric: dict[MetricColumn, dict[tuple[str, str], Cell]] = {}
    for workload, column in all_rows(comparison, comparison.workloads):
        table = summary_table(comparison, [(workload, column)])
        for policy, cell in zip(table.columns, table.rows[0][1], strict=True):
            by_metric.setdefault(column, {})[workload, policy] = cell
    rows = list(dict.fromkeys(row for cells in by_metric.values() for row in cells))
    rows.sort(key=lambda row: comparison.workloads.index(row[0]))
    groups = [[_Column("Policy", [_policy_title(comparison, policy) for _, policy in rows])]]
    if len(comparison.workloads) > 1:
        names = [answer.workloads[workload] for workload, _ in rows]
        groups[0].insert(0, _Column(answer.workload_noun.capitalize(), names))

    for column, by_row in by_metric.items():
        cells = [by_row.get(row, Cell(NOTHING)) for row in rows]
        if not _has_intervals(comparison, column):
            marked = [cell.text + "".join(filter(cell.change_text.__contains__, f"{UNEQUAL_WORK}*")) for cell in cells]
            groups.append([_values(comparison, column, marked)])
            continue
        changes = _Column("Change", [cell.change_text for cell in cells])
        intervals = _Column("95% CI", [cell.interval for cell in cells])
        values = _values(comparison, column, [cell.text for cell in cells])
        groups.append([values, *(one for one in (changes, intervals) if any(one.cells))])
    return groups


def _values(comparison: Comparison, column: MetricColumn, texts: Sequence[str]) -> _Column:
    """Move a metric's unit into its heading, if all workloads have the same."""
    unit, *others = {column_scale(comparison, [column], [workload]).suffix for workload in comparison.workloads}
    if others or not unit:
        return _Column(column.title, texts)
    return _Column(f"{column.title} ({unit.strip()})", [text.replace(unit, "") for text in texts])


def _group_width(group: _Group) -> int:
    return sum(column.width + _GAP for column in group)


@lru_cache(maxsize=4096)
def _width(name: str) -> int:
    """Estimate a name's width in characters. Capitals are wider, and a code point takes the space of five."""
    return len(name) + sum(map(str.isupper, name)) // 2 + 4 * escape(name).count(r"\kschedchar")


def _table(
    blocks: Sequence[Sequence[_Group]], page: slice, height: int, texts: _Texts, *, is_continued: bool
) -> list[str]:
    caption = _prose(f"{texts.title}. {texts.setting}")
    caption += " Continued." if is_continued else texts.label
    is_wide = any(sum(map(_group_width, block)) > _SHORT_LINE for block in blocks)
    is_tall = len(blocks) * (height + 3) > _FEW_LINES
    size = r"\scriptsize" if is_wide or is_tall else r"\footnotesize"
    size += r"\renewcommand{\arraystretch}{0.9}" if is_tall else ""
    return [
        r"\begin{table*}",
        rf"\caption[{{{_prose(texts.title)}}}]{{{caption}}}",
        rf"\smallskip\centering{size}\setlength{{\tabcolsep}}{{3.5pt}}",
        *(line for block in blocks for line in _tabular(block, page, block is blocks[0], len(blocks) > 1)),
        rf"\parbox{{\linewidth}}{{{_prose(' '.join(texts.notes))}}}",
        r"\end{table*}",
    ]


def _setting(comparison: Comparison) -> str:
    first, *others = comparison.workloads
    workload = describe_workload(comparison, first, with_load=False)
    if others:
        traces = {str(run.trace.get("name")) for run in comparison.results.finished}
        source = f" of the workload “{traces.pop()}”" if len(traces) == 1 else ""
        workload = f"There are {len(comparison.workloads)} {comparison.answer.workload_noun}s{source}."
    return f"{workload} {scope(comparison)}"


def _printed(groups: Sequence[_Group]) -> str:
    return " ".join(text for group in groups for column in group for text in (column.heading, *column.cells))


def _notes(comparison: Comparison, printed: str, marks: Sequence[str]) -> list[str]:
    """Explain the notation that a table's ``printed`` text uses."""
    interval = "change" if comparison.is_resampled else f"typical change in one {comparison.replicate_name}"
    notes = {
        "Change": f"Changes are from {_policy_title(comparison, comparison.baseline)}.",
        " pp": "pp: percentage points.",
        "95% CI": f"CI: confidence interval of the {interval}, unadjusted.",
        "*": "*: significant; only primary metrics are tested.",
        **{text[0]: f"{text}." for text in marks},
    }
    return [note for mark, note in notes.items() if mark in printed]


def _tabular(groups: Sequence[_Group], page: slice, is_first: bool, is_stretched: bool) -> list[str]:
    """Format one block of columns. Several blocks are stretched to the same width, and share their rules."""
    columns = [column for group in groups for column in group]
    sides = ("l" * len(groups[0])).ljust(len(columns), "r")
    headings = [_wrapped(column.heading, column.width, "b", side) for column, side in zip(columns, sides, strict=True)]
    layout = rf"{{tabular*}}{{\linewidth}}{{@{{\extracolsep{{\fill}}}}{sides}}}"
    lines = [rf"\begin{layout}" if is_stretched else rf"\begin{{tabular}}{{{sides}}}"]
    lines += [r"\toprule" if is_first else "", " & ".join(headings) + r" \\", r"\midrule"]
    rows = list(zip(*(column.cells[page] for column in columns), strict=True))
    for above, row in zip([*rows[:1], *rows], rows, strict=False):
        if len(groups[0]) > 1 and row[0] != above[0]:  # the next workload
            lines.append(r"\addlinespace[2pt]")
        cells = [_wrapped(cell, _MAX_NAME, "t", side) for cell, side in zip(row, sides, strict=True)]
        lines.append(" & ".join(cells) + r" \\")
    lines += [r"\bottomrule", r"\end{tabular*}" if is_stretched else r"\end{tabular}", r"\par\smallskip"]
    return list(filter(None, lines))


@lru_cache(maxsize=4096)
def _lines(text: str, width: int) -> list[str]:
    if _width(text) <= width:
        return [text]
    if width < _MAX_NAME:  # the column is as wide as its longest word
        return textwrap.wrap(text, max(1, width * len(text) // _width(text)), break_long_words=False)
    # Characters differ in width, so the widest line decides how many fit.
    attempts = (textwrap.wrap(text, characters) for characters in range(width, 0, -1))
    return next(lines for lines in attempts if all(_width(line) <= width for line in lines))


def _wrapped(text: str, width: int, baseline: str, side: str) -> str:
    lines = _lines(text, width)
    if len(lines) <= 1:
        # Braces keep a leading [ or * from being read as an argument of the previous line break.
        return f"{{{escape(text)}}}"
    stacked = r"\\".join(f"{{{escape(line)}}}" for line in lines)
    return rf"\begin{{tabular}}[{baseline}]{{@{{}}{side}@{{}}}}{stacked}\end{{tabular}}"


def _prose(text: str) -> str:
    return escape(text.replace("`", "").strip())


@lru_cache(maxsize=4096)
def escape(text: str) -> str:
    """Convert text to LaTeX. If the result contains ``\\kschedchar``, the document needs :data:`UNICODE_MACRO`."""
    parts = re.split("(?<=-)(?=-)", unicodedata.normalize("NFC", text))  # two hyphens would form a dash
    return "{}".join("".join(map(_character, part)) for part in parts)


def _character(character: str) -> str:
    if character in _COMMANDS:
        return _COMMANDS[character]
    if character.isspace() or not character.isprintable():
        return " "
    if character.isascii():
        return character
    base, *marks = list(unicodedata.normalize("NFD", character))
    if len(marks) == 1 and marks[0] in _ACCENTS and base.isascii():
        dotless = base == "i" and marks[0] not in "\u0323\u0327"
        return "\\" + _ACCENTS[marks[0]] + (r"{\i}" if dotless else f"{{{base}}}")
    if marks == ["\u0301"] and base in "αεηιουωΑΕΗΙΟΥΩ":
        return f"$\\acute{{{_COMMANDS[base].strip('$')}}}$"
    return f"\\kschedchar{{{ord(character):04X}}}{{{character}}}"

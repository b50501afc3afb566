"""Export tables for a paper, as LaTeX. Any text is escaped, without packages and for every engine."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, zip_longest
from typing import NamedTuple

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.grid import labelled
from ksched.report.answer.sentences import headline
from ksched.report.page.overview import describe_workload, metric_notes, scope
from ksched.report.page.summary_table import all_rows, split, summary_table
from ksched.report.page.tables import INTERVAL, Cell, Matrix, column_scale, file_name, legends
from ksched.report.page.values import MISSING

_LINE = 88
_MAX_LINES = 45
"""The characters and lines in ``\\scriptsize`` that fit the class ``article``, which has the smallest usual page."""
_SHORT_LINE = 80
_FEW_LINES = 32
"""Those that fit in ``\\footnotesize``."""
_GAP = 2
_MAX_NAME = 28
_MAX_VALUE = 17
"""Longer texts are wrapped, so that the names of the rows and the values of three policies always fit a line."""
_MIN_HEADING = 6
_MAX_WORD = 9
"""A longer word does not widen its heading's column, if it has parts as "MostAllocated" does."""
_INDENT = "\N{NO-BREAK SPACE}" * 3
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
_MARKS = r"$-$ -- --- ` ' `` '' $^2$ $^3$ $^\circ$ $^\dagger$ $^\ddagger$ \texteuro{} \pounds{} \textyen{}"
_COMMANDS = {
    **{character: f"\\{character}" for character in "&%$#_{}"},
    **{character: f"${character}$" for character in "<>|"},
    **{chr(ord("α") + offset): f"$\\{name}$" for offset, name in enumerate(_GREEK.split())},
    **{capital: f"$\\{unicodedata.name(capital).split()[-1].title()}$" for capital in "ΓΔΘΞΠΣΥΦΨΩ"},
    **dict(zip("ΑΒΕΖΗΙΚΜΝΟΡΤΧ", "ABEZHIKMNOPTX", strict=True)),
    **{symbol: f"$\\{name}$" for symbol, name in zip("×±≤≥≠≈∞→←·√", _SYMBOLS.split(), strict=True)},
    **{letter: f"{{\\{name}}}" for letter, name in zip("ßæÆœŒøØłŁı", _LETTERS.split(), strict=True)},
    **dict(zip("−–—‘’“”²³°†‡€£¥", _MARKS.split(), strict=True)),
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
    """A column of plain texts. A cell has one for each line of its row. The heading is wrapped at their width."""

    heading: str
    cells: Sequence[Sequence[str]]
    max_width: int = _MAX_NAME

    @property
    def width(self) -> int:
        texts = chain(*self.cells, map(str.rstrip, _words(self.heading, _MAX_WORD)))
        return min(max(_MIN_HEADING, *map(_width, texts)), self.max_width)

    @property
    def clauses(self) -> list[str]:
        """The parts of its heading that begin a line. Otherwise "weight 0, memory 1" could have a line "0, memory"."""
        return re.split("(?<=,) ", self.heading)


_Group = list[_Column]
"""Columns that stay together. A table's first group names its rows."""


class _Texts(NamedTuple):
    """What stands around a table. Its caption is its ``title`` and its ``setting``."""

    title: str
    setting: str
    label: str
    notes: Sequence[str]
    comments: Sequence[str] = ()


def main_table(comparison: Comparison) -> str:
    """Format the summary table of all workloads. The summary's sentences are a comment above it."""
    groups = _metrics_as_rows(comparison) or _policies_as_rows(comparison)
    printed = _printed(groups)
    notes = _notes(comparison, printed, legends(comparison, all_rows(comparison, comparison.workloads)))
    notes += metric_notes(comparison, [column for column in comparison.answer.columns if column.title in printed])
    title = f"{comparison.answer.column.title} by policy"
    summary = str(headline(comparison.answer)).splitlines()
    return _document(groups, (), _Texts(title, _setting(comparison), _label(comparison), notes, summary))


def page_table(comparison: Comparison, table: Matrix, title: str, name: str, marks: Sequence[str]) -> str:
    """Format a table of the page, whose files have the ``name``. ``marks`` are the page's legends."""
    tested = [row for row, (_, cells) in enumerate(table.rows) if any(cell.verdict for cell in cells)]
    groups = _as_on_page(table, tested, _MAX_VALUE if comparison.baseline in table.columns else _MAX_NAME)
    notes = [*_notes(comparison, _printed(groups), marks), table.note]
    return _document(groups, _kept(comparison), _Texts(title, "", f"{_label(comparison)}:{name}", notes))


def _label(comparison: Comparison) -> str:
    return f"tab:{file_name(comparison.results.name)}"


def _kept(comparison: Comparison) -> list[str]:
    """Return the policies that every block of a table has: the baseline, and the policy under study."""
    return [comparison.baseline, *comparison.answer.policies[:1]]


def _document(groups: Sequence[_Group], kept: Collection[str], texts: _Texts) -> str:
    """Format columns as a ``table*``. Those that do not fit the line continue below, and then in a further table.

    The columns and rows whose names are ``kept`` are repeated in every block.
    """
    lines = [r"% Requires \usepackage{booktabs}.", *(f"% {_prose(comment)}" for comment in texts.comments)]
    titles, *others = groups
    widths = [_group_width(group) for group in others]
    parts = _even_parts(widths, [group[0].heading in kept for group in others], _LINE - _group_width(titles))
    blocks = [[titles, *(others[position] for position in part)] for part in parts]
    heights = [_height(groups, row) for row in range(len(titles[0].cells))]
    floats = []
    for page in _even_parts(heights, [cell[0] in kept for cell in titles[0].cells], _MAX_LINES):
        height = sum(heights[row] for row in page)
        fitting = max(1, _MAX_LINES // (height + 3))
        floats += [(blocks[first : first + fitting], page, height) for first in range(0, len(blocks), fitting)]
    for number, (shown, page, height) in enumerate(floats):
        if number and number % _MAX_WAITING_FLOATS == 0:
            lines.append(r"\clearpage")
        lines += _table(shown, page, height, texts, is_continued=number > 0)
    text = "\n".join(lines) + "\n"
    return f"{UNICODE_MACRO}\n{text}" if r"\kschedchar" in text else text


def _even_parts(sizes: Sequence[int], are_kept: Sequence[bool], available: int) -> list[list[int]]:
    """Divide columns or rows into the fewest parts. The largest is as small as possible, which fills the last one."""
    kept = [position for position, is_kept in enumerate(are_kept) if is_kept]
    return min((split(sizes, limit, kept) for limit in range(available + 1)), key=len)


def _height(groups: Sequence[_Group], row: int) -> int:
    wrapped = ([len(_lines(text, column.max_width)) for text in column.cells[row]] for column in chain(*groups))
    return sum(map(max, zip_longest(*wrapped, fillvalue=1)))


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


def _as_on_page(table: Matrix, tested: Collection[int], max_width: int) -> list[_Group]:
    """Lay out a table as the page does. Its ``tested`` rows also get their intervals."""
    rows = [_row_texts(title, cells, is_tested=row in tested) for row, (title, cells) in enumerate(table.rows)]
    groups = [[_Column(table.corner, [texts[0] for texts in rows])]]
    for position, heading in enumerate(table.columns, 1):
        groups.append([_Column(heading, [texts[position] for texts in rows], max_width)])
    return groups


def _row_texts(title: str, cells: Sequence[Cell], *, is_tested: bool) -> list[tuple[str, ...]]:
    """Return the lines of a row's title and of each cell: the value, its change or detail, and its interval."""
    lines = [(title, *(cell.text for cell in cells))]
    if any(cell.small for cell in cells):
        name = _INDENT + "Change" if any(cell.change for cell in cells) else ""
        lines.append((name, *map(_second_line, cells)))
    if is_tested and any(cell.interval for cell in cells):
        share = (_LINE - _MAX_NAME) // len(cells) - _GAP
        intervals = (_lines(cell.interval, share) for cell in cells)
        lines += zip_longest([_INDENT + INTERVAL], *intervals, fillvalue="")
    return list(zip(*lines, strict=True))


def _second_line(cell: Cell) -> str:
    return f"{cell.change or cell.detail}{cell.marks}"


def _metrics_as_rows(comparison: Comparison) -> list[_Group] | None:
    """Lay out the summary table of one workload as the page does; None if it does not fit one block."""
    if len(comparison.workloads) > 1:
        return None
    table = summary_table(comparison)
    table = replace(table, corner="Metric", columns=[_policy_title(comparison, policy) for policy in table.columns])
    rows = all_rows(comparison, comparison.workloads)
    tested = [row for row, (_, column) in enumerate(rows) if _has_intervals(comparison, column)]
    groups = _as_on_page(table, tested, _MAX_VALUE)
    return groups if sum(map(_group_width, groups)) <= _LINE else None


def _policies_as_rows(comparison: Comparison) -> list[_Group]:
    """Lay out a row for each workload, with a line for each policy. Only primary metrics have their changes."""
    rows = []
    for workload in comparison.workloads:
        policies = summary_table(comparison, all_rows(comparison, [workload])).columns
        heights = [len(_lines(_policy_title(comparison, policy), _MAX_NAME)) for policy in policies]
        parts = _even_parts(heights, [policy in _kept(comparison) for policy in policies], _MAX_LINES)
        rows += [(workload, [policies[position] for position in part]) for part in parts]
    titles = [_Column("Policy", [[_policy_title(comparison, policy) for policy in policies] for _, policies in rows])]
    if len(comparison.workloads) > 1:
        # The lines of a row leave space to put the axes of its workload below each other.
        answer = comparison.answer
        names = [answer.workloads[workload].split(", ", len(policies) - 1) for workload, policies in rows]
        titles.insert(0, _Column(answer.workload_noun.capitalize(), names))
    columns = dict.fromkeys(column for _, column in all_rows(comparison, comparison.workloads))
    return [titles, *(_metric_group(comparison, column, rows) for column in columns)]


def _metric_group(comparison: Comparison, column: MetricColumn, rows: Sequence[tuple[str, list[str]]]) -> _Group:
    """Lay out a metric for workloads and their policies. Its unit is in its heading, unless the workloads' differ."""
    unit, *others = {column_scale(comparison, [column], [workload]).suffix for workload in comparison.workloads}
    heading = column.title if others or not unit else f"{column.title} ({unit.strip()})"

    def cells(workload: str, policies: Iterable[str], *, units: bool) -> list[Cell]:
        table = summary_table(comparison, [(workload, column)], units=units)
        by_policy = dict(zip(table.columns, table.rows[0][1], strict=True))
        return [by_policy.get(policy, Cell(MISSING)) for policy in policies]

    values = [cells(*row, units=bool(others)) for row in rows]
    if not _has_intervals(comparison, column):
        return [_Column(heading, [[cell.text + cell.marks for cell in row] for row in values])]
    whole = [cells(*row, units=True) for row in rows]
    changes = _Column("Change", [list(map(_second_line, row)) for row in whole])
    intervals = _Column(INTERVAL, [[cell.interval for cell in row] for row in whole])
    filled = (extra for extra in (changes, intervals) if any(chain(*extra.cells)))
    return [_Column(heading, [[cell.text for cell in row] for row in values]), *filled]


def _group_width(group: _Group) -> int:
    return sum(column.width + _GAP for column in group)


@lru_cache(maxsize=4096)
def _width(name: str) -> int:
    """Estimate a name's width in characters. Capitals are wider, and a code point takes the space of five."""
    return len(name) + sum(map(str.isupper, name)) // 2 + 4 * escape(name).count(r"\kschedchar")


def _table(
    blocks: Sequence[Sequence[_Group]], page: Sequence[int], height: int, texts: _Texts, *, is_continued: bool
) -> list[str]:
    caption = _prose(f"{texts.title}. {texts.setting}")
    caption += " Continued." if is_continued else rf"\label{{{texts.label}}}"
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
    return " ".join(text for column in chain(*groups) for text in chain([column.heading], *column.cells))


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


def _tabular(groups: Sequence[_Group], page: Sequence[int], is_first: bool, is_stretched: bool) -> list[str]:
    """Format one block of columns. Several blocks are stretched to the same width, and share their rules."""
    columns = [column for group in groups for column in group]
    sides = ("l" * len(groups[0])).ljust(len(columns), "r")
    headings = [_wrapped(one.clauses, one.width, "b", side) for one, side in zip(columns, sides, strict=True)]
    layout = rf"{{tabular*}}{{\linewidth}}{{@{{\extracolsep{{\fill}}}}{sides}}}"
    lines = [rf"\begin{layout}" if is_stretched else rf"\begin{{tabular}}{{{sides}}}"]
    lines += [r"\toprule" if is_first else "", " & ".join(headings) + r" \\", r"\midrule"]
    rows = [list(zip_longest(*(column.cells[row] for column in columns), fillvalue="")) for row in page]
    for above, row in zip([[], *rows], rows, strict=False):
        if len(above) > 1:  # this shows which lines belong together
            lines.append(r"\addlinespace[2pt]")
        for texts in filter(any, row):
            cells = zip(texts, columns, sides, strict=True)
            lines.append(" & ".join(_wrapped([text], one.max_width, "t", side) for text, one, side in cells) + r" \\")
    lines += [r"\bottomrule", r"\end{tabular*}" if is_stretched else r"\end{tabular}", r"\par\smallskip"]
    return list(filter(None, lines))


def _words(text: str, width: int) -> Iterator[str]:
    """Split a text where a line may break. A number keeps the word after it, which may be its unit."""
    for word in re.split(r"(?<= )(?<!\d )", text):
        if _width(word.rstrip()) <= width:
            yield word
            continue
        for part in re.split(r"(?<=[a-z]{2})(?=[A-Z])|(?<=[a-z]{2}[-+_/])", word):
            # A part that no column could hold breaks anywhere.
            yield from part if _width(part.rstrip()) > _MAX_VALUE else [part]


@lru_cache(maxsize=4096)
def _lines(text: str, width: int) -> list[str]:
    lines = [""]
    for word in _words(text, width):
        if lines[-1] and _width((lines[-1] + word).rstrip()) > width:
            lines.append("")
        lines[-1] += word
    return [line.rstrip() for line in lines]


def _wrapped(texts: Sequence[str], width: int, baseline: str, side: str) -> str:
    lines = [line for text in texts for line in _lines(text, width)]
    if len(lines) == 1:
        # Braces keep a leading [ or * from being read as an argument of the previous line break.
        return f"{{{escape(lines[0])}}}"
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

"""Export the report's main table as LaTeX. Any text is escaped, without packages and for every engine."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Sequence

from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.columns import differs, other_primary_columns
from ksched.report.answer.record import MetricColumn
from ksched.report.answer.sentences import headline
from ksched.report.page import tables
from ksched.report.page.overview import describe_workloads, metric_notes, notation, scope
from ksched.report.page.tables import Matrix, legends

_MOST_COLUMNS = 5
_LINE = 90
"""The characters in ``\\small`` that fit across two columns, besides the space between cells."""
_HEADING = 16
"""Longer headings are wrapped if their line does not fit."""
_NAME = 24
"""Longer policy names are wrapped."""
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


def main_table(comparison: Comparison) -> str:
    """Format the main table as a ``table*`` with a caption, and further ones if more metrics are tested or differ.

    They need the package booktabs.
    """
    columns = [*comparison.answer.columns, *other_primary_columns(comparison)]
    groups = [columns[at : at + _MOST_COLUMNS] for at in range(0, len(columns), _MOST_COLUMNS)]
    groups[1:] = [group for group in groups[1:] if any(_is_needed(comparison, column) for column in group)]
    texts = [_table(comparison, group, is_first=group is groups[0]) for group in groups]
    macro = [UNICODE_MACRO] if any(r"\kschedchar" in text for text in texts) else []
    return "\n".join([r"% Requires \usepackage{booktabs}.", *macro, *texts]) + "\n"


def _is_needed(comparison: Comparison, column: MetricColumn) -> bool:
    if len(comparison.policies) == 1:
        return True
    return (column.metric, column.part) in comparison.primary or differs(comparison, column)


def _table(comparison: Comparison, columns: Sequence[MetricColumn], *, is_first: bool) -> str:
    matrix = tables.main_table(comparison, columns)
    rows: list[str] = []
    for name, cells in matrix.rows:
        if rows:
            rows.append(r"\addlinespace[2pt]")
        box = r"\parbox[t]{11em}{\raggedright " if _width(name) > _NAME else "{"
        rows.append(f"{box}{escape(name)}}}" + _row(["", *(cell.text for cell in cells)]))
        changes = [cell.small + "*" * cell.is_significant for cell in cells]
        if any(changes):
            rows.append(_row(["", *changes], r"\scriptsize "))

    words = headline(comparison.answer, with_advice=False)
    caption = "Further metrics of the runs in the previous table."
    notes = [words.limits]
    if is_first:
        caption = words.lead
        workloads = describe_workloads(comparison, with_load=False)
        notes = [notation(comparison, has_intervals=False), *workloads, words.limits]
        # The caption's interval is then not that of a mean over replicates.
        if comparison.of_whole_replays:
            notes.append(scope(comparison))
    notes += metric_notes(comparison, columns)
    printed = "".join(cell.text + cell.small for _, cells in matrix.rows for cell in cells)
    notes += [f"{text}." for text in legends(comparison) if text[0] in printed]
    lines = [
        r"\begin{table*}",
        r"\centering\small\setlength{\tabcolsep}{4pt}",
        rf"\caption[Comparison of policies]{{{_prose([caption])}}}",
        r"\smallskip",
        rf"\begin{{tabular}}{{l{'r' * len(columns)}}}",
        r"\toprule",
        _headings(matrix),
        r"\midrule",
        *rows,
        r"\bottomrule",
        r"\end{tabular}",
        rf"\par\smallskip\parbox{{\linewidth}}{{\footnotesize {_prose(notes)}}}",
        r"\end{table*}",
    ]
    return "\n".join(lines)


def _prose(sentences: Iterable[str]) -> str:
    return escape(" ".join(filter(None, sentences)).replace("`", ""))


def _headings(matrix: Matrix) -> str:
    name_width = min(max(_width(name) for name, _ in matrix.rows), _NAME)
    is_wide = name_width + sum(map(len, matrix.columns)) > _LINE
    cells = [f"{{{escape(matrix.corner.capitalize())}}}"]
    for heading in matrix.columns:
        box = r"\parbox[b]{7em}{\raggedleft " if is_wide and len(heading) > _HEADING else "{"
        cells.append(f"{box}{escape(heading)}}}")
    return " & ".join(cells) + r" \\"


def _width(name: str) -> int:
    """Estimate a name's width in characters. A code point in brackets takes the space of five."""
    return len(name) + 4 * escape(name).count(r"\kschedchar")


def _row(cells: Iterable[str], size: str = "") -> str:
    # Braces keep a leading [ or * from being read as an argument of the previous line break.
    return " & ".join(f"{{{size}{escape(cell)}}}" if cell else "" for cell in cells) + r" \\"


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

"""Export the report's main table as LaTeX."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.report.analysis.comparison import Comparison
from ksched.report.export.latex_text import UNICODE_MACRO, escape
from ksched.report.page.headlines import legends, main_columns
from ksched.report.page.overview import scope, table_notes
from ksched.report.page.tables import policy_table

_SIGNIFICANCE = {**dict.fromkeys(("better", "worse", "higher", "lower"), "*"), "undecided": " n.s."}
_LINE = 110
"""The characters in ``\\scriptsize`` that fit across two columns, besides the space between cells."""
_NAME = 24
"""Longer policy names are wrapped."""


def main_table(comparison: Comparison) -> str:
    """Format the main table as a ``table*`` with a caption. It needs the package booktabs."""
    columns = main_columns(comparison)
    matrix = policy_table(comparison, columns, comparison.workloads)
    changes = [[cell.small + _SIGNIFICANCE.get(cell.tone, "") for cell in cells] for _, cells in matrix.rows]
    widths = [max(map(len, column)) for column in zip(matrix.columns, *changes, strict=True)]
    is_wide = min(max(_width(name) for name, _ in matrix.rows), _NAME) + sum(widths) > _LINE
    rows, printed = [], ""
    for (name, cells), below in zip(matrix.rows, changes, strict=True):
        printed += "".join(cell.text + cell.small for cell in cells)
        box = r"\parbox[t]{11em}{\raggedright " if _width(name) > _NAME else "{"
        rows.append(f"{box}{escape(name)}}}" + _row(["", *(cell.text for cell in cells)]))
        # In a wide table, the intervals get a line of their own.
        split = [text.partition(" [") for text in below]
        small = ([one[0] for one in split], [one[1].strip() + one[2] for one in split]) if is_wide else (below,)
        rows += [_row(["", *line], r"\scriptsize ") for line in small if any(line)]
    extent = scope(comparison)
    notes = [note for note in table_notes(comparison, columns) if note not in extent]
    notes.append("*: significant; n.s.: not significant after Holm correction.")
    notes += [*(f"{text}." for text in legends(comparison) if text[0] in printed), extent]
    lines = [
        r"\begin{table*}",
        r"\centering\small\setlength{\tabcolsep}{4pt}",
        rf"\caption[Comparison of policies]{{{escape(' '.join(notes))}}}",
        rf"\begin{{tabular}}{{l{'r' * len(columns)}}}",
        r"\toprule",
        _row([matrix.corner.capitalize(), *matrix.columns]),
        r"\midrule",
        *rows,
        r"\bottomrule",
        r"\end{tabular}",
        r"\end{table*}",
    ]
    macro = [UNICODE_MACRO] if any(r"\kschedchar" in line for line in lines) else []
    return "\n".join([r"% Requires \usepackage{booktabs}.", *macro, *lines]) + "\n"


def _width(name: str) -> int:
    """Estimate a name's width in characters. A code point in brackets takes the space of five."""
    return len(name) + 4 * escape(name).count(r"\kschedchar")


def _row(cells: Iterable[str], size: str = "") -> str:
    # Braces keep a leading [ or * from being read as an argument of the previous line break.
    return " & ".join(f"{{{size}{escape(cell)}}}" if cell else "" for cell in cells) + r" \\"

"""Export the report's main table as LaTeX."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.headlines import OTHER_PODS, UNEQUAL_WORK, legends, main_columns
from ksched.report.page.numbers import MINUS, NOTHING
from ksched.report.page.overview import scope, table_notes
from ksched.report.page.tables import policy_table

_ESCAPES = str.maketrans(
    {
        **{character: f"\\{character}" for character in "&%$#_{}"},
        **{character: f"${character}$" for character in "<>|"},
        "\\": r"\textbackslash{}",
        "~": r"\textasciitilde{}",
        "^": r"\textasciicircum{}",
        "\N{NO-BREAK SPACE}": "~",
        MINUS: "$-$",
        NOTHING: "--",
        OTHER_PODS: r"$^\dagger$",
        UNEQUAL_WORK: r"$^\ddagger$",
    }
)
_SIGNIFICANCE = {**dict.fromkeys(("better", "worse", "higher", "lower"), "*"), "undecided": " n.s."}


def main_table(comparison: Comparison) -> str:
    """Format the main table as a ``table*`` with a caption. It needs the package booktabs."""
    columns = main_columns(comparison)
    matrix = policy_table(comparison, columns, comparison.workloads)
    rows, printed = [], ""
    for name, cells in matrix.rows:
        printed += "".join(cell.text + cell.small for cell in cells)
        rows.append(_row([name, *(cell.text for cell in cells)]))
        if any(cell.small for cell in cells):
            rows.append(_row(["", *(cell.small + _SIGNIFICANCE.get(cell.tone, "") for cell in cells)], r"\scriptsize "))
    notes = [*table_notes(comparison, columns), "*: significant; n.s.: not significant after Holm correction."]
    notes += [*(f"{text}." for text in legends(comparison) if text[0] in printed), scope(comparison)]
    lines = [
        r"% Requires \usepackage{booktabs}.",
        r"\begin{table*}",
        r"\centering\small\setlength{\tabcolsep}{4pt}",
        rf"\caption{{{' '.join(notes).translate(_ESCAPES)}}}",
        rf"\begin{{tabular}}{{l{'r' * len(columns)}}}",
        r"\toprule",
        _row([matrix.corner.capitalize(), *matrix.columns]),
        r"\midrule",
        *rows,
        r"\bottomrule",
        r"\end{tabular}",
        r"\end{table*}",
    ]
    return "\n".join(lines) + "\n"


def _row(cells: Iterable[str], size: str = "") -> str:
    # Braces keep a leading [ or * from being read as an argument of the previous line break.
    return " & ".join(f"{{{size}{cell.translate(_ESCAPES)}}}" if cell else "" for cell in cells) + r" \\"

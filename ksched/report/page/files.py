"""Make the files that the page's tables and figures link to, from what the page shows."""

from __future__ import annotations

import base64
import zlib

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure, pdf
from ksched.report.charts.printing import COLUMN_WIDTH
from ksched.report.export.latex import page_table
from ksched.report.export.spreadsheet import table_csv
from ksched.report.page.tables import Matrix, file_name, legends

MAIN_TABLE = "tables/main.tex"
EMBEDDED_BUDGET = 2_000_000
"""Bytes of the compressed files inside the page."""
_MAX_STEM = 120


def figure_anchor(comparison: Comparison, workload: str, figure: Figure) -> str:
    """Return a figure's anchor in the page, and its path in ``figures``: its name, after its workload's if need be."""
    return _folder(comparison, workload) + figure.name


def _folder(comparison: Comparison, workload: str) -> str:
    if not workload or len(comparison.workloads) == 1:
        return ""
    # The position keeps two workloads apart whose names differ only in characters no file name can have.
    position = comparison.workloads.index(workload) + 1
    return f"{position:02d}-{file_name(workload)}/"


class PageFiles:
    """The downloads of one page.

    Attributes:
        contents: The files, by their paths in the report's folder.
        figure_width: The width of a saved figure in inches.
    """

    def __init__(self, comparison: Comparison, figure_width: float = COLUMN_WIDTH) -> None:
        self.contents: dict[str, bytes] = {}
        self.figure_width = figure_width
        self._comparison = comparison
        self._legends = legends(comparison)

    def add_figure(self, anchor: str, figure: Figure) -> None:
        """Render a figure as PDF and SVG."""
        svg = figure.svg(self.figure_width)
        self.contents[f"figures/{anchor}.pdf"] = pdf(svg)
        self.contents[f"figures/{anchor}.svg"] = svg.encode()

    def of_figure(self, anchor: str) -> list[str]:
        """List a figure's files; none if the report is written without them."""
        return [path for path in (f"figures/{anchor}.pdf", f"figures/{anchor}.svg") if path in self.contents]

    def add_table(self, table: Matrix, title: str, workload: str = "") -> list[str]:
        """Format a table as CSV and LaTeX, and return their paths."""
        name = file_name(title.partition(";")[0].lower())[:_MAX_STEM]
        first = _folder(self._comparison, workload) + name
        stem = first
        number = 1
        while f"page-tables/{stem}.csv" in self.contents:
            number += 1
            stem = f"{first}-{number}"
        if _folder(self._comparison, workload):
            title += f", on {self._comparison.answer.workloads[workload]}"
        as_csv, as_latex = (f"page-tables/{stem}.{suffix}" for suffix in ("csv", "tex"))
        self.contents[as_csv] = table_csv(table)
        self.contents[as_latex] = page_table(self._comparison, table, title, stem, self._legends).encode()
        return [as_csv, as_latex]

    def embedded(self) -> dict[str, str]:
        """Encode the files for the page, the smallest first, as far as its budget allows.

        A page that is opened from a disk cannot download a file beside it, but only open it.
        """
        compressed = {path: zlib.compress(content) for path, content in self.contents.items()}
        encoded = {}
        used = 0
        for path in sorted(compressed, key=lambda path: len(compressed[path])):
            used += len(compressed[path])
            if used > EMBEDDED_BUDGET:
                break
            encoded[path] = base64.b64encode(compressed[path]).decode()
        return encoded

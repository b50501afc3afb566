"""Name the files that the page's tables and figures link to."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.page.tables import Matrix, Section, file_name

_MAX_STEM = 60


def figure_anchor(comparison: Comparison, workload: str, figure: Figure) -> str:
    """Return a figure's anchor in the page, and its path in ``figures``: its name, after its workload's if need be."""
    if not workload or len(comparison.workloads) == 1:
        return figure.name
    # The position keeps two workloads apart whose names differ only in characters no file name can have.
    position = comparison.workloads.index(workload) + 1
    return f"{position:02d}-{file_name(workload)}/{figure.name}"


class PageFiles:
    """The links of one page, as paths in the report's folder.

    Attributes:
        copied_tables: The tables of the page that no exported table holds, by the paths that they were given.
    """

    def __init__(self, *, has_figures: bool = False) -> None:
        self._has_figures = has_figures
        self.copied_tables: dict[str, pd.DataFrame] = {}

    def of_figure(self, anchor: str) -> list[str]:
        """List a figure's files; none if the report is written without them."""
        if not self._has_figures:
            return []
        return [f"figures/{anchor}.pdf", f"figures/{anchor}.svg"]

    def of_table(self, table: Matrix, section: Section | None) -> list[str]:
        """List a table's files, or else those of its section. One without any gets a copy of its cells."""
        if table.files:
            return [f"tables/{name}" for name in table.files]
        if section and section.data:
            return [f"tables/{name}.csv" for name in section.data]
        title = table.title or (section.title if section else "table")
        stem = file_name(title.partition(";")[0].lower())[:_MAX_STEM]
        path = f"page-tables/{stem}.csv"
        number = 1
        while path in self.copied_tables:
            number += 1
            path = f"page-tables/{stem}-{number}.csv"
        rows = [[head, *(cell.in_one_line for cell in cells)] for head, cells in table.rows]
        self.copied_tables[path] = pd.DataFrame(rows, columns=[table.corner, *table.columns])
        return [path]

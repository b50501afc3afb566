"""Write the report of a result directory: the page, its tables and its figures, all or nothing."""

from __future__ import annotations

import io
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.errors import InputError
from ksched.report.analysis.comparison import Comparison, compare_for_report
from ksched.report.analysis.divergence import Divergence, divergence_table, first_divergences, scores_table
from ksched.report.answer.matchups import overall_table
from ksched.report.charts.printing import COLUMN_WIDTH, check_width
from ksched.report.data.opening import open_results
from ksched.report.export.latex import main_table
from ksched.report.export.load_curves import to_csv
from ksched.report.export.published import Published
from ksched.report.metrics.registry import Function, Metric
from ksched.report.own_report import PAGE, own_report
from ksched.report.page.files import MAIN_TABLE, PageFiles, figure_anchor
from ksched.report.page.sections import all_sections
from ksched.report.page.tables import Section


def write_report(
    directory: Path | str,
    *,
    baseline: str | Mapping[str, str] | None = None,
    metrics: Iterable[Metric | Function] = (),
    comparison: Comparison | None = None,
    divergence: Sequence[Mapping[str, Any]] | None = None,
    published: Published | None = None,
    figures: bool = True,
    figure_width: float = COLUMN_WIDTH,
    details: Collection[str] | None = None,
    output: Path | str | None = None,
) -> Path:
    """Write the folder ``report`` of a result directory, reproducibly.

    It holds ``index.html``, ``statistics.html``, ``tables/*.parquet`` and ``.csv``, ``tables/main.tex``,
    ``page-tables/*.csv`` and ``.tex``, and ``figures/*.svg`` and ``.pdf``. CSV text that a spreadsheet would evaluate
    is escaped with an apostrophe. Files that you added there stay, and those that you edited move to the subfolder
    ``earlier``.

    Args:
        directory: The result directory.
        baseline: As for :func:`compare`.
        metrics: As for :func:`compare`.
        comparison: An existing comparison to reuse.
        divergence: First divergences from a baseline other than that of divergence.json.
        published: Published load curves to show beside ours.
        figures: Whether to write the figure files.
        figure_width: Their width in inches.
        details: The workloads that get their own sections and figures, by their names in ``Comparison.workloads``.
            By default all do, and so does the only one.
        output: Another folder for the report.

    Returns:
        The path of ``index.html``.

    Raises:
        InputError: The results cannot be read, an argument is invalid, or the folder cannot be written.

    Examples:
        >>> print(ksched.report.write_report("results/example", figures=False))
        results/example/report/index.html
    """
    directory = Path(directory)
    check_width(figure_width)
    if comparison is None:
        comparison = compare_for_report(open_results(directory), baseline=baseline, metrics=metrics)
    detailed = _detailed_workloads(comparison, details)
    divergences = first_divergences(comparison, divergence)
    parts = all_sections(comparison, detailed)
    tables = report_tables(comparison, divergences) | _section_tables(parts)
    if published is not None:
        tables["published"] = published.agreement
    shown = {workload: parts[workload] for workload in detailed}
    files = _page_files(comparison, divergences, shown, published, figure_width, figures)
    files |= _table_files(tables)
    for section in chain(*parts.values()):
        files |= {name: text.encode() for name, text in section.files.items()}
    folder = Path(output or directory / "report")
    own_report(folder).replace(files)
    return folder / PAGE


def _detailed_workloads(comparison: Comparison, names: Collection[str] | None) -> Sequence[str]:
    if names is None:
        return comparison.workloads
    if isinstance(names, str):
        names = [names]
    for name in names:
        if name not in comparison.workloads:
            hint = f"choose among {', '.join(map(repr, comparison.workloads))}"
            raise InputError(f"there is no workload {name!r}", where="details", hint=hint)
    if len(comparison.workloads) == 1:
        return comparison.workloads
    return [workload for workload in comparison.workloads if workload in names]


def report_tables(comparison: Comparison, divergences: Sequence[Divergence] = ()) -> dict[str, pd.DataFrame]:
    """Build the tables that go with the report, by file name."""
    return {
        "comparison": comparison.frame,
        "overall": overall_table(comparison.answer.grid_results),
        "summary": comparison.summary(),
        "pairs": comparison.pairs,
        "per_run": comparison.per_run,
        "overlap": comparison.overlap,
        "censoring": comparison.censoring,
        "runs": comparison.results.runs,
        "divergence": divergence_table(divergences),
        "divergence_scores": scores_table(divergences),
    }


def _section_tables(parts: Mapping[str, Sequence[Section]]) -> dict[str, pd.DataFrame]:
    """Collect the sections' frames by name, concatenated over workloads."""
    found: dict[str, list[pd.DataFrame]] = {}
    for workload, group in parts.items():
        for name, frame in (item for part in group for item in part.data.items()):
            found.setdefault(name, []).append(frame.assign(workload=workload)[["workload", *frame.columns]])
    return {name: pd.concat(frames, ignore_index=True) for name, frames in found.items()}


def _table_files(tables: Mapping[str, pd.DataFrame]) -> dict[str, bytes]:
    files = {}
    for name, frame in tables.items():
        table = pa.Table.from_pandas(frame, preserve_index=False).replace_schema_metadata(None)
        parquet = io.BytesIO()
        pq.write_table(table, parquet, compression="zstd")
        files[f"tables/{name}.parquet"] = parquet.getvalue()
        files[f"tables/{name}.csv"] = to_csv(frame).encode()
    return files


def _page_files(
    comparison: Comparison,
    divergences: Sequence[Divergence],
    parts: Mapping[str, Sequence[Section]],
    published: Published | None,
    figure_width: float,
    with_figure_files: bool,
) -> dict[str, bytes]:
    """Render the pages and the figure files. ``parts`` has the sections of the workloads that are shown in detail."""
    from ksched.report import charts
    from ksched.report.page import html

    drawn = charts.all_figures(comparison, list(parts))
    if published is not None:
        for workload in parts:
            drawn[workload] += charts.published_curves(comparison, published, workload)
    linked = PageFiles(comparison, figure_width)
    linked.contents[MAIN_TABLE] = main_table(comparison).encode()
    if with_figure_files:
        for workload, figures in drawn.items():
            for figure in chain(figures, *(part.figures for part in parts.get(workload, ()))):
                linked.add_figure(figure_anchor(comparison, workload, figure), figure)
    # Rendering adds the files of the page's tables.
    page = html.render(comparison, drawn, divergences, parts, linked)
    return {PAGE: page.encode(), "statistics.html": html.render_statistics(comparison).encode(), **linked.contents}

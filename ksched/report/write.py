"""Write the report of a result directory: the page, its tables and its figures, all or nothing."""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.errors import InputError
from ksched.report.analysis.comparison import Comparison, compare_for_report
from ksched.report.analysis.divergence import Divergence, divergence_table, first_divergences, scores_table
from ksched.report.answer.grid_estimates import overall_table
from ksched.report.charts.figure import COLUMN_WIDTH, check_width
from ksched.report.data.opening import open_results
from ksched.report.export.latex import main_table
from ksched.report.export.load_curves import to_csv
from ksched.report.export.published import Published
from ksched.report.metrics.registry import Function, Metric
from ksched.report.page.sections import all_sections
from ksched.report.page.tables import Section, file_name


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
) -> Path:
    """Write the folder ``report`` of a result directory, atomically and reproducibly.

    It holds ``index.html``, ``statistics.html``, ``tables/*.parquet`` and ``.csv``, ``tables/main.tex``, and
    ``figures/*.svg`` and ``.pdf``. CSV text that a spreadsheet would evaluate is escaped with an apostrophe.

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
    with _replacing(directory / "report") as folder:
        tables = report_tables(comparison, divergences) | _section_tables(parts)
        if published is not None:
            tables["published"] = published.agreement
        _write_tables(folder / "tables", tables)
        (folder / "tables" / "main.tex").write_text(main_table(comparison), encoding="utf-8", newline="\n")
        _write_files(folder, chain(*parts.values()))
        shown = {workload: parts[workload] for workload in detailed}
        _write_page(folder, comparison, divergences, shown, published, figure_width if figures else None)
    return directory / "report" / "index.html"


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


def _write_tables(folder: Path, tables: Mapping[str, pd.DataFrame]) -> None:
    folder.mkdir(parents=True)
    for name, frame in tables.items():
        table = pa.Table.from_pandas(frame, preserve_index=False).replace_schema_metadata(None)
        pq.write_table(table, folder / f"{name}.parquet", compression="zstd")
        (folder / f"{name}.csv").write_text(to_csv(frame), encoding="utf-8", newline="\n")


def _write_page(
    folder: Path,
    comparison: Comparison,
    divergences: Sequence[Divergence],
    parts: Mapping[str, Sequence[Section]],
    published: Published | None,
    figure_width: float | None,
) -> None:
    """Write the pages and the figure files. ``parts`` has the sections of the workloads that are shown in detail."""
    from ksched.report import charts
    from ksched.report.page import html

    drawn = charts.all_figures(comparison, list(parts))
    if published is not None:
        for workload in parts:
            drawn[workload] += charts.published_curves(comparison, published, workload)
    page = html.render(comparison, drawn, divergences, parts)
    (folder / "index.html").write_text(page, encoding="utf-8", newline="\n")
    (folder / "statistics.html").write_text(html.render_statistics(comparison), encoding="utf-8", newline="\n")
    if figure_width is None:
        return
    (folder / "figures").mkdir()
    multiple = len(comparison.workloads) > 1
    for position, workload in enumerate(("", *comparison.workloads)):
        # The position keeps two workloads apart whose names differ only in characters no file name can have.
        prefix = f"{position:02d}-{file_name(workload)}-" if multiple and workload else ""
        of_sections = [figure for part in parts.get(workload, ()) for figure in part.figures]
        for figure in (*drawn.get(workload, ()), *of_sections):
            svg = figure.svg(figure_width)
            path = folder / "figures" / f"{prefix}{figure.name}.svg"
            path.write_text(svg, encoding="utf-8", newline="\n")
            path.with_suffix(".pdf").write_bytes(charts.pdf(svg))


def _write_files(folder: Path, sections: Iterable[Section]) -> None:
    for section in sections:
        for name, text in section.files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8", newline="\n")


@contextmanager
def _replacing(target: Path) -> Iterator[Path]:
    """Yield a new folder that replaces ``target`` on success and is deleted on failure."""
    fresh = target.with_name(f".{target.name}.{os.getpid()}")
    old = target.with_name(f".{target.name}.{os.getpid()}.old")
    try:
        _remove(fresh)
        fresh.mkdir()
        yield fresh
        if target.exists():
            os.rename(target, old)
        os.rename(fresh, target)
    except OSError as error:
        raise InputError(
            f"cannot write the report: {error.strerror or error}",
            where=str(error.filename or target),
            hint="the results are untouched; make the directory writable and run ksched report again",
        ) from error
    finally:
        _remove(fresh)
        _remove(old)


def _remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)

"""``ksched report``: write the report of a result directory and show its table."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.text import Text

from ksched.cli.options import RunCode, Verbose
from ksched.common.plugin_warnings import any_printed
from ksched.common.terminal import Console
from ksched.errors import InputError, PluginError

if TYPE_CHECKING:
    from ksched.experiments.sweep import Sweep
    from ksched.report import Comparison
    from ksched.report.cache import Printed

_MIN_WIDTH = 60
_MAX_WIDTH = 140


def report(
    directory: Annotated[Path, typer.Argument(help="A result directory, the -o DIR of ksched run.")],
    baseline: Annotated[
        str | None,
        typer.Option(metavar="POLICY", help="Compare against this policy instead of the experiment's baseline."),
    ] = None,
    metric: Annotated[
        list[str] | None,
        typer.Option(metavar="REFERENCE", help="A custom metric: module:function or path/to/file.py:function."),
    ] = None,
    published: Annotated[
        Path | None,
        typer.Option(metavar="FOLDER", help="Published load-curves files to plot and compare with the results."),
    ] = None,
    figures: Annotated[
        bool | None,
        typer.Option(
            help="Also write the figures as SVG and PDF files, and every workload's details.",
            show_default="the figures, but no details of several workloads",
        ),
    ] = None,
    figure_width: Annotated[
        float | None, typer.Option(metavar="INCHES", help="Width of the figure files.", show_default="3.33, one column")
    ] = None,
    verbose: Verbose = False,
    run_code: RunCode = None,
    details: Annotated[
        list[str] | None,
        typer.Option(
            metavar="AXIS=VALUE",
            help="Add the sections, first divergences and figures of the workloads with this value; repeat to add "
            "values or axes.",
        ),
    ] = None,
) -> None:
    """Write DIR/report: one HTML file that opens offline, tables as Parquet and CSV, figures as SVG and PDF."""
    from ksched.common.result_directory.axes import axis_filter
    from ksched.report import find_metric, open_results, write_report
    from ksched.report.analysis.comparison import compare_for_report
    from ksched.report.analysis.divergence import FILE as DIVERGENCE_FILE
    from ksched.report.cache import is_cacheable, store_summary
    from ksched.report.charts.printing import COLUMN_WIDTH, check_width
    from ksched.report.data.measurements import Measurements
    from ksched.report.export.published import compare_with
    from ksched.report.page.terminal import divergence_lines

    inches = COLUMN_WIDTH if figure_width is None else figure_width
    check_width(inches)
    own = [find_metric(reference, where="--metric") for reference in metric or ()]
    results = open_results(directory, run_code=run_code)
    is_wanted = axis_filter(results.axes, details or (), "--details")
    lacks_divergences = bool(details or figures) and not (directory / DIVERGENCE_FILE).is_file()
    simulates = baseline is not None or bool(details) or lacks_divergences
    with Console(stderr=True).status("reading results"):
        measurements = Measurements(results)
        comparison = compare_for_report(measurements.results, baseline=baseline, metrics=own)
        _describe_policies(comparison)
        beside = compare_with(comparison, published) if published is not None else None
    printed = _print_table(comparison, verbose, [] if simulates else None)

    detailed: Collection[str] = ()
    if details:
        detailed = {workload for (_, workload), cell in comparison.cells.items() if is_wanted(cell)}
    elif figures or published is not None or len(comparison.workloads) == 1:
        detailed = comparison.workloads
    # Divergences need new simulations, which must not delay the verdict.
    divergence = None
    if simulates and detailed:
        divergence = _divergence(comparison, baseline, is_wanted if details else None, run_code)
    for line in divergence_lines(comparison, divergence or []) if verbose else ():
        Console().print(line, width=printed.width)
    with Console(stderr=True).status("drawing the report"):
        page = write_report(
            directory,
            comparison=comparison,
            divergence=divergence,
            published=beside,
            figures=figures is not False,
            figure_width=inches,
            details=detailed,
        )
    measurements.save()
    if beside is not None:
        Console().print(f"\npublished: {beside.sentence()} {beside.left_out()}".rstrip(), highlight=False)
    _print_page(page)
    _raise_failed_metrics(comparison)
    has_defaults = baseline is None and published is None and figure_width is None and figures is not False
    is_plain = has_defaults and not (own or verbose or details)
    if is_plain and not any_printed() and is_cacheable(comparison.results.experiment):
        store_summary(directory, printed._replace(has_all_details=bool(detailed)))


def report_if_changed(sweep: Sweep, *, figures: bool | None = None, jobs: int = 1, verbose: bool = False) -> None:
    """Print the verdict, then find the first divergences and write the report; or print its cached summary.

    Args:
        sweep: The finished runs.
        figures: Whether to write figure files, and give each of several workloads its own sections, first
            divergences and figures. By default, only existing files are replaced.
        jobs: The number of processes that look for divergences.
        verbose: Whether to print the full summary, which is not cached.
    """
    from ksched.report.analysis.comparison import compare_for_report
    from ksched.report.cache import is_cacheable, load_summary, store_summary
    from ksched.report.data.measurements import Measurements
    from ksched.report.own_report import PAGE

    directory = sweep.directory
    has_figures = (directory / "report" / "figures").is_dir()
    before = None if verbose or (figures and not has_figures) else load_summary(directory)
    results = sweep.own_results()
    if before is not None and (before.has_all_details or not figures):
        if before.text and before.width == _width(Console()) and not any_printed():
            Console().print(Text.from_ansi(before.text), soft_wrap=True)
        else:
            _print_table(compare_for_report(Measurements(results).results), verbose)
        _print_page(directory / "report" / PAGE)
        return
    from ksched.experiments.inspection.divergence import divergences
    from ksched.report import write_report
    from ksched.report.page.terminal import divergence_lines

    with Console(stderr=True).status("reading results"):
        measurements = Measurements(results)
        comparison = compare_for_report(measurements.results)
    printed = _print_table(comparison, verbose, [])
    details = bool(figures) or len(comparison.workloads) == 1
    if details or verbose:
        with Console(stderr=True).status("finding where the policies diverge"):
            lines = divergence_lines(comparison, divergences(directory, jobs=jobs))
        if verbose:
            for line in lines:
                Console().print(line, width=printed.width)
    with Console(stderr=True).status("writing the report"):
        page = write_report(
            directory,
            comparison=comparison,
            figures=has_figures if figures is None else figures,
            details=comparison.workloads if details else (),
        )
    measurements.save()
    _print_page(page)
    _raise_failed_metrics(comparison)
    # This summary leaves out the warnings that were printed before it, which a later command has to show.
    if not verbose and not any_printed() and is_cacheable(comparison.results.experiment):
        store_summary(directory, printed._replace(has_all_details=details))


def report_unfinished(directory: Path) -> None:
    """Report an interrupted comparison, if some run can be paired with the baseline's. Nothing is simulated."""
    from ksched.report import write_report
    from ksched.report.analysis.comparison import compare_for_report
    from ksched.report.data.opening import open_results

    try:
        comparison = compare_for_report(open_results(directory))
    except InputError:  # no run of the baseline has finished
        return
    if comparison.answer.findings:
        _describe_policies(comparison)
        _print_table(comparison, verbose=False)
        _print_page(write_report(directory, comparison=comparison, figures=False, divergence=[], details=()))


def _describe_policies(comparison: Comparison) -> None:
    """Write missing policy descriptions. That imports the simulator, so skip it if the sweep has written them."""
    from ksched.report.page.overview import policy_descriptions

    if not all(policy_descriptions(comparison).values()):
        from ksched.experiments.inspection.policy_ideas import write_policy_ideas

        write_policy_ideas(comparison.results.directory)


def _width(console: Console) -> int:
    return min(max(console.width, _MIN_WIDTH), _MAX_WIDTH)


def _print_table(comparison: Comparison, verbose: bool, divergence: list[dict[str, Any]] | None = None) -> Printed:
    """Print the comparison; returns what a later command may print again."""
    from ksched.report.cache import Printed
    from ksched.report.page.screen import one_screen
    from ksched.report.page.terminal import full_summary, step_lines

    console = Console(record=True)
    width = _width(console)
    if verbose:
        shown = full_summary(comparison, step_lines(comparison), width, divergence)
    else:
        shown = one_screen(comparison, width)
    console.print(shown, width=width, crop=False)
    if any(finding.patches for finding in comparison.answer.findings):  # their path depends on the working directory
        return Printed("", width)
    return Printed(console.export_text(styles=True).rstrip("\n"), width)


def _print_page(page: Path) -> None:
    lines = ["", f"report: {page}"]
    if not (page.parent / "figures").is_dir():
        lines.insert(1, f"figures as SVG and PDF files: ksched report {quote(str(page.parent.parent))}")
    Console().print("\n".join(lines), highlight=False, markup=False, soft_wrap=True)


def _divergence(
    comparison: Comparison,
    baseline: str | None,
    is_wanted: Callable[[Mapping[str, str]], bool] | None,
    run_code: bool | None,
) -> list[dict[str, Any]] | None:
    """Find the first divergences in the wanted cells, or in all. None leaves the report with those that are stored."""
    from ksched.experiments.inspection.divergence import divergences, some_divergences

    directory = comparison.results.directory
    omitted = f"divergence from {comparison.baseline} omitted"
    if run_code is False:
        Console(stderr=True).print(f"{omitted}: finding it would run the policies")
        return None
    reference = None if baseline is None else {comparison.compared[0]: baseline}
    try:
        with Console(stderr=True).status("finding where the policies diverge"):
            if is_wanted is None:
                return divergences(directory, reference)
            return some_divergences(directory, reference, is_wanted)
    except InputError as error:  # the traces may be gone
        Console(stderr=True).print(f"{omitted}: {error.message}")
        return None


def _raise_failed_metrics(comparison: Comparison) -> None:
    """Raise PluginError for the metrics that have a fault. One that lacks a replay has none, and only gets a note."""
    failed = [error for error in comparison.failed_metrics.values() if isinstance(error, PluginError)]
    if not failed:
        return
    first = failed[0]
    raise PluginError(
        f"{len(failed)} of the metrics failed; the rest is reported. {first.message}",
        where=first.where,
        hint=first.hint,
    )

"""Draw one figure of a report by name, for notebooks and scripts."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from ksched.errors import InputError
from ksched.report import charts
from ksched.report.analysis.comparison import Comparison, compare, compare_for_report
from ksched.report.charts import Figure
from ksched.report.data.opening import open_results
from ksched.report.data.results import Results
from ksched.report.page.sections import workload_sections

_NAMES = {"completion": "jct_cdf", "pending": "wait_cdf", "allocated": "utilisation", "stranded": "fragmentation"}
"""File name -> usual name, where they differ. Both are accepted."""


def plot(source: Comparison | Results | Path | str, name: str, *, workload: str | None = None) -> Figure:
    """Draw one figure of a report.

    Args:
        source: A comparison, opened results or a result directory.
        name: ``change``, ``trade_off``, ``jct_cdf``, ``wait_cdf``, ``queue_length``, ``utilisation``, ``imbalance``,
            ``fragmentation``, ``cpu_by_node``, ``latency_cdf``, ``power``, ``sweep-AXIS`` for the curves against an
            axis, or the name of any other file in a report's ``figures`` folder.
        workload: Required if there are several, except for figures that span all workloads.

    Returns:
        The figure. It displays in Jupyter, and ``save("jct.pdf")`` writes it.

    Raises:
        InputError: The workload is unknown, or the results have no such figure. The message lists the choices.

    Examples:
        >>> ksched.report.plot("results/example", "jct_cdf").title
        'CDF of JCT'
    """
    if not isinstance(source, Comparison):
        results = source if isinstance(source, Results) else open_results(source)
        source = compare(results) if needs_replay(results, name) else compare_for_report(results)
    workloads = f"set workload to one of {', '.join(map(repr, source.workloads))}"
    if workload is not None and workload not in source.workloads:
        raise InputError(f"there is no workload {workload!r}", hint=workloads)
    if len(source.workloads) == 1:
        workload = source.workloads[0]
    available = []
    for figure in _figures(source, workload):
        available.append(_NAMES.get(figure.name, figure.name))
        if name in (figure.name, available[-1], available[-1].replace("isation", "ization")):
            return figure
    choices = f"available figures: {', '.join(dict.fromkeys(available)) or 'none'}"
    if workload is None:
        raise InputError(f"no figure {name!r} spans all workloads", hint=f"{workloads}; without it, {choices}")
    raise InputError(f"these results have no figure {name!r}", hint=choices)


def needs_replay(results: Results, figure: str) -> bool:
    """Return whether a figure is named after a table that only a replay can complete."""
    return any(figure.replace("-", "_") in run.deferred_tables for run in results.finished)


def _figures(comparison: Comparison, workload: str | None) -> Iterator[Figure]:
    if workload is not None:
        for section in workload_sections(comparison, workload):
            yield from section.figures
        yield from charts.workload_figures(comparison, workload)
    yield from charts.overview_figures(comparison)

"""Draw one figure of a report by name, for notebooks and scripts."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from ksched.errors import InputError
from ksched.report import charts
from ksched.report.analysis.comparison import Comparison, compare, compare_for_report
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.primary import find_name
from ksched.report.answer.columns import columns_of
from ksched.report.charts import Figure
from ksched.report.charts.trade_off import trade_off
from ksched.report.data.opening import open_results
from ksched.report.data.results import Results
from ksched.report.page.sections import workload_sections


def plot(
    source: Comparison | Results | Path | str,
    name: str,
    *,
    workload: str | None = None,
    x: str | None = None,
    y: str | None = None,
) -> Figure:
    """Draw one figure of a report.

    Args:
        source: A comparison, opened results or a result directory.
        name: ``change``, ``trade_off``, ``jct_cdf``, ``wait_cdf``, ``queue_length``, ``utilisation``, ``imbalance``,
            ``fragmentation``, ``cpu_by_node``, ``latency_cdf``, ``power``, ``sweep-AXIS`` for the curves against an
            axis, or any other figure. Each has the name of its files in the report's ``figures`` folder.
        workload: Required if there are several, except for figures that span all workloads.
        x: For ``trade_off``, the metric of the horizontal axis, such as "makespan" or "imbalance_mean.cpu". By default,
            it is your second primary metric, or else the guardrail that differs most.
        y: That of its vertical axis; by default the first primary metric.

    Returns:
        The figure. It displays in Jupyter, and ``save("jct.pdf")`` writes it.

    Raises:
        InputError: The figure, the workload or a metric is unknown. The message lists the choices.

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
    if x or y:
        return _trade_off(source, name, workload, x, y)
    available = []
    for figure in _figures(source, workload):
        if figure.name == name.replace("utilization", "utilisation"):
            return figure
        available.append(figure.name)
    choices = f"available figures: {', '.join(dict.fromkeys(available)) or 'none'}"
    if workload is None:
        raise InputError(f"no figure {name!r} spans all workloads", hint=f"{workloads}; without it, {choices}")
    raise InputError(f"these results have no figure {name!r}", hint=choices)


def _trade_off(comparison: Comparison, name: str, workload: str | None, x: str | None, y: str | None) -> Figure:
    if name != "trade_off":
        raise InputError(f"the figure {name!r} has fixed axes", hint="give x and y only for 'trade_off'")
    if workload is None:
        hint = f"set workload to one of {', '.join(map(repr, comparison.workloads))}"
        raise InputError("'trade_off' shows one workload", hint=hint)
    figures = trade_off(comparison, workload, _column(comparison, x, "x"), _column(comparison, y, "y"))
    if not figures:
        raise InputError("no policy has a value on both axes", hint="give x and y, as two metrics of the summary")
    return figures[0]


def _column(comparison: Comparison, text: str | None, where: str) -> MetricColumn | None:
    if text is None:
        return None
    metric, part = find_name(text, comparison.metrics, where=where)
    if (metric, part) not in comparison.defined:
        parts = sorted(f"{metric}.{own}".rstrip(".") for name, own in comparison.defined if name == metric)
        hint = f"choose among {', '.join(parts)}" if parts else "choose a metric of the report's table `summary`"
        raise InputError(f"no run has a value of {text!r}", where=where, hint=hint)
    return columns_of(comparison, [(metric, part)])[0]


def needs_replay(results: Results, figure: str) -> bool:
    """Return whether a figure is named after a table that only a replay can complete."""
    return any(figure.replace("-", "_") in run.deferred_tables for run in results.finished)


def _figures(comparison: Comparison, workload: str | None) -> Iterator[Figure]:
    if workload is not None:
        for section in workload_sections(comparison, workload):
            yield from section.figures
        yield from charts.workload_figures(comparison, workload)
    yield from charts.overview_figures(comparison)

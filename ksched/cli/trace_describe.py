"""``ksched traces describe`` and ``fit``: workload statistics and fitted generator settings."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from ksched.cli.options import RawData, TraceName
from ksched.common.files import replacing
from ksched.common.terminal import Console
from ksched.errors import InputError


def describe(
    trace: TraceName,
    output: Annotated[
        Path | None, typer.Option("--output", "-o", metavar="FILE", help="The figure, .svg or .pdf; default: NAME.svg.")
    ] = None,
    data: RawData = None,
) -> None:
    """Summarise a trace: arrivals, run times, job sizes, users and the share of the largest jobs."""
    from ksched.cli.trace_figure import workload
    from ksched.report.charts.figure import pdf
    from ksched.traces import load_trace
    from ksched.traces.measures import jobs, measures

    loaded = load_trace(trace, data=data)
    path = output or Path(f"{loaded.name}.svg")
    if path.suffix not in (".svg", ".pdf"):
        raise InputError("a figure is written as .svg or .pdf", where=str(path))
    if loaded.manifest.time_quality == "none":
        raise InputError("the trace has no times to describe", where=loaded.where, hint="see ksched traces info")
    found = jobs(loaded)
    table = Table("measure", "value", box=None)
    table.columns[1].justify = "right"
    for name, value in measures(found).items():
        table.add_row(name, shown(value))
    Console(highlight=False).print(table)
    with replacing(path, "cannot be written") as file:
        svg = workload(loaded.name, found).svg()
        file.write_bytes(pdf(svg) if path.suffix == ".pdf" else svg.encode())
    Console(soft_wrap=True, highlight=False).print(f"figure: {path}", markup=False)


def fit(
    trace: TraceName,
    output: Annotated[Path, typer.Option("--output", "-o", metavar="FILE", help="Where to write the settings (YAML).")],
    seed: Annotated[int, typer.Option(help="Seed of the generated trace.")] = 0,
    data: RawData = None,
) -> None:
    """Fit settings for `ksched traces generate --config` to a trace.

    The fit uses the first two thirds of the jobs. The table compares a generated trace with the last third.
    """
    import yaml

    from ksched.traces import load_trace
    from ksched.traces.fit import fit as fitted

    with Console(stderr=True).status(f"fitting {trace}"):
        made = fitted(load_trace(trace, data=data), seed=seed)
    table = Table("measure", "fitted part", "held out", "generated", "error", box=None)
    for column in table.columns[1:]:
        column.justify = "right"
    for one in made.differences:
        off = "-" if math.isnan(one.off) else f"{one.off:+.0%}"
        table.add_row(one.measure, shown(one.fitted), shown(one.held_out), shown(one.generated), off)
    console = Console(highlight=False, soft_wrap=True)
    console.print(table)
    for name, (distance, between) in made.distances.items():
        console.print(f"{name}, Kolmogorov-Smirnov distance: {distance:.3f}; between the two parts {between:.3f}")
    text = yaml.safe_dump(made.settings.model_dump(mode="json", exclude_defaults=True), sort_keys=False)
    try:
        output.parent.mkdir(parents=True, exist_ok=True)
        output.write_text(text, encoding="utf-8")
    except OSError as error:
        raise InputError(f"cannot be written: {error.strerror}", where=str(output)) from None
    console.print(f"settings: {output}; ksched traces generate --config {output} -o DIR", markup=False)


def shown(value: float) -> str:
    """Format a number with at least three significant digits; "-" if unknown."""
    if math.isnan(value):
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 or value == int(value) else f"{value:.3g}"

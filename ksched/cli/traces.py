"""``ksched traces``: list, inspect, validate, import, convert and generate workload traces."""

from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Table
from rich.text import Text

from ksched.cli.options import Force, RawData, TraceName
from ksched.cli.trace_describe import describe, fit
from ksched.cli.trace_edit import edit
from ksched.cli.trace_import import contents, import_trace, print_import_notes
from ksched.common.terminal import Console
from ksched.errors import InputError

app = typer.Typer(help="Inspect, validate, import, edit and generate workload traces.", no_args_is_help=True)

Output = Annotated[Path, typer.Option("--output", "-o", metavar="DIR", help="Where to write the trace.")]

app.command("import")(import_trace)
app.command()(edit)
app.command()(describe)
app.command()(fit)

NAME_WIDTH = 32
SEVERITY_STYLE = {"error": "bold red", "warning": "yellow", "info": "dim"}


@app.command("list")
def list_traces(
    data: RawData = None,
    formats: Annotated[
        bool, typer.Option("--formats", help="List the supported formats and the files they need.")
    ] = False,
) -> None:
    """List the built-in traces, and the public ones in the data folder."""
    from ksched.traces import available_traces
    from ksched.traces.sources import data_folder

    if formats:
        _list_formats()
        return
    console, folder = Console(highlight=False), None
    sources = available_traces(data)
    if data is not None and not data_folder(data).exists():
        raise InputError("there is no such folder", where=str(data))
    width = min(max((len(source.name) for source in sources), default=0), NAME_WIDTH)
    for source in sources:
        if source.where.parent != folder:
            folder = source.where.parent
            console.print(Text(f"{folder}:", style="dim"), soft_wrap=True)
        line = Text.assemble("  ", (source.name.ljust(width), "bold"), "  ", source.description)
        console.print(line, no_wrap=True, overflow="ellipsis", soft_wrap=not console.is_terminal)
    if not any(":" in source.name for source in sources):
        where = "no public data set found" if data else "public data sets are read from --data DIR or $KSCHED_DATA"
        console.print(Text(f"{where}; ksched traces list --formats shows the expected files", style="dim"))


def _list_formats() -> None:
    from ksched.traces.formats import format_names, trace_format

    console = Console(highlight=False, soft_wrap=True)
    for name in format_names():
        with suppress(InputError):  # a reader that cannot be loaded hides no other
            found = trace_format(name)
            title = found.title + ("" if found.verified else " (unverified)")
            console.print(Text.assemble((name, "bold"), "  ", title, ("\n    " + found.files, "dim")))


@app.command()
def info(trace: TraceName, data: RawData = None) -> None:
    """Show a trace's provenance, size, time span, capacity and demand."""
    from ksched.traces import load_trace
    from ksched.traces.load import RESOURCES, capacities, requests

    loaded = load_trace(trace, data=data)
    manifest = loaded.manifest
    table = Table(show_header=False, box=None)
    table.add_column(style="bold")
    table.add_column(overflow="fold")
    rows: dict[str, Any] = {
        "name": manifest.name,
        "source": manifest.source,
        "licence": manifest.licence,
        "cite": manifest.citation,
        "content hash": loaded.content_hash,
        "rows": ", ".join(f"{name} {part.num_rows:,}" for name, part in loaded.tables().items()),
        "nodes": f"{loaded.nodes['count'].to_numpy().sum():,}",
        "span": f"{(manifest.t_end_us - manifest.t_start_us) / 3_600e6:,.1f} h (times: {manifest.time_quality})",
        "replay mode": manifest.replay_mode,
    }
    capacity, demand = capacities(loaded), requests(loaded)
    for resource in RESOURCES:
        scale, unit = {"cpu": (1000, "cores"), "memory": (1 << 30, "GiB"), "gpu": (1000, "GPUs")}[resource]
        have, asked = capacity[resource] / scale, float(demand[resource].sum()) / scale
        rows[resource] = f"capacity {have:,.0f} {unit}, total requests {asked:,.0f}"
    for name, value in rows.items():
        if value is not None:
            table.add_row(name, str(value))
    Console().print(table)


@app.command()
def check(
    trace: TraceName,
    data: RawData = None,
    strict: Annotated[bool, typer.Option("--strict", help="Exit 1 when there are warnings or errors.")] = False,
) -> None:
    """Validate a trace: offered load, infeasible pods, times, units, duplicates and heavy tails."""
    from ksched.inspection.feasibility import schedulable
    from ksched.traces import load_trace
    from ksched.traces.check import check as find

    loaded = load_trace(trace, data=data)
    with _status(f"checking {loaded.name}"):
        findings = find(loaded, schedulable)
    table = Table("severity", "code", "finding", title=f"{loaded.name}: {len(findings)} findings", box=None)
    for finding in findings:
        style = SEVERITY_STYLE[finding.severity]
        table.add_row(Text(finding.severity, style), finding.code, finding.message)
    Console().print(table)
    if strict and any(finding.severity != "info" for finding in findings):
        raise typer.Exit(1)


@app.command()
def convert(
    source: Annotated[
        str, typer.Argument(metavar="FORMAT[:NAME]", help="Format of the raw files: openb, philly, swf ...")
    ],
    output: Output,
    data: Annotated[
        Path | None,
        typer.Option("--data", metavar="DIR", help="Folder with the raw files, or one file [env KSCHED_DATA]."),
    ] = None,
    pod_list: Annotated[
        str | None, typer.Option("--list", help="The trace to select if there are several; for openb, the pod list.")
    ] = None,
    nodes: Annotated[str, typer.Option("--nodes", help="The node list of openb: gpu or all.")] = "gpu",
    force: Force = False,
) -> None:
    """Convert the raw files of a public trace into ksched's format."""
    from ksched.traces import write_trace
    from ksched.traces.sources import read_format

    source, _, named = source.partition(":")
    pod_list = pod_list or named
    variant = f"{pod_list or 'default'}@{nodes}" if source == "openb" and "@" not in pod_list else pod_list
    with _status(f"reading {source}"):
        trace = read_format(source, variant, data)
        manifest = write_trace(trace, output, force=force)
    print_import_notes(manifest)
    _report(output, contents(trace), manifest.content_hash)


@app.command()
def generate(
    output: Output,
    config: Annotated[Path | None, typer.Option(metavar="FILE", help="YAML with generator settings.")] = None,
    seed: Annotated[int | None, typer.Option(help="Random seed.")] = None,
    pods: Annotated[int | None, typer.Option(help="Number of pods.")] = None,
    nodes: Annotated[int | None, typer.Option(help="Number of nodes, divided among the pools.")] = None,
    load: Annotated[
        float | None, typer.Option(help="Peak demand as a fraction of CPU, memory and GPU capacity.")
    ] = None,
    name: Annotated[str | None, typer.Option(help="Name of the trace; default: the directory's.")] = None,
    force: Force = False,
) -> None:
    """Generate a synthetic trace with workload classes, recurring jobs, bursts, heavy tails and node pools."""
    from ksched.traces import write_trace
    from ksched.traces.generate import generate as make
    from ksched.traces.generator_config import read_settings

    given: dict[str, Any] = {"seed": seed, "pods": pods, "nodes": nodes, "name": name}
    given = {key: value for key, value in given.items() if value is not None}
    if load is not None:
        given["load"] = {"cpu": load, "memory": load, "gpu": load}
    chosen = read_settings(config, given, name=output.resolve().name)
    with _status(f"generating {chosen.pods:,} pods"):
        trace = make(chosen)
        manifest = write_trace(trace, output, force=force)
    _report(output, contents(trace), manifest.content_hash)


def _status(text: str) -> Any:
    return Console(stderr=True).status(text)


def _report(output: Path, listed: str, content_hash: str | None) -> None:
    Console(soft_wrap=True).print(f"{output}: {listed}; content hash {content_hash}", highlight=False)

"""``ksched traces``: list, fetch, inspect, validate, import, edit, convert, fit and generate workload traces."""

from __future__ import annotations

import math
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.table import Table
from rich.text import Text

from ksched.cli.options import Force, RawData, TraceName
from ksched.cli.table_options import TableOptions, flag_of, with_cluster_flags
from ksched.cli.trace_import import Output, contents, convert, import_trace, print_written
from ksched.common.ownership import OutputFile
from ksched.common.shell import quoted
from ksched.common.terminal import Console
from ksched.errors import InputError
from ksched.units import RESOURCE_UNITS

if TYPE_CHECKING:
    from ksched.traces.download.data_sets import DataSet

app = typer.Typer(help="Inspect, validate, import, edit and generate workload traces.", no_args_is_help=True)

NAME_WIDTH = 32
SEVERITY_STYLE = {"error": "bold red", "warning": "yellow", "info": "dim"}


app.command("import")(import_trace)


@app.command()
@with_cluster_flags
def edit(
    trace: TraceName,
    output: Annotated[Path, typer.Option("--output", "-o", metavar="DIR", help="Where to write the result.")],
    begin: Annotated[
        str | None,
        typer.Option("--from", metavar="TIME", help="Start of the window: 2h, a date or 'first'."),
    ] = None,
    to: Annotated[
        str | None, typer.Option("--to", metavar="TIME", help="End of the window, by submission time.")
    ] = None,
    where: Annotated[
        str | None, typer.Option(metavar="EXPRESSION", help="Filter jobs, e.g. 'user == ann and gpus >= 2'.")
    ] = None,
    sample: Annotated[str | None, typer.Option(metavar="10%", help="Keep this share of the jobs.")] = None,
    by: Annotated[str, typer.Option(metavar="job|user", help="Sample by job or by user.")] = "job",
    seed: Annotated[int, typer.Option(help="Random seed for --sample and the marks.")] = 0,
    load: Annotated[float, typer.Option(help="Multiply the arrival rate; run times are unchanged.")] = 1,
    requests: Annotated[
        str | None,
        typer.Option(
            metavar="50%", help="Scale the requests, or only some: cpu=1/3,memory=0.8. Usage and limits stay."
        ),
    ] = None,
    nodes: Annotated[
        str | None, typer.Option(metavar="50|50%|LIST", help="A node count, a node table (CSV) or another trace.")
    ] = None,
    node_count: Annotated[
        list[str] | None, typer.Option(metavar="KIND=20", help="The count of one kind of node; repeatable.")
    ] = None,
    mark_nodes: Annotated[
        list[str] | None,
        typer.Option(metavar="YAML", help="Label or taint nodes: '{share: 30%, labels: disk=ssd}'; repeatable."),
    ] = None,
    mark_jobs: Annotated[
        list[str] | None,
        typer.Option(metavar="YAML", help="Give jobs rules or values: '{share: 10%, deadline: 24h}'; repeatable."),
    ] = None,
    join: Annotated[
        list[str] | None, typer.Option(metavar="TRACE", help="Add the jobs of this trace first; repeatable.")
    ] = None,
    data: RawData = None,
    force: Force = False,
    *,
    reading: TableOptions,
) -> None:
    """Cut, filter, sample or join a trace, or change its load, requests, nodes, signals or constraints.

    Columns for --where: state, user, queue, app, name, kind, priority, pods, cpu, memory, gpus, model, run, submit.
    """
    from ksched.common.documents import Document, load_documents, validated
    from ksched.common.readings import print_readings
    from ksched.experiments.inline import Inputs
    from ksched.traces import write_trace
    from ksched.traces.edit import TraceEdits, edit_trace
    from ksched.traces.edit.marks import JobMark, NodeMark
    from ksched.traces.sources import load_to_edit
    from ksched.traces.table_source import refuse_job_options
    from ksched.traces.trace import require_free

    asked: dict[str, Any] = {
        "from": begin, "to": to, "where": where, "sample": sample, "by": by, "seed": seed, "load": load,
        "nodes": nodes, "join": join or [], "node_counts": dict(text.rpartition("=")[::2] for text in node_count or ()),
        "requests": requests,
    }  # fmt: skip
    refuse_job_options({"nodes": nodes} | reading if nodes else reading, flag_of)
    asked["cluster"] = Inputs().cluster(reading)
    if "" in asked["node_counts"]:
        raise InputError("expected KIND=COUNT", where="--node-count", hint="for example T4=20 or 'gpus == 0=50%'")
    for key, texts in (("mark_nodes", mark_nodes), ("mark_jobs", mark_jobs)):
        marks = [one for text in texts or () for one in load_documents(text, f"--{key.replace('_', '-')}")]
        if not all(isinstance(mark.data, dict) for mark in marks):
            hint = "write for example '{share: 30%, labels: disk=ssd}'"
            raise InputError("expected a mapping", where=f"--{key.replace('_', '-')}", hint=hint)
        asked[key] = [validated(NodeMark if key == "mark_nodes" else JobMark, mark) for mark in marks]
    edits = validated(
        TraceEdits, Document({key: value for key, value in asked.items() if value is not None}, "options")
    )
    require_free(output, force=force)
    source = load_to_edit(trace, data, gets_nodes=edits.replaces_nodes())
    made = edit_trace(source, edits, data=data)
    made.manifest = made.manifest.model_copy(update={"name": output.resolve().name})
    manifest = write_trace(made, output, force=force)
    console = Console(soft_wrap=True, highlight=False)
    for line in manifest.edits:
        console.print(line)
    print_readings(manifest.readings, source.manifest.readings)
    for record in manifest.records:
        if record not in source.manifest.records:
            console.print(record.note, markup=False)
    print_written(output, made, manifest)


@app.command()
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
    from ksched.traces.analysis.measures import jobs, measures

    loaded = load_trace(trace, data=data)
    figure = OutputFile(output, Path(f"{loaded.name}.svg"))
    path = figure.path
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
    svg = workload(loaded.name, found).svg()
    figure.write(pdf(svg) if path.suffix == ".pdf" else svg.encode())
    Console(soft_wrap=True, highlight=False).print(f"figure: {path}")


@app.command()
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

    from ksched.framework.configure.used_files import files_read
    from ksched.traces import load_trace
    from ksched.traces.analysis.fit import fit as fitted

    with Console(stderr=True).status(f"fitting {trace}"):
        with files_read() as inputs:
            loaded = load_trace(trace, data=data)
            loaded.tables()
        settings = OutputFile(output, inputs=inputs)
        made = fitted(loaded, seed=seed)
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
    with suppress(OSError):  # writing the file reports it
        output.parent.mkdir(parents=True, exist_ok=True)
    settings.write(text.encode())
    console.print(f"settings: {output}; ksched traces generate --config {quoted(output)} -o DIR")


def shown(value: float) -> str:
    """Format a number with at least three significant digits; "-" if unknown."""
    if math.isnan(value):
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 or value == int(value) else f"{value:.3g}"


@app.command()
def fetch(
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="philly, openb, kth, alibaba-dlrm-2025, or a named workload.")
    ],
) -> None:
    """Download a public trace into the cache, and show its licence and citation.

    The cache is $KSCHED_CACHE (default: ~/.cache/ksched). $KSCHED_TRACE_MIRROR replaces GitHub as the server.
    """
    from ksched.traces import load_trace
    from ksched.traces.download import downloads

    data_set = _data_set_named(name)
    folder = downloads.fetch(data_set)
    trace = load_trace(data_set.trace_name, data=folder)
    console = Console(soft_wrap=True, highlight=False)
    console.print(f"{folder}: {contents(trace)}")
    console.print(downloads.terms_of_use(trace.manifest))
    console.print(f"next: ksched traces info {data_set.trace_name}")


def _data_set_named(name: str) -> DataSet:
    """Find a download by its own name, or by that of its trace or named workload."""
    from ksched.traces.download.data_sets import DATA_SETS, data_set_of, source_hint
    from ksched.traces.named.named_workloads import NAMED_WORKLOADS

    if name in NAMED_WORKLOADS:
        return NAMED_WORKLOADS[name].data_set
    format_name, _, variant = name.partition(":")
    data_set = DATA_SETS.get(name.lower()) or data_set_of(format_name, variant)
    if data_set is not None:
        return data_set
    hint = f"it can download {', '.join(DATA_SETS)}"
    if source_hint(format_name):
        hint = f"get the files, and give their folder with --data DIR or $KSCHED_DATA\n  {source_hint(format_name)}"
    raise InputError("ksched cannot download this trace", where=name, hint=hint)


@app.command("list")
def list_traces(
    data: RawData = None,
    formats: Annotated[
        bool, typer.Option("--formats", help="List the supported formats and the files they need.")
    ] = False,
) -> None:
    """List the built-in traces, the named workloads, and the public traces in the data folder or the cache."""
    from ksched.traces import available_traces
    from ksched.traces.named.named_workloads import NAMED_WORKLOADS
    from ksched.traces.sources import data_folder

    if formats:
        _list_formats()
        return
    console = Console(highlight=False)
    last_heading = ""
    sources = available_traces(data)
    if data is not None and not data_folder(data).exists():
        raise InputError("there is no such folder", where=str(data))
    width = min(max((len(source.name) for source in sources), default=0), NAME_WIDTH)
    for source in sources:
        heading = str(source.where.parent)
        if source.name in NAMED_WORKLOADS and source.description == NAMED_WORKLOADS[source.name].description:
            heading = "named workloads, which download missing files on first use"
        if heading != last_heading:
            last_heading = heading
            console.print(Text(f"{heading}:", style="dim"), soft_wrap=True)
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
    from ksched.traces.analysis.load import RESOURCES, capacities, requests
    from ksched.traces.trace import column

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
        "edits": "\n".join(manifest.edits) or None,
        "content hash": loaded.content_hash,
        "rows": ", ".join(f"{name} {part.num_rows:,}" for name, part in loaded.tables().items()),
        "nodes": f"{loaded.nodes['count'].to_numpy().sum():,}",
        "span": f"{(manifest.t_end_us - manifest.t_start_us) / 3_600e6:,.1f} h (times: {manifest.time_quality})",
        "replay mode": manifest.replay_mode,
    }
    capacity, demand = capacities(loaded), requests(loaded)
    for resource in RESOURCES:
        scale, unit = RESOURCE_UNITS[resource]
        have, asked = capacity[resource] / scale, float(demand[resource].sum()) / scale
        rows[resource] = f"capacity {have:,.0f} {unit}, total requests {asked:,.0f}"
    if disk := column(loaded.pods, "disk_b").sum(dtype=float):
        of_nodes = column(loaded.nodes, "disk_b").astype(float) @ column(loaded.nodes, "count")
        rows["disk"] = f"capacity {of_nodes / 2**30:,.0f} GiB, total requests {disk / 2**30:,.0f}"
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
    from ksched.experiments.inspection.feasibility import schedulable
    from ksched.traces import load_trace
    from ksched.traces.check import check as find

    loaded = load_trace(trace, data=data)
    with Console(stderr=True).status(f"checking {loaded.name}"):
        findings = find(loaded, schedulable)
    table = Table("severity", "code", "finding", title=f"{loaded.name}: {len(findings)} findings", box=None)
    for finding in findings:
        style = SEVERITY_STYLE[finding.severity]
        table.add_row(Text(finding.severity, style), finding.code, finding.message)
    Console().print(table)
    if strict and any(finding.severity != "info" for finding in findings):
        raise typer.Exit(1)


app.command()(convert)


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
    from ksched.traces.trace import require_free

    require_free(output, force=force)
    given: dict[str, Any] = {"seed": seed, "pods": pods, "nodes": nodes, "name": name}
    given = {key: value for key, value in given.items() if value is not None}
    if load is not None:
        given["load"] = {"cpu": load, "memory": load, "gpu": load}
    chosen = read_settings(config, given, name=output.resolve().name)
    with Console(stderr=True).status(f"generating {chosen.pods:,} pods"):
        trace = make(chosen)
        manifest = write_trace(trace, output, force=force)
    print_written(output, trace, manifest)

"""``ksched traces import``: convert a job table and report how it was read."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.table import Table

from ksched.cli.options import Force
from ksched.common.terminal import Console
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.traces.schema import Manifest
    from ksched.traces.trace import Trace

NODES = "nodes."


def import_trace(
    jobs: Annotated[Path, typer.Argument(metavar="JOBS", help="Job table: CSV, Parquet, Excel or sacct output.")],
    nodes: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Node table or sinfo output; default: proposed nodes.")
    ] = None,
    output: Annotated[
        Path | None, typer.Option("--output", "-o", metavar="DIR", help="Where to write the trace; default: its name.")
    ] = None,
    column: Annotated[
        list[str] | None,
        typer.Option(metavar="cpu=COLUMN", help="Select a column that is not recognized by name; repeatable."),
    ] = None,
    unit: Annotated[list[str] | None, typer.Option(metavar="memory=GiB", help="Unit of a column; repeatable.")] = None,
    time_format: Annotated[
        str | None, typer.Option(metavar="FORMAT", help="Date format, such as '%d.%m.%Y %H:%M'.")
    ] = None,
    timezone: Annotated[
        str | None, typer.Option(metavar="ZONE", help="Zone of times without an offset, such as Asia/Shanghai.")
    ] = None,
    decimal: Annotated[
        str | None, typer.Option(metavar="point|comma", help="Decimal mark; default: inferred per column.")
    ] = None,
    gangs: Annotated[bool, typer.Option("--gangs", help="Gang-schedule the pods of each job.")] = False,
    total: Annotated[
        list[str] | None,
        typer.Option(metavar="gpu", help="A request that is the total over the pods of a row, or none; repeatable."),
    ] = None,
    preempt: Annotated[
        bool | None,
        typer.Option("--preempt/--no-preempt", help="Whether higher priorities preempt; default: inferred."),
    ] = None,
    drop_faulty: Annotated[
        bool, typer.Option("--drop-faulty", help="Drop invalid rows, such as an end before the start.")
    ] = False,
    name: Annotated[str | None, typer.Option(help="Name of the trace; default: the file's.")] = None,
    force: Force = False,
) -> None:
    """Import a table of jobs, or Slurm accounting data, as a trace.

    Options for the node table take the prefix "nodes.": --column nodes.cpu=COLUMN.
    """
    from ksched.traces import from_jobs, write_trace

    columns, node_columns = _pairs("--column", column)
    units, node_units = _pairs("--unit", unit)
    trace = from_jobs(
        jobs,
        nodes,
        name=name,
        columns=columns,
        units=units,
        node_columns=node_columns,
        node_units=node_units,
        time_format=time_format,
        timezone=timezone,
        decimal=decimal,
        gangs=gangs,
        totals=total or (),
        preempt=preempt,
        drop_faulty=drop_faulty,
    )
    folder = output or Path(trace.name)
    manifest = write_trace(trace, folder, force=force)
    print_import_notes(manifest)
    Console(soft_wrap=True).print(f"{folder}: {contents(trace)}; next: ksched traces check {folder}", highlight=False)


def contents(trace: Trace) -> str:
    """List the size of each table. A row of ``nodes`` may stand for many nodes."""
    counts = {name: len(table) for name, table in trace.tables().items()}
    counts["nodes"] = int(trace.nodes["count"].to_numpy().sum())
    return ", ".join(f"{count:,} {name.removesuffix('s') if count == 1 else name}" for name, count in counts.items())


def print_import_notes(manifest: Manifest) -> None:
    """Print how each column was read, and how many rows were changed or dropped for each reason."""
    console = Console(highlight=False)
    if manifest.columns:
        table = Table("read as", "column", box=None)
        for meaning, column in manifest.columns.items():
            table.add_row(meaning, column)
        console.print(table)
    for note in manifest.import_notes():
        console.print(note, soft_wrap=True)


def _pairs(option: str, given: Sequence[str] | None) -> tuple[dict[str, str], dict[str, str]]:
    """Split ``MEANING=VALUE`` options into those for jobs and those for nodes."""
    jobs: dict[str, str] = {}
    nodes: dict[str, str] = {}
    for text in given or ():
        meaning, equals, value = text.partition("=")
        if not equals:
            raise InputError(f"{option} {text}: expected MEANING=VALUE", hint="for example cpu=plan_cpu")
        chosen = nodes if meaning.startswith(NODES) else jobs
        chosen[meaning.removeprefix(NODES).strip()] = value.strip()
    return jobs, nodes

"""``ksched traces import`` and ``convert``: read a table, a public trace or a cluster's history as a trace."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.table import Table
from rich.text import Text

from ksched.cli import prometheus_options
from ksched.cli.options import Force
from ksched.cli.prometheus_options import prometheus_option
from ksched.cli.snapshot import KeepAnnotation
from ksched.cli.table_options import TableOptions, completing_the_command, with_table_flags
from ksched.common.shell import quoted
from ksched.common.terminal import Console
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.common.readings import Reading
    from ksched.traces.schema import Manifest
    from ksched.traces.trace import Trace

Output = Annotated[Path, typer.Option("--output", "-o", metavar="DIR", help="Where to write the trace.")]


@with_table_flags
def import_trace(
    jobs: Annotated[
        list[Path],
        typer.Argument(
            metavar="JOBS...",
            help="CSV, Parquet, Excel, sacct output, accounting log, or a cluster dump: files, folders or -.",
        ),
    ],
    output: Annotated[
        Path | None, typer.Option("--output", "-o", metavar="DIR", help="Where to write the trace; default: its name.")
    ] = None,
    *,
    reading: TableOptions,
    name: Annotated[str | None, typer.Option(help="Name of the trace; default: the file's.")] = None,
    keep_annotation: KeepAnnotation = None,
    force: Force = False,
) -> None:
    """Import a table of jobs, the accounting data of a batch system, or a cluster dump, as a trace.

    Options for the node table take the prefix "nodes.": --column nodes.cpu=COLUMN. Those for --usage take "usage.".
    """
    from ksched.cli.import_summary import totals_line
    from ksched.traces import from_jobs, write_trace
    from ksched.traces.known_files import dump_paths
    from ksched.traces.kubernetes.chosen_annotations import keeping_annotations
    from ksched.traces.trace import require_free

    if output is not None:
        require_free(output, force=force)
    if dump_paths(jobs):
        if reading:
            hint = "a job table is one file; to change a trace, use ksched traces edit"
            raise InputError(
                "a cluster dump takes only --output, --name, --keep-annotation and --force",
                where=str(jobs[0]),
                hint=hint,
            )
        with keeping_annotations(keep_annotation or None):
            _import_dump(jobs, output, name, force=force)
        return
    if keep_annotation:
        raise InputError("a job table has no annotations", where=str(jobs[0]), hint="leave out --keep-annotation")
    (table,) = jobs
    with completing_the_command():
        trace = from_jobs(table, name=name, **reading)
    folder = output or Path(trace.name)
    if output is None and folder.resolve() == table.resolve():  # logs often have no suffix
        folder = Path(f"{trace.name}-trace")
    manifest = write_trace(trace, folder, force=force)
    print_import_notes(manifest)
    Console(highlight=False).print(totals_line(trace), soft_wrap=True)
    _print_next_step(folder, trace, "ksched traces check")


def _import_dump(sources: Sequence[Path], output: Path | None, name: str | None, *, force: bool) -> None:
    from ksched.experiments.inspection.manifests.dump_format import import_dump
    from ksched.traces import write_trace

    trace = import_dump(sources, name)
    folder = output or Path(trace.name)
    if output is None and folder.resolve() in [source.resolve() for source in sources]:
        folder = Path(f"{trace.name}-trace")
    print_import_notes(write_trace(trace, folder, force=force))
    _print_next_step(folder, trace, "ksched capacity")


def _print_next_step(folder: Path, trace: Trace, command: str) -> None:
    Console(soft_wrap=True).print(f"{folder}: {contents(trace)}; next: {command} {quoted(folder)}", highlight=False)


def contents(trace: Trace) -> str:
    """List the size of each table. A row of ``nodes`` may stand for many nodes."""
    counts = {name: len(table) for name, table in trace.tables().items()}
    counts["nodes"] = int(trace.nodes["count"].to_numpy().sum())
    if "usage" in counts:
        counts["usage windows"] = counts.pop("usage")
    return ", ".join(f"{count:,} {name.removesuffix('s') if count == 1 else name}" for name, count in counts.items())


def print_import_notes(manifest: Manifest, converted: Sequence[Reading] = ()) -> None:
    """Print which columns were read and how, and how many rows were changed or dropped for each reason."""
    from ksched.common.readings import distinct, reading_lines

    console = Console(highlight=False)
    if readings := distinct([*manifest.readings, *converted]):
        console.print("\n".join(reading_lines(readings)), markup=False, soft_wrap=True)
    elif manifest.columns:
        table = Table("read as", "column", box=None)
        for meaning, column in manifest.columns.items():
            table.add_row(meaning, column)
        console.print(table)
    for file, fields in manifest.source_fields.items():
        if names := [name for name, meaning in fields.items() if not meaning]:
            console.print(f"left out of {file}: {', '.join(names)}", markup=False, soft_wrap=True)
    for note in manifest.import_notes(first_ignored=True):
        console.print(note, soft_wrap=True)


def convert(
    source: Annotated[
        str, typer.Argument(metavar="FORMAT[:NAME]", help="Format of the source: prometheus, recording, openb, swf ...")
    ],
    output: Output,
    data: Annotated[
        str | None,
        typer.Option(
            "--data", metavar="DIR", help="Folder with the raw files, one file, or a URL; default: $KSCHED_DATA."
        ),
    ] = None,
    pod_list: Annotated[
        str | None, typer.Option("--list", help="The trace to select if there are several; for openb, the pod list.")
    ] = None,
    nodes: Annotated[str, typer.Option("--nodes", help="The node list of openb: gpu or all.")] = "gpu",
    initial: Annotated[
        Path | None, typer.Option(metavar="FILE", help="For prometheus and audit-log: a file from ksched snapshot.")
    ] = None,
    keep_annotation: KeepAnnotation = None,
    force: Force = False,
    since: Annotated[
        str | None, prometheus_option("--from", "TIME", "A date, or a duration before the end; default: 7d.")
    ] = None,
    until: Annotated[
        str | None, prometheus_option("--to", "TIME", "A date, or a duration before now; default: the last scrape.")
    ] = None,
    select: prometheus_options.Select = None,
    no_usage: Annotated[
        bool, typer.Option("--no-usage", help="Leave out what containers used.", rich_help_panel="Prometheus")
    ] = False,
    header: prometheus_options.Header = None,
    token_file: prometheus_options.TokenFile = None,
    user: prometheus_options.User = None,
    password_file: prometheus_options.PasswordFile = None,
    ca_cert: prometheus_options.CaCert = None,
    cert: prometheus_options.Cert = None,
    key: prometheus_options.Key = None,
) -> None:
    """Convert a public trace, or a cluster's Prometheus data, snapshot, recording or audit log, into a trace."""
    from ksched.cli.converted_rows import converted_readings
    from ksched.traces import write_trace
    from ksched.traces.kubernetes.chosen_annotations import keeping_annotations
    from ksched.traces.kubernetes.recorded import is_cluster
    from ksched.traces.sources import PROMETHEUS, read_format
    from ksched.traces.trace import require_free

    source, _, named = source.partition(":")
    pod_list = pod_list or named
    variant = f"{pod_list or 'default'}@{nodes}" if source == "openb" and "@" not in pod_list else pod_list
    if source != PROMETHEUS and any(
        (since, until, select, header, token_file, user, password_file, ca_cert, cert, key)
    ):
        hint = "to cut a trace, use ksched traces edit"
        raise InputError("only prometheus takes a range, --select and credentials", where=source, hint=hint)
    if source != PROMETHEUS and no_usage:
        raise InputError("only prometheus takes --no-usage", where=source, hint="leave it out")
    require_free(output, force=force)
    console = Console(stderr=True, highlight=False, soft_wrap=True)
    with console.status(f"reading {source}") as status, keeping_annotations(keep_annotation or None):
        if source == PROMETHEUS:
            from ksched.traces.prometheus.client import Access
            from ksched.traces.prometheus.conversion import Progress, read_prometheus

            def show_step(text: str) -> None:
                (status.update if console.is_terminal else console.print)(Text(text))

            trace = read_prometheus(
                data or "",
                initial=initial,
                since=since,
                until=until,
                selectors=select or (),
                access=Access(header or (), token_file, user, password_file, ca_cert, cert, key),
                usage=not no_usage,
                name=variant or output.resolve().name,
                progress=Progress(console.print, show_step),
            )
        elif data is not None and "://" in data:
            raise InputError("only prometheus reads from a URL", where="--data", hint="download the files first")
        else:
            trace = read_format(source, variant, None if data is None else Path(data), initial)
        if keep_annotation and not is_cluster(trace):
            raise InputError("this format has no annotations", where=source, hint="leave out --keep-annotation")
        manifest = write_trace(trace, output, force=force)
    print_import_notes(manifest, converted_readings(trace))
    print_written(output, trace, manifest)


def print_written(output: Path, trace: Trace, manifest: Manifest) -> None:
    """Print where a trace is, its size and its hash."""
    Console(soft_wrap=True).print(f"{output}: {contents(trace)}; content hash {manifest.content_hash}", highlight=False)

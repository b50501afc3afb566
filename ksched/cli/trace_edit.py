"""``ksched traces edit``: a part of a trace, or its jobs under another load."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from ksched.cli.trace_import import contents
from ksched.common.terminal import Console


def edit(
    trace: Annotated[str, typer.Argument(metavar="TRACE", help="A directory, or a name from `ksched traces list`.")],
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
    seed: Annotated[int, typer.Option(help="Of the sample.")] = 0,
    load: Annotated[float, typer.Option(help="Multiply the arrival rate; run times are unchanged.")] = 1,
    nodes: Annotated[
        str | None, typer.Option(metavar="50|50%|LIST", help="A node count, a node table (CSV) or another trace.")
    ] = None,
    join: Annotated[
        list[str] | None, typer.Option(metavar="TRACE", help="Add the jobs of this trace first; repeatable.")
    ] = None,
    data: Annotated[
        Path | None, typer.Option("--data", metavar="DIR", help="Folder with raw public traces [env KSCHED_DATA].")
    ] = None,
    force: Annotated[bool, typer.Option("--force", help="Replace the trace in a directory that is not empty.")] = False,
) -> None:
    """Cut, filter, sample or join a trace, or scale its load. The manifest records the edits.

    Columns for --where: state, user, queue, app, name, kind, priority, pods, cpu, memory, gpus, model, run, submit.
    """
    from ksched.documents import Document, validated
    from ksched.traces import load_trace, write_trace
    from ksched.traces.edit import TraceEdits, edit_trace

    asked: dict[str, Any] = {
        "from": begin, "to": to, "where": where, "sample": sample, "by": by, "seed": seed, "load": load,
        "nodes": nodes, "join": join or [],
    }  # fmt: skip
    edits = validated(
        TraceEdits, Document({key: value for key, value in asked.items() if value is not None}, "options")
    )
    made = edit_trace(load_trace(trace, data=data), edits, data=data)
    made.manifest = made.manifest.model_copy(update={"name": output.resolve().name})
    manifest = write_trace(made, output, force=force)
    console = Console(soft_wrap=True, highlight=False)
    for line in manifest.edits:
        console.print(line, markup=False)
    console.print(f"{output}: {contents(made)}; content hash {manifest.content_hash}", markup=False)

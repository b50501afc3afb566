"""``ksched traces edit``: cut, filter, sample or rescale a trace."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from ksched.cli.options import Force, RawData, TraceName
from ksched.cli.trace_import import contents
from ksched.common.terminal import Console
from ksched.errors import InputError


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
        typer.Option(metavar="YAML", help="Constrain jobs: '{share: 10%, node_selector: disk=ssd}'; repeatable."),
    ] = None,
    join: Annotated[
        list[str] | None, typer.Option(metavar="TRACE", help="Add the jobs of this trace first; repeatable.")
    ] = None,
    data: RawData = None,
    force: Force = False,
) -> None:
    """Cut, filter, sample or join a trace, or change its load, nodes or constraints. The manifest records the edits.

    Columns for --where: state, user, queue, app, name, kind, priority, pods, cpu, memory, gpus, model, run, submit.
    """
    from ksched.documents import Document, load_documents, validated
    from ksched.traces import load_trace, write_trace
    from ksched.traces.edit import TraceEdits, edit_trace
    from ksched.traces.edit.marks import JobMark, NodeMark

    asked: dict[str, Any] = {
        "from": begin, "to": to, "where": where, "sample": sample, "by": by, "seed": seed, "load": load,
        "nodes": nodes, "join": join or [], "node_counts": dict(text.rpartition("=")[::2] for text in node_count or ()),
    }  # fmt: skip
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
    made = edit_trace(load_trace(trace, data=data), edits, data=data)
    made.manifest = made.manifest.model_copy(update={"name": output.resolve().name})
    manifest = write_trace(made, output, force=force)
    console = Console(soft_wrap=True, highlight=False)
    for line in manifest.edits:
        console.print(line, markup=False)
    console.print(f"{output}: {contents(made)}; content hash {manifest.content_hash}", markup=False)

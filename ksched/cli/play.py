"""``ksched play``: run a scenario and plot pod placement."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from rich.table import Table

    from ksched.play.record import Record


def play(
    file: Annotated[
        list[Path],
        typer.Argument(metavar="FILE...", help="Manifests or folders. One file may begin with cluster settings."),
    ],
    picture: Annotated[
        Path | None, typer.Option("-o", "--output", metavar="FILE", help="Output figure (default: ./FILE.svg).")
    ] = None,
    resource: Annotated[
        str | None, typer.Option(metavar="NAME", help="The resource to plot (default: the scarcest).")
    ] = None,
) -> None:
    """Run manifests in a small simulated cluster and plot pod placement over time."""
    from ksched.common.ownership import OutputFile
    from ksched.common.terminal import Console
    from ksched.framework.configure.used_files import files_read
    from ksched.play.file import USUAL_NODES, NodeKeys, read_play
    from ksched.play.picture import draw
    from ksched.play.player import play as play_once

    with files_read() as inputs:
        read = read_play(*file)
        records = [play_once(read, cell) for cell in read.cells]
    name = read.path.stem if read.path in read.files else file[0].resolve().name
    output = OutputFile(picture, Path(f"{name}.svg"), inputs)
    if read.assumes_nodes:
        assumed = f"{USUAL_NODES} nodes with {NodeKeys().cpu} cores and {NodeKeys().memory} each are assumed"
        typer.echo(f"the files have no nodes, so {assumed}; a first document such as `nodes: 5` sets them", err=True)
    if read.assumed_classes:
        names = ", ".join(read.assumed_classes)
        typer.echo(f"the files have no StorageClass, so volumes are assumed to be provisioned for: {names}", err=True)
    for record in records:
        Console(highlight=False).print(_pods(record), *record.calls(), sep="\n")
    output.write(draw(records, resource).encode())
    typer.echo(f"picture: {output.path}")


def _pods(record: Record) -> Table:
    """List each pod's node and lifetime, or its reason for pending."""
    from rich.table import Table

    from ksched.play.picture import clock, reason

    waited = any(pod.waited_for for pod in record.pods.values())
    columns = ("pod", "node", "from", "to", *(("waited for",) if waited else ()))
    table = Table(*columns, box=None, pad_edge=False, header_style="", title_justify="left", title_style="bold")
    table.title = record.title or None
    for pod in record.pods.values():
        since, until = ("" if at is None else clock(at) for at in (pod.bound_ns, pod.ended_ns))
        table.add_row(pod.key.removeprefix("default/"), pod.node, since, until, reason(pod.waited_for) or None)
    return table

"""``ksched life``: what happened to one pod of a recorded run, component by component."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import DataFolder, ExperimentFile, RunAxes, RunId, TableOrJson
from ksched.errors import InputError


def life(
    results: Annotated[Path, typer.Argument(help="A result directory, or the folder of one run in it.")],
    pod: Annotated[str, typer.Option(metavar="NS/NAME", help="The pod, as [NAMESPACE/]NAME, or a job.")] = "",
    run: RunId = None,
    only: RunAxes = None,
    experiment: ExperimentFile = None,
    data: DataFolder = None,
    limit: Annotated[int, typer.Option(min=2, help="Maximum number of lines; the middle is omitted.")] = 60,
    output: TableOrJson = "table",
) -> None:
    """Show a pod's timeline across the api-server, scheduling queue, scheduler and kubelet."""
    from ksched.inspection.life import life as life_of

    if not pod:
        raise InputError("which pod?", where="--pod", hint="for example --pod default/web-0")
    found = life_of(results, pod, run, only=only or (), experiment=experiment, data=data)
    if output == "json":
        events = found.table.to_dict("records")
        typer.echo(json.dumps({"pod": found.pod, "run": found.run, "events": events, "notes": found.notes}, indent=2))
    else:
        typer.echo(found.text(limit))

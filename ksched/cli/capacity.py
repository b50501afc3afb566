"""``ksched capacity``: the fewest nodes, or the highest load, that meet a target."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated, Any

import typer

from ksched.cli.options import DataFolder
from ksched.cli.run import Jobs, exiting_on_interrupt
from ksched.errors import InputError, short_path


def capacity(
    trace: Annotated[str, typer.Argument(metavar="TRACE", help="A trace, a job table or an experiment file.")],
    target: Annotated[
        list[str], typer.Option(metavar="METRIC<=VALUE", help='Such as "job_wait_p95<=10m"; repeat to require several.')
    ],
    policy: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PLUGIN+...",
            help="A policy's plugins, a profile file or default; repeatable.",
            show_default="default",
        ),
    ] = None,
    vary: Annotated[
        str, typer.Option(metavar="nodes|load", help="Find the fewest nodes or the highest load.")
    ] = "nodes",
    kind: Annotated[
        str | None, typer.Option(help="Vary only these nodes: a name, GPU model, partition or filter ('gpus > 0').")
    ] = None,
    nodes: Annotated[
        str | None, typer.Option(metavar="50|LIST", help="A node table; for a trace, also a count or a share.")
    ] = None,
    around: Annotated[int, typer.Option(min=0, help="Steps to check on each side of the answer.")] = 3,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", help="Folder for results.", show_default="results/capacity/<name>")
    ] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
) -> None:
    """Find the fewest nodes, or the highest load, at which each policy meets a target."""
    from ksched import sizing
    from ksched.experiments.file import FILE
    from ksched.experiments.store import writing
    from ksched.report.export.load_curves import to_csv

    path = Path(trace)
    is_experiment = path.suffix in (".yaml", ".yml") or (path / FILE).is_file()
    if is_experiment and policy:
        raise InputError("an experiment file names its own policies", where="--policy")
    inputs = (trace,) if is_experiment else ({name: _policy(name) for name in policy or ["default"]}, trace)
    folder = output or Path("results", "capacity", re.sub(r"[^\w.-]+", "-", path.resolve().stem))
    with exiting_on_interrupt():
        found = sizing.capacity(
            *inputs,
            target=target,
            vary=vary,
            kind=kind,
            around=around,
            nodes=nodes,
            output=folder,
            data=data,
            jobs=jobs,
        )
    typer.echo(found)
    with writing(folder):
        (folder / "capacity.csv").write_text(to_csv(found.curve), encoding="utf-8")
        (folder / "capacity.svg").write_text(found.plot().svg(), encoding="utf-8")
    typer.echo(f"\nThe curve: {short_path(folder)}/capacity.svg and .csv, beside the result directories.")


def _policy(text: str) -> dict[str, Any]:
    """Convert ``A+B`` to a policy. As in ``ksched compare TRACE``, GpuShare places GPU pods device by device."""
    from ksched.experiments.inline import Inputs

    fragment = Inputs().policy(text.split("+") if "+" in text else text)
    if "profile" in fragment or "GpuShare" in (*fragment.get("plugins", ()), *fragment.get("filter", ())):
        return fragment
    return fragment | {"plugins": [*fragment.get("plugins", ()), "GpuShare"]}

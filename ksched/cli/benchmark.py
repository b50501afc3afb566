"""``ksched benchmark``: a policy's scorecard on the fixed suite."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import DataFolder
from ksched.cli.plugins import parse_arguments
from ksched.cli.run import Jobs, console
from ksched.errors import short_path


def benchmark(
    plugins: Annotated[
        list[str],
        typer.Argument(metavar="PLUGIN...", help="The policy's plugins: file.py:Class, module:Class or names."),
    ],
    args: Annotated[str | None, typer.Option(metavar="JSON", help="Arguments of the first plugin.")] = None,
    scenario: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Run only this scenario; repeatable.")
    ] = None,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", help="Folder for results.", show_default="results/benchmark/<name>")
    ] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
) -> None:
    """Score a policy against the strongest shipped policies on a fixed suite of contended scenarios."""
    from ksched.benchmark import run_benchmark
    from ksched.cli.own_plugins import warn_of_plugin
    from ksched.evaluation.run import label_of
    from ksched.experiments.inline import Inputs
    from ksched.experiments.runner import Interrupted
    from ksched.experiments.store import writing
    from ksched.framework.configure import registry

    arguments = {} if args is None else {plugins[0]: parse_arguments(args)}
    policy = Inputs().policy(plugins if len(plugins) > 1 else plugins[0]) | {"args": arguments}
    for reference in plugins:
        if ".py:" in reference:
            warn_of_plugin(registry.find(reference), arguments.get(reference, {}), console)
    try:
        card = run_benchmark(
            policy, name=label_of(plugins), scenarios=scenario or (), output=output, data=data, jobs=jobs
        )
    except Interrupted as stopped:
        console.print(str(stopped), markup=False)
        raise typer.Exit(130) from None
    typer.echo(card)
    with writing(card.directory):
        card.frame.to_csv(card.directory / "scorecard.csv", index=False)
    typer.echo(f"Details: ksched report {short_path(card.directory)}/SCENARIO")

"""``ksched diff``: two recorded runs, the first decisions that differ, and what followed."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import DataFolder, ExperimentFile, RunCode, TableOrJson
from ksched.errors import InputError


def diff(
    run_a: Annotated[Path, typer.Argument(help="The folder of a run (DIR/runs/ID), or a result directory.")],
    run_b: Annotated[
        Path | None, typer.Argument(help="The folder of the other run; not with --a and --b.", show_default=False)
    ] = None,
    a: Annotated[
        list[str] | None,
        typer.Option("--a", metavar="AXIS=VALUE", help="Select run A from a result directory; repeatable."),
    ] = None,
    b: Annotated[
        list[str] | None, typer.Option("--b", metavar="AXIS=VALUE", help="Select run B; all other axes match run A.")
    ] = None,
    count: Annotated[int, typer.Option(min=0, help="Number of differing decisions to explain.")] = 1,
    limit: Annotated[int, typer.Option(min=1, help="Maximum number of pods to list.")] = 10,
    experiment: ExperimentFile = None,
    data: DataFolder = None,
    output: TableOrJson = "table",
    run_code: RunCode = None,
) -> None:
    """Show where two runs of a workload diverge, how each policy scored the nodes, and the affected pods."""
    from ksched.common.result_directory.axes import axis_values
    from ksched.experiments.inspection.diff import diff as compare_runs

    if (run_b is None) == (not a or not b):
        raise InputError(
            "give two folders of runs, or one result directory with --a and --b",
            where="ksched diff",
            hint="for example: ksched diff results/quickstart --a policy=default --b policy=free-memory",
        )
    if run_b is not None:
        found = compare_runs(run_a, run_b, count=count, experiment=experiment, data=data, run_code=run_code)
    else:
        sides = [dict(axis_values(side or (), where="--a/--b")) for side in (a, b)]
        found = compare_runs(*sides, results=run_a, count=count, experiment=experiment, data=data, run_code=run_code)
    if output == "json":
        typer.echo(json.dumps(found.to_json(), indent=2))
        return
    from ksched.cli.diff_text import print_diff

    print_diff(found, limit=limit)

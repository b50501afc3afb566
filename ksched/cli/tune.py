"""``ksched tune``: search a policy's arguments from the command line."""

from __future__ import annotations

from typing import Annotated

import typer

from ksched.cli.options import DataFolder
from ksched.cli.run import ExecutorName, ExperimentFile, Jobs, Output, exiting_on_interrupt
from ksched.common.terminal import Console
from ksched.errors import short_path

console = Console(stderr=True)


def tune(
    experiment: ExperimentFile,
    output: Output = None,
    trials: Annotated[int | None, typer.Option(min=1, help="Number of trials.", show_default="from the file")] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    executor: ExecutorName = "processes",
) -> None:
    """Tune a policy's arguments on training seeds or traces, and evaluate the best on held-out ones."""
    from ksched.cli.report import report
    from ksched.documents.yaml_dialect import dump
    from ksched.experiments.worker_process import start_small
    from ksched.tuning import tune as search

    start_small()
    with exiting_on_interrupt():
        tuned = search(
            experiment,
            output,
            trials=trials,
            data=data,
            jobs=jobs,
            executor=executor,
            progress=lambda progress: console.print(str(progress), markup=False, highlight=False),
        )
    for warning in tuned.remarks:
        console.print(f"warning: {warning}", markup=False, highlight=False)
    report(tuned.sweep.directory)
    typer.echo(f"all trials: {short_path(tuned.search)}/trials.csv\n\n{dump([tuned.policies])}", nl=False)

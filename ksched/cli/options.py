"""Options shared by several commands."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from ksched.errors import InputError


def output_option(*forms: str) -> Any:
    """Declare ``-o`` for a command that prints in one of ``forms``."""

    def known(form: str) -> str:
        if form not in forms:
            raise InputError(f"unknown output {form!r}", where="--output", hint=f"write {' or '.join(forms)}")
        return form

    return typer.Option("-o", "--output", metavar="|".join(forms), callback=known, help="Output format.")


TableOrJson = Annotated[str, output_option("table", "json")]
KubernetesOption = Annotated[
    str | None,
    typer.Option("--kubernetes", metavar="VERSION", help="The Kubernetes version to model, for example 1.36."),
]

# Options of the commands that re-simulate a stored run.
RunId = Annotated[str | None, typer.Option(metavar="ID", help="Select a run by its id or an id prefix.")]
RunAxes = Annotated[
    list[str] | None, typer.Option(metavar="AXIS=VALUE", help="Select a run; defaults to the first seed.")
]
ExperimentFile = Annotated[
    Path | None, typer.Option(metavar="FILE", help="The experiment file of the results, if it was moved.")
]
RunCode = Annotated[
    bool | None,
    typer.Option(
        help="Run the policies, models and metrics that the results name. Your consent is remembered.",
        show_default="only if the results are where they were written",
    ),
]
DataFolder = Annotated[Path | None, typer.Option(envvar="KSCHED_DATA", help="Folder of traces that are not built in.")]

# Options of the trace commands.
TraceName = Annotated[str, typer.Argument(metavar="TRACE", help="A directory, or a name from `ksched traces list`.")]
RawData = Annotated[
    Path | None, typer.Option("--data", metavar="DIR", help="Folder with raw public traces; default: $KSCHED_DATA.")
]
Force = Annotated[
    bool,
    typer.Option(
        "--force", help="Replace the trace in the output folder. Other files stay, and edited ones move aside."
    ),
]
Verbose = Annotated[
    bool, typer.Option("--verbose", "-v", help="Print all warnings and main metrics, and the policies.")
]

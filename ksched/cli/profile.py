"""``ksched profile``: show a KubeSchedulerConfiguration with defaults merged and multiPoint expanded."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import KubernetesOption

app = typer.Typer(help="Inspect scheduler profiles.", no_args_is_help=True)


@app.command()
def show(
    file: Annotated[
        Path | None, typer.Argument(help="A KubeSchedulerConfiguration; without one the default profile is shown.")
    ] = None,
    kubernetes: KubernetesOption = None,
) -> None:
    """Print the effective configuration: every plugin at every point, every weight and argument."""
    import yaml

    from ksched.framework import load_configuration

    configuration = load_configuration({} if file is None else file, kubernetes=kubernetes)
    typer.echo(yaml.safe_dump(configuration.effective(), sort_keys=False), nl=False)

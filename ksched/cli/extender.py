"""``ksched extender``: a policy inside a running kube-scheduler."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from ksched.cli.scheduler import not_installed, warn
from ksched.common.sockets import listen

if TYPE_CHECKING:
    from ksched.framework import SchedulerConfiguration


def extender(
    profile: Annotated[
        Path | None, typer.Option(metavar="FILE", help="A KubeSchedulerConfiguration; its first profile is used.")
    ] = None,
    kubeconfig: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Watch this cluster. Without it the policy sees the nodes that kube-scheduler sends, and no pods.",
        ),
    ] = None,
    port: Annotated[int, typer.Option(min=0, max=65535, help="The port; 0 selects a free one.")] = 8888,
    host: Annotated[str, typer.Option(help="The address to listen on.")] = "127.0.0.1",
    scheduler_kubeconfig: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="The kubeconfig of kube-scheduler in the printed configuration.",
            show_default="--kubeconfig",
        ),
    ] = None,
) -> None:
    """Serve a policy as a kube-scheduler extender (filter and prioritize).

    Prints the matching kube-scheduler configuration.
    """
    import yaml

    from ksched.framework import load_configuration

    try:
        from ksched.live.extender import caller, serve
    except ModuleNotFoundError as error:
        raise not_installed(error, "ksched extender") from None

    def configure(kubernetes: str | None) -> SchedulerConfiguration:
        return load_configuration(profile or {}, kubernetes=kubernetes)

    answering = configure(None).profiles[0]
    with listen(host, port) as listening:
        url = f"http://{f'[{host}]' if ':' in host else host}:{listening.getsockname()[1]}"
        credentials = scheduler_kubeconfig or kubeconfig
        text = yaml.safe_dump(
            caller(answering, url, by_name=kubeconfig is not None, kubeconfig=credentials), sort_keys=False
        )
        if credentials is None:
            text += "# For a kube-scheduler inside a pod. For any other, pass --scheduler-kubeconfig FILE.\n"
        asyncio.run(serve(kubeconfig, configure, listening, lambda: typer.echo(text, nl=False), warn))

"""``ksched serve``: serve the modelled cluster to kubectl and other Kubernetes clients."""

from __future__ import annotations

import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from ksched.cli.options import DataFolder
from ksched.cli.policy_options import PolicyOption
from ksched.cli.scheduler import not_installed, warn
from ksched.common.shell import quoted
from ksched.common.sockets import listen
from ksched.errors import InputError, PluginError

if TYPE_CHECKING:
    from ksched.serve.backend import RealTime, WhileWaiting

_WAIT = "wait"
_KUBECONFIG = Path("ksched-kubeconfig.yaml")
_CONTROLLERS_HELP = "none: the api-server alone, without controllers, scheduler and kubelets."
_SPEED_HELP = "Virtual seconds per real second, or 'wait' to advance only while a client waits."


def serve(
    port: Annotated[int, typer.Option(min=0, max=65535, help="The port; 0 selects a free one.")] = 8443,
    host: Annotated[str, typer.Option(help="The address to listen on.")] = "127.0.0.1",
    kubeconfig: Annotated[Path, typer.Option(metavar="FILE", help="Where to write the kubeconfig.")] = _KUBECONFIG,
    nodes: Annotated[int, typer.Option(min=0, max=5000, help="Number of initial nodes, named n0, n1, ...")] = 0,
    snapshot: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Load the initial objects from a cluster export.")
    ] = None,
    trace: Annotated[str | None, typer.Option(metavar="TRACE", help="Replay the workloads of this trace.")] = None,
    data: DataFolder = None,
    profile: PolicyOption = None,
    controllers: Annotated[str, typer.Option(metavar="all|none", help=_CONTROLLERS_HELP)] = "all",
    speed: Annotated[str, typer.Option(metavar="FACTOR|wait", help=_SPEED_HELP)] = "1",
    http: Annotated[bool, typer.Option("--http", help="Disable TLS. kubectl then sends no token.")] = False,
    no_token: Annotated[bool, typer.Option("--no-token", help="Accept requests without a token.")] = False,
) -> None:
    """Serve a simulated cluster to kubectl, client libraries, operators and schedulers.

    The cluster starts empty by default. Pods whose schedulerName matches no profile wait for an external scheduler.
    """
    try:
        import uvicorn

        from ksched.serve.asgi import application, server_config
        from ksched.serve.credentials import new_certificate, new_token, write_kubeconfig
    except ModuleNotFoundError as error:
        raise not_installed(error, "ksched serve", "serve") from None
    from ksched.cluster import Cluster
    from ksched.cluster.missing_input import warning_after_decisions
    from ksched.experiments.inspection.chosen_policy import choose_policy
    from ksched.runs.policies import ANY_CLUSTER, complete
    from ksched.serve.backend import Backend
    from ksched.serve.handlers.router import RequestHandler
    from ksched.serve.start import api_server_alone, from_trace, load_snapshot, new_cluster
    from ksched.tables.remedies import SERVE

    if controllers not in ("all", "none"):
        raise InputError(f"{controllers!r} is neither all nor none", where="--controllers")
    listening = listen(host, port)
    if trace is not None:
        if nodes or snapshot is not None or controllers != "all":
            raise InputError("a trace brings its own nodes, and its workloads need controllers", where="--trace")
        simulation = from_trace(trace, profile, data)
        cluster: Cluster = simulation.cluster
    elif controllers == "none":
        if nodes or profile is not None:
            raise InputError("the api-server alone has no nodes and no scheduler", where="--controllers")
        cluster = api_server_alone()
    else:
        cluster = new_cluster(complete(choose_policy(profile), ANY_CLUSTER).load(), nodes=nodes)
    if snapshot is not None:
        typer.echo(f"{load_snapshot(cluster, snapshot):,} objects of {snapshot}")
    pace = _pace(cluster.kernel, speed)
    token = None if no_token else new_token()
    certificate = None if http else new_certificate(host)
    address = f"[{host}]" if ":" in host else host
    url = f"{'http' if http else 'https'}://{address}:{listening.getsockname()[1]}"
    write_kubeconfig(kubeconfig, url, certificate, token)
    typer.echo(f"serving {url}\nexport KUBECONFIG={quoted(kubeconfig.resolve())}")
    with tempfile.TemporaryDirectory(prefix="ksched-") as folder, ExitStack() as stack:
        if trace is not None:
            stack.enter_context(simulation.resumed())
        if controllers == "all":
            stack.enter_context(warning_after_decisions(cluster.scheduler, warn, SERVE))
        errors: list[PluginError] = []

        def stop(error: PluginError) -> None:
            errors.append(error)
            server.should_exit = True

        app = application(RequestHandler(Backend(cluster, pace), usage=controllers == "all"), pace, token, stop)
        server = uvicorn.Server(server_config(app, certificate, Path(folder)))
        server.run(sockets=[listening])
        if errors:
            raise errors[0]


def _pace(kernel: Any, speed: str) -> RealTime | WhileWaiting:
    from ksched.serve.backend import RealTime, WhileWaiting

    if speed == _WAIT:
        return WhileWaiting(kernel)
    try:
        factor = float(speed)
    except ValueError:
        factor = 0
    if not 0 < factor <= 1e6:
        raise InputError(
            f"{speed!r} is not a valid speed", where="--speed", hint="write a factor such as 1 or 60, or wait"
        )
    return RealTime(kernel, factor)

"""``ksched scheduler`` and ``ksched extender``: run a policy in a real cluster, beside or inside kube-scheduler."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from ksched.cli import prometheus_options
from ksched.cli.policy_options import ArgOption, PolicyOption, SchedulerNameOption, given_policy
from ksched.common.sockets import listen, url_of
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.framework import SchedulerConfiguration
    from ksched.live.process import Process

PrometheusOption = Annotated[
    str | None, prometheus_options.prometheus_option("--prometheus", "URL", "Read the usage history from this server.")
]
HistoryDaysOption = Annotated[
    float, prometheus_options.prometheus_option("--history-days", "DAYS", "How much of the usage history to keep.")
]
CallsOption = Annotated[Path | None, typer.Option(metavar="FILE", help="A table of the calls between services.")]
RoundTripsOption = Annotated[
    Path | None, typer.Option(metavar="FILE", help="A table of the round trips between nodes, zones or regions.")
]
SignalsOption = Annotated[
    list[Path] | None,
    typer.Option(
        metavar="FILE",
        help="A table of carbon intensity, prices or other values over time, read again when it changes.",
    ),
]
TimeFormatOption = Annotated[
    str | None, typer.Option(metavar="FORMAT", help="The strptime format of dates in --signals.")
]
TimezoneOption = Annotated[
    str | None, typer.Option(metavar="ZONE", help="The zone of times without an offset in --signals.")
]
DecimalOption = Annotated[str | None, typer.Option(metavar="MARK", help="The decimal mark in --signals.")]
MetricsAddressOption = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS",
        help="Serve /healthz, /readyz and /metrics on a PORT of loopback, or on HOST:PORT.",
        show_default="off",
    ),
]
TimestampsOption = Annotated[bool, typer.Option(help="Begin each log line with the time in UTC.")]
KubeconfigOption = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="The kubeconfig file; optional inside a pod."),
]


def scheduler(
    context: typer.Context,
    profile: PolicyOption = None,
    arg: ArgOption = None,
    scheduler_name: SchedulerNameOption = None,
    kubeconfig: KubeconfigOption = None,
    bind: Annotated[
        bool, typer.Option("--bind", help="Apply the decisions. By default nothing is written to the cluster.")
    ] = False,
    lease: Annotated[
        str | None,
        typer.Option(
            metavar="NAMESPACE/NAME",
            help="With --bind: the Lease for leader election.",
            show_default="kube-system/ksched-NAME",
        ),
    ] = None,
    metrics_address: MetricsAddressOption = None,
    timestamps: TimestampsOption = True,
    calls: CallsOption = None,
    round_trips: RoundTripsOption = None,
    signals: SignalsOption = None,
    time_format: TimeFormatOption = None,
    timezone: TimezoneOption = None,
    decimal: DecimalOption = None,
    prometheus: PrometheusOption = None,
    history_days: HistoryDaysOption = 7,
    select: prometheus_options.Select = None,
    header: prometheus_options.Header = None,
    token_file: prometheus_options.TokenFile = None,
    user: prometheus_options.User = None,
    password_file: prometheus_options.PasswordFile = None,
    ca_cert: prometheus_options.CaCert = None,
    cert: prometheus_options.Cert = None,
    key: prometheus_options.Key = None,
) -> None:
    """Run a policy as a secondary scheduler in a real cluster.

    Prints where each pod goes and why. --bind binds the pods, preempts others for them and writes conditions and events
    as kube-scheduler does. Without it (shadow mode), the log ends with a comparison with the real placements.
    """
    from ksched.live.inputs import SignalOptions, Sources, providing
    from ksched.live.missing_inputs import refuse_missing_inputs
    from ksched.runs.policies import ANY_CLUSTER, complete
    from ksched.traces.prometheus.client import Access

    try:
        from ksched.live.scheduler import Lease, schedule
    except ModuleNotFoundError as error:
        raise not_installed(error, "ksched scheduler") from None

    access = Access(header or (), token_file, user, password_file, ca_cert, cert, key)
    signal_options = SignalOptions(signals or (), time_format, timezone, decimal)
    sources = Sources(prometheus, access, select or (), history_days, calls, round_trips, signal_options)
    process = _start_process(context, metrics_address, timestamps=timestamps)
    policy = given_policy(profile, arg)

    def configure(kubernetes: str | None) -> SchedulerConfiguration:
        return complete(policy, ANY_CLUSTER, kubernetes).load_scheduler().named(scheduler_name)

    names = [one.scheduler_name for one in configure(None).profiles]
    refuse_missing_inputs(lambda: configure(None), "ksched scheduler", sources.options)
    if bind and scheduler_name is None and "default-scheduler" in names:
        raise InputError(
            "the cluster's own scheduler already binds the pods of default-scheduler",
            where="--bind",
            hint="choose another name with --scheduler-name, or pass default-scheduler explicitly",
        )
    place = Lease(*_parts(lease or f"kube-system/ksched-{names[0]}")) if bind else None
    with providing(sources, process.warn) as attach, suppress(asyncio.CancelledError):  # by SIGTERM
        asyncio.run(schedule(kubeconfig, configure, place, process, attach))


def _start_process(context: typer.Context, metrics_address: str | None, *, timestamps: bool) -> Process:
    """Set up the log, the probes and the metrics for the rest of the command."""
    from ksched.live.process import running_process

    try:
        return context.with_resource(running_process(metrics_address, timestamps=timestamps))
    except ModuleNotFoundError as error:
        raise not_installed(error, "--metrics-address") from None


def _parts(lease: str) -> list[str]:
    parts = lease.split("/")
    if len(parts) != 2 or not all(parts):
        raise InputError(
            f"{lease!r} is not a valid Lease name", where="--lease", hint="for example kube-system/my-scheduler"
        )
    return parts


def warn(line: str) -> None:
    """Print a diagnostic message."""
    typer.echo(line, err=True)


def not_installed(error: ModuleNotFoundError, command: str, extra: str = "live") -> InputError:
    """Build the error for a missing extra."""
    return InputError(f"{error.name} is not installed", where=command, hint=f"pip install 'ksched[{extra}]'")


def extender(
    context: typer.Context,
    profile: PolicyOption = None,
    arg: ArgOption = None,
    scheduler_name: SchedulerNameOption = None,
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
    metrics_address: MetricsAddressOption = None,
    timestamps: TimestampsOption = True,
    calls: CallsOption = None,
    round_trips: RoundTripsOption = None,
    signals: SignalsOption = None,
    time_format: TimeFormatOption = None,
    timezone: TimezoneOption = None,
    decimal: DecimalOption = None,
    prometheus: PrometheusOption = None,
    history_days: HistoryDaysOption = 7,
    select: prometheus_options.Select = None,
    header: prometheus_options.Header = None,
    token_file: prometheus_options.TokenFile = None,
    user: prometheus_options.User = None,
    password_file: prometheus_options.PasswordFile = None,
    ca_cert: prometheus_options.CaCert = None,
    cert: prometheus_options.Cert = None,
    key: prometheus_options.Key = None,
) -> None:
    """Serve a policy as a kube-scheduler extender (filter and prioritize).

    Prints the matching kube-scheduler configuration. Of several profiles, the first is the default. A policy with a
    hook that an extender cannot call, such as plan_jobs or permit, is refused.
    """
    import yaml

    from ksched.live.inputs import SignalOptions, Sources, providing
    from ksched.live.missing_inputs import refuse_missing_inputs
    from ksched.runs.policies import ClusterTraits, complete
    from ksched.traces.prometheus.client import Access

    try:
        from ksched.live.extender import caller, serve
    except ModuleNotFoundError as error:
        raise not_installed(error, "ksched extender") from None

    access = Access(header or (), token_file, user, password_file, ca_cert, cert, key)
    signal_options = SignalOptions(signals or (), time_format, timezone, decimal)
    sources = Sources(prometheus, access, select or (), history_days, calls, round_trips, signal_options)
    process = _start_process(context, metrics_address, timestamps=timestamps)
    policy = given_policy(profile, arg)
    if kubeconfig is None and (options := sources.options - {"--round-trips"}):
        raise InputError("the extender needs to see the pods on the nodes", where=min(options), hint="add --kubeconfig")
    cluster = ClusterTraits(shares_gpus=True)  # gangs are left to the calling scheduler, which owns the queue

    def configure(kubernetes: str | None) -> SchedulerConfiguration:
        return complete(policy, cluster, kubernetes).load_scheduler().named(scheduler_name)

    answering = configure(None).profiles[0]
    refuse_missing_inputs(lambda: configure(None), "ksched extender", sources.options)
    with listen(host, port) as listening:
        url = url_of(host, listening)
        credentials = scheduler_kubeconfig or kubeconfig
        text = yaml.safe_dump(
            caller(answering, url, by_name=kubeconfig is not None, kubeconfig=credentials), sort_keys=False
        )
        if credentials is None:
            text += "# For a kube-scheduler inside a pod. For any other, pass --scheduler-kubeconfig FILE.\n"

        def ready() -> None:
            typer.echo(text, nl=False)
            process.health.readiness = lambda: None

        with providing(sources, process.warn) as attach, suppress(asyncio.CancelledError):  # by SIGTERM
            asyncio.run(serve(kubeconfig, configure, listening, ready, process, attach))

"""``ksched profile``: print a policy as a KubeSchedulerConfiguration, in full or as the change from the defaults."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import KubernetesOption

app = typer.Typer(help="Inspect and export scheduler profiles.", no_args_is_help=True)

_POLICY_HELP = (
    "Names such as MostAllocated or A+B, a file with a KubeSchedulerConfiguration or a policy, an experiment file "
    "or a result directory."
)
PolicyName = Annotated[
    str | None, typer.Option("--policy", metavar="NAME", help="Which policy of an experiment or a result directory.")
]


@app.command()
def show(
    file: Annotated[str | None, typer.Argument(metavar="POLICY", help=_POLICY_HELP, show_default="default")] = None,
    kubernetes: KubernetesOption = None,
    name: PolicyName = None,
) -> None:
    """Print the effective configuration: every plugin at every point, every weight and argument, and what is added."""
    import yaml

    from ksched.experiments.inspection.chosen_policy import choose_policy
    from ksched.runs.policies import ANY_CLUSTER, ClusterTraits, complete

    policy = choose_policy(file, name)
    completed = complete(policy, ClusterTraits(), kubernetes)
    configuration = completed.load()
    for addition in completed.additions:
        typer.echo(f"# Added: {addition}.")
    for addition in complete(policy, ANY_CLUSTER, kubernetes).additions:
        if addition not in completed.additions:
            typer.echo(f"# Added where the workload needs it: {addition}.")
    typer.echo(f"# As modelled for Kubernetes {configuration.kubernetes.name}; other versions may reject it.")
    typer.echo("# Choose the version with --kubernetes. For a real cluster, use `ksched profile export`.")
    typer.echo(yaml.safe_dump(configuration.effective(), sort_keys=False), nl=False)


@app.command()
def export(
    policy: Annotated[str, typer.Argument(metavar="POLICY", help=_POLICY_HELP)],
    kubernetes: KubernetesOption = None,
    name: PolicyName = None,
    scheduler_name: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="The profile's schedulerName and lease; of several profiles, selects one."),
    ] = None,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", metavar="FILE", help="Write to this file instead of printing.")
    ] = None,
) -> None:
    """Print the smallest configuration that makes a real kube-scheduler act as a policy, or say why there is none."""
    from ksched.common.ownership import OutputFile
    from ksched.experiments.inspection.chosen_policy import choose_policy
    from ksched.framework.configure.used_files import files_read
    from ksched.runs.policies.export import export_policy

    with files_read() as inputs:
        text = export_policy(choose_policy(policy, name), kubernetes, scheduler_name).text()
    if output is None:
        typer.echo(text, nl=False)
        return
    OutputFile(output, inputs=inputs).write(text.encode())

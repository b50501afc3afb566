"""``ksched benchmark``: a policy's scorecard on the fixed suite."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.options import DataFolder
from ksched.cli.plugins import parse_arguments, warn_of_plugin
from ksched.cli.run import Jobs, console, exiting_on_interrupt
from ksched.common.ownership import OwnFiles, starts_with
from ksched.common.shell import quoted
from ksched.errors import KschedError, short_path

_SCORECARD = "scorecard.csv"


def benchmark(
    plugins: Annotated[
        list[str],
        typer.Argument(metavar="PLUGIN...", help="The policy's plugins: file.py:Class, module:Class or names."),
    ],
    args: Annotated[str | None, typer.Option(metavar="JSON", help="Arguments of the first plugin.")] = None,
    scenario: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Run only this scenario; repeatable.")
    ] = None,
    suite: Annotated[
        int | None,
        typer.Option(
            help="3 scores job policies and 4 placement, on real traces that they download; 1 and 2 work offline.",
            show_default="2",
        ),
    ] = None,
    stage: Annotated[str, typer.Option(help="quick (smaller), main, or held-out (other draws and periods).")] = "main",
    time_limit: Annotated[
        str | None, typer.Option(metavar="DURATION", help="Fail if a run takes longer than this, such as 30s.")
    ] = None,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", help="Folder for results.", show_default="results/benchmark/<name>")
    ] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print combined_score, each scenario's figures and any error as JSON.")
    ] = False,
) -> None:
    """Score a policy against the strongest built-in policies on a fixed suite of contended scenarios."""
    from ksched.benchmark import run_benchmark
    from ksched.benchmark.run import fitting_suite
    from ksched.benchmark.suite import DEFAULT_SUITE
    from ksched.experiments.evaluation.run import label_of
    from ksched.experiments.inline import Inputs
    from ksched.framework.configure import registry
    from ksched.framework.configure.private_copy import own_copy
    from ksched.runs.policies.names import plugins_of

    arguments = {} if args is None else {plugins_of(plugins[0])[-1]: parse_arguments(args)}
    try:
        policy = Inputs().policy(plugins if len(plugins) > 1 else plugins[0])
        own = policy.get("args", {})
        policy["args"] = own | {name: own.get(name, {}) | values for name, values in arguments.items()}
        if suite is None:
            suite = DEFAULT_SUITE
            advice = f"Running the small offline suite {suite}; --suite {fitting_suite(policy)} fits this policy."
            console.print(advice, highlight=False, soft_wrap=True)
        for reference in plugins:
            if ".py:" in reference and time_limit is None:  # these checks have no time limit
                with own_copy():
                    warn_of_plugin(registry.find(reference), arguments.get(reference, {}), console)
        with exiting_on_interrupt():
            card = run_benchmark(
                policy,
                name=label_of(plugins),
                suite=suite,
                stage=stage,
                time_limit=time_limit,
                scenarios=scenario or (),
                output=output,
                data=data,
                jobs=jobs,
            )
    except KschedError as error:
        if as_json:
            typer.echo(json.dumps({"combined_score": 0.0, "error": str(error)}, indent=2))
        raise
    typer.echo(json.dumps(card.to_dict(), indent=2) if as_json else card)
    table = card.frame.to_csv(index=False).encode()
    OwnFiles(card.directory, "scorecard", _unlisted_scorecard).replace({_SCORECARD: table})
    if not as_json:
        typer.echo(f"Details: ksched report {quoted(Path(short_path(card.directory), 'SCENARIO'))}")


def _unlisted_scorecard(folder: Path) -> list[Path]:
    return [folder / _SCORECARD] if starts_with(folder / _SCORECARD, b"scenario,metric,") else []

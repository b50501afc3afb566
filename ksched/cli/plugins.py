"""``ksched plugins``: list installed plugins, and check plugins against the contract, also before an experiment."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from ksched.cli.options import DataFolder, output_option
from ksched.cli.prices import Prices, parse_prices
from ksched.common.plugin_warnings import PLUGIN_MISTAKE, about_plugin, mark_printed, not_printed
from ksched.common.terminal import Console, indented
from ksched.common.warning_record import Rank, WarningRecord, warning_line
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.common.result_directory.layout import ResultDirectory
    from ksched.experiments.plan import Plan
    from ksched.framework.configure.registry import PluginClass
    from ksched.runs.run_spec import RunSpec

app = typer.Typer(help="Scheduling plugins: list what is installed, check your own.", no_args_is_help=True)


@app.command("list")
def list_plugins(
    output: Annotated[str, output_option("text", "json")] = "text",
) -> None:
    """List the installed plugins with their extension points, arguments and descriptions."""
    plugins = _installed()
    if output == "json":
        typer.echo(json.dumps(plugins, indent=2))
    else:
        _print(plugins)


@app.command()
def check(
    plugin: Annotated[str, typer.Argument(help="An installed name, module:Class or path/to/file.py:Class.")],
    args: Annotated[str, typer.Option(metavar="JSON", help="The plugin's arguments, as in pluginConfig.")] = "{}",
    trace: Annotated[
        Path | None, typer.Option(metavar="NAME", help="Also show what it does for the first pods of this workload.")
    ] = None,
    data: DataFolder = None,
    price: Prices = None,
) -> None:
    """Test a plugin against the plugin contract; list violations and exit with code 2 if there are any.

    A run-time model or a power model is loaded as for a run, and the signatures of its methods are checked.
    """
    from ksched.framework.configure import registry
    from ksched.framework.plugin_record import read_plugin
    from ksched.runs.policies.names import expand_strategy
    from ksched.testing.contract.check import cost_notes, plugin_checks, plugin_warnings, printing, raise_violations

    reference = plugin
    arguments = parse_arguments(args)
    classes = _classes_of(plugin)
    has_plugin = any(map(registry.points_of, classes.values()))
    # The arguments belong to the plugin, if there is one.
    has_model = _check_models(classes, None if has_plugin else arguments)
    if has_model and not has_plugin:
        if trace is not None:
            raise InputError("only a plugin is tried on a workload", where="--trace", hint="leave it out for a model")
        return
    if plugin in registry.SCORING_STRATEGIES:
        expanded = expand_strategy({"plugins": [plugin], "args": {plugin: arguments}}, None, "--args")
        plugin, arguments = registry.FIT, expanded["args"][registry.FIT]
    found = registry.find(plugin, base=Path.cwd())
    found.make(arguments, where="--args")
    if trace is not None:
        from ksched.cli.plugin_trial import print_trial, trial_run

        spec = trial_run(reference, found.record, parse_arguments(args), trace, data, parse_prices(price or ()))
    elif price:
        raise InputError("prices apply to a workload", where="--price", hint="add --trace NAME")
    checks = plugin_checks(found.cls, arguments)
    with printing() as printed:
        raise_violations(checks)
        warnings = plugin_warnings(checks, names=trace is None)  # the trace has the names that matter
    for warning in (*warnings, printed.warning()):
        if warning is not None:
            typer.echo(warning_line(warning), err=True)
    if checks[0].subject.needed_input is None:
        typer.echo(f"{found.name} passes all {len(checks)} checks")
    else:
        typer.echo(f"{found.name} passes the checks that need none of your columns or signals")
    for note in cost_notes(read_plugin(found.make(arguments, where="--args"))):
        typer.echo(f"speed: {note}")
    if trace is not None:
        print_trial(spec, found.name, trace)


def _classes_of(reference: str) -> dict[str, type]:
    """Return the classes that a file, ``file.py:Class`` or ``module:Class`` names, by their references."""
    from ksched.framework.configure import registry

    if reference.endswith(".py"):
        return {f"{reference}:{cls.__name__}": cls for cls in registry.classes_in(reference, Path.cwd())}
    if ":" in reference:
        return {reference: registry.load_class(reference, base=Path.cwd())}
    return {}


def _check_models(classes: dict[str, type], arguments: dict[str, Any] | None) -> bool:
    """Check the models among some classes, and return whether there is one. ``arguments`` create an only model."""
    from ksched.framework.configure.model_kinds import model_kind
    from ksched.framework.configure.own_models import OwnModel

    kinds = {reference: kind for reference, cls in classes.items() if (kind := model_kind(cls))}
    for reference, kind in kinds.items():
        kind.check(classes[reference], reference, None)
        if arguments is not None and len(kinds) == 1:
            OwnModel(reference, arguments, kind, "--args")
        typer.echo(f"{classes[reference].__name__} has the methods of a {kind.noun}: {kind.usage(reference)}")
    return bool(kinds)


def _installed() -> list[dict[str, Any]]:
    """Describe every installed plugin and scoring strategy, sorted by package and name."""
    from ksched.framework.configure import registry
    from ksched.framework.configure.about import about

    named = [(name, family) for family in registry.FAMILIES for name in registry.registered(family)]
    plugins = []
    for name, family in named:
        try:
            cls = registry.find(name, family=family).cls
        except InputError as error:  # a package whose plugin is broken must not hide the others
            typer.echo(warning_line(error), err=True)
            continue
        model = registry.args_model(cls)
        description = about(cls)
        plugins.append(
            {
                "name": name,
                "package": cls.__module__.rpartition(".")[0] or cls.__module__,
                "points": registry.points_of(cls),
                "args": [field.alias or key for key, field in model.model_fields.items()] if model else [],
                "summary": description.idea,
                "source": description.source,
                "measured": description.measured,
                "claimed": description.claimed,
            }
        )
    for fit in [plugin for plugin in plugins if plugin["name"] == registry.FIT]:
        strategy = fit | {"points": ["score"], "args": ["resources"]}
        plugins += [strategy | {"name": name, "summary": text} for name, text in registry.SCORING_STRATEGIES.items()]
    return sorted(plugins, key=lambda plugin: (plugin["package"], plugin["name"]))


def _print(plugins: list[dict[str, Any]]) -> None:
    from rich.text import Text

    console = Console(highlight=False)
    package = None
    for plugin in plugins:
        if plugin["package"] != package:
            package = plugin["package"]
            console.print(Text(package, style="dim"))
        line = Text.assemble((plugin["name"], "bold"), "  ", ", ".join(plugin["points"]))
        if plugin["args"]:
            line.append(f"  args: {', '.join(plugin['args'])}", style="dim")
        console.print(indented(line))
        console.print(indented(Text(plugin["summary"]), 6))


def parse_arguments(text: str) -> dict[str, Any]:
    """Parse the JSON object given as ``--args``."""
    try:
        arguments = json.loads(text)
    except json.JSONDecodeError as error:
        raise InputError(f"not valid JSON: {error}", where="--args") from None
    if not isinstance(arguments, dict):
        raise InputError("expected a JSON object", where="--args", hint='for example: --args \'{"key": "disktype"}\'')
    return arguments


def warn_of_plugin(plugin: PluginClass, args: dict[str, Any], console: Console) -> None:
    """Print one plugin's contract violations; raise PluginContractError if it hangs."""
    from ksched.testing.contract.check import (
        PluginContractError,
        plugin_checks,
        plugin_warnings,
        printing,
        raise_violations,
    )

    try:
        checks = plugin_checks(plugin.cls, args)
    except InputError as error:
        console.print(warning_line(error), highlight=False, soft_wrap=True)
        return
    subject = f"{plugin.name} {json.dumps(args, default=str)}" if args else plugin.name
    console.print(f"checking {subject} on synthetic pods", highlight=False, markup=False, soft_wrap=True)
    violations: tuple[str, ...] = ()
    with printing(lines=0) as printed:
        try:
            raise_violations(checks)
            warnings = [about_plugin(plugin.name, text) for text in plugin_warnings(checks, names=False)]
        except PluginContractError as error:
            if checks[0].subject.endless:
                raise
            warnings = [WarningRecord(PLUGIN_MISTAKE, str(error), plugin.name, Rank.DECISIVE)]
            violations = error.violations
    if text := printed.warning():
        warnings.append(about_plugin(plugin.name, text))
    for warning in not_printed(warnings):
        console.print(str(warning), highlight=False, markup=False, soft_wrap=True)
        mark_printed(warning)
    for violation in violations:  # a run may report one of them by itself, with or without the plugin's name
        mark_printed(WarningRecord(PLUGIN_MISTAKE, violation))
        mark_printed(about_plugin(plugin.name, violation))


def own_plugins(plan: Plan, directory: ResultDirectory) -> Iterator[tuple[PluginClass, dict[str, Any]]]:
    """Yield each user plugin of the pending runs once, with its arguments."""
    last_runs = {run["axes"].get("policy"): run["run_id"] for run in directory.plan().get("runs", ())}
    seen: set[object] = set()
    for spec in plan.selected:
        source = spec.scheduler
        if source is None or (key := json.dumps(source.data, sort_keys=True, default=str)) in seen:
            continue
        if ".py:" not in key or directory.state(spec.run_id) == "done":
            continue
        seen.add(key)
        # Automatic defaults may yet replace this run by finished ones, before which the same policy was checked.
        last_run = last_runs.get(spec.axes.get("policy"))
        if last_run and directory.state(last_run) == "done" and _has_policy(directory.facts(last_run), spec):
            continue
        for profile in source.load().profiles:
            for plugin in profile.plugins():
                args = dict(profile.args.get(plugin.name, {}))
                if ".py:" in plugin.reference and (one := (plugin.cls, json.dumps(args, default=str))) not in seen:
                    seen.add(one)
                    yield plugin, args


def _has_policy(facts: dict[str, Any], spec: RunSpec) -> bool:
    """Return whether a run.json has the plugins' source and the arguments of a planned run."""
    return facts.get("plugins") == spec.plugin_hashes and facts["config"]["policy"] == spec.config["policy"]

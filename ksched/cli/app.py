"""The typer application and the layout of its help. Commands are registered here and live in their own modules."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterator
from functools import partial
from typing import Annotated, Any, ClassVar

import typer
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption

from ksched import __version__
from ksched.cli import (
    benchmark,
    capacity,
    conformance,
    diff,
    explain,
    init,
    play,
    plugins,
    profile,
    record,
    report,
    results,
    run,
    scheduler,
    serve,
    snapshot,
    traces,
)
from ksched.common.import_options import TABLE_FLAGS
from ksched.common.plugin_warnings import printing_once
from ksched.common.user_frames import interrupted
from ksched.common.warning_record import warning_line
from ksched.errors import PluginWarning

COMMANDS_BY_TASK = {
    "Evaluate a policy": ("init", "compare", "benchmark", "tune", "run", "report"),
    "Prepare policies and traces": ("plugins", "profile", "traces"),
    "Inspect results": ("results", "explain", "diff", "life"),
    "Work with a real cluster": ("snapshot", "record", "capacity", "scheduler", "extender"),
    "Explore the Kubernetes model": ("play", "serve", "conformance"),
}
"""The sections of ``ksched --help``."""
EXAMPLE = "Example: ksched compare jobs.csv --nodes nodes.csv --policy mine.py\n"
COMPARE_SECTIONS = {
    "Policies": ("policy", "arg", "baseline", "rival"),
    "Workload and cluster": ("load", "quota", "autoscale", "price", "calls", "round_trips", "overrides", "data"),
    "Reading a job table": tuple(TABLE_FLAGS),
    "Metrics and evidence": ("metric", "energy", "draws", "by_size", "until"),
    "Running": ("only", "dry_run", "jobs", "executor", "yes"),
    "Output": ("output", "figures", "verbose", "profile_plugins"),
}
"""The parameters of ``ksched compare``, by section."""
_PYTHON_TYPE = re.compile(r"<(?:list\[)?(path|int|float|str)\b[^>]*>", re.IGNORECASE)
_PLACEHOLDERS = {"path": "PATH", "int": "N", "float": "NUMBER", "str": "TEXT"}


class PlainCommand(TyperCommand):
    """Shows placeholders, as the reference does. The types of the methods' arguments vary with typer's version."""

    sections: ClassVar[dict[str, tuple[str, ...]]] = {}
    """Names of options, by title. Typer's own panels need the tables of rich."""

    def collect_usage_pieces(self, ctx: Any) -> list[str]:
        """List what follows the command's name in the usage line."""
        arguments = (one for one in self.params if isinstance(one, TyperArgument))
        return ["[OPTIONS]", *(_name(one) if one.required else f"[{_name(one)}]" for one in arguments)]

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the arguments, and then the options."""
        arguments = []
        options = {}
        for parameter in self.get_params(ctx):
            record = parameter.get_help_record(ctx)
            if record is None:
                continue
            written, text = record
            if isinstance(parameter, TyperArgument):
                arguments.append((_name(parameter), text))
            else:
                options[parameter.name] = (_PYTHON_TYPE.sub(_placeholder, written), text)

        sections = {"Arguments": arguments}
        for title, names in self.sections.items():
            sections[title] = [options.pop(name) for name in names]
        sections["Other options" if self.sections else "Options"] = list(options.values())
        for title, rows in sections.items():
            if rows:
                with formatter.section(title):
                    formatter.write_dl(rows)


class CompareCommand(PlainCommand):
    """Begins with an example, and lists the options by :data:`COMPARE_SECTIONS`."""

    sections = COMPARE_SECTIONS

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the help."""
        formatter.write(EXAMPLE)
        super().format_help(ctx, formatter)


def _name(argument: TyperArgument) -> str:
    return argument.metavar or str(argument.name).upper()


def _placeholder(python_type: re.Match[str]) -> str:
    return _PLACEHOLDERS[python_type[1].lower()]


class _TaskGroups(TyperGroup):
    """Lists the commands by task, each with the first paragraph of its help, wrapped instead of cut off."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        _set_summaries(self)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the command, and warn of the values that its parser will drop."""
        for option in _repeated_options(self, args):
            typer.echo(warning_line(f"{option} takes one value, so only the last one is used"), err=True)
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: Any) -> None:
        """Run the command. Typer would end it silently on Ctrl-C, which may have stopped a plugin that hangs."""
        try:
            super().invoke(ctx)
        except KeyboardInterrupt as interruption:
            typer.echo(str(interruption) or interrupted(interruption), err=True)
            raise typer.Exit(130) from None
        typer.echo(nl=False)  # flush now, since at exit it is too late to report a full disk

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the help, which begins with an example."""
        formatter.write(EXAMPLE)
        super().format_help(ctx, formatter)

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """Write one section per task. The types of the arguments differ between versions of typer."""
        width = max(map(len, self.commands))
        for task, names in COMMANDS_BY_TASK.items():
            rows = [(name.ljust(width), self.commands[name].short_help) for name in names]
            with formatter.section(task):
                formatter.write_dl(rows)


def _repeated_options(command: Any, words: list[str]) -> Iterator[str]:
    """Name the options that take one value, and occur several times in a command line."""
    if isinstance(command, TyperGroup):
        if words and words[0] in command.commands:
            yield from _repeated_options(command.commands[words[0]], words[1:])
        return
    names = [word.partition("=")[0] if word.startswith("--") else word[:2] for word in words]
    for option in command.params:
        if not isinstance(option, TyperOption) or option.multiple or option.is_flag:
            continue
        if sum(map(names.count, option.opts)) > 1:
            yield max(option.opts, key=len)


def _set_summaries(group: TyperGroup) -> None:
    for command in group.commands.values():
        command.short_help = (command.help or "").partition("\n\n")[0]
        if isinstance(command, TyperGroup):
            _set_summaries(command)


app = typer.Typer(
    cls=_TaskGroups,
    name="ksched",
    help="Scheduler research for Kubernetes: write a policy, replay a trace, compare.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # in 80 columns, the tables of rich leave 18 for a description
)


def _version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"ksched {__version__}")
        raise typer.Exit


@app.callback()
def _options(
    context: typer.Context,
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    warnings.showwarning = partial(_one_line_warning, set())
    context.with_resource(printing_once())


def _one_line_warning(
    printed: set[str],
    message: Warning | str,
    category: type[Warning],
    filename: str,
    lineno: int,
    file: object = None,
    line: object = None,
) -> None:
    """Print a warning without its source line, once: a command reads a policy's files several times."""
    from ksched.objects import ManifestWarning  # here, because it takes longer to import than --help should

    if issubclass(category, ManifestWarning | PluginWarning):
        if str(message) not in printed:
            typer.echo(warning_line(message), err=True)
        printed.add(str(message))
    else:
        typer.echo(f"{filename}:{lineno}: {category.__name__}: {message}", err=True)


app.command("run")(run.run)
app.command()(report.report)
app.command("compare", cls=CompareCommand)(run.compare)
app.command()(benchmark.benchmark)
app.command()(run.tune)
app.command()(capacity.capacity)
app.command()(play.play)
app.command()(explain.explain)
app.command()(snapshot.snapshot)
app.command()(record.record)
app.command()(serve.serve)
app.command()(scheduler.scheduler)
app.command()(scheduler.extender)
app.command()(diff.diff)
app.command()(explain.life)
app.command()(conformance.conformance)
app.command()(init.init)
app.add_typer(traces.app, name="traces")
app.add_typer(plugins.app, name="plugins")
app.add_typer(profile.app, name="profile")
app.add_typer(results.app, name="results")
for _group in (app, traces.app, plugins.app, profile.app, results.app):
    for _command in _group.registered_commands:
        if _command.cls is TyperCommand:
            _command.cls = PlainCommand

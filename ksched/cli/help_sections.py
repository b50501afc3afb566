"""Lay out a command's help: an example, and the parameters in sections, without Python's names of types."""

from __future__ import annotations

import re
from typing import Any, ClassVar

from typer.core import TyperArgument, TyperCommand

from ksched.cli.table_options import TABLE_FLAGS

EXAMPLE = "Example: ksched compare jobs.csv --nodes nodes.csv --policy mine.py\n"
COMPARE_SECTIONS = {
    "Policies": ("policy", "arg", "baseline", "rival"),
    "Workload and cluster": ("load", "quota", "autoscale", "price", "calls", "round_trips", "overrides", "data"),
    "Reading a job table": tuple(TABLE_FLAGS),
    "Metrics and evidence": ("metric", "energy", "draws", "until"),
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

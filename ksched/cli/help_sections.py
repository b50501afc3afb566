"""Divide the options of a command's help into sections."""

from __future__ import annotations

from typing import Any

from typer.core import TyperCommand

from ksched.cli.table_options import TABLE_FLAGS

COMPARE_SECTIONS = {
    "Policies": ("policy", "arg", "baseline", "rival"),
    "Workload and cluster": ("load", "quota", "autoscale", "price", "calls", "round_trips", "overrides", "data"),
    "Reading a job table": tuple(TABLE_FLAGS),
    "Metrics and evidence": ("metric", "energy", "draws", "until"),
    "Running": ("only", "dry_run", "jobs", "executor", "yes"),
    "Output": ("output", "figures", "verbose", "profile_plugins"),
}
"""The parameters of ``ksched compare``, by section."""


class CompareCommand(TyperCommand):
    """Lists the options by :data:`COMPARE_SECTIONS`. Typer's own panels need the tables of rich."""

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the sections. The types of the arguments differ between versions of typer."""
        rows = {parameter.name: parameter.get_help_record(ctx) for parameter in self.get_params(ctx)}
        sections = {"Arguments": [rows.pop("experiment")]}
        for title, names in COMPARE_SECTIONS.items():
            sections[title] = [rows.pop(name) for name in names]
        sections["Other options"] = list(filter(None, rows.values()))
        for title, section in sections.items():
            with formatter.section(title):
                formatter.write_dl(section)

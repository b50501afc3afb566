"""``ksched results``: list, compare and prune result directories."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from typer.core import TyperGroup

from ksched.common.terminal import Console, print_table, same_in_all
from ksched.errors import InputError, short_path

if TYPE_CHECKING:
    import pandas as pd

LIST = "list"
_LISTED = ("status", "kubernetes", "n_decisions", "wall_s", "max_rss_mib")
_LESS = ("max_rss_mib", "wall_s", "n_decisions", "kubernetes")
"""Columns dropped on a narrow terminal."""
_MIB = 1 << 20


class _ListByDefault(TyperGroup):
    """``ksched results DIR`` means ``ksched results list DIR``."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if args and args[0] not in self.commands and args[0] not in ctx.help_option_names:
            args = [LIST, *args]
        return super().parse_args(ctx, args)


app = typer.Typer(
    cls=_ListByDefault,
    no_args_is_help=True,
    help="List, filter, compare and prune results. 'ksched results DIR' is short for 'ksched results list DIR'.",
)

Directories = Annotated[list[Path], typer.Argument(metavar="DIR...", help="Result directories.")]
Only = Annotated[
    list[str] | None, typer.Option(metavar="AXIS=VALUE", help="Select runs; repeat to add values or axes.")
]
Metrics = Annotated[
    list[str] | None,
    typer.Option("--metric", metavar="NAME", help="Add this metric: a name, or file.py:function. May be repeated."),
]


@app.command(LIST)
def list_(
    directories: Directories,
    only: Only = None,
    status: Annotated[
        str | None,
        typer.Option(metavar="STATUS", help="Filter by status: done, failed, missing or stale (not in the plan)."),
    ] = None,
    metric: Metrics = None,
    by: Annotated[
        list[str] | None,
        typer.Option(metavar="AXIS", help="Axes to join directories on (default: all shared axes)."),
    ] = None,
) -> None:
    """List the runs of a directory, or join several directories on the axes they share."""
    from ksched.report.data.runs import results, side_by_side

    out = Console()
    if len(directories) > 1 and status is None:
        joined = side_by_side(directories, only=only or (), metrics=metric or (), by=by or ())
        print_table(out, list(map(str, joined.columns)), _cells(joined))
        _warn_about_windows(directories)
        return
    frame = results(*directories, only=only or (), status=status, metrics=metric or ())
    columns = list(frame.columns)
    axes, own = columns[: columns.index("run_id")], columns[columns.index("error") + 1 :]
    shown = frame[["run_id", *axes, *(name for name in _LISTED if name not in axes), *own]].copy()
    shown[axes] = shown[axes].fillna("any")  # a run has no value for an axis that does not affect it
    header, rows = list(map(str, shown.columns)), _cells(shown)
    same = [name for name in same_in_all(header, rows) if name in axes]
    print_table(out, header, rows, dispensable=(*(name for name in _LESS if name not in axes), *same))
    for row in frame[frame["status"] == "failed"].itertuples():
        out.print(f"{row.run_id}: {str(row.error).splitlines()[0]}", soft_wrap=True)
    counts = frame["status"].value_counts()
    out.print(", ".join(f"{counts[name]} {name}" for name in counts.index) or "no runs")
    _warn_about_windows(directories)


def _warn_about_windows(directories: list[Path]) -> None:
    from ksched.report.data.opening import open_results
    from ksched.report.data.windows import method_warnings

    for directory in directories:
        with suppress(InputError):  # a directory without finished runs is listed too
            for text in method_warnings(open_results(directory)):
                Console(stderr=True).print(f"! {short_path(directory)}: {text}", style="yellow", highlight=False)


@app.command()
def diff(
    one: Annotated[str, typer.Argument(metavar="RUN", help="DIR/runs/ID, DIR/ID, or DIR/axis=value,axis=value.")],
    other: Annotated[str, typer.Argument(metavar="RUN", help="The run to compare it with.")],
) -> None:
    """Show how the inputs of two runs differ: configuration, trace, plugin sources, ksched version and seed."""
    from ksched.report.data.runs import run_differences

    out = Console()
    frame = run_differences(one, other)
    if frame.empty:
        out.print("the same run: nothing that can change a result differs")
        return
    for row in frame.itertuples():
        out.print(f"{row.what}\n  {_cell(row.one)} | {_cell(row.other)}", highlight=False, soft_wrap=True)


@app.command()
def prune(
    directory: Annotated[Path, typer.Argument(help="A result directory.")],
    what: Annotated[
        list[str] | None,
        typer.Option(
            metavar="KIND",
            help="Remove only: stale (runs not in the current plan), failed (records of failed runs) or partial "
            "(files left by crashed processes).",
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="List the files without removing them.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask.")] = False,
) -> None:
    """Remove stale, failed and partial runs."""
    from ksched.experiments.prune import find_prunable, known_kinds
    from ksched.experiments.prune import prune as remove
    from ksched.experiments.store import ResultStore

    out = Console()
    store = ResultStore(directory)
    found = find_prunable(store, known_kinds(what or ()))
    for item in found:
        out.print(f"{item.kind:8} {short_path(item.path)}", highlight=False, soft_wrap=True)
    size = f"{len(found)} to remove, {sum(item.bytes for item in found) / _MIB:.1f} MiB"
    out.print(size if found else "nothing to remove")
    if dry_run or not found:
        return
    if not yes:
        typer.confirm("Remove them?", abort=True)
    removed = remove(store, found)
    out.print(f"{len(removed)} removed" + (", the others are in use" if len(removed) < len(found) else ""))


def _cells(frame: pd.DataFrame) -> list[list[str]]:
    return [list(map(_cell, row)) for row in frame.itertuples(index=False)]


def _cell(value: Any) -> str:
    if value is None or value != value:  # NaN
        return "-"
    if isinstance(value, float) and not value.is_integer():
        return f"{value:,.5g}"
    return f"{value:,.0f}" if isinstance(value, float) else str(value)

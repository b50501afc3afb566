"""``ksched conformance``: compare ksched with recorded kube-scheduler decisions."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TextIO

import typer

from ksched.cli.agreement_text import percent, print_table
from ksched.cli.control_plane_conformance import compare_replays, compare_scenarios, compare_sessions
from ksched.cli.options import KubernetesOption
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.conformance.run import Agreement, CaseResult, Difference

_FIRST = 10


def conformance(
    file: Annotated[
        Path,
        typer.Argument(metavar="FILE.jsonl.gz|DIR", help="Recorded decisions, one case per line, or a recorded trace."),
    ],
    out: Annotated[
        Path | None, typer.Option("--out", metavar="RESULTS", help="Write ksched's results in the format of 'expect'.")
    ] = None,
    tag: Annotated[
        list[str] | None, typer.Option("--tag", metavar="TAG", help="Select cases with this tag; repeatable.")
    ] = None,
    kubernetes: KubernetesOption = None,
    jobs: Annotated[int, typer.Option("--jobs", "-j", min=0, help="Worker processes; 0 for one per CPU.")] = 0,
    first: Annotated[int, typer.Option("--show", min=0, help="Maximum number of mismatches to show.")] = _FIRST,
    record: Annotated[
        int,
        typer.Option("--record", min=0, metavar="N", help="With DIR: first record N more real runs of each policy."),
    ] = 0,
) -> None:
    """Compare ksched with recordings of Kubernetes. Exit with 1 on a mismatch, and 2 if the input is unreadable.

    A file holds scheduling decisions, kube-apiserver sessions (requests and responses), or controller scenarios
    (requests and the resulting writes). A case that cannot be evaluated is a mismatch. --kubernetes defaults to the
    recorded version.

    A folder holds a trace and its runs on a real control plane, which are compared with simulated runs. --record needs
    etcd and the Kubernetes servers on PATH, and an idle machine.
    """
    if file.is_dir():
        if out or tag or kubernetes:
            raise InputError("--out, --tag and --kubernetes apply to a file of decisions", where=str(file))
        compare_replays(file, record=record, jobs=jobs)
        return
    if record:
        raise InputError("needs the folder of a trace, not a file", where="--record")
    recorded = _first_line(file)
    if "steps" in recorded:
        compare_sessions(file, set(tag or ()), first)
        return
    if "actions" in recorded:
        compare_scenarios(file, set(tag or ()), first)
        return
    from ksched.conformance.run import Agreement, run, select, version_of
    from ksched.experiments.executors import default_jobs

    lines = select(file, tag or ())
    version = kubernetes or version_of(lines)
    totals = Agreement()
    shown: list[CaseResult] = []
    with _results(out) as results:
        for result in _with_progress(run(lines, jobs=jobs or default_jobs(), kubernetes=version), len(lines)):
            totals.note(result)
            if results is not None:
                results.write(result.line + "\n")
            if not result.agrees and len(shown) < first:
                shown.append(result)
    _print_tags(totals)
    _print_parts(totals)
    for result in shown:
        _print_case(result)
    _print_verdict(totals, version, len(shown), out)
    if totals.agreeing != totals.cases:
        raise typer.Exit(1)


def _first_line(file: Path) -> dict[str, object]:
    from ksched.conformance.cases import read_cases

    line = next(iter(read_cases(file)), None)
    return line if isinstance(line, dict) else {}


@contextmanager
def _results(path: Path | None) -> Iterator[TextIO | None]:
    """Write the results file atomically."""
    if path is None:
        yield None
        return
    part = path.with_name(f".{path.name}.{os.getpid()}.part")
    try:
        stream = part.open("w", encoding="utf-8")
    except OSError as error:
        raise InputError(f"cannot be written: {error.strerror}", where=str(path)) from None
    try:
        with stream:
            yield stream
        part.replace(path)
    except OSError as error:
        raise InputError(f"cannot be written: {error.strerror}", where=str(path)) from None
    finally:
        part.unlink(missing_ok=True)


def _with_progress(result: Iterable[CaseResult], total: int) -> Iterator[CaseResult]:
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

    from ksched.common.terminal import Console

    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True)) as progress:
        task = progress.add_task("cases", total=total)
        wrong = 0
        for one in result:
            wrong += not one.agrees
            progress.update(task, advance=1, description=f"cases, {wrong} disagree" if wrong else "cases")
            yield one


def _print_tags(totals: Agreement) -> None:
    rows = [(tag, totals.tags_agreeing[tag], cases) for tag, cases in sorted(totals.tags.items())]
    print_table("tag", rows, "cases")


def _print_parts(totals: Agreement) -> None:
    """Print agreement per plugin, then for the whole profile."""
    alone = sorted((plugin, part) for part, plugin in totals.values if plugin)
    together = sorted((plugin, part) for part, plugin in totals.values if not plugin)
    print_table("plugin", [(plugin, *counts) for plugin, counts in totals.by_plugin().items() if plugin], "values")
    print_table("plugin and part", [_row(totals, f"{plugin} {part}", part, plugin) for plugin, part in alone], "values")
    print_table("whole decision", [_row(totals, part, part, plugin) for plugin, part in together], "values")


def _row(totals: Agreement, name: str, part: str, plugin: str) -> tuple[str, int, int]:
    return name, totals.values_agreeing[part, plugin], totals.values[part, plugin]


def _print_case(result: CaseResult) -> None:
    typer.echo(f"{result.case} [{', '.join(result.tags)}]")
    if result.error:
        typer.echo(f"  error: {result.error}")
    for difference in result.differences:
        _print_difference(difference)
    typer.echo("")


def _print_difference(difference: Difference) -> None:
    where = " ".join(part for part in (difference.plugin, difference.part, difference.where) if part)
    known = f"  (known deviation: {difference.deviation})" if difference.deviation else ""
    typer.echo(f"  {where}{known}")
    typer.echo(f"    kube-scheduler  {difference.expected}")
    typer.echo(f"    ksched          {difference.got}")


def _print_verdict(totals: Agreement, version: str, shown: int, out: Path | None) -> None:
    wrong = totals.cases - totals.agreeing
    values, agreeing = sum(totals.values.values()), sum(totals.values_agreeing.values())
    for name, cases in sorted(totals.deviations.items()):
        typer.echo(f"known deviation {name}: {cases:,} cases")
    if wrong > shown:
        typer.echo(f"({wrong - shown:,} more cases disagree; --show N shows more)")
    if totals.errors:
        typer.echo(f"{totals.errors:,} cases could not be evaluated")
    if out is not None:
        typer.echo(f"results written to {out}")
    typer.echo(f"simulated Kubernetes version {version}")
    typer.echo(
        f"{totals.agreeing:,} of {totals.cases:,} cases agree ({percent(totals.agreeing, totals.cases)} %), "
        f"{agreeing:,} of {values:,} values"
    )

"""``ksched conformance``: compare ksched with recordings of kube-scheduler, kube-apiserver and the controllers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TextIO

import typer

from ksched.cli.options import KubernetesOption
from ksched.common.ownership import OutputFile
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.testing.conformance.run import Agreement, CaseResult

_FIRST = 10
_MAX_DIFFERENCES = 10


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
    from ksched.experiments.executors import default_jobs
    from ksched.testing.conformance.run import Agreement, run, select, version_of

    lines = select(file, tag or ())
    version = kubernetes or version_of(lines)
    totals = Agreement()
    shown: list[CaseResult] = []
    with _results(out, file) as results:
        for result in _with_progress(run(lines, jobs=jobs or default_jobs(), kubernetes=version), len(lines)):
            totals.note(result)
            if results is not None:
                results.write(result.line + "\n")
            if not result.agrees and len(shown) < first:
                shown.append(result)
    print_table("tag", [(tag, totals.tags_agreeing[tag], n) for tag, n in sorted(totals.tags.items())], "cases")
    _print_parts(totals)
    for result in shown:
        _print_case(result)
    _print_verdict(totals, version, len(shown), out)
    if totals.agreeing != totals.cases:
        raise typer.Exit(1)


def _first_line(file: Path) -> dict[str, object]:
    from ksched.testing.conformance.cases import read_cases

    line = next(iter(read_cases(file)), None)
    return line if isinstance(line, dict) else {}


@contextmanager
def _results(path: Path | None, cases: Path) -> Iterator[TextIO | None]:
    """Write the results file atomically."""
    if path is None:
        yield None
        return
    with OutputFile(path, inputs=[cases]).replacing() as part, part.open("w", encoding="utf-8") as stream:
        yield stream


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


def _print_parts(totals: Agreement) -> None:
    """Print agreement per plugin, then for the whole profile."""
    parts = sorted((name, part, totals.values_agreeing[part, name], n) for (part, name), n in totals.values.items())
    print_table("plugin", [(plugin, *counts) for plugin, counts in totals.by_plugin().items() if plugin], "values")
    print_table("plugin and part", [(f"{name} {part}", agree, n) for name, part, agree, n in parts if name], "values")
    print_table("whole decision", [(part, agree, n) for name, part, agree, n in parts if not name], "values")


def _print_case(result: CaseResult) -> None:
    typer.echo(f"{result.case} [{', '.join(result.tags)}]")
    if result.error:
        typer.echo(f"  error: {result.error}")
    for difference in result.differences:
        where = " ".join(part for part in (difference.plugin, difference.part, difference.where) if part)
        known = f"  (known deviation: {difference.deviation})" if difference.deviation else ""
        typer.echo(f"  {where}{known}")
        typer.echo(f"    kube-scheduler  {difference.expected}")
        typer.echo(f"    ksched          {difference.got}")
    typer.echo("")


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


def compare_sessions(file: Path, tags: set[str], most: int) -> None:
    """Send recorded requests to the modelled api-server. Show up to ``most`` differences, and exit with 1 if any."""
    from ksched.testing.conformance.recordings import read_sessions
    from ksched.testing.conformance.sessions import DEVIATIONS, SessionAgreement, replay

    sessions = [session for session in read_sessions(file) if not tags or tags & set(session.get("tags", ()))]
    totals = SessionAgreement()
    deviations: Counter[str] = Counter()
    wrong = 0
    for answered in replay(sessions):
        totals.note(answered)
        if answered.agrees:
            continue
        wrong += 1
        deviations[answered.deviation] += 1
        if wrong <= most:
            known = f"  (known deviation: {answered.deviation})" if answered.deviation else ""
            typer.echo(f"{answered.session} step {answered.step}: {answered.request}{known}")
            for difference in answered.differences[:_MAX_DIFFERENCES]:
                typer.echo(f"  {difference}")
    for group in ("verb", "resource", "tag"):
        rows = [
            (name, totals.agreeing[group, name], count) for (of, name), count in totals.total.items() if of == group
        ]
        print_table(group, sorted(rows), "requests")
    for name, why in ((deviation.name, deviation.why) for deviation in DEVIATIONS):
        if deviations[name]:
            typer.echo(f"known deviation {name}: {deviations[name]} requests; {why}")
    agreeing, total = totals.agreeing["all", ""], totals.total["all", ""]
    typer.echo(f"{agreeing:,} of {total:,} responses match the recording ({percent(agreeing, total)} %)")
    if agreeing != total or not total:
        raise typer.Exit(1)


def compare_scenarios(file: Path, tags: set[str], most: int) -> None:
    """Replay recorded scenarios and compare their writes. Exit with 1 if one differs."""
    from ksched.testing.conformance.histories import field_differences
    from ksched.testing.conformance.scenarios import check_scenario, read_scenarios

    totals: dict[str, Counter[tuple[str, bool]]] = {"kind": Counter(), "tag": Counter()}
    scenarios: Counter[bool] = Counter()
    for scenario, runs in read_scenarios(file).items():
        if tags and not tags & set(runs[0]["tags"]):
            continue
        compared = check_scenario(runs)
        scenarios[all(one.difference is None for one in compared)] += 1
        for one in compared:
            agrees = one.difference is None
            totals["kind"][one.label.partition("/")[0], agrees] += 1
            totals["tag"].update((tag, agrees) for tag in runs[0]["tags"])
            if one.difference is not None and most > 0:
                most -= 1
                typer.echo("\n    ".join([f"{scenario} {one.label} {one.part}:", *field_differences(*one.difference)]))
    for title, counted in totals.items():
        names = sorted({name for name, _ in counted})
        print_table(
            title,
            [(name, counted[name, True], counted[name, True] + counted[name, False]) for name in names],
            "final states and histories",
        )
    typer.echo(f"{scenarios[True]} of {scenarios.total()} scenarios agree")
    if scenarios[False] or not scenarios:
        raise typer.Exit(1)


def compare_replays(folder: Path, *, record: int, jobs: int) -> None:
    """Print real and simulated figures of a trace. Exit code 1 if the realistic preset misses a mean wait."""
    from ksched.common import terminal
    from ksched.testing.conformance import replays

    for file in replays.record(folder, record) if record else ():
        typer.echo(f"recorded {file}")
    runs = replays.compare(folder, jobs=jobs or None, progress=True)
    rows, missed = [], []
    for policy in runs.loc[runs["source"] == replays.REAL, "policy"].unique():
        of_policy = runs[runs["policy"] == policy]
        real = of_policy.loc[of_policy["source"] == replays.REAL, "wait"]
        for source in (replays.REAL, *replays.PRESETS):
            chosen = of_policy[of_policy["source"] == source]
            wait, makespan, attempts, preempted = chosen[list(replays.FIGURES)].mean()
            spread = f"{chosen['wait'].min():.2f} to {chosen['wait'].max():.2f}"
            error = "" if source == replays.REAL else f"{wait / real.mean() - 1:+.1%}"
            figures = f"{wait:.2f}", spread, error, f"{makespan:.1f}", f"{attempts:,.0f}", f"{preempted:.1f}"
            rows.append((policy, source, str(len(chosen)), *figures))
            if source == "realistic" and not replays.agrees(wait, real):
                missed.append(policy)
    header = ("policy", "source", "runs", "wait (s)", "range", "error", "makespan (s)", "attempts", "preempted")
    terminal.print_table(terminal.Console(highlight=False), header, rows)
    criterion = f"within {replays.TOLERANCE:.0%} of the real one, or within the range of the real runs"
    if missed:
        typer.echo(f"with the realistic preset, the mean wait of {', '.join(missed)} is not {criterion}")
        raise typer.Exit(1)
    typer.echo(f"with the realistic preset, every mean wait is {criterion}")


def print_table(title: str, rows: Iterable[tuple[str, int, int]], what: str) -> None:
    from rich.table import Table

    from ksched.common.terminal import Console

    table = Table(box=None, header_style="bold")
    table.add_column(title)
    for column in ("agree", what, "%"):
        table.add_column(column, justify="right")
    for name, agreeing, compared in rows:
        style = None if agreeing == compared else "bold red"
        table.add_row(name, f"{agreeing:,}", f"{compared:,}", percent(agreeing, compared), style=style)
    if table.row_count:
        console = Console(highlight=False)
        console.print(table)
        console.print()


def percent(agreeing: int, compared: int) -> str:
    """Format a percentage with two decimals, never rounding up to 100."""
    return f"{agreeing * 10_000 // max(compared, 1) / 100:.2f}"

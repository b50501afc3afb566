"""``ksched conformance`` for the control plane: kube-apiserver's responses and the controllers' writes."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import typer

from ksched.cli.agreement_text import percent, print_table

_MOST_DIFFERENCES = 10


def compare_sessions(file: Path, tags: set[str], most: int) -> None:
    """Send recorded requests to the modelled api-server. Shows ``most`` differences; exit code 1 if there are any."""
    from ksched.conformance.recordings import read_sessions
    from ksched.conformance.sessions import DEVIATIONS, SessionAgreement, replay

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
            for difference in answered.differences[:_MOST_DIFFERENCES]:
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
    """Replay recorded scenarios and compare all that was written. Exit code 1 if one does not agree."""
    from ksched.conformance.histories import field_differences
    from ksched.conformance.scenarios import check_scenario, read_scenarios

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
    from ksched.cli import wide_table
    from ksched.common.terminal import Console
    from ksched.conformance import replays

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
    wide_table.print_table(Console(highlight=False), header, rows)
    criterion = f"within {replays.TOLERANCE:.0%} of the real one, or within the range of the real runs"
    if missed:
        typer.echo(f"with the realistic preset, the mean wait of {', '.join(missed)} is not {criterion}")
        raise typer.Exit(1)
    typer.echo(f"with the realistic preset, every mean wait is {criterion}")

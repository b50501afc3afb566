"""Terminal output of ``ksched diff``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pandas as pd
from rich.table import Table
from rich.text import Text

from ksched.common.points import points_text
from ksched.common.terminal import Console, indented, plain_table
from ksched.objects.resources import CPU, MEMORY, shown

if TYPE_CHECKING:
    from ksched.experiments.inspection.diff import DecisionDiff, RunDiff

_TITLE = "bold"
_UNITS = {"cpu_milli": CPU, "memory_b": MEMORY}
_OUTCOMES = {
    "scheduled_only_in_a": "scheduled under a only",
    "scheduled_only_in_b": "scheduled under b only",
    "on_another_node": "on another node",
    "at_another_time": "on the same node at another time",
    "other_outcome": "with another outcome",
    "only_in_a": "exist in a only",
    "only_in_b": "exist in b only",
}


def print_diff(found: RunDiff, *, limit: int) -> None:
    """Print ``found``, listing at most ``limit`` pods."""
    console = Console(highlight=False, soft_wrap=False)
    for side, run in (("a", found.a), ("b", found.b)):
        console.print(Text(f"{side}: {run.label} (run {run.run_id})"))
    for note in dict.fromkeys([*found.notes, *(note for decision in found.decisions for note in decision.notes)]):
        console.print(Text(note, style="dim"))
    if found.repeats_omitted:
        console.print(Text("Repeated failures are not counted, unless both runs have `decisions: all`.", style="dim"))
    if found.differing == 0:
        console.print(Text("\nno decision differs", style=_TITLE))
    for number, decision in enumerate(found.decisions, start=1):
        console.print(Text(f"\nDiffering decision {number} of {found.differing}", style=_TITLE))
        _print_decision(console, decision)
    _print_outcomes(console, found, limit)


def _print_decision(console: Console, decision: DecisionDiff) -> None:
    for side, choice, number in zip("ab", (decision.a, decision.b), decision.numbers, strict=True):
        outcome = "never decided" if choice is None else f"decision {number}: {choice}"
        console.print(Text(f"  {side}: {outcome}"))
    for node, sides in decision.state.items():
        same = sides[0] == sides[1]
        for side, free in zip("ab", sides, strict=True):
            if side == "a" or not same:
                console.print(Text(f"  free on {node}{'' if same else f' in {side}'}: {_amounts(free)}", style="dim"))
    if decision.rows:
        for side in "ab":
            console.print()
            console.print(indented(_scores(side, decision)))


def _amounts(free: dict[str, int]) -> str:
    names = {name: name.removesuffix("_milli").removesuffix("_b") for name in free}
    return ", ".join(f"{names[name]} {shown(_UNITS.get(name, name), n)}" for name, n in free.items()) or "no such node"


def _scores(side: str, decision: DecisionDiff) -> Table:
    """Tabulate one policy's scores, one column per plugin."""
    evaluations = [(row.node, row.policy if side == "a" else row.baseline) for row in decision.rows]
    plugins = list(dict.fromkeys(plugin for _, evaluation in evaluations for plugin in evaluation.scores))
    choice = decision.a if side == "a" else decision.b
    table = plain_table(f"{side}: node", numbers=("total", *plugins))
    table.add_column("", min_width=1)  # if it is empty, rich would take its width from the numbers
    for node, evaluation in evaluations:
        scores = evaluation.scores
        points = [points_text(scores[plugin].points) if plugin in scores else "" for plugin in plugins]
        total = "" if evaluation.total is None else points_text(evaluation.total)
        why = evaluation.reason or ("" if evaluation.looked_at else "not evaluated")
        style = "green" if choice is not None and node == choice.node else None
        table.add_row(node, total, *points, why, style=style)
    return table


def _print_outcomes(console: Console, found: RunDiff, limit: int) -> None:
    console.print(Text(f"\nConsequences: {len(found.pods)} of {found.counts['pods']} pods differ", style=_TITLE))
    for key, words in _OUTCOMES.items():
        if found.counts[key]:
            console.print(f"  {found.counts[key]} {words}")
    if found.pods.empty:
        return
    table = plain_table("pod", "a: node", "at", "outcome", "b: node", "at", "outcome")
    for row in found.pods.head(limit).to_dict("records"):
        name = row["pod_a"] if pd.notna(row["pod_a"]) else row["pod_b"]
        table.add_row(name, *(cell for side in "ab" for cell in _cells(row, side)))
    console.print()
    console.print(indented(table))
    if len(found.pods) > limit:
        console.print(f"  ... and {len(found.pods) - limit} more (--limit {len(found.pods)})")


def _cells(row: dict[Any, Any], side: str) -> tuple[str, str, str]:
    node, at, outcome = (row[f"{name}_{side}"] for name in ("node", "t_scheduled_us", "outcome"))
    when = f"{at / 1e6:g} s" if pd.notna(at) else ""
    return (str(node) if pd.notna(node) else "", when, str(outcome) if pd.notna(outcome) else "")

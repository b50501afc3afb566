"""Terminal output of ``ksched diff``."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any

import pandas as pd
from rich.text import Text

from ksched.common.points import points_text
from ksched.common.terminal import Console, indented, plain_table
from ksched.experiments.inspection.divergence import is_tie
from ksched.objects.resources import CPU, MEMORY, shown

if TYPE_CHECKING:
    from ksched.experiments.inspection.diff import DecisionDiff, Judgement, RunDiff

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
                where = "" if same else f" in run {side}"
                console.print(Text(f"  free on {node}{where}: {_amounts(free)}", style="dim"))
    if not decision.rows:
        return
    of_a = {row.node: row.policy for row in decision.rows}
    of_b = {row.node: row.baseline for row in decision.rows}
    chosen_a, chosen_b = (choice and choice.node for choice in (decision.a, decision.b))
    if of_a == of_b:
        _print_scores(console, "a and b", of_a, {chosen_a, chosen_b})
    else:
        _print_scores(console, "a", of_a, {chosen_a})
        _print_scores(console, "b", of_b, {chosen_b})
    if is_tie(decision.rows, (chosen_a, chosen_b)):
        console.print(f"  This is a tie: each policy gives {chosen_a} and {chosen_b} the same total.", markup=False)


def _amounts(free: dict[str, int]) -> str:
    names = {name: name.removesuffix("_milli").removesuffix("_b") for name in free}
    return ", ".join(f"{names[name]} {shown(_UNITS.get(name, name), n)}" for name, n in free.items()) or "no such node"


def _print_scores(
    console: Console, side: str, by_node: Mapping[str, Judgement], chosen: Collection[str | None]
) -> None:
    """Print a policy's points, with a column for each plugin that tells the nodes apart."""
    points: dict[str, dict[str, str]] = {}
    for node, evaluation in by_node.items():
        for plugin, score in evaluation.scores.items():
            points.setdefault(plugin, {})[node] = points_text(score.points)
    plugins = [plugin for plugin, own in points.items() if len(set(own.values())) > 1]
    table = plain_table(f"{side}: node", numbers=("total", *plugins))
    table.add_column("", min_width=1)  # if it is empty, rich would take its width from the numbers
    for node, evaluation in by_node.items():
        total = "" if evaluation.total is None else points_text(evaluation.total)
        why = evaluation.reason or ("" if evaluation.looked_at else "not evaluated")
        cells = [points[plugin].get(node, "") for plugin in plugins]
        table.add_row(node, total, *cells, why, style="green" if node in chosen else None)
    console.print()
    console.print(indented(table))
    if equal := [f"{plugin} {max(own.values())}" for plugin, own in points.items() if plugin not in plugins]:
        console.print(Text(f"  equal on these nodes: {', '.join(equal)}", style="dim"))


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

"""Format an explanation for a terminal: rejections by filter, every plugin's scores, and the chosen node.

Rejections are grouped by filter and reason, since a large cluster has many nodes but few reasons. The ranking shows
only points; their calculation is shown for the chosen node and the runner-up.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from ksched.common import nouns
from ksched.common.points import points_text
from ksched.common.terminal import Console, indented, plain_table
from ksched.experiments.inspection.manifests.missing import command
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.framework.explain.lead import lead_of
from ksched.framework.explain.obstacles import CHOOSING_FILTERS
from ksched.framework.status import Code

if TYPE_CHECKING:
    import pandas as pd

    from ksched.framework.explain.explanation import Explanation
    from ksched.framework.explain.obstacles import Obstacle

_DETAILED = 2
"""The number of nodes whose scores are shown in detail, unless the user names some."""
_HEADER_WIDTH = 12
_TITLE = "bold"
_NUMBER_COLUMNS = ("raw", "normalised", "weight", "points")


def print_explanation(explanation: Explanation, wanted: frozenset[str], *, limit: int, seed: int | None) -> None:
    """Print an explanation for the ``wanted`` nodes, with at most ``limit`` nodes per list.

    A user-supplied ``seed`` is shown if it broke a tie.
    """
    console = Console(highlight=False, soft_wrap=False)
    if isinstance(explanation, StoredExplanation):
        _print_stored(console, explanation, wanted, limit)
        return
    feasible = int(explanation.feasible.sum())
    console.print(Text(explanation.answer, style=_TITLE))
    for warning in explanation.remarks:
        console.print(Text(f"- {warning}"))
    _print_missing(console, explanation)
    _title(console, f"{explanation.pod.key}: {nouns.count(len(explanation.nodes), 'node')}, {feasible} feasible")
    for note in (*explanation.notes, *_left_out(explanation)):
        console.print(Text(note, style="dim"))
    _print_rejections(console, explanation, wanted, limit)
    _print_obstacles(console, explanation)
    _print_scores(console, explanation, wanted, limit)
    console.print()
    console.print(_choice(explanation, seed))


def _print_stored(console: Console, explanation: StoredExplanation, wanted: frozenset[str], limit: int) -> None:
    decision = explanation.decision
    console.print(Text(explanation.answer, style=_TITLE))
    is_counted = decision.feasible or decision.node is None  # an external scheduler reports no count
    feasible = f", {decision.feasible} feasible" if is_counted else ""
    _title(console, f"{explanation.pod.key}: {nouns.count(decision.nodes, 'node')}{feasible}")
    for note in explanation.notes:
        console.print(Text(note, style="dim"))
    if decision.rejections:
        _title(console, "Rejected")
    # A node is counted for its first rejection, so the other filters reject nodes that the pod selects and tolerates.
    for each in sorted(decision.rejections, key=lambda rejection: rejection.plugin in CHOOSING_FILTERS):
        console.print(
            Text.assemble("  ", (each.plugin, "yellow"), f": {each.reason} ({nouns.count(each.nodes, 'node')})")
        )
    ranking = explanation.ranking()
    shown = ranking[ranking["node"].isin(wanted)]
    if not shown.empty:
        _title(console, "Points, best node first")
        console.print(_ranking_table(explanation, shown.head(limit), console.width))
    if wanted != set(explanation.nodes) and (unranked := wanted - set(shown["node"])):
        console.print(Text(f"\nNo points are stored for {', '.join(sorted(unranked))}."))


def _left_out(explanation: Explanation) -> Iterator[str]:
    count = int((~explanation.looked_at).sum())
    if explanation.via_nominated:
        yield "the pod is nominated to a node that fits; no other was evaluated"
    elif count:
        skipped = nouns.count(count, "node")
        yield f"{skipped} not evaluated or scored, because the percentageOfNodesToScore limit was reached"


def _print_missing(console: Console, explanation: Explanation) -> None:
    if not explanation.missing:
        return
    for one in explanation.missing:
        console.print(Text(f"- {one}", style="yellow"))
    console.print(Text(f"  {command(explanation.missing)}, then add -f more.json"), soft_wrap=True)


def _print_obstacles(console: Console, explanation: Explanation) -> None:
    for node, obstacles in (explanation.obstacles or explanation.nearest).items():
        _title(console, f"To fit on {node}")
        if not obstacles:
            console.print(Padding("nothing has to change: no filter rejects the pod there", (0, 0, 0, 2)))
        for obstacle in obstacles:
            for remedy in obstacle.remedies:
                line = Text.assemble((obstacle.plugin, "yellow"), f": {remedy}")
                console.print(indented(line))
        if node in explanation.another_node:
            console.print(indented(_another(obstacles, explanation.another_node[node])))


def _another(here: Iterable[Obstacle], there: Iterable[Obstacle]) -> Text:
    """Describe whether an empty copy of the node would fit the pod."""
    known = {obstacle.plugin for obstacle in here}
    new = "; ".join(obstacle.remedies[0] for obstacle in there if obstacle.plugin not in known)
    if not there:
        return Text("Or add a node of the same type: the pod would fit there.")
    return Text("Adding a node of the same type would not help" + (f": {new}" if new else "."))


def _print_rejections(console: Console, explanation: Explanation, wanted: frozenset[str], limit: int) -> None:
    rejections = explanation.rejections()
    rejections = rejections[rejections["node"].isin(wanted)]
    if rejections.empty:
        return
    _title(console, "Rejected")
    by_reason = rejections.groupby(["plugin", "reason", "code"])
    intended = explanation.intended
    groups = []
    for key, group in by_reason:
        names = sorted(group["node"], key=lambda name: name not in intended)
        groups.append((tuple(map(str, key)), names))
    groups.sort(key=lambda group: (intended.isdisjoint(group[1]), -len(group[1]), group[0]))
    for (plugin, reason, code), names in groups:
        line = Text.assemble((plugin, "yellow"), f": {reason}")
        if code == Code.UNSCHEDULABLE_AND_UNRESOLVABLE.value:
            line.append("; evicting pods would not help", style="dim")
        console.print(indented(line))
        more = f", and {len(names) - limit} more (--limit {len(names)})" if len(names) > limit else ""
        listed = Text(f"{nouns.count(len(names), 'node')}: {', '.join(names[:limit])}{more}")
        console.print(indented(listed, 6))


def _print_scores(console: Console, explanation: Explanation, wanted: frozenset[str], limit: int) -> None:
    ranking = explanation.ranking()
    shown = ranking[ranking["node"].isin(wanted)]
    if shown.empty or explanation.on_every_node:
        return
    if not explanation.scores:
        console.print("\nNo plugin scores this pod; all feasible nodes tie.")
        return
    detailed = _detailed(explanation, shown, whole=len(shown) == len(ranking))
    if len(shown) > len(detailed):
        _title(console, "Points, best node first")
        # The chosen node comes first among equals.
        order = shown.sort_values("node", key=lambda names: names != explanation.decision.node, kind="stable")
        console.print(_ranking_table(explanation, order.head(limit), console.width))
        if len(shown) > limit:
            console.print(f"... and {len(shown) - limit} more (--limit {len(shown)})")
    _title(console, "Scores: points = normalised x weight")
    console.print(_detail_table(explanation, detailed))
    if explanation.skipped_scores:
        console.print(Text(f"skipped for this pod: {', '.join(explanation.skipped_scores)}", style="dim"))


def _title(console: Console, text: str) -> None:
    console.print()
    console.print(Text(text, style=_TITLE))


def _detailed(explanation: Explanation, shown: pd.DataFrame, *, whole: bool) -> list[str]:
    """Return the nodes to show in detail: those the user named, or else the chosen one and the runner-up."""
    names: list[str] = shown["node"].tolist()
    if not whole:
        return names
    names.sort(key=lambda name: name != explanation.decision.node)
    return names[:_DETAILED]


def _ranking_table(explanation: Explanation, shown: pd.DataFrame, width: int) -> RenderableType:
    plugins = [detail.plugin for detail in explanation.scores]
    longest = max(len(name) for name in shown["node"])
    fits = 2 + longest + len("total") + sum(2 + len(plugin) for plugin in plugins) <= width
    table = plain_table("node", numbers=(name if fits else fold(name, _HEADER_WIDTH) for name in ("total", *plugins)))
    for node, *points in shown.itertuples(index=False):
        style = "green" if node == explanation.decision.node else None
        table.add_row(Text(node), *map(points_text, points), style=style)
    return indented(table)


def _detail_table(explanation: Explanation, names: list[str]) -> RenderableType:
    scores = explanation.score_table()
    table = plain_table("node", "plugin", numbers=_NUMBER_COLUMNS)
    for name in names:
        style = "green" if name == explanation.decision.node else ""
        label = name
        mine = scores[scores["node"] == name]
        for _, plugin, raw, normalized, weight, points in mine.itertuples(index=False):
            table.add_row(Text(label, style=style), plugin, *map(points_text, (raw, normalized, weight, points)))
            label = ""
        total = Text(points_text(mine["points"].sum()), style=style or "bold")
        table.add_row("", Text("total", style=style), "", "", "", total)
    return indented(table)


def fold(name: str, width: int) -> str:
    """Wrap a CamelCase name at about ``width``: "NodeResourcesFit" -> "NodeResources", "Fit"."""
    lines = [""]
    for word in re.findall(r"[A-Z]*[^A-Z]+|[A-Z]+", name):
        if lines[-1] and len(lines[-1]) + len(word) > width:
            lines.append("")
        lines[-1] += word
    return "\n".join(lines)


def _choice(explanation: Explanation, seed: int | None) -> Text:
    decision = explanation.decision
    if explanation.refused is not None:
        return Text.assemble(("not created", "bold red"), f": {explanation.refused}")
    if explanation.gated is not None:
        return Text.assemble(("not tried", "bold red"), f": {'; '.join(explanation.gated.reasons)}")
    if explanation.on_every_node and decision.node is not None:
        return Text.assemble(("a pod each", "bold green"), f" on {nouns.count(decision.feasible, 'node')}")
    if any(one.decisive for one in explanation.missing):
        return Text.assemble(("no result", "bold red"), " without the missing objects")
    if explanation.bound_to is not None and decision.node != explanation.bound_to:
        now = decision.node or f"none: {decision.message()}"
        return Text.assemble(
            ("bound", "bold green"), f" to {explanation.bound_to}; the scheduler would now choose {now}"
        )
    if decision.node is None:
        return Text.assemble(("no node", "bold red"), f": {decision.message()}")
    if explanation.in_run:
        return Text.assemble(("in this run", "bold"), f" the pod {explanation.in_run}")
    text = Text.assemble(("chosen", "bold green"), f": {decision.node}")
    if explanation.planned_by and not explanation.via_nominated:
        return text.append(f", planned by {explanation.planned_by}")
    if decision.feasible == 1:
        return text.append(", the only feasible node")
    assert decision.score is not None
    total = points_text(decision.score)
    if decision.tied > 1:
        by = "" if seed is None else f" (seed {seed})"
        return text.append(f", drawn{by} from {nouns.count(decision.tied, 'node')} with {total} points")
    lead = lead_of(decision)
    ahead = points_text(lead.points) if lead.points else "slightly"  # the totals are rounded
    return text.append(f" with {total} points, {ahead} ahead of {lead.runner_up}")

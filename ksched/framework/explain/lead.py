"""The chosen node's lead over the runner-up, for explanations and for the log of a real scheduler."""

from __future__ import annotations

from typing import NamedTuple

from ksched.common.points import points_text
from ksched.framework.decisions import Decision


class Lead(NamedTuple):
    """The next best node, and the points by which the chosen node is ahead of it, in total and for each plugin."""

    runner_up: str
    points: float
    by_plugin: dict[str, float]


def lead_of(decision: Decision) -> Lead:
    """Return the lead in a decision that has at least two candidates. The largest differences come first."""
    best, second = decision.top[:2]
    differences = {plugin: points - second.scores[plugin] for plugin, points in best.scores.items()}
    plugins = [plugin for plugin, difference in differences.items() if difference]
    plugins.sort(key=lambda plugin: -abs(differences[plugin]))
    return Lead(second.node, best.total - second.total, {plugin: differences[plugin] for plugin in plugins})


def describe_lead(decision: Decision) -> str:
    """Say why a decision chose its node: "14 points ahead of n1 (NodeResourcesFit +14)"."""
    if decision.feasible == 1:
        return "the only feasible node"
    if decision.tied > 1:
        return f"one of {decision.tied} equally good nodes"
    if len(decision.top) < 2:
        return "chosen without scores"
    lead = lead_of(decision)
    if not lead.points:  # the totals are rounded
        return f"slightly ahead of {lead.runner_up}"
    unit = "point" if lead.points == 1 else "points"
    detail = ", ".join(f"{plugin} {points_text(points, '+')}" for plugin, points in lead.by_plugin.items())
    return f"{points_text(lead.points)} {unit} ahead of {lead.runner_up} ({detail})"

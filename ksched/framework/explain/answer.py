"""Summarize an explanation in one sentence."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.common.nouns import count
from ksched.framework.explain.obstacles import distinct, first
from ksched.objects import CPU, PODS, shown
from ksched.objects.wellknown import FINISHED

if TYPE_CHECKING:
    from ksched.framework.explain.explanation import Explanation
    from ksched.framework.explain.obstacles import Shortage


def answer(explanation: Explanation) -> str:
    """State where the pod is placed, or why it is pending."""
    name, node = explanation.title or explanation.pod.key, explanation.decision.node
    if explanation.refused is not None:
        return f"the api-server refuses {name}: {explanation.refused}"
    if explanation.gated is not None:
        gates = ", ".join(gate.name or "" for gate in explanation.pod.spec.scheduling_gates)
        if not gates:
            return f"{name} is held back before the scheduling queue: {'; '.join(explanation.gated.reasons)}"
        return f"{name} is gated: the scheduler ignores it until its scheduling gate {gates} is removed"
    blind = next((str(one) for one in explanation.missing if one.decisive), None)
    if blind is not None:
        return f"cannot explain {name} yet: {blind}"
    if explanation.pod.pod.status.phase in FINISHED:
        status = explanation.pod.pod.status
        reason = ": ".join(part for part in (status.phase, status.reason, status.message) if part)
        return f"{name} has ended ({reason}) and no longer holds resources"
    if explanation.not_started is not None:
        return f"{name} is bound to {explanation.bound_to} and does not start: {explanation.not_started}"
    if explanation.bound_to is not None:
        if node == explanation.bound_to:
            return (
                f"{name} is on {explanation.bound_to}, where the scheduler would put it now too: {_lead(explanation)}"
            )
        now = f"choose {node}: {_lead(explanation)}" if node else f"find no node: {_cause(explanation)}"
        return (
            f"{name} is on {explanation.bound_to} and stays there (spec.nodeName is set); the scheduler would now {now}"
        )
    if node is not None and explanation.on_every_node:
        return f"{name} {_everywhere(explanation)}"
    if node is not None and explanation.in_run:
        return f"{name} {explanation.in_run}; by itself it would go to {node}"
    if node is not None:
        return f"{name} goes to {node}: {_lead(explanation)}"
    preemption = ""
    if explanation.decision.nominated_node and explanation.decision.victims:
        victims = ", ".join(explanation.decision.victims)
        preemption = f"; preemption frees capacity on {explanation.decision.nominated_node} by evicting {victims}"
    return f"{name} is pending: {_cause(explanation)}{preemption}"


def _cause(explanation: Explanation) -> str:
    status = explanation.pre_filter.status
    if status is not None:
        return "; ".join(status.reasons)
    total = len(explanation.nodes)
    if not explanation.considered.any():
        names = ", ".join(sorted(explanation.pre_filter.node_names or ()))
        return f"it may only run on {names}, and there is no such node" if names else "its node affinity admits no node"
    everywhere = distinct(name for name, statuses in explanation.statuses.items() if None not in statuses)
    if explanation.shortage is not None:
        others = [name for name in everywhere if name != "NodeResourcesFit"]
        too = f"; every node fails {' and '.join(others)} too" if others else ""
        return _short_of(explanation, explanation.shortage) + too
    if everywhere and total > 1:
        node, obstacles = next(iter(explanation.nearest.items()))
        remedy = next((o.remedies[0] for o in obstacles if o.plugin == everywhere[0]), "")
        return f"all {total} nodes fail {everywhere[0]}; on {node}, {remedy}"
    start = "the only node is" if total == 1 else f"the nearest of {total} nodes is"
    return _elsewhere(explanation, start, ": ") or explanation.decision.message()


def _short_of(explanation: Explanation, short: Shortage) -> str:
    """Describe the insufficient resource, and the obstacles on nodes that have enough of it."""
    total, resource = len(explanation.nodes), short.resource
    wanted, free = _amount(resource, short.wanted), _amount(resource, short.free)
    # If the pod selects its nodes by name, the others need no explanation.
    others = short.nodes < total and bool(explanation.considered.all())
    detail = _elsewhere(explanation, "; elsewhere, as on", without=short.node) if others else ""
    if short.nodes == 1 < total:
        has = f"{free} {resource} free and the pod requests {wanted}"
        has = "no free pod slot" if resource == PODS else has
        return f"{short.node}, the only eligible node, has {has}{detail}"
    none = "no node" if short.nodes == total else f"none of the {short.nodes} eligible nodes"
    if resource == PODS:
        return f"{none} has a free pod slot: {short.node} allows {short.largest}{detail}"
    if not short.largest:
        instead = f", but there is {first(list(short.instead))}" if short.instead else ""
        return f"{none} offers {resource}{instead}{detail}"
    if short.wanted > short.largest:
        return f"{none} has {wanted} {resource}: the largest has {_amount(resource, short.largest)}{detail}"
    return f"{none} has {wanted} {resource} free; the nearest is {short.node} with {free}{detail}"


def _amount(resource: str, value: int) -> str:
    return str(value // 1000) if resource == CPU and value % 1000 == 0 else shown(resource, value)


def _elsewhere(explanation: Explanation, start: str, then: str = ", ", without: str | None = None) -> str:
    """Return the first obstacle on the nearest node."""
    for node, obstacles in explanation.nearest.items():
        if obstacles and node != without:
            apart = distinct(obstacle.plugin for obstacle in obstacles)
            more = sum(len(obstacle.remedies) for obstacle in obstacles if obstacle.plugin in apart) - 1
            return f"{start} {node}{then}{obstacles[0].remedies[0]}" + (f" (and {more} more)" if more else "")
    return ""


def _everywhere(explanation: Explanation) -> str:
    """Describe how many nodes can run a DaemonSet's pods, and why the others cannot."""
    total, rejected = len(explanation.nodes), explanation.rejections()
    if rejected.empty:
        return f"can run on every one of {count(total, 'node')}"
    kinds = rejected.groupby("node")["reason"].agg(tuple).reset_index().groupby("reason", sort=False)["node"].agg(list)
    reason = "; ".join(f"not on {first(nodes)}: {_why_not(explanation, nodes)}" for nodes in kinds)
    return f"can run on {explanation.decision.feasible} of {total} nodes; {reason}"


def _why_not(explanation: Explanation, nodes: list[str]) -> str:
    """Describe a group of nodes with equal rejection reasons by one example."""
    asked = next((explanation.obstacles[node] for node in nodes if explanation.obstacles.get(node)), ())
    rejected = explanation.rejections()
    return asked[0].remedies[0] if asked else str(rejected["reason"][rejected["node"] == nodes[0]].iloc[0])


def _lead(explanation: Explanation) -> str:
    """Describe the chosen node's lead over the runner-up, by plugin."""
    decision = explanation.decision
    if explanation.via_nominated:
        return "it was nominated there after preemption"
    if explanation.planned_by:
        return f"planned by {explanation.planned_by}, for several pods at once"
    if decision.feasible == 1:
        return "the only feasible node"
    if decision.tied > 1:
        return f"one of {decision.tied} equally good nodes"
    ranking = explanation.ranking().set_index("node")
    beaten = next(name for name in ranking.index if name != decision.node)
    lead = ranking.loc[decision.node] - ranking.loc[beaten]
    parts = lead.drop("total")
    parts = parts[parts != 0]
    most = parts.reindex(parts.abs().sort_values(ascending=False, kind="stable").index)
    detail = ", ".join(f"{plugin} {points:+d}" for plugin, points in most.items())
    return f"{count(int(lead['total']), 'point')} ahead of {beaten} ({detail})"

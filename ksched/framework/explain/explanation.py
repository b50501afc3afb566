"""The rejections, scores and decision for one pod: as objects, as tables and in one sentence."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.common.encoding import printable
from ksched.common.nouns import count
from ksched.framework.decide.evaluation import PreFilterOutcome
from ksched.framework.decisions import Decision, ScoreDetail
from ksched.framework.explain.lead import describe_lead
from ksched.framework.explain.obstacles import Obstacle, Shortage, distinct, first, only_on
from ksched.framework.status import Code, Status
from ksched.objects import CPU, PODS, shown
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray

if TYPE_CHECKING:
    import pandas as pd


@dataclass(frozen=True, slots=True)
class Missing:
    """Objects absent from the manifests, ``why`` they matter, and their kubectl ``resources``."""

    what: str
    why: str
    resources: str
    decisive: bool = False
    """Whether no answer is possible without them."""

    def __str__(self) -> str:
        return f"no {self.what} in the manifests: {self.why}"


@dataclass(frozen=True, slots=True, repr=False)
class Explanation:
    """All plugin results for one pod.

    ``statuses`` holds a status or None (passed) per Filter and row, followed by rejecting extenders by urlPrefix.
    ``feasible`` (bool[n]) marks evaluated nodes that fit; ``scores`` (extenders last) and ``totals`` cover these rows
    in order. ``looked_at`` (bool[n]) is False for nodes skipped because of percentageOfNodesToScore or a fitting
    nominated node. ``skipped_scores`` names the Score plugins that were skipped.
    """

    pod: PodView
    nodes: tuple[str, ...]
    pre_filter: PreFilterOutcome
    considered: BoolArray
    looked_at: BoolArray
    statuses: dict[str, list[Status | None]]
    feasible: BoolArray
    skipped_scores: tuple[str, ...]
    scores: tuple[ScoreDetail, ...]
    totals: AnyArray
    decision: Decision
    blocked: dict[int, Status] = field(default_factory=dict)
    """Rows that reject the pod once the nominated pods it must yield to are counted as running there, and why."""
    nominated_status: Status | None = None
    """The rejection of the nominated node, which is evaluated first even if PreFilter excludes it."""
    via_nominated: bool = False
    """The pod's nominated node fits and is therefore the only one evaluated."""
    obstacles: Mapping[str, tuple[Obstacle, ...]] = field(default_factory=dict)
    """The obstacles on each requested node; empty if the pod fits."""
    notes: tuple[str, ...] = ()
    """Notes on objects that were left out of the cluster."""
    nearest: Mapping[str, tuple[Obstacle, ...]] = field(default_factory=dict)
    """The obstacles on the closest candidates, if the pod fits nowhere."""
    shortage: Shortage | None = None
    """The one resource that is missing, where it is a single one."""
    ranks_within_ties: AnyArray | None = None
    """The order of the feasible nodes whose totals are equal only by rounding; lower is better."""
    title: str = ""
    """The name of a hypothetical pod: "the next pod of Deployment default/web"."""
    on_every_node: bool = False
    """Whether the subject is a DaemonSet, so that every feasible node gets a pod."""
    gated: Status | None = None
    """The status that keeps the pod out of the queue."""
    bound_to: str | None = None
    """The pod's current node. The other fields treat the pod as unbound."""
    refused: str | None = None
    """The reason why admission would reject the new pod."""
    not_started: str | None = None
    """The reason a bound pod is not running."""
    another_node: Mapping[str, tuple[Obstacle, ...]] = field(default_factory=dict)
    """The obstacles on a new copy of each node that runs only DaemonSet pods."""
    remarks: tuple[str, ...] = ()
    """Warnings about relevant facts that the scheduler ignores or counts unexpectedly."""
    missing: tuple[Missing, ...] = ()
    """Absent objects on which the answer may depend."""
    planned_by: str = ""
    """The plugin that chose the node as part of a batch, without scoring."""

    in_run: str = ""
    """The run's decision, if it differs from that for the pod alone, as in a gang."""
    intended: frozenset[str] = frozenset()
    """The nodes that the pod selects and tolerates, if it fits nowhere."""

    @property
    def answer(self) -> str:
        """A one-sentence summary: the chosen node, or the reason the pod is pending."""
        name, node = self.title or self.pod.key, self.decision.node
        if self.refused is not None:
            return f"the api-server refuses {name}: {self.refused}"
        if self.gated is not None:
            gates = ", ".join(gate.name or "" for gate in self.pod.spec.scheduling_gates)
            if not gates:
                return f"{name} is held back before the scheduling queue: {'; '.join(self.gated.reasons)}"
            return f"{name} is gated: the scheduler ignores it until its scheduling gate {gates} is removed"
        blind = next((str(one) for one in self.missing if one.decisive), None)
        if blind is not None:
            return f"cannot explain {name} yet: {blind}"
        if self.pod.pod.status.phase in FINISHED:
            status = self.pod.pod.status
            reason = ": ".join(part for part in (status.phase, status.reason, status.message) if part)
            return f"{name} has ended ({reason}) and no longer holds resources"
        if self.not_started is not None:
            return f"{name} is bound to {self.bound_to} and does not start: {self.not_started}"
        if self.bound_to is not None:
            if node == self.bound_to:
                return f"{name} is on {self.bound_to}, where the scheduler would put it now too: {_lead(self)}"
            now = f"choose {node}: {_lead(self)}" if node else f"find no node: {_cause(self)}"
            return f"{name} is on {self.bound_to} and stays there (spec.nodeName is set); the scheduler would now {now}"
        if node is not None and self.on_every_node:
            return f"{name} {_everywhere(self)}"
        if node is not None and self.in_run:
            return f"{name} {self.in_run}; by itself it would go to {node}"
        if node is not None:
            return f"{name} goes to {node}: {_lead(self)}"
        preemption = ""
        if self.decision.nominated_node and self.decision.victims:
            victims = ", ".join(self.decision.victims)
            preemption = f"; preemption frees capacity on {self.decision.nominated_node} by evicting {victims}"
        return f"{name} is pending: {_cause(self)}{preemption}"

    @property
    def state(self) -> str:
        """One of "refused", "gated", "ended", "bound", "unknown", "placed" and "pending"."""
        if self.refused is not None:
            return "refused"
        if self.gated is not None:
            return "gated"
        if self.pod.pod.status.phase in FINISHED:
            return "ended"
        if self.bound_to is not None:
            return "bound"
        if any(one.decisive for one in self.missing):
            return "unknown"
        return "pending" if self.decision.node is None else "placed"

    def __repr__(self) -> str:
        fits = f"{self.feasible.sum()} of {len(self.nodes)} nodes can run it"
        return printable(f"<Explanation: {self.answer}; {fits}; see .ranking(), .score_table() and .rejections()>")

    def rejections(self) -> pd.DataFrame:
        """Return one row per node and rejecting plugin: node, plugin, code, reason; several reasons joined by "; ".

        Every evaluated, infeasible node has a row. "PreFilter" is named where several plugins narrowed the search;
        "nominated pods" comes before a reason that holds only once these are counted.
        """
        rows = [
            (self.nodes[row], plugin, status.code.value, "; ".join(status.reasons))
            for plugin, statuses in (self._pre_filter_statuses() | self.statuses).items()
            for row, status in enumerate(statuses)
            if status is not None and (self.considered[row] or plugin not in self.statuses)
        ]
        rejected = {row[0] for row in rows}
        rows += [
            (self.nodes[row], status.plugin, status.code.value, f"nominated pods: {'; '.join(status.reasons)}")
            for row, status in self.blocked.items()
            if self.nodes[row] not in rejected
        ]
        frame = _frame(rows, ["node", "plugin", "code", "reason"])
        return frame.sort_values(["node", "plugin"], kind="stable", ignore_index=True)

    def _pre_filter_statuses(self) -> dict[str, list[Status | None]]:
        """Return the PreFilter results in the form of ``statuses``."""
        status = self.pre_filter.status
        if status is not None:
            return {status.plugin or "PreFilter": [status] * len(self.nodes)}
        left_out = Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (only_on(self.pre_filter.node_names),))
        return {"PreFilter": [None if kept else left_out for kept in self.considered]}

    def ranking(self) -> pd.DataFrame:
        """Return one row per feasible node, best first: node, total, and a column per Score plugin with its points.

        Points are the normalised score times the weight; they add up to the total.
        """
        columns: dict[str, Any] = {"node": [self.nodes[row] for row in np.flatnonzero(self.feasible)]}
        columns["total"] = self.totals
        columns |= {detail.plugin: detail.weighted for detail in self.scores}
        ranks = np.zeros(len(self.totals)) if self.ranks_within_ties is None else self.ranks_within_ties
        order = np.lexsort((columns["node"], ranks, -self.totals))
        return _frame(columns).take(order).reset_index(drop=True)

    def score_table(self) -> pd.DataFrame:
        """Tabulate scores per feasible node (best first) and plugin: node, plugin, raw, normalized, weight, points."""
        rows = [self.nodes[row] for row in np.flatnonzero(self.feasible)]
        position = {name: i for i, name in enumerate(rows)}
        cells = [
            (node, d.plugin, d.raw.item(position[node]), d.normalized.item(position[node]), d.weight)
            for node in self.ranking()["node"]
            for d in self.scores
        ]
        frame = _frame(cells, ["node", "plugin", "raw", "normalized", "weight"])
        return frame.assign(points=frame["normalized"] * frame["weight"])


def _frame(rows: Any, columns: list[str] | None = None) -> pd.DataFrame:
    import pandas as pd  # here, because `ksched run` explains decisions too, and needs no tables for it

    return pd.DataFrame(rows, columns=columns)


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
        shortage = _short_of(explanation, explanation.shortage)
        if others:
            return f"{shortage}; every node fails {' and '.join(others)} too"
        if shared := _failed_by_intended(explanation):
            return f"{shortage}; every eligible node fails {' and '.join(shared)} too"
        return shortage + _beyond_shortage(explanation, explanation.shortage)
    if everywhere and total > 1:
        node, obstacles = next(iter(explanation.nearest.items()))
        remedy = next((o.remedies[0] for o in obstacles if o.plugin == everywhere[0]), "")
        return f"all {total} nodes fail {everywhere[0]}; on {node}, {remedy}"
    start = "the only node is" if total == 1 else f"the nearest of {total} nodes is"
    return _elsewhere(explanation, start, ": ") or explanation.decision.message()


def _failed_by_intended(explanation: Explanation) -> list[str]:
    """List the filters, besides that of resources, which reject every node that the pod selects and tolerates."""
    rows = [row for row, name in enumerate(explanation.nodes) if name in explanation.intended]
    if not rows:
        return []
    failed = (name for name, statuses in explanation.statuses.items() if all(statuses[row] is not None for row in rows))
    return [name for name in distinct(failed) if name != "NodeResourcesFit"]


def _beyond_shortage(explanation: Explanation, short: Shortage) -> str:
    """Describe an obstacle on a node that the shortage does not cover."""
    # If the pod selects its nodes by name, the others need no explanation.
    if short.nodes == len(explanation.nodes) or not explanation.considered.all():
        return ""
    covered = explanation.intended if short.nodes == len(explanation.intended) else {short.node}
    return _elsewhere(explanation, "; elsewhere, as on", without=covered)


def _short_of(explanation: Explanation, short: Shortage) -> str:
    """Describe the insufficient resource."""
    total, resource = len(explanation.nodes), short.resource
    wanted, free = _amount(resource, short.wanted), _amount(resource, short.free)
    if short.nodes == 1 < total:
        has = f"{free} {resource} free and the pod requests {wanted}"
        has = "no free pod slot" if resource == PODS else has
        return f"{short.node}, the only eligible node, has {has}"
    none = "no node" if short.nodes == total else f"none of the {short.nodes} eligible nodes"
    if resource == PODS:
        return f"{none} has a free pod slot: {short.node} allows {short.largest}"
    if not short.largest:
        instead = f", but there is {first(list(short.instead))}" if short.instead else ""
        return f"{none} offers {resource}{instead}"
    if short.wanted > short.largest:
        return f"{none} has {wanted} {resource}: the largest has {_amount(resource, short.largest)}"
    return f"{none} has {wanted} {resource} free; the nearest is {short.node} with {free}"


def _amount(resource: str, value: int) -> str:
    return str(value // 1000) if resource == CPU and value % 1000 == 0 else shown(resource, value)


def _elsewhere(explanation: Explanation, start: str, then: str = ", ", without: Container[str] = ()) -> str:
    """Return the first obstacle on the nearest node."""
    for node, obstacles in explanation.nearest.items():
        if obstacles and node not in without:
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
    """Say why the chosen node won."""
    if explanation.via_nominated:
        return "it was nominated there after preemption"
    if explanation.planned_by:
        return f"planned by {explanation.planned_by}, for several pods at once"
    return describe_lead(explanation.decision)

"""The rejections, scores and decision for one pod, as objects and tables."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.framework.decide.pre_filter import PreFilterOutcome
from ksched.framework.decisions import Decision
from ksched.framework.explain.obstacles import Obstacle, Shortage, only_on
from ksched.framework.status import Code, Status
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray, Int64Array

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


@dataclass(frozen=True, slots=True)
class ScoreDetail:
    """One Score plugin over the feasible nodes: ``raw`` as returned, ``normalized`` int64 0..100, ``weight``."""

    plugin: str
    weight: int
    raw: AnyArray
    normalized: Int64Array

    @property
    def weighted(self) -> Int64Array:
        """The plugin's contribution to the total."""
        return self.normalized * self.weight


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
    totals: Int64Array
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

    @property
    def answer(self) -> str:
        """A one-sentence summary: the chosen node, or the reason the pod is pending."""
        from ksched.framework.explain.answer import answer

        return answer(self)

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
        return f"<Explanation: {self.answer}; {fits}; see .ranking(), .score_table() and .rejections()>"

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
        frame = _frame(columns)
        return frame.sort_values(["total", "node"], ascending=[False, True], kind="stable", ignore_index=True)

    def score_table(self) -> pd.DataFrame:
        """Tabulate scores per feasible node (best first) and plugin: node, plugin, raw, normalized, weight, points."""
        rows = [self.nodes[row] for row in np.flatnonzero(self.feasible)]
        position = {name: i for i, name in enumerate(rows)}
        cells = [
            (node, d.plugin, d.raw[position[node]].item(), int(d.normalized[position[node]]), d.weight)
            for node in self.ranking()["node"]
            for d in self.scores
        ]
        frame = _frame(cells, ["node", "plugin", "raw", "normalized", "weight"])
        return frame.assign(points=frame["normalized"] * frame["weight"])


def _frame(rows: Any, columns: list[str] | None = None) -> pd.DataFrame:
    import pandas as pd  # here, because `ksched run` explains decisions too, and needs no tables for it

    return pd.DataFrame(rows, columns=columns)

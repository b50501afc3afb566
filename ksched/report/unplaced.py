"""Policies that placed no pod: why, and which metrics still say something about them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

import pyarrow as pa
import pyarrow.compute as pc

from ksched.report.results import RunTables

STILL_COMPARED = (
    "scheduled_pods",
    "unscheduled_pods",
    "unscheduled_by_reason",
    "failed_pods",
    "submitted_jobs",
    "completed_jobs",
    "lost_jobs",
    "never_started_jobs",
    "still_running_jobs",
    "deleted_jobs",
)
"""An empty cluster is balanced and has no fragments, but that is no merit: only these are compared with it."""


@dataclass
class Refusals:
    """How often nodes were rejected, over the decisions of runs in which no pod was placed."""

    nodes: int = 0
    """Most nodes that one decision looked at."""
    counts: Counter[tuple[str, str]] = field(default_factory=Counter)
    """(plugin, reason) -> nodes rejected."""

    def add(self, run: RunTables) -> None:
        """Count the decisions of one more run."""
        decisions = run.run.arrow("decisions", ["evaluated", "rejections"])
        self.nodes = max(self.nodes, pc.max(decisions["evaluated"]).as_py() or 0)
        each = pa.Table.from_struct_array(pc.list_flatten(decisions["rejections"]))
        for row in each.group_by(["plugin", "reason"]).aggregate([("nodes", "sum")]).to_pylist():
            self.counts[row["plugin"], row["reason"]] += row["nodes_sum"]

    def sentence(self) -> str:
        """all 1,213 nodes rejected by SsdMemory: no SSD"""
        if not self.counts:
            return "no node was ever looked at for them"
        (plugin, reason), most = self.counts.most_common(1)[0]
        total = self.counts.total()
        if most == total:
            return f"all {self.nodes:,} nodes rejected by {plugin}: {reason}"
        others = [f"{name}: {why}" for (name, why), _ in self.counts.most_common(3)[1:]]
        share = f"{100 * most / total:.0f} %"
        return f"every node rejected, {share} of them by {plugin}: {reason}; others by {', '.join(others)}"


def placed_nothing(run: RunTables) -> bool:
    """Whether pods were created and none ever got a node."""
    return bool(len(run.pods)) and not run.pods["t_scheduled_us"].notna().any()


def sentences(
    refusals: Mapping[tuple[str, str], Refusals], policies: Iterable[str], workloads: Iterable[str]
) -> list[str]:
    """A sentence for each policy that placed no pod; ``refusals`` by (policy, workload)."""
    told, many = [], len(list(workloads))
    for policy in policies:
        mine = {workload: found for (name, workload), found in refusals.items() if name == policy}
        if mine:
            where = f" on {len(mine)} of {many} workloads" if many > 1 else ""
            told.append(f"{policy} placed no pod{where}: {next(iter(mine.values())).sentence()}.")
    return told

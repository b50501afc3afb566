"""Explain why Karpenter kept a node of a stored run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ksched.common.nouns import count, did_you_mean, first_of
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import RecordedRun, equals

Row = dict[str, Any]


def reasons_for_keeping(run: RecordedRun, nodes: Sequence[str]) -> dict[str, list[Row]]:
    """Return each node's rows of the table ``kept_nodes``, with the latest reason first."""
    if "kept_nodes" not in run.facts["counts"]:
        problem = "this run has no record of the nodes that Karpenter kept"
        raise InputError(problem, where="--node", hint="add --pod to see why the node rejects a pod")
    known = {row["node"] for row in run.rows("nodes", columns=["node"])}
    reasons = {}
    for name in nodes:
        if name not in known:
            hint = did_you_mean(name, known) or f"an autoscaler's nodes have new names: {first_of(sorted(known), 6)}"
            raise InputError(f"there is no node {name!r}", where="--node", hint=hint)
        reasons[name] = sorted(run.rows("kept_nodes", equals("node", name)), key=lambda row: -row["t_last_us"])
    return reasons


def described(node: str, rows: Sequence[Row]) -> str:
    """Word the reasons for which a node stayed."""
    if not rows:
        return f"No search of Karpenter's kept {node}. It only tries a NodePool's nodes, after their consolidateAfter."
    lines = [f"Karpenter kept {node}:"]
    for row in rows:
        period = f"{row['t_first_us'] / 1e6:,.0f} s to {row['t_last_us'] / 1e6:,.0f} s"
        lines.append(f"  {count(row['searches'], 'time')} from {period}: {row['reason']}")
    return "\n".join(lines)

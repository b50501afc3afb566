"""The section that explains a difference in nodes in use: the nearly empty nodes, and the pods that keep them."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.sparse_nodes import NEARLY_EMPTY, sparse_node_time
from ksched.report.data.measurements import kept
from ksched.report.data.results import RunTables
from ksched.report.metrics.placement import node_hours_in_use, nodes_in_use_mean
from ksched.report.page.numbers import Scale
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.page.values import Amount, Phrase, percent

_MAX_POLICIES = 12
_HOURS = Scale(1.0, 1, "")


def _sparse_nodes(tables: RunTables) -> pd.DataFrame:
    rows = kept(tables.run, "sparse nodes", lambda: sparse_node_time(tables).to_dict("records"))
    return pd.DataFrame(rows)


def sparse_nodes_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate each policy's nearly empty nodes by the sizes and lifetimes of their pods."""
    if comparison.question.metric not in (nodes_in_use_mean.name, node_hours_in_use.name):
        return None
    frames = []
    for policy, runs in list(comparison.runs[workload].items())[:_MAX_POLICIES]:
        parts = pd.concat([_sparse_nodes(comparison.tables(run)) for run in runs])
        if len(parts):
            frames.append(parts.groupby(["by", "group"], sort=False, as_index=False).mean().assign(policy=policy))
    if not frames:
        return None
    data = pd.concat(frames, ignore_index=True)[["policy", "by", "group", "hours"]]
    hours = data.pivot_table("hours", ["by", "group"], "policy", sort=False)
    sparse = data[data["by"] == "size"].groupby("policy", sort=False)["hours"].sum()
    in_use = {policy: comparison.mean(policy, workload, node_hours_in_use.name) for policy in sparse.index}

    shares = [Phrase("{} of the node time", {"share": percent(sparse[policy] / in_use[policy])}) for policy in in_use]
    rows = [("in use", list(map(_hours_cell, in_use.values())))]
    rows.append(("nearly empty", list(map(_hours_cell, sparse, shares))))
    for (by, group), values in zip(hours.index.tolist(), hours[list(in_use)].to_numpy().tolist(), strict=True):
        if any(values):
            title = f"\N{EN SPACE}pods {'of' if by == 'size' else 'that run'} {group}"
            rows.append((title, list(map(_hours_cell, values))))
    note = (
        f"A node is nearly empty below {NEARLY_EMPTY:.0%} of each resource, and its pods share its time equally. "
        "The rows by size, and those by run time, each sum to the nearly empty nodes."
    )
    table = Matrix("", list(in_use), rows, "node-hours", note)
    sentences = _sentences(comparison, in_use, data)
    return Section("Where the difference comes from", sentences, [table], data={"sparse_nodes": data}, is_open=True)


def _hours_cell(hours: float, detail: Phrase | str = "") -> Cell:
    return Cell(Amount(hours, "h", _HOURS.plain), detail)


def _sentences(comparison: Comparison, in_use: dict[str, float], data: pd.DataFrame) -> list[str]:
    """Say how much of the main policy's difference lies in nearly empty nodes, and which pods keep those."""
    others = [policy for policy in comparison.answer.policies if policy in in_use]
    if comparison.baseline not in in_use or not others:
        return []
    policy = min(others, key=in_use.__getitem__)
    difference = in_use[policy] - in_use[comparison.baseline]
    if not difference:
        return []
    own = data[data["policy"] == policy].set_index(["by", "group"])["hours"]
    base = data[data["policy"] == comparison.baseline].set_index(["by", "group"])["hours"]
    sparse = own["size"].sum() - base["size"].sum()
    sentences = [
        f"Against {comparison.baseline}, {policy} changes the node-hours by {_HOURS.signed(difference)}: "
        f"{_HOURS.signed(sparse)} in nearly empty nodes, and {_HOURS.signed(difference - sparse)} in fuller ones."
    ]
    holder, hours = (comparison.baseline, base) if sparse < 0 else (policy, own)
    if total := hours["size"].sum():
        size = hours["size"].idxmax()
        lifetime = hours["lifetime"].idxmax()
        sentences.append(
            f"Under {holder}, pods of {size} hold {hours['size'][size] / total:.0%} of the nearly empty nodes' time, "
            f"and pods that run {lifetime} hold {hours['lifetime'][lifetime] / total:.0%}."
        )
    return [" ".join(sentences)]

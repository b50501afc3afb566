"""The section that explains a difference in nodes in use: the nearly empty nodes, and the pods that keep them."""

from __future__ import annotations

import pandas as pd

from ksched.question import NODES_IN_USE
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.sparse_nodes import NEARLY_EMPTY, sparse_node_time
from ksched.report.data.measurements import kept
from ksched.report.data.results import RunTables
from ksched.report.page.numbers import Scale
from ksched.report.page.tables import Cell, Matrix, Section

_MAX_POLICIES = 12
_NODES = Scale(1.0, 1, "")


def _sparse_nodes(tables: RunTables) -> pd.DataFrame:
    rows = kept(tables.run, "sparse nodes", lambda: sparse_node_time(tables).to_dict("records"))
    return pd.DataFrame(rows)


def sparse_nodes_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate each policy's nearly empty nodes by the sizes and lifetimes of their pods."""
    if comparison.question.metric != NODES_IN_USE:
        return None
    frames = []
    for policy, runs in list(comparison.runs[workload].items())[:_MAX_POLICIES]:
        parts = pd.concat([_sparse_nodes(comparison.tables(run)) for run in runs])
        if len(parts):
            frames.append(parts.groupby(["by", "group"], sort=False, as_index=False).mean().assign(policy=policy))
    if not frames:
        return None
    data = pd.concat(frames, ignore_index=True)[["policy", "by", "group", "nodes"]]
    nodes = data.pivot_table("nodes", ["by", "group"], "policy", sort=False)
    sparse = data[data["by"] == "size"].groupby("policy", sort=False)["nodes"].sum()
    in_use = {policy: comparison.mean(policy, workload, NODES_IN_USE) for policy in sparse.index}

    rows = [("nodes in use", [Cell(_NODES.plain(value)) for value in in_use.values()])]
    shares = [f"{sparse[policy] / in_use[policy]:.0%} of the node time" for policy in in_use]
    rows.append(
        ("nearly empty", [Cell(_NODES.plain(value), share) for value, share in zip(sparse, shares, strict=True)])
    )
    for (by, group), values in zip(nodes.index.tolist(), nodes[list(in_use)].to_numpy().tolist(), strict=True):
        if any(values):
            rows.append(
                (
                    f"\N{EN SPACE}pods {'of' if by == 'size' else 'that run'} {group}",
                    [Cell(_NODES.plain(value)) for value in values],
                )
            )
    note = (
        f"A node is nearly empty below {NEARLY_EMPTY:.0%} of each resource, and its pods share its time equally. "
        "The rows by size, and those by run time, each sum to the nearly empty nodes."
    )
    table = Matrix("", list(in_use), rows, "mean nodes", note)
    sentences = _sentences(comparison, in_use, data)
    return Section("Where the difference comes from", sentences, [table], data={"sparse_nodes": data}, is_open=True)


def _sentences(comparison: Comparison, in_use: dict[str, float], data: pd.DataFrame) -> list[str]:
    """Say how much of the main policy's difference lies in nearly empty nodes, and which pods keep those."""
    others = [policy for policy in comparison.answer.policies if policy in in_use]
    if comparison.baseline not in in_use or not others:
        return []
    policy = min(others, key=in_use.__getitem__)
    difference = in_use[policy] - in_use[comparison.baseline]
    if not difference:
        return []
    own = data[data["policy"] == policy].set_index(["by", "group"])["nodes"]
    base = data[data["policy"] == comparison.baseline].set_index(["by", "group"])["nodes"]
    sparse = own["size"].sum() - base["size"].sum()
    sentences = [
        f"Against {comparison.baseline}, {policy} changes the mean nodes in use by {_NODES.signed(difference)}: "
        f"{_NODES.signed(sparse)} in nearly empty nodes, and {_NODES.signed(difference - sparse)} in fuller ones."
    ]
    holder, nodes = (comparison.baseline, base) if sparse < 0 else (policy, own)
    if total := nodes["size"].sum():
        size = nodes["size"].idxmax()
        lifetime = nodes["lifetime"].idxmax()
        sentences.append(
            f"Under {holder}, pods of {size} hold {nodes['size'][size] / total:.0%} of the nearly empty nodes' time, "
            f"and pods that run {lifetime} hold {nodes['lifetime'][lifetime] / total:.0%}."
        )
    return [" ".join(sentences)]

"""Report the nodes that each policy frees, the replicas that it leaves pending, and how it concentrates services."""

from __future__ import annotations

import math
from typing import Any

import pandas as pd

from ksched.common.nouns import count
from ksched.features.consolidation.reasons import Reason, explain_reasons
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import metric
from ksched.report.page.numbers import listed, scale
from ksched.report.page.tables import Cell, Matrix, Section

_MOST_SERVICES = 10
_WHOLLY = (("services_on_one_node", "node", "on one node"), ("services_in_one_zone", "zone", "in one zone"))


@metric("nodes_freed", title="Nodes freed", unit="nodes", better="higher")
def nodes_freed(run: RunTables) -> float:
    """Nodes that end up with only DaemonSet and static pods, and that no rule keeps. Defined for a snapshot of a
    Kubernetes cluster, as are the next five."""
    nodes = run.optional("node_replicas")
    return math.nan if nodes is None else float((nodes["removable"] & (nodes["replicas"] == 0)).sum())


@metric("pending_replicas", title="Pending replicas", unit="pods", better="lower")
def pending_replicas(run: RunTables) -> float:
    """Pods without a node at the end of the run, including those that were preempted."""
    if run.optional("node_replicas") is None:
        return math.nan
    return float((~run.held_node | run.pods["t_end_us"].notna() | (run.pods["outcome"] == "preempted")).sum())


@metric("service_node_share", title="Largest share of a service on one node", unit="%", better="lower")
def service_node_share(run: RunTables) -> float:
    """The share of its placed replicas that a service loses with its fullest node, as a mean over the services with
    several."""
    return _share(run, "node")


@metric("service_zone_share", title="Largest share of a service in one zone", unit="%", better="lower")
def service_zone_share(run: RunTables) -> float:
    """The same for its fullest zone; not defined with fewer than two zones."""
    return _share(run, "zone")


@metric("services_on_one_node", title="Services on one node", unit="jobs", better="lower")
def services_on_one_node(run: RunTables) -> float:
    """Services with several placed replicas that are all on one node."""
    return _wholly(run, "node")


@metric("services_in_one_zone", title="Services in one zone", unit="jobs", better="lower")
def services_in_one_zone(run: RunTables) -> float:
    """Services with several placed replicas that are all in one zone; not defined with fewer than two zones."""
    return _wholly(run, "zone")


def _shares(run: RunTables, domain: str, prefix: str = "") -> pd.Series[float] | None:
    """Return the largest share in one ``domain`` by service; with the prefix ``recorded_``, that in the snapshot."""
    spread, nodes = run.optional("service_spread"), run.optional("node_replicas")
    if spread is None or nodes is None or (domain == "zone" and nodes["zone"].nunique() < 2):
        return None
    several = spread[spread[f"{prefix}placed"] > 1].set_index("service")
    return several[prefix + {"node": "most_on_node", "zone": "most_in_zone"}[domain]] / several[f"{prefix}placed"]


def _share(run: RunTables, domain: str, prefix: str = "") -> float:
    shares = _shares(run, domain, prefix)
    return math.nan if shares is None or not len(shares) else 100 * float(shares.mean())


def _wholly(run: RunTables, domain: str, prefix: str = "") -> float:
    shares = _shares(run, domain, prefix)
    return math.nan if shares is None else float((shares == 1).sum())


METRICS = (
    nodes_freed,
    pending_replicas,
    service_node_share,
    service_zone_share,
    services_on_one_node,
    services_in_one_zone,
)
_NEED = feature_need(
    "consolidation", "a snapshot of a Kubernetes cluster", "compare on the output of `ksched snapshot`"
)
NEEDS = {one.name: (_NEED,) for one in METRICS}
LEADING_METRICS = ("nodes_freed", "pending_replicas", "service_node_share", "service_zone_share")
TERMS = {
    "nodes_freed": "nodes freed",
    "pending_replicas": "pending replicas",
    "service_node_share": "service's share on one node",
    "service_zone_share": "service's share in one zone",
    "services_on_one_node": "services on one node",
    "services_in_one_zone": "services in one zone",
}


def finding(comparison: Comparison) -> str | None:
    """State what each policy frees and leaves pending, and the price of the one that frees most without harm."""
    if ("nodes_freed", "") not in comparison.defined or len(comparison.workloads) > 1:
        return None
    workload = comparison.workloads[0]

    def values(policy: str, name: str) -> pd.Series[float]:
        rows = comparison.per_run
        return rows.loc[(rows["policy"] == policy) & (rows["metric"] == name), "value"]

    # A policy that leaves more replicas pending has freed nodes with less work.
    order = sorted(
        comparison.policies, key=lambda p: (values(p, "pending_replicas").mean(), -values(p, "nodes_freed").mean())
    )
    tables = comparison.tables(comparison.runs[workload][order[0]][0])
    nodes = tables.optional("node_replicas")
    assert nodes is not None
    clauses = []
    for policy in order:
        freed = _span(values(policy, "nodes_freed")) + (f" of {len(nodes):,} nodes" if policy == order[0] else "")
        pending = values(policy, "pending_replicas")
        left = f"{_span(pending)} {'replica' if pending.max() == 1 else 'replicas'}" if pending.any() else "no replica"
        clauses.append(f"{policy} frees {freed} and leaves {left} pending")
    sentences = [f"{'; '.join(clauses)}."]
    if idle := int((nodes["removable"] & (nodes["recorded_replicas"] == 0)).sum()):
        sentences.append(f"{count(idle, 'node', ',')} had no replica in the snapshot.")
    sentences += _staying_nodes(comparison, workload, order)
    prices = [
        f"{values(order[0], f'service_{domain}_share').mean():.0f}% {place} ({before:.0f}% in the snapshot)"
        for domain, place in (("node", "of its replicas on one node"), ("zone", "in one zone"))
        if not math.isnan(before := _share(tables, domain, "recorded_"))
    ]
    sentences += [f"The price: under {order[0]} the average service has {listed(prices)}."] if prices else []
    for name, domain, place in _WHOLLY:
        if (own := values(order[0], name)).max() > (before := _wholly(tables, domain, "recorded_")):
            sentences.append(f"Services with all replicas {place}: {_span(own)} instead of {before:,.0f}.")
    return " ".join([*sentences, "All pods are scheduled afresh; `ksched capacity` finds how few nodes suffice."])


def _staying_nodes(comparison: Comparison, workload: str, policies: list[str]) -> list[str]:
    """Say why nodes do not count as freed. A reason that holds only under some policies names them."""
    holders: dict[str, list[str]] = {}
    for policy in policies:
        nodes = comparison.tables(comparison.runs[workload][policy][0]).optional("node_replicas")
        if nodes is None or "rule" not in nodes:  # results of earlier releases lack the reasons
            continue
        rows = nodes.loc[~nodes["removable"], ["node", "rule", "reason"]].dropna().itertuples(index=False)
        reasons = {node: Reason(rule, text) for node, rule, text in rows}
        for sentence in explain_reasons(reasons, "ksched capacity --release"):
            holders.setdefault(sentence, []).append(policy)
    return [text if own == policies else f"Under {listed(own)}: {text}" for text, own in holders.items()]


def _span(values: pd.Series[float]) -> str:
    """Format the range over the seeds."""
    low, high = values.min(), values.max()
    return f"{low:,.0f}" if low == high else f"{low:,.0f} to {high:,.0f}"


def section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate the freed nodes by pool, and the services that a policy concentrates most."""
    runs = {policy: [comparison.tables(run) for run in own] for policy, own in comparison.runs[workload].items()}
    first = next(iter(runs.values()))[0]
    if (nodes := first.optional("node_replicas")) is None:
        return None

    def freed(table: pd.DataFrame | None, column: str) -> pd.Series[Any]:
        assert table is not None
        return (table["removable"] & (table[column] == 0)).groupby(table["pool"], sort=False, observed=True).sum()

    pools: dict[str, Any] = {
        "nodes": nodes.groupby("pool", sort=False, observed=True).size(),
        "snapshot": freed(nodes, "recorded_replicas"),
    }
    pools |= {
        p: sum(freed(run.optional("node_replicas"), "replicas") for run in own) / len(own) for p, own in runs.items()
    }
    tables = [_matrix("Nodes without replicas, by pool", pd.DataFrame(pools), "pool", "nodes")]
    for domain, place in (("node", "on one node"), ("zone", "in one zone")):
        if (recorded := _shares(first, domain, "recorded_")) is not None:
            own = {
                p: pd.concat([_shares(run, domain) for run in each], axis=1).mean(axis=1) for p, each in runs.items()
            }
            shares = 100 * pd.DataFrame({"snapshot": recorded, **own})
            rise = shares[list(own)].max(axis=1) - shares["snapshot"]
            worst = shares.loc[rise[rise > 0].nlargest(_MOST_SERVICES).index]
            tables += [
                _matrix(f"Largest share {place}: the services where it rises most", worst, "service", "%")
            ] * bool(len(worst))
    return Section("Pools and services", tables=tables)


def _matrix(title: str, frame: pd.DataFrame, corner: str, unit: str) -> Matrix:
    shown = scale(unit, *frame.to_numpy(dtype=float).ravel().tolist())
    rows = [(str(name), [Cell(shown.value(float(value))) for value in row]) for name, *row in frame.itertuples()]
    return Matrix(title, [str(name) for name in frame.columns], rows, corner, "Means over the seeds.")

"""Report the nodes that each policy frees, the replicas that it leaves pending, and how it concentrates services."""

from __future__ import annotations

import math
from typing import Any

import pandas as pd

from ksched.features.freed_nodes.reasons import Reason, explain_reasons
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.nodes_in_use import mean_of
from ksched.report.data.redundancy import concentrated_services, final_node_share
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import described_nodes, has_prices
from ksched.report.metrics.needs import Need, feature_need, trace_need
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.numbers import listed
from ksched.report.page.tables import Section, means_table

_MAX_SERVICES = 10
_NEED = feature_need("freed_nodes", "a snapshot of a Kubernetes cluster", "compare on the output of `ksched snapshot`")
_SNAPSHOT_OR_CALLS = Need(
    "a snapshot of a Kubernetes cluster, or calls",
    "compare on the output of `ksched snapshot`",
    lambda setting: "freed_nodes" in setting.features or "traffic" in setting.features,
)
_SERVICES = trace_need("services", "compare on a snapshot or a history of a Kubernetes cluster", "services")


def _placement(run: RunTables, column: str) -> pd.DataFrame | None:
    """Return the table ``node_replicas``, unless the column is the record of manifests that no cluster has placed."""
    nodes = run.optional("node_replicas")
    if nodes is not None and column == "recorded_replicas" and not nodes[column].any():
        return None
    return nodes


def _freed(run: RunTables, column: str) -> float:
    nodes = _placement(run, column)
    return math.nan if nodes is None else float((nodes["removable"] & (nodes[column] == 0)).sum())


@metric(
    "nodes_freed",
    title="Nodes freed",
    unit="nodes",
    better="higher",
    term="nodes freed",
    topic="snapshot",
    needs=(_NEED,),
    recorded=lambda run: _freed(run, "recorded_replicas"),
)
def nodes_freed(run: RunTables) -> float:
    """Nodes that end up with only DaemonSet and static pods, and that no rule keeps. Requires a cluster snapshot."""
    return _freed(run, "replicas")


def _cost_kept(run: RunTables, column: str) -> float:
    nodes = _placement(run, column)
    if nodes is None or not has_prices(run.replay):
        return math.nan
    kept = nodes.loc[~nodes["removable"] | (nodes[column] > 0), "node"]
    described = described_nodes(run.replay)
    return math.fsum(described.loc[described["node"].isin(kept), "price"])


@metric(
    "cost_kept",
    title="Cost of nodes kept",
    unit="money",
    better="lower",
    term="hourly cost of nodes kept",
    topic="snapshot",
    beside=("nodes_freed",),
    needs=(_NEED, trace_need("a price for every node", "give --price or the key `prices`", "prices")),
    recorded=lambda run: _cost_kept(run, "recorded_replicas"),
)
def cost_kept(run: RunTables) -> float:
    """The hourly price of a cluster snapshot's nodes that are not freed, in the currency of the prices."""
    return _cost_kept(run, "replicas")


@metric(
    "pending_replicas",
    title="Pending replicas",
    unit="pods",
    better="lower",
    term="pending replicas",
    topic="snapshot",
    needs=(_NEED,),
)
def pending_replicas(run: RunTables) -> float:
    """A cluster snapshot's pods without a node at the end, including those that were preempted."""
    if run.optional("node_replicas") is None:
        return math.nan
    return float((~run.held_node | run.pods["t_end_us"].notna() | (run.pods["outcome"] == "preempted")).sum())


@metric(
    "service_node_share",
    title="Largest share of a service on one node",
    unit="%",
    better="lower",
    term="share of a service on one node",
    needs=(_SNAPSHOT_OR_CALLS,),
    recorded=lambda run: _share(run, "node", "recorded_"),
)
def service_node_share(run: RunTables) -> float:
    """The share of its placed replicas that a service loses with its fullest node, as a mean over the services with
    several. In a replay with times and calls, it is taken after the last arrival."""
    if "locality" in run.run.counts and "node_replicas" not in run.run.counts:
        return final_node_share(run)
    return _share(run, "node")


@metric(
    "service_zone_share",
    title="Largest share of a service in one zone",
    unit="%",
    better="lower",
    term="share of a service in one zone",
    needs=(_NEED,),
    recorded=lambda run: _share(run, "zone", "recorded_"),
)
def service_zone_share(run: RunTables) -> float:
    """The share of a service's placed replicas in its fullest zone, as a mean over the services with several. Requires
    at least two zones."""
    return _share(run, "zone")


@metric(
    "services_on_one_node",
    title="Services on one node",
    unit="jobs",
    better="lower",
    term="services on one node",
    needs=(_SERVICES,),
    recorded=lambda run: _wholly(run, "node", "recorded_"),
)
def services_on_one_node(run: RunTables) -> float:
    """Services with several placed replicas that are all on one node. In a replay with times, this is their mean
    number while pods arrive."""
    return _wholly(run, "node")


@metric(
    "services_in_one_zone",
    title="Services in one zone",
    unit="jobs",
    better="lower",
    term="services in one zone",
    needs=(_SERVICES,),
    recorded=lambda run: _wholly(run, "zone", "recorded_"),
)
def services_in_one_zone(run: RunTables) -> float:
    """Services with several placed replicas that are all in one zone. Requires at least two zones."""
    return _wholly(run, "zone")


def _shares(run: RunTables, domain: str, prefix: str = "") -> pd.Series[float] | None:
    """Return the largest share in one ``domain`` by service; with the prefix ``recorded_``, that in the snapshot."""
    spread, nodes = run.optional("service_spread"), _placement(run, f"{prefix}replicas")
    if spread is None or nodes is None or (domain == "zone" and nodes["zone"].nunique() < 2):
        return None
    several = spread[spread[f"{prefix}placed"] > 1].set_index("service")
    return several[prefix + {"node": "most_on_node", "zone": "most_in_zone"}[domain]] / several[f"{prefix}placed"]


def _share(run: RunTables, domain: str, prefix: str = "") -> float:
    shares = _shares(run, domain, prefix)
    return math.nan if shares is None or not len(shares) else 100 * float(shares.mean())


def _wholly(run: RunTables, domain: str, prefix: str = "") -> float:
    if run.run.pending_time_meaningful and not prefix:
        steps = concentrated_services(run.replay, domain)
        return math.nan if steps is None else mean_of(run, steps)
    shares = _shares(run, domain, prefix)
    return math.nan if shares is None else float((shares == 1).sum())


METRICS = (
    nodes_freed,
    cost_kept,
    pending_replicas,
    service_node_share,
    service_zone_share,
    services_on_one_node,
    services_in_one_zone,
)
GUARDRAILS = (
    Guardrail((services_on_one_node.name,)),
    Guardrail((services_in_one_zone.name,)),
    Guardrail((service_node_share.name,)),
)


def explanation(comparison: Comparison) -> list[str]:
    """Say why nodes do not count as freed. A reason that holds only under some policies names them."""
    if len(comparison.workloads) > 1:
        return []
    runs = comparison.runs[comparison.workloads[0]]
    holders: dict[str, list[str]] = {}
    for policy, own in runs.items():
        nodes = comparison.tables(own[0]).optional("node_replicas")
        if nodes is None:
            continue
        rows = nodes.loc[~nodes["removable"], ["node", "rule", "reason"]].dropna().itertuples(index=False)
        reasons = {node: Reason(rule, text) for node, rule, text in rows}
        for sentence in explain_reasons(reasons, "ksched capacity --release"):
            holders.setdefault(sentence, []).append(policy)
    return [text if own == list(runs) else f"Under {listed(own)}: {text}" for text, own in holders.items()]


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
    }
    if _placement(first, "recorded_replicas") is not None:
        pools["snapshot"] = freed(nodes, "recorded_replicas")
    pools |= {
        p: sum(freed(run.optional("node_replicas"), "replicas") for run in own) / len(own) for p, own in runs.items()
    }
    tables = [means_table("Nodes without replicas, by pool", pd.DataFrame(pools), "pool", "nodes")]
    for domain, place in (("node", "on one node"), ("zone", "in one zone")):
        if (recorded := _shares(first, domain, "recorded_")) is not None:
            own = {
                p: pd.concat([_shares(run, domain) for run in each], axis=1).mean(axis=1) for p, each in runs.items()
            }
            shares = 100 * pd.DataFrame({"snapshot": recorded, **own})
            rise = shares[list(own)].max(axis=1) - shares["snapshot"]
            worst = shares.loc[rise[rise > 0].nlargest(_MAX_SERVICES).index]
            tables += [
                means_table(f"Largest share {place}: the services where it rises most", worst, "service", "%")
            ] * bool(len(worst))
    return Section("Pools and services", tables=tables)

"""Report the cost of node groups."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

import pandas as pd

from ksched.common import limits
from ksched.common.accounting import states
from ksched.common.nouns import count, first_of
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.measured_time import measured_time
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import mean_weight, provisioned
from ksched.report.metrics.needs import NODE_GROUPS
from ksched.report.metrics.registry import metric
from ksched.units import US_PER_HOUR

_MAX_WORKLOADS = 3
_MAX_NAMES = 6
_CHANGING_NODES = NODE_GROUPS._replace(
    is_met=lambda setting: setting.has_node_groups or setting.trace_has("recorded nodes")
)


def _group_nodes(run: RunTables) -> pd.DataFrame | None:
    """List the periods of the nodes of all groups; None without node groups."""
    periods = provisioned(run.replay)
    if periods is None:
        return None
    return periods.tail(run.run.counts["node_costs"])  # the fixed nodes come first


def _hours(run: RunTables) -> float:
    """Return what turns a mean into a total. After a start-up, the final nodes count for as long as that took."""
    time = measured_time(run)
    return (run.run.t_end_us if time.is_instant else time.length_us) / US_PER_HOUR


def _hourly_cost(run: RunTables) -> float:
    return mean_weight(run, _group_nodes(run), "price")


def _mean_nodes(run: RunTables) -> float:
    if run.optional("recorded_nodes") is None:
        return mean_weight(run, _group_nodes(run), "nodes")
    # A history shows only when nodes joined.
    ends = run.nodes["t_remove_us"].fillna(run.run.t_end_us + 1)
    return mean_weight(run, pd.DataFrame({"begin": run.nodes["t_add_us"].fillna(0), "end": ends}), "nodes")


@metric("cost", title="Cost", unit="money", better="lower", covers="total", topic="cost", needs=(NODE_GROUPS,))
def cost(run: RunTables) -> float:
    """Cost of the nodes of all node groups from provisioning to release, in the currency of their prices; not defined
    without node groups. Unless a time is stated, a group's minimum counts for the planned time."""
    return _hourly_cost(run) * _hours(run)


@metric(
    "cost_per_finished_pod",
    title="Cost per finished pod",
    unit="money",
    better="lower",
    covers="total",
    topic="cost",
    needs=(NODE_GROUPS,),
)
def cost_per_finished_pod(run: RunTables) -> float:
    """Cost divided by the number of completed replicas."""
    finished = int(columns_of(run, "replicas").is_in("state", [states.COMPLETED]).sum())
    return _hourly_cost(run) * _hours(run) / finished if finished else math.nan


@metric(
    "node_hours", title="Node-hours", unit="h", better="lower", covers="total", topic="cost", needs=(_CHANGING_NODES,)
)
def node_hours(run: RunTables) -> float:
    """Billed node-hours of all node groups. For the history of a cluster whose nodes come and go: the hours of all
    nodes, from joining to leaving."""
    return _mean_nodes(run) * _hours(run)


@metric(
    "nodes_mean",
    title="Nodes, mean",
    unit="nodes",
    better="lower",
    covers="run",
    term="nodes on average",
    topic="cost",
    needs=(_CHANGING_NODES,),
)
def nodes_mean(run: RunTables) -> float:
    """Number of the nodes that `node_hours` counts, averaged like `nodes_in_use_mean`."""
    return _mean_nodes(run)


METRICS = (cost, cost_per_finished_pod, node_hours, replace(nodes_mean, total=node_hours.name))
GUARDRAILS = ()


def explanation(comparison: Comparison) -> list[str]:
    """Name the NodePools, or else the groups that were derived from the trace."""
    sentences = []
    for workload in comparison.workloads[:_MAX_WORKLOADS]:
        runs = comparison.runs[workload]
        tables = {policy: [comparison.tables(own[0])] for policy, own in runs.items()}
        sentences += _node_pools(tables) or [_derived_groups(tables)]
    return list(dict.fromkeys(filter(None, sentences)))


def _node_pools(runs: Mapping[str, Sequence[RunTables]]) -> list[str]:
    """Say what the pools may buy under each policy."""
    offers: dict[str, list[str]] = {}
    for policy, own in runs.items():
        if (pools := own[0].optional("node_pools")) is None:
            continue
        sizes = []
        for pool in pools.to_dict("records"):
            offerings = count(pool["offerings"], "offering")
            sizes.append(f"{pool['pool']} ({offerings} of {count(pool['types'], 'type')})")
        offers.setdefault(first_of(sizes, _MAX_NAMES), []).append(policy)
    sentences = []
    for sizes_text, policies in offers.items():
        under = f" under {first_of(policies, _MAX_NAMES)}" if len(policies) < len(runs) else ""
        sentences.append(f"NodePools{under}: {sizes_text}.")
    return sentences


def _derived_groups(runs: Mapping[str, Sequence[RunTables]]) -> str:
    """Name the groups with their bounds, unless these differ between the policies."""
    columns = ["group", "min", "max"]
    tables = [table[columns] for own in runs.values() if (table := own[0].optional("recorded_groups")) is not None]
    if not tables or not all(table.equals(tables[0]) for table in tables):
        return ""
    groups = []
    for name, least, most in tables[0].itertuples(index=False):
        if most < limits.NODES.maximum:
            groups.append(f"{name} ({least} to {most} nodes)")
        else:
            groups.append(f"{name} (at least {least})" if least else name)
    return f"Groups derived from the trace: {first_of(groups, _MAX_NAMES)}."

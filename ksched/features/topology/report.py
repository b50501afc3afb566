"""Report how many topology domains gangs span, and how many stay empty."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.tables import Section, part_table

_NEED = feature_need("topology", "topology levels", "set the key `topology` in an experiment file")


@metric(
    "domains_spanned", title="Domains per gang, mean", unit="", better="lower", term="domains per gang", needs=(_NEED,)
)
def domains_spanned(run: RunTables) -> dict[str, float]:
    """Number of domains that hold the pods of a gang, by topology level, as a mean over the gangs that started. The
    last attempt of each replica counts. Requires ``topology`` or a topology policy."""
    return {level: float(counts.mean()) for level, counts in _spans(run).items()}


@metric(
    "gangs_in_one_domain",
    title="Gangs within one domain",
    unit="%",
    better="higher",
    term="gangs within one domain",
    needs=(_NEED,),
)
def gangs_in_one_domain(run: RunTables) -> dict[str, float]:
    """Share of the gangs that started whose pods are all in one domain, by level of ``topology`` or a topology
    policy."""
    return {level: 100 * float((counts == 1).mean()) for level, counts in _spans(run).items()}


@metric("empty_domains", title="Empty domains, mean", unit="", term="empty domains", needs=(_NEED,))
def empty_domains(run: RunTables) -> dict[str, float]:
    """Time average of the number of domains that have nodes and no pods, by level of ``topology`` or a topology policy.
    Jobs that wait also leave domains empty, so read it together with the wait."""
    begin, end = run.interval_us
    levels = _domains(run)
    if not levels or end <= begin:
        return {}
    pods, nodes = run.with_warm_up.pods, run.nodes
    present = nodes[["node"]].assign(begin=nodes["t_add_us"], end=nodes["t_remove_us"])
    busy = pods[["node"]].assign(begin=pods["t_scheduled_us"], end=pods["t_end_us"]).dropna(subset="begin")
    found = {}
    for level, domains in levels.items():
        # A pod can outlast its node, so time with either is counted, less time with a pod.
        either, used = (_covered(rows, domains, begin, end) for rows in (pd.concat([present, busy]), busy))
        found[level] = (either - used) / (end - begin)
    return found


def _domains(run: RunTables) -> dict[str, dict[str, str]]:
    """Return the domain of each node, by level."""
    rows = run.optional("node_domains")
    levels = () if rows is None else rows.groupby("level", sort=False, observed=True)
    return {str(level): dict(zip(own["node"], own["domain"], strict=True)) for level, own in levels}


def _spans(run: RunTables) -> dict[str, pd.Series[int]]:
    levels = _domains(run)
    gangs = run.of_measured_jobs("groups") if levels else None
    if gangs is None:
        return {}
    pods = run.pods[run.pods["workload"].isin(gangs["workload"]) & run.pods["t_running_us"].notna()]
    pods = pods[pods["replica"] >= 0].drop_duplicates(["job", "replica"], keep="last")
    nodes, jobs = pods["node"].astype(object), pods["job"].astype(object)
    # A node without the level's label is a domain of its own.
    return {level: nodes.map(domains).fillna(nodes).groupby(jobs).nunique() for level, domains in levels.items()}


def _covered(rows: pd.DataFrame, domains: dict[str, str], begin: int, end: int) -> float:
    """Sum over domains the time between ``begin`` and ``end`` that the intervals of their nodes cover."""
    times = rows[["begin", "end"]].astype(float).fillna(end).clip(begin, end)
    spans = times.assign(domain=rows["node"].astype(object).map(domains).to_numpy()).dropna()
    spans = spans.sort_values("begin", kind="stable", ignore_index=True)
    reached = spans.groupby("domain")["end"].cummax().groupby(spans["domain"]).shift(fill_value=begin)
    return float((spans["end"] - spans["begin"].clip(lower=reached)).clip(lower=0).sum())


METRICS = (domains_spanned, gangs_in_one_domain, empty_domains)
GUARDRAILS = (Guardrail((domains_spanned.name,)),)


def section(comparison: Comparison, workload: str) -> Section:
    """Tabulate each metric by level and policy."""
    tables = [table for one in METRICS for table in part_table(comparison, workload, one.name, one.title)]
    return Section("Topology", tables=tables)

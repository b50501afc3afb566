"""Report the loss, latency and volume of requests between workloads."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import pandas as pd

from ksched.features.traffic.routing import ServiceRules
from ksched.question import TRAFFIC
from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.record import Assumptions
from ksched.report.charts.curves import time_figures
from ksched.report.charts.figure import CATEGORY_COLOURS, Figure
from ksched.report.charts.spec import Quantity, band_note, category, chart, mapped, mark, policy_lines, tooltip
from ksched.report.data.measurements import kept
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import Guardrail, Metric, metric
from ksched.report.page.tables import Section, metric_table
from ksched.report.views.series import Floats, over_time, points, ratio

GIB = 1 << 30
_NEED = feature_need("traffic", "requests to Services", "set the key `traffic` in an experiment file")


class _RecordedTables(RunTables):
    """Shows a metric the traffic of a snapshot's own placement, in place of the run's."""

    def optional(self, table: str) -> pd.DataFrame | None:
        return super().optional(f"recorded_{table}")


def _with_recorded(declared: Metric) -> Metric:
    return replace(declared, recorded=lambda run: declared.function(_RecordedTables(run.run)))


@_with_recorded
@metric("lost_requests", title="Lost requests", unit="%", better="lower", term="request loss", needs=(_NEED,))
def lost_requests(run: RunTables) -> float:
    """Share of the requests between workloads that got no response."""
    rows = _measured(run)
    if rows is None or not rows["requests"].sum():
        return math.nan
    return 100 * float(rows.loc[rows["reached"].isna(), "requests"].sum() / rows["requests"].sum())


@_with_recorded
@metric("request_latency_mean", title="Request latency, mean", unit="s", better="lower", needs=(_NEED,))
def request_latency_mean(run: RunTables) -> float:
    """Mean time from a request to its response, excluding lost requests."""
    rows = _answered(run)
    return math.nan if rows is None else float(np.average(rows["latency_us"], weights=rows["requests"])) / 1e6


@_with_recorded
@metric("request_latency_p99", title="Request latency, p99", unit="s", better="lower", needs=(_NEED,))
def request_latency_p99(run: RunTables) -> float:
    """99th percentile of request latency, excluding lost requests."""
    rows = _answered(run)
    if rows is None:
        return math.nan
    by_latency = rows.groupby("latency_us")["requests"].sum().sort_index().cumsum()
    return float(by_latency.index[int(np.searchsorted(by_latency, 0.99 * by_latency.iloc[-1]))]) / 1e6


@_with_recorded
@metric(
    "traffic_between_nodes",
    title="Traffic between nodes",
    unit="GiB",
    better="lower",
    term="cross-node traffic",
    needs=(_NEED,),
)
def traffic_between_nodes(run: RunTables) -> float:
    """Bytes of requests and responses that left their node, those between zones included."""
    rows = _answered(run)
    return math.nan if rows is None else float(rows.loc[rows["reached"] != "node", "bytes"].sum()) / GIB


@_with_recorded
@metric(
    "traffic_between_zones",
    title="Traffic between zones",
    unit="GiB",
    better="lower",
    term="cross-zone traffic",
    needs=(_NEED,),
)
def traffic_between_zones(run: RunTables) -> float:
    """Bytes of requests and responses that left their zone, which clouds charge for."""
    rows = _answered(run)
    return math.nan if rows is None else float(rows.loc[rows["reached"] == "far", "bytes"].sum()) / GIB


_of_traffic = partial(metric, unit="%", better="lower", topic="traffic", covers="run", needs=(_NEED,))


@_with_recorded
@_of_traffic("call_latency", title="Call latency", unit="s")
def call_latency(run: RunTables) -> float:
    """Mean time for which a caller waits. A lost request counts with its timeouts, so losing one gains nothing."""
    rows = _measured(run)
    if rows is None or not rows["requests"].sum():
        return math.nan
    return float(np.average(rows["latency_us"], weights=rows["requests"])) / 1e6


def _percent(run: RunTables, column: str) -> float:
    rows = _measured(run, "locality")
    if rows is None or not rows["traffic"].sum():
        return math.nan
    return round(100 * float(rows[column].sum() / rows["traffic"].sum()), 9)


@_with_recorded
@_of_traffic("colocated_traffic", title="Co-located traffic", better="higher", beside=("local_traffic",))
def colocated_traffic(run: RunTables) -> float:
    """Share of the traffic that could stay on a node with evenly loaded replicas: the gained affinity of ByteDance's
    RASA. For each call and node, the smaller of the two services' shares of their replicas counts."""
    return _percent(run, "colocated")


@_with_recorded
@_of_traffic("local_traffic", title="Traffic kept on its node", better="higher")
def local_traffic(run: RunTables) -> float:
    """Share of the traffic that kube-proxy's rule keeps on the caller's node."""
    return _percent(run, "on_node")


@_with_recorded
@_of_traffic("traffic_leaving_node", title="Traffic leaving its node")
def traffic_leaving_node(run: RunTables) -> float:
    """Share of the traffic that leaves the caller's node, including that of replicas which wait for a node. Calls count
    by their bytes if all have a size, and otherwise by their rate."""
    return 100 - _percent(run, "on_node")


@_with_recorded
@_of_traffic("traffic_leaving_zone", title="Traffic leaving its zone", beside=("traffic_leaving_node",))
def traffic_leaving_zone(run: RunTables) -> float:
    """Share of the traffic that leaves the caller's zone, including that of replicas which wait for a node."""
    return 100 - _percent(run, "in_zone")


@_with_recorded
@_of_traffic("unplaced_traffic", title="Traffic of pending pods", allowance=lambda run: 1)
def unplaced_traffic(run: RunTables) -> float:
    """Share of the traffic that belongs to replicas which wait for a node. Its limit keeps a policy from winning in
    latency by leaving distant pods pending."""
    return 100 - _percent(run, "placed")


@_with_recorded
@_of_traffic("busiest_replica_load", title="Load on the busiest replica", unit="x")
def busiest_replica_load(run: RunTables) -> float:
    """The requests of a service's busiest replica as a multiple of its mean, averaged over services by their traffic.
    It is defined under a rule that prefers near replicas."""
    rows = _measured(run, "locality")
    if rows is None or rows["peak_load"].isna().all():
        return math.nan
    rows = rows.dropna(subset="peak_load")
    return round(float(np.average(rows["peak_load"], weights=rows["traffic"])), 9)


def _measured(run: RunTables, table: str = "traffic") -> pd.DataFrame | None:
    """Return the rows that begin in the measurement interval."""
    rows = run.optional(table)
    if rows is None or not len(rows):
        return rows
    return rows[run.is_measured(rows["t_us"])] if run.run.replicate else rows


def _answered(run: RunTables) -> pd.DataFrame | None:
    """Return the rows of answered requests, or None if there are none."""
    rows = _measured(run)
    if rows is None:
        return None
    answered = rows[rows["reached"].notna()]
    return answered if len(answered) else None


METRICS = (
    lost_requests,
    request_latency_mean,
    request_latency_p99,
    traffic_between_nodes,
    traffic_between_zones,
    call_latency,
    colocated_traffic,
    local_traffic,
    traffic_leaving_node,
    traffic_leaving_zone,
    unplaced_traffic,
    busiest_replica_load,
)
GUARDRAILS = (
    Guardrail((call_latency.name, request_latency_mean.name)),
    Guardrail((traffic_leaving_zone.name, traffic_between_zones.name)),
    Guardrail((lost_requests.name,)),
    Guardrail((unplaced_traffic.name,)),
    Guardrail((busiest_replica_load.name,)),
)


def with_assumptions(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add kube-proxy's rules to an answer about traffic, since they decide the winner."""
    if comparison.question.topic is not TRAFFIC:
        return assumptions
    rules: set[str] = set()
    units = set()
    for run in comparison.results.finished:
        traffic = (run.config.get("cluster") or {}).get("traffic") or {}
        if "unit" in traffic:
            units.add(traffic["unit"])
        rules.update(run.facts.get("routing") or _routing_of_all(traffic))
    return replace(assumptions, routing=tuple(sorted(rules)), traffic_units=tuple(sorted(units)))


def _routing_of_all(traffic: Mapping[str, Any]) -> set[str]:
    """Name the routing of a run of an earlier release, in which all Services had the same."""
    rules = ServiceRules.of_spec(traffic.get("service", {})) or ServiceRules()
    return {rules.routing(outside=call.get("caller") is None).value for call in traffic.get("calls", ())}


CALLS = {"Request loss": "%", "Request latency": "ms", "Cross-zone traffic": "MiB/s"}
"""Panels of the chart of traffic."""
_SHARE = Quantity("share", "Requests", "%")


def time_series(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Bin the requests over time."""
    return over_time(comparison, workload, "traffic", CALLS, _calls)


def _calls(calls: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    times = calls["t_us"].to_numpy(dtype="float64")
    # A row sums a window that begins at its time, and may be longer than a bin.
    begins = np.unique(times)
    windows = np.union1d(begins, begins + np.diff(begins).min(initial=1e6 * edges[-1]))
    requests = calls["requests"].to_numpy(dtype="float64")
    lost = calls["reached"].isna().to_numpy()

    def within(amounts: Floats) -> Floats:
        totals = np.append(0, np.histogram(times, windows, weights=amounts)[0].cumsum())
        return np.asarray(np.diff(np.interp(1e6 * edges, windows, totals)))

    latency = within(requests * ~lost * calls["latency_us"].to_numpy(dtype="float64"))
    far = within(calls["bytes"].to_numpy(dtype="float64") * (calls["reached"] == "far").to_numpy(dtype=bool))
    return (
        100 * ratio(within(requests * lost), within(requests)),
        ratio(latency, within(requests * ~lost)) / 1e3,
        far / np.diff(edges) / 2**20,
    )


def section(comparison: Comparison, workload: str) -> Section:
    """Compare lost requests, latency and cross-zone traffic."""
    frame = time_series(comparison, workload)
    frame = frame[frame["panel"].isin(frame["panel"][frame["value"] > 0])]  # such as bytes, which calls may lack
    over_run = time_figures(comparison, workload, frame, "traffic", "Requests between workloads")
    return Section(
        "Traffic",
        tables=metric_table(comparison, workload, ("lost_requests", "request_latency_p99", "traffic_between_zones")),
        figures=[*_latency_cdf(comparison, workload), *over_run],
    )


def _latency_cdf(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the share of the requests that are answered within each latency."""
    by_policy = {
        policy: [kept(run, "latencies", partial(_latency_steps, comparison.tables(run))) for run in runs]
        for policy, runs in comparison.runs[workload].items()
    }
    longest_ms = max((ms[-1] for steps in by_policy.values() for ms, _ in steps if len(ms)), default=0)
    if not longest_ms:
        return []
    grid_ms = np.linspace(0, 1.05 * longest_ms, 2 * points(comparison, 1))
    parts = []
    for policy, steps in by_policy.items():
        curves = [shares[np.searchsorted(ms, grid_ms, side="right")] for ms, shares in steps if len(shares)]
        if curves:
            summary = {"share": np.mean(curves, axis=0), "lo": np.min(curves, axis=0), "hi": np.max(curves, axis=0)}
            parts.append(pd.DataFrame({"policy": policy, "latency": grid_ms, **summary}))
    frame = pd.concat(parts, ignore_index=True)
    x = Quantity("latency", "Latency", "s", 0.001, "ms")
    whole = {"scale": {"domain": [0, 100]}}
    layers = policy_lines(comparison, frame, x, _SHARE, x_options={"scale": {"nice": False}}, y_options=whole)
    caption = f"Share of all requests that got an answer in that time, without the slowest 0.1%.{band_note(frame)}"
    return [Figure("latency_cdf", "CDF of call latency", caption, chart(frame, layers, 230))]


def _latency_steps(run: RunTables) -> tuple[Floats, Floats]:
    """Return the latencies (ms) of answered requests, and the percentage of all requests below and up to each."""
    rows = _measured(run)
    if rows is None or not rows["requests"].sum():
        return np.zeros(0), np.zeros(0)
    answered = rows[rows["reached"].notna()].groupby("latency_us")["requests"].sum().cumsum()
    # A few retries after a timeout would squeeze all other requests into a corner.
    answered = answered[answered.shift(fill_value=0) < 0.999 * answered.max()]
    return answered.index.to_numpy() / 1e3, np.append(0, 100 * answered / rows["requests"].sum())


_DISTANCES = dict(zip(("same node", "same zone", "other zone", "lost"), CATEGORY_COLOURS, strict=False))
_MAX_ROUTES = 12


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw where the requests flow, with a panel for each policy."""
    parts = []
    for policy, runs in comparison.runs[workload].items():
        flows = [_flows(comparison.tables(run)) for run in runs if run.counts.get("locality")]
        if flows:
            requests = pd.concat(flows).groupby(["route", "distance"])["requests"].sum()
            parts.append((100 * requests / requests.sum()).reset_index(name="share").assign(policy=policy))
    if not any(map(len, parts)):
        return []
    frame = pd.concat(parts, ignore_index=True)
    busiest = frame.groupby("route")["share"].sum().nlargest(_MAX_ROUTES).index
    frame["route"] = frame["route"].where(frame["route"].isin(busiest), "others")
    frame = frame.groupby(["policy", "route", "distance"], sort=False, as_index=False).sum()
    colours = {name: colour for name, colour in _DISTANCES.items() if frame["distance"].eq(name).any()}
    bars = mark(
        "bar",
        x=_SHARE.channel(),
        y=category("route", [*busiest, "others"]),
        color=mapped("distance", colours, "square"),
        tooltip=tooltip("policy", "route", "distance", _SHARE),
    )
    spec = chart(frame, [bars], max(48, 20 * frame["route"].nunique()), panels="policy")
    caption = "Requests from caller to callee, coloured by where the answering pod ran."
    return [Figure("traffic_flows", "Where the traffic flows", caption, spec)]


def _flows(run: RunTables) -> pd.DataFrame:
    """Sum a run's requests by route and distance."""
    has_zones = run.nodes["zone"].nunique() > 1
    rows = _measured(run, "zone_traffic" if has_zones else "traffic")
    assert rows is not None
    ends = ["from_zone", "to_zone"] if has_zones else ["caller", "called"]
    sums = rows.groupby([*ends, "reached"], observed=True, dropna=False)["requests"].sum().reset_index()
    source, target = (sums[end].astype("string").fillna("none" if has_zones else "clients") for end in ends)
    names = dict(zip(("node", "zone", "far", ""), _DISTANCES, strict=True))
    distance = sums["reached"].astype("string").fillna("").map(names)
    route = (source + " \N{RIGHTWARDS ARROW} " + target).mask(has_zones & (distance == "lost"), "lost")
    return sums.assign(route=route, distance=distance)

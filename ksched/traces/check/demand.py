"""Check demand against capacity."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

import numpy as np

from ksched.objects import Node, PodSpec
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.kinds import default, violations
from ksched.objects.resources import shown
from ksched.question import MEAN_WAIT
from ksched.traces.analysis.load import RESOURCES, Curve, Intervals, capacities, offered_load, requests
from ksched.traces.check.empty_nodes import EmptyCluster, empty_cluster, obstacle, wanted_labels
from ksched.traces.check.finding import Finding, pod_row
from ksched.traces.check.room import Room, room, stays
from ksched.traces.named.named_workloads import as_published
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes, node_changes, node_names, node_of_row
from ksched.traces.replaying.specs import priority_classes
from ksched.traces.trace import Trace, column, workload_rows
from ksched.units import RESOURCE_UNITS

ENOUGH = 0.9
"""The peak load that the advice to raise the load aims at."""
UNEVEN = 1.2
"""The factor by which the load on some nodes must exceed the cluster's to be reported."""
Scheduler = Callable[[Sequence[PodSpec], Sequence[Node]], Sequence[bool]]
"""Decides whether each pod fits any of the empty nodes."""
_MAX_OBSTACLES = 4
_FIRST_NODES = 100


def offered(trace: Trace) -> Iterator[Finding]:
    """Report the peak and mean load if every pod started on submission."""
    if trace.manifest.time_quality == "none":
        yield Finding("no-times", "info", "the source has no times: replay in mode inflate or snapshot only")
        return
    cluster = empty_cluster(trace)
    feasible = np.asarray(cluster.takes.any(axis=1))[cluster.shapes.code]
    curves = offered_load(trace, feasible)
    if not len(curves["pods"].times):
        if not feasible.any():
            return  # reported by another finding
        yield Finding("no-lifetimes", "warning", "no pod has a run time or an end: load over time is unknown")
        return
    peaks = _fractions(trace, {r: curves[r].peak for r in RESOURCES})
    if not peaks:
        return
    scarce = max(peaks, key=lambda r: peaks[r])
    numbers = {f"peak_{r}": float(curves[r].peak) / RESOURCE_UNITS[r].size for r in (*RESOURCES, "pods")}
    numbers |= {f"peak_{r}_fraction": x for r, x in peaks.items()}
    levels = ", ".join(f"{_amount(r, curves[r].peak)} ({peaks[r]:.1%})" for r in RESOURCES if r in peaks)
    text = f"replayed by timestamp at most {_amount('pods', curves['pods'].peak)} run at once, requesting {levels}"
    found = room(trace)
    named = as_published(trace)
    if found.always and named is not None and named.metric != MEAN_WAIT:  # its question needs no waits
        yield Finding("offered-load", "info", text, numbers)
    elif found.always:
        factor = max(ENOUGH / max(peaks[scarce], 0.001), 1.5)
        percent = float(f"{100 * peaks[scarce]:.2g}")
        who = "no pod" if feasible.all() else "no pod that fits a node"
        text += (
            f": the load peaks at about {percent:g} % of the cluster's {scarce}, {who} ever waits and "
            "all policies will tie in wait and completed jobs; "
        )
        if len(trace.pods["t_submit"].unique()) == 1:  # faster arrivals would change nothing
            text += "compare them by the nodes in use, or import fewer nodes"
        else:
            text += f"use mode inflate, or raise the load: ksched traces edit --load {factor:.2g}"
        yield Finding("low-load", "warning", text, numbers)
    else:
        yield Finding("offered-load", "info", text + _first_wait(trace, found, peaks[scarce]), numbers)
    yield from _pod_slots(trace, curves["pods"].peak, found, peaks[scarce])
    yield from _overload(trace, curves)


def _first_wait(trace: Trace, found: Room, peak: float) -> str:
    """Explain why pods wait although the cluster is not full."""
    if found.row is None or peak > 1:
        return ""
    what = {"pods": "one pod slot", "": "all its requests"}.get(found.short, f"enough {_said(found.short)}")
    return f"; pods may still wait: placed {found.packing}, {pod_row(trace, found.row)} finds none with {what} free"


def _said(resource: str) -> str:
    return "GPU" if resource == GPU_MILLI else resource


def _pod_slots(trace: Trace, peak: int, found: Room, others: float) -> Iterator[Finding]:
    cluster = empty_cluster(trace)
    slots = int(cluster.room[:, cluster.resources.index("pods")] @ cluster.count)
    if found.short == "pods" or (peak > slots and peak > slots * others):
        text = (
            f"pod slots are the bottleneck: up to {peak:,} pods at once for {slots:,} slots; a node has 110 "
            "unless max_pods is set in the node table or the replay options"
        )
        yield Finding("pod-slots", "warning", text, {"pods": peak, "slots": slots})


def _overload(trace: Trace, curves: Mapping[str, Curve]) -> Iterator[Finding]:
    last = int(column(trace.pods, "t_submit").max(initial=0))
    for resource, mean in _fractions(trace, {r: _mean_until(curves[r], last) for r in RESOURCES}).items():
        if mean > 1:
            text = f"while pods arrive, the mean demand for {resource} is {mean:.2f} of the capacity: the queue grows"
            yield Finding("overload", "warning", text, {f"mean_{resource}": mean})


def _mean_until(curve: Curve, last: int) -> float:
    kept = curve.times <= last
    return Curve(curve.times[kept], curve.level[kept]).mean()


def _fractions(trace: Trace, amounts: Mapping[str, float]) -> dict[str, float]:
    capacity = capacities(trace)
    return {r: amounts[r] / capacity[r] for r in RESOURCES if capacity[r]}


def _amount(resource: str, value: float) -> str:
    scale, unit = RESOURCE_UNITS[resource]
    return f"{value / scale:,.0f} {unit}"


def in_all(trace: Trace) -> Iterator[Finding]:
    """Report total requests over capacity, which modes snapshot and inflate start from."""
    asked = {r: float(values.sum()) for r, values in requests(trace).items()}
    ratios = _fractions(trace, asked)
    listed = ", ".join(f"{r} {x:.2f} ({_amount(r, asked[r])})" for r, x in ratios.items())
    yield Finding("demand", "info", f"total requests relative to capacity: {listed}", ratios)
    for resource, capacity in capacities(trace).items():
        if asked[resource] and not capacity:
            text = f"pods request {_amount(resource, asked[resource])} and no node has any {resource}"
            yield Finding("no-capacity", "error", text, {"demand": asked[resource]})


def of_some_nodes(trace: Trace) -> Iterator[Finding]:
    """Find overloaded subsets of nodes, such as a GPU model or partition that some pods require."""
    cluster = empty_cluster(trace)
    rows, start, end = stays(trace)
    if trace.manifest.time_quality == "none":
        start, end = np.zeros_like(start), np.ones_like(end)
    code = cluster.shapes.code[rows]
    running = Intervals(start, end)
    sets, group = np.unique(cluster.takes, axis=0, return_inverse=True)
    group = group.reshape(-1)
    # Pods that can also run elsewhere are not counted against a set of nodes.
    whole = cluster.room.T @ cluster.count
    overall = [running.held(cluster.asked[code, r]).peak / max(whole[r], 1) for r in range(len(cluster.resources))]
    found: list[tuple[float, int, int]] = []
    for number, nodes in enumerate(sets):
        if not nodes.any() or nodes.all():
            continue
        inside = (~(sets & ~nodes).any(axis=1) & sets.any(axis=1))[group][code]
        for r, capacity in enumerate((cluster.room * nodes[:, None]).T @ cluster.count):
            asked = cluster.asked[code, r] * inside
            if asked.sum() > capacity:
                peak = running.held(asked).peak / max(capacity, 1)
                if peak > 1 and peak > UNEVEN * overall[r]:
                    found.append((-peak, number, r))
    for peak, number, r in sorted({number: (peak, number, r) for peak, number, r in sorted(found)[::-1]}.values())[:3]:
        shape = int(np.where(group == number, cluster.shapes.count, 0).argmax())
        spec, name = cluster.shapes.spec(shape), cluster.resources[r]
        amounts = ", ".join(
            shown(n, v) + f" {n}"
            for n, v in zip(cluster.resources, cluster.asked[shape], strict=True)
            if v and n != "pods"
        )
        text = (
            f"pods that need {wanted_labels(spec) or amounts} can use {int(cluster.count[sets[number]].sum())} "
            f"nodes, with a peak {_said(name)} load of {-peak:.0%} against {overall[r]:.0%} overall: they "
            "wait while other nodes idle"
        )
        yield Finding("scarce-nodes", "warning", text, {"peak": -peak, "overall": float(overall[r])})


def invalid(trace: Trace) -> Iterator[Finding]:
    """Find nodes and priorities that the api-server would reject."""
    for objects in (cluster_nodes(trace), later_nodes(trace), priority_classes(trace)):
        for obj in objects:
            if problem := violations(default(obj)):
                yield Finding("invalid", "error", f"{obj.KIND} {obj.name!r} is invalid: {problem.text}", {})
                break


def unfit_shapes(trace: Trace) -> list[tuple[str, int]]:
    """Describe the first pod of each template that fits no node even when it is empty, and count those like it."""
    # Building thousands of nodes is slow, and the first few usually have room for every pod.
    first = [node_of_row(trace, row, node_names(row)[0]) for row in trace.nodes.slice(0, _FIRST_NODES).to_pylist()]
    if EmptyCluster(trace, first).takes.any(axis=1).all():
        return []
    cluster = empty_cluster(trace)
    takes = cluster.takes.any(axis=1)
    later = later_nodes(trace)
    if later and not takes.all():
        takes = takes | EmptyCluster(trace, later).takes.any(axis=1)
    shapes = cluster.shapes
    found: dict[int, tuple[str, int]] = {}
    for shape in sorted(np.flatnonzero(~takes).tolist(), key=lambda shape: shapes.first[shape]):
        # Beyond a few, the pods are only counted.
        template = int(shapes.template[shape])
        if template not in found and len(found) == _MAX_OBSTACLES:
            template = next(reversed(found))
        if template not in found:
            reason = obstacle(shapes.spec(shape), [*cluster.kinds, *later])
            name = trace.workloads["name"][int(workload_rows(trace)[shapes.first[shape]])]
            found[template] = (f"{name} {reason}", 0)
        text, pods = found[template]
        found[template] = (text, pods + int(shapes.count[shape]))
    return list(found.values())


def infeasible(trace: Trace, scheduler: Scheduler | None = None) -> Iterator[Finding]:
    """Find pods that fit no node even when it is empty."""
    cluster = empty_cluster(trace)
    if not cluster.kinds:
        joining = [change for change in node_changes(trace) if change.action == "join"]
        first = joining[0].time_ns / 1e9 if joining else 0.0
        text = "no node exists when the first pod arrives, "
        text += f"the first joins {first:,.0f} s later" if joining else "nor later"
        yield Finding("no-nodes", "error", text, {"first_s": first})
        return
    takes = cluster.takes.any(axis=1)
    if scheduler is not None:
        later = EmptyCluster(trace, later_nodes(trace))
        # Shapes of one template that have enough resources on the same nodes get the same result.
        keys = np.column_stack([cluster.shapes.template, cluster.takes, later.takes])
        _, examples, group = np.unique(keys, axis=0, return_index=True, return_inverse=True)
        specs = [cluster.shapes.spec(shape) for shape in examples.tolist()]
        takes = np.array(scheduler(specs, [*cluster.kinds, *later.kinds]), dtype=bool)[group.ravel()]
    elif not takes.all():
        takes = takes | EmptyCluster(trace, later_nodes(trace)).takes.any(axis=1)
    impossible = np.flatnonzero(~takes)
    if len(impossible):
        shapes = cluster.shapes
        pods = int(shapes.count[impossible].sum())
        first_shape = int(impossible[shapes.first[impossible].argmin()])
        row = int(shapes.first[first_shape])
        text = (
            f"{pods} pods of {len(impossible)} shapes fit no node even when it is empty; the first is "
            f"{pod_row(trace, row)}: {obstacle(shapes.spec(first_shape), cluster.kinds)}"
        )
        yield Finding("infeasible", "error", text, {"pods": pods, "shapes": len(impossible), "row": row + 1})

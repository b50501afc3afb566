"""Decide whether any pod of a trace can have to wait, under any placement."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
import pyarrow as pa

from ksched.objects import PodSpec
from ksched.objects.gpu import GPU_MILLI, MILLI_PER_GPU
from ksched.traces.analysis.load import Intervals
from ksched.traces.build import US_PER_S
from ksched.traces.check.empty_nodes import EmptyCluster, empty_cluster
from ksched.traces.times import cut_off, services
from ksched.traces.trace import Array, Trace, column, valid, workload_rows

SLACK_US = 10 * US_PER_S
"""A replayed pod starts shortly after it arrives, and so ends later than in the trace."""
MAX_TRIED = 3 * 10**7
"""The largest product of pods and nodes for which packings are simulated."""
FOREVER = 2**62
PACKINGS = ("by first fit", "evenly over the nodes", "by best fit")


@dataclass(frozen=True)
class Room:
    """Whether pods can wait. ``always`` means that capacity suffices under every work-conserving policy.

    Otherwise, if pod ``row`` waits under ``packing``, ``short`` is the scarce resource ("" for a combination).
    """

    always: bool
    row: int | None = None
    packing: str = ""
    short: str = ""


def room(trace: Trace) -> Room:
    """Try to prove by counting that capacity always suffices; otherwise simulate a few simple packings."""
    cluster = empty_cluster(trace)
    rows, start, end = stays(trace)
    shape = cluster.shapes.code[rows]
    runs = np.asarray(cluster.takes.any(axis=1))[shape]
    rows, start, end, shape = rows[runs], start[runs], end[runs], shape[runs]
    minds_others = np.array([_minds_others(spec) for spec in cluster.shapes.templates()], dtype=bool)
    if not len(rows) or _changes(trace) or minds_others[cluster.shapes.template[shape]].any():
        return Room(False)
    devices = _Devices(trace, cluster)
    end += min(SLACK_US, int(start.max() - start.min()) // 1000)
    waits = bool(valid(trace.workloads, "deps").any())
    if waits:  # When they run depends on the policy, so all may be there at once.
        start, end = np.zeros_like(start), np.full_like(end, FOREVER)
    if _never_full(cluster, devices, shape, Intervals(start, end)):
        return Room(True)
    if waits or len(rows) * len(cluster.kind) > MAX_TRIED:
        return Room(False)
    return _tried(cluster, devices, rows, shape, np.argsort(np.concatenate([end, start]), kind="stable"))


def stays(trace: Trace) -> tuple[Array, Array, Array]:
    """Return each logical pod's row, first submission and last end (us); :data:`FOREVER` if its end is unknown."""
    pods = trace.pods
    start, run, end = column(pods, "t_submit"), column(pods, "run_us"), column(pods, "t_end")
    has_run, has_end = valid(pods, "run_us"), valid(pods, "t_end")
    seen_in_part, seen = cut_off(trace)
    has_run, run = has_run | seen_in_part, np.where(seen_in_part, seen, run)
    workload = workload_rows(trace)
    service = services(trace)[workload]
    until = np.where(has_run, start + run, FOREVER)
    until = np.where(has_end & (service | ~has_run), np.maximum(end, start), until)
    rows, start, until = _over_attempts(pods, workload, start, until)
    if service.any():
        # A replay deletes the replicas of a service together if they arrived together.
        arrival = np.unique(np.column_stack([workload[rows], start]), axis=0, return_inverse=True)[1].ravel()
        longest = np.zeros(len(rows), dtype=np.int64)
        np.maximum.at(longest, arrival, until)
        until = np.where(service[rows], longest[arrival], until)
    return rows, start, until


def _over_attempts(pods: pa.Table, workload: Array, start: Array, until: Array) -> tuple[Array, Array, Array]:
    if not column(pods, "attempt").any():
        return np.arange(pods.num_rows), start, until
    order = np.lexsort((column(pods, "attempt"), column(pods, "index"), workload))
    key = np.stack([workload, column(pods, "index")])[:, order]
    first = np.flatnonzero(np.append(True, (key[:, 1:] != key[:, :-1]).any(axis=0)))
    last = np.append(first[1:], len(order)) - 1
    return order[last], np.minimum.reduceat(start[order], first), np.maximum.reduceat(until[order], first)


def _changes(trace: Trace) -> bool:
    """Return whether nodes join or leave, or workloads limit their pods per node."""
    nodes, workloads = trace.nodes, trace.workloads
    limited = any(valid(workloads, name).any() for name in ("max_per_node", "one_per_node", "max_per_rack"))
    return bool(limited or column(nodes, "t_add").any() or valid(nodes, "t_remove").any() or trace.table("node_events"))


def _minds_others(spec: PodSpec) -> bool:
    """Return whether the pod's placement depends on other pods."""
    affinity = spec.affinity
    related = affinity is not None and (affinity.pod_affinity or affinity.pod_anti_affinity)
    return bool(spec.topology_spread_constraints or related)


class _Devices:
    """GPU requests ``count`` and ``milli`` int64[shapes], and the GPUs ``there`` int64[kinds of nodes]."""

    def __init__(self, trace: Trace, cluster: EmptyCluster) -> None:
        first = cluster.shapes.first
        self.count = column(trace.pods, "gpu_count")[first].astype(np.int64)
        self.milli = column(trace.pods, "gpu_milli")[first].astype(np.int64)
        self.there = np.zeros(len(cluster.kinds), dtype=np.int64)
        if GPU_MILLI in cluster.resources:
            self.there = cluster.room[:, cluster.resources.index(GPU_MILLI)] // MILLI_PER_GPU


def _never_full(cluster: EmptyCluster, devices: _Devices, shape: Array, running: Intervals) -> bool:
    """Return whether even the worst placement of the running pods leaves each pod a feasible node.

    A node is closed to a pod once usage of one resource exceeds capacity minus request. The bound closes the nodes
    with the smallest margin first, and sums over resources.
    """
    there = np.unique(shape)
    closed = np.zeros(len(there))
    for r, name in enumerate(cluster.resources):
        asked = cluster.asked[there, r][:, None].astype(np.float64)
        smallest = asked[asked > 0].min(initial=np.inf)  # a node in use has at least one pod's request used
        needed = np.maximum(cluster.room[:, r] - asked + 1, smallest)
        most = float(running.held(cluster.asked[shape, r]).peak)
        if name == GPU_MILLI:
            # To whole GPUs a node is closed by the smallest share on enough of its devices.
            whole = (devices.milli[there] == MILLI_PER_GPU)[:, None]
            count, milli = devices.count[there][:, None], devices.milli[there][:, None]
            needed = np.where(whole, devices.there - count + 1, devices.there * (MILLI_PER_GPU + 1 - milli))
            touched = float(running.held(devices.count[shape]).peak)
            closed += _closed(needed, np.where(whole, touched - count, most - milli), cluster, there) * (
                count[:, 0] > 0
            )
        else:
            closed += _closed(needed, most - asked, cluster, there) * (asked[:, 0] > 0)
    return bool((closed < cluster.takes[there] @ cluster.count).all())


def _closed(needed: Array, most: Array, cluster: EmptyCluster, shapes: Array) -> Array:
    """Count the nodes that usage ``most`` [S, 1] closes to each shape, at ``needed`` [S, K] per node."""
    needed = np.where(cluster.takes[shapes], np.maximum(needed, 1), np.inf)
    order = np.argsort(needed, axis=1)
    needed, count = np.take_along_axis(needed, order, axis=1), cluster.count[order]
    taken = np.cumsum(needed * count, axis=1)
    before = np.concatenate([np.zeros((len(shapes), 1)), taken[:, :-1]], axis=1)
    with np.errstate(invalid="ignore"):
        return np.asarray(np.clip(np.nan_to_num((most - before) // needed, nan=0.0, neginf=0.0), 0, count).sum(axis=1))


def _tried(cluster: EmptyCluster, devices: _Devices, rows: Array, shape: Array, events: Array) -> Room:
    """Simulate all :data:`PACKINGS`. ``events`` are ends (0..n-1) and starts (n..2n-1) in time order."""
    n, ways = len(rows), np.arange(len(PACKINGS))
    whole = cluster.room[cluster.kind].T
    size = (len(ways), whole.shape[1])
    # Resources and devices come first, so that each query reads contiguous memory.
    free = np.repeat(whole[:, None], len(ways), axis=1)
    there = np.arange(devices.there.max(initial=0))[:, None] < devices.there[cluster.kind]
    gpus = np.repeat(there[:, None] * MILLI_PER_GPU, len(ways), axis=1)
    used = np.zeros(size)
    takes = cluster.takes[:, cluster.kind]
    placed: dict[int, tuple[Array, Array | None]] = {}
    for event in events.tolist():
        pod = event % n
        code = int(shape[pod])
        asked = cluster.asked[code][:, None]
        if event < n:
            nodes, held = placed.pop(pod)
            free[:, ways, nodes] += asked
            used[ways, nodes] -= (asked / np.maximum(whole[:, nodes], 1)).sum(axis=0)
            if held is not None:
                gpus[:, ways, nodes] += held
            continue
        fits = np.broadcast_to(takes[code], size)
        for r in np.flatnonzero(asked):
            fits = fits & (free[r] >= asked[r])
        count, milli = int(devices.count[code]), int(devices.milli[code])
        devices_free = (gpus >= milli).sum(axis=0) >= count if count else fits
        fits = fits & devices_free
        if not fits.any(axis=1).all():
            way = int(np.argmin(fits.any(axis=1)))
            short = _short(cluster, code, free[:, way])
            if count and not short and not (devices_free[way] & takes[code]).any():
                short = GPU_MILLI
            return Room(False, int(rows[pod]), PACKINGS[way], short)
        first, evenly, fullest = fits
        nodes = np.array([
            first.argmax(), np.where(evenly, used[1], np.inf).argmin(), np.where(fullest, used[2], -np.inf).argmax()
        ])  # fmt: skip
        free[:, ways, nodes] -= asked
        used[ways, nodes] += (asked / np.maximum(whole[:, nodes], 1)).sum(axis=0)
        held = None
        if count:
            left = gpus[:, ways, nodes]
            order = np.argsort(np.where(left >= milli, left, 2 * MILLI_PER_GPU), axis=0, kind="stable")
            held = np.zeros_like(left)
            np.put_along_axis(held, order[:count], milli, axis=0)
            gpus[:, ways, nodes] -= held
        placed[pod] = (nodes, held)
    return Room(True)


def _short(cluster: EmptyCluster, shape: int, free: Array) -> str:
    """Find the resource that is scarce on all of the shape's feasible nodes."""
    nodes = cluster.takes[shape][cluster.kind]
    enough = (free[:, nodes] >= cluster.asked[shape][:, None]).any(axis=1)
    short = [name for name, there in zip(cluster.resources, enough, strict=True) if not there]
    return short[0] if short else ""

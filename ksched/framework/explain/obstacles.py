"""Find the filters that reject a pod on a node, and their remedies."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError, PluginError
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.status import Code, Status
from ksched.objects import PODS
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray, FloatArray, IntArray

if TYPE_CHECKING:
    from ksched.framework.explain.explain import Explainer

NOMINATED = "nominated pods"
_NEAREST = 3
_FIT = "NodeResourcesFit"
_SAME = {"NodeUnschedulable": "TaintToleration", "VolumeZone": "VolumeBinding"}
"""Filters that often reject a node for the same reason as another one."""
_SELECTING = ("NodeName", "NodeAffinity")
_TOLERATING = ("NodeUnschedulable", "TaintToleration")
CHOOSING_FILTERS = (*_SELECTING, *_TOLERATING)
"""The filters that apply a pod's own choice of nodes, and the taints that reserve nodes for other pods."""

_Rejections = tuple[tuple[str, tuple[str, ...], bool], ...]
"""For each filter that rejects a node: its name, its reasons, and whether preemption could help."""


@dataclass(frozen=True, slots=True)
class Obstacle:
    """A plugin's rejection of a node. ``resolvable``: preemption could help. ``remedies`` default to the reasons."""

    plugin: str
    reasons: tuple[str, ...]
    resolvable: bool
    remedies: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Shortage:
    """The one resource that is missing on ``nodes`` nodes that would take the pod otherwise.

    ``node`` has the most of it ``free``, ``largest`` is the most that a node has in all. Amounts as
    :func:`ksched.objects.amount` counts them.
    """

    resource: str
    wanted: int
    node: str
    free: int
    largest: int
    nodes: int
    instead: tuple[str, ...] = ()
    """Resources of the same vendor that nodes offer, where none offers this one."""


def distinct(plugins: Iterable[str]) -> list[str]:
    """Drop plugins that duplicate another's rejection."""
    named = list(plugins)
    return [name for name in named if _SAME.get(name) not in named]


def only_on(names: Iterable[str] | None) -> str:
    """Return why PreFilter leaves the other nodes out."""
    return f"the pod may only run on {first(sorted(names or ())) or 'no node at all'}"


def find_intended(explainer: Explainer) -> BoolArray:
    """Return the nodes that the pod selects and tolerates, bool[n]."""
    return _selected(explainer) & _passing(explainer, _TOLERATING)


def _selected(explainer: Explainer) -> BoolArray:
    """Return the nodes that the pod selects, bool[n]. A request for a resource that only some offer selects those."""
    selected = explainer.considered & _passing(explainer, _SELECTING)
    nodes = NodeView(explainer.table)
    for resource, wanted in explainer.pod.requests.items():
        offering = selected & (nodes.room_for((resource,), empty=True)[0] > 0)
        if wanted and offering.any():
            selected = offering
    return selected


def _passing(explainer: Explainer, filters: Iterable[str]) -> BoolArray:
    """Return the nodes that none of some filters rejects, bool[n]."""
    passing = np.ones(explainer.table.n, dtype=np.bool_)
    for name in filters:
        if name in explainer.statuses:
            passing &= np.array([status is None for status in explainer.statuses[name]], dtype=np.bool_)
    return passing


def find_nearest(explainer: Explainer) -> tuple[str, ...]:
    """Return the nodes on which the pod comes closest to fitting, one per distinct set of obstacles.

    The nodes that it selects and tolerates come first, and then those that it only selects. Within each group, fewer
    obstacles are nearer. On a tie, nodes without the labels or resource types that the pod requires come last.
    """
    intended = find_intended(explainer)
    selected = _selected(explainer)
    kinds: dict[_Rejections, list[int]] = {}
    asked = list(explainer.statuses.items())
    nodes = NodeView(explainer.table)
    too_small = np.zeros(len(nodes), dtype=np.bool_)
    for resource, wanted in explainer.pod.requests.items():
        too_small |= nodes.room_for((resource,), empty=True)[0] < wanted
    for row in np.flatnonzero(explainer.considered).tolist():
        results = ((name, statuses[row]) for name, statuses in asked)
        kind = tuple((n, s.reasons, s.code is Code.UNSCHEDULABLE) for n, s in results if s is not None)
        kinds.setdefault(kind, []).append(row)

    def far(kind: _Rejections) -> tuple[int, ...]:
        rows = kinds[kind]
        other = bool(too_small[rows].all()) or any(name == "NodeAffinity" for name, _, _ in kind)
        lasting = not all(resolvable for _, _, resolvable in kind)
        obstacles = len(distinct(name for name, _, _ in kind))
        return not intended[rows].any(), not selected[rows].any(), obstacles, other, lasting, -len(rows)

    chosen = (kinds[kind] for kind in sorted(kinds, key=far)[:_NEAREST])
    return tuple(explainer.names[rows[int(_missing(explainer, rows).argmin())]] for rows in chosen)


def find_shortage(explainer: Explainer) -> Shortage | None:
    """Return the scarcest resource that is insufficient on all intended nodes, or on all otherwise feasible ones."""
    if _FIT not in explainer.statuses:
        return None
    candidates = find_intended(explainer)
    if not candidates.any():
        selected = _selected(explainer)
        if selected.any() and (selected != explainer.considered).any():
            return None  # the cause is a taint on the nodes that the pod selects
        candidates = explainer.considered
    rows = np.flatnonzero(candidates)
    if not _short(explainer, rows):
        other_filters = [name for name in explainer.statuses if name != _FIT]
        rows = np.flatnonzero(candidates & _passing(explainer, other_filters))
        if len(_short(explainer, rows)) != 1:
            return None
    missing = _short(explainer, rows)
    resource = max(missing, key=lambda name: missing[name])
    view = NodeView(explainer.table, rows)
    free = view.room_for((resource,))[0]
    largest = int(view.room_for((resource,), empty=True).max())
    if not largest and NodeView(explainer.table).room_for((resource,), empty=True).any():
        return None  # the cause is the rejection by the nodes that offer it
    best = int(free.argmax())
    name = explainer.names[int(rows[best])]
    wanted, most = _wanted(explainer, resource), max(int(free[best]), 0)
    return Shortage(resource, wanted, name, most, largest, len(rows), () if largest else _alike(explainer, resource))


def _alike(explainer: Explainer, resource: str) -> tuple[str, ...]:
    vendor, slash, _ = resource.partition("/")
    offered = {name for node in explainer.table.nodes for name in node.status.allocatable}
    return tuple(sorted(name for name in offered if slash and name.startswith(f"{vendor}/")))


def _short(explainer: Explainer, rows: IntArray) -> dict[str, float]:
    """Return the resources that are insufficient everywhere, with the smallest missing fraction of each."""
    view, short = NodeView(explainer.table, rows), {}
    for resource in (PODS, *explainer.pod.requests):
        wanted = _wanted(explainer, resource)
        most = int(view.room_for((resource,))[0].max(initial=-1))
        if len(rows) and wanted and most < wanted:
            short[resource] = (wanted - most) / wanted
    return short


def _wanted(explainer: Explainer, resource: str) -> int:
    return 1 if resource == PODS else explainer.pod.requests.get(resource, 0)


def _missing(explainer: Explainer, rows: list[int]) -> FloatArray:
    """Sum the missing fractions of the pod's requests per node, float64[n]."""
    view = NodeView(explainer.table, np.array(rows, dtype=np.intp))
    missing: FloatArray = np.zeros(len(rows), dtype=np.float64)
    for resource, wanted in explainer.pod.requests.items():
        if wanted:
            missing += np.maximum(wanted - view.room_for((resource,))[0], 0) / wanted
    return missing


def find_obstacles(
    explainer: Explainer, blocked: Mapping[int, Status], names: Iterable[str]
) -> dict[str, tuple[Obstacle, ...]]:
    """Return the rejecting plugins in order, by node name. Raise InputError for an unknown node."""
    found = {}
    for name in names:
        row = explainer.table.index.get(name)
        if row is None:
            raise InputError(f"there is no node {name!r}", hint=did_you_mean(name, explainer.names))
        found[name] = tuple(_on(explainer, blocked, row))
    return found


def _on(explainer: Explainer, blocked: Mapping[int, Status], row: int) -> Iterable[Obstacle]:
    if explainer.outcome.status is not None:
        yield _plain(explainer.outcome.status, "filters were not run, because PreFilter rejects the pod on every node")
        return
    if not explainer.considered[row]:
        reason = only_on(explainer.outcome.node_names)
        yield Obstacle("PreFilter", (reason,), False, (reason,))
    rejected = False
    for name, statuses in explainer.statuses.items():
        status = statuses[row]
        if status is not None:
            rejected = True
            yield _by_plugin(explainer, explainer.framework.records.get(name), status, row)
    if row in blocked and not rejected:
        yield _nominated(explainer, blocked[row], row)


def _plain(status: Status, *more: str) -> Obstacle:
    return Obstacle(status.plugin, status.reasons, status.code is Code.UNSCHEDULABLE, (*status.reasons, *more))


def _by_plugin(explainer: Explainer, plugin: PluginRecord | None, status: Status, row: int) -> Obstacle:
    if plugin is None or "remedy" not in plugin.hooks:
        return _plain(status)
    node = NodeView(explainer.table, np.array([row], dtype=np.intp))
    results = plugin.call("remedy", *explainer.evaluation.args(plugin), node)
    if isinstance(results, str) or not all(isinstance(sentence, str) for sentence in results):
        raise PluginError(f"plugin {plugin.name}: remedy returned {results!r}", hint="return a list of sentences")
    remedies = tuple(results) or status.reasons
    return Obstacle(status.plugin, status.reasons, status.code is Code.UNSCHEDULABLE, remedies)


def _nominated(explainer: Explainer, status: Status, row: int) -> Obstacle:
    """Describe a rejection caused by nominated pods."""
    what_if = explainer.framework.what_if(explainer.evaluation)
    rivals = ", ".join(pod.key for pod in what_if.rivals(row))
    remedy = f"capacity is reserved for {rivals}: the nomination must change, or this pod needs a higher priority"
    return Obstacle(status.plugin, tuple(f"{NOMINATED}: {reason}" for reason in status.reasons), True, (remedy,))


def first(names: list[str], most: int = 3) -> str:
    """Join the first names, with an ellipsis if there are more."""
    return ", ".join(names[:most]) + (", ..." if len(names) > most else "")

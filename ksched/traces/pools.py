"""Group the nodes of a trace into pools: machines of one size that pods cannot tell apart, except by their zone."""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.objects import Node, Taint
from ksched.objects.protection import CANDIDATE, TO_BE_DELETED
from ksched.objects.wellknown import (
    BETA_ZONE_LABEL,
    HOSTNAME_LABEL,
    INSTANCE_TYPE_LABEL,
    OS_LABEL,
    POWER_ANNOTATIONS,
    SPEED_COLUMN_LABEL,
    ZONE_LABEL,
)
from ksched.traces.kubernetes.daemon_sets import DAEMON_LABEL
from ksched.traces.kubernetes.reduction import at, canonical, selected_labels
from ksched.traces.kubernetes.vendor_labels import CONTROL_PLANE, POOL_LABELS, has_mark
from ksched.traces.schema import NodeEventKind
from ksched.traces.times import last_time
from ksched.traces.trace import Array

Row = dict[str, Any]
_CONTROL_PLANE = "control-plane"
SIZE_TOLERANCE = 0.015
"""The share by which the memory or disk of equal machines may differ, as Cluster Autoscaler allows for memory."""
_PASSING_TAINTS = (
    *("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "karpenter.sh/"),
    *(TO_BE_DELETED, CANDIDATE, "cloud.google.com/impending-node-termination", "NodeWithImpairedVolumes"),
    *(f"{kind}-taint.cluster-autoscaler.kubernetes.io/" for kind in ("ignore", "startup", "status")),
)
"""The beginnings of taints that describe a node's state, and not its purpose."""
_NUMBERING = re.compile(r"(?:[-.]\d*)+$|\d+$")
"""The end of a name that tells a pool's nodes apart. It leaves "t4" of t4-0, "ip" of ip-10-0-1 and "n" of n1."""
_OWN_DETAILS = ("hostname", "images", "annotations", "unmodelled", "created", "uid", "otherPods")
_HARDWARE = (
    "cpu_milli",
    "gpu_count",
    "gpu_model",
    "gpu_mem_b",
    "max_pods",
    "extended",
    "partition",
    "platform",
    "speed",
    *POWER_ANNOTATIONS,
)


class NodePools:
    """The pools of a table ``nodes``. All sequences but ``names`` have an entry per row.

    Attributes:
        rows: Each node as it is in the middle of its life.
        pool: The number of its pool, by first appearance.
        names: The name of each pool.
        zones: Its zone, or "".
        is_tied: Whether a pod or a volume names it, so that it should be the last to go.
        is_cordoned: Whether its state keeps pods away.
    """

    def __init__(self, tables: Mapping[str, pa.Table]) -> None:
        self.rows = rows = _settled_rows(tables)
        labels = [dict(row["labels"] or ()) for row in rows]
        of_pods, of_volumes = set(_selected_by_pods(tables)), set(_selected_by_volumes(tables))
        named = {value for _, value in of_pods | of_volumes}
        selected = {key for key, _ in of_pods if not (key.endswith("/zone") or key.startswith(DAEMON_LABEL))}
        self.zones = [
            row["zone"] or own.get(ZONE_LABEL) or own.get(BETA_ZONE_LABEL) or ""
            for row, own in zip(rows, labels, strict=True)
        ]
        self.is_tied = np.array([not named.isdisjoint(_own_names(row)) for row in rows], dtype=bool)
        self.is_cordoned = np.array([any(map(_keeps_pods_away, row["taints"] or ())) for row in rows], dtype=bool)
        keys = [_identity(row, own, selected) for row, own in zip(rows, labels, strict=True)]
        for size in ("memory_b", "disk_b"):
            keys = list(zip(keys, _size_classes(keys, [row[size] or 0 for row in rows]), strict=True))
        self.pool = numbered(keys)
        members: list[list[Row]] = [[] for _ in range(int(self.pool.max(initial=-1)) + 1)]
        for number, row in zip(self.pool.tolist(), rows, strict=True):
            members[number].append(row)
        self.names = _names(members)

    def by_preference(self, rows: Array) -> Array:
        """Order rows so that those to keep come first: tied nodes, then usable ones, then cordoned ones."""
        return np.asarray(rows[np.lexsort((self.is_cordoned[rows], ~self.is_tied[rows]))])

    def new_node(self, rows: Array) -> Row:
        """Return the row of a machine that is added beside ``rows``: like them, but with nothing of their state."""
        row: Row = self.rows[min(rows.tolist(), key=lambda row: (self.is_cordoned[row], self.is_tied[row]))]
        if row["details"] is None:
            return dict(row)
        details = {key: value for key, value in json.loads(row["details"]).items() if key not in _OWN_DETAILS}
        return row | {
            "labels": [(key, value) for key, value in row["labels"] or () if value not in _own_names(row)] or None,
            "taints": [taint for taint in row["taints"] or () if not is_passing_taint(taint)] or None,
            "details": canonical(details),
        }


def lasting_taints(node: Node) -> list[Taint]:
    """List the taints that describe a node's purpose, and not its state."""
    return [taint for taint in node.spec.taints if not is_passing_taint(taint.to_dict())]


def is_cordoned(node: Node) -> bool:
    """Return whether a node's state keeps pods away."""
    return bool(node.spec.unschedulable) or any(_keeps_pods_away(taint.to_dict()) for taint in node.spec.taints)


def numbered(keys: Iterable[Hashable]) -> Array:
    """Number the distinct keys by first appearance."""
    numbers: dict[Hashable, int] = {}
    return np.array([numbers.setdefault(key, len(numbers)) for key in keys], dtype=np.int64)


def described(node: Mapping[str, Any]) -> str:
    """Describe a node's size: ``8 CPU, 32 GiB``."""
    sizes = [f"{node['cpu_milli'] / 1000:g} CPU"]
    sizes += [f"{node['memory_b'] / 2**30:.4g} GiB"] if node["memory_b"] else []
    sizes += [f"{node['gpu_count']} {node['gpu_model'] or ''} GPU".replace("  ", " ")] if node["gpu_count"] else []
    return ", ".join(sizes)


def _settled_rows(tables: Mapping[str, pa.Table]) -> list[Row]:
    """Apply the first half of each Kubernetes node's events: it registers without some labels, and ends cordoned."""
    rows: list[Row] = tables["nodes"].to_pylist()
    recorded = {row["node_id"]: row for row in rows if row["details"] is not None}
    if not recorded or "node_events" not in tables:
        return rows
    events = tables["node_events"].to_pylist()
    end = max(last_time(tables["pods"]), events[-1]["t"] if events else 0)
    for event in events:
        row, kind, key = recorded.get(event["node_id"]), event["kind"], event["key"]
        if row is None or 2 * event["t"] > (row["t_add"] or 0) + (row["t_remove"] or end):
            continue
        if kind == NodeEventKind.UPDATE:
            row |= {name: event[name] for name in ("cpu_milli", "memory_b", "gpu_count") if event[name] is not None}
        elif kind in (NodeEventKind.ATTR_SET, NodeEventKind.ATTR_DEL):
            row["labels"] = [pair for pair in row["labels"] or () if pair[0] != key]
            row["labels"] += [(key, event["value"] or "")] * (kind == NodeEventKind.ATTR_SET)
        elif kind in (NodeEventKind.TAINT, NodeEventKind.UNTAINT):
            row["taints"] = [one for one in row["taints"] or () if f"{one['key']}:{one['effect']}" != key]
            name, _, effect = key.rpartition(":")
            row["taints"] += [{"key": name, "value": event["value"], "effect": effect}] * (kind == NodeEventKind.TAINT)
    return rows


def _selected_by_pods(tables: Mapping[str, pa.Table]) -> Iterator[tuple[str, str | None]]:
    for text in tables["templates"]["spec"].to_pylist() if "templates" in tables else ():
        yield from selected_labels(json.loads(text))
    for text in _manifests(tables, "ResourceFlavor"):  # Kueue adds its labels to the selectors of the pods it admits
        yield from (at(json.loads(text), "spec.nodeLabels") or {}).items()


def _selected_by_volumes(tables: Mapping[str, pa.Table]) -> Iterator[tuple[str, str | None]]:
    for text in _manifests(tables, "PersistentVolume"):
        if '"claimRef"' in text:
            yield from selected_labels(json.loads(text))


def _manifests(tables: Mapping[str, pa.Table], kind: str) -> list[str]:
    if "objects" not in tables:
        return []
    return [obj["manifest"] for obj in tables["objects"].to_pylist() if obj["kind"] == kind]


def _own_names(row: Row) -> tuple[str, str]:
    return row["name"], json.loads(row["details"] or "{}").get("hostname", row["name"])


def is_passing_taint(taint: Mapping[str, str]) -> bool:
    """Return whether a taint describes a node's state, and not its purpose."""
    return taint["key"].startswith(_PASSING_TAINTS)


def _keeps_pods_away(taint: Mapping[str, str]) -> bool:
    return is_passing_taint(taint) and taint["effect"] != "PreferNoSchedule"


def pool_label(labels: Mapping[str, str]) -> str | None:
    """Return the pool that a node's labels name."""
    if has_mark(labels, CONTROL_PLANE):
        return _CONTROL_PLANE
    return next((labels[key] for key in POOL_LABELS if labels.get(key)), None)


def _identity(row: Row, labels: Mapping[str, str], selected: set[str]) -> Hashable:
    taints = sorted(
        (one["key"], one["value"] or "", one["effect"]) for one in row["taints"] or () if not is_passing_taint(one)
    )
    own = _own_names(row)
    chosen = sorted((k, v) for k, v in labels.items() if k in selected and k != HOSTNAME_LABEL and v not in own)
    devices = json.loads(row["details"] or "{}").get("deviceKinds")
    hardware = repr(
        [labels.get(OS_LABEL, "linux"), labels.get(SPEED_COLUMN_LABEL), *(row.get(name) for name in _HARDWARE)]
    )
    return pool_label(labels), hardware, devices, tuple(taints), tuple(chosen)


def _size_classes(keys: Sequence[Hashable], sizes: Sequence[int]) -> list[int]:
    """Map each size to the least of those, under its key, that it nearly equals."""
    least: dict[Hashable, int] = {}
    classes = list(sizes)
    for row in sorted(range(len(sizes)), key=sizes.__getitem__):
        if keys[row] not in least or sizes[row] > least[keys[row]] * (1 + SIZE_TOLERANCE):
            least[keys[row]] = sizes[row]
        classes[row] = least[keys[row]]
    return classes


def _names(pools: Sequence[Sequence[Row]]) -> list[str]:
    """Name pools by their label, or else by their nodes. Equal names are disambiguated by size or by number."""
    labels = [dict(rows[0]["labels"] or ()) for rows in pools]
    stems = [_NUMBERING.sub("", _common_prefix([row["name"] for row in rows])) for rows in pools]
    names = [
        pool_label(own) or own.get(INSTANCE_TYPE_LABEL) or stem or "nodes"
        for own, stem in zip(labels, stems, strict=True)
    ]
    counts = Counter(names)
    for number, (name, own) in enumerate(zip(names, labels, strict=True)):
        if counts[name] > 1 and (kind := own.get(INSTANCE_TYPE_LABEL)) != name:
            names[number] = f"{name} ({kind or described(pools[number][0])})"
    counts, seen = Counter(names), defaultdict[str, int](int)
    for number, name in enumerate(names):
        seen[name] += 1
        names[number] = f"{name} #{seen[name]}" if counts[name] > 1 else name
    return names


def _common_prefix(names: list[str]) -> str:
    prefix = names[0]
    for name in names:
        while not name.startswith(prefix):
            prefix = prefix[:-1]
    return prefix

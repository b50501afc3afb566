"""Read every accessor of the node view, as plain values that do not depend on a table's history.

Accessors are found by introspection and called by the names of their parameters, so a new one joins by itself.
"""

import inspect
import itertools
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np

from ksched.errors import PluginError
from ksched.objects import Node
from ksched.tables import DeviceState, DeviceView, HostPort, Namespaces, NodeView, PodView, TermKind
from ksched.tables.devices import NO_DEVICE
from ksched.tables.volumes import VolumeColumns
from ksched.testing.contract import clusters

from .build import pod

ZONE = "topology.kubernetes.io/zone"
FPGA = "example.com/fpga"
INCOMING = pod(labels={"app": "x", "tier": "x"})

ARGUMENTS = {
    "at": [None],
    "days": [0.01],
    "unknown": ["nan", "request"],
    "dtype": [object],
    "empty": [False, True],
    "fn": [lambda value: repr(plain(value))],
    "key": [ZONE],
    "keys": [(ZONE, "disktype")],
    "name": ["app:1", "n2"],
    "pod": [INCOMING],
    "pods": [[INCOMING]],
    "times": [[0, 1]],
    "ports": [[HostPort("0.0.0.0", "TCP", 80)]],
    "priority": [50],
    "resource": ["cpu", FPGA, "gpu"],
    "resources": [("cpu", "memory"), (FPGA, "pods")],
    "selector": [{"app": "x"}],
    "where": [None],
}
"""The values to try, by the name of a parameter."""

NOT_COLUMNS = {"devices", "everything", "n", "reads", "structure", "forecast", "signal", "signals", "model"}
"""These describe the view, count the table's changes, or read the signals or the model of a replay."""


def matching_terms(view):
    return [column for kind in TermKind for column in view.existing_terms(kind, INCOMING)]


def zones(view):
    return NodeView(view._table).domains(ZONE)


def terms_per_zone(view):
    domains = zones(view)
    sums = [view.terms_per_domain(column, domains) for column in matching_terms(view)]
    return sorted(per_zone[domains.ids].tolist() for per_zone in sums)


def keys_in_use(view):
    # The table also lists the keys that no node has any longer.
    return view.label_keys & {key for node in view._table.nodes for key in node.metadata.labels}


def zone_column(view):
    try:
        return view.column(ZONE)
    except PluginError:  # no node has a zone
        return view.label(ZONE)


CUSTOM_READERS = {
    # The ids of domains, the order of terms and the number of device slots depend on what a table has seen.
    "domains": lambda view: np.equal.outer(view.domains(ZONE).ids, zones(view).ids),
    "pods_per_domain": lambda view: view.pods_per_domain({"app": "x"}, zones(view))[zones(view).ids],
    "existing_terms": lambda view: sorted(sorted(column.nodes.items()) for column in matching_terms(view)),
    "terms_per_domain": terms_per_zone,
    "label_keys": keys_in_use,
    "devices.free": lambda view: [row[row != NO_DEVICE] for row in view.devices.free],
    "devices.holders": lambda view: [(row.nonzero(), row[row != 0]) for row in view.devices.holders],
    # These take other arguments than their names suggest.
    "nonzero_requested": lambda view: [view.nonzero_requested("cpu"), view.nonzero_requested("memory")],
    "column": zone_column,
    "subset": lambda view: view.subset(np.array([0])).objects,
    "latency": lambda view: view.latency(NodeView(view._table)),
    "peers": lambda view: view.peers(INCOMING).own_replicas,
    "of_rows": lambda view: view.of_rows(np.arange(view._table.n)),
}


def readers():
    """Return a function of a view for each accessor, by name."""
    names = [name for name in dir(NodeView) if not name.startswith("_") and name not in NOT_COLUMNS]
    names += [f"devices.{name}" for name in dir(DeviceView) if not name.startswith("_")]
    by_name = {}
    for name in names:
        if name in CUSTOM_READERS:
            by_name[name] = CUSTOM_READERS[name]
        else:
            by_name.update(default_readers(name))
    return by_name


def default_readers(name):
    of_devices, _, attribute = name.rpartition(".")

    def get(view):
        return getattr(view.devices if of_devices else view, attribute)

    member = getattr(DeviceView if of_devices else NodeView, attribute)
    if not inspect.isfunction(member):
        yield name, get
        return
    parameters = list(inspect.signature(member).parameters)[1:]
    assert set(parameters) <= set(ARGUMENTS), f"add values for the parameters of {name} to ARGUMENTS"
    for values in itertools.product(*(ARGUMENTS[parameter] for parameter in parameters)):
        arguments = dict(zip(parameters, values, strict=True))
        yield f"{name}{values}", lambda view, arguments=arguments: get(view)(**arguments)


class Reading(NamedTuple):
    value: Any
    reads: int


def read(reader, table, rows=None):
    view = NodeView(table, rows)
    value = plain(reader(view))
    return Reading(value, view.reads)


def plain(value):
    """Copy a result into values that compare by content."""
    match value:
        case np.ndarray() if value.dtype.kind == "f":
            return repr(value.tolist())  # NaN differs from itself
        case np.ndarray():
            return value.tolist()
        case list() | tuple() | range() | Iterator():
            return [plain(item) for item in value]
        case frozenset():
            return sorted(value)
        case PodView():
            return value.uid, value.node_name
        case DeviceState():
            return repr(value)
        case Namespaces():
            return [value.labels(name) for name in clusters.NAMESPACE_LABELS]
        case VolumeColumns():
            return {
                (row, use): dict(value.users(*use[:2])[use.detail]) for row in value.rows() for use in value.on(row)
            }
        case Node():
            # A change of other metadata is not logged.
            return value.name, value.spec, value.status, value.metadata.labels, value.metadata.annotations
    return value

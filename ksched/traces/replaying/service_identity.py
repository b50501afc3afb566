"""The identity of services that come from a table or a generator, and not from the objects of a cluster.

A cluster's pods name their namespace and their owner. Here both are derived from the workload when a replay is built,
so they are right in every stored trace, and after every edit.
"""

from __future__ import annotations

import json
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.objects import KubeObject, Namespace, OwnerReference
from ksched.objects.manifests import parse
from ksched.objects.validation.names import dns_label
from ksched.objects.wellknown import DEFAULT_NAMESPACE, WORKLOAD_ANNOTATION
from ksched.traces.kubernetes.inventory import recorded_owner
from ksched.traces.kubernetes.recorded import Origin
from ksched.traces.replaying.specs import object_name
from ksched.traces.trace import Array, Trace, per_trace

IDENTITY = "identity"
"""The key of a :class:`ServiceId` in ``workloads.source_meta``."""
CALLS = "calls_per_second"
"""The key there of a service's request rates, by the name of the service that it calls."""


class ServiceId(NamedTuple):
    """What identifies a service in any source. ``kind`` is "" if the source does not give it."""

    namespace: str
    kind: str
    name: str


@per_trace
def table_identities(trace: Trace) -> dict[int, ServiceId]:
    """Return the identities that an imported table gave, by row of ``workloads``."""
    return {row: ServiceId(**given) for row, given in source_facts(trace.workloads, IDENTITY).items()}


def recorded_calls(trace: Trace) -> list[dict[str, Any]]:
    """Return the calls that come with a trace, as the key ``traffic.calls`` lists them."""
    calls = []
    for row, rates in source_facts(trace.workloads, CALLS).items():
        caller = trace.workloads["name"][row].as_py()
        calls += [{"caller": caller, "called": called, "rate": rate} for called, rate in rates.items() if rate]
    return calls


def source_facts(workloads: pa.Table, key: str) -> dict[int, Any]:
    """Return one key of ``source_meta``, for the rows that have it."""
    meta = workloads["source_meta"].combine_chunks()
    is_marked = pc.match_substring(meta.dictionary, f'"{key}"').take(meta.indices).fill_null(False)
    facts = {}
    for row in np.flatnonzero(is_marked).tolist():
        if given := json.loads(meta[row].as_py()).get(key):
            facts[row] = given
    return facts


class DerivedOwners:
    """Gives each of some ``workloads`` (rows) one owner, which its pods keep whenever they start or end.

    Attributes:
        origins: What the pods get, by row of ``workloads``.
        objects: The namespaces and the owners. As in a history, no controller acts on them.
    """

    def __init__(self, trace: Trace, workloads: Array) -> None:
        self.origins: dict[int, Origin] = {}
        owners = []
        rows = trace.workloads.select(["name", "workload_id"]).take(workloads).to_pylist()
        for workload, row in zip(workloads.tolist(), rows, strict=True):
            name = object_name(row["name"], row["workload_id"])
            identity = table_identities(trace).get(workload, ServiceId(DEFAULT_NAMESPACE, "", name))
            namespace = valid_namespace(identity.namespace)
            kind = "StatefulSet" if identity.kind == "StatefulSet" else "ReplicaSet"
            labels = {WORKLOAD_ANNOTATION: name}
            owner = parse(recorded_owner(kind, namespace, name, {"matchLabels": labels}, labels))
            reference = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": owner.metadata.uid}
            controller = OwnerReference.model_validate(reference | {"controller": True})
            self.origins[workload] = Origin(namespace, labels, {}, (controller,))
            owners.append(owner)
        used = {owner.namespace for owner in owners}
        for identity in table_identities(trace).values():
            if identity.kind == "DaemonSet":  # it is its own owner
                used.add(valid_namespace(identity.namespace))
        names = sorted(used - {DEFAULT_NAMESPACE})
        namespaces = [Namespace.model_validate({"metadata": {"name": name}}) for name in names]
        self.objects: tuple[KubeObject, ...] = (*namespaces, *owners)


def valid_namespace(name: str) -> str:
    """Return a table's namespace as the api-server accepts it."""
    return object_name(name, 0) if dns_label(name) else name

"""Give recorded pods the ``schedulerName`` that they had, where the policy has a profile of that name.

A trace keeps the name in the column ``metadata``, so that any other policy places these pods with its default profile.
"""

from __future__ import annotations

import json
from collections.abc import Iterable

import pyarrow as pa

from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.traces.build import table_of
from ksched.traces.kubernetes.recorded import is_cluster, named_schedulers, origins_of
from ksched.traces.kubernetes.reduction import SCHEDULER, canonical
from ksched.traces.schema import TEMPLATES
from ksched.traces.trace import Trace, per_trace, with_column


def scheduler_names(trace: Trace) -> frozenset[str]:
    """Return the schedulers that a trace's pods name, besides the default one."""
    names = set(named_schedulers(trace).values()) if is_cluster(trace) else set()
    if (templates := trace.table("templates")) is not None:
        specs = (json.loads(text) for text in templates["spec"].to_pylist() if "schedulerName" in text)
        names.update(spec.get("schedulerName") or DEFAULT_SCHEDULER for spec in specs)
    return frozenset(names - {DEFAULT_SCHEDULER})


def with_profiles(trace: Trace, profiles: Iterable[str]) -> Trace:
    """Move these scheduler names from the pods' metadata to their specs. Return ``trace`` itself if no pod has one."""
    names = frozenset(profiles) - {DEFAULT_SCHEDULER}
    if not names or not is_cluster(trace):
        return trace
    return _with_names(trace, names)


@per_trace
def _with_names(trace: Trace, names: frozenset[str]) -> Trace:
    rows = [row for row, name in named_schedulers(trace).items() if name in names]
    if not rows:
        return trace
    tables = trace.tables()
    specs = {}
    if "templates" in tables:
        specs = {row["spec_ref"]: row["spec"] for row in tables["templates"].to_pylist()}
    first_unused = max(specs, default=-1) + 1
    added: dict[str, int] = {}
    references = trace.pods["spec_ref"].to_pylist()
    texts = trace.pods["metadata"].to_pylist()
    for row in rows:
        metadata = origins_of(trace).metadata(row)
        spec = json.loads(specs.get(references[row], "{}"))
        spec["schedulerName"] = metadata.pop(SCHEDULER)
        references[row] = added.setdefault(canonical(spec), first_unused + len(added))
        texts[row] = canonical(metadata)
    pods = with_column(trace.pods, "spec_ref", pa.array(references, pa.int32()))
    pods = with_column(pods, "metadata", pa.array(texts).dictionary_encode())
    templates = table_of(TEMPLATES, {"spec_ref": [*specs, *added.values()], "spec": [*specs.values(), *added]})
    return Trace.from_tables(trace.manifest, {**tables, "pods": pods, "templates": templates}, trace.where)

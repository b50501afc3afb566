"""Propose one cluster for several job tables, whatever their order."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from ksched.traces.jobs.from_jobs import from_jobs
from ksched.traces.jobs.node_list import Proposal
from ksched.traces.table_reader.table_files import Table
from ksched.traces.trace import Trace

Importer = Callable[[Proposal | None], Trace]
"""Imports one table, on proposed nodes of its own or on shared ones."""
_AMOUNTS = {"cpu": "cpu_milli", "memory": "memory_b", "gpu": "gpu_count", "disk": "disk_b"}


def import_together(tables: Sequence[Table], **options: Any) -> Iterator[Trace]:
    """Import job tables with the options of :func:`from_jobs`. Without a node table, they share the proposed nodes."""
    nodes = options.pop("nodes", None)
    if nodes is None and len(tables) > 1:
        nodes = shared_proposal([partial(from_jobs, table, **options) for table in tables])
    for table in tables:
        yield from_jobs(table, nodes, **options)


def shared_proposal(importers: Sequence[Importer]) -> Proposal | None:
    """Return nodes that fit the largest pod of any table, and as many as the busiest one needs.

    Return None if a table comes with its own nodes.
    """
    proposals = []
    for importer in importers:
        trace = importer(None)
        if not trace.manifest.has_proposed_nodes:
            return None
        proposals.append(_proposal_of(trace))

    shape: dict[str, float] = {}
    for proposal in proposals:
        for name, amount in proposal.shape.items():
            shape[name] = max(amount, shape.get(name, 0.0))
    models = {proposal.model for proposal in proposals if proposal.model}
    shared = Proposal(dict(sorted(shape.items())), models.pop() if len(models) == 1 else None, 1)

    counts = []
    for importer, proposal in zip(importers, proposals, strict=True):
        on_shape = proposal if proposal.shape == shape else _proposal_of(importer(shared))
        counts.append(on_shape.nodes)
    return shared._replace(nodes=max(counts))


def _proposal_of(trace: Trace) -> Proposal:
    rows = trace.nodes.to_pylist()
    node = rows[0]
    shape = {name: float(node[column]) for name, column in _AMOUNTS.items() if node[column] is not None}
    shape |= {resource["name"]: float(resource["qty"]) for resource in node["extended"] or ()}
    return Proposal(shape, node["gpu_model"], sum(row["count"] for row in rows))

"""Filter and sample the jobs of a trace."""

from __future__ import annotations

import re
from collections.abc import Mapping

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.traces.edit.expression import holds
from ksched.traces.edit.job_table import job_table
from ksched.traces.edit.tables import Array, Change, Tables, keep_pods, row_of_workload
from ksched.traces.trace import column, valid

MOST_NAMED = 10


def chosen(tables: Tables, expression: str) -> Change:
    """Keep the jobs that match ``expression``."""
    return _kept(tables, matching_jobs(tables, expression))


def matching_jobs(tables: Tables, expression: str) -> Array:
    """Mark the workloads that match ``expression``; raise InputError if none does."""
    jobs = job_table(tables)
    found = holds(expression, jobs)
    if not found.any():
        raise InputError("no job matches", hint=_values(expression, jobs))
    return found


def _values(expression: str, jobs: Mapping[str, Array]) -> str | None:
    """List the values of the first string column in the expression."""
    for name, values in jobs.items():
        if values.dtype == object and re.search(rf"\b{name}\b", expression.lower()):
            texts = {value for value in values if value is not None}
            there = sorted({text for value in texts for text in ((value,) if isinstance(value, str) else value)})
            more = " ..." if len(there) > MOST_NAMED else ""
            return f"{name} is {', '.join(there[:MOST_NAMED]) or 'unknown'}{more}"
    return None


def sampled(tables: Tables, share: str, by: str, seed: int) -> Change:
    """Sample jobs or users by ``seed``, keeping related jobs together. Larger samples contain smaller ones."""
    wanted = parse_share(share)
    workloads = tables["workloads"]
    if by == "user":
        if workloads.column("user").null_count == workloads.num_rows:
            raise InputError("the trace has no users", hint="sample by job")
        codes = workloads.column("user").combine_chunks().cast(pa.utf8()).dictionary_encode("encode").indices
        group: Array = np.asarray(codes.to_numpy(zero_copy_only=False)).astype(np.int64)
    else:
        group = _together(workloads)
    groups = int(group.max()) + 1
    return _kept(tables, (random_ranks(groups, seed) < max(round(groups * wanted), 1))[group])


def random_ranks(count: int, seed: int | list[int]) -> Array:
    """Return a seeded permutation of 0 to ``count`` - 1."""
    # Sorted uniform doubles rather than Generator.permutation, whose draws may change with numpy's releases.
    return np.argsort(np.argsort(np.random.Generator(np.random.PCG64(seed)).random(count), kind="stable"))


def parse_share(text: str) -> float:
    """Convert ``10%`` or ``0.1`` to a number; raise InputError unless it is above 0 and at most 1."""
    try:
        share = float(text.strip().removesuffix("%")) / (100 if text.strip().endswith("%") else 1)
    except ValueError:
        share = 0.0
    if not 0 < share <= 1:
        raise InputError("is not a valid share of the jobs or nodes", hint="write for example 10% or 0.1")
    return share


def _together(workloads: pa.Table) -> Array:
    """Label the workloads so that those with a common parent or a dependency are equal."""
    from scipy.sparse import coo_array  # here, because every run imports this module and few draw a sample
    from scipy.sparse.csgraph import connected_components

    ids = column(workloads, "workload_id")
    order = np.argsort(ids, kind="stable")
    n = len(ids)
    has_parent = valid(workloads, "parent_id")
    links = [(np.flatnonzero(has_parent), column(workloads, "parent_id")[has_parent])]
    deps = workloads.column("deps").combine_chunks()
    links.append((np.asarray(pc.list_parent_indices(deps)), np.asarray(pc.list_flatten(deps))))
    one, other = (np.concatenate([link[side] for link in links]) for side in (0, 1))
    # A parent need not be a row itself: such parents are numbered behind the rows.
    known = np.isin(other, ids)
    at = np.empty(len(other), dtype=np.int64)
    at[known] = order[np.searchsorted(ids[order], other[known])]
    absent, codes = np.unique(other[~known], return_inverse=True)
    at[~known] = n + codes
    size = n + len(absent)
    _, group = connected_components(coo_array((np.ones(len(one)), (one, at)), shape=(size, size)), directed=False)
    return np.asarray(np.unique(group[:n], return_inverse=True)[1])


def _kept(tables: Tables, workloads: Array) -> Change:
    keep = workloads[row_of_workload(tables)]
    said = f"{int(workloads.sum()):,} of {len(workloads):,} jobs, {int(keep.sum()):,} pods"
    return Change(keep_pods(tables, keep), said)

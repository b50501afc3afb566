"""Tell totals over a row's pods or nodes from the amounts of each: by what a table states, or else by its values."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

import numpy as np

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.header_words import has_term, words_of
from ksched.traces.table_reader.sacct_syntax import is_tres
from ksched.traces.table_reader.usual_columns import Taken, counts_nodes
from ksched.traces.table_reader.vocabulary import has_word_for

_LARGEST_NODE = {"cpu": 1024_000.0, "memory": 2.0**46, "gpu": 16.0}
"""Millicores, bytes and GPUs that no node is assumed to exceed if there is no node list."""
_TOTAL_OPTIONS = "--total cpu --total memory --total gpu for totals, or --total none"


def stated_totals(rows: TableRows, taken: Mapping[str, Taken], count: Array) -> dict[str, bool]:
    """Tell of each resource whether it is a total over a row's ``count``, where the table states that.

    A header states it with "total" or "per". So does another column of the resource that differs by the count. Such a
    table does not mark its totals, so its other resources are totals too, if they can be.
    """
    if not (count > 1).any():
        return {}
    columns = {name: taken[name] for name in ("cpu", "memory", "disk", "gpu") if name in taken and not taken[name].per}
    by_header = {name: _by_header(column.column) for name, column in columns.items()}
    by_product = {name: _by_product(rows, columns[name], count) for name in columns if by_header[name] is None}
    stated = {name: is_total for name, is_total in (by_header | by_product).items() if is_total is not None}
    if any(by_product.values()):
        for name in columns.keys() - stated.keys():
            stated[name] = name != "gpu" or divides(rows, columns[name], count)
    return stated


def _by_header(header: str) -> bool | None:
    if has_term(header, "per") or "ppn" in column_key(header):
        return "per_job" in words_of(header)
    return has_term(header, "total") or None


def _by_product(rows: TableRows, column: Taken, count: Array) -> bool | None:
    quiet = replace(rows, notes={})
    for key, header in rows.names.items():
        if key == column_key(column.column) or not has_word_for(column.meaning.name, header):
            continue
        with suppress(InputError):  # either has no plain numbers
            own = quiet.numbers(column.column)
            other = quiet.numbers(key)
            is_known = (own > 0) & (other > 0)
            if not (count[is_known] > 1).any():
                continue
            for is_total, total, each in ((True, own, other), (False, other, own)):
                if np.allclose(total[is_known], (each * count)[is_known]):
                    return is_total
    return None


def divides(rows: TableRows, column: Taken, count: Array) -> bool:
    """Return whether a column of cores or GPUs gives whole ones to each of a row's ``count``."""
    values = amounts(replace(rows, notes={}), column)[0] / (1000 if column.meaning.name == "cpu" else 1)
    return not ((count > 1) & (values % count > 0)).any()


def is_gres(rows: TableRows, taken: Taken) -> bool:
    """Return whether a column has requests in Slurm's form ``gpu:N``, which counts per node."""
    key = column_key(taken.column)
    if taken.meaning.name != "gpu" or re.search("alloc|total|used|per_?(task|job)", key) or is_tres(rows, key):
        return False
    return key == "gres" or bool(matches(rows.text(key), r"\bgpu:").any())


def find_totals(
    rows: TableRows,
    taken: Mapping[str, Taken],
    count: Array,
    largest: Mapping[str, float],
    *,
    counts_tasks: bool = False,
) -> set[str]:
    """Return the requests that are totals over the pods of a row, and note the reading.

    Args:
        rows: The jobs.
        taken: Their columns.
        count: Each row's number of pods. Only for nodes and tasks can the values show totals.
        largest: The most of each resource that a node has; empty without a node list.
        counts_tasks: Whether the table counts tasks as Slurm does, whose other requests are per node by default.

    Raises:
        InputError: Some rows of a column can only be totals, and others cannot be; or no column shows either.
    """
    if "pods" not in taken:
        return set()
    stated = stated_totals(rows, taken, count)
    over = taken["pods"].column
    if not (counts_nodes(taken["pods"]) or "tasks" in column_key(over)):
        for name in filter(stated.get, stated):
            rows.note(taken[name].column, f"read as totals over {over}; give --total none if that is wrong")
        return set(filter(stated.get, stated))
    votes: dict[str, bool | None] = {}
    constant = set()
    for name in filter(taken.__contains__, (*_LARGEST_NODE, "disk")):
        if name in stated:
            votes[name] = stated[name]
        if name in stated or name == "disk" or taken[name].per or is_gres(rows, taken[name]):
            continue
        values = amounts(replace(rows, notes={}), taken[name])[0]
        if len(asked := values[(count > 1) & (values > 0)]):
            votes[name] = _is_total(rows, taken[name], values, count, largest.get(name) or _LARGEST_NODE[name])
            sizes = np.unique(count[(count > 1) & (values > 0)])
            if votes[name] is None and name != "memory" and np.ptp(asked) == 0 and len(sizes) > 1:
                constant.add(name)
    if not any(votes.values()):  # one amount at every size suggests a request per node, but yields to other columns
        votes |= dict.fromkeys(constant, False)
    usual = next((vote for vote in votes.values() if vote is not None), None)
    if usual is None and any(
        re.match(r"(.*\.)?n[cg]pus$|num_cores_", column_key(taken[name].column)) for name in votes
    ):
        usual = True  # PBS and Slurm define these as totals
    if usual is None and counts_tasks:
        usual = False
    if votes and usual is None:
        columns = " and ".join(taken[name].column for name in votes)
        text = f"{columns} may be the total of a job, or the request of each of its {over}"
        options = " ".join(f"--total {name}" for name in votes)
        raise InputError(text, where=rows.where, hint=f"give {options} for totals, or --total none")
    for name, vote in votes.items():
        if vote is None and name in constant:
            text = f"read as {'totals' if usual else 'per node'} like the other requests, although it is equal"
            rows.warn(taken[name].column, "totals", f"{text} for any number of {over}; --total names the totals")
        elif vote is False and any(votes.values()) and name not in stated:
            text = f"read as the request of each of the {over}, although other requests are totals"
            rows.warn(taken[name].column, "totals", f"{text}; give {_TOTAL_OPTIONS}")
        elif usual if vote is None else vote:
            rows.note(taken[name].column, f"read as totals over {over}; give --total none if that is wrong")
        else:
            text = f"read as the request of each of the {over}; name the totals with --total if that is wrong"
            rows.note(taken[name].column, text)
    return {name for name, vote in votes.items() if (usual if vote is None else vote)}


def warn_of_other_totals(
    rows: TableRows, taken: Mapping[str, Taken], count: Array, largest: Mapping[str, float], given: Collection[str]
) -> None:
    """Warn of requests that look like totals, but are not among the ``given`` ones."""
    with suppress(InputError):
        for name in sorted(find_totals(replace(rows, notes={}), taken, count, largest) - {*given}):
            text = f"looks like totals, but is read per pod, as --total does not name it; add --total {name}"
            rows.warn(taken[name].column, "totals", text)


def _is_total(rows: TableRows, taken: Taken, values: Array, count: Array, node: float) -> bool | None:
    """Decide whether one request is a total; None if the table does not show it."""
    name, key = taken.meaning.name, column_key(taken.column)
    if is_tres(rows, key):
        return True
    several = (count > 1) & (values > 0)
    alone = values[(count == 1) & (values > 0)].max(initial=0)
    asked, pods = values[several], count[several]
    whole = asked / (1000 if name == "cpu" else 1)
    too_large = (asked > node) & (asked / pods <= node)
    too_small = (whole < pods) & (name != "memory")
    if too_large.any() and too_small.any():
        places = np.flatnonzero(several)
        text = f"is too large for one node, but too small for a total at {rows.place(int(places[too_small.argmax()]))}"
        raise rows.fault(int(places[too_large.argmax()]), taken.column, text, f"give {_TOTAL_OPTIONS}")
    if too_large.any():
        return True
    divisible = 1.0 if name == "memory" else float((whole % pods == 0).mean())
    if too_small.any() or divisible < 0.5:
        return False
    sizes = len(np.unique(pods))
    if sizes < 2:
        return None
    growth = np.polyfit(np.log(pods), np.log(asked), 1)[0]  # 1 for totals over equal nodes, 0 for amounts per node
    if growth > 0.5 and divisible >= 0.8 and (asked.max() > alone >= np.median(asked / pods) if alone else sizes > 2):
        return True
    return None

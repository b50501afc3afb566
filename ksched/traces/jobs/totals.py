"""Tell totals over a row's pods or nodes from the amounts of each: by what a table states, or else by its values."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

import numpy as np

from ksched.common.csv_files import column_key
from ksched.common.open_questions import Remedy, option_text
from ksched.errors import InputError
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.header_words import has_term, words_of
from ksched.traces.table_reader.sacct_syntax import is_tres
from ksched.traces.table_reader.usual_columns import Taken, counts_nodes
from ksched.traces.table_reader.vocabulary import suggests

_LARGEST_NODE = {"cpu": 1024_000.0, "memory": 2.0**46, "gpu": 16.0}
"""Millicores, bytes and GPUs that no node is assumed to exceed if there is no node list."""
_SLASH_FOR_PER = re.compile(r"/\s*(?=node|machine|host|server|socket|pod|worker|replica|instance|job)", re.IGNORECASE)


def _totals_hint(names: Iterable[str] = ("cpu", "memory", "gpu")) -> Remedy:
    options = [f"--total {name}" for name in names]
    return Remedy(f"give {option_text(options)} for totals, or --total none", *options)


def stated_totals(rows: TableRows, taken: Mapping[str, Taken], count: Array) -> dict[str, bool]:
    """Tell of each resource whether it is a total over a row's ``count``, where the table states that.

    A header states it with "total" or "per". So does another column of the resource that differs by the count. Such a
    table does not mark its totals, so its other resources are totals too, if they can be.
    """
    if not (count > 1).any():
        return {}
    columns = {name: taken[name] for name in ("cpu", "memory", "disk", "gpu") if name in taken and not taken[name].per}
    read = {column_key(column.column) for column in taken.values()}
    stated = {}
    has_unmarked_total = False
    for name, column in columns.items():
        others = [header for key, header in rows.names.items() if key not in read and suggests(name, header)]
        by_header = _by_header(column.column)
        total = _product(rows, column.column, others, count)
        if by_header is not None:
            stated[name] = by_header and not _sums_sockets(rows, column, count)
        elif total is not None:
            stated[name] = total == column.column
        # A larger column beside a plain one proves nothing: with a count of 2, it may be the threads of these cores.
        if total is not None and (total == column.column or by_header is False):
            has_unmarked_total |= _by_header(total) is None
    if has_unmarked_total:
        for name in columns.keys() - stated.keys():
            stated[name] = name != "gpu" or divides(rows, columns[name], count)
    return stated


def _by_header(header: str) -> bool | None:
    header = _SLASH_FOR_PER.sub(" per ", header)
    if has_term(header, "per") or "ppn" in column_key(header):
        return "per_job" in words_of(header)
    return has_term(header, "total") or None


def _product(rows: TableRows, header: str, others: Iterable[str], count: Array) -> str | None:
    """Find a column that differs from this one by the ``count``. Return the header of the larger of the two."""
    quiet = replace(rows, notes={})
    for other in others:
        with suppress(InputError):  # either has no plain numbers
            for total, each in ((header, other), (other, header)):
                totals = quiet.numbers(total)
                products = quiet.numbers(each) * count
                is_known = (totals > 0) & (products > 0)
                if (count[is_known] > 1).any() and np.allclose(totals[is_known], products[is_known]):
                    return total
    return None


def _sums_sockets(rows: TableRows, column: Taken, count: Array) -> bool:
    """Tell whether a total is over the sockets of one node, as it would not give each node a whole socket."""
    quiet = replace(rows, notes={})
    for key, header in rows.names.items():
        if column.meaning.name == "cpu" and "socket" in key and has_term(header, "cores"):
            with suppress(InputError):  # either has no plain numbers
                return bool((quiet.numbers(column.column) < quiet.numbers(key) * count).any())
    return False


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
        raise InputError(text, where=rows.where, hint=_totals_hint(votes))
    for name, vote in votes.items():
        if vote is None and name in constant:
            text = f"read as {'totals' if usual else 'per node'} like the other requests, although it is equal"
            rows.warn(taken[name].column, "totals", f"{text} for any number of {over}; --total names the totals")
        elif vote is False and any(votes.values()) and name not in stated:
            text = f"read as the request of each of the {over}, although other requests are totals"
            rows.warn(taken[name].column, "totals", f"{text}; {_totals_hint()}")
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
        raise rows.fault(int(places[too_large.argmax()]), taken.column, text, _totals_hint())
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

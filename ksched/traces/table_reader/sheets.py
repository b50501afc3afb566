"""Choose the sheet of a workbook that has a table. One workbook may hold jobs and nodes, but one sheet never does."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import permutations
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.annotations import signature_of
from ksched.common.csv_files import HEADER_WITHIN, known_columns
from ksched.errors import InputError
from ksched.traces.table_reader.header_words import split_header

Cells = list[list[Any]]
SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""The first bytes of workbooks."""
_SHEET_WORDS = {
    "jobs": {"job", "jobs", "pod", "pods", "task", "tasks", "workload", "workloads"},
    "nodes": {"node", "nodes", "machine", "machines", "host", "hosts", "server", "servers"},
    "usage": {"usage"},
    "prices": {"price", "prices"},
}
"""By table, the words in the name of its sheet."""


@dataclass(frozen=True)
class Sheet:
    """The path of a workbook, with the sheet to read."""

    path: Path
    name: str

    def __fspath__(self) -> str:
        return str(self.path)


class _Fit(NamedTuple):
    """The evidence that a sheet has a table, the strongest first."""

    is_named: bool
    known_columns: int
    is_unclaimed: bool
    """Whether it is not named after another table."""


def read_sheets(path: Path) -> dict[str, Cells]:
    """Read the cells of each sheet; raise InputError if the file is damaged."""
    from python_calamine import CalamineError, CalamineWorkbook

    try:
        with path.open("rb") as file:
            book = CalamineWorkbook.from_filelike(file)
        get_sheet: Callable[..., Any] = book.get_sheet_by_name
        # python-calamine warns without this argument from 0.12 on, and does not know it before.
        if "load_merged_cells" in signature_of(get_sheet).parameters:
            get_sheet = partial(get_sheet, load_merged_cells=False)
        sheets = {name: get_sheet(name).to_python(skip_empty_area=False) for name in book.sheet_names}
        if not sheets:
            raise ValueError("it has no sheet")
    except (CalamineError, ValueError) as error:
        raise InputError(f"is not a readable Excel workbook: {error}", where=str(path), hint="save it as CSV") from None
    return sheets


def best_sheet(sheets: Mapping[str, Cells], table: str, usual: Collection[str]) -> str:
    """Return the sheet that is named after a table, or else the first with the most of its ``usual`` columns."""
    fits = _fits(sheets, table, usual)
    return max(fits, key=fits.__getitem__)


def shared_workbook(jobs: object, nodes: object) -> Path | None:
    """Return the workbook that is given as both tables, if there is one."""
    if not isinstance(jobs, str | os.PathLike) or not isinstance(nodes, str | os.PathLike):
        return None
    if not (os.path.isfile(jobs) and os.path.isfile(nodes) and os.path.samefile(jobs, nodes)):
        return None
    try:
        with open(jobs, "rb") as file:
            is_workbook = file.read(4) in SIGNATURES
    except OSError:  # the reader of the table reports it
        return None
    return Path(jobs) if is_workbook else None


def job_and_node_sheets(path: Path, of_jobs: Collection[str], of_nodes: Collection[str]) -> tuple[Sheet, Sheet]:
    """Choose two sheets, given the usual columns of each table.

    Raises:
        InputError: No two sheets have the tables, or the best could have either.
    """
    sheets = read_sheets(path)
    as_jobs = _fits(sheets, "jobs", of_jobs)
    as_nodes = _fits(sheets, "nodes", of_nodes)
    evidence = {}
    for jobs, nodes in permutations(sheets, 2):
        fits = (as_jobs[jobs], as_nodes[nodes])
        if all(fit.is_named or fit.known_columns for fit in fits):
            evidence[jobs, nodes] = tuple(map(sum, zip(*fits, strict=True)))
    hint = "put them on two sheets named jobs and nodes, or in two files"
    if not evidence:
        problem = f"expected one sheet of jobs and another of nodes, found {', '.join(map(repr, sheets))}"
        raise InputError(problem, where=str(path), hint=hint)
    best = [pair for pair in evidence if evidence[pair] == max(evidence.values())]
    if either := {jobs for jobs, _ in best} & {nodes for _, nodes in best}:
        raise InputError(f"the sheet {min(either)!r} may have the jobs or the nodes", where=str(path), hint=hint)
    jobs, nodes = best[0]
    return Sheet(path, jobs), Sheet(path, nodes)


def _fits(sheets: Mapping[str, Cells], table: str, usual: Collection[str]) -> dict[str, _Fit]:
    known = {}
    for name, cells in sheets.items():
        known[name] = max((known_columns(row, usual) for row in cells[:HEADER_WITHIN]), default=0)
    fits = {}
    for name, count in known.items():
        words = split_header(name)
        named_after = {other for other, usual_words in _SHEET_WORDS.items() if usual_words.intersection(words)}
        # A sheet such as "Job summary" has the word, but few of the columns.
        has_columns = (len(words) == 1 and count > 1) or 2 * count >= max(known.values())
        fits[name] = _Fit(named_after == {table} and has_columns, count, named_after <= {table})
    return fits

"""Read run times that depend on the node: from the nodes' ``speed``, from ``length`` and ``mips``, or from a matrix.

Each form becomes a nominal run time for each job, and speeds that divide it (:mod:`ksched.traces.speeds`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.warning_record import UNREAD_MIPS, Rank, WarningRecord
from ksched.errors import InputError
from ksched.objects.wellknown import SPEED_COLUMN_LABEL
from ksched.traces.build import table_of
from ksched.traces.jobs.job_rows import REQUESTS, JobRows
from ksched.traces.jobs.reference_speed import mean_seconds, reference_mips
from ksched.traces.jobs.run_time_matrix import Matrix, match_jobs, match_nodes
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows
from ksched.traces.schema import CONSTRAINTS, SPEEDS, ConstraintOp
from ksched.traces.speeds import speed_columns
from ksched.traces.table_reader.cells import has_units, resource_columns
from ksched.traces.table_reader.header_words import words_of
from ksched.traces.table_reader.usual_columns import Taken, assign, column_option
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, NODE_MEANINGS

_SPEED = re.compile(r"((node|machine|relative)_)?speed(_?(factor|up))?")
_MIPS = re.compile(r"((vm|host|node|cpu|speed|capacity)_)?mips(_(per_(core|pe)|capacity|rating))?")
_LENGTH = re.compile(r"((task|job|cloudlet)_)?(length|(length|size)_(in_)?mi)|mi|million_instructions")
_CORES = re.compile(r"((num|no|number)_(of_)?)?pes(_(number|count))?")
"""CloudSim calls a core a processing element."""
_MAX_FACTOR = 20
_LINK_RATES = (1, 2.5, 10, 25, 40, 100)
"""Of Ethernet, in Gbit/s."""
_MIPS_DECIMALS = 6
"""Enough to remove the error of a division and a multiplication."""
_ONE_CORE = "(one core)"
_MATRIX_ROW = "(row of run times)"


class Speeds(NamedTuple):
    """What the tables say about speeds.

    Attributes:
        of_nodes: The factor of each row of the node table.
        reference_mips: The MIPS at which the jobs take their nominal run times, if they have a length.
        matrix: Speeds as float64[rows, columns], and 0 where a job cannot run.
        columns: For each row of the node table, its column of the matrix.
        seconds: The run times from which ``matrix`` follows, and NaN where a job cannot run.
        length: The job column with the million instructions.
        key: The node column that has the names of the matrix's columns.
    """

    of_nodes: Array | None = None
    reference_mips: float | None = None
    matrix: Array | None = None
    columns: Array | None = None
    seconds: Array | None = None
    length: str | None = None
    key: str | None = None

    @property
    def is_derived(self) -> bool:
        """Whether the import chose the speed that counts as 1."""
        return self.matrix is not None or self.reference_mips is not None

    def labels(self) -> dict[str, list[str]]:
        """Return the label that ties each node to its column of the matrix."""
        return {} if self.columns is None else {SPEED_COLUMN_LABEL: [str(number) for number in self.columns]}


def read_speeds(jobs: InputTable, nodes: InputTable, of_nodes: dict[str, Taken], matrix: Matrix | None) -> Speeds:
    """Read the speeds, and give the job table the run times and requests that follow. Updates all its arguments.

    Raises:
        InputError: A speed is not positive, a name does not match, a job can run nowhere, or forms conflict.
    """
    of_jobs = assign(jobs.rows, JOB_COLUMNS, jobs.columns, jobs.units)
    if matrix is not None:
        speeds = _from_matrix(matrix, jobs, of_jobs, nodes, of_nodes)
    elif length := _length_column(jobs, of_jobs, nodes, of_nodes):
        speeds = _from_length(length, jobs, nodes, of_nodes)
    else:
        speeds = Speeds(_node_factors(nodes, of_nodes))
    has_requests = bool(resource_columns(jobs.rows)) or not of_jobs.keys().isdisjoint(REQUESTS)
    has_speeds = speeds.of_nodes is not None or matrix is not None
    if speeds.reference_mips is not None or (has_speeds and not has_requests):
        _take_cores(jobs, of_jobs, nodes, of_nodes)
    return speeds


def other_speeds(nodes: InputTable, taken: dict[str, Taken], reference: float | None) -> Speeds:
    """Read the speeds of a node table that replaces a trace's, whose run times may hold at ``reference`` MIPS."""
    if reference is None:
        speeds = Speeds(_node_factors(nodes, taken))
    elif (mips := _node_mips(nodes, taken)) is None:
        raise InputError(
            "the jobs have a length, but no node has MIPS", where=nodes.rows.where, hint="add a column mips"
        )
    else:
        speeds = Speeds(mips / reference, reference)
    if speeds.of_nodes is not None and taken.keys().isdisjoint(REQUESTS if reference is None else ["cpu"]):
        _take_node_cores(nodes, taken)
    return speeds


def on_usable_nodes(speeds: Speeds, jobs: JobRows, nodes: pa.Table, is_usable: Array) -> tuple[Speeds, pa.Table]:
    """Take the mean speed over the usable rows of ``nodes`` only. Updates the run times of the ``jobs``."""
    weights = nodes["count"].to_numpy() * is_usable
    if speeds.seconds is not None:
        nominal = mean_seconds(speeds.seconds, np.bincount(speed_columns(nodes), weights, speeds.seconds.shape[1]))
        jobs.replace_run_times(nominal[jobs.rows.integers(_MATRIX_ROW)[0]])
        return speeds._replace(matrix=np.nan_to_num(nominal[:, None] / speeds.seconds)), nodes

    assert speeds.length is not None
    instructions = jobs.rows.numbers(speeds.length)
    mips = (nodes["speed"].to_numpy() * speeds.reference_mips).round(_MIPS_DECIMALS)
    reference = reference_mips(mips, weights, instructions)
    jobs.replace_run_times(instructions / reference)
    nodes = nodes.set_column(nodes.column_names.index("speed"), "speed", pa.array(mips / reference))
    return speeds._replace(reference_mips=reference), nodes


def _find(table: InputTable, taken: Mapping[str, Taken], meaning: str, pattern: re.Pattern[str]) -> str | None:
    """Return the column that the user chose for a meaning, or else the first whose header fits and is still free."""
    if meaning in table.columns:
        return table.columns[meaning] or None
    used = {column_key(column.column) for name, column in taken.items() if name != "run" or name in table.columns}
    for key, header in table.rows.names.items():
        if key not in used and pattern.fullmatch(re.sub(r"[\W_]+", "_", words_of(header)).strip("_")):
            return header
    return None


def _positive(rows: TableRows, column: str, hint: str, *, may_be_empty: bool = False) -> Array:
    values = rows.numbers(column)
    rows.refuse(values <= 0, column, "is not above 0", hint)
    if not may_be_empty and np.isnan(values).any():
        raise rows.fault(int(np.isnan(values).argmax()), column, "is empty", hint)
    return values


def _is_numeric(rows: TableRows, column: str) -> bool:
    """Tell a column of numbers, perhaps with a typo, from one of words or of amounts with units."""
    cells = replace(rows, notes={}).text(column).drop_null().to_pylist()
    return 2 * sum(re.fullmatch(r"[-+]?[\d.,]+([eE][-+]?\d+)?", cell) is not None for cell in cells) > len(cells)


# ------------------------------------------------------------------------------------------------- speed


def _node_factors(nodes: InputTable, taken: dict[str, Taken]) -> Array | None:
    """Read the nodes' column ``speed``; None if there is none, or if its values do not look like factors.

    A column of MIPS that the user has chosen takes its place.
    """
    rows = nodes.rows
    if nodes.columns.get("mips"):
        mips = _node_mips(nodes, taken)
        assert mips is not None
        rows.note(taken["mips"].column, f"run times hold at {mips.min():g} MIPS, and are shorter on faster nodes")
        return np.asarray(mips / mips.min())
    column = _find(nodes, taken, "speed", _SPEED)
    if column is None:
        return None
    is_chosen = "speed" in nodes.columns
    if not is_chosen and not _is_numeric(rows, column):
        return None
    hint = "write a factor: 2 halves a job's run time; or keep it out of the replay with --column nodes.speed="
    factors = _positive(rows, column, hint, may_be_empty=True)
    highest = np.nanmax(factors, initial=0)
    are_link_rates = highest >= 10 and np.isin(factors[~np.isnan(factors)], _LINK_RATES).all()
    if not is_chosen and (highest > _MAX_FACTOR or are_link_rates):
        text = (
            f"values up to {highest:g} look like MHz or Gbit/s, so run times do not depend on them. Are they factors, "
            f"with 2 for half the run time? Then give {column_option('nodes.speed', column)}; if they are clock rates, "
            "divide them by that of the node on which the run times hold; otherwise give --column nodes.speed="
        )
        rows.warn(column, "doubtful-speed", text, Rank.DECISIVE)
        return None
    taken["speed"] = Taken(NODE_MEANINGS["speed"], column)
    rows.note(column, "a job's run time is divided by its node's speed; --column nodes.speed= turns that off")
    if np.isnan(factors).any():
        rows.warn(
            column, "missing-speed", f"an empty cell is read as 1; first: {rows.place(int(np.isnan(factors).argmax()))}"
        )
    return np.nan_to_num(factors, nan=1)


# ------------------------------------------------------------------------------------------------- length and mips


def _node_mips(nodes: InputTable, taken: dict[str, Taken]) -> Array | None:
    """Read the million instructions that each core of a node executes in a second; None without such a column."""
    column = _find(nodes, taken, "mips", _MIPS)
    if column is None:
        return None
    taken["mips"] = Taken(NODE_MEANINGS["mips"], column)
    return _positive(nodes.rows, column, "write the million instructions that one core executes in a second")


def unread_mips(
    nodes: InputTable, taken: Mapping[str, Taken], speeds: Speeds, kept: Mapping[str, pa.Array]
) -> Iterator[WarningRecord]:
    """Note unequal MIPS that give no speeds. The run times may include them, or a policy may read them."""
    if speeds.of_nodes is not None or speeds.matrix is not None:
        return
    header = _find(nodes, taken, "mips", _MIPS)
    if header is None or header not in kept or not pa.types.is_floating(kept[header].type):
        return
    if len(kept[header].drop_null().unique()) > 1:
        text = f"nodes, {header}: changes no run time; {column_option('nodes.mips', header)} makes it their speed"
        yield WarningRecord(UNREAD_MIPS, text, header, Rank.NOTE)


def _length_column(
    jobs: InputTable, of_jobs: Mapping[str, Taken], nodes: InputTable, of_nodes: Mapping[str, Taken]
) -> str | None:
    """Return the column with the jobs' million instructions, if their run times follow from it."""
    length = _find(jobs, of_jobs, "length", _LENGTH)
    mips = _find(nodes, of_nodes, "mips", _MIPS)
    if length is None:
        return None
    if "length" in jobs.columns:
        if mips is None:
            hint = "add a column mips, or give --column nodes.mips=COLUMN"
            raise InputError(f"the jobs have a {length}, but no node has MIPS", where=nodes.rows.where, hint=hint)
        return length
    if mips is None:
        return None
    other = next((of_jobs[name].column for name in ("run", "end") if name in of_jobs), length)
    if column_key(other) != column_key(length):
        option = column_option("length", length)
        text = f"run times come from {other}; to divide {length} by the nodes' {mips} instead, give {option}"
        jobs.rows.warn(length, "doubtful-column", text, Rank.DECISIVE)
        return None
    # A stated unit of time outranks the detected column of MIPS.
    if "run" in of_jobs and ("run" in jobs.units or has_units(jobs.rows, length)):
        jobs.rows.note(length, f"has a unit of time, so it is a run time, and the nodes' {mips} does not divide it")
        return None
    return length


def _from_length(length: str, jobs: InputTable, nodes: InputTable, of_nodes: dict[str, Taken]) -> Speeds:
    mips = _node_mips(nodes, of_nodes)
    assert mips is not None
    instructions = jobs.rows.numbers(length)
    jobs.rows.refuse(instructions < 0, length, "is negative")
    reference = reference_mips(mips, _counts(nodes, of_nodes), instructions)
    _set_run_times(jobs, f"{length} at the mean MIPS", instructions / reference)
    jobs.columns["length"] = length
    text = f"million instructions for each core, which are divided by the {of_nodes['mips'].column} of the job's node"
    jobs.rows.note(length, f"{text}; if it is a run time, give {column_option('run', length)}")
    return Speeds(mips / reference, reference, length=length)


def _counts(nodes: InputTable, taken: Mapping[str, Taken]) -> Array:
    if "count" not in taken:
        return np.ones(len(nodes.rows))
    return np.asarray(np.fmax(nodes.rows.numbers(taken["count"].column), 1))


def _set_run_times(jobs: InputTable, header: str, seconds: Array) -> None:
    if jobs.columns.get("run") or "run" in jobs.units:
        raise InputError("run times are given twice", where=jobs.rows.where, hint="leave out the options for run")
    jobs.rows = jobs.rows.with_columns({header: pa.array(seconds, from_pandas=True)})
    jobs.columns["run"] = header
    jobs.units["run"] = "s"


def _take_cores(jobs: InputTable, of_jobs: Mapping[str, Taken], nodes: InputTable, of_nodes: dict[str, Taken]) -> None:
    """Give a table without CPU its processing elements, or else one core for each row."""
    if "cpu" not in of_nodes:
        _take_node_cores(nodes, of_nodes)
    if "cpu" in of_jobs or "cpu" in jobs.columns:
        return
    jobs.columns["cpu"] = _find(jobs, of_jobs, "cpu", _CORES) or _with_one_core(jobs)
    jobs.units.setdefault("cpu", "cores")
    if jobs.columns["cpu"] == _ONE_CORE:
        effect = "a node runs one job at a time" if of_nodes["cpu"].column == _ONE_CORE else "each takes one core"
        jobs.rows.notes[WarningRecord("one-core", f"the jobs request no CPU, so {effect}", rank=Rank.NOTE)] = []


def _take_node_cores(nodes: InputTable, taken: dict[str, Taken]) -> None:
    header = _find(nodes, taken, "cpu", _CORES) or _with_one_core(nodes)
    taken["cpu"] = Taken(NODE_MEANINGS["cpu"], header, "cores")


def _with_one_core(table: InputTable) -> str:
    table.rows = table.rows.with_columns({_ONE_CORE: pa.array(np.ones(len(table.rows)))})
    table.counted.add(column_key(_ONE_CORE))
    return _ONE_CORE


# ------------------------------------------------------------------------------------------------- matrix


def _from_matrix(
    matrix: Matrix, jobs: InputTable, of_jobs: Mapping[str, Taken], nodes: InputTable, of_nodes: Mapping[str, Taken]
) -> Speeds:
    names = (of_jobs[name].column for name in ("job", "task", "pod") if name in of_jobs)
    job_match = match_jobs(matrix, jobs.rows, next(names, None))
    node_match = match_nodes(matrix, nodes.rows, of_nodes["name"].column if "name" in of_nodes else None)
    weights = np.bincount(node_match.positions, _counts(nodes, of_nodes), len(matrix.column_names))
    possible = ~np.isnan(matrix.seconds) @ weights
    is_stranded = np.isin(np.arange(len(possible)), job_match.positions) & (possible == 0)
    hint = "fill in a run time for some node, or remove the job"
    matrix.rows.refuse(is_stranded, matrix.corner, "can run on no node, since its cells are empty", hint)

    nominal = mean_seconds(matrix.seconds, weights)
    source = Path(matrix.rows.where).name
    _set_run_times(jobs, f"mean of {source}", nominal[job_match.positions])
    jobs.rows = jobs.rows.with_columns({_MATRIX_ROW: pa.array(job_match.positions)})
    jobs.counted.add(column_key(_MATRIX_ROW))

    replaced = [of_jobs["run"].column] if "run" in of_jobs else []
    replaced += filter(None, [_find(nodes, of_nodes, "speed", _SPEED)])
    text = f"run times come from {source}, by this column and the nodes' {node_match.column}"
    jobs.rows.note(job_match.column, f"{text}, and not from {' or '.join(replaced)}" if replaced else text)
    speeds = np.nan_to_num(nominal[:, None] / matrix.seconds)
    return Speeds(matrix=speeds, columns=node_match.positions, seconds=matrix.seconds, key=node_match.column)


def matrix_nodes(matrix: Matrix) -> TableRows:
    """Return a node table with a node for each column of a matrix."""
    return TableRows(matrix.rows.where, {"name": pa.array(matrix.column_names)}, {"name": "name"})


def with_matrix(tables: dict[str, pa.Table], jobs: JobRows, speeds: Array) -> dict[str, pa.Table]:
    """Add the table ``speeds``, each pod's row of it, and the constraints that keep a pod where it can run."""
    rows = jobs.rows.integers(_MATRIX_ROW)[0][jobs.row]
    flat = pa.array(speeds.ravel())
    lists = pa.ListArray.from_arrays(np.arange(len(speeds) + 1, dtype=np.int32) * speeds.shape[1], flat)
    pods = tables["pods"].append_column("speed_row", pa.array(rows, pa.int32()))
    tables = tables | {"pods": pods, "speeds": table_of(SPEEDS, {"speeds": lists})}
    if speeds[np.unique(rows)].all():
        return tables

    # A pod has one set of constraints, which may also hold those of its queue.
    excluded, kinds = np.unique(speeds == 0, axis=0, return_inverse=True)
    queue_sets = np.full(len(rows), -1)
    if "constraint_set" in pods.column_names:
        queue_sets = pods["constraint_set"].fill_null(-1).to_numpy()
        pods = pods.drop_columns("constraint_set")
    of_queues = tables["constraints"].to_pylist() if "constraints" in tables else []
    pairs, sets = np.unique(np.column_stack([queue_sets, kinds.ravel()[rows]]), axis=0, return_inverse=True)
    constraints = []
    for number, (queue_set, kind) in enumerate(pairs.tolist()):
        own = [row for row in of_queues if row["constraint_set"] == queue_set]
        if values := [str(column) for column in np.flatnonzero(excluded[kind])]:
            own.append({"key": SPEED_COLUMN_LABEL, "op": ConstraintOp.NOTIN.value, "values": values, "hard": True})
        constraints += [row | {"constraint_set": number} for row in own]
    is_free = ~np.isin(sets.ravel(), [row["constraint_set"] for row in constraints])
    pods = pods.append_column("constraint_set", pa.array(sets.ravel(), pa.int32(), mask=is_free))
    return tables | {"pods": pods, "constraints": pa.Table.from_pylist(constraints, CONSTRAINTS.arrow())}

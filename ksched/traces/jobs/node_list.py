"""The nodes of an imported trace: build them from a node table or propose them from the demand, and fit jobs to them.

A job is divided unevenly where its nodes are unequal.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import limits, nouns
from ksched.common.csv_files import column_key, refuse_values_as_header
from ksched.common.open_questions import Remedy, followed_by
from ksched.common.readings import Reading
from ksched.common.signals import PRICE, Signal
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.objects.node_labels import PARTITION_LABEL
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.analysis.load import concurrency
from ksched.traces.build import masked, table_of
from ksched.traces.jobs.assumed_units import assumed_amounts
from ksched.traces.jobs.column_notes import node_notes
from ksched.traces.jobs.first_rows import node_reading
from ksched.traces.jobs.idle_columns import idle_fields
from ksched.traces.jobs.job_rows import JobRows, codes
from ksched.traces.jobs.kept_columns import Kept, kept_node_columns, node_labels, with_kept
from ksched.traces.jobs.node_power import power_columns
from ksched.traces.jobs.node_speeds import Speeds, unread_mips
from ksched.traces.jobs.placement import gpu_resource, parsed, queue_labels, renamed, valid_node_name
from ksched.traces.jobs.prices import hourly_prices, unit_price
from ksched.traces.jobs.slurm import SINFO_FIELDS, InputTable, translate_sinfo
from ksched.traces.jobs.totals import divides, stated_totals
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, valid_label
from ksched.traces.rows import Array, TableRows
from ksched.traces.schema import NODES
from ksched.traces.table_reader.cells import Clock, amounts, extended, per_unit
from ksched.traces.table_reader.table_files import Table, rows_of
from ksched.traces.table_reader.usual_columns import Taken, assign, capacity_type, column_option, usual_names
from ksched.traces.table_reader.vocabulary import NODE_COLUMNS

GIB = 1 << 30
CORES = (8, 16, 32, 64, 96, 128, 192, 256)
GPUS = (1, 2, 4, 8, 16)
FULL = 0.9
"""The share of the time, while jobs arrive, in which proposed nodes hold the whole demand."""
_LONGEST_PAUSE = 10
"""How long jobs count as arriving after a submission, in multiples of the ninth decile of the gaps between them."""
_SHARE_STEPS = 2**30
_TOLERANCE = 1e-6
TEXTS = ("gpu_model", "zone", "rack", "partition", "platform")
_LABEL_COLUMNS = {"pool": "pool", "instance_type": INSTANCE_TYPE_LABEL, "capacity_type": CAPACITY_TYPE_LABEL}


def read_nodes(
    nodes: Table, columns: Mapping[str, str], units: Mapping[str, str], decimal: str | None = None
) -> tuple[InputTable, dict[str, Taken]]:
    """Read a node table or sinfo output, and match its columns."""
    rows = rows_of(nodes, usual_names(NODE_COLUMNS, SINFO_FIELDS), called="nodes", decimal=decimal)
    rows.check_header("name,cpu,mem_gb")
    table = InputTable(rows.without_labelled_totals(), dict(columns), dict(units), written=set(rows.names))
    table.apply_factors(NODE_COLUMNS)
    if table.first(*SINFO_FIELDS):
        table.rows.notes["read as Slurm sinfo output"] = []
        translate_sinfo(table)
    if "realmemory" in rows and "memory" not in columns:
        table.units.setdefault("memory", "mib")
    taken = assign(table.rows, NODE_COLUMNS, table.columns, table.units)
    if taken.keys().isdisjoint(("cpu", "memory")) and not columns:  # the separator may have been missed too
        refuse_values_as_header(rows.names.values(), rows.where, "name,cpu,mem_gb")
    if "name" in taken and rows.lines is not None:
        table.rows = table.rows.without_totals(taken["name"].column, ())
    if "count" in taken:
        table.rows = table.rows.without(table.rows.numbers(taken["count"].column) == 0, "rows of 0 nodes")
    if not len(table.rows):
        raise InputError("has no nodes", where=rows.where)
    if "price" in taken and "price" not in {*columns, *units}:
        taken["price"] = unit_price(table.rows, taken["price"], _whole(table.rows, taken, "count", 1))
    return table, taken | _totals(table, taken)


def _totals(table: InputTable, taken: Mapping[str, Taken]) -> dict[str, Taken]:
    """Find the columns that sum over the nodes of a row. One that the user chose is the size of each node."""
    rows, count = table.rows, _whole(table.rows, taken, "count", 1)
    stated = stated_totals(rows, taken, count)
    found = {name: replace(taken[name], is_total=True) for name in stated if stated[name] and name not in table.columns}
    per_node = " ".join(column_option(column.option, column.column) for column in found.values())
    for name, column in found.items():
        over = taken["count"].column
        if name in ("cpu", "gpu") and not divides(rows, column, count):
            text = f"column {column.column}: totals that do not divide evenly by {over}"
            raise InputError(text, where=rows.where, hint=f"correct them or, for sizes of each node, give {per_node}")
        rows.note(column.column, f"read as totals and divided by {over}; for sizes of each node, give {per_node}")
    return found


def largest_node(rows: TableRows, taken: Mapping[str, Taken]) -> dict[str, float]:
    """Return the most of each resource that a node has, in millicores, bytes and GPUs."""
    sizes = node_amounts(rows, dict(taken), strict=True)
    return {name: float(np.nanmax(values, initial=0)) for name, values in sizes.items()}


def node_amounts(rows: TableRows, taken: dict[str, Taken], *, strict: bool) -> dict[str, Array]:
    """Read the size of one node of each row, by meaning, and record the units in ``taken``."""
    found: dict[str, Array] = {}
    count = _whole(rows, taken, "count", 1)
    for name in filter(taken.__contains__, ("gpu", "cpu", "memory", "disk", "gpu_memory")):
        factor = 1 / count if taken[name].is_total else per_unit(rows, taken[name], found)
        cpu = found["cpu"] / np.maximum(factor, 1e-9) if name == "memory" and strict and "cpu" in found else None
        values, taken[name] = amounts(rows, taken[name], cpu, found.get("memory"))
        found[name] = values / count if taken[name].is_total else values * factor
    return found


def _with_label(labels: Any, key: str, value: str | None) -> Any:
    """Add a label to a node's, unless the column ``labels`` has set it."""
    return list(({key: value} | dict(labels or ())).items()) if value else labels


def _label_values(rows: TableRows, taken: Taken) -> list[str | None]:
    if taken.meaning.name != "capacity_type":
        return list(renamed(rows, taken.column, valid_label).to_pylist())
    distinct, codes = rows.parse(taken.column, lambda cell: capacity_type(cell, taken.column))
    is_unknown = np.array([*(value is None for value in distinct), False])
    rows.refuse(is_unknown[codes], taken.column, "is not a capacity type", "write spot, on-demand or reserved")
    distinct.append(None)
    return [distinct[code] for code in codes]


class ListedNodes(NamedTuple):
    """The table ``nodes``, the signals among its columns, and how it was read."""

    table: pa.Table
    constants: dict[str, Signal]
    notes: list[WarningRecord]
    reading: Reading


def listed_nodes(
    table: InputTable, taken: dict[str, Taken], clock: Clock, zero: int, speeds: Speeds, dropped: Collection[str] = ()
) -> ListedNodes:
    """Build the table ``nodes`` from a user's, with all its columns but those ``dropped``."""
    from ksched.traces.signals.constants import constant_signals  # that package uses the readers of this one

    stated = dict(taken)
    kept = kept_node_columns(table, dropped)
    labels = node_labels(table, taken, kept) | speeds.labels()
    nodes = node_table(table.rows, taken, clock, zero, kept, labels, speeds.of_nodes)
    constants, fields = constant_signals(table.rows, kept)
    if "gpu" not in taken and "extended" not in nodes.column_names:
        of_gpus = [name for name in ("gpu_model", "gpu_memory") if name in taken and taken[name].column != speeds.key]
        fields |= idle_fields(table.rows, taken, of_gpus)
    own = [header for header in kept if column_key(header) not in table.counted]
    reading = node_reading(table.rows, taken, nodes, own, assumed_amounts(taken, stated)).with_fields(fields)
    notes = list(node_notes(table, taken, kept=kept))
    notes += unread_mips(table, taken, speeds, kept)
    if PRICE in constants:  # the price of electricity must not be offered as that of the node
        notes = [note for note in notes if (note.kind, note.subject) != ("missing-column", "price")]
    return ListedNodes(nodes, constants, notes, reading)


def refuse_uncounted_gpus(
    table: InputTable, taken: Collection[str], notes: Sequence[WarningRecord], *, waiver: str
) -> None:
    """Refuse nodes that seem to have the GPUs which the jobs request, since these would decide who waits."""
    if "gpu" in taken or "gpu" in table.columns:
        return
    offers = (note for note in notes if (note.kind, note.subject) == ("missing-column", "gpu"))
    signs: list[str] = [Remedy(note.text.partition("; ")[2], *note.names) for note in offers]
    if not {"gpu_model", "gpu_memory"}.isdisjoint(taken):
        signs.append("add a column gpu, or give --column nodes.gpu=COLUMN")
    if signs:
        text = "the jobs request GPUs, but no column is read as the nodes' number of GPUs"
        raise InputError(text, where=table.rows.where, hint=followed_by(signs[0], f"; {waiver} ignores the requests"))


def node_table(
    rows: TableRows,
    taken: dict[str, Taken],
    clock: Clock,
    zero: int,
    kept: Kept | None = None,
    own_labels: Mapping[str, Sequence[str | None]] | None = None,
    speeds: Array | None = None,
) -> pa.Table:
    """Build the table ``nodes``, and record the units in ``taken``. ``zero`` is the trace's origin (us)."""
    n = len(rows)
    wanted = node_amounts(rows, taken, strict=clock.strict)
    for name, values in wanted.items():
        for row in np.flatnonzero(values < 0):
            raise rows.fault(int(row), taken[name].column, f"{rows.written(int(row), taken[name].column)} is negative")
    gpu = np.nan_to_num(wanted.get("gpu", np.zeros(n)))
    for row in np.flatnonzero(gpu != np.trunc(gpu)):
        raise rows.fault(int(row), taken["gpu"].column, "a node has whole GPUs")
    count = _whole(rows, taken, "count", 1)
    limits.NODES.check(count.sum(dtype=float), rows.where)
    limits.GPUS.check(gpu.max(), rows.place(int(gpu.argmax())))
    columns: dict[str, Any] = {
        "node_id": np.arange(n),
        "name": _names(rows, taken, count),
        "cpu_milli": np.nan_to_num(wanted.get("cpu", np.zeros(n))),
        "gpu_count": gpu.astype(np.int16),
        "count": count,
    }
    sizes = {"memory_b": "memory", "disk_b": "disk", "gpu_mem_b": "gpu_memory"}
    columns |= {column: wanted[name] for column, name in sizes.items() if name in wanted}
    if speeds is not None:
        columns["speed"] = speeds
    if "max_pods" in taken:
        columns["max_pods"] = masked(*rows.integers(taken["max_pods"].column))
    if "price" in taken:
        columns["price"], taken["price"] = hourly_prices(rows, taken["price"])
    columns |= power_columns(rows, taken)
    for name in TEXTS:
        if name in taken:
            columns[name] = renamed(rows, taken[name].column, valid_label)
    for name in filter(taken.__contains__, ("labels", "taints")):
        distinct, codes = parsed(rows, taken[name])
        columns[name] = [distinct[code] for code in codes]
    of_meanings = {key: _label_values(rows, taken[name]) for name, key in _LABEL_COLUMNS.items() if name in taken}
    for key, cells in (*of_meanings.items(), *(own_labels or {}).items()):
        pairs = zip(columns.get("labels") or [None] * n, cells, strict=True)
        columns["labels"] = [_with_label(labels, key, value) for labels, value in pairs]
    if "gpu_model" in columns:
        columns["gpu_model"] = pc.if_else(pa.array(gpu > 0), columns["gpu_model"], None)
    for column, name in (("t_add", "join"), ("t_remove", "leave")):
        if name in taken:
            times, present = clock.read(rows, taken[name])
            columns[column] = masked(np.maximum(times - zero, 0), present & (times > zero))
    # The key of a label looks like the name of a resource.
    texts = {column.column for column in taken.values() if column.meaning.kind == "text"}
    others = replace(rows, names={key: name for key, name in rows.names.items() if name not in texts})
    if (further := extended(others, np.arange(n))) is not None:
        columns["extended"] = further
    table = with_kept(table_of(NODES, columns), kept or {})
    if "leave" not in taken:
        return table
    # Those that left before the trace begins are not in it.
    stayed = np.flatnonzero(~present | (times > zero))
    return table.take(stayed).set_column(0, "node_id", pa.array(np.arange(len(stayed)), pa.int32()))


def _names(rows: TableRows, taken: Mapping[str, Taken], count: Array) -> pa.Array:
    if "name" not in taken:
        return pa.array([f"node-{row}" for row in range(len(rows))])
    column = taken["name"].column
    names = renamed(rows, column, valid_node_name)
    first: dict[str, int] = {}
    for row, name in enumerate(names.to_pylist()):
        if name is None:
            raise rows.fault(row, column, "is empty")
        if first.setdefault(name, row) != row:
            text = f"{name!r} occurs twice, first at {rows.place(first[name])}"
            raise rows.fault(row, column, text, "use one row per node, with its times in the columns join and leave")
    for name, row in first.items():
        group, _, number = name.rpartition("-")
        size = count[first[group]] if group in first and count[row] == 1 else 1
        if size > 1 and number.isdigit() and number == str(int(number)) and int(number) < size:
            raise rows.fault(
                row, column, f"{name!r} is also one of the {size} nodes of {group!r}", "rename one of them"
            )
    return names


def _whole(rows: TableRows, taken: Mapping[str, Taken], name: str, default: int) -> Array:
    if name not in taken:
        return np.full(len(rows), default)
    values, present = rows.integers(taken[name].column)
    for row in np.flatnonzero(present & (values < 1)):
        raise rows.fault(int(row), taken[name].column, f"{values[row]} is less than 1")
    return np.where(present, values, default)


class Proposal(NamedTuple):
    """Identical nodes that several job tables share.

    Attributes:
        shape: A node's cpu (millicores), memory (bytes) and gpu, and perhaps its disk (bytes) and extended resources.
        model: The model of its GPUs, if the tables name a single one.
        nodes: Their least number.
    """

    shape: dict[str, float]
    model: str | None
    nodes: int


def proposed_nodes(
    start: Array,
    run: Array,
    asked: Mapping[str, Array],
    models: pa.Array,
    at_least: int = 1,
    slots: int = DEFAULT_MAX_PODS,
    is_endless: Array | None = None,
    shared: Proposal | None = None,
) -> tuple[pa.Table, str]:
    """Propose identical nodes that fit the largest pod, and mostly the whole demand; also describe them.

    ``asked`` has each pod's cpu (millicores), memory (bytes) and gpu, and perhaps its disk (bytes) and extended
    resources. The demand for all GPU models is pooled. A node takes ``slots`` pods. The nodes hold all pods that
    ``is_endless`` marks at once, since one that waits might wait for ever. A ``shared`` proposal
    replaces their shape.
    """
    shape = _node_shape(asked, run)
    kinds = models.drop_null().unique().to_pylist()
    model = valid_label(kinds[0].split("|")[0]) if len(kinds) == 1 else None
    if shared is not None:
        shape = shared.shape
        model = shared.model
        at_least = max(at_least, shared.nodes)
    cores = int(shape["cpu"] / 1000)
    memory = int(shape["memory"])
    gpus = int(shape["gpu"])
    others = {name: amount for name, amount in shape.items() if name not in (*RESOURCES, "disk")}
    shares = [asked[name] / shape[name] for name in shape if shape[name] and name in asked]
    for_requests = nodes_needed(start, run, shares)
    for_slots = nodes_needed(start, run, [np.full(len(start), 1 / slots)])
    if is_endless is not None:
        for_requests = max(for_requests, *(_nodes_to_hold(share[is_endless]) for share in shares))
        for_slots = max(for_slots, math.ceil(is_endless.sum() / slots))
    count = max(for_requests, for_slots, at_least)
    node = {"node_id": 0, "name": "node", "count": count, "cpu_milli": shape["cpu"], "memory_b": memory}
    node |= {"gpu_count": gpus, "gpu_model": model}
    summary = f"{nouns.count(count, 'node')} of {nouns.count(cores, 'core')}, {memory / GIB:,.0f} GiB"
    if "disk" in shape:
        node["disk_b"] = shape["disk"]
        summary += f", {shape['disk'] / GIB:,.0f} GiB of disk"
    if others:
        node["extended"] = [{"name": name, "qty": amount} for name, amount in others.items()]
        summary += "".join(f", {amount:,.0f} {name}" for name, amount in others.items())
    if gpus:
        summary += f" and {nouns.count(gpus, 'GPU')}"
    if slots != DEFAULT_MAX_PODS:
        node["max_pods"] = slots
    if for_slots > max(for_requests, at_least):
        summary += f"; their {slots:,} pod slots each decide the number, and {for_requests:,} would hold the requests"
    return table_of(NODES, {name: [value] for name, value in node.items()}), f"nodes: none given, proposed {summary}"


def _node_shape(asked: Mapping[str, Array], run: Array) -> dict[str, float]:
    """Size a node that fits the largest pod, with its resources in the ratio of the demand."""
    most = {name: float(np.nanmax(values, initial=0.0)) for name, values in asked.items()}
    gpus = next((size for size in GPUS if size >= most["gpu"]), int(np.ceil(most["gpu"]))) if most["gpu"] else 0
    gpus = max(gpus, 8) if gpus > 2 else gpus
    total = {name: float(np.nansum(values * run)) for name, values in asked.items()}
    cores = next((size for size in CORES if size * 1000 >= max(4 * _usual(asked["cpu"]), most["cpu"])), 0)
    cores = cores or int(np.ceil(most["cpu"] / 1000))
    ratio = total["memory"] / total["cpu"] if total["cpu"] else 4 * GIB / 1000
    memory = max(2 ** int(np.ceil(np.log2(max(ratio * cores * 1000, GIB)))), int(np.ceil(most["memory"])))
    shape = {"cpu": cores * 1000.0, "memory": float(memory), "gpu": float(gpus)}
    for name in (name for name in asked if name not in shape and most[name] > 0):
        share = total[name] / total["cpu"] * shape["cpu"] if total["cpu"] else 0
        shape[name] = 2 ** np.ceil(np.log2(max(share, most[name], GIB if name == "disk" else 1)))
    return shape


def _usual(values: Array) -> float:
    """Return the 99th percentile."""
    return float(np.nanquantile(values, 0.99)) if np.isfinite(values).any() else 0.0


def nodes_needed(start: Array, run: Array, shares: Iterable[Array]) -> int:
    """Count the nodes that hold the demand for each resource, given as each pod's share of a node."""
    return max(1, *(math.ceil(level(start, run, np.nan_to_num(share))) for share in shares))


def _nodes_to_hold(shares: Array) -> int:
    """Count the nodes for pods with these shares of a node, with the remainder that equal pods would leave unused."""
    per_node = np.floor(1 / shares[shares > 0] + _TOLERANCE)
    return math.ceil(float((1 / per_node).sum()) - _TOLERANCE)


def level(start: Array, run: Array, share: Array) -> float:
    """Return the :data:`FULL` quantile of concurrent demand, in nodes, over the busy time in which jobs arrive.

    Long pauses and the time after the last arrival hardly count, since nobody waits for what is free then.
    """
    # Whole numbers add up without a residue, and rounding down keeps an exact fit within its nodes.
    curve = concurrency(start, start + run, np.floor(share * _SHARE_STEPS).astype(np.int64))
    arrivals = np.unique(start)
    if len(arrivals) < 2:
        return curve.peak / _SHARE_STEPS
    pause = _LONGEST_PAUSE * np.quantile(np.diff(arrivals), 0.9, method="lower")
    begins, levels = curve.times[:-1], curve.level[:-1]
    latest_arrival = arrivals[np.searchsorted(arrivals, begins, side="right") - 1]
    widths = np.minimum(curve.times[1:], latest_arrival + pause) - begins
    counts = (levels > 0) & (widths > 0)
    if not counts.any():
        return curve.peak / _SHARE_STEPS
    order = np.argsort(levels[counts])
    passed = np.cumsum(widths[counts][order])
    return float(levels[counts][order][np.searchsorted(passed, FULL * passed[-1])]) / _SHARE_STEPS


RESOURCES = ("cpu", "memory", "gpu")
_COLUMNS = ("cpu_milli", "memory_b", "gpu_count", "gpu_model", "partition", "labels", "extended", "count")


class _Kind(NamedTuple):
    """Nodes that are interchangeable for every job. ``admits`` is by queue, and ``gpus`` by requested GPU model."""

    cpu: float
    memory: float
    admits: tuple[bool, ...]
    gpus: tuple[float, ...]


class NodeFit:
    """Compares the jobs' requests, queues and GPU models with the empty nodes, ignoring selectors and taints."""

    def __init__(self, jobs: JobRows, nodes: pa.Table) -> None:
        self._jobs = jobs
        self._asked = np.nan_to_num(np.stack([jobs.cpu, jobs.memory, jobs.gpu]))
        queues, models = jobs.texts("queue"), jobs.texts("gpu_model")
        self._queue, self._model = codes(queues), codes(models)
        required = queue_labels(queues, nodes)
        needs = [required.get(queue) for queue in queues.fill_null("").unique().to_pylist()]
        named = [
            {valid_label(model).casefold() for model in text.split("|") if model}
            for text in models.fill_null("").unique().to_pylist()
        ]
        self._kinds: Counter[_Kind] = Counter()
        for node in nodes.select([name for name in _COLUMNS if name in nodes.column_names]).to_pylist():
            labels = {*(node.get("labels") or ()), (PARTITION_LABEL, node.get("partition"))}
            typed = {entry["name"]: entry["qty"] for entry in node.get("extended") or ()}
            typed.setdefault(gpu_resource(node.get("gpu_model") or ""), node["gpu_count"])
            gpus = (sum(typed.get(gpu_resource(m), 0) for m in some) if some else node["gpu_count"] for some in named)
            admits = tuple(need is None or need in labels for need in needs)
            self._kinds[_Kind(node["cpu_milli"], node.get("memory_b") or 0, admits, tuple(gpus))] += node["count"]

    def unfit(self) -> Array:
        """Mark the rows whose pods cannot start even on the empty cluster."""
        jobs = self._jobs
        spare = (jobs.n_pods - jobs.gang_min)[jobs.job]
        missing = np.maximum(jobs.pods - spare, 1).astype(np.float64)
        rows = np.arange(len(missing))
        for kind, count in self._kinds.most_common():
            each = np.where(jobs.node_limit[rows] > 0, jobs.node_limit[rows], missing[rows])
            each = each * np.array(kind.admits)[self._queue[rows]]
            rooms: tuple[float | Array, ...] = (kind.cpu, kind.memory, np.array(kind.gpus)[self._model[rows]])
            for room, asked in zip(rooms, self._asked[:, rows], strict=True):
                each = np.where(asked > 0, np.minimum(each, np.floor((room + 1e-6) / np.maximum(asked, 1e-9))), each)
            missing[rows] -= each * count
            rows = rows[missing[rows] > 0]
        missing[list(jobs.uneven)] = 0
        return np.asarray(missing > 0)

    def divide_unevenly(self) -> None:
        """Divide the totals of jobs whose equal shares do not fit, as evenly as their nodes allow."""
        jobs = self._jobs
        if not jobs.totals or not jobs.one_per_node.any():
            return
        totals = np.stack([jobs.total.get(name, self._asked[r]) for r, name in enumerate(RESOURCES)])
        divide = cache(self._shares)
        for row in np.flatnonzero(self.unfit() & jobs.one_per_node).tolist():
            asked = tuple(np.nan_to_num(totals[:, row]).tolist())
            shares = divide(asked, int(jobs.pods[row]), int(self._queue[row]), int(self._model[row]))
            if shares is not None:
                jobs.uneven[row] = dict(zip(RESOURCES, shares, strict=True))
                jobs.changes["jobs on unequal nodes: divided as evenly as the nodes allow"] += 1

    def _shares(self, asked: tuple[float, ...], pods: int, queue: int, model: int) -> list[Array] | None:
        """Return each resource's amount on each of ``pods`` nodes, or None if the largest nodes are too small."""
        is_total = np.array([name in self._jobs.totals for name in RESOURCES])
        kinds = [kind for kind in self._kinds if kind.admits[queue]]
        sizes = np.array([(kind.cpu, kind.memory, kind.gpus[model]) for kind in kinds]).reshape(-1, len(RESOURCES))
        rooms = np.repeat(sizes, [min(self._kinds[kind], pods) for kind in kinds], axis=0)
        rooms = rooms[((rooms >= asked) | is_total).all(axis=1)]
        for first in range(len(RESOURCES)):
            chosen = rooms[np.lexsort((*-rooms.T, -rooms[:, first]))[:pods]]
            if len(chosen) == pods and (chosen.sum(axis=0) >= asked).all():
                return [
                    _fill(amount, chosen[:, r], 1000 if r == 0 else 1) if is_total[r] else np.full(pods, amount)
                    for r, amount in enumerate(asked)
                ]
        return None


def _fill(amount: float, rooms: Array, step: int) -> Array:
    """Divide an amount in whole steps as evenly as the capacities allow, filling the smallest first."""
    shares = np.zeros(len(rooms))
    for done, node in enumerate(np.argsort(rooms, kind="stable")):
        shares[node] = min(rooms[node], amount, np.ceil(amount / (len(rooms) - done) / step) * step)
        amount -= shares[node]
    return shares

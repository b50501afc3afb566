"""Recognize the batch system that a job table comes from, and read its columns as that system means them.

One name means different things in different systems, so a system is identified by a set of columns. The meanings are in
``batch_systems.yaml``.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import yaml

from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.jobs.slurm import SACCT_LEFT_OUT, InputTable, gpu_count
from ksched.traces.rows import Array, matches, translated
from ksched.traces.table_reader.vocabulary import UNITS

_SIZE = re.compile(r"(\d+(?:\.\d*)?)\s*([kmgt]?)(w?)", re.IGNORECASE)
_NUMBER = r"\d+(?:\.\d*)?"

_JOB_STATUS = {1: "pending", 2: "running", 3: "killed", 4: "finished", 5: "killed", 6: "running", 7: "running"}
"""HTCondor's codes. 4 only says that the program has exited."""
_CONDOR_REQUESTS = (
    ("cpu", "Cpus", "cores"),
    ("memory", "Memory", "mib"),
    ("disk", "Disk", "kib"),
    ("gpu", "Gpus", "gpus"),
)
_TRES_HINT = "sacctmgr show tres lists the IDs, and tres_ID+ID adds several"


@cache
def _systems() -> dict[str, dict[str, Any]]:
    return dict(yaml.safe_load(Path(__file__).with_name("batch_systems.yaml").read_text(encoding="utf-8")))


def system_columns() -> set[str]:
    """Return the keys of the columns that identify some system."""
    return {column_key(name) for system in _systems().values() for names in system["signs"] for name in names}


def left_out_fields() -> dict[str, list[str]]:
    """Return the fields of each system that are read only on request."""
    return {"Slurm's sacct": list(SACCT_LEFT_OUT)} | {name: system["left_out"] for name, system in _systems().items()}


def _letters(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.casefold())


class _SystemTable:
    """A table whose columns are found by a system's names for them."""

    def __init__(self, table: InputTable) -> None:
        self.table = table
        self._keys = {_letters(key): key for key in table.rows.columns}

    def keys(self, *names: str) -> list[str]:
        return [self._keys[_letters(name)] for name in names if _letters(name) in self._keys]

    def values(self, name: str, parse: Callable[[str], float] | None = None) -> Array:
        """Parse a column, by default as numbers; NaN where that is not possible, or the table lacks it."""
        if not (keys := self.keys(name)):
            return np.full(len(self.table.rows), np.nan)
        text = self.table.rows.text(keys[0]) if parse else self.table.rows.numeric_text(keys[0])
        cells = translated(text, parse or _number, pa.float64())
        return np.asarray(cells.to_numpy(zero_copy_only=False))

    def has(self, name: str, pattern: str) -> Array:
        """Mark the cells of a column that contain a pattern."""
        return matches(self.table.rows.text(next(iter(self.keys(name)), "")), pattern)

    def checked(self, name: str, parse: Callable[[str], float] | None = None) -> Array:
        """Parse a column like :meth:`values`, and raise InputError for a cell that cannot be read."""
        values = self.values(name, parse)
        for key in self.keys(name):
            self.table.rows.refuse(np.isnan(values) & self.has(name, ""), key, "is not an amount")
        return values

    def drop(self, rows: Array, reason: str) -> None:
        """Leave out some rows, unless the table has no others."""
        if rows.any() and not rows.all():
            self.table.rows = self.table.rows.without(rows, reason)

    def warn(self, name: str, rows: Array, text: str) -> None:
        """Warn about a column if the table has it, and any of the ``rows`` is concerned."""
        for key in self.keys(name) if rows.any() else ():
            self.table.rows.warn(key, "batch-field", text)

    def derive(self, meaning: str, sources: Iterable[str], values: Array, unit: str | None = None) -> None:
        """Use computed values for a meaning, unless there are none or the user chose a column."""
        if meaning not in self.table.columns and (values > 0).any():
            self.table.derive(meaning, self.keys(*sources), values)
            if unit is not None:
                self.table.units[meaning] = unit


def translate_system(table: InputTable) -> str | None:
    """Select and compute the columns of a table from a known batch system, and return the system's name."""
    view = _SystemTable(table)
    for name, system in _systems().items():
        if any(len(view.keys(*names)) == len(names) for names in system["signs"]):
            table.rows.notes[f"read as {name}: {system['note']}"] = []
            _translate(view, system)
            return name
    return None


def _translate(view: _SystemTable, system: Mapping[str, Any]) -> None:
    table, chosen = view.table, set(map(column_key, view.table.columns.values()))
    for key in view.keys(*system.get("started", ()))[:1]:
        view.drop(~matches(table.rows.text(key), "[1-9]"), "jobs that never started")
    for name, (pattern, reason) in system.get("no_work", {}).items():
        view.drop(view.has(name, pattern), reason)
    if "requests" in system:
        _REQUESTS[system["requests"]](view)
    for meaning, names in system["columns"].items():
        if meaning not in table.columns and (keys := [key for key in view.keys(*names) if key not in chosen]):
            table.select(meaning, *keys)
            if meaning in system.get("units", ()):
                table.units.setdefault(meaning, system["units"][meaning])
    for meaning, unit in system.get("units", {}).items():
        if column_key(table.columns.get(meaning, "")) in view.keys(*system["columns"][meaning]):
            table.units.setdefault(meaning, unit)
    for name, states in system.get("states", {}).items():
        if "state" not in table.columns and not np.isnan(codes := view.values(name)).all():
            table.derive("state", view.keys(name), pa.array([states.get(code) for code in codes.tolist()], pa.utf8()))
    if "job" in system and "job" not in table.columns:
        _name_jobs(table, [key for names in system["job"] for key in view.keys(*names)[:1]])
    table.hide(view.keys(*system.get("misleading", ()), *system["left_out"]))


def _name_jobs(table: InputTable, keys: list[str]) -> None:
    """Make each row a job, as an array's tasks are. It is named after its IDs, if no other row has the same."""
    table.columns["job"] = ""
    table.columns.setdefault("task", "")
    if keys and not table.rows.text(keys[0]).null_count:
        parts = [table.rows.text(key) for key in keys]
        parts[1:] = [pc.if_else(pc.match_substring_regex(part, r"^\d+$"), part, None) for part in parts[1:]]
        names = pc.binary_join_element_wise(*parts, "-", null_handling="skip")
        if len(names.unique()) == len(names):
            table.derive("job", keys, names)


def _number(cell: str) -> float:
    return float(cell) if re.fullmatch(rf"{_NUMBER}(?:[eE][-+]?\d+)?", cell) else math.nan


def _bytes(cell: str) -> float:
    """Read a size of PBS, in which a word has eight bytes."""
    found = _SIZE.match(cell)
    return float(found[1]) * UNITS["memory"][found[2].lower() or "b"] * (8 if found[3] else 1) if found else math.nan


def _first(*choices: Array) -> Array:
    """Take, for each row, the first positive value."""
    return np.asarray(np.select([values > 0 for values in choices], choices, np.nan))


def _over_chunks(resource: str | None, default: float) -> Callable[[str], float]:
    """Return a parser that sums a resource over ``2:ppn=8+host:ppn=4``, or counts the chunks."""

    def total(cell: str) -> float:
        amount = 0.0
        for chunk in cell.split("+"):
            count, found = chunk.partition(":")[0], re.search(rf"\b{resource}=([^:#]+)", chunk)
            each = default if resource is None or found is None else _bytes(found[1])
            amount += (int(count) if count.isdecimal() else 1) * each
        return amount

    return total


def _pbs(view: _SystemTable) -> None:
    """Total the requests. PBS Pro states totals and chunks (``select``); Torque states them per node (``nodes``)."""
    asked = {name: f"Resource_List.{name}" for name in ("select", "nodes", "nodect", "ncpus", "procs", "mem", "pmem")}
    asked |= {name: f"Resource_List.{name}" for name in ("ngpus", "gpus", "gpu")}
    asked |= {"slots": "total_execution_slots", "hosts": "unique_node_count", "exec_host": "exec_host"}

    def number(name: str) -> Array:
        return view.checked(asked[name])

    def chunks(name: str, resource: str | None, default: float = 0) -> Array:
        return view.checked(asked[name], _over_chunks(resource, default))

    def derive(meaning: str, names: str, values: Array, unit: str | None = None) -> None:
        is_chosen = meaning in view.table.columns
        view.derive(meaning, map(asked.__getitem__, names.split()), values, unit)
        if meaning != "pods" and meaning in view.table.columns and not is_chosen:
            view.table.totals.add(meaning)

    # In PBS Pro, a pod is a chunk, and ``place`` says which chunks share a host. Torque has only the hosts that ran it.
    is_packed, is_scattered = (view.has("Resource_List.place", rf"\b{word}\b") for word in ("pack", "scatter"))
    is_pro = chunks("select", None, 1) > 0
    hosts = _first(number("hosts"), view.values("exec_host", lambda cell: len(set(re.findall(r"([^+/]+)/", cell)))))
    parts = _first(chunks("nodect", None, 1), chunks("nodes", None, 1), chunks("select", None, 1))
    nodes = np.select([is_packed, is_pro], [1, parts], _first(hosts, parts))
    may_share = is_pro & ~is_scattered & (nodes > 1)
    if may_share.any() and "pods" not in view.table.columns:
        view.derive("gang_min", [asked["select"]], np.nan_to_num(nodes, nan=1))
        if "max_per_node" not in view.table.columns:
            view.table.derive("max_per_node", view.keys("Resource_List.place", asked["select"]), 1.0 - may_share)
    # Torque adds procs to a request by node. It may also report a default of one node, or one CPU, beside either.
    on_nodes = chunks("nodes", "ppn", 1)
    by_node = np.fmax(_first(np.where(on_nodes > 1, on_nodes, 0) + number("procs"), on_nodes), number("ncpus"))
    cpus = _first(number("slots"), by_node, chunks("select", "ncpus", 1))
    memory = _first(
        view.checked(asked["mem"], _bytes), chunks("select", "mem"), view.checked(asked["pmem"], _bytes) * cpus
    )
    derive("pods", "hosts exec_host nodect nodes select", np.nan_to_num(nodes, nan=1) if (nodes > 0).any() else nodes)
    derive("cpu", "slots ncpus procs nodes select", cpus, "cores")
    for name in ("mem", "pmem") if "memory" not in view.table.columns else ():
        in_words = view.has(asked[name], "[wW]$")
        view.warn(asked[name], in_words, "a word is read as 8 bytes, as in OpenPBS; in Torque it has 4")
    if not any((view.values(asked[name]) > 0).any() for name in ("mem", "pmem")):  # bare numbers have lost their unit
        derive("memory", "mem pmem select", memory, "b")
    elif "memory" not in view.table.columns:
        view.table.totals.add("memory")
    gpus = _first(number("ngpus"), chunks("nodes", "gpus?"), chunks("select", "ngpus"), number("gpus"), number("gpu"))
    derive("gpu", "ngpus nodes select gpus gpu", gpus, "gpus")


def _grid_engine(view: _SystemTable) -> None:
    """Read the requests in ``category``, which hold for each slot."""
    table = view.table

    def requested(names: str, parse: Callable[[str], float]) -> Array:
        pattern = re.compile(rf"\b(?:{names})=([^,\s]+)")
        return view.values("category", lambda cell: parse(found[1]) if (found := pattern.search(cell)) else math.nan)

    def size(text: str) -> float:
        found = _SIZE.match(text)
        if found is None or not found[2].islower():
            return _bytes(text)
        return float(found[1]) * 1000.0 ** ("kmgt".index(found[2]) + 1)

    def seconds(text: str) -> float:
        return sum(_number(part or "0") * 60.0**power for power, part in enumerate(reversed(text.split(":"))))

    memory = _first(requested("m_mem_free|mem_free|h_data|h_rss", size), requested("h_vmem|virtual_free", size))
    if "memory" not in table.columns and (memory > 0).any():
        table.rows.note("category", "memory is read per slot, as most sites count it; --column memory= ignores it")
    view.derive("memory", ["category"], memory * view.values("slots"), "b")
    gpus = requested("gpus?|ngpus", _number)
    if "gpu" not in table.columns:
        text = "GPUs are read per job, but a site may count them per slot or per host (YES or HOST in qconf -sc)"
        advice = "if so, add their totals as a column and give --column gpu=NAME"
        view.warn("category", (gpus > 0) & (view.values("slots") > 1), f"{text}; {advice}")
    view.derive("gpu", ["category"], gpus, "gpus")
    view.derive("time_limit", ["category"], requested("h_rt", seconds), "s")
    failed, code = view.values("failed", lambda cell: _number(cell.split()[0])), view.values("exit_status")
    if "state" not in table.columns and (sources := view.keys("failed", "exit_status")):
        table.derive("state", sources, np.where((failed > 0) | (code > 0), "failed", "finished"))


def _htcondor(view: _SystemTable) -> None:
    """Read requests that may be expressions, and the state and run time of each job."""
    for meaning, name, unit in _CONDOR_REQUESTS:
        names = [f"Request{name}", f"{name}Provisioned"]
        asked, provisioned = map(view.values, names)
        amounts = np.where(np.isnan(asked), provisioned, asked)
        is_unread = np.isnan(amounts) & view.has(names[0], "")
        if meaning == "cpu":
            amounts[is_unread] = 1  # no slot has less
        if meaning not in view.table.columns and is_unread.any():
            text = f"expressions are not evaluated, so these jobs request {'one core' if meaning == 'cpu' else 'none'}"
            view.table.rows.warn(view.keys(names[0])[0], "unread-requests", text)
        view.derive(meaning, names, amounts, unit)
    if (view.values("MinHosts") > 1).any():  # a parallel job claims so many slots, each with its requests
        view.table.select("pods", *view.keys("MinHosts"))
    if "tenant" not in view.table.columns and not view.keys("AcctGroup"):
        for key in view.keys("AccountingGroup"):  # "group.user", or only a user
            groups = translated(view.table.rows.text(key), lambda cell: cell.rpartition(".")[0] or None, pa.utf8())
            view.table.derive("tenant", [key], groups)
    status = view.values("JobStatus")
    by_signal = view.has("ExitBySignal", "(?i)^(true|1)$")
    has_failed = (status == 4) & (by_signal | (view.values("ExitCode") > 0))
    if "state" not in view.table.columns and not np.isnan(status).all():
        states = pa.array([_JOB_STATUS.get(code) for code in status.tolist()], pa.utf8())
        sources = view.keys("JobStatus", "ExitCode", "ExitBySignal")
        view.table.derive("state", sources, pc.if_else(has_failed, "failed", states))
    if "run" not in view.table.columns:
        _htcondor_run(view, is_running=np.isin(status, (2, 6, 7)))


def _htcondor_run(view: _SystemTable, is_running: Array) -> None:
    """Find the length of each job's last run. Without a completion, it is the least of what is known to include it."""
    start = view.values("JobCurrentStartDate")
    completed = view.values("CompletionDate") - start
    if (completed >= 0).all():
        return
    names = [
        "CompletionDate",
        "LastRemoteWallClockTime",
        "LastVacateTime",
        "EnteredCurrentStatus",
        "RemoteWallClockTime",
    ]
    last = view.values("LastRemoteWallClockTime")
    vacated = _first(view.values("LastVacateTime") - start)
    left = view.values("EnteredCurrentStatus") - start
    left[np.isin(view.values("LastJobStatus"), (1, 5))] = np.nan  # it was idle or held, so its run had ended before
    bounds = np.array([last, vacated, left])
    bound = np.fmin.reduce(np.where((bounds >= 0) & ~is_running, bounds, np.nan))
    total = _first(view.values("RemoteWallClockTime"))
    run = np.where(completed >= 0, completed, np.fmin(bound, total))
    is_summed = ~(completed >= 0) & (run == total) & (run != bound) & ~(view.values("NumJobStarts") <= 1)
    view.warn(names[-1], is_summed, "sums all runs of a job, and is used where the last run's times are missing")
    view.derive("run", names, run, "s")
    view.table.consumed -= set(view.keys("CompletionDate"))


def _lsf(view: _SystemTable) -> None:
    """Prefer the slots that a job got to numProcessors, which is the least of a range such as ``-n 4,16``."""
    least, slots = view.values("numProcessors"), view.values("numAllocSlots")
    if "cpu" not in view.table.columns:
        is_unknown = (view.values("maxNumProcessors") > least) & ~(slots > 0)
        view.warn("numProcessors", is_unknown, "is the least of a range for some jobs, which may have got more cores")
    if (slots > least).any():
        view.derive("cpu", ["numAllocSlots", "numProcessors"], np.fmax(slots, least), "cores")


def _slurm_database(view: _SystemTable) -> None:
    """Read resources by their IDs, as in ``1=8,2=4096,4=1,1001=2``. Only the first few IDs have a fixed meaning."""
    table, lists = view.table, ["tres_alloc", "tres_req"]

    def tres(number: int | str) -> Array:
        pattern = re.compile(rf"(?:^|,){number}=(\d+)")
        return _first(*(view.values(name, lambda cell: float(sum(map(int, pattern.findall(cell))))) for name in lists))

    nodes = np.nan_to_num(_first(tres(4), view.values("nodes_alloc")), nan=1)
    cpus = _first(tres(1), view.values("cpus_alloc"), view.values("cpus_req"))
    per_cpu, per_node = view.values("mem_req", _flagged_per_cpu), view.values("mem_req")
    memory = _first(tres(2), per_cpu * cpus, np.where(per_node < 2**31, per_node, np.nan) * nodes)
    if "memory" not in table.columns:
        text = "was rounded when it was saved, so some jobs request no memory; export it as an integer"
        view.warn("mem_req", np.isnan(memory) & np.isnan(per_cpu) & (per_node >= 2**31), text)
    view.derive("pods", [*lists, "nodes_alloc"], nodes)
    amounts = [
        ("cpu", [*lists, "cpus_alloc", "cpus_req"], cpus, "cores"),
        ("memory", [*lists, "mem_req"], memory, "mib"),
    ]
    if chosen := re.fullmatch(r"tres_(\d+(?:\+\d+)*)", table.columns.get("gpu", "")):
        del table.columns["gpu"]
        gpus = np.nansum([tres(number) for number in chosen[1].split("+")], axis=0)
        if not gpus.any():
            raise InputError(f"no job has the resource {chosen[1]}", where=table.rows.where, hint=_TRES_HINT)
        amounts.append(("gpu", lists, gpus, "gpus"))
    elif "gpu" not in table.columns:
        per_job, on_node = (view.values(name, gpu_count) for name in ("gres_alloc", "gres_req"))
        amounts.append(("gpu", ["gres_alloc", "gres_req"], gpus := _first(per_job, on_node * nodes), "gpus"))
        for key in view.keys(*lists)[:1] if np.isnan(gpus).all() else ():
            cells = table.rows.text(key).drop_null().unique().to_pylist()
            if own := sorted({number for cell in cells for number in re.findall(r"(?:^|,)(\d{4})=", cell)}):
                text = f"no GPUs are read, as each site numbers its own resources (here {', '.join(own)})"
                table.rows.warn(
                    key,
                    "unread-requests",
                    f"{text}; if {own[0]} counts GPUs, give --column gpu=tres_{own[0]}; {_TRES_HINT}",
                )
    for meaning, sources, values, unit in amounts:
        if meaning not in table.columns and (values > 0).any():
            view.derive(meaning, sources, values, unit)
            table.totals.add(meaning)


def _flagged_per_cpu(cell: str) -> float:
    """Read Slurm's memory request if its highest bit, of 64 or formerly 32, marks it as per CPU."""
    if not cell.isdecimal() or int(cell) < 2**31:
        return math.nan
    return int(cell) - (2**63 if int(cell) >= 2**63 else 2**31)


def _shared_gpus(view: _SystemTable) -> None:
    """Read a share for the pods that request one GPU."""
    gpus, share = view.checked("num_gpu"), view.checked("gpu_milli") / 1000
    view.derive("gpu", ["num_gpu", "gpu_milli"], np.where((gpus == 1) & (share > 0), share, gpus), "gpus")


def _alibaba_batch(view: _SystemTable) -> None:
    """Report that the tasks of 2017 have no documented unit of CPU, and no start."""
    if view.keys("create_timestamp") and "cpu" not in view.table.units and "cpu" not in view.table.columns:
        text = "100 is assumed to be one core, as in 2018: the trace of 2017 documents no unit (see --unit cpu=cores)"
        view.table.rows.note(view.keys("plan_cpu")[0], text)
    if view.keys("create_timestamp") and not view.keys("start_time") and not {"run", "start"} & {*view.table.columns}:
        ends = view.values("modify_timestamp") > 0
        view.warn("modify_timestamp", ends, "is a task's last change of state, so run times include the wait")


_REQUESTS: dict[str, Callable[[_SystemTable], None]] = {
    "pbs": _pbs,
    "grid_engine": _grid_engine,
    "htcondor": _htcondor,
    "lsf": _lsf,
    "slurm_database": _slurm_database,
    "shared_gpus": _shared_gpus,
    "alibaba_batch": _alibaba_batch,
}

"""Translate the output of Slurm's ``sacct`` and ``sinfo`` into job and node tables, following their manual pages."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from math import prod

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import limits
from ksched.common.csv_files import column_key
from ksched.errors import InputError
from ksched.traces.jobs.placement import gpu_resource
from ksched.traces.known_files import SINFO_HINT
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, partition_label, valid_label
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.factors import checked_unit, split_factor, unit_size
from ksched.traces.table_reader.sacct_syntax import (
    REQUEST_FIELDS,
    SACCT_FIELDS,
    SHARED_GRES,
    parse_numbers,
    slurm_amount,
    tres_amount,
)
from ksched.traces.table_reader.usual_columns import Taken, assign, match_header
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, Meaning

SACCT_HINT = (
    "export with: sacct -a -D -X -P -S START -o "
    "JobID,User,Account,Partition,Submit,Eligible,Start,End,Elapsed,Timelimit,State,ReqTRES,AllocTRES"
)
SACCT_LEFT_OUT = (
    "Priority", "QOS", "Constraints", "Reservation", "WCKey", "Suspended", "CPUTime", "TotalCPU", "MaxRSS",
    "ConsumedEnergy", "WorkDir", "Comment", "SubmitLine",
)  # fmt: skip
"""Slurm's priority grows with a job's age, and does not imply preemption."""
_GPU_PLUGIN = "7696487"
"""What some versions print in place of ``gpu``."""
SINFO_FIELDS = ("hostnames", "nodelist")


@dataclass
class InputTable:
    """Rows with their column and unit options. ``consumed`` are the columns from which others were derived.

    ``counted`` are those that gave the tasks and nodes of a table from no known system.
    """

    rows: TableRows
    columns: dict[str, str]
    units: dict[str, str]
    consumed: set[str] = field(default_factory=set)
    totals: set[str] = field(default_factory=set)
    counted: set[str] = field(default_factory=set)
    written: Collection[str] = ()
    """The columns of the table as it was read, without those that the import adds."""
    outcomes: set[str] = field(default_factory=set)
    """Those of ``counted`` that show how long a job ran."""
    samples: pd.DataFrame | None = None
    """The usage in rows that were joined, with the ``origin`` of the row that stands for them."""
    containers: pd.DataFrame | None = None
    """Likewise, the name, requests and limits of each container of a service's pod."""
    read_as: dict[str, str] = field(default_factory=dict)
    """By meaning, the column and unit of the values that were converted when rows were joined."""
    hidden: list[str] = field(default_factory=list)
    """The headers that are left out because the table's system says so."""

    def hide(self, keys: Iterable[str]) -> None:
        """Remove columns, so that none is matched by its name, unless the user chose it."""
        hidden = set(keys) - set(map(column_key, self.columns.values()))
        self.hidden += [name for key, name in self.rows.names.items() if key in hidden and key not in self.consumed]
        columns = {key: cells for key, cells in self.rows.columns.items() if key not in hidden}
        self.rows = replace(self.rows, columns=columns, names={key: self.rows.names[key] for key in columns})

    def derive(self, meaning: str, sources: list[str], values: Array | pa.Array) -> None:
        """Add a column computed from ``sources``, and select it for a meaning."""
        name = f"{' or '.join(self.rows.names[key] for key in sources)} ({'nodes' if meaning == 'pods' else meaning})"
        self.rows = self.rows.with_columns({name: pa.array(values, from_pandas=True)})
        self.columns[meaning] = name
        self.consumed.update(sources)

    def apply_factors(self, meanings: Iterable[Meaning]) -> None:
        """Multiply the columns of plain numbers, such as speeds, by the factors that are given as their units."""
        for meaning in meanings:
            if meaning.kind != "number" or meaning.name not in self.units:
                continue
            text = checked_unit(meaning, self.units.pop(meaning.name))
            if self.columns.get(meaning.name) == "":  # the user has turned the meaning off
                continue
            chosen = {name: header for name, header in self.columns.items() if name == meaning.name}
            column = assign(self.rows, [meaning], chosen, {}).get(meaning.name)
            column = column or match_header(self.rows.names.values(), meaning)
            if column is None:
                hint = f"give --column {Taken(meaning, '').option}=COLUMN too"
                raise InputError(f"no column is read as {meaning.name}", where=self.rows.where, hint=hint)
            values = self.rows.numbers(column.column) * split_factor(text)[0]
            # A count must stay whole, although a factor such as 0.1 is inexact.
            values = np.where(np.isclose(values, np.rint(values), rtol=1e-12, atol=0), np.rint(values), values)
            header = f"{column.column} * {text}"
            self.rows = self.rows.with_columns({header: pa.array(values, from_pandas=True)})
            self.columns[meaning.name] = header
            self.counted |= {column_key(header), column_key(column.column)}

    def first(self, *keys: str) -> str:
        """Return the first of these columns that exists, or an empty string."""
        return next((key for key in keys if key in self.rows), "")

    def select(self, meaning: str, *keys: str) -> None:
        """Select the first existing column for a meaning, unless the user chose one."""
        if key := self.first(*keys):
            self.columns.setdefault(meaning, self.rows.names[key])


def is_sacct(rows: TableRows) -> bool:
    """Recognize sacct output by its field names or its job steps."""
    if not (SACCT_FIELDS - {"nnodes"}).isdisjoint(rows.columns) or "alloc_tres" in rows:
        return True
    if "nnodes" in rows and any(key in rows for key in ("jobid", "ncpus", "elapsed")):  # alone, it may be torchrun's
        return True
    if {"jobid", "ncpus", "submit"} <= rows.columns.keys():  # other tables use these names too
        taken = assign(rows, JOB_COLUMNS, {}, {})
        amounts = {column_key(taken[name].column) for name in taken.keys() & {"run", "pods", "memory", "gpu"}}
        if amounts <= {"elapsed"} or "req_mem" in amounts:
            return True
    return "jobid" in rows and bool(matches(rows.text("jobid"), r"^\d[\d_+]*\.(ba|ex)").any())


def translate_sacct(table: InputTable) -> None:
    """Reduce sacct output to one row per job that ran, with one pod per allocated node."""
    times = {"submit", "start"}
    has_time = table.first(*times) or times & table.columns.keys()
    if not has_time and times.isdisjoint(assign(table.rows, JOB_COLUMNS, {}, {})):  # such as submit_time
        raise InputError("this sacct output has neither Submit nor Start", where=table.rows.where, hint=SACCT_HINT)
    for key, cells in table.rows.columns.items():  # headers retyped as "Req Mem"
        if "_" in key and key.replace("_", "") in SACCT_FIELDS - table.rows.columns.keys():
            table.rows = table.rows.with_columns({key.replace("_", ""): cells})
            table.consumed.add(key)
    identity = table.first("jobid", "jobidraw", "job_id")
    table.rows = _allocations(table.rows, identity, table.first("elapsedraw", "elapsed"))
    if identity and "job" not in table.columns:
        _name_jobs(table, identity)
    table.select("job", "job")
    table.select("run", "elapsedraw", "elapsed")
    table.select("time_limit", "timelimit", "timelimitraw")
    table.select("tenant", "account")
    table.select("app", "jobname")
    for meaning in ("run", "time_limit"):
        key = column_key(table.columns.get(meaning, ""))
        if key in ("timelimit", "timelimitraw") or (key == "elapsed" and matches(table.rows.text(key), ":").any()):
            table.units.setdefault(meaning, "min")
    for meaning in ("job", "priority"):
        table.columns.setdefault(meaning, "")
    table.hide(map(column_key, SACCT_LEFT_OUT))
    _requests(table)
    _name_other_resources(table.rows)
    if (key := table.first("reqtres", "reqgres")) and "gpu_model" not in table.columns:
        models = pc.extract_regex(table.rows.text(key), r"\b(?:gpu|shard|mps):(?P<model>[^=:,]+)[=:]\d")
        if models.null_count < len(models):
            table.derive("gpu_model", [key], pc.struct_field(models, "model"))
    for key in ("user", "account", "partition"):
        if matches(table.rows.text(key), r"\+$").any():
            table.rows.note(key, "names ending in + were truncated by sacct and may be merged; export with -P")


def _allocations(rows: TableRows, identity: str, elapsed: str) -> TableRows:
    """Drop job steps, the headers of concatenated exports, and jobs that never held resources."""
    ids = rows.text(identity)
    rows.refuse(matches(ids, r"^[^.\[]*\+$"), identity, "is truncated, so it may be a job or a step", SACCT_HINT)
    steps = matches(ids, r"^[\d_+]+\.")
    if not identity and "partition" in rows:
        steps = np.asarray(rows.text("partition").is_null())
    rows = rows.without(steps, "job steps, which run inside their job's allocation")
    rows = rows.without(matches(rows.text("submit"), "^Submit$"), "repeated header")
    state, start = rows.text("state"), rows.text("start")
    instant = matches(rows.text(elapsed), "^[0:]+$") | np.asarray(pc.equal(start, rows.text("end")).fill_null(False))
    never = matches(state, "(?i)^(PENDING|PD$)") | matches(state, "(?i)^(CA|DEADLINE|REVOKED)") & instant
    if "start" in rows:
        never |= ~matches(start, "[1-9]")
    rows = rows.without(never, "jobs that never started")
    if not len(rows):
        raise InputError("this sacct output has no job that started", where=rows.where, hint=SACCT_HINT)
    return rows


def _name_jobs(table: InputTable, identity: str) -> None:
    """Drop records repeated by overlapping exports, and give requeued or reused job IDs a suffix."""
    ids = table.rows.text(identity)
    if len(ids.unique()) == len(ids):
        table.select("job", identity)
        return
    records = pd.DataFrame({key: table.rows.text(key).to_pandas() for key in (identity, "cluster", "submit", "start")})
    repeated = records.duplicated(keep="last").to_numpy()
    table.rows = table.rows.without(repeated, "repeated records of a job")
    names = records[identity][~repeated]
    run = names.groupby(names, dropna=False).cumcount()
    if run.any():
        table.rows.note(identity, f"{(run > 0).sum():,} requeued or reused IDs are separate jobs named ID-rN")
    table.derive("job", [identity], names.where(run == 0, names + "-r" + run.astype(str)).to_numpy(object))


def _requests(table: InputTable) -> None:
    """Derive the node count, and the CPUs, memory and GPUs of all nodes together."""
    rows = table.rows
    found = {"pods": np.ones(len(rows)), "cpu": np.full(len(rows), np.nan)}
    for meaning, (tres, *keys) in REQUEST_FIELDS.items():
        if meaning in table.columns:
            keys = [key for key in keys if key == column_key(table.columns[meaning])]
        bare = unit_size("memory", table.units.get(meaning), 2**20) if meaning == "memory" else 1
        total, used = np.full(len(rows), np.nan), []
        for key in filter(rows.__contains__, keys):
            table.consumed.add(key)
            if not np.isnan(total).any():
                continue
            values = _field(rows, key, tres, bare, found)
            if (new := np.isnan(total) & (values > 0)).any():
                total[new] = values[new]
                used.append(key)
        if "reqmem" in keys and (zero := np.isnan(total) & matches(rows.text("reqmem"), r"^0\D*$")).any():
            count = f"{zero.sum():,} of {len(rows):,} jobs"
            rows.note("reqmem", f"0 read as no request for {count}; in Slurm it can mean all of a node's memory")
        if not used:
            continue
        found[meaning] = np.nan_to_num(total, nan=1) if meaning == "pods" else total
        table.derive(meaning, used, found[meaning])
        if meaning == "memory":
            table.units[meaning] = "bytes"
        if meaning != "pods":
            table.totals.add(meaning)


def _name_other_resources(rows: TableRows) -> None:
    """Note the trackable and generic resources that are not read, such as licences."""
    read = {tres.removeprefix("gres/") for tres, *_ in REQUEST_FIELDS.values()} | {*SHARED_GRES, _GPU_PLUGIN}
    for key in filter(rows.__contains__, REQUEST_FIELDS["gpu"][1:]):
        lists = ",".join(rows.text(key).drop_null().unique().to_pylist())
        names = set(re.findall(r"(?:^|,)\s*(?:gres[/:])?([\w/@.-]+)(?==|:)", lists))
        if others := sorted(names - read):
            rows.note(key, f"resources that are left out: {', '.join(others)}")


def _field(rows: TableRows, key: str, tres: str, bare: float, found: Mapping[str, Array]) -> Array:
    """Read one field as a total over the job's nodes. ``found`` has the job's nodes and CPUs."""
    text = rows.text(key)
    rows.refuse(matches(text, r"\+$"), key, "is truncated", SACCT_HINT)
    if key.endswith("tres"):
        return parse_numbers(rows, key, partial(tres_amount, name=tres, bare=bare))
    if key.endswith("gres"):
        return np.asarray(parse_numbers(rows, key, gpu_count) * (found["pods"] if key == "reqgres" else 1))
    per_cpu, per_node = matches(text, "c$"), matches(text, "n$")
    rows.refuse(per_cpu & np.isnan(found["cpu"]), key, "is per CPU, but the CPU count is missing", SACCT_HINT)
    factor = np.select([per_cpu, per_node], [found["cpu"], found["pods"]], 1)
    return np.asarray(parse_numbers(rows, key, partial(slurm_amount, bare=bare)) * factor)


def _gpus(gres: str, kind: str = "gpu") -> Iterator[tuple[str | None, int]]:
    """Yield the type and count of each entry of one ``kind`` in ``gpu:a100:4(S:0-1),mps:400``."""
    for entry in re.sub(r"\([^)]*\)?", "", gres).split(","):
        name, *parts = re.sub("^gres[:/]", "", entry.strip()).split(":")
        if name.replace(_GPU_PLUGIN, "gpu") == kind:
            count = int(parts.pop()) if parts and parts[-1].isdigit() else 1
            yield (parts[0] or None if parts else None), count


def gpu_count(gres: str, kind: str = "gpu") -> int:
    return sum(count for _, count in _gpus(gres, kind))


def translate_sinfo(table: InputTable) -> None:
    """Reduce sinfo output to one row per node. Partitions and features become labels."""
    rows, key = table.rows, table.first(*SINFO_FIELDS)
    if "cpus(a/i/o/t)" in rows and "cpus" not in rows:
        raise InputError("CPUS(A/I/O/T) is a sum over nodes", where=rows.where, hint=SINFO_HINT)
    if "cpus" not in rows and "cpu" not in table.columns:
        raise InputError("this sinfo output has no column CPUS", where=rows.where, hint=SINFO_HINT)
    for size in ("cpus", "memory"):
        rows.refuse(matches(rows.text(size), r"\+$"), size, "is only the minimum of unequal nodes", SINFO_HINT)
    features = table.first("avail_features", "features", "active_features")
    first, labels = _hosts(rows, key, features)
    table.rows = rows = replace(rows.kept(np.array(list(first.values()), dtype=int), ""), left_out=rows.left_out)
    chosen = dict(table.columns)
    table.derive("name", [key], pa.array(list(first), pa.utf8()))
    if sources := [name for name in ("partition", features, "labels") if name in rows]:
        table.derive("labels", sources, pa.array([",".join(sorted(labels[host])) for host in first], pa.utf8()))
    if "gres" in rows:
        table.derive("gpu", ["gres"], parse_numbers(rows, "gres", gpu_count))
        _gpu_models(table)
    if "cpus" in rows:  # Slurm can run one job per CPU
        table.derive("max_pods", ["cpus"], np.fmax(np.ceil(rows.numbers("cpus")), DEFAULT_MAX_PODS))
    table.columns |= {"count": "", "partition": ""} | chosen
    if "memory" in rows:
        table.units.setdefault("memory", "mib")


def _gpu_models(table: InputTable) -> None:
    """Give each node its first GPU type as its model. Types that share a node also become extended resources."""
    cells, codes = table.rows.parse("gres", lambda cell: [(model, count) for model, count in _gpus(cell) if model])
    cells.append([])
    table.derive(
        "gpu_model", ["gres"], pa.array([gpus[0][0] if gpus else None for gpus in cells], pa.utf8()).take(codes)
    )
    mixed = {gpu_resource(model): None for gpus in cells if len(dict(gpus)) > 1 for model, _ in gpus}
    for name in mixed:
        counts = [sum(count for model, count in gpus if gpu_resource(model) == name) for gpus in cells]
        table.rows = table.rows.with_columns({name: pa.array(counts).take(codes)})
    if mixed:
        table.rows.note("gres", f"nodes have several GPU types, so jobs that name one request it: {', '.join(mixed)}")


def _hosts(rows: TableRows, key: str, features: str) -> tuple[dict[str, int], dict[str, set[str]]]:
    """Return each node's first row and its labels. A node is listed once for each of its partitions."""
    first: dict[str, int] = {}
    labels: dict[str, set[str]] = {}
    cells = (rows.text(name).fill_null("").to_pylist() for name in (key, "partition", features, "labels"))
    for row, (hosts, partitions, offered, given) in enumerate(zip(*cells, strict=True)):
        keys = [partition_label(name) for name in re.findall(r"[^,*]+", partitions)]
        keys += [f"feature.ksched.dev/{valid_label(name)}" for name in re.findall(r"[^,\s]+", offered)]
        for host in _expand_hosts(hosts, rows.place(row)):
            first.setdefault(host, row)
            labels.setdefault(host, set()).update([given, *(f"{label}=true" for label in keys)])
            limits.NODES.check(len(first), rows.where)
    return first, labels


def _expand_hosts(text: str, where: str) -> Iterator[str]:
    """Expand a host list such as ``login,r[1-2]n[01-04,07]``."""
    if not re.fullmatch(r"(?:[^\[\]]|\[\d+(?:-\d+)?(?:,\d+(?:-\d+)?)*\])*", text):
        raise InputError(f"the host list {text!r} is truncated or invalid", where=where, hint=SINFO_HINT)
    for pattern in re.findall(r"(?:[^,\[]|\[.*?\])+", text):
        parts = re.split(r"[\[\]]", pattern)
        spans = [[(a, int(b or a) + 1) for a, b in re.findall(r"(\d+)(?:-(\d+))?", part)] for part in parts[1::2]]
        limits.NODES.check(prod(sum(max(end - int(a), 1) for a, end in group) for group in spans), where)
        numbers = ([str(n).zfill(len(a)) for a, end in group for n in range(int(a), end)] for group in spans)
        for chosen in product(*numbers):
            parts[1::2] = chosen
            yield "".join(parts)

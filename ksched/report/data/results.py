"""Read the runs of a result directory and their tables, as pandas DataFrames or Arrow tables.

::

    results = open_results("results/quickstart")
    results.runs                                   # one row a run: its axes, seed, trace, status
    results.table("pods", columns=["node"])        # that table of all runs, with the axes as columns
    results.axis_columns["workload"]               # "axis_workload": the pods have a column of that name themselves
    results.finished[0].table("decisions")         # one run

Opening reads the small JSON files only; Parquet is read on demand, and only the requested columns.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property, wraps
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast

import numpy as np
import numpy.typing as npt
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from ksched._version import __version__
from ksched.common.accounting import derive_accounts, held_node
from ksched.common.accounting.arrays import ints
from ksched.common.files import read_json
from ksched.common.nouns import did_you_mean
from ksched.common.result_directory.axes import axis_columns, check_axis, check_value, displaced_columns, result_columns
from ksched.common.result_directory.frames import to_pandas
from ksched.common.result_directory.layout import DECISION_TABLES, OPTIONAL_TABLES, TABLE, TABLES, WARMED_UP
from ksched.common.result_directory.migrations import MIGRATED_TABLES, added_columns, release_of
from ksched.errors import InputError
from ksched.report.data import counting
from ksched.report.data.column_arrays import (
    ColumnArrays,
    SelectedRows,
    StoredColumns,
    TableName,
    columns_of,
    optional_columns,
)
from ksched.report.data.job_classes import Names, classify_jobs, positions
from ksched.report.data.own_columns import KEYS, headers_for_metrics, own_cells, own_headers, own_names, stored_headers
from ksched.report.data.windows import whole_replay

if TYPE_CHECKING:
    from ksched.report.data.measurements import RunMeasurements
    from ksched.report.data.owners import SharedOwners
    from ksched.runs.run_spec import RunOutput, RunSpec

STOP_FILE = "until.json"
"""The file with the reason for running no more seeds; see ksched.report.analysis.precision."""
SEED_AXIS = "seed"
POLICY_AXIS = "policy"
_RESOURCE_COLUMN = "allocated_"
REPLICA_KEY = ["workload", "replica"]
"""Columns that identify a replica in every run of a trace."""
_ACCOUNTS = ("jobs", "replicas")
F = TypeVar("F", bound=Callable[..., Any])
_REQUIRED = {
    "pods": [
        "pod",
        "workload",
        "index",
        "incarnation",
        "t_create_us",
        "t_scheduled_us",
        "t_finished_us",
        "t_deleted_us",
        "node",
        "outcome",
        "reason",
        "censored",
    ],
    "nodes": ["node"],
    "samples": ["t_us", "arrived_pods"],
}


@dataclass(frozen=True)
class Run:
    """One finished run at one setting of the experiment. ``axes`` maps axis name to value name, seed included.

    Examples:
        >>> run = ksched.open_results("results/example").finished[0]
        >>> run.axes["policy"], len(run.table("pods"))
        ('default', 40)
    """

    path: Path
    run_id: str
    axes: Mapping[str, str]
    seed: int
    trace: Mapping[str, Any]
    t_end_us: int
    pending_time_meaningful: bool
    counts: Mapping[str, Any] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    config: Mapping[str, Any] = field(default_factory=dict, repr=False)
    facts: Mapping[str, Any] = field(default_factory=dict, repr=False)
    experiment: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """The experiment file that the results were opened with."""
    _measurements: RunMeasurements | None = field(default=None, repr=False, compare=False, kw_only=True)
    _run_code: bool | None = field(default=None, repr=False, compare=False, kw_only=True)
    _chosen_keys: frozenset[str] = field(default=frozenset(), repr=False, compare=False, kw_only=True)
    """The keys of the experiment that ksched chose."""
    _shared: counting.SharedTimeline | None = field(default=None, repr=False, compare=False, kw_only=True)
    _owners: SharedOwners | None = field(default=None, repr=False, compare=False, kw_only=True)
    _completed: dict[str, pa.Table] = field(default_factory=dict, repr=False, compare=False, kw_only=True)
    _missed_faults: bool = field(default=False, repr=False, compare=False, kw_only=True)
    """Whether its setting has faults that no run reached, so that the metrics of faults have no value."""

    @property
    def label(self) -> str:
        """``policy=best-fit, seed=42 (run 12ab...)`` for messages."""
        axes = ", ".join(f"{name}={value}" for name, value in self.axes.items())
        return f"{axes} (run {self.run_id})" if axes else f"run {self.run_id}"

    @property
    def replicate(self) -> Mapping[str, Any]:
        """The window or draw of the workload that the seed selects; empty if the run is measured as a whole trace."""
        return {} if self.replicate_kind == TABLE else self.config.get("replicate") or {}

    @property
    def replicate_kind(self) -> str:
        """What the seed selects, such as "draw" or "table"; "seed" if all seeds replay one workload."""
        return str((self.config.get("replicate") or {}).get("kind", WARMED_UP))

    @property
    def replicate_label(self) -> str:
        """The name of what the seed selects, such as "draw 3"; "" if it selects nothing."""
        return str((self.config.get("replicate") or {}).get("label", ""))

    @property
    def is_window_of_replay(self) -> bool:
        """Whether this measures a part of a continuous replay. The run's own tables hold all of that replay."""
        return bool(self.replicate.get("continuous"))

    @property
    def keeps_running(self) -> bool:
        """Whether the pods from before the measured time count in it too, as in a rollout of new requests."""
        return bool(self.replicate.get("keeps_running"))

    def arrow(self, table: str, columns: Sequence[str] | None = None) -> pa.Table:
        """Read a table like :meth:`table`, as Arrow."""
        if table in self.deferred_tables:
            return self._complete(table, columns)
        if self._is_replayed(table):
            derived = self._replayed(table)
        elif table in MIGRATED_TABLES:
            derived = self._migrated(table)
        elif table in _ACCOUNTS and table not in self.counts:
            derived = self._derive_accounts()[table]
        else:
            return self._read(table, columns)
        _check_columns(columns or (), derived.schema.names, f"{self.path}: {table}")
        return derived if columns is None else derived.select(list(columns))

    def _migrated(self, table: str) -> pa.Table:
        """Read a table, with the columns that its release did not store."""
        rows = self._read(table)
        for name, values in added_columns(table, rows.column_names, len(rows), self._rows).items():
            rows = rows.append_column(name, pa.array(values))
        return rows

    def _rows(self, table: str, columns: Sequence[str] | None) -> list[dict[str, Any]]:
        if table not in self.counts:
            return []
        rows = self._read(table)
        if table == "pods" and "jobs" not in self.counts:
            rows = self._derive_accounts()[table]
        return list(rows.select(columns or rows.column_names).to_pylist())

    @property
    def deferred_tables(self) -> Sequence[str]:
        """The tables with columns that are filled by a replay in the full model, when they are first read."""
        return self.facts.get("deferred_tables") or ()

    def _complete(self, table: str, columns: Sequence[str] | None) -> pa.Table:
        from ksched.experiments.inspection.deferred_tables import completed

        stored = self._read(table, columns)
        if not any(column.null_count for column in stored.columns):
            return stored
        if table not in self._completed:
            with self._needing_replay(table):
                self._completed[table] = completed(self._spec(), table, self._read(table), self._read("pods"))
        return self._completed[table].select(stored.column_names)

    def _is_replayed(self, table: str) -> bool:
        return table in DECISION_TABLES and self.config.get("replay", {}).get("decisions") == "none"

    def _replayed(self, table: str) -> pa.Table:
        from ksched.experiments.inspection.deferred_tables import decision_tables

        if table not in self._completed:
            with self._needing_replay(table):
                self._completed.update(decision_tables(self._spec(), self._read("pods")))
        return self._completed[table]

    def _needing_replay(self, table: str) -> AbstractContextManager[None]:
        from ksched.experiments.inspection.deferred_tables import needing_replay

        return needing_replay(table, str(self.path), release_of(self.facts) if "ksched" in self.facts else __version__)

    def _spec(self) -> RunSpec:
        from ksched.experiments.inspection.deferred_tables import stored_spec

        return stored_spec(self.path, self._run_code)

    def _derive_accounts(self) -> dict[str, pa.Table]:
        return derive_accounts(
            self._read("pods"),
            t_end_us=self.t_end_us,
            timed=self.pending_time_meaningful,
            config=self.config,
            nodes=self._read("nodes"),
            **{name: self._read(name) for name in ("losses", "run_times") if name in self.counts},
        )

    def column_names(self, table: str) -> list[str]:
        """List the columns of a table, without reading the rows of a stored one."""
        if self._is_replayed(table):
            return list(self._replayed(table).column_names)
        with self._open(table) as file:
            return list(file.schema_arrow.names)

    def batches(self, table: str, columns: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """Stream those of ``columns`` that a table has; a stored one in bounded memory."""
        names = self.column_names(table)
        present = [name for name in columns if name in names]
        if self._is_replayed(table):
            yield from self._replayed(table).select(present).to_batches()
            return
        with self._open(table) as file:
            yield from file.iter_batches(columns=present)

    def _read(self, table: str, columns: Sequence[str] | None = None) -> pa.Table:
        with self._open(table) as file:
            wanted = columns or _REQUIRED.get(table, [])
            _check_columns(wanted, file.schema_arrow.names, str(self.path / f"{table}.parquet"))
            return file.read(columns=list(columns) if columns is not None else None, use_threads=False)

    @contextmanager
    def _open(self, table: str) -> Iterator[pq.ParquetFile]:
        path = self.path / f"{_known_table(table)}.parquet"
        if table in OPTIONAL_TABLES and table not in self.counts and not path.exists():
            raise _never_written(self, table)
        try:
            with pa.OSFile(str(path)) as source, pq.ParquetFile(source) as file:
                yield file
        except (pa.ArrowInvalid, OSError) as error:
            if isinstance(error, FileNotFoundError):
                problem = f"the table {table!r} of this run is missing"
            else:
                problem = f"this is not a readable Parquet file ({str(error).splitlines()[0]})"
            hint = f"remove {self.path} and run the experiment again: only this run will be repeated"
            raise InputError(problem, where=str(path), hint=hint) from error

    def table(self, table: str, columns: Sequence[str] | None = None) -> pd.DataFrame:
        """Read one table of this run as a DataFrame; nullable integers stay exact (pandas Int64).

        Args:
            table: The table's name. For runs stored without them, ``jobs`` and ``replicas`` are derived from ``pods``.
            columns: The columns to read; by default all.

        Raises:
            InputError: The table is missing or damaged, or lacks a column.
        """
        return to_pandas(self.arrow(table, columns))


@dataclass(frozen=True)
class InMemoryRun(Run):
    """A finished run whose tables were never written."""

    tables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    spec: RunSpec | None = field(default=None, repr=False, compare=False)

    def _spec(self) -> RunSpec:
        assert self.spec is not None
        return self.spec

    @classmethod
    def of(cls, spec: RunSpec, output: RunOutput, axes: Mapping[str, str] | None = None) -> InMemoryRun:
        """Wrap the output of a simulation, as the cell ``axes`` if they are given."""
        return cls(
            path=Path(spec.run_id),
            run_id=spec.run_id,
            axes=spec.axes if axes is None else axes,
            seed=spec.seed,
            trace=spec.trace,
            t_end_us=output.t_end_us,
            pending_time_meaningful=output.pending_time_meaningful,
            counts={name: table.num_rows for name, table in output.tables.items()},
            notes=output.notes,
            config=spec.config,
            facts=output.disclosures,
            tables=output.tables,
            spec=spec,
        )

    def _read(self, table: str, columns: Sequence[str] | None = None) -> pa.Table:
        if table not in self.tables:
            raise _never_written(self, _known_table(table))
        found: pa.Table = self.tables[table]
        return found if columns is None else found.select(columns)

    def column_names(self, table: str) -> list[str]:
        """List the columns of a table."""
        return list(self._read(table).column_names)

    def batches(self, table: str, columns: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """Yield those of ``columns`` that the table has."""
        found = self._read(table)
        yield from found.select([name for name in columns if name in found.column_names]).to_batches()


@dataclass(frozen=True)
class FailedRun:
    """The identity and error message of a failed run."""

    run_id: str
    axes: Mapping[str, str]
    error: str


class RunTables:
    """The tables of one run as metrics see them: each is read once, on first use.

    A custom metric also finds the own columns of the job table in ``jobs``, ``replicas`` and ``pods``, and the columns
    of the node table in ``nodes``.

    Examples:
        >>> run = ksched.report.RunTables(ksched.open_results("results/example").finished[0])
        >>> len(run.jobs), run.resources
        (38, ('cpu', 'memory', 'gpu'))
    """

    def __init__(self, run: Run) -> None:
        self.run = run
        self._optional: dict[str, ColumnArrays | None] = {}
        self._columns: dict[str, ColumnArrays] = {}
        # The results of once_a_run. The dictionary exists from the start, so that copies of the tables share it.
        self._computed: dict[Hashable, Any] = {}
        self._unmeasured: RunTables | None = None
        self._replay: RunTables | None = None

    def of_window(self, run: Run) -> RunTables:
        """Return the tables as another window of the same stored run measures them, without reading them again."""
        view = RunTables(run)
        view._replay, view._optional = self.replay, self._optional
        return view

    @property
    def replay(self) -> RunTables:
        """The tables of all jobs, shared by the windows of a replay. Use them for what no interval limits."""
        if self._replay is None and self.run.is_window_of_replay:
            self._replay = RunTables(whole_replay(self.run))
        return self._replay or self.with_warm_up

    @property
    def measured(self) -> RunTables:
        """The tables of the jobs that arrived in the measurement interval; all jobs unless the run is a replicate."""
        replicate = self.run.replicate
        if not replicate or not self.run.pending_time_meaningful or self._unmeasured is not None:
            return self
        return self._measured_jobs or self

    @cached_property
    def _measured_jobs(self) -> RunTables | None:
        masks = counting.counted_rows(self)
        if masks is None:
            return None
        measured = self._subset(*masks)
        if self.run.keeps_running:
            measured._drop_earlier_waits()
        measured._unmeasured = RunTables(self.run)  # a copy: a reference cycle would keep the tables in memory
        measured._unmeasured.__dict__.update(self.__dict__)
        return measured

    def _drop_earlier_waits(self) -> None:
        """Count only the time without a node since the measurement began."""
        begin_us = self.run.replicate["measure_from_us"]

        def seconds(times_us: pd.Series[Any]) -> npt.NDArray[np.float64]:
            known_us = times_us.to_numpy(dtype="float64", na_value=self.run.t_end_us)
            return np.asarray(known_us.clip(min=begin_us) / 1e6, dtype=np.float64)

        pods = self.pods[self.held_node & (self.replica_rows >= 0)]
        rows = self.replica_rows[self.held_node & (self.replica_rows >= 0)]
        ends = seconds(self.replicas["t_end_us"])
        placed_s = np.minimum(seconds(pods["t_end_us"]), ends[rows]) - seconds(pods["t_scheduled_us"])
        wait_s = ends - seconds(self.replicas["t_submit_us"]) - np.bincount(rows, placed_s.clip(0), len(ends))
        wait_s[self.replicas["wait_s"].isna().to_numpy()] = np.nan  # rejected
        self.replicas = self.replicas.assign(wait_s=wait_s.round(6).clip(0))
        longest_s = self.replicas.groupby("job")["wait_s"].max()[self.job_records["job"]].to_numpy()
        self.job_records = self.job_records.assign(
            wait_s=np.where(self.job_records["wait_s"].isna(), np.nan, longest_s)
        )

    @property
    def with_warm_up(self) -> RunTables:
        """The tables before :attr:`measured` removed jobs, which still occupy the cluster."""
        return self._unmeasured or self

    @cached_property
    def interval_us(self) -> tuple[int, int]:
        """The span of :attr:`periods_us`: a replicate's measurement interval, otherwise the whole run."""
        return self.periods_us[0][0], self.periods_us[-1][1]

    @cached_property
    def periods_us(self) -> list[tuple[int, int]]:
        """The periods that utilisation covers. There are several where windows with gaps are measured together."""
        return counting.own_periods(self)

    @property
    def origin_s(self) -> float:
        """The time that the job table gives for the start of the run, in seconds; NaN in results before 0.18."""
        return float(self.run.facts.get("origin_s", "nan"))

    @property
    def duration_us(self) -> int:
        """The total length of :attr:`periods_us`."""
        return sum(end - begin for begin, end in self.periods_us)

    def is_measured(self, times_us: npt.ArrayLike) -> npt.NDArray[np.bool_]:
        """Test each time for lying in the run's window, windows or draw; without those, every time does."""
        return counting.is_measured(self.run, times_us)

    def in_window(self, table: str) -> pd.DataFrame | None:
        """Read an optional table that has a column ``t_us``; for a window of a replay, only the rows within it."""
        rows = self.optional(table)
        return rows[self.is_measured(rows["t_us"])] if rows is not None and self.run.is_window_of_replay else rows

    def of_measured_jobs(self, table: str) -> pd.DataFrame | None:
        """Read an optional table that has a column ``workload``, without the rows of jobs outside the interval."""
        rows = self.optional(table)
        if rows is None or self._unmeasured is None:
            return rows
        return rows[is_among(rows["workload"], self.replicas["workload"])]

    @cached_property
    def _derived(self) -> dict[str, pa.Table]:
        return {} if "jobs" in self.run.counts else self.run._derive_accounts()

    def _load(self, table: str) -> ColumnArrays:
        """Open the table of an attribute. The windows of a replay share its tables."""
        if self._replay or self.run.is_window_of_replay:
            return columns_of(self.replay, cast(TableName, table))
        name = _stored_name(table)
        if name in ("pods", *_ACCOUNTS) and name in self._derived:
            return ColumnArrays(to_pandas(self._derived.pop(name)))
        return StoredColumns(self.run, name)

    @cached_property
    def pods(self) -> pd.DataFrame:
        """One row per attempt of a replica. Tables stored by earlier versions are converted to the current schema."""
        return columns_of(self, "pods").frame

    @cached_property
    def replicas(self) -> pd.DataFrame:
        """One row per pod that a job asked for, over all its attempts."""
        return columns_of(self, "replicas").frame

    @cached_property
    def job_records(self) -> pd.DataFrame:
        """The result table ``jobs``, in every replay mode."""
        return columns_of(self, "job_records").frame

    @cached_property
    def held_node(self) -> npt.NDArray[np.bool_]:
        """For each row of ``pods``, whether it was bound to a node that accepted it."""
        if self._replay:
            return self._replay.held_node
        pods = columns_of(self, "pods")
        return held_node(pa.table({name: pods.arrow(name) for name in ("t_scheduled_us", "reason")}))

    @cached_property
    def replica_rows(self) -> npt.NDArray[np.intp]:
        """For each row of ``pods``, the position of its replica in ``replicas``; -1 for a surplus pod."""
        if self._replay:
            return self._replay.replica_rows
        return find_replicas(columns_of(self, "pods"), columns_of(self, "replicas"))

    @cached_property
    def nodes(self) -> pd.DataFrame:
        """One row per node."""
        return columns_of(self, "nodes").frame

    def node_label(self, key: str) -> pd.Series[str]:
        """Return each node's value of a label, indexed by its name; "" if it lacks the label.

        ``run.pods["node"].map(run.node_label("disk"))`` has the value for each pod's node.

        Raises:
            InputError: A release up to 0.7 stored the run, without labels.
        """
        nodes = self.nodes.drop_duplicates("node", keep="last").set_index("node")
        return self._label(nodes, key)

    def pod_label(self, key: str) -> pd.Series[str]:
        """Return the value of a label for each row of ``pods``, like :meth:`node_label`."""
        return self._label(self.pods, key)

    def _label(self, rows: pd.DataFrame, key: str) -> pd.Series[str]:
        if "labels" not in rows:
            raise InputError("this run was stored without labels", where=self.run.label, hint="run it again")
        values = rows["labels"].astype(str).str.extract(f"(?:^|,){re.escape(key)}=([^,]*)", expand=False)
        return values.fillna("").rename(key)

    @cached_property
    def samples(self) -> pd.DataFrame:
        """The state of the cluster over time."""
        return columns_of(self, "samples").frame

    @cached_property
    def decisions(self) -> pd.DataFrame:
        """One row per scheduling decision."""
        return self._load("decisions").frame

    @cached_property
    def events(self) -> pd.DataFrame:
        """Events of the run."""
        return self._load("events").frame

    @cached_property
    def fragmentation(self) -> pd.DataFrame | None:
        """Idle GPU by bucket after every arrival; None where the experiment did not record it."""
        return self.optional("fragmentation")

    def optional(self, table: str) -> pd.DataFrame | None:
        """Read a table, or return None if this run lacks it."""
        columns = optional_columns(self, table)
        return None if columns is None else columns.frame

    @cached_property
    def jobs(self) -> pd.DataFrame:
        """The table ``jobs`` indexed by name, with more columns; empty in replays without times.

        In seconds: ``submitted``, ``waited``, ``ran`` and ``ended`` (NaN unless completed). Also ``slowdown``,
        ``cores``, ``gpus``, ``user``, ``tenant``, ``queue``, ``deadline``, and a boolean for each class: ``GPU``,
        ``CPU``, ``small``, ``large``, ``short`` and ``long``.
        """
        return classify_jobs(self)

    @cached_property
    def resources(self) -> tuple[str, ...]:
        """The sampled resources that the cluster has: cpu, memory and possibly gpu."""
        found = []
        nodes = columns_of(self, "nodes")
        for column in columns_of(self, "samples").names:
            if not column.startswith(_RESOURCE_COLUMN):
                continue
            resource = column.removeprefix(_RESOURCE_COLUMN)
            capacity = {"cpu": "cpu_milli", "memory": "memory_b", "gpu": "gpu_count"}.get(resource)
            if capacity and capacity in nodes and not nodes.ints(capacity).any():
                continue
            found.append(resource)
        return tuple(found)

    def limited_to(self, kept: npt.NDArray[np.bool_]) -> RunTables:
        """Select pods by a mask over ``pods``, with their replicas and jobs; other tables are shared."""
        replicas = replicas_of(self, kept)
        if np.all(kept) and replicas.all():
            return self
        return self._subset(kept, replicas)

    def _subset(self, kept: npt.NDArray[np.bool_], replicas: npt.NDArray[np.bool_]) -> RunTables:
        limited = RunTables(self.run)
        limited._unmeasured, limited._replay = self._unmeasured, self._replay
        limited._optional = self._optional
        jobs = columns_of(self, "job_records")
        own_replicas = SelectedRows(columns_of(self, "replicas"), replicas)
        limited._columns = {
            "nodes": columns_of(self, "nodes"),
            "samples": columns_of(self, "samples"),
            "pods": SelectedRows(columns_of(self, "pods"), kept),
            "replicas": own_replicas,
            "job_records": SelectedRows(jobs, is_among(jobs.arrow("job"), own_replicas.arrow("job"))),
        }
        limited.__dict__["held_node"] = self.held_node[kept]
        limited.__dict__["replica_rows"] = np.append(np.cumsum(replicas) - 1, -1)[self.replica_rows[kept]]
        return limited


class TablesWithOwnColumns(RunTables):
    """The tables as a user's metric sees them, with the columns of the user's job and node tables.

    Built-in metrics read the ``plain`` tables, so that no header can change or slow them. The ``hidden`` headers are
    left out.
    """

    def __init__(self, plain: RunTables, hidden: Collection[str] = ()) -> None:
        super().__init__(plain.run)
        self.hidden = hidden
        self.plain = plain
        self._optional = plain._optional
        self._unmeasured = plain._unmeasured

    @property
    def replay(self) -> RunTables:
        return TablesWithOwnColumns(self.plain.replay, self.hidden)

    @property
    def measured(self) -> RunTables:
        measured = self.plain.measured
        return self if measured is self.plain else TablesWithOwnColumns(measured, self.hidden)

    @property
    def with_warm_up(self) -> RunTables:
        return self if self._unmeasured is None else TablesWithOwnColumns(self._unmeasured, self.hidden)

    def limited_to(self, kept: npt.NDArray[np.bool_]) -> RunTables:
        return TablesWithOwnColumns(self.plain.limited_to(kept), self.hidden)

    @cached_property
    def jobs(self) -> pd.DataFrame:
        return self._extended("jobs", self.plain.jobs)

    def _load(self, table: str) -> ColumnArrays:
        return ColumnArrays(self._extended(_stored_name(table), getattr(self.plain, table)))

    def _extended(self, table: str, rows: pd.DataFrame) -> pd.DataFrame:
        names = own_names(self.run, table, headers_for_metrics(self.run, table), self.run.axes)
        names = {name: header for name, header in names.items() if header not in self.hidden}
        if not names:
            return rows
        cells = own_cells(self.run, table, rows, list(names.values())).rename_columns(list(names))
        return pd.concat([rows, to_pandas(cells).set_axis(rows.index)], axis=1)


def _stored_name(attribute: str) -> str:
    return "jobs" if attribute == "job_records" else attribute


def is_among(names: Names, others: Names) -> npt.NDArray[np.bool_]:
    """Test each name for being in ``others``."""
    return positions(names, others) >= 0


def find_replicas(rows: ColumnArrays, replicas: ColumnArrays) -> npt.NDArray[np.intp]:
    """Return the position in ``replicas`` of each row's workload and replica number; -1 where it is absent."""
    if all(rows.arrow(name).equals(replicas.arrow(name)) for name in REPLICA_KEY):
        return np.arange(len(rows))

    def keys(table: ColumnArrays) -> pa.Array:
        workloads = positions(table.arrow("workload"), replicas.arrow("workload"))
        return pa.array(table.ints("replica", -1) * (len(replicas) + 1) + workloads + 1)

    return np.array(ints(pc.index_in(keys(rows), keys(replicas)), -1), dtype=np.intp)


def replicas_of(run: RunTables, pods: npt.NDArray[np.bool_]) -> npt.NDArray[np.bool_]:
    """Turn a mask over ``pods`` into the mask of their replicas."""
    is_marked = np.zeros(len(columns_of(run, "replicas")) + 1, dtype=np.bool_)  # the extra slot takes surplus pods
    is_marked[run.replica_rows[pods]] = True
    return is_marked[:-1]


def last_attempts(run: RunTables, values: npt.NDArray[Any], default: object) -> npt.NDArray[Any]:
    """Pick, from one value per pod, that of each replica's last pod; ``default`` where it had none."""
    last = np.full(len(columns_of(run, "replicas")) + 1, -1)  # the extra slot takes surplus pods
    np.maximum.at(last, run.replica_rows, np.arange(len(values)))
    return np.asarray(np.append(values, np.array([default], dtype=values.dtype))[last[:-1]])


def once_a_run(compute: F) -> F:
    """Cache a function of a run's tables and hashable positional arguments, so that several metrics share it."""
    name = f"{compute.__module__}.{compute.__name__}"

    @wraps(compute)
    def cached(run: RunTables, *arguments: Hashable) -> Any:
        key = (name, *arguments)
        if key not in run._computed:
            run._computed[key] = compute(run, *arguments)
        return run._computed[key]

    return cast(F, cached)


@dataclass(eq=False, repr=False)
class Results:
    """An opened result directory. Make one with :func:`open_results`.

    Examples:
        >>> ksched.open_results("results/example").runs["status"].tolist()
        ['finished', 'finished']
    """

    directory: Path
    plan: Mapping[str, Any]
    experiment: Mapping[str, Any]
    finished: Sequence[Run]
    failed: Sequence[FailedRun]
    planned: int
    stale: int
    _run_code: bool | None = None

    @property
    def name(self) -> str:
        """The experiment's name."""
        return str(self.experiment.get("name") or self.plan.get("experiment") or "experiment")

    @property
    def question(self) -> str:
        """The research question from the experiment file; may be empty."""
        return " ".join(str(self.experiment.get("question") or self.plan.get("question") or "").split())

    @property
    def origin(self) -> Path:
        """The folder of the experiment file, if recorded; otherwise the result directory."""
        recorded = read_json(self.directory / "origin.json").get("experiment")
        return Path(recorded).parent if isinstance(recorded, str) else self.directory

    @property
    def stopped(self) -> str:
        """The reason for running no more seeds; empty unless it was decided on exactly these runs."""
        noted = read_json(self.directory / STOP_FILE)
        return str(noted["text"]) if noted.get("run_ids") == sorted({run.run_id for run in self.finished}) else ""

    def where(self, key: str) -> str:
        """Locate a key of the experiment file, for an error."""
        return f"{self.directory / 'experiment.yaml'}: {key}"

    def of_seeds(self, seeds: Sequence[str]) -> Results:
        """Return the results of some seeds, given by their names in ``axes["seed"]``."""
        finished = tuple(run for run in self.finished if run.axes.get(SEED_AXIS) in seeds)
        failed = tuple(run for run in self.failed if run.axes.get(SEED_AXIS) in seeds)
        return replace(self, finished=finished, failed=failed)

    @cached_property
    def axes(self) -> dict[str, tuple[str, ...]]:
        """Axis name -> value names, both in the order of the experiment file."""
        written = _written_axes(self.plan, self.experiment)
        axes: dict[str, tuple[str, ...]] = {}
        for name in [*written, *(n for run in self.finished for n in run.axes)]:
            if name not in axes:
                present = {run.axes[name] for run in self.finished if name in run.axes}
                known = [v for v in written.get(name, ()) if v in present]
                axes[name] = (*known, *sorted(present.difference(known), key=natural_key))
        return {name: values for name, values in axes.items() if values}

    @cached_property
    def axis_columns(self) -> dict[str, str]:
        """Axis -> its column in :meth:`table`: like the axis, or ``axis_<name>`` where a result table has a column
        called so."""
        return axis_columns(self.axes, result_columns(self.finished[0].path))

    @property
    def runs(self) -> pd.DataFrame:
        """One row per run, failed ones included: axes, then run_id, status, trace_hash, t_end_s (horizon in
        seconds)."""
        names = axis_columns(self.axes, ("run_id", "status", "trace_hash", "t_end_s"))
        rows: list[dict[str, Any]] = [
            {
                **{names[axis]: value for axis, value in run.axes.items()},
                "run_id": run.run_id,
                "status": "finished",
                "trace_hash": run.trace.get("content_hash"),
                "t_end_s": run.t_end_us / 1e6,
            }
            for run in self.finished
        ]
        rows += [
            {**{names.get(a, a): v for a, v in run.axes.items()}, "run_id": run.run_id, "status": "failed"}
            for run in self.failed
        ]
        return pd.DataFrame(rows)

    def table(self, name: str, columns: Sequence[str] | None = None, **where: str) -> pd.DataFrame:
        """Concatenate one table of all runs.

        A window of a replay has the rows of the jobs submitted in it or, in a table with ``t_us``, those of its time.
        Runs without an optional table, such as ``job_events``, add no rows. The own columns of a user's job table
        follow those of ``jobs``, ``replicas`` and ``pods``, and the columns of a node table those of ``nodes``.

        Args:
            name: The table's name.
            columns: The columns to read; by default all.
            **where: Run selectors by axis.

        Returns:
            The rows, with the axes as leading columns, named as in :attr:`axis_columns`.

        Raises:
            InputError: An axis, value or column is unknown, or no run has the table.

        Examples:
            >>> ksched.open_results("results/example").table("pods", ["node"], policy="pack").head(2)
              policy      trace  cluster seed   node
            0   pack  generated  cluster   42   t4-0
            1   pack  generated  cluster   42  cpu-0
        """
        planned = _written_axes(self.plan, self.experiment)
        for axis, value in where.items():
            check_axis(self.axes, axis, where=str(self.directory))
            known = dict.fromkeys([*self.axes[axis], *planned.get(axis, ())])
            check_value(axis, known, str(value), where=str(self.directory))
        frames = []
        runs = [run for run in self.finished if all(run.axes.get(axis) == str(value) for axis, value in where.items())]
        if name not in _ACCOUNTS:
            runs = [run for run in runs if name in run.counts] or runs
        for run, rows in _rows_by_cell(runs, name, columns, {*self.axes, *self.axis_columns.values()}):
            frame = rows.rename(columns=displaced_columns(name, self.axis_columns.values()))
            free = axis_columns(self.axis_columns.values(), list(frame.columns))
            for position, (axis, column) in enumerate(self.axis_columns.items()):
                frame.insert(position, free[column], run.axes.get(axis))
            frames.append(frame)
        return (
            pd.concat(frames, ignore_index=True) if frames else pd.DataFrame(columns=list(self.axis_columns.values()))
        )


def _with_own_columns(run: Run, name: str, columns: Sequence[str] | None, axes: Collection[str]) -> pa.Table:
    """Read columns of a run's table, which may include the user's own."""
    own = own_names(run, name, (own_headers if columns is None else stored_headers)(run, name), axes)
    if own and columns is not None:
        _check_columns(columns, [*run.column_names(name), *own], f"{run.path}: {name}")
        own = {column: header for column, header in own.items() if column in columns}
    if not own:
        return run.arrow(name, columns)
    stored = (
        None if columns is None else [column for column in dict.fromkeys([*KEYS[name], *columns]) if column not in own]
    )
    table = run.arrow(name, stored)
    cells = own_cells(run, name, to_pandas(table.select(KEYS[name])), list(own.values()))
    for column, header in own.items():
        table = table.append_column(column, cells[header])
    return table if columns is None else table.select(list(columns))


def _rows_by_cell(
    runs: Sequence[Run], name: str, columns: Sequence[str] | None, axes: Collection[str]
) -> Iterator[tuple[Run, pd.DataFrame]]:
    """Read a table of each cell. The consecutive windows of a replay share one reading."""
    for _, group in groupby(runs, key=lambda run: run.run_id):
        cells = list(group)
        table = _with_own_columns(cells[0], name, columns, axes)
        times = None
        if cells[0].is_window_of_replay:
            stored = cells[0].column_names(name)
            keys = [key for key in ("t_us", "job", "workload") if key in stored]
            times = counting.row_times(RunTables(cells[0]), cells[0].arrow(name, keys)) if keys else None
        for run in cells:
            yield run, to_pandas(table if times is None else table.filter(pa.array(RunTables(run).is_measured(times))))


def natural_key(text: str) -> tuple[int, float, str]:
    """Sort numbers by value before text in alphabetical order: 5, 25, 100, best-fit."""
    try:
        return (0, float(text), text)
    except ValueError:
        return (1, 0.0, text)


def _check_columns(wanted: Sequence[str], present: Sequence[str], where: str) -> None:
    for column in wanted:
        if column not in present:
            raise InputError(f"the table has no column {column!r}; it has {', '.join(present)}", where=where)


def _never_written(run: Run, table: str) -> InputError:
    """Return the error for an optional table that a run lacks. Its description says what produces it."""
    from ksched.report.data.table_schema import RECORDED  # it reads a file for each feature

    if table == "plugin_values":
        hint = "call cycle.record(...) or plan.record(...) in a plugin"
        return InputError("no plugin has recorded a value", where=run.label, hint=hint)
    hint = f"{RECORDED[table].row} A run of an earlier release may lack it even then."
    return InputError(f"this run did not record the optional table {table!r}", where=run.label, hint=hint)


def _known_table(name: str) -> str:
    if name not in TABLES:
        raise InputError(
            f"there is no result table {name!r}",
            hint=did_you_mean(name, TABLES) or f"tables: {', '.join(TABLES)}",
        )
    return name


def _written_axes(plan: Mapping[str, Any], experiment: Mapping[str, Any]) -> dict[str, list[str]]:
    """Map axes to their value names in the order of the plan or experiment file."""
    for source in (plan.get("axes"), experiment.get("axes")):
        if isinstance(source, Mapping) and source:
            return {str(name): _value_names(raw) for name, raw in source.items()}
    return {}


def _value_names(raw: Any) -> list[str]:
    if isinstance(raw, Mapping):
        raw = raw.get("values", raw)
    if isinstance(raw, Mapping):
        return [str(name) for name in raw]
    if isinstance(raw, list):
        return [str(v).lower() if isinstance(v, bool) else str(v) for v in raw if isinstance(v, (str, int, float))]
    return []

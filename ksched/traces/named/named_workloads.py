"""Named workloads: fixed periods of public traces, each of which answers one question.

The ``azure`` and ``huawei`` workloads have spare nodes, and ask how many a placement keeps in use. The ``bitbrains``
and ``google`` workloads are services with measured usage (:class:`ServiceWorkload`), and ``bytedance`` has their calls.
The others have so few nodes that jobs wait, and have run time estimates.

Their periods and node counts follow from the load alone. The large ones keep every job of their period, at an offered
load of about 0.7. The small ones, named ``*-busy``, leave out long jobs. Their period has the most work among those
with at most 10,000 jobs, and their node count fits the largest job and gives the offered load nearest to 0.8.

A released definition never changes, because stored results name it.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import ClassVar, Literal

import numpy as np
import pyarrow as pa

from ksched.common import randomness
from ksched.common.nouns import count
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.download.data_sets import DataSet, data_set_of
from ksched.traces.schema import Manifest
from ksched.traces.times import last_time
from ksched.traces.trace import Trace, column, with_column, workload_rows

_IMPORTER = "ksched.traces.named_workloads"
"""Stored traces have this name, wherever the module is."""
DAY_S = 86_400
MAX_OVERESTIMATE = 3
_SECOND_US = 1_000_000
_EVERY_JOB = ""
_ESTIMATES_TEXT = {
    "synthetic": f"with synthetic estimates of 1 to {MAX_OVERESTIMATE} times the run time",
    "recorded": "with the users' own run time estimates",
    "none": "without run time estimates",
}
_SSD_MARKS_TEXT = (
    "a fifth of the nodes have the label disk=ssd, a fifth of the jobs prefer them, "
    "and three other nodes have a PreferNoSchedule taint"
)


@dataclass(frozen=True)
class NamedWorkload:
    """A fixed edit of a public trace.

    Attributes:
        name: The name that loads it.
        source: The public trace, as FORMAT:NAME.
        where: The job filter, as for ``ksched traces edit --where``.
        jobs_text: These jobs, in words.
        first_day: The start of the period, in days since the trace's zero.
        days: Its length.
        job_count: How many jobs the published files give.
        node_kind: A filter that selects identical nodes of the source; "" if they are invented.
        node_count: How many of them there are.
        node_text: What each has, in words.
        estimates: Whether the requested run times are made up, the users' own, or absent.
        metric: The question that it answers.
        has_ssd_marks: Whether it has invented labels, preferences and taints.
        cells: How many cells it has, each with ``node_count`` nodes; 0 if it is one cluster.
        source_cells: Into how many cells the source is dealt, of which it has the first.
        caveat: What it lacks, which limits what its results say.
        warm_up_days: How long it fills its cluster, which is not measured.
    """

    name: str
    source: str
    where: str
    jobs_text: str
    first_day: int
    days: float
    job_count: int
    node_kind: str
    node_count: int
    node_text: str
    estimates: Literal["synthetic", "recorded", "none"] = "synthetic"
    metric: str = "job_wait_mean"
    has_ssd_marks: bool = False
    cells: int = 0
    source_cells: int = 0
    caveat: str = ""
    warm_up_days: int = 0

    @property
    def data_set(self) -> DataSet:
        """The download that has its source."""
        data_set = data_set_of(*self.source.split(":"))
        assert data_set is not None
        return data_set

    @property
    def description(self) -> str:
        """One line for lists of traces."""
        days = "busy days" if self.metric == "job_wait_mean" else "days"
        text = f"{self.days:g} {days} of {self.data_set.name} on {self._nodes_text}"
        if self.has_ssd_marks:
            text += ", with invented SSD marks"
        return f"{text}; it {self.caveat}" if self.caveat else text

    @property
    def all_nodes(self) -> int:
        """The number of nodes in all its cells."""
        return self.node_count * (self.cells or 1)

    @property
    def _nodes_text(self) -> str:
        nodes = f"{count(self.node_count, 'node')} of {self.node_text}"
        return f"{self.cells} cells, each with {nodes}" if self.cells else nodes

    def invented(self, *, has_other_nodes: bool = False) -> str:
        """Return what every summary names as invented."""
        return ""

    @property
    def origin(self) -> str:
        """What still holds after an edit: where its jobs come from, and what is invented."""
        text = f"Its jobs are from {self.jobs_text.removeprefix('all of ')}, beginning on day {self.first_day}."
        if self.caveat:
            text += f" It {self.caveat}."
        return f"{text} Its marks are invented: {_SSD_MARKS_TEXT}." if self.has_ssd_marks else text

    @property
    def edit_note(self) -> str:
        """The edit, as one sentence for reports."""
        text = (
            f"the named workload {self.name} is {self.days:g} days of {self.jobs_text}, from day {self.first_day}, "
            f"on {self._nodes_text}, {_ESTIMATES_TEXT[self.estimates]}"
        )
        return f"{text}; its marks are invented: {_SSD_MARKS_TEXT}" if self.has_ssd_marks else text


@dataclass(frozen=True, kw_only=True)
class ServiceWorkload(NamedWorkload):
    """Services with measured usage, whose pods are replaced once a day. The days before ``first_day`` are their past.

    Attributes:
        overcommitment: A pod's limits divided by its requests.
        invented_size: The limits in words, if the source has no sizes.
    """

    CORES: ClassVar[int] = 16
    MEMORY_GIB: ClassVar[int] = 64

    where: str = f"cpu <= {CORES} and memory <= {MEMORY_GIB}Gi"
    node_kind: str = ""
    node_text: str = f"{CORES} cores and {MEMORY_GIB} GiB"
    estimates: Literal["none"] = "none"
    metric: str = "nodes_in_use_mean"
    warm_up_days: int = 1
    overcommitment: int = 1
    invented_size: str = ""

    @property
    def description(self) -> str:
        """One line for lists of traces."""
        text = f"{self.days:g} days of {self.data_set.name} with measured usage, on {self._nodes_text}"
        return text if self.overcommitment == 1 else f"{text}, with 1/{self.overcommitment} of the requests"

    def invented(self, *, has_other_nodes: bool = False) -> str:
        """Return what every summary names as invented."""
        parts = [] if has_other_nodes else ["the nodes"]
        if self.invented_size:
            parts.append(f"the pods' size ({self.invented_size})")
        if self.overcommitment != 1:
            parts.append(f"requests of 1/{self.overcommitment} of a pod's size")
        replacement = "the daily replacement of each pod"
        return f"{', '.join(parts)} and {replacement}" if parts else replacement

    @property
    def edit_note(self) -> str:
        """The edit, as one sentence for reports."""
        return f"{super().edit_note}; invented: {self.invented()}"


@dataclass(frozen=True)
class TrafficWorkload(NamedWorkload):
    """Services with their calls, which start on their real nodes and are rolled out once a day."""

    @property
    def description(self) -> str:
        """One line for lists of traces."""
        return f"{self.job_count} services of {self.data_set.name} with their traffic, on {self._nodes_text}"

    def invented(self, *, has_other_nodes: bool = False) -> str:
        """Return what every summary names as invented."""
        return "daily rollouts, absolute sizes, latencies and the calls' directions"

    @property
    def edit_note(self) -> str:
        """The edit, as one sentence for reports."""
        return f"the named workload {self.name} is {self.description}; invented: {self.invented()}"


_BITBRAINS = ServiceWorkload(
    name="bitbrains",
    source="bitbrains-vms:2013-7",
    jobs_text="Bitbrains' virtual machines of July 2013 that fit a node",
    first_day=7,
    days=23,
    job_count=492,
    node_count=100,
    caveat="probably has the hypervisor's active memory, which is less than a working set",
)
_GOOGLE = ServiceWorkload(
    name="google-jobs",
    source="google-2011-jobs:usage",
    jobs_text="a selection of Google's jobs of May 2011",
    first_day=1,
    days=9,
    job_count=329,
    node_count=60,
    invented_size="4 cores, 16 GiB",
)
_HUAWEI = NamedWorkload(
    name="huawei",
    source="huawei-east-1:vms",
    where=_EVERY_JOB,
    jobs_text="Huawei-East-1's virtual machines that were deleted within its month",
    first_day=0,
    days=16,
    job_count=65_134,
    node_kind="cpu == 80",
    node_count=70,
    node_text="80 cores and 180 GiB",
    estimates="none",
    metric="nodes_in_use_mean",
    caveat="lacks the machines that were never deleted, about nine tenths of the real load at day 16",
)
_AZURE = NamedWorkload(
    name="azure",
    source="azure-batches:vms",
    where=_EVERY_JOB,
    jobs_text="a quarter of Azure's new virtual machines",
    first_day=0,
    days=5.7,
    job_count=104_901,
    node_kind="cpu == 64",
    node_count=90,
    node_text="64 cores and 256 GiB",
    estimates="none",
    metric="nodes_in_use_mean",
    cells=8,
    source_cells=32,
    caveat="spreads arrivals and lifetimes within their recorded bins, and keeps the machines that never end",
)

NAMED_WORKLOADS = {
    workload.name: workload
    for workload in (
        NamedWorkload(
            name="philly-large",
            source="philly:pollux",
            where=_EVERY_JOB,
            jobs_text="all of Philly's jobs",
            first_day=56,
            days=42,
            job_count=28_097,
            node_kind="gpus == 8",
            node_count=60,
            node_text="8 GPUs",
        ),
        NamedWorkload(
            name="kth-year",
            # A job could take any of the machine's processors, so they form one pool.
            source="swf:KTH-SP2-1996-2.1-cln@100",
            where=_EVERY_JOB,
            jobs_text="all of KTH SP2's jobs",
            first_day=0,
            days=333,
            job_count=28_475,
            node_kind="cpu == 100",
            node_count=1,
            node_text="100 processors",
            estimates="recorded",
        ),
        NamedWorkload(
            name="philly-busy",
            source="philly:pollux",
            where="gpus <= 8 and run <= 12h",
            jobs_text="Philly's jobs of up to 8 GPUs and 12 h",
            first_day=72,
            days=14,
            job_count=8_254,
            node_kind="gpus == 8",
            node_count=6,
            node_text="8 GPUs",
        ),
        NamedWorkload(
            name="kth-busy",
            source="swf:KTH-SP2-1996-2.1-cln@10",
            where="run <= 24h",
            jobs_text="KTH SP2's jobs of up to 24 h",
            first_day=131,
            days=28,
            job_count=2_684,
            node_kind="cpu == 10",
            node_count=10,
            node_text="10 processors",
            estimates="recorded",
        ),
        NamedWorkload(
            name="openb-busy",
            source="openb:default",
            where="state != pending and gpus <= 2 and run <= 24h",
            jobs_text="openb's pods that ran, of up to 2 GPUs and 24 h",
            first_day=121,
            days=28,
            job_count=5_999,
            node_kind="model == T4 and gpus == 2",
            node_count=3,
            node_text="2 GPUs",
        ),
        _AZURE,
        replace(_AZURE, name="azure-ssd", has_ssd_marks=True),
        _HUAWEI,
        replace(_HUAWEI, name="huawei-ssd", has_ssd_marks=True),
        _BITBRAINS,
        replace(_BITBRAINS, name="bitbrains-overcommitted", node_count=36, overcommitment=3, metric="unserved_cpu"),
        _GOOGLE,
        replace(_GOOGLE, name="google-overcommitted", node_count=14, overcommitment=4, metric="memory_evictions"),
        TrafficWorkload(
            name="bytedance",
            source="bytedance-m3:cluster",
            where=_EVERY_JOB,
            jobs_text="ByteDance's cluster M3",
            first_day=0,
            days=7,
            job_count=547,
            node_kind="",
            node_count=96,
            node_text="ten sizes",
            estimates="none",
            metric="colocated_traffic",
            warm_up_days=6,
        ),
    )
}


def is_named_workload(trace: Trace) -> bool:
    """Return whether a trace is a named workload, or a copy, edit or draw of one."""
    return trace.manifest.importer == _IMPORTER


def named_workload_of(trace: Trace) -> NamedWorkload | None:
    """Return the named workload that a trace is, or is a copy, edit or draw of; None for any other trace."""
    if not is_named_workload(trace):
        return None
    # A copy may have another name, but it keeps the notes.
    for record in trace.manifest.import_records():
        if record.kind == "named-workload":
            return NAMED_WORKLOADS.get(record.subject)
    return None


def as_published(trace: Trace) -> NamedWorkload | None:
    """Return :func:`named_workload_of`, unless it has other nodes. What is known of the name then does not hold."""
    return None if trace.manifest.applied.has_other_nodes else named_workload_of(trace)


def origin_of(trace: Trace) -> str:
    """Return the :attr:`NamedWorkload.origin` of a named workload; "" for any other trace."""
    workload = named_workload_of(trace)
    return "" if workload is None else workload.origin


def has_synthetic_requests(trace: Trace) -> bool:
    """Return whether ksched made a trace's requested run times from its true ones."""
    is_generated = trace.manifest.importer == "ksched.traces.generate"
    return is_generated or trace.manifest.applied.has_synthetic_requests


def build_workload(workload: NamedWorkload, source: Trace) -> Trace:
    """Cut a named workload out of its public trace. Raise InputError if that lacks its jobs or nodes."""
    # The edits load traces by name, so they import this module.
    from ksched.traces.edit import TraceEdits, edit_trace
    from ksched.traces.edit.machines import ALL_NODES, nodes_of_kind, resized
    from ksched.traces.edit.tables import keep_nodes
    from ksched.traces.named.ssd_marks import with_ssd_marks

    begin_s = workload.first_day * DAY_S
    end_s = begin_s + workload.days * DAY_S
    # A window alone would also keep the jobs that run at its start.
    conditions = [workload.where, f"submit >= {begin_s}", f"submit < {end_s}"]
    selection = TraceEdits(where=" and ".join(filter(None, conditions)))
    try:
        selected = _first_cells(workload, source) if workload.cells else edit_trace(source, selection)
        is_of_kind = nodes_of_kind(source.tables(), workload.node_kind)
    except InputError as error:
        raise unusable_source(workload, source.where, error) from None
    period = edit_trace(selected, TraceEdits.model_validate({"from": f"{workload.first_day}d"}))
    tables = keep_nodes(period.tables(), source.nodes.filter(pa.array(is_of_kind)))
    tables = resized(tables, ALL_NODES, str(workload.all_nodes)).tables
    # When a job starts and ends is now up to the policy.
    tables["pods"] = _emptied(tables["pods"], "t_sched", "t_start", "t_end")
    tables["workloads"] = _emptied(tables["workloads"], "t_end")
    # Philly has no CPU requests. They are 0 by definition here, so that runs do not warn of them.
    tables["pods"] = with_column(tables["pods"], "cpu_milli", column(tables["pods"], "cpu_milli"))
    if workload.estimates == "synthetic":
        tables["workloads"] = _with_estimates(tables)
    if workload.has_ssd_marks:
        tables = with_ssd_marks(tables, workload.cells or 1)
    return Trace.from_tables(workload_manifest(workload, period.manifest, tables), tables, workload.name)


def unusable_source(workload: NamedWorkload, where: str, cause: InputError) -> InputError:
    """Build the error for files that lack a workload's jobs or nodes."""
    problem = f"{workload.name} cannot be made from these files: {cause.message}"
    hint = f"expected the published files of {workload.source}; without them in --data or $KSCHED_DATA, ksched "
    return InputError(problem, where=where, hint=hint + "downloads them")


def _first_cells(workload: NamedWorkload, source: Trace) -> Trace:
    """Keep the jobs of a workload's cells, over the whole time of its source."""
    from ksched.traces.edit.cells import deal_jobs
    from ksched.traces.edit.tables import keep_pods

    is_kept = deal_jobs(source.tables(), workload.source_cells) < workload.cells
    edit = f"cells 1 to {workload.cells} of {workload.source_cells}: {int(is_kept.sum()):,} of {len(is_kept):,} jobs"
    changed = {
        "edits": (*source.manifest.edits, edit),
        "applied": source.manifest.applied.altered(),
        "content_hash": None,
    }
    manifest = source.manifest.model_copy(update=changed)
    return Trace.from_tables(manifest, keep_pods(source.tables(), is_kept[workload_rows(source)]), source.where)


def _emptied(table: pa.Table, *names: str) -> pa.Table:
    for name in names:
        table = with_column(table, name, pa.nulls(table.num_rows))
    return table


def _with_estimates(tables: dict[str, pa.Table]) -> pa.Table:
    """Request each job's run time times a uniform factor, in whole seconds. Integers give every platform the same."""
    workloads = tables["workloads"]
    run_us = np.zeros(workloads.num_rows, dtype=np.int64)
    np.maximum.at(run_us, workload_rows(tables), column(tables["pods"], "run_us"))
    run_s = -(-run_us // _SECOND_US)
    draws = randomness.draw(randomness.key("named workload", "estimate"), column(workloads, "workload_id"))
    choices = ((MAX_OVERESTIMATE - 1) * run_s + 1).astype(np.uint64)
    excess_s = (draws % choices).astype(np.int64)
    return with_column(workloads, "requested_runtime_us", (run_s + excess_s) * _SECOND_US)


def workload_manifest(workload: NamedWorkload, period: Manifest, tables: dict[str, pa.Table]) -> Manifest:
    """Describe a named workload, given the manifest of its period and its own tables."""
    edits = list(period.edits)
    if workload.node_kind:
        edits.append(f"nodes {workload.all_nodes}: of those with {workload.node_kind}")
    if workload.estimates == "synthetic":
        edits.append(f"requested run times: uniform between 1 and {MAX_OVERESTIMATE} times the run time")
    if workload.has_ssd_marks:
        edits.append(f"invented marks: {_SSD_MARKS_TEXT}")
    notes = [WarningRecord("named-workload", workload.edit_note, workload.name, Rank.NOTE)]
    job_count = tables["workloads"].num_rows
    if job_count != workload.job_count:
        difference = f"they give {job_count:,} jobs instead of {workload.job_count:,}"
        text = f"the files of {workload.source} are not the published ones: {difference}"
        notes.append(WarningRecord("other-files", text, workload.source, Rank.DECISIVE))
    changed = {
        "name": workload.name,
        "importer": _IMPORTER,
        "replay_mode": "timestamp",
        "t_end_us": last_time(tables["pods"]),
        "edits": tuple(edits),
        "applied": period.applied.altered(has_synthetic_requests=workload.estimates == "synthetic"),
        "notes": (),
        "records": (),
        # These count rows of the whole source.
        "changes": {},
        "drops": {},
    }
    return period.model_copy(update=changed).with_notes(notes)

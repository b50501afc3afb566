"""The options of trace edits, and their order."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Literal

import numpy as np
from pydantic import BeforeValidator, ConfigDict, Field, PositiveInt, TypeAdapter

from ksched.common.files import file_sha256
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.traces.edit.cells import cell_of
from ksched.traces.edit.daemons import version_rows
from ksched.traces.edit.jobs import chosen, joined, sampled
from ksched.traces.edit.machines import resized
from ksched.traces.edit.marks import JobMark, NodeMark, marked_jobs, marked_nodes
from ksched.traces.edit.own_cluster import OwnCluster, is_node_count, other_nodes, unfit_pods, with_signal_files
from ksched.traces.edit.prices import priced
from ksched.traces.edit.requests import RequestFactors, scaled_requests
from ksched.traces.edit.resampling import Unit, resampled
from ksched.traces.edit.tables import POD_TIMES, WORKLOAD_TIMES, Change, Tables, moved, window
from ksched.traces.kubernetes.queue_lifetimes import always_admitting, with_moved_absences
from ksched.traces.kubernetes.recorded import is_cluster, require_nodes
from ksched.traces.signals.coverage import is_tied_to_signals, shifted_signals
from ksched.traces.times import has_sampled_services, last_time
from ksched.traces.trace import Trace, column, workload_rows
from ksched.traces.usage_windows import copy_windows
from ksched.units import US_PER_HOUR

_OF_REPLICATES = {"cell", "draw", "resample", "blocks"}
_last_join: dict[tuple[object, ...], Trace] = {}


def faster(tables: Tables, factor: float) -> Change:
    """Multiply the arrival rate by ``factor``, shifting each job as a whole. Node changes move likewise.

    A pod's usage moves with it. The table pod_events is dropped, since it was recorded at the original rate.
    """
    submit = column(tables["workloads"], "t_submit")
    by = np.rint(submit / factor).astype(np.int64) - submit
    owners = workload_rows(tables)
    for rows in version_rows(tables):  # they move with the first, or a node would run two at once
        versions = owners[rows]
        by[versions] = by[versions[submit[versions].argmin()]]
    result = {name: table for name, table in tables.items() if name != "pod_events"}
    result["pods"] = moved(tables["pods"], POD_TIMES, by[owners])
    result["workloads"] = moved(tables["workloads"], WORKLOAD_TIMES, by)
    if "usage" in tables:
        result["usage"] = copy_windows(tables["usage"], tables["pods"], np.arange(len(tables["pods"])), result["pods"])
    for name, times in (("nodes", ("t_add", "t_remove")), ("node_events", ("t",))):
        for time in times if name in result else ():
            was = column(result[name], time)
            result[name] = moved(result[name], (time,), np.rint(was / factor).astype(np.int64) - was)
    if "signals" in tables:  # the first job meets the same values as before
        result["signals"] = shifted_signals(tables["signals"], int(by[submit.argmin()]))
    result = with_moved_absences(result, lambda time: time / factor)
    result = always_admitting(result)
    span = (submit.max() - submit.min()) / US_PER_HOUR
    return Change(result, f"the jobs of {span:,.4g} h arrive within {span / factor:,.4g} h")


def _hourly(given: object) -> object:
    if not isinstance(given, str):
        return given
    from ksched.traces.jobs.prices import hourly_price

    return hourly_price(given)


def _file_or_prices(given: object) -> object:
    """Validate only the form that was given, so that an error does not describe the other."""
    if isinstance(given, str | os.PathLike):
        return os.fspath(given)
    return TypeAdapter(dict[str, Price]).validate_python(given)


Price = Annotated[float, Field(ge=0, le=1e6), BeforeValidator(_hourly)]
Prices = Annotated[dict[str, Price] | str, BeforeValidator(_file_or_prices)]
Names = Annotated[tuple[str, ...], BeforeValidator(lambda given: (given,) if isinstance(given, str) else given)]
_ONE_OR_SEVERAL = BeforeValidator(lambda given: (given,) if isinstance(given, dict) else given)


class TraceEdits(Options):
    """Edits of a trace, applied in this order. Run times are unchanged and jobs are never split.

    ``join``: traces whose jobs are added. ``begin``, ``to``: a time window, shifted to 0, including jobs running at its
    start. ``where``: a job filter. ``sample``: the share of jobs to keep, drawn by ``seed``. ``load``: the arrival rate
    multiplier. ``requests``: the factor of CPU and memory requests.
    ``cluster``: other nodes, and signals.
    ``nodes``: a node count or node list. ``mark_nodes``: labels and taints. ``node_counts``: the count of
    single kinds. ``mark_jobs``: labels, selectors, preferences and tolerations. ``prices``: node prices.
    ``cell``: a share of the jobs and nodes. ``draw``: a workload resampled from the result.
    """

    model_config = ConfigDict(populate_by_name=True)

    join: Names = Field((), description="other traces whose jobs run on the same nodes")
    begin: str | None = Field(
        None,
        alias="from",
        description="start of the window: `2h`, `90` (seconds), a date, or `first` for the first submission",
    )
    to: str | None = Field(None, description="end of the window, by submission time: `10h` or a date")
    where: str | None = Field(
        None,
        description="a job filter: `user == ann and gpus >= 2`; with `state`, `user`, `queue`, `app`, `name`, `kind`, "
        "`priority`, `pods`, `cpu`, `memory`, `gpus`, `model`, `run`",
    )
    sample: str | None = Field(
        None, description="share of the jobs to keep: `10%`; larger samples contain smaller ones"
    )
    by: Literal["job", "user"] = Field("job", description="sampling unit: jobs, or users with all their jobs")
    seed: int = Field(0, ge=0, description="random seed of the sample and of the marks")
    load: float = Field(1, gt=0, le=1e6, description="arrival rate multiplier")
    requests: RequestFactors = Field(
        default_factory=RequestFactors,
        description="scale the requests, and keep usage and limits: `50%`, or `{cpu: 1/3, memory: 0.8}`",
    )
    cluster: OwnCluster = Field(
        default_factory=OwnCluster,
        description="a node table and signals; the keys of the same names in a trace set these for any workload",
    )
    nodes: str | None = Field(
        None, description="`50` or `50%` of the nodes, pools in proportion; or those of a list (CSV) or another trace"
    )
    mark_nodes: Annotated[tuple[NodeMark, ...], _ONE_OR_SEVERAL] = Field(
        (), description="labels or taints for a share of the nodes: `{share: 30%, labels: disk=ssd}`, or a list of such"
    )
    node_counts: dict[str, str] = Field(
        default_factory=dict,
        description="new counts of some kinds of node: `{T4: 20, 'gpus == 0': 50%}`. A kind is a name, a pool, a GPU "
        "model, a partition, `all`, or a filter with `name`, `pool`, `cpu`, `memory`, `gpus`, `model`, "
        "`partition`, `zone`, `rack`, `platform`, `labels`",
    )
    mark_jobs: Annotated[tuple[JobMark, ...], _ONE_OR_SEVERAL] = Field(
        (), description="labels, constraints, deadlines or columns for some jobs: `{share: 10%, deadline: 24h}`"
    )
    prices: Prices = Field(
        default_factory=dict,
        description="a price table, or the hourly price of a node by instance type or pool: `{general: 0.38}`",
    )
    cell: tuple[PositiveInt, PositiveInt] | None = Field(
        None, description="keep one of several disjoint cells: `[3, 8]` is the third of `replicates: {cells: 8}`"
    )
    draw: int | None = Field(
        None,
        ge=1,
        description="replace the jobs by this draw from them (only in files)",
    )
    resample: Unit = Field("days", description="what a draw resamples: blocks of time, users, or invented rollouts")
    blocks: int | None = Field(
        None,
        ge=2,
        le=1000,
        description="how many equal blocks of time a draw has; 7 gives the workloads of `replicates: {draws: N}`; "
        "default: blocks of a quarter of the trace",
    )

    def located(self, folder: Path) -> TraceEdits:
        """Return a copy with the paths of files and traces in ``folder`` made absolute."""

        def place(name: str) -> str:
            return str((folder / name).resolve()) if (folder / name).exists() else name

        keys = self.cluster.model_dump()
        signals = [str((folder / path).resolve()) for path in keys["signals"]]
        cluster = self.cluster.model_copy(update={"nodes": keys["nodes"] and place(keys["nodes"]), "signals": signals})
        nodes = None if self.nodes is None else place(self.nodes)
        prices = self.prices
        if prices and isinstance(prices, str):
            prices = str((folder / prices).resolve())
        located = {"join": tuple(map(place, self.join)), "nodes": nodes, "prices": prices, "cluster": cluster}
        return self.model_copy(update=located)

    def node_sources(self) -> list[str]:
        """List the node tables, traces and counts that replace or resize the nodes, in their order."""
        return [source for source in (self.cluster.model_dump()["nodes"], self.nodes) if source is not None]

    def replaces_nodes(self) -> bool:
        """Return whether the trace gets the nodes of a table or of another trace."""
        return not all(map(is_node_count, self.node_sources()))


def edit_trace(trace: Trace, edits: TraceEdits, *, data: Path | None = None) -> Trace:
    """Apply edits to a trace.

    Args:
        trace: The trace, which is not changed.
        edits: The edits, with the keys of ``edit`` in an experiment file.
        data: The folder of public traces that the edits name (default: $KSCHED_DATA).

    Returns:
        The edited trace. Its manifest lists each edit with its effect.

    Raises:
        InputError: An edit is invalid or leaves no job.

    Examples:
        >>> from ksched.traces.edit import TraceEdits, edit_trace
        >>> edit_trace(ksched.load_trace("quickstart"), TraceEdits(nodes="20")).nodes.num_rows
        20
    """
    files = [Path(name) for name in (*edits.join, *edits.node_sources(), *edits.cluster.model_dump()["signals"])]
    if isinstance(edits.prices, str):
        files.append(Path(edits.prices))
    if edits.cluster == OwnCluster() or not all(file.is_file() for file in files):
        return _apply_edits(trace, edits, data)
    # Each plan and each replicate asks for the same join, also with copies of its files, so the last one is kept.
    options = edits.model_dump_json(exclude={"cluster": {"nodes", "signals"}} | dict.fromkeys(_OF_REPLICATES, True))
    contents = ((file.name, file_sha256(file)) for file in files)
    key = (trace.content_hash, trace.source_hash, trace.manifest.model_dump_json(), options, *contents)
    if key not in _last_join:
        _last_join.clear()
        _last_join[key] = _apply_edits(trace, edits.model_copy(update={"cell": None, "draw": None}), data)
    whole = Trace(_last_join[key].manifest, trace.where, _last_join[key].table)
    return _apply_edits(whole, TraceEdits(**edits.model_dump(include=_OF_REPLICATES)), data)


def _apply_edits(trace: Trace, edits: TraceEdits, data: Path | None) -> Trace:
    tables, manifest = trace.tables(), trace.manifest
    descriptions: list[str] = []
    applied = manifest.applied
    observed_us = manifest.t_end_us

    def apply(name: str, edit: Callable[..., Change], *arguments: object) -> None:
        nonlocal tables, manifest, applied, observed_us
        try:
            change = edit(tables, *arguments)
        except InputError as error:
            where = error.where
            # The file may be a copy among the results. Its folder is of interest only if that is missing.
            if where and edit in (other_nodes, with_signal_files) and Path(where).parent.is_dir():
                where = Path(where).name
            raise InputError(f"{name}: {error.message}", where=where, hint=error.hint) from None
        tables = change.tables
        if change.zero and "signals" in tables:
            tables = tables | {"signals": shifted_signals(tables["signals"], -change.zero)}
        observed_us = min(observed_us - change.zero, change.end)
        if not tables["pods"].num_rows:
            raise InputError(f"{name}: no job is left", where=trace.where)
        if manifest.epoch_unix_us is not None:
            manifest = manifest.model_copy(
                update={"epoch_unix_us": manifest.epoch_unix_us + change.zero + change.later_us}
            )
        if change.replaces_nodes:
            manifest = manifest.without_node_notes()
        manifest = manifest.with_notes(change.notes)
        manifest = manifest.model_copy(update={"readings": (*manifest.readings, *change.readings)})
        descriptions.append(f"{name}: {change.summary}")
        # After any other edit, the recorded times describe a different system.
        if edit not in (window, priced, with_signal_files):
            applied = applied.altered()
        if change.replaces_nodes:
            applied = applied.altered(has_other_nodes=True)
        warnings = [f"{name}: {warning}" for warning in change.warnings]
        if change.is_warning:
            warnings.append(descriptions[-1])
        if warnings:
            applied = applied.model_copy(update={"warnings": (*applied.warnings, *warnings)})

    # A price names a pool of the nodes that are replayed. The trace's own get theirs before a window drops some.
    if edits.prices and not edits.node_sources():
        apply("prices", priced, edits.prices)
    for source in edits.join:
        apply(f"join {Path(source).name}", joined, manifest, source, data)
    if edits.begin is not None or edits.to is not None:
        name = f"from {edits.begin or 0}" + (f" to {edits.to}" if edits.to else "")
        apply(name, window, manifest, edits.begin, edits.to)
    if edits.where is not None:
        apply(f"where {edits.where}", chosen, edits.where)
    if edits.sample is not None:
        apply(f"sample {edits.sample} by {edits.by}, seed {edits.seed}", sampled, edits.sample, edits.by, edits.seed)
    if edits.load != 1:
        apply(f"load {edits.load:g}", faster, edits.load)
        applied = applied.altered(load=applied.load * edits.load)
    if factors := edits.requests.changed:
        apply(f"requests {edits.requests}", scaled_requests, factors)
        products = {resource: applied.requests.get(resource, 1) * factor for resource, factor in factors.items()}
        applied = applied.altered(requests=applied.requests | products)
    for source in edits.node_sources():
        apply(f"nodes {Path(source).name}", other_nodes, manifest, source, edits.cluster, data)
    if edits.prices and edits.node_sources():
        apply("prices", priced, edits.prices)
    for number, mark in enumerate(edits.mark_nodes):
        apply(f"mark nodes {mark}", marked_nodes, mark, [edits.seed, 1, number])
    for kind, count in edits.node_counts.items():
        apply(f"count of {kind} nodes {count}", resized, kind, count)
    for number, job_mark in enumerate(edits.mark_jobs):
        apply(f"mark jobs {job_mark}", marked_jobs, job_mark, [edits.seed, 2, number])
    if edits.replaces_nodes():
        manifest = manifest.with_notes(unfit_pods(Trace(manifest, trace.where, tables.get)))
    if edits.cluster.model_dump()["signals"]:
        if is_cluster(trace) and not edits.node_sources():
            require_nodes(trace)
        apply("signals", with_signal_files, manifest, edits.cluster)
    if edits.load != 1 and is_tied_to_signals(manifest, tables.get("signals")):
        problem = (
            f"load {edits.load:g}: jobs would arrive at other times of day, but their dates tie them to the signals"
        )
        raise InputError(problem, hint="change the load with the edits nodes or sample, or leave out the jobs' dates")
    if edits.cell is not None:
        apply(f"cell {edits.cell[0]} of {edits.cell[1]}", cell_of, *edits.cell)
        applied = applied.altered(is_cell=True)
    if edits.draw is not None:
        apply(f"draw {edits.draw} of its {edits.resample}", resampled, edits.resample, edits.draw, edits.blocks)
        applied = applied.altered(is_draw=True)
    if not descriptions:
        return trace
    # The recording of a cluster goes on after its last pod event.
    is_observed = ("objects" in tables or has_sampled_services(manifest)) and edits.load == 1
    changed = {
        "edits": (*manifest.edits, *descriptions),
        "applied": applied,
        "t_start_us": int(column(tables["pods"], "t_submit").min()),
        "t_end_us": observed_us if is_observed else last_time(tables["pods"]),
        "content_hash": None,
        "generator": None,
    }
    return Trace.from_tables(manifest.model_copy(update=changed), tables, trace.where)

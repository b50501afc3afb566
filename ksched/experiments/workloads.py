"""The workload of each run: a trace fragment and a seed, resolved to a trace, its windows or a fresh draw."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import cache, lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from pydantic import Field

from ksched.common.documents import validated
from ksched.common.options import Options
from ksched.common.readings import Reading
from ksched.common.result_directory.layout import CELL, SEPARATE_PERIOD, TABLE, WARMED_UP, ResultDirectory
from ksched.common.signals import ENDLESS_US, signals_of
from ksched.common.times import replay_horizon_us
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.experiments.expand import Fragment
from ksched.experiments.file import DEFAULT_SEED
from ksched.experiments.identity import canonical_json
from ksched.experiments.table_replicates import TableSample, listed_tables, shared_name, table_label, table_seed
from ksched.framework.kubernetes.version import version_of_nodes
from ksched.objects import Node
from ksched.objects.gpu import MILLI_PER_GPU
from ksched.question import SUGGESTED_CELLS, TraceTraits
from ksched.runs.estimates import Estimates, default_estimates
from ksched.runs.policies import ClusterTraits
from ksched.runs.replay_options import Mode, ReplayOptions
from ksched.runs.run_spec import TraceWindow
from ksched.runs.source import pass_to_runs
from ksched.traces import Trace, replicates
from ksched.traces.analysis.load import requests
from ksched.traces.analysis.traits import question_traits
from ksched.traces.edit import TraceEdits
from ksched.traces.edit.cells import cell_of
from ksched.traces.edit.resampling import BLOCKS, Unit, describe_parts
from ksched.traces.edit.rollouts import has_rollouts
from ksched.traces.generator_config import GeneratorConfig
from ksched.traces.known_files import is_job_table
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.kubernetes.scheduler_names import scheduler_names
from ksched.traces.named.named_workloads import named_workload_of, origin_of
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.replaying.service_identity import recorded_calls
from ksched.traces.replicates import ReplicateOptions
from ksched.traces.signals.coverage import earliest_end, require_series, require_span
from ksched.traces.table_source import (
    import_options,
    import_source,
    on_proposal,
    refuse_job_options,
    table_source,
    with_import_keys,
)
from ksched.traces.times import first_submission, start_unix_us
from ksched.traces.trace import per_trace
from ksched.traces.usage_windows import has_pod_usage

if TYPE_CHECKING:
    from ksched.traces.jobs.node_list import Proposal

_MAX_WINDOWS = 12
"""The separate periods of a trace stay in memory while its policies are resolved. Together, they are about its size."""


@with_import_keys
class TraceFragment(Options):
    """The keys of a trace in an experiment file."""

    path: str | list[str] | None = Field(
        None,
        description="a trace's directory or a cluster dump, relative to the experiment file; several are replicates",
    )
    name: str | None = Field(None, description="a trace by name, such as openb:default (see `ksched traces list`)")
    generate: GeneratorConfig | None = Field(None, description="generator settings, in place of a path or name")
    jobs: str | list[str] | None = Field(
        None, description="a job table, read with the keys from `nodes` on; several are replicates"
    )
    propose_for: list[str] | None = Field(
        None, description="without `nodes`, the job tables that share the proposed ones; default: those of `jobs`"
    )
    by_size: bool = Field(
        False, description="make the number of jobs in several tables the axis `jobs`; equal sizes are its replicates"
    )
    edit: TraceEdits = Field(default_factory=TraceEdits, description="edits to apply first (see trace-edits)")
    replicates: ReplicateOptions | None = Field(None, description="give each seed its own period, cell, window or draw")
    replay: ReplayOptions = Field(default_factory=ReplayOptions, description="how its pods arrive")

    @property
    def files(self) -> list[str]:
        """The job tables or traces that it names by path. Seed *n* selects the *n*-th of several."""
        named = self.jobs or self.path or []
        return [named] if isinstance(named, str) else named

    def keys_of_table(self, file: str) -> dict[str, Any]:
        """Return the keys that select one of its ``files``, on the nodes that they all share."""
        if self.jobs:
            sharing = self.files if self.propose_for is None else self.propose_for
            return {"jobs": file, "by_size": False, "propose_for": sharing}
        return {"path": file, "by_size": False}

    def edits(self, folder: Path) -> TraceEdits:
        """Return its edits, with absolute paths. They give a workload other than a job table its cluster."""
        if self.jobs is not None or not (options := import_options(self)):
            return self.edit.located(folder)
        cluster = self.edit.cluster.model_copy(update=options)
        return self.edit.model_copy(update={"cluster": cluster}).located(folder)


@dataclass(frozen=True)
class TraceSummary:
    """Trace metadata for planning. The trace itself is dropped: a grid may have more of them than fit in memory."""

    source: str
    edits: str
    name: str
    content_hash: str
    replay_mode: Mode
    gpu_shares: int
    """Pods that ask for a part of a GPU."""
    traits: ClusterTraits
    asks_run_times: bool
    """Whether any workload has a requested run time."""
    synthetic: bool
    columns: dict[str, str] = field(compare=False)
    records: tuple[WarningRecord, ...]
    """What its import inferred, changed or left out."""
    window: TraceWindow | None = None
    pods: int = 0
    is_dump: bool = False
    """Whether it is a Kubernetes cluster at one moment."""
    default_estimates: Estimates | None = None
    question_traits: TraceTraits = field(default_factory=TraceTraits)
    source_hash: str = ""
    has_recorded_nodes: bool = False
    origin: str = ""
    """See :attr:`ksched.traces.named.named_workloads.NamedWorkload.origin`."""
    assumed: dict[str, Any] = field(default_factory=dict, compare=False)
    """What is invented or scaled in it, as further keys of ``RunSpec.trace``."""
    has_all_time_limits: bool = False
    has_warm_up: bool = False
    """Whether even a single replay leaves its beginning unmeasured."""
    has_usage: bool = False
    """Whether it has the measured usage of pods."""
    calls: list[dict[str, Any]] = field(default_factory=list, compare=False)
    """The calls that come with it."""
    dates: str = ""
    """When it begins, and in which time zone. Its tables do not say, but a run may depend on the time of day."""
    readings: tuple[Reading, ...] = field(default=(), compare=False)


@dataclass(frozen=True)
class RunWorkload:
    """A run's trace, its resolved replay options, its ``config["replicate"]`` if it has one, and its seed."""

    trace: TraceSummary
    replay: dict[str, Any]
    seed: int
    replicate: dict[str, Any] | None = None
    window_pods: int | None = None
    """The number of pods, if only a window of the trace is replayed."""


class Workloads:
    """Resolves the trace fragments of one plan, each once."""

    def __init__(self, folder: Path, data: Path | None) -> None:
        self._folder = folder
        self._resolved: dict[str, RunWorkload] = {}
        self._build = lru_cache(maxsize=1)(partial(replicates.build_trace, data=data))
        self._window = lru_cache(maxsize=_MAX_WINDOWS)(self._cut_window)
        self._generator = cache(lambda source: replicates.generator_of(self._build(source, "")))
        self._has_rollouts = cache(lambda source: has_rollouts(self._build(source, "").workloads).any())
        self._parts = cache(lambda source, edits, unit: describe_parts(self._build(source, edits).tables(), unit))
        self._scheduler_names = cache(lambda source: scheduler_names(replicates.build_trace(source, "", data)))
        self._summary = cache(self._summarize)
        self._table_source = cache(lambda jobs, options: table_source(jobs, json.loads(options), folder))
        self._proposal = cache(self._shared_proposal)
        self.table_seed = cache(lambda source: table_seed(self._build(source, "")))
        self._samples: defaultdict[str, TableSample] = defaultdict(TableSample)
        self.nodes = cache(self._all_nodes)

    def resolve(self, fragment: Fragment, seed: int) -> RunWorkload:
        """Return the workload of a cell; raise InputError if the fragment or its trace is invalid."""
        keys = [canonical_json([fragment.data, one]) for one in (None, seed)]
        found = self._resolved.get(keys[0]) or self._resolved.get(keys[1]) or self._resolve(fragment, seed)
        windows = (found.replicate or {}).get("windows")
        self._resolved[keys[bool(found.replicate and not windows)]] = found
        if _is_trace_itself(found.replicate or {}):  # it has one seed, whatever else tests it
            return replace(found, seed=DEFAULT_SEED)
        if not windows:
            return replace(found, seed=seed)
        with _located(fragment):
            _check_seed(seed, len(windows))
        return found

    def measured_from(self, whole: RunWorkload, begin_us: int, skipped_us: int, fragment: Fragment) -> RunWorkload:
        """Measure a replay from a rollout on, with the replicas that are running then. Its first time is skipped."""
        if whole.replay["mode"] != "timestamp":  # the feature refuses that
            return whole
        if fragment.data.get("replicates") or listed_tables(fragment.data):
            problem = "each replicate would have other requests, but `right_sizing` rolls out one set"
            raise InputError(problem, where=fragment.where(("replicates",)), hint="use seeds, or remove `right_sizing`")
        trace = self.load(whole.trace)
        _, end_us = replicates.measured_interval(trace, replicates.whole_window(trace, 0))
        if begin_us >= min(end_us, replay_horizon_us(whole.replay) or end_us):
            problem = "the measured part of the replay ends before the rollout"
            raise InputError(problem, where=fragment.where(), hint="lower `right_sizing.after`")
        replicate = {"kind": WARMED_UP, "index": whole.seed, "label": f"seed {whole.seed}", "keeps_running": True}
        replicate |= {"measure_from_us": begin_us - skipped_us, "measure_to_us": end_us - skipped_us}
        if not skipped_us:
            return replace(whole, replicate=replicate)
        if replay_horizon_us(whole.replay) or trace.workloads["deps"].null_count < trace.workloads.num_rows:
            problem = "a replay with a horizon or with dependencies cannot begin late"
            raise InputError(problem, where=fragment.where(), hint="remove `right_sizing.warm_up`")
        window = TraceWindow(first_submission(trace) + skipped_us, None, whole.trace.content_hash)
        return replace(
            whole, trace=replace(whole.trace, window=window), replicate=replicate | {"skipped_us": skipped_us}
        )

    def load(self, summary: TraceSummary) -> Trace:
        """Load the trace that a summary describes."""
        if summary.window is None:
            return self._build(summary.source, summary.edits)
        return self._window(summary.source, summary.edits, summary.window)

    def _cut_window(self, source: str, edits: str, window: TraceWindow) -> Trace:
        cut = replicates.cut_window(self._build(source, edits), window.begin_us, window.end_us, window.keeps_times)
        pass_to_runs(source, edits, cut, window)
        return cut

    def unedited(self, model: TraceFragment, where: str) -> Trace:
        """Load the trace that a fragment names, or the one that stands for its tables."""
        _require_one_source(model, where)
        return self._build(self._typical_source(model), "")

    def edited(self, model: TraceFragment) -> Trace:
        """Load that trace, and apply the fragment's edits."""
        return self._build(self._typical_source(model), _as_json(model.edits(self._folder)))

    def _typical_source(self, model: TraceFragment) -> str:
        """Choose among several tables by their content, so that their order decides no default."""
        if len(model.files) < 2:
            return self._source(model, None)
        tables = (model.model_copy(update=model.keys_of_table(file)) for file in model.files)
        return min((self._source(table, None) for table in tables), key=self.table_seed)

    def release(self) -> None:
        """Free the trace that was loaded last."""
        self._build.cache_clear()
        self._window.cache_clear()

    def _all_nodes(self, summary: TraceSummary) -> list[Node]:
        trace = self.load(summary)
        return [*cluster_nodes(trace), *later_nodes(trace)]

    def _resolve(self, fragment: Fragment, seed: int) -> RunWorkload:
        model = validated(TraceFragment, fragment)
        _require_one_source(model, fragment.where())
        edits, options = model.edits(self._folder), model.replicates
        if len(model.files) > 1 or model.by_size:
            return self._one_of_tables(fragment, model, seed)
        with _located(fragment):
            unit = self._resampled_unit(model)
            source = self._source(model, seed if options and options.draws and not unit else None)
            undrawn = edits.model_copy(update={"draw": None})
            if unit and seed != replicates.RECORDED_SEED:
                edits = edits.model_copy(update={"draw": abs(seed), "resample": unit, "blocks": BLOCKS})
            if options and options.cells:
                edits = _with_cell(edits, model, seed)
        is_replicate = bool(edits.draw and unit) or bool(options and options.cells)
        with _located(fragment) if is_replicate else nullcontext():
            trace = self._summary(source, _as_json(edits))
        estimates = model.replay.estimates
        replay = model.replay
        if estimates is not None and estimates.source == "requested" and not trace.asks_run_times:
            if estimates.missing != "longest":
                raise InputError(
                    "the trace has no requested run times",
                    where=fragment.where(("replay", "estimates")),
                    hint="import the jobs' time limits, name plugins such as Fifo+Backfill or an oracle such as "
                    "shortest-oracle, or write `replay: {estimates: history}` in an experiment file",
                )
            replay = replay.model_copy(update={"estimates": estimates.without_limits()})
        elif estimates is not None and trace.has_all_time_limits:  # then both values of `missing` give one run
            replay = replay.model_copy(update={"estimates": estimates.model_copy(update={"missing": "none"})})
        if replay.start == "recorded" and not trace.has_recorded_nodes:
            hint = "use the history of a cluster, or start: empty"
            where = fragment.where(("replay", "start"))
            raise InputError("the trace does not record the nodes of its pods", where=where, hint=hint)
        if estimates is None and replay.mode_for(trace.replay_mode) == "timestamp":
            replay = replay.model_copy(update={"estimates": trace.default_estimates})
        if options and options.separate_periods and not (edits.cell or edits.draw):
            traits = trace.question_traits._replace(allows_cells=_allows_cells(self.load(trace)))
            trace = replace(trace, question_traits=traits)
        whole = RunWorkload(trace, replay.resolved(trace.replay_mode, where=fragment.where()), seed)
        if trace.question_traits.signals:
            _check_signals(self.load(trace), whole.replay)
        with _located(fragment):
            found = self._warmed_up(whole) if options is None else self._replicate(whole, options, seed)
        if unit == "rollouts" and found.replicate is not None:
            # These draws are as good as the trace itself, so they are tested like those of a generator.
            return replace(found, replicate=found.replicate | {"redrawn": unit})
        if unit and found.replicate is not None:
            label = "the trace itself" if seed == replicates.RECORDED_SEED else found.replicate["label"]
            with _located(fragment):
                parts = self._parts(source, _as_json(undrawn), unit)
            return replace(found, replicate=found.replicate | {"resampled": unit, "label": label} | parts)
        return found

    def _one_of_tables(self, fragment: Fragment, model: TraceFragment, seed: int) -> RunWorkload:
        """Return the whole replay of the table that a seed selects."""
        key = "jobs" if model.jobs else "path"
        if model.replicates:
            hint = "leave it out: the test is across the tables"
            raise InputError("several tables are replicates already", where=fragment.where(("replicates",)), hint=hint)
        _check_seed(seed, len(model.files), "tables", fragment.where((key,)))
        whole = self._resolve(fragment.with_keys(model.keys_of_table(model.files[seed - 1])), seed)
        label = table_label(model.files, seed)
        # The tables of all sizes are checked together: a curve over them should not also vary the nodes.
        sample = self._samples[canonical_json(fragment.data | {key: None} if model.by_size else fragment.data)]
        warnings = sample.add(label, self.load(whole.trace), fragment.where((key,)))
        summary = replace(whole.trace, name=shared_name(model.files), records=(*whole.trace.records, *warnings))
        replicate = {"kind": TABLE, "index": seed, "label": label}
        return replace(whole, trace=summary, replicate=replicate)

    def is_replayed_whole(self, fragment: Fragment) -> bool:
        """Return whether a trace is replayed beside its replicates. A mistake is left to :meth:`resolve`."""
        try:
            model = validated(TraceFragment, fragment)
            if model.replicates and model.replicates.separate_periods:
                return True
            return self._resampled_unit(model) in ("days", "users")
        except InputError:
            return False

    def _resampled_unit(self, model: TraceFragment) -> Unit | None:
        options = model.replicates
        if options is None or not options.draws:
            return None
        if options.resample is None and (model.generate or self._generator(self._source(model, None))):
            return None
        if options.resample is None and self._has_rollouts(self._source(model, None)):
            return "rollouts"
        return options.resample or "days"

    def _source(self, model: TraceFragment, draw: int | None) -> str:
        if model.generate is not None:
            return replicates.generated_source(model.generate, draw)
        if model.jobs:
            options = import_options(model)
            source = self._table_source(model.files[0], canonical_json(options))
            if "nodes" in options or not model.propose_for:
                return source
            tables = tuple(dict.fromkeys([*model.propose_for, model.files[0]]))
            return on_proposal(source, self._proposal(tables, canonical_json(options)))
        source = model.name or self._trace_at("".join(model.files[:1]))
        generator = None if draw is None else self._generator(source)
        return source if generator is None else replicates.generated_source(generator, draw)

    def _shared_proposal(self, tables: Sequence[str], options: str) -> Proposal | None:
        from ksched.traces.jobs.shared_nodes import shared_proposal  # it imports pandas

        return shared_proposal([partial(import_source, self._table_source(table, options)) for table in tables])

    def _trace_at(self, path: str) -> str:
        """Resolve a path against the experiment's folder. If no trace is there, treat it as a trace name."""
        folder = (self._folder / path).resolve()
        if folder.is_file() and is_job_table(folder):
            raise InputError("is a table, not a trace", where=str(folder), hint=f"write 'trace: {{jobs: {path}}}'")
        holds_results = ResultDirectory(folder).plan_file.is_file()
        if Path(path).name == path and (holds_results or not folder.exists()):
            return path
        return str(folder)

    def _summarize(self, source: str, edits: str) -> TraceSummary:
        trace = self._build(source, edits)
        pass_to_runs(source, edits, trace)
        traits = ClusterTraits.of_trace(trace)
        if edits and is_cluster(trace):  # a draw or a cut may lack the few pods that name a profile
            traits = replace(traits, scheduler_names=scheduler_names(trace) | self._scheduler_names(source))
        return TraceSummary(
            source,
            edits,
            trace.name,
            trace.content_hash,
            trace.manifest.replay_mode,
            int(np.count_nonzero((requests(trace)["gpu"] % MILLI_PER_GPU) > 0)),
            traits,
            trace.workloads.column("requested_runtime_us").null_count < trace.workloads.num_rows,
            trace.manifest.importer == "ksched.traces.generate",  # unlike its settings, this survives edits
            trace.manifest.columns,
            trace.manifest.import_records(),
            source_hash=trace.source_hash,
            pods=trace.pods.num_rows,
            is_dump=trace.manifest.importer == "ksched.traces.formats.kubectl",
            default_estimates=default_estimates(trace),
            question_traits=study_traits(trace),
            calls=recorded_calls(trace),
            has_recorded_nodes=trace.pods["node_id"].null_count < trace.pods.num_rows,
            origin=origin_of(trace),
            has_usage=has_pod_usage(trace),
            assumed=_assumed(trace) | _generator_seed(source, trace),
            dates="" if start_unix_us(trace) is None else f"{start_unix_us(trace)} {trace.manifest.tz}",
            has_all_time_limits=not trace.workloads.column("requested_runtime_us").null_count,
            readings=trace.manifest.readings,
            has_warm_up=replicates.warm_up_us(trace, None) is not None,
        )

    def _warmed_up(self, whole: RunWorkload) -> RunWorkload:
        """Leave a named workload's own warm-up out of a replay that has no replicates."""
        if not whole.trace.has_warm_up or whole.replay["mode"] != "timestamp":
            return whole
        trace = self.load(whole.trace)
        warm_up = replicates.warm_up_us(trace, None, replay_horizon_us(whole.replay))
        if warm_up is None:
            return whole
        start, end = replicates.measured_interval(trace, replicates.whole_window(trace, warm_up))
        replicate = {"kind": WARMED_UP, "index": whole.seed, "label": f"seed {whole.seed}"}
        return replace(whole, replicate=replicate | {"measure_from_us": start, "measure_to_us": end})

    def _replicate(self, whole: RunWorkload, options: ReplicateOptions, seed: int) -> RunWorkload:
        summary, trace = whole.trace, self.load(whole.trace)
        timed = whole.replay["mode"] == "timestamp"
        if not timed and (not (options.draws or options.cells) or options.warm_up is not None):
            raise InputError("periods, windows and warm-up need arrival times", hint="set replay: {mode: timestamp}")
        if options.separate_periods:
            return _separate_period(whole, trace, options, seed, partial(self._window, summary.source, summary.edits))
        warm_up = replicates.warm_up_us(trace, options, replay_horizon_us(whole.replay)) or 0
        if options.draws:
            kind, label, window = "draw", f"draw {seed}", replicates.whole_window(trace, warm_up)
        elif options.cells:
            kind, label, window = CELL, f"cell {seed}", replicates.whole_window(trace, warm_up)
        elif not options.separate:
            # All windows share one run, which is the same as the run without windows.
            return replace(whole, seed=DEFAULT_SEED, replicate=_windows_of_replay(trace, options, whole.replay))
        else:
            windows = replicates.choose_windows(trace, options)
            _check_seed(seed, len(windows))
            window = windows[seed - 1]
            kind, label = "window", window.label
            # Jobs carried into the window arrive at its beginning, and must stay outside the measured interval.
            window = window._replace(begin=max(min(window.begin, window.start - 1), 0))
            trace = replicates.cut_window(trace, window.begin, window.end)
            part = TraceWindow(window.begin, window.end, summary.content_hash)
            summary = replace(summary, content_hash=trace.content_hash, window=part)
            whole = replace(whole, window_pods=trace.pods.num_rows)
        start, end = replicates.measured_interval(trace, window) if timed else (0, None)
        if start and (horizon := whole.replay["horizon"]) is not None and horizon <= start * 1000:
            raise InputError(
                f"the horizon ends the run during the warm-up ({label})", hint="raise it, or shorten warm_up"
            )
        replicate = {"kind": kind, "index": seed, "label": label, "measure_from_us": start, "measure_to_us": end}
        if options.cells:
            replicate["nodes"] = len(cluster_nodes(trace))
        return replace(whole, trace=summary, seed=seed, replicate=replicate)


def _is_trace_itself(replicate: Mapping[str, Any]) -> bool:
    """Return whether a replicate is one of several tables, or the whole replay beside draws or separate periods."""
    if replicate.get("kind") == TABLE:
        return True
    has_whole_replay = replicate.get("kind") == SEPARATE_PERIOD or "resampled" in replicate
    return has_whole_replay and replicate["index"] == replicates.RECORDED_SEED


def _check_signals(trace: Trace, replay: dict[str, Any]) -> None:
    """Raise InputError unless a trace's signals cover its nodes, and the shortest replay that it can have."""
    require_series(signals_of(trace.table("signals")), [*cluster_nodes(trace), *later_nodes(trace)], trace.where)
    end_us = first_submission(trace)
    if replay["mode"] == "timestamp":
        end_us = min(earliest_end(trace), end_us + (replay_horizon_us(replay) or ENDLESS_US))
    require_span(trace, end_us)


def _assumed(trace: Trace) -> dict[str, Any]:
    named = named_workload_of(trace)
    assumed = {
        "invented": named and named.invented(has_other_nodes=trace.manifest.applied.has_other_nodes),
        "has_rollouts": bool(has_rollouts(trace.workloads).any()),
        "request_factors": trace.manifest.applied.requests,
    }
    return {key: value for key, value in assumed.items() if value}


def _generator_seed(source: str, trace: Trace) -> dict[str, int]:
    """Return the seed of a generated trace, since traces with the same one are not independent."""
    settings = trace.manifest.generator
    if source.startswith(replicates.GENERATED):  # an edit removes the settings from the manifest
        settings = json.loads(source.removeprefix(replicates.GENERATED))
    return {"generator_seed": settings["seed"]} if settings and "seed" in settings else {}


def study_traits(trace: Trace) -> TraceTraits:
    """Return the traits of a trace, with the version of Kubernetes that it records."""
    version = version_of_nodes(cluster_nodes(trace)) if is_cluster(trace) else None
    return question_traits(trace)._replace(kubernetes=version or "")


@per_trace
def _allows_cells(trace: Trace) -> bool:
    try:
        cell_of(trace.tables(), 1, SUGGESTED_CELLS)
    except InputError:
        return False
    return True


def _require_one_source(model: TraceFragment, where: str) -> None:
    if sum(source is not None for source in (model.path, model.name, model.generate, model.jobs)) != 1:
        raise InputError("a trace has either a 'path' or a 'name', or 'generate' or 'jobs'", where=where)
    if model.path == [] or model.jobs in ([], ""):
        raise InputError("the trace names no file", where=where)
    if model.jobs is None:
        refuse_job_options(import_options(model), repr, where)


def _with_cell(edits: TraceEdits, model: TraceFragment, seed: int) -> TraceEdits:
    """Add the edit that keeps the cell of a seed."""
    assert model.replicates is not None and model.replicates.cells
    if edits.cell or edits.draw:
        raise InputError("cells cannot divide the result of the edit 'cell' or 'draw'", hint="leave one of them out")
    if model.replay.start == "recorded":
        raise InputError("a cell lacks most of the recorded nodes", hint="use start: empty, or separate_periods")
    _check_seed(seed, model.replicates.cells, "cells")
    return edits.model_copy(update={"cell": (seed, model.replicates.cells)})


def _as_json(edits: TraceEdits) -> str:
    return "" if edits == TraceEdits() else edits.model_dump_json(exclude_defaults=True)


def _windows_of_replay(trace: Trace, options: ReplicateOptions, replay: dict[str, Any]) -> dict[str, Any]:
    """Describe the windows or periods of a replay on the clock of its run, which starts at the first submission."""
    zero = first_submission(trace)
    chosen = replicates.choose_windows(trace, options, replay_horizon_us(replay))
    windows: list[dict[str, Any]] = [
        {"label": one.label, "measure_from_us": max(one.start - zero, 0), "measure_to_us": one.end - zero}
        for one in chosen
    ]
    if options.length is None:
        windows[-1]["includes_drain"] = True
    return {
        "kind": "period" if options.periods else "window",
        "label": replicates.Window(0, min(one.start for one in chosen), max(one.end for one in chosen)).label,
        "measure_from_us": min(one["measure_from_us"] for one in windows),
        "measure_to_us": max(one["measure_to_us"] for one in windows),
        "windows": windows,
    }


def _separate_period(
    whole: RunWorkload, trace: Trace, options: ReplicateOptions, seed: int, cut_window: Callable[[TraceWindow], Trace]
) -> RunWorkload:
    """Return the replay of one period, or that of the whole trace. All of them have the same clock."""
    measured = _windows_of_replay(trace, options, whole.replay)
    periods = measured.pop("windows")
    replicate = measured | {"kind": SEPARATE_PERIOD, "index": seed, "label": "the trace itself"}
    if seed == replicates.RECORDED_SEED:
        return replace(whole, replicate=replicate)

    _check_seed(seed, len(periods))
    period = periods[seed - 1]
    replicate |= {key: period[key] for key in ("label", "measure_from_us", "measure_to_us")}
    begin = first_submission(trace) + period["measure_from_us"]
    end = first_submission(trace) + period["measure_to_us"]
    # With a recorded start, a period is a shorter history, which begins with the pods and nodes that were there.
    keeps_times = whole.replay.get("start") != "recorded"
    window = TraceWindow(begin, end, whole.trace.content_hash, keeps_times)
    cut = cut_window(window)
    if not keeps_times:
        replicate |= {"measure_from_us": 0, "measure_to_us": end - begin - first_submission(cut)}
    summary = replace(whole.trace, content_hash=cut.content_hash, window=window)
    return replace(whole, trace=summary, replicate=replicate, window_pods=cut.pods.num_rows)


def _check_seed(seed: int, windows: int, noun: str = "windows", where: str | None = None) -> None:
    if not 1 <= seed <= windows:
        raise InputError(
            f"seed {seed} selects none of the {windows} {noun}",
            where=where,
            hint=f"use seeds from 1 to {windows}; without a 'seed' key, give all traces the same number",
        )


@contextmanager
def _located(fragment: Fragment) -> Iterator[None]:
    """Attribute an error without a location to the fragment's ``replicates``."""
    try:
        yield
    except InputError as error:
        raise InputError(error.message, where=error.where or fragment.where(("replicates",)), hint=error.hint) from None

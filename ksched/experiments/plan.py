"""The plan of an experiment: its cells resolved into runs, each with an identity. Nothing is simulated here.

Resolving checks everything a run needs (fragments, profiles, plugins and their arguments, traces), so that a mistake is
reported before the first run starts. Cells whose configurations come out equal, such as a policy that does not use the
swept weight or the windows of one replay, are one run.
"""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.documents import validated
from ksched.common.open_questions import lacks, one_refusal
from ksched.common.power.options import POWER_OPTIONS, EnergyOptions, energy_config
from ksched.common.readings import Reading
from ksched.common.result_directory.axes import axis_filter
from ksched.common.result_directory.layout import (
    FOLLOW_UPS,
    PANEL,
    PANEL_RUNS,
    PLACED_AGAIN,
    ROUND,
    SCHEMA_VERSION,
    TABLE,
    FollowUp,
)
from ksched.common.signals import CARBON, PRICE
from ksched.common.warning_record import NO_POD_FITS, WarningRecord
from ksched.errors import InputError
from ksched.experiments.expand import Cell, Fragment, count_cells, expand, expand_first_seed
from ksched.experiments.external import check_cluster, external_scheduler
from ksched.experiments.file import SEED, AxisValue, Choice, Experiment
from ksched.experiments.identity import canonical_json, canonical_policy, installed_ksched, run_id, run_identity
from ksched.experiments.reuse import apart_from_copies
from ksched.experiments.size_axis import with_size_axis
from ksched.experiments.workloads import TraceSummary, Workloads
from ksched.framework import SchedulerConfiguration, TieBreak
from ksched.framework.configure.private_copy import is_isolating, own_copy
from ksched.framework.diagnostics.requirements import (
    check_group_placement,
    check_node_labels,
    check_scheduler_count,
)
from ksched.framework.kubernetes.version import kubernetes_version
from ksched.question import TraceTraits, has_node_groups, shared_traits
from ksched.runs.builder import source_hashes
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.estimates import Estimates
from ksched.runs.feature import Setup
from ksched.runs.policies import ClusterTraits, PolicyFragment, complete, policy_of
from ksched.runs.policies.completion import ProfileRoute, as_written
from ksched.runs.policies.names import DECIDING_WEIGHT, ESTIMATING_POLICIES
from ksched.runs.replay_options import claims_gpus
from ksched.runs.run_spec import RunSpec, SchedulerSource
from ksched.traces.replicates import RECORDED_SEED

MANY_CELLS = 10_000
"""A larger sweep is probably a mistake, and needs confirmation."""


class ImportNotes(NamedTuple):
    """The source column of each field of a trace, and what its import inferred, changed or left out."""

    columns: dict[str, str]
    records: tuple[WarningRecord, ...]
    is_dump: bool = False
    origin: str = ""
    """Where the jobs of a named workload come from, and what is invented about them."""
    readings: tuple[Reading, ...] = ()

    @property
    def notes(self) -> tuple[str, ...]:
        """The records as a line each."""
        return tuple(record.note for record in self.records)

    def to_json(self) -> dict[str, Any]:
        """Return the entry in plan.json."""
        warnings = [vars(record) | {"note": record.note} for record in self.records if record.about]
        entry = self._asdict() | {"records": list(map(vars, self.records)), "notes": self.notes, "warnings": warnings}
        return entry | {"readings": [reading.model_dump(mode="json") for reading in self.readings]}


@dataclass(frozen=True)
class PlannedRun:
    """A run and the grid cells that share it."""

    spec: RunSpec
    cells: tuple[dict[str, str], ...]

    def to_json(self) -> dict[str, Any]:
        """Return its entry in plan.json."""
        return {"run_id": self.spec.run_id, "axes": self.spec.axes, "cells": list(self.cells)}


@dataclass(frozen=True, repr=False)
class Plan:
    """All runs of an experiment in file order, and the selected ones."""

    experiment: Experiment
    runs: tuple[PlannedRun, ...]
    selected: tuple[RunSpec, ...]
    unresolved: int
    """Unselected cells that cannot be planned, for example because their trace is missing."""
    imports: Mapping[str, ImportNotes] = field(default_factory=dict)
    """By trace name. They belong to the plan because runs are shared between traces with equal tables."""
    most_pods: int = 0
    """The number of pods in the longest trace."""
    tuned_runs: tuple[str, ...] = ()
    """The IDs of the runs whose policy was tuned on their recorded trace. They give no verdict."""
    traits: TraceTraits = field(default_factory=TraceTraits)
    """Those that all its traces share."""
    features: frozenset[str] = frozenset()
    """The features that take part in some run."""
    placed_again: tuple[PlannedRun, ...] = ()
    """The whole replays from an empty cluster, if the experiment asks for them."""
    cluster: ClusterTraits = field(default_factory=ClusterTraits)
    """What the policy of its first run was completed for."""
    choices: tuple[Choice, ...] = ()
    """What the completion of its policies chose, besides the choices of the experiment."""
    places_again: bool = True
    """False to leave the replays from an empty cluster to a later sweep."""
    follow_ups: tuple[PlannedRun, ...] = ()
    """The runs that test what the others have advised. They can be planned only once those have finished."""
    panel: Mapping[str, Any] = field(default_factory=dict)
    """The ranking of the built-in policies from which the rival was chosen, as plan.json stores it."""
    panel_runs: tuple[PlannedRun, ...] = ()
    """The finished runs behind that ranking."""

    @cached_property
    def due(self) -> tuple[RunSpec, ...]:
        """The runs that a sweep makes: the selected ones, their replays from an empty cluster, and follow-ups."""
        specs = {spec.run_id: spec for spec in self.selected}
        for run in self.follow_ups:
            specs.setdefault(run.spec.run_id, run.spec)
        if not (self.places_again and self.placed_again):
            return tuple(specs.values())
        cells = {tuple(cell.values()) for run in self.runs if run.spec.run_id in specs for cell in run.cells}
        for run in self.placed_again:
            if any(tuple(cell.values()) in cells for cell in run.cells):
                specs.setdefault(run.spec.run_id, run.spec)
        return tuple(specs.values())

    def __repr__(self) -> str:
        return f"<Plan of {self.experiment.name}: {len(self.runs)} runs, {len(self.selected)} selected>"

    def to_json(self) -> dict[str, Any]:
        """Return the content of plan.json: the grid, and the run of each cell."""
        experiment = self.experiment
        choices = [choice._asdict() for choice in (*experiment.choices, *self.choices)]
        return {
            "schema_version": SCHEMA_VERSION,
            "experiment": experiment.name,
            "question": experiment.question,
            "baseline": experiment.baseline,
            **({"focus": list(experiment.focus)} if experiment.focus else {}),
            "axes": experiment.axis_values,
            "unresolved": self.unresolved,
            **({"imports": {name: one.to_json() for name, one in self.imports.items()}} if self.imports else {}),
            **({"tuned_runs": list(self.tuned_runs)} if self.tuned_runs else {}),
            **({PLACED_AGAIN: [run.to_json() for run in self.placed_again]} if self.placed_again else {}),
            **({FOLLOW_UPS: [run.to_json() for run in self.follow_ups]} if self.follow_ups else {}),
            **({PANEL: self.panel, PANEL_RUNS: [run.to_json() for run in self.panel_runs]} if self.panel else {}),
            "asks": list(experiment.asks),
            **({"choices": choices} if choices else {}),
            "traits": self.traits._asdict(),
            "runs": [run.to_json() for run in self.runs],
        }


@own_copy(is_one_policy=False)
def make_plan(
    experiment: Experiment,
    *,
    only: Iterable[str] = (),
    data: Path | None = None,
    many: bool = False,
    workloads: Workloads | None = None,
    only_draws: bool = False,
    resolved: Resolved | None = None,
) -> Plan:
    """Resolve an experiment.

    ``only`` selects runs as ``axis=value``; ``data`` is where outside traces are; ``many`` confirms more than
    MANY_CELLS cells; ``workloads`` and ``resolved`` come from earlier plans of the same study. A trace that is
    resampled or has separate periods is also replayed itself, unless ``only_draws``. Raises InputError for a mistake
    in a fragment, a plugin or a trace of a selected run.
    """
    if experiment.defaults == "auto":
        problem = "automatic defaults apply only to comparisons and searches of policies"
        raise InputError(problem, where=experiment.document.where(("defaults",)), hint="remove this key")
    check_size(experiment, many)
    resolver = _Resolver(experiment, data, workloads or Workloads(experiment.folder, data), resolved or Resolved())
    experiment = with_size_axis(experiment, resolver.workloads)
    experiment = experiment if only_draws else _with_recorded_seed(experiment, resolver.workloads)
    wanted = axis_filter(experiment.axis_values, only)
    specs: dict[str, RunSpec] = {}
    cells: dict[str, list[dict[str, str]]] = {}
    unresolved = 0
    for cell in expand(experiment):
        try:
            spec = apart_from_copies(resolver.resolve(cell), specs)
        except InputError:
            if wanted(cell.axes):
                raise
            unresolved += 1
            continue
        specs.setdefault(spec.run_id, spec)
        cells.setdefault(spec.run_id, []).append(cell.axes)
    placed_again = _plan_placed_again(experiment, resolver, specs) if experiment.placed_again else ()
    if workloads is None:
        resolver.workloads.release()
    runs = [PlannedRun(replace(spec, axes=_shared(cells[key])), tuple(cells[key])) for key, spec in specs.items()]
    selected = [run.spec for run in runs if any(wanted(cell) for cell in run.cells)]
    if not selected:
        raise InputError("no run matches", where="--only", hint="`--dry-run` without --only shows all runs")
    return Plan(
        experiment,
        tuple(runs),
        tuple(selected),
        unresolved,
        resolver.imports,
        resolver.most_pods,
        traits=shared_traits(list(resolver.traits)),
        features=frozenset(resolver.features),
        placed_again=placed_again,
        cluster=resolver.first_cluster or ClusterTraits(),
        choices=tuple(resolver.choices),
    )


@own_copy(is_one_policy=False)
def with_follow_ups(plan: Plan, wanted: Iterable[FollowUp], workloads: Workloads) -> Plan:
    """Add runs to a plan. The axes of each follow-up are those of one cell."""
    experiment = plan.experiment
    resolver = _Resolver(experiment, plan.selected[0].data, workloads, Resolved())
    cells = {frozenset(cell.axes.items()): cell for cell in expand(experiment)}
    runs = list(plan.follow_ups)
    for follow_up in wanted:
        own = cells[frozenset(follow_up.axes.items())]
        baseline = cells[frozenset((own.axes | experiment.baseline).items())]
        policy = baseline.policy.with_keys(follow_up.policy)
        cluster = own.cluster.with_keys(follow_up.cluster or {})
        trace = own.trace.with_keys(follow_up.trace or {})
        spec = resolver.resolve(replace(own, policy=policy, cluster=cluster, trace=trace))
        axes = own.axes | {ROUND: follow_up.label}
        runs.append(PlannedRun(replace(spec, axes=axes), (axes,)))
    return replace(plan, follow_ups=tuple(runs))


def check_size(experiment: Experiment, many: bool) -> None:
    """Raise InputError for more than MANY_CELLS cells, unless ``many`` confirms them."""
    total = count_cells(experiment)
    if total > MANY_CELLS and not many:
        raise InputError(
            f"the axes multiply to {total:,} runs", where=experiment.document.where(), hint="pass --yes to confirm"
        )


def _plan_placed_again(
    experiment: Experiment, resolver: _Resolver, specs: Mapping[str, RunSpec]
) -> tuple[PlannedRun, ...]:
    """Plan from an empty cluster the runs that give the value of the policies under study, or else of the others."""
    if not any("start" in spec.config["replay"] for spec in specs.values()):
        where = experiment.document.where(("placed_again",))
        raise InputError("all pods are placed anyway", where=where, hint="set `replay: {start: recorded}` in the trace")
    seeds = experiment.axes[SEED]
    # Draws and separate periods only test a difference. Its value is that of the trace itself.
    itself = tuple(seed for seed in seeds.values if seed.value == RECORDED_SEED)
    again = replace(experiment, axes={**experiment.axes, SEED: replace(seeds, values=itself or seeds.values)})
    runs: dict[str, PlannedRun] = {}
    for cell in expand(again):
        is_baseline = experiment.baseline.items() <= cell.axes.items()
        if cell.axes["policy"] in experiment.focus or not (experiment.focus or is_baseline):
            spec = resolver.resolve(replace(cell, trace=cell.trace.with_keys({"replay": {"start": "empty"}})))
            earlier = runs[spec.run_id].cells if spec.run_id in runs else ()
            runs[spec.run_id] = PlannedRun(replace(spec, axes=cell.axes | {"start": "empty"}), (*earlier, cell.axes))
    return tuple(runs.values())


def _with_recorded_seed(experiment: Experiment, workloads: Workloads) -> Experiment:
    """Add the seed that selects a trace itself, if one is resampled or has separate periods."""
    seeds = experiment.axes[SEED]
    if any(one.value == RECORDED_SEED for one in seeds.values):
        return experiment
    traces = {canonical_json(cell.trace.data): cell.trace for cell in expand_first_seed(experiment)}
    if not any(map(workloads.is_replayed_whole, traces.values())):
        return experiment
    values = (AxisValue(str(RECORDED_SEED), RECORDED_SEED, ()), *seeds.values)
    return replace(experiment, axes={**experiment.axes, SEED: replace(seeds, values=values)})


def _shared(cells: list[dict[str, str]]) -> dict[str, str]:
    """Return the axis values shared by all cells of a run."""
    first, *others = cells
    return {axis: value for axis, value in first.items() if all(cell[axis] == value for cell in others)}


@dataclass(frozen=True)
class _Policy:
    source: SchedulerSource
    configuration: SchedulerConfiguration
    canonical: dict[str, Any]
    hashes: dict[str, str]
    is_oracle: bool = False
    routes: tuple[ProfileRoute, ...] = ()
    decision_ns: int | None = None
    needs_estimates: bool = False


@dataclass(frozen=True)
class _Cluster:
    """Cluster options in their stored form, with the locations of their plugins and the hashes of their files."""

    options: dict[str, Any]
    strategies: dict[str, str]
    hashes: dict[str, str]
    features: tuple[str, ...]
    input_records: tuple[WarningRecord, ...]


@dataclass(frozen=True)
class Resolved:
    """The policies that have been loaded, and the clusters that have been checked, by their keys."""

    policies: dict[str, _Policy] = field(default_factory=dict)
    clusters: dict[str, _Cluster] = field(default_factory=dict)

    def copy(self) -> Resolved:
        """Return a copy, whose additions stay out of this one."""
        return Resolved(dict(self.policies), dict(self.clusters))


class _Resolver:
    """Resolves cells; equal fragments are resolved once."""

    def __init__(self, experiment: Experiment, data: Path | None, workloads: Workloads, resolved: Resolved) -> None:
        self._experiment = experiment
        self._data = data
        self._policies = resolved.policies
        self.workloads = workloads
        self._options: dict[str, tuple[ClusterOptions, ClusterOptions]] = {}
        self._clusters = resolved.clusters
        self.imports: dict[str, ImportNotes] = {}
        self.most_pods = 0
        self.traits: set[TraceTraits] = set()
        self.features: set[str] = set()
        self.first_cluster: ClusterTraits | None = None
        self.choices: dict[Choice, None] = {}
        self._run_ids: dict[tuple[str, int], str] = {}

    def resolve(self, cell: Cell) -> RunSpec:
        written, _ = self._cluster_options(cell.cluster)
        kubernetes = written.kubernetes
        workload = self.workloads.resolve(cell.trace, cell.seed)
        if begin_us := written.measured_from // 1000:
            workload = self.workloads.measured_from(workload, begin_us, written.replayed_from // 1000, cell.trace)
        trace, replay = workload.trace, workload.replay
        _require_demand(trace, replay)
        lacks_usage = trace.has_usage and replay["mode"] == "timestamp" and "usage" not in cell.cluster.data
        if lacks_usage and trace.origin:  # a named workload is made for its usage, whatever the defaults
            cell = replace(cell, cluster=cell.cluster.with_keys({"usage": {"warm_start": True}}))
        if trace.calls and replay["mode"] == "timestamp":
            cell, replay = _with_recorded_calls(cell, trace, replay)
        self.most_pods = max(self.most_pods, trace.pods)
        self.traits.add(trace.question_traits)
        traits = trace.traits.in_replay(replay)
        self.first_cluster = self.first_cluster or traits
        policy = self._policy(cell.policy, kubernetes, traits)
        if policy.decision_ns is not None:
            decision = {"scheduler": {"decision": f"{policy.decision_ns}ns"}}
            cell = replace(cell, cluster=cell.cluster.with_keys(decision))
        for route in policy.routes:
            self.choices[Choice("schedulerName", route.profile, str(route))] = None
        if replay["mode"] == "timestamp":
            replay = _with_estimates_of(policy, replay, trace)
        self._add_import_notes(trace, trace.records)
        if claims_gpus(replay):
            _check_claims(policy, trace, kubernetes, cell.trace.where())
        energy = repr(self._experiment.energy)
        key = canonical_json([cell.cluster.data, cell.policy.data, cell.trace.data, trace.content_hash, energy])
        if key not in self._clusters:
            self._clusters[key] = self._cluster(cell, policy, trace, replay)
        cluster = self._clusters[key]
        self.features.update(cluster.features)
        self._add_import_notes(trace, cluster.input_records)
        config = {
            "policy": policy.canonical,
            "replay": {"decisions": _default_decisions(policy), **replay},
            "cluster": cluster.options,
            "probes": list(self._experiment.probes),
        }
        if not has_node_groups(config):
            _require_a_fitting_pod(trace, cell)
        config |= _energy_of_policy(self._experiment.energy, policy.configuration)
        if workload.replicate is not None:
            config["replicate"] = workload.replicate
        hashes = policy.hashes | cluster.hashes
        seed = workload.seed
        if (workload.replicate or {}).get("kind") == TABLE and "faults" in cluster.features:
            seed = self.workloads.table_seed(trace.source)  # so that each table meets other failures
        if (key, seed) not in self._run_ids:
            trace_hash = trace.content_hash + trace.source_hash + trace.dates
            identity = run_identity(config=config, trace_hash=trace_hash, plugin_hashes=hashes, seed=seed)
            self._run_ids[key, seed] = run_id(identity)
        return RunSpec(
            run_id=self._run_ids[key, seed],
            seed=seed,
            axes=cell.axes,
            pods=workload.window_pods or trace.pods,
            config=config,
            trace={
                "name": trace.name,
                "content_hash": trace.content_hash,
                "mode": replay["mode"],
                "synthetic": trace.synthetic,
                **trace.assumed,
                **({"source_hash": trace.source_hash} if trace.source_hash else {}),
            },
            trace_source=trace.source,
            trace_edits=trace.edits,
            trace_window=trace.window,
            data=self._data,
            scheduler=policy.source,
            strategies=cluster.strategies,
            plugin_hashes=hashes,
            experiment_folder=self._experiment.folder,
            ksched=installed_ksched(),
        )

    def _add_import_notes(self, trace: TraceSummary, records: Collection[WarningRecord]) -> None:
        if records or trace.columns or trace.readings:
            earlier = self.imports.get(trace.name, ImportNotes({}, ()))
            merged = tuple(dict.fromkeys([*earlier.records, *records]))
            readings = tuple(dict.fromkeys([*earlier.readings, *trace.readings]))
            self.imports[trace.name] = ImportNotes(trace.columns, merged, trace.is_dump, trace.origin, readings)

    def _policy(self, fragment: Fragment, kubernetes: str, traits: ClusterTraits) -> _Policy:
        """Read a policy, and complete it for a workload."""
        key = repr([fragment.data, kubernetes, traits])  # the fragment is not yet validated, so it may not be JSON
        if key in self._policies:
            return self._policies[key]
        where = fragment.where()
        given = policy_of(validated(PolicyFragment, fragment), self._experiment.folder, where, kubernetes)
        if given.fragment.command is not None:
            if traits.enforces_quotas:
                advice = "give the other policies disable: [Kueue]"
                warnings.warn(f"{where}: an external scheduler runs without the trace's quotas: {advice}", stacklevel=2)
            source = as_written(given)
            external = external_scheduler(given.fragment, source.data, given.folder, where)
            passive = replace(source, data={})
            policy = _Policy(passive, passive.load(), {"profiles": [], "external": external._asdict()}, {})
        else:
            completed = complete(given, traits)
            loaded = completed.load()
            if traits.has_gangs:
                for profile in loaded.profiles:
                    check_group_placement(profile, where)
            policy = _Policy(
                completed.source,
                loaded,
                canonical_policy(loaded),
                loaded.source_hashes(),
                completed.is_oracle,
                completed.routes,
                given.fragment.decision_time,
                needs_estimates=not ESTIMATING_POLICIES.keys().isdisjoint(given.names),
            )
        try:
            canonical_json(policy.canonical)
        except ValueError:
            raise InputError("an argument is infinite or NaN", where=where, hint="use a large number") from None
        self._policies[key] = policy
        return policy

    def _cluster_options(self, fragment: Fragment) -> tuple[ClusterOptions, ClusterOptions]:
        """Return the options as written, and with their files resolved."""
        key = canonical_json(fragment.data)
        if key not in self._options:
            written = validated(ClusterOptions, fragment)
            self._options[key] = (written, written.located(self._experiment.folder))
        return self._options[key]

    def _cluster(self, cell: Cell, policy: _Policy, trace: TraceSummary, replay: dict[str, Any]) -> _Cluster:
        """Check that cluster, policy and trace work together."""
        written, options = self._cluster_options(cell.cluster)
        setup = Setup(
            options,
            policy.configuration,
            folder=self._experiment.folder,
            where=cell.cluster.where,
            nodes=partial(self.workloads.nodes, trace),
            replay=replay,
            trace=partial(self.workloads.load, trace),
            traits=trace.question_traits if trace.window is None else None,  # they describe the whole trace
            energy=(self._experiment.energy or EnergyOptions()).located(self._experiment.folder),
        )
        if "external" in policy.canonical:
            check_cluster(setup, cell.policy.where())
        if replay["mode"] == "inflate" and options.scheduler.tie_break is TieBreak.RANDOM:
            _warn_of_random_ties(policy, cell.policy.where())
        features, as_written = setup.features(), written.model_dump(mode="json")
        stored = options.model_dump(mode="json") | {"runtime": as_written["runtime"]}
        references: dict[str, str] = {}
        for feature in features:
            feature.check(replay)
            references |= feature.references()
            if feature.key in stored:
                stored[feature.key] = feature.stored_options(stored[feature.key], as_written[feature.key])
        instances = options.scheduler.instances
        check_scheduler_count(
            policy.configuration.declarations, instances, where=setup.where(("scheduler", "instances"))
        )
        check_node_labels(
            policy.configuration.declarations,
            lambda: {key for node in setup.possible_nodes() for key in node.metadata.labels},
            where=cell.policy.where(),
        )
        names = tuple(feature.name for feature in features)
        return _Cluster(stored, references, source_hashes(setup, features), names, tuple(setup.input_records))


def _default_decisions(policy: _Policy) -> str:
    """Store decisions only for a run that is known in advance not to be reproducible."""
    if "external" in policy.canonical:
        return "all"
    return "none" if is_isolating() else "counted"


def _energy_of_policy(energy: EnergyOptions | None, policy: SchedulerConfiguration) -> dict[str, Any]:
    """Select the options of the power model that a run reads. Only these are part of its identity."""
    plugins = [plugin for profile in policy.profiles for plugin in profile.plugins()]
    names = {name for plugin in plugins for name in getattr(plugin.cls, "_energy_options", ())}
    if not all(plugin.record.is_shipped for plugin in plugins):
        names |= {CARBON, PRICE, *POWER_OPTIONS}
    if energy is not None and energy.model is not None:  # it may read the rates as signals
        names |= {"model", "args", CARBON, PRICE}
    return energy_config(energy, names)


def _require_demand(trace: TraceSummary, replay: dict[str, Any]) -> None:
    """Refuse a job table that lacks the requests or the run times on which every result would depend."""
    needs_run_times = replay["mode"] == "timestamp" and not trace.question_traits.has_run_times
    if questions := lacks(trace.records, trace.name, needs_run_times=needs_run_times):
        raise one_refusal(questions)


def _require_a_fitting_pod(trace: TraceSummary, cell: Cell) -> None:
    for record in trace.records:
        if record.kind == NO_POD_FITS:
            hint = "check the units and labels of the nodes, or give larger ones"
            raise InputError(record.text, where=cell.trace.where(("nodes",)), hint=hint)


def _with_recorded_calls(cell: Cell, trace: TraceSummary, replay: dict[str, Any]) -> tuple[Cell, dict[str, Any]]:
    """Replay a trace's own calls from its own placement, whatever the defaults, unless the experiment has others."""
    traffic = {"calls": trace.calls, "interval": "1h", "endpoints": "current", **cell.cluster.data.get("traffic", {})}
    if trace.has_recorded_nodes and "start" not in cell.trace.data.get("replay", {}):
        replay = replay | {"start": "recorded"}
    return replace(cell, cluster=cell.cluster.with_keys({"traffic": traffic})), replay


def _with_estimates_of(policy: _Policy, replay: dict[str, Any], trace: TraceSummary) -> dict[str, Any]:
    """Give an oracle the true run times, and estimates to a policy that needs some. No other policy gets either."""
    source = (replay.get("estimates") or {}).get("source")
    if policy.is_oracle and source != "run-time":
        estimates = Estimates(source="run-time")
    elif policy.needs_estimates and source is None and not trace.has_all_time_limits:
        estimates = Estimates(source="requested", missing="longest") if trace.asks_run_times else Estimates()
    else:
        return replay
    return replay | {"estimates": estimates.model_dump(mode="json")}


def _warn_of_random_ties(policy: _Policy, where: str) -> None:
    """Warn if a published score fills a cluster without the tie-breaker that its results rest on."""
    for profile in policy.configuration.profiles:
        scores = [entry.plugin for entry in profile.points["score"]]
        if len(scores) == 1 and (tie_breaker := scores[0].record.tie_breaker_plugin):
            problem = f"with random ties, {scores[0].name} by itself is weaker than published"
            remedy = f"write score: {{{scores[0].name}: {DECIDING_WEIGHT}, {tie_breaker}: 1}}"
            warnings.warn(f"{where}: {problem}: {remedy}", stacklevel=2)


def _check_claims(policy: _Policy, trace: TraceSummary, kubernetes: str, where: str) -> None:
    """Raise InputError if pods cannot claim their GPUs."""
    for profile in policy.canonical["profiles"]:
        filters = profile["plugins"]["filter"]["enabled"]
        if all(plugin["name"] != "DynamicResources" for plugin in filters):
            raise InputError(
                f"gpus: claims needs the plugin DynamicResources, which the policy lacks (Kubernetes {kubernetes})",
                where=where,
                hint='it is part of the default profile of kubernetes: "1.34" and later',
            )
    if trace.gpu_shares and not kubernetes_version(kubernetes).features.device_shares:
        raise InputError(
            f"gpus: claims: {trace.gpu_shares:,} pods of the trace ask for a share of a GPU, and in Kubernetes "
            f"{kubernetes} a claim is for whole devices",
            where=where,
            hint='choose kubernetes: "1.36" or later, or gpus: resource',
        )


def describe_run(axes: Mapping[str, str]) -> str:
    """Label a run by its axis values: ``policy=best-fit seed=3``."""
    return " ".join(f"{axis}={value}" for axis, value in axes.items())

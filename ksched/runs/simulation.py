"""One run: a cluster, a trace replayed into it through the api-server, and a recorder that watches."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.cluster.scheduler.bulk_retries import BulkRetries
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common.accounting.audit import POD_COLUMNS, audit
from ksched.common.garbage import rare_collections
from ksched.common.plugin_warnings import PLUGIN_MISTAKE, is_about_plugin
from ksched.common.power.options import energy_of_config
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.errors import InputError
from ksched.framework import Framework
from ksched.framework.configure.global_generators import seed_generators
from ksched.framework.configure.private_copy import PrivateCopy, is_isolating
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.verification import NotNodeLocal
from ksched.framework.diagnostics.metering import Meter
from ksched.framework.diagnostics.plugin_values import PluginValues
from ksched.framework.diagnostics.plugin_watch import deciding_points, unknown_names_of, watching_plugins
from ksched.framework.executed_ends import ExecutedEnds
from ksched.framework.jobs.confirmed_starts import ForgottenStart
from ksched.framework.plugin_record import PluginRecord
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.runs.builder import AssembledCluster, source_hashes
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.direct.cluster import DirectCluster, full_model_reasons
from ksched.runs.direct.loop.conditions import require_plain_filling, table_jobs
from ksched.runs.direct.loop.driver import TableDriver
from ksched.runs.direct.loop.fill_loop import FillLoop
from ksched.runs.direct.loop.job_loop import JobLoop
from ksched.runs.direct.loop.table_loop import TableLoop
from ksched.runs.direct.omitted import LeavesTableLoop
from ksched.runs.disclosures import disclosures_of
from ksched.runs.drivers import MODES, Driver
from ksched.runs.feature import Feature, Setup, feature_classes
from ksched.runs.input_names import inputs_read, signal_keys, trace_names
from ksched.runs.jobs.ledger import JobLedger
from ksched.runs.jobs.rejection import without_rejected
from ksched.runs.recording.idle_end import until
from ksched.runs.recording.plugin_effects import count_effects, effects_table, idle_plugins, sampled_share
from ksched.runs.recording.pod_slots import slot_warnings
from ksched.runs.recording.probes import PROBES
from ksched.runs.recording.recorder import Recorder, original_names, submitter_table
from ksched.runs.recording.request_rate import RequestRate, controller_warnings
from ksched.runs.route import ReplayRoute
from ksched.runs.run_spec import Progress, RunOutput, RunSpec
from ksched.runs.slowness import slowness_warnings
from ksched.runs.source import Source, expected_pods, release_trace, setup_source, shapes, trace_of
from ksched.sim.event_log import logged_kernel
from ksched.sim.kernel import Kernel
from ksched.tables.input_use import Uses, collecting_uses
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import REPLAY
from ksched.traces import Trace
from ksched.traces.analysis.load import missing_requests
from ksched.traces.recorded.recorded_placement import pools_and_prices, recorded_usage
from ksched.traces.recorded.recorded_schedule import never_ran, recorded_schedule
from ksched.traces.recorded.scaled_pools import recorded_nodes
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.replaying.remarks import remarks

IN_TABLE_LOOP = "the table loop covers the run"
_MANY_PODS = 200_000
"""Pods from which a run's memory matters more than the caches that the next run could reuse."""


def simulate(
    spec: RunSpec, progress: Progress, *, profile_plugins: bool = False, events: Path | None = None
) -> RunOutput:
    """Execute one run, on the direct path if it can. Raise InputError if the trace or policy changed since planning.

    ``profile_plugins`` measures the time of every plugin, which goes to the output's ``timing``; of several
    schedulers the first is measured. ``events`` is a file for the log of the kernel's events
    (:mod:`ksched.sim.event_log`), or a folder for one named by the run's id.
    """
    log = events / spec.run_id if events is not None and events.is_dir() else events
    if not is_isolating() and not _setup(spec).copy.is_empty:
        return _simulate_once(spec, progress, profile_plugins)
    try:
        output = _simulate(spec, progress, profile_plugins, log)
        return replace(output, uncached=spec.uncached, keeps_starts=spec.keeps_starts)
    except NotNodeLocal as error:
        spec = replace(spec, uncached=(*spec.uncached, error.plugin))
        hint = "the run was repeated without caching its results. Remove node_local = True"
        warning = WarningRecord(PLUGIN_MISTAKE, error.message, error.plugin, hint=hint)
    except ForgottenStart as error:
        spec = replace(spec, keeps_starts=True)
        warning = WarningRecord(PLUGIN_MISTAKE, error.message)
    output = simulate(spec, progress, profile_plugins=profile_plugins, events=events)
    return replace(output, records=(warning, *output.records))


def _simulate_once(spec: RunSpec, progress: Progress, profile_plugins: bool) -> RunOutput:
    """Take no shortcut after which the run might start again: the caller's own objects cannot be reset."""
    with _fresh_setup(spec) as setup:
        assert setup.scheduler is not None
        plugins = [plugin for profile in setup.scheduler.profiles for plugin in profile.read_declarations()]
    uncached = {plugin.name for plugin in plugins if plugin.node_local and not plugin.is_shipped}
    spec = replace(spec, uncached=tuple(sorted(uncached)))

    reason = "the policy is not isolated"
    with _fresh_setup(spec) as setup, rare_collections(), collecting_uses() as uses:
        output = _complete(Simulation(spec, progress, setup=setup), uses, profile_plugins, reason, can_repeat=False)
    return replace(output, path_reason=reason, uncached=spec.uncached)


def _simulate(spec: RunSpec, progress: Progress, profile_plugins: bool, log: Path | None) -> RunOutput:
    """Take the fastest route that the run allows."""
    logged = None if log is None else "the kernel's events are logged"
    profiled = "the plugins are profiled" if profile_plugins else None
    route = ReplayRoute(not_looped=profiled, not_direct=logged)

    def attempt() -> RunOutput:
        with _fresh_setup(spec) as setup, logged_kernel(log) as kernel, collecting_uses() as uses:
            simulation = Simulation.on(route, spec, setup, progress=progress, kernel=kernel)
            return _complete(simulation, uses, profile_plugins, route.not_direct)

    with rare_collections():
        output = route.follow(attempt)
    if route.not_direct is not None:
        return replace(output, path_reason=route.not_direct)
    reason = IN_TABLE_LOOP if route.not_looped is None else f"not in the table loop: {route.not_looped}"
    return replace(output, path="direct", path_reason=reason)


@contextmanager
def _fresh_setup(spec: RunSpec) -> Iterator[Setup]:
    """Load a run's plugins, in the state in which they were submitted."""
    setup = _setup(spec)
    with setup.copy.active():
        yield setup


def _setup(spec: RunSpec) -> Setup:
    if spec.external is not None:
        raise InputError("a policy with a command runs only in an experiment", hint="use `ksched run` or `compare`")
    return setup_of(spec)


def setup_of(spec: RunSpec, like: Setup | None = None) -> Setup:
    """Load what a run is built from, with its own copy of the plugins. ``like`` is an earlier setup of the same run."""
    assert spec.scheduler is not None
    if like is not None and like.copy.is_empty:
        return replace(like, seed=spec.seed, copy=PrivateCopy())
    trace = trace_of(spec) if like is None else like.trace()
    options = spec.config["replay"]
    with PrivateCopy(None if like is None else like.copy).active() as copy:
        scheduler = spec.scheduler.load_for_run()
    if spec.uncached:
        profiles = tuple(replace(profile, uncached=frozenset(spec.uncached)) for profile in scheduler.profiles)
        scheduler = replace(scheduler, profiles=profiles)
    return Setup(
        ClusterOptions.model_validate(spec.config["cluster"]).located(spec.experiment_folder or Path()),
        scheduler,
        spec.seed,
        references=spec.strategies,
        nodes=lambda: (*cluster_nodes(trace, max_pods=options["max_pods"]), *later_nodes(trace)),
        replay=options,
        trace=lambda: trace,
        copy=copy,
        energy=energy_of_config(spec.config).located(spec.experiment_folder or Path()),
    )


def _complete(
    simulation: Simulation, uses: Uses, profile_plugins: bool, not_direct: str | None, *, can_repeat: bool = True
) -> RunOutput:
    pa.default_memory_pool().release_unused()  # setup buffers are a third of a long trace's memory
    meters = [Meter(framework) for framework in simulation.scheduler.frameworks.values()] if profile_plugins else []
    for meter in meters:
        simulation.scheduler.on_decision.append(meter.decided)
    if not meters:
        simulation.retry_in_bulk()
    for scheduler in simulation.cluster.schedulers:
        for framework in scheduler.frameworks.values():
            framework.verify_node_local()
        if scheduler.jobs is not None:
            scheduler.jobs.planner.confirmed.can_repeat_run = can_repeat
        if not simulation.recorder.keeps_decisions:
            scheduler.omit_explanations()
    with ignoring_division_by_zero, simulation.unknown_names, watching_plugins(simulation.plugins()) as watch:
        simulation.run()
    simulation.check_resource_names()
    warnings = simulation.warnings()
    if not meters:
        warnings += of_kind("slow-run", slowness_warnings(simulation.cluster, simulation.pods, not_direct), Rank.MINOR)
    timing = {"plugins": [row for meter in meters for row in meter.rows()]} if meters else {}
    job_levels = [scheduler.jobs for scheduler in simulation.cluster.schedulers if scheduler.jobs is not None]
    was_outranked = any(level.planner.was_outranked or level.planner.store.queue.was_outranked for level in job_levels)
    inputs = inputs_read(simulation.trace, simulation.unknown_names)
    uses["nodes"] |= signal_keys(simulation.trace)
    own_points = deciding_points(simulation.plugins())
    idle_points = idle_plugins(simulation.frameworks())
    output = simulation.output(timing, close=True)
    changes = simulation.copy.changes()
    records = (*watch.warnings(), *warnings, *output.records)
    records += tuple(of_kind("private-change", changes, Rank.NOTE))
    warned = {record.subject for record in output.records if is_about_plugin(record)}
    facts = {
        "inputs_read": inputs,
        "inputs_used": {table: sorted(names) for table, names in uses.items()},  # a power model reads in `output`
        "was_outranked": was_outranked,
        "own_plugins": own_points,
        "idle_plugins": idle_points,
        "warned_plugins": sorted(warned | simulation.unknown_names.warned),
    }
    disclosures = {**output.disclosures, **{key: value for key, value in facts.items() if value}}
    return replace(output, notes=(*output.notes, *changes), records=records, disclosures=disclosures)


class Simulation:
    """A run in progress, advanced by :meth:`step`. Its pods are in the api-server unless it is ``direct``.

    Advance it within :meth:`resumed`. With ``may_loop``, a direct run takes the table loop if that covers it, and
    otherwise has the reason in ``not_looped``.
    """

    def __init__(
        self,
        spec: RunSpec,
        progress: Progress,
        kernel: Kernel | None = None,
        *,
        setup: Setup | None = None,
        direct: bool = False,
        takes_samples: bool = True,
        may_loop: bool = False,
    ) -> None:
        setup = setup or _setup(spec)
        self._may_loop = may_loop
        self.not_looped: str | None = None
        self.copy = setup.copy
        with self.copy.active():
            seed_generators(spec.seed)
            self._build(spec, progress, kernel, setup, direct, takes_samples)

    @classmethod
    def on(
        cls,
        route: ReplayRoute,
        spec: RunSpec,
        setup: Setup | None = None,
        *,
        progress: Progress = lambda done, total: None,
        kernel: Kernel | None = None,
        takes_samples: bool = True,
    ) -> Simulation:
        """Begin a run on a route, and note there which shortcuts it cannot take. Call this within ``route.follow``."""
        setup = setup or setup_of(spec)
        route.not_direct = route.not_direct or next(full_model_reasons(setup), None)
        simulation = cls(
            spec,
            progress,
            kernel,
            setup=setup,
            direct=route.not_direct is None,
            takes_samples=takes_samples,
            may_loop=route.not_looped is None,
        )
        route.not_looped = route.not_looped or simulation.not_looped
        return simulation

    def _build(
        self, spec: RunSpec, progress: Progress, kernel: Kernel | None, setup: Setup, direct: bool, takes_samples: bool
    ) -> None:
        self._setup = setup
        self.trace = setup.trace()
        options = spec.config["replay"]
        assert setup.scheduler is not None
        cluster_type = DirectCluster if direct else AssembledCluster
        self.cluster = cluster = cluster_type(setup, kernel)
        if spec.plugin_hashes:
            hashes = setup.scheduler.source_hashes() | source_hashes(setup, cluster.features)
            _check_unchanged(spec, self.trace, hashes)
        self.scheduler: Scheduler = cluster.scheduler

        frameworks = self.frameworks()
        self.unknown_names = unknown_names_of(setup.scheduler.profiles, self.known_names, REPLAY)
        self.unknown_names.watch_values()
        self._all_nodes = setup.nodes
        self._plugin_values = PluginValues(partial(getattr, cluster.kernel, "now"))
        for scheduler in cluster.schedulers:
            scheduler.objects.plugin_values = self._plugin_values
            if scheduler.jobs is not None:
                scheduler.jobs.planner.confirmed.keeps = spec.keeps_starts
        for framework in frameworks:
            if framework.with_hook("expect"):
                framework.expect(expected_pods(self.trace))

        # The recorder comes before the cluster's objects, so that it sees the first nodes arrive.
        table = self.scheduler.cache.table
        probes = {name: PROBES[name](table, expected_pods(self.trace)) for name in spec.config["probes"]}
        model = setup.options.scheduler
        is_unlimited = setup.is_timed and not model.rate_limit and spec.external is None
        ignored_limit = setup.scheduler.rate_limit if is_unlimited else None
        self.recorder = Recorder(
            cluster,
            table,
            shapes(self.trace),
            probes,
            spec.folder,
            decisions="all" if spec.external else spec.decisions,
            requests=RequestRate(ignored_limit, model.instances),
            takes_samples=takes_samples,
        )
        if setup.is_timed:
            self.recorder.ledger = JobLedger(cluster, self.recorder.pods)
            for framework in frameworks:
                framework.pods.head_start_s = self.recorder.ledger.head_start_s
                if cluster.processes.work is not None and not cluster.processes.work.is_steady:
                    framework.pods.ends = ExecutedEnds(self.recorder.ledger)

        client = cluster.api.client("trace")
        with self.showing_features():  # the first pods of DaemonSets are scheduled here
            source = cluster.populate(setup_source(setup, direct=direct), client)
        source = without_rejected(source, cluster)
        for feature in cluster.features:
            feature.record(cluster, self.recorder)
        self._mode = options["mode"]
        self._wants_estimates = setup.is_timed and "estimates" not in options
        self._driver = self._driver_type(source)(cluster, client, self.recorder, source, options, progress)
        if spec.external is None:
            count_effects(frameworks, sampled_share(self.pods, len(self._driver.replay)))
        with self.showing_features():
            self._driver.begin()

    def _driver_type(self, source: Source) -> Callable[..., Driver]:
        if self._may_loop and isinstance(self.cluster, DirectCluster):
            try:
                if self._mode == "inflate":
                    require_plain_filling(self.cluster, self.recorder, source)
                    return FillLoop
                with self.showing_features():
                    jobs = table_jobs(self.cluster, self.recorder, source)
                return partial(JobLoop if self.scheduler.allocates_jobs else TableLoop, jobs)
            except LeavesTableLoop as reason:
                self.not_looped = str(reason)
        return MODES[self._mode]

    def showing_features(self) -> AbstractContextManager[None]:
        """Let plugins read what this run's features know, such as past usage."""
        return _showing(self.cluster.features)

    @contextmanager
    def resumed(self) -> Iterator[None]:
        """Give plugins the run's own modules, random numbers and past, for further steps."""
        with self.copy.resumed(), self.showing_features():
            yield

    @property
    def pods(self) -> int:
        """The number of pods that the replay creates."""
        return self._driver.replay.pods

    def _feature_facts(self) -> dict[str, Any]:
        """Collect the inputs that the policy lacked, and what the features disclose about this run."""
        facts: dict[str, Any] = {"lacked_inputs": self.unknown_names.lacked_inputs()}
        reasons = {feature.key: feature.why_unused() for feature in self.cluster.features}
        facts["unused_options"] = {key: reason for key, reason in reasons.items() if reason is not None}
        for feature in feature_classes():
            facts.update(feature.run_facts(self._setup, self.cluster, self.unknown_names))
        return facts

    @property
    def loop(self) -> TableDriver | None:
        """The table loop, if the run takes it."""
        return self._driver if isinstance(self._driver, TableDriver) else None

    @property
    def is_over(self) -> bool:
        """Whether the run has ended."""
        return self._driver.is_over

    @property
    def reached_horizon(self) -> bool:
        """Whether the replay's horizon has ended the run."""
        horizon = self._driver.options.get("horizon")
        return self.is_over and horizon is not None and self.cluster.kernel.now >= horizon

    def frameworks(self) -> list[Framework]:
        """List the frameworks of all schedulers and profiles."""
        return [framework for scheduler in self.cluster.schedulers for framework in scheduler.frameworks.values()]

    def plugins(self) -> Iterator[PluginRecord]:
        """Yield their plugins."""
        for framework in self.frameworks():
            yield from framework.records.values()

    def retry_in_bulk(self) -> list[BulkRetries]:
        """Let the schedulers fail equal pods together where they can. Only the recorder learns of such attempts."""
        if self._mode != "timestamp" or self.recorder.decisions.stores_repeats:
            return []
        schedulers = self.cluster.schedulers
        return [retries for each in schedulers if (retries := each.retry_in_bulk(self.recorder.failures))]

    def step(self) -> bool:
        """Process the next event; return False once the run is over."""
        return self._driver.step()

    def run(self) -> None:
        """Run to completion."""
        with self.showing_features():
            self._driver.run()

    def check_resource_names(self) -> None:
        """Raise PluginError if a plugin has read a resource under a wrong name."""
        self.unknown_names.check_resources()

    def missing_input(self) -> list[WarningRecord]:
        """Describe what plugins have read within ``unknown_names`` since the last call, and the input lacks."""
        return self.unknown_names.warnings()

    def known_names(self) -> KnownNames:
        """Collect the names that the trace and its nodes have."""
        known = trace_names(self.trace, self._mode, self.scheduler.cache.table)
        if any(kind in ("label", "label value", "annotation") for kind, _ in self.unknown_names):
            known.add_nodes(self._all_nodes())  # some may have left, or not have joined yet
        if not self._wants_estimates:  # that some pods have none is usual
            known.names["pod annotation"].add(ESTIMATED_RUN)
        return known

    def warnings(self) -> list[WarningRecord]:
        """Return warnings about missing input and trace data that is not replayed."""
        missing = missing_requests(self.trace).items()
        return [
            *self.copy.warnings,
            *remarks(self.trace, self._mode),
            *(WarningRecord("missing-requests", text, name, count=count) for name, (count, text) in missing),
            *self._driver.warnings(),
            *of_kind("many-attempts", self.recorder.decisions.warnings(), Rank.MINOR),
            *of_kind("rate-limit", self.recorder.requests.warnings()),
            *of_kind("kubelet-field", self.cluster.kubelets.warnings, Rank.MINOR),
            *(warning for feature in self.cluster.features for warning in feature.warnings(self.cluster.kernel.now)),
            *self.missing_input(),
        ]

    def _limit_warnings(self, replicas: pa.Table) -> list[WarningRecord]:
        options = self._setup.replay
        assert options is not None
        has_controllers = self._setup.is_timed and options.get("expand") == "workloads"
        if not has_controllers or self._setup.options.controllers.client is not None:
            return []
        texts = controller_warnings(replicas, starts_recorded="start" in options)
        return [WarningRecord("rate-limit", text, "controllers") for text in texts]

    def output(self, timing: Mapping[str, Any] | None = None, *, close: bool = False) -> RunOutput:
        """Return the results of a finished run; call only once.

        ``close`` releases the cluster first, so that its objects and the tables are never in memory together.
        """
        facts = {key: value for key, value in self._feature_facts().items() if value}
        stopped_ns = self.cluster.kernel.now
        self._driver.finish()
        has_idled = self.cluster.kernel.now < stopped_ns
        end_us = self._driver.end_ns // 1000
        self.copy.flush()
        optional: dict[str, pa.Table] = {}
        features = list(self.cluster.features)
        with self.showing_features():
            for feature in features:
                optional |= feature.tables(self._driver.end_ns)
        if has_idled:
            optional = {name: until(table, end_us) for name, table in optional.items()}
        if self._mode == "timestamp" and (submitters := submitter_table(self.trace)) is not None:
            optional["submitters"] = submitters
        if self._mode == "timestamp" and (recorded := recorded_schedule(self.trace)) is not None:
            optional["recorded"] = recorded
        if self._mode == "timestamp" and (unstarted := never_ran(self.trace)) is not None:
            optional["never_ran"] = unstarted
        if self._mode == "timestamp" and (lifetimes := recorded_nodes(self.trace)) is not None:
            optional["recorded_nodes"] = lifetimes
        if self._mode == "timestamp" and (usage := recorded_usage(self.trace)) is not None:
            optional["recorded_usage"] = usage
        optional["plugin_effects"] = effects_table(self.frameworks(), self.cluster.features)
        if self._plugin_values.rows:
            optional["plugin_values"] = self._plugin_values.to_arrow()
        kubelets, nominal_speed = self.cluster.config.kubelet.enabled, self.cluster.processes.work is None
        renamed_jobs = original_names(self.trace)
        run_times_read = self.unknown_names.run_times_read | self.unknown_names.read_through_model[0]
        disclosures = disclosures_of(self._setup, run_times_read, self.recorder.preferred_scores())
        pools = pools_and_prices(self.trace)
        is_long = close and self._mode == "timestamp" and len(self.recorder.pods) > _MANY_PODS
        if close:
            self.cluster.close()
        if is_long:
            del self._driver.replay
            release_trace(self.trace)
        tables = self.recorder.tables(renamed_jobs, can_end=self._mode == "timestamp")
        for feature in features:
            tables["pods"] = feature.with_pod_columns(tables["pods"])
        if has_idled:
            tables |= {name: until(tables[name], end_us) for name in ("pods", "nodes", "samples")}
        tables["nodes"] = _with_pools(tables["nodes"], pools)
        pods: pa.Table = tables.pop("pods")
        with self.copy.resumed(), _showing(features):  # a user's model may run
            for feature in features:
                optional |= feature.tables_of_pods(pods, self._driver.end_ns)
        warnings = slot_warnings(pods, tables["nodes"])  # a long run's pods are about to leave the memory
        if is_long:
            optional["pods"] = self.recorder.store_pods(pods)
            pods = pods.select(POD_COLUMNS)
            pa.default_memory_pool().release_unused()
        tables = {"pods": pods} | tables | self._driver.accounts(pods)
        audit(tables, submitted=self._driver.arrived_replicas, nominal_speed=nominal_speed, kubelets=kubelets)
        return RunOutput(
            tables=tables | optional,
            t_end_us=end_us,
            pending_time_meaningful=self._mode == "timestamp",
            notes=self._driver.notes(),
            records=(*of_kind("pod-slots", warnings, Rank.DECISIVE), *self._limit_warnings(tables["replicas"])),
            timing=timing or {},
            attempts=self.recorder.decisions.attempts,
            disclosures={**disclosures, **facts},
        )


@contextmanager
def _showing(features: Iterable[Feature[Any]]) -> Iterator[None]:
    with ExitStack() as stack:
        for feature in features:
            stack.enter_context(feature.shown_to_plugins())
        yield


def _with_pools(nodes: pa.Table, known: Mapping[str, tuple[str, float | None]]) -> pa.Table:
    """Add the columns ``pool`` and ``price``. Those of a node group's machines are in the table ``node_costs``."""
    rows = [known.get(name, (None, None)) for name in nodes["node"].to_pylist()]
    nodes = nodes.append_column("pool", pa.array([pool for pool, _ in rows], pa.string()))
    return nodes.append_column("price", pa.array([price for _, price in rows], pa.float64()))


def _check_unchanged(spec: RunSpec, trace: Trace, hashes: Mapping[str, str]) -> None:
    if trace.content_hash != spec.trace["content_hash"]:
        raise InputError("the trace changed after the experiment was started", where=trace.where, hint=_AGAIN)
    for plugin, planned in spec.plugin_hashes.items():
        if hashes.get(plugin) != planned:
            raise InputError(f"the source of {plugin} changed after the experiment was started", hint=_AGAIN)


_AGAIN = "start the experiment again; runs that are not affected are kept"

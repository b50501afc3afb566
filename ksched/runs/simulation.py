"""One run: a cluster, a trace replayed into it through the api-server, and a recorder that watches."""

from __future__ import annotations

import gc
import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

import pyarrow as pa

from ksched.accounting.audit import audit
from ksched.cluster.cluster import Cluster, kube_scheduler
from ksched.cluster.kubelet.runtime.high_level import runtime_source
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.errors import InputError
from ksched.features.autoscaling.autoscaling import Autoscaling
from ksched.features.autoscaling.feature import load_strategies, node_costs, source_hashes, start_autoscaling, too_large
from ksched.features.gangs.feature import GroupLog, with_pod_groups
from ksched.features.run_time.feature import RunTimeLog, run_time_source, start_run_time
from ksched.features.traffic.flows import Traffic
from ksched.features.usage.feature import start_usage
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.metering import Meter
from ksched.objects import KubeObject, Node
from ksched.objects.gpu import allowed_models
from ksched.objects.machinery.base import forget_results
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.drivers import MODES
from ksched.runs.recording.probes import PROBES
from ksched.runs.recording.recorder import Recorder, submitter_table
from ksched.runs.recording.samples import Shape
from ksched.runs.replay_options import claims_gpus, make_replay
from ksched.runs.run_spec import Progress, RunOutput, RunSpec
from ksched.sim.event_log import logged_kernel
from ksched.sim.kernel import Kernel
from ksched.tables import ExpectedPod, UnknownName, compile_spec, noting_unknown_names
from ksched.traces import Trace, load_trace
from ksched.traces.gpu_claims import claimable, claimable_node
from ksched.traces.load import missing_requests
from ksched.traces.nodes import NodeChange, cluster_nodes, later_nodes, node_changes
from ksched.traces.pod_metadata import gang_count
from ksched.traces.pod_templates import with_images
from ksched.traces.remarks import remarks
from ksched.traces.replay import Replay
from ksched.traces.specs import priority_classes, shapes_of


def simulate(
    spec: RunSpec, progress: Progress, *, profile_plugins: bool = False, events: Path | None = None
) -> RunOutput:
    """Do one run. InputError when trace or policy are not what the plan saw.

    ``profile_plugins`` measures the time of every plugin, which goes to the output's ``timing``; of several
    schedulers the first is measured. ``events`` is a file for the log of the kernel's events
    (:mod:`ksched.sim.event_log`), or a folder for one named by the run's id.
    """
    log = events / spec.run_id if events is not None and events.is_dir() else events
    with rare_collections(), logged_kernel(log) as kernel:
        return _simulate(spec, progress, profile_plugins, kernel)


def _simulate(spec: RunSpec, progress: Progress, profile_plugins: bool, kernel: Kernel) -> RunOutput:
    simulation = Simulation(spec, progress, kernel)
    pa.default_memory_pool().release_unused()  # what was needed to set a long trace up, a third of its memory
    meters = [Meter(framework) for framework in simulation.scheduler.frameworks.values()] if profile_plugins else []
    for meter in meters:
        simulation.scheduler.on_decision.append(meter.decided)
    with ignoring_division_by_zero, noting_unknown_names() as unknown:
        simulation.run()
    warnings = simulation.warnings(unknown.values())
    timing = {"plugins": [row for meter in meters for row in meter.rows()]} if meters else {}
    return replace(simulation.output(timing, close=True), warnings=warnings)


class Simulation:
    """A run that is under way: set up to its first moment, then advanced by :meth:`step`."""

    def __init__(self, spec: RunSpec, progress: Progress, kernel: Kernel | None = None) -> None:
        self._trace = trace = trace_of(spec)
        assert spec.scheduler is not None
        configuration = spec.scheduler.load()
        strategies = load_strategies(spec.strategies)
        parts = ClusterOptions.model_validate(spec.config["cluster"])
        if spec.experiment_folder is not None:
            parts = parts.located(spec.experiment_folder)
        hashes = configuration.source_hashes() | source_hashes(strategies.values()) | runtime_source(parts.runtime.name)
        hashes |= run_time_source(parts.run_time)
        _check_unchanged(spec, trace, hashes)
        scheduler = kube_scheduler(configuration, parts.scheduler)
        counts_load = parts.has_latencies or parts.has_faults
        self.cluster = Cluster(parts, scheduler, seed=spec.seed, kernel=kernel, counts_load=counts_load)
        start_run_time(self.cluster, parts.run_time)
        meter = start_usage(self.cluster, parts.usage, trace)
        work = self.cluster.processes.work
        self._run_times = None if work is None else RunTimeLog(work)
        self.scheduler: Scheduler = self.cluster.scheduler
        expected, table = expected_pods(trace), self.scheduler.cache.table
        for scheduler in self.cluster.schedulers:
            for framework in scheduler.frameworks.values():
                framework.expect(expected)
        probes = {name: PROBES[name](table, expected) for name in spec.config["probes"]}
        self.recorder = Recorder(self.cluster.api, table, shapes(trace), probes, spec.folder)
        if meter is not None:
            self.recorder.observe_usage(meter)
        if counts_load:
            self.recorder.observe_control_plane(self.cluster)
        if parts.has_latencies:
            self.recorder.observe_start_up(self.cluster)
        options = spec.config["replay"]
        arriving = _arriving(trace, json.dumps(options, sort_keys=True), spec.seed)
        self._autoscaling = start_autoscaling(
            self.cluster,
            parts.autoscaling,
            configuration,
            strategies,
            lambda: (*cluster_nodes(trace, max_pods=options["max_pods"]), *later_nodes(trace)),
        )
        self._too_large: tuple[str, ...] = ()
        if self._autoscaling is not None:
            if not parts.autoscaling.has_trace_nodes:
                self._too_large = too_large(self._autoscaling.cloud, expected)
            arriving = arriving.with_groups(self._autoscaling, parts.autoscaling.has_trace_nodes)
        self._traffic = Traffic(self.cluster, parts.traffic, trace) if parts.traffic.calls else None
        if self._traffic is not None:
            services = self._traffic.services.values()
            replay = self._traffic.members.marked(arriving.replay)
            arriving = arriving._replace(at_start=(*arriving.at_start, *services), replay=replay)
        replay = arriving.replay
        if parts.images is not None and parts.images.number:
            replay = with_images(replay, self.cluster.registry.image_of)
        if self.scheduler.objects.pod_groups is not None:
            replay = with_pod_groups(replay, standalone=configuration.kubernetes.features.pod_groups)
        self._mode = replay.mode
        self._wants_estimates = replay.mode == "timestamp" and "estimates" not in options
        has_groups = replay.mode == "timestamp" and gang_count(trace) > 0
        self._groups = GroupLog(trace, self.cluster.schedulers, self.recorder.pods) if has_groups else None
        self._driver = MODES[replay.mode](
            self.cluster, self.recorder, replay, options, progress, arriving.node_changes, parts.faults
        )
        self._driver.set_up(arriving.at_start)
        self._driver.begin()

    @property
    def pods(self) -> int:
        """The number of pods that the replay creates."""
        return self._driver.replay.pods

    def step(self) -> bool:
        """Let the next thing happen; False once the run is over."""
        return self._driver.step()

    def run(self) -> None:
        """Take all steps."""
        self._driver.run()

    def warnings(self, unknown: Iterable[UnknownName]) -> tuple[str, ...]:
        """What may make a run mean something else than its author thinks: missing requests, names no node has, what of
        the trace is not replayed."""
        table = self.scheduler.cache.table
        known = {name for pod in expected_pods(self._trace) for name in pod.info.requests} | set(table.offered())
        if not self._wants_estimates:  # that some pods have none is usual
            known.add("estimated_run_s")
        return (
            *remarks(self._trace, self._mode),
            *(text for _, text in missing_requests(self._trace).values()),
            *self._broken_gangs(),
            *self._driver.warnings(),
            *self._too_large,
            *(() if self._traffic is None else self._traffic.members.warnings()),
            *(() if self._run_times is None else self._run_times.warnings()),
            *(one.sentence(table) for one in unknown if one.kind in ("label", "usage") or one.name not in known),
        )

    def _broken_gangs(self) -> tuple[str, ...]:
        """What a policy without a plugin for gangs does to them."""
        count = gang_count(self._trace) if self._mode != "inflate" else 0
        if not count or any(framework.permits for framework in self.scheduler.frameworks.values()):
            return ()
        gangs = "1 workload is a gang" if count == 1 else f"{count:,} workloads are gangs"
        return (f"{gangs} (gang_min), but pods start one by one: the policy has no Permit plugin such as Coscheduling",)

    def output(self, timing: Mapping[str, Any] | None = None, *, close: bool = False) -> RunOutput:
        """The results of a run that is over; to be called once.

        ``close`` lets go of the cluster first, so that its objects and the tables are never in memory together.
        """
        self._driver.finish()
        optional = self._driver.tables()
        if self._autoscaling is not None and self._autoscaling.cloud.groups:
            optional["node_costs"] = node_costs(self._autoscaling.cloud, self._driver.end_ns)
        if self._traffic is not None:
            optional["traffic"] = self._traffic.finish().to_arrow()
        if self._mode == "timestamp" and (submitters := submitter_table(self._trace)) is not None:
            optional["submitters"] = submitters
        if self._groups is not None:
            optional["groups"] = self._groups.to_arrow(self._driver.end_ns // 1000)
        if self._run_times is not None:
            optional["run_times"] = self._run_times.to_arrow()
        kubelets = self.cluster.config.kubelet.enabled
        if close:
            self.cluster.close()
        tables = self.recorder.tables(can_end=self._mode == "timestamp")
        tables |= self._driver.accounts(tables["pods"])
        audit(tables, submitted=self._driver.arrived_replicas, nominal_speed=self._run_times is None, kubelets=kubelets)
        return RunOutput(
            tables=tables | optional,
            t_end_us=self._driver.end_ns // 1000,
            pending_time_meaningful=self._mode == "timestamp",
            notes=self._driver.notes(),
            timing=timing or {},
        )


@contextmanager
def rare_collections() -> Iterator[None]:
    """Collect garbage rarely: a run keeps millions of objects and makes few reference cycles.

    Objects from before the run are frozen, so the collection at the end only visits what the run left.
    """
    thresholds = gc.get_threshold()
    gc.freeze()
    gc.set_threshold(500_000, 20, 20)
    try:
        yield
    finally:
        gc.collect()
        gc.set_threshold(*thresholds)
        gc.unfreeze()


def trace_of(spec: RunSpec) -> Trace:
    """The trace of a run, edited as the run says."""
    return _load(spec.trace_source, spec.trace_edits, spec.data)


@lru_cache(maxsize=1)
def _load(source: str, edits: str, data: Path | None) -> Trace:
    # Results cached for the specs of the trace before are of no more use, and a sweep has many traces.
    forget_results()
    trace = load_trace(source, data=data)
    if not edits:
        return trace
    from ksched.traces.edit import TraceEdits, edit_trace  # most runs need none of it

    return edit_trace(trace, TraceEdits.model_validate_json(edits), data=data)


class _Arriving(NamedTuple):
    """What a run creates: ``at_start`` the objects before the first pod, then the arrivals of the replay.

    ``node_changes`` are what becomes of the nodes meanwhile.
    """

    at_start: tuple[KubeObject, ...]
    replay: Replay
    node_changes: tuple[NodeChange, ...]

    def with_groups(self, autoscaling: Autoscaling, keeps_nodes: bool) -> _Arriving:
        """The same with the first nodes of the node groups, beside those of the trace or in their place."""
        nodes = autoscaling.cloud.at_start()
        if keeps_nodes:
            return self._replace(at_start=(*self.at_start, *nodes))
        others = (obj for obj in self.at_start if not isinstance(obj, Node))
        return self._replace(at_start=(*others, *nodes), node_changes=())


@lru_cache(maxsize=1)
def _arriving(trace: Trace, options: str, seed: int) -> _Arriving:
    """Runs that differ only in their policy create the same objects; these are immutable, so one set serves all."""
    named = json.loads(options)
    replay = make_replay(trace, named, seed)
    nodes = cluster_nodes(trace, max_pods=named["max_pods"], ranks=replay.node_ranks)
    at_start: Sequence[KubeObject] = nodes
    changes = node_changes(trace, max_pods=named["max_pods"]) if replay.mode == "timestamp" else []
    if claims_gpus(named):
        templates = shapes_of(trace).gpu_templates()
        at_start = claimable(nodes, templates)
        changes = [
            change._replace(objects=claimable_node(node, templates))
            for change in changes
            for node in change.objects
            if isinstance(node, Node)
        ]
    return _Arriving((*priority_classes(trace), *at_start), replay, tuple(changes))


@lru_cache(maxsize=1)
def expected_pods(trace: Trace) -> tuple[ExpectedPod, ...]:
    """The request shapes among the pods of a trace and how often each occurs."""
    distinct = shapes_of(trace)
    return tuple(
        ExpectedPod(compile_spec(distinct.spec(number)), int(distinct.count[number])) for number in range(len(distinct))
    )


@lru_cache(maxsize=1)
def shapes(trace: Trace) -> dict[Shape, int]:
    """The same request shapes in the form that :class:`StateSampler` takes."""
    found: Counter[Shape] = Counter()
    for pod in expected_pods(trace):
        info, gpu = pod.info, pod.info.gpu
        shape = Shape(
            info.requests.get("cpu", 0),
            info.requests.get("memory", 0),
            gpu.count if gpu else 0,
            gpu.milli if gpu else 0,
            tuple(sorted(set(allowed_models(info.spec)))),
        )
        found[shape] += pod.count
    return dict(found)


def _check_unchanged(spec: RunSpec, trace: Trace, hashes: Mapping[str, str]) -> None:
    if trace.content_hash != spec.trace["content_hash"]:
        raise InputError("the trace changed after the experiment was started", where=trace.where, hint=_AGAIN)
    for plugin, planned in spec.plugin_hashes.items():
        if hashes.get(plugin) != planned:
            raise InputError(f"the source of {plugin} changed after the experiment was started", hint=_AGAIN)


_AGAIN = "start the experiment again; runs that are not affected are kept"

"""Connect a run-time model to a cluster, and record the table ``run_times``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from math import prod
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import numpy as np
import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.run_time_model import (
    Machine,
    RunningPod,
    RunTimeModel,
    checked_speed,
)
from ksched.cluster.kubelet.execution.work import Ran, Work
from ksched.common.files import file_sha256
from ksched.common.nouns import did_you_mean
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.features.run_time.expected import ExpectedRunTimes, has_node_questions
from ksched.features.run_time.models import (
    GPU_MODEL,
    NODE,
    CpuShares,
    Factors,
    MeasuredPairs,
    Scaling,
    SlowedByNeighbours,
    Span,
    with_curves,
)
from ksched.features.run_time.node_speeds import TraceSpeeds
from ksched.features.run_time.options import RunTimeOptions
from ksched.features.run_time.pod_records import PodRecords
from ksched.features.run_time.repeated_speeds import RepeatedSpeeds, repeats_node_table
from ksched.framework.configure.model_kinds import RUN_TIME_MODEL
from ksched.framework.configure.own_models import OwnModel, model_hash
from ksched.framework.diagnostics.requirements import check_node_label
from ksched.objects.scaling import WORKER_OF
from ksched.objects.wellknown import SPEED_ANNOTATION, SPEED_COLUMN_LABEL
from ksched.runs.feature import Feature, Setup
from ksched.runs.jobs.least_times import fastest_table, least_makespan_s
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND
from ksched.tables.run_times import showing_model, showing_run_times
from ksched.tables.unknown_names import UnknownNames
from ksched.traces.replaying.dependencies import has_transfers
from ksched.traces.speeds import has_derived_speeds, has_speeds, speed_signal

if TYPE_CHECKING:
    from ksched.features.run_time.model_copy import ModelCopy
    from ksched.runs.builder import AssembledCluster


class RunTimeFeature(Feature[RunTimeOptions]):
    """Lets pods run at the speed that the model gives them."""

    key, options_type = "run_time", RunTimeOptions | None
    description = "the model that makes pods run faster or slower"

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self._has_options = self.options is not None
        if not self._has_options:
            self.options = RunTimeOptions.model_construct()

    @cached_property
    def _has_speeds(self) -> bool:
        """Whether the trace's own run times depend on the node."""
        if not self.setup.is_timed:
            return False
        return has_speeds(self.setup.trace()) if self.setup.traits is None else self.setup.traits.has_speeds

    @cached_property
    def _has_transfers(self) -> bool:
        """Whether pods may have to wait on their nodes for the data of other jobs."""
        if not self.setup.is_timed:
            return False
        return has_transfers(self.setup.trace()) if self.setup.traits is None else self.setup.traits.has_transfers

    @property
    def is_enabled(self) -> bool:
        return self._has_options or self._has_speeds or self._has_transfers

    def check(self, replay: Mapping[str, Any]) -> None:
        if self._has_speeds:
            _check_every_node_has_a_speed(self.setup)
        run_time_model(self.options, self.setup.where((self.key,)))
        if keys := [key for key in self.options.span or () if key != NODE]:
            labels = {key for node in self.setup.possible_nodes() for key in node.metadata.labels}
            for key in keys:
                check_node_label("span", key, labels, where=self.setup.where((self.key, "span")))
        for name in sorted(self.options.curves.keys() - {"*"}):
            known = {text for key in ("model", "app") for text in self.setup.trace().workloads[key].to_pylist() if text}
            if name not in known:
                hint = did_you_mean(name, known) or 'use "*" for all jobs'
                where = self.setup.where((self.key, "scaling"))
                raise InputError(f"no job has the model or app {name!r}", where=where, hint=hint)

    def stored_options(self, resolved: Any, written: Any) -> Any:
        return written

    def source_hashes(self) -> dict[str, str]:
        options, origin, hashes = self.options, self.setup.where((self.key,)), {}
        for role, file in (("factors", options.factors), ("pairs", options.pairs and options.pairs.file)):
            if isinstance(file, str):
                hashes[f"run_time {role}"] = file_sha256(Path(file))
        if options.model is not None:
            hashes["run_time model"] = model_hash(options.model, origin)
        return hashes

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        find_node = partial(cluster.api.lookup.find, "nodes", None)
        where = self.setup.where((self.key,))
        if self.options.scaling and not self.setup.is_timed:
            raise InputError("scaling applies only to a trace in mode timestamp", where=where, hint="remove it")
        models = _models(self.options, where)
        own = next((model for model in models if isinstance(model, OwnModel)), None)
        self._of_trace = TraceSpeeds(self.setup.trace()) if self._has_speeds else None
        if self._of_trace is not None:
            models = [model for model in models if not repeats_node_table(model, self.setup)]
        by_node: list[Any] = [model for model in models if isinstance(model, Factors | MeasuredPairs)]
        lockstep = self.options.gangs != "each"
        full_speed = None
        if self._of_trace is not None:
            models.append(self._of_trace)
            if has_derived_speeds(self.setup.trace()):
                full_speed = self._of_trace.speed_on
        of_jobs = [model for model in models if hasattr(model, "job_speed")]
        self._work = Work(
            cluster.kernel,
            _of_pods(models),
            find_node,
            lockstep=lockstep,
            job_models=of_jobs,
            shares_cpu=self.options.overload,
            own=own,
            full_speed=full_speed,
        )
        cluster.processes.work = self._work
        has_signal = self._of_trace is not None and self._of_trace.has_signal
        self._work.is_steady = not (self._has_options or self._has_transfers or has_signal)
        self._copy = None if own is None else self._copy_of_model(where)
        expected = ExpectedRunTimes(self._of_trace, by_node, self._copy, self._work)
        self._expected = expected if by_node or self._of_trace or has_node_questions(own) else None
        self._work.on_hook.append(self._tell_copy)
        self._repeated = None
        if self._of_trace is not None and self._of_trace.matrix is None and (self.options.factors or own):
            self._repeated = RepeatedSpeeds(self._work, find_node)

    def _copy_of_model(self, where: str) -> ModelCopy:
        from ksched.features.run_time.model_copy import ModelCopy  # most runs need no cloudpickle

        return ModelCopy(partial(_own, self.options.model_copy(deep=True), where), self.setup.seed)

    def _tell_copy(self, hook: str, pod: RunningPod, node: Machine) -> None:
        assert self._copy is not None
        self._copy.tell(hook, pod, node, self._work.read_ns())

    def transform(self, source: Source) -> Source:
        replay = source.replay
        if replay is None:
            return source
        if self.options.scaling:
            replay = with_curves(replay, self.setup.trace(), self.options.curves)
        if self._of_trace is not None and self._of_trace.matrix is not None:
            replay = self._of_trace.pods.follow(replay)
        return source._replace(replay=replay)

    @contextmanager
    def shown_to_plugins(self) -> Iterator[None]:
        model = None if self._copy is None else self._copy.shown
        with showing_run_times(self._expected), showing_model(model):
            yield

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._log = RunTimeLog(self._work)
        self._records = None
        if self._copy is not None:
            self._records = PodRecords(cast("AssembledCluster", cluster), recorder.pods)
            self._work.records = self._records.values
        self._has_usage = cluster.processes.usage is not None

    def fill(self, pods: FinalPods) -> None:
        self._log.fill(pods)
        if self._records is not None:
            self._records.rows.update(pods.runs.rows_by_uid)

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        if self._repeated is not None and self._repeated.node is not None:
            return [self._repeated.warning(self.setup.trace(), "factors" if self.options.factors else "model")]
        return ()

    def why_unused(self) -> str | None:
        if self.options == RunTimeOptions(overload=True) and self._has_usage:  # a good policy overloads no node
            return None
        # Whether jobs grow or are spread is up to the policy.
        if self.options.span or self.options.scaling or not self._has_options:
            return None
        if self._log.is_without_effect():
            return "nothing that it names is in this trace, or no node is so full"
        return ""

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        if self._copy is not None:
            self._copy.finish()
        tables = {"run_times": self._log.to_arrow()}
        if self._has_speeds:
            tables["fastest"] = fastest_table(self.setup.trace())
        return tables

    def with_pod_columns(self, pods: pa.Table) -> pa.Table:
        return pods if self._records is None else self._records.added_to(pods)

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        """Say whether the trace alone decides the run times, and then give the lower bound of a batch's makespan."""
        feature = cls(setup)
        if not (feature._has_speeds or feature._has_transfers) or speed_signal(setup.trace()) is not None:
            return {}
        if feature._has_options and feature.options != RunTimeOptions(gangs="lockstep"):  # that only slows pods
            return {}
        facts: dict[str, Any] = {"has_only_trace_speeds": True}
        if feature._has_speeds and not any(other.changes_nodes for other in setup.features()):
            facts["least_makespan_s"] = least_makespan_s(setup.trace())
        return facts


FEATURE = RunTimeFeature


def _check_every_node_has_a_speed(setup: Setup) -> None:
    """Refuse machines on offer for which the run times of the trace are unknown."""
    trace = setup.trace()
    if not has_derived_speeds(trace):  # then a node has the nominal speed by default
        return
    for node in setup.possible_nodes():
        if SPEED_COLUMN_LABEL not in node.metadata.labels and SPEED_ANNOTATION not in node.metadata.annotations:
            text = f"the run times of the jobs are unknown on machines such as {node.name}"
            raise InputError(text, where=trace.where, hint="let the autoscaler copy nodes of the node table")


class Product:
    """The product of several models' speeds."""

    def __init__(self, models: Sequence[RunTimeModel]) -> None:
        self._models = models

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        return prod(checked_speed(model, pod, node, neighbours) for model in self._models)


def run_time_model(options: RunTimeOptions, where: str = "run_time") -> RunTimeModel | Product:
    """Build the model. Raise InputError for a file or class that cannot be used."""
    return _of_pods(_models(options, where))


def _of_pods(models: Sequence[Any]) -> RunTimeModel | Product:
    found: list[RunTimeModel] = [model for model in models if hasattr(model, "speed")]
    return found[0] if len(found) == 1 else Product(found)


def _models(options: RunTimeOptions, where: str) -> list[Any]:
    models: list[Any] = []
    if options.span:
        models.append(Span(options.span))
    if options.scaling:
        models.append(Scaling())
    if isinstance(options.factors, str):
        models.append(Factors.of_table(Path(options.factors)))
    elif options.factors:
        key = options.label or GPU_MODEL
        models.append(Factors([({key: value}, speed) for value, speed in options.factors.items()]))
    if options.neighbours is not None:
        models.append(SlowedByNeighbours(options.neighbours))
    if options.overload:
        models.append(CpuShares())
    if options.pairs is not None:
        models.append(MeasuredPairs.of(options.pairs))
    if options.model is not None:
        models.append(_own(options, where))
    return models


def _own(options: RunTimeOptions, where: str) -> OwnModel:
    assert options.model is not None
    return OwnModel(options.model, options.args, RUN_TIME_MODEL, where)


_KINDS = {
    "t_begin_us": pa.int64(),
    "t_end_us": pa.int64(),
    "pod": pa.string(),
    "workload": pa.string(),
    "node": pa.string(),
    "run_s": pa.float64(),
    "alone_s": pa.float64(),
    "work_s": pa.float64(),
}


class RunTimeLog:
    """A row for each time that a pod ran, in order of its end."""

    def __init__(self, work: Work) -> None:
        self._columns: dict[str, Any] = {name: [] for name in _KINDS}
        work.on_stop.append(self._ran)

    def _ran(self, ran: Ran) -> None:
        if WORKER_OF in ran.pod.annotations:
            return
        work_s = ran.work / SECOND
        row: tuple[int | float | str, ...] = (
            ran.begin // 1000,
            ran.end // 1000,
            ran.pod.key,
            ran.pod.workload,
            ran.node,
            (ran.end - ran.begin) / SECOND,
            ran.alone_s + ran.added / SECOND,
            work_s,
        )
        for column, value in zip(self._columns.values(), row, strict=True):
            column.append(value)

    def fill(self, pods: FinalPods) -> None:
        """Add the pods of a loop, if each had one speed. ``Work`` has reported any others."""
        runs = pods.runs
        if runs.speeds is None:
            return
        ran = np.flatnonzero(runs.ended_ns != NEVER)
        work_s = pods.run_ns[ran] / SECOND
        columns = (
            runs.started_ns[ran] // 1000,
            runs.ended_ns[ran] // 1000,
            pods.keys.take(ran),
            pods.workloads.take(ran),
            pa.array(pods.node_names).take(runs.node[ran]),
            (runs.ended_ns[ran] - runs.started_ns[ran]) / SECOND,
            work_s / runs.speeds[ran],
            work_s,
        )
        self._columns = dict(zip(_KINDS, columns, strict=True))

    def is_without_effect(self) -> bool:
        """Return whether pods ran, and all of them at their nominal speed."""
        times = zip(self._columns["run_s"], self._columns["work_s"], strict=True)
        return bool(self._columns["run_s"]) and all(abs(float(run) - float(work)) <= 1e-6 for run, work in times)

    def to_arrow(self) -> pa.Table:
        table = pa.table({name: pa.array(self._columns[name], kind) for name, kind in _KINDS.items()})
        return table.sort_by([("t_end_us", "ascending"), ("pod", "ascending")])

"""Connect a run-time model to a cluster, and record the table ``run_times``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from math import prod
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.work import Machine, Ran, RunningPod, RunTimeModel, Work
from ksched.common.files import file_sha256
from ksched.common.nouns import did_you_mean
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.errors import InputError, KschedError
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
from ksched.features.run_time.options import RunTimeOptions
from ksched.framework.configure.registry import load_class, source_hash
from ksched.framework.diagnostics.requirements import check_node_label
from ksched.objects import Node
from ksched.objects.scaling import WORKER_OF
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND
from ksched.tables import PodView


class RunTimeFeature(Feature[RunTimeOptions]):
    """Lets pods run at the speed that the model gives them."""

    key, options_type = "run_time", RunTimeOptions | None
    description = "the model that makes pods run faster or slower"

    def check(self, replay: Mapping[str, Any]) -> None:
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
            hashes["run_time model"] = source_hash(load_class(options.model, where=origin), options.model, where=origin)
        return hashes

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        find_node = partial(cluster.api.lookup.find, "nodes", None)
        where = self.setup.where((self.key,))
        if self.options.scaling and not self.setup.is_timed:
            raise InputError("scaling applies only to a trace in mode timestamp", where=where, hint="remove it")
        models = _models(self.options, where)
        of_jobs = [model for model in models if hasattr(model, "job_speed")]
        lockstep = self.options.gangs != "each"
        self._work = Work(
            cluster.kernel,
            _of_pods(models),
            find_node,
            lockstep=lockstep,
            job_models=of_jobs,
            shares_cpu=self.options.overload,
        )
        cluster.processes.work = self._work
        tables = Product([model for model in models if isinstance(model, Factors | MeasuredPairs)])
        for scheduler in cluster.schedulers:
            if (level := getattr(scheduler, "jobs", None)) is not None:
                level.planner.store.speed_of = partial(_profiled_speed, tables)

    def transform(self, source: Source) -> Source:
        if source.replay is None or not self.options.scaling:
            return source
        return source._replace(replay=with_curves(source.replay, self.setup.trace(), self.options.curves))

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._log = RunTimeLog(self._work)
        self._has_usage = cluster.processes.usage is not None

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        if self.options == RunTimeOptions(overload=True) and self._has_usage:  # a good policy overloads no node
            return ()
        # Whether jobs grow or are spread is up to the policy.
        if self.options.span or self.options.scaling:
            return ()
        return of_kind("unused-run-time", self._log.warnings(), Rank.DECISIVE)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {"run_times": self._log.to_arrow()}


FEATURE = RunTimeFeature


class Product:
    """The product of several models' speeds."""

    def __init__(self, models: Sequence[RunTimeModel]) -> None:
        self._models = models

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        return prod(model.speed(pod, node, neighbours) for model in self._models)


def run_time_model(options: RunTimeOptions, where: str = "run_time") -> RunTimeModel:
    """Build the model. Raise InputError for a file or class that cannot be used."""
    return _of_pods(_models(options, where))


def _of_pods(models: Sequence[Any]) -> RunTimeModel:
    found: list[RunTimeModel] = [model for model in models if hasattr(model, "speed")]
    return found[0] if len(found) == 1 else Product(found)


def _profiled_speed(model: RunTimeModel, pod: PodView, node: Node) -> float:
    try:
        return model.speed(RunningPod(pod.pod), Machine(node), [])
    except InputError:  # the job does not run on this GPU model
        return 0.0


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


def _own(options: RunTimeOptions, where: str) -> RunTimeModel:
    assert options.model is not None
    if ":" not in options.model:
        raise InputError(f"{options.model!r} names no class", where=where, hint="write path/to/file.py:Class")
    cls = load_class(options.model, where=where)
    if not any(callable(getattr(cls, method, None)) for method in ("speed", "job_speed")):
        raise InputError(
            f"{options.model} has no method speed",
            where=where,
            hint="write def speed(self, pod, node, neighbours) or def job_speed(self, pods, nodes)",
        )
    try:
        instance: RunTimeModel = cls(**options.args)
    except KschedError:
        raise
    except Exception as error:
        raise InputError(f"{options.model}: making it raised {type(error).__name__}: {error}", where=where) from error
    return instance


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
        self._columns: dict[str, list[int | float | str]] = {name: [] for name in _KINDS}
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
            work_s / ran.alone,
            work_s,
        )
        for column, value in zip(self._columns.values(), row, strict=True):
            column.append(value)

    def warnings(self) -> tuple[str, ...]:
        """Warn if the options have no effect, for example because no node has the named GPU model."""
        times = zip(self._columns["run_s"], self._columns["work_s"], strict=True)
        if not self._columns["run_s"] or any(abs(float(run) - float(work)) > 1e-6 for run, work in times):
            return ()
        return ("pods run as fast as without run_time, as nothing it names is in this trace or no node is so full",)

    def to_arrow(self) -> pa.Table:
        return pa.table({name: pa.array(self._columns[name], kind) for name, kind in _KINDS.items()})

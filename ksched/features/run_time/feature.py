"""Connect a run-time model to a cluster, and record the table ``run_times``."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from functools import partial
from math import prod
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.work import Machine, Ran, RunningPod, RunTimeModel, Work
from ksched.errors import InputError, KschedError
from ksched.features.run_time.models import GPU_MODEL, CpuShares, Factors, MeasuredPairs, SlowedByNeighbours
from ksched.features.run_time.options import RunTimeOptions
from ksched.framework.configure.registry import load_class, source_hash
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import SECOND


class RunTimeFeature(Feature[RunTimeOptions]):
    """Lets pods run at the speed that the model gives them."""

    key, options_type = "run_time", RunTimeOptions | None
    description = "the model that makes pods run faster or slower"

    def check(self, replay: Mapping[str, Any]) -> None:
        run_time_model(self.options, self.setup.where((self.key,)))

    def stored_options(self, resolved: Any, written: Any) -> Any:
        return written

    def source_hashes(self) -> dict[str, str]:
        options, origin, hashes = self.options, self.setup.where((self.key,)), {}
        for role, file in (("factors", options.factors), ("pairs", options.pairs and options.pairs.file)):
            if isinstance(file, str):
                hashes[f"run_time {role}"] = hashlib.sha256(Path(file).read_bytes()).hexdigest()
        if options.model is not None:
            hashes["run_time model"] = source_hash(load_class(options.model, where=origin), options.model, where=origin)
        return hashes

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        find_node = partial(cluster.api.lookup.find, "nodes", None)
        model = run_time_model(self.options, self.setup.where((self.key,)))
        self._work = Work(cluster.kernel, model, find_node, lockstep=self.options.gangs != "each")
        cluster.processes.work = self._work

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._log = RunTimeLog(self._work)

    def warnings(self, end_ns: int) -> Sequence[str]:
        return self._log.warnings()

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
    models: list[RunTimeModel] = []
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
    return models[0] if len(models) == 1 else Product(models)


def _own(options: RunTimeOptions, where: str) -> RunTimeModel:
    assert options.model is not None
    if ":" not in options.model:
        raise InputError(f"{options.model!r} names no class", where=where, hint="write path/to/file.py:Class")
    cls = load_class(options.model, where=where)
    if not callable(getattr(cls, "speed", None)):
        raise InputError(
            f"{options.model} has no method speed", where=where, hint="write def speed(self, pod, node, neighbours)"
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

"""The model that the options ask for, and its start in a cluster."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from math import prod
from pathlib import Path

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.work import Machine, Ran, RunningPod, RunTimeModel, Work
from ksched.errors import InputError, KschedError
from ksched.features.run_time.models import GPU_MODEL, CpuShares, Factors, MeasuredPairs, SlowedByNeighbours
from ksched.features.run_time.options import RunTimeOptions
from ksched.framework.configure.registry import load_class, source_hash
from ksched.objects import Node
from ksched.sim.kernel import SECOND


class Product:
    """Several models, each of which knows one cause."""

    def __init__(self, models: Sequence[RunTimeModel]) -> None:
        self._models = models

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        """See :class:`ksched.cluster.kubelet.execution.work.RunTimeModel`."""
        return prod(model.speed(pod, node, neighbours) for model in self._models)


def start_run_time(cluster: Cluster, options: RunTimeOptions | None) -> None:
    """Let pods run as fast as the options say; to be called before there are nodes."""
    if options is None:
        return

    def find_node(name: str) -> Node | None:
        node: Node | None = cluster.api.lookup.find("nodes", None, name)
        return node

    cluster.processes.work = Work(cluster.kernel, run_time_model(options), find_node, lockstep=options.gangs != "each")


def run_time_model(options: RunTimeOptions, where: str = "run_time") -> RunTimeModel:
    """The model. InputError for a file or class that cannot be used."""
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
        made: RunTimeModel = cls(**options.args)
    except KschedError:
        raise
    except Exception as error:
        raise InputError(f"{options.model}: making it raised {type(error).__name__}: {error}", where=where) from error
    return made


def run_time_source(options: RunTimeOptions | None, where: str = "run_time") -> dict[str, str]:
    """Hashes of what the options name, by its role: a run with another table or class is another run."""
    if options is None:
        return {}
    run_time_model(options, where)  # so that a mistake is told before the first run
    found = {}
    for role, file in (("factors", options.factors), ("pairs", options.pairs and options.pairs.file)):
        if isinstance(file, str):
            found[f"run_time {role}"] = hashlib.sha256(Path(file).read_bytes()).hexdigest()
    if options.model is not None:
        found["run_time model"] = source_hash(load_class(options.model, where=where), options.model, where=where)
    return found


# Table ``run_times``: how long pods ran, and how long the same would have taken them alone.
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
        """That the options change nothing, as they do with the name of a GPU model that no node has."""
        times = zip(self._columns["run_s"], self._columns["work_s"], strict=True)
        if not self._columns["run_s"] or any(abs(float(run) - float(work)) > 1e-6 for run, work in times):
            return ()
        return ("pods run as fast as without run_time, as nothing it names is in this trace or no node is so full",)

    def to_arrow(self) -> pa.Table:
        """The table."""
        return pa.table({name: pa.array(self._columns[name], kind) for name, kind in _KINDS.items()})

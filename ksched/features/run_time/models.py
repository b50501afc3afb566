"""Built-in run-time models: speed tables, contention, measured pairs, and a job's size and topology domains."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from ksched.cluster.kubelet.execution.cpu_shares import share_cpu_now
from ksched.cluster.kubelet.execution.run_time_model import Machine, RunningPod, cpu_demand
from ksched.common.documents import read_document
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.features.run_time.options import Neighbours, Pairs
from ksched.objects.node_labels import resolve_label
from ksched.objects.resources import CPU
from ksched.objects.scaling import SCALING, SUBMITTED_SIZE, WORKER_OF, ScalingCurve, scaling_annotation
from ksched.objects.wellknown import APP_LABEL, GANG_MIN, MODEL
from ksched.traces.replaying.pod_templates import pods_of, with_annotations
from ksched.traces.replaying.replay import Arrival, Replay
from ksched.traces.rows import TableRows, read_csv
from ksched.traces.trace import Trace, column

SPEED: Final = "speed"
GPU_MODEL: Final = "gpu_model"
OF_POD: Final = ("app", "user", "queue", "model")
"""Columns that are about the pod."""
LABEL: Final = "label:"
"""Prefix of columns that name a node label; optional if the name contains a slash."""


class Factors:
    """Rows of (conditions, speed). The first match applies; without one a pod runs at speed 1.

    GPU models may be written in any case.
    """

    def __init__(self, rows: Sequence[tuple[Mapping[str, str], float]]) -> None:
        self._rows = [
            ({key: text.casefold() if key == GPU_MODEL else text for key, text in wanted.items()}, speed)
            for wanted, speed in rows
        ]

    @classmethod
    def of_table(cls, path: Path) -> Factors:
        """Load from CSV, or from YAML or JSON with a list of rows or a map of GPU models."""
        if path.suffix.lower() in (".yaml", ".yml", ".json"):
            data = read_document(path, "a table of speeds").data
            if isinstance(data, dict):
                data = [{GPU_MODEL: str(model), SPEED: speed} for model, speed in data.items()]
            if not isinstance(data, list) or not all(isinstance(row, dict) for row in data):
                raise InputError("expected a map of GPU models or a list of rows", where=str(path), hint="{V100: 1}")
            import pandas as pd  # only for such a file

            from ksched.traces.table_reader.table_files import rows_of

            rows = rows_of(pd.DataFrame(data).astype(object), (SPEED,), called=str(path))
        else:
            rows = read_csv(path, (SPEED,))
        return cls(_read(rows))

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        for wanted, speed in self._rows:
            if all(_value(pod, node, key) == value for key, value in wanted.items()):
                return speed
        return 1.0

    def of_node(self, node: Machine) -> float | None:
        """Return the speed of all pods on a node; None if the rows also depend on the pod."""
        if any(key in OF_POD for wanted, _ in self._rows for key in wanted):
            return None
        for wanted, speed in self._rows:
            if all(_node_value(node, key) == value for key, value in wanted.items()):
                return speed
        return 1.0


def _value(pod: RunningPod, node: Machine, key: str) -> str | None:
    if key in OF_POD:
        value: str | None = getattr(pod, key)
        return value
    return _node_value(node, key)


def _node_value(node: Machine, key: str) -> str | None:
    if key == GPU_MODEL:
        return node.gpu_model.casefold()
    return node.node.metadata.labels.get(key)


def _condition(rows: TableRows, key: str) -> str:
    """Resolve a column name to the attribute it matches. Only label names are case-sensitive."""
    written = rows.names[key]
    if key in (GPU_MODEL, *OF_POD):
        return key
    if written.startswith(LABEL) or "/" in written:
        return written.removeprefix(LABEL)
    raise InputError(
        f"column {written!r} is none of {', '.join((SPEED, GPU_MODEL, *OF_POD))}",
        where=rows.where,
        hint=f"if it is a label of nodes, call it '{LABEL}{written}'; otherwise take it out",
    )


def _read(rows: TableRows) -> list[tuple[dict[str, str], float]]:
    speeds = rows.numbers(SPEED)
    for row, speed in enumerate(speeds):
        if not speed > 0:
            raise rows.fault(row, SPEED, "is no speed", "write a number above 0: 0.5 takes twice as long")
    conditions = {_condition(rows, key): rows.text(key).to_pylist() for key in rows.columns if key != SPEED}
    return [
        ({name: cells[row] for name, cells in conditions.items() if cells[row] is not None}, float(speed))
        for row, speed in enumerate(speeds)
    ]


class SlowedByNeighbours:
    """Run time grows linearly with the share of the node that the others take."""

    def __init__(self, options: Neighbours) -> None:
        self._options = options

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        options, capacity = self._options, node.allocatable(self._options.resource)
        if options.by == "usage":
            taken = node.usage(options.resource) - pod.usage(options.resource)
        else:
            taken = node.requested(options.resource) - pod.info.request(options.resource)
        return 1 / (1 + options.slowdown * taken / capacity) if capacity else 1.0


class CpuShares:
    """A pod's speed is the CPU that it gets over the CPU that it wants."""

    def __init__(self) -> None:
        self._node: Machine | None = None
        self._speeds: dict[RunningPod, float] = {}

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        if self._node is not node:  # called per pod, but computed once per node
            self._node = node
            wanted = [cpu_demand(one) for one in node.pods]
            served = share_cpu_now([one.info.spec for one in node.pods], wanted, node.allocatable(CPU) or sum(wanted))
            shares = zip(node.pods, served, wanted, strict=True)
            self._speeds = {one: got / demand for one, got, demand in shares if got < demand}
        return self._speeds.get(pod, 1.0)


_TURNS = 0.5
"""Time-slicing speed of two jobs that were not measured together or exceeded the GPU's memory."""


class Measured(NamedTuple):
    """The key of a measurement: ``job`` with ``gpus`` of ``gpu_model``, ``beside`` another job or alone (None)."""

    gpu_model: str
    job: str
    gpus: int
    beside: str | None


class MeasuredPairs:
    """A job is the pod's ``model``, as Gavel's traces have it, or else its ``app``.

    Pods with GPUs are neighbours where they share one, others where they share the node. Beside several, the slowdowns
    by each are multiplied.
    """

    def __init__(self, speeds: Mapping[Measured, float], reference: str | None, where: str) -> None:
        self._speeds = speeds
        self._reference = None if reference is None else reference.casefold()
        self._where = where
        models = {measured.gpu_model for measured in speeds}
        if self._reference is not None and self._reference not in models:
            raise InputError(
                f"nothing was measured on {reference!r}",
                where=where,
                hint=did_you_mean(self._reference, models) or f"GPU models there: {', '.join(sorted(models))}",
            )

    @classmethod
    def of(cls, options: Pairs) -> MeasuredPairs:
        """Load the file that the options name."""
        path = Path(options.file)
        if path.name.removesuffix(".gz").endswith(".json"):
            from ksched.traces.formats.gavel import throughputs  # it imports pandas, which most runs need not

            found = {Measured(*key): speed for key, speed in throughputs(path).items()}
        else:
            found = _of_table(path)
        return cls(found, options.reference, str(path))

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        gpu_model, job = node.gpu_model.casefold(), _job(pod)
        gpus = pod.gpu.count * pod.gang_min if pod.gpu is not None else 0
        alone = self._measured(gpu_model, job, gpus, None)
        if alone is None:
            return 1.0  # not one of the jobs that were measured
        if not alone:
            raise InputError(
                f"{job!r} does not run on {node.gpu_model}, and pod {pod.key} was placed on {node.name}",
                where=self._where,
                hint="let its pods ask for the GPU models on which it runs",
            )
        speed = 1.0
        if self._reference is not None:
            before = self._measured(self._reference, job, gpus, None)
            speed = alone / before if before else 1.0
        for other in neighbours:
            if other.devices & pod.devices if pod.devices else other.gpu is None:
                pair_speed = self._measured(gpu_model, job, gpus, _job(other))
                speed *= pair_speed / alone if pair_speed else _TURNS
        return speed

    def _measured(self, gpu_model: str, job: str, gpus: int, beside: str | None) -> float | None:
        """Look up a speed, falling back to entries for any GPU model or count."""
        for model in (gpu_model, ""):
            for number in (gpus, 0):
                found = self._speeds.get(Measured(model, job, number, beside))
                if found is not None:
                    return found
        return None


def _job(pod: RunningPod) -> str:
    return pod.model or pod.app or ""


def _of_table(path: Path) -> dict[Measured, float]:
    rows = read_csv(path, ("job", "speed"))
    speeds, gpus, _ = rows.numbers("speed"), *rows.integers("gpus")
    cells = [rows.text(name).to_pylist() for name in ("gpu_model", "job", "beside")]
    found, places = {}, {}
    for row, (gpu_model, job, beside) in enumerate(zip(*cells, strict=True)):
        if job is None or not speeds[row] >= 0:
            raise rows.fault(row, "speed", "a row needs a job and a speed, 0 or more")
        measured = Measured((gpu_model or "").casefold(), job, int(gpus[row]), beside)
        found[measured], places[measured] = float(speeds[row]), row
    for measured, row in places.items():
        if measured._replace(beside=None) not in found:
            raise rows.fault(
                row, "beside", f"there is no speed of {measured.job!r} alone", "add a row with an empty cell for beside"
            )
    return found


NODE = "node"


class Span:
    """The lowest speed among the topology keys of which a job spans several values."""

    def __init__(self, speeds: Mapping[str, float]) -> None:
        self._speeds = speeds

    def job_speed(self, pods: Sequence[RunningPod], nodes: Sequence[Machine]) -> float:
        spanned = [speed for key, speed in self._speeds.items() if len({_domain(node, key) for node in nodes}) > 1]
        return min(spanned, default=1.0)


def _domain(node: Machine, key: str) -> str | None:
    labels = node.node.metadata.labels
    return node.name if key == NODE else labels.get(resolve_label(key, labels))


class Scaling:
    """The speedup of an elastic job at its present size, shared among those of its own pods that run."""

    def job_speed(self, pods: Sequence[RunningPod], nodes: Sequence[Machine]) -> float:
        curve, own = ScalingCurve.of(pods[0].annotations), sum(WORKER_OF not in pod.annotations for pod in pods)
        if not curve or not own:
            return 1.0
        submitted = int(pods[0].annotations.get(SUBMITTED_SIZE, own))
        return curve.at(len(pods) / submitted) * (submitted / own)


def with_curves(replay: Replay, trace: Trace, curves: Mapping[str, Mapping[float, float]]) -> Replay:
    """Annotate jobs with their scaling curve if they have an end and are a gang or a single pod."""
    texts = {name: scaling_annotation(curve) for name, curve in curves.items()}
    sizes = Counter(column(trace.pods, "workload_id").tolist())

    def annotated(arrival: Arrival) -> Arrival:
        meta = pods_of(arrival.objects[0]).metadata
        names = (meta.annotations.get(MODEL), meta.annotations.get(APP_LABEL) or meta.labels.get(APP_LABEL), "*")
        text = next((texts[name] for name in names if name in texts), None)
        least, size = int(meta.annotations.get(GANG_MIN, 1)), sizes[arrival.workload_id]
        if not text or None in arrival.run_ns or least == 1 < size:
            return arrival
        added = {SCALING: text} | ({SUBMITTED_SIZE: str(size)} if least < size else {})
        return replace(arrival, objects=tuple(with_annotations(obj, added) for obj in arrival.objects))

    return replay.changed(annotated)

"""Run-time models of whole jobs: speed by size and by the topology domains that a job spans."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ksched.cluster.kubelet.execution.work import Machine, RunningPod
from ksched.objects.node_labels import resolve_label
from ksched.objects.scaling import SCALING, SUBMITTED_SIZE, WORKER_OF, ScalingCurve, scaling_annotation
from ksched.objects.wellknown import APP_LABEL, GANG_MIN, MODEL
from ksched.traces.pod_templates import pods_of, with_pods
from ksched.traces.replay import Arrival, Replay
from ksched.traces.trace import Trace, column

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

        def fields(pod: Any) -> dict[str, Any]:
            return {"metadata": pod.metadata.replaced(annotations={**pod.metadata.annotations, **added})}

        return replace(arrival, objects=tuple(with_pods(obj, fields) for obj in arrival.objects))

    return replay.changed(annotated)

"""Read SimKube's traces of applied and deleted objects, as MessagePack (``.sktrace``) or JSON.

Pod lifetimes are used if recorded. Otherwise pods follow their owner's ``replicas``: scaling down removes the youngest,
and a template change replaces all. Nodes are not recorded, so they are proposed.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ksched.common.files import opened
from ksched.errors import InputError
from ksched.objects.kueue_labels import MANAGED, PRIORITY_CLASS, QUEUE_NAME
from ksched.traces.formats.fields import LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, named_files
from ksched.traces.kubernetes.cluster_record import ClusterRecord, RecordedPod
from ksched.traces.trace import Trace

TEMPLATES = {
    "Pod": (),
    "CronJob": ("spec", "jobTemplate", "spec", "template"),
}
"""The path of the pod template in kinds where it is not ``spec.template``."""
FIELDS = Fields("the trace", {
    **left_out("version", "config"), "events": "job, submit, pods, cpu, memory", "index": LEFT_OUT,
    "pod_lifecycles": "end",
})  # fmt: skip
VARIANTS = named_files("*.sktrace", "simkube/*.json", "simkube/*.json.gz")


def _read(path: Path, variant: str) -> Trace:
    recorded = _recorded(path)
    files = RawFiles(__name__)
    files.add(path, FIELDS, recorded)
    lives = {
        f"{key[0].rpartition('.')[2]} {key[1]}": [life for pods in by_spec.values() for life in pods]
        for key, by_spec in (recorded.get("pod_lifecycles") or {}).items()
    }
    cluster = _Cluster(lives)
    for number, event in enumerate(recorded["events"], 1):
        try:
            cluster.take(event)
        except (KeyError, TypeError, AttributeError) as error:
            hint = "an event has ts, applied_objs and deleted_objs, an object kind and metadata.name"
            raise InputError(f"event {number} is not as expected: {error!r}", where=str(path), hint=hint) from None
    manifest = {
        "source": "SimKube trace of a Kubernetes cluster",
        "drops": dict(cluster.drops),
        **files.facts(),
    }
    return cluster.table.trace([], name=variant, manifest=manifest)


def _recorded(path: Path) -> dict[str, Any]:
    with opened(path) as file:
        data = file.read()
    if data.lstrip()[:1] == b"{":
        try:
            recorded = json.loads(data)
        except ValueError as error:
            raise InputError(f"not JSON: {error}", where=str(path)) from None
    else:
        try:
            import msgpack
        except ImportError:
            hint = "pip install 'ksched[simkube]'"
            raise InputError("is MessagePack, which needs the package msgpack", where=str(path), hint=hint) from None
        try:
            recorded = msgpack.unpackb(data, strict_map_key=False, use_list=False)
        except (ValueError, msgpack.exceptions.UnpackException) as error:
            raise InputError(f"not MessagePack: {error}", where=str(path)) from None
    if not isinstance(recorded, dict) or "events" not in recorded:
        hint = "traces before version 2 have to be converted by SimKube"
        raise InputError("is not a SimKube trace", where=str(path), hint=hint)
    return recorded


class _Cluster:
    """Owners with their live pods, the youngest last."""

    def __init__(self, lives: Mapping[str, list[Any]]) -> None:
        self.table = ClusterRecord(keep_selectors=True)
        self.drops: Counter[str] = Counter()
        self._lives = lives
        self._pods: dict[str, list[RecordedPod]] = {}
        self._templates: dict[str, dict[str, Any]] = {}

    def take(self, event: Mapping[str, Any]) -> None:
        """Apply the changes of one event."""
        for applied in event["applied_objs"]:
            self.apply(applied, event["ts"])
        for deleted in event["deleted_objs"]:
            self.delete(deleted, event["ts"])

    def apply(self, applied: Mapping[str, Any], time: int) -> None:
        kind, key = applied["kind"], _key(applied)
        template: Any = applied
        for step in TEMPLATES.get(kind, ("spec", "template")):
            template = (template or {}).get(step)
        if not template or not template.get("spec"):
            self.drops[f"objects without a template of pods: {kind}"] += 1
            return
        if key not in self._templates or self._templates[key]["spec"] != template["spec"]:
            self._templates[key] = _pod_of(applied, template)
            if key not in self._lives:
                self._scale(key, 0, time)
        if key in self._lives:
            for life in self._lives[key] if key not in self._pods else ():
                self._known_life(key, life)
            self._pods.setdefault(key, [])
        elif kind == "CronJob":
            self.drops["CronJobs whose pods were not tracked"] += 1
        else:
            replicas = (applied.get("spec") or {}).get("parallelism" if kind == "Job" else "replicas")
            self._scale(key, 1 if replicas is None else int(replicas), time)

    def delete(self, deleted: Mapping[str, Any], time: int) -> None:
        if _key(deleted) not in self._lives:
            self._scale(_key(deleted), 0, time)
        self._templates.pop(_key(deleted), None)

    def _known_life(self, key: str, life: Any) -> None:
        """Parse ``{"Finished": (start, end)}``, ``{"Running": start}``, or an object with start_ts and end_ts."""
        start, end = life.get("start_ts"), life.get("end_ts")
        if "Finished" in life:
            start, end = life["Finished"]
        elif "Running" in life:
            start = life["Running"]
        if start is not None:
            pod = self._add(key, start)
            pod.start, pod.end = start, end

    def _add(self, key: str, time: int) -> RecordedPod:
        pod = self.table.add_pod(self._templates[key], time)
        pod.job = key
        return pod

    def _scale(self, key: str, replicas: int, time: int) -> None:
        pods = self._pods.setdefault(key, [])
        while len(pods) < replicas:
            pods.append(self._add(key, time))
        for pod in pods[replicas:]:
            pod.start, pod.end, pod.state = pod.submit, time, "killed"
        del pods[replicas:]


def _pod_of(applied: Mapping[str, Any], template: Mapping[str, Any]) -> dict[str, Any]:
    """Build a pod of a workload. It carries the workload's labels for Kueue itself."""
    meta, kind = applied["metadata"], "ReplicaSet" if applied["kind"] == "Deployment" else applied["kind"]
    labels = dict((template.get("metadata") or {}).get("labels") or {})
    labels |= {key: value for key, value in (meta.get("labels") or {}).items() if key in (QUEUE_NAME, PRIORITY_CLASS)}
    if kind == "ReplicaSet" and QUEUE_NAME in labels:
        labels[MANAGED] = "true"
    owner = {"apiVersion": applied.get("apiVersion"), "kind": kind, "name": meta["name"], "controller": True}
    owners = [] if kind == "Pod" else [owner]
    metadata = {"name": meta["name"], "namespace": meta.get("namespace"), "labels": labels, "ownerReferences": owners}
    return {"metadata": metadata, "spec": template["spec"]}


def _key(found: Mapping[str, Any]) -> str:
    meta = found["metadata"]
    return f"{found['kind']} {meta.get('namespace', 'default')}/{meta['name']}"


FORMAT = file_format(
    "simkube", "SimKube's traces of Kubernetes objects", VARIANTS, _read, files="*.sktrace, simkube/*.json"
)

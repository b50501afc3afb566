"""Complete the reduced spec of a pod as the api-server would, and split it into the columns of a trace."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ksched.objects import ObjectMeta, Pod, PodSpec, PriorityClass, default_pod_spec
from ksched.objects.apis.scheduling import with_priority
from ksched.objects.core.label_keys import merge_label_keys
from ksched.objects.gpu import gpu_request
from ksched.objects.ignored import ignored_fields
from ksched.objects.kueue_labels import (
    MANAGED,
    POD_GROUP_NAME,
    PRIORITY_CLASS,
    QUEUE_NAME,
    SOURCE_NAMESPACE,
    Owners,
    owners_of,
)
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, MEMORY, pod_requests
from ksched.traces.kubernetes.node_rows import extended_resources
from ksched.traces.kubernetes.reduction import CONTAINER_FIELDS, Json, canonical, picked, reduced_spec

_TEMPLATE_FIELDS = ("nodeSelector", "tolerations", "affinity", "topologySpreadConstraints", "volumes")


class SpecColumns(NamedTuple):
    """A spec in a trace. ``requests`` are columns of a job table, and the last two fields are JSON."""

    requests: Json
    priority: int | None
    extended: list[Json] | None
    containers: str
    template: str | None


def spec_columns(spec: Json, labels: Mapping[str, str], classes: Sequence[PriorityClass]) -> SpecColumns:
    """Apply defaults, priority classes and label keys to a reduced spec, and split it."""
    pod = Pod(metadata=ObjectMeta(labels=dict(labels)), spec=default_pod_spec(PodSpec.model_validate(spec)))
    parsed = merge_label_keys(with_priority(pod, classes)).spec
    asked, gpu, complete = pod_requests(parsed), gpu_request(parsed), reduced_spec(parsed.to_dict())
    template = _without_label_keys(picked(complete, _TEMPLATE_FIELDS))
    template |= picked(spec, ["resourceClaims"])
    if parsed.preemption_policy == "Never" and parsed.priority is not None:
        template["preemptionPolicy"] = "Never"
    requests = {
        "cpu": asked.get(CPU),
        "memory": asked.get(MEMORY),
        "disk": asked.get(EPHEMERAL_STORAGE),
        "gpu": (gpu.count * gpu.milli / 1000) if gpu else 0,
    }
    containers = canonical(picked(complete, CONTAINER_FIELDS))
    return SpecColumns(
        requests, parsed.priority, extended_resources(asked), containers, canonical(template) if template else None
    )


def _without_label_keys(value: Any) -> Any:
    """Remove the keys that are merged into their selectors, since the api-server refuses a pod that has both."""
    if isinstance(value, list):
        return [_without_label_keys(item) for item in value]
    if isinstance(value, dict):
        merged = ("matchLabelKeys", "mismatchLabelKeys")
        return {key: _without_label_keys(item) for key, item in value.items() if key not in merged}
    return value


def kubelet_warnings(spec: PodSpec) -> Iterator[str]:
    """Yield a warning for each field that a real kubelet acts on and a replay does not."""
    if spec.active_deadline_seconds is not None:
        yield "activeDeadlineSeconds is not imported and stops no pod"
    yield from ignored_fields(spec)


def queue_columns(pod: Pod, owners: Owners) -> dict[str, str]:
    """Return the columns ``queue`` and ``labels`` of a pod that Kueue manages, through its own label or an owner's."""
    chain = [*owners_of(pod, owners)[0], pod]
    source = next((obj for obj in chain if obj.metadata.labels.get(QUEUE_NAME)), None)
    if source is None:
        return {}
    labels = {key: value for key, value in source.metadata.labels.items() if key in (QUEUE_NAME, PRIORITY_CLASS)}
    if group := pod.metadata.labels.get(POD_GROUP_NAME):
        labels[POD_GROUP_NAME] = group
    elif source.KIND in ("Deployment", "ReplicaSet") or MANAGED in pod.metadata.labels:
        labels[MANAGED] = "true"
    labels[SOURCE_NAMESPACE] = pod.namespace or "default"
    return {"queue": labels[QUEUE_NAME], "labels": ",".join(f"{key}={value}" for key, value in labels.items())}

"""Change the pods of a workload, whether it is a bare pod or has a pod template."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from ksched.objects import Deployment, Job, Pod, PodSpec
from ksched.traces.replaying.replay import Arrival, ArrivalPods, Replay

_WORKLOADS = (Job, Deployment)


def with_pods(obj: Any, change: Callable[[Any], Mapping[str, Any]]) -> Any:
    """Return a copy of the object in which ``change`` gives the new fields of its Pod or pod template."""
    if type(obj) in (ArrivalPods, Pod):
        return obj.replaced(**change(obj))
    if type(obj) in _WORKLOADS:
        template = obj.spec.template
        return obj.replaced(spec=obj.spec.replaced(template=template.replaced(**change(template))))
    return obj


def with_annotations(obj: Any, added: Mapping[str, str]) -> Any:
    """Return a copy of the object whose pods have further annotations."""

    def fields(pod: Any) -> dict[str, Any]:
        return {"metadata": pod.metadata.replaced(annotations={**pod.metadata.annotations, **added})}

    return with_pods(obj, fields)


def pods_of(obj: Any) -> Any:
    """Return the pod template of a workload; a Pod or a template is returned as it is."""
    return obj.spec.template if type(obj) in _WORKLOADS else obj


def with_images(replay: Replay, image_of: Callable[[Arrival], str | None], **fields: str) -> Replay:
    """Give the containers of each arrival its image, if it has one, and further ``fields``.

    Pods of one template and image share a spec.
    """
    specs: dict[tuple[int, str], tuple[PodSpec, PodSpec]] = {}

    def with_image(spec: PodSpec, image: str) -> PodSpec:
        known = specs.get((id(spec), image))
        if known is None:
            containers = tuple(container.replaced(image=image, **fields) for container in spec.containers)
            known = specs[id(spec), image] = (spec, spec.replaced(containers=containers))
        return known[1]

    def changed(arrival: Arrival) -> Arrival:
        image = image_of(arrival)
        if image is None:
            return arrival
        objects = [with_pods(obj, lambda pod: {"spec": with_image(pod.spec, image)}) for obj in arrival.objects]
        return replace(arrival, objects=tuple(objects))

    return replay.changed(changed)

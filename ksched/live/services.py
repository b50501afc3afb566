"""Name the service of a real pod, which stays the same across rollouts and across the runs of a CronJob."""

from __future__ import annotations

import re
from collections.abc import Mapping

from ksched.objects import Pod
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL
from ksched.traces.prometheus.pod_series import SeriesOwner

_SUFFIXES = {"ReplicaSet": re.compile(r"-[bcdf4-9]{5,10}$"), "Job": re.compile(r"-(?!20)\d{8}$")}
"""What a Deployment and a CronJob append to their names: an encoded decimal hash, and the minutes since 1970.

Eight digits that start with 20 are a date.
"""
_ROLLOUT_KINDS = ("Deployment", "Rollout")


def service_of_pod(pod: Pod) -> SeriesOwner:
    """Return a pod's controller under the name of that one's Deployment or CronJob; the pod itself if it has none."""
    controller = pod.metadata.controller
    if controller is None or controller.kind == "Node":
        return SeriesOwner("Pod", pod.namespace, pod.name)
    return service_of_labelled(
        SeriesOwner(controller.kind or "", pod.namespace, controller.name or ""), pod.metadata.labels
    )


def service_of_labelled(controller: SeriesOwner, labels: Mapping[str, str]) -> SeriesOwner:
    """Do :func:`service_of_pod`, given the labels of a controller's pods."""
    if controller.kind != "ReplicaSet":
        return _without_suffix(controller)
    for key, value in labels.items():
        if key.endswith(TEMPLATE_HASH_LABEL):  # Argo Rollouts has a prefix
            return controller._replace(name=controller.name.removesuffix(f"-{value}"))
    return _without_suffix(controller)


def service_of_controller(controller: SeriesOwner, parents: Mapping[SeriesOwner, SeriesOwner | None]) -> SeriesOwner:
    """Do :func:`service_of_pod` for a pod that may be gone, given the ``parents`` that kube-state-metrics lists."""
    parent = parents.get(controller)
    # A pod does not name its controller's parent. So that counts only where the pod's labels lead to the same name.
    if parent is not None and parent.kind in _ROLLOUT_KINDS and controller.name.rpartition("-")[0] == parent.name:
        return controller._replace(name=parent.name)
    return _without_suffix(controller)


def _without_suffix(controller: SeriesOwner) -> SeriesOwner:
    suffix = _SUFFIXES.get(controller.kind)
    return controller if suffix is None else controller._replace(name=suffix.sub("", controller.name))

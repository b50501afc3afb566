"""Convert the usage that the annotations of manifests declare to measured usage, which a trace can hold."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np

from ksched.cluster.controllers.apps.scaling import LOAD, LOADED_KINDS, has_load, selected_pods, split_load
from ksched.cluster.controllers.common.pods import is_active
from ksched.cluster.kubelet.execution.behavior import Behavior, behavior_of
from ksched.errors import InputError
from ksched.objects import CPU, MEMORY, KubeObject, Pod
from ksched.objects.machinery.quantity import Quantity
from ksched.traces.kubernetes.measurements import Windows
from ksched.units import HOUR, SECOND

Steps = Sequence[tuple[int, int]]
"""Amounts in millicores or bytes, each after the time from which it holds (ns)."""
_Declared = dict[tuple[str, str, str], Steps]
"""By a pod's key, its container and a resource."""


def declared_usage(objects: Sequence[KubeObject], where: str) -> dict[str, list[Windows]]:
    """Return the usage of pods by their keys, in seconds from their start. It ends an hour after its last change.

    Raises:
        InputError: An annotation is invalid.
    """
    pods = [obj for obj in objects if isinstance(obj, Pod) and is_active(obj)]
    declared = dict(_of_containers(pods, where))
    for obj in objects:
        if isinstance(obj, LOADED_KINDS) and has_load(obj):  # as in a scenario, a load overrides its containers' usage
            declared |= _of_workload(obj, selected_pods(obj, pods), where)
    end = HOUR + max((steps[-1][0] for steps in declared.values()), default=0)
    usage: dict[str, list[Windows]] = {}
    for key, container in dict.fromkeys(series[:2] for series in declared):
        cpu, memory = (declared.get((key, container, resource), ()) for resource in (CPU, MEMORY))
        usage.setdefault(key, []).append(_windows(container, cpu, memory, end))
    return usage


def _of_containers(pods: Sequence[Pod], where: str) -> Iterator[tuple[tuple[str, str, str], Steps]]:
    for pod in pods:
        for container in pod.spec.containers:
            try:
                behavior = behavior_of(pod, container) or Behavior()
            except InputError as error:
                raise InputError(f"Pod {pod.key}: {error.message}", where=where, hint=error.hint) from None
            for resource, steps in ((CPU, behavior.cpu), (MEMORY, behavior.memory)):
                if steps:
                    yield (pod.key, container.name or "", resource), steps


def _of_workload(workload: KubeObject, pods: Sequence[Pod], where: str) -> _Declared:
    annotations: Mapping[str, str] = workload.metadata.annotations
    declared: _Declared = {}
    for resource, milli_per_unit in ((CPU, 1), (MEMORY, 1000)):
        if (text := annotations.get(LOAD + resource)) is None:
            continue
        try:
            load = Quantity.parse(text).milli_value()
        except ValueError:
            problem = f"{workload.KIND} {workload.key}: {LOAD}{resource} is {text!r}, which is no quantity"
            raise InputError(problem, where=where, hint="write for example 2, 500m or 1Gi") from None
        for pod in pods:
            for container, share in split_load(load // len(pods), pod, resource).items():
                declared[pod.key, container, resource] = [(0, share // milli_per_unit)]
    return declared


def _windows(container: str, cpu: Steps, memory: Steps, end: int) -> Windows:
    begins = np.array(sorted({0, *dict(cpu), *dict(memory)}))

    def amounts(steps: Steps) -> np.ndarray:
        before_first = 0 if steps else np.nan
        values = np.array([before_first, *dict(steps).values()], np.float32)
        return values[np.searchsorted(list(dict(steps)), begins, side="right")]

    ends = np.append(begins[1:], end)
    return Windows(container, begins / SECOND, ends / SECOND, amounts(cpu), amounts(memory), amounts(()))

"""Ask a plugin for a pod's requests, or for the pods to replace, and check its answer."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from numbers import Real
from typing import Protocol

from ksched.errors import PluginError
from ksched.framework.diagnostics.mistakes import line_of, wrong_answer
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import CPU, MEMORY, Container, PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount, container_requests, lasting_containers, shown
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray

Sizes = dict[tuple[str, str], int]
"""Requests by container and resource."""
RESOURCES = (CPU, MEMORY)
_HOOK = "set_requests"
_EXAMPLE = 'return {"cpu": millicores, "memory": bytes}, or None to keep the requests'
_MAX_REQUEST = 1 << 52


class RunningWorkload(Protocol):
    """A service or job, as ``replace_pods`` sees it."""

    @property
    def replicas(self) -> int:
        """The number of pods that it wants."""

    @property
    def pods(self) -> tuple[PodView, ...]:
        """The workload's pods that have a node and are not terminating, the oldest first."""

    @property
    def running_s(self) -> FloatArray:
        """The seconds for which each of the ``pods`` has had its node."""


@contextmanager
def _allowing_nan(plugin: PluginRecord) -> Iterator[None]:
    if plugin.is_shipped:
        yield
        return
    with warnings.catch_warnings():
        # A workload without a past is usual, and NaN is a valid answer for it.
        warnings.filterwarnings("ignore", "All-NaN|Mean of empty slice|Degrees of freedom", RuntimeWarning)
        yield


def ask_replacements(plugin: PluginRecord, *workloads: RunningWorkload) -> list[PodView]:
    """Return the pods of some workloads that a plugin wants replaced. Raise PluginError if it names others."""
    with _allowing_nan(plugin):  # this costs more than a simple plugin does for one workload
        return [pod for workload in workloads for pod in _replacements_in(plugin, workload)]


def _replacements_in(plugin: PluginRecord, workload: RunningWorkload) -> list[PodView]:
    answer = plugin.call("replace_pods", workload)
    pods = list(answer) if isinstance(answer, Iterable) else [answer]
    if answer is None or not pods:
        return []
    running = {pod.uid for pod in workload.pods}
    if not all(isinstance(pod, PodView) and pod.uid in running for pod in pods):
        raise wrong_answer(plugin, "replace_pods", answer, "pods", "return a list with some of workload.pods")
    return pods


def ask_requests(plugin: PluginRecord, pod: PodView) -> Sizes:
    """Return the requests that a plugin wants changed. Raise PluginError if its answer is invalid."""
    with _allowing_nan(plugin):
        answer = plugin.call(_HOOK, pod)
    if answer is None:
        return {}
    if not isinstance(answer, Mapping):
        raise _mistake(plugin, f"a {type(answer).__name__}, and not a dict")
    sizes: Sizes = {}
    for key, value in answer.items():
        if not isinstance(value, Mapping):
            sizes |= _sizes_for_total(plugin, pod, key, value)
        elif key in pod.container_requests:
            for resource, wanted in value.items():
                if (own := _changed_amount(plugin, resource, wanted, pod.container_requests[key])) is not None:
                    sizes[key, resource] = own
        else:
            raise _mistake(plugin, f"the container {key!r}", f"{pod.key} has {', '.join(pod.container_requests)}")
    return sizes


def _sizes_for_total(plugin: PluginRecord, pod: PodView, resource: str, wanted: object) -> Sizes:
    total = _changed_amount(plugin, resource, wanted, pod.requests)
    if total is None:
        return {}
    return _divided(pod.info.spec, resource, total)


def _mistake(plugin: PluginRecord, returned: str, hint: str = _EXAMPLE) -> PluginError:
    return PluginError(f"plugin {plugin.name}: {_HOOK}{line_of(plugin.cls, _HOOK)} returned {returned}", hint=hint)


def _changed_amount(plugin: PluginRecord, resource: str, value: object, given: Mapping[str, int]) -> int | None:
    """Round a request up; None if it stays as it is."""
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, Real):
        raise _mistake(plugin, f"a {type(value).__name__} for {resource!r}, and not a number")
    number = float(value)
    if resource not in RESOURCES and number != given.get(resource):
        raise _mistake(plugin, f"a request for {resource!r}", 'it can change only "cpu" and "memory"')
    if math.isnan(number) or number == given.get(resource, 0):
        return None
    if not 0 <= number < _MAX_REQUEST:
        raise _mistake(plugin, f"{number:g} for {resource!r}", "a request is finite, and at least 0")
    return math.ceil(number)


def _divided(spec: PodSpec, resource: str, total: int) -> Sizes:
    """Divide a pod's request among its containers, in the proportions that they had."""
    if resource in spec.overhead:
        total = max(total - amount(resource, spec.overhead[resource]), 0)
    given = {name: requests.get(resource, 0) for name, requests in container_requests(spec).items()}
    whole = sum(given.values())
    if not whole:
        return {(spec.containers[0].name or "", resource): total}
    sizes = {}
    for name, share in given.items():
        if share:
            sizes[name, resource] = total * share // whole
            total -= sizes[name, resource]
            whole -= share
    return sizes


def within_limits(spec: PodSpec, sizes: Sizes) -> Sizes:
    """Cap requests at their containers' limits, and drop those that change nothing."""
    capped = {}
    for container in lasting_containers(spec):
        name = container.name or ""
        for resource in RESOURCES:
            wanted = sizes.get((name, resource))
            if wanted is None:
                continue
            if resource in container.resources.limits:
                wanted = min(wanted, amount(resource, container.resources.limits[resource]))
            if wanted != container_requests(spec)[name].get(resource, 0):
                capped[name, resource] = wanted
    return capped


def with_requests(spec: PodSpec, sizes: Sizes) -> PodSpec:
    """Return a spec with other requests."""

    def resized(container: Container) -> Container:
        requests = dict(container.resources.requests)
        for (name, resource), value in sizes.items():
            if name == container.name:
                requests[resource] = Quantity.parse(shown(resource, value))
        return container.replaced(resources=container.resources.replaced(requests=requests))

    if spec.init_containers:
        spec = spec.replaced(init_containers=tuple(map(resized, spec.init_containers)))
    return spec.replaced(containers=tuple(map(resized, spec.containers)))

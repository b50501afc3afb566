"""The interface of run-time models: their methods, the pods and nodes that they see, and checked calls."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from ksched.cluster.kubelet.runtime.cri import RuntimeContainer
from ksched.errors import InputError, KschedError
from ksched.framework.configure.model_kinds import RUN_TIME_MODEL
from ksched.framework.diagnostics.plugin_values import PluginValues, Scalar
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.gpu import MILLI_PER_GPU, means_whole_gpus, node_devices
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.resources import CPU, MEMORY, allocatable_amounts, amount
from ksched.sim.kernel import SECOND
from ksched.tables.input_use import note_use
from ksched.tables.own_columns import node_cells
from ksched.tables.pod_view import PodView
from ksched.tables.signals import shown_signals

_SLOWEST = 1e-9
"""A lower speed counts as 0, since the work would outlast the clock."""
_LARGEST = 1e9
_ASKED_EARLY = "a policy also asks about pods that have not started"

T = TypeVar("T")


class RunningPod(PodView):
    """A running pod's policy view and current usage."""

    __slots__ = ("_records", "containers", "devices", "was_asked")

    def __init__(self, pod: Pod, records: PluginValues | None = None) -> None:
        super().__init__(pod)
        self._records = records
        self.containers: list[RuntimeContainer] = []
        """The running containers."""
        self.devices = frozenset(self.device_indices)
        """The GPUs it holds, by their number on the node."""
        self.was_asked = False
        """Whether :meth:`usage` has ever been called."""

    def usage(self, resource: str) -> int:
        """Return current ``cpu`` (millicores) or ``memory`` (bytes) usage; for other resources, the request."""
        self.was_asked = True
        return self._demand(resource)

    def record(self, /, **values: Scalar) -> None:
        """Write values to the pod's row of the result table ``pods``, as further columns. The last one counts.

        The copy of the model that policies ask records nothing.

        Raises:
            PluginError: A value is not a number, a bool or text.
        """
        if self._records is not None:
            self._records.add(None, self.uid, values)

    def _demand(self, resource: str) -> int:
        if resource not in (CPU, MEMORY):
            return self.info.request(resource)
        return sum(used(container, resource) for container in self.containers)


class Moment(Protocol):
    """The time at which a model is asked. It learns from the model's reads how long the answer holds."""

    def read_ns(self) -> int:
        """Return the time of the run."""

    def expire_at(self, node: str, change_ns: int, /) -> None:
        """Note when a signal changes that the model has read on a node."""


class Machine:
    """A node as a run-time model sees it.

    Attributes:
        name: Its name.
        pods: The pods that run on it. In ``added_seconds``, and when a policy asks, that is only the pod in question.
    """

    def __init__(self, node: Node, pods: Sequence[RunningPod] = (), moment: Moment | None = None) -> None:
        self._moment = moment
        self.node = node
        self.name = node.name
        self.pods = pods
        self._totals: dict[tuple[str, str], int] = {}

    @property
    def now_s(self) -> float:
        """The time in seconds, on the clock of ``plan.now_s``. The model is not asked again as it passes."""
        return 0.0 if self._moment is None else self._moment.read_ns() / SECOND

    @property
    def labels(self) -> dict[str, str]:
        """The node's labels."""
        for key in self.node.metadata.labels:  # a plain dict does not show which of them are read
            note_use("nodes", key)
        return dict(self.node.metadata.labels)

    def column(self, name: str) -> Any:
        """Return the node's value in a column of the node table: a float (NaN if empty) or a string."""
        return node_cells([self.node], name).item(0)

    def signal(self, name: str) -> float:
        """Return the present value of a signal on the node. The model is asked again when it changes."""
        note_use("signals", name)
        value, change_ns = shown_signals().on_node(name, self.node)
        if change_ns is not None and self._moment is not None:
            self._moment.expire_at(self.name, change_ns)
        return value

    @property
    def gpu_model(self) -> str:
        """The GPU model, or "" if absent or unknown."""
        found = _MODELS.get(self.node)
        return _MODELS.put(self.node, node_devices(self.node).model) if found is None else found

    def allocatable(self, resource: str) -> int:
        """Return the allocatable amount: millicores for cpu, bytes for memory, else units; 0 if absent."""
        amounts = self._allocatable()
        if means_whole_gpus(resource, amounts):
            return node_devices(self.node).count
        return amounts.get(resource, 0)

    def _allocatable(self) -> Mapping[str, int]:
        amounts = _AMOUNTS.get(self.node)
        if amounts is None:
            amounts = _AMOUNTS.put(self.node, dict(allocatable_amounts(self.node.status)))
        return amounts

    def usage(self, resource: str) -> int:
        """Sum :meth:`RunningPod.usage` over the node's pods."""
        return self._total("usage", resource)

    def requested(self, resource: str) -> int:
        """Sum the requests of the node's pods. Shares of GPUs are summed, and then rounded up to whole ones."""
        return self._total("requests", resource)

    def _total(self, what: str, resource: str) -> int:
        total = self._totals.get((what, resource))
        if total is not None:
            return total
        if means_whole_gpus(resource, self._allocatable()):
            total = math.ceil(sum(pod.gpu.total_milli for pod in self.pods if pod.gpu) / MILLI_PER_GPU)
        elif what == "usage":
            total = sum(pod.usage(resource) for pod in self.pods)
        else:
            total = sum(pod.info.requests.get(resource, 0) for pod in self.pods)
        self._totals[what, resource] = total
        return total


class RunTimeModel(Protocol):
    """The class that ``run_time.model`` names. It needs at least one of the first three methods.

    Those are questions, and change nothing: a policy may ask them about any node, before the pod has started. State
    changes in the hooks ``pod_started`` and ``pod_ended``. Each run has its own instance, and its policy asks
    a copy of that.
    """

    def speed(self, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
        """Return a pod's speed: 1 is nominal, 0.5 takes twice as long, and 0 stalls.

        ``neighbours`` are the other pods on the node. It is asked whenever one of them starts, ends or changes its
        usage, when a signal changes that the model has read, and after a hook has returned True.
        """

    def job_speed(self, pods: Sequence[RunningPod], nodes: Sequence[Machine]) -> float:
        """Return a factor on the speed of all running ``pods`` of a gang or an elastic job, given the node of each."""

    def added_seconds(self, pod: RunningPod, node: Machine) -> float:
        """Return the time that a pod spends on its node before its work begins, as for a transfer or a cold start."""

    def pod_started(self, pod: RunningPod, node: Machine) -> bool | None:
        """Note that a pod has started, after its ``added_seconds`` were asked for.

        Return True to have the speeds of all running pods asked again.
        """

    def pod_ended(self, pod: RunningPod, node: Machine) -> bool | None:
        """Note that a pod has ended, for any reason. It returns the same as ``pod_started``.

        If its containers start again, as after an init container, both hooks are called again.
        """


def has_hooks(model: object) -> bool:
    """Return whether a model has a state that follows the run."""
    return any(hasattr(model, hook) for hook in RUN_TIME_MODEL.hooks)


def checked_speed(model: object, pod: RunningPod, node: Machine, neighbours: Sequence[RunningPod]) -> float:
    """Ask a model for a pod's speed. Raise InputError if it fails, or gives no such number."""
    return _call(model, "speed", _speed, pod, node, neighbours)


def checked_job_speed(model: object, pods: Sequence[RunningPod], nodes: Sequence[Machine]) -> float:
    """Ask a model for the factor on the speed of a job's pods."""
    return _call(model, "job_speed", _speed, pods, nodes)


def added_seconds(model: object, pod: RunningPod, node: Machine) -> float:
    """Ask a model for the time that a pod spends on a node before its work begins; 0 if it has no such method."""
    return _call(model, "added_seconds", _seconds, pod, node) if hasattr(model, "added_seconds") else 0.0


def tell(model: object, hook: str, pod: RunningPod, node: Machine) -> bool:
    """Call a hook, if the model has it. Return whether all speeds are to be asked again."""
    return hasattr(model, hook) and _call(model, hook, bool, pod, node)


class _BadAnswer(Exception):
    """Has the answer, and what was expected."""


def _speed(value: Any) -> float:
    if not 0 <= value <= _LARGEST:
        raise _BadAnswer(value, "a number: 1 is nominal speed, 0.5 takes twice as long, 0 stalls")
    return float(value) if value >= _SLOWEST else 0.0


def _seconds(value: Any) -> float:
    if not 0 <= value <= _LARGEST:
        raise _BadAnswer(value, "seconds, 0 or more")
    return float(value)


def _call(model: object, method: str, convert: Callable[[Any], T], *args: Any) -> T:
    try:
        return convert(getattr(model, method)(*args))
    except KschedError:
        raise
    except Exception as error:
        name = f"{getattr(model, 'class_name', type(model).__name__)}.{method}"
        pods, node = args[:2]
        context = f"for pod {pods.key} on {node.name}" if isinstance(node, Machine) else f"for job {pods[0].job}"
        if isinstance(error, _BadAnswer):
            value, expected = error.args
            raise InputError(
                f"{name} gave {value!r} {context}", where="run_time", hint=f"expected {expected}"
            ) from None
        hint = _ASKED_EARLY if has_hooks(model) and method in RUN_TIME_MODEL.questions else None
        text = f"{name} raised {type(error).__name__}: {error}, {context}"
        raise InputError(text, where="run_time", hint=hint) from error


def cpu_demand(pod: RunningPod) -> int:
    """Return a pod's present CPU demand, without asking to be evaluated at each of its changes."""
    return pod._demand(CPU)


def used(container: RuntimeContainer, resource: str) -> int:
    """Return a container's CPU or memory usage, falling back to its request."""
    if container.has_usage:
        return container.cpu if resource == CPU else container.memory
    request: Any = container.spec.resources.requests.get(resource)
    return 0 if request is None else amount(resource, request)


_MODELS: IdentityCache[Node, str] = IdentityCache(1 << 14)
_AMOUNTS: IdentityCache[Node, dict[str, int]] = IdentityCache(1 << 14)

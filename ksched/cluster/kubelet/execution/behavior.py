"""Container behavior, declared in a pod annotation::

    annotations:
      ksched.dev/containers: "{main: {run: 30s, exit: [1, 0], memory: 200Mi}}"

Without it a container runs until it is stopped, an init container exits immediately, both with exit code 0.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Annotated, Any, Final, Literal, NamedTuple

from pydantic import BeforeValidator, Field

from ksched.common.documents import load_documents, validated
from ksched.common.options import Options
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.objects.core.pod import Container, Pod
from ksched.objects.machinery.quantity import Quantity
from ksched.sim.delays import Duration


class Used(NamedTuple):
    """``cpu`` in millicores, ``memory`` and ``disk`` in bytes."""

    cpu: int
    memory: int
    disk: int


CONTAINERS: Final = "ksched.dev/containers"

Span = tuple[int, int | None]
"""An interval in ns since container start; an end of None is open."""


def _spans(value: Any) -> tuple[Span, ...]:
    """Parse ``always``, ``10s..40s``, ``60s..`` or a list of these."""
    found: list[Span] = []
    for text in value if isinstance(value, list | tuple) else [value]:
        if isinstance(text, tuple):
            found.append(text)
            continue
        begin, dots, end = str(text).partition("..")
        if text != "always" and not dots:
            raise ValueError(f"{text!r} is not a time range: write always, 10s..40s, or 60s.. for an open range")
        span = (0, None) if text == "always" else (parse_duration(begin or "0"), parse_duration(end) if end else None)
        if span[1] is not None and span[1] <= span[0]:
            raise ValueError(f"{text!r} ends before it begins")
        if found and (found[-1][1] is None or found[-1][1] > span[0]):
            raise ValueError(f"{text!r} overlaps the previous range")
        found.append(span)
    return tuple(found)


def _amounts(value: Any, number: Callable[[Quantity], int] = Quantity.value) -> tuple[tuple[int, int], ...]:
    """Parse a constant (``200Mi``) or a step function (``{0s: 100Mi, 60s: 1Gi}``)."""
    if isinstance(value, tuple):
        return value
    steps = value.items() if isinstance(value, Mapping) else [("0", value)]
    return tuple(sorted((parse_duration(str(when)), number(Quantity.parse(str(amount)))) for when, amount in steps))


def _millicores(value: Any) -> tuple[tuple[int, int], ...]:
    return _amounts(value, Quantity.milli_value)


Spans = Annotated[tuple[Span, ...], BeforeValidator(_spans)]
Amounts = Annotated[tuple[tuple[int, int], ...], BeforeValidator(_amounts)]
Millicores = Annotated[tuple[tuple[int, int], ...], BeforeValidator(_millicores)]
Probed = Literal["startup", "readiness", "liveness"]


class Behavior(Options):
    """A container's behaviour on each start."""

    run: Duration | None = Field(None, description="run time; default: until stopped")
    exit: int | tuple[int, ...] = Field(
        0, description="exit code, or a list with one per start, whose last entry repeats"
    )
    stop: Duration | None = Field(
        None, description="shutdown time after SIGTERM; default: the runtime's `stop_container`"
    )
    fails: dict[Probed, Spans] = Field(
        {}, description="when its probes fail, counted from its start: `{readiness: 0s..20s, liveness: 60s..}`"
    )
    cpu: Millicores = Field((), description="CPU demand: `500m`, or a time series: `{0s: 2, 60s: 500m}`")
    memory: Amounts = Field((), description="memory usage: `200Mi`, or a time series: `{0s: 100Mi, 60s: 1Gi}`")
    disk: Amounts = Field((), description="disk usage, in the same format")
    post_start: Duration = Field(0, description="duration of the postStart hook")
    pre_stop: Duration = Field(0, description="duration of the preStop hook")

    def process(self, attempt: int) -> tuple[int | None, int]:
        """Return the run time and exit code of a zero-based ``attempt``."""
        return self.run, self.exit if isinstance(self.exit, int) else self.exit[min(attempt, len(self.exit) - 1)]

    def at(self, since: int) -> tuple[Used, int | None]:
        """Return the usage at ``since`` and the time of its next change (or None), in ns from container start."""
        now = [
            max(((when, amount) for when, amount in steps if when <= since), default=(0, 0))[1] for steps in self._use
        ]
        changes = [when for steps in self._use for when, _ in steps if when > since]
        return Used(*now), min(changes, default=None)

    @property
    def _use(self) -> tuple[tuple[tuple[int, int], ...], ...]:
        return self.cpu, self.memory, self.disk

    @property
    def declares_usage(self) -> bool:
        """Whether any resource usage is declared."""
        return any(self._use)


def behavior_of(pod: Pod, container: Container) -> Behavior | None:
    """Return the container's annotated behavior, if any. Raise InputError if the annotation is invalid."""
    text = pod.metadata.annotations.get(CONTAINERS)
    return _read(text).get(container.name or "") if text else None


def unknown_containers(pod: Pod) -> Iterator[str]:
    """Yield a warning for each name in the annotation that no container of the pod has."""
    if text := pod.metadata.annotations.get(CONTAINERS):
        names = [one.name or "" for one in (*pod.spec.init_containers, *pod.spec.containers)]
        with suppress(InputError):  # the pod's status reports an invalid annotation
            for name in (name for name in _read(text) if name not in names):
                yield f"{CONTAINERS}: {name!r} is ignored, as it names no container: write one of {', '.join(names)}"


@lru_cache(1024)
def _read(text: str) -> Mapping[str, Behavior]:
    location = f"annotation {CONTAINERS}"
    documents = load_documents(text, location)
    if len(documents) != 1 or not isinstance(documents[0].data, dict):
        raise InputError("must map container names to behaviours", where=location, hint="{main: {run: 30s}}")
    (whole,) = documents
    return {name: validated(Behavior, whole.part(given, (name,), name)) for name, given in whole.data.items()}

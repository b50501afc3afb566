"""How the views of pods and nodes reach the past usage of the run that is being simulated.

A pod's view knows no cluster, so a run shows its history for as long as it executes.
"""

from __future__ import annotations

import math
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Literal, NamedTuple, Protocol, get_args

import numpy as np

from ksched.objects.resources import CPU, MEMORY
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.shown import Shown
from ksched.tables.unknown_names import note
from ksched.units import HOUR, MINUTE

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable
    from ksched.tables.pod_view import PodView

STEP = 5 * MINUTE
"""The time that one sample covers. Sample k begins at k times this, and is known once it has ended."""
MAX_DAYS = 62
Unknown = Literal["nan", "zero", "request"]


class OomKill(NamedTuple):
    """The ``time`` (ns) at which a container of a ``pod`` was killed, and its memory ``request`` then."""

    pod: int
    time: int
    request: int


class _SampleFields(NamedTuple):
    """Plugins may unpack these four, so whatever else a sample has is no field."""

    pod: Int64Array
    time: Int64Array
    value: FloatArray
    oom_kills: tuple[OomKill, ...] = ()


class UsageSamples(_SampleFields):
    """The known samples of one container in all pods of a workload, sorted by pod and time.

    Attributes:
        pod: A number for each pod, which it keeps throughout the run, int64[k].
        time: The start of the five minutes, on the clock of ``cycle.now`` (ns), int64[k].
        value: The mean CPU (millicores) or the highest memory (bytes), float64[k].
        oom_kills: For memory, the kills within the same time: tuples of ``pod``, ``time`` and ``request``.
    """

    _bursts: BurstSource | None = None

    @cached_property
    def peak(self) -> FloatArray:
        """The highest CPU of the recorded windows that each sample overlaps; ``value`` if unknown, and for memory."""
        return self.value if self._bursts is None else self._bursts.peaks(self)

    @cached_property
    def cpu_rates(self) -> dict[int, FloatArray]:
        """The CPU over each 75 s of those windows, by ``pod``. Only a history from Prometheus has any."""
        return {} if self._bursts is None else self._bursts.rates(self)

    def __getstate__(self) -> dict[str, object]:
        # A copy must not take the run along.
        return {"peak": self.peak, "cpu_rates": self.cpu_rates}


class BurstSource(Protocol):
    """Knows the CPU within some samples."""

    def peaks(self, samples: UsageSamples) -> FloatArray:
        """Implement ``UsageSamples.peak``."""

    def rates(self, samples: UsageSamples) -> dict[int, FloatArray]:
        """Implement ``UsageSamples.cpu_rates``."""


def add_bursts(samples: UsageSamples, bursts: BurstSource) -> None:
    """Tell samples of CPU where to find their peaks and rates."""
    samples._bursts = bursts


class Query(NamedTuple):
    """The last ``length`` samples of a ``resource``, and what stands for an ``unknown`` one."""

    resource: str
    length: int
    unknown: Unknown = "nan"

    def fill(self, request: int) -> float:
        """Return what stands for an unknown sample of a container with this request."""
        if self.unknown == "nan":
            return math.nan
        return request if self.unknown == "request" else 0


@lru_cache(maxsize=64)
def query(resource: str, days: float, unknown: Unknown = "nan") -> Query:
    """Check a plugin's arguments. Raise ValueError if they are invalid."""
    if not 0 < days <= MAX_DAYS:
        raise ValueError(f"days must be above 0 and at most {MAX_DAYS}, not {days!r}")
    if unknown not in get_args(Unknown):
        raise ValueError(f'unknown must be "nan", "zero" or "request", not {unknown!r}')
    return Query(resource, max(round(days * 24 * HOUR / STEP), 1), unknown)


class History(Protocol):
    """The past usage of a run's workloads."""

    def of_pod(self, asked: Query, pod: PodView, container: str | None) -> FloatArray:
        """Implement ``PodView.usage_history``."""

    def of_nodes(self, asked: Query, table: NodeTable) -> FloatArray:
        """Implement ``NodeView.usage_history`` for all rows."""

    def samples(self, asked: Query, pod: PodView, container: str | None, after: int | None) -> UsageSamples:
        """Implement ``PodView.usage_by_pod``. Without a container, add up all of them."""


class NoHistory:
    """The history of a cluster without usage, in which everything is unknown."""

    def of_pod(self, asked: Query, pod: PodView, container: str | None) -> FloatArray:
        note("usage", asked.resource)
        requests = pod.requests if container is None else pod.container_requests[container]
        return np.full(asked.length, asked.fill(requests.get(asked.resource, 0)), np.float64)

    def of_nodes(self, asked: Query, table: NodeTable) -> FloatArray:
        note("usage", asked.resource)
        sums = np.zeros((table.n, 1))
        for name, placed in table.pods():
            sums[table.index[name]] += asked.fill(placed.pod.requests.get(asked.resource, 0))
        return np.broadcast_to(sums, (table.n, asked.length))

    def samples(self, asked: Query, pod: PodView, container: str | None, after: int | None) -> UsageSamples:
        note("usage", asked.resource)
        return UsageSamples(np.zeros(0, np.int64), np.zeros(0, np.int64), np.zeros(0))


_NONE = NoHistory()
_shown = Shown[History](_NONE)
showing = _shown.showing


def history_of(resource: str) -> History:
    """Return the history that is being shown, if it covers a resource."""
    return _shown.value if resource in (CPU, MEMORY) else _NONE

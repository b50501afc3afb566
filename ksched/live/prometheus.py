"""Keep a usage history current from Prometheus, in a thread of its own."""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager

import numpy as np

from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.live.history import LiveHistory
from ksched.live.services import service_of_controller
from ksched.tables.arrays import AnyArray
from ksched.traces.kubernetes.measurements import WINDOW_S
from ksched.traces.prometheus.client import Access, Client, TemporaryFailure
from ksched.traces.prometheus.exporters import require_one_cluster
from ksched.traces.prometheus.pod_series import PodOwners, SeriesOwner
from ksched.traces.prometheus.pod_usage import cpu_and_peak_memory
from ksched.traces.prometheus.queries import Queries, Span
from ksched.traces.prometheus.spelling import Spelling
from ksched.traces.prometheus.usage_series import WORKING_SET, UsageSeries
from ksched.units import SECOND

POLL_S = 15.0
_STEPS_AT_ONCE = 18
"""Bounds the memory of a response."""


@contextmanager
def following_prometheus(
    url: str, access: Access, selectors: Sequence[str], history: LiveHistory, warn: Callable[[str], object]
) -> Iterator[None]:
    """Fill a history, and then refresh it in the background until the block ends.

    Raises:
        InputError: The server refuses the first reading. Outages and later failures are passed to ``warn``.
    """
    outages = _OutageLog(warn)
    with closing(Client(url, access, outages.failed, option="--prometheus")) as client:
        reader = _Reader(Queries(client, selectors, Spelling(), keeps_answers=False), history, warn)
        try:
            reader.start()
        except TemporaryFailure as failure:
            outages.failed_at_start(f"{client.address} {failure.message}")
        outages.is_scheduling = True
        stop = threading.Event()
        # A query cannot be interrupted, so the process does not wait for this thread.
        threading.Thread(target=reader.follow, args=(stop, outages), name="prometheus", daemon=True).start()
        try:
            yield
        finally:
            stop.set()


class _OutageLog:
    """Logs each retry of the first reading, and later only the beginning and the end of an outage."""

    def __init__(self, warn: Callable[[str], object]) -> None:
        self.is_scheduling = False
        self._warn = warn
        self._is_failing = False

    def failed(self, problem: str) -> None:
        if not self.is_scheduling:
            self._warn(f"Prometheus: {problem}")
        elif not self._is_failing:
            self._is_failing = True
            self._warn(f"Prometheus: {problem}; scheduling goes on, and new samples are unknown")

    def failed_at_start(self, problem: str) -> None:
        self._is_failing = True
        self._warn(f"Prometheus: {problem}; scheduling starts, and usage is unknown until it answers")

    def succeeded(self) -> None:
        if self._is_failing:
            self._warn("Prometheus: the usage history is current again")
        self._is_failing = False


class _Reader:
    def __init__(self, queries: Queries, history: LiveHistory, warn: Callable[[str], object]) -> None:
        self._queries = queries
        self._history = history
        self._warn = warn
        self._has_owners = False
        self._has_started = False

    def start(self) -> None:
        """Read all steps that the history keeps, and say what was found."""
        queries = self._queries
        now = queries.now()
        queries.set_step(WINDOW_S)
        require_one_cluster(queries, Span(now - 2 * WINDOW_S, now))
        self._has_started = True
        self._warn(f"reading the usage history from {queries.address}")
        self.refresh()
        if not self._history.services:
            hint = "check that they have the labels of --select" if queries.selected else "let it scrape cAdvisor"
            self._warn(f"Prometheus has no samples of {WORKING_SET}, so all usage is unknown; {hint}")
        elif not self._has_owners:
            hint = "let it scrape kube-state-metrics, which tells whose replica a pod is"
            raise InputError("has no samples of kube_pod_info", where=queries.address, hint=hint)
        else:
            self._warn(f"read the usage history of {count(self._history.services, 'workload', ',')}")

    def follow(self, stop: threading.Event, outages: _OutageLog) -> None:
        """Refresh until ``stop`` is set."""
        while not stop.wait(POLL_S):
            try:
                if self._has_started:
                    self.refresh()
                else:
                    self.start()
            except Exception as error:
                # Only the client's own messages are certain to hold no credentials.
                outages.failed(error.message if isinstance(error, InputError) else type(error).__name__)
            else:
                outages.succeeded()

    def refresh(self) -> None:
        """Read the steps that have ended since the last call."""
        history = self._history
        now = self._queries.now()
        history.clock_offset = now * SECOND - time.time_ns()
        present = now // WINDOW_S
        if present <= history.end:
            return
        # The last step is read again, since a store may receive samples late.
        for first in range(max(history.end - 1, present - history.length), present, _STEPS_AT_ONCE):
            steps = range(first, min(first + _STEPS_AT_ONCE, present))
            history.add(steps, self._read(steps))

    def _read(self, steps: range) -> dict[SeriesOwner, dict[tuple[str, str], AnyArray]]:
        span = Span(steps.start * WINDOW_S, steps.stop * WINDOW_S)
        usage = UsageSeries(self._queries, details=False)
        usage.read(span)
        if not usage.samples:
            return {}
        services = self._services(Span(span.begin - WINDOW_S, span.end + WINDOW_S))
        numbers = np.arange(steps.start, steps.stop)
        by_service: dict[SeriesOwner, dict[tuple[str, str], AnyArray]] = defaultdict(dict)
        for (namespace, pod), samples in usage.samples.items():
            service = services.get((namespace, pod)) or SeriesOwner("Pod", namespace, pod)
            for container, values in cpu_and_peak_memory(samples, numbers).items():
                by_service[service][pod, container] = np.rint(values)
        return by_service

    def _services(self, span: Span) -> dict[tuple[str, str], SeriesOwner]:
        """Return the service of each pod that has a controller, by namespace and name."""
        owners = PodOwners(self._queries)
        owners.read(span)
        self._has_owners |= bool(owners.pods)
        services = {}
        for pod in owners.pods.values():
            if pod.owner is not None and pod.owner.kind != "Node":
                services[pod.namespace, pod.name] = service_of_controller(pod.owner, owners.parents)
        return services

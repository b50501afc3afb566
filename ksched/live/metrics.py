"""Prometheus metrics with the names, labels and buckets of kube-scheduler (upstream: pkg/scheduler/metrics)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import cast

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision, Outcome
from ksched.live.clock import RealKernel
from ksched.live.observer import Observer
from ksched.units import SECOND

_QUEUES = ("active", "backoff", "unschedulable", "gated")
_RESULTS = ("scheduled", "unschedulable", "error")
_MAX_ATTEMPTS_LABEL = 15


def process_registry() -> CollectorRegistry:
    """Create a registry with the CPU time and memory of this process."""
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    return registry


def export_leadership(registry: CollectorRegistry, lease_name: str, is_leader: Callable[[], bool]) -> None:
    """Report whether this process holds a Lease."""
    gauge = Gauge("leader_election_master_status", "1 for the leader, 0 for a standby.", ["name"], registry=registry)
    gauge.labels(lease_name).set_function(is_leader)


def _doubling(first: float, count: int) -> Sequence[float]:
    return [first * 2**power for power in range(count)]


class RebuildMetric(Observer):
    """Counts the errors after which the scheduler was built again. kube-scheduler has no such metric."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._rebuilds = Counter("ksched_rebuilds_total", "Rebuilds of the scheduler.", registry=registry)

    def rebuilding(self) -> None:
        self._rebuilds.inc()


class SchedulerMetrics(Observer):
    """Counts and times scheduling attempts. The counts continue when the scheduler is rebuilt."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._scheduler: Scheduler
        self._queued_ns: dict[str, int] = {}
        """By uid, when each waiting pod first entered the queue."""
        counter = partial(Counter, registry=registry)
        gauge = partial(Gauge, registry=registry)
        histogram = partial(Histogram, registry=registry)
        self._attempts = counter("scheduler_schedule_attempts_total", "Scheduling attempts.", ["result", "profile"])
        self._attempt_duration = histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            "Duration of an attempt, including its binding.",
            ["result", "profile"],
            buckets=_doubling(0.001, 15),
        )
        self._algorithm_duration = histogram(
            "scheduler_scheduling_algorithm_duration_seconds",
            "Duration of a scheduling cycle.",
            buckets=_doubling(0.001, 15),
        )
        self._pod_duration = histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "Time from a pod's entry into the queue to its binding.",
            ["attempts"],
            buckets=_doubling(0.01, 20),
        )
        self._pod_attempts = histogram(
            "scheduler_pod_scheduling_attempts", "Attempts that a bound pod has needed.", buckets=_doubling(1, 5)
        )
        self._preemptions = counter("scheduler_preemption_attempts_total", "Searches for pods to preempt.")
        self._victims = histogram("scheduler_preemption_victims", "Victims of a preemption.", buckets=_doubling(1, 7))
        self._pending = gauge("scheduler_pending_pods", "Pods in each part of the scheduling queue.", ["queue"])
        for queue in _QUEUES:
            self._pending.labels(queue)

    def attach(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._queued_ns.clear()  # each scheduler has its own clock
        for queue in _QUEUES:
            self._pending.labels(queue).set_function(partial(self._queue_length, queue))
        # rate() would miss the first increase of a series that does not start at zero.
        for profile in scheduler.frameworks:
            for result in _RESULTS:
                self._attempts.labels(result, profile)

    def scheduled(self, decision: Decision) -> None:
        self._count_attempt("scheduled", decision)
        self._pod_attempts.observe(decision.attempt)
        attempts = str(decision.attempt)
        if decision.attempt >= _MAX_ATTEMPTS_LABEL:
            attempts = f"{_MAX_ATTEMPTS_LABEL}+"
        began = self._queued_ns.pop(decision.pod.uid, decision.time_ns)
        self._pod_duration.labels(attempts).observe(self._seconds_since(began))

    def failed(self, decision: Decision, message: str) -> None:
        self._count_attempt("error" if self._is_error(decision) else "unschedulable", decision)

    def forget(self, uid: str) -> None:
        self._queued_ns.pop(uid, None)

    def enqueued(self, uid: str) -> None:
        """Note a pod's first entry into the active queue. Like upstream, this leaves out the time behind a gate."""
        kernel = cast(RealKernel, self._scheduler.state.kernel)
        self._queued_ns.setdefault(uid, kernel.real_time())

    def decided(self, decision: Decision) -> None:
        self._algorithm_duration.observe(self._seconds_since(decision.time_ns))
        if decision.post_filter or decision.victims:
            self._preemptions.inc()
        if decision.victims:
            self._victims.observe(len(decision.victims))

    def _is_error(self, decision: Decision) -> bool:
        if decision.outcome is not Outcome.SCHEDULED:
            return decision.outcome is Outcome.ERROR
        # The pod had found a node. Unless a plugin has rejected it since, its binding has failed.
        queued = self._scheduler.queue.find(decision.pod.uid)
        return queued is None or not queued.plugins

    def _count_attempt(self, result: str, decision: Decision) -> None:
        profile = decision.pod.scheduler_name
        self._attempts.labels(result, profile).inc()
        self._attempt_duration.labels(result, profile).observe(self._seconds_since(decision.time_ns))

    def _seconds_since(self, time_ns: int) -> float:
        kernel = cast(RealKernel, self._scheduler.state.kernel)
        return (kernel.real_time() - time_ns) / SECOND

    def _queue_length(self, name: str) -> int:
        # This runs in the thread of a scrape, so it must not iterate over the queue.
        queue = self._scheduler.queue
        lengths = (*queue.lengths(), queue.gated_count)
        return lengths[_QUEUES.index(name)]

"""Who ran where and when, and what else would have fitted. Uses no code of the product. Times are in seconds."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import combinations

import numpy as np

from tests.combinations.scenario import US, Job, Scenario

from .scenarios import DISCIPLINES

FIRST_DEVICE = 3
"""Amounts have a row for each node. The columns are CPU, memory, all GPUs and, if they are shared, each device."""


@dataclass(eq=False)
class Attempt:
    """An uninterrupted run of a job."""

    job: Job
    start: float
    end: float
    is_preempted: bool
    amounts: np.ndarray = field(repr=False)
    speed: float = 1


@dataclass
class Instant:
    """The state after everything that happened at one time."""

    time: float
    running: list[Attempt]
    waiting: list[Job]
    """In the policy's order."""


class Schedule:
    def __init__(self, scenario: Scenario, pods: list[dict], devices: dict[tuple[str, int], tuple[int, ...]]) -> None:
        """Read the table ``pods``. ``devices`` has the GPUs of each pod, by its name and the time of its binding."""
        self.scenario = scenario
        self.discipline = DISCIPLINES[scenario.features[0]]
        self._node_names = [node.name for node in scenario.nodes]
        most_gpus = max(node.gpus for node in scenario.nodes)
        self._capacity = np.zeros((len(scenario.nodes), FIRST_DEVICE + most_gpus), int)
        for amounts, node in zip(self._capacity, scenario.nodes, strict=True):
            amounts[: FIRST_DEVICE + node.gpus] = [node.cpu, node.memory_gib, node.gpus * 1000, *[1000] * node.gpus]
        self.attempts = self._read_attempts(pods, devices)
        times = {job.submit for job in scenario.jobs}
        for attempt in self.attempts:
            times |= {attempt.start, attempt.end}
        self.instants = [self._instant(time) for time in sorted(times)]

    def _read_attempts(self, pods: list[dict], devices: dict) -> list[Attempt]:
        jobs = {job.name: job for job in self.scenario.jobs}
        attempts = {}
        for pod in pods:
            if pod["node"] is None:
                continue
            job = jobs[pod["job"]]
            start_us = pod["t_scheduled_us"]
            key = (job.name, start_us, pod["t_end_us"])
            if key not in attempts:
                is_preempted = pod["t_finished_us"] is None
                attempts[key] = Attempt(job, start_us / US, pod["t_end_us"] / US, is_preempted, 0 * self._capacity)
            replica = job.replica(pod["replica"])
            own_devices = ()
            if self._device_count(replica):
                own_devices = devices[pod["pod"], start_us]
            attempts[key].amounts += self._pod_amounts(replica, self._node_names.index(pod["node"]), own_devices)
            attempts[key].speed = self.speed_of(attempts[key].amounts)
        return list(attempts.values())

    def _instant(self, time: float) -> Instant:
        running = self.running_at(time)
        served = {attempt.job.name for attempt in running}
        served |= {attempt.job.name for attempt in self.attempts if attempt.end <= time and not attempt.is_preempted}
        waiting = [job for job in self.scenario.jobs if job.submit <= time and job.name not in served]
        waiting.sort(key=lambda job: self.position(job, time))
        return Instant(time, running, waiting)

    def running_at(self, time: float) -> list[Attempt]:
        return [attempt for attempt in self.attempts if attempt.start <= time < attempt.end]

    def first_start(self, job: Job) -> float:
        return min(attempt.start for attempt in self.attempts if attempt.job is job)

    def work_done(self, job: Job, time: float) -> float:
        own = [attempt for attempt in self.attempts if attempt.job is job]
        return sum(max(min(attempt.end, time) - attempt.start, 0) * attempt.speed for attempt in own)

    def speed_of(self, amounts: np.ndarray) -> float:
        """Return the speed of the slowest node of a placement."""
        return min(node.speed or 1 for node, cpu in zip(self.scenario.nodes, amounts[:, 0], strict=True) if cpu)

    def estimated_left(self, job: Job, time: float) -> float:
        return max(job.estimate - self.work_done(job, time), 0)

    def rank(self, job: Job, time: float) -> tuple:
        if self.discipline.order == "left":
            return (-job.priority, self.estimated_left(job, time))
        return (-job.priority, getattr(job, self.discipline.order))

    def position(self, job: Job, time: float) -> tuple:
        """Return the rank, with ties in order of submission."""
        return (*self.rank(job, time), job.submit, job.name)

    def free_beside(self, attempts: Iterable[Attempt]) -> np.ndarray:
        return self._capacity - sum(attempt.amounts for attempt in attempts)

    def _places(self, job: Job, free: np.ndarray) -> Iterator[np.ndarray]:
        """Yield the amounts of one pod for each node and set of devices that can hold it."""
        for row, node in enumerate(self.scenario.nodes):
            if node.name in job.forbidden_nodes or free[row, 0] < job.cpu:
                continue
            for devices in combinations(range(node.gpus), self._device_count(job)):
                amounts = self._pod_amounts(job, row, devices)
                if (amounts <= free).all():
                    yield amounts

    def placements(self, job: Job, free: np.ndarray, first: int = 0) -> Iterator[np.ndarray]:
        """Yield the amounts of each way to place a job's pods, from the ``first`` on."""
        if first == job.size:
            yield 0 * free
            return
        for own in self._places(job.replica(first), free):
            for others in self.placements(job, free - own, first + 1):
                yield own + others

    def fits(self, job: Job, free: np.ndarray) -> bool:
        return next(self.placements(job, free), None) is not None

    def expected_end_in(self, attempt: Attempt, now: float) -> float:
        return self.estimated_left(attempt.job, now) / attempt.speed

    def expected_free(self, running: list[Attempt], now: float, after_s: float) -> np.ndarray:
        return self.free_beside(attempt for attempt in running if self.expected_end_in(attempt, now) > after_s)

    def expected_wait(self, job: Job, running: list[Attempt], now: float) -> float:
        """Return how long a job has to wait for the running jobs, by their estimates."""
        waits = sorted({0, *(self.expected_end_in(attempt, now) for attempt in running)})
        return next(wait for wait in waits if self.fits(job, self.expected_free(running, now, wait)))

    def _device_count(self, job: Job) -> int:
        if not self.scenario.has("shared_gpus"):
            return 0
        return -(-job.gpu_milli // 1000)

    def _pod_amounts(self, job: Job, node: int, devices: Iterable[int]) -> np.ndarray:
        amounts = 0 * self._capacity
        amounts[node, :FIRST_DEVICE] = [job.cpu, job.memory_gib, job.gpu_milli]
        for device in devices:
            amounts[node, FIRST_DEVICE + device] = min(job.gpu_milli, 1000)
        return amounts

"""The modelled scheduler over a real api-server, in real time."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from ksched._compat import renamed_argument
from ksched.cluster.clock import Clock
from ksched.cluster.scheduler.api_port import NOT_FINISHED
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common.times import format_timestamp
from ksched.errors import KschedError
from ksched.framework import Decision, SchedulerConfiguration
from ksched.framework.kubernetes.version import known_versions
from ksched.live.api import RemoteApi
from ksched.live.clock import RealClock
from ksched.live.connection import Connection
from ksched.live.events import Events
from ksched.live.leadership import Leadership
from ksched.live.rehearsal import Rehearsal
from ksched.objects import Pod
from ksched.sim.kernel import Kernel
from ksched.tables import PodView

# Decisions as lines for the terminal: where each pod goes and why, or why it waits.
_MOST_REMEMBERED = 10_000


class Lines:
    """Logs each decision. A pending pod is logged again only when its reason changes."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self._waiting: dict[str, str] = {}

    def scheduled(self, decision: Decision) -> None:
        """Log ``default/web-1 -> n3: 14 points ahead of n1 (NodeResourcesFit +14)``."""
        self._waiting.pop(decision.pod.uid, None)
        self._log(f"{decision.pod.key} -> {decision.node}: {lead(decision)}")

    def failed(self, decision: Decision, message: str) -> None:
        """Log ``default/web-2 waits: 0/3 nodes are available: ...``."""
        uid = decision.pod.uid
        if self._waiting.get(uid) == message:
            return
        if len(self._waiting) >= _MOST_REMEMBERED:
            self._waiting.clear()
        self._waiting[uid] = message
        self._log(f"{decision.pod.key} waits: {message}")

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        """Log ``default/web-1 is preempted on n3 by default/important``."""
        self._log(f"{victim.key} is preempted on {victim.pod.spec.node_name} by {preemptor.key}")


def lead(decision: Decision) -> str:
    """Describe the chosen node's lead over the next, by plugin."""
    if decision.feasible == 1 or len(decision.top) < 2:
        return "the only feasible node"
    if decision.tied > 1:
        return f"one of {decision.tied} equally good nodes"
    best, second = decision.top[:2]
    parts = {name: points - second.scores.get(name, 0) for name, points in best.scores.items()}
    most = sorted((part for part in parts.items() if part[1]), key=lambda part: -abs(part[1]))
    why = ", ".join(f"{name} {points:+d}" for name, points in most)
    ahead = best.total - second.total
    return f"{ahead} {'point' if ahead == 1 else 'points'} ahead of {second.node} ({why})"


Configure = Callable[[str | None], SchedulerConfiguration]
"""The configuration for a version of Kubernetes ("1.36"); None is ksched's default."""


class Lease(NamedTuple):
    """The location of the leader election Lease."""

    namespace: str
    name: str


@renamed_argument("tell", "log")
async def schedule(
    kubeconfig: Path | None,
    configure: Configure,
    lease: Lease | None,
    log: Callable[[str], object],
    warn: Callable[[str], object],
) -> None:
    """Schedule the pods of a cluster until the process is terminated.

    Without a ``lease`` nothing is written to the cluster. ``log`` is called with a line about each decision, ``warn``
    with one about everything that is in the way.
    """
    with suppress(NotImplementedError):  # on Windows
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, _end, asyncio.current_task())
    with first_error():
        async with Connection(kubeconfig, warn) as connection:
            configuration = configure(nearest_version(await connection.version()))
            if lease is None:
                warn("nothing is written to the cluster")
            leading = nullcontext() if lease is None else _leading(kubeconfig, lease, warn)
            async with leading, asyncio.TaskGroup() as tasks:
                clock, scheduler = start(connection, configuration, tasks, warn, writes=lease is not None)
                scheduler.recorders.append(Lines(log))
                if lease is not None:
                    events = Events(connection)
                    scheduler.recorders.append(events)
                    tasks.create_task(events.run())
                await clock.run()


@asynccontextmanager
async def _leading(kubeconfig: Path | None, lease: Lease, warn: Callable[[str], object]) -> AsyncIterator[None]:
    """Acquire and hold the lease; raise KschedError when it is lost.

    The connection is the lease's own: renewals must not wait behind bindings.
    """
    async with Connection(kubeconfig, warn) as connection:
        leadership = Leadership(connection, warn, *lease)
        await leadership.acquire()
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(leadership.keep())
                yield
        finally:
            await leadership.release()


def start(
    connection: Connection,
    configuration: SchedulerConfiguration,
    tasks: asyncio.TaskGroup,
    warn: Callable[[str], object],
    *,
    writes: bool,
) -> tuple[RealClock, Scheduler]:
    """Start a scheduler that follows the cluster behind ``connection`` while its clock runs."""
    if not writes:
        configuration = _without_pre_bind(configuration)
    kernel = Kernel()
    clock = RealClock(kernel)
    kind = RemoteApi if writes else Rehearsal
    api = kind(connection, clock, kernel, tasks, {Pod: NOT_FINISHED}, warn)
    began = format_timestamp(datetime.now(UTC))
    scheduler = Scheduler(
        kernel, api.client("ksched"), configuration, seed=0, streams=api.streams, clock=Clock(kernel, began)
    )
    scheduler.on_decision.append(lambda decision: kernel.stop())  # other tasks have their turn
    return clock, scheduler


def _without_pre_bind(configuration: SchedulerConfiguration) -> SchedulerConfiguration:
    """Adapt ``configuration`` for a cluster in which nothing provisions what PreBind plugins would wait for."""
    profiles = tuple(replace(profile, points={**profile.points, "preBind": ()}) for profile in configuration.profiles)
    return replace(configuration, profiles=profiles)


def nearest_version(text: str) -> str:
    """Return the supported Kubernetes version nearest to an api-server's ("v1.36.2")."""
    known = [int(version.name.partition(".")[2]) for version in known_versions()]
    minor = text.split(".")[1] if text.count(".") else ""
    return f"1.{min(max(int(minor), known[0]), known[-1])}" if minor.isdecimal() else f"1.{known[-1]}"


@contextmanager
def first_error() -> Iterator[None]:
    """Raise the first of the errors that end a group of tasks, alone."""
    try:
        yield
    except BaseExceptionGroup as group:
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        raise error from (None if isinstance(error, KschedError) else group)


def _end(task: asyncio.Task[None] | None) -> None:
    if task is not None:
        task.cancel()

"""The modelled scheduler over a real api-server, in real time."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple, cast

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.clock import Clock
from ksched.cluster.missing_input import warning_after_decisions
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.cluster.scheduler.scheduler_model import SchedulerModel
from ksched.common.randomness import text_key
from ksched.common.times import format_timestamp
from ksched.errors import KschedError
from ksched.framework import Decision, SchedulerConfiguration
from ksched.framework.explain.lead import describe_lead
from ksched.framework.kubernetes.version import known_versions
from ksched.live.api import Rehearsal, RemoteApi
from ksched.live.clock import RealKernel
from ksched.live.connection import Connection
from ksched.live.diagnostics import RepeatFilter, describe_with_place
from ksched.live.events import Events
from ksched.live.inputs import Attach
from ksched.live.kubeconfig import Kubeconfig
from ksched.live.leadership import Leadership, SideLoop
from ksched.live.observer import Observer, Observers
from ksched.live.parsing import Parser
from ksched.live.permissions import check_move_permissions
from ksched.live.preemption_guard import PreemptionGuard
from ksched.live.process import Process
from ksched.live.recovery import JobRecovery, RecoveringFramework
from ksched.live.shadow import ShadowComparison
from ksched.live.usage import LiveUsage
from ksched.live.watchdog import Watchdog
from ksched.objects import Pod
from ksched.objects.gpu import allowed_models
from ksched.objects.machinery.base import forget_results
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.sim.kernel import Kernel
from ksched.tables import ExpectedPod, NodeTable, PodView, SpecInfo
from ksched.tables.memo import clear_memos
from ksched.tables.remedies import LIVE

CLEAR_CACHES_S = 20
"""Every real pod has a spec object of its own, which the caches that are keyed by it keep alive."""
_COLLECT_AT_GROWTH = 1.02
_SHORTEST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 30.0


class Lines(Observer):
    """Logs each decision. A pending pod is logged again only when its reason changes."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self._waiting: dict[str, str] = {}

    def scheduled(self, decision: Decision) -> None:
        """Log ``default/web-1 -> n3: 14 points ahead of n1 (NodeResourcesFit +14)``."""
        self._waiting.pop(decision.pod.uid, None)
        self._log(f"{decision.pod.key} -> {decision.node}: {describe_lead(decision)}")

    def failed(self, decision: Decision, message: str) -> None:
        """Log ``default/web-2 waits: 0/3 nodes are available: ...``."""
        if self._waiting.get(decision.pod.uid) != message:
            self._waiting[decision.pod.uid] = message
            self._log(f"{decision.pod.key} waits: {message}")

    def forget(self, uid: str) -> None:
        """Forget a pod that was deleted."""
        self._waiting.pop(uid, None)

    def preempted(self, victim: PodView, preemptor: PodView) -> None:
        """Log ``default/web-1 is preempted on n3 by default/important``."""
        self._log(f"{victim.key} is preempted on {victim.pod.spec.node_name} by {preemptor.key}")

    def stopped(self, pod: PodView, note: str) -> None:
        """Log ``default/web-1 is evicted from n3 by Consolidate: moves to n1``."""
        self._log(f"{pod.key} is {note}")


Configure = Callable[[str | None], SchedulerConfiguration]
"""The configuration for a version of Kubernetes ("1.36"); None is ksched's default."""


class Lease(NamedTuple):
    """The location of the leader election Lease."""

    namespace: str
    name: str


async def schedule(
    kubeconfig: Path | None, configure: Configure, lease: Lease | None, process: Process, attach: Attach | None = None
) -> None:
    """Schedule the pods of a cluster until the process is terminated.

    Without a ``lease`` nothing is written to the cluster, and the log ends with a comparison with the real placements.
    """
    warn = process.warn
    observers: list[Observer] = [Lines(process.log)]
    if process.registry is not None:
        from ksched.live.metrics import RebuildMetric, SchedulerMetrics  # only these need prometheus_client

        observers += [SchedulerMetrics(process.registry), RebuildMetric(process.registry)]

    with Watchdog(warn) as watchdog, first_error():
        process.health.liveness = watchdog.liveness
        async with Connection(kubeconfig, warn) as connection, AsyncExitStack() as stack:
            configuration = configure(nearest_version(await connection.version()))
            allows_moves = True
            if lease is None:
                warn("nothing is written to the cluster")
                comparison = ShadowComparison(warn)
                observers.append(comparison)
                stack.callback(comparison.log_summary)
            else:
                allows_moves = await check_move_permissions(connection, configuration, warn)
                leadership = await stack.enter_async_context(_leading(connection.kubeconfig, lease, watchdog, process))
                connection.may_write = leadership.is_leader
                events = Events(connection)
                observers.append(events)
                tasks = await stack.enter_async_context(asyncio.TaskGroup())
                tasks.create_task(events.run())
            scheduler = LiveScheduler(
                connection,
                configuration,
                warn,
                observers,
                writes=lease is not None,
                allows_moves=allows_moves,
                attach=attach,
            )
            process.health.readiness = scheduler.readiness
            await scheduler.run()


@asynccontextmanager
async def _leading(
    kubeconfig: Kubeconfig, lease: Lease, watchdog: Watchdog, process: Process
) -> AsyncIterator[Leadership]:
    """Acquire and hold the lease; raise KschedError when it is lost.

    The lease has its own connection and thread: renewals must wait neither behind bindings nor for plugins.
    """
    connection = Connection(kubeconfig, process.warn)
    leadership = Leadership(connection, process.warn, *lease)
    process.health.readiness = leadership.readiness
    if process.registry is not None:
        from ksched.live.metrics import export_leadership

        export_leadership(process.registry, lease.name, leadership.is_leader)
    with SideLoop("lease") as side:
        await side.run(connection.__aenter__())
        try:
            await side.run(leadership.acquire())
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(side.run(leadership.keep()))
                consequence = f"a standby has to take over the lease {leadership.key}"
                with watchdog.exiting(consequence, lambda: side.run_blocking(leadership.release())):
                    yield leadership
        finally:
            await side.run(leadership.release())
            await side.run(connection.__aexit__())


class LiveScheduler:
    """A scheduler that follows the cluster behind ``connection``. Without ``writes`` it changes nothing there.

    An exception that its frameworks cannot contain may have left the cache inconsistent. The scheduler is then built
    again from the api-server's objects.
    """

    def __init__(
        self,
        connection: Connection,
        configuration: SchedulerConfiguration,
        warn: Callable[[str], object],
        observers: Sequence[Observer] = (),
        *,
        writes: bool,
        allows_moves: bool = True,
        attach: Attach | None = None,
    ) -> None:
        self._attach = attach
        self._allows_moves = allows_moves
        self._connection = connection
        self._configuration = configuration if writes else _without_pre_bind(configuration)
        self._warn = RepeatFilter(warn)
        self._warn_always = warn
        self._rebuilds = 0
        self._observers = Observers(observers, self._warn)
        self._api_type = RemoteApi if writes else Rehearsal
        self._is_rate_limited = writes and configuration.client_connection is not None
        self._parser = Parser(self._warn)
        self._usage = LiveUsage(warn)
        self._scheduler: Scheduler | None = None

    @property
    def current(self) -> Scheduler | None:
        """The scheduler, once it has listed the cluster; None until then."""
        return self._scheduler if self._scheduler is not None and self._scheduler.pods.synced else None

    def readiness(self) -> str | None:
        """Report why no pod can be scheduled now."""
        scheduler = self._scheduler  # read once, since another thread may reset it
        if scheduler is None or not scheduler.pods.synced:
            return "listing the cluster"
        if scheduler.pods.is_lost or scheduler.nodes.is_lost:
            return "the api-server is unreachable"
        return None

    async def run(self) -> None:
        """Schedule until cancelled.

        Raises:
            InputError: A plugin cannot be created, or the credentials cannot be read.
        """
        pause_s = _SHORTEST_PAUSE_S
        while True:
            began = time.monotonic()
            with suppress(_RebuildError), first_error():
                async with asyncio.TaskGroup() as tasks:
                    await self._run_once(tasks)
            is_repeated = time.monotonic() - began < _LONGEST_PAUSE_S
            pause_s = min(2 * pause_s, _LONGEST_PAUSE_S) if is_repeated else _SHORTEST_PAUSE_S
            await asyncio.sleep(pause_s)

    async def _run_once(self, tasks: asyncio.TaskGroup) -> None:
        await self._usage.poll(self._connection)  # pods may already be waiting
        tasks.create_task(self._usage.keep_polling(self._connection))
        kernel = RealKernel()
        self._usage.origin = kernel.began
        api = self._api_type(self._connection, kernel, tasks, self._parser, self._warn)
        self._scheduler = scheduler = self._build(kernel, api)
        if self._attach is not None:
            self._attach(scheduler, kernel)
        tasks.create_task(free_memory(_frameworks(scheduler)))
        try:
            with warning_after_decisions(scheduler, self._warn, LIVE):
                await kernel.run_forever()
        except Exception as error:
            self._rebuilds += 1
            self._warn_always(f"rebuilding the scheduler after {describe_with_place(error)}; rebuild {self._rebuilds}")
            self._observers.rebuilding()
            raise _RebuildError from error
        finally:
            self._scheduler = None
            await api.close()

    def _build(self, kernel: Kernel, api: RemoteApi) -> Scheduler:
        scheduler = Scheduler(
            kernel,
            api.client("ksched"),
            self._configuration,
            seed=0,
            streams=api.streams,
            config=SchedulerModel(rate_limit=self._is_rate_limited),
            clock=Clock(kernel, format_timestamp(datetime.now(UTC))),
            new_framework=partial(RecoveringFramework, warn=self._warn),
        )
        scheduler.cache.table.metrics = self._usage
        scheduler.on_decision.append(lambda decision: kernel.stop())  # other tasks have their turn
        guard = PreemptionGuard(scheduler, self._warn)
        for framework in _frameworks(scheduler):
            framework.review = guard.review
        self._connect_observers(scheduler, api)
        scheduler.recorders.append(guard)
        api.before_pods = partial(self._expect, scheduler)
        if scheduler.jobs is not None:
            scheduler.jobs.make_plan = JobRecovery(scheduler, scheduler.jobs, kernel, self._warn).plan
            scheduler.jobs.protect_workloads(allows_moves=self._allows_moves, is_real=True)
            scheduler.jobs.planner.log_warning = self._warn

        def forget(pod: Pod) -> None:
            uid = pod.metadata.uid or ""
            self._observers.forget(uid)
            guard.forget(uid)
            for framework in _frameworks(scheduler):
                framework.forget(uid)

        cast("Informer[Pod]", scheduler.pods).add_handler(on_delete=forget)
        return scheduler

    def _connect_observers(self, scheduler: Scheduler, api: RemoteApi) -> None:
        """Subscribe on behalf of all observers, so that none of their code runs unguarded in the scheduler."""
        observers = self._observers
        observers.attach(scheduler)
        scheduler.recorders.append(observers)
        scheduler.on_decision.append(observers.decided)
        for framework in _frameworks(scheduler):
            framework.on_enqueue.append(lambda pod: observers.enqueued(pod.uid))
        if isinstance(api, Rehearsal):
            api.on_pod_read.append(observers.pod_read)
        if scheduler.jobs is None:
            return
        scheduler.jobs.evictions.on_stopped.append(observers.stopped)

        # A job policy has a queue of its own before the scheduler's.
        def seen(pod: Pod) -> None:
            if pod.spec.node_name or pod.spec.scheduling_gates:
                return
            if (pod.spec.scheduler_name or DEFAULT_SCHEDULER) in scheduler.frameworks:
                observers.enqueued(pod.metadata.uid or "")

        cast("Informer[Pod]", scheduler.pods).add_handler(seen, lambda old, new: seen(new))

    def _expect(self, scheduler: Scheduler, pods: Sequence[Pod]) -> None:
        """Give plugins the pods of the cluster as the typical workload, as a replay of its dump does."""
        plugins = [plugin.name for plugin in scheduler.state.plugins() if "expect" in plugin.hooks]
        if not plugins:
            return
        expected = expected_pods(pods, scheduler.cache.table)
        for framework in _frameworks(scheduler):
            framework.expect(expected)
        noun = "pod" if len(pods) == 1 else "pods"
        for name in dict.fromkeys(plugins):
            self._warn(f"plugin {name}: expect gets the {len(pods)} {noun} that the cluster has now, and no later ones")


class _RebuildError(Exception):
    """Ends the tasks of a scheduler that has to be built again."""


def _frameworks(scheduler: Scheduler) -> list[RecoveringFramework]:
    return cast("list[RecoveringFramework]", list(scheduler.frameworks.values()))


async def free_memory(frameworks: Sequence[RecoveringFramework] = ()) -> None:
    """Clear the caches periodically, and collect garbage once the heap has grown.

    Cleared caches leave reference cycles of old objects. Python's collector counts net allocations, so at a steady
    load it reaches the oldest generation only after hours.
    """
    blocks = 0
    while True:
        await asyncio.sleep(CLEAR_CACHES_S)
        forget_results()
        clear_memos()
        text_key.cache_clear()
        for framework in frameworks:
            framework.clear_cache()
        if sys.getallocatedblocks() >= _COLLECT_AT_GROWTH * blocks:
            gc.collect()
            blocks = sys.getallocatedblocks()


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


def expected_pods(pods: Iterable[Pod], table: NodeTable) -> tuple[ExpectedPod, ...]:
    """Group running and pending pods by what they request, for the plugins' hook ``expect``."""
    examples: dict[Hashable, SpecInfo] = {}
    counts: Counter[Hashable] = Counter()
    for pod in pods:
        view = PodView(pod)
        if pod.spec.resource_claims and table.claims is not None:
            table.claims.show(view, is_placed=True)
        shape = (tuple(sorted(view.requests.items())), view.gpu, allowed_models(pod.spec), view.priority)
        examples.setdefault(shape, view.info)
        counts[shape] += 1
    return tuple(ExpectedPod(examples[shape], count) for shape, count in counts.items())

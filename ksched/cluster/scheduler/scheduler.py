"""kube-scheduler, connected to a cluster by a :class:`~ksched.cluster.scheduler.port.ClusterPort`.

This module assembles the parts, none of which knows the whole (upstream: pkg/scheduler/scheduler.go). Events fill the
cache and the queue, and the loop pops one pod at a time. Its scheduling cycle ends in a binding cycle, which runs
concurrently, or with the failure handler.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ksched.cluster.clock import Clock
from ksched.cluster.scheduler.api_port import PortOrClient, as_port
from ksched.cluster.scheduler.attempt import Considered
from ksched.cluster.scheduler.binding import BindingCycles
from ksched.cluster.scheduler.bulk_retries import BulkRetries, FailureSink
from ksched.cluster.scheduler.event_handlers import EventHandlers, pod_handlers, watch_ended_pods
from ksched.cluster.scheduler.failures import FailureHandler
from ksched.cluster.scheduler.group_cycle import GroupCycles
from ksched.cluster.scheduler.job_level import JobLevel
from ksched.cluster.scheduler.loop import SchedulingLoop
from ksched.cluster.scheduler.port import Handlers
from ksched.cluster.scheduler.schedule_one import SchedulingCycles
from ksched.cluster.scheduler.scheduler_model import SchedulerModel
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework import (
    Framework,
    QueuedPod,
    SchedulerConfiguration,
    Status,
)
from ksched.framework.diagnostics.requirements import check_scheduler_count
from ksched.framework.shortcuts import Shortcut
from ksched.sim.delays import Sampler
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams
from ksched.tables import PodView


class Scheduler:
    """One scheduler process: a framework per profile over one cache, one queue.

    ``on_decision`` is called with every :class:`~ksched.framework.Decision` once it is made and the pod that found a
    node assumed there.

    ``client`` is a ClusterPort or an api-server client. ``clock`` parses the timestamps in objects.
    ``new_framework`` creates the framework of each profile.
    """

    def __init__(
        self,
        kernel: Kernel,
        client: PortOrClient,
        configuration: SchedulerConfiguration,
        *,
        seed: int,
        streams: Streams,
        config: SchedulerModel | None = None,
        instance: int = 0,
        clock: Clock | None = None,
        new_framework: Callable[..., Framework] = Framework,
    ) -> None:
        self.config = model = config or SchedulerModel()
        self.peers: tuple[Scheduler, ...] = ()
        """The other schedulers that share the cluster's pods with this one."""
        self.client = client  # released attribute; the scheduler itself uses only the port
        self.cluster = as_port(client)
        if model.rate_limit:
            self.cluster.limit_rate(kernel, configuration.rate_limit)

        new_framework = partial(new_framework, seed=seed, tie_break=model.tie_break, algorithm=model.algorithm)
        self.state = state = SchedulerState(kernel, self.cluster, configuration, model, new_framework)
        state.other_pods.started = (clock or Clock(kernel)).parse
        check_scheduler_count(state.plugins(), model.instances)
        self.frameworks = state.frameworks
        self.cache = state.cache
        self.objects = state.objects
        self.nominator = state.nominator
        self.queue = state.queue
        self.on_decision = state.on_decision
        self.recorders = state.recorders

        self.loop = loop = SchedulingLoop(state, Sampler(model.decision, streams, "scheduler/decision"))
        loop.schedule_one = self._schedule_one
        failures = FailureHandler(state, loop, awaits_writes=model.rate_limit)
        self.bindings = BindingCycles(state, failures, loop.wake)
        self.cycles = SchedulingCycles(state, loop, self.bindings, failures)
        self._groups = self._group_cycles(failures)
        self.jobs = self._job_level(failures)

        job_events = None if self.jobs is None else self.jobs.events
        self.events = EventHandlers(state, loop.wake, job_events, instance=instance, instances=model.instances)
        self._start_watches()

    def _group_cycles(self, failures: FailureHandler) -> GroupCycles | None:
        """Create the group cycles if a profile schedules pod groups as a whole."""
        groups = self.objects.pod_groups
        has_plugin = any("placement_feasible" in plugin.hooks for plugin in self.state.plugins())
        if groups is None or not (has_plugin and self.state.features.pod_groups):
            return None
        return GroupCycles(self.state, self.loop, self.cycles, failures, groups)

    def _job_level(self, failures: FailureHandler) -> JobLevel | None:
        """Create the job level if a profile has job policies."""
        planning = [framework for framework in self.frameworks.values() if framework.at.get("jobs")]
        if not planning:
            return None
        jobs = JobLevel(self.state, self.loop, planning)
        self.loop.on_idle = jobs.trigger.resume
        self.loop.before_pop = jobs.recall_retries
        failures.on_unreserve.append(jobs.events.unreserved)
        return jobs

    def _start_watches(self) -> None:
        cluster = self.cluster
        events = self.events
        registered = self.state.registered_events.values()
        awaited = {interest.event.resource for interests in registered for interest in interests}
        cluster.watch_objects(self.objects, self.cache.table.namespaces, events.object_changed, awaited)
        self.nodes = cluster.watch_nodes(Handlers(events.node_added, events.node_updated, events.node_deleted))
        self.pods = self.state.pods = cluster.watch_pods(pod_handlers(events, self.objects.pod_groups))
        self.loop.pause_while_lost(self.nodes)
        self.loop.pause_while_lost(self.pods)
        watch_ended_pods(self.state)

    @property
    def allocates_jobs(self) -> bool:
        """Whether a job policy hands out capacity, so that only pods which fit reach the queue."""
        return self.jobs is not None and self.jobs.planner.allocates

    def retry_in_bulk(self, sink: FailureSink) -> BulkRetries | None:
        """Report repeated failures to ``sink`` instead of ``on_decision``, where they can be made in bulk."""
        if self.recorders or not Shortcut.BULK_RETRIES.is_on():
            return None
        if self.allocates_jobs:  # its plans order the retries
            return None
        retries = self.state.retries = BulkRetries(self.state, sink)
        return retries

    def omit_explanations(self) -> None:
        """Leave scores, candidates and rejections out of the decisions that find a node."""
        self.state.candidates = 0
        for framework in self.frameworks.values():
            framework.explains = False

    def close(self) -> None:
        """Release all references (:meth:`ksched.cluster.cluster.Cluster.close`)."""
        self.cluster.close()
        data = (*self.frameworks.values(), self.cache.table, self.queue, self.state.held, self.state)
        for part in (*data, self.loop, self.bindings, self.cycles, self.jobs, self.events, self):
            if part is not None:
                vars(part).clear()

    # -- a popped pod ---------------------------------------------------------------------------------------

    def _schedule_one(self, queued: QueuedPod) -> None:
        """Schedule a popped pod, unless it has been deleted in the meantime (upstream: ScheduleOne)."""
        if not self.state.still_wanted(queued.pod):
            self.queue.done(queued.pod.uid)
            self.loop.end_cycle()
        elif not self.state.dispatcher.hold(queued):
            self.decide(queued)

    def decide(self, queued: QueuedPod) -> None:
        """Run the scheduling cycle of a popped pod, or that of its group."""
        self.state.retries.gang_changed(queued.pod)
        if self._groups is not None and self._groups.belongs(queued):
            self._groups.run(queued)
        else:
            self.cycles.run(queued)

    def consider(self, queued: QueuedPod, top: int) -> Considered | None:
        """Evaluate a popped pod, keeping the ``top`` scored nodes; None if it is scheduled with its group."""
        if self._groups is not None and self._groups.belongs(queued):
            return None
        attempt = self.cycles.find_node(queued, top)
        return Considered(attempt.framework, attempt.cycle, attempt.decision)

    def conclude(self, queued: QueuedPod, considered: Considered, rejection: Status | None) -> None:
        """Run the rest of a ``considered`` cycle, whose node may have met with a ``rejection``."""
        attempt = self.cycles.new_attempt(queued, *considered)
        if rejection is not None:
            self.cycles.reject(attempt, rejection)
            return
        self.state.retries.gang_changed(queued.pod)
        self.cycles.apply(attempt)

    # -- waiting pods ---------------------------------------------------------------------------------------

    def next_change(self) -> int | None:
        """Return the earliest time (ns) at which a waiting pod may be placed without a further cluster event.

        That is now while a pod is active or in flight. Otherwise it is the end of a back-off, a Permit timeout or a
        ``cycle.retry_after``, or the periodic retry of a pod whose rejection depends on time. Retries that keep failing
        in an unchanged cluster do not count. None means never. The answer covers the ``peers`` and takes one pass over
        the pending pods.
        """
        times = [*map(self._next_attempt_time, self.queue.pending()), *(peer.next_change() for peer in self.peers)]
        times.append(None if self.jobs is None else self.jobs.next_change())
        times.append(self.state.dispatcher.next_change())
        return min((time for time in times if time is not None), default=None)

    def _next_attempt_time(self, queued: QueuedPod) -> int | None:
        state = self.state
        uid = queued.pod.uid
        now = state.kernel.now
        is_binding = self.cache.is_assumed(uid) and uid not in state.held
        if is_binding or state.evictions.is_running(uid):
            return now
        if state.progress.is_futile(queued):
            return None
        if uid in state.held:
            return state.held.deadline(uid)
        return self.queue.next_attempt(queued, now, periodic=queued.transient or queued.contended)

    def waiting_pods(self) -> list[PodView]:
        """Return the pods held by Permit, oldest first."""
        return [attempt.pod for attempt in self.state.held]

"""kube-scheduler's main loop, connected to a cluster by a :class:`~ksched.cluster.scheduler.port.ClusterPort`.

The framework makes decisions; this module times and applies them. Scheduling cycles are serial, and binding cycles run
concurrently (upstream: pkg/scheduler/scheduler.go, schedule_one.go).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from pydantic import Field, SerializerFunctionWrapHandler, model_serializer

from ksched.cluster.clock import Clock
from ksched.cluster.priorities import SCHEDULE
from ksched.cluster.scheduler.api_port import PortOrClient, as_port
from ksched.cluster.scheduler.attempt import Attempt, Considered
from ksched.cluster.scheduler.binding import BindingCycles
from ksched.cluster.scheduler.bulk_retries import BulkRetries, FailureSink
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.cluster.scheduler.event_handlers import EventHandlers, pod_handlers, watch_ended_pods
from ksched.cluster.scheduler.event_recorder import EventRecorder
from ksched.cluster.scheduler.evictions import Evictions
from ksched.cluster.scheduler.group_cycle import GroupCycles, Steps, feasibility_plugins
from ksched.cluster.scheduler.held_pods import HeldPods, OtherPods
from ksched.cluster.scheduler.job_level import JobLevel
from ksched.cluster.scheduler.port import Handlers
from ksched.cluster.scheduler.progress import RetryTracker, StallDetector
from ksched.cluster.scheduler.status_messages import StatusMessages
from ksched.common.options import Options
from ksched.framework import (
    Action,
    ClusterEvent,
    Code,
    Cycle,
    Decision,
    EventToRegister,
    Framework,
    Outcome,
    PostFilterResult,
    QueuedPod,
    QueueOptions,
    SchedulerCache,
    SchedulerConfiguration,
    SchedulingQueue,
    Status,
    TieBreak,
)
from ksched.framework.cache import node_table
from ksched.framework.decide.cached import Algorithm
from ksched.framework.decide.selection import NodeOrder
from ksched.framework.events import ASSIGNED_POD_DELETE, POD
from ksched.framework.listers import Listers
from ksched.framework.preempt.nominator import Nominator
from ksched.framework.queue.entries import NO_SLOT, Place
from ksched.framework.queue_view import OtherPodsView
from ksched.framework.quorum import coscheduling_group
from ksched.framework.requirements import check_scheduler_count
from ksched.framework.shortcuts import Shortcut
from ksched.objects import Pod
from ksched.sim.delays import Constant, Delay, Sampler
from ksched.sim.kernel import Kernel, Timer
from ksched.sim.streams import Streams
from ksched.tables import PodView

_NO_NOMINATION = PostFilterResult(Status.unschedulable(), nominated_node="")
# A preemptor waits outside the queue like a gated pod. The deletion of a victim lets it in if that helps it with the
# plugins that rejected it.
_PREEMPTION = "Preemption"
_IS_PREEMPTING = Status.unschedulable("waiting for the preemption for this pod to be finished").by(_PREEMPTION)
_AFTER_EVICTION = [EventToRegister(ClusterEvent(POD, Action.DELETE), lambda pod, old, new: False)]


class SchedulerModel(Options):
    """Scheduler options that are not part of KubeSchedulerConfiguration.

    ``decision``: the duration of one scheduling cycle; cycles run serially. ``tie_break``: how to choose among equally
    good nodes. ``candidates``: the number of top nodes in a decision record. ``queueing_hints``: let plugins decide
    whether a registered event warrants a retry (feature gate SchedulerQueueingHints; the default follows the version,
    on since 1.32). ``algorithm``: ``cached`` reuses a node's filter and score results until it changes; ``plain``
    recomputes them for every pod, as a slower check with the same results. ``instances``: the number of schedulers that
    share the pods, each with its own cache, which lags by the cluster's latencies. If two choose the same capacity, the
    kubelet rejects the second pod (OutOfcpu) and its controller replaces it. ``rate_limit``: limit the scheduler's
    requests to ``clientConnection.qps`` and ``burst`` of its configuration, and let each failed attempt wait for the
    update of the pod's status, as kube-scheduler does.
    """

    decision: Delay = Constant()
    tie_break: TieBreak = TieBreak.RANDOM
    candidates: int = 5
    queueing_hints: bool | None = None
    algorithm: Algorithm = Algorithm.CACHED
    instances: int = Field(default=1, ge=1, le=100)
    rate_limit: bool = False

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit a later addition that is unset, so that it leaves stored configurations unchanged."""
        return {key: value for key, value in dump(self).items() if value or key != "rate_limit"}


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
        self.config = config or SchedulerModel()
        self._features = features = configuration.kubernetes.features
        hints = features.scheduler_queueing_hints if self.config.queueing_hints is None else self.config.queueing_hints
        self._has_hints = hints
        self.peers: tuple[Scheduler, ...] = ()
        """The other schedulers that share the cluster's pods with this one."""
        self.cache = SchedulerCache(node_table(features))
        order = NodeOrder(self.cache.table)
        self.objects = Listers()
        self.nominator = Nominator(self.cache.table, self._is_pending)
        pods = OtherPodsView(self.cache.table)
        self.frameworks = {
            profile.scheduler_name: new_framework(
                profile,
                self.cache.table,
                seed=seed,
                tie_break=self.config.tie_break,
                algorithm=self.config.algorithm,
                order=order,
                objects=self.objects,
                nominator=self.nominator,
                pods=pods,
            )
            for profile in configuration.profiles
        }
        for framework in self.frameworks.values():
            check_scheduler_count(framework.records.values(), self.config.instances)
        first = next(iter(self.frameworks.values()))
        events = {name: found for framework in self.frameworks.values() for name, found in framework.events().items()}
        events[_PREEMPTION] = _AFTER_EVICTION
        self.queue = SchedulingQueue(
            first.queue_sort_key,
            pre_enqueue=self._pre_enqueue,
            events=events,
            options=QueueOptions(
                configuration.pod_initial_backoff_seconds,
                configuration.pod_max_backoff_seconds,
                queueing_hints=hints,
                unschedulable=configuration.kubernetes.queue.unschedulable_s,
                pop_from_backoff=features.scheduler_pop_from_backoff_q,
                errors_keep_backoff=features.errors_keep_backoff,
            ),
            order_changes=first.order_changes,
            shipped=[name for framework in self.frameworks.values() for name in framework.shipped],
        )
        pods.queue, pods.started = self.queue, (clock or Clock(kernel)).parse
        self.on_decision: list[Callable[[Decision], object]] = []
        self.recorders: list[EventRecorder] = []
        self.progress = RetryTracker()
        self.stalls = StallDetector(kernel, lambda: len(self.pods.store))
        self.retries: BulkRetries | None = None
        self.dispatcher = Dispatcher()
        self.cycle_began = 0
        """When the current pod was popped (ns); set only if decisions have a latency."""
        self._kernel = kernel
        self.client = client  # released attribute; the scheduler itself uses only the port
        self.cluster = cluster = as_port(client)
        self.messages = StatusMessages(are_refreshed=cluster.stores_conditions)
        if self.config.rate_limit:
            cluster.limit_rate(kernel, configuration.rate_limit)
        self.candidates = self.config.candidates
        self._decision_time = Sampler(self.config.decision, streams, "scheduler/decision")
        self.decides_at_once = self._decision_time.is_zero
        self._busy = False
        self._wakeup: Timer | None = None
        self._next_begin: Timer | None = None
        self.bindings = BindingCycles(self, kernel, features)
        self._held = HeldPods(kernel, self.bindings.add, self._refused)
        self.on_release = self._held.on_release
        self._others = OtherPods(self, kernel)
        self._evictions = Evictions(
            cluster, self.nominator, self._reject_victim, self.still_wanted, self.recorders, self.cache.table.node_of
        )
        self._awaited_writes = 0
        self._is_paused = False
        """Whether no cycle may begin: the cache is stale after a lost connection, or a status update is awaited."""
        self._groups = self._group_cycles()
        planning = [framework for framework in self.frameworks.values() if framework.profile.points.get("jobs")]
        self.jobs = JobLevel(self, kernel, planning) if planning else None
        awaited = {interest.event.resource for interests in events.values() for interest in interests}
        self.events = handlers = EventHandlers(self, kernel, instance=instance, has_hints=hints)
        cluster.watch_objects(self.objects, self.cache.table.namespaces, handlers.moved, awaited)
        self.nodes = cluster.watch_nodes(Handlers(handlers.node_added, handlers.node_updated, handlers.node_deleted))
        self.pods = cluster.watch_pods(pod_handlers(handlers, self.objects.pod_groups))
        for subscription in (self.nodes, self.pods):
            subscription.on_connection += (self._pause_or_resume,)
        watch_ended_pods(cluster, self.frameworks.values())

    def _group_cycles(self) -> GroupCycles | None:
        """Create the group cycles if a profile schedules pod groups as a whole."""
        groups = self.objects.pod_groups
        if (
            groups is None
            or not self._features.pod_groups
            or not any(map(feasibility_plugins, self.frameworks.values()))
        ):
            return None
        failed = partial(self._failed, in_cycle=True)
        steps = Steps(self._place, self._post_filter, self._preempt, failed, self._cycle_over, self._others)
        return GroupCycles(self, self._kernel, self._features, groups, self._decision_time, steps)

    def retry_in_bulk(self, sink: FailureSink) -> BulkRetries | None:
        """Report repeated failures to ``sink`` instead of ``on_decision``, where they can be made in bulk."""
        if Shortcut.BULK_RETRIES.is_on() and not self.recorders:
            self.retries = BulkRetries(self, self._kernel, sink)
        return self.retries

    def omit_explanations(self) -> None:
        """Leave scores, candidates and rejections out of the decisions that find a node."""
        self.candidates = 0
        for framework in self.frameworks.values():
            framework.explains = False

    def close(self) -> None:
        """Release all references (:meth:`ksched.cluster.cluster.Cluster.close`)."""
        self.cluster.close()
        parts = (*self.frameworks.values(), self.cache.table, self.queue, self.bindings, self._held)
        for part in (*parts, *filter(None, [self.jobs]), self.events, self):
            vars(part).clear()

    def _pause_or_resume(self) -> None:
        self._is_paused = self.nodes.is_lost or self.pods.is_lost or self._awaited_writes > 0
        self.wake()

    def _status_written(self, result: object, error: Exception | None) -> None:
        self._awaited_writes -= 1
        self._pause_or_resume()

    def next_change(self) -> int | None:
        """Return the earliest time (ns) at which a waiting pod may be placed without a further cluster event.

        That is now while a pod is active or in flight. Otherwise it is the end of a back-off, a Permit timeout or a
        ``cycle.retry_after``, or the periodic retry of a pod whose rejection depends on time. Retries that keep failing
        in an unchanged cluster do not count. None means never. The answer covers the ``peers`` and takes one pass over
        the pending pods.
        """
        times = [*map(self._next_attempt_time, self.queue.pending()), *(peer.next_change() for peer in self.peers)]
        times.append(None if self.jobs is None else self.jobs.next_change())
        return min((time for time in times if time is not None), default=None)

    def _next_attempt_time(self, queued: QueuedPod) -> int | None:
        uid, now = queued.pod.uid, self._kernel.now
        if self._evictions.is_running(uid) or (self.cache.is_assumed(uid) and uid not in self._held):
            return now
        if self.progress.is_futile(queued):
            return None
        if uid in self._held:
            return self._held.deadline(uid)
        return self.queue.next_attempt(queued, now, periodic=queued.transient or queued.contended)

    # -- the scheduling cycle -------------------------------------------------------------------------------

    @property
    def is_idle(self) -> bool:
        """Whether the cache is current and no scheduling cycle is running or due."""
        return not (self._busy or self._is_paused or self.queue.has_active)

    def wake(self) -> None:
        """Schedule the next cycle or the next timed flush of the queue."""
        if self._is_paused:
            return
        kernel = self._kernel
        if self.queue.has_active:
            if not self._busy:
                self._busy = True
                self._next_begin = kernel.call_at(kernel.now, self._begin_cycle, priority=SCHEDULE)
            return
        if self.jobs is not None and not self._busy:
            self.jobs.trigger.resume()
        wakeup = self.queue.next_wakeup()
        if wakeup is None:
            return
        if self._wakeup is not None:
            if self._wakeup.time <= wakeup:
                return
            self._wakeup.cancel()
        self._wakeup = kernel.call_at(max(wakeup, kernel.now), self._flush, priority=SCHEDULE)

    def _flush(self) -> None:
        self._wakeup = None
        self.queue.flush(self._kernel.now)
        self.wake()

    def _begin_cycle(self) -> None:
        self._next_cycle()
        self.run_due_cycles()

    def _end_cycle(self, queued: QueuedPod) -> None:
        self._schedule_one(queued)
        self.run_due_cycles()

    def run_due_cycles(self) -> None:
        """Run further cycles inline while no other event is due before them."""
        while self.queue.has_active and not self._busy and not self._is_paused and self._kernel.comes_next(SCHEDULE):
            self._busy = True
            self._next_cycle()
        if not self._busy:
            self.wake()

    def _next_cycle(self) -> None:
        """Pop the next pod and schedule it after the decision latency."""
        self.queue.flush(self._kernel.now)
        if self.retries is not None and self.queue.members.pods and self._kernel.comes_next(SCHEDULE):
            self.retries.run()
        queued = self.queue.pop()
        if queued is None:
            self._busy = False
        elif self.decides_at_once:
            self._schedule_one(queued)
        else:
            delay = self._decision_time()
            self.cycle_began = self._kernel.now
            self._kernel.call_at(self._kernel.now + delay, self._end_cycle, queued, priority=SCHEDULE)

    def _schedule_one(self, queued: QueuedPod) -> None:
        if not self.still_wanted(queued.pod):
            self.queue.done(queued.pod.uid)
            self._busy = False
        elif not self.dispatcher.hold(queued):
            self._decide(queued)

    def consider(self, queued: QueuedPod, top: int) -> Considered | None:
        """Evaluate a popped pod, keeping the ``top`` scored nodes; None if it is scheduled with its group."""
        if self._groups is not None and self._groups.belongs(queued):
            return None
        framework, cycle = self.cycle_of(queued)
        cycle.others = self._others
        return Considered(framework, cycle, framework.schedule(queued.pod, cycle, top=top))

    def conclude(self, queued: QueuedPod, considered: Considered | None, rejection: Status | None) -> None:
        """Run the cycle of a popped pod, or the rest of a ``considered`` one that Reserve may have rejected."""
        if considered is None or rejection is None:
            self._decide(queued, considered)
            return
        framework, cycle, decision = considered
        self._rejected(Attempt(framework, cycle, queued, decision, decision.node or "", self.bindings.post), rejection)
        for observe in self.on_decision:
            observe(decision)
        self._busy = False

    def first_cycle(self, framework: Framework, pod: PodView) -> Cycle:
        """Create the first cycle of a pod that has not been queued."""
        cycle = framework.new_cycle(pod, now=self._kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._others
        return cycle

    def fail_first(self, considered: Considered, status: Status | None) -> None:
        """Conclude such an attempt, in which the pod found no node or Reserve returned ``status``."""
        if self._next_begin is not None:
            self._next_begin.cancel()  # pods were enqueued during this attempt, and their turn comes when it is over
        self._busy = True
        self.conclude(self.queue.begin_first(considered.decision.pod, self._kernel.now), considered, status)
        self.wake()

    def _pre_enqueue(self, pod: PodView) -> Status | None:
        """Gate a pod while its preemption is running or a PreEnqueue plugin rejects it."""
        if self._evictions.is_running(pod.uid):
            return _IS_PREEMPTING
        return self.frameworks[pod.info.scheduler_name].pre_enqueue(pod)

    def still_wanted(self, pod: PodView) -> bool:
        """Return whether the pod exists and is not being deleted."""
        if pod.is_current:
            return True
        current = self.known(pod)
        if current is None:
            return False
        meta = current.metadata
        return meta.uid == pod.uid and meta.deletion_timestamp is None

    def known(self, pod: PodView) -> Pod | None:
        """Return the latest observed pod with this name."""
        return self.pods.store.get((pod.namespace, pod.name))

    def _decide(self, queued: QueuedPod, considered: Considered | None = None) -> None:
        """Run one scheduling cycle. With synchronous preemption it ends when the evictions complete."""
        if self.retries is not None and self.queue.members.pods:
            self.retries.gang_changed(queued.pod)
        if considered is None:
            if self._groups is not None and self._groups.try_schedule(queued):
                return
            framework, cycle = self.cycle_of(queued)
            if self._repeat_failure(queued, framework, cycle):
                return
            cycle.others = self._others
            decision = framework.schedule(queued.pod, cycle, top=self.candidates)
        else:
            framework, cycle, decision = considered
        attempt = Attempt(framework, cycle, queued, decision, decision.node or "", self.bindings.post)
        scheduled, tried = decision.outcome is Outcome.SCHEDULED, _NO_NOMINATION
        if scheduled:
            self._place(attempt)
        else:
            tried = self._post_filter(attempt)
            if self.retries is not None and not tried.nominated_node:
                attempt.retry_signature = self.retries.sign(attempt)
        for observe in self.on_decision:
            observe(decision)
        if scheduled or not self._preempt(attempt, tried):
            self._busy = False

    def _repeat_failure(self, queued: QueuedPod, framework: Framework, cycle: Cycle) -> bool:
        """Fail a pod without calling its plugins if their answers are known, and return whether they are."""
        known = None if self.retries is None else self.retries.repeat(queued)
        if known is None:
            return False
        decision, tried, signature = known
        attempt = Attempt(framework, cycle, queued, decision, "", self.bindings.post)
        attempt.retry_signature = signature
        for observe in self.on_decision:
            observe(decision)
        self._unschedulable(attempt, tried.nominated_node)
        self._busy = False
        return True

    def _cycle_over(self) -> None:
        self._busy = False

    def _place(self, attempt: Attempt) -> None:
        """Reserve the chosen node and proceed to Permit and the binding cycle."""
        framework, cycle, pod, node = attempt.framework, attempt.cycle, attempt.queued.pod, attempt.node
        # Reserve sees the table without the pod; devices it takes are counted from the moment the pod is assumed.
        status = framework.reserve(cycle, pod, node)
        if status is not None:
            self._rejected(attempt, status)
            return
        if cycle.claimed_devices is not None:
            cycle.devices = cycle.claimed_devices
        self.cache.assume(pod, node, cycle.devices)
        self.nominator.remove(pod.uid)
        status = framework.permit(cycle, pod, node) if framework.permits else None
        if status is None:
            self.bindings.add(attempt)
        elif status.code is Code.WAIT:
            self._held.hold(attempt)
            self.bindings.announce(attempt)
        else:
            self.unreserve(attempt, status, others_may_fit=False)

    def cycle_of(self, queued: QueuedPod) -> tuple[Framework, Cycle]:
        """Return the pod's framework and a new cycle."""
        pod = queued.pod
        framework = self.frameworks[pod.info.scheduler_name]
        return framework, framework.new_cycle(pod, now=self._kernel.now, attempt=queued.attempts)

    # -- preemption -----------------------------------------------------------------------------------------

    def _post_filter(self, attempt: Attempt) -> PostFilterResult:
        """Run PostFilter for an attempt that found no node, unless there are no nodes or Filter failed."""
        decision = attempt.decision
        if decision.outcome is Outcome.UNSCHEDULABLE and decision.nodes:
            attempt.cycle.api = self.cluster.plugin_api()
            result = attempt.framework.post_filter(attempt.cycle, attempt.pod, decision)
            attempt.post_filter_plugin = attempt.cycle.plugin
            return result
        return _NO_NOMINATION

    def _preempt(self, attempt: Attempt, tried: PostFilterResult) -> bool:
        """Evict the victims and nominate the pod; True if the scheduler has to wait for that."""
        if tried.status is not None or not tried.nominated_node:
            self._unschedulable(attempt, tried.nominated_node)
            return False
        node_name = tried.nominated_node
        self.stalls.record_preemption(attempt)
        if self._features.scheduler_async_preemption:
            requeue, done = partial(self._unschedulable, attempt, node_name), partial(self._evicted, attempt.queued)
            self._evictions.start_async(attempt.pod, node_name, tried.victims, requeue, done)
            return False

        def evicted(errors: list[Exception]) -> None:
            self._unschedulable(attempt, None if errors else node_name)
            self._busy = False
            self.wake()

        self._evictions.start(attempt.pod, node_name, tried.victims, evicted)
        return True

    def _evicted(self, queued: QueuedPod, errors: list[Exception]) -> None:
        """Retry a preemptor whose evictions failed or that missed an event while gated."""
        if errors or (queued.place is Place.GATED and queued.gate == _PREEMPTION):
            self._others.activate([queued.pod.uid])

    def _unschedulable(self, attempt: Attempt, nominated: str | None) -> None:
        decision = attempt.decision
        # No event helps against an error: it is retried after back-off.
        plugins = frozenset() if decision.outcome is Outcome.ERROR else decision.plugins
        self._failed(attempt, decision.message(), plugins, nominated, in_cycle=True)

    def _reject_victim(self, uid: str) -> bool:
        """Reject a victim that Permit holds."""
        if uid not in self._held:
            return False
        self.reject_waiting(uid, "preempted")
        return True

    def _is_pending(self, pod: PodView) -> bool:
        current = self.known(pod)
        return current is not None and not current.spec.node_name

    # -- pods held by Permit --------------------------------------------------------------------------------

    def waiting_pods(self) -> list[PodView]:
        """Return the pods held by Permit, oldest first."""
        return [attempt.pod for attempt in self._held]

    def held_by_permit(self) -> list[tuple[PodView, str]]:
        """Return the pods held by Permit with their reserved nodes."""
        return [(attempt.pod, attempt.node) for attempt in self._held]

    def allow_waiting(self, uid: str, plugin: str | None = None) -> None:
        """Release the hold of ``plugin`` (None: all plugins); the pod is bound when no hold remains."""
        self._held.allow(uid, plugin)

    def reject_waiting(self, uid: str, why: str, *, plugin: str = "") -> None:
        """Reject a held pod, on behalf of ``plugin``."""
        self._held.reject(uid, why, plugin=plugin)

    def _refused(self, attempt: Attempt, status: Status) -> None:
        self.unreserve(attempt, status)
        self.wake()

    # -- attempts that failed -------------------------------------------------------------------------------

    def unreserve(self, attempt: Attempt, status: Status, *, others_may_fit: bool = True) -> None:
        """Undo the reservation.

        ``others_may_fit``: move waiting pods, too. Upstream does so when the binding cycle fails
        (handleBindingCycleError), not when Permit rejects immediately.
        """
        pod, now = attempt.pod, self._kernel.now
        if self.retries is not None:
            self.retries.gang_changed(pod)
        attempt.framework.unreserve(attempt.cycle, pod, attempt.node)
        attempt.cycle.api = None
        self.cache.forget(pod)
        if self.jobs is not None:
            self.jobs.events.touch(self.jobs.planner.store.by_pod.get(pod.uid))
        if not others_may_fit:
            self._rejected(attempt, status)
        elif not self._has_hints:
            self.queue.move(ASSIGNED_POD_DELETE, now, old=pod.pod)
            self._rejected(attempt, status)
        else:
            self._rejected(attempt, status)
            assumed = pod.pod.replaced(spec=pod.spec.replaced(node_name=attempt.node))
            self.queue.move(ASSIGNED_POD_DELETE, now, old=assumed, check=partial(self._is_helped, attempt))

    def _is_helped(self, attempt: Attempt, other: PodView, _: object) -> bool:
        """Return whether the pending pod ``other`` may use the capacity that ``attempt`` releases.

        Upstream requeues all other pods. Capacity released by a failed gang was free before, so it helps only pods
        outside the gang that were tried in between. Otherwise two gangs that do not fit would requeue each other
        forever.
        """
        pod = attempt.queued.pod
        is_alone = pod.gang_min == 1 and coscheduling_group(self.objects, pod) is None
        if is_alone or other.uid == pod.uid:
            return other.uid != pod.uid
        queued = self.queue.find(other.uid)
        tried_since = queued is not None and queued.cycle > attempt.queued.cycle
        return tried_since and other.start_unit != pod.start_unit

    def is_contended(self, pod: PodView) -> bool:
        """Return whether capacity that the pod might use is reserved for pods that are nominated or held by Permit."""
        return bool(self._held) or self.nominator.concerns(pod)

    def _rejected(self, attempt: Attempt, status: Status) -> None:
        plugins = frozenset({status.plugin}) if status.rejected and status.plugin else frozenset()
        self._failed(attempt, "; ".join(status.reasons), plugins, "", is_error=status.code is Code.ERROR)

    def _failed(
        self,
        attempt: Attempt,
        message: str,
        plugins: frozenset[str],
        nominated: str | None,
        *,
        is_error: bool = False,
        in_cycle: bool = False,
    ) -> None:
        """Queue the pod again and write the reason to its status (upstream: handleSchedulingFailure).

        ``nominated``: the node the pod is nominated to from now on, "" for none, None for no change.
        ``in_cycle``: the scheduling cycle failed, not the binding cycle, which runs concurrently.
        ``is_error``: an error ended the attempt after a node was chosen.
        """
        pod = attempt.pod
        if not pod.is_current:
            current = self.known(pod)
            if current is None or current.metadata.uid != pod.uid or current.spec.node_name:
                self.queue.done(pod.uid)
                return
            if current is not pod.pod:
                attempt.queued.pod = PodView(current)
        queued, now = attempt.queued, self._kernel.now
        self.progress.record_failure(attempt, plugins, now, contended=self.is_contended(pod))
        self.stalls.record_failure(attempt, plugins, message, self.progress.version)
        reason = "SchedulerError" if is_error or attempt.decision.outcome is Outcome.ERROR else "Unschedulable"
        if attempt.cycle.awaits_admission:
            reason = "SchedulingGated"
        needs_write = (
            not self.cluster.stores_conditions
            or attempt.announced
            or self.messages.needs_write(queued, reason, message, nominated)
        )
        queued.reported = hash(message)
        self.queue.requeue(
            queued, now, plugins=plugins, retry_at=attempt.cycle.retry_at, signature=attempt.retry_signature
        )
        if self.retries is not None and queued.slot != NO_SLOT:
            self.retries.joined(queued)
        self.nominator.add(attempt.pod, nominated)
        for recorder in self.recorders:
            recorder.failed(attempt.decision, message)
        if not needs_write:
            return
        if in_cycle and self.config.rate_limit:
            self._awaited_writes += 1
            self._is_paused = True
            self.cluster.report_unschedulable(attempt.pod, reason, message, nominated, self._status_written)
        else:
            self.cluster.report_unschedulable(attempt.pod, reason, message, nominated)

"""Scheduling cycles that decide all pods of a group together.

Each pod is tried with the earlier ones assumed on their nodes. If the plugins accept the group, all pods that found a
node are bound; otherwise nothing stays reserved. Upstream: pkg/scheduler/schedule_one_podgroup.go, since v1.36.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field

from ksched.cluster.priorities import SCHEDULE
from ksched.cluster.scheduler.attempt import Attempt
from ksched.cluster.scheduler.failures import FailureHandler
from ksched.cluster.scheduler.held_pods import DeferredActivations
from ksched.cluster.scheduler.loop import SchedulingLoop
from ksched.cluster.scheduler.schedule_one import SchedulingCycles
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework import Decision, Framework, Outcome, PostFilterResult, QueuedPod, Rejection, Status
from ksched.framework.binding_cycle import failure
from ksched.framework.groups.group_placement import GroupPlacementPlugins
from ksched.framework.pod_groups import (
    PLACEMENT,
    GroupName,
    PlacementProgress,
    PodGroupAssignments,
    PodGroupInfo,
    PodGroups,
)
from ksched.framework.signing import sign_pod
from ksched.framework.status import Code
from ksched.objects import Condition, PodGroup
from ksched.objects.machinery.meta import condition_of
from ksched.tables import NodeView

_PREEMPTING = "pod group is waiting for preemption to complete"


@dataclass(slots=True)
class _Trial:
    """The result of simulating a group on one placement."""

    placement: str
    nodes: frozenset[str] | None
    post_filters: bool = True
    """Whether PostFilter is run for pods that find no node."""
    evicts_for_all: bool = False
    """Whether one PostFilter result preempts for the whole group, so that no further pod is tried."""
    attempts: list[Attempt] = field(default_factory=list)
    status: Status | None = None
    """The reason the group cannot start there."""
    evictions: dict[str, PostFilterResult] = field(default_factory=dict)
    """Preemption results by pod uid."""
    hopeless: dict[Hashable, Decision] = field(default_factory=dict)
    """Failed decisions by signature, since the last successful placement."""

    @property
    def assignments(self) -> dict[str, str]:
        return {attempt.pod.uid: attempt.node for attempt in self.attempts if attempt.node}


class GroupCycles:
    """The pod groups of one scheduler whose profiles have a PlacementFeasible plugin."""

    def __init__(
        self,
        state: SchedulerState,
        loop: SchedulingLoop,
        cycles: SchedulingCycles,
        failures: FailureHandler,
        groups: PodGroups,
    ) -> None:
        self._state = state
        self._kernel = state.kernel
        self._loop = loop
        self._cycles = cycles
        self._failures = failures
        self._groups = groups
        self._condition = state.features.texts.pod_group_scheduled
        self._placements = {name: GroupPlacementPlugins(f.profile, f.records) for name, f in state.frameworks.items()}
        self._feasibility_plugins = {
            name: framework.with_hook("placement_feasible") for name, framework in state.frameworks.items()
        }
        self._activations = DeferredActivations()

    def run(self, queued: QueuedPod) -> None:
        """Run the cycle of the group to which a popped pod :meth:`belongs`."""
        name = GroupName.of(queued.pod)
        assert name is not None
        members = self._members(name, queued)
        delay = 0
        if not self._state.decides_at_once:  # the time for the first pod has passed already
            delay = sum(self._loop.decision_time() for _ in members[1:])
        if delay:
            self._kernel.call_at(self._kernel.now + delay, self._decide_late, name, members, priority=SCHEDULE)
        else:
            self._decide(name, members)

    def belongs(self, queued: QueuedPod) -> bool:
        """Return whether the pod is scheduled together with its group."""
        return GroupName.of(queued.pod) is not None and bool(self._feasibility_plugins[queued.pod.scheduler_name])

    def _members(self, name: GroupName, first: QueuedPod) -> list[QueuedPod]:
        """Pop the group's pods from the queue, ordered by priority and then by age."""
        queue = self._state.queue
        # Ties keep one order: if the pods took turns at being rejected, each turn would reset their back-off.
        uids = dict.fromkeys([*self._groups.pods_of(name).without_node(), first.pod.uid])
        members = [first if uid == first.pod.uid else queue.take(uid) for uid in uids]
        return sorted(filter(None, members), key=lambda queued: (-queued.pod.priority, queued.first_seen))

    def _decide_late(self, name: GroupName, members: list[QueuedPod]) -> None:
        self._decide(name, members)
        self._loop.wake()

    def _decide(self, name: GroupName, members: list[QueuedPod]) -> None:
        state = self._state
        wanted = []
        for queued in members:
            if state.still_wanted(queued.pod):
                wanted.append(queued)
            else:
                state.queue.done(queued.pod.uid)
        if wanted:
            try:
                trial = self._best_trial(self._info(name, wanted), wanted)
            except Exception as error:
                trial = _Trial("", None, status=state.frameworks[wanted[0].pod.scheduler_name].recover(error))
            if trial.status is None and not trial.evictions:
                self._start(trial)
                self._report(name, "True", "Scheduled", "")
            else:
                self._requeue_all(trial, wanted)
                rejection = trial.status or Status.unschedulable(_PREEMPTING)
                reason = "SchedulerError" if rejection.code is Code.ERROR else "Unschedulable"
                self._report(name, "False", reason, "; ".join(rejection.reasons))
        activated, self._activations.uids = self._activations.uids, []
        decided = {queued.pod.uid for queued in members}
        state.queue.activate(uid for uid in activated if uid not in decided)
        self._loop.end_cycle()

    def _info(self, name: GroupName, members: Sequence[QueuedPod]) -> PodGroupInfo:
        pods = tuple(queued.pod for queued in members)
        leaving = self._state.objects.gangs.leaving(pods[0])
        nodes = {uid: node for uid, node in self._groups.pods_of(name).nodes.items() if uid not in leaving}
        return PodGroupInfo(name, pods, nodes, self._state.frameworks[pods[0].scheduler_name].preempts_any_priority)

    # -- finding nodes for all ------------------------------------------------------------------------------

    def _best_trial(self, group: PodGroupInfo, members: Sequence[QueuedPod]) -> _Trial:
        """Return the best placement on which the group can start, or the first that was tried if there is none."""
        framework, cycle = self._state.cycle_of(members[0])
        schedulers = {queued.pod.scheduler_name for queued in members}
        if len(schedulers) > 1:
            text = f"all pods in a single pod group should have the same .spec.schedulerName set: {sorted(schedulers)}"
            return _Trial("", None, status=Status.error(text))
        placements = self._placements[framework.profile.scheduler_name]
        generated = placements.generate(cycle, group)
        if isinstance(generated, Status):
            return _Trial("", None, status=generated)
        trials = self._try_all(generated, framework, group, members)
        good = [trial for trial in trials if trial.status is None]
        if not good:
            first = trials[0]
            if len(trials) > 1 and first.status is not None:
                reasons = "; ".join(first.status.reasons)
                text = f"0/{len(trials)} placements are available, first placement status: {reasons}"
                first.status = Status(first.status.code, (text,), first.status.plugin)
            return first
        table = self._state.cache.table
        offered = [
            PodGroupAssignments(
                trial.placement,
                NodeView(table, None if trial.nodes is None else [table.index[name] for name in sorted(trial.nodes)]),
                trial.assignments,
            )
            for trial in good
        ]
        return good[placements.best(cycle, group, offered)]

    def _try_all(
        self,
        placements: Mapping[str, frozenset[str] | None],
        framework: Framework,
        group: PodGroupInfo,
        members: Sequence[QueuedPod],
    ) -> list[_Trial]:
        """Try the placements. A plugin that evicts for a whole group relies on it, so that ends the search."""
        if group.needs_post_filter and len(placements) > 1:
            trials = [_Trial(name, nodes, post_filters=False) for name, nodes in placements.items()]
            if free := [trial for trial in trials if self._try(trial, framework, group, members).status is None]:
                return free
        trials = [_Trial(name, nodes) for name, nodes in placements.items()]
        for trial in trials:
            if self._try(trial, framework, group, members).evicts_for_all:
                return [trial]
        return trials

    def _try(self, trial: _Trial, framework: Framework, group: PodGroupInfo, members: Sequence[QueuedPod]) -> _Trial:
        """Simulate placing the pods in order, then restore the table and the plugins."""
        state, nominator = self._state, self._state.nominator
        nominated = {pod.uid: node for pod in group.pods if (node := nominator.node_of(pod.uid)) is not None}
        with state.cache.table.fork():
            try:
                self._attempt_all(trial, group, members)
            finally:
                for attempt in reversed(trial.attempts):
                    if attempt.node:
                        framework.unreserve(attempt.cycle, attempt.pod, attempt.node)
                        attempt.cycle.devices = attempt.cycle.claimed_devices = None
        for pod in group.pods:
            if pod.uid in nominated:
                nominator.add(pod, nominated[pod.uid])
        return trial

    def _attempt_all(self, trial: _Trial, group: PodGroupInfo, members: Sequence[QueuedPod]) -> None:
        progress = PlacementProgress(len(group.nodes), len(members))
        trial.status = status = self._check_feasible(trial, group, members[0], progress)
        for queued in members:
            if status is not None and status.code is not Code.WAIT:
                break
            attempt = self._attempt(trial, queued)
            trial.attempts.append(attempt)
            if trial.evicts_for_all:
                trial.status = None
                break
            if attempt.decision.outcome is Outcome.ERROR:
                reason = f"failed to schedule other pod from a pod group: {attempt.decision.message()}"
                trial.status = Status.error(reason)
                break
            progress = PlacementProgress(progress.scheduled + bool(attempt.node), progress.remaining - 1)
            trial.status = status = self._check_feasible(trial, group, queued, progress)

    def _attempt(self, trial: _Trial, queued: QueuedPod) -> Attempt:
        """Simulate one pod and assume it on its selected or nominated node."""
        state, table = self._state, self._state.cache.table
        framework, cycle = state.cycle_of(queued)
        if trial.nodes is not None:
            cycle.state[PLACEMENT] = trial.nodes
        cycle.others = self._activations
        signature = sign_pod(framework.deciding, queued.pod)
        if signature in trial.hopeless:
            same = trial.hopeless[signature].of(queued.pod, cycle.attempt)
            return self._cycles.new_attempt(queued, framework, cycle, same)
        decision = framework.schedule(queued.pod, cycle, top=state.candidates)
        attempt = self._cycles.new_attempt(queued, framework, cycle, decision)
        if decision.outcome is Outcome.UNSCHEDULABLE and trial.post_filters:
            tried = self._cycles.post_filter(attempt)
            if signature is not None and tried.status is not None:
                trial.hopeless[signature] = decision
            if tried.status is None and tried.nominated_node:
                trial.evictions[queued.pod.uid] = tried
                if tried.for_whole_job:
                    trial.evicts_for_all = True
                    return attempt
                attempt.node = tried.nominated_node
                for victim in tried.victims:
                    table.remove_pod(victim.uid)
        if attempt.node:
            status = framework.reserve(cycle, queued.pod, attempt.node)
            if status is None:
                trial.hopeless.clear()
                state.nominator.remove(queued.pod.uid)
                devices = cycle.devices if cycle.claimed_devices is None else cycle.claimed_devices
                table.add_pod(queued.pod, attempt.node, devices)
            else:
                trial.evictions.pop(queued.pod.uid, None)
                attempt.node = ""
                attempt.decision = rejected(decision, status)
        return attempt

    def _check_feasible(
        self, trial: _Trial, group: PodGroupInfo, queued: QueuedPod, progress: PlacementProgress
    ) -> Status | None:
        """Run PlacementFeasible: None if the group may start, WAIT if not yet, otherwise the rejection."""
        waiting: Status | None = None
        framework, cycle = self._state.cycle_of(queued)
        if trial.nodes is not None:
            cycle.state[PLACEMENT] = trial.nodes
        for plugin in self._feasibility_plugins[framework.profile.scheduler_name]:
            cycle.plugin = plugin.name
            result = plugin.call("placement_feasible", cycle, group, progress)
            status = None if result is None else failure(plugin, "placement_feasible", result)
            if status is not None and status.code is not Code.WAIT:
                return status
            waiting = waiting or status
        return waiting

    # -- applying the result --------------------------------------------------------------------------------

    def _start(self, trial: _Trial) -> None:
        """Place all pods that found a node. The others wait for another turn of the group."""
        for attempt in trial.attempts:
            if attempt.node:
                attempt.cycle.others = self._cycles.others
                self._cycles.reserve_and_permit(attempt)
            else:
                self._failures.requeue(attempt, attempt.decision.message(), attempt.decision.plugins, "")
            self._state.publish(attempt.decision)

    def _requeue_all(self, trial: _Trial, members: Sequence[QueuedPod]) -> None:
        """Requeue all pods of a group that does not fit or must preempt first."""
        known = {attempt.pod.uid: attempt for attempt in trial.attempts}
        awaits_admission = any(attempt.cycle.awaits_admission for attempt in trial.attempts)
        for queued, signature in zip(members, self._retry_signatures(trial, members), strict=True):
            attempt = known.get(queued.pod.uid) or self._untried(queued)
            attempt.retry_signature = signature
            attempt.cycle.awaits_admission = awaits_admission
            if trial.status is None and queued.pod.uid in trial.evictions:
                self._cycles.preempt(attempt, trial.evictions[queued.pod.uid])
            elif trial.status is not None or not attempt.node:
                self._refuse(attempt, trial.status or Status.unschedulable(_PREEMPTING))
            else:
                attempt.decision = rejected(attempt.decision, Status.unschedulable(_PREEMPTING))
                self._failures.requeue(attempt, _PREEMPTING, frozenset(), attempt.node)
            # A retry records decisions only for the first pod and those that were tried.
            if attempt.decision.attempt == 1 or queued.pod.uid in known or queued is members[0]:
                self._state.publish(attempt.decision)

    def _retry_signatures(self, trial: _Trial, members: Sequence[QueuedPod]) -> list[Hashable | None]:
        if trial.attempts or trial.status is None:
            return [None] * len(members)
        first = self._untried(members[0])
        return self._state.retries.sign_group(first.cycle, members, rejected(first.decision, trial.status))

    def _refuse(self, attempt: Attempt, status: Status) -> None:
        """Requeue a pod with its own reason if it found no node, otherwise with the group's and a back-off."""
        decision = attempt.decision
        own = decision.outcome is not Outcome.SCHEDULED and decision.rejections and not attempt.node
        if not own:
            attempt.decision = decision = rejected(decision, status)
        plugins = decision.plugins if own and decision.outcome is Outcome.UNSCHEDULABLE else frozenset()
        self._failures.requeue(attempt, decision.message() if own else "; ".join(status.reasons), plugins, "")

    def _untried(self, queued: QueuedPod) -> Attempt:
        framework, cycle = self._state.cycle_of(queued)
        n = self._state.cache.table.n
        decision = Decision(queued.pod, Outcome.UNSCHEDULABLE, cycle.now, cycle.attempt, n, 0)
        return self._cycles.new_attempt(queued, framework, cycle, decision)

    def _report(self, name: GroupName, status: str, reason: str, message: str) -> None:
        """Update the PodGroup's scheduled condition; True is final (upstream: updatePodGroupCondition)."""
        group = self._state.objects.get(PodGroup, name.namespace, name.name)
        if group is None or name.workload:
            return
        known = condition_of(group.status.conditions, self._condition)
        if known is not None and (known.status == "True" or (known.reason, known.message) == (reason, message)):
            return
        new = Condition(type=self._condition, status=status, reason=reason, message=message)
        self._state.cluster.report_group(group, new)


def rejected(decision: Decision, status: Status) -> Decision:
    """Return the decision for an attempt that failed because of its group."""
    outcome = Outcome.UNSCHEDULABLE if status.rejected or status.code is Code.WAIT else Outcome.ERROR
    record = Decision(decision.pod, outcome, decision.time_ns, decision.attempt, decision.nodes, decision.evaluated)
    record.pre_filter_reasons = status.reasons
    record.rejections = tuple(
        Rejection(status.plugin, reason, decision.nodes, status.code is Code.UNSCHEDULABLE) for reason in status.reasons
    )
    return record

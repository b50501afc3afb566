"""The scheduling cycle of one pod: find a node and reserve it, or else preempt (upstream: schedule_one.go)."""

from __future__ import annotations

from functools import partial

from ksched.cluster.scheduler.attempt import Attempt
from ksched.cluster.scheduler.binding import BindingCycles
from ksched.cluster.scheduler.failures import FailureHandler
from ksched.cluster.scheduler.held_pods import OtherPods
from ksched.cluster.scheduler.loop import SchedulingLoop
from ksched.cluster.scheduler.state import PREEMPTION_GATE, SchedulerState
from ksched.framework import Code, Cycle, Decision, Framework, Outcome, PostFilterResult, QueuedPod, Status
from ksched.framework.queue.entries import Place

_NO_NOMINATION = PostFilterResult(Status.unschedulable(), nominated_node="")


class SchedulingCycles:
    """Lets the framework decide, and applies its decisions. The cycles of pod groups use the same steps."""

    def __init__(
        self, state: SchedulerState, loop: SchedulingLoop, bindings: BindingCycles, failures: FailureHandler
    ) -> None:
        self.others = OtherPods(state.kernel, state.held, loop.activate)
        self._state = state
        self._loop = loop
        self._bindings = bindings
        self._failures = failures

    def run(self, queued: QueuedPod) -> None:
        """Run the scheduling cycle of a popped pod."""
        if not self._repeat_failure(queued):
            attempt = self.find_node(queued, self._state.candidates)
            self.apply(attempt)

    def find_node(self, queued: QueuedPod, top: int) -> Attempt:
        """Filter and score the nodes, and keep the ``top`` ones in the decision (upstream: SchedulePod)."""
        framework, cycle = self._state.cycle_of(queued)
        cycle.others = self.others
        decision = framework.schedule(queued.pod, cycle, top=top)
        return self.new_attempt(queued, framework, cycle, decision)

    def new_attempt(self, queued: QueuedPod, framework: Framework, cycle: Cycle, decision: Decision) -> Attempt:
        """Create the attempt in which a decision was made."""
        return Attempt(framework, cycle, queued, decision, decision.node or "", self._bindings.post)

    def apply(self, attempt: Attempt) -> None:
        """Carry out a decision, and end the cycle."""
        state = self._state
        if attempt.decision.outcome is Outcome.SCHEDULED:
            self.reserve_and_permit(attempt)
            state.publish(attempt.decision)
            self._loop.end_cycle()
            return

        result = self.post_filter(attempt)
        if not result.nominated_node:
            attempt.retry_signature = state.retries.sign(attempt)
        # The decision now names its victims, and listeners must still find them on their nodes.
        state.publish(attempt.decision)
        if result.status is None and result.nominated_node:
            is_blocking = self.preempt(attempt, result)
            if is_blocking:
                return
        else:
            self._failures.unschedulable(attempt, result.nominated_node)
        self._loop.end_cycle()

    def reject(self, attempt: Attempt, status: Status) -> None:
        """Requeue a pod whose node was refused before anything was reserved, and end the cycle."""
        self._failures.rejected(attempt, status)
        self._state.publish(attempt.decision)
        self._loop.end_cycle()

    # -- the pod has found a node ---------------------------------------------------------------------------

    def reserve_and_permit(self, attempt: Attempt) -> None:
        """Assume the pod on its node, and hand it to a binding cycle once Permit allows that."""
        state = self._state
        framework = attempt.framework
        cycle = attempt.cycle
        pod = attempt.queued.pod

        # Reserve sees the table without the pod; devices it takes are counted from the moment the pod is assumed.
        status = framework.reserve(cycle, pod, attempt.node)
        if status is not None:
            self._failures.rejected(attempt, status)
            return
        if cycle.claimed_devices is not None:
            cycle.devices = cycle.claimed_devices

        # The next cycle does not wait for the binding, so the cache counts the pod now.
        state.cache.assume(pod, attempt.node, cycle.devices)
        state.nominator.remove(pod.uid)

        status = framework.permit(cycle, pod, attempt.node)
        if status is None:
            self._bindings.add(attempt)
        elif status.code is Code.WAIT:
            state.held.hold(attempt, self._bindings.add, self._refused)
            self._bindings.announce(attempt)
        else:  # no other pod has seen the reservation, so none is retried
            self._failures.unreserve(attempt)
            self._failures.rejected(attempt, status)

    def _refused(self, attempt: Attempt, status: Status) -> None:
        self._failures.binding_failed(attempt, status)
        self._loop.wake()

    # -- the pod has found none -----------------------------------------------------------------------------

    def post_filter(self, attempt: Attempt) -> PostFilterResult:
        """Run PostFilter, unless there are no nodes or the attempt has ended in an error."""
        decision = attempt.decision
        if decision.outcome is not Outcome.UNSCHEDULABLE or not decision.nodes:
            return _NO_NOMINATION
        attempt.cycle.api = self._state.cluster.plugin_api()
        result = attempt.framework.post_filter(attempt.cycle, attempt.pod, decision)
        attempt.post_filter_plugin = attempt.cycle.plugin
        return result

    def preempt(self, attempt: Attempt, result: PostFilterResult) -> bool:
        """Evict the victims and nominate the pod. Return whether the cycle lasts until they are evicted."""
        state = self._state
        node_name = result.nominated_node
        assert node_name
        state.stalls.record_preemption(attempt)
        if state.features.scheduler_async_preemption:
            requeue = partial(self._failures.unschedulable, attempt, node_name)
            done = partial(self._end_async_preemption, attempt.queued)
            state.evictions.start_async(attempt.pod, node_name, result.victims, requeue, done)
            return False
        state.evictions.start(attempt.pod, node_name, result.victims, partial(self._end_preemption, attempt, node_name))
        return True

    def _end_preemption(self, attempt: Attempt, node_name: str, errors: list[Exception]) -> None:
        self._failures.unschedulable(attempt, None if errors else node_name)
        self._loop.end_cycle()
        self._loop.wake()

    def _end_async_preemption(self, queued: QueuedPod, errors: list[Exception]) -> None:
        """Retry a preemptor whose evictions failed or that missed an event while gated."""
        if errors or (queued.place is Place.GATED and queued.gate == PREEMPTION_GATE):
            self._loop.activate([queued.pod.uid])

    def _repeat_failure(self, queued: QueuedPod) -> bool:
        """Shortcut: fail a pod without calling its plugins if their answers are known. Return whether they are."""
        known = self._state.retries.repeat(queued)
        if known is None:
            return False
        framework, cycle = self._state.cycle_of(queued)
        attempt = self.new_attempt(queued, framework, cycle, known.decision)
        attempt.retry_signature = known.signature
        self._state.publish(known.decision)
        self._failures.unschedulable(attempt, known.nominated_node)
        self._loop.end_cycle()
        return True

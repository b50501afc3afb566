"""Record the attempts of the table loop that find no node.

Most of them are *shortages*: no node has the resources. Their repeats are only counted. Without stored decisions,
all shortages of a template share one decision, so only the first calls the filters.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable

import numpy as np

from ksched.cluster.scheduler.progress import depends_on_time
from ksched.cluster.scheduler.state import SchedulerState
from ksched.framework import Decision, Framework, Outcome
from ksched.framework.decide.evaluation import Rejected
from ksched.framework.signing import RetrySigner
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod, resource_filter
from ksched.runs.direct.loop.waiting import LoopQueue
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.recorder import Recorder
from ksched.tables import Memo
from ksched.tables.arrays import IntArray

_FREE_CYCLES = 2000
_CYCLES_PER_POD = 8
"""With more failed cycles than this, retrying equal pods in bulk outweighs what the loop saves."""
_NEEDS_TIMERS = "a plugin returns an error or an empty set of nodes, or calls cycle.retry_after"


class FailedAttempts:
    """Tells the ``recorder`` of failed attempts, and ``waiting`` of their causes."""

    def __init__(self, jobs: TableJobs, waiting: LoopQueue, state: SchedulerState, recorder: Recorder) -> None:
        self._jobs = jobs
        self._framework = jobs.framework
        self._waiting = waiting
        self._state = state
        self._recorder = recorder
        self._log = recorder.failures
        self._shortages: Memo[Hashable, Decision] = Memo()
        """An example for each template."""
        self._number_in_log = np.zeros(jobs.pod_count, dtype=np.int64)
        self._rejecting: list[tuple[str, ...] | None] = [None] * jobs.pod_count
        """That of each pod's last recorded choice. While it stays the same, so does the cause."""
        self._only_fit = (resource_filter(jobs.framework)[0].name,)
        self._cycles = 0
        signer = RetrySigner(jobs.framework)
        examples = [template.example for template in jobs.templates]
        self._can_retry_in_bulk = not signer.undeclared and all(map(signer.avoids_blocking_plugins, examples))

    def record(self, pod: TablePod, choice: Rejected) -> None:
        """Record an attempt that has called plugins."""
        cycle = choice.evaluation.cycle
        if cycle.retry_at is not None:
            leave_table_loop(_NEEDS_TIMERS)
        is_repeat = choice.rejecting is not None and choice.rejecting == self._rejecting[pod.number]
        if is_repeat and not (self._recorder.decisions.stores_repeats or cycle.clock_readers):
            self._log.count_repeats(self._number_in_log[pod.number : pod.number + 1])
            self._waiting.waits_for_time[pod.number] = False
        else:
            self._record_decision(pod, choice)
        if cycle.attempt > 1 and not self._waiting.lacks_resources[pod.number]:
            self._state.progress.single_retries += 1
            self._spend(self._can_retry_in_bulk)

    def _record_decision(self, pod: TablePod, choice: Rejected) -> None:
        passed_pre_filter = choice.status is None and not choice.evaluation.outcome.narrowing
        is_shortage = choice.rejecting == self._only_fit or (passed_pre_filter and not self._jobs.fits_somewhere(pod))
        # A pod that still waits at the end gets a new reason then, unless a PreFilter plugin names its nodes.
        may_keep_reason = self._jobs.run_ns[pod.number] == NEVER or pod.template.needs_pre_filter
        if is_shortage and not (may_keep_reason or self._recorder.keeps_decisions):
            decision = self._shortage(pod, choice)
        else:
            decision = self._explain(choice)
        self._log.record(decision)
        if decision.attempt == 1:
            self._number_in_log[pod.number] = self._log.pod_number(pod)

        cycle = choice.evaluation.cycle
        self._rejecting[pod.number] = choice.rejecting
        self._waiting.set_cause(pod.number, decision.plugins)
        self._waiting.lacks_resources[pod.number] = is_shortage and not pod.template.needs_pre_filter
        self._waiting.waits_for_time[pod.number] = depends_on_time(self._framework, cycle, decision.plugins)

    def record_refusal(self, pod: TablePod, refuse: Callable[[], Rejected], *, needs_freed_node: bool) -> None:
        """Record that a pod's gang has no room. Only the first such attempt needs the result of ``refuse``."""
        if pod.earlier_attempts:
            self.record_shortages(np.array([pod.number]))
            return
        decision = self._explain(refuse())
        self._log.record(decision)
        self._number_in_log[pod.number] = self._log.pod_number(pod)
        self._waiting.set_cause(pod.number, decision.plugins)
        self._waiting.lacks_resources[pod.number] = needs_freed_node

    def record_shortages(self, pods: IntArray) -> None:
        """Record a further attempt of some pods that still lack resources, given their numbers."""
        if self._recorder.decisions.stores_repeats:
            leave_table_loop("waiting pods are retried, and every attempt is stored")
        self._log.count_repeats(self._number_in_log[pods])

    def _shortage(self, pod: TablePod, choice: Rejected) -> Decision:
        example = self._shortages.get(pod.template.example)
        if example is None:
            example = self._shortages[pod.template.example] = self._explain(choice)
        cycle = choice.evaluation.cycle
        decision = example.of(pod, cycle.attempt)
        decision.time_ns = cycle.time_ns
        return decision

    def _explain(self, choice: Rejected) -> Decision:
        if self._jobs.may_preempt(choice.evaluation.pod):
            leave_table_loop("a pod finds no node, and may preempt others")
        decision = explained(self._framework, choice, self._recorder)
        if not decision.plugins:  # it is retried after its back-off
            leave_table_loop(_NEEDS_TIMERS)
        return decision

    def _spend(self, cycles: int) -> None:
        """Count work that bulk retries would save."""
        self._cycles += cycles
        if self._cycles > _FREE_CYCLES + _CYCLES_PER_POD * len(self._recorder.pods):
            leave_table_loop("many pods wait, and can be retried in bulk")


def explained(framework: Framework, choice: Rejected, recorder: Recorder) -> Decision:
    """Return the record of an attempt that found no node, and in which no plugin can make room."""
    decision = framework.decision(choice)
    if decision.outcome is Outcome.ERROR:
        leave_table_loop(_NEEDS_TIMERS)
    if recorder.keeps_decisions:  # for its part of the message
        framework.post_filter(choice.evaluation.cycle, decision.pod, decision)
    choice.evaluation.cycle.failure = None  # or only the garbage collector could free the cycle
    return decision

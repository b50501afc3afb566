"""Retry waiting pods in bulk: decide once per retry signature and cluster state, and apply a failure to all such pods.

The queue order, back-off, attempt counts and records are those of one attempt after the other, which
``KSCHED_PLAIN=1`` still makes. A pod that may fit or preempt is always left to an ordinary scheduling cycle.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

import numpy as np

from ksched.cluster.scheduler.attempt import Attempt
from ksched.cluster.scheduler.shortages import Shortages
from ksched.common.row_store import RowStore
from ksched.framework import Cycle, Decision, Outcome, QueuedPod
from ksched.framework.queue.entries import NO_SLOT, Cohort
from ksched.framework.signing import RetrySigner
from ksched.objects import Pod
from ksched.objects.machinery.meta import condition_of
from ksched.sim.kernel import Kernel
from ksched.tables import USAGE, Memo, PodView
from ksched.tables.arrays import BoolArray, Int64Array

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler

MIN_BACKLOG = 4
"""Waiting pods from which array operations cost less than single attempts."""
_BATCH = 4096
"""Pods examined at once. Each new signature costs a pass over them."""
_UNRECORDED = -1
_NO_ROWS: Int64Array = np.zeros(0, dtype=np.int64)


class FailureSink(Protocol):
    """The recorder of attempts that fail in bulk. They are not passed to ``Scheduler.on_decision``."""

    needs_rejections: bool
    """Whether it records how many nodes each attempt rejected, and why."""

    @property
    def attempts(self) -> int:
        """The number of attempts recorded so far, in bulk or not."""

    def pod_number(self, pod: PodView) -> int:
        """Return the number by which :meth:`record_many` knows a pod."""

    def failure_number(self, decision: Decision) -> int:
        """Return the number by which :meth:`record_many` knows a failure."""

    def record_many(self, time_ns: int, pods: Int64Array, attempts: Int64Array, failures: Int64Array) -> None:
        """Record consecutive failed attempts of distinct pods."""

    def record_repeats(self, pods: Int64Array, attempts: Int64Array) -> None:
        """Record such attempts that the same plugins rejected as the last ones, unless it ``needs_rejections``."""


class _Failure(NamedTuple):
    kind: int
    """The kind of a pod after this failure."""
    record: int
    message: int
    """The hash of its message."""
    plugins: frozenset[str]


class _KnownFailures(RowStore):
    """The failures in the current cluster state. Failure ``first + i`` is in row ``i``; lower numbers are stale."""

    kind: Int64Array
    record: Int64Array
    message: Int64Array

    def __init__(self) -> None:
        super().__init__()
        self.first = 1
        self.state: Hashable = None
        self.by_signature: dict[Hashable, int] = {}
        self.plugins: frozenset[str] = frozenset()

    def add(self, signature: Hashable, failure: _Failure) -> None:
        row = self.extend(1)
        self.by_signature[signature] = self.first + row
        self.kind[row], self.record[row], self.message[row], plugins = failure
        self.plugins |= plugins

    def expire(self, state: Hashable) -> None:
        """Forget all failures unless the cluster is still in the same ``state``."""
        if state != self.state:
            self.first, self.rows, self.state, self.plugins = self.first + self.rows, 0, state, frozenset()
            self.by_signature.clear()


class BulkRetries:
    """The bulk retries of one scheduler whose decisions take no time."""

    def __init__(self, scheduler: Scheduler, kernel: Kernel, sink: FailureSink) -> None:
        self.until: float = math.inf
        """The number of the first attempt that must be made individually, for a session that stops there."""
        self.exempt = ""
        """The key of a pod whose attempts are all made individually."""
        self._scheduler = scheduler
        self._kernel = kernel
        self._sink = sink
        self._queue = scheduler.queue
        self._members = scheduler.queue.members
        self._signers = {name: RetrySigner(framework) for name, framework in scheduler.frameworks.items()}
        self._known = _KnownFailures()
        self._hopeless: Memo[Hashable, _Failure] = Memo()
        """Failures of pods that have nothing to preempt, by signature and rejections. These outlast a cluster state."""
        self._gangs: dict[Hashable, list[str]] = {}
        """The uids of signed pods by gang."""
        is_counted = not (sink.needs_rejections or scheduler.cluster.stores_conditions)
        self._shortages = Shortages(next(iter(scheduler.frameworks.values()))) if is_counted else None
        usage = scheduler.cache.table.logs[USAGE]
        self._queue.position = lambda: usage.position

    # -- signing pods after an individual attempt -----------------------------------------------------------

    def sign(self, attempt: Attempt) -> Hashable | None:
        """Return the retry signature of a pod that found no node, if its next attempts may be made in bulk."""
        # Pods that have failed once arrived at different times, and each would be a cohort of its own.
        is_early = not attempt.queued.rejections and self._shortages is None
        if is_early or len(self._queue) < MIN_BACKLOG or attempt.pod.key == self.exempt:
            return None
        return self._sign(attempt.cycle, attempt.decision)

    def sign_group(self, cycle: Cycle, group: Sequence[QueuedPod], decision: Decision) -> list[Hashable | None]:
        """Return the retry signatures of a group that was rejected before any of its pods was tried.

        Its pods have to stay together in the queue, so they must agree in spec and back-off.
        """
        first = group[0]
        is_uniform = all(
            queued.pod.info is first.pod.info
            and queued.errors == first.errors
            and queued.pod.key != self.exempt
            and not queued.pod.nominated_node
            for queued in group
        )
        signature = None
        if is_uniform and decision.outcome is Outcome.UNSCHEDULABLE and not self._scheduler.cluster.stores_conditions:
            signature = self._signers[first.pod.scheduler_name].sign(cycle, first.pod, as_group=True)
        if signature is None:
            return [None] * len(group)
        of_first, of_others = (signature, len(group), True), (signature, len(group), False)
        self._expire()
        self._remember(of_first, decision, frozenset())
        self._remember(of_others, None, frozenset())
        return [of_first if queued is first else of_others for queued in group]

    def _sign(self, cycle: Cycle, decision: Decision) -> Hashable | None:
        pod, nominator = decision.pod, self._scheduler.nominator
        is_repeatable = (
            decision.outcome is Outcome.UNSCHEDULABLE
            and decision.plugins
            and not (decision.nominated_node or pod.nominated_node)
            and nominator.node_of(pod.uid) is None
            # Signatures do not cover the labels that the terms of nominated pods select.
            and not any(other.info.pod_affinity for node in nominator.nodes() for other in nominator.pods_on(node))
            and not (cycle.retry_at or cycle.clock_readers or cycle.awaits_admission)
            # A narrowed search moves the start of the next one.
            and cycle.failure is not None
            and cycle.failure.evaluation.outcome.node_names is None
        )
        signature = self._signers[pod.scheduler_name].sign(cycle, pod) if is_repeatable else None
        if signature is not None and self._shortages is not None:
            kind = self._members.kinds.number(signature, decision.plugins)
            self._shortages.note(kind, self._scheduler.frameworks[pod.scheduler_name], cycle, decision)
        return signature

    def joined(self, queued: QueuedPod) -> None:
        """Complete the columns of a pod that has joined a cohort."""
        pod = queued.pod
        self._members.record[queued.slot] = self._sink.pod_number(pod)
        if not pod.is_current:
            self.pod_updated(pod.pod)
        if pod.gang is not None:
            self._gangs.setdefault(pod.start_unit, []).append(pod.uid)

    def pod_updated(self, pod: Pod) -> None:
        """Follow the status and the deletion of a pending pod."""
        slot = self._queue.slot_of(pod.metadata.uid or "")
        if slot == NO_SLOT:
            return
        if self._scheduler.cluster.stores_conditions:
            condition = condition_of(pod.status.conditions, "PodScheduled")
            message = condition.message if condition is not None and condition.reason == "Unschedulable" else None
            self._members.reported[slot] = hash(message)
        if pod.status.nominated_node_name or pod.metadata.deletion_timestamp is not None:
            self._members.unsign(slot)

    def gang_changed(self, member: PodView) -> None:
        """Discard the signatures of a gang's pods: they describe the gang as it was."""
        for uid in self._gangs.pop(member.start_unit, ()) if self._gangs else ():
            if (slot := self._queue.slot_of(uid)) != NO_SLOT:
                self._members.unsign(slot)

    # -- retrying -------------------------------------------------------------------------------------------

    def run(self) -> None:
        """Fail the pods at the head of the queue, up to the first that needs an individual attempt."""
        now, members, shortages = self._kernel.now, self._members, self._shortages
        while cohorts := self._queue.next_cohorts(now, _BATCH):
            if self._sink.attempts + sum([cohort.size for cohort in cohorts]) > self.until:
                del cohorts[1:]
                if self._sink.attempts + cohorts[0].size > self.until:
                    return
            slots = (cohorts[0].slots if len(cohorts) == 1 else np.concatenate([c.slots for c in cohorts]))[:_BATCH]
            kinds, plugins = members.kind[slots], frozenset[str]().union(*[cohort.plugins for cohort in cohorts])
            persists = None
            if shortages is not None and plugins:
                persists = shortages.persisting(kinds, members.kinds.rows, min([c.failed_at for c in cohorts]))
            if self._fail(cohorts, slots, kinds, plugins, persists) < len(slots):
                return

    def _fail(
        self,
        cohorts: list[Cohort],
        slots: Int64Array,
        kinds: Int64Array,
        plugins: frozenset[str],
        persists: BoolArray | None,
    ) -> int:
        """Fail and count the leading pods whose shortage ``persists``, or that a probe of their signature rules out."""
        members, known, now = self._members, self._known, self._kernel.now
        others = np.arange(len(slots)) if persists is None else (~persists).nonzero()[0]
        rows = self._leading_failures(slots, kinds, others, probes=bool(plugins), trusts_requests=persists is not None)
        if self._scheduler.cluster.stores_conditions:
            unreported = (members.reported[slots[: len(rows)]] != known.message[rows]).nonzero()[0]
            rows = rows[: unreported[0]] if len(unreported) else rows
        if not (count := others.item(len(rows)) if len(rows) < len(others) else len(slots)):
            return 0
        failed = repeated = slots[:count]
        if len(rows):
            members.kind[probed := slots[others[: len(rows)]]] = known.kind[rows]
            if plugins:
                plugins = known.plugins if persists is None else known.plugins | plugins
        self._queue.fail_next(cohorts, failed, now, plugins)
        contended = self._scheduler.is_contended(members.pods[slots.item(0)].pod)
        self._scheduler.progress.record_failures(members, failed, contended=contended)
        if len(rows):
            failures, repeated = known.record[rows], _NO_ROWS if persists is None else failed[persists[:count]]
            if not plugins:  # pod groups
                probed, failures = probed[failures != _UNRECORDED], failures[failures != _UNRECORDED]
            self._sink.record_many(now, members.record[probed], members.attempts[probed], failures)
        if len(repeated):
            self._sink.record_repeats(members.record[repeated], members.attempts[repeated])
        return count

    def _expire(self) -> None:
        scheduler = self._scheduler
        table = scheduler.cache.table
        logs = (*table.logs.values(), table.renewed, scheduler.nominator.log)
        self._known.expire((scheduler.progress.version, table.namespaces.version, *[log.position for log in logs]))

    def _leading_failures(
        self, slots: Int64Array, kinds: Int64Array, among: Int64Array, *, probes: bool, trusts_requests: bool
    ) -> Int64Array:
        """Return the rows in ``_known`` of the pods at some positions, up to the first that is not known to fail."""
        members, known, shortages, end = self._members, self._known, self._shortages if trusts_requests else None, 0
        if not len(among) or (shortages is not None and shortages.is_decisive(kinds.item(among.item(0)))):
            return _NO_ROWS
        self._expire()
        kinds = kinds[among]
        while True:
            is_unknown = members.kinds.failure[kinds[end:]] < known.first
            offset = int(is_unknown.argmax())
            if not is_unknown[offset]:
                end = len(kinds)
                break
            end += offset
            kind = kinds.item(end)
            if shortages is not None and shortages.is_decisive(kind):
                break
            signature = members.kinds.signatures[kind]
            if signature is not None and probes and signature not in known.by_signature:
                with self._scheduler.objects.plugin_values.paused():
                    self._probe(members.pods[slots.item(among.item(end))].pod, signature)
            number = known.by_signature.get(signature)
            if number is None:
                break
            members.kinds.failure[kind] = number
        return members.kinds.failure[kinds[:end]] - known.first

    def _probe(self, pod: PodView, signature: Hashable) -> None:
        """Evaluate a pod without side effects, and remember the result if it can neither be placed nor preempt."""
        framework = self._scheduler.frameworks[pod.scheduler_name]
        cycle = framework.new_cycle(pod, now=self._kernel.now)
        decision = framework.rejection(pod, cycle)
        if decision is None or decision.outcome is not Outcome.UNSCHEDULABLE:
            return
        key = None
        if not (framework.may_preempt(pod) or framework.nominator.concerns(pod)):
            contents = cycle.objects.kinds_seen, framework.table.counts.any_terms, cycle.failure.evaluation.cache_key()
            rejections = decision.rejections if decision.tally is None else frozenset(decision.tally.nodes.items())
            key = signature, contents, rejections
            if (failure := self._hopeless.get(key)) is not None:
                self._known.add(signature, failure)
                return
        result = framework.post_filter(cycle, pod, decision)
        if not result.nominated_node and self._sign(cycle, decision) == signature:
            failure = self._remember(signature, decision, decision.plugins)
            if key is not None:
                self._hopeless[key] = failure

    def _remember(self, signature: Hashable, decision: Decision | None, plugins: frozenset[str]) -> _Failure:
        kind = self._members.kinds.number(signature, plugins)
        if decision is None:
            failure = _Failure(kind, _UNRECORDED, 0, plugins)
        else:
            failure = _Failure(kind, self._sink.failure_number(decision), hash(decision.message()), plugins)
        if signature not in self._known.by_signature:
            self._known.add(signature, failure)
        return failure

"""Record failed attempts in the tables ``decisions``, ``events`` and ``pods``.

A backlog is retried whenever a pod ends, so its attempts grow with the square of its length. Only an attempt that says
something new gets a row: the first of a wait, one that a further plugin rejects, and one that preempts. Any other is a
*repeat*, which adds to the count of its pod's last row. So an attempt that is certain to fail need not be evaluated.

A pod's reason changes only with its *cause*: the set of filters that rejected nodes, or else the message of PreFilter.
:func:`renew_reasons` brings the reasons up to date when the run ends.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping
from itertools import count

import numpy as np
import pyarrow as pa

from ksched.common.row_store import RowStore
from ksched.framework import Decision, Framework
from ksched.runs.recording.columns import integers, numbers
from ksched.runs.recording.decision_log import DecisionLog, main_reason
from ksched.runs.recording.pod_log import PodLog
from ksched.runs.recording.request_rate import RequestRate
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray, Int64Array

_NONE = -1
_LAST_BIT = 62


class _FailedPods(RowStore):
    """Every pod that has failed."""

    pod_row: Int64Array
    """In the table ``pods``; _NONE if the pod no longer exists."""
    cause: Int64Array
    """That of its latest failure, or 0."""
    rejecters: Int64Array
    """Those of the stored failures of its current wait."""
    decision_row: Int64Array
    """The last of these failures."""


class _Failures(RowStore):
    """The distinct failures, by the numbers of their parts."""

    cause: Int64Array
    reason: Int64Array
    rejecters: Int64Array
    """A bit for the outcome, and one for each plugin that rejected a node."""


class FailureLog:
    """The failed attempts of one run (:class:`ksched.cluster.scheduler.bulk_retries.FailureSink`)."""

    def __init__(self, decisions: DecisionLog, pods: PodLog, requests: RequestRate) -> None:
        self._decisions = decisions
        self._pod_log = pods
        self._requests = requests
        self._pods = _FailedPods()
        self._pod_numbers: dict[str, int] = {}
        self._failures = _Failures()
        self._failure_numbers: dict[Hashable, int] = {}
        self._causes: dict[Hashable, int] = defaultdict(count(1).__next__)
        self._bits: dict[Hashable, int] = defaultdict(count().__next__)
        self._events = _EventLog()

    @property
    def attempts(self) -> int:
        """The number of attempts recorded so far."""
        return self._decisions.attempts

    def pod_number(self, pod: PodView) -> int:
        """Return the number of a pod that has failed."""
        number = self._pod_numbers.get(pod.uid)
        if number is None:
            number = self._pod_numbers[pod.uid] = self._pods.allocate()
        row = self._pod_log.row(pod.uid)
        self._pods.pod_row[number] = _NONE if row is None else row
        return number

    def failure_number(self, decision: Decision) -> int:
        """Return the number that all failures with this outcome, cause and reason share."""
        cause = self._causes[decision.plugins, decision.pre_filter_reasons]
        reason = main_reason(decision.rejections) or "no node"
        key = decision.outcome, cause, reason
        number = self._failure_numbers.get(key)
        if number is None:
            failures = self._failures
            number = self._failure_numbers[key] = failures.allocate()
            failures.cause[number] = cause
            failures.reason[number] = self._pod_log.reason_code(reason)
            for rejecter in (decision.outcome, *decision.plugins):
                failures.rejecters[number] |= 1 << min(self._bits[rejecter], _LAST_BIT)
        return number

    def record(self, decision: Decision) -> None:
        """Record one attempt that found no node."""
        pod = self.pod_number(decision.pod)
        failure = self.failure_number(decision)
        cause = self._failures.cause.item(failure)
        has_changed = self._pods.cause.item(pod) != cause or bool(decision.victims)
        if has_changed and self._pods.pod_row.item(pod) != _NONE:
            self._pods.cause[pod] = cause
            # The pod's status changes, and each victim gets a condition and is deleted.
            self._requests.sent(decision.time_ns, 1 + 2 * len(decision.victims))
        reason = self._failures.reason.item(failure) if has_changed or self._decisions.stores_repeats else None
        self._pod_log.attempted(decision.pod, decision.attempt, reason)

        if self._decisions.has_rows:
            self._store(decision, pod, self._failures.rejecters.item(failure))
        else:
            self._decisions.attempts += 1

    def _store(self, decision: Decision, pod: int, rejecters: int) -> None:
        known = self._pods.rejecters.item(pod)
        preempts = decision.nominated_node is not None or bool(decision.victims)
        if not (rejecters & ~known or preempts or self._decisions.stores_repeats):
            self.count_repeats(np.array([pod]))
            return
        # The failure after a preemption is no repeat of it.
        self._pods.rejecters[pod] = 0 if preempts else known | rejecters
        self._pods.decision_row[pod] = self._decisions.rows
        self._events.append(decision, self._decisions.rows)
        self._decisions.append(decision)

    def placed(self, uid: str) -> None:
        """End the wait of a pod that found a node: it may still fail again."""
        pod = self._pod_numbers.get(uid)
        if pod is not None:
            self._pods.cause[pod] = 0
            self._pods.rejecters[pod] = 0

    def need_rows(self, pods: Int64Array, failures: Int64Array) -> BoolArray:
        """Mark the attempts that would be no repeats."""
        if not self._decisions.has_rows:
            return np.zeros(len(pods), dtype=np.bool_)
        is_new: BoolArray = (self._failures.rejecters[failures] & ~self._pods.rejecters[pods]) != 0
        return is_new

    def record_many(self, time_ns: int, pods: Int64Array, attempts: Int64Array, failures: Int64Array) -> None:
        """Record repeats of distinct pods, whose causes may have changed."""
        self.record_repeats(pods, attempts)
        rows = self._pods.pod_row[pods]
        causes = self._failures.cause[failures]
        changed = ((self._pods.cause[pods] != causes) & (rows != _NONE)).nonzero()[0]
        if len(changed):
            self._pods.cause[pods[changed]] = causes[changed]
            self._requests.sent(time_ns, len(changed))
            self._pod_log.change_reasons(rows[changed], self._failures.reason[failures[changed]])

    def record_repeats(self, pods: Int64Array, attempts: Int64Array) -> None:
        """Record attempts of distinct pods that failed for the same cause as before."""
        self.count_repeats(pods)
        self._pod_log.retried(self._pods.pod_row[pods], attempts)

    def count_repeats(self, pods: Int64Array) -> None:
        """Count such attempts, for a caller that enters them into the table ``pods`` itself."""
        self._decisions.attempts += len(pods)
        if self._decisions.has_rows:
            self._decisions.counts()[self._pods.decision_row[pods]] += 1

    def finish(self) -> pa.Table:
        """Return the table ``events``."""
        return self._events.to_arrow(self._decisions.counts())


class _EventLog:
    """The stored failures as events. As in the api-server, an event appears once, with its first time and a count."""

    def __init__(self) -> None:
        self._numbers: dict[tuple[str, str], int] = {}
        """By pod and message."""
        self._t_us = array("q")
        self._decision_rows = array("q")
        self._event_of_row = array("q")

    def append(self, decision: Decision, row: int) -> None:
        event = self._numbers.setdefault((decision.pod.key, decision.message()), len(self._numbers))
        if event == len(self._t_us):
            self._t_us.append(decision.time_ns // 1000)
        self._decision_rows.append(row)
        self._event_of_row.append(event)

    def to_arrow(self, decision_counts: Int64Array) -> pa.Table:
        counts = np.zeros(len(self._numbers), dtype=np.int32)
        np.add.at(counts, numbers(self._event_of_row), decision_counts[numbers(self._decision_rows)])
        return pa.table(
            {
                "t_us": integers(self._t_us),
                "kind": pa.repeat("Pod", len(counts)),
                "object": pa.array([pod for pod, _ in self._numbers], pa.string()),
                "reason": pa.repeat("FailedScheduling", len(counts)),
                "message": pa.array([message for _, message in self._numbers], pa.string()),
                "count": counts,
            }
        )


def renew_reasons(log: PodLog, waiting: Iterable[PodView], frameworks: Mapping[str, Framework], now: int) -> None:
    """Give the pods that have been tried and still wait the reason that holds in the final state of the cluster."""
    codes: dict[Hashable, int | None] = {}
    for pod in waiting:
        row = log.row(pod.uid)
        framework = frameworks.get(pod.scheduler_name)
        if row is None or framework is None or not log.is_unschedulable(row):
            continue
        key = pod.info, pod.workload
        if key not in codes:
            # Another filter may have a state, which a further call would change.
            filters = framework.at["filter"]
            impure = frozenset(plugin.name for plugin in filters if not (plugin.is_shipped or plugin.node_local))
            decision = framework.rejection(pod, framework.new_cycle(pod, now=now), without=impure)
            reason = decision and main_reason(decision.rejections)
            codes[key] = log.reason_code(reason) if reason else None
        if (code := codes[key]) is not None:
            log.change_reasons(np.array([row]), np.array([code]))

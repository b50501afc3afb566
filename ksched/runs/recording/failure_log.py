"""Record failed attempts, singly or in bulk, in the tables ``decisions``, ``events`` and ``pods``.

Consecutive attempts of a pod that fail in the same way form a streak. Its first attempt finds or creates the rows; the
others only increment a counter, which is added to those rows when the streak ends.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping
from itertools import count

import numpy as np
import pyarrow as pa

from ksched.common.row_store import RowStore
from ksched.framework import Decision, Framework
from ksched.runs.recording.decision_log import DecisionLog, FailedAttempts, main_reason
from ksched.runs.recording.pod_log import PodLog
from ksched.runs.recording.request_rate import RequestRate
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array

_NONE = -1
_MESSAGE_BITS = 32


class _FailedPods(RowStore):
    """Every pod that has failed, with its current streak."""

    pod_row: Int64Array
    name: Int64Array
    """The number of its key, which a resubmitted pod shares."""
    failure: Int64Array
    repeats: Int64Array
    """The attempts of the streak after its first."""
    event_row: Int64Array
    decision_row: Int64Array


class _Failures(RowStore):
    """The distinct failures, by the numbers of their texts."""

    message: Int64Array
    reason: Int64Array


class _Events(RowStore):
    t_us: Int64Array
    count: Int64Array


class FailureLog:
    """The failed attempts of one run (:class:`ksched.cluster.scheduler.bulk_retries.FailureSink`)."""

    needs_rejections = True

    def __init__(self, decisions: DecisionLog, pods: PodLog, requests: RequestRate) -> None:
        self._requests = requests
        self._decisions = decisions
        self._pod_log = pods
        self._pods = _FailedPods()
        self._pod_numbers: dict[str, int] = {}
        self._failures = _Failures()
        self._failure_numbers: dict[Hashable, int] = {}
        self._names: dict[str, int] = defaultdict(count().__next__)
        self._messages: dict[str, int] = defaultdict(count().__next__)
        self._events = _Events()
        self._event_rows: dict[int, int] = defaultdict(count().__next__)
        """By name and message, packed into one integer."""

    @property
    def attempts(self) -> int:
        """The number of attempts recorded so far."""
        return self._decisions.attempts

    def pod_number(self, pod: PodView) -> int:
        """Return the number of a pod that has failed."""
        number = self._pod_numbers.get(pod.uid)
        if number is None:
            pods, row = self._pods, self._pod_log.row(pod.uid)
            number = self._pod_numbers[pod.uid] = pods.allocate()
            pods.pod_row[number] = _NONE if row is None else row
            pods.name[number], pods.failure[number] = self._names[pod.key], _NONE
            self._decisions.failed_pods.append((pod.key, pod.workload))
        return number

    def failure_number(self, decision: Decision) -> int:
        """Return the number that all identical failures share."""
        key = (
            decision.outcome,
            decision.nodes,
            decision.evaluated,
            decision.rejections,
            decision.pre_filter_reasons,
            decision.post_filter,
        )
        number = self._failure_numbers.get(key)
        if number is None:
            failures = self._failures
            number = self._failure_numbers[key] = failures.allocate()
            failures.message[number] = self._messages[decision.message()]
            failures.reason[number] = self._pod_log.reason_code(main_reason(decision.rejections) or "no node")
            self._decisions.failures.append(decision.of(decision.pod, decision.attempt))
            example = self._decisions.failures[-1]
            example.nominated_node, example.victims, example.tally = None, (), None
        return number

    def record(self, decision: Decision) -> None:
        """Record one attempt that found no node."""
        pod, failure, pods = self.pod_number(decision.pod), self.failure_number(decision), self._pods
        self._pod_log.attempted(decision.pod, decision.attempt, self._failures.reason.item(failure))
        is_plain = decision.nominated_node is None and not decision.feasible
        if is_plain and pods.failure[pod] == failure:
            pods.repeats[pod] += 1
            self._decisions.append(decision, is_repeat=True)
            return
        # The pod's status changes, and each victim gets a condition and is deleted.
        self._requests.sent(decision.time_ns, 1 + 2 * len(decision.victims))
        if pods.repeats[pod]:
            self._end_streaks(np.array([pod]))
        events = self._events
        row = self._event_rows[pods.name.item(pod) << _MESSAGE_BITS | self._failures.message.item(failure)]
        if row == events.rows:
            events.allocate()
            events.t_us[row] = decision.time_ns // 1000
        events.count[row] += 1
        pods.failure[pod] = failure if is_plain else _NONE
        pods.event_row[pod], pods.decision_row[pod] = row, self._decisions.rows
        self._decisions.append(decision)

    def placed(self, uid: str) -> None:
        """End the streak of a pod that found a node: it may still fail again."""
        if uid in self._pod_numbers:
            self._pods.failure[self._pod_numbers[uid]] = _NONE

    def record_many(self, time_ns: int, pods: Int64Array, attempts: Int64Array, failures: Int64Array) -> None:
        """Record consecutive failed attempts of distinct pods."""
        state = self._pods
        is_repeat = state.failure[pods] == failures
        state.repeats[pods] += is_repeat
        self._pod_log.retried(state.pod_row[pods], attempts)
        new = (~is_repeat).nonzero()[0]
        if len(new):
            self._requests.sent(time_ns, len(new))
            self._begin_streaks(time_ns // 1000, pods[new], failures[new])
        self._decisions.extend(FailedAttempts(time_ns // 1000, pods, attempts, failures), new)

    def record_repeats(self, pods: Int64Array, attempts: Int64Array) -> None:
        """Refuse attempts without their rejections."""
        raise NotImplementedError

    def _begin_streaks(self, t_us: int, pods: Int64Array, failures: Int64Array) -> None:
        state, events = self._pods, self._events
        self._end_streaks(pods)
        keys = state.name[pods] << _MESSAGE_BITS | self._failures.message[failures]
        rows = np.fromiter(map(self._event_rows.__getitem__, keys.tolist()), np.int64, len(keys))
        first = events.extend(len(self._event_rows) - events.rows)
        events.t_us[first : events.rows] = t_us
        events.count[rows] += 1
        state.failure[pods], state.event_row[pods] = failures, rows
        state.decision_row[pods] = np.arange(self._decisions.rows, self._decisions.rows + len(pods))
        self._pod_log.change_reasons(state.pod_row[pods], self._failures.reason[failures])

    def _end_streaks(self, pods: Int64Array) -> None:
        state = self._pods
        pods = pods[state.repeats[pods] > 0]
        np.add.at(self._events.count, state.event_row[pods], state.repeats[pods])
        self._decisions.add_repeats(state.decision_row[pods], state.repeats[pods])
        state.repeats[pods] = 0

    def finish(self) -> pa.Table:
        """End all streaks and return the table ``events``.

        As in the api-server's event series, an event appears once, with its first time and a count.
        """
        self._end_streaks(np.arange(self._pods.rows))
        rows = self._events.rows
        names, messages = np.divmod(np.fromiter(self._event_rows, np.int64, rows), 1 << _MESSAGE_BITS)
        objects = pa.array(list(self._names), pa.string()).take(names)
        texts = pa.array(list(self._messages), pa.string()).take(messages)
        return _event_table(self._events.t_us[:rows], objects, texts, self._events.count[:rows])


def _event_table(t_us: Int64Array, objects: pa.Array, messages: pa.Array, counts: Int64Array) -> pa.Table:
    return pa.table(
        {
            "t_us": t_us,
            "kind": pa.repeat("Pod", len(t_us)),
            "object": objects,
            "reason": pa.repeat("FailedScheduling", len(t_us)),
            "message": messages,
            "count": pa.array(counts, pa.int32()),
        }
    )


class _Causes(RowStore):
    """The distinct pairs of a cause and a reason."""

    cause: Int64Array
    reason: Int64Array


class _LatestCauses(RowStore):
    """By row of the table ``pods``: the cause of the latest failure, or 0."""

    cause: Int64Array


class CauseLog:
    """Replaces :class:`FailureLog` in a run without decisions. It counts attempts and keeps each pod's reason.

    The *cause* of a failure is the set of filters that rejected nodes, or else the message of PreFilter. A pod's reason
    changes only with its cause, so an attempt that is certain to fail again need not be evaluated.
    :func:`renew_reasons` brings the reasons up to date when the run ends.
    """

    needs_rejections = False

    def __init__(self, decisions: DecisionLog, pods: PodLog, requests: RequestRate) -> None:
        self._decisions = decisions
        self._pod_log = pods
        self._requests = requests
        self._failures = _Causes()
        self._failure_numbers: dict[Hashable, int] = {}
        self._causes: dict[Hashable, int] = defaultdict(count(1).__next__)
        self._latest = _LatestCauses()

    @property
    def attempts(self) -> int:
        """The number of attempts so far."""
        return self._decisions.attempts

    def pod_number(self, pod: PodView) -> int:
        """Return a pod's row in the table ``pods``; _NONE if it no longer exists."""
        row = self._pod_log.row(pod.uid)
        if row is None:
            return _NONE
        if row >= self._latest.rows:
            self._latest.extend(row + 1 - self._latest.rows)
        return row

    def failure_number(self, decision: Decision) -> int:
        """Return the number that all failures with this cause and reason share."""
        key = self._cause(decision), main_reason(decision.rejections) or "no node"
        number = self._failure_numbers.get(key)
        if number is None:
            number = self._failure_numbers[key] = self._failures.allocate()
            self._failures.cause[number], self._failures.reason[number] = key[0], self._pod_log.reason_code(key[1])
        return number

    def _cause(self, decision: Decision) -> int:
        return self._causes[decision.plugins, decision.pre_filter_reasons]

    def record(self, decision: Decision) -> None:
        """Record one attempt that found no node."""
        self._decisions.attempts += 1
        pod, cause, reason = self.pod_number(decision.pod), self._cause(decision), None
        if pod != _NONE and (self._latest.cause[pod] != cause or decision.victims):
            self._latest.cause[pod] = cause
            reason = self._pod_log.reason_code(main_reason(decision.rejections) or "no node")
            self._requests.sent(decision.time_ns, 1 + 2 * len(decision.victims))
        self._pod_log.attempted(decision.pod, decision.attempt, reason)

    def placed(self, uid: str) -> None:
        """Forget the cause of a pod that found a node: it may still fail again."""
        row = self._pod_log.row(uid)
        if row is not None and row < self._latest.rows:
            self._latest.cause[row] = 0

    def record_many(self, time_ns: int, pods: Int64Array, attempts: Int64Array, failures: Int64Array) -> None:
        """Record consecutive failed attempts of distinct pods."""
        self._decisions.attempts += len(pods)
        self._pod_log.retried(pods, attempts)
        causes = self._failures.cause[failures]
        new = ((self._latest.cause[pods] != causes) & (pods != _NONE)).nonzero()[0]
        if len(new):
            self._latest.cause[pods[new]] = causes[new]
            self._requests.sent(time_ns, len(new))
            self._pod_log.change_reasons(pods[new], self._failures.reason[failures[new]])

    def record_repeats(self, pods: Int64Array, attempts: Int64Array) -> None:
        """Record attempts of distinct pods that failed for the same cause as before."""
        self._decisions.attempts += len(pods)
        self._pod_log.retried(pods, attempts, all_exist=True)  # only a scheduler without latencies reports these

    def finish(self) -> pa.Table:
        """Return the table ``events``, which has no rows."""
        numbers, texts = np.zeros(0, dtype=np.int64), pa.array([], pa.string())
        return _event_table(numbers, texts, texts, numbers)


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

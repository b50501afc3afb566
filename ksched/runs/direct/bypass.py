"""Place the pods of one instant without the scheduling queue, for as long as nothing could tell the difference.

That holds while no other pod has its turn, each new one finds a node, and no plugin but Score and Reserve has a say in
pods like it. A gang qualifies as a whole, if all its pods are certain to fit. The first pod for which it does not hold
enters the queue, and with it all that follow.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter
from typing import Any, NamedTuple

import numpy as np

from ksched.cluster.priorities import BIND, SCHEDULE
from ksched.cluster.scheduler.attempt import Considered
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Cycle, Framework, Status
from ksched.framework.decide.evaluation import Placed, Rejected
from ksched.framework.decide.uncached import is_dormant
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.shortcuts import Shortcut
from ksched.objects.gpu import device_annotations
from ksched.runs.direct.pod_row import PodRow
from ksched.runs.direct.store import RowOwner
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import Kernel
from ksched.tables import Memo, PodView, SpecInfo
from ksched.tables.arrays import Int64Array

_NO_ANNOTATIONS: dict[str, str] = {}
_SUBMISSION = attrgetter("submission")
_NODE = attrgetter("node_name")

_Bindings = list[tuple[PodRow, str, dict[str, str]]]
"""Pods with their nodes and the annotations that binding adds."""


class Route(NamedTuple):
    """The framework of a spec's pods, whether it has Reserve plugins for them, and whether gangs of them qualify."""

    framework: Framework
    reserves: bool
    takes_gangs: bool


class QueueBypass(Dispatcher):
    """Receives pods that are rows in place of the scheduling queue, and passes on those that it cannot place."""

    def __init__(self, kernel: Kernel, scheduler: Scheduler, recorder: Recorder, rows: RowOwner) -> None:
        self._kernel = kernel
        self._scheduler = scheduler
        self._state = scheduler.state
        self._loop = scheduler.loop
        self._recorder = recorder
        self._rows = rows
        self._table = scheduler.cache.table
        self._events = scheduler.events
        self._new: deque[PodRow] = deque()
        """Pods of this instant that the queue has not received."""
        self._is_due = False
        self._has_enqueued = False
        self._routes: Memo[SpecInfo, Route | None] = Memo()
        first = next(iter(scheduler.frameworks.values()))
        self._sort_key = first.queue_sort_key
        order = first.at["queueSort"][0]
        keys_follow_from_spec = "retry_signature" in order.hooks and not order.order_changes
        if Shortcut.QUEUE_BYPASS.is_on() and keys_follow_from_spec and scheduler.state.decides_at_once:
            scheduler.state.dispatcher = self
            first.pods.before_listing = self.enqueue

    def bypass(self, pods: Sequence[Any]) -> bool:
        for pod in pods:
            if not (pod.is_current and (self._routes.get(pod.info) or self._route(pod))):
                self.enqueue()
                return False
        self._new += pods
        if not (self._is_due or self.is_called_next):
            self._place_later()
        return True

    def _place_later(self) -> None:
        self._is_due = True
        self._kernel.call_at(self._kernel.now, self._place_or_enqueue, priority=SCHEDULE - 1)

    def proceed(self) -> None:
        """Place the new pods now, or after the other events of this instant."""
        self.is_called_next = False
        if self._new and not self._is_due:
            if self._is_undisturbed():
                self._place_all()
            else:
                self._place_later()

    def enqueue(self) -> None:
        """Put the new pods into the scheduling queue."""
        if self._new:
            self._has_enqueued = True
            while self._new:
                self._scheduler.queue.add(self._new.popleft(), self._kernel.now)
            self._loop.wake()

    def _route(self, pod: PodView) -> Route | None:
        framework = self._scheduler.frameworks.get(pod.scheduler_name)
        if framework is None:
            return None
        shared = pod.info
        if framework.skips_by_template:
            shared = shared.template or shared
        if shared not in self._routes:
            self._routes[shared] = route_through(framework, pod)
        route = self._routes[pod.info] = self._routes[shared]
        return route

    def _is_undisturbed(self) -> bool:
        """Return whether no scheduling cycle or binding of another pod is due at this instant."""
        return self._loop.is_idle and self._kernel.comes_next(BIND)

    def _place_or_enqueue(self) -> None:
        self._is_due = False
        if self._is_undisturbed():
            self._place_all()
        else:
            self.enqueue()

    def _place_all(self) -> None:
        now = self._kernel.now
        if len(self._new) > 1 and len({pod.info for pod in self._new}) > 1:
            self._new = deque(sorted(self._new, key=lambda pod: self._sort_key(pod, now)))
        placed: _Bindings = []
        uncounted: list[PodRow] = []  # placed without a Decision, since only their number is recorded
        is_complete = True
        self._has_enqueued = False  # a plugin that lists the queue has the other pods enqueued
        while self._new and is_complete:
            is_complete = self._place_next(placed, uncounted)
        if uncounted:
            self._recorder.count_bindings(len(uncounted))
            self._recorder.pods.placed(uncounted)
        if not is_complete or self._has_enqueued or len(uncounted) < len(placed):
            self.enqueue()
            if not self._is_undisturbed():  # further scheduling cycles precede the bindings
                self._scheduler.bindings.add_decided(placed)
                return
        if placed:
            self._bind(placed)

    def _bind(self, placed: _Bindings) -> None:
        rows = []
        now = self._kernel.now
        for pod, node, added in placed:
            pod.bind(node, added, now)
            rows.append(pod)
        if len(rows) == 1:
            self._events.rows_bound(rows)
        else:
            for _, together in groupby(rows, _SUBMISSION):
                self._events.rows_bound(list(together))
            ranks = {node: rank for rank, node in enumerate(dict.fromkeys(map(_NODE, rows)))}
            if 1 < len(ranks) < len(rows):  # each kubelet starts all of its pods in turn
                rows.sort(key=lambda row: ranks[row.node_name])
        self._rows.start(rows)

    def _place_next(self, placed: _Bindings, uncounted: list[PodRow]) -> bool:
        """Place the next pod, or the pods of the next gang. Return whether others may follow without the queue."""
        first = self._new[0]
        route = self._routes.get(first.info) or self._route(first)
        assert route is not None
        framework = route.framework
        needs_decision = framework.explains or route.reserves or len(self._scheduler.on_decision) > 1

        pods = [first]
        if first.gang is not None:
            pods = self._leading_gang()
            capacity = self._capacity_for_gang(route, pods)
            if capacity is None:
                return False
            if not needs_decision and _fills_in_order(framework, pods):
                self._fill_in_order(pods, capacity, placed)
                uncounted += pods
                return True

        for _ in pods:
            pod = self._new.popleft()
            choice = framework.choose(pod, self._first_cycle(framework, pod), checks_gang=False)
            if isinstance(choice, Placed) and not needs_decision:
                node = self._table.node_names[choice.row]
                self._table.add_pod(pod, node)
                placed.append((pod, node, _NO_ANNOTATIONS))
                uncounted.append(pod)
            elif not self._decide(pod, route, choice, placed):
                return False
        return len(pods) > 1 or (self._loop.is_idle and self._kernel.comes_next(SCHEDULE))

    def _leading_gang(self) -> list[PodRow]:
        first = self._new[0]
        pods = []
        for pod in self._new:
            if pod.info is not first.info or pod.gang != first.gang:
                break
            pods.append(pod)
        return pods

    def _capacity_for_gang(self, route: Route, pods: list[PodRow]) -> Int64Array | None:
        """Return how many of the pods fit on each node. None unless they are a whole gang that is certain to fit."""
        first = pods[0]
        framework = route.framework
        gangs = self._scheduler.objects.gangs
        is_whole = len(gangs.pending(first)) == len(pods) >= first.gang_min and not gangs.bound(first)
        if not (is_whole and route.takes_gangs and self._table.n) or framework.nominator.concerns(first):
            return None
        assert framework.templates is not None
        capacity = framework.templates.capacity(pods, self._first_cycle(framework, first))
        if capacity is None or np.add.reduce(capacity) < len(pods):
            return None
        return capacity

    def _fill_in_order(self, pods: list[PodRow], capacity: Int64Array, placed: _Bindings) -> None:
        """Place a whole gang on the nodes in the order of their names."""
        table = self._table
        rows = capacity.nonzero()[0]
        rows = rows[table.name_ranks()[rows].argsort()[: len(pods)]]
        chosen = rows.repeat(np.minimum(capacity[rows], len(pods)))[: len(pods)].tolist()
        table.add_pods(pods, chosen)
        placed += [(self._new.popleft(), table.node_names[row], _NO_ANNOTATIONS) for row in chosen]

    def _decide(self, pod: PodRow, route: Route, choice: Placed | Rejected, placed: _Bindings) -> bool:
        """Run the rest of a pod's first scheduling cycle, and return whether it has found a node."""
        framework = route.framework
        cycle = choice.evaluation.cycle
        decision = framework.decision(choice, self._state.candidates)
        node = decision.node
        refusal = None
        if node is not None and route.reserves:
            refusal = framework.reserve(cycle, pod, node)
        if node is None or refusal is not None:
            self._fail(Considered(framework, cycle, decision), refusal)
            return False

        self._table.add_pod(pod, node, cycle.devices)
        placed.append((pod, node, device_annotations(cycle.devices)))
        self._state.publish(decision)
        return True

    def _first_cycle(self, framework: Framework, pod: PodView) -> Cycle:
        cycle = framework.new_cycle(pod, now=self._kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._scheduler.cycles.others
        return cycle

    def _fail(self, considered: Considered, refusal: Status | None) -> None:
        """Hand the scheduler an attempt in which the pod found no node, or Reserve returned a ``refusal``."""
        # In the full model, the other new pods are already in the queue when this one fails.
        self.enqueue()
        self._loop.adopt_cycle()
        queued = self._state.queue.begin_first(considered.decision.pod, self._kernel.now)
        self._scheduler.conclude(queued, considered, refusal)
        self._loop.wake()


def route_through(framework: Framework, pod: PodView) -> Route | None:
    """Return None if a plugin takes part in queueing, permitting or binding pods of this spec that are in no gang."""
    # A dormant plugin waits for kinds of object that the direct path does not have, so it stays dormant.
    contents = framework.objects.kinds_seen, framework.table.counts.any_terms

    def acting(point: str) -> list[PluginRecord]:
        return [
            plugin
            for plugin in framework.plugins_for(point, pod)
            if not plugin.only_gangs and not (plugin.dormant_at_all_points and is_dormant(plugin, pod, contents))
        ]

    binders = framework.plugins_for("bind", pod)
    if len(binders) != 1 or not binders[0].only_posts_binding or framework.plan is not None:
        return None
    if acting("preEnqueue") or acting("preBind") or not all(plugin.only_gangs for plugin in framework.at["permit"]):
        return None
    reserving = acting("reserve")
    of_gangs = [plugin for plugin in framework.records.values() if plugin.only_gangs]
    can_count = framework.templates is not None and framework.searches_all
    takes_gangs = can_count and not reserving and all(plugin.passes_whole_gangs for plugin in of_gangs)
    return Route(framework, bool(reserving), takes_gangs)


def _fills_in_order(framework: Framework, pods: list[PodRow]) -> bool:
    """Return whether the only score fills the nodes by name, and nothing has to see the single decisions."""
    scores = framework.deciding.scores
    if len(scores) != 1 or framework.node_local_check is not None:
        return False
    plugin, weight = scores[0]
    is_sampled = framework.effects is not None and any(map(framework.effects.samples, pods))
    return plugin.prefers_first_name and not plugin.follows_node_order and weight > 0 and not is_sampled

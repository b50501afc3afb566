"""Place the pods of one instant without the scheduling queue, for as long as nothing could tell the difference.

That holds while no other pod has its turn, each new one finds a node, and no plugin but Score and Reserve has a say in
pods like it. The first pod for which it does not hold enters the queue, and with it all that follow.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from ksched.cluster.priorities import BIND, SCHEDULE
from ksched.cluster.scheduler.scheduler import Considered, Scheduler
from ksched.framework import Framework
from ksched.framework.protocols import is_shipped, serves_only_gangs
from ksched.framework.signing import signs_retries
from ksched.objects.gpu import GPU_INDEX_ANNOTATION, format_indices
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.pod_row import PodRow
from ksched.sim.kernel import Kernel
from ksched.tables import Memo, SpecInfo

_NO_ANNOTATIONS: dict[str, str] = {}


class _Route(NamedTuple):
    """The framework of a spec's pods, and whether it has Reserve plugins for them."""

    framework: Framework
    reserves: bool


class Placement:
    """Hands new rows to the scheduler, or places them itself."""

    def __init__(self, kernel: Kernel, scheduler: Scheduler, nodes: Nodes) -> None:
        self._kernel, self._scheduler, self._nodes = kernel, scheduler, nodes
        self._table, self._events = scheduler.cache.table, scheduler.events
        self._new: deque[PodRow] = deque()
        """Pods of this instant that the scheduler has not been told about."""
        self._is_due = False
        self._routes: Memo[SpecInfo, _Route | None] = Memo()
        first = next(iter(scheduler.frameworks.values()))
        order = first.plugins[first.profile.points["queueSort"][0].plugin.name]
        self._is_possible = scheduler.jobs is None and signs_retries(order) and not first.order_changes
        first.pods.before_listing = self.enqueue

    def add(self, pod: PodRow) -> None:
        """Receive a new pod."""
        if not self._is_possible or pod.gang is not None or self._route(pod) is None:
            self.enqueue()
            self._events.row_added(pod)
            return
        self._new.append(pod)
        if not self._is_due:
            self._is_due = True
            self._kernel.call_at(self._kernel.now, self._place_all, priority=SCHEDULE - 1)

    def enqueue(self) -> None:
        """Put the new pods into the scheduling queue."""
        while self._new:
            self._events.row_added(self._new.popleft())

    def _route(self, pod: PodRow) -> _Route | None:
        if pod.info not in self._routes:
            framework = self._scheduler.frameworks.get(pod.scheduler_name)
            self._routes[pod.info] = None if framework is None else _route_through(framework, pod)
        return self._routes[pod.info]

    def _place_all(self) -> None:
        self._is_due = False
        scheduler, kernel, new = self._scheduler, self._kernel, self._new
        if not (scheduler.is_idle and kernel.comes_next(BIND)):
            self.enqueue()
            return
        if len(new) > 1 and any(pod.info is not new[0].info for pod in new):
            key = next(iter(scheduler.frameworks.values())).queue_sort_key
            self._new = new = deque(sorted(new, key=lambda pod: key(pod, kernel.now)))
        placed: list[tuple[PodRow, str, dict[str, str]]] = []
        while new and self._place(new.popleft(), placed):
            pass
        self.enqueue()
        if not (scheduler.is_idle and kernel.comes_next(BIND)):  # further scheduling cycles precede the bindings
            scheduler.bindings.add_decided(placed)
            return
        for pod, node, added in placed:
            pod.bind(node, added, kernel.now)
        for pod, _, _ in placed:
            self._events.row_confirmed(pod)
        self._nodes.start_rows([pod for pod, _, _ in placed])

    def _place(self, pod: PodRow, placed: list[tuple[PodRow, str, dict[str, str]]]) -> bool:
        """Run a pod's first scheduling cycle, and return whether the next pod may follow without the queue."""
        scheduler, now = self._scheduler, self._kernel.now
        route = self._routes.get(pod.info) or self._route(pod)
        assert route is not None
        framework, reserves = route
        scheduler.progress.version += 1
        cycle, decision = None, framework.select(pod, now)
        if decision is None or reserves:
            cycle = scheduler.first_cycle(framework, pod)
            decision = decision or framework.schedule(pod, cycle, top=scheduler.candidates)
        node, devices = decision.node, None
        if cycle is not None:
            status = framework.reserve(cycle, pod, node) if node is not None and reserves else None
            if node is None or status is not None:
                self.enqueue()
                scheduler.fail_first(Considered(framework, cycle, decision), status)
                return False
            devices = cycle.devices
        assert node is not None
        self._table.add_pod(pod, node, devices)
        placed.append((pod, node, {GPU_INDEX_ANNOTATION: format_indices(devices)} if devices else _NO_ANNOTATIONS))
        for observe in scheduler.on_decision:
            observe(decision)
        return cycle is None or (scheduler.is_idle and self._kernel.comes_next(SCHEDULE))


def _route_through(framework: Framework, pod: PodRow) -> _Route | None:
    """Return None if a plugin takes part in queueing, permitting or binding pods of this spec that are in no gang."""

    def acting(point: str) -> list[object]:
        # A shipped plugin that is dormant waits for kinds of object that the direct path does not have.
        return [
            plugin
            for plugin in framework.plugins_for(point, pod)
            if not serves_only_gangs(plugin) and not (is_shipped(plugin) and framework.is_dormant(plugin, pod))
        ]

    binders = framework.plugins_for("bind", pod)
    is_default = len(binders) == 1 and is_shipped(binders[0]) and binders[0].name == "DefaultBinder"
    has_permit = not all(
        serves_only_gangs(framework.plugins[e.plugin.name]) for e in framework.profile.points["permit"]
    )
    if not is_default or has_permit or framework.plan is not None or acting("preEnqueue") or acting("preBind"):
        return None
    return _Route(framework, bool(acting("reserve")))

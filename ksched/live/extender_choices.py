"""The nodes that an extender has chosen, from its answer until the watch reports the binding.

kube-scheduler asks about the next pod before it has bound the last. So the extender assumes each pod on the node that
it ranked first, as a scheduler does, and corrects that if the pod is bound elsewhere or not at all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Cycle, Status
from ksched.framework.binding_cycle import failure
from ksched.live.clock import RealKernel
from ksched.live.extender_hooks import ALTERNATIVE, is_in_tree
from ksched.objects import Pod
from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.sim.kernel import SECOND
from ksched.tables import WHOLE, PodView

_ASSUMED_NS = 30 * SECOND
"""How long a pod keeps its node without a binding."""
_SETTLE_NS = 5 * SECOND
"""How far the watches of claims and volumes may be behind that of pods."""


@dataclass(slots=True)
class _Choice:
    """An answer about a pod. ``node`` is None while nothing is reserved for it."""

    pod: PodView
    cycle: Cycle
    priorities: dict[str, int]
    node: str | None = None


class Choices:
    """Calls Reserve, Unreserve and PostBind on a scheduler that follows the cluster and decides nothing."""

    def __init__(self, scheduler: Scheduler, warn: Callable[[str], object]) -> None:
        self.scheduler = scheduler
        (self.framework,) = scheduler.frameworks.values()
        self._warn = warn
        self._cache = scheduler.cache
        self._kernel = cast(RealKernel, scheduler.state.kernel)
        self._attempts: Counter[str] = Counter()
        self._choices: dict[str, _Choice] = {}
        """By uid, the latest answer about each pending pod that has feasible nodes."""
        self._assumed: dict[str, _Choice] = {}
        """Those with a reserved node, the oldest first."""
        self._bound: dict[str, tuple[int, _Choice]] = {}
        """Those whose volumes and devices are still assumed, each with the time of its binding."""
        self.framework.pods.unshown_queue = "cycle.queue is empty in an extender: kube-scheduler has the queue"
        cast("Informer[Pod]", scheduler.pods).add_handler(on_update=self._updated, on_delete=self._deleted)

    def is_pending(self, pod: PodView) -> bool:
        """Return whether the watch shows the pod without a node, and will therefore report what becomes of it."""
        known = self.scheduler.state.known(pod)
        return known is not None and known.metadata.uid == pod.uid and not known.spec.node_name

    def new_cycle(self, pod: PodView) -> Cycle:
        """Begin an attempt. That kube-scheduler asks again means that it has given up the pod's last node."""
        now = self._kernel.real_time()
        self._forget(pod.uid)
        for choice in list(self._assumed.values()):
            if now - choice.cycle.time_ns < _ASSUMED_NS:
                break
            self._release(choice)
        for uid, (bound_at, _) in list(self._bound.items()):
            if now - bound_at < _SETTLE_NS:
                break
            self._settle(uid)
        if self.is_pending(pod):
            self._attempts[pod.uid] += 1
        return self.framework.new_cycle(pod, now=now, attempt=self._attempts[pod.uid] or 1)

    def priorities(self, uid: str) -> dict[str, int] | None:
        """Return the priorities of the feasible nodes in the latest answer about a pod."""
        choice = self._choices.get(uid)
        return None if choice is None else choice.priorities

    def choose(self, pod: PodView, cycle: Cycle, priorities: dict[str, int], node: str | None) -> Status | None:
        """Remember an answer, and reserve its ``node``. Return the status of a plugin that refuses that."""
        choice = _Choice(pod, cycle, priorities)
        if node is not None:
            status = self.framework.reserve(cycle, pod, node)
            if status is not None:
                return status
            choice.node = node
            self._cache.assume(pod, node, self._devices(choice))
            self._assumed[pod.uid] = choice
        self._choices[pod.uid] = choice
        return None

    def _devices(self, choice: _Choice) -> tuple[int, ...] | None:
        cycle = choice.cycle
        if cycle.claimed_devices is not None:
            return cycle.claimed_devices
        gpu = choice.pod.gpu
        if cycle.devices and gpu is not None and gpu.milli < WHOLE:
            self._warn(
                f"the extender counts the GPU that reserve chooses for a share, but cannot write "
                f"{GPU_INDEX_ANNOTATION}; for that, {ALTERNATIVE}"
            )
        return cycle.devices

    def _forget(self, uid: str) -> None:
        choice = self._choices.pop(uid, None)
        if choice is not None:
            self._release(choice)

    def _release(self, choice: _Choice) -> None:
        if choice.node is None:
            return
        self.framework.unreserve(choice.cycle, choice.pod, choice.node)
        self._cache.forget(choice.pod)
        del self._assumed[choice.pod.uid]
        choice.node = None
        choice.cycle.devices = None
        choice.cycle.claimed_devices = None

    # -- the watch, after the scheduler's own handlers ------------------------------------------------------

    def _deleted(self, pod: Pod) -> None:
        uid = pod.metadata.uid or ""
        self._attempts.pop(uid, None)
        self._forget(uid)
        self._settle(uid)

    def _updated(self, old: Pod, new: Pod) -> None:
        node = new.spec.node_name
        if not node:
            return
        uid = new.metadata.uid or ""
        self._attempts.pop(uid, None)
        choice = self._choices.pop(uid, None)
        if choice is None:
            return
        if choice.node == node:
            del self._assumed[uid]
            self._bound[uid] = (self._kernel.real_time(), choice)
        else:
            self._move(choice, PodView(new), node)
        self.framework.post_bind(choice.cycle, choice.pod, node)

    def _settle(self, uid: str) -> None:
        """Drop the volumes and devices that were assumed: kube-scheduler has stored its own choice of them."""
        if uid not in self._bound:
            return
        _, choice = self._bound.pop(uid)
        for plugin in self.framework.at["reserve"]:
            if is_in_tree(plugin):
                plugin.call("unreserve", choice.cycle, choice.pod, choice.node)

    def _move(self, choice: _Choice, bound: PodView, node: str) -> None:
        """Reserve the node that kube-scheduler has chosen instead. It is too late to refuse it."""
        table = self._cache.table
        cycle = choice.cycle
        table.remove_pod(bound.uid)  # Reserve sees the table without the pod
        self._release(choice)
        for plugin in self.framework.plugins_for("reserve", choice.pod):
            if is_in_tree(plugin) or node not in table.index:
                continue
            cycle.plugin = plugin.name
            pod = self.framework.assumed(plugin.name, choice.pod, node)
            try:
                status = failure(plugin, "reserve", plugin.call("reserve", cycle, pod, node))
            except Exception as error:
                status = self.framework.recover(error)
            if status is not None:
                self._warn(
                    f"plugin {plugin.name}: reserve refuses {node}, but kube-scheduler has bound {bound.key} there"
                )
        table.add_pod(bound, node, self._devices(choice))

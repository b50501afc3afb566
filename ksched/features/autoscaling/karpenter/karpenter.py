"""Karpenter's loop: provision machines for batches of pending pods, and consolidate every ten seconds."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from ksched.cluster.apiserver.client import Client, PersistentClient
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import Drain, taint
from ksched.features.autoscaling.karpenter.consolidation import Candidate, Command, Consolidation
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.rounds import Rounds
from ksched.features.autoscaling.samples import Samples
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_of_node
from ksched.sim.kernel import SECOND, Timer

DISRUPTED = "karpenter.sh/disrupted"
"""Key of the taint on a node that is being disrupted."""
POLLING = 10 * SECOND
VALIDATION = 15 * SECOND
"""Time for which a command must stay valid before it is executed."""


class Karpenter:
    """``node_pools`` of the options over the node groups of the cloud."""

    def __init__(
        self, clock: Clock, client: Client, snapshot: ClusterSnapshot, cloud: Cloud, options: KarpenterOptions
    ) -> None:
        self._kernel = clock.kernel
        self._client = client
        self._snapshot = snapshot
        self._cloud = cloud
        self._options = options
        self._samples = Samples(snapshot, cloud)
        self._consolidation = Consolidation(snapshot, cloud, options, self._samples)
        self._batch: tuple[Timer, int] | None = None
        """The batch's idle deadline and maximum deadline."""
        self._going: set[str] = set()
        self._replacing: list[tuple[str, Command]] = []
        """Awaited replacement machines, with the action to take when they join."""
        self._proposed: Command | None = None
        self._rounds = Rounds(clock.kernel, POLLING, self._look)
        snapshot.on_waiting = self._pod_waits

    def changed(self) -> None:
        """Handle a change in the cluster."""
        self._rounds.changed()
        if not self._replacing:
            return
        coming = {machine.name for machine in self._cloud.upcoming()}
        ready = [one for one in self._replacing if one[0] not in coming]
        self._replacing = [one for one in self._replacing if one[0] in coming]
        for _, command in ready:
            self._remove(command.nodes)

    @property
    def is_waiting(self) -> bool:
        """Whether pods may still get a node although none is on its way."""
        return self._batch is not None or self._rounds.is_due

    # -- provisioning -----------------------------------------------------------------------------------------

    def _pod_waits(self) -> None:
        """Extend the batching window, up to its maximum."""
        now = self._kernel.now
        latest = now + self._options.batch_max_duration
        if self._batch is not None:
            timer, latest = self._batch
            timer.cancel()
        due = min(now + self._options.batch_idle_duration, latest)
        self._batch = (self._kernel.call_at(due, self._provision, priority=PERIODIC), latest)

    def _provision(self) -> None:
        """Provision machines for pending pods and those on terminating nodes."""
        if self._batch is not None:
            self._batch[0].cancel()
            self._batch = None
        snapshot = self._snapshot
        with snapshot.trying():
            for machine in self._cloud.upcoming():
                snapshot.add_node(self._cloud.node(machine.group, machine.name))
            pods = snapshot.waiting()
            for name in sorted(self._going):
                moving = [pod for pod in snapshot.pods_on(name) if not is_of_node(pod.pod)]
                for pod in moving:
                    snapshot.take_off(pod)
                pods += moving
            packing = Packing(snapshot, self._cloud, self._options, self._samples)
            packing.place(pods, snapshot.table.index.keys() - self._going)
        for claim in packing.claims:
            self._cloud.order(claim.groups[0])

    # -- disruption -------------------------------------------------------------------------------------------

    def _look(self) -> int | None:
        if self._snapshot.waiting():
            self._provision()  # Karpenter retries while a pod is pending
        again = self._expire()
        if self._proposed is None and not self._replacing:
            self._proposed = self._consolidation.find(*self._state())
            if self._proposed is not None:
                self._kernel.call_later(VALIDATION, self._validate, priority=PERIODIC)
        quiet = [self._quiet_until(name) for name in self._nodes()]
        return min([time for time in (again, *quiet) if time is not None and time > self._kernel.now], default=None)

    def _nodes(self) -> list[str]:
        """List the pools' nodes that have joined and are not terminating."""
        table = self._snapshot.table
        return [name for name in table.index if self._cloud.group_of(name) is not None and name not in self._going]

    def _pool(self, name: str) -> str | None:
        return self._options.pool_of(self._cloud.group_of(name) or "")

    def _quiet_until(self, name: str) -> int | None:
        """Return when a node may be consolidated, or None for never."""
        pool = self._pool(name)
        after = None if pool is None else self._options.node_pools[pool].consolidate_after
        return None if after is None else self._snapshot.last_pod_event[name] + after

    def _state(self, among: Sequence[str] | None = None) -> tuple[list[Candidate], dict[str, int], list[str]]:
        """Return the disruptable nodes (``among`` these), each pool's budget, and the destinations for pods."""
        nodes, now = self._nodes(), self._kernel.now
        allowed = {}
        for name, pool in self._options.node_pools.items():
            leaving = sum(self._pool(node) == name for node in self._going)
            allowed[name] = max(pool.may_go(leaving + sum(self._pool(node) == name for node in nodes)) - leaving, 0)
        asked = nodes if among is None else [name for name in nodes if name in among]
        quiet = [name for name in asked if (until := self._quiet_until(name)) is not None and until <= now]
        candidates = [found for name in quiet if (found := self._consolidation.candidate(name)) is not None]
        return candidates, allowed, [name for name in self._snapshot.table.index if name not in self._going]

    def _validate(self) -> None:
        """Execute the part of the proposal that is still valid."""
        command, self._proposed = self._proposed, None
        assert command is not None
        command = self._consolidation.still_holds(command, *self._state(command.nodes))
        if command is not None:
            for name in command.nodes:
                self._mark(name)
            if command.replacement is None:
                self._remove(command.nodes)
            else:
                (machine,) = self._cloud.order(command.replacement)
                self._replacing.append((machine, command))
        self._rounds.changed()

    def _expire(self) -> int | None:
        """Remove expired nodes regardless of their pods; return the next expiry time."""
        due = []
        for machine in tuple(self._cloud.present.values()):
            pool = self._options.pool_of(machine.group)
            after = None if pool is None else self._options.node_pools[pool].expire_after
            if machine.joining is None and after is not None:
                if machine.ordered + after > self._kernel.now:
                    due.append(machine.ordered + after)
                elif machine.name not in self._going:
                    self._mark(machine.name)
                    self._remove([machine.name])
                    self._pod_waits()  # this node's pods will soon be pending
        return min(due, default=None)

    def _mark(self, name: str) -> None:
        self._going.add(name)
        taint(PersistentClient(self._client), name, DISRUPTED, on=True)

    def _remove(self, names: Sequence[str]) -> None:
        for name in names:
            pods = [pod for pod in self._snapshot.pods_on(name) if not is_of_node(pod.pod)]
            Drain(self._kernel, self._client, self._snapshot, pods, partial(self._emptied, name))

    def _emptied(self, name: str, gone: bool) -> None:
        self._going.discard(name)
        if self._cloud.group_of(name) is not None:
            self._cloud.release(name)

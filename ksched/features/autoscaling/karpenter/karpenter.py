"""Karpenter's loop: provision machines for batches of pending pods, and consolidate every ten seconds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from ksched.cluster.apiserver.client import Client, PersistentClient
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import Drain, release, taint
from ksched.features.autoscaling.karpenter.consolidation import Candidate, Command, Consolidation
from ksched.features.autoscaling.karpenter.cycles import Cycles
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.rounds import Rounds
from ksched.features.autoscaling.samples import Samples
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.objects.core.node import Taint
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.sim.kernel import SECOND, Timer
from ksched.tables import PodView

DISRUPTED = "karpenter.sh/disrupted"
"""Key of the taint on a node that is being disrupted."""
POLLING = 10 * SECOND
VALIDATION = 15 * SECOND
"""Time for which a command must stay valid before it is executed."""
MIN_DRAIN = 5 * SECOND
"""Minimum duration of a drain, in which pods that were bound just before the taint become visible."""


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
        self.cycles = Cycles(snapshot, cloud)
        self._batch: tuple[Timer, int] | None = None
        """The batch's idle deadline and maximum deadline."""
        self._going: set[str] = set()
        self._nomination = max(2 * options.batch_max_duration, 10 * SECOND)
        self._nominated: dict[str, int] = {}
        """Nodes on which pods are expected, and until when that protects them from consolidation."""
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
        with self._expected_state() as (packing, _):
            groups = [claim.groups[0] for claim in packing.claims]
        if groups:
            self.cycles.buying()
        for group in groups:
            self._cloud.order(group)

    @contextmanager
    def _expected_state(self) -> Iterator[tuple[Packing, list[str]]]:
        """Tentatively add starting machines and missing DaemonSet pods, and place the pods that need a node.

        Yields that placement and the nodes that accept pods. Nodes that get a pod are nominated.
        """
        snapshot = self._snapshot
        with snapshot.trying():
            snapshot.add_missing_daemons()
            for machine in self._cloud.upcoming():
                snapshot.add_new_node(self._cloud.node(machine.group, machine.name))
            places = [name for name in snapshot.table.index if name not in self._going]
            leaving = [pod for name in sorted(self._going) for pod in snapshot.workload_on(name)]
            for pod in leaving:
                snapshot.take_off(pod)
            packing = Packing(snapshot, self._cloud, self._options, self._samples)
            accepting = set(places)
            packing.place([*snapshot.waiting(), *filter(_needs_a_node, leaving)], accepting)
            # A terminating pod's successor may not exist yet. It justifies keeping a node, but not buying one.
            with snapshot.trying():
                kept = [snapshot.place(pod, accepting) for pod in leaving if not _needs_a_node(pod)]
            until = self._kernel.now + self._nomination
            self._nominated.update((name, until) for name in (*packing.used, *kept) if name is not None)
            yield packing, places

    # -- disruption -------------------------------------------------------------------------------------------

    def _look(self) -> int | None:
        now = self._kernel.now
        self._nominated = {name: until for name, until in self._nominated.items() if until > now}
        if self._snapshot.waiting():
            self._provision()  # Karpenter retries while a pod is pending
        again = self._expire()
        nodes = self._nodes()
        if self._proposed is None and not self._replacing and (self._going or any(map(self._is_quiet, nodes))):
            with self._expected_state() as (_, places):
                command = self._consolidation.find(self._candidates(nodes), self._allowed(nodes), places)
            if command is not None and not self.cycles.repeats(command):
                self._proposed = command
                self._kernel.call_later(VALIDATION, self._validate, priority=PERIODIC)
        # A nomination that was just renewed would be renewed again until the cluster changes.
        expiring = [until for until in self._nominated.values() if until < now + self._nomination]
        times = (again, *expiring, *map(self._quiet_until, nodes))
        return min([time for time in times if time is not None and time > now], default=None)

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

    def _is_quiet(self, name: str) -> bool:
        until = self._quiet_until(name)
        return until is not None and max(until, self._nominated.get(name, 0)) <= self._kernel.now

    def _candidates(self, nodes: Sequence[str]) -> list[Candidate]:
        """Select the nodes that may be disrupted now."""
        found = (self._consolidation.candidate(name) for name in nodes if self._is_quiet(name))
        return [candidate for candidate in found if candidate is not None]

    def _allowed(self, nodes: Sequence[str]) -> dict[str, int]:
        """Return how many more nodes each pool's budgets allow to disrupt."""
        allowed = {}
        for name, pool in self._options.node_pools.items():
            leaving = sum(self._pool(node) == name for node in self._going)
            allowed[name] = max(pool.may_go(leaving + sum(self._pool(node) == name for node in nodes)) - leaving, 0)
        return allowed

    def _validate(self) -> None:
        """Execute the part of the proposal that is still valid."""
        proposed, self._proposed = self._proposed, None
        assert proposed is not None
        nodes = self._nodes()
        with self._expected_state() as (_, places):
            candidates = self._candidates([name for name in nodes if name in proposed.nodes])
            command = self._consolidation.still_holds(proposed, candidates, self._allowed(nodes), places)
        if command is not None:
            self.cycles.executing(command)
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
            self._drain(name, self._kernel.now + MIN_DRAIN)

    def _drain(self, name: str, earliest: int, gone: bool = True) -> None:
        """Evict pods until none is left, including any that are bound meanwhile; then return the machine."""
        # Pods that tolerate the taint could come back for ever, so they stay until the end.
        disrupted = [Taint(key=DISRUPTED, effect=NO_SCHEDULE)]
        pods = self._snapshot.workload_on(name)
        pods = [pod for pod in pods if find_untolerated(disrupted, pod.tolerations, (NO_SCHEDULE,)) is not None]
        if pods:
            Drain(self._kernel, self._client, self._snapshot, pods, partial(self._drain, name, earliest))
        elif self._kernel.now < earliest:
            self._kernel.call_at(earliest, self._drain, name, earliest)
        else:
            self._going.discard(name)
            if self._cloud.group_of(name) is not None:
                release(self._client, self._snapshot, self._cloud, name)


def _needs_a_node(pod: PodView) -> bool:
    """Test whether a pod of a leaving node has no successor yet. Only a StatefulSet is known to wait for its end."""
    owner = pod.pod.metadata.controller
    return not pod.terminating or (owner is not None and owner.kind == "StatefulSet")

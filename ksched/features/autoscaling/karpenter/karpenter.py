"""Karpenter's loop: provision machines for batches of pending pods, and consolidate.

One command is validated at a time, but any number may be under way within the budgets.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial

from ksched.cluster.clock import Clock
from ksched.cluster.controllers.jobs.cronjob import parse_timetable
from ksched.cluster.priorities import PERIODIC
from ksched.cluster.scaling_port import ScalingPort
from ksched.features.autoscaling.cloud import Cloud, Machine
from ksched.features.autoscaling.drain import needs_a_node
from ksched.features.autoscaling.fleet import Fleet
from ksched.features.autoscaling.karpenter.claim_nodes import ClaimNodes
from ksched.features.autoscaling.karpenter.consolidation import (
    Allowance,
    Command,
    Consolidation,
    DisruptionCandidate,
    Method,
)
from ksched.features.autoscaling.karpenter.cycles import Cycles
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.karpenter.pool_offerings import PoolOfferings
from ksched.features.autoscaling.karpenter.termination import Termination, may_be_evicted
from ksched.features.autoscaling.karpenter.ties import Ties
from ksched.features.autoscaling.plugins import ScalingPlugins
from ksched.features.autoscaling.rounds import Rounds
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_ready
from ksched.framework.plugin_record import PluginRecord
from ksched.runs.scaler_options.karpenter import Budget, KarpenterOptions, NodePool, Reason
from ksched.sim.kernel import SECOND, Timer
from ksched.tables import PodView

POLLING = 10 * SECOND
VALIDATION = 15 * SECOND
"""Time for which a command must stay valid before it is executed."""
_RECHECK = 300 * SECOND
"""Upstream searches an unchanged cluster again after this time. The model does so only if a plugin refused."""
_MICROSECOND = timedelta(microseconds=1)
_NEVER = 1 << 62


class Budgets:
    """The disruption budgets of some pools. Their schedules are in UTC, and virtual time starts at ``origin``.

    They limit how many nodes of a NodePool may be disrupted at a time (pkg/apis/v1/nodepool.go).
    """

    def __init__(self, pools: Iterable[NodePool], origin: datetime) -> None:
        self._origin = origin
        self._windows = {budget: (-1, -1) for pool in pools for budget in pool.budgets if budget.schedule}

    def allowed(self, pool: NodePool, nodes: int, reason: Reason, now: int) -> int:
        """Return how many of a pool's ``nodes`` may go for a reason. The smallest active budget applies."""
        most = nodes
        for budget in pool.budgets:
            if budget.reasons and reason not in budget.reasons:
                continue
            if budget.schedule and now < self._window(budget, now)[0]:
                continue
            most = min(most, budget.of(nodes))
        return most

    def next_end(self, now: int) -> int | None:
        """Return when a scheduled budget next stops applying."""
        ends = (self._window(budget, now)[1] for budget in self._windows)
        return min((end for end in ends if end < _NEVER), default=None)

    def _window(self, budget: Budget, now: int) -> tuple[int, int]:
        """Return the present or next period in which a budget applies."""
        assert budget.schedule and budget.duration
        if self._windows[budget][1] <= now:
            earliest = self._origin + (now - budget.duration) // 1000 * _MICROSECOND
            due = parse_timetable(budget.schedule).after(earliest)
            begin = _NEVER if due is None else (due - self._origin) // _MICROSECOND * 1000
            self._windows[budget] = (begin, begin + budget.duration)
        return self._windows[budget]


class Karpenter:
    """``node_pools`` of the options over the node groups of the cloud."""

    def __init__(
        self,
        clock: Clock,
        port: ScalingPort,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        fleet: Fleet,
        implied: Sequence[PluginRecord],
        seed: int,
    ) -> None:
        options = fleet.scaler
        assert isinstance(options, KarpenterOptions)
        self._kernel = clock.kernel
        self._clock = clock
        self._snapshot = snapshot
        self._cloud = cloud
        self._options = options
        self._offerings = PoolOfferings(snapshot, cloud, options, fleet, Ties(cloud, seed))
        self.plugins = ScalingPlugins(clock, snapshot, cloud, self._offerings, implied)
        self._ages = fleet.ages
        self._former_pools = fleet.former_pools
        self._budgets = Budgets(options.node_pools.values(), fleet.origin)
        self._batch: tuple[Timer, int] | None = None
        """The batch's idle deadline and maximum deadline."""
        self._termination = Termination(clock, port, snapshot, cloud)
        self._going = self._termination.going
        self._consolidation = Consolidation(clock, snapshot, cloud, options, self._offerings, self.plugins, self._going)
        self.kept = self._consolidation.kept
        self.cycles = Cycles(snapshot, cloud, self._going)
        self._nomination = max(2 * options.batch_max_duration, 10 * SECOND)
        self._nominated: dict[str, int] = {}
        """Nodes on which pods are expected, and until when that protects them from consolidation."""
        self._replacing: list[tuple[list[str], Command]] = []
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
        ready = [one for one in self._replacing if coming.isdisjoint(one[0])]
        self._replacing = [one for one in self._replacing if not coming.isdisjoint(one[0])]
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
        unreplaced = self._termination.unreplaced()
        with self._expected_state() as (places, leaving):
            packing = self._nominate(places, leaving, unreplaced)
            groups = [packing.choose(claim, self.plugins) for claim in packing.claims]
        if groups:
            self.cycles.buying()
        for group in groups:
            self._cloud.order(group)

    @contextmanager
    def _expected_state(self) -> Iterator[tuple[list[str], list[PodView]]]:
        """Tentatively add starting machines and missing DaemonSet pods, and empty the nodes that are going.

        Yields the nodes that accept pods, and the pods that were taken off.
        """
        snapshot = self._snapshot
        with snapshot.trying():
            snapshot.add_missing_daemons()
            for machine in self._cloud.upcoming():
                snapshot.add_new_node(self._cloud.node(machine.group, machine.name))
            places = [name for name in snapshot.table.index if name not in self._going]
            leaving = [pod for name in sorted(self._going) for pod in snapshot.workload_on(name)]
            leaving = [pod for pod in leaving if may_be_evicted(pod.pod, self._clock, snapshot.objects)]
            for pod in leaving:
                snapshot.take_off(pod)
            yield places, leaving

    def _nominate(self, places: Sequence[str], leaving: Sequence[PodView], unreplaced: Sequence[PodView]) -> Packing:
        """Tentatively place the pods that need a node, and nominate the nodes that get one."""
        snapshot = self._snapshot
        claim_nodes = ClaimNodes(snapshot, self._cloud, self._offerings)
        packing = Packing(snapshot, claim_nodes, self._options, self._offerings, self._going)
        accepting = set(places)
        packing.place([*snapshot.waiting(), *filter(needs_a_node, leaving)], accepting)
        reserved = [snapshot.place(pod, accepting) for pod in unreplaced]
        # A terminating pod's successor may not exist yet. It justifies keeping a node, but not buying one.
        with snapshot.trying():
            kept = [snapshot.place(pod, accepting) for pod in leaving if not needs_a_node(pod)]
        until = self._kernel.now + self._nomination
        self._nominated.update((name, until) for name in (*packing.used, *reserved, *kept) if name is not None)
        return packing

    # -- disruption -------------------------------------------------------------------------------------------

    @contextmanager
    def _disruption_state(self) -> Iterator[list[str]]:
        """Prepare the state from which each trial starts, and yield the nodes that accept pods."""
        snapshot = self._snapshot
        self._consolidation.settling = list(filter(self._is_settling, self._nodes()))
        self._consolidation.pending = snapshot.waiting()
        unreplaced = self._termination.unreplaced()
        with self._expected_state() as (places, leaving):
            # This placement is undone, since a trial packs these pods together with those of its candidates.
            with snapshot.trying():
                self._nominate(places, leaving, unreplaced)
                returning = [*unreplaced, *filter(needs_a_node, leaving)]
                self._consolidation.in_flight = [pod for pod in returning if snapshot.table.node_of(pod.uid)]
            yield places

    def _look(self) -> int | None:
        now = self._kernel.now
        self._nominated = {name: until for name, until in self._nominated.items() if until > now}
        if self._snapshot.waiting() or self._going:
            self._provision()  # Karpenter retries while a pod is pending or a node is being disrupted
        again = [self._expire(), self._termination.look(), self._budgets.next_end(now)]
        nodes = self._nodes()
        refusals = self.plugins.refusals
        if self._proposed is None:
            self._propose(Method.EMPTY)
        if self.plugins.refusals > refusals:
            again.append(now + _RECHECK)
        # A nomination that was just renewed would be renewed again until the cluster changes.
        expiring = [until for until in self._nominated.values() if until < now + self._nomination]
        times = (*again, *expiring, *map(self._quiet_until, nodes), self._consolidation.protection_ends)
        return min([time for time in times if time is not None and time > now], default=None)

    def _propose(self, first: Method) -> None:
        """Search for a command with the methods from the ``first`` on, and begin its validation."""
        command = self._find(first)
        while command is not None and command.method is Method.DRIFT:  # it needs no validation
            self._execute(command)
            command = self._find(Method.EMPTY)
        if command is not None and not self.cycles.repeats(command):
            self._proposed = command
            self._kernel.call_later(VALIDATION, self._validate, priority=PERIODIC)

    def _find(self, first: Method) -> Command | None:
        nodes = self._nodes()
        drifted = [name for name in nodes if self._cloud.group_of(name) in self._offerings.drifted]
        if not (self._going or drifted or any(map(self._is_quiet, nodes))):
            return None
        with self._disruption_state() as places:
            unexpecting = [name for name in drifted if self._nominated.get(name, 0) <= self._kernel.now]
            outdated = list(filter(None, map(self._drift_candidate, unexpecting)))
            allowance = partial(self._allowed, nodes)
            candidates = sorted(self._candidates(nodes), key=self._disruption_cost)
            return self._consolidation.find(candidates, outdated, allowance, places, first)

    def _disruption_cost(self, candidate: DisruptionCandidate) -> float:
        """Scale the cost of a node's pods by the share of its life that is left: they have to move soon anyway."""
        machine = self._cloud.present[candidate.name]
        lifetime = self._lifetime(machine)
        if lifetime is None:
            return candidate.cost
        left = lifetime - self._age(machine)
        if left <= 0:
            return 0.0
        return candidate.cost * left / lifetime

    def _drift_candidate(self, name: str) -> DisruptionCandidate | None:
        return self._consolidation.candidate(name, has_deadline=self._grace_period(name) is not None)

    def _nodes(self) -> list[str]:
        """List the pools' nodes that have joined and are not terminating. Their order breaks ties of candidates."""
        names = [name for name in self._snapshot.table.index if name in self._cloud.present and name not in self._going]
        return sorted(names, key=self._offerings.ties.of_node)

    def _pool(self, name: str) -> str | None:
        return self._options.pool_of(self._cloud.group_of(name) or "")

    def _quiet_until(self, name: str) -> int | None:
        """Return when a node may be consolidated, or None for never."""
        pool = self._pool(name)
        after = None if pool is None else self._options.node_pools[pool].consolidate_after
        return None if after is None else self._snapshot.last_pod_event[name] + after

    def _is_settling(self, name: str) -> bool:
        return (self._quiet_until(name) or 0) > self._kernel.now

    def _is_quiet(self, name: str) -> bool:
        until = self._quiet_until(name)
        return until is not None and max(until, self._nominated.get(name, 0)) <= self._kernel.now

    def _candidates(self, nodes: Sequence[str]) -> list[DisruptionCandidate]:
        """Select the nodes that may be disrupted now."""
        found = (self._consolidation.candidate(name) for name in nodes if self._is_quiet(name))
        return [candidate for candidate in found if candidate is not None]

    def _allowed(self, nodes: Sequence[str], reason: Reason) -> Allowance:
        """Return how many nodes may be disrupted besides those that are going."""
        allowed = {}
        for name, pool in self._options.node_pools.items():
            leaving = sum(self._pool(node) == name for node in self._going)
            own = [self._snapshot.node(node) for node in nodes if self._pool(node) == name]
            most = self._budgets.allowed(pool, leaving + len(own), reason, self._kernel.now)
            allowed[name] = max(most - leaving - sum(not is_ready(node) for node in own), 0)
        going = Counter(map(self._cloud.group_of, self._going))
        groups = (machine.group for machine in self._cloud.present.values())
        return Allowance(allowed, {group: self._cloud.spare(group) - going[group] for group in groups})

    def _validate(self) -> None:
        """Execute the part of the proposal that is still valid. Only the failure of the last method ends the search."""
        proposed, self._proposed = self._proposed, None
        assert proposed is not None
        nodes = self._nodes()
        with self._disruption_state() as places:
            candidates = self._candidates([name for name in nodes if name in proposed.nodes])
            command = self._consolidation.still_holds(proposed, candidates, partial(self._allowed, nodes), places)
        if command is not None:
            self.cycles.executing(command)
            self._execute(command)
            self._propose(Method.EMPTY)
        elif proposed.method is not Method.SINGLE:
            self._propose(Method(proposed.method + 1))
        if self._proposed is None:
            self._rounds.restart()  # the polling period begins when a search ends
        else:
            self._rounds.changed()

    def _execute(self, command: Command) -> None:
        for name in command.nodes:
            self._termination.mark(name)
        machines = [name for group in command.replacements for name in self._cloud.order(group)]
        if machines:
            self._replacing.append((machines, command))
        else:
            self._remove(command.nodes)

    def _expire(self) -> int | None:
        """Drain expired nodes regardless of the budgets; return the next expiry time."""
        due = []
        for machine in tuple(self._cloud.present.values()):
            lifetime = self._lifetime(machine)
            if machine.joining is None and lifetime is not None:
                left = lifetime - self._age(machine)
                if left > 0:
                    due.append(self._kernel.now + left)
                elif machine.name not in self._going:
                    self._termination.mark(machine.name)
                    self._remove([machine.name])
                    self._pod_waits()  # this node's pods will soon be pending
        return min(due, default=None)

    def _lifetime(self, machine: Machine) -> int | None:
        """Return the age at which a machine expires, or None for never."""
        pool = self._pool_at_launch(machine.group)
        return None if pool is None else pool.expire_after

    def _age(self, machine: Machine) -> int:
        return self._kernel.now - machine.ordered + self._ages.get(machine.name, 0)

    def _remove(self, names: Sequence[str]) -> None:
        for name in names:
            self._termination.begin(name, self._grace_period(name))

    def _grace_period(self, name: str) -> int | None:
        pool = self._pool_at_launch(self._cloud.group_of(name) or "")
        return None if pool is None else pool.termination_grace_period

    def _pool_at_launch(self, group: str) -> NodePool | None:
        """Return the NodePool as it was when a group's machines were launched. They keep its deadlines."""
        if group in self._former_pools:
            return self._former_pools[group]
        name = self._options.pool_of(group)
        return None if name is None else self._options.node_pools[name]

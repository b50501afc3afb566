"""SchedulingEnv: a run in which an agent chooses the node of every pod."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from ksched.cluster.scheduler.attempt import Considered
from ksched.cluster.scheduler.stepper import Stepper
from ksched.common.points import plain_points
from ksched.errors import InputError
from ksched.experiments.study.facts import Purpose
from ksched.framework import Cycle, Outcome, Status
from ksched.framework.decisions import Ranking
from ksched.framework.extra_observations import Extra, parse_extras
from ksched.framework.jobs.job_choice import is_valid
from ksched.framework.observation import NODE_COLUMNS, POD_COLUMNS, QUEUE_COLUMNS, observe
from ksched.gym.base import CALLER, EpisodeEnv, Episodes, PausedRun, State
from ksched.gym.rewards import Step
from ksched.runs.simulation import Simulation
from ksched.tables import NodeView, PodView
from ksched.tables.factories import make_pod

ID = "ksched/Scheduling-v0"
"""The environment id, registered with Gymnasium when :mod:`ksched.gym` is imported."""
_NOT_CHOSEN = Status.unschedulable("the agent chose a node that cannot run the pod").by("Agent")


class _NodeRun(PausedRun):
    """Pauses at each pod that has a feasible node. ``rows`` are the nodes of the first slots, in the node table."""

    def __init__(self, simulation: Simulation, slots: int, extras: Sequence[Extra], *, by_rank: bool) -> None:
        super().__init__(simulation)
        self._keys = [extra.key for extra in extras]
        self._of_nodes = ["nodes", *(extra.key for extra in extras if extra.kind != "job")]
        """The parts of the state that have a row for each slot."""
        self._scheduler, self._slots, self._by_rank = simulation.scheduler, slots, by_rank
        self._stepper = Stepper(self._scheduler)
        self._go_on()

    def waiting(self) -> int:
        jobs, queue = self._scheduler.jobs, self._scheduler.queue
        return sum(queue.lengths()) + (0 if jobs is None else jobs.held_back_pods()) + (self.mask is not None)

    def _go_on(self) -> None:
        scheduler, stepper, self.mask = self._scheduler, self._stepper, None
        while stepper.held is not None or self._next_event():
            if stepper.held is not None:
                # The record of a decision has its best candidates, however many the agent is shown.
                wanted = max(self._slots if self._by_rank else scheduler.cache.table.n, scheduler.config.candidates)
                considered = stepper.consider(wanted)
                if considered is not None and considered.decision.outcome is Outcome.SCHEDULED:
                    self._ask(considered)
                    return
                stepper.decide(considered)

    def _ask(self, considered: Considered) -> None:
        table, top, slots = self._scheduler.cache.table, considered.decision.top, self._slots
        self._top = top = top if isinstance(top, Ranking) else Ranking.of(top)
        found = [table.index[node] for node in (top.nodes[:slots] if self._by_rank else top.nodes)]
        self.rows = np.array(found, dtype=np.intp) if self._by_rank else np.arange(table.n)
        if len(self.rows) > slots:
            raise InputError(
                f"the cluster has grown to {table.n} nodes, but the agent has {slots} slots",
                where=CALLER,
                hint="limit the choice to the top-scoring nodes: candidates=16",
            )
        self._considered = considered
        self._ranked = list(range(len(found))) if self._by_rank else found
        """The slot of each node in ``decision.top``."""
        self.mask = np.zeros(slots, dtype=np.bool_)
        self.mask[self._ranked] = True

    def _act(self, action: int) -> None:
        assert self.mask is not None
        self.decision = decision = self._considered.decision
        if is_valid(action, self.mask):
            place, top, kept = self._ranked.index(action), self._top, self._scheduler.config.candidates
            decision.node = top.nodes[place]
            decision.score = plain_points(top.totals[place])
            decision.top = top.select([place, *range(place), *range(place + 1, len(top))][:kept])
            self._stepper.decide(self._considered)
        else:
            self._stepper.decide(self._considered, _NOT_CHOSEN)
        self._go_on()

    def observe(self) -> tuple[State, dict[str, Any]]:
        _, cycle, decision = self._considered
        nodes = NodeView(self._scheduler.cache.table, self.rows) if self._by_rank else cycle.cluster
        return self._state(cycle, decision.pod, nodes), {"pod": decision.pod.key, "preferred": self._ranked[0]}

    def observe_at_horizon(self) -> State:
        scheduler, now = self._scheduler, self._kernel.now
        framework, table = next(iter(scheduler.frameworks.values())), scheduler.cache.table
        pod = next((queued.pod for _, queued in scheduler.queue.waiting()), None) or PodView(make_pod())
        nodes = NodeView(table, np.arange(min(table.n, self._slots)))
        return self._state(framework.new_cycle(pod, now=now), pod, nodes)

    def _state(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> State:
        state = observe(cycle, pod, nodes, self._keys)
        if unused := self._slots - len(nodes):
            for key in dict.fromkeys(self._of_nodes):
                state[key] = np.concatenate([state[key], np.zeros((unused, *state[key].shape[1:]), np.float32)])
        return state


class SchedulingEnv(EpisodeEnv[_NodeRun]):
    """A Gymnasium environment with one run per episode. The agent places every pod that has a feasible node. The
    scheduler handles the others, preemption included, and PodGroups.

    **State**: ``nodes`` float32[slots, 8], ``pod`` and ``queue`` float32[4], all between 0 and 1, and the
    ``extra_observations``, as :func:`ksched.framework.observation.observe` builds them. **Action**: a slot. Slots are
    the nodes in the order of the scheduler's table, or with ``candidates`` those with the policy's highest scores, best
    first; slots without a node are 0.
    ``action_masks()`` and ``info["action_mask"]`` mark the feasible slots.

    **An action whose mask is False** places the pod nowhere: it goes back to the queue as unschedulable, is retried by
    the usual rules, and ``info["invalid_action"]`` is True.

    **A truncated step** returns the state at the horizon, with the next pod of the queue, or zeros for ``pod`` if
    that is empty. No pod is scored then, so the slots hold the first nodes of the table.

    ``info`` also has ``time_s``, ``pod`` (its name) and ``preferred``, the slot that the policy's own scores would
    choose; at the end ``run_seed``. :meth:`node_names` maps slots to nodes. The arguments are those of :func:`make`.
    """

    def __init__(
        self,
        source: Any,
        *,
        nodes: Any = None,
        policy: Any = None,
        reward: str | Callable[[Step], float] | None = None,
        candidates: int | None = None,
        only: Iterable[str] = (),
        replay: Mapping[str, Any] | None = None,
        cluster: Mapping[str, Any] | None = None,
        data: Path | str | None = None,
        render_mode: str | None = None,
        defaults: str | None = None,
        extra_observations: Iterable[str] = (),
        signals: Any = None,
        limits: Mapping[str, Any] | None = None,
        risk_limits: Mapping[str, Any] | None = None,
        slowdown_bound: str | None = None,
    ) -> None:
        self._extras = parse_extras(extra_observations)
        if candidates is not None and candidates < 1:
            raise InputError(f"candidates={candidates}: must be at least 1", where=CALLER)
        keys = {"replay": replay, "cluster": cluster, "defaults": defaults, "signals": signals}
        keys |= {"limits": limits, "risk_limits": risk_limits, "slowdown_bound": slowdown_bound}
        episodes = Episodes(
            source,
            keys,
            nodes=nodes,
            only=only,
            policy=policy,
            data=data,
            purpose=Purpose.NODE_AGENT,
            reward=reward,
            extras=self._extras,
        )
        self._by_rank, slots = candidates is not None, candidates or episodes.nodes
        super().__init__(episodes, slots, render_mode)
        extras = {extra.key: (1,) if extra.kind == "job" else (slots,) for extra in self._extras}
        self._set_shapes(extras, nodes=(slots, len(NODE_COLUMNS)), pod=(len(POD_COLUMNS),), queue=(len(QUEUE_COLUMNS),))

    def _paused(self, simulation: Simulation) -> _NodeRun:
        return _NodeRun(simulation, self._actions, self._extras, by_rank=self._by_rank)

    def node_names(self) -> list[str]:
        """Return the node names of the occupied slots for the pending decision."""
        if self._run is None or self._run.mask is None:
            return []
        names = self._run.simulation.scheduler.cache.table.node_names
        return [names[row] for row in self._run.rows.tolist()]

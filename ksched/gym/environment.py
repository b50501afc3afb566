"""SchedulingEnv: a run in which an agent chooses the node of every pod."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

import gymnasium
import numpy as np
import numpy.typing as npt
from gymnasium import spaces

from ksched.cluster.scheduler.scheduler import Considered, Scheduler
from ksched.errors import InputError
from ksched.framework import Decision, Outcome, Status
from ksched.framework.observation import NODE_COLUMNS, POD_COLUMNS, QUEUE_COLUMNS, observe
from ksched.gym.episodes import Episodes
from ksched.gym.rewards import WAITING, Episode, Step, reward_of
from ksched.runs.simulation import Simulation
from ksched.tables import NodeTable, NodeView
from ksched.units import SECOND

State = dict[str, npt.NDArray[np.float32]]
ID = "ksched/Scheduling-v0"
"""The environment id, registered with Gymnasium when :mod:`ksched.gym` is imported."""
_NOT_CHOSEN = Status.unschedulable("the agent chose a node that cannot run the pod").by("Agent")


def _waiting_pods(scheduler: Scheduler) -> int:
    """Count the pods in the scheduling queue, and those that a job policy keeps out of it."""
    return sum(scheduler.queue.lengths()) + (0 if scheduler.jobs is None else scheduler.jobs.held_back_pods())


class _Question:
    """A pod that waits for the agent's choice. ``rows`` are the nodes of the first slots, in the scheduler's table."""

    def __init__(self, considered: Considered, table: NodeTable, slots: int, *, by_rank: bool) -> None:
        self.considered = considered
        top = considered.decision.top
        found = [table.index[candidate.node] for candidate in (top[:slots] if by_rank else top)]
        self.rows = np.array(found if by_rank else range(table.n), dtype=np.intp)
        if len(self.rows) > slots:
            raise InputError(
                f"the cluster has grown to {table.n} nodes, but the agent has {slots} slots",
                where="ksched.gym.make",
                hint="limit the choice to the top-scoring nodes: candidates=16",
            )
        self.places = {row: place for place, row in enumerate(found)}
        """Of the feasible nodes' rows in ``decision.top``."""
        self.mask = np.zeros(slots, dtype=np.bool_)
        self.mask[range(len(found)) if by_rank else found] = True
        self.preferred = 0 if by_rank else found[0]

    def choose(self, slot: int, keep: int) -> None:
        """Write the choice into the decision, whose record has the chosen node first and ``keep`` in all."""
        decision = self.considered.decision
        place = self.places[int(self.rows[slot])]
        chosen = decision.top[place]
        decision.node, decision.score = chosen.node, chosen.total
        decision.top = (chosen, *decision.top[:place], *decision.top[place + 1 :])[:keep]


class SchedulingEnv(gymnasium.Env[State, np.int64]):
    """A Gymnasium environment with one run per episode. The agent places every pod that has a feasible node. The
    scheduler handles the others, preemption included, and PodGroups.

    **State**: ``nodes`` float32[slots, 8], ``pod`` and ``queue`` float32[4], all between 0 and 1, as
    :func:`ksched.framework.observation.observe` builds them. **Action**: a slot. Slots are the nodes in the order of
    the scheduler's table, or with ``candidates`` those with the policy's highest scores, best first; slots
    without a node are 0.
    ``action_masks()`` and ``info["action_mask"]`` mark the feasible slots.

    **An action whose mask is False** places the pod nowhere: it goes back to the queue as unschedulable, is retried by
    the usual rules, and ``info["invalid_action"]`` is True.

    ``info`` also has ``time_s``, ``pod`` (its name) and ``preferred``, the slot that the policy's own scores would
    choose; at the end ``run_seed``. :meth:`node_names` maps slots to nodes.
    """

    metadata = {"render_modes": []}  # noqa: RUF012  Gymnasium's own declaration

    def __init__(
        self,
        source: Path | str,
        *,
        policy: Mapping[str, Any] | str | None = None,
        reward: str | Callable[[Step], float] = WAITING,
        candidates: int | None = None,
        only: Iterable[str] = (),
        replay: Mapping[str, Any] | None = None,
        cluster: Mapping[str, Any] | None = None,
        data: Path | str | None = None,
        render_mode: str | None = None,
    ) -> None:
        if render_mode is not None:
            raise InputError(f"there is no render mode {render_mode!r}", where="ksched.gym.make")
        if candidates is not None and candidates < 1:
            raise InputError(f"candidates={candidates}: must be at least 1", where="ksched.gym.make")
        self.render_mode = None
        self._reward = reward_of(reward)
        self._episodes = Episodes(source, only=only, policy=policy, replay=replay, cluster=cluster, data=data)
        self._candidates = candidates
        self._slots = slots = candidates or self._episodes.nodes
        self.action_space = spaces.Discrete(slots)
        self.observation_space = spaces.Dict(  # type: ignore[assignment]
            nodes=spaces.Box(0, 1, (slots, len(NODE_COLUMNS)), np.float32),
            pod=spaces.Box(0, 1, (len(POD_COLUMNS),), np.float32),
            queue=spaces.Box(0, 1, (len(QUEUE_COLUMNS),), np.float32),
        )
        self._simulation: Simulation | None = None
        self._question: _Question | None = None

    # -- an episode -----------------------------------------------------------------------------------------

    def reset(self, *, seed: int | None = None, options: dict[str, Any] | None = None) -> tuple[State, dict[str, Any]]:
        """Start an episode. ``seed`` reproduces the experiment's run with that seed; by default a new seed is drawn."""
        super().reset(seed=seed)
        self._end()
        self._spec = self._episodes.choose(seed, self.np_random)
        self._simulation = simulation = Simulation(self._spec, lambda done, total: None)
        if simulation.scheduler.peers:
            raise InputError("this run has several schedulers, but an agent supports only one", where="ksched.gym")
        simulation.scheduler.stepwise = True
        self._number = self._waited = 0
        self._earned = 0.0
        self._since = simulation.cluster.kernel.now
        self._go_on(simulation)
        return self._state(simulation), self._info(simulation)

    def step(self, action: np.int64) -> tuple[State, float, bool, bool, dict[str, Any]]:
        """Place the pod on the node in slot ``action`` and advance to the agent's next decision."""
        simulation = self._simulation
        if simulation is None:
            raise gymnasium.error.ResetNeeded("the episode is over: call reset()")
        reward, invalid = 0.0, False
        question, self._question = self._question, None
        if question is not None:
            considered = question.considered
            invalid = not (0 <= action < self._slots and question.mask[action])
            if invalid:
                simulation.scheduler.decline(considered, _NOT_CHOSEN)
            else:
                question.choose(int(action), simulation.scheduler.config.candidates)
                simulation.scheduler.decide(considered)
            self._go_on(simulation)
            reward = self._reward.after(self._step(simulation, considered.decision))
        state, info, over = self._state(simulation), self._info(simulation), self._question is None
        info["invalid_action"] = invalid
        self._earned += reward
        truncated = over and simulation.reached_horizon
        if over:
            reward += self._reward.at_end(Episode(self._spec, simulation, self._earned, truncated))
            info["run_seed"] = self._spec.seed
            self._end()
        return state, reward, over and not truncated, truncated, info

    def action_masks(self) -> npt.NDArray[np.bool_]:
        """Return the feasible slots, bool[slots], for sb3-contrib's MaskablePPO; all True after the episode."""
        return np.ones(self._slots, dtype=np.bool_) if self._question is None else self._question.mask

    def node_names(self) -> list[str]:
        """Return the node names of the occupied slots for the pending decision."""
        if self._simulation is None or self._question is None:
            return []
        nodes = self._simulation.scheduler.cache.table.nodes
        return [nodes[row].metadata.name or "" for row in self._question.rows.tolist()]

    def close(self) -> None:
        """Release the run; safe to call repeatedly."""
        self._end()

    def _end(self) -> None:
        simulation, self._simulation, self._question = self._simulation, None, None
        if simulation is not None:
            simulation.cluster.close()

    # -- between two choices --------------------------------------------------------------------------------

    def _go_on(self, simulation: Simulation) -> None:
        """Up to the next pod that has a choice of nodes, or to the end of the run."""
        scheduler, kernel = simulation.scheduler, simulation.cluster.kernel
        while True:
            if scheduler.held is not None:
                # The record of a decision has its best candidates, however many the agent is shown.
                wanted = max(self._candidates or scheduler.cache.table.n, scheduler.config.candidates)
                considered = scheduler.consider(wanted)
                if considered is not None and considered.decision.outcome is Outcome.SCHEDULED:
                    self._question = _Question(
                        considered, scheduler.cache.table, self._slots, by_rank=self._candidates is not None
                    )
                    return
                scheduler.decide(considered)
                continue
            waiting, before = _waiting_pods(scheduler), kernel.now
            goes_on = simulation.step()
            self._waited += waiting * (kernel.now - before)
            if not goes_on:
                return

    def _step(self, simulation: Simulation, decision: Decision) -> Step:
        """Build the transition since the last action."""
        scheduler, now = simulation.scheduler, simulation.cluster.kernel.now
        elapsed, waited = now - self._since, self._waited
        self._since, self._waited = now, 0
        self._number += 1
        return Step(
            number=self._number,
            decision=decision,
            elapsed_s=elapsed / SECOND,
            waited_s=waited / SECOND,
            waiting=_waiting_pods(scheduler) + (scheduler.held is not None),
            pods=simulation.pods,
            nodes=NodeView(scheduler.cache.table),
        )

    # -- what the agent sees --------------------------------------------------------------------------------

    def _state(self, simulation: Simulation) -> State:
        state = {
            "nodes": np.zeros((self._slots, len(NODE_COLUMNS)), dtype=np.float32),
            "pod": np.zeros(len(POD_COLUMNS), dtype=np.float32),
            "queue": np.zeros(len(QUEUE_COLUMNS), dtype=np.float32),
        }
        question = self._question
        if question is not None:
            cycle, rows = question.considered.cycle, question.rows
            seen = observe(cycle, question.considered.decision.pod, NodeView(simulation.scheduler.cache.table, rows))
            state["nodes"][: len(seen["nodes"])] = seen["nodes"]
            state |= {name: seen[name] for name in ("pod", "queue")}
        return state

    def _info(self, simulation: Simulation) -> dict[str, Any]:
        info: dict[str, Any] = {"time_s": simulation.cluster.kernel.now / SECOND, "action_mask": self.action_masks()}
        if self._question is not None:
            info |= {"pod": self._question.considered.decision.pod.key, "preferred": self._question.preferred}
        return info

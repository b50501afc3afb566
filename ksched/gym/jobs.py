"""JobSchedulingEnv: a run in which an agent chooses the job that starts next, and perhaps its node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.errors import InputError
from ksched.experiments.study.facts import Purpose
from ksched.framework import JobTable
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.extra_observations import parse_extras
from ksched.framework.jobs.job_choice import (
    CLUSTER_COLUMNS,
    JOB_COLUMNS,
    WINDOW,
    JobChooser,
    JobNodeChooser,
    JobObservation,
    is_valid,
)
from ksched.framework.jobs.node_observer import NODE_COLUMNS
from ksched.gym.base import CALLER, EpisodeEnv, Episodes, PausedRun, State
from ksched.gym.rewards import Step
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation
from ksched.tables import NodeView

JOB_ID = "ksched/JobScheduling-v0"
"""The id of the environment that chooses jobs."""
_MAX_WINDOW = 4096


class Agent(JobChooser):
    """The job policy of an episode. It hands each choice to the environment's caller."""

    name = "Agent"
    ask: Callable[[tuple[JobObservation, JobTable]], int | None]

    def _next_action(self, choice: JobObservation, jobs: JobTable) -> int | None:
        return self.ask((choice, jobs))


class JobNodeAgent(Agent, JobNodeChooser):
    """That of an episode whose actions also name the node."""

    name = "Agent"


_AGENTS = {"job": Agent, "job-node": JobNodeAgent}


class _JobRun(PausedRun):
    """Runs the simulation in a greenlet, so that it can pause within a plan, as a trained policy would decide there."""

    def __init__(self, simulation: Simulation, attributes: Mapping[str, Any]) -> None:
        super().__init__(simulation)
        self._pods = simulation.recorder.pods
        self._greenlet = _greenlet_class()(self._run)
        if not simulation.recorder.keeps_decisions:
            simulation.scheduler.omit_explanations()
        assert simulation.scheduler.jobs is not None
        agent = simulation.scheduler.jobs.planner.policies[-1].instance
        vars(agent).update(attributes)
        agent.ask = lambda question: self._greenlet.parent.switch(question)
        self._resume()

    def waiting(self) -> int:
        return self._pods.pending

    def _run(self, *_: object) -> None:
        while self._next_event():
            pass

    def _resume(self, action: int | None = None) -> None:
        self.mask = None
        self._greenlet.gr_context = self._greenlet.parent.gr_context  # has NumPy's error state, and the handovers
        question = self._greenlet.switch(action)
        if question is not None:
            self.choice, self.jobs = question
            self.mask = self.choice.mask

    def _act(self, action: int) -> None:
        assert self.mask is not None
        if is_valid(action, self.mask[:-1]):
            self.job = self.jobs.pod(self.choice.row_of(action)).job
            self._resume(action)
        else:
            self.job = None
            self._resume()

    def observe(self) -> tuple[State, dict[str, Any]]:
        return self.choice.state, {}

    def observe_at_horizon(self) -> State:
        assert self.simulation.scheduler.jobs is not None
        planner = self.simulation.scheduler.jobs.planner
        agent: Agent = planner.policies[-1].instance
        agent.ask = lambda question: None
        with planner.plugin_values.paused():
            plan, jobs = planner.plan(self._kernel.now)  # admission policies decide which jobs the agent sees
            return agent._state_of(plan, jobs, NodeView(planner.capacity.table))

    def close(self) -> None:
        self._greenlet.throw()
        super().close()


def _greenlet_class() -> Any:
    try:
        from greenlet import greenlet
    except ImportError as error:
        raise InputError("greenlet is not installed", where=CALLER, hint="pip install 'ksched[rl]'") from error
    return greenlet


class JobSchedulingEnv(EpisodeEnv[_JobRun]):
    """A Gymnasium environment in which the agent chooses the job that starts next, whenever a waiting job fits.

    **State**: ``jobs`` float32[window, 7] and ``cluster`` float32[5], as :class:`JobChooser` describes them.
    **Action**: a slot, or ``window`` to wait until a job arrives or ends. ``action_masks()`` and
    ``info["action_mask"]`` mark the jobs that fit, and waiting while some job runs. An action whose mask is False
    counts as waiting, and ``info["invalid_action"]`` is True.

    With ``action="job-node"``, the state and the actions are those of a :class:`JobNodeChooser`.

    ``info`` also has ``time_s``, and at the end ``run_seed``. A truncated step returns the state at the horizon.
    The arguments are those of :func:`make`. An episode must stay in the thread that reset it.
    """

    _may_loop = True

    def __init__(
        self,
        source: Any,
        *,
        nodes: Any = None,
        policy: Any = None,
        reward: str | Callable[[Step], float] | None = None,
        window: int = WINDOW,
        only: Iterable[str] = (),
        replay: Mapping[str, Any] | None = None,
        cluster: Mapping[str, Any] | None = None,
        data: Path | str | None = None,
        render_mode: str | None = None,
        defaults: str | None = None,
        action: str = "job",
        extra_observations: Iterable[str] = (),
        node_slots: int | None = None,
        signals: Any = None,
        limits: Mapping[str, Any] | None = None,
        risk_limits: Mapping[str, Any] | None = None,
        slowdown_bound: str | None = None,
    ) -> None:
        if action not in _AGENTS:
            raise InputError(f'action={action!r}: expected "job" or "job-node"', where=CALLER)
        extras = parse_extras(extra_observations)
        if not (isinstance(window, int) and 1 <= window <= _MAX_WINDOW):
            raise InputError(f"window={window!r}: expected a number of jobs from 1 to {_MAX_WINDOW}", where=CALLER)
        keys = {"replay": replay, "cluster": cluster, "defaults": defaults, "signals": signals}
        keys |= {"limits": limits, "risk_limits": risk_limits, "slowdown_bound": slowdown_bound}
        episodes = Episodes(
            source,
            keys,
            nodes=nodes,
            only=only,
            policy=policy,
            data=data,
            purpose=Purpose.JOB_AGENT,
            reward=reward,
            extras=extras,
        )
        for run in episodes.runs:
            _check_run(run)
        fewest = max(episodes.nodes, 1)
        slots = fewest if node_slots is None else node_slots
        if not (isinstance(slots, int) and slots >= fewest):
            raise InputError(f"node_slots={slots!r}: expected at least {fewest}, the trace's nodes", where=CALLER)
        self._agent = _AGENTS[action].__name__
        self._attributes = {
            "window": window,
            "node_slots": slots,
            "extra_observations": [extra.key for extra in extras],
        }

        shapes = {"cluster": (len(CLUSTER_COLUMNS),), "jobs": (window, len(JOB_COLUMNS))}
        starts = window
        if action == "job-node":
            shapes["nodes"] = (slots, len(NODE_COLUMNS))
            starts *= slots
        super().__init__(episodes, starts + 1, render_mode)
        self._set_shapes({extra.key: extra.shape(window, slots) for extra in extras}, **shapes)

    def _with_agent(self, spec: RunSpec) -> RunSpec:
        assert spec.scheduler is not None
        data = deepcopy(spec.scheduler.data)
        data["profiles"] = data.get("profiles") or [{}]
        for profile in data["profiles"]:
            point = profile.setdefault("plugins", {}).setdefault("multiPoint", {})
            point["enabled"] = [*point.get("enabled", ()), {"name": f"{__name__}:{self._agent}"}]
        return replace(spec, scheduler=replace(spec.scheduler, data=data))

    def _paused(self, simulation: Simulation) -> _JobRun:
        return _JobRun(simulation, self._attributes)

    def __del__(self) -> None:
        with suppress(Exception):  # the garbage collector cannot free a paused greenlet
            self.close()

    def job_names(self) -> list[str]:
        """Return the names of the jobs in the occupied slots for the pending decision."""
        run = self._run
        return [] if run is None or run.mask is None else [run.jobs.pod(row).job for row in run.choice.rows]

    def node_names(self) -> list[str]:
        """Return the names of the nodes in the occupied slots for the pending decision."""
        run = self._run
        return [] if run is None or run.mask is None else list(run.simulation.scheduler.cache.table.node_names)


@own_copy()
def _check_run(run: RunSpec) -> None:
    assert run.scheduler is not None
    if run.trace["mode"] != "timestamp":
        hint = 'use a trace with times, and replay={"mode": "timestamp"}'
        raise InputError(f"jobs do not wait in the replay mode {run.trace['mode']}", where=CALLER, hint=hint)
    for profile in run.scheduler.load().profiles:
        for plugin in (enabled.plugin for enabled in profile.points["jobs"]):
            if plugin.record.job_stage in ("allocate", "backfill"):
                hint = "give a placement policy, such as BestFit"
                raise InputError(f"the agent and {plugin.name} would both start jobs", where=CALLER, hint=hint)

"""The life of an episode, whatever its actions are: the choice of its run, its steps and its end."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Generic, TypeVar

import gymnasium
import numpy as np
import numpy.typing as npt

from ksched.common.documents import merge
from ksched.common.power.options import energy_config
from ksched.common.signals import CARBON, PRICE
from ksched.common.warning_record import Rank, unseen, warning_line
from ksched.errors import InputError
from ksched.experiments.evaluation.search import primary_metric, search_experiment
from ksched.experiments.file import FILE
from ksched.experiments.identity import canonical_json
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.study.facts import Purpose
from ksched.experiments.study.loading import given_experiment
from ksched.experiments.study.metrics import limits_of_plan
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch
from ksched.framework import Decision
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.extra_observations import LARGEST, Extra
from ksched.framework.jobs.job_choice import is_valid
from ksched.gym.actions import Actions
from ksched.gym.levels import Level
from ksched.gym.rewards import Episode, OfResults, Reference, Step, Stepwise, primary_reward, reward_of
from ksched.report.metrics.registry import is_shipped
from ksched.runs.feature import Setup
from ksched.runs.route import NOT_TRIED, ReplayRoute
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation, setup_of
from ksched.runs.source import trace_of
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray
from ksched.traces.known_files import is_cluster_dump, is_job_table
from ksched.units import SECOND

CALLER = "ksched.gym.make"
_AGENT = "agent"
_DRAWN_SEEDS = (2**32, 2**33)
"""The seed range of unseeded episodes, chosen to avoid the usual evaluation seeds."""
_MAX_KEPT = 64
"""The most runs whose traces stay loaded between episodes."""
State = dict[str, npt.NDArray[np.float32]]
Transition = tuple[State, float, bool, bool, dict[str, Any]]


class Episodes:
    """The runs an environment chooses from: those of an experiment file, or of a workload and its replicates.

    They have one policy. Their seeds do not count: every episode gets its own.
    """

    def __init__(
        self,
        source: Any,
        keys: Mapping[str, Any],
        *,
        nodes: Any,
        only: Iterable[str],
        policy: Mapping[str, Any] | str | None,
        data: Path | str | None,
        purpose: Purpose,
        reward: str | Callable[[Step], float] | None = None,
        extras: Iterable[Extra] = (),
    ) -> None:
        chosen = [*only]
        given = {key: value for key, value in keys.items() if hasattr(value, "columns") or value}
        path = Path(source) if isinstance(source, str | Path) else None
        if path is not None and _is_experiment(path):
            if given or nodes is not None or isinstance(policy, Mapping):
                raise InputError(
                    "an experiment file already defines the replay and the cluster, and its defaults",
                    where=str(path),
                    hint='choose among its runs: policy="default", only=["trace=monday"]',
                )
            planner = StudyPlanner(given_experiment(path, data=data), data=data)
            if policy is not None or not any(one.startswith("policy=") for one in chosen):
                chosen.append(f"policy={policy or planner.experiment.axes['policy'].names[0]}")
        else:
            if chosen:
                raise InputError("only= chooses among the runs of an experiment file", where=str(source))
            unresolved = search_experiment(_AGENT, policy, source, nodes, given | {"name": "gym"}, CALLER)
            planner = StudyPlanner(unresolved, data=data, purpose=purpose)
        if reward is None:
            planner.settle(run_in_scratch)
        else:
            planner.settle_runs(run_in_scratch)
        experiment = planner.experiment
        plan = make_plan(experiment, only=chosen, only_draws=True, data=None if data is None else Path(data))
        _require_inputs(extras, plan)
        if reward is None:
            self.reward = primary_reward(primary_metric(planner, CALLER, "reward="), plan)
        else:
            self.reward = reward_of(reward, plan)
        self.keys = dict(experiment.document.data)
        """Those of the experiment."""
        self.limits = limits_of_plan(plan)
        self.imported = [record for imported in plan.imports.values() for record in imported.records]
        """The notes and warnings of the traces' import."""
        self.runs = [*{canonical_json([run.trace, run.config]): run for run in plan.selected}.values()]
        rates = energy_config(experiment.energy, (CARBON, PRICE))  # an agent observes those that judge it
        self.runs = [replace(run, config=merge(run.config, rates)) for run in self.runs]
        if any(run.external for run in self.runs):
            raise InputError("an agent cannot act for an external scheduler", where=CALLER)
        self.nodes = max(sum(trace_of(run).nodes["count"].to_pylist()) for run in self.runs)
        """The most nodes that any of the traces has."""

    def choose(self, seed: int | None, rng: np.random.Generator) -> tuple[int, RunSpec]:
        """Return the number of the next episode's run, and that run with ``seed`` if one is given."""
        drawn = int(rng.integers(*_DRAWN_SEEDS))
        number = int(rng.integers(len(self.runs)))
        return number, replace(self.runs[number], seed=drawn if seed is None else seed)


def _is_experiment(path: Path) -> bool:
    if path.is_file():
        return not (is_job_table(path) or is_cluster_dump(path))
    return (path / FILE).is_file()


def _require_inputs(extras: Iterable[Extra], plan: Plan) -> None:
    """Raise InputError for an observation that would always be zero."""
    for extra in extras:
        if extra.kind == "usage" and "usage" not in plan.features:
            hint = 'import the measured usage, or pass cluster={"usage": {}} to take the requests'
            raise InputError(f"{extra.key} needs usage, which these episodes lack", where=CALLER, hint=hint)


class PausedRun:
    """A simulation that pauses before each of the agent's decisions.

    Attributes:
        mask: The valid actions, or None once the run is over.
        decision: The result of the last action, if that was to choose a node.
        job: The job that the last action started.
        level: Follows the run, if the reward needs that.
    """

    def __init__(self, simulation: Simulation) -> None:
        if simulation.scheduler.peers:
            raise InputError("this run has several schedulers, but an agent supports only one", where=CALLER)
        self.simulation = simulation
        self.mask: BoolArray | None = None
        self._kernel = simulation.cluster.kernel
        self._since, self._waited = self._kernel.now, 0
        self._waiting = (0, self._since)
        """How many pods have waited since when, apart from what ``_waited`` has."""
        self.decision: Decision | None = None
        self.job: str | None = None
        self.level: Level | None = None
        simulation.retry_in_bulk()
        jobs, recorder = simulation.scheduler.jobs, simulation.recorder
        if jobs is not None and not (recorder.takes_samples or jobs.reports.as_attempts):
            jobs.reports.reports_waits = simulation.scheduler.cluster.shows_waiting  # no table will be read

    def advance(self, action: int) -> tuple[int, int]:
        """Apply an action, valid or not, and run to the next decision. Return the time and wait that passed (ns)."""
        with ignoring_division_by_zero, self.simulation.unknown_names:
            self._act(action)
        self._count_wait()
        now = self._kernel.now
        passed, self._since, self._waited = (now - self._since, self._waited), now, 0
        return passed

    def _next_event(self) -> bool:
        """Process an event, and return whether the run goes on."""
        self._count_wait()
        if self.level is not None:
            self.level.before_event()
        return self.simulation.step()

    def _count_wait(self) -> None:
        pods, since = self._waiting
        self._waited += pods * (self._kernel.now - since)
        self._waiting = (self.waiting(), self._kernel.now)

    def _act(self, action: int) -> None:
        raise NotImplementedError

    def waiting(self) -> int:
        """Count the pods that wait."""
        raise NotImplementedError

    def observe(self) -> tuple[State, dict[str, Any]]:
        """Return the state and ``info`` of the pending decision."""
        raise NotImplementedError

    def observe_at_horizon(self) -> State:
        """Return the state of a run that its horizon has ended, when no decision is pending."""
        raise NotImplementedError

    def close(self) -> None:
        """Release the run."""
        self.simulation.cluster.close()


RunT = TypeVar("RunT", bound=PausedRun)


class EpisodeEnv(gymnasium.Env[State, np.int64], Generic[RunT]):
    """An environment with one run per episode, on the fastest route that the run can take."""

    metadata = {"render_modes": []}  # noqa: RUF012  Gymnasium's own declaration
    _may_loop = False

    def __init__(self, episodes: Episodes, actions: int, render_mode: str | None) -> None:
        if render_mode is not None:
            raise InputError(f"there is no render mode {render_mode!r}", where=CALLER)
        self.render_mode = None
        self.action_space = Actions(actions)
        self._episodes, self._reward, self._actions = episodes, episodes.reward, actions
        self._run: RunT | None = None
        self._setups: dict[int, Setup] = {}
        self._route = ReplayRoute(not_looped=None if self._may_loop else NOT_TRIED)
        self._warned: set[str] = set()

    def _set_shapes(self, unscaled: Mapping[str, tuple[int, ...]] = {}, **shapes: tuple[int, ...]) -> None:
        self._shapes = {**shapes, **unscaled}
        boxes = {name: gymnasium.spaces.Box(0, 1, shape, np.float32) for name, shape in shapes.items()}
        boxes |= {name: gymnasium.spaces.Box(-LARGEST, LARGEST, shape, np.float32) for name, shape in unscaled.items()}
        self.observation_space = gymnasium.spaces.Dict(**boxes)  # type: ignore[arg-type, assignment]

    def _with_agent(self, spec: RunSpec) -> RunSpec:
        return spec

    def _paused(self, simulation: Simulation) -> RunT:
        """Run a new simulation up to the first decision."""
        raise NotImplementedError

    def reset(self, *, seed: int | None = None, options: dict[str, Any] | None = None) -> tuple[State, dict[str, Any]]:
        """Start an episode.

        Args:
            seed: Reproduces the experiment's run with that seed. By default a new seed is drawn.
            options: Not used.

        Returns:
            The first state and ``info``.
        """
        super().reset(seed=seed)
        number, spec = self._episodes.choose(seed, self.np_random)
        # An episode cannot be simulated again without its agent.
        limits_own_metric = any(not is_shipped(limit.metric) for limit in self._episodes.limits.stated)
        spec = spec.recording("counted" if self._reward.reads_decisions or limits_own_metric else "none")
        self._taken, self._earned = list[int](), 0.0
        return self._begin(number, spec)

    def _begin(self, number: int, spec: RunSpec) -> tuple[State, dict[str, Any]]:
        """Load a run, and simulate it up to the decision that follows the actions taken."""
        if number not in self._setups:
            if len(self._setups) == _MAX_KEPT:
                self._setups.popitem()
            self._setups[number] = setup = setup_of(self._with_agent(spec))
            setup.trace().kept_results = {}
        self._spec = replace(spec, plugin_hashes={})  # its plugins are loaded and cannot change
        self._reference = Reference(self._spec, self._episodes.keys, self._episodes.limits)
        self._number = number
        return self._route.follow(lambda: self._observe(self._replay()))

    def step(self, action: np.int64) -> Transition:
        """Apply an action and advance to the agent's next decision.

        Returns:
            The state, the reward, whether the run has ended, whether a horizon has cut it off, and ``info``.

        Raises:
            gymnasium.error.ResetNeeded: No episode is in progress.
            InputError: The action or the reward is not a number.
        """
        if self._run is None:
            raise gymnasium.error.ResetNeeded("the episode is over: call reset()")
        try:
            slot = int(action)
        except (TypeError, ValueError):
            raise InputError(f"action {action!r}: expected a number from 0 to {self._actions - 1}") from None
        transition = self._route.follow(lambda: self._step(slot), self._replay)
        self._taken.append(slot)
        self._earned += transition[1]
        if transition[2] or transition[3]:
            self.close()
        return transition

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the simulation, which cannot be copied. A copy repeats the episode's actions instead."""
        return vars(self) | {"_run": None, "_reference": None, "_setups": {}, "_is_running": self._run is not None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        is_running = state.pop("_is_running")
        vars(self).update(state)
        if is_running:
            self._taken = [*self._taken]
            self._begin(self._number, self._spec)

    def _replay(self) -> RunT:
        """Simulate the episode up to the present. All routes give the same states, so the actions stay valid."""
        self.close()
        spec = self._spec
        setup = setup_of(self._with_agent(spec), like=self._setups[self._number])
        sampled = isinstance(self._reward, OfResults)
        with ignoring_division_by_zero, setup.copy.resumed():
            simulation = Simulation.on(self._route, spec, setup, takes_samples=sampled)
            with simulation.unknown_names, simulation.showing_features():
                self._run = run = self._paused(simulation)
                for action in self._taken:
                    run.advance(action)
        if isinstance(self._reward, Stepwise):
            run.level = self._reward.follow(simulation)
        return run

    def _step(self, action: int) -> Transition:
        run = self._run
        assert run is not None
        simulation, reward, invalid = run.simulation, 0.0, False
        if run.mask is not None:
            invalid = not is_valid(action, run.mask)
            with simulation.resumed():
                elapsed, waited = run.advance(action)
            step = Step(
                number=len(self._taken) + 1,
                decision=run.decision,
                elapsed_s=elapsed / SECOND,
                waited_s=waited / SECOND,
                waiting=run.waiting(),
                pods=simulation.pods,
                nodes=NodeView(simulation.scheduler.cache.table),
                job=run.job,
            )
            reward = self._reward.after(step)
            if run.level is not None:
                assert isinstance(self._reward, Stepwise)
                reward += self._reward.accrued(run.level, step, self._reference)
        (state, info), over = self._observe(run), run.mask is None
        info["invalid_action"] = invalid
        truncated = over and simulation.reached_horizon
        if over:
            self._warn(simulation)
            episode = Episode(simulation, self._earned + reward, truncated, self._reference)
            reward += self._reward.at_end(episode)
            simulation.copy.print_warnings()
            info["run_seed"] = self._spec.seed
        return state, reward, over and not truncated, truncated, info

    def _warn(self, simulation: Simulation) -> None:
        """Print the warnings about the input and the run that no earlier episode had."""
        # The copy of the user's code prints its own.
        of_run = [record for record in simulation.warnings() if record not in simulation.copy.warnings]
        texts = (record.message for record in (*self._episodes.imported, *of_run) if record.rank > Rank.MINOR)
        sys.stderr.writelines(f"{warning_line(text)}\n" for text in unseen(texts, self._warned))

    def _observe(self, run: RunT) -> tuple[State, dict[str, Any]]:
        info = {"time_s": run.simulation.cluster.kernel.now / SECOND, "action_mask": self.action_masks()}
        if run.mask is None and run.simulation.reached_horizon:  # learners bootstrap from this state
            with ignoring_division_by_zero, run.simulation.showing_features():
                return run.observe_at_horizon(), info
        if run.mask is None:
            return {name: np.zeros(shape, dtype=np.float32) for name, shape in self._shapes.items()}, info
        with run.simulation.showing_features():
            state, more = run.observe()
        return state, info | more

    def action_masks(self) -> BoolArray:
        """Return the valid actions, for sb3-contrib's MaskablePPO; all True after the episode."""
        mask = None if self._run is None else self._run.mask
        return np.ones(self._actions, dtype=np.bool_) if mask is None else mask

    def close(self) -> None:
        """Release the run; safe to call repeatedly."""
        run, self._run = self._run, None
        if run is not None:
            run.close()

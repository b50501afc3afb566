"""Re-simulate a run up to any decision, to step through it, explain it or try another policy.

A run is a function of its inputs, so re-simulation rebuilds any moment exactly, on the direct path if it can; each
decision is checked against the stored one. Queries use a copy of the scheduler's framework
(ksched.framework.explain.twin), and so do not affect later decisions.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from copy import copy
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from ksched.cluster.scheduler.stepper import Stepper
from ksched.common.encoding import printable
from ksched.common.garbage import rare_collections
from ksched.common.plugin_warnings import is_about_plugin, print_new
from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.experiments.inspection.chosen_policy import choose_policy
from ksched.experiments.inspection.queries import detached, explain_next
from ksched.experiments.inspection.recorded_choices import RecordedChoices, with_decisions
from ksched.experiments.inspection.reopen import RecordedRun, find_run
from ksched.experiments.inspection.same_run import ScheduleCheck
from ksched.experiments.inspection.specs import change_notes, spec_of
from ksched.framework import Decision, QueuedPod, SchedulerConfiguration, load_configuration
from ksched.framework.configure.profile import Profile
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.twin import with_args, with_plugin, with_weights
from ksched.runs.direct.cluster import DirectCluster
from ksched.runs.direct.omitted import NeedsFullModel
from ksched.runs.policies import ClusterTraits, complete
from ksched.runs.route import ReplayRoute
from ksched.runs.run_spec import RunOutput, RunSpec
from ksched.runs.simulation import Simulation
from ksched.tables import PodView
from ksched.units import SECOND

if TYPE_CHECKING:
    import pandas as pd

T = TypeVar("T")


class RunSession:
    """A run that is paused before one of its decisions.

    Create one with :func:`open_run`, :func:`start_run` or :func:`start_trace`. ``spec`` holds the run's inputs.

    Examples:
        >>> session = ksched.open_run("results/example", policy="pack")
        >>> session.step().node, session.position
        ('t4-0', 1)
    """

    def __init__(
        self,
        spec: RunSpec,
        recorded: RecordedChoices | None = None,
        notes: tuple[str, ...] = (),
        *,
        schedule_of: RecordedRun | None = None,
    ) -> None:
        self.spec = spec
        self._schedule_of = schedule_of
        """A run without decisions, whose bindings are checked instead."""
        self._notes = notes
        self._warned: set[str] = set()
        self._recorded = recorded
        self._offset_ns = 0 if recorded is None else recorded.offset_us * 1000
        self._route = ReplayRoute()
        self._route.follow(self._begin)

    def _begin_at(self, position: int) -> None:
        self._begin()
        self._skip_failures_before(position)
        while self.position < position and not self._over:
            self._step()
        self._skip_failures_before(0)

    def _begin(self) -> None:
        self._output: RunOutput | None = None
        self._attempts: dict[str, int] = {}
        """The latest attempt of each pod, apart from those that failed in bulk."""
        self._over = False
        self.position = 0
        """Number of decisions made; also the number of the next one, its ``seq`` in the table ``decisions``."""
        self.decision: Decision | None = None
        """The decision made last."""
        self._simulation = Simulation.on(self._route, with_decisions(self.spec))
        self._check_schedule = None if self._schedule_of is None else ScheduleCheck(self._schedule_of, self._simulation)
        self._scheduler = self._simulation.scheduler
        if self._scheduler.peers:
            raise InputError(
                f"this run has {len(self._scheduler.peers) + 1} schedulers, but a session supports only one",
                hint="`ksched life` shows a pod's timeline in such a run",
            )
        self._stepper = Stepper(self._scheduler)
        self._retries = self._simulation.retry_in_bulk()
        self._skip_failures_before(0)
        self._scheduler.on_decision.append(self._decided)
        with self._simulation.resumed(), self._simulation.unknown_names:
            self._to_next_decision()

    def _on_route(self, action: Callable[[], T]) -> T:
        """Do something from the present position, in the full model if the direct path does not cover it."""
        try:
            return self._route.follow(action, partial(self._begin_at, self.position))
        finally:
            if self.decision is not None:
                self.decision = copy(self.decision)  # the scheduler may still need its own
                self.decision.pod = detached(self.decision.pod)

    def __repr__(self) -> str:
        axes = " ".join(f"{axis}={value}" for axis, value in self.spec.axes.items())
        at = "over" if self._over else f"before decision {self.position} about {self.pod} at {self.time_s:g} s"
        return printable(f"<RunSession {axes}: {at}>")

    # -- where it stands ------------------------------------------------------------------------------------

    @property
    def over(self) -> bool:
        """Whether no decision is left."""
        return self._over

    @property
    def time_s(self) -> float:
        """Virtual time in seconds."""
        return (self._simulation.cluster.kernel.now + self._offset_ns) / SECOND

    @property
    def pod(self) -> str | None:
        """The pod about to be decided ("namespace/name"), None when the run is over."""
        held = self._stepper.held
        return None if held is None else held.pod.key

    @property
    def attempt(self) -> int | None:
        """The number of this scheduling attempt for the pod, from 1."""
        held = self._stepper.held
        return None if held is None else held.attempts

    @property
    def nodes(self) -> pd.DataFrame:
        """The scheduler's view of the nodes, one row each; see :func:`ksched.experiments.inspection.frames.nodes`."""
        from ksched.experiments.inspection import frames

        return frames.nodes(self._scheduler.cache.table)

    @property
    def pending(self) -> pd.DataFrame:
        """Pods that wait, the next to be decided first; see :func:`ksched.experiments.inspection.frames.pending`."""
        from ksched.experiments.inspection import frames

        return frames.pending(self._stepper.held, self._scheduler.queue)

    # -- going on -------------------------------------------------------------------------------------------

    def step(self) -> Decision:
        """Make the next decision, advance to just before the following one, and return the decision.

        Raises:
            InputError: The run is over, or the decision differs from the recorded one.
        """
        pod = detached(self._held().pod)
        decision = copy(self._on_route(self._step))
        decision.pod = pod if decision.pod.uid == pod.uid else detached(decision.pod)
        return decision

    def _step(self) -> Decision:
        self._held()
        position = self.position
        with self._simulation.resumed(), self._simulation.unknown_names:
            self._stepper.decide()
            made = self.decision if self.position > position else None
            self._to_next_decision()  # which may pass a job policy's preemptions
        print_new(self._simulation.missing_input(), self._warned)
        if self._over and self._scheduler.jobs is not None:
            planner = self._scheduler.jobs.planner
            print_new(filter(is_about_plugin, [*planner.warnings, *planner.confirmed.warnings()]), self._warned)
        if self._over or position == 0:
            self._simulation.copy.print_warnings()
        assert self.decision is not None
        return made or self.decision

    def run_to(
        self,
        *,
        decision: int | None = None,
        pod: str | None = None,
        attempt: int | None = None,
        time: float | str | None = None,
    ) -> RunSession:
        """Move to just before a decision and return the session. Moving backwards re-simulates the run.

        Give exactly one of ``decision``, ``pod`` and ``time``.

        Args:
            decision: The decision's number.
            pod: "namespace/name" or a name in "default"; selects its next decision.
            attempt: With ``pod``, selects this scheduling attempt.
            time: Seconds or a duration such as "1h30m"; selects the first decision at or after it.

        Raises:
            InputError: There is no such decision.
        """
        if sum(given is not None for given in (decision, pod, time)) != 1:
            raise InputError("run_to needs one of decision=, pod= and time=")
        return self._on_route(partial(self._run_to, decision, pod, attempt, time))

    def _run_to(
        self, decision: int | None, pod: str | None, attempt: int | None, time: float | str | None
    ) -> RunSession:
        if decision is not None:
            return self._run_to_number(decision)
        if pod is not None:
            key = pod if "/" in pod else f"default/{pod}"
            if self._recorded is not None and self._recorded.is_counted and attempt is None:
                self._recorded.about(key)  # it names the nearest pod if there is no such one
            elif self._recorded is not None:
                self._run_to_number(self._recorded.find(key, attempt, self.position))
                if not self._recorded.is_counted:
                    return self
            if self._schedule_of is not None and attempt is not None and self._attempts.get(key, 0) >= attempt:
                self._begin()
            if self._recorded is not None and attempt is not None:  # a repeat of the stored failure that is next
                self._skip_failures_before(math.inf, exempt=key)
            try:
                return self._run_until(
                    lambda: self.pod == key and attempt in (None, self.attempt),
                    f"there is no later decision about {key}",
                )
            finally:
                self._skip_failures_before(0)
        try:
            wanted = parse_duration(time) if isinstance(time, str) else round(float(time or 0) * SECOND)
        except ValueError as error:
            raise InputError(str(error)) from None
        wanted -= self._offset_ns
        if wanted < self._simulation.cluster.kernel.now:
            self._begin()
        now = self._simulation.cluster.kernel
        return self._run_until(lambda: now.now >= wanted, f"there is no decision at or after {time}")

    def finish(self) -> dict[str, pd.DataFrame]:
        """Run to the end and return the result tables by name."""
        from ksched.common.result_directory.frames import to_pandas

        return {name: to_pandas(table) for name, table in self.output().tables.items()}

    def output(self) -> RunOutput:
        """Run to the end and return the simulation's output, with Arrow tables."""
        return self._on_route(self._finished)

    def _finished(self) -> RunOutput:
        with rare_collections(), self._simulation.resumed():
            while not self._over:
                self._step()
        if self._output is None:
            self._output = self._simulation.output()
        return self._output

    def close(self) -> None:
        """Release the simulated cluster; the session cannot be used afterwards."""
        self._simulation.cluster.close()

    def _run_to_number(self, number: int) -> RunSession:
        if number < 0:
            raise InputError(f"decisions are numbered from 0, there is no {number}")
        if number < self.position:
            self._begin()
        self._skip_failures_before(number)
        return self._run_until(lambda: self.position >= number, f"there is no decision {number}")

    def _skip_failures_before(self, number: float, exempt: str = "") -> None:
        """Let the scheduler make repeated failures in bulk, without pausing, up to a decision, except for one pod."""
        for retries in self._retries:
            retries.until = number
            retries.exempt = exempt

    def _run_until(self, there: Callable[[], bool], missing: str) -> RunSession:
        with rare_collections(), self._simulation.resumed():
            while not self._over and not there():
                self._step()
        self._simulation.copy.print_warnings()
        if self._over:
            raise InputError(f"{missing}: the run ends after {self.position} decisions, at {self.time_s:g} s")
        return self

    def _to_next_decision(self) -> None:
        simulation = self._simulation
        while self._stepper.held is None and not self._over:
            self._over = not simulation.step()
        self.position = simulation.recorder.decisions.attempts
        if self._check_schedule is not None:
            self._check_schedule(is_over=self._over)
        if self._over and self._recorded is not None:
            self._recorded.check_end(self.position)

    def _decided(self, decision: Decision) -> None:
        if self._recorded is not None:
            self._recorded.check(self.position, decision)
        self.decision = decision
        self._attempts[decision.pod.key] = decision.attempt
        self.position += 1

    def _held(self) -> QueuedPod:
        held = self._stepper.held
        if held is None:
            raise InputError(f"the run is over after {self.position} decisions", hint="run_to(...) goes back")
        return held

    # -- asking ---------------------------------------------------------------------------------------------

    def explain(self, *, fit_on: Iterable[str] = ()) -> Explanation:
        """Explain the next pod's filter and score results; ``fit_on`` is as in :func:`ksched.explain`.

        Raises:
            InputError: The run is over, or a node is unknown.
        """
        return self._explained(None, fit_on)

    def what_if(
        self,
        *,
        profile: SchedulerConfiguration | Profile | Mapping[str, Any] | Path | str | None = None,
        weights: Mapping[str, int] | None = None,
        plugin: type | str | None = None,
        args: Mapping[str, Mapping[str, Any]] | None = None,
        fit_on: Iterable[str] = (),
    ) -> Explanation:
        """Evaluate another policy on the next pod in the current state, without side effects.

        Unchanged plugins keep their state; others start without any.

        Args:
            profile: A KubeSchedulerConfiguration (file, mapping or loaded) that replaces the run's own.
            weights: Score weights to set on top of that; 0 removes a plugin.
            plugin: A class or reference to add.
            args: Plugin arguments to change.
            fit_on: Nodes for which to list obstacles and remedies.

        Returns:
            The decision that this policy would make.

        Raises:
            InputError: The run is over, or the policy is invalid.

        Examples:
            >>> session = ksched.open_run("results/example", policy="default")
            >>> session.explain().decision.node, session.what_if(weights={"BestFit": 100}).decision.node
            ('a100-0', 't4-0')
        """
        changed = self._profile(profile)
        if not isinstance(plugin, type | str | None):
            name = type(plugin).__name__
            hint = f"pass plugin={name}, and its arguments as args={{NAME: {{ARGUMENT: VALUE}}}}"
            raise InputError("plugin= takes a class or a reference, and not an instance", hint=hint)
        if plugin is not None:
            changed = with_plugin(changed, plugin)
        if args:
            changed = with_args(changed, args)
        if weights:
            changed = with_weights(changed, weights)
        return self._explained(changed, fit_on)

    def _profile(self, given: SchedulerConfiguration | Profile | Mapping[str, Any] | Path | str | None) -> Profile:
        name = self._held().pod.scheduler_name
        if given is None:
            return self._scheduler.frameworks[name].profile
        if isinstance(given, Profile):
            return given
        if isinstance(given, SchedulerConfiguration):
            loaded = given
        elif isinstance(given, str | Path):
            traits = ClusterTraits.of_trace(self._simulation.trace).in_replay(self.spec.config["replay"])
            loaded = complete(choose_policy(given), traits, self._simulation.cluster.config.kubernetes).load()
        else:
            loaded = load_configuration(given, kubernetes=self._simulation.cluster.config.kubernetes)
        return loaded.profile(name) or loaded.profiles[0]

    def _explained(self, profile: Profile | None, fit_on: Iterable[str]) -> Explanation:
        names = tuple(fit_on)

        def query() -> Explanation:
            held = self._held()
            return explain_next(self._simulation, held.pod, held.attempts, names, profile)

        explanation = self._on_route(query)
        explanation.decision.time_ns += self._offset_ns
        return replace(explanation, notes=(*explanation.notes, *self._notes))

    @property
    def queued_pod(self) -> PodView:
        """The pod about to be decided, as plugins see it."""

        def whole_pod() -> PodView:
            pod = self._held().pod
            if isinstance(self._simulation.cluster, DirectCluster):
                raise NeedsFullModel("the direct path omits fields of a pod")
            return pod

        return self._on_route(whole_pod)


def open_run(
    results: Path | str,
    run: str | None = None,
    *,
    only: Iterable[str] = (),
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    run_code: bool | None = None,
    **axes: Any,
) -> RunSession:
    """Open a stored run, paused before its first decision. The run is re-simulated with its recorded settings.

    Args:
        results: A result directory, or the folder of one run.
        run: A run ID, or a prefix of one.
        only: Run selectors of the form ``axis=value``.
        experiment: The experiment file, if it was moved.
        data: The folder of public traces, if it was moved.
        run_code: Whether to run the code that the results name, as in :func:`ksched.open_results`.
        **axes: Run selectors by axis. The seed defaults to the first.

    Returns:
        The session. It raises InputError at a decision that differs from the record.

    Raises:
        InputError: The run, its trace or a plugin is missing, or your code or a file that it opened has changed.

    Examples:
        >>> ksched.open_run("results/example", policy="pack").run_to(decision=1).step().node
        'cpu-0'
    """
    found = find_run(results, run, only=only, axes=axes, run_code=run_code)
    return session_of(found, spec_of(found, experiment=experiment, data=data))


def session_of(run: RecordedRun, spec: RunSpec) -> RunSession:
    """Start a stored run again from its inputs. The session checks that it takes the stored course."""
    if run.omits_decisions:
        return RunSession(spec, None, change_notes(run, spec), schedule_of=run)
    return RunSession(spec, RecordedChoices.of(run), change_notes(run, spec))

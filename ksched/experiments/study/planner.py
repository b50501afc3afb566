"""Turn an experiment into the plan that runs: resolve its defaults, and measure the facts that they depend on.

Resolving needs the metrics, and so pandas. It is imported late, since a run with fixed defaults does without.
"""

from __future__ import annotations

import sys
import time
import warnings
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.common import features
from ksched.common.files import scratch_folder
from ksched.common.result_directory.layout import PANEL, ResultDirectory
from ksched.experiments.file import Experiment
from ksched.experiments.identity import ID_LENGTH, canonical_json, sha256
from ksched.experiments.plan import Plan, PlannedRun, Resolved, check_size, make_plan, with_follow_ups
from ksched.experiments.reuse import current_state, is_outdated
from ksched.experiments.store import ResultStore
from ksched.experiments.study.facts import PANELS, Fact, Message, Purpose
from ksched.experiments.study.outlook import StudyOutlook
from ksched.experiments.study.running import run_plan
from ksched.experiments.sweep import Sweep, create_store, with_earlier_runs
from ksched.experiments.workloads import Workloads

if TYPE_CHECKING:
    from ksched.experiments.study.defaults import Study
    from ksched.report.analysis.primary import NamedMetrics
    from ksched.report.data.results import Results
    from ksched.report.metrics.registry import Function, Metric


_MAX_KEPT_PODS = 10_000
"""A larger trace is freed between two plans, since the runs need its memory."""


def to_stderr(text: Message) -> None:
    """Print a line of a study's messages."""
    sys.stderr.write(f"{text}\n")


class _NotStored(Exception):
    """A first replay has not been made yet."""


class StudyPlanner:
    """Plans one experiment. With ``defaults: fixed``, there is nothing to resolve or to settle.

    Args:
        given: The experiment as the user wrote it.
        data: The folder of public traces.
        purpose: What the caller does with the runs.
        metrics: Metrics that the experiment does not list.
        many: Whether to allow more runs than the usual limit.
        notify: Gets each message once; None for no messages.

    Attributes:
        given: The experiment as the user wrote it.
        study: The resolved study, given the facts so far; None with ``defaults: fixed``.
        run_ids: The runs that its first replays have made.
        replay_s: How long these took.
        outlook: For :func:`run_plan`, if all runs of the study are to be made.
    """

    def __init__(
        self,
        given: Experiment,
        *,
        data: Path | str | None = None,
        purpose: Purpose = Purpose.VERDICT,
        metrics: Iterable[Metric | Function] = (),
        many: bool = True,
        notify: Callable[[Message], None] | None = None,
    ) -> None:
        check_size(given, many)
        self.given = given
        self._data = None if data is None else Path(data)
        self._metrics = tuple(metrics)
        self.notify = notify
        self._notified: set[Message] = set()
        self._workloads = Workloads(given.folder, self._data)
        self._resolved = Resolved()
        self._plans: dict[tuple[str, ...], Plan] = {}
        self._facts: dict[Fact, Any] = {}
        self._panel_runs: tuple[PlannedRun, ...] = ()
        self.run_ids: list[str] = []
        self.replay_s = 0.0
        self.outlook = StudyOutlook(lambda: self._plan(self.experiment), self.named_metrics)
        self.study: Study | None = None
        if given.defaults != "fixed":
            from ksched.experiments.study.defaults.per_workload import choose_models
            from ksched.experiments.study.defaults.policies import with_given_roles
            from ksched.experiments.study.request import StudyRequest

            self._request = with_given_roles(StudyRequest(given, self._workloads, purpose, self._metrics))
            self._model = choose_models(given, self._workloads)
            self._resolve()

    @property
    def experiment(self) -> Experiment:
        """The experiment with all its keys."""
        return self.given if self.study is None else self.study.experiment

    @property
    def open_facts(self) -> tuple[Fact, ...]:
        """The facts that are still assumed."""
        return () if self.study is None else self.study.open_facts

    @property
    def needs_first_replays(self) -> bool:
        """Whether the open facts may change the runs. Otherwise they only choose the metric, in :meth:`finish`."""
        return bool(self.open_facts) and self._request.adds_runs

    def plan(self, only: Iterable[str] = ()) -> Plan:
        """Plan the experiment, and select some runs as :func:`make_plan` does."""
        plan = self._plan(self.experiment, tuple(only))
        self.send(choice.reason for choice in plan.choices)
        ranking = self._facts.get(Fact.JOINED_PANEL) or self._facts.get(Fact.PANEL)
        return replace(plan, panel=ranking.to_json(), panel_runs=self._panel_runs) if ranking else plan

    def settle(self, run: Callable[[Plan], Sweep], directory: Path | None = None) -> None:
        """Make the first replays with ``run``, until no choice rests on an assumption.

        The panel's ranking in the result ``directory`` is kept if it rests on the same runs.
        """
        stored = None if directory is None else ResultDirectory(directory).plan().get(PANEL)
        while self.study is not None and self.study.open_facts:
            from ksched.experiments.study.first_replays import FirstReplays
            from ksched.experiments.study.panel_replays import rank_panel

            fact = self.study.open_facts[0]
            metrics = self._request.metrics.known
            if fact in PANELS:
                # A built-in policy that cannot run on this workload only loses its place in the panel.
                run_panel = self.counting(run, may_fail=True)
                self._facts[fact], self._panel_runs = rank_panel(self.study, metrics, self._plan, run_panel, stored)
            else:
                # These facts only size the study, whose other runs are still reported if one policy fails.
                run_first = self.counting(run, may_fail=fact in (Fact.BARRED, Fact.PARTS))
                self._facts[fact] = FirstReplays(self.study, metrics, self._plan, run_first).measure(fact)
            self._resolve()

    def settle_runs(self, run: Callable[[Plan], Sweep], directory: Path | None = None) -> None:
        """Like :meth:`settle`, but only if that decides which runs are made."""
        if self.needs_first_replays:
            self.settle(run, directory)

    def recall(self, directory: Path) -> None:
        """Settle as far as the finished runs of a result directory allow. Nothing is simulated, or written there."""
        stored = ResultDirectory(directory)

        def reopen(plan: Plan) -> Sweep:
            if any(current_state(spec, stored) != "done" for spec in plan.selected):
                raise _NotStored
            return run_in_scratch(plan, cache=stored.run_folder(plan.selected[0].run_id).parent)

        with suppress(_NotStored):
            self.settle_runs(reopen)

    def finish(self, sweep: Sweep, run: Callable[[Plan], Sweep]) -> Sweep:
        """Make the follow-ups of the last sweep with ``run``, and count them and the first replays among its runs."""
        if self.open_facts and not self.needs_first_replays:
            sweep = self._settle_by(sweep)
        return with_earlier_runs(self._follow_up(sweep, run), self.run_ids)

    def _settle_by(self, sweep: Sweep) -> Sweep:
        """Take the open facts from the finished runs of a sweep, and store the plan with the metric that they show."""
        from ksched.experiments.study.first_replays import FirstReplays

        stored = ResultDirectory(sweep.directory)
        planned = {run.spec.run_id for run in sweep.plan.runs}
        results = cache(lambda: sweep.results)

        def look_up(plan: Plan) -> Results:
            wanted = {spec.run_id for spec in plan.selected}
            if not wanted <= planned:  # a variant of a policy
                return run_in_scratch(plan).results
            if any(stored.state(run_id) != "done" for run_id in wanted):
                raise _NotStored
            return results()

        assumed = self.experiment
        with suppress(_NotStored):
            while self.study is not None and self.open_facts:
                replays = FirstReplays(
                    self.study, self._request.metrics.known, partial(self._like, sweep.plan), look_up
                )
                self._facts[self.open_facts[0]] = replays.measure(self.open_facts[0])
                self._resolve()
        if self.experiment is assumed:
            return sweep
        plan = self._like(sweep.plan, self.experiment)
        create_store(plan, sweep.directory)
        return replace(sweep, plan=plan)

    def _like(self, plan: Plan, experiment: Experiment) -> Plan:
        """Plan an experiment. The study itself has the runs of ``plan``, whichever metric it has by now."""
        if experiment is not self.experiment:
            return self._plan(experiment)
        return replace(plan, experiment=replace(experiment, axes=plan.experiment.axes))

    def _follow_up(self, sweep: Sweep, run: Callable[[Plan], Sweep]) -> Sweep:
        """Test what the runs have advised, until no feature asks for more."""
        advisers = features.advisers(sweep.plan.features)
        while advisers and not sweep.result.failed:
            results = sweep.results
            wanted = [follow_up for module in advisers for follow_up in module.follow_ups(results)]
            if not wanted:
                break
            plan = with_follow_ups(sweep.plan, wanted, self._workloads)
            self._workloads.release()
            self.run_ids += sweep.result.done
            sweep = run(plan)
        return sweep

    def check_limits(self) -> None:
        """Raise InputError if a limit that the user stated cannot be checked."""
        keys = self.experiment.document.data
        if keys.get("limits") or keys.get("risk_limits"):
            from ksched.experiments.study.metrics import limits_of_plan

            limits_of_plan(self._plan(self.experiment), self._metrics)

    def named_metrics(self) -> NamedMetrics:
        """Return the known metrics, and the primary ones."""
        from ksched.experiments.study.metrics import experiment_metrics

        return experiment_metrics(self.experiment, self._metrics)

    def counting(self, run: Callable[[Plan], Sweep], *, may_fail: bool = False) -> Callable[[Plan], Results]:
        """Wrap ``run`` so that it adds to :attr:`run_ids`, and raises InputError if a run fails that may not."""

        def run_and_open(plan: Plan) -> Results:
            started = time.monotonic()
            sweep = run(plan)
            self.replay_s += time.monotonic() - started
            if not (may_fail and (sweep.result.done or sweep.result.kept)):
                sweep.raise_failures()
            self.run_ids += sweep.result.done
            return sweep.results

        return run_and_open

    def _resolve(self) -> None:
        from ksched.experiments.study.defaults import resolve

        self.study = resolve(self._request, self._model, self._facts)
        self.send(self.study.messages)

    def _plan(self, experiment: Experiment, only: tuple[str, ...] = (), *, is_silent: bool = False) -> Plan:
        """Plan an experiment once. What a silent plan resolves is not kept, so that its warnings come with the next."""
        key = (experiment.document.text, str(experiment.asks), *only)
        if key in self._plans:
            return self._plans[key]
        resolved = self._resolved.copy() if is_silent else self._resolved
        with warnings.catch_warnings(action="ignore") if is_silent else nullcontext():
            plan = make_plan(
                experiment, only=only, data=self._data, many=True, workloads=self._workloads, resolved=resolved
            )
        if plan.most_pods > _MAX_KEPT_PODS:
            self._workloads.release()
        self._plans[key] = plan
        return plan

    def send(self, messages: Iterable[Message]) -> None:
        """Pass on the messages that are new."""
        for message in messages:
            if self.notify is not None and message not in self._notified:
                self._notified.add(message)
                self.notify(message)


def run_in_scratch(plan: Plan, **options: Any) -> Sweep:
    """Run a plan in a directory that lasts until Python exits, with the ``options`` of :func:`run_plan`."""
    options = {"progress": False, "cache": scratch_folder() / "runs", **options}
    return run_plan(plan, _scratch_directory(plan), **options)


def _scratch_directory(plan: Plan) -> Path:
    """Choose a directory in which the plan replaces no run that an earlier result reads."""
    name = plan.experiment.document.text + canonical_json(plan.to_json())
    while True:
        name = sha256(name)[:ID_LENGTH]
        store = ResultStore(scratch_folder() / name)
        if not any(is_outdated(spec, store.facts(spec.run_id)) for spec in plan.selected):
            return store.root

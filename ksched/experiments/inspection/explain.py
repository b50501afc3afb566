"""Explain decisions of a stored run: by re-simulation where that reproduces them, otherwise from its tables."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property
from math import inf
from pathlib import Path
from typing import Any

from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.experiments.inspection.queries import ExplainedDecision, LoopAnswers
from ksched.experiments.inspection.recorded_choices import RecordedChoices, last_attempts, recall, took_table_loop
from ksched.experiments.inspection.reopen import RecordedRun, equals, find_pod, find_run
from ksched.experiments.inspection.session import RunSession
from ksched.experiments.inspection.specs import change_notes, check_experiment_exists, fallback_note, spec_of
from ksched.experiments.inspection.stored import (
    TableRow,
    candidates,
    job_events,
    pod_explanation,
    stored_explanation,
    was_rejected,
)
from ksched.framework import Decision
from ksched.framework.explain.explanation import Explanation
from ksched.runs.recording.decision_details import TOP
from ksched.runs.run_spec import RunSpec

_NO_DECISIONS = "The run stored no scores or rejections; `replay: {decisions: counted}` stores them."
_EARLY_DECISIONS = 500
_JOB_EVENTS = 6
"""The number of a job policy's latest decisions that an explanation lists."""


class RunExplainer:
    """Explains decisions of one stored run. Questions in ascending order share one simulation."""

    def __init__(
        self,
        run: RecordedRun,
        choices: RecordedChoices,
        experiment: Path | str | None = None,
        data: Path | str | None = None,
        answers_of_recall: LoopAnswers | None = None,
    ) -> None:
        check_experiment_exists(experiment)
        self._answers_of_recall = answers_of_recall
        self._run = run
        self._choices = choices
        self._experiment = experiment
        self._data = data
        self._session: RunSession | None = None
        self._failure: tuple[int, InputError] | None = None
        """The first decision that re-simulation does not reach, and why."""
        self._answers: dict[tuple[int, tuple[str, ...]], ExplainedDecision] = {}

    def explain(self, number: int, fit_on: tuple[str, ...] = ()) -> ExplainedDecision:
        """Explain the decision whose ``seq`` is ``number``; ``fit_on`` is as in :func:`ksched.explain`."""
        if (number, fit_on) not in self._answers:
            row = self._run.rows("decisions", equals("seq", number))[0]
            try:
                answer = self._simulate(row, fit_on)
            except InputError as error:
                answer = ExplainedDecision(stored_explanation(self._run, row, fit_on, fallback_note(error)), None)
            self._answers = {(number, fit_on): answer}
        return self._answers[number, fit_on]

    def explain_repeat(self, number: int, attempt: int, fit_on: tuple[str, ...]) -> tuple[int, int, Explanation] | None:
        """Explain an attempt that the row ``number`` only counts.

        Returns:
            Its own number, its time (us) and its explanation; None if the run is not reproduced up to there.
        """
        row = self._run.rows("decisions", equals("seq", number))[0]
        try:
            session = self._session_before(number).run_to(pod=row["pod"], attempt=attempt)
            position = session.position
            explanation = session.explain(fit_on=fit_on)
            failure = session.step()
        except InputError:
            self.close()
            return None
        if explanation.decision.node is not None:
            explanation = replace(explanation, in_run=f"is pending: {failure.message()}".rstrip("."))
        return position, failure.time_ns // 1000 + self._choices.offset_us, explanation

    def close(self) -> None:
        """Release the simulated cluster."""
        if self._session is not None:
            self._session.close()
            self._session = None

    def _simulate(self, row: TableRow, fit_on: tuple[str, ...]) -> ExplainedDecision:
        number = row["seq"]
        if (answer := self._from_loop(row, fit_on)) is not None:
            return answer
        session = self._session_before(number)
        if session.position != number:
            raise InputError(
                f"decision {number} was made by a job policy or within the scheduling cycle of a pod group"
            )
        if session.pod != row["pod"]:
            raise self._choices.mismatch(number, f"{session.pod} is next, recorded {row['pod']}")
        explanation, nodes = session.explain(fit_on=fit_on), session.nodes
        try:
            session.step()
        except InputError as error:
            self._fail(error)
            if session.position == number:  # a later difference does not affect this answer
                raise
        simulated = session.decision
        assert simulated is not None
        if session.position == number + 1 and not _same_reasons(simulated, row):
            raise self._choices.mismatch(number, "its scores or rejections differ")
        if explanation.decision.node not in (None, row["node"]):
            outcome = f"goes to {row['node']}" if row["node"] else f"is pending: {simulated.message()}"
            explanation = replace(explanation, in_run=outcome.rstrip("."))
        return ExplainedDecision(explanation, nodes)

    def _from_loop(self, row: TableRow, fit_on: tuple[str, ...]) -> ExplainedDecision | None:
        """Explain a binding without a session, which would check each decision before it."""
        answers = self._answers_of_recall
        is_late = row["seq"] >= _EARLY_DECISIONS and not (self._session or self._failure)
        if answers is None and is_late and row["node"] and self._is_unchanged_loop():
            answers = LoopAnswers(self._run, [(row["pod"], row["t_us"])], fit_on)
            answers.replay(self._spec)
        answer = answers and answers.found.get((row["pod"], row["attempt"]))
        if not (answer and row["node"]):
            return None
        explanation = answer.explanation
        if explanation.decision.node != row["node"] or not _same_reasons(explanation.decision, row):
            return None
        notes = (*explanation.notes, *change_notes(self._run, self._spec))
        return answer._replace(explanation=replace(explanation, notes=notes))

    def _is_unchanged_loop(self) -> bool:
        return took_table_loop(self._run) and self._spec.run_id == self._run.run_id

    @cached_property
    def _spec(self) -> RunSpec:
        return self._run.spec or spec_of(self._run, experiment=self._experiment, data=self._data)

    def _session_before(self, number: int) -> RunSession:
        if self._failure is not None and number >= self._failure[0]:
            raise self._failure[1]
        try:
            if self._session is None:
                self._session = RunSession(self._spec, self._choices, change_notes(self._run, self._spec))
            return self._session.run_to(decision=number)
        except InputError as error:
            self._fail(error)
            raise

    def _fail(self, error: InputError) -> None:
        self._failure = (0 if self._session is None else self._session.position, error)
        self.close()


def _same_reasons(simulated: Decision, row: TableRow) -> bool:
    recorded = {(each["plugin"], each["reason"], each["nodes"]) for each in row["rejections"]}
    return simulated.top[:TOP] == candidates(row) and {each[:3] for each in simulated.rejections} == recorded


def _outcome_note(run: RecordedRun, pod: TableRow) -> str:
    """Say what the table ``pods`` has about a pod."""
    outcome = "never bound" if pod["node"] is None else f"bound at {pod['t_scheduled_us'] / 1e6:g} s"
    return f"{run.label}: {outcome}, after {count(pod['attempts'], 'attempt')} (run {run.run_id})"


def explain_run(
    results: Path | str,
    pod: str,
    run: str | None = None,
    *,
    attempt: int | None = None,
    fit_on: Iterable[str] = (),
    only: Iterable[str] = (),
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    run_code: bool | None = None,
    **axes: Any,
) -> Explanation:
    """Explain where a pod of a stored run was placed.

    If re-simulation does not reproduce the decision, the result comes from the stored tables, and the
    explanation's ``notes`` say so.

    Args:
        results: A result directory, or the folder of one run.
        pod: A pod's name; or a job's, for its pod that was placed last (``notes`` list the others).
        run: A run ID, or a prefix of one.
        attempt: The scheduling attempt, from 1; by default the last.
        fit_on: Nodes for which to list obstacles and remedies.
        only: Run selectors of the form ``axis=value``.
        experiment: The experiment file, if it was moved.
        data: The folder of public traces, if it was moved.
        run_code: Whether to run the code that the results name, as in :func:`ksched.open_results`.
        **axes: Run selectors by axis. The seed defaults to the first.

    Returns:
        The decision, with every node's filter status and scores.

    Raises:
        InputError: The run, pod or node is unknown.

    Examples:
        >>> ksched.explain_run("results/example", "inference-00", policy="pack").ranking()
             node  total  BestFit
        0    t4-0    100      100
        1   a10-0     66       66
        2  a100-0      0        0
    """
    fit_on = tuple(fit_on)
    check_experiment_exists(experiment)
    found = find_run(results, run, only=only, axes=axes, run_code=run_code)
    key, others = find_pod(found, pod)
    pods = found.rows("pods", equals("pod", key))
    history = [f"at {t_us / 1e6:g} s {text}" for t_us, _, text in job_events(found, pods)[-_JOB_EVENTS:]]
    if history and not any(row["attempts"] for row in pods):
        note = f"{found.label}: its job was never admitted, so no node was tried (run {found.run_id})"
        outcome = "was rejected for good, with its job" if was_rejected(found, pods) else ""
        return replace(pod_explanation(found, pods[-1], fit_on), notes=(note, *others, *history), in_run=outcome)
    answers = None
    if found.omits_decisions:
        answers = LoopAnswers(found, [(key, pods[-1]["t_scheduled_us"])], fit_on)
        until_us = next((pods[-1][name] for name in ("t_scheduled_us", "t_end_us") if pods[-1][name] is not None), inf)
        try:
            found = recall(found, until_us, experiment, data, answers.watch)
        except InputError as error:
            notes = (_outcome_note(found, pods[-1]), *others, *history, fallback_note(error), _NO_DECISIONS)
            return replace(pod_explanation(found, pods[-1], fit_on), notes=notes)
    choices = RecordedChoices.of(found)
    number = choices.last(key) if attempt is None else choices.find(key, attempt)
    streaks = [streak for streak in choices.about(key) if streak.number >= number]
    choice = streaks[0].choice
    attempts = last_attempts(streaks)[0]
    if attempt is None:
        attempt = streaks[0].attempts[-1]
    explainer = RunExplainer(found, choices, experiment, data, answers)
    repeat = explainer.explain_repeat(number, attempt, fit_on) if attempt > choice.attempt else None
    if repeat is None:
        attempt = choice.attempt
        t_us = choice.t_us
        explanation = explainer.explain(number, fit_on).explanation
    else:
        number, t_us, explanation = repeat
    note = f"{found.label}: decision {number} at {t_us / 1e6:g} s, attempt {attempt} of {attempts} (run {found.run_id})"
    return replace(explanation, notes=(note, *others, *history, *explanation.notes))

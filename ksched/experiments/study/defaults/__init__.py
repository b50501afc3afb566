"""Every default of a study: :func:`resolve` fills in the keys that the user left out, and says why.

Each module has the steps of one topic. A step is given what it needs, and returns its choices.

- ``question.py``: the facts that decide the question, its metrics and its title.
- ``model.py``: the cluster and the replay of one workload. ``per_workload.py`` applies it to each.
- ``suitability.py``: the rollout of requests, and the refusal of policies that need another model.
- ``speeds.py``: the question whether the nodes' MIPS are their speeds.
- ``policies.py``: the baseline and the rivals.
- ``panel.py``: the built-in policies from which a rival is chosen.
- ``replicates.py``: what a verdict is tested on.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ksched.experiments.file import Experiment
from ksched.experiments.study.defaults import policies
from ksched.experiments.study.defaults.per_workload import Model
from ksched.experiments.study.defaults.question import ask, choose_primary, other_goals, title
from ksched.experiments.study.defaults.replicates import (
    Needed,
    choose_placed_again,
    choose_replicates,
    draws_order,
    needed_replicates,
    read_replicates,
    stop_after_first_replays,
    warn_without_waits,
)
from ksched.experiments.study.defaults.speeds import ask_about_mips
from ksched.experiments.study.defaults.suitability import Obstacles, choose_rollout, obstacles_of
from ksched.experiments.study.draft import Draft
from ksched.experiments.study.facts import Barred, Fact, Facts, Message, Purpose
from ksched.experiments.study.flags import title_of
from ksched.experiments.study.policy_traits import Baseline
from ksched.experiments.study.request import StudyRequest
from ksched.question import Question
from ksched.runs.policies.names import DEFAULT

_MAX_IN_FOCUS = 3


class Study(NamedTuple):
    """A resolved study.

    Attributes:
        experiment: The experiment with all its keys, and the choices among them.
        question: What it asks.
        baseline: Completes each policy, and each candidate of a search.
        studied: The labels of the policies under study.
        movers: The labels of the rivals that move pods.
        open_facts: The unknown facts to measure next. The first can be measured on this experiment.
        messages: The choices that a user would not expect, and the warnings.
        sizers: The labels of the policies under study that set requests.
        obstacles: Why it could not measure certain kinds of policies.
        other_goals: For a search, the other primary metrics that a comparison of its candidates might have.
        without_baseline: The policies under study that got the scores of the user's baseline, as they were given.
        panel: The built-in policies among which a first replay finds the strongest, by label.
        needed: The fewest replicates that can give a verdict.
    """

    experiment: Experiment
    question: Question
    baseline: Baseline
    studied: tuple[str, ...]
    movers: tuple[str, ...]
    open_facts: tuple[Fact, ...]
    messages: tuple[Message, ...]
    sizers: tuple[str, ...]
    obstacles: Obstacles
    other_goals: tuple[str, ...]
    without_baseline: policies.Fragments
    panel: policies.Fragments
    needed: Needed


def resolve(request: StudyRequest, model: Model, measured: Mapping[Fact, Any]) -> Study:
    """Choose what the user left open. Nothing is simulated: where a fact is unknown, the usual case is assumed."""
    obstacles = obstacles_of(request, model)
    for label, policy in request.policies.items():
        obstacles.check(label, policy)
    facts = Facts(measured, request.purpose)
    if obstacles.estimates and (reader := facts.get(Fact.ESTIMATES, "")):
        raise obstacles.estimates.error(reader)
    ask_about_mips(request, facts)

    draft = Draft(request.given)
    asked = ask(request, facts)
    draft.apply(choose_primary(request, asked))
    draft.apply(model.steps)
    draft.apply(choose_rollout(request))

    baseline = Baseline("", {}, {}, {}, {})
    rivals = policies.Rivals({}, (), {}, [])
    without_baseline: policies.Fragments = {}
    barred = None
    if request.compares_policies:
        baseline, choices = policies.choose_baseline(request, facts, asked)
        draft.apply(choices)
        listed = draft.policies
        if not request.baseline or baseline.label not in listed:
            listed = {baseline.label: baseline.keys, **listed}
            request = request.with_roles(baseline.label)
        elif baseline.scores:
            without_baseline = {label: listed[label] for label, one in request.studied.items() if one.lacks_scores}
        barred = _find_bars(request, facts)
        if barred is not None:
            facts.close()  # the remaining facts only choose runs that are not made
        # The rivals that the user named stay.
        if request.adds_runs and (barred is None or request.given.rivals):
            rivals = policies.choose_rivals(request, facts, asked.question, baseline, model)
        draft.apply(rivals.choices)
        draft.policies, choices = policies.complete_all(request, baseline, listed | rivals.fragments)
        draft.apply(choices)
        if request.adds_runs:
            _name_subjects(draft, request, asked.question)
    elif not draft.policies:
        draft.policies[DEFAULT] = {}

    draft.apply(warn_without_waits(request, facts, asked.question, baseline.label))
    shuffled = [trace for trace in request.traces if draws_order(request, trace)]
    draft.apply(read_replicates(request, shuffled))
    needed = Needed()
    if request.adds_runs:
        needed = needed_replicates(request, facts, asked.question)
        replicates = choose_replicates(request, facts, asked.question, shuffled, needed.replicates)
        if barred is None:
            draft.apply(choose_placed_again(request, asked))
            draft.apply(replicates)
        else:
            draft.apply(stop_after_first_replays(request, replicates, barred))

    # Without first replays, a report finds out by itself whether jobs waited.
    is_assumed = Fact.WAITS in facts.open or request.purpose in (Purpose.TABLES, Purpose.SIZING)
    experiment = draft.experiment(title_of(request.given), () if is_assumed else asked.question.metrics)
    messages = tuple(draft.messages)
    goals = other_goals(request, facts, asked.question) if request.is_search else ()
    return Study(
        experiment,
        asked.question,
        baseline,
        tuple(request.studied),
        rivals.movers,
        facts.open_before_panel or facts.open,
        messages,
        sizers=tuple(label for label, policy in request.studied.items() if policy.sizing),
        obstacles=obstacles,
        other_goals=goals,
        without_baseline=without_baseline,
        panel=rivals.panel,
        needed=needed,
    )


def _find_bars(request: StudyRequest, facts: Facts) -> Barred | None:
    """Return why no policy under study can get a verdict, if that saves runs which ksched would add."""
    if not (request.adds_runs and request.studied and request.purpose is Purpose.VERDICT):
        return None
    if request.given.tune is not None:  # the search changes the policy
        return None
    if request.given.rivals is not None and request.has_own_replicates:
        return None
    return facts.get(Fact.BARRED, None)


def _name_subjects(draft: Draft, request: StudyRequest, question: Question) -> None:
    """Tell a report which policies are the user's, among those that were added."""
    draft.keys.setdefault("question", title(request, question, request.baseline))
    draft.keys.pop("focus", None)
    if request.studied and (request.given.focus or len(request.studied) <= _MAX_IN_FOCUS):
        draft.keys["focus"] = list(request.studied)

"""Replay a study's panel on its whole workload if that is cheap, or else where the baseline does worst."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np

from ksched.common.cache_files import code_digest
from ksched.common.result_directory.layout import CELL, TABLE
from ksched.errors import InputError, PluginError
from ksched.experiments.file import SEED, plain_keys
from ksched.experiments.identity import sha256
from ksched.experiments.plan import Plan, PlannedRun
from ksched.experiments.reuse import USED
from ksched.experiments.study.defaults import Study
from ksched.experiments.study.draft import Draft, Setting
from ksched.experiments.study.first_replays import whole_tables
from ksched.report.analysis.panel import Ranking, rank
from ksched.report.data.counting import job_arrivals_us
from ksched.report.data.results import POLICY_AXIS, Results, Run, RunTables
from ksched.report.data.windows import window_of
from ksched.report.metrics.registry import Metric, is_shipped
from ksched.traces.replicates import RECORDED_SEED, equal_job_windows

MAX_PODS = 4000
"""Of a longer trace, the panel replays a part of about this size."""
_MAX_TOTAL_PODS = 8000
"""What each member may replay in all tables and cells together, counting the overhead of each run."""
_RUN_OVERHEAD_PODS = 300

MakePlan = Callable[..., Plan]
Axes = Mapping[str, str]


class _Goal(NamedTuple):
    """The primary metric, and its part; "" for all."""

    metric: Metric
    part: str

    def badness(self, tables: RunTables) -> float:
        """Return a number that is higher for a worse value, and the lowest possible without one."""
        values = [value for part, value in self.metric(tables).items() if self.part in ("", part)]
        if not values or math.isnan(fmean(values)):
            return -math.inf
        return fmean(values) if self.metric.better == "lower" else -fmean(values)


class _Part(NamedTuple):
    """A replay of the baseline that enters the summary. Its ``place`` has the axes other than the policy and seed."""

    place: Axes
    run: Run

    @property
    def axes(self) -> Axes:
        return {**self.place, SEED: self.run.axes[SEED]}


def rank_panel(
    study: Study,
    metrics: Mapping[str, Metric],
    make_plan: MakePlan,
    run: Callable[[Plan], Results],
    stored: Mapping[str, Any] | None,
) -> tuple[Ranking | None, tuple[PlannedRun, ...]]:
    """Rank the panel in the primary metric, and return its runs. There is no ranking if that would be too slow.

    A ``stored`` ranking is returned if it was made from the same runs in the same way.
    """
    if not study.panel:
        return None, ()
    name, _, part = study.question.metrics[0].partition(".")
    try:
        return _rank_panel(study, _Goal(metrics[name], part), make_plan, run, stored)
    except PluginError:  # the report names a faulty metric
        return None, ()


def _rank_panel(
    study: Study, goal: _Goal, make_plan: MakePlan, run: Callable[[Plan], Results], stored: Mapping[str, Any] | None
) -> tuple[Ranking | None, tuple[PlannedRun, ...]]:
    own = make_plan(study.experiment, ())
    parts = _baseline_parts(study, own, run)
    # The full model takes twenty times as long.
    if not parts or (study.baseline.label in study.panel and parts[0].run.facts.get("path") != "direct"):
        return None, ()

    chosen = _choose_parts(parts, goal)
    wanted = [one.axes for one in chosen]
    # One of several tables is a part already, and cannot be divided into replicates.
    is_cut = own.most_pods > MAX_PODS and chosen[0].run.replicate_kind != TABLE
    if is_cut:
        plan, seed = _plan_on_piece(study, make_plan, chosen[0].run, goal, math.ceil(own.most_pods / MAX_PODS))
        wanted = [{**chosen[0].place, SEED: str(seed)}]
    else:
        # Draws and separate periods are costly to plan, and the panel replays only the trace itself.
        plan = _plan_on(study, make_plan, None, RECORDED_SEED if _has_recorded_seed(own) else None)
    if plan is None:
        return None, ()

    runs = [one for one in plan.runs if any(_is_wanted(cell, wanted, study) for cell in one.cells)]
    basis = _basis(plan, runs, goal, [one.run.run_id for one in parts])
    if basis and stored and stored.get("basis") == basis:
        return Ranking.from_json(stored), tuple(runs)
    if study.baseline.label not in study.panel and not _is_direct(plan, runs[0], run):
        return None, ()
    results = run(replace(plan, selected=tuple(one.spec for one in runs), places_again=False))
    run_ids = {one.spec.run_id for one in runs}
    # The seeds of a run that has several are its windows, which are measured together.
    places = [one.place for one in chosen]
    finished = [one for one in results.finished if one.run_id in run_ids and _is_wanted(one.axes, places, study)]
    ranking = rank(replace(results, finished=finished), list(study.panel), goal.metric, goal.part)
    if not any(USED in one.facts for one in finished):  # such a file may change while the run's ID stays
        ranking = ranking._replace(basis=basis)

    if any(one.place not in places for one in parts):
        varied = {axis: value for axis, value in places[0].items() if any(one.place[axis] != value for one in parts)}
        ranking = ranking._replace(axes=varied)
    if is_cut or len(chosen) < sum(one.place in places for one in parts):
        ranking = ranking._replace(replicate=finished[0].replicate_label or f"seed {finished[0].axes[SEED]}")
    return ranking, tuple(runs)


def _basis(plan: Plan, runs: Sequence[PlannedRun], goal: _Goal, baseline_runs: Sequence[str]) -> str:
    """Hash all that a ranking depends on; "" for a user's metric, which may read anything."""
    if not is_shipped(goal.metric):
        return ""
    keys = {key: value for key, value in plain_keys(plan.experiment).items() if key != "axes"}
    members = [(one.spec.run_id, one.cells) for one in runs]
    return sha256(ascii([code_digest(), keys, members, baseline_runs, goal.metric.name, goal.part]))


def _baseline_parts(study: Study, plan: Plan, run: Callable[[Plan], Results]) -> list[_Part]:
    """Make the baseline's replays whose values the summary averages. They are runs of the study."""
    wanted = {POLICY_AXIS: study.baseline.label}
    if _has_recorded_seed(plan):
        wanted[SEED] = str(RECORDED_SEED)
    selected = [one.spec for one in plan.runs if any(wanted.items() <= cell.items() for cell in one.cells)]
    parts: dict[str, _Part] = {}
    for one in run(replace(plan, selected=tuple(selected), places_again=False)).finished:
        if wanted.items() <= one.axes.items():
            place = {axis: value for axis, value in one.axes.items() if axis not in (POLICY_AXIS, SEED)}
            parts.setdefault(one.run_id, _Part(place, one))
    return list(parts.values())


def _has_recorded_seed(plan: Plan) -> bool:
    return plan.experiment.axis_values[SEED][0] == str(RECORDED_SEED)


def _choose_parts(parts: Sequence[_Part], goal: _Goal) -> Sequence[_Part]:
    """Take all replays if that is cheap, or else those of the baseline's worst setting, or else its worst one."""
    if _is_cheap(parts):
        return parts
    badness = {one.run.run_id: goal.badness(whole_tables(one.run)) for one in parts}
    # The content of a trace breaks a tie, so that the names and the order of files decide nothing.
    worst_first = sorted(parts, key=lambda one: (-badness[one.run.run_id], one.run.trace.get("content_hash")))
    settings: dict[tuple[str, ...], list[_Part]] = {}
    for one in worst_first:
        settings.setdefault(tuple(one.place.values()), []).append(one)
    worst = max(settings.values(), key=lambda setting: fmean(badness[one.run.run_id] for one in setting))
    return worst if _is_cheap(worst) else worst[:1]


def _is_cheap(parts: Sequence[_Part]) -> bool:
    # Further seeds or draws of the same jobs would multiply the cost of every first study.
    seeds = {one.run.axes[SEED] for one in parts if one.run.replicate_kind not in (TABLE, CELL)}
    pods = [one.run.counts.get("pods", 0) for one in parts]
    if len(seeds) > 1 or (len(pods) > 1 and max(pods) > MAX_PODS):
        return False
    return len(pods) == 1 or sum(pods) + _RUN_OVERHEAD_PODS * len(pods) <= _MAX_TOTAL_PODS


def _plan_on_piece(
    study: Study, make_plan: MakePlan, baseline: Run, goal: _Goal, pieces: int
) -> tuple[Plan | None, int]:
    """Plan the window of a long trace in which the baseline does worst, or else a cell. Also return its seed."""
    replay = whole_tables(baseline)
    arrivals_us = np.sort(job_arrivals_us(replay))
    try:
        windows = equal_job_windows(arrivals_us[~np.isnan(arrivals_us)], pieces, None)
    except InputError:  # too many jobs arrive at once
        windows = []
    badness = [goal.badness(replay.of_window(window_of(replay.run, one.start, one.end))) for one in windows]
    if windows:
        seed = int(np.argmax(badness)) + 1
        if plan := _plan_on(study, make_plan, {"windows": pieces, "separate": True}, seed):
            return plan, seed
    # Jobs are dealt to cells at random, so any will do.
    return _plan_on(study, make_plan, {"cells": pieces}, 1), 1


def _plan_on(study: Study, make_plan: MakePlan, replicates: dict[str, Any] | None, seed: int | None) -> Plan | None:
    """Plan the study with its panel. The user's policies stay, since other axes may refer to them."""
    draft = Draft(study.experiment)
    draft.policies = draft.policies | study.panel
    draft.keys.pop("placed_again", None)
    if replicates is not None:
        draft.apply([Setting("trace.replicates", replicates, None)])
    if seed is not None:
        draft.keys.pop(SEED, None)
        draft.apply([Setting("axes.seed", [seed], None)])
    # A member that cannot be planned is left out, since only the first is selected.
    only = (f"{POLICY_AXIS}={next(iter(study.panel))}",)
    try:
        return make_plan(draft.experiment("# The panel of built-in policies.", ()), only, is_silent=True)
    except InputError:
        return None


def _is_wanted(axes: Axes, wanted: Sequence[Axes], study: Study) -> bool:
    return axes[POLICY_AXIS] in study.panel and any(one.items() <= axes.items() for one in wanted)


def _is_direct(plan: Plan, member: PlannedRun, run: Callable[[Plan], Results]) -> bool:
    """Replay one member, and return whether it took the direct path."""
    finished = run(replace(plan, selected=(member.spec,), places_again=False)).finished
    return any(one.run_id == member.spec.run_id and one.facts.get("path") == "direct" for one in finished)

"""Replay each member of a study's panel once, on as much of the workload as is cheap."""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from ksched.common.result_directory.layout import TABLE
from ksched.errors import InputError, PluginError
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.plan import Plan, PlannedRun
from ksched.experiments.study.defaults import Study
from ksched.experiments.study.draft import Draft, Setting
from ksched.report.analysis.panel import Ranking, rank
from ksched.report.data.results import POLICY_AXIS, Results
from ksched.report.metrics.registry import Metric
from ksched.traces.replicates import RECORDED_SEED

MAX_PODS = 4000
"""Of a longer trace, the panel replays a part of about this size."""

MakePlan = Callable[[Experiment, tuple[str, ...]], Plan]


def rank_panel(
    study: Study, metrics: Mapping[str, Metric], make_plan: MakePlan, run: Callable[[Plan], Results]
) -> tuple[Ranking | None, tuple[PlannedRun, ...]]:
    """Rank the panel in the primary metric, and return its runs. There is no ranking if that would be too slow."""
    plan = _plan_panel(study, make_plan) if study.panel else None
    if plan is None:
        return None, ()
    cell = _measured_cell(plan)
    runs = [one for one in plan.runs if any(_is_measured(own, cell, study) for own in one.cells)]
    first = next(one for one in runs if any(own[POLICY_AXIS] == next(iter(study.panel)) for own in one.cells))
    probed = run(replace(plan, selected=(first.spec,), places_again=False))
    if not any(one.run_id == first.spec.run_id and one.facts.get("path") == "direct" for one in probed.finished):
        return None, ()  # the full model takes twenty times as long

    results = run(replace(plan, selected=tuple(one.spec for one in runs), places_again=False))
    run_ids = {one.spec.run_id for one in runs}
    # The seeds of a run that has several are its windows, which are measured together.
    place = {axis: value for axis, value in cell.items() if axis != SEED}
    finished = [one for one in results.finished if one.run_id in run_ids and _is_measured(one.axes, place, study)]
    name, _, part = study.question.metrics[0].partition(".")
    try:
        ranking = rank(replace(results, finished=finished), list(study.panel), metrics[name], part)
    except PluginError:  # the report names a faulty metric
        return None, ()
    varied = {axis: value for axis, value in place.items() if len(plan.experiment.axis_values[axis]) > 1}
    replicate = first.spec.config.get("replicate") or {}
    is_whole = "windows" in replicate or not replicate.get("index")
    ranking = ranking._replace(axes=varied, replicate="" if is_whole else replicate["label"])
    return ranking, tuple(runs)


def _is_measured(axes: Mapping[str, str], cell: Mapping[str, str], study: Study) -> bool:
    return axes[POLICY_AXIS] in study.panel and cell.items() <= axes.items()


def _plan_panel(study: Study, make_plan: MakePlan) -> Plan | None:
    """Plan the panel on the study's own replicates, or on a period or cell of a large trace; None if it has neither."""
    own = make_plan(study.experiment, ())
    if own.most_pods <= MAX_PODS:
        # Draws and separate periods are costly to plan, and the panel replays only the trace itself.
        is_recorded = own.experiment.axis_values[SEED][0] == str(RECORDED_SEED)
        return _plan_on(study, make_plan, None, RECORDED_SEED if is_recorded else None)
    parts = math.ceil(own.most_pods / MAX_PODS)
    for replicates in ({"windows": parts, "separate": True}, {"cells": parts}):
        if plan := _plan_on(study, make_plan, replicates, seed=parts // 2 + 1):
            return plan
    return None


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
        with warnings.catch_warnings(action="ignore"):  # those about the chosen rival come with the study's own plan
            return make_plan(draft.experiment("# The panel of built-in policies.", ()), only)
    except InputError:
        return None


def _measured_cell(plan: Plan) -> dict[str, str]:
    """Choose the first seed, and the middle value of each other axis but the policy."""
    axes = plan.experiment.axis_values
    cell = {axis: values[len(values) // 2] for axis, values in axes.items() if axis != POLICY_AXIS}
    cell[SEED] = axes[SEED][0]
    # The order in which job tables were given must not choose the rival.
    replicates = [spec.config.get("replicate") or {} for spec in plan.selected]
    if tables := {one["label"]: one["index"] for one in replicates if one.get("kind") == TABLE}:
        cell[SEED] = str(tables[min(tables)])
    return cell

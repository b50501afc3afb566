"""``ksched plugins check --trace``: show what a plugin does for the first pods of a workload."""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pandas as pd
from rich.table import Table

from ksched.cli.explain_text import print_explanation
from ksched.common.accounting.names import (
    FILTER_EFFECTS,
    REQUEST_EFFECTS,
    RULE_EFFECTS,
    SCORE_EFFECTS,
    TIE_BREAK,
)
from ksched.common.nouns import count
from ksched.common.terminal import Console, plain_table
from ksched.errors import InputError
from ksched.experiments.inspection.specs import one_cell
from ksched.experiments.inspection.trial import first_decisions
from ksched.experiments.plan import make_plan
from ksched.experiments.study.flags import TraceStudy, experiment_of_trace
from ksched.experiments.study.planner import StudyPlanner
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import SCALING_POINTS
from ksched.question import has_node_groups
from ksched.report.analysis.plugin_effects import HEADINGS, share_text, shares_of, telling, warnings_of
from ksched.runs.run_spec import RunSpec
from ksched.traces import load_trace

_SHOWN_NODES = 3
_TABLES = (
    ("requests", ["requests"], REQUEST_EFFECTS),
    ("filter", ["filter"], FILTER_EFFECTS),
    ("score", ["score", TIE_BREAK], SCORE_EFFECTS),
    ("score for offerings", ["offeringScore"], SCORE_EFFECTS),
    ("consolidation", ["consolidation"], RULE_EFFECTS),
)


def trial_run(
    reference: str,
    plugin: PluginRecord,
    args: dict[str, Any],
    trace: Path,
    data: Path | None,
    prices: dict[str, float] | str,
) -> RunSpec:
    """Plan the first run that ``ksched compare TRACE`` would give a plugin."""
    arguments = tuple(f"{plugin.name}.{key}={json.dumps(value)}" for key, value in args.items())
    autoscales = any(map(plugin.implements, SCALING_POINTS))
    study = TraceStudy((reference,), draws=0, arguments=arguments, autoscales=autoscales, prices=prices)
    given = experiment_of_trace(trace, study, data)
    if given is None:
        load_trace(trace, data=data)  # says what is there instead
        raise InputError(f"{trace} is not a trace", where="--trace", hint="see `ksched traces list`")
    experiment = replace(StudyPlanner(given, data=data).experiment, placed_again=False)
    return make_plan(one_cell(experiment, {"policy": given.focus[0]}), data=data, only_draws=True).selected[0]


def print_trial(spec: RunSpec, name: str, trace: Path) -> None:
    """Print the effects of a run's plugins, one decision, and the warnings about the plugin ``name``."""
    trial = first_decisions(spec)
    shares = shares_of(trial.effects.to_pandas())
    out = Console(highlight=False)
    out.print(f"\nWhat each plugin did for the first {count(trial.pods, 'pod', ',')} of {trace}:", markup=False)
    shown = telling(shares, [name])
    for title, points, effects in _TABLES:
        if len(rows := shown[shown["point"].isin(points)]):
            out.print(_table(rows, title, effects))
    only_scales = set(shown.loc[shown["plugin"] == name, "point"]) <= set(SCALING_POINTS)
    if trial.example is not None and not (only_scales and has_node_groups(spec.config)):
        out.print("\nOne of these decisions:")
        best = [candidate.node for candidate in trial.example.decision.top][:_SHOWN_NODES]
        print_explanation(trial.example, frozenset(best), limit=_SHOWN_NODES, seed=None)
    for warning in warnings_of(shares, trial.own_points, trial.warned).values():
        sys.stderr.write(f"{warning}\n")
    out.print("\nThe first pods cannot show whether a policy is better; `ksched compare` tests that.", soft_wrap=True)


def _table(shares: pd.DataFrame, title: str, effects: Sequence[str]) -> Table:
    table = plain_table(title, numbers=("decisions", *(HEADINGS[effect] for effect in effects)))
    for row in shares.to_dict("records"):
        table.add_row(row["plugin"], f"{row['decisions']:,}", *(share_text(100 * row[effect]) for effect in effects))
    return table

"""Plan the study in which a search measures its candidates, or an agent its episodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from ksched.experiments.evaluation.run import inline_experiment
from ksched.experiments.file import Experiment
from ksched.experiments.inline import Inputs
from ksched.experiments.study.facts import Message, Purpose
from ksched.experiments.study.planner import Planner, run_in_scratch
from ksched.report.metrics.registry import Metric


def search_experiment(
    label: str, baseline: Any, workload: Any, nodes: Any, keys: dict[str, Any], caller: str
) -> Experiment:
    """Build an experiment whose only policy is the baseline, under this label. No default is resolved yet."""
    keys = dict(keys)
    policies: dict[str, Any] | None = {label: baseline}
    if keys.get("defaults") == "auto":
        if baseline is None:
            # The study chooses the baseline, as for a comparison.
            policies = None
        else:
            keys["baseline"] = label
    return inline_experiment(policies, workload, nodes, (), Inputs(), keys, caller)


def plan_search(
    given: Experiment,
    data: Path | str | None,
    metrics: Iterable[Metric] = (),
    notify: Callable[[Message], None] | None = None,
) -> Planner:
    """Resolve automatic defaults, with the first replays that they need, and return the settled planner."""
    planner = Planner(given, data=data, purpose=Purpose.SEARCH, metrics=metrics, notify=notify)
    planner.settle(run_in_scratch)
    return planner

"""What a long comparison shows before its answer: the work that is left, and each policy's first value."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from ksched.common.result_directory.layout import SEPARATE_PERIOD, ResultDirectory
from ksched.errors import InputError
from ksched.experiments.file import SEED
from ksched.experiments.plan import Plan
from ksched.question import MEAN_WAIT
from ksched.runs.run_spec import RunOutcome, RunSpec
from ksched.traces.replicates import RECORDED_SEED

if TYPE_CHECKING:
    from ksched.report.analysis.primary import NamedMetrics

_LONG_S = 20.0
"""A comparison that ends sooner shows only its answer."""


class StudyOutlook:
    """Follows all sweeps of one study, from its first replays on.

    Args:
        whole: Returns the plan of the whole study, which its first replays may still change.
        metrics: Returns the study's metrics.

    Attributes:
        shows_values: False once the values have been shown in another way.
        failures: The failures that have been printed. A later sweep tries a failed first replay again.
    """

    def __init__(self, whole: Callable[[], Plan], metrics: Callable[[], NamedMetrics]) -> None:
        self.shows_values = True
        self.failures: set[str] = set()
        self._whole = whole
        self._metrics = metrics
        self._started = time.monotonic()
        self._finished: set[str] = set()
        self._shown: set[str] = set()
        self._first_runs: set[str] = set()
        self._unfinished: set[str] = set()
        self._root = Path()

    def begin(self, plan: Plan, root: Path) -> dict[str, float]:
        """Note that a sweep starts. Return the size of its runs and of the study's later ones, by their IDs."""
        whole = self._whole()
        stored = ResultDirectory(root)
        work = {spec.run_id: _size(spec, plan) for spec in plan.due}
        for spec in whole.due:
            if spec.run_id not in self._finished and not stored.run_folder(spec.run_id).is_dir():
                work[spec.run_id] = _size(spec, whole)
        self._root = root
        self._first_runs = _first_runs(whole)
        self._unfinished = set(work)
        return work

    def first_values(self, outcome: RunOutcome) -> list[str]:
        """Note that a run has ended. If the study is long, describe the first replays that have not been shown."""
        self._unfinished.discard(outcome.run_id)
        if outcome.status != "failed":
            self._finished.add(outcome.run_id)
        if not self.shows_values or outcome.status != "done":
            return []
        if time.monotonic() - self._started < _LONG_S:
            return []
        if not self._unfinished:  # the answer comes next
            return []
        due = (self._first_runs & self._finished) - self._shown
        if not due:
            return []
        self._shown |= due
        try:
            return self._describe(due)
        except InputError:  # the answer reports a faulty metric, and the runs need not stop for it
            return []

    def _describe(self, run_ids: set[str]) -> list[str]:
        # These need pandas, which a short run does without.
        from ksched.experiments.study.first_replays import describe_values, whole_tables
        from ksched.report.analysis.primary import question_of
        from ksched.report.data.opening import open_results

        results = open_results(self._root)
        metrics = self._metrics()
        asked = question_of(results, metrics).metrics or (MEAN_WAIT,)
        name, _, part = asked[0].partition(".")
        runs = {run.axes["policy"]: run for run in results.finished if run.run_id in run_ids}
        text = describe_values(list(map(whole_tables, runs.values())), metrics.known[name], part)
        return [f"first replay, {text}"] if text else []


def _size(spec: RunSpec, plan: Plan) -> float:
    """Return the work of a run, in whole replays. The separate periods of a trace add up to one."""
    replicate = spec.config.get("replicate") or {}
    if replicate.get("kind") != SEPARATE_PERIOD or replicate["index"] == RECORDED_SEED:
        return 1.0
    return 1 / len({*plan.experiment.axis_values[SEED]} - {str(RECORDED_SEED)})


def _first_runs(plan: Plan) -> set[str]:
    """Return the ID of each policy's run with the first value of every other axis; none if nothing is compared."""
    axes = plan.experiment.axis_values
    if len(axes.get("policy", ())) < 2:
        return set()
    first = {axis: values[0] for axis, values in axes.items() if axis != "policy"}
    return {run.spec.run_id for run in plan.runs if any(first.items() <= cell.items() for cell in run.cells)}

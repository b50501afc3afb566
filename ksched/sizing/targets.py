"""Targets such as ``job_wait_p95<=10m``, and what the runs at one size or load measured of them."""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from ksched.common.accounting import states
from ksched.common.stored_notes import run_warnings
from ksched.common.times import parse_duration
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.primary import find_name
from ksched.report.analysis.recorded import beside_recorded, mismatches
from ksched.report.analysis.unmeasured import is_job_time, over_all_jobs
from ksched.report.data.results import POLICY_AXIS, Results, RunTables
from ksched.report.data.windows import ALL_WINDOWS, whole_replay
from ksched.report.metrics.registry import Metric
from ksched.report.page.record_check import model_match
from ksched.units import SECOND

_RELATIONS = {"<=": operator.le, ">=": operator.ge, "<": operator.lt, ">": operator.gt}
_EXAMPLE = 'write for example "job_wait_p95<=10m"'
_REPLICA_WAIT_S = 60
"""How long a replica of a service may be pending, unless a target allows longer waits. Preemption takes 30 s."""


@dataclass(frozen=True)
class Target:
    """A bound on one metric, in the metric's unit."""

    text: str
    metric: Metric
    part: str
    relation: str
    bound: float

    @classmethod
    def parse(cls, text: str, known: Mapping[str, Metric]) -> Target:
        """Parse ``METRIC<=VALUE``. A time needs its unit.

        Raises:
            InputError: The text, its metric or its value is invalid.
        """
        found = re.fullmatch(r"\s*([^<>=]+?)\s*([<>]=?)\s*(\S.*?)\s*", text)
        if found is None:
            raise InputError(f"{text!r} is not a target", where="target", hint=_EXAMPLE)
        name, part = find_name(found[1], known, where="target")
        metric = known[name]
        try:
            if metric.unit == "s":
                bound = parse_duration(found[3]) / SECOND
            else:
                bound = float(found[3].removesuffix(metric.unit))
        except ValueError:
            bound = math.nan
        if not math.isfinite(bound):
            expected = "a time with its unit" if metric.unit == "s" else "a number"
            raise InputError(f"{found[3]!r} is not {expected}", where="target", hint=_EXAMPLE)
        return cls(text.strip(), metric, part, found[2], bound)

    @property
    def name(self) -> str:
        """The metric, with its part."""
        return f"{self.metric.name}.{self.part}".removesuffix(".")

    def holds(self, value: float) -> bool:
        """Return whether a value meets the target; NaN does not."""
        return bool(_RELATIONS[self.relation](value, self.bound))

    def excess(self, value: float) -> float:
        """Return the factor by which a value misses the bound; at most 1 if it does not."""
        if not (value > 0 and self.bound > 0):
            return 0 if self.holds(value) else math.inf
        return value / self.bound if "<" in self.relation else self.bound / value

    def measure(self, run: RunTables) -> float:
        """Compute the metric on a run. Raise InputError if it has parts and none was named."""
        values = self.metric(run)
        if values and not self.part and "" not in values:
            hint = "name one: " + ", ".join(f"{self.metric.name}.{part}" for part in values)
            raise InputError(f"{self.metric.name} has several parts", where="target", hint=hint)
        return values.get(self.part, self.metric.parts_default if self.part else math.nan)


class Sample(NamedTuple):
    """The targets' metrics on some jobs, how many of these were not served, and their mean wait (s)."""

    values: tuple[float, ...]
    unserved: float
    wait: float


@dataclass(frozen=True)
class Point:
    """What one policy achieved at one size or load: over all replicates, and in each."""

    targets: Sequence[Target]
    overall: Sample
    replicates: tuple[Sample, ...]
    records: tuple[WarningRecord, ...] = ()
    """The warnings of its first run."""
    model_match: str = ""
    """The simulated and the recorded schedule in a sentence, if the trace has one."""
    is_resampled: bool = False
    """Whether ``overall`` is a recorded trace, and the replicates are draws from it."""
    mismatches: tuple[str, ...] = ()
    """The measures in which the replay is not close to the record."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """The text of each warning."""
        return tuple(record.message for record in self.records)

    def _meets(self, sample: Sample) -> bool:
        return not sample.unserved and all(map(Target.holds, self.targets, sample.values))

    @property
    def meets(self) -> bool:
        """Whether all jobs were served and all targets hold."""
        return self._meets(self.overall)

    @property
    def met_by(self) -> int:
        """The number of replicates that meet the targets by themselves."""
        return sum(map(self._meets, self.replicates))

    @property
    def excess(self) -> float:
        """The factor by which the worst target is missed; at most 1 if all hold, and infinite if jobs are unserved."""
        return math.inf if self.overall.unserved else max(map(Target.excess, self.targets, self.overall.values))


def measure(
    results: Results,
    policy: str,
    targets: Sequence[Target],
    known: Mapping[str, Metric],
    excused: Container[tuple[str, int]] = (),
) -> Point:
    """Measure a policy's runs. The windows of a replay count together; other replicates are averaged.

    Of a resampled trace, its own replay counts. A job time has to hold for the jobs that are not measured too.

    ``excused`` are the replicas, by workload and number, that may stay pending.

    Raises:
        InputError: A target's metric has no value although all jobs were served.
    """
    waits = [one.bound for one in targets if one.metric.unit == "s" and "<" in one.relation]
    waits = waits if any(word in one.name for one in targets for word in ("wait", "pending")) else []

    def sample(run: RunTables) -> Sample:
        unserved = sum(known[name](run)[""] for name in ("never_started_jobs", "lost_jobs"))
        unserved += _short_of_replicas(run, max([_REPLICA_WAIT_S, *waits]), excused)
        return Sample(tuple(target.measure(run) for target in targets), unserved, known["job_wait_mean"](run)[""])

    grid = Grid(results, {POLICY_AXIS: policy})
    first = next(run for run in results.finished if run.axes[POLICY_AXIS] == policy)
    workload, of_jobs = grid.workloads[0], [one.metric for one in targets if is_job_time(one.metric)]
    replays, replicates, unserved, wholes = [], [], 0.0, []
    for group in grid.replays(workload):
        (seed, runs), *windows = group.items()
        tables = RunTables(runs[policy])
        own = sample(tables)
        replicates += [sample(tables.of_window(cells[policy])) for _, cells in windows] or [own]
        if seed == ALL_WINDOWS or not grid.wholes.get(workload):
            replays.append(own)
            unserved += sample(tables.replay.of_window(whole_replay(tables.run))).unserved
            overall = {key: one.value for key, one in over_all_jobs(of_jobs, tables).items() if one.has_interval}
            wholes.append([overall.get((one.metric.name, one.part), math.nan) for one in targets])
    replicates = replicates[1:] if grid.wholes.get(workload) else replicates
    values = np.mean([(*one.values, one.wait) for one in replays], axis=0).tolist()
    for target, value in zip(targets, values, strict=False):
        if math.isnan(value) and not unserved:
            is_timed = first.facts["trace"]["mode"] == "timestamp"
            hint = "choose another metric" if is_timed else "a snapshot has no times: leave out the target"
            raise InputError(f"{target.name} is undefined on this workload", where="target", hint=hint)
    warnings = list(run_warnings(first.facts))
    for number, (target, whole) in enumerate(zip(targets, np.mean(wholes, axis=0).tolist(), strict=True)):
        if "<" in target.relation and whole > values[number]:
            values[number] = whole
            text = f"{target.name} is that of the whole replay, since the jobs that are not measured fare worse"
            warnings.append(WarningRecord("whole-replay", text, target.name))
    undrawn = (runs[policy] for group in grid.replays(workload, windows=False) for runs in group.values())
    figures = beside_recorded(map(RunTables, undrawn))
    together = Sample(tuple(values[:-1]), unserved, values[-1])
    return Point(
        targets,
        together,
        tuple(replicates),
        tuple(warnings),
        model_match=model_match(figures, policy),
        is_resampled=workload in grid.resampled,
        mismatches=tuple(mismatches(figures)),
    )


def _short_of_replicas(run: RunTables, patience_s: float, excused: Container[tuple[str, int]]) -> int:
    """Count the jobs that started, and have a replica without a run time that was left pending."""
    replicas, jobs = run.replicas, run.jobs
    is_left = (replicas["wait_s"] > patience_s) | (replicas["t_start_us"].isna() & replicas["t_end_us"].isna())
    left = replicas[replicas["nominal_s"].isna() & is_left]
    names = {row.job for row in left.itertuples() if (row.workload, row.replica) not in excused}
    return int((jobs["job"].isin(names) & ~jobs["state"].isin([states.NEVER_STARTED, *states.LOST])).sum())

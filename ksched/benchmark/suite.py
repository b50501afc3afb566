"""The scenarios, metrics and baselines of the benchmark, read from the suites' files and the folder scores."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import Field

from ksched.benchmark.bounds import least_idle_gpu, nominal_jct
from ksched.common.documents import read_document, validated
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.question import IDLE
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric, all_metrics, metric
from ksched.traces.formats import trace_format
from ksched.traces.named.named_workloads import NAMED_WORKLOADS, NamedWorkload
from ksched.traces.sources import DATA_VARIABLE, data_folder

DEFAULT = "default"
FOLDER = Path(__file__).parent
FILES = {1: "suite.yaml", 2: "suite.yaml", 3: "suite-3.yaml", 4: "suite-4.yaml"}
JOB_SUITE = 3
PLACEMENT_SUITE = 4
DEFAULT_SUITE = 2
"""Programs that name no suite rely on its scenarios, and on its working offline."""
MAIN = "main"
URGENT_WEIGHT = 4


@metric("service_demand_ratio", title="Requested / delivered CPU time", unit="", better="lower")
def service_demand_ratio(run: RunTables) -> float:
    """CPU time that services requested over their lifetimes, divided by the part for which they had a node."""
    replicas = run.replicas
    lifetime = (replicas["t_end_us"].fillna(run.run.t_end_us) - replicas["t_submit_us"]) / 1e6
    delivered = (replicas["cpu_milli"] * (lifetime - replicas["wait_s"])).sum()
    return float((replicas["cpu_milli"] * lifetime).sum() / delivered) if delivered >= 1 else math.nan


@metric("replica_wait", title="Mean replica wait", unit="s", better="lower")
def replica_wait(run: RunTables) -> float:
    """Mean time that a replica spent without a node, including replicas that never got one."""
    return float(run.replicas["wait_s"].mean())


@metric("weighted_jct", title="Weighted JCT", unit="s", better="lower")
def weighted_jct(run: RunTables) -> float:
    """Mean job completion time, in which an urgent job counts four times."""
    times = (run.jobs["ended"] - run.jobs["submitted"]).dropna()
    weights = np.where(times.index.str.startswith("urgent"), URGENT_WEIGHT, 1)
    return float(np.average(times, weights=weights)) if len(times) else math.nan


class Periods(Options):
    """Disjoint periods of a public trace. Each is the named workload ``like`` with ``changes`` and its own fields."""

    like: str
    changes: dict[str, Any]
    each: tuple[dict[str, Any], ...]

    def workloads(self) -> list[NamedWorkload]:
        """Return the definition of each period."""
        model = replace(NAMED_WORKLOADS[self.like], **self.changes)
        return [replace(model, name=f"{model.data_set.name}-day-{own['first_day']}", **own) for own in self.each]


class Scenario(Options):
    """An experiment without policies, and the metric (lower is better) that ranks them.

    Its replicates are ``periods`` of a public trace, ``workloads`` that ksched can download, or else those of the
    experiment's trace. If that is public, the scenario is optional and has no stored scores, so it names its
    ``baselines``. ``queue_policy`` is a fragment that is added to every policy.
    """

    description: str
    experiment: dict[str, Any] = Field(default_factory=dict)
    periods: Periods | None = None
    workloads: tuple[str, ...] = ()
    queue_policy: dict[str, Any] = Field(default_factory=dict)
    metric: str = "job_completion_mean"
    baselines: tuple[str, ...] = ()

    @property
    def public_trace(self) -> str | None:
        """The name of an optional scenario's trace; otherwise None."""
        name: str | None = self.experiment.get("trace", {}).get("name")
        return name

    @property
    def needs_equal_work(self) -> bool:
        """Whether the metric leaves out unserved jobs, so that refusing work would improve it."""
        return self.objective().name not in (service_demand_ratio.name, replica_wait.name, IDLE)

    def objective(self) -> Metric:
        """Return the metric."""
        return all_metrics([service_demand_ratio, replica_wait, weighted_jct])[self.metric.partition(".")[0]]

    @property
    def part(self) -> str:
        """The part of the metric, such as "gpu"; empty if it has none."""
        return self.metric.partition(".")[2]

    def bound(self) -> Metric:
        """Return the lower bound of the metric, which is mean JCT or idle GPU capacity."""
        return least_idle_gpu if self.objective().name == IDLE else nominal_jct

    def is_available(self, data: Path | None) -> bool:
        """Return whether the scenario is required, or its files are in ``data`` or $KSCHED_DATA."""
        if self.public_trace is None:
            return True
        if data is None and not os.environ.get(DATA_VARIABLE):
            return False
        reader, _, variant = self.public_trace.partition("@")[0].partition(":")
        return variant in trace_format(reader).variants(data_folder(data))


class Stage(Options):
    """How a stage of a suite departs from the scenarios as they are written.

    Attributes:
        common: Further experiment keys.
        scale: The factor on the nodes and pods of generated workloads.
        first_draw: The number of its first draw or period.
        draws: How many it has.
        public: Whether it has the optional scenarios.
        leader_only: Whether only the best shipped policy has stored scores.
        workloads: By scenario, the workloads that replace its own. A scenario without any is left out.
    """

    common: dict[str, Any] = Field(default_factory=dict)
    scale: int = 1
    first_draw: int = 1
    draws: int = 6
    public: bool = True
    leader_only: bool = False
    workloads: dict[str, tuple[str, ...]] = Field(default_factory=dict)

    def applied(self, scenario: Scenario) -> Scenario:
        """Return a scenario with this stage's size and replicates."""
        if scenario.public_trace is not None or scenario.workloads:
            return scenario
        last = self.first_draw + self.draws - 1
        if scenario.periods is not None:
            periods = scenario.periods.model_copy(update={"each": scenario.periods.each[self.first_draw - 1 : last]})
            return scenario.model_copy(update={"periods": periods})
        trace = scenario.experiment["trace"]
        pools = [pool | {"count": pool["count"] * self.scale} for pool in trace["generate"]["pools"]]
        generate = trace["generate"] | {"pods": trace["generate"]["pods"] * self.scale, "pools": pools}
        keys = {"trace": trace | {"generate": generate, "replicates": {"draws": last}}}
        seeds = {"axes": {"seed": list(range(self.first_draw, last + 1))}}
        return scenario.model_copy(update={"experiment": scenario.experiment | keys | seeds})


class Suite(Options):
    """The content of a suite's file, for one ``stage`` of one ``version``.

    ``tails`` has the metrics that are shown beside the mean, with their headings.
    """

    version: int = DEFAULT_SUITE
    stage: str = MAIN
    stages: dict[int, dict[str, Stage]]
    policies: dict[str, dict[str, Any]]
    tails: dict[str, str] = Field(default_factory=dict)
    common: dict[str, Any]
    scenarios: dict[str, Scenario]

    @property
    def title(self) -> str:
        """Its name in scorecards and reports."""
        return f"benchmark suite {self.version}" + ("" if self.stage == MAIN else f", {self.stage} stage")

    @property
    def has_bounds(self) -> bool:
        """Whether each scenario's metric is shown with its lower bound."""
        return self.version >= JOB_SUITE

    @property
    def first_stage(self) -> Suite:
        """The stage of this version whose stored scores select the baselines."""
        return load_suite(self.version, next(iter(self.stages[self.version])))

    @property
    def scores_file(self) -> Path:
        """The file of :meth:`scores`."""
        return FOLDER / "scores" / f"{self.version}-{self.stage}.json"

    def scores(self) -> dict[str, dict[str, float | None]]:
        """Read the ``score`` and the speed-up by scenario of the shipped policies."""
        return dict(json.loads(self.scores_file.read_text(encoding="utf-8"))["policies"])

    def leader(self, scenario: str = "score") -> str:
        """Return the shipped policy that leads the first stage, overall or in one scenario."""
        scores = self.first_stage.scores()
        return max(scores, key=lambda name: scores[name][scenario] or 0)

    @property
    def shipped(self) -> dict[str, Any]:
        """The default profile and the policies of all kinds, by name."""
        return {DEFAULT: DEFAULT} | {name: one for kind in self.policies.values() for name, one in kind.items()}

    @property
    def scored(self) -> list[str]:
        """The scenarios that count towards the score: all but the optional ones."""
        return [name for name, scenario in self.scenarios.items() if scenario.public_trace is None]

    def select(self, names: Sequence[str], data: Path | None) -> list[str]:
        """Return the named scenarios or, without names, all whose data is present."""
        if data is not None and not data.is_dir():
            raise InputError("there is no such folder", where=str(data), hint="give the folder of the public traces")
        for name in names:
            if name not in self.scenarios:
                raise InputError(f"there is no scenario {name!r}", hint=f"{self.title} has {', '.join(self.scenarios)}")
        return [name for name, one in self.scenarios.items() if (name in names if names else one.is_available(data))]

    def baselines(self, scenario: str) -> dict[str, Any]:
        """Return the default profile and, of each kind, the shipped policy that leads the first stage, by name."""
        chosen = {name: self.shipped[name] for name in (DEFAULT, *self.scenarios[scenario].baselines)}
        scores = {name: score for name, row in self.first_stage.scores().items() if (score := row.get(scenario))}
        for policies in self.policies.values():
            if best := max((name for name in policies if name in scores), key=scores.__getitem__, default=None):
                chosen[best] = policies[best]
        return chosen


@cache
def load_suite(version: int = DEFAULT_SUITE, stage: str = MAIN) -> Suite:
    """Read a stage of a suite; raise InputError if there is none."""
    if version not in FILES:
        raise InputError(f"there is no suite {version!r}", hint=f"choose from {', '.join(map(str, FILES))}")
    written = validated(Suite, read_document(FOLDER / FILES[version], "benchmark suite"))
    if (changes := written.stages[version].get(stage)) is None:
        raise InputError(f"suite {version} has no stage {stage!r}", hint=f"it has {', '.join(written.stages[version])}")
    scenarios = {
        name: changes.applied(one) for name, one in written.scenarios.items() if changes.public or not one.public_trace
    }
    for name, workloads in changes.workloads.items():
        scenarios[name] = scenarios[name].model_copy(update={"workloads": workloads})
        if not workloads:
            del scenarios[name]
    common = written.common | changes.common
    return written.model_copy(update={"version": version, "stage": stage, "common": common, "scenarios": scenarios})

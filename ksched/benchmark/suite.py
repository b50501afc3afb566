"""The scenarios, metrics and baselines of the benchmark, read from suite.yaml and the folder scores."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import Field

from ksched.common.options import Options
from ksched.documents import read_document, validated
from ksched.errors import InputError
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric, all_metrics, metric
from ksched.traces.formats import trace_format
from ksched.traces.sources import DATA_VARIABLE, data_folder

DEFAULT = "default"
FOLDER = Path(__file__).parent
LATEST, MAIN = 2, "main"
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


class Scenario(Options):
    """An experiment without policies, and the metric (lower is better) that ranks them.

    A scenario on a public trace has no stored scores, so it names its ``baselines``.
    """

    description: str
    experiment: dict[str, Any]
    metric: str = "job_completion_mean"
    baselines: tuple[str, ...] = ()

    @property
    def public_trace(self) -> str | None:
        """The name of its trace; None if the workload is generated."""
        name: str | None = self.experiment["trace"].get("name")
        return name

    @property
    def needs_equal_work(self) -> bool:
        """Whether the metric leaves out unserved jobs, so that refusing work would improve it."""
        return self.metric not in (service_demand_ratio.name, replica_wait.name)

    def objective(self) -> Metric:
        """Return the metric."""
        return all_metrics([service_demand_ratio, replica_wait, weighted_jct])[self.metric]

    def is_available(self, data: Path | None) -> bool:
        """Return whether the workload is generated, or its files are in ``data`` or $KSCHED_DATA."""
        if self.public_trace is None:
            return True
        if data is None and not os.environ.get(DATA_VARIABLE):
            return False
        reader, _, variant = self.public_trace.partition("@")[0].partition(":")
        return variant in trace_format(reader).variants(data_folder(data))


class Stage(Options):
    """How a stage of a suite departs from the scenarios as they are written. ``public``: it has the public traces."""

    common: dict[str, Any] = Field(default_factory=dict)
    scale: int = 1
    first_draw: int = 1
    public: bool = True

    def applied(self, scenario: Scenario) -> Scenario:
        """Return a scenario with this stage's size and draws."""
        if scenario.public_trace is not None:
            return scenario
        trace = scenario.experiment["trace"]
        pools = [pool | {"count": pool["count"] * self.scale} for pool in trace["generate"]["pools"]]
        generate = trace["generate"] | {"pods": trace["generate"]["pods"] * self.scale, "pools": pools}
        last = self.first_draw + trace["replicates"]["draws"] - 1
        keys = {"trace": trace | {"generate": generate, "replicates": {"draws": last}}}
        seeds = {"axes": {"seed": list(range(self.first_draw, last + 1))}}
        return scenario.model_copy(update={"experiment": scenario.experiment | keys | seeds})


class Suite(Options):
    """The content of suite.yaml, for one ``stage`` of one ``version``."""

    version: int = LATEST
    stage: str = MAIN
    stages: dict[int, dict[str, Stage]]
    policies: dict[str, dict[str, Any]]
    common: dict[str, Any]
    scenarios: dict[str, Scenario]

    @property
    def title(self) -> str:
        """Its name in scorecards and reports."""
        return f"benchmark suite {self.version}" + ("" if self.stage == MAIN else f", {self.stage} stage")

    @property
    def first_stage(self) -> Suite:
        """The smallest stage of this version, on which every shipped policy is scored."""
        return load_suite(self.version, next(iter(self.stages[self.version])))

    @property
    def scores_file(self) -> Path:
        """The file of :meth:`scores`."""
        return FOLDER / "scores" / f"{self.version}-{self.stage}.json"

    def scores(self) -> dict[str, dict[str, float | None]]:
        """Read the ``score`` and the speed-up by scenario of shipped policies: in later stages, only of the leader."""
        return dict(json.loads(self.scores_file.read_text(encoding="utf-8"))["policies"])

    def leader(self) -> str:
        """Return the shipped policy with the best score in the first stage."""
        scores = self.first_stage.scores()
        return max(scores, key=lambda name: scores[name]["score"] or 0)

    @property
    def shipped(self) -> dict[str, Any]:
        """The default profile and the policies of all kinds, by name."""
        return {DEFAULT: DEFAULT} | {name: one for kind in self.policies.values() for name, one in kind.items()}

    @property
    def scored(self) -> list[str]:
        """The scenarios that count towards the score: the generated ones, which every installation has."""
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
def load_suite(version: int = LATEST, stage: str = MAIN) -> Suite:
    """Read a stage of a suite; raise InputError if there is none."""
    written = validated(Suite, read_document(FOLDER / "suite.yaml", "benchmark suite"))
    if version not in written.stages:
        raise InputError(f"there is no suite {version!r}", hint=f"choose from {', '.join(map(str, written.stages))}")
    if (changes := written.stages[version].get(stage)) is None:
        raise InputError(f"suite {version} has no stage {stage!r}", hint=f"it has {', '.join(written.stages[version])}")
    scenarios = {
        name: changes.applied(one) for name, one in written.scenarios.items() if changes.public or not one.public_trace
    }
    common = written.common | changes.common
    return written.model_copy(update={"version": version, "stage": stage, "common": common, "scenarios": scenarios})

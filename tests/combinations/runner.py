"""Run a scenario through the public experiment API and collect its violations."""

from __future__ import annotations

import tempfile
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

import ksched
from ksched.errors import InputError
from ksched.report.metrics import outcomes
from ksched.runs import drivers
from ksched.sim.kernel import SECOND, Kernel

from .features import FEATURES, draw_features, draw_scenario, refused_pair
from .invariants import COMPARISON_INVARIANTS, RUN_INVARIANTS
from .observer import false_views
from .paths import compare_paths
from .reference import Observed
from .scenario import Scenario

EVENT_BUDGET = 200_000
"""Events that one run may schedule. A typical run needs a few thousand."""
CYCLE_COST = 40
"""Events charged for a scheduling cycle; cycles can follow each other without an event."""
_OPTIONAL = ("job_events", "faults", "node_costs", "offerings", "availability")


class BudgetExceeded(BaseException):
    """Derives from BaseException so that no error handler in the product swallows it."""


@dataclass
class Outcome:
    violations: dict[str, str] = field(default_factory=dict)
    """The first violation of each invariant."""
    refused: bool = False


def check(scenario: Scenario, folder: Path | None = None, budget: int = EVENT_BUDGET) -> Outcome:
    """Run a scenario and check every invariant. Inputs and results are kept only if ``folder`` is given."""
    if scenario.has("backlog") and scenario.has("draw_of_trace"):
        budget *= 5  # a draw may repeat the backlog, whose retries are quadratic
    with tempfile.TemporaryDirectory() as scratch:
        try:
            with event_budget(budget), _less_overhead(scenario):
                return _check(scenario, folder or Path(scratch))
        except BudgetExceeded as error:
            return Outcome({"termination": str(error)})
        except Exception:
            return Outcome({"crash": traceback.format_exc(limit=-2)})


def check_seed(
    seed: int, features: list[str] | None, shrinks: bool, root: Path | None, direct: bool = False
) -> tuple[Scenario, Outcome]:
    """Check one seed for the command line; with ``shrinks``, return the smallest scenario with its first violation."""
    scenario = draw_scenario(seed, draw_features(seed, direct=direct) if features is None else features)
    if shrinks and (violations := check(scenario).violations):
        scenario = shrink(scenario, next(iter(violations)))
    return scenario, check(scenario, root / str(seed) if root else None)


def shrink(scenario: Scenario, invariant: str) -> Scenario:
    """Remove features for as long as the invariant stays violated."""
    while True:
        before = scenario.features
        for name in reversed(before):
            smaller = draw_scenario(scenario.seed, set(scenario.features) - {name})
            if smaller.features != scenario.features and invariant in check(smaller).violations:
                scenario = smaller
        if scenario.features == before:
            return scenario


def _check(scenario: Scenario, folder: Path) -> Outcome:
    experiment, output = scenario.write(folder), folder / "results"
    is_observed = scenario.has("observer") and not refused_pair(scenario.features)
    if is_observed and (difference := next(false_views(experiment), None)):
        return Outcome({"views": difference})
    if scenario.has("direct"):
        return _check_paths(experiment)
    try:
        sweep = ksched.run_experiment(experiment, output, jobs=1, progress=False)
    except InputError as error:
        expected = refused_pair(scenario.features) and not output.exists()
        return Outcome({} if expected else {"refusal": str(error)}, refused=True)
    if sweep.result.failed:
        return Outcome({"crash": next(iter(sweep.result.failed.values()))})
    results = sweep.results
    comparison = ksched.compare(results)
    for failure in comparison.failed_metrics.values():
        raise failure
    runs = [_observe(scenario, run, comparison) for run in results.finished]
    checks = [(invariant, invariant(run)) for invariant in RUN_INVARIANTS for run in runs]
    checks += [(invariant, invariant(runs, comparison)) for invariant in COMPARISON_INVARIANTS]
    outcome = Outcome() if any(FEATURES[name].full_model for name in scenario.features) else _check_paths(experiment)
    for invariant, messages in checks:
        if message := next(messages, None):
            outcome.violations.setdefault(invariant.__name__, message)
    return outcome


def _check_paths(experiment: Path) -> Outcome:
    difference = next(compare_paths(experiment), None)
    return Outcome({} if difference is None else {"paths": difference})


def _observe(scenario: Scenario, run, comparison) -> Observed:
    values = comparison.per_run[comparison.per_run["run_id"] == run.run_id]
    if values.empty:  # the whole replay beside separate periods
        values = comparison.per_replay[comparison.per_replay["run_id"] == run.run_id]
    return Observed(
        scenario=scenario,
        policy=run.axes["policy"],
        seed=run.seed,
        end_us=run.t_end_us,
        warnings=run.facts.get("warnings", []),
        tables={name: run.arrow(name).to_pylist() for name in ("pods", "nodes", "replicas", "jobs")}
        | {name: run.arrow(name).to_pylist() for name in _OPTIONAL if name in run.facts["counts"]},
        metrics={(row.metric, row.part): row.value for row in values.itertuples()},
    )


@contextmanager
def _less_overhead(scenario: Scenario) -> Iterator[None]:
    """Skip fixed costs that dominate a tiny run and that no invariant depends on."""
    metrics = tuple(metric for metric in outcomes.BUILT_IN if scenario.has("all_metrics") or "_by_" not in metric.name)
    with (
        patch.object(outcomes, "BUILT_IN", metrics),
        patch.object(drivers, "SAMPLES", 20),
    ):
        yield


@contextmanager
def event_budget(budget: int) -> Iterator[None]:
    """Charge events and scheduling cycles to the kernel that was used last."""
    kernel, spent = None, 0

    def charged(method, cost):
        def call(self, *args, **kwargs):
            nonlocal kernel, spent
            if isinstance(self, Kernel) and self is not kernel:
                kernel, spent = self, 0
            spent += cost
            if spent > budget:
                raise BudgetExceeded(f"the budget of {budget:,} events ran out at {kernel.now / SECOND:,.0f} s")
            return method(self, *args, **kwargs)

        return call

    with (
        patch.multiple(Kernel, post=charged(Kernel.post, 1), call_at=charged(Kernel.call_at, 1)),
        patch.object(ksched.Framework, "schedule", charged(ksched.Framework.schedule, CYCLE_COST)),
    ):
        yield

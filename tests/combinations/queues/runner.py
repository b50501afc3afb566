"""Simulate a scenario in memory and collect its violations."""

from __future__ import annotations

import tempfile
from pathlib import Path
from unittest.mock import patch

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.framework import Framework
from ksched.runs import drivers
from tests.combinations.paths import differences, run
from tests.combinations.runner import EVENT_BUDGET, event_budget
from tests.combinations.scenario import Scenario

from .invariants import INVARIANTS
from .schedule import Schedule


def simulate(scenario: Scenario, *, both_paths: bool = True) -> tuple[Schedule, list[str]]:
    """Return the schedule, and the differences between the direct path and the full model."""
    devices = {}
    reserve = Framework.reserve

    def observed_reserve(self, cycle, pod, node_name):
        # No result table has a pod's devices.
        status = reserve(self, cycle, pod, node_name)
        devices[pod.key, cycle.time_ns // 1000] = cycle.devices
        return status

    with tempfile.TemporaryDirectory() as folder, patch.object(drivers, "SAMPLES", 2), event_budget(EVENT_BUDGET):
        (spec,) = make_plan(load_experiment(scenario.write(Path(folder)))).selected
        with patch.object(Framework, "reserve", observed_reserve):
            output = run(spec)
        schedule = Schedule(scenario, output.tables["pods"].to_pylist(), devices)
        if not both_paths:
            return schedule, []
        assert output.path == "direct", output.path_reason
        return schedule, list(differences(spec, output))


def check(scenario: Scenario, *, both_paths: bool = True) -> dict[str, str]:
    """Return the first violation of each invariant."""
    schedule, path_differences = simulate(scenario, both_paths=both_paths)
    violations = {}
    if path_differences:
        violations["paths"] = path_differences[0]
    for invariant in INVARIANTS:
        if message := next(invariant(schedule), None):
            violations[invariant.__name__] = message
    return violations

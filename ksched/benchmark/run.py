"""Run policies on the benchmark's scenarios, each as an ordinary experiment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from ksched.benchmark.scorecard import CANDIDATE, Measurements, Scorecard, measure
from ksched.benchmark.suite import load_suite
from ksched.common.user_cache import cache_directory
from ksched.errors import InputError
from ksched.evaluation.run import label_of
from ksched.experiments.expand import merge
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.store import INPUTS
from ksched.experiments.sweep import default_output, run_plans
from ksched.framework.configure.plugin_modules import check_no_plugin_import


def run_benchmark(
    policy: Any,
    *,
    name: str | None = None,
    scenarios: Sequence[str] = (),
    output: Path | str | None = None,
    data: Path | str | None = None,
    jobs: int | None = None,
    progress: bool = True,
) -> Scorecard:
    """Run a policy and its baselines on the suite. Runs are cached in :func:`cache_folder`.

    Args:
        policy: A plugin (name, class or instance), a list of plugins, or a policy's short form.
        name: The policy's name in the scorecard.
        scenarios: The scenarios to run (default: all whose data is present).
        output: The folder for each scenario's result directory (default: ``results/benchmark/<name>``).
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes (default: one per CPU).
        progress: Whether to show progress and warnings.

    Raises:
        InputError: The policy or a scenario is invalid, or a run failed.
    """
    check_no_plugin_import()
    suite, name, data = load_suite(), name or label_of(policy), None if data is None else Path(data)
    folder = Path(output) if output is not None else default_output("benchmark") / name
    selected = suite.select(scenarios, data)
    policies = {scenario: {**suite.baselines(scenario), CANDIDATE: policy} for scenario in selected}
    measurements = run_scenarios(policies, folder, data=data, jobs=jobs, progress=progress)
    missing = () if scenarios else tuple(scenario for scenario in suite.scenarios if scenario not in selected)
    return Scorecard(name, CANDIDATE, measurements, folder, missing)


def run_scenarios(
    policies: Mapping[str, Mapping[str, Any]],
    folder: Path,
    *,
    data: Path | None = None,
    jobs: int | None = None,
    progress: bool = True,
) -> dict[str, Measurements]:
    """Run and measure ``policies`` (scenario -> label -> policy), with a result directory per scenario."""
    inputs = Inputs(folder / INPUTS)
    plans = {folder / name: plan_scenario(name, named, inputs, data) for name, named in policies.items()}
    sweeps = run_plans(plans, jobs=jobs, progress=progress, cache=cache_folder())
    scenarios = load_suite().scenarios
    return {name: measure(sweep.results, scenarios[name]) for name, sweep in zip(policies, sweeps, strict=True)}


def plan_scenario(name: str, policies: Mapping[str, Any], inputs: Inputs, data: Path | None = None) -> Plan:
    """Plan the runs of labelled policies on one scenario."""
    suite = load_suite()
    scenario = suite.scenarios[name]
    keys = {
        "name": f"benchmark-{name}",
        "question": f"{scenario.description} (benchmark suite {suite.version}).",
        "axes": {"policy": {label: _with_gpu_devices(inputs.policy(one)) for label, one in policies.items()}},
        "primary": [scenario.metric],
        **merge(suite.common, scenario.experiment),
    }
    if (module := scenario.objective().function.__module__) == type(suite).__module__:
        keys["metrics"] = [f"{module}:{scenario.metric}"]
    return make_plan(inputs.experiment(keys, f"benchmark scenario {name}"), data=data)


def cache_folder() -> Path:
    """Return the folder of cached benchmark runs."""
    return cache_directory() / "runs"


def _with_gpu_devices(fragment: dict[str, Any]) -> dict[str, Any]:
    """Add GpuShare: without it a policy could split one pod's GPU share over several devices."""
    if {"profile", "pluginConfig"} & fragment.keys() or isinstance(fragment.get("plugins"), dict):
        raise InputError(
            "the benchmark cannot run a whole scheduler profile", hint="name its plugins, such as my_policy.py:MyPolicy"
        )
    return fragment | {"filter": list(dict.fromkeys([*fragment.get("filter", ()), "GpuShare"]))}

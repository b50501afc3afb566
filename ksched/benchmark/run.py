"""Run policies on the benchmark's scenarios, each as an ordinary experiment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from ksched.benchmark.measurements import CANDIDATE, Measurements, measure
from ksched.benchmark.scorecard import Scorecard
from ksched.benchmark.suite import DEFAULT_SUITE, JOB_SUITE, MAIN, PLACEMENT_SUITE, Suite, load_suite
from ksched.common.cache_files import cache_directory
from ksched.common.documents import merge
from ksched.common.limits import parse_time_limit
from ksched.common.result_directory.layout import INPUTS
from ksched.errors import InputError
from ksched.experiments.evaluation.run import label_of
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.study.policy_traits import orders_jobs
from ksched.experiments.sweep import default_output, run_plans
from ksched.framework.configure.plugin_modules import check_no_plugin_import
from ksched.traces.sources import load_workload, provide_trace


def run_benchmark(
    policy: Any,
    *,
    name: str | None = None,
    suite: int = DEFAULT_SUITE,
    stage: str = MAIN,
    scenarios: Sequence[str] = (),
    time_limit: str | float | None = None,
    output: Path | str | None = None,
    data: Path | str | None = None,
    jobs: int | None = None,
    progress: bool = True,
) -> Scorecard:
    """Run a policy and its baselines on a benchmark suite. Runs are cached in $KSCHED_CACHE.

    Args:
        policy: A plugin (name, class or instance), a list of plugins, or a policy's short form.
        name: The policy's name in the scorecard.
        suite: The version of the suite. 3 scores job policies and 4 placement, on real traces that they download.
            1 and 2 work offline.
        stage: "main"; from suite 2 on also "quick", which is smaller, or "held-out", with other draws and periods.
        scenarios: The scenarios to run (default: all; in suites 1 and 2, those whose data is present).
        time_limit: The wall-clock time after which a run fails, such as "30s".
        output: The folder for each scenario's result directory (default: ``results/benchmark/<name>``, followed by
            ``-suite-3`` or ``-suite-4`` and any stage but the main one).
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes (default: one per CPU).
        progress: Whether to show progress and warnings.

    Returns:
        The scorecard.

    Raises:
        InputError: An argument is invalid, or a run failed.

    Examples:
        >>> from ksched.benchmark import run_benchmark
        >>> card = run_benchmark("BestFit", stage="quick", scenarios=["gangs"], jobs=1, progress=False)
        >>> round(card.to_dict()["gangs.speedup"], 2)
        1.1
    """
    check_no_plugin_import()
    chosen = load_suite(suite, stage)
    name = name or label_of(policy)
    data = None if data is None else Path(data)
    seconds = None if time_limit is None else parse_time_limit(time_limit)
    folder = _default_folder(name, chosen) if output is None else Path(output)
    selected = chosen.select(scenarios, data)
    policies = {scenario: {**chosen.baselines(scenario), CANDIDATE: policy} for scenario in selected}
    measurements = run_scenarios(
        chosen, policies, folder, data=data, jobs=jobs, progress=progress, time_limit_s=seconds
    )
    missing = () if scenarios else tuple(scenario for scenario in chosen.scenarios if scenario not in selected)
    return Scorecard(name, CANDIDATE, measurements, folder, missing, chosen)


def _default_folder(name: str, suite: Suite) -> Path:
    parts = [name]
    if suite.version > DEFAULT_SUITE:  # earlier suites have scenarios of the same names
        parts.append(f"suite-{suite.version}")
    if suite.stage != MAIN:
        parts.append(suite.stage)
    return default_output("benchmark") / "-".join(parts)


def run_scenarios(
    suite: Suite,
    policies: Mapping[str, Mapping[str, Any]],
    folder: Path,
    *,
    data: Path | None = None,
    jobs: int | None = None,
    progress: bool = True,
    time_limit_s: float | None = None,
) -> dict[str, Measurements]:
    """Run and measure ``policies`` (scenario -> label -> policy), with a result directory per scenario."""
    inputs = Inputs(folder / INPUTS)
    plans = {folder / name: plan_scenario(suite, name, named, inputs, data) for name, named in policies.items()}
    cache = cache_directory() / "runs"
    sweeps = run_plans(plans, jobs=jobs, progress=progress, cache=cache, time_limit_s=time_limit_s)
    return {
        name: measure(sweep.results, suite.scenarios[name], suite.tails, with_bound=suite.has_bounds)
        for name, sweep in zip(policies, sweeps, strict=True)
    }


def plan_scenario(
    suite: Suite, name: str, policies: Mapping[str, Any], inputs: Inputs, data: Path | None = None
) -> Plan:
    """Plan the runs of labelled policies on one scenario."""
    scenario = suite.scenarios[name]
    fragments = {label: _in_short_form(inputs.policy(one)) for label, one in policies.items()}
    if suite.version == PLACEMENT_SUITE:
        fragments = {label: _under_queue_policy(one, scenario.queue_policy) for label, one in fragments.items()}
    keys: dict[str, Any] = {
        "name": f"benchmark-{name}",
        "defaults": "fixed",
        "question": f"{scenario.description} ({suite.title}).",
        "axes": {"policy": fragments},
        "primary": [scenario.metric],
        "studies": ["quotas"],  # no scenario has any, and those of a candidate must not bind its rivals
    }
    if CANDIDATE in policies:
        keys["focus"] = [CANDIDATE]
    keys = merge(keys, merge(suite.common, scenario.experiment))
    if scenario.periods is not None:
        common = keys.pop("trace")
        periods = {one.name: common | inputs.trace(load_workload(one, data)) for one in scenario.periods.workloads()}
        keys["axes"] |= {"trace": periods, "seed": [1]}
    if scenario.workloads:
        common = keys.pop("trace")
        names = [provide_trace(workload, data) for workload in scenario.workloads]
        keys["axes"]["trace"] = {name.rpartition(":")[2]: common | {"name": name} for name in names}
    if (module := scenario.objective().function.__module__) == type(suite).__module__:
        keys["metrics"] = [f"{module}:{scenario.metric}"]
    return make_plan(inputs.experiment(keys, f"benchmark scenario {name}"), data=data)


def fitting_suite(fragment: Mapping[str, Any]) -> int:
    """Return the suite that measures what a policy decides: the order of jobs, or only their nodes."""
    plugins = [name for key in ("plugins", "filter", "score") for name in fragment.get(key, ())]
    return JOB_SUITE if any(orders_jobs(name, "the policy") for name in plugins) else PLACEMENT_SUITE


def _under_queue_policy(fragment: dict[str, Any], queue_policy: Mapping[str, Any]) -> dict[str, Any]:
    if fitting_suite(fragment) != PLACEMENT_SUITE:
        raise InputError(
            f"suite {PLACEMENT_SUITE} scores placement under its own queue policy, but this policy orders jobs",
            hint=f"give only its filters and scores, or use suite {JOB_SUITE}",
        )
    # The scenario's arguments come last, so that a policy cannot change them.
    plugins = [*fragment.get("plugins", ()), *queue_policy.get("plugins", ())]
    return fragment | {"plugins": plugins, "args": fragment.get("args", {}) | queue_policy.get("args", {})}


def _in_short_form(fragment: dict[str, Any]) -> dict[str, Any]:
    """Refuse a policy to which a scenario cannot add its own plugins."""
    if {"profile", "pluginConfig"} & fragment.keys() or isinstance(fragment.get("plugins"), dict):
        raise InputError(
            "the benchmark cannot run a whole scheduler profile", hint="name its plugins, such as my_policy.py:MyPolicy"
        )
    return fragment

"""Translate the arguments of ``ksched.evaluate`` into an experiment, and run it."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any

from ksched.common.documents import merge
from ksched.common.import_options import IMPORT_OPTIONS
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.common.warning_record import warning_line
from ksched.errors import InputError
from ksched.experiments.evaluation.result import Evaluation
from ksched.experiments.executors import PROCESSES
from ksched.experiments.file import SEED, Experiment, ExperimentKeys
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan
from ksched.experiments.store import ResultStore
from ksched.experiments.study.conduct import conduct
from ksched.experiments.study.flags import label_of_names, unused_label
from ksched.experiments.study.metrics import experiment_metrics, require_values
from ksched.experiments.study.planner import StudyPlanner, to_stderr
from ksched.experiments.sweep import warn_of_private_changes
from ksched.framework.configure.plugin_modules import check_no_plugin_import, unload_files
from ksched.framework.configure.private_copy import is_isolating, without_isolation
from ksched.report.analysis.primary import NamedMetrics
from ksched.report.answer.validity import (
    NEEDS_DAYS,
    NEEDS_DRAWS,
    USUAL_TESTS,
    disclosures,
    unreachable,
    untested_by_periods,
)
from ksched.report.data.windows import PERIOD
from ksched.report.metrics.registry import Function, Metric, is_shipped, metric_of
from ksched.runs.policies import names_of
from ksched.runs.policies.names import WITH_PREFERENCES

_CALLER = "ksched.evaluate"
_TRACE_KEYS = ("edit", "replay", "replicates", "by_size")


def evaluate(
    policies: Any,
    workload: Any = None,
    *,
    nodes: Any = None,
    metrics: Iterable[str | Metric | Function] = (),
    output: Path | str | None = None,
    data: Path | str | None = None,
    jobs: int | None = None,
    executor: str = PROCESSES,
    progress: bool = True,
    isolate: bool = True,
    **keys: Any,
) -> Evaluation:
    """Run policies on a workload and compare them with the first one.

    A repeated call simulates only the runs whose policy, workload or options changed.

    Args:
        policies: Policies by label, a list of policies, or one to compare with the default profile. A policy is a
            plugin (name, class or instance), a list of plugins, a profile file, or the mapping used in YAML.
        workload: A job table or its file, a Trace, a trace's name or folder, or the mapping used in YAML.
            A list of job tables, files or Traces gives the replicates, each of which is replayed once.
        nodes: A node table or its file. For a trace, also a count or a share such as "50%".
        metrics: Further metrics: functions of a run's tables, or their references.
        output: The result directory. By default results are deleted when Python exits.
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes; 1 runs in this process. The default is one per CPU, if the runs take
            longer than starting them.
        executor: "processes" or "dask://HOST:PORT". Dask workers must be able to reach ``output``.
        progress: Whether to show progress and warnings.
        isolate: Whether each run gets its own copy of the policy. With False, your own objects run in this process,
            one run after another, for debugging and online learning. Such runs are never reused or simulated again,
            so they take the slower full model.
        **keys: Any key of an experiment file, and the trace's ``edit``, ``replay``, ``replicates`` and ``by_size``.
            ``seed`` may be a list or range.
            A job table also takes its import options, such as ``columns``; its table of ``usage``
            goes into the mapping, beside ``jobs``. ksched chooses the model's other keys and the primary metric as
            ``ksched compare TRACE`` does. ``defaults="auto"`` also adds its rivals and replicates, and then
            ``baseline`` and ``rivals`` may name policies that are not listed.

    Returns:
        The results.

    Raises:
        InputError: An argument is invalid, or a run failed.

    Examples:
        >>> jobs = [{"submit": at, "run": 100, "cpu": cpu, "mem_gb": 1} for at, cpu in enumerate([2, 2, 4])]
        >>> nodes = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "ab"]
        >>> result = ksched.evaluate(["default", "BestFit"], jobs, nodes=nodes, progress=False)
        >>> result.summary("job_wait_mean")["job_wait_mean"].round(1).to_dict()
        {'default': 32.7, 'BestFit': 0.0}
    """
    check_jobs(jobs, _CALLER)
    metrics = list(metrics)
    if isinstance(keys.get("primary"), list | tuple):
        keys["primary"] = [_name_of(metric, metrics) for metric in keys["primary"]]
    functions = [metric for metric in metrics if not isinstance(metric, str)]
    keys = {"name": "evaluate", **keys}
    inputs = Inputs(None if output is None else ResultStore(Path(output)).inputs_folder(keys["name"]))
    if not isolate:
        if jobs not in (None, 1) or executor != PROCESSES:
            raise InputError("isolate=False runs in this process", where=_CALLER, hint="leave out jobs= and executor=")
        jobs = 1
    with nullcontext() if isolate else _lending(inputs):
        experiment = inline_experiment(policies, workload, nodes, metrics, inputs, keys, _CALLER)
        planner = StudyPlanner(experiment, data=data, metrics=functions, notify=to_stderr if progress else None)
        primary = experiment_metrics(planner.experiment, functions)
        require_values(planner.plan(), primary, experiment.document.where(("primary",)))
        sweep = conduct(
            planner,
            None if output is None else Path(output),
            before_runs=partial(_warn_without_verdict, planner),
            jobs=inputs.usable_jobs(jobs),
            executor=executor,
            progress=progress,
            find_divergences=is_isolating(),
        )
    warn_of_private_changes(sweep)
    sweep.raise_failures()
    if progress:
        sys.stderr.writelines(f"{warning_line(text)}\n" for text in disclosures(sweep.results))
    return Evaluation(sweep, functions)


@contextmanager
def _lending(inputs: Inputs) -> Iterator[None]:
    """Let runs use the caller's own objects."""
    from ksched.framework.configure.snapshots import take_back

    try:
        with without_isolation():
            yield
    finally:
        for snapshot in inputs.snapshots:
            take_back(snapshot)
        unload_files()  # later runs must not start from what these have left


def _warn_without_verdict(planner: StudyPlanner, plan: Plan) -> None:
    if planner.notify is not None and (obstacle := why_no_verdict(plan, planner.named_metrics())):
        planner.send([warning_line(obstacle)])


def why_no_verdict(plan: Plan, metrics: NamedMetrics) -> str:
    """Say why the replicates of a comparison are too few for a verdict; "" if they are enough, or there is one."""
    replicates = [spec.config.get("replicate") or {} for spec in plan.selected]
    seeds = plan.experiment.axis_values[SEED]
    is_compared = any(len(values) > 1 for name, values in plan.experiment.axis_values.items() if name != SEED)
    if not is_compared or len(seeds) < 2 or all(spec.trace["mode"] == "snapshot" for spec in plan.selected):
        return ""
    kinds = {one.get("kind") for one in replicates}
    if all("windows" in one for one in replicates) and PERIOD not in kinds:
        return NEEDS_DAYS if plan.traits.signals else NEEDS_DRAWS
    primary = [metrics.known[name.partition(".")[0]] for name in metrics.names]
    has_periods = kinds in ({PERIOD}, {SEPARATE_PERIOD})
    # Only its runs show whether a user's metric is a mean over jobs.
    if has_periods and (untested := untested_by_periods(filter(is_shipped, primary), replicates[0]["kind"])):
        return untested
    count = len(seeds) - any("resampled" in one or one.get("kind") == SEPARATE_PERIOD for one in replicates)
    tests = len(primary) or (1 if kinds == {SEPARATE_PERIOD} else USUAL_TESTS)
    return unreachable(count, tests, replicates[0].get("kind", "seed"), all("resampled" in one for one in replicates))


def check_jobs(jobs: object, caller: str) -> None:
    """Raise InputError unless ``jobs`` is None or a number of processes."""
    if jobs is not None and not (isinstance(jobs, int) and jobs > 0):
        hint = "pass a job table as the second argument"
        raise InputError("jobs= is the number of worker processes", where=caller, hint=hint)


def _name_of(metric: Any, metrics: list[Any]) -> Any:
    """Return the name of a metric that is given as an object, and add it to the ``metrics`` unless it is known."""
    if not (isinstance(metric, Metric) or callable(metric)):
        return metric
    if isinstance(metric, Metric) and is_shipped(metric):
        return metric.name
    if not any(metric is other for other in metrics):
        metrics.append(metric)
    return metric_of(metric, "primary").name


def inline_experiment(
    policies: Any,
    workload: Any,
    nodes: Any,
    metrics: Iterable[object],
    inputs: Inputs,
    keys: dict[str, Any],
    caller: str,
) -> Experiment:
    """Build the experiment that the arguments of :func:`evaluate` describe."""
    check_no_plugin_import()
    if references := [metric for metric in metrics if isinstance(metric, str)]:
        keys["metrics"] = references
    return inputs.experiment(_experiment_keys(inputs, policies, workload, nodes, keys), caller)


def _experiment_keys(inputs: Inputs, policies: Any, workload: Any, nodes: Any, keys: dict[str, Any]) -> dict[str, Any]:
    axes = dict(keys.pop("axes", None) or {})
    for key, argument in (("policy", policies), ("trace", workload)):
        if argument is not None and (key in keys or key in axes):
            raise InputError(f"{key!r} is given both as an argument and as a key", where=_CALLER, hint="keep one")
    if isinstance(keys.get(SEED), Iterable) and SEED not in axes:
        axes[SEED] = keys.pop(SEED)
    if isinstance(keys.get("baseline"), str):
        keys["baseline"] = {"policy": keys["baseline"]}
    options = {key: keys.pop(key) for key in _TRACE_KEYS if key in keys}
    options = {key: value for key, value in options.items() if value is not None}
    # A name that is also a top-level key, such as `usage`, keeps that meaning.
    reading = {key: keys.pop(key) for key in IMPORT_OPTIONS if key in keys and key not in ExperimentKeys.model_fields}
    if "trace" in axes:
        labelled = _labelled(axes["trace"])
        axes["trace"] = {label: merge(inputs.trace(one, nodes, reading), options) for label, one in labelled.items()}
    else:
        keys["trace"] = merge(inputs.trace(keys.get("trace", workload), nodes, reading), options)
    if keys.get("defaults") == "auto":
        return _with_roles(keys | {"axes": axes}, policies)
    if not isinstance(policies, Mapping | list | tuple):
        if policies is not None:
            keys.setdefault("focus", [label_of(policies)])
        policies = {"default": {}, label_of(policies): policies}
    return keys | {"axes": {"policy": _labelled(policies), **axes}}


def _with_roles(keys: dict[str, Any], given: Any) -> dict[str, Any]:
    """List the given policies, and the baseline and rivals that are only named. The defaults add the others."""
    policies: dict[str, Any] = {}

    def add(policy: Any) -> str:
        if isinstance(policy, str) and (policy in policies or policy.endswith(WITH_PREFERENCES)):
            return policy
        label = label_of_names(names_of(policy) or [policy]) if isinstance(policy, str) else label_of(policy)
        label = unused_label(label, policies)
        policies[label] = policy
        return label

    if isinstance(given, Mapping | list | tuple):
        policies |= _labelled(given)
    elif given is not None:
        keys.setdefault("focus", [add(given)])
    if isinstance(keys.get("baseline"), Mapping) and "policy" in keys["baseline"]:
        baseline = add(keys["baseline"]["policy"])
        keys["baseline"] = {**keys["baseline"], "policy": baseline}
        policies = {baseline: policies[baseline], **policies}
    if isinstance(keys.get("rivals"), str):
        keys["rivals"] = [keys["rivals"]]
    if isinstance(keys.get("rivals"), list | tuple):
        keys["rivals"] = [add(rival) for rival in keys["rivals"]]
    if policies:
        keys["axes"] = {"policy": policies, **keys["axes"]}
    return keys


def _labelled(values: Iterable[Any]) -> dict[str, Any]:
    if isinstance(values, Mapping):
        return {str(label): value for label, value in values.items()}
    labelled: dict[str, Any] = {}
    for number, value in enumerate(values, 1):
        label = label_of(value)
        labelled[f"{label}-{number}" if label in labelled else label] = value
    return labelled


def label_of(value: Any) -> str:
    """Derive a label for a policy or workload that was given without one."""
    if isinstance(value, str | Path):
        return Path(str(value).rpartition(":")[2]).stem
    if isinstance(value, list | tuple):
        return "+".join(map(label_of, value)) or "default"
    if value is None or (isinstance(value, Mapping) and not value):
        return "default"
    name = getattr(value, "name", None)
    return name if isinstance(name, str) else "custom"

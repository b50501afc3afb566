"""The primary metrics: the small family that decides, corrected together. All other metrics are exploratory.

An experiment declares its family before it is run, ``primary: [scheduled_pods, job_wait_p99, imbalance_mean.gpu]``: a
metric by name, or one part of it after a dot. Testing everything that can be measured would need a correction so
strict that no small experiment shows anything; choosing the family after looking at the results would be no test.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any

import pandas as pd

from ksched import features
from ksched.errors import InputError, nearest
from ksched.report.data.results import Results
from ksched.report.metrics.registry import Metric

Key = tuple[str, str]
"""(metric, part)"""

IDLE = "idle_final"
_OF_PODS = ("scheduled_pods", "job_wait_mean", "job_wait_p99")
_OF_RESOURCE = ("stranded", "imbalance")
_LAST = ("makespan", "failed_pods")


def asked_about(experiment: Mapping[str, Any]) -> list[Key]:
    """Infer metrics from an experiment's keys: energy for ``energy``, completion time for ``run_time``."""
    about = {"energy": ("energy", "power_final"), "run_time": ("completion_mean",)}
    settings = {**experiment, **(experiment.get("axes") or {})}
    return [(metric, "") for key, metrics in about.items() if settings.get(key) for metric in metrics]


def idle_capacity(results: Results) -> list[Key]:
    """Return the metric that judges a filled cluster: the idle share of the resource that all runs inflate."""
    resources = {(run.config.get("replay") or {}).get("resource") for run in results.finished}
    is_filled = all(run.trace.get("mode") == "inflate" for run in results.finished)
    if not is_filled or len(resources) != 1:
        return []
    return [(IDLE, resources.pop() or "gpu")]


def leading_metrics(defined: Container[Key]) -> list[Key]:
    """Return the metrics with which a feature leads a report, as far as they have values."""
    names = (name for module in features.modules("report") for name in getattr(module, "LEADING_METRICS", ()))
    return [(name, "") for name in names if (name, "") in defined]


def default_primary(pressed: Sequence[str], *, timed: bool) -> list[Key]:
    """Choose the default family: scheduled pods, mean and p99 job wait, the stranded capacity and imbalance of the
    resource most in demand under the baseline, makespan and failed pods.

    Cluster state metrics are means over time. An untimed replay has their final values instead, with the allocation,
    and no times. ``pressed``: resources, the most in demand first.
    """
    statistic, names = ("mean", _OF_RESOURCE) if timed else ("final", (*_OF_RESOURCE, "allocation"))
    states = [(f"{name}_{statistic}", resource) for resource in pressed[:1] for name in names]
    return [*((name, "") for name in _OF_PODS), *states, *((name, "") for name in _LAST)]


def declared_primary(results: Results) -> list[str]:
    """Return the names under ``primary:`` in the experiment file; empty when there are none."""
    declared = results.experiment.get("primary") or []
    if not isinstance(declared, list):
        raise InputError("expected a list of metrics", where=results.where("primary"))
    return [str(name) for name in declared]


def primary_names(results: Results, known: Mapping[str, Metric]) -> list[str]:
    """Name the primary metrics without their parts, which needs no table of a run."""
    keys = [find_name(text, known, where=results.where("primary")) for text in declared_primary(results)]
    timed = any(run.pending_time_meaningful for run in results.finished)
    defaults = [*asked_about(results.experiment), *idle_capacity(results), *default_primary([""], timed=timed)]
    return [name for name, _ in keys or defaults]


def named_primary(
    names: Iterable[str], known: Mapping[str, Metric], parts: Mapping[str, Sequence[str]], *, where: str
) -> list[Key]:
    """Resolve the declared family; a metric without a part selects all its parts. Raise InputError for unknown
    names."""
    family: list[Key] = []
    for name in names:
        metric, part = find_name(name, known, where=where)
        if metric not in parts:  # it failed on some run, which is reported in its place
            continue
        _check_part(metric, part, parts[metric], where)
        family += [(metric, one) for one in ([part] if part else parts[metric])]
    return list(dict.fromkeys(family))


def find_name(text: str, known: Mapping[str, Metric], *, where: str) -> Key:
    """Resolve a user's spelling to (metric, part or ""): ``pending_p99``, ``pending p99``, ``imbalance_mean.gpu``, or
    its title. Raise InputError with the nearest name for anything else."""
    text = str(text)  # YAML may have read it as a number
    spoken = spellings(known)
    for name, dot, part in ((text, "", ""), text.partition(".")):
        if plain_name(name) in spoken and (part or not dot):
            metric = spoken[plain_name(name)]
            _check_part(metric, part.strip(), known[metric].parts, where)
            return metric, part.strip()
    guess = nearest(plain_name(text), spoken)
    hint = f"did you mean {spoken[guess]!r}?" if guess else f"metrics: {', '.join(known)}"
    raise InputError(f"there is no metric {text!r}", where=where, hint=hint)


def _check_part(metric: str, part: str, parts: Sequence[str] | None, where: str) -> None:
    """Refuse a part that the metric lacks. ``parts`` is None while only a run can tell."""
    if part and parts is not None and part not in parts:
        hint = f"its parts: {', '.join(parts)}" if any(parts) else f"write {metric!r} without a part"
        raise InputError(f"the metric {metric!r} has no part {part!r} here", where=where, hint=hint)


def spellings(known: Mapping[str, Metric]) -> dict[str, str]:
    """Map the :func:`plain_name` of each metric's title and name to its name."""
    by_title = {plain_name(metric.title): name for name, metric in known.items()}
    return by_title | {plain_name(name): name for name in known}


def plain_name(text: str) -> str:
    """Reduce a user's spelling to lower case and underscores."""
    return re.sub(r"[^a-z0-9]+", "_", text.lower()).strip("_")


def by_pressure(per_run: pd.DataFrame, baseline: str) -> list[str]:
    """Return resources, the most contended first (highest peak allocation of the baseline)."""
    peaks = per_run[(per_run["metric"] == "allocation_max") & (per_run["policy"] == baseline)]
    means = peaks.groupby("part", sort=False)["value"].mean()
    return sorted((str(r) for r in means.index), key=lambda r: (-round(float(means[r]), 6), r))

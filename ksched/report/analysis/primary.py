"""The primary metrics: the small family that decides, corrected together. All other metrics are exploratory.

An experiment declares its family before it is run, ``primary: [scheduled_pods, job_wait_p99, imbalance_mean.gpu]``: a
metric by name, or one part of it after a dot. Testing everything that can be measured would need a correction so
strict that no small experiment shows anything; choosing the family after looking at the results would be no test.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd

from ksched.common.entry_points import is_shipped_module
from ksched.common.result_directory.consent import code_named_by, may_run
from ksched.common.result_directory.moved_files import moved_file
from ksched.errors import InputError, nearest
from ksched.question import Question, TraceTraits, choose_question, workload_of
from ksched.report.analysis.limits import BOUNDS, TOLERANCES, Limit, Limits, limit_table
from ksched.report.analysis.stored_question import earlier_metrics
from ksched.report.data.opening import chosen_keys
from ksched.report.data.results import Results, Run, RunTables
from ksched.report.metrics.fairness import with_slowdown_bound
from ksched.report.metrics.registry import Function, Metric, all_metrics, find_metric, has_shipped_code, is_shipped

Key = tuple[str, str]
"""(metric, part)"""

_REFERENCE = re.compile(r"(?P<reference>(.+\.py|[\w.]+):\w+)(?P<part>\..+)?")


class NamedMetrics(NamedTuple):
    """All metrics of an experiment by name, and those that it asked for, as ``name`` or ``name.part``."""

    known: dict[str, Metric]
    names: tuple[str, ...]


def resolve_metrics(
    listed: Iterable[object],
    named: Iterable[object],
    more: Iterable[Metric | Function] = (),
    *,
    folder: Path | None = None,
    where: Callable[[str], str] = str,
) -> NamedMetrics:
    """Load an experiment's metrics, and resolve those that it names. Every entry point does that here.

    Args:
        listed: The references under its key ``metrics``.
        named: Names, titles or references, each with or without a part.
        more: Further metrics or functions.
        folder: What the files of references are relative to.
        where: Locates the key ``metrics`` or ``primary``, for errors.

    Raises:
        InputError: A metric or part is unknown, or cannot be loaded.
    """
    references = {_identity(str(text), folder): str(text) for text in listed}
    loaded = {key: find_metric(text, base=folder, where=where("metrics")) for key, text in references.items()}
    known = all_metrics([*loaded.values(), *more])
    names = []
    for text in map(str, named):
        if match := _REFERENCE.fullmatch(text):
            metric = loaded.get(_identity(match["reference"], folder))
            metric = metric or find_metric(match["reference"], base=folder, where=where("primary"))
            # A file that is loaded twice gives equal code.
            other = known.get(metric.name, metric)
            if not is_shipped(other) and _code(other) != _code(metric):
                problem = f"there are two metrics called {metric.name!r}"
                raise InputError(problem, where=where("primary"), hint="give one another name")
            known[metric.name] = metric
            text = metric.name + (match["part"] or "")
        names.append(".".join(filter(None, find_name(text, known, where=where("primary")))))
    return NamedMetrics(known, tuple(dict.fromkeys(names)))


def _identity(reference: str, folder: Path | None) -> str:
    """Spell a reference in the same way, whichever path leads to its file."""
    target, _, function = reference.rpartition(":")
    if not target.endswith(".py"):
        return reference
    return f"{os.path.realpath((folder or Path()) / target)}:{function}"


def _code(metric: Metric) -> object:
    return getattr(metric.function, "__code__", None)


def is_reference(text: object) -> bool:
    """Return whether a metric is named by its file or module."""
    return _REFERENCE.fullmatch(str(text)) is not None


def metrics_of(
    results: Results, more: Iterable[Metric | Function] = (), primary: Iterable[str] | None = None, *, where: str = ""
) -> NamedMetrics:
    """Resolve the metrics of some results, with ``more``. The ``primary`` ones default to the experiment's."""
    written = _written(results)
    if skipped_code(results):
        more = list(more)
        available = spellings(all_metrics(more))
        names = [str(text) for text in written["primary"] if not is_reference(text)]
        written = {"metrics": [], "primary": [name for name in names if plain_name(name.split(".")[0]) in available]}
    named = written["primary"] if primary is None else filter(is_reference, written["primary"])
    with code_named_by(results.directory, results._run_code):
        known, declared = resolve_metrics(written["metrics"], named, more, folder=results.origin, where=results.where)
    if primary is None:
        return NamedMetrics(known, declared)
    return resolve_metrics((), primary, own_metrics(known), where=lambda key: where or results.where(key))


def _written(results: Results) -> dict[str, list[object]]:
    written = {key: results.experiment.get(key) or [] for key in ("metrics", "primary")}
    for key, texts in written.items():
        if not isinstance(texts, list):
            raise InputError("expected a list of metrics", where=results.where(key))
    written["metrics"] = [*written["metrics"], *limited_references(results.experiment)]
    return {key: [_relocated(text, results) for text in texts] for key, texts in written.items()}


def limited_references(keys: Mapping[str, Any]) -> list[str]:
    """List the references of the metrics that an experiment's limits name by their file or module."""
    texts = (text for key in (TOLERANCES, BOUNDS) for text in keys.get(key) or ())
    return references_in(texts)


def references_in(texts: Iterable[object]) -> list[str]:
    """List the references among some names of metrics, without their parts."""
    matches = (_REFERENCE.fullmatch(str(text)) for text in texts)
    return list(dict.fromkeys(match["reference"] for match in matches if match))


def limits_of(results: Results, known: Mapping[str, Metric]) -> Limits:
    """Build the table of limits of some results. A limit whose metric is not available stays, and is never met."""

    def resolve(text: str, key: str) -> tuple[Metric, str]:
        try:
            with code_named_by(results.directory, results._run_code):
                named = [_relocated(text, results)]
                metrics, (name,) = resolve_metrics((), named, own_metrics(known), folder=results.origin)
        except InputError:
            return Metric(text, text, "", "lower", _unavailable, term=text), ""
        metric, _, part = name.partition(".")
        return metrics[metric], part

    def labelled(rows: tuple[Limit, ...]) -> tuple[Limit, ...]:
        return tuple(row._replace(metric=with_slowdown_bound(row.metric, results.finished)) for row in rows)

    limits = limit_table(results.experiment, known, resolve)
    return limits._replace(rows=labelled(limits.rows), stated=labelled(limits.stated))


def _unavailable(run: RunTables) -> float:
    raise LookupError("its code is not available")


def _relocated(text: object, results: Results) -> object:
    """Point a reference at its file's new place, if that was moved with the results."""
    name, suffix, function = str(text).rpartition(".py:")
    if not suffix:
        return text
    file = moved_file(results.origin / f"{name}.py", results.directory)
    return text if file is None else f"{file}:{function}"


def skipped_code(results: Results) -> list[str]:
    """Name the files and modules of the custom metrics that some results declare, if these may not run."""
    written = _written(results)
    code = []
    for reference in (*written["metrics"], *references_in(written["primary"])):
        target = str(reference).rpartition(":")[0]
        if target.endswith(".py"):
            code.append(os.path.abspath(results.origin / target))
        elif target and not is_shipped_module(target):
            code.append(f"the module {target}")
    if not code or may_run(results.directory, results._run_code):
        return []
    return list(dict.fromkeys(code))


def own_metrics(known: Mapping[str, Metric]) -> list[Metric]:
    """Select the metrics that are neither built in nor installed."""
    installed = {metric.function for metric in all_metrics().values()}
    return [metric for metric in known.values() if metric.function not in installed]


def added_metrics(results: Results, known: Mapping[str, Metric]) -> list[Metric]:
    """Select the user's own metrics, and the installed ones that the experiment lists under ``metrics``."""
    listed = results.experiment.get("metrics") or ()
    if not listed and all(map(has_shipped_code, known.values())):  # this saves loading the installed ones
        return []
    own = {metric.name for metric in own_metrics(known)}
    return [metric for metric in known.values() if metric.name in own or _module_reference(metric) in listed]


def _module_reference(metric: Metric) -> str:
    function = metric.function
    return f"{getattr(function, '__module__', '')}:{getattr(function, '__name__', '')}"


def chosen_metrics(results: Results) -> tuple[str, ...]:
    """Return the experiment's primary metrics if ksched chose them, and otherwise none."""
    if "primary" in chosen_keys(results.plan):
        return tuple(results.experiment.get("primary") or results.plan.get("asks", ()))
    return ()


def question_of(results: Results, metrics: NamedMetrics, waiting_share: float = 1.0) -> Question:
    """Return the question that some results answer."""
    runs = results.finished
    # Releases up to 0.8 stored no traits, but they had a table of their own for a cluster's snapshot.
    earlier = {
        "own_metric": results.plan.get("own_metric", ""),
        "is_cluster": all("node_replicas" in run.counts for run in runs),
    }
    traits = TraceTraits(**results.plan.get("traits", earlier))
    configs = [{**run.config, "replay": {**run.config.get("replay", {}), "mode": _mode(run)}} for run in runs]
    workload = workload_of(traits, configs, results.experiment, waiting_share)
    stored = results.plan["asks"] if "asks" in results.plan else earlier_metrics(workload)
    return choose_question(metrics.names, workload, metrics.known, stored)


def _mode(run: Run) -> str:
    return "timestamp" if run.pending_time_meaningful else str(run.trace.get("mode"))


def keys_of(texts: Iterable[str], resource: str = "") -> list[Key]:
    """Split texts such as ``imbalance_mean.cpu``, in which ``{resource}`` stands for the given one."""
    parts = (text.replace("{resource}", resource).partition(".") for text in texts)
    return [(name, part) for name, _, part in parts]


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
    # A known name that is followed by several words is a better guess than a similar spelling.
    prefixes = [name for name in known if re.match(rf"{re.escape(name)}_\w+_\w+_", plain_name(text))]
    guess = max(prefixes, key=len, default=None) or nearest(plain_name(text), spoken)
    hint = f"did you mean {spoken[guess]!r}?" if guess else f"metrics: {', '.join(known)}"
    raise InputError(f"there is no metric {text!r}", where=where, hint=hint)


def _check_part(metric: str, part: str, parts: Sequence[str] | None, where: str) -> None:
    """Refuse a part that the metric lacks. ``parts`` is None while only a run can tell."""
    if part and parts is not None and part not in parts:
        hint = f"its parts: {', '.join(parts)}" if any(parts) else f"write {metric!r} without a part"
        raise InputError(f"the metric {metric!r} has no part {part!r} here", where=where, hint=hint)


def spellings(known: Mapping[str, Metric]) -> dict[str, str]:
    """Map the :func:`plain_name` of each metric's term, title and name to its name."""
    terms = {name: metric.term for name, metric in known.items() if metric.term}
    by_term = {plain_name(term): name for name, term in terms.items() if "{part}" not in term}
    by_title = {plain_name(metric.title): name for name, metric in known.items()}
    return by_term | by_title | {plain_name(name): name for name in known}


def plain_name(text: str) -> str:
    """Reduce a user's spelling to lower case and underscores."""
    return re.sub(r"[^a-z0-9]+", "_", text.lower()).strip("_")


def by_pressure(per_run: pd.DataFrame, baseline: str) -> list[str]:
    """Return resources, the most contended first (highest peak allocation of the baseline)."""
    peaks = per_run[(per_run["metric"] == "allocation_max") & (per_run["policy"] == baseline)]
    means = peaks.groupby("part", sort=False)["value"].mean()
    return sorted((str(r) for r in means.index), key=lambda r: (-round(float(means[r]), 6), r))

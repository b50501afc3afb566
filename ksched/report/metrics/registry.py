"""Define and look up metrics.

A metric is a function of the tables of one run (:class:`~ksched.report.RunTables`). It returns one number, or
a mapping from a part (a resource, a reason) to a number. In place of a number, it may return a value for each job, or
for some jobs, which is averaged. NaN means "not defined for this run" and is never compared::

    @metric("gpu_waste", title="GPU waste", unit="%", better="lower")
    def gpu_waste(run):
        "Share of GPU capacity that ..."
        return ...

The decorator only says how the numbers are to be read; a plain function is a metric too, named like the function. A
metric is found like a plugin: by the entry point group ``ksched.metrics``, or as ``module:function`` or
``path/to/file.py:function`` under ``metrics:`` in the experiment file or after ``--metric``. A notebook passes it to
``compare(results, metrics=[...])``. No simulation has to be run again.

Units: ``pods``, ``jobs``, ``nodes``, ``groups``, ``s`` and ``%`` (0 to 100; differences of it are percentage points).
"""

from __future__ import annotations

import importlib
import importlib.util
import inspect
import math
import pkgutil
import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any, Literal, NamedTuple, SupportsIndex, TypeVar, get_args

import numpy as np
import numpy.typing as npt
import pandas as pd
from pandas.api.types import is_list_like

from ksched.common import features
from ksched.common.entry_points import installed, is_shipped_module
from ksched.common.foreign_code import require_consent
from ksched.common.import_options import undeclared_time
from ksched.common.nouns import did_you_mean
from ksched.common.user_frames import guard_exit
from ksched.errors import InputError, PluginError
from ksched.question import Replicates, TopicName
from ksched.report.data.results import RunTables, TablesWithOwnColumns
from ksched.report.metrics.needs import Need

Better = Literal["lower", "higher", "none"]
Covers = Literal["jobs", "run", "arrivals", "total"]
MetricValue = float | Mapping[str, float]
Function = Callable[[RunTables], MetricValue]
ENTRY_POINT_GROUP = "ksched.metrics"
T = TypeVar("T")

COUNTED = ("pods", "jobs", "nodes", "groups")
"""Countable units ("fewer", not "less"), printed without a unit suffix."""
_KEYS_OF_JOBS = frozenset({"job", "workload", "replica", "pod"})
"""The columns that name a job, or one of its pods."""
RESOURCE_NAMES = {"cpu": "CPU", "memory": "memory", "gpu": "GPU"}
"""Display names of resources."""


class JobMeans(dict[str, float]):
    """The values of a metric whose function returned a value for each job. Such means are tested like waits."""


class Bound(NamedTuple):
    """A value that no policy can beat with the same work: what it is, and the function that computes it for a run."""

    meaning: str
    function: Function


class Guardrail(NamedTuple):
    """A row of the summary table, which is shown whether it improves or gets worse.

    Attributes:
        metrics: Alternatives, as ``name`` or ``name.part``. The row has the first that is defined.
        requires: A metric without which the row is left out.
        needs_baseline: Whether the row is left out if the baseline has no value.
        neutral: The row is left out if every policy has this value.
    """

    metrics: tuple[str, ...]
    requires: str = ""
    needs_baseline: bool = False
    neutral: float = 0.0


@dataclass(frozen=True)
class Metric:
    """A named function of one run, with descriptive metadata.

    Its attributes are the arguments of :func:`metric`, and those below.

    Attributes:
        function: The function that computes it.
        meaning: That function's docstring, as one paragraph.
        part_units: The unit of each part, if the parts differ in their units.
        total: For a built-in mean of nodes, the metric with its total. A summary shows that unless a time is stated.

    Examples:
        >>> run = ksched.report.RunTables(ksched.open_results("results/example").finished[0])
        >>> ksched.report.all_metrics()["nodes_used"](run)
        {'': 6.0}
    """

    name: str
    title: str
    unit: str
    better: Better
    function: Function = field(repr=False)
    parts_default: float = math.nan
    common: str | None = None
    whole_jobs: bool = False
    meaning: str = ""
    parts: tuple[str, ...] | None = None
    covers: Covers = "jobs"
    term: str = ""
    topic: TopicName = "other"
    tested_by: Replicates = "draws"
    is_plural: bool = False
    beside: tuple[str, ...] = ()
    needs: tuple[Need, ...] = field(default=(), repr=False)
    bound: Bound | None = field(default=None, repr=False)
    recorded: Function | None = field(default=None, repr=False)
    part_units: Mapping[str, str] = field(default_factory=dict, repr=False, hash=False)
    allowance: Callable[[RunTables], float] | None = field(default=None, repr=False)
    by_service: Callable[[RunTables], Mapping[str, float]] | None = field(default=None, repr=False)
    total: str = field(default="", repr=False)

    def __post_init__(self) -> None:
        for name, kind in {"covers": Covers, "better": Better, "topic": TopicName, "tested_by": Replicates}.items():
            if getattr(self, name) not in get_args(kind):
                problem = f"{name}={getattr(self, name)!r} is none of {', '.join(get_args(kind))}"
                raise InputError(problem, where=f"metric {self.name!r}")
        if not self.meaning:
            object.__setattr__(self, "meaning", " ".join((inspect.getdoc(self.function) or "").split()))

    def __eq__(self, other: object) -> bool:
        """Compare as dictionaries do, in which one NaN equals itself. From Python 3.13, a dataclass's does not."""
        return isinstance(other, Metric) and vars(self) == vars(other)

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        """Pickle one of ksched's by reference. Its function is a closure, or the decorator has taken its name."""
        if has_shipped_code(self):
            module, name = self.function.__module__, self.function.__name__
            if getattr(sys.modules[module], name, None) is self:
                return pkgutil.resolve_name, (f"{module}:{name}",)
            if unaltered_names([self]):
                return _shipped_metric, (self.name,)
        return super().__reduce_ex__(protocol)

    def label(self, part: str) -> str:
        """Return the title of one part: "Imbalance, mean: GPU"."""
        return f"{self.title}: {RESOURCE_NAMES.get(part, part)}" if part else self.title

    def unit_of(self, part: str) -> str:
        """Return the unit of one part."""
        return self.part_units.get(part, self.unit)

    def noun(self, part: str = "") -> str:
        """Name one part in a sentence: "CPU load imbalance". Without a term, "Waste, mean" becomes "mean waste"."""
        part_name = RESOURCE_NAMES.get(part, part)
        if self.term:
            return " ".join(self.term.replace("{part}", part_name).replace("()", "").split())
        subject, _, kind = self.title.partition(", ")
        if not subject[:2].isupper():
            subject = subject[:1].lower() + subject[1:]
        text = f"{kind} {subject}".strip()
        if not part:
            return text
        return f"{text} of {part_name}" if part in RESOURCE_NAMES else f"{text} ({part})"

    def heading(self, part: str = "") -> str:
        """Name one part in a heading."""
        noun = self.noun(part)
        return noun[:1].upper() + noun[1:]

    def __call__(self, run: RunTables) -> dict[str, float]:
        """Compute the values by part; a plain number has the part ''.

        Raises:
            PluginError: The function raised, or returned something other than finite numbers or NaN.
        """
        try:
            outcome = self.function(self._tables(run).measured)
            values = outcome if isinstance(outcome, Mapping) else {"": outcome}
            found = {str(part): _mean_of(value) for part, value in values.items()}
        except InputError:
            raise
        except (Exception, SystemExit) as error:
            for header in run.run.facts.get("undeclared_times", ()):  # the tables lack these
                if f"'{header}'" in str(error):
                    raise undeclared_time(header) from None
            raise self._failure(run, f"{type(error).__name__}: {error}") from error
        if any(math.isinf(value) for value in found.values()):
            raise self._failure(run, "it returned an infinite number")
        return JobMeans(found) if any(map(is_list_like, values.values())) else found

    def defined(self, run: RunTables) -> dict[str, float]:
        """Compute the values by part, without those that are NaN."""
        return {part: value for part, value in self(run).items() if not math.isnan(value)}

    def _tables(self, run: RunTables) -> RunTables:
        """Add the columns of the user's tables for a user's function, and for no other."""
        hidden: Collection[str] = ()
        if isinstance(run, TablesWithOwnColumns):
            hidden = run.hidden
            run = run.plain
        has_own_columns = "job_columns" in run.run.counts or "node_columns" in run.run.counts
        if has_own_columns and not has_shipped_code(self):
            return TablesWithOwnColumns(run, hidden)
        return run

    def _failure(self, run: RunTables, problem: str) -> PluginError:
        return PluginError(
            f"metric {self.name!r} failed: {problem}",
            where=f"run {run.run.run_id}",
            hint="a metric takes a run's tables and returns a number, a value for each job, or a mapping of these",
        )


def _mean_of(value: Any) -> float:
    """Return a number, or the mean of those of some jobs' values that are not missing."""
    if not is_list_like(value):
        return float(value)
    if np.ndim(value) != 1:
        raise TypeError("expected one value for each job, such as a column of run.jobs")
    values = pd.Series(value)
    groups = [str(name) for name in values.index.names if name is not None]
    # A mean of groups is no mean over jobs, and a test on periods would not hold for it.
    if groups and _KEYS_OF_JOBS.isdisjoint(groups):
        problem = f"it returned a value for each {' and '.join(groups)}"
        raise TypeError(f"{problem}; add .to_dict() for a part for each, or .mean() for one number")
    return float(values.astype("Float64").astype("float64").mean())


def metric(
    name: str,
    *,
    title: str,
    unit: str,
    better: Better = "none",
    parts_default: float = math.nan,
    common: str | None = None,
    whole_jobs: bool = False,
    parts: tuple[str, ...] | None = None,
    covers: Covers = "jobs",
    term: str = "",
    topic: TopicName = "other",
    tested_by: Replicates = "draws",
    is_plural: bool = False,
    beside: tuple[str, ...] = (),
    needs: tuple[Need, ...] = (),
    bound: Bound | None = None,
    recorded: Function | None = None,
    allowance: Callable[[RunTables], float] | None = None,
    by_service: Callable[[RunTables], Mapping[str, float]] | None = None,
) -> Callable[[Function], Metric]:
    """Declare a function of one run's tables as a :class:`Metric`, without registering it globally.

    Args:
        name: Its key in tables and experiment files.
        title: Its name in reports.
        unit: The unit of its values.
        better: "higher", "lower", or "none" for a descriptive metric.
        parts_default: The value of a part that the function does not return for a run, such as 0 for a count.
        common: A time column of ``pods``. Two policies are compared on the replicas that have it under both.
        whole_jobs: Whether to compare only jobs whose every replica has that time. ``common`` may then also be a
            column of ``jobs``.
        parts: All parts that the function can return. A request for another one is then refused before any run.
        covers: What the value describes: "jobs"; the state of the cluster as a mean or peak over the "run"; the nodes
            that the "arrivals" need; or another "total". A gain in the last three has a limit on slowdown.
        term: Its name in a sentence, in which ``{part}`` stands for the part. By default it is made from the title.
        topic: The metric's category, which selects the baseline, the usual rival and the main figure: "waits",
            "fill", "placement" (nodes in use), "preferences", "cost", "snapshot", "overload" or "other".
        tested_by: The replicates that test it on a recorded trace. A mean over jobs gets "periods" by itself.
            Otherwise choose these or "separate_periods" only if their false positive rate has been measured for it.
        is_plural: Whether a share is of countable things, so that a policy has "fewer" of them.
        beside: Related metrics. If it is the primary metric, the summary table also has the first of them.
        needs: What an experiment needs for it to have a value. Meant for built-in metrics.
        bound: A value that no policy can beat.
        recorded: The function that measures it in the cluster's own record.
        allowance: The tolerance of a risk metric: how far a policy may exceed the baseline's run and still win.
        by_service: For a risk metric whose tolerance applies to each service: the values that are not zero.

    Returns:
        A decorator for a function that takes :class:`RunTables` and returns a number, a value for each job, or a
        mapping from parts to these. The values of jobs are averaged, and tested like waits.

    Raises:
        InputError: ``better``, ``covers``, ``topic`` or ``tested_by`` is invalid.

    Examples:
        >>> @ksched.report.metric("used", title="Nodes used", unit="nodes", better="lower")
        ... def used(run):
        ...     return run.pods["node"].nunique()
        >>> ksched.results("results/example", metrics=[used])["used"].tolist()
        [6.0, 5.0]
    """

    def decorate(function: Function) -> Metric:
        return Metric(
            name,
            title,
            unit,
            better,
            function,
            parts_default,
            common,
            whole_jobs,
            parts=parts,
            covers=covers,
            term=term,
            topic=topic,
            tested_by=tested_by,
            is_plural=is_plural,
            beside=beside,
            needs=needs,
            bound=bound,
            recorded=recorded,
            allowance=allowance,
            by_service=by_service,
        )

    return decorate


def all_metrics(extra: Iterable[Metric | Function] = ()) -> dict[str, Metric]:
    """Collect the built-in and installed metrics.

    Args:
        extra: Metrics or functions to add. One with the name of a built-in metric replaces it.

    Returns:
        The metrics by name.

    Raises:
        InputError: Two of your metrics have the same name, or an installed one cannot be loaded.

    Examples:
        >>> ksched.report.all_metrics()["job_wait_mean"].unit
        's'
    """
    found: dict[str, Metric] = {}
    for entry in sorted(installed(ENTRY_POINT_GROUP), key=lambda entry: (entry.name, entry.value)):
        location = f"entry point {entry.name} = {entry.value} of the group {ENTRY_POINT_GROUP}"
        given = _load(entry.load, location)
        resolved = metric_of(given, location)
        # An undecorated function takes its registered name.
        _add(found, resolved if resolved is given else replace(resolved, name=entry.name), location)
    for given in extra:
        _add(found, metric_of(given, "metrics"), "metrics")
    # Otherwise each new built-in metric would break the programs that already use its name.
    return {**shipped_metrics(), **found}


@cache
def shipped_metrics() -> Mapping[str, Metric]:
    """Collect the metrics of the core and of the features, by name."""
    from ksched.report.metrics.outcomes import BUILT_IN

    found = {built_in.name: built_in for built_in in BUILT_IN}
    for module in features.modules("report"):
        for one in module.METRICS:
            _add(found, one, module.__name__)
    return {name: _with_known_parts(shipped) for name, shipped in found.items()}


def _shipped_metric(name: str) -> Metric:
    return shipped_metrics()[name]


def without_code(metric: Metric) -> Metric:
    """Return a metric that can be pickled and described, but not computed."""
    stubs: dict[str, Any] = {}
    for name in ("function", "recorded", "allowance", "by_service"):
        if getattr(metric, name) is not None:
            stubs[name] = _missing_code
    return replace(metric, needs=(), bound=None, **stubs)


def _missing_code(run: RunTables) -> float:
    raise InputError("a pickled summary has no code of its metrics", hint="take them from ksched.report.all_metrics()")


def part_value(metric: Metric, values: Mapping[str, float], part: str) -> float:
    """Select a part of one run's values. A pool or a reason that only other runs have gets the metric's default."""
    if metric.needs and not values:  # the run lacks what the metric needs
        return math.nan
    return values.get(part, metric.parts_default)


def part_of(value: MetricValue, part: str) -> float:
    """Select one part of what a metric's function has returned; NaN if it lacks that."""
    return value.get(part, math.nan) if isinstance(value, Mapping) else value


def is_shipped(metric: Metric) -> bool:
    """Return whether a metric's name has its built-in meaning. A user's metric may have taken the name."""
    shipped = shipped_metrics().get(metric.name)
    return shipped is not None and shipped.function is metric.function


def has_shipped_code(metric: Metric) -> bool:
    """Return whether a metric's function is ksched's own code, like those of built-in metrics and limits."""
    function = metric.function
    # functools.wraps gives a wrapper the module of the function within, so both have to be ksched's.
    stated_module = getattr(function, "__module__", None) or ""
    defining_module = getattr(function, "__globals__", {}).get("__name__", "")
    return is_shipped_module(stated_module) and is_shipped_module(defining_module)


def unaltered_names(metrics: Iterable[Metric]) -> frozenset[str]:
    """Name the metrics that are ksched's in every attribute, and so run none of the user's code."""
    shipped = shipped_metrics()
    return frozenset(one.name for one in metrics if one == shipped.get(one.name))


def _with_known_parts(shipped: Metric) -> Metric:
    """Mark a shipped metric that is one number. Its annotation is checked by mypy, unlike that of a user's metric."""
    if shipped.function.__annotations__.get("return") == "float":
        return replace(shipped, parts=())
    return shipped


def find_metric(reference: str, *, base: Path | None = None, where: str | None = None) -> Metric:
    """Load a metric by reference.

    Args:
        reference: ``module:function`` or ``path/to/file.py:function``.
        base: The folder that a file is relative to; by default the working directory.
        where: The origin of the reference, for error messages.

    Returns:
        The metric.

    Raises:
        InputError: The module, file or function does not exist.

    Examples:
        >>> with open("mine.py", "w") as file:
        ...     print("def pods(run): return len(run.pods)", file=file)
        >>> ksched.report.find_metric("mine.py:pods").name
        'pods'
    """
    target, colon, attribute = reference.rpartition(":")
    if not colon or not target:
        raise InputError(
            f"{reference!r} names no metric", where=where, hint="write module:function or path/to/file.py:function"
        )
    if target.endswith(".py") or not is_shipped_module(target):
        require_consent(target)
    if target.endswith(".py"):
        path = ((base or Path.cwd()) / target).resolve()
        if not path.is_file():
            raise InputError(f"the file {target!r} does not exist", where=where, hint=f"looked for {path}")
        module: ModuleType = _load(lambda: _module(path), where or str(path))
    else:
        module = _load(lambda: importlib.import_module(target), where or reference)
    if not hasattr(module, attribute):
        hint = did_you_mean(attribute, [name for name, value in vars(module).items() if callable(value)])
        raise InputError(f"{target} has no function {attribute!r}", where=where, hint=hint)
    return metric_of(getattr(module, attribute), where or reference)


def _module(path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(f"ksched_user_metric_{path.stem}", path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def _load(load: Callable[[], T], where: str) -> T:
    guard_exit()
    try:
        return load()
    except (Exception, SystemExit) as error:
        raise InputError(f"cannot load the metric: {type(error).__name__}: {error}", where=where) from error


def metric_of(given: object, where: str) -> Metric:
    """Wrap a plain function as a metric with its name and no direction; pass metrics through."""
    guard_exit()
    if isinstance(given, Metric):
        return given
    if not inspect.isroutine(given):
        raise InputError(
            f"{given!r} is no metric",
            where=where,
            hint="a metric is a function of a run's tables, better still decorated with @ksched.report.metric(...)",
        )
    name = given.__name__
    return Metric(name, name.replace("_", " ").capitalize(), "", "none", given)


def _add(found: dict[str, Metric], resolved: Metric, where: str) -> None:
    if resolved.name in found:
        raise InputError(f"there are two metrics called {resolved.name!r}", where=where, hint="give one another name")
    found[resolved.name] = resolved


def percentile(values: npt.ArrayLike, percent: float) -> float:
    """Return what ``np.percentile`` does, without its fixed cost, which a comparison pays dozens of times a run."""
    ordered = np.sort(values)
    if np.isnan(ordered[-1]):
        return math.nan
    index, weight = divmod((len(ordered) - 1) * (percent / 100), 1)
    below = float(ordered[int(index)])
    above = float(ordered[min(int(index) + 1, len(ordered) - 1)])
    # Interpolate from the nearer value, so that the rounding is NumPy's.
    if weight < 0.5:
        return below + (above - below) * weight
    return above - (above - below) * (1 - weight)


REDUCED: dict[str, tuple[str, Callable[[Any], float]]] = {
    "mean": ("Mean", lambda values: float(values.mean())),
    "p50": ("Median", lambda values: percentile(values, 50)),
    "p95": ("95th percentile", lambda values: percentile(values, 95)),
    "p99": ("99th percentile", lambda values: percentile(values, 99)),
}
"""Metric name suffix -> its display name and the function that reduces a non-empty sample."""

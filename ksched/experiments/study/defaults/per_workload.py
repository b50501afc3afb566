"""Choose the model for each workload of a study by itself, and express the result as the keys of one experiment."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

import numpy as np

from ksched.common import slowdown_bound
from ksched.common.accounting.arrays import US_PER_S
from ksched.common.documents import merge, validated
from ksched.errors import InputError
from ksched.experiments.expand import TABLE_SELECTOR, Fragment, expand_first_seed
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.study.defaults.model import BANDWIDTH, ESTIMATES, START, choose_model
from ksched.experiments.study.draft import Explained, Setting, Step, nested
from ksched.experiments.study.flags import advice
from ksched.experiments.study.given_trace import GivenTrace
from ksched.experiments.table_replicates import listed_tables
from ksched.experiments.workloads import TraceFragment, Workloads
from ksched.tables.arrays import Int64Array

Selector = Mapping[str, str]
"""Values of axes, and the file of a table that is one of several."""


class Model(NamedTuple):
    """What was chosen for the workloads of a study.

    Attributes:
        steps: The keys, and the messages about them.
        shares_with_limits: For each workload whose estimates were chosen, the share of its jobs with a time limit.
        keeps_services: Whether a table of services was chosen to start on its recorded nodes.
    """

    steps: list[Step]
    shares_with_limits: list[float]
    keeps_services: bool

    def chose(self, key: str) -> bool:
        """Return whether a key, such as ``autoscaling.scaler``, was chosen for some workload."""
        choices = [step for step in self.steps if isinstance(step, Setting | Explained)]
        return any(choice.key.removeprefix("cluster.") == key for choice in choices)


def choose_models(given: Experiment, workloads: Workloads) -> Model:
    """Choose the model of each pair of a trace and a cluster that an experiment has."""
    clusters_by_trace: dict[str, list[tuple[Selector, Fragment]]] = {}
    traces = {}
    cells: list[tuple[Selector, str]] = []
    workloads_with: defaultdict[str, set[str]] = defaultdict(set)
    for cell in expand_first_seed(given):
        axes = {axis: value for axis, value in cell.axes.items() if axis != SEED}
        cells.append((axes, repr(cell.trace.data)))
        for table, trace in _tables_of(cell.trace):
            traces[repr(trace.data)] = trace
            clusters_by_trace.setdefault(repr(trace.data), []).append((axes | table, cell.cluster))
            workloads_with[repr(trace.data)].add(repr(cell.trace.data))

    chosen: list[tuple[Selector, list[Setting]]] = []
    shares = []
    keeps_services = False
    run_times_us: defaultdict[str, list[Int64Array]] = defaultdict(list)
    for key, clusters in clusters_by_trace.items():
        workload = None
        with suppress(InputError):  # the plan reports it, unless --only leaves it out
            workload = GivenTrace(clusters[0][0]["trace"], [traces[key]], workloads, given)
        if workload is None:
            continue
        distinct = {repr(cluster.data): cluster for _, cluster in clusters}
        models = {text: choose_model(workload, cluster) for text, cluster in distinct.items()}
        chosen += [(selector, models[repr(cluster.data)]) for selector, cluster in clusters]
        keys = {setting.key for settings in models.values() for setting in settings}
        if ESTIMATES in keys:
            shares.append(workload.share_with_limits)
        keeps_services |= START in keys and workload.traits.has_placed_services
        if workload.is_timed and given.document.data.get(slowdown_bound.KEY) is None:
            for name in workloads_with[key]:
                run_times_us[name].append(workload.run_times_us())

    # The tables that are the replicates of one workload share its bound, or their values could not be averaged.
    bounds = {name: _choose_slowdown_bound(np.concatenate(tables)) for name, tables in run_times_us.items()}
    chosen_bounds = [(axes, bounds[name]) for axes, name in cells if name in bounds]
    return Model(list(_as_steps(given, chosen, chosen_bounds)), shares, keeps_services)


def _choose_slowdown_bound(run_times_us: Int64Array) -> list[Setting]:
    """Lower the bound if the usual one would hide the slowdown of most jobs."""
    if not len(run_times_us):
        return []
    median_s = float(np.median(run_times_us)) / US_PER_S
    bound_s = slowdown_bound.suitable_bound_s(median_s)
    if bound_s == slowdown_bound.USUAL_BOUND_S:
        return []
    written = slowdown_bound.bound_text(bound_s).replace(" ", "")
    return [Setting(slowdown_bound.KEY, written, f"most jobs take less than {slowdown_bound.USUAL_BOUND_S} s")]


def _tables_of(trace: Fragment) -> Iterator[tuple[dict[str, str], Fragment]]:
    """Yield each table that a fragment lists, with what selects it; or else the fragment itself."""
    files = listed_tables(trace.data)
    if not files:
        yield {}, trace
    for file in files:
        yield {TABLE_SELECTOR: file}, trace.with_keys(validated(TraceFragment, trace).keys_of_table(file))


def _as_steps(given: Experiment, *topics: list[tuple[Selector, list[Setting]]]) -> Iterator[Step]:
    """Set what all workloads share in the usual keys, and the rest under ``only_for``, with entries for each topic."""
    entries: list[dict[str, Any]] = []
    for chosen in topics:
        steps, own_entries = _split_shared(given, chosen)
        yield from steps
        entries += own_entries
    if entries:
        yield Setting("only_for", [*given.document.data.get("only_for", ()), *entries], None)


def _split_shared(
    given: Experiment, chosen: list[tuple[Selector, list[Setting]]]
) -> tuple[list[Step], list[dict[str, Any]]]:
    """Return the steps for what all workloads share, and the entries of ``only_for`` for the rest."""
    steps: list[Step] = []
    distinct = {repr(setting): setting for _, settings in chosen for setting in settings}
    shared = [setting for setting in distinct.values() if all(setting in settings for _, settings in chosen)]
    for setting in distinct.values():
        if setting in shared:
            steps.append(setting._replace(key=_as_user_writes(given, setting.key)))
        else:
            steps.append(Explained(setting.key, setting.value, f"only for some workloads: {setting.reason}"))
    if any(setting.key == BANDWIDTH for setting in distinct.values()):
        option = advice(given, f"--set {BANDWIDTH}=BYTES", BANDWIDTH)
        assumption = "each node is assumed to pull images at 125 MB/s (1 Gbit/s), and to start with none"
        steps.append(f"{assumption}; {option} sets the rate")

    own = [(selector, [one for one in settings if one not in shared]) for selector, settings in chosen]
    entries = {}
    for selector, settings in _with_fewest_axes(own):
        if settings:
            entries[repr(selector)] = {"where": selector, **_as_keys(settings)}
    return steps, list(entries.values())


def _as_user_writes(given: Experiment, key: str) -> str:
    """Put the key of a feature at the top level if the user has its other keys there."""
    within_cluster = key.removeprefix("cluster.")
    feature, _, option = within_cluster.partition(".")
    axis = given.axes.get(feature)
    is_at_top = within_cluster != key and bool(option) and axis is not None and axis.target == feature
    return within_cluster if is_at_top else key


def _with_fewest_axes(chosen: list[tuple[Selector, list[Setting]]]) -> list[tuple[Selector, list[Setting]]]:
    """Drop each axis from the selectors on which the settings do not depend."""
    for name in dict.fromkeys(name for selector, _ in chosen for name in selector):
        fewer = [({axis: value for axis, value in selector.items() if axis != name}, own) for selector, own in chosen]
        by_selector = {repr(selector): settings for selector, settings in fewer}
        if all(by_selector[repr(selector)] == settings for selector, settings in fewer):
            chosen = [(selector, settings) for selector, settings in fewer]
    return chosen


def _as_keys(settings: list[Setting]) -> dict[str, Any]:
    keys: dict[str, Any] = {}
    for setting in settings:
        # The version is the only setting that has a top-level key of its own.
        key = f"cluster.{setting.key}" if setting.key == "kubernetes" else setting.key
        keys = merge(keys, nested(key.split("."), setting.value))
    return keys

"""A trace as the user named it, with what the defaults have to know of it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cache, cached_property
from typing import Any

import numpy as np

from ksched.common.documents import validated
from ksched.errors import InputError
from ksched.experiments.expand import Fragment
from ksched.experiments.file import Experiment
from ksched.experiments.workloads import TraceFragment, Workloads, study_traits
from ksched.runs.policies import ClusterTraits
from ksched.tables.arrays import Int64Array
from ksched.traces.analysis.load import capacities, requests
from ksched.traces.edit.prices import priced
from ksched.traces.edit.rollouts import has_rollouts
from ksched.traces.kubernetes.recorded import is_cluster, require_nodes
from ksched.traces.named.named_workloads import is_named_workload
from ksched.traces.replaying.submission_order import lacks_arrival_times
from ksched.traces.replicates import own_cells, suggest_replicates
from ksched.traces.times import services
from ksched.traces.trace import Trace, column, valid, workload_rows


class GivenTrace:
    """One value of the axis ``trace``. If other axes change it, its first variant stands for all.

    Attributes:
        trace: Its tables, after the edits.
        mode: Its replay mode; "" if another axis varies that.
        keys: Its first variant, without the key ``replicates``.
        highest_load: The greatest factor on its arrival rate.
        own_cells: The ``replicates`` of a named workload that has cells; otherwise None.
        suggest_replicates: :func:`ksched.traces.replicates.suggest_replicates` for this trace.
    """

    def __init__(self, name: str, fragments: list[Fragment], workloads: Workloads, experiment: Experiment) -> None:
        self.name = name
        self._fragments = fragments
        variants = [validated(TraceFragment, one.with_keys({"replicates": None})) for one in fragments]
        self.keys = variants[0]
        self.highest_load = max(variant.edit.load or 1 for variant in variants)
        source = workloads.unedited(self.keys, fragments[0].where())
        try:
            self.trace = workloads.edited(self.keys)
        except InputError:
            if experiment.prices and not self.keys.edits(experiment.folder).node_sources():
                _check_prices(source, self.keys.edit.located(experiment.folder).prices, experiment)
            raise
        self.traits = study_traits(self.trace)
        self.is_generated = source.manifest.generator is not None
        self.has_rollouts = bool(has_rollouts(source.workloads).any())
        modes = {variant.replay.mode_for(self.trace.manifest.replay_mode) for variant in variants}
        self.mode = modes.pop() if len(modes) == 1 else ""
        if self.mode == "snapshot" and is_cluster(self.trace):
            require_nodes(self.trace)
        self.cluster = ClusterTraits.of_trace(self.trace).in_replay({"mode": self.mode, "gpus": self.keys.replay.gpus})
        # A generator draws first, and the edits follow.
        sampled = source if self.is_generated else self.trace
        self.own_cells = own_cells(sampled)
        self.suggest_replicates = cache(lambda draws, method: suggest_replicates(sampled, draws, method=method))

    @property
    def is_timed(self) -> bool:
        """Whether it is replayed by its own clock."""
        return self.mode == "timestamp"

    @property
    def has_tables(self) -> bool:
        """Whether it lists several tables as its replicates. The first stands for all."""
        return len(self.keys.files) > 1

    @cached_property
    def share_with_limits(self) -> float:
        """The share of its jobs that have a time limit. A service needs none."""
        has_limit = valid(self.trace.workloads, "requested_runtime_us")
        is_job = has_limit | ~services(self.trace)
        return float(has_limit.sum() / max(is_job.sum(), 1))

    def run_times_us(self) -> Int64Array:
        """Return the run time of each job that has one: that of its longest pod."""
        has_run_time = valid(self.trace.pods, "run_us")
        longest = np.zeros(len(self.trace.workloads), dtype=np.int64)
        np.maximum.at(longest, workload_rows(self.trace)[has_run_time], column(self.trace.pods, "run_us")[has_run_time])
        return longest[(longest > 0) & ~services(self.trace)]

    @property
    def is_recorded_batch(self) -> bool:
        """Whether it is a log of jobs that run to completion."""
        if self.is_generated or is_cluster(self.trace) or not self.is_timed:
            return False
        completes = valid(self.trace.pods, "run_us") & ~services(self.trace)[workload_rows(self.trace)]
        return bool(completes.mean() > 0.9)

    @cached_property
    def has_open_order(self) -> bool:
        """Whether neither the trace nor the user determines the order of its workloads."""
        if "given" in self.values("replay.order"):
            return False
        # A named workload has a published order, and each draw of a generator has its own.
        if self.is_generated or is_named_workload(self.trace):
            return False
        return lacks_arrival_times(self.trace, self.mode)

    @property
    def order_draws(self) -> int:
        """The number of draws that the user asked for, if they can only be orders; otherwise 0."""
        match self.values("replicates"):
            case [{"draws": int(count), **others}] if count > 0 and not others and self.has_open_order:
                return 0 if self.has_tables else count
        return 0

    @cached_property
    def filled_resource(self) -> str | None:
        """The resource to fill: GPUs if pods request any, otherwise the one with the highest relative demand."""
        if self.mode != "inflate":
            return None
        if self.keys.replay.resource:
            return self.keys.replay.resource
        capacity = capacities(self.trace)
        demand = {name: asked.sum() / capacity[name] for name, asked in requests(self.trace).items() if capacity[name]}
        if demand.get("gpu"):
            return "gpu"
        return max(demand, key=demand.__getitem__, default="cpu")

    def values(self, key: str) -> list[Any]:
        """List the distinct values that the user gave to a dotted key."""
        return stated_values(self._fragments, key)


def _check_prices(trace: Trace, prices: Mapping[str, float] | str, experiment: Experiment) -> None:
    """Report a mistake in the prices at the key or option that gave them, unless it is in their file."""
    try:
        priced(trace.tables(), prices)
    except InputError as error:
        where = error.where or experiment.document.where(("prices",))
        raise InputError(error.message, where=where, hint=error.hint) from None


def stated_values(fragments: Iterable[Fragment], key: str) -> list[Any]:
    """List the distinct values that some fragments give to a dotted key."""
    values: list[Any] = [fragment.data for fragment in fragments]
    for step in key.split("."):
        values = [value[step] for value in values if isinstance(value, dict) and step in value]
    return list({repr(value): value for value in values}.values())

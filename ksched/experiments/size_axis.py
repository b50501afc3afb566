"""The key ``by_size``, which makes the number of jobs in several tables an axis."""

from __future__ import annotations

from dataclasses import replace

from ksched.common.documents import validated
from ksched.errors import InputError
from ksched.experiments.expand import Fragment, expand_first_seed
from ksched.experiments.file import SEED, Axis, AxisValue, Experiment
from ksched.experiments.table_replicates import SIZE_AXIS
from ksched.experiments.workloads import TraceFragment, Workloads


def with_size_axis(experiment: Experiment, workloads: Workloads) -> Experiment:
    """Add the axis ``jobs`` if the trace asks for it. Each value lists the tables of one size as its replicates."""
    if not _mentions_key(experiment) or _has_size_axis(experiment):
        return experiment
    traces = [cell.trace for cell in expand_first_seed(experiment)]
    first = next((trace for trace in traces if validated(TraceFragment, trace).by_size), None)
    if first is None:
        return experiment
    _check(experiment, first, traces)

    from ksched.traces.analysis.measures import jobs  # it imports pandas

    key = _key_of_tables(first)
    by_size: dict[int, list[str]] = {}
    for table in first.data[key]:
        model = validated(TraceFragment, first.with_keys({key: table}))
        trace = workloads.unedited(model, first.where((key,)))
        by_size.setdefault(len(jobs(trace).submit), []).append(table)

    at = experiment.axes["trace"].values[0].at  # errors in a table point to the trace
    shared = {"propose_for": first.data.get("propose_for", first.data[key])} if key == "jobs" else {}
    values = tuple(AxisValue(str(size), {key: by_size[size], **shared}, at) for size in sorted(by_size))
    # Seed n selects the n-th table of each size.
    most_tables = max(map(len, by_size.values()))
    seeds = experiment.axes[SEED]
    used = tuple(seed for seed in seeds.values if seed.value <= most_tables)
    if not used:
        hint = f"use seeds from 1 to {most_tables}, or leave out the key 'seed'"
        raise InputError("no seed selects a table of any size", where=first.where(("by_size",)), hint=hint)
    axes = {name: axis for name, axis in experiment.axes.items() if name != SEED}
    axes[SIZE_AXIS] = Axis(SIZE_AXIS, "trace", values)
    axes[SEED] = replace(seeds, values=used)
    return replace(experiment, axes=axes)


def _mentions_key(experiment: Experiment) -> bool:
    fragments = [value.value for axis in experiment.axes.values() if axis.target == "trace" for value in axis.values]
    return any("by_size" in fragment for fragment in fragments)


def _has_size_axis(experiment: Experiment) -> bool:
    """Return whether the axis has been added already, as in the experiment of a plan."""
    return SIZE_AXIS in experiment.axes and not experiment.document.has(("axes", SIZE_AXIS))


def _key_of_tables(trace: Fragment) -> str:
    return "jobs" if trace.data.get("jobs") else "path"


def _check(experiment: Experiment, first: Fragment, traces: list[Fragment]) -> None:
    where = first.where(("by_size",))
    key = _key_of_tables(first)
    tables = first.data.get(key)
    if not tables or not isinstance(tables, list):
        hint = "give several job tables, or leave it out"
        raise InputError("an axis of sizes needs a list of tables", where=where, hint=hint)
    if SIZE_AXIS in experiment.axes:
        raise InputError(f"there is an axis {SIZE_AXIS!r} already", where=where, hint="rename that axis")
    for trace in traces:
        if trace.data.get(key) != tables or not trace.data.get("by_size"):
            hint = "list the tables once, and compare other traces in another experiment"
            raise InputError("an axis of sizes needs the same tables in all runs", where=where, hint=hint)

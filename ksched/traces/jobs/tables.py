"""Build a trace's workloads, pods, templates and constraints from a job table."""

from __future__ import annotations

import json
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting.arrays import Groups, is_in
from ksched.common.csv_files import column_key
from ksched.objects.apis.scheduling import MAX_USER_PRIORITY, SYSTEM_CLASSES
from ksched.traces.build import US_PER_S, masked, required_labels, table_of
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.placement import (
    gpu_resource,
    parsed,
    pod_templates,
    queue_labels,
    renamed,
    valid_node_name,
)
from ksched.traces.jobs.selector_columns import with_selectors
from ksched.traces.replaying.nodes import valid_label
from ksched.traces.replaying.pod_metadata import POD_LABELS
from ksched.traces.rows import matches, model_lists, translated
from ksched.traces.schema import PODS, WORKLOADS, EndState, WorkloadKind
from ksched.traces.table_reader.cells import extended
from ksched.traces.table_reader.usual_columns import way_to_ignore
from ksched.traces.table_reader.vocabulary import AT_ONCE, LIMITS, MAY_BE_PREEMPTED, NOT_PREEMPTIBLE, STATES
from ksched.traces.trace import Array
from ksched.traces.usage_windows import REUSED_NAME


def tables_of(
    jobs: JobRows, nodes: pa.Table, dependencies: dict[str, Any], *, preempt: bool | None
) -> dict[str, pa.Table]:
    """Build ``workloads`` and ``pods``, and the optional tables for which the jobs have data.

    ``dependencies`` are further columns of the workloads.
    ``preempt`` is whether priorities preempt; None lets the table decide.
    """
    states = _states(jobs)
    queues = jobs.texts("queue")
    required = queue_labels(queues, nodes)
    owned = list(required)
    if owned:
        jobs.changed(~is_in(queues, owned), "queues without nodes of their own: may run on any")
    tables = {"workloads": _workloads(jobs, states, dependencies), "pods": _pods(jobs, nodes, states, queues, owned)}
    orders_only = "priority" in jobs.taken and not (_preempts(jobs, states) if preempt is None else preempt)
    rows = jobs.rows
    if "node_selector" in jobs.taken:
        rows = with_selectors(rows, jobs.taken["node_selector"], nodes)
    if templates := pod_templates(rows, jobs.taken, nodes, {"preemptionPolicy": "Never"} if orders_only else {}):
        tables["templates"], references = templates
        tables["pods"] = tables["pods"].append_column("spec_ref", references.take(jobs.row))
    if owned:
        tables["constraints"] = required_labels([label] for label in required.values())
    return tables


def _preempts(jobs: JobRows, states: pa.Array) -> bool:
    """Decide whether priorities preempt, as in Kubernetes, or only order the queue, as in batch systems."""
    if not jobs.clock.strict or len(jobs.texts("priority").unique()) < 2:
        return True
    evicted = EndState.EVICT.value in states.unique().to_pylist() or jobs.attempt.any() or "preemptible" in jobs.taken
    is_batch = jobs.counts_nodes or ("queue" in jobs.taken and column_key(jobs.taken["queue"].column) == "partition")
    if is_batch and "preemptible" not in jobs.taken:
        text = "priorities order the queue and do not preempt, as in batch systems; --preempt changes that"
    elif jobs.started.any() and not evicted:
        text = "priorities order the queue and do not preempt, as the table records no eviction; --preempt changes that"
    else:
        jobs.rows.note(jobs.taken["priority"].column, "higher priorities preempt lower ones; --no-preempt changes that")
        return True
    jobs.rows.note(jobs.taken["priority"].column, text)
    return False


def _workloads(jobs: JobRows, states: pa.Array, dependencies: dict[str, Any]) -> pa.Table:
    first = pa.array(jobs.first)
    submit = np.full(len(jobs.first), np.iinfo(np.int64).max)
    np.minimum.at(submit, jobs.job, jobs.submit)
    columns: dict[str, Any] = {
        "workload_id": np.arange(len(jobs.first)),
        "kind": np.where(jobs.is_service[jobs.first], WorkloadKind.SERVICE.value, WorkloadKind.JOB.value),
        "t_submit": submit,
        "final_state": states.take(pa.array(jobs.last_row)),
        "gang_min": jobs.gang_min,
        "n_pods": jobs.n_pods,
        "requested_runtime_us": jobs.limit[jobs.first] * US_PER_S,
        "think_us": jobs.think[jobs.first] * US_PER_S,
    }
    if jobs.is_service.any():
        replicas = Groups(jobs.job, len(jobs.first))
        columns["t_end"] = masked(
            replicas.max(jobs.end), jobs.is_service[jobs.first] & (replicas.sum(~jobs.ended) == 0)
        )
    if "job" in jobs.taken or "service" in jobs.taken:
        columns["name"] = jobs.names.take(first)
    texts = ("user", "tenant", "queue", "app", "model")
    columns |= {name: jobs.texts(name).take(first) for name in texts if name in jobs.taken}
    if "priority" in jobs.taken:
        values, present = jobs.rows.integers(jobs.taken["priority"].column)
        reserved = (values > MAX_USER_PRIORITY) & ~np.isin(values, list(SYSTEM_CLASSES.values()))
        problem = f"exceeds Kubernetes' highest user priority, {MAX_USER_PRIORITY:,}"
        hint = "rescale the column, or ignore it: --column priority="
        jobs.rows.refuse(reserved, jobs.taken["priority"].column, problem, hint)
        columns["priority"] = masked(values[jobs.first], present[jobs.first])
    if "preemptible" in jobs.taken:
        columns["preemptible"] = _preemptible(jobs)
    if "max_per_node" in jobs.taken:
        values, present = jobs.rows.integers(jobs.taken["max_per_node"].column)
        columns["max_per_node"] = masked(values[jobs.first], (present & (values > 0))[jobs.first])
    if jobs.one_per_node.any():
        spread = jobs.one_per_node[jobs.first]
        columns["one_per_node"] = masked(spread, spread)
        columns.setdefault("max_per_node", masked(spread.astype(np.int64), spread))
    if "relative_deadline" in jobs.taken and ("deadline" not in jobs.taken or "relative_deadline" in jobs.chosen):
        due = jobs.submitted + np.rint(np.nan_to_num(jobs.relative_deadline) * US_PER_S).astype(np.int64)
        columns["deadline"] = masked(due[jobs.first], (jobs.relative_deadline > 0)[jobs.first])
    elif "deadline" in jobs.taken:
        due, present = jobs.deadline
        if jobs.taken.get("submit") and jobs.taken["submit"].column == AT_ONCE and jobs.clock.dates:
            hint = "add a column submit with dates, or ignore the deadlines: --column deadline="
            jobs.rows.refuse(present, jobs.taken["deadline"].column, "is a date, but no job has an arrival time", hint)
        columns["deadline"] = masked(np.maximum(due - jobs.zero, 0)[jobs.first], present[jobs.first])
    if "labels" in jobs.taken:
        labels, codes = parsed(jobs.rows, jobs.taken["labels"])
        encoded = [json.dumps({POD_LABELS: dict(pairs)}) if pairs else None for pairs in labels]
        columns["source_meta"] = pa.array(encoded, pa.utf8()).take(codes[jobs.first])
    return table_of(WORKLOADS, columns | dependencies)


def _preemptible(jobs: JobRows) -> pa.Array:
    """Read from each job's first row whether it may be preempted."""
    words = pc.utf8_lower(jobs.texts("preemptible"))
    allows = matches(words, MAY_BE_PREEMPTED)
    forbids = matches(words, NOT_PREEMPTIBLE)
    is_unknown = np.asarray(words.is_valid()) & ~allows & ~forbids
    if is_unknown.any():
        taken = jobs.taken["preemptible"]
        jobs.rows.refuse(is_unknown, taken.column, "is neither yes nor no", f"correct it; {way_to_ignore(taken)}")
    return masked(allows[jobs.first], (allows | forbids)[jobs.first])


def _pods(jobs: JobRows, nodes: pa.Table, states: pa.Array, queues: pa.Array, owned: list[str]) -> pa.Table:
    row = jobs.row
    gpus = jobs.per_pod("gpu", jobs.gpus)
    running = pc.fill_null(pc.equal(states, EndState.RUNNING.value), False).to_numpy(zero_copy_only=False)
    columns: dict[str, Any] = {
        "pod_id": np.arange(len(row)),
        "workload_id": jobs.job[row],
        "index": jobs.index,
        "attempt": jobs.attempt[row],
        "t_submit": jobs.submit[row],
        "t_start": masked(jobs.start[row], jobs.started[row]),
        "t_end": masked(jobs.end[row], jobs.ended[row]),
        "run_us": masked(jobs.run[row], jobs.has_run[row]),
        "end_state": states.take(pa.array(row)),
        "censor_left": jobs.before[row],
        "censor_right": (~jobs.has_run | running & ~jobs.ended)[row],
        "cpu_milli": jobs.per_pod("cpu", jobs.cpu),
        "memory_b": jobs.per_pod("memory", jobs.memory),
        "disk_b": jobs.disk[row],
        "gpu_count": gpus,
        "gpu_milli": jobs.gpu_milli[row] * (gpus > 0),
        "quality": jobs.quality[row],
    }
    columns |= {name: _limits(jobs, name) for name in LIMITS if name in jobs.measures}
    if "pod" in jobs.taken and jobs.is_service.any():
        # Only its name tells a pod with a gap in its samples from a service that was scaled to zero.
        names = jobs.texts("pod")
        is_reused = jobs.is_service & matches(names, REUSED_NAME)
        if is_reused.any():
            columns["name"] = names.take(masked(row, is_reused[row]))
    if "role" in jobs.taken:
        columns["role"] = jobs.texts("role").take(pa.array(row))
    typed = {}
    if "gpu_model" in jobs.taken:
        typed = {name: gpus * rows[row] for name, rows in _counted_models(jobs.texts("gpu_model"), nodes).items()}
        models = _models(jobs.texts("gpu_model"), nodes).take(pa.array(row))
        columns["gpu_models"] = pc.if_else(pa.array(gpus > sum(typed.values())), models, None)
    if (further := extended(jobs.rows, row, typed)) is not None:
        columns["extended"] = further
    if "node" in jobs.taken:
        columns["node_id"] = _placed(jobs, nodes).take(pa.array(row))
    if owned:
        columns["constraint_set"] = pc.index_in(queues, value_set=pa.array(owned, pa.utf8())).take(pa.array(row))
    return table_of(PODS, columns)


def _limits(jobs: JobRows, name: str) -> Array:
    """Return each pod's limit, without those that Kubernetes would refuse or take as the request."""
    limits = jobs.measures[name][jobs.row]
    requests = jobs.per_pod(LIMITS[name], getattr(jobs, LIMITS[name]))
    is_valid = (limits > 0) & (limits >= requests * (1 - 1e-6))
    is_invalid = (limits > 0) & ~is_valid
    if is_invalid.any():
        text = f"not read for {is_invalid.sum():,} of {len(limits):,} pods, whose request is larger or empty"
        first = jobs.rows.place(int(jobs.row[is_invalid.argmax()]))
        jobs.rows.warn(jobs.taken[name].column, "invalid-limit", f"{text}; first: {first}")
    return np.where(is_valid, np.maximum(limits, requests), np.nan)


def _placed(jobs: JobRows, nodes: pa.Table) -> pa.Array:
    """Look up the recorded node of each row."""
    names = renamed(jobs.rows, jobs.taken["node"].column, valid_node_name)
    placed = pc.index_in(names, value_set=pc.utf8_lower(nodes.column("name")))
    there = placed.is_valid().to_numpy(zero_copy_only=False)
    gpus = nodes.column("gpu_count").to_numpy()[pc.fill_null(placed, 0).to_numpy(zero_copy_only=False)]
    jobs.changed(~there & np.asarray(names.is_valid()), "placed by the source on a machine that is not in the list")
    jobs.changed(there & (jobs.gpus > gpus), "placed by the source on a machine that has fewer GPUs")
    return placed


def _states(jobs: JobRows) -> pa.Array:
    """Parse the final states, and count unknown ones."""
    known = {word: state.value for state, words in STATES.items() for word in words.split()}
    states = pc.replace_substring_regex(pc.utf8_lower(jobs.texts("state")), r" by \S+$| ?\+$", "")
    words = pc.replace_substring(states, " ", "_")
    for entry in words.drop_null().value_counts().to_pylist():
        if entry["values"] not in known:
            jobs.unknown[f"{jobs.taken['state'].column} {entry['values']}"] = entry["counts"]
    return translated(words, known.get, pa.uint8())


def _counted_models(texts: pa.Array, nodes: pa.Table) -> dict[str, Array]:
    """Find the GPU models that nodes count as extended resources. Return the rows that ask for each, by resource."""
    if "extended" not in nodes.column_names:
        return {}
    offered = set(pc.struct_field(pc.list_flatten(nodes["extended"]), "name").to_pylist())
    rows: dict[str, Array] = {}
    for model in texts.drop_null().unique().to_pylist():
        if (name := gpu_resource(model)) in offered:
            rows[name] = rows.get(name, False) | np.asarray(pc.equal(texts, model).fill_null(False))
    return rows


def _models(texts: pa.Array, nodes: pa.Table) -> pa.Array:
    """Parse lists of GPU models, using the nodes' spelling."""
    known = []
    if "gpu_model" in nodes.column_names:
        known = nodes["gpu_model"].cast(pa.utf8()).unique().drop_null().to_pylist()
    spelled = {model.casefold(): model for model in known}
    return model_lists(texts, spelled, valid_label)

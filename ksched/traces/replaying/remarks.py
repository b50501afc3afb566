"""Warnings about differences between a trace and its replay."""

from __future__ import annotations

from ksched.common import nouns
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.traces.kubernetes.recorded import is_cluster, never_admitted_pods
from ksched.traces.migrations import unrecoverable
from ksched.traces.named.named_workloads import is_named_workload
from ksched.traces.replaying.dependencies import dependency_warnings
from ksched.traces.replaying.nodes import node_changes, there_at_start
from ksched.traces.replaying.pod_metadata import gang_count, node_limits
from ksched.traces.schema import (
    UNKNOWN_RUN,
    ReplayMode,
)
from ksched.traces.times import cut_off
from ksched.traces.trace import Trace, column, valid


def left_out(trace: Trace, mode: ReplayMode = "timestamp") -> dict[str, int]:
    """List the data that a replay in this mode ignores, with row counts."""
    pods, workloads, rows = trace.pods, trace.workloads, trace.manifest.rows
    found = {
        "earlier attempts": int((column(pods, "attempt") > 0).sum()),
        "max_per_rack": int(valid(workloads, "max_per_rack").sum()),
        "table pod_events": rows.get("pod_events", 0),
    }
    if is_cluster(trace):  # its interruptions are outcomes, which a replay produces itself
        del found["earlier attempts"]
    if mode == "inflate":
        found["gangs (gang_min)"] = gang_count(trace)
        found["max_per_node"] = int((node_limits(trace) > 0).sum())
    if mode != "timestamp":
        joining_or_leaving = (column(trace.nodes, "t_add") > 0) | valid(trace.nodes, "t_remove")
        found |= {
            "dependencies (deps)": int(valid(workloads, "deps").sum()),
            "nodes that join or leave": int(joining_or_leaving.sum()),
            "table node_events": rows.get("node_events", 0),
        }
    return {name: count for name, count in found.items() if count}


def remarks(trace: Trace, mode: ReplayMode) -> list[WarningRecord]:
    """Return one warning for each way in which a replay in this mode differs from the trace."""
    reported = of_kind("edit", (f"the edit {edit}" for edit in trace.manifest.applied.warnings), Rank.DECISIVE)
    reported += [record for record in trace.manifest.import_records() if record.about]
    reported += unrecoverable(trace.manifest)
    if not there_at_start(trace).any():
        text = "no node exists when the first pod arrives"
        joining = [change for change in node_changes(trace) if change.action == "join"] if mode == "timestamp" else []
        if joining:
            text += f"; the first joins {joining[0].time_ns / 1e9:,.0f} s later"
        reported.append(WarningRecord("no-first-node", text))
    if mode == "timestamp":
        reported += of_kind("ignored-dependencies", dependency_warnings(trace))
        is_cut_off = cut_off(trace)[0]
        if any(warning.kind == "never-admitted" for warning in trace.manifest.warnings):
            is_cut_off = is_cut_off & ~never_admitted_pods(trace)  # that warning says how long they run
        count = int(is_cut_off.sum())
        if (
            UNKNOWN_RUN in trace.manifest.changes
            and not (valid(trace.pods, "run_us") | valid(trace.pods, "t_end")).any()
        ):
            count = 0
            text = "no job has a run time, so none frees its resources; import them with --column run=NAME"
            if not any(record.kind == "no-arrivals" for record in trace.manifest.records):  # a packing problem
                reported.append(WarningRecord("endless-jobs", text, rank=Rank.DECISIVE))
        if count and not is_named_workload(trace):  # its definition says so
            text = f"{count:,} of {trace.pods.num_rows:,} pods have neither a run time nor an end"
            text += ": they run until the trace ends, and count as censored"
            reported.append(WarningRecord("censored-pods", text, count=count))
    listed = ", ".join(f"{name}: {nouns.count(count, 'row', ',')}" for name, count in left_out(trace, mode).items())
    if listed:
        reported.append(WarningRecord("ignored-data", f"the replay ignores {listed}"))
    return reported

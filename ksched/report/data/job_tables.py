"""Columns of the accounting tables ``jobs`` and ``replicas``, and those that tie ``pods`` to them."""

from __future__ import annotations

from ksched.report.data.columns import Column, Table, time_column

_STATE = Column(
    "state",
    "text",
    "completed; killed (preempted or evicted, and not restarted); failed (rejected by its node, out of memory or lost "
    "with its node, and not restarted); never_started; still_running (started, and unfinished when the run ended); "
    "deleted (started, then deleted by the trace, as services are).",
)
_REASON = Column("reason", "text", "Why it was lost or is waiting, such as Preempted or Insufficient cpu; else null.")

ATTEMPT_COLUMNS = (
    Column("job", "text", "The job it belongs to, as in `jobs`."),
    Column("replica", "integer", "The replica that it is an attempt of; -1: a controller created it in excess."),
    time_column("t_end_us", "When it released its node or left the queue, for any reason; null: it had not."),
    time_column("t_stopped_us", "When its process stopped, which the api-server may learn later; null: not known."),
    Column("useful_s", "number", "Work that this attempt contributed to its replica.", "s at nominal speed"),
    Column("wasted_s", "number", "Work that was lost, and restart overhead.", "s at nominal speed"),
)

REPLICAS = Table(
    "replicas",
    "One row per pod that a job asked for, over all its attempts. `workload` and `replica` identify it in every run.",
    (
        Column("job", "text", "As in `jobs`."),
        Column("workload", "text", "As in `pods`."),
        Column("replica", "integer", "Its number in the workload."),
        time_column("t_submit_us", "When the trace submitted it."),
        time_column("t_create_us", "When its first pod was created; null: never."),
        time_column("t_start_us", "When it was first bound to a node that accepted it; null: never."),
        time_column("t_end_us", "When it completed, was lost or was deleted; null: not before the run ended."),
        _STATE,
        _REASON,
        Column("wait_s", "number", "Time without a node from submission to its end, or to the end of the run.", "s"),
        Column("nominal_s", "number", "Run time according to the trace; null: unknown, or until deleted.", "s"),
        Column("restarts", "integer", "Pods created after the first.", "pods"),
        Column("preemptions", "integer", "Pods that were preempted.", "pods"),
        Column("useful_s", "number", "Sum over its pods; 0 if it was lost before its end.", "s at nominal speed"),
        Column("wasted_s", "number", "All other work of its pods.", "s at nominal speed"),
        Column("cpu_milli", "integer", "CPU request.", "millicores"),
        Column("memory_b", "integer", "Memory request.", "bytes"),
        Column("gpu_milli", "integer", "GPU request, summed over devices.", "thousandths of a device"),
    ),
)

JOBS = Table(
    "jobs",
    "One row per submitted job (a pod, a gang or a workload with replicas), in order of submission.",
    (
        Column("job", "text", "Its name in the trace."),
        Column("replicas", "integer", "Pods it asked for.", "pods"),
        time_column("t_submit_us", "When the trace submitted it, which is after the jobs it depends on have ended."),
        time_column("t_start_us", "When its first replica started; null: never."),
        time_column("t_end_us", "When its last replica ended; null: not before the run ended."),
        _STATE,
        _REASON,
        Column("wait_s", "number", "Total wait, over all attempts, of the replica that waited longest.", "s"),
        Column("jct_s", "number", "Job completion time: submission to end; null unless it completed.", "s"),
        Column("nominal_s", "number", "Its JCT without waiting, at nominal speed; null: as in `replicas`.", "s"),
        Column("restarts", "integer", "Pods created to replace others.", "pods"),
        Column("preemptions", "integer", "Pods that were preempted.", "pods"),
        Column("cpu_milli", "integer", "CPU request of all replicas.", "millicores"),
        Column("memory_b", "integer", "Memory request of all replicas.", "bytes"),
        Column("gpu_milli", "integer", "GPU request of all replicas.", "thousandths of a device"),
        Column("useful_cpu_s", "number", "`useful_s` of its replicas times their CPU request.", "CPU-seconds"),
        Column("wasted_cpu_s", "number", "`wasted_s` of its replicas times their CPU request.", "CPU-seconds"),
        Column("useful_gpu_s", "number", "`useful_s` of its replicas times their GPU request.", "GPU-seconds"),
        Column("wasted_gpu_s", "number", "`wasted_s` of its replicas times their GPU request.", "GPU-seconds"),
    ),
)

RECORDED_SCHEDULE = Table(
    "recorded",
    "One row per job whose real start time is in the trace, unless edits changed the load or the nodes.",
    (
        Column("job", "text", "As in `jobs`."),
        Column("wait_s", "number", "Real wait of the replica that waited longest.", "s"),
        Column("jct_s", "number", "Real job completion time; null: unknown.", "s"),
    ),
)

NEVER_RAN = Table(
    "never_ran",
    "One row per job that the trace deleted before it had started, if there are any. Timed replays submit and delete "
    "it likewise, but it does not count as work.",
    (Column("job", "text", "As in `jobs`."),),
)

SUBMITTERS = Table(
    "submitters",
    "One row per workload in a timed replay, if the trace has submitters or deadlines.",
    (
        Column("workload", "text", "As in `pods`."),
        Column("user", "text", "Who submitted it; null: unknown."),
        Column("tenant", "text", "Organisation of the user; null: unknown."),
        Column("queue", "text", "Queue it was submitted to; null: unknown."),
        time_column("t_deadline_us", "When it should be done; null: it has no deadline."),
    ),
)

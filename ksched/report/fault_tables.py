"""The columns of the tables that runs with faults have."""

from __future__ import annotations

from ksched.report.columns import Column, Table, time_column

FAULTS = Table(
    "faults",
    "One row per fault that came about, in order of time, where the experiment has `faults`.",
    (
        time_column("t_begin_us", "When it began."),
        time_column("t_end_us", "When it was over; null: it lasted when the run ended."),
        Column("kind", "text", "As the experiment calls it: node_crash, etcd_crash, ..."),
        Column("target", "text", "What failed."),
    ),
)

LOSSES = Table(
    "losses",
    "One row per pod that ran and was stopped before its end, in order of time, where the experiment has `faults`. The "
    "work is what its successor has to repeat: 0 for pods that run until they are deleted.",
    (
        time_column("t_us", "When it was stopped."),
        Column("pod", "text", "Namespace and name."),
        Column("workload", "text", "As in `pods`."),
        Column(
            "cause",
            "text",
            "node_crash, unreachable_node (evicted from a node that was not heard of), preemption, eviction, "
            "node_pressure, node_left (the trace removed the node), gang_restart, out_of_memory, deletion, "
            "or Kubernetes' own word.",
        ),
        Column("run_s", "number", "Run time lost.", "s"),
        Column("cpu_s", "number", "The same times its CPU request.", "CPU-seconds"),
        Column("gpu_s", "number", "The same times its GPU request.", "GPU-seconds"),
    ),
)

"""The name, type, unit and meaning of every column in a result directory. The reference pages are generated from this
module, and tests check it against real output. ``<axis>`` means one column per axis of the experiment. This package is
no part of a run's identity, so rewording changes no result."""

from __future__ import annotations

from ksched import features
from ksched.report.data.columns import POLICY, WORKLOAD, Column, Table, time_column
from ksched.report.data.job_tables import ATTEMPT_COLUMNS, JOBS, NEVER_RAN, RECORDED_SCHEDULE, REPLICAS, SUBMITTERS
from ksched.report.metrics.fragmentation import FRAGMENTATION
from ksched.result_directory.layout import RUN_COLUMNS

PODS = Table(
    "pods",
    "One row per pod, in order of creation. A pod is one attempt of a replica.",
    (
        Column("pod", "text", "Namespace and name."),
        Column("workload", "text", "Job, service or other owner that the trace names; if there is none, the pod."),
        Column("index", "integer", "Index within its workload, from 0."),
        Column("incarnation", "integer", "Number of earlier pods with this workload and index."),
        time_column("t_create_us", "When it was created in the api-server."),
        time_column("t_scheduled_us", "When it was bound to a node; null: never."),
        time_column("t_running_us", "When its kubelet reported it running; null: never."),
        time_column("t_finished_us", "When it completed; null: it did not, or was stopped or failed."),
        time_column("t_deleted_us", "When it was removed from the api-server; null: it still existed at the end."),
        Column("node", "text", "The node it was bound to; null: none."),
        Column(
            "outcome",
            "text",
            "scheduled; unschedulable (tried, no node); pending (not tried yet); gated; preempted; evicted; failed "
            "(bound, then its containers failed, the node refused it, or it was lost with the node).",
        ),
        Column("reason", "text", "Why it is unschedulable, was evicted (such as Descheduled) or failed; else null."),
        Column("attempts", "integer", "Number of scheduling attempts."),
        Column("cpu_milli", "integer", "CPU request.", "millicores"),
        Column("memory_b", "integer", "Memory request.", "bytes"),
        Column("gpu_milli", "integer", "GPU request, summed over devices.", "thousandths of a device"),
        Column("gpu_count", "integer", "GPU devices it takes a share of.", "devices"),
        Column("priority", "integer", "Numeric priority; higher goes first."),
        Column(
            "censored",
            "yes or no",
            "Right-censored: still active at the end of a timed replay, or its run time in the trace is incomplete.",
        ),
        *ATTEMPT_COLUMNS,
    ),
)

NODES = Table(
    "nodes",
    "One row per lifetime of a node, in order of joining. A change of its capacity begins a new row.",
    (
        Column("node", "text", "Name."),
        time_column("t_add_us", "When it joined."),
        time_column("t_remove_us", "When it left; null: never."),
        Column("cpu_milli", "integer", "Allocatable CPU.", "millicores"),
        Column("memory_b", "integer", "Allocatable memory.", "bytes"),
        Column("pods", "integer", "Pod slots.", "pods"),
        Column("gpu_count", "integer", "GPU devices.", "devices"),
        Column("gpu_model", "text", "Model of its GPUs; empty: none or unknown."),
        Column("zone", "text", "Label topology.kubernetes.io/zone; empty: none."),
        Column("final_cpu_milli", "integer", "CPU requested by its pods at the end.", "millicores"),
        Column("final_memory_b", "integer", "Memory requested by its pods at the end.", "bytes"),
        Column("final_pods", "integer", "Pods on it at the end.", "pods"),
        Column("final_gpu_milli", "integer", "GPU requested by its pods at the end.", "thousandths of a device"),
    ),
)

DECISIONS = Table(
    "decisions",
    "One row per attempt to place a pod, in order. With `replay: {decisions: counted}`, a pod's consecutive identical "
    "failures share the row of the first, and a further column `count` gives their number. "
    "With `decisions: none` it has no rows; `pods` still has `attempts` and `reason`.",
    (
        Column("seq", "integer", "Number of the decision, from 0."),
        time_column("t_us", "When it was made."),
        Column("pod", "text", "Namespace and name."),
        Column("workload", "text", "As in `pods`."),
        Column("attempt", "integer", "Scheduling attempt of this pod, from 1."),
        Column("result", "text", "scheduled, unschedulable or error."),
        Column("node", "text", "The node chosen; null: none."),
        Column("evaluated", "integer", "Nodes evaluated by the filters.", "nodes"),
        Column("feasible", "integer", "Nodes that passed every filter.", "nodes"),
        Column("score", "integer", "Total of the chosen node; null where nothing was scored.", "points"),
        Column("tied", "integer", "Nodes that shared the best total, the chosen one included.", "nodes"),
        Column("top", "list", "The best nodes, each with `total` and `scores`: plugin to weighted points."),
        Column("rejections", "list", "`plugin`, `reason` and number of `nodes` it was the first to reject."),
        Column("nominated_node", "text", "The node nominated by preemption; null: none."),
        Column("victims", "list", "Preemption victims (namespace and name)."),
    ),
)

_STATES = {
    "arrived": "Demand that has arrived so far",
    "allocated": "Demand of the pods that have a node",
    "imbalance": "Standard deviation over nodes of their allocated share",
    "stranded": "Capacity that is free on nodes where the trace's expected pod does not fit",
}
_RESOURCES = {"cpu": "CPU", "memory": "memory", "gpu": "GPU"}

_ARRIVED = "Pods created so far; in untimed replays (inflate, snapshot) those the scheduler tried to place."

SAMPLES = Table(
    "samples",
    "One row per sample of the cluster's state.",
    (
        Column("seq", "integer", "Number of the sample, from 0."),
        time_column("t_us", "When it was taken."),
        Column("arrived_pods", "integer", _ARRIVED, "pods"),
        Column("pending_pods", "integer", "Pods that exist and have no node.", "pods"),
        Column("running_pods", "integer", "Pods that have a node and have not ended.", "pods"),
        Column("scheduled_pods", "integer", "Pods that ever got a node.", "pods"),
        Column("failed_pods", "integer", "Pods dropped after a failed attempt (mode inflate).", "pods"),
        *(
            Column(f"{state}_{resource}", "number", f"{meaning}: {word}.", "share of the cluster's capacity")
            for state, meaning in _STATES.items()
            for resource, word in _RESOURCES.items()
        ),
    ),
)

EVENTS = Table(
    "events",
    "One row per Kubernetes event, in order of first occurrence. With `replay: {decisions: none}` it has no rows.",
    (
        time_column("t_us", "When it first occurred."),
        Column("kind", "text", "Kind of the object, for example Pod."),
        Column("object", "text", "Namespace and name of the object."),
        Column("reason", "text", "For example FailedScheduling."),
        Column("message", "text", "kube-scheduler's sentence."),
        Column("count", "integer", "Number of occurrences."),
    ),
)


RECORDED: dict[str, Table] = {
    table.name: table
    for table in (
        PODS,
        NODES,
        DECISIONS,
        SAMPLES,
        EVENTS,
        JOBS,
        REPLICAS,
        FRAGMENTATION,
        SUBMITTERS,
        NEVER_RAN,
        RECORDED_SCHEDULE,
        *(table for module in features.modules("report") for table in module.TABLES),
    )
}
"""The tables of one run. Those from ``fragmentation`` on are optional."""

RUNS = Table(
    "runs",
    "One row per cell of the experiment's grid; joins the other tables under `tables/` by `run`.",
    (
        Column("<axis>", "text", "The value's name on this axis."),
        Column("run", "text", "The run, as the partitions under `tables/` call it."),
        Column("run_id", "text", "The run's id: the name of its folder under `runs/`."),
        Column("status", "text", "done, failed or missing."),
    ),
)

_LISTED = {
    "run_id": Column("run_id", "text", "The run's id."),
    "status": Column("status", "text", "done, failed, missing, or stale (not in the current plan)."),
    "kubernetes": Column("kubernetes", "text", "The version whose scheduler and api-server were modelled."),
    "n_pods": Column("n_pods", "integer", "Rows of `pods`.", "pods"),
    "n_decisions": Column("n_decisions", "integer", "Rows of `decisions`; with `decisions: none`, attempts."),
    "t_end_s": Column("t_end_s", "number", "When the run ended.", "s of virtual time"),
    "wall_s": Column("wall_s", "number", "Elapsed time.", "s of wall clock"),
    "cpu_s": Column("cpu_s", "number", "CPU time of its process.", "s"),
    "max_rss_mib": Column("max_rss_mib", "number", "Peak memory of its process.", "MiB"),
    "error": Column("error", "text", "The error's first line if it failed."),
}

LISTING = Table(
    "ksched.results(DIR)",
    "One row per run; also what `ksched results DIR` shows.",
    (Column("<axis>", "text", "The value's name on this axis."), *(_LISTED[name] for name in RUN_COLUMNS)),
)

TIMING = Table(
    "ksched.timing(DIR)",
    "One row per run, plugin and extension point of runs made with `--profile-plugins`.",
    (
        Column("<axis>", "text", "The value's name on this axis."),
        Column("run_id", "text", "The run's id."),
        Column("profile", "text", "The profile's schedulerName."),
        Column("plugin", "text", "The plugin."),
        Column("point", "text", "Extension point, as KubeSchedulerConfiguration names it."),
        Column("calls", "integer", "Number of calls."),
        Column("seconds", "number", "Time spent, excluding nested calls of other plugins.", "s of wall clock"),
        Column("rows", "integer", "Nodes evaluated, summed over calls.", "nodes"),
        Column("rows_needed", "integer", "Results needed by decisions, for cached plugins.", "nodes"),
        Column("rows_computed", "integer", "Results that had to be computed.", "nodes"),
        Column("reused", "number", "Cache hit rate.", "0 to 1"),
    ),
)

_SEED = Column("seed", "text", "The seed of the pair.")
_METRIC = Column("metric", "text", "The metric's name.")
_PART = Column("part", "text", "Resource or reason; empty for a metric without parts.")

REPORT: dict[str, Table] = {
    table.name: table
    for table in (
        Table(
            "comparison",
            "One row per policy, workload, metric and part: the policy against the baseline.",
            (
                POLICY,
                WORKLOAD,
                _METRIC,
                _PART,
                Column("title", "text", "The metric's title."),
                Column("unit", "text", "Unit of value, baseline, diff, lo and hi."),
                Column("better", "text", "higher, lower or none: which direction is an improvement."),
                Column("value", "number", "The policy's mean over the pairs, or its value over all windows.", "`unit`"),
                Column("baseline", "number", "The baseline's mean over the same pairs.", "`unit`"),
                Column("diff", "number", "value minus baseline.", "`unit`"),
                Column("lo", "number", "Lower bound of its 95% confidence interval.", "`unit`"),
                Column("hi", "number", "Upper bound of its 95% confidence interval.", "`unit`"),
                Column("relative", "number", "diff over the baseline's mean.", "%"),
                Column("relative_lo", "number", "Lower bound of its 95% confidence interval.", "%"),
                Column("relative_hi", "number", "Upper bound of its 95% confidence interval.", "%"),
                Column("effect", "number", "Hedges' g of the paired differences.", "standard deviations"),
                Column("rank_biserial", "number", "Matched-pairs rank-biserial correlation.", "-1 to 1"),
                Column("p", "number", "p of the paired t test.", "0 to 1"),
                Column("p_wilcoxon", "number", "p of Wilcoxon's signed-rank test.", "0 to 1"),
                Column("p_permutation", "number", "p of the sign-flip permutation test.", "0 to 1"),
                Column("p_holm", "number", "Holm-adjusted p over the primary metrics; NaN for others.", "0 to 1"),
                Column("n", "integer", "Pairs; for windows, the batches that they form.", "pairs"),
                Column("method", "text", "Method of the confidence interval."),
                Column("family", "text", "primary (part of the tested family of metrics) or secondary."),
                Column(
                    "verdict",
                    "text",
                    "better, worse, higher, lower, undecided, equal, untested, exploratory or incomparable.",
                ),
                Column("note", "text", "Caveats for this row."),
                Column(
                    "comparable", "yes or no", "False if it favours the side that did less work, or the rules differ."
                ),
            ),
        ),
        Table(
            "summary",
            "One row per policy, workload, metric and part: each policy by itself, the baseline too.",
            (
                POLICY,
                WORKLOAD,
                _METRIC,
                _PART,
                Column("n", "integer", "Runs in which the metric is defined.", "runs"),
                Column(
                    "mean", "number", "Mean over runs; the windows of a replay are measured together.", "of the metric"
                ),
                Column("sd", "number", "Standard deviation over runs; null for one run.", "of the metric"),
                Column("min", "number", "Smallest.", "of the metric"),
                Column("max", "number", "Largest.", "of the metric"),
            ),
        ),
        Table(
            "pairs",
            "One row per pair of runs, metric and part.",
            (
                POLICY,
                WORKLOAD,
                _SEED,
                _METRIC,
                _PART,
                Column("value", "number", "The policy's.", "of the metric"),
                Column("baseline", "number", "The baseline's.", "of the metric"),
                Column("diff", "number", "Their difference.", "of the metric"),
            ),
        ),
        Table(
            "per_run",
            "One row per run, metric and part.",
            (
                POLICY,
                WORKLOAD,
                _SEED,
                Column("run_id", "text", "The run's id."),
                _METRIC,
                _PART,
                Column("value", "number", "The metric's value; null: not defined for this run.", "of the metric"),
            ),
        ),
        Table(
            "overlap",
            "One row per pair of runs: how differently they placed the replicas they share, by last attempt.",
            (
                POLICY,
                WORKLOAD,
                _SEED,
                Column("common", "integer", "Pods scheduled in both runs.", "pods"),
                Column("moved", "integer", "Those that are on another node than under the baseline.", "pods"),
                Column("scheduled_here_only", "integer", "Scheduled by the policy alone.", "pods"),
                Column("scheduled_there_only", "integer", "Scheduled by the baseline alone.", "pods"),
                Column("finished_here_only", "integer", "Finished under the policy alone.", "pods"),
                Column("finished_there_only", "integer", "Finished under the baseline alone.", "pods"),
                Column(
                    "retimed", "integer", "Replicas with another start, end or total wait, or in one run only.", "pods"
                ),
            ),
        ),
        *(table for module in features.modules("report") for table in getattr(module, "REPORT_TABLES", ())),
        Table(
            "censoring",
            "One row per run: its censored observations.",
            (
                POLICY,
                WORKLOAD,
                _SEED,
                Column("created", "integer", "Replicas: a pod and its replacements count once.", "pods"),
                Column("never_scheduled", "integer", "Pods that never got a node.", "pods"),
                Column("unfinished", "integer", "Pods still active at the end.", "pods"),
                Column("horizon_s", "number", "When the run ended.", "s of virtual time"),
                Column("never_scheduled_cpu", "number", "Share of the CPU demand that never got a node.", "0 to 1"),
                Column("never_scheduled_memory", "number", "The same for memory.", "0 to 1"),
                Column("never_scheduled_gpu", "number", "The same for GPUs.", "0 to 1"),
                Column("still_running", "integer", "Those of `unfinished` that had started.", "pods"),
            ),
        ),
        Table(
            "runs",
            "One row per run, failed ones included.",
            (
                Column("<axis>", "text", "The value's name on this axis."),
                Column("run_id", "text", "The run's id."),
                Column("status", "text", "finished or failed."),
                Column("trace_hash", "text", "sha256 of the trace's content."),
                Column("t_end_s", "number", "When the run ended.", "s of virtual time"),
            ),
        ),
        Table(
            "shares",
            "One row per policy, span of time and owner (tenant, queue or user), of the first seed.",
            (
                WORKLOAD,
                POLICY,
                _SEED,
                Column("time_s", "number", "Middle of the span.", "s of virtual time"),
                Column("owner", "text", "The owner; `all others` where there are many owners."),
                Column("share", "number", "Their dominant share of the cluster, mean over the span.", "%"),
            ),
        ),
        Table(
            "divergence",
            "One row per policy and workload: its first decision that differs from the baseline's.",
            (
                POLICY,
                Column("baseline", "text", "The baseline."),
                WORKLOAD,
                _SEED,
                Column("decision", "integer", "Its `seq`; null: they never diverge."),
                Column("time_s", "number", "When.", "s of virtual time"),
                Column("pod", "text", "The pod about which they differ."),
                Column("attempt", "integer", "Scheduling attempt of this pod, from 1."),
                Column("node", "text", "The policy's choice; null: none."),
                Column("baseline_node", "text", "The baseline's choice; null: none."),
            ),
        ),
        Table(
            "divergence_scores",
            "One row per node, evaluating policy and plugin at that decision.",
            (
                POLICY,
                WORKLOAD,
                Column("node", "text", "The evaluated node."),
                Column("judge", "text", "The evaluating side: policy or baseline."),
                Column("plugin", "text", "The plugin; null where the node was rejected."),
                Column("raw", "number", "The plugin's raw score."),
                Column("normalized", "integer", "The same after normalisation.", "0 to 100"),
                Column("weight", "integer", "Its weight."),
                Column("points", "integer", "normalized times weight.", "points"),
                Column("total", "integer", "Sum over plugins; null where the node was rejected.", "points"),
                Column("reason", "text", "Which filter rejected the node and why; empty if none did."),
            ),
        ),
    )
}
"""The tables of a report, by the name of their file under ``report/tables/``."""

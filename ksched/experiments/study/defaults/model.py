"""Choose what is simulated, from one workload and the user's keys for it.

Nothing here can see a policy, a metric, an entry point or another workload, so none of them can change a run.
A key that the user stated is never chosen, and neither is one that would replace it or leave it without effect.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ksched.errors import InputError
from ksched.experiments.expand import Fragment
from ksched.experiments.study.draft import Setting
from ksched.experiments.study.given_trace import GivenTrace, stated_values
from ksched.traces.analysis.traits import has_priorities, has_virtual_machines
from ksched.traces.named.named_workloads import is_named_workload
from ksched.traces.price_table import price_table
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.recorded.scaled_pools import recorded_autoscaler
from ksched.traces.times import first_submission, last_time, services
from ksched.traces.usage_windows import has_pod_usage
from ksched.units import US_PER_HOUR

RESUMING = ("suspend", "migrate", "resize")
"""The keys of ``job_overheads`` that apply only to a job that keeps its work."""
_OVERHEAD = "60s"
"""As in benchmark suite 3."""
BANDWIDTH = "cluster.images.node_bandwidth"
ESTIMATES = "trace.replay.estimates"
SCALER = "cluster.autoscaling.scaler"
START = "trace.replay.start"


def choose_model(workload: GivenTrace, cluster: Fragment) -> list[Setting]:
    """Return the keys of the replay and the cluster that the user left open."""
    settings = []
    if workload.traits.kubernetes and _stated(cluster, "kubernetes") is None:
        settings.append(Setting("kubernetes", workload.traits.kubernetes, "the recorded nodes have this version"))
    settings += _choose_scaler(workload, cluster)
    if workload.is_timed:
        settings += _choose_interruption_rules(workload, cluster)
        settings += _choose_usage(workload, cluster)
        settings += _choose_image_pulls(workload, cluster)
        settings += _choose_traffic(workload, cluster)
    for key, value, reason in _replay_keys(workload, cluster):
        if not workload.values(f"replay.{key}"):
            settings.append(Setting(f"trace.replay.{key}", value, reason))
    return settings


def _stated(cluster: Fragment, key: str) -> Any:
    """Return the user's value of a dotted key; None if there is none."""
    return next(iter(stated_values([cluster], key)), None)


def _choose_scaler(workload: GivenTrace, cluster: Fragment) -> Iterator[Setting]:
    """Offer the whole price table, unless the user or the trace names an autoscaler."""
    if not _stated(cluster, "autoscaling.recorded") or _stated(cluster, "autoscaling.scaler"):
        return
    if _stated(cluster, "autoscaling.overrides"):  # Karpenter would not keep to the sizes of groups
        return
    if price_table(workload.trace) and not recorded_autoscaler(workload.trace):
        yield Setting(
            SCALER, "karpenter", "the trace shows no autoscaler, and this one buys from the whole price table"
        )


def _choose_interruption_rules(workload: GivenTrace, cluster: Fragment) -> Iterator[Setting]:
    """Give a job that is stopped the same cost, whether a policy, an autoscaler or the descheduler stops it."""
    evicts = any(_stated(cluster, f"autoscaling.{key}") for key in ("recorded", "scaler", "descheduler"))
    rule, reason = _interruption_rule(workload, cluster, evicts)
    if "on_preemption" not in cluster.data:
        yield Setting("cluster.on_preemption", rule, reason)
    if evicts and not _stated(cluster, "autoscaling.on_eviction"):
        yield Setting("cluster.autoscaling.on_eviction", rule, reason)
    resumes = "resume" in (rule, _stated(cluster, "autoscaling.on_eviction"))
    if resumes and "job_overheads" not in cluster.data:
        overhead, reason = _overhead_of_resuming(cluster)
        yield Setting("cluster.job_overheads", dict.fromkeys(RESUMING, overhead), reason)


def _interruption_rule(workload: GivenTrace, cluster: Fragment, evicts: bool) -> tuple[str, str]:
    """Return "resume" or "restart", and the reason."""
    if rule := _stated(cluster, "on_preemption") or _stated(cluster, "autoscaling.on_eviction"):
        return rule, "an eviction and a preemption cost the same"
    if any(_stated(cluster, f"job_overheads.{key}") is not None for key in RESUMING):
        return "resume", "`job_overheads` gives the cost of resuming"
    if _stated(cluster, "faults.checkpoints"):
        return "restart", "a job keeps its last checkpoint, whoever stops it"
    if evicts and has_virtual_machines(workload.trace):
        return "resume", "a virtual machine keeps its work when it moves"
    if evicts:
        return "restart", "an evicted pod loses its work, whoever evicts it"
    # If suspended jobs resumed while preempted ones restart, a job policy would win by its rule alone.
    if workload.cluster.enforces_quotas or has_priorities(workload.trace):
        return "restart", "Kubernetes restarts a preempted job, whoever preempts it"
    return "resume", "only a job policy could preempt these jobs, and it would suspend them"


def _overhead_of_resuming(cluster: Fragment) -> tuple[Any, str]:
    """Return the time that resuming takes, and the reason."""
    rules = _stated(cluster, "faults.checkpoints") or ()
    restarts = list(dict.fromkeys(rule["restart"] for rule in rules if "restart" in rule))
    if len(restarts) > 1:
        raise InputError(
            "the checkpoints have different values of `restart`, but a job that resumes has one overhead",
            where=cluster.where(("faults", "checkpoints")),
            hint="set `job_overheads: {suspend: ...}`, or `on_preemption: restart`",
        )
    if restarts:
        return restarts[0], "a restart from a checkpoint takes this long"
    return _OVERHEAD, "resuming a job is not free"


def _choose_usage(workload: GivenTrace, cluster: Fragment) -> Iterator[Setting]:
    """Replay the usage that a trace has, and let it slow the jobs of an overloaded node."""
    if not has_pod_usage(workload.trace):
        return
    if "usage" not in cluster.data:
        # The first metrics of a cluster that starts with running pods are unknown, and not zero.
        is_empty = not starts_as_recorded(workload)
        yield Setting("cluster.usage", {"warm_start": is_empty}, "the trace has measured usage")
        if _has_peaks_of_services(workload):
            yield Setting("cluster.usage.memory_peaks", True, "a request has to cover the peak, and not the mean")
    elif cluster.data["usage"] is None:
        return
    if _stated(cluster, "run_time.overload") is None and not services(workload.trace).all():
        yield Setting("cluster.run_time.overload", True, "a job that gets too little CPU takes longer")


def _has_peaks_of_services(workload: GivenTrace) -> bool:
    """Return whether to replay peaks. A batch job has one for its whole run, which would overstate its usage."""
    usage = workload.trace.table("usage")
    return usage is not None and workload.traits.has_lasting_usage and usage["mem_max"].null_count < usage.num_rows


def _choose_image_pulls(workload: GivenTrace, cluster: Fragment) -> Iterator[Setting]:
    """Let nodes pull the images whose sizes the trace gives, at a usual bandwidth unless the user timed the pulls."""
    if not workload.traits.has_image_sizes:
        return
    if cluster.data.get("images", {}) is None:  # the user wants no pulls
        return
    times = ("images.node_bandwidth", "images.registry_bandwidth", "runtime.pull_image")
    if all(_stated(cluster, key) is None for key in times):
        yield Setting(BANDWIDTH, "125M", "the trace has the sizes of its images, and 1 Gbit/s is assumed")


def _choose_traffic(workload: GivenTrace, cluster: Fragment) -> Iterator[Setting]:
    if not _stated(cluster, "traffic.calls"):
        return
    # The tables of traffic have rows for each call and interval.
    if _stated(cluster, "traffic.interval") is None and not workload.values("replay.horizon"):
        trace = workload.trace
        end_us = trace.manifest.t_end_us or last_time(trace.pods)
        hours = (end_us - first_submission(trace)) / US_PER_HOUR
        if hours > 12:
            yield Setting("cluster.traffic.interval", "1h" if hours > 72 else "10m", "the trace is long")
    # The few requests that are lost between two syncs of kube-proxy would decide a study of latency.
    if all(_stated(cluster, key) is None for key in ("traffic.endpoints", "traffic.round_trips", "faults", "proxy")):
        yield Setting("cluster.traffic.endpoints", "current", "nothing fails")


def _replay_keys(workload: GivenTrace, cluster: Fragment) -> Iterator[tuple[str, Any, str]]:
    if workload.is_timed:
        yield "estimates", *_choose_estimates(workload)
    if starts_as_recorded(workload):
        yield "start", "recorded", "a new scheduler finds the running pods on their nodes"
    # Bare pods would leave the options of controllers without effect, and the descheduler without pods to move.
    needs_owners = _stated(cluster, "controllers") or _stated(cluster, "autoscaling.descheduler")
    if workload.is_timed and is_named_workload(workload.trace) and not needs_owners:
        yield "expand", "pods", "Job objects only cost time on a named workload"
    if workload.filled_resource not in (None, "gpu"):
        yield "resource", workload.filled_resource, "it is the scarcest resource"


def _choose_estimates(workload: GivenTrace) -> tuple[str | Mapping[str, str], str]:
    if workload.share_with_limits == 1:
        return "requested", "every job has a time limit"
    if workload.share_with_limits:
        filled = {"source": "requested", "missing": "longest"}
        return filled, "a job without a time limit gets the longest of the others"
    return "run-time", "the jobs have no time limits; the summary names any policy that reads the true times"


def source_of_estimates(workload: GivenTrace) -> str:
    """Return where the estimates of a workload come from."""
    if (stated := workload.keys.replay.estimates) is not None:
        return stated.source
    return "requested" if workload.share_with_limits else "run-time"


def starts_as_recorded(workload: GivenTrace) -> bool:
    """Return whether the pods that are older than a trace begin on their recorded nodes."""
    if stated := workload.values("replay.start"):
        return stated == ["recorded"]
    if "shuffle" in workload.values("replay.order"):
        return False
    if not (workload.is_timed and workload.traits.is_running_today):
        return False
    if workload.values("replicates.cells"):  # a cell lacks most of the recorded nodes
        return False
    return bool(start_nodes(workload.trace))

"""The defaults of a study's cluster and replay, which are the same for all its policies."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.experiments.study.defaults.question import Asked, has_queue_policies, stops
from ksched.experiments.study.draft import Setting, Step
from ksched.experiments.study.facts import Facts, Purpose
from ksched.experiments.study.flags import advice
from ksched.experiments.study.request import MIN_HOURS_TO_SPLIT, GivenTrace, Request
from ksched.report.analysis.primary import own_metrics
from ksched.runs.estimates import Estimates
from ksched.runs.policies.names import names_time_limits
from ksched.traces.analysis.traits import has_services, has_virtual_machines
from ksched.traces.named.named_workloads import is_named_workload
from ksched.traces.price_table import price_table
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.recorded.scaled_pools import recorded_autoscaler
from ksched.traces.times import first_submission, last_time, services
from ksched.traces.trace import valid
from ksched.traces.usage_windows import has_pod_usage
from ksched.units import US_PER_HOUR

JOB_OVERHEADS = dict.fromkeys(("suspend", "migrate", "resize"), "60s")
"""As in benchmark suite 3."""


def choose_kubernetes(request: Request) -> Iterator[Step]:
    """Model the version that the cluster had."""
    if request.traits.kubernetes and not request.cluster_values("kubernetes"):
        yield Setting("kubernetes", request.traits.kubernetes, "the recorded nodes have this version")


def choose_scaler(request: Request) -> tuple[str, list[Step]]:
    """Find the autoscaler. Plugins and NodePools get a choice of machines, unless the trace had its own."""
    baseline = request.policies.get(request.baseline)
    given = [baseline and baseline.autoscaler, *request.cluster_values("autoscaling.scaler")]
    kinds = [scaler.get("kind") if isinstance(scaler, dict) else scaler for scaler in given]
    is_derived = any(request.cluster_values("autoscaling.recorded"))
    if is_derived:
        kinds += [recorded_autoscaler(one.trace) for one in request.traces]
    known = next(filter(None, kinds), None)
    scaler = "karpenter" if known == "karpenter" else "cluster-autoscaler"
    if known or not is_derived or not all(price_table(one.trace) for one in request.traces):
        return scaler, []
    if request.is_search and request.given.tune is None:  # the candidates are not known yet
        text = (
            "all candidates run under the cluster-autoscaler, which keeps to the trace's machines, whereas a "
            "comparison gives NodePools and an autoscaler's plugins Karpenter; set `autoscaling.scaler`"
        )
        return scaler, [WarningRecord("assumed-autoscaler", text)]
    if any(policy.chooses_machines for policy in request.schedulers):
        reason = "the trace shows no autoscaler, and this one buys from the whole price table"
        return "karpenter", [Setting(f"{request.feature_key('autoscaling')}.scaler", "karpenter", reason)]
    return scaler, []


def choose_interruption_rules(request: Request, facts: Facts) -> Iterator[Step]:
    """Give a job that is stopped the same cost, whether a policy, an autoscaler or the descheduler stops it."""
    if not request.is_timed:
        return
    values = request.cluster_values
    evicts = any(any(values(f"autoscaling.{key}")) for key in ("recorded", "scaler", "descheduler"))
    rule, reason = _interruption_rule(request, facts, evicts)
    if rule and not values("on_preemption"):
        yield Setting("cluster.on_preemption", rule, reason)
    if rule and evicts and not values("autoscaling.on_eviction"):
        yield Setting(f"{request.feature_key('autoscaling')}.on_eviction", rule, reason)
    # Without a rule, the overheads act only on the rivals, and the candidates of a search, that suspend jobs.
    may_suspend = request.is_search or any("jobs" in policy.points for policy in request.policies.values())
    may_resume = rule == "resume" or (may_suspend and not (rule or request.has_quotas))
    if may_resume and not values("job_overheads"):
        yield Setting("cluster.job_overheads", JOB_OVERHEADS, "resuming a job is not free")


def _interruption_rule(request: Request, facts: Facts, evicts: bool) -> tuple[str, str]:
    """Return "resume" or "restart" with its reason, or "" if no rule is needed."""
    given = {*request.cluster_values("on_preemption"), *request.cluster_values("autoscaling.on_eviction")}
    if len(given) > 1:  # the user compares rules
        return "", ""
    if given:
        return given.pop(), "an eviction and a preemption cost the same"
    # An autoscaler acts under the baseline too, so its rule must not depend on the policy under study.
    if evicts and all(has_virtual_machines(one.trace) for one in request.traces):
        return "resume", "a virtual machine keeps its work when it moves"
    if evicts:
        return "restart", "an evicted pod loses its work, whoever evicts it"

    planners = {label for label, policy in request.policies.items() if "jobs" in policy.points}
    if not planners:
        return "", ""
    if not request.has_quotas and planners.isdisjoint({request.baseline, *request.studied}):
        return "", ""  # a rival must not change what the others lose in a preemption
    if not request.has_quotas:
        return "resume", "a policy may suspend jobs, and all policies get the same rule"
    if stops(request, facts).suspensions or planners - {request.baseline, *request.studied}:
        return "restart", "Kueue restarts a preempted job, and all policies get the same rule"
    return "", ""


def choose_usage(request: Request, asked: Asked) -> Iterator[Step]:
    """Replay the usage that a trace has, and let it slow the jobs of an overloaded node."""
    measured = [given for given in request.traces if has_pod_usage(given.trace)]
    if not (request.is_timed and measured):
        return
    if not any("usage" in cell.cluster.data for cell in request.cells):
        # The first metrics of a cluster that starts with running pods are unknown, and not zero.
        is_empty = not any(_starts_as_recorded(request, given, asked) for given in request.traces)
        yield Setting("cluster.usage", {"warm_start": is_empty}, "the trace has measured usage")
        if any(_has_peaks_of_services(given) for given in measured):
            yield Setting("cluster.usage.memory_peaks", True, "a request has to cover the peak, and not the mean")
    elif not request.cluster_values("usage"):
        return
    if not request.cluster_values("run_time.overload") and not all(services(given.trace).all() for given in measured):
        yield Setting("cluster.run_time.overload", True, "a job that gets too little CPU takes longer")


def _has_peaks_of_services(given: GivenTrace) -> bool:
    """Return whether to replay peaks. A batch job has one for its whole run, which would overstate its usage."""
    usage = given.trace.table("usage")
    return usage is not None and given.traits.has_lasting_usage and usage["mem_max"].null_count < usage.num_rows


def choose_image_pulls(request: Request) -> Iterator[Step]:
    """Let nodes pull the images whose sizes the traces give, at a usual bandwidth unless the user set one."""
    if not (request.is_timed and request.traits.has_image_sizes):
        return
    if any(cell.cluster.data.get("images", {}) is None for cell in request.cells):  # the user wants no pulls
        return
    if request.cluster_values("images.node_bandwidth") or request.cluster_values("images.registry_bandwidth"):
        return
    key = "cluster.images.node_bandwidth"
    yield Setting(key, "125M", "the trace has the sizes of its images, and 1 Gbit/s is assumed")
    option = advice(request.given, f"--set {key}=BYTES", key)
    yield f"each node is assumed to pull images at 125 MB/s (1 Gbit/s), and to start with none; {option} sets the rate"


def choose_rollout(request: Request) -> Iterator[Step]:
    """Split a history, so that no request is judged on the samples from which it was computed."""
    if not (request.sets_requests and request.suits_rollout):
        return
    if rollout := request.usual_rollout:
        reason = "the first half teaches the policy, and the second tests it"
        yield Setting("cluster.right_sizing.after", rollout["after"], reason)
        if "warm_up" in rollout:
            reason = "days that only teach the policy need no replay"
            yield Setting("cluster.right_sizing.warm_up", rollout["warm_up"], reason)
        return
    # A cluster's running pods would never be sized. Those of a table can all be created, with the policy's requests.
    if request.traits.is_cluster:
        first_h, last_h = request.usage_hours
        raise InputError(
            f"the history has {max(last_h - first_h, 0):.3g} h of usage, which is too short to find requests and test "
            f"them: that takes at least {MIN_HOURS_TO_SPLIT} h",
            where=request.traces[0].name,
            hint="import two days or, better, two weeks; the key `right_sizing: {after: 1h}` overrides this",
        )


def choose_traffic_interval(request: Request) -> Iterator[Step]:
    """Keep the tables of traffic small, which have rows for each call and interval."""
    if not (request.is_timed and request.cluster_values("traffic.calls")) or request.cluster_values("traffic.interval"):
        return
    if any(given.values("replay.horizon") for given in request.traces):
        return
    ends = {given: given.trace.manifest.t_end_us or last_time(given.trace.pods) for given in request.traces}
    hours = min(end_us - first_submission(given.trace) for given, end_us in ends.items()) / US_PER_HOUR
    if hours > 12:
        interval = "1h" if hours > 72 else "10m"
        yield Setting(f"{request.feature_key('traffic')}.interval", interval, "the trace is long")


def choose_endpoints(request: Request) -> Iterator[Step]:
    """Keep the few requests that are lost between two syncs of kube-proxy from deciding a study of latency."""
    if not (request.is_timed and request.cluster_values("traffic.calls")):
        return
    if not any(map(request.cluster_values, ("traffic.endpoints", "traffic.round_trips", "faults", "proxy"))):
        yield Setting(f"{request.feature_key('traffic')}.endpoints", "current", "nothing fails")


def choose_risk_limits(request: Request) -> Iterator[Step]:
    """Keep a policy from winning by what it risks."""
    if "risk_limits" in request.keys or not request.is_timed:
        return
    has_risks = any(has_pod_usage(given.trace) or has_services(given.trace) for given in request.traces)
    if has_risks or request.cluster_values("usage"):
        yield Setting("risk_limits", {}, "a policy that risks much more than the baseline cannot win")


def choose_replay(request: Request, asked: Asked, given: GivenTrace) -> Iterator[Step]:
    """Choose the keys of one trace's replay."""
    for key, value, reason in _replay_keys(request, asked, given):
        if not given.values(f"replay.{key}"):
            yield Setting(f"trace.replay.{key}", value, reason, of=given.name)


def _replay_keys(request: Request, asked: Asked, given: GivenTrace) -> Iterator[tuple[str, Any, str]]:
    has_policies = request.is_search or bool(request.schedulers)
    if given.is_timed and (has_policies or has_queue_policies(request, asked.question)):
        yield "estimates", *_choose_estimates(request, given)
    if _starts_as_recorded(request, given, asked):
        yield "start", "recorded", "a new scheduler finds the running pods on their nodes"
    if draws_order(request, given, asked):
        yield "order", "shuffle", "the input has no arrival times; `given` keeps its order"
    if given.is_timed and is_named_workload(given.trace) and not request.cluster_values("autoscaling.descheduler"):
        yield "expand", "pods", "Job objects only cost time on a named workload"
    if given.is_timed and request.sets_requests:
        yield "unfit_jobs", "wait", "a policy may shrink a job, and all policies get the same rule"
    if given.filled_resource not in (None, "gpu"):
        yield "resource", given.filled_resource, "it is the scarcest resource"
    # No shipped metric reads the decisions, but a user's may.
    if request.adds_runs and has_policies and given.mode != "snapshot" and not own_metrics(request.metrics.known):
        yield "decisions", "none", "the results are equal, and `explain` simulates a run again"


def source_of_estimates(request: Request) -> str:
    """Return where the estimates of the first trace come from."""
    estimates, _ = _choose_estimates(request, request.traces[0])
    return Estimates.model_validate(estimates).source


def _choose_estimates(request: Request, given: GivenTrace) -> tuple[Any, str]:
    """Choose by each table's own time limits. The training traces of a search follow the trace that tests it."""
    own = (request.traces[0] if request.is_search else given).keys.replay.estimates
    if own is not None:
        return own.model_dump(exclude_defaults=True) | {"source": own.source}, "the first trace has them"
    has_limit = valid(given.trace.workloads, "requested_runtime_us")
    if given.has_other_tables or (has_limit.any() and not has_limit.all()):
        filled = {"source": "requested", "missing": "longest"}
        return filled, "a job without a time limit gets the longest of the others"
    if has_limit.any():
        return "requested", "every job has a time limit"
    if any(names_time_limits(policy.names) for policy in request.policies.values()):
        return "requested", "a policy's name asks for them"
    return "run-time", "the jobs have no time limits; the summary names any policy that reads the true times"


def draws_order(request: Request, given: GivenTrace, asked: Asked) -> bool:
    """Return whether each seed draws the order of a trace's workloads, so that no single order decides the result."""
    if not given.has_open_order:
        return False
    if "recorded" in given.values("replay.start") or _starts_as_recorded(request, given, asked):
        return False
    return bool(given.order_draws) or not request.is_one_replay


def _starts_as_recorded(request: Request, given: GivenTrace, asked: Asked) -> bool:
    if own := given.values("replay.start"):
        return own == ["recorded"]
    if "shuffle" in given.values("replay.order"):
        return False
    if request.purpose is Purpose.SIZING:  # the recorded nodes may be gone
        return False
    if not (given.is_timed and given.traits.is_running_today):
        return False
    # Without a rollout, only new pods get the policy's requests.
    if given.traits.has_placed_services and request.sets_requests and not request.rolls_out_requests:
        return False
    if given.values("replicates.cells"):  # a cell lacks most of the recorded nodes
        return False
    # A cluster that a policy has filled itself may leave it nothing to move.
    if asked.question.topic.is_about_times and not asked.probes_moves:
        return False
    return bool(start_nodes(given.trace))


def measures_a_saving(request: Request, asked: Asked) -> bool:
    """Return whether the nodes of a recorded cluster are in question, from the placement that it had."""
    if asked.question.topic.is_about_times:
        return False
    return all(_starts_as_recorded(request, given, asked) for given in request.traces)


def choose_placed_again(request: Request, asked: Asked) -> Iterator[Step]:
    """Add the replays from an empty cluster to a saving."""
    if request.rolls_out_requests:  # that places the pods again already
        return
    if measures_a_saving(request, asked) and not request.is_search and "placed_again" not in request.keys:
        yield Setting("placed_again", True, "a saving grows as running pods are replaced")

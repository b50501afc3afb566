"""Naive recomputation of the accounting tables and metrics from the drawn trace and the tables ``pods`` and ``nodes``.

This is the oracle: it uses plain Python and imports nothing from ksched.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

import pandas as pd

from .scenario import SIGNAL_STEP_S, US, WINDOW_S, Job, Scenario

INTERRUPTED = ("preempted", "evicted", "failed")
LOST = ("killed", "failed", "rejected")
RESOURCES = {"cpu": "cpu_milli", "memory": "memory_b", "gpu": "gpu_milli"}
SLOWDOWN_BOUND_S = 10


@dataclass
class Observed:
    """What one run produced, as plain rows, with the expected ``replicas`` and ``jobs``."""

    scenario: Scenario
    policy: str
    seed: int
    end_us: int
    warnings: list[str]
    tables: dict[str, list[dict]]
    metrics: dict[tuple[str, str], float]

    def pods(self, job: Job, replica: int | None = None) -> list[dict]:
        pods = self.tables["pods"]
        return [pod for pod in pods if pod["workload"] == job.name and replica in (None, pod["replica"])]

    def holding(self, time: int) -> list[dict]:
        """Return the pods that hold a node just after an instant."""
        return [pod for pod in self.tables["pods"] if accepted(pod) and pod["t_scheduled_us"] <= time < end_of(pod)]

    @cached_property
    def crashes(self) -> list[dict]:
        return [fault for fault in self.tables.get("faults", ()) if fault["kind"] == "node_crash"]

    @cached_property
    def instants(self) -> list[int]:
        """Return every time at which allocation or capacity may change."""
        times = {pod[key] for pod in self.tables["pods"] for key in ("t_scheduled_us", "t_end_us")}
        times |= {node[key] for node in self.tables["nodes"] for key in ("t_add_us", "t_remove_us")}
        times |= {crash[key] for crash in self.crashes for key in ("t_begin_us", "t_end_us")}
        return sorted((times | {0, self.end_us}) - {None})

    @cached_property
    def recorded(self) -> dict[str, dict]:
        """Return the rows of the run's own table ``jobs`` by name."""
        return {row["job"]: row for row in self.tables["jobs"]}

    def is_rejected(self, job: Job) -> bool:
        return (self.recorded[job.name]["reason"] or "").startswith("Rejected")

    @cached_property
    def submitted(self) -> list[Job]:
        return [job for job in self.scenario.jobs if job.submit * US <= self.end_us]

    @cached_property
    def replicas(self) -> dict[tuple[str, int], dict]:
        return {(job.name, index): _replica(self, job, index) for job in self.submitted for index in range(job.size)}

    @cached_property
    def jobs(self) -> dict[str, dict]:
        return {job.name: _job([self.replicas[job.name, i] for i in range(job.size)]) for job in self.submitted}


def accepted(pod: dict) -> bool:
    reason = pod["reason"] or ""
    return pod["t_scheduled_us"] is not None and not reason.startswith(("OutOf", "TaintToleration"))


def end_of(row: dict) -> float:
    return math.inf if row["t_end_us"] is None else row["t_end_us"]


def capacity(node: dict, column: str) -> int:
    return node["gpu_count"] * 1000 if column == "gpu_milli" else node[column]


def _replica(run: Observed, job: Job, index: int) -> dict:
    pods = run.pods(job, index)
    # Jobs that wait for others, or for the set-up of the cluster, are checked by the invariant `submissions`.
    submit = run.recorded[job.name]["t_submit_us"] if job.after or job.submit <= run.scenario.lag else job.submit * US
    state, end = _ending(run, job, pods, submit)
    until = run.end_us if end is None else end
    start, held = None, 0
    for position, pod in enumerate(pods):
        if accepted(pod) and pod["t_scheduled_us"] <= until:
            start = pod["t_scheduled_us"] if start is None else start
            released = min(end_of(pod), until, *(later["t_create_us"] for later in pods[position + 1 :]))
            held += max(released - pod["t_scheduled_us"], 0)
    useful, wasted = sum(pod["useful_s"] for pod in pods), sum(pod["wasted_s"] for pod in pods)
    if state in LOST and not job.is_service:
        useful, wasted = 0, useful + wasted
    return job.requests | {
        "state": "never_started" if start is None and state not in LOST else state,
        "t_submit_us": submit,
        "t_create_us": pods[0]["t_create_us"] if pods else None,
        "t_start_us": start,
        "t_end_us": end,
        "wait_s": None if run.is_rejected(job) else (until - submit - held) / US,
        "nominal_s": job.run_times[index],
        "restarts": len(pods[1:]),
        "preemptions": sum(pod["outcome"] == "preempted" for pod in pods),
        "useful_s": useful,
        "wasted_s": wasted,
    }


def _ending(run: Observed, job: Job, pods: list[dict], submit: int) -> tuple[str, int | None]:
    """Find the state of a replica that started, and when it ended. A policy can reject only one that has not."""
    if (inherited := ended_with_predecessor(run, job)) is not None:
        return "rejected", inherited
    state, end = _own_ending(run, job, pods, submit)
    events = run.tables.get("job_events", ())
    rejected = next((row["t_us"] for row in events if (row["job"], row["action"]) == (job.name, "reject")), None)
    if rejected is not None and (end is None or rejected < end):
        return "rejected", rejected
    return state, end


def ended_with_predecessor(run: Observed, job: Job) -> int | None:
    """Return when a job ends because a policy has rejected one that it depends on; None if it does not."""
    if run.is_rejected(job):
        return None
    ends = []
    for other in run.submitted:
        if other.name in job.after:
            submit = run.recorded[other.name]["t_submit_us"]
            endings = [_ending(run, other, run.pods(other, index), submit) for index in range(other.size)]
            ends += [end for state, end in endings if state == "rejected"]
    return max(min(ends), run.recorded[job.name]["t_submit_us"]) if ends else None


def _own_ending(run: Observed, job: Job, pods: list[dict], submit: int) -> tuple[str, int | None]:
    """Apply the restart rules to find the state of a replica that started, and when it ended."""
    if finishes := [pod["t_finished_us"] for pod in pods if pod["t_finished_us"] is not None]:
        return "completed", min(finishes)
    if run.is_rejected(job):  # another invariant checks that no feasible job is
        return "never_started", submit
    deleted = math.inf
    if job.deleted is not None and run.recorded[job.name]["reason"] != "WaitingForDependency":
        deleted = job.deleted * US + (submit - job.submit * US if job.after else 0)
    fatal = [pod for pod in run.pods(job) if _is_fatal(run.scenario, pod) and not _is_suspended(run, job, pod)]
    gang_is_lost = job.gang_min > max(1, job.size - len(fatal)) and not run.scenario.has("no_gang_plugin")
    if causes := [pod for pod in pods if pod in fatal] or (fatal if gang_is_lost else []):
        state = "failed" if causes[-1]["outcome"] == "failed" else "killed"
        return state, min(end_of((pods or causes)[-1]), deleted, run.end_us)
    if pods and _lost_with_completed_victim(run, job, pods[-1]):
        return "killed", end_of(pods[-1])
    return ("deleted", deleted) if deleted <= run.end_us else ("still_running", None)


def _lost_with_completed_victim(run: Observed, job: Job, pod: dict) -> bool:
    """With latencies, a member can complete while it is being preempted, after its gang has been given up."""
    ends = [other["t_finished_us"] for other in run.pods(job) if other["t_finished_us"] is not None]
    is_fatal = pod["reason"] == "GangRestart" and _is_fatal(run.scenario, pod | {"outcome": "preempted"})
    return is_fatal and any(abs(end - end_of(pod)) < run.scenario.lag * US for end in ends)


def _is_suspended(run: Observed, job: Job, pod: dict) -> bool:
    """Tell whether a job policy stopped a pod in order to resume it."""
    resuming = ("MaxMinFairness", "MarginalGain", "RackConsolidation", "CriticalPathFirst", "Consolidate", "Learner")
    return pod["outcome"] == "preempted" and any(
        event["action"] not in ("wait", "start")
        and (event["job"] == job.name if job.gang_min > 1 else event["pod"] == pod["pod"])
        and max(pod["t_create_us"], (pod["t_scheduled_us"] or 0) - run.scenario.lag * US) <= event["t_us"]
        and event["t_us"] <= end_of(pod)
        and (run.scenario.has("job_overheads") or event["plugin"] in resuming)
        for event in run.tables.get("job_events", ())
    )


def _is_fatal(scenario: Scenario, pod: dict) -> bool:
    """Tell whether a pod was stopped in a way after which nothing replaces it."""
    returns = scenario.has("checkpoints", "on_preemption", "recorded_autoscaler")
    preempted = pod["outcome"] == "preempted" and not returns
    if pod["reason"] == "Evicted" and any(job.is_service and job.name == pod["workload"] for job in scenario.jobs):
        return False
    out_of_memory = pod["reason"] in ("Evicted", "OOMKilled") and scenario.has("memory_pressure", "memory_limits")
    return scenario.has("bare_pods") and (preempted or out_of_memory)


def _job(replicas: list[dict]) -> dict:
    def column(name):
        return [replica[name] for replica in replicas]

    states, submit = set(column("state")), min(column("t_submit_us"))
    start = min((time for time in column("t_start_us") if time is not None), default=None)
    end = None if None in column("t_end_us") else max(column("t_end_us"))
    if lost := [replica for replica in replicas if replica["state"] in LOST]:
        state = min(lost, key=end_of)["state"]
    elif len(states) == 1:
        (state,) = states
    else:
        state = "still_running" if end is None else "deleted"
    return {
        "state": state,
        "replicas": len(replicas),
        "t_submit_us": submit,
        "t_start_us": start,
        "t_end_us": end,
        "wait_s": None if None in column("wait_s") else max(column("wait_s")),
        "jct_s": (end - submit) / US if state == "completed" else None,
        "nominal_s": None if None in column("nominal_s") else max(column("nominal_s")),
        **{name: sum(column(name)) for name in ("restarts", "preemptions", *RESOURCES.values())},
        **{
            f"{kind}_{resource}_s": sum(row[f"{kind}_s"] * row[f"{resource}_milli"] / 1000 for row in replicas)
            for kind in ("useful", "wasted")
            for resource in ("cpu", "gpu")
        },
    }


def _top_speed(run: Observed, name: str) -> float:
    """Return a job's speed, by the trace alone, on the fastest node that is large enough."""
    scenario = run.scenario
    if not scenario.has("node_speeds"):
        return 1
    job = next(job for job in scenario.jobs if job.name == name)
    speeds = []
    for node in scenario.nodes:
        has_memory = (job.memory_gib or job.cpu) <= (node.memory_gib or 2 * node.cpu)
        if has_memory and job.cpu <= node.cpu and job.gpu_milli <= 1000 * node.gpus:
            speed = node.speed or 1
            if job.speed_row is not None:
                speed *= scenario.speed_matrix[job.speed_row][int(node.labels["ksched.dev/run-time-column"])]
            speeds.append(speed)
    return max(speeds, default=1)


def distributions(run: Observed) -> dict[str, dict]:
    """Return the values behind each family of time metrics, by replica or job."""
    replicas, jobs = run.replicas.items(), run.jobs.items()
    completed = {name: job for name, job in jobs if job["state"] == "completed"}
    return {
        "pending": {
            key: row["wait_s"] - (row["t_create_us"] - row["t_submit_us"]) / US
            for key, row in replicas
            if row["t_start_us"] is not None
        },
        "completion": {
            key: (row["t_end_us"] - row["t_create_us"]) / US for key, row in replicas if row["state"] == "completed"
        },
        "job_wait": {name: job["wait_s"] for name, job in jobs if job["t_start_us"] is not None},
        "job_completion": {name: job["jct_s"] for name, job in completed.items()},
        "slowdown": {
            name: max(1, job["jct_s"] / max(job["nominal_s"] / _top_speed(run, name), SLOWDOWN_BOUND_S))
            for name, job in completed.items()
        },
    }


def summarise(family: str, values) -> dict[tuple[str, str], float | None]:
    """Return the mean and the linearly interpolated percentiles of a family of metrics."""
    ordered = sorted(values)

    def percentile(percent):
        position = (len(ordered) - 1) * percent / 100
        low, high = ordered[math.floor(position)], ordered[math.ceil(position)]
        return low + (high - low) * (position % 1)

    summary = {(f"{family}_mean", ""): sum(ordered) / len(ordered) if ordered else None}
    for percent in (99,) if family == "slowdown" else (50, 95, 99):
        summary[f"{family}_p{percent}", ""] = percentile(percent) if ordered else None
    return summary


def expected_metrics(run: Observed) -> dict[tuple[str, str], float | None]:
    """Return the report's values by metric and part; None means undefined."""
    if run.scenario.has("rollout"):
        begin_us = int(run.scenario.cluster["right_sizing"]["after"].removesuffix("s")) * US
        measured = [row for row in run.replicas.values() if end_of(row) >= begin_us]
        return {("finished_pods", ""): sum(row["state"] == "completed" for row in measured)}
    jobs, replicas = list(run.jobs.values()), list(run.replicas.values())
    all_done = all(row["state"] in ("completed", "deleted") for row in replicas)
    all_done = all_done and all(accepted(run.pods(job, i)[-1]) for job in run.submitted for i in range(job.size))
    first = min(_arrivals(run))
    expected = {
        ("submitted_jobs", ""): len(jobs),
        ("completed_jobs", ""): sum(job["state"] == "completed" for job in jobs),
        ("lost_jobs", ""): sum(job["state"] in LOST for job in jobs),
        ("never_started_jobs", ""): sum(job["state"] == "never_started" for job in jobs),
        ("finished_pods", ""): sum(row["state"] == "completed" for row in replicas),
        ("unscheduled_pods", ""): sum(row["t_start_us"] is None for row in replicas),
        ("preempted_pods", ""): sum(pod["outcome"] == "preempted" for pod in run.tables["pods"]),
        ("makespan", ""): (max(map(end_of, jobs)) - first) / US if all_done else None,
    }
    if run.scenario.has("rejections"):
        expected["rejected_jobs", ""] = 100 * sum(job["state"] == "rejected" for job in jobs) / len(jobs)
    for family, values in distributions(run).items():
        expected |= summarise(family, values.values())
    if "separate_periods" not in (run.scenario.replicates or {}):  # these end with their last arrival
        for resource in RESOURCES:
            expected |= _resource_metrics(run, resource)
    return expected | _placement_metrics(run) | _job_carbon(run)


def _arrivals(run: Observed) -> list[int]:
    """Where dependencies delay submissions, the times of the trace count."""
    if any(job.after for job in run.scenario.jobs):
        return [job.submit * US for job in run.submitted]
    return [job["t_submit_us"] for job in run.jobs.values()]


def _job_carbon(run: Observed) -> dict[tuple[str, str], float]:
    """Sum the emissions pod by pod, where a pod's power follows from its request alone, or is its own."""
    s = run.scenario
    if not s.carbon or s.replicates or run.crashes or "autoscaling" in s.cluster or s.replay["mode"] != "timestamp":
        return {}
    if "usage" in s.cluster or any(node.gpus or node.leaves for node in s.nodes) or any(job.usage for job in s.jobs):
        return {}
    racks = {node.name: node.rack for node in s.nodes}
    idle, full = s.watts_per_core
    plan = _plan(run)
    lasting_until = math.inf if plan.is_start_up else plan.end
    last = plan.horizon or run.end_us
    steps = range(0, last, SIGNAL_STEP_S * US)
    times = sorted({time for time in (*run.instants, *steps, plan.end) if time < last} | {last})
    grams = 0.0
    for time, following in pairwise(times):
        in_use = _nodes_in_use(run, time, lasting_until)
        for pod in run.holding(time):
            if pod["node"] not in in_use:
                continue
            values = s.carbon_of(racks[pod["node"]])
            value = values[min(time // (SIGNAL_STEP_S * US), len(values) - 1)]
            watts = (full - idle) * pod["cpu_milli"] / 1000
            if not s.has("power_model"):
                watts = s.job_watts.get(pod["job"].rpartition("/")[2], watts)
            grams += value * watts * (following - time) / US / 3.6e6
    return {("job_carbon", ""): grams / 1000}


def _placement_metrics(run: Observed) -> dict[tuple[str, str], float | None]:
    """Sum the time of the nodes that have a pod. Only a horizon cuts that sum."""
    replicates = run.scenario.replicates or {}
    is_whole_trace = set(replicates) == {"separate_periods"} and run.seed == 42
    if run.scenario.windowed or (replicates and not is_whole_trace):
        return {}

    plan = _plan(run)
    if plan.is_start_up:
        return {("nodes_in_use_mean", ""): len(_nodes_in_use(run, run.end_us, math.inf))}

    first = min(_arrivals(run))
    last = plan.horizon or run.end_us
    times = sorted({first, last, *(time for time in (*run.instants, plan.end) if first < time < last)})
    counts = [len(_nodes_in_use(run, time, plan.end)) for time in times[:-1]]
    if not counts:
        return {}
    area = sum(count * (following - time) for count, (time, following) in zip(counts, pairwise(times), strict=True))
    expected = {("node_hours_in_use", ""): area / US / 3600, ("nodes_in_use_max", ""): max(counts)}
    if plan.horizon:
        expected["nodes_in_use_mean", ""] = area / (plan.horizon - first)
    elif _has_fixed_capacity(run):
        planned = max(_covered(plan.spans), _least_time(run, plan.stays, plan.end))
        expected["nodes_in_use_mean", ""] = area / planned
    return expected


def _nodes_in_use(run: Observed, time: int, planned_end: float) -> set[str]:
    """Return the nodes with a pod. One that never ends counts until all jobs would have ended without waits."""
    pods = [pod for pod in run.holding(time) if pod["t_end_us"] is not None or time < planned_end]
    return _nodes_up(run, time) & {pod["node"] for pod in pods}


class Stay(NamedTuple):
    """When a replica would run if it did not wait. The ``end`` is None if it never ends."""

    begin: int
    end: int | None
    replica: dict


class Plan(NamedTuple):
    """What would happen if no job waited: some job would run in the ``spans``, and all would be done at the ``end``."""

    horizon: int
    stays: list[Stay]
    spans: list[tuple[float, float]]
    end: int
    is_start_up: bool


def _plan(run: Observed) -> Plan:
    horizon = round(pd.Timedelta(run.scenario.replay.get("horizon", 0)).total_seconds() * US)
    stays = _planned_stays(run)
    spans = [(stay.begin, stay.end) for stay in stays]
    if any(job.after for job in run.scenario.jobs):
        spans = _workflow_spans(run)
    arrivals = [stay.begin for stay in stays] + _arrivals(run)
    end = horizon or math.floor(max([*arrivals, *(until for _, until in spans if until is not None)]))
    spans = [(begin, end if until is None else until) for begin, until in spans]
    return Plan(horizon, stays, spans, end, is_start_up=not horizon and _is_start_up(stays, end))


def _planned_stays(run: Observed) -> list[Stay]:
    """List the stays of the replicas that some node is large enough for."""
    jobs = {job.name: job for job in run.scenario.jobs}
    has_dependencies = any(job.after for job in jobs.values())
    stays = []
    for (name, _), row in run.replicas.items():
        if row["state"] == "never_started" and _exceeds_every_node(run, row):
            continue
        begin = jobs[name].submit * US if has_dependencies else row["t_submit_us"]
        end = row["t_end_us"]
        if row["nominal_s"] is not None:
            end = begin + math.floor(row["nominal_s"] / _top_speed(run, name) * US + 1e-3)
        stays.append(Stay(begin, end, row))
    return stays


def _exceeds_every_node(run: Observed, replica: dict) -> bool:
    nodes = run.tables["nodes"]
    return bool(nodes) and any(all(replica[key] > node[key] for node in nodes) for key in ("cpu_milli", "memory_b"))


def _is_start_up(stays: list[Stay], planned_end: int) -> bool:
    """Tell whether pods that never end are all but 1% of the workload. Those of a scenario arrive within an hour."""
    lasting = [planned_end - stay.begin for stay in stays if stay.end is None]
    ending = [stay.end - stay.begin for stay in stays if stay.end is not None]
    return bool(lasting) and sum(ending) <= 0.01 * sum(lasting)


def _has_fixed_capacity(run: Observed) -> bool:
    nodes = run.tables["nodes"]
    return "node_costs" not in run.tables and not any(node["t_add_us"] or node["t_remove_us"] for node in nodes)


def _covered(spans: list[tuple[float, float]]) -> float:
    """Return the time that lies in at least one span."""
    edges = sorted({time for span in spans for time in span})
    return sum(right - left for left, right in pairwise(edges) if any(begin <= left < end for begin, end in spans))


def _least_time(run: Observed, stays: list[Stay], planned_end: int) -> float:
    """Divide the work by the capacity, in the scarcest resource."""
    times = []
    for column in RESOURCES.values():
        offered = sum(capacity(node, column) for node in run.tables["nodes"])
        work = sum(stay.replica[column] * ((stay.end or planned_end) - stay.begin) for stay in stays)
        if offered:
            times.append(work / offered)
    return max(times)


def _workflow_spans(run: Observed) -> list[tuple[float, float]]:
    """Return each job's arrival, and its end if it waited only for its predecessors. A service takes no time."""
    jobs = {job.name: job for job in run.scenario.jobs}

    def end_s(job):
        begin = max([job.submit, *(end_s(jobs[name]) + job.think for name in job.after)])
        speed = _top_speed(run, job.name) * max(run.scenario.speed_steps, default=1)
        return begin + max(seconds or 0 for seconds in job.run_times) / speed

    return [(job.submit * US, end_s(job) * US) for job in run.submitted]


def _nodes_up(run: Observed, time: int) -> set[str]:
    nodes = [node for node in run.tables["nodes"] if node["t_add_us"] <= time < (node["t_remove_us"] or math.inf)]
    down = [crash["nodes"] for crash in run.crashes if crash["t_begin_us"] <= time < (crash["t_end_us"] or math.inf)]
    return {node["node"] for node in nodes}.difference(*down)


def _resource_metrics(run: Observed, resource: str) -> dict[tuple[str, str], float | None]:
    column, mean, peak, offered_s = RESOURCES[resource], 0, 0, 0
    cut_off = any(row["state"] == "still_running" for row in run.replicas.values())
    end_us = WINDOW_S * US if run.scenario.windowed and not cut_off else run.end_us
    for time, following in zip(run.instants, [*run.instants[1:], end_us], strict=True):
        nodes = [n for n in run.tables["nodes"] if n["t_add_us"] <= time < (n["t_remove_us"] or math.inf)]
        names = _nodes_up(run, time)
        held = sum(pod[column] for pod in run.holding(time) if pod["node"] in names)
        total = sum(capacity(node, column) for node in nodes)
        share = 100 * held / total if total else 0
        if following > time or not (run.scenario.windowed or run.scenario.replicates):  # a window excludes its end
            peak = max(peak, share)
        mean += share * (following - time) / end_us
        offered_s += total / 1000 * (following - time) / US
    if not offered_s:
        return {}
    expected = {("allocation_mean", resource): mean, ("allocation_max", resource): peak}
    if resource != "memory":
        expected["goodput", resource] = 100 * sum(job[f"useful_{resource}_s"] for job in run.jobs.values()) / offered_s
        # Reports withhold it if no run reached a fault. Where it has a value, that must be right.
        missed_faults = "faults" in run.scenario.cluster and not run.tables.get("faults")
        if not missed_faults or run.metrics.get(("wasted_work", resource)) is not None:
            expected["wasted_work", resource] = sum(job[f"wasted_{resource}_s"] for job in run.jobs.values()) / 3600
    return expected

"""What must hold for every run and comparison. An invariant yields one message per violation."""

from __future__ import annotations

import math

from .reference import (
    INTERRUPTED,
    LOST,
    RESOURCES,
    Observed,
    accepted,
    capacity,
    distributions,
    end_of,
    ended_with_predecessor,
    expected_metrics,
    summarise,
)
from .scenario import CATALOGUE, US, Job

TOLERANCE_S = 1e-3
RESTART_LIMIT = 99
"""Restarts without progress after which a run may give up: the 100th interruption need not lead to one."""


def node_capacity(run: Observed):
    """No node runs pods that request more than it has."""
    for time in run.instants:
        running = [pod for pod in run.holding(time) if _surely_holds(run, pod, time)]
        for node in run.tables["nodes"]:
            for column in RESOURCES.values():
                held = sum(pod[column] for pod in running if pod["node"] == node["node"])
                if held > capacity(node, column):
                    yield f"{node['node']} holds {held} {column} of {capacity(node, column)} at {time / US} s"


def _surely_holds(run: Observed, pod: dict, time: int) -> bool:
    """Tell whether a bound pod counts: racing schedulers may overbook a node until its kubelet admits the pods."""
    return not run.scenario.has("schedulers") or (pod["t_running_us"] is not None and pod["t_running_us"] <= time)


def purchases(run: Observed):
    """Each bought node is on offer, is no larger than its type, has a slot for each pod, and is within the supply."""
    offerings = {row["group"]: row for row in run.tables.get("offerings", ())}
    machines = {row["node"]: row | offerings[row["group"]] for row in run.tables.get("node_costs", ())}
    for node in run.tables["nodes"]:
        if (machine := machines.get(node["node"])) is None:
            continue
        if any(node[column] != machine[column] for column in ("cpu_milli", "memory_b", "gpu_count")):
            yield f"{node['node']} differs from its offering"
        cores, slots, supply = CATALOGUE.get(machine["instance_type"], (math.inf, node["pods"], None))
        own = [pod for pod in run.tables["pods"] if pod["node"] == node["node"] and pod["t_running_us"] is not None]
        most = max(
            (sum(one["t_running_us"] <= pod["t_running_us"] < end_of(one) for one in own) for pod in own), default=0
        )
        if node["cpu_milli"] > 1000 * cores or most > slots:
            yield f"{node['node']} has {node['cpu_milli']} millicores and {most} pods"
        alike = [one for one in machines.values() if one["instance_type"] == machine["instance_type"]]
        if supply and sum(one["t_from_us"] <= machine["t_from_us"] < one["t_to_us"] for one in alike) > supply:
            yield f"{node['node']} exceeds the supply of {supply}"


def availability(run: Observed):
    """A service has no more ready replicas than pods on nodes, unless one that was given up runs on."""
    for row in () if run.tables.get("faults") else run.tables.get("availability", ()):
        placed = sum(pod["job"] == row["job"] for pod in run.holding(row["t_from_us"]))
        if not 0 <= row["ready"] <= placed:
            yield f"{row['job']} has {row['ready']} ready replicas and {placed} pods at {row['t_from_us'] / US} s"


def placement(run: Observed):
    """No pod is bound to a node that its selector or a taint excludes, or beyond its job's limit per node."""
    for job in run.submitted:
        yield from (f"{pod['pod']} is on {pod['node']}" for pod in run.pods(job) if pod["node"] in job.forbidden_nodes)
        limit = 1 if job.one_per_node else job.max_per_node
        own = {pod["pod"] for pod in run.pods(job)} if limit and not run.scenario.has("schedulers") else ()
        for time in {pod["t_scheduled_us"] for pod in run.pods(job) if own and pod["node"]}:
            nodes = [pod["node"] for pod in run.holding(time) if pod["pod"] in own]
            if any(nodes.count(node) > limit for node in nodes):
                yield f"{job.name} has more than {limit} pods on one node at {time / US} s"


def protection(run: Observed):
    """No policy stops a running pod of a job that is not preemptible."""
    for job in run.submitted:
        for pod in run.pods(job) if job.preemptible is False else ():
            if pod["outcome"] == "preempted" and pod["node"]:
                yield f"{pod['pod']} is not preemptible, but was preempted on {pod['node']}"


def work(run: Observed):
    """A completed replica received its work once, and each pod's work matches its time on the node."""
    slowest, fastest = run.scenario.speeds
    removed = {node["node"]: node["t_remove_us"] for node in run.tables["nodes"]}
    for job in run.submitted:
        for pod in run.pods(job):
            held = (min(end_of(pod), run.end_us) - pod["t_scheduled_us"]) / US if accepted(pod) else 0
            done = pod["useful_s"] + pod["wasted_s"]
            # A binding may race with the removal of its node; the pod then stays until it is garbage-collected.
            orphaned = max(min(end_of(pod), run.end_us) - (removed.get(pod["node"]) or math.inf), 0) / US
            least, most = (held - orphaned - run.scenario.lag) * slowest, held * fastest
            if job.is_service and job.memory_limit:  # its container waits on the node for each restart
                least = 0
            if min(pod["useful_s"], pod["wasted_s"]) < 0 or not least - TOLERANCE_S <= done <= most + TOLERANCE_S:
                yield f"{pod['pod']} did {pod['useful_s']} + {pod['wasted_s']} s of work in {held} s"
            if pod["t_finished_us"] is not None and (job.is_service or pod["outcome"] in INTERRUPTED):
                yield f"{pod['pod']} was stopped, but counts as finished"
        for index, nominal in enumerate(() if job.is_service else job.run_times):
            row, pods = run.replicas[job.name, index], run.pods(job, index)
            missing = nominal - row["useful_s"]
            if missing < -TOLERANCE_S or (row["state"] == "completed" and missing > TOLERANCE_S):
                yield f"{job.name}/{index} is {row['state']} with {row['useful_s']} s of {nominal} s"
            if sum(pod["t_finished_us"] is not None for pod in pods) > 1:
                yield f"{job.name}/{index} completed more than once"


def quotas(run: Observed):
    """No queue or cohort holds more than its quota, in any flavor."""
    queue_of = {job.name: job.queue for job in run.scenario.jobs}
    for is_spot, limits in ((False, run.scenario.quotas), (True, run.scenario.spot_quotas)):
        for queues, limit in limits.items():
            for time in run.instants:
                pods = [pod for pod in run.holding(time) if pod["node"].startswith("spot") == is_spot]
                pods = [pod for pod in pods if not _is_replaced_during_a_fault(run, pod, time)]
                held = sum(pod["cpu_milli"] for pod in pods if queue_of[pod["workload"]] in queues) / 1000
                if held > limit:
                    yield f"{'+'.join(queues)} holds {held} {'spot ' * is_spot}CPUs of {limit} at {time / US} s"


def _is_replaced_during_a_fault(run: Observed, pod: dict, time: int) -> bool:
    """Tell whether a pod has passed its quota on, and holds its node only because the kubelet cannot end it."""
    lag = run.scenario.lag * US
    lasting = [fault for fault in run.tables.get("faults", ()) if fault["t_begin_us"] <= time < end_of(fault) + lag]
    if not any(pod["node"] in (fault["nodes"] or ()) for fault in lasting):
        return False
    job = next(job for job in run.scenario.jobs if job.name == pod["workload"])
    return any(pod["t_create_us"] < one["t_create_us"] <= time for one in run.pods(job, pod["replica"]))


def gangs(run: Observed):
    """Whenever a member of a gang gets or keeps a node, ``gang_min`` members are bound or have completed."""
    lag = run.scenario.lag * US
    for job in run.submitted:
        if job.gang_min == 1 or run.scenario.has("no_gang_plugin"):
            continue
        bound = [pod for pod in run.pods(job) if pod["t_scheduled_us"] is not None]
        starts = {pod["t_scheduled_us"] for pod in bound}
        after_ends = {end_of(pod) + 2 * lag + 1 for pod in bound}
        for time in sorted(starts | after_ends):
            members = {
                pod["replica"]
                for pod in bound
                if pod["t_scheduled_us"] <= time + lag and (pod["t_finished_us"] or end_of(pod) >= time - lag)
            }
            # With latencies, a member can be preempted while its binding is under way.
            members |= {
                pod["replica"]
                for pod in (run.pods(job) if lag and time in starts else ())
                if pod["t_scheduled_us"] is None
                and pod["outcome"] == "preempted"
                and pod["t_create_us"] <= time <= end_of(pod) + lag
            }
            active = time in starts or any(pod["t_scheduled_us"] <= time < end_of(pod) for pod in bound)
            if active and len(members) < job.gang_min and time + lag <= run.end_us:
                yield f"{job.name} has {len(members)} of {job.gang_min} members at {time / US} s"


def racks(run: Observed):
    """The pods of a gang that requires a rack never run in two."""
    rack = {node.name: node.rack for node in run.scenario.nodes}
    for job in run.submitted if run.scenario.has("required_rack") else ():
        ran = [pod for pod in run.pods(job) if pod["t_running_us"] is not None and job.gang_min > 1]
        for pod in ran:
            time = pod["t_running_us"] + run.scenario.lag * US
            beside = [one for one in ran if one["t_running_us"] <= time < (one["t_stopped_us"] or end_of(one))]
            if len({rack[one["node"]] for one in beside}) > 1:
                yield f"{job.name} runs in two racks at {time / US} s"


def submissions(run: Observed):
    """A job is submitted when the trace says, or when the last job that it depends on ends."""
    by_name = {job.name: job for job in run.submitted}
    for job in run.submitted:
        if ended_with_predecessor(run, job) is not None:
            if run.pods(job):
                yield f"{job.name} has a pod, although a job that it depends on was rejected"
            continue
        ends = (math.inf if run.is_rejected(by_name[name]) else end_of(run.jobs[name]) for name in job.after)
        due = (
            job.submit * US if run.is_rejected(job) else max([job.submit * US, *(end + job.think * US for end in ends)])
        )
        if any(pod["t_create_us"] < due for pod in run.pods(job)):
            yield f"{job.name} has a pod before it is due at {due / US} s"
        submitted = run.jobs[job.name]["t_submit_us"]
        latest = due + run.scenario.lag * US
        if latest <= run.end_us and not due <= submitted <= latest:
            yield f"{job.name} was due at {due / US} s and submitted at {submitted / US} s"


def transfers(run: Observed):
    """No pod completes its work on a node before the data of its predecessors has arrived there."""
    for job in run.submitted:
        for name, seconds in zip(job.after, job.transfers, strict=False):
            inputs = [pod for pod in run.tables["pods"] if pod["workload"] == name and accepted(pod)]
            if not inputs or any(pod["t_finished_us"] is None for pod in inputs):
                continue
            arrival = max(pod["t_finished_us"] for pod in inputs) + seconds * US
            for pod in run.pods(job):
                is_remote = all(pod["node"] != source["node"] for source in inputs)
                if is_remote and (pod["t_finished_us"] or math.inf) < arrival:
                    yield f"{pod['pod']} finished before the data of {name} arrived at {arrival / US} s"


def completion(run: Observed):
    """Every feasible job completes, unless the restart rules kill it or the run has a reason to stop."""
    scenario = run.scenario
    stuck = [job for job in scenario.jobs if not _feasible(run, job)]
    at_horizon = f"{run.end_us // US}s" == scenario.replay.get("horizon")
    thrashed = scenario.may_thrash and run.warnings and any(j["restarts"] >= RESTART_LIMIT for j in run.jobs.values())
    # As in Kueue, a job that waits for nodes in a topology is invisible to autoscalers.
    starved = scenario.has("kueue_topology") and scenario.has("cluster_autoscaler", "karpenter", "recorded_autoscaler")
    if at_horizon or thrashed or starved or (stuck and scenario.strict_order):
        return
    for job in scenario.jobs:
        row = run.jobs.get(job.name)
        if row is None:
            yield f"the run ended before {job.name} was submitted"
        elif job not in stuck and row["t_end_us"] is None and (job.deleted or not job.is_service):
            yield f"{job.name} is {row['state']} ({run.recorded[job.name]['reason']}) at {run.end_us / US} s"


def _feasible(run: Observed, job: Job) -> bool:
    refused = run.policy == "rival" and run.scenario.has("rival_refusing_work") and job.cpu >= 3
    if job.gang_min > 1 and run.scenario.has("no_gang_plugin") and "job_events" in run.tables:
        # Nothing stops the remaining members of a lost gang, and job policies admit only a quorum.
        refused |= run.jobs.get(job.name, {}).get("state") in LOST
    if run.scenario.has("set_requests"):  # as with the real VPA, a recommendation may exceed every node
        largest = max(node["cpu_milli"] for node in run.tables["nodes"])
        refused |= any(pod["cpu_milli"] > largest for pod in run.pods(job))
    needed = (other for other in run.scenario.jobs if other.name in job.after)
    return job.feasible and not refused and all(_feasible(run, other) for other in needed)


def tables(run: Observed):
    """The tables ``replicas`` and ``jobs`` equal the recomputation, and every pod belongs to one of their rows."""
    replicas = [((row["workload"], row["replica"]), row) for row in run.tables["replicas"]]
    jobs = [(row["job"], row) for row in run.tables["jobs"]]
    for rows, expected in ((replicas, run.replicas), (jobs, run.jobs)):
        if (keys := sorted(key for key, _ in rows)) != sorted(expected):
            yield f"rows are {keys}, expected {sorted(expected)}"
            return
        for key, row in rows:
            yield from _differences(f"{key}: ", row, expected[key])
    for pod in run.tables["pods"]:
        # From a controller with a stale cache, or added to an elastic job.
        surplus = pod["replica"] == -1 and (run.scenario.lag or ".worker-" in pod["pod"])
        if (pod["job"], pod["replica"]) not in run.replicas and not surplus:
            yield f"{pod['pod']} belongs to no replica"


def metrics(run: Observed):
    """The report's values equal the recomputation."""
    yield from _differences("", run.metrics, expected_metrics(run))


def paired_differences(runs: list[Observed], comparison):
    """Policies are compared on the replicas and jobs that have a value under both."""
    if runs[0].scenario.has("rollout"):  # the reference has the times of the whole run
        return
    for baseline, rival in _pairs(runs):
        if not all(any(map(accepted, run.tables["pods"])) for run in (baseline, rival)):
            continue
        rows = comparison.pairs[comparison.pairs["seed"] == str(rival.seed)]
        reported = {(row.metric, row.part): row.diff for row in rows.itertuples()}
        ours, theirs = distributions(rival), distributions(baseline)
        for family in ours:
            common = ours[family].keys() & theirs[family].keys()
            a, b = (summarise(family, [side[family][key] for key in common]) for side in (ours, theirs))
            expected = {key: a[key] - b[key] if common else None for key in a}
            yield from _differences(f"seed {rival.seed}: ", reported, expected)


def verdicts(runs: list[Observed], comparison):
    """A policy that completed a strict subset of the jobs with every seed has no verdict or comparable gain."""
    pairs = list(_pairs(runs))
    if pairs and all(_completed(rival) < _completed(baseline) for baseline, rival in pairs):
        rows = comparison.frame
        gains = (rows["better"] == "lower") & (rows["diff"] < 0) & rows["comparable"]
        # Under a horizon, a job that was cut off just before its end is no less work.
        is_cut_off = any(one.cut_off for seeds in comparison.work.values() for one in seeds.values())
        for row in rows[(rows["verdict"] == "better") | (gains & (not is_cut_off))].itertuples():
            yield f"the rival completed less work, but is better in {row.metric}"


def rules(runs: list[Observed], comparison):
    """The report finds no broken rule, unless the policy lacks its plugin and the experiment does not study it."""
    scenario = runs[0].scenario
    may_split = scenario.has("no_gang_plugin") and not scenario.has("studies")
    found = [record.rules for record in comparison._records.by_cell.values()]
    excused = {"gangs": may_split, "gpu-devices": any(one.splits_gpu_shares for one in found)}
    for violation in (violation for one in found for violation in one.violations):
        if not excused.get(violation.rule):
            yield violation.evidence


def _completed(run: Observed) -> set[str]:
    return {name for name, job in run.jobs.items() if job["state"] == "completed"}


def _pairs(runs: list[Observed]):
    baselines = {run.seed: run for run in runs if run.policy != "rival"}
    return ((baselines[run.seed], run) for run in runs if run.policy == "rival")


def _differences(prefix: str, actual: dict, expected: dict):
    for key, wanted in expected.items():
        value = actual.get(key)
        if isinstance(value, float) and wanted is not None:
            equal = math.isclose(value, wanted, rel_tol=1e-9, abs_tol=1e-5)
        else:
            equal = value == wanted or (isinstance(value, float) and math.isnan(value))
        if not equal:
            yield f"{prefix}{key} is {value}, expected {wanted}"


RUN_INVARIANTS = (
    node_capacity,
    purchases,
    availability,
    placement,
    protection,
    transfers,
    work,
    quotas,
    gangs,
    racks,
    submissions,
    completion,
    tables,
    metrics,
)
COMPARISON_INVARIANTS = (paired_differences, verdicts, rules)

"""The table loop gives the tables of the full model, on random job tables with every kind of policy that it covers."""

import csv
import warnings
from random import Random
from unittest.mock import patch

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
import yaml

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.objects.machinery.base import forget_results
from ksched.runs import drivers
from ksched.runs.direct.loop import failures, table_jobs
from ksched.traces import Trace, from_jobs, write_trace
from ksched.traces.schema import WorkloadKind
from ksched.traces.trace import column, valid, with_column, workload_rows

from .features import draw_scenario
from .ingredients import add_ingredients
from .paths import differences, run

LOOPED = "the table loop covers the run"
PLUGINS = '''
import numpy as np
from ksched.framework import BestOnlyNormalizer, MinMaxNormalizer, PreFilterResult, Status


class FreeMemory:
    name = "FreeMemory"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.free("memory") / nodes.allocatable("memory")


class Weighted:
    name = "Weighted"
    node_local = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.column("pue") * pod.column("weight") - nodes.free("cpu") / 1000


class Fastest:
    name = "Fastest"
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.run_time(pod)


class Witness:
    """Records all that it can see, and draws its scores."""

    name = "Witness"

    def score(self, cycle, pod, nodes):
        return (cycle.random(np.arange(len(nodes))) % 3).astype(int)

    def reserve(self, cycle, pod, node_name):
        others = cycle.cluster.pods()
        cycle.record(
            attempt=cycle.attempt,
            own=str((pod.name, pod.uid, pod.job, pod.owner, pod.user, pod.deadline_s, pod.estimated_run_s)),
            metadata=str((sorted(pod.labels.items()), sorted(pod.annotations.items()))),
            spec=str((pod.spec.to_dict(), pod.limits, pod.pod.metadata.creation_timestamp)),
            others=str(sorted((other.key, other.node_name, other.device_indices) for other in others)),
            ran_s=float(cycle.running.ran_s.sum()),
            left_s=str(sorted(cycle.running.estimated_left_s.tolist())),
        )


class TwoPerNode:
    name = "TwoPerNode"
    node_local = True

    def filter(self, cycle, pod, nodes):
        return nodes.requested("pods") < 2


class Moody:
    """Its verdicts depend on the attempt and the time, so every retry has to be made."""

    name = "Moody"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), cycle.random() % 4 > 0 or cycle.now % 7 == 3)


class CleanOnly:
    name = "CleanOnly"

    def filter(self, cycle, pod, nodes):
        return nodes.signal("carbon") < 250


class Impatient:
    name = "Impatient"

    def filter(self, cycle, pod, nodes):
        cycle.retry_after(3)
        return np.full(len(nodes), cycle.attempt > 1)


class Nosy:
    name = "Nosy"

    def score(self, cycle, pod, nodes):
        return np.arange(len(nodes)) % (len(cycle.queue) + 1)


class Never:
    name = "Never"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.job != "job-3")


class Refusing:
    name = "Refusing"

    def reserve(self, cycle, pod, node_name):
        return Status.unschedulable("not yet") if cycle.attempt == 1 else None


class Narrowing:
    name = "Narrowing"

    def pre_filter(self, cycle, pod):
        return PreFilterResult(frozenset() if cycle.attempt < 3 else None)


class Tardy:
    """Reads the clock, so the run waits a day for the job that it always rejects."""

    name = "Tardy"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.job != "job-3" or cycle.now < 0)


class Preparing:
    """Records each attempt, and hands its score a value."""

    name = "Preparing"

    def pre_filter(self, cycle, pod):
        cycle.record(attempt=cycle.attempt)
        cycle.state[self.name] = cycle.random() % 3

    def score(self, cycle, pod, nodes):
        return 100 * (np.arange(len(nodes)) == cycle.state[self.name])


class Choosy:
    """Its PreFilter rejects, narrows, skips or passes."""

    name = "Choosy"

    def pre_filter(self, cycle, pod):
        answers = Status.unschedulable("not now"), PreFilterResult(frozenset({"n0", "n1"})), Status.skip(), None, None
        return answers[cycle.random() % 5]

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") % 3000 > 0


class Doorman:
    """Admits a few jobs at a time, and records all that it can see."""

    name = "Doorman"
    job_stage = "admit"
    COLUMNS = "id name size min_size pods stalled ran_s service done_s running left_s end_s changed"

    def plan_jobs(self, plan, jobs, nodes):
        seen = {name: getattr(jobs, name).tolist() for name in self.COLUMNS.split()}
        seen["nodes"] = [jobs.nodes(row).tolist() for row in range(len(jobs))]
        plan.record(seen=str(seen), free=str(plan.free.tolist()))
        plan.hold(np.arange(len(jobs)) >= 6, "the house is full")
        if len(jobs) and plan.now_s < 300 and not plan.new_round(40):
            plan.hold(jobs.id % 3 == 0, "not its round")


class Bouncer:
    name = "Bouncer"
    job_stage = "admit"

    def plan_jobs(self, plan, jobs, nodes):
        plan.reject(jobs.name == "job-3")
'''
SCORES = [{}, "MostAllocated", "BestFit", "own.py:FreeMemory", "own.py:Weighted", "own.py:Fastest", "own.py:Witness"]
SCORES += ["own.py:Preparing"]
FILTERS = ["own.py:TwoPerNode", "own.py:Moody", "own.py:CleanOnly", "own.py:Never", "own.py:Choosy"]
ORDERS = ["fcfs", "sjf", "edf", "backfill-oracle", "mct"]
ADMISSIONS = ["CarbonDelay", "own.py:Doorman"]
PREEMPTIVE = {"plugins": ["ShortestJobFirst"], "args": {"ShortestJobFirst": {"preempt": True}}}


def draw_tables(rng):
    """Draw sizes and times that are small multiples of a unit, so that fits are exact and events tie."""
    has_gpus, has_selectors, has_speeds = (rng.random() < 0.3 for _ in range(3))
    is_distinct, has_priorities, has_several_pods, has_misfits = (rng.random() < 0.35 for _ in range(4))
    tick = rng.choice([0.25, 1, 1, 30, 150])
    nodes = []
    for number in range(rng.randint(2, 5)):
        node = {"name": f"n{number}", "cpu_milli": 4000 if number < 2 else rng.choice([2000, 4000, 8000])}
        node |= {"memory_mib": 8192, "pue": rng.choice([1.1, 1.5]), "disk_type": ["ssd", "hdd"][number % 2]}
        if has_gpus:
            node["gpus"] = 2 if number < 2 else rng.choice([0, 4])
        if has_selectors:
            node["taints"] = "team=a:NoSchedule" if number == 2 else rng.choice(["", "old=yes:PreferNoSchedule"])
        if has_speeds:
            node["speed"] = rng.choice([0.5, 1, 3])
        nodes.append(node)
    jobs = []
    submit = 0
    for number in range(rng.randint(10, 40)):
        submit += tick * rng.choice([0, 0, 1, 1, 2, 5])
        run_s = tick * rng.choice([0 if rng.random() < 0.3 and not has_speeds else 1, 1, 2, 3, 8, 20])
        job = {"job": f"job-{number}", "submit_s": submit, "run_s": run_s, "deadline_s": submit + rng.randint(1, 900)}
        job["cpu_milli"] = rng.choice([1000, 2000, 4000])
        job["memory_mib"] = rng.choice([2048, 4096, 8192]) - is_distinct * rng.choice([0, 0, rng.randrange(999)])
        job |= {"user": rng.choice("ab"), "weight": rng.randint(1, 3)}
        if has_gpus:
            job["gpus"] = rng.choice([0, 1, 2])
        if has_selectors:
            job["node_selector"] = rng.choice(["", "", "disk_type=ssd", "disk_type=hdd"])
            job["tolerations"] = rng.choice(["", "team=a:NoSchedule"])
        if has_priorities:
            job["priority"] = rng.randrange(3)
        if has_several_pods:
            job["pods"] = rng.choice([1, 1, 2, 5])
        if has_misfits and rng.random() < 0.15:
            job |= rng.choice(
                [{"cpu_milli": 9000}, {"memory_mib": 8193}, {"gpus": 8}, {"node_selector": "disk_type=no"}]
            )
        jobs.append(job)
    intensities = [rng.choice([100, 300]) if step % 3 else 90 for step in range(400)]
    signals = [{"time_s": step * 11 * tick, "carbon": value} for step, value in enumerate(intensities)]
    signals.append({"time_s": 10**7, "carbon": 90})
    return {"jobs": jobs, "nodes": nodes, "signals": signals}


def overload(tables, rng):
    """Turn some drawn jobs into services, gangs, jobs that share a GPU, and jobs that the record cuts off."""
    kinds = rng.sample(["service", "gang", "share", "censored"], rng.randint(1, 4))
    if "share" in kinds:
        for node in tables["nodes"]:
            node["gpus"] = node.get("gpus") or 2
    for job in tables["jobs"]:
        job |= {"state": "completed", "app": "batch"}
        kind = rng.choice([*kinds, "plain"])
        if kind == "service":
            job |= {"app": "service", "run_s": job["run_s"] or 1}
        elif kind == "gang":
            size = rng.choice([2, 2, 3])
            job |= {"pods": size, "gang_min": size, "cpu_milli": rng.choice([1000, 2000]), "memory_mib": 2048}
            job |= {"gpus": 0, "node_selector": "", "tolerations": "*"}
        elif kind == "share":
            job |= {"gpus": rng.choice([0.25, 0.5, 0.7]), "cpu_milli": 500, "memory_mib": 1024}
        elif kind == "censored":
            job |= {"state": "running", "run_s": ""}
    return kinds


def trace_with_bare_services(tables, folder):
    """Write a trace whose services have no owner, as in the public traces. A table's services would get one."""
    jobs, nodes = (pd.DataFrame(tables[name]).replace("", None) for name in ("jobs", "nodes"))
    trace = from_jobs(jobs, nodes, preempt=False)
    is_service = np.array(trace.workloads["app"].to_pylist()) == "service"
    kinds = np.where(is_service, WorkloadKind.SERVICE.value, WorkloadKind.JOB.value)
    is_deleted = is_service[workload_rows(trace)]
    run_us = column(trace.pods, "run_us")
    pods = with_column(trace.pods, "t_end", pa.array(column(trace.pods, "t_submit") + run_us, mask=~is_deleted))
    pods = with_column(pods, "run_us", pa.array(run_us, mask=is_deleted | ~valid(trace.pods, "run_us")))
    edited = trace.tables() | {"workloads": with_column(trace.workloads, "kind", kinds), "pods": pods}
    write_trace(Trace.from_tables(trace.manifest, edited, "drawn"), folder / "trace", force=True)
    return {"path": "trace"}


def plan_run(folder, tables, policy, *, seed=1, replay=(), preempt=False, **keys):
    folder.mkdir(exist_ok=True)
    (folder / "own.py").write_text(PLUGINS)
    for name, rows in tables.items():
        with (folder / f"{name}.csv").open("w", newline="") as file:
            writer = csv.DictWriter(file, dict.fromkeys(name for row in rows for name in row))
            writer.writeheader()
            writer.writerows(rows)
    trace = {"jobs": "jobs.csv", "nodes": "nodes.csv", "signals": ["signals.csv"], "preempt": preempt}
    trace = keys.pop("trace", trace)
    trace["replay"] = dict(replay)
    if trace["replay"].get("mode") != "inflate":
        trace["replay"].setdefault("estimates", "run-time")
    experiment = {"name": "loop", "trace": trace, "axes": {"policy": {"p": policy}, "seed": [seed]}, **keys}
    (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        (spec,) = make_plan(load_experiment(folder / "experiment.yaml")).selected
    return spec


def draw_run(seed, folder):
    rng = Random(seed)
    tables = draw_tables(rng)
    names = [rng.choice(SCORES)]
    kind = seed % 3
    if kind:
        names.append(rng.choice(FILTERS if kind == 1 else ORDERS))
    policy = "+".join(filter(None, names)) or {}
    replay = {
        "expand": rng.choice(["workloads", "pods"]),
        "decisions": rng.choice(["none", "counted", "all", "counted"]),
    }
    keys = {"on_preemption": "resume", "job_overheads": {"suspend": "60s"}} if rng.random() < 0.5 else {}
    return plan_run(folder, tables, policy, seed=seed, replay=replay, **keys)


def draw_overloaded_run(seed, folder):
    """Of five draws, three are timed tables, one fills a cluster, and one is generated, with services."""
    rng = Random(seed)
    tables = draw_tables(rng)
    kinds = overload(tables, rng)
    names = [rng.choice(SCORES), rng.choice([{}, {}, "GpuShare", "GpuShare", "fcfs", "own.py:TwoPerNode"])]
    replay = {"expand": "pods" if "service" in kinds else rng.choice(["workloads", "pods"])}
    keys = {}
    if seed % 5 == 3:
        names = [rng.choice(SCORES[:4]), rng.choice([{}, "GpuShare", "GpuShare"])]
        replay = {"expand": "pods"}
        load = dict.fromkeys(["cpu", "memory", "gpu"], rng.choice([1.2, 2]))
        keys["trace"] = {"generate": {"pods": 150, "nodes": 12, "seed": seed, "load": load}}
    elif seed % 5 == 4:
        names = [rng.choice(SCORES[:5]), rng.choice([{}, "GpuShare", "own.py:TwoPerNode", "own.py:Moody"])]
        replay = {"mode": "inflate", "resource": "cpu", "ratio": 1.5}
    elif "service" in kinds:
        keys["trace"] = trace_with_bare_services(tables, folder)
    replay["decisions"] = rng.choice(["none", "none", "counted"])
    return plan_run(folder, tables, "+".join(filter(None, names)) or {}, seed=seed, replay=replay, **keys)


def draw_run_with_ingredients(seed, folder):
    """Every other draw has a policy that only admits jobs."""
    rng = Random(seed)
    tables = draw_tables(rng)
    kinds = overload(tables, rng) if rng.random() < 0.5 else []
    names = [rng.choice([*SCORES, "own.py:Witness"]), rng.choice(ADMISSIONS if seed % 2 else [{}, {}, *FILTERS])]
    replay = {"expand": rng.choice(["workloads", "pods"]), "decisions": rng.choice(["none", "none", "counted"])}
    keys = add_ingredients(rng, tables, replay, folder)
    if "service" in kinds and not seed % 2:
        names[1] = {}  # the trace below has no signals
        replay["expand"] = "pods"
        keys["trace"] = trace_with_bare_services(tables, folder)
    elif "service" in kinds:
        for job in tables["jobs"]:
            job["app"] = "batch"
    return plan_run(folder, tables, "+".join(filter(None, names)) or {}, seed=seed, replay=replay, **keys)


@pytest.fixture(autouse=True)
def few_samples():
    with patch.object(drivers, "SAMPLES", 10):
        yield


@pytest.mark.slow
@pytest.mark.parametrize("draw", [draw_run, draw_overloaded_run, draw_run_with_ingredients])
@pytest.mark.parametrize("seeds", [range(18), pytest.param(range(18, 150), marks=pytest.mark.release)], ids=str)
def test_the_loop_gives_the_tables_of_the_full_model(seeds, draw, tmp_path, monkeypatch):
    monkeypatch.setattr(table_jobs, "_PODS_AT_ONCE", 7)  # so that shapes recur in later blocks
    reasons = []
    longest_wait_s = 0
    for seed in seeds:
        spec = draw(seed, tmp_path / str(seed))
        output = run(spec)
        assert list(differences(spec, output)) == [], seed
        with monkeypatch.context() as environment:
            environment.setenv("KSCHED_PLAIN", "table-loop")
            without = run(spec)
        assert (without.tables, without.attempts) == (output.tables, output.attempts), seed
        reasons.append(output.path_reason)
        if output.path_reason == LOOPED:
            longest_wait_s = max(longest_wait_s, *output.tables["replicas"]["wait_s"].fill_null(0).to_pylist())
    assert reasons.count(LOOPED) > (0.45 if draw is draw_overloaded_run else 0.8) * len(seeds), set(reasons)
    assert longest_wait_s > 600


def plain_tables(**first_job):
    jobs = [{"job": f"job-{n}", "submit_s": n, "run_s": 10, "cpu_milli": 2000, "priority": 0} for n in range(8)]
    jobs[0] |= first_job
    nodes = [{"name": f"n{n}", "cpu_milli": 2000, "gpus": 0} for n in range(2)]
    return {"jobs": jobs, "nodes": nodes, "signals": [{"time_s": 0, "carbon": 1}, {"time_s": 10**7, "carbon": 2}]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "first_job", "keys", "reason"),
    [
        ("own.py:Impatient", {}, {}, "retry_after"),
        ("own.py:Narrowing", {}, {}, "an empty set of nodes"),
        ("own.py:Nosy", {}, {}, "cycle.queue"),
        ("own.py:Refusing", {}, {}, "Reserve"),
        (
            PREEMPTIVE,
            {"run_s": 99},
            {},
            "stops",
        ),
        ({}, {"priority": 5, "submit_s": 3}, {"preempt": True}, "may preempt"),
        ({}, {"pods": 3, "gang_min": 2}, {}, "gang"),
        ({}, {"pods": 501, "cpu_milli": 1}, {}, "more pods than its controller"),
        ("own.py:Bouncer", {}, {}, "rejects one"),
        ({}, {}, {"cluster": {"kubernetes": "1.30"}}, "queue"),
        ({}, {}, {"job_overheads": {"start": "1s"}}, "job_overheads.start"),
    ],
)
def test_a_run_that_needs_more_says_why_and_loses_nothing(policy, first_job, keys, reason, tmp_path):
    spec = plan_run(tmp_path, plain_tables(**first_job), policy, **keys)
    output = run(spec)
    assert output.path == "direct" and output.path_reason.startswith("not in the table loop")
    assert reason in output.path_reason
    assert list(differences(spec, output)) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "replay", [{"decisions": "none"}, {"decisions": "counted"}, {"decisions": "none", "unfit_jobs": "wait"}]
)
@pytest.mark.parametrize(
    ("policy", "first_job", "unstarted"),
    [
        ("own.py:Never", {}, 1),
        ("own.py:Tardy", {}, 1),
        ("own.py:Preparing", {}, 0),
        ({}, {"priority": 5}, 0),
        ({}, {"pods": 3}, 0),
        ({}, {"pods": 2, "gang_min": 2}, 0),
        ({}, {"pods": 2, "gang_min": 2, "submit_s": 3}, 0),
        ({}, {"cpu_milli": 2001}, 1),
        ("sjf", {"cpu_milli": 2001, "pods": 2}, 2),
        ({}, {"gpus": 1}, 1),
    ],
)
def test_one_change_to_a_plain_table_keeps_it_in_the_loop(policy, first_job, unstarted, replay, tmp_path):
    spec = plan_run(tmp_path, plain_tables(**first_job), policy, replay=replay)
    output = run(spec)
    assert output.path_reason == LOOPED
    assert output.tables["replicas"]["t_start_us"].null_count == unstarted
    assert list(differences(spec, output)) == []


@pytest.mark.slow
@pytest.mark.parametrize("policy", [{}, "fcfs", "CarbonDelay"])
def test_a_horizon_stops_the_loop_while_a_gang_waits(policy, tmp_path):
    tables = plain_tables(pods=2, gang_min=2, submit_s=3)
    spec = plan_run(tmp_path, tables, policy, replay={"horizon": "5s"})
    output = run(spec)
    assert output.path_reason == LOOPED
    # Two jobs have run since the trace's first two seconds. The gang's two pods and four other jobs wait.
    assert output.tables["pods"]["useful_s"].to_pylist() == [5, 4, 0, 0, 0, 0, 0, 0]
    assert list(differences(spec, output)) == []


@pytest.mark.slow
@pytest.mark.parametrize("policy", [{}, "fcfs"])
def test_pods_that_can_never_continue_leave_the_loop(policy, tmp_path):
    tables = plain_tables()
    tables["signals"] = [{"time_s": 0, "speed factor": 1}, {"time_s": 15, "speed factor": 0}]
    spec = plan_run(tmp_path, tables, policy)
    output = run(spec)
    assert "speed 0" in output.path_reason
    assert list(differences(spec, output)) == []


@pytest.mark.slow
@pytest.mark.parametrize("decisions", ["none", "counted"])
def test_a_backlog_that_bulk_retries_serve_better_leaves_the_loop(decisions, tmp_path, monkeypatch):
    monkeypatch.setattr(failures, "_FREE_CYCLES", 0)
    monkeypatch.setattr(failures, "_CYCLES_PER_POD", 0)
    tables = plain_tables()
    for job in tables["jobs"]:
        job["cpu_milli"] = 500
    spec = plan_run(tmp_path, tables, "own.py:TwoPerNode", replay={"decisions": decisions})
    output = run(spec)
    assert "retried in bulk" in output.path_reason
    assert list(differences(spec, output)) == []


@pytest.mark.slow
def test_pods_that_exclude_each_other_stay_out_of_the_loop(tmp_path):
    apart = {"labelSelector": {}, "topologyKey": "kubernetes.io/hostname"}
    scenario = draw_scenario(0, ["no_decisions"])
    scenario.template = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}}
    (spec,) = make_plan(load_experiment(scenario.write(tmp_path))).selected
    output = run(spec)
    assert "rules about other pods" in output.path_reason
    assert list(differences(spec, output)) == []


@pytest.mark.slow
@pytest.mark.parametrize("policy", [{}, {"plugins": ["Fifo"]}], ids=["pods", "jobs"])
def test_pods_keep_their_requests_when_caches_are_cleared(policy, tmp_path):
    """A search or an environment alternates between traces, and each change clears the caches."""
    spec = plan_run(tmp_path, plain_tables(cpu_milli=500), policy)
    first = run(spec)
    forget_results()
    second = run(spec)
    assert second.path_reason == LOOPED
    # Each other job needs a whole node for ten seconds.
    starts_s = [0, 1, 10, 11, 20, 21, 30, 31]
    for output in (first, second):
        assert output.tables["pods"]["t_scheduled_us"].to_pylist() == [start * 10**6 for start in starts_s]


@pytest.mark.slow
def test_the_loop_records_the_placements_that_break_a_rule(tmp_path):
    tables = plain_tables()
    tables["nodes"][0]["taints"] = "team=a:NoSchedule"
    spec = plan_run(tmp_path, tables, {"disable": ["TaintToleration"]})
    output = run(spec)
    assert output.path_reason == LOOPED
    assert len(output.tables["violations"]) == 4
    assert list(differences(spec, output)) == []

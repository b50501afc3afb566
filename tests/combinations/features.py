"""The table of features. To add one, write a function that changes a scenario and decorate it with ``@feature``.

Features are applied in the order of this file. Each has its own random stream, so removing one leaves the draws of the
others unchanged.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from random import Random

from ksched.traces.jobs.placement import parse_placement, required_affinity, with_preferences

from .observer import HOOKS, plugin_source
from .scenario import CATALOGUE, INSTANCE_TYPE, QUEUES, SPARE_CPU, Job, Node, Scenario, base_scenario, merged

RACK = "ksched.dev/rack"
RETRY_S = 60
"""Time that clients may take to reconnect and retry after an outage."""


@dataclass(frozen=True)
class Feature:
    apply: Callable[[Scenario, Random], None]
    probability: float
    group: str | None
    needs: str | None
    full_model: bool


FEATURES: dict[str, Feature] = {}

REFUSED_PAIRS = (
    ("queue_order", "fairness"),  # one job policy hands out capacity
    ("queue_order", "job_policy"),
    ("fairness", "job_policy"),
    ("diktyo", "coscheduling_sort"),  # a profile has one queue sort
    ("topology", "kubernetes_1_35"),  # placements arrived in 1.36
    ("topology", "autoscaler"),  # autoscalers do not plan for placements
    ("required_rack", "autoscaler"),
    # These policies need to see every pod of the cluster.
    *(("schedulers", policy) for policy in ("queue_order", "fairness", "backfill", "kueue", "job_policy")),
    ("schedulers", "topology_policy"),
    ("schedulers", "consolidate"),
    ("schedulers", "rejections"),
    ("signals", "draw_of_trace"),  # such a short trace is not resampled by whole days
    ("speed_signal", "draw_of_trace"),
    ("run_time_matrix", "catalogue"),  # no column of the matrix is for such a machine
    ("run_time_matrix", "recorded_autoscaler"),
    # A rollout has one set of requests, and so no replicates but seeds.
    *(("rollout", name) for name in ("window", "window_of_replay", "period_of_replay", "separate_period")),
    *(("rollout", name) for name in ("draw_of_trace", "cell_of_trace", "several_tables")),
)
"""Features or groups that ksched may refuse to combine. Any other refusal is a violation."""


def feature(
    probability: float, *, group: str | None = None, needs: str | None = None, name: str | None = None, full_model=False
):
    """Register a feature. At most one of a ``group`` is drawn, and only if the earlier feature it ``needs`` was.

    A scenario has to take the direct path unless one of its features needs the ``full_model``.
    """

    def register(apply):
        FEATURES[name or apply.__name__] = Feature(apply, probability, group, needs, full_model)
        return apply

    return register


def draw_features(seed: int, *, direct: bool = False) -> tuple[str, ...]:
    chosen = ["direct"] if direct else []
    draws: dict[str, float] = {}
    for name, entry in FEATURES.items():
        key = entry.group or name
        draw = draws.setdefault(key, Random(f"{seed} choose {key}").random())
        draws[key] -= entry.probability
        if 0 <= draw < entry.probability and entry.needs in (None, *chosen) and not (direct and entry.full_model):
            chosen.append(name)
    rng = Random(f"{seed} conflicts")
    while (pair := refused_pair(chosen)) and (direct or rng.random() < 0.8):  # most seeds should get to run
        dropped = rng.choice(pair)
        chosen = [name for name in chosen if dropped not in (name, FEATURES[name].group)]
        chosen = [name for name in chosen if FEATURES[name].needs in (None, *chosen)]
    return tuple(chosen)


def draw_scenario(seed: int, features: Iterable[str] | None = None) -> Scenario:
    """Build the scenario of a seed, with its own features or with the given ones and those they need."""
    wanted = set(draw_features(seed) if features is None else features)
    for name, entry in reversed(FEATURES.items()):
        if name in wanted and entry.needs:
            wanted.add(entry.needs)
    scenario = base_scenario(seed, tuple(sorted(wanted, key=list(FEATURES).index)))
    for name in scenario.features:
        FEATURES[name].apply(scenario, Random(f"{seed} apply {name}"))
    return scenario


def refused_pair(features: Iterable[str]) -> tuple[str, str] | None:
    present = {key for name in features for key in (name, FEATURES[name].group)}
    return next(filter(present.issuperset, REFUSED_PAIRS), None)


@feature(0)
def direct(s, rng):
    """Only compare the two paths. Features that need this one go beyond what the invariants describe."""


# Trace


@feature(0.5, needs="direct")
def crowd(s, rng):
    """Make more controllers act at one instant than they have workers."""
    for number in range(rng.randint(7, 14)):
        run_times = [rng.choice([20, 21, 40, 100]) for _ in range(rng.choice([1, 1, 2, 4]))]
        job = Job(f"c{number}", rng.choice([0, 0, 0, 20]), 0.25, run_times, rng.choice(QUEUES))
        if rng.random() < 0.3:
            job.run_times, job.deleted = [None] * job.size, rng.choice([60, 120])
        s.jobs.append(job)


def _widen(job, rng, *, equal):
    size = rng.randint(2, 4)
    job.cpu = rng.choice([2, 3, 4] if size == 2 else [1, 2])
    job.run_times = [job.run_times[0] if equal else rng.randrange(5, 240, 5) for _ in range(size)]


@feature(0.5)
def replicas(s, rng):
    for job in rng.sample(s.jobs, 2):
        _widen(job, rng, equal=False)


@feature(0.55)
def gangs(s, rng):
    for job in rng.sample(s.jobs, rng.randint(1, 3)):
        _widen(job, rng, equal=rng.random() < 0.6)
        job.gang_min = job.size


@feature(0.4, needs="gangs")
def multi_node_jobs(s, rng):
    for job in s.jobs:
        if job.gang_min > 1:
            job.run_times, job.gang_min, job.one_per_node = job.run_times[:2], 2, True
            job.cpu = rng.choice([1, 2])


@feature(0.35, needs="gangs")
def partial_gangs(s, rng):
    for job in s.jobs:
        if job.gang_min > 2:
            job.gang_min = rng.randrange(2, job.size)


@feature(0.2)
def node_limits(s, rng):
    """Limit the pods per node, so that a job still fits on the two nodes that stay."""
    job = rng.choice([job for job in s.jobs if not job.one_per_node])
    if job.size == 1:
        _widen(job, rng, equal=False)
    for job in s.jobs:
        if job.size > 1 and not job.one_per_node:
            job.max_per_node = (job.size + 1) // 2


@feature(0.25)
def distinct_requests(s, rng):
    for job in s.jobs:
        job.memory_gib = job.cpu * rng.randint(512, 1024) / 1024
        job.cpu -= rng.randrange(3) / 8 if job.cpu >= 1 else 0


@feature(0.3)
def gpus(s, rng):
    s.nodes[0].gpus = s.nodes[1].gpus = 2
    for job in rng.sample(s.jobs, 5):
        job.gpu_milli = 1000


@feature(0.5, needs="gpus")
def gpu_sharing(s, rng):
    s.enable("GpuShare")
    for job in s.jobs:
        job.gpu_milli = job.gpu_milli and rng.choice([300, 500, 1000])


@feature(0.2)
def node_selectors(s, rng):
    for node in s.nodes:
        node.labels["disk"] = "hdd" if node.name == "n2" else "ssd"
    affinity = required_affinity({"matchExpressions": [{"key": "disk", "operator": "NotIn", "values": ["hdd"]}]})
    for job in rng.sample(s.jobs, 4):
        job.placement |= rng.choice([{"nodeSelector": {"disk": "ssd"}}, {"affinity": affinity}])
        job.forbidden_nodes = ("n2",)


@feature(0.2)
def node_preferences(s, rng):
    for node in s.nodes:
        node.labels["tier"] = rng.choice(["fast", "medium", "slow"])
    for job in rng.sample(s.jobs, 4):
        preferences = parse_placement("prefers", rng.choice(["tier=fast", "tier=fast:80;tier!=slow:20"]))
        job.placement["affinity"] = with_preferences(job.placement.get("affinity", {}), preferences, {"tier"})


@feature(0.2)
def taints(s, rng):
    s.nodes[2].taints.append({"key": "team", "value": "red", "effect": "NoSchedule"})
    for job in s.jobs:
        team = rng.choice(["red", "blue"])
        job.placement["tolerations"] = [{"key": "team", "value": team}]
        if team != "red":
            job.forbidden_nodes = ("n2",)


@feature(0.12)
def infeasible_job(s, rng):
    job = rng.choice(s.jobs)
    job.cpu, job.feasible = 16, False
    if job.submit % 20:  # a draw would change the scenarios of all seeds
        s.replay["unfit_jobs"] = "wait"


@feature(0.3)
def services(s, rng):
    for name in ("web", "db"):
        submit = rng.randrange(0, 100, 10)
        deleted = submit + rng.randrange(40, 600, 20)
        s.jobs.append(Job(name, submit, 1, [None] * rng.randint(1, 3), rng.choice(QUEUES), deleted=deleted))


@feature(0.08)
def endless_service(s, rng):
    s.jobs.append(Job("agent", 0, SPARE_CPU / 2, [None, None]))


@feature(0.25)
def dependencies(s, rng):
    ending = sorted((job for job in s.jobs if job.deleted or not job.is_service), key=lambda job: job.submit)
    for position in rng.sample(range(2, len(ending)), 3):
        ending[position].after = [job.name for job in rng.sample(ending[:position], rng.randint(1, 2))]


@feature(0.5, needs="dependencies")
def think_times(s, rng):
    for job in s.jobs:
        job.think = rng.choice([0, 20, 400]) if job.after else 0


@feature(0.5, needs="dependencies")
def edges(s, rng):
    for job in s.jobs:
        job.transfers = [rng.choice([0, 7, 90]) for _ in job.after]
    s.speeds = (0, s.speeds[1])


@feature(0.4)
def priorities(s, rng):
    for job in s.jobs:
        job.priority = rng.choice([0, 0, 100, 1000])


@feature(0.2)
def protected_jobs(s, rng):
    for job in s.jobs:
        if not job.is_service:  # one that never ends could keep others out for ever
            job.preemptible = rng.random() < 0.5


@feature(0.2, needs="priorities")
def non_preempting_priorities(s, rng):
    s.template |= {"preemptionPolicy": "Never"}


@feature(0.4, needs="direct")
def urgent_jobs(s, rng):
    for number in range(rng.randint(2, 5)):
        run_times = [rng.choice([0, 1, 9, 10, 20])] * rng.randint(1, 3)
        s.jobs.append(Job(f"u{number}", rng.choice([1, 10, 20, 21, 30, 40]), 4, run_times, priority=2000 + number))


@feature(0.3, needs="direct")
def cancelled_jobs(s, rng):
    for job in rng.sample(s.jobs, 3):
        size = rng.choice([job.size, job.size, 23]) if job.gang_min == 1 else job.size
        job.cpu *= 0.125 if size > job.size else 1
        job.run_times, job.deleted = [None] * size, job.submit + rng.choice([0, 1, 20, 100])
        job.cancelled = rng.random() < 0.7


@feature(0.25, needs="direct")
def staggered_replicas(s, rng):
    for job in s.jobs:
        job.stagger = 0 if job.deleted is not None else rng.choice([0, 1, 20])


@feature(0.4, needs="direct")
def short_times(s, rng):
    """Let pods start and end within the controllers' batch periods and back-offs."""
    scale = rng.choice([0.0125, 0.05, 0.1, 0.25])
    for job in s.jobs:
        job.submit *= scale
        job.deleted = job.deleted and job.deleted * scale
        job.run_times = [time and time * scale for time in job.run_times]


@feature(0.15, needs="direct")
def no_grace_period(s, rng):
    s.template["terminationGracePeriodSeconds"] = 0


@feature(0.15, needs="direct")
def short_job_backoff(s, rng):
    s.configure(controllers={"job_backoff": rng.choice(["0s", "1s", "2500ms"]), "job_max_backoff": "8s"})


@feature(0.2)
def node_churn(s, rng):
    s.nodes.append(Node("leaving", 4 + SPARE_CPU, "r1", leaves=rng.randrange(20, 240, 20)))
    s.nodes.append(Node("joining", 2 + SPARE_CPU, "r1", joins=rng.randrange(100, 400, 20)))


@feature(0.6, needs="node_churn")
def graceful_departure(s, rng):
    next(node for node in s.nodes if node.leaves).departure = rng.choice(["drain", "consolidation", "scale-down"])


@feature(0.2)
def prices(s, rng):
    s.has_prices = True


@feature(0.2)
def watts(s, rng):
    s.watts_per_core = (rng.choice([0, 10]), 30)


@feature(0.5, needs="watts")
def power_model(s, rng):
    """The nodes' own watts, and 100 W for each busy GPU."""
    s.files["power.py"] = """
class Linear:
    def watts(self, nodes):
        load = nodes.usage("cpu") / nodes.allocatable("cpu")
        gpus = (nodes.devices.count - nodes.devices.wholly_free) * 100
        return nodes.allocatable("cpu") / 1000 * (self.idle + (self.full - self.idle) * load) + gpus

    def __init__(self, idle, full):
        self.idle = idle
        self.full = full
"""


@feature(0.5, needs="watts")
def job_power(s, rng):
    """Most jobs have their own power. The class of ``power_model`` leaves it out."""
    s.job_watts = {job.name: rng.randrange(0, 900, 50) for job in s.jobs if rng.random() < 0.8}


@feature(0.6, needs="watts")
def signals(s, rng):
    s.carbon = {rack: [rng.randrange(0, 500, 50) for _ in range(12)] for rack in ("r0", "r1")}


@feature(0.5, needs="prices")
def price_table(s, rng):
    """The table has another price for the first node, and a type that no node has."""
    s.nodes[0].labels["node.kubernetes.io/instance-type"] = "first"
    s.files["prices.csv"] = "instance_type,price\nfirst,0.7\nspare,1\n"


@feature(0.2, needs="direct")
def recorded_start(s, rng):
    """The first job was running when the trace began, on a node that may be too small for it."""
    s.jobs[0].recorded_node = rng.choice(["n0", "n1", "n2"])
    s.replay["start"] = "recorded"


@feature(0.5)
def bare_pods(s, rng):
    s.replay["expand"] = "pods"


@feature(0.12)
def horizon(s, rng):
    s.replay["horizon"] = f"{rng.randrange(100, 600, 20)}s"


# Policy


@feature(0.25, group="gang_plugin", needs="gangs")
def coscheduling(s, rng):
    s.enable("Coscheduling", permitWaitingTimeSeconds=rng.choice([10, 60, 200]))


@feature(0.4, needs="coscheduling")
def coscheduling_options(s, rng):
    backoff, percentage = rng.choice([(0, 50), (15, 0), (15, 50)])
    s.policy["args"]["Coscheduling"] |= {"podGroupBackoffSeconds": backoff, "podGroupRejectPercentage": percentage}


@feature(0.3, needs="coscheduling")
def coscheduling_sort(s, rng):
    s.enable("ksched_plugins.groups.coscheduling:CoschedulingSort")


@feature(0.45, group="gang_plugin", needs="gangs")
def gang_scheduling(s, rng):
    s.enable("GangScheduling")


@feature(0.08, group="gang_plugin", needs="gangs")
def no_gang_plugin(s, rng):
    s.policy["disable"] = ["Coscheduling"]


@feature(0.5, needs="no_gang_plugin")
def studies(s, rng):
    """``Scenario.write`` adds the key."""


@feature(0.3, needs="gang_scheduling")
def topology(s, rng):
    s.enable("TopologyPlacementGenerator", topologyKey=RACK)


@feature(0.25)
def kubernetes_1_35(s, rng):
    s.configure(kubernetes="1.35")


def _estimates(s, rng):
    s.replay["estimates"] = rng.choice(["run-time", {"spread": 2}])


def _queue_order(plugin, args, s, rng):
    head_of_line = rng.random() < 0.3
    s.strict_order |= head_of_line
    s.enable(plugin, headOfLine=head_of_line, preempt=rng.random() < 0.6, **args)
    _estimates(s, rng)
    for job in s.jobs:
        job.deadline = job.submit + rng.randrange(100, 900)


for _name, _plugin, _args in (
    ("fifo", "Fifo", {}),
    ("sjf", "ShortestJobFirst", {}),
    ("srtf", "ShortestRemainingTime", {}),
    ("las", "LeastAttainedService", {"thresholds": [40, 160]}),
    ("edf", "EarliestDeadlineFirst", {}),
):
    feature(0.08, group="queue_order", name=_name)(partial(_queue_order, _plugin, _args))


@feature(0.06, group="queue_order")
def priority_function(s, rng):
    head_of_line = rng.random() < 0.3
    s.strict_order |= head_of_line
    s.enable(rng.choice(["WFP3", "UNICEP", "F1"]), headOfLine=head_of_line)
    _estimates(s, rng)


@feature(0.05, group="fairness")
def drf(s, rng):
    s.enable("DominantResourceFairness", weights={"red": rng.choice([1, 3])})


@feature(0.05, group="fairness")
def fair_share(s, rng):
    s.enable("FairShare", priorityDecayHalfLife=300, priorityWeightAge=rng.choice([0, 1]))


def _job_policy(s, rng, module, name, **args):
    s.enable(f"ksched_plugins.job_policies.{module}:{name}")
    s.policy.setdefault("args", {})[name] = args
    _estimates(s, rng)


@feature(0.2, group="job_policy", needs="gpus")
def max_min_fairness(s, rng):
    flags = {name: rng.random() < 0.6 for name in ("heterogeneityAware", "fillBetweenRounds")}
    _job_policy(s, rng, "max_min_fairness", "MaxMinFairness", roundSeconds=rng.choice([100, 150]), **flags)
    s.may_thrash = True  # a round may be too short to reach a checkpoint


@feature(0.08, group="job_policy")
def marginal_gain(s, rng):
    _job_policy(s, rng, "marginal_gain", "MarginalGain", roundSeconds=rng.choice([20, 60]))


@feature(0.07, group="job_policy")
def rack_consolidation(s, rng):
    _job_policy(s, rng, "rack_consolidation", "RackConsolidation", minRemainingSeconds=rng.choice([0, 50]))


@feature(0.05, group="job_policy")
def critical_path(s, rng):
    _job_policy(s, rng, "critical_path_first", "CriticalPathFirst")


_LEARNER = """
from zlib import crc32


class Learner:
    name = "Learner"
    reads_completed_jobs = True

    def plan_jobs(self, plan, jobs, nodes):
        done = jobs.completed
        assert len({*done.id, *jobs.id}) == len(done) + len(jobs)
        columns = done.id, done.run_s.round(6), done.end_s, done.pods, done.request("cpu")
        checksum = crc32(repr([column.tolist() for column in columns]).encode())
        plan.record(jobs=len(jobs))
        plan.fill((jobs.id * checksum % 101).argsort(kind="stable"))
"""


@feature(0.08, group="job_policy")
def completed_jobs(s, rng):
    """Order jobs by a checksum of the completed ones, so that any difference changes the decisions."""
    s.files["learner.py"] = _LEARNER
    s.enable("learner.py:Learner")


@feature(0.15, group="topology_policy", needs="gangs")
def required_rack(s, rng):
    mode = rng.choice(["BestFit", "LeastFreeCapacity"])
    s.enable("TopologyAware", levels=["zone", "rack", "node"][rng.randrange(2) :], required="rack", mode=mode)


@feature(0.2, group="topology_policy", needs="gangs")
def preferred_rack(s, rng):
    modes = {"mode": rng.choice(["BestFit", "LeastFreeCapacity", "Balanced"]), "unconstrainedMode": "BestFit"}
    rules = [{"maxPods": 2, "preferred": "node"}, {"labels": {"ksched.dev/queue": QUEUES[0]}}]
    s.enable("TopologyAware", levels=["rack", "node"], preferred="rack", rules=rules[: rng.randrange(3)], **modes)


@feature(0.08)
def domain_counts(s, rng):
    s.configure(topology={"levels": rng.choice([["rack"], ["zone", "rack", "node"]])})


@feature(0.07)
def carbon_delay(s, rng):
    series = {"intensity": [rng.randrange(500) for _ in range(5)], "stepSeconds": rng.choice([40, 500])}
    _job_policy(s, rng, "carbon_delay", "CarbonDelay", maxDelaySeconds=rng.choice([100, 2000]), **series)


@feature(0.15, needs="watts")
def daily_tariff(s, rng):
    """Place pods by a price that the experiment's power model gives for each hour of the day."""
    s.policy = merged(s.policy, {"score": {"CleanestNode": 2}, "args": {"CleanestNode": {"signal": "price"}}})


@feature(0.4, needs="signals")
def cleanest_node(s, rng):
    s.policy = merged(s.policy, {"score": {"CleanestNode": 3}})


@feature(0.4, needs="signals")
def forecast(s, rng):
    """Delay jobs by a forecast of the signal, which may have errors."""
    _job_policy(s, rng, "carbon_delay", "CarbonDelay", maxDelaySeconds=rng.choice([100, 400]))
    if rng.random() < 0.7:
        s.configure(forecast={"error": 0.3})


@feature(0.12)
def consolidate(s, rng):
    args = {"budget": rng.choice([20, 300]), "intervalSeconds": rng.choice([30, 70])}
    s.enable("ksched_plugins.job_policies.consolidate:Consolidate")
    s.policy.setdefault("args", {})["Consolidate"] = args


IMPATIENT = """
class Impatient:
    name = "Impatient"
    job_stage = "admit"

    def plan_jobs(self, plan, jobs, nodes):
        due_s = jobs.submit_s + {patience_s}
        is_chosen = (jobs.id % {one_in} == 0) & ~jobs.is_daemon
        plan.reject(is_chosen & (due_s <= plan.now_s + 1e-6), "too slow")
        for time_s in due_s[is_chosen]:
            plan.wake_at(time_s)
"""


@feature(0.04)
def rejections(s, rng):
    """Reject some of the jobs that have not ended a while after their submission, whether they wait or run."""
    s.files["impatient.py"] = IMPATIENT.format(patience_s=rng.choice([0, 20.5, 90.5]), one_in=rng.choice([2, 3]))
    s.enable("impatient.py:Impatient")


@feature(0.15)
def job_overheads(s, rng):
    s.configure(job_overheads={key: rng.choice(["0s", "3s"]) for key in ("start", "suspend", "migrate", "resize")})


@feature(0.2)
def on_preemption(s, rng):
    s.configure(on_preemption=rng.choice(["resume", "restart"]))


@feature(0.1, group="placement")
def backfill(s, rng):
    s.policy["place"] = "Backfill"
    s.policy.setdefault("args", {})["Backfill"] = {"reservations": rng.choice([1, None])}
    _estimates(s, rng)


@feature(0.08, group="placement")
def batches(s, rng):
    s.policy["place"] = rng.choice(["BestFitDecreasing", "FirstFitDecreasing", "BatchAssignment"])


@feature(0.15, group="placement")
def packing(s, rng):
    s.policy["score"] = {"BestFit": 1}


@feature(0.05, group="placement")
def alpha_evolve(s, rng):
    s.policy["score"] = {"AlphaEvolve": 1}


@feature(0.05, group="placement")
def aligned_end_times(s, rng):
    s.policy["score"] = {"AlignedEndTimes": 1}
    _estimates(s, rng)


@feature(0.22)
def kueue(s, rng):
    nominal, borrowing = rng.choice([4, 5, 6]) + SPARE_CPU, rng.choice([2, 4, 4])
    strategy = rng.choice(["BestEffortFIFO", "BestEffortFIFO", "StrictFIFO"])
    quota = {"name": "cpu", "nominalQuota": nominal, "borrowingLimit": borrowing}
    spec = {"cohort": "all", "queueingStrategy": strategy, "resourceGroups": [{"flavors": [{"resources": [quota]}]}]}
    s.enable("Kueue", clusterQueues={name: dict(spec) for name in QUEUES}, quotaCheckStrategy="IgnoreUndeclared")
    s.strict_order |= strategy == "StrictFIFO"
    s.quotas = {(name,): nominal + borrowing for name in QUEUES} | {QUEUES: 2 * nominal}
    for job in s.jobs:
        job.feasible &= job.cpu * job.size <= nominal + borrowing


@feature(0.6, needs="kueue")
def reclaim(s, rng):
    args = s.policy["args"]["Kueue"]
    for spec in args["clusterQueues"].values():
        within = rng.choice(["Never", "LowerPriority"])
        spec["preemption"] = {"reclaimWithinCohort": "Any", "withinClusterQueue": within}
    if rng.random() < 0.3:
        args["fairSharing"] = {}


def _kueue_object(kind, name, spec):
    return {"apiVersion": "kueue.x-k8s.io/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@feature(0.4, needs="kueue")
def kueue_flavors(s, rng):
    """A small quota on copies of the first two nodes is tried before the main one. The third node has no flavor."""
    for number, node in enumerate(s.nodes[:2]):
        s.nodes.append(replace(node, name=f"spot{number}", rack="r2", labels=node.labels | {"pool": "spot"}))
        node.labels["pool"] = "main"
    args, nominal = s.policy["args"]["Kueue"], rng.choice([2, 3]) + SPARE_CPU
    spot = {"name": "spot", "resources": [{"name": "cpu", "nominalQuota": nominal, "borrowingLimit": 1}]}
    for spec in args["clusterQueues"].values():
        spec["resourceGroups"] = [{"flavors": [spot, spec["resourceGroups"][0]["flavors"][0] | {"name": "main"}]}]
        spec["flavorFungibility"] = {
            "whenCanBorrow": rng.choice(["Borrow", "TryNextFlavor"]),
            "whenCanPreempt": rng.choice(["Preempt", "TryNextFlavor"]),
        }
    args["manifests"] = [
        _kueue_object("ResourceFlavor", name, {"nodeLabels": {"pool": name}}) for name in ("spot", "main")
    ]
    s.spot_quotas = {(name,): nominal + 1 for name in QUEUES} | {QUEUES: 2 * nominal}
    for job in s.jobs:
        job.forbidden_nodes += ("n2",)
        if rng.random() < 0.25:
            job.placement = merged(job.placement, {"nodeSelector": {"pool": "main"}})
            job.forbidden_nodes += ("spot0", "spot1")


@feature(0.45, needs="kueue")
def kueue_topology(s, rng):
    """All flavors have a topology, so quota comes with nodes. Ample quota leaves only the nodes to preempt for."""
    if not s.has("required_rack", "preferred_rack"):
        s.enable("TopologyAware", levels=["rack", "node"])
    args = s.policy["args"]["Kueue"]
    flavors = args.setdefault("manifests", [_kueue_object("ResourceFlavor", "default", {})])
    for flavor in flavors:
        flavor["spec"]["topologyName"] = "racks"
    if not s.has("kueue_flavors") and rng.random() < 0.5:
        for spec in args["clusterQueues"].values():
            spec["resourceGroups"] = [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": 1000}]}]}]
        s.quotas = {}


@feature(0.3, needs="kueue")
def kueue_pods_ready(s, rng):
    """The timeout is short enough for workloads to lose their quota while they wait for nodes."""
    strategy = {"backoffBaseSeconds": 5, "backoffMaxSeconds": 20, "timestamp": rng.choice(["Eviction", "Creation"])}
    s.policy["args"]["Kueue"]["waitForPodsReady"] = {"timeout": "47s", "requeuingStrategy": strategy}


@feature(0.2, needs="kueue")
def kueue_handover(s, rng):
    s.policy["args"]["Kueue"]["handoverSeconds"] = rng.choice([0.5, 2.2])


@feature(0.2, needs="kueue")
def kueue_changed_quotas(s, rng):
    """The queues are written without quota, which ``nominalQuotas`` restores."""
    args = s.policy["args"]["Kueue"]
    args["nominalQuotas"] = {}
    args["localQueueDefaulting"] = False
    prefix = "for-" if s.has("kueue_manifests") else ""
    for name, spec in args["clusterQueues"].items():
        spec["resourceGroups"] = json.loads(json.dumps(spec["resourceGroups"]))  # the queues share them
        for flavor in spec["resourceGroups"][0]["flavors"]:
            quota = flavor["resources"][0]
            args["nominalQuotas"][f"{prefix}{name}/{flavor.get('name', 'default')}"] = {"cpu": quota["nominalQuota"]}
            quota["nominalQuota"] = 0


@feature(0.4, needs="kueue")
def kueue_manifests(s, rng):
    """The queues come as Kueue's objects, with LocalQueues that lead to them and a Cohort."""
    args = s.policy["args"]["Kueue"]
    specs = [("Cohort", "all", {})]
    for name, spec in args.pop("clusterQueues").items():
        specs += [("ClusterQueue", f"for-{name}", spec), ("LocalQueue", name, {"clusterQueue": f"for-{name}"})]
    manifests = [*args.pop("manifests", ()), *(_kueue_object(*entry) for entry in specs)]
    if rng.random() < 0.5:
        args["manifests"] = manifests
    else:
        args["file"], s.files["queues.json"] = "queues.json", json.dumps(manifests)


# Control plane and nodes


def _delay(rng):
    return rng.choice(["5ms", {"kind": "uniform", "low": "1ms", "high": "40ms"}])


@feature(0.2, full_model=True)
def apiserver_latency(s, rng):
    s.configure(apiserver={"request": _delay(rng), "response": _delay(rng), "watch": _delay(rng)})
    s.lag += 1


@feature(0.12, full_model=True)
def etcd_latency(s, rng):
    s.configure(etcd={"network": _delay(rng), "commit": _delay(rng), "disk": {"sync": "2ms"}})
    s.lag += 2


@feature(0.15)
def scheduler_latency(s, rng):
    s.configure(scheduler={"decision": _delay(rng)})
    s.lag += 1


@feature(0.3, needs="scheduler_latency")
def time_per_node(s, rng):
    s.configure(scheduler={"decision_per_node": "3ms"})


@feature(0.1, needs="direct")
def slow_decisions(s, rng):
    """Whole seconds let decisions coincide with arrivals and exits."""
    s.configure(scheduler={"decision": rng.choice(["1s", "3s"])})


@feature(0.3, needs="scheduler_latency")
def decision_time(s, rng):
    s.policy |= {"decision_time": "20ms"}


@feature(0.12, full_model=True)
def realistic_preset(s, rng):
    s.configure(preset="realistic")
    s.lag += 1


@feature(0.5, needs="realistic_preset", full_model=True)
def tight_rate_limit(s, rng):
    s.policy = merged(s.policy, {"configuration": {"clientConnection": {"qps": rng.choice([2, 10]), "burst": 2}}})
    s.lag += 10


@feature(0.08, full_model=True)
def controller_limit(s, rng):
    s.configure(controllers={"client": {"qps": rng.choice([5, 10]), "burst": 3}})
    s.lag += 20


@feature(0.15, full_model=True)
def runtime_latency(s, rng):
    stop = rng.choice([1, 8])
    s.configure(runtime={"run_pod_sandbox": "800ms", "start_container": _delay(rng), "stop_container": f"{stop}s"})
    s.lag += 1 + stop


@feature(0.15, full_model=True)
def schedulers(s, rng):
    s.configure(scheduler={"instances": rng.randint(2, 4)})


@feature(0.15)
def usage(s, rng):
    s.configure(usage={"cpu": {"share": 0.9, "spread": 0.5, "varies": 0.2}, "step": "1m"})


@feature(0.25, needs="usage")
def memory_pressure(s, rng):
    s.configure(usage={"memory": {"share": 1.6, "varies": 0.3}})
    s.may_thrash = True


@feature(0.5, needs="usage")
def recorded_usage(s, rng):
    s.configure(usage={"warm_start": rng.random() < 0.5})
    shares = (0.5, 1, 1, 2, 3) if s.has("memory_pressure") else (0.5, 1)
    for job in rng.sample(s.jobs, len(s.jobs) * 3 // 4):
        for _ in job.run_times:
            times = sorted({0, *(rng.randrange(0, 300, rng.choice([1, 20])) for _ in range(5))})
            series = [(time, rng.choice([0, 0.5, 1, 2]), rng.choice(shares)) for time in times]
            # No node could hold a large pod at its peak.
            job.usage = (*job.usage, [(time, cpu, min(memory, max(4 / job.cpu, 1))) for time, cpu, memory in series])


@feature(0.3, needs="recorded_usage")
def memory_limits(s, rng):
    for job in s.jobs:
        if job.usage and (job.is_service or rng.random() < 0.1):
            job.memory_limit = 1.5
            job.usage[0][-2:-1] = [(time, cpu, 2) for time, cpu, _ in job.usage[0][-2:-1]]
            s.may_thrash = True


@feature(0.4, needs="usage")
def usage_score(s, rng):
    name = rng.choice(["TargetLoadPacking", "LoadVariationRiskBalancing"])
    provider = {"type": rng.choice(["Prometheus", "KubernetesMetricsServer"])}
    s.policy = merged(s.policy, {"score": {name: 1}, "args": {name: {"metricProvider": provider}}})


@feature(0.3, needs="usage")
def load_aware(s, rng):
    # With these, each pod passes on an idle node that it fits.
    args = {"usageThresholds": {"cpu": rng.choice([90, 100])}}
    if s.has("memory_pressure") or s.has("descheduler_by_usage"):
        args = {"usageThresholds": {"cpu": 0}}  # retries after each of their many evictions take too long
    s.policy = merged(s.policy, {"score": {"LoadAware": 1}, "args": {"LoadAware": args}})


@feature(0.4, needs="usage")
def set_requests(s, rng):
    name = rng.choice(["Overcommit", "KRR", "VerticalPodAutoscaler", "SummedPeak"])
    s.enable(name, **{"KRR": {"pointsRequired": 1}, "VerticalPodAutoscaler": {"minReplicas": 1}}.get(name, {}))
    s.may_thrash = True


@feature(0.4, needs="set_requests")
def rollout(s, rng):
    times = [job.submit for job in s.jobs]
    s.configure(right_sizing={"after": f"{int(rng.uniform(0, max(times) - min(times)))}s"})


@feature(0.7, needs="direct")
def late_beginning(s, rng):
    if s.has("rollout") and not s.has("horizon", "backlog") and not any(job.after for job in s.jobs):
        s.configure(right_sizing={"warm_up": f"{rng.choice([1, 10, 60])}s"})


@feature(0.18)
def run_time_model(s, rng):
    model, (slowest, fastest) = rng.choice(
        [
            ({"factors": {"r0": 2, "r1": 0.5}, "label": RACK}, (0.5, 2)),
            ({"neighbours": {"slowdown": 1, "by": "requests"}}, (0.5, 1)),
            ({"overload": True}, (0.05, 1)),
        ]
    )
    s.speeds = (s.speeds[0] * slowest, s.speeds[1] * fastest)
    s.configure(run_time=model | {"gangs": rng.choice(["each", "lockstep"])})


@feature(0.15)
def node_speeds(s, rng):
    for node in s.nodes:
        node.speed = rng.choice([0.5, 1, 2])
    s.speeds = (s.speeds[0] * 0.5, s.speeds[1] * 2)


@feature(0.15)
def speed_signal(s, rng):
    """The first node stalls and changes its speed, and then runs on."""
    s.speed_steps = [*(rng.choice([0, 0.5, 1, 2]) for _ in range(8)), 1]
    s.speeds = (0, s.speeds[1] * 2)


@feature(0.5, needs="node_speeds")
def run_time_matrix(s, rng):
    s.speed_matrix = [[rng.choice([0.5, 1, 1.25]) for _ in range(2)] for _ in range(3)]
    for node in s.nodes:
        node.labels["ksched.dev/run-time-column"] = rng.choice("01")
    for job in s.jobs:
        job.speed_row = rng.randrange(3)
    s.speeds = (s.speeds[0] * 0.5, s.speeds[1] * 1.25)


@feature(0.3, needs="node_speeds", group="own_model")
def added_seconds(s, rng):
    s.files["transfer.py"] = "class Transfer:\n    def added_seconds(self, pod, node):\n        return 3\n"
    s.configure(run_time={"model": "transfer.py:Transfer"})
    s.speeds = (0, s.speeds[1])


_SHARED_LINK = """
class Link:
    def __init__(self):
        self.flows, self.warm = set(), set()

    def added_seconds(self, pod, node):
        return 0 if node.name in self.warm else 3

    def speed(self, pod, node, neighbours):
        return 1 if len(self.flows) < 3 else 0.5

    def pod_started(self, pod, node):
        assert pod.uid not in self.flows
        pod.record(flows=len(self.flows))
        self.flows.add(pod.uid)
        self.warm.add(node.name)
        return len(self.flows) == 3

    def pod_ended(self, pod, node):
        self.flows.remove(pod.uid)
        return len(self.flows) == 2


class WarmFirst:
    name = "WarmFirst"

    def score(self, cycle, pod, nodes):
        return [100 * (name in nodes.model.warm) for name in nodes.names]
"""


@feature(0.1, group="own_model")
def model_with_state(s, rng):
    s.files["transfer.py"] = _SHARED_LINK
    s.configure(run_time={"model": "transfer.py:Link"})
    s.speeds = (0, s.speeds[1])


@feature(0.6, needs="model_with_state")
def reads_model(s, rng):
    s.policy = merged(s.policy, {"score": {"transfer.py:WarmFirst": 1}})


@feature(0.12, needs="gangs")
def span(s, rng):
    s.configure(run_time={"span": {"node": 0.8, "rack": 0.5}})
    s.speeds = (s.speeds[0] * 0.5, s.speeds[1])


@feature(0.85, needs="marginal_gain")
def scaling(s, rng):
    s.configure(run_time={"scaling": {0.5: 0.6, 2: 1.6, 3: 2}})
    # The last pod of a gang that can shrink may receive the speed of the whole job.
    s.speeds = (s.speeds[0], s.speeds[1] * 2 * max(job.size if 1 < job.gang_min < job.size else 1 for job in s.jobs))


@feature(0.3, needs="services")
def traffic(s, rng):
    calls = [{"called": "web", "rate": 5}, {"caller": "web", "called": "db", "rate": 9, "work": "200us"}]
    s.configure(traffic={"calls": calls})


@feature(0.5, needs="traffic")
def near_routing(s, rng):
    rule = rng.choice(["PreferClose", "PreferSameNode"])
    s.configure(traffic={"service": {"trafficDistribution": rule}, "timeout": rng.choice(["500us", "1s"])})


@feature(0.4, needs="traffic")
def round_trips(s, rng):
    pairs = itertools.combinations(sorted({f"zone-{node.rack}" for node in s.nodes}), 2)
    trips = [{"source": source, "target": target, "time": rng.choice(["2ms", "80ms"])} for source, target in pairs]
    calls = [{"called": "web", "rate": 5, "zone": "zone-r0"}, {"caller": "web", "called": "db", "rate": 9}]
    s.configure(traffic={"round_trips": trips, "calls": calls})


@feature(0.05)
def round_trips_alone(s, rng):
    if not s.has("traffic"):
        pairs = itertools.combinations([node.name for node in s.nodes], 2)
        s.configure(traffic={"round_trips": [{"source": a, "target": b, "time": "7ms"} for a, b in pairs]})


@feature(0.3, needs="traffic")
def external_sites(s, rng):
    sites = [*sorted({f"zone-{node.rack}" for node in s.nodes}), "factory", "dc", s.nodes[0].name]
    pairs = itertools.combinations(sites, 2)
    trips = [{"source": source, "target": target, "time": rng.choice(["2ms", "80ms"])} for source, target in pairs]
    calls = [
        {"caller": "sensors", "called": "web", "rate": 5, "caller_zone": "factory"},
        {"caller": "web", "called": "db", "rate": 9, "answer": 0},
        {"caller": "web", "called": "archive", "rate": 2, "answer": 100, "called_zone": "dc"},
    ]
    s.configure(traffic={"round_trips": trips, "calls": calls, "unit": rng.choice(["bytes", "requests"])})


@feature(0.4, needs="traffic")
def chosen_endpoints(s, rng):
    s.configure(traffic={"endpoints": rng.choice(["current", "synced"])})


@feature(0.3, needs="traffic", full_model=True)
def stale_endpoints(s, rng):
    s.configure(proxy={"enabled": True})


@feature(0.6, needs="traffic")
def traffic_score(s, rng):
    s.policy = merged(s.policy, {"score": {rng.choice(["TrafficLocality", "NetworkOverhead"]): 1}})


@feature(0.4, needs="traffic")
def diktyo(s, rng):
    s.policy = merged(s.policy, {"score": {"NetworkOverhead": 5, "NodeResourcesBalancedAllocation": 1}})
    s.enable("TopologicalSort")


# Autoscaling


def _autoscale(s, rng, scaler):
    groups = {
        "large": {
            "like": "n0",
            "max": 3,
            "start": rng.randint(0, 2),
            "price": 2,
            "start_up": rng.choice(["20s", "2m"]),
        },
        "small": {"like": "n2", "max": 1, "price": 1, "start_up": "30s"},
    }
    if s.has("kueue_flavors"):
        groups["spot"] = {"like": "spot0", "max": 3, "price": 1, "start_up": "30s"}
    # Faults name the trace's nodes.
    trace_nodes = rng.random() < 0.4 or s.has("node_crash", "node_loss", "kubelet_stall", "node_partition")
    s.configure(autoscaling={"groups": groups, "scaler": scaler, "trace_nodes": trace_nodes})


@feature(0.1, group="autoscaler")
def cluster_autoscaler(s, rng):
    delays = {"scale_down_unneeded_time": "30s", "scale_down_delay_after_add": "30s"}
    _autoscale(s, rng, {"kind": "cluster-autoscaler", **delays})
    s.configure(autoscaling={"scaler": {"ignore_daemonsets_utilization": rng.random() < 0.5}})
    options = {
        "new_pod_scale_up_delay": rng.choice(["0s", "25s"]),
        "scale_down_gpu_utilization_threshold": rng.choice([0.2, 0.5, 1]),
        "max_bulk_soft_taint_count": rng.choice([0, 1, 10]),
        "blocking_system_pod_distruption_timeout": rng.choice(["0s", "1h"]),
    }
    s.configure(autoscaling={"scaler": options})


@feature(0.1, group="autoscaler")
def karpenter(s, rng):
    _autoscale(s, rng, {"kind": "karpenter", "pools": {"all": {"consolidate_after": rng.choice(["0s", "30s"])}}})
    s.configure(autoscaling={"scaler": {"preference_policy": rng.choice(["Respect", "Ignore"])}})
    if grace := rng.choice([None, "10s", "2m"]):
        s.configure(autoscaling={"scaler": {"pools": {"all": {"termination_grace_period": grace}}}})


@feature(0.05, group="autoscaler")
def recorded_autoscaler(s, rng):
    """A pool of its own grows in the trace. Faults name the other nodes, which stay."""
    for number, joins in enumerate([rng.choice([None, 20]), 60]):
        s.nodes.append(Node(f"elastic{number}", 4 + SPARE_CPU, "r1", joins=joins, labels={"pool": "elastic"}))
    for node in s.nodes:
        if node.name in ("joining", "leaving"):
            node.labels["pool"] = node.name
    scaler = rng.choice([None, "karpenter", {"kind": "cluster-autoscaler", "scale_down_unneeded_time": "30s"}])
    overrides = {"elastic": {"min": 0, "max": rng.randint(1, 3), "start_up": "20s"}}
    s.configure(autoscaling={"recorded": True, "scaler": scaler, "overrides": overrides})


@feature(0.5, needs="recorded_autoscaler")
def catalogue(s, rng):
    """Karpenter may buy the types of :data:`CATALOGUE`, of which the cheapest is reserved."""
    for node in s.nodes:
        node.labels[INSTANCE_TYPE] = "recorded"
        if node.name == "elastic1":
            node.labels["karpenter.sh/capacity-type"] = "reserved"
    rows = ["instance_type,capacity_type,cpu,mem_gb,pods,supply,price", "recorded,,,,,,5"]
    for name, (cores, pods, supply) in CATALOGUE.items():
        rows.append(f"{name},{'reserved' if supply else 'on-demand'},{cores},64,{pods},{supply or ''},{cores / 10}")
    s.files["prices.csv"] = "\n".join(rows) + "\n"
    s.cluster["autoscaling"]["scaler"] = "karpenter"


def _scaling_plugins(s, rng):
    s.enable("BalancedConsolidation", k=rng.choice([0.5, 2]))
    s.enable(rng.choice(["PriceExpander", "LeastWasteExpander", "MostPodsExpander"]))


for _scaler in ("cluster_autoscaler", "karpenter", "recorded_autoscaler"):
    feature(0.4, needs=_scaler, name=f"{_scaler}_plugins")(_scaling_plugins)


@feature(0.3, needs="cluster_autoscaler")
def autoscaler_flags(s, rng):
    s.policy |= {"autoscaler": {"scale-down-utilization-threshold": rng.choice([0.3, 0.9]), "expander": "least-nodes"}}


@feature(0.4, needs="karpenter")
def node_pool(s, rng):
    """The node of the type that the pool excludes drifts."""
    labels = {"node.kubernetes.io/instance-type": "old"}
    s.configure(autoscaling={"groups": {"old": {"like": "n2", "start": 1, "max": 1, "price": 1, "labels": labels}}})
    pool = {
        "requirements": [{"key": key, "operator": "NotIn", "values": [value]} for key, value in labels.items()],
        "labels": {"team": "a"},
        "consolidation_policy": rng.choice(["Balanced", "WhenEmpty"]),
        "budgets": ["50%", {"nodes": 0, "schedule": "*/5 * * * *", "duration": "1m", "reasons": ["Drifted"]}],
    }
    s.policy |= {"autoscaler": {"pools": {"all": pool}}}


def _descheduler_policy(strategies, rng, least_replicas):
    ((name, args),) = strategies.items()
    evictor = {"nodeFit": rng.random() < 0.5, "minPodAge": rng.choice(["0s", "60s"]), "minReplicas": least_replicas}
    profile = {
        "pluginConfig": [{"name": name, "args": args}, {"name": "DefaultEvictor", "args": evictor}],
        "plugins": {"deschedule" if name == "PodLifeTime" else "balance": {"enabled": [name]}},
    }
    keys = rng.choice([{}, {"gracePeriodSeconds": 0}, {"nodeSelector": "kubernetes.io/hostname!=n0"}])
    keys["metricsProviders"] = [{"source": "KubernetesMetrics"}]
    return {"apiVersion": "descheduler/v1alpha2", "kind": "DeschedulerPolicy", "profiles": [profile], **keys}


@feature(0.12)
def descheduler(s, rng):
    strategies = rng.choice(
        [
            {"LowNodeUtilization": {"thresholds": {"cpu": 30}, "targetThresholds": {"cpu": 70}}},
            {"HighNodeUtilization": {"thresholds": {"cpu": 30}}},
            {"RemoveDuplicates": {}},
        ]
    )
    _deschedule(s, rng, strategies, least_replicas=0)


@feature(0.3, needs="descheduler", full_model=True)
def descheduler_of_finished_pods(s, rng):
    s.cluster.get("autoscaling", {}).pop("descheduler", None)
    strategies = rng.choice([{"PodLifeTime": {"maxPodLifeTimeSeconds": 200}}, {"RemoveDuplicates": {}}])
    _deschedule(s, rng, strategies, least_replicas=rng.randint(0, 2))


@feature(0.25, needs="usage")
def descheduler_by_usage(s, rng):
    s.cluster.get("autoscaling", {}).pop("descheduler", None)
    args = rng.choice(
        [
            {"thresholds": {"cpu": 30}, "targetThresholds": {"cpu": 50}},
            {"thresholds": {"memory": 5}, "targetThresholds": {"memory": 5}, "useDeviationThresholds": True},
        ]
    )
    args["metricsUtilization"] = {"source": "KubernetesMetrics"}
    _deschedule(s, rng, {"LowNodeUtilization": args}, least_replicas=0)
    if not s.has("bare_pods"):
        s.configure(autoscaling={"descheduler": {"interval": "310s"}})  # lets an evicted job finish


def _deschedule(s, rng, strategies, least_replicas):
    if s.has("bare_pods"):  # that pair is refused before the run
        return
    options = {"interval": rng.choice(["100s", "270s"]), "strategies": strategies, "evictor": {"protect": []}}
    if rng.random() < 0.5:
        options = _descheduler_policy(strategies, rng, least_replicas) | {"interval": options["interval"]}
    s.configure(autoscaling={"descheduler": options})
    s.may_thrash = True


@feature(0.6, needs="on_preemption")
def one_rule_for_moves(s, rng):
    s.configure(autoscaling={"on_eviction": s.cluster["on_preemption"]})


# Faults


@feature(0.35)
def checkpoints(s, rng):
    s.configure(faults={"checkpoints": [{"every": rng.choice(["0s", "30s"]), "restart": rng.choice(["0s", "5s"])}]})


def _fault(kind, targets, durations, s, rng):
    duration = rng.choice(durations)
    entry = {"at": f"{rng.randrange(20, 200, 10)}s", "for": f"{duration}s", kind: rng.choice(targets)}
    s.configure(faults={"schedule": [entry]})
    s.lag += duration + RETRY_S
    if kind.startswith("etcd") and (kind == "etcd_partition" or rng.random() < 0.3):
        s.configure(etcd={"members": 3})
    if kind == "slow_registry":
        s.configure(images={"number": 3, "sigma": 0.1, "registry_bandwidth": 200_000_000})


_NODES = [{"node": "n0"}, {"node": "n2"}, {"zone": "zone-r0"}]
_COMPONENTS = [{"component": "scheduler"}, {"component": "controllers"}]
for _name, _probability, *_spec in (
    ("node_crash", 0.15, "node_crash", _NODES, [20, 120, 500]),
    ("kubelet_stall", 0.05, "kubelet_stall", _NODES, [20, 120, 500]),
    ("node_partition", 0.05, "partition", _NODES, [20, 120, 500]),
    ("component_partition", 0.05, "partition", _COMPONENTS, [20, 120]),
    ("slow_network", 0.05, "slow_network", [target | {"delay": "2s"} for target in _COMPONENTS], [60]),
    ("apiserver_restart", 0.05, "apiserver_restart", [{}], [5, 90]),
    ("etcd_crash", 0.025, "etcd_crash", [{"member": 1}], [5, 20]),
    ("etcd_pause", 0.025, "etcd_pause", [{"member": 1}], [5, 20]),
    ("etcd_partition", 0.02, "etcd_partition", [{"member": 1}, {"member": 2}], [5, 20]),
    ("etcd_slow_disk", 0.02, "etcd_slow_disk", [{"member": 1, "sync": "300ms"}], [20]),
    ("slow_registry", 0.04, "slow_registry", [{"bandwidth": 0}, {"bandwidth": 0.1}], [60]),
):
    feature(_probability, name=_name, full_model=True)(partial(_fault, *_spec))


@feature(0.08, full_model=True)
def node_loss(s, rng):
    s.configure(faults={"schedule": [{"at": f"{rng.randrange(20, 200, 10)}s", "node_crash": {"node": "n2"}}]})
    s.lag += 2 * RETRY_S


@feature(0.08, full_model=True)
def fault_rates(s, rng):
    kind, repair = rng.choice(["node_crash", "node_crash", "kubelet_stall", "partition"]), rng.choice([30, 400])
    s.configure(faults={"rates": [{"mtbf": "20m", "repair": f"{repair}s", kind: {"share": 1}}]})
    s.lag += 3 * (repair + RETRY_S)  # outages may follow each other


# User plugins and comparisons

_REFUSE_WIDE = '''
class RefuseWide:
    """Shorten the waits of narrow pods by never running wide ones."""

    name = "RefuseWide"

    def filter(self, cycle, pod, nodes):
        if pod.request("cpu") >= 3000:
            return {"too wide": nodes.allocatable("cpu") >= 0}
'''


_BY_COLUMNS = '''
class ByColumns:
    """Fail if a cell is not its row's, and prefer the node whose number the job's name ends in."""

    name = "ByColumns"
    node_local = %s

    def filter(self, cycle, pod, nodes):
        for name, label in zip(nodes.names, nodes.column("label")):
            assert label == name or name not in ("n0", "n1", "n2"), (name, label)
        if not self.node_local:
            assert pod.column("label") == pod.job.partition("-copy")[0], (pod.job, pod.column("label"))
            assert list(cycle.running.column("label")) == [job.partition("-copy")[0] for job in cycle.running.job]
        return nodes.column("weight") != -pod.column("weight")

    def score(self, cycle, pod, nodes):
        return 99 * (nodes.column("label") == "n" + pod.column("label")[-1:]) + 1 / (3 + nodes.requested("pods"))
'''


@feature(0.2)
def own_columns(s, rng):
    s.has_columns = True
    s.files["by_columns.py"] = _BY_COLUMNS % (rng.random() < 0.5)
    s.enable("by_columns.py:ByColumns")


@feature(0.15)
def named_images(s, rng):
    for job in s.jobs:
        job.image = rng.choice(["web", "train:1", None])


@feature(0.5, needs="named_images", full_model=True)
def image_sizes(s, rng):
    for job in s.jobs:
        job.image_b = {"web": 100_000_000, "train:1": 400_000_000}.get(job.image)
    s.configure(images={"node_bandwidth": 100_000_000})
    s.lag += 5


def _refuse_wide(s):
    s.files["refuse_wide.py"] = _REFUSE_WIDE
    s.strict_order |= s.has("kueue")  # an admitted job keeps its quota even if no node accepts it
    return "refuse_wide.py:RefuseWide"


@feature(0.06, group="rival")
def refusing_filter(s, rng):
    s.enable(_refuse_wide(s))
    for job in s.jobs:
        job.feasible &= job.cpu < 3


def _rival(s, additions):
    s.rival = additions
    s.configure(scheduler={"decision": {"kind": "uniform", "high": "40ms"}})  # verdicts need seeds that differ
    s.lag += 1


@feature(0.02, group="rival", full_model=True)
def rival_without_preemption(s, rng):
    _rival(s, {"disable": ["DefaultPreemption"]})


@feature(0.02, group="rival", full_model=True)
def rival_refusing_work(s, rng):
    _rival(s, {"filter": [_refuse_wide(s)]})


_WITNESS = '''
from zlib import crc32


class Witness:
    """Score nodes by a checksum of all pod data seen so far, so that any difference changes the decisions."""

    name = "Witness"
    checksum = 0

    def see(self, pod, *more):
        meta, status = pod.pod.metadata, pod.pod.status
        seen = (
            (pod.key, pod.uid, pod.labels, pod.annotations, meta.owner_references, meta.finalizers, meta.generation),
            (meta.creation_timestamp, meta.deletion_timestamp, pod.requests, pod.priority, pod.pod.spec.node_name),
            (status.phase, status.start_time, status.nominated_node_name, status.qos_class, pod.tolerations, more),
            getattr(pod, "ran_s", None),
        )
        self.checksum = crc32(repr(seen).encode(), self.checksum)

    def score(self, cycle, pod, nodes):
        self.see(pod)
        return (nodes.allocatable("cpu") + self.checksum) % 101
'''


@feature(0.4, needs="direct")
def witness(s, rng):
    hooks = {"pod_gone": "pod, now", "pod_ended": "pod, node_name, phase", "post_bind": "cycle, pod, node_name"}
    s.files["witness.py"] = _WITNESS + "".join(
        f"\n    def {hook}(self, {parameters}):\n        self.see({parameters.removeprefix('cycle, ')})\n"
        for hook, parameters in hooks.items()
        if rng.random() < 0.6
    )
    s.policy.setdefault("score", {})["witness.py:Witness"] = 5


_RECORDER = """
import numpy as np


class Recorder:
    name = "Recorder"

    def observe(self, objects):
        self.objects = objects

    def score(self, cycle, pod, nodes):
        cycle.record(feasible=len(nodes), free=nodes.free("cpu").sum())
        return np.zeros(len(nodes))
"""
_RECORDING_HOOKS = (
    "filter(self, cycle, pod, nodes): cycle.record(attempt=cycle.attempt)",
    "reserve(self, cycle, pod, node_name): cycle.record(node=node_name)",
    "pod_gone(self, pod, now): self.objects.record(gone=pod.key)",
)


@feature(0.15, needs="direct")
def recorded_values(s, rng):
    hooks = [f"    def {hook}\n" for hook in _RECORDING_HOOKS if rng.random() < 0.5]
    s.files["recorder.py"] = _RECORDER + "".join(hooks)
    s.policy.setdefault("score", {})["recorder.py:Recorder"] = 1


_READER = """
from operator import attrgetter, methodcaller
from zlib import crc32

from ksched.objects import ObjectMeta, Pod


def matched(pod):
    match pod.pod:
        case Pod(metadata=ObjectMeta(name=name, creation_timestamp=created, annotations=annotations)):
            return name, created, annotations


class Reader:
    name = "Reader"

    def score(self, cycle, pod, nodes):
        return (nodes.allocatable("cpu") + crc32(repr(%s).encode())) %% 101
"""
_READS = (
    # With pod.user, a scenario without users would get no verdict.
    "(pod.key, pod.job, pod.index, pod.gang, pod.gang_min, pod.owner, pod.origin('ksched.dev/user'), pod.labels,"
    " pod.start_unit)",
    "attrgetter('pod.metadata.generate_name', 'pod.status.qos_class', 'pod.metadata.uid')(pod)",
    "[getattr(pod.pod.metadata, name) for name in ('finalizers', 'owner_references', 'labels')]",
    "matched(pod)",
    "methodcaller('to_dict')(pod.pod.spec)",
    "[(p.key, p.node_name, p.device_indices, p.annotations, p.pod.status.start_time) for p in cycle.running.pods]",
    "([p.key for p in cycle.queue.pods], cycle.queue.place.tolist(), cycle.queue.attempts.tolist())",
    "(cycle.running.ran_s.tolist(), cycle.random(), cycle.attempt)",
)


@feature(0.3, needs="direct")
def reader(s, rng):
    """Score by fields that the direct path builds only when they are read."""
    s.files["reader.py"] = _READER % rng.choice(_READS)
    s.policy.setdefault("score", {})["reader.py:Reader"] = 5


@feature(0.3, needs="direct")
def backlog(s, rng):
    """Submit each job three times."""
    for job, copy in [(job, copy) for job in s.jobs for copy in range(2)]:
        delay = rng.choice([0, 0, 1, 7])
        deleted = None if job.deleted is None else job.deleted + delay
        s.jobs.append(replace(job, name=f"{job.name}x{copy}", submit=job.submit + delay, deleted=deleted))
    s.replay.setdefault("horizon", "40m")


@feature(0.1, needs="direct")
def old_kubernetes(s, rng):
    """Preempt synchronously, and requeue without hints."""
    if not s.has("gang_scheduling"):
        s.configure(kubernetes="1.30")


@feature(0.15)
def missing_limits(s, rng):
    if "estimates" in s.replay:
        s.replay["estimates"] = {"source": "requested", "missing": "longest"}
        for job in s.jobs[::2]:
            job.estimate = rng.choice([100, 400])


@feature(0.3)
def history(s, rng):
    if "estimates" in s.replay:
        s.replay["estimates"] = "history"


@feature(0.06, needs="direct")
def untimed(s, rng):
    timed = ("checkpoints", "gang_scheduling", "kueue", "job_overheads", "domain_counts", "window")
    timed += ("scheduler_latency", "slow_decisions")
    if "estimates" not in s.replay and not s.has(*timed):
        inflate = {"mode": "inflate", "resource": "cpu", "ratio": 2, "batch": rng.choice([1, 4])}
        s.replay = rng.choice([inflate, {"mode": "snapshot"}])
        s.configure(kubelet={"enabled": rng.random() < 0.5})


@feature(0.1)
def shuffled(s, rng):
    if "start" not in s.replay:
        s.replay["order"] = "shuffle"


@feature(0.6)
def no_decisions(s, rng):
    s.replay["decisions"] = "none"


@feature(0.1, group="rival")  # a rival needs three seeds
def window(s, rng):
    s.windowed = True


@feature(0.1, group="rival")
def window_of_replay(s, rng):
    if s.replay.get("mode", "timestamp") == "timestamp":
        s.replicates = {"windows": 1}


@feature(0.1, group="rival")
def period_of_replay(s, rng):
    is_spread = len({job.submit for job in s.jobs}) > 1 and "horizon" not in s.replay
    if s.replay.get("mode", "timestamp") == "timestamp" and is_spread:
        s.replicates = {"periods": 1}


@feature(0.1, group="rival")
def separate_period(s, rng):
    is_spread = len({job.submit for job in s.jobs}) > 1 and "horizon" not in s.replay
    if s.replay.get("mode", "timestamp") == "timestamp" and is_spread:
        s.replicates = {"separate_periods": 1}


@feature(0.1, group="rival", needs="direct")
def draw_of_trace(s, rng):
    linked = {name for job in s.jobs if job.after for name in (job.name, *job.after)}
    arrivals = {job.submit for job in s.jobs if not job.is_service and job.name not in linked}
    if s.replay.get("mode", "timestamp") == "timestamp" and len(arrivals) >= 4:  # fewer cannot be resampled
        s.replicates = {"draws": 1}


@feature(0.08)
def scaled_requests(s, rng):
    """Store half of each CPU request, which an edit doubles."""


@feature(0.05, group="placement")
def expected_waste(s, rng):
    s.policy["score"] = {"ExpectedWaste": 1}
    s.enable("ExpectedWaste", prior=rng.random() < 0.5)


@feature(0.04, group="placement")
def vector_packing(s, rng):
    s.policy["score"] = {rng.choice(["DotProduct", "L2Norm", "CheapestFit"]): 1}


@feature(0.04, group="placement")
def study_baselines(s, rng):
    name = rng.choice(["RoundRobin", "TwoChoices", "FirstFit"])
    s.policy["score"] = {name: 1}
    if name == "FirstFit":
        s.enable(name, order="table")


@feature(0.1)
def observer(s, rng):
    """Add a plugin that compares what it is shown with the cluster. Its hooks decide which shortcuts remain."""
    hooks = [hook for hook in HOOKS if rng.random() < 0.5] or ["filter"]
    if any(FEATURES[name].group in ("queue_order", "fairness", "job_policy") for name in s.features):
        hooks.append("plan_jobs")
    s.files["observing.py"] = plugin_source(hooks)
    s.enable("observing.py:Observer")
    if "score" in hooks and "score" in s.policy:
        s.policy["score"]["observing.py:Observer"] = 1


@feature(0.08, group="job_policy")
def mapping(s, rng):
    s.enable(rng.choice(["MCT", "MinMin", "MaxMin", "Sufferage", "LpRounding"]))
    _estimates(s, rng)


@feature(0.08, group="job_policy")
def list_scheduling(s, rng):
    s.enable(rng.choice(["HEFT", "CPOP", "PEFT"]))
    _estimates(s, rng)


@feature(0.03, group="job_policy")
def cyclic_assignment(s, rng):
    s.enable("CyclicAssignment")


@feature(0.3)
def plugin_list(s, rng):
    s.policy["plugins"] = s.policy.pop("filter", [])


@feature(0.1)
def all_metrics(s, rng):
    """Also compute the slow breakdowns by owner and class, which must not fail."""


@feature(0.1, group="rival", needs="direct")
def cell_of_trace(s, rng):
    independent = [job for job in s.jobs if not job.after]
    if len(independent) > 3 and not s.has("recorded_start", "node_selectors"):
        s.nodes += [replace(node, name=f"{node.name}-twin") for node in s.nodes]
        s.replicates = {"cells": 2}


@feature(0.1, group="rival")
def several_tables(s, rng):
    """List the trace as the second of two replicates, as ``compare`` does with imported tables."""


@feature(0.5, needs="several_tables")
def tables_by_size(s, rng):
    """Make the trace the only replicate of its size instead."""

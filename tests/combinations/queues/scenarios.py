"""Draw bursts of jobs on unequal nodes, and a queue policy whose definition says what may happen to them."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from tests.combinations.scenario import Job, Node, Scenario

OWN_POLICY = """
import numpy as np


class OneByOne:
    name = "OneByOne"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.lexsort((jobs.estimate_s, -jobs.priority)):
            if not jobs.running[row]:
                plan.start(row)
"""


@dataclass(frozen=True)
class Discipline:
    """A policy's plugins with their arguments, and the terms of its definition."""

    plugins: dict[str, dict]
    order: str = "submit"
    """What ranks jobs of equal priority: ``submit``, ``deadline``, or the estimated time ``left``."""
    is_strict: bool = False
    preempts: bool = False
    backfilling: str | None = None


DISCIPLINES = {
    "fcfs": Discipline({"Fifo": {"headOfLine": True}}, is_strict=True),
    "fifo": Discipline({"Fifo": {}}),
    "sjf": Discipline({"ShortestJobFirst": {}}, "left"),
    "edf": Discipline({"EarliestDeadlineFirst": {"preempt": True}}, "deadline", preempts=True),
    "srt": Discipline({"ShortestRemainingTime": {}}, "left", preempts=True),
    "easy": Discipline({"Backfill": {}}, backfilling="easy"),
    "easy_sjf": Discipline({"ShortestJobFirst": {}, "Backfill": {}}, "left", backfilling="easy"),
    "conservative": Discipline({"Backfill": {"reservations": None}}, backfilling="conservative"),
    "own": Discipline({"own.py:OneByOne": {}}, "left"),
}
CHOICES = (
    ("gangs", None),
    ("whole_gpus", "shared_gpus", "shared_gpus", None, None),
    ("priorities", "preempting_priorities", None, None, None),
    ("selectors", None, None),
    ("overestimates", "wrong_estimates", None, None, None),
    ("packing", "first_fit", None),  # the default scores spread
    ("no_decisions", None),
    ("unequal_gangs", None),
    ("speeds", None, None),
)
"""A scenario has one entry of each row."""


def draw_features(seed: int) -> tuple[str, ...]:
    """Return a discipline, followed by the other features."""
    rng = Random(f"{seed} queue features")
    discipline = list(DISCIPLINES)[seed % len(DISCIPLINES)]
    return (discipline, *filter(None, map(rng.choice, CHOICES)))


def draw_scenario(seed: int, features: tuple[str, ...] | None = None) -> Scenario:
    rng = Random(f"{seed} queue trace")
    nodes = [
        Node("n0", 8, "r0", gpus=2, memory_gib=16, labels={"disk": "ssd"}),
        Node("n1", 4, "r0", gpus=2, memory_gib=32, labels={"disk": "hdd"}),
        Node("n2", rng.choice([6, 12]), "r0", gpus=3, memory_gib=24, labels={"disk": "ssd"}),
    ]
    scenario = Scenario(seed, features or draw_features(seed), nodes, [])
    if scenario.has("speeds"):
        for node in nodes:
            node.speed = rng.choice([0.5, 1, 2])
    bursts = [0, *rng.sample(range(10, 200, 10), 4)]
    for number, submit in enumerate(sorted([0, *rng.choices(bursts, k=17)])):
        scenario.jobs.append(_draw_job(scenario, f"j{number:02}", submit, rng))
    if scenario.has("unequal_gangs"):
        for job in rng.sample(scenario.jobs, 8):
            _add_other_pod(scenario, job, rng)
    configure(scenario)
    return scenario


def _add_other_pod(scenario: Scenario, job: Job, rng: Random) -> None:
    """Give a job one pod that is unlike the others. The gang still fits: the others leave it the node without SSD."""
    cpu, memory_gib = rng.choice([(1, 1), (1, 24), (2, 12), (4, 2)])
    differences = {"cpu": cpu, "memory_gib": memory_gib, "placement": {}, "forbidden_nodes": ()}
    if scenario.has("shared_gpus"):
        differences["gpu_milli"] = rng.choice([0, 300, 600, 1000])
    if scenario.has("selectors") and rng.random() < 0.5:
        differences |= {"placement": {"nodeSelector": {"disk": "hdd"}}, "forbidden_nodes": ("n0", "n2")}
    job.run_times.append(job.run_times[0])
    job.gang_min = job.size
    job.differences = {rng.randrange(job.size): differences}


def _draw_job(scenario: Scenario, name: str, submit: int, rng: Random) -> Job:
    """Draw a job that fits on the two nodes with an SSD."""
    cpu, memory_gib = rng.choice([(1, 1), (1, 8), (2, 2), (2, 12), (3, 4), (4, 4), (6, 8)])
    run_time = rng.randrange(10, 200, rng.choice([1, 10]))
    job = Job(name, submit, cpu, [run_time], memory_gib=memory_gib, estimate=run_time)
    if scenario.has("edf"):
        job.deadline = submit + rng.randrange(100, 900)
    if scenario.has("whole_gpus"):
        job.gpu_milli = rng.choice([0, 1000, 1000, 2000])
    if scenario.has("shared_gpus"):
        job.gpu_milli = rng.choice([0, 300, 400, 600, 700, 1000, 2000])
        job.cpu = min(cpu, 2)  # so that the devices are the bottleneck
    if scenario.has("gangs") and rng.random() < 0.35:
        job.gang_min = 2
        if job.cpu <= 4 and job.gpu_milli <= 1000:
            job.gang_min = rng.choice([2, 3])
        job.run_times *= job.gang_min
    if scenario.has("priorities", "preempting_priorities"):
        job.priority = rng.choice([0, 0, 100, 1000])
    if scenario.has("selectors") and rng.random() < 0.4:
        job.placement = {"nodeSelector": {"disk": "ssd"}}
        job.forbidden_nodes = ("n1",)
    if scenario.has("overestimates"):
        job.estimate = round(run_time * rng.uniform(1, 3))
    if scenario.has("wrong_estimates"):
        job.estimate = round(run_time * rng.uniform(0.4, 2))
    return job


def configure(scenario: Scenario) -> None:
    """Set the policy and the options that the scenario's features name."""
    scenario.replay |= {"expand": "pods", "estimates": "requested"}
    scenario.configure(on_preemption="resume")
    for plugin, args in DISCIPLINES[scenario.features[0]].plugins.items():
        scenario.enable(plugin, **args)
    if scenario.has("own"):
        scenario.files["own.py"] = OWN_POLICY
    if scenario.has("shared_gpus"):
        scenario.enable("GpuShare")
    if scenario.has("speeds"):
        scenario.configure(run_time={"gangs": "lockstep"})
    if scenario.has("priorities"):
        scenario.policy["disable"] = ["DefaultPreemption"]
    if scenario.has("packing"):
        scenario.policy["score"] = {"BestFit": 1}
    if scenario.has("first_fit"):
        scenario.policy["score"] = {"FirstFit": 1}
    if scenario.has("no_decisions"):
        scenario.replay["decisions"] = "none"

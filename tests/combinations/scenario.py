"""A drawn trace and experiment as plain data, and their files. Times are in seconds, CPU in cores."""

from __future__ import annotations

import json
import math
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random

import pyarrow as pa
import yaml

from ksched.common.power.options import WATTS_COLUMN
from ksched.traces import Trace, write_trace
from ksched.traces.build import table_of
from ksched.traces.own_columns import name_of
from ksched.traces.schema import TABLES, Manifest, WorkloadKind

INSTANCE_TYPE = "node.kubernetes.io/instance-type"
CATALOGUE = {"scarce": (4, 8, 1), "few-slots": (6, 2, None)}
"""The cores, the pod limit and the supply of the types that only a price table has."""
US = 1_000_000
GIB = 1 << 30
WINDOW_S = 10**7
SIGNAL_STEP_S = 40
QUEUES = ("red", "blue")
SPARE_CPU = 0.5
"""Extra CPU in every node and quota, so that a small service that never ends makes no job infeasible."""


@dataclass
class Node:
    name: str
    cpu: float
    rack: str
    gpus: int = 0
    joins: int | None = None
    leaves: int | None = None
    labels: dict[str, str] = field(default_factory=dict)
    taints: list[dict] = field(default_factory=list)
    memory_gib: int | None = None
    """By default, two for each core."""
    departure: str | None = None
    speed: float | None = None


@dataclass
class Job:
    name: str
    submit: int
    cpu: float
    run_times: list[int | None]
    """One per replica; None for the replicas of a service."""
    queue: str = QUEUES[0]
    gang_min: int = 1
    gpu_milli: int = 0
    priority: int = 0
    deadline: int | None = None
    deleted: int | None = None
    after: list[str] = field(default_factory=list)
    transfers: list[int] = field(default_factory=list)
    """The seconds that the data of each of ``after`` takes to another node."""
    think: int = 0
    """Least time from the end of ``after`` to its submission."""
    one_per_node: bool = False
    max_per_node: int | None = None
    feasible: bool = True
    cancelled: bool = False
    """It has no run times and yet is a Job."""
    stagger: int = 0
    """Delay between the submissions of one pair of replicas and the next."""
    placement: dict = field(default_factory=dict)
    """The node selector and tolerations of its pods."""
    forbidden_nodes: tuple[str, ...] = ()
    memory_gib: int | None = None
    """By default, one for each core."""
    estimate: int | None = None
    """The requested run time."""
    recorded_node: str | None = None
    """Where its pods ran when the trace began."""
    usage: tuple[list[tuple[int, float, float]], ...] = ()
    """For each replica: times since the submission, with the CPU and memory from then on as shares of the requests."""
    memory_limit: float | None = None
    """As a multiple of the request."""
    speed_row: int | None = None
    preemptible: bool | None = None
    image: str | None = None
    image_b: int | None = None
    differences: dict[int, dict] = field(default_factory=dict)
    """By replica, the fields in which it differs from the job."""

    def replica(self, index: int) -> Job:
        """Return the job with the requests and the placement of one replica."""
        return replace(self, **self.differences[index]) if index in self.differences else self

    @property
    def size(self) -> int:
        return len(self.run_times)

    @property
    def is_service(self) -> bool:
        return self.run_times[0] is None and not self.cancelled

    @property
    def requests(self) -> dict[str, int]:
        """Return the requests of one replica, keyed by result column."""
        memory_b = int((self.memory_gib or self.cpu) * GIB)
        return {"cpu_milli": round(self.cpu * 1000), "memory_b": memory_b, "gpu_milli": self.gpu_milli}


@dataclass
class Scenario:
    """The inputs of an experiment, and what the invariants may expect of its runs.

    The first two nodes share a rack and never leave for good. Every feasible job fits on them with all its replicas.
    """

    seed: int
    features: tuple[str, ...]
    nodes: list[Node]
    jobs: list[Job]
    policy: dict = field(default_factory=dict)
    cluster: dict = field(default_factory=dict)
    replay: dict = field(default_factory=lambda: {"mode": "timestamp", "expand": "workloads"})
    rival: dict | None = None
    """A second policy, as additions to the first."""
    template: dict = field(default_factory=dict)
    """Fields of every pod's spec."""
    files: dict[str, str] = field(default_factory=dict)
    quotas: dict[tuple[str, ...], float] = field(default_factory=dict)
    """The most CPU that a set of queues may hold together."""
    spot_quotas: dict[tuple[str, ...], float] = field(default_factory=dict)
    """The same on the nodes whose names begin with "spot", which ``quotas`` leave out."""
    lag: float = 0
    """Upper bound on the delay between an event and its record in the api-server."""
    speeds: tuple[float, float] = (1, 1)
    """Bounds on the speed of a pod, relative to the trace."""
    strict_order: bool = False
    """A job that never starts may block those behind it."""
    may_thrash: bool = False
    """A job may be evicted on every attempt."""
    windowed: bool = False
    """The jobs are a separately replayed window of a longer trace."""
    replicates: dict | None = None
    has_prices: bool = False
    speed_matrix: list[list[float]] = field(default_factory=list)
    has_columns: bool = False
    """Whether jobs and nodes have own columns: their ``label``, which is their name, and a ``weight``."""
    watts_per_core: tuple[int, int] | None = None
    """When idle, and at full load."""
    job_watts: dict[str, int] = field(default_factory=dict)
    """By job, the power of each of its pods. The others have none of their own."""
    carbon: dict[str, list[int]] = field(default_factory=dict)
    speed_steps: list[float] = field(default_factory=list)
    """The signal ``speed`` of the first node."""
    """The intensity in each step, by rack. The last value stays."""

    def has(self, *features: str) -> bool:
        return any(feature in self.features for feature in features)

    def configure(self, **options: object) -> None:
        """Merge options into the experiment's ``cluster``."""
        self.cluster = merged(self.cluster, options)

    def enable(self, plugin: str, **args: object) -> None:
        """Add a plugin to the policy."""
        self.policy = merged(self.policy, {"filter": [plugin]} | ({"args": {plugin: args}} if args else {}))

    def write(self, folder: Path) -> Path:
        """Write the trace and the experiment into a folder and return the experiment's path."""
        write_trace(self._trace(), folder / "trace", force=True)
        axes = {"policy": {"drawn": self.policy}, "seed": [self.seed]}
        if self.rival is not None:
            axes["policy"]["rival"] = merged(self.policy, self.rival)
            axes["seed"] = [self.seed, self.seed + 1, self.seed + 2]
        experiment = {
            "name": "combination",
            "defaults": "fixed",  # the invariants know only the keys that a scenario sets
            "axes": axes,
            "primary": ["pending_mean", "completion_mean"],
            "trace": {"path": "trace", "replay": self.replay},
            "cluster": self.cluster,
        }
        if self.rival is not None:
            experiment["focus"] = ["rival"]
        if "prices.csv" in self.files:
            experiment["prices"] = "prices.csv"
        if self.has("daily_tariff"):
            experiment["energy"] = {"price": list(range(24, 0, -1))}
        if self.has("power_model"):
            args = dict(zip(("idle", "full"), self.watts_per_core, strict=True))
            experiment["energy"] = experiment.get("energy", {}) | {"model": "power.py:Linear", "args": args}
        if self.has("scaled_requests"):
            experiment["trace"]["edit"] = {"requests": {"cpu": 2}}
        if self.has("studies"):
            experiment["studies"] = ["gangs"]
        if self.windowed:
            axes["seed"] = [1]
            experiment["trace"]["replicates"] = {"starts": ["0s"], "length": f"{WINDOW_S}s", "separate": True}
        if self.replicates:
            axes["seed"] = [1]
            experiment["trace"]["replicates"] = self.replicates
        if self.has("tables_by_size"):
            axes["seed"] = [1]
            experiment["trace"] |= {"path": ["trace"], "by_size": True}
        elif self.has("several_tables"):
            write_trace(base_scenario(self.seed + 1, ())._trace(), folder / "other", force=True)
            axes["seed"] = [2]
            experiment["trace"]["path"] = ["other", "trace"]
        text = yaml.safe_dump(experiment, sort_keys=False, default_flow_style=None, width=120)
        for name, content in (self.files | {"experiment.yaml": text}).items():
            (folder / name).write_text(content)
        return folder / "experiment.yaml"

    def _recorded(self, job: Job) -> dict:
        if job.recorded_node is None:
            return {"node_id": None, "t_sched": None}
        node_id = [node.name for node in self.nodes].index(job.recorded_node)
        return {"node_id": node_id, "t_sched": _us(job.submit), "censor_left": True}

    def carbon_of(self, rack: str) -> list[int]:
        return self.carbon["r0" if rack == "r0" else "r1"]

    def _signal_rows(self) -> list[dict]:
        racks = sorted({node.rack for node in self.nodes})
        if "autoscaling" in self.cluster:  # a new node may be in no rack
            racks = [""]
        times = [step * SIGNAL_STEP_S * US for step in range(len(self.carbon["r0"]))]
        shared = {"name": "carbon", "column": "rack" if any(racks) else "", "times": times, "t_end": 2**61}
        return [shared | {"key": rack, "values": self.carbon_of(rack)} for rack in racks]

    def _trace(self) -> Trace:
        jobs = sorted(self.jobs, key=lambda job: job.submit)
        if self.windowed:
            jobs.append(Job("outside", WINDOW_S, 1, [10]))
        ids = {job.name: number for number, job in enumerate(jobs)}
        pods = [_pod_row(job, index, ids) | self._recorded(job) for job in jobs for index in range(job.size)]
        if self.has("scaled_requests"):
            pods = [pod | {"cpu_milli": pod["cpu_milli"] / 2} for pod in pods]
        pods.sort(key=lambda pod: pod["t_submit"])
        rows = {
            "nodes": [
                _node_row(node) | {"node_id": number, "price": node.cpu / 10 if self.has_prices else None}
                for number, node in enumerate(self.nodes)
            ],
            "workloads": [_workload_row(job, ids) for job in jobs],
            "pods": [pod | {"pod_id": number} for number, pod in enumerate(pods)],
        }
        for pod in rows["pods"]:
            job = jobs[pod["workload_id"]]
            for time, cpu, memory in job.usage[pod["index"] % len(job.usage)] if job.usage else ():
                window = {"t0": _us(job.submit + time), "t1": _us(job.submit + time + 1), "subject": 1, "unit": 1}
                values = {"subject_id": pod["pod_id"], "cpu_mean": cpu, "mem_mean": memory}
                rows.setdefault("usage", []).append(window | values)
        if self.watts_per_core:
            for row, node in zip(rows["nodes"], self.nodes, strict=True):
                row["idle_watts"], row["max_watts"] = (watts * node.cpu for watts in self.watts_per_core)
        if self.carbon:
            rows["signals"] = self._signal_rows()
        if self.speed_steps:
            times = [step * 37 * US for step in range(len(self.speed_steps))]
            series = {"key": self.nodes[0].name, "times": times, "t_end": 2**61, "values": self.speed_steps}
            rows.setdefault("signals", []).append({"name": "speed", "column": "node"} | series)
        if self.speed_matrix:
            rows["speeds"] = [{"speeds": speeds} for speeds in self.speed_matrix]
        replicas = [jobs[pod["workload_id"]].replica(pod["index"]) for pod in pods]
        specs = [json.dumps(merged(self.template, replica.placement)) for replica in replicas]
        if set(specs) != {"{}"}:
            rows["templates"] = [{"spec_ref": specs.index(spec), "spec": spec} for spec in dict.fromkeys(specs)]
            rows["pods"] = [pod | {"spec_ref": specs.index(specs[pod["pod_id"]])} for pod in rows["pods"]]
        tables = {
            name: table_of(TABLES[name], {key: [row[key] for row in table] for key in table[0]})
            for name, table in rows.items()
        }
        if self.has_columns:
            owners = {"nodes": self.nodes, "pods": [jobs[pod["workload_id"]] for pod in rows["pods"]]}
            for name, of_rows in owners.items():
                tables[name] = tables[name].append_column("x_label", [[owner.name for owner in of_rows]])
                tables[name] = tables[name].append_column("x_weight", [[float(owner.cpu) for owner in of_rows]])
        if self.job_watts:
            watts = [self.job_watts.get(jobs[pod["workload_id"]].name) for pod in rows["pods"]]
            tables["pods"] = tables["pods"].append_column(name_of("recognized", WATTS_COLUMN), pa.array(watts, "f8"))
        return Trace.from_tables(Manifest(name="drawn", source=f"seed {self.seed}"), tables, "drawn")


def base_scenario(seed: int, features: tuple[str, ...]) -> Scenario:
    """Draw three nodes and enough single-pod jobs to make some wait."""
    rng = Random(f"{seed} trace")
    nodes = [
        Node("n0", 4 + SPARE_CPU, "r0"),
        Node("n1", 4 + SPARE_CPU, "r0"),
        Node("n2", rng.choice([2, 4]) + SPARE_CPU, "r1"),
    ]
    grid = rng.choice([1, 20])  # a coarse grid makes events coincide
    submits = sorted([0, *(rng.randrange(0, 160, grid) for _ in range(rng.randint(6, 10)))])
    jobs = [
        Job(f"j{number}", submit, rng.choice([1, 2, 3, 4]), [rng.randrange(20, 260, grid)], rng.choice(QUEUES))
        for number, submit in enumerate(submits)
    ]
    return Scenario(seed, features, nodes, jobs)


def merged(base, more):
    """Merge mappings recursively and concatenate lists."""
    if isinstance(base, dict) and isinstance(more, dict):
        return base | {key: merged(base.get(key), value) for key, value in more.items()}
    return base + more if isinstance(base, list) else more


def _us(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * US)


def _node_row(node: Node) -> dict:
    return {
        "name": node.name,
        "t_add": _us(node.joins),
        "t_remove": _us(node.leaves),
        "cpu_milli": node.cpu * 1000,
        "memory_b": int((node.memory_gib or node.cpu * 2) * GIB),
        "gpu_count": node.gpus,
        "gpu_model": "T4" if node.gpus else None,
        "zone": f"zone-{node.rack}",
        "rack": node.rack,
        "labels": list(node.labels.items()) or None,
        "taints": node.taints or None,
        "count": 1,
        "speed": node.speed,
        "details": node.departure and json.dumps({"departure": node.departure}),
    }


def _workload_row(job: Job, ids: dict[str, int]) -> dict:
    return {
        "workload_id": ids[job.name],
        "name": job.name,
        "queue": job.queue,
        "image": job.image,
        "image_b": job.image_b,
        "kind": (WorkloadKind.SERVICE if job.is_service else WorkloadKind.JOB).value,
        "t_submit": _us(job.submit),
        "t_end": _us(job.deleted),
        "priority": job.priority,
        "preemptible": job.preemptible,
        "gang_min": job.gang_min,
        "n_pods": job.size,
        "deadline": _us(job.deadline),
        "requested_runtime_us": _us(job.estimate),
        "deps": [ids[name] for name in job.after] or None,
        "transfer_us": [seconds * US for seconds in job.transfers] or None,
        "think_us": _us(job.think or None),
        "one_per_node": job.one_per_node or None,
        "max_per_node": job.max_per_node,
    }


def _pod_row(job: Job, index: int, ids: dict[str, int]) -> dict:
    job = job.replica(index)
    return job.requests | {
        "workload_id": ids[job.name],
        "index": index,
        "attempt": 0,
        "memory_limit": job.memory_limit and int(job.memory_limit * job.requests["memory_b"]),
        "t_submit": _us(job.submit + index // 2 * job.stagger),
        "t_end": _us(job.deleted),
        "run_us": _us(job.run_times[index]),
        "censor_left": False,
        "censor_right": False,
        "gpu_count": math.ceil(job.gpu_milli / 1000),
        "gpu_milli": min(job.gpu_milli, 1000),
        "speed_row": job.speed_row,
        "quality": 0,
    }

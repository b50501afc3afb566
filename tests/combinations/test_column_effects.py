"""Each recognised column of a job or node table changes the outcome of a replay, or the summary warns of it.

A case has two sets of cells for its column, and the other columns, the policy and the options that the column needs.
"""

from __future__ import annotations

from dataclasses import dataclass, field

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.traces import from_jobs
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, NODE_COLUMNS

JOBS = {"submit": [0, 10], "run": 100, "cpu": 4}
NODES = {"name": ["m", "n"], "cpu": 4}
ONE_NODE = {"name": ["m"]}
NAMED = {"job": ["a", "b"]}
TOGETHER = {"submit": [0, 0]}
URGENT = {"priority": [1, 2]}
WITH_GPUS = {"gpu": 1, "gpu_memory": "32Gi"}
WATTS = {"idle_watts": 100, "max_watts": 200}
OUTCOME = ["node", "t_create_us", "t_running_us", "t_finished_us"]


@dataclass
class Case:
    """``jobs`` and ``nodes`` add columns to the plain tables, or remove them with None.

    The outcome is the ``metric``, or else where and when the pods ran.
    """

    before: object
    after: object
    jobs: dict = field(default_factory=dict)
    nodes: dict = field(default_factory=dict)
    policy: object = field(default_factory=dict)
    options: dict = field(default_factory=dict)
    metric: str | None = None


def placing_by(read, value):
    """Return a policy that sends a pod to the first node if it has a value, and otherwise to the second."""

    class Placing:
        name = "Placing"

        def filter(self, cycle, pod, nodes):
            return np.array(nodes.names) == ("m" if read(pod) == value else "n")

    return Placing


def for_policies(read, before="x", after="y", value=None, **others):
    return Case(before, after, policy=placing_by(read, before if value is None else value), **others)


def selected(label, before="x", after="y", value=None, **nodes):
    selector = {"node_selector": f"{label}={value or before}"}
    return Case([before, after], [after, before], jobs=selector, nodes=nodes)


def limit_of(resource):
    return lambda pod: str(pod.spec.containers[0].resources.limits[resource])


def recommended(before, after):
    """Return a service with six hours of samples, whose requests a recommender sets halfway."""
    samples = {"submit": None, "run": None, "pod": "web-0", "service": "web", "sampled": range(0, 6 * 3600, 600)}
    usage = {"cpu_used": 1, "memory": "4Gi", "memory_used": "1Gi"}
    policy = {"filter": ["KRR"], "args": {"KRR": {"pointsRequired": 1}}}
    options = {"right_sizing": {"after": "3h"}, "usage": {"memory_peaks": True}}
    return Case(before, after, samples | usage, {"memory": "64Gi"}, policy, options, "allocation_mean")


JOB_CASES = {
    "job": Case(["a", "b"], ["a", "a"], TOGETHER, ONE_NODE, metric="job_completion_mean"),
    "task": Case([0, 1], [0, 0], {"job": "a", "attempt": [0, 1]}),
    "pod": Case(["a", "b"], ["a", "a"], TOGETHER | {"container": ["x", "y"], "cpu": 2}),
    "namespace": Case(["x", "y"], ["x", "x"], TOGETHER | {"pod": "a", "container": ["x", "y"], "cpu": 2}),
    "container": for_policies(lambda pod: pod.spec.containers[0].name, ["x", "z"], ["y", "z"], "x",
                              jobs=TOGETHER | {"pod": "a", "service": "web", "cpu": 2}),
    "service": Case(["web", "web"], [None, None], nodes=ONE_NODE),
    "role": for_policies(lambda pod: pod.column("role")),
    "submit": Case([0, 10], [0, 20]),
    "eligible": Case([0, 10], [0, 20]),
    "start": Case([0, 10], [0, 20], {"run": None, "end": 100}),
    "end": Case(100, 200, {"run": None, "start": [0, 10]}),
    "run": Case(100, 200),
    "length": Case(1000, 2000, {"run": None}, {"mips": 100}),
    "event": Case(["create", "finish", "update"], ["create", "update", "finish"],
                  {"job": "a", "submit": [0, 10, 20], "run": None}),
    "sampled": Case([0, 60], [0, 600], {"submit": None, "run": None, "pod": "a", "cpu_used": 1}),
    "pods": Case(1, 2),
    "gang_min": Case(1, 2, {"pods": 2, "submit": [0], "cpu": 3}, ONE_NODE),
    "cpu": Case(4, 2, nodes=ONE_NODE),
    "memory": Case("4Gi", "2Gi", {"cpu": 1}, ONE_NODE | {"memory": "4Gi"}),
    "cpu_used": Case(1, 4, {"cpu": 2}, ONE_NODE, options={"usage": {}, "run_time": {"overload": True}}),
    "cpu_peak": recommended(1, 3),
    "memory_used": Case("1Gi", "3Gi", {"cpu": 1, "memory": "1Gi"}, ONE_NODE | {"memory": "4Gi"}, options={"usage": {}}),
    "memory_peak": recommended("1Gi", "3Gi"),
    "cpu_limit": for_policies(limit_of("cpu"), 4, 8, "4000m"),
    "memory_limit": for_policies(limit_of("memory"), "1Gi", "2Gi", str(2**30), jobs={"memory": "1Gi"},
                                 nodes={"memory": "4Gi"}),
    "disk": Case("40Gi", "20Gi", {"cpu": 1}, ONE_NODE | {"disk": "40Gi"}),
    "gpu": Case(1, 2, {"cpu": 1}, ONE_NODE | {"gpu": 2}),
    "gpu_model": Case("T4", "A100", {"gpu": 1}, {"gpu": 1, "gpu_model": ["T4", "A100"]}),
    "gpu_memory": Case("10Gi", "20Gi", {"cpu": 1}, ONE_NODE | WITH_GPUS),
    "power": Case("100 W", "2 kW", metric="energy"),
    "user": for_policies(lambda pod: pod.user),
    "tenant": for_policies(lambda pod: pod.tenant),
    "queue": Case("x", "y", nodes={"partition": ["x", "y"]}),
    "app": for_policies(lambda pod: pod.app),
    "model": for_policies(lambda pod: pod.model),
    "image": for_policies(lambda pod: pod.images[0], "x:1", "y:1"),
    "image_size": Case("1Gi", "9Gi", {"image": "x"}, options={"cluster": {"images": {"node_bandwidth": "100M"}}}),
    "priority": Case([1, 2], [2, 1], nodes=ONE_NODE),
    "preemptible": Case(1, 0, URGENT, ONE_NODE),
    "max_per_node": Case(1, 2, {"pods": 2, "cpu": 1}, ONE_NODE),
    "deadline": Case([500, 600], [600, 500], TOGETHER, ONE_NODE, "edf"),
    "relative_deadline": Case([500, 600], [600, 500], TOGETHER, ONE_NODE, "edf"),
    "time_limit": Case([500, 600], [600, 500], TOGETHER, ONE_NODE, "sjf"),
    "state": Case(["completed", "completed"], ["completed", "pending"], {"run": [100, None]}),
    "after": Case([None, "a"], ["b", None], NAMED),
    "successors": Case(["b", None], [None, "a"], NAMED),
    "think_time": Case([0, 10], [0, 20], NAMED | {"after": [None, "a"]}),
    "node": Case(["m", "n"], ["n", "m"], {"start": [0, 10], "before": ["yes", "no"]},
                 options={"replay": {"start": "recorded"}}),
    "before": Case(["yes", "no"], ["no", "no"], {"start": [0, 10], "node": ["n", "m"]},
                   policy="first-fit", options={"replay": {"start": "recorded"}}),
    "attempt": Case([0, 1], [1, 0], {"job": "a", "cpu": [4, 8]}),
    "labels": for_policies(lambda pod: pod.labels["team"], "team=x", "team=y", "x"),
    "node_selector": Case("site=x", "site=y", nodes={"site": ["x", "y"]}),
    "prefers": Case("site=x", "site=y", nodes={"site": ["x", "y"]}),
    "tolerations": Case("x", "y", nodes={"taints": ["x:NoSchedule", "y:NoSchedule"]}),
}  # fmt: skip

NODE_CASES = {
    "name": Case(["m", "n"], ["o", "p"]),
    "count": Case(1, 2, nodes=ONE_NODE),
    "cpu": Case(4, 8, nodes=ONE_NODE),
    "memory": Case("4Gi", "8Gi", {"cpu": 1, "memory": "4Gi"}, ONE_NODE),
    "disk": Case("40Gi", "80Gi", {"cpu": 1, "disk": "40Gi"}, ONE_NODE),
    "gpu": Case(1, 2, {"cpu": 1, "gpu": 1}, ONE_NODE),
    "gpu_model": Case(["T4", "A100"], ["A100", "T4"], {"gpu": 1, "gpu_model": "T4"}, {"gpu": 1}),
    "gpu_memory": Case("32Gi", "64Gi", {"cpu": 1, "gpu_memory": "20Gi"}, ONE_NODE | WITH_GPUS),
    "max_pods": Case(1, 2, {"cpu": 1}, ONE_NODE),
    "zone": selected("topology.kubernetes.io/zone"),
    "rack": selected("ksched.dev/rack"),
    "partition": Case(["x", "y"], ["y", "x"], {"queue": "x"}),
    "platform": selected("ksched.dev/platform"),
    "pool": selected("pool"),
    "instance_type": selected("node.kubernetes.io/instance-type"),
    "capacity_type": selected("karpenter.sh/capacity-type", "spot", "on-demand"),
    "price": Case(1, 2, metric="cost_in_use"),
    "speed": Case(1, 2),
    "mips": Case(100, 200, {"run": None, "length": 1000}),
    "idle_watts": Case(100, 150, {"cpu": 1}, WATTS, metric="energy"),
    "max_watts": Case(200, 300, nodes=WATTS, metric="energy"),
    "pue": Case(1.1, 1.5, nodes=WATTS, metric="energy"),
    "join": Case([None, 20], [None, 30]),
    "leave": Case([None, 500], [None, 50]),
    "labels": selected("site", "site=x", "site=y", "x"),
    "taints": Case(["x:NoSchedule", None], [None, "x:NoSchedule"]),
}

WITHOUT_EFFECT = {
    "disk": ({"disk": "1Gi"}, NODES),
    "gpu_model": ({"gpu_model": "T4"}, NODES),
    "node_selector": ({"node_selector": "site=x"}, None),
    "prefers": ({"prefers": "site=x"}, None),
    "relative_deadline": ({"deadline": 500, "relative_deadline": 200}, NODES),
    "think_time": ({"think_time": 5}, NODES),
    "gpu_memory": ({}, NODES | {"gpu_memory": "32Gi"}),
}
"""By the column that the summary has to name: further job columns, and the nodes."""


def frame(columns):
    return pd.DataFrame({name: cells for name, cells in columns.items() if cells is not None})


def outcome(case, job_cells, node_cells):
    jobs = frame(JOBS | case.jobs | job_cells)
    chosen = {name: name for name in ("service", "gpu_memory", "image_size", "successors") if name in jobs}
    trace = from_jobs(jobs, frame(NODES | case.nodes | node_cells), columns=chosen)
    result = ksched.evaluate({"policy": case.policy}, trace, jobs=1, **case.options)
    if case.metric:
        return result.summary(case.metric).to_csv()
    return result.table("pods", OUTCOME)[OUTCOME].to_csv()


def test_every_recognised_column_has_a_case():
    assert list(JOB_CASES) == [meaning.name for meaning in JOB_COLUMNS]
    assert list(NODE_CASES) == [meaning.name for meaning in NODE_COLUMNS]


@pytest.mark.slow
@pytest.mark.parametrize("name", JOB_CASES)
def test_a_job_column_changes_the_outcome(name):
    case = JOB_CASES[name]
    assert outcome(case, {name: case.before}, {}) != outcome(case, {name: case.after}, {})


@pytest.mark.slow
@pytest.mark.parametrize("name", NODE_CASES)
def test_a_node_column_changes_the_outcome(name):
    case = NODE_CASES[name]
    assert outcome(case, {}, {name: case.before}) != outcome(case, {}, {name: case.after})


@pytest.mark.slow
@pytest.mark.parametrize("name", WITHOUT_EFFECT)
def test_the_summary_names_a_column_that_cannot_take_effect(name):
    jobs, nodes = WITHOUT_EFFECT[name]
    trace = from_jobs(frame(JOBS | jobs), None if nodes is None else frame(nodes))
    summary = str(ksched.evaluate({"default": {}}, trace, jobs=1))
    assert f"Not used: {name} in " in " ".join(summary.split())

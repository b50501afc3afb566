"""Under a steady workload an autoscaler settles: every pod runs, and nodes stop coming and going."""

from __future__ import annotations

from random import Random

import pytest

from ksched.objects import ManifestWarning
from ksched.sim.kernel import MINUTE
from tests.unit.features.autoscaling.scenarios import HOST, ZONE, affinity, bought, group, scaled, spread, workload

SPAN_MIN, SETTLED_MIN = 45, 30


def scenario(seed):
    """Draw groups in three zones, DaemonSets, and Deployments that can all run."""
    rng = Random(seed)
    groups = {}
    for zone in "abc":
        for cpu in (8, *rng.sample([2, 4, 16], rng.randint(1, 3))):
            price = round(cpu * rng.uniform(0.8, 1.2), 2)
            start_up = rng.choice(["20s", "45s", "2m"])
            groups[f"{zone}{cpu}"] = group(cpu, price, zone=zone, start_up=start_up, start=int(rng.random() < 0.3))
    manifests = []
    for number in range(rng.randint(0, 2)):
        spec = rng.choice([{}, {"nodeSelector": {ZONE: "a"}}])
        if rng.random() < 0.7:
            spec |= {"priorityClassName": "system-node-critical"}
        manifests.append(workload(f"agent{number}", rng.choice([0.25, 0.5, 1]), **spec))
    for name in "uvw"[: rng.randint(1, 3)]:
        rules = [
            *[{}] * 4,
            {"tolerations": [{"operator": "Exists"}]},
            {"nodeSelector": {ZONE: rng.choice("abc")}},
            spread(name),
            spread(name, minDomains=3),
            spread(name, HOST, maxSkew=2),
            spread(name, whenUnsatisfiable="ScheduleAnyway"),
            affinity("podAntiAffinity", name, HOST),
            affinity("podAffinity", name, ZONE),
        ]
        spec, replicas = rng.choice([*((rule, 9) for rule in rules), (affinity("podAntiAffinity", name, ZONE), 3)])
        made = workload(name, rng.choice([0.5, 1, 1.5, 2, 2.5, 3.5]), rng.randint(1, replicas), **spec)
        manifests.append(rng.choice([made, made | {"kind": "StatefulSet"}]))
    karpenter = {
        "kind": "karpenter",
        "preference_policy": rng.choice(["Respect", "Ignore"]),
        "pools": {"all": {"consolidate_after": rng.choice(["0s", "30s"]), "budgets": [rng.choice(["10%", "100%"])]}},
    }
    autoscaler = {
        "kind": "cluster-autoscaler",
        "scale_down_unneeded_time": "1m",
        "scale_down_delay_after_add": "1m",
        "ignore_daemonsets_utilization": rng.random() < 0.5,
    }
    return groups, autoscaler if seed % 3 == 0 else karpenter, manifests


def violations(folder, seed):
    groups, scaler, manifests = scenario(seed)
    record = scaled(folder, groups, scaler, *manifests, span=f"{SPAN_MIN}m")
    changes = [time for node in record.nodes.values() for spell in node.present for time in spell if time]
    if late := [time for time in changes if time > SETTLED_MIN * MINUTE]:
        yield f"nodes came or went {len(late)} times after {SETTLED_MIN} minutes"
    wanted = {one["metadata"]["name"]: one["spec"].get("replicas") for one in manifests}
    for name, replicas in wanted.items():
        running = sum(pod.workload == name and bool(pod.node) and pod.ended_ns is None for pod in record.pods.values())
        if replicas is not None and running != replicas:
            yield f"{running} of {replicas} pods of {name} run"


@pytest.mark.sample(7)
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(24))
def test_the_cluster_settles_with_all_pods_running(tmp_path, seed):
    assert list(violations(tmp_path, seed)) == []


EAGER = {"kind": "karpenter", "pools": {"all": {"budgets": ["100%"]}}}


@pytest.mark.slow
def test_a_node_that_the_scheduler_needs_again_is_bought_back_but_not_for_ever(tmp_path):
    stateful = workload("v", 2, 4) | {"kind": "StatefulSet"}
    manifests = workload("u", 1.5, 2), stateful, workload("w", 0.5, 2), workload("x", 2.5, 2)
    with pytest.warns(ManifestWarning, match="had to buy back"):
        record = scaled(tmp_path, {"six": group(6, 1, start_up="45s")}, EAGER, *manifests, span="20m")
    assert any(node.present[-1][1] is not None for node in record.nodes.values())
    assert len(record.nodes) <= 7, "repeating the cycle buys one more every 70 seconds"


@pytest.mark.slow
def test_the_same_consolidation_is_repeated_after_demand_grew(tmp_path):
    steps = [workload("base", 1, 1)]
    for minute in (0, 10, 20):
        steps += [{"at": f"{minute + 3}m"}, workload("peak", 6, 1)]
        steps += [{"at": f"{minute + 7}m", "delete": ["Deployment peak"]}]
    record = scaled(tmp_path, {"small": group(2, 1), "big": group(8, 3)}, EAGER, *steps, span="32m")
    assert bought(record) == {"small": 4, "big": 3}
    assert [name for name, node in record.nodes.items() if node.present[-1][1] is None] == ["small-3"]

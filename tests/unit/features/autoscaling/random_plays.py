"""Random scenarios in which Karpenter has much to consolidate, for ``ksched play``."""

from __future__ import annotations

from random import Random

from tests.unit.features.autoscaling.scenarios import HOST, ZONE, affinity, group, played, spread, term, workload

GPU = "nvidia.com/gpu"


def random_play(folder, seed, workloads, *, is_mixed=False, scaler=None):
    """Play a scenario in which this number of ``workloads`` arrive, and some of them shrink or end.

    A mixed cluster also has spot machines, and a tainted node that few pods can use.
    """
    rng = Random(seed)
    groups = _groups(rng)
    if is_mixed:
        groups |= _special_groups(rng)
    autoscaling = {"groups": groups, "scaler": scaler or _scaler(rng, groups)}
    policy = rng.choice(["default", "MostAllocated"])
    # While evicted pods terminate, they keep other nodes nominated.
    cluster = {"runtime": {"stop_container": rng.choice(["0s", "25s", "25s"])}}
    header = {"nodes": 0, "for": f"{workloads + 8}m", "autoscaling": autoscaling, "policy": policy, "cluster": cluster}
    steps = {0: [workload("agent", "200m")] if rng.random() < 0.3 else []}
    for number in range(workloads):
        arrival = rng.randrange(0, 30 * workloads, 5)
        first, later = _life(rng, f"w{number}", "gpu" in groups)
        steps.setdefault(arrival, []).extend(first)
        steps.setdefault(arrival + rng.randrange(60, 300, 5), []).extend(later)
    documents = [document for second in sorted(steps) for document in ({"at": f"{second}s"}, *steps[second])]
    return played(folder, header, *documents)


def _groups(rng):
    groups = {}
    for cpu in [*rng.sample([2, 4, 8, 16], rng.randint(1, 3)), 6]:
        price = round(cpu * rng.uniform(0.7, 1.2), 1)
        for zone in rng.choice(["a", "ab"]):
            groups[f"c{cpu}{zone}"] = group(cpu, price, zone=zone, start=rng.randint(0, 1))
            groups[f"c{cpu}{zone}"]["resources"]["pods"] = rng.choice([4, 110, 110])
    if rng.random() < 0.25:
        groups["gpu"] = group(8, 20, zone="a")
        groups["gpu"]["resources"][GPU] = 2
    return groups


def _special_groups(rng):
    groups = {"tainted": group(8, 9, zone="a", min=1, taints=[{"key": "dedicated", "effect": "NoSchedule"}])}
    for cpu in (2, 8):
        spot = group(cpu, cpu * rng.choice([0.4, 0.9]), zone="b", start=1)
        spot["labels"] = {"karpenter.sh/capacity-type": "spot"}
        groups[f"spot{cpu}"] = spot
    return groups


def _scaler(rng, groups):
    pools = {"rest": {}}
    if rng.random() < 0.3:
        pools["first"] = {"groups": [next(iter(groups))], "weight": 10, "limits": {"nodes": rng.randint(1, 4)}}
    for pool in pools.values():
        pool["budgets"] = [rng.choice(["10%", "50%", "100%"])]
        pool["consolidate_after"] = rng.choice(["0s", "0s", "40s"])
        pool["expire_after"] = rng.choice(["Never", "Never", "5m"])
        pool["termination_grace_period"] = rng.choice([None, "45s"])
    return {"kind": "karpenter", "pools": pools, "preference_policy": rng.choice(["Respect", "Ignore"])}


def _life(rng, name, has_gpus):
    """Return the manifests that start a workload, and those that shrink it."""
    replicas = rng.randint(1, 5)
    manifest = workload(name, rng.choice(["300m", "500m", 1, 1, 2, 3]), replicas, **_rules(rng, name))
    template = manifest["spec"]["template"]
    limits = template["spec"]["containers"][0]["resources"]["limits"]
    limits["memory"] = rng.choice(["0", "1Gi", "3Gi", "7Gi"])
    if has_gpus and rng.random() < 0.3:
        limits[GPU] = 1
    if rng.random() < 0.15:
        template["metadata"]["annotations"] = {"karpenter.sh/do-not-disrupt": rng.choice(["true", "2m"])}
    start = [manifest, _budget(name, rng.choice([0, 1]))] if rng.random() < 0.25 else [manifest]
    if rng.random() < 0.3:
        template["spec"]["restartPolicy"] = "Never"
        spec = {"template": template, "parallelism": replicas, "activeDeadlineSeconds": rng.randrange(90, 500)}
        manifest.update(apiVersion="batch/v1", kind="Job", spec=spec)
        return start, []
    scaled = manifest | {"spec": manifest["spec"] | {"replicas": rng.randrange(replicas)}}
    return start, [scaled]


def _rules(rng, name):
    if rng.random() < 0.5:
        return {}
    preferred = [{"weight": 1, "podAffinityTerm": term(name, HOST)}]
    return rng.choice(
        [
            spread(name),
            spread(name, HOST, whenUnsatisfiable="ScheduleAnyway"),
            affinity("podAntiAffinity", name, HOST),
            affinity("podAffinity", rng.choice([name, "w0"]), ZONE),
            {"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}},
            {"nodeSelector": {ZONE: "a"}},
            {"tolerations": [{"operator": "Exists"}]},
        ]
    )


def _budget(name, unavailable):
    spec = {"selector": {"matchLabels": {"app": name}}, "maxUnavailable": unavailable}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name}, "spec": spec}

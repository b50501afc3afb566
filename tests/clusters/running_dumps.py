"""Draw small running clusters with the kinds of node and pod that make a removal unsafe."""

from __future__ import annotations

from collections import Counter
from random import Random

from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, cordon, node_selector, spread
from tests.clusters.reference import amount, requests

ARCH = "kubernetes.io/arch"
OS = "kubernetes.io/os"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SCALE_DOWN_DISABLED = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
FARGATE = "eks.amazonaws.com/compute-type"
SYSTEM_MODE = "kubernetes.azure.com/mode"
ROLES = [f"node-role.kubernetes.io/{role}" for role in ("control-plane", "master", "controlplane", "etcd")]
SCRATCH = [{"name": "scratch", "emptyDir": {}}]
_MILLICORES_FOR_SERVICES = 2800  # the rest of a node is left for per-node and special pods


def annotate(item, key, value):
    item["metadata"].setdefault("annotations", {})[key] = value


def make_unready(node):
    node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    node["spec"].setdefault("taints", []).append({"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"})


def add_local_volume(dump, node):
    """Add a bound volume that no pod mounts."""
    size = {"storage": "1Gi"}
    common = {"accessModes": ["ReadWriteOnce"]}
    claim = {**common, "volumeName": "archive", "resources": {"requests": size}}
    dump.add("PersistentVolumeClaim", "archive", "shop", spec=claim, status={"phase": "Bound"})
    volume = {**common, "capacity": size, "local": {"path": "/data"}}
    volume["claimRef"] = {"namespace": "shop", "name": "archive"}
    volume["nodeAffinity"] = {"required": node_selector(HOST, node)}
    dump.add("PersistentVolume", "archive", spec=volume, status={"phase": "Bound"})


def add_node_managers(dump, nodes, cpu=100):
    """Add the pods of an operator that runs one on each node."""
    for node in nodes:
        name = f"manager-{node}"
        labels = {"app": "manager", "longhorn.io/node": node}
        pod = dump.pod(name, node, "storage", labels, ("InstanceManager", name), [container(cpu)])
        pod["metadata"]["ownerReferences"][0]["apiVersion"] = "longhorn.io/v1beta2"


def running_dump(seed, *, changed_templates=False):
    """Draw a cluster whose recorded placement satisfies all constraints."""
    draw = Random(seed)
    dump = Dump()
    zones = draw.choice(["a", "ab", "abc"])
    workers = dump.pool("apps", draw.randint(4, 9), zones=zones)
    is_mixed = draw.random() < 0.3
    for node in dump.every("Node"):
        labels = node["metadata"]["labels"]
        labels["rack"] = draw.choice("xyz")
        if is_mixed:
            gib = draw.choice([16, 32])
            labels |= {"karpenter.sh/nodepool": "apps", "node.kubernetes.io/instance-type": f"m{gib}"}
            node["status"]["allocatable"]["memory"] = f"{gib}Gi"
    workers += dump.pool("big", draw.choice([0, 0, 2, 3]), cpu=8, zones=zones)
    _add_special_pools(dump, draw, zones)
    machines = [node for node in dump.every("Node") if FARGATE not in node["metadata"]["labels"]]
    for node in machines:
        node["metadata"]["labels"].setdefault(OS, "linux")
        node["metadata"]["labels"].setdefault("rack", "x")
    dump.daemon_set("logs", [node["metadata"]["name"] for node in machines])
    _add_services(dump, draw, workers)
    _add_special_pods(dump, draw, workers)
    if changed_templates:
        add_changed_templates(dump, Random(f"templates {seed}"), workers)
    for node in machines[2 : len(workers)]:
        state = draw.random()
        if state < 0.08:
            cordon(node)
        elif state < 0.12:
            make_unready(node)
        elif state < 0.16:
            annotate(node, draw.choice([SCALE_DOWN_DISABLED, DO_NOT_DISRUPT]), "true")
    if draw.random() < 0.3:
        # With equal ages, only the order of the file could tell objects apart.
        for item in dump.items:
            item["metadata"]["creationTimestamp"] = "2026-03-01T00:00:00Z"
    return dump


def on_disruption(action):
    rule = {"action": action, "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}
    return {"podFailurePolicy": {"rules": [rule]}}


def add_changed_templates(dump, draw, workers):
    """Add controllers whose templates differ from their pods, and a Job that an eviction may fail."""
    small = {"containers": [container(100)]}
    for number in range(draw.randint(2, 4)):
        app = f"changed{number}"
        nodes = _draw_hosts(dump, draw, workers)
        larger = {"containers": [container(draw.choice([600, 1200, 2400]))]}
        injected = {"containers": [container(100), container(100, name="proxy")]}
        changes = [
            (small, larger),
            (injected, larger),
            (small, larger | {"nodeSelector": {"pool": "apps"}}),
            (small, small | apart(app)),
            (small, {"containers": [container(100, port=9000 + number)]}),
            (small, small | {"nodeName": draw.choice(workers)}),
        ]
        if draw.random() < 0.5:
            dump.controller("ReplicaSet", app, nodes, *draw.choice(changes))
        else:
            dump.controller("StatefulSet", app, nodes, *draw.choice(changes), updateStrategy={"type": "OnDelete"})
    nodes = _draw_hosts(dump, draw, workers)
    task = small | {"restartPolicy": "Never"}
    limits = {"backoffLimit": draw.choice([0, 1, 6]), "parallelism": len(nodes), "manualSelector": True}
    limits |= draw.choice([{}, {}, on_disruption("Ignore"), on_disruption("FailJob")])
    dump.controller("Job", "batch", nodes, task, task, **limits)


def _draw_hosts(dump, draw, workers):
    """Draw up to three nodes that have room for a small pod."""
    free = Counter(
        {node["metadata"]["name"]: amount(node["status"]["allocatable"]["cpu"]) for node in dump.every("Node")}
    )
    for pod in dump.every("Pod"):
        free[pod["spec"].get("nodeName")] -= requests(pod["spec"])["cpu"]
    hosts = [node for node in workers if free[node] >= amount("200m")]
    return draw.sample(hosts, min(draw.randint(1, 3), len(hosts)))


def _add_special_pools(dump, draw, zones):
    if draw.random() < 0.4:
        role = draw.choice(ROLES)
        dump.pool("server", draw.choice([1, 3]), 2, zones=zones, taint=draw.choice([None, role]), labels={role: "true"})
    if draw.random() < 0.2:
        dump.pool(
            "system", 2, 2, zones=zones, labels={SYSTEM_MODE: "system", "kubernetes.azure.com/agentpool": "system"}
        )
    if draw.random() < 0.2:
        dump.daemon_set("ingress", dump.pool("edge", 2, zones=zones, taint="edge"), nodeSelector={"pool": "edge"})
    if draw.random() < 0.2:
        dump.deployment("serverless", dump.pool("fargate", 2, taint=FARGATE, labels={FARGATE: "fargate"}), cpu=1500)
    if draw.random() < 0.2:
        windows = dump.pool("windows", 2, 16, zones=zones, labels={OS: "windows"})
        dump.deployment("iis", windows, nodeSelector={OS: "windows"})
    if draw.random() < 0.15:
        nodes = dump.pool("gpu", 3, zones=zones)
        dump.devices(nodes)
        dump.claiming("llm", nodes, draw.choice([2, 4]))


def _add_services(dump, draw, workers):
    labels = {node["metadata"]["name"]: node["metadata"]["labels"] for node in dump.every("Node")}
    used = Counter()
    for number in range(draw.randint(3, 8)):
        app = f"app{number}"
        cpu = draw.choice([100, 300, 700, 1400])
        key = draw.choice([HOST, ZONE, "rack"])
        port = {"containers": [container(cpu, port=8000 + number)]}
        selecting = {"nodeSelector": {"pool": "apps"}}
        spec = draw.choice([{}, {}, selecting, apart(app, key), spread(app, draw.choice([HOST, ZONE])), port])
        if "topologySpreadConstraints" in spec:
            key = spec["topologySpreadConstraints"][0]["topologyKey"]
            spec |= selecting
        hosts = [node for node in workers if "nodeSelector" not in spec or labels[node]["pool"] == "apps"]
        counts = Counter({labels[node][key]: 0 for node in hosts})
        chosen = []
        for _ in range(draw.randint(1, 5)):
            most = 0 if spec is port or "affinity" in spec else min(counts.values())
            candidates = [node for node in hosts if used[node] + cpu <= _MILLICORES_FOR_SERVICES]
            candidates = [node for node in candidates if counts[labels[node][key]] <= most]
            if candidates:
                chosen.append(draw.choice(candidates))
                used[chosen[-1]] += cpu
                counts[labels[chosen[-1]][key]] += 1
        dump.deployment(app, chosen, cpu, **spec)
        if draw.random() < 0.4:
            limits = [{"maxUnavailable": 1}, {"maxUnavailable": 1}, {"minAvailable": 2}, {"maxUnavailable": 0}]
            dump.budget(app, **draw.choice(limits))
    if draw.random() < 0.15:
        dump.deployment("waiting", [None] * draw.randint(1, 9), 2500, nodeSelector={"pool": "apps"})


def _add_special_pods(dump, draw, workers):
    if draw.random() < 0.2:
        add_node_managers(dump, workers)
    if draw.random() < 0.2:
        add_local_volume(dump, draw.choice(workers))
    if draw.random() < 0.3:
        dump.stateful_set("db", draw.sample(workers[:2], 1), key=draw.choice([HOST, ZONE]))
    if draw.random() < 0.2:
        dump.pod("bare", draw.choice(workers))
    if draw.random() < 0.2:
        pod = dump.pod("train", draw.choice(workers), owner=("Job", "train"), restartPolicy="Never")
        annotate(pod, *draw.choice([(SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true")]))
    if draw.random() < 0.3:
        dump.deployment("cache", [draw.choice(workers)], volumes=SCRATCH)
        if draw.random() < 0.5:
            annotate(dump.items[-1], SAFE_TO_EVICT, "true")
    if draw.random() < 0.1:
        dump.deployment("odd", [draw.choice(workers)], nodeSelector={"label": "removed"})

"""Invent two days of a web shop, store them in a real Prometheus, and convert them as an operator would.

In a checkout, with prometheus and promtool on PATH: python -m experiments.shop.make_history OUTPUT
"""

import json
import math
import random
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.prometheus.cluster import BEGIN, container, node, owner, pod, stamp
from tests.prometheus.exporter import line, merged, scrapes, states
from tests.prometheus.server import backfill, prometheus

SEED = 1
HOUR = 3600
DAY = 24 * HOUR
SCRAPE_INTERVAL = 120
SECONDS = range(0, 2 * DAY + 1, SCRAPE_INTERVAL)
NODES = [f"general-{number}" for number in range(10)]
NODE_SIZE = {"cpu": "3920m", "memory": "14800Mi", "pods": "58"}
MIB = 2**20


class Service(NamedTuple):
    """A Deployment. Amounts are millicores and MiB for each pod, and the usage is that of the daily peak."""

    name: str
    replicas: int
    cpu_request: int
    cpu_usage: int
    memory_request: int
    memory_usage: int
    memory_limit: int
    peak_hour: int = 9
    extra_replicas: int = 0
    """What a HorizontalPodAutoscaler adds around the peak."""


SERVICES = (
    Service("search", 3, 2000, 900, 6144, 3800, 8192),
    Service("recommender", 2, 2000, 700, 4096, 2400, 6144),
    Service("catalog", 4, 1000, 400, 2048, 900, 4096),
    Service("checkout", 3, 1000, 250, 2048, 700, 4096),
    Service("payments", 2, 1000, 150, 2048, 500, 4096),
    Service("reports", 1, 1000, 800, 4096, 2200, 6144, peak_hour=18),
    Service("frontend", 3, 1000, 700, 1024, 450, 2048, extra_replicas=2),
    Service("cart", 3, 500, 200, 1024, 400, 2048),
    Service("accounts", 2, 500, 120, 1024, 300, 2048),
    Service("mailer", 2, 500, 60, 512, 150, 1024, peak_hour=1),
    Service("indexer", 1, 500, 300, 2048, 2200, 2048, peak_hour=18),  # at its memory limit
    Service("thumbnails", 2, 250, 900, 512, 800, 2048),  # undersized
)


def lifetimes(service):
    """List when each pod is created and deleted."""
    lives = [(-DAY, math.inf)] * service.replicas
    for day in range(2):
        peak = day * DAY + service.peak_hour * HOUR
        for extra in range(1, service.extra_replicas + 1):
            lives.append((peak - 3 * extra * HOUR, peak + 3 * extra * HOUR))
    return lives


def usage(service, name, created, deleted):
    """Yield a pod's scrapes: a daily cycle with noise, whose height differs between days."""
    noise = random.Random(f"{SEED} {name}")
    heights = [random.Random(f"{SEED} {service.name} {day}").uniform(0.9, 1.1) for day in range(3)]
    labels = {"namespace": "shop", "pod": name, "container": "app"}
    with_uid = labels | {"uid": f"{name}@{created}"}
    limit = line("kube_pod_container_resource_limits", with_uid | {"resource": "memory"}, service.memory_limit * MIB)
    restarts = line("kube_pod_container_status_restarts_total", with_uid, 0)
    lives = lifetimes(service)
    core_seconds = 0.0
    for second in SECONDS:
        if not created <= second < deleted:
            continue
        cycle = 0.65 + 0.35 * math.cos(2 * math.pi * (second - service.peak_hour * HOUR) / DAY)
        load = cycle * heights[second // DAY]
        running = sum(start <= second < end for start, end in lives)
        millicores = service.cpu_usage * load * (service.replicas + service.extra_replicas) / running
        core_seconds += SCRAPE_INTERVAL * millicores / 1000 * noise.lognormvariate(0, 0.2)
        mib = round(service.memory_usage * (0.7 + 0.3 * load) * noise.lognormvariate(0, 0.01))
        cpu = line("container_cpu_usage_seconds_total", labels, core_seconds)
        memory = line("container_memory_working_set_bytes", labels, min(mib, service.memory_limit - 1) * MIB)
        yield BEGIN + second, [cpu, memory, limit, restarts]


def autoscaler(service):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": service.name}
    cpu = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 70}}
    spec = {"scaleTargetRef": target, "maxReplicas": 10, "metrics": [{"type": "Resource", "resource": cpu}]}
    for second, change, manifest in owner("HorizontalPodAutoscaler", service.name, -DAY, **spec):
        yield second, change, manifest | {"apiVersion": "autoscaling/v2"}


def invent():
    """Return the changes of the cluster's objects, and the scrapes of each pod's usage."""
    changes = []
    usages = []
    node_labels = {"eks.amazonaws.com/nodegroup": "general", "node.kubernetes.io/instance-type": "m5.xlarge"}
    for name in NODES:
        changes += node(name, -DAY, node_labels, size=NODE_SIZE)
    requested = dict.fromkeys(NODES, 0)
    for service in SERVICES:
        labels = {"app": service.name, "pod-template-hash": "5d4f7b9c6"}
        replica_set = f"{service.name}-5d4f7b9c6"
        selector = {"matchLabels": labels}
        changes += owner("ReplicaSet", replica_set, -DAY, f"Deployment/{service.name}", selector=selector)
        if service.extra_replicas:
            changes += autoscaler(service)
        app = container("app", cpu=f"{service.cpu_request}m", memory=f"{service.memory_request}Mi")
        app["resources"]["limits"] = {"memory": f"{service.memory_limit}Mi"}
        template = {"above": f"ReplicaSet/{replica_set}", "labels": labels, "containers": [app]}
        for number, (created, deleted) in enumerate(lifetimes(service)):
            name = f"{replica_set}-{number}"
            emptiest = min(NODES, key=requested.get)
            requested[emptiest] += service.cpu_request
            changes += pod(name, created, emptiest, deleted=deleted, **template)
            usages.append(usage(service, name, created, deleted))
    changes.sort(key=lambda change: change[0])
    return [(BEGIN + second, *rest) for second, *rest in changes], usages


def main(output):
    changes, usages = invent()
    times = [BEGIN + second for second in SECONDS]
    _, objects = next(states(changes, times[-1:]))
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        snapshot = folder / "cluster.json"
        dump = {"apiVersion": "v1", "kind": "List", "items": list(objects.values())}
        snapshot.write_text(json.dumps(dump), encoding="utf-8")
        backfill(folder, merged(scrapes(changes, times), *usages))
        with prometheus(folder) as address:
            command = [sys.executable, "-m", "ksched", "traces", "convert", "prometheus", "--data", address]
            command += ["--from", stamp(0), "--to", stamp(2 * DAY), "--initial", snapshot, "-o", output]
            subprocess.run(command, check=True)


if __name__ == "__main__":
    main(sys.argv[1])

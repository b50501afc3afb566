"""Measure a real kube-scheduler on the clusters of measure.py, and rewrite its columns in docs/performance.md.

Needs etcd and the Kubernetes programs on PATH. Each measurement starts its own control plane on loopback.

A figure is pods per CPU second of the scheduler's process, in the best of several batches. Unlike ksched's figure,
it includes the work of an API client: watching pods, binding them and recording events.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path
from typing import Any

import psutil

import page
from ksched.common.programs import Program
from ksched.tables import NodeTable, PodView
from measuring import WARM, cpu_name
from preemption_basic import HIGH, VICTIMS, full_framework
from scheduler_perf import SCENARIOS, copies
from tests.control_plane import ControlPlane

PREEMPTION = "PreemptionBasic"
NAMES = (
    "SchedulingBasic",
    "SchedulingPodAntiAffinity",
    "SchedulingPreferredPodAffinity",
    "TopologySpreading",
    "SchedulingDaemonset",
    PREEMPTION,
)
PERCENTAGES = {"all_nodes": 100, "sampling": 0}
"""Values of percentageOfNodesToScore. Zero is the default, which adapts to the size of the cluster."""
NODE_COUNT = 5000
BATCH = 500
BATCHES = 3
TIMEOUT_S = 600
PODS = "/api/v1/namespaces/default/pods"


def build_scenario(name: str) -> tuple[NodeTable, Iterator[PodView]]:
    """Return a scenario's initial cluster and its arriving pods."""
    if name == PREEMPTION:
        return full_framework(NODE_COUNT).table, copies(HIGH)
    scenario = next(scenario for scenario in SCENARIOS if scenario.name == name)
    return scenario.framework(NODE_COUNT).table, scenario.arriving()


def pod_manifest(pod: PodView, node: str = "") -> dict[str, Any]:
    """Convert a pod to a manifest, which is pending unless it has a node."""
    manifest = pod.pod.to_dict()
    manifest["spec"]["nodeName"] = node
    # There is no kubelet to finish the deletion of a victim.
    manifest["spec"]["terminationGracePeriodSeconds"] = 0
    return manifest


def create(plane: ControlPlane, path: str, manifests: Iterable[dict[str, Any]]) -> None:
    """Create objects over one connection."""
    with closing(plane.connect()) as connection:
        for manifest in manifests:
            plane.send(connection, "POST", path, manifest).read()


def schedule(plane: ControlPlane, scheduler: Program, pods: Iterable[PodView]) -> float:
    """Submit pods, and return the CPU seconds that the scheduler uses until all are bound."""
    process = psutil.Process(scheduler.process.pid)
    before = process.cpu_times()
    create(plane, PODS, map(pod_manifest, pods))
    deadline = time.monotonic() + TIMEOUT_S
    while plane.request("GET", f"{PODS}?fieldSelector=spec.nodeName%3D")["items"]:
        if scheduler.exit_code is not None or time.monotonic() > deadline:
            raise SystemExit(f"kube-scheduler left pods pending:\n{scheduler.tail()}")
        time.sleep(1)
    after = process.cpu_times()
    return (after.user + after.system) - (before.user + before.system)


def pods_per_cpu_second(name: str, percentage: int) -> int:
    """Measure one scenario with this percentageOfNodesToScore."""
    table, arriving = build_scenario(name)
    initial = [pod_manifest(placed.pod, node) for node, placed in table.pods()]
    # The pods have priorities without a PriorityClass.
    flags = ["--disable-admission-plugins=Priority"]
    # Upstream's scheduler_perf also lifts the client's rate limit.
    configuration = {"percentageOfNodesToScore": percentage, "clientConnection": {"qps": 5000, "burst": 5000}}
    with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder), flags) as plane:
        create(plane, "/api/v1/nodes", (node.to_dict() for node in table.nodes))
        create(plane, PODS, initial)
        scheduler = plane.start_scheduler(configuration)
        schedule(plane, scheduler, islice(arriving, WARM))
        seconds = [schedule(plane, scheduler, islice(arriving, BATCH)) for _ in range(BATCHES)]
        remaining = len(plane.request("GET", PODS)["items"])

    submitted = WARM + BATCHES * BATCH
    preempted = len(initial) + submitted - remaining
    # A lower bound, since kube-scheduler sometimes preempts twice for one pod.
    if name == PREEMPTION and preempted < VICTIMS * submitted:
        raise SystemExit(f"{name}: expected {VICTIMS} victims for each of {submitted} pods, but found {preempted}")
    rates = [round(BATCH / batch_seconds) for batch_seconds in seconds]
    print(f"{name}, percentageOfNodesToScore {percentage}: {rates} pods per CPU second")
    print(f"  {submitted} pods bound, {preempted} preempted", flush=True)
    return max(rates)


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--to", type=Path, default=page.KUBE_SCHEDULER, metavar="FILE", help="write here, and leave the page alone"
    )
    args = parser.parse_args()
    if args.to.is_dir() or not args.to.parent.is_dir():
        parser.error(f"--to {args.to}: expected a file in an existing folder")
    rates = {}
    for name in NAMES:
        rates[name] = {column: pods_per_cpu_second(name, percentage) for column, percentage in PERCENTAGES.items()}
    version = subprocess.check_output(["kube-scheduler", "--version"], text=True).split()[-1]
    figures = {"cpu": cpu_name(), "version": version, "pods_per_cpu_second": rates}
    args.to.write_text(json.dumps(figures, indent=2) + "\n", encoding="utf-8")
    if args.to == page.KUBE_SCHEDULER:
        page.write()


if __name__ == "__main__":
    main()

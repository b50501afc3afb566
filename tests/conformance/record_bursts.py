"""Record bursts of Jobs and Deployments on a real control plane. This made data/bursts/finishing.

    TMPDIR=/dev/shm python -m tests.conformance.record_bursts FOLDER

Reads the plan in FOLDER/scenarios.json, and writes the files that data/bursts/FORMAT.md describes.
Real: etcd, kube-apiserver, kube-scheduler and the controllers. Scripted: the user and the kubelets.
"""

import json
import os
import socket
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import datetime
from http.client import HTTPException
from pathlib import Path
from queue import SimpleQueue

import pandas as pd

from tests.control_plane import ControlPlane

REPETITIONS = (1, 2)
PODS = "/api/v1/namespaces/default/pods"
PATHS = {"Job": "/apis/batch/v1/namespaces/default/jobs", "Deployment": "/apis/apps/v1/namespaces/default/deployments"}
WARM_UP = "warm-up"
TIMEOUT_S = 90
KUBELET_CONNECTIONS = 30
MAX_RUNNING_PODS = 1000
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "None", "verbs": ["watch"]}, {"level": "Metadata", "users": ["admin"]}],
}


class PodWatcher:
    """Time every pod. With a run time, also act as its kubelet: ready at once, and succeeded after that time."""

    def __init__(self, plane, run_s):
        self.rows = {}
        self._plane = plane
        self._run_s = run_s
        self._idle_connections = SimpleQueue()
        # Each running pod has a thread, so that a slow response delays no other pod.
        self._threads = ThreadPoolExecutor(MAX_RUNNING_PODS)
        self._tasks = []
        self._is_stopped = False

    def __enter__(self):
        self._connection = self._plane.connect()
        for _ in range(KUBELET_CONNECTIONS):
            connection = self._plane.connect()
            self._plane.send(connection, "GET", "/version").read()
            self._idle_connections.put(connection)
        self._tasks.append(self._threads.submit(self._watch))
        return self

    def __exit__(self, *error):
        self._is_stopped = True
        self._connection.sock.shutdown(socket.SHUT_RDWR)
        self._threads.shutdown()
        self._connection.close()
        while not self._idle_connections.empty():
            self._idle_connections.get().close()
        for task in self._tasks:
            task.result()

    def done(self):
        """Count the pods that have reached their last state."""
        column = "bound" if self._run_s is None else "finished"
        return sum(column in row for row in list(self.rows.values()))

    def _watch(self):
        version = "0"
        with suppress(OSError, HTTPException):
            # A busy api-server ends a watch that falls behind.
            while not self._is_stopped:
                for event in self._plane.send(self._connection, "GET", f"{PODS}?watch=1&resourceVersion={version}"):
                    pod = json.loads(event)["object"]
                    version = pod["metadata"]["resourceVersion"]
                    self._observe(time.monotonic(), pod)

    def _observe(self, now, pod):
        name = pod["metadata"]["name"]
        row = self.rows.setdefault(name, {"owner": pod["metadata"]["labels"]["owner"], "pod": name, "created": now})
        if "nodeName" in pod["spec"] and "bound" not in row:
            row["bound"] = now
            if self._run_s is not None:
                self._tasks.append(self._threads.submit(self._run, name, now))
        if pod["status"]["phase"] == "Succeeded":
            row.setdefault("finished", now)

    def _run(self, name, start):
        self._report(name, "Running")
        time.sleep(max(0, start + self._run_s - time.monotonic()))
        self._report(name, "Succeeded")

    def _report(self, name, phase):
        status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(phase == "Running")}]}
        connection = self._idle_connections.get()
        try:
            self._plane.send(connection, "PATCH", f"{PODS}/{name}/status", {"status": status}).read()
        finally:
            self._idle_connections.put(connection)


def amounts(size):
    return {"cpu": str(size["cpu"]), "memory": f"{size['mem_gb']}Gi"}


def manifest(kind, name, pods, size):
    labels = {"owner": name}
    pod_spec = {"containers": [{"name": "main", "image": "none", "resources": {"requests": amounts(size)}}]}
    if kind == "Job":
        pod_spec["restartPolicy"] = "Never"
        spec = {"parallelism": pods, "completions": pods}
    else:
        spec = {"replicas": pods, "selector": {"matchLabels": labels}}
    spec["template"] = {"metadata": {"labels": labels}, "spec": pod_spec}
    return {"metadata": {"name": name}, "spec": spec}


def submit(plane, groups, size, start):
    """Create the planned objects on time, and list when each was sent."""
    objects = []
    with closing(plane.connect()) as connection:
        for group in groups:
            time.sleep(max(0, start + group["at"] - time.monotonic()))
            kind = group["kind"]
            for _ in range(group["count"]):
                name = f"{kind.lower()}-{len(objects):03}"
                sent = round(time.monotonic() - start, 4)
                plane.send(connection, "POST", PATHS[kind], manifest(kind, name, group["pods"], size)).read()
                objects.append({"name": name, "kind": kind, "pods": group["pods"], "at": sent})
    return objects


def settle(watcher, pods, audit_log, quiet_s):
    """Wait until this many pods are done, and no client has sent a request for ``quiet_s``."""
    deadline = time.monotonic() + TIMEOUT_S
    while watcher.done() < pods or time.time() - audit_log.stat().st_mtime < quiet_s:
        assert time.monotonic() < deadline, f"{watcher.done()} of {pods} pods are done"
        time.sleep(0.2)


def read_requests(audit_log, start):
    """Tabulate the requests of the scheduler and the controllers since ``start``, a wall-clock time."""
    rows = []
    for line in audit_log.read_text().splitlines():
        entry = json.loads(line)
        agent = entry.get("userAgent", "")
        received = datetime.fromisoformat(entry["requestReceivedTimestamp"]).timestamp() - start
        if received < 0 or not agent.startswith("kube-"):
            continue
        target = entry.get("objectRef", {})
        row = {
            "client": "scheduler" if agent.startswith("kube-scheduler") else agent.rpartition("/")[2],
            "verb": entry["verb"],
            "resource": f"{target.get('resource', '')}/{target.get('subresource', '')}".rstrip("/"),
            "code": entry["responseStatus"]["code"],
            "received": received,
            "answered": datetime.fromisoformat(entry["stageTimestamp"]).timestamp() - start,
        }
        rows.append(row)
    return pd.DataFrame(rows).sort_values("received")


def record(plane, plan, scenario):
    """Run a scenario on an empty control plane. Return the submitted objects, the pods and the requests."""
    nodes = plan["nodes"]
    for number in range(nodes["count"]):
        plane.add_node(f"node-{number}", {**amounts(nodes), "pods": str(nodes["pods"])})
    limit_flags = [f"--kube-api-{key}={value}" for key, value in scenario["controller"].items()]
    plane.start_controller_manager(("job", "replicaset", "deployment"), *limit_flags)
    plane.start_scheduler({"clientConnection": scenario["scheduler"]})
    audit_log = plane.folder / "audit.log"
    # Longer than the Job controller gathers pod events, and long enough to fill every token bucket.
    quiet_s = 1.5 + max(scenario[client]["burst"] / scenario[client]["qps"] for client in ("controller", "scheduler"))
    with PodWatcher(plane, scenario.get("run")) as watcher:
        kinds = sorted({group["kind"] for group in scenario["submit"]})
        for kind in kinds:
            plane.request("POST", PATHS[kind], manifest(kind, WARM_UP, 1, plan["pod"]))
        settle(watcher, len(kinds), audit_log, quiet_s)
        wall_start = time.time()
        start = time.monotonic()
        objects = submit(plane, scenario["submit"], plan["pod"], start)
        settle(watcher, len(kinds) + sum(submitted["pods"] for submitted in objects), audit_log, quiet_s)
    pods = pd.DataFrame(row for row in watcher.rows.values() if row["owner"] != WARM_UP)
    pods[pods.columns.difference(["owner", "pod"])] -= start
    return objects, pods, read_requests(audit_log, wall_start)


def write_tables(folder, pods_by_run, requests_by_run):
    run = ["scenario", "repetition"]
    pods = pd.concat(pods_by_run, names=run).reset_index(run)
    pods.round(4).to_csv(folder / "pods.csv.gz", index=False)
    requests = pd.concat(requests_by_run, names=run).reset_index(run)
    requests.round(4).to_csv(folder / "request_times.csv.gz", index=False)
    requests = requests.merge(pods.groupby(run, as_index=False)["bound"].max())
    requests["is_early"] = requests["received"] <= requests["bound"]
    by_type = requests.groupby([*run, "client", "verb", "resource", "code"])
    by_type["is_early"].agg(count="size", before_last_binding="sum").to_csv(folder / "requests.csv")


def main(folder):
    plan = json.loads((folder / "scenarios.json").read_text())
    pods_by_run = {}
    requests_by_run = {}
    audit_flags = ["--audit-policy-file=policy.json", "--audit-log-path=audit.log", "--audit-log-maxsize=1000"]
    for scenario in plan["scenarios"]:
        scenario["runs"] = []
        for repetition in REPETITIONS:
            with tempfile.TemporaryDirectory() as scratch:
                Path(scratch, "policy.json").write_text(json.dumps(AUDIT_POLICY))
                with ControlPlane(Path(scratch), audit_flags) as plane:
                    plan["kubernetes"] = plane.request("GET", "/version")["gitVersion"]
                    objects, pods, requests = record(plane, plan, scenario)
            scenario["runs"].append({"repetition": repetition, "objects": objects})
            run = (scenario["name"], repetition)
            pods_by_run[run] = pods
            requests_by_run[run] = requests
            write_tables(folder, pods_by_run, requests_by_run)
            print(*run, f"last binding at {pods['bound'].max():.2f} s, load {os.getloadavg()[0]:.1f}", flush=True)
            (folder / "scenarios.json").write_text(json.dumps(plan, indent=1) + "\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]))

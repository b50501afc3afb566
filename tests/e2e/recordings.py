"""Write small recordings of invented clusters, as `ksched record` would. Times are in hours."""

import json
from datetime import UTC, datetime

import ksched

ZERO = 1_800_000_000


def stamp(hour):
    return datetime.fromtimestamp(ZERO + round(hour * 3600), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Recording:
    def __init__(self):
        self.lines = []

    def add(self, change, hour, manifest):
        self.lines.append((hour, json.dumps({"type": change, "time": ZERO + round(hour * 3600), "object": manifest})))

    def node(self, name, cpu=8, gib=None, *, begin=-100, end=None, taints=(), version=None, **labels):
        labels = {"kubernetes.io/hostname": name} | labels
        metadata = {"name": name, "uid": name, "creationTimestamp": stamp(begin), "labels": labels}
        size = {"cpu": str(cpu), "memory": f"{gib or 4 * cpu}Gi", "pods": "110"}
        node = {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {"allocatable": size}}
        if version:
            node["status"]["nodeInfo"] = {"kubeletVersion": version}
        if taints:
            node["spec"] = {"taints": list(taints)}
        self.add("ADDED" if begin > 0 else "LISTED", max(begin, 0), node)
        if end is not None:
            self.add("DELETED", end, node)

    def budget(self, service, unavailable, change="LISTED", hour=0):
        spec = {"maxUnavailable": unavailable, "selector": {"matchLabels": {"app": service}}}
        metadata = {"name": service, "namespace": "shop", "uid": f"budget-{service}"}
        self.add(
            change, hour, {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": spec}
        )

    def pod(self, name, node, begin, end=None, *, cpu=1, service=None, kind="ReplicaSet", edit=None, wait=0):
        """Add a service's replica, or a Job's or bare pod that completes. A negative begin precedes the recording."""
        metadata = {"name": name, "namespace": "shop", "uid": name, "creationTimestamp": stamp(begin)}
        if service:
            owner = {"apiVersion": "apps/v1", "kind": kind, "name": service, "uid": service, "controller": True}
            metadata |= {"labels": {"app": service}, "ownerReferences": [owner]}
        if kind == "Job":
            owner["apiVersion"] = "batch/v1"
            service = None
        requests = {"cpu": f"{round(1000 * cpu)}m", "memory": f"{round(1024 * cpu)}Mi"}
        container = {"name": "main", "image": "app", "resources": {"requests": requests}}
        spec = {"containers": [container], "restartPolicy": "Always" if service else "Never"}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        if edit:
            edit(pod)
        if begin >= 0:
            self.add("ADDED", begin, pod)
        spec["nodeName"] = node
        bound = {"type": "PodScheduled", "status": "True", "lastTransitionTime": stamp(begin + wait)}
        pod["status"] = {"phase": "Running", "conditions": [bound]}
        self.add("MODIFIED" if begin >= 0 else "LISTED", max(begin + wait, 0), pod)
        if end is not None and service:
            self.add("DELETED", end, pod)
        elif end is not None:
            pod["status"]["phase"] = "Succeeded"
            self.add("MODIFIED", end, pod)

    def trace(self, folder, hours):
        """Write the recording, and return the folder of its trace."""
        header = {"format": "ksched.dev/recording/v1", "type": "HEADER", "time": ZERO, "jobs": True}
        mark = {"type": "MARK", "time": ZERO + hours * 3600, "versions": {}}
        lines = [
            json.dumps(header),
            *(line for _, line in sorted(self.lines, key=lambda one: one[0])),
            json.dumps(mark),
        ]
        (folder / "recording.jsonl").write_text("\n".join(lines) + "\n")
        trace = ksched.load_trace("recording", data=folder / "recording.jsonl")
        ksched.traces.write_trace(trace, folder / "history")
        return folder / "history"


def with_node_pool(**template):
    """Two hours of a service and some jobs on two nodes of a NodePool, which removes only empty nodes."""
    recording = Recording()
    requirements = [{"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]}]
    disruption = {"consolidationPolicy": "WhenEmpty", "consolidateAfter": "1m"}
    spec = {"template": {"spec": {"requirements": requirements, **template}}, "disruption": disruption}
    metadata = {"name": "general", "uid": "general"}
    recording.add(
        "LISTED", 0, {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": metadata, "spec": spec}
    )
    labels = {"karpenter.sh/nodepool": "general", "node.kubernetes.io/instance-type": "m5.2xlarge"}
    for name in "ab":
        recording.node(name, **labels)
        recording.pod(f"web-{name}", name, -1, service="web")
    for number in range(3):
        begin = 0.25 + number / 2
        recording.pod(f"job-{number}", "a", begin, begin + 0.25, cpu=3, service=f"job-{number}", kind="Job")
    return recording

"""Small histories with snapshots. CPU is in millicores, memory in MiB, and time in hours."""

import numpy as np

from ksched.objects import Node
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.measurements import Measured, Windows
from ksched.traces.kubernetes.request_uses import summarize_programs

MIB = 2**20
_ZERO = 1_780_012_800
_HASH = "5d4f7b9c6"


def container(name="app", cpu=1000, memory=1000):
    resources = {"requests": {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}}
    return {"name": name, "image": "app", "resources": resources}


class History:
    """The namespace shop, on the nodes a, b and c of eight cores."""

    def __init__(self, hours=4):
        self.hours = hours
        self.record = ClusterRecord()

    def pod(self, owner="Deployment/web", *containers, node="a", begin=0, end=None, cpu=100, memory=100, **measured):
        """Add a pod. Its usage is a number, or a list of five-minute samples that repeats."""
        kind, name = owner.split("/")
        labels = {"app": name}
        if kind == "Deployment":
            labels["pod-template-hash"] = _HASH
            kind, name = "ReplicaSet", f"{name}-{_HASH}"
        elif kind == "CronJob":
            self.record.cron_jobs["shop", f"{name}-{begin}"] = name
            kind, name = "Job", f"{name}-{begin}"
        reference = {"apiVersion": "apps/v1", "kind": kind, "name": name, "controller": True}
        metadata = {"name": f"{name}-{len(self.record.pods)}", "namespace": "shop", "labels": labels}
        spec = {"nodeName": node, "containers": list(containers or [container()])}
        spec |= measured.pop("pod_spec", {})
        spec["restartPolicy"] = "Never" if kind == "Job" else "Always"
        manifest = {"metadata": metadata | {"ownerReferences": [reference]}, "spec": spec}
        pod = self.record.add_pod(manifest, _ZERO + 3600 * begin)
        pod.start = pod.submit
        pod.end = end and _ZERO + 3600 * end
        begins = _ZERO + np.arange(3600 * begin, 3600 * (end or self.hours), 300.0)
        cpu, memory = (np.resize(np.float32(samples), len(begins)) for samples in (cpu, memory))
        names = measured.pop("series", [own["name"] for own in spec["containers"]])
        usage = [Windows(name, begins, begins + 300, cpu, memory * MIB, memory * MIB) for name in names]
        pod.measured = (Measured(pod.name, usage, **measured),)
        return self

    def replicas(self, *args, **keys):
        """Add two equal pods."""
        return self.pod(*args, **keys).pod(*args, **keys)

    def template(self, owner="Deployment/web", *containers, operator=None, pod_spec=None, metadata=None, **spec):
        """Add a workload to the snapshot."""
        kind, name = owner.split("/")
        pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": list(containers or [container()])}}
        pod["spec"] |= pod_spec or {}
        if kind != "DaemonSet":
            spec.setdefault("replicas", 2)
        self._add("apps/v1", kind, name, {"selector": {"matchLabels": {"app": name}}, "template": pod, **spec})
        self.record.controllers[-1]["metadata"] |= metadata or {}
        summarize_programs(self.record.controllers[-1], kind)
        if operator:
            reference = {"apiVersion": "example.com/v1", "kind": operator, "name": name, "uid": "1", "controller": True}
            self.record.controllers[-1]["metadata"]["ownerReferences"] = [reference]
        return self

    def limit_range(self, **item):
        return self._add("v1", "LimitRange", "bounds", {"limits": [{"type": "Container", **item}]})

    def quota(self, cpu, *, used=None):
        status = {"used": {"requests.cpu": f"{used}m"}} if used else {}
        return self._add("v1", "ResourceQuota", "team", {"hard": {"requests.cpu": f"{cpu}m"}}, status=status)

    def _add(self, api_version, kind, name, spec, **fields):
        manifest = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "shop"}}
        self.record.controllers.append(manifest | {"spec": spec, **fields})
        return self

    def trace(self):
        status = {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "110"}}
        nodes = []
        for name in "abc":
            metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
            nodes.append((Node.model_validate({"metadata": metadata, "status": status}), {}))
        return self.record.trace(nodes, name="shop", manifest={"importer": __name__}, end=_ZERO + 3600 * self.hours)

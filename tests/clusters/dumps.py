"""Build dumps of invented clusters as plain JSON data, by hand or at random."""

from __future__ import annotations

import json
from copy import deepcopy
from random import Random

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED, PREFERRED = (f"{word}DuringSchedulingIgnoredDuringExecution" for word in ("required", "preferred"))
DRIVER = "disk.example.com"
GPUS = "gpu.example.com"
_GROUPS = {
    "apps/v1": ("ReplicaSet", "StatefulSet", "DaemonSet", "Deployment"),
    "autoscaling/v2": ("HorizontalPodAutoscaler",),
    "resource.k8s.io/v1": ("DeviceClass", "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice"),
    "batch/v1": ("Job", "CronJob"),
    "node.k8s.io/v1": ("RuntimeClass",),
    "policy/v1": ("PodDisruptionBudget",),
    "storage.k8s.io/v1": ("StorageClass", "CSINode"),
    "scheduling.k8s.io/v1": ("PriorityClass",),
}


def api_version(kind):
    return next((version for version, kinds in _GROUPS.items() if kind in kinds), "v1")


def container(cpu=100, mib=64, name="main", image="app:1", gpus=0, port=None, **more):
    requests = {
        "cpu": f"{cpu}m" if cpu else None,
        "memory": f"{mib}Mi" if mib else None,
        "nvidia.com/gpu": gpus or None,
    }
    resources = {"requests": {key: str(value) for key, value in requests.items() if value}}
    resources |= {"limits": {"nvidia.com/gpu": str(gpus)}} if gpus else {}
    ports = {"ports": [{"containerPort": port, "hostPort": port, "protocol": "TCP"}]} if port else {}
    return {"name": name, "image": image, "resources": resources, **ports, **more}


def term(app, key, **more):
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key, **more}


def apart(app, key=HOST):
    return {"affinity": {"podAntiAffinity": {REQUIRED: [term(app, key)]}}}


def spread(app, key=ZONE, hard=True, **more):
    action = "DoNotSchedule" if hard else "ScheduleAnyway"
    return {"topologySpreadConstraints": [term(app, key, maxSkew=1, whenUnsatisfiable=action, **more)]}


def node_selector(key, *values):
    return {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}]}


def cordon(node):
    taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    node["spec"] = {"unschedulable": True, "taints": [*node["spec"].get("taints", ()), taint]}


class Dump:
    """The items of ``kubectl get ... -o json``. Each is a second younger than the one before."""

    def __init__(self):
        self.items = []

    def add(self, kind, name, namespace=None, labels=None, owner=None, **body):
        minutes, second = divmod(len(self.items), 60)
        meta = {"name": name, "uid": f"{kind}-{namespace}-{name}", "labels": labels or {}}
        meta["creationTimestamp"] = f"2026-03-01T{minutes // 60:02}:{minutes % 60:02}:{second:02}Z"
        meta |= {"namespace": namespace} if namespace else {}
        if owner:
            reference = {"apiVersion": api_version(owner[0]), "kind": owner[0], "name": owner[1], "controller": True}
            meta["ownerReferences"] = [{**reference, "uid": f"{owner[0]}-{namespace}-{owner[1]}"}]
        self.items.append({"apiVersion": api_version(kind), "kind": kind, "metadata": meta, **body})
        return self.items[-1]

    def every(self, kind):
        return [item for item in self.items if item["kind"] == kind]

    def pool(self, name, count, cpu=4, gib=16, zones="a", taint=None, gpus=0, labels=None):
        """Add nodes that differ by a few KiB, and return their names."""
        for number in range(count):
            size = {"cpu": str(cpu), "memory": f"{gib * 2**20 - 4 * number}Ki", "pods": "30"}
            size |= {"nvidia.com/gpu": str(gpus)} if gpus else {}
            own = {HOST: f"{name}-{number}", ZONE: zones[number % len(zones)], "pool": name, **(labels or {})}
            status = {"allocatable": size, "capacity": size, "conditions": [{"type": "Ready", "status": "True"}]}
            spec = {"taints": [{"key": taint, "effect": "NoSchedule"}]} if taint else {}
            self.add("Node", f"{name}-{number}", labels=own, spec=spec, status=status)
        return [f"{name}-{number}" for number in range(count)]

    def pod(self, name, node=None, namespace="shop", labels=None, owner=None, containers=None, **spec):
        spec = {"containers": containers or [container()], **spec} | ({"nodeName": node} if node else {})
        return self.add(
            "Pod", name, namespace, labels, owner, spec=spec, status={"phase": "Running" if node else "Pending"}
        )

    def _owner(self, kind, name, namespace, labels, replicas, owner=None, spec=None):
        template = {"metadata": {"labels": labels}, "spec": spec or {"containers": [container()]}}
        body = {"selector": {"matchLabels": labels}, "template": template}
        self.add(kind, name, namespace, labels, owner, spec=body | ({} if replicas is None else {"replicas": replicas}))

    def deployment(self, name, nodes, cpu=100, namespace="shop", revision="7c9", labels=None, **spec):
        """Add a ReplicaSet with a pod on each of ``nodes``; None stands for a pending one."""
        labels, own = {"app": name, "pod-template-hash": revision, **(labels or {})}, f"{name}-{revision}"
        spec = {"containers": [container(cpu)], **spec}
        self._owner("ReplicaSet", own, namespace, labels, len(nodes), ("Deployment", name), deepcopy(spec))
        for number, node in enumerate(nodes):
            self.pod(f"{own}-{number}", node, namespace, labels, ("ReplicaSet", own), **spec)

    def stateful_set(self, name, nodes, cpu=100, namespace="shop", key=ZONE, **spec):
        """Add pods whose volumes are tied to the label ``key`` of their nodes."""
        template = {"containers": [container(cpu)], **deepcopy(spec)}
        self._owner("StatefulSet", name, namespace, {"app": name}, len(nodes), spec=template)
        labels = {node["metadata"]["name"]: node["metadata"]["labels"] for node in self.every("Node")}
        for number, node in enumerate(nodes):
            pod, size = f"{name}-{number}", {"storage": "1Gi"}
            common, volume = {"accessModes": ["ReadWriteOnce"], "storageClassName": "disk"}, f"pv-{namespace}-{pod}"
            claim = self.add(
                "PersistentVolumeClaim", f"data-{pod}", namespace,
                spec={**common, "resources": {"requests": size}, "volumeName": volume}, status={"phase": "Bound"},
            )  # fmt: skip
            claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
            source = {
                "csi": {
                    "driver": DRIVER,
                    "volumeHandle": volume,
                    "nodeStageSecretRef": {"name": "key", "namespace": "s"},
                }
            }
            reference = {"namespace": namespace, "name": f"data-{pod}", "uid": claim["metadata"]["uid"]}
            where = {"claimRef": reference, "nodeAffinity": {"required": node_selector(key, labels[node][key])}}
            self.add(
                "PersistentVolume",
                volume,
                spec={**common, "capacity": size, **source, **where},
                status={"phase": "Bound"},
            )
            mounted = [{"name": "data", "persistentVolumeClaim": {"claimName": f"data-{pod}"}}]
            own = {"app": name, "statefulset.kubernetes.io/pod-name": pod}
            self.pod(pod, node, namespace, own, ("StatefulSet", name), [container(cpu)], volumes=mounted, **spec)

    def controller(self, kind, name, nodes, running, template, **fields):
        """Add a controller whose pods have the spec ``running``, and return it. ``fields`` go into its spec."""
        self._owner(kind, name, "shop", {"app": name}, None if kind == "Job" else len(nodes), spec=template)
        controller = self.items[-1]
        controller["spec"] |= fields
        for number, node in enumerate(nodes):
            self.pod(f"{name}-{number}", node, "shop", {"app": name}, (kind, name), **deepcopy(running))
        return controller

    def daemon_set(self, name, nodes, cpu=100, port=None, **spec):
        spec = {"containers": [container(cpu, port=port)], "tolerations": [{"operator": "Exists"}], **spec}
        self._owner("DaemonSet", name, "kube-system", {"app": name}, None, spec=spec)
        for node in nodes:
            field = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
            pinned = {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [field]}}}}
            self.pod(f"{name}-{node}", node, "kube-system", {"app": name}, ("DaemonSet", name), **spec | pinned)

    def devices(self, nodes, count=8, model="a100"):
        """Publish GPUs on nodes through dynamic resource allocation."""
        if not self.every("DeviceClass"):
            self.add("DeviceClass", "gpu", spec={"selectors": [{"cel": {"expression": f"device.driver == '{GPUS}'"}}]})
        for node in nodes:
            devices = [
                {"name": f"gpu-{n}", "attributes": {"model": {"string": model}, "uuid": {"string": f"{node}-{n}"}}}
                for n in range(count)
            ]
            pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
            self.add("ResourceSlice", node, spec={"driver": GPUS, "nodeName": node, "pool": pool, "devices": devices})

    def claiming(self, name, nodes, count, shared=False, model=None):
        """Add a Deployment whose pods claim GPUs. Those with a node hold its next free ones."""
        request = {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": count}
        if model:
            request["selectors"] = [{"cel": {"expression": f"device.attributes['{GPUS}'].model == '{model}'"}}]
        spec = {"devices": {"requests": [{"name": "gpu", "exactly": request}]}}
        source = "resourceClaimName" if shared else "resourceClaimTemplateName"
        self.deployment(name, nodes, resourceClaims=[{"name": "gpu", source: name}])
        if shared:
            self.add("ResourceClaim", name, "shop", spec=spec, status=self._allocated(nodes[0], count))
            return
        self.add("ResourceClaimTemplate", name, "shop", spec={"spec": spec})
        for pod, node in zip(self.every("Pod")[-len(nodes) :], nodes, strict=True):
            if node:
                own = pod["metadata"]["name"]
                pod["status"]["resourceClaimStatuses"] = [{"name": "gpu", "resourceClaimName": own}]
                self.add(
                    "ResourceClaim", own, "shop", None, ("Pod", own), spec=spec, status=self._allocated(node, count)
                )

    def _allocated(self, node, count):
        held = [claim["status"]["allocation"]["devices"]["results"] for claim in self.every("ResourceClaim")]
        first = sum(result["pool"] == node for results in held for result in results)
        results = [{"request": "gpu", "driver": GPUS, "pool": node, "device": f"gpu-{first + n}"} for n in range(count)]
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        return {"allocation": {"devices": {"results": results}, "nodeSelector": {"nodeSelectorTerms": [term]}}}

    def budget(self, app, namespace="shop", **spec):
        self.add("PodDisruptionBudget", app, namespace, spec={"selector": {"matchLabels": {"app": app}}, **spec})

    def without(self, *kinds):
        self.items = [item for item in self.items if item["kind"] not in kinds]
        return self

    def write(self, folder, name="cluster.json"):
        path = folder / name
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": self.items}), encoding="utf-8")
        return path


def random_dump(seed):
    """Draw a small cluster with every kind of constraint. Only pods with volumes and DaemonSets' have nodes."""
    draw, dump = Random(seed), Dump()
    zones = draw.choice(["a", "ab", "abc"])
    for name in ("shop", "data", "kube-system"):
        dump.add("Namespace", name, labels={"kubernetes.io/metadata.name": name, "team": name[0]})
    nodes = dump.pool("apps", draw.randint(3, 7), 4, 16, zones, labels={"disk": "ssd"})
    nodes += dump.pool("big", draw.randint(1, 3), 8, 64, zones, taint=draw.choice([None, "big"]))
    gpus = dump.pool("gpu", draw.randint(0, 2), 8, 32, zones, taint="gpu", gpus=4)
    for node in dump.every("Node"):
        name = node["metadata"]["name"]
        node["status"]["images"] = [{"names": ["heavy:1"], "sizeBytes": 900 << 20}] * (draw.random() < 0.3)
        if name == "apps-2" and draw.random() < 0.3:
            cordon(node)
        dump.add("CSINode", name, spec={"drivers": [{"name": DRIVER, "nodeID": name, "allocatable": {"count": 2}}]})
    dump.add("StorageClass", "disk", provisioner=DRIVER, volumeBindingMode="WaitForFirstConsumer")
    dump.daemon_set("logs", nodes + gpus, draw.choice([50, 300]), port=9100)
    if gpus:
        dump.daemon_set("driver", gpus, affinity={"nodeAffinity": {REQUIRED: node_selector("pool", "gpu")}})
    apps = []
    for number in range(draw.randint(6, 12)):
        app, namespace = f"app{number}", draw.choice(["shop", "data"])
        other, elsewhere = draw.choice(apps) if apps and draw.random() < 0.8 else (f"app{number + 1}", namespace)
        scope = {} if elsewhere == namespace else {"namespaceSelector": {"matchLabels": {"team": elsewhere[0]}}}
        wish = [{"weight": 50, "podAffinityTerm": term(other, draw.choice([HOST, ZONE]), **scope)}]
        choices = [
            {},
            apart(app, draw.choice([HOST, HOST, ZONE])),
            spread(app, draw.choice([HOST, ZONE]), draw.random() < 0.7),
            spread(app, matchLabelKeys=["pod-template-hash"], nodeTaintsPolicy="Honor"),
            {"affinity": {"podAffinity": {REQUIRED: [term(other, ZONE, **scope)]}}},
            {"affinity": {"podAntiAffinity": {REQUIRED: [term(other, HOST, **scope)]}}},
            {"affinity": {draw.choice(["podAffinity", "podAntiAffinity"]): {PREFERRED: wish}}},
            {"affinity": {"nodeAffinity": {REQUIRED: node_selector(ZONE, *draw.sample(zones, 1))}}},
            {"nodeSelector": {"disk": "ssd"}},
            {"containers": [container(200, port=draw.choice([80, 443]))]},
            {"containers": [container(0, 0), container(300, 512, "proxy", "heavy:1")]},
            {"initContainers": [container(1500, name="setup"), container(100, name="mesh", restartPolicy="Always")]},
            {"containers": [container(500, gpus=draw.choice([1, 2]))], "tolerations": [{"operator": "Exists"}]},
        ]  # fmt: skip
        spec = draw.choice(choices if gpus else choices[:-1])
        spec = {"tolerations": [{"key": "big", "operator": "Exists"}] * (draw.random() < 0.5), **spec}
        spec |= {"priority": draw.choice([10, 100]), "preemptionPolicy": "Never"} if draw.random() < 0.3 else {}
        cpu, replicas, kind = draw.choice([100, 250, 500, 1000]), draw.randint(1, 5), draw.random()
        if kind < 0.2:
            spec.pop("containers", None)
            dump.stateful_set(app, draw.sample(nodes, min(replicas, 3)), cpu, namespace, **spec)
        elif kind < 0.35:
            for index in range(replicas):
                owner = ("Job", app) if kind < 0.28 else None
                dump.pod(f"{app}-{index}", None, namespace, {"app": app}, owner, **{"restartPolicy": "Never", **spec})
        else:
            for revision in ["7c9", "8d1"][: 1 + (kind > 0.85)]:
                dump.deployment(app, [None] * replicas, cpu, namespace, revision, **spec)
        if draw.random() < 0.5:
            dump.add("Service", app, namespace, spec={"selector": {"app": app}, "ports": [{"port": 80}]})
        if draw.random() < 0.3:
            dump.budget(app, namespace, maxUnavailable=1)
        apps.append((app, namespace))
    return dump

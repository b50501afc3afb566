"""Users of a cluster under test: they create workloads of every kind, change them, and work on its nodes."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import numpy as np

from ksched.cluster.cluster import Cluster
from ksched.objects import KubeObject, parse
from ksched.objects.apis.apps import DaemonSet, Deployment, StatefulSet
from ksched.objects.apis.batch import Job
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.wellknown import WORKLOAD_ANNOTATION, ZONE_LABEL
from ksched.sim.kernel import SECOND
from ksched.tables.factories import make_node
from ksched.testing.verify.cluster_record import Record

ZONES = ("a", "b", "c")
_MAX_WORKLOADS = 5
_SCALED = (Deployment, StatefulSet)
_APPS = (Deployment, StatefulSet, DaemonSet)
_WORKLOADS = (Deployment, StatefulSet, DaemonSet, Job)
_PROBE = {"exec": {"command": ["true"]}, "periodSeconds": 1}
_HOOKS = {"postStart": {"sleep": {"seconds": 1}}, "preStop": {"sleep": {"seconds": 2}}}
_BEFORE_MAIN = (
    {"name": "setup", "image": "setup:1"},
    {"name": "proxy", "image": "proxy:1", "restartPolicy": "Always", "startupProbe": _PROBE, "lifecycle": _HOOKS},
)
"""An init container and a sidecar that takes its time to start and to end."""


class Users:
    """Sends requests ``mean_pause`` ns apart on average until :meth:`end`, choosing objects from ``record``."""

    def __init__(self, cluster: Cluster, record: Record, rng: np.random.Generator, mean_pause: int) -> None:
        self.requests = 0
        self._cluster = cluster
        self._client = cluster.api.client("user")
        self._record = record
        self._rng = rng
        self._mean_pause = mean_pause
        self._names = 0
        self._active = True
        for _ in range(int(rng.integers(2, 4))):
            self._add_node()
        for _ in range(int(rng.integers(1, 3))):
            self._create()
        self._schedule_next()

    def end(self) -> None:
        """Stop sending requests and uncordon all nodes."""
        self._active = False
        for node in self._record.now(Node):
            if node.spec.unschedulable:
                self._cordon(node, False)

    def _schedule_next(self) -> None:
        self._cluster.kernel.call_later(int(self._rng.exponential(self._mean_pause)), self._send_request)

    def _send_request(self) -> None:
        if self._active:
            self.requests += 1
            self._KINDS[int(self._rng.integers(len(self._KINDS)))](self)
            self._schedule_next()

    def _pick_object(self, *kinds: type[KubeObject]) -> Any:
        """Pick an object of one of the kinds that is not being deleted, None if there is none."""
        found = [obj for kind in kinds for obj in self._record.now(kind) if obj.metadata.deletion_timestamp is None]
        return found[int(self._rng.integers(len(found)))] if found else None

    def _pick(self, *options: Any) -> Any:
        return options[int(self._rng.integers(len(options)))]

    def _name(self, kind: str) -> str:
        self._names += 1
        return f"{kind}-{self._names}"

    # -- workloads --------------------------------------------------------------------------------------------

    def _create(self) -> None:
        if sum(len(self._record.now(kind)) for kind in _WORKLOADS) < _MAX_WORKLOADS:
            make: Callable[[Users], Mapping[str, Any]] = self._pick(
                Users._deployment, Users._deployment, Users._stateful_set, Users._daemon_set, Users._job, Users._pod
            )
            self._client.create(parse(make(self)), self._record.acknowledger("create"))

    def _deployment(self) -> Mapping[str, Any]:
        strategy = self._pick(
            {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": int(self._rng.integers(2))}}
        )
        return self._app("Deployment", replicas=int(self._rng.integers(1, 4)), strategy=strategy)

    def _stateful_set(self) -> Mapping[str, Any]:
        policy = self._pick("OrderedReady", "Parallel")
        manifest = self._app("StatefulSet", replicas=int(self._rng.integers(1, 4)), podManagementPolicy=policy)
        # Without a grace period a pod is deleted before its node notices, and may overlap with its replacement.
        manifest["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 30
        return manifest

    def _daemon_set(self) -> Mapping[str, Any]:
        return self._app("DaemonSet")

    def _app(self, kind: str, **spec: Any) -> dict[str, Any]:
        name = self._name(kind.lower())
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": self._pod_spec()}
        body = {"selector": {"matchLabels": labels}, "template": template, **spec}
        return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": body}

    def _job(self) -> Mapping[str, Any]:
        """Build a Job with pods that take a while, and some of which fail at first."""
        name, completions = self._name("job"), int(self._rng.integers(1, 6))
        runs = [int(self._rng.integers(1, 10)) * SECOND for _ in range(completions)]
        exits = [self._pick((0,), (0,), (1, 0)) for _ in range(completions)]
        self._cluster.processes.add(name, runs, exits)
        template = {
            "metadata": {"annotations": {WORKLOAD_ANNOTATION: name}},
            "spec": self._pod_spec() | {"restartPolicy": self._pick("Never", "OnFailure")},
        }
        spec = {
            "completions": completions,
            "parallelism": int(self._rng.integers(1, 4)),
            "completionMode": self._pick("NonIndexed", "Indexed"),
            "backoffLimit": 1000,
            "template": template,
        }
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}

    def _pod(self) -> Mapping[str, Any]:
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": self._name("pod")}, "spec": self._pod_spec()}

    def _pod_spec(self) -> dict[str, Any]:
        requests = {"cpu": self._pick("250m", "500m", "1")}
        return {
            "containers": [{"name": "main", "image": "app:1", "resources": {"requests": requests}}],
            "initContainers": self._pick((), (), _BEFORE_MAIN),
            "terminationGracePeriodSeconds": self._pick(0, 1, 30),
        }

    # -- changes ----------------------------------------------------------------------------------------------

    def _scale(self) -> None:
        found = self._pick_object(*_SCALED)
        if found is not None:
            replicas = int(self._rng.integers(5))
            self._client.scale(type(found), found.namespace, found.name, replicas, self._record.acknowledger("scale"))

    def _roll(self) -> None:
        found = self._pick_object(*_APPS)
        if found is None:
            return
        image = f"app:{int(self._rng.integers(1, 5))}"

        def change(current: Any) -> Any:
            template = current.spec.template
            containers = tuple(container.replaced(image=image) for container in template.spec.containers)
            template = template.replaced(spec=template.spec.replaced(containers=containers))
            return current.replaced(spec=current.spec.replaced(template=template))

        self._client.patch(type(found), found.namespace, found.name, change, self._record.acknowledger("patch"))

    def _delete(self) -> None:
        found = self._pick_object(*_WORKLOADS)
        if found is not None:
            propagation = self._pick("Background", "Background", "Foreground", "Orphan")
            on_done = self._record.acknowledger("delete")
            self._client.delete(type(found), found.namespace, found.name, on_done, propagation=propagation)

    def _delete_pod(self) -> None:
        found = self._pick_object(Pod)
        if found is not None:
            self._client.delete(Pod, found.namespace, found.name, self._record.acknowledger("delete"))

    def _evict_pod(self) -> None:
        found = self._pick_object(Pod)
        if found is not None:
            self._client.evict(found.namespace, found.name, self._record.acknowledger("delete"))

    # -- nodes ------------------------------------------------------------------------------------------------

    def _add_node(self) -> None:
        node = make_node(self._name("node"), cpu=self._pick(2, 4), labels={ZONE_LABEL: self._pick(*ZONES)})
        self._client.create(node, self._record.acknowledger("create"))

    def _toggle(self) -> None:
        found = self._pick_object(Node)
        if found is not None:
            self._cordon(found, not found.spec.unschedulable)

    def _cordon(self, node: Node, unschedulable: bool) -> None:
        def change(current: Node) -> Node:
            return current.replaced(spec=current.spec.replaced(unschedulable=unschedulable or None))

        self._client.patch(Node, None, node.name, change, self._record.acknowledger("patch"))

    def _delete_node(self) -> None:
        nodes = self._record.now(Node)
        if len(nodes) > 2:
            self._client.delete(Node, None, self._pick_object(Node).name, self._record.acknowledger("delete"))
            self._add_node()

    _KINDS = (
        _create,
        _create,
        _create,
        _scale,
        _scale,
        _roll,
        _roll,
        _delete,
        _delete_pod,
        _evict_pod,
        _toggle,
        _delete_node,
    )

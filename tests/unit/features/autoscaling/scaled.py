"""A cluster with node groups for tests: pods come and go by hand, the scheduler and the autoscalers do the rest."""

from __future__ import annotations

from typing import Any

from ksched.features.autoscaling.feature import AutoscalingFeature
from ksched.objects import Node, Pod
from ksched.runs.builder import build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies import ClusterTraits, complete, read_policy
from ksched.sim import SECOND
from ksched.testing import make_pod

JOB = {"apiVersion": "batch/v1", "kind": "Job", "name": "work", "uid": "1", "controller": True}


class Scaled:
    """``cluster`` with the node ``groups``; times are in seconds."""

    def __init__(
        self,
        groups: dict[str, Any],
        *,
        seed: int = 0,
        nodes: Any = (),
        kubelets: bool = True,
        policy: Any = None,
        **options: Any,
    ) -> None:
        config = ClusterOptions(
            controllers={"enabled": False}, kubelet={"enabled": kubelets}, autoscaling={"groups": groups, **options}
        )
        self.cluster = cluster = build_cluster(
            config, complete(read_policy(policy), ClusterTraits()).load(), nodes, seed=seed
        )
        self.options = config.autoscaling
        self.evicted: list[str] = []
        self._deleted: set[str] = set()
        self.scaling = cluster.feature(AutoscalingFeature).components
        self.cloud = self.scaling.cloud
        cluster.client.informer(Pod, on_delete=self._made_again)
        cluster.run(0)

    def add(self, *names: str, owned: bool = True, **fields: Any) -> None:
        """Pods by these names, as a Job has them unless they are not ``owned``."""
        for name in names:
            pod = make_pod(name, **fields)
            if owned:
                pod = Pod.model_validate(
                    pod.to_dict() | {"metadata": pod.to_dict()["metadata"] | {"ownerReferences": [JOB]}}
                )
            self.cluster.client.create(pod)

    def _made_again(self, pod: Pod) -> None:
        """What the Job does about an evicted pod."""
        if pod.metadata.owner_references and pod.name not in self._deleted:
            self.evicted.append(pod.name)
            names = {"uid": None, "resource_version": None, "deletion_timestamp": None}
            fresh = pod.replaced(metadata=pod.metadata.replaced(**names), spec=pod.spec.replaced(node_name=None))
            self.cluster.client.create(fresh.replaced(status=type(pod.status)()))

    def delete(self, *names: str) -> None:
        self._deleted.update(names)
        for name in names:
            self.cluster.client.delete(Pod, "default", name, grace_seconds=0)

    def run(self, seconds: float) -> None:
        """Let time pass up to ``seconds`` from the beginning."""
        self.cluster.run(int(seconds * SECOND))

    @property
    def nodes(self) -> list[str]:
        """Names of the nodes that are there."""
        return [node.name for node in self._every(Node)]

    @property
    def places(self) -> dict[str, str | None]:
        """Node by pod."""
        return {pod.name: pod.spec.node_name for pod in self._every(Pod)}

    def _every(self, cls: type) -> Any:
        found: list[Any] = []
        self.cluster.client.list(cls, lambda result, error: found.extend(result.items))
        self.cluster.run(self.cluster.kernel.now)
        return found

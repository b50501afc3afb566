"""Static pods and their mirror pods (pkg/kubelet/pod/mirror_client.go).

A mirror pod only shows the status. If deleted, it is recreated and the static pod keeps running.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any, Final, Protocol

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.kubelet.context import KubeletContext
from ksched.cluster.kubelet.pods.status_manager import StatusManager
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.objects.core.pod import Pod
from ksched.objects.kinds import default
from ksched.objects.machinery.meta import OwnerReference
from ksched.objects.manifests import parse
from ksched.objects.wellknown import MIRROR_POD

HASH: Final = "kubernetes.io/config.hash"
_SOURCE: Final = "kubernetes.io/config.source"


class _Kubelet(KubeletContext, Protocol):
    statuses: StatusManager

    def run_static(self, pod: Pod) -> PodWorker: ...


class StaticPods:
    """The static pods of one node."""

    def __init__(self, kubelet: _Kubelet, client: PersistentClient) -> None:
        self._kubelet = kubelet
        self._client = client
        self._workers: dict[str, PodWorker] = {}
        """By the hash that a pod and its mirror carry."""

    def start(self, manifests: Iterable[Mapping[str, Any]]) -> None:
        """Run the pods of these manifests that belong to this node."""
        for manifest in manifests:
            pod: Any = default(parse(manifest))
            if pod.spec.selects(self._kubelet.capacity.node):
                pod = self._placed(pod, manifest)
                self._workers[pod.metadata.uid] = self._kubelet.run_static(pod)
                self._create_mirror(pod)

    def mirror_changed(self, mirror: Pod) -> None:
        """Track a new or updated mirror pod; delete it if orphaned or terminating."""
        worker = self._workers.get(mirror.metadata.annotations[MIRROR_POD])
        if worker is None or mirror.metadata.deletion_timestamp is not None:
            meta = mirror.metadata
            self._client.delete(Pod, meta.namespace, mirror.name, uid=meta.uid, grace_seconds=0)
            return
        is_new = worker.mirror is None
        worker.mirror = mirror
        if is_new:
            self._kubelet.statuses.report(worker)

    def mirror_deleted(self, mirror: Pod) -> None:
        """Recreate a deleted mirror pod."""
        worker = self._workers.get(mirror.metadata.annotations[MIRROR_POD])
        if worker is not None:
            worker.mirror = None
            self._create_mirror(worker.pod)

    def _placed(self, pod: Pod, manifest: Mapping[str, Any]) -> Pod:
        node = self._kubelet.node_name
        digest = hashlib.md5(json.dumps([manifest, node], sort_keys=True).encode(), usedforsecurity=False).hexdigest()
        annotations = pod.metadata.annotations | {HASH: digest, _SOURCE: "file"}
        meta = pod.metadata.replaced(name=f"{pod.name}-{node}", uid=digest, annotations=annotations)
        return pod.replaced(metadata=meta, spec=pod.spec.replaced(node_name=node))

    def _create_mirror(self, pod: Pod) -> None:
        meta, node = pod.metadata, self._kubelet.capacity.node
        owner = OwnerReference(api_version="v1", kind="Node", name=node.name, uid=node.metadata.uid, controller=True)
        annotations = meta.annotations | {MIRROR_POD: meta.annotations[HASH]}
        self._client.create(
            pod.replaced(metadata=meta.replaced(uid=None, annotations=annotations, owner_references=(owner,)))
        )

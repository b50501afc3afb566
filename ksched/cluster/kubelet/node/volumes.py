"""Keep a pod from starting until its claims are bound (WaitForAttachAndMount in pkg/kubelet/volumemanager)."""

from __future__ import annotations

from typing import Protocol

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.apiserver.server import ApiServer
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.core.volume_claims import fully_bound
from ksched.tables.volumes import claim_name


class _Worker(Protocol):
    pod: Pod

    def sync_in(self, delay: int) -> None: ...


def unbound_claim(api: ApiServer, pod: Pod) -> str | None:
    """Return the name of a pod's first claim that is missing or has no volume."""
    for volume in pod.spec.volumes:
        name = claim_name(volume, pod.name)
        if name is None:
            continue
        claim = api.lookup.find(PersistentVolumeClaim.PLURAL, pod.namespace, name)
        if claim is None or claim.status.phase == "Lost":
            return name
        if not fully_bound(claim) and claim.status.phase != "Bound":
            return name
    return None


class VolumeManager:
    """The pods of a node that wait for their claims. Upstream polls them; a watch lets an idle simulation end."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._claims: Informer[PersistentVolumeClaim] | None = None
        self._waiting: dict[_Worker, None] = {}

    def wait_for_claims(self, worker: _Worker) -> str | None:
        """Return the claim that a pod has to wait for, if any. Its worker is then synced when a claim changes."""
        name = unbound_claim(self._client.api, worker.pod)
        if name is None:
            return None
        self._waiting[worker] = None
        if self._claims is None:
            self._claims = self._client.informer(PersistentVolumeClaim, on_add=self._retry, on_update=self._retry)
        return name

    def stop(self) -> None:
        """Stop watching claims."""
        if self._claims is not None:
            self._claims.stop()

    def _retry(self, *claims: PersistentVolumeClaim) -> None:
        for worker in self._waiting:
            worker.sync_in(0)
        self._waiting.clear()

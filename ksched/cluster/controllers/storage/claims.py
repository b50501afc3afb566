"""Create the claims of ephemeral volumes, and protect claims and volumes that are in use."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import controller_reference, is_finished
from ksched.cluster.controllers.common.status import without_finalizer
from ksched.cluster.controllers.common.workqueue import Steps, call, if_found
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolume, PersistentVolumeClaim
from ksched.objects.core.volumes import Volume
from ksched.objects.machinery.meta import KubeObject, ObjectMeta

OF_CLAIMS = "kubernetes.io/pvc-protection"
OF_VOLUMES = "kubernetes.io/pv-protection"


class VolumeProtectionController(Controller):
    """Removal of protection finalizers (pkg/controller/volume/*protection). Keys are (model, namespace, name)."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._pods = context.informer(Pod)
        self._claims = context.informer(PersistentVolumeClaim)
        self._volumes = context.informer(PersistentVolume)
        for informer in (self._claims, self._volumes):
            informer.follow(self._changed)
        self._pods.add_handler(on_update=self._pod_updated, on_delete=self._pod_left)

    def _changed(self, obj: KubeObject) -> None:
        finalizer = OF_CLAIMS if isinstance(obj, PersistentVolumeClaim) else OF_VOLUMES
        if obj.metadata.deletion_timestamp is not None and finalizer in obj.metadata.finalizers:
            self.queue.add((type(obj), obj.namespace, obj.name))

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if is_finished(new) and not is_finished(old):
            self._pod_left(new)

    def _pod_left(self, pod: Pod) -> None:
        for name in claims_of(pod):
            claim = self._claims.get(pod.namespace, name)
            if claim is not None:
                self._changed(claim)

    def sync(self, key: tuple[type[KubeObject], str, str]) -> Steps:
        """Remove the finalizer from an unused claim or volume."""
        model, namespace, name = key
        if model is PersistentVolumeClaim:
            claim = self._claims.get(namespace, name)
            if claim is not None and not self._is_used(claim):
                yield from if_found(without_finalizer(self._client, claim, OF_CLAIMS))
        else:
            volume = self._volumes.get(None, name)
            if volume is not None and volume.status.phase != "Bound":
                yield from if_found(without_finalizer(self._client, volume, OF_VOLUMES))

    def _is_used(self, claim: PersistentVolumeClaim) -> bool:
        """Return whether a bound pod mounts the claim. No other pod is scheduled while the claim terminates."""
        return any(
            pod.spec.node_name and pod.namespace == claim.namespace and claim.name in claims_of(pod)
            for pod in self._pods.store.values()
        )


def claims_of(pod: Pod) -> Iterator[str]:
    """Return the names of a pod's claims, excluding ephemeral ones if it has finished."""
    for volume in pod.spec.volumes:
        if volume.persistent_volume_claim is not None:
            yield volume.persistent_volume_claim.claim_name or ""
        elif volume.ephemeral is not None and not is_finished(pod):
            yield f"{pod.name}-{volume.name}"


class EphemeralVolumeController(Controller):
    """Creator of pod-owned claims (pkg/controller/volume/ephemeral). Keys are (namespace, name) of pods."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._pods = context.informer(Pod)
        self._claims = context.informer(PersistentVolumeClaim)
        self._pods.add_handler(self._pod_added)
        self._claims.add_handler(on_delete=self._claim_deleted)

    def _pod_added(self, pod: Pod) -> None:
        if pod.spec.volumes and any(volume.ephemeral is not None for volume in pod.spec.volumes):
            self.queue.add((pod.namespace, pod.name))

    def _claim_deleted(self, claim: PersistentVolumeClaim) -> None:
        owner = claim.metadata.controller
        if owner is not None and owner.kind == Pod.KIND:
            self.queue.add((claim.namespace, owner.name or ""))

    def sync(self, key: tuple[str, str]) -> Steps:
        """Create the claims the pod lacks."""
        pod = self._pods.get(*key)
        if pod is None or pod.metadata.deletion_timestamp is not None:
            return
        for volume in pod.spec.volumes:
            claim = ephemeral_claim(pod, volume)
            if claim is None or self._claims.get(pod.namespace, claim.name) is not None:
                continue
            _, error = yield call(self._client.create, claim)
            if error is not None and error.reason != "AlreadyExists":
                raise error


def ephemeral_claim(pod: Pod, volume: Volume) -> Any:
    """Return the claim of one volume, None if it is not ephemeral."""
    template = volume.ephemeral.volume_claim_template if volume.ephemeral is not None else None
    if template is None or template.spec is None:
        return None
    meta = template.metadata or ObjectMeta()
    metadata = ObjectMeta(
        name=f"{pod.name}-{volume.name}",
        namespace=pod.namespace,
        labels=meta.labels,
        annotations=meta.annotations,
        owner_references=(controller_reference(pod),),
    )
    return PersistentVolumeClaim(metadata=metadata, spec=template.spec)

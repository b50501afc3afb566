"""PersistentVolumeClaimResize: only a bound claim of a class that allows it may ask for more."""

from __future__ import annotations

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import requested

_CLASSES = "storageclasses.storage.k8s.io"


class PersistentVolumeClaimResize(Plugin):
    """Refuses other growth."""

    resources = ("persistentvolumeclaims",)

    def check(self, claim: PersistentVolumeClaim, old: PersistentVolumeClaim | None) -> None:
        if old is None or requested(claim) <= requested(old):
            return
        if old.status.phase != "Bound":
            raise refused(claim, "Only bound persistent volume claims can be expanded")
        chosen: StorageClass | None = None
        if claim.spec.storage_class_name:
            chosen = self.context.objects.find(_CLASSES, None, claim.spec.storage_class_name)
        if chosen is None or not chosen.allow_volume_expansion:
            why = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must"
            raise refused(claim, f"{why} support resize")

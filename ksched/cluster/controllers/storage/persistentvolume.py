"""Bind, provision and reclaim persistent volumes.

Upstream: pkg/controller/volume/persistentvolume/pv_controller.go (v1.36) and kubernetes-csi/external-provisioner. Not
modelled: recycling, and validation of pre-bound claims.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ksched.cluster.apiserver.admission.defaults import with_default_class
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.workqueue import Steps, call, checked, if_found
from ksched.cluster.controllers.storage.pools import Pools
from ksched.cluster.priorities import PERIODIC
from ksched.objects.core.node import Node
from ksched.objects.core.storage import (
    CSINode,
    CSIPersistentVolumeSource,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeSpec,
    StorageClass,
    VolumeNodeAffinity,
)
from ksched.objects.core.volume_claims import (
    AVAILABLE,
    BETA_STORAGE_PROVISIONER,
    BIND_COMPLETED,
    BOUND_BY_CONTROLLER,
    NO_PROVISIONER,
    PROVISIONED_BY,
    SELECTED_NODE,
    STORAGE,
    STORAGE_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    bound_to,
    capacity,
    class_of,
    is_bound_to,
    may_be_taken,
    requested,
    suits,
)
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.machinery.selectors import IN, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from ksched.sim.kernel import SECOND


def provisioned_volume(
    claim: PersistentVolumeClaim, storage_class: StorageClass, node: Node | None, csi_node: CSINode | None
) -> PersistentVolume:
    """Build a volume of the requested size, reserved for the claim.

    Its node affinity follows the CSINode topology of the selected ``node``, if the driver has any. Without a selected
    node it follows the class's allowed topologies.
    """
    name = f"pvc-{claim.metadata.uid}"
    terms = _terms_of_node(storage_class, node, csi_node) if node is not None else _terms_of_class(storage_class)
    # A provisioner such as rancher.io/local-path is not a valid name of a CSI driver.
    driver = (storage_class.provisioner or "").replace("/", ".")
    spec = PersistentVolumeSpec(
        capacity={STORAGE: requested(claim)},
        access_modes=claim.spec.access_modes,
        persistent_volume_reclaim_policy=storage_class.reclaim_policy or "Delete",
        storage_class_name=class_of(claim),
        volume_mode=claim.spec.volume_mode,
        csi=CSIPersistentVolumeSource(driver=driver, volume_handle=name),
    )
    if terms:
        spec = spec.replaced(node_affinity=VolumeNodeAffinity(required=NodeSelector(node_selector_terms=terms)))
    annotations = {PROVISIONED_BY: storage_class.provisioner or ""}
    generated = bound_to(PersistentVolume(metadata=ObjectMeta(name=name), spec=spec), claim)
    return generated.replaced(metadata=ObjectMeta(name=name, annotations=annotations))


def _terms_of_node(storage_class: StorageClass, node: Node, csi_node: CSINode | None) -> tuple[NodeSelectorTerm, ...]:
    drivers = csi_node.spec.drivers if csi_node is not None else ()
    keys = next((driver.topology_keys for driver in drivers if driver.name == storage_class.provisioner), ())
    labels = node.metadata.labels
    return _term([(key, (labels[key],)) for key in keys if key in labels])


def _terms_of_class(storage_class: StorageClass) -> tuple[NodeSelectorTerm, ...]:
    return tuple(
        generated
        for term in storage_class.allowed_topologies
        for generated in _term([(r.key or "", r.values) for r in term.match_label_expressions])
    )


def _term(labels: list[tuple[str, tuple[str, ...]]]) -> tuple[NodeSelectorTerm, ...]:
    asked = tuple(NodeSelectorRequirement(key=key, operator=IN, values=values) for key, values in labels)
    return (NodeSelectorTerm(match_expressions=asked),) if asked else ()


BOUND, FAILED, LOST, PENDING, RELEASED = "Bound", "Failed", "Lost", "Pending", "Released"
DELETE = "Delete"
RESYNC = 15 * SECOND
_ASKED = (
    "Waiting for a volume to be created either by the external provisioner '{}' or manually by the system"
    " administrator. If volume creation is delayed, please verify that the provisioner is running and correctly"
    " registered."
)


class PersistentVolumeController(Controller):
    """Keys are ("claim", namespace, name), ("volume", "", name), and ("space", "", name) for a deleted volume."""

    COMPONENT = "persistentvolume-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._delay = context.config.provisioning
        self._volumes = context.informer(PersistentVolume)
        self._claims = context.informer(PersistentVolumeClaim)
        self._classes = context.informer(StorageClass)
        self._nodes = context.informer(Node)
        self._csi_nodes = context.informer(CSINode)
        self._provisioning: dict[str, int] = {}
        """Provisioning completion time (ns) by claim uid."""
        self._pools = Pools(context.client)
        self._deleted: dict[str, PersistentVolume] = {}
        """The volumes whose space is still to be released, by name."""
        self._is_requeued = False
        self._claims.follow(self._claim_changed, self._claim_deleted)
        self._volumes.follow(self._volume_changed, self._volume_gone)
        self._classes.add_handler(lambda new: self._enqueue_pending())

    # -- events -----------------------------------------------------------------------------------------------

    def _claim_changed(self, claim: PersistentVolumeClaim) -> None:
        self.queue.add(("claim", claim.namespace, claim.name))

    def _claim_deleted(self, claim: PersistentVolumeClaim) -> None:
        self._provisioning.pop(claim.metadata.uid or "", None)
        if claim.spec.volume_name:
            self.queue.add(("volume", "", claim.spec.volume_name))

    def _volume_changed(self, volume: PersistentVolume) -> None:
        self.queue.add(("volume", "", volume.name))
        if volume.spec.claim_ref is None:
            self._enqueue_pending()

    def _volume_gone(self, volume: PersistentVolume) -> None:
        if volume.spec.csi is not None and volume.spec.persistent_volume_reclaim_policy == DELETE:
            self._deleted[volume.name] = volume
            self.queue.add(("space", "", volume.name))
        ref = volume.spec.claim_ref
        if ref is not None:
            self.queue.add(("claim", ref.namespace or "", ref.name or ""))

    def _enqueue_pending(self) -> None:
        """Sync the unbound claims now; upstream syncs every claim every 15 s."""
        self._is_requeued = False
        for claim in self._claims.store.values():
            if BIND_COMPLETED not in claim.metadata.annotations:
                self._claim_changed(claim)

    def _requeue(self) -> None:
        """Resync pending claims, each of which records an event."""
        if self._context.is_full_control_plane and not self._is_requeued:
            self._is_requeued = True
            now = self._kernel.now
            self._kernel.call_background(now + RESYNC - now % RESYNC, self._enqueue_pending, priority=PERIODIC)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: tuple[str, str, str]) -> Steps:
        """Bring one claim or volume closer to being bound."""
        kind, namespace, name = key
        if kind == "space":
            yield from self._release_space(name)
            return
        if kind == "volume":
            volume = self._volumes.get(None, name)
            if volume is not None and volume.metadata.deletion_timestamp is None:
                yield from self._sync_volume(volume)
            return
        claim = self._claims.get(namespace, name)
        if claim is None or claim.metadata.deletion_timestamp is not None:
            return
        if BIND_COMPLETED in claim.metadata.annotations:
            yield from self._sync_bound_claim(claim)
        else:
            yield from self._sync_unbound_claim(claim)

    def _sync_unbound_claim(self, claim: PersistentVolumeClaim) -> Any:
        wanted = claim.spec.volume_name
        if wanted:
            volume = self._volumes.get(None, wanted)
            if volume is not None and (volume.spec.claim_ref is None or is_bound_to(volume, claim)):
                yield from self._bind(volume, claim)
                return
        else:
            found = best_volume(claim, self._volumes.store.values(), delayed=self._class_waits(claim))
            if found is not None:
                yield from self._bind(found, claim)
                return
            if (classed := with_default_class(claim, self._classes.store.values())) is not claim:
                yield from checked(self._client.update, classed)  # the default class was created after the claim
                return
            if self._waits(claim):
                self._record(claim, "WaitForFirstConsumer", "waiting for first consumer to be created before binding")
            else:
                yield from self._provision(claim)
        self._requeue()
        yield from self._set_claim_phase(claim, PENDING)

    def _sync_bound_claim(self, claim: PersistentVolumeClaim) -> Any:
        volume = self._volumes.get(None, claim.spec.volume_name or "")
        if volume is None or not (volume.spec.claim_ref is None or is_bound_to(volume, claim)):
            yield from self._set_claim_phase(claim, LOST)
        else:
            yield from self._bind(volume, claim)

    def _sync_volume(self, volume: PersistentVolume) -> Any:
        ref = volume.spec.claim_ref
        if ref is None or not ref.uid:
            yield from self._set_volume_phase(volume, AVAILABLE)
            if ref is not None:
                self.queue.add(("claim", ref.namespace or "", ref.name or ""))
            return
        claim = self._claims.get(ref.namespace, ref.name or "")
        if claim is None or claim.metadata.uid != ref.uid:
            yield from self._reclaim(volume)
        elif not claim.spec.volume_name:
            self._claim_changed(claim)
        elif claim.spec.volume_name == volume.name:
            yield from self._set_volume_phase(volume, BOUND)

    # -- matching and making ----------------------------------------------------------------------------------

    def _class_of(self, claim: PersistentVolumeClaim) -> StorageClass | None:
        name = class_of(claim)
        return self._classes.get(None, name) if name else None

    def _class_waits(self, claim: PersistentVolumeClaim) -> bool:
        found = self._class_of(claim)
        return found is not None and found.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER

    def _waits(self, claim: PersistentVolumeClaim) -> bool:
        """Return whether the claim waits for the scheduler to select a node."""
        return self._class_waits(claim) and SELECTED_NODE not in claim.metadata.annotations

    def _provision(self, claim: PersistentVolumeClaim) -> Any:
        """Make a volume for the claim; the event of its creation leads to the binding."""
        name, found = class_of(claim), self._class_of(claim)
        if not name:
            message = "no persistent volumes available for this claim and no storage class is set"
            self._record(claim, "FailedBinding", message)
            return
        if found is None or found.provisioner in (None, "", NO_PROVISIONER):
            no_plugin = f"no volume plugin matched name: {NO_PROVISIONER}"
            message = f'storageclass.storage.k8s.io "{name}" not found' if found is None else no_plugin
            self._record(claim, "ProvisioningFailed", message, WARNING)
            return
        if self._context.is_full_control_plane:
            claim = yield from self._request_provisioning(found.provisioner or "", claim)
        now = self._kernel.now
        left = self._provisioning.setdefault(claim.metadata.uid or "", now + self._delay) - now
        if left > 0:
            self.queue.add_after(("claim", claim.namespace, claim.name), left)
            return
        node_name = claim.metadata.annotations.get(SELECTED_NODE)
        node = self._nodes.get(None, node_name) if node_name else None
        csi_node = self._csi_nodes.get(None, node_name) if node_name else None
        wanted = provisioned_volume(claim, found, node, csi_node)
        # The informer may not show the volume of an earlier sync yet.
        if (yield from if_found(self._client.get, PersistentVolume, None, wanted.name)) is not None:
            return
        volume = yield from self._pools.allocate(wanted, found, node)
        if volume is None:
            yield from self._reschedule(claim)
            return
        _, error = yield call(self._client.create, volume)
        if error is not None:
            yield from self._pools.release(volume, found)
            raise error

    def _reschedule(self, claim: PersistentVolumeClaim) -> Any:
        """Report that the driver has no space, and let the scheduler select another node."""
        message = f'failed to provision volume with StorageClass "{class_of(claim)}": not enough free storage'
        self._record(claim, "ProvisioningFailed", message, WARNING)
        self._provisioning.pop(claim.metadata.uid or "", None)
        annotations = dict(claim.metadata.annotations)
        if annotations.pop(SELECTED_NODE, None) is not None:
            metadata = claim.metadata.replaced(annotations=annotations)
            yield from checked(self._client.update, claim.replaced(metadata=metadata))

    def _release_space(self, name: str) -> Any:
        """Return the space of a deleted volume, for which other claims may be waiting."""
        volume = self._deleted.get(name)
        if volume is None:
            return
        storage_class = self._classes.get(None, volume.spec.storage_class_name or "")
        if storage_class is not None:
            yield from self._pools.release(volume, storage_class)
        del self._deleted[name]
        self._enqueue_pending()

    def _request_provisioning(self, provisioner: str, claim: PersistentVolumeClaim) -> Any:
        """Annotate the claim with its provisioner and return the updated claim."""
        if claim.metadata.annotations.get(STORAGE_PROVISIONER) != provisioner:
            asked = dict.fromkeys((BETA_STORAGE_PROVISIONER, STORAGE_PROVISIONER), provisioner)
            metadata = claim.metadata.replaced(annotations={**claim.metadata.annotations, **asked})
            claim = yield from checked(self._client.update, claim.replaced(metadata=metadata))
        self._record(claim, "ExternalProvisioning", _ASKED.format(provisioner))
        return claim

    def _reclaim(self, volume: PersistentVolume) -> Any:
        """Apply the reclaim policy to a volume whose claim was deleted."""
        ref = volume.spec.claim_ref
        assert ref is not None
        # The informer may be stale: reread before an irreversible action.
        current = yield from if_found(self._client.get, PersistentVolumeClaim, ref.namespace, ref.name or "")
        if current is not None and current.metadata.uid == ref.uid:
            return
        if volume.status.phase == FAILED:
            return
        released = yield from self._set_volume_phase(volume, RELEASED)
        if volume.spec.persistent_volume_reclaim_policy != DELETE:
            return
        problem = _why_not_deleted(volume)
        if problem is None:
            yield from if_found(self._client.delete, PersistentVolume, None, volume.name, uid=volume.metadata.uid)
        else:
            yield from self._set_volume_phase(released, FAILED, problem)
            self._record(volume, "VolumeFailedDelete", problem, WARNING)

    # -- writing ----------------------------------------------------------------------------------------------

    def _bind(self, volume: PersistentVolume, claim: PersistentVolumeClaim) -> Any:
        """Bind the volume, then the claim. Completed steps are skipped, so retries are safe."""
        for_claim = bound_to(volume, claim)
        if for_claim is not volume:
            for_claim = yield from checked(self._client.update, for_claim)
        yield from self._set_volume_phase(for_claim, BOUND)
        annotations = dict(claim.metadata.annotations) | {BIND_COMPLETED: "yes"}
        if not claim.spec.volume_name:
            annotations[BOUND_BY_CONTROLLER] = "yes"
        if annotations != claim.metadata.annotations:
            metadata = claim.metadata.replaced(annotations=annotations)
            spec = claim.spec.replaced(volume_name=volume.name)
            claim = yield from checked(self._client.update, claim.replaced(metadata=metadata, spec=spec))
        yield from self._set_claim_phase(claim, BOUND, for_claim)
        self._provisioning.pop(claim.metadata.uid or "", None)

    def _set_volume_phase(self, volume: PersistentVolume, phase: str, message: str | None = None) -> Any:
        """Set the phase and return the updated volume."""
        if volume.status.phase == phase:
            return volume
        changes = {"phase": phase} if message is None else {"phase": phase, "message": message}
        status = volume.status.replaced(**changes)
        return (yield from checked(self._client.update_status, volume.replaced(status=status)))

    def _set_claim_phase(self, claim: PersistentVolumeClaim, phase: str, volume: PersistentVolume | None = None) -> Any:
        if claim.status.phase == phase:
            return
        changes: dict[str, Any] = {"phase": phase}
        if volume is not None:
            changes |= {"access_modes": volume.spec.access_modes, "capacity": volume.spec.capacity}
        yield from checked(self._client.update_status, claim.replaced(status=claim.status.replaced(**changes)))


def _why_not_deleted(volume: PersistentVolume) -> str | None:
    """Return why a volume that is not needed any more stays; None: its driver deletes it."""
    if volume.spec.csi is not None or PROVISIONED_BY in volume.metadata.annotations:
        return None
    if volume.spec.host_path is None:
        return f'error getting deleter volume plugin for volume "{volume.name}": no deletable volume plugin matched'
    path = volume.spec.host_path.get("path", "")
    if path.startswith("/tmp/") and path != "/tmp/":
        return None
    return f"host_path deleter only supports /tmp/.+ but received provided {path}"


def best_volume(
    claim: PersistentVolumeClaim, volumes: Iterable[PersistentVolume], *, delayed: bool
) -> PersistentVolume | None:
    """Return the volume reserved for a claim, or else the smallest match unless binding is ``delayed``."""
    fitting = [volume for volume in volumes if suits(volume, claim)]
    reserved = next((v for v in fitting if is_bound_to(v, claim) and class_of(v) == class_of(claim)), None)
    if reserved is not None or delayed:
        return reserved
    return min((v for v in fitting if may_be_taken(v, claim)), key=capacity, default=None)

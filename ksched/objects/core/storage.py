"""Persistent volumes, claims, storage classes and CSI objects (core/v1 and storage.k8s.io/v1, v1.30)."""

from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import (
    default_claim_spec,
    default_disks,
    filled,
    having,
    rounded,
)
from ksched.objects.core.volumes import (
    AWSElasticBlockStoreVolumeSource,
    AzureDiskVolumeSource,
    GCEPersistentDiskVolumeSource,
    ISCSIVolumeSource,
    PersistentVolumeClaimSpec,
    RBDVolumeSource,
)
from ksched.objects.machinery.base import Bool, Int, KubeModel, Many, ResourceList, Str, StrMap, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, Kind
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector, ObjectReference
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import NodeSelector
from ksched.objects.validation.claims import check_claim, check_claim_status, check_claim_update
from ksched.objects.validation.persistent_volumes import (
    check_attachment,
    check_attributes_class,
    check_attributes_class_update,
    check_csi_driver_update,
    check_csi_node,
    check_storage_class,
    check_volume,
    check_volume_update,
)


class PersistentVolumeClaimStatus(KubeModel):
    """The phase (Pending, Bound or Lost) and the granted storage."""

    phase: Str | None = None
    access_modes: Many[Str] = ()
    capacity: ResourceList = Field(default_factory=dict)
    conditions: Many[Condition] = ()
    allocated_resources: ResourceList = Field(default_factory=dict)
    allocated_resource_statuses: StrMap = Field(default_factory=dict)
    current_volume_attributes_class_name: Str | None = None
    modify_volume_status: Any = None


class PersistentVolumeClaim(KubeObject):
    """A request for storage, bound to one volume."""

    API_VERSION = "v1"
    SHORT_NAMES = ("pvc",)

    spec: Struct[PersistentVolumeClaimSpec] = Field(default_factory=PersistentVolumeClaimSpec)
    status: Struct[PersistentVolumeClaimStatus] = Field(default_factory=PersistentVolumeClaimStatus)


def default_claim(claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    """Default a claim or a StatefulSet's claim template."""
    status = having(claim.status, capacity=rounded(claim.status.capacity))
    return having(claim, spec=default_claim_spec(claim.spec), status=filled(status, phase="Pending"))


def _new_claim(claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    return _with_sources(claim).replaced(status=PersistentVolumeClaimStatus(phase="Pending"))


def _changed_claim(new: PersistentVolumeClaim, old: PersistentVolumeClaim) -> PersistentVolumeClaim:
    has_source = old.spec.data_source is not None or old.spec.data_source_ref is not None
    return _with_sources(new, is_new=not has_source)


def _with_sources(claim: PersistentVolumeClaim, *, is_new: bool = True) -> PersistentVolumeClaim:
    """Synchronize ``dataSourceRef`` with its predecessor ``dataSource``.

    For a new claim, drop unsupported kinds in ``dataSource`` and references to other namespaces.
    """
    source, reference = claim.spec.data_source, claim.spec.data_source_ref
    if source is None and reference is None:
        return claim
    if is_new and reference is not None and reference.get("namespace"):
        reference = None
    if is_new and reference is None and source is not None:
        source = source if (source.get("apiGroup") or "", source.get("kind")) in _OLD_SOURCES else None
    if reference is None:
        reference = source
    elif source is None and not reference.get("namespace"):
        source = reference
    return having(claim, spec=having(claim.spec, data_source=source, data_source_ref=reference))


_OLD_SOURCES: Final = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))

PERSISTENT_VOLUME_CLAIM = Kind(
    PersistentVolumeClaim,
    defaults=default_claim,
    prepare=_new_claim,
    prepare_update=_changed_claim,
    rules=check_claim,
    update_rules=check_claim_update,
    update_order=(METADATA_CHANGE, METADATA, RULES, CHANGE),
    status_rules=check_claim_status,
    collected=True,
    scheduler_event="Pvc",
)


class CSIPersistentVolumeSource(KubeModel):
    """A volume of a CSI driver; driver and handle identify it."""

    driver: Str | None = None
    volume_handle: Str | None = None
    read_only: Bool | None = None
    fs_type: Str | None = None
    volume_attributes: StrMap = Field(default_factory=dict)
    controller_publish_secret_ref: Any = None
    node_stage_secret_ref: Any = None
    node_publish_secret_ref: Any = None
    controller_expand_secret_ref: Any = None
    node_expand_secret_ref: Any = None


class LocalVolumeSource(KubeModel):
    """A disk or directory of one node."""

    path: Str | None = None
    fs_type: Str | None = None


class VolumeNodeAffinity(KubeModel):
    """The nodes that can access the volume."""

    required: NodeSelector | None = None


class PersistentVolumeSpec(KubeModel):
    """A piece of storage: its size, source and reach."""

    capacity: ResourceList = Field(default_factory=dict)
    access_modes: Many[Str] = ()
    claim_ref: ObjectReference | None = None
    persistent_volume_reclaim_policy: Str | None = None
    storage_class_name: Str | None = None
    mount_options: Many[Str] = ()
    volume_mode: Str | None = None
    node_affinity: VolumeNodeAffinity | None = None
    volume_attributes_class_name: Str | None = None
    aws_elastic_block_store: AWSElasticBlockStoreVolumeSource | None = None
    gce_persistent_disk: GCEPersistentDiskVolumeSource | None = None
    azure_disk: AzureDiskVolumeSource | None = None
    csi: CSIPersistentVolumeSource | None = None
    iscsi: ISCSIVolumeSource | None = None
    rbd: RBDVolumeSource | None = None
    local: LocalVolumeSource | None = None
    host_path: Any = None
    nfs: Any = None
    glusterfs: Any = None
    cinder: Any = None
    cephfs: Any = None
    fc: Any = None
    flocker: Any = None
    flex_volume: Any = None
    azure_file: Any = None
    vsphere_volume: Any = None
    quobyte: Any = None
    photon_persistent_disk: Any = None
    portworx_volume: Any = None
    scale_io: Any = Field(default=None, alias="scaleIO")
    storageos: Any = None


class PersistentVolumeStatus(KubeModel):
    """Pending, Available, Bound, Released or Failed."""

    phase: Str | None = None
    message: Str | None = None
    reason: Str | None = None
    last_phase_transition_time: Str | None = None


class PersistentVolume(KubeObject):
    """A piece of storage of the cluster."""

    API_VERSION = "v1"
    SHORT_NAMES = ("pv",)
    NAMESPACED = False

    spec: Struct[PersistentVolumeSpec] = Field(default_factory=PersistentVolumeSpec)
    status: Struct[PersistentVolumeStatus] = Field(default_factory=PersistentVolumeStatus)


def _volume_defaults(volume: PersistentVolume) -> PersistentVolume:
    spec = having(default_disks(volume.spec), capacity=rounded(volume.spec.capacity))
    spec = filled(spec, persistent_volume_reclaim_policy="Retain", volume_mode="Filesystem")
    return having(volume, spec=spec, status=filled(volume.status, phase="Pending"))


def _new_volume(volume: PersistentVolume) -> PersistentVolume:
    created = volume.metadata.creation_timestamp
    return volume.replaced(status=PersistentVolumeStatus(phase="Pending", last_phase_transition_time=created))


PERSISTENT_VOLUME = Kind(
    PersistentVolume,
    defaults=_volume_defaults,
    prepare=_new_volume,
    rules=check_volume,
    update_rules=check_volume_update,
    update_order=(METADATA, RULES, METADATA, RULES, CHANGE),
    scheduler_event="Pv",
)


class TopologySelectorLabelRequirement(KubeModel):
    """A label that must have one of these values."""

    key: Str | None = None
    values: Many[Str] = ()


class TopologySelectorTerm(KubeModel):
    """All requirements must hold."""

    match_label_expressions: Many[TopologySelectorLabelRequirement] = ()


class StorageClass(KubeObject):
    """The provisioner and binding mode of a class of volumes."""

    API_VERSION = "storage.k8s.io/v1"
    SHORT_NAMES = ("sc",)
    NAMESPACED = False

    provisioner: Str | None = None
    parameters: StrMap = Field(default_factory=dict)
    reclaim_policy: Str | None = None
    mount_options: Many[Str] = ()
    allow_volume_expansion: Bool | None = None
    volume_binding_mode: Str | None = None
    allowed_topologies: Many[TopologySelectorTerm] = ()


def _class_defaults(storage_class: StorageClass) -> StorageClass:
    return filled(storage_class, reclaim_policy="Delete", volume_binding_mode="Immediate")


STORAGE_CLASS = Kind(
    StorageClass,
    defaults=_class_defaults,
    rules=check_storage_class,
    immutable=("parameters", "provisioner", "reclaim_policy", "volume_binding_mode"),
    scheduler_event="StorageClass",
)


class VolumeNodeResources(KubeModel):
    """A node's volume limit for one driver."""

    count: Int | None = None


class CSINodeDriver(KubeModel):
    """A CSI driver on a node."""

    name: Str | None = None
    node_id: Str | None = Field(default=None, alias="nodeID")
    topology_keys: Many[Str] = ()
    allocatable: VolumeNodeResources | None = None


class CSINodeSpec(KubeModel):
    """The CSI drivers of a node."""

    drivers: Many[CSINodeDriver] = ()


class CSINode(KubeObject):
    """CSI driver information for the node with the same name."""

    API_VERSION = "storage.k8s.io/v1"
    NAMESPACED = False

    spec: Struct[CSINodeSpec] = Field(default_factory=CSINodeSpec)


CSI_NODE = Kind(CSINode, rules=check_csi_node, unconditional=False, scheduler_event="CSINode")


class CSIDriverSpec(KubeModel):
    """The capabilities of a CSI driver."""

    attach_required: Bool | None = None
    pod_info_on_mount: Bool | None = None
    volume_lifecycle_modes: Many[Str] = ()
    storage_capacity: Bool | None = None
    fs_group_policy: Str | None = None
    token_requests: Any = None
    requires_republish: Bool | None = None
    se_linux_mount: Bool | None = Field(default=None, alias="seLinuxMount")
    node_allocatable_update_period_seconds: Int | None = None
    prevent_pod_scheduling_if_missing: Bool | None = None
    service_account_token_in_secrets: Bool | None = None


class CSIDriver(KubeObject):
    """A CSI driver of the cluster."""

    API_VERSION = "storage.k8s.io/v1"
    NAMESPACED = False

    spec: Struct[CSIDriverSpec] = Field(default_factory=CSIDriverSpec)


def _driver_defaults(driver: CSIDriver) -> CSIDriver:
    spec = filled(
        driver.spec,
        attach_required=True,
        pod_info_on_mount=False,
        storage_capacity=False,
        fs_group_policy="ReadWriteOnceWithFSType",
        volume_lifecycle_modes=("Persistent",),
        requires_republish=False,
        se_linux_mount=False,
    )
    return having(driver, spec=spec)


CSI_DRIVER = Kind(
    CSIDriver,
    defaults=_driver_defaults,
    immutable=("spec.volume_lifecycle_modes",),
    update_rules=check_csi_driver_update,
    unconditional=False,
    generation=("spec",),
    scheduler_event="CSIDriver",
)


class CSIStorageCapacity(KubeObject):
    """The capacity that a driver can still provision for a storage class on some nodes."""

    API_VERSION = "storage.k8s.io/v1"

    node_topology: LabelSelector | None = None
    storage_class_name: Str | None = None
    capacity: Quantity | None = None
    maximum_volume_size: Quantity | None = None


CSI_STORAGE_CAPACITY = Kind(
    CSIStorageCapacity,
    immutable=("node_topology", "storage_class_name"),
    update_order=(METADATA_CHANGE, CHANGE),
    unconditional=False,
    scheduler_event="CSIStorageCapacity",
)


class VolumeAttachmentSource(KubeModel):
    """The volume that is attached."""

    persistent_volume_name: Str | None = None
    inline_volume_spec: PersistentVolumeSpec | None = None


class VolumeAttachmentSpec(KubeModel):
    """A volume to be attached to a node by ``attacher``, a CSI driver."""

    attacher: Str | None = None
    node_name: Str | None = None
    source: Struct[VolumeAttachmentSource] = Field(default_factory=VolumeAttachmentSource)


class VolumeAttachment(KubeObject):
    """A volume that is attaching to, attached to or detaching from a node."""

    API_VERSION = "storage.k8s.io/v1"
    NAMESPACED = False

    spec: Struct[VolumeAttachmentSpec] = Field(default_factory=VolumeAttachmentSpec)
    status: Any = None


VOLUME_ATTACHMENT = Kind(
    VolumeAttachment,
    rules=check_attachment,
    immutable=("spec",),
    unconditional=False,
    scheduler_event="VolumeAttachment",
)


class VolumeAttributesClass(KubeObject):
    """Attributes of volumes that may change while they are in use."""

    API_VERSION = "storage.k8s.io/v1"
    SHORT_NAMES = ("vac",)
    NAMESPACED = False

    driver_name: Str | None = None
    parameters: StrMap = Field(default_factory=dict)


VOLUME_ATTRIBUTES_CLASS = Kind(
    VolumeAttributesClass,
    rules=check_attributes_class,
    update_rules=check_attributes_class_update,
    update_order=(METADATA_CHANGE, CHANGE, METADATA, RULES),
)

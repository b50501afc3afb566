"""Volumes the pods on nodes use: claims, and disks named in the pod itself.

Few pods use any, so sparse maps beat columns. Claims are not resolved here: that depends on the claim, the volume and
the storage class, which change without the pod.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ksched.objects.core.volumes import Volume
from ksched.tables.arrays import add_count
from ksched.tables.changes import ChangeLog
from ksched.tables.column import NodeTableColumn

if TYPE_CHECKING:
    from ksched.tables.pod_view import PodView, SpecInfo

CLAIM = "persistentVolumeClaim"
EBS = "awsElasticBlockStore"
GCE_PD = "gcePersistentDisk"
AZURE_DISK = "azureDisk"
CINDER = "cinder"
ISCSI = "iscsi"
RBD = "rbd"
AZURE_FILE = "azureFile"
VSPHERE = "vsphereVolume"
PORTWORX = "portworxVolume"


class VolumeUse(NamedTuple):
    """One volume of a pod: its kind of ``source``, its identifier within that kind, and its usage.

    A claim is identified by (namespace, name). ``detail`` is ``read_only`` for disks that may be shared for reading,
    with the monitors before it for RBD.
    """

    source: str
    identity: Hashable
    detail: Hashable = None


def relevant_volumes(volumes: Iterable[Volume]) -> tuple[Volume, ...]:
    """Return the pod's volumes that affect scheduling."""
    return tuple(v for v in volumes if v.persistent_volume_claim or v.ephemeral or _disk_use(v) is not None)


def volume_uses(volumes: Iterable[Volume], namespace: str, pod_name: str) -> tuple[VolumeUse, ...]:
    """Return the uses of a pod's relevant volumes, in order."""
    return tuple(_use(volume, namespace, pod_name) for volume in volumes)


def claim_name(volume: Volume, pod_name: str) -> str | None:
    """Return the name of a volume's claim, or None (upstream: ephemeral.VolumeClaimName)."""
    if volume.persistent_volume_claim is not None:
        return volume.persistent_volume_claim.claim_name or ""
    return f"{pod_name}-{volume.name}" if volume.ephemeral is not None else None


def _use(volume: Volume, namespace: str, pod_name: str) -> VolumeUse:
    name = claim_name(volume, pod_name)
    use = VolumeUse(CLAIM, (namespace, name)) if name is not None else _disk_use(volume)
    assert use is not None
    return use


def _disk_use(volume: Volume) -> VolumeUse | None:
    for field, describe in _DISKS.items():
        source = getattr(volume, field)
        if source is not None:
            return describe(source)
    return None


_DISKS: Mapping[str, Callable[[Any], VolumeUse]] = {
    "aws_elastic_block_store": lambda disk: VolumeUse(EBS, disk.volume_id or ""),
    "gce_persistent_disk": lambda disk: VolumeUse(GCE_PD, disk.pd_name or "", bool(disk.read_only)),
    "azure_disk": lambda disk: VolumeUse(AZURE_DISK, disk.disk_name or "", disk.disk_uri or ""),
    "cinder": lambda disk: VolumeUse(CINDER, disk.get("volumeID", "")),
    "iscsi": lambda disk: VolumeUse(ISCSI, disk.iqn or "", bool(disk.read_only)),
    # The api-server's default pool is "rbd".
    "rbd": lambda disk: VolumeUse(RBD, (disk.pool or "rbd", disk.image or ""), (disk.monitors, bool(disk.read_only))),
    # These count by their presence alone.
    "azure_file": lambda disk: VolumeUse(AZURE_FILE, None),
    "vsphere_volume": lambda disk: VolumeUse(VSPHERE, None),
    "portworx_volume": lambda disk: VolumeUse(PORTWORX, None),
}


Users = Mapping[Hashable, Mapping[int, int]]
"""detail -> row -> number of uses."""


class VolumeColumns(NodeTableColumn):
    """The volumes in use on each row.

    ``log`` names the rows where a use was added or removed. Unlike the other logs it also records changes in quiet
    forks, so that its readers stay correct inside one.
    """

    def __init__(self) -> None:
        self.log = ChangeLog()
        self._on: dict[int, dict[VolumeUse, int]] = {}
        self._users: dict[tuple[str, Hashable], dict[Hashable, dict[int, int]]] = {}

    def tracks(self, info: SpecInfo) -> bool:
        """Return whether pods with this spec use volumes."""
        return bool(info.volumes)

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        """Add (sign +1) or remove (-1) the volumes of a pod."""
        self.hold(row, pod.volume_uses, sign)

    def hold(self, row: int, uses: Iterable[VolumeUse], sign: int) -> None:
        """Add (sign +1) or remove (-1) a pod's ``uses`` on ``row``."""
        on_row = self._on.setdefault(row, {})
        for use in uses:
            add_count(on_row, use, sign)
            by_detail = self._users.setdefault(use[:2], {})
            rows = by_detail.setdefault(use.detail, {})
            add_count(rows, row, sign)
            if not rows:
                del by_detail[use.detail]
                if not by_detail:
                    del self._users[use[:2]]
        if not on_row:
            del self._on[row]
        self.log.touch(row)

    def users(self, source: str, identity: Hashable) -> Users:
        """Return a volume's use counts, by kind of use and row."""
        return self._users.get((source, identity), _NOBODY)

    def on(self, row: int) -> Iterable[VolumeUse]:
        """Return the distinct uses on a row in insertion order."""
        return self._on.get(row, {})

    def rows(self) -> list[int]:
        """Return the rows that use any volume, ascending."""
        return sorted(self._on)

    def grow(self, capacity: int) -> None:
        """Do nothing: a sparse map has no capacity."""

    def delete_row(self, row: int, count: int) -> None:
        """Delete ``row`` and shift the later ones up."""
        self._on = {r - (r > row): uses for r, uses in self._on.items() if r != row}
        for by_detail in self._users.values():
            for detail, rows in by_detail.items():
                by_detail[detail] = {r - (r > row): count for r, count in rows.items() if r != row}


_NOBODY: Users = {}

"""How much of the storage on a node a pod's claims would take: less is better.

Upstream: Score of the VolumeBinding plugin with the feature gate StorageCapacityScoring (KEP-4049) and the default
shape, v1.37.
"""

from __future__ import annotations

from collections.abc import Sequence

from ksched.objects.core.storage import PersistentVolume, PersistentVolumeClaim
from ksched.objects.core.volume_claims import STORAGE, requested

Provisions = Sequence[tuple[PersistentVolumeClaim, int | None]]
"""Claims for which a volume would be made, each with the capacity of the pool, None where that is not tracked."""


def storage_score(
    bindings: Sequence[tuple[PersistentVolume, PersistentVolumeClaim]], provisions: Provisions, curve: Sequence[int]
) -> int:
    """Points 0..100: the mean over storage classes of what ``curve`` gives for the used share in percent.

    If volumes that exist are to be bound, they alone count; otherwise the pools in which volumes would be made.
    """
    used: dict[str | None, list[int]] = {}
    for volume, claim in bindings:
        of_class = used.setdefault(volume.spec.storage_class_name, [0, 0])
        of_class[0] += requested(claim).value()
        of_class[1] += volume.spec.capacity[STORAGE].value()
    for claim, capacity in () if bindings else provisions:
        if capacity is not None:
            of_class = used.setdefault(claim.spec.storage_class_name, [0, 0])
            of_class[0] += requested(claim).value()
            of_class[1] = capacity  # claims of one class share a pool
    points = [curve[_used_percent(*of_class)] for of_class in used.values()]
    return int(sum(points) / len(points) + 0.5) if points else 0  # halves go up, as with Go's math.Round


def _used_percent(wanted: int, capacity: int) -> int:
    return 100 if wanted > capacity or not capacity else wanted * 100 // capacity

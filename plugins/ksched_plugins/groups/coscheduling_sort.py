"""The queue order of a profile that names Coscheduling at queueSort."""

from __future__ import annotations

from ksched.framework.groups.quorum import coscheduling_group
from ksched.framework.listers import Listers
from ksched.tables import PodView


class CoschedulingSort:
    """Orders the queue by priority, then by the age of a pod's PodGroup, or else of the pod.

    Upstream moves a group that failed to the back so that it does not block the queue. Here such a group is not retried
    until capacity is freed, and keeps its position.
    """

    name = "CoschedulingSort"

    def __init__(self) -> None:
        self._objects = Listers()

    def observe(self, objects: Listers) -> None:
        """Store the listers of PodGroups."""
        self._objects = objects

    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, str, str, int]:
        """Return the sort key, smallest first. Timestamps have whole seconds, so the gang's name keeps it together."""
        created = (coscheduling_group(self._objects, pod) or pod.pod).metadata.creation_timestamp
        return (-pod.priority, created or "", pod.gang or "", queued_at)

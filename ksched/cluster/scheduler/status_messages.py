"""Decide whether a failed attempt is written to the status of its pod."""

from __future__ import annotations

from collections.abc import Callable

from ksched.framework import QueuedPod
from ksched.objects import Pod
from ksched.objects.machinery.meta import condition_of


class StatusMessages:
    """The messages of waiting pods. A *refresh* is a write that changes only the message, as a new node count does.

    Attributes:
        are_refreshed: Whether refreshes are written, as kube-scheduler does.
        on_omitted: Otherwise it is called with one of the pods and the number of refreshes, if anything counts them.
    """

    def __init__(self, *, are_refreshed: bool) -> None:
        self.are_refreshed = are_refreshed
        self.on_omitted: Callable[[Pod, int], object] | None = None

    @property
    def are_needed(self) -> bool:
        """Whether the message of each attempt must be known."""
        return self.are_refreshed or self.on_omitted is not None

    def needs_write(self, queued: QueuedPod, reason: str, message: str, nominated: str | None) -> bool:
        """Return whether a pod's status has to change for this reason, message and nomination."""
        pod = queued.pod.pod
        known = condition_of(pod.status.conditions, "PodScheduled")
        if known is None or (known.status, known.reason) != ("False", reason):
            return True
        if nominated not in (None, pod.status.nominated_node_name or ""):
            return True
        if self.are_refreshed:
            return known.message != message
        if self.on_omitted is not None and queued.reported != hash(message):
            self.on_omitted(pod, 1)
        return False

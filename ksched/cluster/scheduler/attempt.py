"""One scheduling attempt, from the scheduling cycle to the response to its Binding."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import NamedTuple

from ksched.framework import Cycle, Decision, Framework, QueuedPod
from ksched.tables import PodView


class Considered(NamedTuple):
    """A decision not yet applied. Its ``node`` may still be changed to another feasible one."""

    framework: Framework
    cycle: Cycle
    decision: Decision


@dataclass(slots=True, eq=False)
class Attempt:
    """A scheduling attempt. It also serves as the ``handle`` of Bind plugins."""

    framework: Framework
    cycle: Cycle
    queued: QueuedPod
    decision: Decision
    node: str
    """The selected node, or ""."""
    post: Callable[[Attempt], None]
    """Sends the Binding of the pod to the node that was reserved for it."""
    announced: bool = False
    """Whether the pod's status names the node because binding takes time."""
    awaits_response: bool = False
    """Whether PreBind resumes on the next API response."""
    post_filter_plugin: str = ""
    """The last PostFilter plugin that was called."""
    retry_signature: Hashable | None = None
    """Set if the attempt failed in a way that later ones may repeat in bulk."""
    posted: bool = False
    """Whether the Binding was sent."""

    @property
    def pod(self) -> PodView:
        """The pod, as last seen."""
        return self.queued.pod

    def bind(self, pod: PodView, node_name: str) -> None:
        """Bind the pod (:class:`ksched.framework.protocols.Handle`)."""
        self.post(self)

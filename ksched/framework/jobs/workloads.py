"""A job policy's access to the objects that own pods, such as Jobs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Protocol

from ksched.objects import Job, KubeObject


class Workloads(Protocol):
    """Passed once to a job policy that has the method ``connect_workloads(workloads)``."""

    def watch(self, kind: type[KubeObject], changed: Callable[[Any, Any], bool]) -> None:
        """Call ``changed(old, new)`` for each change, with None for an absent object; True asks for a new plan.

        Workloads whose pods go to a profile without job policies are left out.
        """

    def set_suspended(self, job: Job, suspended: bool) -> None:
        """Write ``spec.suspend`` of a Job, retrying for as long as it exists."""

    def will_be_replaced(self, uid: str) -> bool:
        """Return whether a pod of a trace was lost, as in a crash or a drain, and its job still has its work to do.

        A pod that a job policy stops is not lost. A new plan follows when the answer becomes False.
        """

    def predecessors(self, uid: str) -> Sequence[str]:
        """List the uids of the lost pods that a pod of a trace replaces."""

"""RemoveFailedPods: delete failed pods."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.selection import SelectingArgs, container_statuses, exits, reasons


class RemoveFailedPodsArgs(SelectingArgs):
    """``reasons``: pod or container status reasons, of which one must match. ``exitCodes``: container exit codes, of
    which one must match. ``includingInitContainers``: also check init containers. ``excludeOwnerKinds``: pods with
    these kinds of owner stay. ``minPodLifetimeSeconds``: the minimum age of a pod to remove."""

    reasons: tuple[str, ...] = ()
    exit_codes: tuple[int, ...] = ()
    including_init_containers: bool = False
    exclude_owner_kinds: tuple[str, ...] = ()
    min_pod_lifetime_seconds: int = 3600

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        return ["minPodLifetimeSeconds must not be negative"] if self.min_pod_lifetime_seconds < 0 else []


class RemoveFailedPods:
    """Removes failed pods, so that their controllers replace them."""

    name = "RemoveFailedPods"
    Args = RemoveFailedPodsArgs

    def __init__(self, args: RemoveFailedPodsArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select failed pods, which are no longer counted on any node."""
        age = self._args.min_pod_lifetime_seconds
        failed = [pod for pod in cycle.failed_pods() if cycle.age_s(pod) >= age and self._matches(pod)]
        return sorted(failed, key=lambda pod: pod.pod.spec.node_name or "")

    def _matches(self, pod: PodView) -> bool:
        args = self._args
        statuses = container_statuses(pod, init=args.including_init_containers)
        return (
            args.selects(pod)
            and not any(owner.kind in args.exclude_owner_kinds for owner in pod.pod.metadata.owner_references)
            and (not args.reasons or not reasons(pod, statuses).isdisjoint(args.reasons))
            and (not args.exit_codes or any(one.exit_code in args.exit_codes for one in exits(statuses)))
        )

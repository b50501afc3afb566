"""RemoveFailedPods: delete failed pods."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.plugin_args import PluginArgs


class RemoveFailedPodsArgs(PluginArgs):
    """``reasons``: only pods whose status names one of them (default: any). ``excludeOwnerKinds``: not those of these
    controllers. ``minPodLifetimeSeconds``: only older ones."""

    reasons: tuple[str, ...] = ()
    exclude_owner_kinds: tuple[str, ...] = ()
    min_pod_lifetime_seconds: int = 0


class RemoveFailedPods:
    """Removes failed pods, so that their controllers replace them."""

    name = "RemoveFailedPods"
    Args = RemoveFailedPodsArgs

    def __init__(self, args: RemoveFailedPodsArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select failed pods, which are no longer counted on any node."""
        args = self._args
        return [
            pod
            for pod in cycle.failed_pods()
            if cycle.age_s(pod) >= args.min_pod_lifetime_seconds
            and not any(owner.kind in args.exclude_owner_kinds for owner in pod.pod.metadata.owner_references)
            and (not args.reasons or pod.pod.status.reason in args.reasons)
        ]

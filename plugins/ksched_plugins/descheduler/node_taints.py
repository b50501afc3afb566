"""RemovePodsViolatingNodeTaints: pods on nodes that were tainted after placement."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import Taint
from ksched.objects.core.tolerations import NO_SCHEDULE, PREFER_NO_SCHEDULE, find_untolerated
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.selection import SelectingArgs


class NodeTaintsArgs(SelectingArgs):
    """``excludedTaints``: taints to ignore, as ``key`` or ``key=value``. ``includedTaints``: the only taints that
    count, as ``key`` or ``key=value``.

    ``includePreferNoSchedule``: also count PreferNoSchedule taints.
    """

    excluded_taints: tuple[str, ...] = ()
    included_taints: tuple[str, ...] | None = None
    include_prefer_no_schedule: bool = False

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        if self.included_taints and self.excluded_taints:
            return ["set either includedTaints or excludedTaints, not both"]
        return []


class RemovePodsViolatingNodeTaints:
    """Evicts pods that do not tolerate a NoSchedule taint of their node."""

    name = "RemovePodsViolatingNodeTaints"
    Args = NodeTaintsArgs

    def __init__(self, args: NodeTaintsArgs) -> None:
        self._args = args

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        effects = (NO_SCHEDULE, PREFER_NO_SCHEDULE) if self._args.include_prefer_no_schedule else (NO_SCHEDULE,)
        for node in nodes.objects:
            taints = [taint for taint in node.spec.taints if self._counts(taint)]
            if taints:
                for pod in filter(self._args.selects, cycle.pods_on(node.name)):
                    if find_untolerated(taints, pod.tolerations, effects) is not None:
                        yield pod

    def _counts(self, taint: Taint) -> bool:
        names = {taint.key}
        if taint.value:
            names.add(f"{taint.key}={taint.value}")
        included = self._args.included_taints
        return names.isdisjoint(self._args.excluded_taints) and (included is None or not names.isdisjoint(included))

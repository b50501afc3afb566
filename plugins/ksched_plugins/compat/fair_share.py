"""The queue order that ``FairShare`` had in ksched 0.2.0."""

from __future__ import annotations

from ksched._compat.deprecation import added_to
from ksched.objects import CPU
from ksched.tables import PodView
from ksched.units import SECOND
from ksched_plugins.compat.pod_hooks import former_hook, start_next_by_key
from ksched_plugins.shares.fair_share import FairShare, _Usage
from ksched_plugins.shares.owners import owner_of


@added_to(FairShare)
class _FairShare(FairShare):
    _plan_with_pod_hooks = start_next_by_key

    @former_hook
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, float, int]:
        """Sort by pod priority, Slurm's priority and submission time."""
        if (owner := owner_of(pod, self._args.by)) not in self._usage:
            self._usage[owner], self._factors = _Usage(), {}
        size = pod.requests.get(CPU, 0) / self._cluster_cpu * pod.gang_min
        points = self._points(self.factor(owner), (self._now - queued_at) / SECOND, size)
        return (-pod.priority, -float(points), queued_at)

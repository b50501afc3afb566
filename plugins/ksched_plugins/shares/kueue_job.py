"""A Kueue workload together with its pods."""

from __future__ import annotations

from dataclasses import dataclass, field

from ksched.framework import JobTable
from ksched.objects import Job, StatefulSet
from ksched.tables import PodView
from ksched_plugins.shares.kueue_submissions import Key
from ksched_plugins.shares.quota import ClusterQueue, PodSet, Workload

_NO_REQUESTS = PodSet((), ())


@dataclass(eq=False)
class KueueJob:
    """A workload and its pods, by uid, each with the id of its row in the job table."""

    key: Key
    queue: ClusterQueue
    workload: Workload
    pods: dict[str, int] = field(default_factory=dict)
    is_admitted: bool = False
    was_ready: bool = False
    """Whether its pods have been ready since it was admitted."""
    min_pods: int = 1
    """It is not considered for admission with fewer pods."""
    local_queue: str = ""
    owner: Job | StatefulSet | None = None
    """If set, the workload holds quota for ``size`` pods of the set ``owned``, however many exist."""
    size: int = 0
    owned: PodSet = _NO_REQUESTS
    pod_sets: dict[str, PodSet] = field(default_factory=dict)
    """By uid, unless it has an owner."""
    views: dict[str, PodView] = field(default_factory=dict)
    """Its pods by uid, which the job table omits once they are being deleted."""

    @property
    def has_quota(self) -> bool:
        """Whether its pods may run."""
        return self.is_admitted and not self.workload.evicted

    def rows(self, jobs: JobTable) -> list[int]:
        """Return the rows of its pods in the job table."""
        rows: list[int] = jobs.rows_of(sorted(set(self.pods.values()))).tolist()
        return rows

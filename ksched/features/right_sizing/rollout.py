"""Size each workload once, and replace its running pods, as an operator does who patches the templates."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable
from typing import TYPE_CHECKING

from ksched.cluster.priorities import PERIODIC
from ksched.features.right_sizing.admission import Sizer
from ksched.objects.job_identity import job_name
from ksched.runs.jobs import interruptions
from ksched.runs.jobs.ledger import Attempt, JobLedger
from ksched.tables import PodView
from ksched.tables.usage_history import History, showing
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster

_PAUSE = 30 * SECOND
"""Between two steps. A history does not say how long a pod takes to become ready."""


class Rollout:
    """Begins at a ``time`` (ns), when plugins are shown the ``past``.

    As in Kubernetes, no disruption budget holds up the change of a template.

    Attributes:
        replicas: The pods that each job had then.
        outdated: Those of them that have yet to be replaced.
    """

    def __init__(
        self, cluster: Cluster, ledger: JobLedger, sizer: Sizer, time: int, past: Callable[[], History | None]
    ) -> None:
        self.replicas: Counter[str] = Counter()
        self.outdated: defaultdict[str, list[Attempt]] = defaultdict(list)
        self._kernel = cluster.kernel
        self._port = cluster.connect_scaler("rollout")
        self._ledger = ledger
        self._sizer = sizer
        self._kernel.call_background(max(time, self._kernel.now), self._begin, past, priority=PERIODIC)

    def _begin(self, past: Callable[[], History | None]) -> None:
        with showing(past()):
            self._size_all()
        self._step()

    def _size_all(self) -> None:
        sizer = self._sizer
        sizer.is_active = True
        sizer.templates = {}
        for attempt in filter(self._is_live, self._ledger.attempts.values()):
            pod = PodView(attempt.pod)
            self.replicas[pod.job] += 1
            # A job's pods finish as they are, and nothing would replace a bare pod.
            if pod.spec.restart_policy != "Always" or sizer.owner(pod).kind == "Pod":
                continue
            if not sizer.is_unmeasured(pod) and sizer.sizes(pod):
                self.outdated[pod.job].append(attempt)

    def _is_live(self, attempt: Attempt) -> bool:
        is_leaving = attempt.interruption is not None or attempt.pod.metadata.deletion_timestamp is not None
        return attempt.uid in self._ledger.attempts and not is_leaving

    def _step(self) -> None:
        """Replace each job's pending pods, and running ones until a quarter is missing, or at least one."""
        attempts = self._ledger.attempts.values()
        missing = Counter(job_name(one.pod) for one in attempts if one.interruption is not None or not one.node)
        for job in sorted(self.outdated):
            live = list(filter(self._is_live, self.outdated.pop(job)))
            allowed = max(self.replicas[job] // 4, 1) - missing[job]
            for attempt in live:
                if attempt.node and allowed <= 0:
                    self.outdated[job].append(attempt)
                    continue
                allowed -= bool(attempt.node)
                # Each successor is placed before the next pod stops, so both paths have one order.
                self._kernel.call_later(0, self._stop, attempt, priority=PERIODIC)
        if self.outdated:
            self._kernel.call_background(self._kernel.now + _PAUSE, self._step, priority=PERIODIC)

    def _stop(self, attempt: Attempt) -> None:
        if self._is_live(attempt):
            self._ledger.interrupt(attempt, interruptions.RESIZING)
            self._port.delete(attempt.pod, attempt.pod.spec.termination_grace_period_seconds or 0)

"""Apply ``on_preemption`` to every preempted pod, whichever plugin chose it.

If ``autoscaling.on_eviction`` is the same, it also applies to the pods that an autoscaler or the descheduler evicts.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from ksched.errors import InputError
from ksched.runs.feature import Feature
from ksched.runs.jobs import interruptions

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster
    from ksched.runs.jobs.ledger import Attempt, Gang, Replica
    from ksched.runs.recording.recorder import Recorder

Rule = Literal["resume", "restart"]


class PreemptionFeature(Feature[Rule | None]):
    """Brings every preempted job back, with all its work or with its last checkpoint."""

    key, options_type = "on_preemption", Rule | None
    description = (
        "whether a job that any policy preempts or stops keeps all its work (resume) or only its last checkpoint "
        "(restart); if unset, that depends on the policy"
    )

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        if self.setup.replay is None:
            where = self.setup.where((self.key,))
            raise InputError("this key applies only to the jobs of a trace", where=where, hint="remove it")

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        if recorder.ledger is None:
            return  # pods do no work in a replay without times
        self._ledger, self._kernel = recorder.ledger, cluster.kernel
        overheads = self.setup.options.job_overheads
        self._overheads = {interruptions.PREEMPTION: 0 if overheads is None else overheads.suspend}
        """The overhead of resuming after each interruption that the rule covers."""
        if self.setup.options.autoscaling.shares_rule(self.options):
            self._overheads |= dict.fromkeys(interruptions.MOVES, 0 if overheads is None else overheads.migrate)
        self._moved_pods = cluster.controllers.moved_pods
        self._stopped_at = -1
        self._stopped_gangs: dict[Gang | None, interruptions.Interruption] = {}
        self._ledger.on_interrupted.append(self._interrupted)

    def _interrupted(self, replica: Replica, attempt: Attempt, cause: interruptions.Interruption) -> None:
        if self._stopped_at != self._kernel.now:
            self._stopped_at = self._kernel.now
            self._stopped_gangs.clear()
        if cause is interruptions.GANG_RESTART:  # the rest of a gang is stopped at once, and shares its member's rule
            cause = self._stopped_gangs.get(replica.gang, cause)
        if cause not in self._overheads:
            return
        self._stopped_gangs[replica.gang] = cause
        if cause in interruptions.MOVES:
            self._moved_pods.add(attempt.uid)
        if self.options == "resume" and not attempt.is_suspended:  # a job policy has set the overhead of its action
            self._ledger.suspend([attempt.uid], self._overheads[cause])
        attempt.is_suspended = True


FEATURE = PreemptionFeature

"""Take the jobs that can never run out of a replay, so that none blocks a queue.

Most are known before the run, and are rejected at their submission. The others show during it.
"""

from __future__ import annotations

from collections import Counter
from functools import cached_property

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.priorities import OBSERVE
from ksched.common.accounting.states import GIVEN_UP, REJECTED
from ksched.framework.jobs.capacity import node_limit
from ksched.objects import Node, Pod
from ksched.objects.wellknown import WORKLOAD_ANNOTATION
from ksched.runs.builder import AssembledCluster
from ksched.runs.feature import Setup
from ksched.runs.jobs.books import Books
from ksched.runs.jobs.ledger import Replica
from ksched.runs.jobs.possible_nodes import PossibleNodes
from ksched.runs.jobs.run_end import SETTLE
from ksched.runs.source import Source
from ksched.runs.workloads import WorkloadClient
from ksched.sim.kernel import SECOND, Timer
from ksched.tables import PodView, compile_spec
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival


def rejects_jobs(setup: Setup) -> bool:
    """Return whether a timed replay rejects jobs. Under a policy that sets requests, those are not yet known."""
    assert setup.replay is not None and setup.scheduler is not None
    return setup.replay.get("unfit_jobs") != "wait" and not setup.scheduler.sets_requests


def without_rejected(source: Source, cluster: AssembledCluster) -> Source:
    """Move the arrivals that can never run from a timed replay to ``Source.rejected``."""
    replay = source.replay
    assert replay is not None
    demands = replay.demands() if rejects_jobs(cluster.setup) else None
    if demands is None:
        return source
    reasons = PossibleNodes(demands.trace, source, cluster).reasons(demands)
    if not reasons:
        return source
    rejected = tuple((replay.part(slice(at, at + 1))[0], f"{REJECTED}: {reasons[at]}") for at in sorted(reasons))
    return source._replace(replay=replay.without(reasons), rejected=rejected)


class LateRejections:
    """Gives up a waiting job when the last node that fits it has left, or when it does not fit a cluster at rest."""

    def __init__(self, source: Source, cluster: AssembledCluster, books: Books, client: WorkloadClient) -> None:
        self._source = source
        self._cluster = cluster
        self._kernel = cluster.kernel
        self._ledger = books.ledger
        self._end = books.end
        self._client = client
        self._doubtful: dict[str, None] = {}
        """The workloads that are tested at the end of this instant."""
        self._has_lost_nodes = False
        self._idle_check: Timer | None = None
        options = cluster.setup.options
        self._lag_ns = SETTLE if options.has_latencies else 0
        """How long after an arrival or the end of a pod the scheduler's view is certain to be current."""
        self._recovery_ns = SETTLE if options.has_faults else self._lag_ns
        """The same after an awaited change, such as a repair."""
        cluster.api.observe(Node, self._node_changed)
        level = cluster.scheduler.jobs
        if level is not None and level.planner.allocates:  # otherwise no job waits for another
            self._planner = level.planner
            books.ledger.on_vacated.append(self._pod_left)
            books.ledger.on_submitted.append(self._job_arrived)

    # -- nodes that leave -----------------------------------------------------------------------------------

    @cached_property
    def _nodes(self) -> PossibleNodes:
        return PossibleNodes(self._cluster.setup.trace(), self._source, self._cluster)

    def _node_changed(self, event: WatchEvent) -> None:
        if event.type != DELETED or not self._nodes.remove(event.object.name, self._kernel.now):
            return
        if not self._has_lost_nodes:
            self._has_lost_nodes = True
            self._cluster.pod_observers.added.append(self._pod_added)
            self._ledger.on_closed.append(self._replica_closed)
        for attempt in self._ledger.attempts.values():
            if not attempt.node:
                self._pod_added(attempt.pod)

    def _pod_added(self, pod: Pod, t_us: int = 0) -> None:
        self._doubt(pod.metadata.annotations.get(WORKLOAD_ANNOTATION, ""))

    def _replica_closed(self, arrival: Arrival) -> None:
        """Test the rest of a gang, which is not given up while a member runs."""
        gang = self._ledger.gang_of(arrival)
        if gang is not None and gang.members:
            member = next(iter(gang.members.values()))
            self._doubt(member.arrival.workload)

    def _doubt(self, workload: str) -> None:
        if not self._doubtful:
            self._kernel.call_later(0, self._test_doubtful, priority=OBSERVE)
        self._doubtful[workload] = None

    def _test_doubtful(self) -> None:
        workloads, self._doubtful = self._doubtful, {}
        for replicas in filter(None, map(self._waiting_job, workloads)):
            first = replicas[0]
            assert first.attempt is not None
            specs = Counter(compile_spec(pods_of(replica.arrival.objects[0]).spec) for replica in replicas)
            members = tuple(self._nodes.members(info, pods) for info, pods in specs.items())
            quorum = 1 if first.gang is None else first.gang.quorum
            if reason := self._nodes.reason(members, quorum, node_limit(PodView(first.attempt.pod))):
                self._give_up(replicas, reason)

    # -- a cluster at rest ----------------------------------------------------------------------------------

    def _pod_left(self, node: str) -> None:
        if not self._end.makes_progress():
            self._check_at(self._kernel.now + self._lag_ns)

    def _job_arrived(self, arrival: Arrival) -> None:
        if self._idle_check is None or not self._idle_check.pending:
            self._pod_left("")

    def _check_at(self, time_ns: int) -> None:
        if self._idle_check is not None:
            self._idle_check.cancel()
        self._idle_check = self._kernel.call_at(time_ns, self._check_idle, priority=OBSERVE)

    def _check_idle(self) -> None:
        if self._end.makes_progress():
            return
        for job in [row.job for row in self._planner.store.rows if row.waits]:
            pod = next(iter(job.pods.values()), job.template)  # the template's own workload may have ended
            replicas = self._waiting_job(pod.workload)
            if not replicas or (reason := self._planner.obstacle(job)) is None:
                continue
            recovered_ns = self._end.awaited_change() + 1 + self._recovery_ns
            rested_ns = max(recovered_ns, replicas[0].submitted_ns + self._lag_ns)
            if rested_ns > self._kernel.now:
                self._check_at(max(rested_ns, self._kernel.now + SECOND))
                return
            self._give_up(replicas, f"in the idle cluster, {reason}")

    # -- both -----------------------------------------------------------------------------------------------

    def _waiting_job(self, workload: str) -> list[Replica]:
        """List the open replicas of a workload, or of its gang, if all have a pod that waits. A service has none."""
        replicas = self._ledger.replicas_of(workload)
        if replicas and replicas[0].gang is not None:
            replicas = list(replicas[0].gang.members.values())
        is_job = all(one.arrival.run_ns[0] is not None and one.arrival.delete_ns is None for one in replicas)
        waits = all(one.active is not None and not one.active.node for one in replicas)
        return replicas if is_job and waits else []

    def _give_up(self, replicas: list[Replica], reason: str) -> None:
        arrivals = {id(replica.arrival): replica.arrival for replica in replicas}
        has_waited = replicas[0].submitted_ns < self._kernel.now
        for replica in replicas:
            self._ledger.give_up(replica, f"{GIVEN_UP if has_waited else REJECTED}: {reason}")
        for arrival in arrivals.values():
            self._client.withdraw(arrival)
        self._ledger.notify()

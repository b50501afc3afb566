"""Kueue: workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from itertools import chain

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.workloads import Workloads
from ksched.objects import Job
from ksched.objects.daemons import belongs_to_node
from ksched.objects.wellknown import DEFAULT_NAMESPACE, WORKLOAD_ANNOTATION
from ksched.tables import NodeTable, NodeView, PodView
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.flavors import on_node, pod_set_of
from ksched_plugins.shares.handover import Handover
from ksched_plugins.shares.kueue_job import KueueJob
from ksched_plugins.shares.kueue_manifests import KueueObjects
from ksched_plugins.shares.kueue_spec import KueueArgs, cluster_queues
from ksched_plugins.shares.kueue_submissions import Key, Submission, Submissions, resource_names, size_of
from ksched_plugins.shares.kueue_topology import TopologyAssignments
from ksched_plugins.shares.lenders import Lenders
from ksched_plugins.shares.pods_ready import PodsReady
from ksched_plugins.shares.quota import PodSet, Workload, upper_limits

_OWNER_PATIENCE_S = 5
"""How long a pod waits for its owner to be seen, which may name a queue."""


class Kueue:
    """Workloads start when their queue has quota for all of their pods; idle quota is lent, and reclaimed.

    Source: Kueue (kubernetes-sigs/kueue): ClusterQueues, flavors, cohorts, preemption, fair sharing, topology
    Claimed: tenants get what they are entitled to, and what others leave idle
    Use: filter: [Kueue], args: {Kueue: {quotaCheckStrategy: IgnoreUndeclared, localQueues: {"*": all}, clusterQueues:
        {all: {resourceGroups: [{flavors: [{resources: [{name: cpu, nominalQuota: 64}]}]}]}}}}
    """

    name = "Kueue"
    Args = KueueArgs
    job_stage = "admit"
    saves_work = False
    has_quotas = True  # which count only the submitted pods, so elastic jobs get no others
    restricts_nodes = True

    def __init__(self, args: KueueArgs) -> None:
        objects = KueueObjects(args)
        shared = {name: spec.resource_groups for name, spec in objects.cohorts.items()}
        from_manifests = objects.cluster_queues.keys() - args.cluster_queues.keys()
        self._queues = cluster_queues(objects.cluster_queues, shared, objects.flavors, from_manifests)
        self._has_node_labels = any(flavor.labels for flavor in objects.flavors.values())
        self._preempts = any({queue.within_queue, queue.reclaim} != {"Never"} for queue in self._queues.values())
        self._nodes: NodeTable | None = None
        self._submissions = Submissions(args, objects, self._queues)
        strategies = args.fair_sharing.preemption_strategies if args.fair_sharing is not None else None
        self._admission = Admission(self._queues.values(), strategies)
        self._handover = Handover(args.handover_seconds)
        self._pods_ready = PodsReady(args.wait_for_pods_ready)
        self._lenders = Lenders(objects, self._queues)
        self._jobs: dict[str, KueueJob] = {}
        """By the name of the workload."""
        self._awaits_topology = objects.has_topology
        """Whether the first plan has yet to show if there is a topology policy."""
        self._topology: TopologyAssignments | None = None
        self._job_of: dict[str, KueueJob] = {}
        """By uid of the pod."""
        self._of_row: dict[int, dict[str, None]] = {}
        """The uids in ``_job_of``, by the id of their row."""
        self._gone: dict[str, None] = {}
        """The uids of pods that are gone, and whose quota has yet to be released or passed on."""
        self._open: dict[Key, KueueJob] = {}
        """The jobs that are not admitted: new pods join them."""
        self._of_owner: dict[str | None, KueueJob] = {}
        """The latest job of each owner, by its uid."""
        self._undecided: set[int] = set()
        """The ids of rows whose obstacle may be removed by a change to another object."""
        self._created: dict[Key, int] = {}
        """Numbers the workloads in arrival order; one that was preempted keeps its own."""
        self._now_s = 0.0
        self._arrivals = 0
        self._additions = 0
        """Numbers the workloads of pods that arrived after their job was admitted."""
        self._changed = False
        """Whether there may be something to admit."""
        self.named_owners = [(args.local_queue_from or "owner", name) for name in args.local_queues if name != "*"]

    def connect_workloads(self, workloads: Workloads) -> None:
        """Watch the Jobs and other workloads whose labels name a queue."""
        self._submissions.connect(workloads)

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Hold each job at the number of its pods that have quota, and suspend those whose quota is reclaimed."""
        self._now_s, self._nodes = plan.now_s, plan.capacity.table
        granted, reasons = plan.memory("pods with quota"), plan.memory("reason")
        if self._awaits_topology:
            self._topology = self._admission.topology = TopologyAssignments.of(plan, self._jobs, self._queues.values())
            self._awaits_topology, self._submissions.uses_topology = False, self._topology is not None
        if self._lenders.advance(plan.now_s):
            for job in self._open.values():
                self._enqueue(job)
                self._undecided.update(job.pods.values())
            self._retry_all()
        plan.wake_at(self._lenders.next_change_s)
        self._replace_lost(jobs)
        self._release(jobs)
        rows = jobs.changed.tolist() + self._follow_owners(plan, jobs)
        if self._undecided:
            rows += jobs.rows_of(sorted(self._undecided)).tolist()
            self._undecided.clear()
        self._charge_running(jobs, rows)
        for row in rows:
            self._submit(jobs, row)
        rows += self._refill_groups(jobs)
        rows += self._follow_nodes(plan, jobs, rows)
        rows += self._evict_unready(plan, jobs, rows)
        known = len(rows)
        while self._changed:
            self._changed = False
            rows += self._admit(plan, jobs)
            rows += self._follow_nodes(plan, jobs, [])
        if self._topology is not None:
            rows += self._topology.apply()
        self._observe_readiness(jobs, self._workloads_in(jobs, rows[known:]))
        plan.wake_at(self._pods_ready.next_due_s)
        for row in dict.fromkeys(rows):
            problems = [self._problem(plan, jobs, row, pod) for pod in jobs.members(row)]
            granted[row] = problems.count(None)
            if self._has_node_labels:
                self._restrict(plan, jobs, row)
            reason = next(filter(None, problems), "waiting for more of its pods")
            reasons[row] = plan.reason_number(reason)
        if (due_s := self._handover.next_due_s(plan.now_s)) is not None:
            plan.wake_at(due_s)
        while self._submissions.warnings:
            plan.warn(self._submissions.warnings.popitem()[0])
        if self._submissions.topology_request and not plan.has_domains:
            plan.warn(f"{self._submissions.topology_request} has no effect without the plugin TopologyAware")
        elif self._submissions.topology_request and self._topology is None and self._preempts:
            plan.warn("preemption frees quota, but no topology domain: give the ResourceFlavors a topologyName")
        limited = (granted < jobs.max_size).nonzero()[0]
        if len(limited):
            plan.hold_for(limited, reasons[limited].astype(np.intp), granted[limited].astype(np.intp))

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Let the next plan release the pod's quota."""
        if pod.uid in self._job_of:
            self._gone[pod.uid] = None

    # -- workloads ------------------------------------------------------------------------------------------

    def _keeps_quota(self, uid: str) -> bool:
        """Return whether the workload of a lost pod holds its quota for a replacement."""
        job = self._job_of.get(uid)
        if job is None or not job.has_quota:
            return False
        return self._submissions.will_be_replaced(job.key, uid) or self._submissions.groups.holds_quota(job.key, uid)

    def _replace_lost(self, jobs: JobTable) -> None:
        """Give the quota of lost pods to their replacements. A pod on a dead node may not be gone by then."""
        for row in jobs.changed.tolist():
            for pod in jobs.members(row):
                for uid in filter(self._keeps_quota, self._submissions.predecessors(pod)):
                    if pod.uid in self._job_of:
                        self._leave(self._job_of[uid], uid)
                    else:
                        self._replace(uid, pod, jobs.id.item(row))

    def _refill_groups(self, jobs: JobTable) -> list[int]:
        """Give the quota of a group's lost pods to its waiting pods of the same shape, and return their rows."""
        rows = []
        for lost in list(self._gone):
            job = self._job_of[lost]
            waiting = self._open.get(job.key)
            if waiting is None or not job.has_quota or not self._submissions.groups.holds_quota(job.key, lost):
                continue
            requests = job.pod_sets[lost].requests
            uid = next((uid for uid, pod_set in waiting.pod_sets.items() if pod_set.requests == requests), None)
            if uid is None:
                continue
            rows += waiting.rows(jobs)
            replacement = waiting.views[uid]
            row_id = waiting.pods[uid]
            self._leave(waiting, uid)
            self._replace(lost, replacement, row_id)
            self._created[job.key] = job.workload.created  # the group keeps its position
        return rows

    def _replace(self, uid: str, replacement: PodView, row_id: int) -> None:
        job = self._job_of[uid]
        job.pod_sets[replacement.uid] = job.pod_sets.pop(uid)
        self._track(job, replacement, row_id)
        self._untrack(job, uid)

    def _release(self, jobs: JobTable) -> None:
        """Release the quota of pods that are gone. A job that migrates or replaces them keeps its quota."""
        ids = {self._job_of[uid].pods[uid] for uid in self._gone}
        rows = dict.fromkeys(jobs.changed.tolist() + (jobs.rows_of(sorted(ids)).tolist() if ids else []))
        awaited = {uid for row in rows if jobs.running[row] for uid in self._pass_on(jobs, row)}
        for uid in [uid for uid in self._gone if uid not in awaited and not self._keeps_quota(uid)]:
            job = self._job_of[uid]
            if job.has_quota and self._handover.delays_release(uid, job.queue, self._now_s):
                continue
            if not job.workload.evicted:
                self._demand_changed()
            self._leave(job, uid)
        for name in self._handover.due_retries(self._now_s):
            self._admission.released(self._queues[name])
            self._changed = True

    def _demand_changed(self) -> None:
        self._admission.demand_changed()
        self._pods_ready.demand_changed(self._now_s)

    def _retry_all(self) -> None:
        self._changed = True
        for queue in self._queues.values():
            self._admission.released(queue)

    def _retry_after(self, job: KueueJob) -> None:
        """Retry the workloads that could use the quota that a job has released. A preemptor waits for no batch."""
        if job.workload.evicted or not self._handover.delays_retry(job.queue, self._now_s):
            self._admission.released(job.queue)

    def _pass_on(self, jobs: JobTable, row: int) -> list[str]:
        """Give the quota of a row's stopped pods to their replacements; return the uids of those without one yet."""
        row_id, members = jobs.id.item(row), {pod.uid: pod for pod in jobs.members(row)}
        charged = [uid for uid in self._of_row.get(row_id, ()) if self._job_of[uid].has_quota]
        stopped = [uid for uid in charged if uid not in members and self._job_of[uid].owner is None]
        del stopped[max(jobs.size.item(row) - sum(uid in members for uid in charged), 0) :]
        for pod in members.values():
            pending = self._job_of.get(pod.uid)
            if not stopped or (pending is not None and pending.is_admitted):
                continue
            if pending is not None:
                self._leave(pending, pod.uid)
            requests = self._submissions.pod_set(pod, self._job_of[stopped[0]].queue).requests
            old = min(stopped, key=lambda uid: self._job_of[uid].pod_sets[uid].requests != requests)
            stopped.remove(old)
            self._replace(old, pod, row_id)
        return stopped

    def _follow_owners(self, plan: JobPlan, jobs: JobTable) -> list[int]:
        """Release the quota that owners no longer need. One that needs more is stopped and waits again, as in Kueue."""
        resized, self._submissions.resized = self._submissions.resized, {}
        rows: list[int] = []
        for uid, size in resized.items():
            job = self._of_owner.get(uid)
            if job is None or job.workload.evicted:
                continue
            rows += job.rows(jobs)
            if not size:
                self._drop(job)
            elif job.is_admitted and size > job.size:
                job.workload.evicted = True
                self._stop(plan, jobs, job, "it needs quota for more pods")
            else:
                self._resize(job, job.owned, size - job.size)
        return rows

    def _charge_running(self, jobs: JobTable, rows: list[int]) -> None:
        """Charge the pods that had a node before this scheduler saw them."""
        charged: dict[KueueJob, None] = {}
        for row in rows:
            for pod in jobs.members(row) if jobs.running[row] else ():
                if not pod.info.spec.node_name or pod.uid in self._job_of:
                    continue
                if WORKLOAD_ANNOTATION in pod.annotations and belongs_to_node(
                    pod.pod
                ):  # a replay adds these with their node
                    continue
                if self._awaits_owner(jobs, row, pod):
                    self._undecided.add(jobs.id.item(row))
                elif (submission := self._submissions.of(pod)) is not None and submission.queue is not None:
                    charged[self._join(pod, jobs.id.item(row), submission)] = None
        for job in charged:
            if not job.is_admitted:
                self._admission.charge(job.queue, job.workload)
                job.is_admitted = True
                del self._open[job.key]

    def _submit(self, jobs: JobTable, row: int) -> None:
        """Let the pods of a row wait for quota if they have a quorum. Those of a preempted workload wait again."""
        pods = jobs.members(row)
        has_quorum = len(pods) >= jobs.min_size[row]
        stays = has_quorum or jobs.running[row] or jobs.stalled[row] or self._awaits_replacements(pods)
        for pod in pods:
            job = self._job_of.get(pod.uid)
            if job is not None and job.owner is not None and job.workload.evicted and pod.info.spec.node_name:
                continue  # it holds its quota until it is gone
            if job is not None and (job.workload.evicted or not stays):
                self._leave(job, pod.uid)
            if (
                not has_quorum
                or pod.uid in self._job_of
                or pod.info.spec.node_name
                or self._awaits_owner(jobs, row, pod)
            ):
                continue
            submission = self._submissions.of(pod)
            if submission is not None and submission.problem is None:
                self._join(pod, jobs.id.item(row), submission)

    def _awaits_replacements(self, pods: Sequence[PodView]) -> bool:
        """Return whether the workload of some pods holds quota for others that were lost."""
        own = {self._job_of[pod.uid] for pod in pods if pod.uid in self._job_of}
        return any(self._keeps_quota(uid) for job in own for uid in job.pods)

    def _awaits_owner(self, jobs: JobTable, row: int, pod: PodView) -> bool:
        return self._submissions.unknown_owner(pod) is not None and self._now_s < _end_of_patience(jobs, row)

    def _join(self, pod: PodView, row_id: int, submission: Submission) -> KueueJob:
        """Add a pod to the workload of its owner, or else to the pending workload of its job."""
        if submission.owner is None:
            job = self._open.get(submission.key)
        elif (job := self._of_owner.get(submission.owner.metadata.uid)) is not None and job.workload.evicted:
            job = None
        job = job or self._create(pod, submission)
        self._track(job, pod, row_id)
        if job.owner is None:
            job.pod_sets[pod.uid] = self._pod_set(pod, job)
            self._resize(job, job.pod_sets[pod.uid], 1)
        return job

    def _create(self, pod: PodView, submission: Submission) -> KueueJob:
        key, queue, priority, _, owner, min_pods, local_queue = submission
        assert queue is not None
        if key not in self._created:
            self._created[key] = self._arrivals = self._arrivals + 1
            self._demand_changed()
        name = _name_of(key)
        if name in self._jobs:  # pods arriving after admission form a separate workload
            self._additions += 1
            name, min_pods = f"{name}+{self._additions}", 1
        workload = Workload(name, {}, priority, self._created[key], preemptible=pod.preemptible)
        job = KueueJob(key, queue, workload, min_pods=min_pods, local_queue=local_queue)
        self._open[key] = self._jobs[name] = job
        if owner is not None:
            job.owner, job.min_pods = owner, 0
            job.owned = self._pod_set(pod, job)
            self._of_owner[owner.metadata.uid] = job
            self._resize(job, job.owned, size_of(owner))
        return job

    def _track(self, job: KueueJob, pod: PodView, row_id: int) -> None:
        job.pods[pod.uid], job.views[pod.uid], self._job_of[pod.uid] = row_id, pod, job
        self._of_row.setdefault(row_id, {})[pod.uid] = None
        self._touch(job)

    def _touch(self, job: KueueJob) -> None:
        if self._topology is not None:
            self._topology.touch(job)
            self._admission.reshape(job.queue, job.workload)

    def _untrack(self, job: KueueJob, uid: str) -> None:
        row_id = job.pods.pop(uid)
        del self._job_of[uid], self._of_row[row_id][uid], job.views[uid]
        self._touch(job)
        self._gone.pop(uid, None)
        self._handover.forget(uid)
        if not self._of_row[row_id]:
            del self._of_row[row_id]

    def _leave(self, job: KueueJob, uid: str) -> None:
        self._untrack(job, uid)
        if job.owner is None:
            self._resize(job, job.pod_sets.pop(uid), -1)
        if not job.pods and (job.owner is None or job.workload.evicted):
            self._drop(job)

    def _drop(self, job: KueueJob) -> None:
        for uid in list(job.pods):
            self._untrack(job, uid)
        del self._jobs[job.workload.name]
        self._touch(job)
        if job.owner is not None and self._of_owner.get(job.owner.metadata.uid) is job:
            del self._of_owner[job.owner.metadata.uid]
        has_ended = not job.workload.evicted and self._open.get(job.key, job) is job
        if has_ended:
            self._created.pop(job.key, None)
        self._pods_ready.forget(job, has_ended=has_ended)
        self._changed = True
        if job.is_admitted:
            job.queue.release(job.workload)
            self._retry_after(job)
        else:
            self._admission.remove(job.queue, job.workload)
            del self._open[job.key]

    def _resize(self, job: KueueJob, pod_set: PodSet, pods: int) -> None:
        """Add the requests of some pods to a workload, or subtract them if ``pods`` is negative."""
        self._changed = True
        job.size += pods
        self._touch(job)
        requests = job.workload.resize(pod_set, pods)
        if job.is_admitted:
            job.queue.add(requests, pods)
            self._retry_after(job)
        else:
            self._enqueue(job)

    def _enqueue(self, job: KueueJob) -> None:
        """Let a pending workload compete for quota only if it has all its pods, and nothing holds it back."""
        self._admission.remove(job.queue, job.workload)
        if job.size >= job.min_pods and not self._hold(job):
            self._admission.add(job.queue, job.workload)

    def _hold(self, job: KueueJob) -> str | None:
        """Return why a workload may not ask for quota: its queues do not exist, or it has to back off."""
        return self._lenders.obstacle(job.local_queue, job.queue) or self._pods_ready.obstacle(job.key)

    def _stop(self, plan: JobPlan, jobs: JobTable, job: KueueJob, reason: str, preemptor: int | None = None) -> None:
        """Stop an evicted workload. A Job is suspended, so that its pods do not count toward its backoffLimit."""
        if job.owner is not None and not job.pods:
            self._drop(job)
        elif isinstance(job.owner, Job):
            self._submissions.set_suspended(job.owner, True)
        else:
            plan.suspend(job.rows(jobs), reason, preemptor=preemptor)
            for uid in [uid for uid in job.pods if uid in self._gone]:  # it was migrating, or had lost them
                self._leave(job, uid)

    def _evict(self, plan: JobPlan, jobs: JobTable, job: KueueJob, reason: str) -> list[int]:
        """Take a workload's quota, let it wait again, and return its rows."""
        job.workload.evicted = True
        rows = job.rows(jobs)
        self._stop(plan, jobs, job, reason)
        for row in rows:
            self._submit(jobs, row)
        return rows

    def _workloads_in(self, jobs: JobTable, rows: list[int]) -> list[KueueJob]:
        uids = (uid for row in rows for uid in self._of_row.get(jobs.id.item(row), ()))
        return list(dict.fromkeys(self._job_of[uid] for uid in uids))

    def _observe_readiness(self, jobs: JobTable, workloads: list[KueueJob]) -> None:
        """Note which workloads are ready. Without an owner that reports it, a pod is ready once it has a node."""
        for job in workloads:
            if not job.has_quota:
                is_ready = False
            elif job.owner is not None:
                is_ready = self._submissions.is_ready(job.owner)
            else:
                is_ready = jobs.size[job.rows(jobs)].sum() >= min(job.min_pods, job.size)
            self._pods_ready.observe(job, is_ready, self._now_s)

    def _evict_unready(self, plan: JobPlan, jobs: JobTable, rows: list[int]) -> list[int]:
        """Evict the workloads that are not ready in time, requeue earlier ones, and return the rows of both."""
        owners, self._submissions.changed_readiness = self._submissions.changed_readiness, {}
        changed = [self._of_owner[uid] for uid in owners if uid in self._of_owner]
        changed += [self._job_of[uid] for uid in self._gone]
        changed += self._workloads_in(jobs, rows)
        self._observe_readiness(jobs, changed + self._pods_ready.overdue(self._now_s))
        affected: list[int] = []
        for job in self._pods_ready.overdue(self._now_s):
            self._pods_ready.back_off(job, self._now_s)
            if self._pods_ready.strategy.timestamp == "Eviction":
                self._created[job.key] = self._arrivals = self._arrivals + 1
            affected += self._evict(plan, jobs, job, "its pods did not get ready in time (waitForPodsReady)")
        for key in self._pods_ready.requeued(self._now_s):
            if key in self._open:
                self._enqueue(self._open[key])
                self._changed = True
                affected += self._open[key].rows(jobs)
        return affected

    def _follow_nodes(self, plan: JobPlan, jobs: JobTable, rows: list[int]) -> list[int]:
        """Update the topology assignments, and return the rows of workloads that lost theirs and wait again."""
        if self._topology is None:
            return []
        for job in self._workloads_in(jobs, rows):
            self._touch(job)
        changed: list[int] = []
        while lost := self._topology.update(plan, jobs):
            for job in lost:
                changed += self._evict(plan, jobs, job, "the nodes assigned to it are no longer free")
        if self._topology.has_more_capacity():
            self._retry_all()
        return changed

    def _admit(self, plan: JobPlan, jobs: JobTable) -> list[int]:
        """Run admission, and return the rows whose quota has changed."""
        with nullcontext() if self._topology is None else self._topology.following_quota():
            admitted, preempting = self._admission.run()
        changed: list[int] = []
        for job in (self._jobs[workload.name] for workload in admitted):
            job.is_admitted = True
            del self._open[job.key]
            changed += job.rows(jobs)
        for job, targets in [(self._jobs[name], targets) for name, targets in preempting.items()]:
            for target in targets:
                if job.is_admitted:  # it got quota in a later cycle
                    target.workload.evicted, self._changed = False, True
                else:
                    victim = self._jobs[target.workload.name]
                    preemptor = next(iter(job.rows(jobs)), None)
                    changed += victim.rows(jobs)
                    reason = f"preempted for the quota of {job.workload.name} ({target.reason})"
                    self._stop(plan, jobs, victim, reason, preemptor)
        for row in changed:
            if not (jobs.running[row] or jobs.stalled[row]):  # nothing has to be stopped first
                self._submit(jobs, row)
        return changed

    # -- quotas ---------------------------------------------------------------------------------------------

    def queue_of(self, pod: PodView) -> str | None:
        """Return the name of the ClusterQueue whose quota a pod needs."""
        submission = self._submissions.of(pod)
        return None if submission is None or submission.queue is None else submission.queue.name

    def limits(self, resource: str) -> Iterator[tuple[str, list[str], int]]:
        """Yield the limits of a resource, against which reports check all policies."""
        return upper_limits(self._queues.values(), resource)

    def _pod_set(self, pod: PodView, job: KueueJob) -> PodSet:
        """Return a pod's requests and usable flavors. A pod that has a node can use only the flavors of that node."""
        pod_set, nodes = self._submissions.pod_set(pod, job.queue), self._nodes
        if not all(pod_set.flavors):  # it runs already, although no flavor suits it
            pod_set = pod_set_of(job.queue, dict(chain.from_iterable(pod_set.requests)), None)
        if nodes is None or not self._has_node_labels:
            return pod_set
        name = pod.info.spec.node_name or (nodes.node_of(pod.uid) if job.owner is None else None)
        row = nodes.index.get(name or "")
        return pod_set if row is None else on_node(pod_set, nodes.nodes[row].metadata.labels)

    def _restrict(self, plan: JobPlan, jobs: JobTable, row: int) -> None:
        """Keep the admitted pods of a row on the nodes of their flavors."""
        labels = {}
        for pod in jobs.members(row):
            job = self._job_of.get(pod.uid)
            if job is not None and job.is_admitted:
                flavors = job.workload.flavors[job.pod_sets.get(pod.uid, job.owned)]
                labels[pod.uid] = [label for flavor in flavors for label in flavor.labels.items()]
        plan.require_labels(row, labels)

    def _obstacle(self, plan: JobPlan, jobs: JobTable, row: int, pod: PodView) -> str | None:
        """Return why a pod without a workload cannot get quota; None if it needs none."""
        if owner := self._submissions.unknown_owner(pod):
            if self._awaits_owner(jobs, row, pod):
                plan.wake_at(_end_of_patience(jobs, row))
                self._undecided.add(jobs.id.item(row))
                return f"waiting to see whether {owner} names a queue"
            plan.warn(f"cannot read {owner}, so a queue in its labels does not apply to its pods")
        submission = self._submissions.of(pod)
        if submission is None or submission.problem is None:
            return None
        plan.warn(submission.problem)
        if WORKLOAD_ANNOTATION not in pod.annotations:
            self._undecided.add(jobs.id.item(row))
        return submission.problem

    def _problem(self, plan: JobPlan, jobs: JobTable, row: int, pod: PodView) -> str | None:
        """Return why a pod may not start, or None if it may."""
        job = self._job_of.get(pod.uid)
        if job is None:
            return self._obstacle(plan, jobs, row, pod)
        if not job.is_admitted and job.size < job.min_pods:
            return f"waiting for all {job.min_pods} pods of its pod group"
        topology = None if job.workload.evicted else self._topology
        if job.has_quota:
            return None if topology is None else topology.pod_obstacle(job, pod)
        if hold := self._hold(job):
            return hold
        if topology is not None and (obstacle := topology.lasting_obstacle(job)):
            plan.warn(f"jobs get no quota, and cause no scale-up: {obstacle}")
            return obstacle
        if short := [r for r, amount in job.workload.requests.items() if amount > job.queue.available(r)]:
            return f"ClusterQueue {job.queue.name} has too little free quota of {resource_names(short)}"
        return (topology and topology.present_obstacle(job)) or f"ClusterQueue {job.queue.name}: others come first"


def _name_of(key: Key) -> str:
    """Return the workload's name, with its namespace unless that is the default one."""
    namespace, name = key
    return name if namespace == DEFAULT_NAMESPACE else f"{namespace}/{name}"


def _end_of_patience(jobs: JobTable, row: int) -> float:
    return float(jobs.submit_s[row]) + _OWNER_PATIENCE_S

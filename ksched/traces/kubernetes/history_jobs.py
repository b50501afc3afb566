"""Turn the pods and submissions of a history into the jobs that users submitted.

- A job is a Kueue Workload, else a PodGroup, else the controller of some pods, else a pod. It arrives with its pods
  when the first of these objects is created. Pods beyond its size, as in a scale-up, arrive when they did.
- A PodGroup's ``minMember`` pods are a gang. So are the pods that Kueue admits together, unless they ran apart.
- What Kueue did is undone: a job's pods do not keep the node labels of the flavor that it got.
- A job that was never admitted gets pods from its templates.
"""

from __future__ import annotations

import json
import math
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter

from ksched.common import limits, nouns
from ksched.objects.kueue_labels import PRIORITY_CLASS, QUEUE_NAME, SOURCE_NAMESPACE, WORKLOAD_PRIORITY
from ksched.traces.kubernetes.attempts import INTERRUPTED, ObservedPod, attempts_of, replicas_of
from ksched.traces.kubernetes.cluster_record import NODE_BOUND, ClusterRecord, RecordedJob, RecordedPod
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.kubernetes.queueing_kinds import KUEUE_WORKLOAD
from ksched.traces.kubernetes.reduction import at, canonical, has_restricting_volumes
from ksched.traces.kubernetes.states import RESOLUTION_S, as_member
from ksched.traces.kubernetes.submissions import Chain, Links, Reference, Submission, Submissions

_NAMED = 3
_SUSPENDED = "Suspended"
_WARNINGS = {
    "never-admitted": "{} never got admitted ({}). The run time of such a job is unknown: if a replay starts it, "
    "it runs until it was deleted, or else for as long as it had waited",
    "no-pods": "{} got no pods in the history ({}), and cannot be replayed",
    "unknown-queue-wait": "the Workloads or PodGroups of {} are missing ({}), so they arrive with their first pods, "
    "without the wait before; record or audit these kinds too",
    "resumed-jobs": "{} finished sooner after an interruption than they had run before it ({}), probably from "
    "checkpoints. A replay takes the longest attempt for the run time, which is too short",
}

Attempts = list[RecordedPod]
"""The rows of one replica."""


@dataclass(slots=True)
class _Job:
    """The pods and submissions of one job."""

    namespace: str
    root: Reference
    pods: list[ObservedPod] = field(default_factory=list)
    submissions: dict[Submission, None] = field(default_factory=dict)

    def latest(self, kind: str) -> Submission | None:
        """Return its newest submission of a kind. Kueue replaces the Workload of a job that is edited."""
        of_kind = (submission for submission in self.submissions if submission.reference.kind == kind)
        return max(of_kind, key=attrgetter("created"), default=None)

    @property
    def created(self) -> float:
        """When the first of its objects was created."""
        return min([submission.created for submission in self.submissions] + [pod.created for pod in self.pods[:1]])

    @property
    def request(self) -> Submission | None:
        """The submission that says most about it."""
        return self.latest(KUEUE_WORKLOAD.kind) or self.latest("Job") or self.latest("PodGroup")

    @property
    def size(self) -> int | None:
        """The number of pods that it runs at a time, if that is known."""
        if workload := self.latest(KUEUE_WORKLOAD.kind):
            return workload.size
        # By name, since a JobSet that restarts creates its Jobs again.
        jobs = {one.reference.name: one.size or 0 for one in self.submissions if one.reference.is_batch_job}
        return max(sum(jobs.values()), self.quorum or 0) or None

    @property
    def quorum(self) -> int | None:
        """The number of pods that it declares to need together."""
        if group := self.latest("PodGroup"):
            return group.size
        return self.pods[0].links.quorum if self.pods else None


class HistoryJobs:
    """Replaces the pods of a ``record`` by the attempts of jobs. The history begins at ``begin``."""

    def __init__(self, record: ClusterRecord, submissions: Submissions, begin: float) -> None:
        self._record = record
        self._submissions = submissions
        self._begin = begin
        self._names: Counter[tuple[str, str]] = Counter()
        self._warned: defaultdict[str, list[str]] = defaultdict(list)
        flavors = record.objects.every("ResourceFlavor")
        self._flavor_labels = {pair for flavor in flavors for pair in (at(flavor, "spec.nodeLabels") or {}).items()}

    def convert(self, pods: Sequence[ObservedPod]) -> None:
        """Set the record's pods, in the order of their submission, and warn of what is uncertain."""
        rows: list[tuple[tuple[float, bool, bool, float], RecordedPod]] = []
        for job in sorted(self._jobs(pods), key=attrgetter("created")):
            for created, attempts in self._replicas(job):
                number = len(rows)
                for row in attempts:
                    row.replica = number
                    row.is_older = created < self._begin
                    rows.append((self._order(row, created), row))
        rows.sort(key=lambda pair: pair[0])
        self._record.pods = [row for _, row in rows]
        for kind, names in self._warned.items():
            text = _WARNINGS[kind].format(nouns.count(len(names), "job", ","), nouns.first_of(names, _NAMED))
            self._record.warn(kind, text, count=len(names), names=names)

    def _order(self, row: RecordedPod, created: float) -> tuple[float, bool, bool, float]:
        """Submit the initial pods that were running first, and of those the ones that few nodes may suit."""
        if created >= self._begin or row.submit > self._begin:
            return row.submit, True, True, row.submit
        if row.start != row.submit:
            return row.submit, True, True, created
        is_free = row.spec.keys().isdisjoint(("nodeSelector", "affinity")) and not has_restricting_volumes(row.spec)
        return row.submit, False, is_free, created

    # -- which job ----------------------------------------------------------------------------------------------

    def _jobs(self, pods: Sequence[ObservedPod]) -> Iterator[_Job]:
        jobs: dict[tuple[str, str, str, str | None], _Job] = {}
        seen: set[Submission | None] = set()

        def job_of(own: Reference, links: Links, chain: Chain) -> _Job:
            seen.update(chain)
            chain, links = _of_whole_job(chain, links)
            root = _root(chain, links) or own
            job = jobs.setdefault((links.namespace, *root[1:]), _Job(links.namespace, root))
            job.submissions |= dict.fromkeys(filter(None, chain))
            return job

        for pod in sorted(pods, key=attrgetter("created")):
            chain = self._submissions.chain(pod.links, pod.created)
            job_of(Reference("v1", "Pod", pod.row.name, pod.uid), pod.links, chain).pods.append(pod)
        for submission in self._submissions:
            if submission not in seen and (submission.ended or math.inf) > self._begin:
                links = _links_of_its_pods(submission)
                job_of(submission.reference, links, self._submissions.chain(links, submission.created))
        return (job for job in jobs.values() if job.pods or job.submissions)

    def _name(self, job: _Job) -> str:
        """Name a job. Users reuse names, so later jobs get a number."""
        name = f"{job.namespace}/{job.root.name}"
        self._names[job.root.kind, name] += 1
        count = self._names[job.root.kind, name]
        return name if count == 1 else f"{name} #{count}"

    # -- one job ------------------------------------------------------------------------------------------------

    def _replicas(self, job: _Job) -> list[tuple[float, Attempts]]:
        """Return each replica of a job, with the time at which its user asked for it."""
        if job.root.kind in NODE_BOUND:
            return [(pod.created, [pod.row]) for pod in job.pods]
        if job.root.kind in SERVICE_OWNERS and not job.submissions:
            return [(replica[0].created, attempts_of(replica)) for replica in replicas_of(job.pods, None)]
        name = self._name(job)
        if not job.pods:
            job.pods = list(self._pods_from_templates(job))
        self._warn_of_admission(job, name)
        if not job.pods:
            return []
        _explain_deletions(job)
        replicas = replicas_of(job.pods, job.size)
        times = [replica[0].created for replica in replicas]
        initial = _initial_replicas(job, times)
        times[:initial] = [job.created] * initial
        rows = [attempts_of(replica) for replica in replicas]
        for attempts, time in zip(rows, times, strict=True):
            attempts[0].submit = max(time, self._begin)
            _requeue(job, attempts)
        if joined := sum(row.run is not None and row.run > 0 for attempts in rows for row in attempts):
            self._record.changes["pods that followed each other within a job: joined, with the sum of run times"] += (
                joined
            )
        if any(map(_has_resumed, rows)) and not job.pods[0].is_service:
            self._warned["resumed-jobs"].append(name)
        facts = _facts(job, rows[:initial])
        request = job.request
        for row in (row for attempts in rows for row in attempts):
            row.job = name
            row.submitted = facts
            if request is not None:
                self._restore_request(row, request)
        return list(zip(times, rows, strict=True))

    def _warn_of_admission(self, job: _Job, name: str) -> None:
        was_admitted = any(submission.was_admitted for submission in job.submissions)
        if not job.pods:
            if math.isfinite(job.created) and (not was_admitted or self._begin <= job.created):
                self._warned["no-pods"].append(name)
        elif job.submissions and not was_admitted and all(pod.row.start is None for pod in job.pods):
            self._warned["never-admitted"].append(name)
            self._record.never_admitted.add(name)
        elif not job.submissions and job.quorum is None and job.root.kind in (KUEUE_WORKLOAD.kind, "PodGroup"):
            self._warned["unknown-queue-wait"].append(name)

    def _pods_from_templates(self, job: _Job) -> Iterator[ObservedPod]:
        """Yield the pods that a job would have got."""
        request = job.request
        if request is None or not request.pod_sets:
            return
        created = job.created
        owner = {"apiVersion": job.root.api_version, "kind": job.root.kind, "name": job.root.name, "controller": True}
        identity = {"name": job.root.name, "namespace": job.namespace, "ownerReferences": [owner]}
        ends = [one.ended for one in (request, job.latest("Job")) if one is not None and one.ended is not None]
        for count, text in request.pod_sets:
            limits.REPLICAS.check(count, f"{job.root.kind} {job.namespace}/{job.root.name}")
            template = json.loads(text)
            template["metadata"] = template.get("metadata", {}) | identity
            with self._record.reading_pod(job.namespace, job.root.name):
                row = self._record.add_pod(as_member(template), max(created, self._begin))
            row.state = "pending"
            if ends:
                row.end = max(min(ends), row.submit)
            for _ in range(count):
                yield ObservedPod(replace(row), None, created, 0, Links.of(template))

    def _restore_request(self, row: RecordedPod, request: Submission) -> None:
        """Take the labels of its flavor from a pod's node selector, and give it the priority of its Workload."""
        selector = row.spec.get("nodeSelector", {})
        if request.selectors is not None and request.queue:
            added = (selector.items() & self._flavor_labels).difference(request.selectors)
            if added:
                own = {key: value for key, value in selector.items() if (key, value) not in added}
                row.spec = self._record.shared_spec(row.spec | {"nodeSelector": own})
        if request.priority is not None and (request.priority_class or request.priority != row.spec.get("priority", 0)):
            metadata = json.loads(row.metadata)
            metadata.setdefault("annotations", {})[WORKLOAD_PRIORITY] = str(request.priority)
            row.metadata = sys.intern(canonical(metadata))


def _links_of_its_pods(submission: Submission) -> Links:
    """Return the links that a pod of a submission would have."""
    if submission.reference.is_batch_job:
        return submission.links._replace(owner=submission.reference)
    if submission.reference.kind == KUEUE_WORKLOAD.kind:
        return submission.links._replace(workload=submission.reference.name)
    return submission.links._replace(group=submission.reference.name)


def _of_whole_job(chain: Chain, links: Links) -> tuple[Chain, Links]:
    """Drop the submissions of single pods: Kueue and Volcano also create them for the replicas of a Deployment."""
    workload, group, job = chain
    if workload is not None and workload.links.owner is not None and workload.links.owner.kind == "Pod":
        workload = None
        links = links._replace(workload=None)
    is_service = links.owner is not None and links.owner.kind in (*SERVICE_OWNERS, *NODE_BOUND)
    if group is not None and is_service and group.size == 1:
        group = None
    return Chain(workload, group, job), links


def _root(chain: Chain, links: Links) -> Reference | None:
    """Return the object that a user created to get a pod; None if it is the pod itself."""
    owner = links.owner
    if owner is not None and owner.kind in NODE_BOUND:
        return owner
    if chain.workload is not None:
        return chain.workload.links.owner or chain.workload.reference
    if chain.group is not None:
        above = chain.group.links.owner or chain.group.reference
        return above._replace(uid=f"{above.uid}/{chain.group.reference.name}")  # one owner may have several gangs
    if owner is not None and owner.kind in SERVICE_OWNERS and not links.quorum:
        return owner
    if links.job:
        return Reference("batch/v1", "Job", links.job)
    if links.group:
        return Reference("", "PodGroup", links.group)
    if chain.job is not None and chain.job.queue and chain.job.links.owner is None:
        return owner
    if links.workload and (owner or links.quorum):
        return Reference("", KUEUE_WORKLOAD.kind, links.workload)
    return owner


def _explain_deletions(job: _Job) -> None:
    """Mark the pods that were deleted because their job was suspended, or because it was done, as those of Ray are."""
    suspensions = [time for submission in job.submissions for time in submission.suspensions]
    workload = job.latest(KUEUE_WORKLOAD.kind)
    succeeded = workload.ended if workload is not None and workload.has_succeeded else None
    for pod in job.pods:
        if not pod.was_deleted or pod.is_disrupted:
            continue
        if any(pod.created < time <= pod.stopped + RESOLUTION_S for time in suspensions):
            pod.row.disruption = _SUSPENDED
        elif pod.row.state == "killed" and succeeded is not None and succeeded <= pod.stopped + RESOLUTION_S:
            pod.row.state = "finished"


def _initial_replicas(job: _Job, created: Sequence[float]) -> int:
    """Count the replicas that a job was submitted with. Without a size, those are the ones created in one go."""
    count = min(job.size or 1, len(created))
    is_one_request = job.submissions or job.root.is_batch_job or job.root.kind in (KUEUE_WORKLOAD.kind, "PodGroup")
    if is_one_request:
        first_stop = min(pod.stopped for pod in job.pods)
        while count < len(created) and created[count] < min(created[count - 1] + RESOLUTION_S, first_stop):
            count += 1
    return count


def _requeue(job: _Job, attempts: Attempts) -> None:
    """Add the attempt that an interrupted replica waited for, without a pod, when its job or the history ended."""
    last = attempts[-1]
    if last.state not in INTERRUPTED or last.end is None or (request := job.request) is None:
        return
    if request.ended is None or last.disruption == _SUSPENDED:
        end = None if request.ended is None else max(request.ended, last.end)
        waiting = replace(last, submit=last.end, start=None, end=end, run=None, node=None, state="pending")
        waiting.attempt += 1
        waiting.measured = ()
        attempts.append(waiting)


def _has_resumed(attempts: Attempts) -> bool:
    """Return whether a replica finished in less time than an interrupted attempt had."""
    if len(attempts) == 1 or attempts[-1].state != "finished":
        return False
    runs = [row.run or (row.end or 0) - (row.start or 0) for row in attempts]
    return any(run > runs[-1] + RESOLUTION_S for run in runs)


def _facts(job: _Job, initial: Sequence[Attempts]) -> RecordedJob:
    """Describe what a job asked for, given the replicas that it was submitted with."""
    workload = job.latest(KUEUE_WORKLOAD.kind)
    queued = workload or job.latest("Job")
    group = job.latest("PodGroup")
    facts = RecordedJob(job.root.kind, queue=group.queue if group else None)
    if queued is not None and queued.queue:
        labels = {QUEUE_NAME: queued.queue, PRIORITY_CLASS: queued.priority_class, SOURCE_NAMESPACE: job.namespace}
        facts.queue = queued.queue
        facts.labels = sys.intern(",".join(f"{key}={value}" for key, value in labels.items() if value))
    is_admitted_whole = facts.labels is not None or job.root.kind in (KUEUE_WORKLOAD.kind, "PodGroup")
    if job.quorum is not None:
        facts.gang_min = max(min(job.quorum, len(initial)), 1)
    elif is_admitted_whole and not _ran_apart(initial):
        facts.gang_min = len(initial)
    facts.is_finite = bool(workload or group) and not any(pod.is_service for pod in job.pods)
    return facts


def _ran_apart(replicas: Sequence[Attempts]) -> bool:
    """Return whether a replica finished before another had started, or ran on through another's restart."""
    lasts = [attempts[-1] for attempts in replicas]
    last_start = max(attempts[0].start or math.inf for attempts in replicas)
    if any(row.state == "finished" and (row.end or math.inf) <= last_start for row in lasts):
        return True
    restart = min((attempts[1].start or math.inf for attempts in replicas if len(attempts) > 1), default=math.inf)
    return any(row.attempt == 0 and row.start is not None and (row.end or math.inf) > restart for row in lasts)

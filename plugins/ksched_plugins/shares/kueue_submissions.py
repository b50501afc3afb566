"""Decides which Kueue workload and queue a pod belongs to, from its labels and those of its owners."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ksched.framework.jobs.workloads import Workloads
from ksched.objects import PODS, Deployment, Job, KubeObject, Namespace, Pod, ReplicaSet, StatefulSet
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.kueue_labels import (
    MANAGED,
    POD_GROUP_TOTAL,
    POD_SET,
    PRIORITY_CLASS,
    QUEUE_NAME,
    SOURCE_NAMESPACE,
    WORKLOAD_PRIORITY,
    asks_for_topology,
    owner_key,
    owners_of,
    pod_group_name,
)
from ksched.objects.machinery.meta import LabelSelector, condition_of
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.wellknown import FINISHED, SUCCEEDED, WORKLOAD_ANNOTATION
from ksched.tables import Memo, PodView, SpecInfo
from ksched_plugins.shares.flavors import mismatch, pod_set_of, topology_mismatch, unusable_group, with_topology
from ksched_plugins.shares.kueue_manifests import KueueObjects
from ksched_plugins.shares.kueue_spec import KueueArgs, requests_of
from ksched_plugins.shares.owners import owner_of
from ksched_plugins.shares.quota import ClusterQueue, PodSet

Key = tuple[str, str]
"""The namespace and name of a workload."""

_DEFAULT = "default"
"""A LocalQueue or WorkloadPriorityClass of this name applies to the workloads that name none."""
_SINGLE_POD = "pod/"
"""The beginning of the name of a workload that ends with its only pod."""
_UNMODELLED = (
    "job-min-parallelism",
    "elastic-job",
    "max-exec-time-seconds",
    "prebuilt-workload-name",
    "wait-for-pods-ready",
)
"""Beginnings of the names of Kueue's labels and annotations that have no effect here."""
_RETRIABLE = "kueue.x-k8s.io/retriable-in-group"
_SERVING = "kueue.x-k8s.io/pod-group-serving"


class Submission(NamedTuple):
    """A pod's request for quota."""

    key: Key
    queue: ClusterQueue | None
    priority: int
    problem: str | None = None
    """Why it cannot be admitted, whatever quota is free."""
    owner: Job | StatefulSet | None = None
    """The workload that holds quota for all its pods, including those that do not exist yet."""
    min_pods: int = 1
    local_queue: str = ""
    """As "namespace/name", if a label names it."""


def group_key(namespace: str, group: str) -> tuple[str, str]:
    """Return the namespace and name of a group's workload."""
    return namespace, f"group/{group}"


@dataclass
class _Group:
    """The uids of a group's pods, by state."""

    existing: set[str] = field(default_factory=set)
    active: set[str] = field(default_factory=set)
    needing_quota: set[str] = field(default_factory=set)
    is_retriable: bool = True


class PodGroups:
    """Follows the pods of groups, including the finished ones that a scheduler does not see.

    Such a group of plain pods holds the quota of a failed or deleted pod for its replacement. Upstream: Finished and
    ReclaimablePods in pkg/controller/jobs/pod. There a user ends a group by deleting its Workload. There is no such
    object here, so a group also ends when all its pods are deleted.
    """

    def __init__(self) -> None:
        self._groups: dict[tuple[str, str], _Group] = {}

    def pod_changed(self, old: Pod | None, new: Pod | None) -> bool:
        """Apply a change, and return whether it may free quota."""
        pod = new or old
        assert pod is not None
        meta = pod.metadata
        name = pod_group_name(meta.labels, meta.annotations)
        if not name or WORKLOAD_ANNOTATION in meta.annotations:
            return False
        key = group_key(pod.namespace, name)
        group = self._groups.setdefault(key, _Group())
        uid = meta.uid or ""
        is_serving = meta.annotations.get(_SERVING) == "true"
        if meta.annotations.get(_RETRIABLE) == "false" and not is_serving:
            group.is_retriable = False
        _include(group.existing, uid, new is not None)
        _include(group.active, uid, new is not None and pod.status.phase not in FINISHED)
        _include(group.needing_quota, uid, is_serving or pod.status.phase != SUCCEEDED)
        if not group.existing:
            del self._groups[key]
        return uid not in group.active

    def holds_quota(self, key: tuple[str, str], uid: str) -> bool:
        """Return whether a workload is a group that keeps this pod's quota when the pod is gone."""
        group = self._groups.get(key)
        if group is None or uid not in group.needing_quota:
            return False
        return group.is_retriable or bool(group.active)


def _include(uids: set[str], uid: str, is_included: bool) -> None:
    if is_included:
        uids.add(uid)
    else:
        uids.discard(uid)


class Submissions:
    """Follows the owners of pods, and resumes the suspended Jobs that Kueue manages: their pods wait instead."""

    def __init__(self, args: KueueArgs, objects: KueueObjects, queues: Mapping[str, ClusterQueue]) -> None:
        self.resized: dict[str | None, int] = {}
        """The new sizes of owners by uid, until the caller clears them."""
        self.changed_readiness: dict[str | None, None] = {}
        """The uids of owners that became ready or unready, until the caller clears them."""
        self.warnings = dict.fromkeys(objects.warnings)
        self.topology_request = "a ResourceFlavor's topologyName" if objects.has_topology else None
        """Something that asks for a topology, once one was seen."""
        self.uses_topology = False
        """Whether a flavor has a topologyName, and there is a policy that places pods by it."""
        self._args = args
        self._objects = objects
        self._queues = queues
        self._owners: dict[tuple[str, str, str], KubeObject] = {}
        self._namespaces: dict[str, Mapping[str, str]] = {}
        self._workloads: Workloads | None = None
        self.groups = PodGroups()
        self._watches_groups = False
        self._pod_sets: dict[tuple[str, bool], Memo[SpecInfo, PodSet]] = defaultdict(Memo)
        self._selectors = {
            name: LabelSelectorMatcher(LabelSelector.model_validate(spec.namespace_selector))
            for name, spec in objects.cluster_queues.items()
            if spec.namespace_selector
        }

    # -- owners ---------------------------------------------------------------------------------------------

    def connect(self, workloads: Workloads) -> None:
        """Begin to watch."""
        self._workloads = workloads
        if self._selectors:
            workloads.watch(Namespace, self._namespace_changed)
        for kind in (Job, Deployment, ReplicaSet, StatefulSet):
            workloads.watch(kind, self._owner_changed)

    def _watch_groups(self) -> None:
        """Watch all pods, from the first pod group on."""
        if self._workloads is not None and not self._watches_groups:
            self._watches_groups = True
            self._workloads.watch(Pod, self.groups.pod_changed)

    def _namespace_changed(self, old: Namespace | None, new: Namespace | None) -> bool:
        if old is not None:
            self._namespaces.pop(old.name, None)
        if new is not None:
            self._namespaces[new.name] = new.metadata.labels
        return True

    def _owner_changed(self, old: Any, new: Any) -> bool:
        owner = old if new is None else new
        if WORKLOAD_ANNOTATION in owner.spec.template.metadata.annotations:
            return False  # the pods of a trace name their queues themselves
        if new is None:
            self._owners.pop(owner_key(old), None)
        else:
            self._owners[owner_key(new)] = new
        if isinstance(new, Job) and _is_at_rest(new) and self._queue_name(new.namespace, new.metadata.labels):
            self.set_suspended(new, False)
        if isinstance(owner, Job | StatefulSet) and self._queue_name(owner.namespace, owner.metadata.labels):
            if size_of(old) != size_of(new):
                self.resized[owner.metadata.uid] = size_of(new)
            if _is_ready(old) != _is_ready(new):
                self.changed_readiness[owner.metadata.uid] = None
        if self.resized or self.changed_readiness:
            return True
        return old is None or new is None or old.metadata.labels != new.metadata.labels

    def is_ready(self, owner: Job | StatefulSet) -> bool:
        """Return whether an owner reports that its pods are ready."""
        return _is_ready(self._owners.get(owner_key(owner)))

    def set_suspended(self, job: Job, suspended: bool) -> None:
        """Suspend or resume a Job. Pods that its controller deletes for that do not count as failed."""
        if self._workloads is not None:
            self._workloads.set_suspended(job, suspended)

    def will_be_replaced(self, key: Key, uid: str) -> bool:
        """Return whether a workload of a trace has lost this pod, and will get another in its place."""
        if self._workloads is None or key[1].startswith(_SINGLE_POD):
            return False
        return self._workloads.will_be_replaced(uid)

    def predecessors(self, pod: PodView) -> Sequence[str]:
        """List the uids of the lost pods that a pod replaces."""
        return () if self._workloads is None else self._workloads.predecessors(pod.uid)

    def unknown_owner(self, pod: PodView) -> str | None:
        """Return the name of an owner that may put the pod into a queue, if it has not been seen yet."""
        if self._workloads is None or WORKLOAD_ANNOTATION in pod.annotations or owner_of(pod, None):
            return None
        return owners_of(pod.pod, self._owners)[1]

    # -- pods -----------------------------------------------------------------------------------------------

    def of(self, pod: PodView) -> Submission | None:
        """Return the pod's request for quota, or None if it needs none."""
        is_from_trace = WORKLOAD_ANNOTATION in pod.annotations
        chain = [pod.pod] if is_from_trace else [*owners_of(pod.pod, self._owners)[0], pod.pod]
        labelled = next((obj for obj in chain if obj.metadata.labels.get(QUEUE_NAME)), None)
        if labelled is None and SOURCE_NAMESPACE not in pod.labels:
            if name := owner_of(pod, self._args.local_queue_from):
                return self._of_owner_name(pod, name)
            if is_from_trace:
                owner = self._args.local_queue_from or "queue, tenant or user"
                self.warnings[f"jobs without a {owner} belong to no ClusterQueue, and run without quota"] = None
                return None
        source = labelled or chain[0]
        namespace = pod.labels.get(SOURCE_NAMESPACE, pod.namespace)
        local = self._queue_name(namespace, source.metadata.labels)
        if local is None:
            return None
        return self._of_label(pod, source, namespace, local)._replace(local_queue=f"{namespace}/{local}")

    def pod_set(self, pod: PodView, queue: ClusterQueue) -> PodSet:
        """Return what a pod requests of a queue, and the flavors that it can use."""
        asks = self.uses_topology and asks_for_topology(pod.labels, pod.annotations)
        known = self._pod_sets[queue.name, asks]
        found = known.get(pod.info)
        if found is None:
            found = pod_set_of(queue, requests_of(pod) | {PODS: 1}, pod.spec)
            found = known[pod.info] = with_topology(queue, found, asks) if self.uses_topology else found
        return found

    def _queue_name(self, namespace: str, labels: Mapping[str, str]) -> str | None:
        has_default = self._args.local_queue_defaulting and (namespace, _DEFAULT) in self._objects.local_queues
        return labels.get(QUEUE_NAME) or (_DEFAULT if has_default else None)

    def _class_name(self, labels: Mapping[str, str]) -> str | None:
        has_default = self._args.workload_priority_class_defaulting and _DEFAULT in self._objects.priorities
        return labels.get(PRIORITY_CLASS) or (_DEFAULT if has_default else None)

    def _of_owner_name(self, pod: PodView, name: str) -> Submission:
        """Submit a pod under its queue, tenant or user. These names have no namespace."""
        known = self._args.local_queues
        local = [spec for (_, other), spec in self._objects.local_queues.items() if other == name]
        targets = [] if name in known else sorted({spec.cluster_queue for spec in local})
        queue = self._queues.get(targets[0] if targets else known.get(name, known.get("*", name)))
        if len(targets) > 1:
            problem: str | None = f"the LocalQueues called {name!r} have different ClusterQueues: choose in localQueues"
        elif queue is None:
            problem = f"{name!r} belongs to no ClusterQueue: name it under localQueues"
        elif targets and all(spec.stop_policy != "None" for spec in local):
            problem = f"LocalQueue {name} is stopped (stopPolicy)"
        else:
            problem = next(self._queue_problems(pod, queue), None)
        return Submission((pod.namespace, pod.job), queue, pod.priority, problem)

    def _of_label(self, pod: PodView, source: KubeObject, namespace: str, name: str) -> Submission:
        """Submit a pod by Kueue's rules. ``source`` is the pod or the owner that names the LocalQueue."""
        self._warn_of_unmodelled(source.metadata.labels, source.metadata.annotations, pod.annotations)
        queue, problem = self._resolve(namespace, name)
        class_name = self._class_name(source.metadata.labels)
        recorded = pod.annotations.get(WORKLOAD_PRIORITY) if WORKLOAD_ANNOTATION in pod.annotations else None
        if class_name and class_name not in self._objects.priorities and recorded is None:
            problem = problem or f"WorkloadPriorityClass {class_name} does not exist"
        if queue is not None and problem is None:
            problem = next(self._namespace_problems(pod, queue, namespace), None)
            problem = problem or next(self._queue_problems(pod, queue), None)
        priority = self._objects.priorities.get(class_name or "", int(recorded or pod.priority))
        if isinstance(source, Job | StatefulSet):
            if not size_of(source):
                return Submission(_key_of(source), None, priority, f"{source.KIND} {source.name} needs no more pods")
            return Submission(_key_of(source), queue, priority, problem, source)
        if group := pod_group_name(pod.labels, pod.annotations):
            total = pod.annotations.get(POD_GROUP_TOTAL, "")
            if not total.isdecimal() and WORKLOAD_ANNOTATION not in pod.annotations:
                problem = problem or f"the pod group {group} needs a number in the annotation {POD_GROUP_TOTAL}"
            if WORKLOAD_ANNOTATION not in pod.annotations:
                self._watch_groups()
            key = group_key(namespace, group)
            return Submission(key, queue, priority, problem, None, int(total) if total.isdecimal() else 1)
        is_whole = pod.gang is not None or (WORKLOAD_ANNOTATION in pod.annotations and MANAGED not in pod.labels)
        return Submission(
            (pod.namespace, pod.job if is_whole else f"{_SINGLE_POD}{pod.name}"), queue, priority, problem
        )

    def _resolve(self, namespace: str, name: str) -> tuple[ClusterQueue | None, str | None]:
        """Return the ClusterQueue of a LocalQueue, and why it cannot be used."""
        known, local = self._args.local_queues, self._objects.local_queues.get((namespace, name))
        if local is None or name in known:
            target = known.get(name, known.get("*", name if name in self._args.cluster_queues else None))
            if target is None:
                return None, f"LocalQueue {name} does not exist in namespace {namespace}"
            return self._queues[target], None
        if local.cluster_queue not in self._queues:
            return None, f"ClusterQueue {local.cluster_queue} of LocalQueue {name} does not exist"
        problem = None if local.stop_policy == "None" else f"LocalQueue {name} is stopped (stopPolicy)"
        return self._queues[local.cluster_queue], problem

    def _namespace_problems(self, pod: PodView, queue: ClusterQueue, namespace: str) -> Iterator[str]:
        """Yield the obstacles that traces cannot have: they have no namespace labels, and count devices as GPUs."""
        if WORKLOAD_ANNOTATION in pod.annotations:
            return
        spec, selector = self._objects.cluster_queues[queue.name], self._selectors.get(queue.name)
        if spec.namespace_selector is None and queue.name not in self._args.cluster_queues:
            yield f"ClusterQueue {queue.name} admits no namespace: write namespaceSelector: {{}} to admit all"
        labels = {"kubernetes.io/metadata.name": namespace, **self._namespaces.get(namespace, {})}
        if selector is not None and not selector.matches(labels):
            yield f"the namespaceSelector of ClusterQueue {queue.name} does not match namespace {namespace}"
        if pod.spec.resource_claims:
            yield "quota for resourceClaims is not modelled: request the devices as an extended resource"

    def _queue_problems(self, pod: PodView, queue: ClusterQueue) -> Iterator[str]:
        if self._objects.cluster_queues[queue.name].stop_policy != "None":
            yield f"ClusterQueue {queue.name} is stopped (stopPolicy)"
        if (group := unusable_group(queue, self.pod_set(pod, queue))) is not None:
            asks = asks_for_topology(pod.labels, pod.annotations)
            reasons = "; ".join(
                str(mismatch(one, pod.spec) or topology_mismatch(queue, one, asks)) for one in group.flavors
            )
            yield f"no flavor of ClusterQueue {queue.name} suits the pod: {reasons}"
        if self._args.quota_check_strategy == "BlockUndeclared":
            undeclared = [name for name in requests_of(pod) if all(name not in one.resources for one in queue.groups)]
            if undeclared:
                add = "add it, or set quotaCheckStrategy: IgnoreUndeclared"
                yield f"ClusterQueue {queue.name} has no quota for {resource_names(undeclared)}: {add}"

    def _warn_of_unmodelled(self, *metadata: Mapping[str, str]) -> None:
        for key in (key for keys in metadata for key in keys):
            domain, _, name = key.partition("/")
            if domain == "kueue.x-k8s.io" and name.startswith(_UNMODELLED):
                self.warnings[f"{key} is not modelled and has no effect"] = None
            elif key.startswith(POD_SET):
                self.topology_request = key


def resource_names(resources: list[str]) -> str:
    """Format resource names for a message."""
    return ", ".join(resource.replace(GPU_MILLI, "GPU") for resource in resources)


def size_of(owner: Job | StatefulSet | None) -> int:
    """Return the number of pods for which an owner needs quota. A Job returns what its last pods leave unused."""
    if owner is None:
        return 0
    if isinstance(owner, StatefulSet):
        return 1 if owner.spec.replicas is None else owner.spec.replicas
    if any(one.type in ("Complete", "Failed") and one.status == "True" for one in owner.status.conditions):
        return 0
    parallelism, completions = _counts(owner)
    return max(min(parallelism, completions - (owner.status.succeeded or 0)), 0)


def _counts(job: Job) -> tuple[int, int]:
    """Return a Job's parallelism and completions."""
    parallelism = 1 if job.spec.parallelism is None else job.spec.parallelism
    return parallelism, parallelism if job.spec.completions is None else job.spec.completions


def _is_ready(owner: KubeObject | None) -> bool:
    """Return whether all pods that an owner starts with are ready or have succeeded (upstream: PodsReady)."""
    if isinstance(owner, Job):
        return (owner.status.ready or 0) + (owner.status.succeeded or 0) >= min(_counts(owner))
    return isinstance(owner, StatefulSet) and (owner.status.ready_replicas or 0) >= size_of(owner)


def _key_of(owner: KubeObject) -> Key:
    return owner.namespace, f"{owner.KIND.lower()}/{owner.name}"


def _is_at_rest(job: Job) -> bool:
    """Return whether a Job is suspended and its controller has stopped its pods."""
    condition = condition_of(job.status.conditions, "Suspended")
    return bool(job.spec.suspend) and condition is not None and condition.status == "True" and not job.status.active

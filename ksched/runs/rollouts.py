"""Find out whether workloads get their new pods, by running the modelled controllers until nothing changes any more.

The rehearsal of patches and the sizing of pools both ask :class:`Rollouts`. ``explain`` keeps the selectors of the
user's manifests, so it starts the same controllers itself, and uses only :class:`Progress` and :func:`why_pending`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from ksched.cluster.apiserver.cacher import ADDED, DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.apps.daemonset import DaemonSetController
from ksched.cluster.controllers.apps.deployment import DeploymentController
from ksched.cluster.controllers.apps.replicaset import ReplicaSetController
from ksched.cluster.controllers.apps.statefulset import StatefulSetController
from ksched.cluster.controllers.common.pods import ready_since
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.jobs.job import JobController
from ksched.cluster.controllers.lifecycle.resourcequota import ResourceQuotaController
from ksched.cluster.controllers.storage.persistentvolume import PersistentVolumeController
from ksched.cluster.controllers.storage.resourceclaim import ResourceClaimController
from ksched.cluster.quota import total_usage
from ksched.framework import Decision, SchedulerConfiguration, TieBreak
from ksched.objects import KubeObject, Pod, Quantity
from ksched.objects.core.limits import RESOURCE_QUOTA, ResourceQuota
from ksched.objects.machinery.meta import condition_of
from ksched.runs.restored import CompletingClient, RestoredCluster
from ksched.runs.restored_controllers import CONTROLLER_LABEL

_CONTROLLERS = (
    ResourceQuotaController,
    PersistentVolumeController,
    ResourceClaimController,
    DeploymentController,
    ReplicaSetController,
    StatefulSetController,
    DaemonSetController,
    JobController,
)


class Progress:
    """Watches the pods of a cluster that starts with the ``initial`` objects. A new pod counts after ``min_ready`` ns.

    Attributes:
        last_ns: When a pod was last created, bound or deleted.
        created: How many pods were created.
    """

    def __init__(self, cluster: Cluster, initial: Iterable[KubeObject], min_ready: int = 0) -> None:
        self.last_ns = 0
        self.created = 0
        self._kernel = cluster.kernel
        self._patience = ControllersConfig().max_delay + min_ready
        self._nodes = {obj.metadata.uid: obj.spec.node_name for obj in initial if isinstance(obj, Pod)}
        cluster.api.observe(Pod, self._pod_changed)

    @property
    def known_pods(self) -> int:
        """How many pods have existed."""
        return len(self._nodes)

    def may_continue(self) -> bool:
        """Return False once nothing has happened for longer than any controller waits."""
        due = self._kernel.next_time()
        return due is not None and due <= self.last_ns + self._patience

    def run(self, until: Callable[[], bool]) -> None:
        """Advance the cluster until a condition holds, or no pod will change any more."""
        while self.may_continue():
            self._kernel.run(self._kernel.next_time())
            if until():
                return

    def _pod_changed(self, event: WatchEvent) -> None:
        pod: Pod = event.object
        uid = pod.metadata.uid
        self.created += uid not in self._nodes
        if event.type in (ADDED, DELETED) or self._nodes[uid] != pod.spec.node_name:
            self.last_ns = self._kernel.now
        self._nodes[uid] = pod.spec.node_name


class Rollout:
    """A workload whose ``controllers`` have to create ``wanted`` pods, in place of the ``outdated`` ones.

    The controllers come from :func:`~ksched.runs.restored_controllers.rebuilt_controller`.

    Attributes:
        pods: Its present pods, by name.
        least_ready: The fewest that were ready at once.
        refusal: Why admission has refused its latest pod, if it has.
        victims: The keys of the pods that its new ones have preempted.
    """

    def __init__(self, controllers: Sequence[KubeObject], outdated: Sequence[Pod], wanted: int) -> None:
        self.controllers = controllers
        self.outdated = outdated
        self.wanted = wanted
        self.pods = {pod.name: pod for pod in outdated}
        self.least_ready = self.ready
        self.refusal: str | None = None
        self.victims: list[str] = []
        self._outdated_uids = {pod.metadata.uid for pod in outdated}

    @property
    def ready(self) -> int:
        """How many of its pods are ready."""
        return sum(map(is_serving, self.pods.values()))

    @property
    def new_pods(self) -> list[Pod]:
        """The present pods that its controllers have created."""
        return [pod for pod in self.pods.values() if pod.metadata.uid not in self._outdated_uids]

    @property
    def started(self) -> int:
        """How many of its new pods are ready."""
        return sum(map(is_serving, self.new_pods))

    def is_complete(self) -> bool:
        """Return whether all its new pods are ready."""
        return self.started >= self.wanted

    def obstacle(self) -> str | None:
        """Say why it does not go on, if a pod shows that."""
        if self.refusal is not None:
            return f"a new pod was refused ({self.refusal})"
        if pending := [pod for pod in self.new_pods if not pod.spec.node_name]:
            return f"a new pod found no node ({why_pending(min(pending, key=lambda pod: pod.name))})"
        if unready := [name for name, pod in self.pods.items() if not is_serving(pod)]:
            return f"its pod {min(unready)} is not ready"
        return None


class Rollouts:
    """A cluster in the state of ``objects``, which include the outdated pods of the ``rollouts``.

    A rollout's position is the number of its controllers. ``complete`` changes each new pod as a webhook would, and
    the other arguments are those of :class:`RestoredCluster`.
    """

    def __init__(
        self,
        objects: Sequence[KubeObject],
        rollouts: Sequence[Rollout],
        configuration: SchedulerConfiguration,
        seed: int,
        *,
        tie_break: TieBreak = TieBreak.RANDOM,
        complete: Callable[[Pod], Pod] = lambda pod: pod,
        start_time: Callable[[Pod], int | None] = lambda pod: 0,
    ) -> None:
        self._rollouts = rollouts
        self._complete = complete
        # A pod of negative priority only holds spare capacity, or accepts that it is preempted.
        self._expendable = {obj.key for obj in objects if isinstance(obj, Pod) and (obj.spec.priority or 0) < 0}
        new_client = partial(CompletingClient, self._submitted, on_refusal=self._refused)
        restored = RestoredCluster(
            configuration, seed, tie_break=tie_break, new_client=new_client, start_time=start_time
        )
        self.cluster = restored.cluster
        self.cluster.scheduler.omit_explanations()
        self.cluster.scheduler.on_decision.append(self._decided)
        self.cluster.api.serve(RESOURCE_QUOTA)
        self.progress = Progress(self.cluster, objects)
        restored.restore(objects)
        pods = restored.context.informer(Pod)
        pods.add_handler(self._pod_changed, lambda old, new: self._pod_changed(new), self._pod_gone)
        for controller in _CONTROLLERS:
            controller(restored.context)

    def start(self, rollout: Rollout) -> None:
        """Store a rollout's controllers, which is the same as applying its new template."""
        self.progress.last_ns = self.cluster.kernel.now
        for controller in rollout.controllers:
            self.cluster.api.restore(controller)

    def advance(self, duration: int) -> None:
        """Run the cluster for some nanoseconds."""
        self.cluster.run(self.cluster.kernel.now + duration)

    def _rollout_of(self, pod: Pod) -> Rollout | None:
        number = pod.metadata.labels.get(CONTROLLER_LABEL)
        return None if number is None else self._rollouts[int(number)]

    def _submitted(self, pod: Pod) -> Pod:
        if rollout := self._rollout_of(pod):
            rollout.refusal = None
        return self._complete(pod)

    def _refused(self, pod: Pod, reason: str) -> None:
        if rollout := self._rollout_of(pod):
            rollout.refusal = reason.partition("is forbidden: ")[2] or reason

    def _decided(self, decision: Decision) -> None:
        if rollout := self._rollout_of(decision.pod.pod):
            rollout.victims += [key for key in decision.victims if key not in self._expendable]

    def _pod_changed(self, pod: Pod) -> None:
        if rollout := self._rollout_of(pod):
            old = rollout.pods.get(pod.name)
            rollout.pods[pod.name] = pod
            if old is not None and is_serving(old) and not is_serving(pod):
                rollout.least_ready = min(rollout.least_ready, rollout.ready)

    def _pod_gone(self, pod: Pod) -> None:
        if rollout := self._rollout_of(pod):
            rollout.pods.pop(pod.name, None)
            rollout.least_ready = min(rollout.least_ready, rollout.ready)


def is_serving(pod: Pod) -> bool:
    """Return whether a pod is ready and not being deleted."""
    return pod.metadata.deletion_timestamp is None and ready_since(pod) is not None


def why_pending(pod: Pod) -> str:
    """Return the scheduler's message about a pod without a node."""
    condition = condition_of(pod.status.conditions, "PodScheduled")
    message = condition.message if condition is not None else None
    # Later sentences come from PostFilter plugins.
    return (message or "the scheduler holds the others back").partition(". ")[0].rstrip(".")


def remaining_quota(quota: ResourceQuota, objects: Sequence[KubeObject]) -> ResourceQuota:
    """Lower a quota by the usage that its status shows, and that the model's ``objects`` lack."""
    modelled = total_usage(quota, objects)
    hard = {}
    for name, limit in quota.spec.hard.items():
        unseen = quota.status.used.get(name, modelled[name]).nano - modelled[name].nano
        hard[name] = limit if unseen <= 0 else Quantity.parse(f"{max(limit.nano - unseen, 0) // 10**6}m")
    return quota.replaced(spec=quota.spec.replaced(hard=hard), status=quota.status.replaced(hard={}, used={}))

"""What a cluster can do on some nodes: roll out each Deployment, and run the next Job of each CronJob.

Each workload is tried alone in the cluster model, which is then put back into its earlier state.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.framework import SchedulerConfiguration, TieBreak
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.objects import Deployment, Job, KubeObject, Namespace, Node, ObjectMeta, Pod, ReplicaSet, default
from ksched.objects.apis.apps import DeploymentStatus
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.wellknown import DEFAULT_SCHEDULER, RECORDED, TEMPLATE_HASH_LABEL
from ksched.runs.restored import as_running
from ksched.runs.restored_controllers import (
    member_of,
    priority_class_of,
    rebuilt_controller,
    replica_set_of,
    with_labels,
    with_uid,
)
from ksched.runs.rollouts import Rollout, Rollouts, remaining_quota
from ksched.sim.kernel import SECOND
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.sizing.pools.model_objects import recorded_pod, reserved_claims
from ksched.sizing.pools.templates import WorkloadTemplate
from ksched.traces.kubernetes.controllers import recorded_controllers
from ksched.traces.replaying.specs import priority_classes

_OUTDATED = "outdated"


class TrialResult(NamedTuple):
    """How a rollout or a Job went. A Job also ``runs`` if only some of its pods start, since these can take turns."""

    runs: bool
    is_complete: bool
    preempts: bool

    @property
    def is_flawless(self) -> bool:
        """Whether all pods started, and displaced none."""
        return self.is_complete and not self.preempts

    def loss_since(self, before: TrialResult) -> str | None:
        """Say what no longer works, as a clause about the workload. What did not work ``before`` is no loss."""
        if not before.runs:
            return None
        if not self.runs:
            return "a new pod would find no node"
        if before.is_complete and not self.is_complete:
            return "its pods would not all find a node"
        if self.preempts and not before.preempts:
            return "a new pod would preempt others"
        return None


class Trials:
    """The ``templates`` of a cluster that has these ``nodes``, with each of the ``replicas`` on its node.

    ``configure`` loads the policy, with the copy of the user's plugins that is active.
    """

    def __init__(
        self,
        cluster: SizedCluster,
        nodes: Sequence[Node],
        replicas: Sequence[Replica],
        templates: Sequence[WorkloadTemplate],
        configure: Callable[[], SchedulerConfiguration],
        seed: int,
        tie_break: TieBreak,
    ) -> None:
        self._cluster = cluster
        self._nodes = nodes
        self._replicas = [replica for replica in replicas if replica.node is not None]
        self._templates = templates
        self._configure = configure
        self._seed = seed
        self._tie_break = tie_break
        self._copy = PrivateCopy()
        self._results: dict[WorkloadTemplate, TrialResult] = {}
        self._model: Rollouts | None = None
        self._rollouts: dict[WorkloadTemplate, Rollout] = {}
        self._initial_pods: dict[str | None, Pod] = {}
        """By uid."""
        self._stopped: list[Pod] = []
        """The initial pods that the present trial has deleted."""

    def result(self, template: WorkloadTemplate) -> TrialResult:
        """Try one workload."""
        if template not in self._results:
            if self._model is None:
                with self._copy.active():
                    self._model = self._new_model()
            with self._copy.resumed():
                self._results[template] = self._try(self._model, template)
        return self._results[template]

    def close(self) -> None:
        """Free the model. A further trial builds a new one."""
        if self._model is not None:
            self._model.cluster.close()
        self._model = None
        self._rollouts = {}

    def _try(self, model: Rollouts, template: WorkloadTemplate) -> TrialResult:
        rollout = self._rollouts[template]
        self._stopped = []
        model.start(rollout)
        model.progress.run(until=rollout.is_complete)
        is_complete = rollout.is_complete()
        takes_turns = isinstance(template.controller, Job) and rollout.started > 0
        result = TrialResult(is_complete or takes_turns, is_complete, bool(rollout.victims))
        if self._can_undo(rollout):
            self._undo(model, rollout)
        else:
            self.close()
        return result

    def _new_model(self) -> Rollouts:
        cluster = self._cluster
        configuration = self._configure()
        pods = {replica.pod.key: as_running(recorded_pod(replica)) for replica in self._replicas}
        members = defaultdict(list)
        for replica in self._replicas:
            members[replica.workload].append(pods[replica.pod.key])
        for number, template in enumerate(self._templates):
            rollout = _rollout(template, number, members[template.title], configuration)
            self._rollouts[template] = rollout
            pods |= {pod.key: pod for pod in rollout.outdated}
        daemon_pods = [with_uid(pod.pod) for node in self._nodes for pod in cluster.daemon_pods[node.name]]
        all_pods = [*pods.values(), *daemon_pods]
        quotas = [obj for obj in recorded_controllers(cluster.trace) if isinstance(obj, ResourceQuota)]
        objects: list[KubeObject] = [
            *reserved_claims(self._replicas, pods),
            *(obj for obj in cluster.objects if RECORDED not in obj.metadata.annotations),
            *priority_classes(cluster.trace),
            *_needed_by(self._templates),
            *(remaining_quota(quota, all_pods) for quota in quotas),
            *self._nodes,
        ]
        objects = [*map(with_uid, objects), *all_pods]
        model = Rollouts(objects, list(self._rollouts.values()), configuration, self._seed, tie_break=self._tie_break)
        for framework in model.cluster.scheduler.frameworks.values():
            framework.expect(cluster.expected)
        self._initial_pods = {pod.metadata.uid: pod for pod in all_pods}
        model.cluster.api.observe(Pod, self._pod_changed)
        model.advance(SECOND)
        return model

    def _pod_changed(self, event: WatchEvent) -> None:
        if event.type == DELETED and event.object.metadata.uid in self._initial_pods:
            self._stopped.append(self._initial_pods[event.object.metadata.uid])

    def _can_undo(self, rollout: Rollout) -> bool:
        if any(pod.spec.resource_claims for pod in (*self._stopped, *rollout.new_pods)):
            return False  # their devices were freed or allocated
        # A quota counts a restored pod only when the deletion of another makes its controller look.
        return bool(rollout.new_pods) or not self._stopped

    def _undo(self, model: Rollouts, rollout: Rollout) -> None:
        client = model.cluster.client
        new_pods = rollout.new_pods
        for controller in reversed(rollout.controllers):
            client.delete(type(controller), controller.namespace, controller.name)
        for replica_set in model.cluster.objects(ReplicaSet).values():
            client.delete(ReplicaSet, replica_set.namespace, replica_set.name)
        model.advance(0)
        for pod in self._stopped:
            model.cluster.api.restore(pod)
        for pod in new_pods:
            client.delete(Pod, pod.namespace, pod.name, grace_seconds=0)
        model.advance(SECOND)


def _rollout(
    template: WorkloadTemplate, number: int, pods: Sequence[Pod], configuration: SchedulerConfiguration
) -> Rollout:
    """Build the controllers of a trial. A Deployment's ``pods`` become those of an outdated revision."""
    new = template.pod
    if configuration.profile(new.spec.scheduler_name or DEFAULT_SCHEDULER) is None:
        new = new.replaced(spec=new.spec.replaced(scheduler_name=DEFAULT_SCHEDULER))
    if isinstance(template.controller, Job):
        # Only the start of its pods is tried, whoever admits the Job and whenever it ends.
        unset = dict.fromkeys(("active_deadline_seconds", "managed_by", "suspend"))
        job = rebuilt_controller(
            template.controller, number, new, parallelism=template.wanted, manual_selector=True, **unset
        )
        return Rollout([job], [], template.wanted)

    recorded = template.controller.replaced(status=DeploymentStatus())
    deployment: Deployment = rebuilt_controller(recorded, number, new, replicas=template.wanted, paused=False)
    revision = pods[0].metadata.labels.get(TEMPLATE_HASH_LABEL, _OUTDATED) if pods else _OUTDATED
    earlier = with_labels(deployment.spec.template, {TEMPLATE_HASH_LABEL: revision})
    earlier = earlier.replaced(metadata=earlier.metadata.replaced(annotations={f"ksched.dev/{_OUTDATED}": "true"}))
    replica_set = default(replica_set_of(deployment, f"{deployment.name}-{_OUTDATED}", earlier, len(pods)))
    outdated = []
    for pod in pods:
        if pod.spec.priority_class_name != new.spec.priority_class_name:  # a quota may select it by that name
            pod = pod.replaced(spec=pod.spec.replaced(priority_class_name=new.spec.priority_class_name))
        outdated.append(member_of(replica_set, pod))
    return Rollout([replica_set, deployment], outdated, template.wanted)


def _needed_by(templates: Sequence[WorkloadTemplate]) -> list[KubeObject]:
    """List the namespaces and priority classes of new pods. A trace has only those of existing ones."""
    namespaces = dict.fromkeys(template.controller.namespace for template in templates)
    specs = {template.pod.spec.priority_class_name: template.pod.spec for template in templates}
    objects: list[KubeObject] = [default(Namespace(metadata=ObjectMeta(name=name))) for name in namespaces]
    return objects + [priority_class_of(spec) for name, spec in specs.items() if name]

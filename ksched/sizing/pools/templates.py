"""The Deployments and CronJobs of a snapshot, with the pods that their next rollout or Job would create."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass

from ksched.cluster.apiserver.admission.recorded import RecordedAdmission
from ksched.experiments.inspection.manifests.target import next_job, wanted_pods
from ksched.features.freed_nodes.reasons import CRON_JOB, ROLLOUT
from ksched.features.freed_nodes.replacements import merged_spec
from ksched.objects import CronJob, Deployment, Job, ObjectMeta, Pod, PodSpec
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.traces.kubernetes.controllers import recorded_controllers
from ksched.traces.kubernetes.daemon_sets import only_on
from ksched.traces.kubernetes.reduction import CLAIM, CONTAINER_FIELDS, Json, at, picked, reduced_spec


@dataclass(frozen=True, eq=False)
class WorkloadTemplate:
    """A Deployment, or the next Job of a CronJob.

    Attributes:
        title: Such as "CronJob jobs/backup". The replicas of a Deployment have it as their workload.
        pod: Its new pods, as admission and webhooks would complete them.
        wanted: How many of them run at once.
        is_idle: Whether it is suspended or scaled to zero.
    """

    title: str
    controller: Deployment | Job
    pod: PodTemplateSpec
    wanted: int
    is_idle: bool

    @property
    def rule(self) -> str:
        """The rule by which it keeps nodes."""
        return CRON_JOB if isinstance(self.controller, Job) else ROLLOUT

    @property
    def purpose(self) -> str:
        """What it needs spare capacity for, in a message."""
        if isinstance(self.controller, Job):
            return f"the next Job of {self.title}"
        return f"the rollout of {self.title}"


def workload_templates(cluster: SizedCluster) -> list[WorkloadTemplate]:
    """List the Deployments and CronJobs of a snapshot."""
    objects = recorded_controllers(cluster.trace)
    admission = RecordedAdmission(objects)
    claims = {obj.key for obj in cluster.objects if isinstance(obj, PersistentVolumeClaim)}
    members: defaultdict[str, list[Replica]] = defaultdict(list)
    for replica in cluster.replicas:
        members[replica.workload].append(replica)

    templates = []
    for obj in objects:
        if not isinstance(obj, Deployment | CronJob) or obj.metadata.deletion_timestamp:
            continue
        title = f"{obj.KIND} {obj.key}"
        controller = next_job(obj) if isinstance(obj, CronJob) else obj
        written = controller.spec.template
        if not written.spec.containers:
            continue
        wanted = wanted_pods(controller) or 0
        if isinstance(obj, CronJob):
            is_idle = bool(obj.spec.suspend) or not wanted
        else:
            wanted = min(wanted, len(members[title]))  # no room is kept for missing replicas
            is_idle = not wanted
        metadata = ObjectMeta(name=obj.name, namespace=obj.namespace, labels=written.metadata.labels)
        admitted, _ = admission.admit(Pod(metadata=metadata, spec=written.spec))
        spec = _reduced(admitted, written.spec, claims)
        if isinstance(obj, Deployment) and members[title]:
            pod = _like_replica(admitted, spec, members[title][-1].replaced().pod.pod)
        else:
            pod = cluster.platforms.confined(admitted.replaced(spec=PodSpec.model_validate(spec)), None, title)
        template = PodTemplateSpec(metadata=ObjectMeta(labels=pod.metadata.labels), spec=pod.spec)
        templates.append(WorkloadTemplate(title, controller, template, max(wanted, 1), is_idle))
    return templates


def _reduced(admitted: Pod, written: PodSpec, claims: Container[str]) -> Json:
    """Reduce a new pod's spec to the constraints that a trace has the objects for."""
    # The model's api-server merges matchLabelKeys into the selectors, once it knows the new revision.
    rules = {"affinity": written.affinity, "topology_spread_constraints": written.topology_spread_constraints}
    whole = admitted.spec.replaced(**rules).to_dict()
    spec = reduced_spec(whole) | picked(whole, ("restartPolicy", "schedulerName"))
    # A trace has every claim whose volume is bound to some nodes.
    spec["volumes"] = [
        volume
        for volume in spec.get("volumes", ())
        if CLAIM not in volume or f"{admitted.namespace}/{volume[CLAIM].get('claimName')}" in claims
    ]
    if written.node_name:
        return only_on(spec, {"key": "metadata.name", "operator": "In", "values": [written.node_name]}, "matchFields")
    return spec


def _like_replica(admitted: Pod, spec: Json, example: Pod) -> Pod:
    """Add to a new pod what only a running one shows, such as an injected sidecar."""
    running = example.spec.to_dict()
    # These may select the present revision, or have been replaced.
    for field in ("topologySpreadConstraints", "volumes"):
        if spec.get(field):
            running.pop(field, None)
    for field in ("podAffinity", "podAntiAffinity"):
        if at(spec, f"affinity.{field}"):
            running.get("affinity", {}).pop(field, None)
    if example.spec.resource_claims:  # the import may have turned extended resources into claims
        spec = {field: value for field, value in spec.items() if field not in CONTAINER_FIELDS}
    merged = PodSpec.model_validate(merged_spec(running, spec, is_current=True))
    labels = {key: value for key, value in example.metadata.labels.items() if key != TEMPLATE_HASH_LABEL}
    return admitted.replaced(metadata=admitted.metadata.replaced(labels=labels | admitted.metadata.labels), spec=merged)


def unknown_deployments(templates: Sequence[WorkloadTemplate], replicas: Sequence[Replica]) -> list[str]:
    """Name the Deployments of which a snapshot has only the pods."""
    known = {template.title for template in templates}
    titles = dict.fromkeys(replica.workload for replica in replicas)
    return [title for title in titles if title.startswith(f"{Deployment.KIND} ") and title not in known]


def with_unknown_devices(templates: Sequence[WorkloadTemplate]) -> list[str]:
    """Name the workloads whose device claims are left out. A trace has only those of existing pods."""
    claiming = (template for template in templates if template.controller.spec.template.spec.resource_claims)
    return [template.title for template in claiming if not template.pod.spec.resource_claims]

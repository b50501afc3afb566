"""Pods and everything inside a pod (k8s.io/api/core/v1, v1.36)."""

from operator import attrgetter
from typing import Any

from pydantic import Field

from ksched.objects.core.defaulting import default_pod_spec, having
from ksched.objects.core.settings import ExecAction, HTTPGetAction, TCPSocketAction
from ksched.objects.core.volumes import Volume
from ksched.objects.machinery.base import Bool, Int, KubeModel, Many, ResourceList, Str, StrMap, Struct, values_of
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, STATUS, Kind
from ksched.objects.machinery.meta import (
    Condition,
    KubeObject,
    LabelSelector,
    LocalObjectReference,
    ObjectMeta,
    ObjectReference,
    condition_of,
)
from ksched.objects.machinery.selectors import NodeSelector, PreferredSchedulingTerm, node_selector_matches
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.pod_updates import check_pod_update
from ksched.objects.validation.pods import check_pod
from ksched.objects.wellknown import DISRUPTION_TARGET, FINISHED


class ResourceClaimReference(KubeModel):
    """A container's reference to an entry of ``spec.resourceClaims``."""

    name: Str | None = None
    request: Str | None = None


class ResourceRequirements(KubeModel):
    """The resource requests and limits of a container."""

    limits: ResourceList = Field(default_factory=dict)
    requests: ResourceList = Field(default_factory=dict)
    claims: Many[ResourceClaimReference] = ()


class ContainerPort(KubeModel):
    """A port of a container; ``host_port`` also takes that port of the node."""

    name: Str | None = None
    container_port: Int | None = None
    host_port: Int | None = None
    host_ip: Str | None = Field(default=None, alias="hostIP")
    protocol: Str | None = None


class EnvVar(KubeModel):
    """An environment variable."""

    name: Str | None = None
    value: Str | None = None
    value_from: Any = None


class VolumeMount(KubeModel):
    """The mount point of a volume in a container."""

    name: Str | None = None
    read_only: Bool | None = None
    recursive_read_only: Str | None = None
    mount_path: Str | None = None
    sub_path: Str | None = None
    mount_propagation: Str | None = None
    sub_path_expr: Str | None = None


class VolumeDevice(KubeModel):
    """The device path of a raw block volume in a container."""

    name: Str | None = None
    device_path: Str | None = None


class GRPCAction(KubeModel):
    """A probe by gRPC's health protocol."""

    port: Int | None = None
    service: Str | None = None


class Probe(KubeModel):
    """A periodic health check of a container."""

    exec: ExecAction | None = None
    http_get: HTTPGetAction | None = None
    tcp_socket: TCPSocketAction | None = None
    grpc: GRPCAction | None = None
    initial_delay_seconds: Int | None = None
    timeout_seconds: Int | None = None
    period_seconds: Int | None = None
    success_threshold: Int | None = None
    failure_threshold: Int | None = None
    termination_grace_period_seconds: Int | None = None


class ContainerRestartRule(KubeModel):
    """An action for certain exit codes, overriding the container's restart policy."""

    action: Str | None = None
    exit_codes: Any = None


class Container(KubeModel):
    """One container; in ``init_containers`` a ``restart_policy`` of Always makes it a sidecar."""

    name: Str | None = None
    image: Str | None = None
    command: Many[Str] = ()
    args: Many[Str] = ()
    working_dir: Str | None = None
    ports: Many[ContainerPort] = ()
    env_from: Many[Any] = ()
    env: Many[EnvVar] = ()
    resources: Struct[ResourceRequirements] = Field(default_factory=ResourceRequirements)
    resize_policy: Many[Any] = ()
    restart_policy: Str | None = None
    restart_policy_rules: Many[ContainerRestartRule] = ()
    volume_mounts: Many[VolumeMount] = ()
    volume_devices: Many[VolumeDevice] = ()
    liveness_probe: Probe | None = None
    readiness_probe: Probe | None = None
    startup_probe: Probe | None = None
    lifecycle: Any = None
    termination_message_path: Str | None = None
    termination_message_policy: Str | None = None
    image_pull_policy: Str | None = None
    security_context: Any = None
    stdin: Bool | None = None
    stdin_once: Bool | None = None
    tty: Bool | None = None


class EphemeralContainer(Container):
    """A debugging container added to a running pod; it has no resources."""

    target_container_name: Str | None = None


class Toleration(KubeModel):
    """Permission to run on nodes with matching taints; see :func:`ksched.objects.core.tolerations.tolerates`."""

    key: Str | None = None
    operator: Str | None = None
    value: Str | None = None
    effect: Str | None = None
    toleration_seconds: Int | None = None


class NodeAffinity(KubeModel):
    """A pod's required and preferred nodes."""

    required_during_scheduling_ignored_during_execution: NodeSelector | None = None
    preferred_during_scheduling_ignored_during_execution: Many[PreferredSchedulingTerm] = ()


class PodAffinityTerm(KubeModel):
    """A set of pods, by labels and namespaces, and the ``topology_key`` that defines co-location with them."""

    label_selector: LabelSelector | None = None
    namespaces: Many[Str] = ()
    topology_key: Str | None = None
    namespace_selector: LabelSelector | None = None
    match_label_keys: Many[Str] = ()
    mismatch_label_keys: Many[Str] = ()


class WeightedPodAffinityTerm(KubeModel):
    """A pod affinity term with a weight of 1 to 100."""

    weight: Int | None = None
    pod_affinity_term: PodAffinityTerm | None = None


class PodAffinity(KubeModel):
    """Required and preferred co-location with other pods."""

    required_during_scheduling_ignored_during_execution: Many[PodAffinityTerm] = ()
    preferred_during_scheduling_ignored_during_execution: Many[WeightedPodAffinityTerm] = ()


class PodAntiAffinity(KubeModel):
    """Required and preferred separation from other pods."""

    required_during_scheduling_ignored_during_execution: Many[PodAffinityTerm] = ()
    preferred_during_scheduling_ignored_during_execution: Many[WeightedPodAffinityTerm] = ()


class Affinity(KubeModel):
    """All affinity of a pod."""

    node_affinity: NodeAffinity | None = None
    pod_affinity: PodAffinity | None = None
    pod_anti_affinity: PodAntiAffinity | None = None


class TopologySpreadConstraint(KubeModel):
    """A limit on the skew of matching pods across the domains of ``topology_key``."""

    max_skew: Int | None = None
    topology_key: Str | None = None
    when_unsatisfiable: Str | None = None
    label_selector: LabelSelector | None = None
    min_domains: Int | None = None
    node_affinity_policy: Str | None = None
    node_taints_policy: Str | None = None
    match_label_keys: Many[Str] = ()


class PodSchedulingGate(KubeModel):
    """While a pod has gates it is not scheduled."""

    name: Str | None = None


class PodResourceClaim(KubeModel):
    """A ResourceClaim of the pod: one that exists, or one made for it from a template."""

    name: Str | None = None
    resource_claim_name: Str | None = None
    resource_claim_template_name: Str | None = None


class HostAlias(KubeModel):
    """An entry of the pod's hosts file."""

    ip: Str | None = None
    hostnames: Many[Str] = ()


class PodReadinessGate(KubeModel):
    """A condition that must be true before the pod is ready."""

    condition_type: Str | None = None


class PodOS(KubeModel):
    """Operating system of the containers."""

    name: Str | None = None


class PodSchedulingGroup(KubeModel):
    """The PodGroup that a pod is scheduled with."""

    pod_group_name: Str | None = None


class WorkloadReference(KubeModel):
    """The group inside a Workload that a pod is scheduled with in v1.35; each replica key is a group of its own."""

    name: Str | None = None
    pod_group: Str | None = None
    pod_group_replica_key: Str | None = None


class PodSpec(KubeModel):
    """The containers, volumes and scheduling constraints of a pod."""

    volumes: Many[Volume] = ()
    init_containers: Many[Container] = ()
    containers: Many[Container] = ()
    ephemeral_containers: Many[EphemeralContainer] = ()
    restart_policy: Str | None = None
    termination_grace_period_seconds: Int | None = None
    active_deadline_seconds: Int | None = None
    dns_policy: Str | None = None
    node_selector: StrMap = Field(default_factory=dict)
    service_account_name: Str | None = None
    service_account: Str | None = None
    automount_service_account_token: Bool | None = None
    node_name: Str | None = None
    host_network: Bool | None = None
    host_pid: Bool | None = Field(default=None, alias="hostPID")
    host_ipc: Bool | None = Field(default=None, alias="hostIPC")
    share_process_namespace: Bool | None = None
    security_context: Any = None
    image_pull_secrets: Many[LocalObjectReference] = ()
    hostname: Str | None = None
    subdomain: Str | None = None
    affinity: Affinity | None = None
    scheduler_name: Str | None = None
    tolerations: Many[Toleration] = ()
    host_aliases: Many[HostAlias] = ()
    priority_class_name: Str | None = None
    priority: Int | None = None
    dns_config: Any = None
    readiness_gates: Many[PodReadinessGate] = ()
    runtime_class_name: Str | None = None
    enable_service_links: Bool | None = None
    preemption_policy: Str | None = None
    overhead: ResourceList = Field(default_factory=dict)
    topology_spread_constraints: Many[TopologySpreadConstraint] = ()
    set_hostname_as_fqdn: Bool | None = Field(default=None, alias="setHostnameAsFQDN")
    os: PodOS | None = None
    host_users: Bool | None = None
    scheduling_gates: Many[PodSchedulingGate] = ()
    scheduling_group: PodSchedulingGroup | None = None
    workload_ref: WorkloadReference | None = None
    resource_claims: Many[PodResourceClaim] = ()
    resources: ResourceRequirements | None = None
    hostname_override: Str | None = None

    @property
    def required_nodes(self) -> NodeSelector | None:
        """The required node affinity, if there is one."""
        rules = self.affinity.node_affinity if self.affinity else None
        return rules.required_during_scheduling_ignored_during_execution if rules else None

    def selects(self, node: KubeObject) -> bool:
        """Return whether a node matches the node selector and the required node affinity."""
        labels, required = node.metadata.labels, self.required_nodes
        if any(labels.get(key) != value for key, value in self.node_selector.items()):
            return False
        return required is None or node_selector_matches(required, labels, node.name)


class ContainerStateWaiting(KubeModel):
    """The state of a container that is not running yet."""

    reason: Str | None = None
    message: Str | None = None


class ContainerStateRunning(KubeModel):
    """The state of a running container."""

    started_at: Str | None = None


class ContainerStateTerminated(KubeModel):
    """The state of a terminated container."""

    exit_code: Int | None = None
    signal: Int | None = None
    reason: Str | None = None
    message: Str | None = None
    started_at: Str | None = None
    finished_at: Str | None = None
    container_id: Str | None = Field(default=None, alias="containerID")


class ContainerState(KubeModel):
    """One of three; none set means waiting."""

    waiting: ContainerStateWaiting | None = None
    running: ContainerStateRunning | None = None
    terminated: ContainerStateTerminated | None = None


class ContainerStatus(KubeModel):
    """The container state that the kubelet reports."""

    name: Str | None = None
    state: ContainerState | None = None
    last_state: ContainerState | None = None
    ready: Bool | None = None
    restart_count: Int | None = None
    image: Str | None = None
    image_id: Str | None = Field(default=None, alias="imageID")
    container_id: Str | None = Field(default=None, alias="containerID")
    started: Bool | None = None
    allocated_resources: ResourceList = Field(default_factory=dict)
    allocated_resources_status: Any = None
    resources: ResourceRequirements | None = None
    volume_mounts: Any = None
    user: Any = None
    stop_signal: Str | None = None


class PodResourceClaimStatus(KubeModel):
    """The name of the ResourceClaim that was made from a template of the pod."""

    name: Str | None = None
    resource_claim_name: Str | None = None


class PodStatus(KubeModel):
    """The observed state of a Pod."""

    phase: Str | None = None
    conditions: Many[Condition] = ()
    message: Str | None = None
    reason: Str | None = None
    nominated_node_name: Str | None = None
    host_ip: Str | None = Field(default=None, alias="hostIP")
    host_ips: Any = Field(default=None, alias="hostIPs")
    pod_ip: Str | None = Field(default=None, alias="podIP")
    pod_ips: Any = Field(default=None, alias="podIPs")
    start_time: Str | None = None
    init_container_statuses: Many[ContainerStatus] = ()
    container_statuses: Many[ContainerStatus] = ()
    ephemeral_container_statuses: Many[ContainerStatus] = ()
    qos_class: Str | None = None
    resize: Str | None = None
    resource_claim_statuses: Many[PodResourceClaimStatus] = ()
    extended_resource_claim_status: Any = None
    node_allocatable_resource_claim_statuses: Any = None
    allocated_resources: ResourceList = Field(default_factory=dict)
    resources: ResourceRequirements | None = None
    observed_generation: Int | None = None

    @property
    def disruption(self) -> Condition | None:
        """The condition DisruptionTarget, which says why the pod is being evicted. The direct path keeps it."""
        conditions = values_of(self)["conditions"]
        return condition_of(conditions, DISRUPTION_TARGET) if conditions else None

    @property
    def scheduled(self) -> Condition | None:
        """The condition PodScheduled. The direct path has it only for autoscalers, while the pod waits."""
        return condition_of(values_of(self)["conditions"], "PodScheduled")

    @property
    def reports_resources(self) -> bool:
        """Whether the status may give other resources than the spec, as it does during a resize."""
        values = values_of(self)
        return bool(
            values["container_statuses"] or values["init_container_statuses"] or values["resources"] is not None
        )


class Pod(KubeObject):
    """The smallest schedulable unit."""

    API_VERSION = "v1"
    SHORT_NAMES = ("po",)

    spec: Struct[PodSpec] = Field(default_factory=PodSpec)
    status: Struct[PodStatus] = Field(default_factory=PodStatus)


def _grace_seconds(pod: Pod, asked: int | None) -> int:
    """Return the grace period, which is 0 for an unbound or finished pod (podStrategy.CheckGracefulDelete)."""
    if not pod.spec.node_name or pod.status.phase in FINISHED:
        return 0
    period = asked if asked is not None else pod.spec.termination_grace_period_seconds
    if period is None:
        return 30
    return period if period >= 0 else 1


POD = Kind(
    Pod,
    defaults=lambda pod: having(pod, spec=default_pod_spec(pod.spec)),
    rules=check_pod,
    update_rules=check_pod_update,
    update_order=(METADATA_CHANGE, METADATA, RULES, CHANGE),
    subresources=(STATUS, "binding", "ephemeralcontainers", "eviction", "resize"),
    fields={
        "spec.nodeName": attrgetter("spec.node_name"),
        "spec.schedulerName": attrgetter("spec.scheduler_name"),
        "spec.restartPolicy": attrgetter("spec.restart_policy"),
        "status.phase": attrgetter("status.phase"),
    },
    index_field="spec.nodeName",
    generation=("spec",),
    grace_seconds=_grace_seconds,
    collected=True,
)


class PodTemplateSpec(KubeModel):
    """The template from which a controller creates pods."""

    metadata: Struct[ObjectMeta] = Field(default_factory=ObjectMeta)
    spec: Struct[PodSpec] = Field(default_factory=PodSpec)


class Binding(KubeObject):
    """The assignment of the named pod to the ``target`` node. Its annotations are merged into the pod."""

    API_VERSION = "v1"

    target: Struct[ObjectReference] = Field(default_factory=ObjectReference)


def _binding_rules(errors: FieldErrors, binding: Binding) -> None:
    if binding.target.kind not in (None, "", "Node"):
        errors.unsupported("target.kind", binding.target.kind, ("Node", "<empty>"))
    errors.present("target.name", binding.target.name)


BINDING = Kind(Binding, rules=_binding_rules, stored=False)

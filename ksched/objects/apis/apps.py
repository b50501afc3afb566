"""Controllers of pods that run until stopped: apps/v1, and core/v1's ReplicationController (v1.36)."""

from collections.abc import Mapping
from typing import Any, Final

from pydantic import Field

from ksched.objects.core.defaulting import default_template, each, filled, having
from ksched.objects.core.pod import PodSpec, PodTemplateSpec
from ksched.objects.core.storage import PersistentVolumeClaim, default_claim
from ksched.objects.core.volumes import PersistentVolumeClaimVolumeSource, Volume
from ksched.objects.machinery.base import Bool, Int, IntOrStr, KubeModel, Many, Str, StrMap, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, SCALE, STATUS, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.workloads import (
    StatusRules,
    check_daemon_set,
    check_deployment,
    check_replica_set,
    check_replication_controller,
    check_stateful_set,
    check_stateful_set_update,
)

TEMPLATE_GENERATION: Final = "deprecated.daemonset.template.generation"
"""DaemonSet annotation that counts the changes of its template."""


class RollingUpdate(KubeModel):
    """Limits on unavailable and surge pods during a rollout, as numbers or percentages."""

    max_unavailable: IntOrStr | None = None
    max_surge: IntOrStr | None = None
    partition: Int | None = None


class UpdateStrategy(KubeModel):
    """The rollout strategy: RollingUpdate, Recreate (Deployment) or OnDelete (other kinds)."""

    type: Str | None = None
    rolling_update: RollingUpdate | None = None


class DeploymentSpec(KubeModel):
    """The desired state of a Deployment."""

    replicas: Int | None = None
    selector: LabelSelector | None = None
    template: Struct[PodTemplateSpec] = Field(default_factory=PodTemplateSpec)
    strategy: UpdateStrategy | None = None
    min_ready_seconds: Int | None = None
    revision_history_limit: Int | None = None
    paused: Bool | None = None
    progress_deadline_seconds: Int | None = None


class DeploymentStatus(KubeModel):
    """The observed state of a Deployment."""

    observed_generation: Int | None = None
    replicas: Int | None = None
    updated_replicas: Int | None = None
    ready_replicas: Int | None = None
    available_replicas: Int | None = None
    unavailable_replicas: Int | None = None
    terminating_replicas: Int | None = None
    conditions: Many[Condition] = ()
    collision_count: Int | None = None


class Deployment(KubeObject):
    """A replicated application, managed through one ReplicaSet per template."""

    API_VERSION = "apps/v1"
    SHORT_NAMES = ("deploy",)

    spec: Struct[DeploymentSpec] = Field(default_factory=DeploymentSpec)
    status: Struct[DeploymentStatus] = Field(default_factory=DeploymentStatus)


def _deployment_defaults(deployment: Deployment) -> Deployment:
    spec = filled(deployment.spec, replicas=1, revision_history_limit=10, progress_deadline_seconds=600)
    strategy = filled(spec.strategy or UpdateStrategy(), type="RollingUpdate")
    if strategy.type == "RollingUpdate":
        rolling = filled(strategy.rolling_update or RollingUpdate(), max_unavailable="25%", max_surge="25%")
        strategy = having(strategy, rolling_update=rolling)
    return having(deployment, spec=having(spec, strategy=strategy, template=default_template(spec.template)))


DEPLOYMENT = Kind(
    Deployment,
    defaults=_deployment_defaults,
    rules=lambda errors, deployment: check_deployment(errors, deployment.spec),
    immutable=("spec.selector",),
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    status_rules=StatusRules(
        (
            *("observed_generation", "replicas", "updated_replicas", "ready_replicas", "available_replicas"),
            *("unavailable_replicas", "terminating_replicas", "collision_count"),
        ),
        ("updated_replicas", "ready_replicas", "available_replicas"),
    ),
    prepare=without_status,
    subresources=(STATUS, SCALE),
    generation=("spec", "metadata.annotations"),
    collected=True,
)


class ReplicaSetSpec(KubeModel):
    """The desired state of a ReplicaSet."""

    replicas: Int | None = None
    min_ready_seconds: Int | None = None
    selector: LabelSelector | None = None
    template: Struct[PodTemplateSpec] = Field(default_factory=PodTemplateSpec)


class ReplicaSetStatus(KubeModel):
    """The observed state of a ReplicaSet or ReplicationController."""

    replicas: Int | None = None
    fully_labeled_replicas: Int | None = None
    ready_replicas: Int | None = None
    available_replicas: Int | None = None
    terminating_replicas: Int | None = None
    observed_generation: Int | None = None
    conditions: Many[Condition] = ()


class ReplicaSet(KubeObject):
    """A fixed number of replicas of one pod template."""

    API_VERSION = "apps/v1"
    SHORT_NAMES = ("rs",)

    spec: Struct[ReplicaSetSpec] = Field(default_factory=ReplicaSetSpec)
    status: Struct[ReplicaSetStatus] = Field(default_factory=ReplicaSetStatus)


def _replica_set_defaults(replica_set: ReplicaSet) -> ReplicaSet:
    spec = filled(replica_set.spec, replicas=1)
    return having(replica_set, spec=having(spec, template=default_template(spec.template)))


_REPLICA_PARTS: Final = ("fully_labeled_replicas", "ready_replicas", "available_replicas")

REPLICA_SET = Kind(
    ReplicaSet,
    defaults=_replica_set_defaults,
    rules=lambda errors, replica_set: check_replica_set(errors, replica_set.spec),
    immutable=("spec.selector",),
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    status_rules=StatusRules(
        ("replicas", *_REPLICA_PARTS, "observed_generation", "terminating_replicas"), _REPLICA_PARTS
    ),
    prepare=without_status,
    subresources=(STATUS, SCALE),
    generation=("spec",),
    collected=True,
    scheduler_event="",
)


class ReplicationControllerSpec(KubeModel):
    """The desired state of a ReplicationController; its selector is a plain map."""

    replicas: Int | None = None
    min_ready_seconds: Int | None = None
    selector: StrMap = Field(default_factory=dict)
    template: PodTemplateSpec | None = None


class ReplicationController(KubeObject):
    """The predecessor of ReplicaSet, still used by default topology spreading."""

    API_VERSION = "v1"
    SHORT_NAMES = ("rc",)

    spec: Struct[ReplicationControllerSpec] = Field(default_factory=ReplicationControllerSpec)
    status: Struct[ReplicaSetStatus] = Field(default_factory=ReplicaSetStatus)


def _controller_defaults(controller: ReplicationController) -> ReplicationController:
    spec = filled(controller.spec, replicas=1)
    if spec.template is not None:
        labels = spec.template.metadata.labels
        spec = having(spec, template=default_template(spec.template), selector=spec.selector or labels)
        if labels and not controller.metadata.labels:
            controller = controller.replaced(metadata=controller.metadata.replaced(labels=labels))
    return having(controller, spec=spec)


REPLICATION_CONTROLLER = Kind(
    ReplicationController,
    defaults=_controller_defaults,
    rules=lambda errors, controller: check_replication_controller(errors, controller.spec),
    update_order=(METADATA_CHANGE, RULES),
    status_rules=StatusRules(("replicas", *_REPLICA_PARTS, "observed_generation"), _REPLICA_PARTS),
    prepare=without_status,
    subresources=(STATUS, SCALE),
    generation=("spec",),
    orphans_dependents=True,
    scheduler_event="",
)


class StatefulSetOrdinals(KubeModel):
    """The ordinal of the first pod."""

    start: Int | None = None


class ClaimRetentionPolicy(KubeModel):
    """The policy for claims on deletion or scale-down: Retain or Delete."""

    when_deleted: Str | None = None
    when_scaled: Str | None = None


class StatefulSetSpec(KubeModel):
    """The desired state of a StatefulSet."""

    replicas: Int | None = None
    selector: LabelSelector | None = None
    template: Struct[PodTemplateSpec] = Field(default_factory=PodTemplateSpec)
    volume_claim_templates: Many[PersistentVolumeClaim] = ()
    service_name: Str | None = None
    pod_management_policy: Str | None = None
    update_strategy: UpdateStrategy | None = None
    revision_history_limit: Int | None = None
    min_ready_seconds: Int | None = None
    persistent_volume_claim_retention_policy: ClaimRetentionPolicy | None = None
    ordinals: StatefulSetOrdinals | None = None


class StatefulSetStatus(KubeModel):
    """The observed state of a StatefulSet."""

    observed_generation: Int | None = None
    replicas: Int | None = None
    ready_replicas: Int | None = None
    current_replicas: Int | None = None
    updated_replicas: Int | None = None
    current_revision: Str | None = None
    update_revision: Str | None = None
    collision_count: Int | None = None
    conditions: Many[Condition] = ()
    available_replicas: Int | None = None


class StatefulSet(KubeObject):
    """Pods with stable names and claims."""

    API_VERSION = "apps/v1"
    SHORT_NAMES = ("sts",)

    spec: Struct[StatefulSetSpec] = Field(default_factory=StatefulSetSpec)
    status: Struct[StatefulSetStatus] = Field(default_factory=StatefulSetStatus)


def _stateful_set_defaults(stateful_set: StatefulSet) -> StatefulSet:
    spec = filled(stateful_set.spec, replicas=1, revision_history_limit=10, pod_management_policy="OrderedReady")
    strategy = spec.update_strategy or UpdateStrategy()
    if not strategy.type:
        strategy = filled(strategy, type="RollingUpdate", rolling_update=RollingUpdate())
    if strategy.type == "RollingUpdate" and strategy.rolling_update is not None:
        strategy = having(strategy, rolling_update=filled(strategy.rolling_update, partition=0))
    retention = filled(
        spec.persistent_volume_claim_retention_policy or ClaimRetentionPolicy(),
        when_deleted="Retain",
        when_scaled="Retain",
    )
    spec = having(
        spec,
        update_strategy=strategy,
        persistent_volume_claim_retention_policy=retention,
        template=default_template(spec.template),
        volume_claim_templates=each(spec.volume_claim_templates, default_claim),
    )
    return having(stateful_set, spec=spec)


def _stateful_set_rules(errors: FieldErrors, stateful_set: StatefulSet) -> None:
    spec = stateful_set.spec
    claims = {claim.name: claim.name for claim in spec.volume_claim_templates}
    pod_spec = with_claims(spec.template.spec, claims)
    if pod_spec.hostname or pod_spec.subdomain:  # the controller gives its own
        pod_spec = pod_spec.replaced(hostname=None, subdomain=None)
    check_stateful_set(errors, stateful_set, having(spec.template, spec=pod_spec))


def with_claims(spec: PodSpec, claims: Mapping[str, str]) -> PodSpec:
    """Add a volume for each of ``claims`` (keyed by claim template), replacing volumes of the same name."""
    if not claims:
        return spec
    claim_volumes = (
        Volume(name=name, persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=claim))
        for name, claim in claims.items()
    )
    own = (volume for volume in spec.volumes if volume.name not in claims)
    return spec.replaced(volumes=(*claim_volumes, *own))


def _without_max_unavailable(stateful_set: StatefulSet) -> StatefulSet:
    """Drop ``maxUnavailable``, as upstream does while MaxUnavailableStatefulSet is off (the default)."""
    strategy = stateful_set.spec.update_strategy
    rolling = strategy.rolling_update if strategy is not None else None
    if strategy is None or rolling is None or rolling.max_unavailable is None:
        return stateful_set
    strategy = strategy.replaced(rolling_update=rolling.replaced(max_unavailable=None))
    return stateful_set.replaced(spec=stateful_set.spec.replaced(update_strategy=strategy))


STATEFUL_SET = Kind(
    StatefulSet,
    defaults=_stateful_set_defaults,
    name_rule=names.dns_label,
    rules=_stateful_set_rules,
    update_rules=check_stateful_set_update,
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    status_rules=StatusRules(
        (
            *("replicas", "ready_replicas", "current_replicas", "updated_replicas", "available_replicas"),
            *("observed_generation", "collision_count"),
        ),
        ("ready_replicas", "current_replicas", "updated_replicas", "available_replicas"),
        ready="status.readyReplicas",
    ),
    prepare=lambda stateful_set: without_status(_without_max_unavailable(stateful_set)),
    prepare_update=lambda new, old: _without_max_unavailable(new),
    subresources=(STATUS, SCALE),
    generation=("spec",),
    collected=True,
    scheduler_event="",
)


class DaemonSetSpec(KubeModel):
    """The desired state of a DaemonSet."""

    selector: LabelSelector | None = None
    template: Struct[PodTemplateSpec] = Field(default_factory=PodTemplateSpec)
    update_strategy: UpdateStrategy | None = None
    min_ready_seconds: Int | None = None
    revision_history_limit: Int | None = None


class DaemonSetStatus(KubeModel):
    """The observed state of a DaemonSet."""

    current_number_scheduled: Int | None = None
    number_misscheduled: Int | None = None
    desired_number_scheduled: Int | None = None
    number_ready: Int | None = None
    observed_generation: Int | None = None
    updated_number_scheduled: Int | None = None
    number_available: Int | None = None
    number_unavailable: Int | None = None
    collision_count: Int | None = None
    conditions: Many[Condition] = ()


class DaemonSet(KubeObject):
    """One pod on every eligible node."""

    API_VERSION = "apps/v1"
    SHORT_NAMES = ("ds",)

    spec: Struct[DaemonSetSpec] = Field(default_factory=DaemonSetSpec)
    status: Struct[DaemonSetStatus] = Field(default_factory=DaemonSetStatus)


def _daemon_set_defaults(daemon_set: DaemonSet) -> DaemonSet:
    spec = filled(daemon_set.spec, revision_history_limit=10)
    strategy = filled(spec.update_strategy or UpdateStrategy(), type="RollingUpdate")
    if strategy.type == "RollingUpdate":
        rolling = filled(strategy.rolling_update or RollingUpdate(), max_unavailable=1, max_surge=0)
        strategy = having(strategy, rolling_update=rolling)
    return having(daemon_set, spec=having(spec, update_strategy=strategy, template=default_template(spec.template)))


def _new_daemon_set(daemon_set: DaemonSet) -> DaemonSet:
    """Set the template generation to 1 unless the user specified one."""
    written = daemon_set.metadata.annotations.get(TEMPLATE_GENERATION, "")
    generation = max(int(written), 1) if written.isdecimal() else 1
    return without_status(_of_generation(daemon_set, generation))


def _changed_daemon_set(new: DaemonSet, old: DaemonSet) -> DaemonSet:
    written = old.metadata.annotations.get(TEMPLATE_GENERATION, "")
    generation = int(written) if written.isdecimal() else 0
    return _of_generation(new, generation + (new.spec.template != old.spec.template))


def _of_generation(daemon_set: DaemonSet, generation: int) -> DaemonSet:
    annotations = daemon_set.metadata.annotations | {TEMPLATE_GENERATION: str(generation)}
    if annotations == daemon_set.metadata.annotations:
        return daemon_set
    return daemon_set.replaced(metadata=daemon_set.metadata.replaced(annotations=annotations))


DAEMON_SET = Kind(
    DaemonSet,
    defaults=_daemon_set_defaults,
    rules=lambda errors, daemon_set: check_daemon_set(errors, daemon_set.spec),
    immutable=("spec.selector",),
    update_order=(METADATA_CHANGE, CHANGE, RULES),
    status_rules=StatusRules(
        (
            *("current_number_scheduled", "number_misscheduled", "desired_number_scheduled", "number_ready"),
            *("observed_generation", "updated_number_scheduled", "number_available", "number_unavailable"),
            "collision_count",
        )
    ),
    prepare=_new_daemon_set,
    prepare_update=_changed_daemon_set,
    generation=("spec",),
    collected=True,
)


class ControllerRevision(KubeObject):
    """A snapshot of a StatefulSet or DaemonSet, used for updates and rollbacks."""

    API_VERSION = "apps/v1"

    data: Any = None
    revision: Int | None = None


def _revision_rules(errors: FieldErrors, revision: ControllerRevision) -> None:
    errors.at_least("revision", revision.revision, 0)
    if revision.data is None:
        errors.required("data", "data is mandatory")
    elif not isinstance(revision.data, dict):
        errors.required("data", "data must be a valid JSON object")


CONTROLLER_REVISION = Kind(
    ControllerRevision,
    rules=_revision_rules,
    immutable=("data",),
    update_order=(METADATA_CHANGE, METADATA, RULES, CHANGE),
    collected=True,
)

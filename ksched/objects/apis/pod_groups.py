"""Workload and PodGroup (k8s.io/api/scheduling): which pods are scheduled together, and how many at least.

In v1.35 a pod names a group inside a Workload (``spec.workloadRef``). Since v1.36 groups are objects of their own,
which a pod names in ``spec.schedulingGroup``, and a Workload has templates for them. The models read all of it.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from pydantic import Field

from ksched.objects.machinery.base import Int, KubeModel, Many, Str, Struct
from ksched.objects.machinery.kind import CHANGE, METADATA_CHANGE, RULES, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import IMMUTABLE, FieldErrors
from ksched.objects.validation.values import check_required

_VERSIONS: Final = ("v1alpha1", "v1alpha3", "v1beta1")
_MAX_TEMPLATES: Final = 8


class GangSchedulingPolicy(KubeModel):
    """All or nothing: no pod of the group starts unless ``min_count`` can."""

    min_count: Int | None = None


class PodGroupSchedulingPolicy(KubeModel):
    """``gang``, or ``basic`` for pods that start one by one."""

    basic: dict[str, Any] | None = None
    gang: GangSchedulingPolicy | None = None


class TopologyConstraint(KubeModel):
    """All pods of the group run on nodes with the same value of the label ``key``."""

    key: Str | None = None


class PodGroupSchedulingConstraints(KubeModel):
    """Placement constraints of a pod group."""

    topology: Many[TopologyConstraint] = ()


class PodGroupTemplate(KubeModel):
    """A group of a Workload; ``policy`` is what v1.35 calls its ``scheduling_policy``."""

    name: Str | None = None
    policy: PodGroupSchedulingPolicy | None = None
    scheduling_policy: PodGroupSchedulingPolicy | None = None
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    resource_claims: Many[Any] = ()
    disruption_mode: Any = None
    priority_class_name: Str | None = None
    priority: Int | None = None


class WorkloadSpec(KubeModel):
    """Groups (v1.35) or templates for them (since v1.36), and the object that owns the pods."""

    controller_ref: Any = None
    pod_groups: Many[PodGroupTemplate] = ()
    pod_group_templates: Many[PodGroupTemplate] = ()


class Workload(KubeObject):
    """The description of pod groups, created before their pods."""

    API_VERSION = "scheduling.k8s.io/v1alpha2"
    OLDER_VERSIONS = tuple(f"scheduling.k8s.io/{version}" for version in _VERSIONS)

    spec: Struct[WorkloadSpec] = Field(default_factory=WorkloadSpec)

    def policy(self, pod_group: str) -> PodGroupSchedulingPolicy | None:
        """Return the policy of one of its groups, None if it has no group of this name."""
        for group in self.spec.pod_groups:
            if group.name == pod_group:
                return group.policy or PodGroupSchedulingPolicy()
        return None


class PodGroupSpec(KubeModel):
    """The scheduling policy of a group. ``pod_group_template_ref``, later ``workload_ref``, names its origin."""

    pod_group_template_ref: Any = None
    workload_ref: Any = None
    scheduling_policy: Struct[PodGroupSchedulingPolicy] = Field(default_factory=PodGroupSchedulingPolicy)
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    resource_claims: Many[Any] = ()
    disruption_mode: Any = None
    priority_class_name: Str | None = None
    priority: Int | None = None


class PodGroupStatus(KubeModel):
    """Whether the group could be scheduled."""

    conditions: Many[Condition] = ()
    resource_claim_statuses: Many[Any] = ()


class PodGroup(KubeObject):
    """Pods that are scheduled together: those whose ``spec.schedulingGroup`` names it."""

    API_VERSION = "scheduling.k8s.io/v1alpha2"
    OLDER_VERSIONS = tuple(f"scheduling.k8s.io/{version}" for version in _VERSIONS[1:])

    spec: Struct[PodGroupSpec] = Field(default_factory=PodGroupSpec)
    status: Struct[PodGroupStatus] = Field(default_factory=PodGroupStatus)

    @property
    def topology_key(self) -> str | None:
        """The label whose value all nodes of the group must share, if there is to be one."""
        constraints = self.spec.scheduling_constraints
        return constraints.topology[0].key if constraints is not None and constraints.topology else None


def _check_policy(errors: FieldErrors, path: str, policy: PodGroupSchedulingPolicy | None) -> None:
    chosen = [] if policy is None else [name for name in ("basic", "gang") if getattr(policy, name) is not None]
    if len(chosen) != 1:
        must = "must specify one of" if not chosen else "must specify exactly one of"
        errors.invalid(path, f"{{{', '.join(chosen)}}}" if chosen else "", f"{must}: `basic`, `gang`")
    elif policy is not None and policy.gang is not None:
        if policy.gang.min_count is None:
            errors.required(f"{path}.gang.minCount")
        errors.at_least(f"{path}.gang.minCount", policy.gang.min_count, 1)


def _check_constraints(errors: FieldErrors, path: str, constraints: PodGroupSchedulingConstraints | None) -> None:
    topology: Sequence[TopologyConstraint] = () if constraints is None else constraints.topology
    errors.at_most(f"{path}.topology", topology, 1)
    for index, constraint in enumerate(topology):
        check_required(errors, f"{path}.topology[{index}].key", constraint.key, names.qualified_name)


def _check_groups(errors: FieldErrors, path: str, groups: Sequence[PodGroupTemplate]) -> None:
    errors.at_most(path, groups, _MAX_TEMPLATES)
    seen: set[str | None] = set()
    for index, group in enumerate(groups):
        at = f"{path}[{index}]"
        check_required(errors, f"{at}.name", group.name, names.dns_label)
        errors.unique(at, group.name, seen)
        field = "policy" if path == "spec.podGroups" else "schedulingPolicy"
        _check_policy(errors, f"{at}.{field}", group.policy if field == "policy" else group.scheduling_policy)
        _check_constraints(errors, f"{at}.schedulingConstraints", group.scheduling_constraints)


def _workload_rules(errors: FieldErrors, workload: Workload) -> None:
    spec = workload.spec
    if not (spec.pod_groups or spec.pod_group_templates):
        errors.required("spec.podGroupTemplates")
    _check_groups(errors, "spec.podGroups", spec.pod_groups)
    _check_groups(errors, "spec.podGroupTemplates", spec.pod_group_templates)


def _group_rules(errors: FieldErrors, group: PodGroup) -> None:
    _check_policy(errors, "spec.schedulingPolicy", group.spec.scheduling_policy)
    _check_constraints(errors, "spec.schedulingConstraints", group.spec.scheduling_constraints)


def _group_update_rules(errors: FieldErrors, new: PodGroup, old: PodGroup) -> None:
    """Allow only a gang's minimum count to change."""
    policies = (new.spec.scheduling_policy, old.spec.scheduling_policy)
    if (policies[0].gang is None) != (policies[1].gang is None):
        errors.invalid("spec.schedulingPolicy", policies[0], IMMUTABLE)


WORKLOAD = Kind(
    Workload,
    rules=_workload_rules,
    immutable=("spec.controller_ref", "spec.pod_groups", "spec.pod_group_templates"),
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    generation=("spec",),
    collected=True,
    scheduler_event="Workload",
    watched_on_demand=True,
)
POD_GROUP = Kind(
    PodGroup,
    rules=_group_rules,
    immutable=("spec.pod_group_template_ref", "spec.workload_ref", "spec.scheduling_constraints"),
    update_rules=_group_update_rules,
    update_order=(METADATA_CHANGE, RULES, CHANGE),
    prepare=without_status,
    generation=("spec",),
    collected=True,
    scheduler_event="PodGroup",
    watched_on_demand=True,
)


def gang_of(name: str, least: int, *, topology: Iterable[str] = ()) -> PodGroup:
    """Build a gang PodGroup with minimum count ``least``, on nodes that share the ``topology`` labels."""
    constraints = PodGroupSchedulingConstraints(topology=tuple(TopologyConstraint(key=key) for key in topology))
    spec = PodGroupSpec(scheduling_policy=_gang_policy(least))
    group = PodGroup(spec=spec.replaced(scheduling_constraints=constraints) if constraints.topology else spec)
    return group.replaced(metadata=group.metadata.replaced(name=name))


def workload_of(name: str, group: str, least: int) -> Workload:
    """Build a v1.35 Workload with one gang of minimum count ``least``."""
    workload = Workload(spec=WorkloadSpec(pod_groups=(PodGroupTemplate(name=group, policy=_gang_policy(least)),)))
    return workload.replaced(metadata=workload.metadata.replaced(name=name))


def _gang_policy(least: int) -> PodGroupSchedulingPolicy:
    return PodGroupSchedulingPolicy(gang=GangSchedulingPolicy(min_count=least))

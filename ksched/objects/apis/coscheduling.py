"""The PodGroup of kubernetes-sigs/scheduler-plugins, a custom resource (apis/scheduling/v1alpha1 there)."""

from typing import Any

from pydantic import Field

from ksched.objects.machinery.base import Int, KubeModel, ResourceList, Struct
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.validation.field_errors import FieldErrors


class CoschedulingGroupSpec(KubeModel):
    """How many pods start together, the free resources that this takes, and how long they hold nodes for each other."""

    min_member: Int | None = None
    min_resources: ResourceList = Field(default_factory=dict)
    schedule_timeout_seconds: Int | None = None


class CoschedulingGroup(KubeObject):
    """The gang of the pods whose label ``scheduling.x-k8s.io/pod-group`` names it."""

    KIND = "PodGroup"
    API_VERSION = "scheduling.x-k8s.io/v1alpha1"
    SHORT_NAMES = ("pg", "pgs")

    spec: Struct[CoschedulingGroupSpec] = Field(default_factory=CoschedulingGroupSpec)
    status: Any = None


def _group_spec_rules(errors: FieldErrors, group: CoschedulingGroup) -> None:
    errors.at_least("spec.minMember", group.spec.min_member, 1)


COSCHEDULING_GROUP = Kind(
    CoschedulingGroup,
    rules=_group_spec_rules,
    strict_finalizers=False,
    is_built_in=False,
    generation=("spec",),
    collected=True,
    scheduler_event="PodGroup",
    watched_on_demand=True,
)

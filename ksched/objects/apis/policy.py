"""PodDisruptionBudgets (k8s.io/api/policy/v1, v1.30)."""

from pydantic import Field

from ksched.objects.machinery.base import Int, IntOrStr, KubeModel, Many, Str, StrMap, Struct
from ksched.objects.machinery.kind import RULES, Kind, without_status
from ksched.objects.machinery.meta import Condition, KubeObject, LabelSelector
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_label_selector
from ksched.objects.validation.values import check_not_negative


class PodDisruptionBudgetSpec(KubeModel):
    """The minimum available or maximum unavailable pods, as a number or percentage."""

    min_available: IntOrStr | None = None
    selector: LabelSelector | None = None
    max_unavailable: IntOrStr | None = None
    unhealthy_pod_eviction_policy: Str | None = None


class PodDisruptionBudgetStatus(KubeModel):
    """The currently allowed disruptions; ``disrupted_pods`` (name to time) are already counted."""

    observed_generation: Int | None = None
    disrupted_pods: StrMap = Field(default_factory=dict)
    disruptions_allowed: Int | None = None
    current_healthy: Int | None = None
    desired_healthy: Int | None = None
    expected_pods: Int | None = None
    conditions: Many[Condition] = ()


class PodDisruptionBudget(KubeObject):
    """A limit on voluntary disruptions of the selected pods."""

    API_VERSION = "policy/v1"
    SHORT_NAMES = ("pdb",)

    spec: Struct[PodDisruptionBudgetSpec] = Field(default_factory=PodDisruptionBudgetSpec)
    status: Struct[PodDisruptionBudgetStatus] = Field(default_factory=PodDisruptionBudgetStatus)


def _budget_rules(errors: FieldErrors, budget: PodDisruptionBudget) -> None:
    spec = budget.spec
    if spec.min_available is not None and spec.max_unavailable is not None:
        shown = {
            "MinAvailable": spec.min_available,
            "Selector": spec.selector,
            "MaxUnavailable": spec.max_unavailable,
            "UnhealthyPodEvictionPolicy": spec.unhealthy_pod_eviction_policy,
        }
        errors.invalid("spec", shown, "minAvailable and maxUnavailable cannot be both set")
    for path, bound in (("spec.minAvailable", spec.min_available), ("spec.maxUnavailable", spec.max_unavailable)):
        errors.number_or_percent(path, bound)
        errors.at_most_all(path, bound)
    check_label_selector(errors, "spec.selector", spec.selector)
    policies = ("AlwaysAllow", "IfHealthyBudget")
    errors.one_of("spec.unhealthyPodEvictionPolicy", spec.unhealthy_pod_eviction_policy, policies)


def _budget_status_rules(errors: FieldErrors, new: PodDisruptionBudget, old: PodDisruptionBudget) -> None:
    counts = ("disruptions_allowed", "current_healthy", "desired_healthy", "expected_pods")
    check_not_negative(errors, "status", new.status, *counts)


POD_DISRUPTION_BUDGET = Kind(
    PodDisruptionBudget,
    name_rule=names.path_segment,
    rules=_budget_rules,
    update_order=(RULES,),
    status_rules=_budget_status_rules,
    prepare=without_status,
    unconditional=False,
    generation=("spec",),
    scheduler_event="",
)

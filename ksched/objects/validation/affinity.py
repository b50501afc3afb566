"""Rules for where a pod may or should run: affinity, tolerations, topology spread."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ksched.objects.core.tolerations import NO_EXECUTE, TAINT_EFFECTS
from ksched.objects.machinery.selectors import (
    GT,
    IN,
    LABEL_OPERATORS,
    LT,
    METADATA_NAME,
    NOT_IN,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
)
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_label_selector, check_value_count
from ksched.objects.validation.values import check

if TYPE_CHECKING:
    from ksched.objects.core.pod import (
        Affinity,
        NodeAffinity,
        PodAffinity,
        PodAffinityTerm,
        PodAntiAffinity,
        Toleration,
        TopologySpreadConstraint,
    )
    from ksched.objects.machinery.meta import LabelSelector

REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_ACTIONS: Final = ("DoNotSchedule", "ScheduleAnyway")
_POLICIES: Final = ("Honor", "Ignore")


def check_affinity(errors: FieldErrors, path: str, affinity: Affinity) -> None:
    """Validate ``spec.affinity``."""
    if affinity.node_affinity is not None:
        _check_node_affinity(errors, f"{path}.nodeAffinity", affinity.node_affinity)
    if affinity.pod_affinity is not None:
        _check_pod_affinity(errors, f"{path}.podAffinity", affinity.pod_affinity)
    if affinity.pod_anti_affinity is not None:
        _check_pod_affinity(errors, f"{path}.podAntiAffinity", affinity.pod_anti_affinity)


# --- nodes ----------------------------------------------------------------------------------------------------------


def _check_node_affinity(errors: FieldErrors, path: str, affinity: NodeAffinity) -> None:
    required = affinity.required_during_scheduling_ignored_during_execution
    if required is not None:
        check_node_selector(errors, f"{path}.{REQUIRED}", required)
    for index, term in enumerate(affinity.preferred_during_scheduling_ignored_during_execution):
        at = f"{path}.{_PREFERRED}[{index}]"
        _check_weight(errors, at, term.weight)
        if term.preference is not None:
            check_node_selector_term(errors, f"{at}.preference", term.preference, any_values=True)


def check_node_selector(errors: FieldErrors, path: str, selector: NodeSelector) -> None:
    """Validate a node selector: at least one term."""
    errors.present(
        f"{path}.nodeSelectorTerms", selector.node_selector_terms, "must have at least one node selector term"
    )
    for index, term in enumerate(selector.node_selector_terms):
        check_node_selector_term(errors, f"{path}.nodeSelectorTerms[{index}]", term)


def check_node_selector_term(
    errors: FieldErrors, path: str, term: NodeSelectorTerm, *, any_values: bool = False
) -> None:
    """Validate requirements on labels and ``metadata.name``. ``any_values`` permits invalid label values."""
    for index, requirement in enumerate(term.match_expressions):
        at = f"{path}.matchExpressions[{index}]"
        _check_operator(errors, at, requirement)
        check(errors, f"{at}.key", requirement.key or "", names.qualified_name)
        for position, value in enumerate(() if any_values else requirement.values):
            check(errors, f"{at}.values[{position}]", value, names.label_value)
    for index, field in enumerate(term.match_fields):
        _check_field(errors, f"{path}.matchFields[{index}]", field)


def _check_operator(errors: FieldErrors, path: str, requirement: NodeSelectorRequirement) -> None:
    operator, values = requirement.operator, requirement.values
    if operator in LABEL_OPERATORS:
        check_value_count(errors, path, operator, values)
    elif operator in (GT, LT):
        if len(values) != 1:
            errors.required(f"{path}.values", "must be specified single value when `operator` is 'Lt' or 'Gt'")
    else:
        errors.invalid(f"{path}.operator", operator or "", "not a valid selector operator")


def _check_field(errors: FieldErrors, path: str, requirement: NodeSelectorRequirement) -> None:
    if requirement.operator not in (IN, NOT_IN):
        errors.invalid(f"{path}.operator", requirement.operator or "", "not a valid selector operator")
    elif len(requirement.values) != 1:
        detail = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
        errors.required(f"{path}.values", detail)
    if requirement.key != METADATA_NAME:
        errors.invalid(f"{path}.key", requirement.key or "", "not a valid field selector key")
        return
    for index, value in enumerate(requirement.values):
        check(errors, f"{path}.values[{index}]", value, names.dns_subdomain)


def _check_weight(errors: FieldErrors, path: str, weight: int | None) -> None:
    if not 1 <= (weight or 0) <= 100:
        errors.invalid(f"{path}.weight", weight or 0, "must be in the range 1-100")


# --- pods -----------------------------------------------------------------------------------------------------------


def _check_pod_affinity(errors: FieldErrors, path: str, affinity: PodAffinity | PodAntiAffinity) -> None:
    for index, term in enumerate(affinity.required_during_scheduling_ignored_during_execution):
        _check_pod_affinity_term(errors, f"{path}.{REQUIRED}[{index}]", term)
    for index, weighted in enumerate(affinity.preferred_during_scheduling_ignored_during_execution):
        at = f"{path}.{_PREFERRED}[{index}]"
        _check_weight(errors, at, weighted.weight)
        if weighted.pod_affinity_term is None:
            errors.required(f"{at}.podAffinityTerm.topologyKey", "can not be empty")
        else:
            _check_pod_affinity_term(errors, f"{at}.podAffinityTerm", weighted.pod_affinity_term)


def _check_pod_affinity_term(errors: FieldErrors, path: str, term: PodAffinityTerm) -> None:
    check_label_selector(errors, f"{path}.labelSelector", term.label_selector)
    check_label_selector(errors, f"{path}.namespaceSelector", term.namespace_selector)
    for namespace in term.namespaces:
        check(errors, f"{path}.namespace", namespace, names.dns_label)
    _check_label_keys(errors, path, term.match_label_keys, term.mismatch_label_keys, term.label_selector)
    errors.present(f"{path}.topologyKey", term.topology_key, "can not be empty")
    check(errors, f"{path}.topologyKey", term.topology_key or "", names.qualified_name)


def _check_label_keys(
    errors: FieldErrors,
    path: str,
    matching: tuple[str, ...],
    others: tuple[str, ...],
    selector: LabelSelector | None,
) -> None:
    """Validate the label keys merged into a selector, which must not itself use the match keys."""
    for field, keys in (("matchLabelKeys", matching), ("mismatchLabelKeys", others)):
        if keys and selector is None:
            errors.forbidden(f"{path}.{field}", "must not be specified when labelSelector is not set")
        for index, key in enumerate(keys if selector is not None else ()):
            check(errors, f"{path}.{field}[{index}]", key, names.qualified_name)
    if selector is not None and matching:
        # The keys are merged before validation, so a single occurrence comes from the merge.
        seen = set(selector.match_labels)
        for requirement in selector.match_expressions:
            key = requirement.key or ""
            if key in matching and key in seen:
                detail = "exists in both matchLabelKeys and labelSelector"
                errors.invalid(f"{path}[{matching.index(key)}]", key, detail)
            seen.add(key)
    for index, key in enumerate(matching):
        if key in others:
            errors.invalid(
                f"{path}.matchLabelKeys[{index}]", key, "exists in both matchLabelKeys and mismatchLabelKeys"
            )


# --- taints ---------------------------------------------------------------------------------------------------------


def check_tolerations(errors: FieldErrors, path: str, tolerations: tuple[Toleration, ...]) -> None:
    """Validate keys, operators and effects of tolerations."""
    for index, toleration in enumerate(tolerations):
        at, operator, value = f"{path}[{index}]", toleration.operator or "", toleration.value or ""
        if toleration.key:
            check(errors, f"{at}.key", toleration.key, names.qualified_name)
        elif operator != "Exists":
            detail = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
            errors.invalid(f"{at}.operator", operator, detail)
        if toleration.toleration_seconds is not None and toleration.effect != NO_EXECUTE:
            detail = "effect must be 'NoExecute' when `tolerationSeconds` is set"
            errors.invalid(f"{at}.effect", toleration.effect or "", detail)
        if operator in ("Equal", ""):
            check(errors, f"{at}.operator", value, names.label_value)
        elif operator == "Exists":
            if value:
                errors.invalid(f"{at}.operator", value, "value must be empty when `operator` is 'Exists'")
        else:
            known = ("Equal", "Exists", "Lt", "Gt") if operator in ("Lt", "Gt") else ("Equal", "Exists")
            errors.unsupported(f"{at}.operator", operator, known)
        errors.one_of(f"{at}.effect", toleration.effect or None, TAINT_EFFECTS)


# --- topology -------------------------------------------------------------------------------------------------------


def check_spread_constraints(errors: FieldErrors, path: str, constraints: tuple[TopologySpreadConstraint, ...]) -> None:
    """Validate topology spread constraints, unique by key and action."""
    kinds = [(constraint.topology_key or "", constraint.when_unsatisfiable or "") for constraint in constraints]
    for index, constraint in enumerate(constraints):
        at, (key, action) = f"{path}[{index}]", kinds[index]
        if (constraint.max_skew or 0) <= 0:
            errors.invalid(f"{at}.maxSkew", constraint.max_skew or 0, "must be greater than zero")
        errors.present(f"{at}.topologyKey", key, "can not be empty")
        errors.one_of(f"{at}.whenUnsatisfiable", action, _ACTIONS)
        if kinds[index] in kinds[index + 1 :]:
            errors.duplicate(f"{at}.{{topologyKey, whenUnsatisfiable}}", f"{{{key}, {action}}}")
        if constraint.min_domains is not None:
            _check_min_domains(errors, f"{at}.minDomains", constraint.min_domains, action)
        errors.one_of(f"{at}.nodeAffinityPolicy", constraint.node_affinity_policy, _POLICIES)
        errors.one_of(f"{at}.nodeTaintsPolicy", constraint.node_taints_policy, _POLICIES)
        _check_label_keys(errors, at, constraint.match_label_keys, (), constraint.label_selector)
        check_label_selector(errors, f"{at}.labelSelector", constraint.label_selector)


def _check_min_domains(errors: FieldErrors, path: str, count: int, action: str) -> None:
    if count <= 0:
        errors.invalid(path, count, "must be greater than zero")
    if action != "DoNotSchedule":
        errors.invalid(path, count, f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}")

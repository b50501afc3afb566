"""Rules for controllers of pods that run until stopped, in the order in which upstream applies them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.machinery.base import camel
from ksched.objects.validation import names
from ksched.objects.validation.claims import check_claim_spec
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.internal import internal
from ksched.objects.validation.metadata import check_label_selector
from ksched.objects.validation.pods import (
    as_written,
    check_lasting,
    check_selected,
    check_selector,
    check_template,
    is_new,
)
from ksched.objects.validation.values import check, check_count, check_not_negative

if TYPE_CHECKING:
    from ksched.objects.apis.apps import (
        DaemonSetSpec,
        DeploymentSpec,
        ReplicaSetSpec,
        ReplicationControllerSpec,
        RollingUpdate,
        StatefulSet,
        UpdateStrategy,
    )
    from ksched.objects.core.pod import PodTemplateSpec
    from ksched.objects.machinery.meta import LabelSelector

_PATH: Final = "spec.template"
_STATEFUL_SET_FIELDS: Final = (
    *("replicas", "ordinals", "template", "update_strategy", "revision_history_limit"),
    *("persistent_volume_claim_retention_policy", "min_ready_seconds"),
)
"""The mutable fields of a StatefulSet."""


def check_deployment(errors: FieldErrors, spec: DeploymentSpec) -> None:
    """Validate the spec of a Deployment."""
    check_count(errors, "spec.replicas", spec.replicas)
    _check_replica_template(errors, spec.selector, spec.template)
    _check_deployment_strategy(errors, "spec.strategy", spec.strategy)
    seconds, ready = spec.progress_deadline_seconds, spec.min_ready_seconds or 0
    errors.at_least("spec.minReadySeconds", spec.min_ready_seconds, 0)
    errors.at_least("spec.revisionHistoryLimit", spec.revision_history_limit, 0)
    errors.at_least("spec.progressDeadlineSeconds", seconds, 0)
    if seconds is not None and seconds <= ready:
        errors.invalid("spec.progressDeadlineSeconds", seconds, "must be greater than minReadySeconds")


def check_replica_set(errors: FieldErrors, spec: ReplicaSetSpec) -> None:
    """Validate the spec of a ReplicaSet."""
    check_count(errors, "spec.replicas", spec.replicas)
    errors.at_least("spec.minReadySeconds", spec.min_ready_seconds, 0)
    _check_replica_template(errors, spec.selector, spec.template)


def _check_replica_template(errors: FieldErrors, selector: LabelSelector | None, template: PodTemplateSpec) -> None:
    """Validate the selector and template of a ReplicaSet or Deployment."""
    if selector is None:
        errors.required("spec.selector")
    elif not check_selector(errors, "spec.selector", selector, "deployment"):
        errors.invalid("spec.selector", as_written(selector), "invalid label selector")
        return
    check_selected(errors, _PATH, selector, template)
    check_template(errors, _PATH, template)
    check_lasting(errors, _PATH, template, "ReplicaSet")


def check_replication_controller(errors: FieldErrors, spec: ReplicationControllerSpec) -> None:
    """Validate a ReplicationController. The template is optional, since spreading reads only the selector."""
    errors.at_least("spec.minReadySeconds", spec.min_ready_seconds, 0)
    errors.present("spec.selector", spec.selector)
    check_count(errors, "spec.replicas", spec.replicas)
    if spec.template is not None:
        check_selected(errors, _PATH, spec.selector, spec.template)
        check_template(errors, _PATH, spec.template)
        check_lasting(errors, _PATH, spec.template, "ReplicationController")


# --- how pods are replaced ------------------------------------------------------------------------------------------


def _amount(value: int | str | None) -> int:
    """Convert a number or percentage to an int for comparison with 0."""
    if isinstance(value, str):
        return int(value[:-1]) if names.percentage(value) is None else 0
    return value or 0


def _check_deployment_strategy(errors: FieldErrors, path: str, strategy: UpdateStrategy | None) -> None:
    if strategy is None:
        return
    rolling = strategy.rolling_update
    if strategy.type == "Recreate":
        if rolling is not None:
            errors.forbidden(f"{path}.rollingUpdate", "may not be specified when strategy `type` is 'Recreate'")
    elif strategy.type != "RollingUpdate":
        errors.unsupported(path, internal(strategy, "DeploymentStrategy"), ("Recreate", "RollingUpdate"))
    elif rolling is not None:
        at, missing = f"{path}.rollingUpdate.maxUnavailable", rolling.max_unavailable
        errors.number_or_percent(at, missing)
        errors.number_or_percent(f"{path}.rollingUpdate.maxSurge", rolling.max_surge)
        if _amount(missing) == 0 and _amount(rolling.max_surge) == 0:
            errors.invalid(at, missing, "may not be 0 when `maxSurge` is 0")
        errors.at_most_all(at, missing)


def _check_daemon_set_strategy(errors: FieldErrors, path: str, strategy: UpdateStrategy | None) -> None:
    if strategy is None or strategy.type == "OnDelete":
        return
    if strategy.type != "RollingUpdate":
        errors.unsupported(path, internal(strategy, "DaemonSetUpdateStrategy"), ("RollingUpdate", "OnDelete"))
    elif strategy.rolling_update is not None:
        _check_one_way(errors, f"{path}.rollingUpdate", strategy.rolling_update)


def _check_one_way(errors: FieldErrors, path: str, rolling: RollingUpdate) -> None:
    """Check that exactly one of ``maxSurge`` and ``maxUnavailable`` is above 0."""
    fields = (("maxUnavailable", rolling.max_unavailable), ("maxSurge", rolling.max_surge))
    for field, value in fields:
        errors.number_or_percent(f"{path}.{field}", value)
    for field, value in fields:
        errors.at_most_all(f"{path}.{field}", value)
    missing, surplus = _amount(rolling.max_unavailable), _amount(rolling.max_surge)
    if missing and surplus:
        errors.invalid(f"{path}.maxSurge", rolling.max_surge, "may not be set when maxUnavailable is non-zero")
    elif not missing and not surplus:
        errors.required(f"{path}.maxUnavailable", "cannot be 0 when maxSurge is 0")


def _check_stateful_set_strategy(errors: FieldErrors, path: str, strategy: UpdateStrategy | None) -> None:
    if strategy is None:
        return
    shown = internal(strategy, "StatefulSetUpdateStrategy")
    if strategy.type == "OnDelete":
        if strategy.rolling_update is not None:
            detail = "only allowed for updateStrategy 'RollingUpdate'"
            errors.invalid(f"{path}.rollingUpdate", shown["RollingUpdate"], detail)
    elif strategy.type != "RollingUpdate":
        errors.invalid(path, shown, "must be 'RollingUpdate' or 'OnDelete'")
    elif strategy.rolling_update is not None:
        errors.at_least(f"{path}.rollingUpdate.partition", strategy.rolling_update.partition, 0)


# --- DaemonSet ------------------------------------------------------------------------------------------------------


def check_daemon_set(errors: FieldErrors, spec: DaemonSetSpec) -> None:
    """Validate the spec of a DaemonSet."""
    selector = spec.selector
    if check_label_selector(errors, "spec.selector", selector):
        check_selected(errors, _PATH, selector, spec.template)
    if selector is not None and not selector.match_labels and not selector.match_expressions:
        errors.invalid("spec.selector", {}, "empty selector is invalid for daemonset")
    check_template(errors, _PATH, spec.template)
    check_lasting(errors, _PATH, spec.template, "DaemonSet")
    errors.at_least("spec.minReadySeconds", spec.min_ready_seconds, 0)
    _check_daemon_set_strategy(errors, "spec.updateStrategy", spec.update_strategy)
    errors.at_least("spec.revisionHistoryLimit", spec.revision_history_limit, 0)


# --- StatefulSet ----------------------------------------------------------------------------------------------------


def check_stateful_set(errors: FieldErrors, stateful_set: StatefulSet, template: PodTemplateSpec) -> None:
    """Validate a StatefulSet and its pod template, which includes a volume per claim.

    Immutable fields are checked only on creation.
    """
    spec = stateful_set.spec
    if spec.pod_management_policy not in (None, "OrderedReady", "Parallel"):
        detail = "must be 'OrderedReady' or 'Parallel'"
        errors.invalid("spec.podManagementPolicy", spec.pod_management_policy, detail)
    _check_stateful_set_strategy(errors, "spec.updateStrategy", spec.update_strategy)
    retention = spec.persistent_volume_claim_retention_policy
    if retention is not None:
        at = "spec.persistentVolumeClaimRetentionPolicy"
        errors.one_of(f"{at}.whenDeleted", retention.when_deleted, ("Retain", "Delete"))
        errors.one_of(f"{at}.whenScaled", retention.when_scaled, ("Retain", "Delete"))
    if is_new(stateful_set):
        for index, claim in enumerate(spec.volume_claim_templates):
            check_claim_spec(errors, f"spec.volumeClaimTemplates[{index}].spec", claim.spec)
    check_count(errors, "spec.replicas", spec.replicas)
    errors.at_least("spec.minReadySeconds", spec.min_ready_seconds, 0)
    if spec.ordinals is not None:
        errors.at_least("spec.ordinals.start", spec.ordinals.start, 0)
    if spec.service_name and is_new(stateful_set):
        check(errors, "spec.serviceName", spec.service_name, names.dns_label)
    selector = spec.selector
    if selector is None:
        errors.required("spec.selector")
    if selector is None or check_selector(errors, "spec.selector", selector, "statefulset"):
        check_selected(errors, _PATH, selector, template)
        check_template(errors, _PATH, template)
    else:
        errors.invalid("spec.selector", as_written(selector), "")
    check_lasting(errors, _PATH, template, "StatefulSet")


def check_stateful_set_update(errors: FieldErrors, new: StatefulSet, old: StatefulSet) -> None:
    """Forbid changes to the immutable fields of a StatefulSet."""
    kept = {field: getattr(old.spec, field) for field in _STATEFUL_SET_FIELDS}
    if new.spec.replaced(**kept) != old.spec:
        fields = "'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit'"
        more = "'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds'"
        errors.forbidden("spec", f"updates to statefulset spec for fields other than {fields}, {more} are forbidden")


# --- status ---------------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class StatusRules:
    """Rules for the numbers in a controller's status."""

    counts: tuple[str, ...]
    """Attributes that are not negative."""
    parts: tuple[str, ...] = ()
    """Those that are at most ``replicas``."""
    ready: str = "readyReplicas"
    """The name used in messages for the upper bound of ``available_replicas``."""

    def __call__(self, errors: FieldErrors, new: Any, old: Any) -> None:
        """Validate a status update."""
        status = new.status
        check_not_negative(errors, "status", status, *self.counts)
        for name in self.parts:
            value = getattr(status, name) or 0
            if value > (status.replicas or 0):
                errors.invalid(f"status.{camel(name)}", value, "cannot be greater than status.replicas")
        if self.parts and (status.available_replicas or 0) > (status.ready_replicas or 0):
            detail = f"cannot be greater than {self.ready}"
            errors.invalid("status.availableReplicas", status.available_replicas, detail)
        if "collision_count" in self.counts and old.status.collision_count is not None:
            collisions = status.collision_count
            if collisions is None or collisions < old.status.collision_count:
                errors.invalid("status.collisionCount", collisions or 0, "cannot be decremented")

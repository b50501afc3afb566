"""The subresources that put a pod onto a node and take it off: pods/binding and pods/eviction."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.deletion import DeleteOptions, check_delete_preconditions
from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.apiserver.storage import Sizes
from ksched.cluster.apiserver.updates import other_uid
from ksched.cluster.clock import Clock
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.core.pod import POD, Pod, PodSpec, PodStatus
from ksched.objects.machinery.base import IdentityCache, sparse
from ksched.objects.machinery.meta import Condition, condition_of, set_condition, with_condition
from ksched.objects.wellknown import DISRUPTION_TARGET, FINISHED, PENDING

if TYPE_CHECKING:
    from ksched.cluster.apiserver.server import ApiServer

_MAX_KEPT = 1 << 14
_NODE_NAME_KEY = len(',"nodeName":""')


class Assignment(NamedTuple):
    """The content of a Binding: the node, a precondition on the pod's uid, and annotations and labels to add."""

    node: str
    uid: str | None
    annotations: Mapping[str, str] | None
    labels: Mapping[str, str] | None


class BoundSpecs:
    """Caches specs with ``nodeName`` set: one object per spec and node, shared by the pods of a template."""

    def __init__(self, sizes: Sizes | None) -> None:
        """Without ``sizes`` the specs are never stored in etcd, and can be sparse."""
        self._sizes = sizes
        # For each spec: the fields to copy, and its copies by node.
        self._by_node: IdentityCache[PodSpec, tuple[PodSpec, dict[str, PodSpec]]] = IdentityCache()
        self._kept = 0

    def get(self, spec: PodSpec, node: str) -> PodSpec:
        """Return ``spec`` with ``nodeName`` set to ``node``."""
        known = self._by_node.entries.get(id(spec))
        if known is None:
            known = spec, self._by_node.put(spec, (sparse(spec) if self._sizes is None else spec, {}))
        unbound, by_node = known[1]
        bound = by_node.get(node)
        if bound is None:
            if self._kept >= _MAX_KEPT:
                # Hundreds of specs times thousands of nodes would take more memory than the pods.
                for _, copies in self._by_node.entries.values():
                    copies[1].clear()
                self._kept = 0
            self._kept += 1
            bound = by_node[node] = unbound.replaced(node_name=node)
            if self._sizes is not None:
                self._sizes.specs.put(bound, self._sizes.of_spec(spec) + len(node) + _NODE_NAME_KEY)
        return bound


def bound(name: str, wanted: Assignment, clock: Clock, specs: BoundSpecs, clears_nomination: bool, pod: Pod) -> Pod:
    """Apply a Binding to a pod (pkg/registry/core/pod/storage, assignPod)."""
    node, wanted_uid, annotations, labels = wanted
    meta, spec = pod.metadata, pod.spec
    if not node:
        raise errors.internal("target.name: Required value")
    if wanted_uid and wanted_uid != meta.uid:
        raise other_uid(RESOURCES[Pod], pod, wanted_uid)
    if meta.deletion_timestamp is not None:
        raise _refused(name, f"pod {name} is being deleted, cannot be assigned to a host")
    if spec.node_name:
        raise _refused(name, f'pod {name} is already assigned to node "{spec.node_name}"')
    if spec.scheduling_gates:
        raise _refused(name, f"pod {name} has non-empty .spec.schedulingGates")
    status = pod.status
    if clears_nomination and status.nominated_node_name:
        status = status.replaced(nominated_node_name=None)
    if annotations:
        meta = meta.replaced(annotations={**meta.annotations, **annotations})
    if labels:
        meta = meta.replaced(labels={**meta.labels, **labels})
    return pod.replaced(metadata=meta, spec=specs.get(spec, node), status=_scheduled(status, clock.timestamp()))


def _refused(pod_name: str, why: str) -> errors.ApiError:
    return errors.conflict("pods/binding", pod_name, why)


# Copying a validated object is cheaper than constructing one.
_SCHEDULED = Condition(type="PodScheduled", status="True", last_transition_time="")
_LAST_SCHEDULED: IdentityCache[PodStatus, PodStatus] = IdentityCache(64)


def _scheduled(status: PodStatus, now: str) -> PodStatus:
    """Set PodScheduled to true. Pods with the same status and second share the result."""
    last = _LAST_SCHEDULED.get(status)
    if last is not None and last.conditions[-1].last_transition_time == now:
        return last
    conditions = with_condition(status.conditions, _SCHEDULED.replaced(last_transition_time=now))
    return _LAST_SCHEDULED.put(status, status.replaced(conditions=conditions))


_CAUSE: Final = "DisruptionBudget"
_VIOLATES: Final = "Cannot evict pod as it would violate the pod's disruption budget."
EVICTING: Final = Condition(
    type=DISRUPTION_TARGET, status="True", reason="EvictionByEvictionAPI", message="Eviction API: evicting"
)
_NONE_ALLOWED: Final = Condition(type="DisruptionAllowed", status="False", reason="InsufficientPods", message="")
_RETRY_AFTER_S: Final = 10
_MAX_DISRUPTED: Final = 2000
"""The most evictions that the disruption controller may not yet have observed."""


class Eviction:
    """Deletes a pod unless a disruption budget keeps it (pkg/registry/core/pod/storage/eviction.go)."""

    def __init__(self, api: ApiServer, namespace: str, name: str, options: DeleteOptions, then: Then) -> None:
        self._api = api
        self._namespace = namespace
        self._name = name
        self._options = options
        self._then = then

    def start(self) -> None:
        """Read the pod, and find the disruption budgets that cover it."""
        self._api.get(Pod, self._namespace, self._name, self._found)

    def _found(self, pod: Pod | None, error: ApiError | None) -> None:
        if pod is None:
            self._then(None, error)
        elif pod.status.phase in FINISHED or pod.metadata.deletion_timestamp is not None:
            self._remove(self._options, self._then)
        elif pod.status.phase == PENDING:
            self._remove_unchanged(pod, self.start)
        else:
            self._ask_budgets(pod)

    def _ask_budgets(self, pod: Pod) -> None:
        budgets = self._api.lookup.selecting("poddisruptionbudgets.policy", pod)
        ready = condition_of(pod.status.conditions, "Ready")
        if len(budgets) > 1:
            why = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
            self._then(None, errors.internal(why))
        elif not budgets:
            self._remove(self._options, self._then)
        elif (ready is None or ready.status != "True") and _lets_unready_go(budgets[0]):
            name = budgets[0].name
            self._remove_unchanged(pod, lambda: self._then(None, _not_observed(name)))
        else:
            take = taking_disruption(self._name, self._api.clock)
            self._api.patch(PodDisruptionBudget, self._namespace, budgets[0].name, take, "status", None, self._taken)

    def _taken(self, budget: PodDisruptionBudget | None, error: ApiError | None) -> None:
        if error is None:
            self._remove(self._options, self._then)
        else:
            self._then(None, error)

    def _remove_unchanged(self, pod: Pod, if_changed: Callable[[], object]) -> None:
        """Delete the pod only if it is unchanged: a budget might protect it if it has become ready."""
        if self._options.resource_version is not None:
            self._remove(self._options, self._then)
            return

        def removed(result: Any, error: ApiError | None) -> None:
            if error is not None and error.is_conflict:
                if_changed()
            else:
                self._then(result, error)

        self._remove(self._options._replace(resource_version=pod.metadata.resource_version), removed)

    def _remove(self, options: DeleteOptions, then: Then) -> None:
        """Add the DisruptionTarget condition, then delete the pod."""

        def mark(pod: Pod) -> Pod:
            check_delete_preconditions(POD, pod, options)
            conditions = set_condition(pod.status.conditions, EVICTING, self._api.clock.timestamp())
            return pod.replaced(status=pod.status.replaced(conditions=conditions))

        def marked(pod: Pod | None, error: ApiError | None) -> None:
            if pod is None:
                then(None, error)
                return
            version = None if options.resource_version is None else pod.metadata.resource_version
            wanted = options._replace(resource_version=version)
            self._api.delete(Pod, self._namespace, self._name, wanted, then)

        if self._api.is_dry_run:
            self._api.delete(Pod, self._namespace, self._name, options, then)
        else:
            self._api.patch(Pod, self._namespace, self._name, mark, "status", None, marked)


def taking_disruption(pod_name: str, clock: Clock) -> Callable[[PodDisruptionBudget], PodDisruptionBudget]:
    """Return the change that consumes one of a budget's allowed disruptions, or rejects the eviction."""

    def take(budget: PodDisruptionBudget) -> PodDisruptionBudget:
        status = budget.status
        if (status.observed_generation or 0) < (budget.metadata.generation or 0):
            raise _not_observed(budget.name)
        allowed = status.disruptions_allowed or 0
        if allowed < 0:
            raise _forbidden(budget, "pdb disruptions allowed is negative", "pdb disruptions allowed is negative")
        if len(status.disrupted_pods) > _MAX_DISRUPTED:
            why = "too many pending evictions not confirmed by PDB controller"
            unconfirmed = "DisruptedPods map too big - too many evictions not confirmed by PDB controller"
            raise _forbidden(budget, unconfirmed, why)
        if allowed == 0:
            raise _too_many(_why_none_is_left(budget))
        now = clock.timestamp()
        changes: dict[str, Any] = {
            "disruptions_allowed": allowed - 1,
            "disrupted_pods": status.disrupted_pods | {pod_name: now},
        }
        if allowed == 1:
            none_allowed = _NONE_ALLOWED.replaced(observed_generation=status.observed_generation)
            changes["conditions"] = set_condition(status.conditions, none_allowed, now)
        return budget.replaced(status=status.replaced(**changes))

    return take


def _why_none_is_left(budget: PodDisruptionBudget) -> str:
    status, subject = budget.status, f"The disruption budget {budget.name}"
    healthy, desired = status.current_healthy or 0, status.desired_healthy or 0
    condition = condition_of(status.conditions, "DisruptionAllowed")
    message = condition.message if condition is not None and condition.status == "False" else None
    if condition is not None and message and condition.reason == "SyncFailed":
        return f"{subject} does not allow evicting pods currently because it failed sync: {message}"
    if healthy <= desired:
        return f"{subject} needs {desired} healthy pods and has {healthy} currently"
    if condition is not None and message:
        return f"{subject} does not allow evicting pods currently ({condition.reason}): {message}"
    return f"{subject} does not allow evicting pods currently"


def _too_many(why: str, retry_after: int | None = None) -> ApiError:
    details = {"causes": [{"reason": _CAUSE, "message": why}]}
    return ApiError(429, "TooManyRequests", _VIOLATES, details, retry_after)


def _not_observed(budget_name: str) -> ApiError:
    return _too_many(f"The disruption budget {budget_name} is still being processed by the server.", _RETRY_AFTER_S)


def _forbidden(budget: PodDisruptionBudget, message: str, why: str) -> ApiError:
    error = errors.forbidden("poddisruptionbudget.policy", budget.name, message)
    cause = f"The disruption budget {budget.name} does not allow evicting pods currently: {why}"
    error.details = (error.details or {}) | {"causes": [{"reason": _CAUSE, "message": cause}]}
    return error


def _lets_unready_go(budget: PodDisruptionBudget) -> bool:
    """Return whether an unready pod may be evicted. By default, that requires enough healthy pods."""
    if budget.spec.unhealthy_pod_eviction_policy == "AlwaysAllow":
        return True
    desired = budget.status.desired_healthy or 0
    return (budget.status.current_healthy or 0) >= desired > 0

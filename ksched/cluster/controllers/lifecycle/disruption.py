"""Maintains the allowed disruptions in PodDisruptionBudget status (pkg/controller/disruption)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ksched.cluster.apiserver.registry import resource_name
from ksched.cluster.controllers.apps.rollout import resolve
from ksched.cluster.controllers.common.context import Context, Controller, SelectedPods
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.pods import is_finished, ready_since, referred
from ksched.cluster.controllers.common.status import set_pod_condition
from ksched.cluster.controllers.common.workqueue import Steps, WorkQueue, if_found
from ksched.objects.apis.apps import Deployment
from ksched.objects.apis.policy import PodDisruptionBudget, PodDisruptionBudgetStatus
from ksched.objects.core.pod import Pod
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import SCALE
from ksched.objects.machinery.meta import Condition, OwnerReference, condition_of, set_condition
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.wellknown import DISRUPTION_TARGET
from ksched.sim.kernel import MINUTE


def scale_of_owner(context: Context, pod: Pod, owner: OwnerReference) -> tuple[str, int]:
    """Return the UID and replicas of a pod's controller, or of the Deployment that owns that.

    Raise LookupError, with upstream's message, if it is missing or has no scale subresource.
    """
    kind = next((kind for kind in DECLARED.values() if kind.name == owner.kind), None)
    if kind is None:
        raise LookupError(f'no matches for kind "{owner.kind}" in version "{owner.api_version}"')
    if SCALE not in kind.subresources:
        raise LookupError(f"{resource_name(kind.model)} does not implement the scale subresource")
    found = referred(context.informer(kind.model), pod.namespace, owner)
    if found is None:
        raise LookupError(f'found no controllers for pod "{pod.name}"')
    above = found.metadata.controller
    if above is not None and above.kind == Deployment.KIND:
        found = referred(context.informer(Deployment), pod.namespace, above) or found
    return found.metadata.uid, found.spec.replicas or 0


DELETION_TIMEOUT = 2 * MINUTE
"""An entry of ``status.disruptedPods`` lapses if the pod is not being deleted this long after its eviction."""
STALE_AFTER = 2 * MINUTE
"""A pod that is not being deleted this long after it got the condition DisruptionTarget has it set to False."""
TERMINATION_BY_KUBELET = "TerminationByKubelet"
Key = tuple[str, str]


class DisruptionController(Controller):
    """Keys are (namespace, name) of budgets. Pods are watched from the first budget on."""

    COMPONENT = "controllermanager"

    def __init__(self, context: Context) -> None:
        super().__init__(context, workers=1)
        self._budgets = context.informer(PodDisruptionBudget)
        self._pods = SelectedPods(context, self._pod_changed)
        self.stale = WorkQueue(context.kernel, self.sync_stale_condition, context.config, workers=1)
        self._budgets.add_handler(
            self._budget_added, self._budget_updated, lambda budget: self._pods.forget(budget.namespace, budget.name)
        )

    # -- events -----------------------------------------------------------------------------------------------

    def _budget_added(self, budget: PodDisruptionBudget) -> None:
        if budget.spec.selector is not None:
            self._pods.select(budget.namespace, budget.name, LabelSelectorMatcher(budget.spec.selector))
        self.queue.add((budget.namespace, budget.name))

    def _budget_updated(self, old: PodDisruptionBudget, new: PodDisruptionBudget) -> None:
        if old.spec.selector != new.spec.selector:
            self._pods.forget(new.namespace, new.name)
            self._budget_added(new)
        self.queue.add((new.namespace, new.name))

    def _pod_changed(self, old: Pod | None, new: Pod | None, before: Sequence[str], after: Sequence[str]) -> None:
        if new is None:
            if old is not None:
                self._enqueue_budget_of(old, before)
            return
        self._enqueue_budget_of(new, after)
        left = self._until_stale(new)
        if left is not None:
            self.stale.add_after((new.namespace, new.name), left)

    def _enqueue_budget_of(self, pod: Pod, budgets: Sequence[str]) -> None:
        """Enqueue the pod's budget. Of several, pick one, as upstream does."""
        if len(budgets) > 1:
            message = (
                f'Pod "{pod.namespace}"/"{pod.name}" matches multiple PodDisruptionBudgets.  '
                f'Chose "{budgets[0]}" arbitrarily.'
            )
            self._record(pod, "MultiplePodDisruptionBudgets", message, WARNING)
        if budgets:
            self.queue.add((pod.namespace, budgets[0]))

    # -- a budget ---------------------------------------------------------------------------------------------

    def sync(self, key: Key) -> Steps:
        """Bring the budget's status up to date; if that fails for good, it allows no disruption."""
        budget = self._budgets.get(*key)
        if budget is None:
            return
        pods = self._pods.of(*key)
        if not pods:
            self._record(budget, "NoPods", "No matching pods found")
        try:
            expected, desired = self._expected(budget, pods)
        except LookupError as error:
            cause = str(error)
            message = f"Failed to calculate the number of expected pods: {cause}"
            self._record(budget, "CalculateExpectedPodCountFailed", message, WARNING)
            status = budget.status.replaced(disruptions_allowed=0)
            yield from self._write(budget, _concluded(status, "SyncFailed", cause, self._clock.timestamp()))
            return
        disrupted = self._disrupted(budget, pods)
        healthy = sum(
            1
            for pod in pods
            if pod.metadata.deletion_timestamp is None and pod.name not in disrupted and ready_since(pod) is not None
        )
        status = budget.status.replaced(
            current_healthy=healthy,
            desired_healthy=desired,
            expected_pods=expected,
            disruptions_allowed=max(healthy - desired, 0) if expected > 0 else 0,
            disrupted_pods=disrupted,
            observed_generation=budget.metadata.generation,
        )
        reason = "SufficientPods" if status.disruptions_allowed else "InsufficientPods"
        yield from self._write(budget, _concluded(status, reason, "", self._clock.timestamp()))
        if disrupted:
            first = min(self._clock.parse(time) for time in disrupted.values())
            self.queue.add_after(key, first + DELETION_TIMEOUT + 1 - self._kernel.now)

    def _expected(self, budget: PodDisruptionBudget, pods: list[Pod]) -> tuple[int, int]:
        """Return the expected and the desired healthy pod counts."""
        spec = budget.spec
        if spec.max_unavailable is not None or isinstance(spec.min_available, str):
            expected = self._scale_of_owners(budget, pods)
        else:
            expected = 0 if spec.min_available is None else len(pods)
        return expected, desired_healthy(budget, expected)

    def _scale_of_owners(self, budget: PodDisruptionBudget, pods: list[Pod]) -> int:
        """Sum the replicas of the pods' controllers, ignoring unmanaged pods."""
        pods_by_owner = {owner.uid: (pod, owner) for pod in pods if (owner := pod.metadata.controller) is not None}
        replicas = dict(scale_of_owner(self._context, pod, owner) for pod, owner in pods_by_owner.values())
        if any(pod.metadata.controller is None for pod in pods):
            selector = _go_text(budget)
            self._record(
                budget,
                "UnmanagedPods",
                f"Pods selected by this PodDisruptionBudget (selector: {selector}) were found to be unmanaged. As a "
                "result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. "
                'To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.',
                WARNING,
            )
        return sum(replicas.values())

    def _disrupted(self, budget: PodDisruptionBudget, pods: list[Pod]) -> dict[str, str]:
        """Return the unexpired ``status.disruptedPods`` entries of pods that are not terminating."""
        disrupted = {}
        for pod in pods:
            time = budget.status.disrupted_pods.get(pod.name)
            if time is None or pod.metadata.deletion_timestamp is not None:
                continue
            if self._clock.parse(time) + DELETION_TIMEOUT < self._kernel.now:
                where = f"{budget.namespace}/{budget.namespace}"  # not the budget's name: as upstream writes it
                message = f"Pod was expected by PDB {where} to be deleted but it wasn't"
                self._record(pod, "NotDeleted", message, WARNING)
            else:
                disrupted[pod.name] = time
        return disrupted

    def _write(self, budget: PodDisruptionBudget, status: PodDisruptionBudgetStatus) -> Any:
        if status == budget.status:
            return
        yield from if_found(self._client.update_status, budget.replaced(status=status))

    # -- pods that were to be disrupted -----------------------------------------------------------------------

    def _until_stale(self, pod: Pod) -> int | None:
        """Return the ns until the pod's DisruptionTarget condition is stale, or None."""
        target = condition_of(pod.status.conditions, DISRUPTION_TARGET)
        if target is None or target.status != "True" or target.reason == TERMINATION_BY_KUBELET:
            return None
        if pod.metadata.deletion_timestamp is not None or is_finished(pod):
            return None
        since = self._clock.parse(target.last_transition_time) if target.last_transition_time else self._kernel.now
        return max(since + STALE_AFTER - self._kernel.now, 0)

    def sync_stale_condition(self, key: Key) -> Steps:
        """Set a stale condition DisruptionTarget to False."""
        pod = self._context.informer(Pod).get(*key)
        left = self._until_stale(pod) if pod is not None else None
        if pod is None or left is None:
            return
        if left > 0:
            self.stale.add_after(key, left)
            return
        cleared = set_pod_condition(pod, Condition(type=DISRUPTION_TARGET, status="False"), self._clock.timestamp())
        yield from if_found(self._client.update_status, cleared)


def desired_healthy(budget: PodDisruptionBudget, expected: int) -> int:
    """Return how many of the ``expected`` pods must stay healthy; all of them if the budget sets no bound."""
    spec = budget.spec
    if spec.min_available is not None:
        return resolve(spec.min_available, expected, up=True, default=0)
    return max(expected - resolve(spec.max_unavailable, expected, up=True, default=0), 0)


def _concluded(status: PodDisruptionBudgetStatus, reason: str, message: str, now: str) -> PodDisruptionBudgetStatus:
    """Return the status with the condition that follows from it."""
    allowed = Condition(
        type="DisruptionAllowed",
        status="True" if reason == "SufficientPods" else "False",
        observed_generation=status.observed_generation,
        reason=reason,
        message=message,
    )
    return status.replaced(conditions=set_condition(status.conditions, allowed, now))


def _go_text(budget: PodDisruptionBudget) -> str:
    """Return the selector as Go prints a pointer to it."""
    selector = budget.spec.selector
    if selector is None:
        return "nil"
    labels = "".join(f"{key}: {value}," for key, value in sorted(selector.match_labels.items()))
    rules = "".join(
        f"LabelSelectorRequirement{{Key:{rule.key},Operator:{rule.operator},Values:[{' '.join(rule.values)}],}},"
        for rule in selector.match_expressions
    )
    expressions = f"MatchExpressions:[]LabelSelectorRequirement{{{rules}}}"
    return f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},{expressions},}}"

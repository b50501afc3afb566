"""Arguments of the plugin Kueue, in the terms and units of Kueue's own manifests and configuration."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import Annotated, Any, ClassVar, Literal

from pydantic import AfterValidator, BeforeValidator, Field, field_validator, model_serializer, model_validator

from ksched.common.documents import Document, validated
from ksched.common.times import parse_go_duration
from ksched.errors import InputError
from ksched.framework import InputFile
from ksched.objects import CPU
from ksched.objects.gpu import GPU_MILLI, MILLI_PER_GPU, WHOLE_GPU_RESOURCES
from ksched.objects.machinery.meta import LabelSelector
from ksched.objects.machinery.quantity import Quantity
from ksched.tables import PodView
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.shares.fair_reclaim import Strategy
from ksched_plugins.shares.owners import By
from ksched_plugins.shares.quota import ClusterQueue, Cohort, Flavor, FlavorGroup, Fungibility, Quota


def _checked(amount: str | int | float) -> str | int | float:
    Quantity.parse(amount)
    return amount


Amount = Annotated[str | int | float, AfterValidator(_checked)]
"""A quantity such as 4, 500m or 16Gi."""
StopPolicy = Literal["None", "Hold", "HoldAndDrain"]


class KueueSpec(PluginArgs):
    """The ``spec`` of one of Kueue's objects."""

    unsupported: ClassVar[Mapping[str, str]] = {}
    """The fields that are not modelled, each with what to do instead."""

    @model_validator(mode="before")
    @classmethod
    def _refuse_unsupported(cls, data: Any) -> Any:
        if not isinstance(data, dict):
            return data
        for key, advice in cls.unsupported.items():
            if data.get(key) and data[key] != {"admissionMode": "NoAdmissionFairSharing"}:
                raise ValueError(f"spec.{key} is not modelled: {advice}")
        return {key: value for key, value in data.items() if key not in cls.unsupported}


class ResourceQuota(PluginArgs):
    """A queue's quota for one resource."""

    name: str = Field(description="the resource's name")
    nominal_quota: Amount = Field(description="what the queue is entitled to")
    borrowing_limit: Amount | None = Field(None, description="how much it may borrow at most; null: what there is")
    lending_limit: Amount | None = Field(None, description="how much it lends at most; null: all it does not use")

    @field_validator("nominal_quota", "borrowing_limit", "lending_limit")
    @classmethod
    def _is_not_negative(cls, amount: Amount | None) -> Amount | None:
        if amount is not None and Quantity.parse(amount).milli_value() < 0:
            raise ValueError("a quota cannot be negative: write 0 or more")
        return amount


class FlavorQuotas(PluginArgs):
    """The quotas of one flavor."""

    name: str = Field("default", description="the ResourceFlavor's name")
    resources: tuple[ResourceQuota, ...] = Field(description="quotas by resource")


class ResourceGroup(PluginArgs):
    """Resources that come from the same flavors."""

    covered_resources: tuple[str, ...] = Field((), description="the names of the group's resources")
    flavors: tuple[FlavorQuotas, ...] = Field(min_length=1, description="tried in this order")

    @model_validator(mode="after")
    def _flavors_agree(self) -> ResourceGroup:
        first, names = self.flavors[0], [flavor.name for flavor in self.flavors]
        for flavor in self.flavors[1:]:
            if names.count(flavor.name) > 1:
                raise ValueError(f"flavors: {flavor.name} is listed twice; give each flavor its own name")
            if {one.name for one in flavor.resources} != {one.name for one in first.resources}:
                raise ValueError(
                    f"flavors: {first.name} and {flavor.name} must list the same resources; add nominalQuota: 0"
                )
        return self


class BorrowWithinCohort(PluginArgs):
    """The policy and priority limit for preempting in other queues while borrowing."""

    policy: Literal["Never", "LowerPriority"] = Field("Never", description="which workloads may be preempted")
    max_priority_threshold: int | None = Field(None, description="the highest priority that may be preempted")


class Preemption(PluginArgs):
    """The policies for preempting within the queue and from borrowers in its cohort."""

    within_cluster_queue: Literal["Never", "LowerPriority", "LowerOrNewerEqualPriority"] = Field(
        "Never", description="which of the queue's own workloads may be preempted"
    )
    reclaim_within_cohort: Literal["Never", "LowerPriority", "Any"] = Field(
        "Never", description="which workloads of borrowing queues may be preempted to reclaim nominal quota"
    )
    borrow_within_cohort: BorrowWithinCohort = Field(
        BorrowWithinCohort(), description="which workloads of borrowing queues may be preempted in order to borrow"
    )


class _FlavorFungibility(PluginArgs):
    """``Borrow`` and ``Preempt`` are the names of ``MayStopSearch`` in v1beta1."""

    when_can_borrow: Literal["MayStopSearch", "Borrow", "TryNextFlavor"] = "MayStopSearch"
    when_can_preempt: Literal["MayStopSearch", "Preempt", "TryNextFlavor"] = "TryNextFlavor"
    preference: Literal["BorrowingOverPreemption", "PreemptionOverBorrowing"] | None = None


def _fungibility(given: dict[str, Any] | None) -> Fungibility:
    try:
        spec = validated(_FlavorFungibility, Document(given or {}), strict=True)
    except InputError as error:
        raise ValueError(error.message + (f" ({error.hint})" if error.hint else "")) from None
    return Fungibility(
        stops_to_borrow=spec.when_can_borrow != "TryNextFlavor",
        stops_to_preempt=spec.when_can_preempt != "TryNextFlavor",
        prefers_preemption=spec.preference == "PreemptionOverBorrowing",
    )


class QueueWeight(PluginArgs):
    """A queue's weight under fair sharing."""

    weight: Amount = Field(1, description="one of weight 2 may borrow twice as much as others")


class ClusterQueueSpec(KueueSpec):
    """The ``spec`` of a ClusterQueue (v1beta1 or v1beta2)."""

    unsupported: ClassVar = {
        "admissionChecks": "remove it to admit by quota alone",
        "admissionChecksStrategy": "remove it to admit by quota alone",
        "admissionScope": "remove it, and add the plugin FairShare to order jobs by past usage",
        "concurrentAdmissionPolicy": "remove it to keep a workload in the flavor that admitted it",
    }

    resource_groups: tuple[ResourceGroup, ...] = Field(min_length=1, description="its quotas")
    cohort_name: str | None = Field(None, description="queues of one cohort lend each other what is idle")
    cohort: str | None = Field(None, description="v1beta1's name for `cohortName`")
    queueing_strategy: Literal["BestEffortFIFO", "StrictFIFO"] = Field(
        "BestEffortFIFO", description="whether newer workloads may go before one that does not fit"
    )
    preemption: Preemption = Field(Preemption(), description="which workloads it may preempt")
    fair_sharing: QueueWeight = Field(QueueWeight(), description="its weight")
    namespace_selector: dict[str, Any] | None = Field(
        None, description="the namespaces that may use it; not for traces"
    )
    flavor_fungibility: dict[str, Any] | None = Field(
        None, description="whenCanBorrow, whenCanPreempt and preference: when the next flavor is tried"
    )
    stop_policy: StopPolicy = Field("None", description="a stopped queue admits nothing")

    @field_validator("namespace_selector")
    @classmethod
    def _is_a_selector(cls, selector: dict[str, Any] | None) -> dict[str, Any] | None:
        if selector and LabelSelector.model_validate(selector).model_extra:
            raise ValueError("a selector has matchLabels and matchExpressions")
        return selector

    @model_validator(mode="after")
    def _choice_of_flavors_is_defined(self) -> ClusterQueueSpec:
        if any(len(group.flavors) > 1 for group in self.resource_groups):
            _fungibility(self.flavor_fungibility)
            names = [one.name for group in self.resource_groups for one in group.flavors[0].resources]
            if repeated := [name for name in names if names.count(name) > 1]:
                raise ValueError(f"resourceGroups: {repeated[0]} is listed twice; put all its flavors into one group")
        return self


class FairSharing(PluginArgs):
    """Fair sharing as in Kueue's configuration."""

    preemption_strategies: tuple[Strategy, ...] = Field(
        ("LessThanOrEqualToFinalShare", "LessThanInitialShare"), min_length=1, description="tried in this order"
    )


class RequeuingStrategy(PluginArgs):
    """How a workload queues again after its pods did not get ready."""

    timestamp: Literal["Eviction", "Creation"] = Field("Eviction", description="what its position in the queue follows")
    backoff_limit_count: int | None = Field(None, ge=0, description="how often it is requeued; null: without end")
    backoff_base_seconds: int = Field(60, ge=0, description="the first delay, which doubles each time")
    backoff_max_seconds: int = Field(3600, ge=0, description="the longest delay")


class WaitForPodsReady(PluginArgs):
    """``waitForPodsReady`` as in Kueue's configuration."""

    timeout: str = Field("30m", description="the time from admission in which a workload's pods have to get ready")
    recovery_timeout: str | None = Field(
        None, description="the time in which they have to get ready again; null: `timeout`, 0s: no limit"
    )
    block_admission: bool = Field(False, description="only false is modelled")
    requeuing_strategy: RequeuingStrategy = Field(RequeuingStrategy(), description="what follows an eviction")

    @model_validator(mode="after")
    def _is_modelled(self) -> WaitForPodsReady:
        if self.block_admission:
            raise ValueError("blockAdmission is not modelled: remove it, and add Coscheduling to start gangs whole")
        parse_go_duration(self.recovery_timeout or "0s")
        if not parse_go_duration(self.timeout):
            raise ValueError("timeout must be above 0: write waitForPodsReady: null for no limit")
        return self


def _by_name(given: Any) -> Any:
    """Convert manifests to a mapping from name to spec."""
    if not isinstance(given, Sequence) or isinstance(given, str):
        return given
    found = {}
    for manifest in given:
        try:
            name, spec = str(manifest["metadata"]["name"]), manifest["spec"]
            found[name] = validated(ClusterQueueSpec, Document(spec))
        except InputError as error:
            raise ValueError(
                f"ClusterQueue {name}: {error.message}" + (f" ({error.hint})" if error.hint else "")
            ) from None
        except (KeyError, TypeError):
            raise ValueError("a list holds ClusterQueue manifests, each with metadata.name and a spec") from None
    return found


class KueueArgs(PluginArgs):
    """``file``: a file with manifests of ClusterQueue, LocalQueue, ResourceFlavor, WorkloadPriorityClass and Cohort.
    ``manifests``: Kueue manifests, given inline.
    ``clusterQueues``: name -> spec, or a list of manifests. ``localQueues``: the trace's queue, tenant or user ->
    the ClusterQueue it belongs to; "*" stands for all others; without an entry the ClusterQueue of that name is meant.
    ``localQueueFrom``: the trace column that names the LocalQueue, by default the first that a pod names.
    ``fairSharing``: absent as in Kueue means off, ``{}`` on. ``quotaCheckStrategy``: whether resources without a quota
    keep a workload out (BlockUndeclared, Kueue's default) or do not count (IgnoreUndeclared). ``nominalQuotas``:
    ClusterQueue, or ``queue/flavor`` -> resource -> an amount that replaces its nominalQuota; ``gpu`` stands for any
    vendor's. ``localQueueDefaulting``: whether a LocalQueue named default gets the workloads that name no queue. On a
    cluster's history, the recorded objects are the default ``manifests``. ``handoverSeconds``: the time from the end of
    a trace's pod until a waiting workload gets its quota; on a history, the recorded median.
    ``workloadPriorityClassDefaulting``: whether a WorkloadPriorityClass named default applies to the workloads that
    name none. ``waitForPodsReady``: when a workload whose pods are not ready loses its quota; null: never."""

    cluster_queues: Annotated[dict[str, ClusterQueueSpec], BeforeValidator(_by_name)] = Field(default_factory=dict)
    file: InputFile = ""
    manifests: tuple[dict[str, Any], ...] = ()
    local_queues: dict[str, str] = Field(default_factory=dict)
    local_queue_from: By | None = None
    fair_sharing: FairSharing | None = None
    quota_check_strategy: Literal["BlockUndeclared", "IgnoreUndeclared"] = "BlockUndeclared"
    nominal_quotas: dict[str, dict[str, Amount]] = Field(default_factory=dict)
    local_queue_defaulting: bool = True
    handover_seconds: float = Field(0, ge=0, le=3600)
    workload_priority_class_defaulting: bool = True
    wait_for_pods_ready: WaitForPodsReady | None = WaitForPodsReady()

    @model_validator(mode="before")
    @classmethod
    def _other_kinds_are_manifests(cls, data: Any) -> Any:
        """Read a list under ``clusterQueues`` that has other kinds as well as ``manifests``."""
        given = data.get("clusterQueues") if isinstance(data, dict) else None
        if not isinstance(given, list) or "manifests" in data:
            return data
        kinds = {str(one.get("kind", "ClusterQueue")) for one in given if isinstance(one, dict)}
        return {**data, "clusterQueues": {}, "manifests": given} if kinds - {"ClusterQueue"} else data

    @model_serializer(mode="wrap")
    def _without_empty_file(self, dump: Any) -> Any:
        return {key: value for key, value in dump(self).items() if value or key not in ("file", "manifests")}

    @model_validator(mode="after")
    def _queues_exist(self) -> KueueArgs:
        if self.file or self.manifests:
            return self  # checked when they are read
        if not self.cluster_queues:
            raise ValueError(
                "Kueue needs queues: give 'clusterQueues', 'manifests' or 'file', or a trace that has them"
            )
        for local, name in self.local_queues.items():
            if name not in self.cluster_queues:
                known = ", ".join(self.cluster_queues)
                raise ValueError(
                    f"localQueues: {local!r} belongs to {name!r}, which is no ClusterQueue; known: {known}"
                )
        return self


def with_nominal_quota(spec: ClusterQueueSpec, target: str, resource: str, amount: Amount) -> ClusterQueueSpec:
    """Replace one quota of a queue. ``target`` is its name, or ``queue/flavor``.

    Raises:
        InputError: The queue has no such quota or several, or the amount is negative.
    """
    queue, _, wanted = target.partition("/")
    data = spec.model_dump(by_alias=True)
    flavors = [flavor for group in data["resourceGroups"] for flavor in group["flavors"]]
    quotas = [(flavor["name"], quota) for flavor in flavors for quota in flavor["resources"]]
    names = (resource, *WHOLE_GPU_RESOURCES) if resource == "gpu" else (resource,)
    matches = [quota for flavor, quota in quotas if wanted in ("", flavor) and quota["name"] in names]
    if len(matches) != 1:
        known = ", ".join(f"{queue}/{flavor}:{quota['name']}={quota['nominalQuota']}" for flavor, quota in quotas)
        problem = f"ClusterQueue {target} has {'several quotas' if matches else 'no quota'} for {resource}"
        raise InputError(problem, hint=f"choose one of: {known}")
    milli = Quantity.parse(amount).milli_value()
    if milli < 0:
        raise InputError(f"the quota of {target} for {resource} is negative", hint="write 0 or more")
    (quota,) = matches
    quota["nominalQuota"] = amount
    if quota["lendingLimit"] is not None and Quantity.parse(quota["lendingLimit"]).milli_value() > milli:
        quota["lendingLimit"] = amount
    return ClusterQueueSpec.model_validate(data)


def requests_of(pod: PodView) -> dict[str, int]:
    """Return a pod's quota requests: millicores, milli-GPU, and other resources in their own unit."""
    found = {name: amount for name, amount in pod.requests.items() if amount and _key(name) == name}
    return found if pod.gpu is None else found | {GPU_MILLI: pod.gpu.total_milli}


def _key(resource: str) -> str:
    """Map all GPU resource names to one key."""
    return GPU_MILLI if resource in WHOLE_GPU_RESOURCES else resource


def _amount(resource: str, amount: str | int | float) -> int:
    quantity = Quantity.parse(amount)
    if resource == CPU:
        return quantity.milli_value()
    return quantity.value() * (MILLI_PER_GPU if resource in WHOLE_GPU_RESOURCES else 1)


def cluster_queues(
    specs: Mapping[str, ClusterQueueSpec],
    shared: Mapping[str, Sequence[ResourceGroup]] | None = None,
    flavors: Mapping[str, Flavor] | None = None,
    from_manifests: Container[str] = (),
) -> dict[str, ClusterQueue]:
    """Build the queues from their specs and join them into cohorts.

    Args:
        specs: The queues by name.
        shared: The cohorts' own quota.
        flavors: The ResourceFlavors that are defined. Others have no labels or taints.
        from_manifests: The queues whose flavor names always count. Those of others are ignored in a cohort without
            labelled or alternative flavors.
    """
    shared, defined = shared or {}, flavors or {}

    def flavors_of(cohort: str | None, alone: Sequence[str] = ()) -> dict[str, Flavor]:
        names = (
            [name for name, spec in specs.items() if (spec.cohort_name or spec.cohort) == cohort] if cohort else alone
        )
        own = list(shared.get(cohort or "", ()))
        groups = own + [group for name in names for group in specs[name].resource_groups]
        named = own + [group for name in names if name in from_manifests for group in specs[name].resource_groups]
        used = {one.name: defined.get(one.name, Flavor(one.name)) for group in groups for one in group.flavors}
        pairs = {(one.name, group.flavors[0].name) for group in named for one in group.flavors[0].resources}
        is_distinct = (
            any(len(group.flavors) > 1 for group in groups)
            or any(flavor.labels for flavor in used.values())
            or len(pairs) > len(dict(pairs))
        )
        return {name: replace(flavor, is_distinct=is_distinct) for name, flavor in used.items()}

    of_cohort = cache(flavors_of)
    cohorts = {name: Cohort(name, own=_quotas(groups, of_cohort(name))) for name, groups in shared.items()}
    found = {}
    for name, spec in specs.items():
        cohort = spec.cohort_name or spec.cohort
        used = of_cohort(cohort) if cohort else flavors_of(None, [name])
        has_choice = any(len(group.flavors) > 1 for group in spec.resource_groups)
        borrowing = spec.preemption.borrow_within_cohort
        found[name] = ClusterQueue(
            name,
            _quotas(spec.resource_groups, used),
            cohorts.setdefault(cohort, Cohort(cohort)) if cohort else None,
            within_queue=spec.preemption.within_cluster_queue,
            reclaim=spec.preemption.reclaim_within_cohort,
            borrows_while_reclaiming=borrowing.policy != "Never",
            priority_threshold=borrowing.max_priority_threshold,
            weight=Quantity.parse(spec.fair_sharing.weight).milli_value() / 1000,
            strict=spec.queueing_strategy == "StrictFIFO",
            groups=_groups(spec.resource_groups, used),
            fungibility=_fungibility(spec.flavor_fungibility if has_choice else None),
        )
    return found


def _groups(groups: Sequence[ResourceGroup], flavors: Mapping[str, Flavor]) -> list[FlavorGroup]:
    """Convert resource groups. A resource that several list, such as GPUs under two names, belongs to the last."""
    last = {_key(one.name): group for group in groups for one in group.flavors[0].resources}
    return [
        FlavorGroup(
            frozenset(resource for resource, owner in last.items() if owner is group),
            tuple(flavors[one.name] for one in group.flavors),
        )
        for group in groups
    ]


def _quotas(groups: Sequence[ResourceGroup], flavors: Mapping[str, Flavor]) -> dict[str, Quota]:
    listed = (flavor for group in groups for flavor in group.flavors)
    return {flavors[flavor.name].key(_key(one.name)): _quota(one) for flavor in listed for one in flavor.resources}


def _quota(given: ResourceQuota) -> Quota:
    limits = (given.borrowing_limit, given.lending_limit)
    return Quota(
        _amount(given.name, given.nominal_quota),
        *(None if limit is None else _amount(given.name, limit) for limit in limits),
    )

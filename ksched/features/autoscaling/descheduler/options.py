"""Options of the descheduler: which strategies run, and which pods they spare (kubernetes-sigs/descheduler 0.36)."""

from __future__ import annotations

from typing import Annotated, Any, Literal, get_args

from pydantic import AfterValidator, Field, NonNegativeInt, model_validator

from ksched.common.options import Options
from ksched.framework.descheduling import Selector
from ksched.objects.selector_syntax import parse_selector
from ksched.sim.delays import Duration
from ksched.sim.kernel import MINUTE

DefaultProtection = Literal["PodsWithLocalStorage", "DaemonSetPods", "SystemCriticalPods", "FailedBarePods"]
ExtraProtection = Literal["PodsWithPVC", "PodsWithoutPDB", "PodsWithResourceClaims"]
Protection = Literal[DefaultProtection, ExtraProtection]
DEFAULT_PROTECTIONS: tuple[Protection, ...] = get_args(DefaultProtection)
DEFAULT_INTERVAL = 5 * MINUTE


def _parsable(text: str) -> str:
    parse_selector(text)
    return text


SelectorText = Annotated[str, AfterValidator(_parsable)]
Strategies = dict[str, dict[str, Any] | None]
_STRATEGIES = "by name, `module:Class` or `path/to/file.py:Class`, each with its arguments"


class EvictorOptions(Options):
    """The rules for evictable pods: upstream's DefaultEvictor."""

    protect: tuple[Protection, ...] = Field(
        DEFAULT_PROTECTIONS, description="kinds of pods that are never evicted; pods without an owner only once failed"
    )
    protected_storage_classes: tuple[str, ...] = Field((), description="limits `PodsWithPVC` to these classes")
    priority_threshold: int | None = Field(None, description="pods at or above this priority are not evicted")
    priority_threshold_class: str | None = Field(
        None, description="pods at or above this PriorityClass are not evicted"
    )
    label_selector: Selector | None = Field(None, description="only pods with these labels are evicted")
    namespace_label_selector: Selector | None = Field(None, description="only pods in such namespaces are evicted")
    node_fit: bool = Field(False, description="only pods that fit on another node are evicted")
    node_selector: SelectorText = Field("", description="the nodes that `node_fit` considers: `disk=ssd`")
    min_replicas: NonNegativeInt = Field(0, description="pods whose owner has fewer replicas are not evicted")
    min_pod_age: Duration = Field(0, description="minimum time since a pod's start for eviction")
    no_eviction_policy: Literal["Preferred", "Mandatory"] = Field(
        "Preferred", description="whether the annotation `prefer-no-eviction` defers or forbids eviction"
    )


class DeschedulerProfile(Options):
    """Strategies with their own evictor."""

    strategies: Strategies = Field(description=_STRATEGIES)
    evictor: EvictorOptions = Field(EvictorOptions(), description="rules that protect pods from eviction")


class DeschedulerOptions(Options):
    """The descheduler's policy: every ``interval`` the strategies run in order.

    A DeschedulerPolicy (descheduler/v1alpha2), or the path of a file with one, may be written instead.
    """

    interval: Duration = Field(DEFAULT_INTERVAL, gt=0, description="interval between rounds")
    policy: str | None = Field(None, description="a file with a DeschedulerPolicy, instead of the keys below")
    strategies: Strategies = Field(default_factory=dict, description=_STRATEGIES)
    evictor: EvictorOptions = Field(EvictorOptions(), description="rules that protect pods from eviction")
    profiles: tuple[DeschedulerProfile, ...] = Field((), description="further strategies, with other evictors")
    node_selector: SelectorText = Field("", description="the nodes that strategies see: `disk=ssd`; default: all")
    grace_period_seconds: NonNegativeInt | None = Field(None, description="grace period of evicted pods")
    max_evictions_per_node: NonNegativeInt | None = Field(None, description="eviction limit per round")
    max_evictions_per_namespace: NonNegativeInt | None = Field(None, description="eviction limit per round")
    max_evictions: NonNegativeInt | None = Field(None, description="eviction limit per round")

    @model_validator(mode="after")
    def _one_source(self) -> DeschedulerOptions:
        if self.policy is None and not (self.strategies or self.profiles):
            raise ValueError("name at least one of 'strategies', or a 'policy' file")
        fields = type(self).model_fields
        changed = [key for key, value in self if value != fields[key].get_default(call_default_factory=True)]
        if self.policy is not None and (others := [key for key in changed if key not in ("policy", "interval")]):
            raise ValueError(f"{others[0]!r} cannot be combined with 'policy': set it in the policy's file")
        return self

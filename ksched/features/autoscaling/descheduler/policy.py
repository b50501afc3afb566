"""Read upstream's DeschedulerPolicy (descheduler/v1alpha2) and translate it to :class:`DeschedulerOptions`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    AliasChoices,
    BaseModel,
    BeforeValidator,
    Field,
    NonNegativeInt,
    ValidationError,
    ValidationInfo,
    field_validator,
    model_validator,
)

from ksched.common.documents import Document, read_documents, validated
from ksched.common.nouns import did_you_mean
from ksched.common.options import CamelOptions
from ksched.errors import InputError
from ksched.features.autoscaling.descheduler.options import (
    DEFAULT_INTERVAL,
    DEFAULT_PROTECTIONS,
    DefaultProtection,
    DeschedulerOptions,
    DeschedulerProfile,
    EvictorOptions,
    ExtraProtection,
    Protection,
    SelectorText,
)
from ksched.framework.configure.registry import STRATEGIES, find
from ksched.framework.descheduling import Selector
from ksched.framework.extensions.strategy_args import ported_args
from ksched.sim.delays import Duration

KIND = "DeschedulerPolicy"
_EVICTOR = "DefaultEvictor"


class _StorageClass(CamelOptions):
    name: str = Field(min_length=1)


class _ClaimProtection(CamelOptions):
    protected_storage_classes: tuple[_StorageClass, ...] = ()


class _ProtectionConfig(CamelOptions):
    pods_with_pvc: _ClaimProtection = Field(_ClaimProtection(), alias="PodsWithPVC")


class _PodProtections(CamelOptions):
    default_disabled: tuple[DefaultProtection, ...] = ()
    extra_enabled: tuple[ExtraProtection, ...] = ()
    config: _ProtectionConfig = _ProtectionConfig()


class _PriorityThreshold(CamelOptions):
    value: int | None = None
    name: str | None = None

    @model_validator(mode="after")
    def _one(self) -> _PriorityThreshold:
        if self.value is not None and self.name:
            raise ValueError("set either 'value' or 'name', not both")
        return self


class DefaultEvictorArgs(CamelOptions):
    """The arguments of upstream's DefaultEvictor. The boolean ones are the deprecated form of ``podProtections``."""

    node_selector: SelectorText = ""
    label_selector: Selector | None = None
    namespace_label_selector: Selector | None = None
    priority_threshold: _PriorityThreshold = _PriorityThreshold()
    node_fit: bool = False
    min_replicas: NonNegativeInt = 0
    min_pod_age: Duration = 0
    no_eviction_policy: Literal["Preferred", "Mandatory", ""] = ""
    pod_protections: _PodProtections = _PodProtections()
    evict_local_storage_pods: bool = False
    evict_daemon_set_pods: bool = False
    evict_system_critical_pods: bool = False
    evict_failed_bare_pods: bool = False
    ignore_pvc_pods: bool = False
    ignore_pods_without_pdb: bool = Field(False, alias="ignorePodsWithoutPDB")

    def _switched(self) -> list[Protection]:
        """List the protections that the deprecated arguments switch off or on."""
        switches: dict[Protection, bool] = {
            "PodsWithLocalStorage": self.evict_local_storage_pods,
            "DaemonSetPods": self.evict_daemon_set_pods,
            "SystemCriticalPods": self.evict_system_critical_pods,
            "FailedBarePods": self.evict_failed_bare_pods,
            "PodsWithPVC": self.ignore_pvc_pods,
            "PodsWithoutPDB": self.ignore_pods_without_pdb,
        }
        return [name for name, is_set in switches.items() if is_set]

    @model_validator(mode="after")
    def _one_form(self) -> DefaultEvictorArgs:
        if self._switched() and (self.pod_protections.default_disabled or self.pod_protections.extra_enabled):
            raise ValueError(f"deprecated arguments exclude podProtections: list {self._switched()[0]} there instead")
        return self

    def as_options(self) -> EvictorOptions:
        """Translate to ksched's options."""
        listed = self.pod_protections
        switched = {*self._switched(), *listed.default_disabled, *listed.extra_enabled}
        protect = tuple(sorted(switched.symmetric_difference(DEFAULT_PROTECTIONS)))
        # Upstream ignores the threshold once critical pods may be evicted.
        threshold = self.priority_threshold if "SystemCriticalPods" in protect else _PriorityThreshold()
        return EvictorOptions.model_construct(
            protect=protect,
            protected_storage_classes=tuple(one.name for one in listed.config.pods_with_pvc.protected_storage_classes),
            priority_threshold=threshold.value,
            priority_threshold_class=threshold.name or None,
            label_selector=self.label_selector,
            namespace_label_selector=self.namespace_label_selector,
            node_fit=self.node_fit,
            node_selector=self.node_selector,
            min_replicas=self.min_replicas,
            min_pod_age=self.min_pod_age,
            no_eviction_policy=self.no_eviction_policy or "Preferred",
        )


def _check_keys(model: type[BaseModel], data: Mapping[str, Any]) -> None:
    """Refuse an unknown key and name the known ones, which the enclosing document's model cannot tell."""
    known = [field.alias or name for name, field in model.model_fields.items()]
    for key in data:
        if key not in known and key not in model.model_fields:
            advice = did_you_mean(str(key), known) or f"known keys: {', '.join(sorted(known))}"
            error = ValueError(f"unknown key; {advice}")
            raise ValidationError.from_exception_data(
                model.__name__, [{"type": "value_error", "loc": (key,), "input": data, "ctx": {"error": error}}]
            )


def _installed(name: str) -> type | None:
    """Return an installed strategy's class. References to files are resolved later, when their folder is known."""
    try:
        return None if ":" in name else find(name, family=STRATEGIES).cls
    except InputError as error:
        raise ValueError("; ".join(filter(None, (error.message, error.hint)))) from None


class _PluginConfig(CamelOptions):
    name: str
    args: dict[str, Any] = Field({}, validate_default=True)

    @field_validator("name")
    @classmethod
    def _known(cls, name: str) -> str:
        if name != _EVICTOR:
            _installed(name)
        return name

    @field_validator("args")
    @classmethod
    def _valid(cls, args: dict[str, Any], info: ValidationInfo) -> dict[str, Any]:
        """Validate the arguments here, so that an error names their line."""
        args = {key: value for key, value in args.items() if key not in ("apiVersion", "kind")}
        name = info.data.get("name", ":")
        model = DefaultEvictorArgs if name == _EVICTOR else getattr(_installed(name), "Args", None)
        if model is not None:
            _check_keys(model, args)
            model.model_validate(args, context=info.context)
        return args


class _PluginSet(CamelOptions):
    enabled: tuple[str, ...] = ()
    disabled: tuple[str, ...] = ()
    """Has no effect upstream either: no strategy is enabled by default, and the evictor always is."""


class _Plugins(CamelOptions):
    deschedule: _PluginSet = _PluginSet()
    balance: _PluginSet = _PluginSet()
    filter: _PluginSet = _PluginSet()
    pre_eviction_filter: _PluginSet = Field(
        _PluginSet(), validation_alias=AliasChoices("preEvictionFilter", "preevictionfilter")
    )
    presort: _PluginSet = _PluginSet()
    sort: _PluginSet = _PluginSet()

    @field_validator("deschedule", "balance")
    @classmethod
    def _implemented(cls, plugins: _PluginSet, info: ValidationInfo) -> _PluginSet:
        for name in plugins.enabled:
            if (found := _installed(name)) is not None and not hasattr(found, info.field_name or ""):
                other = "balance" if info.field_name == "deschedule" else "deschedule"
                raise ValueError(f"{name} is not a {info.field_name} plugin: enable it under {other!r}")
        return plugins

    @field_validator("filter", "pre_eviction_filter", "presort", "sort")
    @classmethod
    def _only_the_evictor(cls, plugins: _PluginSet) -> _PluginSet:
        if others := [name for name in plugins.enabled if name != _EVICTOR]:
            raise ValueError(f"{others[0]} is not modelled: restrict evictions with the arguments of {_EVICTOR}")
        return plugins


class _Profile(CamelOptions):
    name: str = ""
    plugin_config: tuple[_PluginConfig, ...] = ()
    plugins: _Plugins = _Plugins()

    def as_options(self) -> DeschedulerProfile:
        args = {one.name: one.args for one in reversed(self.plugin_config)}  # the first entry of a name counts
        evictor = DefaultEvictorArgs.model_validate(args.get(_EVICTOR, {}), context={"typed": True})
        strategies = {
            name: args.get(name) for name in (*self.plugins.deschedule.enabled, *self.plugins.balance.enabled)
        }
        return DeschedulerProfile(strategies=strategies, evictor=evictor.as_options())


def _check_layout(policy: Any) -> None:
    """Refuse the layout of v1alpha1, also if only its version was changed."""
    if not isinstance(policy, Mapping):
        return
    if policy.get("apiVersion") == "descheduler/v1alpha1" or "strategies" in policy:
        raise ValueError(
            "this policy has the outdated layout of v1alpha1, which the descheduler dropped in 0.31: write "
            "`apiVersion: descheduler/v1alpha2`, and replace `strategies` with `profiles`, such as "
            "`profiles: [{name: main, pluginConfig: [{name: PodLifeTime, args: {maxPodLifeTimeSeconds: 600}}], "
            "plugins: {deschedule: {enabled: [PodLifeTime]}}}]`. "
            f"Keys such as `evictLocalStoragePods` and `nodeFit` become args of {_EVICTOR}"
        )


class DeschedulerPolicy(CamelOptions):
    """Upstream's policy, plus ``interval``, which upstream takes as a flag."""

    api_version: Literal["descheduler/v1alpha2"]
    kind: Literal["DeschedulerPolicy"]
    interval: Duration = Field(DEFAULT_INTERVAL, gt=0)
    profiles: tuple[_Profile, ...] = Field(min_length=1)
    node_selector: SelectorText = ""
    max_no_of_pods_to_evict_per_node: NonNegativeInt | None = None
    max_no_of_pods_to_evict_per_namespace: NonNegativeInt | None = None
    max_no_of_pods_to_evict_total: NonNegativeInt | None = None
    grace_period_seconds: NonNegativeInt | None = None
    eviction_failure_event_notification: bool = False
    """Changes no eviction."""
    metrics_collector: Any = None
    metrics_providers: Any = None

    @model_validator(mode="before")
    @classmethod
    def _has_current_layout(cls, policy: Any) -> Any:
        _check_layout(policy)
        return policy

    @model_validator(mode="after")
    def _usage_is_collected(self) -> DeschedulerPolicy:
        if self._has_collector():
            return self
        for profile in self.profiles:
            for config in profile.plugin_config:
                is_enabled = config.name in profile.plugins.balance.enabled
                if is_enabled and ported_args(_installed(config.name), config.args).reads_usage():
                    raise ValueError(
                        f"{config.name} has metricsUtilization, but the real descheduler would collect no metrics: "
                        "add `metricsProviders: [{source: KubernetesMetrics}]`"
                    )
        return self

    def _has_collector(self) -> bool:
        if isinstance(self.metrics_collector, Mapping) and self.metrics_collector.get("enabled"):
            return True
        providers = self.metrics_providers if isinstance(self.metrics_providers, list | tuple) else ()
        return "KubernetesMetrics" in [given.get("source") for given in providers if isinstance(given, Mapping)]

    def as_options(self) -> DeschedulerOptions:
        """Translate to ksched's options."""
        return DeschedulerOptions.model_construct(
            interval=self.interval,
            profiles=tuple(profile.as_options() for profile in self.profiles),
            node_selector=self.node_selector,
            grace_period_seconds=self.grace_period_seconds,
            max_evictions_per_node=self.max_no_of_pods_to_evict_per_node,
            max_evictions_per_namespace=self.max_no_of_pods_to_evict_per_namespace,
            max_evictions=self.max_no_of_pods_to_evict_total,
        )


def is_policy(data: Any) -> bool:
    """Test whether the data of a document is a DeschedulerPolicy."""
    return isinstance(data, Mapping) and data.get("kind") == KIND


def read_policy(document: Document) -> DeschedulerOptions:
    """Translate a DeschedulerPolicy; raise InputError with the line of what is wrong."""
    return validated(DeschedulerPolicy, document).as_options()


def with_policy_file(options: DeschedulerOptions, folder: Path) -> DeschedulerOptions:
    """Replace the reference to a policy's file, relative to ``folder``, with its content."""
    if options.policy is None:
        return options
    path = folder / options.policy
    policies = [document for document in read_documents(path, "descheduler policy") if is_policy(document.data)]
    if len(policies) != 1:
        raise InputError(f"expected one document with 'kind: {KIND}', found {len(policies)}", where=str(path))
    read = read_policy(policies[0])
    return read.model_copy(update={"interval": options.interval}) if "interval" in options.model_fields_set else read


def _translated(value: Any, info: ValidationInfo) -> Any:
    if isinstance(value, str):
        return {"policy": value}
    if isinstance(value, Mapping) and ("kind" in value or "apiVersion" in value):
        _check_layout(value)  # otherwise its keys would be reported as unknown
        _check_keys(DeschedulerPolicy, value)
        return DeschedulerPolicy.model_validate(value, context=info.context).as_options()
    return value


Descheduling = Annotated[DeschedulerOptions, BeforeValidator(_translated)]
"""Descheduler options in any of their forms."""

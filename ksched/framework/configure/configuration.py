"""KubeSchedulerConfiguration v1: the file a kube-scheduler is given, read strictly.

Keys are upstream's (k8s.io/kube-scheduler/config/v1/types.go). Keys that only concern the process kube-scheduler runs
in (leader election, profiling) are accepted and have no effect here.
"""

import math
import re
from collections.abc import Iterator
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any, NamedTuple, Self
from urllib.parse import urlsplit

from pydantic import Field, ValidationInfo, field_validator, model_validator
from pydantic.alias_generators import to_snake

from ksched.common.documents import Document, KeyPath, described, read_documents, validated
from ksched.common.nouns import count, did_you_mean
from ksched.common.options import CamelOptions
from ksched.common.times import parse_go_duration
from ksched.errors import InputError
from ksched.framework.configure.other_tools import POLICY_FILES, refuse_foreign_file
from ksched.objects.wellknown import DEFAULT_SCHEDULER

API_VERSION = "kubescheduler.config.k8s.io/v1"
KIND = "KubeSchedulerConfiguration"
_MIN_QPS = 0.01
_REFERENCE_KEYS = {"kind", "group", "version", "name", "namespace"}
"""The keys of a mapping that only refers to a configuration, such as the target of a patch."""
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
"""An annotation with an earlier copy of its own object."""
_MENTION = re.compile(r"""^[^#\n]*\bkind["']?\s*:\s*["']?KubeSchedulerConfig|^cluster:\s*$""", re.MULTILINE)
"""Marks a text that may have a configuration, or Talos's document or patch with one."""


class PluginEntry(CamelOptions):
    """A plugin enabled or disabled at a point. ``name``: an installed plugin, ``module:Class`` or
    ``path/to/file.py:Class``, relative to the profile. ``weight``: multiplies the plugin's score; 0 means 1.
    """

    name: str
    weight: int = Field(default=0, ge=0, le=2**31 - 1)


class PluginSet(CamelOptions):
    """A profile's changes at one extension point: ``enabled`` plugins come after the defaults, in this order; those
    under ``disabled`` are taken out of the defaults, "*" takes out all.
    """

    enabled: tuple[PluginEntry, ...] = ()
    disabled: tuple[PluginEntry, ...] = ()


class Plugins(CamelOptions):
    """A profile's ``plugins``: one set per extension point, and ``multiPoint`` for all a plugin implements.

    ``place``, for a plugin that places several pods at once, is ksched's own; kube-scheduler does not know it.
    ``placementGenerate`` and ``placementScore`` apply to pod groups.
    ``offeringScore`` and ``consolidation``, which an autoscaler calls, are ksched's own too, as is ``requests``.
    ``podGroupPostFilter``: accepted and ignored.
    """

    jobs: PluginSet = PluginSet()
    pre_enqueue: PluginSet = PluginSet()
    queue_sort: PluginSet = PluginSet()
    pre_filter: PluginSet = PluginSet()
    place: PluginSet = PluginSet()
    filter: PluginSet = PluginSet()
    post_filter: PluginSet = PluginSet()
    pre_score: PluginSet = PluginSet()
    score: PluginSet = PluginSet()
    reserve: PluginSet = PluginSet()
    permit: PluginSet = PluginSet()
    pre_bind: PluginSet = PluginSet()
    bind: PluginSet = PluginSet()
    post_bind: PluginSet = PluginSet()
    multi_point: PluginSet = PluginSet()
    placement_generate: PluginSet = PluginSet()
    placement_score: PluginSet = PluginSet()
    offering_score: PluginSet = PluginSet()
    consolidation: PluginSet = PluginSet()
    requests: PluginSet = PluginSet()
    pod_group_post_filter: PluginSet = PluginSet()

    def at(self, point: str) -> PluginSet:
        """Return the set of an extension point by its name in the file, e.g. "preFilter"."""
        found: PluginSet = getattr(self, to_snake(point))
        return found


class PluginConfig(CamelOptions):
    """Arguments of one plugin. ``name``: the plugin's name, without its file. ``args``: the plugin's arguments."""

    name: str
    args: dict[str, Any] = Field(default={})

    @field_validator("args")
    @classmethod
    def _without_type(cls, args: dict[str, Any]) -> dict[str, Any]:
        # Upstream files include the type of the args; the plugin's model is enough to validate them.
        return {key: value for key, value in args.items() if key not in ("apiVersion", "kind")}


class ProfileSpec(CamelOptions):
    """One entry of ``profiles``, as written.

    ``schedulerName``: pods with this scheduler name are placed by this profile. ``percentageOfNodesToScore``:
    overrides the top-level value. ``pluginConfig``: arguments, one entry a plugin.
    """

    scheduler_name: str = DEFAULT_SCHEDULER
    percentage_of_nodes_to_score: int | None = Field(default=None, ge=0, le=100)
    plugins: Plugins = Plugins()
    plugin_config: tuple[PluginConfig, ...] = ()


class ManagedResource(CamelOptions):
    """An extended resource that the extender manages. ``name``: the resource's name. ``ignoredByScheduler``:
    NodeResourcesFit ignores the resource."""

    name: str
    ignored_by_scheduler: bool = False

    @field_validator("name")
    @classmethod
    def _extended(cls, name: str) -> str:
        if "/" not in name or name.split("/", 1)[0].endswith("kubernetes.io"):
            raise ValueError(f"{name!r} is an invalid extended resource name")
        return name


class ExtenderSpec(CamelOptions):
    """A scheduler extender webhook (upstream: Extender in config/v1/types.go).

    ``urlPrefix``: ``http://host:port/path`` or ``python:module:function``. ``httpTimeout``: a Go duration;
    0 means 5 s. ``filterVerb``, ``prioritizeVerb``, ``preemptVerb`` and ``bindVerb``: path under ``urlPrefix``; empty:
    not called. ``weight``: multiplies the extender's scores. ``nodeCacheCapable``: it receives node names instead of
    nodes. ``ignorable``: scheduling continues if the extender does not respond. ``managedResources``: it is called only
    for pods that request one of them. ``enableHTTPS`` and ``tlsConfig``: not supported.
    """

    url_prefix: str
    filter_verb: str = ""
    preempt_verb: str = ""
    prioritize_verb: str = ""
    weight: int = Field(default=0, ge=0)
    bind_verb: str = ""
    enable_https: bool = Field(default=False, validation_alias="enableHTTPS", serialization_alias="enableHTTPS")
    tls_config: dict[str, Any] | None = None
    http_timeout: str = "5s"
    node_cache_capable: bool = False
    managed_resources: tuple[ManagedResource, ...] = ()
    ignorable: bool = False

    @property
    def timeout_s(self) -> float:
        """``httpTimeout`` in seconds."""
        return parse_go_duration(self.http_timeout) / 1e9 or 5.0

    @field_validator("http_timeout")
    @classmethod
    def _a_duration(cls, text: str) -> str:
        parse_go_duration(text)
        return text

    @model_validator(mode="after")
    def _supported(self) -> Self:
        if not self.url_prefix.startswith(("http://", "python:")):
            raise ValueError(f"urlPrefix {self.url_prefix!r} must begin with http:// or python:")
        try:
            _ = self.url_prefix.startswith("http://") and urlsplit(self.url_prefix).port
        except ValueError:
            raise ValueError(f"urlPrefix {self.url_prefix!r} must have the form http://HOST:PORT/PATH") from None
        if self.enable_https or self.tls_config:
            raise ValueError("extenders over TLS are not supported")
        if self.prioritize_verb and self.weight <= 0:
            raise ValueError("an extender with a prioritizeVerb needs a positive weight")
        return self


_CONNECTION_KEYS = ("qps", "burst", "kubeconfig", "acceptContentTypes", "contentType")


class ClientRateLimit(NamedTuple):
    """Requests a second, and how many may be sent at once. The defaults are kube-scheduler's."""

    qps: float = 50.0
    burst: int = 100

    @classmethod
    def of(cls, connection: dict[str, Any]) -> Self:
        """Read ``clientConnection``, where zero means the default. Raise ValueError for an invalid value."""
        for key in (key for key in connection if key not in _CONNECTION_KEYS):
            choices = did_you_mean(str(key), _CONNECTION_KEYS) or f"the keys are {', '.join(_CONNECTION_KEYS)}"
            raise ValueError(f"unknown key {key!r}; {choices}")
        qps, burst = (connection.get(key) or default for key, default in cls._field_defaults.items())
        if type(qps) not in (int, float) or not math.isfinite(qps) or 0 < qps < _MIN_QPS:
            raise ValueError(f"qps must be a number of at least {_MIN_QPS}, or negative for no limit, not {qps!r}")
        if type(burst) is not int or burst < 0:
            raise ValueError(f"burst must be a positive whole number, not {burst!r}")
        return cls(float(qps), burst)


class ConfigurationSpec(CamelOptions):
    """A KubeSchedulerConfiguration file.

    ``apiVersion`` and ``kind``: must have the default value. ``percentageOfNodesToScore``: the search ends when that
    share of the nodes was found feasible; 0 is upstream's adaptive sampling, upstream's own default.
    ``podInitialBackoffSeconds``: initial back-off of an unschedulable pod, doubled each time. ``podMaxBackoffSeconds``:
    maximum back-off of an unschedulable pod. ``clientConnection``: its ``qps`` (default 50; negative: no limit) and
    ``burst`` (default 100) apply with the cluster option ``scheduler.rate_limit``, which the preset ``realistic`` sets;
    upstream's other keys are ignored. ``autoscaler``: ksched's own, with the settings that a policy gives its
    autoscaler. ``parallelism``, ``leaderElection``, ``enableProfiling``, ``enableContentionProfiling``,
    ``delayCacheUntilActive``: accepted and ignored.
    """

    api_version: str = API_VERSION
    kind: str = KIND
    parallelism: int = Field(default=16, gt=0)
    percentage_of_nodes_to_score: int = Field(default=100, ge=0, le=100)
    """Upstream's default is 0 (adaptive sampling); here all nodes are scored unless the file says otherwise."""
    pod_initial_backoff_seconds: int = Field(default=1, gt=0)
    pod_max_backoff_seconds: int = Field(default=10, gt=0)
    profiles: tuple[ProfileSpec, ...] = (ProfileSpec(),)
    extenders: tuple[ExtenderSpec, ...] = ()
    autoscaler: dict[str, Any] = Field(default={})
    leader_election: dict[str, Any] = Field(default={})
    client_connection: dict[str, Any] = Field(default={})
    enable_profiling: bool = True
    enable_contention_profiling: bool = True
    delay_cache_until_active: bool = False

    @field_validator("api_version", "kind")
    @classmethod
    def _is_the_default(cls, text: str, info: ValidationInfo) -> str:
        if text != (expected := cls.model_fields[info.field_name or ""].default):
            raise ValueError(f"expected {expected}")
        return text

    @field_validator("client_connection")
    @classmethod
    def _valid_rate_limit(cls, connection: dict[str, Any]) -> dict[str, Any]:
        ClientRateLimit.of(connection)
        return connection

    @field_validator("extenders")
    @classmethod
    def _one_binder(cls, extenders: tuple[ExtenderSpec, ...]) -> tuple[ExtenderSpec, ...]:
        if sum(bool(extender.bind_verb) for extender in extenders) > 1:
            raise ValueError("only one extender can implement bind")
        managed = [resource.name for extender in extenders for resource in extender.managed_resources]
        for name in managed:
            if managed.count(name) > 1:
                raise ValueError(f"resource {name} is managed by two extenders")
        return extenders


def parse(document: Document) -> ConfigurationSpec:
    """Parse a configuration; InputError names the file, line, key and value of a problem."""
    if not isinstance(document.data, dict):
        found = "nothing" if document.data is None else described(document.data)
        raise InputError(f"expected a {KIND}, found {found}", where=document.place())
    refuse_foreign_file(document)
    spec = validated(ConfigurationSpec, document, strict=True)
    if spec.pod_max_backoff_seconds < spec.pod_initial_backoff_seconds:
        raise InputError(
            "podMaxBackoffSeconds must not be below podInitialBackoffSeconds",
            where=document.place(("podMaxBackoffSeconds",)),
        )
    if not spec.profiles:
        spec = spec.model_copy(update={"profiles": (ProfileSpec(),)})  # as kube-scheduler defaults it
    names = [profile.scheduler_name for profile in spec.profiles]
    for index, name in enumerate(names):
        if name in names[:index]:
            raise InputError("two profiles have the same schedulerName", where=document.place(("profiles", index)))
    return spec


def has_configuration(document: Document) -> bool:
    """Return whether a document is a configuration with its ``kind``, or has one nested in it, even a malformed one."""
    malformed: list[InputError] = []
    return any(_configurations(document, document.data, (), malformed)) or bool(malformed)


def read(path: Path) -> Document:
    """Return the one configuration of a file, which may be nested in another document, as a mapping or as text."""
    documents = read_documents(path, "scheduler configuration")
    malformed: list[InputError] = []
    found = [one for document in documents for one in _configurations(document, document.data, (), malformed)]
    if len(found) > 1:
        listed = "; ".join(_summary(*pair) for pair in found)
        raise InputError(
            f"expected one scheduler configuration, found {len(found)}: {listed}",
            where=str(path),
            hint="copy the one to use into a file of its own",
        )
    if found:
        return found[0][1]
    if malformed:
        raise malformed[0]
    for document in documents:
        refuse_foreign_file(document)
    kinds = [str(each.data["kind"]) for each in documents if isinstance(each.data, dict) and "kind" in each.data]
    if kinds or len(documents) > 1:
        raise _no_configuration(documents, kinds)
    return documents[0] if documents else Document(None, str(path))


def _no_configuration(documents: list[Document], kinds: list[str]) -> InputError:
    """Say what a file has in place of a configuration."""
    for document in documents:
        match document.data:
            case {"kind": "KubeSchedulerConfig", "apiVersion": "v1alpha1"}:
                hint = "it leaves the scheduler as it is, which is the policy default"
                return InputError("Talos's KubeSchedulerConfig has no 'config'", where=document.place(), hint=hint)
            case {"kind": kind} if "profiles" in document.data or str(kind).lower() == KIND.lower():
                return InputError(f"expected {KIND}, found {kind!r}", where=document.where(("kind",)))
    listed = f" ({', '.join(dict.fromkeys(kinds))})" if kinds else ""
    return InputError(
        f"has no settings of a scheduler or autoscaler: found {count(len(documents), 'document')} "
        f"and none of kind {KIND}{listed}",
        where=documents[0].file,
        hint=POLICY_FILES,
    )


def _configurations(
    document: Document, data: Any, at: KeyPath, malformed: list[InputError]
) -> Iterator[tuple[str, Document]]:
    """Yield the configurations in the ``data`` at ``at``, with their places. Errors of texts go to ``malformed``."""
    match data:
        case {"kind": kind} if kind == KIND and not at:
            yield document.where(), document
        case {"kind": kind} if kind == KIND and not data.keys() <= _REFERENCE_KEYS:
            yield document.where(at), document.part(data, at, "")
        case {"kind": "SchedulerConfiguration", "spec": {"profiles": _} as spec} if "rawConfig" not in spec:
            # The earlier form of AKS's resource has the keys themselves, without a kind.
            yield document.where((*at, "spec")), document.part(spec, (*at, "spec"), "")
        case dict() if _is_talos_configuration(document, data, at):
            yield document.where(at), document.part(data, at, "")
        case dict() | list():
            for step, value in data.items() if isinstance(data, dict) else enumerate(data):
                if step != _LAST_APPLIED:
                    yield from _configurations(document, value, (*at, step), malformed)
        case str() if at and _MENTION.search(data):
            try:
                embedded = document.embedded(at)
            except InputError as error:  # the text may be a script that only mentions a configuration
                malformed.append(error)
                return
            for inner in embedded:
                for _, configuration in _configurations(inner, inner.data, (), malformed):
                    yield f"{document.place(at)}: {at[-1]}", configuration


def _is_talos_configuration(document: Document, data: dict[Any, Any], at: KeyPath) -> bool:
    """Test for the places in which Talos keeps a configuration. It fills in the ``kind`` itself."""
    if not data or not at:
        return False
    match reduce(getitem, at[:-1], document.data), at[-1]:
        case ({"kind": "KubeSchedulerConfig"}, "config") | ({"path": "/cluster/scheduler/config"}, "value"):
            return True
    return at[-3:] == ("cluster", "scheduler", "config")


def _summary(where: str, document: Document) -> str:
    """Describe a configuration by its place and its scheduler names."""
    profiles = document.data.get("profiles")
    listed = [profile for profile in profiles if isinstance(profile, dict)] if isinstance(profiles, list) else []
    names = [str(profile.get("schedulerName", DEFAULT_SCHEDULER)) for profile in listed or [{}]]
    return f"{where} ({', '.join(names)})"

"""The keys of a policy.

A fragment is a ``profile`` file, or upstream's ``plugins`` and ``pluginConfig`` of one profile, or the short form:
``plugins: [ShortestJobFirst]`` (added to the default profile at all their extension points), ``score: {FreeMemory: 5,
NodeResourcesFit: 1}`` (replaces the default scores), ``filter: [GpuShare]`` (added without their scores), ``place:
BatchAssignment`` (places several pods at once), ``disable: [ImageLocality]``. ``args`` and ``configuration`` go with
each form. Names such as ``MostAllocated`` are expanded by :mod:`ksched.runs.policies.names`.
"""

from __future__ import annotations

from typing import Any, Self

from pydantic import ConfigDict, Field, NonNegativeInt, ValidationInfo, field_validator, model_validator

from ksched.common.options import Options
from ksched.framework.protocols import POINTS, REQUESTS
from ksched.runs.scaler_options.settings import MODELS, as_settings
from ksched.sim.delays import Duration

_SHORT_FORM = ("score", "filter", "place", "disable")
_OTHER_POINTS = {"multiPoint", *POINTS, *POINTS.values()} - {*_SHORT_FORM, REQUESTS}


class PolicyFragment(Options):
    """The keys of a policy in an experiment file."""

    model_config = ConfigDict(populate_by_name=True)

    profile: str | None = Field(
        None,
        description="a file with a KubeSchedulerConfiguration or with these keys, relative to the experiment file, or "
        "names such as `MostAllocated+Backfill`. A policy that is a string means this key",
    )
    plugins: list[str] | dict[str, Any] | None = Field(
        None,
        description="a list of plugins to enable at all their extension points; one that scores has weight 1 unless "
        "`score` gives another. Or a mapping: `plugins` of a profile, in upstream's form",
    )
    plugin_config: list[Any] | None = Field(None, alias="pluginConfig", description="`pluginConfig` of a profile")
    score: dict[str, NonNegativeInt] | None = Field(
        None,
        description="exactly these plugins score, with these weights; weight 0 leaves one out. `MostAllocated` and "
        "`LeastAllocated` stand for all default scores, with that strategy and weight for NodeResourcesFit",
    )
    filter: list[str] | None = Field(
        None,
        description="plugins enabled in addition to the defaults at every extension point they have (filter, "
        "preFilter, reserve, permit, ...), without their scores",
    )
    place: str | None = Field(None, description="a plugin that places pods in batches, replacing scoring")
    disable: list[str] | None = Field(None, description="plugins disabled at every extension point")
    requests: list[str] | None = Field(
        None,
        description="plugins that only set requests, beside any other keys; `[]` keeps the given requests, even if the "
        "baseline changes them",
    )
    args: dict[str, dict[str, Any]] = Field({}, description="plugin -> arguments that override the profile's")
    configuration: dict[str, Any] = Field({}, description="top-level keys of the scheduler configuration")
    autoscaler: str | dict[str, Any] | None = Field(
        None,
        description="its autoscaler's settings: the keys of `autoscaling.scaler` that it changes, `karpenter` or "
        "`cluster-autoscaler`, or a file with NodePools or the cluster-autoscaler's flags. That file is a policy too",
    )
    decision_time: Duration | None = Field(
        None, description="how long it takes to place one pod, such as `20ms`, instead of `cluster.scheduler.decision`"
    )
    oracle: bool = Field(
        False,
        description="its `estimates` are the true run times, whatever other policies get. The names that end in "
        "`-oracle` set this",
    )
    command: str | list[str] | None = Field(
        None,
        description="an external scheduler to run in place of the modelled one, in the experiment file's folder. "
        "`{kubeconfig}` and `$KUBECONFIG` name the cluster, and `{config}` a KubeSchedulerConfiguration made from the "
        "other keys",
    )
    skip_after: Duration | None = Field(
        None,
        gt=0,
        description="with `command`: the wait for a rejected pod that now fits, before time jumps (default 11s)",
    )
    timeout: Duration | None = Field(
        None,
        gt=0,
        description="with `command`: how long the scheduler may take to start, or ignore a pod that fits (default 2m)",
    )

    @field_validator("autoscaler")
    @classmethod
    def _valid_settings(cls, value: str | dict[str, Any] | None, info: ValidationInfo) -> Any:
        if not isinstance(value, dict):
            return {"kind": value} if value in MODELS else value
        if not value:
            return None
        settings = as_settings(value)
        if str(settings["kind"]) not in MODELS:
            raise ValueError(f"'kind' is {' or '.join(MODELS)}; to use a NodePool's manifest, name its file")
        MODELS[settings["kind"]].model_validate(settings, context=info.context)
        return settings

    @model_validator(mode="after")
    def _times_need_a_command(self) -> Self:
        if self.command is None and (self.skip_after or self.timeout):
            raise ValueError("'skip_after' and 'timeout' apply only to a policy with a 'command'")
        if self.command is not None and (self.autoscaler or self.decision_time is not None):
            raise ValueError("a policy with a 'command' cannot set 'autoscaler' or 'decision_time'")
        return self

    @model_validator(mode="before")
    @classmethod
    def _no_extension_points(cls, keys: Any) -> Any:
        """Reject the name of an extension point as a key, and a single name in place of a list."""
        found = [key for key in keys if key in _OTHER_POINTS] if isinstance(keys, dict) else []
        if found:
            raise ValueError(
                f"{found[0]!r} is not a policy key: write plugins: [MyPlugin], which enables a plugin at every "
                "extension point it has; upstream's form goes under 'plugins'"
            )
        if isinstance(keys, dict) and isinstance(keys.get("plugins"), str):
            raise ValueError(f"'plugins' is a list: write plugins: [{keys['plugins']}]")
        return keys

    @property
    def is_short(self) -> bool:
        """Whether it has keys of the short form."""
        return isinstance(self.plugins, list) or any(getattr(self, key) is not None for key in _SHORT_FORM)

    @property
    def is_inline(self) -> bool:
        """Whether it has the keys of a profile in upstream's form."""
        return isinstance(self.plugins, dict) or self.plugin_config is not None

"""The keys of ``usage`` in an experiment file."""

from __future__ import annotations

from pydantic import Field, NonNegativeFloat, field_validator, model_validator

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.units import HOUR, MINUTE, SECOND

_MAX_SHARE = 10
"""Largest mean ratio of usage to request; a larger one was probably meant as a percentage."""


class Drawn(Options):
    """The share of its request that a pod uses, drawn per pod from the seed."""

    share: NonNegativeFloat = Field(1.0, description="mean usage as a fraction of the request")
    spread: NonNegativeFloat = Field(0.0, description="coefficient of variation between pods")
    varies: NonNegativeFloat = Field(0.0, description="coefficient of variation between a pod's time steps")
    daily: float = Field(0.0, ge=0, le=1, description="relative increase over the mean at `peak`: 0.3 is 30%")

    @field_validator("share")
    @classmethod
    def _no_percentage(cls, share: float) -> float:
        if share > _MAX_SHARE:
            raise ValueError(f"{share:g} is {share:g} times the request; for {share:g} % write {share / 100:g}")
        return share


class UsageOptions(Options):
    """Usage of pods for which neither manifest nor trace gives one, and its collection from nodes."""

    trace: bool = Field(True, description="use the trace's measured usage where available")
    cpu: Drawn = Field(Drawn(), description="CPU usage; default: equal to the request")
    memory: Drawn = Field(Drawn(), description="memory usage, capped at the pod's limit; default: equal to the request")
    step: Duration = Field(5 * MINUTE, gt=0, description="interval between changes in usage")
    peak: Duration = Field(14 * HOUR, description="virtual time of day of peak usage")
    scrape: Duration = Field(
        15 * SECOND, ge=SECOND, description="scrape interval of metrics-server; its manifests set 15 s"
    )
    window: Duration = Field(
        15 * MINUTE, description="averaging window of `nodes.usage_mean` and `nodes.usage_deviation`"
    )
    warm_start: bool = Field(
        False,
        description="whether the first nodes have metrics from the start, as in a cluster that was empty until then; "
        "otherwise `nodes.usage` is NaN for two scrapes",
    )
    memory_peaks: bool = Field(
        False, description="replay the highest memory of each recorded window, where the trace has it beside the mean"
    )

    @property
    def draws(self) -> bool:
        """Whether a pod without a series uses anything but its requests."""
        return self.cpu != Drawn() or self.memory != Drawn()

    @model_validator(mode="after")
    def _window_holds_scrapes(self) -> UsageOptions:
        if self.window < 2 * self.scrape:
            raise ValueError("window is too short: it has to hold two scrapes or more")
        return self

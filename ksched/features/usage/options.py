"""The keys of ``usage`` in an experiment file."""

from __future__ import annotations

from pydantic import Field, NonNegativeFloat, field_validator, model_validator

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.units import HOUR, MINUTE, SECOND

_MOST = 10
"""Largest mean ratio of usage to request; a larger one was probably meant as a percentage."""


class Drawn(Options):
    """The share of its request that a pod uses, drawn per pod from the seed."""

    share: NonNegativeFloat = Field(1.0, description="of the request, on average over pods")
    spread: NonNegativeFloat = Field(
        0.0, description="how much pods differ from each other: standard deviation over the mean"
    )
    varies: NonNegativeFloat = Field(0.0, description="how much a pod differs from step to step, likewise")
    daily: float = Field(0.0, ge=0, le=1, description="how much more than on average it is at `peak`: 0.3 is 30 %")

    @field_validator("share")
    @classmethod
    def _no_percentage(cls, share: float) -> float:
        if share > _MOST:
            raise ValueError(f"{share:g} is {share:g} times the request; for {share:g} % write {share / 100:g}")
        return share


class UsageOptions(Options):
    """Usage of pods for which neither manifest nor trace gives one, and its collection from nodes."""

    trace: bool = Field(True, description="take what the trace knows of usage; the rest is drawn")
    cpu: Drawn = Field(Drawn(), description="without it, pods use what they request")
    memory: Drawn = Field(Drawn(), description="likewise; never more than the pod's limit")
    step: Duration = Field(5 * MINUTE, gt=0, description="how often what a pod uses changes")
    peak: Duration = Field(14 * HOUR, description="when it is most on each day of virtual time")
    scrape: Duration = Field(
        15 * SECOND, ge=SECOND, description="how often metrics-server asks nodes; 15 s, as its own manifests set"
    )
    window: Duration = Field(
        15 * MINUTE, description="over which `nodes.usage_mean` and `nodes.usage_deviation` look back"
    )

    @model_validator(mode="after")
    def _window_holds_scrapes(self) -> UsageOptions:
        if self.window < 2 * self.scrape:
            raise ValueError("window is too short: it has to hold two scrapes or more")
        return self

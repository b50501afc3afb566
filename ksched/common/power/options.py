"""The key ``energy`` of an experiment: which nodes are which machines, and what a kilowatt-hour costs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import cache
from importlib import resources
from pathlib import Path
from typing import Annotated, Any

import yaml
from pydantic import AfterValidator, Field, model_validator

from ksched.common.nouns import did_you_mean
from ksched.common.options import Options, located_class

WATTS_COLUMN = "ksched.dev/watts"
"""The column that an import adds to a job table with power: that of each pod, in watts."""
HOURS = 24
Watts = Annotated[float, Field(ge=0)]
Curve = tuple[Watts, ...]
"""Watts from idle to full load at equal steps; at least two values."""


@cache
def published() -> dict[str, dict[str, Curve]]:
    """Curves by name: ``per_thread`` of an architecture, ``machines`` as a whole, ``gpus`` by model."""
    text = resources.files("ksched.common.power").joinpath("published.yaml").read_text(encoding="utf-8")
    return {kind: {name: tuple(curve) for name, curve in of.items()} for kind, of in yaml.safe_load(text).items()}


def _known_machine(machine: str | Curve) -> str | Curve:
    if isinstance(machine, str):
        known = [*published()["per_thread"], *published()["machines"]]
        if machine not in known:
            hint = did_you_mean(machine, known) or f"write [idle, full] in watts, or one of {', '.join(known)}"
            raise ValueError(f"no power curve is known for {machine!r}; {hint}")
        return machine
    return _curve(machine)


def _curve(curve: Curve) -> Curve:
    if len(curve) < 2:
        raise ValueError("a curve needs at least two values: watts when idle, and at full load")
    return curve


def _rate(rate: float | tuple[float, ...] | None) -> float | tuple[float, ...] | None:
    if isinstance(rate, tuple) and len(rate) != HOURS:
        raise ValueError(f"{len(rate)} values; write one number, or {HOURS}: one for each hour of the day")
    return rate


Machine = Annotated[str | Curve, AfterValidator(_known_machine)]
Rate = Annotated[Annotated[float, Field(ge=0)] | tuple[float, ...] | None, AfterValidator(_rate)]


class EnergyOptions(Options):
    """The power model. Policies read it too, so a change repeats the runs of those that can."""

    model: str | None = Field(
        None, description="a class of your own with `watts(nodes)`, in place of the curves: `path/to/file.py:Class`"
    )
    args: dict[str, Any] = Field({}, description="arguments of the class in `model`")
    machines: dict[str, Machine] = Field(
        {},
        description="pattern of node names -> an architecture (`Ice Lake`), a machine, or watts from idle to full "
        "load at equal steps of load; the first matching pattern applies; other nodes have their own watts, or are "
        "`Cascade Lake`",
    )
    gpus: dict[str, Annotated[Curve, AfterValidator(_curve)]] = Field(
        {}, description="GPU model -> watts of one device from idle to busy, for models without a published figure"
    )
    switch_off_empty: bool = Field(
        True,
        description="a node draws no power while it has no pods, apart from DaemonSets'; with false, idle power counts "
        "for the planned time, or until a `horizon`",
    )
    overhead: float | None = Field(
        None, ge=1, description="power usage effectiveness (PUE): facility over machine power; replaces the nodes' own"
    )
    price: Rate = Field(None, description="price per kWh: a number, or 24 for the hours of the day; replaces a signal")
    carbon: Rate = Field(
        None, description="grams of CO2 per kWh: a number, or 24 for the hours of the day; replaces a signal"
    )

    @model_validator(mode="before")
    @classmethod
    def _switched_on(cls, data: Any) -> Any:
        """``energy: true`` takes all defaults."""
        return {} if data is True else data

    @model_validator(mode="before")
    @classmethod
    def _refuse_pue(cls, data: Any) -> Any:
        """Name the key for what a node table calls ``pue``."""
        if isinstance(data, dict) and {"pue", "PUE"} & data.keys():
            raise ValueError("there is no key 'pue': the power usage effectiveness is the key 'overhead'")
        return data

    @model_validator(mode="after")
    def _check_one_model(self) -> EnergyOptions:
        if self.args and self.model is None:
            raise ValueError("args are for a model of your own, and there is none: add 'model: file.py:Class'")
        if self.model is not None and (self.machines or self.gpus):
            raise ValueError("model replaces the curves of machines and gpus: leave out one or the other")
        return self

    def located(self, folder: Path) -> EnergyOptions:
        """Return a copy with the file of its model resolved against ``folder``."""
        return self if self.model is None else self.model_copy(update={"model": located_class(self.model, folder)})


POWER_OPTIONS = ("model", "args", "machines", "gpus", "switch_off_empty", "overhead")
"""The options that change a node's power."""


def energy_config(energy: EnergyOptions | None, names: Collection[str]) -> dict[str, Any]:
    """Return the key ``energy`` of a run's configuration with some of the options, or no key if none of them is set."""
    options = {} if energy is None else energy.model_dump(mode="json", include=set(names), exclude_defaults=True)
    if "machines" in options:  # the first matching pattern applies, but a configuration's keys are sorted
        options["machines"] = list(options["machines"].items())
    return {"energy": options} if options else {}


def energy_of_config(config: Mapping[str, Any]) -> EnergyOptions:
    """Read what :func:`energy_config` has written."""
    options = config.get("energy", {})
    return EnergyOptions.model_validate(options | {"machines": dict(options.get("machines", ()))})

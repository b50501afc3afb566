"""The keys of ``run_time`` in an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    PositiveFloat,
    SerializerFunctionWrapHandler,
    model_serializer,
    model_validator,
)

from ksched.common.options import Options, located_class


class Neighbours(Options):
    """Pods are slowed down by what the others on their node take."""

    slowdown: PositiveFloat = Field(
        description="how much longer a pod takes beside neighbours that take the whole node: 0.5 is half as long "
        "again; in proportion where they take less"
    )
    resource: str = Field("cpu", description="the contended resource: `cpu`, `memory` or another resource of the node")
    by: Literal["usage", "requests"] = Field("usage", description="whether the neighbours' usage or requests count")


class Pairs(Options):
    """Speeds measured alone and beside one other."""

    file: str = Field(
        description="a table with the columns `job`, `beside` (empty: alone) and `speed`, and `gpu_model` where that "
        "matters; or `simulation_throughputs.json` of Gavel"
    )
    reference: str | None = Field(
        None,
        description="the GPU model on which the run times of the trace hold; without it only neighbours make a "
        "difference, not the GPU model",
    )


def _number(key: Any) -> Any:
    return float(key) if isinstance(key, str) else key  # keys are text in JSON


def _not_one(multiple: float) -> float:
    if multiple == 1:
        raise ValueError("the speed at the submitted size is always 1: give other multiples")
    return multiple


Curve = dict[Annotated[float, BeforeValidator(_number), Field(gt=0, le=1024), AfterValidator(_not_one)], PositiveFloat]


class RunTimeOptions(Options):
    """Causes for a pod to run faster or slower than its trace or manifest specifies. Speeds of several keys are
    multiplied."""

    factors: dict[str, PositiveFloat] | str | None = Field(
        None,
        description="speed by GPU model, `{V100: 1, K80: 0.2}`, or a table (CSV or YAML) with the column `speed`; its "
        "other columns say for what: `gpu_model`, `label:NAME` of nodes, and `app`, `user`, `queue`, `model` of pods",
    )
    label: str | None = Field(None, description="a label of nodes that `factors` are for instead of the GPU model")
    neighbours: Neighbours | None = Field(None, description="slowdown by what others on the node use or request")
    overload: bool = Field(
        False, description="pods that want more cpu than their node has get a share of it, by their requests"
    )
    pairs: Pairs | None = Field(None, description="measured speeds of jobs alone and beside another")
    span: dict[str, PositiveFloat] | None = Field(
        None,
        description="speed of a job whose pods span several nodes, racks, zones or values of a node label, such as "
        "`{node: 0.9, rack: 0.6}`; the lowest that applies counts",
    )
    scaling: Curve | dict[str, Curve] | None = Field(
        None,
        description="speed at multiples of the submitted size, `{2: 1.8, 4: 3}`, or such a curve for each `model` or "
        "`app` (`*`: all others); job policies may grow jobs up to the largest multiple, and shrink a "
        "gang down to its `gang_min`",
    )
    model: str | None = Field(None, description="a class of your own: `path/to/file.py:Class`")
    args: dict[str, Any] = Field({}, description="arguments of the class in `model`")
    gangs: Literal["each", "lockstep"] = Field(
        "each", description="`lockstep`: all pods of a gang run as fast as the slowest of them"
    )

    @model_validator(mode="after")
    def _check_not_empty(self) -> RunTimeOptions:
        if self.args and self.model is None:
            raise ValueError("args are for a model of your own, and there is none: add 'model: file.py:Class'")
        if self.label is not None and not isinstance(self.factors, dict):
            raise ValueError("label says what the factors are for: write them as 'factors: {value: speed}'")
        if self.gangs == "lockstep":  # the speeds may be the trace's
            return self
        if not (
            self.factors or self.neighbours or self.overload or self.pairs or self.span or self.scaling or self.model
        ):
            raise ValueError(
                "it changes no pod's speed: give factors, neighbours, overload, pairs, span, scaling or model"
            )
        return self

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit later additions that are unset, so that they leave stored configurations unchanged."""
        return {key: value for key, value in dump(self).items() if value is not None or key not in ("span", "scaling")}

    @property
    def curves(self) -> dict[str, Curve]:
        """The scaling curves by model or app."""
        scaling: dict[Any, Any] = self.scaling or {}
        return scaling if all(isinstance(value, dict) for value in scaling.values()) else {"*": scaling}

    def located(self, folder: Path) -> RunTimeOptions:
        """Return a copy with its files resolved against ``folder``."""
        changes: dict[str, Any] = {}
        if isinstance(self.factors, str):
            changes["factors"] = str(folder / self.factors)
        if self.pairs is not None:
            changes["pairs"] = self.pairs.model_copy(update={"file": str(folder / self.pairs.file)})
        if self.model is not None:
            changes["model"] = located_class(self.model, folder)
        return self.model_copy(update=changes)

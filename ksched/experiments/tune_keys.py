"""The key ``tune`` of an experiment file: which arguments of a policy are searched, and what for."""

from __future__ import annotations

from typing import Annotated, Any, Self

from pydantic import BeforeValidator, ConfigDict, Field, model_validator

from ksched.common.options import Options
from ksched.experiments.limit_keys import Bounds

Value = bool | int | float | str


def _choices(given: Any) -> Any:
    return {"choices": given} if isinstance(given, list) else given


def _one(given: Any) -> Any:
    return [given] if isinstance(given, str) else given


class SearchedArgument(Options):
    """An argument's search space: a numeric range or a list of ``choices`` (which may be given directly).

    Integer bounds define an integer argument.
    """

    model_config = ConfigDict(populate_by_name=True)

    low: int | float | None = Field(None, alias="from", description="lower bound")
    high: int | float | None = Field(None, alias="to", description="upper bound")
    step: int | float | None = Field(None, description="step size")
    log: bool = Field(False, description="search on a logarithmic scale")
    choices: tuple[Value, ...] = Field((), description="an explicit list of values")
    start: Value | None = Field(
        None, description="the initial value, also used by `ksched run`; default: the first value"
    )

    @model_validator(mode="after")
    def _is_a_range(self) -> Self:
        if self.choices:
            if self.low is not None or self.high is not None or self.step is not None or self.log:
                raise ValueError("an argument has either 'choices' or 'from' and 'to'")
            if self.start is not None and self.start not in self.choices:
                raise ValueError(f"start {self.start!r} is not one of the choices")
            return self
        if self.low is None or self.high is None:
            raise ValueError("an argument needs 'from' and 'to', or a list of choices")
        if self.low >= self.high:
            raise ValueError(f"from {self.low} to {self.high} is not a valid range")
        if self.log and (self.low <= 0 or self.step is not None):
            raise ValueError("a 'log' range must start above 0 and have no step")
        if self.step is not None and self.step <= 0:
            raise ValueError("step must be above 0")
        if self.start is not None and not (isinstance(self.start, int | float) and self.low <= self.start <= self.high):
            raise ValueError(f"start {self.start!r} is not between {self.low} and {self.high}")
        return self

    @property
    def first(self) -> Value:
        """The initial value."""
        if self.start is not None:
            return self.start
        if self.choices:
            return self.choices[0]
        assert self.low is not None
        return self.low

    @property
    def is_whole(self) -> bool:
        """Whether the range has only integers."""
        return all(isinstance(one, int) for one in (self.low, self.high, self.step) if one is not None)


class TuneKeys(Options):
    """Settings of `ksched tune`."""

    arguments: dict[str, Annotated[SearchedArgument, BeforeValidator(_choices)]] = Field(
        description="name -> search space; the policy refers to the value as `${name}`", min_length=1
    )
    goal: Annotated[list[str], BeforeValidator(_one)] = Field(
        description="the metric or metrics to optimise relative to the baseline, such as `pending_mean`", min_length=1
    )
    limits: Bounds = Field(
        {},
        description="like the experiment's `limits`, which also apply, but only in the training runs",
    )
    train: dict[str, Any] = Field(
        description="training seeds and traces, as under `axes`; the experiment's own are held out for evaluation",
        min_length=1,
    )
    trials: int = Field(40, ge=1, description="number of trials")
    together: int = Field(
        4, ge=1, description="trials per batch; larger batches use more processes, smaller ones adapt faster"
    )
    time_limit: str | float | None = Field(
        None, description="wall-clock time after which a training run fails, and with it its trial: `30s`"
    )
    seed: int = Field(0, ge=0, description="random seed of the search")

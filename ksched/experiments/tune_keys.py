"""The key ``tune`` of an experiment file: which arguments of a policy are searched, and what for."""

from __future__ import annotations

from typing import Annotated, Any, Self

from pydantic import BeforeValidator, ConfigDict, Field, model_validator

from ksched.common.options import Options

Value = bool | int | float | str


def _choices(given: Any) -> Any:
    return {"choices": given} if isinstance(given, list) else given


def _one(given: Any) -> Any:
    return [given] if isinstance(given, str) else given


class SearchedArgument(Options):
    """Where an argument is searched: between two numbers, or in a list of ``choices`` (which may stand alone).

    Two whole numbers mean a whole number.
    """

    model_config = ConfigDict(populate_by_name=True)

    low: int | float | None = Field(None, alias="from", description="the least value")
    high: int | float | None = Field(None, alias="to", description="the greatest value")
    step: int | float | None = Field(None, description="the distance between values")
    log: bool = Field(False, description="search as many values from 1 to 10 as from 10 to 100")
    choices: tuple[Value, ...] = Field((), description="the values themselves")
    start: Value | None = Field(
        None, description="what the search begins with, and what `ksched run` takes; default: the first value"
    )

    @model_validator(mode="after")
    def _is_a_range(self) -> Self:
        if self.choices:
            if self.low is not None or self.high is not None or self.step is not None or self.log:
                raise ValueError("an argument has either 'choices' or 'from' and 'to'")
            if self.start is not None and self.start not in self.choices:
                raise ValueError(f"start {self.start!r} is none of the choices")
            return self
        if self.low is None or self.high is None:
            raise ValueError("an argument needs 'from' and 'to', or a list of choices")
        if self.low >= self.high:
            raise ValueError(f"from {self.low} to {self.high} is no range")
        if self.log and (self.low <= 0 or self.step is not None):
            raise ValueError("with 'log' a range begins above 0 and has no step")
        if self.step is not None and self.step <= 0:
            raise ValueError("a step is above 0")
        if self.start is not None and not (isinstance(self.start, int | float) and self.low <= self.start <= self.high):
            raise ValueError(f"start {self.start!r} is not between {self.low} and {self.high}")
        return self

    @property
    def first(self) -> Value:
        """The value to begin with."""
        if self.start is not None:
            return self.start
        if self.choices:
            return self.choices[0]
        assert self.low is not None
        return self.low

    @property
    def is_whole(self) -> bool:
        """Whether the range is one of whole numbers."""
        return all(isinstance(one, int) for one in (self.low, self.high, self.step) if one is not None)


class TuneKeys(Options):
    """What `ksched tune` searches."""

    arguments: dict[str, Annotated[SearchedArgument, BeforeValidator(_choices)]] = Field(
        description="name -> where it is searched; `${name}` stands for the value in the policy", min_length=1
    )
    goal: Annotated[list[str], BeforeValidator(_one)] = Field(
        description="the metric to improve on the baseline in, such as `pending_mean`, or several", min_length=1
    )
    train: dict[str, Any] = Field(
        description="what the search looks at: seeds and traces, as under `axes`; the others judge what it found",
        min_length=1,
    )
    trials: int = Field(40, ge=1, description="how many values are tried")
    together: int = Field(
        4, ge=1, description="so many are chosen at a time; more keep more processes busy, fewer learn faster"
    )
    seed: int = Field(0, ge=0, description="of the search: equal ones try equal values")

"""The base class of all option models."""

from pydantic import BaseModel, ConfigDict


class Options(BaseModel):
    """Immutable options that reject unknown keys, so that a typo is an error."""

    model_config = ConfigDict(extra="forbid", frozen=True)

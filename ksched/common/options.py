"""The base classes of all option models."""

from __future__ import annotations

from pathlib import Path
from typing import Any, get_args

from pydantic import BaseModel, ConfigDict, model_validator
from pydantic.alias_generators import to_camel


class Options(BaseModel):
    """Immutable options that reject unknown keys, so that a typo is an error."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class CamelOptions(Options):
    """Options in the style of Kubernetes: camelCase keys, and null for a value that is absent."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)

    @model_validator(mode="before")
    @classmethod
    def _null_is_absent(cls, data: Any) -> Any:
        if not isinstance(data, dict):
            return data
        needed = {
            name
            for attribute, field in cls.model_fields.items()
            if type(None) not in get_args(field.annotation)
            for name in (attribute, field.alias)
        }
        return {key: value for key, value in data.items() if value is not None or key not in needed}


def located_class(reference: str, folder: Path) -> str:
    """Resolve the file of ``path/to/file.py:Class`` against a folder. ``module:Class`` stays as it is."""
    return str(folder / reference) if ".py:" in reference else reference

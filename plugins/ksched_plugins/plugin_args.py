"""The form of a plugin's ``args`` in a KubeSchedulerConfiguration, shared by the shipped plugins."""

from __future__ import annotations

from typing import Any, get_args

from pydantic import ConfigDict, model_validator
from pydantic.alias_generators import to_camel

from ksched.common.options import Options


class PluginArgs(Options):
    """camelCase keys as everywhere in the file, snake_case attributes; unknown keys are errors.

    null means absent, as in Go, unless the argument may be None.
    """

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

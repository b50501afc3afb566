"""The form of a plugin's ``args`` in a KubeSchedulerConfiguration, shared by the shipped plugins."""

from __future__ import annotations

from ksched.common.options import CamelOptions


class PluginArgs(CamelOptions):
    """camelCase keys as everywhere in the file, snake_case attributes; unknown keys are errors.

    null means absent, as in Go, unless the argument may be None.
    """

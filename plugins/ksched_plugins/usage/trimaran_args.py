"""The arguments that Trimaran's plugins share (upstream: TrimaranSpec in apis/config/v1 of scheduler-plugins)."""

from __future__ import annotations

from typing import Any

from pydantic import Field

from ksched_plugins.plugin_args import PluginArgs

_IGNORED = "accepted and ignored: usage comes from the simulation"


class TrimaranArgs(PluginArgs):
    """Where a real cluster's metrics are. They may hold a token, so they stay out of the effective configuration."""

    metric_provider: dict[str, Any] | None = Field(None, exclude=True, repr=False, description=_IGNORED)
    watcher_address: str | None = Field(None, exclude=True, repr=False, description=_IGNORED)

"""The base of the arguments of the ported descheduling strategies; not part of the plugin contract."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ksched.common.options import CamelOptions


class StrategyArgs(CamelOptions):
    """Arguments of a ported strategy, which may have values that ksched runs and upstream refuses."""

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to. Each becomes a warning."""
        return []

    def reads_usage(self) -> bool:
        """Return whether these arguments make the strategy depend on measured usage."""
        return False


def ported_args(strategy: type | None, args: Mapping[str, Any] | None) -> StrategyArgs:
    """Return the arguments of a ported strategy, or empty ones for any other."""
    model = getattr(strategy, "Args", None)
    if model is None or not issubclass(model, StrategyArgs):
        return StrategyArgs()
    ported: StrategyArgs = model.model_validate(args or {})
    return ported

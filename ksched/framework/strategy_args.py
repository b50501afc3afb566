"""The base of the arguments of the ported descheduling strategies; not part of the plugin contract."""

from __future__ import annotations

from ksched.common.options import CamelOptions


class StrategyArgs(CamelOptions):
    """Arguments of a ported strategy, which may have values that ksched runs and upstream refuses."""

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to. Each becomes a warning."""
        return []

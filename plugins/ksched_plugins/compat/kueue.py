"""The pod-level hooks that ``Kueue`` had in ksched 0.2.0."""

from __future__ import annotations

from ksched._compat.deprecation import added_to
from ksched_plugins.compat.pod_hooks import QuotaHooks
from ksched_plugins.shares.kueue import Kueue


@added_to(Kueue)
class _Kueue(QuotaHooks):
    """Adds the hooks that Kueue no longer implements."""

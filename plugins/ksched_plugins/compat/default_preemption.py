"""The keyword under which ``DefaultPreemption`` took its helper in ksched 0.1.0."""

from __future__ import annotations

from ksched._compat.deprecation import added_to, renamed_argument
from ksched_plugins.kubernetes.default_preemption import DefaultPreemption


@added_to(DefaultPreemption)
class _DefaultPreemption:
    post_filter = renamed_argument("rejected", "helper")(DefaultPreemption.post_filter)
    analyse = renamed_argument("rejected", "helper")(DefaultPreemption.analyse)

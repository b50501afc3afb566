"""The liveness and readiness of a scheduler or an extender."""

from __future__ import annotations

from collections.abc import Callable

Check = Callable[[], str | None]
"""Returns the problem, or None if there is none. It is called from another thread, so it may only read attributes."""


class Health:
    """The checks behind ``/healthz`` and ``/readyz``. Each stage of the start-up installs its own."""

    def __init__(self) -> None:
        self.liveness: Check = lambda: None
        self.readiness: Check = lambda: "loading the policy and its inputs"

"""Take the fastest route for a run that its caller advances, and a fuller one if that leaves out what the run needs."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from ksched.runs.direct.cluster import full_model_reasons
from ksched.runs.direct.omitted import LeavesTableLoop, NeedsFullModel, watching_for_handovers
from ksched.runs.feature import Setup
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation, setup_of

T = TypeVar("T")


class Route:
    """The table loop if a run ``may_loop``, then the rest of the direct path, and then the full model."""

    def __init__(self, *, may_loop: bool = False) -> None:
        self._may_loop = may_loop
        self.may_be_direct = True

    def simulation(self, spec: RunSpec, setup: Setup | None = None, *, takes_samples: bool = True) -> Simulation:
        """Begin the run. Call this within :meth:`follow`."""
        setup = setup or setup_of(spec)
        direct = self.may_be_direct and not any(full_model_reasons(setup))
        return Simulation(
            spec, _ignore, setup=setup, direct=direct, takes_samples=takes_samples, may_loop=self._may_loop
        )

    def follow(self, action: Callable[[], T], restart: Callable[[], object] = lambda: None) -> T:
        """Return the result of an action on the run. Whenever that leaves its route, ``restart`` and repeat it."""
        is_first = True
        while True:
            try:
                with watching_for_handovers():
                    if not is_first:
                        restart()
                    return action()
            except NeedsFullModel as reason:
                if not self.may_be_direct:
                    raise
                self.may_be_direct = self._may_loop and isinstance(reason, LeavesTableLoop)
                self._may_loop = False
                is_first = False


def _ignore(done: int, total: int) -> None:
    pass

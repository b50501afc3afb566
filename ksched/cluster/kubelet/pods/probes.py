"""Startup, readiness and liveness probes (pkg/kubelet/prober).

A result changes after a threshold of consecutive equal outcomes. Failure intervals are known in advance, so the next
change is computed instead of running every probe.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from ksched.cluster.kubelet.execution.behavior import Behavior, Probed, Span
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Container, Probe
from ksched.sim.kernel import SECOND, Kernel, Timer

_AT_FIRST: Final[dict[Probed, bool | None]] = {"startup": None, "readiness": False, "liveness": True}
"""Initial result of each probe."""


class Answers(NamedTuple):
    """A probe's next run (ns since container start) and its streak of equal outcomes."""

    next_ns: int
    last: bool | None = None
    alike: int = 0


def next_result(
    fails: tuple[Span, ...], answers: Answers, period: int, thresholds: tuple[int, int], result: bool | None
) -> tuple[int, bool, Answers] | None:
    """Return the time, value and probe state of the next change of ``result``, or None.

    ``thresholds`` are the failure and success thresholds.
    """
    at, last, alike = answers
    while True:
        answer, until = _answer_at(fails, at)
        alike = alike if answer is last else 0
        last = answer
        missing = max(thresholds[answer] - alike, 1)
        asked = None if until is None else -((at - until) // period)  # probes until the result changes
        if answer is not result and (asked is None or missing <= asked):
            at += (missing - 1) * period
            return at, answer, Answers(at + period, answer, alike + missing)
        if asked is None:
            return None
        at, alike = at + asked * period, alike + asked


def _answer_at(fails: tuple[Span, ...], at: int) -> tuple[bool, int | None]:
    """Return the probe's outcome at a time, and until when it holds."""
    for begin, end in fails:
        if at < begin:
            return True, begin
        if end is None or at < end:
            return False, end
    return True, None


class Prober:
    """The probes of one started container. ``changed`` is called when :attr:`started`, ``ready`` or ``failed`` has.

    ``failed``: the probe whose failure kills the container.
    """

    def __init__(
        self,
        kernel: Kernel,
        container: Container,
        behavior: Behavior | None,
        added_ns: int,
        changed: Callable[[Prober], object],
    ) -> None:
        self.started = container.startup_probe is None
        self.ready = container.readiness_probe is None
        self.failed: Probed | None = None
        self.container = container
        self._kernel = kernel
        self._fails = behavior.fails if behavior is not None else {}
        self._begun = kernel.now
        self._since_added = kernel.now - added_ns
        self._changed = changed
        self._timers: dict[Probed, Timer] = {}

    def begin(self) -> None:
        """Start probing. Readiness and liveness wait for the startup probe."""
        for kind, result in _AT_FIRST.items():
            probe: Probe | None = getattr(self.container, f"{kind}_probe")
            if probe is not None and (kind == "startup") is not self.started:
                self._wait(kind, probe, Answers(self._first(kind, probe)), result)

    def stop(self, *, keep: Probed | None = None) -> None:
        """Stop all probes but ``keep``."""
        for kind, timer in self._timers.items():
            if kind != keep:
                timer.cancel()

    def _first(self, kind: Probed, probe: Probe) -> int:
        """Return the time of the first probe, in ns since container start.

        Readiness is probed right after startup. Other probes tick from the pod's arrival on the node. Ticks within the
        initial delay are skipped.
        """
        period, now = _period(probe), self._kernel.now - self._begun
        earliest = max((probe.initial_delay_seconds or 0) * SECOND, now)
        if kind == "readiness":
            return now - (now - earliest) // period * period
        earliest = max(earliest, now + 1)
        phase = -self._since_added
        return phase - (phase - earliest) // period * period

    def _wait(self, kind: Probed, probe: Probe, answers: Answers, result: bool | None) -> None:
        thresholds = (probe.failure_threshold or 3, probe.success_threshold or 1)
        change = next_result(self._fails.get(kind, ()), answers, _period(probe), thresholds, result)
        if change is not None:
            at, result, answers = change
            self._timers[kind] = self._kernel.call_at(
                self._begun + at, self._change, kind, probe, answers, result, priority=KUBELET
            )

    def _change(self, kind: Probed, probe: Probe, answers: Answers, result: bool) -> None:
        if kind == "readiness":
            self.ready = result
            self._wait(kind, probe, answers, result)
        elif not result:
            self.failed = kind
            self.stop()
        elif kind == "startup":
            self.started = True
            self.begin()
        self._changed(self)


def _period(probe: Probe) -> int:
    return (probe.period_seconds or 10) * SECOND

"""Give the plugins of a real cluster what its API lacks: the usage history, calls, round trips and signals."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from ksched.errors import InputError
from ksched.live.missing_inputs import RefusingHistory, RefusingNetwork
from ksched.tables.network import showing_network
from ksched.tables.usage_history import MAX_DAYS, showing
from ksched.traces.prometheus.client import Access

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler
    from ksched.live.clock import RealKernel
    from ksched.live.history import LiveHistory
    from ksched.live.network import LiveNetwork
    from ksched.live.signals import LiveSignals

Attach = Callable[["Scheduler", "RealKernel"], None]
"""Connects the inputs to a scheduler that has just been built."""


class SignalOptions(NamedTuple):
    """The files of signals, and how their cells are written."""

    files: Sequence[Path] = ()
    time_format: str | None = None
    timezone: str | None = None
    decimal: str | None = None


@dataclass(frozen=True)
class Sources:
    """Where the inputs come from. The URL of ``prometheus`` may hold credentials."""

    prometheus: str | None = field(default=None, repr=False)
    access: Access = field(default_factory=Access)
    selectors: Sequence[str] = ()
    history_days: float = 7
    calls: Path | None = None
    round_trips: Path | None = None
    signals: SignalOptions = field(default_factory=SignalOptions)

    def __post_init__(self) -> None:
        if self.prometheus is None and (self.selectors or self.access != Access()):
            raise InputError("--select and credentials are for Prometheus", hint="add --prometheus URL")
        if not self.signals.files and any(self.signals):
            raise InputError("--time-format, --timezone and --decimal are for signals", hint="add --signals FILE")
        if not 0 < self.history_days <= MAX_DAYS:
            raise InputError(f"expected more than 0 and at most {MAX_DAYS} days", where="--history-days")

    @property
    def options(self) -> set[str]:
        """The options that were given, of those that supply an input."""
        given = {
            "--prometheus": self.prometheus,
            "--calls": self.calls,
            "--round-trips": self.round_trips,
            "--signals": self.signals.files or None,
        }
        return {option for option, value in given.items() if value is not None}


@contextmanager
def providing(sources: Sources, warn: Callable[[str], object]) -> Iterator[Attach]:
    """Read the inputs, and show them to plugins. A pod fails if a plugin reads one that has no source.

    Raises:
        InputError: A file or Prometheus cannot be read.
    """
    network = _read_network(sources, warn)
    with ExitStack() as stack:
        signals = _follow_signals(sources.signals, stack, warn)
        history = _follow_history(sources, stack, warn)
        stack.enter_context(showing(RefusingHistory() if history is None else history))
        stack.enter_context(showing_network(network if sources.calls else RefusingNetwork(network)))

        def attach(scheduler: Scheduler, kernel: RealKernel) -> None:
            if history is not None:
                history.origin = history.now() - kernel.real_time()
            if network is not None:
                network.attach(scheduler)
            if signals is not None:
                signals.attach(scheduler, kernel)

        yield attach


def _read_network(sources: Sources, warn: Callable[[str], object]) -> LiveNetwork | None:
    if sources.calls is None and sources.round_trips is None:
        return None
    from ksched.features.traffic.options import TrafficOptions
    from ksched.live.network import LiveNetwork

    files = {"calls": sources.calls, "round_trips": sources.round_trips}
    keys = {key: str(path) for key, path in files.items() if path is not None}
    options = TrafficOptions.model_validate(keys).located(Path())
    for record in options.input_records:
        warn(record.text)
    return LiveNetwork(options, warn)


def _follow_signals(options: SignalOptions, stack: ExitStack, warn: Callable[[str], object]) -> LiveSignals | None:
    if not options.files:
        return None
    from ksched.live.signals import LiveSignals, SignalFiles

    files = SignalFiles(
        options.files, warn, time_format=options.time_format, timezone=options.timezone, decimal=options.decimal
    )
    return stack.enter_context(closing(LiveSignals(files, warn)))


def _follow_history(sources: Sources, stack: ExitStack, warn: Callable[[str], object]) -> LiveHistory | None:
    if sources.prometheus is None:
        return None
    from ksched.live.history import LiveHistory
    from ksched.live.prometheus import following_prometheus

    history = LiveHistory(sources.history_days, warn)
    stack.enter_context(following_prometheus(sources.prometheus, sources.access, sources.selectors, history, warn))
    return history

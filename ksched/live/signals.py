"""Show files of signals to the plugins of a real scheduler, and follow the changes of the files and the nodes."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, NoReturn, cast

import numpy as np

from ksched.cluster.scheduler.signal_feed import SignalFeed
from ksched.common.nouns import first_of
from ksched.common.signals import CARBON, PRICE, SPEED, Series, Signal
from ksched.errors import InputError, PluginError
from ksched.live.diagnostics import describe
from ksched.objects import Node, Pod
from ksched.objects.own_cells import series_key
from ksched.tables import NODE
from ksched.tables.signals import showing_signals
from ksched.traces.signals.attaching import node_values
from ksched.traces.signals.coverage import missing_series
from ksched.traces.signals.places import NodeValues
from ksched.traces.signals.reading import match_signals
from ksched.traces.signals.samples import Samples, read_samples
from ksched.traces.table_reader.cells import Clock

if TYPE_CHECKING:
    from ksched.cluster.apiserver.informer import Informer
    from ksched.cluster.scheduler.scheduler import Scheduler
    from ksched.live.clock import RealKernel

POLL_S = 1.0
_MAX_NAMED = 5
_COSTS = (CARBON, PRICE)


class _Stamp(NamedTuple):
    """What tells one version of a file from the next."""

    inode: int
    modified_ns: int
    size: int


class _Contents(NamedTuple):
    """The tables in the files, and whether each file ends with a line break."""

    tables: list[Samples]
    have_line_ends: list[bool]


class SignalFiles:
    """The last good contents of some files, matched to the labels of nodes.

    Attributes:
        signals: On Unix time. Empty until the files have been matched to nodes.
        problem: Why the latest update has failed, if it has.

    Raises:
        InputError: A file is invalid, or has no dates.
    """

    def __init__(
        self,
        paths: Sequence[Path],
        warn: Callable[[str], object],
        *,
        time_format: str | None = None,
        timezone: str | None = None,
        decimal: str | None = None,
    ) -> None:
        self.signals: dict[str, Signal] = {}
        self.problem = ""
        self._paths = paths
        self._where = ", ".join(map(str, paths))
        self._warn = warn
        self._new_clock = partial(Clock, time_format, timezone)
        self._decimal = decimal
        self._nodes: NodeValues = {}
        self._notes: set[str] = set()
        self._polled = self._stamps()
        self._tried = self._polled
        self._contents = self._read({})

    def has_changed(self) -> bool:
        """Return whether the files are new, and were the same at the last call: a writer may be at work otherwise."""
        earlier = self._polled
        self._polled = self._stamps()
        return self._polled == earlier and self._polled != self._tried

    def update(self, nodes: Sequence[Node], *, has_changed: bool) -> bool:
        """Read the files or match them again, as far as necessary. Return whether ``signals`` has been replaced."""
        values = node_values(nodes)
        if not nodes or (values == self._nodes and not has_changed):
            return False
        has_new_labels = values.keys() != self._nodes.keys()  # a label makes a column of numbers a place
        self._nodes = values
        if has_changed or has_new_labels:
            self._tried = self._polled if has_changed else self._stamps()
            try:
                self._adopt(self._read(values), nodes)
            except Exception as error:  # the readers of binary formats have their own errors for a partial file
                self._report(error)
            else:
                self._warn(f"read the signals in {self._where}: {', '.join(self.signals)}")
                return True
        try:
            self._adopt(self._contents, nodes)
        except InputError as error:
            self._report(error)
            return False
        return True

    def _report(self, error: Exception) -> None:
        self.problem = describe(error)
        outcome = "keeping the last good signals" if self.signals else "the signals cannot be used yet"
        self._warn(f"{outcome}: {self.problem}")

    def _stamps(self) -> list[_Stamp | None]:
        return [_stamp(path) for path in self._paths]

    def _read(self, nodes: NodeValues) -> _Contents:
        clock = self._new_clock()
        tables = [read_samples(path, clock, self._decimal, nodes) for path in self._paths]
        for path, table in zip(self._paths, tables, strict=True):
            if not table.is_dated:
                raise InputError("the times are not dates", where=str(path), hint="write dates, or Unix times")
        contents = _Contents(tables, [_has_line_end(path) for path in self._paths])
        if self._stamps() != self._tried:
            raise InputError("is being written", where=self._where, hint="write another file, and rename it")
        return contents

    def _adopt(self, contents: _Contents, nodes: Sequence[Node]) -> None:
        """Match contents to the nodes, and make them the last good ones."""
        read = match_signals(contents.tables, self._nodes)
        if contents is not self._contents:
            self._require_whole(contents, read.signals)
        notes = [note.text for note in read.notes]
        for reading in read.readings:
            columns = [column for column in reading.shown_columns() if column.signal]
            notes += [f"{reading.name}, column {column.header}: read as {column.label}" for column in columns]
        signals = dict(read.signals)
        for name, signal in read.signals.items():
            if name == SPEED:
                series = {key: one.preceded_by(1, 0) for key, one in signal.series.items()}
                signals[name] = replace(signal, series=series)
            elif missing := missing_series(name, signal, nodes):
                notes.append(f"{missing}; they get {'the highest value' if name in _COSTS else 'NaN'}")
                if name in _COSTS:
                    signals[name] = _completed(signal, nodes)
        for note in notes:
            if note not in self._notes:
                self._warn(note)
        self._notes = set(notes)
        self._contents = contents
        self.signals = signals
        self.problem = ""

    def _require_whole(self, contents: _Contents, signals: Mapping[str, Signal]) -> None:
        """Refuse files that are valid, but look cut off beside the last good ones."""
        for path, had, has in zip(self._paths, self._contents.have_line_ends, contents.have_line_ends, strict=True):
            if had and not has:
                raise InputError("ends in the middle of a line", where=str(path), hint="end it with a line break")
        if not self.signals:
            return
        try:
            earlier = match_signals(self._contents.tables, self._nodes).signals
        except InputError:  # they do not suit the present nodes
            return
        for name, signal in signals.items():
            if name not in earlier or earlier[name].column != signal.column:
                continue
            if lost := sorted(earlier[name].series.keys() - signal.series.keys()):
                problem = f"{name} no longer has values for {first_of(lost, _MAX_NAMED)}"
                raise InputError(problem, where=self._where, hint="add them, or restart the scheduler")


def _stamp(path: Path) -> _Stamp | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return _Stamp(status.st_ino, status.st_mtime_ns, status.st_size)


def _has_line_end(path: Path) -> bool:
    """Return whether a file is delimited text that ends with a line break."""
    if path.suffix.lower() not in (".csv", ".tsv", ".txt") or not path.is_file():
        return False
    with path.open("rb") as file:
        file.seek(max(path.stat().st_size - 1, 0))
        return file.read() in (b"\n", b"\r")


def _completed(signal: Signal, nodes: Sequence[Node]) -> Signal:
    """Give the nodes without a series the highest value at each time. One new node must not fail every pod."""
    known = list(signal.series.values())
    times_us = np.unique(np.concatenate([series.times_us for series in known]))
    values = known[0].at(times_us)
    for series in known[1:]:
        values = np.maximum(values, series.at(times_us))
    highest = Series(times_us, values, max(series.end_us for series in known))
    keys = [series_key(node, signal.column) for node in nodes]
    return replace(signal, series={key: signal.series.get(key, highest) for key in keys})


class _Feed(SignalFeed):
    """A feed on Unix time, which explains why it has no signals."""

    def __init__(self, kernel: RealKernel, scheduler: Scheduler, files: SignalFiles) -> None:
        super().__init__(kernel, [scheduler], describe=_format_time)
        self._files = files
        self.is_new = True
        self.offset_us = (time.time_ns() - kernel.real_time()) // 1000

    def refuse(self, name: str) -> NoReturn:
        if not self.names and self._files.problem:
            raise PluginError(f'a plugin reads the signal "{name}", which cannot be used: {self._files.problem}')
        super().refuse(name)


class LiveSignals:
    """Keeps the signals of the latest scheduler current."""

    def __init__(self, files: SignalFiles, warn: Callable[[str], object]) -> None:
        self._files = files
        self._warn = warn
        self._attached = ExitStack()
        self._expired: set[str] = set()

    def attach(self, scheduler: Scheduler, kernel: RealKernel) -> None:
        """Follow a new scheduler, which replaces any earlier one."""
        self.close()
        feed = _Feed(kernel, scheduler, self._files)
        self._attached.enter_context(showing_signals(feed))
        # Pods may already be waiting, so the first one cannot leave this to the next poll.
        cast("Informer[Pod]", scheduler.pods).add_handler(lambda pod: self._show_first(scheduler, feed))
        task = asyncio.create_task(self._follow(scheduler, kernel, feed))
        self._attached.callback(task.cancel)

    def close(self) -> None:
        """Stop following the scheduler."""
        self._attached.close()

    def _show_first(self, scheduler: Scheduler, feed: _Feed) -> None:
        """Give a new feed its signals, once the nodes are listed."""
        if feed.is_new:
            feed.is_new = False
            self._files.update(scheduler.cache.table.nodes, has_changed=False)
            feed.show(self._files.signals)

    async def _follow(self, scheduler: Scheduler, kernel: RealKernel, feed: _Feed) -> None:
        while not scheduler.pods.synced:
            await asyncio.sleep(POLL_S)
        kernel.call(self._show_first, scheduler, feed)
        table = scheduler.cache.table
        position = None
        while True:
            has_changed = self._files.has_changed()
            if has_changed or position != table.logs[NODE].position:
                position = table.logs[NODE].position
                if await asyncio.to_thread(self._files.update, list(table.nodes), has_changed=has_changed):
                    kernel.call(feed.show, self._files.signals)
            kernel.call(self._log_expired)  # this also advances the clock of an idle scheduler
            await asyncio.sleep(POLL_S)

    def _log_expired(self) -> None:
        """Log each signal once when it runs out, even if no pod is reading it."""
        now_us = time.time_ns() // 1000
        expired = set()
        for name, signal in self._files.signals.items():
            end_us = min(series.end_us for series in signal.series.values())
            if end_us >= now_us:
                continue
            expired.add(name)
            if name not in self._expired:
                self._warn(
                    f'the signal "{name}" ran out at {_format_time(end_us)}: pods that read it wait for new rows'
                )
        self._expired = expired


def _format_time(time_us: int) -> str:
    try:
        return f"{datetime.fromtimestamp(0, UTC) + timedelta(microseconds=time_us):%Y-%m-%d %H:%M} UTC"
    except OverflowError:  # a single value holds without end
        return "any later time"

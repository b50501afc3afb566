"""Transfers that share bandwidth: one source, many receivers, each side with a limit of its own.

Rates are max-min fair: what a receiver cannot take, because its own limit holds it back, the others get. They change
only when a transfer begins or ends or a limit is set, so nothing is stepped in between.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable
from typing import Any

import numpy as np

from ksched.sim.kernel import SECOND, Kernel, Timer

UNLIMITED = math.inf


class Transfer:
    """One transfer under way."""

    __slots__ = ("done", "limit", "number", "place", "receiver")

    def __init__(self, number: int, place: int, receiver: Hashable, limit: float, done: Callable[[], object]) -> None:
        self.number = number
        self.place = place
        """Its index in the arrays below; -1 when it is over."""
        self.receiver = receiver
        self.limit = limit
        self.done = done


class FairShare:
    """Sends at up to ``limit`` bytes/s in all."""

    def __init__(self, kernel: Kernel, limit: float = UNLIMITED, *, priority: int = 0) -> None:
        self._kernel = kernel
        self._limit = limit
        self._priority = priority
        self._begun = 0
        self._since = 0
        self._timer: Timer | None = None
        self._transfers: list[Transfer] = []
        self._of: dict[Hashable, list[Transfer]] = {}
        """By receiver."""
        # Per transfer: the bytes left, the rate since the last change, and what the receiver would take.
        self._left, self._rates, self._wanted = (np.zeros(16) for _ in range(3))

    def __len__(self) -> int:
        return len(self._transfers)

    def send(self, receiver: Hashable, size: float, limit: float, done: Callable[[], object]) -> Transfer | None:
        """Begin to send ``size`` bytes; ``done()`` is called when they have arrived, at once if that takes no time.

        All transfers to one receiver share its ``limit``. Returns None when it is done already.
        """
        if size <= 0 or (limit == UNLIMITED == self._limit):
            done()
            return None
        self._settle()
        place = len(self._transfers)
        if place == len(self._left):
            self._left, self._rates, self._wanted = (
                np.concatenate((array, np.zeros(place))) for array in (self._left, self._rates, self._wanted)
            )
        self._begun += 1
        transfer = Transfer(self._begun, place, receiver, limit, done)
        self._transfers.append(transfer)
        self._left[place] = size
        self._of.setdefault(receiver, []).append(transfer)
        self._divide(receiver)
        self._share()
        return transfer

    def cancel(self, transfer: Transfer) -> None:
        """Give a transfer up; ``done`` is not called."""
        if transfer.place >= 0:
            self._settle()
            self._remove(transfer)
            self._share()

    def set_limit(self, limit: float) -> None:
        """Change how fast the source sends; 0 stops all transfers until it changes again."""
        self._settle()
        self._limit = limit
        self._share()

    def _divide(self, receiver: Hashable) -> None:
        """Divide each receiver's limit equally among its transfers."""
        transfers = self._of[receiver]
        for transfer in transfers:
            self._wanted[transfer.place] = transfer.limit / len(transfers)
        if not transfers:
            del self._of[receiver]

    def _remove(self, transfer: Transfer) -> None:
        """Take it out, and put the last one in its place."""
        last, place = self._transfers.pop(), transfer.place
        if last is not transfer:
            for array in (self._left, self._rates, self._wanted):
                array[place] = array[last.place]
            self._transfers[place] = last
            last.place = place
        transfer.place = -1
        self._of[transfer.receiver].remove(transfer)
        self._divide(transfer.receiver)

    def _settle(self) -> None:
        """Count what has arrived since rates were last set."""
        passed, self._since = (self._kernel.now - self._since) / SECOND, self._kernel.now
        count = len(self._transfers)
        if passed and count:
            self._left[:count] -= self._rates[:count] * passed

    def _share(self) -> None:
        """Set every rate anew and wait for the first transfer to end."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        count = len(self._transfers)
        if not count:
            return
        wanted = self._wanted[:count]
        rates = self._rates[:count] = np.minimum(wanted, fair_level(wanted, self._limit))
        if self._limit:
            delay = max(math.ceil(float((self._left[:count] / rates).min()) * SECOND), 0)
            self._timer = self._kernel.call_later(delay, self._arrived, priority=self._priority)

    def _arrived(self) -> None:
        self._timer = None
        self._settle()
        count = len(self._transfers)
        # Times are whole nanoseconds: what would arrive within the next one has arrived.
        places = np.flatnonzero(self._left[:count] <= self._rates[:count] / SECOND)
        ended = sorted((self._transfers[place] for place in places), key=lambda transfer: transfer.number)
        for transfer in ended:
            self._remove(transfer)
        self._share()
        for transfer in ended:
            transfer.done()


def fair_level(wanted: Any, limit: float) -> float:
    """Return the rate cap that shares ``limit`` max-min fairly among the demands ``wanted``."""
    if wanted.sum() <= limit:
        return UNLIMITED
    ascending = np.sort(wanted)
    # If the i smallest get all they want, the others get an equal part of the rest.
    given = np.concatenate(([0.0], np.cumsum(ascending)[:-1]))
    levels = (limit - given) / np.arange(len(ascending), 0, -1)
    return float(levels[np.argmax(levels <= ascending)])

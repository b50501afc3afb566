"""Outages and slowdowns between clients and the api-server.

In an outage, messages in flight are lost, new requests fail and watches end. Each client handles its own retries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import chain
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.sim.delays import Delay
from ksched.sim.kernel import SECOND, Kernel, Timer

if TYPE_CHECKING:
    from ksched.cluster.apiserver.client import Client

_DIAL_TIMEOUT = 30 * SECOND
"""How long client-go waits for a response across a network partition (transport/cache.go)."""


class Unreachable(ApiError):
    """No response arrived, so it is unknown whether the request was carried out."""

    def __init__(self) -> None:
        super().__init__(503, "ServiceUnavailable", "the api-server cannot be reached")


class Outage:
    """One client's outage.

    Calls wait up to ``patience`` (ns) for its end. With 0 they fail at once, and with None they are dropped because the
    client no longer exists.
    """

    def __init__(self, kernel: Kernel, patience: int | None) -> None:
        self._kernel = kernel
        self._patience = patience
        self._waiting: dict[int, tuple[Timer, Callable[[], object]]] = {}
        self._count = 0

    def hold(self, go_on: Callable[[], object], fail: Callable[[Unreachable], object]) -> None:
        """Call ``go_on()`` when the outage ends, or ``fail(error)`` if the call times out first."""
        if self._patience is None:
            return
        if not self._patience:
            self._kernel.post(fail, Unreachable())
            return
        self._count += 1
        timer = self._kernel.call_later(self._patience, self._give_up, self._count, fail)
        self._waiting[self._count] = timer, go_on

    def _give_up(self, number: int, fail: Callable[[Unreachable], object]) -> None:
        del self._waiting[number]
        fail(Unreachable())

    def end(self) -> None:
        """Resume all calls that still wait."""
        waiting, self._waiting = self._waiting, {}
        for timer, go_on in waiting.values():
            timer.cancel()
            go_on()


class Outages:
    """Tracks which clients cannot reach an api-server (``cluster.api.outages``)."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._clients: dict[str, list[Client]] = {}
        """By user."""
        self._cut: set[str] = set()
        self._delays: dict[str, Delay] = {}
        self._is_down = False

    def join(self, client: Client) -> None:
        """Register a client."""
        self._clients.setdefault(client.user, []).append(client)
        if client.user in self._delays:
            client.set_delay(self._delays[client.user])
        if self._is_down or client.user in self._cut:
            self._apply([client])

    def leave(self, client: Client) -> None:
        """Remove a client whose machine or process has ended."""
        others = self._clients[client.user]
        others.remove(client)
        if not others:
            del self._clients[client.user]
        client.set_outage(Outage(self._kernel, None))

    def stop_server(self) -> None:
        """Stop the api-server, so that every connection is refused."""
        self._is_down = True
        self._apply(chain(*self._clients.values()))

    def start_server(self) -> None:
        """Restart the api-server."""
        self._is_down = False
        self._apply(chain(*self._clients.values()))

    def cut(self, user: str) -> None:
        """Partition the clients of a user from the api-server."""
        self._cut.add(user)
        self._apply(self._clients.get(user, ()))

    def mend(self, user: str) -> None:
        """End the network partition of a user."""
        self._cut.discard(user)
        self._apply(self._clients.get(user, ()))

    def delay(self, user: str, delay: Delay | None) -> None:
        """Set the one-way latency between a user's clients and the api-server; None restores the configured one."""
        if delay is None:
            self._delays.pop(user, None)
        else:
            self._delays[user] = delay
        for client in self._clients.get(user, ()):
            client.set_delay(delay)

    def users(self, prefix: str) -> list[str]:
        """List the users whose names have this prefix."""
        return [user for user in self._clients if user.startswith(prefix)]

    def _apply(self, clients: Iterable[Client]) -> None:
        for client in clients:
            is_lost = self._is_down or client.user in self._cut
            client.set_outage(Outage(self._kernel, 0 if self._is_down else _DIAL_TIMEOUT) if is_lost else None)

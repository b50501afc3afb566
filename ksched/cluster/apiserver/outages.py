"""Clients that do not reach the api-server: it is down, or the network between them is cut. Or it is slow.

What was on its way is lost, new requests fail, watches break off; what a client does then is its own business.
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
"""So long client-go waits for an answer from the other end of a network that is cut (transport/cache.go)."""


class Unreachable(ApiError):
    """There was no answer: whether the request was carried out is unknown."""

    def __init__(self) -> None:
        super().__init__(503, "ServiceUnavailable", "the api-server cannot be reached")


class Outage:
    """One client's outage. Calls wait for its end as long as ``patience`` says (ns); with 0 they are refused, and with
    None they are dropped: the client is gone."""

    def __init__(self, kernel: Kernel, patience: int | None) -> None:
        self._kernel = kernel
        self._patience = patience
        self._waiting: dict[int, tuple[Timer, Callable[[], object]]] = {}
        self._count = 0

    def hold(self, go_on: Callable[[], object], fail: Callable[[Unreachable], object]) -> None:
        """``go_on()`` once the outage is over, or ``fail(error)`` if that takes too long."""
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
        """Let all calls that still wait go on."""
        waiting, self._waiting = self._waiting, {}
        for timer, go_on in waiting.values():
            timer.cancel()
            go_on()


class Outages:
    """Which clients of one api-server do not reach it: ``cluster.api.outages``."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._clients: dict[str, list[Client]] = {}
        """By user."""
        self._cut: set[str] = set()
        self._delays: dict[str, Delay] = {}
        self._is_down = False

    def join(self, client: Client) -> None:
        """There is one more client."""
        self._clients.setdefault(client.user, []).append(client)
        if client.user in self._delays:
            client.set_delay(self._delays[client.user])
        if self._is_down or client.user in self._cut:
            self._apply([client])

    def leave(self, client: Client) -> None:
        """The machine or process that the client was part of is gone."""
        others = self._clients[client.user]
        others.remove(client)
        if not others:
            del self._clients[client.user]
        client.set_outage(Outage(self._kernel, None))

    def stop_server(self) -> None:
        """The api-server's process ends: every connection is refused."""
        self._is_down = True
        self._apply(chain(*self._clients.values()))

    def start_server(self) -> None:
        """The api-server serves again."""
        self._is_down = False
        self._apply(chain(*self._clients.values()))

    def cut(self, user: str) -> None:
        """Nothing gets through between the clients of a user and the api-server."""
        self._cut.add(user)
        self._apply(self._clients.get(user, ()))

    def mend(self, user: str) -> None:
        """The network of a user is whole again."""
        self._cut.discard(user)
        self._apply(self._clients.get(user, ()))

    def delay(self, user: str, delay: Delay | None) -> None:
        """Everything between the clients of a user and the api-server takes so long each way; None: as configured."""
        if delay is None:
            self._delays.pop(user, None)
        else:
            self._delays[user] = delay
        for client in self._clients.get(user, ()):
            client.set_delay(delay)

    def users(self, prefix: str) -> list[str]:
        """All users whose names begin so."""
        return [user for user in self._clients if user.startswith(prefix)]

    def _apply(self, clients: Iterable[Client]) -> None:
        for client in clients:
            is_lost = self._is_down or client.user in self._cut
            client.set_outage(Outage(self._kernel, 0 if self._is_down else _DIAL_TIMEOUT) if is_lost else None)

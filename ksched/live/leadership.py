"""Leader election by a Lease, by client-go's rules: instances of a scheduler, of which one decides.

No instance trusts another's clock. One that sees the Lease unchanged for as long as it lasts may take it.
"""

from __future__ import annotations

import asyncio
import math
import random
import socket
import threading
import time
import uuid
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Self, TypeVar

from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import KschedError
from ksched.live.clock import micro_time
from ksched.live.connection import Connection, Unreachable

T = TypeVar("T")

LEASE_S, RENEW_DEADLINE_S, RETRY_S = 15.0, 10.0, 2.0
"""kube-scheduler's defaults."""


class Leadership:
    """Leader election on the Lease ``name`` in ``namespace``. ``log`` receives changes of the holder."""

    def __init__(self, connection: Connection, log: Callable[[str], object], namespace: str, name: str) -> None:
        self.identity = f"{socket.gethostname()}_{uuid.uuid4()}"
        self.key = f"{namespace}/{name}"
        self._connection = connection
        self._log = log
        self._logged = ""
        self._leases = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        self._name = name
        self._is_leader = False
        self._renewed = -math.inf
        self._holder: str | None = None
        """The holder of the Lease; None if the last attempt to take it was refused or got no response."""
        self._seen: Any = None
        self._seen_at = 0.0
        """When the Lease last changed, by this process's clock."""

    def is_leader(self) -> bool:
        """Return whether this process holds the Lease, and has renewed it in time. Any thread may ask."""
        return self._is_leader and time.monotonic() - self._renewed < RENEW_DEADLINE_S

    def readiness(self) -> str | None:
        """Report an instance that could not take over. One that only waits for the leader is ready."""
        if self._holder is None:
            return f"no access to the lease {self.key}"
        return None

    async def acquire(self) -> None:
        """Wait until this process holds the Lease."""
        while not await self._try():
            await asyncio.sleep(RETRY_S * random.uniform(1, 2.2))
        self._is_leader = True

    async def keep(self) -> None:
        """Renew the Lease, for ever. Raise KschedError once that has failed for too long, or another holds it."""
        while self.is_leader():
            await asyncio.sleep(RETRY_S)
            with suppress(TimeoutError):
                async with asyncio.timeout(max(self._renewed + RENEW_DEADLINE_S - time.monotonic(), 0)):
                    await self._try()
        raise KschedError(f"lost the lease {self.key}: another instance may be the leader now")

    async def release(self) -> None:
        """Let the next one take over at once. An api-server that does not answer must not delay the exit."""
        if not self._is_leader:
            return
        self._is_leader = False
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(RETRY_S):
                await self._give_up()

    async def _give_up(self) -> None:
        lease = await self._connection.request("GET", f"{self._leases}/{self._name}")
        if lease["spec"].get("holderIdentity") == self.identity:
            now = micro_time(time.time())
            times = {"leaseDurationSeconds": 1, "acquireTime": now, "renewTime": now}
            await self._put(lease, {**lease["spec"], **times, "holderIdentity": ""})

    async def _try(self) -> bool:
        """Take or renew the Lease; False if another holds it, or the api-server does not let us."""
        began = time.monotonic()
        try:
            holder = await self._take()
        except ApiError as error:
            if not error.is_conflict:
                self._holder = None
            if not error.is_conflict and not isinstance(error, Unreachable):
                self._log_change(f"cannot take the lease {self.key}: {error.message}")
            return False
        self._holder = holder
        self._renewed = began if holder == self.identity else -math.inf
        who = f"this instance, {holder}," if holder == self.identity else holder
        self._log_change(f"{who} holds the lease {self.key}")
        return holder == self.identity

    async def _take(self) -> str:
        """Take or renew the Lease unless another holds it; who does."""
        try:
            lease = await self._connection.request("GET", f"{self._leases}/{self._name}")
        except ApiError as error:
            if not error.is_not_found:
                raise
            spec = self._spec({}, is_ours=False) | {"leaseTransitions": 0}
            body = {"metadata": {"name": self._name}, "spec": spec}
            await self._connection.request("POST", self._leases, body=body)
            return self.identity
        spec = lease.get("spec") or {}
        if spec != self._seen:
            self._seen, self._seen_at = spec, time.monotonic()
        holder = str(spec.get("holderIdentity") or "")
        lasts = spec.get("leaseDurationSeconds") or LEASE_S
        if holder not in ("", self.identity) and time.monotonic() < self._seen_at + lasts:
            return holder
        await self._put(lease, self._spec(spec, is_ours=holder == self.identity))
        return self.identity

    def _log_change(self, text: str) -> None:
        if text != self._logged:
            self._logged = text
            self._log(text)

    def _spec(self, before: dict[str, Any], *, is_ours: bool) -> dict[str, Any]:
        now = micro_time(time.time())
        return {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": int(LEASE_S),
            "acquireTime": before["acquireTime"] if is_ours else now,
            "renewTime": now,
            "leaseTransitions": (before.get("leaseTransitions") or 0) + (not is_ours),
        }

    async def _put(self, lease: dict[str, Any], spec: dict[str, Any]) -> None:
        """Replace the spec, unless the Lease has changed since it was read."""
        await self._connection.request("PUT", f"{self._leases}/{self._name}", body={**lease, "spec": spec})


class SideLoop:
    """An event loop in a thread of its own, which goes on while a plugin blocks the main one."""

    def __init__(self, name: str) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name=name, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Await a coroutine that runs there. Cancelling this call cancels it too."""
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(coroutine, self._loop))

    def run_blocking(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Wait for a coroutine that runs there, from a thread without a loop."""
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()

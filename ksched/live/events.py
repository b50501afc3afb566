"""Events about pods in the api, as kube-scheduler writes them (client-go: tools/events)."""

from __future__ import annotations

import asyncio
import socket
import time
import uuid
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.scheduler.event_recorder import EventWriter, PodEvent
from ksched.live.clock import micro_time
from ksched.live.connection import MERGE_PATCH, Backoff, Connection, Unreachable
from ksched.live.observer import Observer
from ksched.tables import PodView

_MAX_NOTE_BYTES = 1024
_MAX_NAME = 253
_MAX_TRIES = 12
_MAX_WAITING = 1000
_SERIES_ENDS_S = 6 * 60
_REFRESH_S = 30 * 60
_CHECK_S = 60


@dataclass(slots=True)
class _Series:
    """An event and its repetitions. ``stored`` is the count that was last sent, at ``stored_s``."""

    body: dict[str, Any]
    last_s: float
    stored_s: float
    count: int = 1
    stored: int = 1


class Events(EventWriter, Observer):
    """Writes Scheduled, FailedScheduling, Preempted and Stopped events while :meth:`run` is running.

    They are sent one at a time, so that they never delay bindings; those that arrive too fast are dropped. Failures of
    a pod with the same message form a series, whose count is stored at the first repetition, every half hour and at
    its end.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._waiting: asyncio.Queue[dict[str, Any]] = asyncio.Queue(_MAX_WAITING)
        self._failures: dict[str, _Series] = {}
        """The latest series of each pending pod, by uid."""

    def write(self, event: PodEvent) -> None:
        """Write the event, or count it in its series."""
        now, uid, body = time.time(), event.pod.uid, _body(event)
        series = self._failures.get(uid)
        if series is not None and all(series.body[key] == body[key] for key in ("reason", "note")):
            series.count, series.last_s = series.count + 1, now
            if series.count == 2:
                self._store_count(series)
            return
        self.forget(uid)
        if event.kind == "Warning":
            self._failures[uid] = _Series(body, now, now)
        self._enqueue(body)

    def stopped(self, pod: PodView, note: str) -> None:
        """Record that a job policy has moved or suspended a pod."""
        self.write(PodEvent(pod, pod.scheduler_name, "Normal", "Stopped", "Stopping", f"Pod was {note}"))

    def _store_count(self, series: _Series) -> None:
        if series.count > series.stored:
            series.stored, series.stored_s = series.count, time.time()
            counted = {"count": series.count, "lastObservedTime": micro_time(series.last_s)}
            self._enqueue({**series.body, "series": counted})

    def _enqueue(self, body: dict[str, Any]) -> None:
        with suppress(asyncio.QueueFull):
            self._waiting.put_nowait(body)

    async def run(self) -> None:
        """Send the events until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._end_series())
            while True:
                body, backoff = await self._waiting.get(), Backoff()
                for _ in range(_MAX_TRIES):
                    try:
                        await self._send(body)
                    except Unreachable:
                        await backoff.wait()
                        continue
                    except ApiError:
                        pass
                    break

    async def _send(self, body: dict[str, Any]) -> None:
        meta = body["metadata"]
        path = f"/apis/events.k8s.io/v1/namespaces/{meta['namespace']}/events"
        if "series" in body:
            try:
                patch = {"series": body["series"]}
                await self._connection.request("PATCH", f"{path}/{meta['name']}", None, patch, MERGE_PATCH)
                return
            except ApiError as error:
                if not error.is_not_found:  # otherwise it has expired, or was dropped
                    raise
        await self._connection.request("POST", path, None, body)

    async def _end_series(self) -> None:
        while True:
            await asyncio.sleep(_CHECK_S)
            now = time.time()
            for uid, series in list(self._failures.items()):
                if now - series.last_s > _SERIES_ENDS_S:
                    self.forget(uid)
                elif now - series.stored_s > _REFRESH_S:
                    self._store_count(series)

    def forget(self, uid: str) -> None:
        """End the series of a pod, if it has one."""
        if uid in self._failures:
            self._store_count(self._failures.pop(uid))


def _body(event: PodEvent) -> dict[str, Any]:
    pod, note = event.pod, event.note.encode(errors="replace")
    name = f"{pod.name}.{time.time_ns():x}"
    if len(note) > _MAX_NOTE_BYTES:
        note = note[: _MAX_NOTE_BYTES - 4] + b" ..."
    body = {
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"name": name if len(name) <= _MAX_NAME else str(uuid.uuid4()), "namespace": pod.namespace},
        "eventTime": micro_time(time.time()),
        "reportingController": event.scheduler,
        "reportingInstance": f"{event.scheduler}-{socket.gethostname()}"[:128],
        "type": event.kind,
        "reason": event.reason,
        "action": event.action,
        "note": note.decode(errors="ignore"),
        "regarding": _reference(pod),
    }
    if event.related is not None:
        body["related"] = _reference(event.related)
    return body


def _reference(pod: PodView) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "namespace": pod.namespace,
        "name": pod.name,
        "uid": pod.uid,
        "resourceVersion": pod.pod.metadata.resource_version,
    }

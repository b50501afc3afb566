"""Events about pods in the api, as kube-scheduler writes them (client-go: tools/events)."""

from __future__ import annotations

import asyncio
import socket
import time
from contextlib import suppress
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.scheduler.event_recorder import EventWriter, PodEvent
from ksched.live.clock import micro_time
from ksched.live.connection import Connection
from ksched.tables import PodView

_LONGEST_NOTE = 1024
_SERIES_ENDS_S = 6 * 60
_MOST_SERIES = 10_000
_MOST_WAITING = 1000
_MERGE_PATCH = "application/merge-patch+json"


_Write = tuple[str, str, dict[str, Any], str]
"""Method, path, body and its type."""


class _Series(NamedTuple):
    """Events that say the same of a pod: one object, of which the later ones raise the count."""

    path: str
    length: int
    last_s: float


class Events(EventWriter):
    """Writes Scheduled, FailedScheduling and Preempted while :meth:`run` does.

    One after another, so that they never keep bindings waiting. Those that come too fast, or that the api-server does
    not take, are lost.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._waiting: asyncio.Queue[_Write] = asyncio.Queue(_MOST_WAITING)
        self._series: dict[tuple[str, str], _Series] = {}
        """By the pod's uid and the reason, the latest last."""

    def write(self, event: PodEvent) -> None:
        """Write the event, or count it as one more of its series."""
        now, pod, scheduler, note = time.time(), event.pod, event.scheduler, event.note
        path = f"/apis/events.k8s.io/v1/namespaces/{pod.namespace}/events"
        before = self._series.pop((pod.uid, event.reason), None)
        if before is not None and now - before.last_s < _SERIES_ENDS_S:
            self._series[pod.uid, event.reason] = series = _Series(before.path, before.length + 1, now)
            body: dict[str, Any] = {"series": {"count": series.length, "lastObservedTime": micro_time(now)}}
            self._send(("PATCH", series.path, body, _MERGE_PATCH))
            return
        name = f"{pod.name}.{time.time_ns():x}"
        written = {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": pod.namespace},
            "eventTime": micro_time(now),
            "reportingController": scheduler,
            "reportingInstance": f"{scheduler}-{socket.gethostname()}"[:128],
            "type": event.kind,
            "reason": event.reason,
            "action": event.action,
            "note": note if len(note) <= _LONGEST_NOTE else f"{note[: _LONGEST_NOTE - 4]} ...",
            "regarding": _reference(pod),
        }
        if event.related is not None:
            written["related"] = _reference(event.related)
        self._send(("POST", path, written, "application/json"))
        self._series[pod.uid, event.reason] = _Series(f"{path}/{name}", 1, now)
        if len(self._series) > _MOST_SERIES:
            del self._series[next(iter(self._series))]

    def _send(self, write: _Write) -> None:
        with suppress(asyncio.QueueFull):
            self._waiting.put_nowait(write)

    async def run(self) -> None:
        """Write what comes, for ever."""
        while True:
            method, path, body, content_type = await self._waiting.get()
            with suppress(ApiError):
                await self._connection.request(method, path, body=body, content_type=content_type)


def _reference(pod: PodView) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "namespace": pod.namespace,
        "name": pod.name,
        "uid": pod.uid,
        "resourceVersion": pod.pod.metadata.resource_version,
    }

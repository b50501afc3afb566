"""Replay of a job table on a real control plane, in real time.

It shares no code with the simulated replay that it is compared with. It plays the users and the kubelets: a bound pod
becomes Running, and Succeeded after its run time; a victim of preemption is removed at once and not submitted again.
"""

from __future__ import annotations

import asyncio
import re
import tempfile
import time
from collections import Counter
from collections.abc import Coroutine, Mapping
from contextlib import aclosing
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import pandas as pd

from ksched.cluster.apiserver.errors import ApiError
from ksched.common.programs import Program
from ksched.errors import InputError
from ksched.live.connection import Connection
from ksched.testing.conformance.control_plane import ControlPlane

COLUMNS = ("job", "created", "nominated", "bound", "ended", "node", "outcome", "attempts")
_TLS_SHUTDOWN_S = 0.5
"""A TLS connection may still be closing when its session has closed, and needs the event loop until then."""
_PODS = "/api/v1/namespaces/default/pods"
_ATTEMPT = re.compile(r'"Attempting to schedule pod" pod="default/([^"]+)"')
_START_S = 60
_SETTLE_S = 3
_QUIET_S = 600
"""A replay fails if no pod changes for this long beyond the longest run time."""


class RealRun(NamedTuple):
    """One recorded run.

    ``pods`` has the ``COLUMNS``, with times in seconds. ``conditions`` describes the machine: its idle share, the 95th
    percentile of the submissions' lag, and typical latencies in milliseconds.
    """

    pods: pd.DataFrame
    conditions: dict[str, float]


def replay(jobs: pd.DataFrame, nodes: pd.DataFrame, configuration: Mapping[str, Any]) -> RealRun:
    """Replay bare pods on a new control plane.

    Args:
        jobs: Columns ``job``, ``submit``, ``run``, ``cpu``, ``memory`` and ``priority``.
        nodes: Columns ``name``, ``cpu`` and ``memory``.
        configuration: kube-scheduler's KubeSchedulerConfiguration.

    Raises:
        InputError: A program is missing or fails, or a pod is never scheduled.
    """
    with tempfile.TemporaryDirectory() as folder, ControlPlane(Path(folder)) as plane:
        for node in nodes.to_dict("records"):
            plane.add_node(node["name"], {"cpu": str(node["cpu"]), "memory": str(node["memory"])})
        for value in sorted(set(jobs["priority"].tolist())):
            body = {"metadata": {"name": f"priority{value}"}, "value": value}
            plane.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body)
        scheduler = plane.start_scheduler(configuration, "-v=3")
        _wait_until_ready(scheduler)
        run = _Replay(jobs)
        before = _cpu_ticks()
        asyncio.run(run.run(plane.kubeconfig))
        idle, total = (after - earlier for after, earlier in zip(_cpu_ticks(), before, strict=True))
        attempts = Counter(_ATTEMPT.findall(scheduler.log.read_text("utf-8", "replace")))
        metrics = plane.scheduler_metrics()
    pods = pd.DataFrame([{"job": name, **row, "attempts": attempts[name]} for name, row in run.rows.items()])
    pods = pods.reindex(columns=COLUMNS)
    conditions: dict[str, Any] = {
        "idle": idle / total if total else float("nan"),
        "lag_p95": (pods["created"] - jobs["submit"].to_numpy()).quantile(0.95),
        "decision_ms": _mean_ms(metrics, "scheduler_scheduling_algorithm_duration_seconds"),
        "write_ms": 1000 * median(run.round_trips),
        "watch_ms": 1000 * median(run.watch_lags),
    }
    return RealRun(pods.round(3), {name: round(float(value), 4) for name, value in conditions.items()})


def _wait_until_ready(scheduler: Program) -> None:
    deadline = time.monotonic() + _START_S
    while "Handlers synced" not in scheduler.log.read_text("utf-8", "replace"):
        if scheduler.exit_code is not None or time.monotonic() > deadline:
            raise InputError("kube-scheduler did not start", hint=scheduler.tail())
        time.sleep(0.1)
    time.sleep(_SETTLE_S)


def _cpu_ticks() -> tuple[int, int]:
    """Return the machine's idle and total CPU time so far, or zeros where there is no /proc."""
    stat = Path("/proc/stat")
    ticks = [int(word) for word in stat.read_text("ascii").split()[1:9]] if stat.exists() else [0] * 8
    return ticks[3] + ticks[4], sum(ticks)


def _mean_ms(metrics: str, histogram: str) -> float:
    total, count = (
        sum(map(float, re.findall(rf"^{histogram}_{part}\S* (\S+)$", metrics, re.MULTILINE)))
        for part in ("sum", "count")
    )
    return 1000 * total / count if count else float("nan")


class _Replay:
    """Submits the pods, and notes when a watch shows each change."""

    def __init__(self, jobs: pd.DataFrame) -> None:
        self._jobs = {job["job"]: job for job in jobs.to_dict("records")}
        self.rows: dict[str, dict[str, Any]] = {name: {} for name in self._jobs}
        self.round_trips: list[float] = []
        self.watch_lags: list[float] = []
        """From sending a new pod to its watch event."""
        self._sent: dict[str, float] = {}
        self._open = set(self._jobs)
        self._patience_s = _QUIET_S + jobs["submit"].max() + jobs["run"].max()
        self._timers: list[asyncio.TimerHandle] = []

    async def run(self, kubeconfig: Path) -> None:
        async with Connection(kubeconfig, lambda line: None) as self._api, asyncio.TaskGroup() as self._tasks:
            version = (await self._api.request("GET", _PODS))["metadata"]["resourceVersion"]
            self._zero = time.monotonic() + 1
            for name, job in self._jobs.items():
                self._at(job["submit"], self._submit, name)
            try:
                async with asyncio.timeout(self._patience_s) as timeout:
                    while self._open:
                        version = await self._watch(version, timeout)
            except TimeoutError:
                pass
            for timer in self._timers:
                timer.cancel()
        await asyncio.sleep(_TLS_SHUTDOWN_S)
        if self._open:
            raise InputError(
                f"{len(self._open)} pods never ended, such as {min(self._open)}", hint="check that they fit the nodes"
            )

    async def _watch(self, version: str, timeout: asyncio.Timeout) -> str:
        async with aclosing(self._api.watch(_PODS, {"resourceVersion": version})) as events:
            async for event in events:
                version = event["object"]["metadata"]["resourceVersion"]
                if event["type"] != "BOOKMARK":
                    timeout.reschedule(asyncio.get_running_loop().time() + self._patience_s)
                    self._observe(event["type"], event["object"])
                if not self._open:
                    break
        return version

    def _now(self) -> float:
        return time.monotonic() - self._zero

    def _at(self, time_s: float, action: Any, name: str) -> None:
        loop = asyncio.get_running_loop()
        self._timers.append(loop.call_later(time_s - self._now(), lambda: self._start(action(name))))

    def _start(self, request: Coroutine[Any, Any, None]) -> None:
        self._tasks.create_task(request)

    def _observe(self, change: str, pod: dict[str, Any]) -> None:
        name, now = pod["metadata"]["name"], self._now()
        if name not in self._open:
            return
        row = self.rows[name]
        if "created" not in row:
            row["created"] = now
            self.watch_lags.append(now - self._sent[name])
        if pod["status"].get("nominatedNodeName"):
            row.setdefault("nominated", now)
        if "bound" not in row and pod["spec"].get("nodeName"):
            row.update(bound=now, node=pod["spec"]["nodeName"])
            started = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            self._start(self._report(name, phase="Running", startTime=started))
            self._at(now + self._jobs[name]["run"], self._succeed, name)
        if change == "DELETED" or pod["status"]["phase"] == "Succeeded":
            row.update(ended=now, outcome="preempted" if change == "DELETED" else "finished")
            self._open.remove(name)
        elif "deletionTimestamp" in pod["metadata"] and "outcome" not in row:
            row["outcome"] = "preempted"
            self._start(self._write("DELETE", f"{_PODS}/{name}", {"gracePeriodSeconds": 0}))

    async def _submit(self, name: str) -> None:
        job = self._jobs[name]
        requests = {"cpu": str(job["cpu"]), "memory": str(job["memory"])}
        container = {"name": "main", "image": "job", "resources": {"requests": requests}}
        spec = {"containers": [container], "restartPolicy": "Never", "priorityClassName": f"priority{job['priority']}"}
        self._sent[name] = self._now()
        await self._write("POST", _PODS, {"metadata": {"name": name}, "spec": spec})

    async def _succeed(self, name: str) -> None:
        if "outcome" not in self.rows[name]:
            await self._report(name, phase="Succeeded")

    async def _report(self, name: str, **status: str) -> None:
        await self._write("PATCH", f"{_PODS}/{name}/status", {"status": status}, "application/merge-patch+json")

    async def _write(self, method: str, path: str, body: Any, content_type: str = "application/json") -> None:
        sent = self._now()
        try:
            await self._api.request(method, path, body=body, content_type=content_type)
        except ApiError as error:
            if not error.is_not_found:
                raise
        self.round_trips.append(self._now() - sent)

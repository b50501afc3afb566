"""Record the load of the control plane (table ``control_plane``) and the phases of pod start-up (``startup``)."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.load import COUNTS
from ksched.cluster.cluster import Cluster
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.errors import InputError
from ksched.framework import Decision
from ksched.objects import Pod
from ksched.runs.feature import Feature, Setup
from ksched.runs.recording.columns import NEVER, numbers
from ksched.runs.recording.pod_log import Ints, PodLog
from ksched.runs.recording.recorder import Recorder
from ksched.tables.unknown_names import UnknownNames

if TYPE_CHECKING:
    from ksched.cluster.kubelet.pods.worker import StartUp

_QUEUES = ("active_pods", "backoff_pods", "unschedulable_pods")


class ControlPlaneFeature(Feature[None]):
    """Measures the load in runs with latencies or faults, and start-up in runs with latencies.

    The direct path has only the queue lengths, since it makes no requests.
    """

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None and (self.counts_load or bool(self.setup.options.faults.checkpoints))

    @property
    def counts_load(self) -> bool:
        return self.setup.options.has_latencies or self.setup.options.has_faults

    def check(self, replay: Mapping[str, Any]) -> None:
        options = self.setup.options
        if self.setup.is_timed:
            return
        if options.scheduler.rate_limit:
            self._refuse("the scheduler's rate limit", ("scheduler", "rate_limit"), replay["mode"])
        if options.controllers.client is not None and options.preset == "ideal":
            self._refuse("the controllers' rate limit", ("controllers", "client"), replay["mode"])

    def _refuse(self, what: str, key: tuple[str, str], mode: str) -> None:
        raise InputError(
            f"{what} needs a timed replay, but the mode is {mode}",
            where=self.setup.where(key),
            hint=f"replay the trace in mode timestamp, or remove {key[-1]} and the preset that sets it",
        )

    def needs_full_model(self) -> str | None:
        options = self.setup.options
        if options.has_slow_components:
            return "the cluster has latencies"
        if options.has_latencies and not self.setup.is_timed:
            return "decisions take time in a replay without times"
        return None

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        is_deferred = (setup.options.has_latencies or setup.options.has_faults) and cluster.api.load is None
        return {"deferred_tables": ["control_plane"]} if is_deferred else {}

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        load = LoadLog(cluster)
        recorder.on_sample.append(load.sample)
        self._logs: dict[str, LoadLog | StartupLog] = {"control_plane": load}
        if self.setup.options.has_latencies:
            self._logs["startup"] = StartupLog(cluster, recorder.pods)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {name: log.to_arrow() for name, log in self._logs.items()}


FEATURE = ControlPlaneFeature


class LoadLog:
    """One row per sample: counts since the previous one, and the scheduler's queue lengths."""

    def __init__(self, cluster: Cluster) -> None:
        self._load = cluster.api.load
        self._schedulers = cluster.schedulers
        self._rows: list[dict[str, int | float | None]] = []

    def sample(self, t_us: int) -> None:
        """Close a row now."""
        counts, write_ns = (dict.fromkeys(COUNTS), ()) if self._load is None else self._load.take()
        lengths = np.sum([scheduler.queue.lengths() for scheduler in self._schedulers], axis=0).tolist()
        mean, p99 = (float(np.mean(write_ns)), float(np.percentile(write_ns, 99))) if write_ns else (None, None)
        self._rows.append(
            {
                "t_us": t_us,
                **counts,
                "etcd_writes": None if self._load is None else len(write_ns),
                "etcd_write_mean_us": mean and mean / 1000,
                "etcd_write_p99_us": p99 and p99 / 1000,
                **dict(zip(_QUEUES, lengths, strict=True)),
            }
        )

    def to_arrow(self) -> pa.Table:
        kinds = {name: pa.float64() if name.startswith("etcd_write_") else pa.int64() for name in self._rows[0]}
        return pa.Table.from_pylist(self._rows, schema=pa.schema(kinds))


class StartupLog:
    """Notes when the scheduler took up a pod and decided about it, and how long its images took.

    The rest follows from the times in the table ``pods``, by whose rows pods are known here.
    """

    def __init__(self, cluster: Cluster, pods: PodLog) -> None:
        self._pods = pods
        self._kernel = cluster.kernel
        self._decided, self._t_taken, self._t_decided = array("q"), array("q"), array("q")
        self._pulled, self._pull = array("q"), array("q")
        for scheduler in cluster.schedulers:
            scheduler.on_decision.append(self._observer(scheduler))
        cluster.kubelets.on_start_up.append(self._started)

    def _observer(self, scheduler: Scheduler) -> Callable[[Decision], None]:
        takes_time = not scheduler.config.decides_at_once

        def decided(decision: Decision) -> None:
            row = self._pods.row(decision.pod.uid)
            if decision.node is not None and row is not None:
                now = self._kernel.now
                self._decided.append(row)
                self._t_taken.append((scheduler.loop.cycle_began if takes_time else now) // 1000)
                self._t_decided.append(max(now, scheduler.state.search_ends) // 1000)

        return decided

    def _started(self, pod: Pod, start_up: StartUp) -> None:
        row = self._pods.row(pod.metadata.uid or "")
        if row is not None:
            self._pulled.append(row)
            self._pull.append((start_up.images_ns - start_up.sandbox_ns) // 1000)

    def to_arrow(self) -> pa.Table:
        """Build the table, with one row per pod that ran."""
        created, bound, running = self._pods.start_times()
        # A pod created with a node name was never queued.
        taken, decided = (_latest(self._decided, times, created) for times in (self._t_taken, self._t_decided))
        pull = _latest(self._pulled, self._pull, np.zeros_like(created))
        phases = {
            "queue_us": taken - created,
            "schedule_us": decided - taken,
            "bind_us": bound - decided,
            "pull_us": pull,
            "start_us": running - bound - pull,
        }
        ran = pa.array(np.flatnonzero(running != NEVER))
        return pa.table({"pod": self._pods.names(), "row": np.arange(len(created)), **phases}).take(ran)


def _latest(rows: array[int], values: array[int], default: Ints) -> Ints:
    """Keep each row's last value, that of the successful attempt."""
    column = default.copy()
    column[numbers(rows)] = numbers(values)
    return column

"""Record what the trace submitted and how each replica ended; build the tables ``replicas`` and ``jobs`` from it."""

from __future__ import annotations

import math
from array import array

import numpy as np
import pyarrow as pa

from ksched.accounting.arrays import nullable_floats
from ksched.accounting.tables import REQUESTS, job_table, replica_rows, replica_table
from ksched.objects import CPU, Pod
from ksched.runs.recording.columns import NEVER, Labels, Texts, integers, numbers, times
from ksched.runs.recording.pod_log import requested
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.tables.pod_view import pairing_id
from ksched.traces.pod_templates import pods_of
from ksched.traces.replay import Arrival


class ReplicaLog:
    """One row per replica, in order of submission."""

    def __init__(self) -> None:
        self._job = Texts()
        self._workload = Texts()
        self._number = array("i")
        self._t_submit = array("q")
        self._t_end = array("q")
        self._nominal_s = array("d")
        self._requests = array("q")
        self._state = Labels()
        self._reason = Labels()

    def append(self, job: str, arrival: Arrival, t_us: int, reason: str | None = None) -> range:
        """Add the replicas of an arrival, and return their rows."""
        first, count = len(self._number), len(arrival.run_ns)
        self._job.extend([job] * count)
        self._workload.extend([arrival.workload] * count)
        self._number.extend(arrival.indexes)
        self._t_submit.extend([t_us] * count)
        self._t_end.extend([NEVER] * count)
        self._nominal_s.extend([math.nan if ns is None else ns / SECOND for ns in arrival.run_ns])
        self._requests.extend(requested(compile_spec(pods_of(arrival.objects[0]).spec)) * count)
        self._state.fill(None, count)
        self._reason.fill(reason, count)
        return range(first, first + count)

    def close(self, row: int, t_us: int, state: str, reason: str | None) -> None:
        """Record a replica's final state."""
        self._t_end[row] = t_us
        self._state[row] = state
        self._reason[row] = reason

    def tables(self, pods: pa.Table, t_end_us: int) -> dict[str, pa.Table]:
        """Build ``replicas`` and ``jobs``."""
        submitted = pa.table(
            {
                "job": self._job.to_arrow(),
                "workload": self._workload.to_arrow(),
                "replica": integers(self._number, pa.int32()),
                "t_submit_us": integers(self._t_submit),
                "t_end_us": times(self._t_end),
                "state": self._state.to_arrow(),
                "reason": self._reason.to_strings(),
                "nominal_s": nullable_floats(np.array(self._nominal_s)),
                **dict(zip(REQUESTS, numbers(self._requests).reshape(-1, len(REQUESTS)).T, strict=True)),
            }
        )
        replicas = replica_table(submitted, *replica_rows(pods, submitted), t_end_us)
        return {"replicas": replicas, "jobs": job_table(replicas)}


# Table ``losses``: the run time that pods lost when they were stopped before their end.
_SCHEMA = pa.schema(
    {"t_us": pa.int64()}
    | dict.fromkeys(("pod", "workload", "cause"), pa.string())
    | dict.fromkeys(("run_s", "cpu_s", "gpu_s"), pa.float64())
)


class LossLog:
    """One row for each pod that ran and was interrupted."""

    def __init__(self) -> None:
        self._rows: list[tuple[int, str, str, str, float, float, float]] = []

    def append(self, t_us: int, pod: Pod, cause: str, lost_ns: int) -> None:
        """Record the work that a pod's successor has to repeat."""
        info, run_s = compile_spec(pod.spec), lost_ns / SECOND
        cpu_s = run_s * info.requests.get(CPU, 0) / 1000
        gpu_s = run_s * info.gpu.count * info.gpu.milli / 1000 if info.gpu else 0.0
        self._rows.append((t_us, pod.key, pairing_id(pod.metadata.annotations, pod.key), cause, run_s, cpu_s, gpu_s))

    def to_arrow(self) -> pa.Table:
        """Build the table."""
        return pa.table(list(zip(*self._rows, strict=True)), schema=_SCHEMA) if self._rows else _SCHEMA.empty_table()

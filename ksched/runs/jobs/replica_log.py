"""Record what the trace submitted and how each replica ended; build the tables ``replicas`` and ``jobs`` from it."""

from __future__ import annotations

import math
from array import array

import numpy as np
import pyarrow as pa

from ksched.accounting.arrays import nullable_floats
from ksched.accounting.tables import REQUESTS, job_table, replica_rows, replica_table
from ksched.runs.columns import NEVER, Labels, Texts, integers, numbers, times
from ksched.runs.pod_log import requested
from ksched.runs.pod_templates import pods_of
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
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

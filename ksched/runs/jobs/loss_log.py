"""Table ``losses``: the run time that pods lost when they were stopped before their end."""

from __future__ import annotations

import pyarrow as pa

from ksched.objects import CPU, Pod
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.tables.pod_view import pairing_id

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

"""The values that a user's model records about pods, as further columns of the table ``pods``."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa

from ksched.errors import InputError
from ksched.framework.diagnostics.plugin_values import PluginValues
from ksched.objects import Pod
from ksched.runs.recording.pod_log import PodLog

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster


class PodRecords:
    """Collects the calls of ``pod.record``. Create it after the recorder, whose ``log`` gives each pod its row.

    Attributes:
        values: The calls, with the uid of each pod.
        rows: The row of each pod, by uid.
    """

    def __init__(self, cluster: AssembledCluster, log: PodLog) -> None:
        self.values = PluginValues(lambda: 0)
        self._log = log
        self.rows: dict[str, int | None] = {}
        cluster.pod_observers.added.append(self._added)

    def _added(self, pod: Pod, t_us: int) -> None:
        uid = pod.metadata.uid or ""
        self.rows[uid] = self._log.row(uid)

    def added_to(self, pods: pa.Table) -> pa.Table:
        """Add the last value of each name for each pod; null where it has none."""
        if not self.values.rows:
            return pods
        calls = self.values.to_arrow()
        rows = np.array([self.rows[uid] for uid in calls["pod"].to_pylist()])
        calls = calls.drop_columns(["t_us", "plugin", "pod"])
        for name, values in zip(calls.column_names, calls.columns, strict=True):
            if name in pods.column_names:
                problem = f"the model records {name}, but the table 'pods' has such a column already"
                raise InputError(problem, where="run_time.model", hint="use another name")
            has_value = np.flatnonzero(values.is_valid())
            last_call = np.full(len(pods), -1)
            np.maximum.at(last_call, rows[has_value], has_value)
            pods = pods.append_column(name, values.take(pa.array(last_call, mask=last_call < 0)))
        return pods

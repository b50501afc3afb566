"""Attach the logs of placements and quotas to a replay. They only observe."""

from __future__ import annotations

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.features.rules.placements import ViolationLog
from ksched.features.rules.quotas import QuotaLog, quota_model
from ksched.features.rules.refusals import RefusalLog
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder


class RulesFeature(Feature[None]):
    """Takes part in every replay."""

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None and self.setup.scheduler is not None

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._logs: list[ViolationLog | RefusalLog | QuotaLog] = []
        self._logs.append(ViolationLog(self.setup, cluster.schedulers, recorder.pods))
        if (self.setup.replay or {}).get("mode") == "inflate":
            self._logs.append(RefusalLog(self.setup, cluster.schedulers, recorder.pods))
        model = quota_model(self.setup)
        if model is not None:
            self._logs.append(QuotaLog(model, recorder.pods))

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {name: table for log in self._logs for name, table in log.tables().items()}


FEATURE = RulesFeature

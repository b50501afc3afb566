"""Connect the plugins that set requests to the api-server's admission and to the running pods."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ksched.accounting.effect_names import REQUEST_EFFECTS
from ksched.cluster.cluster import Cluster
from ksched.common.nouns import count
from ksched.common.warning_record import WarningRecord
from ksched.features.right_sizing.admission import Sizer
from ksched.features.right_sizing.replacements import Replacements, replaces_pods
from ksched.framework.protocols import REQUESTS
from ksched.runs.feature import Feature, Setup
from ksched.runs.recording.recorder import Recorder


class RightSizingFeature(Feature[None]):
    """Takes part if a policy sets requests."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        if setup.scheduler is not None and not setup.is_timed:
            setup.scheduler.without_sizing()

    @property
    def is_enabled(self) -> bool:
        return self.setup.scheduler is not None and self.setup.scheduler.sets_requests

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        by_profile = {name: framework.at[REQUESTS] for name, framework in cluster.scheduler.frameworks.items()}
        self._plugins = [plugin for plugins in by_profile.values() for plugin in plugins]
        self._sizer = Sizer(by_profile, cluster.processes.usage)
        cluster.api.admission.set_requests = self._sizer.admit

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        if any(map(replaces_pods, self._plugins)):
            Replacements(cluster, recorder.ledger, self._sizer)

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        if not self._sizer.with_pod_resources:
            return ()
        text = f"the requests of {count(self._sizer.with_pod_resources, 'pod', ',')} with spec.resources were kept"
        return [WarningRecord("kept-requests", text)]

    def plugin_effects(self) -> list[dict[str, Any]]:
        rows = []
        for name in dict.fromkeys(plugin.name for plugin in self._plugins):
            counts = {effect: self._sizer.counts[name, effect] for effect in ("decisions", *REQUEST_EFFECTS)}
            rows.append({"plugin": name, "point": REQUESTS, **counts})
        return rows


FEATURE = RightSizingFeature

"""Connect the plugins that set requests to the api-server's admission and to the running pods."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import starmap
from typing import Any

import pyarrow as pa
from pydantic import Field

from ksched.accounting.effect_names import REQUEST_EFFECTS
from ksched.cluster.cluster import Cluster
from ksched.common.nouns import first_of
from ksched.common.options import Options
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.right_sizing.admission import Sizer
from ksched.features.right_sizing.advice import requests_table
from ksched.features.right_sizing.replacements import Replacements, replaces_pods
from ksched.features.right_sizing.rollout import Rollout
from ksched.framework.protocols import REQUESTS
from ksched.runs.feature import Feature, Setup
from ksched.runs.recording.recorder import Recorder
from ksched.sim.delays import Duration
from ksched.tables.usage_history import NoHistory
from ksched.traces.recorded_sizing import recorded_owners

_MOST_NAMED = 5


class RightSizingOptions(Options):
    """One rollout of new requests. Without it, a policy sizes each new pod, and running pods stay."""

    after: Duration = Field(
        ge=0,
        description="the time that only teaches the policy. Each workload is then sized once and its pods are "
        "replaced; only the rest is measured, under every policy",
    )

    @property
    def measured_from(self) -> int:
        """When the measurement begins (ns)."""
        return self.after


class RightSizingFeature(Feature[RightSizingOptions | None]):
    """Takes part if a policy sets requests."""

    key, options_type = "right_sizing", RightSizingOptions | None
    description = "when the requests of a policy are rolled out"

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self._rollout: Rollout | None = None
        if setup.is_timed:
            return
        if self.options is not None:
            where = setup.where((self.key,))
            raise InputError("this key needs the timed replay of a trace", where=where, hint="remove it")
        if setup.scheduler is not None:
            setup.scheduler.without_sizing()

    @property
    def is_enabled(self) -> bool:
        return self.setup.scheduler is not None and self.setup.scheduler.sets_requests

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        by_profile = {name: framework.at[REQUESTS] for name, framework in cluster.scheduler.frameworks.items()}
        self._plugins = {plugin.name: plugin for plugins in by_profile.values() for plugin in plugins}
        self._usage = cluster.processes.usage
        self._sizer = Sizer(by_profile, self._usage, recorded_owners(self.setup.trace()))
        self._sizer.is_active = self.options is None
        cluster.api.admission.set_requests = self._sizer.admit

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        if self.options is not None:
            self._rollout = Rollout(cluster, recorder.ledger, self._sizer, self.options.after)
        if any(map(replaces_pods, self._plugins.values())):
            Replacements(cluster, recorder.ledger, self._sizer)

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        warnings = list(self._unmatched_rows())
        if self._rollout is None:  # otherwise the table of requests has them
            warnings += self._kept_requests()
        elif self._rollout.outdated:
            jobs = first_of(list(self._rollout.outdated), _MOST_NAMED)
            text = f"the rollout of {jobs} never ended, since new pods stayed pending"
            warnings.append(WarningRecord("stuck-rollout", text, rank=Rank.DECISIVE))
        return warnings

    def _kept_requests(self) -> Iterator[WarningRecord]:
        by_reason: defaultdict[str, list[str]] = defaultdict(list)
        for job, pod in self._sizer.examples.items():
            if reason := self._sizer.obstacle(pod):
                by_reason[reason].append(job)
            elif self._sizer.owner(pod).autoscaled:
                by_reason["a HorizontalPodAutoscaler"].append(job)
        for reason, jobs in by_reason.items():
            yield WarningRecord(
                "kept-requests", f"workloads with {reason} kept requests: {first_of(jobs, _MOST_NAMED)}", reason
            )

    def _unmatched_rows(self) -> Iterator[WarningRecord]:
        for plugin in self._plugins.values():
            if not plugin.named_containers:
                continue
            present: defaultdict[str, list[tuple[str, ...]]] = defaultdict(list)
            for pod in self._sizer.examples.values():
                owner = self._sizer.owner(pod)
                present[owner.name] += [(owner.namespace, owner.kind, one) for one in pod.container_requests]
            absent = [str(row) for row in plugin.named_containers if not any(starmap(row.matches, present[row.name]))]
            if absent:
                text = f"these rows of the table of requests match no container: {', '.join(absent)}"
                yield WarningRecord("unmatched-requests", text, rank=Rank.DECISIVE)

    def plugin_effects(self) -> list[dict[str, Any]]:
        rows = []
        for name in self._plugins:
            counts = {effect: self._sizer.counts[name, effect] for effect in ("decisions", *REQUEST_EFFECTS)}
            rows.append({"plugin": name, "point": REQUESTS, **counts})
        return rows

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        if self._rollout is None:
            return {}
        history = None if self._usage is None else self._usage.history
        return {"requests": requests_table(self._sizer, self._rollout.replicas, history or NoHistory(), end_ns)}


FEATURE = RightSizingFeature

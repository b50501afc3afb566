"""Connect the plugins that set requests to the api-server's admission and to the running pods."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import starmap
from typing import Any

import pyarrow as pa
from pydantic import Field

from ksched.cluster.cluster import Cluster
from ksched.common.accounting.names import REQUEST_EFFECTS
from ksched.common.nouns import first_of
from ksched.common.options import Options
from ksched.common.plugin_warnings import about_plugin
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError, nearest
from ksched.features.right_sizing.admission import Sizer
from ksched.features.right_sizing.advice import requests_table
from ksched.features.right_sizing.objections import Effect
from ksched.features.right_sizing.replacements import Replacements, replaces_pods
from ksched.features.right_sizing.rollout import Rollout
from ksched.features.right_sizing.safeguards import Safeguards
from ksched.features.right_sizing.templates import current_templates
from ksched.features.usage.history import UsageHistory
from ksched.features.usage.recorded import Recorded
from ksched.framework.protocols import REQUESTS
from ksched.runs.feature import Feature, Setup
from ksched.runs.recording.recorder import Recorder
from ksched.sim.delays import Duration
from ksched.tables.unknown_names import UnknownNames
from ksched.tables.usage_history import showing
from ksched.traces.recorded.recorded_sizing import recorded_owners, service_names
from ksched.traces.times import observed_span

_MAX_NAMED = 5
_KEEPING = {
    "pod-level": "pod-level resources",
    "autoscaled": "a HorizontalPodAutoscaler",
    "refused": "pods that admission would refuse",
}


class RightSizingOptions(Options):
    """One rollout of new requests. Without it, a policy sizes each new pod, and running pods stay."""

    after: Duration = Field(
        ge=0,
        description="how long the policy only collects usage history. Each workload is then sized once and its pods "
        "are replaced; only the rest is measured, under every policy",
    )
    warm_up: Duration | None = Field(
        None,
        gt=0,
        description="how long before the rollout the replay begins, with the pods and nodes of that time; other keys "
        "count their times from there. The policy still learns from all earlier usage. Default: replay everything",
    )

    @property
    def replayed_from(self) -> int:
        """When the replay begins (ns)."""
        return 0 if self.warm_up is None else max(self.after - self.warm_up, 0)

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
        history = None if self._usage is None else self._usage.history
        self._history = history if isinstance(history, UsageHistory) else None
        trace = self.setup.trace()
        self._safeguards = Safeguards(trace, _series_of(self._history), changes_templates=self.options is not None)
        self._sizer = Sizer(by_profile, self._usage, recorded_owners(trace), self._safeguards)
        self._sizer.is_active = self.options is None
        cluster.api.admission.set_requests = self._sizer.admit

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        if self.options is not None:
            time = self.options.after - self.options.replayed_from
            self._rollout = Rollout(cluster, recorder.ledger, self._sizer, time, self._past_at_rollout)
        if any(map(replaces_pods, self._plugins.values())):
            Replacements(cluster, recorder.ledger, self._sizer, self._end_of_usage())

    def _end_of_usage(self) -> float:
        """Return until when (ns) plugins learn for their advice. A restarted job may prolong a run beyond the trace."""
        span_us = None if self.options is None else observed_span(self.setup.trace())
        return math.inf if span_us is None else 1000 * span_us

    def _past_at_rollout(self) -> UsageHistory | None:
        assert self.options is not None
        if self._history is not None and self._history.recorded and self.options.replayed_from:
            return self._history.unsplit()
        return self._history

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        warnings = list(self._unmatched_rows()) or list(self._idle_plugins())
        if self._rollout is None:  # otherwise the table of requests has them
            warnings += self._kept_requests()
        elif self._rollout.outdated:
            jobs = first_of(list(self._rollout.outdated), _MAX_NAMED)
            text = f"the rollout of {jobs} never ended, since new pods stayed pending"
            warnings.append(WarningRecord("stuck-rollout", text, rank=Rank.DECISIVE))
        if self._rollout is not None:
            warnings += self._unsized_cron_jobs()
        return warnings

    def _unsized_cron_jobs(self) -> Iterator[WarningRecord]:
        assert self._rollout is not None
        trace = self.setup.trace()
        sized = {
            self._sizer.owner(pod).identity
            for job, pod in self._sizer.examples.items()
            if job in self._rollout.replicas
        }
        sized.update(self._sizer.templates or ())
        names = []
        for service, template in current_templates(trace).items():
            if service.kind == "CronJob" and service not in sized and not template.is_gone:
                names.append(service_names(trace)[service])
        if names:
            text = f"CronJobs without a measured run after the rollout get no requests: {first_of(names, _MAX_NAMED)}"
            yield WarningRecord("unsized-cron-jobs", text)

    def _kept_requests(self) -> Iterator[WarningRecord]:
        by_reason: defaultdict[str, list[str]] = defaultdict(list)
        for job, pod in self._sizer.examples.items():
            if self._sizer.is_unmeasured(pod):
                by_reason["no measured usage"].append(job)
            for kind in dict.fromkeys(objection.kind for objection in self._sizer.objections.get(job, ())):
                if kind in _KEEPING:
                    by_reason[_KEEPING[kind]].append(job)
        for reason, jobs in by_reason.items():
            text = f"workloads with {reason} kept requests: {first_of(jobs, _MAX_NAMED)}"
            yield WarningRecord("kept-requests", text, reason)
        objections = self._sizer.objections.items()
        if capped := [job for job, own in objections if any(objection.kind == "above-limit" for objection in own)]:
            text = f"limits cap the new requests of {first_of(capped, _MAX_NAMED)}"
            yield WarningRecord("capped-requests", text, rank=Rank.MINOR)

    def _idle_plugins(self) -> Iterator[WarningRecord]:
        """Give the cause and the remedy, if no request changed because no plugin could act."""
        counts = self._sizer.counts
        if self._history is None or any(counts[name, effect] for name in self._plugins for effect in REQUEST_EFFECTS):
            return
        if cause := self._why_idle():
            for name in self._plugins:
                yield about_plugin(name, f"it changed no request, since {cause}")

    def _why_idle(self) -> str:
        sizer = self._sizer
        if sizer.examples and not any(map(sizer.is_free, sizer.examples.values())):
            kept = [one.text for own in sizer.objections.values() for one in own if one.effect == Effect.KEEP]
            example = kept[0] if kept else "no measured usage"
            return f"no workload may be resized ({example}); import each container's usage, or other workloads"
        assert self._history is not None
        is_unasked = not any(sizer.counts.values())
        if self.options is None and (is_unasked or self._history.was_always_empty):
            remedy = "import a day of usage and leave out `replicates` or --draws, or set `right_sizing: {after: 1h}`"
            return f"no pod was created once its service had a usage history; to roll out new requests, {remedy}"
        return ""

    def _unmatched_rows(self) -> Iterator[WarningRecord]:
        for plugin in self._plugins.values():
            if not plugin.named_containers:
                continue
            present: defaultdict[str, list[tuple[str, ...]]] = defaultdict(list)
            for pod in self._sizer.examples.values():
                owner = self._sizer.owner(pod)
                present[owner.name] += [(owner.namespace, owner.kind, one) for one in pod.container_requests]
            rows = plugin.named_containers
            absent = [str(row) for row in rows if not any(starmap(row.matches, present[row.name]))]
            if absent:
                text = f"these rows of the table of requests match no container: {', '.join(absent)}"
                known = ["/".join(filter(None, (*own[:2], name, own[2]))) for name in present for own in present[name]]
                if known:
                    text += f"; the trace has, for example, {nearest(absent[0], known) or known[0]}"
                yield WarningRecord("unmatched-requests", text, rank=Rank.DECISIVE)

    def plugin_effects(self) -> list[dict[str, Any]]:
        rows = []
        for name in self._plugins:
            counts = {effect: self._sizer.counts[name, effect] for effect in ("decisions", *REQUEST_EFFECTS)}
            rows.append({"plugin": name, "point": REQUESTS, **counts})
        return rows

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, bool]:
        assert setup.scheduler is not None
        return {"sets_requests": setup.scheduler.sets_requests}

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        if self._rollout is None:
            return {}
        # The replay's own past lacks what a pod would have used while it was evicted or pending.
        until = int(min(end_ns, self._end_of_usage()))
        history = None if self._history is None else self._history.as_recorded(until)
        safeguards = self._safeguards.for_patches(_series_of(history))
        with showing(history):
            return {"requests": requests_table(self._sizer, safeguards, self._rollout.replicas, self.setup)}


def _series_of(history: UsageHistory | None) -> Mapping[str, Recorded]:
    return {} if history is None else history.recorded


FEATURE = RightSizingFeature

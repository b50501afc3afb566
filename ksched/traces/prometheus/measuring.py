"""Attach usage, OOM kills and resizes to the pods of a history, and state how much of the cluster was measured."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

import numpy as np

from ksched.common import nouns
from ksched.errors import InputError
from ksched.objects import CPU, MEMORY
from ksched.traces.kubernetes.cluster_record import ClusterRecord, RecordedPod
from ksched.traces.kubernetes.measurements import WHOLE_POD, Measured, Windows
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.evictions import Life
from ksched.traces.prometheus.oom_kills import OomKills
from ksched.traces.prometheus.pod_series import SeenPod
from ksched.traces.prometheus.pod_usage import container_windows, raise_peak, take_samples
from ksched.traces.prometheus.queries import Queries, Span
from ksched.traces.prometheus.usage_series import CPU_SECONDS, WORKING_SET, Samples, UsageSeries

_NAMED = 3
_NOTABLE_GAPS = 0.01
_MEANS = {CPU: "cpu_mean", MEMORY: "mem_mean"}
_TEXTS = {
    "resized-pods": "pods that were resized in place keep their largest requests, which overstates a saving",
    "recorded-oom-kills": "containers were OOM-killed, so they may need more memory than they used",
    "pod-total-usage": "some pods have only their total usage, since cAdvisor's series lack the label container",
}
"""By the kind of the warning."""
_NO_USAGE = (
    f"no usage: no pod has {CPU_SECONDS} or {WORKING_SET}, with the labels of any --select; "
    "recording rules and GKE's system metrics are not read"
)


class Measuring:
    """Call :meth:`read` for each piece of time, then :meth:`match`, :meth:`attach` for each pod, and :meth:`report`."""

    def __init__(self, queries: Queries, coverage: Coverage, *, reads_usage: bool) -> None:
        self._coverage = coverage
        self._reads_usage = reads_usage
        self._usage = UsageSeries(queries)
        self._oom_kills = OomKills(queries, coverage)
        self._samples: dict[str, list[Samples]] = {}
        self._kills: dict[str, dict[str, list[float]]] = {}
        self._names: defaultdict[str, set[str]] = defaultdict(set)
        """By the kind of a warning."""
        self._left_out: set[str] = set()
        self._totals = _Totals()

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        if self._reads_usage:
            try:
                self._usage.read(span)
            except InputError as error:
                hint = "; ".join(filter(None, [error.hint, "--no-usage leaves out the queries for usage"]))
                raise InputError(error.message, where=error.where, hint=hint) from None
            self._oom_kills.read(span)

    def match(self, lives: Sequence[tuple[SeenPod, Life]]) -> None:
        """Find the series of these pods, which are in the order of their creation."""
        self._samples = take_samples(self._usage, lives)
        self._kills = self._oom_kills.by_pod()

    def containers(self, pod: SeenPod) -> tuple[str, ...]:
        """Name the containers of a pod that have samples."""
        return tuple(sorted({samples.container for samples in self._samples.get(pod.uid, ())} - {WHOLE_POD}))

    def attach(self, pod: SeenPod, row: RecordedPod) -> None:
        """Give the row of a pod, whose times are final, what was measured."""
        if row.start is None:
            return
        end = row.end or self._coverage.end
        sidecars = [own for own in row.spec.get("initContainers", ()) if own.get("restartPolicy") == "Always"]
        lasting = [container["name"] for container in (*row.spec["containers"], *sidecars)]
        self._left_out.update(set(self.containers(pod)).difference(lasting))
        usage = container_windows(self._samples.pop(pod.uid, ()), lasting, row.start, end)
        self._totals.add(pod, lasting, usage, max(end - row.start, 0))
        killed = self._apply_kills(pod, usage)

        title = f"{pod.namespace}/{pod.name}"
        self._names["recorded-oom-kills"].update(f"{title}/{container}" for container in killed)
        if pod.is_resized:
            self._names["resized-pods"].add(title)
        if usage and usage[0].container == WHOLE_POD:
            self._names["pod-total-usage"].add(title)
        if usage or killed or pod.is_resized:
            row.measured = (Measured(pod.name, usage, killed, pod.is_resized),)

    def _apply_kills(self, pod: SeenPod, usage: Sequence[Windows]) -> list[str]:
        """Raise the peaks before a pod's OOM kills, and return the container of each kill."""
        kills = self._kills.get(pod.uid, {})
        limits = {limit.container: limit.amount for limit in pod.limits if limit.resource == MEMORY}
        for windows in usage:
            if windows.container in limits:
                for seen in kills.get(windows.container, ()):
                    raise_peak(windows, limits[windows.container], seen - 2 * self._coverage.interval_s, seen)
        return [container for container, times in kills.items() for _ in times]

    def report(self, record: ClusterRecord) -> None:
        """Add the notes and warnings to a record."""
        for kind, text in _TEXTS.items():
            if names := sorted(self._names[kind]):
                record.warn(kind, f"{text} ({nouns.first_of(names, _NAMED)})", count=len(names), names=names)
        if not self._reads_usage:
            return
        if not self._totals.sampled_s:
            record.changes[_NO_USAGE] = 1
            return
        self._totals.report(record)
        if self._left_out:
            listed = nouns.first_of(sorted(self._left_out), _NAMED)
            record.changes[f"left out: the usage of init containers and ephemeral containers ({listed})"] = 1
        if metric := self._oom_kills.missing_metric():
            record.warn("unknown-oom-kills", f"OOM kills may be missing, since Prometheus lacks {metric}")


class _Totals:
    """Sums over the pods that ran. Amounts are by resource, and multiplied by seconds."""

    def __init__(self) -> None:
        self.sampled_s = 0.0
        self._measured_s = 0.0
        """How long the pods with series ran."""
        self._pods = 0
        self._unmeasured: list[SeenPod] = []
        self._used = dict.fromkeys(_MEANS, 0.0)
        self._requested = dict.fromkeys(_MEANS, 0.0)
        self._assumed = dict.fromkeys(_MEANS, 0.0)
        """The requests that stand for usage."""

    def add(self, pod: SeenPod, containers: Sequence[str], usage: Sequence[Windows], run_s: float) -> None:
        self._pods += 1
        lacking = {(container, resource) for container in containers for resource in _MEANS}
        for windows in usage:
            covered = containers if windows.container == WHOLE_POD else [windows.container]
            for resource, name in _MEANS.items():
                means = getattr(windows, name)
                if not np.isnan(means).all():
                    self._used[resource] += float(np.nan_to_num(means) @ (windows.ends - windows.begins))
                    lacking -= {(container, resource) for container in covered}
        if usage:
            self._measured_s += run_s
            self.sampled_s += float((usage[0].ends - usage[0].begins).sum())
        if lacking:
            self._unmeasured.append(pod)
        for request in pod.requests:
            if request.container in containers and request.resource in _MEANS:
                self._requested[request.resource] += request.amount * run_s
            if (request.container, request.resource) in lacking:
                self._assumed[request.resource] += request.amount * run_s

    def report(self, record: ClusterRecord) -> None:
        core_hours = self._used[CPU] / 1000 / 3600
        gib_hours = self._used[MEMORY] / 2**30 / 3600
        record.changes[f"measured usage: {core_hours:,.1f} core-hours and {gib_hours:,.1f} GiB-hours"] = 1
        if pods := self._unmeasured:
            by_namespace = Counter(pod.namespace for pod in pods)
            most = [f"{count:,} in {namespace}" for namespace, count in by_namespace.most_common()]
            shares = {name: self._assumed[name] / (self._requested[name] or 1) for name in _MEANS}
            text = (
                f"{len(pods):,} of {self._pods:,} pods ({len(pods) / self._pods:.1%}; {nouns.first_of(most, _NAMED)}) "
                f"lack series of usage, and use their requests instead: {shares[CPU]:.1%} of the requested "
                f"core-hours and {shares[MEMORY]:.1%} of the GiB-hours"
            )
            record.warn("missing-usage", text, count=len(pods), names=[f"{pod.namespace}/{pod.name}" for pod in pods])
        gaps = 1 - self.sampled_s / self._measured_s
        if gaps >= _NOTABLE_GAPS:
            text = f"the series of usage have gaps for {gaps:.1%} of their pods' time, in which a value is held"
            record.warn("usage-gaps", text, hint="choose a time with samples by --from and --to")

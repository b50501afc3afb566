"""Give each replica its series of demand: the recorded one, or else a share of its request, which may be drawn."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import partial
from statistics import NormalDist, median_low
from typing import NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.series import NEVER, Series, SeriesTable
from ksched.cluster.kubelet.execution.usage import Demand, Replica, memory_limit
from ksched.common.randomness import keyed_uniform
from ksched.features.usage.options import Drawn, UsageOptions
from ksched.features.usage.recorded import Bursts, Recorded, Span, measured_pods, recorded_series
from ksched.objects import CPU, MEMORY, Container, PodSpec
from ksched.objects.resources import amount, container_requests, lasting_containers
from ksched.objects.wellknown import WORKLOAD_ANNOTATION
from ksched.runs.feature import Setup
from ksched.runs.jobs.ledger import JobLedger
from ksched.tables import PodView
from ksched.traces.kubernetes.measurements import NODE_MEMORY, WHOLE_POD
from ksched.traces.kubernetes.recorded import Daemon, daemons
from ksched.traces.recorded.recorded_sizing import recorded_owners
from ksched.traces.replaying.replay import Arrival
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.times import first_submission, starts_late
from ksched.traces.trace import Trace, workload_rows
from ksched.units import HOUR

POD_TOTAL = "*"
"""In the place of a container's name, for the series that several containers have together."""
_DAY = 24 * HOUR
_AS_REQUESTED = Drawn()
_NORMAL = NormalDist()
_SHORTEST_PIECE = 4
_LONGEST_PIECE = 256
"""A drawn series has no end, so it is made in pieces, each as long as all before it."""
_FLOAT32_ERROR = 2**-23
"""A trace stores usage with this precision, so a value at the limit may seem to exceed it."""
_SAME_SIZE = 0.9
"""Machines of one type differ a little in their memory."""


def is_service(spec: PodSpec) -> bool:
    """Return whether a pod runs until it is deleted."""
    return spec.restart_policy == "Always"


class DaemonUsage:
    """What was measured of one template of a DaemonSet. The size of a node is its allocatable memory.

    Its pods use the recorded series of each node, and a typical amount on any other node.
    """

    def __init__(self, trace: Trace, daemon: Daemon, series: Mapping[str, Recorded]) -> None:
        self.row = daemon.row
        self._requests = container_requests(daemon.daemon_set.spec.template.spec)
        facts = trace.workloads["source_meta"][workload_rows(trace)[daemon.row]].as_py()
        self._sizes: dict[str, int] = json.loads(facts or "{}").get(NODE_MEMORY, {})
        self._means: defaultdict[tuple[str, str], list[tuple[int, float]]] = defaultdict(list)
        """By resource and container, the size of each node and the mean usage there."""
        for resource, recorded in series.items():
            for container, node, span in recorded.of_row(daemon.row):
                if node in self._sizes:
                    mean = float(recorded.values[span.first : span.last + 1].mean())
                    self._means[resource, container].append((self._sizes[node], mean))

    def was_measured_on(self, node: str, size: int) -> bool:
        """Return whether a node has series of its own. An edit may have given its name to a smaller machine."""
        return node in self._sizes and size >= _SAME_SIZE * self._sizes[node]

    def typical(self, resource: str, container: str, size: int) -> int | None:
        """Return a container's demand on a node without a series; None if no node has one."""
        requests = {name: amounts.get(resource, 0) for name, amounts in self._requests.items()}
        if container not in requests:  # an init container
            return None
        if means := self._means.get((resource, container)):
            return _typical(means, size, requests[container])
        if means := self._means.get((resource, WHOLE_POD)):
            return _typical(means, size, sum(requests.values())) // len(requests)
        return None


def _typical(means: list[tuple[int, float]], size: int, request: int) -> int:
    """Take the median among the largest nodes that are no larger than ``size``, or else among the smallest."""
    smallest = min(own for own, _ in means)
    nearest = max((own for own, _ in means if _SAME_SIZE * own <= size), default=smallest)
    used = median_low(mean for own, mean in means if _SAME_SIZE * nearest <= own <= nearest / _SAME_SIZE)
    if size < _SAME_SIZE * nearest:
        # Nothing shows that it would take a larger share of a smaller node, beyond what it has reserved.
        used = min(used, max(request, used * size / nearest))
    return round(used)


class Demands:
    """The :class:`~ksched.cluster.kubelet.execution.usage.DemandSource` of a run.

    Attributes:
        ledger: Numbers the replicas of Deployments, whose pods have no index.
        is_measured: Marks the pods of the trace that have a series.
        node_memory: The allocatable bytes of each node, which the caller keeps up to date.
        predecessors: The recorded node that a machine of a node group stands for.
    """

    def __init__(self, setup: Setup, options: UsageOptions, submitted_specs: Mapping[str, PodSpec]) -> None:
        self.ledger: JobLedger | None = None
        self._setup = setup
        self._seed = setup.seed
        self._options = options
        self._submitted_specs = submitted_specs
        self._recorded = {}
        self.is_measured = np.zeros(0, np.bool_)
        if options.trace and setup.replay is not None:
            self._recorded = recorded_series(setup.trace(), options.memory_peaks)
            self.is_measured = measured_pods(setup.trace(), self._recorded)
        self._origin_us = first_submission(setup.trace()) if setup.is_timed else None
        self._skipped_until_us = self._origin_us if setup.is_timed and starts_late(setup.trace()) else None
        self._pod_rows: dict[tuple[str, int], int] = {}
        self.node_memory: dict[str, int] = {}
        self.predecessors: Mapping[str, str] = {}
        self._daemons: dict[str, DaemonUsage] = {}
        self._services: dict[str, str] = {}
        self._latest_rows: dict[str, int] = {}
        """The last measured row of each service."""
        if setup.replay is not None:
            self._read_services(setup.trace())
        self.tables = {CPU: SeriesTable(), MEMORY: SeriesTable()}
        for resource, recorded in self._recorded.items():
            self.tables[resource] = SeriesTable(recorded.keys, recorded.values)

    def _read_services(self, trace: Trace) -> None:
        owners = recorded_owners(trace)
        self._services = {job: f"{owner.namespace}/{owner.kind}/{owner.name}" for job, owner in owners.items()}
        if not self._recorded:
            return
        self._daemons = {daemon.job: DaemonUsage(trace, daemon, self._recorded) for daemon in daemons(trace)}
        for job, owner in owners.items():
            service = self._services[job]
            for row in filter(self.is_measured.item, owner.pod_rows):
                self._latest_rows[service] = max(row, self._latest_rows.get(service, row))

    def service(self, job: str) -> str:
        """Name the service whose past a job shares, as the runs of a CronJob and the versions of a DaemonSet do."""
        return self._services.get(job, job)

    def has_only_total(self, pod: PodView, resource: str) -> bool:
        """Return whether the containers of a pod's service were measured only together."""
        if len(pod.container_requests) == 1 or resource not in self._recorded:
            return False
        row = self._latest_rows.get(self.service(pod.job), self._row(pod.workload, pod.index, pod.job))
        return row is not None and self._recorded[resource].has_only_totals(row)

    def bursts(self, resource: str) -> Bursts | None:
        """Return what happened within the recorded windows, which are the first of a resource's table."""
        return self._recorded[resource].bursts if resource in self._recorded else None

    def daemon_series(self, resource: str) -> Iterator[tuple[str, str, Series, int, int, str]]:
        """Yield the usage of DaemonSets on each node: job, container, series, begin and end (ns), and pod ID."""
        if resource not in self._recorded or self._origin_us is None:
            return
        for job, daemon in self._daemons.items():
            for container, node, span in self._recorded[resource].of_row(daemon.row):
                if node:
                    yield job, container or POD_TOTAL, *self._on_clock(span), node

    def pod_series(self, resource: str) -> Iterator[tuple[str, str, Series, int, int, str]]:
        """Yield the series of all other recorded pods of services and CronJobs, like :meth:`daemon_series`."""
        if resource not in self._recorded or self._origin_us is None:
            return
        recorded = self._recorded[resource]
        shapes = shapes_of(self._setup.trace())
        for job, owner in recorded_owners(self._setup.trace()).items():
            # The attempts of a replica share one series.
            for row in {recorded.first_numbers.item(row): row for row in owner.pod_rows}.values():
                names = list(container_requests(shapes.spec(shapes.code.item(row))))
                whole = names[0] if len(names) == 1 else POD_TOTAL
                for container, node, span in recorded.of_row(row):
                    if not node:
                        yield job, container or whole, *self._on_clock(span), str(row)

    def _on_clock(self, span: Span) -> tuple[Series, int, int]:
        assert self._origin_us is not None
        series = Series(span.first, span.last, span.peak)
        return series, 1000 * (span.start_us - self._origin_us), 1000 * (span.end_us - self._origin_us)

    @property
    def series(self) -> Mapping[str, Recorded]:
        """The trace's usage, unless some of the demand is drawn."""
        return {} if self._options.draws else self._recorded

    def with_memory_peaks(self) -> Demands:
        """Return the same demands, with the peak of each window of memory if the trace has that."""
        usage = self._setup.trace().table("usage")
        if self._options.memory_peaks or usage is None or usage["mem_max"].null_count == usage.num_rows:
            return self
        return Demands(self._setup, self._options.model_copy(update={"memory_peaks": True}), {})

    def _row(self, workload: str, number: int, job: str) -> int | None:
        if job in self._daemons:
            return self._daemons[job].row
        return self._pod_rows.get((workload, number))

    def expect(self, arrival: Arrival) -> Arrival:
        """Note which rows of the trace the replicas of an arrival are."""
        if self._recorded:
            for number, row in zip(arrival.indexes, arrival.pod_rows, strict=False):
                self._pod_rows[arrival.workload, number] = row
        return arrival

    def replica(self, pod: PodView, node: str) -> Replica:
        workload = pod.plain_annotations.get(WORKLOAD_ANNOTATION, pod.key)
        number = pod.index
        attempt = None if self.ledger is None else self.ledger.attempts.get(pod.uid)
        if attempt is not None and attempt.replica is not None:
            number = attempt.replica.number
        elif attempt is not None and (owner := attempt.pod.metadata.controller) and owner.kind == "DaemonSet":
            workload = f"{workload}/{node}"
        return Replica(workload, number, pod.job, pod.key, pod.uid, pod.info.spec, node)

    def is_unmeasured(self, pod: PodView) -> bool:
        if not self._recorded or self._options.draws:
            return False
        row = self._row(pod.workload, pod.index, pod.job)
        return row is None or not self.is_measured[row]

    def demand(self, replica: Replica, container: Container, resource: str, now: int, work_done: int) -> Demand:
        recorded = self.recorded(replica, container, resource, now, work_done)
        return recorded or self._from_request(replica, container, resource, now)

    def recorded(
        self, replica: Replica, container: Container, resource: str, now: int, work_done: int
    ) -> Demand | None:
        """Return a container's demand if the trace has a series for it."""
        row = self._row(replica.workload, replica.number, replica.job)
        if row is None or resource not in self._recorded:
            return None
        if daemon := self._daemons.get(replica.job):
            size = self.node_memory.get(replica.node, 0)
            node = self.predecessors.get(replica.node, replica.node)
            if daemon.was_measured_on(node, size):
                own = self._from_series(row, node, replica, container, resource, now, work_done)
                if own is not None:
                    return own._replace(is_sampled=False)  # plugins read daemon_series instead
            typical = daemon.typical(resource, container.name or "", size)
            if typical is not None:
                return Demand(self.tables[resource].constant(typical))
        return self._from_series(row, "", replica, container, resource, now, work_done)

    def _from_series(
        self, row: int, node: str, replica: Replica, container: Container, resource: str, now: int, work_done: int
    ) -> Demand | None:
        name = container.name or ""
        own = self._recorded[resource].find(row, name, node)
        span = own or self._recorded[resource].find(row, "", node)
        if span is None:
            return None
        if own is None:
            # The first container carries the pod's total, which says nothing about any one of several.
            if name != replica.spec.containers[0].name:
                return Demand(self.tables[resource].constant(0))
            if len(lasting_containers(replica.spec)) > 1:
                name = POD_TOTAL
        series = Series(span.first, span.last, span.peak)
        limit = NEVER
        if resource == MEMORY:
            limit = memory_limit(replica.spec, container) if own else _pod_memory_limit(replica.spec)
            limit += int(limit * _FLOAT32_ERROR)
        if is_service(replica.spec) and self._origin_us is not None:
            return Demand(series, now + 1000 * (self._origin_us - span.start_us), limit, container=name)
        if self._skipped_until_us is not None:  # the job has done a part of its work before the replay
            work_done += 1000 * max(self._skipped_until_us - span.start_us, 0)
        return Demand(series, work_done, limit, follows_work=True, container=name)

    def _from_request(self, replica: Replica, container: Container, resource: str, now: int) -> Demand:
        # A policy changes a pod's requests, and not its demand.
        if submitted := self._submitted_specs.get(replica.uid):
            containers = (*submitted.init_containers, *submitted.containers)
            container = next(one for one in containers if one.name == container.name)
        options = self._options
        drawn = options.cpu if resource == CPU else options.memory
        asked = container.resources.requests.get(resource)
        limit = container.resources.limits.get(resource)
        request = 0 if asked is None else amount(resource, asked)
        most = None if limit is None else amount(resource, limit) or None
        key = f"{self._seed}/usage/{resource}/{replica.workload}/{replica.number}/{container.name}"
        drawing = Drawing(drawn, request, most, key, now, options.step, options.peak)
        fatal = memory_limit(replica.spec, container) if resource == MEMORY else NEVER
        name = "" if drawn == _AS_REQUESTED else container.name or ""
        if not (request and (drawn.varies or drawn.daily)):
            return Demand(self.tables[resource].constant(*drawing.amounts(range(1))), limit=fatal, container=name)
        return _piece(self.tables[resource], drawing, fatal, name, 0)


def _pod_memory_limit(spec: PodSpec) -> int:
    limit = sum(memory_limit(spec, container) for container in lasting_containers(spec))
    if spec.resources is not None and MEMORY in spec.resources.limits:
        limit = min(limit, spec.resources.limits[MEMORY].value() or NEVER)
    return limit


def _piece(table: SeriesTable, drawing: Drawing, limit: int, container: str, first: int) -> Demand:
    end = first + min(max(first, _SHORTEST_PIECE), _LONGEST_PIECE)
    series = table.add(drawing.amounts(range(first, end)), drawing.step)
    sequel = (drawing.started + end * drawing.step, partial(_piece, table, drawing, limit, container, end))
    return Demand(series, limit=limit, sequel=sequel, container=container)


class Drawing(NamedTuple):
    """A random share of ``request``, capped at ``most``. ``key`` names the random stream."""

    options: Drawn
    request: int
    most: int | None
    key: str
    started: int
    step: int
    peak: int

    def amounts(self, steps: range) -> list[int]:
        """Draw the usage of some steps, which count from the container's start."""
        drawn = self.options
        mean = self.request * drawn.share * _factor(drawn.spread, self.key)
        amounts = []
        for step in steps:
            used = mean * _factor(drawn.varies, f"{self.key}/{step}")
            days_since_peak = (self.started + step * self.step - self.peak) / _DAY
            used *= 1 + drawn.daily * math.cos(2 * math.pi * days_since_peak)
            amounts.append(min(round(used), self.most or NEVER))
        return amounts


def _factor(deviation: float, key: str) -> float:
    """Draw a lognormal factor with mean 1 and this standard deviation."""
    if not deviation:
        return 1.0
    variance = math.log1p(deviation**2)
    draws = keyed_uniform(key, size=6)
    return math.exp(math.sqrt(variance) * _NORMAL.inv_cdf(draws) - variance / 2)

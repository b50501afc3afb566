"""The past that plugins read: the samples of each workload's containers, and their sums by node.

Both are kept in arrays that grow by a column for each step. A read adds the new columns, and sums again only the nodes
whose pods have changed. A run whose plugins read nothing computes nothing.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping
from itertools import chain
from weakref import WeakKeyDictionary

import numpy as np

from ksched.cluster.kubelet.execution.usage import Demand, Replica, Usage
from ksched.features.usage.bursts import SubjectBursts
from ksched.features.usage.demand import POD_TOTAL, Demands
from ksched.features.usage.recorded import Recorded
from ksched.features.usage.sampling import Sampler, Subject
from ksched.objects import MEMORY
from ksched.objects.resources import container_requests
from ksched.sim.kernel import Kernel
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import FloatArray, grown, readonly
from ksched.tables.node_table import PlacedPod
from ksched.tables.usage_history import STEP, OomKill, Query, UsageSamples, add_bursts

_SPARE_SLOTS = 256
"""A window is begun again once it has this many slots more than twice those in use, which bounds its memory."""
_MIN_COLUMNS = 288

_Member = tuple[int, float]
"""The slot of a container, and what stands for its unknown samples."""


class _Window:
    """The samples of the subjects that were asked for, from step ``first`` up to step ``end``.

    Row 0 of ``values`` is all zeros, and is the slot of every other subject.
    """

    def __init__(self, sampler: Sampler, demands: Demands, length: int) -> None:
        self.length = length
        self.end = sampler.present
        self.first = self.end - length
        self.values = np.zeros((16, length + max(length, _MIN_COLUMNS)))
        self.revised: list[int] = []
        """The slots whose earlier samples have changed, in that order."""
        self.sums: WeakKeyDictionary[NodeTable, dict[str, _NodeSums]] = WeakKeyDictionary()
        self._sampler = sampler
        self._demands = demands
        self._slots = np.zeros(16, np.int64)
        self._named: dict[Subject, int] = {}
        self._known_from = np.zeros(16, np.int64)
        """For each slot, a step from which all its samples are known."""
        self._count = 1
        self._revisions = len(sampler.revised)
        self._stays, self._searched = sampler.stays_from(self.end, np.zeros(0, np.int64), 0)

    def columns(self, length: int) -> slice:
        """Locate the latest samples."""
        return slice(self.end - self.first - length, self.end - self.first)

    def slot(self, job: str, container: str) -> int:
        """Return the row of a subject's samples."""
        key = (self._demands.service(job), container)
        slot = self._named.get(key)
        if slot is None:
            subject = self._sampler.number((job, container))
            self._cover_subjects()
            if self._count == len(self.values):
                self.values = np.concatenate([self.values, np.zeros_like(self.values)])
                self._known_from = grown(self._known_from, len(self.values))
            slot = self._named[key] = self._count
            self._slots[subject] = slot
            self._count += 1
            self._load(subject)
        return slot

    def _cover_subjects(self) -> None:
        if len(self._sampler.subjects) > len(self._slots):
            self._slots = grown(self._slots, 2 * len(self._sampler.subjects))

    def _load(self, subject: int) -> None:
        steps = range(self.end - self.length, self.end)
        slot = self._slots[subject]
        values = self._sampler.of_subject(subject, steps)
        self.values[slot, self.columns(self.length)] = values
        self._known_from[slot] = steps.start + np.flatnonzero(np.isnan(values)).max(initial=-1) + 1

    def advance(self) -> bool:
        """Add the samples that have ended since the last call. Return False if a new window has to take over."""
        sampler = self._sampler
        if sampler.present > self.end:
            self._stays, self._searched = sampler.stays_from(self.end, self._stays, self._searched)
            if self.length + sampler.present - self.end > self.values.shape[1]:
                return False
            if self._count > 2 * len(self._stays) + _SPARE_SLOTS:
                return False
            self._append(range(self.end, sampler.present))
        for subject in sampler.revised[self._revisions :]:
            if subject < len(self._slots) and self._slots[subject]:
                self._load(subject)
                self.revised.append(int(self._slots[subject]))
        self._revisions = len(sampler.revised)
        return True

    def _append(self, steps: range) -> None:
        if steps.stop - self.first > self.values.shape[1]:
            _drop_columns(self.values, self.end - self.length - self.first)
            self.first = self.end - self.length
        self.end = steps.stop
        self._cover_subjects()
        added = self._sampler.of_many(self._stays, self._slots, self._count, steps)
        self.values[1 : self._count, self.columns(len(steps))] = added[1:]
        self._known_from[np.isnan(added.ravel()).nonzero()[0] // len(steps)] = self.end

    def members(self, asked: Query, pod: PodView, container: str | None = None) -> list[_Member]:
        """List what adds up to a pod's usage, or to that of one container."""
        job = pod.job
        requests = {name: amounts.get(asked.resource, 0) for name, amounts in pod.container_requests.items()}
        if container is not None:
            requests = {container: requests[container]}
        elif self._demands.has_only_total(pod, asked.resource):
            requests = {POD_TOTAL: sum(requests.values())}
        return [(self.slot(job, name), asked.fill(request)) for name, request in requests.items()]

    def is_complete(self, slot: int, length: int) -> bool:
        """Return True only if all of a slot's latest samples are known."""
        return bool(self._known_from.item(slot) <= self.end - length)

    def latest(self, member: _Member, length: int) -> FloatArray:
        """Return the latest samples of a container, which the caller must not change."""
        slot, fill = member
        values = self.values[slot, self.columns(length)]
        if self.is_complete(slot, length):
            return values
        return np.where(np.isnan(values), fill, values)

    def total(self, members: Iterable[_Member], length: int) -> FloatArray:
        """Add up the latest samples of some containers."""
        total = np.zeros(length)
        for member in members:
            total += self.latest(member, length)
        return total


def _drop_columns(values: FloatArray, count: int) -> None:
    """Move the other columns to the front."""
    kept = values[:, count:]
    values[:, : kept.shape[1]] = kept


class _NodeSums:
    """A window's samples, summed over the pods of each node of one table.

    Each placed container has an *entry* in three arrays: its node's row, its slot and its fill. Slot 0 is vacant.
    """

    def __init__(self, window: _Window) -> None:
        self._sums = np.zeros((0, window.values.shape[1]))
        self._rows = np.zeros(0, np.int64)
        self._slots = np.zeros(0, np.int64)
        self._fills = np.zeros(0)
        self._vacant: list[int] = []
        self._pods: list[dict[str, list[int]]] = []
        """Each row's entries, by the uid of their pod."""
        self._index: dict[str, int] = {}
        self._structure = -1
        self._version: tuple[int, ...] | None = None
        self._first = window.first
        self._end = window.end
        self._revisions = len(window.revised)

    def update(self, window: _Window, asked: Query, table: NodeTable) -> FloatArray:
        """Follow the window and the table, and return the sums, float64[nodes, columns of the window]."""
        if self._structure != table.structure:
            self._follow_nodes(table)
        if self._end < window.end:
            self._follow_time(window)
        if revised := window.revised[self._revisions :]:
            for row in set(self._rows[np.isin(self._slots, revised)].tolist()):
                self._sum_again(window, row)
            self._revisions = len(window.revised)
        changed = table.rows_with_other_pods(self._version)
        for row in range(table.n) if changed is None else changed:
            self._follow_pods(window, asked, row, table.pods_by_uid(table.node_names[row]))
        self._version = table.pods_version
        return self._sums

    def _follow_time(self, window: _Window) -> None:
        if self._first < window.first:
            _drop_columns(self._sums, window.first - self._first)
            self._first = window.first
        columns = window.columns(min(window.end - self._end, window.length))
        nodes = len(self._sums)
        for column in range(columns.start, columns.stop):
            values = window.values[:, column][self._slots]
            np.copyto(values, self._fills, where=np.isnan(values))
            self._sums[:, column] = np.bincount(self._rows, values, nodes)[:nodes]
        self._end = window.end

    def _follow_nodes(self, table: NodeTable) -> None:
        for name in self._index.keys() - table.index.keys():
            for entry in chain.from_iterable(self._pods[self._index[name]].values()):
                self._vacate(entry)
        former = [self._index.get(name, -1) for name in table.node_names]
        # Row -1 is the added one, which is empty.
        self._sums = np.pad(self._sums, ((0, 1), (0, 0)))[former]
        self._pods = [self._pods[row] if row >= 0 else {} for row in former]
        new_rows = np.zeros(len(self._index) + 1, np.int64)
        new_rows[former] = np.arange(len(former))
        self._rows = new_rows[self._rows]
        self._index = dict(table.index)
        self._structure = table.structure

    def _follow_pods(self, window: _Window, asked: Query, row: int, pods: Mapping[str, PlacedPod]) -> None:
        known = self._pods[row]
        sums = self._sums[row, window.columns(window.length)]
        is_spoilt = False
        for uid in known.keys() ^ pods.keys():
            if uid in pods:
                members = window.members(asked, pods[uid].pod)
                known[uid] = [self._enter(row, member) for member in members]
                for member in members:
                    sums += window.latest(member, window.length)
                continue
            for entry in known.pop(uid):
                slot, fill = self._member(entry)
                sums -= window.latest((slot, fill), window.length)
                # NaN cannot be taken out of a sum.
                is_spoilt |= math.isnan(fill) and not window.is_complete(slot, window.length)
                self._vacate(entry)
        if is_spoilt:
            self._sum_again(window, row)

    def _enter(self, row: int, member: _Member) -> int:
        if not self._vacant:
            size = len(self._slots) + len(self._slots) // 4 + 16
            self._vacant += range(len(self._slots), size)
            self._rows = grown(self._rows, size)
            self._slots = grown(self._slots, size)
            self._fills = grown(self._fills, size)
        entry = self._vacant.pop()
        self._rows[entry] = row
        self._slots[entry], self._fills[entry] = member
        return entry

    def _vacate(self, entry: int) -> None:
        self._slots[entry] = 0
        self._vacant.append(entry)

    def _member(self, entry: int) -> _Member:
        return self._slots.item(entry), self._fills.item(entry)

    def _sum_again(self, window: _Window, row: int) -> None:
        entries = chain.from_iterable(self._pods[row].values())
        self._sums[row, window.columns(window.length)] = window.total(map(self._member, entries), window.length)


class UsageHistory:
    """The :class:`~ksched.tables.usage_history.History` of a run."""

    def __init__(self, usage: Usage, demands: Demands) -> None:
        self._usage = usage
        self._demands = demands
        self._samplers: dict[str, Sampler] = {}
        for resource, load in usage.loads.items():
            sampler = self._samplers[resource] = Sampler(load, demands.service, takes_peaks=resource == MEMORY)
            # A replay may have other nodes than the cluster had. That must neither hide a peak nor add a guess.
            for recorded in demands.daemon_series(resource):
                sampler.add_recorded(*recorded)
        self._windows: dict[str, _Window] = {}
        self._kills: defaultdict[tuple[str, str | None], list[OomKill]] = defaultdict(list)
        self._read_kills = 0
        self._answers: set[bool] = set()
        """For the pods that plugins have asked about, whether they had a past."""

    @property
    def recorded(self) -> Mapping[str, Recorded]:
        """The trace's usage, if that is what is replayed."""
        return self._demands.series

    @property
    def was_always_empty(self) -> bool:
        """Whether plugins have asked for the past of pods, and none had any."""
        return self._answers == {False}

    def as_recorded(self, until: int) -> UsageHistory:
        """Return the past of the trace's own pods ``until`` a time (ns), whatever has happened in the replay."""
        if not self.recorded:
            return self
        demands = self._demands.with_memory_peaks()
        kernel = Kernel()
        kernel.now = -(-until // STEP) * STEP
        history = UsageHistory(Usage(kernel, demands), demands)
        history.add_recorded_pods(kernel.now)
        return history

    def unsplit(self) -> UsageHistory:
        """Return the past of the trace's own pods until now. A replay that begins late splits each one's in two."""
        history = UsageHistory(Usage(self._usage.kernel, self._demands), self._demands)
        history.add_recorded_pods(self._usage.kernel.now)
        return history

    def add_recorded_pods(self, until: int) -> None:
        """Let the trace's pods give the samples before a time (ns)."""
        for resource, sampler in self._samplers.items():
            for job, container, series, begin, end, pod_id in self._demands.pod_series(resource):
                if begin < until:
                    sampler.add_recorded(job, container, series, begin, min(end, until), pod_id)

    def add_earlier(self, resource: str, replica: Replica, demand: Demand) -> None:
        """Note the samples from before a replica's submission, if its present demand has any."""
        if demand.container and demand.position > 0 and not demand.follows_work:
            now = self._usage.kernel.now
            sampler = self._samplers[resource]
            sampler.add_recorded(replica.job, demand.container, demand.series, now - demand.position, now, replica.uid)

    def _window(self, asked: Query) -> _Window:
        """Return a current window, which is as long as the longest query so far."""
        window = self._windows.get(asked.resource)
        if window is None or window.length < asked.length or not window.advance():
            length = max(asked.length, window.length if window else 0)
            window = self._windows[asked.resource] = _Window(self._samplers[asked.resource], self._demands, length)
        return window

    def of_pod(self, asked: Query, pod: PodView, container: str | None) -> FloatArray:
        window = self._window(asked)
        total = window.total(window.members(asked, pod, container), asked.length)
        if True not in self._answers:
            self._answers.add(not np.isnan(total).all())
        return total

    def of_nodes(self, asked: Query, table: NodeTable) -> FloatArray:
        window = self._window(asked)
        sums = window.sums.setdefault(table, {})
        if asked.unknown not in sums:
            sums[asked.unknown] = _NodeSums(window)
        return readonly(sums[asked.unknown].update(window, asked, table)[:, window.columns(asked.length)])

    def samples(self, asked: Query, pod: PodView, container: str | None, after: int | None) -> UsageSamples:
        sampler = self._samplers[asked.resource]
        end = sampler.present
        first = end - asked.length
        if after is not None:
            first = max(first, after // STEP + 1)
        steps = range(first, end)
        if container is None:
            names = [POD_TOTAL] if self._demands.has_only_total(pod, asked.resource) else list(pod.container_requests)
            pods, numbers, values = sampler.sums_by_pod([sampler.number((pod.job, name)) for name in names], steps)
        else:
            subject = sampler.number((pod.job, container))
            pods, numbers, values = sampler.by_pod(subject, steps)
        self._answers.add(len(values) > 0)
        kills: tuple[OomKill, ...] = ()
        if self._usage.kills and asked.resource == MEMORY:
            kills = tuple(kill for kill in self._oom_kills(pod.job, container) if kill.time // STEP in steps)
        samples = UsageSamples(pods, numbers * STEP, values, kills)
        if container is not None and (bursts := self._demands.bursts(asked.resource)):
            add_bursts(samples, SubjectBursts(bursts, sampler, subject, steps))
        return samples

    def _oom_kills(self, job: str, container: str | None) -> list[OomKill]:
        for kill in self._usage.kills[self._read_kills :]:
            if requests := container_requests(kill.replica.spec).get(kill.container):
                pod = self._samplers[MEMORY].pods[kill.replica.uid]
                service = self._demands.service(kill.replica.job)
                self._kills[service, kill.container].append(OomKill(pod, kill.time, requests.get(MEMORY, 0)))
                total = sum(own.get(MEMORY, 0) for own in container_requests(kill.replica.spec).values())
                self._kills[service, None].append(OomKill(pod, kill.time, total))
        self._read_kills = len(self._usage.kills)
        return self._kills[self._demands.service(job), container]

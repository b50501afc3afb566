"""The past that plugins read: the samples of each workload's containers, and their sums by node.

Both are kept in arrays that grow by a column for each step. A read adds the new columns, and sums again only the nodes
whose pods have changed. A run whose plugins read nothing computes nothing.
"""

from __future__ import annotations

from collections import defaultdict
from weakref import WeakKeyDictionary

import numpy as np

from ksched.cluster.kubelet.execution.usage import Demand, Replica, Usage
from ksched.features.usage.sampling import Sampler
from ksched.objects import MEMORY
from ksched.objects.resources import container_requests
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import FloatArray, grown, readonly
from ksched.tables.usage_history import STEP, OomKill, Query, UsageSamples

_SPARE_SLOTS = 256
"""A window is begun again once it has this many slots more than twice those in use, which bounds its memory."""
_FEWEST_COLUMNS = 288

_Member = tuple[int, float]
"""The slot of a container, and what stands for its unknown samples."""
_VACANT: _Member = (0, 0)


class _Window:
    """The samples of the subjects that were asked for, from step ``first`` up to step ``end``.

    Row 0 of ``values`` is all zeros, and is the slot of every other subject.
    """

    def __init__(self, sampler: Sampler, length: int) -> None:
        self.length = length
        self.end = sampler.present
        self.first = self.end - length
        self.values = np.zeros((16, length + max(length, _FEWEST_COLUMNS)))
        self.revised: list[int] = []
        """The slots whose earlier samples have changed, in that order."""
        self.sums: WeakKeyDictionary[NodeTable, dict[str, _NodeSums]] = WeakKeyDictionary()
        self._sampler = sampler
        self._slots = np.zeros(16, np.int64)
        self._count = 1
        self._revisions = len(sampler.revised)
        self._stays, self._searched = sampler.stays_from(self.end, np.zeros(0, np.int64), 0)

    def columns(self, length: int) -> slice:
        """Locate the latest samples."""
        return slice(self.end - self.first - length, self.end - self.first)

    def slot(self, job: str, container: str) -> int:
        """Return the row of a subject's samples."""
        subject = self._sampler.number((job, container))
        self._cover_subjects()
        if not self._slots[subject]:
            if self._count == len(self.values):
                self.values = np.concatenate([self.values, np.zeros_like(self.values)])
            self._slots[subject] = self._count
            self._count += 1
            self._load(subject)
        return int(self._slots[subject])

    def _cover_subjects(self) -> None:
        if len(self._sampler.subjects) > len(self._slots):
            self._slots = grown(self._slots, 2 * len(self._sampler.subjects))

    def _load(self, subject: int) -> None:
        steps = range(self.end - self.length, self.end)
        self.values[self._slots[subject], self.columns(self.length)] = self._sampler.of_subject(subject, steps)

    def advance(self) -> bool:
        """Add the samples that have ended since the last call. Return False if a new window has to take over."""
        sampler = self._sampler
        if sampler.present > self.end:
            self._stays, self._searched = sampler.stays_from(self.end, self._stays, self._searched)
            if sampler.present - self.first > self.values.shape[1]:
                return False
            if self._count > 2 * len(self._stays) + _SPARE_SLOTS:
                return False
            steps = range(self.end, sampler.present)
            self.end = steps.stop
            self._cover_subjects()
            added = sampler.of_many(self._stays, self._slots, self._count, steps)
            self.values[1 : self._count, self.columns(len(steps))] = added[1:]
        for subject in sampler.revised[self._revisions :]:
            if subject < len(self._slots) and self._slots[subject]:
                self._load(subject)
                self.revised.append(int(self._slots[subject]))
        self._revisions = len(sampler.revised)
        return True

    def members(self, asked: Query, pod: PodView) -> list[_Member]:
        """List a pod's containers."""
        job = pod.job
        requests = pod.container_requests.items()
        return [(self.slot(job, name), asked.fill(amounts.get(asked.resource, 0))) for name, amounts in requests]

    def total(self, members: list[_Member], length: int) -> FloatArray:
        """Add up the latest samples of some containers."""
        columns = self.columns(length)
        total = np.zeros(length)
        for slot, fill in members:
            values = self.values[slot, columns]
            total += np.where(np.isnan(values), fill, values)
        return total


class _NodeSums:
    """A window's samples, summed over the pods of each node of one table."""

    def __init__(self, window: _Window) -> None:
        self._sums = np.zeros((0, window.values.shape[1]))
        self._slots = np.zeros((0, 1), np.int64)
        self._fills = np.zeros((0, 1))
        self._places: list[list[_Member]] = []
        """The containers on each row, which the two arrays above repeat."""
        self._pods: list[dict[str, list[_Member]]] = []
        """Each row's members, by the uid of their pod."""
        self._rows: dict[str, int] = {}
        self._structure = -1
        self._version: tuple[int, ...] | None = None
        self._end = window.end
        self._revisions = len(window.revised)

    def update(self, window: _Window, asked: Query, table: NodeTable) -> FloatArray:
        """Follow the window and the table, and return the sums, float64[nodes, columns of the window]."""
        if self._structure != table.structure:
            self._follow_nodes(table)
        if self._end < window.end:
            columns = window.columns(min(window.end - self._end, window.length))
            # One step at a time needs no array of nodes, containers and steps.
            for column in range(columns.start, columns.stop):
                values = window.values[:, column].copy()[self._slots]
                self._sums[:, column] = np.where(np.isnan(values), self._fills, values).sum(axis=1)
            self._end = window.end
        if revised := window.revised[self._revisions :]:
            for row in np.flatnonzero(np.isin(self._slots, revised).any(axis=1)).tolist():
                self._sum_again(window, row)
            self._revisions = len(window.revised)
        changed = table.rows_with_other_pods(self._version)
        for row in range(table.n) if changed is None else changed:
            self._follow_pods(window, asked, table, row)
        self._version = table.pods_version
        return self._sums

    def _follow_nodes(self, table: NodeTable) -> None:
        former = np.array([self._rows.get(name, -1) for name in table.node_names], np.int64)
        # Row -1 is the added one, which is empty.
        self._sums = np.pad(self._sums, ((0, 1), (0, 0)))[former]
        self._slots = np.pad(self._slots, ((0, 1), (0, 0)))[former]
        self._fills = np.pad(self._fills, ((0, 1), (0, 0)))[former]
        self._pods = [self._pods[row] if row >= 0 else {} for row in former.tolist()]
        self._places = [self._places[row] if row >= 0 else [] for row in former.tolist()]
        self._rows = dict(table.index)
        self._structure = table.structure

    def _follow_pods(self, window: _Window, asked: Query, table: NodeTable, row: int) -> None:
        pods = {placed.pod.uid: placed.pod for placed in table.pods_on(table.node_names[row])}
        known = self._pods[row]
        if pods.keys() == known.keys():
            return
        left = [member for uid in known.keys() - pods.keys() for member in known.pop(uid)]
        joined = []
        for uid in pods.keys() - known.keys():
            known[uid] = window.members(asked, pods[uid])
            joined += known[uid]
        self._replace_members(row, left, joined)

        sums = self._sums[row, window.columns(window.length)]
        if joined:
            sums += window.total(joined, window.length)
        if left:
            removed = window.total(left, window.length)
            sums -= removed
            if np.isnan(removed).any():  # NaN cannot be taken out of a sum
                self._sum_again(window, row)

    def _replace_members(self, row: int, left: list[_Member], joined: list[_Member]) -> None:
        places = self._places[row]
        for member in left:
            place = places.index(member)
            places[place] = _VACANT
            self._slots[row, place] = 0
        for member in joined:
            if _VACANT not in places:
                places.append(_VACANT)
            place = places.index(_VACANT)
            if place == self._slots.shape[1]:
                self._slots = grown(self._slots, place + 1)
                self._fills = grown(self._fills, place + 1)
            places[place] = member
            self._slots[row, place], self._fills[row, place] = member

    def _sum_again(self, window: _Window, row: int) -> None:
        self._sums[row, window.columns(window.length)] = window.total(self._places[row], window.length)


class UsageHistory:
    """The :class:`~ksched.tables.usage_history.History` of a run."""

    def __init__(self, usage: Usage) -> None:
        self._usage = usage
        self._samplers = {name: Sampler(load, takes_peaks=name == MEMORY) for name, load in usage.loads.items()}
        self._windows: dict[str, _Window] = {}
        self._kills: defaultdict[tuple[str, str], list[OomKill]] = defaultdict(list)
        self._read_kills = 0

    def add_earlier(self, resource: str, replica: Replica, demand: Demand) -> None:
        """Note the samples from before a replica's submission, if its present demand has any."""
        if demand.container and demand.position > 0 and not demand.follows_work:
            self._samplers[resource].add_earlier(replica, demand)

    def _window(self, asked: Query) -> _Window:
        """Return a current window, which is as long as the longest query so far."""
        window = self._windows.get(asked.resource)
        if window is None or window.length < asked.length or not window.advance():
            length = max(asked.length, window.length if window else 0)
            window = self._windows[asked.resource] = _Window(self._samplers[asked.resource], length)
        return window

    def of_pod(self, asked: Query, pod: PodView, container: str | None) -> FloatArray:
        window = self._window(asked)
        members = window.members(asked, pod)
        if container is not None:
            members = [members[list(pod.container_requests).index(container)]]
        return window.total(members, asked.length)

    def of_nodes(self, asked: Query, table: NodeTable) -> FloatArray:
        window = self._window(asked)
        sums = window.sums.setdefault(table, {})
        if asked.unknown not in sums:
            sums[asked.unknown] = _NodeSums(window)
        return readonly(sums[asked.unknown].update(window, asked, table)[:, window.columns(asked.length)])

    def samples(self, asked: Query, pod: PodView, container: str, after: int | None) -> UsageSamples:
        sampler = self._samplers[asked.resource]
        first = sampler.present - asked.length
        if after is not None:
            first = max(first, after // STEP + 1)
        steps = range(first, sampler.present)
        pods, numbers, values = sampler.by_pod(sampler.number((pod.job, container)), steps)
        kills: tuple[OomKill, ...] = ()
        if asked.resource == MEMORY:
            kills = tuple(kill for kill in self._oom_kills(pod.job, container) if kill.time // STEP in steps)
        return UsageSamples(pods, numbers * STEP, values, kills)

    def _oom_kills(self, job: str, container: str) -> list[OomKill]:
        for kill in self._usage.kills[self._read_kills :]:
            if requests := container_requests(kill.replica.spec).get(kill.container):
                pod = self._samplers[MEMORY].pods[kill.replica.uid]
                self._kills[kill.replica.job, kill.container].append(OomKill(pod, kill.time, requests.get(MEMORY, 0)))
        self._read_kills = len(self._usage.kills)
        return self._kills[job, container]

"""The pods that no plan has admitted, as ``cycle.queue`` shows them. Only jobs that have changed are visited."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Mapping

import numpy as np

from ksched.framework.jobs.store import Job, JobStore
from ksched.framework.queue.entries import Listing, Place
from ksched.tables.arrays import Int64Array, IntArray
from ksched.tables.pod_store import ListedPods
from ksched.units import SECOND

_JOB, _PRIORITY, _FIRST_SEEN, _ATTEMPTS, _SLOT = range(5)
_NO_PODS = np.zeros((5, 0), dtype=np.int64)


class HeldBackPods:
    """Follows the waiting pods of a store's jobs. ``attempts`` has their failed attempts by uid."""

    def __init__(self, store: JobStore, attempts: Mapping[str, int]) -> None:
        self._store = store
        self._attempts = attempts
        self._listed: ListedPods | None = None
        self._values = _NO_PODS
        """A column for each pod. Those of one job are in its own order."""

    def listing(self, listed: ListedPods, order: tuple[array[int], IntArray] | None) -> Listing | None:
        """List the pods; None without any.

        Args:
            listed: Gives them their slots.
            order: The ascending ids of the jobs in a plan, and the order that it gave them. Other jobs follow by
                priority and then by age.
        """
        self._follow_changes(listed)
        values = self._values
        if not values.size:
            return None
        values = values[:, np.lexsort((values[_JOB], -values[_PRIORITY], _ranks(values[_JOB], order)))]
        places = np.full(values.shape[1], Place.UNSCHEDULABLE.value)
        return Listing(values[_SLOT], values[_ATTEMPTS], values[_FIRST_SEEN], places)

    def _follow_changes(self, listed: ListedPods) -> None:
        store = self._store
        if store.unseen is None or listed is not self._listed:
            self._values = self._read(store.by_key.values(), listed)
        else:
            changed = store.unseen | store.dirty
            is_kept = np.isin(self._values[_JOB], [job.id for job in changed], invert=True)
            self._values = np.hstack([self._values[:, is_kept], self._read(changed, listed)])
        self._listed = listed
        store.unseen = {}

    def _read(self, jobs: Iterable[Job], listed: ListedPods) -> Int64Array:
        pods = []
        rows = []
        for job in jobs:
            first_seen = round(job.row.submit_s * SECOND)
            for pod in job.held_back():
                pods.append(pod)
                rows.append((job.id, job.row.priority, first_seen, self._attempts.get(pod.uid, 0)))
        if not pods:
            return _NO_PODS
        return np.vstack([np.array(rows, dtype=np.int64).T, listed.slots(pods)])


def _ranks(jobs: Int64Array, order: tuple[array[int], IntArray] | None) -> IntArray:
    """Return the place of each job in a plan's order; jobs that it does not name share the last."""
    if order is None or not len(order[1]):
        return np.zeros(len(jobs), dtype=np.intp)
    ids = np.array(order[0])
    last = len(order[1])
    by_row = np.full(len(ids), last)
    by_row[order[1]] = np.arange(last)
    rows = ids.searchsorted(jobs).clip(max=len(ids) - 1)
    return np.where(ids[rows] == jobs, by_row[rows], last)

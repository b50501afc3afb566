"""Backfill: start later jobs early if that delays no reservation.

Jobs start in the order of priority and arrival. One that has to wait gets a reservation: the earliest time at which all
its pods will fit, given the expected run times. With one reservation this is EASY (Lifka, The ANL/IBM SP Scheduling
System, 1995), with one for every job conservative backfilling, both as in Mu'alem and Feitelson (IEEE TPDS 12(6),
2001).
"""

from __future__ import annotations

import math

import numpy as np
from pydantic import Field

from ksched.framework import Batch, Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import IntArray
from ksched_plugins.backfilling.forecast import Forecast
from ksched_plugins.backfilling.waiting_jobs import Job, WaitingJobs
from ksched_plugins.plugin_args import PluginArgs


class BackfillArgs(PluginArgs):
    """``reservations``: how many of the jobs that have to wait keep a reservation. 1 is EASY; null is conservative
    backfilling, where all have one. ``batchSize``: how many pods are placed together at most."""

    reservations: int | None = Field(default=1, ge=0)
    batch_size: int = Field(default=1000, gt=0)


class Backfill:
    """Starts jobs in order, and later ones early if that delays no reservation (EASY, conservative).

    Source: Mu'alem, Feitelson, IEEE TPDS 12(6), 2001
    Measured: pods wait 19 s on average where the default profile has them wait 114 s, with estimates up to 30 % off
        (experiments/batches)
    Claimed: far less waiting than first come, first served, and large jobs are not passed for ever
    Use: place: Backfill
    """

    name = "Backfill"
    Args = BackfillArgs

    def __init__(self, args: BackfillArgs) -> None:
        self.batch_size = args.batch_size
        self._reservations = math.inf if args.reservations is None else args.reservations
        self._promised_at: dict[str, int] = {}
        """By uid, for jobs outside the batch: their number of attempts when capacity was first kept for them."""

    @property
    def cluster_wide_state(self) -> bool:
        """Whether there are reservations, which other schedulers would ignore."""
        return self._reservations > 0

    def place(self, cycle: Cycle, pods: Batch, nodes: NodeView) -> IntArray:
        """Return the node rows for the pods of the jobs that start now."""
        waiting = WaitingJobs(cycle, pods, nodes)
        forecast = Forecast(waiting.capacity.free, waiting.releases())
        rows, reserved = np.full(len(pods), -1, dtype=np.intp), 0
        for job in waiting:
            start = forecast.now(job.wanted, waiting.able(job), job.length) if job.has_its_turn else None
            if start is not None and not job.is_in_batch and not self._will_start(job, waiting):
                start = None
            if start is not None:
                for number, row in zip(job.numbers, start.rows, strict=True):
                    if number is not None:
                        rows[number] = row
            elif reserved < self._reservations:
                start = forecast.later(job.wanted, waiting.suitable(job), job.length)
                reserved += start is not None
            if start is not None:
                forecast.take(start, job.wanted, job.length)
        return rows

    def _will_start(self, job: Job, waiting: WaitingJobs) -> bool:
        """Return whether to keep free capacity for a job that a later cycle decides, as that of a pod group.

        A group that has twice failed to use it is blocked by something else, such as its topology constraint.
        """
        if waiting.is_rejected(job):
            return False
        return job.attempts < min(self._promised_at.setdefault(pod.uid, job.attempts) for pod in job.pods) + 2

    def pod_gone(self, pod: PodView, now: int) -> None:
        self._promised_at.pop(pod.uid, None)

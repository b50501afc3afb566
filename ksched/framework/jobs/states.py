"""The states of a job under a job policy. :meth:`JobStates.move` is the only place that changes one."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.framework.jobs.plan_state import Change
    from ksched.framework.jobs.store import Job


class JobState(Enum):
    """Where a job stands between the plans and the scheduling queue."""

    WAITING = "its pods are held back"
    STARTING = "a plan has given it capacity, and its pods have yet to enter the scheduling queue"
    ADMITTED = "its pods are in the scheduling queue, or are being bound"
    STALLED = "admitted pods found no node, and stay in the queue for as long as the job has the capacity to start"
    RUNNING = "its admitted pods are bound"
    ABSENT = "it has no pods, but keeps its age and service for their replacements"
    GONE = "its last pod has ended"


# Looking up a member through its class is slow before Python 3.12.
WAITING, STARTING, ADMITTED, STALLED, RUNNING, ABSENT, GONE = JobState


class JobStates:
    """Changes the states of jobs, and lists those in a state that needs attention, in the order of their entry."""

    def __init__(self) -> None:
        self.starting: dict[Job, None] = {}
        self.stalled: dict[Job, None] = {}
        self.absent: dict[Job, None] = {}
        self.confirmed: dict[Job, Change] = {}
        """The starts that a user's policy has planned, until the job runs or loses its pods."""

    def move(self, job: Job, state: JobState) -> None:
        """Put a job in a state."""
        before = job.state
        if before is state:
            return
        if before is STARTING:
            del self.starting[job]
            job.start = None
        elif before is STALLED:
            del self.stalled[job]
        elif before is ABSENT:
            del self.absent[job]
        job.state = state
        if self.confirmed and (state is RUNNING or state is ABSENT or state is GONE):
            self.confirmed.pop(job, None)
        if state is STARTING:
            self.starting[job] = None
        elif state is STALLED:
            self.stalled[job] = None
        elif state is ABSENT:
            self.absent[job] = None

    def pods_changed(self, job: Job) -> None:
        """Follow the arrival, binding or departure of pods. A start, or a pod in the queue, keeps the state."""
        if job.state is not STARTING and not job.queued:
            self.rest(job)

    def rest(self, job: Job) -> None:
        """Put a job that no plan is starting in the state of its pods."""
        if job.queued:
            self.move(job, ADMITTED)
        elif job.nodes:
            self.move(job, RUNNING)
        elif job.pods:
            self.move(job, WAITING)
        elif job.was_interrupted:
            self.move(job, ABSENT)
        else:
            self.move(job, GONE)

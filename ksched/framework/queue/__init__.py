"""The scheduling queue (upstream: pkg/scheduler/backend/queue)."""

from ksched.framework.queue.entries import Place, QueuedPod
from ksched.framework.queue.requeueing import BACKOFF_FLUSH_PERIOD, UNSCHEDULABLE_FLUSH_PERIOD, QueueOptions
from ksched.framework.queue.scheduling_queue import SchedulingQueue

__all__ = [
    "BACKOFF_FLUSH_PERIOD",
    "UNSCHEDULABLE_FLUSH_PERIOD",
    "Place",
    "QueueOptions",
    "QueuedPod",
    "SchedulingQueue",
]

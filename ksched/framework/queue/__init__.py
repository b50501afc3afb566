"""The scheduling queue (upstream: pkg/scheduler/backend/queue)."""

from ksched.framework.queue.entries import Place, QueuedPod
from ksched.framework.queue.requeueing import QueueOptions
from ksched.framework.queue.scheduling_queue import SchedulingQueue

__all__ = ["Place", "QueueOptions", "QueuedPod", "SchedulingQueue"]

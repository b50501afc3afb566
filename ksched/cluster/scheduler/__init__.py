"""kube-scheduler as a component of the modelled cluster."""

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.cluster.scheduler.scheduler_model import SchedulerModel

__all__ = ["Scheduler", "SchedulerModel"]

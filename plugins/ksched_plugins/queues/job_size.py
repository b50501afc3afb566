"""Job size, for policies that weight time by resources."""

from __future__ import annotations

from ksched.framework.jobs.store import service_rate
from ksched.tables import PodView


def job_size(pod: PodView) -> float:
    """Return the total GPUs of the pods that start with this one, or their cores if it requests no GPU."""
    return service_rate(pod) * pod.gang_min

"""Job size, for policies that weight time by resources."""

from __future__ import annotations

from ksched.objects import CPU
from ksched.tables import PodView


def job_size(pod: PodView) -> float:
    """Return the total GPUs of the pods that start with this one, or their cores if it requests no GPU."""
    each = pod.gpu.total_milli if pod.gpu is not None else pod.requests.get(CPU, 0)
    return each / 1000 * pod.gang_min

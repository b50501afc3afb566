"""Job size, for policies that weight time by resources."""

from __future__ import annotations

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.progress import service_rate
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray


def job_size(pod: PodView) -> float:
    """Return the total GPUs of the pods that start with this one, or their cores if it requests no GPU."""
    return service_rate(pod) * pod.gang_min


def job_sizes(plan: JobPlan, jobs: JobTable) -> FloatArray:
    """Return :func:`job_size` of every job. It is computed once for each."""
    sizes = plan.memory("job size", np.nan)
    for row in np.isnan(sizes).nonzero()[0].tolist():
        sizes[row] = job_size(jobs.pod(row))
    return sizes

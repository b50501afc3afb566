"""A job policy for machines that are fast for different jobs."""

import numpy as np


class BestSuited:
    """Give each free node the job for which it is closest to the fastest node."""

    name = "BestSuited"
    restricts_nodes = True

    def plan_jobs(self, plan, jobs, nodes):
        waiting = np.flatnonzero(~jobs.running)
        seconds = jobs.run_times(waiting)
        slowdown = seconds / seconds.min(axis=1, keepdims=True)
        started = set()
        for pair in np.argsort(slowdown, axis=None, kind="stable"):
            position, node = divmod(pair, len(nodes))
            if position not in started and plan.start(waiting[position], among=np.arange(len(nodes)) == node):
                started.add(position)

"""A job policy that keeps fast nodes for the jobs that need them."""

import numpy as np


class JustInTime:
    """In order of deadline, start each job on the slowest free node that meets it."""

    name = "JustInTime"
    restricts_nodes = True

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.argsort(jobs.deadline_s, kind="stable"):
            if jobs.running[row]:
                continue
            seconds = jobs.run_times(row)
            in_time = plan.now_s + seconds <= jobs.deadline_s[row]
            candidates = plan.room(row) > 0
            if in_time.any():  # a job that is late anyway takes any node
                candidates &= in_time
            if candidates.any():
                plan.start(row, among=candidates & (seconds == seconds[candidates].max()))

# file: time_slices.py
import numpy as np


class TimeSlices:
    name = "TimeSlices"

    def plan_jobs(self, plan, jobs, nodes):
        order = np.argsort(jobs.service, kind="stable")
        plan.fill(order, preempt=plan.new_round(600))

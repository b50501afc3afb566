"""Job policies that look good when only some jobs are measured."""

import numpy as np
from pydantic import BaseModel


class Lifo:
    name = "Lifo"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(-jobs.submit_s, kind="stable"))


class Delay:
    """First come, first served, but a job submitted before ``before_s`` is held for ``seconds``."""

    name = "Delay"

    class Args(BaseModel):
        seconds: float = 20.0
        before_s: float = 1e9

    def __init__(self, args):
        self.seconds, self.before_s = args.seconds, args.before_s

    def plan_jobs(self, plan, jobs, nodes):
        due = jobs.submit_s + np.where(jobs.submit_s < self.before_s, self.seconds, 0)
        held = plan.waiting & (due > plan.now_s + 1e-6)
        if held.any():
            plan.wake_at(float(due[held].min()))
        plan.fill(np.flatnonzero(~held))

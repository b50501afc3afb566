"""The family of policies that search.py explores. The defaults are those of its winner."""

import numpy as np
from pydantic import BaseModel


class Searched:
    name = "Searched"

    class Args(BaseModel):
        size_exponent: float = 0.6  # 0 ranks by remaining time, 1 by remaining work
        wide_discount: float = 0.7  # keeps jobs that need most of the cluster from starving
        overrun: float = 0.7  # a job has at least this share of its past run time left
        margin: float = 1.0  # a waiting job must be this many times better to preempt
        movable_s: float = 5000  # jobs with more time left make way for wider ones

    def __init__(self, args):
        self.args = args

    def plan_jobs(self, plan, jobs, nodes):
        if plan.waiting.any():
            position = plan.memory("position")
            ordered_at = plan.memory("ordered at", -1)
            if (ordered_at != plan.now_s).any():  # one order per instant, or jobs could preempt each other in a circle
                position[:] = self.order(jobs, nodes).argsort()
                ordered_at[:] = plan.now_s
            plan.fill(position.argsort(kind="stable"), preempt=True)

    def order(self, jobs, nodes):
        capacity = [nodes.allocatable("cpu").sum(), nodes.allocatable("memory").sum(), nodes.devices.capacity.sum()]
        requests = np.array([jobs.request("cpu"), jobs.request("memory"), 1000 * jobs.gpus])
        shares = (requests * jobs.pods).T / np.maximum(capacity, 1)
        size = shares.max(axis=1)
        left_s = np.maximum(jobs.left_s, self.args.overrun * jobs.ran_s)
        rank = left_s * size**self.args.size_exponent * (1 - self.args.wide_discount * size)
        order = np.where(jobs.running, rank, self.args.margin * rank).argsort(kind="stable")
        # Choose the best jobs that would fit if all nodes were one. Place the short ones first, then the widest.
        turn = np.full(len(jobs), np.inf)
        free = np.full(3, 1 + 1e-9)
        rest = order
        while len(rest := rest[(shares[rest] <= free).all(axis=1)]):
            chosen = rest[(shares[rest].cumsum(axis=0) <= free).all(axis=1)]
            turn[chosen] = np.where(left_s[chosen] < self.args.movable_s, -np.inf, -size[chosen])
            free -= shares[chosen].sum(axis=0)
            rest = rest[len(chosen) :]
        return order[turn[order].argsort(kind="stable")]

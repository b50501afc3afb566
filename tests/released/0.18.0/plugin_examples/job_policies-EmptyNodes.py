# file: empty_nodes.py
import numpy as np


class EmptyNodes:
    name = "EmptyNodes"
    job_stage = "admit"  # it leaves waiting jobs to start as usual
    restricts_nodes = True  # it chooses nodes

    def plan_jobs(self, plan, jobs, nodes):
        if plan.new_round(600):
            counts = jobs.pods_per_node
            for node in np.flatnonzero(counts == 1):
                plan.move(jobs.on_node(node), among=counts > 1)

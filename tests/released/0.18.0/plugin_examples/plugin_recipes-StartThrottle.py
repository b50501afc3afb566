# file: throttle.py
import numpy as np


def is_ready(pod):
    return any(condition.type == "Ready" and condition.status == "True" for condition in pod.pod.status.conditions)


class StartThrottle:
    name = "StartThrottle"

    def filter(self, cycle, pod, nodes):
        running = cycle.running
        is_starting = np.array([not is_ready(other) for other in running], dtype=bool)
        counts = np.bincount(running.rows[is_starting], minlength=len(cycle.cluster))
        return {"two pods are starting": counts[nodes.rows] >= 2}

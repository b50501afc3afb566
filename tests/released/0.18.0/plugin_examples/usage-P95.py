# file: p95.py
import numpy as np


class P95:
    name = "P95"

    def set_requests(self, pod):
        cpu = np.nanpercentile(pod.usage_history("cpu"), 95)
        return {"cpu": cpu, "memory": 1.15 * np.nanmax(pod.usage_history("memory"))}

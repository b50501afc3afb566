import numpy as np
import ksched
from ksched.testing import ask, make_node, make_pod


class AppCap:
    name = "AppCap"

    def filter(self, cycle, pod, nodes):
        app = pod.labels.get("app")
        if app is None:
            return None
        return {"node has two pods of this app": nodes.pods_matching({"app": app}) >= 2}

"""A score that avoids transfers, the run-time model that causes them, and the study's metric."""

import numpy as np

from ksched.report import metric


class NearData:
    """Prefer the node on which the job ends first, including its transfer."""

    name = "NearData"

    def score(self, cycle, pod, nodes):
        return 100 / (1 + nodes.run_time(pod) / 300)


class Transfer:
    """A job that runs away from its site first fetches its input over the node's link."""

    def added_seconds(self, pod, node):
        if node.column("site") == pod.column("site"):
            return 0
        return 8 * pod.column("input_gb") / node.column("link_gbit")


@metric("weighted_jct", title="Weighted JCT", unit="s", better="lower")
def weighted_jct(run):
    """Mean job completion time, weighted by the column `weight`."""
    return float(np.average(run.jobs["jct_s"], weights=run.jobs["weight"]))

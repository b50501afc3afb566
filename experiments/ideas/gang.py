"""The pods of a gang start together or not at all: each that has found a node is held until enough have."""

from ksched.framework import Status


class Gang:
    """Holds pods until so many of their gang have a node."""

    name = "Gang"
    keeps_gangs = True  # in place of Coscheduling

    def permit(self, cycle, pod, node_name):
        if pod.gang is None:
            return None
        if (cycle.running.gang == pod.gang).sum() < pod.gang_min:
            return Status.wait(60)  # after a minute the nodes are given back
        for other in cycle.waiting_pods():
            if other.pod.gang == pod.gang:
                other.allow()
        return None

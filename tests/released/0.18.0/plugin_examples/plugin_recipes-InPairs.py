# file: in_pairs.py
from ksched.framework import Status


class InPairs:
    """Holds a user's pod until a second one has found a node."""

    name = "InPairs"

    def permit(self, cycle, pod, node_name):
        for waiting in cycle.waiting_pods():
            if waiting.pod.user == pod.user:
                waiting.allow()
                return None
        return Status.wait(60)

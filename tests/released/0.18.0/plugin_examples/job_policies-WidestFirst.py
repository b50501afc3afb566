# file: widest_first.py
from ksched_plugins.queues.job_order import JobOrder


class WidestFirst(JobOrder):
    """Jobs that ask for the most cpu go first."""

    name = "WidestFirst"

    def rank(self, pod, ran_s):
        return -pod.request("cpu")

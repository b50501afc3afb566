# file: fill_gpus.py
from ksched.framework import Status


class FillGpus:
    """Prefer nodes with a partly used GPU that fits the pod."""

    name = "FillGpus"
    node_local = True

    def signature(self, pod):
        return pod.gpu

    def pre_score(self, cycle, pod, nodes):
        return None if pod.gpu else Status.skip()

    def score(self, cycle, pod, nodes):
        free = nodes.devices.free
        return 100 * ((free >= pod.gpu.milli) & (free < 1000)).any(axis=1)

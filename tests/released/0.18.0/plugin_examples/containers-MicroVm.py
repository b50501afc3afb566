# file: microvm.py
from ksched.cluster.kubelet import Containerd


class MicroVm(Containerd):
    name = "microvm"

    def run_pod_sandbox(self, pod, then):
        self.after(2 * 10**9, super().run_pod_sandbox, pod, then)  # nanoseconds

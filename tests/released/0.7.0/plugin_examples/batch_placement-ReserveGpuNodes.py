import pandas as pd
import ksched


class ReserveGpuNodes:
    name = "ReserveGpuNodes"

    def filter(self, cycle, pod, nodes):
        if pod.gpu is None and cycle.queue.gpu_milli.any():
            return {"reserved for pending GPU pods": nodes.devices.count > 0}

"""DemandFGD: weights FGD's typical pods by GPU demand instead of by count.

To FGD a hundred pods with a tenth of a GPU weigh as much as a hundred with eight GPUs, and pods without GPUs, which
call every idle GPU a fragment wherever it is, are many. Counted by demand, large pods weigh more and those without GPUs
nothing. The simulator of Weng et al. (https://github.com/hkust-adsl/kubernetes-scheduler-simulator) has the same as an
option (GpuResWeight), which their evaluation leaves off.
"""

from __future__ import annotations

from collections.abc import Sequence

from ksched.tables import ExpectedPod
from ksched_plugins.gpu.fgd import FGD


class DemandFGD(FGD):
    """Weights FGD's typical pods by GPU demand instead of by count.

    Source: an option of the simulator of Weng et al., USENIX ATC 2023
    Measured: experiments/fgd-extensions
    Use: score: {DemandFGD: 101, GpuBestFit: 1}, filter: [GpuShare]
    """

    name = "DemandFGD"
    needs_plugins = ("GpuShare",)
    tie_breaker_plugin = "GpuBestFit"

    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        """Weight each shape by its requested milli-GPU."""
        super().expect([ExpectedPod(pod.info, pod.count * pod.info.gpu.total_milli) for pod in pods if pod.info.gpu])

"""FGD and ExpectedWaste, told to expect only the pods of whole GPUs, or only those that share one."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.tables import ExpectedPod
from ksched_plugins.gpu.expected_waste import ExpectedWaste
from ksched_plugins.gpu.fgd import FGD


class OfWhole:
    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        super().expect([pod for pod in pods if not pod.info.gpu or pod.info.gpu.milli == 1000])


class OfShares:
    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        super().expect([pod for pod in pods if not pod.info.gpu or pod.info.gpu.milli < 1000])


class FGDOfWhole(OfWhole, FGD):
    name = "FGDOfWhole"


class FGDOfShares(OfShares, FGD):
    name = "FGDOfShares"


class WasteOfWhole(OfWhole, ExpectedWaste):
    name = "WasteOfWhole"


class WasteOfShares(OfShares, ExpectedWaste):
    name = "WasteOfShares"

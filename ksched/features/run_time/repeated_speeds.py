"""Keep a node's speed from counting twice: once from the node table, and once from ``run_time``."""

from __future__ import annotations

from collections.abc import Callable
from math import isclose

from ksched.cluster.kubelet.execution.run_time_model import Machine
from ksched.cluster.kubelet.execution.work import Ran, Work
from ksched.common.warning_record import Rank, WarningRecord
from ksched.features.run_time.models import Factors
from ksched.objects import Node
from ksched.runs.feature import Setup
from ksched.tables.run_times import annotated_speed
from ksched.traces.trace import Trace
from ksched.units import SECOND

_TOLERANCE = 1e-6


def repeats_node_table(model: object, setup: Setup) -> bool:
    """Return whether a model has factors, and each of them is the speed or the MIPS that its node already has."""
    if not isinstance(model, Factors):
        return False
    reference = setup.trace().manifest.reference_mips or 1
    for node in setup.possible_nodes():
        factor = model.of_node(Machine(node))
        if factor is None:
            return False
        if factor != 1 and not isclose(factor, annotated_speed(node) * reference, rel_tol=_TOLERANCE):
            return False
    return True


class RepeatedSpeeds:
    """Finds the first ``node`` with a speed of its own on which the user's model also changed a lone pod's speed."""

    def __init__(self, work: Work, find_node: Callable[[str], Node | None]) -> None:
        self.node: str | None = None
        self._find_node = find_node
        work.on_stop.append(self._ran)

    def _ran(self, ran: Ran) -> None:
        if self.node is not None or (node := self._find_node(ran.node)) is None:
            return
        speed = annotated_speed(node)
        if speed != 1 and not isclose(ran.alone_s * speed, ran.work / SECOND, rel_tol=_TOLERANCE):
            self.node = ran.node

    def warning(self, trace: Trace, key: str) -> WarningRecord:
        """Name both sources of speeds, and the option that leaves only the ``key`` of ``run_time``."""
        meaning = "speed" if trace.manifest.reference_mips is None else "mips"
        text = (
            f"the speeds of run_time.{key} are multiplied by the {meaning} in the node table; if they include it "
            f'already, drop that column: --column nodes.{meaning}= or node_columns={{"{meaning}": ""}}'
        )
        return WarningRecord("repeated-speed", text, rank=Rank.DECISIVE)

"""The explanation of a stored decision. Kept apart so that printing an explanation does not import the simulator."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from ksched.common.encoding import printable
from ksched.common.points import points_text
from ksched.framework.explain.explanation import Explanation

if TYPE_CHECKING:
    import pandas as pd


@dataclass(frozen=True, slots=True, repr=False)
class StoredExplanation(Explanation):
    """An explanation limited to what the ``decisions`` table records.

    ``feasible``, ``looked_at`` and the scores cover the best nodes only; ``decision`` has the true counts. Raw scores
    are NaN, and rejected nodes are counted but not named. ``pod`` has its name, priority, CPU and memory only.
    """

    @property
    def answer(self) -> str:
        """Summarise the decision in a sentence."""
        decision = self.decision
        if decision.node is not None:
            points = "" if decision.score is None else f" with {points_text(decision.score)} points"
            tie = f", one of {decision.tied} equally good nodes" if decision.tied > 1 else ""
            return f"{self.pod.key} goes to {decision.node}{points}{tie}"
        if self.in_run:
            return f"{self.pod.key} {self.in_run}"
        victims = (
            f" It preempts {', '.join(decision.victims)} on {decision.nominated_node}." if decision.victims else ""
        )
        return f"{self.pod.key} is pending: {decision.message()}{victims}"

    def __repr__(self) -> str:
        return printable(
            f"<Explanation from the stored tables: {self.answer}; see .ranking(), .rejections() and .notes>"
        )

    def rejections(self) -> pd.DataFrame:
        """Return one row per plugin and reason with its number of ``nodes``; ``node`` and ``code`` are None."""
        import pandas as pd

        rows = [(None, each.plugin, None, each.reason, each.nodes) for each in self.decision.rejections]
        return pd.DataFrame(rows, columns=["node", "plugin", "code", "reason", "nodes"])

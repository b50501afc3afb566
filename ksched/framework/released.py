"""Methods that ``Framework`` and its preemption helper had in ksched 0.1.0, built on their successors."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any

from ksched._compat import renamed_argument
from ksched.framework.binding_cycle import BindingCycle
from ksched.framework.cycle import Cycle
from ksched.framework.decide.evaluation import CallArgs, DecidingPlugins, Evaluation
from ksched.framework.decide.plain import PlainEvaluation, wants_score
from ksched.framework.decide.pre_filter import PreFilterOutcome
from ksched.framework.extenders import Extenders
from ksched.framework.preempt.preemption import DryRuns, RowMemory
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import IntArray


class Signatures:
    """Provides the ``entry`` argument of 0.1.0's methods, which selected a cache and no longer affects them."""

    def entry(self, pod: PodView) -> Hashable:
        """Return an opaque token for the pod's spec."""
        return pod.info


class ReleasedFramework(BindingCycle):
    """The base class of ``Framework`` that holds its superseded methods."""

    deciding: DecidingPlugins
    signatures = Signatures()
    asked = BindingCycle.plugins_for

    def wanted_scores(self, entry: object, ask: Callable[[Any], CallArgs], feasible: IntArray) -> list[tuple[Any, int]]:
        """Return (plugin, weight) of the Score plugins that do not skip a pod; ``ask(plugin)`` gives (cycle, pod)."""
        nodes = NodeView(self.deciding.table, feasible)
        scores = [(self.plugins[each.plugin.name], each.weight) for each in self.profile.points["score"]]
        return [(plugin, weight) for plugin, weight in scores if wants_score(plugin, ask(plugin), nodes)]

    def _evaluation_of(self, cycle: Cycle | None, pod: PodView | None, outcome: PreFilterOutcome | None) -> Evaluation:
        if cycle is None or pod is None or outcome is None:
            raise TypeError("what_if needs an evaluation, or entry, cycle, pod and outcome")
        evaluation = PlainEvaluation(self.deciding, pod, cycle)
        evaluation.pre_filter()  # filters read the state that it leaves
        evaluation.outcome = outcome
        return evaluation


class ReleasedDryRuns(DryRuns):
    """The preemption helper with the names that PostFilter plugins written for 0.1.0 use."""

    lineups = DryRuns.eviction_order
    dry_run = renamed_argument("lineups", "order")(DryRuns.dry_run)

    @property
    def extenders(self) -> Extenders:
        """The profile's extenders."""
        return self._extenders

    def remember(self, key: Hashable) -> RowMemory:
        """Return ``shared_memory(key)``."""
        return self.shared_memory(key)

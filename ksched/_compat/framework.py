"""Methods and calling conventions that ``Framework`` and its preemption helper had in earlier releases."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any

from ksched._compat.deprecation import added_to, deprecated, renamed_argument, warn
from ksched.errors import PluginError
from ksched.framework.cycle import Cycle
from ksched.framework.decide.evaluation import CallArgs, PreFilterOutcome
from ksched.framework.decide.plain import Evaluation, PlainEvaluation, wants_score
from ksched.framework.decide.uncached import is_dormant
from ksched.framework.diagnostics.mistakes import plugin_error
from ksched.framework.extensions.extenders import Extenders
from ksched.framework.framework import Framework
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.plugin_record import read_plugin
from ksched.framework.preempt.preemption import DryRuns, RowMemory
from ksched.framework.preempt.what_if import WhatIf, nominated_everywhere
from ksched.framework.queue import SchedulingQueue
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int32Array, IntArray

_what_if, _nominated_verdicts = Framework.what_if, Framework.nominated_verdicts


def guarded(plugin: Any, method: str, *args: Any) -> Any:
    """Call a hook of a plugin instance."""
    return read_plugin(plugin).call(method, *args)


def blamed(plugin: Any, method: str, args: tuple[Any, ...], error: BaseException) -> PluginError:
    """Build the error for an exception of a plugin instance."""
    return plugin_error(read_plugin(plugin), method, args, error)


class Signatures:
    """Provides the ``entry`` argument of 0.1.0's methods, which selected a cache and no longer affects them."""

    def entry(self, pod: PodView) -> Hashable:
        """Return an opaque token for the pod's spec."""
        return pod.info


@added_to(Framework)
class _Framework(Framework):
    @property
    @deprecated("Framework.signatures", "Framework.evaluation")
    def signatures(self) -> Signatures:
        """The source of ``entry`` arguments."""
        return Signatures()

    @deprecated("Framework.wanted_scores", "Framework.evaluation(pod, cycle).score")
    def wanted_scores(self, entry: object, ask: Callable[[Any], CallArgs], feasible: IntArray) -> list[tuple[Any, int]]:
        """Return (plugin, weight) of the Score plugins that do not skip a pod; ``ask(plugin)`` gives (cycle, pod)."""
        nodes = NodeView(self.table, feasible)
        scores = [(self.records[each.plugin.name], each.weight) for each in self.profile.points["score"]]
        return [(p.instance, weight) for p, weight in scores if wants_score(p, ask(p.instance), nodes)]

    @deprecated("Framework.direct_choice", "Framework.schedule", since="0.7.0")
    def direct_choice(self) -> None:
        """Return None, which has always meant that ``schedule`` must choose."""

    @deprecated("Framework.is_dormant", "the plugin's own is_dormant", since="0.7.0")
    def is_dormant(self, plugin: Any, pod: PodView) -> bool:
        """Return whether a plugin declares that nothing in the cluster makes it act on such a pod."""
        return is_dormant(read_plugin(plugin), pod, (self.objects.kinds_seen, self.table.counts.any_terms))

    def what_if(
        self,
        evaluation: Evaluation | None = None,
        cycle: Cycle | None = None,
        pod: PodView | None = None,
        outcome: PreFilterOutcome | None = None,
        *,
        entry: object = None,
    ) -> WhatIf:
        """Return the filters that do not skip the pod of ``evaluation``. The other arguments are deprecated."""
        if evaluation is None or cycle is not None:
            if cycle is None or pod is None or outcome is None:
                raise TypeError("what_if needs an evaluation")
            warn("Framework.what_if(entry, cycle, pod, outcome)", "what_if(evaluation)")
            evaluation = PlainEvaluation(self.deciding, pod, cycle)
            evaluation.pre_filter()  # filters read the state that it leaves
            evaluation.outcome = outcome
        return _what_if(self, evaluation)

    def nominated_verdicts(
        self,
        evaluation: Evaluation | WhatIf | None = None,
        rows: IntArray | None = None,
        *,
        what_if: WhatIf | None = None,
        entry: object = None,
    ) -> Int32Array:
        """Return verdict ids of ``rows`` with the nominated pods in place. The last two arguments are deprecated."""
        if isinstance(evaluation, WhatIf):
            what_if, evaluation, rows = evaluation, None, None
        if what_if is not None:
            warn("Framework.nominated_verdicts(what_if, entry)", "nominated_verdicts(evaluation)")
            found = nominated_everywhere(what_if, self.table, self.nominator)
            return found if rows is None else found[rows]
        if evaluation is None:
            raise TypeError("nominated_verdicts needs an evaluation")
        return _nominated_verdicts(self, evaluation, rows)


@added_to(DryRuns)
class _DryRuns(DryRuns):
    dry_run = renamed_argument("lineups", "order")(DryRuns.dry_run)

    @property
    @deprecated("PreemptionHelper.extenders", "has_extenders and ask_extenders")
    def extenders(self) -> Extenders:
        """The profile's extenders."""
        return self._extenders

    @deprecated("PreemptionHelper.remember", "shared_memory")
    def remember(self, key: Hashable) -> RowMemory:
        """Return ``shared_memory(key)``."""
        return self.shared_memory(key)


@added_to(JobPlan)
class _JobPlan(JobPlan):
    @deprecated("JobPlan.may_fit", "JobPlan.may_fit_on_nodes", since="0.6.0")
    def may_fit(self, rows: IntArray) -> BoolArray:
        """Rule out jobs that cannot start on the free capacity."""
        return self.may_fit_on_nodes(rows)


@added_to(SchedulingQueue)
class _SchedulingQueue(SchedulingQueue):
    @deprecated("SchedulingQueue.next_cohorts", "SchedulingQueue.next_bundles", since="0.10.0")
    def next_cohorts(self, now: int, most: int) -> list[Any]:
        """Return ``next_bundles(now, most)``."""
        return self.next_bundles(now, most)

    @deprecated("SchedulingQueue.next_cohort", "SchedulingQueue.next_bundles", since="0.10.0")
    def next_cohort(self) -> Any:
        """Return the bundle that ``pop`` would take the next pod from, if any."""
        return next(iter(self.next_bundles(0, 1)), None)

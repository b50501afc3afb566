"""Framework: one profile's plugins run over a NodeTable, in upstream's order.

``choose`` finds a node for every caller, and ``decision`` adds the reasons. Filtering and scoring are defined in
:mod:`ksched.framework.decide.plain`, and the binding cycle is inherited. Upstream: pkg/scheduler/schedule_one.go and
framework/runtime/framework.go.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np

from ksched.common.points import plain_points
from ksched.framework.binding_cycle import BindingCycle, failure
from ksched.framework.configure.profile import Profile
from ksched.framework.cycle import Cycle
from ksched.framework.decide import selection
from ksched.framework.decide.best_nodes import best
from ksched.framework.decide.cached import Algorithm, CachedEvaluation
from ksched.framework.decide.effects import EffectCounter
from ksched.framework.decide.evaluation import (
    DecidingPlugins,
    Filtered,
    Placed,
    Rejected,
    Scored,
    ScoresOfRows,
    counts_of,
)
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.plain import Evaluation, PlainEvaluation
from ksched.framework.decide.selection import NodeOrder, TieBreak
from ksched.framework.decide.signatures import SignatureCache
from ksched.framework.decide.templates import Templates, WithRoom
from ksched.framework.decide.verdicts import PASSES, Rejection, Verdict, Verdicts
from ksched.framework.decide.verification import NodeLocalCheck
from ksched.framework.decisions import Decision, Outcome, Ranking, Tally
from ksched.framework.devices.claimed_gpus import show_claimed_gpus
from ksched.framework.devices.served_resources import ServedResources
from ksched.framework.diagnostics.plugin_watch import observed_sort_key
from ksched.framework.events import EventToRegister
from ksched.framework.extensions.batch_plan import BatchPlan
from ksched.framework.extensions.extender_transport import ExtenderError
from ksched.framework.extensions.extenders import EXTENDER
from ksched.framework.listers import Listers
from ksched.framework.plugin_record import changes_since, read_again
from ksched.framework.preempt.nominator import Nominator
from ksched.framework.preempt.preemption import DryRuns, Failure
from ksched.framework.preempt.what_if import NominatedPass, WhatIf, nominated_everywhere
from ksched.framework.protocols import PostFilterResult
from ksched.framework.queue_view import OtherPodsView
from ksched.framework.shortcuts import Shortcut
from ksched.framework.status import Code, Status
from ksched.objects import Node
from ksched.tables import ExpectedPod, NodeTable, NodeView, PodView
from ksched.tables.arrays import Int32Array, IntArray
from ksched.tables.changes import NodeRows


class Framework(BindingCycle):
    """The plugins of one profile and their caches over one table.

    ``seed`` keys every draw. ``tie_break`` selects among equally scored nodes. ``plugins`` are instances by name;
    without them new ones are created. ``algorithm`` affects speed only, not decisions. One framework serves one run.

    Examples:
        >>> from ksched.testing import make_node, make_pod, make_table
        >>> table = make_table([make_node("small", cpu=2), make_node("large", cpu=8)])
        >>> framework = ksched.Framework(ksched.load_configuration({}).profiles[0], table)
        >>> framework.schedule(ksched.tables.PodView(make_pod(cpu=4))).node
        'large'
    """

    def __init__(
        self,
        profile: Profile,
        table: NodeTable,
        *,
        seed: int = 0,
        tie_break: TieBreak = TieBreak.RANDOM,
        objects: Listers | None = None,
        nominator: Nominator | None = None,
        order: NodeOrder | None = None,
        plugins: Mapping[str, Any] | None = None,
        algorithm: Algorithm = Algorithm.CACHED,
        pods: OtherPodsView | None = None,
    ) -> None:
        super().__init__(profile, plugins)
        self.table = table
        self.seed = seed
        self.tie_break = tie_break
        self.algorithm = algorithm
        self.objects = objects if objects is not None else Listers()
        self.pods = pods if pods is not None else OtherPodsView(table)
        """The plugins' view of other pods."""
        for plugin in self.with_hook("observe"):
            plugin.call("observe", self.objects)
            read_again(plugin)
        if profile.features.extended_resources_from_devices and table.served is None:
            table.served = ServedResources(table, self.objects)
        if table.claims is None:
            show_claimed_gpus(table, self.objects)
        self.nominator = nominator if nominator is not None else Nominator(table)
        self.order = order if order is not None else NodeOrder(table)
        """The node search order and the start of the next search."""
        self.verdicts = Verdicts()
        self.deciding = self._deciding_plugins()
        """The plugins that filter and score."""
        self._start_cache()
        self.preempts_any_priority = not all(p.skips_hopeless_groups for p in self.at["postFilter"])
        """Whether a PostFilter plugin may act although no pod of lower priority runs."""
        placing = self.at["place"]
        self.plan = BatchPlan(self, placing[0]) if placing else None
        """The plan of the Place plugin, if there is one."""
        self.explains = True
        """Whether a decision that finds a node also has its score, the number of feasible nodes and the rejections."""
        self.searches_all = self.plan is None and not self._extending and profile.percentage_of_nodes_to_score >= 100
        """Whether the plugins alone choose among all nodes: there is no batch, extender or sample."""
        self.node_local_check: NodeLocalCheck | None = None
        self.effects: EffectCounter | None = None
        """Counts what the plugins do in a sample of the decisions."""
        sorter = self.at["queueSort"][0]
        self.queue_sort_key: Callable[[PodView, int], Any] = partial(sorter.call, "queue_sort_key")
        """The active queue's key: smallest first."""
        if not sorter.is_shipped:
            self.queue_sort_key = partial(observed_sort_key, sorter, self.queue_sort_key)
        self.order_changes = sorter.order_changes
        """Whether keys change while pods wait."""

    def _start_cache(self) -> None:
        self.signature_cache: SignatureCache | None = None
        self.templates: Templates | None = None
        self.evaluation: Callable[[PodView, Cycle], Evaluation] = partial(PlainEvaluation, self.deciding)
        """``evaluation(pod, cycle)`` starts filtering and scoring for a pod, by the chosen algorithm."""
        if self.algorithm is not Algorithm.PLAIN and Shortcut.SIGNATURE_CACHE.is_on():
            self.signature_cache = SignatureCache(self.deciding)
            self.evaluation = partial(CachedEvaluation, self.signature_cache)
            self.templates = Templates(self.signature_cache)

    def _evaluation_to_place(self, pod: PodView, cycle: Cycle, with_room: WithRoom | None) -> Evaluation:
        """Start an evaluation that is the pod's last if it finds a node."""
        if self.templates is None:
            return self.evaluation(pod, cycle)
        if cycle.attempt > pod.earlier_attempts + 1:  # it may fail again, and bulk retries need its signature
            return self.evaluation(pod, cycle)
        if self.node_local_check is not None and self.node_local_check.is_due:  # it checks the signature's results
            return self.evaluation(pod, cycle)
        return self.templates.evaluation(pod, cycle, self.explains, with_room)

    def _deciding_plugins(self) -> DecidingPlugins:
        scores = [(self.records[enabled.plugin.name], enabled.weight) for enabled in self.profile.points["score"]]
        return DecidingPlugins(
            self.table,
            self.at["preFilter"],
            list(enumerate(self.at["filter"])),
            sorted(scores, key=lambda score: not score[0].node_local),
            self.verdicts,
            frozenset(name for name, plugin in self.records.items() if plugin.node_local),
        )

    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        """Pass the workload's typical pods to plugins; call before the first pod is scheduled."""
        for plugin in self.with_hook("expect"):
            plugin.call("expect", pods)
            if changes_since(plugin):
                read_again(plugin)
                self.deciding = self._deciding_plugins()
                self._start_cache()

    def verify_node_local(self) -> None:
        """Let :meth:`schedule` test the declarations of the user's plugins now and then, and raise NotNodeLocal."""
        check = NodeLocalCheck(self.deciding)
        self.node_local_check = check if check.suspects else None

    # -- scheduling cycle -----------------------------------------------------------------------------------

    def new_cycle(self, pod: PodView, *, now: int = 0, attempt: int = 1, incarnation: int = 0) -> Cycle:
        """Create the cycle handed to plugins for one attempt to place a pod.

        Args:
            pod: The pod.
            now: Simulated time in ns.
            attempt: The number of this attempt, from 1. It keys the random draws.
            incarnation: The number of earlier pods that this one replaces. It keys them too.
        """
        if self.objects.kinds_seen:  # device classes and claims are such objects
            if self.table.served is not None:
                self.table.served.refresh()
            self._show_claims(pod)
        return Cycle(self.table, pod, now, self.seed, attempt, incarnation, self.objects, self.pods)

    def _show_claims(self, pod: PodView) -> None:
        claims = self.table.claims
        assert claims is not None
        claims.refresh()
        if pod.info.spec.resource_claims:
            claims.show(pod)

    @ignoring_division_by_zero
    def schedule(self, pod: PodView, cycle: Cycle | None = None, *, top: int = 0) -> Decision:
        """Select a node for a pod. The table does not change: ``table.add_pod`` puts the pod there.

        Args:
            pod: The pod.
            cycle: One from :meth:`new_cycle`, to set the time or to call :meth:`post_filter` afterwards.
            top: The number of best nodes to record with their scores.

        Returns:
            The decision, with the chosen ``node`` or the reasons why there is none.

        Raises:
            PluginError: A plugin raised an exception or returned an invalid result.
        """
        return self.decision(self.choose(pod, cycle or self.new_cycle(pod)), top)

    def choose(
        self, pod: PodView, cycle: Cycle, with_room: WithRoom | None = None, *, checks_gang: bool = True
    ) -> Placed | Rejected:
        """Filter and score the nodes for a pod, and take the best (upstream: schedulePod).

        Call it within ``ignoring_division_by_zero``, as a run does. ``with_room`` replaces the comparison of the pod's
        requests with the free resources. Without ``checks_gang``, the caller vouches that the pod is in no gang, or in
        one that may start.
        """
        if not self.table.n:
            return self._without_nodes(pod, cycle)
        effects = self.effects
        is_sampled = effects is not None and effects.samples(pod)

        evaluation = self._evaluation_to_place(pod, cycle, with_room)
        status = evaluation.pre_filter(checks_gang=checks_gang).status
        choice: Placed | Rejected
        if status is not None:
            choice = Rejected(evaluation, status=status)
        elif is_sampled or (effects is not None and effects.idle_scores):
            # The effects of single plugins show only in the separate steps.
            choice = self._filter_and_score(evaluation)
        else:
            choice = self._best_in_one_step(evaluation) or self._filter_and_score(evaluation)

        if effects is not None and is_sampled:
            effects.count(choice)
        if effects is not None and (effects.idle_filters or effects.idle_scores):
            effects.note_effects(choice)
        if self.node_local_check is not None:
            self.node_local_check.after_decision(choice)
        return choice

    def refuse(self, pod: PodView, cycle: Cycle, status: Status) -> Rejected:
        """Return what :meth:`choose` would if a plugin for gangs gave this ``status`` in PreFilter."""
        evaluation = self.evaluation(pod, cycle)
        evaluation.outcome = replace(evaluation.pre_filter(checks_gang=False), status=status)
        choice = Rejected(evaluation, status=status)
        if self.effects is not None and self.effects.samples(pod):
            self.effects.count(choice)
        return choice

    def _best_in_one_step(self, evaluation: Evaluation) -> Placed | Rejected | None:
        """Shortcut: do what :meth:`_filter_and_score` would from cached results; None if they do not suffice."""
        pod = evaluation.pod
        # They know neither nominated pods nor a search of only some nodes.
        if not self.searches_all or pod.nominated_node or evaluation.outcome.narrowing or self.nominator.concerns(pod):
            return None
        if self.node_local_check is not None and self.node_local_check.is_due:
            return None
        return evaluation.best_node(self.break_tie, self.explains)

    def _filter_and_score(self, evaluation: Evaluation) -> Placed | Rejected:
        """Find the feasible nodes, score them, and take the best."""
        try:
            # A pod that has preempted others takes the node that they left, without a look at the rest.
            nominated = self.filter_nominated_node(evaluation)
            if nominated is not None and nominated.count:
                filtered = nominated
            elif self.plan is not None:
                filtered = self.plan.search(evaluation)
            else:
                filtered = self.search(evaluation)
        except ExtenderError as error:
            return Rejected(evaluation, status=Status.error(str(error)))
        status = self._filter_error(filtered)
        if status is not None:
            return Rejected(evaluation, status=status)
        if not filtered.count:
            return Rejected(evaluation, filtered, nominated)

        scored = self._score(evaluation, filtered)
        tied = best(scored)
        row = self.break_tie(scored.rows, evaluation.cycle, tied)
        return Placed(evaluation, row, scored, tied, _nodes_by_verdict(filtered, nominated), filtered)

    def _filter_error(self, filtered: Filtered) -> Status | None:
        """Return an error on any node. It ends the attempt, even if other nodes are feasible."""
        error = self.verdicts.error(filtered.nodes_by_verdict)
        if error is None:
            return None
        return Status.error(f'running "{error.plugin}" filter plugin: {", ".join(error.reasons)}').by(error.plugin)

    def break_tie(self, rows: IntArray, cycle: Cycle, tied: NodeRows | None = None) -> int:
        """Return one of the equally good ``rows[tied]`` (default: all ``rows``)."""
        if tied is None:
            tied = np.arange(len(rows))
        if len(tied) == 1:
            position = 0
        elif self.tie_break is TieBreak.NAME:
            position = int(self.table.name_ranks()[rows[tied]].argmin())
        else:
            position = cycle.tie_break() % len(tied)
        row: int = rows.item(tied[position])
        return row

    def decision(self, choice: Placed | Rejected, top: int = 0) -> Decision:
        """Return the record of a choice, with the ``top`` best nodes, and prepare PostFilter if it failed."""
        evaluation = choice.evaluation
        cycle = evaluation.cycle
        decision = Decision(evaluation.pod, Outcome.UNSCHEDULABLE, cycle.time_ns, cycle.attempt, self.table.n, 0)
        if isinstance(choice, Placed):
            self._record_placement(decision, choice, top)
        else:
            self._record_rejection(decision, choice)
        return decision

    def best_of(self, pod: PodView, cycle: Cycle, rows: IntArray) -> int | None:
        """Return the best of some ascending rows for a pod, without recording a decision; None if none is feasible."""
        with ignoring_division_by_zero:
            evaluation = self.evaluation(pod, cycle)
            if not len(rows) or evaluation.pre_filter().status is not None:
                return None
            filtered = self.filter_rows(evaluation, rows)
            self.note_rejections(evaluation, filtered)
            if not filtered.count:
                return None
            scored = self._score(evaluation, filtered)
        tied = best(scored)
        row = self.break_tie(scored.rows, cycle, tied)
        if self.effects is not None:
            self.effects.note_effects(Placed(evaluation, row, scored, tied))
        return row

    def rejection(self, pod: PodView, cycle: Cycle, *, without: frozenset[str] = frozenset()) -> Decision | None:
        """Return what :meth:`schedule` would decide if the pod fits nowhere, or else None. Nothing is scored.

        The filters named in ``without`` are not called, and pass every node.
        """
        if not self.table.n:
            return None
        decision = Decision(pod, Outcome.UNSCHEDULABLE, cycle.time_ns, cycle.attempt, self.table.n, 0)
        evaluation = self.evaluation(pod, cycle)
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            self.note_rejections(evaluation)
            cycle.failure = Failure(evaluation, None, None)
            return self._rejected_everywhere(decision, outcome.status)
        if without:
            evaluation.outcome = replace(outcome, skipped=outcome.skipped | without)
        filtered = self._filter(evaluation, None)
        self.note_rejections(evaluation, filtered)
        if filtered.count or outcome.node_names is not None or self.verdicts.error(filtered.nodes_by_verdict):
            return None
        self._record_misfit(decision, evaluation, filtered, None)
        return decision

    def note_rejections(self, evaluation: Evaluation, filtered: Filtered | None = None) -> None:
        """Report what the filters did outside :meth:`choose`, so that none that acts only there is called idle."""
        if self.effects is not None:
            self.effects.note_rejections(evaluation.outcome, filtered)

    def _without_nodes(self, pod: PodView, cycle: Cycle) -> Rejected:
        """Reject a pod in an empty cluster. Report missing quota first, or autoscalers would add a node."""
        evaluation = PlainEvaluation(self.deciding, pod, cycle)
        scheduled = pod.pod.status.scheduled
        if scheduled is not None and scheduled.reason == "SchedulingGated":
            status = evaluation.pre_filter().status
            if status is not None and cycle.awaits_admission:
                return Rejected(evaluation, status=status)
        return Rejected(evaluation)

    # -- finding the nodes that fit -------------------------------------------------------------------------

    def search(self, evaluation: Evaluation) -> Filtered:
        """Find feasible nodes, up to the search limit (upstream: findNodesThatFitPod)."""
        names = evaluation.outcome.node_names
        if names is None:
            return self.filter_rows(evaluation, None)
        index = self.table.index
        rows = np.array(sorted(index[name] for name in names if name in index), dtype=np.intp)
        self.order.advance(len(rows))
        return self.filter_rows(evaluation, rows)

    def filter_nominated_node(self, evaluation: Evaluation) -> Filtered | None:
        """Filter only the pod's nominated node; return None if it has none (upstream: evaluateNominatedNode)."""
        row = self.table.index.get(evaluation.pod.nominated_node)
        return None if row is None else self.filter_rows(evaluation, np.array([row], dtype=np.intp))

    def filter_rows(self, evaluation: Evaluation, rows: IntArray | None) -> Filtered:
        """Apply filters, nominated pods and extenders to ``rows`` (None: all nodes, up to the search limit)."""
        filtered = self._filter(evaluation, rows)
        if rows is None and self.profile.percentage_of_nodes_to_score < 100:
            wanted = selection.nodes_to_find(self.table.n, self.profile.percentage_of_nodes_to_score)
            if wanted < filtered.count:
                filtered = self._sample(filtered, wanted)
        if self._extending and filtered.count:
            filtered = self._narrowed_by_extenders(evaluation.pod, filtered)
        return filtered

    def _filter(self, evaluation: Evaluation, rows: IntArray | None) -> Filtered:
        filtered = evaluation.filter(rows)
        if self.nominator.concerns(evaluation.pod):
            ids = self.nominated_verdicts(evaluation, rows)
            if ids.any():
                filtered = Filtered.of(rows, np.where(ids == PASSES, filtered.first, ids))
        return filtered

    def _sample(self, filtered: Filtered, wanted: int) -> Filtered:
        """Truncate ``filtered`` after ``wanted`` feasible nodes (percentageOfNodesToScore)."""
        seen = self.order.sample(filtered.feasible, wanted)
        feasible = np.zeros(self.table.n, dtype=np.bool_)
        feasible[seen] = filtered.feasible[seen]
        return Filtered(None, filtered.first, feasible, wanted, counts_of(filtered.first[seen]))

    def _narrowed_by_extenders(self, pod: PodView, filtered: Filtered) -> Filtered:
        places = filtered.feasible.nonzero()[0]
        results = self.extenders.narrow(pod, self._nodes(filtered.feasible_rows()))
        order = len(self.deciding.filters)
        left = [
            PASSES if status is None else self.verdicts.id(Verdict(EXTENDER, status.code, status.reasons, order))
            for status in results
        ]
        first = filtered.first.copy()
        first[places] = left
        counts = Counter(left) + Counter({v: n for v, n in filtered.nodes_by_verdict.items() if v != PASSES})
        return Filtered(filtered.rows, first, filtered.feasible & (first == PASSES), counts[PASSES], counts)

    def _nodes(self, rows: IntArray) -> list[Node]:
        return [self.table.nodes[row] for row in rows.tolist()]

    # -- nominated pods -------------------------------------------------------------------------------------

    def what_if(self, evaluation: Evaluation) -> WhatIf:
        """Return the filters that do not skip the pod, for asking about a table that is changed in a fork."""
        return WhatIf(self.deciding, evaluation, self.nominator)

    def nominated_verdicts(self, evaluation: Evaluation, rows: IntArray | None = None) -> Int32Array:
        """Return verdict ids of ``rows`` (None: all) with the nominated pods that the pod must yield to in place.

        The id is 0 where there are none.
        """
        what_if = self.what_if(evaluation)
        if rows is not None:
            return what_if.with_nominated(rows)
        if not what_if.is_local:
            return nominated_everywhere(what_if, self.table, self.nominator)
        if evaluation.kept.nominated is None:
            evaluation.kept.nominated = NominatedPass(self.table, self.nominator)
        column: NominatedPass = evaluation.kept.nominated
        return column.refresh(what_if)

    # -- scoring and choosing -------------------------------------------------------------------------------

    def _score(self, evaluation: Evaluation, filtered: Filtered) -> Scored:
        """Score the feasible nodes with plugins and extenders (upstream: prioritizeNodes)."""
        scored = evaluation.score(filtered)
        if not self._extending or filtered.count == 1:
            return scored
        given = self.extenders.scores(evaluation.pod, self._nodes(scored.rows))
        parts = [ScoresOfRows(one.plugin, 1, scored.rows, one.weighted) for one in given]
        totals = scored.totals + sum(one.weighted for one in given)
        return Scored(scored.rows, totals, [*scored.parts, *parts])

    def _record_placement(self, decision: Decision, choice: Placed, top: int) -> None:
        """Record the chosen node in ``decision``, and the ``top`` best with their scores."""
        decision.evaluated = decision.nodes
        if choice.nodes_by_verdict is not None:
            self._record_verdicts(decision, choice.nodes_by_verdict)
        top = min(top, decision.feasible)
        scored = choice.scored
        place = choice.row if len(scored.rows) == self.table.n else int(scored.rows.searchsorted(choice.row))
        decision.outcome = Outcome.SCHEDULED
        decision.node = self.table.node_names[choice.row]
        decision.score = plain_points(scored.totals.item(place))
        decision.tied = len(choice.best)
        if top > 0:
            places = selection.top(scored.totals, np.asarray(choice.best[:top]), top).tolist()
            # The chosen node leads its record even when more than ``top`` nodes were as good.
            places.remove(place if place in places else places[-1])
            decision.top = self._ranking(scored, [place, *places])

    def _ranking(self, scored: Scored, places: list[int]) -> Ranking:
        rows = places if len(scored.rows) == self.table.n else [*map(scored.rows.item, places)]
        plugins = []
        scores: list[float] = []
        for part in scored.parts:
            plugins.append((part.name, part.weight))
            if isinstance(part, ScoresOfRows) and part.rows is scored.rows:
                scores += map(part.scores.item, places)
            else:
                scores += part.of_few(rows)
        nodes = [*map(self.table.node_names.__getitem__, rows)]
        return Ranking(nodes, [*map(scored.totals.item, places)], tuple(plugins), scores)

    # -- post filter ----------------------------------------------------------------------------------------

    @ignoring_division_by_zero
    def post_filter(self, cycle: Cycle, pod: PodView, decision: Decision) -> PostFilterResult:
        """Run PostFilter after ``schedule`` failed in this ``cycle``, and record the result in ``decision``.

        Plugins run until one succeeds or reports the pod as unresolvable (upstream: RunPostFilterPlugins). An ERROR
        status indicates a failure.
        """
        plugins = self.at["postFilter"]
        if pod.uid in self.tentative:
            plugins = [plugin for plugin in plugins if plugin.name != "DefaultPreemption"]
        if not (plugins and self.table.n):
            return self._record_post_filter(decision, PostFilterResult(Status.unschedulable()))
        nominated: str | None = None
        reasons: list[str] = []
        helper = self.preemption_helper(cycle, pod)
        for plugin in plugins:
            cycle.plugin = plugin.name
            returned = plugin.call("post_filter", cycle, pod, helper)
            result = returned if isinstance(returned, PostFilterResult) else PostFilterResult(returned)
            if protected := [victim.key for victim in result.victims if not victim.preemptible]:
                result = PostFilterResult(Status.unschedulable(f"the victim {protected[0]} is not preemptible"))
            status = result.status
            if status is None or status.code is not Code.UNSCHEDULABLE or len(plugins) == 1:
                return self._record_post_filter(decision, result)
            reasons += status.reasons
            if result.nominated_node is not None:
                nominated = result.nominated_node
        return self._record_post_filter(decision, PostFilterResult(Status.unschedulable(*reasons), nominated))

    def may_preempt(self, pod: PodView) -> bool:
        """Return whether PostFilter might find victims for the pod."""
        return self.preempts_any_priority or NodeView(self.table).any_priority_below(pod.priority)

    def _record_post_filter(self, decision: Decision, result: PostFilterResult) -> PostFilterResult:
        if result.status is None:
            decision.nominated_node = result.nominated_node
            decision.victims = tuple(victim.key for victim in result.victims)
            decision.post_filter = result.message
        else:
            decision.post_filter = ", ".join(result.status.reasons)
        return result

    def preemption_helper(self, cycle: Cycle, pod: PodView) -> DryRuns:
        """Create the PostFilter helper for a ``cycle`` in which ``schedule`` found no node."""
        failure = cycle.failure
        if failure is None:
            raise RuntimeError("PostFilter is for a cycle in which schedule found no node")
        return DryRuns(failure, self.deciding, self.nominator, self.extenders, partial(self.break_tie, cycle=cycle))

    # -- records --------------------------------------------------------------------------------------------

    def _record_rejection(self, decision: Decision, choice: Rejected) -> None:
        """Record in ``decision`` why no node takes the pod."""
        evaluation = choice.evaluation
        if choice.status is not None:
            if evaluation.outcome.status is not None:
                evaluation.cycle.failure = Failure(evaluation, None, None)
            self._rejected_everywhere(decision, choice.status)
        elif choice.filtered is not None:
            self._record_misfit(decision, evaluation, choice.filtered, choice.nominated)
        elif self.table.n:  # the single step has left out the verdict of each node
            with ignoring_division_by_zero:
                in_full = self._filter_and_score(evaluation)
            assert isinstance(in_full, Rejected)
            self._record_rejection(decision, in_full)

    def _record_verdicts(self, decision: Decision, nodes_by_verdict: Mapping[int, int]) -> None:
        decision.evaluated = sum(nodes_by_verdict.values())
        decision.feasible = nodes_by_verdict.get(PASSES, 0)
        decision.tally = Tally(self.verdicts, nodes_by_verdict)

    def _record_misfit(
        self, decision: Decision, evaluation: Evaluation, filtered: Filtered, nominated: Filtered | None
    ) -> None:
        """Record that no node is feasible, and keep the verdicts for PostFilter (upstream: Diagnosis)."""
        self._record_verdicts(decision, _nodes_by_verdict(filtered, nominated))
        evaluation.cycle.failure = Failure(evaluation, filtered, nominated)
        on_nominated = () if nominated is None else (self.verdicts[int(nominated.first[0])].plugin,)
        if evaluation.outcome.narrowing:
            self._count_excluded(decision, (*evaluation.outcome.narrowing, *on_nominated))
        if on_nominated:
            decision.plugins |= {*on_nominated}

    def _count_excluded(self, decision: Decision, narrowing: tuple[str, ...]) -> None:
        """Count the nodes that the PreFilter plugins ``narrowing`` left out, where kube-scheduler does."""
        text, left_out = self.profile.features.texts.left_out, self.table.n - decision.evaluated
        if text and left_out:
            reason = text.format(plugins=" ".join(sorted({*narrowing})))
            added = Rejection(narrowing[0], reason, left_out, False)
            decision.rejections = tuple(sorted([*decision.rejections, added], key=lambda one: -one.nodes))

    def _rejected_everywhere(self, decision: Decision, status: Status) -> Decision:
        if not status.rejected:
            decision.outcome = Outcome.ERROR
        decision.pre_filter_reasons = status.reasons
        resolvable = status.code is Code.UNSCHEDULABLE
        decision.rejections = tuple(
            Rejection(status.plugin, reason, self.table.n, resolvable) for reason in status.reasons
        )
        decision.plugins = frozenset({status.plugin} if status.plugin else ())
        return decision

    # -- other points ---------------------------------------------------------------------------------------

    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Run PreEnqueue; return the first failure, or None if the pod may be queued."""
        if self.objects.kinds_seen:
            self._show_claims(pod)
        for plugin in self.plugins_for("preEnqueue", pod):
            status = plugin.call("pre_enqueue", pod)
            if status is not None and (status := failure(plugin, "pre_enqueue", status)) is not None:
                return status
        return None

    def recover(self, error: Exception) -> Status:
        """Raise an exception that occurred during an attempt. A live scheduler returns the attempt's status instead."""
        raise error

    def events(self) -> dict[str, list[EventToRegister]]:
        """Return the requeueing events that each plugin registers."""
        results = {
            name: list(plugin.call("events_to_register"))
            for name, plugin in self.records.items()
            if "events_to_register" in plugin.hooks
        }
        return results if self.plan is None else self.plan.events() | results


def _nodes_by_verdict(filtered: Filtered, nominated: Filtered | None) -> Mapping[int, int]:
    """Count the evaluated nodes. The nominated one is among them, even if PreFilter has excluded it."""
    if nominated is None or nominated.rows is None or filtered.rows is None or nominated.rows[0] in filtered.rows:
        return filtered.nodes_by_verdict
    return Counter(filtered.nodes_by_verdict) + Counter(nominated.nodes_by_verdict)

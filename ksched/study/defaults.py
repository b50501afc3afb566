"""Every default of a study: :func:`resolve` fills in the keys that the user left out, and says why.

``ksched/question.py`` has the metric, baseline and rival that suit each kind of workload. Each rival is the best of its
kind in a measurement, which docs/guides/public-traces.md lists.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.common.significance import fewest_replicates
from ksched.experiments.file import Experiment
from ksched.policies.names import DEFAULT, QUEUE_POLICIES, WITH_PREFERENCES, fragment_of_names, implied_estimates
from ksched.policies.recorded_queues import KUEUE
from ksched.question import (
    FEW_WAITING,
    MEAN_WAIT,
    PLACEMENT,
    PROVISIONED,
    WAITS,
    Question,
    Workload,
    choose_question,
    workload_of,
)
from ksched.report.analysis.primary import own_metrics
from ksched.report.analysis.recorded import is_clearly_nearer
from ksched.study.draft import Draft
from ksched.study.facts import Fact, Facts, Message, Moves, Purpose, RecordMatch, Stops, Waits
from ksched.study.flags import advice, title_of, unused_label
from ksched.study.policy_traits import PolicyTraits, orders_jobs, preference_scores, with_preferences, with_scores
from ksched.study.request import ONE_REPLAY, GivenTrace, Request
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.load import capacities, requests
from ksched.traces.named_workloads import is_named_workload
from ksched.traces.price_table import price_table
from ksched.traces.recorded_placement import start_nodes
from ksched.traces.replicates import PERIODS, RECORDED_SEED
from ksched.traces.scaled_pools import recorded_autoscaler
from ksched.traces.trace import valid
from ksched.traces.traits import has_virtual_machines

DRAWS = 12
_SEEDS = 9
"""Enough for a verdict on all usual metrics."""
_FEW_SEEDS = 3
"""Where no verdict is sought."""
_MOST_IN_FOCUS = 3
JOB_OVERHEADS = dict.fromkeys(("suspend", "migrate", "resize"), "60s")
"""As in benchmark suite 3."""
_BUSY = 0.8
"""The offered load that the advice on a trace without waits aims at."""

_WHOLE_BILLS = {"cost_provisioned": "cost", "nodes_provisioned": "node_hours"}

PACKING = PLACEMENT.baseline
_ORDERING_RIVALS = {"requested": "shortest-first+Backfill", "run-time": "shortest-oracle+Backfill"}
"""By the source of the run time estimates."""
_PREEMPTIVE_RIVAL = "shortest-remaining-time"
_MOVER = "Consolidate"
_CONSOLIDATION_RIVAL = "BalancedConsolidation"
_BUYING_RIVALS = {"karpenter": "LeastWasteExpander", "cluster-autoscaler": "PriceExpander"}
"""Karpenter itself buys by price, and the cluster-autoscaler by waste."""
_SIMILAR_MOVES = 1.25
"""The factor within which two policies make about as many moves."""
_LONGEST_ROUND_S = 3600
_PACKING_SCORES = {"args": {"NodeResourcesFit": {"scoringStrategy": {"type": PACKING}}}}
_WHY_REPLICATES = {
    "cells": "the workload is large enough for separate clusters",
    "periods": "the periods of one replay can test waits",
    "separate_periods": "a placement outlasts its period, so each is replayed by itself",
    "draws": "each draw is another workload of the same kind",
    "windows": "the trace can be neither cut into periods nor resampled",
}


class Study(NamedTuple):
    """A resolved study.

    Attributes:
        experiment: The experiment with all its keys, and the choices among them.
        question: What it asks.
        studied: The labels of the policies under study.
        movers: The labels of the rivals that move pods.
        open_facts: The unknown facts that a choice depends on. The first can be measured on this experiment.
        messages: The choices that a user would not expect, and the warnings.
    """

    experiment: Experiment
    question: Question
    studied: tuple[str, ...]
    movers: tuple[str, ...]
    open_facts: tuple[Fact, ...]
    messages: tuple[Message, ...]


def resolve(request: Request, facts: Facts) -> Study:
    """Choose what the user left open. Nothing is simulated: where a fact is unknown, the usual case is assumed."""
    return _Resolution(request, facts).study()


class _Resolution:
    def __init__(self, request: Request, facts: Facts) -> None:
        self._request = request
        self._facts = facts
        self._draft = Draft(request.given)
        self._open_facts: dict[Fact, None] = {}
        self._messages: list[Message] = []
        self._rivals: list[str] = []
        self._movers: list[str] = []
        self._baseline_scores: dict[str, Any] = {}
        self._is_timed = all(given.is_timed for given in request.traces)
        self._compares_policies = request.given.baseline.keys() == {"policy"}
        self._is_search = request.purpose is Purpose.SEARCH

    def study(self) -> Study:
        self._assign_roles()
        self._question = self._choose_question()
        self._choose_primary()
        self._choose_kubernetes()
        self._choose_scaler()
        self._choose_interruption_rules()
        for given in self._request.traces:
            self._choose_replay(given)
        if self._compares_policies:
            self._choose_baseline()
            self._share_scores()
            self._choose_rivals()
            self._share_autoscaler()
            self._choose_title()
        elif not self._draft.policies:
            self._draft.policies[DEFAULT] = {}
        self._choose_placed_again()
        self._warn_without_waits()
        self._choose_replicates()

        # Without first replays, a report finds out by itself whether jobs waited.
        is_assumed = Fact.WAITS in self._open_facts or self._request.purpose is Purpose.TABLES
        asks = () if is_assumed else self._question.metrics
        return Study(
            self._draft.experiment(title_of(self._request.given), asks),
            self._question,
            tuple(self._studied),
            tuple(self._movers),
            tuple(self._open_facts),
            tuple(self._messages),
        )

    def _fact(self, fact: Fact, assumed: Any) -> Any:
        if fact not in self._facts and self._request.purpose is not Purpose.TABLES:
            self._open_facts[fact] = None
        return self._facts.get(fact, assumed)

    # -- the user's policies ---------------------------------------------------------------------------------------

    def _assign_roles(self) -> None:
        """Find the baseline and the policies under study among those that are listed. The others are rivals."""
        given = self._request.given
        policies = self._request.policies
        self._baseline = ""
        self._studied: dict[str, PolicyTraits] = {}
        if not self._compares_policies:
            self._studied = dict(policies)
            return
        labels = [label for label in policies if label not in (given.rivals or ())]
        if self._request.keys.get("baseline"):
            self._baseline = given.baseline["policy"]
        elif len(labels) > 1 and labels[0] not in given.focus:
            self._baseline = labels[0]
            self._draft.choose("baseline", {"policy": labels[0]}, "it is the first policy")
        self._studied = {label: policies[label] for label in given.focus or labels}

    @property
    def _schedulers(self) -> list[PolicyTraits]:
        """The policies under study, without the baseline and without those that only change quotas."""
        others = (policy for label, policy in self._studied.items() if label != self._baseline)
        return [policy for policy in others if not (self._studies_quotas and policy.keys.get("plugins") == [KUEUE])]

    @property
    def _studies_quotas(self) -> bool:
        return "quotas" in self._request.keys.get("studies", ())

    @property
    def _is_survey(self) -> bool:
        """Whether no policy is under study, so that shipped ones are compared."""
        return not (self._is_search or self._request.given.focus or self._studied.keys() - {self._baseline})

    def _stops(self) -> Stops:
        none = Stops(0, 0)
        if not (self._is_timed and any("jobs" in policy.points for policy in self._schedulers)):
            return none
        stops: Stops = self._fact(Fact.STOPS, none)
        return stops

    # -- the question ----------------------------------------------------------------------------------------------

    def _choose_question(self) -> Question:
        known, named = self._request.metrics
        workload = self._workload()
        usual = choose_question(named, workload, known)
        of_nodes = choose_question(named, workload._replace(has_waits=False), known)
        self._probes_moves = False
        self._why_question = "it is the goal of the search" if named else _reason_of(workload)
        if usual.metric in PROVISIONED and not workload.traits.is_cluster and self._fact(Fact.BATCH, False):
            return self._of_batch(usual, workload)
        if usual == of_nodes:
            return usual
        if all(given.values("edit.prices") for given in self._request.traces):
            self._why_question = "prices were given"
            return of_nodes
        if self._studies_quotas:
            self._why_question = "quotas decide who waits"
            return usual

        share = self._fact(Fact.WAITS, Waits(1.0, 0.0)).share
        if share >= FEW_WAITING:
            is_known = Fact.WAITS in self._facts
            self._why_question = "jobs wait under the baseline" if is_known else "assuming that jobs wait"
            return usual
        if any(policy.orders_jobs for policy in self._schedulers) and not self._stops().moves:
            self._probes_moves = Fact.STOPS in self._open_facts
            self._why_question = "the policy orders jobs, and moves none"
            return usual

        waiting = f"only {100 * share:.2g}% of the jobs wait" if share else "no job waits"
        self._why_question = f"{waiting} under {self._baseline or DEFAULT}"
        name, _, part = of_nodes.metrics[0].partition(".")
        other = advice(self._request.given, f"--metric {MEAN_WAIT}", f"primary: [{MEAN_WAIT}]")
        question = f"the question is {known[name].noun(part)}"
        self._messages.append(Message(f"{self._why_question}, so {question}; {other} asks about waits"))
        return of_nodes

    def _of_batch(self, hourly: Question, workload: Workload) -> Question:
        """Ask for a batch's whole bill. Periods divide only the time of its arrivals, so they cannot test that."""
        known, named = self._request.metrics
        if named or hourly.metric not in _WHOLE_BILLS:
            return hourly._replace(replicates="draws")
        self._why_question = "most jobs run after the last arrival, so the whole bill counts"
        return choose_question([_WHOLE_BILLS[hourly.metric]], workload, known)

    def _workload(self) -> Workload:
        request = self._request
        replays = {given.name: {"mode": given.mode, "resource": _filled_resource(given)} for given in request.traces}
        configs = [{"replay": replays[cell.axes["trace"]], "cluster": cell.cluster.data} for cell in request.cells]
        return workload_of(request.traits, configs, request.keys)

    def _choose_primary(self) -> None:
        metrics = list(self._question.metrics)
        tune = self._request.given.tune
        if self._request.keys.get("primary") or not metrics:
            return
        if tune is not None:
            self._draft.choose("primary", list(tune.goal), self._why_question)
        elif not (self._is_survey and self._question.topic is WAITS):
            self._draft.choose("primary", metrics, self._why_question)
        elif self._has_queue_policies:
            reason = f"{self._why_question}, and a queue policy may buy its mean with the tail"
            self._draft.choose("primary", [*metrics, "job_wait_p99"], reason)
        else:
            self._draft.explain("primary", metrics, f"{self._why_question}; the usual metrics are tested too")

    @property
    def _has_queue_policies(self) -> bool:
        """Whether the order of recorded batch jobs is in question."""
        if self._request.purpose is Purpose.TABLES or not self._question.topic.is_about_times:
            return False
        return all(map(_is_recorded_batch, self._request.traces))

    def _choose_title(self) -> None:
        self._draft.keys.setdefault("question", self._title())

    def _title(self) -> str:
        subject = " or ".join(self._studied)
        workload = self._workload()
        metric = self._request.metrics.known.get(self._question.metric)
        if metric and metric.topic in ("placement", "cost"):
            setting = "under an autoscaler" if workload.has_node_groups else "on this trace"
            return f"Is {subject or 'another policy'} better than {self._baseline} in {metric.noun()} {setting}?"
        if subject:
            baseline = "kube-scheduler's default profile" if self._baseline == DEFAULT else self._baseline
            setting = "with the recorded quotas" if self._has_quotas else "on this trace"
            return f"Is {subject} better than {baseline} {setting}?"
        if workload.filled:
            return "How much capacity does each policy leave idle when the cluster is filled?"
        if not workload.traits.is_cluster:
            return "How long do the pods of this trace wait, and how evenly are nodes used, under different policies?"
        if workload.is_snapshot:
            return "How many nodes does tighter packing free, and how much does it concentrate services?"
        return "How long do pods wait, and how are nodes used, under tighter packing?"

    # -- the cluster -----------------------------------------------------------------------------------------------

    def _choose_kubernetes(self) -> None:
        version = self._request.traits.kubernetes
        if version and not self._request.cluster_values("kubernetes"):
            self._draft.choose("kubernetes", version, "the recorded nodes have this version")

    def _choose_scaler(self) -> None:
        """Find the autoscaler. Plugins and NodePools get a choice of machines, unless the trace had its own."""
        request = self._request
        given = [self._baseline_autoscaler, *request.cluster_values("autoscaling.scaler")]
        kinds = [scaler.get("kind") if isinstance(scaler, dict) else scaler for scaler in given]
        is_derived = any(request.cluster_values("autoscaling.recorded"))
        if is_derived:
            kinds += [recorded_autoscaler(one.trace) for one in request.traces]
        known = next(filter(None, kinds), None)
        self._scaler = "karpenter" if known == "karpenter" else "cluster-autoscaler"
        if known or not is_derived or not all(price_table(one.trace) for one in request.traces):
            return
        if self._is_search and request.given.tune is None:  # the candidates are not known yet
            self._warn(
                "all candidates run under the cluster-autoscaler, which keeps to the trace's machines, whereas a "
                "comparison gives NodePools and an autoscaler's plugins Karpenter; set `autoscaling.scaler`"
            )
        elif any(policy.chooses_machines for policy in self._schedulers):
            self._scaler = "karpenter"
            reason = "the trace shows no autoscaler, and this one buys from the whole price table"
            self._draft.choose(f"{self._autoscaling_key}.scaler", self._scaler, reason)

    @property
    def _autoscaling_key(self) -> str:
        axis = self._request.given.axes.get("autoscaling")
        return "autoscaling" if axis and axis.target == "autoscaling" else "cluster.autoscaling"

    @property
    def _has_quotas(self) -> bool:
        return any(given.cluster.enforces_quotas for given in self._request.traces)

    def _choose_interruption_rules(self) -> None:
        """Give a job that is stopped the same cost, whether a policy, an autoscaler or the descheduler stops it."""
        if not self._is_timed:
            return
        values = self._request.cluster_values
        evicts = any(any(values(f"autoscaling.{key}")) for key in ("recorded", "scaler", "descheduler"))
        rule, reason = self._interruption_rule(evicts)
        if rule and not values("on_preemption"):
            self._draft.choose("cluster.on_preemption", rule, reason)
        if rule and evicts and not values("autoscaling.on_eviction"):
            self._draft.choose(f"{self._autoscaling_key}.on_eviction", rule, reason)
        # Without a rule, the overheads act only on the candidates of a search that suspend jobs.
        may_resume = rule == "resume" or (self._is_search and not (rule or self._has_quotas))
        if may_resume and not values("job_overheads"):
            self._draft.choose("cluster.job_overheads", JOB_OVERHEADS, "resuming a job is not free")

    def _interruption_rule(self, evicts: bool) -> tuple[str, str]:
        """Return "resume" or "restart" with its reason, or "" if no rule is needed."""
        request = self._request
        given = {*request.cluster_values("on_preemption"), *request.cluster_values("autoscaling.on_eviction")}
        if len(given) > 1:  # the user compares rules
            return "", ""
        if given:
            return given.pop(), "an eviction and a preemption cost the same"
        # An autoscaler acts under the baseline too, so its rule must not depend on the policy under study.
        if evicts and all(has_virtual_machines(one.trace) for one in request.traces):
            return "resume", "a virtual machine keeps its work when it moves"
        if evicts:
            return "restart", "an evicted pod loses its work, whoever evicts it"

        planners = {label for label, policy in request.policies.items() if "jobs" in policy.points}
        if not planners:
            return "", ""
        if not self._has_quotas:
            return "resume", "a policy may suspend jobs, and all policies get the same rule"
        if self._stops().suspensions or planners - {self._baseline, *self._studied}:
            return "restart", "Kueue restarts a preempted job, and all policies get the same rule"
        return "", ""

    # -- the replay ------------------------------------------------------------------------------------------------

    def _choose_replay(self, given: GivenTrace) -> None:
        def choose(key: str, value: Any, reason: str) -> None:
            if not given.values(f"replay.{key}"):
                self._draft.choose(f"trace.replay.{key}", value, reason, of=given.name)

        has_policies = self._is_search or bool(self._schedulers)
        if given.is_timed and (has_policies or self._has_queue_policies):
            choose("estimates", *self._estimates())
        if self._starts_as_recorded(given):
            choose("start", "recorded", "a new scheduler finds the running pods on their nodes")
        if given.is_timed and is_named_workload(given.trace) and not self._has_descheduler:
            choose("expand", "pods", "Job objects only cost time on a named workload")
        if (resource := _filled_resource(given)) not in (None, "gpu"):
            choose("resource", resource, "it is the scarcest resource")
        # No shipped metric reads the decisions, but a user's may.
        if has_policies and given.mode != "snapshot" and not own_metrics(self._request.metrics.known):
            choose("decisions", "none", "the results are equal, and `explain` simulates a run again")

    @property
    def _has_descheduler(self) -> bool:
        return bool(self._request.cluster_values("autoscaling.descheduler"))

    def _estimates(self) -> tuple[str, str]:
        """Return the source of the run time estimates, and its reason."""
        request = self._request
        if (own := request.traces[0].keys.replay.estimates) is not None:
            return own.source, "the first trace has them"
        names = [name for policy in request.policies.values() for name in policy.names if name in QUEUE_POLICIES]
        if implied := implied_estimates(names, request.given.document.where(("axes", "policy"))):
            return implied, "a policy's name asks for them"
        if any(policy.keys.get("oracle") for policy in request.policies.values()):
            return "run-time", "a policy is an oracle"
        if all(valid(given.trace.workloads, "requested_runtime_us").all() for given in request.traces):
            return "requested", "every job has a time limit"
        return "run-time", "some jobs have no time limit; the answer names a policy that reads the true times"

    def _starts_as_recorded(self, given: GivenTrace) -> bool:
        if own := given.values("replay.start"):
            return own == ["recorded"]
        if not (given.is_timed and is_cluster(given.trace)):
            return False
        if given.values("replicates.cells"):  # a cell lacks most of the recorded nodes
            return False
        # A cluster that a policy has filled itself may leave it nothing to move.
        if self._question.topic.is_about_times and not self._probes_moves:
            return False
        return bool(start_nodes(given.trace))

    @property
    def _measures_a_saving(self) -> bool:
        """Whether the nodes of a recorded cluster are in question, from the placement that it had."""
        return not self._question.topic.is_about_times and all(map(self._starts_as_recorded, self._request.traces))

    def _choose_placed_again(self) -> None:
        if self._measures_a_saving and not self._is_search and "placed_again" not in self._request.keys:
            self._draft.choose("placed_again", True, "a saving grows as running pods are replaced")

    # -- the baseline and the rivals -------------------------------------------------------------------------------

    def _choose_baseline(self) -> None:
        draft = self._draft
        if not self._baseline:
            name, reason = self._usual_baseline()
            self._baseline = self._listed_as(name) or unused_label(name, draft.policies)
            draft.policies = {self._baseline: fragment_of_names([name]), **draft.policies}
            draft.choose("baseline", {"policy": self._baseline}, reason)
            self._baseline_scores = {} if name == DEFAULT else _PACKING_SCORES
        else:
            self._baseline_scores = self._request.policies[self._baseline].scores

        if self._request.given.focus == (self._baseline,):
            other = advice(self._request.given, "--baseline", "baseline")
            self._warn(f"{self._baseline} is the baseline, so it is compared with its rivals; {other} names another")
        self._studied.pop(self._baseline, None)
        draft.keys.pop("focus", None)
        if self._studied and (self._request.given.focus or len(self._studied) <= _MOST_IN_FOCUS):
            draft.keys["focus"] = list(self._studied)

    def _usual_baseline(self) -> tuple[str, str]:
        if self._studies_quotas:
            return DEFAULT, "it has the recorded quotas"
        if self._listed_as(PACKING) in self._studied:
            return DEFAULT, "it is kube-scheduler's default profile"
        if self._question.baseline == PACKING:
            return PACKING, "the default profile spreads pods, so anything would beat it"
        # After a switch, the record shows the policy under study, and not the scheduler that it replaced.
        if any(policy.is_deployed for policy in self._studied.values()):
            return DEFAULT, "the recorded pods name the policy under study, so the cluster has switched to it"
        if any(map(_only_packs, self._studied.values())):
            return DEFAULT, "it is kube-scheduler's default profile"
        if self._record_matches_packing():
            reason = f"the record is nearer to {PACKING} than to {DEFAULT}"
            other = advice(self._request.given, "--baseline", "baseline")
            self._messages.append(Message(f"{reason}, so that is the baseline; {other} sets it"))
            return PACKING, reason
        return DEFAULT, "it is kube-scheduler's default profile"

    def _record_matches_packing(self) -> bool:
        """Find the scheduler that a history ran: no record names it, but only its replay matches the record."""
        metric = self._request.metrics.known.get(self._question.metric)
        if not self._measures_a_saving or metric is None or metric.recorded is None:
            return False
        match: RecordMatch | None = self._fact(Fact.RECORD, None)
        return match is not None and is_clearly_nearer(match.recorded, match.packing, match.spreading)

    def _listed_as(self, name: str) -> str:
        """Return the label under which the user listed a shipped policy; "" if there is none."""
        keys = fragment_of_names(name.split("+"))
        return next((label for label, policy in self._request.policies.items() if policy.keys == keys), "")

    def _share_scores(self) -> None:
        """With the default scores, a policy would lose to a baseline that packs, whatever else it does."""
        if not self._baseline_scores:
            return
        for label, policy in self._request.policies.items():
            if policy.lacks_scores:
                self._draft.policies[label] = with_scores(self._draft.policies[label], self._baseline_scores)
                reason = "it has no score, so it gets the baseline's"
                self._draft.explain(f"axes.policy.{label}.score", self._baseline, reason)

    @property
    def _baseline_autoscaler(self) -> dict[str, Any]:
        baseline = self._request.policies.get(self._baseline)
        return (baseline and baseline.keys.get("autoscaler")) or {}

    def _share_autoscaler(self) -> None:
        """The baseline's settings describe today's cluster, and a score must not be credited with changing them."""
        if not self._baseline_autoscaler:
            return
        for label, fragment in self._draft.policies.items():
            policy = self._request.policies.get(label)
            if policy is None or not policy.keys.keys() & {"autoscaler", "command"}:
                self._draft.policies[label] = fragment | {"autoscaler": self._baseline_autoscaler}
                reason = "it has no settings for the autoscaler, so it gets the baseline's"
                self._draft.explain(f"axes.policy.{label}.autoscaler", self._baseline, reason)

    def _choose_rivals(self) -> None:
        self._rivals = [label for label in self._request.policies if label not in (self._baseline, *self._studied)]
        named = self._request.given.rivals
        for name in named or ():
            if name not in self._request.policies:
                self._add_rival(name.removesuffix(WITH_PREFERENCES))
        if self._is_search or self._rivals or named is not None:
            return
        if self._is_survey:
            names = self._shipped_policies()
            reason = "no policy is under study, so shipped ones are compared"
        else:
            names = self._rival_names()
            reason = "each is a strong published policy of the same kind"
        if any(instances != 1 for instances in self._request.cluster_values("scheduler.instances")):
            # A shipped order of jobs needs to see all of them, so the run would be refused.
            names = [name for name in names if not any(orders_jobs(part, "rivals") for part in name.split("+"))]
        for name in dict.fromkeys(names):
            if not self._is_taken(name):
                self._add_rival(name)
        if self._rivals:
            self._draft.explain("rivals", self._rivals, reason)

    def _is_taken(self, name: str) -> bool:
        return bool(self._listed_as(name)) or fragment_of_names(name.split("+")) in self._draft.policies.values()

    def _shipped_policies(self) -> list[str]:
        question = self._question
        if self._workload().has_node_groups:  # these replays are slow, and a spreading score cannot win
            scores = ["best-fit"]
        elif self._request.traits.is_cluster:
            scores = [PACKING, "best-fit"]
        elif question.topic is PLACEMENT:
            scores = ["free-memory", "best-fit", "DotProduct", "L2Norm"]
        else:
            scores = ["free-memory", "best-fit"]
        names = [DEFAULT, *scores, question.topic.rival, question.rival]
        if self._has_queue_policies:
            estimates, _ = self._estimates()
            names += [name for name, policy in QUEUE_POLICIES.items() if policy.estimates in (None, estimates)]
        return names

    def _rival_names(self) -> list[str]:
        names = [self._rival_of(policy) for policy in self._schedulers if not policy.only_scales]
        if not self._studied:  # the baseline is under study
            names = [self._question.rival]
        # The usual rival may be the baseline, or under study itself.
        names = [self._question.topic.rival if self._is_taken(name) else name for name in names]
        return names + self._scaling_rivals()

    def _scaling_rivals(self) -> list[str]:
        """Name a rival for each of an autoscaler's points that is under study. Settings have only today's to beat."""
        points = {point for policy in self._schedulers for point in policy.points}
        names = []
        if "consolidation" in points:
            names.append(_CONSOLIDATION_RIVAL)
        if "offeringScore" in points:
            names.append(_BUYING_RIVALS[self._scaler])
        return names

    def _rival_of(self, policy: PolicyTraits) -> str:
        """Name a rival that orders jobs, places pods or moves them, as the policy does."""
        score = self._question.rival
        if not (self._is_timed and policy.orders_jobs):
            return score
        stops = self._stops()
        if self._question.topic.is_about_times:
            estimates, _ = self._estimates()
            order = _ORDERING_RIVALS.get(estimates, "ShortestJobFirst+Backfill")
            if stops.suspensions:
                order = _PREEMPTIVE_RIVAL
            return f"{order}+{score}" if policy.chooses_nodes else order
        if not stops.moves:
            return score
        # Two movers without a score both get the baseline's. Otherwise the rival packs, which makes it strong.
        if policy.lacks_scores or self._baseline_scores == _PACKING_SCORES:
            return _MOVER
        return f"{PACKING}+{_MOVER}"

    def _add_rival(self, name: str) -> None:
        names = name.split("+")
        given = self._request.given
        fragment = fragment_of_names(names, given.folder, given.document.where(("rivals",)))
        fragment.pop("oracle", None)  # the replay has the estimates of all policies
        has_scores = "score" in fragment or not {DEFAULT, PACKING}.isdisjoint(names)
        if not has_scores:
            fragment = with_scores(fragment, self._baseline_scores)
        # A score that ignored the input's preferences would save nodes by that alone.
        elif (fair := with_preferences(fragment, self._preference_scores())) != fragment:
            name = name + WITH_PREFERENCES
            fragment = fair
        if fragment == self._baseline_keys():
            return
        label = unused_label(name, self._draft.policies)
        self._draft.policies[label] = fragment
        self._rivals.append(label)
        if _MOVER in names and self._studied:
            self._match_moves(label)

    def _baseline_keys(self) -> dict[str, Any]:
        if listed := self._request.policies.get(self._baseline):
            return listed.keys
        return dict(self._draft.policies[self._baseline])

    def _preference_scores(self) -> frozenset[str]:
        return frozenset().union(*(preference_scores(given.trace) for given in self._request.traces))

    def _match_moves(self, rival: str) -> None:
        """Give a rival about as many moves as the policy under study makes, since more moves free more nodes."""
        self._movers.append(rival)
        moves: Moves | None = self._fact(Fact.MOVES, None)
        if moves is None or _are_similar(moves):
            return
        args = {"budget": _rounded(moves.own)}
        # The budget accrues with the arrivals, so some of it comes too late to be spent.
        matched: Moves | None = self._fact(Fact.MATCHED_MOVES, None)
        if matched is not None and matched.rival and not _are_similar(matched):
            args["budget"] = _rounded(moves.own * matched.own / matched.rival)
        if moves.own > moves.rival:  # a budget is of no use without rounds in which to spend it
            args["intervalSeconds"] = _rounded(min(max(moves.interval_s, 1), _LONGEST_ROUND_S))
        fragment = self._draft.policies[rival]
        fragment["args"] = fragment.get("args", {}) | {_MOVER: args}
        reason = f"the policy under study moves {_rounded(moves.own):g} of 100 pods"
        self._draft.explain(f"axes.policy.{rival}.args", {_MOVER: args}, reason)

    # -- the replicates --------------------------------------------------------------------------------------------

    @property
    def _tests_waits(self) -> bool:
        return self._is_timed and self._question.topic is WAITS and not self._is_search

    def _warn_without_waits(self) -> None:
        if not self._tests_waits or self._open_facts:
            return
        waits: Waits = self._fact(Fact.WAITS, Waits(1.0, 0.0))
        if waits.share:
            return
        remedy = "use fewer nodes (`ksched traces edit --nodes`)"
        # Without waits, a load above 1 only means that a few jobs arrive in much less time than they run.
        if 0 < waits.offered_load <= 1:
            factor = max(given.highest_load for given in self._request.traces) * max(_BUSY / waits.offered_load, 1.5)
            load = f"{_rounded(factor, 2):g}"
            option = advice(self._request.given, f"--load {load}", f"edit: {{load: {load}}}")
            remedy = f"the offered load is {waits.offered_load:.0%}: try {option}"
        problem = f"no job waits under {self._baseline or 'the baseline'}, so no policy can start one sooner"
        self._warn(f"{problem}; {remedy}, or a workload such as philly-large")

    def _choose_replicates(self) -> None:
        traces = self._request.traces
        for given in traces:
            if given.values("replicates") == [ONE_REPLAY]:
                # The cells of a named workload stay, since they set the size of its cluster.
                cells = given.own_cells if given.is_timed else None
                self._draft.fragments("trace")[given.name]["replicates"] = cells
        if any(given.values("replicates") for given in traces):
            return
        if self._request.has_seeds:  # they break ties, or select the cells of a named workload
            for given in traces:
                if given.own_cells:
                    self._draft.choose("trace.replicates", given.own_cells, _WHY_REPLICATES["cells"], of=given.name)
            return
        replicates = self._suggested_replicates()
        if replicates is None:
            self._choose_seeds()
            return

        kind = next(iter(replicates))
        self._draft.choose("trace.replicates", replicates, _WHY_REPLICATES[kind])
        is_resampled = self._is_resampled(replicates)
        if self._is_search and (is_resampled or kind == "separate_periods"):
            self._draft.choose("axes.seed", [RECORDED_SEED], "the trace itself gives the value")
        elif is_resampled and self._tests_waits and not self._anyone_waits():
            self._draft.choose("axes.seed", [RECORDED_SEED], "no job waits, so only the trace itself is replayed")

    def _suggested_replicates(self) -> dict[str, Any] | None:
        """Choose by what the first replays show, and never by a p-value: a second test would add false verdicts."""
        purpose = self._request.purpose
        if purpose is Purpose.TABLES or not self._is_timed:
            return None
        if purpose is Purpose.PRECISION:  # periods cover the whole trace, so none could be added
            return self._shared_replicates("draws")
        replicates = self._shared_replicates(self._question.replicates)
        if replicates is None or not self._tests_waits or not self._anyone_waits() or self._open_facts:
            return replicates

        obstacle = ""
        if "periods" in replicates:
            obstacle = self._fact(Fact.PERIODS, "")
        elif self._is_resampled(replicates) and self._question.replicates == "periods":
            obstacle = f"the trace is too short for periods: it has fewer than {PERIODS['periods'].fewest_jobs} jobs"
        if not obstacle:
            return replicates
        draws = self._shared_replicates("draws")
        if draws is None or not self._is_resampled(draws):
            self._warn(f"{obstacle}. It cannot be resampled either")
            return replicates
        option = advice(self._request.given, "--draws 0", "replicates: {draws: 0}")
        self._warn(f"{obstacle}. Going on with draws, which {option} skips")
        return draws

    def _shared_replicates(self, method: str) -> dict[str, Any] | None:
        """Return replicates that suit all traces, which share their seeds."""
        for tried in (method, "draws", "windows"):
            first, *others = [given.suggest_replicates(DRAWS, tried) for given in self._request.traces]
            if all(other == first for other in others):
                return first
        return None

    def _is_resampled(self, replicates: dict[str, Any]) -> bool:
        if "resample" in replicates:
            return True
        return "draws" in replicates and not any(given.is_generated for given in self._request.traces)

    def _anyone_waits(self) -> bool:
        return bool(self._fact(Fact.WAITS, Waits(1.0, 0.0)).share or self._fact(Fact.OTHERS_WAIT, True))

    def _choose_seeds(self) -> None:
        modes = {given.mode for given in self._request.traces}
        reason = "a seed breaks ties between equally good nodes"
        if self._request.purpose is Purpose.TABLES or modes == {"snapshot"}:
            count = _FEW_SEEDS
        elif modes == {"inflate"}:
            count = fewest_replicates(max(len(self._question.metrics), len(self._rivals) if self._studied else 1))
            reason = "a seed draws the order of the pods, and fewer could give no verdict"
        else:
            count = _SEEDS
        self._draft.choose("axes.seed", list(range(1, count + 1)), reason)

    def _warn(self, text: str) -> None:
        self._messages.append(Message(text, is_warning=True))


def _reason_of(workload: Workload) -> str:
    """Say why a workload has its question, whether or not jobs wait."""
    if workload.filled:
        return "pods arrive until the cluster is full"
    if workload.has_node_groups:
        return "nodes are paid for while they exist"
    if workload.is_snapshot:
        return "the pods of one moment are placed again"
    return "the workload is made for this question"


def _only_packs(policy: PolicyTraits) -> bool:
    """Return whether a policy is kube-scheduler's packing in another spelling, such as an exported profile."""
    return policy.scores == _PACKING_SCORES and policy.points <= {"score"}


def _is_recorded_batch(given: GivenTrace) -> bool:
    if given.is_generated or is_cluster(given.trace) or not given.is_timed:
        return False
    return bool(valid(given.trace.pods, "run_us").mean() > 0.9)


def _filled_resource(given: GivenTrace) -> str | None:
    """Choose the resource to fill: GPUs if pods request any, otherwise the one with the highest relative demand."""
    if given.mode != "inflate":
        return None
    if given.keys.replay.resource:
        return given.keys.replay.resource
    capacity = capacities(given.trace)
    demand = {name: amounts.sum() / capacity[name] for name, amounts in requests(given.trace).items() if capacity[name]}
    if demand.get("gpu"):
        return "gpu"
    return max(demand, key=demand.__getitem__, default="cpu")


def _are_similar(moves: Moves) -> bool:
    return max(moves.own, moves.rival) <= _SIMILAR_MOVES * min(moves.own, moves.rival)


def _rounded(number: float, digits: int = 3) -> float:
    return float(f"{number:.{digits}g}")

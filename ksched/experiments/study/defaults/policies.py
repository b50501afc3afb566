"""The role of each policy in a study: its baseline, those under study, and their rivals."""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.common.nouns import rounded
from ksched.common.power import EnergyOptions
from ksched.common.warning_record import WarningRecord
from ksched.experiments.study.defaults.model import source_of_estimates
from ksched.experiments.study.defaults.panel import PACKING, Kind, Panel, panel_of
from ksched.experiments.study.defaults.per_workload import Model
from ksched.experiments.study.defaults.question import Asked, has_queue_policies, measures_a_saving, stops
from ksched.experiments.study.draft import Explained, Setting, Step
from ksched.experiments.study.facts import Fact, Facts, Moves, Purpose, RecordMatch
from ksched.experiments.study.flags import advice, unused_label
from ksched.experiments.study.policy_traits import (
    Baseline,
    orders_jobs,
    with_preferences,
)
from ksched.experiments.study.request import StudyRequest
from ksched.framework.protocols import REQUESTS
from ksched.question import PLACEMENT, PREFERENCES, Question
from ksched.report.analysis.panel import Ranking
from ksched.report.analysis.recorded import is_clearly_nearer
from ksched.report.metrics.energy import WITH_IDLE_POWER
from ksched.runs.policies.names import (
    DEFAULT,
    DIKTYO,
    ESTIMATING_POLICIES,
    SURVEYED_QUEUE_POLICIES,
    WITH_PREFERENCES,
    fragment_of_names,
)
from ksched.traces.named.named_workloads import as_published
from ksched.traces.recorded.scaled_pools import recorded_autoscaler

_PACKING_SCORES = {"args": {"NodeResourcesFit": {"scoringStrategy": {"type": PACKING}}}}
_SIZING_RIVALS = ("VerticalPodAutoscaler", "KRR")
"""The second is for a study that has the first already."""
_MOVER = "Consolidate"
_CONSOLIDATION_RIVAL = "BalancedConsolidation"
_BUYING_RIVALS = {"karpenter": "LeastWasteExpander", "cluster-autoscaler": "PriceExpander"}
"""Karpenter itself buys by price, and the cluster-autoscaler by waste."""
_SIMILAR_MOVES = 1.25
"""The factor within which two policies make about as many moves."""
_LONGEST_ROUND_S = 3600

Fragments = dict[str, dict[str, Any]]
"""Policies by label."""


def with_given_roles(request: StudyRequest) -> StudyRequest:
    """Assign the roles that follow from the user's keys. A single policy is under study, and may get a baseline."""
    if not request.compares_policies:
        return request
    given = request.given
    labels = [label for label in request.policies if label not in (given.rivals or ())]
    baseline = given.baseline["policy"]
    is_one_of_several = len(labels) > 1 and baseline not in given.focus
    may_add_baseline = request.adds_runs or request.is_search
    if may_add_baseline and not (request.keys.get("baseline") or is_one_of_several):
        baseline = ""
    return request.with_roles(baseline, given.focus or labels)


def choose_baseline(request: StudyRequest, facts: Facts, asked: Asked) -> tuple[Baseline, list[Step]]:
    """Return the policy that the others are compared with."""
    label = request.baseline
    option = advice(request.given, "--baseline", "baseline")
    choices: list[Step] = []
    if label:
        if not request.keys.get("baseline"):
            choices.append(Setting("baseline", {"policy": label}, "it is the first policy"))
        baseline = Baseline(label, {}, {}, {}, {})
        listed = request.policies.get(label)
        if listed and request.purpose is not Purpose.SIZING:  # there each policy gets an answer of its own
            baseline = Baseline(label, listed.keys, listed.scores, listed.autoscaler, listed.sizing)
    else:
        name, reason = _usual_baseline(request, facts, asked)
        if (name == PACKING and not _is_about_packing(request, asked.question)) or facts.measured.get(Fact.OVERLOAD):
            choices.append(f"{reason}, so that is the baseline; {option} sets it")
        label = _listed_as(request, name) or unused_label(name, request.policies)
        choices.append(Setting("baseline", {"policy": label}, reason))
        baseline = Baseline(label, fragment_of_names([name]), {} if name == DEFAULT else _PACKING_SCORES, {}, {})
    if request.adds_runs and request.given.focus == (label,):
        text = f"{label} is the baseline, so it is compared with its rivals; {option} names another"
        choices.append(WarningRecord("baseline-under-study", text, label))
    return baseline, choices


def _usual_baseline(request: StudyRequest, facts: Facts, asked: Asked) -> tuple[str, str]:
    usual = (DEFAULT, "it is kube-scheduler's default profile")
    if request.studies_quotas:
        return DEFAULT, "it has the recorded quotas"
    if _listed_as(request, PACKING) in request.studied:
        return usual
    if _is_about_packing(request, asked.question):
        # A baseline sets the limits on risks, so one that overloads its nodes would win by that alone.
        if request.replays_usage and facts.get(Fact.OVERLOAD, ""):
            return DEFAULT, f"{PACKING} overloads nodes, and {DEFAULT} spreads the pods"
        return PACKING, "the default profile spreads pods, so anything would beat it"
    # After a switch, the record shows the policy under study, and not the scheduler that it replaced.
    if any(policy.is_deployed for policy in request.studied.values()):
        return DEFAULT, "the recorded pods name the policy under study, so the cluster has switched to it"
    # This is kube-scheduler's packing in another spelling, such as an exported profile.
    if any(policy.scores == _PACKING_SCORES and policy.points <= {"score"} for policy in request.studied.values()):
        return usual
    # No record names the scheduler that a history ran, but only its replay matches the record.
    metric = request.metrics.known.get(asked.question.metric)
    if metric is not None and metric.topic == "traffic":  # only a snapshot has recorded traffic
        return usual
    if measures_a_saving(request, asked) and metric is not None and metric.recorded is not None:
        match: RecordMatch | None = facts.get(Fact.RECORD, None)
        if match is not None and is_clearly_nearer(match.recorded, match.packing, match.spreading):
            return PACKING, f"the record is nearer to {PACKING} than to {DEFAULT}"
    return usual


def _is_about_packing(request: StudyRequest, question: Question) -> bool:
    """Return whether every empty node is a saving. That in a running cluster is measured against today instead."""
    if request.traits.is_running_today:
        return False
    if question.metric in WITH_IDLE_POWER:
        energy = request.keys.get("energy")
        return EnergyOptions.model_validate(energy).switch_off_empty if energy else True
    return question.topic is PLACEMENT


def _listed_as(request: StudyRequest, name: str) -> str:
    """Return the label under which the user listed a shipped policy; "" if there is none."""
    keys = fragment_of_names(name.split("+"))
    return next((label for label, policy in request.policies.items() if policy.keys == keys), "")


def complete_all(request: StudyRequest, baseline: Baseline, fragments: Fragments) -> tuple[Fragments, list[Step]]:
    """Give the user's policies what they leave to the baseline."""
    completed = dict(fragments)
    choices: list[Step] = []
    for label, policy in request.policies.items():
        completed[label], reasons = baseline.complete(fragments[label], policy.own_keys, policy.lacks_scores)
        choices += [Explained(f"axes.policy.{label}.{key}", baseline.label, why) for key, why in reasons.items()]
    return completed, choices


class Rivals(NamedTuple):
    """The policies that a study adds, and the choices behind them.

    Attributes:
        movers: The labels of those that move pods.
        panel: The built-in policies to replay once, if any. The first sets the rules for the others.
    """

    fragments: Fragments
    movers: tuple[str, ...]
    panel: Fragments
    choices: list[Step]


def choose_rivals(request: StudyRequest, facts: Facts, question: Question, baseline: Baseline, model: Model) -> Rivals:
    """Return the default profile and the policies to beat, unless the user listed them."""
    lineup = _Lineup(request, baseline)
    if _shows_default(request):
        lineup.add(DEFAULT)
    if (named := request.given.rivals) is not None:
        for name in named:
            if name not in request.policies:
                lineup.add(name.removesuffix(WITH_PREFERENCES), is_named=True)
        return lineup.rivals(facts, {}, "")
    if request.is_search or request.policies.keys() - {baseline.label, *request.studied}:
        return lineup.rivals(facts, {}, "")

    panel = panel_of(request, facts, question)
    for name in panel.shown:
        lineup.add(name)
    if request.is_survey:
        for name in _surveyed_policies(request, question, panel):
            lineup.add(name)
        return lineup.rivals(facts, {}, "no policy is under study, so built-in ones are compared")

    usual = _usual_rivals(request, facts, question, lineup, panel, _scaler_of(request, baseline, model))
    for name in usual:
        lineup.add(name)
    members: Fragments = {}
    reason = "each is a strong published policy of the same kind"
    if _measures_panel(request, question):
        members, ranking = _ranked_panel(request, facts, baseline, panel, usual)
        if ranking is not None:
            for label in ranking.winners:
                lineup.add(label.removesuffix(WITH_PREFERENCES))
            best = " and ".join(ranking.winners)
            reason = f"the usual rival, and the first in a ranking of {len(members)} built-in policies: {best}"
    return lineup.rivals(facts, members, reason)


def _scaler_of(request: StudyRequest, baseline: Baseline, model: Model) -> str:
    """Return the kind of autoscaler that the policies of a study run under."""
    stated = [baseline.autoscaler, *request.cluster_values("autoscaling.scaler")]
    kinds = [scaler.get("kind") if isinstance(scaler, dict) else scaler for scaler in stated]
    if any(request.cluster_values("autoscaling.recorded")):
        kinds += [recorded_autoscaler(given.trace) for given in request.traces]
    if model.chose("autoscaling.scaler"):
        kinds.append("karpenter")
    return "karpenter" if next(filter(None, kinds), None) == "karpenter" else "cluster-autoscaler"


def _shows_default(request: StudyRequest) -> bool:
    """Return whether to add the default profile, which is what a cluster runs today."""
    if request.is_search or (request.keys.get("baseline") and request.given.rivals is not None):
        return False
    for label, policy in request.policies.items():
        if policy.keys.keys() <= {"autoscaler"} or (label == DEFAULT and not policy.points):
            return False
    return True


class _Lineup:
    """Built-in policies by label, each completed from the baseline. A policy that a study has is not added again."""

    def __init__(self, request: StudyRequest, baseline: Baseline) -> None:
        self._request = request
        self.baseline = baseline
        self._movers: list[str] = []
        self._choices: list[Step] = []
        self.fragments: Fragments = {}

    def is_taken(self, name: str) -> bool:
        """Return whether a built-in policy is the baseline, or was listed by the user."""
        return bool(_listed_as(self._request, name)) or fragment_of_names(name.split("+")) == self.baseline.keys

    def add(self, name: str, *, is_named: bool = False) -> None:
        """Add a policy. One that the user did not name gets the arguments that make the comparison fair."""
        request = self._request
        if not is_named and (self.is_taken(name) or _is_refused(request, name)):
            return
        shown, fragment = _completed(request, self.baseline, name)
        if fragment == self.baseline.keys or fragment in self.fragments.values():
            return
        label = unused_label(shown, {self.baseline.label, *request.policies, *self.fragments})
        self.fragments[label] = fragment
        if name == _SIZING_RIVALS[0] and not (is_named or any(one.replaces_pods for one in request.studied.values())):
            args = {name: {"mode": "Initial"}}
            fragment["args"] = fragment.get("args", {}) | args
            reason = "the policy under study sizes a pod only once"
            self._choices.append(Explained(f"axes.policy.{label}.args", args, reason))
        if _MOVER in name.split("+") and request.studied:
            self._movers.append(label)

    def rivals(self, facts: Facts, panel: Fragments, reason: str) -> Rivals:
        """Return the policies that were added, with the ``reason`` if ksched chose them."""
        for label in self._movers:
            if matched := _match_moves(facts, label):
                self.fragments[label]["args"] = self.fragments[label].get("args", {}) | matched.value
                self._choices.append(matched)
        if self.fragments and reason:
            self._choices.append(Explained("rivals", list(self.fragments), reason))
        return Rivals(self.fragments, tuple(self._movers), panel, self._choices)


def _is_refused(request: StudyRequest, name: str) -> bool:
    """Return whether a policy has to see all jobs, which several schedulers do not."""
    if all(instances == 1 for instances in request.cluster_values("scheduler.instances")):
        return False
    return name != DIKTYO and _orders_jobs(name)  # Diktyo sorts each scheduler's own queue


def _orders_jobs(name: str) -> bool:
    return any(orders_jobs(part, "rivals") for part in name.removesuffix(WITH_PREFERENCES).split("+"))


def _measures_panel(request: StudyRequest, question: Question) -> bool:
    """Return whether a replay can rank the panel at a small cost."""
    metric = request.metrics.known.get(question.metric)
    if metric is None or metric.better == "none":
        return False
    if request.workload.has_node_groups or any(policy.sizing for policy in request.policies.values()):
        return False
    if request.studied and not request.schedulers:  # only quotas are studied
        return False
    return not any(as_published(given.trace) for given in request.traces)


def _ranked_panel(
    request: StudyRequest, facts: Facts, baseline: Baseline, panel: Panel, usual: list[str]
) -> tuple[Fragments, Ranking | None]:
    """Return the members of a study's panel by label, and their ranking once that has been measured."""
    orders = [policy for policy in request.schedulers if policy.orders_jobs and request.is_timed]
    names = panel.names(with_orders=bool(orders))
    if any(None in given.values("replay.estimates") for given in request.traces):
        names = [name for name in names if name not in ESTIMATING_POLICIES]  # they would get the true run times
    lineup = _Lineup(request, baseline)
    # Of equal members, the first wins, so a tie adds no policy to the study.
    for name in (DEFAULT, *usual, *panel.shown, *names):
        if _MOVER not in name.split("+"):
            lineup.add(name)
    is_built_in = any(fragment_of_names(name.split("+")) == baseline.keys for name in (DEFAULT, *names))
    first = {baseline.label: baseline.keys} if is_built_in else {}

    ranking: Ranking | None = facts.get(Fact.PANEL, None)
    if ranking is not None and any(policy.chooses_nodes for policy in orders):
        lineup.add(_best_order_and_score(ranking, panel, usual[0] if usual else DEFAULT))
        ranking = facts.get(Fact.JOINED_PANEL, ranking)
    return first | lineup.fragments, ranking


def _best_order_and_score(ranking: Ranking, panel: Panel, otherwise: str) -> str:
    """Join the best order of a ranking with its best score."""
    kinds = {member.name: member.kind for member in panel.members}
    ranked = [label.removesuffix(WITH_PREFERENCES) for label in ranking.best_first()]
    orders = [name for name in ranked if kinds.get(name) in (Kind.DELAY, Kind.ORDER)]
    scores = [name for name in ranked if name in kinds and not _orders_jobs(name)]
    return f"{orders[0]}+{scores[0]}" if orders and scores else otherwise


def _usual_rivals(
    request: StudyRequest, facts: Facts, question: Question, lineup: _Lineup, panel: Panel, scaler: str
) -> list[str]:
    """Name a rival that sizes pods, orders jobs, places pods or moves them, as each policy under study does."""
    choices = [] if request.studied else [panel.usual_rivals(orders_jobs=False, chooses_nodes=True)]
    for policy in request.schedulers:
        if policy.only_scales:
            continue
        is_order = request.is_timed and policy.orders_jobs
        similar = panel.usual_rivals(orders_jobs=is_order, chooses_nodes=policy.chooses_nodes)
        if policy.sizing:
            taken = {name for other in request.policies.values() for name in other.sizing.get(REQUESTS, ())}
            similar = [*(name for name in _SIZING_RIVALS if name not in taken), panel.usual[Kind.SCORE], panel.of_topic]
        elif is_order and not question.topic.is_about_times and stops(request, facts).moves:
            # Two movers without a score both get the baseline's. Otherwise the rival packs, which makes it strong.
            has_packing = policy.lacks_scores or lineup.baseline.scores == _PACKING_SCORES
            similar = [_MOVER if has_packing else f"{PACKING}+{_MOVER}", panel.of_topic]
        choices.append(similar)
    # The usual rival may be the baseline, or under study itself.
    names = [next((name for name in similar if not lineup.is_taken(name)), similar[0]) for similar in choices]
    # An autoscaler's settings have only today's to beat.
    by_point = {"consolidation": _CONSOLIDATION_RIVAL, "offeringScore": _BUYING_RIVALS[scaler]}
    points = {point for policy in request.schedulers for point in policy.points}
    return names + [name for point, name in by_point.items() if point in points]


def _surveyed_policies(request: StudyRequest, question: Question, panel: Panel) -> list[str]:
    if request.workload.has_node_groups:  # these replays are slow, and a spreading score cannot win
        scores = ["best-fit"]
    elif request.traits.is_running_today:
        scores = [PACKING, "best-fit"]
    elif question.topic in (PLACEMENT, PREFERENCES):
        scores = ["free-memory", "best-fit", "DotProduct", "L2Norm"]
    else:
        scores = ["free-memory", "best-fit"]
    names = [*scores, panel.of_topic, panel.usual[Kind.SCORE]]
    if has_queue_policies(request, question):
        estimates = source_of_estimates(request.traces[0])
        names += [name for name, policy in SURVEYED_QUEUE_POLICIES.items() if policy.estimates in (None, estimates)]
    return names + [panel.usual[kind] for kind in (Kind.SPECIALIST, Kind.DELAY) if kind in panel.usual]


def _completed(request: StudyRequest, baseline: Baseline, name: str) -> tuple[str, dict[str, Any]]:
    """Return a rival's name as it is shown, and its completed keys."""
    names = name.split("+")
    fragment = fragment_of_names(names, request.given.folder, request.given.document.where(("rivals",)))
    lacks_scores = "score" not in fragment and {DEFAULT, PACKING}.isdisjoint(names)
    if not lacks_scores:
        # A score that ignored the input's preferences would save nodes by that alone.
        fair = with_preferences(fragment, request.preference_weights)
        if fair != fragment:
            name += WITH_PREFERENCES
            fragment = fair
    has_own_requests = name.removesuffix(WITH_PREFERENCES) in (DEFAULT, *_SIZING_RIVALS)
    keys = {*fragment, REQUESTS} if has_own_requests else fragment
    return name, baseline.complete(fragment, keys, lacks_scores)[0]


def _match_moves(facts: Facts, rival: str) -> Explained | None:
    """Give a rival about as many moves as the policy under study makes, since more moves free more nodes."""
    moves: Moves | None = facts.get(Fact.MOVES, None)
    if moves is None or _are_similar(moves):
        return None
    args = {"budget": rounded(moves.own)}
    # The budget accrues with the arrivals, so some of it comes too late to be spent.
    matched: Moves | None = facts.get(Fact.MATCHED_MOVES, None)
    if matched is not None and matched.rival and not _are_similar(matched):
        args["budget"] = rounded(moves.own * matched.own / matched.rival)
    if moves.own > moves.rival:  # a budget is of no use without rounds in which to spend it
        args["intervalSeconds"] = rounded(min(max(moves.interval_s, 1), _LONGEST_ROUND_S))
    reason = f"the policy under study moves {rounded(moves.own):g} of 100 pods"
    return Explained(f"axes.policy.{rival}.args", {_MOVER: args}, reason)


def _are_similar(moves: Moves) -> bool:
    return max(moves.own, moves.rival) <= _SIMILAR_MOVES * min(moves.own, moves.rival)

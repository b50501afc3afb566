"""A study's baseline and rivals.

Each rival is the best of its kind in a measurement, which docs/guides/public-traces.md lists.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.common.nouns import rounded
from ksched.common.warning_record import WarningRecord
from ksched.experiments.study.defaults.question import Asked, has_queue_policies, stops
from ksched.experiments.study.defaults.setting import choose_estimates, measures_a_saving
from ksched.experiments.study.draft import Explained, Setting, Step
from ksched.experiments.study.facts import Fact, Facts, Moves, RecordMatch
from ksched.experiments.study.flags import advice, unused_label
from ksched.experiments.study.policy_traits import (
    Baseline,
    PolicyTraits,
    orders_jobs,
    preference_scores,
    with_preferences,
)
from ksched.experiments.study.request import Request
from ksched.framework.protocols import REQUESTS
from ksched.question import BY_WATTS, PLACEMENT, Goal, Question
from ksched.report.analysis.recorded import is_clearly_nearer
from ksched.runs.policies.names import DEFAULT, DIKTYO, SURVEYED_QUEUE_POLICIES, WITH_PREFERENCES, fragment_of_names
from ksched.traces.usage_windows import has_pod_usage

PACKING = PLACEMENT.baseline
_PACKING_SCORES = {"args": {"NodeResourcesFit": {"scoringStrategy": {"type": PACKING}}}}
_ORDERING_RIVALS = {"requested": "shortest-first+Backfill", "run-time": "shortest-oracle+Backfill"}
"""By the source of the run time estimates."""
_PREEMPTIVE_RIVAL = "shortest-remaining-time"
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


def choose_baseline(request: Request, facts: Facts, asked: Asked) -> tuple[Baseline, list[Step]]:
    """Return the policy that the others are compared with."""
    label = request.baseline
    option = advice(request.given, "--baseline", "baseline")
    choices: list[Step] = []
    if label:
        if not request.keys.get("baseline"):
            choices.append(Setting("baseline", {"policy": label}, "it is the first policy"))
        listed = request.policies[label]
        baseline = Baseline(label, listed.keys, listed.scores, listed.autoscaler, listed.sizing)
    else:
        name, reason = _usual_baseline(request, facts, asked)
        if name not in (DEFAULT, asked.question.baseline) or facts.measured.get(Fact.OVERLOAD):
            choices.append(f"{reason}, so that is the baseline; {option} sets it")
        label = _listed_as(request, name) or unused_label(name, request.policies)
        choices.append(Setting("baseline", {"policy": label}, reason))
        baseline = Baseline(label, fragment_of_names([name]), {} if name == DEFAULT else _PACKING_SCORES, {}, {})
    if request.given.focus == (label,):
        text = f"{label} is the baseline, so it is compared with its rivals; {option} names another"
        choices.append(WarningRecord("baseline-under-study", text, label))
    return baseline, choices


def _usual_baseline(request: Request, facts: Facts, asked: Asked) -> tuple[str, str]:
    usual = (DEFAULT, "it is kube-scheduler's default profile")
    if request.studies_quotas:
        return DEFAULT, "it has the recorded quotas"
    if _listed_as(request, PACKING) in request.studied:
        return usual
    if asked.question.baseline == PACKING:
        # A baseline sets the limits on risks, so one that overloads its nodes would win by that alone.
        if _replays_usage(request) and facts.get(Fact.OVERLOAD, ""):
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


def _replays_usage(request: Request) -> bool:
    has_usage = any(has_pod_usage(given.trace) for given in request.traces) or request.cluster_values("usage")
    return request.is_timed and bool(has_usage)


def _listed_as(request: Request, name: str) -> str:
    """Return the label under which the user listed a shipped policy; "" if there is none."""
    keys = fragment_of_names(name.split("+"))
    return next((label for label, policy in request.policies.items() if policy.keys == keys), "")


def complete_all(request: Request, baseline: Baseline, fragments: Fragments) -> tuple[Fragments, list[Step]]:
    """Give the user's policies what they leave to the baseline."""
    completed = dict(fragments)
    choices: list[Step] = []
    for label, policy in request.policies.items():
        completed[label], reasons = baseline.complete(fragments[label], policy.own_keys, policy.lacks_scores)
        choices += [Explained(f"axes.policy.{label}.{key}", baseline.label, why) for key, why in reasons.items()]
    return completed, choices


class Rivals(NamedTuple):
    """The policies that a study adds, the labels of those that move pods, and the choices behind them."""

    fragments: Fragments
    movers: tuple[str, ...]
    choices: list[Step]


def choose_rivals(request: Request, facts: Facts, question: Question, baseline: Baseline, scaler: str) -> Rivals:
    """Return the policies to beat, unless the user listed them."""
    names, reason = _rival_names(request, facts, question, baseline, scaler)
    fragments: Fragments = {}
    movers = []
    choices: list[Step] = []
    rivals_by_goal = {name for policy in request.schedulers for name in _rivals_by_goal(policy, question.goal)}
    for name in names:
        shown, fragment = _rival(request, baseline, name)
        if fragment == baseline.keys or fragment in fragments.values():
            continue
        label = unused_label(shown, {baseline.label, *request.policies, *fragments})
        if name == _SIZING_RIVALS[0] and reason and not any(one.replaces_pods for one in request.studied.values()):
            args: dict[str, Any] = {name: {"mode": "Initial"}}
            fragment["args"] = fragment.get("args", {}) | args
            choices.append(Explained(f"axes.policy.{label}.args", args, "the policy under study sizes a pod only once"))
        if name == BY_WATTS.rival and reason and isinstance(energy := request.keys.get("energy"), dict):
            args = {name: {"energy": energy}}
            fragment["args"] = fragment.get("args", {}) | args
            choices.append(Explained(f"axes.policy.{label}.args", args, "it gets the power model that judges it"))
        if _MOVER in name.split("+") and request.studied:
            movers.append(label)
            if matched := _match_moves(facts, label):
                fragment["args"] = fragment.get("args", {}) | matched.value
                choices.append(matched)
        if reason and not request.is_survey and name in rivals_by_goal:
            option = advice(request.given, "--rival", "rivals")
            choices.append(f"the rival is {shown}, which aims at the primary metric; {option} sets another")
        fragments[label] = fragment
    if fragments and reason:
        choices.append(Explained("rivals", list(fragments), reason))
    return Rivals(fragments, tuple(movers), choices)


def _rival_names(
    request: Request, facts: Facts, question: Question, baseline: Baseline, scaler: str
) -> tuple[list[str], str]:
    """Name the rivals to add, with the reason if the user did not name them."""
    named = request.given.rivals
    if named is not None:
        return [name.removesuffix(WITH_PREFERENCES) for name in named if name not in request.policies], ""
    if request.is_search or request.policies.keys() - {baseline.label, *request.studied}:
        return [], ""

    def is_taken(name: str) -> bool:
        return bool(_listed_as(request, name)) or fragment_of_names(name.split("+")) == baseline.keys

    if request.is_survey:
        names = _shipped_policies(request, question)
        if question.goal is not None:
            names += filter(None, (question.goal.rival, question.goal.delaying_rival))
        reason = "no policy is under study, so built-in ones are compared"
    else:
        schedulers = [policy for policy in request.schedulers if not policy.only_scales]
        names = []
        for policy in schedulers:
            same_goal = next((name for name in _rivals_by_goal(policy, question.goal) if not is_taken(name)), "")
            names.append(same_goal or _rival_of(policy, request, facts, question, baseline))
        if not request.studied:  # the baseline is under study
            names = [question.goal.rival if question.goal else question.rival]
        # The usual rival may be the baseline, or under study itself.
        names = [question.topic.rival if is_taken(name) else name for name in names]
        # An autoscaler's settings have only today's to beat.
        by_point = {"consolidation": _CONSOLIDATION_RIVAL, "offeringScore": _BUYING_RIVALS[scaler]}
        points = {point for policy in request.schedulers for point in policy.points}
        names += [name for point, name in by_point.items() if point in points]
        reason = "each is a strong published policy of the same kind"
    if any(instances != 1 for instances in request.cluster_values("scheduler.instances")):
        # A shipped order of jobs needs to see all of them, so the run would be refused.
        names = [name for name in names if not _needs_all_jobs(name)]
    return [name for name in dict.fromkeys(names) if not is_taken(name)], reason


def _needs_all_jobs(rival: str) -> bool:
    if rival == DIKTYO:  # each scheduler can sort its own queue
        return False
    return any(orders_jobs(part, "rivals") for part in rival.split("+"))


def _shipped_policies(request: Request, question: Question) -> list[str]:
    if request.workload.has_node_groups:  # these replays are slow, and a spreading score cannot win
        scores = ["best-fit"]
    elif request.traits.is_running_today:
        scores = [PACKING, "best-fit"]
    elif question.topic is PLACEMENT:
        scores = ["free-memory", "best-fit", "DotProduct", "L2Norm"]
    else:
        scores = ["free-memory", "best-fit"]
    names = [DEFAULT, *scores, question.topic.rival, question.rival]
    if has_queue_policies(request, question):
        estimates, _ = choose_estimates(request)
        names += [name for name, policy in SURVEYED_QUEUE_POLICIES.items() if policy.estimates in (None, estimates)]
    return names


def _rivals_by_goal(policy: PolicyTraits, goal: Goal | None) -> list[str]:
    """Name the built-in policies with the same goal, the most similar first."""
    if goal is None or policy.sizing:
        return []
    if not (goal.delaying_rival and policy.orders_jobs):
        return [goal.rival]
    if policy.chooses_nodes:
        return [f"{goal.delaying_rival}+{goal.rival}", goal.rival]
    return [goal.delaying_rival, goal.rival]


def _rival_of(policy: PolicyTraits, request: Request, facts: Facts, question: Question, baseline: Baseline) -> str:
    """Name a rival that sizes pods, orders jobs, places pods or moves them, as the policy does."""
    if policy.sizing:
        taken = {name for other in request.policies.values() for name in other.sizing.get(REQUESTS, ())}
        return next((name for name in _SIZING_RIVALS if name not in taken), question.rival)
    if not (request.is_timed and policy.orders_jobs):
        return question.rival
    stopped = stops(request, facts)
    if question.topic.is_about_times:
        estimates, _ = choose_estimates(request)
        order = _ORDERING_RIVALS.get(estimates, "ShortestJobFirst+Backfill")
        if stopped.suspensions:
            order = _PREEMPTIVE_RIVAL
        return f"{order}+{question.rival}" if policy.chooses_nodes else order
    if not stopped.moves:
        return question.rival
    # Two movers without a score both get the baseline's. Otherwise the rival packs, which makes it strong.
    if policy.lacks_scores or baseline.scores == _PACKING_SCORES:
        return _MOVER
    return f"{PACKING}+{_MOVER}"


def _rival(request: Request, baseline: Baseline, name: str) -> tuple[str, dict[str, Any]]:
    """Return a rival's name as it is shown, and its completed keys."""
    names = name.split("+")
    fragment = fragment_of_names(names, request.given.folder, request.given.document.where(("rivals",)))
    fragment.pop("oracle", None)  # the replay has the estimates of all policies
    lacks_scores = "score" not in fragment and {DEFAULT, PACKING}.isdisjoint(names)
    if not lacks_scores:
        # A score that ignored the input's preferences would save nodes by that alone.
        preferences = frozenset[str]().union(*(preference_scores(given.trace) for given in request.traces))
        if (fair := with_preferences(fragment, preferences)) != fragment:
            name += WITH_PREFERENCES
            fragment = fair
    keys = {*fragment, REQUESTS} if name.removesuffix(WITH_PREFERENCES) in _SIZING_RIVALS else fragment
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

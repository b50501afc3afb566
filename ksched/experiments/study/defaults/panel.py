"""The panel: the built-in policies among which a replay finds the strongest rival.

Each study also has a *usual rival*, which needs no replay. It is the only one where the panel would cost too much.
docs/background/rivals.md has the measurements behind these.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple

from ksched.experiments.study.defaults.model import source_of_estimates
from ksched.experiments.study.defaults.question import stops
from ksched.experiments.study.facts import Fact, Facts
from ksched.experiments.study.request import StudyRequest
from ksched.question import (
    BY_CARBON,
    BY_DEADLINES,
    BY_PRICE,
    BY_RUN_TIMES,
    BY_WATTS,
    COST,
    FILL,
    OTHER,
    OUTAGES,
    OVERLOAD,
    PLACEMENT,
    PREFERENCES,
    SNAPSHOT,
    TOPICS,
    TRAFFIC,
    WAITS,
    WORKFLOW_COMPLETION,
    Question,
    Topic,
)
from ksched.runs.policies.names import DIKTYO

PACKING = "MostAllocated"


class Kind(Enum):
    """What a member decides. A delay or an order competes only with a policy that decides when jobs start."""

    DELAY = auto()
    SPECIALIST = auto()
    ORDER = auto()
    SCORE = auto()


class Member(NamedTuple):
    """A built-in policy.

    Attributes:
        needs: The condition under which it takes part, as :func:`_conditions` names it; "" for none.
        usual_for: The topics, metrics and conditions for which it is the usual rival, unless an earlier row is.
        shown_for: Those for which the report has it beside the usual rival, however it ranks.
    """

    name: str
    kind: Kind
    needs: str = ""
    usual_for: tuple[Topic | str, ...] = ()
    shown_for: tuple[Topic | str, ...] = ()


_TIMES = tuple(topic for topic in TOPICS.values() if topic.is_about_times)
_MONEY = (
    "cost",
    "cost_per_finished_pod",
    "cost_in_use",
    "cost_provisioned",
    "total_cost_in_use",
    "total_cost_provisioned",
)
PANEL = (
    Member("CarbonDelay", Kind.DELAY, BY_CARBON.input, BY_CARBON.metrics),
    Member("price-delay", Kind.DELAY, BY_PRICE.input, BY_PRICE.metrics),
    Member("CleanestNode", Kind.SPECIALIST, BY_CARBON.input, BY_CARBON.metrics),
    Member("cheapest-electricity", Kind.SPECIALIST, BY_PRICE.input, BY_PRICE.metrics),
    Member("PowerAware", Kind.SPECIALIST, BY_WATTS.input, BY_WATTS.metrics),
    Member("edf", Kind.SPECIALIST, BY_DEADLINES.input, BY_DEADLINES.metrics),
    Member("lp-rounding", Kind.SPECIALIST, "batch", ("makespan",)),
    Member("mct", Kind.SPECIALIST, BY_RUN_TIMES.input, BY_RUN_TIMES.metrics),
    Member("min-min", Kind.SPECIALIST, "batch"),
    Member("max-min", Kind.SPECIALIST, "batch"),
    Member("heft", Kind.SPECIALIST, "workflows", shown_for=("makespan", WORKFLOW_COMPLETION)),
    Member("cpop", Kind.SPECIALIST, "workflows"),
    Member("peft", Kind.SPECIALIST, "workflows"),
    Member("shortest-remaining-time", Kind.ORDER, "suspensions", _TIMES),
    Member("shortest-first+Backfill", Kind.ORDER, "requested estimates", _TIMES),
    Member("shortest-oracle+Backfill", Kind.ORDER, "run-time estimates", _TIMES),
    Member("ShortestJobFirst+Backfill", Kind.ORDER, "other estimates", _TIMES),
    Member("ShortestJobFirst", Kind.ORDER),
    Member("Fifo+Backfill", Kind.ORDER),
    Member("fcfs", Kind.ORDER),
    Member("FGD", Kind.SCORE, "filled GPUs", ("filled GPUs",)),
    Member("ExpectedWaste", Kind.SCORE, "filled GPUs"),
    Member("CheapestFit", Kind.SCORE, "prices", _MONEY),
    Member("LoadVariationRiskBalancing", Kind.SCORE, "overload", (OVERLOAD,)),
    Member("PodTopologySpread", Kind.SCORE, "outages", (OUTAGES,)),
    Member(DIKTYO, Kind.SCORE, "traffic", (TRAFFIC,)),
    Member(PACKING, Kind.SCORE, usual_for=(COST, "today's nodes"), shown_for=(PREFERENCES,)),
    Member("FirstFit", Kind.SCORE, usual_for=(PLACEMENT, PREFERENCES)),
    Member("best-fit", Kind.SCORE, usual_for=(WAITS, FILL, SNAPSHOT, OTHER)),
    Member("WorstFit", Kind.SCORE),
    Member("DotProduct", Kind.SCORE),
    Member("L2Norm", Kind.SCORE),
)


class Panel(NamedTuple):
    """The members that apply to a study.

    Attributes:
        usual: The usual rival of each kind that has one, the most specific first.
        of_topic: The usual score for the topic alone, whatever the workload has.
        shown: The further members that the report has in any case.
    """

    members: tuple[Member, ...]
    usual: dict[Kind, str]
    of_topic: str
    shown: tuple[str, ...]

    def usual_rivals(self, *, orders_jobs: bool, chooses_nodes: bool) -> list[str]:
        """List the usual rivals of a policy, the most similar first. One that also places pods gets a score too."""
        usual = dict(self.usual)
        for order, score in ((Kind.DELAY, Kind.SPECIALIST), (Kind.ORDER, Kind.SCORE)):
            if not orders_jobs:
                usual.pop(order, None)
            elif chooses_nodes and order in usual:
                usual[order] += f"+{usual[score]}"
        return [*usual.values(), self.of_topic]

    def names(self, *, with_orders: bool) -> list[str]:
        """List the members for a policy that orders jobs, or for one that does not."""
        return [one.name for one in self.members if with_orders or one.kind in (Kind.SPECIALIST, Kind.SCORE)]


def panel_of(request: StudyRequest, facts: Facts, question: Question) -> Panel:
    """Select the members whose input exists, and the usual rivals among them."""
    conditions = _conditions(request, facts, question)
    members = tuple(member for member in PANEL if not member.needs or member.needs in conditions)
    subjects = {question.topic, question.metric, *conditions}
    usual: dict[Kind, str] = {}
    for member in members:
        if subjects.intersection(member.usual_for):
            usual.setdefault(member.kind, member.name)
    of_topic = next(one.name for one in members if one.kind is Kind.SCORE and question.topic in one.usual_for)
    shown = tuple(member.name for member in members if subjects.intersection(member.shown_for))
    return Panel(members, usual, of_topic, shown)


def _conditions(request: StudyRequest, facts: Facts, question: Question) -> set[str]:
    """Name what a study has, and which members can use."""
    conditions = set(request.inputs)
    if question.topic in (OVERLOAD, OUTAGES, TRAFFIC):
        conditions.add(question.topic.name)
    estimates = source_of_estimates(request.traces[0])
    conditions.add(f"{estimates if estimates in ('requested', 'run-time') else 'other'} estimates")
    if any(policy.orders_jobs for policy in request.schedulers) and stops(request, facts).suspensions:
        conditions.add("suspensions")
    if BY_RUN_TIMES.input in conditions and facts.get(Fact.AT_ONCE, False):
        conditions.add("batch")
    if request.traits.workflow_metric and request.is_timed:
        conditions.add("workflows")
    if request.workload.filled == "gpu":
        conditions.add("filled GPUs")
    if request.workload.traits.has_prices:
        conditions.add("prices")
    if request.replays_usage:
        conditions.add("overload")
    if any(keys.keys() - {"round_trips"} for keys in request.cluster_values("traffic")):
        conditions.add("traffic")
    if request.traits.is_running_today and question.topic is PLACEMENT and question.metric not in _MONEY:
        conditions.add("today's nodes")
    return conditions

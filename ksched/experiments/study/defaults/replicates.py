"""The replicates or seeds on which a study tests a difference."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from ksched.common.nouns import rounded
from ksched.common.significance import fewest_replicates
from ksched.common.warning_record import WarningRecord
from ksched.experiments.file import SEED
from ksched.experiments.study.defaults.model import starts_as_recorded
from ksched.experiments.study.defaults.question import Asked, measures_a_saving, primary_metrics
from ksched.experiments.study.draft import Setting, Step
from ksched.experiments.study.facts import Barred, Fact, Facts, Purpose
from ksched.experiments.study.flags import advice
from ksched.experiments.study.given_trace import GivenTrace
from ksched.experiments.study.request import ONE_REPLAY, StudyRequest
from ksched.features.faults import node_failures
from ksched.question import BY_DEADLINES, MEAN_JCT, OUTAGES, TRAFFIC, WAITS, Question
from ksched.report.metrics.registry import Metric, has_shipped_code
from ksched.traces.replicates import PERIODS, RECORDED_SEED

DRAWS = 12
_SEEDS = 9
"""More than one test needs, since seeds often tie."""
_FEW_SEEDS = 3
"""Where no verdict is sought."""
_BUSY = 0.8
"""The offered load that the advice on a trace without waits aims at."""
_REASONS = {
    "cells": "the workload is large enough for separate clusters",
    "periods": "the periods of one replay can test waits and what follows from them",
    "separate_periods": "a placement outlasts its period, so each is replayed by itself",
    "draws": "each draw is another workload of the same kind",
    "rollouts": "each draw replaces the pods at other times, which are invented",
    "orders": "each seed draws a submission order, which all policies share",
    "ties": "a seed breaks ties between equally good nodes",
    "windows": "the trace can be neither cut into periods nor resampled",
}


class Needed(NamedTuple):
    """The fewest replicates that can give a verdict against any opponent; 0 if ksched does not choose them.

    Attributes:
        replicates: For all primary metrics.
        periods: For those that the periods of one replay may test.
    """

    replicates: int = 0
    periods: int = 0


def needed_replicates(request: StudyRequest, facts: Facts, question: Question) -> Needed:
    """Derive them from the tests that are corrected together: one for each part of each primary metric."""
    if request.is_one_replay or request.has_own_replicates:
        return Needed()
    tests = 0
    tests_on_periods = 0
    for text in primary_metrics(request, question):
        name, _, part = text.partition(".")
        metric = request.metrics.known[name]
        parts = 1 if part else _count_parts(request, facts, metric)
        tests += parts
        # A user's metric may turn out to be a mean over jobs.
        if metric.tested_by == "periods" or not has_shipped_code(metric):
            tests_on_periods += parts
    return Needed(fewest_replicates(max(tests, 1)), fewest_replicates(max(tests_on_periods, 1)))


def _count_parts(request: StudyRequest, facts: Facts, metric: Metric) -> int:
    if metric.parts is not None:
        return max(len(metric.parts), 1)
    if request.is_search:  # its goal is one number
        return 1
    return facts.get(Fact.PARTS, dict[str, int]()).get(metric.name, 1)


def warn_without_waits(request: StudyRequest, facts: Facts, question: Question, baseline: str) -> Iterator[Step]:
    """Warn if waits are in question, and there are none."""
    if not _tests_waits(request, question) or facts.open:
        return
    waits = facts.waits()
    if waits.share:
        return
    if not waits.any_started:  # the answer says why
        return
    remedy = "use fewer nodes (`ksched traces edit --nodes`)"
    # Without waits, a load above 1 only means that a few jobs arrive in much less time than they run.
    if 0 < waits.offered_load <= 1 and not request.traits.signals:
        factor = max(given.highest_load for given in request.traces) * max(_BUSY / waits.offered_load, 1.5)
        load = f"{rounded(factor, 2):g}"
        option = advice(request.given, f"--load {load}", f"edit: {{load: {load}}}")
        remedy = f"the offered load is {waits.offered_load:.0%}: try {option}"
    problem = f"no job waits under {baseline or 'the baseline'}, so no policy can start one sooner"
    yield WarningRecord("no-waits", f"{problem}; {remedy}, or a workload such as philly-large")


def draws_order(request: StudyRequest, given: GivenTrace) -> bool:
    """Return whether each seed draws the order of a trace's workloads, so that no single order decides the result."""
    if not given.has_open_order:
        return False
    if "recorded" in given.values("replay.start") or starts_as_recorded(given):
        return False
    return bool(given.order_draws) or not request.is_one_replay


def choose_placed_again(request: StudyRequest, asked: Asked) -> Iterator[Step]:
    """Add the replays from an empty cluster to a saving."""
    if request.rolls_out_requests:  # that places the pods again already
        return
    if measures_a_saving(request, asked) and not request.is_search and "placed_again" not in request.keys:
        yield Setting("placed_again", True, "a saving grows as running pods are replaced")


def read_replicates(request: StudyRequest, shuffled: Sequence[GivenTrace]) -> Iterator[Step]:
    """Spell out the replicates that the user asked for. Each seed draws the submission order of ``shuffled``."""
    for given in shuffled:
        if not given.values("replay.order"):
            reason = "the input has no arrival times; `given` keeps its order"
            yield Setting("trace.replay.order", "shuffle", reason, of=given.name)
    for given in request.traces:
        if given.values("replicates") == [ONE_REPLAY]:
            # The cells of a named workload stay, since they set the size of its cluster.
            yield Setting("trace.replicates", given.own_cells if given.is_timed else None, None, of=given.name)
    yield from _draws_as_seeds(request, shuffled)


def choose_replicates(
    request: StudyRequest, facts: Facts, question: Question, shuffled: Sequence[GivenTrace], needed: int
) -> Iterator[Step]:
    """Choose at least the ``needed`` replicates, unless no verdict is sought.

    Choose by what the first replays show, and never by a p-value: a second test would add false verdicts.
    """
    if request.has_stated_replicates:
        return
    if request.has_seeds:  # they break ties, or select the cells of a named workload
        for given in request.traces:
            if given.own_cells:
                yield Setting("trace.replicates", given.own_cells, _REASONS["cells"], of=given.name)
        return

    # Draws of a recorded trace would only give the error of one replay's value, with its one set of failures.
    if _is_about_failures(request, question) and _draws_failures(request):
        yield _first_seeds(max(DRAWS, needed), "each seed draws other failures, which all policies meet")
        return
    if request.rolls_out_requests:
        effect = _REASONS["orders" if shuffled else "ties"]
        yield _first_seeds(max(fewest_replicates(), needed), f"one rollout is judged, and {effect}")
        return

    if _is_mean_over_jobs(request, facts, question):
        question = question._replace(replicates="periods")
    # Periods cover the whole trace, so none could be added for more precision.
    method = "draws" if request.purpose is Purpose.PRECISION else question.replicates
    if _depends_on_failures(request, question):  # most periods would have none
        method = "draws"
    replicates = None
    if request.is_timed and request.purpose is not Purpose.TABLES:
        replicates = _shared_replicates(request, method)
    # The periods of one replay would all have the same order.
    if replicates is None or (shuffled and "periods" in replicates):
        yield _seeds(request, question, needed, draws_orders=bool(shuffled))
        return
    if method == "periods" and (obstacle := _obstacle_to_periods(request, facts, replicates)):
        draws = _shared_replicates(request, "draws")
        consequence = "It cannot be resampled either"
        if draws is not None and _is_resampled(request, draws):
            option = advice(request.given, "--draws 0", "replicates: {draws: 0}")
            consequence = f"The significance test resamples it instead, which {option} skips"
            replicates = draws
        yield WarningRecord("no-periods", f"{obstacle}. {consequence}")

    kind = next(iter(replicates))
    is_resampled = _is_resampled(request, replicates)
    # Cells set the size of the cluster, windows give no verdict, and resampled draws have no smallest p-value.
    if kind not in ("cells", "windows") and not is_resampled:
        replicates = replicates | {kind: max(replicates[kind], needed)}
    varied = "rollouts" if all(given.has_rollouts for given in request.traces) else kind
    yield Setting("trace.replicates", replicates, _REASONS[varied])
    if request.is_search and (is_resampled or kind == "separate_periods"):
        yield Setting("axes.seed", [RECORDED_SEED], "the trace itself gives the value")
    elif is_resampled and _tests_waits(request, question) and not _anyone_waits(facts):
        yield Setting("axes.seed", [RECORDED_SEED], "no job waits, so only the trace itself is replayed")


def stop_after_first_replays(request: StudyRequest, chosen: Iterable[Step], barred: Barred) -> Iterator[Step]:
    """Keep only the ``chosen`` replicates that have been replayed already, and those that the user asked for."""
    for step in chosen:
        if isinstance(step, Setting) and step.key == "trace.replicates":
            yield step
    if not request.has_own_replicates:
        yield Setting("axes.seed", sorted(map(int, barred.seeds)), "no further replay could give a verdict")
    for reason in barred.reasons:
        yield f"no replicates or rivals are added, since {reason}"


def _is_mean_over_jobs(request: StudyRequest, facts: Facts, question: Question) -> bool:
    """Return whether the user's metric has a value for each job. Only a call of it can tell."""
    metric = request.metrics.known.get(question.metric)
    if metric is None or has_shipped_code(metric) or metric.tested_by != "draws":
        return False
    return request.is_timed and not request.is_search and facts.get(Fact.JOB_MEAN, False)


def _is_about_failures(request: StudyRequest, question: Question) -> bool:
    if question.topic is OUTAGES:
        return True
    return question.metric == MEAN_JCT and (_has_failures(request) or _draws_failures(request))


def _depends_on_failures(request: StudyRequest, question: Question) -> bool:
    if question.metric in BY_DEADLINES.metrics:
        return _has_failures(request) or _draws_failures(request)
    return _is_about_failures(request, question)


def _draws_as_seeds(request: StudyRequest, shuffled: Sequence[GivenTrace]) -> Iterator[Step]:
    """Turn the draws of traces without arrival times, which have no days to resample, into as many orders."""
    drawn = [given for given in shuffled if given.order_draws]
    for given in drawn:
        yield Setting("trace.replicates", None, None, of=given.name)
    if drawn and not request.has_seeds:
        yield Setting("axes.seed", [seed.value for seed in request.given.axes[SEED].values], _REASONS["orders"])


def _has_failures(request: StudyRequest) -> bool:
    return any(node_failures(cluster, "schedule") for cluster in request.workload.clusters)


def _draws_failures(request: StudyRequest) -> bool:
    clusters = request.workload.clusters
    scheduled = [target for cluster in clusters for target in node_failures(cluster, "schedule")]
    return any(node_failures(cluster, "rates") for cluster in clusters) or any(one.get("share") for one in scheduled)


def _obstacle_to_periods(request: StudyRequest, facts: Facts, replicates: dict[str, Any]) -> str:
    """Say why periods cannot test the primary metric of a study; "" if they can, or need not."""
    if request.is_search:
        return ""
    if not _anyone_waits(facts) or facts.open_before_panel:
        return ""
    if "periods" in replicates:
        return facts.get(Fact.PERIODS, "")
    if _is_resampled(request, replicates):
        return f"the trace is too short for periods: it has fewer than {PERIODS['periods'].fewest_jobs} jobs"
    return ""


def _shared_replicates(request: StudyRequest, method: str) -> dict[str, Any] | None:
    """Return replicates that suit all traces, which share their seeds."""
    for tried in (method, "draws", "windows"):
        first, *others = [given.suggest_replicates(DRAWS, tried) for given in request.traces]
        if all(other == first for other in others):
            return first
        if all(list(one or ()) == ["draws"] for one in (first, *others)):  # some need fewer
            return {"draws": DRAWS}
    return None


def _is_resampled(request: StudyRequest, replicates: dict[str, Any]) -> bool:
    if "resample" in replicates:
        return True
    return "draws" in replicates and not any(given.is_generated or given.has_rollouts for given in request.traces)


def _tests_waits(request: StudyRequest, question: Question) -> bool:
    if _is_about_failures(request, question):  # repeated work delays a job even if it never waits
        return False
    if question.goal is not None or (question.metric == MEAN_JCT and request.workload.changes_run_times):
        return False  # so does a slow node
    return request.is_timed and question.topic is WAITS and not request.is_search


def _anyone_waits(facts: Facts) -> bool:
    return bool(facts.waits().share or facts.get(Fact.OTHERS_WAIT, True))


def _seeds(request: StudyRequest, question: Question, needed: int, *, draws_orders: bool) -> Setting:
    modes = {given.mode for given in request.traces}
    reason = _REASONS["orders" if draws_orders else "ties"]
    # A survey of a snapshot only shows the range of the built-in policies.
    tests_snapshot = question.topic is TRAFFIC or (draws_orders and not request.is_survey)
    if request.purpose is Purpose.TABLES or (modes == {"snapshot"} and not tests_snapshot):
        count = _FEW_SEEDS
    elif modes == {"inflate"}:
        count = max(fewest_replicates(), needed)
        reason = "a seed draws the order of the pods, and fewer could give no verdict"
    else:
        count = max(_SEEDS, needed)
    return _first_seeds(count, reason)


def _first_seeds(count: int, reason: str) -> Setting:
    return Setting("axes.seed", list(range(1, count + 1)), reason)

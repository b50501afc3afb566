"""The definition of less work, and its effect on verdicts, leaders and ranks."""

from __future__ import annotations

import pyarrow as pa
import pytest

from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.judge import less_work
from ksched.report.analysis.limits import Tolerance
from ksched.report.analysis.work import Work, work_of
from ksched.report.answer.leaders import ranks
from ksched.report.metrics.registry import all_metrics
from tests.unit.report.answers import finding

from .fabricated import small_run
from .invented import invented

NEVER = {"t_scheduled_us": None, "node": None, "outcome": "unschedulable"}
KILLED = {"t_deleted_us": 900, "outcome": "preempted"}
SMALL, HUGE, RUNNING, SERVICE = {"t_finished_us": 1}, {"t_finished_us": 1000}, {}, {"t_deleted_us": 1000}
SOON, LATE, VERY_LATE = ({"t_scheduled_us": time} for time in (40, 100, 900))
NO_SMALL, NO_HUGE, LATE_HUGE = NEVER | {"run_us": 1}, NEVER | {"run_us": 1000}, LATE | {"run_us": 1000}
WAIT = MetricColumn("pending_mean", "", "")


def shortfall(own, other, metric=""):
    return less_work(own, other, all_metrics().get(metric), Tolerance(0))


def run_of(pods, end_us, timed):
    """Build a run. A pod that did not finish is of a service, unless it states its run time as ``run_us``."""
    rows = [{name: value for name, value in pod.items() if name != "run_us"} for pod in pods]
    run = small_run(rows, [{"gpu_count": 4}], end_us=end_us, timed=timed)
    stated_s = {f"w{number}": pod["run_us"] / 1e6 for number, pod in enumerate(pods) if "run_us" in pod}
    accounts = {name: table.to_pandas() for name, table in run.run._derive_accounts().items()}
    replicas = accounts["replicas"]
    replicas["nominal_s"] = replicas["job"].astype(str).map(stated_s).astype(float).fillna(replicas["nominal_s"])
    if stated_s:
        tables = {name: pa.table(frame) for name, frame in accounts.items()}
        run.run.tables.update(tables)
        run.run.counts.update({name: len(table) for name, table in tables.items()})
    return run


def behind(a, b, *, timed=True, ends=(1000, 1000)) -> str:
    runs = (run_of(pods, end, timed) for pods, end in zip((a, b), ends, strict=True))
    work = dict(zip("ab", map(work_of, runs), strict=True))
    return "".join(one for one, other in ("ab", "ba") if shortfall(work[one], work[other]))


TIMED = {
    "all complete, at other times": ([SMALL, HUGE], [LATE | {"t_finished_us": 150}, HUGE], ""),
    "different traces, all complete": ([SMALL], [SMALL, HUGE], ""),
    "no jobs": ([], [], ""),
    "a huge job refused for a small one": ([NO_HUGE, SMALL], [HUGE, NO_SMALL], "a"),
    "one of many small jobs refused": ([NEVER, *[HUGE] * 200], [SMALL, *[HUGE] * 200], "a"),
    "a huge job against two small ones": ([NO_HUGE, SMALL, SMALL], [HUGE, NO_SMALL, NO_SMALL], "ab"),
    "a service never starts": ([NEVER], [RUNNING], "a"),
    "a service is killed": ([KILLED], [SERVICE], "a"),
    "its replacement never starts": ([KILLED, NEVER | {"workload": "w0", "t_create_us": 900}], [RUNNING], "a"),
    "services start a little later": ([SERVICE | SOON, SOON], [SERVICE, RUNNING], ""),
    "a service misses a tenth of its life": ([SERVICE | LATE, HUGE], [SERVICE, HUGE], "a"),
    "a service starts just before the horizon": ([VERY_LATE, HUGE], [RUNNING, HUGE], "a"),
    "a service misses most of its life": ([SERVICE | VERY_LATE], [SERVICE], "a"),
    "work is left at the horizon": ([LATE_HUGE], [HUGE], "a"),
    "one of many jobs just misses the horizon": ([LATE_HUGE, *[HUGE] * 200], [HUGE] * 201, ""),
    "one of many is killed before the horizon": ([LATE, KILLED, *[HUGE] * 300], [HUGE] * 302, "a"),
}


@pytest.mark.sample(5)
@pytest.mark.parametrize(("a", "b", "expected"), TIMED.values(), ids=TIMED)
@pytest.mark.slow
def test_less_work_in_timed_replays(a, b, expected):
    assert behind(a, b) == expected


@pytest.mark.parametrize(
    ("metric", "own", "measure"),
    [
        ("completed_jobs", Work(0.8, 0.3), None),
        ("deadline_misses", Work(0.8, 0.3), None),
        ("deadline_misses", Work(0.4, 0.3), "jobs"),  # the refused jobs may have no deadline
        ("scheduled_pods", Work(0.8, 0.3, lost=0.1), "survivors"),
        ("lost_jobs", Work(0.8, 0.3), "work"),
        ("job_wait_mean", Work(0.8, 0.3), "work"),
    ],
)
def test_only_a_count_of_jobs_allows_a_smaller_volume(metric, own, measure):
    gap = shortfall(own, Work(0.5, 0.7), metric)
    assert (gap and gap.measure) == measure


def test_ending_sooner_beside_a_service_is_not_less_work():
    assert behind([RUNNING, SMALL], [RUNNING, VERY_LATE | {"t_finished_us": 901}], ends=(1, 901)) == ""


@pytest.mark.slow
def test_without_times_gpus_count_before_pods():
    one, four = {"gpu_milli": 1000}, {"gpu_milli": 4000}
    assert behind([one, one, four | NEVER], [one | NEVER, one | NEVER, four], timed=False) == "a"
    assert behind([four, one | NEVER, NEVER], [four, one | NEVER, RUNNING], timed=False) == "a"


def waits(**means: float) -> dict:
    return {policy: {"pending_mean": [mean * (1 + i / 100) for i in range(6)]} for policy, mean in means.items()}


@pytest.mark.slow
def test_a_gain_from_less_work_is_incomparable_in_either_direction():
    found = invented(waits(base=100, lazy=1, good=50), work={"lazy": Work(0.5, 0.5)})
    assert list(found.frame["verdict"]) == ["incomparable", "better"]
    assert found.answer.policies == ["good"] and [bar.policy for bar in found.answer.bars] == ["lazy"]
    found = invented(waits(lazy=1, good=50), work={"lazy": Work(0.5, 0.5)})
    assert list(found.frame["verdict"]) == ["incomparable"]
    assert "cannot be compared" in finding(found)


def test_nobody_leads_if_each_did_less_than_the_other():
    found = invented(waits(a=100, b=1), work={"a": Work(0.5, 0.9), "b": Work(0.9, 0.5)})
    assert not found.answer.is_baseline_best and [bar.policy for bar in found.answer.bars] == ["a", "b"]
    assert "cannot be compared" in finding(found)


@pytest.mark.slow
def test_less_work_ranks_last():
    found = invented({name: waits(base=100, lazy=1, good=50) for name in "abcde"}, work={"lazy": Work(0.5, 0.5)})
    assert list(ranks(found, WAIT).policies) == ["good", "base", "lazy"]
    assert found.answer.policies == ["good"]


def test_a_horizon_excuses_neither_lost_nor_refused_jobs():
    def behind(**work):
        gap = shortfall(Work(volume=0.5, cut_off=True, **work), Work(0.5, 0.5, cut_off=True))
        return gap and gap.measure

    assert behind(jobs=0.499) is None
    assert behind(jobs=0.499, unstarted=0.001) == "jobs"
    assert behind(jobs=0.5, lost=0.4) == "survivors"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("means", "work", "sentence"),
    [
        (
            {"mine": 50, "other": 46},
            {"other": Work(0.5, 0.5)},
            "other did less work than mine",
        ),
        (
            {"mine": 46, "other": 50},
            {"base": Work(0.5, 0.5), "mine": Work(0.5, 0.5)},
            "it did less work than other",
        ),
    ],
)
def test_an_incomparable_rival_gets_a_reason_and_no_change(means, work, sentence):
    text = str(invented(waits(base=100, **means), work=work, focus=["mine"]).answer)
    assert (
        text.splitlines()[1].startswith("mine cannot be compared with other in mean wait per pod") and sentence in text
    )
    assert "8%" not in text and "8.0%" not in text and "8.7%" not in text

"""Small rules of the report, each with a case that differs from the others in one fact."""

from types import SimpleNamespace

import pandas as pd
import pytest

from ksched.common.readings import ColumnReading, Reading
from ksched.report.analysis.collection import _overlap
from ksched.report.analysis.diagnosis import WorkloadProfile, workload_profile
from ksched.report.analysis.primary import chosen_metrics
from ksched.report.analysis.work import Work
from ksched.report.answer.service_sentences import _LOSSES, no_loss
from ksched.report.answer.validity import _unused_options
from ksched.report.data.column_arrays import ColumnArrays
from ksched.report.data.queueing import has_changed_jobs
from ksched.report.data.results import find_replicas
from ksched.report.data.weighed_nodes import has_prices
from ksched.report.metrics.outcomes import makespan
from ksched.report.page.files import figure_anchor
from ksched.report.page.html import _reading_table
from ksched.report.page.overview import _load
from ksched.report.page.tables import OTHER_PODS_LEGEND, legends

from .fabricated import small_run
from .invented import invented

S = 1_000_000
WAIT = "job_wait_mean"
BASE = [100, 110, 120, 130, 140, 150, 160, 170]
WORSE = [2 * value for value in BASE]


def ran(*times_s):
    """Build a run of pods that are each given as (submission, start, end)."""
    names = ("t_create_us", "t_scheduled_us", "t_finished_us")
    pods = [{name: time * S for name, time in zip(names, times, strict=True)} for times in times_s]
    return small_run([pod | {"outcome": "finished"} for pod in pods], end_us=100 * S)


def test_the_makespan_begins_with_the_first_submission():
    assert makespan(ran((10, 10, 50), (20, 20, 30))) == {"": 40}


def test_a_replica_counts_as_retimed_once_if_it_differs_or_only_one_run_has_it():
    one = ran((0, 0, 5), (0, 1, 6), (0, 2, 7), (0, 3, 8))
    other = ran((0, 0, 5), (0, 2, 7), (0, 2, 7))
    assert _overlap(("w", "1", "p"), one, other)["retimed"] == 2


def test_a_service_offers_load_from_its_arrival_to_the_last_one():
    """One of four cores is taken for all 40 s of the arrivals, and another for 10 s."""
    pods = [{"t_create_us": time * S, "t_scheduled_us": time * S} for time in (10, 40, 50)]
    assert workload_profile(small_run(pods, end_us=100 * S)).load["cpu"] == pytest.approx((40 + 10) / 40 / 4)


def test_replicas_are_found_by_workload_and_number():
    replicas = pd.DataFrame({"workload": ["a", "b", "a"], "replica": [0, 0, 1]})
    rows = pd.DataFrame({"workload": ["a", "b", "b", "unknown", "unknown", "a"], "replica": [1, 0, 1, 0, 1, 0]})
    assert find_replicas(ColumnArrays(rows), ColumnArrays(replicas)).tolist() == [2, 1, -1, -1, -1, 0]


@pytest.mark.parametrize(
    ("action", "plugin", "counts"), [("suspend", "Mine", True), ("suspend", "Kueue", False), ("wait", "Mine", False)]
)
def test_only_a_policys_own_interruption_changes_a_job(action, plugin, counts):
    events = {"action": ["start", action], "plugin": ["Mine", plugin]}
    assert has_changed_jobs(small_run([{}], end_us=S, job_events=events)) == counts


@pytest.mark.parametrize("prices", [[0.0, 0.0], [0.0, 1.0]])
def test_one_node_with_a_price_is_enough(prices):
    nodes = [{"node": name, "price": price} for name, price in zip("ab", prices, strict=True)]
    assert has_prices(small_run([{}], nodes, end_us=S)) == any(prices)


@pytest.mark.parametrize("last", [0, 0.1])
def test_a_loss_is_denied_only_if_every_risk_is_zero(last):
    risks = dict.fromkeys(_LOSSES, 0) | {list(_LOSSES)[-1]: last}
    assert no_loss(risks, "default", has_rollout=False).startswith("no service loses") == (last == 0)


@pytest.mark.parametrize(("keys", "chosen"), [([], ()), (["baseline"], ()), (["baseline", "primary"], ("a",))])
def test_metrics_count_as_chosen_only_if_the_plan_lists_that_choice(keys, chosen):
    plan = {"choices": [{"key": key} for key in keys], "asks": ["b"]}
    assert chosen_metrics(SimpleNamespace(plan=plan, experiment={"primary": ["a"]})) == chosen


@pytest.mark.parametrize("second", ["no pod was slowed", ""])
def test_an_option_is_unused_only_if_no_run_used_it(second):
    runs = [SimpleNamespace(facts={"unused_options": {"run_time": reason}}) for reason in ("no pod was slowed", second)]
    assert len(_unused_options(SimpleNamespace(finished=runs))) == bool(second)


@pytest.mark.parametrize(("workloads", "own", "anchor"), [("a", "a", "f"), ("ab", "", "f"), ("ab", "b", "02-b/f")])
def test_a_figure_is_named_after_its_workload_only_among_several(workloads, own, anchor):
    assert figure_anchor(SimpleNamespace(workloads=list(workloads)), own, SimpleNamespace(name="f")) == anchor


@pytest.mark.parametrize("option", ["", "run"])
def test_one_assumed_unit_is_explained(option):
    stated = ColumnReading(header="h", meaning="m", values=("1",), unit="s")
    columns = (stated, stated.model_copy(update={"is_unit_assumed": bool(option), "option": option}))
    assert ("assumed unit" in _reading_table(Reading(name="jobs.csv", columns=columns)).title) == bool(option)


@pytest.mark.parametrize(
    ("span_s", "is_batch", "term"), [(9, False, "Offered load"), (9, True, "Demand"), (0, False, "Demand")]
)
def test_only_a_stream_of_arrivals_has_an_offered_load(span_s, is_batch, term):
    batch = WorkloadProfile(1, 1, 1, 0, {"cpu": 0.5}, 0, None, True)
    assert term in _load([batch, batch._replace(span_s=span_s, is_batch=is_batch)], "default")


def test_one_value_over_fewer_replicates_needs_its_legend():
    values = {"default": {WAIT: BASE, "makespan": BASE}, "mine": {WAIT: WORSE, "makespan": WORSE[:4]}}
    assert OTHER_PODS_LEGEND in legends(invented(values))


def test_one_reason_for_incomparable_changes_is_given_once_for_all_its_policies():
    names = [f"p{number}" for number in range(5)]
    values = {"default": {WAIT: WORSE}} | {name: {WAIT: BASE} for name in names}
    (legend,) = legends(invented(values, work=dict.fromkeys(names, Work(0.5, 0.5))))
    assert legend.count("less work") == 1 and all(name in legend for name in names)

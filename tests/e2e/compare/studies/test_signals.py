"""What policies see of signals and their forecasts, on schedules small enough to compute by hand."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 4, "zone": ["north", "south"], "idle_watts": 0, "max_watts": 4000})
HOUR_S = 3600
EXACT = {"estimates": "run-time"}


def hourly(**columns):
    signals = pd.DataFrame(columns)
    return signals.assign(time_s=HOUR_S * signals.index)


def replay(policy, signals, *, submit_s=(0,), run_s=600, nodes=NODES, deadline_s=None, **keys):
    jobs = pd.DataFrame({"submit_s": submit_s, "run_s": run_s, "cpu": 1})
    if deadline_s is not None:
        jobs["deadline_s"] = deadline_s
    return ksched.evaluate({"mine": policy}, jobs, nodes=nodes, signals=signals, **keys)


def starts_s(result):
    return (result.table("pods")["t_scheduled_us"] / 1e6).tolist()


def delay(**args):
    return {"plugins": ["CarbonDelay"], "args": {"CarbonDelay": args}}


class CleanEnough:
    name = "CleanEnough"
    node_local = True

    def filter(self, cycle, pod, nodes):
        return nodes.signal("carbon") < 200


class HoldWhileDirty:
    name = "HoldWhileDirty"

    def plan_jobs(self, plan, jobs, nodes):
        if nodes.signal("carbon").min() < 200:
            plan.fill(np.arange(len(jobs)))


class RecordsForecasts:
    name = "RecordsForecasts"
    seen = None

    def score(self, cycle, pod, nodes):
        self.seen.append(nodes.forecast("carbon", np.inf))
        return np.zeros(len(nodes))


def forecasts(monkeypatch, carbon, **keys):
    """Return the forecasts that a score gets at 0 s and at 90 minutes."""
    monkeypatch.setattr(RecordsForecasts, "seen", [])
    replay(RecordsForecasts, hourly(carbon=carbon), submit_s=[0, 5400], isolate=False, **keys)
    return RecordsForecasts.seen


def test_a_cached_score_does_not_outlive_a_change():
    # Nothing happens on "b" before the last job, so only the signal can invalidate its score.
    signals = hourly(**{"north carbon": [200, 200], "south carbon": [300, 100]})
    result = replay("CleanestNode", signals, submit_s=[0, 10, 3599, 3600])
    assert result.table("pods")["node"].tolist() == ["a", "a", "a", "b"]


@pytest.mark.parametrize(("pue", "node"), [(1.4, "a"), (1.6, "b")])
def test_the_cleanest_node_is_weighted_by_its_pue(pue, node):
    signals = hourly(**{"north carbon": [200, 200], "south carbon": [300, 300]})
    result = replay("CleanestNode", signals, nodes=NODES.assign(pue=[pue, 1]))
    assert result.table("pods")["node"].tolist() == [node]


@pytest.mark.parametrize("policy", [CleanEnough, HoldWhileDirty])
def test_a_change_retries_a_waiting_pod_and_calls_a_job_policy(policy):
    # The clean step begins between two periodic retries of unschedulable pods.
    signals = pd.DataFrame({"time_s": [0, 3600, 7210, 10800], "carbon": [300, 250, 100, 300]})
    assert starts_s(replay(policy, signals)) == [7210]


def test_a_pod_that_waits_beyond_the_end_of_a_signal_stops_the_run():
    with pytest.raises(InputError, match=r'"carbon" covers 0 s to 7,200 s, but is read at 7,200 s'):
        replay(CleanEnough, hourly(carbon=[300, 250]))


def test_an_exact_forecast_runs_from_now_to_the_end_of_the_signal(monkeypatch):
    _, later = forecasts(monkeypatch, [300, 250, 100, 400])
    assert later.times_s.tolist() == [5400, 7200, 10800, 14400]
    assert later.values.tolist() == [[250, 100, 400]] * 2


def test_a_noisy_forecast_is_repeatable_and_has_the_given_error(monkeypatch):
    carbon = [200] * 1000
    first, later = forecasts(monkeypatch, carbon, forecast={"error": 0.1})
    repeated, _ = forecasts(monkeypatch, carbon, forecast={"error": 0.1})
    assert first.mean.tolist() == repeated.mean.tolist()
    assert first.mean[0] == later.mean[0] == 200  # the present is known
    assert first.mean[2:].tolist() == later.mean[1:].tolist()  # asking again reveals nothing
    assert first.mean.std() == pytest.approx(20, rel=0.1)


@pytest.mark.parametrize(
    ("keys", "text"),
    [({}, "read the exact future of a signal"), ({"forecast": {"error": 0.05}}, "a signal with the errors")],
)
def test_the_summary_names_the_foresight(keys, text):
    jobs = pd.DataFrame({"submit_s": [0], "run_s": 600, "cpu": 1})
    signals = hourly(carbon=[300, 100] * 6)
    result = ksched.evaluate(["default", "CarbonDelay"], jobs, nodes=NODES, signals=signals, replay=EXACT, **keys)
    assert text in str(result.answer)


@pytest.mark.parametrize(("interrupts", "hours", "grams"), [(False, [3], 300 + 50), (True, [1, 4], 100 + 50)])
def test_a_job_of_one_kilowatt_takes_the_two_cleanest_hours(interrupts, hours, grams):
    signals = hourly(carbon=[500, 100, 400, 300, 50, 10])
    job = {"run_s": 2 * HOUR_S, "deadline_s": 5 * HOUR_S}
    result = replay(
        delay(interrupts=interrupts), signals, **job, replay=EXACT, on_preemption="resume", defaults="fixed"
    )
    assert starts_s(result) == [hour * HOUR_S for hour in hours]
    assert result.summary(["job_carbon"]).iloc[0, 0] == pytest.approx(grams / 1000)


def test_an_interrupted_job_leaves_time_for_the_overhead_of_resuming():
    signals = hourly(carbon=[500, 100, 400, 300, 50, 10])
    job = {"run_s": 2 * HOUR_S, "deadline_s": 5 * HOUR_S}
    result = replay(delay(interrupts=True), signals, **job, replay=EXACT, job_overheads={"suspend": "60s"})
    assert starts_s(result) == [HOUR_S, 4 * HOUR_S - 60]
    assert result.table("jobs")["jct_s"].tolist() == [5 * HOUR_S]


def compared(policy, **keys):
    jobs = pd.DataFrame({"submit_s": [0], "run_s": 600, "cpu": 1})
    return ksched.evaluate({"default": {}, "mine": policy}, jobs, nodes=NODES, replay=EXACT, **keys)


def day(hour):
    """Return the values of a day on which one hour is the best."""
    return [100 if other == hour else 500 for other in range(24)]


@pytest.mark.parametrize(
    ("policy", "signals", "energy"),
    [
        ("CarbonDelay", None, {"carbon": day(3)}),
        ("CarbonDelay", hourly(carbon=day(5)), {"carbon": day(3)}),
        ("CarbonDelay", hourly(price=day(3)), {}),
        ("CarbonDelay", hourly(price=day(5)), {"carbon": day(3)}),
        ("price-delay", hourly(carbon=day(5)), {"price": day(3)}),
        (HoldWhileDirty, hourly(carbon=day(5)), {"carbon": day(3)}),
    ],
)
def test_a_policy_plans_by_the_data_that_judges_it(policy, signals, energy):
    result = replay(policy, signals, run_s=HOUR_S, energy=energy, replay=EXACT)
    assert starts_s(result) == [3 * HOUR_S]


def test_a_plan_by_other_data_is_named():
    answer = compared(delay(intensity=day(5)), signals=hourly(carbon=day(3))).answer
    assert "plans by its argument intensity" in str(answer)


@pytest.mark.parametrize(("signals", "remedy"), [(None, "--signals FILE"), (hourly(wind=day(3)), "--arg signal=wind")])
def test_a_delay_without_a_signal_is_refused(signals, remedy):
    with pytest.raises(ksched.errors.KschedError, match=remedy):
        replay("CarbonDelay", signals)


@pytest.mark.parametrize("args", [{}, {"intensity": day(3)}])
def test_the_hours_of_a_day_follow_daylight_saving(args):
    jobs = pd.DataFrame({"submit": ["2026-03-27 01:00", "2026-03-30 01:00"], "run_s": HOUR_S, "cpu": 1})
    keys = {"timezone": "Europe/Berlin", "energy": {"carbon": day(3)}, "replay": EXACT}
    result = ksched.evaluate({"mine": delay(**args)}, jobs, nodes=NODES, **keys)
    assert starts_s(result) == [2 * HOUR_S, (2 + 71) * HOUR_S]
    assert result.summary(["job_carbon"]).iloc[0, 0] == pytest.approx(0.2)


def test_an_overhead_of_one_replaces_the_pue_for_the_policy_and_the_metric():
    signals = hourly(**{"north carbon": [200, 200], "south carbon": [300, 300]})
    result = replay("CleanestNode", signals, run_s=HOUR_S, nodes=NODES.assign(pue=[1.6, 1]), energy={"overhead": 1})
    assert result.table("pods")["node"].tolist() == ["a"]
    assert result.summary(["job_energy"]).iloc[0, 0] == pytest.approx(1)


def test_power_aware_decides_by_the_first_matching_pattern_of_the_experiment():
    result = replay("PowerAware", None, energy={"machines": {"b": [0, 10], "*": [0, 900]}})
    assert result.table("pods")["node"].tolist() == ["b"]


def test_another_curve_repeats_only_the_runs_that_can_read_it():
    early, late = (set(compared(delay(), energy={"carbon": day(hour)}).results.runs["run_id"]) for hour in (3, 5))
    assert (len(early & late), len(early - late)) == (1, 1)


class AlmostInRange:
    name = "AlmostInRange"

    def score(self, cycle, pod, nodes):
        return np.where(nodes.signal("carbon") < 250, np.nextafter(100, 101), -1e-14)


def test_a_score_may_leave_its_range_by_a_rounding_error():
    signals = hourly(**{"north carbon": [300, 300], "south carbon": [200, 200]})
    assert replay(AlmostInRange, signals).table("pods")["node"].tolist() == ["b"]

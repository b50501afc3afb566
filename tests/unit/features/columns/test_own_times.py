"""Plugins, models and metrics read any column of a job table, with its times on the run's clock."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.report import metric
from ksched.traces import from_jobs
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.own_columns import columns_of, origin_s, own_columns, replayed_columns, undeclared_times
from ksched.traces.replicates import cut_window
from ksched.traces.times import first_submission

NODES = [{"cpu": 100}]
DAY = pd.Timestamp("2026-03-02")


def table(zero=1000, count=30, gap=3600):
    """Each job's data arrives a different number of seconds after it."""
    submit = zero + gap * np.arange(count)
    lag = 10 + np.arange(count)
    names = [f"j{n}" for n in range(count)]
    return pd.DataFrame({"job": names, "submit": submit, "run": 5000, "cpu": 1, "lag": lag, "data_at": submit + lag})


def dated(jobs):
    return jobs.assign(**{name: DAY + pd.to_timedelta(jobs[name], "s") for name in ("submit", "data_at")})


def lags(trace, header="data_at"):
    submit_s = (trace.pods["t_submit"].to_numpy() - first_submission(trace)) / 1e6
    return replayed_columns(trace)[header].to_numpy() - submit_s


FORMS = {
    "seconds": lambda jobs: from_jobs(jobs, NODES, units={"data_at": "time"}),
    "the unit of the submissions": lambda jobs: from_jobs(
        jobs.assign(submit=jobs["submit"] * 1000, data_at=jobs["data_at"] * 1000),
        NODES,
        units={"submit": "ms", "Data_At": "Time"},
    ),
    "timestamps": lambda jobs: from_jobs(dated(jobs), NODES),
    "text": lambda jobs: from_jobs(dated(jobs).astype({"submit": str, "data_at": str}), NODES, timezone="Asia/Tokyo"),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("edit", [{}, {"load": 3}, {"draw": 1}, {"sample": "50%"}, {"where": "submit > 9000"}], ids=str)
def test_a_time_moves_with_its_job(tmp_path, form, edit):
    ksched.traces.write_trace(FORMS[form](table()), tmp_path / "trace")
    trace = edit_trace(ksched.load_trace(tmp_path / "trace"), TraceEdits.model_validate(edit))
    assert lags(trace).tolist() == own_columns(trace.pods)["lag"].to_pylist()
    assert not lags(trace, "submit").any()
    assert undeclared_times(trace) == []


@pytest.mark.parametrize("end", [None, 4 * 3600 * 10**6])
def test_a_period_has_the_times_of_running_jobs_in_its_past(end):
    trace = cut_window(FORMS["seconds"](table()), 2 * 3600 * 10**6, end)
    by_lag = dict(zip(*(replayed_columns(trace)[name].to_pylist() for name in ("lag", "data_at")), strict=True))
    assert [by_lag[lag] for lag in (11, 12, 13)] == [-3589, 12, 3613]
    assert end is None or origin_s(trace) == 8200


def test_a_header_states_its_own_unit():
    jobs = table().assign(ready_min=lambda jobs: jobs["submit"] / 60 + 1)
    np.testing.assert_allclose(lags(from_jobs(jobs, NODES, units={"ready_min": "time"}), "ready_min"), 60)


def test_joined_tables_keep_their_own_clocks(tmp_path):
    other = table(zero=90_000).assign(cpu="500m")
    ksched.traces.write_trace(FORMS["seconds"](other), tmp_path / "other")
    trace = edit_trace(FORMS["seconds"](table()), TraceEdits(join=str(tmp_path / "other")))
    assert lags(trace).tolist() == own_columns(trace.pods)["lag"].to_pylist()
    assert set(replayed_columns(trace)["cpu"].to_pylist()) == {"1", "500m"}


@pytest.mark.parametrize(
    ("zero", "edit", "units", "expected"),
    [
        (1000, {}, {}, ["data_at"]),
        (0, {}, {}, []),
        (0, {"draw": 1}, {}, ["data_at"]),
        (0, {"from": "2h"}, {}, ["data_at"]),
        (1000, {}, {"data_at": "number"}, []),
    ],
)
def test_an_undeclared_time_matters_only_on_a_shifted_clock(zero, edit, units, expected):
    jobs = table(zero).assign(weight=np.random.default_rng(1).uniform(0, 1e5, 30))
    trace = edit_trace(from_jobs(jobs, NODES, units=units), TraceEdits.model_validate(edit))
    assert undeclared_times(trace) == expected


def test_the_times_of_a_batch_follow_its_submission():
    assert undeclared_times(from_jobs(table(zero=1_700_000_000, count=2, gap=0), NODES)) == ["data_at"]


def test_dates_stay_text_on_request_and_beside_relative_submissions():
    jobs = dated(table()).astype({"data_at": str})
    for trace in (from_jobs(jobs, units={"data_at": "text"}), from_jobs(jobs.assign(submit=range(30)))):
        assert own_columns(trace.pods)["data_at"].to_pylist() == jobs["data_at"].tolist()
        assert "data_at" not in columns_of(trace.pods, "time")


@pytest.mark.parametrize(
    ("units", "message"), [({"lag": "time"}, "only the submissions have dates"), ({"lga": "time"}, "no column 'lga'")]
)
def test_a_wrong_declaration_is_refused(units, message):
    with pytest.raises(InputError, match=message):
        from_jobs(dated(table()), NODES, units=units)


class AfterData:
    name = "AfterData"

    def plan_jobs(self, plan, jobs, nodes):
        assert plan.origin_s == 1000
        plan.fill(np.flatnonzero(jobs.column("data_at") <= plan.now_s))
        for time_s in jobs.column("data_at"):
            plan.wake_at(time_s)

    def score(self, cycle, pod, nodes):
        assert (cycle.origin_s, pod.column("cpu"), pod.column("job")) == (1000, 1, pod.job)
        return np.zeros(len(nodes))


class AsRecorded:
    def speed(self, pod, node, neighbours):
        return pod.column("run") / 100


class Peeking:
    name = "Peeking"

    def __init__(self, header):
        self.header = header

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.column(self.header)))


def own_metric(function):
    return metric("own", title="Own", unit="s", better="lower")(function)


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_a_policy_a_model_and_a_metric_share_the_clock(full_model):
    @own_metric
    def since_data(run):
        jobs = run.jobs
        assert (run.origin_s, set(jobs["run"]), set(jobs["cpu"])) == (1000, {5000}, {1})
        return jobs["ended"] - jobs["data_at"]

    cluster = {"run_time": {"model": f"{__name__}:AsRecorded"}, "full_model": full_model}
    trace = FORMS["seconds"](table(count=3))
    result = ksched.evaluate({"mine": AfterData}, trace, cluster=cluster, metrics=[since_data], jobs=1)
    jobs = result.table("jobs")
    assert jobs["wait_s"].tolist() == [10, 11, 12]
    assert "cpu" not in jobs
    assert result.results.table("jobs", columns=["job", "run"])["run"].tolist() == [5000] * 3
    assert result.comparison.mean("mine", trace.name, "own") == 100


@pytest.mark.slow
@pytest.mark.parametrize("header", ["run", "start", "end", "node", "state"])
def test_a_policy_cannot_read_what_only_the_run_shows(header):
    jobs = table(zero=0, count=2).assign(start=[0, 3600], end=[5000, 8600], node="a", state="completed")
    with pytest.raises(InputError, match=f'"{header}", which ksched itself reads as {header}'):
        ksched.evaluate({"mine": Peeking(header)}, jobs, nodes=[{"name": "a", "cpu": 9}], jobs=1)


@pytest.mark.slow
def test_reading_an_undeclared_time_asks_for_its_kind():
    with pytest.raises(InputError, match=r"--unit data_at=time .* --unit data_at=number"):
        ksched.evaluate({"mine": Peeking("data_at")}, table(count=3), nodes=NODES, jobs=1)
    result = ksched.evaluate({"mine": Peeking("lag")}, table(count=3), nodes=NODES, jobs=1)
    assert result.table("jobs")["data_at"].tolist() == [1010, 4611, 8212]
    with pytest.raises(InputError, match="--unit data_at=time"):
        own_metric(lambda run: run.jobs.data_at)(result.comparison.tables(result.results.finished[0]))


def marked(**mark):
    jobs = table(count=4).assign(run=[100, 200, 300, None], tier="low", due=[50, None, None, None])
    trace = from_jobs(jobs, NODES, columns={"relative_deadline": "due"})
    return edit_trace(trace, TraceEdits.model_validate({"mark_jobs": {"where": "submit > 0"} | mark}))


@pytest.mark.parametrize(("deadline", "after_s"), [("2h", [50, 7200, 7200, 7200]), ("1.5x", [50, 300, 450, np.nan])])
def test_a_mark_gives_deadlines(deadline, after_s):
    workloads = marked(deadline=deadline).workloads.to_pandas()
    np.testing.assert_array_equal((workloads["deadline"] - workloads["t_submit"]) / 1e6, after_s)


def test_a_mark_fills_new_and_existing_columns():
    columns = own_columns(marked(columns={"tier": "high", "weight": 5}).pods)
    assert columns["tier"].to_pylist() == ["low", "high", "high", "high"]
    assert columns["weight"].to_pylist() == [None, 5, 5, 5]


@pytest.mark.parametrize(
    ("mark", "message"),
    [
        ({"deadline": "soon"}, "not a valid deadline"),
        ({"deadline": "-2x"}, "not a valid deadline"),
        ({"columns": {"tier": 3}}, "tier has text"),
        ({"columns": {"cpu": 3}}, "cannot set it"),
    ],
)
def test_a_mark_that_cannot_apply_is_refused(mark, message):
    with pytest.raises(InputError, match=message):
        marked(**mark)

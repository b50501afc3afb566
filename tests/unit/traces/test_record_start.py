"""The start of a Slurm export, on simulated clusters whose complete record is known."""

import heapq

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.times import start_unix_us

HOUR = 3600
DAY = 24 * HOUR
ZERO = pd.Timestamp("2026-03-01")
NODE = [{"name": "n", "cpu": 4, "memory": "64Gi"}]


def sacct(jobs):
    """Write jobs with times in seconds as sacct does."""
    table = pd.DataFrame({"JobID": jobs.index + 100, "State": "COMPLETED", "NCPUS": jobs.cpus.to_numpy()})
    for name in ("submit", "start", "end"):
        dates = ZERO + pd.to_timedelta(jobs[name].to_numpy(), unit="s")
        table[name.title()] = dates.strftime("%Y-%m-%dT%H:%M:%S")
    return table.assign(ElapsedRaw=(jobs.end - jobs.start).to_numpy())


def cluster_record(seed, days=24):
    """Simulate a first-come-first-served cluster of one-core jobs at a load of 95%."""
    rng = np.random.default_rng(seed)
    count = days * int(rng.integers(100, 400))
    submit = np.sort(rng.integers(0, days * DAY, count))
    run = np.minimum(rng.lognormal(np.log(HOUR), 2, count), 14 * DAY).astype(int) + 1
    free_at = [0] * int(run.sum() / (days * DAY) / 0.95)
    start = []
    for submitted, lasts in zip(submit, run, strict=True):
        start.append(max(submitted, free_at[0]))
        heapq.heapreplace(free_at, start[-1] + lasts)
    return pd.DataFrame({"submit": submit, "start": start, "end": start + run, "cpus": 1})


def begins_s(trace):
    return (start_unix_us(trace) - ZERO.value // 1000) / 1e6


def warnings(trace):
    return [record.message for record in trace.manifest.records if record.kind == "record-start"]


def small_export():
    """Return an export from day 10: a queued job with a lower ID than a running one, and then a job every hour."""
    older = [(0, 10 * DAY + 2 * HOUR, 10 * DAY + 2 * HOUR + 60, 4), (DAY, DAY, 10 * DAY + 2 * HOUR, 3)]
    later = [(time, time, time + 90, 1) for time in range(10 * DAY, 11 * DAY, HOUR)]
    return sacct(pd.DataFrame(older + later, columns=["submit", "start", "end", "cpus"]))


@pytest.mark.slow
def test_exports_begin_near_their_date_with_all_remaining_work():
    date = 20 * DAY
    delays = []
    for seed in range(20):
        record = cluster_record(seed)
        exported = record[record.end >= date]
        trace = from_jobs(sacct(exported), NODE)
        assert len(trace.pods) == len(exported)
        begin = begins_s(trace)
        remaining = exported.end - np.maximum(exported.start, begin)
        assert (trace.pods["run_us"].to_numpy() / 1e6).tolist() == remaining.tolist()
        if warnings(trace):
            delays.append(begin - date)
    assert len(delays) >= 18
    assert min(delays) >= -60
    assert np.median(delays) < 600


@pytest.mark.slow
def test_complete_records_are_not_cut():
    for seed in range(20):
        record = cluster_record(seed, days=4)
        trace = from_jobs(sacct(record), NODE)
        assert begins_s(trace) == record.submit.min()
        assert not warnings(trace)


def test_the_warning_names_the_date_and_the_option_that_undoes_it():
    (warning,) = warnings(from_jobs(small_export(), NODE))
    assert "2026-03-11T00:01" in warning
    assert "--record-start first" in warning
    whole = from_jobs(small_export(), NODE, record_start="first")
    assert begins_s(whole) == 0
    assert not warnings(whole)


@pytest.mark.parametrize(("zone", "offset_s"), [(None, 0), ("Asia/Shanghai", 8 * HOUR)])
@pytest.mark.parametrize(("stated", "begin_s"), [("2026-03-11", 10 * DAY), (None, 10 * DAY + 60), ("2026-02-01", 0)])
def test_the_start_is_a_local_time(stated, begin_s, zone, offset_s):
    trace = from_jobs(small_export(), NODE, record_start=stated, timezone=zone)
    assert begins_s(trace) == begin_s - offset_s
    assert bool(warnings(trace)) == (stated is None)


def test_other_tables_are_cut_only_on_request():
    table = small_export().rename(columns={"NCPUS": "cpu"})[["Submit", "Start", "End", "cpu"]]
    assert begins_s(from_jobs(table, NODE)) == 0
    assert begins_s(from_jobs(table, NODE, record_start="10d")) == 10 * DAY


@pytest.mark.parametrize("stated", ["soon", "2027-01-01"])
def test_an_impossible_start_is_refused(stated):
    with pytest.raises(InputError, match="record-start"):
        from_jobs(small_export(), NODE, record_start=stated)


def test_signals_and_deadlines_keep_their_dates():
    carbon = [{"time": "2026-03-11T00:00", "carbon": 100}, {"time": "2026-03-12T00:00", "carbon": 200}]
    table = small_export().assign(due="2026-03-12T00:00:00")
    trace = from_jobs(table, NODE, signals=pd.DataFrame(carbon), columns={"deadline": "due"})
    assert trace.table("signals")["times"][0].as_py() == [-60e6, (DAY - 60) * 1e6]
    assert set(trace.workloads["deadline"].to_pylist()) == {(DAY - 60) * 1e6}


def test_proposed_nodes_ignore_the_time_before_the_record():
    # The 40 older jobs end when the record begins. After that, 10 jobs run side by side.
    older = [(time, time, 60 * DAY + 60, 32) for time in range(0, 40 * DAY, DAY)]
    later = [(time, time, time + 10 * HOUR, 32) for time in range(60 * DAY + HOUR, 80 * DAY, HOUR)]
    jobs = pd.DataFrame(older + later, columns=["submit", "start", "end", "cpus"])
    expected = from_jobs(sacct(jobs[len(older) :])).nodes["count"]
    assert from_jobs(sacct(jobs)).nodes["count"] == expected


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["default", "sjf"])
def test_a_running_job_keeps_its_node_from_a_queued_one(policy, tmp_path):
    trace = from_jobs(small_export(), NODE, record_start="2026-03-11")
    ksched.evaluate([policy], trace, replicates={"draws": 0}, jobs=1, output=tmp_path / "out")
    runs = ksched.open_results(tmp_path / "out").finished
    assert runs
    for run in runs:
        waits = run.arrow("jobs").to_pandas().sort_values("job").wait_s
        assert waits.iloc[1] == 0
        assert waits.iloc[0] >= 2 * HOUR - 1

"""Two traces share jobs if one is a copy, an edit or another import of the other, and not if they only look alike."""

from functools import cache

import numpy as np
import pandas as pd
import pytest

from ksched.experiments.tuning.overlap import arriving_jobs, share_jobs
from ksched.traces import from_jobs, write_trace
from ksched.traces.edit import TraceEdits, edit_trace

NODES = [{"name": name, "cpu": 64} for name in "ab"]


def table(seed, *, named=True, runs=range(60, 5000), is_regular=False):
    rng = np.random.default_rng(seed)
    gaps = np.full(100, 60) if is_regular else rng.integers(1, 120, 100)
    jobs = pd.DataFrame({"submit": gaps.cumsum(), "run": rng.choice(runs, 100), "cpu": 2})
    return jobs.assign(job=[f"job-{number}" for number in jobs.index]) if named else jobs


@cache
def whole(named):
    return from_jobs(table(0, named=named), NODES)


def edited(trace, **edits):
    return edit_trace(trace, TraceEdits.model_validate(edits))


def overlap(first, second):
    answer = share_jobs(arriving_jobs(first), arriving_jobs(second))
    assert share_jobs(arriving_jobs(second), arriving_jobs(first)) == answer
    return answer


@pytest.mark.parametrize("named", [True, False])
@pytest.mark.parametrize(
    "edits",
    [
        {"to": "10m"},
        {"from": "1h", "load": 1.7},
        {"sample": "10%"},
        {"mark_jobs": {"share": "50%", "labels": "team=a"}, "nodes": "1"},
    ],
    ids=str,
)
def test_an_edit_has_the_same_jobs(edits, named):
    assert overlap(whole(named), edited(whole(named), **edits))


@pytest.mark.parametrize("named", [True, False])
@pytest.mark.parametrize(("begin", "is_shared"), [("45m", True), ("50m", False)])
def test_periods_share_the_jobs_that_arrive_in_both(begin, is_shared, named):
    assert overlap(edited(whole(named), to="50m"), edited(whole(named), **{"from": begin})) == is_shared


@pytest.mark.parametrize(("first_row", "is_shared"), [(40, True), (60, False)])
def test_another_import_is_recognized_without_names(first_row, is_shared):
    jobs = table(0, named=False)
    assert overlap(from_jobs(jobs[:60], NODES), from_jobs(jobs[first_row:], NODES)) == is_shared


def test_jobs_are_the_same_however_they_are_divided_into_pods():
    assert overlap(whole(True), from_jobs(table(0).assign(pods=2, cpu=1), NODES))


def test_joined_jobs_are_recognized_although_they_were_renamed(tmp_path):
    write_trace(whole(True), tmp_path / "added")
    assert overlap(whole(True), edited(from_jobs(table(1), NODES), join=[str(tmp_path / "added")]))


@pytest.mark.parametrize(
    "keys", [{}, {"runs": [60]}, {"is_regular": True}, {"is_regular": True, "runs": [60, 120]}], ids=str
)
def test_independent_traces_share_no_jobs_despite_equal_names(keys):
    assert not overlap(from_jobs(table(1, **keys), NODES), from_jobs(table(2, **keys), NODES))

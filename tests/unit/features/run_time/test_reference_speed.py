"""The speed that an import calls 1 changes no result, and a speed that is given twice counts once."""

from __future__ import annotations

import random

import pandas as pd
import pytest

import ksched
from ksched.traces import from_jobs
from ksched.traces.speeds import speed_matrix

CRASH = {"at": "110m", "for": "1m", "node_crash": {"zone": "east"}}
NODE = {"name": "a", "cpu": 4, "zone": "east", "mips": 1000, "taints": None}
POOLS = pd.DataFrame({"name": ["a", "b"], "cpu": 1, "pool": ["new", "old"], "speed": [2, 0.5]})
TWO_JOBS = 2 * [{"submit": 0, "run": 100, "cpu": 1}]


@pytest.mark.parametrize("lengths", [[2000, 6000, 7], [0.5, 1234.25, 9]])
def test_a_length_is_rounded_only_on_its_node(lengths):
    mips = [250, 500, 1000]
    trace = from_jobs({"length": lengths}, {"mips": mips})
    microseconds = trace.pods["run_us"].to_numpy()[:, None] / speed_matrix(trace)
    assert microseconds.round(4).tolist() == [[length * 1e6 / rate for rate in mips] for length in lengths]


@pytest.mark.parametrize("unfit", [{"cpu": 0.5}, {"taints": "kept:NoSchedule"}])
@pytest.mark.parametrize("form", ["length", "matrix"])
def test_a_node_that_no_job_fits_changes_no_nominal_run_time(form, unfit):
    rng = random.Random(1)
    jobs = pd.DataFrame({"job": list("pqrs"), "cpu": 1})
    nodes = [NODE, NODE | {"name": "b", "mips": 333}, NODE | {"name": "c", "mips": 7000} | unfit]
    matrix = pd.DataFrame({name: [rng.uniform(1, 99) for _ in range(4)] for name in "abc"}, index=list("pqrs"))
    if form == "length":
        jobs["length"] = [rng.uniform(1, 9999) for _ in range(4)]
        without, beside = from_jobs(jobs, nodes[:2]), from_jobs(jobs, nodes)
    else:
        without = from_jobs(jobs, nodes[:2], run_times=matrix[["a", "b"]])
        beside = from_jobs(jobs, nodes, run_times=matrix)
    assert beside.pods["run_us"] == without.pods["run_us"]
    assert speed_matrix(beside)[:, :2].tolist() == speed_matrix(without).tolist()
    assert beside.manifest.t_end_us == without.manifest.t_end_us


@pytest.mark.slow
@pytest.mark.parametrize("form", ["length", "matrix"])
def test_checkpoints_and_overheads_take_their_time_on_the_node(form):
    """Four hours on the slow node. It crashes after 1 min of overhead and 109 of work, of which 90 are saved."""
    jobs = pd.DataFrame({"job": ["long", "short"], "cpu": 4, "node_selector": ["site=slow", "site=fast"]})
    nodes = [NODE | {"site": "slow"}, NODE | {"name": "b", "zone": "west", "mips": 7000, "site": "fast"}]
    if form == "length":
        trace = from_jobs(jobs.assign(length=[14_400_000, 7000]), nodes)
    else:
        trace = from_jobs(jobs, nodes, run_times={"job": ["long", "short"], "a": [14_400, 7], "b": [2000, 1]})
    faults = {"schedule": [CRASH], "checkpoints": [{"every": "30m", "restart": "2m"}]}
    result = ksched.evaluate({"default": {}}, trace, faults=faults, job_overheads={"start": "1m"}, jobs=1)
    pods = result.table("pods")
    seconds = (pods["t_finished_us"] - pods["t_running_us"]).groupby(pods["workload"], observed=True).last() / 1e6
    assert seconds.to_dict() == pytest.approx({"long": (2 + 240 - 90) * 60, "short": 61}, abs=1e-5)


class Expecting:
    name = "Expecting"

    def reserve(self, cycle, pod, node):
        cycle.record(expected=float(cycle.cluster.run_time(pod).min()))


@pytest.mark.slow
def test_a_time_limit_holds_on_the_fastest_node_that_the_job_fits():
    nodes = [NODE, NODE | {"name": "b", "mips": 3000}]
    trace = from_jobs({"length": [9000], "cpu": [1], "time_limit": [60]}, nodes)
    result = ksched.evaluate({"mine": Expecting}, trace, jobs=1)
    assert result.table("plugin_values")["expected"].tolist() == pytest.approx([60])


@pytest.mark.parametrize(("length", "options"), [(5, {"units": {"run": "min"}}), ("5min", {})])
def test_a_length_with_a_unit_of_time_is_a_run_time_beside_mips(length, options):
    trace = from_jobs({"length": [length], "cpu": [1]}, [NODE], **options)
    assert trace.pods["run_us"].to_pylist() == [300_000_000]
    assert speed_matrix(trace).tolist() == [[1]]


def repeated(result):
    return [warning for warning in result.answer.warnings if "are multiplied" in warning.text]


class ByPool:
    def speed(self, pod, node, neighbours):
        return 2 if node.labels["pool"] == "new" else 0.5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("run_time", "seconds", "warns"),
    [
        ({"label": "pool", "factors": {"new": 2, "old": 0.5}}, [50, 200], False),
        ({"label": "pool", "factors": {"new": 4}}, [12.5, 200], True),
        ({"model": ByPool}, [25, 400], True),
    ],
)
def test_factors_that_repeat_the_node_table_apply_once_and_others_warn(run_time, seconds, warns):
    result = ksched.evaluate({"default": {}}, TWO_JOBS, nodes=POOLS, run_time=run_time, jobs=1)
    assert sorted(result.table("jobs")["jct_s"]) == seconds
    assert bool(repeated(result)) == warns

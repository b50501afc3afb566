"""Seeds that select a window of a trace or a fresh draw."""

import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan
from ksched.experiments.inline import Inputs
from ksched.experiments.study.flags import TraceStudy
from ksched.runs.source import trace_of
from ksched.traces import from_jobs, write_trace
from ksched.traces.replicates import suggest_replicates

GENERATOR = {"pods": 60, "nodes": 50}


def steady(count=18, gap=10, run=25):
    jobs = [{"job": f"j{i}", "submit": i * gap, "cpu": 1, "mem_gb": 1, "run": run} for i in range(count)]
    return from_jobs(jobs, [{"name": "n0", "cpu": 8, "mem_gb": 8}])


def plan(trace, **keys):
    return make_plan(Inputs().experiment({"name": "t", "trace": trace, **keys}, "test")).selected


@pytest.mark.parametrize(
    ("run", "options", "expected"),
    [
        (25, {"windows": 2}, [range(2, 10), range(10, 18)]),
        (25, {"windows": 2, "warm_up": 0}, [range(9), range(9, 18)]),
        (25, {"windows": 2, "length": "40s"}, [range(5, 9), range(13, 17)]),
        (1, {"starts": ["95s", "30s"], "length": "30s", "warm_up": "12s"}, [range(10, 13), range(3, 6)]),
    ],
)
@pytest.mark.slow
def test_a_separate_window_measures_exactly_its_jobs(run, options, expected):
    options = options | {"separate": True}
    for spec, numbers in zip(plan({"path": steady(run=run), "replicates": options}), expected, strict=True):
        jobs, replicate = ksched.RunSession(spec).finish()["jobs"], spec.config["replicate"]
        measured = jobs["t_submit_us"].between(replicate["measure_from_us"], replicate["measure_to_us"] - 1)
        assert set(jobs["job"][measured]) == {f"j{number}" for number in numbers}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "replay", "expected"),
    [
        ({"windows": 2}, {}, [(0, 90), (90, 170)]),
        ({"windows": 2, "warm_up": "20s"}, {}, [(20, 100), (100, 170)]),
        ({"windows": 2}, {"horizon": "75s"}, [(0, 40), (40, 70)]),
        ({"windows": 2, "length": "40s"}, {}, [(50, 90), (130, 170)]),
        ({"starts": ["95s", "30s"], "length": "30s"}, {}, [(95, 125), (30, 60)]),
    ],
)
def test_all_windows_are_one_run_of_the_whole_trace(options, replay, expected):
    (spec,), (whole,) = (plan({"path": steady(), "replay": replay, **more}) for more in ({"replicates": options}, {}))
    windows = spec.config["replicate"]["windows"]
    assert [(one["measure_from_us"] // 10**6, one["measure_to_us"] // 10**6) for one in windows] == expected
    assert (spec.trace, spec.seed) == (whole.trace, whole.seed)


@pytest.mark.slow
def test_policies_share_each_draw_and_a_stored_trace_draws_from_its_generator():
    specs = plan({"generate": GENERATOR, "replicates": {"draws": 2}}, axes={"policy": {"a": {}, "b": "BestFit"}})
    hashes = [trace_of(spec).content_hash for spec in specs]
    assert hashes[:2] == hashes[2:] and hashes[0] != hashes[1]
    stored = trace_of(plan({"generate": GENERATOR})[0])
    assert [spec.trace["content_hash"] for spec in plan({"path": stored, "replicates": {"draws": 2}})] == hashes[:2]
    assert suggest_replicates(stored, 5) == {"draws": 5}


@pytest.mark.parametrize(
    ("options", "keys", "named"),
    [
        ({"draws": 3, "resample": "users"}, {}, "two users"),
        ({"windows": 3, "resample": "days"}, {}, "applies to draws"),
        ({"draws": 3, "windows": 3}, {}, "one of"),
        ({"draws": 3, "separate": True}, {}, "separate"),
        ({"windows": 30}, {}, "30"),
        ({"windows": 3, "length": "1h"}, {}, "3"),
        ({"windows": 3, "length": "soon"}, {}, "length"),
        ({"windows": 3}, {"seed": 42}, "42"),
        ({"starts": ["0s", "10s"], "length": "20s"}, {}, "overlap"),
        ({"starts": ["5h"], "length": "1h"}, {}, "5h to 6h"),
        ({"starts": ["5h"]}, {}, "length"),
    ],
)
def test_impossible_replicates_are_refused(options, keys, named):
    with pytest.raises(InputError, match=f"(?s)replicates.*{named}"):
        plan({"path": steady(), "replicates": options}, **keys)


@pytest.mark.parametrize(
    ("shape", "expected"), [((400,), 8), ((200,), 4), ((199,), None), ((400, 0), None), ((400, 1, 900), 8)]
)
def test_windows_are_suggested_only_for_enough_jobs(shape, expected):
    assert suggest_replicates(steady(*shape), 12) == (expected and {"windows": expected})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("shape", "draws", "seeds"),
    [((50,), None, 12), ((49,), None, 9), ((400, 0), None, 9), ((3001,), None, 12), ((400,), 0, 1), ((50,), 0, 1)],
)
def test_a_bare_trace_has_draws_if_it_can_and_one_replay_on_request(shape, draws, seeds, tmp_path):
    write_trace(steady(*shape), tmp_path)
    assert len(load_experiment(tmp_path, study=TraceStudy(draws=draws)).axes["seed"].values) == seeds

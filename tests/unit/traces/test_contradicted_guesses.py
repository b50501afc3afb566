"""An import refuses a guess that another column speaks against, and the option that it names settles it."""

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace

GPU_JOBS = {"submit": [0, 60], "run": [1550, 2044], "cpu": 2, "gpu": 4}
DATES = ["2024-01-01 00:00:00", "2024-01-01 00:01:00"]


@pytest.mark.parametrize("sign", [{"accel": 8}, {"gpu_type": "A100"}])
def test_requests_for_gpus_are_not_left_out_if_the_nodes_seem_to_have_some(sign):
    nodes = {"name": ["a", "b"], "cpu": 64} | sign
    with pytest.raises(InputError, match=r"nodes\.gpu=.*--column gpu="):
        from_jobs(GPU_JOBS, nodes)
    assert from_jobs(GPU_JOBS, nodes, columns={"gpu": ""}).pods["gpu_count"].to_pylist() == [0, 0]


@pytest.mark.parametrize(
    ("jobs", "meaning", "unit"),
    [
        ({"submit_time": DATES, "duration_h": [2, 1], "deadline": [24, 14]}, "relative_deadline", "h"),
        ({"submit_time_ms": [1700000000000, 1700000006000], "duration": [18805, 47303]}, "run", "ms"),
    ],
)
def test_dates_do_not_excuse_a_bare_time_beside_another_unit(jobs, meaning, unit):
    jobs = jobs | {"cpu": 2}
    with pytest.raises(InputError, match=f"--unit {meaning}={unit}"):
        from_jobs(jobs)
    assert len(from_jobs(jobs, units={meaning: unit}).pods) == 2


def test_unix_times_need_no_unit_beside_run_times_in_minutes():
    trace = from_jobs({"submit": [1700000000, 1700000060], "run_min": [2, 3], "cpu": 1})
    assert trace.pods["t_submit"].to_pylist() == [0, 60_000_000]


@pytest.mark.parametrize("word", ["no", "nil", "\N{EM DASH}"])
def test_a_word_for_nothing_is_no_missing_job(word):
    trace = from_jobs({"job": ["a", "b"], "submit": 0, "run": 5, "cpu": 1, "after": [word, "a"]})
    assert [bool(names) for names in trace.workloads["deps"].to_pylist()] == [False, True]


def test_other_nodes_for_a_stored_trace_must_count_their_gpus_too(tmp_path):
    (tmp_path / "nodes.csv").write_text("name,cpu,accel\na,64,8\n")
    trace = from_jobs(GPU_JOBS)

    def requests(**keys):
        edits = TraceEdits(nodes=str(tmp_path / "nodes.csv"), cluster=keys)
        return edit_trace(trace, edits).pods["gpu_count"].to_pylist()

    with pytest.raises(InputError, match=r"nodes\.gpu=accel; --column nodes\.gpu= "):
        requests()
    assert requests(node_columns={"gpu": "accel"}) == [4, 4]
    assert requests(node_columns={"gpu": ""}) == [0, 0]


def test_bare_gpu_memory_must_fit_the_gpus():
    nodes = {"name": ["a"], "cpu": 64, "gpu": 4, "gpu_memory_gib": 40}
    jobs = {"submit": range(10), "run": 5, "cpu": 1, "gpu": 0.01, "gpu_memory": [20] * 8 + [80] * 2}
    with pytest.raises(InputError, match=r"(?s)2 jobs would fit no GPU.*--unit gpu_memory=.*--column gpu_memory="):
        from_jobs(jobs, nodes)
    assert from_jobs(jobs, nodes, units={"gpu_memory": "GiB"}).pods["gpu_milli"][0].as_py() == 500
    assert from_jobs(jobs, nodes, columns={"gpu_memory": ""}).pods["gpu_milli"][0].as_py() == 10
    assert len(from_jobs(jobs | {"gpu_memory": [20] * 9 + [80]}, nodes).pods) == 10

"""A job's GPU memory is a request if the nodes have it too, and limits the jobs of a GPU."""

from __future__ import annotations

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import from_jobs

NODE = {"name": "big", "cpu": 16, "gpu": 1, "gpu_mem_gb": 32}
READ = {"gpu_memory": "gpu_mem_gb"}


def jobs(sizes, **columns):
    return pd.DataFrame({"submit": 0, "run": 100, "cpu": 1, "gpu_mem_gb": sizes} | columns)


def shares(*tables, **options):
    return from_jobs(*tables, **options).pods["gpu_milli"].to_pylist()


def test_it_is_read_only_beside_gpus_with_memory():
    assert shares(jobs([20]), [NODE]) == [625]
    assert shares(jobs([20]), [{"cpu": 16, "gpu": 1}]) == [0]
    assert shares(jobs([20]), [NODE], columns={"gpu_memory": ""}) == [0]


def test_both_tables_may_have_another_header_and_unit():
    asked = [{"run": 1, "cpu": 1, "vram": 8192}]
    trace = from_jobs(asked, [{"cpu": 16, "gpu": 1, "vram_gb": 32}], units={"gpu_memory": "MiB"})
    assert trace.pods.select(["gpu_milli", "x_vram"]).to_pylist() == [{"gpu_milli": 250, "x_vram": 8192}]


def test_it_raises_a_share_and_leaves_whole_gpus():
    trace = from_jobs(jobs([20, 8, 8, 8, 8], gpu=[None, 0.1, 0.5, 1, 0]), [NODE], columns=READ)
    assert trace.pods["gpu_milli"].to_pylist() == [625, 250, 500, 1000, 0]
    assert trace.pods["gpu_count"].to_pylist() == [1, 1, 1, 1, 0]


def test_it_needs_the_memory_of_the_nodes():
    with pytest.raises(InputError, match="no node has GPUs of a known memory"):
        from_jobs(jobs([20]), [{"cpu": 16, "gpu": 1}], columns=READ)


def test_a_job_larger_than_every_gpu_gets_a_warning():
    trace = from_jobs(jobs([20, 40]), [NODE | {"gpu": 2}], columns=READ)
    assert any("1 of 2 jobs request more ksched.dev/gpu-memory-above-32768mib" in note for note in trace.notes)


@pytest.mark.slow
def test_unequal_gpus_each_hold_what_fits_their_memory():
    nodes = [NODE, NODE | {"name": "small", "gpu_mem_gb": 16}]
    waits = {}
    for size in (10, 20):
        result = ksched.evaluate({"default": {}}, from_jobs(jobs(5 * [size]), nodes), jobs=1)
        waits[size] = sorted(result.table("jobs")["wait_s"].round())
    assert waits == {10: [0, 0, 0, 0, 100], 20: [0, 100, 200, 300, 400]}

"""The output of ``sacct --json`` gives the same trace as sacct's text, in the old layout and in the new."""

import json
import tracemalloc

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.table_reader.table_files import rows_of

T = 1_772_442_000
TEXT = f"""JobID|JobName|User|Account|Partition|Submit|Eligible|Start|End|ElapsedRaw|TimelimitRaw|State|AllocTRES
7|fit|ann|lab|gpu|{T}|{T + 5}|{T + 10}|{T + 70}|60|30|COMPLETED|cpu=8,mem=16G,node=2,gres/gpu=4
8_0|fit|ann|lab|gpu|{T}|{T + 5}|{T + 10}|{T + 70}|60|UNLIMITED|REQUEUED|cpu=8,mem=16G,node=2,gres/gpu=4
10+1|fit|ann|lab|gpu|{T}|{T + 5}|{T + 10}|Unknown|60|30|RUNNING|cpu=8,mem=16G,node=2,gres/gpu=4
12|fit|ann|lab|gpu|{T}|{T + 5}|None|{T + 70}|0|30|CANCELLED|
"""


def job(number, *, new=True, state=("COMPLETED",), limit=30, array=(0, None), het=(0, None), **times):
    def optional(value):
        if not new:
            return {None: 2**32 - 2, "infinite": 2**32 - 1}.get(value, value)
        is_set = isinstance(value, int)
        return {"set": is_set, "infinite": value == "infinite", "number": value if is_set else 0}

    counts = [("cpu", None, 8), ("mem", None, 16384), ("energy", None, -2), ("node", None, 2)]
    counts += [("gres", "gpu", 4), ("gres", "gpu:a100", 4), ("gres", "gpumem", 900)]
    usual = {"submission": T, "eligible": T + 5, "start": T + 10, "end": T + 70, "elapsed": 60}
    return {
        "account": "lab",
        "allocation_nodes": 2,
        "array": {"job_id": array[0], "task_id": optional(array[1])},
        "het": {"job_id": het[0], "job_offset": optional(het[1])},
        "job_id": number,
        "name": "fit",
        "partition": "gpu",
        "required": {"CPUs": 4} | ({"memory_per_cpu": optional(512)} if new else {"memory": 2**63 + 512}),
        "state": {"current": list(state) if new else state[-1]},
        "steps": [{"time": {"elapsed": 1}, "step": {"name": "batch"}}],
        "time": usual | times | {"limit": optional(limit)},
        "tres": {"allocated": [{"type": kind, "name": name, "count": count} for kind, name, count in counts]},
        "user": "ann",
    }


def export(jobs, indent=2):
    return json.dumps({"meta": {"command": ["sacct", "--json"]}, "jobs": jobs, "errors": []}, indent=indent)


def imported(tmp_path, text):
    (tmp_path / "jobs").write_text(text, encoding="utf-8")
    return from_jobs(tmp_path / "jobs")


@pytest.mark.slow
@pytest.mark.parametrize("new", [False, True])
@pytest.mark.parametrize(
    "write",
    [
        export,
        lambda jobs: export(jobs, None),
        lambda jobs: export(jobs[:2]) + export(jobs[1:]),
        json.dumps,
        lambda jobs: "\n".join(map(json.dumps, jobs)),
    ],
)
def test_json_equals_text(tmp_path, new, write):
    jobs = [
        job(7, new=new),
        job(9, new=new, array=(8, 0), limit="infinite", state=("PENDING", "REQUEUED")),
        job(11, new=new, het=(10, 1), end=0, state=("RUNNING",)),
        job(12, new=new, start=2**32 - 2, elapsed=0, state=("CANCELLED",)),
    ]
    trace, expected = imported(tmp_path, write(jobs)), imported(tmp_path, TEXT)
    assert trace.workloads.to_pylist() == expected.workloads.to_pylist()
    assert trace.pods.to_pylist() == expected.pods.to_pylist()
    assert trace.pods["gpu_count"].to_pylist() == [2] * 6
    assert trace.manifest.drops["jobs that never started"] == 1


@pytest.mark.slow
def test_requests_replace_missing_tres(tmp_path):
    pods = imported(tmp_path, export([job(7) | {"tres": {}}])).pods
    assert (pods["cpu_milli"].to_pylist(), pods["memory_b"].to_pylist()) == ([2000] * 2, [2**30] * 2)


def test_eligible_time_written_as_the_start_is_corrected(tmp_path):
    pods = imported(tmp_path, export([job(7, new=False, start=T + 5)])).pods
    assert pods["t_start"].to_pylist() == [10_000_000] * 2


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (export([]), "without a finished job"),
        (export([job(7)])[:-200], "not valid JSON"),
        (export([job(7)]).partition('\n  ],\n  "errors"')[0], "ends early"),
        (export([job(7), 3]), "a JSON object for each job"),
        (export([job(7, start="noon")]), "job 7: expected a whole number as time.start"),
        (export([job(7) | {"time": 3}]), "job 7: expected an object"),
        (export([job(7) | {"tres": {"allocated": "cpu=1"}}]), "job 7: expected a list"),
    ],
    ids=range(7),
)
def test_faults_are_named(tmp_path, text, message):
    with pytest.raises(InputError, match=message):
        imported(tmp_path, text)


@pytest.mark.slow
def test_large_file_is_not_held_and_keeps_its_line_numbers(tmp_path):
    steps = [{"name": "x" * 1000}] * 200  # one job is longer than the text that is read ahead
    text = export([job(number) | {"steps": steps} for number in range(1, 61)])
    (tmp_path / "jobs").write_text(text, encoding="utf-8")
    tracemalloc.start()
    try:
        rows = rows_of(tmp_path / "jobs", (), called="jobs")
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < len(text) / 3
    assert rows.lines.tolist() == [n for n, line in enumerate(text.splitlines(), 1) if line == "    {"]

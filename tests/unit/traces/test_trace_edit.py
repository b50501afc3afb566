"""Edits of a trace: what is left, that jobs stay whole and run times as they were, and what the manifest says."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan
from ksched.traces import Trace, load_trace, write_trace
from ksched.traces.analysis.load import lifetimes
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.trace import column
from tests.unit.messages import Mentions

from .factories import GIB, S, trace

JOBS = [
    {"user": "ann", "queue": "a b", "final_state": 0, "n_pods": 2, "gang_min": 2, "priority": 5},
    {"user": "bob", "final_state": 1, "deps": [0], "t_submit": 100 * S},
    {"user": "bob", "t_submit": 200 * S},
    {"t_submit": 300 * S, "deps": [2]},
]
PODS = [
    {"workload_id": 0, "index": 0, "gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["A10", "T4"], "run_us": 250 * S},
    {"workload_id": 0, "index": 1, "gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["A10", "T4"], "run_us": 250 * S},
    {"workload_id": 1, "t_submit": 100 * S, "memory_b": 8 * GIB, "end_state": 2},
    {"workload_id": 2, "t_submit": 200 * S, "end_state": 2, "run_us": 7200 * S},
    {"workload_id": 3, "t_submit": 300 * S, "run_us": None, "t_end": 400 * S},
]


def small(**manifest: Any) -> Trace:
    return trace([{"count": 3}, {"cpu_milli": 4e3, "t_add": 250 * S}], PODS, JOBS, **manifest)


def edited(made: Trace | None = None, **edits: Any) -> Trace:
    return edit_trace(made or small(), TraceEdits.model_validate(edits))


def jobs(made: Trace) -> list[int]:
    return made.workloads.column("workload_id").to_pylist()


def test_a_window_begins_with_what_was_running_for_as_long_as_it_was_still_to_run() -> None:
    made = edited(small(epoch_unix_us=10**15), **{"from": "3m20s", "to": "300"})
    assert jobs(made) == [0, 2]
    assert made.pods.column("t_submit").to_pylist() == [0, 0, 0]
    assert made.pods.column("run_us").to_pylist() == [50 * S, 50 * S, 7200 * S]
    assert made.pods.column("censor_left").to_pylist() == [True, True, False]
    assert made.nodes.column("t_add").to_pylist() == [None, 50 * S]
    assert made.manifest.epoch_unix_us == 10**15 + 200 * S
    assert made.manifest.edits == (Mentions("3m20s", "300", "3 of 5", "2", "running"),)


def test_a_window_may_be_dated_in_the_trace_s_own_zone() -> None:
    dated = small(epoch_unix_us=1_700_000_000 * S, tz="Asia/Shanghai")
    assert jobs(edited(dated, **{"from": "2023-11-15 06:18:21"})) == [2, 3]  # 301 s after its zero
    with pytest.raises(InputError, match="no start date"):
        edited(**{"from": "2023-11-15"})


WHERE = [
    ("user == ann", [0]),
    ("user != ann", [1, 2, 3]),
    ("user in (ann, 'BOB') and not state = fail", [0, 2]),
    ("state = kill", [2]),
    ("queue = 'a b' or priority >= 6", [0]),
    ("memory > 4GiB or run > 1h", [1, 2]),
    ("gpus >= 2 and model = t4", [0]),
    ("name ~ OB-3", [3]),
    ("pods < 2 and (user = bob or cpu = 7)", [1, 2]),
    ("user not in (bob)", [0, 3]),
]


@pytest.mark.parametrize(("expression", "left"), WHERE, ids=[w[0] for w in WHERE])
def test_an_expression_keeps_whole_jobs(expression: str, left: list[int]) -> None:
    assert jobs(edited(where=expression)) == left


WRONG = [
    ({"where": "usr = ann"}, "usr is not a job column\n  did you mean user"),
    ({"where": "user = carl"}, "no job matches\n  user is ann, bob"),
    ({"where": "user = ann and"}, "expected a column, but it ends"),
    ({"where": "gpus >= many"}, "gpus is a number, 'many' is not"),
    ({"where": "user < b"}, "user is a string"),
    ({"where": "(" * 99 + "user = a"}, "nested too deeply"),
    ({"where": "__import__('os')"}, "__import__ is not a job column"),
    ({"sample": "10 jobs"}, "share of the jobs"),
    ({"from": "2h", "to": "1h"}, "ends before it begins"),
    ({"from": "999h"}, "submitted from 0h to 0.08333h"),
    ({"from": "noon-ish"}, "'noon-ish'"),
    ({"nodes": "0"}, "leaves no node"),
    ({"nodes": "no/such/list.csv"}, "no such trace directory"),
]


@pytest.mark.parametrize(("edits", "message"), WRONG, ids=[str(w[0])[:40] for w in WRONG])
def test_an_edit_that_cannot_be_made_says_why(edits: Any, message: str) -> None:
    with pytest.raises(InputError) as error:
        edited(**edits)
    assert message in str(error.value)


@pytest.mark.slow
def test_a_sample_is_drawn_by_seed_grows_with_its_share_and_keeps_together_what_depends() -> None:
    quickstart = load_trace("quickstart")
    tenth, third, other = (edited(quickstart, sample=s, seed=n) for s, n in (("10%", 1), ("0.3", 1), ("10%", 2)))
    assert set(jobs(tenth)) < set(jobs(third))
    assert set(jobs(tenth)) != set(jobs(other))
    assert tenth.workloads.num_rows == 277
    assert (column(tenth.workloads, "n_pods").sum()) == tenth.pods.num_rows
    for seed in range(4):
        assert jobs(edited(sample="50%", seed=seed)) in ([0, 1], [2, 3])
    users = edited(quickstart, sample="20%", by="user").workloads.column("user").unique()
    assert len(users) == 12


def test_load_is_raised_by_arrivals_and_never_by_run_times() -> None:
    made = edited(load=2)
    assert column(made.pods, "t_submit").tolist() == [0, 0, 50 * S, 100 * S, 150 * S]
    for before, after in zip(lifetimes(small()), lifetimes(made), strict=True):
        assert len(before) == len(after)
    lasting = [end - start for start, end, _ in (lifetimes(small()), lifetimes(made))]
    assert np.array_equal(*lasting)
    assert made.nodes.column("t_add").to_pylist() == [None, 125 * S]


@pytest.mark.slow
def test_nodes_are_scaled_by_kind_or_taken_from_elsewhere(tmp_path: Path) -> None:
    assert column(edited(nodes="50%").nodes, "count").tolist() == [2]
    more = edited(nodes="8").nodes
    assert (more.column("name").to_pylist(), column(more, "count").tolist()) == (
        ["n0", "n1", "n0-more", "n1-more"],
        [3, 1, 3, 1],
    )
    (tmp_path / "machines.csv").write_text("name,cores,memory\nx1,4,16\nx2,4,16\n")
    assert edited(nodes=str(tmp_path / "machines.csv")).nodes.column("name").to_pylist() == ["x1", "x2"]
    assert edited(nodes="quickstart").nodes.num_rows == 150


def test_joined_traces_keep_their_own_jobs_and_parts_of_a_recording_their_distance(tmp_path: Path) -> None:
    write_trace(small(epoch_unix_us=10**15), tmp_path / "t")
    twice = edited(join=[str(tmp_path / "t")])
    assert jobs(twice) == [0, 4, 1, 5, 2, 6, 3, 7]
    assert twice.workloads.column("name").to_pylist()[:2] == ["job-0", "tiny-job-0"]
    assert twice.workloads.column("deps").to_pylist()[-1] == [6]
    parts = edited(small(epoch_unix_us=10**15 + 60 * S), join=str(tmp_path / "t"))
    assert column(parts.workloads, "t_submit").tolist()[:3] == [0, 60 * S, 100 * S]
    assert parts.manifest.epoch_unix_us == 10**15


@pytest.mark.slow
def test_edits_repeat_to_the_same_bytes_and_none_changes_nothing(tmp_path: Path) -> None:
    made = [write_trace(edited(sample="50%", load=1.5), tmp_path / name) for name in "ab"]
    assert made[0].content_hash == made[1].content_hash
    for path in (tmp_path / "a").iterdir():
        assert path.read_bytes() == (tmp_path / "b" / path.name).read_bytes()
    assert edited().content_hash == edited(load=1).content_hash == small().content_hash
    assert load_trace(tmp_path / "a").manifest.edits == made[0].edits


@pytest.mark.slow
def test_edits_are_axes_of_an_experiment_and_make_its_runs_differ(tmp_path: Path) -> None:
    (tmp_path / "machines.csv").write_text("name,cores,memory\nx1,64,512\n")
    (tmp_path / "e.yaml").write_text(
        "name: e\naxes: {load: [1, 2, 1.0]}\n"
        'trace: {name: quickstart, edit: {to: 10m, load: "${load}", nodes: machines.csv}, replay: {mode: timestamp}}\n'
    )
    plan = make_plan(load_experiment(tmp_path / "e.yaml"))
    assert len({spec.trace["content_hash"] for spec in plan.selected}) == len(plan.selected) == 2
    assert str(tmp_path / "machines.csv") in plan.selected[0].trace_edits

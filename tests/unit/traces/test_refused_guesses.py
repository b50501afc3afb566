"""A guess that the tables contradict is refused with options that work, and what is clear needs none."""

import re

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.unit.traces.advice import remedies, with_remedy
from tests.unit.traces.job_tables import GIB, MIB, S, column, noted

NODES = {"name": ["a", "b"], "cpu": 8, "mem_gb": 32}


def advised(jobs, nodes=None):
    """Return the trace that each remedy of the refusal leads to."""
    with pytest.raises(InputError) as refusal:
        from_jobs(jobs, nodes)
    return [from_jobs(jobs, nodes, **with_remedy({}, remedy)) for remedy in remedies(refusal.value.hint)]


def test_bare_arrivals_beside_minutes():
    traces = advised({"arrival": [0, 5], "run_min": 2, "cpu": 1})
    assert [column(trace.pods, "t_submit", S) for trace in traces] == [[0, 300], [0, 5]]


def test_bare_run_times_beside_milliseconds():
    traces = advised({"arrival_ms": [0, 5], "duration": 2000, "cpu": 1})
    assert [column(trace.pods, "run_us", S) for trace in traces] == [[2, 2], [2000, 2000]]


def test_lengths_in_thousands_may_be_instructions():
    with pytest.raises(InputError, match="column mips"):
        from_jobs({"arrival": [0, 5], "length": [4000, 9000], "cpu": 1}, NODES)


@pytest.mark.parametrize(
    ("nodes", "node_milli"), [(None, None), (NODES, [8000] * 2), (NODES | {"cpu": 4000}, [4000] * 2)]
)
def test_millicores(nodes, node_milli):
    trace, _ = advised({"submit": 0, "run": 5, "cpu": [250, 500, 2000]}, nodes)
    assert column(trace.pods, "cpu_milli") == [250, 500, 2000]
    assert nodes is None or column(trace.nodes, "cpu_milli") == node_milli


def test_one_header_with_two_plausible_units():
    traces = advised({"run": [1], "memory": 1}, {"cpu": [2], "memory": 2000})
    assert [column(trace.pods, "memory_b") for trace in traces] == [[MIB], [GIB]]


@pytest.mark.parametrize("header", ["cpus", "cpu_required"])
def test_possible_totals(header):
    traces = advised({"submit": 0, "run": 5, "nodes": [1, 2, 6], header: [32, 12, 6]})
    assert [sum(column(trace.pods, "cpu_milli", 1000)) for trace in traces] == [32 + 12 + 6, 32 + 24 + 36]


@pytest.mark.parametrize(
    "jobs",
    [
        {"arrival": [0, 86_400], "run_hours": 2, "cpu": 1},
        {"arrival": [0, 0], "run_min": 2, "cpu": 1},
        {"arrival_min": [0, 5], "run_min": 2, "time_limit": 600, "cpu": 1},
        {"arrival": [0, 5], "length": [3, 8], "cpu": 1},
        {"arrival": [0, 5], "run": 60, "cores": [1000, 4000]},
        {"arrival": [0, 5], "run": 60, "cpu": [16, 2048]},
    ],
    ids=str,
)
def test_an_ordinary_table_is_not_refused(jobs):
    assert from_jobs(jobs).pods.num_rows == 2


@pytest.mark.parametrize("identifier", ["task_id", "TaskName", "id"])
def test_a_unique_id_outranks_the_kind_of_a_task(identifier):
    jobs = {identifier: list("pqrs"), "workload": list("xyxy"), "submit": [0, 1, 2, 3], "run": 5, "cpu": 1}
    trace = from_jobs(jobs)
    assert column(trace.workloads, "name") == list("pqrs")
    assert column(trace.pods, "x_workload") == list("xyxy")


@pytest.mark.parametrize("options", [{"gangs": True}, {"columns": {"job": "workload"}}])
def test_options_still_join_the_tasks_of_a_workload(options):
    jobs = {"task_id": list("pqrs"), "workload": list("xyxy"), "submit": 0, "run": 5, "cpu": 1}
    assert column(from_jobs(jobs, **options).workloads, "n_pods") == [2, 2]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "header"), [("cpu", "cpu"), ("memory", "mem_gb"), ("gpu", "gpu")])
def test_a_resource_that_only_the_jobs_have_is_left_out(name, header):
    sizes = pd.DataFrame({"cpu": [2], "mem_gb": 2, "gpu": 2})
    trace = from_jobs({"submit": [0, 0, 0], "run": 10, "cpu": 1, "mem_gb": 1, "gpu": 1}, sizes.drop(columns=header))
    assert noted(trace, f"{header} has no effect", f"--column nodes.{name}=COLUMN")
    result = ksched.evaluate(["default"], trace, jobs=1, progress=False)
    assert sorted(result.table("jobs")["wait_s"].round()) == [0, 0, 10]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("jobs", "remedy", "waiver"),
    [
        ({"submit": [0, 1], "run": 5}, "add a column cpu", "cpu"),
        ({"submit": [0, 1], "run": 5, "my_cpu": 2}, "--column cpu=my_cpu", "cpu"),
        ({"submit": [0, 1], "run": 5, "disk_gb": 2}, "give the nodes a column disk", "cpu"),
        ({"submit": [0, 1], "cpu": 1, "walltime": 60}, "--column run=walltime", "run"),
        ({"submit": [0, 1], "cpu": 1, "my_duration": 9}, "--column run=my_duration", "run"),
    ],
    ids=str,
)
def test_a_comparison_needs_requests_and_run_times(jobs, remedy, waiver):
    policies = ["default", "MostAllocated"]
    tables = pd.DataFrame(jobs), pd.DataFrame(NODES)
    with pytest.raises(InputError, match=f"{remedy}.*--column {waiver}=$"):
        ksched.evaluate(policies, from_jobs(*tables), jobs=1, progress=False)
    with pytest.raises(InputError, match=remedy):
        ksched.Objective(tables[0], nodes=tables[1])
    result = ksched.evaluate(policies, from_jobs(*tables, columns={waiver: ""}), jobs=1, progress=False)
    assert len(result.table("jobs", policy="default")) == 2


@pytest.mark.parametrize(
    ("cells", "gaps_s"),
    [
        (["02/03/2026 09:00:00", "03/03/2026 09:00:30"], [86_430, 28 * 86_400 + 30]),
        (["02-03-2026 9:00 AM", "02-03-2026 1:00 PM"], [4 * 3600] * 2),
        (["28/02/26", "01/03/26"], [86_400]),
        (["14 March 26 10:00", "15 March 26 10:00"], [86_400]),
        (["09:00:00", "09:01:30"], [90]),
    ],
    ids=str,
)
def test_a_suggested_time_format_reads_the_column(cells, gaps_s):
    traces = advised({"submit": cells, "run": 5, "cpu": 1})
    gaps = [max(column(trace.pods, "t_submit", S)) for trace in traces]
    assert gaps[: len(gaps_s)] == gaps_s


def test_no_format_is_suggested_that_misses_a_cell():
    with pytest.raises(InputError) as refusal:
        from_jobs({"submit": ["02/03/2026 09:00:00", "02/03/2026"], "run": 5, "cpu": 1})
    assert not re.search("%", refusal.value.hint)


@pytest.mark.slow
def test_a_replay_without_times_needs_no_run_times():
    trace = from_jobs(pd.DataFrame({"submit": [0, 1], "cpu": 1, "walltime": 60}), pd.DataFrame(NODES))
    result = ksched.evaluate(["default"], trace, replay={"mode": "snapshot"}, jobs=1, progress=False)
    assert result.table("pods")["node"].notna().tolist() == [True, True]

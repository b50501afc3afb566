"""The limits at which the audit refuses a run."""

import pytest

from ksched.accounting.audit import AccountingError, audit
from ksched.accounting.tables import job_table
from tests.unit.accounting.build import POD, attempt, replicas_of, table

NODE = {"node": "n0", "cpu_milli": 4000, "memory_b": 100, "pods": 2, "gpu_count": 2}


def tables_of(*runs):
    """Build the tables of completed jobs, given as (start, end, other columns), on two nodes."""
    pods = [
        attempt(0, start, t_end=end, t_finished=end, useful_s=end - start, job=f"j{i}", workload=f"j{i}") | keys
        for i, (start, end, keys) in enumerate(runs)
    ]
    submitted = [
        pod | {"state": "completed", "nominal_s": end - start} for pod, (start, end, _) in zip(pods, runs, strict=True)
    ]
    replicas = replicas_of(submitted, pods)
    nodes = table(NODE, [{}, {"node": "n1"}])
    return {"pods": table(POD, pods), "nodes": nodes, "replicas": replicas, "jobs": job_table(replicas)}


@pytest.mark.parametrize("node", ["n0", "n1"])
@pytest.mark.parametrize(
    ("column", "half", "message"),
    [
        ("cpu_milli", 2000, "4,001 of 4,000 millicores"),
        ("memory_b", 50, "101 of 100 bytes of memory"),
        ("gpu_milli", 1000, "2,001 of 2,000 milli-GPUs"),
    ],
)
def test_a_node_may_be_full_but_not_fuller(node, column, half, message):
    pod = {"node": node, column: half}
    audit(tables_of((0, 10, pod), (3, 20, pod), (10, 20, pod)), submitted=3)
    with pytest.raises(AccountingError, match=f"node {node} held {message} at 3 s"):
        audit(tables_of((0, 10, pod), (3, 20, pod | {column: half + 1})), submitted=2)


def test_pod_slots_are_counted_and_only_the_first_excess_is_named():
    with pytest.raises(AccountingError, match="3 of 2 pod slots at 2 s\n"):
        audit(tables_of((0, 9, {}), (1, 9, {}), (2, 9, {}), (3, 9, {})), submitted=4)


def test_gpus_are_not_checked_on_a_node_that_offers_none():
    audit(tables_of((0, 9, {"gpu_milli": 1000})) | {"nodes": table(NODE, [{"gpu_count": 0}])}, submitted=1)


@pytest.mark.parametrize("times", [(1, 0, 9), (1, None, 0), (0, 5, 4)])
def test_the_times_of_a_job_may_be_equal_but_not_out_of_order(times):
    tables = tables_of((0, 0, {}))
    audit(tables, submitted=1)
    wrong = table(dict(zip(("t_submit", "t_start", "t_end"), times, strict=True)), [{}])
    for name in wrong.column_names:
        tables["jobs"] = tables["jobs"].drop_columns(name).append_column(name, wrong[name])
    with pytest.raises(AccountingError, match="j0 has times out of order"):
        audit(tables, submitted=1)


@pytest.mark.parametrize(("work", "message"), [(9.998, "without receiving its work"), (10.002, "more useful work")])
def test_work_is_checked_to_a_millisecond(work, message):
    audit(tables_of((0, 10, {"useful_s": 10 + (work - 10) / 4})), submitted=1)
    with pytest.raises(AccountingError, match=message):
        audit(tables_of((0, 10, {"useful_s": work})), submitted=1)

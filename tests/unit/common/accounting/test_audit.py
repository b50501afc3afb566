"""The limits at which the audit refuses a run."""

import pytest

from ksched.common.accounting.audit import AccountingError, audit
from ksched.common.accounting.tables import job_table
from tests.unit.common.accounting.build import POD, attempt, replicas_of, table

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


def changed(tables, name, **columns):
    """Replace whole columns of one table, named as in :func:`table`."""
    found = tables[name]
    new = table(
        dict.fromkeys(columns), [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]
    )
    for key in new.column_names:
        found = found.drop_columns(key).append_column(key, new[key])
    return tables | {name: found}


TWO = tables_of((2, 10, {}), (5, 20, {"node": "n1"}))


@pytest.mark.parametrize(
    ("name", "columns", "message"),
    [
        ("jobs", {"replicas": [1, 2]}, "2 replicas were submitted, but the jobs with a state have 3"),
        ("jobs", {"state": ["completed", None]}, "2 replicas were submitted, but the jobs with a state have 1"),
        ("jobs", {"job": ["j0", "other"]}, "2 replicas were submitted"),
        ("jobs", {"state": ["completed", "deleted"]}, "j1 has another state than its replicas"),
        ("replicas", {"state": ["completed", "deleted"]}, "j1 has another state than its replicas"),
        ("replicas", {"job": ["j1", "j1"]}, "j0 has another state than its replicas"),
        ("jobs", {"wait_s": [0, -1e-6]}, "j1 has a negative wait"),
        ("jobs", {"state": ["killed", "failed"], "reason": ["Why", None]}, "j1 was lost without a reason"),
        ("pods", {"t_finished": [10, None]}, "j1 has a replica whose state contradicts its pods"),
        ("replicas", {"state": ["completed", "deleted"]}, "j1 has a replica whose state contradicts its pods"),
        ("replicas", {"nominal_s": [8, None]}, "j1 completed without receiving its work"),
        ("pods", {"wasted_s": [0.0009, 0.0011]}, "j1 worked for longer than it had a node"),
        ("pods", {"t_end": [10, 4], "useful_s": [8, 0], "wasted_s": [0, 0.0011]}, "j1 worked for longer"),
    ],
)
def test_each_contradiction_is_named_with_its_job(name, columns, message):
    audit(TWO, submitted=None)
    with pytest.raises(AccountingError, match=message):
        audit(changed(TWO, name, **columns), submitted=None)


@pytest.mark.parametrize("submitted", [1, 3])
def test_every_submitted_replica_is_accounted_for(submitted):
    for counts in ([1, 1], [1, submitted - 1]):
        with pytest.raises(AccountingError, match=f"{submitted} replicas were submitted"):
            audit(changed(TWO, "jobs", replicas=counts), submitted=submitted)


def test_pods_that_do_not_run_at_nominal_speed_may_do_more_work():
    audit(changed(TWO, "pods", wasted_s=[5, 5]), submitted=2, nominal_speed=False)


def test_a_replica_may_miss_or_exceed_its_work_by_exactly_the_tolerance():
    tables = changed(tables_of((0, 0, {}), (0, 0, {})), "replicas", nominal_s=[0, 0.001])
    audit(changed(tables, "pods", useful_s=[0.001, 0]), submitted=2)


def test_jobs_that_have_not_started_or_ended_pass():
    submitted = [{"job": name, "workload": name, "t_submit": 3} for name in "abc"]
    submitted[2] |= {"t_end": 9, "state": "deleted"}
    pods = [attempt(3, 4, useful_s=20), attempt(3, None, job="c", workload="c", t_end=9)]
    replicas = replicas_of(submitted, pods)
    audit(TWO | {"pods": table(POD, pods), "replicas": replicas, "jobs": job_table(replicas)}, submitted=3)


@pytest.mark.parametrize(
    "absent",
    [{"node": "unlisted"}, {"reason": "OutOfcpu"}, {"t_stopped": 3}, {"t_stopped": 2}, {"t_running": None}],
    ids=str,
)
@pytest.mark.parametrize("node", ["n0", "n1"])
def test_a_pod_that_did_not_run_on_a_node_neither_takes_nor_frees_its_capacity(node, absent):
    full = {"node": node, "cpu_milli": 4000}

    def audit_with_last_absent(*runs):
        pods = tables_of(*runs[:-1], (*runs[-1][:2], runs[-1][2] | absent))["pods"]
        audit(tables_of(*runs) | {"pods": pods}, submitted=len(runs))

    audit_with_last_absent((0, 9, full), (3, 9, full | {"cpu_milli": 9000}))
    with pytest.raises(AccountingError, match="4,001 of 4,000 millicores at 2 s"):
        audit_with_last_absent((0, 3, full), (2, 3, full | {"cpu_milli": 1}), (3, 9, full))


def test_without_kubelets_a_pod_takes_capacity_from_its_binding():
    tables = tables_of((0, 9, {"gpu_milli": 1000}), (3, 20, {"gpu_milli": 1, "t_running": 9}))
    tables["nodes"] = table(NODE, [{"gpu_count": 0, "cpu_milli": 1}, {"gpu_count": 1}])
    audit(tables, submitted=2)
    with pytest.raises(AccountingError, match="1,001 of 1,000 milli-GPUs at 3 s"):
        audit(tables, submitted=2, kubelets=False)


def test_a_pod_that_never_had_a_node_may_work_for_the_tolerance():
    audit(changed(tables_of((0, 0, {})), "pods", t_scheduled=[None], wasted_s=[0.001]), submitted=1)


def test_a_pod_frees_exactly_what_it_held():
    with pytest.raises(AccountingError, match="4,001 of 4,000 millicores at 5 s"):
        audit(tables_of((0, 5, {}), (5, 9, {"cpu_milli": 4001})), submitted=2)

"""Node tables, proposed nodes, and the fit of jobs to nodes."""

import itertools
import math

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.check import check
from ksched.traces.jobs.node_list import level, proposed_nodes
from tests.unit.messages import count_of, pattern
from tests.unit.traces.job_tables import GIB, REFUSED, S, array, column, imported, noted, outcome


@pytest.mark.parametrize(
    ("columns", "options", "size", "fact"),
    [
        ({"total_cpus": 12, "total_mem_gb": 24}, {}, (4, 8), "divided by"),
        ({"total_cpus": 13, "total_mem_gb": 24}, {}, REFUSED, None),
        ({"total_cpus": 12, "mem_gb": 24, "total_gpus": 4}, {}, REFUSED, None),
        ({"cpu": 12, "mem_gb": 24, "total_gpus": 6}, {}, (12, 24), "divided by"),
        ({"cpu": 12, "total_mem_gb": 24}, {}, (12, 8), "divided by"),
        ({"cpus_per_node": 12, "total_mem_gb": 24}, {}, (12, 8), "divided by"),
        ({"total_cpus": 12, "total_mem": 1}, {}, REFUSED, None),
        ({"total_cpus": 12, "total_mem": 3}, {}, (4, 1), "divided by"),
        ({"total_cpus": 12, "mem_gb": 24}, {"node_columns": {"cpu": "total_cpus"}}, (12, 24), None),
        ({"total_cpus": 12, "mem_gb": 24, "count": [1]}, {}, (12, 24), None),
        ({"total_cpus": 12, "mem_gb": 24, "count": [None]}, {}, (12, 24), None),
        ({"cpu": 12, "mem_per_cpu": 2}, {}, (12, 24), None),
        ({"cpu": 12, "mem_per_cpu": 0.2}, {}, REFUSED, None),
        ({"cpu": 1, "RealMemory": 512}, {}, (1, 0.5), None),
        ({"cpu": 12, "RealMemory": 5, "ram": 24}, {"node_columns": {"memory": "ram"}}, (12, 24), None),
        ({"cpu": 12, "mem_gb": -0.5}, {}, REFUSED, None),
        ({"cpu": 12, "mem_gb": 1, "gpu": 1.5}, {}, REFUSED, None),
        ({"cpu": 12, "mem_gb": 1, "count": [0]}, {}, REFUSED, None),
    ],
    ids=str,
)
def test_the_size_of_a_node(columns, options, size, fact):
    trace = outcome(imported, {}, {"count": [3]} | columns, **options)
    if size == REFUSED:
        assert trace == REFUSED
    else:
        assert (*column(trace.nodes, "cpu_milli", 1000), *column(trace.nodes, "memory_b", GIB)) == size
        assert noted(trace, "divided by") == bool(fact)


def test_nodes_join_and_leave_relative_to_the_first_job():
    nodes = {"name": list("abcde"), "cpu": 4, "join": [None, 50, 100, 130, 20], "leave": [100, 170, None, 101 + 60, 99]}
    found = imported({"submit": [100]}, nodes).nodes
    assert (column(found, "node_id"), column(found, "name")) == ([0, 1, 2], list("bcd"))
    assert (column(found, "t_add", S), column(found, "t_remove", S)) == ([None, None, 30], [70, None, 61])


def test_the_other_columns_of_a_node():
    nodes = {"name": ["GPU_01", "B", "C", "d.e"], "gpu": [1, 0, 0, 0], "model": "T4", "disk_gb": 3, "zone": "z 1"}
    trace = imported({}, nodes | {"max_pods": [5, None, None, 1], "taints": [None, "a:NoSchedule", None, None]})
    found = trace.nodes
    assert (column(found, "name"), column(found, "gpu_model")) == (
        ["gpu-01", "b", "c", "d.e"],
        ["T4", None, None, None],
    )
    assert (column(found, "max_pods"), column(found, "disk_b", GIB)) == ([5, None, None, 1], [3] * 4)
    assert [bool(taints) for taints in column(found, "taints")] == [False, True, False, False]
    assert (
        noted(trace, "GPU_01", "gpu-01", "2 more") and noted(trace, "zone", "z 1") and not noted(trace, "z 1", "more")
    )
    assert noted(imported({}, {"name": ["A", "B"]}), "renamed", "1 more")


@pytest.mark.parametrize(
    ("name", "counts", "clashes"),
    [
        ("a-1", [2, 1], True),
        ("a-0", [3, 1], True),
        ("a-2", [2, 1], False),
        ("a-3", [2, 1], False),
        ("a-01", [3, 1], False),
        ("a-x", [3, 1], False),
        ("a-0", [1, 1], False),
        ("a-1", [3, 2], False),
        ("b-0", [3, 1], False),
    ],
)
def test_a_name_may_not_be_that_of_a_node_of_a_group(name, counts, clashes):
    nodes = {"name": ["a", name], "count": counts, "cpu": 1}
    if clashes:
        with pytest.raises(InputError, match=pattern("row 2", f"{counts[0]} nodes")):
            imported({}, nodes)
    else:
        assert column(imported({}, nodes).nodes, "name") == ["a", name]


def test_names_are_present_and_distinct():
    for last, facts in ((None, ["row 300", "empty"]), ("n7", ["row 300", "twice", "row 8"])):
        with pytest.raises(InputError, match=pattern(*facts)):
            imported({}, {"name": [*(f"n{i}" for i in range(299)), last], "cpu": 1})


def propose(cores, gib, gpus=0, models=(None,), run=10, **options):
    cpu, memory, gpu = np.broadcast_arrays(1000 * array(*cores), GIB * np.array(gib, float), np.array(gpus, float))
    start, asked = np.zeros(len(cpu), np.int64), {"cpu": cpu, "memory": memory, "gpu": gpu}
    return proposed_nodes(start, start + run, asked, pa.array(models, pa.utf8()), **options)


@pytest.mark.parametrize(
    ("cores", "gib", "gpus", "summary"),
    [
        ([math.nan], math.nan, math.nan, "1 node of 8 cores, 32 GiB"),
        ([1], 0, 0, "1 node of 8 cores, 1 GiB"),
        ([1], 2, 0.5, "1 node of 8 cores, 16 GiB and 1 GPU"),
        ([1], 2.001, 0, "1 node of 8 cores, 32 GiB"),
        ([0], 77, 0, "1 node of 8 cores, 77 GiB"),
        ([1] * 200 + [33], 0, 0, "4 nodes of 64 cores, 1 GiB"),
        ([1] * 50 + [5], 0, 0, "4 nodes of 16 cores, 1 GiB"),
        ([2] * 9, 1, 0, "3 nodes of 8 cores, 4 GiB"),
        ([0] * 9, 8, 0, "3 nodes of 8 cores, 32 GiB"),
        ([0] * 5, 0, 4, "3 nodes of 8 cores, 32 GiB and 8 GPUs"),
        ([1000.5], 0, 0, "1 node of 1001 cores, 1 GiB"),
    ],
)
def test_proposed_nodes_hold_the_largest_pod_and_the_demand(cores, gib, gpus, summary):
    assert propose(cores, gib, gpus)[1] == f"nodes: none given, proposed {summary}"


def test_proposed_nodes_have_the_disk_and_the_extended_resources_that_jobs_request():
    trace = imported({"cpu": [2, 2], "disk_gb": [10, 30], "a.io/fpga": [0, 3]})
    assert column(trace.nodes, "disk_b", GIB) == [128]  # 10 GiB for each of 8 cores, rounded up
    assert column(trace.nodes, "extended") == [[{"name": "a.io/fpga", "qty": 8}]]
    assert "infeasible" not in str(check(trace))


def test_disk_requests_are_left_out_if_the_nodes_state_no_disk():
    trace = imported({"cpu": [1, 1], "disk_gb": [10, 0]}, {"cpu": [4]})
    assert column(trace.pods, "disk_b") == [None, None]
    assert [count for reason, count in trace.manifest.changes.items() if "disk" in reason] == [1]


@pytest.mark.parametrize("name", ["disk_gb", "a.io/fpga"])
def test_a_request_that_no_node_has_is_a_warning(name):
    trace = imported({"cpu": 1, name: [2, 3]}, {"cpu": [4], name: 2})
    assert noted(trace, "warning", "1 of 2 jobs", name)


def test_a_proposed_node_has_four_times_the_usual_cores_and_the_ratio_of_the_work():
    for size, following in itertools.pairwise((8, 16, 32, 64, 96, 128, 192, 256, 65)):
        assert [column(propose([size / 4 + more], 0)[0], "cpu_milli", 1000) for more in (0, 0.001)] == [
            [size],
            [following],
        ]
    assert column(propose([1, 1], [1, 9], run=np.array([70, 10]))[0], "memory_b") == [16 * GIB]
    assert [column(propose([0], gib)[0], "memory_b") for gib in (0, 33)] == [[32 * GIB], [33 * GIB]]
    assert column(propose([1], 1, at_least=5)[0], "count") == [5]


@pytest.mark.parametrize(("models", "model"), [(["T4|A10", None, "T4|A10"], "T4"), (["T4", None, "A10"], None)])
def test_proposed_nodes_have_a_gpu_model_only_if_the_jobs_agree(models, model):
    trace = imported({"gpu": 1, "gpu_model": models, "node_selector": "a=b"})
    assert column(trace.nodes, "gpu_model") == [model] and column(trace.nodes, "node_id") == [0]
    changes = {reason.partition(":")[0]: count for reason, count in trace.manifest.changes.items()}
    assert (changes.pop("GPU models", None), changes.pop("node selectors")) == (None if model else 2, 1)
    assert list(changes.values()) == [1] and trace.table("templates") is None


@pytest.mark.parametrize("seed", range(8))
def test_the_level_of_demand_is_its_ninth_decile_over_the_busy_time(seed):
    rng = np.random.default_rng(seed)
    start, run, amount = rng.integers(0, 300, 12), rng.integers(1, 40, 12), rng.integers(0, 9, 12) / 8
    demand = np.array([amount[(start <= t) & (t < start + run)].sum() for t in range(340)])
    assert level(start, run, amount) == np.quantile(demand[demand > 0], 0.9, method="inverted_cdf")
    assert level(start, run, 0 * amount) == 0


def test_a_job_is_unfit_if_its_quorum_exceeds_the_slots_of_the_nodes_that_it_may_use():
    nodes = {"count": [1, 2, 1], "cpu": [8, 4, 2], "mem_gb": [4, 8, 0], "gpu": [2, 1, 0], "model": ["A", "B", None]}
    nodes["partition"] = ["p", "q", "q"]
    kinds = [dict(zip(nodes, values, strict=True)) for values in zip(*nodes.values(), strict=True)]
    rng = np.random.default_rng(0)
    choices = {
        "cpu": [1, 1, 2, 3, 8],
        "mem_gb": [0, 0, 2, 3],
        "gpu": [0, 0, 0.5, 1],
        "gpu_model": [None, None, "a", "A|B"],
    }
    choices |= {"queue": [None, "p", "q", "other"], "max_per_node": [1, 9, 9]}
    jobs = [{name: values[rng.integers(len(values))] for name, values in choices.items()} for _ in range(150)]

    def slots(job, node):
        if job["queue"] in ("p", "q") and job["queue"] != node["partition"]:
            return 0
        has_model = job["gpu_model"] is None or node["model"] in job["gpu_model"].upper().split("|")
        room = node | {"gpu": node["gpu"] * has_model}
        most = 1 if job["max_per_node"] == 1 else 9
        return node["count"] * int(
            min([most, *(room[name] // job[name] for name in ("cpu", "mem_gb", "gpu") if job[name])])
        )

    fitting = np.array([sum(slots(job, node) for node in kinds) for job in jobs])
    table = {name: [job[name] for job in jobs] for name in choices}
    for quorum in (np.maximum(fitting, 1), fitting + 1):
        trace = imported(table | {"nodes": (quorum + 2).tolist(), "gang_min": quorum.tolist()}, nodes, totals="none")
        assert noted(trace, f"{(quorum > fitting).sum()} of 150 jobs can never start")
    assert count_of(trace.manifest.changes, "queues") == sum(job["queue"] not in ("p", "q") for job in jobs)


UNEQUAL = {"cpu": [2, 16, 64, 5], "mem_gb": [50, 10, 3, 1], "gpu": [0, 1, 8, 2], "partition": list("pppq")}


@pytest.mark.parametrize(
    ("job", "totals", "shares"),
    [
        ({"nodes": 2, "cpu": 32}, "cpu", [(16, 0, 0)] * 2),
        ({"nodes": 2, "cpu": 80}, "cpu", [(16, 0, 0), (64, 0, 0)]),
        ({"nodes": 2, "cpu": 81}, "cpu", None),
        ({"nodes": 3, "cpu": 28}, "cpu", [(5, 0, 0), (11, 0, 0), (12, 0, 0)]),
        ({"nodes": 3, "cpu": 27.5, "queue": "p"}, "cpu", [(2, 0, 0), (12.5, 0, 0), (13, 0, 0)]),
        ({"nodes": 3, "cpu": 28, "mem_gb": 3}, "cpu", [(2, 3, 0), (13, 3, 0), (13, 3, 0)]),
        ({"nodes": 3, "cpu": 28, "mem_gb": 4}, "cpu", None),
        ({"nodes": 2, "cpu": 4, "mem_gb": 55}, ["cpu", "memory"], [(2, 10, 0), (2, 45, 0)]),
        ({"nodes": 3, "cpu": 3, "gpu": 7}, "gpu", [(3, 0, 1), (3, 0, 2), (3, 0, 4)]),
        ({"nodes": 4, "cpu": 1, "gpu": 4}, "gpu", [(1, 0, 0), (1, 0, 1), (1, 0, 1), (1, 0, 2)]),
        ({"nodes": 5, "cpu": 5}, "cpu", None),
        ({"nodes": 2, "cpu": 80}, "none", None),
    ],
    ids=str,
)
def test_totals_are_divided_as_evenly_as_unequal_nodes_allow(job, totals, shares):
    jobs = {name: [2 if name in ("nodes", "cpu") else None, value, value] for name, value in job.items()}
    trace = imported(jobs, UNEQUAL, totals=totals)
    assert noted(trace, "2 of 3 jobs can never start") == (shares is None)
    if shares:
        pods = trace.pods[2:]
        requests = column(pods, "cpu_milli", 1000), column(pods, "memory_b", GIB), column(pods, "gpu_count")
        assert sorted((cpu, gib or 0, gpus) for cpu, gib, gpus in zip(*requests, strict=True)) == sorted(shares * 2)
        assert column(pods, "gpu_milli") == [1000 * bool(gpus) for gpus in requests[2]]
        assert list(trace.manifest.changes.values()).count(2) >= (len(set(shares)) > 1)
        assert column(trace.pods[:2], "cpu_milli") == [1000 if "cpu" in totals else 2000] * 2


def test_uneven_jobs_are_counted():
    assert count_of(imported({"nodes": [2, 2], "cpu": 80}, UNEQUAL, totals="cpu").manifest.changes, "unequal") == 2


def test_gpu_models_that_share_a_node_are_requested_as_resources():
    nodes = {"NODELIST": ["a", "b"], "CPUS": 8, "GRES": ["gpu:t4:1,gpu:a100:2", "gpu:V100:4"]}
    trace = imported({"gpu": [2, 1, 2, 4, 0, 1], "gpu_model": ["a100", "A100", "t4", "v100", "v100", None]}, nodes)
    typed = [{one["name"][15:]: one["qty"] for one in row} for row in column(trace.pods, "extended")]
    assert typed == [{"a100": 2}, {"a100": 1}, {"t4": 2}, {}, {}, {}]
    assert column(trace.pods, "gpu_models") == [None, None, None, ["V100"], None, None]
    assert noted(trace, "1 of 6 jobs can never start", "row 3")


def test_the_column_labels_decides_the_keys_that_it_uses():
    nodes = {"cpu": [4, 4], "edge": ["yes", "no"], "site": ["a", "b"], "labels": ["edge=yes", None]}
    trace = from_jobs([{"run": 1, "cpu": 1}], nodes)
    assert list(map(dict, trace.nodes["labels"].to_pylist())) == [{"edge": "yes", "site": "a"}, {"site": "b"}]


@pytest.mark.parametrize(
    ("jobs", "count"),
    [
        ({"cpu": 20 * [2]}, 5),
        ({"cpu": 20 * [1.5]}, 4),  # a node of 8 cores holds five
        ({"cpu": 40 * [2], "submit": range(40)}, 10),
        ({"cpu": 221 * [0.001]}, 3),  # a node has 110 pod slots
    ],
)
def test_proposed_nodes_hold_all_pods_that_never_end(jobs, count):
    nodes = from_jobs(pd.DataFrame(jobs)).nodes
    assert (nodes["count"].to_pylist(), nodes["cpu_milli"].to_pylist()) == ([count], [8000])


@pytest.mark.parametrize(
    ("asked", "size", "units", "mib"),
    [
        (1, 2000, {"memory": "GiB"}, 1024),
        (1, 2000, {"memory": "MiB"}, 1),
        (50, 2000, {}, 50),  # 50 GiB would fit no node
        (2048, 16, {}, 2048),  # no common unit lets the job fit
    ],
)
def test_one_header_gets_two_units_only_on_request_or_by_necessity(asked, size, units, mib):
    trace = from_jobs([{"run": 1, "cpu": 1, "memory": asked}], [{"cpu": 2, "memory": size}], units=units)
    assert trace.pods["memory_b"].to_pylist() == [mib << 20]

"""What a table states is believed: its zeros, its totals, and each word of its headers."""

import re
import shlex

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.formats.raw_files import is_header
from tests.unit.traces.job_tables import GIB, NODES, S, column, imported


def sums(trace):
    pods = trace.pods.to_pandas()
    amounts = {"cpu": pods["cpu_milli"] / 1000, "gpu": pods["gpu_count"] * pods["gpu_milli"] / 1000}
    return pd.DataFrame(amounts | {"memory": pods["memory_b"] / GIB}).groupby(pods["workload_id"]).sum()


def advised_columns(error):
    return dict(shlex.split(option)[0].split("=") for option in re.findall(r"--column (\S+=[^\s;]+)", error.hint))


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("count", ["workers", "replicas", "nodes", "num_tasks"])
@pytest.mark.parametrize("form", ["header", "product", "option", "one option"])
def test_the_requests_of_a_row_add_up_to_its_totals(seed, count, form):
    rng = np.random.default_rng(seed)
    pods = rng.integers(1, 10, 12)
    cpu = pods * rng.integers(1, 5, 12)
    gpu = rng.integers(0, 12, 12) * (form != "product") + pods * (form == "product")
    memory = rng.integers(8, 64, 12)
    plain = {"cpus": cpu, "gpus": gpu, "mem_gb": memory}
    named = {f"total_{name}": values for name, values in plain.items()}
    tables = {"header": named, "product": plain | {"cpus_each": cpu // pods}, "option": plain, "one option": named}
    totals = {"option": ["cpu", "gpu", "memory"], "one option": ["cpu"]}.get(form, [])
    columns = {name: values.tolist() for name, values in {count: pods, **tables[form]}.items()}
    found = sums(imported(columns, NODES | {"count": [20]}, totals=totals))
    np.testing.assert_allclose(found, np.stack([cpu, gpu, memory], axis=1), atol=0.01)


def test_a_column_without_the_word_stays_per_pod_and_an_option_overrules_the_word():
    jobs = {"workers": [4], "total_cpus": 16, "mem_gb": 2}
    assert sums(imported(jobs)).loc[0].tolist() == [16, 0, 8]
    assert sums(imported(jobs, totals=["none"])).loc[0].tolist() == [64, 0, 8]


@pytest.mark.parametrize("other", [{"cpu_used": [2, 4]}, {"gpu": 1, "gpu_memory_gb": [8, 16]}, {"cpu_limit": [8, 16]}])
def test_another_quantity_that_differs_by_the_count_shows_no_total(other):
    found = sums(imported({"workers": [2, 2], "cpus": [4, 8], "mem_gb": [16, 32], **other}))
    assert found[["cpu", "memory"]].to_numpy().tolist() == [[8, 32], [16, 64]]


@pytest.mark.parametrize(
    ("sizes", "chosen"),
    [
        ({"Total Cores / Node": [32, 64], "mem_gb": [128, 256]}, {}),
        ({"sockets": 2, "cores_per_socket": [16, 32], "total_cores": [32, 64], "mem_gb": [128, 256]}, {}),
        ({"sockets": 2, "cores_per_socket": [16, 32], "total_cores": [128, 512], "mem_gb": [128, 256]}, {}),
        ({"cap_cpu": [128, 512], "cap_mem_gb": [512, 2048], "cpu_per_machine": [32, 64]}, {}),
        ({"cap_cpu": [128, 512], "cap_mem_gb": [512, 2048], "cpu_per_machine": [32, 64]}, {"cpu": "cpu_per_machine"}),
    ],
)
def test_the_same_nodes_in_other_words(sizes, chosen):
    found = imported({}, {"nodes": [4, 8], **sizes}, node_columns=chosen).nodes
    assert (column(found, "cpu_milli", 1000), column(found, "memory_b", GIB)) == ([32, 64], [128, 256])


def test_an_empty_pool_adds_no_nodes():
    found = imported({}, {"nodes": [0, 2], "total_cores": [0, 16], "total_mem_gb": [0, 64]}).nodes
    assert (column(found, "count"), column(found, "cpu_milli", 1000)) == ([2], [8])


def test_a_fraction_of_several_gpus_is_offered_as_a_total():
    with pytest.raises(InputError, match="--total gpu"):
        imported({"workers": [38], "gpu": 7.5})


def test_the_advice_for_totals_that_do_not_divide_works():
    nodes = {"count": [3], "total_cpus": [32], "total_mem_gb": [128]}
    with pytest.raises(InputError, match="do not divide") as refused:
        imported({}, nodes)
    chosen = {name.removeprefix("nodes."): header for name, header in advised_columns(refused.value).items()}
    found = imported({}, nodes, node_columns=chosen).nodes
    assert (column(found, "cpu_milli", 1000), column(found, "memory_b", GIB)) == ([32], [128])


@pytest.mark.parametrize("header", ["SubmissionDelay", "arrival_delay", "planned_arrival"])
def test_a_header_with_a_word_for_submission_is_offered(header):
    jobs = {"run_s": [5, 5, 5], "cpu": 1, header: [40, 0, 80]}
    with pytest.raises(InputError) as refused:
        from_jobs(jobs)
    trace = from_jobs(jobs, columns=advised_columns(refused.value), units={"submit": "s"})
    assert sorted(column(trace.pods, "t_submit", S)) == [0, 40, 80]


@pytest.mark.parametrize("header", ["arrival_rate", "created_by", "submit_count"])
def test_other_facts_about_a_submission_are_no_times(header):
    assert column(from_jobs({"run_s": [5, 5], "cpu": 1, header: [40, 7]}).pods, "t_submit") == [0, 0]


@pytest.mark.parametrize(
    "lines",
    [
        ["501|2026-05-04T00:10:00|3600|gpu|COMPLETED", "502|2026-05-04T01:10:00|3600|batch|COMPLETED"],
        ["a,0,Unknown,4,cpu", "b,5,60,8,gpu", "c,9,70,2,gpu"],
    ],
)
@pytest.mark.parametrize("subject", ["jobs", "nodes"])
def test_a_row_of_data_is_no_header(tmp_path, lines, subject):
    (tmp_path / "table.csv").write_text("\n".join(lines))
    tables = {"jobs": [{"run_s": 1, "cpu": 1}], subject: tmp_path / "table.csv"}
    with pytest.raises(InputError, match="has no header"):
        from_jobs(**tables)


def test_a_header_of_unknown_names_precedes_a_row_with_a_known_one(tmp_path):
    (tmp_path / "jobs.csv").write_text("a,b,c,d\n0,5,1,gpu\n3,5,1,cpu\n")
    assert from_jobs(tmp_path / "jobs.csv", columns={"submit": "a", "run": "b", "cpu": "c"}).pods.num_rows == 2


def test_the_numbers_that_pandas_writes_are_a_header(tmp_path):
    pd.DataFrame([[0, 5, 1], [3, 5, 1]]).to_csv(tmp_path / "jobs.csv", index=False)
    assert from_jobs(tmp_path / "jobs.csv", columns={"submit": "0", "run": "1", "cpu": "2"}).pods.num_rows == 2
    assert is_header("0,1,2,3\n") and is_header(",0,1,2") and not is_header("0,1,3")


USAGE = {"time": [0, 900, 0, 900], "vm_id": ["vm-1", "vm-1", "vm-2", "vm-2"], "cpu_percent": [25, 25, 50, 50]}


def test_usage_matches_the_column_that_has_its_names():
    trace = from_jobs({"vm_id": ["vm-2", "vm-1"], "vm_name": ["db", "web"], "vcpu": [8, 4]}, usage=USAGE)
    usage = trace.table("usage").to_pandas()
    assert usage.groupby("subject_id")["cpu_mean"].mean().tolist() == [4000, 1000]


def test_usage_without_requests_offers_their_column():
    machines = {"vm_id": ["vm-1", "vm-2"], "granted_procs_per_guest_cpu": [4, 8]}
    with pytest.raises(InputError, match="no requests") as refused:
        from_jobs(machines, usage=USAGE)
    assert from_jobs(machines, usage=USAGE, columns=advised_columns(refused.value)).table("usage") is not None


@pytest.mark.parametrize(
    ("name", "text", "is_factor"),
    [
        ("wind.csv", "time_s,speed\n0,0.8\n", False),
        ("data.csv", "time_s,speed\n0,3.4\n9,2.9\n", False),
        ("data.csv", "time_s,speed,direction\n0,1.4,270\n", False),
        ("wind.csv", "time_s,speed factor\n0,3.4\n", True),
        ("turbo.csv", "time_s,speed\n0,1.5\n", True),
        ("data.csv", "time_s,node,speed\n0,n,3\n", True),
    ],
)
def test_a_speed_that_is_unlikely_to_be_a_factor_is_asked_about(tmp_path, name, text, is_factor):
    (tmp_path / name).write_text(text)
    nodes = [{"name": "n", "cpu": 4}]
    if is_factor:
        assert imported({"cpu": 1}, nodes, signals=tmp_path / name).table("signals") is not None
    else:
        with pytest.raises(InputError, match="speed factor"):
            imported({"cpu": 1}, nodes, signals=tmp_path / name)

"""Tables whose columns mean something other than an amount per pod in the default unit."""

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs

NODES = "name,count,cpus,mem_gb,gpus n,4,32,128,4"
ONE_JOB = "submit,run,cpus 0,10,1"
TOTALS = "job,submit,run,nodes,cpus,gpus a,0,100,2,64,4 b,1,100,1,8,1 c,2,100,4,128,4"
GIB = 2**30


@pytest.fixture
def read(tmp_path):
    def read(jobs, nodes=NODES, **options):
        for name, text in (("jobs.csv", jobs), ("nodes.csv", nodes)):
            (tmp_path / name).write_text(text.replace(" ", "\n") + "\n")
        return from_jobs(tmp_path / "jobs.csv", tmp_path / "nodes.csv", **options)

    return read


def pods(trace, name):
    return trace.pods[name].to_pylist()


def warns(trace, text):
    return any(note.startswith("warning") and text in note for note in trace.notes)


@pytest.mark.parametrize(
    ("nodes", "options", "expected"),
    [
        ("nodes,total_cpus,total_gpus,total_mem_gb 4,128,16,512", {}, (32, 4, 128)),
        ("nodes,cpus,gpus,total_mem_gb 4,32,4,512", {}, (32, 4, 128)),
        ("nodes,total_cpus,gpus,mem_gb 4,32,4,128", {"node_columns": {"cpu": "total_cpus"}}, (32, 4, 128)),
        ("nodes,cpus,gres,mem_per_core_gb 4,32,gpu:a100:4(S:0-1),4", {}, (32, 4, 128)),
        ("nodes,cap_cpu,cpu_per_machine,gpus,cap_mem_gb 3,96,32,4,384", {}, (32, 4, 128)),
        ("nodes,cpus,all_cpus,gpus,mem_gb 4,32,128,4,128", {}, (32, 4, 128)),
        ("cpu,cores,gpu,num_gpus,mem_gb Xeon,32,A100,4,128", {}, (32, 4, 128)),
    ],
)
def test_node_sizes(read, nodes, options, expected):
    trace = read(ONE_JOB, nodes, **options)
    (node,) = trace.nodes.to_pylist()
    assert (node["cpu_milli"] / 1000, node["gpu_count"], node["memory_b"] / GIB) == expected


@pytest.mark.slow
def test_a_job_cancelled_in_the_queue_is_dropped_and_counted(read):
    trace = read("submit,start,end,cpus,state 0,1,100,1,DONE 10,,5000,1,CANCELLED 20,21,200,1,CANCELLED 30,,40,1,DONE")
    assert pods(trace, "run_us") == [99e6, 179e6, 10e6]
    assert trace.manifest.drops == {"jobs that never started": 1}


def test_a_constant_request_follows_the_totals_beside_it(read):
    trace = read(TOTALS)
    assert sum(pods(trace, "gpu_count")) == 9
    assert warns(trace, "like the other requests")


def test_naming_one_total_warns_of_the_others(read):
    assert warns(read(TOTALS, totals=["gpu"]), "add --total cpu")


@pytest.mark.parametrize(("first", "second", "expected"), [(64, 64, [32, 32]), (32, 16, [32, 16])])
def test_a_row_per_host_is_one_pod(read, first, second, expected):
    trace = read(f"job,submit,run,nodes,host,ncpus 1,0,9,2,n-0,{first} 1,0,9,2,n-1,{second}")
    assert pods(trace, "cpu_milli") == [1000 * cpus for cpus in expected]
    assert trace.workloads["gang_min"].to_pylist() == [2]


@pytest.mark.slow
def test_identical_rows_are_warned_of(read):
    assert warns(read("job,submit,run,cpus 1,0,9,4 1,0,9,4"), "jobs.csv:3")
    assert not warns(read("job,submit,run,cpus,pod 1,0,9,4,a 1,0,9,4,b"), "repeating")


def test_memory_per_cpu_and_gres(read):
    trace = read("submit,run,cpus,mem_per_cpu_gb,gres 0,9,8,4,gpu:2 1,9,2,4,gpu:2080:3 2,9,1,4,gpu:t4 3,9,1,4,nic:2")
    assert pods(trace, "memory_b") == [32 * GIB, 8 * GIB, 4 * GIB, 4 * GIB]
    assert pods(trace, "gpu_count") == [2, 3, 1, 0]
    with pytest.raises(InputError, match="is per CPU"):
        read("submit,run,mem_per_cpu_gb 0,9,4")


@pytest.mark.parametrize("name", ["accelerators", "accelerator"])
def test_a_count_of_accelerators_is_warned_of(read, name):
    assert warns(read(f"submit,run,cpus,{name} 0,9,1,2"), f"--column gpu={name}")


@pytest.mark.parametrize(
    ("jobs", "units"),
    [
        ("submit,start,end,runtime_h,cpus 0,0,2,2,4 1,2,5,3,4", {}),
        ("submit,start,end,cpus 0,0,2,4 1,2,5,4", {"submit": "h"}),
        ("submit,start,end,cpus 0,0,2,4 1,2,5,4", {"end": "h"}),
        ("submit_h,start,end,cpus 0,0,7200,4 1,7200,18000,4", {}),
    ],
)
def test_the_unit_of_times_follows_from_other_columns(read, jobs, units):
    trace = read(jobs, units=units)
    assert [pods(trace, name)[1] / 3600e6 for name in ("t_submit", "t_start", "t_end", "run_us")] == [1, 2, 5, 3]


def test_pbs_names(read):
    names = ",".join(f"Resource_List.{name}" for name in ("nodect", "ncpus", "mem", "walltime"))
    trace = read(f"qtime,{names},resources_used.walltime 0,2,16,128gb,02:00:00,01:00:00")
    assert [pods(trace, name) for name in ("cpu_milli", "memory_b", "run_us")] == [
        [x] * 2 for x in (8e3, 64 * GIB, 36e8)
    ]


@pytest.mark.parametrize(("other", "size"), [("1,512Mi", 10**9), ("500m,2G", GIB), ("1,512M", GIB)])
def test_suffixes_are_decimal_among_kubernetes_quantities(read, other, size):
    trace = read(f"creationTimestamp,run,cpu,memory 0,9,1,1G 1,9,{other}")
    assert pods(trace, "memory_b")[0] == size
    assert warns(trace, "Kubernetes means") == other.startswith("500m")

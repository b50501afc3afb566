"""The columns and states of exports, and the files that are exports but no tables."""

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.formats import trace_format
from ksched.traces.table_reader.header_words import words_of
from tests.unit.messages import count_of, pattern
from tests.unit.traces.job_tables import GIB, S, column, imported, noted


@pytest.mark.parametrize(
    ("name", "words"),
    [("ramGiB", "ram_gib"), ("CPUTime", "cpu_time"), ("numGPUs", "num_gpus"), ("RAMBYTES", "ram_bytes")],
)
def test_the_words_of_a_header(name, words):
    assert words_of(name) == words


@pytest.mark.parametrize(
    ("name", "value"),
    [("ramBytes", GIB), ("MemoryMB", 1024), ("memGiB", 1), ("memoryRequestBytes", GIB), ("ramByteRequestAverage", GIB)],
)
def test_memory_in_camel_case_is_read_with_its_unit(name, value):
    assert column(imported({"cpu": 16, name: [value]}).pods, "memory_b") == [GIB]


def test_an_unknown_name_in_camel_case_is_offered_unless_it_is_usage():
    assert noted(imported({"cpu": 1, "myRamSize": [512]}), "--column memory=myRamSize")
    assert not noted(imported({"cpu": 1, "ramByteUsageAverage": [512], "peakRam": 9}), "warning")


@pytest.mark.parametrize(
    "name", ["node_capacity_cpu_cores", "nodeCpu", "allocatable_cpu", "machine_cores", "cpu_quota"]
)
def test_the_size_of_a_node_is_read_or_offered_only_for_nodes(name):
    assert not noted(imported({name: [16]}), f"cpu={name}")
    trace = imported({}, {"mem_gb": 8, name: [16]})
    assert trace.nodes["cpu_milli"].to_pylist() == [16_000] or noted(trace, f"--column nodes.cpu={name}")


def test_a_capacity_that_is_chosen_as_a_request_is_doubted():
    assert noted(imported({"cpu_capacity": [16]}, columns={"cpu": "cpu_capacity"}), "warning", "size of a node")


@pytest.mark.parametrize("model", [None, "T4"])
def test_a_gpu_type_needs_none_among_the_nodes(model):
    trace = imported({"gpu": [1], "gpu_type": [model]}, {"cpu": [8], "mem_gb": 8, "gpu": 1})
    assert column(trace.pods, "gpu_models") == [model and [model]]
    assert noted(trace, "can never start") == bool(model)


@pytest.mark.parametrize(("size", "is_doubted"), [(2, True), (12, True), (480, False)])
def test_a_number_of_drives_is_doubted(size, is_doubted):
    nodes = {"cpu": [16], "mem_gb": 16, "ssd": size}
    assert column(imported({"cpu": 1}, nodes).nodes, "disk_b", GIB) == [size]
    assert noted(imported({"cpu": 1}, nodes), "warning", "drives", "--column nodes.disk=") == is_doubted
    assert not noted(imported({"cpu": 1}, nodes, node_units={"disk": "gib"}), "drives")


@pytest.mark.parametrize("state", ["skipped", "manual", "Waiting", "PENDING"])
@pytest.mark.parametrize("times", [{"start": [1, None], "end": [9, None]}, {"end": [9, 7]}, {"duration": [8, None]}])
def test_a_job_that_never_ran_is_left_out(state, times):
    trace = from_jobs({"created_at": [0, 2], "cpu": 1, "status": ["success", state], **times})
    assert len(trace.pods) == count_of(trace.manifest.drops, "never started") == 1


def test_without_states_a_job_that_neither_started_nor_ended_is_left_out():
    trace = from_jobs({"submit": [0, 2, 4], "start": [1, None, 5], "end": [9, None, None]})
    assert column(trace.pods, "t_submit", S) == [0, 4]


def test_a_list_of_pods_without_times_loses_those_that_had_ended():
    trace = from_jobs({"submit": [0, 2, 4, 6], "phase": ["Running", "Succeeded", "Failed", "Pending"]})
    assert column(trace.pods, "t_submit", S) == [0, 6]
    assert count_of(trace.manifest.drops, "had ended") == 2


def test_pods_that_may_be_demand_are_kept():
    assert len(from_jobs({"submit": [0, 2], "phase": ["Running", "Pending"]}).pods) == 2
    assert len(from_jobs({"submit": [0, 2], "end": [9, None], "status": ["deleted", "ready"]}).pods) == 2


TASKS = "10,20,1,1,120,Waiting,,\n30,90,2,2,2,Terminated,100,0.01\n"


def test_alibabas_waiting_tasks_are_left_out(tmp_path):
    (tmp_path / "batch_task.csv").write_text(TASKS)
    assert column(trace_format("alibaba-2017").read(tmp_path, "tasks").pods, "run_us", S) == [60, 60]
    (tmp_path / "batch_task.csv").write_text("M1,9,j,1,Waiting,10,0,50,1\nM2,1,j,1,Terminated,10,40,50,1\n")
    assert column(trace_format("alibaba-2018").read(tmp_path, "tasks").pods, "run_us", S) == [30]


def test_a_header_above_a_published_table_is_named(tmp_path):
    (tmp_path / "batch_task.csv").write_text("create_timestamp,modify_timestamp,job_id\n" + TASKS)
    with pytest.raises(InputError, match=pattern("has a header", "ksched traces import")):
        trace_format("alibaba-2017").read(tmp_path, "tasks")


@pytest.mark.parametrize(
    ("text", "command"),
    [
        (
            "NAME   READY   STATUS    RESTARTS   AGE   IP\nweb    1/1     Running   0          2d    10.0.0.1\n",
            "record",
        ),
        ("NAMESPACE   NAME   COMPLETIONS   DURATION   AGE\nci          a      1/1           9s         2d\n", "record"),
        (
            "$ kubectl get nodes\nNAME   STATUS   ROLES    AGE   VERSION\nn1     Ready    <none>   9d    v1.34\n",
            "snapshot",
        ),
        ("NAME   CPU(cores)   MEMORY(bytes)\nweb    3m           20Mi\n", "snapshot"),
        ("Name:               n1\nRoles:              <none>\nLabels:             a=b\n", "snapshot"),
        ("Name:         web\nNamespace:    shop\nPriority:     0\n", "snapshot"),
        ("# HELP kube_pod_info Information.\n# TYPE kube_pod_info gauge\n", "traces convert prometheus"),
        ('kube_pod_created{namespace="a",pod="b"} 1.7e+09\n', "traces convert prometheus"),
        ('{"status":"success","data":{"resultType":"matrix","result":[]}}', "traces convert prometheus"),
    ],
    ids=range(9),
)
def test_the_output_of_cluster_tools_names_the_command_to_use(text, command, tmp_path):
    (tmp_path / "export.txt").write_text(text)
    with pytest.raises(InputError, match=f"ksched {command}"):
        from_jobs(tmp_path / "export.txt")
    with pytest.raises(InputError, match=f"ksched {command}"):
        imported({}, tmp_path / "export.txt")


def test_a_reader_keeps_the_pending_pods_that_it_passes_on():
    jobs = {"submit": [0, 2], "start": [1, None], "end": [9, None], "state": ["finished", "pending"]}
    assert len(from_jobs(jobs, manifest={"importer": "mine"}).pods) == 2

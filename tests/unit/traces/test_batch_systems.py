"""Tables of known batch systems are read by their own meanings, and advice on other tables is safe to follow."""

from __future__ import annotations

import random
import re

import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.jobs.slurm import SACCT_HINT
from ksched.traces.schema import EndState

T = 1_767_225_600
GIB = 2**30


def totals(trace):
    """Return each job's pods, cores, GiB, GPUs and run time."""
    pods = trace.pods.to_pandas().fillna({"cpu_milli": 0, "memory_b": 0, "gpu_count": 0})
    return [
        (len(job), job.cpu_milli.sum() / 1000, job.memory_b.sum() / GIB, job.gpu_count.sum(), job.run_us.max() / 1e6)
        for _, job in pods.groupby("workload_id")
    ]


def warnings(trace):
    return [note for note in trace.notes if note.startswith("warning")]


def test_grid_engine_has_slots_and_requests_per_slot():
    job = {"qname": "all.q", "submission_time": T, "start_time": T + 9, "end_time": T + 109, "ru_wallclock": 100}
    job |= {"cpu": 390.5, "mem": 77.1, "pe_taskid": "NONE", "job_number": 7, "failed": 0, "exit_status": 0}
    jobs = [
        job | {"task_number": 1, "slots": 4, "category": "-l h_rt=1:00:00,h_vmem=2G,gpu=1"},
        job | {"task_number": 2, "slots": 1, "category": "-l mem_free=512M"},
        job | {"task_number": 1, "slots": 4, "category": "", "pe_taskid": "1.host"},
        job | {"task_number": 3, "slots": 1, "category": "", "start_time": 0, "end_time": 0, "ru_wallclock": 0},
    ]
    trace = from_jobs(jobs)
    assert totals(trace) == [(1, 4, 8, 1, 100), (1, 1, 0.5, 0, 100)]
    assert trace.workloads["name"].to_pylist() == ["7-1", "7-2"]
    assert trace.workloads["requested_runtime_us"].to_pylist() == [3_600_000_000, None]
    assert sum(trace.manifest.drops.values()) == 2


@pytest.mark.parametrize(
    ("asked", "expected"),
    [
        ({"nodes": "2:ppn=8:gpus=2", "pmem": "1gb", "ncpus": "1"}, (2, 16, 16, 4)),
        ({"nodes": "1:ppn=4+n7:ppn=4", "mem": "2097152kb"}, (2, 8, 2, 0)),
        ({"nodes": "1:ppn=4", "gpus": "2"}, (1, 4, 0, 2)),
        ({"select": "3:ncpus=4:mem=2gb:ngpus=1"}, (3, 12, 6, 3)),
        ({"nodect": "2", "ncpus": "6", "mem": "4gb", "select": "2:ncpus=3:mem=2gb"}, (2, 6, 4, 0)),
    ],
)
def test_pbs_requests_are_totals_however_they_were_written(asked, expected):
    job = {"ctime": T, "qtime": T + 5, "etime": T, "start": T + 60, "end": T + 660, "eligible_time": "00:01:00"}
    job |= {"resources_used.walltime": "00:10:00", "resources_used.cput": "02:00:00", "resources_used.mem": "9gb"}
    trace = from_jobs([job | {f"Resource_List.{name}": value for name, value in asked.items()}])
    assert (totals(trace), warnings(trace)) == ([(*expected, 600)], [])


def test_htcondor_has_requests_in_mib_and_removed_jobs():
    job = {"ClusterId": 8, "QDate": T, "JobCurrentStartDate": T + 10, "CPUsUsage": 0.3, "MemoryProvisioned": 2048}
    jobs = [
        job | {"ProcId": 0, "RequestCpus": 2, "RequestMemory": "1024", "JobStatus": 4, "CompletionDate": T + 70},
        job
        | {"ProcId": 1, "RequestCpus": 1, "RequestMemory": "MAX({1,MemoryUsage})", "JobStatus": 3, "CompletionDate": 0},
    ]
    trace = from_jobs([one | {"EnteredCurrentStatus": T + 70 - 20 * one["ProcId"]} for one in jobs])
    assert totals(trace) == [(1, 2, 1, 0, 60), (1, 1, 2, 0, 40)]


def test_lsf_ends_at_the_event_and_not_at_the_deadline():
    job = {"job_id": 3, "submit_time": T, "begin_time": 0, "term_time": T + 9999, "start_time": T + 5}
    job |= {"event_time": T + 35, "num_processors": 8, "num_ex_hosts": 8, "j_status": 64}
    assert totals(from_jobs([job])) == [(1, 8, 0, 0, 30)]


@pytest.mark.slow
def test_alibaba_counts_in_percent():
    task = {"job_name": "j", "task_name": "t", "start_time": 10, "end_time": 40, "plan_cpu": 200}
    assert totals(from_jobs([task | {"instance_num": 3, "plan_mem": 0.39}])) == [(3, 6, 0, 0, 30)]
    assert totals(from_jobs([task | {"inst_num": 2, "plan_mem": 16, "plan_gpu": 100}])) == [(2, 4, 32, 2, 30)]
    chosen = from_jobs([task | {"instance_num": 3, "plan_mem": 0.39}], columns={"cpu": "plan_cpu"})
    assert totals(chosen)[0][1] == 6
    pod = {"creation_time": 0, "deletion_time": 30, "cpu_milli": 2000, "num_gpu": 8, "gpu_milli": 1000}
    assert totals(from_jobs([pod])) == [(1, 2, 0, 8, 30)]


def table(**columns):
    return [
        {"submit": 60 * row, "run": 100, "mem_gb": 1, **{name: cells[row] for name, cells in columns.items()}}
        for row in range(3)
    ]


@pytest.mark.parametrize(
    ("columns", "offered"),
    [
        ({"cpu_usage": [1, 2, 3], "cpus_given": [2, 4, 4], "asked_cpus": [1, 4, 4]}, ["--column cpu=asked_cpus"]),
        ({"cpu_plan": [100, 50, 400]}, ["--column cpu=cpu_plan --unit cpu=%"]),
        ({"cpu_seconds": [7, 9, 8], "gpu_hours_required": [1, 2, 3], "cpu_vendor": ["a", "b", "c"]}, []),
        ({"job_cpu": [0.931, 11.427, 3.018]}, []),
        ({"my_cpu": [91_234, 55_112, 70_001]}, []),
    ],
)
def test_only_requests_are_offered(columns, offered):
    text = " ".join(warnings(from_jobs(table(**columns))))
    assert re.findall(r"--column \S+(?: --unit \S+)?", text) == offered


def test_a_run_time_is_offered_but_no_cpu_time():
    jobs = [{"submit": 0, "cpus": 1, "cpu_elapsed": 7, "my_elapsed": 9}]
    assert [text for text in warnings(from_jobs(jobs)) if "--column run=my_elapsed" in text and "cpu_el" not in text]


@pytest.mark.parametrize(
    ("jobs", "options", "words"),
    [
        (table(size=[100, 50, 400]), {"columns": {"cpu": "size"}}, "--unit cpu=%"),
        (table(cpu_usage=[1, 2, 3]), {"columns": {"cpu": "cpu_usage"}}, "named like usage"),
        (table(cpus=[1, 1, 1], run=[0.2, 0.1, 16]), {}, "--unit run=h"),
        (table(cpus=[1, 1, 1], run=[5e6, 7e6, 9e6]), {}, "--unit run=ms"),
    ],
)
def test_implausible_readings_name_their_option(jobs, options, words):
    assert any(words in text for text in warnings(from_jobs(jobs, **options)))
    if "unit" in words:
        meaning, unit = words.split()[1].split("=")
        assert not warnings(from_jobs(jobs, **options, units={"submit": "s", meaning: unit}))


@pytest.mark.parametrize(
    ("asked", "cores"), [({"nodes": "3", "procs": "3"}, 6), ({"nodes": "1", "procs": "4"}, 4), ({"procs": "4"}, 4)]
)
def test_torque_adds_procs_to_the_nodes_that_were_requested(asked, cores):
    job = {"ctime": T, "qtime": T, "start": T + 60, "end": T + 660, "Resource_List.mem": "3gb"}
    assert totals(from_jobs([job | {f"Resource_List.{name}": value for name, value in asked.items()}]))[0][1] == cores


CONDOR = {"ClusterId": 8, "QDate": T, "JobCurrentStartDate": T + 10, "CompletionDate": T + 70, "RequestMemory": 1024}
LSF = {"submitTime": T, "startTime": T + 5, "eventTime": T + 35, "numProcessors": 4, "jStatus": 64}


def test_htcondor_requests_hold_for_each_machine_of_a_parallel_job():
    jobs = [CONDOR | {"ProcId": number, "RequestCpus": 8, "MinHosts": hosts} for number, hosts in enumerate((2, 1))]
    trace = from_jobs(jobs)
    assert (totals(trace), warnings(trace)) == ([(2, 16, 2, 0, 60), (1, 8, 1, 0, 60)], [])


def condor_life(rng, number):
    """Draw a job that runs, is held and runs again. Return its ad and the length of its last run."""
    ad = {"ClusterId": number, "ProcId": 0, "QDate": T, "RequestCpus": 1, "RemoteWallClockTime": 0, "CompletionDate": 0}
    now = T
    for start in range(rng.randint(1, 3)):
        now += rng.choice([1, 86_400])
        run = rng.randint(1, 900)
        ad |= {"JobCurrentStartDate": now, "NumJobStarts": start + 1}
        ad["RemoteWallClockTime"] += run
        now += run
    ending = rng.choice(["completed", "removed", "held"])
    if ending == "completed":
        return ad | {"JobStatus": 4, "CompletionDate": now, "EnteredCurrentStatus": now}, run
    if ending == "removed":
        return ad | {"JobStatus": 3, "EnteredCurrentStatus": now}, run
    ad |= {"JobStatus": 3, "EnteredCurrentStatus": now + 604_800}
    if ad["NumJobStarts"] > 1:
        ad |= rng.choice([{"LastVacateTime": now}, {"LastRemoteWallClockTime": run}])
    return ad, run


def test_time_on_hold_in_htcondor_is_no_run_time():
    rng = random.Random(1)
    ads, runs = zip(*(condor_life(rng, number) for number in range(60)), strict=True)
    trace = from_jobs(list(ads))
    assert [job[-1] for job in totals(trace)] == list(runs)
    assert "all runs" not in " ".join(warnings(trace))


def test_only_universes_that_take_a_slot_are_work():
    universes = (5, 7, 9, 10, 11, 12, 13)
    trace = from_jobs([CONDOR | {"ProcId": one, "RequestCpus": 1, "JobUniverse": one} for one in universes])
    assert trace.workloads["name"].to_pylist() == ["8-5", "8-10", "8-11", "8-13"]
    assert list(trace.manifest.drops.values()) == [3]


def test_a_request_may_be_an_expression_in_every_job():
    trace = from_jobs([CONDOR | {"RequestCpus": 1, "RequestMemory": "ImageSize / 1024", "RequestDisk": "DiskUsage"}])
    assert totals(trace) == [(1, 1, 0, 0, 60)]
    assert "not evaluated" in " ".join(warnings(trace))


def test_an_expression_for_cores_is_what_was_provisioned_or_one():
    asked = [
        {"RequestCpus": "2", "CpusProvisioned": 4},
        {"RequestCpus": "x", "CpusProvisioned": 4},
        {"RequestCpus": "x"},
    ]
    trace = from_jobs([CONDOR | {"ProcId": number} | own for number, own in enumerate(asked)])
    assert [job[1] for job in totals(trace)] == [2, 4, 1]
    assert "one core" in " ".join(warnings(trace))


@pytest.mark.parametrize(
    ("asked", "pods", "is_spread"),
    [
        ({"select": "4:ncpus=2", "place": "scatter:excl"}, 4, True),
        ({"select": "4:ncpus=2", "place": "free"}, 4, False),
        ({"select": "4:ncpus=2", "place": "vscatter"}, 4, False),
        ({"select": "4:ncpus=2", "place": "group=rack"}, 4, False),
        ({"select": "4:ncpus=2"}, 4, False),
        ({"select": "4:ncpus=2", "place": "pack:shared"}, 1, False),
        ({"nodes": "4:ppn=2"}, 2, True),
    ],
)
def test_the_chunks_of_pbs_share_hosts_as_place_says(asked, pods, is_spread):
    job = {"ctime": T, "qtime": T, "start": T, "end": T + 9, "exec_host": "a/0-1+a/2-3+b/0-1+b/2-3"}
    trace = from_jobs([job | {f"Resource_List.{name}": value for name, value in (asked | {"nodect": 4}).items()}])
    assert totals(trace) == [(pods, 8, 0, 0, 9)]
    (workload,) = trace.workloads.to_pylist()
    assert (workload["gang_min"] or 1, bool(workload["one_per_node"])) == (pods, is_spread)


def test_the_advised_export_of_sacct_has_every_run_of_a_job():
    assert "-D" in SACCT_HINT.split()


def test_the_accounting_group_of_htcondor_ends_with_the_user():
    groups = ("physics.hep.ann", "physics.hep.bob", "carl")
    jobs = [CONDOR | {"ProcId": at, "RequestCpus": 1, "AccountingGroup": one} for at, one in enumerate(groups)]
    assert from_jobs(jobs).workloads["tenant"].to_pylist() == ["physics.hep", "physics.hep", None]


def test_lsf_counts_the_slots_that_a_range_of_processors_got():
    jobs = [LSF | {"jobId": 1, "maxNumProcessors": 16, "numAllocSlots": 12}]
    trace = from_jobs([*jobs, LSF | {"jobId": 2, "maxNumProcessors": 4, "numAllocSlots": 0}])
    assert [job[1] for job in totals(trace)] == [12, 4] and "range" not in " ".join(warnings(trace))


def test_only_a_single_gpu_of_alibaba_is_shared():
    pod = {"creation_time": 0, "deletion_time": 30, "cpu_milli": 2000, "gpu_milli": 500}
    pods = from_jobs([pod | {"num_gpu": 1}, pod | {"num_gpu": 4}]).pods
    assert (pods["gpu_count"].to_pylist(), pods["gpu_milli"].to_pylist()) == ([1, 4], [500, 1000])


@pytest.mark.parametrize(
    ("job", "run", "advice"),
    [
        ({"Submit": "2026-03-02T09:00:00", "ReqCPUS": 2, "CPUTimeRAW": 480}, "Elapsed", "End,Elapsed"),
        ({"ctime": T, "qtime": T, "Resource_List.ncpus": 2}, "resources_used.walltime", "--column run="),
    ],
    ids=["slurm", "pbs"],
)
def test_a_known_system_without_run_times_warns(job, run, advice):
    (warning,) = warnings(from_jobs([job]))
    assert "no job finishes" in warning and advice in warning
    assert warnings(from_jobs([job], columns={"run": ""})) == []
    assert warnings(from_jobs([job | {run: "00:01:00"}])) == []


def test_a_word_of_pbs_has_eight_bytes():
    job = {"ctime": T, "qtime": T, "start": T, "end": T + 9, "Resource_List.ncpus": 1, "Resource_List.mem": "262144kw"}
    assert totals(from_jobs([job])) == [(1, 1, 2, 0, 9)]


@pytest.mark.parametrize(
    ("job", "doubtful", "certain", "words"),
    [
        (
            {"qname": "q", "submission_time": T, "ru_wallclock": 100, "category": "-l gpu=1"},
            {"slots": 4},
            {"slots": 1},
            "may count them per slot",
        ),
        (
            {"ctime": T, "qtime": T, "start": T + 60, "end": T + 660, "Resource_List.ncpus": 1},
            {"Resource_List.mem": "512mw"},
            {"Resource_List.mem": "512mb"},
            "in Torque it has 4",
        ),
        (
            {"QDate": T, "RequestCpus": 1, "RemoteWallClockTime": 500},
            {"NumJobStarts": 2},
            {"NumJobStarts": 1},
            "sums all runs",
        ),
        (LSF, {"maxNumProcessors": 16}, {"maxNumProcessors": 4}, "least of a range"),
        (
            {"plan_cpu": 50, "plan_mem": 0.1, "instance_num": 1},
            {"create_timestamp": 10, "modify_timestamp": 40},
            {"start_time": 10, "end_time": 40},
            "include the wait",
        ),
    ],
)
def test_a_reading_that_the_manual_leaves_open_is_stated(job, doubtful, certain, words):
    assert words in " ".join(warnings(from_jobs([job | doubtful])))
    assert words not in " ".join(warnings(from_jobs([job | certain])))


SLURM_ROW = {"id_job": 1, "time_submit": T, "time_start": T + 5, "time_end": T + 65, "state": 3, "priority": 9}
SLURM_ROW |= {"nodes_alloc": 2, "cpus_req": 4, "timelimit": 10, "deleted": 0}


@pytest.mark.slow
def test_slurms_database_has_numbered_resources_and_states():
    jobs = [
        SLURM_ROW | {"tres_alloc": "1=8,2=4096,4=2,1001=2", "mem_req": 9.22337e18},
        SLURM_ROW | {"tres_alloc": "1=6,2=1024,4=1,1002=1", "mem_req": 1024, "state": 6},
        SLURM_ROW | {"tres_alloc": "", "mem_req": 1, "state": 4, "time_start": 0},
    ]
    trace = from_jobs(jobs)
    assert totals(trace) == [(2, 8, 4, 0, 60), (1, 6, 1, 0, 60)]
    assert trace.workloads["final_state"].to_pylist() == [EndState.FINISH.value, EndState.TIMEOUT.value]
    assert trace.workloads["requested_runtime_us"].to_pylist() == [600_000_000] * 2
    (warning,) = warnings(trace)
    assert "1001, 1002" in warning
    for column, gpus in ((re.search(r"gpu=(\w+)", warning)[1], [2, 0]), ("tres_1001+1002", [2, 1])):
        trace = from_jobs(jobs, columns={"gpu": column})
        assert ([job[3] for job in totals(trace)], warnings(trace)) == (gpus, [])
    with pytest.raises(InputError, match="no job has the resource 1003"):
        from_jobs(jobs, columns={"gpu": "tres_1003"})


@pytest.mark.parametrize(
    ("memory", "gib"), [("1024", 2), (str(2**63 + 1024), 4), (str(2**31 + 512), 2), ("9.22337e+18", 0)]
)
def test_slurms_database_flags_memory_per_cpu(memory, gib):
    trace = from_jobs([SLURM_ROW | {"mem_req": memory, "gres_req": "gpu:3"}])
    assert totals(trace) == [(2, 4, gib, 6, 60)]
    assert any("was rounded" in warning for warning in warnings(trace)) == (gib == 0)


def test_advice_leads_from_unknown_names_to_the_whole_job():
    job = {"batch_created": T, "batch_began": T + 10, "batch_end_time": T + 70, "number_of_workers": 3, "cores": 2}
    job |= {"normalized_memory": 0.02, "created_by": 1007, "completed": 1, "completion_seconds": 70, "max_workers": 9}
    with pytest.raises(InputError) as refused:
        from_jobs([job])
    assert refused.value.answer == ("--column submit=batch_created", "--column end=batch_end_time")
    columns = {"submit": "batch_created"}
    advice = " ".join(warnings(from_jobs([job], columns=columns)))
    assert "also possible" not in advice
    trace = from_jobs([job], columns=columns | dict(re.findall(r"--column (\w+)=(\w+)", advice)))
    assert (totals(trace), warnings(trace)) == ([(3, 6, 0, 0, 60)], [])


@pytest.mark.parametrize(
    ("text", "message", "hint"),
    [
        ("000 (7.000.000) 2026-01-01 10:00:00 Job submitted\n...\n", "HTCondor job event log", "condor_history"),
        ("Report of one, two, three\nfour, five\n", "2 cells", "rather than a table"),
        ("Notes\nthe job of this user ran on a host today\nand then it ended\n", "cells", "rather than a table"),
        ("output\nSender: LSF System <admin@a>\nSubject: Job 1\n", "LSF's report", "convert it to CSV"),
        ("submit,run,cpu\n1,2\n", "2 cells", None),
    ],
)
def test_a_file_that_is_no_table_is_refused_as_such(tmp_path, text, message, hint):
    (tmp_path / "jobs").write_text(text)
    with pytest.raises(InputError, match=message) as refused:
        from_jobs(tmp_path / "jobs")
    assert hint in refused.value.hint if hint else refused.value.hint is None


def test_nodes_may_list_hosts():
    job = {"submit": 0, "run": 60, "cpus": 4}
    assert totals(from_jobs([job | {"nodes": "n[1-2]"}, job | {"nodes": "n3"}])) == [(1, 4, 0, 0, 60)] * 2
    with pytest.raises(InputError, match="is not a number") as refused:
        from_jobs([job | {"workers": "n[1-2]"}, job | {"workers": "n3"}])
    assert "--column" in refused.value.hint


def advised(jobs, **given):
    """Import a table with the columns that the warnings of a first import name."""
    first = from_jobs(jobs, columns=given, totals=["none"] if "job_mem" in jobs[0] and "nodes" in jobs[0] else ())
    columns = dict(re.findall(r"--column (\w+)=(\w+)", " ".join(warnings(first))))
    return from_jobs(jobs, columns=given | columns)


@pytest.mark.parametrize(
    "counts",
    [
        {"job_tasks": 6, "job_tasks_per_node": 3},
        {"job_tasks": 6, "job_tasks_per_node": 4},
        {"job_tasks": 6, "job_nodes": 2},
        {"ntasks": 6, "nodes": 2},
        {"tasks": 6, "nodes": 2},
        {"ntasks_per_node": 3, "nodes": 2},
    ],
)
@pytest.mark.parametrize(
    ("memory", "gib"), [({"job_mem": "12Gi"}, 24), ({"mem_per_cpu": "1Gi"}, 12), ({"mem_per_task": "3Gi"}, 18)]
)
def test_advice_on_tasks_keeps_requests_per_node(counts, memory, gib):
    job = {"submit": 0, "run": 60, "job_cpus_per_task": 2, "job_gres": "gpu:2"}
    given = {"cpu": "job_cpus_per_task"} if "mem_per_cpu" in memory else {}  # it is refused without cores
    assert totals(advised([job | counts | memory], **given)) == [(2, 12, gib, 4, 60)]


def test_tasks_without_nodes_share_one_node_with_a_warning():
    trace = advised([{"submit": 0, "run": 60, "ntasks": 6, "cpus_per_task": 2, "gres": "gpu:2", "mem": "8Gi"}])
    assert totals(trace) == [(1, 12, 8, 2, 60)]
    assert any("add a column num_nodes" in warning for warning in warnings(trace))


def test_tasks_stay_pods_without_a_request_per_node():
    job = {"submit": 0, "run": 60}
    assert totals(advised([job | {"ntasks": 6, "cpus_per_task": 2}])) == [(6, 12, 0, 0, 60)]
    assert totals(from_jobs([job | {"tasks": 3, "cpu": 2, "mem": "1Gi", "gpu": 1}])) == [(3, 6, 3, 3, 60)]


@pytest.mark.parametrize(("given", "cores"), [("cpu", 8), ("none", 32)])
def test_cores_beside_gres_are_totals_or_per_task(given, cores):
    job = {"submit": 0, "run": 60, "tasks": 4, "tasks_per_node": 2, "cpu": 8, "gres": "gpu:1"}
    assert totals(from_jobs([job], totals=given)) == [(2, cores, 0, 2, 60)]


def test_gres_that_grows_with_the_nodes_is_still_per_node():
    jobs = [{"submit": 0, "run": 60, "nodes": n, "job_gres": f"gpu:{n}"} for n in (1, 2, 4)]
    assert [job[3] for job in totals(advised(jobs))] == [1, 4, 16]


def test_the_named_option_makes_each_task_a_pod():
    jobs, columns = (
        [{"submit": 0, "run": 60, "ntasks": 4, "cpus_per_task": 2, "mem_gb": 8}],
        {"pods": "ntasks", "cpu": "cpus_per_task"},
    )
    guessed = from_jobs(jobs, columns=columns)
    assert totals(guessed) == [(1, 8, 8, 0, 60)]
    assert any("--total none" in warning for warning in warnings(guessed))
    assert totals(from_jobs(jobs, columns=columns, totals="none")) == [(4, 8, 32, 0, 60)]


def test_a_snapshot_of_a_queue_gets_a_warning():
    jobs = [{"time_stamp": "2026-03-14 09:10:00", "duration": 60 + number, "cpu": 2} for number in range(10)]
    assert "submitted at one time (time_stamp)" in "".join(warnings(from_jobs(jobs)))
    assert not warnings(from_jobs(jobs, columns={"submit": "time_stamp"}))


def test_a_first_line_of_values_is_no_header(tmp_path):
    (path := tmp_path / "jobs.log").write_text(
        "7|7|ann|2026-03-14T09:10:00|00:02:01\n8|8|bo|2026-03-14T09:11:00|00:01:00\n"
    )
    with pytest.raises(InputError, match="has no header"):
        from_jobs(path)


@pytest.mark.parametrize("step", [10**8, 10**9, 10**11])
def test_relative_times_that_reach_the_range_of_unix_times_need_a_unit(step):
    jobs = [{"submit": number * step, "run_s": 60, "cpu": 1} for number in range(20)]
    with pytest.raises(InputError, match="years") as raised:
        from_jobs(jobs)
    assert "--unit submit=ms" in raised.value.hint
    assert from_jobs(jobs, units={"submit": "us"}).pods["t_submit"].to_pylist()[-1] == 19 * step


def test_a_job_may_end_before_time_zero():
    jobs = [{"submit": submit, "end": end, "cpu": 1} for submit, end in ((-60, -55), (-30, 20), (10, 100))]
    assert [job[4] for job in totals(from_jobs(jobs))] == [5, 50, 90]

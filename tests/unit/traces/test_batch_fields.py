"""The fields of Slurm, PBS, Grid Engine and HTCondor, as their manuals define them."""

import csv
import hashlib
import json

import pytest

from ksched.common.csv_files import END
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.jobs.batch_systems import translate_system
from ksched.traces.jobs.slurm import InputTable, is_sacct, translate_sacct, translate_sinfo
from ksched.traces.table_reader.sacct_syntax import rejoin_free_text, rejoin_lines
from ksched.traces.table_reader.table_files import rows_of
from tests.unit.messages import pattern
from tests.unit.traces.job_tables import GIB, MIB, REFUSED, column, imported, noted, outcome


def translated(translate, cells, columns=None, units=None):
    table = InputTable(rows_of(cells, (), called="jobs"), dict(columns or {}), dict(units or {}))
    translate(table)
    return table


def cells_of(table, meaning):
    """Return the cells of the column that was selected for a meaning; None if there is none."""
    name = table.columns.get(meaning)
    return table.rows.text(name).to_pylist() if name else None


def requests(table, meanings=("pods", "cpu", "memory", "gpu")):
    return tuple(cells and cells[0] and float(cells[0]) for cells in (cells_of(table, name) for name in meanings))


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("ReqTRES", True),
        ("alloc_tres", True),
        ("NNodes", False),
        ("NNodes Elapsed", True),
        ("JobID", False),
        ("JobID NCPUS", False),
        ("JobID NCPUS Submit", True),
        ("JobID NCPUS Submit Elapsed", True),
        ("JobID NCPUS Submit Elapsed gpus", False),
        ("JobID NCPUS Submit runtime", False),
        ("JobID NCPUS Submit runtime req_mem", True),
    ],
)
def test_sacct_is_recognized_by_its_fields(header, expected):
    assert is_sacct(rows_of([dict.fromkeys(header.split(), "1")], (), called="jobs")) is expected
    assert is_sacct(rows_of({"JobID": ["1", "1.batch"]}, (), called="jobs"))


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"AllocTRES": "cpu=6,mem=1.5G,node=3,gres/gpu=2,gres/gpu:a=2"}, (3, 6, 1.5 * GIB, 2)),
        ({"AllocTRES": "cpu=2K,mem=7,gres/gpu:a=2,gres/gpu:b=3,gres/gpumem=9"}, (None, 2048, 7 * MIB, 5)),
        ({"AllocTRES": "cpu=6", "ReqTRES": "cpu=1,mem=2T", "NNodes": "0", "ReqNodes": "2-4"}, (2, 6, 2**41, None)),
        ({"NNodes": 3, "NCPUS": 6, "ReqMem": "5Gn", "ReqGRES": "gpu:2"}, (3, 6, 15 * GIB, 6)),
        ({"NNodes": 3, "NCPUS": 6, "ReqMem": "5Mc", "AllocGRES": "gpu:2"}, (3, 6, 30 * MIB, 2)),
        ({"NCPUS": 1, "Req Mem": "5Mn", "ReqGRES": "gres:gpu,7696487:3,gpu:a,mps:9"}, (None, 1, 5 * MIB, 5)),
        ({"ReqMem": "5Mc"}, REFUSED),
        ({"ReqMem": "much"}, REFUSED),
        ({"ReqTRES": "cpu=1,me+"}, REFUSED),
    ],
    ids=str,
)
def test_sacct_requests_are_totals_of_the_allocation(fields, expected):
    assert outcome(lambda: requests(translated(translate_sacct, [{"Submit": 5, **fields}]))) == expected


def test_sacct_fields_fill_each_others_gaps_unless_one_is_chosen():
    jobs = {
        "Submit": 5,
        "NNodes": [2, None, 1],
        "AllocCPUS": [4, 0, 8],
        "ReqCPUS": [1, 3, 1],
        "ReqMem": ["0n", "0", "2"],
    }
    table = translated(translate_sacct, jobs)
    assert (cells_of(table, "pods"), cells_of(table, "cpu")) == (["2", "1", "1"], ["4", "3", "8"])
    assert noted(table.rows, "2 of 3 jobs") and (table.totals, table.units) == ({"cpu", "memory"}, {"memory": "bytes"})
    assert (table.columns["cpu"], table.columns["pods"]) == ("AllocCPUS or ReqCPUS (cpu)", "NNodes (nodes)")
    table = translated(translate_sacct, jobs, {"cpu": "ReqCPUS"}, {"memory": "GiB"})
    assert (cells_of(table, "cpu"), cells_of(table, "memory")) == (["1", "3", "1"], [None, None, str(2 * GIB)])
    assert not noted(translated(translate_sacct, jobs | {"ReqTRES": "mem=1G"}).rows, "no request")


@pytest.mark.parametrize(
    ("fields", "units"),
    [
        ({"Elapsed": "5:00", "TimelimitRaw": 7}, {"run": "min", "time_limit": "min"}),
        ({"Elapsed": "300"}, {}),
        ({"ElapsedRaw": "300", "Elapsed": "5:00"}, {}),
    ],
)
def test_sacct_durations(fields, units):
    assert translated(translate_sacct, [{"Submit": 5, **fields}]).units == units


def test_sacct_gpu_models_and_truncated_names():
    jobs = {"Submit": 5, "ReqTRES": ["gres/gpu:a100=1", "cpu=1"], "User": ["ann", "barbar+"], "Account": "lab"}
    table = translated(translate_sacct, jobs)
    assert cells_of(table, "gpu_model") == ["a100", None] and list(table.rows.notes.values()) == [["User"]]
    assert cells_of(translated(translate_sacct, jobs, {"gpu_model": ""}), "gpu_model") is None
    assert cells_of(translated(translate_sacct, jobs | {"ReqTRES": "cpu=1"}), "gpu_model") is None


@pytest.mark.parametrize(
    ("row", "kept"),
    [
        ({"State": "PD"}, False),
        ({"State": "CANCELLED"}, True),
        ({"State": "CANCELLED", "Elapsed": "00:00"}, False),
        ({"State": "DEADLINE", "End": "6"}, False),
        ({"State": "CANCELLED", "End": "6", "Elapsed": "00:00"}, False),
        ({"State": "CANCELLED", "End": None}, True),
        ({"State": "FAILED", "End": "6"}, True),
        ({"State": "PENDING", "Start": "Unknown"}, False),
        ({"Start": "None"}, False),
        ({"JobID": "1.0"}, False),
        ({"Partition": None}, True),
        ({"Submit": "Submit"}, False),
    ],
    ids=str,
)
def test_sacct_keeps_the_jobs_that_held_resources(row, kept):
    job = {
        "JobID": "1",
        "Submit": "5",
        "Start": "6",
        "End": "9",
        "Elapsed": "00:03",
        "State": "FAILED",
        "Partition": "p",
    }
    assert len(translated(translate_sacct, [job, job | {"JobID": "2"} | row]).rows) == 1 + kept


def test_sacct_without_ids_or_without_jobs():
    assert len(translated(translate_sacct, {"Start": 5, "Partition": ["p", None]}).rows) == 1
    for jobs in ({"Submit": [5], "State": "PENDING"}, {"Submit": [5], "JobID": "1234567+"}):
        assert outcome(translated, translate_sacct, jobs) == REFUSED


def test_requeued_jobs_are_numbered_and_repeated_records_dropped():
    jobs = {"JobID": [1, 1, 2, 1, 1], "Submit": [5, 6, 6, 6, 7], "User": list("abcde")}
    table = translated(translate_sacct, jobs)
    assert (cells_of(table, "job"), table.rows.text("user").to_pylist()) == (["1", "2", "1-r1", "1-r2"], list("acde"))
    assert noted(table.rows, "2 requeued")
    assert not noted(translated(translate_sacct, {"JobID": [1, 1], "Submit": 5}).rows, "requeued")
    assert cells_of(translated(translate_sacct, jobs, {"job": "User"}), "job") == list("abcde")


@pytest.mark.parametrize(
    ("header", "line", "cells"),
    [
        ("jobidraw jobname state", "1|a|b|c|DONE", ["1", "a|b|c", "DONE"]),
        ("jobname jobidraw comment", "a|b|1|c|d", ["a|b", "1", "c|d"]),
        ("jobname jobidraw comment", "a|1|2|c", None),
        ("jobidraw jobname state", "1|a|b|done", None),
        ("jobid jobname state", "1|a|b|DONE", None),
    ],
)
def test_bars_in_free_text_are_rejoined_if_the_other_fields_show_how(header, line, cells):
    assert rejoin_free_text(header.split(), line.split("|")) == (cells or line.split("|"))


@pytest.mark.slow
@pytest.mark.parametrize(("bars", "is_rejoined"), [(139, True), (140, False)])
def test_at_most_ten_thousand_alignments_are_tried(bars, is_rejoined):
    """Three fields can share 139 surplus bars in 9,870 ways, and 140 in 10,011."""
    row = ["1"] + ["x"] * (3 + bars)
    assert (len(rejoin_free_text(["jobidraw", "jobname", "comment", "extra"], row)) == 4) == is_rejoined


@pytest.mark.parametrize(
    ("header", "records"),
    [
        ("jobidraw comment state", ["1|a\nb|DONE", "2|c|DONE", '3|"d"\n\ne|f|DONE', "4|g|DONE"]),
        ("jobidraw state comment", ["1|DONE|a\nb", "2|DONE|c\n3|x", "jobidraw|state|d", "4|DONE|e\n5|DONE", "6|DONE|"]),
        ("jobidraw comment state user", ["1|a", "2|b\nc|DONE|ann", "jobidraw|x", "3|b|DONE|ann", "x|b|DONE|ann"]),
        ("jobidraw state comment user", ["1|DONE", "x", "2|DONE|a\nb\nc|d|ann"]),
        ("comment jobidraw state", ["a|1", "b|2|DONE", "c|3|DONE"]),
        ("jobid comment", ["1|a", "b"]),
        ("jobidraw state", ["1|DONE", "b"]),
    ],
)
def test_line_breaks_in_free_text_stay_within_their_record(header, records):
    keys, lines = header.split(), "".join(f"{record}\n" for record in records).splitlines(keepends=True)
    *found, last = rejoin_lines(keys, [*lines, END])
    rows = [row for row in csv.reader(found, delimiter="|") if row]
    assert ["|".join(row) for row in rows] == records and (len(found), last) == (len(lines), END)
    assert all(len(row) == len(keys) for row in rows if "\n" in "".join(row))


@pytest.mark.parametrize(
    ("hosts", "names"),
    [
        ("login,r[1-2]n[09-10,7]", ["login", "r1n09", "r1n10", "r1n7", "r2n09", "r2n10", "r2n7"]),
        ("a[3]b", ["a3b"]),
        ("a[1-", REFUSED),
        ("a[1-9999]b[1-9999]", REFUSED),
        ("a[900000000-900000001]", ["a900000000", "a900000001"]),
    ],
)
def test_host_lists(hosts, names):
    assert outcome(lambda: cells_of(translated(translate_sinfo, {"NODELIST": [hosts], "CPUS": 1}), "name")) == names


def test_sinfo_lists_a_node_once_for_each_partition():
    nodes = {"NODELIST": ["a", "a,b", "c"], "PARTITION": ["p*", "q", "q"], "CPUS": [4, 111, 8], "MEMORY": 512}
    nodes |= {"AVAIL_FEATURES": ["x,y", None, None], "GRES": ["gpu:t4:2(S:0,1),gpu:t4:1", "gpu:4", None]}
    trace = imported({"queue": ["q", "p", "z"]}, nodes)
    found = trace.nodes
    assert (column(found, "cpu_milli", 1000), column(found, "max_pods")) == ([4, 111, 8], [110, 111, 110])
    assert (column(found, "gpu_count"), column(found, "gpu_model")) == ([3, 4, 0], ["t4", None, None])
    assert [sorted(key[-1] for key, _ in labels) for labels in column(found, "labels")] == [list("pqxy"), ["q"], ["q"]]
    assert column(found, "memory_b", MIB) == [512] * 3 and not noted(trace, "several GPU types")
    assert column(trace.pods, "constraint_set") == [0, 1, None]
    assert cells_of(translated(translate_sinfo, nodes, {"name": "PARTITION", "count": "CPUS"}), "name") == [
        "p*",
        "q",
        "q",
    ]


@pytest.mark.parametrize(
    ("sizes", "columns", "fact"),
    [
        ({"CPUS(A/I/O/T)": "0/4/0/4"}, {}, "sum over nodes"),
        ({"CPUS(A/I/O/T)": "0/4/0/4", "CPUS": 4}, {}, None),
        ({"cores": 4}, {}, "no column CPUS"),
        ({"cores": 4}, {"cpu": "cores"}, None),
        ({"CPUS": 4, "MEMORY": "512+"}, {}, "minimum"),
    ],
)
def test_sinfo_needs_the_size_of_each_node(sizes, columns, fact):
    nodes = {"NODELIST": ["a"], **sizes}
    if fact:
        with pytest.raises(InputError, match=fact):
            imported({}, nodes, node_columns=columns)
    else:
        assert column(imported({}, nodes, node_columns=columns).nodes, "cpu_milli") == [4000]


def pbs(**asked):
    return {"qtime": [5], "ctime": 5} | {f"Resource_List.{name}": value for name, value in asked.items()}


@pytest.mark.parametrize(
    ("job", "expected"),
    [
        (pbs(select="3:ncpus=5:mem=2gb:ngpus=2+mem=7mb"), (4, 16, 6 * GIB + 7 * MIB, 6)),
        (pbs(select="3"), (3, 3, None, None)),
        (pbs(nodes="3:ppn=5:gpus=2+host", ncpus=1, pmem="3kw"), (4, 16, 16 * 3 * 8192, 6)),
        (pbs(nodes="3", procs=7, mem="1.5mb", ngpus=1), (3, 10, 1.5 * MIB, 1)),
        (pbs(nodes="1", procs=7), (1, 7, None, None)),
        (pbs(nodes="2", procs=7), (2, 9, None, None)),
        (pbs(nodect=2, nodes="3", ncpus=9, mem="5w"), (2, 9, 40, None)),
        (pbs(nodect=2, ncpus=9) | {"unique_node_count": 5, "total_execution_slots": 1}, (5, 1, None, None)),
        (pbs(ncpus=2, mem=1), (None, 2, None, None)),
        (pbs(ncpus=2, mem="0", pmem="1b"), (None, 2, 2, None)),
        (pbs(ncpus=2, mem="much"), REFUSED),
    ],
)
def test_pbs_requests_are_summed_over_chunks(job, expected):
    assert outcome(lambda: requests(translated(translate_system, job))) == expected


def test_only_computed_requests_of_pbs_are_totals():
    job = pbs(select=["2:ncpus=4:ngpus=1", None], mem=[64, 64]) | {"qtime": 5, "mine": 1, "priority": 3, "vmem": 1}
    table = translated(translate_system, job)
    assert (table.totals, table.units) == ({"cpu", "memory", "gpu"}, {"cpu": "cores", "gpu": "gpus"})
    assert cells_of(translated(translate_system, job | {"Resource_List.select": ["1", None]}), "pods") == ["1", "1"]
    assert cells_of(table, "pods") == ["2", "1"] and "priority" not in table.rows
    table = translated(translate_system, job, {"cpu": "mine", "memory": "vmem", "priority": "priority"})
    assert (table.totals, requests(table, ("cpu", "memory", "priority"))) == ({"gpu"}, (1, 1, 3))


@pytest.mark.parametrize(
    ("category", "expected"),
    [
        ("-l h_vmem=2G,h_rt=2:03:04,gpu=2", (6 * GIB, 2, 7384)),
        ("-l h_vmem=9G,mem_free=2k,h_rt=:3:", (6e3, None, 180)),
        ("-l h_data=2.5g,h_rt=70", (7.5e9, None, 70)),
        ("-l h_rss=1,ngpus=1", (3, 1, None)),
        ("-l h_vmem=INFINITY", (None, None, None)),
    ],
)
def test_grid_engine_sizes_in_lower_case_are_decimal(category, expected):
    job = {"slots": [3], "qname": "a", "category": category}
    table = translated(translate_system, job)
    assert requests(table, ("memory", "gpu", "time_limit")) == expected
    assert noted(table.rows, "memory", "per slot") == bool(expected[0])
    assert not noted(translated(translate_system, job, {"memory": ""}).rows, "memory", "per slot")


def test_grid_engine_states_names_and_parts():
    jobs = {
        "slots": 1,
        "qname": "a",
        "failed": ["0", "1 : why", "0", "9"],
        "exit_status": [0, 0, 1, 9],
        "job_number": 7,
    }
    table = translated(translate_system, jobs | {"task_number": ["undefined", "1", "2", "3"], "pe_taskid": "1.a"})
    assert (cells_of(table, "state"), cells_of(table, "job")) == (
        ["finished"] + ["failed"] * 3,
        ["7", "7-1", "7-2", "7-3"],
    )
    table = translated(translate_system, jobs | {"start_time": 0}, {"state": "qname"})
    assert (cells_of(table, "state"), cells_of(table, "job"), cells_of(table, "queue")) == (["a"] * 4, None, None)
    assert cells_of(translated(translate_system, jobs | {"job_number": [1, 2, 3, None]}), "job") is None
    assert cells_of(translated(translate_system, jobs, {"job": "failed"}), "job") == jobs["failed"]


@pytest.mark.parametrize(
    ("columns", "units", "expected"),
    [({}, {}, "%"), ({"cpu": "plan_cpu"}, {}, "%"), ({"cpu": "mine"}, {}, None), ({}, {"cpu": "m"}, "m")],
)
def test_a_systems_unit_holds_for_its_own_column(columns, units, expected):
    table = translated(translate_system, {"plan_cpu": [1], "plan_gpu": 1, "mine": 1}, columns, units)
    assert table.units.get("cpu") == expected


def test_shares_of_gpus():
    table = translated(translate_system, {"num_gpu": [1, 2, 1, 0], "gpu_milli": [250, 250, 0, 250], "cpu_milli": 1})
    assert cells_of(table, "gpu") == ["0.25", "2", "1", "0"]


@pytest.mark.parametrize(
    ("fields", "run", "state"),
    [
        ({"CompletionDate": 130}, None, "finished"),
        ({"CompletionDate": 100}, None, "finished"),
        ({"CompletionDate": 99}, "45", "finished"),
        ({"JobStatus": 3}, "45", "killed"),
        ({"JobStatus": 3, "EnteredCurrentStatus": 100}, "0", "killed"),
        ({"JobStatus": 2}, "77", "running"),
        ({"JobStatus": 5}, "45", "killed"),
        ({"JobStatus": 3, "EnteredCurrentStatus": 9999}, "77", "killed"),
        ({"JobStatus": 3, "LastJobStatus": 5, "RemoteWallClockTime": "76,5"}, "76.5", "killed"),
        ({"JobStatus": 3, "LastVacateTime": 120}, "20", "killed"),
        ({"JobStatus": 3, "LastVacateTime": 90}, "45", "killed"),
        ({"JobStatus": 3, "LastRemoteWallClockTime": 0}, "0", "killed"),
        ({"JobStatus": 2, "LastRemoteWallClockTime": 5}, "77", "running"),
    ],
)
def test_the_run_time_of_htcondor_is_that_of_the_last_run(fields, run, state):
    job = {"QDate": 5, "JobStatus": 4, "JobCurrentStartDate": 100, "CompletionDate": 0, "EnteredCurrentStatus": 145}
    job |= {"RemoteWallClockTime": 77}
    table = translated(translate_system, [job | fields, job | {"CompletionDate": 109}])
    assert (cells_of(table, "run"), cells_of(table, "state")) == (run and [run, "9"], [state, "finished"])
    assert "completiondate" not in table.consumed and ("remotewallclocktime" in table.consumed) == bool(run)
    assert translated(translate_system, [job], {"state": ""}).columns["state"] == ""


@pytest.mark.parametrize(
    ("asked", "provisioned", "mib", "warned"),
    [
        ("8", "16", 8, False),
        ("2 * x", "16", 16, False),
        ("2 * x", None, None, True),
        (None, None, None, False),
        ("8", None, 8, False),
    ],
)
def test_an_expression_of_htcondor_is_replaced_by_what_was_provisioned(asked, provisioned, mib, warned):
    job = {"QDate": [5], "ClusterId": 1, "RequestMemory": asked, "MemoryProvisioned": provisioned}
    table = translated(translate_system, job)
    assert requests(table, ["memory"]) == (mib,) and noted(table.rows, "expressions") == warned
    assert not noted(translated(translate_system, job, {"memory": ""}).rows, "expressions")


GRID_JOB = {"qname": "a", "slots": 2, "category": "gpu=1"}
CONDOR_JOB = {"QDate": 5, "ClusterId": 1, "RemoteWallClockTime": 1}
LSF_JOB = {"numProcessors": 4, "numExHosts": 1, "maxNumProcessors": 5}
ALIBABA_TASK = {"plan_cpu": 1, "plan_mem": 1, "create_timestamp": 0, "modify_timestamp": 1}


def test_the_undocumented_cpu_unit_of_2017_is_reported_as_an_assumption():
    assert noted(translated(translate_system, ALIBABA_TASK | {"job_id": [1]}).rows, "assumed", "--unit cpu=cores")
    assert not noted(translated(translate_system, ALIBABA_TASK | {"job_id": [1]}, {}, {"cpu": "cores"}).rows, "assumed")
    assert not noted(translated(translate_system, {"plan_cpu": [1], "plan_mem": 1, "task_type": 1}).rows, "assumed")


@pytest.mark.parametrize(
    ("job", "meaning", "fact", "certain"),
    [
        (GRID_JOB, "gpu", "per job", [{"slots": 1}, {"category": "gpu=0"}]),
        (CONDOR_JOB, "run", "all runs", [{"NumJobStarts": 1}, {"NumJobStarts": 0}, {"RemoteWallClockTime": 0}]),
        (
            CONDOR_JOB | {"NumJobStarts": 2},
            "run",
            "all runs",
            [{"JobCurrentStartDate": 7, "JobStatus": 3, "EnteredCurrentStatus": 7}],
        ),
        (LSF_JOB, "cpu", "range", [{"maxNumProcessors": 4}, {"maxNumProcessors": 3}, {"numAllocSlots": 1}]),
        (LSF_JOB | {"numAllocSlots": 0}, "cpu", "range", []),
        (ALIBABA_TASK, "run", "include the wait", [{"start_time": 1}, {"modify_timestamp": 0}]),
        (pbs(mem="1kw") | {"qtime": 5}, "memory", "a word", [{"Resource_List.mem": "1kb"}]),
    ],
)
def test_an_uncertain_reading_warns_unless_the_row_or_an_option_settles_it(job, meaning, fact, certain):
    assert noted(translated(translate_system, [job]).rows, "warning", fact)
    assert not noted(translated(translate_system, [job], {meaning: ""}).rows, fact)
    for fields in certain:
        assert not noted(translated(translate_system, [job | fields]).rows, fact), fields


@pytest.mark.parametrize(("hosts", "pods"), [([1, 1], None), ([1, 2], ["1", "2"])])
def test_only_parallel_jobs_of_htcondor_have_several_pods(hosts, pods):
    assert cells_of(translated(translate_system, CONDOR_JOB | {"MinHosts": hosts}), "pods") == pods


def read(path, text=None):
    if text is not None:
        path.write_text(text, encoding="utf-8")
    return rows_of(path, (), called="jobs")


PBS = "03/02/2026 09:01:05;{};{};ctime=5 end=9 a='x y'\n"
GRID = "all.q:n1:lab:ann:fit:7:sge:0:1772442000:1772442005:1772442065:0:0:60" + ":0" * 25


def test_a_folder_is_described_by_its_logs(tmp_path):
    texts = {"a": PBS.format("E", 1) + "# note\n\n" + PBS.format("R", 2) * 2, "b": PBS.format("Q", 3) + "cut\ncut\n"}
    for name, text in (texts | dict.fromkeys("cdef", "other") | {"0": ""}).items():
        (tmp_path / name).write_text(text, newline="")
    (tmp_path / "folder").mkdir()
    rows = read(tmp_path)
    digest = hashlib.sha256("".join(hashlib.sha256(one.encode()).hexdigest() for one in texts.values()).encode())
    assert (rows.source.sha256, rows.source.bytes) == (digest.hexdigest(), sum(map(len, texts.values())))
    assert noted(rows, "in 2 files") and noted(rows, "skipped", "c, d, e", "1 more") and noted(rows, "2 lines", "b:2")
    assert {"type R" in reason: count for reason, count in rows.left_out.items()} == {True: 2, False: 1}
    alone = read(tmp_path / "a")
    assert (alone.source.name, list(alone.notes)) == ("a", ["read as a PBS or Torque accounting log"])
    with pytest.raises(InputError, match=pattern("without a finished job", "b:2")):
        read(tmp_path / "b")
    for other in ("00", "z"):
        (tmp_path / other).write_text("ClusterId = 1\n")
        with pytest.raises(InputError, match="one kind at a time"):
            read(tmp_path)
        (tmp_path / other).unlink()
    assert [outcome(read, tmp_path / name) for name in ("folder", "absent")] == [REFUSED] * 2


@pytest.mark.parametrize(
    ("line", "category"),
    [
        (f"{GRID}:a:0:NONE:9.5:0:0", "a"),
        (f"{GRID}:a:0.5:1.n:9.5", "a"),
        (f"{GRID}:a:0:1.n:9.5", "a"),
        (f"{GRID}:1.5:b:0.5:1.n:9.5", "1.5:b"),
        (f"{GRID}:a:0:1.5:9", "a"),
        (f"{GRID}:a:0.5:NONE", None),
        (f"{GRID}:a:0.5:NONE:9".replace("1772442000", "x"), None),
        (f"{GRID}:a:0.5:NONE:9".replace("1772442065", "x"), None),
        (f"{GRID}:a:0.5:NONE:9".replace("sge:0", "sge:-1").replace("65:0", "65:x"), "a"),
        ("xx", None),
    ],
    ids=lambda value: str(value)[-22:],
)
def test_the_category_of_grid_engine_ends_before_its_io_wait(tmp_path, line, category):
    good = f"{GRID}:z:0.5:NONE:9\n"
    rows = read(tmp_path / "log", f"{good} \nx\n# comment\n{line}\n{good}")
    assert rows.text("category").to_pylist() == ["z", *[category] * bool(category), "z"]
    assert [note[-5:] for note in map(str, rows.notes) if "skipped" in note] == ["log:5"] * (not category)


def test_the_records_of_qacct_and_htcondor(tmp_path):
    rows = read(tmp_path / "log", "before 1\nqname a\njobnumber 1\nqname b\nempty\n====\nstray 2\nqname c\n")
    assert (list(rows.names), rows.lines.tolist()) == (["qname", "jobnumber", "empty"], [2, 4, 8])
    ads = '-- Schedd\nClusterId = 1\nA = "\nB = ""\nC = "x" + y\nD = x + "y"\ncut\nE = v\n\n\nClusterId = 2\n\n'
    rows = read(tmp_path / "log", ads)
    assert [rows.written(0, name) for name in "abcde"] == ['"', "", '"x" + y', 'x + "y"', "v"]
    assert rows.lines.tolist() == [2, 11] and noted(rows, "1 line", "log:7")
    ad = {"ClusterId": 1, "A": True, "B": None, "C": "/Expr(x", "D": "x)/"}
    rows = read(tmp_path / "log", f"{json.dumps(ad)}\n" * 4)
    assert [rows.written(0, name) for name in "abcd"] == ["true", "", "/Expr(x", "x)/"]
    assert rows.lines.tolist() == [1, 2, 3, 4]
    with pytest.raises(InputError, match=pattern("log:3", "JSON object")):
        read(tmp_path / "log", f"{json.dumps(ad)}\n\n5")


def test_a_file_of_sacct_may_have_a_bar_in_a_job_name(tmp_path):
    lines = [
        "JobIDRaw|JobName|Submit|ElapsedRaw|AllocCPUS|State",
        "1|plain|2026-03-02T09:00:00|60|2|COMPLETED",
        "2|this|that|2026-03-02T09:01:00|120|4|COMPLETED",
    ]
    (tmp_path / "sacct.txt").write_text("\n".join(lines))
    pods = from_jobs(tmp_path / "sacct.txt").pods
    assert pods["run_us"].to_pylist() == [60e6, 120e6]
    assert pods["cpu_milli"].to_pylist() == [2000, 4000]

"""Each field of a published format is used or named, and a conversion shows what it read."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest
from typer.testing import CliRunner

from ksched.cli.traces import app
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace
from ksched.traces.formats import format_names
from ksched.traces.formats.fields import declared_fields
from ksched.traces.jobs.batch_systems import left_out_fields
from ksched.traces.schema import EndState
from tests.unit.messages import Mentions, count_of, pattern
from tests.unit.traces.job_tables import T, column

MANUAL = Path(__file__).parents[3] / "docs/reference/trace-fields.md"
SWF = "7 0 5 90 4 -1 -1 4 600 -1 1 3 -1 -1 -1 -1 -1 -1"
SHOCKWAVE = "LM\trun\tfolder\t--steps\t1\t500\t2\tgns\t1\t-1\t1418\t0"
ALIBABA_HEADER = "task_name,instance_num,job_name,task_type,status,start_time,end_time,plan_cpu,plan_mem"
FILES = {
    "swf": ("log.swf", ["; MaxProcs: 4", SWF], " "),
    "alibaba-2018": ("batch_task.csv", ["M1,2,j_1,1,Terminated,100,160,50,0.5"], ","),
    "alibaba-2017": ("batch_task.csv", ["100,160,1,2,2,Terminated,100,0.02"], ","),
    "google-2011": ("part-0.csv", ["700000000,,1,0,7,1,u,2,9,0.25,0.125,0,1"], ","),
    "azure-vm": ("vmtable.csv", ["v,s,d,300,900,9,5,8,Unknown,2,4"], ","),
    "huawei-east-1": ("Huawei-East-1-lt.csv", ["vmid,cpu,mem,at,lt", "0,4,16,0,194"], ","),
    "tiresias": ("jobs.csv", ["job_id,num_gpu,submit_time,model_name,duration", "0,1,0,vgg,164"], ","),
    "shockwave": ("jobs.trace", [SHOCKWAVE], "\t"),
}


def written(folder: Path, name: str, lines: list[str], encoding: str = "utf-8") -> Path:
    (folder / name).write_text("\n".join(lines) + "\n", encoding=encoding)
    return folder / name


def converted(folder: Path, reader: str, path: Path) -> list[str]:
    result = CliRunner().invoke(app, ["convert", reader, "--data", str(path), "-o", str(folder / "trace")])
    assert result.exit_code == 0, result.output
    return [" ".join(line.split()) for line in result.output.splitlines()]


@pytest.mark.parametrize("reader", FILES)
@pytest.mark.parametrize("fault", ["surplus", "lacking"])
def test_a_row_of_another_width_is_refused_with_its_line(tmp_path: Path, reader: str, fault: str) -> None:
    name, lines, separator = FILES[reader]
    cells = lines[-1].split(separator)
    cells = [*cells[:2], "1", *cells[2:]] if fault == "surplus" else cells[:-1]
    path = written(tmp_path, name, [*lines, "", separator.join(cells)])
    with pytest.raises(InputError, match=f"{name}:{len(lines) + 2}: {len(cells)} (fields|cells)"):
        load_trace(reader, data=path)


@pytest.mark.parametrize(("reader", "cell"), [("swf", "90"), ("alibaba-2018", "160"), ("shockwave", "1418")])
def test_a_cell_that_is_no_number_is_refused_with_its_line(tmp_path: Path, reader: str, cell: str) -> None:
    name, lines, _ = FILES[reader]
    path = written(tmp_path, name, [*lines, "", lines[-1].replace(cell, "soon")])
    with pytest.raises(InputError, match=pattern(f"{name}:{len(lines) + 2}", "soon", "not a number")):
        load_trace(reader, data=path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "latin-1"])
def test_a_log_may_be_saved_in_another_encoding(tmp_path: Path, encoding: str) -> None:
    path = written(tmp_path, "log.swf", ["; Installation: Linköping", "  ; MaxProcs: 6", SWF], encoding)
    assert column(load_trace("swf", data=path).nodes, "count") == [6]


@pytest.mark.parametrize(
    ("reader", "lines"),
    [
        ("tiresias", [*FILES["tiresias"][1], "Total,1,0,,164"]),
        ("alibaba-2018", [ALIBABA_HEADER, *FILES["alibaba-2018"][1]]),
        ("alibaba-2017", ['"100","160","1","2","2","Terminated","100","0.02"']),
        ("alibaba-2017", ["100.0,160.0,1,2,2.0,TERMINATED ,100.0,0.02"]),
    ],
)
def test_a_copy_that_a_spreadsheet_saved_has_the_same_pods(tmp_path: Path, reader: str, lines: list[str]) -> None:
    name, published, _ = FILES[reader]
    expected = load_trace(reader, data=written(tmp_path, name, published)).pods["run_us"]
    assert load_trace(reader, data=written(tmp_path, name, lines)).pods["run_us"] == expected


@pytest.mark.slow
@pytest.mark.parametrize("reader", FILES)
def test_the_output_and_the_manual_name_the_same_omissions(tmp_path: Path, reader: str) -> None:
    name, lines, _ = FILES[reader]
    output = converted(tmp_path, reader, written(tmp_path, name, lines))
    assert any(line.startswith("read as") for line in output)
    (row,) = (line for line in MANUAL.read_text().replace("`", "").splitlines() if line.startswith(f"| {reader} |"))
    omissions = [line.removeprefix("left out of ") for line in output if line.startswith("left out of ")]
    assert set(omissions) <= set(row.split(" | ")[1].removesuffix(" |").split("; "))
    assert bool(omissions) == (reader not in ("huawei-east-1", "tiresias"))


@pytest.mark.slow
def test_every_reader_of_published_files_declares_its_fields() -> None:
    assert {name for name in format_names() if not declared_fields(name)} == {"kubectl", "recording"}


@pytest.mark.slow
def test_a_conversion_shows_the_first_rows_under_the_fields_of_their_file(tmp_path: Path) -> None:
    lines = ["vmid,cpu,mem,at,lt,numa", "0,4,16,0,180,1", "1,2,0.5,30,7200,0", "2,64,1,40,9,0"]
    output = converted(tmp_path, "huawei-east-1", written(tmp_path, "Huawei-East-1-lt.csv", lines))
    assert output[:5] == [
        "Huawei-East-1-lt.csv vmid cpu mem at lt",
        "read as job CPU memory submit run time",
        "vm-0 4 cores 16 GiB at 0 s 3 min",
        "vm-1 2 cores 512 MiB at 30 s 2 h",
        "left out of Huawei-East-1-lt.csv: numa",
    ]


@pytest.mark.slow
def test_a_conversion_shows_dependencies_and_nodes(tmp_path: Path) -> None:
    written(tmp_path, "machine_meta.csv", ["m1,0,7,a,96,50,USING"])
    tasks = ["M1,2,j,1,Terminated,100,160,50,0.5", "R2_1,1,j,1,Failed,170,200,200,2"]
    output = "\n".join(converted(tmp_path, "alibaba-2018", written(tmp_path, "batch_task.csv", tasks)))
    for shown in ("waits for", "j-R2_1 j-M1", "CPU per pod", "0.5 cores 512 MiB", "m1 7 a 96 cores", "50 GiB"):
        assert shown in output


@pytest.mark.parametrize(("ends", "cut_off"), [((900, 2_591_400, 2_591_400), 2), ((900, 2_591_400, 2_591_700), 1)])
def test_azures_machines_are_cut_off_at_the_last_reading_of_their_year(tmp_path: Path, ends, cut_off: int) -> None:
    path = written(tmp_path, "vmtable.csv", [f"v{n},s,d,300,{end},9,5,8,Unknown,2,4" for n, end in enumerate(ends)])
    assert count_of(load_trace("azure-vm", data=path).manifest.changes, "cut off") == cut_off


def test_functions_of_one_name_in_two_applications_differ(tmp_path: Path) -> None:
    path = written(tmp_path, "calls.csv", ["app,func,end_timestamp,duration", "a,f,5,1", "b,f,6,1", "a,g,7,1"])
    assert column(load_trace("azure-functions", data=path).workloads, "app") == ["a-f", "b-f", "g"]


# ------------------------------------------------------------------------------------------------- batch systems

JOBS = {
    "Slurm's sacct": {"JobID": 1, "Submit": T, "Elapsed": "00:01:00", "AllocTRES": "cpu=1"},
    "Grid Engine": {"job_number": 1, "submission_time": T, "ru_wallclock": 60, "slots": 1, "failed": 0},
    "PBS or Torque": {"job_id": 1, "ctime": T, "qtime": T, "end": T + 60, "Resource_List.ncpus": 1},
    "HTCondor": {"ClusterId": 1, "QDate": T, "CompletionDate": T + 60, "RequestCpus": 1, "JobStatus": 4},
}


@pytest.mark.parametrize("system", JOBS)
def test_the_omissions_of_a_batch_system_are_named_and_change_nothing(system: str) -> None:
    omitted = left_out_fields()[system]
    trace = from_jobs([JOBS[system] | dict.fromkeys(omitted, 3)])
    (ignored,) = (record.names for record in trace.manifest.records if record.kind == "ignored-columns")
    assert set(omitted) <= set(ignored)
    assert trace.content_hash == from_jobs([JOBS[system]]).content_hash


@pytest.mark.parametrize(
    ("fields", "state"),
    [
        ({"ExitCode": 0, "ExitBySignal": "false"}, EndState.FINISH),
        ({"ExitCode": 2, "ExitBySignal": "false"}, EndState.FAIL),
        ({"ExitBySignal": "true"}, EndState.FAIL),
        ({"ExitBySignal": "true", "JobStatus": 3}, EndState.KILL),
    ],
)
def test_a_completed_job_of_htcondor_may_have_failed(fields: dict, state: EndState) -> None:
    assert column(from_jobs([JOBS["HTCondor"] | fields]).pods, "end_state") == [state]


def test_a_site_of_pbs_may_call_its_gpus_gpu() -> None:
    assert column(from_jobs([JOBS["PBS or Torque"] | {"Resource_List.gpu": 2}]).pods, "gpu_count") == [2]


def sacct(*requests: str, field: str = "AllocTRES", **more: object) -> list[dict]:
    job = {"Submit": T, "Elapsed": "00:01:00", "NCPUS": 2, "Partition": "main"}
    return [job | {"JobID": number, field: text, **more} for number, text in enumerate(requests)]


def sinfo(**gres: str) -> list[dict]:
    return [{"NODELIST": f"{name}[1-2]", "PARTITION": name, "CPUS": 32, "GRES": text} for name, text in gres.items()]


@pytest.mark.parametrize(
    ("jobs", "gres", "shares"),
    [
        (
            sacct("gres/shard=2", "gres/gpu=1", "cpu=2"),
            "gpu:l40:2(S:0),shard:l40:8(S:0)",
            [(1, 500), (1, 1000), (0, 0)],
        ),
        (sacct("gres/shard:l40=1,gres/shard=1"), "gpu:l40:1,shard:l40:3", [(1, 333)]),
        (sacct("gres/shard=4,node=2", "gres/gpu=2,node=2"), "gpu:2,shard:8", [(1, 500)] * 2 + [(1, 1000)] * 2),
        (sacct("gres/shard=6"), "gpu:2,shard:8", [(2, 1000)]),
        (sacct("gres/mps=50"), "gpu:2,mps:400", [(1, 250)]),
        (sacct("gres/mps=50"), "gpu:2", [(1, 500)]),
        (sacct("mps:50", field="ReqGRES", NNodes=2), "gpu:2,mps:200", [(1, 500)] * 2),
    ],
)
def test_shards_and_mps_are_shares_of_a_gpu(jobs: list[dict], gres: str, shares: list[tuple]) -> None:
    pods = from_jobs(jobs, sinfo(main=gres, other="gpu:1,shard:64")).pods
    assert list(zip(column(pods, "gpu_count"), column(pods, "gpu_milli"), strict=True)) == shares


def test_shards_keep_a_job_on_the_nodes_that_have_them() -> None:
    trace = from_jobs(sacct("gres/shard=2"), sinfo(main="gpu:2,shard:8", other="gpu:2"))
    assert column(trace.pods, "extended") == [[{"name": "gpu.ksched.dev/shard", "qty": 2}]]
    assert column(trace.nodes, "extended") == [[{"name": "gpu.ksched.dev/shard", "qty": 8}]] * 2 + [[]] * 2


@pytest.mark.slow
def test_shards_without_nodes_that_list_them() -> None:
    jobs = sacct("gres/shard=2")
    (offered,) = column(from_jobs(jobs).nodes, "extended")[0]
    assert offered["name"] == "gpu.ksched.dev/shard"
    assert offered["qty"] >= 2
    with pytest.raises(InputError, match=pattern("gres/shard", "--column gpu=")):
        from_jobs(jobs, sinfo(main="gpu:2"))
    assert column(from_jobs(jobs, sinfo(main="gpu:2"), columns={"gpu": ""}).pods, "gpu_count") == [0]


def test_other_resources_of_slurm_are_named() -> None:
    trace = from_jobs(sacct("billing=2,cpu=2,gres/gpu:a100=1,gres/fpga=1,license/ansys=1,mem=1G,node=1"))
    assert Mentions("AllocTRES", "left out: billing, fpga, license/ansys") in trace.manifest.notes


def test_shards_of_an_unknown_partition_are_those_of_the_most_divided_gpu() -> None:
    nodes = sinfo(main="gpu:1,shard:4", other="gpu:1,shard:8")
    for partition in ("elsewhere", None):
        jobs = [*sacct("gres/shard=2"), *sacct("gres/shard=2", Partition=partition, JobID=9)]
        assert column(from_jobs(jobs, nodes).pods, "gpu_milli") == [500, 250]


def test_a_refusal_of_shards_names_the_job_that_requests_them(tmp_path: Path) -> None:
    pd.DataFrame(sacct("cpu=2", "gres/shard=2")).to_csv(tmp_path / "jobs.csv", sep="|", index=False)
    with pytest.raises(InputError, match=r"jobs\.csv:3"):
        from_jobs(tmp_path / "jobs.csv", sinfo(main="gpu:2"))

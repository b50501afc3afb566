"""Slurm exports, workbooks, a real audit log, and the recorded schedule."""

import zipfile
from pathlib import Path

import pytest

from ksched import open_results
from ksched.errors import InputError
from ksched.report.analysis.comparison import compare
from ksched.report.data.table_schema import RECORDED
from ksched.report.page.sections.times import recorded_section
from ksched.traces import Trace, from_jobs
from ksched.traces.check import check
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.recorded.recorded_schedule import recorded_schedule
from ksched.traces.replaying.replay import snapshot
from ksched.traces.sources import read_format
from tests.unit.traces.job_tables import meaning_hash, own_headers
from tests.unit.traces.test_import_spellings import GIB, replay

SACCT = """\
JobID|Partition|Submit|Start|Elapsed|NNodes|NCPUS|ReqMem|AllocTRES|State
7|gpu|@00|@10|1-00:00:00|2|16|1G|cpu=16,gres/gpu:a100=4,gres/gpu=4,gres/gpumem=9G,mem=64G,node=2|COMPLETED
7.batch||@10|@10|1-00:00:00|1|8||cpu=8,mem=32G,node=1|COMPLETED
8_1|all|@01|@01|05:30|2|4|1024Mc||CANCELLED by 1001
8_2|all|@01|@01|00:01:00|2|4|3Gn||OUT_OF_MEMORY
8_2|all|@01|@01|00:01:00|2|4|3Gn||OUT_OF_MEMORY
8_2|all|@05|@06|00:02:00|1|4|0.50G||COMPLETED
8_[3-9%2]|all|@01|Unknown|00:00:00|1|4|3Gn||PENDING
9|all|@02|@03|00:00:00|1|4|3Gn||CANCELLED+
""".replace("@", "2026-03-02T09:00:")
SINFO = """\
Mon Mar 02 09:00:00 2026
NODELIST    PARTITION CPUS MEMORY GRES              REASON
c[08-09,11] all*      128  512000 (null)            Not responding
g[1-2]      all*      8    65536  gpu:a100:2(S:0,1) none
g[1-2]      gpu       8    65536  gpu:a100:2(S:0,1) none
"""


def fixed_width(text, width=90):
    header, *rows = (line.split("|") for line in text.splitlines())
    lines = [header, ["-" * width] * len(header), *rows]
    return "\n".join(" ".join(c.rjust(width) if len(c) <= width else c[: width - 1] + "+" for c in r) for r in lines)


def imported(folder, jobs, nodes=SINFO):
    (folder / "jobs").write_text(jobs)
    (folder / "nodes").write_text(nodes)
    return from_jobs(folder / "jobs", folder / "nodes")


@pytest.mark.slow
@pytest.mark.parametrize("text", [SACCT, SACCT.replace("\n", "|\n"), fixed_width(SACCT)], ids=["-P", "-p", "fixed"])
def test_sacct_and_sinfo(tmp_path, text):
    trace = imported(tmp_path, text)
    pods = [(p["cpu_milli"], p["memory_b"] / GIB, p["gpu_count"], p["run_us"] / 1e6) for p in trace.pods.to_pylist()]
    assert pods == [(8000, 32, 2, 86400)] * 2 + [(2000, 2, 0, 330)] * 2 + [(2000, 3, 0, 60)] * 2 + [(4000, 0.5, 0, 120)]
    assert trace.workloads["gang_min"].to_pylist() == [2, 2, 2, 1]
    assert not trace.manifest.unknown_values
    nodes = trace.nodes.to_pylist()
    assert [node["name"] for node in nodes] == ["c08", "c09", "c11", "g1", "g2"]
    assert (nodes[4]["memory_b"], nodes[4]["gpu_count"], nodes[4]["gpu_model"]) == (64 * GIB, 2, "a100")
    assert set(dict(nodes[4]["labels"])) == set(trace.table("constraints")["key"].to_pylist())


@pytest.mark.parametrize(
    ("jobs", "nodes", "named"),
    [
        (fixed_width(SACCT, 20), SINFO, "AllocTRES"),
        (SACCT, SINFO.replace("128", "128+"), "sinfo -a -N"),
        (SACCT, SINFO.replace("08-09", "1-999999999"), "1,000,000"),
        ("Job Id: 1.head\n    Job_Name = a\n", SINFO, "PBS"),
        ('# log\n"JOB_FINISH" "10.1" 1772442000 1\n', SINFO, "LSF"),
        (SACCT, "name,cpu,taints\na,1,team=x\n", "NoSchedule"),
        ("submit,priority\n0,1500000000\n", SINFO, "--column priority="),
    ],
    ids=["truncated", "grouped", "hosts", "pbs", "lsf", "taint", "priority"],
)
def test_refusals(tmp_path, jobs, nodes, named):
    with pytest.raises(InputError, match=named):
        imported(tmp_path, jobs, nodes)


def test_unescaped_separators_in_sacct_fields(tmp_path):
    text = "JobID|JobName|NNodes|Constraints|Submit|NCPUS\n1|a|b|2|x|y|z|2026-03-02T09:00:00|8\n"
    trace = imported(tmp_path, text)
    assert trace.workloads["app"].to_pylist() == ["a|b"]
    assert trace.pods["cpu_milli"].to_pylist() == [4000, 4000]
    with pytest.raises(InputError, match="jobs:2"):
        imported(tmp_path, text.replace("|b|", "|3|"))


def test_ignored_columns_and_implausible_values_are_named():
    trace = from_jobs([{"submit": 0, "run": 1.77e9, "colour": "red"}], [{"name": "idle", "sockets": 2}])
    notes = " ".join(trace.manifest.notes)
    assert all(word in notes for word in ("56.1", "idle"))
    assert own_headers(trace) == ["colour", "sockets"]


def test_job_labels_reach_the_pods():
    trace = from_jobs({"submit": [0, 1, 2], "labels": ["a=1,b=2", None, "a=2"]})
    assert [one.objects[0].metadata.labels for one in snapshot(trace)] == [{"a": "1", "b": "2"}, {}, {"a": "2"}]


@pytest.mark.parametrize("tags", ["nightly build", '{"app": "x"}', ["a", "b"], 3])
def test_free_form_tags_are_not_labels(tags):
    job, node = {"submit": 0, "cpu": 1}, {"cpu": 4}
    trace = from_jobs([job | {"labels": tags}], [node | {"labels": tags}], drop_columns=["nodes.labels"])
    assert meaning_hash(trace) == meaning_hash(from_jobs([job], [node]))
    assert own_headers(trace) == ["labels"] and "nodes, ignored columns: labels" in trace.notes


@pytest.mark.parametrize("shared", [{"JobID": "1.1", "NCPUS": 4}, {"name": "1.1", "cpu": 4, "nnodes": 1}])
def test_a_plain_table_may_share_column_names_with_sacct(shared):
    trace = from_jobs([shared | {"Submit": 0, "replicas": 2, "priority": 5}])
    assert trace.workloads["name"].to_pylist() == ["1.1"]
    assert trace.pods["cpu_milli"].to_pylist() == [4000, 4000]
    assert trace.workloads.select(["priority", "gang_min"]).to_pylist() == [{"priority": 5, "gang_min": 1}]


def test_a_slurm_memory_request_of_zero_is_reported():
    trace = from_jobs({"JobID": [1, 2], "Submit": 0, "NCPUS": 4, "ReqMem": ["0n", "0.5Gn"]})
    assert any("ReqMem" in note and "1 of 2" in note for note in trace.manifest.notes)


def test_one_workbook_holds_jobs_and_nodes(tmp_path):
    def sheet(header, *rows):
        names = "".join(f'<c t="str"><v>{name}</v></c>' for name in header.split())
        body = ["".join(f'<c s="{style}"><v>{value}</v></c>' for style, value in enumerate(row)) for row in rows]
        return f"<worksheet><sheetData><row>{'</row><row>'.join([names, *body])}</row></sheetData></worksheet>"

    kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
    links = "".join(f'<Relationship Id="{n}" Type="{kind}/worksheet" Target="worksheets/{n}.xml"/>' for n in "ab")
    root = f'<Relationship Id="r" Type="{kind}/officeDocument" Target="xl/workbook.xml"/>'
    sheets = "".join(f'<sheet name="{n}" r:id="{n}"/>' for n in "ab")
    formats = "".join(f'<xf numFmtId="{number}"/>' for number in (0, 0, 22, 46))  # 22: date, 46: duration
    path = tmp_path / "cluster.xlsx"
    with zipfile.ZipFile(path, "w") as book:
        book.writestr("_rels/.rels", f"<Relationships>{root}</Relationships>")
        book.writestr("xl/_rels/workbook.xml.rels", f"<Relationships>{links}</Relationships>")
        book.writestr("xl/workbook.xml", f'<workbook xmlns:r="{kind}"><sheets>{sheets}</sheets></workbook>')
        book.writestr("xl/styles.xml", f"<styleSheet><cellXfs>{formats}</cellXfs></styleSheet>")
        book.writestr("xl/worksheets/a.xml", sheet("count cpu", (3, 8)))
        book.writestr("xl/worksheets/b.xml", sheet("job cpu submit run", (1, 2, 46083, 1.5), (2, 2, 46084.125, 0.25)))
    trace = from_jobs(path, path)
    assert trace.pods.select(["t_submit", "run_us"]).to_pydict() == {"t_submit": [0, 972e8], "run_us": [1296e8, 216e8]}
    assert trace.nodes["count"].to_pylist() == [3]


@pytest.mark.slow
def test_a_real_audit_log_replays(tmp_path):
    trace = read_format("audit-log", "", Path(__file__).parent / "recorded" / "audit.log.gz")
    names = [name.removeprefix("default/") for name in trace.workloads["name"].to_pylist()]
    run_s = dict(zip(names, trace.pods["run_us"].to_numpy() // 1e6, strict=True))
    assert run_s == pytest.approx({"static": 8, "agent": 8, "ssd": 4, "done": 2, "swept": 4, "evicted": 6}, abs=1)
    pods = replay(trace, tmp_path).table("pods")
    assert pods.node.tolist() == ["control", "b", "b", "a", "a", "a"]
    assert pods.t_scheduled_us[2] // 1e6 == 4  # node b got its label at 2 s and lost its taint at 4 s
    assert pods.priority[0] == 2_000_001_000


@pytest.mark.slow
def test_the_report_compares_with_the_recorded_schedule(tmp_path):
    trace = from_jobs({"submit": [0, 10, 500], "start": [20, 150, None], "run": 100, "cpu": 4}, {"cpu": [4]})
    replay(trace, tmp_path, "axes: {policy: {a: {}, b: {score: {BestFit: 1}}}}")
    comparison = compare(open_results(tmp_path / "out"))
    row = recorded_section(comparison, comparison.workloads[0]).data["recorded"].iloc[0]
    assert (row.jobs, row.wait_mean_s, row.recorded_wait_mean_s, row.wait_error_s) == (2, 45, 80, 35)
    assert (row.jct_mean_s, row.recorded_jct_mean_s) == (145, 180)
    assert recorded_schedule(trace).column_names == RECORDED["recorded"].names
    assert recorded_schedule(from_jobs({"submit": [0], "start": 20, "run": 100, "cpu": 4})) is None
    assert recorded_schedule(edit_trace(trace, TraceEdits(load=2))) is None


def test_the_check_finds_a_node_that_the_api_server_rejects():
    valid = from_jobs({"submit": [0], "cpu": 1}, {"name": ["gpu_1"], "cpu": 4})
    tables = valid.tables() | {"nodes": valid.nodes.set_column(1, "name", [["gpu_1"]])}
    traces = (valid, Trace.from_tables(valid.manifest, tables, "edited"))
    assert [any(finding.code == "invalid" for finding in check(trace)) for trace in traces] == [False, True]

"""Usage, limits and services in a job table, and usage in tables beside it."""

import zipfile

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import Trace, from_jobs
from ksched.traces.check import usage as checks
from ksched.traces.schema import WorkloadKind
from ksched.traces.table_reader.table_files import percent_columns
from ksched.traces.table_reader.usage_headers import SOME_PERCENT, parse_header
from ksched.traces.trace import with_column
from tests.unit.traces.job_tables import GIB, MIB, S, T, column, imported, noted, series, workbook

UNIX = 1_772_442_000
JOBS = "job,start,run,cpu,memory a,100,600,4,8Gi b,400,600,2,4Gi"


def table(text):
    """Parse rows that are separated by spaces."""
    header, *rows = (line.split(",") for line in text.split())
    return dict(zip(header, map(list, zip(*rows, strict=True)), strict=True))


def read(jobs, *usage, **options):
    return from_jobs(table(jobs), usage=[table(text) for text in usage] or None, **options)


@pytest.mark.parametrize(
    ("header", "meaning", "unit"),
    [
        ("cpu_usage", "cpu_used", None),
        ("CPU_UsageAVG(m)", "cpu_used", "m"),
        ("CPU_USAGEAVG(M)", "cpu_used", "m"),
        ("cpuUsageNanoCores", "cpu_used", "nanocores"),
        ("cpuCoreUsageAverage", "cpu_used", "core"),
        ("CPU usage [%]", "cpu_used", SOME_PERCENT),
        ("cpu_pct_of_request", "cpu_used", "%request"),
        ("Memory usage [KB]", "memory_used", "kb"),
        ("Memory used (MiB)", "memory_used", "mib"),
        ("container_memory_working_set_bytes", "memory_used", "bytes"),
        ("kubernetes.pod.memory.usage.limit.pct", "memory_used", "%limit"),
        ("Memory_UsageMAX(Mi)", "memory_peak", "mi"),
        ("limits.cpu", "cpu_limit", None),
        ("memory_limit_gb", "memory_limit", "gb"),
    ],
)
def test_usual_headers_are_understood(header, meaning, unit):
    parsed = parse_header(header)
    assert (parsed.meaning, parsed.unit, parsed.is_understood) == (meaning, unit, True)


@pytest.mark.parametrize("header", ["gpu_memory_usage", "node_cpu_usage", "CPU REQUESTS %", "cpu_time", "max_mem"])
def test_other_measurements_are_not_usage(header):
    assert imported({"cpu": [2], "mem_gb": 2, header: 1}).table("usage") is None


@pytest.mark.parametrize(
    ("header", "cell", "unit", "millicores"),
    [
        ("cpu_usage", "1.5", None, 1500),
        ("cpu_usage", "250000000n", None, 250),
        ("cpu_usage", "25 %", None, 1000),
        ("CPU usage [%]", "25", None, 1000),
        ("cpu_util", "25", None, 1000),
        ("k8s.pod.cpu_limit_utilization", "0.25", None, 2000),
        ("cpu_usage", "25", "%limit", 2000),
        ("cpu_usage", "25", "%core", 250),
        ("cpu_used", "25", "percent", 250),
        ("cpu_usage", "0.25", "request", 1000),
    ],
)
def test_units_of_usage(header, cell, unit, millicores):
    trace = imported({"cpu": [4], "cpu_limit": 8, header: cell}, units={"cpu_used": unit} if unit else {})
    assert series(trace) == {0: [(0, millicores)]}


@pytest.mark.parametrize(
    ("header", "cell", "advice"),
    [
        ("cpu_usage", "250", "--unit cpu_used="),
        ("cpu_util", "0.4", "--unit cpu_used="),
        ("cpu_percent", "380", "%core"),
        ("cpu_usage", "3 or so", "row 1"),
    ],
)
def test_unclear_usage_is_refused_until_it_is_left_out(header, cell, advice):
    with pytest.raises(InputError, match=f"(?s){advice}.*--column cpu_used=$"):
        imported({"cpu": [4], header: cell})
    assert imported({"cpu": [4], header: cell}, columns={"cpu_used": ""}).table("usage") is None


@pytest.mark.parametrize(
    ("header", "cell", "advice"),
    [
        ("CPU usage [MHZ]", "380", "frequency"),
        ("container_cpu_usage_seconds_total", "380", "rate"),
        ("app_cpu_usage", "1", "cpu_used=app_cpu_usage"),
    ],
)
def test_a_column_that_resembles_usage_gets_a_warning_and_the_jobs_stay(header, cell, advice):
    trace = imported({"cpu": [4], header: cell})
    assert trace.table("usage") is None
    assert any(note.startswith("warning") and header in note and advice in note for note in trace.notes)


def test_a_mean_is_noted_and_a_peak_does_not_replace_it():
    trace = imported({"memory": ["8Gi"], "memory_usage": 2048, "peak_memory": "7Gi"})
    assert series(trace, "mem_mean", GIB) == {0: [(0, 2)]}
    assert column(trace.table("usage"), "mem_max") == [7 * GIB]
    assert noted(trace, "only one value")


def test_usage_and_limits_of_a_total_request_are_totals():
    trace = imported({"cpu": [8], "pods": 2, "cpu_limit": 12, "cpu_usage": 2}, totals=["cpu"])
    assert column(trace.pods, "cpu_limit") == [6000, 6000]
    assert series(trace) == {0: [(0, 1000)], 1: [(0, 1000)]}


@pytest.mark.parametrize("name", ["pod", "name", "vm_id", "service"])
def test_every_sample_is_kept_in_any_order(name):
    trace = read(f"time,{name},cpu,cpu_usage 60,a,4,3 0,a,4,1 120,a,4, 180,a,4,2 60,b,4,0 120,b,4,4")
    assert series(trace) == {0: [(0, 1000), (60, 3000), (180, 2000)], 1: [(60, 0), (120, 4000)]}


def test_samples_may_repeat_their_jobs_run_time():
    trace = read("job,submit,run,cpu,time,cpu_usage a,0,240,4,0,1 a,0,240,4,60,2 a,0,240,4,120,3 a,0,240,4,180,1")
    assert column(trace.pods, "run_us", S) == [240]
    assert series(trace) == {0: [(0, 1000), (60, 2000), (120, 3000), (180, 1000)]}


def test_a_sample_that_was_written_twice_counts_once():
    trace = read("time,name,cpu,cpu_usage 0,a,4,1 60,a,4,2 60,a,4,2 120,a,4,3 180,a,4,1")
    assert series(trace) == {0: [(0, 1000), (60, 2000), (120, 3000), (180, 1000)]}
    assert noted(trace, "repeat")


def test_containers_are_added_up_and_each_needs_a_limit():
    trace = read(
        "time,pod,container,cpu,cpu_limit,cpu_usage 0,a,x,2,3,1 0,a,y,1,1,0.5 60,a,x,2,3,2 0,a,,,,1.5 "
        "0,b,x,2,3,1 0,b,y,1,,1 60,b,x,2,3,2 60,b,y,1,,1"
    )
    assert series(trace) == {0: [(0, 1500), (60, 2000)], 1: [(0, 2000), (60, 3000)]}
    assert column(trace.pods, "cpu_limit") == [4000, None]


@pytest.mark.parametrize("seed", range(3))
def test_containers_with_their_own_times_equal_a_plain_sum(seed):
    random = np.random.default_rng(seed)
    rows = []
    for job, start in (("a", 100), ("b", 400)):
        for container in "xyz":
            first = start + 10 * int(random.integers(20)) * (container != "x")
            times = range(first, first + 60 * int(random.integers(2, 7)), 60)
            rows += [{"job": job, "container": container, "time": t, "cpu_m": int(random.integers(900))} for t in times]
    random.shuffle(rows)
    found = series(from_jobs(table(JOBS), usage=rows))
    for pod, job in enumerate("ab"):
        own = [row for row in rows if row["job"] == job]
        times = sorted({row["time"] for row in own})
        assert found[pod] == [(t - 100, sum(row["cpu_m"] for row in own if 0 <= t - row["time"] < 60)) for t in times]


def test_core_seconds_are_divided_by_their_window():
    header = "start,end,pod,pod_request_cpu_core_seconds,pod_usage_cpu_core_seconds"
    assert series(read(f"{header} 0,100,a,200,50 100,200,a,200,150")) == {0: [(0, 500), (100, 1500)]}


def test_a_limit_that_kubernetes_would_refuse_is_left_out():
    trace = imported({"mem_gb": [2, 2, 2], "memory_limit_gb": [4, 0, 1]})
    assert column(trace.pods, "memory_limit", GIB) == [4, None, None]
    assert noted(trace, "memory_limit_gb", "row 3")


def test_pods_of_a_service_are_replicas_with_their_own_times():
    text = "pod,ns,service,submit,run,cpu,cpu_usage a,x,web,0,50,1,1 b,x,web,10,90,1,1 c,y,web,20,5,1,1 d,x,,30,5,1,1"
    trace = read(text)
    assert column(trace.workloads, "name") == ["x/web", "y/web", "d"]
    assert column(trace.workloads, "kind") == [WorkloadKind.SERVICE, WorkloadKind.SERVICE, WorkloadKind.JOB]
    assert column(trace.pods, "index") == [0, 1, 0, 0]
    assert column(trace.pods, "t_end", S) == [50, 100, 25, None]
    assert column(read(text, columns={"service": ""}).workloads, "name") == list("abcd")


def test_the_kind_of_an_owner_tells_services_from_jobs():
    trace = imported({"pod": ["a", "b"], "workload": ["x", "y"], "workload_type": ["deployment", "job"], "cpu_used": 1})
    assert column(trace.workloads, "kind") == [WorkloadKind.SERVICE, WorkloadKind.JOB]


@pytest.mark.parametrize("further", [{"service": "web"}, {"service": "kube-state-metrics", "cpu_used": 1}])
def test_a_header_alone_makes_no_service(further):
    assert column(imported({"pod": ["a", "b"], **further}).workloads, "kind") == [WorkloadKind.JOB] * 2


def test_proposed_nodes_hold_what_is_used_without_a_request():
    trace = read("time,pod,cpu,memory_usage 0,a,1,1Gi 60,a,1,300Gi 120,a,1,1Gi")
    assert column(trace.nodes, "memory_b", GIB)[0] >= 300


def test_a_machine_that_returns_keeps_its_service_and_uses_nothing_while_off():
    steady = " ".join(f"{time},b,1,50" for time in range(0, 480, 60))
    trace = read(f"time,name,cpu,cpu_pct 0,a,2,50 60,a,0,50 420,a,2,25 {steady}", columns={"service": "name"})
    assert column(trace.workloads, "name") == ["a", "b"]
    assert series(trace)[0] == [(0, 1000), (60, 0)]


def test_a_list_of_pods_needs_no_times():
    trace = read("pod,cpu_requests,cpu_util *,900m,30m a,500m,20m b,400m,10m")
    assert series(trace) == {0: [(0, 20)], 1: [(0, 10)]}
    assert noted(trace, "no times")


@pytest.mark.parametrize(
    "usage",
    [
        ["time,job,cpu 400,a,3 100,a,1 400,b,2"],
        ["time,pod,cpu_pct_of_request 400,A,75 100,A,25 400,B,100"],
        ["offset,job,cpu 300,a,3 0,a,1 0,b,2"],
        ["time,job,metric,value 400,a,cpu,3 100,a,cpu,1 400,b,cpu,2 100,a,memory,1Gi"],
        ["time,job,cpu 100,a,1 400,a,3", "time,job,cpu 400,a,3 400,b,2"],
        ["time,job,container,cpu 100,a,,1 100,a,x,1 400,a,x,1 400,a,y,2 400,b,,2"],
    ],
)
def test_layouts_of_a_separate_table(usage):
    assert series(read(JOBS, *usage)) == {0: [(0, 1000), (300, 3000)], 1: [(300, 2000)]}


def test_a_file_may_name_its_metric_and_have_a_column_for_each_pod(tmp_path):
    (tmp_path / "CPU Usage-data.csv").write_text("Time,a,b\n100,1,\n400,3,2\n")
    (tmp_path / "memory_mib.csv").write_text("time,pod,value\n100,a,64\n250,a,96\n")
    trace = from_jobs(table(JOBS), usage=sorted(tmp_path.glob("*.csv")))
    assert series(trace)[0] == [(0, 1000), (150, 1000), (300, 3000)]
    assert series(trace, "mem_mean", MIB) == {0: [(0, 64), (150, 96), (300, 96)], 1: [(300, None)]}


def test_namespace_and_time_tell_pods_of_one_name_apart():
    jobs = "pod,namespace,start,end,cpu a,x,0,100,4 a,y,0,100,4 a,x,500,600,4"
    trace = read(jobs, "time,namespace,pod,cpu 0,x,a,1 0,y,a,2 500,x,a,3")
    assert series(trace) == {0: [(0, 1000)], 1: [(0, 2000)], 2: [(500, 3000)]}
    with pytest.raises(InputError, match="exactly one pod"):
        read(jobs, "time,pod,cpu 0,a,1")


def test_replicas_of_a_row_share_a_series_unless_it_names_them():
    jobs = "service,submit,run,replicas,cpu web,0,60,2,4"
    assert series(read(jobs, "service,cpu web,1")) == {0: [(0, 1000)], 1: [(0, 1000)]}
    assert series(read(jobs, "service,pod,cpu web,x,1 web,y,3")) == {0: [(0, 1000)], 1: [(0, 3000)]}


def test_a_jobs_series_begins_at_its_start_and_ends_with_it():
    trace = read(JOBS, "time,job,cpu 130,a,1 430,a,2 730,a,3 30,b,9 330,b,1 630,b,2")
    assert series(trace) == {0: [(0, 1000), (330, 2000)], 1: [(300, 1000), (530, 2000)]}
    assert noted(trace, "2 of 6 samples")


@pytest.mark.parametrize(
    ("usage", "message"),
    [
        ("time,job,cpu 100,x,1", "no series matches"),
        ("time,job,cpu 100,a,250", "ambiguous"),
        ("time,job,cpu 100,a,-2", "negative"),
        ("time,job,cpu 100,a,1 100,a,2", "same pod and time"),
        (f"time,job,cpu {T},a,1", "relative times"),
        ("time,job,load 100,a,1", "no column is read as usage"),
        ("time,what,cpu 100,a,1", "no column names the pod"),
    ],
)
def test_an_unusable_table_is_refused(usage, message):
    with pytest.raises(InputError, match=message):
        read(JOBS, usage)


def test_the_check_names_series_without_a_pod():
    trace = read(JOBS, "time,job,cpu 100,a,1 100,ghost,1")
    left_out, missing = checks.unmatched(trace)
    assert "ghost" in left_out.message
    assert missing.numbers == {"pods": 1}
    tables = trace.tables() | {"usage": with_column(trace.table("usage"), "subject_id", np.array([77]))}
    assert any("77" in found.message for found in checks.unmatched(Trace.from_tables(trace.manifest, tables, "t")))


def test_the_check_finds_usage_above_a_limit():
    trace = imported({"mem_gb": [1, 1], "mem_limit_gb": 1.1, "mem_used_gb": [1.1, 1.2]})
    assert [(found.code, found.numbers) for found in checks.implausible(trace)] == [("usage-above-limit", {"pods": 1})]


def test_percentages_that_may_be_fractions_get_a_warning():
    assert noted(imported({"cpu": [4], "cpu_pct_of_request": 0.45}), "fractions")
    assert not noted(imported({"cpu": [4], "cpu_pct_of_request": "0.45%"}), "fractions")


def test_percentages_are_found_in_an_open_document(tmp_path):
    row = '<table-row><table-cell number-columns-repeated="2"/><table-cell value-type="percentage"/></table-row>'
    with zipfile.ZipFile(tmp_path / "a.ods", "w") as book:
        book.writestr("content.xml", f'<body><table name="a">{row}{row}</table><table name="b"/></body>')
    assert [percent_columns(tmp_path / "a.ods", sheet) for sheet in "ab"] == [{2}, set()]


def shown_as_percentage(plain):
    """Copy a workbook, with the format of a percentage for the 0.45 in its fourth column."""
    shown = plain.with_name("shown.xlsx")
    with zipfile.ZipFile(plain) as source, zipfile.ZipFile(shown, "w") as book:
        for name in source.namelist():
            book.writestr(name, source.read(name).replace(b"<c><v>0.45", b'<c r="D2" s="1"><v>0.45'))
        book.writestr(
            "xl/styles.xml", '<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="9"/></cellXfs></styleSheet>'
        )
    return shown


def test_a_percentage_in_a_workbook_is_not_read_as_cores(tmp_path):
    plain = workbook(tmp_path / "plain.xlsx", ["submit", "run", "cpu", "cpu_usage"], [0, 60, 4, 0.45])
    assert series(from_jobs(plain)) == {0: [(0, 450)]}
    assert series(from_jobs(shown_as_percentage(plain))) == {0: [(0, 1800)]}


def test_a_percentage_under_a_plain_header_is_a_share_only_in_a_usage_table(tmp_path):
    usage = workbook(tmp_path / "usage.xlsx", ["time", "job", "mem_gb", "cpu"], [100, "a", 1, 0.45])
    assert series(from_jobs(table(JOBS), usage=shown_as_percentage(usage))) == {0: [(0, 0.45 * 4000)]}
    jobs = workbook(tmp_path / "jobs.xlsx", ["submit", "run", "cpu", "discount"], [0, 60, 4, 0.45])
    assert column(from_jobs(shown_as_percentage(jobs)).pods, "x_discount") == [0.45]


def warned(trace):
    return [record.kind for record in trace.manifest.import_records() if record.rank >= 0]


@pytest.mark.parametrize("times", ["submit,run", "submit,end", "start,end", "arrival_ts,lifespan"])
def test_finished_jobs_stay_jobs_beside_a_column_of_services(times):
    text = f"name,{times},cpu,mem_gb,service,max_rss_mb a,0,100,4,4,billing,900 b,10,100,4,4,billing,900"
    assert (column(read(text).workloads, "name"), warned(read(text))) == (["a", "b"], ["jobs-or-services"])
    for choice, names in (("", ["a", "b"]), ("service", ["billing"])):
        trace = read(text, columns={"service": choice})
        assert (column(trace.workloads, "name"), warned(trace)) == (names, [])


@pytest.mark.parametrize(
    ("header", "cells", "second", "warnings"),
    [
        ("submit_timestamp", (UNIX, UNIX + 20), 20, []),
        ("arrival_timestamp", (UNIX + 900, UNIX + 920), 300, []),
        ("creation", (0, 1), 300, []),
        ("enqueued_on_cluster", (UNIX, UNIX + 20), 300, ["missing-column"]),
    ],
)
def test_a_start_does_not_hide_the_arrivals(header, cells, second, warnings):
    trace = read(f"{header},start_time,run,cpu {cells[0]},{UNIX},300,1 {cells[1]},{UNIX + 300},300,1")
    assert (column(trace.pods, "t_submit"), warned(trace)) == ([0, second * S], warnings)


PODS = "pod,namespace,deployment,cpu,memory web-1,shop,web,2,1Gi web-10,shop,web,2,1Gi db-0,shop,db,2,1Gi"


@pytest.mark.parametrize("zero", [0, 7, UNIX])
def test_a_list_of_pods_takes_its_times_from_all_tables_of_usage(zero):
    days = [f"pod,time,cpu web-1,{zero + t},1 web-1,{zero + t + 60},2" for t in (0, 120)]
    trace = read(PODS, days[0], f"{days[1]} web-10,{zero + 120},0.5")
    assert column(trace.pods, "t_submit") == [0, 0, 120 * S]
    assert column(trace.pods, "t_end") == [240 * S, 240 * S, 180 * S]
    assert sorted(map(len, series(trace).values())) == [1, 4]
    assert warned(trace) == []


def test_a_list_of_pods_beside_offsets_means_or_other_pods():
    assert read(PODS, "pod,offset,cpu db-0,0,1 db-0,60,2").manifest.t_end_us == 120 * S
    assert warned(read(PODS, "pod,cpu db-0,1")) == ["invented-times"]
    with pytest.raises(InputError, match="no series matches"):
        read(PODS, "pod,time,cpu x,0,1")


@pytest.mark.parametrize(
    "legend", ["POD", "shop/POD", "CPU usage: POD", "POD_cpu", '{namespace="shop", pod="POD"}', "pod_name:POD"]
)
def test_a_legend_names_its_pod(tmp_path, legend):
    panel = {"Time": [0, 60], legend.replace("POD", "web-10"): [2, 1], legend.replace("POD", "web-1"): [0.5, 1]}
    pd.DataFrame(panel).to_csv(tmp_path / "cpu.csv", index=False)
    assert "usage-as-jobs" in warned(from_jobs(tmp_path / "cpu.csv"))
    trace = from_jobs(table(PODS), usage=tmp_path / "cpu.csv")
    assert (series(trace), warned(trace)) == ({0: [(0, 500), (60, 1000)], 1: [(0, 2000), (60, 1000)]}, [])


def test_valid_samples_get_no_warning_and_are_not_left_out():
    rows = (f"{UNIX + t},p{n},web,1,1Gi,0.5" for t in (0, 60, 120) for n in range(12))
    trace = read(f"time,pod,service,cpu_request,memory_request,cpu_usage {' '.join(rows)}")
    assert warned(trace) == []
    assert "left out" not in str(trace.manifest.import_notes())


@pytest.mark.parametrize(("missing", "warning"), [(3, ""), (49, "50% of the time has no samples")])
def test_long_gaps_in_all_series_get_a_warning(missing, warning):
    steps = [step for step in range(101) if not 20 <= step < 20 + missing]
    rows = [{"time": 300 * step, "pod": pod, "service": "web"} for step in steps for pod in "ab"]
    trace = from_jobs(pd.DataFrame(rows).assign(cpu_request=1, cpu_usage=0.5))
    texts = [record.text for record in trace.manifest.records if record.kind == "usage-gaps"]
    assert [warning in text for text in texts] == [True] * bool(warning)

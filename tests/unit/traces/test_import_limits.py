"""The rules of an import that have a threshold, on both sides of it."""

import json

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ksched.cli.converted_rows import converted_readings
from ksched.common.warning_record import NO_JOB_FITS, NO_RUN_TIMES
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace
from ksched.traces.formats import opendc
from ksched.traces.jobs.node_list import Proposal, proposed_nodes
from ksched.traces.jobs.shared_nodes import import_together
from ksched.traces.signals.reading import _MAX_UNSTATED_SPEED
from tests.unit.traces.job_tables import GIB, MIB, REFUSED, S, T, column, imported, noted, outcome, series


def proposed(models=(None,), shared=None, **requests):
    """Propose nodes for jobs that run at the same time, by default one of a core."""
    asked = {name: np.atleast_1d(amounts).astype(float) for name, amounts in ({"cpu": 1000} | requests).items()}
    zeros = np.zeros(len(asked["cpu"]))
    asked = {"memory": zeros, "gpu": zeros} | asked
    table, _ = proposed_nodes(zeros, zeros + S, asked, pa.array(models, pa.utf8()), shared=shared)
    return table.to_pylist()[0]


@pytest.mark.parametrize(
    ("requests", "name", "size"),
    [
        ({"cpu": 2000}, "cpu_milli", 8000),
        ({"cpu": 2001}, "cpu_milli", 16_000),
        ({"cpu": 300_000}, "cpu_milli", 300_000),
        *(({"gpu": gpus}, "gpu_count", size) for gpus, size in ((1, 1), (2, 2), (3, 8), (9, 16), (20, 20))),
        ({"memory": 1}, "memory_b", GIB),
        ({"memory": 3 * GIB}, "memory_b", 32 * GIB),
        ({"cpu": [1] + [2000] * 9, "memory": [3 * GIB] + [0] * 9}, "memory_b", 3 * GIB),
        ({"disk": 1}, "disk_b", GIB),
        ({"disk": 3 * GIB}, "disk_b", 32 * GIB),
        ({"disk": 0}, "disk_b", None),
        ({"example.org/fpga": 1}, "extended", [{"name": "example.org/fpga", "qty": 8}]),
    ],
    ids=str,
)
def test_a_proposed_node_has_the_next_usual_size(requests, name, size):
    assert proposed(**requests).get(name) == size


def test_a_proposal_names_only_a_single_model_and_keeps_a_shared_number():
    assert [proposed(models, gpu=1)["gpu_model"] for models in (["T4"], ["T4", "A10"])] == ["T4", None]
    shared = Proposal({"cpu": 2000.0, "memory": 1.0, "gpu": 0.0, "disk": 1.0}, None, 3)
    assert [proposed(shared=shared, cpu=[2000] * jobs)["count"] for jobs in (1, 5)] == [3, 5]


def test_several_tables_share_the_largest_shape_and_the_largest_number():
    busy = {"submit": [0] * 5, "run_s": 9, "cores": 2, "example.org/fpga": 1}
    large = {"submit": [0], "run_s": 9, "cores": 1, "gpu": 2, "gpu_model": "T4"}
    for trace in import_together([busy, large]):
        (node,) = trace.nodes.to_pylist()
        assert (node["count"], node["cpu_milli"], node["gpu_count"], node["gpu_model"]) == (2, 8000, 2, "T4")
        assert node["extended"] == [{"name": "example.org/fpga", "qty": 4}]
    wide = {"submit": [0], "run_s": 9, "cores": 16}
    assert [column(trace.nodes, "count") for trace in import_together([busy | {"example.org/fpga": 0}, wide])] == [
        [1]
    ] * 2
    assert [
        column(trace.nodes, "count") for trace in import_together([wide, wide], nodes={"cpu": [16], "count": 7})
    ] == [[7]] * 2


@pytest.mark.parametrize(
    ("seconds", "warning"),
    [((59, 60), None), ((61, 62), "begins at"), ((60, 61), None), ((-2, 0), None), ((-2, -1), "last changes")],
)
def test_dated_speeds_must_touch_the_time_of_the_jobs(seconds, warning):
    """The job runs from 0 to 60 s."""
    dates = [f"{pd.Timestamp(T + second, unit='s')}" for second in (0, *seconds)]
    speeds = {"time": dates[1:], "node": "a", "speed": [2, 3]}
    trace = imported({"submit": dates[:1], "cpu": 1}, {"name": ["a"], "cpu": 1}, signals=speeds)
    assert [text for text in ("begins at", "last changes") if noted(trace, f"speed {text}")] == [warning] * bool(
        warning
    )


@pytest.mark.parametrize(
    ("job_cpu", "node_cpu", "is_refused"),
    [(1, 999, False), (1, 1000, True), (50, 50, False), (50, 49, True), (49, 4, False), (64, 8, False), (65, 8, True)],
)
def test_bare_cpu_is_refused_where_it_looks_like_millicores(job_cpu, node_cpu, is_refused):
    assert (outcome(imported, {"cpu": [job_cpu]}, {"cpu": [node_cpu]}) is REFUSED) == is_refused


def test_the_refusal_names_each_column_that_needs_a_unit():
    def hint(jobs, nodes, **options):
        with pytest.raises(InputError) as refusal:
            imported(jobs, nodes, **options)
        return refusal.value.hint.partition(",")[0]

    assert hint({"cpu": [0, 0, 50]}, {"cpu": [1000]}) == "give --unit nodes.cpu=millicores --unit cpu=millicores"
    assert hint({"cpu": [49]}, {"cpu": [1000]}) == "give --unit nodes.cpu=millicores"
    assert hint({"cores": [50]}, {"cpu": [1000]}) == "give --unit nodes.cpu=millicores"
    assert imported({"cpu": [50]}, {"cpu": [1000]}, node_units={"cpu": "cores"}).pods.num_rows == 1
    assert hint({"cpu": [1000]}, None) == "give --unit cpu=millicores"


@pytest.mark.parametrize("cores", [999, 1000])
def test_huge_nodes_under_a_clear_header_get_only_a_warning(cores):
    assert noted(imported({"cpu": [1]}, {"cores": [cores]}), "is in millicores") == (cores == 1000)


@pytest.mark.parametrize("length", [999, 1000])
def test_a_length_is_ambiguous_from_a_thousand(length):
    assert (outcome(from_jobs, {"arrival": [0], "length": length, "cpu": 1}) is REFUSED) == (length == 1000)


@pytest.mark.parametrize("last", [365, 366])
def test_bare_arrivals_could_be_days_for_up_to_a_year(last):
    assert (outcome(from_jobs, {"arrival": [0, last], "run_days": 1, "cpu": 1}) is REFUSED) == (last == 365)


@pytest.mark.parametrize("header", ["cpu", "mem_gb", "gpu", "disk_gb", "example.org/fpga"])
def test_one_request_of_any_resource_is_enough(header):
    nodes = {"cpu": [8], "mem_gb": 8, "gpu": 8, "disk_gb": 8, "example.org/fpga": 8}
    assert noted(imported({header: [0, 0]}, nodes), "none has to wait")
    trace = imported({header: [0, 1]}, nodes)
    assert not noted(trace, "none has to wait")
    assert noted(trace, "1 of 2 jobs request no CPU")


GPUS = {"name": ["small", "large"], "cpu": 8, "gpu": 1, "gpu_memory_gib": [16, 32]}


def test_gpu_memory_is_read_although_some_nodes_have_no_gpu():
    assert column(imported({"cpu": 1, "gpu_memory_gib": [8]}, GPUS | {"gpu": [0, 1]}).pods, "gpu_milli") == [250]


@pytest.mark.parametrize(("too_large", "is_refused"), [(1, False), (2, True)])
def test_a_tenth_of_the_bare_requests_may_exceed_every_gpu(too_large, is_refused):
    sizes = [33] * too_large + [32] * (10 - too_large)
    assert (outcome(imported, {"cpu": 1, "gpu_memory": sizes}, GPUS) is REFUSED) == is_refused
    assert (outcome(imported, {"cpu": 1, "gpu_memory": [0] * 10 + sizes}, GPUS) is REFUSED) == is_refused
    assert outcome(imported, {"cpu": 1, "gpu_memory_gib": sizes}, GPUS) is not REFUSED


def test_only_a_job_that_exceeds_the_small_gpu_is_kept_off_it():
    trace = imported({"cpu": 1, "gpu_memory_gib": [16, 17]}, GPUS)
    for table in (trace.pods, trace.nodes):
        names = [[one["name"] for one in resources or () if one["qty"]] for resources in column(table, "extended")]
        assert ["above" in " ".join(own) for own in names] == [False, True]


def opendc_trace(folder, fragments=None, **columns):
    tasks = {"id": [1, 2], "submission_time": [0, 1000], "duration": [4000] * 2, "cpu_count": [1, 1]}
    pq.write_table(pa.table(tasks | {"mem_capacity": [512] * 2} | columns), folder / "tasks.parquet")
    if fragments:
        pq.write_table(pa.table(fragments), folder / "fragments.parquet")
    assert opendc._variants(folder) == {folder.name: folder / "tasks.parquet"}
    return opendc._read(folder / "tasks.parquet", "small")


@pytest.mark.parametrize(("memory", "unit"), [(32_768, MIB), (32_769, 1024)])
def test_opendc_memory_is_in_kib_above_32_gib_per_core(tmp_path, memory, unit):
    assert column(opendc_trace(tmp_path, mem_capacity=[memory] * 2).pods, "memory_b", unit) == [memory] * 2


def test_opendc_nodes_have_the_size_of_equal_tasks(tmp_path):
    trace = opendc_trace(tmp_path, mem_capacity=[512, 1024], gpu_count=[2, 0])
    assert (column(trace.nodes, "memory_b"), column(trace.nodes, "gpu_count")) == ([GIB], [2])
    assert not trace.manifest.has_proposed_nodes
    assert opendc_trace(tmp_path, cpu_count=[1, 2]).manifest.has_proposed_nodes


def test_opendc_fragments_follow_each_other_from_the_submission(tmp_path):
    fragments = {"id": [1, 2, 2], "duration": [4000, 1000, 3000], "cpu_usage": [9, 500, 1000]}
    assert opendc_trace(tmp_path, cpu_capacity=[0, 2000]).table("usage") is None
    assert opendc_trace(tmp_path, fragments).table("usage") is None
    assert series(opendc_trace(tmp_path, fragments, cpu_capacity=[0, 2000])) == {1: [(1, 250), (2, 500)]}


@pytest.mark.parametrize(
    ("submit", "pods", "shown", "label"),
    [
        ([0, 30], [1, 1], "at 30 s", "CPU"),
        (["2026-03-02 09:00:00", "2026-03-02 09:00:30"], [1, 2], "2026-03-02 09:00:30", "CPU per pod"),
    ],
)
def test_a_conversion_shows_each_field_by_its_kind(submit, pods, shown, label):
    jobs = {"job": ["a", "b"], "submit": submit, "run_s": [60, 600], "cpu": 2, "pods": pods, "state": "failed"}
    fields = {name: name for name in ("job", "submit", "run", "cpu", "state", "after", "user")} | {"size": "nodes.cpu"}
    trace = from_jobs(jobs | {"after": ["", "a"]}, {"cpu": [8]}, manifest={"source_fields": {"file": fields}})
    (reading,) = converted_readings(trace)
    assert {one.header: one.values[-1] for one in reading.columns} == {
        "job": "b",
        "submit": shown,
        "run": "10 min",
        "cpu": "2 cores",
        "state": "fail",
        "after": "a",
        "size": "8 cores",
    }
    assert reading.columns[0].values[0] == "a"
    assert [one.meaning for one in reading.columns if one.header in ("cpu", "size")] == [label, "CPU"]


def kinds_of(trace):
    return {record.kind for record in trace.manifest.records}


@pytest.mark.parametrize(
    ("columns", "is_refused"),
    [
        ({}, False),
        ({"time_limit_s": 60}, True),
        ({"my_duration": [9, 8]}, True),
        ({"my_memory": [9, 8]}, False),
        ({"time_limit_s": 60, "pod": ["a", "b"]}, False),
    ],
    ids=str,
)
def test_jobs_need_run_times_only_if_the_table_suggests_that_they_end(columns, is_refused):
    assert (NO_RUN_TIMES in kinds_of(from_jobs({"submit": [0, 1], "cpu": 1} | columns))) == is_refused


@pytest.mark.parametrize("cores", [[2, 9], [9, 9]])
def test_only_a_table_in_which_no_job_fits_says_so(cores):
    assert (NO_JOB_FITS in kinds_of(imported({"cores": cores}, {"cores": [8]}))) == (min(cores) > 8)


def test_gpus_that_the_nodes_lack_are_left_out_unless_these_have_other_resources():
    jobs = {"cores": [1], "gpu": 1, "disk_gb": 1}
    assert column(imported(jobs, {"cores": [8]}).pods, "gpu_count") == [0]
    trace = imported(jobs, {"cores": [8], "example.org/fpga": 1})
    assert (column(trace.pods, "gpu_count"), column(trace.pods, "disk_b")) == ([1], [None])
    assert column(imported(jobs, {"cores": [8], "gpu": 2, "gpu_model": "T4"}).pods, "gpu_count") == [1]


@pytest.mark.parametrize(
    ("cells", "size"),
    [(["1Gi", "1Gi"], GIB), (["64x48", "1Gi"], None), (["small", "large"], None), (["64", "64"], REFUSED)],
)
def test_only_sizes_with_a_unit_are_those_of_container_images(cells, size):
    trace = outcome(imported, {"cores": 1, "image": ["app:1", "app:2"], "image_size": cells})
    assert (trace if trace is REFUSED else trace.workloads.to_pylist()[0].get("image_b")) == size


def with_speeds(changes, header="speed"):
    """Import a job that runs from 0 to 60 s, with speeds as (node, second, value)."""
    rows = [
        {"time": str(pd.Timestamp(T + second, unit="s")), "node": node, header: value}
        for node, second, value in changes
    ]
    jobs = {"submit": [str(pd.Timestamp(T, unit="s"))], "cpu": 1}
    return imported(jobs, {"name": ["a", "b"], "cpu": 1}, signals=rows)


@pytest.mark.parametrize(
    ("changes", "warns"),
    [
        ([("a", -9, 2), ("b", -9, 3)], False),  # these are constants
        ([("a", -9, 2), ("b", -9, 3), ("b", -5, 2)], True),
        ([("a", -9, 2), ("b", -9, 3), ("b", 5, 2)], False),
        ([("a", 5, 2), ("b", 99, 3)], False),
    ],
)
def test_one_node_whose_speed_changes_in_time_is_enough(changes, warns):
    assert ("missed-speeds" in kinds_of(with_speeds(changes))) == warns


@pytest.mark.parametrize(
    ("header", "highest", "is_refused"),
    [("speed", _MAX_UNSTATED_SPEED, False), ("speed", _MAX_UNSTATED_SPEED + 1, True), ("speed factor", 1000, False)],
)
def test_one_high_speed_needs_a_header_that_calls_it_a_factor(header, highest, is_refused):
    assert (outcome(with_speeds, [("a", 0, 1), ("a", 5, highest)], header) is REFUSED) == is_refused


def test_batsim_needs_neither_a_limit_nor_a_number_of_hosts(tmp_path):
    jobs = [
        {"id": n, "subtime": 0, "res": n + 1, "profile": "p", "walltime": limit} for n, limit in enumerate((0, 9, 8))
    ]
    (tmp_path / "w.json").write_text(json.dumps({"jobs": jobs, "profiles": {"p": {"type": "delay", "delay": 9}}}))
    trace = load_trace("batsim", data=tmp_path / "w.json")
    assert column(trace.pods, "run_us", S) == [9, 9, 9, 8, 8, 8]
    assert column(trace.nodes, "count") == [3]

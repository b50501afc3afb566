"""The reader of Azure's machines in batches, on made-up lines and on the published files."""

import json
import os
from pathlib import Path

import numpy as np
import pytest

import ksched
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.framework.decide.signatures import SignatureCache
from ksched.traces.download.data_sets import DATA_SETS
from ksched.traces.download.downloads import fetch
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.formats import found_files
from ksched.traces.times import cut_off
from ksched.traces.trace import column
from tests.unit.traces.mirror import serving

S = 1_000_000
SIZES = "v1.test.txt"
LIFETIMES = "v1.test.c2591400.txt"
FILES = {
    SIZES: "600 a,b,a,|,b,|\n900 a,|\n2100 b,a,|\n",
    LIFETIMES: "600 U1,U1,C2,|,U0,|\n900 U2,|\n2100 C1,U0,|\n",
    "flav_map.txt": "1,0.75 a\n8,56 b\n",
    "v1.interval_map.txt": "0 0\n300 1\n600 2\n900 2\n86400 2\n",
}


def read(folder, changed=None):
    for name, text in (FILES | (changed or {})).items():
        (folder / name).write_text(text)
    return ksched.load_trace("azure-batches", data=folder)


def machines(trace):
    """Return the pods with their labels, in the order of the files."""
    pods = trace.pods.to_pandas()
    labels = [json.loads(text)["pod_labels"] for text in trace.workloads["source_meta"].to_pylist()]
    pods["batch"] = [int(own["batch"]) for own in labels]
    pods["size"] = [int(own["batch-size"]) for own in labels]
    pods["run_s"] = pods["run_us"] / S
    return pods.sort_values("batch", kind="stable", ignore_index=True)


def test_each_machine_is_a_job_with_its_batch(tmp_path):
    trace = read(tmp_path)
    pods = machines(trace)
    assert trace.workloads.num_rows == 7
    assert pods["batch"].tolist() == [0, 0, 0, 1, 2, 3, 3]
    assert pods["size"].tolist() == [3, 3, 3, 1, 1, 2, 2]
    assert pods["cpu_milli"].tolist() == [1000, 8000, 1000, 8000, 1000, 8000, 1000]
    assert (pods["memory_b"] / 2**30).tolist() == [0.75, 56, 0.75, 56, 0.75, 56, 0.75]
    assert {(node["cpu_milli"], node["memory_b"]) for node in trace.nodes.to_pylist()} == {(64_000, 256 << 30)}


def test_a_machine_that_was_not_deleted_runs_until_the_last_slot_ends(tmp_path):
    trace = read(tmp_path)
    assert machines(trace)["run_s"].isna().tolist() == [False, False, True, False, False, True, False]
    is_open, least_run = cut_off(trace)
    ends = (column(trace.pods, "t_submit") + least_run)[is_open]
    assert ends.tolist() == [trace.manifest.t_end_us] * 2
    assert 1500 * S < trace.manifest.t_end_us <= 1800 * S


def test_arrivals_and_lifetimes_are_spread_by_batch_and_said_to_be(tmp_path):
    crowd = {
        SIZES: "0 " + "a,a,|," * 500 + "a,|\n3000 a,|\n",
        LIFETIMES: "0 " + "U1,U1,|," * 500 + "U2,|\n3000 U0,|\n",
    }
    trace = read(tmp_path, crowd)
    pods = machines(trace)
    pairs = pods[:1000].groupby("batch")[["t_submit", "run_s"]]
    assert (pairs.nunique() == 1).all().all()
    first = pairs.first()
    assert np.histogram(first["t_submit"] / S, 3, (0, 299))[0] == pytest.approx([167] * 3, abs=30)
    assert np.histogram(first["run_s"], 3, (150, 450))[0] == pytest.approx([167] * 3, abs=30)
    assert first["run_s"].between(150, 450).all()
    assert abs(first.corr().iloc[0, 1]) < 0.15
    assert (pods["t_submit"] + pods["run_us"]).max() <= trace.manifest.t_end_us, "although bin 2 is a day wide"
    assert sum("by a keyed draw for each batch (1,002 rows)" in note for note in trace.notes) == 2


@pytest.mark.parametrize(
    ("name", "old", "new", "message"),
    [
        (SIZES, "900 a", "900 z", r"test\.txt:2.*'z' is not defined by flav_map"),
        (SIZES, "900 a", "900 ", r"test\.txt:2.*'' is not defined by flav_map"),
        (SIZES, "900 a,|", "900", r"test\.txt:2.*expected 2 fields"),
        (SIZES, "900", "soon", r"test\.txt:2.*'soon'"),
        (SIZES, "2100 b,a,|", "2100 b,a", r"test\.txt:3.*at the end of the line"),
        (LIFETIMES, "U2", "U9", r"c2591400\.txt:2.*'U9' is not defined by v1.interval_map"),
        (LIFETIMES, "U2", "U2,U2", r"c2591400\.txt:2.*not those of .*test\.txt:2"),
        (LIFETIMES, "900", "1200", r"c2591400\.txt:2.*not those of"),
        (LIFETIMES, "2100 C1,U0,|\n", "", r"c2591400\.txt:2.*not those of"),
        ("flav_map.txt", "8,56", "8", r"flav_map\.txt:2.*not cores and GiB"),
        ("v1.interval_map.txt", "300 1", "-300 1", r"interval_map\.txt:2.*at least 0"),
        ("flav_map.txt", FILES["flav_map.txt"], "", r"flav_map\.txt.*has no rows"),
    ],
)
def test_a_fault_is_named_by_its_line(tmp_path, name, old, new, message):
    with pytest.raises(InputError, match=message):
        read(tmp_path, {name: FILES[name].replace(old, new)})


class ReadsBatches:
    name = "ReadsBatches"

    def plan_jobs(self, plan, jobs, nodes):
        sizes = jobs.label("batch-size").tolist()
        assert sizes == [jobs.pod(row).labels["batch-size"] for row in range(len(jobs))]
        plan.fill(np.flatnonzero(jobs.label("batch-size") != "1"))


@pytest.mark.slow
def test_a_policy_reads_the_batch_from_a_pod_and_from_the_job_table(tmp_path):
    trace = edit_trace(read(tmp_path), TraceEdits(nodes="2"))
    pods = ksched.evaluate([ReadsBatches], trace, jobs=1, progress=False).table("pods")
    assert pods["node"].notna().sum() == 5


@pytest.mark.slow
def test_the_labels_cost_neither_the_direct_path_nor_the_signature_cache(tmp_path, monkeypatch):
    keys = []
    new_entry = SignatureCache._new_entry

    def counted(cache, pod, key):
        keys.append(key)
        return new_entry(cache, pod, key)

    monkeypatch.setattr(SignatureCache, "_new_entry", counted)
    trace = read(tmp_path, {SIZES: "0 " + "a,|," * 49 + "a,|", LIFETIMES: "0 " + "C1,|," * 49 + "C1,|"})
    trace = edit_trace(trace, TraceEdits(nodes="2"))
    ksched.evaluate(["MostAllocated"], trace, output=tmp_path / "out", jobs=1, progress=False)
    runs = [json.loads(path.read_text()) for path in tmp_path.rglob("run.json")]
    assert {run["path"] for run in runs} == {"direct"}
    assert len(keys) == len(runs)


@pytest.mark.slow
@pytest.mark.data
def test_the_published_files_are_downloaded_and_read(tmp_path, monkeypatch):
    data_set = DATA_SETS["azure-batches"]
    contents = {}
    for file in data_set.files:
        with opened(next(found_files(Path(os.environ["KSCHED_DATA"]), f"{file.name}*"))) as stream:
            contents[file.location] = stream.read()
    with serving(contents, monkeypatch, tmp_path):
        fetch(data_set)
        trace = ksched.load_trace("azure-batches")
    assert (trace.pods.num_rows, trace.pods["run_us"].null_count) == (410_276, 23_311)
    assert len(trace.workloads["source_meta"].unique()) == 82_946
    # The draws are part of the trace, so they must be the same on every platform and in every release.
    totals = [column(trace.pods, name).sum() // S for name in ("t_submit", "run_us")]
    assert totals == [93_098_731_525, 4_764_667_957]

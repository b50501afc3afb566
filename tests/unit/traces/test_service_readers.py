"""The readers of Bitbrains' machines and of Google's jobs, and the download of many files into one archive."""

import gzip
import hashlib
import shutil
from dataclasses import replace

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.download import downloads
from ksched.traces.download.data_sets import DATA_SETS
from ksched.traces.formats import trace_format
from tests.unit.traces.mirror import serving
from tests.unit.traces.service_files import machine, series, write_google

STEADY = machine((0, 2, 12.5, 1024, 512), (300, 2, 50, 1024, 256))


def write_month(folder, *machines):
    folder.mkdir(parents=True)
    for number, content in enumerate(machines, 1):
        (folder / f"{number}.csv").write_bytes(content)
    return folder


def test_a_machine_has_a_window_for_every_step_of_its_life(tmp_path):
    off = (0, 0, 0, 0)
    irregular = machine((0, *off), (299, 1, 10, 8, 1), (310, 1, 20, 8, 1), (600, *off), (1201, 4, 110, 8, 1))
    trace = load_trace("bitbrains-vms", data=write_month(tmp_path / "2013-7", STEADY, irregular, machine((0, *off))))
    assert series(trace) == {
        ("vm-1", 0): [(0, 250), (300, 1000)],
        ("vm-2", 0): [(300, 200), (600, 0), (900, 0), (1200, 4000)],
    }
    assert trace.pods["cpu_milli"].to_pylist() == trace.pods["cpu_limit"].to_pylist() == [2000, 4000]
    assert trace.pods["t_end"].to_pylist() == [600e6, 1500e6]
    assert trace.nodes["cpu_milli"][0].as_py() >= 4000


def test_rounding_does_not_lift_usage_above_the_limit(tmp_path):
    size_kb = 2**25 - 1
    trace = load_trace("bitbrains-vms", data=write_month(tmp_path / "m", machine((0, 1, 1, size_kb, size_kb))))
    assert 0 <= size_kb * 1024 - trace.table("usage")["mem_mean"][0].as_py() < 4096


@pytest.mark.parametrize("packing", [None, "zip", "gztar"])
def test_the_months_of_the_published_layout_stay_apart(tmp_path, packing):
    data = tmp_path / "raw"
    for count, folder in enumerate(["rnd/2013-7", "rnd/2013-8", "fastStorage/2013-8"], 1):
        write_month(data / folder, *[STEADY] * count)
    if packing:
        for part in ("rnd", "fastStorage"):
            shutil.make_archive(str(data / part), packing, data, part)
            shutil.rmtree(data / part)
    months = trace_format("bitbrains-vms").variants(data)
    sizes = {month: load_trace(f"bitbrains-vms:{month}", data=data).pods.num_rows for month in months}
    assert sizes == {"2013-7": 1, "2013-8": 2, "fastStorage": 3}


@pytest.mark.parametrize(
    "content",
    [
        STEADY.replace(b";\t", b","),
        STEADY.replace(b".", b","),
        STEADY.decode().encode("utf-16"),
        gzip.compress(STEADY),
        STEADY.replace(b"04;", b"04000;"),
    ],
    ids=["commas", "decimal commas", "utf-16", "gzip", "milliseconds"],
)
def test_a_machine_that_was_saved_again_reads_the_same(tmp_path, content):
    trace = load_trace("bitbrains-vms", data=write_month(tmp_path / "2013-9", content))
    assert series(trace) == {("vm-1", 0): [(0, 250), (300, 1000)]}


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (STEADY.replace(b"256", b"many"), r"1\.csv:3.*many"),
        (STEADY.replace(b"256", b"-1"), r"1\.csv:3.*negative"),
        (STEADY.replace(b"CPU cores", b"n"), "(?i)CPU.cores"),
        (machine((0, 1, 1, 1, 1), (10**9, 1, 1, 1, 1)), "Unix seconds"),
    ],
    ids=["text", "negative", "column", "time"],
)
def test_a_fault_in_an_archive_is_located(tmp_path, content, message):
    archive = shutil.make_archive(str(tmp_path / "2013-7"), "zip", write_month(tmp_path / "raw", content))
    with pytest.raises(InputError, match=message):
        load_trace("bitbrains-vms", data=archive)


@pytest.mark.parametrize("packing", ["zip", "gztar"])
def test_a_truncated_archive_is_refused(tmp_path, packing):
    archive = tmp_path / shutil.make_archive(str(tmp_path / "2013-7"), packing, write_month(tmp_path / "raw", STEADY))
    archive.write_bytes(archive.read_bytes()[:100])
    with pytest.raises(InputError, match="damaged or truncated"):
        load_trace("bitbrains-vms", data=archive)


def test_consecutive_days_of_a_job_are_one_service(tmp_path):
    trace = load_trace("google-2011-jobs", data=write_google(tmp_path, {25: [1, 2, 10]}))
    starts = {name: windows[::288] for (name, _), windows in series(trace).items()}
    assert starts == {"job-25-day1": [(0, 40), (86_400, 80)], "job-25-day10": [(9 * 86_400, 400)]}
    assert set(trace.table("usage")["mem_mean"].to_pylist()) == {4 << 30}


@pytest.mark.parametrize(("text", "message"), [("1 2\n3\n", "vm_7_1:2"), ("1 2\n", "288"), ("nan 1", "vm_7_1:1")])
def test_a_damaged_day_is_refused(tmp_path, text, message):
    (tmp_path / "vm_7_1").write_text(text)
    with pytest.raises(InputError, match=message):
        load_trace("google-2011-jobs", data=tmp_path)


@pytest.fixture
def mirror(monkeypatch, tmp_path):
    published = DATA_SETS["bitbrains-vms"]
    pins = [replace(file, size=len(STEADY), sha256=hashlib.sha256(STEADY).hexdigest()) for file in published.files[:9]]
    monkeypatch.setitem(DATA_SETS, published.name, replace(published, files=tuple(pins)))
    with serving({file.location: STEADY for file in pins}, monkeypatch, tmp_path) as server:
        yield server


@pytest.mark.slow
def test_a_download_resumes_and_leaves_one_archive(mirror, monkeypatch, capsys):
    monkeypatch.setattr(downloads, "_PROGRESS_EVERY", 4)
    locations = list(mirror.files)
    mirror.cut_off.add(locations[2])
    with pytest.raises(InputError, match=r"(?s)2 of 9 files are kept.*2 more, up to 9\.csv"):
        downloads.fetch(DATA_SETS["bitbrains-vms"])
    with pytest.raises(InputError, match="traces fetch"):
        load_trace("bitbrains-vms")
    mirror.cut_off.clear()
    folder = downloads.fetch(DATA_SETS["bitbrains-vms"])
    assert mirror.requests == locations[:3] + 5 * [locations[2]] + locations[2:]
    assert "resuming after 2 of 9 files\n4 of 9 files\n8 of 9 files" in capsys.readouterr().err
    assert sorted(path.name for path in folder.iterdir()) == ["2013-7.sha256", "2013-7.zip"]
    assert load_trace("bitbrains-vms").pods.num_rows == 9


@pytest.mark.slow
def test_only_a_damaged_archive_is_downloaded_again(mirror):
    downloads.fetch(DATA_SETS["bitbrains-vms"])
    archive = downloads.fetch(DATA_SETS["bitbrains-vms"]) / "2013-7.zip"
    intact = archive.read_bytes()
    archive.write_bytes(intact[::-1])
    downloads.fetch(DATA_SETS["bitbrains-vms"])
    assert (len(mirror.requests), archive.read_bytes()) == (18, intact)

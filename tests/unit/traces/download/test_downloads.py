"""Downloads of public traces from a mirror on loopback, and the order in which their files are looked for."""

import os
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces import available_traces, load_trace
from ksched.traces.download import downloads
from ksched.traces.download.data_sets import DATA_SETS, SOURCES
from ksched.traces.formats import format_names
from tests.unit.traces.mirror import PHILLY_JOBS, PHILLY_MACHINES, pin_invented_philly, serving

CLOSED_PORT = os.environ["KSCHED_TRACE_MIRROR"]
LAST = DATA_SETS["philly"].files[-1]


@pytest.fixture
def mirror(monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with serving(pin_invented_philly(monkeypatch), monkeypatch, tmp_path / "cache") as server:
        yield server


def fetch():
    return downloads.fetch(DATA_SETS["philly"])


@pytest.mark.slow
def test_the_command_downloads_once_and_shows_the_terms(mirror):
    for name in ("philly", "philly:pollux", "philly-busy"):
        output = CliRunner().invoke(app, ["traces", "fetch", name], catch_exceptions=False).output
        assert "licence: CC BY 4.0\ncite: Jeon" in output
    assert mirror.requests == list(mirror.files)
    assert "philly:pollux" in [source.name for source in available_traces()]
    assert [load_trace(name).workloads.num_rows for name in ("philly", "philly:pollux@revised")] == [7, 7]


@pytest.mark.parametrize(("name", "advice"), [("helios", "HeliosData"), ("swf:LCG", "huji"), ("fily", "philly, openb")])
def test_the_command_refuses_other_traces(name, advice):
    with pytest.raises(InputError, match=advice):
        CliRunner().invoke(app, ["traces", "fetch", name], catch_exceptions=False)


def test_listing_and_loading_a_raw_trace_download_nothing(mirror):
    assert {"philly-busy", "kth-busy", "openb-busy"} <= {source.name for source in available_traces()}
    with pytest.raises(InputError, match="ksched traces fetch philly"):
        load_trace("philly")
    assert mirror.requests == []


@pytest.mark.slow
def test_the_users_files_come_before_the_cache(mirror, monkeypatch, tmp_path):
    fetch()
    own = tmp_path / "own"
    own.mkdir()
    with pytest.raises(InputError, match="there are no files of philly"):
        load_trace("philly", data=own)
    monkeypatch.setenv("KSCHED_DATA", str(own))
    assert load_trace("philly").workloads.num_rows == 7
    (own / "philly_jobs_pollux.csv").write_bytes(b"\n".join(PHILLY_JOBS.splitlines()[:4]) + b"\n")
    (own / "cluster_machine_list").write_bytes(PHILLY_MACHINES)
    for data in (None, own):
        assert [load_trace(name, data=data).workloads.num_rows for name in ("philly:pollux", "philly-busy")] == [3, 1]
    for name in ("philly:pollux", "philly-busy"):
        with pytest.raises(InputError, match="mistyped"):
            load_trace(name, data=tmp_path / "mistyped")


@pytest.mark.parametrize(
    ("content", "reason"),
    [(None, "HTTP 404"), (b"", "SHA-256"), (PHILLY_MACHINES.upper(), "SHA-256"), (PHILLY_MACHINES * 2, "wrong size")],
    ids=["missing", "empty", "changed", "longer"],
)
def test_a_wrong_download_leaves_nothing(mirror, tmp_path, content, reason):
    mirror.files[LAST.location] = content
    with pytest.raises(InputError, match=reason):
        fetch()
    assert list(tmp_path.iterdir()) == []


def test_a_broken_connection_leaves_nothing(mirror, tmp_path):
    mirror.cut_off.add(LAST.location)
    with pytest.raises(InputError, match="closed before the end"):
        fetch()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("fault", [(429, "0"), (503, "soon"), (500, ""), (503, ""), "hang up", "cut off"], ids=str)
def test_a_passing_fault_is_retried_with_growing_pauses(mirror, fault):
    mirror.faults = [fault] * 3
    assert (fetch() / "philly_jobs_pollux.csv").read_bytes() == PHILLY_JOBS
    assert mirror.pauses == [1, 2]


@pytest.mark.parametrize(
    ("status", "retry_after", "pause_s"),
    [(429, "90", 90), (503, "7", 7), (403, "30", 30), (429, "", 60), (429, "soon", 60), (403, "soon", 60)],
)
def test_a_download_waits_for_a_rate_limit_and_reports_it(mirror, capsys, status, retry_after, pause_s):
    mirror.faults = [(status, retry_after)] * 2
    fetch()
    assert mirror.pauses == [pause_s] * 2
    assert capsys.readouterr().err.count(f"waiting for {pause_s} s") == 2


@pytest.mark.parametrize(("status", "requests"), [(429, 6), (502, 6), (403, 1), (404, 1)])
def test_a_lasting_refusal_ends_the_download(mirror, status, requests):
    mirror.faults = [(status, "")] * 20
    with pytest.raises(InputError, match=f"HTTP {status}"):
        fetch()
    assert len(mirror.requests) == requests


def test_an_interrupted_download_leaves_nothing(mirror, monkeypatch, tmp_path):
    def interrupt(*arguments, **keywords):
        raise KeyboardInterrupt

    monkeypatch.setattr("rich.progress.Progress.update", interrupt)
    with pytest.raises(KeyboardInterrupt):
        fetch()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_offline_the_error_says_how_to_fill_the_cache_by_hand(mirror, monkeypatch, tmp_path):
    monkeypatch.setenv("KSCHED_TRACE_MIRROR", CLOSED_PORT)
    with pytest.raises(InputError, match="cannot download") as raised:
        load_trace("philly-busy")
    lines = [line.strip() for line in raised.value.hint.splitlines()[1:]]
    for address, destination in zip(lines[::2], lines[1::2], strict=True):
        path = tmp_path / destination.removeprefix("to ")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(mirror.files[address.removeprefix(f"{CLOSED_PORT}/")])
    assert load_trace("philly-busy").workloads.num_rows == 2


def test_only_a_damaged_file_is_downloaded_again(mirror):
    (fetch() / LAST.name).write_text("damaged")
    assert (fetch() / LAST.name).read_bytes() == PHILLY_MACHINES
    assert mirror.requests[3:] == [LAST.location]


def test_threads_share_one_download(mirror):
    with ThreadPoolExecutor(4) as pool:
        (folder,) = set(pool.map(downloads.fetch, [DATA_SETS["philly"]] * 4))
    assert len(mirror.requests) == len(list(folder.iterdir())) == 3


def test_unusable_settings_are_named(mirror, monkeypatch, tmp_path):
    (tmp_path / "cache").touch()
    with pytest.raises(InputError, match="KSCHED_CACHE"):
        fetch()
    monkeypatch.setenv("KSCHED_TRACE_MIRROR", str(tmp_path))
    with pytest.raises(InputError, match="KSCHED_TRACE_MIRROR: expected an address"):
        fetch()


@pytest.mark.slow
def test_the_error_for_missing_data_names_the_source_of_every_public_format(mirror, tmp_path):
    for name in set(format_names()) - {"kubectl", "audit-log", "recording"}:
        for source, data in ((name, None), (name, tmp_path), (f"{name}:first", tmp_path)):
            with pytest.raises(InputError) as raised:
                load_trace(source, data=data)
            assert SOURCES[name] in str(raised.value)

"""Results on file systems without links, on macOS, and in Windows' default encoding."""

import errno
import os
import subprocess
import sys
from types import SimpleNamespace

import pyarrow.parquet as pq
import pytest

import ksched
from ksched.experiments import worker
from tests.unit.experiments.small import experiment_file, make_trace

PRINTS = """
import ksched

sizes = enumerate([(2, 100), (2, 100), (4, 10)])
jobs = [{"job": f"j{at}", "submit": at, "cpu": cpu, "mem_gb": 1, "run": run} for at, (cpu, run) in sizes]
nodes = [{"name": name, "cpu": 4, "mem_gb": 16} for name in ("n0", "n1")]
result = ksched.evaluate({"default": {}, "fit": "BestFit"}, jobs, nodes=nodes, jobs=1, progress=False, output="out")
result.report("page")
print(result, result.summary().to_csv(), result.comparison, result.comparison.frame.to_csv(), result.notes)
print(result.explain("j2", policy="fit"), result.life("j2", policy="fit"), result.diff("default", "fit"))
print(ksched.open_results("out"), ksched.open_run("out", policy="fit"), ksched.divergences("out"))
print(ksched.capacity(["default", "BestFit"], jobs, nodes=nodes, target="job_wait_mean<1s", jobs=1, progress=False))
print(ksched.evaluate({"default": {}, "\\u4e2d": "BestFit"}, jobs, nodes=nodes, jobs=1, progress=False))
"""


def unsupported(*arguments, **options):
    raise OSError(errno.EPERM, "Operation not permitted")


@pytest.mark.slow
@pytest.mark.parametrize("missing", [["symlink"], ["symlink", "link"]], ids=str)
def test_tables_are_complete_without_links(tmp_path, monkeypatch, missing):
    for name in missing:
        monkeypatch.setattr(os, name, unsupported)
    make_trace(tmp_path, [{}, {}])
    ksched.run_experiment(experiment_file(tmp_path, axes={"seed": [1, 2]}), tmp_path / "out", jobs=1, progress=False)
    assert pq.read_table(tmp_path / "out/tables/pods").num_rows == 4
    assert [path.name for path in tmp_path.glob("out/tables/pods/*/*")] == ["part-0.parquet"] * 2


@pytest.mark.parametrize(("platform", "reported"), [("darwin", 300 * 2**20), ("freebsd14", 300 * 2**10)])
def test_peak_memory_has_one_unit_on_every_system(monkeypatch, platform, reported):
    usage = SimpleNamespace(RUSAGE_SELF=0, getrusage=lambda who: SimpleNamespace(ru_maxrss=reported))
    monkeypatch.setattr(worker, "open", unsupported, raising=False)
    monkeypatch.setattr(worker, "resource", usage)
    monkeypatch.setattr(worker, "sys", SimpleNamespace(platform=platform))
    assert worker._peak_memory_kib() == 300 * 1024


@pytest.mark.slow
def test_results_print_in_cp1252_and_no_file_uses_the_default_encoding(tmp_path):
    command = [sys.executable, "-X", "warn_default_encoding", "-c", PRINTS]
    environment = os.environ | {"PYTHONIOENCODING": "cp1252"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, encoding="cp1252", check=False)
    assert done.returncode == 0, done.stderr
    assert "-100" in done.stdout and "\\u4e2d" in done.stdout
    package = os.path.dirname(ksched.__file__) + os.sep
    assert [line for line in done.stderr.splitlines() if "EncodingWarning" in line and line.startswith(package)] == []

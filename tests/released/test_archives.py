"""An archive of results depends only on the names and bytes of their files."""

import os

import pytest

from tests.released.archives import ARCHIVE, VERSIONS, pack_results, unpacked
from tests.released.test_stored_files import TRACES

FILES = {"results/runs/a/run.json": b"{}\r\n", "cells/results/pods.parquet": b"\0\xff", "cells/experiment.yaml": b"a"}


def files_in(folder):
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def packed(folder, names, modified):
    for name in names:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(FILES[name])
        os.utime(path, (modified, modified))
    pack_results(folder)
    return files_in(folder)


def test_equal_results_give_equal_archives_and_come_back_unchanged(tmp_path):
    first = packed(tmp_path / "first", FILES, modified=1e9)
    assert first.keys() == {ARCHIVE, "cells/experiment.yaml"}
    assert packed(tmp_path / "second", reversed(FILES), modified=2e9) == first
    assert files_in(unpacked("first", tmp_path)) == FILES


@pytest.mark.skipif(os.name == "nt", reason="links need a privilege on Windows")
def test_a_link_stays_a_link(tmp_path):
    link = tmp_path / "linked/results/link.json"
    link.parent.mkdir(parents=True)
    link.symlink_to("runs/a/run.json")
    packed(tmp_path / "linked", FILES, modified=1e9)
    assert os.readlink(unpacked("linked", tmp_path) / "results/link.json") == "runs/a/run.json"


def test_every_release_has_an_archive():
    assert sorted(TRACES) == VERSIONS

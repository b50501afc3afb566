"""ksched replaces and deletes only what it can show that it wrote."""

import ast
import hashlib
import json
import os
import random
from pathlib import Path

import pytest

import ksched
from ksched.common import ownership
from ksched.common.ownership import OutputFile, OwnFiles
from ksched.errors import InputError

OUTPUTS = ("a.csv", "b.svg", "sub/a.csv", "sub/deep/c")


def contents(folder):
    files = (path for path in folder.rglob("*") if path.is_file() and "ksched-" not in path.name)
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


@pytest.mark.parametrize("seed", range(20))
def test_each_usual_name_holds_the_last_output_and_every_edit_survives(tmp_path, seed, capsys):
    draw = random.Random(seed)
    notes = {"notes.md": b"mine", "sub/notes.md": b"mine"}
    OwnFiles(tmp_path, "other").replace(notes)
    edits, output = [], {}
    for step in range(8):
        edited = draw.sample(sorted(output), min(len(output), draw.randint(0, 2)))
        for name in edited:
            edits.append(f"edit {step} of {name}".encode())
            (tmp_path / name).write_bytes(edits[-1])
        if draw.random() < 0.3:  # a checkout with other line ends, copied without hidden files
            for path in (*tmp_path.glob("*.list"), *(tmp_path / name for name in output)):
                path.write_bytes(path.read_bytes().replace(b"\r\n", b"\n").replace(b"\n", b"\r\n"))
            assert not list(tmp_path.rglob(".*"))
        names = draw.sample(OUTPUTS, draw.randint(0, 4))
        output = {name: f"{name}\n{draw.randint(0, 1)}\n".encode() for name in names}

        OwnFiles(tmp_path, "test").replace(output)

        files = contents(tmp_path)
        aside = {name: files.pop(name) for name in list(files) if name.startswith("earlier/")}
        assert files == notes | output
        assert sorted(aside.values()) == sorted(edits)
        lines = capsys.readouterr().err.splitlines()
        assert len(lines) == bool(edited)
        for name in edited:
            assert name in lines[0]
            assert Path(lines[0].rpartition("moved to ")[2], name).read_bytes() == f"edit {step} of {name}".encode()


def test_files_that_ksched_never_wrote_stay_and_are_named(tmp_path):
    for name in ("nodes.csv", "drain.sh"):
        (tmp_path / name).write_text("mine")
    with pytest.raises(InputError, match=r"did not write drain\.sh, nodes\.csv"):
        OwnFiles(tmp_path, "test").replace({"pods.csv": b"1", "nodes.csv": b"1", "drain.sh": b"1"})
    assert contents(tmp_path) == {"nodes.csv": b"mine", "drain.sh": b"mine"}


def test_output_with_windows_line_ends_may_be_normalised(tmp_path):
    own = OwnFiles(tmp_path, "test")
    own.replace({"a": b"1\r\n"})
    (tmp_path / "a").write_bytes(b"1\n")
    assert own.is_intact()


def test_a_link_in_place_of_an_output_moves_and_its_target_stays(tmp_path):
    own = OwnFiles(tmp_path / "out", "test")
    own.replace({"a": b"1"})
    (tmp_path / "out/a").rename(tmp_path / "paper")
    assert not own.is_intact()
    (tmp_path / "out/a").symlink_to(tmp_path / "paper")
    own.replace({"a": b"2"})
    assert contents(tmp_path) == {"out/a": b"2", "out/earlier/1/a": b"1", "paper": b"1"}


def test_the_hidden_list_of_0_17_is_taken_over(tmp_path):
    files = {"a.yaml": b"edited", "a.new.yaml": b"1"}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    (tmp_path / ".ksched-test").write_text(json.dumps({name: [hashlib.sha256(b"1").hexdigest()] for name in files}))
    OwnFiles(tmp_path, "test").replace({"a.yaml": b"2"})
    assert contents(tmp_path) == {"a.yaml": b"2", "earlier/1/a.yaml": b"edited"}
    assert not (tmp_path / ".ksched-test").exists()


def test_files_stay_ours_if_the_renames_are_interrupted(tmp_path, monkeypatch):
    own = OwnFiles(tmp_path, "test")
    own.replace({"a": b"1", "b": b"1"})
    rename = os.replace

    def interrupted(source, target):
        if Path(target).name == "a":
            raise KeyboardInterrupt
        return rename(source, target)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(os, "replace", interrupted)
        own.replace({"a": b"2", "b": b"2"})
    assert contents(tmp_path) == {"a": b"1", "b": b"2"}
    own.replace({"a": b"3", "b": b"3"})
    assert contents(tmp_path) == {"a": b"3", "b": b"3"}


def test_nothing_changes_unless_every_file_can_be_written(tmp_path):
    own = OwnFiles(tmp_path, "test")
    own.replace({"a": b"1"})
    (tmp_path / "sub").write_text("mine")
    with pytest.raises(InputError, match="sub: cannot be written"):
        own.replace({"a": b"2", "sub/b": b"2"})
    assert contents(tmp_path) == {"a": b"1", "sub": b"mine"}


def test_files_of_a_release_without_lists_are_set_aside(tmp_path):
    for name in ("changed", "same", "outdated", "mine"):
        (tmp_path / name).write_text("old")
    own = OwnFiles(tmp_path, "test", lambda folder: [folder / name for name in ("changed", "same", "outdated", "no")])

    own.replace({"changed": b"new", "same": b"old"})
    kept = {"mine": b"old", "earlier/1/changed": b"old", "earlier/1/outdated": b"old"}
    assert contents(tmp_path) == kept | {"changed": b"new", "same": b"old"}

    (tmp_path / "outdated").write_text("now mine")
    own.replace({})
    assert contents(tmp_path) == kept | {"outdated": b"now mine"}


def test_a_list_cannot_name_files_outside_its_folder(tmp_path):
    OwnFiles(tmp_path, "test").replace({"outside": b"x"})
    hashes = json.loads((tmp_path / "ksched-test.list").read_text())["outside"]
    (tmp_path / "sub").mkdir()
    (tmp_path / "sub/ksched-test.list").write_text(
        json.dumps({"../outside": hashes, str(tmp_path / "outside"): hashes})
    )
    OwnFiles(tmp_path / "sub", "test").replace({})
    assert contents(tmp_path) == {"outside": b"x"}


def test_a_default_output_replaces_only_what_ksched_wrote(tmp_path):
    for name, content in (("a.svg", b"1"), ("b.svg", b"1"), ("a.svg", b"2")):
        OutputFile(None, tmp_path / name).write(content)
    assert contents(tmp_path) == {"a.svg": b"2", "b.svg": b"1"}
    (tmp_path / "b.svg").write_text("edited")
    with pytest.raises(InputError, match="-o FILE"):
        OutputFile(None, tmp_path / "b.svg")
    OutputFile(tmp_path / "b.svg").write(b"named")
    assert (tmp_path / "b.svg").read_bytes() == b"named"


def test_a_named_output_follows_its_link_and_may_have_the_default_name(tmp_path):
    (tmp_path / "a.svg").write_text("old")
    (tmp_path / "link").symlink_to("a.svg")
    OutputFile(tmp_path / "link").write(b"1")
    assert contents(tmp_path) == {"a.svg": b"1", "link": b"1"}
    OutputFile(tmp_path / "a.svg", tmp_path / "a.svg").write(b"2")
    OutputFile(None, tmp_path / "a.svg").write(b"3")
    assert contents(tmp_path) == {"a.svg": b"3", "link": b"3"}


def test_a_named_output_is_no_input_folder_or_device(tmp_path):
    (tmp_path / "in").write_text("mine")
    os.link(tmp_path / "in", tmp_path / "alias")
    with pytest.raises(InputError, match="would overwrite an input"):
        OutputFile(tmp_path / "alias", inputs=[tmp_path / "absent", tmp_path / "in"])
    for path in (tmp_path, Path(os.devnull)):
        with pytest.raises(InputError, match="not a regular file"):
            OutputFile(path)


REMOVING_MODULES = {
    "common/ownership.py": "the rule",
    "common/files.py": "temporary paths with random names",
    "common/cache_files.py": "files that begin with their checksum",
    "cli/compare_input.py": "inputs that the same command has stored",
    "experiments/store.py": "temporary paths, and the files of runs",
    "experiments/prune.py": "the timing of a run",
    "runs/recording/columns.py": "a table of a run in progress",
    "runs/recording/decision_log.py": "a table of a run in progress",
    "traces/download/downloads.py": "a download in progress",
    "traces/prometheus/queries.py": "cached answers, in folders that a hash names",
}


def removes_files(node):
    if not isinstance(node, ast.Attribute):
        return False
    if isinstance(node.value, ast.Name) and node.value.id in ("os", "shutil"):
        return node.attr in ("remove", "unlink", "rmtree", "move", "rename", "renames", "replace")
    return node.attr == "unlink"


@pytest.mark.slow
def test_only_known_modules_remove_or_replace_files():
    package = Path(ksched.__file__).parent
    found = set()
    for file in package.rglob("*.py"):
        text = file.read_text("utf-8")
        if ("unlink" in text or "shutil." in text or "os.re" in text) and any(
            map(removes_files, ast.walk(ast.parse(text)))
        ):
            found.add(file.relative_to(package).as_posix())
    assert found == REMOVING_MODULES.keys(), f"use {ownership.__name__}"

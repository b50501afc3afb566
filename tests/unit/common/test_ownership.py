"""ksched replaces and deletes only what it can show that it wrote."""

import ast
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
NAMES = (*OUTPUTS, "a.new.csv")


def contents(folder):
    files = (path for path in folder.rglob("*") if path.is_file() and not path.name.startswith(".ksched-"))
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


@pytest.mark.parametrize("seed", range(20))
def test_a_folder_holds_the_users_files_and_the_last_output(tmp_path, seed):
    draw = random.Random(seed)
    of_user = {}
    for step in range(8):
        for name in draw.sample(NAMES, draw.randint(0, 1)):
            of_user[name] = f"user {step}".encode()
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(of_user[name])
        output = {name: f"{name} {draw.randint(0, 1)}".encode() for name in draw.sample(OUTPUTS, draw.randint(0, 4))}

        places = OwnFiles(tmp_path, "test").replace(output)

        written = {places[name].relative_to(tmp_path).as_posix(): content for name, content in output.items()}
        assert len(written) == len(output)
        assert not written.keys() & of_user.keys()
        assert contents(tmp_path) == of_user | written


def test_the_name_of_a_file_beside_the_users_is_printed(tmp_path, capsys):
    (tmp_path / "main.tex").write_text("mine")
    assert OwnFiles(tmp_path, "test").replace({"main.tex": b"new"}) == {"main.tex": tmp_path / "main.new.tex"}
    assert "main.new.tex" in capsys.readouterr().err


def test_a_users_file_with_the_new_content_stays_the_users(tmp_path):
    own = OwnFiles(tmp_path, "test")
    (tmp_path / "a").write_text("same")
    assert own.replace({"a": b"same"}) == {"a": tmp_path / "a"}
    own.replace({})
    assert contents(tmp_path) == {"a": b"same"}


def test_an_edited_file_that_is_outdated_is_named_each_time(tmp_path, capsys):
    own = OwnFiles(tmp_path, "test")
    own.replace({"drain.sh": b"1"})
    (tmp_path / "drain.sh").write_text("reviewed")
    for _ in range(2):
        own.replace({"nodes.csv": b"2"})
        assert "drain.sh is outdated" in capsys.readouterr().err


def test_files_stay_ours_if_the_renames_are_interrupted(tmp_path, monkeypatch):
    own = OwnFiles(tmp_path, "test")
    own.replace({"a": b"1", "b": b"1"})
    rename = Path.replace

    def interrupted(source, target):
        if target.name == "a":
            raise KeyboardInterrupt
        return rename(source, target)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Path, "replace", interrupted)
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
    assert [own.belongs_to_user(name) for name in ("changed", "mine")] == [False, True]

    own.replace({"changed": b"new", "same": b"old"})
    kept = {"mine": b"old", "earlier/changed": b"old", "earlier/outdated": b"old", "earlier/same": b"old"}
    assert contents(tmp_path) == kept | {"changed": b"new", "same": b"old"}

    (tmp_path / "outdated").write_text("now mine")
    own.replace({})
    assert contents(tmp_path) == kept | {"outdated": b"now mine"}


def test_a_list_cannot_name_files_outside_its_folder(tmp_path):
    OwnFiles(tmp_path, "test").replace({"outside": b"x"})
    hashes = json.loads((tmp_path / ".ksched-test").read_text())["outside"]
    (tmp_path / "sub").mkdir()
    (tmp_path / "sub/.ksched-test").write_text(json.dumps({"../outside": hashes, str(tmp_path / "outside"): hashes}))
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
    "traces/trace.py": "the tables that a manifest lists",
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

"""Every block of code in the documentation runs, and prints what the documentation says it prints.

The blocks of one document run in order in one empty directory. What a block is follows from its language:

``python``, ``yaml`` or ``csv`` with a first line ``# file: NAME``
    is written to that file.
``python``
    is executed; the blocks of a document share their names. A ``text`` block right behind it is what it prints.
``console``
    Lines ``$ COMMAND`` are run, ``ksched`` being this project's command line on a terminal 80 columns wide. The lines
    behind a command are what it prints on stdout and stderr; no lines: it may print anything. The command must
    succeed, or exit with code 2 if one of the lines begins with ``error:``. A command that ends in a backslash goes on.
    One that ends in ``&`` runs on until the end of the document, once it has printed what is shown. ``kubectl`` talks
    to the cluster that ``ksched serve`` serves in that directory. ``kill %N`` ends the N-th of those commands.
``yaml``, ``toml``, ``json``
    must be well-formed.

In expected output a line ``...`` stands for any number of lines, ``...`` inside a line for any text; trailing blanks do
not count. ``<!-- not run: WHY -->`` right above a block exempts it; it is for what needs a network or minutes.
A page with blocks that are ``left to the nightly run`` runs a second time there, with those blocks.
The guide to real clusters runs against a real control plane with three nodes, where ``kubectl`` is the administrator.
The pages under docs/reference/ say how things are written, not what to do: they are not run.
The pages of ``IN_THE_CLONE`` run beside ``experiments``, ``tests`` and ``traces``.
README.md alone may also hold console blocks without ``$``: commands to copy, which install something or take a
minute. A picture that a document shows, and a command in it has drawn, is the one that was drawn.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tomllib
import warnings
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import forked_command
import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTS = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]
FOR_DEVELOPERS = ("ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md")
REFERENCE = ("api", "reference", "rules")
RUN = [path for path in DOCUMENTS if path.parent.name not in REFERENCE and path.name not in FOR_DEVELOPERS]
COMMANDS = {"ksched", "kubectl", "kube-scheduler", "kill", "python", "cat", "ls", "cp", "mkdir", "head", "sleep"}
"""What a console block may run; whatever else needs a reason not to be run."""
WIDTH = "80"
REAL_CLUSTER = "real-cluster.md"
IN_THE_CLONE = ("README.md", "first-study.md", "cluster-model.md", "capacity.md", "cluster-history.md", "operators.md")
NIGHTLY = "<!-- not run: left to the nightly run -->"
LONG_GUIDES = {
    "editing-traces.md",
    "serve.md",
    "sweeps.md",
    REAL_CLUSTER,
}
"""Run before a release, and by ``make quick`` when they change."""

_FENCE = re.compile(
    r"^(?P<fence>```+)(?P<language>\w*)[^\n]*\n(?P<body>.*?)^(?P=fence)[ \t]*$", re.MULTILINE | re.DOTALL
)
_EXEMPT = re.compile(r"<!-- not run: \S.*? -->\s*\Z", re.DOTALL)
_FILE = re.compile(r"# file: (\S+)\n")
_FOR_THE_SHELL = re.compile(r"[|&;<>$*?`~]")


@dataclass(frozen=True)
class Block:
    """One fenced block: where it starts, its language and text, and the text block right behind it."""

    place: str
    language: str
    body: str
    prints: str | None


def blocks(text: str, name: str) -> Iterator[Block]:
    """The blocks of a document that are to be run."""
    fences = list(_FENCE.finditer(text))
    for fence, following in zip(fences, [*fences[1:], None], strict=False):
        if fence["language"] == "text" or _EXEMPT.search(text, 0, fence.start()):
            continue
        joined = following is not None and not text[fence.end() : following.start()].strip()
        prints = following["body"] if following is not None and joined and following["language"] == "text" else None
        yield Block(f"{name}:{text.count(chr(10), 0, fence.start()) + 1}", fence["language"], fence["body"], prints)


def run(block: Block, folder: Path, names: dict[str, Any]) -> None:
    """Run a block in ``folder``; AssertionError that names its place if it does not do what it says."""
    written = _FILE.match(block.body)
    if written and block.language in ("python", "yaml", "csv"):
        target = folder / written[1]
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(block.body, encoding="utf-8")
    elif block.language == "python":
        printed = io.StringIO()
        with contextlib.redirect_stdout(printed), warnings.catch_warnings():
            warnings.simplefilter("default")
            exec(compile(block.body, block.place, "exec"), names)
        if block.prints is not None:
            expect(block.prints, printed.getvalue(), block.place)
    elif block.language == "console":
        for command, printed_lines in commands(block):
            run_command(command, printed_lines, folder, block.place)
    elif block.language in ("yaml", "toml", "json"):
        parsers: dict[str, Callable[[str], Any]] = {"yaml": every_document, "toml": tomllib.loads, "json": json.loads}
        parsers[block.language](block.body)
    else:
        pytest.fail(f"{block.place}: no rule for a block of language {block.language!r}")


def every_document(text: str) -> list[Any]:
    """The documents of a YAML text."""
    return list(yaml.safe_load_all(text))


def commands(block: Block) -> Iterator[tuple[str, str]]:
    """The commands of a console block, each with the output shown behind it."""
    if "$ " not in block.body and block.place.startswith("README.md"):
        return
    parts = re.split(r"^\$ ", block.body.replace("\\\n", ""), flags=re.MULTILINE)
    assert not parts[0].strip(), f"{block.place}: a console block starts with '$ '"
    for part in parts[1:]:
        command, _, printed = part.partition("\n")
        yield command, printed


def run_command(command: str, printed: str, folder: Path, place: str) -> None:
    """Run one command line in a shell and compare what it prints."""
    first, *words = shlex.split(command)
    assert first in COMMANDS, f"{place}: {first!r} is not run here; say why: <!-- not run: ... -->"
    if first == "kill":
        stop(RUNNING[int(words[0].removeprefix("%")) - 1])
        return
    environment = {**os.environ, "COLUMNS": WIDTH, "NO_COLOR": "1", "TERM": "dumb"}
    # A page never reaches a cluster but the one it serves itself.
    environment |= {"HOME": str(folder), "KUBECONFIG": str(folder / "ksched-kubeconfig.yaml")}
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
    shell = f'ksched() {{ "{sys.executable}" -m ksched "$@"; }}; python() {{ "{sys.executable}" "$@"; }}; {command}'
    if command.endswith("&"):
        start(shell.removesuffix("&"), printed, folder, environment, place)
        return
    if first == "ksched" and not _FOR_THE_SHELL.search(command):
        code, said = forked_command.run(words, folder, environment)
    else:
        done = subprocess.run(
            ["bash", "-c", shell],
            cwd=folder,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
        )
        code, said = done.returncode, done.stdout
    wanted = 2 if re.search("^error:", printed, re.MULTILINE) else 0
    assert code == wanted, f"{place}: $ {command}\nexit code {code}, not {wanted}:\n{said}"
    if printed.strip():
        expect(printed, said, f"{place}: $ {command}")


RUNNING: list[subprocess.Popen[str]] = []
"""What the document under test has started."""


def start(shell: str, printed: str, folder: Path, environment: dict[str, str], place: str) -> None:
    """Run a command in the background, once it has printed what the document shows."""
    process = subprocess.Popen(
        ["bash", "-c", f"{shell} 2>&1"],
        cwd=folder,
        env=environment,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    RUNNING.append(process)
    assert process.stdout is not None
    lines = [process.stdout.readline() for _ in printed.strip().splitlines()]
    expect(printed, "".join(lines), place)


@pytest.fixture(autouse=True)
def stopped() -> Iterator[None]:
    """Nothing that a document started outlives it."""
    yield
    while RUNNING:
        stop(RUNNING.pop())


def stop(process: subprocess.Popen[str]) -> None:
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGTERM)
        process.communicate(timeout=60)


def expect(shown: str, printed: str, place: str) -> None:
    """Fail unless ``printed`` is what the document shows."""
    if not matches(shown, printed):
        pytest.fail(f"{place}\n--- the document shows\n{shown}\n--- it printed\n{printed}", pytrace=False)


def matches(shown: str, printed: str) -> bool:
    """Whether ``printed`` is ``shown``, with its elisions."""
    pattern = ""
    for line in shown.strip("\n").splitlines():
        if line.strip() == "...":
            pattern += r"(?:.*\n)*?"
        else:
            pattern += ".*?".join(re.escape(part) for part in line.rstrip().split("...")) + "\n"
    text = "".join(f"{line.rstrip()}\n" for line in printed.strip("\n").splitlines())
    return re.fullmatch(pattern, text) is not None


def page(path: Path):
    name = str(path.relative_to(ROOT))
    marks = [] if name == "README.md" else [pytest.mark.slow]
    if path.parent.name == "guides" and path.name in LONG_GUIDES:
        marks.append(pytest.mark.release)
    if any("$ kubectl" in block.body for block in blocks(path.read_text(encoding="utf-8"), name)):
        marks.append(pytest.mark.needs("kubectl"))
    return pytest.param(path, id=name, marks=marks)


@pytest.mark.parametrize("document", [page(path) for path in RUN])
@pytest.mark.slow
def test_what_a_document_shows_happens(
    document: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    if document.name == REAL_CLUSTER:
        plane = request.getfixturevalue("control_plane")
        (tmp_path / "ksched-kubeconfig.yaml").symlink_to(plane.kubeconfig)
        shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
        for number in range(3):
            plane.add_node(f"n{number}", {"cpu": "4", "memory": "8Gi"})
    run_document(document, document.read_text(encoding="utf-8"), tmp_path, monkeypatch)


@pytest.mark.parametrize("document", [page(path) for path in RUN if NIGHTLY in path.read_text(encoding="utf-8")])
@pytest.mark.release(sampled_by="test_what_a_document_shows_happens")
def test_long_commands_print_what_is_shown(document: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = document.read_text(encoding="utf-8").replace(NIGHTLY, "")
    run_document(document, text, tmp_path, monkeypatch)


def run_document(document: Path, text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the blocks of a document's text, and compare the pictures that they draw."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(str(tmp_path))  # as for a script in that folder
    monkeypatch.setenv("COLUMNS", WIDTH)
    if document.name in IN_THE_CLONE:
        for shared in ("experiments", "tests", "traces"):
            (tmp_path / shared).symlink_to(ROOT / shared)
    names: dict[str, Any] = {"__name__": "document"}
    known = set(sys.modules)
    for block in blocks(text, str(document.relative_to(ROOT))):
        run(block, tmp_path, names)
    for shown in re.findall(r"!\[[^\]]*\]\((\S+)\)", text):
        drawn, picture = tmp_path / Path(shown).name, document.parent / shown
        if drawn.exists() and drawn.read_bytes() != picture.read_bytes():
            pytest.fail(f"{document.name} shows an old picture: cp {drawn} {picture}", pytrace=False)
    for name in set(sys.modules) - known:
        if str(getattr(sys.modules[name], "__file__", "")).startswith(str(tmp_path)):
            del sys.modules[name]  # another document may have a file of the same name


def test_links_between_documents_lead_somewhere() -> None:
    for document in DOCUMENTS:
        prose = _FENCE.sub("", document.read_text(encoding="utf-8"))
        for target in re.findall(r"\]\(([^)#:]+?)(?:#[^)]*)?\)", prose):
            path = (document.parent / target).resolve()
            assert path.exists(), f"{document.relative_to(ROOT)} links to {target}"


def test_pages_that_the_source_names_exist() -> None:
    for module in (*(ROOT / "ksched").rglob("*.py"), *(ROOT / "plugins").rglob("*.py")):
        for path in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", module.read_text(encoding="utf-8")):
            assert (ROOT / path).exists(), f"{module.relative_to(ROOT)} names {path}"


def test_files_of_the_repository_that_documents_name_exist() -> None:
    for document in DOCUMENTS:
        for path in re.findall(r"`((?:ksched|plugins|tests|\.ci)/[\w./]*)`", document.read_text(encoding="utf-8")):
            assert (ROOT / path).exists(), f"{document.relative_to(ROOT)} names {path}"


@pytest.mark.parametrize(
    ("shown", "printed", "same"),
    [
        ("a\nb\n", "a\nb\n", True),
        ("a\nb\n", "a\nb  \n\n", True),
        ("a\nb\n", "a\nc\n", False),
        ("a\n", "a\nb\n", False),
        ("a\n...\nd\n", "a\nb\nc\nd\n", True),
        ("a\n...\nd\n", "a\nd\n", True),
        ("a\n...\nd\n", "a\nb\n", False),
        ("took ... s\n", "took 3.1 s\n", True),
        ("took ... s\n", "took 3.1 min\n", False),
        ("1.5\n", "125\n", False),
    ],
)
def test_output_matches_up_to_elisions(shown: str, printed: str, same: bool) -> None:
    assert matches(shown, printed) is same


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("```python\nprint(1)\n```\n```text\n2\n```\n", "the document shows"),
        ("```console\n$ ksched --version\nksched zero\n```\n", "the document shows"),
        ("```console\n$ ksched plugins check Nope\n```\n", "exit code 2, not 0"),
        ("```console\n$ curl example.com\n```\n", "not run here"),
        ("```fortran\nEND\n```\n", "no rule"),
    ],
)
@pytest.mark.slow
def test_a_document_that_is_wrong_fails(text: str, complaint: str, tmp_path: Path) -> None:
    with pytest.raises((AssertionError, pytest.fail.Exception), match=complaint):
        for block in blocks(text, "wrong.md"):
            run(block, tmp_path, {})


def test_an_exempted_block_is_not_run() -> None:
    text = "<!-- not run: needs a network -->\n```console\n$ curl example.com\n```\n\n```python\nx = 1\n```\n"
    assert [block.language for block in blocks(text, "some.md")] == ["python"]

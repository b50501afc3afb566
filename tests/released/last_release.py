"""Check the installed ksched with the tests of the last release: ``python -m tests.released.last_release``.

It lists the test functions that have vanished since then, and runs that release's tests of the public interface.
Each failure has to be mended, or explained in ``accepted_failures.toml``.
"""

import argparse
import io
import json
import re
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from collections import Counter
from pathlib import Path

from tests.released.archives import extract
from tests.released.missing_names import isolate_missing_names

ROOT = Path(__file__).resolve().parents[2]
ACCEPTED = Path("tests/released/accepted_failures.toml")
REASONS = ("intended", "corrected", "wording", "internal")
REMOVED = "removed"
PUBLIC_TESTS = (
    "tests/docs/test_documents.py::test_what_a_document_shows_happens",
    "tests/e2e",
    "tests/unit/experiments/evaluation",
    "tests/unit/gym",
    "tests/unit/objective",
    "tests/unit/testing/contract",
    "tests/unit/testing/test_cluster.py",
    "tests/unit/experiments/tuning",
    "tests/unit/test_public.py",
)
"""The manual's examples, the commands, and the packages whose tests mostly call public names."""
SOURCE = ("ksched/", "plugins/")
_SINGLE_TEST = re.compile(r"tests/[\w/]+\.py(::\w+)?::test_\w+(\[.*\])?")


def releases(root):
    """Return the commit of each release, oldest first. A checkout may have no tags."""
    table = (root / "docs/releases.md").read_text("utf-8")
    return dict(re.findall(r"^\| (\d[\w.]+) \| `([0-9a-f]+)` \|", table, re.MULTILINE))


def unpack(root, commit, folder):
    """Write a commit's files without its source, so that its tests import the installed ksched."""
    done = subprocess.run(["git", "archive", commit], cwd=root, capture_output=True)
    if done.returncode:
        sys.exit(f"git cannot read the commit {commit}; in a shallow clone, run: git fetch --unshallow")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        members = [member for member in archive if not f"{member.name}/".startswith(SOURCE)]
        extract(archive, folder, members)


def functions_in(root):
    """Return the file and name of every test function."""
    functions = set()
    for path in (root / "tests").rglob("test_*.py"):
        names = re.findall(r"^ *(?:async )?def (test_\w+)", path.read_text("utf-8"), re.MULTILINE)
        functions.update((path.relative_to(root).as_posix(), name) for name in names)
    return functions


def vanished(old_root, new_root):
    """List the test functions that are gone, and not merely in another file."""
    old = functions_in(old_root)
    new = functions_in(new_root)
    arrived = Counter(name for _, name in new - old)
    gone = []
    for path, name in sorted(old - new):
        if arrived[name]:
            arrived[name] -= 1
        else:
            gone.append(f"{path}::{name}")
    return gone


def failures(folder, pytest_arguments):
    """Run the tests of the public interface in a folder, and list the failed tests and unimportable files."""
    paths = [path for path in PUBLIC_TESTS if (folder / path.partition("::")[0]).exists()]
    # A program that now gets a warning still works.
    options = ["-m", "not release", "-o", "filterwarnings=ignore", "--continue-on-collection-errors", "--tb=short"]
    done = subprocess.run([sys.executable, "-m", "pytest", "-q", *options, *paths, *pytest_arguments], cwd=folder)
    if done.returncode == 0:
        return []
    record = folder / ".pytest_cache/v/cache/lastfailed"
    if done.returncode != 1 or not record.exists():
        sys.exit(f"pytest could not run the tests (exit code {done.returncode})")
    return sorted(json.loads(record.read_text("utf-8")))


def accepted_failures(root):
    """Return the tests that may fail. Each is a case, or a function with all its cases."""
    sections = tomllib.loads((root / ACCEPTED).read_text("utf-8"))
    sections.pop(REMOVED, None)
    if unknown := sections.keys() - REASONS:
        sys.exit(f"{ACCEPTED}: expected the sections {', '.join(REASONS)}, found {', '.join(sorted(unknown))}")
    accepted = {test for section in sections.values() for test in section}
    for test in sorted(accepted):
        # A whole file or class would hide the failures that have another cause.
        if not _SINGLE_TEST.fullmatch(test):
            sys.exit(f"{ACCEPTED}: expected a single test, as tests/FILE::FUNCTION, found {test}")
    return accepted


def removed_names(root):
    """Return the public names of the last release that were removed or changed on purpose."""
    return set(tomllib.loads((root / ACCEPTED).read_text("utf-8")).get(REMOVED, ()))


def problems(failed, accepted):
    """Describe the failures that are not accepted, and the accepted ones that did not occur."""
    unused = set(accepted)
    lines = []
    for test in failed:
        names = {test, test.partition("[")[0]}
        unused -= names
        if names.isdisjoint(accepted):
            lines.append(f"fails; mend it, or explain it in {ACCEPTED}: {test}")
    return lines + [f"does not fail; remove it from {ACCEPTED}: {test}" for test in sorted(unused)]


def main(arguments, root=ROOT):
    commits = releases(root)
    parser = argparse.ArgumentParser(
        prog="python -m tests.released.last_release", description=__doc__, epilog="Other arguments go to pytest."
    )
    parser.add_argument("--release", choices=commits, default=list(commits)[-1], help="default: the last")
    parser.add_argument("--vanished", action="store_true", help="only list the vanished test functions")
    options, pytest_arguments = parser.parse_known_args(arguments)
    accepted = accepted_failures(root)
    with tempfile.TemporaryDirectory(prefix="ksched-release-") as name:
        folder = Path(name)
        unpack(root, commits[options.release], folder)
        gone = vanished(folder, root)
        print(f"test functions that have vanished since {options.release}: {len(gone)}", *gone, sep="\n  ", flush=True)
        if options.vanished:
            return
        isolate_missing_names(folder / "tests")
        failed = failures(folder, pytest_arguments)
    if lines := problems(failed, accepted):
        sys.exit("\n".join(lines))
    print(f"the tests of {options.release} pass, apart from {len(failed)} accepted failures")


if __name__ == "__main__":
    main(sys.argv[1:])

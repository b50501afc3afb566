"""The parallel jobs of the workflow check as much as ``.ci/run`` in one piece, and no benchmark script is left out."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]
PRINTING_ENVIRONMENT = """
bin=bin
python=bin/python
step() { echo "$*"; }
background() { echo "$*"; }
provide_programs() { echo provide_programs; }
provide_debian() { echo "provide $*"; }
"""


@pytest.fixture
def dry_run(tmp_path):
    """Return a function that runs a copy of the script, which only prints its commands."""
    if sys.platform == "win32":
        pytest.skip("needs bash")
    (tmp_path / ".ci").mkdir()
    (tmp_path / ".ci/environment.sh").write_text(PRINTING_ENVIRONMENT)
    for file in (".ci/run", "README.md"):
        shutil.copy(ROOT / file, tmp_path / file)
    return lambda *stages: subprocess.run(["bash", tmp_path / ".ci/run", *stages], capture_output=True, text=True)


def test_the_jobs_of_the_workflow_add_up_to_the_whole_run(dry_run):
    job = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_bytes())["jobs"]["check"]
    in_jobs = set()
    for stage in job["strategy"]["matrix"]["stage"]:
        done = dry_run(stage)
        assert done.returncode == 0, done.stderr
        assert "wait_for_background" in done.stdout
        assert ("provide_programs" in done.stdout) == ("pytest" in done.stdout)
        in_jobs.update(done.stdout.splitlines())

    whole = set(dry_run().stdout.splitlines())
    [slow_tests] = whole - in_jobs
    assert in_jobs - whole == {f"{slow_tests} tests/unit", f"{slow_tests} --ignore=tests/unit"}


def test_the_whole_run_calls_the_test_command_of_the_readme(dry_run):
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    command = re.search(r"<!-- test command -->\n```console\n(.+)", readme)[1]
    assert command in dry_run().stdout


def test_an_unknown_stage_is_refused_before_anything_runs(dry_run):
    done = dry_run("lint", "slow")
    assert (done.returncode, done.stdout) == (2, "")
    assert "slow-unit" in done.stderr


def test_the_release_check_runs_every_benchmark_script():
    sources = {file.stem: file.read_text(encoding="utf-8") for file in (ROOT / "tests/benchmarks").glob("*.py")}
    tested = set(re.findall(r'run_script\(\s*"(\w+)"', sources.pop("test_scripts")))
    scripts = {name for name, source in sources.items() if '__name__ == "__main__"' in source}
    assert tested == scripts, "give each script a tiny run in tests/benchmarks/test_scripts.py"

"""A policy that ``evaluate`` stored as a pickle is simulated again. Each ``study.py`` made the sample beside it."""

import shutil
import sys

import pytest

import ksched
from ksched.experiments.inspection.reopen import find_run
from ksched.framework import RunningWorkload
from ksched.framework.configure.moved_names import import_moved, moved_definition
from ksched.framework.extensions import scaling
from ksched_plugins.queues.job_order import JobOrder
from tests.released.archives import unpacked
from tests.released.test_inspection import command

RELEASES = ("0.4.0", "0.11.0", "0.16.0")
PYTHON_OF_SAMPLES = (3, 11)


@pytest.fixture
def results(request, tmp_path):
    return shutil.copytree(unpacked(request.param) / "pickled/results", tmp_path / "results")


@pytest.mark.slow
@pytest.mark.skipif(sys.version_info[:2] != PYTHON_OF_SAMPLES, reason="a pickle has the bytecode of one Python")
@pytest.mark.parametrize("results", RELEASES, indirect=True)
def test_a_pickled_policy_is_simulated_again(results):
    run = find_run(results, axes={"policy": "mine"}).folder
    session = ksched.open_run(run, run_code=True)
    assert session.explain().ranking()["node"].tolist() == ["c", "b", "a"]
    assert session.step().node == ksched.explain_run(run, "job-0").decision.node == "c"  # the smallest
    assert "job-5" in command("life", run, "--pod", "job-5")
    assert "job-0" in command("diff", results, "--a", "policy=default", "--b", "policy=mine")
    assert "mine" in command("report", results, "--no-figures")


@pytest.mark.slow
@pytest.mark.parametrize("results", ["0.11.0"], indirect=True)
def test_a_pickle_that_cannot_be_loaded_gives_its_own_error(results):
    (pickle,) = results.glob("inputs/*.pkl")
    pickle.write_bytes(pickle.read_bytes().replace(b"RunningWorkload", b"MissingWorkload"))
    run = find_run(results, axes={"policy": "mine"}).folder
    text = " ".join(command("explain", run, "--pod", "job-0", "--run-code").split())
    assert "stored tables" in text
    assert "cannot load the plugin snapshot" in text
    assert "unknown plugin" not in text


def test_moved_names_are_found_where_they_are_defined():
    assert moved_definition("ksched.framework.requests", "RunningWorkload") is RunningWorkload
    assert moved_definition("ksched_plugins.job_order", "JobOrder") is JobOrder
    assert import_moved("ksched.framework.scaling") is scaling


def test_a_name_that_is_gone_is_not_replaced():
    with pytest.raises(ImportError, match=r"ksched\.framework\.requests\.NoSuchClass"):
        moved_definition("ksched.framework.requests", "NoSuchClass")
    with pytest.raises(ImportError, match="scaling"):
        import_moved("json.scaling")

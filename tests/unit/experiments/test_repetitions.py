"""Say why finished runs are repeated."""

import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

JOBS = pd.DataFrame({"submit": [0, 1, 2], "run": 60, "cpu": 4, "mem_gb": 1})
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 4, "mem_gb": 16})


@pytest.fixture
def repetitions(tmp_path, capsys):
    """Run a study in one directory, and return its lines on repeated runs."""

    def run(policies=("default", "BestFit"), **keys):
        ksched.evaluate(list(policies), JOBS, nodes=NODES, output=tmp_path / "out", jobs=1, **keys)
        return [line for line in capsys.readouterr().err.splitlines() if line.startswith("repeating")]

    return run


def test_a_key_that_is_set_changed_or_removed_is_named(repetitions):
    assert repetitions(defaults="fixed") == []
    for keys in ({"on_preemption": "restart"}, {"on_preemption": "resume"}, {"job_overheads": {"start": "5s"}}):
        (line,) = repetitions(defaults="fixed", **keys)
        assert "cluster.on_preemption" in line


def test_another_policy_or_seed_is_no_repetition(repetitions):
    repetitions(["BestFit"])
    assert repetitions(["FirstFit"]) == []
    assert repetitions(["FirstFit"], seed=7, on_preemption="restart") == []

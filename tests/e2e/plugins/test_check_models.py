"""A model is recognised where a plugin is expected."""

from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.testing import Cluster

COLD = """
class Cold:
    def __init__(self, seconds=5):
        self.seconds = seconds
    def added_seconds(self, pod, node):
        return self.seconds
    def pod_ended(self, pod, node):
        pass
"""
SOCKETS = """
class Sockets:
    def watts(self, nodes):
        return nodes.idle_watts
"""
EMPTIEST = """
class Emptiest:
    name = "Emptiest"
    def score(self, cycle, pod, nodes):
        return self.speed(nodes)
    def speed(self, nodes):
        return nodes.free("cpu")
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("source", "given", "key"),
    [
        (COLD, "mine.py", "run_time.model"),
        (COLD, "mine.py:Cold", "run_time.model"),
        (SOCKETS, "mine.py", "energy.model"),
    ],
)
def test_a_model_passes_the_check_and_is_refused_as_a_policy(cli, source, given, key):
    Path("mine.py").write_text(source)
    said = cli("plugins", "check", given)
    assert said.code == 0 and f"{key}=mine.py:" in said.out
    with pytest.raises(InputError, match="model, not a plugin") as caught:
        Cluster(plugins=[given])
    assert key in caught.value.hint


def test_a_hook_is_checked_against_the_signature_of_a_model(cli):
    Path("mine.py").write_text(COLD.replace("pod_ended(self, pod, node)", "pod_ended(self, pod, node_name, phase)"))
    said = cli("plugins", "check", "mine.py:Cold")
    assert said.code == 2 and "write def pod_ended(self, pod, node)" in said.err


def test_a_model_is_created_with_the_arguments(cli):
    Path("mine.py").write_text(COLD)
    assert cli("plugins", "check", "mine.py", "--args", '{"seconds": 1}').code == 0
    said = cli("plugins", "check", "mine.py", "--args", '{"minutes": 1}')
    assert said.code == 2 and "minutes" in said.err


@pytest.mark.slow
def test_a_model_and_a_plugin_in_one_file_are_both_checked(cli):
    Path("mine.py").write_text(COLD + EMPTIEST)
    said = cli("plugins", "check", "mine.py")
    assert said.code == 0
    assert "Cold has the methods of a run-time model" in said.out and "Emptiest passes all" in said.out
    assert "Emptiest has the methods" not in said.out

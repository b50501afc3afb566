"""The commands accept a testbed's small facts, and say what they assume."""

from pathlib import Path

import pytest

pytestmark = pytest.mark.slow
POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}"
SCORE = """
class Near:
    name = "Near"

    def score(self, cycle, pod, nodes):
        return nodes.rtt_ms
"""


def test_play_names_its_assumed_nodes_and_the_unread_configuration_of_kind(cli):
    Path("kind.yaml").write_text("{apiVersion: kind.x-k8s.io/v1alpha4, kind: Cluster, nodes: [{role: worker}]}")
    Path("web.yaml").write_text(POD)
    messages = cli("play", "kind.yaml", "web.yaml").err
    assert "3 nodes with 4 cores and 16Gi each are assumed" in messages
    assert "configures kind and is not read" in messages

    Path("nodes.yaml").write_text("nodes: 2")
    assert "assumed" not in cli("play", "nodes.yaml", "web.yaml").err


def test_a_guessed_name_for_round_trips_is_corrected_once_for_all_seeds(cli):
    Path("near.py").write_text(SCORE)
    Path("jobs.csv").write_text("job,submit,run,cpu\na,0,60,1\nb,1,60,1\n")
    Path("nodes.csv").write_text("name,cpu\nleft,4\nright,4\n")
    Path("trips.csv").write_text("from,to,rtt\nleft,right,4\n")
    inputs = ("jobs.csv", "--nodes", "nodes.csv", "--round-trips", "trips.csv")
    messages = cli("compare", *inputs, "--policy", "near.py", "-j", "1").err
    assert "did you mean nodes.latency(cycle.cluster)?" in messages
    assert sum(line.startswith("run ") and " failed: " in line for line in messages.splitlines()) == 1

"""A day of a cluster whose nodes come and go, served by Prometheus, against its recording. ``-s`` prints the counts."""

import json
import os
from pathlib import Path

import pytest

import ksched
from ksched.traces.prometheus.conversion import read_prometheus
from ksched.traces.schema import EndState
from tests.prometheus.exporter import karpenter_scrapes, merged, recorded_changes, scrapes
from tests.prometheus.server import backfill, prometheus

DAY = Path(os.environ.get("KSCHED_DATA", "."), "replays", "cloud-day")
BEGIN = 1_798_498_800
END = BEGIN + 86400
ZONE = "topology.kubernetes.io/zone"
TYPE = "node.kubernetes.io/instance-type"
pytestmark = [
    pytest.mark.release(sampled_by="test_only_a_pod_that_was_replaced_while_its_node_was_emptied_has_a_second_attempt"),
    pytest.mark.needs("prometheus", "promtool"),
    pytest.mark.skipif(not DAY.is_dir(), reason="needs replays/cloud-day under KSCHED_DATA"),
]


def _without_reasons(name, labels):
    return None if name == "kube_pod_status_disruption_reason" else labels


def _evictions(trace):
    """Identify each by the pod's name and node."""
    nodes = trace.nodes["name"].to_pylist()
    return {
        (row["name"], nodes[row["node_id"]]) for row in trace.pods.to_pylist() if row["end_state"] == EndState.EVICT
    }


def _nodes(trace):
    return {row["name"]: dict(row["labels"]) | json.loads(row["details"]) for row in trace.nodes.to_pylist()}


def test_evictions_and_labels_agree_with_the_recording(tmp_path, monkeypatch):
    monkeypatch.setattr("ksched.traces.prometheus.queries.Queries.now", lambda _: END + 3600)
    changes = list(recorded_changes(DAY / "small.jsonl.gz", END))
    for _, _, manifest in changes:
        if manifest["kind"] == "Node":
            manifest["spec"]["providerID"] = f"aws:///{manifest['metadata']['labels'][ZONE]}/i-0"
    times = range(BEGIN + 17, END, 60)
    sources = scrapes(changes, times, relabel=_without_reasons), karpenter_scrapes(changes, times, job="karpenter")
    backfill(tmp_path / "store", merged(*sources))
    with prometheus(tmp_path / "store") as address:
        options = {"initial": DAY / "small-cluster.json.gz", "since": str(BEGIN), "until": str(END)}
        informed = read_prometheus(address, **options)
        guessed = read_prometheus(address, selectors=["job!=karpenter"], **options)
    recorded = ksched.load_trace("recording", data=DAY / "small.jsonl.gz")
    true = _nodes(recorded)

    def agreeing(trace, key):
        return sum(node.get(key) == true[name].get(key) for name, node in _nodes(trace).items())

    real = _evictions(recorded)
    found = _evictions(guessed)
    print(f"{len(found & real)} of {len(real)} evictions, and {len(found - real)} false ones")
    print(f"types of {len(true)} nodes: {agreeing(guessed, TYPE)}, and {agreeing(informed, TYPE)} with Karpenter")
    print(f"departures: {agreeing(guessed, 'departure')}", *guessed.manifest.notes, sep="\n")
    assert len(found ^ real) < 0.05 * len(real)
    assert agreeing(guessed, "topology.ebs.csi.aws.com/zone") == len(true)
    for key in (TYPE, "karpenter.sh/capacity-type", "karpenter.sh/nodepool", "karpenter.k8s.aws/instance-family"):
        assert agreeing(informed, key) == len(true)

"""The well-known labels of modelled nodes."""

from __future__ import annotations

import json

import pandas as pd
import pytest

from ksched.experiments.inspection.manifests.dump_format import FORMAT
from ksched.objects.manifests import parse
from ksched.objects.node_labels import registered, with_well_known_labels
from ksched.objects.wellknown import ARCH_LABEL, HOSTNAME_LABEL, OS_LABEL, REGION_LABEL, ZONE_LABEL
from ksched.testing import make_node, make_pod
from ksched.traces import from_jobs
from ksched.traces.replaying.nodes import cluster_nodes

KUBELET = {OS_LABEL: "linux", ARCH_LABEL: "amd64", "beta.kubernetes.io/os": "linux", "beta.kubernetes.io/arch": "amd64"}
BARE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4"}}}


def test_given_labels_take_precedence():
    assert make_node("n").metadata.labels == {HOSTNAME_LABEL: "n", **KUBELET}
    labels = make_node("n", labels={OS_LABEL: "windows", HOSTNAME_LABEL: "h"}).metadata.labels
    assert (labels[OS_LABEL], labels["beta.kubernetes.io/os"], labels[HOSTNAME_LABEL]) == ("windows", "windows", "h")


@pytest.mark.parametrize(
    ("zone", "region"),
    [
        ("us-east-1a", "us-east-1"),
        ("us-gov-west-1b", "us-gov-west-1"),
        ("europe-west4-b", "europe-west4"),
        ("zone-a", None),
    ],
)
def test_the_region_is_known_from_a_cloud_zone(zone, region):
    assert with_well_known_labels({ZONE_LABEL: zone}, "n").get(REGION_LABEL) == region


def test_a_written_node_is_completed_and_an_exported_one_is_not():
    assert registered(parse(BARE)).metadata.labels == {HOSTNAME_LABEL: "n", **KUBELET}
    assert registered(parse(BARE | {"metadata": {"name": "n", "uid": "1"}})).metadata.labels == {}


def test_nodes_of_a_trace_have_them_unless_they_were_recorded(tmp_path):
    jobs = pd.DataFrame({"job": ["a"], "submit": [0], "duration": [1], "cpu": [1]})
    assert cluster_nodes(from_jobs(jobs))[0].metadata.labels.items() >= KUBELET.items()
    export = {"apiVersion": "v1", "kind": "List", "items": [BARE, make_pod(cpu=1).to_dict()]}
    (tmp_path / "cluster.json").write_text(json.dumps(export))
    assert cluster_nodes(FORMAT.read(tmp_path, "cluster"))[0].metadata.labels == {HOSTNAME_LABEL: "n"}

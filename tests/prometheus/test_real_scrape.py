"""A scrape of the real kube-state-metrics, with the objects of its cluster, under KSCHED_DATA."""

import gzip
import json
import os
import re
from pathlib import Path

import pytest
import yaml

from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.traces.prometheus.conversion import read_prometheus
from tests.prometheus.exporter import series_of
from tests.prometheus.reading import by_name, warnings_of
from tests.prometheus.server import backfill, prometheus

FOLDER = Path(os.environ.get("KSCHED_DATA", "."), "traces", "kube-state-metrics")
pytestmark = pytest.mark.skipif(not FOLDER.is_dir(), reason="needs traces/kube-state-metrics under KSCHED_DATA")


@pytest.fixture(scope="module")
def lines():
    with gzip.open(FOLDER / "metrics.gz", "rt") as file:
        return [line.strip() for line in file if re.match("kube_(pod|node|job|replicaset)_", line)]


@pytest.fixture(scope="module")
def objects():
    texts = (gzip.decompress((FOLDER / f"{name}.yaml.gz").read_bytes()) for name in ("nodes", "pods"))
    return [item for text in texts for item in yaml.safe_load(text)["items"]]


def test_the_model_of_the_exporter_has_the_real_names_labels_and_values(lines, objects):
    real = []
    for line in lines:
        name, labels, value = re.fullmatch(r"(\w+)\{(.*)\} (\S+)", line).groups()
        real.append((name, set(re.findall(r'(\w+)="([^"]+)"', labels)), float(value)))
    modelled = [series for manifest in objects for series in series_of(manifest)]
    assert len(modelled) > 300
    for name, labels, value in modelled:
        assert any(name == own and labels.items() <= pairs and value == amount for own, pairs, amount in real), name


@pytest.mark.needs("prometheus", "promtool")
@pytest.mark.parametrize("has_snapshot", [True, False])
def test_the_real_series_give_the_pods_and_the_node_of_the_real_objects(lines, objects, tmp_path, has_snapshot):
    snapshot = tmp_path / "cluster.json"
    snapshot.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    taken = max(float(line.rpartition(" ")[2]) for line in lines if line.startswith("kube_pod_completion_time")) + 1
    backfill(tmp_path / "store", [(int(taken) + step, lines) for step in (0, 30, 60)])
    with prometheus(tmp_path / "store") as address:
        trace = read_prometheus(address, initial=snapshot if has_snapshot else None, until=str(int(taken) + 60))
    dump = import_dump([snapshot])
    columns = ["cpu_milli", "memory_b", "workload", "spec", "priority"][: 5 if has_snapshot else 3]
    described = [{name: [row[key] for key in columns] for name, row in by_name(one).items()} for one in (trace, dump)]
    for manifest in objects:
        if "resources" in manifest["spec"] and not has_snapshot:  # no metric has pod-level requests
            for pods in described:
                del pods[manifest["metadata"]["name"]]
    assert described[0] == described[1]
    sizes = ["name", "cpu_milli", "memory_b", "disk_b", "max_pods"]
    assert trace.nodes.select(sizes).to_pylist() == dump.nodes.select(sizes).to_pylist()
    assert warnings_of(trace).keys().isdisjoint(["unmatched-pods", "missing-metrics", "recording-gaps"])

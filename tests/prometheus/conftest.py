import json
import shutil

import pytest

from ksched.traces.prometheus import client
from tests.conftest import require
from tests.prometheus import cluster
from tests.prometheus.exporter import merged, scrapes, states
from tests.prometheus.server import backfill, prometheus

DROPPED = ("_created", "_completion_time", "_tolerations", "_owner")


def _relabelled(instance):
    """Imitate a scrape without ``honor_labels``, whose target has labels of the same names."""
    target = {"namespace": "monitoring", "pod": f"exporter-{instance}", "container": "exporter", "node": "general-1"}

    def relabel(name, labels):
        renamed = {f"exported_{key}" if key in target else key: value for key, value in labels.items()}
        return renamed | target | {"cluster": "relabelled", "instance": instance}

    return relabel


def _all_scrapes():
    """Yield the same cluster under several names, each scraped in another way."""
    ways = [
        (cluster.TIMES, {"relabel": lambda name, labels: labels | {"cluster": "plain"}}),
        (cluster.TIMES, {"relabel": lambda name, labels: labels | {"cluster": "labels"}, "with_labels": True}),
        ([time - 7 for time in cluster.TIMES], {"relabel": lambda name, labels: labels | {"cluster": "on-the-step"}}),
        (cluster.TIMES[:70], {"relabel": _relabelled("a")}),
        (cluster.TIMES[40:], {"relabel": _relabelled("b")}),
        (
            cluster.TIMES,
            {"relabel": lambda name, labels: None if name.endswith(DROPPED) else labels | {"cluster": "lite"}},
        ),
        (cluster.TIMES, {"relabel": lambda name, labels: None if "_node_" in name else labels | {"cluster": "pods"}}),
    ]
    return merged(*(scrapes(cluster.changes(), times, **options) for times, options in ways))


@pytest.fixture(scope="session")
def stored(tmp_path_factory):
    """A folder with the blocks of the small cluster."""
    require(["prometheus", "promtool"])
    folder = tmp_path_factory.mktemp("stored")
    backfill(folder, _all_scrapes())
    return folder


@pytest.fixture(scope="session")
def store(stored, tmp_path_factory):
    """The address of a Prometheus that serves them."""
    folder = shutil.copytree(stored, tmp_path_factory.mktemp("store"), dirs_exist_ok=True)
    with prometheus(folder) as address:
        yield address


@pytest.fixture(scope="session")
def snapshot(tmp_path_factory):
    path = tmp_path_factory.mktemp("snapshot") / "cluster.json"
    _, objects = next(states(cluster.changes(), [cluster.BEGIN + cluster.SNAPSHOT_S]))
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects.values())}))
    return path


@pytest.fixture(autouse=True)
def own_cache_and_prompt_retries(tmp_path, monkeypatch):
    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(client, "RETRY_DELAYS_S", (0, 0, 0))

"""Evictions without a reason in the series, the labels of drained nodes, and stores that hold several clusters."""

import json
from urllib.parse import quote_plus
from zlib import crc32

import pytest

from ksched.errors import InputError
from ksched.traces.prometheus.conversion import read_prometheus
from ksched.traces.schema import EndState
from tests.conftest import require
from tests.prometheus.cluster import BEGIN, node, pod, stamp
from tests.prometheus.exporter import karpenter_scrapes, merged, scrapes, states
from tests.prometheus.reading import pods_of, read, warnings_of
from tests.prometheus.server import backfill, forward, http_server, prometheus

pytestmark = pytest.mark.slow
TIMES = range(BEGIN + 10, BEGIN + 1200, 60)
TYPE = "node.kubernetes.io/instance-type"


def _node(name, kind="m5", taint=None, deleted=None):
    specs = [(None, {})]
    if taint:
        specs.append((380, {"taints": [{"key": taint, "effect": "NoSchedule"}]}))
    return node(name, -900, {"karpenter.sh/nodepool": "general", TYPE: kind}, specs=specs, deleted=deleted)


def _replica(name, on, *, replaced=385, deleted=390, kind="ReplicaSet", successor=None):
    """Yield a pod whose deletion begins at second 385, and the one that follows it."""
    *changes, deletion = pod(name, -500, on, above=f"{kind}/{name}", deleted=deleted)
    state = deletion[2]
    terminating = {**state, "metadata": {**state["metadata"], "deletionTimestamp": stamp(985)}}
    yield from (*changes, (385, "MODIFIED", terminating), deletion)
    if replaced:
        following = name if kind == "StatefulSet" else f"{name}-next"
        yield from pod(following, replaced, "stays", above=f"{kind}/{successor or name}")


def _changes():
    parts = [
        _node("stays"),
        _replica("by-hand", "stays"),
        _node("tainted", "m6", "karpenter.sh/disrupted", 700),
        _replica("prompt", "tainted"),
        _replica("slow", "tainted", deleted=650),
        _replica("database", "tainted", kind="StatefulSet", deleted=500, replaced=501),
        _replica("scaled-down", "tainted", replaced=None),
        _replica("scaled-up-later", "tainted", replaced=900),
        _replica("rolled-out", "tainted", successor="other"),
        _node("between-scrapes", "m7", "karpenter.sh/disrupted", 400),
        _replica("unseen", "between-scrapes"),
        _node("drained", taint="node.kubernetes.io/unschedulable"),
        _replica("maintained", "drained"),
        _node("cordoned", taint="node.kubernetes.io/unschedulable"),
        _replica("restarted", "cordoned"),
        pod("remains", -500, "cordoned"),
        _node("failed", taint="node.kubernetes.io/unreachable", deleted=700),
        _replica("lost", "failed", deleted=720),
    ]
    return sorted(((BEGIN + second, *rest) for part in parts for second, *rest in part), key=lambda change: change[0])


def _sharded(name, labels):
    shard = crc32((labels.get("uid") or labels["node"]).encode()) % 3
    return labels | {"cluster": "shards", "instance": str(shard)}


def _of_environment(environment):
    def relabel(name, labels):
        own = {"uid": environment + labels["uid"]} if "uid" in labels else {}
        return labels | own | {"cluster": "two", "stage": environment, "instance": f"{environment}:8080"}

    return relabel


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    require(["prometheus", "promtool"])
    folder = tmp_path_factory.mktemp("drains")
    ways = [lambda name, labels: labels | {"cluster": "plain"}, _sharded, *map(_of_environment, ["prod", "test"])]
    sources = [scrapes(_changes(), TIMES, relabel=relabel) for relabel in ways]
    backfill(folder, merged(*sources, karpenter_scrapes(_changes(), TIMES, cluster="shards")))
    _, objects = next(states(_changes(), TIMES[-1:]))
    (folder / "cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*objects.values()]}))
    with prometheus(folder) as address:
        yield {"address": address, "initial": folder / "cluster.json"}


@pytest.fixture(scope="module")
def history(served):
    return read(**served)


def test_only_a_pod_that_was_replaced_while_its_node_was_emptied_has_a_second_attempt(history):
    pods = pods_of(history)
    evicted = {row["name"] for row in pods if row["end_state"] == EndState.EVICT}
    assert evicted == {"prompt", "slow", "database", "unseen", "maintained"}
    assert {row["name"] for row in pods if row["end_state"] == EndState.NODE_FAIL} == {"lost"}
    assert {row["name"].removesuffix("-next") for row in pods if row["attempt"]} == {*evicted, "lost"}


def test_a_drain_between_two_scrapes_is_still_the_autoscalers(history):
    departures = {row["name"]: json.loads(row["details"]).get("departure") for row in history.nodes.to_pylist()}
    assert [departures[name] for name in ("tainted", "between-scrapes", "failed")] == [*["scale-down"] * 2, "crash"]


def test_the_share_of_guessed_types_is_stated_with_its_remedy(history):
    warning = warnings_of(history)["guessed-instance-types"]
    assert warning.names == ("between-scrapes", "failed", "tainted")
    scrapes_of_gone = 7 + 12 + 12
    assert f"{scrapes_of_gone / (scrapes_of_gone + 3 * len(TIMES)):.1%}" in warning.text
    assert "--metric-labels-allowlist" in warning.text


def test_shards_are_one_cluster_and_karpenters_series_end_the_guessing(served, history):
    trace = read(cluster="shards", **served)
    assert trace.pods.equals(history.pods)
    types = {row["name"]: dict(row["labels"])[TYPE] for row in trace.nodes.to_pylist()}
    assert (types["tainted"], types["between-scrapes"]) == ("m6", "m7")
    assert "guessed-instance-types" not in warnings_of(trace)


def test_two_clusters_are_told_apart_by_any_label_although_their_nodes_have_the_same_names(served, history):
    def convert(*selectors):
        return read_prometheus(served["address"], selectors=["cluster=two", *selectors], since="1h", until=stamp(1300))

    with pytest.raises(InputError, match=r"has 2 clusters: prod.* test\n.*--select stage=prod"):
        convert()
    assert convert("stage=prod").pods.num_rows == history.pods.num_rows
    assert convert("stage=~.*").pods.num_rows > history.pods.num_rows


def test_a_label_with_dots_tells_clusters_apart(served, history):
    def renamed(request):
        """Serve the label stage under another name. Prometheus refuses that name wherever it lacks its quotes."""
        path = request.path.replace(quote_plus('"otel.stage"'), "stage")
        status, body = forward(served["address"], path)
        return status, body.replace(b'"stage":', b'"otel.stage":')

    def convert(*selectors):
        return read_prometheus(address, selectors=["cluster=two", *selectors], since="1h", until=stamp(1300))

    with http_server(renamed) as address:
        with pytest.raises(InputError, match=r'--select otel.stage=prod; .* --select "otel.stage=~.\*"'):
            convert()
        assert convert("otel.stage=prod").pods.num_rows == history.pods.num_rows
        assert convert("otel.stage=~.*").pods.num_rows > history.pods.num_rows

"""The DaemonSet of a table behaves as that of a history."""

import pandas as pd
import pytest

from ksched.traces import from_jobs
from ksched.traces.check.usage import implausible
from ksched.traces.kubernetes.recorded import daemons, is_cluster
from tests.unit.features.usage.test_services import END, HOUR, Cluster, running
from tests.unit.features.usage.traces import replay, values

NODES = pd.DataFrame({"name": list("abcd"), "cpu": 8, "memory": "16Gi"})
PODS = [
    # owner, node, usage, begin, end, request. The rollout reaches c late, and d has no such pod.
    ("DaemonSet/agent", "a", 100, 0, HOUR, 900),
    ("DaemonSet/agent", "b", 400, 0, HOUR, 900),
    ("DaemonSet/agent", "c", 100, 0, 3 * HOUR, 900),
    ("DaemonSet/agent", "a", 100, HOUR, None, 1000),
    ("DaemonSet/agent", "b", 400, HOUR, None, 1000),
    ("DaemonSet/agent", "c", 100, 3 * HOUR, None, 1000),
    ("StatefulSet/db", "a", 200, 0, None, 2000),
]
POLICY = {"profile": "KRR+FirstFit", "args": {"KRR": {"pointsRequired": 1}}}


def table():
    rows = []
    for number, (owner, node, used, begin, end, request) in enumerate(PODS):
        kind, name = owner.split("/")
        pod = {"namespace": name, "workload": name, "workload_kind": kind, "pod": f"{name}-{number}", "node": node}
        pod |= {"container": "main", "cpu_request": f"{request}m", "memory_request": f"{request}Mi"}
        pod |= {"cpu_usage": f"{used}m", "memory_usage": f"{used}Mi"}
        rows += [pod | {"timestamp": second} for second in range(begin, end or END, 300)]
    return pd.DataFrame(rows)


def history():
    cluster = Cluster(**dict.fromkeys("abcd", 16))
    for *pod, request in PODS:
        cluster.add(*pod, request=request)
    return cluster.trace()


SOURCES = {
    "history": history,
    "table": lambda: from_jobs(table(), NODES),
    "no-containers": lambda: from_jobs(table().drop(columns="container"), NODES),
}


@pytest.mark.slow
@pytest.mark.parametrize("source", SOURCES)
def test_equal_facts_give_equal_nodes_and_requests(source):
    result = replay(SOURCES[source](), POLICY, right_sizing={"after": "4h"})
    assert running(result, 2 * HOUR) == [("a", 1000), ("b", 1000), ("c", 900)]
    assert running(result, 5 * HOUR) == [("a", 400), ("b", 400), ("c", 400)]
    assert values(result, "nodes_in_use_max") == [1]
    advice = result.table("requests")[["kind", "name", "current_replicas", "given_cpu_milli", "advised_cpu_milli"]]
    assert advice.to_numpy().tolist() == [["DaemonSet", "agent", 3, 1000, 400], ["StatefulSet", "db", 1, 2000, 200]]


def test_the_trace_stays_a_table_and_keeps_the_usage_on_an_unlisted_node():
    trace = from_jobs(table(), NODES[NODES["name"] != "b"])
    assert not is_cluster(trace)
    assert {daemon.daemon_set.namespace for daemon in daemons(trace)} == {"agent"}
    assert trace.table("usage")["cpu_mean"].to_pylist().count(400) == END // 300
    assert not list(implausible(trace))


@pytest.mark.parametrize(("lacking", "nodes", "option"), [(["node"], NODES, "--column node="), ([], None, "--nodes")])
def test_without_nodes_a_warning_names_the_option(lacking, nodes, option):
    trace = from_jobs(table().drop(columns=lacking), nodes)
    assert not daemons(trace)
    (note,) = (note for note in trace.notes if "agent/agent" in note)
    assert option in note

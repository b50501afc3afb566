"""Measure the memory and the decisions of a real cluster's scheduler that holds a week of usage.

    python -m tests.benchmarks.live_history [PODS [CONTAINERS [REPLICAS]]]

Samples are added directly, and each week ends with one full response through the reader. From the second week
on, a seventh of the services is rolled out each day. The process has a table of the pods, but no informers.
"""

import json
import resource
import sys
import time
from types import SimpleNamespace

import numpy as np

import ksched.live.scheduler  # noqa: F401  (its imports count towards the memory)
from ksched.live import prometheus
from ksched.live.history import LiveHistory
from ksched.objects import parse
from ksched.tables import NodeView, PodView
from ksched.tables.usage_history import STEP, showing
from ksched.testing import make_node, make_pod, make_table
from ksched.traces.prometheus.pod_series import SeriesOwner
from ksched.traces.prometheus.queries import Queries
from ksched.traces.prometheus.spelling import Spelling

DAY = 288
DAYS = 28
PODS_PER_NODE = 25


def replica(name, service, containers):
    manifest = make_pod(name, cpu="100m", memory="100Mi", images=["app"] * containers).to_dict()
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"s{service}", "uid": "u", "controller": True}
    manifest["metadata"]["ownerReferences"] = [owner]
    return parse(manifest, where=name)


def read_one_response(history, pods, containers):
    """Let the reader parse as many steps as it asks for at once."""

    def get(endpoint, parameters, **options):
        query = parameters["query"]
        if endpoint == "query" or 'container=""' in query:
            return []
        times = range(int(parameters["start"]), int(parameters["end"]) + 1, 300)
        values = [[moment, "123456789.012345"] for moment in times]
        series = []
        for number in range(1 if query.startswith("max(") else pods * containers):
            pod, container = divmod(number, containers)
            labels = {"namespace": "default", "pod": f"p{pod}", "container": f"c{container}", "id": f"{number:0200}"}
            series.append({"metric": labels, "values": values})
        body = json.dumps(series).encode()
        return json.loads(body)

    client = SimpleNamespace(get=get, address="", identity=lambda **options: "")
    reader = prometheus._Reader(Queries(client, (), Spelling(), keeps_answers=False), history, print)
    assert len(reader._read(range(prometheus._STEPS_AT_ONCE))) == pods


def add_day(history, day, pods, containers, replicas):
    samples = {}
    for number in range(pods):
        service = number // replicas
        revision = max(day - service % 7, 0) // 7
        own = samples.setdefault(SeriesOwner("ReplicaSet", "default", f"s{service}"), {})
        for container in range(containers):
            own[f"p{number}-{revision}", f"c{container}"] = np.ones((2, DAY), np.float32)
    history.add(range(day * DAY, (day + 1) * DAY), samples)


def decision_ms(table, pod, days):
    began = time.process_time()
    peaks = NodeView(table).usage_history("memory", days=days, unknown="request").max(axis=1)
    table.add_pod(PodView(pod), table.node_names[peaks.argmin()])
    return 1000 * (time.process_time() - began)


def peak_mib():
    unit = 1 if sys.platform == "darwin" else 1024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit / 2**20


def main(pods=5000, containers=1, replicas=5):
    nodes = [make_node(f"n{number}") for number in range(pods // PODS_PER_NODE)]
    table = make_table(nodes)
    for number in range(pods):
        table.add_pod(PodView(replica(f"p{number}", number // replicas, containers)), f"n{number % len(nodes)}")
    print(f"without a history: peak {peak_mib():.0f} MiB")
    history = LiveHistory(7, print)
    history.now = lambda: history.end * STEP
    with showing(history):
        for day in range(DAYS):
            add_day(history, day, pods, containers, replicas)
            if day % 7 < 6:
                continue
            for days in (1, 7):
                arriving = [replica(f"new-{day}-{days}-{number}", 0, containers) for number in range(2)]
                first, later = (decision_ms(table, pod, days) for pod in arriving)
                print(f"  days={days}: first decision {first:.0f} ms, next {later:.1f} ms")
            read_one_response(history, pods, containers)
            print(f"after {day + 1} days: peak {peak_mib():.0f} MiB")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

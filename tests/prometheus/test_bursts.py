"""The plugin KRR against KRR's own query on a real Prometheus."""

from random import Random

import numpy as np
import pytest
import requests

import ksched
from ksched.traces.prometheus.conversion import read_prometheus
from ksched.traces.trace import Trace, with_column
from tests.conftest import require
from tests.prometheus.cluster import BEGIN, node, pod, stamp
from tests.prometheus.exporter import line, merged, scrapes
from tests.prometheus.server import backfill, prometheus

pytestmark = pytest.mark.slow
LEARNED_S = 3 * 3600
END_S = LEARNED_S + 600
STARTED_S = 100
COUNTER = "container_cpu_usage_seconds_total"


def bursts(length_s, every_s):
    return lambda second: 1.5 if (second - STARTED_S) % every_s < length_s else 0.1


SHAPES = {
    "steady": lambda second: 0.3,
    "noisy": lambda second: 0.3 * Random(second // 60).lognormvariate(0, 0.5),
    **{f"burst-{minutes}": bursts(60 * minutes, 600) for minutes in (1, 2, 3, 4)},
    "every-window": bursts(120, 300),
    "seldom": bursts(180, 2220),
    "rare": bursts(60, 3000),
    "start": bursts(180, END_S),
    "long-start": bursts(900, END_S),
}
INTERVALS = (15, 30, 60)
NAMES = [f"{shape}-{interval}" for shape in SHAPES for interval in INTERVALS]


def counter(name):
    shape, _, interval = name.rpartition("-")
    used = np.cumsum([SHAPES[shape](second) for second in range(STARTED_S, END_S)]).tolist()
    labels = {"namespace": "shop", "pod": f"{name}-0", "container": "main"}
    for age in range(3, len(used), int(interval)):
        yield BEGIN + STARTED_S + age, [line(COUNTER, labels, used[age])]


@pytest.fixture(scope="module")
def measured(tmp_path_factory):
    """The history, and the millicores that KRR's query returns for each workload."""
    require(["prometheus", "promtool"])
    objects = list(node("a", -900, {}, size={"cpu": "64", "memory": "64Gi"}))
    for name in NAMES:
        objects += pod(f"{name}-0", STARTED_S, "a", above=f"StatefulSet/{name}")
    changes = [(BEGIN + second, *rest) for second, *rest in objects]
    folder = tmp_path_factory.mktemp("bursts")
    backfill(folder, merged(scrapes(changes, range(BEGIN + 7, BEGIN + END_S, 120)), *map(counter, NAMES)))
    query = f"quantile_over_time(0.95, max(rate({COUNTER}[75s])) by (container, pod, job) [14d:75s])"
    with prometheus(folder) as address:
        history = read_prometheus(address, since=stamp(0), until=stamp(END_S))
        answer = requests.get(f"{address}/api/v1/query", {"query": query, "time": BEGIN + END_S - 300}, timeout=60)
    results = answer.json()["data"]["result"]
    return history, {row["metric"]["pod"].removesuffix("-0"): 1000 * float(row["value"][1]) for row in results}


def advice(history):
    keys = {"defaults": "fixed", "usage": {}, "right_sizing": {"after": f"{LEARNED_S}s"}, "jobs": 1, "progress": False}
    table = ksched.evaluate({"KRR": "KRR"}, history, **keys).table("requests")
    return dict(zip(table["name"], table["cpu_milli"], strict=True))


def test_the_advice_is_that_of_the_query(measured):
    history, expected = measured
    assert expected["burst-3-30"] == pytest.approx(1500)
    assert expected["rare-30"] == pytest.approx(100)
    assert advice(history) == pytest.approx(expected, rel=0.02)


def test_means_and_peaks_alone_show_bursts_of_minutes(measured):
    history, expected = measured
    usage = history.table("usage")
    tables = history.tables() | {"usage": with_column(usage, "cpu_rates", [None] * len(usage))}
    advised = advice(Trace.from_tables(history.manifest, tables, "peaks"))
    names = [f"{shape}-15" for shape in SHAPES if shape not in ("noisy", "burst-1", "rare")]
    assert {name: advised[name] for name in names} == pytest.approx({name: expected[name] for name in names}, rel=0.1)

"""Usage from the metrics API, against a server on loopback."""

from __future__ import annotations

from types import SimpleNamespace

import numpy as np
import pytest
from aiohttp import web

from ksched.live import usage
from ksched.live.usage import LiveUsage
from ksched.tables import NodeView
from ksched.testing import make_node, make_pod, make_table
from ksched.units import MINUTE

from .harness import in_loop, live, until
from .test_connection import connected
from .test_extender_hooks import Asking, configuration

NAN = np.nan


def listing(**cpu):
    items = [{"metadata": {"name": name}, "usage": {"cpu": used, "memory": "2048Ki"}} for name, used in cpu.items()]
    return web.json_response({"kind": "NodeMetricsList", "items": items})


def table_with(metrics):
    table = make_table([make_node("n0"), make_node("n1")])
    table.metrics = metrics
    return table


@in_loop
async def test_statistics_cover_the_polls_of_their_window(tmp_path, monkeypatch):
    minutes = iter([100, 100, 110, 116, 121])
    monkeypatch.setattr(usage, "time", SimpleNamespace(monotonic_ns=lambda: next(minutes) * MINUTE))
    answers = [listing(n0="4"), listing(n1="50m", n0="999999001n"), listing(n0="3", n1="?", n2="1"), listing(n0="1")]
    metrics = LiveUsage(pytest.fail)
    table = table_with(metrics)
    nodes = NodeView(table)
    async with connected(tmp_path, lambda: answers.pop(0)) as api:
        for _ in range(3):
            await metrics.poll(api)
        np.testing.assert_equal(nodes.usage("cpu"), [3000, NAN])
        np.testing.assert_equal(nodes.usage("memory"), [2 << 20, NAN])
        assert nodes.usage_time == 16 * MINUTE
        assert nodes.usage_mean("cpu").tolist() == [2000, 50]
        assert nodes.usage_deviation("cpu").tolist() == [1000, 0]
        assert nodes.usage_mean("cpu", at=15 * MINUTE).tolist() == [2500, 50]
        np.testing.assert_equal(nodes.usage_samples("cpu", [-1, 0, 10 * MINUTE])[0], [NAN, 4000, 1000])

        table.add_node(make_node("n2"))
        assert NodeView(table).usage_mean("cpu").tolist() == [2000, 50, 1000]
        await metrics.poll(api)
        assert np.isnan(NodeView(table).usage("cpu", at=0)).all(), "old polls are dropped"


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        ({"status": 403}, "may not list nodes.metrics.k8s.io"),
        ({"status": 404, "text": "404 page not found"}, "install metrics-server"),
        ({"status": 503}, "status 503"),
        ({"text": "<html>"}, "reports no node"),
        ({"text": '{"items": [null, {"usage": {"cpu": null}}, {"usage": {"cpu": "1e999"}}]}'}, "reports no node"),
        pytest.param({"status": 429, "headers": {"Retry-After": "600"}}, "does not answer", marks=pytest.mark.slow),
    ],
)
@in_loop
async def test_an_outage_gives_nan_and_one_warning_until_it_ends(tmp_path, monkeypatch, answer, cause):
    answers = [listing(n0="1"), web.Response(**answer), listing(n0="3")]
    warnings = []
    metrics = LiveUsage(warnings.append)
    nodes = NodeView(table_with(metrics))
    async with connected(tmp_path, lambda: answers.pop(0)) as api:
        await metrics.poll(api)
        with monkeypatch.context() as patch:
            if "headers" in answer:
                patch.setattr(usage, "_TIMEOUT_S", 1)
            await metrics.poll(api)
        assert not warnings, "nothing has read usage"
        assert np.isnan([nodes.usage("cpu"), nodes.usage_mean("cpu"), nodes.usage_deviation("memory")]).all()
        await metrics.poll(api)
    assert nodes.usage_mean("cpu")[0] == 2000
    assert cause in warnings[0]
    assert warnings[1:] == ["nodes.usage has values again"]


class OnlyIdle:
    name = "OnlyIdle"

    def filter(self, cycle, pod, nodes):
        return nodes.usage("cpu") < 2000


def aggregate(cluster, metrics_server):
    """Forward the metrics API, as kube-apiserver does."""
    own = cluster.connection.request

    def request(method, path, *args, **keys):
        target = metrics_server.request if path == "/apis/metrics.k8s.io/v1beta1/nodes" else own
        return target(method, path, *args, **keys)

    cluster.connection.request = request


@pytest.mark.slow
@in_loop
async def test_the_first_decision_of_a_scheduler_has_usage(tmp_path):
    async with connected(tmp_path, lambda: listing(n0="3", n1="1")) as api, live(2, cpu="4") as cluster:
        aggregate(cluster, api)
        await cluster.create(make_pod("web"))
        await cluster.schedule(configuration=configuration("LoadAware"))
        await cluster.says("default/web")
        assert cluster.lines == ["default/web -> n1: the only feasible node"]


@pytest.mark.slow
@in_loop
async def test_an_extender_gets_usage_once_the_api_has_some(tmp_path, monkeypatch):
    monkeypatch.setattr(usage, "POLL_S", 0.02)
    used = {}
    async with connected(tmp_path, lambda: listing(**used)) as api, live(2) as cluster:
        aggregate(cluster, api)
        asking = await Asking().start(cluster, f"{__name__}:OnlyIdle")
        assert "OnlyIdle" in await asking.choice("early")
        used.update(n0="3", n1="1")
        await until(lambda: "nodes.usage has values again" in cluster.warnings, cluster.warnings)
        assert await asking.choice("late") == "n1"

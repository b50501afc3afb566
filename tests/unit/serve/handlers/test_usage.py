"""What ``kubectl top`` is told: the usage that the kubelets measure."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from ksched.objects.machinery.quantity import Quantity
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.testing import Cluster, make_pod


def used(handler: RequestHandler, path: str) -> dict[str, tuple[int, int]]:
    """Millicores and bytes by name."""
    body: Any = asyncio.run(handler.answer(Request("GET", f"/apis/metrics.k8s.io/v1beta1/{path}"))).body
    items = body["items"]
    usages = {item["metadata"]["name"]: item.get("usage") or item["containers"][0]["usage"] for item in items}
    return {
        name: (Quantity.parse(usage["cpu"]).milli_value(), Quantity.parse(usage["memory"]).value())
        for name, usage in usages.items()
    }


@pytest.mark.slow
def test_pods_use_what_their_containers_do_or_what_they_request() -> None:
    cluster = Cluster(1)
    says = {"ksched.dev/containers": "{c0: {cpu: 300m, memory: 64Mi}}"}
    cluster.apply([make_pod("says", cpu=1, annotations=says), make_pod("silent", cpu=1, memory="1Gi")])
    for name in ("says", "silent"):
        cluster.until(f"{name} is Running")
    handler = RequestHandler(Backend(cluster), usage=True)
    assert used(handler, "pods") == {"says": (300, 64 << 20), "silent": (1000, 1 << 30)}
    assert used(handler, "nodes") == {"n0": (1300, 1088 << 20)}

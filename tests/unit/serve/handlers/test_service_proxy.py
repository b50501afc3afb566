"""Requests to Services through the api-server, and as from a node."""

import asyncio

import pytest

from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.testing import Cluster, make_pod

SERVICE = """
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{name: http, port: 80}]}
"""


@pytest.mark.slow
def test_a_service_answers_with_the_name_of_the_pod():
    cluster = Cluster(2, options={"apiserver": ApiServerConfig(admission="strict"), "proxy": {"mode": "ipvs"}})
    handler = RequestHandler(Backend(cluster))

    def get(target, **query):
        path = f"/api/v1/namespaces/default/services/{target}/proxy/"
        response = asyncio.run(
            handler.answer(Request("GET", path, {key: [value] for key, value in query.items()}, body=b""))
        )
        return response.status, response.body["message"] if response.status != 200 else response.body

    assert get("web")[0] == 404
    cluster.apply(SERVICE)
    assert get("web") == (503, 'no endpoints available for service "web"')
    cluster.apply([make_pod(f"web-{i}", cpu=1, labels={"app": "web"}) for i in range(2)])
    cluster.run(cluster.kernel.now + 3 * 10**9)
    assert {get("web") for _ in range(2)} == {(200, "default/web-0\n"), (200, "default/web-1\n")}
    assert get("web:80") != get("http:web:http")
    assert get("web", node="n1")[0] == 200
    assert get("web", node="n7")[0] == get("web:81")[0] == 503

"""The ``services/NAME/proxy`` subresource, which responds with the name of the backend pod."""

from __future__ import annotations

from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import InputError
from ksched.objects.core.networking import Service
from ksched.serve.backend import Backend
from ksched.serve.messages import Request, Response


async def call(backend: Backend, namespace: str | None, target: str, request: Request) -> Response:
    """Proxy a GET to ``web``, ``web:80`` or ``http:web:80``.

    The api-server takes any ready pod. With the option ``node`` the request comes from that node instead, and goes
    where kube-proxy sends it.
    """
    scheme_and_name, _, port = target.rpartition(":") if ":" in target else (target, "", "")
    name = scheme_and_name.rpartition(":")[2]
    await backend.ask(backend.api.get, Service, namespace, name)
    wanted = int(port) if port.isdigit() else port or None
    try:
        found = backend.cluster.connect(f"{namespace}/{name}", node=request.option("node") or "", port=wanted)
    except InputError as error:
        raise _unavailable(error.message) from None
    if not found.pod:
        raise _unavailable(f'no endpoints available for service "{name}"')
    if not found:
        raise _unavailable(f"error trying to reach service: dial tcp {found.address}: i/o timeout")
    return Response(200, f"{found.pod}\n", {"Content-Type": "text/plain"})


def _unavailable(why: str) -> ApiError:
    return ApiError(503, "ServiceUnavailable", why)

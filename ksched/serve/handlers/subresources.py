"""Subresources with their own format: scale, binding, eviction, token, log and proxy."""

from __future__ import annotations

import base64
import json
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.cluster.apiserver.subresources import Assignment
from ksched.common.times import format_timestamp
from ksched.errors import InputError
from ksched.objects.core.configuration import ServiceAccount
from ksched.objects.core.networking import Service
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.validation.field_errors import FieldErrors
from ksched.serve.backend import Backend
from ksched.serve.codecs.bodies import read_as
from ksched.serve.codecs.encoding import encode
from ksched.serve.codecs.negotiation import Form
from ksched.serve.handlers.writing import WriteOptions, read_delete_options, write_options
from ksched.serve.messages import Request, Response, status, wrong_method
from ksched.serve.patch.patches import Patch, form_of
from ksched.serve.patch.tracking import SCALE, scale_of, scaled
from ksched.serve.registry.resources import RequestTarget, Served
from ksched.serve.schema import type_of


async def get_scale(backend: Backend, target: RequestTarget, request: Request) -> Response:
    found = await backend.ask(backend.api.get, target.served.model, target.namespace, target.name)
    return _scale(target.served, found, request)


async def put_scale(backend: Backend, target: RequestTarget, request: Request) -> Response:
    options = write_options(request, "UpdateOptions")
    document, _ = read_as(request, "Scale", "autoscaling/v1", SCALE, options.validation)
    return await _set_scale(backend, target, lambda scale: document, request, options)


async def patch_scale(backend: Backend, target: RequestTarget, request: Request) -> Response:
    patch = Patch(request.body, form_of(request, SCALE))
    options = write_options(request, "UpdateOptions")
    return await _set_scale(backend, target, lambda scale: patch.apply(scale, SCALE), request, options)


async def _set_scale(
    backend: Backend,
    target: RequestTarget,
    wanted: Callable[[dict[str, Any]], dict[str, Any]],
    request: Request,
    options: WriteOptions,
) -> Response:
    served, name, api = target.served, target.name, backend.writing(dry_run=options.dry_run)

    def change(current: Any) -> Any:
        scale = wanted(scale_of(served, current))
        replicas = (scale.get("spec") or {}).get("replicas") or 0
        if replicas < 0:
            raise errors.negative_replicas(name, replicas)
        meta = scale.get("metadata") or {}
        given = current.metadata.replaced(resource_version=meta.get("resourceVersion"), uid=meta.get("uid"))
        api.check_preconditions(current.replaced(metadata=given), current)
        return scaled(served, current, replicas, request.manager)

    stored = await backend.ask(api.patch, served.model, target.namespace, name, change, None, None)
    return _scale(served, stored, request)


async def bind(backend: Backend, target: RequestTarget, request: Request) -> Response:
    """Handle a POST of a Binding, to a pod's own path or to the collection of bindings."""
    options = write_options(request, "CreateOptions")
    binding, _ = read_as(request, "Binding", "v1", type_of("core/v1.Binding"), options.validation)
    meta, node = binding.get("metadata") or {}, binding.get("target") or {}
    if target.name and meta.get("name") != target.name:
        raise bad_request("name in URL does not match name in Binding object")
    violated = FieldErrors()
    if node.get("kind") not in (None, "", "Node"):
        violated.unsupported("target.kind", node["kind"], ("Node", "<empty>"))
    violated.present("target.name", node.get("name"))
    if violated:
        raise errors.internal(violated.text)
    api = backend.writing(dry_run=options.dry_run)
    wanted = Assignment(node["name"], meta.get("uid"), meta.get("annotations"), meta.get("labels"))
    await backend.ask(api.bind, target.namespace, meta.get("name") or target.name, wanted)
    return Response(201, status(201, code=201))


async def evict(backend: Backend, target: RequestTarget, request: Request) -> Response:
    """Handle a POST of an Eviction."""
    options = write_options(request, "CreateOptions")
    eviction, _ = read_as(request, "Eviction", "policy/v1", type_of("policy/v1.Eviction"), options.validation)
    if (eviction.get("metadata") or {}).get("name") != target.name:
        raise bad_request("name in URL does not match name in Eviction object")
    how, dry_run = read_delete_options(eviction.get("deleteOptions") or {})
    api = backend.writing(dry_run=dry_run or options.dry_run)
    await backend.ask(api.evict, target.namespace, target.name, how)
    return Response(201, status(201, code=201))


def _scale(served: Served, obj: Any, request: Request) -> Response:
    return Form(request).response(200, served, [scale_of(served, obj)], None)


_TOKEN_REQUEST = type_of("authentication/v1.TokenRequest")
_TOKEN_API = "authentication.k8s.io/v1"
_ISSUER = "https://kubernetes.default.svc.cluster.local"
_SHORTEST_S = 600
_LONGEST_S = 2**32
_USUAL_S = 3600


async def issue_token(backend: Backend, target: RequestTarget, request: Request) -> Response:
    """Handle a POST of a TokenRequest (pkg/registry/core/serviceaccount/storage/token.go).

    The token identifies the account but is unsigned, and the served cluster does not accept it.
    """
    options = write_options(request, "CreateOptions")
    wanted, warnings = read_as(request, "TokenRequest", _TOKEN_API, _TOKEN_REQUEST, options.validation)
    namespace, name = target.namespace, target.name
    await backend.ask(backend.api.get, ServiceAccount, namespace, name)
    spec: dict[str, Any] = {"audiences": [_ISSUER], "expirationSeconds": _USUAL_S} | (wanted.get("spec") or {})
    _check_lifetime(spec["expirationSeconds"])
    now = backend.cluster.clock.timestamp()
    expires = datetime.fromisoformat(now) + timedelta(seconds=spec["expirationSeconds"])
    claims = {
        "aud": spec["audiences"],
        "exp": int(expires.timestamp()),
        "iat": int(datetime.fromisoformat(now).timestamp()),
        "iss": _ISSUER,
        "sub": f"system:serviceaccount:{namespace}:{name}",
    }
    status = {"token": _jwt(claims), "expirationTimestamp": format_timestamp(expires)}
    metadata = {"name": name, "namespace": namespace, "creationTimestamp": now}
    answer = {"kind": "TokenRequest", "apiVersion": _TOKEN_API, "metadata": metadata, "spec": spec, "status": status}
    return Response(201, encode(answer, _TOKEN_REQUEST), warnings=warnings)


def _check_lifetime(seconds: int) -> None:
    violated = FieldErrors()
    if seconds < _SHORTEST_S:
        violated.invalid("spec.expirationSeconds", seconds, "may not specify a duration less than 10 minutes")
    if seconds > _LONGEST_S:
        violated.invalid("spec.expirationSeconds", seconds, "may not specify a duration larger than 2^32 seconds")
    if violated:
        raise errors.invalid("TokenRequest.authentication.k8s.io", "", violated)


def _jwt(claims: dict[str, Any]) -> str:
    parts = ({"alg": "none", "typ": "JWT"}, claims)
    return "".join(f"{base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip('=')}." for part in parts)


async def read_log(backend: Backend, target: RequestTarget, request: Request) -> Response:
    """Handle a GET of a container's log (pkg/registry/core/pod/strategy.go, LogLocation).

    Logs are empty because simulated processes have no output.
    """
    pod = await backend.ask(backend.api.get, Pod, target.namespace, target.name)
    _check_container(pod, request.option("container") or "")
    if not pod.spec.node_name:
        raise bad_request(f"pod {target.name} does not have a host assigned")
    node = await backend.ask(backend.api.get, Node, None, pod.spec.node_name)
    if not node.status.addresses:
        # Upstream fails to find the kubelet's address.
        raise ApiError(500, "", "no preferred addresses found; known addresses: []")
    return Response(200, "", {"Content-Type": "text/plain"})


def _check_container(pod: Any, wanted: str) -> None:
    containers, initial = ([each.name for each in found] for found in (pod.spec.containers, pod.spec.init_containers))
    if wanted and wanted not in (*containers, *initial):
        raise bad_request(f"container {wanted} is not valid for pod {pod.name}")
    if not wanted and len(containers) > 1:
        others = f" or one of the init containers: [{' '.join(initial)}]" if initial else ""
        raise bad_request(
            f"a container name must be specified for pod {pod.name}, choose one of: [{' '.join(containers)}]{others}"
        )


async def proxy_service(backend: Backend, target: RequestTarget, request: Request) -> Response:
    """Proxy a GET to ``web``, ``web:80`` or ``http:web:80``, and respond with the name of the backend pod.

    The api-server takes any ready pod. With the option ``node`` the request comes from that node instead, and goes
    where kube-proxy sends it.
    """
    if target.served.resource.kind != "Service":
        raise wrong_method()
    scheme_and_name, _, port = target.name.rpartition(":") if ":" in target.name else (target.name, "", "")
    namespace, name = target.namespace, scheme_and_name.rpartition(":")[2]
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


HANDLERS: dict[tuple[str, str], Callable[[Backend, RequestTarget, Request], Awaitable[Response]]] = {
    ("GET", "scale"): get_scale,
    ("PUT", "scale"): put_scale,
    ("PATCH", "scale"): patch_scale,
    ("POST", "binding"): bind,
    ("POST", "eviction"): evict,
    ("POST", "token"): issue_token,
    ("GET", "log"): read_log,
    ("GET", "proxy"): proxy_service,
}
"""By method and subresource."""

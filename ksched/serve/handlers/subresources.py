"""Subresources with their own format: scale, binding, eviction, finalize, token, log."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.errors import bad_request
from ksched.cluster.apiserver.subresources import Assignment
from ksched.objects.validation.field_errors import FieldErrors
from ksched.serve.backend import Backend
from ksched.serve.codecs.bodies import read_as
from ksched.serve.codecs.negotiation import Form
from ksched.serve.handlers import logs, service_proxy, tokens
from ksched.serve.handlers.writing import WriteOptions, read_delete_options, write_options
from ksched.serve.messages import Request, Response, status, wrong_method
from ksched.serve.patch.patches import Patch, form_of
from ksched.serve.patch.tracking import SCALE, scale_of, scaled
from ksched.serve.registry.resources import Served
from ksched.serve.schema import type_of

Handler = Callable[["Subresources", Served, "str | None", str, Request], Awaitable[Response]]


class Subresources:
    """Handler of subresource requests."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    def handler(self, method: str, name: str) -> Handler | None:
        """Return the handler for a method and subresource, or None."""
        return _HANDLERS.get((method, name))

    async def get_scale(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        found = await self._backend.ask(self._backend.api.get, served.model, namespace, name)
        return _scale(served, found, request)

    async def put_scale(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        options = write_options(request, "UpdateOptions")
        document, _ = read_as(request, "Scale", "autoscaling/v1", SCALE, options.validation)
        return await self._set_scale(served, namespace, name, lambda scale: document, request, options)

    async def patch_scale(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        patch = Patch(request.body, form_of(request, SCALE))
        options = write_options(request, "UpdateOptions")
        return await self._set_scale(served, namespace, name, lambda scale: patch.apply(scale, SCALE), request, options)

    async def _set_scale(
        self,
        served: Served,
        namespace: str | None,
        name: str,
        wanted: Callable[[dict[str, Any]], dict[str, Any]],
        request: Request,
        options: WriteOptions,
    ) -> Response:
        api = self._backend.writing(dry_run=options.dry_run)

        def change(current: Any) -> Any:
            scale = wanted(scale_of(served, current))
            replicas = (scale.get("spec") or {}).get("replicas") or 0
            if replicas < 0:
                raise errors.invalid_value(
                    "Scale.autoscaling", name, "spec.replicas", replicas, "must be greater than or equal to 0"
                )
            meta = scale.get("metadata") or {}
            given = current.metadata.replaced(resource_version=meta.get("resourceVersion"), uid=meta.get("uid"))
            api.check_preconditions(current.replaced(metadata=given), current)
            return scaled(served, current, replicas, request.manager)

        stored = await self._backend.ask(api.patch, served.model, namespace, name, change, None, None)
        return _scale(served, stored, request)

    async def bind(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        """Handle a POST of a Binding, to a pod's own path or to the collection of bindings."""
        options = write_options(request, "CreateOptions")
        binding, _ = read_as(request, "Binding", "v1", type_of("core/v1.Binding"), options.validation)
        meta, target = binding.get("metadata") or {}, binding.get("target") or {}
        if name and meta.get("name") != name:
            raise bad_request("name in URL does not match name in Binding object")
        violated = FieldErrors()
        if target.get("kind") not in (None, "", "Node"):
            violated.unsupported("target.kind", target["kind"], ("Node", "<empty>"))
        if not target.get("name"):
            violated.required("target.name")
        if violated:
            raise errors.internal(violated.text)
        api = self._backend.writing(dry_run=options.dry_run)
        wanted = Assignment(target["name"], meta.get("uid"), meta.get("annotations"), meta.get("labels"))
        await self._backend.ask(api.bind, namespace, meta.get("name") or name, wanted)
        return Response(201, status(201, code=201))

    async def evict(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        """Handle a POST of an Eviction."""
        options = write_options(request, "CreateOptions")
        eviction, _ = read_as(request, "Eviction", "policy/v1", type_of("policy/v1.Eviction"), options.validation)
        if (eviction.get("metadata") or {}).get("name") != name:
            raise bad_request("name in URL does not match name in Eviction object")
        how, dry_run = read_delete_options(eviction.get("deleteOptions") or {})
        api = self._backend.writing(dry_run=dry_run or options.dry_run)
        await self._backend.ask(api.evict, namespace, name, how)
        return Response(201, status(201, code=201))

    async def token(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        """Handle a POST of a TokenRequest."""
        return await tokens.issue(self._backend, namespace, name, request)

    async def log(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        """Get a pod's log."""
        return await logs.read(self._backend, namespace, name, request)

    async def proxy(self, served: Served, namespace: str | None, name: str, request: Request) -> Response:
        """Proxy a GET to a Service."""
        if served.resource.kind != "Service":
            raise wrong_method()
        return await service_proxy.call(self._backend, namespace, name, request)


def _scale(served: Served, obj: Any, request: Request) -> Response:
    return Form(request).response(200, served, [scale_of(served, obj)], None)


_HANDLERS: dict[tuple[str, str], Handler] = {
    ("GET", "scale"): Subresources.get_scale,
    ("PUT", "scale"): Subresources.put_scale,
    ("PATCH", "scale"): Subresources.patch_scale,
    ("POST", "binding"): Subresources.bind,
    ("POST", "eviction"): Subresources.evict,
    ("POST", "token"): Subresources.token,
    ("GET", "log"): Subresources.log,
    ("GET", "proxy"): Subresources.proxy,
}

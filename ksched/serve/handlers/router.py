"""Routing of requests by path and method, independent of the transport."""

from __future__ import annotations

from ksched.cluster.apiserver.errors import ApiError
from ksched.serve.backend import Backend
from ksched.serve.discovery.documents import Document
from ksched.serve.handlers import metrics, subresources
from ksched.serve.handlers.metrics import Metrics
from ksched.serve.handlers.reading import Reader
from ksched.serve.handlers.warnings import DEPRECATED_RESOURCES
from ksched.serve.handlers.writing import REVIEWS, Writer, answer_review
from ksched.serve.messages import Request, Response, failure, not_served, too_large, wrong_method
from ksched.serve.registry.definitions import GROUP, Definitions, install_definition, serve_pod_groups
from ksched.serve.registry.resources import Catalogue, RequestTarget

_MAX_BYTES = 3 * 1024 * 1024
"""Larger bodies are refused, as upstream's api-server does."""
_VERBS = {"GET": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_COLLECTION_VERBS = {"GET": "list", "POST": "create", "DELETE": "deletecollection"}


class RequestHandler:
    """Handler of all requests to the API server of ``backend``, and to the metrics API if ``usage`` is set."""

    def __init__(self, backend: Backend, *, usage: bool = False) -> None:
        self.backend = backend
        self.metrics = Metrics(backend) if usage else None
        self.catalogue = Catalogue(backend.api)
        extensions = [metrics.GROUP] if usage else []
        if any(scheduler.objects.pod_groups is not None for scheduler in backend.cluster.schedulers):
            serve_pod_groups(self.catalogue)
            extensions.append(GROUP)
        self.definitions = Definitions(backend.api, self.catalogue, extensions)
        install_definition(backend.cluster)
        self.reader = Reader(backend)
        writer = Writer(backend, self.reader)
        self._handlers = {
            "get": self.reader.get,
            "list": self.reader.list,
            "create": writer.create,
            "update": writer.update,
            "patch": writer.patch,
            "delete": writer.delete,
            "deletecollection": writer.delete_many,
        }

    async def answer(self, request: Request) -> Response:
        """Handle a request, converting errors to responses."""
        request = request._replace(clock=self.backend.cluster.clock)
        try:
            check_size(len(request.body))
            return await self._answer(request)
        except ApiError as error:
            return failure(error)

    async def _answer(self, request: Request) -> Response:
        if request.method == "GET":
            published = self.definitions.documents.find(request.path.rstrip("/") or "/", request.accept, request.query)
            if published is not None:
                return _published(published, request)
        if self.metrics is not None and request.path.startswith(metrics.PREFIX):
            return await self.metrics.answer(request)
        target = self._target(request.path)
        if target is None:
            return Response(404, "404 page not found\n", {"Content-Type": "text/plain; charset=utf-8"})
        answer = self._answer_whole if target.subresource is None else self._answer_part
        resource = target.served.resource
        deprecated = DEPRECATED_RESOURCES.get((resource.group, resource.version, resource.plural))
        if deprecated is None or target.subresource not in (None, *resource.subresources):
            return await answer(target, request)
        try:
            response = await answer(target, request)
        except ApiError as error:
            response = failure(error)
        response.warnings.insert(0, deprecated)
        return response

    async def _answer_whole(self, target: RequestTarget, request: Request) -> Response:
        resource, method = target.served.resource, request.method
        if resource.namespaced and target.namespace is None and method != "GET":
            raise wrong_method()
        if resource.kind == "Binding" and method == "POST":
            return await subresources.bind(self.backend, target._replace(name=""), request)
        if resource.kind in REVIEWS and method == "POST":
            return answer_review(target.served, request)
        if method == "GET" and not target.name and (target.watch or request.option("watch") in ("true", "1")):
            return self.reader.watch(target, request)
        verb = (_VERBS if target.name else _COLLECTION_VERBS).get(method)
        if verb not in resource.verbs:
            raise wrong_method()
        return await self._handlers[verb](target, request)

    async def _answer_part(self, target: RequestTarget, request: Request) -> Response:
        part, method = target.subresource, request.method
        if part not in target.served.resource.subresources:
            raise not_served()
        if (method, part) in subresources.HANDLERS:
            return await subresources.HANDLERS[method, part](self.backend, target, request)
        if part not in _WHOLE or method not in ("GET", "PUT", "PATCH"):
            raise wrong_method()
        target = target._replace(subresource=_PARTS_OF_STATUS.get(part, part))
        return await self._handlers[_VERBS[method]](target, request)

    def _target(self, path: str) -> RequestTarget | None:
        """Resolve a path. Return None if it is not a resource path; raise ApiError 404 for an unknown resource."""
        parts = path.strip("/").split("/")
        if parts[0] == "api" and len(parts) >= 2:
            group, version, rest = "", parts[1], parts[2:]
        elif parts[0] == "apis" and len(parts) >= 3:
            group, version, rest = parts[1], parts[2], parts[3:]
            if not self.catalogue.has_group(group):
                return None
        else:
            return None
        watch = bool(rest) and rest[0] == "watch"
        if watch:
            rest = rest[1:]
        namespace = None
        if len(rest) >= 3 and rest[0] == "namespaces" and rest[2:] not in (["status"], ["finalize"]):
            namespace, rest = rest[1], rest[2:]
        if not rest or len(rest) > 3:
            raise not_served()
        served = self.catalogue.find(group, version, rest[0])
        if served is None or (namespace is not None and not served.resource.namespaced):
            raise not_served()
        return RequestTarget(served, namespace, rest[1] if rest[1:] else "", rest[2] if rest[2:] else None, watch)


def check_size(body: int) -> None:
    """Raise ApiError 413 if a body exceeds the size limit."""
    if body > _MAX_BYTES:
        raise too_large(f"limit is {_MAX_BYTES}")


def _published(document: Document, request: Request) -> Response:
    """Respond with a document, omitting the body if the client's ETag matches."""
    headers = {"Content-Type": document.content_type, "Cache-Control": document.cache_control}
    if document.etag is not None:
        headers["ETag"] = document.etag
        if request.headers.get("if-none-match") == document.etag:
            return Response(304, b"", headers)
    return Response(200, document.body, headers)


_WHOLE = ("status", "finalize", "approval", "ephemeralcontainers", "resize")
"""Subresources that accept and return the whole object."""
_PARTS_OF_STATUS = {"approval": "status"}
"""Subresources for conditions that upstream restricts to some users. They are unrestricted here."""

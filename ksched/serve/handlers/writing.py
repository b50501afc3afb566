"""Handlers of create, update, patch, delete and deletecollection, for objects and their status."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, NamedTuple

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.deletion import BACKGROUND, FOREGROUND, ORPHAN, DeleteOptions, ready_to_remove
from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.objects.kinds import default
from ksched.objects.validation.field_errors import FieldErrors
from ksched.serve.backend import Backend
from ksched.serve.codecs.bodies import decode_as, read_as, read_body
from ksched.serve.codecs.encoding import encode
from ksched.serve.codecs.negotiation import Form
from ksched.serve.handlers.reading import Reader, listed, selection_of
from ksched.serve.handlers.warnings import warnings_of
from ksched.serve.messages import Request, Response, status
from ksched.serve.patch.apply import Application, read_configuration
from ksched.serve.patch.managed_fields import Author
from ksched.serve.patch.patches import APPLY_PATCH, Patch, form_of
from ksched.serve.patch.tracking import applied, managed, tracked
from ksched.serve.registry.resources import RequestTarget, Served
from ksched.serve.schema import type_of

_VALIDATIONS = ("", "Ignore", "Strict", "Warn")


class WriteOptions(NamedTuple):
    """Options of a write. ``validation`` sets the handling of unknown fields: Ignore, Warn or Strict."""

    dry_run: bool
    validation: str


def write_options(request: Request, kind: str) -> WriteOptions:
    """Parse the options of a create, update or patch. ``kind`` names them in errors, as in CreateOptions."""
    violated = FieldErrors()
    dry_run = _check_dry_run(violated, request.query.get("dryRun", []))
    validation = request.option("fieldValidation") or ""
    violated.one_of("fieldValidation", validation, _VALIDATIONS)
    if violated:
        raise errors.invalid(f"{kind}.meta.k8s.io", "", violated)
    return WriteOptions(dry_run, validation or "Warn")


def delete_options(request: Request) -> tuple[DeleteOptions, bool]:
    """Read (delete options, dry run) from the body, or else from the query."""
    given: dict[str, Any] = {}
    if request.body.strip():
        document = read_body(request, "DeleteOptions")
        given, _ = decode_as(
            {"kind": "DeleteOptions"} | document,
            "DeleteOptions",
            str(document.get("apiVersion") or "v1"),
            type_of("meta/v1.DeleteOptions"),
            "Ignore",
        )
    else:
        for name in ("gracePeriodSeconds", "orphanDependents", "propagationPolicy"):
            text = request.option(name)
            if text is not None:
                given[name] = text if name == "propagationPolicy" else json.loads(text)
        if "dryRun" in request.query:
            given["dryRun"] = request.query["dryRun"]
    return read_delete_options(given)


def read_delete_options(given: dict[str, Any]) -> tuple[DeleteOptions, bool]:
    """Parse (delete options, dry run), or raise ApiError 422."""
    violated = FieldErrors()
    dry_run = _check_dry_run(violated, given.get("dryRun") or [])
    propagation, orphan = given.get("propagationPolicy"), given.get("orphanDependents")
    if propagation is not None and orphan is not None:
        why = "orphanDependents and deletionPropagation cannot be both set"
        violated.invalid("propagationPolicy", propagation, why)
    elif propagation not in (None, BACKGROUND, FOREGROUND, ORPHAN):
        violated.unsupported("propagationPolicy", propagation, (FOREGROUND, BACKGROUND, ORPHAN, "nil"))
    if violated:
        raise errors.invalid("DeleteOptions.meta.k8s.io", "", violated)
    if orphan is not None:
        propagation = ORPHAN if orphan else BACKGROUND
    preconditions = given.get("preconditions") or {}
    grace = given.get("gracePeriodSeconds")
    options = DeleteOptions(
        uid=preconditions.get("uid"),
        grace_seconds=1 if grace is not None and grace < 0 else grace,
        propagation=propagation,
        resource_version=preconditions.get("resourceVersion"),
    )
    return options, dry_run


def _check_dry_run(violated: FieldErrors, given: list[str]) -> bool:
    if any(value != "All" for value in given):
        violated.unsupported("dryRun", given, ("All",))
    return bool(given)


_RETURNED = frozenset(
    {
        "pods", "services", "serviceaccounts", "podtemplates", "persistentvolumes", "persistentvolumeclaims",
        "resourcequotas", "storageclasses", "volumeattachments", "csidrivers", "csinodes", "volumeattributesclasses",
    }
)  # fmt: skip
"""Resources whose deletion returns the object instead of a Status (ReturnDeletedObject)."""


class Writer:
    """Handler of mutating requests."""

    def __init__(self, backend: Backend, reader: Reader) -> None:
        self._backend = backend
        self._reader = reader

    def _author(self, target: RequestTarget, request: Request) -> Author:
        return Author(request.manager, target.subresource, self._backend.cluster.clock.timestamp())

    # -- create and update --------------------------------------------------------------------------------------

    async def create(self, target: RequestTarget, request: Request) -> Response:
        """Handle a POST to a collection."""
        served, form, options = target.served, Form(request), write_options(request, "CreateOptions")
        document, warnings = _read(served, request, options)
        _set_namespace(document, target)
        warnings += _deduplicate_owners(document)
        obj = tracked(served, None, document, self._author(target, request))
        with _attach_warnings(warnings):
            stored = await self._backend.ask(self._backend.writing(dry_run=options.dry_run).create, obj)
        return _answered(form, served, 201, stored, warnings + warnings_of(stored))

    async def update(self, target: RequestTarget, request: Request) -> Response:
        """Handle a PUT of an object or its status."""
        served, form, options = target.served, Form(request), write_options(request, "UpdateOptions")
        document, warnings = _read(served, request, options)
        _check_target(document, target)
        warnings += _deduplicate_owners(document)
        author = self._author(target, request)
        with _attach_warnings(warnings):
            stored = await self._change(target, options, lambda current: tracked(served, current, document, author))
        return _answered(form, served, 200, stored, warnings + _of_update(stored, target))

    async def _change(self, target: RequestTarget, options: WriteOptions, change: Callable[[Any], Any]) -> Any:
        """Apply ``change`` to the latest revision and return the stored object."""
        api = self._backend.writing(dry_run=options.dry_run)
        version = None

        def checked(current: Any) -> Any:
            nonlocal version
            version = current.metadata.resource_version
            wanted = change(current)
            api.check_preconditions(wanted, current)
            return wanted

        served, namespace, name, subresource, _ = target
        stored = await self._backend.ask(api.patch, served.model, namespace, name, checked, subresource, None)
        if not ready_to_remove(stored):
            return stored
        # The change completed a deletion: return the object as updated, not as removed.
        return stored.replaced(metadata=stored.metadata.replaced(resource_version=version))

    # -- patch --------------------------------------------------------------------------------------------------

    async def patch(self, target: RequestTarget, request: Request) -> Response:
        """Handle a PATCH of any of the four types."""
        served = target.served
        kind = form_of(request, served.go_type, is_custom=served.resource.is_custom)
        if kind == APPLY_PATCH:
            return await self._apply(target, request)
        form, options = Form(request), _patch_options(request, is_apply=False)
        patch = Patch(request.body, kind)
        author = self._author(target, request)
        warnings: list[str] = []

        def change(current: Any) -> Any:
            document, warnings[:] = patch.applied(served.encode(current), served, options.validation)
            _check_target(document, target)
            warnings.extend(_deduplicate_owners(document, " after mutating admission happens"))
            return tracked(served, current, document, author)

        with _attach_warnings(warnings):
            stored = await self._change(target, options, change)
        return _answered(form, served, 200, stored, warnings + _of_update(stored, target))

    async def _apply(self, target: RequestTarget, request: Request) -> Response:
        """Handle server-side apply, creating the object if necessary."""
        form, options = Form(request), _patch_options(request, is_apply=True)
        served, force = target.served, request.option("force") == "true"
        author = self._author(target, request)
        application = Application(read_configuration(request.body), served, author, force=force)

        def change(current: Any) -> Any:
            document, managers = applied(served, current, application)
            if document is None:
                return managed(current, managers)
            document = application.decoded(document)
            _check_target(document, target)
            return managed(default(served.model_of(document)), managers)

        try:
            stored = await self._change(target, options, change)
        except ApiError as error:
            if not error.is_not_found or target.subresource is not None:
                raise
            stored = await self._backend.ask(self._backend.writing(dry_run=options.dry_run).create, change(None))
            return _answered(form, served, 201, stored, [])
        return _answered(form, served, 200, stored, [])

    # -- delete -------------------------------------------------------------------------------------------------

    async def delete(self, target: RequestTarget, request: Request) -> Response:
        """Handle a DELETE of one object."""
        served, name, form = target.served, target.name, Form(request)
        options, dry_run = delete_options(request)
        api = self._backend.writing(dry_run=dry_run)
        warnings = _orphans(served, options)
        with _attach_warnings(warnings):
            last = await self._backend.ask(api.delete, served.model, target.namespace, name, options)
        resource = served.resource
        if resource.plural in _RETURNED or (last.metadata.deletion_timestamp and not ready_to_remove(last)):
            return _answered(form, served, 200, last, warnings)
        details = errors.object_details(resource.name, name) | {"uid": last.metadata.uid}
        return Response(200, status(200, details=details), warnings=warnings)

    async def delete_many(self, target: RequestTarget, request: Request) -> Response:
        """Delete a collection and return the deleted objects."""
        options, dry_run = delete_options(request)
        api = self._backend.writing(dry_run=dry_run)
        served = target.served
        form, selection = Form(request), selection_of(served.model, target.namespace, request)
        found = await self._reader.page(served, selection, request)
        response = listed(form, served, selection, found)
        for item in found.items:
            try:
                await self._backend.ask(api.delete, served.model, item.metadata.namespace, item.name, options)
            except ApiError as error:
                if not error.is_not_found:
                    raise
        return response


def _read(served: Served, request: Request, options: WriteOptions) -> tuple[dict[str, Any], list[str]]:
    """Decode the request body to (object, warnings)."""
    resource = served.resource
    document, warnings = read_as(request, resource.kind, resource.api_version, served.go_type, options.validation)
    if resource.is_custom:
        document |= {"kind": resource.kind, "apiVersion": resource.api_version}
        document["metadata"] = document.get("metadata") or {}
    return document, warnings


def _answered(form: Form, served: Served, code: int, obj: Any, warnings: list[str]) -> Response:
    return replace(form.response(code, served, [served.encode(obj)], None), warnings=warnings)


def _patch_options(request: Request, *, is_apply: bool) -> WriteOptions:
    violated = FieldErrors()
    if is_apply and not request.option("fieldManager"):
        violated.required("fieldManager", "is required for apply patch")
    if not is_apply and request.option("force") is not None:
        violated.forbidden("force", "may not be specified for non-apply patch")
    if violated:
        raise errors.invalid("PatchOptions.meta.k8s.io", "", violated)
    return write_options(request, "PatchOptions")


def _set_namespace(document: dict[str, Any], target: RequestTarget) -> None:
    """Put the object into the namespace of the path, unless it names another one."""
    metadata = document.setdefault("metadata", {})
    if not target.served.resource.namespaced:
        metadata.pop("namespace", None)
    elif metadata.get("namespace") in (None, "", target.namespace):
        metadata["namespace"] = target.namespace
    else:
        raise bad_request("the namespace of the provided object does not match the namespace sent on the request")


def _check_target(document: dict[str, Any], target: RequestTarget) -> None:
    """Reject an object whose name or namespace differs from the request path."""
    _set_namespace(document, target)
    name = target.name
    given = document["metadata"].get("name")
    if not given:
        why = f"the name of the object ({name} based on URL) was undeterminable: name must be provided"
        raise bad_request(why)
    if given != name:
        raise bad_request(f"the name of the object ({given}) does not match the name on the URL ({name})")


def _deduplicate_owners(document: dict[str, Any], when: str = "") -> list[str]:
    """Remove duplicate owner references and return warnings about them."""
    given = document["metadata"].get("ownerReferences") or []
    kept = [owner for index, owner in enumerate(given) if owner not in given[:index]]
    if len(kept) == len(given):
        return []
    document["metadata"]["ownerReferences"] = kept
    twice = ", ".join(owner.get("uid", "") for index, owner in enumerate(given) if owner in given[:index])
    return [
        f".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, and "
        f"may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: {twice}"
    ]


@contextmanager
def _attach_warnings(warnings: list[str]) -> Iterator[None]:
    """Attach the warnings to any ApiError raised."""
    try:
        yield
    except ApiError as error:
        error.warnings = [*warnings, *error.warnings]
        raise


def _of_update(stored: Any, target: RequestTarget) -> list[str]:
    return warnings_of(stored) if target.subresource is None else []


def _orphans(served: Served, options: DeleteOptions) -> list[str]:
    if served.resource.name != "jobs.batch" or options.propagation is not None:
        return []
    return [
        "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or "
        f"set propagationPolicy={ORPHAN} to suppress this warning"
    ]


# -- reviews -----------------------------------------------------------------------------------------------------------

_ALLOWED = {"allowed": True}
REVIEWS: dict[str, dict[str, Any]] = {
    "SelfSubjectAccessReview": _ALLOWED,
    "LocalSubjectAccessReview": _ALLOWED,
    "SubjectAccessReview": _ALLOWED,
    "SelfSubjectRulesReview": {
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        "incomplete": False,
    },
    "SelfSubjectReview": {
        "userInfo": {"username": "admin", "uid": "admin-uid", "groups": ["system:masters", "system:authenticated"]}
    },
    "TokenReview": {"user": {}, "error": "invalid bearer token"},
}
"""The status of authentication and authorization reviews, by kind. The only user is allowed everything."""


def answer_review(served: Served, request: Request) -> Response:
    """Handle a POST of a review, which is not stored."""
    form, options = Form(request), write_options(request, "CreateOptions")
    resource = served.resource
    question, warnings = _read(served, request, options)
    document = {"kind": resource.kind, "apiVersion": resource.api_version} | question
    reply = encode(document | {"status": REVIEWS[resource.kind]}, served.go_type)
    return replace(form.response(201, served, [reply], None), warnings=warnings)

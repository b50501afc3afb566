"""Resources and discovery documents derived from CustomResourceDefinitions."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from ksched.serve.discovery import ApiResource, Entry, api_group, api_resource

Spec = dict[str, Any]
"""The spec of a CustomResourceDefinition."""

_VERBS = ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"]
_PART_VERBS = ["get", "patch", "update"]
_SCALE = {"group": "autoscaling", "version": "v1", "kind": "Scale"}


def resources(spec: Spec) -> list[ApiResource]:
    """Return one resource per served version, the storage version first."""
    return [
        api_resource(spec["group"], version["name"], _entry(spec, version))._replace(
            printer_columns=tuple(version.get("additionalPrinterColumns") or ()),
            scale=(version.get("subresources") or {}).get("scale"),
        )
        for version in sorted(_served(spec), key=lambda version: not version.get("storage"))
    ]


def groups(specs: Iterable[Spec]) -> list[dict[str, Any]]:
    """Return the definitions' groups in aggregated discovery format, newest version first."""
    found: dict[str, dict[str, list[Entry]]] = {}
    for spec in specs:
        for version in _served(spec):
            found.setdefault(spec["group"], {}).setdefault(version["name"], []).append(_entry(spec, version))
    return [
        api_group(group, {version: versions[version] for version in sorted(versions, key=_version_priority)})
        for group, versions in sorted(found.items())
    ]


def openapi(group: str, version: str, specs: Iterable[Spec]) -> dict[str, Any] | None:
    """Build the parts of a custom group version's OpenAPI document that kubectl reads."""
    paths: dict[str, Any] = {}
    schemas: dict[str, Any] = {}
    for spec in specs:
        for found in _served(spec):
            if (spec["group"], found["name"]) != (group, version):
                continue
            names = spec["names"]
            kind = {"group": group, "version": version, "kind": names["kind"]}
            schema = f"{'.'.join(reversed(group.split('.')))}.{version}.{names['kind']}"
            declared = (found.get("schema") or {}).get("openAPIV3Schema") or {"type": "object"}
            schemas[schema] = declared | {"x-kubernetes-group-version-kind": [kind]}
            namespace = "namespaces/{namespace}/" if spec["scope"] == "Namespaced" else ""
            path = f"/apis/{group}/{version}/{namespace}{names['plural']}"
            paths[path] = {"post": _operation("post", kind, schema)}
            paths[f"{path}/{{name}}"] = {method: _operation(method, kind, schema) for method in ("get", "put", "patch")}
    if not paths:
        return None
    info = {"title": "Kubernetes CRD Swagger", "version": "v0.1.0"}
    return {"openapi": "3.0.0", "info": info, "paths": paths, "components": {"schemas": schemas}}


def _served(spec: Spec) -> list[dict[str, Any]]:
    return [version for version in spec["versions"] if version.get("served")]


def _entry(spec: Spec, version: dict[str, Any]) -> Entry:
    names = spec["names"]
    kind = {"group": spec["group"], "version": version["name"], "kind": names["kind"]}
    entry: Entry = {
        "resource": names["plural"],
        "responseKind": kind,
        "scope": "Namespaced" if spec["scope"] == "Namespaced" else "Cluster",
        "singularResource": names["singular"],
        "verbs": _VERBS,
    }
    entry |= {key: names[key] for key in ("shortNames", "categories") if names.get(key)}
    parts = version.get("subresources") or {}
    described = [
        {"subresource": part, "responseKind": response, "verbs": _PART_VERBS}
        for part, response in (("status", kind), ("scale", _SCALE))
        if parts.get(part) is not None
    ]
    return entry | ({"subresources": described} if described else {})


def _version_priority(version: str) -> tuple[int, int, int, str]:
    """Return the sort key for version priority: v2, v1, v2beta1, v1alpha3, then other names."""
    match = re.fullmatch(r"v(\d+)(?:(alpha|beta)(\d+))?", version)
    if match is None:
        return 3, 0, 0, version
    return {None: 0, "beta": 1, "alpha": 2}[match[2]], -int(match[1]), -int(match[3] or 0), ""


def _operation(method: str, kind: dict[str, str], schema: str) -> dict[str, Any]:
    content = {"application/json": {"schema": {"$ref": f"#/components/schemas/{schema}"}}}
    parameters = [] if method == "get" else [{"name": "fieldValidation", "in": "query", "schema": {"type": "string"}}]
    return {
        "parameters": parameters,
        "responses": {"200": {"description": "OK", "content": content}},
        "x-kubernetes-action": method,
        "x-kubernetes-group-version-kind": kind,
    }

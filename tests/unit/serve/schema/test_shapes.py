"""How values are divided, held against the OpenAPI documents from which kube-apiserver takes it."""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator
from importlib.resources import files
from typing import Any

import pytest

from ksched.serve.schema import type_of
from ksched.serve.schema.shapes import KEYED, LEAF, PARTS, SET, Shape, shape_of

GROUPS = {
    "api_v1": "core/v1",
    "apis_apps_v1": "apps/v1",
    "apis_autoscaling_v2": "autoscaling/v2",
    "apis_batch_v1": "batch/v1",
    "apis_coordination.k8s.io_v1": "coordination/v1",
    "apis_discovery.k8s.io_v1": "discovery/v1",
    "apis_networking.k8s.io_v1": "networking/v1",
    "apis_policy_v1": "policy/v1",
    "apis_rbac.authorization.k8s.io_v1": "rbac/v1",
    "apis_resource.k8s.io_v1": "resource/v1",
    "apis_scheduling.k8s.io_v1": "scheduling/v1",
    "apis_storage.k8s.io_v1": "storage/v1",
}


def schemas(name: str) -> dict[str, Any]:
    packed = files("ksched.serve.discovery").joinpath(f"openapi_v3_{name}.json.gz").read_bytes()
    found: dict[str, Any] = json.loads(gzip.decompress(packed))["components"]["schemas"]
    return found


def described(shape: Shape) -> str:
    return f"{shape.nature} {','.join(shape.keys)}".strip()


def expected(schema: dict[str, Any], documents: dict[str, Any]) -> str:
    """The same from an OpenAPI schema, with its reference followed."""
    reference = schema.get("$ref") or schema.get("allOf", [{}])[0].get("$ref")
    if reference:
        schema = documents[reference.rpartition("/")[2]] | {key: schema[key] for key in schema if key[:2] == "x-"}
    if schema.get("type") == "array":
        strategy = schema.get("x-kubernetes-patch-strategy", "")
        kind = schema.get("x-kubernetes-list-type", "map" if "merge" in strategy else "atomic")
        keys = schema.get("x-kubernetes-list-map-keys") or [schema.get("x-kubernetes-patch-merge-key")]
        return {"atomic": LEAF, "set": SET, "map": f"{KEYED} {','.join(sorted(filter(None, keys)))}"}[kind]
    if schema.get("type") == "object" and schema.get("x-kubernetes-map-type") != "atomic":
        return PARTS
    return LEAF


def compared(shape: Shape, schema: dict[str, Any], documents: dict[str, Any], path: str) -> Iterator[str]:
    for name, member in schema.get("properties", {}).items():
        part = shape.part(name)
        assert part is not None, f"{path}.{name}"
        wanted = expected(member, documents)
        if described(part) != wanted and name not in ("managedFields", "data", "parameters"):
            yield f"{path}.{name}: {described(part)}, OpenAPI {wanted}"


@pytest.mark.parametrize(("document", "package"), GROUPS.items())
def test_every_field_is_divided_as_openapi_says(document: str, package: str) -> None:
    documents = schemas(document)
    wrong = []
    for name, schema in documents.items():
        _, _, key = name.partition("io.k8s.api.")
        if key.startswith(package.replace("/", ".") + "."):
            go_type = type_of(f"{package}.{key.rpartition('.')[2]}")
            wrong += compared(Shape(go_type, PARTS), schema, documents, go_type.name)
            assert shape_of(go_type).nature == expected(schema, documents), name
    assert not wrong


def test_an_object_without_its_key_has_the_default() -> None:
    ports = shape_of(type_of("core/v1.Container")).part("ports")
    assert ports is not None
    assert (ports.keys, ports.defaults) == (("containerPort", "protocol"), {"containerPort": 0, "protocol": "TCP"})

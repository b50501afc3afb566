from __future__ import annotations

import json
from typing import Any

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.serve.discovery import built_in
from ksched.serve.patch.patches import JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH, Patch
from ksched.serve.registry.resources import Served
from ksched.serve.schema import type_of

DEPLOYMENTS = next(resource for resource in built_in() if resource.name == "deployments.apps")
SERVED = Served(DEPLOYMENTS, None, type_of("apps/v1.Deployment"))  # type: ignore[arg-type]
DEPLOYMENT = {"kind": "Deployment", "apiVersion": "apps/v1", "metadata": {"name": "d"}, "spec": {"replicas": 1}}


def patched(patch: Any, form: str, validation: str = "Warn") -> tuple[dict[str, Any], list[str]]:
    body = patch if isinstance(patch, bytes) else json.dumps(patch).encode()
    return Patch(body, form).applied(DEPLOYMENT, SERVED, validation)


@pytest.mark.parametrize(
    ("form", "patch", "message"),
    [
        (JSON_PATCH, {"op": "add"}, "error decoding patch: json: cannot unmarshal object into Go value of type "
         "[]handlers.jsonPatchOp"),
        (MERGE_PATCH, [], "error decoding patch: json: cannot unmarshal array into Go value of type "
         "map[string]interface {}"),
        (STRATEGIC_PATCH, [], "json: cannot unmarshal array into Go value of type map[string]interface {}"),
        (MERGE_PATCH, b"{", "error decoding patch: unexpected end of JSON input"),
        (MERGE_PATCH, b'{"a" 1}', "error decoding patch: invalid character '1' after object key"),
        (MERGE_PATCH, b'{"a": [1 2]}', "error decoding patch: invalid character '2' after array element"),
    ],
)  # fmt: skip
def test_what_is_no_patch_is_a_bad_request(form: str, patch: Any, message: str) -> None:
    with pytest.raises(ApiError) as refused:
        patched(patch, form)
    assert (refused.value.code, refused.value.message) == (400, message)


@pytest.mark.parametrize(
    ("patch", "why"),
    [
        ({"spec": {"replicas": "x"}}, 'map[spec:map[replicas:x]]": unrecognized type: int32'),
        ({"spec": {"paused": 1}}, 'map[spec:map[paused:1]]": unrecognized type: bool'),
        ({"spec": 1}, 'map[spec:1]": cannot restore struct from: int64'),
        ({"metadata": {"name": 5}}, 'map[metadata:map[name:5]]": cannot convert int64 to string'),
    ],
)
def test_a_strategic_patch_with_a_wrong_type_is_invalid(patch: dict[str, Any], why: str) -> None:
    with pytest.raises(ApiError) as refused:
        patched(patch, STRATEGIC_PATCH)
    assert (refused.value.code, refused.value.message) == (422, f' "" is invalid: patch: Invalid value: "{why}')


def test_a_merge_patch_with_a_wrong_type_shows_the_object() -> None:
    with pytest.raises(ApiError) as refused:
        patched({"spec": {"replicas": "x"}}, MERGE_PATCH)
    assert refused.value.message.startswith(' "" is invalid: patch: Invalid value: "{\\"kind\\":\\"Deployment\\"')
    assert refused.value.message.endswith("Go struct field DeploymentSpec.spec.replicas of type int32")


def test_unknown_fields_are_warned_of_ignored_or_refused() -> None:
    patch = {"spec": {"x": 1}}
    expected = {**DEPLOYMENT}
    assert patched(patch, MERGE_PATCH) == (expected, ['unknown field "spec.x"'])
    assert patched(patch, STRATEGIC_PATCH, "Ignore") == (expected, [])
    with pytest.raises(ApiError, match=r'strict decoding error: unknown field "spec\.x"'):
        patched(patch, MERGE_PATCH, "Strict")
    twice = b'{"spec": {"replicas": 1, "replicas": 1}}'
    assert patched(twice, MERGE_PATCH) == (expected, ['duplicate field "spec.replicas"'])


def test_a_merge_patch_drops_the_nulls_of_what_is_new() -> None:
    merged = Patch(b'{"a": {"b": null, "l": [{"x": null}, null]}}', MERGE_PATCH).apply({}, type_of("any"))
    assert merged == {"a": {"l": [{}, None]}}

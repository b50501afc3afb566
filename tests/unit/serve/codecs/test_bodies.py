"""Bodies that cannot be read, and bodies of another type than the resource's."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.serve.codecs.bodies import decode_as, read_body
from ksched.serve.codecs.decoding import parse_json
from ksched.serve.messages import Request
from ksched.serve.schema import type_of

CONFIG_MAP = type_of("core/v1.ConfigMap")


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"", "couldn't get version/kind; json parse error: unexpected end of JSON input (<empty>)"),
        (b"5", "json: cannot unmarshal number into Go value of type struct"),
        (b'{"kind":5}', 'json: cannot unmarshal number into Go struct field .kind of type string ({"kind":5})'),
        (b'{"apiVersion":"a/b/c"}', 'unexpected GroupVersion string: a/b/c ({"apiVersion":"a/b/c"})'),
        (b'{"metadata":{"name":"a","labels":{}}', 'unexpected end of JSON input ({"metadata":{"name":"a","label ...)'),
        (b'{"a":1}}', "invalid character '}' after top-level value"),
    ],
)
def test_unreadable(body: bytes, message: str) -> None:
    with pytest.raises(ApiError) as caught:
        read_body(Request("POST", "/", body=body), "ConfigMap")
    assert message in caught.value.message


def _yaml(body: bytes) -> dict[str, Any]:
    return read_body(Request("POST", "/", headers={"content-type": "application/yaml"}, body=body), "ConfigMap")


def test_yaml() -> None:
    assert _yaml(b"data: {since: 2025-01-01, flag: on, mode: 010}") == {
        "data": {"since": "2025-01-01", "flag": True, "mode": 8}
    }
    with pytest.raises(ApiError) as caught:
        _yaml(b"kind: ConfigMap\ndata: a: b\n")
    assert "yaml: line 2: mapping values are not allowed in this context (6b69" in caught.value.message


@pytest.mark.parametrize("body", [b"[" * 100_000, b'{"a":' * 100_000])
def test_a_body_nested_without_end(body: bytes) -> None:
    with pytest.raises(ApiError, match="unrecognized"):
        read_body(Request("POST", "/", body=body), "ConfigMap")


def test_null_is_an_empty_object() -> None:
    assert read_body(Request("POST", "/", body=b"null"), "ConfigMap") == {}


@pytest.mark.parametrize(
    ("kind", "api_version", "message"),
    [
        ("Deployment", "apps/v1", "converting (v1.Deployment) to (core.ConfigMap): unknown conversion"),
        ("Gadget", "v1", 'Gadget in version "v1" cannot be handled as a ConfigMap: no kind "Gadget" is registered'),
        ("ConfigMap", "v2", 'no kind "ConfigMap" is registered for version "v2" in scheme'),
    ],
)
def test_another_type(kind: str, api_version: str, message: str) -> None:
    with pytest.raises(ApiError) as caught:
        decode_as({"kind": kind, "apiVersion": api_version}, "ConfigMap", "v1", CONFIG_MAP, "Warn")
    assert message in caught.value.message


def test_another_version_of_the_same_kind() -> None:
    document = {"kind": "HorizontalPodAutoscaler", "apiVersion": "autoscaling/v1"}
    autoscaler = type_of("autoscaling/v2.HorizontalPodAutoscaler")
    with pytest.raises(ApiError, match="does not match the expected API version"):
        decode_as(document, "HorizontalPodAutoscaler", "autoscaling/v2", autoscaler, "Warn")


def test_only_the_metadata_of_a_custom_resource_has_a_type() -> None:
    gadget = type_of("example.com/v1.Gadget")
    document = {
        "kind": "Gadget",
        "apiVersion": "example.com/v1",
        "metadata": {"name": "g", "x": 1},
        "spec": {"a": None},
    }
    decoded, warnings = decode_as(document, "Gadget", "example.com/v1", gadget, "Warn")
    assert (decoded["metadata"], decoded["spec"]) == ({"name": "g"}, {"a": None})
    assert warnings == ['unknown field "metadata.x"']
    with pytest.raises(ApiError, match="labels"):
        decode_as({"metadata": {"labels": {"a": 1}}}, "Gadget", "example.com/v1", gadget, "Warn")


@pytest.mark.parametrize(
    ("body", "value"),
    [
        (rb'"a\ud800b"', "a\ufffdb"),
        (rb'"\ude00\ud83d\ude00"', "\ufffd\U0001f600"),
        (rb'"\\ud800 \u00e9"', "\\ud800 \u00e9"),
        (b'"a\xff"', "a\ufffd"),
    ],
)
def test_what_is_no_character_is_replaced(body: bytes, value: str) -> None:
    assert parse_json(body) == value

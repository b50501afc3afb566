"""Field selectors: what each kind can be selected by, and what upstream says of the rest."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.selection import Selection
from ksched.objects import KINDS, default, parse

UNKNOWN = '"spec.x" is not a known field selector: only "metadata.name", "metadata.namespace"'


def pod(name: str, **spec: Any) -> Any:
    containers = [{"name": "c", "image": "i"}]
    return default(parse({"kind": "Pod", "metadata": {"name": name}, "spec": {"containers": containers, **spec}}))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("metadata.name=a", ["a"]),
        ("metadata.name!=a", ["b"]),
        ("spec.nodeName=", ["a"]),
        ("spec.nodeName==n,metadata.namespace=default", ["b"]),
        ("spec.nodeName=n,metadata.name=a", []),
        (r"metadata.name=a\,b", []),
    ],
)
def test_what_is_selected(text: str, expected: list[str]) -> None:
    selection = Selection(KINDS["Pod"], field_selector=text)
    pods = [pod("a"), pod("b", nodeName="n")]
    assert [found.name for found in pods if selection.matches(found)] == expected


@pytest.mark.parametrize(
    ("kind", "text", "message"),
    [
        ("Pod", "spec.x=1", "field label not supported: spec.x"),
        ("Job", "spec.x=1", 'field label "spec.x" not supported for Job'),
        ("Lease", "spec.x=1", UNKNOWN),
        ("Node", "metadata.namespace=a", "field label not supported: metadata.namespace"),
        ("Pod", "metadata.name", "invalid selector: 'metadata.name'; can't understand 'metadata.name'"),
        ("Pod", r"metadata.name=\a", r"invalid field selector: invalid escape sequence: \a"),
        ("Pod", "metadata.name=a=b", "invalid field selector: unescaped character in value: 61"),
    ],
)
def test_what_is_refused(kind: str, text: str, message: str) -> None:
    with pytest.raises(ApiError) as refused:
        Selection(KINDS[kind], field_selector=text)
    assert (refused.value.code, refused.value.message) == (400, message)

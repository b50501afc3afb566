from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.serve.patch.strategic_merge import merge
from ksched.serve.schema import type_of

POD_SPEC = type_of("core/v1.PodSpec")
META = type_of("meta/v1.ObjectMeta")
SPEC = {
    "containers": [{"name": "a", "args": ["1"], "env": [{"name": "X", "value": "1"}]}, {"name": "b"}],
    "nodeSelector": {"disk": "ssd", "zone": "a"},
    "tolerations": [{"key": "k"}],
    "volumes": [{"name": "v", "emptyDir": {}}],
}


def names(spec: dict[str, Any]) -> list[str]:
    return [container["name"] for container in spec["containers"]]


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        ({"containers": [{"name": "new"}]}, ["new", "a", "b"]),
        ({"containers": [{"name": "a", "$patch": "delete"}]}, ["b"]),
        ({"containers": [{"$patch": "replace"}, {"name": "only"}]}, ["only"]),
        (
            {"containers": [{"name": "c"}], "$setElementOrder/containers": [{"name": "b"}, {"name": "c"}]},
            ["a", "b", "c"],
        ),
        ({"$setElementOrder/containers": [{"name": "b"}, {"name": "a"}]}, ["b", "a"]),
        ({"containers": None}, None),
    ],
)
def test_containers_are_merged_by_name(patch: dict[str, Any], expected: list[str] | None) -> None:
    merged = merge(SPEC, patch, POD_SPEC)
    assert expected == (names(merged) if "containers" in merged else None)


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        ({"nodeSelector": {"zone": None, "x": "y"}}, {"disk": "ssd", "x": "y"}),
        ({"nodeSelector": {"$patch": "replace", "x": "y"}}, {"x": "y"}),
        ({"tolerations": [{"key": "z"}]}, [{"key": "z"}]),
        ({"volumes": [{"name": "v", "$retainKeys": ["name", "hostPath"], "hostPath": {"path": "/"}}]},
         [{"name": "v", "hostPath": {"path": "/"}}]),
        ({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]},
         [{"name": "v", "emptyDir": {}, "hostPath": {"path": "/"}}]),
        ({"affinity": {"nodeAffinity": None, "podAffinity": {}}}, {"podAffinity": {}}),
        ({"affinity": {"$patch": "delete"}}, None),
    ],
)  # fmt: skip
def test_a_field_is_merged_as_its_tags_say(patch: dict[str, Any], expected: Any) -> None:
    before = repr(SPEC)
    assert merge(SPEC, patch, POD_SPEC).get(next(iter(patch))) == expected
    assert repr(SPEC) == before


def test_plain_values_are_united_and_taken_out() -> None:
    meta = {"finalizers": ["a", "b"]}
    assert merge(meta, {"finalizers": ["c", "b"]}, META) == {"finalizers": ["c", "a", "b"]}
    assert merge(meta, {"$deleteFromPrimitiveList/finalizers": ["a", "x"]}, META) == {"finalizers": ["b"]}


@pytest.mark.parametrize(
    ("patch", "code", "message"),
    [
        ({"containers": [{"image": "i", "tty": True}]}, 500,
         "map: map[image:i tty:true] does not contain declared merge key: name"),
        ({"$patch": "bogus"}, 500, "unknown patch type: bogus in map: map[$patch:bogus]"),
        ({"$retainKeys": ["x"], "hostname": "h"}, 400, "invalid patch format of retainKeys"),
        ({"containers": ["a"]}, 500, "list element types are not identical"),
        ({"$setElementOrder/containers": "a"}, 500, "expected a []interface {}, but received a string"),
    ],
)  # fmt: skip
def test_a_patch_that_makes_no_sense_is_refused(patch: dict[str, Any], code: int, message: str) -> None:
    with pytest.raises(ApiError) as refused:
        merge(SPEC, patch, POD_SPEC)
    assert refused.value.code == code
    assert message in refused.value.message

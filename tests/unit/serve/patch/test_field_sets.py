from __future__ import annotations

from ksched.serve.patch.field_sets import (
    difference,
    intersection,
    matching,
    ordered,
    paths,
    shown,
    union,
    without_trees,
)

ONE = {"f:a": {}, "f:b": {".": {}, "f:x": {}, "f:y": {}}}


def test_members_and_what_is_below_them_are_apart() -> None:
    assert union(ONE, {"f:b": {"f:z": {}}}) == {"f:a": {}, "f:b": {".": {}, "f:x": {}, "f:y": {}, "f:z": {}}}
    assert union({"f:b": {}}, {"f:b": {"f:z": {}}}) == {"f:b": {".": {}, "f:z": {}}}
    assert difference(ONE, {"f:b": {}}) == {"f:a": {}, "f:b": {"f:x": {}, "f:y": {}}}
    assert difference(ONE, {"f:a": {}, "f:b": {"f:x": {}, "f:y": {}}}) == {"f:b": {}}
    assert difference(ONE, ONE) == {}
    assert intersection(ONE, {"f:b": {"f:x": {}, "f:q": {}}}) == {"f:b": {"f:x": {}}}
    assert intersection(ONE, {"f:b": {}}) == {"f:b": {}}
    assert without_trees(ONE, {"f:b": {}}) == {"f:a": {}}
    assert without_trees(ONE, {"f:b": {"f:x": {}, "f:y": {}}}) == {"f:a": {}, "f:b": {}}
    assert union(ONE, {}) == difference(ONE, {}) == union({}, ONE) == ONE
    assert intersection(ONE, {}) == difference({}, ONE) == {}


def test_a_pattern_keeps_what_lies_below_it() -> None:
    fields = {"f:spec": {"f:containers": {'k:{"name":"a"}': {"f:image": {}, "f:resources": {"f:limits": {}}}}}}
    pattern = {"f:spec": {"f:containers": {"*": {"f:resources": {}}}}}
    kept = {"f:spec": {"f:containers": {'k:{"name":"a"}': {"f:resources": {"f:limits": {}}}}}}
    assert matching(fields, pattern) == kept
    assert matching({"f:status": {}}, pattern) == {}
    added = {"f:spec": {"f:containers": {'k:{"name":"a"}': {".": {}, "f:image": {}}}}}
    assert matching(added, pattern) == {"f:spec": {"f:containers": {'k:{"name":"a"}': {}}}}


def test_steps_are_in_the_order_of_their_values() -> None:
    ports = {'k:{"port":8080}': {}, 'k:{"port":81}': {}, "f:z": {}, ".": {}}
    assert list(ordered(ports)) == [".", "f:z", 'k:{"port":81}', 'k:{"port":8080}']


def test_paths_are_shown_as_in_errors() -> None:
    fields = {"f:spec": {"f:ports": {'k:{"port":80,"protocol":"TCP"}': {"f:name": {}}}, "f:x": {".": {}, 'v:"a"': {}}}}
    assert [shown(path) for path in paths(fields)] == [
        ".spec.x",
        '.spec.ports[port=80,protocol="TCP"].name',
        '.spec.x[="a"]',
    ]

from __future__ import annotations

from typing import Any

import pytest

from ksched.serve.codecs.encoding import encode
from ksched.serve.patch.managed_fields import Entries, Manager, Owned, after_scaling, after_update, known, read, write
from ksched.serve.patch.typed_values import compare
from ksched.serve.schema import type_of
from ksched.serve.schema.shapes import shape_of

SERVICE = type_of("core/v1.Service")


def service(**spec: Any) -> dict[str, Any]:
    return encode({"metadata": {"name": "s", "labels": {"a": "b"}}, "spec": spec}, SERVICE)


def changes(before: dict[str, Any], after: dict[str, Any]) -> Any:
    return compare(before, after, shape_of(SERVICE))


def updater(name: str) -> Manager:
    return Manager(name, "Update", "v1", "")


PORT = 'k:{"port":80,"protocol":"TCP"}'


def test_who_creates_an_object_owns_what_it_says() -> None:
    after = service(selector={"app": "a"}, ports=[{"port": 80}])
    managers = after_update({}, updater("m"), "v1", "2026-01-01T00:00:00Z", changes(encode({}, SERVICE), after))
    entries = write(managers)
    assert entries is not None
    assert entries[0]["fieldsV1"] == {
        "f:metadata": {"f:labels": {".": {}, "f:a": {}}},
        "f:spec": {"f:ports": {".": {}, PORT: {".": {}, "f:port": {}, "f:targetPort": {}}}, "f:selector": {}},
    }
    assert read(entries) == managers


def test_a_field_goes_to_who_changes_it_and_leaves_with_its_removal() -> None:
    first, second = service(type="A", externalName="x"), service(type="B")
    managers = after_update({}, updater("m"), "v1", "1", changes(service(), first))
    managers = after_update(managers, updater("n"), "v1", "2", changes(first, second))
    assert {who.name: owned.fields for who, owned in managers.items()} == {"n": {"f:spec": {"f:type": {}}}}
    again = after_update(managers, updater("m"), "v1", "3", changes(second, second))
    assert again == managers


def test_only_ten_managers_that_update_are_kept() -> None:
    managers = {}
    before = service()
    for number in range(12):
        after = service(selector={}, externalIPs=[str(index) for index in range(number + 1)])
        after["metadata"]["labels"] = {str(index): "" for index in range(number + 1)}
        managers = after_update(managers, updater(f"m{number}"), "v1", f"{number:02}", changes(before, after))
        before = after
    assert [who.name for who in managers].count("ancient-changes") == 1
    assert len(managers) == 10


def test_entries_are_equal_when_only_times_differ() -> None:
    entry = {"manager": "m", "operation": "Update", "time": "1"}
    assert Entries([entry]) == [entry | {"time": "2"}]
    assert Entries([entry]) != [entry | {"manager": "n"}]


GIVEN = {"manager": "g", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": {"f:a": {}}}


@pytest.mark.parametrize(
    ("given", "expected"),
    [(None, ["live"]), ([GIVEN], ["g"]), ([], []), ([{}], []), ([GIVEN | {"operation": "x"}], ["live"])],
)
def test_a_client_may_send_managers(given: list[dict[str, Any]] | None, expected: list[str]) -> None:
    assert [who.name for who in known([GIVEN | {"manager": "live"}], given)] == expected


REPLICAS = {"f:spec": {"f:replicas": {}}}


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (1, 2, {"m": {"f:spec": {"f:x": {}}}, "scaler": REPLICAS}),
        (1, 0, {"m": {"f:spec": {"f:x": {}}}}),
    ],
)
def test_replicas_belong_to_who_scales(before: int, after: int, expected: dict[str, Any]) -> None:
    managers = {updater("m"): Owned({"f:spec": {"f:replicas": {}, "f:x": {}}}, "v1", "1")}
    found = after_scaling(managers, "scaler", "v1", before, after)
    assert {who.name: owned.fields for who, owned in found.items()} == expected
    unowned = {updater("m"): Owned({"f:spec": {"f:x": {}}}, "v1", "1")}
    assert after_scaling(unowned, "scaler", "v1", before, after) == unowned

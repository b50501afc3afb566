from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.serve.codecs.encoding import encode
from ksched.serve.discovery import built_in
from ksched.serve.patch.apply import Application, read_configuration
from ksched.serve.patch.managed_fields import Author, Manager, Managers, after_update
from ksched.serve.patch.typed_values import compare
from ksched.serve.registry.resources import Served
from ksched.serve.schema import type_of
from ksched.serve.schema.shapes import shape_of

SERVICE = type_of("core/v1.Service")
SERVED = Served(next(resource for resource in built_in() if resource.name == "services"), None, SERVICE)  # type: ignore[arg-type]
NOTHING = encode({}, SERVICE)
PORTS = [{"port": 80, "name": "a"}, {"port": 81, "name": "b"}]


def config(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": spec}


class Store:
    """One service to which configurations are applied."""

    def __init__(self) -> None:
        self.live = NOTHING
        self.managers: Managers = {}

    def apply(self, manager: str, spec: dict[str, Any], *, force: bool = False) -> dict[str, Any]:
        application = Application(config(**spec), SERVED, Author(manager, None, "now"), force=force)
        exists = self.live is not NOTHING
        document, self.managers = application.apply(self.live, self.managers, NOTHING if exists else None)
        if document is not None:
            self.live = encode(document, SERVICE)
        found: dict[str, Any] = self.live["spec"]
        return found

    def update(self, manager: str, **spec: Any) -> None:
        after = self.live | {"spec": self.live["spec"] | spec}
        changes = compare(self.live, after, shape_of(SERVICE))
        self.managers = after_update(self.managers, Manager(manager, "Update", "v1", ""), "v1", "now", changes)
        self.live = after


def test_what_is_given_up_goes_unless_somebody_else_owns_it() -> None:
    store = Store()
    store.apply("m", {"ports": PORTS, "externalName": "x", "sessionAffinity": "None"})
    store.apply("n", {"externalName": "x"})
    left = store.apply("m", {"ports": PORTS[1:]})
    assert (left["ports"], left["externalName"], left.get("sessionAffinity")) == (encode_ports(PORTS[1:]), "x", None)


def encode_ports(ports: list[dict[str, Any]]) -> Any:
    return encode({"ports": ports}, type_of("core/v1.ServiceSpec"))["ports"]


def test_a_field_with_another_value_is_a_conflict_unless_forced() -> None:
    store = Store()
    store.apply("m", {"externalName": "x"})
    store.update("hand", sessionAffinity="None")
    with pytest.raises(ApiError, match='Apply failed with 1 conflict: conflict with "m": \\.spec\\.externalName'):
        store.apply("n", {"externalName": "y"})
    with pytest.raises(ApiError) as refused:
        store.apply("n", {"externalName": "y", "sessionAffinity": "ClientIP"})
    assert refused.value.message == (
        'Apply failed with 2 conflicts: conflicts with "hand" using v1:\n- .spec.sessionAffinity\n'
        'conflicts with "m":\n- .spec.externalName'
    )
    assert store.apply("n", {"externalName": "y"}, force=True)["externalName"] == "y"
    assert [who.name for who in store.managers if who.operation == "Apply"] == ["n"]


def test_applying_what_is_there_shares_it() -> None:
    store = Store()
    store.apply("m", {"externalName": "x"})
    before = store.live
    store.apply("n", {"externalName": "x"})
    assert store.live is before
    assert [who.name for who in store.managers] == ["m", "n"]


def test_an_object_without_managers_belongs_to_one_of_its_own() -> None:
    store = Store()
    store.live = encode({"spec": {"externalName": "x"}}, SERVICE)
    with pytest.raises(ApiError, match='conflict with "before-first-apply" using v1: \\.spec\\.externalName'):
        store.apply("m", {"externalName": "y"})


def test_kubectl_takes_over_what_it_applied_itself() -> None:
    store = Store()
    last = '{"apiVersion":"v1","kind":"Service","metadata":{"name":"s"},"spec":{"externalName":"x"}}'
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": last}
    store.live = encode({"metadata": {"name": "s", "annotations": annotations}, "spec": {"externalName": "x"}}, SERVICE)
    assert store.apply("kubectl", {"externalName": "y"})["externalName"] == "y"
    kept = store.live["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"]
    assert kept == last.replace('"x"', '"y"') + "\n"


def test_entries_that_are_only_live_keep_their_place() -> None:
    store = Store()
    store.apply("m", {"ports": [{"port": port} for port in (1, 2, 3)]})
    ports = store.apply("n", {"ports": [{"port": port} for port in (3, 4, 1)]})["ports"]
    assert [port["port"] for port in ports] == [2, 3, 4, 1]


@pytest.mark.parametrize(
    ("given", "code", "message"),
    [
        ({"data": {}}, 400, "invalid object type: /, Kind="),
        ({"apiVersion": "apps/v1", "kind": "Deployment"}, 400, "invalid object type: apps/v1, Kind=Deployment"),
        (config() | {"metadata": {"managedFields": []}}, 400, "metadata.managedFields must be nil"),
        (config(x=1), 500, ".spec.x: field not declared in schema"),
        (config(type=1), 500, ".spec.type: expected string, got &value.valueUnstructured{Value:1}"),
        (config(ports=[{"port": "x"}]), 500,
         '.spec.ports[port="x",protocol="TCP"].port: expected numeric (int or float), got string'),
        (config(ports=[{"port": 1}, {"port": 1, "protocol": "TCP"}]), 500,
         '.spec.ports: duplicate entries for key [port=1,protocol="TCP"]'),
    ],
)  # fmt: skip
def test_a_configuration_of_something_else_is_refused(given: dict[str, Any], code: int, message: str) -> None:
    with pytest.raises(ApiError) as refused:
        Application(given, SERVED, Author("m", None, "now"), force=False)
    described = "failed to create typed patch object (/s; /v1, Kind=Service): " if code == 500 else ""
    assert (refused.value.code, refused.value.message) == (code, described + message)


def test_a_configuration_is_yaml_or_json() -> None:
    assert read_configuration(b'{"a": 1}') == read_configuration(b"a: 1\n") == {"a": 1}
    with pytest.raises(ApiError, match="cannot unmarshal array into Go value"):
        read_configuration(b"[1]")
    with pytest.raises(ApiError, match="error decoding YAML"):
        read_configuration(b"a: [")

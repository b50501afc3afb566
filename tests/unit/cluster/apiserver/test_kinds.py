"""A kind that is declared once, beside its model, is served, collected and refused by its own rules."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.objects import KINDS, ControllerRevision, StatefulSet, parse
from ksched.objects.kinds import DECLARED
from tests.unit.cluster.harness import Answers, cluster, pod_spec


def do(made: Any, method: str, *args: Any, **options: Any) -> Answers:
    answers = Answers()
    getattr(made.client, method)(*args, then=answers, **options)
    made.run(made.kernel.now)
    return answers


def revision(**fields: Any) -> Any:
    body = {"metadata": {"name": "web-1"}, "data": {"spec": {"replicas": 1}}, "revision": 1} | fields
    return parse({"apiVersion": "apps/v1", "kind": "ControllerRevision"} | body)


def stateful_set() -> Any:
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod_spec(restartPolicy="Always")}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template, "serviceName": "web"}
    return parse({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "web"}, "spec": spec})


@pytest.fixture
def empty() -> Any:
    return cluster(scheduler=None, nodes=0)


def test_a_controller_revision_is_stored_and_listed(empty: Any) -> None:
    do(empty, "create", revision())
    (listed,) = do(empty, "list", ControllerRevision).result.items
    assert (listed.key, listed.revision, listed.data) == ("default/web-1", 1, {"spec": {"replicas": 1}})
    assert listed.metadata.generation is None


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"data": None}, "data: Required value: data is mandatory"),
        ({"revision": -1}, "revision: Invalid value: -1: must be greater than or equal to 0"),
    ],
    ids=["no data", "a negative revision"],
)
def test_a_controller_revision_is_held_to_its_rules(empty: Any, fields: Any, why: str) -> None:
    error = do(empty, "create", revision(**fields)).error
    assert error.code == 422
    assert error.message.endswith(why)


def test_the_data_of_a_controller_revision_cannot_change_but_its_number_can(empty: Any) -> None:
    stored = do(empty, "create", revision()).result
    refused = do(empty, "update", stored.replaced(data={"spec": {"replicas": 2}})).error
    message = (
        'ControllerRevision.apps "web-1" is invalid: data: Invalid value: {"spec":{"replicas":2}}: field is immutable'
    )
    assert (refused.code, refused.message) == (422, message)
    assert do(empty, "update", stored.replaced(revision=3)).result.revision == 3


def test_a_controller_revision_goes_with_the_set_that_owns_it(empty: Any) -> None:
    owner = do(empty, "create", stateful_set()).result
    reference = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": owner.metadata.uid}
    do(empty, "create", revision(metadata={"name": "web-1", "ownerReferences": [reference]}))
    do(empty, "create", revision(metadata={"name": "stays"}))
    empty.client.delete(StatefulSet, "default", "web")
    empty.run()
    assert [left.name for left in do(empty, "list", ControllerRevision).result.items] == ["stays"]


def test_the_provisioner_of_a_storage_class_cannot_change(empty: Any) -> None:
    made = parse({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "s"}})
    stored = do(empty, "create", made.replaced(provisioner="a")).result
    error = do(empty, "update", stored.replaced(provisioner="b")).error
    assert "field is immutable" in error.message


def test_a_subresource_that_a_kind_lacks_is_404(empty: Any) -> None:
    do(empty, "create", revision())
    for call in (("update_status", revision()), ("scale", ControllerRevision, "default", "web-1", 2)):
        assert do(empty, *call).error.code == 404


@pytest.mark.parametrize("name", sorted(KINDS))
def test_what_a_declaration_names_exists(name: str) -> None:
    kind = DECLARED[KINDS[name]]
    obj = kind.model()
    for attribute in (*kind.immutable, *kind.generation):
        value = obj
        for part in attribute.split("."):
            value = getattr(value, part)
    assert ("status" in kind.model.model_fields) == ("status" in kind.subresources) or not kind.stored
    assert kind.index_field is None or kind.index_field in kind.fields
    for getter in kind.fields.values():
        assert getter(obj) is None or isinstance(getter(obj), str)

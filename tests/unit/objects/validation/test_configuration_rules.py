"""What the api-server refuses in ConfigMaps, Secrets, service accounts, events and endpoints."""

import base64

import pytest

from ksched.objects.kinds import default, violations
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.unsimulated import UNSIMULATED

KINDS = {kind.name: kind for kind in UNSIMULATED}


def made(kind: str, **fields) -> KubeObject:
    metadata = {"name": "x", "namespace": "default"} | fields.pop("metadata", {})
    return default(KINDS[kind].model.model_validate({"metadata": metadata, **fields}))


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


RULES = [
    (
        "ConfigMap",
        {"data": {"a": "1"}, "binaryData": {"a": encoded("1")}},
        'data[a]: Invalid value: "a": duplicate of key present in binaryData',
    ),
    ("ConfigMap", {"data": {"..": "1"}}, "data[..]: Invalid value: \"..\": must not be '..'"),
    ("ConfigMap", {"data": {"a": "1" * (1 << 20 | 1)}}, ": Too long: may not be more than 1048576 bytes"),
    ("Secret", {"type": "kubernetes.io/tls", "data": {"tls.crt": ""}}, "data[tls.key]: Required value"),
    ("Secret", {"type": "kubernetes.io/ssh-auth"}, "data[ssh-privatekey]: Required value"),
    (
        "Secret",
        {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": "no"}},
        'data[.dockerconfigjson]: Invalid value: "<secret contents redacted>": '
        "invalid character 'o' in literal null (expecting 'u')",
    ),
    (
        "Event",
        {"involvedObject": {"namespace": "other"}},
        'involvedObject.namespace: Invalid value: "other": does not match event.namespace',
    ),
    (
        "Endpoints",
        {"subsets": [{"addresses": [{"ip": "127.0.0.1"}], "ports": [{"port": 1}]}]},
        'subsets[0].addresses[0].ip: Invalid value: "127.0.0.1": may not be in the loopback range '
        "(127.0.0.0/8, ::1/128)",
    ),
    (
        "Endpoints",
        {"subsets": [{"ports": [{"port": 1}]}]},
        "subsets[0]: Required value: must specify `addresses` or `notReadyAddresses`",
    ),
    (
        "RuntimeClass",
        {"handler": "A"},
        'handler: Invalid value: "A": a lowercase RFC 1123 label must consist of lower case alphanumeric characters',
    ),
]


@pytest.mark.parametrize(("kind", "fields", "message"), RULES)
def test_rules(kind, fields, message):
    assert any(found.startswith(message) for found in violations(made(kind, **fields)).messages)


def test_texts_of_a_secret_are_stored_as_data():
    secret = made("Secret", data={"a": encoded("1")}, stringData={"b": "2"})
    assert (secret.data, secret.string_data, secret.type) == ({"a": encoded("1"), "b": encoded("2")}, {}, "Opaque")


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
def test_what_is_sealed_stays(kind):
    sealed = made(kind, immutable=True, data={"a": encoded("1")})
    opened = made(kind, data={"a": encoded("2")})
    why = "Forbidden: field is immutable when `immutable` is set"
    assert violations(opened, sealed).messages == (f"immutable: {why}", f"data: {why}")
    assert not violations(sealed, opened)


def test_an_account_keeps_only_the_names_of_its_secrets():
    account = made("ServiceAccount", secrets=[{"name": "s", "namespace": "other"}])
    prepared = KINDS["ServiceAccount"].prepare(account)
    assert [secret.to_dict() for secret in prepared.secrets] == [{"name": "s"}]


def test_a_limit_range_is_named_where_it_has_no_name():
    limit_range = made("LimitRange", metadata={"name": None, "uid": "u"})
    assert KINDS["LimitRange"].prepare(limit_range).name == "u"

"""What the api-server refuses in nodes, namespaces, quotas, limits, priorities, leases and slices of endpoints."""

import pytest

from ksched.objects import KINDS
from ksched.objects.core.limits import OF_ADMISSION
from ksched.objects.kinds import DECLARED, default, violations
from ksched.objects.unsimulated import UNSIMULATED  # noqa: F401 - declares the kinds of limits
from ksched.objects.validation.field_errors import FieldErrors

MODELS = KINDS | {model.KIND: model for model in OF_ADMISSION}


def made(kind, **fields):
    metadata = {"name": "x"} | fields.pop("metadata", {})
    return default(MODELS[kind].model_validate({"metadata": metadata, **fields}))


RULES = [
    (
        "Node",
        {"spec": {"podCIDRs": ["10.0.0.0/24", "10.0.1.0/24"]}},
        'spec.podCIDRs: Invalid value: ["10.0.0.0/24","10.0.1.0/24"]: may specify no more than one CIDR for each IP '
        "family",
    ),
    (
        "Node",
        {"spec": {"taints": [{"key": "a", "effect": "Never"}]}},
        'metadata.taints[0].effect: Unsupported value: "Never": supported values: "NoSchedule", "PreferNoSchedule", '
        '"NoExecute"',
    ),
    (
        "Namespace",
        {"spec": {"finalizers": ["mine"]}},
        'spec.finalizers: Invalid value: "mine": name is neither a standard finalizer name nor is it fully qualified',
    ),
    (
        "ResourceQuota",
        {"spec": {"hard": {"pods": "1500m"}}},
        'spec.hard[pods]: Invalid value: "1500m": must be an integer',
    ),
    (
        "ResourceQuota",
        {"spec": {"scopes": ["BestEffort", "NotBestEffort"]}},
        'spec.scopes: Invalid value: ["BestEffort","NotBestEffort"]: conflicting scopes',
    ),
    (
        "LimitRange",
        {"spec": {"limits": [{"type": "Pod", "default": {"cpu": "1"}}]}},
        "spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'",
    ),
    (
        "LimitRange",
        {"spec": {"limits": [{"type": "Container", "min": {"cpu": "2"}, "max": {"cpu": "1"}}]}},
        'spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
    ),
    (
        "PriorityClass",
        {"metadata": {"name": "system-mine"}, "value": 1},
        "metadata.name: Forbidden: priority class names with 'system-' prefix are reserved for system use only. "
        "error: system-mine is not a known system priority class",
    ),
    (
        "Lease",
        {"spec": {"leaseDurationSeconds": 0}},
        "spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0",
    ),
    (
        "EndpointSlice",
        {"addressType": "IPv4", "endpoints": [{"addresses": ["2001:db8::1"]}]},
        'endpoints[0].addresses: Invalid value: "2001:db8::1": must be an IPv4 address',
    ),
    (
        "EndpointSlice",
        {"addressType": "FQDN", "endpoints": [{"addresses": ["local"]}]},
        'endpoints[0].addresses[0]: Invalid value: "local": should be a domain with at least two segments separated '
        "by dots",
    ),
]


@pytest.mark.parametrize(("kind", "fields", "message"), RULES)
def test_rules(kind, fields, message):
    assert message in violations(made(kind, **fields)).messages


CHANGES = [
    (
        "Node",
        {"spec": {"providerID": "a"}},
        {"spec": {"providerID": "b"}},
        'spec.providerID: Forbidden: node updates may not change providerID except from "" to valid',
    ),
    ("PriorityClass", {"value": 1}, {"value": 2}, "value: Forbidden: may not be changed in an update."),
    (
        "ResourceQuota",
        {"spec": {"scopes": ["BestEffort"]}},
        {},
        "spec.scopes: Invalid value: null: field is immutable",
    ),
    (
        "EndpointSlice",
        {"addressType": "IPv4"},
        {"addressType": "IPv6"},
        'addressType: Invalid value: "IPv6": field is immutable',
    ),
]


@pytest.mark.parametrize(("kind", "old", "new", "message"), CHANGES)
def test_what_may_not_change(kind, old, new, message):
    assert violations(made(kind, **new), made(kind, **old)).messages == (message,)


def test_containers_get_what_their_limits_imply():
    item = made("LimitRange", spec={"limits": [{"type": "Container", "max": {"cpu": "1"}, "min": {"memory": "1Mi"}}]})
    (limits,) = item.to_dict()["spec"]["limits"]
    assert (limits["default"], limits["defaultRequest"]) == ({"cpu": "1"}, {"cpu": "1", "memory": "1Mi"})


def test_a_namespace_waits_until_it_is_empty():
    prepare = DECLARED[MODELS["Namespace"]].prepare
    namespace = prepare(made("Namespace", spec={"finalizers": ["a.b/c"]}))
    assert (namespace.spec.finalizers, namespace.status.phase) == (("a.b/c", "kubernetes"), "Active")
    assert namespace.metadata.labels == {"kubernetes.io/metadata.name": "x"}


def test_the_phase_of_a_namespace_says_whether_it_is_leaving():
    rules = DECLARED[MODELS["Namespace"]].status_rules
    namespace = made("Namespace", status={"phase": "Terminating"})
    errors = FieldErrors()
    rules(errors, namespace, namespace)
    why = "may only be 'Active' if `deletionTimestamp` is empty"
    assert errors.messages == (f'status.Phase: Invalid value: "Terminating": {why}',)

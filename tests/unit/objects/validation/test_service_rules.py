"""What the api-server refuses in services, what it makes of them, and what an update may change."""

import pytest

from ksched.objects import Service, default, parse
from ksched.objects.core.service_updates import prepare_service_update
from ksched.objects.kinds import violations

PORT = {"port": 80}


def service(**spec) -> Service:
    return default(parse({"kind": "Service", "metadata": {"name": "s"}, "spec": {"ports": [PORT], **spec}}))


def stored(**spec) -> Service:
    """A service that has its addresses."""
    made = service(**{"clusterIP": "10.0.0.1", "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"} | spec)
    return made.replaced(metadata=made.metadata.replaced(resource_version="1", uid="u"))


DEFAULTS = [
    ({}, {"type": "ClusterIP", "sessionAffinity": "None", "internalTrafficPolicy": "Cluster"}),
    ({"type": "NodePort"}, {"externalTrafficPolicy": "Cluster"}),
    ({"type": "LoadBalancer"}, {"externalTrafficPolicy": "Cluster", "allocateLoadBalancerNodePorts": True}),
    ({"externalIPs": ["1.2.3.4"]}, {"externalTrafficPolicy": "Cluster"}),
    ({"sessionAffinity": "ClientIP"}, {"sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 10800}}}),
    ({"clusterIP": "None"}, {"clusterIPs": ["None"]}),
    ({"ports": [PORT]}, {"ports": [{"port": 80, "protocol": "TCP", "targetPort": 80}]}),
]


@pytest.mark.parametrize(("spec", "expected"), DEFAULTS)
def test_defaults(spec, expected):
    found = service(**spec).spec.to_dict()
    assert {name: found.get(name) for name in expected} == expected


RULES = [
    (
        {"clusterIP": "None", "type": "NodePort"},
        "spec.clusterIPs[0]: Invalid value: \"None\": may not be set to 'None' for NodePort services",
    ),
    ({"type": "ExternalName"}, "spec.externalName: Required value"),
    ({"ports": [{"port": 0}]}, "spec.ports[0].port: Invalid value: 0: must be between 1 and 65535, inclusive"),
    (
        {"ports": [PORT | {"protocol": "ICMP"}]},
        'spec.ports[0].protocol: Unsupported value: "ICMP": supported values: "SCTP", "TCP", "UDP"',
    ),
    (
        {"ports": [PORT | {"nodePort": 30000}]},
        "spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'",
    ),
    (
        {"externalTrafficPolicy": "Local"},
        'spec.externalTrafficPolicy: Invalid value: "Local": may only be set for externally-accessible services',
    ),
    (
        {"loadBalancerClass": "a/b"},
        "spec.loadBalancerClass: Forbidden: may only be used when `type` is 'LoadBalancer'",
    ),
    (
        {"clusterIPs": ["10.0.0.1"]},
        'spec.clusterIPs: Invalid value: ["10.0.0.1"]: must be empty when `clusterIP` is not specified',
    ),
    (
        {"sessionAffinity": "ClientIP", "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 0}}},
        "spec.sessionAffinityConfig.clientIP.timeoutSeconds: Invalid value: 0: "
        "must be greater than 0 and less than 86400",
    ),
]


@pytest.mark.parametrize(("spec", "message"), RULES)
def test_rules(spec, message):
    assert message in violations(service(**spec)).messages


def test_a_service_without_a_type_of_its_own_is_valid():
    assert not violations(service())


CHANGES = [
    (
        {"clusterIP": "10.0.0.2"},
        'spec.clusterIPs[0]: Invalid value: ["10.0.0.2"]: may not change once set',
    ),
    ({"ipFamilies": ["IPv6"]}, 'spec.ipFamilies[0]: Invalid value: ["IPv6"]: may not change once set'),
]


@pytest.mark.parametrize(("spec", "message"), CHANGES)
def test_what_may_not_change(spec, message):
    assert message in violations(stored(**spec), stored()).messages


NODE_PORTS = {"type": "NodePort", "ports": [PORT | {"nodePort": 30001}]}

UPDATES = [
    (
        "addresses stay",
        {},
        {"clusterIP": None, "ipFamilies": []},
        {"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"]},
    ),
    (
        "node ports stay",
        NODE_PORTS,
        {"type": "NodePort", "ports": [{"port": 81}]},
        {"ports": [{"port": 81, "protocol": "TCP", "targetPort": 81, "nodePort": 30001}]},
    ),
    (
        "node ports go with their type",
        NODE_PORTS,
        NODE_PORTS | {"type": "ClusterIP"},
        {"ports": [{"port": 80, "protocol": "TCP", "targetPort": 80, "nodePort": None}]},
    ),
    (
        "an alias has no address",
        {},
        {"type": "ExternalName", "externalName": "example.com"},
        dict.fromkeys(("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy")),
    ),
    (
        "a policy of traffic goes with its type",
        {"type": "LoadBalancer"},
        {"type": "ClusterIP", "externalTrafficPolicy": "Cluster", "allocateLoadBalancerNodePorts": True},
        {"externalTrafficPolicy": None, "allocateLoadBalancerNodePorts": None},
    ),
]


@pytest.mark.parametrize(("old", "new", "expected"), [row[1:] for row in UPDATES], ids=[row[0] for row in UPDATES])
def test_what_an_update_keeps(old, new, expected):
    found = prepare_service_update(stored(**new), stored(**old)).spec.to_dict()
    assert {name: found.get(name) or None for name in expected} == expected

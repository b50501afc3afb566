"""What a node uses of a Service's endpoints, by the rules of pkg/proxy/topology.go."""

from ksched.cluster.proxy.service_port import Reach, service_ports
from ksched.objects.core.networking import EndpointSlice, Service

NODES = {"n0": "a", "n1": "a", "n2": "b", "n3": "c"}


def port(*endpoints, **spec):
    """The port of a Service whose endpoints are given as text: node, state, hinted zones or nodes."""
    made = []
    for number, text in enumerate(endpoints):
        node, state, *hints = text.split()
        made.append(
            {
                "addresses": [f"10.0.0.{number}"],
                "nodeName": node,
                "conditions": {
                    "ready": state == "ready",
                    "serving": state in ("ready", "ending"),
                    "terminating": state in ("ending", "ended"),
                },
                "hints": {
                    "forZones": [{"name": hint} for hint in hints if hint not in NODES],
                    "forNodes": [{"name": hint} for hint in hints if hint in NODES],
                }
                if hints
                else None,
            }
        )
    service = {"metadata": {"name": "s", "namespace": "default"}}
    service["spec"] = {"clusterIP": "10.96.0.1", "ports": [{"port": 80, **spec.pop("port", {})}], **spec}
    slices = {"addressType": "IPv4", "ports": [{"name": "", "port": 8080, "protocol": "TCP"}], "endpoints": made}
    (found,) = service_ports(Service.model_validate(service), [EndpointSlice.model_validate(slices)])
    return found


def used(found, node, **how):
    """Numbers of the endpoints that connections on a node reach."""
    reach = found.reach(node, NODES[node], **how)
    return [int(one.ip.rpartition(".")[2]) for one in reach.backends.values()]


def test_without_hints_every_node_uses_all_ready_endpoints():
    found = port("n0 ready", "n2 ready", "n3 unready", "n3 ending")
    assert [used(found, node) for node in NODES] == [[0, 1]] * 4


def test_nodes_that_use_the_same_share_it():
    found = port(*["n0 ready a", "n2 ready b"] * 40)
    assert found.reach("n0", "a").backends is found.reach("n1", "a").backends
    assert found.reach("n0", "a").backends is not found.reach("n2", "b").backends


def test_a_node_uses_the_endpoints_hinted_for_its_zone():
    found = port("n0 ready a", "n1 ready b", "n2 ready b")
    assert (used(found, "n0"), used(found, "n2")) == ([0], [1, 2])


def test_hints_are_ignored_in_a_zone_without_any_and_if_one_endpoint_lacks_them():
    assert used(port("n0 ready a", "n2 ready b"), "n3") == [0, 1]
    assert used(port("n0 ready a", "n2 ready"), "n0") == [0, 1]


def test_a_hint_of_an_endpoint_that_is_not_ready_does_not_matter():
    assert used(port("n0 ready a", "n2 ready b", "n1 unready"), "n0") == [0]


def test_hints_for_nodes_go_before_those_for_zones():
    found = port("n0 ready a n0", "n1 ready a n1", "n2 ready b n2")
    assert used(found, "n0") == [0]
    assert used(port("n0 ready a n0", "n2 ready b n2"), "n1") == [0]


def test_terminating_endpoints_serve_only_while_none_is_ready():
    assert used(port("n0 ending", "n1 ending", "n2 ended"), "n3") == [0, 1]
    assert used(port("n0 ending", "n1 ready"), "n0") == [1]


def test_a_local_policy_keeps_to_the_node_and_drops_what_finds_nobody_there():
    found = port("n0 ready", "n1 ending", "n2 ready", internalTrafficPolicy="Local")
    assert (used(found, "n0"), used(found, "n1")) == ([0], [1])
    assert found.reach("n3", "c") == Reach({}, dropped=True)
    assert port("n0 unready", internalTrafficPolicy="Local").reach("n3", "c") == Reach({}, dropped=False)


def test_the_external_policy_holds_for_connections_from_outside_alone():
    found = port("n0 ready", "n2 ready", type="NodePort", externalTrafficPolicy="Local", port={"nodePort": 30080})
    assert used(found, "n0", outside=True) == [0]
    assert used(found, "n0") == [0, 1]
    assert found.reach("n1", "a", outside=True).dropped


def test_ipvs_falls_back_on_other_nodes_where_others_may_use_these():
    local = {"internalTrafficPolicy": "Local"}
    assert port("n0 ready", **local).reach("n1", "a", ipvs=True) == Reach({})
    assert used(port("n0 ready", **local, type="NodePort", port={"nodePort": 30080}), "n1", ipvs=True) == [0]


def test_a_service_without_an_address_has_no_rules():
    headless = Service.model_validate(
        {"metadata": {"name": "s"}, "spec": {"clusterIP": "None", "ports": [{"port": 1}]}}
    )
    assert service_ports(headless, []) == ()

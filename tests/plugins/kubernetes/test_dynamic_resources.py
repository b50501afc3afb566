"""DynamicResources, node by node (upstream: dynamic-resource-allocation/structured/internal/allocatortesting)."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.framework import Cycle, Status, load_configuration
from ksched.framework.kubernetes.version import kubernetes_version
from ksched.framework.listers import Listers
from ksched.objects import Pod, default, parse
from ksched.tables import NodeView, PodView
from ksched.tables.factories import make_table
from ksched.testing import ask, make_node, make_pod
from ksched_plugins.kubernetes.dynamic_resources import DynamicResources, DynamicResourcesArgs
from tests.unit.messages import Mentions

DRIVER = "gpu.example.com"
NONE_LEFT = "cannot allocate all claims"
NODES = [make_node("a", labels={"zone": "z1"}), make_node("b", labels={"zone": "z2"})]
FEATURES = kubernetes_version("1.36").features


def plugin() -> DynamicResources:
    return DynamicResources(DynamicResourcesArgs(), FEATURES)


def made(kind: str, name: str, spec: dict[str, Any], status: dict[str, Any] | None = None) -> Any:
    metadata = {"name": name, "uid": name, "namespace": "default"}
    if kind in ("DeviceClass", "ResourceSlice"):
        del metadata["namespace"]
    manifest = {"kind": kind, "apiVersion": "resource.k8s.io/v1", "metadata": metadata, "spec": spec}
    return default(parse(manifest | ({"status": status} if status else {})))


def devices(*names: str, **fields: Any) -> list[dict[str, Any]]:
    return [{"name": name, **fields} for name in names]


def pool(node: str | None, listed: list[dict[str, Any]], name: str = "", generation: int = 1, **fields: Any) -> Any:
    """A slice with devices, by default the whole pool of its node."""
    place = {"nodeName": node} if node else {}
    counts = {"generation": generation, "resourceSliceCount": fields.pop("slices", 1)}
    called = fields.pop("pool", node or "net")
    spec = {"driver": DRIVER, "pool": {"name": called, **counts}, "devices": listed, **place, **fields}
    return made("ResourceSlice", name or f"{called}-{generation}", spec)


def claim(name: str = "c", *requests: dict[str, Any], constraints: Any = ()) -> Any:
    wanted = [{"name": f"r{i}", **request} for i, request in enumerate(requests or (exactly(),))]
    return made("ResourceClaim", name, {"devices": {"requests": wanted, "constraints": list(constraints)}})


def exactly(count: int = 1, **fields: Any) -> dict[str, Any]:
    every = {"allocationMode": "All"} if count == 0 else {"count": count}
    return {"exactly": {"deviceClassName": "gpu", **every, **fields}}


def held(*names: str, node: str = "a", **fields: Any) -> Any:
    """A claim that has devices of ``node``'s pool."""
    results = [{"request": "r0", "driver": DRIVER, "pool": node, "device": name, **fields} for name in names]
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    allocation = {"devices": {"results": results}, "nodeSelector": {"nodeSelectorTerms": [term]}}
    reserved = [{"resource": "pods", "name": "other", "uid": "other"}]
    spec = {"devices": {"requests": [{"name": "r0", **exactly()}]}}
    return made("ResourceClaim", "held", spec, {"allocation": allocation, "reservedFor": reserved})


def pod(*claims: str, **fields: Any) -> Pod:
    """A pod that names ``claims``."""
    plain = make_pod("p", **fields)
    manifest = plain.to_dict()
    manifest["spec"] |= {"resourceClaims": [{"name": name, "resourceClaimName": name} for name in claims]}
    found = default(parse(manifest))
    assert isinstance(found, Pod)
    return found


GPU = made("DeviceClass", "gpu", {"extendedResourceName": "example.com/gpu"})


def rejected(*objects: Any, claims: tuple[str, ...] = ("c",), **fields: Any) -> dict[str, str]:
    """Why each rejected node cannot be used; nothing here is resolvable."""
    answer = ask(plugin(), pod(*claims, **fields), NODES, objects=(GPU, *objects))
    assert answer.filter is not None
    found = {name: verdict for name, verdict in answer.filter.items() if verdict is not None}
    assert all(code == "UnschedulableAndUnresolvable" for code, _ in found.values())
    return {name: reasons[0] for name, (_, reasons) in found.items()}


def model(name: str) -> dict[str, Any]:
    return {"attributes": {"model": {"string": name}}}


def of(name: str) -> dict[str, Any]:
    return {"selectors": [{"cel": {"expression": f"device.attributes['{DRIVER}'].model == '{name}'"}}]}


def counted(amount: str) -> dict[str, Any]:
    return {"consumesCounters": [{"counterSet": "gpu", "counters": {"memory": {"value": amount}}}]}


TAINT = {"taints": [{"key": "broken", "effect": "NoSchedule"}]}
SHARED = {"allowMultipleAllocations": True, "capacity": {"memory": {"value": "40Gi"}}}
SHARE = {"capacity": {"requests": {"memory": "30Gi"}}}
MEMORY = [{"name": "gpu", "counters": {"memory": {"value": "40Gi"}}}]
COUNTERS = pool(None, [], "counters", pool="a", slices=2, sharedCounters=MEMORY)
TWO = [*devices("x", **model("a100")), *devices("y", **model("h100"))]

CASES = [
    ("a node without devices", [pool("a", devices("x")), claim()], {"b"}),
    ("a device in use", [pool("a", devices("x")), held("x"), claim()], {"a", "b"}),
    ("access for administration takes no device",
     [pool("a", devices("x")), held("x", adminAccess=True), claim()], {"b"}),
    ("several devices", [pool("a", devices("x", "y")), pool("b", devices("x")), claim("c", exactly(2))], {"b"}),
    ("all devices, none of which may be in use",
     [pool("a", devices("x", "y")), pool("b", devices("x", "y")), held("y"), claim("c", exactly(0))], {"a"}),
    ("a selector", [pool("a", TWO), pool("b", TWO[:1]), claim("c", exactly(1, **of("h100")))], {"b"}),
    ("two requests that only one order satisfies",
     [pool("a", TWO), claim("c", exactly(), exactly(1, **of("a100")))], {"b"}),
    ("an alternative", [pool("a", TWO[:1]), claim("c", {"firstAvailable": [
        {"name": "best", "deviceClassName": "gpu", **of("h100")},
        {"name": "other", "deviceClassName": "gpu", **of("a100")}]})], {"b"}),
    ("devices that agree in an attribute",
     [pool("a", TWO), pool("b", devices("x", "y", **model("a100"))),
      claim("c", exactly(2), constraints=[{"matchAttribute": f"{DRIVER}/model"}])], {"a"}),
    ("devices that differ in an attribute",
     [pool("a", TWO), pool("b", devices("x", "y", **model("a100"))),
      claim("c", exactly(), exactly(), constraints=[{"distinctAttribute": f"{DRIVER}/model"}])], {"b"}),
    ("a tainted device", [pool("a", devices("x", **TAINT)), pool("b", devices("x")), claim()], {"a"}),
    ("a tolerated taint",
     [pool("a", devices("x", **TAINT)), claim("c", exactly(1, tolerations=[{"operator": "Exists"}]))], {"b"}),
    ("a pool all nodes reach", [pool(None, devices("x"), allNodes=True), claim()], set()),
    ("a pool some nodes reach", [pool(None, devices("x"), nodeSelector={"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["z2"]}]}]}), claim()], {"a"}),
    ("devices with places of their own",
     [pool(None, [{"name": "x", "nodeName": "b"}], perDeviceNodeSelection=True), claim()], {"a"}),
    ("only the newest generation counts", [pool("a", devices("x")), pool("a", [], generation=2), claim()], {"a", "b"}),
    ("a pool that is not complete", [pool("a", devices("x"), slices=2), claim()], {"a", "b"}),
    ("parts of one device share its counters",
     [COUNTERS, pool("a", devices("x", "y", **counted("30Gi")), slices=2), claim("c", exactly(2))], {"a", "b"}),
    ("a part fits beside none", [COUNTERS, pool("a", devices("x", "y", **counted("30Gi")), slices=2), claim()], {"b"}),
    ("a part in use takes counters",
     [COUNTERS, pool("a", devices("x", "y", **counted("30Gi")), slices=2), held("x"), claim()], {"a", "b"}),
    ("a tainted part, whose counters the search does not give back",
     [COUNTERS, pool("a", devices("x", **TAINT, **counted("30Gi")) + devices("y", **counted("30Gi")), slices=2),
      claim()], {"a", "b"}),
    ("a request that is to have different devices, of which only its last one is remembered",
     [pool("a", devices("x", "y", "z", **model("a100"))), claim("c", exactly(), exactly(), constraints=[
         {"distinctAttribute": f"{DRIVER}/model"}])], {"a", "b"}),
    ("all shares of a device that another request took one of", [pool("a", devices("x", **SHARED)),
     claim("c", exactly(1, **SHARE), exactly(0, **SHARE))], {"a", "b"}),
    ("a shared device with capacity left", [pool("a", devices("x", **SHARED)),
     held("x", shareID="1", consumedCapacity={"memory": "10Gi"}), claim("c", exactly(1, **SHARE))], {"b"}),
    ("a shared device without", [pool("a", devices("x", **SHARED)),
     held("x", shareID="1", consumedCapacity={"memory": "20Gi"}), claim("c", exactly(1, **SHARE))], {"a", "b"}),
]  # fmt: skip


@pytest.mark.parametrize(("sentence", "objects", "wanted"), CASES, ids=[row[0] for row in CASES])
def test_which_nodes_have_no_devices_for_a_claim(sentence: str, objects: list[Any], wanted: set[str]) -> None:
    assert rejected(*objects) == dict.fromkeys(wanted, NONE_LEFT)


def test_several_claims_must_fit_together() -> None:
    slices = (pool("a", devices("x")), pool("b", devices("x", "y")))
    assert rejected(*slices, claim("c"), claim("d"), claims=("c", "d")) == {"a": NONE_LEFT}


def test_an_allocated_claim_admits_the_nodes_of_its_devices() -> None:
    assert rejected(held("x"), claims=("held",)) == {"b": "resourceclaim not available on the node"}


def test_the_remedy_says_which_devices_are_missing() -> None:
    objects = Listers([GPU, pool("a", devices("x", "y")), held("x"), claim("c", exactly(2))])
    asked, table, view = plugin(), make_table(NODES), PodView(pod("c", "held"))
    cycle = Cycle(table, view, 0, 0, objects=objects)
    assert asked.pre_filter(cycle, view) is None
    assert asked.remedy(cycle, view, cycle.node("a")) == [Mentions("claim c", "r0", "2", "gpu", "2", "1", "free")]
    assert asked.remedy(cycle, view, cycle.node("b"))[0] == Mentions("claim held", "allocated", "cannot")


ERRORS = [
    ("a selector that fails", [pool("a", devices("x")), claim("c", exactly(1, **of("a100")))],
     "claim default/c: selector #0: CEL runtime error: no such key: model"),
    ("all devices of a pool that is being updated", [pool("a", devices("x"), slices=2), claim("c", exactly(0))],
     f"claim default/c, request r0: asks for all devices, but resource pool {DRIVER}/a is currently being updated"),
    ("all devices, at odds with a constraint", [pool("a", TWO), claim("c", exactly(0), constraints=[
        {"matchAttribute": f"{DRIVER}/model"}])],
     f"claim default/c, request r0: cannot add device {DRIVER}/a/y because a claim constraint would not be satisfied"),
]  # fmt: skip


@pytest.mark.parametrize(("sentence", "objects", "wanted"), ERRORS, ids=[row[0] for row in ERRORS])
def test_what_ends_an_attempt_that_looks_at_the_node(sentence: str, objects: list[Any], wanted: str) -> None:
    answer = ask(plugin(), pod("c"), NODES, objects=(GPU, *objects))
    assert answer.filter == {
        "a": ("Error", (wanted,)), "b": ("UnschedulableAndUnresolvable", (NONE_LEFT,))
    }  # fmt: skip


@pytest.mark.parametrize(
    ("objects", "reason"),
    [
        ([], 'could not find ResourceClaim "default/c"'),
        ([claim("c", {"exactly": {"deviceClassName": "tpu"}})], "request r0: device class tpu does not exist"),
    ],
)
def test_what_rejects_a_pod_everywhere(objects: list[Any], reason: str) -> None:
    answer = ask(plugin(), pod("c"), NODES, objects=(GPU, *objects))
    assert answer.pre_filter.status == Status.unschedulable(reason, resolvable=False).by("DynamicResources")


def test_devices_serve_an_extended_resource_where_a_node_has_none_of_it() -> None:
    wants = {"requests": {"example.com/gpu": 2}}
    assert rejected(pool("a", devices("x", "y")), pool("b", devices("x")), claims=(), **wants) == {"b": NONE_LEFT}


def test_reserved_devices_are_not_offered_to_others_until_they_are_given_back() -> None:
    objects = Listers([GPU, pool("a", devices("x")), claim("c"), claim("d")])
    asked, table = plugin(), make_table(NODES)

    def cycle_of(name: str) -> tuple[Cycle, PodView, list[str]]:
        view = PodView(pod(name))
        cycle = Cycle(table, view, 0, 0, objects=objects)
        assert asked.pre_filter(cycle, view) is None
        rejects = asked.filter(cycle, view, NodeView(table))
        return cycle, view, [str(n) for n in table.names() if not any(r.mask[table.index[str(n)]] for r in rejects)]

    cycle, view, free = cycle_of("c")
    assert free == ["a"]
    assert asked.reserve(cycle, view, "a") is None
    assert cycle_of("d")[2] == []
    same = PodView(pod("c"))
    waiting = asked.pre_filter(Cycle(table, same, 0, 0, objects=objects), same)
    assert waiting == Status.unschedulable(
        "resource claim default/c is in the process of being allocated", resolvable=False
    )
    asked.unreserve(cycle, view, "a")
    assert cycle_of("d")[2] == ["a"]


def test_the_plugin_is_in_the_default_profile_since_1_34() -> None:
    for version, there in (("1.33", False), ("1.34", True), ("1.36", True)):
        profile = load_configuration({}, kubernetes=version).profiles[0]
        assert ("DynamicResources" in {plugin.name for plugin in profile.plugins()}) is there

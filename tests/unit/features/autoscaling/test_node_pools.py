"""NodePools as filters over a price table."""

from pathlib import Path

import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.features.autoscaling.fleet import Fleet
from ksched.features.autoscaling.karpenter.instance_labels import labels_of_type
from ksched.objects import allocatable_amounts
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.feature import Setup
from ksched.runs.policies import ClusterTraits, complete, read_policy
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.kubernetes.vendor_labels import SPOT_NODE
from ksched.traces.replaying.nodes import cluster_nodes
from tests.unit.features.autoscaling.scaled import Scaled

TYPE = "node.kubernetes.io/instance-type"
CAPACITY = "karpenter.sh/capacity-type"
AWS = "karpenter.k8s.aws/instance-"
JOBS = [{"submit": 0, "run": 1, "cpu": 1, "mem_gb": 1}]
PRICES = """instance_type,capacity_type,cpu,mem_gb,price
m5.large,,2,8,0.1
m5.large,spot,2,8,0.04
m5.xlarge,,4,16,0.2
m5.2xlarge,,8,32,0.4
m5.4xlarge,,16,64,0.8
c7g.large,,2,4,0.07
"""
LABELS = f"karpenter.sh/nodepool=general,{AWS}hypervisor=nitro,agent=on"
NODES = [
    {"name": "a", "instance_type": "m5.large", "cpu": 1.9, "mem_gb": 7, "zone": "x", "labels": LABELS},
    {"name": "b", "instance_type": "m5.2xlarge", "cpu": 7.6, "mem_gb": 28, "zone": "y", "labels": LABELS},
]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("prices.csv").write_text(PRICES)


def manifest(*requirements, name="general", template=None, **spec):
    required = [{"key": key, "operator": operator, "values": values} for key, operator, *values in requirements]
    spec["template"] = {"spec": {"requirements": required, **(template or {})}}
    pool = {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}, "spec": spec}
    Path("pool.yaml").write_text(yaml.safe_dump(pool))
    return "pool.yaml"


def fleet(policy=None, trace=None, **keys):
    trace = trace or edit_trace(from_jobs(JOBS, NODES), TraceEdits(prices="prices.csv"))
    options = ClusterOptions(autoscaling={"recorded": True, "scaler": "karpenter", **keys})
    scheduler = complete(read_policy(policy), ClusterTraits()).load()
    setup = Setup(options, scheduler, nodes=lambda: cluster_nodes(trace), replay={"max_pods": 110}, trace=lambda: trace)
    return Fleet(setup, options.autoscaling)


def offered(resolved, pool="general"):
    groups = set(resolved.scaler.pools[pool].groups) - resolved.drifted
    return {resolved.shapes[group].metadata.labels[TYPE]: resolved.shapes[group] for group in sorted(groups)}


def test_a_guessed_pool_has_all_types_and_zones_but_no_new_architecture_or_capacity_type():
    resolved = fleet()
    assert sorted(group.price for group in resolved.groups.values()) == [0.1, 0.1, 0.2, 0.2, 0.4, 0.4, 0.8, 0.8]
    assert resolved.pool_rows[0].items() >= {"source": "guessed", "types": 4, "estimated_types": 2}.items()
    assert not resolved.warnings


@pytest.mark.parametrize(("name", "cpu", "gib"), [("m5.xlarge", 3800, 14), ("m5.4xlarge", 15200, 56)])
def test_a_new_type_reserves_as_recorded_nodes_do(name, cpu, gib):
    node = offered(fleet())[name]
    amounts = allocatable_amounts(node.status)
    assert (amounts["cpu"], amounts["memory"] / 2**30) == (cpu, gib)
    assert node.metadata.labels["agent"] == "on"


@pytest.mark.parametrize(
    ("requirement", "types"),
    [
        ((f"{AWS}category", "In", "c"), "c7g.large"),
        (("beta.kubernetes.io/arch", "In", "arm64"), "c7g.large"),
        ((f"{AWS}generation", "Gt", 5), "c7g.large"),
        ((f"{AWS}cpu", "Gte", "8"), "m5.2xlarge m5.4xlarge"),
        ((f"{AWS}memory", "Lte", "8192"), "m5.large c7g.large"),
        (("eks.amazonaws.com/instance-size", "NotIn", "large", "xlarge"), "m5.2xlarge m5.4xlarge"),
        ((CAPACITY, "In", "spot"), "m5.large"),
    ],
)
def test_requirements_select_offerings(requirement, types):
    assert offered(fleet(manifest(requirement))).keys() == set(types.split())


@pytest.mark.parametrize(
    ("name", "family", "version", "arch"),
    [("D4ps_v5", "D", "5", "arm64"), ("NC24ads_A100_v4", "N", "4", "amd64"), ("B2ms", "B", "1", "amd64")],
)
def test_azure_names_imply_labels(name, family, version, arch):
    labels = labels_of_type(f"Standard_{name}", cores=0, memory_mib=0, gpus=0)
    assert list(labels.values()) == [f"Standard_{name}", family, version, arch]


@pytest.mark.parametrize("test", [("In", "amd"), ("NotIn", "amd"), ("Exists",), ("DoesNotExist",)])
def test_a_label_that_nothing_has_is_refused(test):
    with pytest.raises(InputError, match=r"pool\.yaml.*cpu-manufacturer.* has this label"):
        fleet(manifest((f"{AWS}cpu-manufacturer", *test)))


def test_types_whose_label_is_unknown_are_named():
    resolved = fleet(manifest((f"{AWS}hypervisor", "NotIn", "xen")))
    assert offered(resolved).keys() == {"m5.large", "m5.2xlarge"}
    assert "leaves out m5.xlarge, m5.4xlarge" in resolved.warnings[0].text


def test_a_pool_without_offerings_names_the_requirement():
    with pytest.raises(InputError, match=r"zone In z, and what is left has x"):
        fleet(manifest((CAPACITY, "In", "spot"), ("topology.kubernetes.io/zone", "In", "z")))


def test_another_name_adds_a_pool_with_its_own_labels_and_taints():
    taints = [{"key": "batch", "effect": "NoSchedule"}]
    template = {"taints": taints, "startupTaints": taints}
    resolved = fleet(manifest(("team", "In", "ml"), name="batch", template=template, weight=5))
    assert list(resolved.scaler.pools) == ["batch", "general"]
    node = offered(resolved, "batch")["m5.large"]
    assert (node.metadata.labels["team"], node.spec.taints[0].key) == ("ml", "batch")
    assert not resolved.drifted
    assert resolved.pool_rows[0]["unmodelled"] == "startupTaints"
    assert "added beside general" in resolved.warnings[0].text
    assert len(fleet(manifest(template=template)).drifted) == 2


@pytest.mark.parametrize("names", ["ab", "ba"])
@pytest.mark.parametrize("template", [{}, {"labels": {"team": "ml"}}])
@pytest.mark.parametrize(("weight_of_a", "bought"), [(0, "b"), (1, "a")])
def test_of_equal_weights_the_later_name_is_tried_first(names, template, weight_of_a, bought):
    groups = {name: machine(2, 1) for name in names}
    pools = {name: {"groups": [name], **template} for name in names}
    pools["a"]["weight"] = weight_of_a
    scaled = Scaled(groups, scaler={"kind": "karpenter", "pools": pools})
    scaled.add("p", cpu=1)
    scaled.run(5)
    assert [one.group for one in scaled.cloud.machines] == [bought]


def test_new_pools_follow_a_guessed_one_by_descending_name():
    pools = {name: {"requirements": []} for name in ("x", "z", "y")}
    assert list(fleet({"autoscaler": {"pools": pools}}).scaler.pools) == ["general", "z", "y", "x"]


def test_a_node_pool_does_not_apply_to_a_managed_group():
    managed = NODES[0] | {"name": "managed", "labels": "eks.amazonaws.com/nodegroup=system"}
    trace = edit_trace(from_jobs(JOBS, [*NODES, managed]), TraceEdits(prices="prices.csv"))
    resolved = fleet(manifest((CAPACITY, "In", "spot")), trace)
    assert len(resolved.drifted) == 2
    assert list(resolved.scaler.pools.values())[-1].groups == ("system",)


@pytest.mark.parametrize(("key", "value"), SPOT_NODE)
def test_a_machine_on_demand_does_not_inherit_the_mark_of_recorded_spot_nodes(key, value):
    spot = NODES[0] | {"labels": f"{LABELS},{key}={value},example.org/priority=high"}
    trace = edit_trace(from_jobs(JOBS, [spot]), TraceEdits(prices="prices.csv"))
    labels = offered(fleet(manifest((CAPACITY, "In", "on-demand")), trace))["m5.xlarge"].metadata.labels
    assert key not in labels
    assert labels["example.org/priority"] == "high"


def test_equal_machines_keep_their_own_prices_and_share_the_bounds_of_their_pool():
    rows = [("dear", 1, 0.52), ("cheap", 3, 0.16)]
    nodes = [{"name": name, "pool": "p", "count": n, "cpu": 4, "mem_gb": 8, "price": price} for name, n, price in rows]
    resolved = fleet(trace=from_jobs(JOBS, nodes), overrides={"p": {"max": 8}})
    assert [(group.price, group.start, group.max) for group in resolved.groups.values()] == [(0.16, 3, 6), (0.52, 1, 2)]
    named = fleet(trace=from_jobs(JOBS, nodes), scaler={"kind": "karpenter", "pools": {"a": {"groups": ["p"]}}})
    assert named.scaler.pools["a"].groups == tuple(resolved.groups)


def test_a_policy_cannot_name_an_unknown_group():
    with pytest.raises(InputError, match="no node group 'nope'"):
        fleet({"autoscaler": {"pools": {"general": {"groups": ["nope"]}}}})


@pytest.mark.slow
def test_recorded_groups_need_no_other_nodes():
    cluster = {"autoscaling": {"recorded": True, "trace_nodes": False}}
    tables = ksched.start_trace(from_jobs(JOBS, NODES), cluster=cluster).finish()
    assert tables["jobs"]["state"].tolist() == ["completed"]


def machine(cpu, price, **keys):
    return {"resources": {"cpu": cpu}, "price": price, "max": 9, "start_up": "10s", **keys}


@pytest.mark.parametrize(("price", "billed"), [(0, 0), (None, 0.1)])
def test_zero_is_the_price_of_a_group_or_an_override(price, billed):
    recorded = next(iter(fleet().recorded))
    resolved = fleet(groups={"own": {"like": "a", "max": 1, "price": price}}, overrides={recorded: {"price": price}})
    assert resolved.groups["own"].price == resolved.groups[recorded].price == billed


def test_nodes_without_prices_keep_their_capacity_types():
    nodes = [NODES[0] | {"name": kind, "capacity_type": kind, "count": n} for kind, n in [("spot", 2), ("od", 3)]]
    resolved = fleet(trace=from_jobs(JOBS, nodes))
    sizes = {resolved.shapes[name].metadata.labels[CAPACITY]: group.start for name, group in resolved.groups.items()}
    assert sizes == {"spot": 2, "on-demand": 3}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after", "minutes"),
    [
        pytest.param({}, {"expireAfter": "2m", "terminationGracePeriod": "1m"}, 30, id="new deadlines"),
        pytest.param({"terminationGracePeriod": "5m"}, {}, 5, id="the former grace period"),
    ],
)
def test_a_node_keeps_the_deadlines_of_its_launch(monkeypatch, before, after, minutes):
    recorded = yaml.safe_load(Path(manifest(template=before)).read_text())
    monkeypatch.setattr("ksched.features.autoscaling.fleet.recorded_node_pools", lambda trace: [recorded])
    resolved = fleet(manifest(template=after))
    monkeypatch.setattr("ksched.features.autoscaling.feature.Fleet", lambda *arguments: resolved)
    scaled = Scaled({"unused": machine(1, 1)}, scaler="karpenter")
    node = scaled.cloud.machines[0]
    scaled.add("a", cpu=1, node_name=node.name, annotations={"karpenter.sh/do-not-disrupt": "true"})
    scaled.run(1800)
    assert (node.returned or 1800e9) / 60e9 == pytest.approx(minutes, abs=1)


def test_a_drifted_node_is_replaced_by_several_once_its_budget_allows():
    first_hour = {"nodes": "0", "schedule": "0 0 * * *", "duration": "1h", "reasons": ["Drifted"]}
    budgets = [first_hour, {"nodes": "0", "reasons": ["Underutilized"]}]
    policy = manifest((TYPE, "In", "new"), disruption={"consolidateAfter": "Never", "budgets": budgets})
    scaled = Scaled({"old": machine(8, 1, start=1), "new": machine(4, 3)}, scaler="karpenter", policy=policy)
    scaled.add("a", "b", cpu=3)
    scaled.run(3590)
    assert scaled.nodes == ["old-0"]
    scaled.run(3700)
    assert scaled.nodes == sorted(scaled.places.values()) == ["new-0", "new-1"]


def test_a_limit_counts_whole_cores():
    scaled = Scaled({"one": machine("1500m", 1)}, scaler="karpenter", policy=manifest(limits={"cpu": 5}))
    scaled.add(*"abc", cpu=1)
    scaled.run(100)
    assert len(scaled.nodes) == 2

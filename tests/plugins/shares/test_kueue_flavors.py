"""Kueue's ResourceFlavors: which one a workload gets, and where its pods then run."""

from __future__ import annotations

import pytest

from ksched.objects import parse
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.flavors import mismatch, pod_set_of
from ksched_plugins.shares.kueue_spec import KueueArgs, cluster_queues
from ksched_plugins.shares.quota import Flavor, Workload
from tests.plugins.shares.test_kueue_manifests import QUEUE, job, kueue, pod, profile, template


def group(resource="cpu", **quotas):
    """A resource group with the nominal quota, or the fields of the quota, of each flavor."""
    fields = {name: one if isinstance(one, dict) else {"nominalQuota": one} for name, one in quotas.items()}
    return {"flavors": [{"name": name, "resources": [{"name": resource, **one}]} for name, one in fields.items()]}


# -- the choice of a flavor ---------------------------------------------------------------------------------------


class Queues:
    """Queues of one cohort. Workloads request cores, and are admitted as they are submitted."""

    def __init__(self, **specs):
        specs = {name: {"cohort": "all", **spec} for name, spec in specs.items()}
        self.queues = cluster_queues(KueueArgs(cluster_queues=specs).cluster_queues)
        self.admission, self.count = Admission(self.queues.values()), 0

    def submit(self, name, *cores, flavor=None, priority=0):
        """Submit a pod of each size to the queue of the name's initial; return their flavors and the victims."""
        queue, self.count = self.queues[name[0]], self.count + 1
        workload = Workload(name, {}, priority, self.count)
        for amount in cores:
            pod_set = pod_set_of(queue, {"cpu": 1000 * amount}, None)
            usable = tuple(one for one in pod_set.flavors[0] if flavor in (None, one.name))
            workload.resize(pod_set._replace(flavors=(usable,)), 1)
        self.admission.add(queue, workload)
        admitted, preempting = self.admission.run()
        victims = [target.workload.name for target in preempting.get(name, ())]
        flavors = [chosen.name for (chosen,) in workload.flavors.values()]
        return " ".join(flavors + victims) if victims or workload in admitted else None


def spec(fungibility=None, preemption=None, **quotas):
    return {"resourceGroups": [group(**quotas)], "flavorFungibility": fungibility, "preemption": preemption or {}}


def test_flavors_are_tried_in_order_and_a_pod_set_is_not_split():
    queues = Queues(a=spec(one=3, two=4))
    assert queues.submit("a1", 2) == "one"
    assert queues.submit("a2", 1, 1) == "two"
    assert queues.submit("a3", 1, 1, 1) is None  # one core is free in the first flavor, and two in the second
    assert queues.submit("a4", 1) == "one"


def test_each_pod_set_gets_its_own_flavor_and_counts_the_earlier_ones():
    assert Queues(a=spec(one=4, two=4)).submit("a1", 3, 2) == "one two"


def test_a_workload_that_waits_for_one_flavor_does_not_block_an_equal_one_that_can_use_another():
    queues = Queues(a=spec(one=1, two=2))
    assert (queues.submit("a1", 2, flavor="one"), queues.submit("a2", 2)) == (None, "two")


def test_quota_is_lent_and_limited_by_flavor():
    own = spec(one={"nominalQuota": 0, "borrowingLimit": 1}, two=0)
    queues = Queues(a=own, b=spec(one=5, two={"nominalQuota": 5, "lendingLimit": 2}), c=spec(three=9))
    assert [queues.submit(f"a{number}", 1) for number in range(4)] == ["one", "two", "two", None]


NEXT = {"whenCanBorrow": "TryNextFlavor"}
PREEMPTS = {"withinClusterQueue": "LowerPriority", "reclaimWithinCohort": "Any"}


@pytest.mark.parametrize(
    ("fungibility", "second", "expected"),
    [(None, 2, "one"), ({"whenCanBorrow": "Borrow"}, 2, "one"), (NEXT, 2, "two"), (NEXT, 0, "one")],
)
def test_when_can_borrow(fungibility, second, expected):
    assert Queues(a=spec(fungibility, one=0, two=second), b=spec(one=2, two=2)).submit("a1", 2) == expected


@pytest.mark.parametrize(
    ("policy", "priority", "expected"),
    [("TryNextFlavor", 1, "two"), ("MayStopSearch", 1, "one a1"), ("Preempt", 1, "one a1"), ("Preempt", 0, "two")],
)
def test_when_can_preempt(policy, priority, expected):
    queues = Queues(a=spec({"whenCanPreempt": policy}, PREEMPTS, one=2, two=2))
    queues.submit("a1", 2)
    assert queues.submit("a2", 2, priority=priority) == expected


@pytest.mark.parametrize(("preference", "expected"), [(None, "two"), ("PreemptionOverBorrowing", "one a1")])
def test_the_preference_decides_between_borrowing_and_preempting(preference, expected):
    queues = Queues(a=spec(NEXT | {"preference": preference}, PREEMPTS, one=2, two=0), b=spec(one=0, two=2))
    queues.submit("a1", 2)
    assert queues.submit("a2", 2, priority=1) == expected


def test_reclaiming_a_later_flavor_is_preferred_to_preempting_in_the_own_queue():
    queues = Queues(a=spec(None, PREEMPTS, one=2, two=2), b=spec(one=0, two=0))
    assert (queues.submit("a1", 2), queues.submit("b1", 2)) == ("one", "two")
    assert queues.submit("a2", 2, priority=1) == "two b1"


def test_only_workloads_of_the_needed_flavor_are_preempted():
    queues = Queues(a=spec(None, PREEMPTS, one=2, two=2))
    assert (queues.submit("a1", 2, priority=1), queues.submit("a2", 2)) == ("one", "two")
    assert queues.submit("a3", 2, flavor="one", priority=2) == "one a1"


def test_a_fair_share_adds_up_the_flavors_of_a_resource():
    queues = Queues(a=spec(one=1, two=1), b=spec(one=3, two=1), c=spec(three=4))
    assert (queues.submit("a1", 3), queues.submit("a2", 2)) == ("one", "two")
    assert queues.queues["a"].share() == (False, 300)  # it borrows 2 + 1 of 10 cores


def test_inline_queues_without_alternative_flavors_lend_whatever_the_names():
    assert Queues(a=spec(one=1), b=spec(two=1)).submit("a1", 2) == "one"


def affinity(*terms):
    expressions = [[{"key": key, "operator": op, "values": [value]} for key, op, value in term] for term in terms]
    required = {"nodeSelectorTerms": [{"matchExpressions": one} for one in expressions]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}}


@pytest.mark.parametrize(
    ("constraints", "suits"),
    [
        ({"nodeSelector": {"pool": "spot", "zone": "a"}}, True),
        ({"nodeSelector": {"pool": "main"}}, False),
        (affinity([("pool", "In", "spot"), ("zone", "In", "a")]), True),
        (affinity([("pool", "NotIn", "spot"), ("zone", "In", "a")]), False),
        (affinity([("pool", "In", "main")], [("pool", "In", "spot")]), True),
        (affinity([("pool", "In", "main")], [("zone", "In", "a")]), True),
    ],
)
def test_only_the_keys_of_a_flavor_are_compared(constraints, suits):
    assert (mismatch(Flavor("f", {"pool": "spot"}), parse(pod("p", {}, **constraints)).spec) is None) == suits


# -- in a cluster -------------------------------------------------------------------------------------------------


def manifests(*groups, tainted=(), **more):
    taints = {"nodeTaints": [{"key": "reserved", "effect": "NoSchedule"}]}
    names = [flavor["name"] for one in groups for flavor in one["flavors"]]
    specs = {name: {"nodeLabels": {"pool": name}} | (taints if name in tainted else {}) for name in names}
    return [
        *(kueue("ResourceFlavor", name, flavor) for name, flavor in specs.items()),
        kueue("ClusterQueue", "cq", {"namespaceSelector": {}, "resourceGroups": list(groups), **more}),
        kueue("LocalQueue", "q", {"clusterQueue": "cq"}),
    ]


def cluster_of(objects, *plugins, spot=2, **more):
    """A node of each pool. Scoring prefers the large one, which belongs to no flavor."""
    sizes = {"spot": spot, "main": 4, "other": 64}
    configuration = profile(manifests=objects)
    configuration["profiles"][0]["plugins"]["multiPoint"]["enabled"] += [{"name": name} for name in plugins]
    nodes = [make_node(name, cpu=cpu, labels={"pool": name}) for name, cpu in sizes.items()]
    return Cluster(nodes, profile=configuration, **more)


def places(cluster, *documents, until=10):
    """Apply objects and return the nodes of the unfinished pods in the order of their names; "-" for none."""
    cluster.apply([parse(document) for document in documents])
    cluster.run(until * SECOND)
    pods = [one for _, one in sorted(cluster.pods().items()) if one.status.phase != "Succeeded"]
    return " ".join(one.spec.node_name or "-" for one in pods)


def queued(name, **more):
    return pod(name, {QUEUE: "q"}, **more)


POLICIES = pytest.mark.parametrize("plugins", [(), ("ShortestJobFirst",)])


@POLICIES
def test_pods_run_on_the_nodes_of_their_flavor(plugins):
    cluster = cluster_of(manifests(group(spot=2, main=1)), *plugins)
    assert places(cluster, *map(queued, "abcd"), pod("e", {})) == "spot spot main - other"
    assert places(cluster, until=150) == "spot"


@POLICIES
def test_an_admitted_pod_waits_while_the_nodes_of_its_flavor_are_full(plugins):
    cluster = cluster_of(manifests(group(spot=2)), *plugins, spot=1)
    assert places(cluster, queued("a"), queued("b")) == "spot -"
    assert places(cluster, until=150) == "spot"


def test_a_pod_that_waits_for_the_nodes_of_its_flavor_is_not_retried_when_another_pod_is_bound():
    cluster = cluster_of(manifests(group(spot=2)), spot=1)
    assert places(cluster, queued("a"), queued("b")) == "spot -"
    before = len(cluster.decisions)
    assert places(cluster, pod("c", {}), until=30) == "spot - other"
    assert [decision.pod.name for decision in cluster.decisions[before:]] == ["c"]


def test_a_pod_is_retried_when_a_node_gets_the_labels_of_its_flavor():
    cluster = cluster_of(manifests(group(spot=2)), spot=1)
    assert places(cluster, queued("a"), queued("b")) == "spot -"
    cluster.apply(make_node("main", labels={"pool": "spot"}))
    assert places(cluster, until=30) == "spot main"


def test_the_later_pods_of_a_job_keep_its_flavor():
    cluster = cluster_of(manifests(group(spot=1, main=1)))
    assert places(cluster, queued("a", run="30s")) == "spot"
    assert places(cluster, job("b", 1, completions=2), until=20) == "spot main"
    assert places(cluster, until=180) == "main"


def test_selectors_and_taints_rule_out_flavors():
    cluster = cluster_of(manifests(group(spot=9, main=9), tainted=["spot"]))
    tolerant = {"tolerations": [{"key": "reserved", "operator": "Exists"}]}
    pods = [
        queued("a", **tolerant),
        queued("b"),
        queued("c", nodeSelector={"pool": "main"}, **tolerant),
        queued("d", nodeSelector={"pool": "spot"}),
    ]
    assert places(cluster, *pods) == "spot main main -"
    message = cluster.pods()["default/d"].status.conditions[0].message
    assert "taint reserved of the ResourceFlavor spot" in message
    assert "contradicts the nodeLabels of the ResourceFlavor main" in message


def test_the_flavor_of_a_resource_that_is_not_requested_does_not_apply():
    cluster = cluster_of(manifests(group(main=1), group("nvidia.com/gpu", spot=1), tainted=["spot"]))
    assert places(cluster, queued("a")) == "main"


def test_a_preempted_job_is_admitted_again_under_another_flavor():
    policies = {"preemption": PREEMPTS, "flavorFungibility": {"whenCanPreempt": "MayStopSearch"}}
    high = kueue("WorkloadPriorityClass", "high", value=9)
    cluster = cluster_of([*manifests(group(spot=2, main=2), **policies), high])
    assert places(cluster, job("a")) == "spot spot"
    urgent = job("b", labels={QUEUE: "q", "kueue.x-k8s.io/priority-class": "high"})
    assert places(cluster, urgent, until=100) == "main main spot spot"


@pytest.mark.parametrize("running", [queued("a", nodeName="main"), job("a", 1, pod=template(nodeName="main"))])
def test_a_pod_that_runs_already_is_charged_to_the_flavor_of_its_node(running):
    cluster = cluster_of(manifests(group(spot=1, main=1)))
    assert places(cluster, running, until=5) == "main"
    assert places(cluster, queued("b"), queued("c")) == "main spot -"


def test_a_running_pod_that_no_flavor_suits_is_charged_too():
    cluster = cluster_of(manifests(group(spot=1), tainted=["spot"]))
    tolerant = queued("b", tolerations=[{"operator": "Exists"}])
    assert places(cluster, queued("a", nodeName="other"), tolerant) == "other -"


def test_queues_from_manifests_lend_nothing_across_flavors():
    specs = {"cq": group(one=1), "other": group(two=1)}
    shared = {"cohortName": "all", "namespaceSelector": {}}
    objects = [kueue("ClusterQueue", name, {"resourceGroups": [one], **shared}) for name, one in specs.items()]
    cluster = cluster_of([*objects, kueue("LocalQueue", "q", {"clusterQueue": "cq"})])
    assert places(cluster, queued("a"), queued("b")) == "other -"


@pytest.mark.parametrize("scaler", ["cluster-autoscaler", "karpenter"])
def test_an_autoscaler_adds_and_keeps_a_node_of_the_flavor(scaler):
    machine = {"resources": {"cpu": 8, "memory": "8Gi"}, "max": 1}
    groups = {"cheap": machine | {"price": 1}, "fast": machine | {"price": 2, "labels": {"pool": "fast"}}}
    cluster = cluster_of(manifests(group(fast=1)), options={"autoscaling": {"groups": groups, "scaler": scaler}})
    node = places(cluster, job("a", 1, pod=template(run="1h")), until=600)
    assert node.startswith("fast")
    assert places(cluster, until=1800) == node


def test_a_flavors_tolerations_cover_its_taints_and_cause_a_warning():
    objects = manifests(group(spot=9), tainted=["spot"])
    for flavor in (one for one in objects if one["kind"] == "ResourceFlavor"):
        flavor["spec"] |= {"tolerations": [{"key": "reserved", "operator": "Exists"}], "topologyName": "t"}
    cluster = cluster_of(objects)
    assert places(cluster, queued("a")) == "spot"
    warnings = " ".join(map(str, cluster.scheduler.jobs.planner.warnings))
    assert "are not added to pods" in warnings and "without the plugin TopologyAware" in warnings
